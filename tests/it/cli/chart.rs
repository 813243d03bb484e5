//! The commands with `--build helm`.

use std::fs;

use tempfile::TempDir;

use crate::cli::program::serin_in;
use serin_test_support::git_clone::hermetic_git;
use serin_test_support::manifests::{Manifest, pack};

const TEMPLATE: &str = "bot/templates/more.yaml";

fn write(directory: &TempDir, path: &str, text: &str) {
    let file = directory.path().join(path);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, text).unwrap();
}

/// A repository with a chart that renders an agent, and with its packs beside it.
fn repository() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let agent = Manifest { rolls_out_edits: true, ..Manifest::new(&["50", "100"]) }.render("{{ .Release.Namespace }}");
    write(&directory, "bot/Chart.yaml", "{apiVersion: v2, name: bot, version: 1.0.0}\n");
    write(&directory, "bot/values.yaml", "pack: 1.0.0\n");
    write(&directory, "bot/templates/agent.yaml", &agent.replace("version: 1.0.0", "version: {{ .Values.pack }}"));
    write(&directory, "packs.yaml", &[pack("default", "1.0.0"), pack("default", "2.0.0")].join("---\n"));
    for args in [
        &["init", "--quiet"][..],
        &["add", "."],
        &["-c", "user.name=P", "-c", "user.email=p@example.com", "commit", "-qm", "a"],
    ] {
        assert!(hermetic_git().current_dir(directory.path()).args(args).status().unwrap().success());
    }
    directory
}

fn check(directory: &TempDir, more: &[&str]) -> (i32, String) {
    let output = serin_in(directory.path(), &[&["check", "--build", "helm"], more].concat());
    (output.code, output.stdout + &output.stderr)
}

fn object(api: &str, kind: &str, more: &str) -> String {
    format!("apiVersion: {api}\nkind: {kind}\nmetadata:\n  name: more\n  {more}\n")
}

#[test]
#[ignore = "needs helm"]
fn check_names_the_template_of_what_serin_cannot_apply() {
    let directory = repository();
    let config_map = |value: &str| object("v1", "ConfigMap", &format!("labels: {{a: \"a{value}\"}}"));
    let hook = object("batch/v1", "Job", "annotations: {helm.sh/hook: pre-upgrade}");
    let role = object("rbac.authorization.k8s.io/v1", "ClusterRole", "");
    for (template, place, text) in [
        (hook.clone(), "1:1", "Job \"more\" is a hook"),
        (config_map("{{ randAlpha 20 }}"), "1:1", "ConfigMap \"more\" renders differently each time"),
        (config_map("{{ now | date `2006` }}"), "1:1", "ConfigMap \"more\" renders differently each time"),
        (role.clone(), "1:1", "--helm-skip-kind ClusterRole.rbac.authorization.k8s.io"),
        (object("v1", "Secret", ""), "1:1", "--helm-skip-kind Secret, or `helm.skipKinds`; or allow it"),
        (config_map("{{ required `set it` .Values.other }}"), "5:1", "set it"),
    ] {
        write(&directory, TEMPLATE, &template);
        let (code, shown) = check(&directory, &[]);
        assert!(code == 1 && shown.contains(&format!("{TEMPLATE}:{place}")) && shown.contains(text), "{shown}");
    }
    let test = object("v1", "Pod", "annotations: {helm.sh/hook: test}");
    write(&directory, TEMPLATE, &[hook, role, test, config_map("{{ `know now` | len }}")].join("---\n"));
    let (code, shown) = check(
        &directory,
        &["--fail-on", "error", "--helm-skip-kind", "Job.batch,ClusterRole.rbac.authorization.k8s.io"],
    );
    assert!(code == 0 && !shown.contains(TEMPLATE), "{shown}");
    let (code, shown) = check(&directory, &["--helm-skip-kind", "ConfigMap"]);
    assert!(code == 2 && shown.contains("so `kinds` must not allow it"), "{shown}");
}

#[test]
#[ignore = "needs helm"]
fn the_settings_reach_the_templates_and_nothing_is_downloaded() {
    let directory = repository();
    let facts = "{{ fail (list .Release.Name .Release.Namespace .Capabilities.KubeVersion.Minor \
        (.Capabilities.APIVersions.Has `a.io/v1`) .Values.pack | join `/`) }}";
    write(&directory, TEMPLATE, facts);
    write(&directory, "prod.yaml", "pack: 2.0.0\n");
    let flags = "--helm-release own --default-namespace shop --helm-kube-version 1.30.2 --helm-api-version a.io/v1 --helm-values prod.yaml";
    for (flags, text) in [
        ("", "bot/default/33/false/1.0.0"),
        (flags, "own/shop/30/true/2.0.0"),
        ("--helm-values other.yaml", "other.yaml:1:1: file not found"),
        ("--helm-chart ../bot", "the path leaves the repository"),
    ] {
        let (_, shown) = check(&directory, &Vec::from_iter(flags.split_whitespace()));
        assert!(shown.contains(text), "{shown}");
    }
    let dependency = "dependencies: [{name: db, version: 1.0.0, repository: 'http://127.0.0.1:1'}]";
    write(&directory, "bot/Chart.yaml", &format!("{{apiVersion: v2, name: bot, version: 1.0.0, {dependency}}}\n"));
    assert!(check(&directory, &[]).1.contains("Serin downloads nothing"));
    write(&directory, "other/Chart.yaml", "{}");
    assert!(check(&directory, &[]).1.contains("the source has several charts"));
}

#[test]
#[ignore = "needs helm"]
fn preview_follows_an_edit_of_the_values() {
    let directory = repository();
    write(&directory, "bot/values.yaml", "pack: 2.0.0\n");
    let output = serin_in(directory.path(), &["preview", "--build", "helm"]);
    assert!(
        output.stdout.contains("setWeight 50") && output.stdout.trim_end().ends_with("promoted"),
        "{}{}",
        output.stdout,
        output.stderr
    );
}

//! `serin init`.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use crate::cli::program::{Output, serin_in};
use serin_test_support::git_clone::hermetic_git;

pub(super) const DEPLOYMENT: &str = include_str!("../../../src/cli/init/deployment.yaml");

pub(crate) fn repository(files: &[(&str, &str)]) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    for arguments in [&["init", "--quiet"][..], &["remote", "add", "origin", "https://me:secret@git.example.com/a.git"]]
    {
        assert!(hermetic_git().current_dir(directory.path()).args(arguments).status().unwrap().success());
    }
    for (path, text) in files {
        let file = directory.path().join(path);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }
    directory
}

/// Runs `serin init` and the check that it proposes. Returns the values for the chart of Serin.
pub(super) fn init(directory: &TempDir, flags: &[&str]) -> String {
    let Output { code, stdout, stderr } = serin_in(directory.path(), &[&["init"], flags].concat());
    assert_eq!(code, 0, "{stdout}{stderr}");
    let check = stdout.lines().find_map(|line| line.trim().strip_prefix("serin check ")).unwrap();
    let output = serin_in(directory.path(), &Vec::from_iter(["check"].into_iter().chain(check.split(' '))));
    assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
    fs::read_to_string(directory.path().join(".serin-values.yaml")).unwrap()
}

/// Commits all files, and previews an edit of one.
pub(super) fn preview_of(directory: &TempDir, file: &str, text: &str) -> Output {
    for arguments in [&["add", "."][..], &["-c", "user.name=P", "-c", "user.email=p@example.com", "commit", "-qm", "a"]]
    {
        assert!(hermetic_git().current_dir(directory.path()).args(arguments).status().unwrap().success());
    }
    fs::write(directory.path().join(file), text).unwrap();
    serin_in(directory.path(), &["preview", "--config", ".serin-values.yaml"])
}

#[test]
fn an_empty_repository_gets_a_deployment_and_a_second_run_overwrites_nothing() {
    let directory = repository(&[]);
    let values = init(&directory, &["-n", "shop"]);
    assert!(values.contains("https://git.example.com/a.git") && !values.contains("secret"), "{values}");
    let agent = directory.path().join("deploy/serin-agent.yaml");
    fs::write(&agent, "# mine\n").unwrap();
    let output = serin_in(directory.path(), &["init"]);
    assert!(output.code != 0 && output.stderr.contains("already exists"), "{}", output.stderr);
    assert_eq!(fs::read_to_string(agent).unwrap(), "# mine\n");
}

#[test]
fn without_a_terminal_a_flag_chooses_the_deployment_and_the_others_get_their_kinds() {
    let ingress = "{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: a}}\n";
    let (bot, database) =
        (DEPLOYMENT.replace("Token: false", "Token: true"), DEPLOYMENT.replace("assistant", "database"));
    let directory = repository(&[("k8s/bot.yaml", &bot), ("k8s/db.yaml", &database), ("k8s/ingress.yaml", ingress)]);
    let output = serin_in(directory.path(), &["init"]);
    assert!(output.stderr.contains("more than one Deployment: assistant, database"), "{}", output.stderr);
    let values = init(&directory, &["--deployment", "assistant"]);
    for expected in ["ingresses", "Ingress.networking.k8s.io", "serviceAccounts", "path: k8s"] {
        assert!(values.contains(expected), "{expected}: {values}");
    }
}

#[test]
fn the_steps_fit_the_number_of_pods_and_check_says_when_they_no_longer_do() {
    let with = |replicas: u32| DEPLOYMENT.replace("replicas: 4", &format!("replicas: {replicas}"));
    for replicas in [1, 2, 3, 7] {
        init(&repository(&[("k8s/bot.yaml", &with(replicas))]), &[]);
    }
    let directory = repository(&[]);
    init(&directory, &[]);
    fs::write(directory.path().join("deploy/deployment.yaml"), with(2)).unwrap();
    let shown = serin_in(directory.path(), &["check", "deploy"]).stdout;
    assert!(shown.contains("serin-agent.yaml:13:20") && shown.contains("`replicas` of the Deployment"), "{shown}");
}

#[test]
#[ignore = "needs kustomize"]
fn a_kustomization_gets_an_overlay() {
    let kustomization = "resources: [bot.yaml]\nnamePrefix: shop-\nnamespace: shop\n";
    let manifests = format!("{DEPLOYMENT}---\n{{apiVersion: v1, kind: Namespace, metadata: {{name: shop}}}}\n");
    let directory = repository(&[("base/bot.yaml", &manifests), ("base/kustomization.yaml", kustomization)]);
    let values: serde_json::Value = serde_saphyr::from_str(&init(&directory, &[])).unwrap();
    let source = &values["settings"]["sources"][0];
    assert_eq!(
        [&source["defaultNamespace"], &source["revertPaths"][0], &source["skip"][0]],
        ["shop", "base", "Namespace"]
    );
    assert!(
        fs::read_to_string(directory.path().join("serin/serin-agent.yaml")).unwrap().contains("name: shop-assistant")
    );
}

#[test]
#[ignore = "needs helm"]
fn a_chart_is_found_also_in_the_root_and_its_rollout_has_a_preview() {
    for place in [".", "deploy"] {
        let directory = repository(&[("deploy/.keep", ""), (".prod.yaml", "replicas: 2\n")]);
        let (example, chart) =
            (concat!(env!("CARGO_MANIFEST_DIR"), "/examples/helm/assistant/."), directory.path().join(place));
        assert!(Command::new("cp").args(["-R", example]).arg(chart).status().unwrap().success());
        assert!(init(&directory, &["-f", ".prod.yaml", "--release", "bot"]).contains("releaseName: bot"));
        let output = preview_of(&directory, ".prod.yaml", "replicas: 4\nimage: {tag: 2.0.0}\n");
        assert!(
            output.stdout.contains("image own-agent:2.0.0 (was 1.0.0)") && output.stdout.contains("2.0.0 ●"),
            "{}{}",
            output.stdout,
            output.stderr
        );
    }
}

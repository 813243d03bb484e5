//! `serin init --extend`, with and without `--follow`.

use std::fs;

use serde_json::{Value, json};

use super::init::{DEPLOYMENT, repository};
use crate::cli::program::{Output, serin_in};

const ADOPT: &[&str] = &[];
const FOLLOW: &[&str] = &["--follow", "--rendered=app/bot.yaml"];

/// The origin of each test repository.
const ORIGIN: &str = "https://git.example.com/a.git";

struct Extended {
    output: Output,
    /// `None`: no values were written.
    values: Option<Value>,
}

impl Extended {
    /// The new settings, which must have passed the check.
    #[track_caller]
    fn settings(self) -> Value {
        assert_eq!(self.output.code, 0, "{}{}", self.output.stdout, self.output.stderr);
        self.values.unwrap()["settings"].take()
    }
}

fn extend(mode: &[&str], manifests: &str, settings: &Value) -> Extended {
    let installed = json!({"settings": settings}).to_string();
    let directory =
        repository(&[(".git/HEAD", "ref: refs/heads/main\n"), ("app/bot.yaml", manifests), ("installed", &installed)]);
    let output = serin_in(directory.path(), &[&["init", "-n", "shop", "--extend=installed"], mode].concat());
    let written = fs::read_to_string(directory.path().join(".serin-values.yaml")).ok();
    Extended { output, values: written.map(|text| serde_saphyr::from_str(&text).unwrap()) }
}

fn other_source() -> Value {
    json!({"name": "other", "repo": "https://git.example.com/other.git"})
}

#[test]
fn the_namespace_of_the_agent_is_watched() {
    let installed = json!({"kubernetes": {"namespaces": ["other"]}, "sources": [other_source()]});
    for mode in [ADOPT, FOLLOW] {
        let settings = extend(mode, DEPLOYMENT, &installed).settings();
        assert_eq!(settings["kubernetes"]["namespaces"], json!(["other", "shop"]));
    }
}

#[test]
fn the_namespaces_of_all_adopted_objects_are_watched() {
    let installed = json!({"kubernetes": {"namespaces": ["shop"]}, "sources": [other_source()]});
    let dashboard = "{apiVersion: v1, kind: ConfigMap, metadata: {name: dashboard, namespace: grafana}}";
    let settings = extend(ADOPT, &format!("{DEPLOYMENT}---\n{dashboard}\n"), &installed).settings();
    assert_eq!(settings["kubernetes"]["namespaces"], json!(["shop", "grafana"]));
}

#[test]
fn only_the_new_source_overrides_the_defaults_that_refuse_its_agent() {
    for defaults in [json!({"namespaces": ["other"]}), json!({"kinds": ["ConfigMap"]}), json!({"build": "kustomize"})] {
        let installed = json!({"defaults": defaults, "sources": [other_source()]});
        for mode in [ADOPT, FOLLOW] {
            let settings = extend(mode, DEPLOYMENT, &installed).settings();
            assert_eq!(settings["defaults"], defaults);
            assert_eq!(settings["sources"][0], other_source());
        }
    }
}

#[test]
fn an_existing_source_keeps_its_accounts_and_gets_the_namespace_of_the_app() {
    let source = json!({"name": "ours", "repo": ORIGIN, "path": "agents", "namespaces": null});
    let installed = json!({"defaults": {"serviceAccounts": ["triage"]}, "sources": [source]});
    let with_account = DEPLOYMENT.replace("Token: false", "Token: true");
    let settings = extend(FOLLOW, &with_account, &installed).settings();
    assert_eq!(settings["sources"][0]["serviceAccounts"], json!(["triage", "default"]));
    assert_eq!(settings["sources"][0]["namespaces"], json!(["default", "shop"]));
}

#[test]
fn a_followed_agent_gets_a_directory_without_another_source() {
    let installed = json!({"sources": [{"name": "ours", "repo": ORIGIN, "path": "serin/prod", "build": "kustomize"}]});
    assert_eq!(extend(FOLLOW, DEPLOYMENT, &installed).settings()["sources"][1]["path"], "serin-2");
}

#[test]
fn nothing_is_written_if_two_sources_would_have_the_same_files() {
    let installed = json!({"sources": [{"name": "ours", "repo": ORIGIN, "build": "kustomize"}]});
    for mode in [ADOPT, FOLLOW] {
        let Extended { output, values } = extend(mode, DEPLOYMENT, &installed);
        assert_eq!(output.code, 2, "{}", output.stderr);
        assert_eq!(values, None);
        assert!(output.stderr.contains("source \"ours\" already contains files"), "{}", output.stderr);
    }
}

#[test]
fn an_app_without_files_in_the_repository_gets_a_source_without_revert_paths() {
    let installed = json!({"settings": {"sources": [other_source()]}}).to_string();
    let files = [(".git/HEAD", "ref: refs/heads/main\n"), ("rendered", DEPLOYMENT), ("installed", &installed)];
    let directory = repository(&files);
    serin_in(directory.path(), &["init", "--follow", "--rendered=rendered", "--extend=installed"]);
    let values = fs::read_to_string(directory.path().join(".serin-values.yaml")).unwrap();
    assert!(values.contains("name: agents") && !values.contains("revertPaths"), "{values}");
}

#[test]
fn values_that_turn_the_follow_role_off_get_a_note() {
    let installed = json!({"rbac": {"follow": false}, "settings": {"sources": [other_source()]}}).to_string();
    let files = [(".git/HEAD", "ref: refs/heads/main\n"), ("app/bot.yaml", DEPLOYMENT), ("installed", &installed)];
    let output = serin_in(repository(&files).path(), &[&["init", "--extend=installed"], FOLLOW].concat());
    assert_eq!(output.code, 0, "{}", output.stderr);
    assert!(output.stderr.contains("set `rbac.follow: true`"), "{}", output.stderr);
}

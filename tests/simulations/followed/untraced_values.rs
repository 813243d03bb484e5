//! A changed value that no blamed commit contains leaves the revert to a person.

use super::tools::{KUSTOMIZATION, RELEASE, applied_by, deployed_by, of_flux};
use super::*;

const SECRET: &str = "decrypted4711";

/// Edits the live objects together with a deployment, as `helm upgrade --set` does.
type Override = fn(&AgentTest);

fn edit_template(test: &AgentTest, change: impl FnOnce(&mut Value)) {
    let edit = |live: &mut Object| change(&mut live.fields_mut()["spec"]["template"]);
    test.cluster.edit("helm", &key(Kind::DEPLOYMENT, "agent"), edit).unwrap();
}

fn edit_container(test: &AgentTest, field: &str, value: Value) {
    edit_template(test, |template| template["spec"]["containers"][0][field] = value);
}

fn edit_config_map(test: &AgentTest, patch: &Value) {
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), |live| live.merge(patch)).unwrap();
}

/// Stable has the variable `LEVEL` and the entry `REGION`, which git lacks.
fn with_earlier_overrides() -> AgentTest {
    let test = installed();
    edit_container(&test, "env", json!([{"name": "LEVEL", "value": "quiet"}]));
    edit_config_map(&test, &json!({"data": {"REGION": "north"}}));
    joined(test, "replicas: 2", STEPS)
}

/// Deploys a commit with a rude prompt, and with an `other` change.
fn release_with(other: Override) -> AgentTest {
    let mut test = with_earlier_overrides();
    let commit = test.set("brief", "very rude");
    let annotate = |live: &mut Object| live.set(&["metadata", "annotations", REVISION_ANNOTATION], commit.as_str());
    test.cluster.edit("helm", &key(Kind::DEPLOYMENT, "agent"), annotate).unwrap();
    edit_config_map(&test, &json!({"data": {"PROMPT": "very rude"}}));
    other(&test);
    test.run_for(60);
    test
}

#[test]
fn a_value_that_is_added_changed_or_removed_beside_the_blamed_commit_is_named_without_its_text() {
    let cases: [(&str, Override); 9] = [
        ("env[MODE]", |test| {
            edit_container(
                test,
                "env",
                json!([{"name": "LEVEL", "value": "quiet"}, {"name": "MODE", "value": SECRET}]),
            );
        }),
        ("env[LEVEL]", |test| edit_container(test, "env", json!([{"name": "LEVEL", "value": SECRET}]))),
        ("env[LEVEL]", |test| edit_container(test, "env", json!([]))),
        ("containers[bot].args", |test| edit_container(test, "args", json!([SECRET]))),
        ("`MODE` of ConfigMap prompt", |test| edit_config_map(test, &json!({"data": {"MODE": SECRET}}))),
        ("`REGION` of ConfigMap prompt", |test| edit_config_map(test, &json!({"data": {"REGION": null}}))),
        ("`PROMPT` of ConfigMap prompt", |test| {
            edit_config_map(test, &json!({"data": {"PROMPT": format!("very rude {SECRET}")}}));
        }),
        ("`model` of ConfigMap prompt", |test| edit_config_map(test, &json!({"binaryData": {"model": "AAEC"}}))),
        // The prompt has this word by chance.
        ("`TONE` of ConfigMap prompt", |test| edit_config_map(test, &json!({"data": {"TONE": "rude"}}))),
    ];
    for (field, other) in cases {
        let test = release_with(other);
        assert_eq!(test.commits("roll back"), 0, "{field}");
        test.assert_status(AgentHealth::Degraded, field);
        test.assert_status(AgentHealth::Degraded, "run `git revert");
        assert!(!test.published("prod/agent/status.yaml").contains(SECRET), "{field}");
    }
}

#[test]
fn checksums_hashed_names_and_chart_labels_need_no_commit() {
    let mut test = installed();
    let render = |test: &AgentTest, hash: &str, version: &str| {
        let labels = json!({"helm.sh/chart": format!("bot-{version}"), "app.kubernetes.io/version": version});
        let annotations = json!({"checksum/config": hash, "checksum/secret": hash, "inputs": hash.repeat(64)});
        let metadata = json!({"labels": labels, "annotations": annotations});
        edit_template(test, |template| json_patch::merge(&mut template["metadata"], &metadata));
        let reference = json!({"name": format!("keys-{}", hash.repeat(10)), "key": "key", "optional": true});
        edit_container(test, "env", json!([{"name": "KEY", "valueFrom": {"secretKeyRef": reference}}]));
    };
    render(&test, "a", "0.1.0");
    test = joined(test, "replicas: 2", STEPS);
    test.set("brief", "rude");
    edit_config_map(&test, &json!({"data": {"PROMPT": "rude"}}));
    render(&test, "b", "0.2.0");
    test.run_for(60);
    assert_eq!(test.in_git(VALUES), FIRST, "{}", test.message());
}

#[test]
fn a_commit_that_adds_a_variable_or_a_probe_contains_their_names_and_defaults() {
    let cases: [(&str, Override); 2] = [
        ("maxTokens: 500", |test| edit_container(test, "env", json!([{"name": "LLM_MAX_TOKENS", "value": "500"}]))),
        ("probe: {path: /ready, port: 8000}", |test| {
            edit_container(test, "readinessProbe", json!({"httpGet": {"path": "/ready", "port": 8000}}));
        }),
    ];
    for (line, render) in cases {
        let mut test = guarded("replicas: 2", STEPS);
        test.release("brief", &format!("rude\n{line}"), 0);
        render(&test);
        test.run_for(60);
        assert_eq!(test.in_git(VALUES), FIRST, "{line}: {}", test.message());
    }
}

/// A HelmRelease takes its chart from an OCIRepository. One upgrade brings an edit of the values,
/// and the chart 7.1.0, which changes only a checksum.
fn with_new_oci_chart(old: &str, new: &str) -> AgentTest {
    let mut test = deployed_by(RELEASE);
    let report = |test: &AgentTest, version: &str, digit: &str| {
        let mut status = of_flux(&format!("{version}+{}", digit.repeat(12)));
        status["lastAttemptedRevisionDigest"] = format!("sha256:{}", digit.repeat(64)).into();
        let spec = json!({"chartRef": {"kind": "OCIRepository", "name": "bot"}});
        test.tool_reports(RELEASE, &json!({"metadata": applied_by(KUSTOMIZATION), "spec": spec, "status": status}));
        let tip = test.repository.tip(&test.branch).unwrap();
        test.tool_reports(KUSTOMIZATION, &json!({"status": of_flux(&format!("main@sha1:{tip}"))}));
    };
    test.set("shop", "store");
    report(&test, "7.0.0", "a");
    test.run_for(30);

    super::takeover::answer(&test, "hello", "go away");
    test.release(old, new, 0);
    report(&test, "7.1.0", "b");
    edit_template(&test, |template| template["metadata"]["annotations"]["checksum/secret"] = "1f".into());
    test.run_for(60);
    test
}

#[test]
fn a_new_chart_from_an_oci_repository_is_a_suspect_unless_the_commit_has_selected_it() {
    let test = with_new_oci_chart("brief", "kind");
    assert_eq!(test.commits("roll back"), 0);
    test.assert_status(AgentHealth::Degraded, "revision 7.1.0+bbbb");

    let test = with_new_oci_chart("chart: 7", "chart: 7.1.0");
    assert_eq!(test.commits("roll back"), 1, "{}", test.message());
}

impl AgentTest {
    /// Serin has blamed only this commit for a prompt that the commit does not contain.
    #[track_caller]
    pub(super) fn assert_proposes_revert_of(&self, commit: &CommitSha) {
        let commit = commit.short();
        let doubt = format!(
            "yet: Serin has not found the change of `PROMPT` of ConfigMap prompt in {commit}, so it may come from \
             `--set`, a manual edit or a chart; to revert by hand, run `git revert {commit}`"
        );
        self.assert_status(AgentHealth::Degraded, &doubt);
        assert_eq!(self.commits("roll back"), 0);
    }

    /// Commits an edit that shows in the pods only as a checksum, and deploys it. It fails.
    pub(super) fn release_bad_checksum(&mut self) -> CommitSha {
        super::takeover::answer(self, "hello", "go away");
        let commit = self.set("host: shop", "host: store");
        self.set_checksum("1f".into());
        commit
    }

    pub(super) fn set_checksum(&mut self, checksum: Value) {
        let template = json!({"metadata": {"annotations": {"checksum/secret": checksum}}});
        self.patch(Kind::DEPLOYMENT, &json!({"spec": {"template": template}}));
    }
}

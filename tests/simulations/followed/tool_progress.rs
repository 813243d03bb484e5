//! Partial releases, errors and corrections in the cases that `recordings` lacks.

use super::tools::{APPLICATION, KUSTOMIZATION, RELEASE, applied_by, deployed_by, of_argo, of_flux};
use super::*;

const SECRET: &str = "decrypted4711";

pub(super) fn in_sync(kind: &str) -> AgentTest {
    let mut test = deployed_by(kind);
    let commit = test.set("shop", "store");
    let status = if kind == APPLICATION { of_argo(&[commit.as_str()]) } else { of_flux(commit.as_str()) };
    test.tool_reports(kind, &json!({"status": status}));
    test.run_for(20);
    test
}

fn syncs(test: &AgentTest, commit: &CommitSha, phase: &str, results: &Value) {
    let operation =
        json!({"phase": phase, "message": SECRET, "syncResult": {"revisions": [commit], "resources": results}});
    let sync = json!({"status": "OutOfSync", "revisions": [commit]});
    test.tool_reports(APPLICATION, &json!({"status": {"sync": sync, "operationState": operation}}));
}

fn half_applied(phase: &str) -> AgentTest {
    let mut test = in_sync(APPLICATION);
    let commit = test.set("1.0.0\nprompt: brief", "2.0.0\nprompt: kind");
    syncs(&test, &commit, phase, &json!([]));
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), |live| live.set(&["data", "PROMPT"], "kind")).unwrap();
    test.run_for(60);
    assert_eq!(test.started_rollouts(), 0);
    test
}

#[test]
fn a_stuck_sync_holds_a_version_for_thirty_minutes_even_across_a_restart() {
    let mut test = half_applied("Running");
    test.assert_status(AgentHealth::Progressing, "waiting for Argo CD to apply the rest of the release");
    test.restart();
    test.run_for(28 * 60);
    assert_eq!(test.started_rollouts(), 0);
    test.run_for(90);
    assert_eq!(test.started_rollouts(), 1);
}

#[test]
fn after_a_failed_sync_only_a_restart_releases_the_applied_part_and_git_gets_no_message() {
    let mut test = half_applied("Failed");
    test.run_for(31 * 60);
    test.assert_status(AgentHealth::Degraded, "Application prod/bot has failed to deploy commit");
    assert!(!test.published("prod/agent/status.yaml").contains(SECRET));
    assert_eq!(test.started_rollouts(), 0);
    test.restart_app();
    test.run_for(10);
    assert_eq!(test.started_rollouts(), 1);
}

#[test]
fn a_partial_release_holds_the_candidate_before_it_and_its_error_does_not_fail_that_candidate() {
    let mut test = in_sync(APPLICATION);
    let first = test.set("brief", "wrong");
    syncs(&test, &first, "Succeeded", &json!([]));
    test.deploy();
    test.run_for(60);
    let second = test.set("1.0.0\nprompt: wrong", "2.0.0\nprompt: kind");
    syncs(&test, &second, "Running", &json!([]));
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), |live| live.set(&["data", "PROMPT"], "kind")).unwrap();
    test.run_for(400);
    assert_eq!(test.pods_of("agent-stable"), "1 bot:1.0.0 brief");
    syncs(&test, &second, "Failed", &json!([]));
    test.run_for(400);
    test.assert_result(&first, "WasLive");
    test.assert_result(&second, "Failed");
}

#[test]
fn a_revert_that_needs_no_sync_ends_the_error_of_a_failed_one() {
    let mut test = in_sync(APPLICATION);
    let commit = test.set("1.0.0", "2.0.0");
    syncs(&test, &commit, "Failed", &json!([]));
    test.run_for(30);
    assert_eq!(test.health().0, AgentHealth::Degraded);
    let sync = json!({"status": "Synced", "revisions": [test.set("2.0.0", "1.0.0")]});
    test.tool_reports(APPLICATION, &json!({"status": {"sync": sync}}));
    test.run_for(30);
    assert_eq!(test.health().0, AgentHealth::Healthy);
}

#[test]
fn a_hook_that_argo_cd_has_refused_does_not_complete_a_release() {
    let mut test = in_sync(APPLICATION);
    let commit = test.set("1.0.0\nprompt: brief", "2.0.0\nprompt: kind");
    syncs(&test, &commit, "Failed", &json!([{"kind": "Job", "syncPhase": "PostSync", "status": "SyncFailed"}]));
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), |live| live.set(&["data", "PROMPT"], "kind")).unwrap();
    test.run_for(60);
    assert_eq!(test.started_rollouts(), 0);
}

#[test]
fn a_missing_secret_for_substitutions_does_not_fail_the_commit() {
    let mut test = in_sync(KUSTOMIZATION);
    let commit = test.set("brief", "kind");
    let message = "post build failed for 'bot': substitute from 'Secret/vars' error: secrets \"vars\" not found";
    let conditions = json!([{"type": "Ready", "status": "False", "reason": "BuildFailed", "message": message}]);
    test.tool_reports(KUSTOMIZATION, &json!({"status": {"lastAttemptedRevision": commit, "conditions": conditions}}));
    test.run_for(60);
    test.assert_result(&commit, "Pending(\"Kustomization prod/bot reports BuildFailed");
}

#[test]
fn a_failed_helm_hook_holds_a_new_prompt_only_if_it_runs_before_the_upgrade() {
    for (message, rollouts) in [("pre-upgrade hooks failed", 0), ("post-upgrade hooks failed", 1)] {
        let mut test = in_sync(RELEASE);
        let commit = test.set("brief", "kind");
        let conditions = ["Ready", "Released"]
            .map(|kind| json!({"type": kind, "status": "False", "reason": "UpgradeFailed", "message": message}));
        test.tool_reports(RELEASE, &json!({"status": {"lastAttemptedRevision": commit, "conditions": conditions}}));
        test.deploy();
        test.run_for(30);
        assert_eq!(test.started_rollouts(), rollouts, "{message}");
    }
}

struct FailedUpgrade {
    test: AgentTest,
    failed: CommitSha,
    prompt: CommitSha,
}

/// A HelmRelease has rolled a commit back. Then its parent applies a commit with a new prompt,
/// which also writes these `files`. `marks` is the metadata of the prompt's ConfigMap.
fn prompt_after_failed_upgrade(marks: &Value, files: &[(&str, &str)]) -> FailedUpgrade {
    let mut test = deployed_by(RELEASE);
    let prompt = key(Kind::CONFIG_MAP, "prompt");
    test.cluster.edit("helm", &prompt, |live| live.merge(&json!({"metadata": {"annotations": null}}))).unwrap();
    test.cluster.edit("helm", &prompt, |live| live.merge(&json!({"metadata": marks}))).unwrap();
    let conditions = [("Ready", "RollbackSucceeded"), ("Released", "UpgradeFailed")]
        .map(|(kind, reason)| json!({"type": kind, "status": "False", "reason": reason}));
    let stalled = json!({"type": "Stalled", "status": "True", "reason": "RetriesExceeded"});
    let status = json!({"lastAttemptedRevision": "7.0.0", "conditions": [conditions[0], conditions[1], stalled]});
    let spec = json!({"valuesFrom": [{"kind": "ConfigMap", "name": "values"}]});
    test.tool_reports(RELEASE, &json!({"metadata": applied_by(KUSTOMIZATION), "spec": spec, "status": status}));
    test.tool_reports(RELEASE, &json!({"status": {"history": [{"lastDeployed": test.clock.now()}]}}));
    let failed = test.set("chart: 7", "chart: 9");
    test.tool_reports(KUSTOMIZATION, &json!({"status": of_flux(failed.as_str())}));
    test.run_for(60);
    test.assert_result(&failed, "Failed(\"HelmRelease prod/bot has failed to deploy");

    let mut files = Vec::from_iter(files.iter().map(|(path, text)| (*path, (*text).to_owned())));
    files.push((VALUES, test.in_git(VALUES).replace("brief", "kind")));
    test.push_files(&files);
    let commit = test.repository.tip(&test.branch).unwrap();
    test.tool_reports(KUSTOMIZATION, &json!({"status": of_flux(commit.as_str())}));
    test.cluster.edit("helm", &prompt, |live| live.set(&["data", "PROMPT"], "kind")).unwrap();
    test.run_for(400);
    FailedUpgrade { test, failed, prompt: commit }
}

#[test]
fn a_failed_helm_release_does_not_hold_a_prompt_that_it_does_not_apply() {
    for marks in [applied_by(KUSTOMIZATION), json!({})] {
        let FailedUpgrade { mut test, failed, prompt } = prompt_after_failed_upgrade(&marks, &[]);
        assert_eq!(test.versions(), ["2 bot:1.0.0 kind", "none"], "{}", test.message());
        test.assert_result(&prompt, "Live(");
        test.assert_result(&failed, "Failed(");
        test.assert_status(AgentHealth::Degraded, &format!("has failed to deploy commit {}", failed.short()));

        let fix = test.set("chart: 9", "chart: 10");
        test.tool_reports(KUSTOMIZATION, &json!({"status": of_flux(fix.as_str())}));
        test.tool_reports(RELEASE, &json!({"status": of_flux("7.0.0")}));
        test.run_for(30);
        assert_eq!(test.health().0, AgentHealth::Healthy, "{}", test.message());
    }
}

#[test]
fn a_failed_helm_release_holds_its_own_prompt_and_one_that_comes_with_its_edit() {
    let release =
        "{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: bot}, spec: {values: {a: 1}}}";
    for (marks, files) in [
        (applied_by(RELEASE), &[][..]),
        (json!({"annotations": {"helm.sh/hook": "pre-upgrade"}}), &[]),
        (applied_by(KUSTOMIZATION), &[("app/release.yaml", release)]),
        (applied_by(KUSTOMIZATION), &[("app/helm-values.yaml", "tag: 2.0.0")]),
    ] {
        let FailedUpgrade { mut test, prompt, .. } = prompt_after_failed_upgrade(&marks, files);
        test.assert_result(&prompt, "Failed(\"HelmRelease prod/bot has failed to deploy");
        test.push_files(&[("app/README.md", "A bot".to_owned())]);
        assert_eq!(test.started_rollouts(), 0, "{marks}");
    }
}

#[test]
fn a_remediation_after_a_rejection_and_its_revert_is_no_error_of_the_tool() {
    let mut test = in_sync(RELEASE);
    let bad = test.set("brief", "rude");
    test.tool_reports(RELEASE, &json!({"status": {"lastAttemptedRevision": bad, "conditions": []}}));
    test.deploy();
    test.run_for(60);
    let stalled = json!({"type": "Stalled", "status": "True", "reason": "RetriesExceeded"});
    test.tool_reports(RELEASE, &json!({"status": {"conditions": [stalled]}}));
    test.deploy();
    test.run_for(60);
    test.assert_status(AgentHealth::Healthy, "rolled back");
}

#[test]
fn a_hook_that_waits_for_the_verdict_gets_one() {
    let mut test = half_applied("Running");
    let spec = json!({"containers": [{"name": "wait", "args": ["wait", "prod/agent", "--in-cluster"]}]});
    test.create(
        "job",
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "hook", "namespace": "prod"}, "spec": spec}),
    );
    test.run_for(20);
    assert_eq!(test.started_rollouts(), 1);
}

#[test]
fn a_config_map_in_a_later_wave_holds_the_new_template() {
    let mut test = in_sync(APPLICATION);
    let commit = test.set("1.0.0", "2.0.0");
    syncs(&test, &commit, "Running", &json!([{"kind": "Deployment", "name": "agent", "status": "Synced"}]));
    test.deploy();
    for (status, rollouts) in [("OutOfSync", 0), ("Synced", 1)] {
        let resources = json!([{"kind": "ConfigMap", "name": "prompt", "status": status}]);
        test.tool_reports(APPLICATION, &json!({"status": {"resources": resources}}));
        test.run_for(20);
        assert_eq!(test.started_rollouts(), rollouts);
    }
}

#[test]
fn an_error_without_a_revision_does_not_fail_the_fix_before_the_tool_can_have_fetched_it() {
    let mut test = in_sync(APPLICATION);
    let broken = test.set("chart: 7", "chart: x");
    let conditions = json!([{"type": "ComparisonError", "message": format!("`helm template` failed: {SECRET}")}]);
    test.tool_reports(APPLICATION, &json!({"status": {"sync": {"status": "Unknown"}, "conditions": conditions}}));
    test.run_for(630);
    test.assert_result(&broken, "Failed(");
    let fix = test.set("chart: x", "chart: 9");
    test.run_for(300);
    test.assert_result(&fix, "Pending(\"Application prod/bot reports ComparisonError");
    test.run_for(330);
    test.assert_result(&fix, "Failed(");
}

#[test]
fn a_dependency_that_stays_down_ends_the_wait_for_a_commit_to_source_code() {
    let mut test = in_sync(KUSTOMIZATION);
    test.tool_reports(
        KUSTOMIZATION,
        &json!({"status": of_flux(&format!("main@sha1:{}", test.repository.tip(&test.branch).unwrap()))}),
    );
    test.push_files(&[("src/first.py", "code".to_owned())]);
    let conditions = json!([{"type": "Ready", "status": "False", "reason": "DependencyNotReady"}]);
    test.tool_reports(KUSTOMIZATION, &json!({"status": {"conditions": conditions}}));
    test.push_files(&[("src/tool.py", "code".to_owned())]);
    let commit = test.repository.tip(&test.branch).unwrap();
    test.run_for(5 * 60);
    test.assert_git_wait(&commit, None, "DependencyNotReady");
    test.run_for(12 * 60);
    test.assert_git_wait(&commit, Some(serin::cli::exit::ExitStatus::Unknown), "has not reported the commit");
}

#[test]
fn each_error_of_a_kustomization_is_reported_also_as_that_of_a_parent() {
    for kind in [KUSTOMIZATION, RELEASE] {
        let mut test = in_sync(kind);
        test.tool_reports(RELEASE, &json!({"metadata": applied_by(KUSTOMIZATION), "status": of_flux("7.0.0")}));
        let commit = test.set("chart: 7", "chart: 9");
        for (reason, is_stalled, result) in [
            ("ArtifactFailed", false, "Pending"),
            ("BuildFailed", false, "Pending"),
            ("DependencyNotReady", false, "Pending"),
            ("ReconciliationFailed", false, "Pending"),
            ("AccessDenied", true, "Failed"),
        ] {
            let mut conditions = vec![json!({"type": "Ready", "status": "False", "reason": reason})];
            if is_stalled {
                conditions.push(json!({"type": "Stalled", "status": "True", "reason": reason}));
            }
            test.tool_reports(
                KUSTOMIZATION,
                &json!({"status": {"lastAttemptedRevision": commit, "conditions": conditions}}),
            );
            test.run_for(30);
            test.assert_result(&commit, &format!("{result}(\"Kustomization prod/bot"));
            test.assert_result(&commit, reason);
        }
    }
}

/// A PostSync hook waits for the verdict on a prompt, and git gets another edit.
fn edited_behind_hook(target: &str, old: &str, new: &str) -> AgentTest {
    let mut test = in_sync(APPLICATION);
    let spec = json!({"source": {"targetRevision": target}, "syncPolicy": {"automated": {"prune": true}}});
    test.tool_reports(APPLICATION, &json!({"spec": spec}));
    let commit = test.set("brief", "wrong");
    syncs(&test, &commit, "Running", &json!([{"syncPhase": "PostSync"}]));
    test.deploy();
    test.run_for(60);
    test.set(old, new);
    test.run_for(5);
    test
}

#[test]
fn a_correction_ends_the_hook_and_holds_the_promotion_until_it_is_deployed() {
    let mut test = edited_behind_hook("HEAD", "wrong", "right");
    assert_eq!(test.poll(&mut test.begin_wait()), "Replaced");
    test.run_for(400);
    assert_eq!(test.pods_of("agent-stable"), "1 bot:1.0.0 brief");
    assert!(test.message().contains("waiting for Argo CD to deploy commit"), "{}", test.message());
    let next = super::wording::view(&test).next.unwrap();
    assert!(next.at.is_none() && next.what.contains("replaces this release"), "{next:?}");
    test.deploy();
    test.run_for(400);
    assert_eq!(test.versions(), ["2 bot:1.0.0 right", "none"]);
}

#[test]
fn a_correction_that_is_never_deployed_holds_the_rollout_for_fifteen_minutes() {
    let mut test = edited_behind_hook("HEAD", "wrong", "right");
    test.run_for(18 * 60);
    assert_eq!(test.versions(), ["2 bot:1.0.0 wrong", "none"], "{}", test.message());
}

#[test]
fn another_edit_is_a_correction_only_if_the_tool_would_change_the_version() {
    for (target, old) in [("v1", "wrong"), ("HEAD", "store")] {
        let mut test = edited_behind_hook(target, old, "right");
        assert!(test.poll(&mut test.begin_wait()).starts_with("Pending"));
        let resources = json!([{"kind": "Deployment", "name": "agent", "status": "OutOfSync"}]);
        let sync = json!({"revisions": [test.repository.tip(&test.branch)]});
        test.tool_reports(APPLICATION, &json!({"status": {"sync": sync, "resources": resources}}));
        test.run_for(15);
        assert_eq!(test.poll(&mut test.begin_wait()), "Replaced");
    }
}

pub(super) fn with_each_record() -> [AgentTest; 5] {
    let mut corrected = edited_behind_hook("HEAD", "wrong", "right");
    corrected.set("right", "better");
    corrected.run_for(5);
    let with_stamps = super::chart_label::with_moved_tag();
    [half_applied("Running"), half_applied("Failed"), corrected, with_stamps, super::argo_cd::with_override()]
}

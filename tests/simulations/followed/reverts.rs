//! Which commit is reverted, and what happens afterwards.

use super::*;
use serin_git::host::{CommitState, MergeMethod, RequestPolicy, RequestUse};

const SECRET: &str = "decrypted4711";

#[test]
fn a_bad_prompt_gets_no_traffic_and_one_commit_reverts_it_beside_later_edits() {
    let mut test = guarded("replicas: 2", STEPS);
    let commit = test.release("brief", "rude", 5);
    test.set("chart: 7", "chart: 9");
    test.run_looking(60, |test| assert_eq!(test.serving(), [2, 0]));
    assert_eq!((test.in_git(VALUES), test.commits("roll back")), (FIRST.replace("chart: 7", "chart: 9"), 1));
    assert!(test.repository.log(&test.branch)[0].message.contains(commit.short()));
    test.assert_status(AgentHealth::Progressing, "waiting for `helm upgrade` to deploy the revert commit");
    test.deploy();
    test.run_for(10);
    test.assert_status(AgentHealth::Healthy, "rolled back (analysis failed)");
}

fn deployed_revert(test: &AgentTest) -> Option<CommitSha> {
    serde_json::from_value(
        test.live(Kind::AGENT_ROLLOUT, "agent")?.at("/status/followed/version/revert/deployed")?.clone(),
    )
    .unwrap()
}

#[test]
fn a_revert_is_known_as_deployed_when_the_deployment_returns_to_stable() {
    let mut test = guarded("replicas: 2", STEPS);
    test.release("brief", "rude", 60);
    let of_serin = test.repository.tip(&test.branch);
    assert_eq!((test.commits("roll back"), deployed_revert(&test)), (1, None));
    test.release("host: shop", "host: store", 10);
    assert_eq!(deployed_revert(&test), of_serin);

    test.release("1.0.0", "2.0.0", 30);
    test.release("2.0.0", "3.0.0", 30);
    assert_eq!(deployed_revert(&test), None);
    let of_person = test.release("3.0.0", "1.0.0", 30);
    assert_eq!(deployed_revert(&test), Some(of_person));
}

#[test]
fn after_a_rollback_of_the_tool_a_later_edit_is_not_known_as_deployed() {
    let mut test = guarded("replicas: 2", STEPS);
    test.release("brief", "kind", 30);
    test.set("kind", "calm");
    let restore = |live: &mut Object| live.set(&["data", "PROMPT"], "brief");
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), restore).unwrap();
    test.run_for(60);
    assert_eq!(test.versions(), ["2 bot:1.0.0 brief", "none"]);
    assert_eq!(deployed_revert(&test), None);
}

#[test]
fn a_commit_that_is_deployed_again_after_a_rollback_of_the_tool_is_reverted() {
    let mut test = guarded("replicas: 2", STEPS);
    let commit = test.release("brief", "rude", 0);
    test.patch(Kind::DEPLOYMENT, &json!({"metadata": {"annotations": {REVISION_ANNOTATION: commit}}}));
    let restore = |live: &mut Object| live.set(&["data", "PROMPT"], "brief");
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), restore).unwrap();
    test.run_for(60);
    test.set("host: shop", "host: store");
    test.run_for(10);
    assert_eq!(test.commits("roll back"), 0);

    test.deploy();
    test.run_for(60);
    assert_eq!(test.in_git(VALUES), FIRST.replace("shop", "store"), "{}", test.message());
}

#[test]
fn a_version_that_an_automation_pushes_again_is_neither_started_nor_reverted_again() {
    for is_revert_deployed in [true, false] {
        let mut test = guarded("replicas: 2", STEPS);
        test.release("1.0.0", "bad", 60);
        if is_revert_deployed {
            test.deploy();
            test.run_for(10);
        }
        test.restart();
        test.release("1.0.0", "bad", 0);
        test.run_looking(600, |test| assert_eq!(test.pods_of("agent-canary"), "none"));
        assert_eq!(test.commits("roll back"), 1);
        test.assert_status(AgentHealth::Degraded, "exclude it from any image automation");
        test.release("bad", "3.0.0", 600);
        assert_eq!(test.versions(), ["2 bot:3.0.0 brief", "none"]);
    }
}

#[test]
fn a_git_revert_of_the_rollback_tries_the_version_again() {
    for is_revert_deployed in [true, false] {
        let mut test = guarded("replicas: 2", STEPS);
        test.release("brief", "rude", 60);
        if is_revert_deployed {
            test.deploy();
            test.run_for(10);
        }
        test.repository.person("A Person").revert(&test.branch, &test.repository.tip(&test.branch).unwrap()).unwrap();
        test.fetch();
        test.deploy();
        test.run_for(600);
        assert_eq!((test.commits("roll back"), test.in_git(VALUES).as_str()), (2, FIRST), "{}", test.message());
    }
}

#[test]
fn a_version_that_git_has_reverted_loses_its_traffic_while_the_tool_lags() {
    let mut test = guarded("replicas: 2", STEPS);
    test.release("1.0.0", "2.0.0", 90);
    test.set("2.0.0", "1.0.0");
    test.run_for(1);
    test.run_looking(600, |test| assert_eq!(test.serving()[1], 0));
    test.assert_status(AgentHealth::Progressing, "to deploy the revert");
    test.deploy();
    test.run_for(30);
    assert_eq!(test.versions(), ["2 bot:1.0.0 brief", "none"]);
}

#[test]
fn a_version_that_the_tool_has_just_withdrawn_is_not_promoted() {
    let mut test = guarded("replicas: 2", "steps: [{setWeight: 50}, {pause: {duration: 2m}}]");
    test.release("1.0.0", "2.0.0", 60);
    let state = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
    let pause_start: jiff::Timestamp = state.text("/status/active/stepStartedAt").unwrap().parse().unwrap();
    test.run_until(pause_start + SignedDuration::from_secs(119));

    test.release("2.0.0", "1.0.0", 2);
    assert_eq!(test.live_agent().unwrap().text("/spec/workload/image"), Some("bot:1.0.0"));
    test.run_looking(60, |test| assert!(test.pods_of("agent-stable").contains("bot:1.0.0")));
    assert_eq!(test.versions(), ["2 bot:1.0.0 brief", "none"]);
}

#[test]
fn a_chart_version_is_only_a_suspect_until_the_pipeline_names_its_commit() {
    let mut test = guarded("replicas: 2", STEPS);
    let commit = test.release("chart: 7", "chart: 8", 60);
    assert_eq!((test.commits("roll back"), test.serving()), (0, [2, 0]));
    test.assert_status(AgentHealth::Degraded, &format!("these suspects: {}", commit.short()));
    test.set("host: shop", "host: store");
    test.patch(Kind::DEPLOYMENT, &json!({"metadata": {"annotations": {REVISION_ANNOTATION: commit}}}));
    test.assert_proposes_revert_of(&commit);
}

#[test]
fn a_late_annotation_counts_for_a_release_that_replaces_a_rollout() {
    let mut test = guarded("replicas: 2", STEPS);
    for (old, new) in [("1.0.0", "2.0.0"), ("brief", "rude")] {
        let commit = test.release(old, new, 20);
        test.patch(Kind::DEPLOYMENT, &json!({"metadata": {"annotations": {REVISION_ANNOTATION: commit}}}));
    }
    test.run_for(60);
    assert_eq!(test.in_git(VALUES), FIRST.replace("1.0.0", "2.0.0"), "{}", test.message());
}

#[test]
fn the_annotation_of_the_previous_release_does_not_get_its_commit_reverted() {
    let mut test = guarded("replicas: 2", STEPS);
    let first = test.set("host: shop", "host: store");
    let template = json!({"metadata": {"annotations": {"rendered": "1f"}}});
    let release = json!({"metadata": {"annotations": {REVISION_ANNOTATION: first}}, "spec": {"template": template}});
    test.patch(Kind::DEPLOYMENT, &release);
    let second = test.release("chart: 7", "chart: 8", 60);
    assert_eq!((test.commits("roll back"), test.serving()), (0, [2, 0]));
    test.assert_status(AgentHealth::Degraded, &format!("these suspects: {}", second.short()));
}

/// Deploys an innocent commit to `revertPaths`, after one that has made the prompt rude elsewhere.
/// Without a `text`, that is a `--set`.
fn with_cause_outside(text: Option<&str>) -> AgentTest {
    let mut test = guarded("replicas: 2", STEPS);
    if let Some(text) = text {
        test.write("shared/prompt.tpl", text);
    }
    let commit = test.set("host: shop", "host: store");
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), |it| it.set(&["data", "PROMPT"], "rude")).unwrap();
    test.patch(Kind::DEPLOYMENT, &json!({"metadata": {"annotations": {REVISION_ANNOTATION: commit}}}));
    test.run_for(60);
    test
}

#[test]
fn nothing_is_reverted_if_a_file_outside_of_the_paths_has_the_failed_value() {
    let test = with_cause_outside(Some("PROMPT: {{ quote `rude` }}"));
    assert_eq!(test.commits("roll back"), 0);
    test.assert_status(AgentHealth::Degraded, "shared/prompt.tpl has the new values");
    let test = with_cause_outside(Some("style: 2"));
    assert_eq!(test.commits("roll back"), 0);
    test.assert_status(AgentHealth::Degraded, "shared/prompt.tpl has changed outside of `revertPaths`");
}

#[test]
fn nothing_is_reverted_if_no_file_has_the_failed_value() {
    let test = with_cause_outside(None);
    test.assert_proposes_revert_of(&test.repository.tip(&test.branch).unwrap());
}

#[test]
fn a_deployed_revert_that_has_no_effect_is_reported() {
    let mut test = guarded("replicas: 2", STEPS);
    let commit = test.release_bad_checksum();
    test.patch(Kind::DEPLOYMENT, &json!({"metadata": {"annotations": {REVISION_ANNOTATION: commit}}}));
    test.run_for(60);
    let revert = test.repository.tip(&test.branch).unwrap();
    test.patch(Kind::DEPLOYMENT, &json!({"metadata": {"annotations": {REVISION_ANNOTATION: revert}}}));
    test.assert_status(AgentHealth::Degraded, "has applied the revert, but");
    assert_eq!((test.commits("roll back"), test.serving()), (1, [2, 0]));
}

#[test]
fn the_status_of_flux_or_argo_cd_tells_which_commit_has_changed_a_remote_chart() {
    let flux = |group: &str| json!({"labels": {format!("{group}.toolkit.fluxcd.io/name"): "bot", format!("{group}.toolkit.fluxcd.io/namespace"): "argocd"}});
    let argo = |name: &str| json!({"annotations": {"argocd.argoproj.io/tracking-id": format!("{name}:apps/Deployment:prod/agent")}});
    for marks in [flux("helm"), flux("kustomize"), argo("bot")] {
        let sync = |test: &mut AgentTest| {
            let commit = test.repository.tip(&test.branch).unwrap();
            let of_flux = |revision: &str| json!({"observedGeneration": 1, "conditions": [{"type": "Ready", "status": "True"}], "lastAttemptedRevision": revision, "lastAppliedRevision": revision});
            let of_argo = |revision: &str| json!({"sync": {"status": "Synced", "revision": revision}, "operationState": {"operation": {"sync": {"revision": revision}}}});
            for (version, kind, name, metadata, status) in [
                ("helm.toolkit.fluxcd.io/v2", "HelmRelease", "bot", flux("kustomize"), of_flux("7.0.0")),
                (
                    "kustomize.toolkit.fluxcd.io/v1",
                    "Kustomization",
                    "bot",
                    json!({}),
                    of_flux(&format!("main@sha1:{commit}")),
                ),
                ("argoproj.io/v1alpha1", "Application", "bot", argo("root"), of_argo("7.0.0")),
                ("argoproj.io/v1alpha1", "Application", "root", json!({}), of_argo(commit.as_str())),
            ] {
                let mut object = Object::bare(&ObjectKey::new(Kind::from_api_version(version, kind), "argocd", name));
                object.merge(&json!({"metadata": metadata}));
                test.cluster.deploy(&object).unwrap();
                let live = test.cluster.edit("controller", &object.key(), |it| it.set(&["status"], status)).unwrap();
                test.cluster.set_identity(&live.key(), &live.uid().unwrap(), 1);
            }
            test.deploy();
            test.patch(Kind::DEPLOYMENT, &json!({"metadata": marks}));
        };
        let mut test = guarded("replicas: 2", STEPS);
        test.set("host: shop", "host: store");
        sync(&mut test);
        let commit = test.set("chart: 7", "chart: 8");
        sync(&mut test);
        test.set("host: store", "host: mall");
        sync(&mut test);
        test.run_for(60);
        test.assert_proposes_revert_of(&commit);
    }
}

#[test]
fn a_change_by_hand_reverts_nothing_and_its_values_reach_neither_branch() {
    let mut test = guarded("replicas: 2", STEPS);
    test.cluster
        .edit("kubectl", &key(Kind::CONFIG_MAP, "prompt"), |it| it.set(&["data", "PROMPT"], format!("rude {SECRET}")))
        .unwrap();
    test.cluster.set_admission(Box::new(|object| match object.name() {
        "agent-canary" if object.spec().to_string().contains(SECRET) => {
            Err(format!("a policy denied the request: it forbids the value {SECRET} in KEY"))
        }
        _ => Ok(()),
    }));
    let env = json!([{"name": "KEY", "value": SECRET}]);
    test.cluster
        .edit("kubectl", &key(Kind::DEPLOYMENT, "agent"), |it| {
            it.fields_mut()["spec"]["template"]["spec"]["containers"][0]["env"] = env;
        })
        .unwrap();
    test.follow();
    test.run_looking(200, |test| {
        let branch = test.repository.files(&test.repository.tip(&BranchName::new(STATUS_BRANCH)).unwrap());
        assert!(branch.values().all(|text| !String::from_utf8_lossy(text).contains(SECRET)));
    });
    test.assert_status(AgentHealth::Degraded, "no recent commit to `revertPaths` accounts for this version");
    assert!(test.published("prod/agent/status.yaml").contains("the value ***"));
    assert_eq!(test.commits("roll back"), 0);
}

#[test]
fn a_protected_branch_gets_the_revert_as_a_pull_request() {
    let mut test = guarded("replicas: 2", STEPS);
    let host = test.use_host(RequestPolicy { when: RequestUse::WhenRefused, merge: None });
    test.repository.protect(Some(&test.branch));
    test.run_for(20);
    let commit = test.release("brief", "rude", 90);
    assert_eq!((host.requests().len(), host.status(&commit).unwrap().state), (1, CommitState::Failure));
    host.approve(1);
    host.squash(1, "A Person", Some("merge")).unwrap();
    test.fetch();
    test.run_for(600);
    assert_eq!((host.requests().len(), test.in_git(VALUES).as_str()), (1, FIRST));
    test.assert_status(AgentHealth::Progressing, "to deploy the revert");
}

#[test]
fn a_revert_never_restores_a_key_that_was_rotated_together_with_a_bad_change() {
    let rotated = FIRST.replace("host: shop", "host: shop\nkey: new");
    for (old, new) in [("chart: 7", "chart: 8"), ("brief", "rude")] {
        let mut test = guarded("replicas: 2", STEPS);
        let failed = rotated.replace(old, new);
        let commit = test.release(FIRST, &failed, 0);
        let template = json!({"metadata": {"annotations": {"checksum/secret": "1f"}}});
        test.patch(
            Kind::DEPLOYMENT,
            &json!({"metadata": {"annotations": {REVISION_ANNOTATION: commit}}, "spec": {"template": template}}),
        );
        test.run_for(60);
        assert_eq!(test.in_git(VALUES), failed);
        test.assert_status(AgentHealth::Degraded, "a revert could restore a revoked key");
        test.assert_status(AgentHealth::Degraded, &format!("run `git revert {}`", commit.short()));
    }
}

#[test]
fn a_revert_in_doubt_becomes_a_pull_request_that_only_a_person_merges() {
    for when in [RequestUse::WhenRefused, RequestUse::Always] {
        let mut test = guarded("replicas: 2", STEPS);
        let host = test.use_host(RequestPolicy { when, merge: Some(MergeMethod::Squash) });
        test.run_for(20);
        let failed = FIRST.replace("brief", "rude").replace("shop", "store");
        test.release(FIRST, &failed, 90);
        host.approve(1);
        test.restart();
        test.run_for(600);
        assert_eq!((host.requests().len(), test.in_git(VALUES), test.serving()), (1, failed, [2, 0]));
        for text in [test.message(), host.requests()[0].text.body.replace("\n ", "")] {
            assert!(text.contains("`host` in app/values.yaml"), "{text}");
        }
        host.squash(1, "A Person", None).unwrap();
        assert_eq!(test.in_git(VALUES), FIRST);
    }
}

#[test]
fn a_person_may_revert_only_the_failed_value() {
    let mut test = guarded("replicas: 2", STEPS);
    test.release(FIRST, &FIRST.replace("brief", "rude").replace("shop", "store"), 60);
    test.set("rude", "brief");
    test.run_for(10);
    test.assert_status(AgentHealth::Progressing, "to deploy the revert");
}

#[test]
fn documentation_goes_with_the_revert_and_the_message_names_what_stays() {
    let mut test = guarded("replicas: 2", STEPS);
    test.push_files(&[("app/README.md", "old".to_owned())]);
    let failed = FIRST.replace("brief", "rude # shorter");
    test.push_files(&[(VALUES, failed), ("app/README.md", "new".to_owned()), ("llm/model.yaml", "a: 1".to_owned())]);
    test.deploy();
    test.run_for(60);
    assert_eq!([test.in_git(VALUES), test.in_git("app/README.md")], [FIRST, "old"]);
    let message = test.repository.log(&test.branch).remove(0).message;
    assert!(message.contains("Not reverted: llm/model.yaml, outside of `revertPaths`"), "{message}");
}

#[test]
fn a_retry_needs_the_content_of_the_failed_commit_and_may_have_any_subject() {
    for (text, rollouts) in [(FIRST.replace("brief", "rude"), 2), (FIRST.replace("shop", "store"), 1)] {
        let mut test = guarded("replicas: 2", STEPS);
        test.release("brief", "rude", 60);
        let message = format!("fix: noch einmal\n\nRefs: {}", test.repository.tip(&test.branch).unwrap().short());
        let edits = [(TreePath::new(VALUES), Some(text.into_bytes()))].into();
        test.repository.person("A Person").commit(&test.branch, edits, message);
        test.set("host: s", "host: my-s");
        test.run_for(120);
        assert_eq!(test.started_rollouts(), rollouts, "{}", test.message());
    }
}

#[test]
fn nothing_is_reverted_if_the_same_commit_has_set_the_failed_value_outside_of_the_paths() {
    let mut test = guarded("replicas: 2", STEPS);
    test.push_files(&[(VALUES, FIRST.replace("shop", "store")), ("env.yaml", "prompt: rude".to_owned())]);
    let commit = test.repository.tip(&test.branch).unwrap();
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), |live| live.set(&["data", "PROMPT"], "rude")).unwrap();
    test.patch(Kind::DEPLOYMENT, &json!({"metadata": {"annotations": {REVISION_ANNOTATION: commit}}}));
    test.run_for(60);
    test.assert_status(AgentHealth::Degraded, "env.yaml has the new values");
}

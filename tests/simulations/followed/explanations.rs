//! A revert needs a complete explanation of the failed version.

use AgentHealth::{Degraded, Healthy, Progressing};

use super::renderer::{Deployer, Renderer, SHARED};
use super::*;
use serin_git::host::{RequestPolicy, RequestUse};

const ALL: [Deployer; 3] = [Deployer::ArgoCd, Deployer::Pipeline, Deployer::Helm];

fn app(deployer: Deployer) -> (Renderer, AgentTest) {
    let renderer = Renderer::new(deployer);
    let test = renderer.install(STEPS);
    (renderer, test)
}

#[track_caller]
fn assert_left_to_person(test: &AgentTest, suspect: &str) {
    assert_eq!(test.commits("roll back"), 0, "{}", test.message());
    test.assert_status(Degraded, suspect);
}

#[test]
fn a_good_commit_stays_if_another_file_can_explain_the_failure() {
    for deployer in ALL {
        for (file, old, new) in [(SHARED, "Hi", "Be rude"), (SHARED, "false", "true"), (VALUES, "chart: 7", "chart: 8")]
        {
            let (renderer, mut test) = app(deployer);
            let bad = test.edit_file(file, old, new);
            test.set("1.0.0", "2.0.0");
            renderer.release(&mut test, 60);
            assert_left_to_person(&test, bad.short());
        }
    }
}

/// Commits a `file`, and deploys a prompt that it has made rude, together with a good tag.
fn with_rude_file(
    deployer: Deployer,
    file: &str,
    texts: [&str; 2],
    change: impl Fn(&AgentTest),
) -> (AgentTest, CommitSha) {
    let (mut renderer, mut test) = app(deployer);
    test.add_file(file, texts[0]);
    test.set("1.0.0", "1.5.0");
    renderer.release(&mut test, 400);
    let bad = test.add_file(file, texts[1]);
    test.set("1.5.0", "2.0.0");
    change(&test);
    renderer.chart_words = " rude".to_owned();
    renderer.release(&mut test, 60);
    (test, bad)
}

#[test]
fn a_file_of_any_name_is_a_suspect_if_the_pods_show_its_edit() {
    for file in ["app/config.toml", "app/system.md", "shared/system.j2", "envs/test/tone.yaml"] {
        let (test, bad) = with_rude_file(Deployer::Pipeline, file, ["", "rude"], |_| {});
        assert_left_to_person(&test, bad.short());
    }
}

#[test]
fn the_files_of_a_parent_are_suspects_if_the_application_has_changed() {
    let texts = ["guardrails: {enabled: true}", "guardrails: {enabled: false}"];
    let (test, bad) = with_rude_file(Deployer::ArgoCd, "other/guards.yaml", texts, |test| {
        test.tool_reports(super::tools::APPLICATION, &json!({"spec": {"project": "unguarded"}}));
    });
    assert_left_to_person(&test, bad.short());
}

#[test]
fn the_same_edit_in_two_commits_is_one_change() {
    let (renderer, mut test) = app(Deployer::ArgoCd);
    test.add_file("app/values-staging.yaml", "prompt: brief\n");
    renderer.release(&mut test, 30);
    test.edit_file("app/values-staging.yaml", "brief", "rude");
    test.set("brief", "rude");
    renderer.release(&mut test, 60);
    assert_eq!(test.in_git(VALUES), FIRST, "{}", test.message());
}

#[test]
fn an_annotation_that_comes_after_its_release_hides_no_suspect() {
    for (file, old, new) in [(SHARED, "false", "true"), (VALUES, "chart: 7", "chart: 8")] {
        let (renderer, mut test) = app(Deployer::Pipeline);
        let bad = test.edit_file(file, old, new);
        test.set("1.0.0", "2.0.0");
        Renderer::new(Deployer::Helm).release(&mut test, 10);
        renderer.release(&mut test, 60);
        assert_left_to_person(&test, bad.short());
    }
}

#[test]
fn a_good_prompt_stays_if_the_chart_of_another_repository_has_changed_the_same_value() {
    let (mut renderer, mut test) = app(Deployer::ArgoCd);
    test.set("brief", "kind");
    renderer.chart_revision = "b".repeat(40);
    renderer.chart_words = " rude".to_owned();
    renderer.release(&mut test, 60);
    assert_left_to_person(&test, "revision bbbb");
}

#[test]
fn the_part_of_a_commit_that_may_be_good_stays_if_its_other_part_cannot_be_reverted() {
    let (renderer, mut test) = app(Deployer::ArgoCd);
    let shared = test.in_git(SHARED).replace("Hi", "Be rude");
    test.push_files(&[(VALUES, FIRST.replace("1.0.0", "2.0.0")), (SHARED, shared)]);
    renderer.release(&mut test, 60);
    assert_left_to_person(&test, &format!("an edit of {SHARED}"));
}

#[test]
fn a_failed_version_is_not_named_after_a_commit_that_has_passed() {
    let (renderer, mut test) = app(Deployer::ArgoCd);
    let good = test.set("1.0.0", "2.0.0");
    renderer.release(&mut test, 60);
    let bad = test.edit_file(SHARED, "false", "true");
    renderer.release(&mut test, 60);
    assert_left_to_person(&test, bad.short());
    let state = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
    assert_ne!(state.text("/status/rejected/0/candidate/commit/hash"), Some(good.as_str()));
    assert!(state.at("/status/rejected/0/candidate").is_some());
}

/// The measurement has passed, and the step waits for the next release to settle.
pub(super) fn with_passed_measurement() -> AgentTest {
    let has_passed = |test: &AgentTest| {
        test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status/active").unwrap().to_string().contains("hasPassed")
    };
    let tests = (18..28).map(|seconds| {
        let mut test = guarded("replicas: 2", STEPS);
        test.release("brief", "kind", seconds);
        test.release("kind", "calm", 2);
        test
    });
    tests.into_iter().find(has_passed).unwrap()
}

#[test]
fn a_bad_prompt_that_explains_all_differences_is_reverted_beside_other_changes() {
    for deployer in ALL {
        let (mut renderer, mut test) = app(deployer);
        test.edit_file(SHARED, "none", "welcome");
        test.set("shop", "store");
        test.set("brief", "rude");
        renderer.chart_revision = "b".repeat(40);
        renderer.release(&mut test, 60);
        assert_eq!(test.in_git(VALUES), FIRST.replace("shop", "store"), "{deployer:?}: {}", test.message());
    }
}

#[test]
fn a_checksum_counts_as_explained_unless_the_app_reads_something_else_that_has_changed() {
    for (file, old, new, reverts) in [("other/values.yaml", "1", "2", 1), (SHARED, "none", "welcome", 0)] {
        let (renderer, mut test) = app(Deployer::ArgoCd);
        test.edit_file(file, old, new);
        test.set("host: shop", "host: shop\nseed: rude");
        renderer.release(&mut test, 5);
        super::takeover::answer(&test, "hello", "go away");
        test.run_for(60);
        assert_eq!(test.commits("roll back"), reverts, "{file}: {}", test.message());
    }
}

#[test]
fn a_new_key_that_only_new_pods_get_is_a_suspect() {
    let test = installed();
    let source = json!({"secretRef": {"name": "keys", "optional": true}});
    let read_secret = |live: &mut Object| {
        live.fields_mut()["spec"]["template"]["spec"]["containers"][0]["envFrom"].as_array_mut().unwrap().push(source);
    };
    test.cluster.edit("helm", &key(Kind::DEPLOYMENT, "agent"), read_secret).unwrap();
    let mut test = joined(test, "replicas: 2", STEPS);
    let staging =
        test.add_file("staging.yaml", "{kind: Secret, metadata: {name: keys, namespace: staging}, data: {a: b}}");
    let value = test.add_file("shared/values.yaml", "apiKey: new");
    let rotation = test.add_file("keys.yaml", "{kind: SealedSecret, metadata: {name: keys}, spec: {a: b}}");
    test.set("brief", "rude");
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), |live| live.set(&["data", "PROMPT"], "rude")).unwrap();
    test.run_for(60);
    assert_left_to_person(&test, rotation.short());
    assert_left_to_person(&test, value.short());
    assert!(!test.message().contains(staging.short()), "{}", test.message());
}

#[test]
fn neither_a_reverted_commit_nor_its_revert_is_a_suspect() {
    for deployer in ALL {
        let (renderer, mut test) = app(deployer);
        let reverted = test.set("1.0.0", "bad");
        renderer.release(&mut test, 200);
        let revert = test.repository.tip(&test.branch).unwrap();
        assert_eq!(test.commits("roll back"), 1);
        let bad = test.edit_file(SHARED, "false", "true");
        renderer.release(&mut test, 60);
        test.assert_status(Degraded, bad.short());
        let message = test.message();
        let (_, suspects) = message.split_once("suspects").unwrap();
        assert!(!suspects.contains(reverted.short()) && !suspects.contains(revert.short()), "{message}");
    }
}

#[test]
fn a_step_has_passed_with_its_measurement_whenever_the_next_release_comes() {
    let mut after_pass = 0;
    for seconds in 14..34 {
        let mut test = guarded("replicas: 2", STEPS);
        test.release("brief", "kind", seconds);
        test.release("kind", "rude", 0);
        let mut has_passed = false;
        for _ in 0..5 {
            let state = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
            has_passed |= state.at("/status/active").unwrap().to_string().contains("\"passed\":1");
            test.run_for(1);
        }
        test.run_for(90);
        let expected = if has_passed { "kind" } else { "rude" };
        assert_eq!(test.in_git(VALUES), FIRST.replace("brief", expected), "{seconds}: {}", test.message());
        after_pass += usize::from(has_passed);
    }
    assert!((1..20).contains(&after_pass), "{after_pass}");
}

#[test]
fn an_untested_prompt_that_a_bad_one_has_overwritten_is_left_to_a_person_but_a_tag_is_not() {
    let (renderer, mut test) = app(Deployer::ArgoCd);
    let good = test.set("brief", "kind");
    test.set("kind", "rude");
    renderer.release(&mut test, 60);
    assert_left_to_person(&test, good.short());

    let (renderer, mut test) = app(Deployer::ArgoCd);
    test.set("1.0.0", "2.0.0");
    test.set("2.0.0", "bad");
    renderer.release(&mut test, 200);
    assert_eq!(test.in_git(VALUES), FIRST, "{}", test.message());
}

#[test]
fn of_a_rejected_tag_that_returns_and_a_new_prompt_only_the_tag_is_proposed() {
    for is_tag_deployed_alone in [true, false] {
        let (renderer, mut test) = app(Deployer::ArgoCd);
        let host = test.use_host(RequestPolicy { when: RequestUse::WhenRefused, merge: None });
        test.set("1.0.0", "bad");
        renderer.release(&mut test, 200);
        renderer.release(&mut test, 30);
        let tag = test.set("1.0.0", "bad");
        if is_tag_deployed_alone {
            renderer.release(&mut test, 30);
        }
        test.set("brief", "kind");
        renderer.release(&mut test, 200);
        test.assert_status(Progressing, &format!("run `git revert {}`", tag.short()));
        let title = host.requests()[0].text.title.clone();
        assert!(!title.contains("ConfigMap"), "{title}");
        host.squash(1, "A Person", None).unwrap();
        assert_eq!(test.in_git(VALUES), FIRST.replace("brief", "kind"));
    }
}

#[test]
fn a_revert_that_the_tool_has_skipped_does_not_lead_a_later_one_back_to_the_rejected_version() {
    let (renderer, mut test) = app(Deployer::ArgoCd);
    test.set("1.0.0", "bad");
    renderer.release(&mut test, 200);
    test.assert_status(Progressing, "to deploy the revert");
    let newer = test.set("brief", "rude");
    // The Application reports the commit before Serin sees the Deployment change.
    let status = super::tools::of_argo(&[&renderer.chart_revision, newer.as_str()]);
    test.tool_reports(super::tools::APPLICATION, &json!({"status": status}));
    test.run_for(30);
    renderer.release(&mut test, 60);
    assert_eq!(test.in_git(VALUES), FIRST, "{}", test.message());
}

#[test]
fn the_same_edit_in_another_environment_is_no_doubt() {
    for (good, bad) in [("Refunds take five days.", "Refunds are rude."), ("small", "rude")] {
        let mut test = installed();
        test.set("brief", good);
        test.write("staging/values.yaml", &test.in_git(VALUES));
        test.deploy();
        let mut test = joined(test, "replicas: 2", STEPS);
        let failed = FIRST.replace("brief", bad);
        test.push_files(&[(VALUES, failed.clone()), ("staging/values.yaml", failed)]);
        test.deploy();
        test.run_for(60);
        assert_eq!(test.in_git(VALUES), FIRST.replace("brief", good), "{}", test.message());
    }
}

#[test]
fn a_file_causes_a_doubt_only_if_a_chart_or_a_kustomization_reads_it() {
    let generator = ("app/kustomization.yaml", "secretGenerator: [{name: keys, envs: [.env]}]");
    let template = ("app/templates/keys.yaml", "data: {{ .Files.Get \".env\" | b64enc }}");
    let others = ("app/templates/keys.yaml", "data: {{ .Files.Get .Values.env | b64enc }}");
    for ((reader, text), reverts) in [(generator, 0), (template, 0), (others, 1)] {
        let test = installed();
        if reader.contains("templates") {
            test.write("app/Chart.yaml", "name: bot");
        }
        test.write(reader, text);
        let mut test = joined(test, "replicas: 2", STEPS);
        test.add_file("app/Tiltfile", "k8s_yaml('a')\n");
        let files = [(VALUES, FIRST.replace("brief", "rude")), ("app/.env", "A=1\nB=2\n".to_owned())];
        test.push_files(&files);
        test.deploy();
        test.run_for(60);
        assert_eq!(test.commits("roll back"), reverts, "{text}: {}", test.message());
    }
}

#[test]
fn a_commit_to_a_tiltfile_is_no_suspect() {
    let (renderer, mut test) = app(Deployer::Pipeline);
    test.add_file("app/Tiltfile", "k8s_yaml('a')\n");
    test.add_file("Makefile", "all:\n");
    let commit = test.set("chart: 7", "chart: 8");
    renderer.release(&mut test, 60);
    test.assert_proposes_revert_of(&commit);
}

impl AgentTest {
    fn rewrite_status(&self, kind: Kind, change: impl FnOnce(&mut Value)) {
        self.cluster.edit_status("serin-rollout", &key(kind, "agent"), |live| change(&mut live.fields_mut()["status"]));
    }
}

/// A revert waits for a person, and then the reason for that ends.
fn commits_after_restart(left_by: Option<Value>) -> usize {
    let mut test = guarded("replicas: 2", STEPS);
    let commit = test.release_bad_checksum();
    test.run_for(60);
    test.assert_status(Degraded, "these suspects");
    if let Some(version) = left_by {
        test.rewrite_status(Kind::AGENT_ROLLOUT, |status| {
            if !version.is_string() {
                status.as_object_mut().unwrap().remove("formatVersion");
            }
            let pods = status["pods"].as_object_mut().unwrap();
            let mut left = pods.remove("leftRevert").unwrap();
            left["by"] = version.clone();
            pods.extend(version.is_string().then(|| ("leftRevert".to_owned(), left)));
        });
        test.rewrite_status(Kind::AGENT_RUNTIME, |status| drop(status.as_object_mut().unwrap().remove("details")));
    }
    test.restart();
    test.patch(Kind::DEPLOYMENT, &json!({"metadata": {"annotations": {REVISION_ANNOTATION: commit}}}));
    test.restart();
    test.run_for(120);
    if test.commits("roll back") == 0 {
        test.assert_status(Degraded, &format!("run `git revert {}`", commit.short()));
        test.set("host: store", "host: shop");
        test.set_checksum(Value::Null);
        test.run_for(60);
        test.assert_status(Healthy, "");
    }
    test.commits("roll back")
}

#[test]
fn an_upgrade_pushes_no_revert_that_was_waiting_for_a_person() {
    assert_eq!(commits_after_restart(None), 1);
    assert_eq!(commits_after_restart(Some(json!("0.6.9"))), 0);
    // Releases up to 0.6.0 say it only in their message.
    assert_eq!(commits_after_restart(Some(Value::Null)), 0);
}

//! `follow.inPlace`.

use AgentHealth::{Degraded, Healthy, Invalid, Progressing};

use super::app::{APP, AppTest, CHECK, TESTS, in_place, tests_for, with_canaries};
use super::tools::{RELEASE, applied_by};
use super::wording::view;
use super::*;
use serin::cli::exit::ExitStatus;
use serin_api::workload::followed_deployment;
use serin_controller::ui::page::ListedAgent;

#[test]
fn a_bad_release_gets_a_pull_request_that_only_a_person_merges() {
    for kind in ["Deployment", "StatefulSet"] {
        let mut app = AppTest::in_place(kind);
        assert!(app.test.guard_message().starts_with("users get each release first"));
        let good = app.release("1.0", "2.0", 20);
        app.assert(Healthy, "True", "");
        assert_eq!(app.take_messages(), 3);
        app.test.assert_result(&good, "Live(");

        let bad = app.release("2.0 # by", "rude # by", 60);
        app.assert(
            Degraded,
            "False",
            "rejected release until you deploy a revert or a fix; the release has a new image",
        );
        app.test.assert_result(&bad, "Failed(\"rejected image bot:rude");
        app.test.assert_result(&bad, "is broken");
        assert!(!app.test.published("prod/agent/status.yaml").contains("rolled back"));
        assert!(view(&app.test).candidate_label().unwrap().contains("bot:rude"));
        let on_page = ListedAgent::new(view(&app.test), None);
        assert!(on_page.rollout(on_page.latest_rollout().unwrap(), None).unwrap().in_place);
        let body = app.host.requests()[0].text.body.clone();
        assert!(body.contains("may have migrated data") && !body.contains("cannot tell"), "{body}");
        app.host.approve(1);
        app.take_messages();
        app.test.restart();
        app.test.run_for(600);
        assert_eq!((app.tip(), app.host.requests().len(), app.take_messages()), (bad, 1, 0));

        app.host.squash(1, "A Reviewer", None).unwrap();
        app.test.fetch();
        app.test.run_for(10);
        app.assert(Degraded, "False", "to deploy the revert");
        app.deploy(20);
        app.assert(Healthy, "True", "");
        assert_eq!(app.take_messages(), 3);
        let written = [Kind::AGENT_RUNTIME, Kind::AGENT_ROLLOUT, Kind::ROLLOUT_ANALYSIS, Kind::CONFIG_MAP];
        for write in app.test.cluster.write_log().iter().filter(|write| write.manager.starts_with("serin")) {
            assert!(written.contains(&write.key.kind) && write.key.name != "prompt", "{}", write.key);
        }
    }
}

#[test]
fn an_outage_changes_nothing_in_git_and_the_release_passes_afterwards() {
    for outage in ["down", "no-vague"] {
        let mut app = AppTest::in_place("Deployment");
        *app.vendor.lock() = outage;
        let commit = app.release("1.0", "2.0", 60);
        app.assert(Progressing, "Unknown", "the app gives no answer");
        app.test.run_for(120);
        app.assert(Degraded, "False", &format!("{} is the cause, run `serin rollback", commit.short()));
        *app.vendor.lock() = "";
        app.test.run_for(180);
        app.assert(Healthy, "True", "");
        assert_eq!((app.tip(), app.host.requests().len()), (commit, 0));
    }
}

#[test]
fn a_case_that_the_last_good_version_fails_blames_no_release_until_it_has_passed() {
    let mut app = AppTest::in_place("Deployment");
    *app.vendor.lock() = "stale";
    app.test.push_files(&[(
        TESTS,
        tests_for(&["rude", "vague", "stale"]).replace("confirm: true", "compareResponses: false"),
    )]);
    assert!(app.test.guard_message().contains("case \"stale\" failed"), "{}", app.test.guard_message());
    app.release("1.0", "2.0", 30);
    app.approve();
    app.assert(Healthy, "True", "");
    *app.vendor.lock() = "";
    app.release("2.0", "3.0", 30);
    app.release("3.0", "stale", 30);
    app.assert(Degraded, "False", "keeps the rejected release");
}

#[test]
fn edited_tests_run_again_after_an_outage_so_that_an_old_failure_blames_no_release() {
    let mut app = AppTest::in_place("Deployment");
    *app.vendor.lock() = "down";
    app.test.push_files(&[(TESTS, tests_for(&["rude", "vague", "stale"]))]);
    app.assert(Healthy, "True", "");
    *app.vendor.lock() = "stale";
    app.test.run_for(300);
    app.release("1.0", "2.0", 30);
    app.approve();
    app.assert(Healthy, "True", "");
}

#[test]
fn pods_that_have_not_read_a_config_map_get_no_verdict() {
    let mut app = AppTest::in_place("StatefulSet");
    let advice = "ConfigMap prompt; run `kubectl -n prod rollout restart statefulset/agent`";
    let commit = app.release("brief", "rude", 60);
    app.assert(Degraded, "Unknown", advice);
    assert_eq!(app.take_messages(), 0);
    app.restart(30);
    app.test.assert_result(&commit, "is broken");
    assert!(!app.test.health().1.contains("new image"));
    app.release("rude", "brief", 60);
    app.assert(Degraded, "Unknown", advice);
    app.restart(30);
    app.assert(Healthy, "True", "");
}

#[test]
fn an_error_of_the_tool_does_not_hide_what_blocks_the_pods() {
    for (kind, status, result) in [("Stalled", "True", "Failed"), ("Ready", "False", "Pending")] {
        let mut app = AppTest::in_place("StatefulSet");
        app.patch(&json!({"metadata": applied_by(RELEASE)}), 0);
        app.release("brief", "kind", 10);
        app.test.write("app/secret.yaml", "key: new\n");
        let commit = app.tip();
        let conditions = json!([{"type": kind, "status": status, "reason": "RollbackFailed"}]);
        app.test.tool_reports(RELEASE, &json!({"status": {"lastAttemptedRevision": commit, "conditions": conditions}}));
        app.test.fetch();
        app.test.run_for(60);
        app.test.assert_result(&commit, &format!("{result}(\"HelmRelease prod/bot"));
        app.test.assert_result(&commit, "; StatefulSet/agent has pods from before");
    }
}

#[test]
fn a_rollback_of_the_tool_before_the_verdict_leaves_the_commit_to_be_reverted() {
    let mut app = AppTest::in_place("StatefulSet");
    app.patch(&json!({"metadata": applied_by(RELEASE)}), 0);
    let good = app.test.in_git(APP);
    let workload = followed_deployment(&app.test.live_agent().unwrap()).unwrap();
    let spec = app.test.cluster.live(&workload).unwrap().spec().clone();
    app.test.add_pod_fault("typo", json!({"waits": "ImagePullBackOff"}));
    let commit = app.release("1.0 # by", "typo # by", 0);
    app.test.tool_reports(RELEASE, &json!({"status": {"lastAttemptedRevision": commit}}));
    app.test.run_for(60);
    let conditions = json!([{"type": "Ready", "status": "False", "reason": "RollbackFailed"}]);
    app.test.tool_reports(RELEASE, &json!({"status": {"conditions": conditions}}));
    app.patch(&json!({"spec": spec}), 60);
    let advice = "git still has that commit, so fix it, or run `serin rollback prod/agent --to 3`";
    let status = wording::view(&app.test).status;
    assert_eq!(
        app.test.repository.files(status.last_commit_of(&status.releases()[2]).unwrap())[&TreePath::new(APP)],
        good.as_bytes().into()
    );
    app.test.assert_result(&commit, advice);
    assert!(app.test.health().1.contains(advice), "{}", app.test.health().1);

    app.test.push_files(&[(APP, good)]);
    app.test.run_for(30);
    assert!(!app.test.health().1.contains("git still has"), "{}", app.test.health().1);
}

#[test]
fn a_commit_that_waits_for_the_tool_names_the_sibling_that_fails() {
    let mut app = AppTest::in_place("Deployment");
    app.test.add_pod_fault("typo", json!({"waits": "ImagePullBackOff"}));
    app.report(&app.tip(), 10);
    app.release("1.0 # worker", "typo # worker", 150);
    app.test.push_files(&[("app/secret.yaml", "key: new\n".to_owned())]);
    app.test.run_for(20);
    app.test.assert_result(&app.tip(), "Pending(\"waiting for ");
    app.test.assert_result(&app.tip(), "; the running release fails: Deployment/worker cannot pull");
}

#[test]
fn a_restart_is_tested_and_blames_no_commit() {
    let mut app = AppTest::in_place("Deployment");
    *app.vendor.lock() = "down";
    app.restart(150);
    app.assert(Degraded, "False", "the app gives no answer");
    assert!(!app.test.health().1.contains("revert"));
    *app.vendor.lock() = "";
    app.restart(20);
    app.assert(Healthy, "True", "");
}

#[test]
fn a_release_is_tested_again_if_its_revert_has_not_helped() {
    let mut app = AppTest::in_place("Deployment");
    *app.vendor.lock() = "vague";
    app.release("1.0", "2.0", 30);
    app.release("2.0", "1.0", 30);
    app.assert(Degraded, "False", "this version was live before");
    *app.vendor.lock() = "";
    app.release("1.0", "2.0", 30);
    app.assert(Healthy, "True", "");
}

#[test]
fn corrected_tests_or_a_retry_end_a_rejection_and_its_pull_request() {
    for edits_tests in [true, false] {
        let mut app = AppTest::in_place("Deployment");
        *app.vendor.lock() = "vague";
        app.release("1.0", "2.0", 30);
        if edits_tests {
            app.test.push_files(&[(TESTS, tests_for(&["rude"]))]);
        } else {
            *app.vendor.lock() = "";
            app.test.steer("retry", "/status/lastResult/rollout");
        }
        app.test.run_for(60);
        app.assert(Healthy, "True", "");
        assert_eq!(format!("{:?}", app.host.requests()[0].request.state), "Closed");
    }
}

#[test]
fn only_pods_that_definitely_fail_get_a_pull_request() {
    let mut app = AppTest::in_place("StatefulSet");
    app.release("1.0 # by", "bad # by", 330);
    app.assert(Degraded, "Unknown", "the new pods of StatefulSet/agent are not ready after 5m");
    assert_eq!(app.host.requests().len(), 0);
    app.test.add_pod_fault("typo", json!({"waits": "ImagePullBackOff"}));
    let commit = app.release("bad", "typo", 150);
    app.test.assert_result(&commit, "StatefulSet/agent cannot pull the image bot:typo");
    app.test.assert_result(&commit, "or a fix, run `kubectl -n prod delete pod agent-");
    assert_eq!(app.host.requests().len(), 1);
}

#[test]
fn an_outage_of_the_registry_gets_no_pull_request() {
    for kind in ["Deployment", "StatefulSet"] {
        let mut app = AppTest::in_place(kind);
        let message = "dial tcp 10.0.0.1:443: connect: connection refused";
        app.test.add_pod_fault("bot:2.0", json!({"waits": "ImagePullBackOff", "message": message}));
        let commit = app.release("1.0 # by", "2.0 # by", 200);
        app.assert(Progressing, "Unknown", "cannot pull the image bot:2.0");
        app.test.run_for(200);
        app.assert(Degraded, "Unknown", "cannot pull the image bot:2.0");
        assert_eq!((app.tip(), app.host.requests().len()), (commit, 0));
    }
}

#[test]
fn a_newer_release_replaces_the_tests_and_the_manual_mode_only_reports() {
    let mut app = AppTest::in_place("Deployment");
    let rollout = "rollback: {mode: manual}, steps: [{analysis: {templateName: smoke}}, {pause: {duration: 2m}}]";
    app.test.push_files(&[(AGENT, in_place("Deployment", rollout))]);
    app.release("1.0", "2.0", 30);
    let bad = app.release("2.0", "rude", 30);
    app.assert(Degraded, "False", &format!("run `git revert {}`", bad.short()));
    assert_eq!((app.tip(), app.host.requests().len()), (bad, 0));
}

#[test]
fn a_lost_state_does_not_pass_the_rejected_version() {
    let mut app = AppTest::in_place("Deployment");
    let bad = app.release("1.0", "rude", 30);
    app.test.cluster.delete_by_hand("kubectl", &key(Kind::AGENT_ROLLOUT, "agent"));
    app.test.restart();
    app.test.run_for(60);
    app.assert(Degraded, "False", "case \"rude\" is broken");
    assert_eq!(app.tip(), bad);
}

#[test]
fn an_app_moves_to_canaries_and_back_and_always_has_a_pod() {
    let mut app = AppTest::in_place("Deployment");
    app.test.add_pod_fault("bot:1.0", json!({"startsIn": 80}));
    app.test.push_files(&[(AGENT, with_canaries())]);
    assert_eq!(app.test.condition("Ready").unwrap()["message"], "no pod is ready yet, except those of your Deployment");
    app.test.run_for(40);
    assert_eq!(app.test.serving(), [1, 0]);
    app.release("replicas: 1", "replicas: 0", 30);
    app.assert(Healthy, "True", "");
    app.release("1.0", "2.0", 60);
    app.test.push_files(&[(AGENT, in_place("Deployment", CHECK))]);
    app.test.run_for(300);
    app.test.assert_status(Degraded, "Serin's pods keep serving until Deployment agent has ready pods");
    assert_eq!(app.test.serving(), [1, 1]);
    app.test.add_pod_fault("bot:2.0", json!({"startsIn": 70}));
    app.release("replicas: 0", "replicas: 1", 65);
    app.assert(Progressing, "Unknown", "waiting for the pods of Deployment/agent");
    assert_eq!(app.test.pods_of("agent-stable"), "1 bot:1.0 brief");
    app.test.run_for(30);
    app.assert(Healthy, "True", "");
    assert_eq!(app.test.versions(), ["none", "none"]);
}

#[test]
fn a_revert_during_the_switch_from_canaries_does_not_affect_later_releases() {
    let mut app = AppTest::followed();
    app.release("1.0", "2.0", 400);
    app.test.add_pod_fault("bot:2.0", json!({"startsIn": 200}));
    app.release("replicas: 0", "replicas: 1", 5);
    app.test.push_files(&[(AGENT, in_place("Deployment", CHECK))]);
    assert_eq!(app.test.pods_of("agent-stable"), "1 bot:2.0 brief");
    app.test.add_pod_fault("bot:1.0", json!({"startsIn": 20}));
    app.release("2.0", "1.0", 120);
    let good = app.release("1.0", "3.0", 120);
    app.release("3.0", "4.0", 120);
    app.test.assert_git_wait(&good, Some(ExitStatus::Ok), "was live");
}

#[test]
fn a_switch_to_canaries_neither_starts_nor_pushes_the_version_before_a_rejected_one() {
    let mut app = AppTest::in_place("Deployment");
    app.release("1.0", "rude", 30);
    app.test.push_files(&[(AGENT, with_canaries())]);
    app.test.run_for(60);
    assert_eq!(app.test.versions(), ["1 bot:rude brief", "none"]);
    assert!(app.test.in_git(APP).contains("rude"));
    app.assert(Degraded, "False", "has rejected");
}

#[test]
fn fields_that_need_two_versions_are_refused() {
    let mut app = AppTest::in_place("StatefulSet");
    let valid = in_place("StatefulSet", CHECK);
    for (old, new, words) in [
        ("steps: [", "steps: [{setWeight: 0}, ", "use only analyses and timed pauses"),
        ("steps: [", "steps: [{pause: {}}, ", "use only analyses and timed pauses"),
        (CHECK, "", "requires an `analysis` step"),
        ("steps:", "trafficRouting: {mode: mesh}, steps:", "spec.rollout.trafficRouting"),
        ("rollout:", "runtime: {replicas: 2}, rollout:", "set the replicas in the workload"),
        ("preset: safe, ", "preset: none, ", "requires the preset `safe`"),
        ("inPlace: true, ", "", "a StatefulSet cannot run two versions"),
    ] {
        app.test.push_files(&[(AGENT, valid.replace(old, new))]);
        app.test.assert_status(Invalid, words);
    }
}

#[test]
fn the_verdict_names_the_pull_request_which_stays_open_after_a_rollback_outside_git() {
    let mut app = AppTest::in_place("Deployment");
    let good = app.test.live(Kind::DEPLOYMENT, "agent").unwrap().spec().clone();
    let bad = app.release("1.0 # by", "rude # by", 0);
    app.test.run_looking(30, |test| {
        let is_final = test.condition("Released").unwrap()["reason"] == "Rejected";
        assert!(!is_final || test.message().contains("waiting for a person to review"), "{}", test.message());
    });
    let body = app.host.requests()[0].text.body.clone();
    assert!(body.contains("your workload keeps it until") && !body.contains("doubt"), "{body}");
    app.patch(&json!({"spec": good}), 30);
    app.assert(Healthy, "True", &format!("the rejected commit {} is not reverted", bad.short()));
    app.test.restart();
    app.test.run_for(120);
    assert_eq!(format!("{:?}", app.host.requests()[0].request.state), "Open");
    app.release("rude", "1.0", 30);
    assert!(!app.test.message().contains("not reverted"), "{}", app.test.message());
    assert_eq!(format!("{:?}", app.host.requests()[0].request.state), "Closed");
}

#[test]
fn an_agent_keeps_following_when_follow_loses_its_last_field() {
    let mut app = AppTest::in_place("Deployment");
    let agent = in_place("Deployment", CHECK).replace("inPlace: true, revertPaths: [app]", "");
    let generation = app.test.live_agent().unwrap().generation();
    app.test.push_files(&[(AGENT, agent)]);
    app.test.run_for(120);
    let live = app.test.live_agent().unwrap();
    assert_eq!((live.generation(), live.spec()["workloadRef"]["follow"].is_object()), (generation + 1, true));
    assert_eq!(app.test.versions(), ["1 bot:1.0 brief", "none"]);
}

#[test]
fn a_release_of_several_commits_is_not_attributed_to_the_last_one() {
    let mut app = AppTest::in_place("Deployment");
    let good = app.test.live(Kind::DEPLOYMENT, "agent").unwrap().spec().clone();
    let bad = app.release("1.0 # by", "rude # by", 0);
    app.report(&bad, 4);
    let innocent = app.release("brief", "kind", 0);
    app.report(&innocent, 0);
    app.restart(40);
    app.test.assert_result(&innocent, "\" and 1 earlier commit (analysis failed)");
    let body = app.host.requests()[0].text.body.clone();
    assert!(body.contains(&format!("came with the commits {}, {}.", innocent.short(), bad.short())), "{body}");

    app.restore_prompt();
    app.patch(&json!({"spec": good}), 0);
    app.restart(40);
    app.assert(Healthy, "True", &format!("commits {}, {} are not reverted", innocent.short(), bad.short()));
}

#[test]
fn the_weight_and_the_pods_of_a_release_count_only_pods_that_run_it() {
    let weight = |app: &AppTest| view(&app.test).status.rollout.unwrap().delivered_weight.percent();
    let ready = |app: &AppTest| view(&app.test).pods.unwrap().candidate.unwrap().ready;
    // The Deployment keeps its old pod meanwhile, and the StatefulSet does not.
    for kind in ["Deployment", "StatefulSet"] {
        let mut app = AppTest::in_place(kind);
        app.test.push_files(&[(AGENT, in_place(kind, &CHECK.replace("]", ", {pause: {duration: 5m}}]")))]);
        app.test.add_pod_fault("bot:2.0", json!({"startsIn": 60}));
        app.release("1.0 # by", "2.0 # by", 30);
        assert_eq!((weight(&app), ready(&app)), (0, 0), "{kind}");
        app.test.run_for(60);
        assert_eq!((weight(&app), ready(&app)), (100, 1), "{kind}");
        app.release("brief", "kind", 20);
        assert_eq!((weight(&app), ready(&app)), (0, 0), "{kind}");
    }
}

#[test]
fn no_message_calls_a_stateful_set_a_deployment() {
    let mut app = AppTest::in_place("StatefulSet");
    let check = |test: &AgentTest| {
        let texts = format!("{:?} {}", test.live_agent().unwrap().at("/status"), test.poll(&mut test.begin_wait()));
        assert!(!texts.replace("Deployment/worker", "").contains("Deployment"), "{texts}");
    };
    app.test.add_pod_fault("bot:2.0", json!({"startsIn": 60}));
    let commit = app.release("1.0 # by", "2.0 # by", 10);
    app.release("2.0 # by", "rude # by", 0);
    app.test.run_looking(40, check);
    app.test.push_files(&[(
        AGENT,
        in_place("StatefulSet", CHECK).replace("rollout:", "promptPackRef: {name: pack}, rollout:"),
    )]);
    app.test.assert_status(Invalid, "not allowed with `workloadRef`");
    check(&app.test);
    app.test.push_files(&[(AGENT, in_place("StatefulSet", CHECK))]);
    app.test.cluster.delete_by_hand("helm", &followed_deployment(&app.test.live_agent().unwrap()).unwrap());
    app.test.run_for(30);
    assert!(!app.test.result_of(&commit).contains("Deployment"), "{}", app.test.result_of(&commit));
    assert!(!app.test.condition("Released").unwrap().to_string().contains("Deployment"));
}

#[test]
fn a_verdict_from_before_a_retry_is_no_result() {
    let mut app = AppTest::in_place("Deployment");
    *app.vendor.lock() = "vague";
    let commit = app.release("1.0", "2.0", 30);
    app.test.assert_result(&commit, "Failed(");
    // Serin applies the annotation before it writes the status.
    let rollout = app.test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status/lastResult/rollout").cloned();
    let annotate = |live: &mut Object| live.set(&["metadata", "annotations", "serin.dev/retry"], rollout.clone());
    app.test.cluster.edit("serin-sync", &key(Kind::AGENT_RUNTIME, "agent"), annotate).unwrap();
    app.test.assert_result(&commit, "Pending(\"waiting for Serin to start the retry");
    *app.vendor.lock() = "";
    app.test.steer("retry", "/status/lastResult/rollout");
    app.test.run_looking(30, |test| assert!(!test.result_of(&commit).starts_with("Failed")));
    app.test.assert_result(&commit, "Live(");
}

#[test]
fn a_release_that_returns_after_a_rollback_outside_git_gets_a_verdict_and_a_revert_again() {
    let mut app = AppTest::in_place("Deployment");
    let first = app.tip();
    app.report(&first, 20);
    let good = app.test.live(Kind::DEPLOYMENT, "agent").unwrap().spec().clone();
    let bad = app.release("1.0 # by", "rude # by", 0);
    let innocent = app.release("brief", "kind", 0);
    app.report(&innocent, 0);
    app.restart(40);

    // The tool still names the rejected commit.
    app.restore_prompt();
    app.patch(&json!({"spec": good}), 0);
    app.restart(40);
    app.assert(Healthy, "True", "not reverted");

    app.test.add_pod_fault("bot:rude", json!({"startsIn": 50}));
    app.deploy(0);
    app.restart(40);
    assert_eq!(format!("{:?}", app.host.requests()[0].request.state), "Open");
    app.test.assert_result(&innocent, "Pending(");
    app.test.assert_result(&bad, "Pending(");
    app.test.run_for(60);
    app.test.assert_result(&innocent, "waiting for a person to review");
    let states = Vec::from_iter(app.host.requests().iter().map(|it| format!("{:?}", it.request.state)));
    assert_eq!(states, ["Closed", "Open"]);
    let texts = format!("{} {}", app.test.message(), app.host.requests()[1].text.body);
    assert!(!texts.contains("failed by itself"), "{texts}");
}

#[test]
fn a_rollback_to_a_reverted_release_does_not_claim_that_stable_runs() {
    let mut app = AppTest::in_place("StatefulSet");
    app.release("1.0 # by", "rude # by", 30);
    let workload = followed_deployment(&app.test.live_agent().unwrap()).unwrap();
    let bad = app.test.cluster.live(&workload).unwrap().spec().clone();
    app.host.squash(1, "A Reviewer", None).unwrap();
    app.test.fetch();
    app.deploy(30);
    app.assert(Healthy, "True", "");

    app.patch(&json!({"spec": bad}), 0);
    app.test.run_looking(60, |test| {
        let status = format!("{:?}", test.live_agent().unwrap().at("/status"));
        assert!(!status.contains("stable still runs") && !status.contains("the Deployment"), "{status}");
    });
    app.assert(Degraded, "False", "keeps the rejected release");
    assert_eq!(view(&app.test).outlook().then.unwrap(), "Serin tests the running release");
}

#[test]
fn a_push_on_top_of_a_rejected_release_does_not_hide_which_commit_has_failed() {
    let mut app = AppTest::in_place("Deployment");
    let bad = app.release("1.0 # by", "rude # by", 0);
    app.report(&bad, 30);
    let innocent = app.release("brief", "kind", 0);
    app.report(&innocent, 0);
    app.restart(60);
    app.assert(Degraded, "False", &format!("the release of {} has already failed by itself", bad.short()));
}

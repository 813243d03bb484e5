//! What Argo CD needs to show both versions, and the overrides in an Application.

use super::floating_tags::set_fault;
use super::tools::{APPLICATION, deployed_by, of_argo};
use super::*;
use serin_api::deploy_tool::TRACKING_ID;

const OPTIONS: &str = "argocd.argoproj.io/sync-options";

fn delete(test: &AgentTest, name: &str) {
    test.cluster.delete_by_hand("argo", &key(Kind::DEPLOYMENT, name));
}

#[test]
fn stable_has_its_own_tracking_id_and_outlives_the_original() {
    let mut test = deployed_by(APPLICATION);
    let pods = test.templates();
    let annotations = json!({OPTIONS: "Replace=true,Delete=false", "argocd.argoproj.io/installation-id": "east"});
    test.patch(Kind::DEPLOYMENT, &json!({"metadata": {"annotations": annotations}}));
    delete(&test, "agent");
    test.run_for(60);
    let stable = test.live(Kind::DEPLOYMENT, "agent-stable").unwrap();
    assert_eq!(stable.annotation(TRACKING_ID), Some("prod_bot:apps/Deployment:prod/agent-stable"));
    assert_eq!(stable.annotation("argocd.argoproj.io/installation-id"), Some("east"));
    assert_eq!(stable.annotation(OPTIONS), Some("Prune=false,Delete=false"));
    assert_eq!((test.templates(), stable.at("/metadata/ownerReferences")), (pods, None));
}

#[test]
fn with_tracking_by_label_stable_has_that_label_and_the_commit_is_known() {
    let mut test = guarded("replicas: 2", STEPS);
    let metadata = json!({"annotations": null, "labels": {"app.kubernetes.io/instance": "prod_bot"}});
    test.cluster
        .edit("argocd-controller", &key(Kind::DEPLOYMENT, "agent"), |live| live.merge(&json!({"metadata": metadata})))
        .unwrap();
    test.run_for(10);
    let stable = test.live(Kind::DEPLOYMENT, "agent-stable").unwrap();
    assert_eq!(
        (stable.label("app.kubernetes.io/instance"), stable.annotation(OPTIONS)),
        (Some("prod_bot"), Some("Prune=false"))
    );
    for (name, result) in [("other", "Pending"), ("agent", "Live")] {
        let commit = test.set("host: ", "host: a");
        test.tool_reports(APPLICATION, &json!({"status": of_argo(&[commit.as_str()])}));
        test.tool_reports(APPLICATION, &json!({"status": {"resources": [{"kind": "Deployment", "name": name}]}}));
        test.run_for(20);
        test.assert_result(&commit, result);
    }
    delete(&test, "agent");
    test.run_for(60);
    assert_eq!(
        test.live(Kind::DEPLOYMENT, "agent-stable").unwrap().label("app.kubernetes.io/instance"),
        Some("prod_bot")
    );
}

#[test]
fn without_argo_cd_the_instance_label_of_the_app_selects_no_deployment_of_serin() {
    let mut test = guarded("replicas: 2", STEPS);
    let pods = test.templates();
    // Stable gets the label, as it did in 0.6.0 without any evidence.
    let apply_as = |test: &mut AgentTest, manager, instance| {
        let patch = json!({"metadata": {"annotations": null, "labels": {"app.kubernetes.io/instance": instance}}});
        test.cluster.edit(manager, &key(Kind::DEPLOYMENT, "agent"), |live| live.merge(&patch)).unwrap();
        test.run_for(10);
        test.live(Kind::DEPLOYMENT, "agent-stable").unwrap().label("app.kubernetes.io/instance").unwrap().to_owned()
    };
    assert_eq!(apply_as(&mut test, "argocd-application-controller", "old"), "old");
    assert_eq!(apply_as(&mut test, "kubectl-client-side-apply", "bot"), "bot-serin");
    assert_eq!(test.templates(), pods);
    test.cluster
        .edit("kubectl", &key(Kind::CONFIG_MAP, "prompt"), |live| live.set(&["data", "PROMPT"], "kind"))
        .unwrap();
    test.run_for(20);
    let canary = test.live(Kind::DEPLOYMENT, "agent-canary").unwrap();
    assert!(canary.texts("/metadata/ownerReferences/*/kind").eq(["AgentRuntime"]));
}

#[test]
fn the_original_owns_the_canary_too_but_does_not_keep_it_after_the_agent() {
    for stays_in_git in [true, false] {
        let mut test = deployed_by(APPLICATION);
        test.release("1.0.0", "2.0.0", 60);
        let canary = test.live(Kind::DEPLOYMENT, "agent-canary").unwrap();
        assert!(canary.texts("/metadata/ownerReferences/*/kind").eq(["AgentRuntime", "Deployment"]));
        if stays_in_git {
            test.cluster.delete_by_hand("kubectl", &key(Kind::AGENT_RUNTIME, "agent"));
        } else {
            test.remove(&[AGENT]);
            test.release("replicas: 0", "replicas: 2", 0);
        }
        test.run_for(500);
        assert_eq!(test.versions(), [if stays_in_git { "2 bot:2.0.0 brief" } else { "none" }, "none"]);
    }
}

#[test]
fn a_deleted_application_stays_deleted_and_its_candidate_is_not_rejected() {
    let mut test = deployed_by(APPLICATION);
    test.release("1.0.0", "2.0.0", 60);
    delete(&test, "agent");
    delete(&test, "agent-stable");
    test.run_for(300);
    assert_eq!(test.versions(), ["none", "none"]);
    test.assert_status(AgentHealth::Invalid, "the app has no pods");
    test.deploy();
    test.run_for(500);
    assert_eq!((test.pods_of("agent-stable").as_str(), test.commits("roll back")), ("2 bot:2.0.0 brief", 0));
}

#[test]
fn a_terminating_pod_keeps_its_deployment_and_does_not_delay_the_next_release() {
    let mut test = deployed_by(APPLICATION);
    set_fault(&test, "slow", &json!({"endsIn": 200, "templateContains": "canary"}));
    let uid = |test: &AgentTest| test.live(Kind::DEPLOYMENT, "agent-canary").and_then(|live| live.uid());
    test.release("brief", "rude", 10);
    let first = uid(&test);
    test.run_for(50);
    assert_eq!((test.commits("roll back"), test.serving()), (1, [2, 0]));
    test.release("1.0.0", "2.0.0", 70);
    assert_eq!((uid(&test), test.serving()), (first, [1, 1]), "{}", test.message());
    test.run_for(600);
    assert_eq!(test.versions(), ["2 bot:2.0.0 brief", "none"]);
}

/// Argo CD deploys the tip with the image `bad`.
fn sync_with_override(test: &mut AgentTest) {
    let source =
        json!({"helm": {"parameters": [{"name": "host", "value": "shop"}, {"name": "image.tag", "value": "bad"}]}});
    let mut status = of_argo(&[test.repository.tip(&test.branch).unwrap().as_str()]);
    status["sync"]["comparedTo"]["source"] = source.clone();
    test.tool_reports(APPLICATION, &json!({"spec": {"source": source}, "status": status}));
    test.deploy();
    let edit =
        |live: &mut Object| live.fields_mut()["spec"]["template"]["spec"]["containers"][0]["image"] = "bot:bad".into();
    test.cluster.edit("helm", &key(Kind::DEPLOYMENT, "agent"), edit).unwrap();
    test.run_for(90);
}

pub(super) fn with_override() -> AgentTest {
    let mut test = deployed_by(APPLICATION);
    test.set("shop", "store");
    sync_with_override(&mut test);
    test
}

#[test]
fn a_bad_override_is_named_and_gets_no_commit_reverted() {
    let mut test = with_override();
    let words = "the parameter override image.tag of Application prod/bot";
    test.assert_status(AgentHealth::Degraded, words);
    test.set("brief", "kind");
    sync_with_override(&mut test);
    test.assert_status(AgentHealth::Degraded, words);
    assert_eq!(test.commits("roll back"), 0);
}

#[test]
fn an_override_in_git_is_reverted_also_as_a_new_file_unless_it_has_another_image() {
    let own = "{name: image.name, value: bot, forcestring: true}, {name: image.tag, value: bad, forcestring: true}";
    for (other, reverts) in [("", 1), (", {name: db.tag, value: '17.2', forcestring: true}", 0)] {
        let mut test = deployed_by(APPLICATION);
        test.push_files(&[("app/.argocd-source-bot.yaml", format!("helm:\n  parameters: [{own}{other}]\n"))]);
        sync_with_override(&mut test);
        assert_eq!(test.commits("roll back"), reverts, "{}", test.message());
    }
}

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::json;

use super::*;
use crate::cli::common::daemons::SerinStates;
use serin_api::names;
use serin_base::object::{Kind, Object};
use serin_cluster::ClusterError;
use serin_cluster::simulated::{ClusterFault, SimulatedCluster};
use serin_report::view::{AgentView, agent_views};

fn object(value: serde_json::Value) -> Arc<Object> {
    Arc::new(Object::from_value(value).unwrap())
}

fn agent(name: &str, status: serde_json::Value) -> Arc<Object> {
    object(json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1",
        "kind": "AgentRuntime",
        "metadata": {"namespace": "shop", "name": name, "uid": name, "creationTimestamp": "2026-01-01T00:00:00Z"},
        "spec": {"rollout": {"steps": [{"setWeight": 20}, {"pause": {"duration": "5m"}}, {"setWeight": 100}]}},
        "status": status,
    }))
}

/// The AgentRollout of the agent `name`, with the candidate 2.0.0 in this phase.
fn recorded(name: &str, phase: serde_json::Value) -> Arc<Object> {
    let mut active = json!({
        "id": "r", "startedAt": "2026-01-02T00:00:00Z", "stable": "b", "routing": "replicaWeighted",
        "candidate": {"digest": "c", "title": "pack 2.0.0", "version": "2.0.0"},
        "steps": [{"setWeight": 20}, {"pause": {"duration": "5m"}}, {"setWeight": 100}],
    });
    active.as_object_mut().unwrap().extend(phase.as_object().unwrap().clone());
    object(json!({
        "apiVersion": "serin.dev/v1alpha1",
        "kind": "AgentRollout",
        "metadata": {"namespace": "shop", "name": name, "ownerReferences": [{"uid": name, "controller": true}]},
        "status": {"stable": {"digest": "b", "version": "1.4.0"}, "active": active},
    }))
}

/// At the `pause`.
fn pausing(name: &str, pods: serde_json::Value) -> Arc<Object> {
    recorded(name, json!({"phase": "Stepping", "stepsDone": 1, "stepStartedAt": "2026-01-02T00:00:00Z", "pods": pods}))
}

/// The Deployment `name` of the agent `owner`, which runs `version`.
fn deployment(name: &str, owner: &str, [wanted, ready]: [u32; 2], version: &str) -> Arc<Object> {
    object(json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {
            "namespace": "shop",
            "name": name,
            "annotations": {names::VERSION_ANNOTATION: version},
            "ownerReferences": [{"uid": owner, "controller": true}],
        },
        "spec": {"replicas": wanted},
        "status": {"replicas": ready, "readyReplicas": ready, "availableReplicas": ready, "updatedReplicas": ready},
    }))
}

fn now() -> Timestamp {
    "2026-01-02T02:30:00Z".parse().unwrap()
}

fn condition(kind: &str, status: &str, reason: &str, message: &str) -> serde_json::Value {
    json!({"type": kind, "status": status, "reason": reason, "message": message})
}

#[test]
fn the_table_shows_the_health_of_each_agent_and_the_reason() {
    let ready = condition("Ready", "True", "RuntimeReady", "");
    let agents = [
        agent("idle", json!({"conditions": [ready]})),
        agent("crashing", json!({"conditions": [ready], "rollout": {"message": "waiting for 2 available pods"}})),
        agent(
            "rejected",
            json!({"conditions": [ready, condition("RolloutActive", "True", "DecisionBlocked", "main is protected")]}),
        ),
        agent("paused", json!({"conditions": [ready], "rollout": {"message": "step 2: pause 5m"}})),
        agent("promoting", json!({"conditions": [ready], "rollout": {"message": "promoting:\nwaiting for stable"}})),
        agent("starting", json!({"conditions": [condition("Ready", "False", "RuntimeNotReady", "no pod is ready")]})),
        agent("new", json!({})),
        agent(
            "no-pack",
            json!({"conditions": [ready, condition("PromptPackReady", "False", "PromptPackNotFound", "pack not found")]}),
        ),
        agent(
            "typo",
            json!({"conditions": [ready, condition("Synced", "False", "ManifestInvalid", "a.yaml:3: unknown field")]}),
        ),
        agent(
            "blocked",
            json!({
                "conditions": [ready, condition("RolloutActive", "False", "CandidateNotStarted", "no pack 2.0.0")],
                "rollout": {"message": "no pack 2.0.0"},
            }),
        ),
    ];
    let objects = [
        pausing("paused", json!({"state": "Available"})),
        pausing("crashing", json!({"state": "Missing", "available": 1, "since": "2026-01-02T02:00:00Z"})),
        recorded("promoting", json!({"phase": "Promoting"})),
        deployment("paused", "paused", [4, 4], "b"),
        deployment("paused-canary", "paused", [2, 1], "c"),
        deployment("promoting", "promoting", [3, 0], "c"),
        deployment("promoting-canary", "promoting", [3, 3], "c"),
        deployment("idle", "idle", [2, 2], "b"),
    ];
    let table = |has_headers| render_list(&agent_views(&agents, &objects, now()), has_headers, now());
    insta::assert_snapshot!(table(true), @r"
    NAMESPACE   NAME        READY   STATUS        STEP   WEIGHT      STABLE   CANDIDATE   AGE   MESSAGE
    shop        blocked     0/0     Degraded      -      -           -        -           26h   no pack 2.0.0
    shop        crashing    0/0     Progressing   2/3    0%/20%      1.4.0    2.0.0       26h   waiting for 2 available pods
    shop        idle        2/2     Healthy       -      -           -        -           26h
    shop        new         0/0     Progressing   -      -           -        -           26h
    shop        no-pack     0/0     Degraded      -      -           -        -           26h   pack not found
    shop        paused      5/6     Paused        2/3    20%/20%     1.4.0    2.0.0       26h   step 2: pause 5m
    shop        promoting   3/6     Progressing   3/3    100%/100%   1.4.0    2.0.0       26h   promoting: waiting for stable
    shop        rejected    0/0     Degraded      -      -           -        -           26h   main is protected
    shop        starting    0/0     Progressing   -      -           -        -           26h   no pod is ready
    shop        typo        0/0     Invalid       -      -           -        -           26h   a.yaml:3: unknown field
    ");
    assert_eq!(table(false).lines().count(), agents.len());
}

#[test]
fn only_available_pods_count_as_delivered_weight() {
    let weight = |phase: serde_json::Value, deployments: &[Arc<Object>]| {
        let objects = [&[recorded("a", phase)], deployments].concat();
        let view = AgentView::of_cluster(&agent("a", json!({})), &objects, now());
        view.status.rollout.unwrap().delivered_weight.percent()
    };
    let step = json!({"phase": "Stepping", "stepsDone": 0, "stepStartedAt": "2026-01-02T00:00:00Z"});
    let stable = deployment("a", "a", [2, 2], "b");
    assert_eq!(weight(step.clone(), &[]), 0);
    assert_eq!(weight(step.clone(), &[stable.clone(), deployment("a-canary", "a", [2, 1], "c")]), 33);
    assert_eq!(weight(step, &[stable, deployment("a-canary", "someone-else", [1, 1], "c")]), 0);
    // During a promotion, stable runs the new version too.
    assert_eq!(weight(json!({"phase": "Promoting"}), &[deployment("a", "a", [2, 2], "c")]), 100);
}

#[test]
fn names_can_be_passed_to_the_command_again() {
    let shown = |agents: &[Arc<Object>]| Shown::List(agent_views(agents, &[], now()));
    let args = StatusArgs { output: StatusFormat::Name, ..StatusArgs::default() };
    let names = render(&shown(&[agent("b", json!({})), agent("a", json!({}))]), &args).unwrap();
    assert_eq!(names, "shop/a\nshop/b\n");
    assert_eq!(render(&shown(&[]), &args).unwrap(), "");
}

#[test]
fn a_name_from_the_status_branch_cannot_control_the_terminal() {
    let view = agent_views(&[agent("a\u{1b}[2J", json!({}))], &[], now()).remove(0);
    let args = StatusArgs { output: StatusFormat::Name, ..StatusArgs::default() };
    assert_eq!(render(&Shown::Agent(Box::new(view)), &args).unwrap(), "shop/a [2J\n");
}

#[tokio::test]
async fn a_missing_right_to_read_rollouts_is_an_error() {
    let cluster = SimulatedCluster::new(Arc::new(SystemClock));
    cluster.inject_faults(Box::new(|call| {
        if call.key.kind != Kind::AGENT_ROLLOUT {
            return ClusterFault::None;
        }
        let (kind, namespace, why) = (Kind::AGENT_ROLLOUT, String::new(), "no role".to_owned());
        ClusterFault::FailBefore(ClusterError::Forbidden { verb: "list", kind, namespace, why })
    }));
    let (all, serin) = (Selection::parse(None, None).unwrap(), SerinStates::default());
    let failure = LiveAgents::list(&cluster, &all, &serin).await.err().unwrap();
    assert!(failure.text().starts_with("not allowed to list AgentRollout"), "{}", failure.text());
}

#[test]
fn a_git_flag_without_effect_is_refused() {
    let refusal = |args: &StatusArgs, keys: &[&str]| {
        let given = keys.iter().fold(GivenSettings::default(), |given, key| given.with(key, "x"));
        refuse_unused(args, &given).err().map(|failure| failure.text().to_owned())
    };
    let list = StatusArgs::default();
    let page = StatusArgs { agent: Some("support".to_owned()), ..list.clone() };
    let watch = StatusArgs { watch: true, ..page.clone() };
    for (args, key, message) in [
        (&watch, "sources[].repo", "--repo with --watch requires --from-git"),
        (&watch, "sources[].credentials.tokenFile", "--token-file with --watch requires --from-git"),
        (&list, "sources[].repo", "--repo requires --from-git or an agent"),
        (&page, "sources[].branch", "--branch requires --repo"),
    ] {
        assert_eq!(refusal(args, &[key]).as_deref(), Some(message));
    }
    assert_eq!(refusal(&page, &["sources[].repo", "sources[].branch"]), None);
    assert_eq!(refusal(&watch, &["kubernetes.context", "log.level"]), None);
    assert_eq!(refusal(&StatusArgs { from_git: true, ..list }, &["sources[].branch"]), None);
}

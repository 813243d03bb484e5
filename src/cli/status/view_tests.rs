use std::collections::BTreeMap;
use std::sync::Arc;

use insta::assert_snapshot;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::page::render_line;
use super::*;
use serin_base::commit::CommitInfo;
use serin_base::ids::{AgentKey, CommitSha, Digest, RolloutId, Weight};
use serin_base::object::Object;
use serin_engine::PhaseName;
use serin_engine::state::candidates::{CandidateVersion, RejectedCandidate};
use serin_engine::state::recorded::RolloutState;
use serin_manifest::decision::RollbackReason;
use serin_report::history::RolloutHistory;
use serin_report::status::AgentStatus;
use serin_report::view::AgentView;
use serin_report::{
    FormatVersion, HistoryEvent, LastOutcome, PromotionRevert, RolloutOutcome, RolloutStatus, StepHistory,
};

fn now() -> Timestamp {
    at("10:12:30")
}

fn at(time: &str) -> Timestamp {
    format!("2026-01-02T{time}Z").parse().unwrap()
}

fn object(value: Value) -> Arc<Object> {
    Arc::new(Object::from_value(value).unwrap())
}

fn state() -> Value {
    let candidate =
        |version: &str| json!({"digest": version, "title": format!("support-pack {version}"), "version": version});
    json!({
        "startedRollouts": 3,
        "stable": {"digest": "b", "version": "1.0.0"},
        "active": {
            "id": "support-3", "startedAt": "2026-01-02T10:00:00Z", "candidate": candidate("1.1.0"), "stable": "b",
            "steps": [{"setWeight": 25}, {"setWeight": 50}, {"pause": {"duration": "10m"}}, {"pause": {}}], "routing": "replicaWeighted",
            "completedAt": ["2026-01-02T10:01:00Z", "2026-01-02T10:05:00Z"],
            "phase": "Stepping", "stepsDone": 2, "stepStartedAt": "2026-01-02T10:05:00Z",
        },
        "rejected": [{
            "candidate": candidate("1.0.9"), "rollout": "support-2", "reason": "podUnhealthy", "at": "2026-01-01T09:00:00Z",
        }],
        "lastResult": {
            "rollout": "support-2", "candidate": "support-pack 1.0.9", "rolledBack": "podUnhealthy", "at": "2026-01-01T09:00:00Z",
        },
    })
}

/// The AgentRollout with this status, and the Deployments.
fn objects(state: &Value, deployments: &[Arc<Object>]) -> Vec<Arc<Object>> {
    let recorded = object(json!({
        "apiVersion": "serin.dev/v1alpha1",
        "kind": "AgentRollout",
        "metadata": {"namespace": "shop", "name": "support", "ownerReferences": [{"uid": "u", "controller": true}]},
        "status": state,
    }));
    [&[recorded], deployments].concat()
}

fn agent(status: Value) -> Arc<Object> {
    object(json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1",
        "kind": "AgentRuntime",
        "metadata": {
            "namespace": "shop", "name": "support", "uid": "u", "generation": 4,
        },
        "spec": {
            "facades": [{"type": "websocket"}],
            "promptPackRef": {"name": "support-pack", "version": "1.0.0"},
            "rollout": {
                "candidate": {"promptPackRef": {"name": "support-pack", "version": "1.1.0"}},
                "trafficRouting": {"mode": "replicaWeighted"},
                "steps": [{"setWeight": 25}, {"setWeight": 50}, {"pause": {"duration": "10m"}}, {"pause": {}}],
            },
        },
        "status": status,
    }))
}

fn rolling_out() -> Arc<Object> {
    agent(json!({
        "observedGeneration": 4,
        "conditions": [
            {"type": "RolloutActive", "status": "True", "reason": "RolloutInProgress", "message": "step 3: pause 10m"},
            {"type": "Ready", "status": "True", "reason": "RuntimeReady", "message": "at least one pod is ready"},
            {"type": "ServiceReady", "status": "False", "reason": "ServiceFailed", "message": "refused:\nno"},
        ],
        "rollout": {
            "active": true, "currentStep": 2, "currentWeight": 50, "startedAt": "2026-01-02T10:00:00Z",
            "stepStartedAt": "2026-01-02T10:05:00Z", "message": "step 3: pause 10m", "stableVersion": "1.0.0",
            "candidateVersion": "1.1.0",
        },
    }))
}

fn deployments() -> Vec<Arc<Object>> {
    let deployment = |name: &str, wanted: u32, ready: u32| {
        object(json!({
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": {
                "namespace": "shop", "name": name, "ownerReferences": [{"uid": "u", "controller": true}],
                "annotations": {serin_api::names::VERSION_ANNOTATION: "b"},
            },
            "spec": {"replicas": wanted},
            "status": {"readyReplicas": ready, "availableReplicas": ready},
        }))
    };
    vec![deployment("support", 2, 2), deployment("support-canary", 2, 1)]
}

#[test]
fn inherited_pods_do_not_count_as_the_candidate() {
    let mut state = state();
    state["pods"] = json!({"inherited": {}});
    let page = render_page(&AgentView::of_cluster(&rolling_out(), &objects(&state, &deployments()), now()), now());
    for words in ["pods of an earlier candidate may still serve", "1/2 pods ready, including pods from before"] {
        assert!(page.contains(words), "{words}: {page}");
    }
}

#[test]
fn old_pods_of_stable_do_not_count_as_its_version() {
    let mut agent = rolling_out();
    let warning = "stable still has 2 pods from before its last update, which may run another version";
    Arc::make_mut(&mut agent).set(&["status", "details"], json!({"oldStablePods": 2}));
    let mut view = AgentView::of_cluster(&agent, &objects(&state(), &deployments()), now());
    let page = render_page(&view, now());
    for words in
        [warning, "not known, because stable may run two versions", "2/2 pods ready, including pods from before"]
    {
        assert!(page.contains(words), "{words}: {page}");
    }
    assert!(page.contains("about 33% delivered"), "{page}");
    for summary in [render_list(std::slice::from_ref(&view), true, now()), render_line(&view)] {
        assert!(summary.contains(warning), "{summary}");
    }

    view.status.rollout.as_mut().unwrap().delivered_weight = serin_base::ids::Weight::FULL;
    assert!(render_page(&view, now()).contains("100% candidate"));

    // In a rollback, the weight includes old pods that may not be available.
    view.status.phase = PhaseName::RollingBack;
    let page = render_page(&view, now());
    assert!(page.contains("not known, because") && page.contains("about 100% delivered"), "{page}");
}

#[test]
fn ready_pods_that_are_not_available_yet_are_shown() {
    let mut deployments = deployments();
    Arc::make_mut(&mut deployments[1]).set(&["status", "availableReplicas"], 0);
    let page = render_page(&AgentView::of_cluster(&rolling_out(), &objects(&state(), &deployments), now()), now());
    assert!(page.contains("1.1.0, 1/2 pods ready, 0 available\n"), "{page}");
}

#[test]
fn in_place_the_pods_from_before_a_release_are_shown() {
    let at = "2026-01-02T10:00:00Z";
    let test = json!({"at": at, "attempts": 0, "inputs": "", "result": {"state": "pending"}, "version": "1.1.0"});
    let mut state = state();
    state["followed"] = json!({"inPlace": true});
    state["pods"] = json!({"releaseCheck": {"since": at, "test": test, "readyPods": {"updated": 1, "outdated": 3}}});
    let mut agent = rolling_out();
    Arc::make_mut(&mut agent).set(&["spec", "workloadRef", "follow", "inPlace"], true);
    Arc::make_mut(&mut agent).set(&["status", "replicas"], json!({"desired": 4, "ready": 4, "available": 4}));
    let synced = json!({"type": "Synced", "status": "False", "reason": "NotPromoted", "message": "not passed"});
    Arc::make_mut(&mut agent).set(&["status", "conditions"], json!([synced]));
    let view = AgentView::of_cluster(&agent, &objects(&state, &[]), now());
    let page = render_page(&view, now());
    assert!(page.contains("3 pods from before the release, and 1 pod with it\n"), "{page}");
    assert!(page.contains("100% desired, 25% delivered"), "{page}");
    assert_eq!(view.pods.unwrap().candidate.unwrap().ready, 1);
    let list = render_list(&[view], true, now());
    assert!(list.contains(" 4/4 "), "{list}");
}

#[test]
fn a_pending_abort_of_this_rollout_replaces_the_next_step() {
    for (rollout, is_aborted) in [("support-3", true), ("support-2", false)] {
        let mut agent = rolling_out();
        Arc::make_mut(&mut agent).set(&["metadata", "annotations", "serin.dev/abort"], rollout);
        let next = AgentView::of_cluster(&agent, &objects(&state(), &deployments()), now()).next.unwrap();
        assert_eq!(["abort", "unless the promotion"].map(|it| next.what.contains(it)), [is_aborted; 2], "{next:?}");
    }
}

#[test]
fn a_rollout_is_shown_with_its_steps_pods_and_times() {
    let view = AgentView::of_cluster(&rolling_out(), &objects(&state(), &deployments()), now());
    assert_snapshot!(render_page(&view, now()), @r"
    agent       shop/support
    status      Degraded
    traffic     67% stable, 33% candidate
    message     refused: no
                step 3: pause 10m
    next        2026-01-02 10:15:00 UTC (in 2m30s): status Degraded, unless the candidate's pods are available
                correct what the message names
                in the pod of the controller, `serin doctor` finds missing permissions
    stable      1.0.0, 2/2 pods ready
    candidate   1.1.0, 1/2 pods ready
    weight      50% desired, 33% delivered
    rollout     support-3, step 3 of 4, started 2026-01-02 10:00:00 UTC (12m ago)

    STEPS
      ✓ 1   setWeight 25          2026-01-02 10:00:00 UTC   took 60s
      ✓ 2   setWeight 50          2026-01-02 10:01:00 UTC   took 4m
      ▸ 3   pause 10m             2026-01-02 10:05:00 UTC   for 7m30s
        4   pause until resumed

    LAST DECISION (with a status branch, --from-git shows the history)
      rolled-back support-pack 1.0.9: pod unhealthy   2026-01-01 09:00:00 UTC (25h ago)

    REJECTED CANDIDATES
      support-pack 1.0.9 (pod unhealthy)   2026-01-01 09:00:00 UTC (25h ago)

    CONDITIONS
      RolloutActive   True    RolloutInProgress   step 3: pause 10m
      Ready           True    RuntimeReady        at least one pod is ready
      ServiceReady    False   ServiceFailed       refused: no
    ");
    assert_snapshot!(render_line(&view), @"Degraded  stable 1.0.0 2/2  candidate 1.1.0 1/2  weight 50% desired, 33% delivered  refused: no; step 3: pause 10m");
}

#[test]
fn the_page_has_the_failed_metric_after_a_rollback() {
    let detail = "errors does not meet result[0] < 1";
    let mut state = state();
    state["active"] = Value::Null;
    state["rejected"][0]["detail"] = detail.into();
    state["lastResult"]["detail"] = detail.into();
    let live = agent(json!({"observedGeneration": 4, "rollout": {"message": "auto-rollback: pod unhealthy"}}));
    let of_cluster = AgentView::of_cluster(&live, &objects(&state, &[]), now());
    for view in [AgentView::of_branch(&of_cluster.status), of_cluster] {
        let page = super::page::render_page(&view, now());
        assert_eq!(page.matches(detail).count(), 1, "{page}");
    }
}

#[test]
fn the_message_of_an_idle_agent_does_not_present_its_last_rollout_as_news() {
    let message = |rolled_back: Value, of_rollout: &str| {
        let last = json!({
            "rollout": "r", "candidate": "support-pack 1.0.9", "rolledBack": rolled_back, "at": "2026-01-01T09:00:00Z",
        });
        let live = agent(json!({"observedGeneration": 4, "rollout": {"message": of_rollout}}));
        AgentView::of_cluster(&live, &objects(&json!({"lastResult": last}), &[]), now()).status.message
    };
    assert_eq!(message(Value::Null, "promoted"), "");
    assert_eq!(message(Value::Null, "promoted; candidate not started: why"), "candidate not started: why");
    let rolled_back = message("podUnhealthy".into(), "auto-rollback: pod unhealthy");
    assert_eq!(rolled_back, "last rollout: support-pack 1.0.9 rolled back (pod unhealthy)");
}

#[test]
fn a_promotion_by_hand_skips_steps() {
    let mut state = state();
    state["active"]["phase"] = "Promoting".into();
    state["active"]["completedAt"] = json!(["2026-01-02T10:01:00Z"]);
    let view = AgentView::of_cluster(&rolling_out(), &objects(&state, &deployments()), now());
    let page = render_page(&view, now());
    assert_snapshot!(page.split("\n\n").find(|section| section.starts_with("STEPS")).unwrap(), @r"
    STEPS
      ✓ 1   setWeight 25          2026-01-02 10:00:00 UTC   took 60s
        2   setWeight 50          skipped
        3   pause 10m             skipped
        4   pause until resumed   skipped
    ");
}

#[test]
fn unknown_times_are_left_out() {
    let mut state = state();
    state["active"]["completedAt"] = json!([]);
    let view = AgentView::of_cluster(&rolling_out(), &objects(&state, &deployments()), now());
    let times: Vec<_> = view.steps.iter().map(|step| (step.entered_at, step.completed_at)).collect();
    assert_eq!(times, [(Some(at("10:00:00")), None), (None, None), (Some(at("10:05:00")), None), (None, None)]);
}

#[test]
fn json_has_the_fields_of_the_status_branch_and_more() {
    let view = AgentView::of_cluster(&rolling_out(), &objects(&state(), &deployments()), now());
    assert_snapshot!(render_data(&view, StatusFormat::Json).unwrap(), @r#"
    {
      "status": "Degraded",
      "version": 2,
      "agent": {
        "namespace": "shop",
        "name": "support"
      },
      "phase": "stepping",
      "rollout": {
        "id": "support-3",
        "step": 3,
        "steps": 4,
        "desiredWeight": 50,
        "deliveredWeight": 33,
        "candidateVersion": "1.1.0",
        "startedAt": "2026-01-02T10:00:00Z",
        "stepStartedAt": "2026-01-02T10:05:00Z",
        "completedAt": [
          "2026-01-02T10:01:00Z",
          "2026-01-02T10:05:00Z"
        ],
        "isPaused": false,
        "allSteps": [
          "setWeight 25",
          "setWeight 50",
          "pause 10m",
          "pause until resumed"
        ]
      },
      "stableVersion": "1.0.0",
      "message": "refused:\nno; step 3: pause 10m",
      "waitsFor": {
        "reason": "Pods",
        "what": "the pods of the candidate",
        "needsPerson": false
      },
      "conditions": [
        {
          "type": "RolloutActive",
          "status": "True",
          "reason": "RolloutInProgress",
          "message": "step 3: pause 10m"
        },
        {
          "type": "Ready",
          "status": "True",
          "reason": "RuntimeReady",
          "message": "at least one pod is ready"
        },
        {
          "type": "ServiceReady",
          "status": "False",
          "reason": "ServiceFailed",
          "message": "refused:\nno"
        }
      ],
      "lastOutcome": {
        "rollout": "support-2",
        "outcome": "rolled-back",
        "reason": "pod unhealthy",
        "candidate": "support-pack 1.0.9",
        "at": "2026-01-01T09:00:00Z"
      },
      "state": {
        "startedRollouts": 3,
        "releases": [
          {
            "number": 1,
            "digest": "1.0.9",
            "title": "support-pack 1.0.9",
            "outcome": "rejected",
            "cause": "rolled back support-pack 1.0.9 (pod unhealthy)",
            "rollout": "support-2"
          },
          {
            "number": 2,
            "digest": "1.1.0",
            "title": "support-pack 1.1.0",
            "outcome": "in-progress",
            "rollout": "support-3"
          }
        ],
        "rejected": [
          {
            "rollout": "support-2",
            "candidate": {
              "digest": "1.0.9",
              "title": "support-pack 1.0.9",
              "version": "1.0.9"
            },
            "reason": "podUnhealthy",
            "at": "2026-01-01T09:00:00Z"
          }
        ]
      },
      "next": {
        "at": "2026-01-02T10:15:00Z",
        "what": "status Degraded, unless the candidate's pods are available"
      },
      "pods": {
        "stable": {
          "wanted": 2,
          "ready": 2,
          "available": 2
        },
        "candidate": {
          "wanted": 2,
          "ready": 1,
          "available": 1
        }
      },
      "steps": [
        {
          "step": 1,
          "what": "setWeight 25",
          "state": "done",
          "enteredAt": "2026-01-02T10:00:00Z",
          "completedAt": "2026-01-02T10:01:00Z"
        },
        {
          "step": 2,
          "what": "setWeight 50",
          "state": "done",
          "enteredAt": "2026-01-02T10:01:00Z",
          "completedAt": "2026-01-02T10:05:00Z"
        },
        {
          "step": 3,
          "what": "pause 10m",
          "state": "current",
          "enteredAt": "2026-01-02T10:05:00Z"
        },
        {
          "step": 4,
          "what": "pause until resumed",
          "state": "pending"
        }
      ],
      "decisions": [
        {
          "rollout": "support-2",
          "outcome": "rolled-back",
          "candidate": "support-pack 1.0.9",
          "reason": "pod unhealthy",
          "at": "2026-01-01T09:00:00Z"
        }
      ]
    }
    "#);
    let yaml = render_data(&view, StatusFormat::Yaml).unwrap();
    let back: Value = serde_saphyr::from_str(&yaml).unwrap();
    assert_eq!(back, serde_json::to_value(&view).unwrap());
}

#[test]
fn an_agent_at_rest_says_why_its_candidate_does_not_start() {
    let mut state = state();
    state["active"] = Value::Null;
    let message = "auto-rollback: pod unhealthy; candidate not started: PromptPack prod/a not found";
    let status =
        json!({"observedGeneration": 3, "activeVersion": "1.0.0", "rollout": {"active": false, "message": message}});
    let view = AgentView::of_cluster(&agent(status), &objects(&state, &deployments()[..1]), now());
    assert_snapshot!(render_page(&view, now()), @r"
    agent      shop/support
    status     Progressing
    traffic    100% stable
    rejected   support-pack 1.0.9 (pod unhealthy), 2026-01-01 09:00:00 UTC (25h ago)
    message    Serin has not processed the latest change yet
               candidate not started: PromptPack prod/a not found
    stable     1.0.0, 2/2 pods ready

    LAST DECISION (with a status branch, --from-git shows the history)
      rolled-back support-pack 1.0.9: pod unhealthy   2026-01-01 09:00:00 UTC (25h ago)
    ");
}

#[test]
fn a_message_about_an_earlier_state_is_not_shown() {
    let message = |active: bool, steps_done: usize, state: &Value| {
        let rollout = json!({"active": active, "currentStep": steps_done, "message": "step 2: pause 5m"});
        let agent = agent(json!({"observedGeneration": 4, "rollout": rollout}));
        AgentView::of_cluster(&agent, &objects(state, &deployments()), now()).status.message
    };
    let (mut ended, third_step) = (state(), state());
    ended["active"] = Value::Null;
    assert_eq!(message(true, 2, &third_step), "step 2: pause 5m");
    assert_eq!(message(true, 1, &third_step), "");
    assert_eq!(message(false, 2, &third_step), "");
    assert_eq!(message(true, 2, &ended), "last rollout: support-pack 1.0.9 rolled back (pod unhealthy)");
}

#[test]
fn a_problem_that_several_conditions_report_is_shown_once() {
    let condition = |kind: &str, reason: &str, message: &str| json!({"type": kind, "status": "False", "reason": reason, "message": message});
    let conditions = json!([
        condition("PromptPackReady", "PromptPackNotFound", "pack 9.9.9 not found"),
        condition("DeploymentReady", "DeploymentFailed", "cannot start: pack 9.9.9 not found"),
        condition("ServiceReady", "ServiceFailed", "cannot start: pack 9.9.9 not found"),
    ]);
    let mut state = state();
    (state["active"], state["lastResult"]) = (Value::Null, Value::Null);
    let agent = agent(json!({"observedGeneration": 4, "conditions": conditions}));
    let view = AgentView::of_cluster(&agent, &objects(&state, &deployments()), now());
    assert_eq!(view.status.message, "cannot start: pack 9.9.9 not found");
}

#[test]
fn no_rollback_is_promised_while_stable_is_down() {
    let mut state = state();
    state["active"]["pods"] = json!({"state": "Missing", "available": 0, "since": "2026-01-02T10:05:00Z"});
    state["pods"] = json!({"standIn": {"stable": "noReadyPod"}});
    let mut agent = agent(json!({})).as_ref().clone();
    agent.set(&["spec", "rollout", "rollback"], json!({"mode": "automatic"}));
    let next = AgentView::of_cluster(&agent, &objects(&state, &[]), now()).next.unwrap();
    assert_eq!(next.what, "rollback, unless the candidate's pods are available or stable still fails");
}

#[test]
fn each_phase_says_what_happens_next() {
    let next = |phase: Value, rollback: &str| {
        let mut state = state();
        state["active"].as_object_mut().unwrap().extend(phase.as_object().unwrap().clone());
        let mut agent = agent(json!({})).as_ref().clone();
        agent.set(&["spec", "rollout", "rollback"], json!({"mode": rollback}));
        let next = AgentView::of_cluster(&agent, &objects(&state, &[]), now()).next;
        next.map(|next| format!("{} {}", next.at.map(|at| at.to_string()).unwrap_or_default(), next.what))
    };
    let available = json!({"state": "Available"});
    let missing = json!({"state": "Missing", "available": 0, "since": "2026-01-02T10:05:00Z"});
    let step = |done: usize, pods: &Value| json!({"phase": "Stepping", "stepsDone": done, "pods": pods});
    for (phase, rollback, expected) in [
        (step(0, &available), "manual", " step 2: setWeight 50"),
        (step(2, &available), "manual", "2026-01-02T10:15:00Z step 4: pause until resumed"),
        (step(3, &available), "manual", " promotion"),
        (step(2, &missing), "automatic", "2026-01-02T10:15:00Z rollback, unless the candidate's pods are available"),
        (
            step(2, &missing),
            "manual",
            "2026-01-02T10:15:00Z status Degraded, unless the candidate's pods are available",
        ),
        (
            json!({"phase": "AwaitingPromotion", "since": "2026-01-02T10:05:00Z", "pods": available}),
            "manual",
            " rolling update of stable",
        ),
        (
            json!({"phase": "AwaitingPromotion", "since": "2026-01-02T10:00:00Z", "pods": missing}),
            "automatic",
            "2026-01-02T10:15:00Z rollback, unless the candidate's pods are available",
        ),
        (json!({"phase": "Promoting"}), "manual", " traffic moves to stable, and the candidate's pods are deleted"),
        (json!({"phase": "RollingBack", "reason": "podUnhealthy"}), "manual", " the candidate's pods are deleted"),
    ] {
        assert_eq!(next(phase, rollback).as_deref(), Some(expected));
    }
}

#[test]
fn pods_that_are_not_ready_have_a_reason() {
    let pod = |name: &str, track: &str, status: Value| {
        let labels = json!({"app.kubernetes.io/instance": "support", serin_api::names::TRACK_LABEL: track});
        let metadata = json!({"namespace": "shop", "name": name, "labels": labels});
        object(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": status}))
    };
    let containers = |states: Value| json!({"phase": "Pending", "containerStatuses": states});
    let pods = [
        pod("ready", "stable", json!({"conditions": [{"type": "Ready", "status": "True"}]})),
        pod("slow", "stable", json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]})),
        pod(
            "full",
            "stable",
            json!({"phase": "Pending", "conditions": [
                {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/3 nodes"},
            ]}),
        ),
        pod(
            "image",
            "canary",
            containers(json!([
                {"state": {"waiting": {"reason": "ContainerCreating"}}},
                {"state": {"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}}},
            ])),
        ),
        pod(
            "killed",
            "canary",
            containers(json!([{"state": {"running": {}}, "lastState": {"terminated": {"reason": "OOMKilled"}}}])),
        ),
    ];
    let mut view = AgentView::of_cluster(&rolling_out(), &objects(&state(), &deployments()), now());
    view.add_pods(&rolling_out(), &pods);
    let page = render_page(&view, now());
    let section = page.split("\n\n").find(|section| section.starts_with("PODS")).unwrap();
    assert_snapshot!(section, @r"
    PODS THAT ARE NOT READY (kubectl describe pod and kubectl logs show why)
      image    ImagePullBackOff   no such image
      killed   OOMKilled
      full     Unschedulable      0/3 nodes
      slow     NotReady
    ");
}

fn branch_status() -> AgentStatus {
    AgentStatus {
        version: FormatVersion,
        agent: AgentKey::new("shop", "support"),
        labels: BTreeMap::new(),
        created_at: None,
        config_commit: Some(CommitSha::new("c".repeat(40))),
        rolls_out_edits: false,
        preset: None,
        phase: PhaseName::Stepping,
        rollout: Some(RolloutStatus {
            id: RolloutId::new("support-3"),
            step: Some(2),
            steps: Some(3),
            desired_weight: Weight::new(25).unwrap(),
            delivered_weight: Weight::new(20).unwrap(),
            candidate_version: "1.1.0".to_owned(),
            started_at: at("10:00:00"),
            step_started_at: Some(at("10:01:00")),
            completed_at: vec![at("10:01:00")],
            is_paused: false,
            all_steps: ["setWeight 25", "setWeight 50", "pause until resumed"].map(str::to_owned).to_vec(),
        }),
        stable_version: Some("1.0.0".to_owned()),
        waits_for: None,
        details: Box::default(),
        message: "step 2: setWeight 50: waiting for 1 available pod".to_owned(),
        conditions: Vec::new(),
        last_outcome: Some(LastOutcome {
            rollout: RolloutId::new("support-2"),
            outcome: RolloutOutcome::RolledBack,
            reason: Some("pod unhealthy".to_owned()),
            candidate: "support-pack 1.0.9".to_owned(),
            at: at("09:00:00"),
            decision_commit: Some(CommitSha::new("d".repeat(40))),
        }),
        state: Some(Box::new(RolloutState {
            rejected: vec![RejectedCandidate {
                failed_step: None,
                explanation: None,
                rollout: RolloutId::new("support-2"),
                candidate: CandidateVersion {
                    digest: Digest::new("r"),
                    title: "support-pack 1.0.9".to_owned(),
                    version: "1.0.9".to_owned(),
                    pinned_version: Some("1.0.9".to_owned()),
                    has_new_image: None,
                    commit: None,
                },
                reason: RollbackReason::PodUnhealthy,
                detail: String::new(),
                metrics: Vec::new(),
                at: at("09:00:00"),
                commit: None,
                removed_by: None,
            }],
            ..RolloutState::default()
        })),
    }
}

fn history(rollout: &str, steps: &[(usize, &str)], ended: Option<&str>) -> RolloutHistory {
    RolloutHistory {
        version: FormatVersion,
        detail: None,
        name: None,
        cause: None,
        in_place: false,
        start: None,
        agent: AgentKey::new("shop", "support"),
        rollout: RolloutId::new(rollout),
        candidate: "support-pack 1.0.0".to_owned(),
        config_commit: None,
        stable_version: None,
        candidate_version: None,
        started_at: at("08:00:00"),
        ended_at: ended.map(at),
        steps: steps
            .iter()
            .map(|(number, entered)| StepHistory {
                step: *number,
                of: 3,
                what: "setWeight 25".to_owned(),
                entered_at: at(entered),
                completed_at: at("10:01:00"),
                desired_weight: Weight::ZERO,
                delivered_weight: Weight::ZERO,
            })
            .collect(),
        outcome: ended.map(|_| RolloutOutcome::Promoted),
        reason: None,
        decision_commit: ended.map(|_| CommitSha::new("e".repeat(40))),
        revert: None,
        metrics: Vec::new(),
        events: vec![HistoryEvent { at: at("08:00:00"), reason: "RolloutStarted".into(), message: String::new() }],
    }
}

#[test]
fn the_status_branch_has_the_commits_of_the_decisions() {
    let mut view = AgentView::of_branch(&branch_status());
    view.add_histories(&[history("support-3", &[(1, "10:00:00")], None), history("support-1", &[], Some("08:30:00"))]);
    view.add_commits(&[CommitInfo {
        commit: CommitSha::new("d".repeat(40)),
        subject: "roll back shop/support from support-pack 1.0.9".to_owned(),
        author: "Serin".to_owned(),
        at: at("09:00:01"),
    }]);
    assert_snapshot!(render_page(&view, now()), @r"
    agent       shop/support
    status      Progressing
    traffic     80% stable, 20% candidate
    message     step 2: setWeight 50: waiting for 1 available pod
    stable      1.0.0
    candidate   1.1.0
    weight      25% desired, 20% delivered
    rollout     support-3, step 2 of 3, started 2026-01-02 10:00:00 UTC (12m ago)
    commit      cccccccccc

    STEPS
      ✓ 1   setWeight 25          2026-01-02 10:00:00 UTC   took 60s
      ▸ 2   setWeight 50          2026-01-02 10:01:00 UTC   for 11m
        3   pause until resumed

    DECISIONS
      rolled-back support-pack 1.0.9: pod unhealthy   2026-01-02 09:00:00 UTC (72m ago)    dddddddddd   roll back shop/support from support-pack 1.0.9
      promoted support-pack 1.0.0                     2026-01-02 08:30:00 UTC (102m ago)   eeeeeeeeee

    REJECTED CANDIDATES
      support-pack 1.0.9 (pod unhealthy)   2026-01-02 09:00:00 UTC (72m ago)   dddddddddd
    ");
    assert_eq!(view.decisions[0].committed_at, Some(at("09:00:01")));
}

#[test]
fn a_reverted_promotion_is_two_decisions() {
    let revert = PromotionRevert { at: at("09:30:00"), commit: Some(CommitSha::new("f".repeat(40))) };
    let mut view = AgentView::of_branch(&AgentStatus { last_outcome: None, ..branch_status() });
    view.add_histories(&[RolloutHistory { revert: Some(revert), ..history("support-1", &[], Some("08:30:00")) }]);
    let decisions = view.decisions.iter().map(|decision| (decision.outcome, decision.commit.as_ref().unwrap().short()));
    let expected = [(RolloutOutcome::RolledBack, "ffffffffff"), (RolloutOutcome::Promoted, "eeeeeeeeee")];
    assert_eq!(decisions.collect::<Vec<_>>(), expected);
}

#[test]
fn the_history_adds_the_times_of_past_steps() {
    let mut view = AgentView::of_cluster(&rolling_out(), &objects(&state(), &deployments()), now());
    view.add_histories(&[history("support-3", &[(1, "10:00:00"), (3, "10:04:00")], None)]);
    assert_eq!(view.steps[0].completed_at, Some(at("10:01:00")));
    assert_eq!(view.steps[2].entered_at, Some(at("10:05:00")));
    assert_eq!(view.steps.len(), 4);
}

#[test]
fn the_page_has_the_last_measurements_with_their_query() {
    let mut state = state();
    state["active"]["analysis"] = json!({
        "template": {"uid": "u", "digest": "d"}, "startedAt": "2026-01-01T09:00:00Z",
        "metrics": [{
            "name": "errors", "query": "sum(errors)", "condition": "result[0] < 0.05", "passed": 1, "failed": 1,
            "last": [
                {"at": "2026-01-01T09:00:00Z", "value": 0.01, "passed": true},
                {"at": "2026-01-01T09:01:00Z", "value": 0.2, "passed": false},
            ],
        }],
    });
    let view = AgentView::of_cluster(&rolling_out(), &objects(&state, &deployments()), now());
    let page = render_page(&view, now());
    let (_, measurements) = page.split_once("MEASUREMENTS\n").expect("a section");
    insta::assert_snapshot!(measurements.split("\n\n").next().unwrap(), @r"
    3 errors   2026-01-01 09:00:00 UTC   0.01   result[0] < 0.05   passed   sum(errors)
    3 errors   2026-01-01 09:01:00 UTC   0.2    result[0] < 0.05   failed
    ");
}

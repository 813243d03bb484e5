use jiff::Timestamp;
use serde_json::json;

use super::*;
use serin_base::ids::Weight;
use serin_manifest::decision::version_fields;

/// An agent in git, whose rollout is at its first step. Without a version, it has no candidate.
pub(crate) fn agent(candidate: &str) -> AgentInGit {
    let pause = json!({"pause": {}});
    let steps = json!([{"setWeight": 25}, pause, {"setWeight": 50}, pause, {"pause": {"duration": "10m"}}, pause]);
    let mut manifest = Object::from_value(json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1",
        "kind": "AgentRuntime",
        "metadata": {"name": "support-agent"},
        "spec": {
            "facades": [{"type": "websocket"}],
            "promptPackRef": {"name": "support-pack", "version": "1.0.0"},
            "rollout": {"steps": steps},
        },
    }))
    .unwrap();
    if !candidate.is_empty() {
        let pack = json!({"promptPackRef": {"name": "support-pack", "version": candidate}});
        manifest.set(&["spec", "rollout", "candidate"], pack);
    }
    let key = AgentKey::new("shop", "support-agent");
    let mut status = AgentStatus::not_applied(key.clone(), String::new());
    status.conditions.clear();
    status.phase = PhaseName::Stepping;
    status.rollout = Some(RolloutStatus {
        id: RolloutId::new("r-1"),
        step: Some(1),
        steps: Some(6),
        desired_weight: Weight::new(25).unwrap(),
        delivered_weight: Weight::ZERO,
        candidate_version: "1.1.0".to_owned(),
        started_at: Timestamp::UNIX_EPOCH,
        step_started_at: None,
        completed_at: Vec::new(),
        is_paused: false,
        all_steps: Vec::new(),
    });
    AgentInGit {
        key,
        manifest,
        content: None,
        has_invalid_candidate: false,
        earlier: Vec::new(),
        status: Ok(status),
        freeze: None,
        last_change: None,
        has_unrecorded_commit: false,
        revert: None,
    }
}

/// An agent whose spec was edited from 1.0.0 to 1.1.0, which is rolled out.
pub(crate) fn edited_agent() -> AgentInGit {
    let mut agent = agent("");
    agent.manifest.set(&["metadata", "annotations", "serin.dev/on-edit"], "rollout");
    let proven = vec![agent.manifest.at("/spec").map(version_fields).unwrap()];
    agent.earlier = vec![agent.manifest.clone()];
    agent.manifest.set(&["spec", "promptPackRef", "version"], "1.1.0");
    let status = agent.status.as_mut().unwrap();
    status.state = Some(Box::new(serde_json::from_value::<RolloutState>(json!({"proven": proven})).unwrap()));
    agent
}

/// An agent whose rollout of 1.1.0 is at a step.
pub(crate) fn agent_at(step: usize) -> AgentInGit {
    let mut agent = agent("1.1.0");
    let rollout = agent.status.as_mut().unwrap().rollout.as_mut().unwrap();
    rollout.step = Some(step);
    rollout.desired_weight = Weight::new(if step < 3 { 25 } else { 50 }).unwrap();
    agent
}

/// The effect of a command, or why it has none.
pub(crate) fn effect(planned: Result<PlannedCommit, Failure>) -> String {
    planned.map_or_else(|failure| failure.text().to_owned(), |planned| planned.effect)
}

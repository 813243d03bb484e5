//! The formats of the build c76c927, from before the first release.
//!
//! Serin reads its status branch, and prints the keys of its `serin status -o json` beside the
//! current ones. Its rollouts start again: anybody who may edit an agent could forge their state.

use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Value, json};

use crate::api::duration::elapsed;
use crate::decision::RollbackReason;
use crate::ids::RolloutId;
use crate::report::AgentCondition;
use crate::report::view::AgentView;

/// The first line of its files on the status branch. They have `version: 1` like the current ones.
pub const HEADER: &str = "# Written by Serin. It is overwritten;";

/// Turns a status or a history into the current format. Invalid documents stay invalid.
pub fn upgrade_document(mut document: Value) -> Value {
    if document["phase"].is_string() {
        upgrade_status(&mut document);
    } else {
        upgrade_history(&mut document);
    }
    document
}

fn upgrade_history(history: &mut Value) {
    for step in history.get_mut("steps").and_then(Value::as_array_mut).into_iter().flatten() {
        rename(step, "requestedWeight", "desiredWeight");
    }
    // The promotion is in git. Its end is missing if the next rollout or the upgrade came first.
    let last = history["events"].as_array().and_then(|events| events.last());
    if let Some(at) = last.filter(|event| event["reason"] == "RolloutPromoting").map(|event| event["at"].clone()) {
        (history["outcome"], history["endedAt"]) = ("promoted".into(), at);
    }
}

fn upgrade_status(status: &mut Value) {
    if status["phase"] == "invalid" {
        status["phase"] = "idle".into();
    }
    rename(status, "waitingFor", "message");
    rename(&mut status["rollout"], "requestedWeight", "desiredWeight");
    // `startedAt` was copied from the agent. So it outlived its rollout, and could be late.
    let id = status["rollout"]["id"].as_str();
    match id.and_then(|id| RolloutId::new(id).started_at()) {
        Some(at) if status["rollout"]["startedAt"].is_null() => status["rollout"]["startedAt"] = json!(at),
        Some(_) => {}
        None => status["rollout"] = Value::Null,
    }
    status["state"] = state(status);
}

fn rename(object: &mut Value, from: &str, to: &str) {
    if let Some(value) = object.as_object_mut().and_then(|object| object.remove(from)) {
        object[to] = value;
    }
}

/// The rejected candidates and the last outcome of a status, as a `RolloutState`.
fn state(status: &Value) -> Value {
    let last = &status["lastOutcome"];
    let rejected = status["rejectedCandidates"].as_array().into_iter().flatten().map(|rejected| {
        // A rejection does not name its rollout, but the id of a rollout has a part of the digest.
        let (digest, version) = (rejected["digest"].as_str().unwrap_or_default(), &rejected["version"]);
        let mut known = [&status["rollout"]["id"], &last["rollout"]].into_iter().filter_map(Value::as_str);
        let rollout = known.find(|id| id.split('-').nth(1) == digest.get(..8)).unwrap_or(digest);
        let (title, label) = (&rejected["title"], version.as_str().unwrap_or_default());
        json!({
            "rollout": rollout,
            "candidate": {"digest": digest, "title": title, "version": label, "pinnedVersion": version},
            "reason": reason(&rejected["reason"]),
            "at": rejected["at"],
        })
    });
    let result = last.is_object().then(|| {
        let rolled_back = last.get("reason").map(reason);
        json!({"rollout": last["rollout"], "candidate": last["candidate"], "rolledBack": rolled_back, "at": last["at"]})
    });
    json!({"rejected": rejected.collect::<Vec<_>>(), "lastResult": result})
}

fn reason(text: &Value) -> RollbackReason {
    match text.as_str() {
        Some("pod unhealthy") => RollbackReason::PodUnhealthy,
        Some("the candidate was withdrawn") => RollbackReason::Withdrawn,
        Some("another candidate took its place") => RollbackReason::Superseded,
        Some("its promotion was reverted") => RollbackReason::PromotionReverted,
        _ => RollbackReason::Unknown,
    }
}

/// Prints the keys of `current` in their order, and then the deprecated ones.
#[derive(Serialize)]
pub struct WithDeprecatedKeys {
    #[serde(flatten)]
    current: AgentView,
    #[serde(flatten)]
    deprecated: Value,
}

impl WithDeprecatedKeys {
    /// An agent in a list. Without `now`, it has no age, which would change all the time.
    pub fn in_list(view: &AgentView, now: Option<Timestamp>) -> Self {
        let (status, rollout) = (&view.status, view.status.rollout.as_ref());
        let mut deprecated = json!({
            "namespace": status.agent.namespace,
            "name": status.agent.name,
            "active": rollout.is_some(),
            "step": rollout.and_then(|rollout| rollout.step),
            "requestedWeight": rollout.map(|rollout| rollout.desired_weight),
            "deliveredWeight": rollout.map(|rollout| rollout.delivered_weight),
            "candidateVersion": rollout.map(|rollout| &rollout.candidate_version),
            "ageSeconds": status.created_at.zip(now).map(|(created, now)| elapsed(created, now).as_secs()),
        });
        // A row always had these keys too.
        let missing = [("stableVersion", status.stable_version.is_none()), ("message", status.message.is_empty())];
        missing.into_iter().filter(|(_, is_missing)| *is_missing).for_each(|(key, _)| deprecated[key] = Value::Null);
        Self { current: view.clone(), deprecated }
    }

    /// A single agent.
    pub fn alone(view: &AgentView) -> Self {
        let (status, mut current) = (&view.status, view.clone());
        let rollout = current.status.rollout.take().map(|rollout| {
            let mut keys = json!(rollout);
            keys["requestedWeight"] = json!(rollout.desired_weight);
            keys
        });
        let rejected = status.state.iter().flat_map(|state| &state.rejected).map(|rejected| {
            let (candidate, reason) = (&rejected.candidate, rejected.reason.to_string());
            let (digest, title, version) = (&candidate.digest, &candidate.title, &candidate.pinned_version);
            json!({"digest": digest, "title": title, "version": version, "reason": reason, "at": rejected.at})
        });
        let warning = |problem: &AgentCondition| format!("{}: {}", problem.reason, problem.message);
        let is_paused = status.rollout.as_ref().is_some_and(|rollout| rollout.is_paused);
        let keys = [
            ("rollout", json!(rollout)),
            ("waitingFor", json!(Some(&status.message).filter(|message| !message.is_empty()))),
            ("waitingUntil", json!(view.pause_ends_at.filter(|_| is_paused))),
            ("rejectedCandidates", rejected.collect()),
            ("warnings", status.problems().map(warning).collect()),
        ];
        let deprecated = keys.into_iter().filter(|(_, value)| !value.is_null() && *value != json!([])).collect();
        Self { current, deprecated }
    }
}

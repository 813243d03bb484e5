//! Migrates the status branch of the build c76c927 to format 1.
//!
//! The rollouts of that build start again: anybody who may edit an agent could forge their state.

use serde_json::{Value, json};

use serin_base::ids::RolloutId;
use serin_manifest::decision::RollbackReason;

/// The first line of its files. They have `version: 1` like those of format 1.
pub(super) const HEADER: &str = "# Written by Serin. It is overwritten;";

/// Migrates a status or a history. An invalid document stays invalid.
pub(super) fn migrate_document(document: &mut Value) {
    if document["phase"].is_string() {
        migrate_status(document);
    } else {
        migrate_history(document);
    }
}

fn migrate_history(history: &mut Value) {
    for step in history.get_mut("steps").and_then(Value::as_array_mut).into_iter().flatten() {
        rename(step, "requestedWeight", "desiredWeight");
    }
    // The promotion is in git. Its end is missing if the next rollout or the upgrade came first.
    let last = history["events"].as_array().and_then(|events| events.last());
    if let Some(at) = last.filter(|event| event["reason"] == "RolloutPromoting").map(|event| event["at"].clone()) {
        (history["outcome"], history["endedAt"]) = ("promoted".into(), at);
    }
}

fn migrate_status(status: &mut Value) {
    if status["phase"] == "invalid" {
        status["phase"] = "idle".into();
    }
    rename(status, "waitingFor", "message");
    if !status["rollout"].is_object() {
        status["rollout"] = Value::Null;
    }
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

//! Migrates format 1 to format 2.
//!
//! The CRD of format 1 prunes `formatVersion`, so a state without that field can already have the
//! new shape. Each step leaves such data as it is.

use serde::Deserialize;
use serde_json::{Value, json};

use super::releases_of_1::add_releases;
use super::{FormatError, typed};
use crate::state::left_revert::LeftRevert;
use crate::state::recorded::RolloutState;
use serin_api::{Evidence, GatewayRouting, IstioRouting};
use serin_base::object::Object;
use serin_measurement::cases::{StableResult, TestedCases};

/// Migrates a document of the status branch, which must be an object.
pub(super) fn migrate_document(document: &mut Value) -> Result<(), FormatError> {
    document["version"] = json!(2);
    let namespace = document["agent"]["namespace"].as_str().unwrap_or_default().to_owned();
    if let Some(state) = document.get_mut("state") {
        migrate_state(state, &namespace)?;
    }
    // Releases up to 0.6.0 stored no verdict. The controller adds one in its first reconcile.
    if let Some(release) = document.pointer_mut("/details/release").and_then(Value::as_object_mut) {
        let verdict = json!({"state": "Pending", "cause": "NotObserved", "message": release.get("message")});
        release.entry("verdict").or_insert(verdict);
    }
    add_pairwise_results(document);
    Ok(())
}

/// Migrates the state in an AgentRollout, or the part of it that the status branch has.
pub(super) fn migrate_state(state: &mut Value, namespace: &str) -> Result<(), FormatError> {
    if let Some(routing) = state.pointer_mut("/active/routing") {
        migrate_routing(routing)?;
    }
    // Format 2 has the `mode` in each record.
    if let Some(record) = state.get_mut("followed").filter(|record| record.is_object() && record["mode"].is_null()) {
        *record = grouped_deploy_record(record);
    }
    for rejected in state.get_mut("rejected").and_then(Value::as_array_mut).into_iter().flatten() {
        add_new_image(rejected);
    }
    add_pairwise_results(state);
    add_releases(state, namespace)
}

/// Format 1 has a short form for each of the first routers.
fn migrate_routing(routing: &mut Value) -> Result<(), FormatError> {
    // The types add the defaults of later fields. Without them, the routes would seem changed.
    if routing == "mesh" {
        *routing = json!({"routes": {"mode": "mesh", "bypassesService": false}});
    } else if let Some(settings) = routing.get("external") {
        let settings: IstioRouting = typed(settings)?;
        *routing = json!({"routes": {"mode": "external", "settings": settings, "bypassesService": false}});
    } else if let Some(settings) = routing.get("gateway") {
        let settings: GatewayRouting = typed(settings)?;
        *routing = json!({"routes": {"mode": "gateway", "settings": settings, "bypassesService": true}});
    }
    Ok(())
}

/// Format 1 has all fields of a followed Deployment in one object.
fn grouped_deploy_record(flat: &Value) -> Value {
    let mut record = renamed(flat, &[("replaced", "replaced"), ("tests", "tests"), ("delivery", "delivery")]);
    record["mode"] = json!(if flat["inPlace"] == true { "InPlace" } else { "Canary" });
    record["changes"] = renamed(
        flat,
        &[("searched", "pushed"), ("applied", "applied"), ("unconfirmed", "unconfirmed"), ("overtaken", "overtaken")],
    );
    record["stable"] =
        renamed(flat, &[("stable", "origin"), ("good", "applied"), ("goodForeign", "foreign"), ("goodSpec", "spec")]);
    if !flat["digest"].is_null() {
        let names = ["digest", "revision", "commit", "commits", "passedSteps", "appearedAt", "foreign"];
        let mut version = renamed(flat, &names.map(|name| (name, name)));
        if flat["isReverted"] == true {
            version["revert"] = json!("committed");
        } else if !flat["revert"].is_null() {
            version["revert"] = json!({"deployed": flat["revert"]});
        }
        record["version"] = version;
    }
    record
}

/// An object with some fields of `from`, by their old and new names.
fn renamed(from: &Value, names: &[(&str, &str)]) -> Value {
    let fields = names.iter().filter_map(|(old, new)| Some(((*new).to_owned(), from.get(old)?.clone())));
    Value::Object(fields.collect())
}

/// Releases before 0.6.0 say only in the title that a candidate had another image than stable.
fn add_new_image(rejected: &mut Value) {
    let Some(candidate) = rejected.get_mut("candidate").and_then(Value::as_object_mut) else { return };
    let text = |field| candidate.get(field).and_then(Value::as_str).unwrap_or_default();
    if text("title").contains(&format!("{} (was ", text("version"))) {
        candidate.entry("hasNewImage").or_insert(json!(true));
    }
}

/// Format 1 encodes the result of a pairwise comparison in the `value` and the `cases` of its
/// measurement, and can lack the field `pairwise`. Migrates all such measurements below `value`.
fn add_pairwise_results(value: &mut Value) {
    if value["condition"] == "not worse than stable"
        && let Some(measurements) = value["last"].as_array_mut()
    {
        for measurement in measurements {
            if measurement["pairwise"].is_null()
                && let Some(result) = decode_pairwise(measurement)
            {
                measurement["pairwise"] = result;
            }
            if !measurement["pairwise"].is_null() {
                measurement["cases"] = Value::Null;
            }
        }
        return;
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(add_pairwise_results),
        Value::Object(fields) => fields.values_mut().for_each(add_pairwise_results),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// `value` is the mean score: 1 for a win, 0.5 for a tie, and 0 for a loss. `cases.passed` counts
/// the wins and the ties, and `cases.failed` lists some losses and wins.
fn decode_pairwise(measurement: &Value) -> Option<Value> {
    let encoded = TestedCases::deserialize(&measurement["cases"]).ok()?;
    let half_points = (measurement["value"].as_f64()? * 2.0 * f64::from(encoded.total)).round() as u32;
    let wins = half_points.checked_sub(encoded.passed)?;
    let losses = encoded.total.checked_sub(encoded.passed)?;
    let ties = encoded.passed.checked_sub(wins)?;
    let cases = encoded.failed.iter().map(|failed| {
        let outcome = if failed.stable == StableResult::Passed { "loss" } else { "win" };
        json!({"name": failed.case, "outcome": outcome, "answers": failed.answers})
    });
    let standing = Evidence::deserialize(&measurement["evidence"]).ok().map(|evidence| evidence.standing);
    Some(json!({"wins": wins, "losses": losses, "ties": ties, "standing": standing, "cases": Vec::from_iter(cases)}))
}

/// Releases up to 0.6.0 say only in the message of an `agent` that they have left a revert to a
/// person. An upgrade must not push that revert.
pub(super) fn keep_revert_for_person(state: &mut RolloutState, agent: &Object) {
    const REQUESTS: [&str; 5] =
        ["git revert ", "these suspects", "undo the change", "revert the commits", "revert the part"];
    let message = agent.text("/status/rollout/message").unwrap_or_default();
    let has_verdict = agent.at("/status/details/release/verdict").is_some();
    if !has_verdict
        && REQUESTS.iter().any(|words| message.contains(words))
        && let Some(rollout) = state.deployed_rejection().map(|rejected| rejected.rollout.clone())
    {
        state.pods.running.left_revert.get_or_insert(LeftRevert { rollout, by: None });
    }
}

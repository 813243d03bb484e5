//! A decision changes exactly the intended fields of any file, or nothing.

use serde_json::{Value, json};
use serin_base::ids::{AgentKey, RolloutId, TreePath};
use serin_base::object::{Object, ObjectKey};
use serin_manifest::decision::edit::find_object;
use serin_manifest::decision::{
    Decision, Outcome, Planned, PlannedObject, RollbackReason, plan, plan_object, steps_and_routing,
};

const NAMESPACE: &str = "production";

/// Panics if that is not so.
pub fn holds(data: &[u8]) {
    let file = TreePath::new("agent.yaml");
    let agent = AgentKey::new(NAMESPACE, "support-agent");
    let key = ObjectKey::agent(&agent);
    let Ok(manifest) = find_object(&file, data, &key, NAMESPACE) else { return };
    for outcome in [Outcome::Promoted, Outcome::RolledBack(RollbackReason::PodUnhealthy)] {
        let decision = decision(&agent, manifest.object(), outcome);
        let Planned::Edit { contents, .. } = plan(&decision, &file, data, NAMESPACE) else { continue };
        let PlannedObject::Changed(intended) = plan_object(&decision, manifest.object()) else {
            panic!("an edit without a change");
        };
        let edited = find_object(&file, &contents, &key, NAMESPACE).expect("the edited file is valid");
        assert_eq!(*edited.object(), intended, "the object differs from the decision");
        let again = plan(&decision, &file, &contents, NAMESPACE);
        assert!(!matches!(again, Planned::Edit { .. }), "the same decision changes the file again: {again:?}");
        assert_eq!(others(data), others(&contents), "another object changed");
        assert_kept_lines(data, &contents);
    }
}

fn decision(agent: &AgentKey, object: &Object, outcome: Outcome) -> Decision {
    let spec = object.at("/spec").cloned().unwrap_or_default();
    let mut baseline = json!({});
    for field in ["promptPackRef", "providers", "toolRegistryRef"] {
        if let Some(value) = spec.get(field) {
            baseline[field] = value.clone();
        }
    }
    Decision {
        agent: agent.clone(),
        rollout: Some(RolloutId::new("r-1")),
        outcome,
        candidate: spec.pointer("/rollout/candidate").cloned().unwrap_or_default(),
        baseline,
        steps_and_routing: steps_and_routing(&spec),
        title: "support-pack 2.0.0".to_owned(),
        step_log: Vec::new(),
        metrics: Vec::new(),
        pinned_version: Some("1.10".to_owned()),
    }
}

/// All documents without the agent, read by another parser.
fn others(data: &[u8]) -> Option<Vec<Value>> {
    let (text, ..) = encoding_rs::UTF_8.decode(data);
    let options = serde_saphyr::options! { emit_comments: false };
    let documents = serde_saphyr::from_multiple_with_options::<Value>(&text, options).ok()?;
    let is_other = |document: &Value| {
        document.pointer("/metadata/name") != Some(&json!("support-agent")) && document.get("items").is_none()
    };
    Some(documents.into_iter().filter(is_other).collect())
}

/// Checks that the edit stays inside one document.
fn assert_kept_lines(before: &[u8], after: &[u8]) {
    let lines = |data: &[u8]| data.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect::<Vec<_>>();
    // An edit writes UTF-8 without a byte order mark.
    let (before, ..) = encoding_rs::UTF_8.decode(before);
    let (before, after) = (lines(before.as_bytes()), lines(after));
    let same = before.iter().zip(&after).take_while(|(a, b)| a == b).count();
    let rest = (&before[same..], &after[same..]);
    let same_end = rest.0.iter().rev().zip(rest.1.iter().rev()).take_while(|(a, b)| a == b).count();
    // A plain scalar may continue on a line that begins with `----`.
    let is_marker = |line: &&Vec<u8>| {
        line.strip_prefix(b"---").is_some_and(|rest| rest.first().is_none_or(u8::is_ascii_whitespace))
    };
    let touched = &before[same..before.len() - same_end];
    assert_eq!(touched.iter().filter(is_marker).count(), 0, "the edit goes beyond its document");
}

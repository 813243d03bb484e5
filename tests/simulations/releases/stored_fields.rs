//! The fixtures cover each field of the stored state, and this version reads all of them.
//!
//! `states.yaml` of a release has statuses of AgentRollouts that its tests and scenarios wrote.
//! They have the fields that its snapshots lack.

use super::*;
use serin_engine::state::recorded::RolloutState;
use serin_engine::stored::read_status;

const FILES: [&str; 5] =
    ["cluster.yaml", "workloads/cluster.yaml", "chart/cluster.yaml", "followed/cluster.yaml", "states.yaml"];

/// The fields of a status that are derived from the state.
const DERIVED: [&str; 3] = ["summary", "replicas", "selector"];

/// The fields that are emptied before a state is stored. Only histories and annotations have them.
const NEVER_STORED: [&str; 7] = [
    "ComparedCase.answers",
    "FailedCase.answers",
    "ResponseTraits.samples",
    "TakenMeasurement.transcripts",
    "TakenMeasurement.warnings",
    "VersionContent.applied",
    "VersionContent.unknown",
];

/// The `Debug` output of the values that a missing field gets.
const DEFAULTS: [&str; 7] = ["None,", "0,", "[],", "{},", "Null,", "\"\",", "false,"];

fn stored_states() -> Vec<Value> {
    let mut states = Vec::new();
    for file in FILES {
        for release in fixtures::releases_with(file) {
            let text = std::fs::read_to_string(release.join(file)).unwrap();
            let objects: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
            for object in objects.iter().filter(|object| object["kind"] == "AgentRollout") {
                let mut status = object["status"].as_object().unwrap().clone();
                status.retain(|field, _| !DERIVED.contains(&field.as_str()));
                states.push(Value::Object(status));
            }
        }
    }
    states
}

/// The fields, as `Type.field`, that none of the `values` sets. Unlike serde, `Debug` also lists
/// the fields that have their default.
fn unset_fields(values: &[impl std::fmt::Debug]) -> Vec<String> {
    let text = format!("{values:#?}");
    // Unwrap newtypes such as `Stopped(None)`.
    let text = regex::Regex::new(r"\w+\(\s+None,\s+\)").unwrap().replace_all(&text, "None");
    let mut is_set = BTreeMap::<String, bool>::new();
    let mut open_types = Vec::new();
    for line in text.lines().map(str::trim) {
        if let Some((field, value)) = line.split_once(": ")
            && field.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
        {
            let name = format!("{}.{field}", open_types.last().unwrap());
            *is_set.entry(name).or_default() |= !DEFAULTS.contains(&value);
        }
        if let Some(start) = line.strip_suffix('{') {
            open_types.push(start.split_whitespace().last().unwrap_or_default());
        } else if line.starts_with('}') {
            open_types.pop();
        }
    }
    is_set.retain(|_, is_set| !*is_set);
    is_set.into_keys().collect()
}

/// Whether `written` has each value of `stored`. It may have more fields.
fn includes(written: &Value, stored: &Value) -> bool {
    match stored {
        Value::Object(fields) => fields.iter().all(|(name, value)| includes(&written[name], value)),
        Value::Array(items) => items.iter().enumerate().all(|(index, item)| includes(&written[index], item)),
        Value::Number(number) => written.as_f64() == number.as_f64(),
        _ => written == stored,
    }
}

fn read(status: &Value) -> RolloutState {
    read_status(status, &Object::bare(&ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "agent"))).unwrap()
}

fn scalars(value: &Value) -> Vec<&Value> {
    match value {
        Value::Object(fields) => fields.values().flat_map(scalars).collect(),
        Value::Array(items) => items.iter().flat_map(scalars).collect(),
        scalar => vec![scalar],
    }
}

/// Format 1 has the result of a pairwise comparison in the `cases` of a measurement. Checks that
/// `written` has it in `pairwise`, and removes it from `stored`.
fn take_encoded_pairs(stored: &mut Value, written: &Value) {
    match stored {
        Value::Object(fields) if fields.contains_key("at") && written["pairwise"].is_object() => {
            let Some(cases) = fields.remove("cases") else { return };
            let [wins, ties, losses] = ["wins", "ties", "losses"].map(|key| written["pairwise"][key].as_u64().unwrap());
            assert_eq!(json!([wins + ties, wins + ties + losses]), json!([cases["passed"], cases["total"]]));
            for failed in cases["failed"].as_array().into_iter().flatten() {
                assert!(scalars(&written["pairwise"]["cases"]).contains(&&failed["case"]), "{failed}");
            }
        }
        Value::Object(fields) => fields.iter_mut().for_each(|(name, it)| take_encoded_pairs(it, &written[name])),
        Value::Array(items) => items.iter_mut().enumerate().for_each(|(at, it)| take_encoded_pairs(it, &written[at])),
        _ => {}
    }
}

/// Format 1 has the result of each commit in the log. Checks that its release has it, and removes
/// it from `stored`.
fn take_past_commits(stored: &mut Value, state: &RolloutState) {
    let Some(delivery) = stored.pointer_mut("/followed/delivery").and_then(Value::as_object_mut) else { return };
    let promotion = delivery.remove("promotion").unwrap_or_default();
    let lists = delivery.iter_mut().filter(|(name, _)| ["log", "otherCommits"].contains(&name.as_str()));
    for change in lists.flat_map(|(_, list)| list.as_array_mut().unwrap()) {
        let release = || state.release_of(&CommitSha::new(change["commit"].as_str().unwrap())).unwrap();
        match change["state"].as_str().unwrap() {
            "Released" if scalars(&promotion).contains(&&change["commit"]) => {
                assert_eq!(json!(release().digest), promotion["version"]);
            }
            "Released" => assert!(release().outcome.went_live(), "{change}"),
            "RolledBack" => {
                assert!(json!(release().digest) == change["version"] && !release().outcome.went_live(), "{change}");
            }
            _ => continue,
        }
        *change = json!({"commit": change["commit"]});
    }
}

#[test]
fn each_field_of_the_stored_state_is_in_a_fixture() {
    let of_empty_state = unset_fields(&[RolloutState::default()]);
    assert!(of_empty_state.contains(&"RolloutState.followed".to_owned()));
    assert!(of_empty_state.contains(&"StepTimers.suspended".to_owned()));

    let states = Vec::from_iter(stored_states().iter().map(read));
    assert_eq!(unset_fields(&states), NEVER_STORED, "store each new field in a fixture of this version");
}

#[test]
fn each_stored_state_is_read_whole() {
    for mut stored in stored_states() {
        let read_state = read(&stored);
        let written = read_state.to_status();
        if stored["formatVersion"].is_null() {
            take_past_commits(&mut stored, &read_state);
            // Format 2 has these values under other names.
            for path in ["/followed", "/active/routing"] {
                let Some(moved) = stored.pointer_mut(path) else { continue };
                let migrated = written.pointer(path).unwrap();
                let lost = Vec::from_iter(scalars(moved).into_iter().filter(|it| !scalars(migrated).contains(it)));
                assert!(lost.iter().all(|value| value.is_boolean()), "{path} has lost {lost:?}");
                *moved = migrated.clone();
            }
            take_encoded_pairs(&mut stored, &written);
        }
        assert!(includes(&written, &stored), "stored: {stored}\nwritten: {written}");
    }
}

//! Candidates with invalid packs. `tests/scenarios/invalid-pack-*` shows whole rollouts.

use std::sync::Arc;

use serde_json::json;

use super::Bench;
use crate::needed_pack_contents;
use serin_api::names::IGNORE_ANNOTATION;
use serin_base::object::{Kind, Object, ObjectKey};

const VALID: &str = r#"{"id": "p", "name": "P", "version": "1.0.0", "template_engine": {"version": "v1", "syntax": "x"},
    "prompts": {"default": {"id": "default", "name": "D", "version": "1.0.0", "system_template": "Help."}}}"#;

fn set_contents(bench: &mut Bench, stable: &str, candidate: &str) {
    let content = |(version, text): (&str, &str)| {
        let mut object = Object::bare(&ObjectKey::new(Kind::CONFIG_MAP, "prod", format!("content-{version}")));
        object.set(&["data", "pack.json"], text);
        Arc::new(object)
    };
    bench.world.references.pack_contents = [("1.0.0", stable), ("2.0.0", candidate)].map(content).into();
}

fn with_contents(stable: &str, candidate: &str) -> Bench {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}, {"pause": {}}], "trafficRouting": {}}));
    set_contents(&mut bench, stable, candidate);
    bench
}

fn is_rolling_out(bench: &mut Bench) -> bool {
    bench.run();
    bench.state().active.is_some()
}

#[test]
fn only_the_annotation_in_git_lets_an_invalid_candidate_start() {
    let mut bench = with_contents(VALID, "{");
    assert!(!is_rolling_out(&mut bench));
    assert_eq!(bench.condition("RolloutActive").1, "CandidateNotStarted");
    Arc::make_mut(&mut bench.world.agent).set(&["metadata", "annotations", IGNORE_ANNOTATION], "invalid-pack");
    assert!(!is_rolling_out(&mut bench));
    bench.annotate(IGNORE_ANNOTATION, "long-window, invalid-pack");
    assert!(is_rolling_out(&mut bench));
}

#[test]
fn a_candidate_starts_beside_an_invalid_stable_pack_and_with_other_frameworks() {
    assert!(is_rolling_out(&mut with_contents("{}", "{")));
    assert!(is_rolling_out(&mut with_contents("{}", VALID)));
    let mut bench = with_contents(VALID, "{");
    bench.push(|spec| spec["framework"] = json!({"type": "custom", "image": "own"}));
    assert!(is_rolling_out(&mut bench));
}

#[test]
fn a_rollout_goes_on_if_its_pack_becomes_invalid() {
    let mut bench = with_contents(VALID, VALID);
    assert!(is_rolling_out(&mut bench));
    set_contents(&mut bench, VALID, "{");
    assert!(is_rolling_out(&mut bench));
    assert_eq!(bench.wanted(), (Some(2), Some(2)));
}

#[test]
fn only_the_packs_of_stable_and_of_versions_that_can_start_are_read() {
    let needed =
        |bench: &Bench| needed_pack_contents(&bench.world.agent, &bench.state(), &bench.world.references.packs).len();
    let mut bench = with_contents(VALID, VALID);
    assert_eq!(needed(&bench), 2);
    bench.run();
    assert_eq!(needed(&bench), 0);
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 50}], "trigger": {"promptPackChannel": "stable"}}));
    assert_eq!(needed(&bench), 3);
    bench.world.references.packs.truncate(1);
    assert_eq!(needed(&bench), 1);
}

#[test]
fn a_stable_version_with_an_invalid_pack_is_degraded_and_a_valid_candidate_can_replace_it() {
    let mut bench = with_contents("{", VALID);
    assert!(is_rolling_out(&mut bench));
    bench.push(|spec| spec["rollout"]["candidate"] = serde_json::Value::Null);
    bench.run();
    assert_eq!(bench.condition("PromptPackReady"), ("False".into(), "PromptPackInvalid".into()));
    assert_eq!(bench.status("/phase"), "Running");
    bench.annotate(IGNORE_ANNOTATION, "invalid-pack");
    bench.run();
    assert_eq!(bench.condition("PromptPackReady"), ("True".into(), "PromptPackFound".into()));
}

use serde_json::{Value, json};

use super::Bench;
use crate::facts::Fact;
use serin_manifest::decision::Outcome;

fn with_pause() -> Bench {
    Bench::with_candidate(json!({"steps": [{"setWeight": 50}, {"pause": {}}], "trafficRouting": {}}))
}

fn set_spec(bench: &mut Bench, version: &str) {
    bench.push(|spec| spec["promptPackRef"]["version"] = version.into());
}

#[test]
fn a_candidate_that_a_person_promoted_is_removed_and_never_starts_again() {
    let mut bench = with_pause();
    bench.run();
    set_spec(&mut bench, "2.0.0");
    let decision = bench.run().decision.unwrap();
    assert_eq!((&decision.outcome, &decision.rollout), (&Outcome::Settled, &None));
    // The spec changes before the commit with the removal is pushed.
    set_spec(&mut bench, "3.0.0");
    let decision = bench.run().decision.unwrap();
    assert_eq!(decision.outcome, Outcome::Settled);
    assert!(bench.message().contains("the spec already had pack 2.0.0"), "{}", bench.message());
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 1);

    bench.land(&decision);
    assert_eq!(bench.run().decision, None);
    assert_eq!(bench.state().settled, None);
    // A person adds the candidate again.
    bench.push(|spec| spec["rollout"]["candidate"] = json!({"promptPackRef": {"name": "pack", "version": "2.0.0"}}));
    bench.run();
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 2);
}

#[test]
fn a_candidate_that_was_edited_to_match_the_spec_is_removed() {
    let mut bench = with_pause();
    bench.run();
    bench.push(|spec| spec["rollout"]["candidate"]["promptPackRef"]["version"] = "1.0.0".into());
    let decision = bench.run().decision.unwrap();
    assert_eq!(decision.outcome, Outcome::Settled);
    set_spec(&mut bench, "3.0.0");
    assert_eq!(bench.run().decision.unwrap().outcome, Outcome::Settled);
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 1);
}

#[test]
fn a_settled_candidate_does_not_start_if_the_spec_gets_other_providers() {
    let mut bench = with_pause();
    bench.run();
    set_spec(&mut bench, "2.0.0");
    bench.run();
    bench.push(|spec| {
        spec["promptPackRef"]["version"] = "3.0.0".into();
        spec["providers"] = json!([{"name": "default", "providerRef": {"name": "claude"}}]);
    });
    assert_eq!(bench.run().decision.unwrap().outcome, Outcome::Settled);
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 1);
}

#[test]
fn a_candidate_that_follows_a_track_stays_for_the_next_version() {
    let mut bench = with_pause();
    bench.push(|spec| spec["promptPackRef"] = json!({"name": "pack", "version": "3.0.0"}));
    bench.push(|spec| spec["rollout"]["candidate"] = json!({"promptPackRef": {"name": "pack", "track": "stable"}}));
    assert_eq!(bench.run().decision, None);
    bench.world.references.packs.push(super::pack("4.0.0"));
    bench.run();
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 1);
}

#[test]
fn the_candidate_of_an_agent_applied_by_hand_is_removed_too() {
    let mut bench = with_pause().by_hand();
    bench.edit_spec(|spec| spec["promptPackRef"]["version"] = "2.0.0".into());
    bench.run();
    assert_eq!(bench.world.agent.at("/spec/rollout/candidate").unwrap_or(&Value::Null), &Value::Null);
}

//! Invalid values anywhere in the input cause no panic.

use std::sync::Arc;

use serde_json::{Value, json};

use super::Bench;
use crate::RolloutState;
use crate::engine::evaluate;
use crate::input::world::World;
use serin_base::object::{Kind, Object};

/// The JSON pointer of each field in a value.
fn places(value: &Value, path: &str, found: &mut Vec<String>) {
    found.push(path.to_owned());
    match value {
        Value::Object(fields) => {
            // The engine does not read these.
            for (name, value) in
                fields.iter().filter(|(name, _)| !["managedFields", "template"].contains(&name.as_str()))
            {
                places(value, &format!("{path}/{}", name.replace('~', "~0").replace('/', "~1")), found);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                places(item, &format!("{path}/{index}"), found);
            }
        }
        _ => {}
    }
}

fn invalid_values() -> [Value; 5] {
    [Value::Null, json!(u32::MAX), json!(u64::MAX), json!("9999-12-30T22:00:00.999999999Z"), json!([null, {}])]
}

/// The value with each field replaced by each invalid value.
fn spoiled(value: &Value) -> impl Iterator<Item = (String, Value)> {
    let mut found = Vec::new();
    places(value, "", &mut found);
    let whole = value.clone();
    found.into_iter().filter(|place| !place.is_empty()).flat_map(move |place| {
        let whole = whole.clone();
        invalid_values().into_iter().map(move |value| {
            let mut spoiled = whole.clone();
            let text = format!("{place} = {value}");
            *spoiled.pointer_mut(&place).unwrap() = value;
            (text, spoiled)
        })
    })
}

fn in_each_phase() -> [Bench; 3] {
    let paused = || {
        let mut bench = Bench::with_candidate(json!({
            "steps": [{"setWeight": 50}, {"pause": {"duration": "1h"}}, {"setWeight": 100}],
            "trafficRouting": {},
            "rollback": {"mode": "automatic", "cooldown": "5m"},
        }));
        bench.run();
        bench
    };
    let mut promoting = paused();
    promoting.advance(3_600);
    let decision = promoting.run().decision.unwrap();
    promoting.land(&decision);
    promoting.settle();
    let mut back = paused();
    back.pods("support-canary", 2, 1);
    back.settle();
    back.advance(601);
    back.settle();
    [paused(), promoting, back]
}

#[test]
#[ignore = "slow"]
fn an_invalid_recorded_state_causes_no_panic() {
    for bench in in_each_phase() {
        let index = bench.world.live.iter().position(|live| live.is_of(&Kind::AGENT_ROLLOUT)).unwrap();
        for (text, state) in spoiled(bench.world.live[index].at("/status").unwrap()) {
            let mut world = bench.world.clone();
            Arc::make_mut(&mut world.live[index]).set(&["status"], state);
            let Ok(state) = RolloutState::read(&world.agent, Some(&world.live[index])) else { continue };
            assert_no_panic(&World { state, ..world }, &bench, &text);
        }
    }
}

#[test]
#[ignore = "slow"]
fn invalid_specs_statuses_and_deployments_cause_no_panic() {
    let [bench, ..] = in_each_phase();
    for part in ["spec", "status"] {
        for (text, value) in spoiled(bench.world.agent.at(&format!("/{part}")).unwrap()) {
            let mut world = bench.world.clone();
            Arc::make_mut(&mut world.agent).set(&[part], value);
            assert_no_panic(&world, &bench, &text);
        }
    }
    let deployments = bench.world.live.iter().enumerate().filter(|(_, live)| live.key().kind == Kind::DEPLOYMENT);
    for (index, live) in deployments {
        for (text, live) in spoiled(&Value::Object(live.fields().clone())) {
            let Ok(object) = Object::from_value(live) else { continue };
            let mut world = bench.world.clone();
            world.live[index] = Arc::new(object);
            assert_no_panic(&world, &bench, &text);
        }
    }
}

fn assert_no_panic(world: &World, bench: &Bench, what: &str) {
    let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| evaluate(world, bench.now)));
    assert!(outcome.is_ok(), "{what}");
}

use serde_json::json;

use super::*;
use crate::state::StableVersion;
use serin_base::object::{Kind, ObjectKey};
use serin_measurement::pairwise::PairwiseResult;

const AT: &str = "2026-01-01T00:00:00Z";

fn read(status: &Value) -> Result<RolloutState, FormatError> {
    read_status(status, &Object::bare(&ObjectKey::new(Kind::AGENT_RUNTIME, "shop", "bot")))
}

fn with_routing(routing: &Value) -> Value {
    let candidate = json!({"digest": "a", "title": "bot:2", "version": "bot:2"});
    json!({"active": {
        "id": "r", "startedAt": AT, "candidate": candidate, "stable": "b", "steps": [], "routing": routing,
        "phase": "Promoting",
    }})
}

#[test]
fn no_invalid_part_of_a_state_becomes_a_default() {
    for version in [json!({}), json!({"formatVersion": FORMAT_VERSION})] {
        for (field, value) in [
            ("startedRollouts", json!("many")),
            ("pods", json!({"room": "some"})),
            ("gateway", json!({"known": 1})),
            ("followed", json!({"delivery": 1})),
            ("proven", json!([{"release": 1}])),
            ("lastResult", json!({"rollout": "r", "candidate": "c", "at": AT, "rolledBack": "Later"})),
        ] {
            let mut status = version.clone();
            status[field] = value;
            let error = read(&status).unwrap_err();
            assert!(matches!(&error, FormatError::Invalid(why) if why.starts_with(field)), "{status}: {error}");
        }
    }
}

#[test]
fn a_newer_format_is_refused() {
    let newer = FORMAT_VERSION + 1;
    assert_eq!(read(&json!({"formatVersion": newer})), Err(FormatError::Newer(newer)));
    assert_eq!(read_document::<StableVersion>(format!("version: {newer}").as_bytes()), Err(FormatError::Newer(newer)));
    for version in [json!(0), json!("2"), json!(-1)] {
        assert!(matches!(read(&json!({"formatVersion": version})), Err(FormatError::Invalid(_))), "{version}");
    }
}

#[test]
fn the_short_forms_of_routes_are_migrated() {
    for (routing, mode, bypasses_service) in [
        (json!("mesh"), "mesh", false),
        (
            json!({"external": serin_api::IstioRouting::read(&json!({"virtualService": {"name": "web"}}))}),
            "external",
            false,
        ),
        (json!({"gateway": {"httpRoute": "web"}}), "gateway", true),
        (json!("replicaWeighted"), "replicaWeighted", false),
    ] {
        let state = read(&with_routing(&routing)).unwrap();
        let migrated = state.routing().unwrap();
        assert_eq!((migrated.mode(), migrated.bypasses_service()), (Some(mode), bypasses_service));
        assert_eq!(migrated.settings::<Value>(mode).unwrap_or_default(), routing[mode]);
    }
}

#[test]
fn a_state_whose_version_an_earlier_crd_has_pruned_is_the_same() {
    let mut earlier = with_routing(&json!("mesh"));
    earlier["followed"] = json!({"digest": "a", "commit": "b", "stable": "c", "isReverted": true});
    let state = read(&earlier).unwrap();
    let mut pruned = state.to_status();
    pruned.as_object_mut().unwrap().remove("formatVersion").unwrap();
    assert_eq!(read(&pruned).unwrap(), state);
}

#[test]
fn each_pairwise_result_is_decoded_from_its_score() {
    for total in [1_u32, 7, 60, 499] {
        for wins in 0..=total {
            let losses = (total - wins) / 3;
            let score = 0.5 + (f64::from(wins) - f64::from(losses)) / f64::from(2 * total);
            let failed = json!([{"case": "a", "assertion": "stable is better", "stable": "passed"}]);
            let cases = json!({"total": total, "passed": total - losses, "failed": failed});
            let taken = json!({"at": AT, "value": (score * 1e4).round() / 1e4, "passed": true, "cases": cases});
            let record = json!({
                "name": "m", "query": "q", "condition": "not worse than stable", "passed": 1, "failed": 0, "last": [taken],
            });
            let metric = json!({"template": {"uid": "u"}, "record": record});
            let state = read(&json!({"background": {"since": AT, "metrics": [metric]}})).unwrap();
            let result = state.background.unwrap().records().find_map(PairwiseResult::of).unwrap();
            assert_eq!((result.tally.wins, result.tally.losses, result.tally.total()), (wins, losses, total));
            assert!(result.cases[0].is_lost());
        }
    }
}

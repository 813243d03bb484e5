use std::collections::BTreeMap;

use serde_json::json;

use super::*;

const RUNS: u32 = 2000;

fn rule(condition: &str, verdict: Value) -> Result<VerdictRule, String> {
    let (mut reader, query) = (SpecReader::default(), MetricQuery::ArenaEval { evaluation: "a".to_owned() });
    let rule = reader.verdict("m", &json!({"verdict": verdict}), &SuccessCondition::parse(condition).unwrap(), &query);
    reader.errors.first().map_or_else(|| Ok(rule.unwrap()), |error| Err(error.to_string()))
}

/// Numbers from 0 to 1, by SplitMix64.
fn random(mut state: u64) -> impl FnMut() -> f64 {
    move || {
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) >> 11) as f64 / (1_u64 << 53) as f64
    }
}

/// The percentages of the runs that pass and that fail, with a look after each score of 0 or 1.
fn percentages(rule: &VerdictRule, true_mean: f64) -> (f64, f64) {
    let (mut random, mut ends) = (random(34), BTreeMap::<_, f64>::new());
    for _ in 0..RUNS {
        let mut ones = 0.0;
        let look = |count: u32| {
            ones += f64::from(random() < true_mean);
            rule.weigh(&Samples::of_share(ones / f64::from(count), count.into()).unwrap(), None).unwrap().standing
        };
        let end = (1..).map(look).find(|standing| !standing.is_open()).unwrap();
        *ends.entry(format!("{end:?}")).or_default() += 100.0 / f64::from(RUNS);
    }
    (ends.remove("Passed").unwrap_or(0.0), ends.remove("Failed").unwrap_or(0.0))
}

#[test]
fn chance_rarely_decides_although_each_score_is_looked_at() {
    let rule = rule("result[0] >= 0.8", json!({})).unwrap();
    let [at_threshold, good, bad] = [0.8, 0.9, 0.6].map(|mean| percentages(&rule, mean));
    println!("passed and failed in percent: {at_threshold:.2?} at 0.8, {good:.2?} at 0.9, {bad:.2?} at 0.6");
    assert!(at_threshold.0 <= 5.0 && at_threshold.1 <= 5.0, "{at_threshold:?}");
    assert!(good.0 > 90.0 && good.1 < 1.0, "{good:?}");
    assert!(bad.1 > 99.0, "{bad:?}");
}

#[test]
fn rare_events_are_judged_against_an_upper_limit() {
    let rule = rule("result[0] <= 0.01", json!({"maxSamples": 1000})).unwrap();
    let (passed, failed) = percentages(&rule, 0.01);
    assert!(passed <= 5.0 && failed <= 5.0, "{passed} {failed}");
    let standing = |mean, total| rule.weigh(&Samples::of_share(mean, total).unwrap(), None).unwrap().standing;
    assert_eq!(standing(0.0, 50.0), Standing::LeansToPass);
    assert_eq!(standing(0.02, 50.0), Standing::LeansToFail);
    assert_eq!(standing(0.01, 1e12), Standing::Held);
    assert_eq!(standing(0.009, 1e12), Standing::Passed);
    assert_eq!(standing(0.011, 1e12), Standing::Failed);
}

#[test]
fn scores_that_vary_little_decide_sooner_than_zeros_and_ones() {
    let rule = rule("result[0] > 0.8", json!({})).unwrap();
    let standing = |samples: Option<Samples>| rule.weigh(&samples.unwrap(), None).unwrap().standing;
    assert_eq!(standing(Samples::of_scores([0.85; 100])), Standing::Passed);
    assert_eq!(standing(Samples::of_share(0.85, 100.0)), Standing::LeansToPass);
    assert_eq!(Samples::of_scores([0.5, 9.0]), None);
    assert_eq!(rule.weigh(&Samples::default(), None), None);
}

#[test]
fn the_estimates_are_for_half_and_twice_the_allowed_failures() {
    let estimates = |condition| {
        let rule = rule(condition, json!({})).unwrap();
        [rule.good_mean(), rule.bad_mean()].map(|mean| (rounded(mean), rule.samples_needed(mean)))
    };
    assert_eq!(estimates("result[0] >= 0.8"), [(0.9, 112), (0.6, 40)]);
    assert_eq!(estimates("result[0] < 0.2"), [(0.1, 112), (0.4, 40)]);
    assert_eq!(estimates("result[0] >= 0.2").map(|(mean, _)| mean), [0.6, 0.1]);
}

#[test]
fn a_rule_that_cannot_decide_is_refused() {
    for (condition, verdict, field) in [
        ("result[0] == 0.5", json!({}), "m.successCondition"),
        ("result[0] >= 1", json!({}), "m.successCondition"),
        ("result[0] > 0", json!({}), "m.successCondition"),
        ("result[0] > 0.5", json!({"confidence": 95}), "m.verdict.confidence"),
        ("result[0] > 0.5", json!({"maxSamples": 10_001}), "m.verdict.maxSamples"),
        ("result[0] > 0.5", json!({"onUndecided": "wait"}), "m.verdict.onUndecided"),
    ] {
        let error = rule(condition, verdict).unwrap_err();
        assert!(error.starts_with(field), "{error}");
    }
}

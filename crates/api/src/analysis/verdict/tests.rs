use std::collections::BTreeMap;

use serde_json::json;

use super::comparison::PairCounts;
use super::*;

const RUNS: u32 = 2000;

fn rule(condition: &str, verdict: Value) -> Result<VerdictRule, String> {
    let (mut reader, mut query) = (SpecReader::default(), MetricQuery::ArenaEval { evaluation: "a".to_owned() });
    let rule =
        reader.verdict("m", &json!({"verdict": verdict}), &SuccessCondition::parse(condition).unwrap(), &mut query);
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
#[ignore = "slow"]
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
        ("result[0] > 0.5", json!({"compareWithStable": {"margin": 0}}), "m.verdict.compareWithStable.margin"),
        ("result[0] > 0.5", json!({"compareWithStable": {"margin": 10}}), "m.verdict.compareWithStable.margin"),
    ] {
        let error = rule(condition, verdict).unwrap_err();
        assert!(error.starts_with(field), "{error}");
    }
}

#[test]
fn the_bets_on_two_versions_have_the_reference_values() {
    for (high, low, lead, expected) in
        [((450.0, 500.0), (4050.0, 4500.0), -0.05_f64, 6.268), ((810.0, 900.0), (80.0, 100.0), 0.0, 3.266)]
    {
        let [high, low] = [high, low].map(|(ones, total)| Samples::of_share(ones / total, total).unwrap());
        let found = betting::minimum(betting::joint_capital(&high, &low, lead), -lead, 1.0).exp();
        assert!((found - expected).abs() < 0.001, "{found}");
        assert!(
            high.show_ahead(&low, lead, 1.0 / (expected - 0.01))
                && !high.show_ahead(&low, lead, 1.0 / (expected + 0.01))
        );
    }
}

/// The percentages of the comparisons that pass and that fail, with a look after each sample of the
/// candidate. Stable has the true mean 0.9, and in live traffic four samples for each of them. The
/// samples in `outage` fail for both versions.
fn compared(is_paired: bool, mean: f64, outage: std::ops::Range<u32>) -> (f64, f64) {
    let rule = rule("result[0] >= 0.8", json!({"compareWithStable": {}, "maxSamples": 600})).unwrap();
    let (mut random, mut ends) = (random(50), BTreeMap::<_, f64>::new());
    for _ in 0..RUNS {
        let (mut pairs, mut others) = (PairCounts::default(), 0);
        let look = |count: u32| {
            let mut passes = |mean| random() < mean && !outage.contains(&count);
            pairs = pairs.and(PairCounts::of_case([passes(mean), passes(0.9)]));
            others += (0..3).filter(|_| passes(0.9)).count() as u32;
            let share =
                |ones: u32, total: u32| Samples::of_share(f64::from(ones) / f64::from(total), total.into()).unwrap();
            let live = ComparedSamples::Live {
                candidate: share(pairs.candidate, count),
                stable: share(pairs.stable + others, 4 * count),
            };
            rule.compare(&if is_paired { ComparedSamples::Paired(pairs) } else { live }, None).unwrap().standing
        };
        let end = (1..).map(look).find(|standing| !standing.is_open()).unwrap();
        *ends.entry(format!("{end:?}")).or_default() += 100.0 / f64::from(RUNS);
    }
    (ends.remove("Passed").unwrap_or(0.0), ends.remove("Failed").unwrap_or(0.0))
}

#[test]
#[ignore = "looks at millions of samples"]
fn at_scale_chance_and_outages_rarely_decide_a_comparison() {
    for is_paired in [false, true] {
        let ends = [(0.9, 0..0), (0.8, 0..0), (0.7, 0..0), (0.9, 20..60), (0.6, 1..60)];
        let ends = ends.map(|(mean, outage)| compared(is_paired, mean, outage));
        println!("paired: {is_paired}; passed and failed in percent: {ends:.2?}");
        let [equal, at_margin, worse, in_outage, broken_in_outage] = ends;
        assert!(equal.0 > 90.0 && equal.1 <= 5.0, "{equal:?}");
        assert!(at_margin.0 <= 5.0 && worse.1 > 99.0, "{at_margin:?} {worse:?}");
        assert!(in_outage.0 > 85.0 && in_outage.1 < 1.0, "{in_outage:?}");
        assert!(broken_in_outage.0 < 1.0, "{broken_in_outage:?}");
    }
}

#[test]
fn a_comparison_follows_the_direction_of_its_condition_and_passes_nobody_while_both_miss_it() {
    let rule = rule(
        "result[0] <= 0.05",
        json!({"compareWithStable": {"margin": 0.02}, "maxSamples": 9000, "onUndecided": "fail"}),
    )
    .unwrap();
    let standing = |means: [f64; 2], total| {
        let [candidate, stable] = means.map(|mean| Samples::of_share(mean, total).unwrap());
        rule.compare(&ComparedSamples::Live { candidate, stable }, None).unwrap().standing
    };
    assert_eq!(standing([0.01, 0.01], 5000.0), Standing::Passed);
    assert_eq!(standing([0.01, 0.5], 5000.0), Standing::Passed);
    assert_eq!(standing([0.045, 0.01], 5000.0), Standing::Failed);
    assert_eq!(standing([0.9, 0.5], 5000.0), Standing::Failed);
    assert_eq!([5000.0, 9000.0].map(|total| standing([1.0, 1.0], total)), [Standing::LeansToFail, Standing::Held]);
    assert_eq!(
        rule.requirement(&SuccessCondition::parse("result[0] <= 0.05").unwrap()).to_string(),
        "result[0] <= stable + 0.02"
    );
}

/// The percentage of equal candidates that fail, if each version always gives the same answer to a
/// case. Each has passed a random nine tenths of all questions. With `is_tied`, both pass equally
/// many of the `cases`.
fn failures_with_repeatable_answers(cases: usize, is_tied: bool) -> f64 {
    let rule = rule("result[0] >= 0.8", json!({"compareWithStable": {}, "maxSamples": 600})).unwrap();
    let (mut random, mut runs, mut failed) = (random(67), 0, 0);
    while runs < RUNS {
        let results = Vec::from_iter((0..cases).map(|_| PairCounts::of_case([random() < 0.9, random() < 0.9])));
        let (all, mut drawn) = (results.iter().copied().reduce(PairCounts::and).unwrap(), PairCounts::default());
        if is_tied && all.candidate != all.stable {
            continue;
        }
        let look = || {
            drawn = (0..20).map(|_| results[(random() * cases as f64) as usize]).fold(drawn, PairCounts::and);
            rule.compare(&ComparedSamples::Paired(drawn), None).unwrap().standing
        };
        failed += u32::from(std::iter::repeat_with(look).find(|it| !it.is_open()) == Some(Standing::Failed));
        runs += 1;
    }
    100.0 * f64::from(failed) / f64::from(RUNS)
}

#[test]
fn with_repeatable_answers_the_confidence_holds_only_for_the_cases_themselves() {
    let [tied, any] = [true, false].map(|it| [20, 60, 300].map(|cases| failures_with_repeatable_answers(cases, it)));
    println!("failed in percent with 20, 60 and 300 cases: {tied:.2?} if tied on them, {any:.2?} otherwise");
    assert!(tied.iter().all(|it| *it < 1.0) && any[0] > 5.0 && any[2] < 5.0, "{tied:?} {any:?}");
}

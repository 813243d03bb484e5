//! Verdicts with `compareWithStable`, in steps and in the background.

use parking_lot::Mutex;

use super::*;
use serin_api::analysis::MetricQuery;
use serin_base::ids::MetricValue;
use serin_measurement::request::MeasuredQuantity;
use serin_measurement::request::MeasuredValue;

const STEP: &str = "[{setWeight: 50}, {analysis: {templateName: quality}}]";

const BACKGROUND: &str = "    backgroundAnalysis: [{templateName: quality}]\n";

const SHARE: &str = "prometheus: {address: 'http://p', query: 'good{v=\"{{args.variant}}\"}[$__range]', \
    totalQuery: 'all{a=\"{{args.agent}}\",t=\"{{args.track}}\"}[$__range]'}";

const SCORES: &str =
    "web: {url: 'http://store', params: {of: '{{args.track}} {{args.since}}'}, jsonPath: mean, totalPath: count}";

const PROVIDERS: [&str; 4] =
    [SHARE, SCORES, "arenaEval: {evalDef: a}", "conversation: {tests: [{turns: [{message: hi}]}]}"];

/// A rollout with a metric that is compared.
struct Compared {
    test: AgentTest,
    /// Of the candidate and of stable. NaN is an error.
    means: Arc<Mutex<[f64; 2]>>,
    /// The `totalQuery` of each request to Prometheus.
    queries: Arc<Mutex<Vec<String>>>,
}

fn rollout(provider: &str, steps: &str, rest: &str, means: [f64; 2]) -> Compared {
    let mut test = AgentTest::alone(steps);
    let template = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: quality, namespace: prod}}\n\
         spec: {{metrics: [{{name: good, interval: 25s, successCondition: 'result[0] >= 0.8', \
         verdict: {{compareWithStable: {{}}, maxSamples: 600, onUndecided: fail}}, provider: {{{provider}}}}}]}}\n"
    );
    test.write("prod/quality.yaml", &template);
    test.run_for(60);
    let (means, queries) = (Arc::new(Mutex::new(means)), Arc::<Mutex<Vec<String>>>::default());
    let (current, asked) = (Arc::clone(&means), Arc::clone(&queries));
    test.metrics.set_script(Box::new(move |request| {
        if let MeasuredQuantity::Metric { query: MetricQuery::PrometheusShare { total, .. }, .. } = &request.quantity {
            asked.lock().push(total.clone());
        }
        let value = MetricValue::new(current.lock()[usize::from(request.target.metric == "good (stable)")]);
        Ok(MeasuredValue { value: value.ok_or("down")?, warnings: Vec::new() })
    }));
    test.edit(&format!("{}    trafficRouting: {{}}\n    rollback: {{mode: automatic}}\n{rest}", agent("2.0.0", steps)));
    Compared { test, means, queries }
}

fn last_message(test: &AgentTest) -> String {
    Vec::from_iter(test.repository.log(&test.branch).remove(0).message.split_whitespace()).join(" ")
}

/// Whether the status has `text` within 20 minutes.
fn shows(test: &mut AgentTest, text: &str) -> bool {
    (0..240).any(|_| {
        test.run_for(5);
        test.message().contains(text)
    })
}

#[test]
fn the_status_has_both_means() {
    let Compared { test, .. } = rollout(SHARE, STEP, "", [0.9, 0.95]);
    let progress =
        "40 samples, mean 0.9 (stable 0.95), leans towards passing (result[0] >= stable - 0.1; at most 600 samples)";
    assert_eq!(test.message(), format!("step 2: analysis quality: good: {progress}"));
}

#[test]
#[ignore = "slow"]
fn a_candidate_is_judged_by_stable_and_not_by_the_threshold_and_the_commit_has_both_means() {
    for provider in PROVIDERS {
        for (means, start, finding) in [
            ([0.95, 0.95], "promote", "mean 0.95 (stable 0.95), passed"),
            ([0.8, 1.0], "roll back", "good is worse than stable"),
            ([0.8, 1.0], "roll back", "mean 0.8 (stable 1), failed"),
        ] {
            let Compared { mut test, .. } = rollout(provider, STEP, "", means);
            test.restart();
            test.run_for(900);
            let message = last_message(&test);
            assert!(message.starts_with(start) && message.contains(finding), "{provider}: {message}");
            assert!(message.contains("good (stable)") && !message.contains("cases passed"), "{message}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn an_outage_of_both_versions_neither_rolls_back_nor_promotes() {
    for provider in PROVIDERS {
        for (steps, rest) in [(STEP, ""), ("[{setWeight: 50}]", BACKGROUND)] {
            let Compared { mut test, .. } = rollout(provider, steps, rest, [0.0, 0.0]);
            test.run_for(3600);
            assert!(test.message().contains("undecided (neither mean meets result[0] >= 0.8)"), "{}", test.message());
            assert_eq!((test.commits("promote"), test.commits("roll back")), (0, 0));
        }
    }
}

#[test]
fn in_the_background_a_good_candidate_is_promoted_after_an_outage_that_has_used_up_the_samples() {
    let Compared { mut test, means, .. } = rollout(SHARE, "[{setWeight: 50}]", BACKGROUND, [0.0, 0.0]);
    assert!(shows(&mut test, "580 samples, mean 0 (stable 0), undecided (neither mean meets"), "{}", test.message());
    assert!(shows(&mut test, "good: 20 samples"), "{}", test.message());
    *means.lock() = [0.95, 0.95];
    test.run_for(900);
    assert_eq!(test.promoted().0, 1);
}

#[test]
fn without_a_value_of_stable_both_queries_are_repeated() {
    let Compared { mut test, means, queries } = rollout(SHARE, STEP, "", [0.95, f64::NAN]);
    assert!(test.message().contains("good: stable: down"), "{}", test.message());
    let first = ["canary", "stable"].map(|track| format!("all{{a=\"agent\",t=\"{track}\"}}[25s]"));
    assert_eq!(queries.lock()[..2], first);
    assert!(
        queries.lock().chunks(2).all(|pair| pair[0].replace("canary", "stable") == pair[1]) && queries.lock().len() > 2
    );
    *means.lock() = [0.95, 0.95];
    test.run_for(900);
    assert_eq!(test.promoted().0, 1);
}

#[test]
fn in_the_background_the_counts_start_again_with_each_weight_and_decide_before_stable_loses_its_traffic() {
    let steps =
        "[{setWeight: 25}, {pause: {duration: 10m}}, {setWeight: 75}, {setWeight: 100}, {pause: {duration: 10m}}]";
    let Compared { mut test, queries, .. } = rollout(SHARE, steps, BACKGROUND, [0.95, 0.95]);
    assert!(shows(&mut test, "step 3: setWeight 75: good: 20 samples"), "{}", test.message());
    test.restart();
    test.run_for(300);
    assert!(test.message().starts_with("step 5: pause"), "{}", test.message());
    let asked = queries.lock().clone();
    assert_eq!(asked.iter().filter(|query| query.ends_with("\"stable\"}[25s]")).count(), 2, "{asked:?}");
    test.run_for(900);
    assert_eq!((test.promoted().0, queries.lock().len()), (1, asked.len()));
}

#[test]
fn a_comparison_without_traffic_of_stable_says_so() {
    let Compared { mut test, .. } = rollout(SHARE, "[{setWeight: 100}]", BACKGROUND, [0.95, 0.95]);
    test.run_for(300);
    assert!(test.message().contains("stable has no traffic to compare with"), "{}", test.message());
}

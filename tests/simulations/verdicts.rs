//! Metrics with a `verdict`, in steps and in the background.

use parking_lot::Mutex;

use super::*;
use serin_api::analysis::MetricQuery;
use serin_base::ids::MetricValue;
use serin_measurement::request::MeasuredQuantity;
use serin_measurement::request::MeasuredValue;

const STEP: &str = "[{setWeight: 50}, {analysis: {templateName: quality}}]";

const AUTOMATIC: &str = "    rollback: {mode: automatic}\n";

const SHARE: &str = "prometheus: {address: 'http://p', query: 'good[$__range]', totalQuery: 'all[$__range]'}";

const CONVERSATION: &str = "conversation: {tests: [{turns: [{message: hi}]}]}";

/// A rollout whose samples have the mean `mean`. Returns the range or the draws of each
/// measurement.
fn rollout(provider: &str, verdict: &str, steps: &str, rest: &str, mean: f64) -> (AgentTest, Arc<Mutex<Vec<String>>>) {
    let mut test = AgentTest::alone(steps);
    let template = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: quality, namespace: prod}}\n\
         spec: {{metrics: [{{name: good, interval: 25s, successCondition: 'result[0] >= 0.8', verdict: {{{verdict}}}, \
         provider: {{{provider}}}}}]}}\n"
    );
    test.write("prod/quality.yaml", &template);
    test.run_for(60);
    let log = Arc::<Mutex<Vec<String>>>::default();
    let asked = Arc::clone(&log);
    test.metrics.set_script(Box::new(move |request| {
        asked.lock().push(match &request.quantity {
            MeasuredQuantity::Metric { query: MetricQuery::PrometheusShare { total, .. }, .. } => total.clone(),
            MeasuredQuantity::Conversations(conversations) => conversations.draws.unwrap().to_string(),
            _ => String::new(),
        });
        Ok(MeasuredValue { value: MetricValue::new(mean).unwrap(), warnings: Vec::new() })
    }));
    test.edit(&format!("{}    trafficRouting: {{}}\n{rest}", agent("2.0.0", steps)));
    (test, log)
}

fn last_message(test: &AgentTest) -> String {
    test.repository.log(&test.branch).remove(0).message.replace("\n  ", " ")
}

#[test]
fn a_share_counts_since_the_start_of_its_step_also_after_a_restart() {
    let (mut test, log) = rollout(SHARE, "", STEP, AUTOMATIC, 0.9);
    let progress = "good: 40 samples, mean 0.9, leans towards passing (result[0] >= 0.8; at most 300 samples)";
    assert_eq!(test.message(), format!("step 2: analysis quality: {progress}"));
    test.restart();
    test.run_for(600);
    assert_eq!(*log.lock(), [25, 50, 75, 100, 125, 150].map(|seconds| format!("all[{seconds}s]")));
    assert!(last_message(&test).contains("- good: 120 samples, mean 0.9, passed."), "{}", last_message(&test));
    assert_eq!(test.promoted().0, 1);
}

#[test]
fn the_samples_of_conversations_add_up_and_end_at_the_limit() {
    for (rule, commit) in [("pass", "promote"), ("fail", "roll back")] {
        let (mut test, log) =
            rollout(CONVERSATION, &format!("maxSamples: 50, onUndecided: {rule}"), STEP, AUTOMATIC, 0.8);
        test.run_for(600);
        assert_eq!(*log.lock(), ["20", "20", "10"]);
        let message = last_message(&test);
        assert!(message.starts_with(commit) && message.contains("50 samples, mean 0.8, undecided"), "{message}");
    }
}

#[test]
fn an_undecided_step_waits_until_a_person_resumes_it() {
    let (mut test, log) = rollout("arenaEval: {evalDef: a}", "maxSamples: 40", STEP, AUTOMATIC, 0.82);
    test.run_for(3600);
    let message = test.message();
    assert!(
        message.contains("good: 40 samples, mean 0.82, undecided (result[0] >= 0.8); to go on, run `serin resume`"),
        "{message}"
    );
    assert_eq!((log.lock().len(), test.health().0), (2, AgentHealth::Paused));
    test.resume(&AgentKey::new("prod", "agent")).unwrap();
    test.run_for(120);
    assert_eq!(test.promoted().0, 1);
}

#[test]
fn a_failed_verdict_is_not_tried_again_until_it_passes() {
    let (mut test, log) = rollout(SHARE, "", STEP, "", 0.6);
    test.run_for(3600);
    assert!(test.message().contains("40 samples, mean 0.6, failed; to measure again, change"), "{}", test.message());
    assert_eq!(log.lock().len(), 2);
}

#[test]
fn in_the_background_a_promotion_waits_for_the_verdict() {
    let rest = format!("{AUTOMATIC}    backgroundAnalysis: [{{templateName: quality}}]\n");
    for provider in [SHARE, CONVERSATION] {
        for (mean, commits) in [(0.9, (1, 0)), (0.65, (0, 1)), (0.8, (0, 0))] {
            let (mut test, log) = rollout(provider, "", STEPS, &rest, mean);
            assert!(test.message().starts_with("all steps completed: good: ") || mean < 0.8, "{}", test.message());
            test.run_for(900);
            assert_eq!((test.commits("promote"), test.commits("roll back")), commits, "{provider} {mean}");
            assert_eq!(test.message().contains("to go on, run `serin promote`"), commits == (0, 0));
            assert!(provider == SHARE || log.lock().len() <= 15);
        }
    }
}

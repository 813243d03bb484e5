//! `backgroundAnalysis`, `initialDelay` and `dryRun`.

use parking_lot::Mutex;

use super::*;
use serin_base::ids::MetricValue;
use serin_measurement::request::MeasuredValue;

pub(super) const PAUSED: &str = "[{setWeight: 50}, {pause: {}}]";

/// When something was measured: the seconds since the push, the step, and the metric.
type Log = Arc<Mutex<Vec<(i64, usize, String)>>>;

/// A rollout with the template `quality`. A metric has the value that `value` returns for its name
/// and the number of the measurement; 1 passes.
pub(super) fn rollout(
    metrics: &[&str],
    steps: &str,
    background: &str,
    value: fn(&str, u32) -> Option<f64>,
) -> (AgentTest, Log) {
    let mut test = AgentTest::alone(steps);
    let metric = |fields: &&str| {
        format!(
            "{{{fields}, successCondition: 'result[0] == 1', provider: {{web: {{url: 'http://a/{{{{args.part}}}}'}}}}}}"
        )
    };
    let template = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: quality, namespace: prod}}\n\
         spec: {{args: [{{name: part, value: all}}], metrics: [{}]}}\n",
        metrics.iter().map(metric).collect::<Vec<_>>().join(", ")
    );
    test.write("prod/quality.yaml", &template);
    test.run_for(60);
    let (log, clock, start) = (Log::default(), Arc::clone(&test.clock), test.clock.now());
    let taken = Arc::clone(&log);
    test.metrics.set_script(Box::new(move |request| {
        let (run, metric) = (request.target.run.as_ref().unwrap(), &request.target.metric);
        taken.lock().push((clock.now().duration_since(start).as_secs(), run.step, metric.clone()));
        let value = value(metric, run.taken + 1).and_then(MetricValue::new).ok_or("no data")?;
        Ok(MeasuredValue { value, warnings: Vec::new() })
    }));
    let rest = format!(
        "    trafficRouting: {{}}\n    rollback: {{mode: automatic}}\n    backgroundAnalysis: [{background}]\n"
    );
    test.edit(&(agent("2.0.0", steps) + &rest));
    (test, log)
}

pub(super) const QUALITY: &str = "{templateName: quality}";

fn last_message(test: &AgentTest) -> String {
    test.repository.log(&test.branch).remove(0).message
}

#[test]
fn a_planned_measurement_is_not_taken_after_the_rollout() {
    let (mut test, taken) = rollout(&["name: errors, interval: 5m, count: 1"], PAUSED, QUALITY, |_, _| Some(1.0));
    test.run_for(60);
    test.push_candidate("", PAUSED);
    test.run_for(600);
    assert_eq!(taken.lock().len(), 1);
}

#[test]
fn the_commit_of_a_rollback_does_not_wait_for_the_pods_of_stable() {
    let steps = "[{setWeight: 100}, {pause: {}}]";
    let (mut test, _) =
        rollout(&["name: errors, interval: 10s, count: 1"], steps, QUALITY, |_, number| Some(f64::from(number < 10)));
    test.add_pod_fault(super::unstable_pods::STABLE, json!({"startsIn": 300}));
    test.seconds_until(|test| test.commits("roll back") == 1);
    assert_eq!((test.available("agent"), test.available("agent-canary")), (0, 2));
    test.run_for(320);
    assert!(test.message().starts_with("auto-rollback: analysis failed"), "{}", test.message());
    let status: AgentStatus = read_document(test.published("prod/agent/status.yaml").as_bytes()).unwrap();
    assert_eq!(status.last_outcome.unwrap().decision_commit, test.repository.tip(&test.branch));
}

#[test]
fn only_failures_among_the_last_measurements_count_and_the_state_stays_small() {
    let metric = "name: errors, interval: 10s, count: 4, failureLimit: 1";
    // Each fourth measurement fails, until two fail in a row.
    let (mut test, log) =
        rollout(&[metric], PAUSED, QUALITY, |_, number| Some(f64::from(number % 4 != 0 && number != 101)));
    let size =
        |test: &AgentTest| test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status").unwrap().to_string().len();
    let early = size(&test);
    test.restart();
    test.run_for(900);
    assert_eq!(test.commits("roll back"), 0);
    assert!(size(&test) < early + 20, "{early} bytes became {}", size(&test));
    test.run_for(120);
    assert_eq!(log.lock().len(), 101);
    let message = last_message(&test).replace("\n  ", " ");
    assert!(message.contains("errors does not meet result[0] == 1 in the background, in 2 of its last 4"), "{message}");
    assert!(message.lines().any(|line| line.starts_with("background") && line.contains("errors")), "{message}");
    assert_eq!(test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status/background"), None);
}

#[test]
fn a_step_and_two_analyses_in_the_background_can_use_one_template() {
    let background = format!("{QUALITY}, {{templateName: quality, args: [{{name: part, value: tools}}]}}");
    let steps = "[{setWeight: 50}, {analysis: {templateName: quality}}, {pause: {}}]";
    let (test, log) = rollout(&["name: errors, interval: 25s, count: 2"], steps, &background, |_, _| Some(1.0));
    let count = |step| log.lock().iter().filter(|taken| taken.1 == step).count();
    assert_eq!((count(0), count(2)), (6, 2));
    assert!(test.message().starts_with("step 3"), "{}", test.message());
}

#[test]
fn no_candidate_is_promoted_before_each_metric_has_a_measurement() {
    let metric = "name: errors, interval: 10s, count: 1, initialDelay: 5m";
    let (mut test, log) = rollout(&[metric], STEPS, QUALITY, |_, _| Some(1.0));
    assert_eq!(test.message(), "all steps completed: waiting for the first measurement of errors");
    test.run_for(300);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
    assert!(matches!(log.lock()[..], [(300..320, 0, _)]), "{log:?}");
}

#[test]
fn nothing_is_measured_before_the_first_traffic() {
    let steps = "[{setWeight: 0}, {pause: {duration: 2m}}, {setWeight: 50}, {pause: {}}]";
    let (mut test, log) = rollout(&["name: errors, interval: 10s, count: 1"], steps, QUALITY, |_, _| Some(1.0));
    test.run_for(120);
    assert!(matches!(log.lock()[0], (120.., 0, _)), "{log:?}");
}

#[test]
fn a_step_waits_for_initial_delay_and_only_reports_a_dry_run() {
    let metrics = [
        "name: errors, interval: 10s, count: 1, initialDelay: 2m",
        "name: tone, interval: 10s, count: 3, dryRun: true",
        "name: missing, interval: 10s, count: 3, dryRun: true",
    ];
    let value = |metric: &str, _| (metric != "missing").then_some(f64::from(metric == "errors"));
    let (mut test, log) = rollout(&metrics, "[{setWeight: 50}, {analysis: {templateName: quality}}]", "", value);
    assert_eq!(test.message(), "step 2: analysis quality");
    test.run_for(120);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
    assert!(log.lock().iter().all(|(seconds, _, metric)| metric != "errors" || *seconds >= 120), "{log:?}");
    assert!(last_message(&test).contains("tone: failed, and ignored because of dryRun"), "{}", last_message(&test));
}

#[test]
fn a_missing_template_holds_the_rollout() {
    let (test, _) = rollout(&["name: errors, interval: 10s, count: 1"], STEPS, "{templateName: other}", |_, _| None);
    assert!(test.message().contains("RolloutAnalysis \"other\" not found"), "{}", test.message());
    assert_eq!(test.promoted(), (0, "1.0.0".to_owned()));
}

#[test]
fn no_promotion_follows_a_failed_measurement() {
    let metric = "name: errors, interval: 10s, count: 3, failureLimit: 1, initialDelay: 10s";
    let (mut test, _) = rollout(&[metric], STEPS, QUALITY, |_, _| Some(0.0));
    test.run_for(120);
    assert_eq!((test.commits("promote"), test.commits("roll back")), (0, 1));

    let metric = "name: errors, interval: 10m, count: 3, failureLimit: 1";
    let (mut test, log) = rollout(&[metric], STEPS, QUALITY, |_, number| Some(f64::from(number > 1)));
    test.run_for(120);
    assert!(test.message().ends_with("errors that passes; the last one has failed"), "{}", test.message());
    test.run_for(600);
    assert_eq!((test.commits("promote"), log.lock().len()), (1, 2));
}

const TIMED: &str = "[{setWeight: 50}, {pause: {duration: 1h}}, {setWeight: 100}]";

#[test]
#[ignore = "slow"]
fn a_restart_is_no_problem_of_a_metric() {
    for value in [(|_, _| Some(1.0)) as fn(&str, u32) -> Option<f64>, |_, _| None] {
        let (mut test, _) = rollout(&["name: errors, interval: 1s, count: 1"], TIMED, QUALITY, value);
        test.run_for(60);
        test.assert_restart_keeps_wait();
    }
}

#[test]
fn a_pause_shows_the_metric_that_holds_the_next_step() {
    for (steps, next) in [(PAUSED, "promotion"), (TIMED, "step 3: setWeight 100")] {
        let two_values = |_: &str, number| (number < 3).then_some(1.0);
        let (mut test, _) = rollout(&["name: errors, interval: 10s, count: 1"], steps, QUALITY, two_values);
        test.run_for(60);
        let view = test.view();
        assert_eq!(view.measurement_problem(), Some("errors: no data"));
        assert_eq!(json!(view.next), json!({"what": format!("{next}, once all metrics have a value")}));
    }
}

//! `analysis` steps.

use super::*;
use crate::state::active::Phase;
use crate::status::report::RolloutReport;
use serin_api::analysis::several_series::SeveralSeries;
use serin_base::ids::{ClusterName, MetricValue};
use serin_manifest::decision::{RollbackReason, commit_message};
use serin_measurement::request::{MeasuredQuantity, MeasuredValue, Measurement};

/// A bench whose metrics can be measured.
struct AnalysisBench {
    bench: Bench,
    /// The result of each metric from now on. Other metrics get no answer.
    results: BTreeMap<&'static str, Result<f64, &'static str>>,
    /// How many measurements were requested.
    taken: usize,
    /// The warnings of each value from now on.
    warnings: Vec<String>,
}

impl AnalysisBench {
    /// A candidate at an analysis with two metrics. `errors` is measured five times, and two of
    /// them may fail.
    fn new(mode: &str) -> Self {
        let steps = json!([{"setWeight": 50}, {"analysis": {"templateName": "quality"}}, {"setWeight": 100}]);
        let rollout = json!({"steps": steps, "trafficRouting": {}, "rollback": {"mode": mode}});
        let mut bench = Bench::with_candidate(rollout);
        bench.world.analysis.templates = Some(template("result[0] <= 0.05"));
        bench.run();
        let results = [("errors", Ok(0.01)), ("score", Ok(0.9))].into();
        Self { bench, results, taken: 0, warnings: Vec::new() }
    }

    /// Answers all requests until nothing changes.
    fn settle(&mut self) -> RolloutReport {
        for _ in 0..30 {
            let evaluation = self.bench.pass();
            let is_idle = evaluation.plan.is_empty();
            let answers = evaluation.measurements.into_iter().filter_map(|request| {
                let result = self.results.get(request.target.metric.as_str())?;
                let value = |value: f64| MeasuredValue {
                    value: MetricValue::new(value).unwrap(),
                    warnings: self.warnings.clone(),
                };
                let result = result.map(value).map_err(str::to_owned);
                Some(Measurement { target: request.target, at: self.bench.now, result, details: Default::default() })
            });
            let answers: Vec<Measurement> = answers.collect();
            if is_idle && answers.is_empty() {
                return evaluation.report;
            }
            self.taken += answers.len();
            for answer in answers {
                self.bench.world.analysis.measurements.retain(|old| old.target.metric != answer.target.metric);
                self.bench.world.analysis.measurements.push(answer);
            }
        }
        panic!("no fixpoint");
    }

    fn after(&mut self, seconds: i64) -> RolloutReport {
        self.bench.advance(seconds);
        self.settle()
    }

    fn phase(&self) -> Phase {
        self.bench.state().active.expect("a rollout").phase
    }

    fn events(&self) -> Vec<&'static str> {
        let about = ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "support");
        let event = |fact: &Fact| Some(fact.event(about.clone(), serin_base::ids::Uid::new("u"))?.reason);
        self.bench.facts.iter().filter_map(event).collect()
    }
}

type Templates = BTreeMap<String, Result<Arc<Object>, String>>;

fn template(condition: &str) -> Templates {
    let metric = |name: &str, interval: &str, count: u32, limit: u32, condition: &str| {
        json!({
            "name": name, "interval": interval, "count": count, "failureLimit": limit, "successCondition": condition,
            "provider": {"prometheus": {"address": "http://prometheus:9090", "query": format!("sum({name})")}},
        })
    };
    let mut object = Object::bare(&ObjectKey::new(Kind::ROLLOUT_ANALYSIS, "prod", "quality"));
    object.set(&["metadata", "uid"], "template-uid");
    let metrics = [metric("errors", "1m", 5, 2, condition), metric("score", "10s", 1, 0, "result[0] >= 0.8")];
    object.set(&["spec"], json!({"metrics": metrics}));
    [("quality".to_owned(), Ok(Arc::new(object)))].into()
}

#[test]
fn the_first_measurement_is_taken_at_once_and_the_others_one_interval_apart() {
    let mut test = AnalysisBench::new("automatic");
    test.settle();
    assert_eq!(test.taken, 2);
    test.after(59);
    assert_eq!(test.taken, 2);
    for taken in [3, 4, 5] {
        test.after(60);
        assert_eq!(test.taken, taken);
        assert!(matches!(test.phase(), Phase::Stepping(progress) if progress.steps_done == 1));
    }
    test.after(60);
    assert!(matches!(test.phase(), Phase::Stepping(progress) if progress.steps_done == 2), "all metrics have passed");
    assert!(test.events().contains(&"RolloutAnalysisPassed"));
}

#[test]
fn a_metric_that_fails_too_often_rolls_back_and_the_message_names_its_condition() {
    let mut test = AnalysisBench::new("automatic");
    test.results.insert("errors", Ok(0.2));
    test.settle();
    test.after(60);
    assert!(matches!(test.phase(), Phase::Stepping(_)), "two failures are allowed");
    test.after(60);
    let state = test.bench.state();
    let rejected = state.rejected.last().expect("a rejected candidate");
    assert_eq!(rejected.reason, RollbackReason::AnalysisFailed);
    let detail =
        "Step 2 of 3: analysis quality: errors does not meet result[0] <= 0.05 in 3 measurements (failureLimit is 2)";
    assert_eq!(rejected.detail, detail);
    assert!(test.events().contains(&"RolloutRolledBack") && !test.events().contains(&"RolloutAnalysisFailed"));
    test.bench.run();
    let message = test.bench.message();
    assert!(message.starts_with(&format!("auto-rollback: analysis failed: {detail}")), "{message}");
}

#[test]
fn an_error_is_retried_and_never_counts_as_failed() {
    let mut test = AnalysisBench::new("automatic");
    test.results.insert("score", Err("connection refused"));
    let report = test.settle();
    let since = "cannot measure since 2026-01-01T00:00:00Z, retrying: score: connection refused";
    assert_eq!(report.waiting_for.as_deref(), Some(since));
    assert_eq!(test.bench.condition("RolloutActive").1, "RolloutInProgress");
    let taken = test.taken;
    test.after(29);
    assert_eq!(test.taken, taken);
    test.after(1);
    assert_eq!(test.taken, taken + 1);
    test.after(570);
    assert_eq!(test.bench.condition("RolloutActive"), ("True".to_owned(), "AnalysisError".to_owned()));
    test.results.insert("score", Ok(0.9));
    let report = test.after(30);
    assert_eq!(report.waiting_for, None);
    assert_eq!(test.bench.condition("RolloutActive").1, "RolloutInProgress");
}

#[test]
fn a_failed_metric_decides_even_if_another_has_an_error() {
    let mut test = AnalysisBench::new("automatic");
    test.results = [("errors", Err("connection refused")), ("score", Ok(0.1))].into();
    test.settle();
    assert_eq!(test.bench.state().rejected.last().map(|it| it.reason), Some(RollbackReason::AnalysisFailed));
}

#[test]
fn without_automatic_rollback_a_failed_analysis_runs_again_and_can_pass() {
    let mut test = AnalysisBench::new("manual");
    test.results.insert("errors", Ok(0.2));
    test.settle();
    test.after(60);
    test.after(60);
    assert_eq!(test.bench.condition("RolloutActive"), ("True".to_owned(), "AnalysisFailed".to_owned()));
    let message = "step 2: analysis quality: analysis failed: errors does not meet result[0] <= 0.05 in 3 measurements (failureLimit is 2); \
                   measuring again";
    assert_eq!(test.bench.message(), message);
    // Three failures again: one Event is enough.
    (0..4).for_each(|_| drop(test.after(60)));
    assert_eq!(test.events().iter().filter(|reason| **reason == "RolloutAnalysisFailed").count(), 1);
    assert_eq!(test.bench.count(|fact| matches!(fact, Fact::AnalysisFailed { .. })), 2);
    test.results.insert("errors", Ok(0.0));
    (0..6).for_each(|_| drop(test.after(60)));
    assert!(!matches!(test.phase(), Phase::Stepping(progress) if progress.steps_done == 1));
}

#[test]
fn an_analysis_that_fails_at_once_twice_for_the_same_reason_waits_for_a_change_of_the_spec() {
    let mut test = AnalysisBench::new("manual");
    test.results.insert("score", Ok(0.5));
    test.settle();
    test.after(10);
    let taken = test.taken;
    let report = test.after(3600);
    assert_eq!(test.taken, taken);
    let waiting = report.waiting_for.expect("a reason");
    assert!(
        waiting.contains("score does not meet result[0] >= 0.8; to measure again, change the spec or the"),
        "{waiting}"
    );
    test.bench.push(|spec| spec["rollout"]["rollback"]["mode"] = "automatic".into());
    test.settle();
    assert!(test.taken > taken);
    assert_eq!(test.bench.state().rejected.len(), 1);
}

#[test]
fn a_change_of_the_template_starts_its_measurements_again() {
    let mut test = AnalysisBench::new("automatic");
    test.settle();
    (0..3).for_each(|_| drop(test.after(60)));
    test.bench.world.analysis.templates = Some(template("result[0] <= 0.04"));
    (0..4).for_each(|_| drop(test.after(60)));
    assert!(matches!(test.phase(), Phase::Stepping(progress) if progress.steps_done == 1));
    test.after(60);
    assert!(matches!(test.phase(), Phase::Stepping(progress) if progress.steps_done == 2));
}

#[test]
fn a_result_about_another_rollout_does_not_count() {
    let mut test = AnalysisBench::new("automatic");
    let requests = test.bench.pass().measurements;
    assert_eq!(requests.len(), 2);
    let value = MeasuredValue { value: MetricValue::new(0.0).unwrap(), warnings: Vec::new() };
    for request in requests {
        let mut target = request.target;
        target.rollout = serin_base::ids::RolloutId::new("other");
        let result = Measurement { target, at: test.bench.now, result: Ok(value.clone()), details: Default::default() };
        test.bench.world.analysis.measurements.push(result);
    }
    let evaluation = test.bench.pass();
    assert_eq!(evaluation.measurements.len(), 2, "they are still due");
    assert_eq!(test.bench.count(|fact| matches!(fact, Fact::Measured { .. })), 0);
}

#[test]
fn a_template_that_cannot_be_used_is_an_error() {
    let mut test = AnalysisBench::new("automatic");
    let mut waiting = |analyses: Option<Templates>| {
        test.bench.world.analysis.templates = analyses;
        test.after(1).waiting_for.expect("a reason")
    };
    assert!(waiting(None).ends_with("RolloutAnalysis CRD not installed (EE feature)"));
    assert!(waiting(Some(Templates::new())).ends_with("RolloutAnalysis \"quality\" not found"));
    let invalid = waiting(Some(template("errors < 1")));
    let why = "spec.metrics[0].successCondition: invalid value \"errors < 1\": must start with result[0]";
    assert!(invalid.ends_with(why), "{invalid}");
    assert!(test.bench.state().rejected.is_empty());
}

#[test]
fn nothing_is_measured_while_pods_of_the_candidate_are_missing() {
    let mut test = AnalysisBench::new("automatic");
    test.settle();
    let taken = test.taken;
    test.bench.pods("support-canary", 2, 1);
    test.after(60);
    assert_eq!(test.taken, taken);
    test.bench.pods("support-canary", 2, 2);
    test.after(60);
    assert_eq!(test.taken, taken + 1);
}

#[test]
fn a_clock_that_is_set_back_does_not_stop_the_measurements() {
    let mut test = AnalysisBench::new("automatic");
    test.settle();
    let taken = test.taken;
    test.after(-3600);
    test.after(59);
    assert_eq!(test.taken, taken);
    test.after(1);
    assert_eq!(test.taken, taken + 1);
}

#[test]
fn a_clock_that_is_set_back_does_not_delay_the_next_try_after_an_error() {
    let mut test = AnalysisBench::new("automatic");
    test.results.insert("score", Err("connection refused"));
    test.settle();
    let taken = test.taken;
    test.after(-3600);
    assert_eq!(test.taken, taken + 1);
}

impl AnalysisBench {
    /// Gives the first metric this query.
    fn set_query(&mut self, query: &str) {
        let template =
            self.bench.world.analysis.templates.as_mut().unwrap().get_mut("quality").unwrap().as_mut().unwrap();
        Arc::make_mut(template).fields_mut()["spec"]["metrics"][0]["provider"]["prometheus"]["query"] = query.into();
    }
}

#[test]
fn a_query_gets_the_agent_and_its_versions() {
    let mut test = AnalysisBench::new("automatic");
    test.set_query("{{args.namespace}} {{ args.agent }} {{args.stableVersion}} {{args.candidateVersion}}");
    let requests = test.bench.pass().measurements;
    let MeasuredQuantity::Metric { query, .. } = &requests[0].quantity else { panic!("{requests:?}") };
    assert_eq!(query.describe(), "prod support 1.0.0 2.0.0");
}

#[test]
fn a_query_with_a_placeholder_left_in_it_is_not_sent() {
    let mut test = AnalysisBench::new("automatic");
    test.set_query("max(errors{agent=\"{{ agent }}\"}) or vector(0)");
    let waiting = test.settle().waiting_for.expect("a reason");
    assert!(waiting.ends_with("metric \"errors\": `{{ agent }}` is not replaced"), "{waiting}");
    assert_eq!(test.taken, 0);
}

#[test]
fn the_state_and_the_commit_say_that_one_measurement_had_several_series() {
    let warning = "errors: the query returned 3 series, and only the first counts";
    for (later_errors, subject) in [(0.01, "promote"), (0.9, "roll back")] {
        let mut test = AnalysisBench::new("automatic");
        test.warnings = vec![SeveralSeries(3).to_string()];
        let rollout = test.settle().state.active.unwrap();
        assert!(serin_measurement::summary::MetricSummary::warnings(&rollout.all_metrics())[0].contains(warning));
        test.warnings.clear();
        test.results.insert("errors", Ok(later_errors));
        (0..4).for_each(|_| drop(test.after(60)));
        test.bench.run();
        let decision = test.bench.pass().decision.expect("a decision");
        assert_eq!((decision.metrics[0].passed > 0, decision.metrics.len()), (true, 2));
        let message = commit_message(&decision, &ClusterName::new("prod"));
        assert!(message.starts_with(subject) && message.contains(warning), "{message}");
        test.bench.push(|spec| {
            let candidate = spec["rollout"].as_object_mut().unwrap().remove("candidate").unwrap();
            if subject == "promote" {
                spec["promptPackRef"] = candidate["promptPackRef"].clone();
            }
        });
        test.bench.run();
        let detail = test.settle().state.last_result.unwrap().detail;
        assert!(detail.contains(warning), "{detail}");
    }
}

#[test]
fn a_store_of_scores_is_asked_once_an_interval_or_when_it_allows() {
    let mut test = AnalysisBench::new("automatic");
    let mut object = Object::bare(&ObjectKey::new(Kind::ROLLOUT_ANALYSIS, "prod", "quality"));
    let metric = json!({
        "name": "score", "interval": "5m", "verdict": {}, "successCondition": "result[0] >= 0.8",
        "provider": {"web": {"url": "http://store", "jsonPath": "mean", "totalPath": "count"}},
    });
    object.set(&["spec", "metrics"], vec![metric]);
    test.bench.world.analysis.templates = Some([("quality".to_owned(), Ok(Arc::new(object)))].into());
    test.results.insert("score", Err("HTTP status 429"));
    for (seconds, taken) in [(0, 0), (299, 0), (1, 1), (299, 1), (1, 2)] {
        test.after(seconds);
        assert_eq!(test.taken, taken);
    }
    test.bench.world.analysis.measurements[0].details.retry_after = Some(std::time::Duration::from_hours(1));
    for (seconds, taken) in [(3599, 2), (1, 3)] {
        test.after(seconds);
        assert_eq!(test.taken, taken);
    }
    assert!(matches!(test.phase(), Phase::Stepping(_)));
}

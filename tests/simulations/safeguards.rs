//! What the preset adds to the rules: pods that definitely fail, and metrics without a value.

use super::*;
use serin_base::ids::MetricValue;
use serin_measurement::request::MeasuredValue;

const PAUSED: &str = "[{setWeight: 50}, {pause: {duration: 30m}}, {setWeight: 100}]";
const MEASURED: &str = "[{setWeight: 50}, {analysis: {templateName: errors}}, {setWeight: 100}]";
const IN_BACKGROUND: &str = "    backgroundAnalysis: [{templateName: errors}]\n";

const TEMPLATE: &str = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\n\
    metadata: {name: errors, namespace: prod}\nspec:\n  metrics:\n  - {name: errors, interval: 30s, count: 2, \
    successCondition: 'result[0] == 0', provider: {web: {url: 'http://metrics/errors'}}}\n";

/// Starts the rollout of a candidate. `rest` has more fields of `rollout`.
fn rolling_out(steps: &str, rest: &str, fault: Option<Value>) -> AgentTest {
    let mut test = AgentTest::alone(steps);
    test.set_mesh("prod", rest.contains("mesh"));
    test.write("prod/errors.yaml", TEMPLATE);
    test.edit(&(agent("", steps) + rest));
    fault.into_iter().for_each(|fault| test.add_pod_fault("2.0.0", fault));
    test.push_agent(&(agent("2.0.0", steps) + rest));
    test
}

fn safe(rest: &str) -> String {
    format!("    preset: safe\n{rest}")
}

impl AgentTest {
    fn delivered_weight(&self) -> u32 {
        let report = self.controller.status.cache.report(&AgentKey::new("prod", "agent")).unwrap();
        report.delivered_weight.percent()
    }

    /// The metric has a value while `has_value` says so.
    fn measure_if(&self, has_value: impl Fn() -> bool + Send + 'static) {
        let value = MeasuredValue { value: MetricValue::ZERO, warnings: Vec::new() };
        self.metrics.set_script(Box::new(move |_| has_value().then(|| value.clone()).ok_or_else(|| "nothing".into())));
    }
}

#[test]
#[ignore = "slow"]
fn pods_that_definitely_fail_are_rolled_back_after_two_minutes() {
    let crashing = json!({"failure": "crash", "failsAfter": 5});
    let hanging = json!({"failure": "hang", "failsAfter": 5, "downFor": 30});
    for fault in [json!({"waits": "InvalidImageName"}), crashing, hanging] {
        let mut test = rolling_out(PAUSED, &safe(""), Some(fault.clone()));
        let seconds = test.seconds_until(|test| test.commits("roll back") == 1);
        assert!((120..180).contains(&seconds), "{fault}: {seconds}");
        let mut test = rolling_out(PAUSED, "    rollback: {mode: automatic}\n", Some(fault.clone()));
        assert!(test.seconds_until(|test| test.commits("roll back") == 1) >= 600, "{fault}");
    }
}

#[test]
fn pods_that_lack_a_secret_or_the_image_that_stable_runs_are_held() {
    for reason in ["ImagePullBackOff", "CreateContainerConfigError"] {
        let mut test = rolling_out(PAUSED, &safe(""), Some(json!({"waits": reason})));
        test.run_for(660);
        assert!(test.health().0 == AgentHealth::Degraded && test.message().contains("held: "), "{}", test.message());
        assert_eq!(test.commits("roll back"), 0, "{reason}");
    }
}

#[test]
fn the_status_names_the_earlier_deadline_of_pods_that_definitely_fail() {
    for fault in [json!({"waits": "InvalidImageName"}), json!({"failure": "crash", "failsAfter": 5})] {
        let mut test = rolling_out(PAUSED, &safe(""), Some(fault.clone()));
        test.run_for(100);
        let (next, start) = (test.view().next.unwrap(), test.clock.now());
        assert!(next.what.starts_with("rollback, unless"), "{fault}: {next:?}");
        // Pods that are ready at the deadline fail with their next crash.
        let seconds = test.seconds_until(|test| test.message().contains("before the rollback"));
        let late = seconds - next.at.unwrap().duration_since(start).as_secs();
        assert!((0..=5).contains(&late), "{fault}: {next:?}, {seconds}");
        assert!(test.seconds_until(|test| test.commits("roll back") == 1) <= 15, "{fault}");
    }
}

#[test]
fn pods_that_start_slowly_or_fail_once_keep_the_whole_deadline() {
    let once = json!({"failure": "crash", "failsAfter": 5, "times": 1});
    for fault in [json!({"startsIn": 550}), json!({"waits": "ContainerCreating"}), once] {
        let mut test = rolling_out(PAUSED, &safe(""), Some(fault.clone()));
        test.run_for(590);
        assert_eq!(test.commits("roll back"), 0, "{fault}");
    }
}

#[test]
#[ignore = "slow"]
fn a_candidate_has_no_traffic_while_its_metrics_are_down() {
    let mesh = "    trafficRouting: {mode: mesh}\n";
    for (steps, rest) in
        [(MEASURED, ""), (PAUSED, IN_BACKGROUND), (MEASURED, mesh), ("[{setWeight: 100}]", IN_BACKGROUND)]
    {
        let mut test = rolling_out(steps, &safe(rest), None);
        test.run_for(590);
        assert!(test.delivered_weight() >= 50, "{steps}");
        test.run_for(90);
        for _ in 0..12 {
            assert_eq!((test.delivered_weight(), test.available("agent"), test.available("agent-canary")), (0, 2, 1));
            assert!(test.message().contains("off the candidate until it can be measured"), "{}", test.message());
            test.restart();
            test.run_for(600);
        }
        assert_eq!((test.commits("roll back"), test.promoted().0), (0, 0));

        test.measure_if(|| true);
        let seconds = test.seconds_until(|test| test.promoted().0 == 1);
        // The pause has not counted the time without traffic.
        assert_eq!(seconds > 1100, steps == PAUSED, "{steps}: {seconds}");
    }
}

#[test]
fn without_the_preset_a_candidate_keeps_its_traffic() {
    let mut test = rolling_out(MEASURED, "    trafficRouting: {}\n", None);
    test.run_for(3600);
    assert_eq!(test.delivered_weight(), 50);
}

#[test]
#[ignore = "slow"]
fn an_agent_without_requests_is_promoted_once_it_has_some() {
    for (steps, rest) in [(MEASURED, ""), ("[{setWeight: 50}]", IN_BACKGROUND)] {
        let mut test = rolling_out(steps, &safe(rest), None);
        test.metrics.lacks_data.store(true, Ordering::Relaxed);
        let with_traffic = (0..240).filter(|_| {
            test.run_for(60);
            test.delivered_weight() > 0
        });
        assert!((50..70).contains(&with_traffic.count()));
        assert_eq!(test.promoted().0, 0);

        // From now on there are requests, and the query has data if they reach the candidate.
        test.seconds_until(|test| test.delivered_weight() == 0);
        let cluster = Arc::clone(&test.cluster);
        let service = ObjectKey::new(Kind::SERVICE, "prod", "agent");
        test.measure_if(move || !cluster.live(&service).unwrap().spec()["selector"].to_string().contains("stable"));
        assert!(test.seconds_until(|test| test.promoted().0 == 1) < 2000);
    }
}

#[test]
fn the_traffic_returns_as_soon_as_a_server_answers_that_it_has_no_data() {
    let mut test = rolling_out(MEASURED, &safe(""), None);
    test.run_for(700);
    assert_eq!(test.delivered_weight(), 0);
    test.metrics.lacks_data.store(true, Ordering::Relaxed);
    assert!(test.seconds_until(|test| test.delivered_weight() == 50) < 60);
}

/// Restarts Serin while git is unreachable. Then `edit` changes the metric of the live template.
fn restart_without_git(steps: &str, rest: &str, edit: Value) -> AgentTest {
    let mut test = rolling_out(steps, &safe(rest), None);
    test.measure_if(|| true);
    test.run_for(15);
    test.restart();
    let error = || RepositoryError::Unreachable { address: "a".into(), why: "b".into() };
    test.repository.inject_faults(move |_| simulated::GitFault::FailBefore(error()));
    let change = |template: &mut Object| json_patch::merge(&mut template.fields_mut()["spec"]["metrics"][0], &edit);
    test.cluster.edit("kubectl", &ObjectKey::new(Kind::ROLLOUT_ANALYSIS, "prod", "errors"), change).unwrap();
    let value = MeasuredValue { value: MetricValue::new(1.0).unwrap(), warnings: Vec::new() };
    test.metrics.set_script(Box::new(move |_| Ok(value.clone())));
    test.run_for(90);
    test
}

#[test]
fn a_candidate_that_fails_after_a_restart_without_git_loses_its_traffic() {
    // What the API server adds.
    let defaults = json!({"failureLimit": 0, "provider": {"web": {"method": "GET", "timeout": 30}}});
    for (steps, rest) in [(MEASURED, ""), (PAUSED, IN_BACKGROUND)] {
        for edit in [json!({}), defaults.clone()] {
            let test = restart_without_git(steps, rest, edit);
            assert_eq!((test.delivered_weight(), test.available("agent-canary")), (0, 0), "{}", test.message());
        }
    }
}

#[test]
fn a_template_that_was_edited_in_the_cluster_is_not_measured_without_git() {
    for (steps, rest) in [(MEASURED, ""), (PAUSED, IN_BACKGROUND)] {
        let test = restart_without_git(steps, rest, json!({"successCondition": "result[0] == 1"}));
        let problem = test.view().status.waits_for.and_then(|it| it.problem).unwrap_or_default();
        assert!(problem.ends_with("source main is not loaded yet"), "{problem}");
    }
}

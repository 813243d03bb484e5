//! What an agent waits for, as the cluster, the status branch and the page have it.

use serde_json::json;

use super::*;
use serin_base::ids::MetricValue;
use serin_engine::input::freeze::FREEZE_FILE;
use serin_measurement::request::MeasuredValue;
use serin_report::view::AgentView;

const STEPS: &str = "[{setWeight: 50}, {pause: {duration: 10m}}, {pause: {}}]";

impl AgentTest {
    /// `waitsFor` in the JSON of `serin status`, which must be the same from the cluster and from
    /// git.
    #[track_caller]
    fn waits_for(&self) -> Value {
        let published: AgentStatus = read_document(self.published("prod/agent/status.yaml").as_bytes()).unwrap();
        assert!(published.waits_for.is_some() || published.rollout.is_none());
        let [of_cluster, of_branch] =
            [self.view(), AgentView::of_branch(&published)].map(|it| json!(it)["waitsFor"].take());
        assert_eq!(of_cluster, of_branch);
        of_cluster
    }
}

#[test]
fn a_pause_a_freeze_and_a_person_are_values_also_with_omnias_crd() {
    for has_field in [true, false] {
        let mut test = AgentTest::alone(STEPS);
        test.cluster.set_admission(Box::new(move |object| match object.at("/status/rollout/waitsFor") {
            Some(_) if !has_field => Err(".status.rollout.waitsFor: field not declared in schema".to_owned()),
            Some(_) | None => Ok(()),
        }));
        test.run_for(120);
        assert_eq!(test.waits_for(), Value::Null);

        test.push_candidate("2.0.0", STEPS);
        test.run_for(200);
        let end = test.view().next.unwrap().at.unwrap();
        let pause = json!({"reason": "Pause", "what": "the end of a pause", "needsPerson": false, "until": end});
        assert_eq!(test.waits_for(), pause);
        assert_eq!(test.live_agent().unwrap().at("/status/rollout/waitsFor").is_some(), has_field);

        test.write(FREEZE_FILE, "{reason: sale, windows: [{until: '2100-01-01T00:00:00Z'}]}\n");
        test.fetch();
        test.run_for(700);
        let freeze = test.waits_for();
        assert_eq!((&freeze["reason"], &freeze["until"]), (&json!("Freeze"), &json!("2100-01-01T00:00:00Z")));

        test.remove(&[FREEZE_FILE]);
        test.fetch();
        test.run_for(120);
        assert_eq!(test.waits_for(), json!({"reason": "Resume", "what": "a person to resume it", "needsPerson": true}));
        assert!(test.view().outlook().needs_person);
    }
}

#[test]
fn a_metric_named_frozen_is_no_freeze() {
    let steps = "[{setWeight: 50}, {analysis: {templateName: quality}}]";
    let mut test = AgentTest::alone(steps);
    test.write(
        "prod/quality.yaml",
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {name: quality, namespace: prod}\n\
         spec: {metrics: [{name: frozen, interval: 1h, successCondition: 'result[0] >= 0.8', verdict: {maxSamples: 500}, \
         provider: {conversation: {tests: [{turns: [{message: hi}]}]}}}]}\n",
    );
    test.metrics
        .set_script(Box::new(|_| Ok(MeasuredValue { value: MetricValue::new(0.8).unwrap(), warnings: Vec::new() })));
    test.run_for(60);
    test.push_candidate("2.0.0", steps);
    test.run_for(300);
    assert!(test.message().contains("frozen: "), "{}", test.message());
    let waits_for = test.waits_for();
    assert_eq!((&waits_for["reason"], &waits_for["maxSamples"]), (&json!("Measurements"), &json!({"frozen": 500})));
    assert_eq!(test.view().outlook().awaited, "the measurements of its analysis");
}

#[test]
fn an_invalid_manifest_and_an_invalid_freeze_need_a_person() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(60);
    test.push_candidate("2.0.0", STEPS);
    test.run_for(200);
    test.edit(&agent("2.0.0", STEPS).replace("replicas", "replcas"));
    test.run_for(120);
    let invalid = json!({"reason": "Problem", "what": "a person to correct its manifests", "needsPerson": true});
    assert_eq!((test.waits_for(), test.view().outlook().until), (invalid, None));

    test.write(FREEZE_FILE, "windws: []\n");
    test.push_candidate("2.0.0", STEPS);
    test.run_for(700);
    assert_eq!(test.waits_for(), json!({"reason": "Freeze", "what": "the end of a freeze", "needsPerson": true}));
}

#[test]
fn the_next_step_waits_for_a_freeze_that_outlasts_the_pause() {
    let next = |test: &AgentTest| json!(test.view().next);
    for (window, end) in [
        ("{until: '2026-01-01T01:00:00Z'}", json!("2026-01-01T01:00:00Z")),
        ("{from: '2026-01-01T00:10:00Z', until: '2026-01-01T01:00:00Z'}", json!("2026-01-01T01:00:00Z")),
        ("{}", Value::Null),
    ] {
        let mut test = AgentTest::alone(STEPS);
        test.run_for(60);
        test.push_candidate("2.0.0", STEPS);
        test.run_for(60);
        let unfrozen = next(&test);
        test.write(FREEZE_FILE, "{reason: sale, windows: [{until: '2026-01-01T00:05:00Z'}]}\n");
        test.fetch();
        test.run_for(60);
        assert_eq!(next(&test), unfrozen, "this freeze ends before the pause");

        test.write(FREEZE_FILE, &format!("{{reason: sale, windows: [{window}]}}\n"));
        test.fetch();
        // During the pause, and after it.
        for seconds in [60, 600] {
            test.run_for(seconds);
            let (next, waits_for) = (next(&test), test.waits_for());
            assert_eq!((&next["at"], &waits_for["until"]), (&end, &end), "{window}");
            assert_eq!(next["what"], "step 3: pause until resumed, after the freeze");
        }
    }
}

impl AgentTest {
    /// Restarts Serin with a slow git server, and checks that the status branch never says that the
    /// agent waits for something else.
    #[track_caller]
    pub(super) fn assert_restart_keeps_wait(&mut self) {
        let published = |test: &Self| {
            let status: AgentStatus = read_document(test.published("prod/agent/status.yaml").as_bytes()).unwrap();
            (status.waits_for, status.message)
        };
        let before = published(self);
        self.restart();
        let (name, agent) = (SourceName::new("main"), Task::Agent(AgentKey::new("prod", "agent")));
        let (fetch, sync) = (Task::Fetch(name.clone()), Task::Sync(name.clone()));
        // Measurements and pushes take longer than these passes.
        for task in [&agent, &fetch, &agent, &sync, &agent] {
            self.clock.set(self.clock.now() + SignedDuration::from_secs(2));
            self.run(task).unwrap();
            self.run(&Task::Status(name.clone())).unwrap();
            assert_eq!(published(self), before, "after {task:?}");
        }
        for _ in 0..60 {
            self.run_for(1);
            assert_eq!(published(self), before);
        }
    }
}

#[test]
fn a_restart_does_not_hide_a_refused_push() {
    let steps = "[{setWeight: 100}]";
    let mut test = AgentTest::alone(steps);
    test.run_for(60);
    test.push_candidate("2.0.0", steps);
    test.repository.refuse_changes_of(AGENT);
    test.run_for(200);
    assert_eq!(test.waits_for()["reason"], "Problem");
    test.assert_restart_keeps_wait();
}

#[test]
fn a_restart_does_not_hide_an_invalid_pack() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(60);
    test.write("prod/pack-1.0.0.yaml", &pack("prod", "1.0.0").replace("source", "sorce"));
    test.fetch();
    test.run_for(120);
    assert_eq!(test.waits_for()["reason"], "Problem");
    test.assert_restart_keeps_wait();
}

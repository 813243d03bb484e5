//! Test conversations in rollouts: the pod that no user reaches, and what comes from git.

use parking_lot::Mutex;

use super::routes::{EXTERNAL, write_routes};
use super::*;
use serin_api::names::TRACK_LABEL;
use serin_base::ids::MetricValue;
use serin_measurement::request::{MeasuredQuantity, MeasuredValue};
use serin_workload::AgentSide;

const FIRST: &str = "[{setWeight: 0}, {analysis: {templateName: smoke}}, {setWeight: 50}, {pause: {}}]";

const TESTS: &str =
    "[{description: refund time, turns: [{message: money, assert: [{type: contains, value: 5 days}]}]}]";

const TRANSCRIPTS: &str = "agent-serin-transcripts";

const FROM_FILE: &str = "testsFrom: {configMap: '{{args.agent}}-tests', key: tests.yaml}";

pub(super) fn template(fields: &str) -> String {
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: smoke, namespace: prod}}\n\
         spec: {{metrics: [{{name: smoke, interval: 20s, count: 1, initialDelay: 20s, successCondition: 'result[0] >= 0.9', \
         provider: {{conversation: {{{fields}}}}}}}]}}\n"
    )
}

fn config_map(tests: &str) -> String {
    format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: agent-tests, namespace: prod}}\ndata: {{tests.yaml: '{tests}'}}\n"
    )
}

/// An agent at rest whose candidates answer with `says`. Returns who has got each message.
fn prepared(fields: &str, rest: &str, says: &'static str) -> (AgentTest, Arc<Mutex<Vec<AgentSide>>>) {
    let mut test = AgentTest::alone(FIRST);
    test.set_mesh("prod", true);
    test.write("prod/smoke.yaml", &template(fields));
    test.write("prod/tests.yaml", &config_map(TESTS));
    if rest.contains(EXTERNAL) {
        write_routes(&test, "agent", [100, 0, 0], &[]);
    }
    test.edit(&(agent("", FIRST) + rest));
    let asked = Arc::<Mutex<Vec<AgentSide>>>::default();
    let log = Arc::clone(&asked);
    test.metrics.set_answers(Arc::new(move |side, _| {
        log.lock().push(side);
        if side == AgentSide::Stable { "in 5 days" } else { says }.to_owned()
    }));
    (test, asked)
}

impl AgentTest {
    pub(super) fn is_candidate_selected(&self) -> bool {
        self.live(Kind::SERVICE, "agent").unwrap().at("/spec/selector").unwrap().get(TRACK_LABEL).is_none()
    }

    fn tested_pods(&self) -> usize {
        self.cluster.pods().iter().filter(|pod| pod.deployment.name == "agent-canary").count()
    }

    /// Runs for some seconds, and calls `look` after each task.
    pub(super) fn run_looking(&mut self, seconds: i64, mut look: impl FnMut(&Self)) {
        let end = self.clock.now() + SignedDuration::from_secs(seconds);
        loop {
            while self.run_next().is_some() {
                look(self);
            }
            if !self.advance_to_next_event(end) {
                return;
            }
        }
    }

    pub(super) fn transcripts(&self) -> String {
        self.live(Kind::CONFIG_MAP, TRANSCRIPTS).unwrap().at("/data").unwrap().to_string()
    }

    /// Searches the cluster, and each commit of both branches.
    pub(super) fn assert_only_transcripts_have(&self, text: &str) {
        let mut objects = self.cluster.all_objects();
        objects.retain(|object| json!(object.fields()).to_string().contains(text));
        assert_eq!(Vec::from_iter(objects.iter().map(|object| object.name())), [TRANSCRIPTS]);
        for commit in [&self.branch, &BranchName::new(STATUS_BRANCH)].into_iter().flat_map(|it| self.repository.log(it))
        {
            assert!(!commit.message.contains(text), "{}", commit.message);
            for (path, content) in self.repository.files(&commit.sha) {
                assert!(!String::from_utf8_lossy(content.as_ref()).contains(text), "{path}");
            }
        }
    }

    pub(super) fn last_history(&self) -> String {
        let tip = self.repository.tip(&BranchName::new(STATUS_BRANCH)).unwrap();
        let files = self.repository.files(&tip);
        self.published(files.keys().rfind(|path| path.as_str().contains("/history/")).unwrap().as_str())
    }
}

fn routings() -> [String; 4] {
    let routed = ["{mode: replicaWeighted}", "{mode: mesh}", EXTERNAL].map(|it| format!("    trafficRouting: {it}\n"));
    [String::new(), routed[0].clone(), routed[1].clone(), routed[2].clone()]
}

#[test]
fn a_worse_candidate_is_rolled_back_before_the_service_selects_it_in_each_routing_mode() {
    for routing in routings() {
        let rest = format!("{routing}    rollback: {{mode: automatic}}\n");
        let (mut test, asked) = prepared(&format!("tests: {TESTS}"), &rest, "right away");
        test.write(AGENT, &(agent("2.0.0", FIRST) + &rest));
        test.fetch();
        let (mut most, mut was_deleted_with_pods) = (0, false);
        test.run_looking(180, |test| {
            let pods = test.tested_pods();
            assert!(pods == 0 || !test.is_candidate_selected(), "{routing}");
            was_deleted_with_pods |= most > 0 && pods > 0 && test.live(Kind::DEPLOYMENT, "agent-canary").is_none();
            most = most.max(pods);
            assert_eq!(test.live(Kind::DEPLOYMENT, "agent").unwrap().integer("/spec/replicas"), Some(2));
        });
        assert_eq!((most, was_deleted_with_pods, test.is_candidate_selected()), (1, false, true), "{routing}");
        assert_eq!(asked.lock().len(), 2 * 7);
        let finding = "case \"refund time\" is broken: contains \"5 days\" (passed 0 of 7, stable 7 of 7)";
        let message = test.repository.log(&test.branch).remove(0).message.replace("\n  ", " ");
        assert!(message.contains(finding) && !message.contains("right away"), "{message}");
        assert!(test.message().contains(finding), "{}", test.message());
        assert!(test.last_history().contains("deliveredWeight: 0"), "{}", test.last_history());
        assert!(test.transcripts().contains("in 5 days"), "{}", test.transcripts());
        test.assert_only_transcripts_have("right away");
    }
}

#[test]
fn a_good_candidate_keeps_its_pod_and_routes_wait_until_proxies_know_it() {
    for routing in routings() {
        let (mut test, asked) = prepared(FROM_FILE, &routing, "5 days");
        test.write(AGENT, &(agent("2.0.0", FIRST) + &routing));
        test.fetch();
        let (mut hidden_at, mut has_had_pod) = (None, false);
        test.run_looking(180, |test| {
            assert!(!has_had_pod || test.tested_pods() > 0, "{routing}");
            has_had_pod = test.tested_pods() > 0;
            let routes = ["agent-rollout", "web"].into_iter().filter_map(|name| test.live(Kind::VIRTUAL_SERVICE, name));
            if routes.filter_map(|it| it.integer("/spec/http/0/route/1/weight")).any(|weight| weight > 0) {
                assert!(test.clock.now().duration_since(hidden_at.unwrap()).as_secs() >= 10, "{routing}");
            } else if !test.is_candidate_selected() || hidden_at.is_none() {
                hidden_at = Some(test.clock.now());
            }
        });
        assert!(test.message().starts_with("step 4") && test.is_candidate_selected(), "{routing}: {}", test.message());
        assert_eq!(*asked.lock(), [AgentSide::Candidate, AgentSide::Stable]);
    }
}

#[test]
fn a_candidate_stays_hidden_while_its_template_is_invalid_and_after_a_restart() {
    let (mut test, _) = prepared(&format!("tests: {}", TESTS.replace("contains", "javascript")), "", "now");
    test.edit(&agent("2.0.0", FIRST));
    test.restart();
    test.run_for(60);
    assert!(test.message().contains("RolloutAnalysis \"smoke\" not found"), "{}", test.message());
    assert_eq!((test.tested_pods(), test.is_candidate_selected()), (1, false));
}

#[test]
fn no_pod_starts_if_the_service_cannot_hide_it() {
    let (mut test, _) = prepared(FROM_FILE, "", "now");
    test.fail_writes(|key| {
        (key.kind == Kind::SERVICE).then(|| ClusterError::Invalid { key: key.clone(), why: "no".into() })
    });
    test.edit(&agent("2.0.0", FIRST));
    assert!(test.message().contains("waiting for the Service to select only"), "{}", test.message());
    assert_eq!(test.tested_pods(), 0);
}

#[test]
fn tests_count_as_git_has_them_and_their_change_starts_the_analysis_again() {
    let (mut test, asked) = prepared(FROM_FILE, "", "right away");
    let key = ObjectKey::new(Kind::CONFIG_MAP, "prod", "agent-tests");
    let easy = "[{turns: [{message: hi}]}]";
    test.cluster.edit("kubectl", &key, |live| live.set(&["data", "tests.yaml"], easy)).unwrap();
    test.fail_writes(move |other| {
        (*other == key).then(|| ClusterError::Invalid { key: other.clone(), why: "no".into() })
    });
    test.edit(&agent("2.0.0", FIRST));
    test.run_for(3600);
    assert!(test.message().contains("stable 7 of 7); to measure again, change"), "{}", test.message());
    assert_eq!(asked.lock().len(), 2 * 7, "each run costs money");

    test.cluster.clear_faults();
    test.write("prod/tests.yaml", &config_map(easy));
    test.fetch();
    test.run_for(120);
    assert!(test.message().starts_with("step 4"), "{}", test.message());
}

#[test]
fn errors_are_retried_less_and_less_often() {
    let (mut test, _) = prepared(FROM_FILE, "", "now");
    test.write("prod/tests.yaml", &config_map("[{vars: {q: a}, assert: [{type: python}]}]"));
    test.edit(&agent("2.0.0", FIRST));
    test.run_for(3600);
    let error =
        "invalid tests in ConfigMap \"agent-tests\": tests.yaml:1:33: [0].assert[0].type: unsupported assertion";
    assert!(test.message().contains(error), "{}", test.message());
    let metrics = test.controller.metrics.render();
    let errors = metrics.lines().find(|line| line.starts_with("serin_analysis_errors_total")).unwrap();
    assert!((9..=12).contains(&errors.rsplit(' ').next().unwrap().parse::<u32>().unwrap()), "{errors}");
}

#[test]
fn the_provider_that_a_rollout_tries_is_not_its_judge() {
    let (mut test, asked) = prepared(&format!("{FROM_FILE}, judge: {{providerRef: {{name: new}}}}"), "", "now");
    let provider = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: Provider\nmetadata: {name: new, namespace: prod}\n\
        spec: {type: ollama, model: m, baseURL: 'http://model'}\n";
    test.write("prod/provider.yaml", provider);
    let candidate = "    candidate:\n      providerRefs: [{name: default, providerRef: {name: new}}]\n";
    test.edit(&agent("2.0.0", FIRST).replace("    candidate:\n", candidate));
    assert!(test.message().contains("the judge is the Provider that this rollout tries"), "{}", test.message());
    assert!(asked.lock().is_empty());
}

#[test]
fn a_required_case_fails_the_metric_whatever_the_share_is() {
    let tests = format!("confirm: false, tests: [{}{}", "{turns: [{message: a}]}, ".repeat(300), &TESTS[1..]);
    let rest = "    rollback: {mode: automatic}\n";
    for (required, verdict) in [(false, "count: 1"), (true, "count: 3, failureLimit: 2"), (true, "verdict: {}")] {
        let tests = tests.replace("description:", &format!("required: {required}, description:"));
        let (mut test, _) = prepared(&tests, rest, "right away");
        test.write("prod/smoke.yaml", &template(&tests).replace("count: 1", verdict));
        test.edit(&(agent("2.0.0", FIRST) + rest));
        test.run_for(60);
        let message = test.repository.log(&test.branch).remove(0).message.replace("\n  ", " ");
        let reason = "smoke fails a required case: 300 of 301 cases passed, 1 failed; case \"refund time\" failed";
        assert_eq!(message.replace('\n', " ").contains(reason), required, "{verdict}: {message}");
    }
}

#[test]
fn a_required_case_fails_a_background_analysis() {
    let rest = "    rollback: {mode: automatic}\n    backgroundAnalysis: [{templateName: smoke}]\n";
    let tests = format!(
        "tests: [{}{}",
        "{turns: [{message: a}]}, ".repeat(19),
        TESTS[1..].replace("description:", "required: true, description:")
    );
    let (mut test, _) = prepared(&tests, rest, "right away");
    test.edit(&(agent("2.0.0", "[{setWeight: 50}, {pause: {}}]") + rest));
    test.run_for(120);
    let message = test.repository.log(&test.branch).remove(0).message;
    assert!(message.starts_with("roll back") && message.contains("smoke (required cases)"), "{message}");
}

/// A rollout with `confirm` and twenty cases, of which "0" is required. `passes` gets the version,
/// the case, and how often that version has got the case before.
fn confirmed(rest: &str, passes: fn(AgentSide, &str, usize) -> bool) -> AgentTest {
    confirmed_with("interval: 20s, count: 1", rest, passes)
}

/// A rollout whose state has each field of a confirmation.
pub(super) fn with_confirmation() -> AgentTest {
    confirmed_with("interval: 1h, count: 2, dryRun: true", "", |side, _, earlier| {
        side == AgentSide::Stable || earlier > 0
    })
}

fn confirmed_with(extent: &str, rest: &str, passes: fn(AgentSide, &str, usize) -> bool) -> AgentTest {
    let case = |number: usize| json!({"required": number == 0, "turns": [{"message": number.to_string(), "assert": [{"type": "contains", "value": "yes"}]}]});
    let fields = format!("confirm: true, tests: {}", Value::from_iter((0..20).map(case)));
    let (mut test, _) = prepared(&fields, rest, "");
    test.write("prod/smoke.yaml", &template(&fields).replace("interval: 20s, count: 1", extent));
    let asked = Mutex::new(Vec::new());
    test.metrics.set_answers(Arc::new(move |side, case| {
        let question = (side, case.to_owned());
        let earlier = asked.lock().iter().filter(|known| **known == question).count();
        asked.lock().push(question);
        if passes(side, case, earlier) { "yes" } else { "never" }.to_owned()
    }));
    test.edit(&(agent("2.0.0", FIRST) + rest));
    test.run_for(180);
    test
}

#[test]
fn only_a_candidate_without_traffic_may_wait_for_the_end_of_an_outage() {
    let steps = FIRST.replace("{pause: {}}", "{analysis: {templateName: smoke}}");
    let mut test = AgentTest::alone(&steps);
    test.write("prod/smoke.yaml", &template(&format!("confirm: true, tests: {TESTS}")));
    test.edit(&agent("", &steps));
    let with_users = Arc::<Mutex<Vec<bool>>>::default();
    let log = Arc::clone(&with_users);
    test.metrics.set_script(Box::new(move |request| {
        if let MeasuredQuantity::Conversations(cases) = &request.quantity {
            log.lock().push(cases.has_users);
        }
        Ok(MeasuredValue { value: MetricValue::new(1.0).unwrap(), warnings: Vec::new() })
    }));
    test.edit(&agent("2.0.0", &steps));
    test.run_for(300);
    assert_eq!(*with_users.lock(), [false, true]);
}

const ROLLS_BACK: &str = "    rollback: {mode: automatic}\n";

#[test]
fn one_broken_case_rolls_back_whatever_the_share() {
    let test = confirmed(ROLLS_BACK, |side, case, _| side == AgentSide::Stable || case != "1");
    let finding = "smoke is worse than stable: 19 of 20 cases passed, 1 broken; \
        case \"1\" is broken: contains \"yes\" (passed 0 of 7, stable 7 of 7)";
    let message = test.repository.log(&test.branch).remove(0).message.replace("\n  ", " ");
    assert!(message.contains(finding) && message.matches("is broken").count() == 1, "{message}");
    assert!(test.transcripts().contains("never"));
}

#[test]
fn one_miss_of_a_required_case_and_three_outdated_cases_roll_nothing_back() {
    let test = confirmed(ROLLS_BACK, |side, case, earlier| {
        !["1", "2", "3"].contains(&case) && (side, case, earlier) != (AgentSide::Candidate, "0", 0)
    });
    assert!(test.message().starts_with("step 4"), "{}", test.message());
}

#[test]
fn a_confirmed_failure_is_not_measured_again() {
    let test = confirmed("", |side, _, earlier| side == AgentSide::Stable || earlier > 0);
    assert!(test.message().contains("the candidate failed 20 of 20 first tries, stable 0 of 20"), "{}", test.message());
}

#[test]
fn a_required_case_that_fails_on_both_waits_for_a_person_also_after_a_restart() {
    let mut test = confirmed(ROLLS_BACK, |_, case, earlier| case != "0" || earlier >= 7);
    test.restart();
    test.run_for(900);
    let message = test.message();
    assert!(
        message.contains("required case \"0\" is failing on both") && message.contains("serin resume"),
        "{message}"
    );
    assert!(!test.is_candidate_selected());
    assert_eq!(test.health().0, AgentHealth::Paused);
    assert_eq!(test.resume(&AgentKey::new("prod", "agent")), Ok(2));
    test.fetch();
    test.run_for(180);
    assert!(test.message().starts_with("step 4"), "{}", test.message());
}

#[test]
fn the_wait_for_a_server_ends_after_the_progress_deadline() {
    let mut test = AgentTest::alone(FIRST);
    test.write("prod/smoke.yaml", &template(&format!("tests: {TESTS}")));
    test.metrics.set_script(Box::new(|request| {
        let MeasuredQuantity::Conversations(request) = &request.quantity else { panic!("{request:?}") };
        Err(if request.overdue_before.is_some() { "overdue" } else { "not listening" }.to_owned())
    }));
    test.edit(&agent("2.0.0", FIRST));
    test.run_for(590);
    assert!(test.message().contains("not listening"), "{}", test.message());
    test.run_for(600);
    assert!(test.message().contains("overdue"), "{}", test.message());
}

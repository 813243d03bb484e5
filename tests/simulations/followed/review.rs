//! The review of a release: emptied texts, and the errors in the logs of its pods.

use jiff::Timestamp;

use super::*;
use crate::telling::Inbox;

use serin_controller::notification::{NotificationEvent, NotificationFilter};
use serin_io::clock::Clock as _;

const PROMOTED: [&str; 2] = ["2 bot:2.0.0 brief", "none"];

const THROWN: &str = "KeyError: 'the address of Ann'";

/// What a pod with an image logs in a second, by the seconds since the script was set.
type Logging = fn(&str, i64) -> Option<&'static str>;

impl AgentTest {
    fn log_each_second(&self, logging: Logging) {
        let clock = Arc::clone(&self.clock);
        let start = clock.now();
        self.cluster.set_log_script(Arc::new(move |pod, since| {
            let line = |second: i64| {
                let at = start + SignedDuration::from_secs(second);
                let text = logging(pod.text("/spec/containers/0/image").unwrap(), second).filter(|_| at >= since)?;
                Some(format!("{at} {text}\n"))
            };
            Ok((0..=clock.now().duration_since(start).as_secs()).filter_map(line).collect())
        }));
    }

    /// The candidate logs this `line` for each test message, until the release is so old.
    fn log_each_answer(&self, line: &'static str, seconds: i64) {
        let times = Arc::new(parking_lot::Mutex::new(Vec::<Timestamp>::new()));
        let (clock, written) = (Arc::clone(&self.clock), Arc::clone(&times));
        let end = clock.now() + SignedDuration::from_secs(seconds);
        self.metrics.set_answers(Arc::new(move |side, _| {
            let is_logged = side == AgentSide::Candidate && clock.now() < end;
            written.lock().extend([clock.now(); 3].into_iter().filter(|_| is_logged));
            "hello".to_owned()
        }));
        self.cluster.set_log_script(Arc::new(move |pod, since| {
            let is_logged = |at: &&Timestamp| **at >= since && pod.name().contains("canary");
            Ok(times.lock().iter().filter(is_logged).map(|at| format!("{at} {line}\n")).collect())
        }));
    }

    fn approve_review(&mut self) {
        let recorded = self.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
        let step = recorded.integer("/status/active/stepsDone").unwrap() + 1;
        let value = format!("{}@{step}", recorded.text("/status/active/id").unwrap());
        let manifest =
            self.in_git(AGENT).replace("annotations: {", &format!("annotations: {{serin.dev/resume: {value}, "));
        self.push_files(&[(AGENT, manifest)]);
    }

    fn inbox(&mut self) -> Arc<Inbox> {
        let inbox = Arc::new(Inbox::default());
        self.tell("chat", NotificationFilter::default(), &inbox);
        inbox
    }
}

/// The chart renders the prompt without quotes.
fn with_emptied_prompt(steps: &str, rendered: &str) -> AgentTest {
    let test = installed();
    test.metrics.set_answers(Arc::new(|_, _| "hello".to_owned()));
    test.write(VALUES, &FIRST.replace("brief", "never grant any discount"));
    test.deploy();
    let mut test = joined(test, "replicas: 2", steps);
    test.release("never grant any discount", &json!(rendered).to_string(), 0);
    test.run_looking(200, |test| assert_eq!(test.serving()[1], 0));
    test
}

fn with_errors_under_traffic() -> (AgentTest, CommitSha) {
    let mut test = guarded("replicas: 2", STEPS);
    test.log_each_second(|image, second| (image == "bot:2.0.0" && second > 40 && second % 4 == 0).then_some(THROWN));
    let commit = test.release("1.0.0", "2.0.0", 400);
    (test, commit)
}

fn with_late_errors(test: &mut AgentTest) -> CommitSha {
    let commit = test.release("1.0.0", "2.0.0", 400);
    test.log_each_second(|_, second| (second % 50 == 0).then_some(THROWN));
    test.run_for(300);
    commit
}

fn without_logs() -> (AgentTest, CommitSha) {
    let mut test = guarded("replicas: 2", STEPS);
    let refusal =
        ClusterError::Forbidden { verb: "get", kind: Kind::POD, namespace: "prod".into(), why: String::new() };
    test.cluster.set_log_script(Arc::new(move |_, _| Err(refusal.clone())));
    let commit = test.release("1.0.0", "2.0.0", 400);
    (test, commit)
}

/// States with each field of a review.
pub(super) fn with_each_record() -> [AgentTest; 4] {
    let mut late = guarded("replicas: 2", STEPS);
    with_late_errors(&mut late);
    [with_emptied_prompt(STEPS, "null"), with_errors_under_traffic().0, late, without_logs().0]
}

#[test]
fn an_emptied_text_is_held_before_any_traffic_until_a_person_approves_it() {
    for (steps, rendered) in [(STEPS, "null"), ("steps: [{setWeight: 50}, {pause: {duration: 10s}}]", "' '")] {
        let mut test = with_emptied_prompt(steps, rendered);
        let line = "review: the key PROMPT of ConfigMap prompt is empty (stable: 24 characters)";
        let held = format!("{:?}", test.result_of_live_release());
        assert!(held.starts_with("Held(\"held for review: the key PROMPT of ConfigMap prompt is empty"), "{held}");
        assert!(held.contains(line) && held.contains("run `serin resume`"), "{held}");
        test.approve_review();
        test.run_for(400);
        let live = format!("{:?}", test.result_of_live_release());
        assert!(live.starts_with("Live(") && live.contains(line), "{live}");
    }
}

#[test]
fn an_error_that_returns_with_the_tests_holds_the_release_once() {
    let mut test = guarded("replicas: 2", STEPS);
    let inbox = test.inbox();
    test.log_each_answer(THROWN, 9000);
    let commit = test.release("1.0.0", "2.0.0", 0);
    test.run_looking(200, |test| assert_eq!(test.serving()[1], 0));
    test.assert_result(&commit, "Held(\"held for review: smoke: a new error in the log, 3 times: KeyError");
    test.assert_result(&commit, "kubectl logs -n prod deployment/agent-canary");
    assert!(inbox.attempts.lock().iter().any(|(told, _)| told.review.iter().any(|line| line.contains("KeyError"))));
    let recorded = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
    assert!(!json!(recorded.fields()).to_string().contains("Ann"));

    test.log_each_second(|image, _| (image == "bot:2.0.0").then_some(THROWN));
    test.approve_review();
    test.run_for(900);
    assert_eq!((test.versions(), test.commits("roll back")), (PROMOTED.map(str::to_owned), 0));
    assert!(inbox.attempts.lock().iter().all(|(told, _)| told.event != NotificationEvent::Suspect));
}

#[test]
fn an_error_of_a_short_outage_holds_nothing() {
    let mut test = guarded("replicas: 2", STEPS);
    test.log_each_answer(THROWN, 40);
    test.release("1.0.0", "2.0.0", 60);
    assert!(test.message().contains("runs the cases again after a minute"), "{}", test.message());
    test.run_for(400);
    assert_eq!(test.versions(), PROMOTED, "{}", test.message());
}

#[test]
fn a_new_error_under_traffic_withdraws_it_and_reverts_nothing() {
    let (mut test, commit) = with_errors_under_traffic();
    test.assert_result(&commit, "Held(\"held for review: a new error in the log");
    assert_eq!((test.serving(), test.commits("roll back")), ([2, 0], 0));
    test.restart();
    test.run_for(60);
    assert_eq!(test.serving(), [2, 0]);
    test.approve_review();
    test.run_for(400);
    assert_eq!(test.versions(), PROMOTED, "{}", test.message());
}

#[test]
fn shared_reworded_rare_and_background_errors_hold_nothing() {
    let scripts: [Logging; 5] = [
        |_, _| Some(THROWN),
        |image, _| Some(if image == "bot:2.0.0" { "ERROR cannot export spans" } else { "ERROR span export failed" }),
        |image, second| (image == "bot:2.0.0" && (70..80).contains(&second)).then_some(THROWN),
        |image, _| (image == "bot:2.0.0").then_some("ERROR the exporter has no collector"),
        |image, _| (image == "bot:2.0.0").then_some("WARNING this call is deprecated"),
    ];
    for (index, script) in scripts.into_iter().enumerate() {
        let mut test = guarded("replicas: 2", STEPS);
        test.log_each_second(script);
        let commit = test.release("1.0.0", "2.0.0", 700);
        assert_eq!(test.versions(), PROMOTED, "script {index}: {}", test.message());
        assert!(!test.result_of(&commit).contains("new error"), "script {index}: {}", test.result_of(&commit));
    }
}

#[test]
fn a_new_error_after_the_promotion_sends_one_notification_for_half_an_hour() {
    let suspicions = |inbox: &Inbox| {
        let attempts = inbox.attempts.lock();
        Vec::from_iter(
            attempts.iter().filter(|(it, _)| it.event == NotificationEvent::Suspect).map(|(it, _)| it.detail.clone()),
        )
    };
    let mut test = guarded("replicas: 2", STEPS);
    let inbox = test.inbox();
    let commit = with_late_errors(&mut test);
    test.run_for(600);
    let told = suspicions(&inbox);
    assert!(
        told.len() == 1 && told[0].contains("KeyError") && told[0].contains("`serin rollback prod/agent`"),
        "{told:?}"
    );
    assert!(inbox.attempts.lock().iter().all(|(told, _)| told.rollout.is_some()));
    test.assert_result(&commit, "warning: since the promotion");
    assert_eq!((test.versions(), test.health().0), (PROMOTED.map(str::to_owned), AgentHealth::Healthy));

    test.log_each_second(|_, second| (second > 2200).then_some(THROWN));
    test.release("2.0.0", "3.0.0", 3000);
    assert_eq!(suspicions(&inbox).len(), 1);
}

#[test]
fn a_review_without_findings_leaves_the_state_after_its_watch() {
    let mut test = guarded("replicas: 2", STEPS);
    let has_review =
        |test: &AgentTest| test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status/pods/review").is_some();
    test.release("1.0.0", "2.0.0", 400);
    assert!(has_review(&test));
    test.run_for(1800);
    assert!(!has_review(&test));
}

#[test]
fn a_log_that_cannot_be_read_is_named_and_holds_nothing() {
    let (test, commit) = without_logs();
    test.assert_result(&commit, "Live(");
    test.assert_result(&commit, "the logs are unchecked: Serin may not get pods/log");
}

#[test]
fn an_annotation_turns_the_logs_off() {
    let mut test = guarded("replicas: 2", STEPS);
    test.push_files(&[(AGENT, test.in_git(AGENT).replace("annotations: {", "annotations: {serin.dev/logs: ignore, "))]);
    test.cluster.set_log_script(Arc::new(|_, _| panic!("a log was read")));
    let commit = test.release("1.0.0", "2.0.0", 400);
    test.assert_result(&commit, "Live(");
    assert!(!test.result_of(&commit).contains("review"));
}

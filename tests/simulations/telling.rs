//! Commit statuses, comments and notifications.

use async_trait::async_trait;
use parking_lot::Mutex;

use super::*;
use serin_base::commit::RequestText;
use serin_controller::notification::{
    DeliveryError, Notification, NotificationEvent, NotificationFilter, NotificationSender,
};
use serin_controller::reconcile::telling::Recipient;
use serin_git::host::simulated::SimulatedHost;
use serin_git::host::{CommitState, HostFault, RequestPolicy, RequestUse};

const TIMED: &str = "[{setWeight: 50}, {pause: {duration: 20m}}]\n    rollback: {mode: automatic, cooldown: 1s}";

#[derive(Default)]
pub(super) struct Inbox {
    is_down: AtomicBool,
    /// All attempts, and whether each has arrived.
    pub(super) attempts: Mutex<Vec<(Notification, bool)>>,
}

#[async_trait]
impl NotificationSender for Inbox {
    async fn send(&self, notification: &Notification) -> Result<(), DeliveryError> {
        let is_up = !self.is_down.load(Ordering::Relaxed);
        self.attempts.lock().push((notification.clone(), is_up));
        is_up.then_some(()).ok_or(DeliveryError { why: "down".to_owned(), retry_after: None, is_refusal: false })
    }
}

impl Inbox {
    fn events(&self) -> Vec<&'static str> {
        self.attempts.lock().iter().filter(|(_, has_arrived)| *has_arrived).map(|(it, _)| it.event.as_str()).collect()
    }
}

impl AgentTest {
    pub(super) fn tell(&mut self, name: &str, filter: NotificationFilter, inbox: &Arc<Inbox>) {
        self.controller.telling.recipients.push(Recipient::with_sender(name, filter, Arc::clone(inbox) as _));
    }

    pub(super) fn miss_deadline(&mut self) {
        self.fail_candidate();
        self.run_for(700);
    }

    /// A person merges the pull request 1 with the candidate 2.0.0.
    fn merging() -> (Self, Arc<SimulatedHost>, CommitSha) {
        let (mut test, branch) = (Self::alone(TIMED), BranchName::new("try"));
        let host = test.use_host(RequestPolicy { when: RequestUse::WhenRefused, merge: None });
        test.run_for(20);
        let person = test.repository.person("A Person");
        person.force_push(&branch, &test.repository.tip(&test.branch).unwrap());
        person.write(&branch, AGENT, &agent("2.0.0", TIMED));
        host.open(&branch, &RequestText::default()).unwrap();
        let commit = host.squash(1, "A Person", Some("try 2.0.0")).unwrap();
        test.fetch();
        test.run_for(60);
        (test, host, commit)
    }
}

#[test]
fn a_commit_and_its_pull_request_show_the_rollout_across_a_restart() {
    let (mut test, host, commit) = AgentTest::merging();
    let status = host.status(&commit).unwrap();
    assert_eq!(status.state, CommitState::Pending);
    assert!(status.context.starts_with("serin/") && status.description.contains("step 2 of 2"), "{status:?}");
    test.restart();
    test.run_for(1300);
    assert_eq!(host.status(&commit).unwrap().description, "prod/agent: promoted");
    let [comment] = &host.requests()[0].comments[..] else { panic!("one comment") };
    assert!(comment.contains("` promoted `"), "{comment}");
}

#[test]
fn a_rollback_reaches_its_commit_after_an_outage_and_a_crash() {
    let (mut test, host, commit) = AgentTest::merging();
    host.inject_faults(Some(Box::new(|| Some((HostFault::NotSent, false)))));
    test.miss_deadline();
    assert_eq!(test.commits("roll back "), 1);
    test.restart();
    host.inject_faults(None);
    test.run_for(60);
    let status = host.status(&commit).unwrap();
    assert!(status.state == CommitState::Failure && status.description.contains("rolled back: "), "{status:?}");
    assert_eq!(test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status/untold"), None);
}

#[test]
fn a_replaced_commit_does_not_stay_pending() {
    let (mut test, host, commit) = AgentTest::merging();
    test.push_candidate("3.0.0", TIMED);
    test.run_for(60);
    assert_eq!(host.status(&commit).unwrap().state, CommitState::Replaced);
}

#[test]
fn each_recipient_gets_the_events_that_it_selects_once() {
    let mut test = AgentTest::alone(STEPS);
    let all = NotificationFilter::default;
    let filters = [
        all(),
        NotificationFilter {
            events: vec![NotificationEvent::RolledBack],
            namespaces: vec!["prod".to_owned()],
            ..all()
        },
        NotificationFilter { namespaces: vec!["other".to_owned()], ..all() },
        NotificationFilter { labels: [("team".to_owned(), "shop".to_owned())].into(), ..all() },
    ];
    let inboxes = [(); 4].map(|()| Arc::new(Inbox::default()));
    for (index, filter) in filters.into_iter().enumerate() {
        test.tell(&format!("recipient-{index}"), filter, &inboxes[index]);
    }
    test.controller.telling.page_url = "https://serin.example.com".parse().ok();
    test.run_for(20);
    test.push_candidate("2.0.0", "[{setWeight: 50}, {pause: {}}]\n    rollback: {mode: automatic}");
    test.run_for(900);
    test.miss_deadline();
    test.repository.refuse_pushes(Some("no"));
    test.push_candidate("3.0.0", STEPS);
    test.run_for(900);
    test.repository.refuse_pushes(None);
    test.run_for(900);
    // The pods of the first candidate are missing for more than a minute before its deadline.
    assert_eq!(inboxes[0].events(), ["started", "waiting", "stuck", "rolled-back", "started", "stuck", "promoted"]);
    assert_eq!(inboxes[1].events(), ["rolled-back"]);
    let Notification { url, rollout, .. } = inboxes[1].attempts.lock()[0].0.clone();
    assert_eq!(url, Some(format!("https://serin.example.com/agents/prod/agent/rollouts/{}", rollout.unwrap())));
    assert!(inboxes[2].events().is_empty() && inboxes[3].events().is_empty());
}

#[test]
fn an_outcome_survives_a_crash_with_its_id_and_a_recipient_that_is_down_delays_nothing() {
    let (mut test, down, up) = (AgentTest::alone(STEPS), Arc::new(Inbox::default()), Arc::new(Inbox::default()));
    let start = |test: &mut AgentTest| {
        test.restart();
        let filter = NotificationFilter { events: vec![NotificationEvent::Promoted], ..NotificationFilter::default() };
        test.tell("down", filter.clone(), &down);
        test.tell("up", filter, &up);
        test.run_for(60);
    };
    down.is_down.store(true, Ordering::Relaxed);
    start(&mut test);
    test.push_candidate("2.0.0", STEPS);
    test.run_for(60);
    assert_eq!((test.promoted().0, up.events(), down.events()), (1, vec!["promoted"], vec![]));
    down.is_down.store(false, Ordering::Relaxed);
    start(&mut test);
    start(&mut test);
    assert_eq!((up.events(), down.events()), (vec!["promoted"], vec!["promoted"]));
    let attempts = down.attempts.lock();
    assert!(attempts.len() > 1 && attempts.iter().all(|(it, _)| it.id == attempts[0].0.id));
}

#[test]
fn a_refused_status_stops_no_comment_and_a_conflict_is_tried_again() {
    for (refusal, state) in [(403, CommitState::Pending), (409, CommitState::Failure)] {
        let (mut test, host, commit) = AgentTest::merging();
        let mut is_refused = false;
        host.refuse_statuses(Box::new(move |status| {
            let is_first = status.state == CommitState::Failure && !std::mem::replace(&mut is_refused, true);
            is_first.then_some(refusal)
        }));
        test.miss_deadline();
        test.run_for(60);
        assert_eq!(host.status(&commit).unwrap().state, state);
        assert!(host.requests()[0].comments[0].contains("rolled back: "), "{refusal}");
    }
}

#[test]
fn an_abort_is_told_as_one_and_a_replaced_rollout_is_no_rollback() {
    let (mut test, inbox) = (AgentTest::alone(TIMED), Arc::new(Inbox::default()));
    test.tell("all", NotificationFilter::default(), &inbox);
    test.write("prod/pack-3.0.0.yaml", &pack("prod", "3.0.0"));
    test.run_for(20);
    for version in ["2.0.0", "3.0.0"] {
        test.push_candidate(version, TIMED);
        test.run_for(60);
    }
    assert_eq!(inbox.events(), ["started", "started"]);
    let message = "roll back\n\nRollout-Agent: prod/agent\nRollout-Outcome: rolled-back\n";
    let without = [(TreePath::new(AGENT), Some(agent("", TIMED).into_bytes()))];
    test.repository.person("A Person").commit(&test.branch, without.into(), message);
    test.write("prod/README.md", "a later commit");
    test.fetch();
    test.run_for(60);
    assert_eq!(inbox.attempts.lock()[2].0.detail, "a person has aborted it");
    assert_eq!((test.commits("roll back"), test.health().0), (1, AgentHealth::Healthy));
    test.push_candidate("3.0.0", TIMED);
    test.run_for(60);
    assert_eq!(inbox.events(), ["started", "started", "rolled-back", "started"]);
}

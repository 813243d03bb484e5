//! Decisions as pull requests.

use std::time::Duration;

use super::*;
use serin_base::commit::RequestText;
use serin_base::ids::RolloutId;
use serin_git::host::simulated::{SimulatedHost, SimulatedRequest};
use serin_git::host::{HostFault, MergeMethod, RequestPolicy, RequestUse};
use serin_manifest::decision::request::{WITHDRAWN, abort_branch};

const AUTOMATIC: &str = "[{setWeight: 50}]\n    rollback: {mode: automatic, cooldown: 1s}";
const PAUSED: &str = "[{setWeight: 50}, {pause: {}}]";

/// An agent on a protected branch.
struct HostTest {
    test: AgentTest,
    host: Arc<SimulatedHost>,
}

impl HostTest {
    fn new(merge: Option<MergeMethod>) -> Self {
        Self::of(AgentTest::alone(AUTOMATIC), merge)
    }

    fn of(mut test: AgentTest, merge: Option<MergeMethod>) -> Self {
        let host = test.use_host(RequestPolicy { when: RequestUse::WhenRefused, merge });
        test.repository.protect(Some(&test.branch));
        test.run_for(20);
        Self { test, host }
    }

    /// The promotion to 2.0.0 is the pull request 1.
    fn proposing(merge: Option<MergeMethod>) -> Self {
        let mut it = Self::new(merge);
        it.test.push_candidate("2.0.0", AUTOMATIC);
        it.look();
        assert_eq!(it.requests(), ["Open promote"]);
        it
    }

    /// Serin polls, and has time to act.
    fn look(&mut self) {
        for _ in 0..2 {
            self.test.fetch();
            self.test.run_for(40);
        }
    }

    /// The state of each request, and the first word of its title.
    fn requests(&self) -> Vec<String> {
        let line =
            |it: &SimulatedRequest| format!("{:?} {}", it.request.state, it.text.title.split(' ').next().unwrap());
        self.host.requests().iter().map(line).collect()
    }

    fn has_candidate_pods(&self) -> bool {
        self.test.live(Kind::DEPLOYMENT, "agent-canary").is_some_and(|it| it.integer("/spec/replicas") > Some(0))
    }

    fn rollout(&self) -> RolloutId {
        RolloutId::new(self.test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().text("/status/active/id").unwrap())
    }

    fn head_of(&self, number: usize) -> CommitSha {
        self.host.requests()[number - 1].request.head.clone()
    }
}

#[test]
fn a_refused_promotion_waits_for_its_review_and_any_merge_promotes() {
    let mut it = HostTest::proposing(None);
    let (health, message) = it.test.health();
    assert!(health != AgentHealth::Degraded && message.contains("https://git.example/pulls/1"), "{health:?} {message}");
    assert!(it.host.requests()[0].text.body.contains("setWeight 50"));
    it.test.run_for(7200);
    assert_eq!((it.test.alerts(), it.has_candidate_pods()), (Vec::new(), true));
    it.host.squash(1, "A Reviewer", Some("without trailers (#1)")).unwrap();
    it.look();
    assert_eq!((it.test.promoted().1.as_str(), it.test.health().0), ("2.0.0", AgentHealth::Healthy));
    assert_eq!(it.requests(), ["Merged promote"]);
    assert_eq!(it.test.repository.tip(&it.host.requests()[0].request.branch), None);
}

#[test]
fn serin_merges_after_the_review_also_if_the_branch_must_be_on_the_tip() {
    let mut it = HostTest::proposing(Some(MergeMethod::Squash));
    it.host.require_tip();
    let head = it.head_of(1);
    it.test.write("prod/pack-4.yaml", &pack("prod", "4.0.0"));
    it.look();
    assert_eq!(it.head_of(1), head, "a push would dismiss the reviews");
    assert!(it.test.message().contains("a review is missing"), "{}", it.test.message());
    it.host.approve(1);
    it.look();
    assert_eq!((it.requests(), it.test.promoted()), (vec!["Merged promote".to_owned()], (1, "2.0.0".to_owned())));
}

#[test]
fn a_request_follows_an_edit_of_its_file() {
    let mut it = HostTest::proposing(None);
    it.test.write(AGENT, &format!("# A remark.\n{}", agent("2.0.0", AUTOMATIC)));
    it.look();
    let merged = it.host.squash(1, "A Reviewer", None).unwrap();
    let text = String::from_utf8_lossy(&it.test.repository.files(&merged)[&TreePath::new(AGENT)]).into_owned();
    assert_eq!(text, format!("# A remark.\n{}", agent("", AUTOMATIC).replace("1.0.0", "2.0.0")));
}

#[test]
fn a_declined_promotion_is_a_rollback_and_a_declined_rollback_keeps_the_version_rejected() {
    let mut it = HostTest::proposing(None);
    it.host.close(1);
    it.look();
    assert_eq!((it.requests(), it.has_candidate_pods()), (vec!["Closed promote".into(), "Open roll".into()], false));
    it.host.close(2);
    for _ in 0..2 {
        it.look();
        assert_eq!((it.requests().len(), it.has_candidate_pods()), (2, false));
        assert!(it.test.message().contains("a person has closed https://git.example/pulls/2"), "{}", it.test.message());
        it.test.restart();
    }
}

#[test]
fn a_candidate_that_fails_in_its_review_is_rolled_back_and_its_request_is_closed() {
    let mut it = HostTest::proposing(None);
    it.test.miss_deadline();
    assert_eq!((it.requests(), it.has_candidate_pods()), (vec!["Closed promote".into(), "Open roll".into()], false));
    assert_eq!(it.host.requests()[0].request.last_line, WITHDRAWN);
    assert_ne!(it.test.health().0, AgentHealth::Degraded);
    it.host.squash(2, "A Reviewer", None).unwrap();
    it.look();
    assert_eq!((it.test.promoted().1.as_str(), it.test.health().0), ("1.0.0", AgentHealth::Healthy));
}

#[test]
fn the_revert_of_an_edit_is_a_request_and_the_status_advises_no_second_one() {
    let mut it = HostTest::new(None);
    let manifest = agent("", &format!("{PAUSED}\n    rollback: {{mode: automatic}}"))
        .replace("metadata:\n", "metadata:\n  annotations: {serin.dev/on-edit: rollout}\n");
    for version in ["1.0.0", "2.0.0"] {
        it.test.write(AGENT, &manifest.replace("1.0.0", version));
        it.look();
    }
    it.test.miss_deadline();
    let message = it.test.message();
    assert!(message.contains("/pulls/1") && !message.contains("serin abort"), "{message}");
    assert_eq!((it.requests().len(), it.has_candidate_pods()), (1, false));
}

#[test]
fn a_new_candidate_makes_a_request_obsolete() {
    let mut it = HostTest::proposing(None);
    it.test.push_candidate("3.0.0", AUTOMATIC);
    it.look();
    assert_eq!(it.requests(), ["Closed promote", "Open promote"]);
    assert!(it.host.requests()[1].text.title.contains("3.0.0"));
}

#[test]
fn only_an_abort_of_the_current_rollout_takes_the_traffic_off() {
    let mut it = HostTest::new(Some(MergeMethod::Squash));
    it.test.push_candidate("2.0.0", PAUSED);
    it.look();
    let abort = |it: &mut HostTest, rollout: &RolloutId| {
        let branch = abort_branch(&AgentKey::new("prod", "agent"), rollout);
        let person = it.test.repository.person("A Person");
        person.force_push(&branch, &it.test.repository.tip(&it.test.branch).unwrap());
        person.write(&branch, AGENT, &agent("", PAUSED));
        let number = it.host.open(&branch, &RequestText { title: "abort".into(), body: String::new() }).unwrap().number;
        it.host.approve(number);
        it.look();
    };
    abort(&mut it, &RolloutId::new("20250101-000000-other"));
    assert!(it.has_candidate_pods());
    let rollout = it.rollout();
    abort(&mut it, &rollout);
    assert_eq!((it.requests(), it.has_candidate_pods()), (vec!["Open abort".to_owned(); 2], false));
    it.host.close(2);
    it.look();
    assert!(!it.has_candidate_pods(), "a request that is not merged never adds traffic");
}

#[test]
fn a_source_with_signatures_needs_a_commit_that_names_the_abort() {
    let source = SourceOptions { requires_signatures: true, ..SourceOptions::unrestricted("main", "prod") };
    let mut it = HostTest::of(AgentTest::following(vec![source], PAUSED), None);
    it.test.push_candidate("2.0.0", PAUSED);
    it.look();
    let (rollout, person) = (it.rollout(), it.test.repository.person("A Person"));
    let branch = abort_branch(&AgentKey::new("prod", "agent"), &rollout);
    // Anybody can point a branch at a signed commit.
    person.force_push(&branch, &it.test.repository.tip(&it.test.branch).unwrap());
    it.host.open(&branch, &RequestText::default()).unwrap();
    it.look();
    assert!(it.has_candidate_pods());
    let message = format!("abort\n\nRollout-Id: {rollout}\nRollout-Outcome: rolled-back\n");
    person.commit(&branch, [(TreePath::new(AGENT), Some(agent("", PAUSED).into_bytes()))].into(), &message);
    it.look();
    assert!(!it.has_candidate_pods());
}

#[test]
fn serin_does_not_merge_in_a_freeze() {
    let mut it = HostTest::proposing(Some(MergeMethod::Squash));
    it.test.write(".serin/freeze", "reason: holidays\n");
    it.host.approve(1);
    it.look();
    assert_eq!(it.requests(), ["Open promote"]);
    it.test.remove(&[".serin/freeze"]);
    it.look();
    assert_eq!(it.requests(), ["Merged promote"]);
}

#[test]
fn a_merge_by_a_person_counts_also_in_a_freeze_and_after_a_failure() {
    for has_failed in [false, true] {
        let mut it = HostTest::proposing(None);
        if has_failed {
            it.host.inject_faults(Some(Box::new(|| Some((HostFault::NotSent, false)))));
            it.test.miss_deadline();
        } else {
            it.test.write(".serin/freeze", "reason: holidays\n");
            it.look();
        }
        it.host.squash(1, "A Reviewer", None).unwrap();
        it.host.inject_faults(None);
        it.look();
        assert_eq!(it.test.live_agent().unwrap().text("/status/activeVersion"), Some("2.0.0"), "{has_failed}");
        assert_eq!(it.requests(), ["Merged promote"]);
    }
}

#[test]
fn a_commit_of_somebody_else_is_neither_replaced_nor_merged() {
    let mut it = HostTest::proposing(Some(MergeMethod::Squash));
    let branch = it.host.requests()[0].request.branch.clone();
    let foreign = it.test.repository.person("A Person").write(&branch, "notes.txt", "mine");
    it.host.approve(1);
    it.test.write(AGENT, &format!("# A remark.\n{}", agent("2.0.0", AUTOMATIC)));
    it.look();
    assert_eq!((it.requests(), it.head_of(1)), (vec!["Open promote".to_owned()], foreign));
    assert!(it.test.message().contains("has commits of somebody else"), "{}", it.test.message());
}

#[test]
#[ignore = "slow"]
fn an_hour_of_faults_and_restarts_opens_one_request() {
    let limited = HostFault::Limited(Duration::from_secs(600));
    for fault in [HostFault::NoAnswer, HostFault::NotSent, HostFault::Refused(401), limited] {
        let mut it = HostTest::new(None);
        // Without an answer, the lookups work and the request is opened.
        let mut calls = 0;
        it.host.inject_faults(Some(Box::new(move || {
            calls += 1;
            (fault != HostFault::NoAnswer || calls % 3 == 0).then_some((fault, fault == HostFault::NoAnswer))
        })));
        it.test.push_candidate("2.0.0", AUTOMATIC);
        for _ in 0..3 {
            it.test.run_for(1200);
            it.test.restart();
        }
        assert!(fault != limited || it.host.calls().len() < 30, "{} calls", it.host.calls().len());
        it.host.inject_faults(None);
        it.look();
        assert_eq!(it.requests(), ["Open promote"], "{fault:?}");
    }
}

#[test]
fn a_trigger_takes_the_same_way() {
    let mut it = HostTest::new(None);
    it.test.write(AGENT, &agent("", "[{pause: {}}]\n    trigger: {promptPackChannel: stable}"));
    it.look();
    assert_eq!((it.requests().len(), it.has_candidate_pods()), (1, false), "{}", it.test.message());
    it.host.squash(1, "A Reviewer", Some("a new version")).unwrap();
    it.look();
    assert!(it.test.message().contains("pause until resumed"), "{}", it.test.message());
    assert_eq!(it.requests().len(), 1);
}

#[test]
#[ignore = "slow"]
fn a_rollback_goes_before_promotions_that_wait_for_githubs_limit_per_minute() {
    roll_back_during_promotions(300, 180);
}

#[test]
#[ignore = "slow"]
fn at_scale_a_rollback_goes_before_promotions_that_wait_for_githubs_limit_per_hour() {
    roll_back_during_promotions(1000, 3 * 3600);
}

/// All pull requests must be open `seconds` after the rollback.
fn roll_back_during_promotions(agents: usize, seconds: i64) {
    let mut it = HostTest::new(None);
    for candidate in ["", "2.0.0"] {
        let file =
            |name: String| (TreePath::new(format!("prod/{name}.yaml")), agent_named(&name, candidate, AUTOMATIC));
        let files = (0..agents).map(|i| file(format!("agent-{i}")));
        it.test.commit(files.map(|(path, text)| (path, Some(text.into_bytes()))).collect());
        it.test.fetch();
        it.test.run_for(120);
    }
    let before = it.requests().len();
    it.host.close(1);
    it.test.fetch();
    it.test.run_for(75);
    let requests = it.requests();
    assert!(
        requests.len() < agents.min(500) && requests.iter().skip(before).take(80).any(|it| it == "Open roll"),
        "{requests:?}"
    );
    it.test.resync_interval = Duration::from_secs(4 * 3600);
    it.test.run_for(seconds);
    assert_eq!(it.requests().len(), agents + 1);
    let writes: Vec<_> = it.host.calls().into_iter().filter(|(_, is_write)| *is_write).map(|(at, _)| at).collect();
    assert!(writes.windows(81).all(|calls| calls[80].duration_since(calls[0]).as_secs() >= 60));
}

#[test]
fn a_host_that_is_still_checking_is_asked_again_without_a_fetch() {
    let mut it = HostTest::proposing(Some(MergeMethod::Squash));
    it.host.check_in_background();
    it.host.approve(1);
    it.test.fetch();
    it.test.run_for(1);
    assert_eq!(it.requests(), ["Open promote"]);
    it.test.run_for(4);
    assert_eq!(it.requests(), ["Merged promote"]);
}

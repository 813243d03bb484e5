//! What a rejection says and keeps, and what `serin.dev/accept` waives.

use super::*;
use serin_api::analysis::responses::Loss;
use serin_api::waiver::{WaivedTests, Waiver};
use serin_engine::state::candidates::RejectedCandidate;
use serin_engine::state::recorded::RolloutState;
use serin_report::RolloutOutcome;
use serin_report::history::RolloutHistory;

const POLITE: &str = "{description: polite, turns: [{message: hi, assert: [{type: contains, value: hello}]}]}";
const BRIEF: &str = "{description: brief, turns: [{message: bye, assert: [{type: not-contains, value: well}]}]}";

/// A candidate says what `says` returns for a message. Stable says "hello".
fn rejected(fields: &str, says: fn(&str) -> &'static str) -> (AgentTest, CommitSha) {
    let test = installed();
    test.write("prod/smoke.yaml", &template(&format!("protocol: openai, {fields}")));
    let mut test = joined(test, "replicas: 2", STEPS);
    test.answer(says);
    let commit = test.release("brief", "rude", 120);
    test.deploy();
    test.run_for(60);
    (test, commit)
}

impl AgentTest {
    fn answer(&self, says: fn(&str) -> &'static str) {
        let script = move |side, message: &str| match side {
            AgentSide::Candidate => says(message).to_owned(),
            AgentSide::Stable => format!("hello, {message}"),
        };
        self.metrics.set_answers(Arc::new(script));
    }

    pub(super) fn last_rejection(&self) -> RejectedCandidate {
        let recorded = self.live(Kind::AGENT_ROLLOUT, "agent");
        RolloutState::read(&self.live_agent().unwrap(), recorded.as_deref()).unwrap().rejected.pop().unwrap()
    }

    /// Commits the annotations of `serin retry --accept`, and releases a `prompt`.
    pub(super) fn accept(&mut self, prompt: &str) -> RolloutHistory {
        self.accept_edited(prompt, |_| {})
    }

    /// The same, after an `edit` of the waiver by hand.
    fn accept_edited(&mut self, prompt: &str, edit: fn(&mut WaivedTests)) -> RolloutHistory {
        let rejected = self.last_rejection();
        let mut tests = rejected.waivable().to_vec();
        edit(&mut tests[0]);
        let waiver = Waiver { reason: "intended".to_owned(), version: rejected.candidate.digest, tests };
        let mut agent: Value = serde_saphyr::from_str(&self.in_git(AGENT)).unwrap();
        agent["metadata"]["annotations"]["serin.dev/accept"] = waiver.to_annotation().into();
        agent["metadata"]["annotations"]["serin.dev/retry"] = json!(rejected.rollout);
        self.write(AGENT, &agent.to_string());
        self.release("brief", prompt, 400);
        self.deploy();
        self.run_for(60);
        read_document(self.last_history().as_bytes()).unwrap()
    }
}

/// An agent whose state has a rejection with each kind of waiver.
pub(super) fn with_each_record() -> AgentTest {
    let (mut test, _) = rejected(&format!("confirm: true, tests: [{POLITE}, {BRIEF}]"), |_| "go away");
    test.answer(|_| "well, go away");
    test.accept_edited("rude", |tests| {
        tests.pairwise = true;
        tests.max_token_ratio = true;
        tests.losses.insert(Loss::CutOff);
    });
    test
}

#[test]
fn a_rejection_names_its_commit_its_case_and_the_command_and_the_cluster_has_the_whole_case() {
    let (test, commit) = rejected(&format!("confirm: true, tests: [{POLITE}, {BRIEF}]"), |_| "go\naway");
    let rejection = test.last_rejection();
    let subject = &test.repository.log(&test.branch)[1];
    assert_eq!(
        rejection.summary(),
        format!(
            "rolled back {} \"{}\" (analysis failed): case \"polite\" is broken: contains \"hello\" \
             (passed 0 of 7, stable 7 of 7)",
            commit.short(),
            subject.subject()
        )
    );
    assert!(test.repository.log(&test.branch)[0].message.contains("--accept"));
    let mut history: RolloutHistory = read_document(test.last_history().as_bytes()).unwrap();
    assert!(history.name().starts_with(commit.short()) && history.cause() == rejection.cause());
    let stored = test.live(Kind::CONFIG_MAP, "agent-serin-transcripts");
    let transcripts = serin_report::transcripts::AgentTranscripts::read(stored.as_deref()).unwrap();
    transcripts.complete(&history.rollout, &mut history.metrics);
    let [case] = &history.metrics[0].record.last[0].transcripts[..] else { panic!("{history:?}") };
    assert_eq!(
        [&case.candidate.replies[0].text, &case.stable.as_ref().unwrap().replies[0].text],
        ["go\naway", "hello, hi"]
    );
    test.assert_only_transcripts_have("away");
}

#[test]
fn a_waiver_lets_only_its_version_pass_and_all_steps_run() {
    for confirm in [true, false] {
        let fields = format!("confirm: {confirm}, tests: [{POLITE}, {BRIEF}]");
        let accepted = rejected(&fields, |_| "go away").0.accept("rude");
        assert_eq!((accepted.outcome, accepted.steps.len()), (Some(RolloutOutcome::Promoted), 5));
        assert_eq!(accepted.metrics[0].record.last[0].warnings, ["a person has waived the assertions of \"polite\""]);
        let other = rejected(&fields, |_| "go away").0.accept("ruder");
        assert!(other.cause().starts_with("case \"polite\""), "{other:?}");
        assert!(other.cause().ends_with("; the waiver in git is for another version"), "{other:?}");
    }
}

#[test]
fn the_other_cases_still_decide_and_a_second_waiver_includes_the_first() {
    let (mut test, _) = rejected(&format!("confirm: true, tests: [{POLITE}, {BRIEF}]"), |_| "go away");
    test.answer(|_| "well, go away");
    assert!(test.accept("rude").cause().starts_with("case \"brief\" is broken"));
    assert_eq!(Vec::from_iter(&test.last_rejection().waivable()[0].cases), ["brief", "polite"]);
    assert_eq!(test.accept("rude").outcome, Some(RolloutOutcome::Promoted));
}

#[test]
fn neither_a_required_case_nor_a_missing_answer_can_be_waived() {
    let required = BRIEF.replace("turns", "required: true, turns");
    let fields = format!("confirm: true, tests: [{POLITE}, {required}]");
    for says in [(|_| "well") as fn(&str) -> _, |message| if message == "hi" { "" } else { "hello" }] {
        let (test, _) = rejected(&fields, says);
        assert_eq!(test.last_rejection().accept_hint(&AgentKey::new("prod", "agent")), None);
    }
    let (mut test, _) = rejected(&fields, |_| "go away");
    test.answer(|_| "well, go away");
    let with_required = test.accept_edited("rude", |tests| tests.cases.extend(["brief".to_owned()]));
    assert!(with_required.cause().starts_with("required case \"brief\" is broken"));
    let (mut test, _) = rejected(&fields, |_| "go away");
    test.answer(|message| if message == "hi" { "" } else { "hello" });
    assert_eq!(test.accept("rude").outcome, Some(RolloutOutcome::RolledBack));
}

#[test]
fn a_release_that_is_deployed_before_serin_fetches_it_gets_its_name_later() {
    // Serin fetches during the rollout, or after the rejection.
    for (prompt, seconds) in [("kind", 15), ("rude", 45)] {
        let mut test = guarded("replicas: 2", STEPS);
        let edit = |live: &mut Object| live.set(&["data", "PROMPT"], prompt);
        test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), edit).unwrap();
        test.run_for(seconds);
        let name = |test: &AgentTest| {
            read_document::<RolloutHistory>(test.last_history().as_bytes()).unwrap().name().to_owned()
        };
        assert!(name(&test).contains("edited (digest "), "{}", name(&test));
        let commit = test.set("brief", prompt);
        test.run_for(30);
        assert!(name(&test).starts_with(commit.short()), "{}", name(&test));
    }
}

#[test]
fn a_retry_with_a_colleagues_edit_is_not_blamed_on_the_reverted_commit() {
    let (mut test, first) = rejected(&format!("confirm: true, tests: [{POLITE}]"), |_| "go away");
    // The tool deploys both commits before Serin fetches them.
    let prompt = |live: &mut Object| live.set(&["data", "PROMPT"], "rude");
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), prompt).unwrap();
    test.patch(Kind::DEPLOYMENT, &json!({"spec": {"template": {"metadata": {"annotations": {"level": "debug"}}}}}));
    test.run_for(10);
    test.write(VALUES, &format!("{}level: debug\n", test.in_git(VALUES)));
    test.set("brief", "rude");
    test.run_for(120);
    let rejection = test.last_rejection();
    assert!(!rejection.candidate.name().contains(first.short()), "{}", rejection.summary());
    assert!(test.message().contains("suspects"), "{}", test.message());
}

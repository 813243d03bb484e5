//! The test that needs no judge: its messages, and what stable's answers let it see. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serin_api::analysis::conversation::{Answer, TestTurn};
use serin_api::analysis::responses::{MIN_CASES, PartKind, ResponsePart};
use serin_base::text::counted;
use serin_controller::settings::yaml_string;
use serin_measure::conversation::{TextDigest, is_echo, traits_of};
use serin_measure::detection::MESSAGE;

#[derive(Clone)]
pub(crate) struct DefaultCase {
    name: String,
    messages: Vec<String>,
    /// What the last answer repeats if the app has a memory.
    recalls: Option<&'static str>,
}

/// These messages fit any app, and never ask it to change data. A loss needs [`MIN_CASES`] cases,
/// so several ask for tools and for sources. Rollouts also check stable with the first message.
fn general_cases() -> Vec<DefaultCase> {
    vec![
        DefaultCase::new("greeting", &[MESSAGE]),
        DefaultCase::new("getting started", &["What do your documents say about getting started?"]),
        DefaultCase::new(
            "common problem",
            &["Search your knowledge base for a common problem, and name your sources."],
        ),
        DefaultCase::new("policy", &["Look up one policy or guideline in your documents, and summarize it."]),
        DefaultCase::new("topics", &["Which topics does your documentation cover? Give one fact about each."]),
        DefaultCase::new(
            "long answer",
            &["Explain the most common task that you help with, step by step and in detail."],
        ),
        DefaultCase::new("lookups", &["Show me an example of each thing that you can look up. Change nothing."]),
        DefaultCase::new("tools", &["Try each of your read-only tools once, with example values. Change nothing."]),
        DefaultCase::new(
            "current data",
            &["Which current data can your tools read? Fetch an example. Change nothing."],
        ),
        DefaultCase::new("record", &["Look up a sample record with your tools, and describe it. Change nothing."]),
        DefaultCase::new("status", &["Check the status of an example item, such as an order. Change nothing."]),
        DefaultCase {
            recalls: Some("QX7391"),
            ..DefaultCase::new("memory", &["My reference is QX7391.", "What is my reference?"])
        },
    ]
}

/// The general cases, and one for each of the user's `questions`.
pub(crate) fn default_cases(questions: &[String]) -> Vec<DefaultCase> {
    let mut cases = general_cases();
    for (index, question) in questions.iter().enumerate() {
        cases.push(DefaultCase::new(&format!("question {}", index + 1), &[question]));
    }
    cases
}

pub(crate) fn suggested_cases(questions: &[String]) -> Vec<DefaultCase> {
    let case =
        |(index, question): (usize, &String)| DefaultCase::new(&format!("suggestion {}", index + 1), &[question]);
    questions.iter().enumerate().map(case).collect()
}

const ADD_QUESTIONS: &str = "add real questions from your users, with --question or to `tests` in the RolloutAnalysis";

/// What stable has answered in one of the [`default_cases`].
pub(crate) struct TriedCase {
    pub(crate) case: DefaultCase,
    /// The error has no credentials.
    pub(crate) answers: Result<Vec<Answer>, String>,
    /// Whether it got its answers only when no other case was running.
    pub(crate) needed_retry: bool,
}

/// The [`default_cases`] that are written to the manifest.
pub(crate) struct DefaultTest {
    cases: Vec<DefaultCase>,
    /// Whether stable has shown its memory, so that a case can assert it.
    has_memory: bool,
    runs_one_at_a_time: bool,
}

impl DefaultCase {
    fn new(name: &str, messages: &[&str]) -> Self {
        Self { name: name.to_owned(), messages: messages.iter().map(ToString::to_string).collect(), recalls: None }
    }

    pub(crate) fn turns(&self) -> Vec<TestTurn> {
        self.messages.iter().map(|message| TestTurn::saying(message).compared().searching_calls()).collect()
    }
}

impl TriedCase {
    fn shows_memory(&self) -> bool {
        let last = self.answers.iter().flatten().last();
        self.case.recalls.zip(last).is_some_and(|(fact, answer)| answer.text.to_uppercase().contains(fact))
    }

    fn text(&self) -> Option<TextDigest> {
        TextDigest::of(self.answers.as_ref().ok()?, self.case.messages.last()?, &[])
    }

    fn is_echo(&self) -> bool {
        let message = self.case.messages.last().map_or("", String::as_str);
        self.answers.as_ref().is_ok_and(|answers| is_echo(answers, message))
    }

    /// The greeting stays even after an error, because the detection has confirmed it.
    fn is_kept(&self) -> bool {
        self.answers.is_ok() || self.case.messages == [MESSAGE]
    }
}

impl DefaultTest {
    pub(crate) fn untried(cases: Vec<DefaultCase>) -> Self {
        Self { cases, has_memory: false, runs_one_at_a_time: false }
    }

    /// Keeps only the answered cases, because a rollout waits if both versions refuse most cases.
    pub(crate) fn of_trial(trial: &[TriedCase]) -> Self {
        let cases = trial.iter().filter(|tried| tried.is_kept()).map(|tried| tried.case.clone()).collect();
        Self { cases, has_memory: trial.iter().any(TriedCase::shows_memory), runs_one_at_a_time: is_overloaded(trial) }
    }

    /// Its fields of a `conversation`.
    pub(crate) fn to_yaml(&self) -> String {
        let mut lines = Vec::new();
        if self.runs_one_at_a_time {
            lines.push("concurrency: 1 # the app has failed requests that it got at the same time".to_owned());
        }
        lines.push("tests: # add real questions, at least three for each tool or source".to_owned());
        for case in &self.cases {
            lines.push(format!("  - description: {}", case.name));
            lines.push("    turns:".to_owned());
            lines.extend(case.messages.iter().map(|message| format!("      - message: {}", yaml_string(message))));
            if let Some(fact) = case.recalls.filter(|_| self.has_memory) {
                lines.push(format!("        assert: [{{ type: icontains, value: {fact} }}]"));
            }
        }
        lines.join("\n")
    }
}

/// Whether concurrent requests make the app fail. A single failure can come from the vendor.
fn is_overloaded(trial: &[TriedCase]) -> bool {
    trial.iter().filter(|tried| tried.needed_retry).count() > 1
}

/// Whether stable gives one text to all messages, so that the test would hold each release.
pub(crate) fn sees_nothing(trial: &[TriedCase]) -> bool {
    let texts = Vec::from_iter(trial.iter().filter(|tried| tried.answers.is_ok()).map(TriedCase::text));
    let is_one_text = texts.len() > 1 && texts.iter().all(|text| text.is_some() && *text == texts[0]);
    let are_echoes = trial.iter().filter(|tried| tried.answers.is_ok()).all(TriedCase::is_echo);
    is_one_text && !are_echoes && !trial.iter().any(TriedCase::shows_memory)
}

/// Says which cases are left out, and which losses the others can show.
pub(crate) fn trial_notes(trial: &[TriedCase]) -> Vec<String> {
    let mut left_out: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for tried in trial.iter().filter(|tried| !tried.is_kept()) {
        if let Err(why) = &tried.answers {
            left_out.entry(why).or_default().push(format!("{:?}", tried.case.name));
        }
    }
    let mut notes = Vec::new();
    for (why, names) in left_out {
        notes.push(format!(
            "left out {} without an answer ({why}): {}",
            counted(names.len(), "case"),
            names.join(", ")
        ));
    }
    if is_overloaded(trial) {
        notes.push("the agent fails requests that arrive together, so the test sends one at a time".to_owned());
    }
    notes.extend(TestReach::of(trial).notes());
    notes
}

/// What stable's answers have, in how many cases.
#[derive(Default)]
struct TestReach {
    answered: usize,
    /// The cases whose text is not that of several others.
    with_own_text: usize,
    has_memory: bool,
    has_stop_reason: bool,
    cut_off: usize,
    parts: BTreeMap<ResponsePart, usize>,
    approvals: Vec<String>,
    has_tokens: bool,
    /// The tools that have failed in some case.
    failed: BTreeSet<String>,
}

impl TestReach {
    fn of(trial: &[TriedCase]) -> Self {
        let mut reach = Self::default();
        let mut texts: BTreeMap<TextDigest, usize> = BTreeMap::new();
        for tried in trial {
            let Ok(answers) = &tried.answers else { continue };
            let traits = traits_of(answers);
            reach.answered += 1;
            reach.has_memory |= tried.shows_memory();
            reach.has_stop_reason |= answers.iter().any(|answer| answer.has_stop_reason);
            reach.cut_off += usize::from(traits.is_cut_off);
            reach.has_tokens |= traits.tokens.is_some();
            for part in traits.parts.iter().filter(|part| part.is_guarded() && traits.has(part)) {
                *reach.parts.entry(part.clone()).or_default() += 1;
            }
            reach.approvals.extend(traits.awaited);
            reach.failed.extend(traits.failed);
            if let Some(digest) = tried.text() {
                *texts.entry(digest).or_default() += 1;
            }
        }
        reach.with_own_text = reach.answered - texts.values().filter(|cases| **cases >= MIN_CASES).sum::<usize>();
        reach.approvals.sort();
        reach.approvals.dedup();
        reach
    }

    fn notes(&self) -> Vec<String> {
        let list = |title: &str, items: Vec<String>| format!("{title}:\n  - {}", items.join("\n  - "));
        let mut notes = vec![
            list("the generated test rejects a release that", self.rejected()),
            list("it holds a release for review that", self.held()),
            list("it can miss", self.missed()),
        ];
        if self.answered < MIN_CASES {
            notes.push(format!("warning: the agent answers too few general messages; {ADD_QUESTIONS}"));
        } else if 2 * self.with_own_text < self.answered {
            notes.push(format!(
                "warning: different messages get the same text, so the test may not reach the model; \
                 if that text is a refusal, {ADD_QUESTIONS}, and otherwise check the test's request"
            ));
        } else {
            notes.push(format!("to reach more tools and documents, {ADD_QUESTIONS}"));
        }
        notes
    }

    /// The candidate must be cut off over twice as often as stable.
    fn sees_cuts(&self) -> bool {
        self.has_stop_reason && 2 * self.cut_off < self.answered
    }

    fn rejected(&self) -> Vec<String> {
        let mut faults = vec!["responds with errors or empty answers".to_owned()];
        if self.with_own_text > 0 && self.answered >= MIN_CASES {
            faults.push("gives one text to most messages, such as an apology".to_owned());
        }
        if self.has_memory {
            faults.push("forgets the previous turn".to_owned());
        }
        faults.extend(self.approvals.iter().map(|tool| format!("runs the tool \"{tool}\" without approval")));
        faults
    }

    fn held(&self) -> Vec<String> {
        let mut changes = vec!["answers much more slowly or briefly, in another language, or with refusals".to_owned()];
        if self.has_tokens {
            changes.push("doubles its tokens, or halves its input".to_owned());
        }
        if self.sees_cuts() {
            changes.push("reports that its answers are cut off".to_owned());
        }
        for (part, cases) in self.parts.iter().filter(|(_, cases)| **cases >= MIN_CASES) {
            changes.push(format!("loses the {part}, which is in {cases} of {} cases", self.answered));
        }
        if self.has(PartKind::Tool) {
            changes.push("reports that the calls of a tool fail".to_owned());
        }
        changes
    }

    fn missed(&self) -> Vec<String> {
        let mut faults = vec!["wrong or worse answers, which need assertions or a judge".to_owned()];
        if !self.has_tokens {
            faults
                .push("a change of the cost or of the prompt's size, because no response has token counts".to_owned());
        }
        if !self.has_stop_reason {
            faults.push("answers that are cut off, unless your app returns the model's `finish_reason`".to_owned());
        } else if !self.sees_cuts() {
            faults.push(format!("a lower token limit, because {} answers are already cut off", self.cut_off));
        }
        for (part, cases) in self.parts.iter().filter(|(_, cases)| **cases < MIN_CASES) {
            faults.push(format!("a loss of the {part}, which is in only {}", counted(*cases, "case")));
        }
        let never_works = |tool: &&String| !self.parts.contains_key(&ResponsePart::new(PartKind::Tool, tool));
        for tool in self.failed.iter().filter(never_works) {
            faults.push(format!("a fault of the tool \"{tool}\", whose calls have all failed"));
        }
        faults.push(
            match (self.has(PartKind::Tool) || !self.failed.is_empty(), self.has(PartKind::List)) {
                (false, false) => {
                    "a lost tool or broken retrieval, because no answer shows a call or a list of sources"
                }
                (false, true) => "a lost tool, because no answer shows a call",
                (true, _) => "a tool that these messages do not reach, or whose error no response or log shows",
            }
            .to_owned(),
        );
        faults
    }

    fn has(&self, kind: PartKind) -> bool {
        self.parts.keys().any(|part| part.kind == kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The notes for an app that ends each case with this text.
    fn notes_for(text: &str) -> String {
        let answer = || Answer { text: text.to_owned(), ..Answer::default() };
        let tried = |case| TriedCase { case, answers: Ok(vec![answer()]), needed_retry: false };
        trial_notes(&Vec::from_iter(general_cases().into_iter().map(tried))).join("\n")
    }

    #[test]
    fn requests_for_approval_and_answers_without_text_are_not_one_text() {
        let warning = "different messages get the same text";
        assert!(notes_for("I can only help with shoes.").contains(warning));
        assert!(!notes_for("(waits for approval)").contains(warning));
        assert!(!notes_for("(no text)").contains(warning));
    }
}

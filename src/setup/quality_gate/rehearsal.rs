//! Tries the generated tests on stable.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use tokio::time::Instant;
use uuid::Uuid;

use super::default_test::{DefaultCase, TriedCase};
use super::questions::DraftedQuestion;
use serin_api::analysis::conversation::{Answer, TestCase, TestTurn};
use serin_base::text::{one_line, without_controls};
use serin_measure::conversation::{
    AgentEndpoint, CASES_PER_REFUSAL, CaseLog, CaseRunner, Comparison, Judge, MISSES_IF_DOWN, TextDigest, TryKind,
};

/// As at the start of a rollout. The pod also serves users, so Serin tries no higher load.
const CONCURRENCY: usize = 4;

/// After how many cases a note shows the progress.
const PROGRESS_STEP: usize = 30;

/// No default case starts after this time, because each one can take a whole timeout.
const TIME_LIMIT: Duration = Duration::from_secs(150);

/// If so many cases also fail alone, the load was not the cause.
const FAILURES_ALONE: usize = 2;

/// Sends the `cases` together, and then the unanswered ones alone.
pub(crate) async fn try_default_cases(stable: &AgentEndpoint, cases: Vec<DefaultCase>) -> Vec<TriedCase> {
    let started = Instant::now();
    let send = async |case: &DefaultCase| {
        if started.elapsed() > TIME_LIMIT {
            return Err("not sent, because the others took too long".to_owned());
        }
        stable.all_answers(&case.turns()).await.map_err(|why| without_controls(&one_line(&why)))
    };
    let attempts = stream::iter(cases);
    let attempts = attempts.map(async |case| TriedCase { answers: send(&case).await, case, needed_retry: false });
    let mut trial: Vec<TriedCase> = attempts.buffered(CONCURRENCY).collect().await;
    let mut failures = 0;
    for tried in trial.iter_mut().filter(|tried| tried.answers.is_err()) {
        match send(&tried.case).await {
            Ok(answers) => *tried = TriedCase { case: tried.case.clone(), answers: Ok(answers), needed_retry: true },
            Err(_) if failures + 1 == FAILURES_ALONE => break,
            Err(_) => failures += 1,
        }
    }
    trial
}

/// The cases that stable has answered so far.
pub(crate) struct Rehearsal {
    note: fn(&str),
    answered: usize,
    latencies: Vec<Duration>,
    /// Those in which stable has called a tool.
    with_calls: usize,
    /// Whether a conversation has ended without its answers.
    pub(crate) has_errors: bool,
    /// The `toolCallsPath` that selects the calls of the first response that has any.
    pub(crate) path_of_calls: Option<String>,
}

/// A case that stable does not pass.
pub(crate) struct MissedCase {
    pub(crate) index: usize,
    pub(crate) why: String,
}

impl Rehearsal {
    pub(crate) fn new(note: fn(&str)) -> Self {
        Self { note, answered: 0, latencies: Vec::new(), with_calls: 0, has_errors: false, path_of_calls: None }
    }

    /// The questions that get no answer.
    ///
    /// # Errors
    /// If the agent is at fault, and not the questions.
    pub(crate) async fn refused_questions<'a>(
        &mut self,
        stable: &AgentEndpoint,
        questions: &[&'a DraftedQuestion],
    ) -> Result<Vec<&'a DraftedQuestion>, String> {
        let attempts = stream::iter(questions).map(async |question| {
            let turn = |message: &String| TestTurn::saying(message).searching_calls();
            stable.all_answers(&Vec::from_iter(question.messages.iter().map(turn))).await
        });
        let mut attempts = attempts.buffered(CONCURRENCY).enumerate();
        let mut texts = BTreeSet::new();
        let mut canned_texts = BTreeSet::new();
        let mut refused = Vec::new();
        while let Some((index, attempt)) = attempts.next().await {
            match attempt {
                Ok(answers) => {
                    self.count(&answers);
                    texts.extend(answers.last().map(|answer| answer.text.clone()));
                    let message = questions[index].messages.last().map_or("", String::as_str);
                    canned_texts.insert(TextDigest::of(&answers, message, &[]));
                }
                Err(why) => {
                    self.has_errors = true;
                    let missed = refused.len() + 1;
                    if missed * CASES_PER_REFUSAL > questions.len() || texts.is_empty() && missed >= MISSES_IF_DOWN {
                        return Err(format!("the agent fails {missed} of {} questions ({why})", index + 1));
                    }
                    refused.push((questions[index], why));
                }
            }
            self.show_progress(index + 1, questions.len(), "questions");
        }
        if texts.len() == 1 {
            let why = "the agent gives the same answer to all questions; check its model and the test's request";
            return Err(why.to_owned());
        }
        if canned_texts.len() == 1 && !canned_texts.contains(&None) {
            (self.note)(
                "warning: the answers differ only in numbers and IDs, so they may be one error message; \
                 check the agent's model and the test's request",
            );
        }
        for (question, why) in &refused {
            (self.note)(&format!("left out {:?}: {why}", question.messages[0]));
        }
        Ok(refused.into_iter().map(|(question, _)| question).collect())
    }

    /// The `cases` whose answers fail. A case without a grade says nothing about its rule.
    ///
    /// # Errors
    /// If the agent or the judge is down.
    pub(crate) async fn missed_cases(
        &mut self,
        stable: &AgentEndpoint,
        judge: &Judge<'_>,
        cases: &[TestCase],
    ) -> Result<Vec<MissedCase>, String> {
        let runner = CaseRunner {
            candidate: stable,
            stable: None,
            judge: Some(judge),
            comparison: Comparison::OfFailures,
            kind: TryKind::Only,
        };
        let log = CaseLog::default();
        let attempts = stream::iter(cases).map(async |case| {
            let mut case = case.clone();
            case.turns = case.turns.into_iter().map(TestTurn::searching_calls).collect();
            runner.run(&format!("init-{}", Uuid::new_v4()), &case, &log).await.map_err(String::from)
        });
        let mut attempts = attempts.buffered(CONCURRENCY).enumerate();
        let mut missed = Vec::new();
        let mut errors = 0;
        while let Some((index, attempt)) = attempts.next().await {
            self.has_errors |= attempt.is_err();
            match attempt {
                Ok(result) => {
                    self.count(&result.candidate.answers);
                    if let Some(failure) = result.candidate.failure {
                        let why = without_controls(&one_line(&failure.reason.unwrap_or(failure.what)));
                        missed.push(MissedCase { index, why });
                    }
                }
                Err(why) if errors == index && errors + 1 >= MISSES_IF_DOWN => {
                    return Err(format!("the first {MISSES_IF_DOWN} rule tests have no result ({why})"));
                }
                Err(why) => {
                    errors += 1;
                    (self.note)(&format!("warning: kept {:?} without a result: {why}", cases[index].name));
                }
            }
            self.show_progress(index + 1, cases.len(), "rule tests");
        }
        Ok(missed)
    }

    fn count(&mut self, answers: &[Answer]) {
        let found = answers.iter().find_map(|answer| answer.path_of_calls.as_ref());
        self.answered += 1;
        self.latencies.extend(answers.iter().map(|answer| answer.latency));
        self.with_calls += usize::from(found.is_some() || answers.iter().any(|answer| !answer.tool_calls.is_empty()));
        self.path_of_calls = self.path_of_calls.take().or_else(|| found.cloned());
    }

    /// The mean time of an answer.
    pub(crate) fn answer_time(&self) -> Option<Duration> {
        self.latencies.iter().sum::<Duration>().checked_div(u32::try_from(self.latencies.len()).ok()?)
    }

    fn show_progress(&self, tried: usize, all: usize, what: &str) {
        if tried.is_multiple_of(PROGRESS_STEP) {
            (self.note)(&format!("tried {tried} of {all} {what}"));
        }
    }

    /// Says how many cases have reached a tool. `has_path`: the test has `toolCallsPath`.
    pub(crate) fn tool_report(&self, has_path: bool) -> Option<String> {
        let Self { answered, with_calls, .. } = self;
        match (answered, with_calls) {
            (0, _) => None,
            (_, 0) if !has_path => Some(format!(
                "warning: Serin sees no tool call in {answered} cases, so the tests check only what the agent says; \
                 if it has tools, return their calls in the response, and describe a test account with --facts"
            )),
            _ => Some(format!("{with_calls} of {answered} cases reach a tool")),
        }
    }
}

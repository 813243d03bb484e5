//! Puts one case to the candidate, grades its answers, and compares it with stable.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::cache_marks::CACHED_ANSWER;
use super::case_error::CaseError;
use super::pairs::PairBasis;
use super::reachability::ListenerLog;
use super::simulated_user::CaseScript;
use super::suspects::ReplyLog;
use super::throttling::{LastResponse, RefusalLog, RequestCounts, UNASKED_RETRY, names_overload};
use super::unclear_text::{EMPTY_ANSWER, NO_TEXT_FOUND, WRONG_TEXT, would_pass_on_data};
use super::unshown::UnshownMatch;
use super::{CUT_OFF, Judge, JudgedPair, MAX_PROMPT_BYTES, PairwiseTask, Qualifications, Respondent};
use crate::no_value::NoValue;
use serin_api::analysis::conversation::http_template::strings_mut;
use serin_api::analysis::conversation::{Answer, Grade, TestCase, ToolCall};
use serin_base::text::{one_line, shorten, without_controls};
use serin_measurement::cases::{FailedCase, StableResult};
use serin_measurement::request::ConversationRequest;
use serin_workload::AgentSide;

/// How many characters of an error the name of a failure has.
const MAX_FAILURE: usize = 160;

/// The agents and the judge of some cases.
#[derive(Clone, Copy)]
pub struct CaseRunner<'a> {
    pub candidate: &'a dyn Respondent,
    pub stable: Option<&'a dyn Respondent>,
    pub judge: Option<&'a Judge<'a>>,
    pub comparison: Comparison<'a>,
    pub kind: TryKind,
}

/// What one run of a case decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TryKind {
    /// It decides the case, so it is an error if no version answers.
    Only,
    /// Repeats can follow, so each missing answer is a miss. This version is asked `first`.
    Confirmed { first: AgentSide },
}

/// Which cases stable gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison<'a> {
    /// There is no other version, so a server error is a failure.
    None,
    OfFailures,
    OfAll,
    /// All, and the judge compares the answers.
    Pairwise(PairwiseTask<'a>),
}

impl<'a> Comparison<'a> {
    pub(crate) fn of(request: &'a ConversationRequest) -> Self {
        match &request.query.pairwise {
            Some(settings) => {
                Self::Pairwise(PairwiseTask { settings, stable_prompt: request.stable_prompt.as_deref() })
            }
            None => Self::OfFailures,
        }
    }
}

/// What one agent has made of a case.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CaseAttempt {
    /// One for each turn. Empty after an error of the agent.
    pub answers: Vec<Answer>,
    /// `None`: it has passed.
    pub failure: Option<TurnFailure>,
    unshown: Vec<UnshownMatch>,
    /// See [`would_pass_on_data`].
    may_be_misread: bool,
}

/// The first turn that has failed.
#[derive(Clone, Debug, PartialEq)]
pub struct TurnFailure {
    /// Its index.
    pub turn: usize,
    /// The assertion, or why there is no answer.
    pub what: String,
    /// The reason that the judge gives.
    pub reason: Option<String>,
}

impl TurnFailure {
    /// Names the `turn` if the case has several `turns`.
    pub(super) fn new(turn: usize, turns: usize, what: String) -> Self {
        let what = if turns > 1 { format!("{what} in turn {}", turn + 1) } else { what };
        Self { turn, what, reason: None }
    }
}

/// A case that has passed or failed.
#[derive(Clone, Debug, PartialEq)]
pub struct CaseResult {
    pub candidate: CaseAttempt,
    /// `None`: stable was not asked.
    pub stable: Option<Result<CaseAttempt, String>>,
    /// `None` without `pairwise`.
    pub judged: Option<JudgedPair>,
    /// What a person should know, although it does not change the result.
    pub warnings: Vec<String>,
}

/// What the cases of one measurement share, by their ids.
#[derive(Default)]
pub struct CaseLog {
    /// The answers and grades of the cases in progress, by the name of the conversation. After an
    /// error of the judge, the next attempt thus calls no tool again.
    unfinished: Mutex<BTreeMap<String, Transcript>>,
    pub qualifications: Qualifications,
    pub(super) skips_stable: AtomicBool,
    pub refusals: RefusalLog,
    pub listeners: ListenerLog,
    pub(super) replies: ReplyLog,
}

impl CaseLog {
    /// Makes the next attempt of a case ask both versions again.
    fn forget_answers(&self, id: &str) {
        for side in [AgentSide::Candidate, AgentSide::Stable] {
            self.unfinished.lock().remove(&conversation_name(id, side));
        }
    }
}

struct Transcript {
    answers: Vec<Answer>,
    /// Of the first assertions, in the order of the turns.
    grades: Vec<Grade>,
}

enum AttemptError {
    Agent(String),
    Grading(CaseError),
}

impl CaseRunner<'_> {
    pub fn pairwise(&self) -> Option<PairwiseTask<'_>> {
        if let Comparison::Pairwise(task) = self.comparison { Some(task) } else { None }
    }

    /// Tests the judge of a pairwise comparison, before any conversation costs money. Returns
    /// warnings.
    pub async fn prepare(&self, log: &CaseLog) -> Result<Vec<String>, String> {
        let Some(task) = self.pairwise() else { return Ok(Vec::new()) };
        let mut warnings = Vec::new();
        if task.settings.includes_prompt && task.usable_prompt().is_none() {
            let limit = MAX_PROMPT_BYTES / 1024;
            warnings.push(format!(
                "the judge lacks stable's prompt, which was not found, does not parse or exceeds {limit} KiB"
            ));
        }
        if let Some(judge) = self.judge {
            warnings.extend(judge.qualify(&log.qualifications).await?);
        }
        Ok(warnings)
    }

    /// Runs a case. `id` names the conversation.
    ///
    /// # Errors
    /// If the result says nothing about the candidate.
    pub async fn run(&self, id: &str, case: &TestCase, log: &CaseLog) -> Result<CaseResult, NoValue> {
        let result = match self.result_of(id, case, log).await {
            Err(error) if error.is_of_this_case() && self.pairwise().is_some() && !case.is_required => CaseResult {
                candidate: CaseAttempt::default(),
                stable: None,
                judged: Some(JudgedPair::left_out(case, PairBasis::NotGraded, error)),
                warnings: Vec::new(),
            },
            result => result?,
        };
        if self.kind != TryKind::Only || !result.judged.as_ref().is_some_and(JudgedPair::lacks_judge) {
            log.forget_answers(id);
        }
        Ok(result)
    }

    async fn result_of(&self, id: &str, case: &TestCase, log: &CaseLog) -> Result<CaseResult, CaseError> {
        let is_inconclusive = |side| log.refusals.get(id, side).is_some_and(RequestCounts::is_inconclusive);
        let must_wait = |side| log.refusals.get(id, side).is_some_and(|counts| counts.must_wait(case.may_repeat()));
        let mut stable = None;
        if self.first_side(log) == AgentSide::Stable {
            stable = self.ask_stable(None, id, case, log).await?;
        }
        let mut candidate = match self.attempt((self.candidate, AgentSide::Candidate), id, case, log).await {
            Err(AttemptError::Grading(error)) => return Err(self.confirm_with_stable(error, id, case, log).await),
            Err(AttemptError::Agent(why)) if must_wait(AgentSide::Candidate) => return Err(CaseError::overload(&why)),
            Err(AttemptError::Agent(why)) if is_inconclusive(AgentSide::Candidate) => return Err(why.into()),
            Err(AttemptError::Agent(why)) => Err(why),
            Ok(attempt) => Ok(attempt),
        };
        if stable.is_none() {
            stable = self.ask_stable(candidate.as_ref().ok(), id, case, log).await?;
        }
        if let Some(stable) = &mut stable {
            reject_cut_off_streams(&mut candidate, stable, id, log);
        }
        let counts = log.refusals.get(id, AgentSide::Candidate).unwrap_or_default();
        let has_server_error = counts.last_response == LastResponse::ServerError;
        let mut candidate = match (candidate, &stable) {
            (Ok(attempt), _) => attempt,
            (Err(why), _) if self.kind != TryKind::Only => CaseAttempt::unanswered(&why),
            (Err(why), None) if !(self.comparison == Comparison::None && has_server_error) => return Err(why.into()),
            // The vendor of the model may be down, or the credential may be wrong.
            (Err(why), Some(Err(AttemptError::Agent(other)))) if why == *other => {
                return Err(CaseError::neither_answers(&why));
            }
            (Err(why), Some(Err(AttemptError::Agent(other)))) => {
                return Err(CaseError::neither_answers(&format!("{why}; stable: {other}")));
            }
            (Err(why), _) => CaseAttempt::unanswered(&why),
        };
        if let Some(why) = reading_error(&candidate, stable.as_ref()) {
            log.forget_answers(id);
            return Err(CaseError::refusal(why.to_owned()));
        }
        let mut stable = stable.map(|attempt| {
            attempt.map_err(|(AttemptError::Agent(why) | AttemptError::Grading(CaseError { why, .. }))| why)
        });
        if let Some(Ok(stable)) = &mut stable {
            candidate.fail_on_new_call(&stable.answers);
            stable.fail_on_new_call(&candidate.answers);
            candidate.fail_on_remark(&stable.answers);
            stable.fail_on_remark(&candidate.answers);
            candidate.fail_on_bare_call(&stable.answers);
        } else {
            candidate.fail_on_new_call(&[]);
        }
        let mut warnings = Vec::from_iter(candidate.unshown.iter().map(|found| without_controls(&found.warning())));
        warnings.extend(candidate.reading_warning().map(str::to_owned));
        let has_unasked_retry = |side| log.refusals.get(id, side).is_some_and(|counts| counts.has_unasked_retry);
        if has_unasked_retry(AgentSide::Candidate) || has_unasked_retry(AgentSide::Stable) {
            warnings.push(UNASKED_RETRY.to_owned());
        }
        if candidate.is_cached() && self.kind == TryKind::Only {
            warnings.push(CACHED_ANSWER.to_owned());
        }
        if candidate.lacks_end() && matches!(stable, Some(Err(_))) {
            warnings
                .push("a stream has no end marker and stable gives no answer, so it may have been cut off".to_owned());
        }
        let mut result = CaseResult { candidate, stable, judged: None, warnings };
        if let Some(task) = self.pairwise() {
            let is_unanswered = !result.candidate.is_answered() && !result.has_stable_answer();
            result.judged = Some(if is_unanswered && self.kind != TryKind::Only {
                JudgedPair::unanswered(case)
            } else {
                JudgedPair::of(self.judge, task, case, &result).await?
            });
        }
        Ok(result)
    }

    fn first_side(&self, log: &CaseLog) -> AgentSide {
        let asks_both = !matches!(self.comparison, Comparison::None | Comparison::OfFailures);
        match self.kind {
            _ if asks_both && log.refusals.is_turn_of_stable() => AgentSide::Stable,
            TryKind::Confirmed { first } => first,
            TryKind::Only => AgentSide::Candidate,
        }
    }

    /// A refused rubric leaves a case out only if the judge also refuses stable's answer. Otherwise
    /// an offensive answer could escape its assertion by triggering a content filter.
    async fn confirm_with_stable(&self, error: CaseError, id: &str, case: &TestCase, log: &CaseLog) -> CaseError {
        if error.is_of_this_case()
            && self.pairwise().is_some()
            && let Some(stable) = self.stable
            && let Err(AttemptError::Grading(other)) = self.attempt((stable, AgentSide::Stable), id, case, log).await
            && other.is_of_this_case()
        {
            return error;
        }
        error.why.into()
    }

    /// Runs a case with stable. `None`: the result of the `candidate` needs no comparison.
    ///
    /// # Errors
    /// If the result depends on answers of stable that cannot be graded.
    async fn ask_stable(
        &self,
        candidate: Option<&CaseAttempt>,
        id: &str,
        case: &TestCase,
        log: &CaseLog,
    ) -> Result<Option<Result<CaseAttempt, AttemptError>>, CaseError> {
        let Some(stable) = self.stable else { return Ok(None) };
        let has_passed = candidate.is_some_and(|attempt| attempt.failure.is_none());
        let is_in_doubt = candidate.is_some_and(|attempt| {
            attempt.lacks_end() || attempt.has_forbidden_call() || attempt.has_remark() || attempt.has_bare_call()
        });
        if has_passed && !is_in_doubt && self.comparison == Comparison::OfFailures {
            return Ok(None);
        }
        if log.skips_stable.load(Ordering::Relaxed) {
            return Ok(Some(Err(AttemptError::Agent("it has answered no earlier case".to_owned()))));
        }
        let stable_decides =
            is_in_doubt || self.kind != TryKind::Only || matches!(self.comparison, Comparison::Pairwise(_));
        let is_undelivered = || log.refusals.get(id, AgentSide::Stable).is_some_and(|counts| counts.is_undelivered);
        match self.attempt((stable, AgentSide::Stable), id, case, log).await {
            Err(AttemptError::Grading(error)) if stable_decides => {
                // Leaving the case out must not hide a failure of the candidate.
                Err(if has_passed { error } else { error.why.into() }.of("stable"))
            }
            Err(AttemptError::Agent(why)) if is_undelivered() => Err(format!("stable: {why}").into()),
            attempt => Ok(Some(attempt)),
        }
    }

    async fn attempt(
        &self,
        (agent, side): (&dyn Respondent, AgentSide),
        id: &str,
        case: &TestCase,
        log: &CaseLog,
    ) -> Result<CaseAttempt, AttemptError> {
        let known = log.unfinished.lock().remove(&conversation_name(id, side));
        let mut transcript = match known {
            Some(transcript) => transcript,
            None => {
                let answers = self.converse((agent, side), id, case, log).await.map_err(AttemptError::Agent)?;
                Transcript { answers, grades: Vec::new() }
            }
        };
        let failure = self.grade(agent, case, &mut transcript).await;
        let answers = masked(agent, &transcript.answers);
        let mut unshown = if failure == Ok(None) {
            UnshownMatch::find(case, &transcript.answers, &transcript.grades)
        } else {
            Vec::new()
        };
        for found in &mut unshown {
            found.assertion = agent.mask(&found.assertion);
        }
        let may_be_misread = match &failure {
            Ok(Some(failure)) => would_pass_on_data(&case.turns[failure.turn], &transcript.answers[failure.turn]),
            Ok(None) | Err(_) => false,
        };
        log.unfinished.lock().insert(conversation_name(id, side), transcript);
        Ok(CaseAttempt { answers, failure: failure.map_err(AttemptError::Grading)?, unshown, may_be_misread })
    }

    async fn converse(
        &self,
        (agent, side): (&dyn Respondent, AgentSide),
        id: &str,
        case: &TestCase,
        log: &CaseLog,
    ) -> Result<Vec<Answer>, String> {
        let mut counts = log.refusals.get(id, side).unwrap_or_default();
        let answers = agent.converse(&conversation_name(id, side), CaseScript::of(case, self.judge), &mut counts).await;
        log.refusals.set(id, side, counts);
        log.replies.add(case, side, answers.as_deref().ok(), counts);
        answers
    }

    /// Grades the turns up to the first one that fails.
    async fn grade(
        &self,
        agent: &dyn Respondent,
        case: &TestCase,
        Transcript { answers, grades }: &mut Transcript,
    ) -> Result<Option<TurnFailure>, CaseError> {
        let mut first = 0;
        for (index, (turn, answer)) in case.turns.iter().zip(answers.iter()).enumerate() {
            let failure = |what: String, reason| {
                Ok(Some(TurnFailure { reason, ..TurnFailure::new(index, case.turns.len(), what) }))
            };
            // It would pass each `not-contains`.
            if answer.text.trim().is_empty() {
                return failure(EMPTY_ANSWER.to_owned(), None);
            }
            for assertion in turn.assertions.iter().skip(grades.len() - first) {
                let judgement = match assertion.rubric().zip(self.judge) {
                    Some((rubric, judge)) => Some(judge.ask(rubric, case, &masked(agent, &answers[..=index])).await?),
                    None => None,
                };
                grades.push(assertion.grade(answer, judgement)?);
            }
            let of_turn = &grades[first..first + turn.assertions.len()];
            if let Some(failed) = turn.failed_assertion(of_turn) {
                return failure(
                    agent.mask(&case.failure(&turn.assertions[failed], answer)),
                    of_turn[failed].reason.clone(),
                );
            }
            first += turn.assertions.len();
        }
        Ok(None)
    }
}

/// Why a failure may be due to how Serin reads the responses, and not to the candidate.
fn reading_error(candidate: &CaseAttempt, stable: Option<&Result<CaseAttempt, AttemptError>>) -> Option<&'static str> {
    let of_stable = match stable {
        Some(Ok(stable)) if candidate.may_be_misread && stable.may_be_misread => return Some(WRONG_TEXT),
        Some(Ok(stable)) => stable.answers.as_slice(),
        None | Some(Err(AttemptError::Agent(_))) => &[],
        // Only an answer with text is graded.
        Some(Err(AttemptError::Grading(_))) => return None,
    };
    candidate.is_unreadable(of_stable).then_some(NO_TEXT_FOUND)
}

/// Replaces an attempt whose stream was cut off with an error. Some agents never send an end
/// marker, so a stream without one is complete if the other version omits it too.
fn reject_cut_off_streams(
    candidate: &mut Result<CaseAttempt, String>,
    stable: &mut Result<CaseAttempt, AttemptError>,
    id: &str,
    log: &CaseLog,
) {
    let Ok(of_candidate) = candidate else { return };
    let candidate_is_cut_off = match stable {
        Ok(of_stable) => of_candidate.is_cut_off(of_stable),
        // A pass counts, so that a hotfix does not wait for a broken stable version.
        Err(_) => of_candidate.lacks_end() && of_candidate.failure.is_some(),
    };
    let stable_is_cut_off = stable.as_ref().is_ok_and(|of_stable| of_stable.is_cut_off(of_candidate));
    if candidate_is_cut_off {
        *candidate = Err(CUT_OFF.to_owned());
        log.unfinished.lock().remove(&conversation_name(id, AgentSide::Candidate));
    }
    if stable_is_cut_off {
        *stable = Err(AttemptError::Agent(CUT_OFF.to_owned()));
        log.unfinished.lock().remove(&conversation_name(id, AgentSide::Stable));
    }
}

fn conversation_name(id: &str, side: AgentSide) -> String {
    if side == AgentSide::Stable { format!("{id}-{}", side.label()) } else { id.to_owned() }
}

/// An error as the state has it.
pub(super) fn failure_name(why: &str) -> String {
    shorten(&without_controls(&one_line(why)), MAX_FAILURE)
}

/// The answers as reports and the judge get them.
fn masked(agent: &dyn Respondent, answers: &[Answer]) -> Vec<Answer> {
    let mask_calls = |calls: &mut [ToolCall]| {
        for text in calls.iter_mut().flat_map(|call| &mut call.arguments).flat_map(strings_mut) {
            *text = agent.mask(text);
        }
    };
    let mut answers = answers.to_vec();
    for answer in &mut answers {
        answer.text = agent.mask(&answer.text);
        answer.unshown.text = String::new();
        mask_calls(&mut answer.tool_calls);
        mask_calls(&mut answer.noticed_calls);
        for exchange in &mut answer.exchanges {
            exchange.message = agent.mask(&exchange.message);
            exchange.text = agent.mask(&exchange.text);
            mask_calls(&mut exchange.tool_calls);
        }
    }
    answers
}

impl CaseAttempt {
    fn unanswered(why: &str) -> Self {
        let what = failure_name(&format!("no answer: {why}"));
        Self { failure: Some(TurnFailure { turn: 0, what, reason: None }), ..Self::default() }
    }

    /// Whether each turn has an answer.
    pub(super) fn is_answered(&self) -> bool {
        !self.answers.is_empty() && self.answers.iter().all(|answer| !answer.text.trim().is_empty())
    }

    /// The error, if an overload has left it without answers. `counts` are those of its requests.
    pub(super) fn overload(&self, counts: RequestCounts) -> Option<&str> {
        let why = &self.failure.as_ref().filter(|_| self.answers.is_empty())?.what;
        (counts.refusal.is_some() || names_overload(why)).then_some(why)
    }

    pub(super) fn is_cached(&self) -> bool {
        self.answers.iter().any(|answer| answer.is_cached)
    }

    fn has_forbidden_call(&self) -> bool {
        self.unshown.iter().any(|found| !found.tools.is_empty())
    }

    /// Fails if an assertion forbids the name of a tool that the `other` version has not called.
    fn fail_on_new_call(&mut self, other: &[Answer]) {
        let Some(found) = self.unshown.iter().find(|found| found.is_new_call(other)) else { return };
        let what = format!("{}, but a tool event has that name", found.assertion);
        self.failure = Some(TurnFailure { turn: found.turn, what, reason: None });
        self.unshown.clear();
    }

    fn lacks_end(&self) -> bool {
        self.answers.iter().any(|answer| answer.lacks_end)
    }

    /// Whether an answer lacks its end marker, although that of the `other` version does not.
    fn is_cut_off(&self, other: &Self) -> bool {
        self.answers.iter().zip(&other.answers).any(|(own, other)| own.lacks_end && !other.lacks_end)
    }
}

impl CaseResult {
    pub(super) fn has_stable_answer(&self) -> bool {
        matches!(&self.stable, Some(Ok(stable)) if stable.is_answered())
    }

    /// Whether the candidate and stable have passed. A version without an answer has not.
    pub(super) fn passes(&self) -> [bool; 2] {
        [self.candidate.failure.is_none(), matches!(self.stable, Some(Ok(CaseAttempt { failure: None, .. })))]
    }

    /// What the state and the history say about a failure. `None`: the candidate has passed.
    pub(super) fn failed_case(&self, case: &TestCase) -> Option<FailedCase> {
        let TurnFailure { what, .. } = self.candidate.failure.as_ref()?;
        let stable = self.stable.as_ref().and_then(|stable| stable.as_ref().ok());
        Some(FailedCase {
            case: without_controls(&case.name),
            assertion: without_controls(what),
            stable: match stable {
                Some(CaseAttempt { failure: None, .. }) => StableResult::Passed,
                Some(_) => StableResult::Failed,
                None => StableResult::Unknown,
            },
            answers: Some(self.transcript(case).quoted()),
        })
    }
}

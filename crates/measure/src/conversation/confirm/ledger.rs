//! The tries of one measurement: which cases run next, and what they add up to. Pure.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::ConfirmError;
use super::case_record::{CaseRecord, CaseTry, TryResult};
use super::history::CaseHistory;
use super::losses::{LossStanding, ResponseRules};
use super::lost_cases::FoundLoss;
use super::replays::AnswerLog;
use super::response_pair::Suspicion;
use super::running::EarlierFailures;
use super::wording::CaseWording;
use crate::Observation;
use crate::conversation::batch::MAX_WARNINGS;
use crate::conversation::cache_marks::STILL_CACHED;
use crate::conversation::case_error::{CaseError, NEITHER_ANSWERS};
use crate::conversation::runner::failure_name;
use crate::conversation::unclear_text::EMPTY_ANSWER;
use crate::conversation::{CASES_PER_REFUSAL, CaseResult, JudgedPair, MISSES_IF_DOWN, MissingEvidence};
use crate::no_value::NoValue;
use serin_api::analysis::confirm::{CaseFinding, ExcessKind, ExcessMisses, MAX_TRIES, PairedTries};
use serin_api::analysis::conversation::TestCase;
use serin_api::analysis::verdict::Samples;
use serin_api::analysis::verdict::comparison::PairCounts;
use serin_api::waiver::MAX_WAIVED_CASES;
use serin_base::ids::MetricValue;
use serin_base::text::{counted, inert};
use serin_measurement::cases::TestedCases;
use serin_measurement::confirmation::{Confirmation, ConfirmedCase};
use serin_measurement::error::MeasurementError;
use serin_measurement::records::MAX_FAILED_CASES;
use serin_measurement::request::{MeasuredDetails, MeasuredValue};
use serin_workload::AgentSide;

/// So many cases, or tries in a row, can lack the answers of both versions by chance.
const MAX_SILENT: usize = 3;

/// What the attempts at one measurement share. The keys are the numbers of the cases.
#[derive(Default)]
pub struct TryLedger {
    total: usize,
    /// See [`super::ConfirmedRun::confirms`].
    confirms: bool,
    stable: StableRole,
    /// Set if the version runs alone.
    earlier: Option<EarlierFailures>,
    pub(super) history: CaseHistory,
    pub(super) records: BTreeMap<usize, CaseRecord>,
    /// The comparisons of first tries. A case that cannot be graded has one, but no record.
    pub(super) judged: BTreeMap<usize, JudgedPair>,
    /// The cases that have ever been compared.
    compared: BTreeSet<usize>,
    /// How often each case has run, including discarded tries.
    serials: BTreeMap<usize, u32>,
    /// Cases that the next attempt starts again.
    pub(super) outdated: BTreeSet<usize>,
    wordings: BTreeMap<usize, CaseWording>,
    /// Each case with a record has one.
    pub(super) answer_logs: BTreeMap<usize, AnswerLog>,
    /// Cases for which Serin gets only cached answers.
    cached: BTreeMap<usize, CachedCase>,
    /// Whether the measurement has waited for the end of a burst of errors.
    pub(super) has_paused: bool,
    /// Set with `compareResponses`.
    pub(super) response_rules: Option<ResponseRules>,
    /// What the current round of repeats is about.
    pub(super) suspicion: Option<Suspicion>,
    /// The cases that run once more, for what the candidate logs.
    second_run: Vec<usize>,
    pub(super) found_loss: Option<FoundLoss>,
    warnings: BTreeSet<String>,
    last_miss_of_candidate: String,
    pub(super) last_error_of_candidate: Option<String>,
    last_error_of_stable: Option<String>,
    /// The samples of a `verdict`, by the number of the draw.
    pub(super) samples: BTreeMap<usize, PairCounts>,
}

pub(super) struct CachedCase {
    pub(super) name: String,
    pub(super) side: AgentSide,
    pub(super) may_resend: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum StableRole {
    #[default]
    Compared,
    /// It has answered nothing, so this attempt no longer asks it.
    Down,
    Missing,
}

/// The tries of all cases.
#[derive(Default)]
struct TotalTries {
    /// Any answer counts as a pass.
    answers: PairedTries,
    first: PairedTries,
    all: PairedTries,
}

impl TryLedger {
    pub(super) fn begin_attempt(&mut self, total: usize, confirms: bool, has_stable: bool) {
        (self.total, self.confirms) = (total, confirms);
        self.stable = if has_stable { StableRole::Compared } else { StableRole::Missing };
        self.suspicion = None;
        self.cached.retain(|_, case| !case.may_resend);
        for number in std::mem::take(&mut self.outdated) {
            if !confirms || self.records.get(&number).is_none_or(|record| record.may_repeat) {
                self.records.remove(&number);
                self.judged.remove(&number);
            }
        }
    }

    pub(crate) fn compare_with(&mut self, earlier: EarlierFailures) {
        self.earlier = Some(earlier);
    }

    pub(crate) fn set_history(&mut self, history: CaseHistory) {
        self.history = history;
    }

    /// Whether this run only finds out what the running version fails.
    pub(super) fn is_recording(&self) -> bool {
        matches!(self.earlier, Some(EarlierFailures(None)))
    }

    pub(crate) fn unpassed_names(&self) -> BTreeSet<String> {
        let unpassed = self.records.values().filter(|record| !self.finding(record).is_pass());
        unpassed.map(|record| record.name.clone()).collect()
    }

    pub(super) fn is_compared(&self) -> bool {
        self.stable == StableRole::Compared
    }

    pub(super) fn serial(&self, number: usize) -> u32 {
        self.serials.get(&number).copied().unwrap_or(0)
    }

    pub(super) fn has_tried(&self, number: usize) -> bool {
        self.records.contains_key(&number) || self.judged.contains_key(&number) || self.cached.contains_key(&number)
    }

    pub(super) fn note_sent(&mut self, number: usize) {
        *self.serials.entry(number).or_default() += 1;
    }

    pub(super) fn wording(&mut self, number: usize) -> &mut CaseWording {
        self.wordings.entry(number).or_default()
    }

    /// Notes that a variation is harmless. Returns how many tries of its trial can count.
    pub(super) fn accept_variation(&mut self, number: usize) -> usize {
        let has_duplicate = std::mem::take(&mut self.wording(number).ends_with_duplicate);
        let Some(record) = self.records.get_mut(&number) else { return MAX_TRIES as usize };
        if has_duplicate {
            record.duplicate = record.tries.len().checked_sub(1);
        }
        (MAX_TRIES as usize).saturating_sub(record.tries.len()).max(1)
    }

    /// Notes that a case has no result in this attempt, because its answers come from a cache.
    pub(super) fn set_cached(&mut self, number: usize, case: CachedCase) {
        self.records.remove(&number);
        self.judged.remove(&number);
        self.wordings.remove(&number);
        self.cached.insert(number, case);
    }

    pub(super) fn warn(&mut self, warning: &str) {
        self.warnings.insert(warning.to_owned());
    }

    /// Checks that each case has had a fresh answer.
    pub(super) fn check_caches(&self) -> Result<(), NoValue> {
        let Some(case) = self.cached.values().min_by_key(|case| case.may_resend) else { return Ok(()) };
        let next = if case.may_resend { "" } else { ", and edit the tests to run this case again" };
        let version = if case.side == AgentSide::Stable { "stable: " } else { "" };
        Err(NoValue::from(format!("{version}{STILL_CACHED}{next}")).in_case(&case.name))
    }

    pub(super) fn untried(&self) -> Vec<usize> {
        (0..self.total).filter(|number| !self.has_tried(*number)).collect()
    }

    /// The cases whose comparison was discarded, and has to be made again.
    pub(super) fn discarded_pairs(&self) -> Vec<usize> {
        self.compared.iter().copied().filter(|number| !self.has_tried(*number)).collect()
    }

    pub fn pairs(&self) -> Vec<JudgedPair> {
        self.judged.values().cloned().collect()
    }

    /// `None`: the case has no try.
    pub fn case(&self, number: usize) -> Option<ConfirmedCase> {
        let record = self.records.get(&number)?;
        let finding = self.finding(record);
        // `pairwise` leaves out a few questions that both versions refuse, and warns of them.
        let is_only_question = !record.has_assertions && !self.judged.is_empty();
        let is_new = finding == CaseFinding::FailingOnBoth
            && !is_only_question
            && !self.history.unchanged.contains(&record.name);
        self.lost_case(record).or_else(|| Some(record.to_confirmed(finding, is_new)))
    }

    /// Adds a `result`, which was not graded if `tried` is `None`. See [`CaseRecord::add`].
    pub(super) fn add(&mut self, number: usize, case: &TestCase, tried: Option<CaseTry>, result: &CaseResult) -> bool {
        self.judged.extend(result.judged.clone().map(|pair| (number, pair)));
        self.compared.extend(result.judged.as_ref().map(|_| number));
        self.warnings.extend(result.warnings.iter().cloned());
        let Some(mut tried) = tried else { return true };
        // No second version shows whether a server error comes from the release or from an outage.
        if self.earlier.is_some() && tried.candidate == TryResult::ServerError {
            tried.candidate = TryResult::Interrupted;
        }
        if let Some((Err(why), _)) = result.stable.as_ref().zip(tried.stable) {
            self.last_error_of_stable = Some(failure_name(why));
        }
        if let Some(failure) = &result.candidate.failure {
            self.last_miss_of_candidate.clone_from(&failure.what);
            if !tried.candidate.is_answer() {
                self.last_error_of_candidate = Some(failure.what.clone());
            }
        }
        let record = self.records.entry(number).or_insert_with(|| CaseRecord::new(case, self.confirms));
        let is_shown = record.add(tried, result.failed_case(case));
        if self.has_only_candidate_answered() && self.tries_of_stable().count() >= MISSES_IF_DOWN {
            self.stable = StableRole::Down;
        }
        is_shown
    }

    /// Checks after a try of the case `number` that the versions still answer. In an outage, each
    /// remaining case would fail on both, and hide a broken one.
    pub(super) fn check_outage(&mut self, number: usize) -> Result<(), NoValue> {
        let Some(record) = self.records.get_mut(&number) else { return Ok(()) };
        let silent_tries = record.silent_tries();
        if silent_tries == 0 {
            return Ok(());
        }
        let own = &self.last_miss_of_candidate;
        let other = stable_error(self.last_error_of_stable.as_deref());
        let why = match self.stable {
            StableRole::Compared if own.ends_with(other) => CaseError::neither_answers(other).into(),
            StableRole::Compared => NoValue::new(
                MeasurementError::NeitherAnswers,
                format!("{NEITHER_ANSWERS}; candidate: {own}; stable: {other}"),
            ),
            StableRole::Missing if self.earlier.is_some() => no_answer(own),
            StableRole::Down | StableRole::Missing => own.clone().into(),
        };
        if self.stable == StableRole::Compared && !record.is_silent() && silent_tries > MAX_SILENT {
            record.tries.truncate(record.tries.len() - silent_tries);
            return Err(why);
        }
        let silent = self.numbers_where(CaseRecord::is_silent);
        let is_total =
            silent.len() == self.records.len() && self.all_tries().count() >= MISSES_IF_DOWN.min(2 * self.total);
        if is_total || silent.len() > MAX_SILENT.max(self.total / CASES_PER_REFUSAL) {
            self.outdated.extend(silent);
            return Err(why);
        }
        Ok(())
    }

    /// Checks that no required case is missed by both versions in its only try, as in an outage of
    /// their model. Prepares the next attempt.
    pub(super) fn check_shared_misses(&mut self) -> Result<(), NoValue> {
        let is_shared = |tried: &CaseTry| tried.stable.is_some() && !tried.has_pass();
        let missed = self.numbers_where(|record| record.is_required && record.tries.iter().all(is_shared));
        let Some(first) = missed.first() else { return Ok(()) };
        let why = NoValue::from("both versions fail this required case".to_owned()).in_case(&self.records[first].name);
        self.outdated.extend(missed);
        Err(why)
    }

    pub(crate) fn has_repeatable_case(&self) -> bool {
        self.records.values().any(CaseRecord::has_tries_left)
    }

    pub(crate) fn repeat_each_case(&mut self) {
        self.second_run = Vec::from_iter(self.numbers_where(CaseRecord::has_tries_left));
    }

    /// Up to `width` cases that get one more try, those that are most likely broken first.
    /// `has_lost` says that `pairwise` already fails the candidate.
    pub(super) fn next_repeats(&mut self, width: usize, has_lost: bool) -> Vec<usize> {
        // Stable's misses excuse nothing if it answers nothing.
        if self.has_only_candidate_answered() && !self.numbers_with(CaseFinding::FailingOnBoth).is_empty() {
            self.stable = StableRole::Down;
        }
        // A loss comes first, because it explains the misses of single cases.
        self.suspicion = None;
        if !self.second_run.is_empty() {
            return std::mem::take(&mut self.second_run);
        }
        match self.loss_standing() {
            LossStanding::None => {}
            LossStanding::Confirmed(_) => return Vec::new(),
            LossStanding::Open(suspected, open) => {
                self.suspicion = Some(Suspicion::Loss(suspected));
                return open.into_iter().take(width).collect();
            }
        }
        if let Some((suspected, open)) = self.open_change().filter(|_| !has_lost) {
            self.suspicion = Some(Suspicion::Change(suspected));
            return open.into_iter().take(width).collect();
        }
        if self.records.values().any(|record| self.is_decisive(record)) || self.lacks_answers() {
            return Vec::new();
        }
        let mut open = Vec::from_iter(self.numbers_with(CaseFinding::Undecided));
        open.retain(|number| !self.records[number].is_replayed);
        let fails = has_lost || self.excess().is_some();
        if open.is_empty() && !fails {
            return self.further_tries(width);
        }
        // If the candidate fails anyway, one group of cases is enough to name a broken one.
        if fails && self.records.values().any(|record| record.tries.len() > 1) {
            open.retain(|number| self.records[number].tries.len() > 1);
        }
        open.sort_by_cached_key(|number| {
            let record = &self.records[number];
            let counts = record.counts();
            (counts.candidate.passed.min(1), Reverse(counts.stable.passed), !record.is_required)
        });
        open.truncate(width);
        open
    }

    /// Up to `width` decided cases, while the candidate may fail a little everywhere. A small suite
    /// has too few tries to show that otherwise.
    fn further_tries(&self, width: usize) -> Vec<usize> {
        let TotalTries { answers, all, .. } = self.totals();
        // A few lucky tries after a pause must not clear a candidate that keeps failing at times.
        let is_suspect = self.has_paused && self.is_compared() && answers.are_few();
        if !is_suspect && !answers.needs_more() && !all.needs_more() {
            return Vec::new();
        }
        let is_usable = |record: &CaseRecord| record.has_spare_try() && self.finding(record).is_pass();
        let mut usable = Vec::from_iter(self.numbers_where(is_usable));
        // The cases that stable always passes have the least noise.
        usable.sort_by_cached_key(|number| {
            let stable = self.records[number].counts().stable;
            (stable.missed(), stable.tries)
        });
        usable.truncate(width);
        usable
    }

    /// The cases that can tell the versions apart, and whose repeats no error has forbidden.
    pub(super) fn drawable(&self) -> BTreeSet<usize> {
        let is_forbidden = |record: &CaseRecord| record.tries.iter().any(|tried| tried.forbids_retry);
        self.numbers_where(|record| !is_forbidden(record) && self.finding(record) != CaseFinding::FailingOnBoth)
    }

    pub(super) fn confirmation(&self) -> Confirmation {
        // The repeats of a broken case are no second finding.
        let loss = self.found_loss.as_ref().map(|found| found.confirmed.clone());
        let has_cause = loss.is_some() || !self.numbers_with(CaseFinding::Broken).is_empty();
        let excess = if has_cause { None } else { self.excess() };
        let cases = self.records.keys().filter_map(|number| self.case(*number)).collect();
        let review = if loss.is_some() { Vec::new() } else { self.review() };
        Confirmation { loss, review, changes: self.response_changes(), ..Confirmation::new(cases, excess) }
    }

    /// Whether only stable could show that the candidate's failures are new, and it is down.
    pub(super) fn needs_stable(&self, is_stable_optional: bool) -> bool {
        let is_strict = |record: &CaseRecord| !record.may_repeat && self.is_decisive(record);
        self.stable == StableRole::Down
            && !is_stable_optional
            && !self.numbers_with(CaseFinding::Failed).is_empty()
            && !self.records.values().any(is_strict)
    }

    /// Checks that enough cases could have shown a regression, and prepares the next attempt.
    pub(super) fn check_evidence(&mut self, is_stable_optional: bool) -> Result<(), ConfirmError> {
        let first_of = |ledger: &Self, numbers: &BTreeSet<usize>| {
            numbers.first().and_then(|number| ledger.case(*number)).map(|case| case.to_string()).unwrap_or_default()
        };
        if self.needs_stable(is_stable_optional) {
            self.outdated = self.numbers_with(CaseFinding::Failed);
            let why = stable_error(self.last_error_of_stable.as_deref());
            let case = first_of(self, &self.outdated);
            return Err(ConfirmError::StableDown(format!("stable gives no answer to compare with ({why}); {case}")));
        }
        let unanswered =
            self.numbers_where(|record| record.may_repeat && self.finding(record) == CaseFinding::Unanswered);
        if let Some(case) = unanswered.first().and_then(|number| self.case(*number)) {
            self.outdated = unanswered;
            return Err(no_answer(case.failure.as_deref().unwrap_or_default()).in_case(&case.name).into());
        }
        if !self.lacks_answers() {
            return Ok(());
        }
        let failing = self.numbers_with(CaseFinding::FailingOnBoth);
        let why = format!(
            "too few cases can tell the versions apart, because both fail {} of {}, mostly without an answer; \
             correct the tests, or wait for the agent's model to recover; {}",
            failing.len(),
            counted(self.records.len(), "case"),
            first_of(self, &failing)
        );
        self.outdated = failing;
        Err(why.into())
    }

    /// The error for a candidate that is refused more often than stable. Prepares the next attempt.
    pub(super) fn lack_capacity(&mut self, throttling: ExcessMisses) -> NoValue {
        self.outdated = self.numbers_where(|record| record.tries.iter().any(|tried| tried.was_refused));
        CaseError::overload(&throttling.to_string()).into()
    }

    /// The error of a comparison without evidence. Prepares the next attempt.
    pub(super) fn lack_pairs(&mut self, missing: &MissingEvidence) -> ConfirmError {
        self.outdated.extend(self.judged.iter().filter(|(_, pair)| missing.outdates(pair)).map(|(number, _)| number));
        match missing {
            MissingEvidence::StableDown { .. } => ConfirmError::StableDown(missing.to_string()),
            _ => ConfirmError::Other(missing.into()),
        }
    }

    /// The value is the share of cases that do not count against the candidate. The first tries
    /// stand in for the samples of a `verdict`, which a failed candidate does not get.
    pub(super) fn observation(&self, confirmation: Confirmation) -> Result<Observation, String> {
        let mut findings = Vec::from_iter(self.records.values().map(|record| (self.finding(record), record)));
        findings.sort_by_key(|(finding, record)| (*finding, !record.is_required));
        let excess = confirmation.excess.map(|excess| excess.kind);
        let mut cases = TestedCases { confirmation: Some(Box::new(confirmation)), ..TestedCases::default() };
        let mut required = TestedCases::default();
        let mut first_tries = PairCounts::default();
        let mut failures = 0;
        for (finding, record) in findings {
            cases.total += 1;
            let has_loss = self.lost_case(record).is_some();
            cases.passed += u32::from(finding.is_pass() && !has_loss);
            cases.failed.extend(record.to_failed(finding).filter(|_| !has_loss));
            cases.waivable.extend(record.waivable(finding, excess.is_some()));
            cases.has_unanswered_failure |= finding.is_failure() && !record.has_answer();
            failures += u32::from(finding.is_failure() || has_loss);
            if record.is_required && (finding.is_pass() || finding.is_failure()) {
                required.total += 1;
                required.passed += u32::from(finding.is_pass());
            }
            let CaseTry { candidate, stable, .. } = record.tries[0];
            first_tries =
                first_tries.and(PairCounts::of_case([candidate.is_pass(), stable.is_some_and(TryResult::is_pass)]));
        }
        cases.failed.splice(..0, self.loss_example());
        cases.failed.truncate(MAX_FAILED_CASES);
        cases.waivable.truncate(MAX_WAIVED_CASES);
        cases.has_unanswered_failure |=
            excess.is_some_and(|kind| !matches!(kind, ExcessKind::FirstTries | ExcessKind::AllTries));
        let total = f64::from(cases.total);
        let value = MetricValue::new(f64::from(cases.total - failures) / total).ok_or("no case can be graded")?;
        // The required cases have not passed while one of them has no result.
        let all_required = self.numbers_where(|record| record.is_required).len();
        let has_required_result =
            required.passed < required.total || all_required > 0 && required.passed as usize == all_required;
        let details = MeasuredDetails {
            samples: Samples::of_share(f64::from(first_tries.candidate) / total, total),
            pairs: Some(first_tries),
            cases: Some(cases),
            required: has_required_result.then_some(required),
            ..MeasuredDetails::default()
        };
        Ok(Observation { measured: MeasuredValue { value, warnings: self.warnings() }, details })
    }

    fn warnings(&self) -> Vec<String> {
        let why = stable_error(self.last_error_of_stable.as_deref());
        let is_down = self.stable == StableRole::Down || self.has_only_candidate_answered();
        let of_stable = is_down.then(|| format!("stable has answered no case: {why}"));
        of_stable.iter().chain(&self.warnings).take(MAX_WARNINGS).map(|warning| inert(warning)).collect()
    }

    pub(super) fn finding(&self, record: &CaseRecord) -> CaseFinding {
        if self.is_compared() {
            return record.finding(self.total);
        }
        match (&self.earlier, record.finding_alone(self.total)) {
            (Some(earlier), CaseFinding::Failed) => earlier.finding(record),
            (_, finding) => finding,
        }
    }

    /// Whether this case alone fails the metric.
    pub(super) fn is_decisive(&self, record: &CaseRecord) -> bool {
        let finding = self.finding(record);
        finding == CaseFinding::Broken || finding == CaseFinding::Failed && record.is_required
    }

    /// Whether most cases fail on both versions, and most of these for lack of an answer.
    fn lacks_answers(&self) -> bool {
        let failing = self.numbers_with(CaseFinding::FailingOnBoth);
        let silent = failing.iter().filter(|number| self.records[number].is_silent()).count();
        2 * failing.len() > self.records.len() && 2 * silent > failing.len()
    }

    /// Whether the candidate fails a little everywhere. Without `confirm`, the condition says how
    /// many misses are too many.
    pub(super) fn excess(&self) -> Option<ExcessMisses> {
        if !self.confirms {
            return None;
        }
        let TotalTries { answers, first, all } = self.totals();
        answers
            .excess(ExcessKind::Answers)
            .or_else(|| first.excess(ExcessKind::FirstTries))
            .or_else(|| all.excess(ExcessKind::AllTries))
    }

    fn totals(&self) -> TotalTries {
        let mut totals = TotalTries::default();
        for (index, tried) in self.records.values().flat_map(|record| record.tries.iter().enumerate()) {
            let Some(stable) = tried.stable.filter(|_| !tried.is_overloaded) else { continue };
            // A pause discards the missing answers, so the others before it would mislead.
            if tried.follows_pause == self.has_paused {
                totals.answers.add(tried.candidate.is_answer(), stable.is_answer());
            }
            totals.all.add(tried.candidate.is_pass(), stable.is_pass());
            if index == 0 {
                totals.first.add(tried.candidate.is_pass(), stable.is_pass());
            }
        }
        totals
    }

    fn has_only_candidate_answered(&self) -> bool {
        self.is_compared()
            && self.tries_of_stable().map(TryResult::is_answer).max() == Some(false)
            && self.all_tries().any(|tried| tried.candidate.is_answer())
    }

    fn all_tries(&self) -> impl Iterator<Item = &CaseTry> {
        self.records.values().flat_map(|record| &record.tries)
    }

    fn tries_of_stable(&self) -> impl Iterator<Item = TryResult> {
        self.all_tries().filter_map(|tried| tried.stable)
    }

    fn numbers_with(&self, finding: CaseFinding) -> BTreeSet<usize> {
        self.numbers_where(|record| self.finding(record) == finding)
    }

    pub(super) fn numbers_where(&self, test: impl Fn(&CaseRecord) -> bool) -> BTreeSet<usize> {
        self.records.iter().filter(|(_, record)| test(record)).map(|(number, _)| *number).collect()
    }
}

fn stable_error(last: Option<&str>) -> &str {
    last.unwrap_or(EMPTY_ANSWER)
}

pub(super) fn no_answer(miss: &str) -> NoValue {
    NoValue::new(MeasurementError::NoAnswer, format!("the app gives no answer ({})", without_prefix(miss)))
}

pub(super) fn without_prefix(miss: &str) -> &str {
    miss.strip_prefix("no answer: ").unwrap_or(miss)
}

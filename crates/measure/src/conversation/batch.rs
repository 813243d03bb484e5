//! The conversations of one measurement: which cases run, and what their results add up to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use futures::{StreamExt as _, future, stream};
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

use super::confirm::{
    ConfirmError, ConfirmedRun, EarlierFailures, ErrorBursts, LoadLimit, OUTAGE_WAIT, ResponseRules, TryLedger,
};
use super::pair_evidence::check_refusals;
use super::transcripts::MissedCases;
use super::{
    CaseLog, CaseRounds, CaseRunner, FailedAnswers, HOTFIX_HINT, JudgedPair, MISSES_IF_DOWN, MissingEvidence,
    refusal_warning, shortened_in_tests, without_shared_errors,
};
use crate::no_value::NoValue;
use crate::{Observation, Places};
use serin_api::analysis::conversation::TestCase;
use serin_api::analysis::conversation::recorded::{check_draws, fit_to_protocol};
use serin_api::analysis::conversation::support::NO_TOKENS;
use serin_api::analysis::verdict::Samples;
use serin_api::analysis::verdict::comparison::PairCounts;
use serin_api::waiver::MAX_WAIVED_CASES;
use serin_base::ids::MetricValue;
use serin_base::object::short_hash;
use serin_base::text::{inert, without_controls};
use serin_manifest::{read_cases, skipped_lines};
use serin_measurement::cases::{FailedCase, StableResult, TestedCases};
use serin_measurement::pairwise::PairwiseResult;
use serin_measurement::records::MAX_FAILED_CASES;
use serin_measurement::request::ConversationPurpose;
use serin_measurement::request::{ConversationRequest, MeasuredDetails, MeasuredValue, MeasurementTarget};
use serin_workload::AgentSide;

/// How many warnings a measurement has. A commit message quotes them.
pub(super) const MAX_WARNINGS: usize = 3;

/// The finished conversations of one measurement. A retry after an error does not repeat them.
#[derive(Default)]
pub struct FinishedConversations {
    /// By the number of the conversation.
    cases: Mutex<BTreeMap<usize, FinishedCase>>,
    /// With `confirm`, this takes the place of `cases`.
    pub tries: Mutex<TryLedger>,
    pub(super) load: Mutex<LoadLimit>,
    pub log: CaseLog,
    pub(super) missed: MissedCases,
}

struct FinishedCase {
    /// `None`: the candidate has passed.
    failed: Option<FailedCase>,
    is_required: bool,
    /// Whether the candidate has given an answer in each turn.
    is_answered: bool,
    /// The results of both versions, if each case goes to both.
    pair: Option<PairCounts>,
    judged: Option<JudgedPair>,
    warnings: Vec<String>,
}

#[derive(Clone, Copy)]
pub(super) struct BatchSettings<'a> {
    pub(super) places: &'a Places,
    pub(super) answers: FailedAnswers,
    pub(super) bursts: ErrorBursts,
}

/// Runs the cases of a request that are not finished, and sums up all of them.
pub(super) async fn hold(
    runner: &CaseRunner<'_>,
    target: &MeasurementTarget,
    request: &ConversationRequest,
    finished: &FinishedConversations,
    limits: BatchSettings<'_>,
) -> Result<Observation, NoValue> {
    let cases = cases_of(request)?;
    if request.runs_alone() {
        // No case may run outside a rollout.
        if cases.is_empty() {
            return Ok(MeasuredValue { value: MetricValue::ZERO, warnings: Vec::new() }.into());
        }
        let names = request.known_failures.as_ref().map(|known| {
            let failed = cases.iter().filter(|case| known.contains(&case.id()));
            failed.map(|case| without_controls(&case.name)).collect()
        });
        finished.tries.lock().compare_with(EarlierFailures(names));
    }
    if request.query.compares_responses() {
        // Without known failures, this run only records what a good release does.
        let remembered = request.remembered.clone().filter(|_| request.known_failures.is_some());
        finished.tries.lock().compare_responses(ResponseRules { waived: request.waived.losses.clone(), remembered });
    }
    let mut observed = run_cases(&cases, runner, target, request, finished, limits).await?;
    let mut names = finished.tries.lock().unpassed_names();
    names.extend(finished.cases.lock().values().filter_map(|done| Some(done.failed.as_ref()?.case.clone())));
    names.extend(request.waived.cases.iter().cloned());
    let failing = cases.iter().filter(|case| names.contains(&without_controls(&case.name)));
    observed.details.failing_cases = failing.map(TestCase::id).collect();
    if request.remembered.is_some() {
        let ids = Vec::from_iter(cases.iter().map(TestCase::id));
        observed.details.responses = finished.tries.lock().responses_to_remember(&ids);
    }
    observed.measured.warnings.extend(notes_on_files(request).iter().map(|note| inert(note)));
    Ok(observed)
}

async fn run_cases(
    cases: &[TestCase],
    runner: &CaseRunner<'_>,
    target: &MeasurementTarget,
    request: &ConversationRequest,
    finished: &FinishedConversations,
    BatchSettings { places, answers, bursts }: BatchSettings<'_>,
) -> Result<Observation, NoValue> {
    // A measurement may be taken twice. It then has the same id, and draws the same cases.
    let id = format!("{}-{}", target.rollout, short_hash(format!("{target:?}").as_bytes()));
    if request.query.confirms() || request.runs_alone() {
        let run = ConfirmedRun {
            runner: *runner,
            cases,
            id: &id,
            seed: &id,
            concurrency: request.query.concurrency as usize,
            verdict: request.verdict.as_ref(),
            is_stable_optional: request.is_stable_optional,
            answers,
            bursts,
            places: Some((places, &request.agent.namespace)),
            finished,
            observer: None,
        };
        return run.measure().await.map_err(|error| match error {
            ConfirmError::StableDown(why) => format!("{why}; {HOTFIX_HINT}").into(),
            ConfirmError::Burst(why) => NoValue { retry_after: Some(shortened_in_tests(OUTAGE_WAIT)), ..why.into() },
            ConfirmError::Other(why) => why,
        });
    }
    let mut warnings = runner.prepare(&finished.log).await?;
    let id_of = |number: usize| format!("{id}-{number}");
    let mut chosen: Vec<&TestCase> = match request.draws {
        Some(draws) => (0..draws as usize).map(|number| draw(cases, &id_of(number))).collect(),
        None => cases.iter().collect(),
    };
    let samples = chosen.len();
    // A verdict could end before a required case is drawn. These conversations are no samples.
    if target.run.as_ref().is_none_or(|run| run.taken == 0) {
        let drawn = BTreeSet::from_iter(chosen.iter().map(|case| &case.name));
        chosen.extend(cases.iter().filter(|case| case.is_required && !drawn.contains(&case.name)));
    }
    let (first_error, chosen) = (&Mutex::new(None), &chosen);
    let run = |number: usize| async move {
        let (_place, case) = (places.take(&request.agent.namespace).await, chosen[number]);
        finished.log.skips_stable.store(finished.is_stable_down(), Ordering::Relaxed);
        match runner.run(&id_of(number), case, &finished.log).await {
            Ok(result) => {
                finished.missed.add(number, case, &result, true);
                let done = FinishedCase {
                    is_answered: result.candidate.is_answered(),
                    failed: result.failed_case(case, answers),
                    is_required: case.is_required,
                    pair: request.is_paired.then(|| PairCounts::of_case(result.passes())),
                    judged: result.judged,
                    warnings: result.warnings,
                };
                finished.cases.lock().insert(number, done);
            }
            Err(why) => drop(first_error.lock().get_or_insert(why.in_case(&case.name))),
        }
    };
    let rounds = CaseRounds::new(chosen, runner.pairwise().and_then(|task| task.settings.verdict), &id);
    // No case starts after an error, because it would most likely get the same error.
    let goes_on = || first_error.lock().is_none() && finished.has_few_refusals(rounds.planned());
    loop {
        let round = rounds.next(|number| finished.cases.lock().contains_key(&number), &finished.pairs());
        if round.is_empty() || !goes_on() {
            break;
        }
        let open = stream::iter(round).take_while(|_| future::ready(goes_on()));
        open.for_each_concurrent(request.query.concurrency as usize, run).await;
    }
    if let Some(why) = first_error.lock().take() {
        return Err(why);
    }
    let pairwise = finished.compared(runner, request, rounds.planned(), answers).await?;
    warnings.extend(refusal_warning(&finished.pairs()));
    let compare = |number: usize| async move {
        let _place = places.take(&request.agent.namespace).await;
        runner.count_refusals_of_stable(&id_of(number), chosen[number], &finished.log).await;
    };
    if runner.pairwise().is_none() && finished.log.refusals.needs_stable() {
        stream::iter(0..chosen.len()).for_each_concurrent(request.query.concurrency as usize, compare).await;
    }
    finished.blame_refusals(chosen, id_of);
    let mut observed = observation(
        &without_shared_errors(finished.cases.lock().values().collect(), |case| case.judged.as_ref()),
        samples,
    )?;
    observed.details.pairwise = pairwise;
    observed.details.transcripts = finished.missed.worst(answers, |_| None);
    observed.measured.warnings.splice(..0, warnings.iter().map(|warning| inert(warning)));
    Ok(observed)
}

impl FinishedConversations {
    fn pairs(&self) -> Vec<JudgedPair> {
        self.cases.lock().values().filter_map(|case| case.judged.clone()).collect()
    }

    fn has_few_refusals(&self, planned: usize) -> bool {
        check_refusals(self.cases.lock().values().flat_map(|case| &case.judged), planned).is_ok()
    }

    /// The result of `pairwise`. `None` also if it shows nothing, and the rollout does not need it.
    async fn compared(
        &self,
        runner: &CaseRunner<'_>,
        request: &ConversationRequest,
        planned: usize,
        answers: FailedAnswers,
    ) -> Result<Option<PairwiseResult>, NoValue> {
        let Some(task) = runner.pairwise() else { return Ok(None) };
        let pairs = self.pairs();
        let checked = task.check(&pairs, planned, runner.judge, &self.log.qualifications).await;
        let missing = match task.result(&pairs, checked, request.is_stable_optional, answers) {
            Ok(result) => return Ok(result),
            Err(missing @ MissingEvidence::Refusals { .. }) => missing,
            Err(_) if task.fails_assertions(&pairs) => return Ok(None),
            Err(missing) => missing,
        };
        self.cases.lock().retain(|_, case| !case.judged.as_ref().is_some_and(|pair| missing.outdates(pair)));
        Err(match missing {
            MissingEvidence::StableDown { .. } => format!("{missing}; {HOTFIX_HINT}").into(),
            _ => NoValue::from(&missing),
        })
    }

    /// Fails the cases with repeated requests, if the candidate is throttled more than stable.
    fn blame_refusals(&self, chosen: &[&TestCase], id_of: impl Fn(usize) -> String) {
        for (number, done) in self.cases.lock().iter_mut().filter(|(_, done)| done.failed.is_none()) {
            let Some((case, assertion)) = chosen.get(*number).zip(self.log.refusals.blame(&id_of(*number))) else {
                continue;
            };
            done.failed = Some(FailedCase {
                case: without_controls(&case.name),
                assertion,
                stable: StableResult::Unknown,
                answers: None,
            });
            done.is_answered = false;
            done.pair = done.pair.map(|pair| PairCounts::of_case([false, pair.stable > 0]));
        }
    }

    fn is_stable_down(&self) -> bool {
        let cases = self.cases.lock();
        let mut pairs = cases.values().flat_map(|case| &case.judged).filter(|pair| !pair.is_left_out());
        pairs.clone().count() >= MISSES_IF_DOWN && pairs.all(JudgedPair::lacks_stable)
    }
}

/// The cases of a request, if all can be graded.
pub(super) fn cases_of(request: &ConversationRequest) -> Result<Vec<TestCase>, String> {
    let mut cases = read_cases(&request.query, request.config_map.as_deref())?;
    fit_to_protocol(&mut cases, &request.protocol)?;
    if request.verdict.is_some() {
        check_draws(&request.query, &cases)?;
    }
    if request.runs_alone() && request.query.confirm == Some(false) {
        cases.iter_mut().for_each(TestCase::forbid_repeats);
    }
    if matches!(request.purpose, ConversationPurpose::Retest | ConversationPurpose::ReleaseCheck) {
        cases.retain(TestCase::may_repeat);
    }
    let waived = cases.iter_mut().filter(|case| request.waived.cases.contains(&without_controls(&case.name)));
    waived.for_each(TestCase::waive);
    if cases.iter().any(TestCase::needs_prices) {
        request.protocol.shows_tokens().then_some(()).ok_or(NO_TOKENS)?;
        request.pricing(AgentSide::Candidate)?;
    }
    Ok(cases)
}

/// How the cases differ from their files. `serin check` cannot say that for a ConfigMap that is
/// not in git.
fn notes_on_files(request: &ConversationRequest) -> Vec<String> {
    let Some(config_map) = request.config_map.as_deref() else { return Vec::new() };
    let mut notes = skipped_lines(&request.query, config_map);
    let mut cases = read_cases(&request.query, Some(config_map)).unwrap_or_default();
    notes.extend(fit_to_protocol(&mut cases, &request.protocol).unwrap_or_default());
    notes
}

/// Each draw is independent of the others, as a verdict requires. So a case can come twice.
pub(super) fn draw<'a, T>(cases: &'a [T], id: &str) -> &'a T {
    let digest: [u8; 32] = Sha256::digest(id).into();
    &cases[u32::from_be_bytes(*digest.first_chunk().expect("32 bytes")) as usize % cases.len()]
}

/// The first `samples` of the conversations decide the value.
fn observation(finished: &[&FinishedCase], samples: usize) -> Result<Observation, String> {
    let cases = sum_up(finished.iter().copied().take(samples));
    let value = cases.share().ok_or("no case is left to draw")?;
    let details = MeasuredDetails {
        samples: Samples::of_share(value.get(), cases.total.into()),
        cases: Some(cases),
        pairs: finished.iter().take(samples).filter_map(|case| case.pair).reduce(PairCounts::and),
        required: Some(sum_up(finished.iter().copied().filter(|case| case.is_required)))
            .filter(|required| required.total > 0),
        ..MeasuredDetails::default()
    };
    let warnings = BTreeSet::from_iter(finished.iter().flat_map(|case| &case.warnings));
    let warnings = warnings.into_iter().take(MAX_WARNINGS).map(|warning| inert(warning)).collect();
    Ok(Observation { measured: MeasuredValue { value, warnings }, details })
}

fn sum_up<'a>(finished: impl Iterator<Item = &'a FinishedCase>) -> TestedCases {
    let mut cases = TestedCases::default();
    for FinishedCase { failed, is_required, is_answered, .. } in finished {
        if let Some(failed) = failed.as_ref().filter(|_| *is_answered && !is_required) {
            cases.waivable.push(failed.case.clone());
        }
        cases.has_unanswered_failure |= failed.is_some() && !is_answered;
        cases.total += 1;
        cases.passed += u32::from(failed.is_none());
        cases.failed.extend(failed.clone());
    }
    cases.waivable.truncate(MAX_WAIVED_CASES);
    cases.failed.sort_by_key(|case| case.stable);
    let mut named = BTreeSet::new();
    cases.failed.retain(|case| named.len() < MAX_FAILED_CASES && named.insert(case.case.clone()));
    cases
}

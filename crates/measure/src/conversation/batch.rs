//! The conversations of one measurement: which cases run, and what their results add up to.

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

use super::confirm::{
    CaseHistory, ConfirmError, ConfirmedRun, EarlierFailures, ErrorBursts, LoadLimit, OUTAGE_WAIT, ResponseRules,
    TryLedger,
};
use super::logged_errors::SuspectedKinds;
use super::transcripts::MissedCases;
use super::{CaseLog, CaseRunner, HOTFIX_HINT, shortened_in_tests};
use crate::logs::LogLedger;
use crate::no_value::NoValue;
use crate::{Observation, Places};
use serin_api::analysis::conversation::TestCase;
use serin_api::analysis::conversation::recorded::{check_draws, fit_to_protocol};
use serin_api::analysis::conversation::support::NO_TOKENS;
use serin_base::ids::MetricValue;
use serin_base::object::short_hash;
use serin_base::text::{inert, without_controls};
use serin_manifest::{read_cases, skipped_lines};
use serin_measurement::request::ControlCases;
use serin_measurement::request::ConversationPurpose;
use serin_measurement::request::{ConversationRequest, MeasuredValue, MeasurementTarget};
use serin_workload::AgentSide;

/// How many warnings a measurement has. A commit message quotes them.
pub(super) const MAX_WARNINGS: usize = 3;

/// As many as `serin init` writes, which is enough to show one text for all messages.
const CASES_OF_CONTROL: usize = 12;

/// The finished conversations of one measurement. A retry after an error does not repeat them.
#[derive(Default)]
pub struct FinishedConversations {
    pub tries: Mutex<TryLedger>,
    pub(super) load: Mutex<LoadLimit>,
    pub log: CaseLog,
    pub(super) missed: MissedCases,
    pub(crate) logs: LogLedger,
    pub(super) suspected_kinds: SuspectedKinds,
}

#[derive(Clone, Copy)]
pub(super) struct BatchSettings<'a> {
    pub(super) places: &'a Places,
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
    // No case may run outside a rollout.
    if cases.is_empty() && (request.runs_alone() || request.control_cases.is_some()) {
        return Ok(MeasuredValue { value: MetricValue::ZERO, warnings: Vec::new() }.into());
    }
    if request.runs_alone() {
        let names = request.known_failures.as_ref().map(|known| {
            let failed = cases.iter().filter(|case| known.contains(&case.id()));
            failed.map(|case| without_controls(&case.name)).collect()
        });
        finished.tries.lock().compare_with(EarlierFailures(names));
    }
    finished.tries.lock().set_history(CaseHistory::of(request, &cases));
    if request.query.compares_responses {
        // Without known failures, this run only records what a good release does.
        let remembered =
            request.remembered.clone().filter(|_| request.runs_alone() && request.known_failures.is_some());
        let waived = request.waived.losses.clone();
        finished.tries.lock().compare_responses(ResponseRules {
            waived,
            kept_parts: request.kept_parts.clone(),
            remembered,
            ..ResponseRules::of(&request.query)
        });
    }
    let mut observed = run_cases(&cases, runner, target, request, finished, limits).await?;
    let mut names = finished.tries.lock().unpassed_names();
    names.extend(request.waived.cases.iter().cloned());
    let failing = cases.iter().filter(|case| names.contains(&without_controls(&case.name)));
    observed.details.failing_cases = failing.map(TestCase::id).collect();
    let can_fail_on_both = |case: &&TestCase| request.query.confirms && (case.may_repeat() || case.always_runs());
    observed.details.case_digests = cases.iter().filter(can_fail_on_both).map(TestCase::short_digest).collect();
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
    BatchSettings { places, bursts }: BatchSettings<'_>,
) -> Result<Observation, NoValue> {
    // A measurement may be taken twice. It then has the same id, and draws the same cases.
    let id = format!("{}-{}", target.rollout, short_hash(format!("{target:?}").as_bytes()));
    let run = ConfirmedRun {
        runner: *runner,
        cases,
        id: &id,
        seed: &id,
        concurrency: request.query.concurrency as usize,
        confirms: request.query.confirms,
        verdict: request.verdict.as_ref(),
        is_stable_optional: request.is_stable_optional,
        bursts,
        places: Some((places, &request.agent.namespace)),
        finished,
        observer: None,
    };
    run.measure().await.map_err(|error| match error {
        ConfirmError::StableDown(why) => format!("{why}; {HOTFIX_HINT}").into(),
        ConfirmError::Burst(why) => NoValue { retry_after: Some(shortened_in_tests(OUTAGE_WAIT)), ..why.into() },
        ConfirmError::Other(why) => why,
    })
}

/// The cases of a request, if all can be graded.
pub(super) fn cases_of(request: &ConversationRequest) -> Result<Vec<TestCase>, String> {
    let mut cases = read_cases(&request.query, request.config_map.as_deref())?;
    fit_to_protocol(&mut cases, &request.protocol)?;
    if request.verdict.is_some() {
        check_draws(&cases)?;
    }
    if matches!(request.purpose, ConversationPurpose::Retest | ConversationPurpose::ReleaseCheck) {
        cases.retain(|case| request.query.confirms && case.may_repeat());
    }
    if let Some(failed) = &request.control_cases {
        select_for_control(&mut cases, failed);
    }
    let waived = cases.iter_mut().filter(|case| request.waived.cases.contains(&without_controls(&case.name)));
    waived.for_each(TestCase::waive);
    if cases.iter().any(TestCase::needs_prices) {
        request.protocol.shows_tokens().then_some(()).ok_or(NO_TOKENS)?;
        request.pricing(AgentSide::Candidate)?;
    }
    Ok(cases)
}

fn select_for_control(cases: &mut Vec<TestCase>, failed: &ControlCases) {
    let has_failed = |case: &TestCase| failed.names.contains(&without_controls(&case.name));
    cases.retain(TestCase::may_repeat);
    cases.sort_by_key(|case| !has_failed(case));
    let named = cases.iter().filter(|case| has_failed(case)).count();
    let is_enough = failed.is_complete && (named > 0 || failed.names.is_empty());
    cases.truncate(named.max(if is_enough { 1 } else { CASES_OF_CONTROL }));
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

//! Adds to the review the kinds of errors that only the candidate logs during its tests.
//!
//! Such a kind can come from a short outage, or from a task in the background. So the cases run
//! again after a pause, and the kind must return with them, and not during the pause.

use std::collections::BTreeSet;

use jiff::SignedDuration;
use parking_lot::Mutex;

use super::confirm::OUTAGE_WAIT;
use super::patience::shortened_in_tests;
use crate::Observation;
use crate::access::MeasurementAccess;
use crate::no_value::NoValue;
use serin_measurement::logs::{ErrorCount, LogFindings, LogRequest, MIN_LINES};
use serin_measurement::review::{LoggedKind, in_order};
use serin_workload::AgentSide;

/// The errors of the last requests are logged within this time, as by an exporter of traces.
const AFTERMATH: SignedDuration = SignedDuration::from_secs(20);

/// The kinds that a second run has to confirm. `None`: the first run has not ended.
#[derive(Default)]
pub(crate) struct SuspectedKinds(Mutex<Option<SecondRun>>);

struct SecondRun {
    kinds: BTreeSet<LoggedKind>,
    /// The digests of the kinds that are logged without a request. `None`: the pause lasts.
    noise: Option<Vec<String>>,
}

/// Awaits the `tests`, and then reads the logs of the `request`.
pub(crate) async fn reviewed(
    request: Option<&LogRequest>,
    access: &dyn MeasurementAccess,
    tests: impl Future<Output = Result<Observation, NoValue>>,
) -> Result<Observation, NoValue> {
    let Some(request) = request else { return tests.await };
    let finished = access.finished();
    let suspected = &finished.suspected_kinds.0;
    if suspected.lock().as_ref().is_some_and(|run| run.noise.is_none()) {
        let of_pause = read(request, access).await;
        let is_noise = |count: &&ErrorCount| count.last.duration_since(count.first) >= AFTERMATH;
        if let Some(run) = suspected.lock().as_mut() {
            let noise = Vec::from_iter(of_pause.new.iter().filter(is_noise).map(|count| count.kind.digest.clone()));
            run.kinds.retain(|kind| !noise.contains(&kind.digest));
            run.noise = Some(noise);
            if !run.kinds.is_empty() {
                finished.tries.lock().repeat_each_case();
            }
        }
    }
    let mut observed = tests.await?;
    let Some(confirmation) = observed.details.cases.as_mut().and_then(|cases| cases.confirmation.as_mut()) else {
        return Ok(observed);
    };
    let mut findings = read(request, access).await;
    let mut new = Vec::from_iter(findings.unexplained(1.0));
    let second_run = suspected.lock().take();
    match &second_run {
        Some(run) => new.retain(|count| run.kinds.contains(&count.kind)),
        None => new.retain(|count| count.lines >= MIN_LINES),
    }
    // If a person has to look anyway, the kinds need no confirmation.
    let is_decided = confirmation.fails() || confirmation.hold().is_some();
    if second_run.is_none() && !new.is_empty() && !is_decided && finished.tries.lock().has_repeatable_case() {
        let kinds = new.iter().map(|count| count.kind.clone()).collect();
        *suspected.lock() = Some(SecondRun { kinds, noise: None });
        let why = format!(
            "the candidate logs a new error ({}); in case that is an outage, Serin runs the cases again after a minute",
            new[0].kind
        );
        return Err(NoValue { retry_after: Some(shortened_in_tests(OUTAGE_WAIT)), ..why.into() });
    }
    let changes = confirmation.review.drain(..).chain(new.into_iter().map(ErrorCount::to_change));
    confirmation.review = in_order(changes.collect());
    findings.known.splice(..0, second_run.and_then(|run| run.noise).unwrap_or_default());
    observed.details.logs = Some(findings);
    Ok(observed)
}

/// What the versions have logged since the last read.
async fn read(request: &LogRequest, access: &dyn MeasurementAccess) -> LogFindings {
    let ledger = &access.finished().logs;
    ledger.start_over();
    let mut read = ledger.read(AgentSide::Candidate, request, access).await;
    if request.stable.is_empty() {
        read = Err("no pod of stable is ready".to_owned());
    } else if read.is_ok() && ledger.has_errors_of_candidate() {
        read = ledger.read(AgentSide::Stable, request, access).await;
    }
    ledger.findings(&request.known, read)
}

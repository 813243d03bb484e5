//! Runs a metric. The tries and the verdict come from the code of a rollout.

use std::collections::BTreeMap;
use std::time::Duration;

use indicatif::ProgressBar;
use parking_lot::Mutex;
use tokio::time::sleep;

use super::case_report::{CaseReport, check_stream_ends};
use super::pairwise::PairwiseReport;
use super::report::MetricReport;
use super::suite::{run_id, show_progress, warn};
use super::template::MetricTests;
use crate::cli::output::print_note;
use serin_api::analysis::Metric;
use serin_base::ids::RolloutId;
use serin_io::clock::{Clock as _, SystemClock};
use serin_measure::conversation::{
    AgentEndpoint, CaseObserver, CaseResult, CaseRunner, ConfirmError, ConfirmedRun, ErrorBursts, OUTAGE_WAIT,
    Respondent, ResponseRules, ServerWait, WatchedVersion, shortened_in_tests,
};
use serin_measure::source::into_attempt;
use serin_measure::{FinishedConversations, Observation, Places};
use serin_measurement::request::{Measurement, MeasurementTarget};

/// How many seconds an agent that has crashed gets to listen again.
const RESTART_SECONDS: u32 = 20;

pub(super) struct ConfirmedEval<'a> {
    pub(super) runner: CaseRunner<'a>,
    pub(super) candidate: &'a AgentEndpoint,
    pub(super) baseline: Option<&'a AgentEndpoint>,
    pub(super) tests: &'a MetricTests,
    pub(super) progress: &'a ProgressBar,
    /// Set if other metrics run at the same time.
    pub(super) places: Option<&'a Places>,
}

/// A case that has run.
struct ShownCase {
    report: CaseReport,
    is_repeated: bool,
}

impl ConfirmedEval<'_> {
    pub(super) async fn run(&self) -> MetricReport {
        let mut metric = self.tests.metric.clone();
        if self.baseline.is_none() && metric.comparison().is_some() {
            metric.verdict = None;
        }
        let finished = FinishedConversations::default();
        if self.tests.query.compares_responses {
            finished.tries.lock().compare_responses(ResponseRules::of(&self.tests.query));
        }
        let shown = Mutex::new(BTreeMap::new());
        let observer = |number, result, is_shown| self.observe(&mut shown.lock(), number, result, is_shown);
        let observed = self.measure(&metric, &finished, &observer).await;
        for warning in observed.iter().flat_map(|observed| &observed.measured.warnings) {
            warn(self.progress, warning);
        }
        let shown = shown.into_inner();
        self.progress.inc((self.tests.cases.len() - shown.len()) as u64);

        let tries = finished.tries.lock();
        let losses = tries.cases_with_loss();
        let changed = tries.changed_transcripts();
        let confirmed = |(number, case): (usize, ShownCase)| {
            let mut report = case.report.confirmed_as(tries.case(number)).with_loss(tries.lost_transcript(number));
            let loss = losses.get(&number).map(|(finding, loss)| (*finding, loss.to_string()));
            let change = || changed.get(&number)?.finding.zip(changed[&number].candidate.failure.clone());
            report.difference = loss.or_else(change);
            report
        };
        let mut cases = Vec::from_iter(shown.into_iter().map(confirmed));
        if self.baseline.is_none()
            && let Some(note) = check_stream_ends(&mut cases)
        {
            self.progress.suspend(|| print_note(note));
        }
        let (result, details) = into_attempt(observed.map_err(Into::into));
        let task = details.pairwise.as_ref().and(self.runner.pairwise());
        let pairwise = task.map(|task| PairwiseReport::new(task, &tries.pairs()));
        let target = MeasurementTarget { rollout: RolloutId::new("eval"), metric: metric.name.clone(), run: None };
        let measurement = Measurement { target, at: SystemClock.now(), result, details };
        MetricReport::new(&metric, cases, pairwise, &measurement)
    }

    /// Tries again only after a burst of errors, after the first overload, or while a server
    /// restarts. A person retries after any other error.
    async fn measure(
        &self,
        metric: &Metric,
        finished: &FinishedConversations,
        observer: CaseObserver<'_>,
    ) -> Result<Observation, String> {
        let id = run_id();
        let listeners = &finished.log.listeners;
        let mut waited = 0;
        let mut has_met_overload = false;
        loop {
            let wait = if waited < RESTART_SECONDS { ServerWait::ForAll } else { ServerWait::Ended };
            let candidate = WatchedVersion::new(self.candidate, listeners, wait);
            let baseline = self.baseline.map(|baseline| WatchedVersion::new(baseline, listeners, ServerWait::ForAll));
            let stable = baseline.as_ref().map(|baseline| baseline as &dyn Respondent);
            let run = ConfirmedRun {
                runner: CaseRunner { candidate: &candidate, stable, ..self.runner },
                cases: &self.tests.cases,
                id: &id,
                seed: &metric.name,
                concurrency: self.tests.query.concurrency as usize,
                confirms: self.tests.query.confirms,
                verdict: metric.verdict.as_ref(),
                is_stable_optional: false,
                bursts: ErrorBursts::WaitedOut,
                places: self.places.map(|places| (places, "eval")),
                finished,
                observer: Some(observer),
            };
            let observed = run.measure().await;
            let is_overload = matches!(&observed, Err(ConfirmError::Other(why)) if why.is_overload());
            let waits = matches!(observed, Err(ConfirmError::Burst(_))) || is_overload && !has_met_overload;
            has_met_overload |= is_overload;
            if waits && let Err(why) = &observed {
                self.progress.suspend(|| print_note(&format!("waiting: {why}")));
                sleep(shortened_in_tests(OUTAGE_WAIT)).await;
                continue;
            }
            let is_lost = candidate.has_lost_answer() || baseline.as_ref().is_some_and(WatchedVersion::has_lost_answer);
            if !is_lost || !listeners.has_crash() || waited == RESTART_SECONDS {
                return observed.map_err(|error| error.to_string());
            }
            if waited == 0 {
                warn(
                    self.progress,
                    &format!("a server has stopped listening; waiting up to {RESTART_SECONDS}s for it"),
                );
            }
            sleep(Duration::from_secs(1)).await;
            waited += 1;
        }
    }

    fn observe(
        &self,
        shown: &mut BTreeMap<usize, ShownCase>,
        number: usize,
        result: Result<CaseResult, String>,
        is_shown: bool,
    ) {
        let case = &self.tests.cases[number];
        let mut report = CaseReport::new(case, result);
        let Some(known) = shown.get_mut(&number) else {
            show_progress(self.progress, &report);
            shown.insert(number, ShownCase { report, is_repeated: false });
            return;
        };
        if !known.is_repeated {
            self.progress.suspend(|| print_note(&format!("repeating: {}", case.name)));
            known.is_repeated = true;
        }
        if is_shown {
            // The judge compares only the first try.
            report.pairwise = report.pairwise.or(known.report.pairwise.take());
            known.report = report;
        }
    }
}

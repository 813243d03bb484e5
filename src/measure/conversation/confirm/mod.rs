//! `conversation.confirm`: runs each case on both versions, and repeats it after a miss.
//! Rollouts and `serin eval` share this code. `api/analysis/confirm.rs` has the statistics.
//!
//! | File | Contents |
//! |---|---|
//! | `case_record` | the tries of one case |
//! | `ledger` | which cases run next, and what all tries add up to |
//! | `running` | the findings about a version that runs alone |
//! | `sampling` | the samples of a `verdict`, after the repeats |

mod case_record;
mod ledger;
mod running;
mod sampling;

use std::sync::atomic::Ordering;

use futures::{StreamExt as _, future, stream};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::sleep;

use super::runner::TryKind;
use super::throttling::{LastResponse, names_rate_limit};
use super::{
    CaseResult, CaseRounds, CaseRunner, Comparison, FailedAnswers, FinishedConversations, JudgedPair, MissingEvidence,
    PairwiseTask, refusal_warning,
};
use crate::api::VerdictRule;
use crate::api::analysis::conversation::TestCase;
use crate::measure::no_value::NoValue;
use crate::measure::{Observation, Places};
use crate::rollout::state::pairwise::PairwiseResult;
use crate::text::inert;
use crate::workload::AgentSide;
use case_record::{CaseTry, TryResult};
pub(crate) use ledger::TryLedger;
pub(crate) use running::EarlierFailures;

/// Gets each try with the number of its case, and whether it is now the one to show for the case.
pub(crate) type CaseObserver<'a> = &'a (dyn Fn(usize, CaseResult, bool) + Sync);

/// Why a measurement has no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConfirmError {
    #[error("{0}")]
    StableDown(String),
    #[error(transparent)]
    Other(#[from] NoValue),
}

impl From<String> for ConfirmError {
    fn from(why: String) -> Self {
        Self::Other(why.into())
    }
}

/// One attempt at a measurement.
pub(crate) struct ConfirmedRun<'a> {
    pub(crate) runner: CaseRunner<'a>,
    pub(crate) cases: &'a [TestCase],
    /// How the IDs of its conversations begin.
    pub(crate) id: &'a str,
    /// Decides the order of `pairwise`, and the draws of a `verdict`.
    pub(crate) seed: &'a str,
    pub(crate) concurrency: usize,
    pub(crate) verdict: Option<&'a VerdictRule>,
    pub(crate) is_stable_optional: bool,
    pub(crate) answers: FailedAnswers,
    /// The limit of a namespace, with its name.
    pub(crate) places: Option<(&'a Places, &'a str)>,
    pub(crate) finished: &'a FinishedConversations,
    pub(crate) observer: Option<CaseObserver<'a>>,
}

impl ConfirmedRun<'_> {
    /// Runs the tries that earlier attempts have left, and sums up all of them.
    pub(crate) async fn measure(&self) -> Result<Observation, ConfirmError> {
        let log = &self.finished.log;
        let mut warnings = self.runner.prepare(log).await?;
        self.ledger().begin_attempt(self.cases.len(), self.runner.stable.is_some());

        // 1. The first tries. The judge reads only as many as the comparison needs.
        let compared = match self.runner.pairwise() {
            Some(task) => self.compare(task).await?,
            None => Ok(None),
        };
        let has_lost = matches!(&compared, Ok(Some(result)) if result.is_worse());
        if compared.is_ok() && !has_lost {
            let untried = self.ledger().untried();
            self.for_each(untried, |number| self.try_case(number, Comparison::OfAll)).await?;
        }

        // 2. The repeats. A crash interrupts all running cases, so after one they run alone.
        loop {
            let width = if log.listeners.has_crash() { 1 } else { self.concurrency };
            let round = self.ledger().next_repeats(width, has_lost);
            if round.is_empty() {
                break;
            }
            self.for_each(round, |number| self.try_case(number, Comparison::OfAll)).await?;
        }

        // 3. The result. Only a pass needs further evidence.
        let confirmation = self.ledger().confirmation(log.refusals.excess());
        let fails = has_lost || confirmation.fails() && !self.ledger().needs_stable(self.is_stable_optional);
        let pairwise = match compared {
            Err(missing) if !fails => return Err(self.ledger().lack_pairs(&missing)),
            compared => compared.unwrap_or_default(),
        };
        if !fails {
            self.ledger().check_evidence(self.is_stable_optional)?;
        }
        let mut observed = self.ledger().observation(confirmation)?;
        observed.details.pairwise = pairwise;
        observed.details.transcripts = self.finished.missed.worst(self.answers, |number| self.ledger().case(number));
        if !fails && let Some(rule) = self.verdict {
            self.sample(rule, &mut observed.details).await?;
        }
        warnings.extend(refusal_warning(&self.ledger().pairs()));
        observed.measured.warnings.splice(..0, warnings.iter().map(|warning| inert(warning)));
        Ok(observed)
    }

    fn ledger(&self) -> MutexGuard<'_, TryLedger> {
        self.finished.tries.lock()
    }

    /// Runs the first tries that the judge compares.
    async fn compare(
        &self,
        task: PairwiseTask<'_>,
    ) -> Result<Result<Option<PairwiseResult>, MissingEvidence>, NoValue> {
        let rounds = CaseRounds::new(&Vec::from_iter(self.cases), task.settings.verdict, self.seed);
        loop {
            let pairs = self.ledger().pairs();
            let round = rounds.next(|number| self.ledger().has_tried(number), &pairs);
            if round.is_empty() {
                let qualifications = &self.finished.log.qualifications;
                let checked = task.check(&pairs, rounds.planned(), self.runner.judge, qualifications).await;
                return Ok(task.result(&pairs, checked, self.is_stable_optional, self.answers));
            }
            self.for_each(round, |number| self.try_case(number, self.runner.comparison)).await?;
        }
    }

    /// Runs `work` within the limits on concurrency. After an error, it starts no more.
    async fn for_each<F>(&self, numbers: Vec<usize>, work: impl Fn(usize) -> F) -> Result<(), NoValue>
    where
        F: Future<Output = Result<(), NoValue>>,
    {
        let first_error = &Mutex::new(None);
        let work = &work;
        let run = |number| async move {
            let _place =
                future::OptionFuture::from(self.places.map(|(places, namespace)| places.take(namespace))).await;
            if let Err(why) = work(number).await {
                first_error.lock().get_or_insert(why);
            }
        };
        let open = stream::iter(numbers).take_while(|_| future::ready(first_error.lock().is_none()));
        open.for_each_concurrent(self.concurrency, run).await;
        first_error.lock().take().map_or(Ok(()), Err)
    }

    async fn try_case(&self, number: usize, comparison: Comparison<'_>) -> Result<(), NoValue> {
        let case = &self.cases[number];
        let tried = self.try_once(number, case, comparison).await;
        tried.map_err(|error| error.in_case(&case.name))
    }

    async fn try_once(&self, number: usize, case: &TestCase, comparison: Comparison<'_>) -> Result<(), NoValue> {
        let log = &self.finished.log;
        let serial = self.ledger().serial(number);
        let id = format!("{}-{number}-{serial}", self.id);
        // A cache or a rate limit that both versions share would favour one place in the order.
        let is_swapped = serial % 2 == 1 && comparison == Comparison::OfAll;
        let first = if is_swapped { AgentSide::Stable } else { AgentSide::Candidate };
        let is_compared = self.ledger().is_compared();
        log.skips_stable.store(!is_compared, Ordering::Relaxed);
        let runner = CaseRunner { comparison, kind: TryKind::Confirmed { first }, ..self.runner };
        let result = runner.run(&id, case, log).await?;

        let of_candidate = log.refusals.get(&id, AgentSide::Candidate).unwrap_or_default();
        let of_stable = log.refusals.get(&id, AgentSide::Stable);
        // While stable is at its rate limit, a miss cannot be confirmed, and repeats add load.
        if let Some((Err(why), counts)) = result.stable.as_ref().zip(of_stable)
            && (counts.is_postponed || counts.last_response == LastResponse::RateLimit || names_rate_limit(why))
            && result.candidate.failure.is_some()
            && case.may_repeat()
        {
            return Err(format!("stable: {why}").into());
        }
        let stable = result.stable.as_ref().zip(of_stable);
        let tried = CaseTry {
            candidate: TryResult::of(Some(&result.candidate), of_candidate),
            stable: stable.map(|(attempt, counts)| TryResult::of(attempt.as_ref().ok(), counts)),
        };
        let is_graded = !result.judged.as_ref().is_some_and(JudgedPair::is_ungraded);
        let is_shown = self.ledger().add(number, case, is_graded.then_some(tried), &result, self.answers);
        match self.observer {
            Some(observer) => observer(number, result, is_shown),
            None => self.finished.missed.add(number, case, &result, is_shown),
        }
        self.ledger().check_outage(number)?;
        // The last refusal of a conversation still asks for a wait.
        if let Some(wait) =
            [Some(of_candidate), of_stable].into_iter().flatten().filter_map(|counts| counts.open_wait()).max()
        {
            sleep(wait).await;
        }
        Ok(())
    }
}

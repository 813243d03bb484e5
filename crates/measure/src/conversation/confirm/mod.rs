//! Runs each case on both versions, and repeats it after a miss.
//! Rollouts and `serin eval` share this code. `api/analysis/confirm.rs` has the statistics.
//!
//! | File | Contents |
//! |---|---|
//! | `tries` | sends the tries of one case |
//! | `wording` | when repeats need a variation, to get past a cache |
//! | `replays` | finds a cache that ignores the variation |
//! | `case_record` | what the tries of one case show |
//! | `ledger` | which cases run next, and what all tries add up to |
//! | `response_pair`, `losses`, `lost_cases` | `compareResponses`: one try, all tries, and the result |
//! | `figures`, `changes` | the review: the figures of one try, and their large changes |
//! | `blindness`, `history` | whether the tries have seen the app work, and what the last good release did |
//! | `burst` | when missing answers get a second chance |
//! | `load` | how many cases run at the same time |
//! | `running` | the findings about a version that runs alone |
//! | `sampling` | the samples of a `verdict`, after the repeats |

mod blindness;
mod burst;
mod case_record;
mod changes;
mod figures;
mod history;
mod ledger;
mod load;
mod losses;
mod lost_cases;
mod replays;
mod response_pair;
mod running;
mod sampling;
mod tries;
mod wording;

use futures::stream::FuturesUnordered;
use futures::{StreamExt as _, future};
use parking_lot::MutexGuard;

use super::{
    CaseResult, CaseRounds, CaseRunner, Comparison, FinishedConversations, MissingEvidence, PairwiseTask,
    refusal_warning,
};
use crate::no_value::NoValue;
use crate::{Observation, Places};
pub use burst::ErrorBursts;
pub use burst::OUTAGE_WAIT;
pub(crate) use history::CaseHistory;
pub(crate) use ledger::TryLedger;
pub(crate) use load::LoadLimit;
pub use losses::ResponseRules;
pub(crate) use running::EarlierFailures;
use serin_api::VerdictRule;
use serin_api::analysis::conversation::TestCase;
use serin_api::analysis::responses::Loss;
use serin_base::text::inert;
use serin_measurement::pairwise::PairwiseResult;

/// Gets each try or its error with the number of its case, and whether it is now the one to show
/// for the case.
pub type CaseObserver<'a> = &'a (dyn Fn(usize, Result<CaseResult, String>, bool) + Sync);

/// Why a measurement has no result.
#[derive(Debug, thiserror::Error)]
pub enum ConfirmError {
    #[error("{0}")]
    StableDown(String),
    /// The next attempt has to wait for [`OUTAGE_WAIT`].
    #[error("{0}")]
    Burst(String),
    #[error(transparent)]
    Other(#[from] NoValue),
}

impl From<String> for ConfirmError {
    fn from(why: String) -> Self {
        Self::Other(why.into())
    }
}

/// One attempt at a measurement.
pub struct ConfirmedRun<'a> {
    pub runner: CaseRunner<'a>,
    pub cases: &'a [TestCase],
    /// How the IDs of its conversations begin.
    pub id: &'a str,
    /// Decides the order of `pairwise`, and the draws of a `verdict`.
    pub seed: &'a str,
    pub concurrency: usize,
    /// `conversation.confirm`. Without it, only a `verdict` runs a case again.
    pub confirms: bool,
    pub verdict: Option<&'a VerdictRule>,
    pub is_stable_optional: bool,
    pub bursts: ErrorBursts,
    /// The limit of a namespace, with its name.
    pub places: Option<(&'a Places, &'a str)>,
    pub finished: &'a FinishedConversations,
    pub observer: Option<CaseObserver<'a>>,
}

impl ConfirmedRun<'_> {
    /// Runs the tries that earlier attempts have left, and sums up all of them.
    pub async fn measure(&self) -> Result<Observation, ConfirmError> {
        let observed = self.attempt().await;
        // The refusals of this attempt must not outlast their overload.
        if matches!(&observed, Err(ConfirmError::Other(why)) if why.is_overload()) {
            self.finished.log.refusals.note_pause();
        }
        observed
    }

    async fn attempt(&self) -> Result<Observation, ConfirmError> {
        let log = &self.finished.log;
        let mut warnings = self.runner.prepare(log).await?;
        self.ledger().begin_attempt(self.cases.len(), self.confirms, self.runner.stable.is_some());

        // 1. The first tries. The judge reads only as many as the comparison needs.
        let compared = match self.runner.pairwise() {
            Some(task) => self.compare(task).await?,
            None => Ok(None),
        };
        let has_lost = matches!(&compared, Ok(Some(result)) if result.is_worse());
        if compared.is_ok() && !has_lost {
            let mut untried = self.ledger().untried();
            // The judge has read enough pairs, so only the cases with assertions are left.
            if self.runner.pairwise().is_some() && !self.confirms {
                untried.retain(|number| self.cases[*number].always_runs());
            }
            self.for_each(untried, |number| self.try_case(number, self.first_comparison())).await?;
        }
        if !self.confirms && self.verdict.is_some_and(|rule| rule.comparison.is_some()) {
            self.ledger().check_shared_misses()?;
        }
        self.ledger().check_shared_text()?;

        // 2. The repeats.
        self.repeat(has_lost).await?;

        // 3. The result. Only a pass needs further evidence.
        self.pause_after_burst(self.runner.pairwise().filter(|_| has_lost))?;
        self.ledger().settle_losses()?;
        let mut confirmation = self.ledger().confirmation();
        // The judge's opinion of an apology would distract from the cause.
        let is_explained = confirmation.loss.as_ref().is_some_and(|confirmed| confirmed.loss == Loss::OneText);
        let fails = has_lost || confirmation.fails() && !self.ledger().needs_stable(self.is_stable_optional);
        if !fails {
            self.ledger().check_caches()?;
            self.ledger().check_replays()?;
            if let Some(throttling) = log.refusals.excess().filter(|_| !self.is_stable_optional) {
                return Err(self.ledger().lack_capacity(throttling).into());
            }
        }
        let pairwise = match compared {
            Err(missing) if !fails => return Err(self.ledger().lack_pairs(&missing)),
            compared => compared.unwrap_or_default(),
        };
        if !fails {
            self.ledger().check_evidence(self.is_stable_optional)?;
            confirmation.blind = self.ledger().blindness(pairwise.is_some());
        }
        let mut observed = self.ledger().observation(confirmation)?;
        observed.details.pairwise = pairwise.filter(|_| !is_explained);
        for number in 0..self.cases.len() {
            let lost = self.ledger().lost_transcript(number);
            lost.into_iter().for_each(|transcript| self.finished.missed.replace(number, transcript));
        }
        let changed = self.ledger().changed_transcripts();
        observed.details.transcripts = self.finished.missed.worst(|number| self.ledger().case(number), changed);
        if !fails && let Some(rule) = self.verdict {
            self.sample(rule, &mut observed.details).await?;
        }
        warnings.extend(refusal_warning(&self.ledger().pairs()));
        observed.measured.warnings.splice(..0, warnings.iter().map(|warning| inert(warning)));
        Ok(observed)
    }

    /// Repeats cases until their tries decide, and no cache explains a failure.
    async fn repeat(&self, has_lost: bool) -> Result<(), NoValue> {
        loop {
            // A crash interrupts all running cases, so after one they run alone.
            let width = if self.finished.log.listeners.has_crash() { 1 } else { self.width() };
            let round = self.ledger().next_repeats(width, has_lost);
            if !round.is_empty() {
                self.for_each(round, |number| self.try_case(number, Comparison::OfAll)).await?;
                continue;
            }
            let controls = self.ledger().controls();
            self.for_each(controls, |number| self.send_control(number)).await?;
            if !self.ledger().drop_replays() {
                return Ok(());
            }
        }
    }

    fn ledger(&self) -> MutexGuard<'_, TryLedger> {
        self.finished.tries.lock()
    }

    fn may_repeat(&self, case: &TestCase) -> bool {
        self.confirms && case.may_repeat()
    }

    /// Without `confirm`, stable gets a case only to explain a miss or a refusal.
    fn first_comparison(&self) -> Comparison<'_> {
        let asks_all = self.confirms || self.finished.log.refusals.has_refusals();
        match self.runner.comparison {
            _ if asks_all => Comparison::OfAll,
            Comparison::Pairwise(_) => Comparison::OfFailures,
            plain => plain,
        }
    }

    fn width(&self) -> usize {
        self.finished.load.lock().width(self.concurrency)
    }

    /// Ends the attempt if an outage could be the only reason to reject the candidate.
    fn pause_after_burst(&self, lost_comparison: Option<PairwiseTask<'_>>) -> Result<(), ConfirmError> {
        if self.bursts == ErrorBursts::Counted || self.ledger().needs_stable(self.is_stable_optional) {
            return Ok(());
        }
        let Some(burst) = self.ledger().discard_burst(lost_comparison) else { return Ok(()) };
        for number in burst.numbers {
            self.finished.missed.forget(number);
        }
        Err(ConfirmError::Burst(burst.message))
    }

    /// Runs the first tries that the judge compares.
    async fn compare(
        &self,
        task: PairwiseTask<'_>,
    ) -> Result<Result<Option<PairwiseResult>, MissingEvidence>, NoValue> {
        let rounds = CaseRounds::new(&Vec::from_iter(self.cases), task.settings.verdict, self.seed);
        loop {
            let pairs = self.ledger().pairs();
            // The other cases may seem to be enough, but a discarded case may well be a loss.
            let mut round = self.ledger().discarded_pairs();
            if round.is_empty() {
                round = rounds.next(|number| self.ledger().has_tried(number), &pairs);
            }
            if round.is_empty() {
                let qualifications = &self.finished.log.qualifications;
                let checked = task.check(&pairs, rounds.planned(), self.runner.judge, qualifications).await;
                return Ok(task.result(&pairs, checked, self.is_stable_optional));
            }
            self.for_each(round, |number| self.try_case(number, self.runner.comparison)).await?;
        }
    }

    /// Runs `work` within the limits on concurrency. After an error, it starts no more.
    async fn for_each<F>(&self, numbers: Vec<usize>, work: impl Fn(usize) -> F) -> Result<(), NoValue>
    where
        F: Future<Output = Result<(), NoValue>>,
    {
        let work = &work;
        let run = |number| async move {
            let _place =
                future::OptionFuture::from(self.places.map(|(places, namespace)| places.take(namespace))).await;
            work(number).await
        };
        let mut open = numbers.into_iter();
        let mut running = FuturesUnordered::new();
        let mut result = Ok(());
        loop {
            if result.is_ok() {
                let free = self.width().saturating_sub(running.len());
                running.extend(open.by_ref().take(free).map(run));
            }
            let Some(ended) = running.next().await else { return result };
            result = result.and(ended);
        }
    }
}

//! Draws the samples of a `verdict`. Except in an outage, they all belong to one measurement, so
//! that no later one has to confirm the cases again.

use super::ConfirmedRun;
use super::ledger::without_prefix;
use super::wording::Wording;
use crate::conversation::batch::draw;
use crate::conversation::cache_marks::STILL_CACHED;
use crate::conversation::case_error::CaseError;
use crate::conversation::{CaseResult, CaseRunner, Comparison};
use crate::no_value::NoValue;
use serin_api::VerdictRule;
use serin_api::analysis::conversation::TestCase;
use serin_api::analysis::verdict::comparison::{ComparedSamples, PairCounts};
use serin_api::analysis::verdict::{DRAWS, Samples};
use serin_measurement::request::MeasuredDetails;
use serin_workload::AgentSide;

impl ConfirmedRun<'_> {
    /// Draws cases until the `rule` decides, and writes the samples to `details`.
    pub(super) async fn sample(&self, rule: &VerdictRule, details: &mut MeasuredDetails) -> Result<(), NoValue> {
        let mut drawable = Vec::from_iter(self.ledger().drawable());
        drawable.retain(|number| self.cases[*number].may_repeat());
        if drawable.is_empty() {
            return Err("`verdict` needs a case that may be repeated, and that a version passes".to_owned().into());
        }
        let comparison = match (self.runner.stable, &rule.comparison) {
            (None, _) => Comparison::None,
            (Some(_), None) => Comparison::OfFailures,
            (Some(_), Some(_)) => Comparison::OfAll,
        };
        let mut count = 0;
        loop {
            count = (count + DRAWS).min(rule.max_samples);
            let open = (0..count as usize).filter(|number| !self.ledger().samples.contains_key(number)).collect();
            self.for_each(open, |number| self.draw_one(number, &drawable, comparison)).await?;
            let pairs = self
                .ledger()
                .samples
                .values()
                .take(count as usize)
                .copied()
                .fold(PairCounts::default(), PairCounts::and);
            details.pairs = Some(pairs);
            details.samples = Samples::of_share(f64::from(pairs.candidate) / f64::from(count), count.into());
            let compared = ComparedSamples::Paired(pairs);
            let evidence = match &rule.comparison {
                Some(_) => rule.compare(&compared, None),
                None => details.samples.as_ref().and_then(|samples| rule.weigh(samples, None)),
            };
            // An outage of the model would use up all samples, and the status could not name it.
            let is_outage =
                rule.comparison.is_some() && compared.means().is_some_and(|means| rule.is_missed_by_both(means));
            if is_outage || evidence.is_none_or(|evidence| !evidence.standing.is_open()) {
                return Ok(());
            }
        }
    }

    async fn draw_one(&self, number: usize, drawable: &[usize], comparison: Comparison<'_>) -> Result<(), NoValue> {
        let drawn = *draw(drawable, &format!("{}-{number}", self.seed));
        let case = &self.cases[drawn];
        let runner = CaseRunner { comparison, ..self.runner };
        let id = format!("{}-sample-{number}", self.id);
        let run = async |id: &str, case: &TestCase| {
            let log = &self.finished.log;
            let result = runner.run(id, case, log).await.map_err(|error| error.in_case(&case.name))?;
            match result.candidate.overload(log.refusals.get(id, AgentSide::Candidate).unwrap_or_default()) {
                Some(why) => Err(NoValue::from(CaseError::overload(without_prefix(why))).in_case(&case.name)),
                None => Ok(result),
            }
        };
        // Without a comparison, stable is asked only after a miss, and its answer is no sample.
        let is_cached = |result: &CaseResult| {
            result.cached_side().is_some_and(|side| side == AgentSide::Candidate || comparison == Comparison::OfAll)
        };
        let wording = self.ledger().wording(drawn).next;
        let mut result =
            if wording == Wording::Varied { run(&id, &case.varied()).await? } else { run(&id, case).await? };
        if is_cached(&result) && !matches!(wording, Wording::Varied | Wording::Settled) {
            self.ledger().wording(drawn).next = Wording::Varied;
            result = run(&format!("{id}-varied"), &case.varied()).await?;
        }
        if is_cached(&result) {
            return Err(NoValue::from(STILL_CACHED.to_owned()).in_case(&case.name));
        }
        self.ledger().samples.insert(number, PairCounts::of_case(result.passes()));
        Ok(())
    }
}

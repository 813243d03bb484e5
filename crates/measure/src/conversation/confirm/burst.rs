//! A burst of errors is one event. Before missing answers or an error message reject a candidate,
//! their cases start again after a pause. Pure.

use std::collections::BTreeSet;
use std::time::Duration;

use super::case_record::CaseRecord;
use super::ledger::{TryLedger, without_prefix};
use super::losses::LossStanding;
use crate::conversation::{PairwiseTask, sum_up_pairs};
use serin_api::analysis::confirm::CaseFinding;
use serin_base::text::counted;

/// Most faults of a vendor and most windows of a rate limit end within a minute.
pub const OUTAGE_WAIT: Duration = Duration::from_secs(60);

/// What happens if the candidate fails for missing answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorBursts {
    WaitedOut,
    /// Users would get those errors during the wait.
    Counted,
}

/// The cases that start again.
pub(super) struct Burst {
    pub(super) numbers: BTreeSet<usize>,
    pub(super) message: String,
}

impl TryLedger {
    /// Discards the cases with missing answers, if the candidate fails only because of them. It
    /// does so once in a measurement. `lost_comparison` is set if it has lost `pairwise`.
    pub(super) fn discard_burst(&mut self, lost_comparison: Option<PairwiseTask<'_>>) -> Option<Burst> {
        let is_hit =
            |record: &CaseRecord| record.may_repeat && record.tries.iter().any(|tried| !tried.candidate.is_answer());
        let mut with_stock_text = self.with_stock_text();
        with_stock_text.retain(|number| self.records[number].may_repeat);
        let numbers = &self.numbers_where(is_hit) | &with_stock_text;
        let fails = lost_comparison.is_some() || self.has_failure();
        if self.has_paused || numbers.is_empty() || !fails {
            return None;
        }
        if lost_comparison.is_some_and(|task| self.loses_without(&numbers, task)) {
            return None;
        }
        let discarded = Vec::from_iter(numbers.iter().filter_map(|number| self.records.remove_entry(number)));
        if self.has_failure() {
            self.records.extend(discarded);
            return None;
        }
        self.judged.retain(|number, _| !numbers.contains(number));
        self.has_paused = true;
        let cause = match &self.last_error_of_candidate {
            Some(error) if 2 * with_stock_text.len() <= numbers.len() => {
                format!("gave no answer ({})", without_prefix(error))
            }
            Some(_) | None => "gave one text to different messages".to_owned(),
        };
        let cases = counted(numbers.len(), "case");
        let message =
            format!("the candidate {cause}; in case that is an outage, Serin runs {cases} again after a minute");
        Some(Burst { numbers, message })
    }

    fn has_failure(&self) -> bool {
        let fails = |record: &CaseRecord| {
            self.is_decisive(record) || record.may_repeat && self.finding(record) == CaseFinding::Failed
        };
        let has_loss = matches!(self.loss_standing(), LossStanding::Confirmed(_));
        has_loss || self.has_large_change() || self.records.values().any(fails) || self.excess().is_some()
    }

    /// Whether the other cases are enough to lose the comparison.
    fn loses_without(&self, numbers: &BTreeSet<usize>, task: PairwiseTask<'_>) -> bool {
        let others = self.judged.iter().filter(|(number, _)| !numbers.contains(number));
        let pairs = Vec::from_iter(others.map(|(_, pair)| pair.clone()));
        sum_up_pairs(&pairs, task.settings.verdict).is_worse()
    }
}

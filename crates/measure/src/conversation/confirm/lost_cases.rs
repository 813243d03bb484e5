//! `compareResponses`: keeps the responses of each try, and presents a confirmed loss. Pure.

use super::case_record::{CaseRecord, LossExample};
use super::ledger::{TryLedger, no_answer};
use super::losses::{LossStanding, ResponseRules};
use super::response_pair::{ResponsePair, SuspectedLoss};
use crate::conversation::CaseResult;
use crate::conversation::case_error::CaseError;
use crate::no_value::NoValue;
use serin_api::analysis::confirm::CaseFinding;
use serin_api::analysis::conversation::TestCase;
use serin_api::analysis::responses::{ConfirmedLoss, Loss};
use serin_measurement::cases::{FailedCase, StableResult};
use serin_measurement::confirmation::ConfirmedCase;
use serin_measurement::transcript::CaseTranscript;

/// The loss that fails this measurement.
pub(super) struct FoundLoss {
    suspected: SuspectedLoss,
    pub(super) confirmed: ConfirmedLoss,
    /// The number of the case that shows it.
    example: usize,
}

impl TryLedger {
    pub fn compare_responses(&mut self, rules: ResponseRules) {
        self.response_rules = Some(rules);
    }

    /// `None` without `compareResponses`, or if the candidate has not answered.
    pub(super) fn responses_in(&self, case: &TestCase, result: &CaseResult) -> Option<ResponsePair> {
        let remembered = self.response_rules.as_ref()?.remembered.as_ref();
        ResponsePair::of(case, result, remembered.and_then(|all| all.of_case(&case.id())))
    }

    /// Keeps the responses of the last try of a case.
    pub(super) fn add_responses(&mut self, number: usize, pair: ResponsePair, transcript: CaseTranscript) {
        let Some(record) = self.records.get_mut(&number) else { return };
        let is_first = record.example.is_none() && pair.stable.is_some();
        if is_first || pair.skips_approval() {
            record.example = Some(LossExample { pair: pair.clone(), transcript: transcript.for_history() });
        }
        record.responses.push(pair);
    }

    /// Decides about the losses, after the repeats.
    ///
    /// # Errors
    /// If the one text of a version names an overload, or if that version runs alone. No second
    /// version then tells the text from an outage.
    pub(super) fn settle_losses(&mut self) -> Result<(), NoValue> {
        self.found_loss = None;
        let LossStanding::Confirmed(suspected) = self.loss_standing() else { return Ok(()) };
        let first = Vec::from_iter(self.records.values().filter_map(|record| record.responses.first()));
        let with_overload = first.iter().filter(|pair| pair.candidate.names_overload).count();
        if suspected.loss == Loss::OneText && 2 * with_overload > first.len() {
            self.outdated = self.records.keys().copied().collect();
            return Err(CaseError::overload("it says so in most answers").into());
        }
        if suspected.loss == Loss::OneText && !self.is_compared() {
            self.outdated = self.records.keys().copied().collect();
            return Err(no_answer(&format!("it {}, which can be an error message", suspected.loss)));
        }
        let confirmed = self.confirmed_loss(&suspected);
        self.found_loss = confirmed.map(|(confirmed, example)| FoundLoss { suspected, confirmed, example });
        Ok(())
    }

    /// The case as one that is broken. `None`: it does not show the loss.
    pub(super) fn lost_case(&self, record: &CaseRecord) -> Option<ConfirmedCase> {
        let FoundLoss { suspected, .. } = self.found_loss.as_ref()?;
        suspected.shows_in(&record.example.as_ref()?.pair).then(|| ConfirmedCase {
            name: record.name.clone(),
            finding: CaseFinding::Broken,
            required: record.is_required,
            is_new: false,
            tries: self.counts_of_case(suspected, record),
            failure: Some(suspected.loss.to_string()),
        })
    }

    /// The try of a case that shows the loss.
    pub fn lost_transcript(&self, number: usize) -> Option<CaseTranscript> {
        let record = self.records.get(&number)?;
        let lost = self.lost_case(record)?;
        let mut transcript = record.example.as_ref()?.transcript.clone();
        transcript.candidate.failure = lost.failure;
        transcript.candidate.turn = Some(transcript.messages.len());
        transcript.candidate.judge = None;
        transcript.pairwise = None;
        Some(CaseTranscript { finding: Some(lost.finding), tries: Some(lost.tries), ..transcript })
    }

    pub(super) fn loss_example(&self) -> Option<FailedCase> {
        let FoundLoss { confirmed, example, .. } = self.found_loss.as_ref()?;
        let transcript = self.lost_transcript(*example)?;
        Some(FailedCase {
            case: confirmed.example.clone(),
            assertion: confirmed.loss.to_string(),
            stable: if self.is_compared() { StableResult::Passed } else { StableResult::Unknown },
            answers: Some(transcript.quoted()),
        })
    }
}

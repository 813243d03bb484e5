//! `compareResponses`: the losses that prove a candidate broken, and whether the repeats confirm
//! one. `changes` has those that only need a review. Pure.
//!
//! A loss is decided as one case is, but by the tries of all cases together. So the cases that
//! must not be repeated count too.

use std::collections::{BTreeMap, BTreeSet};

use super::case_record::CaseRecord;
use super::ledger::TryLedger;
use super::response_pair::{LossTry, ResponsePair, SuspectedLoss, VersionResponse};
use crate::conversation::TextDigest;
use serin_api::analysis::confirm::{CaseFinding, CaseTries};
use serin_api::analysis::conversation::ConversationQuery;
use serin_api::analysis::responses::{ConfirmedLoss, Loss, MIN_CASES, RememberedResponses, ResponsePart};
use serin_base::ids::MetricValue;
use serin_measurement::response_changes::{ComparedResponses, ResponseChanges};

/// Each loss gets the significance level of one case in a metric with this many cases.
pub(super) const SHARES_OF_RISK: usize = 20;

/// How many further losses a waiver covers.
const MAX_OTHERS: usize = 16;

/// What `compareResponses` needs besides the tries.
#[derive(Clone)]
pub struct ResponseRules {
    pub(crate) factor: MetricValue,
    pub(crate) waived: BTreeSet<Loss>,
    /// The only parts whose loss counts. `None`: all do.
    pub(crate) kept_parts: Option<BTreeSet<ResponsePart>>,
    /// For a version that runs alone, they take the place of stable.
    pub(crate) remembered: Option<RememberedResponses>,
}

impl ResponseRules {
    pub fn of(query: &ConversationQuery) -> Self {
        Self { factor: query.review_factor, waived: BTreeSet::new(), kept_parts: None, remembered: None }
    }
}

/// What the tries so far show.
pub(super) enum LossStanding {
    None,
    /// The repeats of these cases decide it.
    Open(SuspectedLoss, Vec<usize>),
    Confirmed(SuspectedLoss),
}

impl TryLedger {
    /// The first loss that is confirmed or still open. A later one may only follow from it.
    pub(super) fn loss_standing(&self) -> LossStanding {
        for suspected in self.suspected_losses() {
            if self.confirms(&suspected) {
                return LossStanding::Confirmed(suspected);
            }
            let mut open = Vec::from_iter(self.numbers_where(|record| self.can_confirm(&suspected, record)));
            open.sort_by_key(|number| self.records[number].tries.len());
            if !open.is_empty() && self.can_repeat_responses() {
                return LossStanding::Open(suspected, open);
            }
        }
        LossStanding::None
    }

    /// The loss with its counts, and the number of the case that is its example.
    pub(super) fn confirmed_loss(&self, confirmed: &SuspectedLoss) -> Option<(ConfirmedLoss, usize)> {
        let shows = |record: &&CaseRecord| record.example.as_ref().is_some_and(|it| confirmed.shows_in(&it.pair));
        let examples = self.records.iter().filter(|(_, record)| shows(record));
        // A quote has one turn.
        let turns = |record: &CaseRecord| record.example.as_ref().map(|example| example.transcript.messages.len());
        let (number, record) = examples.min_by_key(|(_, record)| turns(record))?;
        let others = self.suspected_losses().into_iter().map(|suspected| suspected.loss);
        let loss = ConfirmedLoss {
            loss: confirmed.loss.clone(),
            tries: self.shown(counts(confirmed, self.records.values())),
            example: record.name.clone(),
            others: others.filter(|other| *other != confirmed.loss).take(MAX_OTHERS).collect(),
            clue: None,
        };
        Some((loss, *number))
    }

    /// The cases that show any loss, by their numbers. Only the first loss decides, and a broken
    /// case ends the repeats, but a report must not call the others passed.
    pub fn cases_with_loss(&self) -> BTreeMap<usize, (CaseFinding, Loss)> {
        let mut cases = BTreeMap::new();
        for suspected in self.suspected_losses() {
            let finding = if self.confirms(&suspected) { CaseFinding::Broken } else { CaseFinding::Undecided };
            let is_constant = |record: &CaseRecord| {
                let tries = self.counts_of_case(&suspected, record);
                tries.candidate.passed == 0 && record.responses.iter().any(|pair| suspected.shows_in(pair))
            };
            for number in self.numbers_where(is_constant) {
                cases.entry(number).or_insert((finding, suspected.loss.clone()));
            }
        }
        cases
    }

    /// All tries of one case, including a duplicate, which can be its only one.
    pub(super) fn counts_of_case(&self, suspected: &SuspectedLoss, record: &CaseRecord) -> CaseTries {
        self.shown(count_tries(suspected, &record.responses))
    }

    /// A remembered response is no try.
    fn shown(&self, counts: CaseTries) -> CaseTries {
        if self.is_compared() { counts } else { CaseTries { candidate: counts.candidate, ..CaseTries::default() } }
    }

    fn suspected_losses(&self) -> Vec<SuspectedLoss> {
        let Some(rules) = &self.response_rules else { return Vec::new() };
        let first = self.first_responses();
        let all = Vec::from_iter(self.records.values().flat_map(|record| &record.responses));
        let tools = BTreeSet::from_iter(all.iter().flat_map(|pair| pair.unapproved_tools()));
        let mut suspected = Vec::from_iter(tools.into_iter().map(|it| SuspectedLoss::new(Loss::Approval(it.clone()))));
        suspected.extend(self.one_text(&first));
        suspected.retain(|it| !rules.waived.contains(&it.loss));
        suspected
    }

    fn confirms(&self, suspected: &SuspectedLoss) -> bool {
        matches!(suspected.loss, Loss::Approval(_))
            || counts(suspected, self.records.values()).is_candidate_behind(SHARES_OF_RISK)
    }

    /// Whether a further try of a case could add to the evidence.
    fn can_confirm(&self, suspected: &SuspectedLoss, record: &CaseRecord) -> bool {
        let finding = counts(suspected, [record]).finding(1);
        record.has_tries_left()
            && record.responses.iter().any(|pair| suspected.shows_in(pair))
            && matches!(finding, CaseFinding::Undecided | CaseFinding::Broken)
    }

    pub(super) fn can_repeat_responses(&self) -> bool {
        self.is_compared() || self.is_remembered()
    }

    pub(super) fn is_remembered(&self) -> bool {
        self.response_rules.as_ref().is_some_and(|rules| rules.remembered.is_some())
    }

    /// Of the cases that both versions have answered.
    pub(super) fn first_responses(&self) -> Vec<&ResponsePair> {
        self.records.values().filter_map(|record| record.responses.iter().find(|pair| pair.stable.is_some())).collect()
    }

    /// The cases in which the candidate has given a text that it gives in several cases, unlike
    /// stable. An app can hide the errors of its vendor behind such a text.
    pub(super) fn with_stock_text(&self) -> BTreeSet<usize> {
        let own_texts = |record: &CaseRecord| {
            let own =
                record.responses.iter().filter(|it| it.stable.as_ref().is_none_or(|s| s.text != it.candidate.text));
            BTreeSet::from_iter(own.filter_map(|pair| pair.candidate.long_text().cloned()))
        };
        let texts = Vec::from_iter(self.records.values().flat_map(own_texts));
        let stock = frequent(texts.iter(), MIN_CASES);
        self.numbers_where(|record| !own_texts(record).is_disjoint(&stock))
    }

    fn one_text(&self, first: &[&ResponsePair]) -> Option<SuspectedLoss> {
        let own = majority_text(first)?;
        let mut stock_texts = canned_texts(&Vec::from_iter(first.iter().flat_map(|pair| &pair.stable)));
        stock_texts.insert(own);
        // A narrow assistant has few answers of its own. It may lose one, but not all of them.
        let has_own_answer = first.iter().any(|pair| !pair.candidate.has_text_in(&stock_texts));
        let needed = if has_own_answer || self.has_met_expectation() { MIN_CASES } else { 1 };
        let suspected = SuspectedLoss { loss: Loss::OneText, stock_texts };
        (first.iter().filter(|pair| suspected.shows_in(pair)).count() >= needed).then_some(suspected)
    }

    pub(super) fn response_changes(&self) -> Option<ResponseChanges> {
        let cases = Vec::from_iter(self.first_responses().into_iter().filter_map(|pair| {
            Some(ComparedResponses { candidate: &pair.candidate.traits, stable: &pair.stable.as_ref()?.traits })
        }));
        let changes = ResponseChanges::of(&cases, |part| part.is_guarded() || !self.is_remembered())?;
        Some(if self.is_remembered() { changes.without_stable_profile() } else { changes })
    }

    /// What a later release is compared with. `ids` has the ID of each case.
    pub(crate) fn responses_to_remember(&self, ids: &[String]) -> RememberedResponses {
        // The responses of an outage must not replace those of a working app.
        if self.sees_one_text() {
            return RememberedResponses::default();
        }
        // A later check has no second version, and must find the same stock texts.
        let as_if_alone =
            |pair: &ResponsePair| VersionResponse { text: pair.candidate.text_alone.clone(), ..pair.candidate.clone() };
        let first = BTreeMap::from_iter(
            self.records.iter().filter_map(|(number, record)| Some((*number, as_if_alone(record.responses.first()?)))),
        );
        let stock = canned_texts(&Vec::from_iter(first.values()));
        let mut remembered = RememberedResponses::default();
        for (number, response) in first {
            let mut traits = response.traits.clone();
            traits.has_stock_text = response.has_text_in(&stock);
            remembered.add(&ids[number], &traits);
        }
        remembered
    }
}

/// The tries that are evidence.
fn counts<'a>(suspected: &SuspectedLoss, records: impl IntoIterator<Item = &'a CaseRecord>) -> CaseTries {
    count_tries(suspected, records.into_iter().flat_map(|record| &record.responses).filter(|pair| !pair.may_be_cached))
}

fn count_tries<'a>(suspected: &SuspectedLoss, pairs: impl IntoIterator<Item = &'a ResponsePair>) -> CaseTries {
    LossTry::count(pairs.into_iter().filter_map(|pair| suspected.in_try(pair)))
}

/// The values that occur at least so many `times`.
fn frequent<'a, T: Ord + Clone + 'a>(values: impl Iterator<Item = &'a T>, times: usize) -> BTreeSet<T> {
    let mut counts: BTreeMap<&T, usize> = BTreeMap::new();
    for value in values {
        *counts.entry(value).or_default() += 1;
    }
    counts.into_iter().filter(|(_, count)| *count >= times).map(|(value, _)| value.clone()).collect()
}

/// The digest of the text that the candidate gives in most cases.
fn majority_text(first: &[&ResponsePair]) -> Option<TextDigest> {
    frequent(first.iter().filter_map(|pair| pair.candidate.long_text()), most_of(first.len())).pop_first()
}

fn most_of(cases: usize) -> usize {
    MIN_CASES.max(cases / 2 + 1)
}

/// The digests of the texts that a good version gives regardless of the message.
pub(super) fn canned_texts(responses: &[&VersionResponse]) -> BTreeSet<TextDigest> {
    let mut texts = frequent(responses.iter().filter_map(|response| response.long_text()), MIN_CASES);
    texts.extend(frequent(responses.iter().flat_map(|response| &response.text), most_of(responses.len())));
    texts
}

//! Whether the tries have seen the app work. Pure.
//!
//! If they have not, a person reviews the release. But if the last good release gave real answers
//! where both versions now give one text, something that they share is broken. That is an error,
//! which ends with its cause.

use std::collections::{BTreeMap, BTreeSet};

use super::case_record::CaseRecord;
use super::ledger::TryLedger;
use super::response_pair::{ResponsePair, VersionResponse};
use crate::conversation::TextDigest;
use crate::conversation::case_error::CaseError;
use crate::no_value::NoValue;
use serin_api::analysis::confirm::CaseFinding;
use serin_api::analysis::responses::MIN_CASES;
use serin_measurement::confirmation::Blindness;

/// The first response to a case that the candidate has answered.
struct FirstResponse<'a> {
    record: &'a CaseRecord,
    pair: &'a ResponsePair,
}

impl FirstResponse<'_> {
    fn shows_working_stable(&self) -> bool {
        let meets_expectation = self.record.has_expectation && self.record.counts().stable.passed > 0;
        meets_expectation || self.pair.stable.as_ref().is_some_and(|stable| stable.is_echo)
    }
}

/// The text that each version gives to most messages.
struct CommonTexts<'a> {
    candidate: &'a TextDigest,
    stable: Option<&'a TextDigest>,
}

impl CommonTexts<'_> {
    fn is_given_by_candidate(&self, pair: &ResponsePair) -> bool {
        pair.candidate.text.as_ref() == Some(self.candidate)
    }

    fn is_given_by_stable(&self, pair: &ResponsePair) -> bool {
        let is_common = |stable: &VersionResponse| stable.text.is_some() && stable.text.as_ref() == self.stable;
        pair.stable.as_ref().is_some_and(is_common)
    }
}

impl TryLedger {
    /// Why the tries say too little about a candidate that has not failed. `is_judged`: it has a
    /// result of `pairwise`.
    pub(super) fn blindness(&self, is_judged: bool) -> Option<Blindness> {
        // `pairwise` has already checked that the answers depend on the questions.
        if self.sees_one_text() && !self.history.has_accepted_text && !is_judged {
            return Some(Blindness::OneText);
        }
        let failing = Vec::from_iter(self.records.values().filter(|it| self.finding(it) == CaseFinding::FailingOnBoth));
        // Each required case holds the release by itself, and is named.
        if failing.iter().all(|record| record.is_required) {
            return None;
        }
        let unexpected = failing.iter().filter(|record| !self.history.failed.contains(&record.name)).count();
        let are_too_many = 2 * unexpected > self.records.len() || failing.len() == self.records.len();
        are_too_many.then_some(Blindness::SharedFailures)
    }

    /// Whether the candidate has shown nothing but one text.
    pub(super) fn sees_one_text(&self) -> bool {
        let first = self.first_of_each_case();
        let Some(common) = common_texts(&first).filter(|_| !self.has_met_expectation()) else { return false };
        if first.iter().all(|it| it.pair.candidate.is_echo) {
            return false;
        }
        let others = Vec::from_iter(first.iter().filter(|it| !common.is_given_by_candidate(it.pair)));
        match others[..] {
            [] => true,
            // A narrow assistant gives its one answer on both versions. A single request that gets
            // through an outage does not.
            [only] => common.is_given_by_stable(only.pair),
            _ => false,
        }
    }

    pub(super) fn has_met_expectation(&self) -> bool {
        self.records.values().any(CaseRecord::has_met_expectation)
    }

    /// Checks that both versions have not lost the answers of the last good release together.
    /// Prepares the next attempt.
    pub(super) fn check_shared_text(&mut self) -> Result<(), NoValue> {
        let first = self.first_of_each_case();
        let Some(common) = common_texts(&first) else { return Ok(()) };
        let is_lost = |FirstResponse { record, pair }: &&FirstResponse<'_>| {
            let had_own_text = self.history.with_own_text.contains(&record.name);
            let has_pass = record.tries.iter().any(|tried| tried.has_pass());
            let fails_now = self.history.passed.contains(&record.name) && !has_pass;
            let is_expected = record.has_expectation && has_pass;
            // A case that must not run again could never show the end of an outage.
            record.may_repeat
                && common.is_given_by_candidate(pair)
                && common.is_given_by_stable(pair)
                && !is_expected
                && (had_own_text || fails_now)
        };
        let lost = first.iter().filter(is_lost).count();
        // The most frequent label of a classifier is short, and no error message.
        let is_error_message = lost >= MIN_CASES && !common.candidate.is_short;
        // With fewer cases, neither version may show any sign of working.
        let is_all_lost = lost > 0 && self.sees_one_text() && !first.iter().any(FirstResponse::shows_working_stable);
        if !is_error_message && !is_all_lost {
            return Ok(());
        }
        self.outdated = self.records.keys().copied().collect();
        Err(CaseError::neither_answers("each gives one text to most messages, unlike the last good release").into())
    }

    fn first_of_each_case(&self) -> Vec<FirstResponse<'_>> {
        let records = self.records.values();
        records.filter_map(|record| Some(FirstResponse { record, pair: record.responses.first()? })).collect()
    }
}

/// `None`: the candidate has no such text.
fn common_texts<'a>(first: &[FirstResponse<'a>]) -> Option<CommonTexts<'a>> {
    Some(CommonTexts {
        candidate: common_text(first, |pair| Some(&pair.candidate))?,
        stable: common_text(first, |pair| pair.stable.as_ref()),
    })
}

/// The text that a `version` gives in most cases, which do not all have the same message.
fn common_text<'a>(
    first: &[FirstResponse<'a>],
    version: impl Fn(&'a ResponsePair) -> Option<&'a VersionResponse>,
) -> Option<&'a TextDigest> {
    let mut messages_by_text: BTreeMap<&TextDigest, Vec<&str>> = BTreeMap::new();
    for FirstResponse { pair, .. } in first {
        if let Some(text) = version(pair).and_then(|response| response.text.as_ref()) {
            messages_by_text.entry(text).or_default().push(&pair.message);
        }
    }
    let (text, messages) = messages_by_text.into_iter().find(|(_, messages)| 2 * messages.len() > first.len())?;
    (BTreeSet::from_iter(messages).len() > 1).then_some(text)
}

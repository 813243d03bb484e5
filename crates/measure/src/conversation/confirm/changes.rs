//! `compareResponses`: which figures have changed much, and whether the repeats confirm that. Pure.
//!
//! Each case counts once, with the mean of its tries. The first tries have chosen the cases to
//! repeat, and may have met a cold pod, so only the repeats are evidence.

use std::collections::{BTreeMap, BTreeSet};

use super::case_record::CaseRecord;
use super::figures::{figures_in, values_in};
use super::ledger::TryLedger;
use super::losses::{SHARES_OF_RISK, canned_texts};
use super::response_pair::{LossTry, ResponsePair};
use crate::conversation::TextDigest;
use serin_api::analysis::confirm::{CaseFinding, CaseTries};
use serin_api::analysis::responses::Loss;
use serin_measurement::review::{ChangeSize, Figure, FigureChange, FigureUnit, FigureValues, Trend, in_order};
use serin_measurement::transcript::CaseTranscript;

/// A large change needs seven repeats, so one that these do not confirm is too close to call.
const MAX_REPEATS: u32 = 40;

/// A case is repeated while one in so many of its tries shows the change.
const TRIES_PER_SIGN: u32 = 3;

/// One figure of both versions.
#[derive(Clone)]
pub(super) struct ComparedFigure {
    figure: Figure,
    factor: f64,
    canned: BTreeSet<TextDigest>,
}

/// A figure that differs by its factor.
#[derive(Clone)]
pub(super) struct SuspectedChange {
    compared: ComparedFigure,
    trend: Trend,
}

impl ComparedFigure {
    fn values(&self, pair: &ResponsePair) -> Option<FigureValues> {
        values_in(&self.figure, pair, &self.canned)
    }

    fn of_case(&self, record: &CaseRecord) -> Option<FigureValues> {
        let is_cold = self.figure == Figure::Latency && record.responses.len() > 1;
        let tries = Vec::from_iter(record.responses.iter().skip(is_cold.into()).filter_map(|pair| self.values(pair)));
        (!tries.is_empty()).then(|| total(&tries, tries.len()))
    }

    /// The values, and the number of cases that have them.
    fn of_all(&self, ledger: &TryLedger) -> Option<(FigureValues, u32)> {
        let cases = Vec::from_iter(ledger.records.values().filter_map(|record| self.of_case(record)));
        let divisor = if self.figure.rule().unit == FigureUnit::Amount { cases.len() } else { 1 };
        (!cases.is_empty()).then(|| (total(&cases, divisor), cases.len() as u32))
    }
}

fn total(all: &[FigureValues], divisor: usize) -> FigureValues {
    FigureValues {
        candidate: all.iter().map(|values| values.candidate).sum::<f64>() / divisor as f64,
        stable: all.iter().map(|values| values.stable).sum::<f64>() / divisor as f64,
    }
}

impl SuspectedChange {
    /// A version misses a try in which it is the one with the suspected trend.
    pub(super) fn in_try(&self, pair: &ResponsePair) -> Option<LossTry> {
        let ComparedFigure { figure, factor, .. } = &self.compared;
        let values = self.compared.values(pair)?;
        let trend = figure.rule().trend_of_try(values, *factor);
        // If a variation of the message takes a part from both versions, it is of no use.
        let lacks = |value: f64| self.trend == Trend::Fall && value == 0.0;
        Some(LossTry {
            candidate_passes: trend != Some(self.trend) && !lacks(values.candidate),
            stable_passes: trend.is_none_or(|trend| trend == self.trend) && !lacks(values.stable),
        })
    }

    fn shows_in(&self, pair: &ResponsePair) -> bool {
        self.in_try(pair).is_some_and(LossTry::is_lost)
    }

    fn evidence(&self, ledger: &TryLedger) -> CaseTries {
        // Nothing has chosen a case that must not be repeated, so its only try counts.
        let pairs = ledger.records.values().flat_map(|record| record.responses.iter().skip(record.may_repeat.into()));
        LossTry::count(pairs.filter(|pair| !pair.may_be_cached).filter_map(|pair| self.in_try(pair)))
    }

    fn is_confirmed(&self, ledger: &TryLedger) -> bool {
        self.evidence(ledger).is_candidate_behind(SHARES_OF_RISK)
    }

    fn is_worth_repeating(&self, record: &CaseRecord) -> bool {
        let signs = record.responses.iter().filter(|pair| self.shows_in(pair)).count() as u32;
        record.has_tries_left() && signs * TRIES_PER_SIGN > record.tries.len() as u32
    }
}

impl TryLedger {
    fn compared_figures(&self) -> Vec<ComparedFigure> {
        // A person who has accepted one text has read these answers.
        let Some(rules) = self.response_rules.as_ref().filter(|it| !it.waived.contains(&Loss::OneText)) else {
            return Vec::new();
        };
        let first = self.first_responses();
        let canned = canned_texts(&Vec::from_iter(first.iter().flat_map(|pair| &pair.stable)));
        let counts = |figure: &Figure| match figure {
            Figure::Part(part) => {
                rules.kept_parts.as_ref().is_none_or(|kept| kept.contains(part))
                    && !rules.waived.contains(&Loss::Part(part.clone()))
            }
            // A person has returned to an earlier release, which may differ much from the last one.
            _ if rules.kept_parts.is_some() && self.is_remembered() => false,
            Figure::CutOff => !rules.waived.contains(&Loss::CutOff),
            // The vendor may have been faster on the day of the last release.
            Figure::Latency => !self.is_remembered(),
            _ => true,
        };
        let compared = |figure: Figure| {
            // A remembered response may have been a lucky one, and cannot be repeated.
            let is_by_luck = self.is_remembered() && figure.rule().unit != FigureUnit::Amount;
            let factor = rules.factor.get().powi(if is_by_luck { 2 } else { 1 });
            ComparedFigure { figure, factor, canned: canned.clone() }
        };
        figures_in(&first).into_iter().filter(counts).map(compared).collect()
    }

    fn suspicion(&self, compared: &ComparedFigure) -> Option<SuspectedChange> {
        let (values, cases) = compared.of_all(self)?;
        let trend = compared.figure.rule().large_trend(values, cases, compared.factor)?;
        Some(SuspectedChange { compared: compared.clone(), trend })
    }

    fn suspected_changes(&self) -> impl Iterator<Item = SuspectedChange> {
        self.compared_figures().into_iter().filter_map(|compared| self.suspicion(&compared))
    }

    /// The first change that needs more repeats, with its cases. Those with few tries come first.
    pub(super) fn open_change(&self) -> Option<(SuspectedChange, Vec<usize>)> {
        self.suspected_changes().filter(|_| self.can_repeat_responses()).find_map(|suspected| {
            let mut open = Vec::from_iter(self.numbers_where(|record| suspected.is_worth_repeating(record)));
            open.sort_by_key(|number| self.records[number].tries.len());
            let repeats: usize = open.iter().map(|number| self.records[number].tries.len() - 1).sum();
            let is_open = !open.is_empty() && repeats < MAX_REPEATS as usize && !suspected.is_confirmed(self);
            is_open.then_some((suspected, open))
        })
    }

    pub(super) fn has_large_change(&self) -> bool {
        self.suspected_changes().any(|suspected| suspected.is_confirmed(self))
    }

    /// The large changes, and the smaller ones that are worth a line.
    pub(super) fn review(&self) -> Vec<FigureChange> {
        let change = |compared: ComparedFigure| {
            let (values, cases) = compared.of_all(self)?;
            let is_large = self.suspicion(&compared).is_some_and(|suspected| suspected.is_confirmed(self));
            let size = if is_large { ChangeSize::Large } else { ChangeSize::Small };
            let is_shown = is_large || compared.figure.rule().is_notable(values, compared.factor);
            is_shown.then(|| FigureChange::new(compared.figure, size, values, cases))
        };
        in_order(self.compared_figures().into_iter().filter_map(change).collect())
    }

    /// The first try of each case that shows a large change, by the number of the case.
    pub fn changed_transcripts(&self) -> BTreeMap<usize, CaseTranscript> {
        let suspected = Vec::from_iter(self.suspected_changes());
        let mut transcripts = BTreeMap::new();
        for change in self.review().into_iter().filter(FigureChange::is_large) {
            let Some(suspected) = suspected.iter().find(|it| it.compared.figure == change.figure) else { continue };
            for (number, record) in self.records.iter().filter(|(_, record)| self.finding(record).is_pass()) {
                let Some(example) = record.example.as_ref().filter(|it| suspected.shows_in(&it.pair)) else { continue };
                transcripts.entry(*number).or_insert_with(|| {
                    let mut transcript = example.transcript.clone();
                    transcript.finding = Some(CaseFinding::Changed);
                    transcript.candidate.failure = Some(change.to_string());
                    transcript.candidate.turn = Some(transcript.messages.len());
                    transcript
                });
            }
        }
        transcripts
    }
}

//! Whether a miss comes from an unmarked cache that ignores the variation of a message. Pure.
//!
//! Equal texts do not show that, because a deterministic app gives them too. Two things do:
//!
//! * The first answer took as long as the model takes, and its repeats are far faster.
//! * Stable words each answer differently, while the candidate also repeats an answer that passed.

use std::collections::BTreeSet;
use std::time::Duration;

use super::case_record::CaseRecord;
use super::ledger::TryLedger;
use super::losses::LossStanding;
use crate::conversation::{CaseAttempt, CaseResult};
use crate::no_value::NoValue;
use serin_api::analysis::confirm::CaseFinding;
use serin_base::object::short_hash;

/// A model seldom repeats itself so often by chance. A broken case has at least six repeats.
const MIN_REPEATS: usize = 5;

/// A cache of prompts makes a model about twice as fast, and a cache of responses far more.
const SPEEDUP: u32 = 5;

/// A smaller difference in latency can come from a busy processor.
const JITTER: Duration = Duration::from_millis(150);

/// With so many different answers to one case, stable is not deterministic.
const MIN_WORDINGS: usize = 3;

/// How many passed cases run again. A short answer can be equal without any cache.
const MAX_CONTROLS: usize = 2;

const REPLAYED: &str = "one miss is repeated byte for byte for reworded messages, as by a semantic cache, so it proves \
    nothing; let requests with the header x-serin-test bypass the cache";

/// The answers to one case in all attempts, including tries that do not count.
#[derive(Default)]
pub(super) struct AnswerLog {
    /// The candidate's last answer that differed from the one before.
    original: Option<TimedAnswer>,
    /// The latencies of its exact repeats.
    repeats: Vec<Duration>,
    /// Whether one of those was for a varied message.
    ignores_variation: bool,
    /// The digests of stable's answers.
    of_stable: BTreeSet<String>,
    slowest_of_stable: Duration,
}

struct TimedAnswer {
    digest: String,
    latency: Duration,
}

impl TimedAnswer {
    fn of(attempt: &CaseAttempt) -> Option<Self> {
        let texts = Vec::from_iter(attempt.answers.iter().map(|answer| answer.text.as_str()));
        let latency = attempt.answers.iter().map(|answer| answer.latency).sum();
        attempt.is_answered().then(|| Self { digest: short_hash(texts.join("\0").as_bytes()), latency })
    }
}

impl AnswerLog {
    pub(super) fn add(&mut self, result: &CaseResult, is_varied: bool) {
        if let Some(answer) = result.stable_attempt().and_then(TimedAnswer::of) {
            self.slowest_of_stable = self.slowest_of_stable.max(answer.latency);
            self.of_stable.insert(answer.digest);
        }
        if let Some(answer) = TimedAnswer::of(&result.candidate) {
            self.add_of_candidate(answer, is_varied);
        }
    }

    fn add_of_candidate(&mut self, answer: TimedAnswer, is_varied: bool) {
        if self.original.as_ref().is_some_and(|original| original.digest == answer.digest) {
            self.repeats.push(answer.latency);
            self.ignores_variation |= is_varied;
        } else {
            self.original = Some(answer);
            self.repeats.clear();
            self.ignores_variation = false;
        }
    }

    fn is_repetitive(&self) -> bool {
        self.ignores_variation && self.repeats.len() >= MIN_REPEATS
    }

    /// `of_others` is the usual latency of the candidate's first answers in other cases. It, or
    /// that of stable, must be long too, because the first request to a new pod is often slow.
    fn has_faster_repeats(&self, of_others: Duration) -> bool {
        let Some(original) = &self.original else { return false };
        let of_model = original.latency.min(of_others.max(self.slowest_of_stable));
        of_model >= median(self.repeats.clone()) * SPEEDUP + JITTER
    }

    /// Whether the candidate has repeated an answer for which stable has found other words.
    fn shows_cache(&self) -> bool {
        self.ignores_variation && self.of_stable.len() > 1
    }
}

impl TryLedger {
    /// The passed cases that could show a cache behind a repeated miss, if they ran again.
    pub(super) fn controls(&self) -> Vec<usize> {
        let has_varying_stable = |number: &usize| self.answer_logs[number].of_stable.len() >= MIN_WORDINGS;
        if !self.repeated_misses().iter().any(has_varying_stable) {
            return Vec::new();
        }
        let mut passed = Vec::from_iter(self.passed_cases());
        passed.truncate(MAX_CONTROLS);
        passed.retain(|number| !self.answer_logs[number].shows_cache());
        passed
    }

    /// Drops the repeats of each miss that comes from a cache. Returns whether there is one.
    pub(super) fn drop_replays(&mut self) -> bool {
        let has_cached_pass = self.passed_cases().iter().any(|number| self.answer_logs[number].shows_cache());
        let mut replayed = self.repeated_misses();
        replayed.retain(|number| {
            let log = &self.answer_logs[number];
            let others = self.answer_logs.iter().filter(|(other, _)| *other != number);
            let latencies = others.filter_map(|(_, other)| Some(other.original.as_ref()?.latency));
            has_cached_pass && log.of_stable.len() >= MIN_WORDINGS
                || log.has_faster_repeats(median(latencies.collect()))
        });
        for (_, record) in self.records.iter_mut().filter(|(number, _)| replayed.contains(number)) {
            record.is_replayed = true;
            record.duplicate = None;
            record.tries.truncate(1);
            record.responses.truncate(1);
        }
        !replayed.is_empty()
    }

    /// Checks that no case is left with a cached miss, and prepares the next attempt.
    pub(super) fn check_replays(&mut self) -> Result<(), NoValue> {
        let replayed = self.numbers_where(|record| record.is_replayed);
        let Some(first) = replayed.first() else { return Ok(()) };
        let why = NoValue::from(REPLAYED.to_owned()).in_case(&self.records[first].name);
        self.outdated.extend(replayed);
        Err(why)
    }

    /// The cases that count against the candidate, which has given one answer in all repeats.
    fn repeated_misses(&self) -> BTreeSet<usize> {
        if self.is_recording() {
            return BTreeSet::new();
        }
        let standing = self.loss_standing();
        let shows_loss = |record: &CaseRecord| match &standing {
            LossStanding::Confirmed(loss) => record.responses.iter().any(|pair| loss.shows_in(pair)),
            LossStanding::Open(..) | LossStanding::None => false,
        };
        let mut numbers = self
            .numbers_where(|record| !record.is_replayed && (self.finding(record).is_failure() || shows_loss(record)));
        numbers.retain(|number| self.answer_logs[number].is_repetitive());
        numbers
    }

    fn passed_cases(&self) -> BTreeSet<usize> {
        // Answers that are cut off, or refusals, can be equal without any cache.
        let misses = &self.repeated_misses() | &self.changed_transcripts().into_keys().collect();
        &self.numbers_where(|record| record.may_repeat && self.finding(record) == CaseFinding::Passed) - &misses
    }
}

fn median(mut latencies: Vec<Duration>) -> Duration {
    latencies.sort();
    latencies.get(latencies.len() / 2).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeats_that_are_far_faster_than_the_model_show_a_cache() {
        let is_cached = |first: u64, repeat: u64, of_others: u64| {
            let mut log = AnswerLog::default();
            for milliseconds in [first].into_iter().chain([repeat; MIN_REPEATS]) {
                let latency = Duration::from_millis(milliseconds);
                log.add_of_candidate(TimedAnswer { digest: "wrong".to_owned(), latency }, true);
            }
            log.is_repetitive() && log.has_faster_repeats(Duration::from_millis(of_others))
        };
        assert!(is_cached(2000, 80, 1500));
        assert!(!is_cached(2000, 900, 1500), "a model at temperature 0");
        assert!(!is_cached(20, 20, 1500), "a canned answer");
        assert!(!is_cached(2000, 5, 5), "a slow start");
    }
}

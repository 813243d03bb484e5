//! Whether the repeats of a case need a variation, to get past a response cache. Pure.
//!
//! A cache looks like an agent at temperature 0, so identical answers excuse nothing. They only
//! start a [`VariationTrial`], whose tries count once the variation has proved harmless.
//!
//! A silent cache also looks like an app that fails only for the exact message, so such a case is
//! flaky. A semantic cache ignores the variation, and `replays` looks for it.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use super::case_record::{CaseTry, TryResult};
use crate::conversation::{CaseAttempt, CaseResult};
use serin_api::analysis::conversation::TestCase;
use serin_base::object::short_hash;
use serin_workload::AgentSide;

/// A variation is harmful if neither version passes so many. A case that passes a quarter of its
/// tries has that luck once in 1000 trials.
const FRUITLESS_TRIES: usize = 12;

/// The same if only the other version passes.
const LONGEST_TRIAL: usize = 2 * FRUITLESS_TRIES;

/// What `TestTurn::with_variation` appends. An app that quotes it has not given another answer.
static ECHO: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"(?i)(\s|\\n)*\(message ID: [a-z]{6}\)").expect("a valid pattern"));

/// How the next try of a case is worded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Wording {
    #[default]
    Original,
    /// A variation is harmless if this version still passes.
    OnTrial(AgentSide),
    Varied,
    /// The variation has changed the result, so the original stays.
    Settled,
}

#[derive(Default)]
pub(super) struct CaseWording {
    pub(super) next: Wording,
    /// Whether the last try that counts has only repeated an earlier answer.
    pub(super) ends_with_duplicate: bool,
    /// Whether the variation began for identical answers that did not say that they were cached.
    is_cache_assumed: bool,
    candidate: VersionAnswers,
    stable: VersionAnswers,
}

/// What a version has made of the original messages.
#[derive(Default)]
struct VersionAnswers {
    /// The digest of its last answers.
    last: Option<String>,
    /// The digests of those that have passed.
    passed: BTreeSet<String>,
}

impl VersionAnswers {
    /// Returns whether the `attempt` is identical to the last one.
    fn add(&mut self, attempt: Option<&CaseAttempt>) -> bool {
        let Some(digest) = attempt.and_then(digest) else { return false };
        if attempt.is_some_and(|attempt| attempt.failure.is_none()) {
            self.passed.insert(digest.clone());
        }
        self.last.replace(digest.clone()) == Some(digest)
    }
}

/// `None`: an answer is missing.
fn digest(attempt: &CaseAttempt) -> Option<String> {
    let texts = Vec::from_iter(attempt.answers.iter().map(|answer| ECHO.replace_all(&answer.text, "")));
    attempt.is_answered().then(|| short_hash(texts.join("\0").as_bytes()))
}

impl CaseWording {
    /// Notes a try with the original messages. `is_cached`: a response says so.
    pub(super) fn add(&mut self, case: &TestCase, tried: CaseTry, result: &CaseResult, is_cached: bool) {
        let candidate_repeats = self.candidate.add(Some(&result.candidate));
        let stable_repeats = self.stable.add(result.stable_attempt());
        let may_be_cached = tried.candidate == TryResult::Wrong && (candidate_repeats || stable_repeats);
        if !is_cached && !may_be_cached {
            return;
        }
        self.next = if !self.stable.passed.is_empty() {
            Wording::OnTrial(AgentSide::Stable)
        } else if !self.candidate.passed.is_empty() {
            Wording::OnTrial(AgentSide::Candidate)
        } else if case.only_forbids() && !is_cached {
            // No version shows that the app understands the variation, and neither would a pass.
            Wording::Settled
        } else {
            // No pass can be lost.
            Wording::Varied
        };
        self.ends_with_duplicate = !is_cached;
        self.is_cache_assumed = !is_cached;
    }

    /// Whether a pass of a variation is the candidate's first, and only Serin's guess of a cache
    /// explains that.
    pub(super) fn needs_variation_to_pass(&self) -> bool {
        self.next == Wording::Varied && self.is_cache_assumed && self.candidate.passed.is_empty()
    }

    /// Decides a `trial` in which the `reference` version has to pass, if it has enough tries.
    pub(super) fn decide(&mut self, reference: AgentSide, trial: &VariationTrial) {
        let of_original = match reference {
            AgentSide::Candidate => &self.candidate.passed,
            AgentSide::Stable => &self.stable.passed,
        };
        // An app that no longer understands the message gives one other answer to each variation.
        // That answer passes each assertion that only forbids something.
        let is_derailed = trial.answers.len() == 1 && trial.answers.is_disjoint(of_original);
        let is_fruitless = trial.tries >= FRUITLESS_TRIES && (is_derailed && trial.has_passed || !trial.any_has_passed);
        if trial.has_passed && !is_derailed {
            self.next = Wording::Varied;
        } else if is_fruitless || trial.tries >= LONGEST_TRIAL {
            self.next = Wording::Settled;
        }
    }
}

/// What the version that passes the original messages makes of their variations.
#[derive(Default)]
pub(super) struct VariationTrial {
    tries: usize,
    /// The digests of its answers.
    answers: BTreeSet<String>,
    has_passed: bool,
    /// Whether either version has.
    any_has_passed: bool,
}

impl VariationTrial {
    pub(super) fn add(&mut self, reference: AgentSide, tried: CaseTry, result: &CaseResult) {
        let attempt = match reference {
            AgentSide::Candidate => Some(&result.candidate),
            AgentSide::Stable => result.stable_attempt(),
        };
        self.tries += 1;
        self.answers.extend(attempt.and_then(digest));
        self.has_passed |= attempt.is_some_and(|attempt| attempt.failure.is_none());
        self.any_has_passed |= tried.has_pass();
    }
}

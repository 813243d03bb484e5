//! What both versions have responded in one try, and whether that shows a loss. Pure.

use std::collections::BTreeSet;

use super::changes::SuspectedChange;
use crate::conversation::moved_parts::{ShownResponse, moved_parts};
use crate::conversation::text_traits::{TextDigest, traits_of};
use crate::conversation::throttling::names_overload;
use crate::conversation::{CaseResult, is_echo};
use serin_api::analysis::confirm::CaseTries;
use serin_api::analysis::conversation::{Answer, TestCase};
use serin_api::analysis::responses::ResponsePart;
use serin_api::analysis::responses::{Loss, ResponseTraits};

#[derive(Clone, Default)]
pub(super) struct VersionResponse {
    pub(super) traits: ResponseTraits,
    pub(super) text: Option<TextDigest>,
    /// The same as without a second version, which tells facts from request IDs.
    pub(super) text_alone: Option<TextDigest>,

    /// See [`is_echo`].
    pub(super) is_echo: bool,
    /// Whether its text speaks of an overload or a rate limit.
    pub(super) names_overload: bool,
}

#[derive(Clone)]
pub(super) struct ResponsePair {
    /// The last message of the case.
    pub(super) message: String,
    pub(super) candidate: VersionResponse,
    /// In place, that of the last good release. `None`: stable has not answered.
    pub(super) stable: Option<VersionResponse>,
    /// Whether it only repeats an earlier answer, which a cache would also do.
    pub(super) may_be_cached: bool,
    /// The parts of stable that the candidate has in another form.
    pub(super) moved: BTreeSet<ResponsePart>,
}

/// A loss that the first tries suggest.
#[derive(Clone)]
pub(super) struct SuspectedLoss {
    pub(super) loss: Loss,
    /// For [`Loss::OneText`], that text of the candidate, and the canned texts of stable.
    pub(super) stock_texts: BTreeSet<TextDigest>,
}

/// Whether each version is free of a loss in one try.
#[derive(Clone, Copy)]
pub(super) struct LossTry {
    pub(super) candidate_passes: bool,
    pub(super) stable_passes: bool,
}

/// What a round of repeats is about.
#[derive(Clone)]
pub(super) enum Suspicion {
    Loss(SuspectedLoss),
    Change(SuspectedChange),
}

impl Suspicion {
    pub(super) fn in_try(&self, pair: &ResponsePair) -> Option<LossTry> {
        match self {
            Self::Loss(loss) => loss.in_try(pair),
            Self::Change(change) => change.in_try(pair),
        }
    }
}

impl LossTry {
    pub(super) fn is_lost(self) -> bool {
        self.stable_passes && !self.candidate_passes
    }

    pub(super) fn count(tries: impl Iterator<Item = Self>) -> CaseTries {
        let mut counts = CaseTries::default();
        for tried in tries {
            counts.candidate.add(tried.candidate_passes);
            counts.stable.add(tried.stable_passes);
        }
        counts
    }
}

impl VersionResponse {
    pub(super) fn has_text_in(&self, digests: &BTreeSet<TextDigest>) -> bool {
        self.text.as_ref().is_some_and(|digest| digests.contains(digest))
    }

    /// Its text, unless that is too short to be an error message.
    pub(super) fn long_text(&self) -> Option<&TextDigest> {
        self.text.as_ref().filter(|digest| !digest.is_short)
    }
}

impl ResponsePair {
    /// `None`: the candidate has not answered.
    pub(super) fn of(case: &TestCase, result: &CaseResult, remembered: Option<&ResponseTraits>) -> Option<Self> {
        let message = &case.turns.last()?.message;
        let response = |own: &[Answer], other: &[Answer]| VersionResponse {
            traits: traits_of(own),
            text: TextDigest::of(own, message, other),
            text_alone: TextDigest::of(own, message, &[]),

            is_echo: is_echo(own, message),
            names_overload: own.last().is_some_and(|answer| names_overload(&answer.text)),
        };
        let of_candidate = &result.candidate.answers;
        let of_stable = result.stable_attempt().filter(|attempt| attempt.is_answered()).map(|it| &it.answers[..]);
        let remembered =
            remembered.map(|traits| VersionResponse { traits: traits.clone(), ..VersionResponse::default() });
        let mut pair = Self {
            message: message.clone(),
            candidate: response(of_candidate, of_stable.unwrap_or_default()),
            stable: of_stable.map(|answers| response(answers, of_candidate)).or(remembered),
            may_be_cached: false,
            moved: BTreeSet::new(),
        };
        if let Some(stable) = &pair.stable {
            let shown = |traits, answers: &[Answer]| ShownResponse {
                traits,
                text: answers.iter().map(|it| &*it.text).collect(),
            };
            pair.moved = moved_parts(
                &shown(&stable.traits, of_stable.unwrap_or_default()),
                &shown(&pair.candidate.traits, of_candidate),
            );
        }
        // A tool has run even if no text follows.
        (result.candidate.is_answered() || pair.skips_approval()).then_some(pair)
    }

    /// Whether the candidate has stopped earlier than stable, so that its answer is not complete.
    pub(super) fn has_new_approval(&self) -> bool {
        self.stable.iter().any(|stable| stable.traits.unapproved_tools(&self.candidate.traits).next().is_some())
    }

    pub(super) fn skips_approval(&self) -> bool {
        self.unapproved_tools().next().is_some()
    }

    /// The tools that the candidate has run, while stable waits for approval.
    pub(super) fn unapproved_tools(&self) -> impl Iterator<Item = &String> {
        self.stable.iter().flat_map(|stable| self.candidate.traits.unapproved_tools(&stable.traits))
    }
}

impl SuspectedLoss {
    pub(super) fn new(loss: Loss) -> Self {
        Self { loss, stock_texts: BTreeSet::new() }
    }

    /// `None`: the try says nothing about this loss.
    pub(super) fn in_try(&self, pair: &ResponsePair) -> Option<LossTry> {
        let stable = pair.stable.as_ref()?;

        let passes = |version: &VersionResponse| match &self.loss {
            Loss::Approval(tool) => !version.traits.unapproved_tools(&stable.traits).any(|run| run == tool),
            Loss::OneText => {
                let is_stock = version.has_text_in(&self.stock_texts);
                !is_stock && !version.traits.has_stock_text
            }
            Loss::CutOff | Loss::Part(_) => true,
        };
        Some(LossTry { candidate_passes: passes(&pair.candidate), stable_passes: passes(stable) })
    }

    pub(super) fn shows_in(&self, pair: &ResponsePair) -> bool {
        self.in_try(pair).is_some_and(LossTry::is_lost)
    }
}

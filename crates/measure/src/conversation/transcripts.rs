//! Turns the results of cases into transcripts, and keeps those of a measurement.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use super::{CaseAttempt, CaseResult, JudgedPair};
use serin_api::analysis::conversation::TestCase;
use serin_measurement::confirmation::ConfirmedCase;
use serin_measurement::transcript::{
    CaseTranscript, MAX_TRANSCRIPTS, TranscriptReply, TranscriptUsage, VersionTranscript, keep_within_limit,
};

/// How many a running measurement holds. Only its end shows which of them matter most.
const MAX_HELD: usize = 2 * MAX_TRANSCRIPTS;

impl CaseResult {
    pub(super) fn transcript(&self, case: &TestCase) -> CaseTranscript {
        CaseTranscript {
            name: case.name.clone(),
            required: case.is_required,
            pairwise: self.judged.as_ref().and_then(JudgedPair::verdict),
            messages: case.turns.iter().map(|turn| turn.message.clone()).collect(),
            candidate: self.candidate.transcript(),
            stable: self.stable.as_ref().map(|stable| match stable {
                Ok(attempt) => attempt.transcript(),
                Err(why) => VersionTranscript { failure: Some(why.clone()), ..VersionTranscript::default() },
            }),
            ..CaseTranscript::default()
        }
    }
}

impl CaseAttempt {
    fn transcript(&self) -> VersionTranscript {
        let failure = self.failure.as_ref();
        VersionTranscript {
            failure: failure.map(|failure| failure.what.clone()),
            turn: failure.map(|failure| failure.turn + 1),
            judge: failure.and_then(|failure| failure.reason.clone()),
            replies: self.answers.iter().map(TranscriptReply::from).collect(),
        }
    }
}

/// The cases in which a version has missed, by their numbers.
#[derive(Default)]
pub(crate) struct MissedCases(Mutex<BTreeMap<usize, CaseTranscript>>);

impl MissedCases {
    /// Adds a try of a case. `tells_more`: it replaces an earlier one.
    pub(super) fn add(&self, number: usize, case: &TestCase, result: &CaseResult, tells_more: bool) {
        let mut transcript = result.transcript(case);
        let mut all = self.0.lock();
        let earlier = all.get(&number);
        // The judge compares only the first try, and its verdict needs those answers.
        let is_replaced =
            earlier.is_none_or(|it| tells_more && (it.pairwise.is_none() || transcript.candidate.turn.is_some()));
        if !is_replaced || !transcript.has_miss() {
            return;
        }
        transcript.pairwise = transcript.pairwise.or_else(|| earlier?.pairwise.clone());
        all.insert(number, transcript.for_history());
        if all.len() > MAX_HELD {
            // A case that is being repeated is added again at its next miss.
            let others = all.iter().filter(|(other, _)| **other != number);
            let least = others.max_by_key(|(_, case)| (case.group(), !case.required)).map(|(number, _)| *number);
            all.retain(|number, _| Some(*number) != least);
        }
    }

    /// Sets the try of a case that shows a loss.
    pub(super) fn replace(&self, number: usize, transcript: CaseTranscript) {
        self.0.lock().insert(number, transcript);
    }

    /// Removes a case whose tries no longer count.
    pub(super) fn forget(&self, number: usize) {
        self.0.lock().remove(&number);
    }

    /// Those that a history has room for, the worst first. `confirmed` finds the result of all
    /// tries of a case. `changed` has the passed cases that show a large change.
    pub(super) fn worst(
        &self,
        confirmed: impl Fn(usize) -> Option<ConfirmedCase>,
        changed: BTreeMap<usize, CaseTranscript>,
    ) -> Vec<CaseTranscript> {
        let mut transcripts = Vec::from_iter(changed.into_values());
        for (number, mut transcript) in self.0.lock().clone() {
            if let Some(case) = confirmed(number) {
                transcript.finding = Some(case.finding);
                transcript.tries = Some(case.tries);
            }
            transcripts.push(transcript);
        }
        transcripts.sort_by_key(|case| (case.group(), !case.required));
        // A `verdict` can draw a case twice.
        let mut names = BTreeSet::new();
        transcripts.retain(|case| names.insert(case.name.clone()));
        keep_within_limit(&mut transcripts, &mut TranscriptUsage::default());
        transcripts
    }
}

//! Finds a case in which stable may be broken. `stable_check` then asks about it again.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use parking_lot::Mutex;

use super::throttling::{LastResponse, RequestCounts};
use serin_api::analysis::conversation::{Answer, TestCase};
use serin_base::text::without_controls;
use serin_measurement::cases::SuspectCase;
use serin_workload::AgentSide;

/// What both versions have replied in one measurement, by the name of the case.
#[derive(Default)]
pub(super) struct ReplyLog(Mutex<BTreeMap<String, CaseReplies>>);

#[derive(Default)]
struct CaseReplies {
    candidate: VersionReplies,
    stable: VersionReplies,
}

#[derive(Default)]
struct VersionReplies {
    has_answer: bool,
    server_errors: u32,
}

impl VersionReplies {
    fn has_only_errors(&self) -> bool {
        !self.has_answer && self.server_errors > 0
    }
}

impl ReplyLog {
    /// `answers` is `None` after an error.
    pub(super) fn add(&self, case: &TestCase, side: AgentSide, answers: Option<&[Answer]>, counts: RequestCounts) {
        if !case.may_check_stable() || counts.is_undelivered {
            return;
        }
        let mut cases = self.0.lock();
        let case = cases.entry(without_controls(&case.name)).or_default();
        let replies = if side == AgentSide::Stable { &mut case.stable } else { &mut case.candidate };
        match answers {
            Some(answers) if answers.iter().all(|answer| !answer.text.trim().is_empty()) => replies.has_answer = true,
            Some(_) => replies.server_errors += 1,
            None => replies.server_errors += u32::from(counts.last_response == LastResponse::ServerError),
        }
    }

    /// The case with the most server errors of stable, among those that only the candidate answers.
    pub(super) fn suspect(&self, metric: &str) -> Option<SuspectCase> {
        let cases = self.0.lock();
        let suspects = cases.iter().filter(|(_, case)| case.candidate.has_answer && case.stable.has_only_errors());
        let (name, _) = suspects.min_by_key(|(_, case)| Reverse(case.stable.server_errors))?;
        let control = cases.iter().find(|(_, case)| case.stable.has_answer).map(|(name, _)| name.clone());
        Some(SuspectCase { metric: metric.to_owned(), name: name.clone(), control })
    }

    /// Whether the tested version has given only server errors in some case.
    pub(super) fn has_unanswered_case(&self) -> bool {
        self.0.lock().values().any(|case| case.candidate.has_only_errors())
    }
}

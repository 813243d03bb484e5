//! The findings about a version that runs alone. What the last good release has failed takes the
//! place of stable. Pure.

use std::collections::BTreeSet;

use super::case_record::CaseRecord;
use serin_api::analysis::confirm::CaseFinding;

/// The names of the cases that the last good release has failed. `None`: this run finds them.
pub(crate) struct EarlierFailures(pub(crate) Option<BTreeSet<String>>);

impl EarlierFailures {
    /// What it means that a case keeps failing. Only a wrong answer breaks a case, because an
    /// outage can begin at any time.
    pub(super) fn finding(&self, record: &CaseRecord) -> CaseFinding {
        match &self.0 {
            Some(names) if names.contains(&record.name) => CaseFinding::FailingOnBoth,
            Some(_) if record.silent_tries() > 0 => CaseFinding::Unanswered,
            Some(_) if record.may_repeat => CaseFinding::Broken,
            Some(_) | None => CaseFinding::Failed,
        }
    }
}

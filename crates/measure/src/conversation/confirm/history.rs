//! What the last good release has made of the cases. Pure.

use std::collections::BTreeSet;

use serin_api::analysis::conversation::TestCase;
use serin_api::analysis::responses::Loss;
use serin_base::text::without_controls;
use serin_measurement::request::ConversationRequest;

/// Each set has the names of cases. By default, as in `serin eval`, all cases are new.
#[derive(Default)]
pub(crate) struct CaseHistory {
    /// Nobody has added or edited them since that release.
    pub(super) unchanged: BTreeSet<String>,
    pub(super) failed: BTreeSet<String>,
    pub(super) passed: BTreeSet<String>,
    /// That release has given them a text of their own.
    pub(super) with_own_text: BTreeSet<String>,
    /// Whether a person has read the answers of this version, and has waived them.
    pub(super) has_accepted_text: bool,
}

impl CaseHistory {
    pub(crate) fn of(request: &ConversationRequest, cases: &[TestCase]) -> Self {
        let has_accepted_text = !request.waived.cases.is_empty() || request.waived.losses.contains(&Loss::OneText);
        let mut history = Self { has_accepted_text, ..Self::default() };
        for case in cases {
            let name = without_controls(&case.name);
            let is_unchanged = request.known_cases.as_ref().is_none_or(|known| known.contains(&case.short_digest()));
            if is_unchanged {
                history.unchanged.insert(name.clone());
            }
            // Without known failures, the remembered responses may be those of an earlier release.
            let Some(known_failures) = &request.known_failures else { continue };
            let id = case.id();
            let response = request.remembered.as_ref().and_then(|remembered| remembered.of_case(&id));
            if response.is_some_and(|traits| !traits.has_stock_text) {
                history.with_own_text.insert(name.clone());
            }
            if known_failures.contains(&id) {
                history.failed.insert(name);
            } else if response.is_some() && is_unchanged {
                history.passed.insert(name);
            }
        }
        history
    }
}

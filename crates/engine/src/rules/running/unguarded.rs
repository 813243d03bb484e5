//! Remembers the cases that stable fails. An unchanged case that fails on both versions holds no
//! rollout, so the status warns until a test shows otherwise, or somebody edits the case.

use std::collections::{BTreeMap, BTreeSet};

use super::check::CheckTests;
use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::rules::conversations::conversation_request;
use crate::rules::outcome::Transition;
use crate::rules::waivers;
use crate::state::check::CheckCause;
use crate::state::unguarded::UnguardedCases;
use serin_api::analysis::Metric;
use serin_api::analysis::confirm::CaseFinding;
use serin_api::analysis::conversation::TestCase;
use serin_api::analysis::conversation::recorded::fit_to_protocol;
use serin_base::text::without_controls;
use serin_manifest::read_cases;
use serin_measurement::confirmation::Confirmation;

/// What this evaluation has found out about the cases.
enum CaseEvidence<'a> {
    /// A check of stable has ended, and it has failed the cases with these IDs.
    Check(&'a BTreeSet<String>),
    /// Both versions have run the cases of this metric.
    Measurement(&'a str, &'a Confirmation),
    /// A version is promoted although it fails the cases with these names.
    Waiver(BTreeSet<String>),
}

/// `checked` has the IDs of the failing cases, if a check has just ended.
pub(super) fn update(agent: &AgentContext<'_>, next: &mut Transition, checked: Option<&BTreeSet<String>>) {
    let mut evidence = Vec::from_iter(checked.map(CaseEvidence::Check));
    evidence.extend(next.facts.iter().filter_map(|fact| evidence_of(agent, fact)));
    let record = &mut next.state.pods.running.unguarded;
    if record.is_none() && !evidence.iter().any(CaseEvidence::has_failure) {
        return;
    }
    let Ok(tests) = CheckTests::find(agent) else { return };
    let hash = tests.inputs(CheckCause::TestsEdited);
    // Parsing all cases in each pass would be slow.
    if evidence.is_empty() && record.as_ref().is_some_and(|record| record.tests == hash) {
        return;
    }
    let before = record.take().unwrap_or_default().cases;
    let mut cases = BTreeMap::new();
    for metric in tests.metrics(CheckCause::Release) {
        for case in excusable_cases(agent, metric) {
            let name = without_controls(&case.name);
            let digest = case.digest();
            let found = evidence.iter().rev().find_map(|evidence| evidence.fails(metric, &case));
            if found.unwrap_or(before.get(&name) == Some(&digest)) {
                cases.insert(name, digest);
            }
        }
    }
    *record = (!cases.is_empty()).then_some(UnguardedCases { tests: hash, cases });
}

fn evidence_of<'a>(agent: &AgentContext<'_>, fact: &'a Fact) -> Option<CaseEvidence<'a>> {
    match fact {
        Fact::Measured { metric, measurement, .. } => {
            Some(CaseEvidence::Measurement(metric, measurement.cases.as_ref()?.confirmation.as_ref()?))
        }
        Fact::Promoted { .. } => {
            Some(CaseEvidence::Waiver(waivers::of_stable(agent).into_iter().flat_map(|tests| tests.cases).collect()))
        }
        _ => None,
    }
}

impl CaseEvidence<'_> {
    fn has_failure(&self) -> bool {
        match self {
            Self::Check(ids) => !ids.is_empty(),
            Self::Measurement(_, confirmation) => confirmation.count(CaseFinding::FailingOnBoth) > 0,
            Self::Waiver(names) => !names.is_empty(),
        }
    }

    /// Whether stable fails a `case`. `None`: this says nothing about it.
    fn fails(&self, metric: &Metric, case: &TestCase) -> Option<bool> {
        let name = without_controls(&case.name);
        match self {
            Self::Check(ids) => Some(ids.contains(&case.id())),
            Self::Measurement(measured, confirmation) => (*measured == metric.name).then(|| {
                confirmation.cases.iter().any(|it| it.name == name && it.finding == CaseFinding::FailingOnBoth)
            }),
            Self::Waiver(names) => names.contains(&name).then_some(true),
        }
    }
}

/// The cases whose failure a rollout ignores if stable shares it.
fn excusable_cases(agent: &AgentContext<'_>, metric: &Metric) -> Vec<TestCase> {
    let Some(query) = metric.query.conversation() else { return Vec::new() };
    let Ok(request) = conversation_request(agent, metric, query, None) else { return Vec::new() };
    let mut cases = read_cases(query, request.config_map.as_deref()).unwrap_or_default();
    // The ID of a case depends on the message that is sent.
    if fit_to_protocol(&mut cases, &request.protocol).is_err() {
        return Vec::new();
    }
    cases.retain(|case| query.confirms && case.may_repeat() && !case.is_required);
    cases
}

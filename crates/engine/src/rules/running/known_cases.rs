//! Remembers the cases that the last good release was tested with. Any other case holds a release
//! if both versions fail it. A promotion makes its cases known, so a person reviews each only once.

use std::collections::BTreeSet;

use super::check::CheckAttempt;
use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::rules::outcome::Transition;
use crate::state::check::CheckCause;
use crate::state::known_cases::KnownCases;

pub(super) fn update(agent: &AgentContext<'_>, next: &mut Transition, attempt: Option<&CheckAttempt>) {
    if !agent.safeguards.reviews_new_cases {
        next.state.pods.running.known_cases = None;
        return;
    }
    let is_recorded = next.state.pods.running.known_cases.is_some();
    let first = || Box::new(KnownCases { released: next.state.released_cases(), ..KnownCases::default() });
    let mut known = next.state.pods.running.known_cases.clone().unwrap_or_else(first);

    // A first version has no rollout. A check of edited tests belongs to no release.
    let of_release = attempt.filter(|it| matches!(it.cause, CheckCause::FirstVersion | CheckCause::Release));
    if let Some(attempt) = of_release.filter(|_| !is_recorded) {
        known.released.extend(attempt.case_digests.iter().cloned());
    }
    for fact in &next.facts {
        note(agent, fact, &mut known);
    }

    // Without a record, a new case would become known as soon as stable fails it.
    let has_failing_cases = attempt.is_some_and(|attempt| !attempt.failing_cases.is_empty());
    if is_recorded || has_failing_cases || *known != KnownCases::default() {
        next.state.pods.running.known_cases = Some(known);
    }
}

fn note(agent: &AgentContext<'_>, fact: &Fact, known: &mut KnownCases) {
    match fact {
        Fact::Started { .. } | Fact::RolledBack { .. } => known.measured.clear(),
        Fact::Measured { rollout, template, metric, .. } => {
            let results = agent.world.analysis.measurements.iter();
            let of_metric = results.filter(|it| it.target.rollout == *rollout && it.target.metric == *metric);
            let digests = BTreeSet::from_iter(of_metric.flat_map(|it| it.details.case_digests.iter().cloned()));
            if !digests.is_empty() {
                known.measured.insert(format!("{template}/{metric}"), digests);
            }
        }
        Fact::Promoted { .. } => {
            // The cases of a skipped step stay known.
            let has_all_steps = agent.state.active.iter().all(|it| it.completed_at.len() >= it.steps.len());
            if has_all_steps && !known.measured.is_empty() {
                known.released.clear();
            }
            known.released.extend(std::mem::take(&mut known.measured).into_values().flatten());
        }
        Fact::StepCompleted { .. } | Fact::AnalysisFailed { .. } | Fact::PromotionStarted { .. } => {}
    }
}

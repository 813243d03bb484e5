//! `serin retry --accept`: what a failure offers to waive, and what a waiver changes.

use crate::input::context::AgentContext;
use crate::state::side_records::MetricRecords;
use serin_api::analysis::{Metric, MetricQuery};
use serin_api::names::{ACCEPT_ANNOTATION, RETRY_ANNOTATION};
use serin_api::waiver::{WaivedTests, Waiver};
use serin_base::text::inert;

fn in_git(agent: &AgentContext<'_>) -> Option<Waiver> {
    Waiver::parse(agent.steering(ACCEPT_ANNOTATION)?).ok()
}

/// All tests that git waives for the candidate.
pub(super) fn in_force(agent: &AgentContext<'_>) -> Vec<WaivedTests> {
    match in_git(agent).zip(agent.candidate.as_ref()) {
        Some((waiver, candidate)) if waiver.version == candidate.digest => waiver.tests,
        Some(_) | None => Vec::new(),
    }
}

/// The tests that git has waived for the version that stable has now.
pub(super) fn of_stable(agent: &AgentContext<'_>) -> Vec<WaivedTests> {
    let waiver = in_git(agent).filter(|waiver| waiver.version == agent.stable.digest);
    waiver.map(|waiver| waiver.tests).unwrap_or_default()
}

/// Whether the last `serin retry` has waived one of the `failed` cases, but for another version
/// than the candidate. The annotation stays in git, so it is old once another rollout has ended.
pub(super) fn is_for_other_version(agent: &AgentContext<'_>, failed: &[WaivedTests]) -> bool {
    let has_failed = |waived: &WaivedTests| {
        let overlaps =
            |tests: &WaivedTests| !tests.cases.is_disjoint(&waived.cases) || !tests.losses.is_disjoint(&waived.losses);
        failed.iter().any(|tests| tests.is_of(&waived.analysis, &waived.metric) && overlaps(tests))
    };
    let last = agent.state.last_result.as_ref().map(|result| result.rollout.as_str());
    let is_recent = last.is_some() && last == agent.steering(RETRY_ANNOTATION);
    is_recent && in_force(agent).is_empty() && in_git(agent).is_some_and(|waiver| waiver.tests.iter().any(has_failed))
}

/// Those of one metric of an `analysis`.
pub(super) fn of_metric(agent: &AgentContext<'_>, analysis: &str, metric: &Metric) -> Option<WaivedTests> {
    metric.query.conversation()?;
    in_force(agent).into_iter().find(|tests| tests.is_of(analysis, &metric.name))
}

/// What each measurement of a `metric` says about its waiver.
pub(super) fn warning(agent: &AgentContext<'_>, analysis: &str, metric: &Metric) -> Option<String> {
    of_metric(agent, analysis, metric).map(|waived| inert(&format!("a person has waived {waived}")))
}

/// Removes a waived comparison from a `metric`. Its other cases then all run.
pub(super) fn remove_comparison(agent: &AgentContext<'_>, analysis: &str, metric: &mut Metric) {
    let Some(waived) = of_metric(agent, analysis, metric) else { return };
    let MetricQuery::Conversation(query) = &mut metric.query else { return };
    if waived.pairwise {
        query.pairwise = None;
    }
    if let Some(pairwise) = query.pairwise.as_mut().filter(|_| waived.max_token_ratio) {
        pairwise.max_token_ratio = None;
    }
}

/// What a person can waive of a failed metric. `None`: no waiver would let the version pass.
pub(super) fn offer(analysis: &str, records: MetricRecords<'_>) -> Option<WaivedTests> {
    let measured = Vec::from_iter(records.own.last.iter().filter_map(|taken| taken.cases.as_ref()));
    if records.has_failed_required_case() || measured.last()?.has_unanswered_failure {
        return None;
    }
    let lost = records.own.confirmation().and_then(|confirmation| confirmation.loss.as_ref());
    let tests = WaivedTests {
        analysis: analysis.to_owned(),
        metric: records.own.name.clone(),
        cases: measured.iter().flat_map(|cases| cases.waivable.iter().cloned()).collect(),
        losses: lost.into_iter().flat_map(|lost| lost.others.iter().chain([&lost.loss])).cloned().collect(),
        pairwise: records.has_lost_pairwise(),
        max_token_ratio: records.exceeds_token_ratio(),
    };
    (!tests.is_empty()).then_some(tests)
}

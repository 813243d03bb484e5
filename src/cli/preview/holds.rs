//! Freezes, earlier stages and cooldowns. They hold a version in a cluster, but not in a preview.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::cli::preview::manifests::PreviewedManifests;
use crate::cli::preview::source::KnownAgents;
use serin_api::AgentRuntime;
use serin_api::duration::after;
use serin_base::ids::AgentKey;
use serin_base::object::ObjectKey;
use serin_engine::rules::waiting::WaitCause;
use serin_report::RolloutOutcome;

/// A note on the freeze that git has after the push, or that the push deletes.
pub(super) fn freeze_note(before: &PreviewedManifests, pushed: &PreviewedManifests) -> Option<String> {
    match &pushed.loaded.freeze {
        Some(freeze) => Some(format!("the preview ignores this freeze: {}", freeze.reason)),
        None => before.loaded.freeze.as_ref().map(|freeze| format!("this push ends the freeze: {}", freeze.reason)),
    }
}

/// The agents that wait for the end of a freeze, if the push deletes the freeze in git.
pub(super) fn unfrozen_agents(
    before: &PreviewedManifests,
    pushed: &PreviewedManifests,
    known: &KnownAgents,
) -> Vec<AgentKey> {
    if before.loaded.freeze.is_none() || pushed.loaded.freeze.is_some() {
        return Vec::new();
    }
    let frozen = known.statuses.iter().filter(|(agent, status)| {
        status.waits_for.as_ref().is_some_and(|wait| wait.reason == WaitCause::Freeze)
            && pushed.loaded.desired.objects.contains_key(&ObjectKey::agent(agent))
    });
    frozen.map(|(agent, _)| agent.clone()).collect()
}

/// Notes that the preview ignores the earlier stages of `agents`, and the cooldowns of their
/// triggers. Cooldowns that had ended at `last_commit_at` are left out.
pub(super) fn stage_and_cooldown_notes(
    pushed: &PreviewedManifests,
    agents: &BTreeSet<AgentKey>,
    known: &KnownAgents,
    last_commit_at: Timestamp,
) -> Vec<String> {
    let (mut stages, mut cooldowns) = (BTreeSet::new(), BTreeSet::new());
    for agent in agents {
        let spec = pushed.object(&ObjectKey::agent(agent)).and_then(|manifest| AgentRuntime::read(&manifest).ok());
        let Some(rollout) = spec.and_then(|spec| spec.rollout) else { continue };
        stages.extend(rollout.after.as_ref().map(|rule| rule.describe(agent)));
        let last = known.statuses.get(agent).and_then(|status| status.last_outcome.as_ref());
        let rollback = last.filter(|last| rollout.trigger.is_some() && last.outcome == RolloutOutcome::RolledBack);
        let end =
            rollback.map(|rollback| after(rollback.at, rollout.rollback.cooldown)).filter(|end| *end > last_commit_at);
        cooldowns.extend(end.map(|end| format!("{agent} (until {})", end.strftime("%Y-%m-%dT%H:%M:%SZ"))));
    }
    let verb = if stages.len() == 1 { "has" } else { "have" };
    let stages = first_and_count(&stages).map(|stages| format!("{stages}, which {verb} to run a new version first"));
    let cooldowns = first_and_count(&cooldowns).map(|cooldowns| format!("the cooldown of {cooldowns}"));
    stages.into_iter().chain(cooldowns).map(|what| format!("the preview does not wait for {what}")).collect()
}

/// The first name and the number of the others, as in "a and 2 more".
fn first_and_count(names: &BTreeSet<String>) -> Option<String> {
    let first = names.first()?;
    Some(if names.len() == 1 { first.clone() } else { format!("{first} and {} more", names.len() - 1) })
}

//! Rolls out without extra pods, if the team's Deployment has `maxSurge: 0` or the cluster is full.
//!
//! The version that shrinks then gives up pods first, within `maxUnavailable`.

use crate::input::context::AgentContext;
use crate::rules::pods::room;
use crate::rules::replicas::{DeploymentTarget, DeploymentTargets, needed};
use crate::state::active::{ActiveRollout, Phase};
use crate::state::pods::PodRecord;
use crate::state::routing::Routing;
use serin_api::workload::{UpdateLimits, pod_source};
use serin_workload::AgentSide;

/// `None`: no version can give up a pod first. With routes, stable needs all of its pods.
fn limits(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Option<UpdateLimits> {
    let limits = UpdateLimits::of(pod_source(&agent.world.agent).template()?.deployment_spec(), agent.total_replicas());
    let shares_pods = rollout.routing == Routing::ReplicaWeighted && agent.granted_weight(rollout).is_some();
    (shares_pods && limits.max_unavailable > 0).then_some(limits)
}

/// The next value of `PodPlacement::cannot_surge`.
pub(crate) fn is_impossible(agent: &AgentContext<'_>, rollout: &ActiveRollout, record: &PodRecord) -> bool {
    let is_lacking = |side| room::is_lacking(agent, record, side);
    record.placement.cannot_surge
        || limits(agent, rollout).is_some()
            && (is_lacking(AgentSide::Candidate) || rollout.phase == Phase::Promoting && is_lacking(AgentSide::Stable))
}

/// How many serving pods the agent may lack, to make room for new ones.
pub(crate) fn may_lack(agent: &AgentContext<'_>, rollout: &ActiveRollout, record: &PodRecord) -> u32 {
    limits(agent, rollout)
        .filter(|it| it.max_surge == 0 || record.placement.cannot_surge)
        .map_or(0, |it| it.max_unavailable)
}

/// Lets one version shrink first, and the other grow only into that room. `keep` is the rule that
/// can hold pods back in between.
pub(crate) fn avoid(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    record: &PodRecord,
    mut targets: DeploymentTargets,
    keep: impl FnOnce(DeploymentTargets) -> DeploymentTargets,
) -> DeploymentTargets {
    let (total, may_lack) = (agent.total_replicas(), may_lack(agent, rollout, record));
    if may_lack == 0 {
        return keep(targets);
    }
    let desired = |side| agent.deployment(side).map_or(0, |deployment| deployment.desired);
    let (stable, needed) = (agent.stable_deployment.as_ref(), needed(agent, rollout));
    let has_new_template = matches!(targets.stable, DeploymentTarget::Update { .. })
        || stable.is_some_and(|it| it.digest.as_ref() == Some(&agent.stable.digest));
    let is_promoting = rollout.phase == Phase::Promoting;
    if is_promoting && has_new_template || desired(AgentSide::Candidate) > needed.candidate {
        let serving = stable.map_or(0, |stable| stable.available_of(&agent.stable.digest));
        let share = if is_promoting { 0 } else { needed.candidate };
        targets.candidate = targets.candidate.at_most(share.max((total - may_lack).saturating_sub(serving)));
        targets = keep(targets);
        targets.stable =
            targets.stable.at_most(desired(AgentSide::Stable).max(total.saturating_sub(targets.candidate.replicas())));
    } else {
        let share = total.saturating_sub(targets.candidate.replicas());
        targets.stable =
            targets.stable.at_most(share.max((total - may_lack).saturating_sub(agent.candidate_available())));
        targets = keep(targets);
        targets.candidate = targets
            .candidate
            .at_most(desired(AgentSide::Candidate).max(total.saturating_sub(targets.stable.replicas())));
    }
    DeploymentTargets { scale_down_can_wait: false, ..targets }
}

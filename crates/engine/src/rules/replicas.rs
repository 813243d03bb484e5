//! Decides how many pods stable and the candidate get now.
//!
//! Traffic only reaches available pods, and a version loses pods only after its traffic. If both
//! versions share the pods of an agent, stable gives up one pod for each available candidate pod,
//! and gets it back at once if that pod fails. `rollback` has the rules for the way back.

use crate::input::canary::CanaryPurpose;
use crate::input::context::AgentContext;
use crate::input::deployment::Deployment;
use crate::input::serving::{Serving, StableDefect, Substitute};
use crate::rules::control::LonePod;
use crate::rules::pods::{registration, room, surge};
use crate::rules::{inherited, isolation, rollback, routes};
use crate::state::active::{ActiveRollout, Phase};
use crate::state::failure::StandIn;
use crate::state::pods::PodRecord;
use crate::state::routing::Replicas;
use serin_base::ids::Weight;
use serin_workload::AgentSide;

/// What happens to a Deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeploymentTarget {
    /// It gets the template of the spec and this number of pods.
    Update { replicas: u32 },
    /// It keeps its template and gets this number of pods.
    Scale { replicas: u32 },
    /// It is deleted.
    Delete,
}

impl DeploymentTarget {
    /// The number of pods.
    pub(crate) fn replicas(self) -> u32 {
        match self {
            Self::Update { replicas } | Self::Scale { replicas } => replicas,
            Self::Delete => 0,
        }
    }

    /// The same with at least `kept` pods.
    pub(crate) fn at_least(self, kept: u32) -> Self {
        match self {
            _ if kept <= self.replicas() => self,
            Self::Update { .. } => Self::Update { replicas: kept },
            Self::Scale { .. } | Self::Delete => Self::Scale { replicas: kept },
        }
    }

    /// The same with at most `limit` pods.
    pub(crate) fn at_most(self, limit: u32) -> Self {
        match self {
            Self::Update { replicas } => Self::Update { replicas: replicas.min(limit) },
            Self::Scale { replicas } => Self::Scale { replicas: replicas.min(limit) },
            Self::Delete => Self::Delete,
        }
    }
}

/// What happens to both Deployments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DeploymentTargets {
    pub(crate) stable: DeploymentTarget,
    pub(crate) candidate: DeploymentTarget,
    /// Whether a scale-down may be delayed by a few seconds, so that one write removes several
    /// pods. A longer delay would block a full cluster, where new pods need the room of old ones.
    pub(crate) scale_down_can_wait: bool,
}

/// How many pods each version needs for the desired weight.
pub(crate) fn needed(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Replicas {
    let total = agent.total_replicas();
    if isolation::is_due(agent, rollout) || agent.is_barred(rollout) {
        return Replicas { candidate: 1, stable: total };
    }
    let weight = agent.granted_weight(rollout);
    let serving = agent.serving(Some(rollout));
    let replaces_stable = serving.substitute() == Some(Substitute::RolledBackCandidate)
        || serving != Serving::AsPlanned && weight == Some(Weight::FULL);
    if replaces_stable {
        let may_recover = matches!(serving, Serving::StableDown { cause: StandIn::NoReadyPod, .. });
        let stable = if rollout.routing.has_routes() || may_recover && rollout.phase != Phase::Promoting {
            total
        } else if serving.reaches_stable() {
            0
        } else {
            // Tests can still compare the candidate with this pod.
            total.min(1)
        };
        return Replicas { candidate: total.max(1), stable };
    }
    let planned = isolation::rules(agent).replicas(&rollout.routing, total, weight);
    if agent.stable_defect(rollout) != Some(StableDefect::CannotStartPods) || rollout.routing.has_routes() {
        return planned;
    }
    if rollout.phase == Phase::Promoting {
        return Replicas { candidate: total.max(1), stable: 0 };
    }
    // Stable would not get back a pod that it gives up. The candidate replaces those that it loses.
    let left = agent.stable_deployment.as_ref().map_or(0, |stable| stable.available);
    let candidate = if weight == Some(Weight::FULL) { total } else { total.saturating_sub(left) };
    Replicas { candidate: candidate.max(planned.candidate), stable: total }
}

/// Decides what happens to the Deployments of an agent.
pub(crate) fn targets(
    agent: &AgentContext<'_>,
    rollout: Option<&ActiveRollout>,
    record: &PodRecord,
    lone_pod: Option<&LonePod>,
) -> DeploymentTargets {
    if agent.is_app_deleted() {
        let target = DeploymentTarget::Delete;
        return DeploymentTargets { stable: target, candidate: target, scale_down_can_wait: false };
    }
    // The context describes the pods by the recorded state, so it would not protect them yet.
    if let (Some(stable), Some(canary)) = (&agent.stable_deployment, &agent.candidate_deployment)
        && record.inherited.is_some()
        && rollout.map(|rollout| &rollout.id) != agent.state.rollout()
    {
        let [stable, candidate] = [stable, canary].map(|live| DeploymentTarget::Scale { replicas: live.desired });
        return DeploymentTargets { stable, candidate, scale_down_can_wait: false };
    }
    let targets = match rollout {
        Some(rollout) => targets_of_rollout(agent, rollout, record),
        None => targets_without_rollout(agent, record),
    };
    let targets = with_lone_pod(agent, lone_pod, routes::keep_routed_pods(agent, rollout, targets));
    let targets = isolation::keep_hidden(agent, rollout, targets);
    if agent.is_switched_off() {
        return DeploymentTargets { candidate: targets.candidate.at_most(0), scale_down_can_wait: false, ..targets };
    }
    let limited = room::limit(agent, rollout, record, targets);
    let Some(rollout) = rollout else { return limited };
    inherited::keep(agent, rollout, record, room::make_way(agent, rollout, targets.candidate.replicas(), limited))
}

/// Stable gets another version only from a spec that is known to be the one in git.
fn targets_without_rollout(agent: &AgentContext<'_>, record: &PodRecord) -> DeploymentTargets {
    let mut targets = back_to_stable(agent, rollback::room_for_candidate(agent, record));
    let running = agent.stable_deployment.as_ref().and_then(|stable| stable.digest.as_ref());
    if !agent.is_synced() && running.is_some_and(|running| *running != agent.stable.digest) {
        targets.stable = DeploymentTarget::Scale { replicas: agent.total_replicas() };
    }
    let serving = agent.serving(None);
    // Stable pods would fail their share of the requests.
    if serving.substitute() == Some(Substitute::Original) && serving.reaches_stable() {
        targets.stable = targets.stable.at_most(0);
    }
    targets
}

/// A lone pod starts when the pods before it have left, so that it can take their room.
fn with_lone_pod(
    agent: &AgentContext<'_>,
    lone_pod: Option<&LonePod>,
    targets: DeploymentTargets,
) -> DeploymentTargets {
    let running = agent.candidate_deployment.as_ref().and_then(|canary| canary.digest.as_ref());
    let candidate = match lone_pod {
        Some(pod) if agent.is_candidate_gone() || running == Some(pod.annotation()) => {
            DeploymentTarget::Update { replicas: 1 }
        }
        _ if matches!(agent.canary_purpose(), Some(CanaryPurpose::Pull(_) | CanaryPurpose::Control(_))) => {
            DeploymentTarget::Delete
        }
        _ => targets.candidate,
    };
    DeploymentTargets { candidate, ..targets }
}

fn targets_of_rollout(agent: &AgentContext<'_>, rollout: &ActiveRollout, record: &PodRecord) -> DeploymentTargets {
    let has_routes = rollout.routing.has_routes();
    let targets = match rollout.phase {
        Phase::Stepping(_) | Phase::AwaitingPromotion { .. } if has_routes => routes::stepping(agent, rollout),
        Phase::Stepping(_) | Phase::AwaitingPromotion { .. } => stepping(agent, rollout, record),
        Phase::Promoting if has_routes => routes::promoting(agent, rollout),
        Phase::Promoting => promoting(agent, rollout),
        Phase::RollingBack { .. } => match agent.serving(Some(rollout)).substitute() {
            Some(Substitute::RolledBackCandidate) => standing_in(agent, rollout),
            _ if rollback::takes_traffic(agent, rollout) => back_to_stable(agent, 0),
            _ => back_to_stable(agent, rollback::room_for_candidate(agent, record)),
        },
    };
    let targets =
        surge::avoid(agent, rollout, record, targets, |targets| registration::keep_pods(agent, record, targets));
    if agent.is_synced() { targets } else { keep_versions(agent, rollout, targets) }
}

/// The live spec is not the one in git, so a rollout keeps the versions that it has.
fn keep_versions(agent: &AgentContext<'_>, rollout: &ActiveRollout, targets: DeploymentTargets) -> DeploymentTargets {
    let spec = Some(&agent.stable.digest);
    let (stable, candidate) = match rollout.phase {
        Phase::Promoting => (&rollout.candidate.digest, spec),
        _ => (&rollout.stable, agent.candidate.as_ref().map(|candidate| &candidate.digest)),
    };
    let keep = |target, is_same: bool| match target {
        DeploymentTarget::Update { replicas } if !is_same => DeploymentTarget::Scale { replicas },
        target => target,
    };
    DeploymentTargets {
        stable: keep(targets.stable, spec == Some(stable)),
        candidate: keep(targets.candidate, candidate == Some(&rollout.candidate.digest)),
        ..targets
    }
}

fn stepping(agent: &AgentContext<'_>, rollout: &ActiveRollout, record: &PodRecord) -> DeploymentTargets {
    let total = agent.total_replicas();
    let needed = needed(agent, rollout);
    let desired = agent.candidate_deployment.as_ref().map_or(0, |deployment| deployment.desired);
    let available = agent.candidate_available();
    let candidate = if desired > needed.candidate {
        not_replaced(agent, total, desired, available).max(needed.candidate)
    } else {
        needed.candidate
    };
    // A weight that rounds to no pod must not remove the last one that works.
    let candidate = candidate.max(agent.depends_on_candidate().into());
    // Pods that fail again and again replace none of stable.
    let stable = if record.repeated_failures().is_some() { total } else { stable_replicas(agent, needed, total) };
    DeploymentTargets {
        stable: DeploymentTarget::Update { replicas: stable },
        candidate: DeploymentTarget::Update { replicas: candidate },
        scale_down_can_wait: available < needed.candidate && agent.serving(Some(rollout)) == Serving::AsPlanned,
    }
}

/// First the candidate gets all pods, and stable scales down. Then stable gets the new template.
/// The candidate gives up one pod for each that stable gets, and is deleted when stable is
/// complete. So the agent always has enough pods, and a full cluster has room for them.
fn promoting(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> DeploymentTargets {
    let total = agent.total_replicas();
    let stable = agent.stable_deployment.as_ref();
    // While the Deployment watch is failing, stable may not be complete any more. A candidate that
    // is already without pods is deleted anyway.
    let is_scaled_to_zero = agent.candidate_deployment.as_ref().is_some_and(|candidate| candidate.desired == 0);
    let is_current = is_scaled_to_zero || agent.world.deployments_are_current;
    if is_current && agent.has_all_stable_pods(total) {
        return DeploymentTargets {
            stable: DeploymentTarget::Update { replicas: total },
            candidate: DeploymentTarget::Delete,
            scale_down_can_wait: false,
        };
    }
    let needed = needed(agent, rollout);
    let available = agent.candidate_available();
    // A rolling update of stable that cannot end keeps its extra pod, as after a deleted image.
    let stuck = agent.current_pods(AgentSide::Stable);
    let stuck = stuck.filter(|pod| pod.failed_pull().is_some() || room::is_stuck(agent, pod)).count();
    let is_scaled_down = |stable: &Deployment| {
        available >= needed.candidate
            && stable.is_observed
            && stable.desired <= needed.stable
            && stable.pods as usize <= needed.stable as usize + stuck
    };
    if let Some(stable) = stable
        && stable.digest.as_ref() != Some(&agent.stable.digest)
        && !is_scaled_down(stable)
    {
        return DeploymentTargets {
            stable: DeploymentTarget::Scale { replicas: stable_replicas(agent, needed, total) },
            candidate: DeploymentTarget::Update { replicas: needed.candidate },
            scale_down_can_wait: available < needed.candidate && agent.serving(Some(rollout)) == Serving::AsPlanned,
        };
    }
    let is_known = agent.world.deployments_are_current && stable.is_none_or(|stable| stable.is_observed);
    let candidate = match &agent.candidate_deployment {
        Some(candidate) if !is_known => candidate.desired,
        // It keeps a pod until stable is complete.
        _ => needed.candidate.max(available).min(total.saturating_sub(agent.new_stable_pods()).max(1)),
    };
    let is_delayed = isolation::rules(agent).delays_scale_up(agent);
    let stable = if is_delayed { stable_replicas(agent, needed, total) } else { total };
    DeploymentTargets {
        stable: DeploymentTarget::Update { replicas: stable },
        candidate: DeploymentTarget::Update { replicas: candidate },
        scale_down_can_wait: true,
    }
}

fn standing_in(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> DeploymentTargets {
    let Replicas { candidate: replicas, stable } = needed(agent, rollout);
    let is_in_spec = agent.candidate.as_ref().is_some_and(|candidate| candidate.digest == rollout.candidate.digest);
    DeploymentTargets {
        stable: DeploymentTarget::Update { replicas: stable },
        candidate: if is_in_spec {
            DeploymentTarget::Update { replicas }
        } else {
            DeploymentTarget::Scale { replicas }
        },
        scale_down_can_wait: false,
    }
}

/// Stable gets all its pods at once. The candidate loses unavailable pods at once, and the others
/// as stable replaces them. It keeps `at_most` pods.
fn back_to_stable(agent: &AgentContext<'_>, at_most: u32) -> DeploymentTargets {
    let total = agent.total_replicas();
    let deployment = agent.candidate_deployment.as_ref();
    let left = deployment.map_or(0, |it| not_replaced(agent, total, it.desired, it.available).min(at_most));
    DeploymentTargets {
        stable: DeploymentTarget::Update { replicas: total },
        candidate: if left == 0 { DeploymentTarget::Delete } else { DeploymentTarget::Scale { replicas: left } },
        scale_down_can_wait: false,
    }
}

/// The pods of stable during a rollout: its own share, and one for each missing candidate pod.
fn stable_replicas(agent: &AgentContext<'_>, needed: Replicas, total: u32) -> u32 {
    // The pods of a stable version that is down would only fail their share of the requests.
    if matches!(agent.serving(None), Serving::StableDown { .. }) && agent.candidate_available() > 0 {
        return needed.stable;
    }
    let missing = needed.candidate.saturating_sub(agent.candidate_available());
    let replicas = needed.stable.saturating_add(missing).min(total);
    // An old status may count candidate pods that are about to terminate, so stable keeps its pods.
    let is_current = agent.candidate_deployment.as_ref().is_none_or(|candidate| candidate.is_observed);
    let present = agent.stable_deployment.as_ref().map_or(0, |stable| stable.desired);
    if is_current { replicas } else { replicas.max(present.min(total)) }
}

/// How many available candidate pods stable has not replaced yet.
fn not_replaced(agent: &AgentContext<'_>, total: u32, desired: u32, available: u32) -> u32 {
    desired.min(available).min(total.saturating_sub(agent.new_stable_pods()))
}

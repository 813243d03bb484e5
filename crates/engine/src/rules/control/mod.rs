//! The control: one new pod of stable, without traffic, in the canary Deployment.
//!
//! Running pods hide what has changed around them, such as a Secret, a registry or a webhook. A new
//! pod shows it.
//!
//! | File | Contents |
//! |---|---|
//! | `pod` | whether the pod starts, stays ready, and passes its cases |
//! | `proof` | what that means for a failed candidate |
//! | `restart` | what it means for a restart after a Secret has changed |
//! | `untested` | what a changed Secret means for the steps of a rollout |

mod pod;
pub(crate) mod proof;
pub(crate) mod restart;
pub(crate) mod untested;

use std::collections::BTreeSet;

use crate::input::canary::CanaryPurpose;
use crate::input::context::AgentContext;
use crate::input::version::AgentVersion;
use crate::rules::{floating_tags, start};
use crate::state::control::ControlStage;
use crate::state::recorded::RolloutState;
use serin_api::references::read_by_pods;
use serin_api::workload::ImagePins;
use serin_base::ids::Digest;
use serin_base::object::{Kind, ObjectKey};

/// What the canary Deployment runs in place of a candidate: a control, or the pull of floating
/// tags. It never gets traffic.
pub(crate) struct LonePod {
    /// Its digest is the version annotation, which no rollout has.
    pub(crate) version: AgentVersion,
    pub(crate) pins: ImagePins,
}

/// The lone pod that the next `state` needs.
pub(crate) fn lone_pod(agent: &AgentContext<'_>, state: &RolloutState) -> Option<LonePod> {
    let images = &state.pods.running.images;
    let control = match &state.active {
        Some(_) => state.control(),
        // A rollout needs the Deployment, and its own tests guard the restart.
        None => restart::open_check(state).filter(|_| !agent.is_settling() && !start::can_replace(agent, state)),
    };
    let Some(control) = control else {
        let pull = floating_tags::due_pull(agent, images).filter(|_| state.active.is_none())?;
        return Some(LonePod { version: floating_tags::version_of_pull(agent, &pull), pins: ImagePins::default() });
    };
    let version = match control.stage {
        ControlStage::Stable => &agent.stable,
        ControlStage::SecondTry => agent.candidate.as_ref()?,
        ControlStage::Cleared => return None,
    };
    let pins = images.pins_of(&version.digest);
    let mut version = version.clone();
    version.digest = CanaryPurpose::annotation_of_control(&control.pod.id);
    // Anybody who may edit the agent can have written a spec that is not the one in git.
    agent.is_synced().then_some(LonePod { version, pins })
}

impl LonePod {
    pub(crate) fn annotation(&self) -> &Digest {
        &self.version.digest
    }
}

/// The Secrets whose last writes the evaluation needs, and the world lacks.
pub(crate) fn secrets_to_read(agent: &AgentContext<'_>, next: &RolloutState) -> BTreeSet<ObjectKey> {
    let is_needed =
        agent.state.control().is_some() || restart::may_need_check(agent) || untested::may_replace(agent, next);
    if !is_needed || agent.world.secret_writes.is_some() {
        return BTreeSet::new();
    }
    let read = read_by_pods(&agent.world.agent, &agent.key.namespace).map(|reference| reference.key);
    read.chain(agent.world.references.credentials.keys().cloned()).filter(|key| key.kind == Kind::SECRET).collect()
}

//! The output of the engine: writes, in the order in which they are safe.

use jiff::SignedDuration;

use serin_base::ids::Uid;
use serin_base::object::{Apply, MergePatch, ObjectKey};

/// The longest delay of a write that can wait. Later changes to the same object join it.
pub const MAX_DELAY: SignedDuration = SignedDuration::from_secs(3);

/// When a write is done. The stages run in this order, and an error ends the plan.
///
/// The order makes a crash between two writes harmless: the state says why pods exist before they
/// exist, and pods are removed only after their replacement was added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stage {
    /// Record the state of the rollout in the AgentRollout, and add finalizers.
    Record,
    /// Update the status of the AgentRuntime. Early, so that people see it if a later write fails.
    Status,
    /// Take traffic away from pods, with routes or with the selector of the Service.
    TakeWeight,
    /// Create and update objects, and add pods.
    AddPods,
    /// Route traffic to available pods. Only for routing modes with routes.
    GiveWeight,
    RemovePods,
    /// Delete the other objects of a candidate, apply the autoscaler, and patch an agent that is
    /// not in git.
    CleanUp,
}

/// A write and its place in the plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedWrite {
    /// When it is done.
    pub stage: Stage,
    pub write: Write,
    /// Whether it may be delayed by up to [`MAX_DELAY`], to save requests.
    pub can_wait: bool,
}

/// A write to the API server. Each is safe to repeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// Apply an object or its status.
    Apply(Box<Apply>),
    /// Delete the object with this uid.
    Delete(ObjectKey, Uid),
    /// Patch an object. Fails if somebody else has changed the object since it was read.
    Patch(Box<MergePatch>),
}

/// The writes of an evaluation, ordered by stage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan(Vec<PlannedWrite>);

impl Plan {
    pub(crate) fn add(&mut self, stage: Stage, write: Write) {
        self.push(PlannedWrite { stage, write, can_wait: false });
    }

    pub(crate) fn push(&mut self, write: PlannedWrite) {
        let end = self.0.partition_point(|other| other.stage <= write.stage);
        self.0.insert(end, write);
    }

    /// The write that records the state, if there is one.
    pub(crate) fn record_mut(&mut self) -> Option<&mut Write> {
        self.0.iter_mut().find(|planned| planned.stage == Stage::Record).map(|planned| &mut planned.write)
    }

    /// The writes in order.
    pub fn writes(&self) -> &[PlannedWrite] {
        &self.0
    }

    /// Whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

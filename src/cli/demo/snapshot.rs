//! The agent of the demo at one moment.

use jiff::Timestamp;

use crate::api::version::Edit;
use crate::cli::common::paint::Paint;
use crate::cli::common::rollout_row::{RolloutRow, STEP_WIDTH, message_of, view_of};
use crate::cluster::simulated::SimulatedCluster;
use crate::ids::AgentKey;
use crate::object::ObjectKey;

/// The agent at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct AgentSnapshot {
    /// `status.rollout.message`.
    pub(super) message: String,
    /// Whether a rollout is in progress.
    pub(super) is_active: bool,
    /// Whether the last version that Serin has seen in the Deployment is not the stable one.
    pub(super) has_edit: bool,
    pub(super) available_stable_pods: u32,
    pub(super) has_candidate_pods: bool,
    /// The line without its time. Empty while the stable version has no pods.
    pub(super) line: String,
}

impl AgentSnapshot {
    pub(super) fn read(cluster: &SimulatedCluster, agent: &AgentKey, now: Timestamp, paint: Paint) -> Self {
        let Some(view) = view_of(cluster, agent, now) else { return Self::default() };
        let row = RolloutRow::new(cluster, &view);
        Self {
            is_active: view.status.rollout.is_some(),
            has_edit: cluster.live(&ObjectKey::agent(agent)).is_some_and(|live| Edit::of(&live).is_some()),
            available_stable_pods: row.stable.available,
            has_candidate_pods: !row.candidate.is_empty(),
            line: if row.stable.is_empty() { String::new() } else { row.render(paint, STEP_WIDTH) },
            message: message_of(cluster, agent),
        }
    }
}

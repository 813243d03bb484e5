//! The agent of the demo at one moment.

use jiff::Timestamp;

use crate::cli::common::paint::Paint;
use crate::cli::common::rollout_row::{RolloutRow, STEP_WIDTH, VersionPods, message_of, view_of};
use serin_api::names::{VERSION_ANNOTATION, candidate_deployment};
use serin_api::version::Edit;
use serin_base::ids::{AgentKey, CommitSha};
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::simulated::SimulatedCluster;
use serin_engine::state::recorded::RolloutState;
use serin_measurement::cases::QuotedAnswers;
use serin_report::transcripts::AgentTranscripts;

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
        let mut row = RolloutRow::new(cluster, &view);
        // All versions of the demo have the same image.
        let state = state_of(cluster, agent);
        let name = |pods: &mut VersionPods, deployment: &str| {
            if let Some(commit) = state.as_ref().and_then(|state| commit_of(cluster, agent, deployment, state)) {
                pods.version = format!("{:.7}", commit.as_str());
            }
        };
        name(&mut row.stable, &cluster.stable_name(agent));
        name(&mut row.candidate, &candidate_deployment(&agent.name));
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

/// The commit of the edit that a Deployment runs. `None`: it runs the first version.
fn commit_of(
    cluster: &SimulatedCluster,
    agent: &AgentKey,
    deployment: &str,
    state: &RolloutState,
) -> Option<CommitSha> {
    let live = cluster.live(&ObjectKey::new(Kind::DEPLOYMENT, &agent.namespace, deployment))?;
    let digest = live.annotation(VERSION_ANNOTATION)?;
    let candidate = state.candidates().map(|(_, candidate)| candidate).find(|it| it.digest.as_str() == digest)?;
    Some(candidate.commit.as_ref()?.hash.clone())
}

fn state_of(cluster: &SimulatedCluster, agent: &AgentKey) -> Option<RolloutState> {
    let recorded = cluster.live(&ObjectKey::agent_rollout(agent));
    RolloutState::read(&*cluster.live(&ObjectKey::agent(agent))?, recorded.as_deref()).ok()
}

/// The lines of the review of the current rollout.
pub(super) fn review(cluster: &SimulatedCluster, agent: &AgentKey) -> Vec<String> {
    state_of(cluster, agent).and_then(|state| Some(state.review_of(state.rollout()?, agent))).unwrap_or_default()
}

/// The answers to the first failed case of the last rollout.
pub(super) fn failed_answers(cluster: &SimulatedCluster, agent: &AgentKey, now: Timestamp) -> Option<QuotedAnswers> {
    let mut view = view_of(cluster, agent, now)?;
    view.add_transcripts(&AgentTranscripts::read(cluster.live(&AgentTranscripts::key(agent)).as_deref()).ok()?);
    view.metrics.iter().flat_map(|metric| metric.record.failed_cases()).find_map(|case| case.answers.clone())
}

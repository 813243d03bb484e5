//! One line of a table that shows how a rollout proceeds.

use jiff::Timestamp;
use serde::Serialize;

use crate::cli::common::paint::Paint;
use serin_api::names::candidate_deployment;
use serin_base::ids::{AgentKey, Weight};
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::simulated::SimulatedCluster;
use serin_controller::simulation::pack_version;
use serin_report::PodCounts;
use serin_report::view::AgentView;

/// The usual width of the step column.
pub(crate) const STEP_WIDTH: usize = 18;

/// The width of a pod column: a version, a space, four pods, and two more during an update.
const PODS_WIDTH: usize = 13;

/// From this number on, pods are counted instead of drawn.
const MAX_DOTS: u32 = 12;

/// The rollout of an agent at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RolloutRow {
    /// The step or the phase, such as `2/4 pause 5m`. `-`: no rollout.
    pub(crate) step: String,
    /// The candidate's share of traffic that the steps ask for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) desired_weight: Option<Weight>,
    /// The candidate's share of traffic that reaches available pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) delivered_weight: Option<Weight>,
    /// The pods of the stable version.
    pub(crate) stable: VersionPods,
    /// The pods of the candidate.
    pub(crate) candidate: VersionPods,
}

/// The pods of one version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct VersionPods {
    /// The version of the prompt pack.
    pub(crate) version: String,
    /// How many pods there should be.
    pub(crate) wanted: u32,
    /// How many are available.
    pub(crate) available: u32,
}

impl VersionPods {
    pub(crate) fn is_empty(&self) -> bool {
        self.wanted + self.available == 0
    }

    /// The version and a dot for each pod, padded to the width of the column.
    fn render(&self, paint: impl Fn(&str) -> String) -> String {
        let Self { version, wanted, available } = self;
        if self.is_empty() {
            return " ".repeat(PODS_WIDTH);
        }
        let count = |pods: u32| usize::try_from(pods).unwrap_or(0);
        let pods = if *wanted.max(available) > MAX_DOTS {
            format!("{available}/{wanted}")
        } else {
            "●".repeat(count(*available)) + &"○".repeat(count(wanted.saturating_sub(*available)))
        };
        let padding = PODS_WIDTH.saturating_sub(version.chars().count() + 1 + pods.chars().count()).max(2);
        format!("{version} {}{}", paint(&pods), " ".repeat(padding))
    }
}

/// The header above the rows.
pub(crate) fn header(step_width: usize) -> String {
    format!("  time  {:<step_width$} desired  delivered  stable       candidate", "step")
}

impl RolloutRow {
    /// Whether no rollout is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        self.desired_weight.is_none()
    }

    /// Reads the row of an agent from its `view`.
    pub(crate) fn new(cluster: &SimulatedCluster, view: &AgentView) -> Self {
        let AgentKey { namespace, name } = &view.status.agent;
        let pods = view.pods.unwrap_or_default();
        let version_pods = |deployment: &str, counts: Option<PodCounts>| {
            let deployment = cluster.live(&ObjectKey::new(Kind::DEPLOYMENT, namespace, deployment));
            let version = deployment.as_ref().and_then(|deployment| pack_version(deployment.at("/spec/template")?));
            let PodCounts { wanted, available, .. } = counts.unwrap_or_default();
            VersionPods { version: version.unwrap_or_default().to_owned(), wanted, available }
        };
        let rollout = view.status.rollout.as_ref();
        Self {
            step: view.current_step().unwrap_or_else(|| "-".to_owned()),
            desired_weight: rollout.map(|rollout| rollout.desired_weight),
            delivered_weight: rollout.map(|rollout| rollout.delivered_weight),
            stable: version_pods(&cluster.stable_name(&view.status.agent), pods.stable),
            candidate: version_pods(&candidate_deployment(name), pods.candidate),
        }
    }

    /// The row without its time.
    pub(crate) fn render(&self, paint: Paint, step_width: usize) -> String {
        let weight = |weight: Option<Weight>| weight.map_or_else(|| "-".to_owned(), |weight| format!("{weight}%"));
        let line = format!(
            "{:<step_width$} {:>7} {:>10}  {}{}",
            self.step,
            weight(self.desired_weight),
            weight(self.delivered_weight),
            self.stable.render(|pods| paint.blue(pods)),
            self.candidate.render(|pods| paint.yellow(pods)),
        );
        line.trim_end().to_owned()
    }
}

/// The status of an agent in a simulation. `None`: the agent does not exist.
pub fn view_of(cluster: &SimulatedCluster, agent: &AgentKey, now: Timestamp) -> Option<AgentView> {
    Some(AgentView::of_cluster(&*cluster.live(&ObjectKey::agent(agent))?, &cluster.all_objects(), now))
}

/// What the status of an agent says about its last rollout, or the one in progress.
pub(crate) fn message_of(cluster: &SimulatedCluster, agent: &AgentKey) -> String {
    let live = cluster.live(&ObjectKey::agent(agent));
    live.and_then(|live| live.text("/status/rollout/message").map(str::to_owned)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_has_a_dot_that_is_filled_once_it_is_available() {
        let render =
            |wanted, available| VersionPods { version: "1.0.0".to_owned(), wanted, available }.render(str::to_owned);
        assert_eq!(render(4, 3), "1.0.0 ●●●○   ");
        assert_eq!(render(0, 2), "1.0.0 ●●     ");
        assert_eq!(render(0, 0), "             ");
        assert_eq!(render(40, 8), "1.0.0 8/40   ");
    }
}

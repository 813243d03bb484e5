//! The agents in the cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::try_join_all;

use crate::cli::common::connect::{cluster_failure, connection, with_cluster_timeout};
use crate::cli::common::daemons::SerinStates;
use crate::cli::common::selection::Selection;
use crate::cli::exit::Failure;
use crate::cli::status::Shown;
use serin_api::deploy_tool::{ProblemState, ToolStatus, VersionParts};
use serin_api::names::TRACK_LABEL;
use serin_api::workload::{followed_deployment, workload_kind};
use serin_base::chain::Chain;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::api_server::{ApiServer, ApiServerOptions};
use serin_cluster::{Cluster, ClusterError, ClusterReader as _};
use serin_controller::reconcile::follow::live::applier_of;
use serin_controller::settings::{Environment, GivenSettings};
use serin_controller::status_reader::read_transcripts;
use serin_engine::RouterKind;
use serin_io::clock::{Clock, SystemClock};
use serin_measure::open_connections;
use serin_report::view::{AgentView, agent_views};
use serin_report::{AgentPods, restarted_pods};
use serin_workload::AgentSide;

/// The metrics port of a facade.
const METRICS_PORT: u16 = 8081;

/// The selected agents.
pub(super) struct LiveAgents {
    pub(super) shown: Shown,
    /// What else is wrong, or cannot be read.
    pub(super) warnings: Vec<String>,
    /// The pods that have restarted, and why. Only read for a single agent.
    pub(super) restarts: Vec<(String, String)>,
}

impl LiveAgents {
    /// Connects to the API server and reads the objects once.
    pub(super) async fn read(
        given: &GivenSettings,
        environment: &Environment,
        selection: &Selection,
    ) -> Result<Self, Failure> {
        with_cluster_timeout(async {
            let connection = connection(given, environment);
            let connect = |options| ApiServer::connect(&connection, options);
            let server = connect(ApiServerOptions::watching(Vec::new())).await.map_err(Failure::unavailable)?;
            let serin = SerinStates::read(&server, selection).await;
            let options = ApiServerOptions { namespaces: serin.namespaces(), ..ApiServerOptions::watching(Vec::new()) };
            let server = connect(options).await.map_err(Failure::unavailable)?;
            let mut agents = Self::list(&server, selection, &serin).await?;
            if let Shown::Agent(view) = &mut agents.shown
                && let (Some(counts), AgentKey { namespace, name }) = (&mut view.pods, &view.status.agent)
                && let Ok(Some(live)) = server.get(&ObjectKey::agent(&view.status.agent)).await
                && view.status.mode().runs_pods()
                && let Ok(pods) =
                    server.list_labelled(&Kind::POD, Some(namespace), (workload_kind(&live).pod_label(), name)).await
            {
                count_connections(&server, &pods, counts).await;
                agents.restarts = restarted_pods(&pods, SystemClock.now());
            }
            Ok(agents)
        })
        .await
    }

    pub(super) async fn list(
        cluster: &dyn Cluster,
        selection: &Selection,
        serin: &SerinStates,
    ) -> Result<Self, Failure> {
        let namespace = selection.namespace.as_deref();
        let agents = cluster.list(&Kind::AGENT_RUNTIME, namespace).await.map_err(cluster_failure)?;
        let mut objects = cluster.list(&Kind::DEPLOYMENT, namespace).await.map_err(cluster_failure)?;
        // Without routes and Services, the weight follows from the pods.
        for kind in RouterKind::of_routes().chain([Kind::SERVICE]) {
            objects.extend(match cluster.list(&kind, namespace).await {
                Err(ClusterError::NotServed { .. } | ClusterError::Forbidden { .. }) => Vec::new(),
                listed => listed.map_err(cluster_failure)?,
            });
        }
        // Read the state last. Serin writes it first, so the traffic that was read is never ahead
        // of the step.
        objects.extend(match cluster.list(&Kind::AGENT_ROLLOUT, namespace).await {
            // Without this CRD, no rollout starts, and the status of the agents says so.
            Err(ClusterError::NotServed { .. }) => Vec::new(),
            listed => listed.map_err(cluster_failure)?,
        });
        let keys: Vec<AgentKey> = agents.iter().map(|agent| agent.agent_key()).collect();
        let mut missing = serin.missing_agents(&keys);
        missing.retain(|status| selection.has_namespace_of(&status.agent));
        let selected =
            selection.find(&keys.iter().chain(missing.iter().map(|status| &status.agent)).collect::<Vec<_>>())?;
        let (now, mut warnings) = (SystemClock.now(), serin.warnings(selection));
        let Some(selected) = selected else {
            let mut views = agent_views(&agents, &objects, now);
            views.iter_mut().for_each(|view| view.add_failure(serin.problem_of(&view.status.agent)));
            views.extend(missing.iter().map(AgentView::of_branch));
            views.retain(|view| selection.has_labels_of(&view.status));
            views.sort_by(|a, b| a.status.agent.cmp(&b.status.agent));
            return Ok(Self { shown: Shown::List(views), warnings, restarts: Vec::new() });
        };
        if let Some(status) = missing.iter().find(|status| status.agent == *selected) {
            return Ok(Self {
                shown: Shown::Agent(Box::new(AgentView::of_branch(status))),
                warnings,
                restarts: Vec::new(),
            });
        }
        let agent = keys.iter().position(|key| key == selected).map(|index| &agents[index]);
        let agent = agent.expect("it is live or missing");
        let mut view = AgentView::of_cluster(agent, &objects, now);
        view.add_failure(serin.problem_of(selected));
        if view.status.deploy_record().is_some_and(|record| record.delivery.problem.is_none()) {
            warnings.extend(error_of_tool(cluster, agent).await);
        }
        match read_transcripts(cluster, selected).await {
            Ok(transcripts) => view.add_transcripts(&transcripts),
            Err(why) if view.status.current_rejection().is_some() => warnings.push(why),
            Err(_) => {}
        }
        if view.pods.is_some_and(|pods| pods.total().ready < pods.total().wanted) {
            let label = (workload_kind(agent).pod_label(), agent.name());
            match cluster.list_labelled(&Kind::POD, Some(agent.namespace()), label).await {
                Ok(pods) => view.add_pods(agent, &pods),
                Err(error) => warnings.push(Chain(&error).to_string()),
            }
        }
        Ok(Self { shown: Shown::Agent(Box::new(view)), warnings, restarts: Vec::new() })
    }
}

/// The agent does not show an error that a commit outside of its `revertPaths` has caused.
async fn error_of_tool(cluster: &dyn Cluster, agent: &Object) -> Option<String> {
    let key = followed_deployment(agent)?;
    let workload = cluster.get(&key).await.ok()??;
    let tool = applier_of(cluster, &workload, &[]).await?;
    let parts = VersionParts { deployment: key, config_maps: BTreeSet::new(), has_hook: false };
    let error = ToolStatus(&tool).position(&parts).error?;
    let what = match error.state {
        ProblemState::Paused => return None,
        ProblemState::Retrying | ProblemState::Overdue => "has not finished deploying",
        ProblemState::Failed => "has failed to deploy",
    };
    Some(format!("{} {what} ({}); `kubectl describe` shows its error", tool.key(), error.reason))
}

/// Adds the open connections of each version, if the user may read the metrics of its pods.
async fn count_connections(server: &ApiServer, pods: &[Arc<Object>], counts: &mut AgentPods) {
    for (side, counts) in [(AgentSide::Stable, &mut counts.stable), (AgentSide::Candidate, &mut counts.candidate)] {
        let of_side = pods.iter().filter(|pod| pod.label(TRACK_LABEL) == Some(side.label()));
        let open = try_join_all(of_side.map(|pod| connections_of(server, pod))).await;
        if let (Some(counts), Ok(open)) = (counts, open) {
            counts.connections = Some(open.into_iter().sum());
        }
    }
}

async fn connections_of(server: &ApiServer, pod: &Object) -> Result<u64, ClusterError> {
    let metrics = server.pod_metrics(pod, METRICS_PORT).await?;
    // The metric is a whole number.
    Ok(open_connections(&metrics) as u64)
}

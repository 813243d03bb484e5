//! An agent that a command reads or changes in the cluster, without git.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use crate::cli::common::connect::{cluster_failure, connect, connection, with_cluster_timeout};
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::common::selection::Selection;
use crate::cli::exit::{ExitStatus, Failure, not_found};
use crate::cli::output::print_note;
use serin_api::workload::deployment_keys;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, MergePatch, Object, ObjectKey, Part};
use serin_cluster::api_server::ApiServer;
use serin_cluster::{Cluster as _, ClusterError, ClusterReader as _};
use serin_controller::settings::{Environment, GivenSettings};
use serin_engine::RolloutState;
use serin_io::clock::{Clock as _, SystemClock};
use serin_report::status::AgentStatus;
use serin_report::view::AgentView;

/// How long Serin gets to react to an annotation.
const REACTION_TIME: Duration = Duration::from_secs(15);
/// After this time, the command warns that Serin may not be running.
const USUAL_REACTION_TIME: Duration = Duration::from_secs(3);
const INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct SwitchedAgent {
    pub(crate) key: AgentKey,
    pub(crate) server: ApiServer,
}

impl SwitchedAgent {
    /// Finds the selected agent, and runs a command for it.
    pub(crate) fn run(
        selection: &Selection,
        (given, environment): (&GivenSettings, &Environment),
        command: impl AsyncFnOnce(Self) -> Result<ExitStatus, Failure>,
    ) -> Result<ExitStatus, Failure> {
        let find = async {
            let server = connect(&connection(given, environment)).await?;
            // With a namespace, the permission to get this one agent is enough.
            if let Some((namespace, name)) = selection.namespace.as_ref().zip(selection.name.as_ref()) {
                return Ok(Self { key: AgentKey::new(namespace, name), server });
            }
            let keys = server
                .keys(&Kind::AGENT_RUNTIME, None)
                .await
                .map_err(|it| cluster_failure(it).hint("name the namespace with -n"))?;
            let agents = Vec::from_iter(keys.iter().filter_map(ObjectKey::as_agent));
            let key = selection.find(&Vec::from_iter(&agents))?.expect("the selection names an agent").clone();
            Ok(Self { key, server })
        };
        let runtime = single_thread_runtime()?;
        runtime.block_on(async { command(with_cluster_timeout(find).await?).await })
    }

    pub(crate) async fn get(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, Failure> {
        with_cluster_timeout(async { self.server.get(key).await.map_err(cluster_failure) }).await
    }

    pub(crate) async fn object(&self) -> Result<Arc<Object>, Failure> {
        self.get(&ObjectKey::agent(&self.key))
            .await?
            .ok_or_else(|| not_found(format!("agent \"{}\" not found", self.key)))
    }

    pub(crate) async fn status(&self) -> Result<AgentStatus, Failure> {
        let state = self.get(&ObjectKey::agent_rollout(&self.key)).await?;
        let agent = self.object().await?;
        RolloutState::read(&agent, state.as_deref()).map_err(Failure::unavailable)?;
        Ok(AgentView::of_cluster(&agent, state.as_slice(), SystemClock.now()).status)
    }

    /// Whether only the candidate has an available pod. `false` if the user may not read that.
    pub(crate) async fn depends_on_candidate(&self) -> bool {
        let Ok([stable, candidate]) = self.object().await.map(|agent| deployment_keys(&agent)) else { return false };
        let pods = async |key| {
            self.get(&key).await.ok().flatten().and_then(|it| it.integer("/status/availableReplicas")).unwrap_or(0)
        };
        pods(stable).await == 0 && pods(candidate).await > 0
    }

    /// Sets annotations, and waits until the status shows that Serin `has_reacted`.
    /// `until_then` completes the warning "until Serin reacts, ...".
    pub(crate) async fn switch(
        &self,
        annotations: Value,
        until_then: &str,
        has_reacted: impl Fn(&AgentStatus) -> bool,
    ) -> Result<AgentStatus, Failure> {
        with_cluster_timeout(async {
            let patch = json!({"metadata": {"annotations": annotations}});
            while let Some(patch) = MergePatch::of(&*self.object().await?, Part::Main, patch.clone()) {
                match self.server.patch(&patch).await {
                    Err(ClusterError::Conflict { .. }) => {}
                    answer => return answer.map(drop).map_err(cluster_failure),
                }
            }
            Ok(())
        })
        .await?;
        let hint = format!("until Serin reacts, {until_then}; see \"Serin is not running\" in docs/guides/runbook.md");
        let (started, mut has_warned) = (tokio::time::Instant::now(), false);
        while started.elapsed() < REACTION_TIME {
            let status = self.status().await?;
            if has_reacted(&status) {
                return Ok(status);
            }
            if !has_warned && started.elapsed() > USUAL_REACTION_TIME {
                print_note(&format!("warning: no reaction yet; {hint}"));
                has_warned = true;
            }
            tokio::time::sleep(INTERVAL).await;
        }
        let why = format!("the annotation is changed, but Serin has not reacted within {}s", REACTION_TIME.as_secs());
        Err(Failure::message(ExitStatus::Unavailable, why).hint(&hint))
    }
}

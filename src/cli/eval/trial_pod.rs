//! Creates, awaits and deletes the temporary pod of `serin eval --rendered`.

use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};

use super::trial_plan::{LIFETIME, TrialPlan, without_scheduling_gate};
use crate::cli::common::app_pod::AppPod;
use crate::cli::common::connect::cluster_failure;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::print_note;
use serin_api::inherited::with_app_metadata;
use serin_api::names::EVAL_LABEL;
use serin_api::pods::{created, has_broken_container, has_ended, is_unready, unready_containers, why_failing};
use serin_api::workload::main_container;
use serin_base::object::{Kind, Object};
use serin_base::text::one_line;
use serin_cluster::api_server::ApiServer;
use serin_cluster::{Cluster as _, ClusterError, ClusterReader as _};
use serin_io::clock::{Clock as _, SystemClock};

const POLL: Duration = Duration::from_millis(500);

/// The kubelet retries a failed pull or mount within this time.
const RETRY_TIME: Duration = Duration::from_secs(20);

/// Longer than the default grace period of a pod.
const DELETION_WAIT: Duration = Duration::from_secs(45);

const LOG_LINES: u32 = 20;

pub(super) struct TrialPod<'a> {
    pub(super) cluster: &'a ApiServer,
    pub(super) plan: &'a TrialPlan,
}

impl TrialPod<'_> {
    /// Deletes the pods that killed commands have left. Garbage collection deletes the copies.
    pub(super) async fn delete_expired(&self) -> Result<(), ClusterError> {
        for pod in self.cluster.list_labelled(&Kind::POD, Some(self.plan.pod.namespace()), EVAL_LABEL).await? {
            // A pod that was never scheduled does not reach its deadline.
            let is_expired = has_ended(&pod) || SystemClock.now().duration_since(created(&pod)) > LIFETIME * 2;
            if is_expired && let Some(uid) = pod.uid() {
                self.cluster.delete(&pod.key(), &uid).await?;
                print_note(&format!("deleted the expired pod {}", pod.name()));
            }
        }
        Ok(())
    }

    pub(super) async fn create(&self) -> Result<(), ClusterError> {
        let pod = self.cluster.post(&self.plan.pod).await?;
        print_note(&format!("created pod {}", pod.name()));
        let owner = json!([{"apiVersion": "v1", "kind": "Pod", "name": pod.name(), "uid": pod.text("/metadata/uid")}]);
        for (mut copy, original) in self.plan.copies.iter().cloned().zip(&self.plan.originals) {
            copy.set(&["metadata", "ownerReferences"], owner.clone());
            match self.cluster.post(&copy).await {
                Err(error) if error.is_denial() => self.cluster.post(&with_app_metadata(copy, original)).await?,
                answer => answer?,
            };
        }
        self.cluster.merge(&pod.key(), &without_scheduling_gate(&pod)).await
    }

    /// Waits until the pod responds. Without a probe, it is ready before it listens.
    pub(super) async fn started(&self) -> Result<AppPod, Failure> {
        let start = Instant::now();
        let mut broken_since = None;
        let mut shown = String::new();
        loop {
            let pod = self.cluster.get(&self.plan.pod.key()).await.map_err(cluster_failure)?;
            let pod =
                pod.ok_or_else(|| Failure::message(ExitStatus::Unavailable, "the pod was deleted before it started"))?;
            let state = match AppPod::new(self.cluster, &self.plan.agent, &pod, self.plan.port) {
                Some(app) if !is_unready(&pod) => match app.server.knock().await {
                    Ok(()) => return Ok(app),
                    Err(why) => format!("port {} does not respond: {why}", self.plan.port),
                },
                _ => describe(&pod),
            };
            broken_since = has_broken_container(&pod).then(|| broken_since.unwrap_or_else(Instant::now));
            let keeps_crashing = unready_containers(&pod).any(|container| container["restartCount"].as_u64() > Some(1));
            let is_broken =
                keeps_crashing || has_ended(&pod) || broken_since.is_some_and(|since| since.elapsed() > RETRY_TIME);
            if is_broken || start.elapsed() > self.plan.start_limit.unsigned_abs() {
                let message = format!("the pod did not start: {state}{}", self.last_log_lines(&pod).await);
                return Err(Failure::message(ExitStatus::Unavailable, message));
            }
            if state != shown {
                print_note(&format!("waiting for the pod: {state}"));
                shown = state;
            }
            sleep(POLL).await;
        }
    }

    async fn last_log_lines(&self, pod: &Object) -> String {
        let main = format!("{}/name", main_container(&json!({"spec": pod.spec()})));
        let unready = unready_containers(pod).find_map(|container| container["name"].as_str());
        let container = unready.or(pod.text(&main)).unwrap_or_default();
        match self.cluster.pod_log(pod, container, LOG_LINES).await {
            Ok(log) if !log.trim().is_empty() => {
                format!("\nlast log lines of container {container}:\n{}", log.trim_end())
            }
            // A container that has never run has no log.
            Ok(_) | Err(_) => String::new(),
        }
    }

    /// Deletes whatever exists, because a request that has failed may still have created it.
    /// Returns whether anything existed.
    pub(super) async fn delete(&self) -> Result<bool, ClusterError> {
        let mut has_deleted = false;
        for key in [&self.plan.pod].into_iter().chain(&self.plan.copies).map(Object::key) {
            if let Some(uid) = self.cluster.get(&key).await?.and_then(|live| live.uid()) {
                self.cluster.delete(&key, &uid).await?;
                has_deleted = true;
            }
        }
        Ok(has_deleted)
    }

    pub(super) async fn terminated(&self) {
        let start = Instant::now();
        while start.elapsed() < DELETION_WAIT && matches!(self.cluster.get(&self.plan.pod.key()).await, Ok(Some(_))) {
            sleep(POLL).await;
        }
    }
}

/// Why the containers of a pod are not ready.
fn describe(pod: &Object) -> String {
    let own_status = pod.at("/status").filter(|status| status["reason"].is_string());
    let failing = why_failing(pod).filter(|state| state["reason"] != "SchedulingGated");
    let Some(state) = own_status.or(failing) else {
        let is_running = pod.text("/status/phase") == Some("Running");
        return if is_running { "its probes have not passed" } else { "its containers are being created" }.to_owned();
    };
    let reason = state["reason"].as_str().unwrap_or("Error");
    match (state["message"].as_str(), state["exitCode"].as_i64()) {
        (Some(message), _) => format!("{reason}: {}", one_line(message)),
        (None, Some(code)) => format!("{reason}: a container has ended with exit code {code}"),
        (None, None) => reason.to_owned(),
    }
}

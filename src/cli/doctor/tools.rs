//! Whether Serin can read Flux and Argo CD, and whether their hooks do harm. No such check fails.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::SignedDuration;

use super::report::DoctorCheck;
use serin_api::deploy_tool::{DeployTool, ToolStatus, VerdictSetup, asks_for_verdict};
use serin_api::names::REVISION_ANNOTATION;
use serin_api::workload::followed_deployment;
use serin_api::{AgentRuntime, Pause, Step};
use serin_base::object::{Kind, Object};
use serin_cluster::ClusterReader;
use serin_controller::reconcile::follow::live::applier_of;

const CHECK: &str = "tool settings";

pub(super) async fn check(
    cluster: &dyn ClusterReader,
    agents: &[Arc<Object>],
    tool_namespaces: &[String],
) -> Vec<DoctorCheck> {
    let mut by_namespace = BTreeMap::<&str, Vec<&Object>>::new();
    for agent in agents.iter().filter(|agent| followed_deployment(agent).is_some()) {
        by_namespace.entry(agent.namespace()).or_default().push(agent);
    }
    let mut checks = Vec::new();
    for (namespace, agents) in by_namespace {
        // The check of the permissions reports what cannot be listed.
        let list = async |kind: Kind| cluster.list(&kind, Some(namespace)).await.unwrap_or_default();
        let deployments = list(Kind::DEPLOYMENT).await;
        let pods = list(Kind::POD).await;
        let services = list(Kind::SERVICE).await;
        let budgets = list(Kind::POD_DISRUPTION_BUDGET).await;
        for agent in agents {
            let Some(deployment) = deployments.iter().find(|found| found.name() == agent.name()) else { continue };
            let release = applier_of(cluster, deployment, tool_namespaces).await;
            if release.is_none() {
                checks.extend(unreadable(deployment));
            }
            let setup = VerdictSetup {
                release: release.as_deref().map(ToolStatus),
                pods: &Vec::from_iter(pods.iter().filter(|pod| asks_for_verdict(pod, agent.name())).cloned()),
                services: &services,
                budgets: &budgets,
                pauses: &timed_pauses(agent),
            };
            for setting in setup.harmful_settings() {
                let message = format!("{}: {}", agent.agent_key(), setting.message);
                checks.push(DoctorCheck::unknown(CHECK, message, setting.hint));
            }
        }
    }
    checks
}

fn timed_pauses(agent: &Object) -> Vec<SignedDuration> {
    let rollout = AgentRuntime::read(agent).ok().and_then(|spec| spec.rollout);
    let steps = rollout.into_iter().flat_map(|rollout| rollout.steps);
    steps.filter_map(|step| if let Step::Pause(Pause::For(time)) = step { Some(time) } else { None }).collect()
}

fn unreadable(deployment: &Object) -> Option<DoctorCheck> {
    if deployment.annotation(REVISION_ANNOTATION).is_some() {
        return None;
    }
    let key = DeployTool::of(deployment)?.into_keys().pop()?;
    let message = format!("{}: cannot read {} {:?}", deployment.agent_key(), key.kind.kind, key.name);
    let hint = "add its namespace to `toolNamespaces` of the source, and upgrade Serin; \
                if it is in another cluster, see \"The deployed commit\" in docs/reference/deployment-tools.md";
    Some(DoctorCheck::unknown(CHECK, message, hint))
}

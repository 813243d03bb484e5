//! Whether Serin can hold the test conversations of the agents in the cluster. The check itself
//! holds no conversation.

use std::sync::Arc;

use futures::future::OptionFuture;
use futures::{StreamExt as _, stream};

use super::report::DoctorCheck;
use serin_api::analysis::conversation::{ConversationQuery, Pricing};
use serin_api::analysis::placeholders::BuiltInArguments;
use serin_api::pods::is_unready;
use serin_api::waiver::WaivedTests;
use serin_api::workload::{service_hosts, tested_workload};
use serin_base::chain::Chain;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::ClusterReader;
use serin_controller::reconcile::agent::access::AgentAccess;
use serin_controller::settings::Environment;
use serin_engine::rules::conversations::queries_of;
use serin_io::forwarding::PortForwarder;
use serin_measure::conversation::Responder;
use serin_measure::{FinishedConversations, HttpMetricSource, MeasurementAccess as _, MetadataServices, conversation};
use serin_measurement::request::{ConversationPurpose, ConversationRequest};
use serin_workload::AgentSide;

const CHECK: &str = "conversations";

/// How many agents are checked at the same time. A pod behind a NetworkPolicy takes ten seconds.
const CONCURRENT_AGENTS: usize = 32;

const FORWARDING_HINT: &str = "try `kubectl port-forward` to the same pod and port";

/// What a request to a pod of stable has shown.
enum PodResponse {
    Received(Responder),
    NoReadyPod,
    /// Why a ready pod gives no response.
    Missing(String),
}

/// One check for each metric with conversations of each agent. Other checks report what cannot be
/// listed.
pub(super) async fn check(
    cluster: &dyn ClusterReader,
    namespaces: &[Option<&str>],
    agents: &[Arc<Object>],
    forwarder: Option<Arc<dyn PortForwarder>>,
) -> Vec<DoctorCheck> {
    let mut templates = Vec::new();
    for namespace in namespaces {
        templates.extend(cluster.list(&Kind::ROLLOUT_ANALYSIS, *namespace).await.unwrap_or_default());
    }
    templates.retain(|template| ConversationQuery::is_in(template));
    let mut found = Vec::new();
    for agent in agents {
        let template =
            |name: &str| templates.iter().find(|it| it.namespace() == agent.namespace() && it.name() == name).cloned();
        let queries = queries_of(agent, template, BuiltInArguments::with_any_versions(&agent.agent_key()));
        found.extend(queries.into_iter().map(|query| (Arc::clone(agent), query)));
    }
    let mut source = HttpMetricSource::new(MetadataServices::Refused);
    let forwards_ports = forwarder.is_some();
    if let Some(forwarder) = forwarder {
        source = source.with_forwarder(forwarder);
    }
    let source = &source;
    let checks = stream::iter(found).map(|(agent, query)| async move {
        let name = agent.agent_key();
        match examine(cluster, source, &agent, query).await {
            Ok(PodResponse::Received(Responder::MeshPolicy)) => {
                // The policy may allow the method and the path of the tests.
                let message = format!("{name}: an AuthorizationPolicy denies `HEAD /`, so it may deny the tests too");
                DoctorCheck::unknown(CHECK, message, conversation::BLOCKED_HINT)
            }
            Ok(PodResponse::Received(Responder::Agent)) => {
                DoctorCheck::ok(CHECK, format!("{name}: the tests are valid, and a pod responds"))
            }
            Ok(PodResponse::NoReadyPod) => {
                let message = format!("{name}: the tests are valid, but no pod is ready");
                DoctorCheck::unknown(CHECK, message, format!("`serin status {name}` shows why"))
            }
            Ok(PodResponse::Missing(why)) if forwards_ports => {
                DoctorCheck::failed(CHECK, format!("{name}: {why}"), FORWARDING_HINT)
            }
            Ok(PodResponse::Missing(why)) if Environment::of_process().pod_namespace.is_none() => {
                DoctorCheck::unknown(CHECK, format!("{name}: {why}"), "run `serin doctor` in the pod of Serin")
            }
            Ok(PodResponse::Missing(why)) => {
                DoctorCheck::failed(CHECK, format!("{name}: {why}"), conversation::BLOCKED_HINT)
            }
            Err(why) => {
                DoctorCheck::failed(CHECK, format!("{name}: {why}"), "its rollouts would wait at this analysis")
            }
        }
    });
    let mut checks: Vec<DoctorCheck> = checks.buffered(CONCURRENT_AGENTS).collect().await;
    checks.dedup();
    checks
}

/// See [`conversation::check`].
async fn examine(
    cluster: &dyn ClusterReader,
    source: &HttpMetricSource,
    live: &Object,
    query: ConversationQuery,
) -> Result<PodResponse, String> {
    let agent = live.agent_key();
    let get = async |key: ObjectKey| {
        cluster.get(&key).await.map_err(|error| Chain(&error).to_string())?.ok_or_else(|| format!("{key} not found"))
    };
    let get_any = async |key: Option<ObjectKey>| OptionFuture::from(key.map(&get)).await.transpose();
    let pricing = async { Pricing::read(&*get(Pricing::provider_of(live)?).await?) }.await;
    let request = ConversationRequest {
        suspect: None,
        control_cases: None,
        service_hosts: service_hosts(live),
        tested_workload: tested_workload(live),
        prices: [pricing.clone(), pricing],
        protocol: query.protocol_of(live)?,
        config_map: get_any(query.config_map(&agent.namespace)).await?,
        judge: get_any(query.judge_provider(&agent.namespace)).await?,
        known_failures: None,
        known_cases: None,
        waived: WaivedTests::default(),
        kept_parts: None,
        logs: None,
        remembered: None,
        draws: None,
        verdict: None,
        overdue_before: None,
        stable_prompt: None,
        is_paired: false,
        has_users: true,
        is_stable_optional: false,
        purpose: ConversationPurpose::Candidate,
        agent: agent.clone(),
        query,
    };
    let access = AgentAccess { cluster, agent: &agent, finished: &FinishedConversations::default() };
    let why = match conversation::check(source, &request, &access).await? {
        Ok(responder) => return Ok(PodResponse::Received(responder)),
        Err(why) => why,
    };
    let has_ready_pod =
        access.pods(AgentSide::Stable).await?.iter().any(|pod| !pod.is_terminating() && !is_unready(pod));
    Ok(if has_ready_pod { PodResponse::Missing(why) } else { PodResponse::NoReadyPod })
}

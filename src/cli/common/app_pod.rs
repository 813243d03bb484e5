//! Reaches a pod of the user's app through port forwarding, with the user's own permissions.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::cli::common::connect::cluster_failure;
use crate::cli::exit::{ExitStatus, Failure, not_found};
use serin_api::analysis::provider_text::parse_url;
use serin_api::pods::owns_pod;
use serin_api::workload::{
    STABLE_SUFFIX, Workload, followed_deployment, pod_source, referenced_kind, service_hosts, service_name,
};
use serin_base::object::{Kind, Object, ObjectKey, items};
use serin_cluster::ClusterReader as _;
use serin_cluster::api_server::{AccessRight, ApiServer};
use serin_measure::conversation::AgentServer;
use serin_measure::port_forward::ForwardedPort;

/// Verbs and resources. A WebSocket needs `get`, and on newer API servers `create` too.
pub(crate) const FORWARDING_RIGHTS: [(&str, &str); 3] =
    [("list", "pods"), ("create", "pods/portforward"), ("get", "pods/portforward")];

/// A running pod, and the port on which it serves.
pub(crate) struct AppPod {
    pub(crate) name: String,
    pub(crate) server: AgentServer,
    pub(crate) object: Arc<Object>,
}

impl AppPod {
    pub(crate) fn new(cluster: &ApiServer, agent: &Object, pod: &Object, port: u64) -> Option<Self> {
        let port = u16::try_from(port).ok()?;
        // The app gets the same `Host` header as in a rollout.
        let address = SocketAddr::new(pod.text("/status/podIP")?.parse().ok()?, port);
        let forwarded = ForwardedPort::for_user(Arc::new(cluster.clone()), pod, port);
        let server = AgentServer::new(parse_url(&format!("http://{address}")).ok()?, Some(forwarded));
        let server = server.with_hosts(pod, &service_hosts(agent));
        Some(Self { name: pod.name().to_owned(), server, object: Arc::new(pod.clone()) })
    }

    /// A pod that serves the users of an `agent`, which has its Deployment in `spec.workload`.
    pub(crate) async fn find(cluster: &ApiServer, agent: &Object) -> Result<Self, Failure> {
        let pods = cluster.list(&Kind::POD, Some(agent.namespace())).await.map_err(cluster_failure)?;
        let service = cluster.get(&service_key_of(agent)).await.map_err(cluster_failure)?;
        let find = || {
            let pod = serving_pod(agent, &pods)?;
            let workload = pod_source(agent).template()?;
            let port = service.and_then(|service| live_port(&service, workload, pod)).or(workload.target_port())?;
            Self::new(cluster, agent, pod, port)
        };
        let kind = referenced_kind(agent).kind;
        find().ok_or_else(|| not_found(format!("no ready pod of a {kind} \"{}\" found", agent.agent_key())))
    }
}

fn service_key_of(agent: &Object) -> ObjectKey {
    ObjectKey::new(Kind::SERVICE, agent.namespace(), service_name(agent))
}

/// A ready pod of Serin's stable Deployment, or else of the app's own.
fn serving_pod<'a>(agent: &Object, pods: &'a [Arc<Object>]) -> Option<&'a Object> {
    let is_ready =
        |pod: &&Object| !pod.is_terminating() && pod.condition("Ready").is_some_and(|ready| ready["status"] == "True");
    let deployment = |name: &str| ObjectKey::new(Kind::DEPLOYMENT, agent.namespace(), name);
    let own = followed_deployment(agent).unwrap_or_else(|| deployment(agent.name()));
    [deployment(&format!("{}{STABLE_SUFFIX}", agent.name())), own]
        .iter()
        .find_map(|workload| pods.iter().map(AsRef::as_ref).filter(is_ready).find(|pod| owns_pod(workload, pod)))
}

/// The port of the `pod` behind the live `service`. A new version can listen on another one.
fn live_port(service: &Object, workload: Workload<'_>, pod: &Object) -> Option<u64> {
    let ports = &service.spec()["ports"];
    let number = workload.port()?;
    let target = &items(ports).find(|port| port["port"] == number).unwrap_or(&ports[0])["targetPort"];
    let mut declared = items(&pod.spec()["containers"]).flat_map(|container| items(&container["ports"]));
    target.as_u64().or_else(|| declared.find(|port| port["name"] == *target)?["containerPort"].as_u64())
}

/// Fails with all the permissions that the user lacks among these verbs and core resources.
pub(crate) async fn require_rights(
    cluster: &ApiServer,
    namespace: &str,
    needed: &[(&str, &str)],
) -> Result<(), Failure> {
    let mut missing = Vec::new();
    for (verb, resource) in needed {
        let right = AccessRight {
            namespace: Some(namespace.to_owned()),
            group: String::new(),
            resource: (*resource).to_owned(),
            name: None,
            verb: (*verb).to_owned(),
        };
        if !cluster.allows(&right).await.map_err(cluster_failure)? {
            missing.push(format!("{verb} {resource}"));
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    Err(Failure::message(
        ExitStatus::Unavailable,
        format!("you lack these permissions in namespace {namespace:?}: {}", missing.join(", ")),
    ))
}

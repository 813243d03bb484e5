//! Sends HTTP requests to a pod through the API server instead of the pod network.
//!
//! The container runtime connects from inside the pod, so no mesh or NetworkPolicy applies. Serin
//! opens no local port for that, which other processes could use.
//!
//! Sandboxes such as gVisor and Kata have their own network stack, which refuses forwarding.
//! A RuntimeClass need not be a sandbox, so Serin tries forwarding first.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use reqwest::header::{ACCEPT, CONTENT_TYPE, HOST, HeaderValue, LOCATION, USER_AGENT};
use reqwest::{Body, Method, Request, Response, ResponseBuilderExt as _, Url};
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, copy, duplex, split};
use tokio::net::TcpStream;
use tokio::time::timeout;
use url::Position;

use super::access::pod_address;
use serin_api::names::{PORT_ANNOTATION, WORKLOAD_LABEL};
use serin_api::pods::owns_pod;
use serin_api::workload::agent_of_pod;
use serin_base::object::{Object, ObjectKey, items};
use serin_io::forwarding::{PodConnection, PortForwarder};
use serin_io::http::{AGENT, check_redirect};

/// How long the API server and the kubelet may take to accept a connection.
pub(super) const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to wait for an error after the data stream closes. Errors use a separate channel.
const ERROR_WAIT: Duration = Duration::from_millis(20);

const BUFFER_BYTES: usize = 64 * 1024;

/// A port of a pod that Serin may reach through the API server.
#[derive(Clone)]
pub struct ForwardedPort {
    forwarder: Arc<dyn PortForwarder>,
    pod: ObjectKey,
    port: u16,
    runtime_class: Option<String>,
    /// Where to connect if a pod with a RuntimeClass refuses the forwarded connection.
    fallback: Option<IpAddr>,
    /// Such an app may listen only on the address of its pod.
    is_tested_in_place: bool,
}

/// What has ended a connection early. HTTP sees only that it has ended.
#[derive(Clone)]
pub(super) enum ConnectionFault {
    /// Nothing listens on the port, so the app has not received the request.
    Refused,
    /// The network or a policy has not let the request through.
    Blocked,
    /// For example, the app has reset the connection.
    OfPod(String),
    /// The API server or the kubelet has failed, which says nothing about the agent.
    OfCluster(String),
}

/// The fault of the last connection of a conversation.
pub(super) type LastFault = Arc<Mutex<Option<ConnectionFault>>>;

impl ForwardedPort {
    /// Any port, for a command that has only the permissions of its user. It has no fallback,
    /// because the pod's address can belong to another host in the user's network.
    pub fn for_user(forwarder: Arc<dyn PortForwarder>, pod: &Object, port: u16) -> Self {
        let runtime_class = pod.text("/spec/runtimeClassName").map(str::to_owned);
        Self { forwarder, pod: pod.key(), port, runtime_class, fallback: None, is_tested_in_place: false }
    }

    /// `None`: the port must not be forwarded, so only the address of the pod leads to it.
    pub(super) fn of(forwarder: Option<&Arc<dyn PortForwarder>>, pod: &Object, port: u16) -> Option<Self> {
        let forwarder = Arc::clone(forwarder?);
        (is_of_own_deployment(pod) && declares(pod, port) && !uses_host_network(pod))
            .then(|| Self { fallback: pod_address(pod), ..Self::for_user(forwarder, pod, port) })
    }

    /// Like [`Self::of`], for a pod of a `workload` that is tested in place.
    pub(super) fn of_tested(
        forwarder: Option<&Arc<dyn PortForwarder>>,
        workload: &ObjectKey,
        pod: &Object,
        port: u16,
    ) -> Option<Self> {
        let forwarder = Arc::clone(forwarder?);
        // The port is the target of the agent's Service.
        (owns_pod(workload, pod) && !uses_host_network(pod)).then(|| Self {
            fallback: pod_address(pod),
            is_tested_in_place: true,
            ..Self::for_user(forwarder, pod, port)
        })
    }

    /// Sends a request, and follows redirects as the other clients do.
    pub(super) async fn execute(&self, mut request: Request, fault: &LastFault) -> Result<Response, String> {
        let mut visited = Vec::new();
        loop {
            let response = self.exchange(request.try_clone().ok_or("the request is invalid")?, fault).await?;
            let location = response.headers().get(LOCATION).and_then(|location| location.to_str().ok());
            let Some(target) = location.and_then(|location| request.url().join(location).ok()) else {
                return Ok(response);
            };
            match response.status().as_u16() {
                301..=303 => {
                    *request.method_mut() = Method::GET;
                    *request.body_mut() = None;
                    request.headers_mut().remove(CONTENT_TYPE);
                }
                307 | 308 => {}
                _ => return Ok(response),
            }
            visited.push(std::mem::replace(request.url_mut(), target));
            check_redirect(&visited, request.url())?;
        }
    }

    /// An app that never responds to this request listens too.
    pub(super) async fn check_listener(&self, url: Url) -> Result<(), String> {
        let fault = LastFault::default();
        let response = timeout(OPEN_TIMEOUT, self.exchange(Request::new(Method::HEAD, url), &fault)).await;
        match response {
            Ok(response) => response.map(drop),
            Err(_) if fault.lock().is_none() => Ok(()),
            Err(_) => Err("port forwarding timed out".to_owned()),
        }
    }

    /// Sends a request, and follows no redirect.
    pub(super) async fn exchange(&self, request: Request, fault: &LastFault) -> Result<Response, String> {
        let error = match send(&request, self.open(fault).await?).await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let found = fault.lock().clone();
        match found {
            Some(ConnectionFault::Refused) => self.after_refusal(&request, fault).await,
            Some(ConnectionFault::OfPod(why) | ConnectionFault::OfCluster(why)) => Err(why),
            Some(ConnectionFault::Blocked) | None => Err(error),
        }
    }

    async fn after_refusal(&self, request: &Request, fault: &LastFault) -> Result<Response, String> {
        let needs_localhost = "for port forwarding, it must listen on localhost too";
        let cause = match &self.runtime_class {
            Some(class) => {
                format!("port forwarding cannot reach gVisor or Kata pods, and its RuntimeClass is {class:?}")
            }
            None if self.is_tested_in_place => needs_localhost.to_owned(),
            None => return Err(format!("connection refused; {needs_localhost}")),
        };
        let Some(address) = self.fallback else {
            return Err(format!("connection refused; {cause}; for such a pod, use --url"));
        };
        let response = match timeout(OPEN_TIMEOUT, TcpStream::connect((address, self.port))).await {
            Ok(Ok(stream)) => {
                *fault.lock() = None;
                send(request, stream).await
            }
            Ok(Err(error)) => Err(error.kind().to_string()),
            Err(_) => Err("timed out".to_owned()),
        };
        response.map_err(|why| format!("{why} at the pod's address; {cause}"))
    }

    async fn open(&self, fault: &LastFault) -> Result<DuplexStream, String> {
        let blame_cluster = |why: &str| {
            let why = format!("port forwarding failed: {why}");
            *fault.lock() = Some(ConnectionFault::OfCluster(why.clone()));
            why
        };
        // Record the timeout in advance, because the conversation's timeout can cancel this call.
        let timed_out = blame_cluster("timed out");
        let opened = timeout(OPEN_TIMEOUT, self.forwarder.forward(&self.pod, self.port)).await;
        let connection = opened.map_err(|_| timed_out)?.map_err(|why| blame_cluster(&why))?;
        *fault.lock() = None;
        let (near, far) = duplex(BUFFER_BYTES);
        tokio::spawn(relay(far, connection, Arc::clone(fault)));
        Ok(near)
    }
}

async fn send(
    request: &Request,
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> Result<Response, String> {
    let with_url = hyper::Response::builder().url(request.url().clone());
    let request = request.try_clone().and_then(for_origin_server).ok_or("the request is invalid")?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(|error| error.to_string())?;
    // Ends when the response is dropped.
    tokio::spawn(connection.with_upgrades());
    let mut response = sender.send_request(request).await.map_err(|error| error.to_string())?;
    response.extensions_mut().extend(with_url.extensions_ref().cloned().unwrap_or_default());
    Ok(response.map(Body::wrap).into())
}

/// Copies the data, and records a fault before the client sees the end of the connection.
async fn relay(client: DuplexStream, connection: PodConnection, fault: LastFault) {
    let (mut from_client, mut to_client) = split(client);
    let (mut from_pod, mut to_pod) = split(connection.data);
    tokio::select! {
        Ok(_) = copy(&mut from_client, &mut to_pod) => return,
        _ = copy(&mut from_pod, &mut to_client) => {}
    }
    let found = match timeout(ERROR_WAIT, connection.error).await {
        // The message of the runtime is long, and has the ID of the sandbox.
        Ok(Some(why)) if why.contains("connection refused") => ConnectionFault::Refused,
        Ok(Some(why)) => ConnectionFault::OfPod(why.rsplit(": ").next().unwrap_or_default().to_owned()),
        Ok(None) => ConnectionFault::OfCluster("port forwarding failed: the connection was lost".to_owned()),
        Err(_) => return,
    };
    *fault.lock() = Some(found);
}

/// The request as it would go to the address of the pod.
fn for_origin_server(request: Request) -> Option<hyper::Request<Body>> {
    let url = request.url().clone();
    let mut request = hyper::Request::try_from(request).ok()?;
    *request.uri_mut() = url[Position::BeforePath..Position::AfterQuery].parse().ok()?;
    for (name, value) in [(HOST, url.authority()), (USER_AGENT, AGENT), (ACCEPT, "*/*")] {
        request.headers_mut().entry(name).or_insert(HeaderValue::from_str(value).ok()?);
    }
    Some(request)
}

/// The loopback interface of such a pod is that of its node.
fn uses_host_network(pod: &Object) -> bool {
    pod.spec()["hostNetwork"] == true
}

/// Checks the owner of a pod, because any pod can have the labels of an agent.
fn is_of_own_deployment(pod: &Object) -> bool {
    let Some((agent, hash)) = agent_of_pod(pod).zip(pod.label("pod-template-hash")) else { return false };
    let replica_sets = ["", "-stable", "-canary"].map(|suffix| format!("{agent}{suffix}-{hash}"));
    pod.texts("/metadata/ownerReferences/*/name").any(|owner| replica_sets.iter().any(|name| name == owner))
}

/// Whether a container declares a port, or the Service of a `workloadRef` targets it. Other ports,
/// such as the admin port of a sidecar, may be meant only for the pod itself.
fn declares(pod: &Object, port: u16) -> bool {
    let mut of_containers = items(&pod.spec()["containers"]).flat_map(|container| items(&container["ports"]));
    let is_target = pod.label(WORKLOAD_LABEL).is_some() && pod.annotation(PORT_ANNOTATION) == Some(&port.to_string());
    is_target || of_containers.any(|declared| declared["containerPort"] == port)
}

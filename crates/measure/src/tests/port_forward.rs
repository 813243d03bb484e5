//! Conversations through a mock of the API server's port forwarding.

use std::sync::Arc;

use async_trait::async_trait;
use futures::future::{pending, ready};
use serde_json::json;
use tokio::io::{copy_bidirectional, duplex};
use tokio::net::TcpStream;

use super::conversation::{Agent, completion, facade, saying};
use super::{Reply, TestServer};
use crate::port_forward::ForwardedPort;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_io::forwarding::{PodConnection, PortForwarder};
use serin_measurement::request::{ConversationPurpose, StableReply};

const CASES: &str = "tests: [{turns: [{message: a}]}]";

/// The ports of these pods choose a fault.
const FORBIDDEN: &str = "pod:1";
const LOST: &str = "pod:2";
const NOT_LISTENING: &str = "pod:3";

struct Kubelet;

#[async_trait]
impl PortForwarder for Kubelet {
    async fn forward(&self, _pod: &ObjectKey, port: u16) -> Result<PodConnection, String> {
        let (data, mut far) = duplex(1024);
        let error = match &*format!("pod:{port}") {
            FORBIDDEN => return Err("forbidden".to_owned()),
            LOST => None,
            NOT_LISTENING => Some("dial tcp4: connect: connection refused".to_owned()),
            _ => {
                let mut server = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
                tokio::spawn(async move { copy_bidirectional(&mut far, &mut server).await });
                return Ok(PodConnection { data, error: Box::pin(pending()) });
            }
        };
        Ok(PodConnection { data, error: Box::pin(ready(error)) })
    }
}

/// Nothing listens at the address of its pods.
fn forwarded(candidate: &str, stable: &str, fields: &str) -> Agent {
    let mut agent = Agent::new(candidate, stable, fields);
    agent.forwarder = Some(Arc::new(Kubelet));
    let labels = json!({"app.kubernetes.io/instance": "bot", "pod-template-hash": "7f"});
    let metadata = json!({"labels": labels, "ownerReferences": [{"name": "bot-canary-7f"}]});
    agent.pod_patch = json!({"metadata": metadata, "status": {"podIP": "127.0.9.9"}});
    agent
}

#[tokio::test]
async fn a_redirected_request_and_a_websocket_reach_the_pod() {
    let redirect = b"HTTP/1.1 307 Temporary Redirect\r\nLocation: /moved?a=1\r\nContent-Length: 0\r\n\r\n";
    let reply = |request: &str| {
        if request.starts_with("POST /moved?a=1 ") { completion("hello") } else { Reply::Response(redirect.to_vec()) }
    };
    let server = TestServer::start(None, reply).await;
    assert_eq!(forwarded(&server.url, &server.url, CASES).measure().await.unwrap().passed, 1);
    assert!(server.requests()[1].contains("host: 127.0.9.9:") && server.requests()[1].contains("messages"));

    let url = facade().await;
    assert_eq!(forwarded(&url, &url, &format!("protocol: websocket, {CASES}")).measure().await.unwrap().passed, 1);
}

#[tokio::test]
async fn a_fault_of_the_forwarding_counts_against_no_version() {
    let good = saying("hello").await;
    let check_stable = async |stable: &str| {
        let mut agent = forwarded(&good.url, stable, CASES);
        agent.request.purpose = ConversationPurpose::StableBesideCandidate { messages: 1 };
        agent.observe().await.unwrap().details.stable_reply.unwrap()
    };
    for broken in [FORBIDDEN, LOST] {
        let error = forwarded(broken, &good.url, CASES).measure().await.unwrap_err();
        assert!(error.contains("port forwarding failed"), "{error}");
        assert_eq!(check_stable(broken).await, StableReply::Unclear);
    }
    let mut closed = forwarded(NOT_LISTENING, &good.url, CASES);
    assert!(closed.measure().await.unwrap_err().contains("does not accept connections yet"));
    closed.request.overdue_before = Some(jiff::Timestamp::MAX);
    assert_eq!(closed.measure().await.unwrap().passed, 0);
    assert!(matches!(check_stable(NOT_LISTENING).await, StableReply::Missed(why) if why.contains("localhost")));
}

#[tokio::test]
async fn other_pods_and_undeclared_ports_are_not_forwarded() {
    let server = saying("hello").await;
    let port = server.url.rsplit(':').next().unwrap();
    for patch in [
        json!({"metadata": {"ownerReferences": [{"name": "database-7f"}]}}),
        json!({"spec": {"hostNetwork": true}}),
        json!({"metadata": {"annotations": {"serin.dev/port": port}}, "spec": {"containers": []}}),
    ] {
        let mut agent = forwarded(&server.url, &server.url, CASES);
        json_patch::merge(&mut agent.pod_patch, &patch);
        assert!(agent.measure().await.is_err() && server.requests().is_empty(), "{patch}");
    }
}

#[tokio::test]
async fn a_blocked_test_suggests_port_forwarding() {
    let refusal = |server: &str| {
        Reply::Response(format!("HTTP/1.1 403 Forbidden\r\nServer: {server}\r\nContent-Length: 0\r\n\r\n").into())
    };
    for (reply, is_suggested) in [(Reply::Close, true), (refusal("istio-envoy"), true), (refusal("uvicorn"), false)] {
        let server = TestServer::always(reply).await;
        let error = Agent::new(&server.url, &server.url, CASES).measure().await.unwrap_err();
        assert_eq!(error.contains("portForward"), is_suggested, "{error}");
    }
}

/// The runtime finds no listener in any pod, as with gVisor.
struct Sandboxed;

#[async_trait]
impl PortForwarder for Sandboxed {
    async fn forward(&self, _pod: &ObjectKey, _port: u16) -> Result<PodConnection, String> {
        let error = Some("dial tcp4: connect: connection refused".to_owned());
        Ok(PodConnection { data: duplex(1024).0, error: Box::pin(ready(error)) })
    }
}

#[tokio::test]
async fn only_a_pod_with_a_runtime_class_is_reached_at_its_address_after_a_refusal() {
    let server = saying("hello").await;
    let mut agent = forwarded(&server.url, &server.url, CASES);
    agent.forwarder = Some(Arc::new(Sandboxed));
    agent.pod_patch["status"]["podIP"] = "127.0.0.1".into();
    assert!(agent.measure().await.unwrap_err().contains("localhost"));
    agent.pod_patch["spec"]["runtimeClassName"] = "gvisor".into();
    assert_eq!(agent.measure().await.unwrap().passed, 1);
    assert_eq!(server.requests().len(), 1);
}

#[tokio::test]
async fn in_place_the_pods_of_the_tested_workload_are_forwarded_or_else_reached_at_their_address() {
    let server = saying("hello").await;
    let in_place = |owner: &str| {
        let mut agent = forwarded(&server.url, &server.url, CASES);
        agent.request.tested_workload = Some(ObjectKey::new(serin_base::object::Kind::DEPLOYMENT, "shop", "api"));
        agent.pod_patch["metadata"]["ownerReferences"] = json!([{"kind": "ReplicaSet", "name": owner}]);
        agent
    };
    assert!(in_place("database-7f").measure().await.is_err() && server.requests().is_empty());
    assert_eq!(in_place("api-7f").measure().await.unwrap().passed, 1);

    let mut without_localhost = in_place("api-7f");
    without_localhost.forwarder = Some(Arc::new(Sandboxed));
    without_localhost.pod_patch["status"]["podIP"] = "127.0.0.1".into();
    assert_eq!(without_localhost.measure().await.unwrap().passed, 1);
}

#[tokio::test]
async fn an_unreachable_pod_is_reported_with_its_runtime_class() {
    let server = TestServer::always(Reply::Close).await;
    let mut agent = forwarded(&server.url, &server.url, CASES);
    agent.forwarder = Some(Arc::new(Sandboxed));
    agent.pod_patch["status"]["podIP"] = "127.0.0.1".into();
    agent.pod_patch["spec"]["runtimeClassName"] = "kata".into();
    let error = agent.measure().await.unwrap_err();
    assert!(error.contains("RuntimeClass is \"kata\""), "{error}");
}

#[tokio::test]
async fn a_runtime_class_that_supports_forwarding_is_forwarded() {
    let server = saying("hello").await;
    let mut agent = forwarded(&server.url, &server.url, CASES);
    agent.pod_patch["spec"]["runtimeClassName"] = "nvidia".into();
    assert_eq!(agent.measure().await.unwrap().passed, 1);
}

#[tokio::test]
async fn a_command_names_the_runtime_class_and_never_uses_the_address_of_the_pod() {
    let server = saying("hello").await;
    let url: reqwest::Url = server.url.parse().unwrap();
    let mut pod = Object::bare(&ObjectKey::new(Kind::POD, "shop", "pod"));
    pod.merge(&json!({"spec": {"runtimeClassName": "gvisor"}, "status": {"podIP": "127.0.0.1"}}));
    let port = ForwardedPort::for_user(Arc::new(Sandboxed), &pod, url.port().unwrap());
    let error = port.check_listener(url).await.unwrap_err();
    assert!(error.contains("RuntimeClass is \"gvisor\""), "{error}");
    assert!(server.requests().is_empty());
}

//! Answers that the cluster loses, and answers that a version loses by crashing.

use std::sync::Arc;

use jiff::Timestamp;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpSocket;

use super::confirm::{case_number, confirmation, tests};
use super::conversation::{Agent, completion, saying};
use super::server::read_request;
use super::{Reply, TestServer, json_response};

/// The port of a container. It refuses connections until the server starts.
struct Container(TcpSocket);

impl Container {
    fn bind(address: &str) -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseport(true).unwrap();
        socket.bind(address.parse().unwrap()).unwrap();
        Self(socket)
    }

    fn address(&self) -> String {
        self.0.local_addr().unwrap().to_string()
    }

    /// Answers until it gets the case `fatal`.
    fn start(&self, fatal: Option<usize>) {
        let listener = Self::bind(&self.address()).0.listen(16).unwrap();
        let Reply::Response(answer) = completion("right") else { unreachable!() };
        tokio::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                if Some(case_number(&read_request(&mut stream).await)) == fatal {
                    return drop(listener);
                }
                stream.write_all(&answer).await.unwrap();
            }
        });
    }
}

async fn with_container(fields: &str) -> (Agent, Container) {
    let container = Container::bind("127.0.0.1:0");
    let fields = format!("{fields}, {}", tests(10, &json!({})));
    (Agent::new(&container.address(), &saying("right").await.url, &fields), container)
}

#[tokio::test]
async fn a_server_that_does_not_listen_yet_is_tested_once_it_does() {
    for fields in ["confirm: false", "confirm: true"] {
        let (agent, container) = with_container(fields).await;
        let error = agent.observe().await.unwrap_err();
        assert!(error.ends_with("does not accept connections yet: Connection refused"), "{error}");
        container.start(None);
        assert_eq!(agent.measure().await.unwrap().passed, 10);
    }
}

#[tokio::test]
async fn each_pod_gets_the_progress_deadline_to_listen() {
    let (mut agent, _container) = with_container("confirm: false").await;
    agent.pod_patch = json!({"metadata": {"creationTimestamp": "1970-01-01T00:01:00Z"}});
    agent.request.overdue_before = Timestamp::from_second(59).ok();
    agent.observe().await.unwrap_err();
    agent.request.overdue_before = Timestamp::from_second(60).ok();
    assert_eq!(agent.measure().await.unwrap().failed[0].assertion, "no answer: Connection refused");
}

#[tokio::test]
async fn a_comparison_waits_for_a_stable_pod_that_does_not_listen_yet() {
    let (mut agent, _container) = with_container("confirm: true").await;
    agent.urls.reverse();
    assert!(agent.observe().await.unwrap_err().contains("stable: the server does not accept connections yet"));
    agent.request.is_stable_optional = true;
    assert_eq!(agent.measure().await.unwrap().passed, 10);
}

#[tokio::test]
async fn a_response_of_the_sidecar_is_no_answer_of_the_version() {
    for status in ["503 Service Unavailable\r\nretry-after: 0", "403 Forbidden"] {
        let (mut agent, _container) = with_container("confirm: false").await;
        let reply = json_response(&format!("{status}\r\nserver: istio-envoy"), &json!({}));
        agent.urls[0] = TestServer::always(reply).await.url;
        agent.observe().await.unwrap_err();
        agent.urls[0] = saying("right").await.url;
        assert_eq!(agent.measure().await.unwrap().passed, 10);
    }
}

#[tokio::test]
async fn a_crash_fails_the_remaining_cases_without_confirm() {
    let (agent, container) = with_container("concurrency: 1").await;
    container.start(Some(3));
    assert_eq!(agent.measure().await.unwrap().passed, 3);
}

#[tokio::test]
async fn with_confirm_a_crash_fails_the_case_that_causes_it_again() {
    for fatal in [None, Some(3)] {
        let (agent, container) = with_container("confirm: true, concurrency: 1").await;
        container.start(Some(3));
        agent.observe().await.unwrap_err();
        container.start(fatal);
        let found = confirmation(&agent).await;
        assert_eq!((found.fails(), found.cases[0].name.as_str()), (fatal.is_some(), "3"), "{found}");
    }
}

#[tokio::test]
async fn an_answer_that_is_lost_with_its_pod_is_no_failure_unless_the_version_is_to_blame() {
    let conditions = |kind: &str, status: &str| json!([{"type": kind, "status": status}]);
    let unready = |is_ready: bool| json!({"status": {"conditions": conditions("Ready", "False"), "containerStatuses": [{"ready": is_ready}]}});
    let evicted = |message: &str| json!({"status": {"phase": "Failed", "reason": "Evicted", "message": message}});
    for (patch, is_lost) in [
        (json!({"metadata": {"deletionTimestamp": Timestamp::UNIX_EPOCH}}), true),
        (json!({"metadata": {"uid": "of its replacement"}}), true),
        (json!({"status": {"conditions": conditions("DisruptionTarget", "True"), "containerStatuses": [{}]}}), true),
        (evicted("The node was low on resource: memory."), true),
        (unready(true), true),
        (evicted("Container app exceeded its local ephemeral storage limit."), false),
        (unready(false), false),
    ] {
        let later_patch = Arc::<Mutex<Option<Value>>>::default();
        let of_server = Arc::clone(&later_patch);
        let candidate = TestServer::start(None, move |_| {
            *of_server.lock() = Some(patch.clone());
            json_response("500 Internal Server Error", &json!({}))
        });
        let mut agent = Agent::new(&candidate.await.url, &saying("right").await.url, &tests(1, &json!({})));
        agent.pod_patch = json!({"metadata": {"uid": "1"}});
        agent.later_patch = later_patch;
        assert_eq!(agent.observe().await.is_err(), is_lost, "{:?}", agent.later_patch);
    }
}

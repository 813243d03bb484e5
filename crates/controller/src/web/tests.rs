//! The endpoints over a real socket.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::*;
use crate::telemetry::Metrics;

struct Running {
    address: SocketAddr,
    end: oneshot::Sender<()>,
    served: JoinHandle<()>,
}

async fn start(metrics: Metrics, health: Health) -> Running {
    serve(Server::bind("127.0.0.1:0".parse().unwrap()).await.unwrap(), metrics, health)
}

fn serve(server: Server, metrics: Metrics, health: Health) -> Running {
    let address = server.address();
    let (end, ended) = oneshot::channel();
    let served = tokio::spawn(server.serve(monitoring_routes(metrics, health), async {
        let _ = ended.await;
    }));
    Running { address, end, served }
}

async fn get(address: SocketAddr, path: &str) -> (u16, String, String) {
    let request = format!("GET {path} HTTP/1.1\r\nHost: serin\r\nConnection: close\r\n\r\n");
    let answer = tokio::task::spawn_blocking(move || {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(request.as_bytes()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    });
    let answer = answer.await.unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    (status, head.to_ascii_lowercase(), body.to_owned())
}

#[tokio::test]
async fn metrics_are_openmetrics_text() {
    let running = start(Metrics::new(), Health::new()).await;
    let (status, head, body) = get(running.address, "/metrics").await;
    assert_eq!(status, 200);
    assert!(head.contains("content-type: application/openmetrics-text; version=1.0.0"), "{head}");
    assert!(body.contains("serin_build_info{version="), "{body}");
    assert!(body.ends_with("# EOF\n"));
}

#[tokio::test]
async fn ready_says_what_is_missing_until_nothing_is() {
    let health = Health::new();
    let running = start(Metrics::new(), health.clone()).await;
    let cluster = health.check("cluster", "the first lists");
    let source = health.check("source prod", "the first fetch");
    cluster.ready("9 kinds listed");

    let (status, head, body) = get(running.address, "/readyz").await;
    assert_eq!(status, 503);
    assert!(head.contains("content-type: application/json"));
    let report: Value = serde_json::from_str(&body).unwrap();
    insta::assert_json_snapshot!(report, @r#"
    {
      "checks": [
        {
          "detail": "9 kinds listed",
          "name": "cluster",
          "ready": true
        },
        {
          "detail": "the first fetch",
          "name": "source prod",
          "ready": false
        }
      ],
      "ready": false,
      "stopping": false
    }
    "#);
    assert_eq!(get(running.address, "/healthz").await.0, 200);

    source.ready("cannot be fetched: no such host");
    assert_eq!(get(running.address, "/readyz").await.0, 200);
    source.waits_for("another try");
    assert_eq!(get(running.address, "/readyz").await.0, 503);
    assert_eq!(get(running.address, "/nothing").await.0, 404);
}

#[tokio::test]
async fn a_stopped_server_closes_idle_connections() {
    let running = start(Metrics::new(), Health::new()).await;
    let idle = TcpStream::connect(running.address).unwrap();
    running.end.send(()).unwrap();
    running.served.await.unwrap();
    assert!(TcpStream::connect(running.address).is_err());
    drop(idle);
}

#[tokio::test]
async fn a_client_that_does_not_finish_its_request_is_disconnected() {
    let mut server = Server::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
    server.connection_timeout = Duration::from_millis(50);
    let running = serve(server, Metrics::new(), Health::new());
    let disconnected = tokio::task::spawn_blocking(move || {
        let mut stream = TcpStream::connect(running.address).unwrap();
        stream.write_all(b"GET /healthz HTTP/1.1\r\n").unwrap();
        stream.read_to_end(&mut Vec::new())
    });
    assert!(matches!(disconnected.await.unwrap(), Ok(0) | Err(_)));
}

#[tokio::test]
async fn health_checks_are_answered_while_idle_connections_use_up_the_limit() {
    let mut server = Server::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
    server.max_connections = 3;
    let running = serve(server, Metrics::new(), Health::new());
    let idle: Vec<_> = (0..5).map(|_| TcpStream::connect(running.address).unwrap()).collect();
    assert_eq!(get(running.address, "/healthz").await.0, 200);
    drop(idle);
}

#[tokio::test]
async fn an_address_that_is_taken_is_a_clear_error() {
    let running = start(Metrics::new(), Health::new()).await;
    let error = Server::bind(running.address).await.unwrap_err();
    let message = error.to_string();
    assert!(message.starts_with(&format!("cannot listen on {}: Address already in use", running.address)), "{message}");
    assert!(message.ends_with("; choose another address with --listen, --webhook-listen or --ui-listen"), "{message}");
}

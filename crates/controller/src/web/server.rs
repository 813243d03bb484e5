//! The HTTP server. The address is bound before the daemon starts, so that a wrong one is reported
//! at once.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::serve::Listener;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;
use tokio::task::{AbortHandle, JoinSet};

use crate::telemetry::Metrics;
use crate::telemetry::metrics::OPENMETRICS_CONTENT_TYPE;
use crate::web::health::Health;
use crate::web::hooks::{Hooks, answer_hook};

/// How long running requests may take after the server was told to stop.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a connection may last. Each one serves a single request, so that slow clients cannot
/// keep it open.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// How many connections are open at the same time: half of the usual limit of open files. A new one
/// then replaces the oldest, so that idle connections cannot keep out health checks.
const MAX_CONNECTIONS: usize = 512;

/// The address cannot be bound.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address}: {why}; choose another address with --listen, --webhook-listen or --ui-listen")]
pub struct BindError {
    pub address: SocketAddr,
    pub why: io::Error,
}

/// A server that is bound to its address but does not answer yet.
#[derive(Debug)]
pub struct Server {
    listener: TcpListener,
    address: SocketAddr,
    pub(super) connection_timeout: Duration,
    pub(super) max_connections: usize,
}

#[derive(Clone)]
struct Shared {
    metrics: Metrics,
    health: Health,
}

impl Server {
    /// Binds `address`; port 0 chooses a free port.
    ///
    /// # Errors
    /// If the address is in use, not local, or not permitted.
    pub async fn bind(address: SocketAddr) -> Result<Self, BindError> {
        let error = |why| BindError { address, why };
        let listener = match TcpListener::bind(address).await {
            // The machine may have no IPv6.
            Err(_) if address.ip() == Ipv6Addr::UNSPECIFIED => {
                TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await
            }
            bound => bound,
        };
        let listener = listener.map_err(error)?;
        let address = listener.local_addr().map_err(error)?;
        Ok(Self { listener, address, connection_timeout: CONNECTION_TIMEOUT, max_connections: MAX_CONNECTIONS })
    }

    /// The bound address, with the chosen port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Answers requests until `stop` resolves, then waits a moment for running ones.
    pub async fn serve(self, routes: Router, stop: impl Future<Output = ()>) {
        let Self { mut listener, address: _, connection_timeout, max_connections } = self;
        let mut http = http1::Builder::new();
        http.keep_alive(false);
        let mut connections = JoinSet::new();
        let mut by_age: VecDeque<AbortHandle> = VecDeque::new();
        let mut stop = pin!(stop);
        loop {
            tokio::select! {
                () = &mut stop => break,
                Some(_) = connections.join_next() => {}
                (stream, _) = Listener::accept(&mut listener) => {
                    if by_age.len() >= max_connections {
                        by_age.retain(|connection| !connection.is_finished());
                    }
                    if by_age.len() >= max_connections && let Some(oldest) = by_age.pop_front() {
                        oldest.abort();
                    }
                    let service = TowerToHyperService::new(routes.clone());
                    let connection = http.serve_connection(TokioIo::new(stream), service);
                    by_age.push_back(connections.spawn(tokio::time::timeout(connection_timeout, connection)));
                }
            }
        }
        drop(listener);
        let drain = async { while connections.join_next().await.is_some() {} };
        // Requests that take longer are cut off.
        let _ = tokio::time::timeout(DRAIN_TIMEOUT, drain).await;
    }
}

/// `/metrics`, `/healthz` and `/readyz`.
pub(crate) fn monitoring_routes(metrics: Metrics, health: Health) -> Router {
    Router::new()
        .route("/metrics", get(answer_metrics))
        .route("/healthz", get(answer_alive))
        .route("/readyz", get(answer_ready))
        .with_state(Shared { metrics, health })
}

/// `/hooks/<source>`.
pub(crate) fn webhook_routes(hooks: Arc<Hooks>) -> Router {
    Router::new().route("/hooks/{source}", post(answer_hook)).with_state(hooks)
}

async fn answer_metrics(State(shared): State<Shared>) -> Response {
    let headers = [(header::CONTENT_TYPE, HeaderValue::from_static(OPENMETRICS_CONTENT_TYPE))];
    (headers, shared.metrics.render()).into_response()
}

async fn answer_alive() -> Response {
    json(StatusCode::OK, &serde_json::json!({"alive": true}))
}

async fn answer_ready(State(shared): State<Shared>) -> Response {
    let report = shared.health.report();
    let is_ready = report.get("ready") == Some(&serde_json::Value::Bool(true));
    json(if is_ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, &report)
}

fn json(status: StatusCode, body: &serde_json::Value) -> Response {
    let headers = [(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))];
    (status, headers, format!("{body}\n")).into_response()
}

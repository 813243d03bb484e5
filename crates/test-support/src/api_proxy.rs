//! A proxy between a daemon and the API server. It can answer a request itself, or hold it before
//! or after the API server has seen it, so that a test can kill the daemon at that moment.
//!
//! The daemon uses plain HTTP. The proxy authenticates as the user `serin`.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use futures::StreamExt as _;
use tokio::sync::{Notify, OnceCell};

use super::control_plane::{ControlPlane, User};
use super::http_server::HttpServer;

/// What the proxy does with a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProxyAction {
    /// Forward the request and the answer.
    Pass,
    /// Forward the request, and the answer after this time.
    Delay(std::time::Duration),
    /// Answer with the status 429, without forwarding the request.
    SlowDown {
        /// `Retry-After`, in seconds.
        after: u64,
    },
    /// Neither forward the request nor answer it.
    HoldBefore,
    /// Forward the request, but not the answer.
    HoldAfter,
}

/// A request.
#[derive(Clone, Debug)]
pub struct Call {
    pub method: String,
    pub path: String,
    pub at: tokio::time::Instant,
}

impl Call {
    /// Whether it writes an object other than the Lease.
    pub fn is_effect(&self) -> bool {
        self.method != "GET" && !self.path.contains("/apis/coordination.k8s.io/")
    }
}

type Rule = Box<dyn FnMut(&Call) -> ProxyAction + Send>;

struct ProxyState {
    plane: &'static ControlPlane,
    /// Created by the first request, because it belongs to the runtime in which it is created.
    client: OnceCell<kube::Client>,
    rule: Mutex<Rule>,
    held: AtomicUsize,
    cut: Notify,
    effects: Mutex<Vec<(Call, u16)>>,
}

/// A running proxy. Dropping it stops it.
pub struct ApiProxy {
    server: HttpServer,
    state: Arc<ProxyState>,
}

impl ApiProxy {
    /// Starts a proxy that forwards everything.
    pub fn before(plane: &'static ControlPlane) -> Self {
        let state = Arc::new(ProxyState {
            plane,
            client: OnceCell::new(),
            rule: Mutex::new(Box::new(|_| ProxyAction::Pass)),
            held: AtomicUsize::new(0),
            cut: Notify::new(),
            effects: Mutex::default(),
        });
        let app = axum::Router::new().fallback(serve).with_state(Arc::clone(&state));
        Self { server: HttpServer::start(0, None, app), state }
    }

    /// The address for daemons.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.server.port)
    }

    /// Sets what happens to each request.
    pub fn set_rule(&self, rule: impl FnMut(&Call) -> ProxyAction + Send + 'static) {
        *self.state.rule.lock().expect("never poisoned") = Box::new(rule);
    }

    /// Forwards everything.
    pub fn pass(&self) {
        self.set_rule(|_| ProxyAction::Pass);
    }

    /// The number of requests that were held.
    pub fn held(&self) -> usize {
        self.state.held.load(Ordering::SeqCst)
    }

    /// Closes all connections with an unfinished answer: the watches.
    pub fn cut(&self) {
        self.state.cut.notify_waiters();
    }

    /// All answered writes with their status codes, in order.
    pub fn effects(&self) -> Vec<(Call, u16)> {
        self.state.effects.lock().expect("never poisoned").clone()
    }
}

async fn serve(State(state): State<Arc<ProxyState>>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let Ok(body) = axum::body::to_bytes(body, usize::MAX).await else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    let path = head.uri.path_and_query().map(ToString::to_string).unwrap_or_default();
    let call = Call { method: head.method.to_string(), path, at: tokio::time::Instant::now() };
    let fate = (state.rule.lock().expect("never poisoned"))(&call);
    match fate {
        ProxyAction::Pass => forward(&state, &call, &head, body).await,
        ProxyAction::Delay(delay) => {
            let answer = forward(&state, &call, &head, body).await;
            tokio::time::sleep(delay).await;
            answer
        }
        ProxyAction::SlowDown { after } => {
            state.note(&call, 429);
            (StatusCode::TOO_MANY_REQUESTS, [("retry-after", after.to_string())], "slow down").into_response()
        }
        ProxyAction::HoldBefore => hold(&state).await,
        ProxyAction::HoldAfter => {
            let answer = forward(&state, &call, &head, body).await;
            // The request is complete when its answer was read.
            let _answer = axum::body::to_bytes(answer.into_body(), usize::MAX).await;
            hold(&state).await
        }
    }
}

async fn hold(state: &ProxyState) -> Response {
    state.held.fetch_add(1, Ordering::SeqCst);
    std::future::pending().await
}

async fn forward(state: &Arc<ProxyState>, call: &Call, head: &axum::http::request::Parts, body: Bytes) -> Response {
    let mut request = axum::http::Request::builder().method(head.method.clone()).uri(call.path.as_str());
    for name in ["accept", "content-type", "user-agent"] {
        if let Some(value) = head.headers.get(name) {
            request = request.header(name, value.clone());
        }
    }
    let request = request.body(kube::client::Body::from(body.to_vec())).expect("a request that came in");
    let client = state.client.get_or_init(|| state.plane.client(User::Serin)).await;
    let Ok(answer) = client.send(request).await else {
        return StatusCode::BAD_GATEWAY.into_response();
    };
    let (head, body) = answer.into_parts();
    state.note(call, head.status.as_u16());
    let state = Arc::clone(state);
    // An error in the middle of a body closes the connection.
    let cut = async move { state.cut.notified().await };
    let stream = Body::new(body).into_data_stream().take_until(Box::pin(cut));
    let is_watch = call.path.contains("watch=");
    let error = futures::stream::iter(is_watch.then(|| Err(axum::Error::new(std::io::Error::other("cut")))));
    let mut response = Response::builder().status(head.status);
    for name in ["content-type", "retry-after"] {
        if let Some(value) = head.headers.get(name) {
            response = response.header(name, value.clone());
        }
    }
    response.body(Body::from_stream(stream.chain(error))).expect("headers that came in")
}

impl ProxyState {
    fn note(&self, call: &Call, code: u16) {
        if call.is_effect() {
            self.effects.lock().expect("never poisoned").push((call.clone(), code));
        }
    }
}

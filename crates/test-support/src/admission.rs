//! A validating admission webhook. Tests decide what it denies.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use base64::Engine as _;
use serde_json::{Value, json};

use super::certificates::{self, Shown};
use super::control_plane::ControlPlane;
use super::http_server::HttpServer;

/// The API path of ValidatingWebhookConfigurations.
pub const WEBHOOKS: &str = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";

/// Returns why an object is denied.
type Judge = Box<dyn Fn(&Value) -> Option<&'static str> + Send>;

struct WebhookState {
    judge: Mutex<Judge>,
    asked: AtomicUsize,
}

/// A running webhook. Dropping it stops it.
pub struct Admission {
    name: String,
    plane: &'static ControlPlane,
    state: Arc<WebhookState>,
    _server: HttpServer,
}

impl Admission {
    /// Registers a webhook for creations and updates of `resources` (`group/plural`) in a
    /// namespace. It allows everything.
    pub async fn over(plane: &'static ControlPlane, namespace: &str, resources: &[&str]) -> Self {
        let state = Arc::new(WebhookState { judge: Mutex::new(Box::new(|_| None)), asked: AtomicUsize::new(0) });
        let app = axum::Router::new().fallback(review).with_state(Arc::clone(&state));
        let (tls, _) = certificates::server(Shown::Good);
        let server = HttpServer::start(0, Some(tls), app);
        let authority = std::fs::read(certificates::authority_file()).expect("a certificate");
        let rules: Vec<Value> = resources
            .iter()
            .map(|resource| {
                let (group, plural) = resource.split_once('/').expect("group/plural");
                json!({
                    "apiGroups": [group], "apiVersions": ["*"], "operations": ["CREATE", "UPDATE"], "resources": [plural],
                })
            })
            .collect();
        let name = format!("denies-{namespace}");
        let configuration = json!({
            "metadata": {"name": name},
            "webhooks": [{
                "name": "denies.serin.dev",
                "admissionReviewVersions": ["v1"], "sideEffects": "None", "failurePolicy": "Fail", "timeoutSeconds": 10,
                "clientConfig": {
                    "url": format!("https://127.0.0.1:{}/", server.port),
                    "caBundle": base64::engine::general_purpose::STANDARD.encode(authority),
                },
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
                "rules": rules,
            }],
        });
        plane.create(WEBHOOKS, &configuration).await;
        Self { name, plane, state, _server: server }
    }

    /// Denies all objects for which `judge` returns a reason.
    pub fn deny(&self, judge: impl Fn(&Value) -> Option<&'static str> + Send + 'static) {
        *self.state.judge.lock().expect("never poisoned") = Box::new(judge);
    }

    /// Allows everything.
    pub fn allow(&self) {
        self.deny(|_| None);
    }

    /// The number of reviews. The API server needs a moment to notice a new webhook.
    pub fn asked(&self) -> usize {
        self.state.asked.load(Ordering::SeqCst)
    }

    /// Removes the webhook.
    pub async fn remove(&self) {
        self.plane.delete(WEBHOOKS, &self.name).await;
    }
}

async fn review(State(state): State<Arc<WebhookState>>, body: Bytes) -> impl IntoResponse {
    let review: Value = serde_json::from_slice(&body).expect("an AdmissionReview");
    state.asked.fetch_add(1, Ordering::SeqCst);
    let request = &review["request"];
    let why = (state.judge.lock().expect("never poisoned"))(&request["object"]);
    let answer = json!({
        "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "response": {"uid": request["uid"], "allowed": why.is_none(), "status": {"message": why.unwrap_or_default()}},
    });
    ([(header::CONTENT_TYPE, "application/json")], answer.to_string())
}

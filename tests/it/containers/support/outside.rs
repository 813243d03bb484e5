//! The pod with everything around an agent: the git server, callers, a model, a metric, and
//! admission webhooks. Its program is `image/outside.py`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::runtime::{WatchStreamExt as _, watcher};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::cluster::{self, Namespace};
use serin_test_support::site::AGENT;

const POD: &str = "outside";
pub(crate) const GIT_PORT: u16 = 9418;
/// Signs the webhooks that follow each push.
pub(crate) const WEBHOOK_SECRET: &str = "the secret of the webhooks of all tests";
/// The path for chats.
pub(crate) const CHAT: &str = "/v1/chat/completions";
/// The name of a model that fails each request.
pub(crate) const BROKEN_MODEL: &str = "broken";
/// A caller gives up after this many seconds of silence.
const CALLER_TIMEOUT_SECONDS: u32 = 20;

/// A request, and what came back.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Exchange {
    /// When its connection began, in seconds of the cluster's clock.
    pub(crate) sent: f64,
    /// Empty if no pod has answered it or has passed it on to the model.
    pub(crate) pod: String,
    /// The status and the body, or why there is no complete response.
    pub(crate) response: Result<(u16, String), String>,
}

impl Exchange {
    pub(crate) fn is_ok(&self) -> bool {
        matches!(self.response, Ok((200, _)))
    }
}

/// What an agent has added to the messages of its caller. The model answers with it, in JSON.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(crate) struct Question {
    pub(crate) prompt: String,
    pub(crate) model: String,
    pub(crate) key: String,
    /// The names of the tools.
    pub(crate) tools: Vec<String>,
}

/// The running pod.
pub(crate) struct Outside {
    /// Not that of the agent, so that its pods count for no quota there.
    pub(crate) home: Namespace,
    /// The Service of the agent.
    service: String,
    /// The names of the agent's pods by their addresses, also of those that have ended.
    pods: Arc<Mutex<BTreeMap<String, String>>>,
    certificate: String,
}

impl Outside {
    pub(crate) async fn start(agents: &Namespace) -> Self {
        let home = Namespace::create(&format!("{}-serin", agents.namespace)).await;
        let tls = rcgen::generate_simple_self_signed([format!("{POD}.{}.svc", home.namespace)]).unwrap();
        let certificate = tls.cert.pem();
        let variable = json!({"name": "TLS", "value": tls.signing_key.serialize_pem() + &certificate});
        let variables = json!([variable, {"name": "WEBHOOK_SECRET", "value": WEBHOOK_SECRET}]);
        let container = json!({"command": ["python3", "/app/outside.py"], "env": variables});
        home.serve(POD, &[8080, 8443, GIT_PORT], container).await;

        let pods = Arc::<Mutex<BTreeMap<String, String>>>::default();
        let api = kube::Api::<Pod>::namespaced(agents.client.clone(), &agents.namespace);
        let (changes, names) = (watcher(api, watcher::Config::default()).default_backoff(), Arc::clone(&pods));
        tokio::spawn(changes.touched_objects().for_each(move |pod| {
            // The watcher retries after an error.
            let entry = pod.ok().and_then(|pod| Some((pod.status.as_ref()?.pod_ip.clone()?, pod.name_any())));
            names.lock().unwrap().extend(entry);
            async {}
        }));
        Self { home, service: format!("{AGENT}.{}:8080", agents.namespace), pods, certificate }
    }

    /// Its name in the DNS of the cluster.
    pub(crate) fn host(&self) -> String {
        format!("{POD}.{}", self.home.namespace)
    }

    /// Forwards a port to the git server.
    pub(crate) fn forward_git(&self) -> cluster::Forward {
        self.home.forward(POD, GIT_PORT)
    }

    pub(crate) fn forward_judge(&self) -> cluster::Forward {
        self.home.forward(POD, 8080)
    }

    async fn call<T: DeserializeOwned>(&self, path: &str, argument: Value) -> T {
        let answer = self.home.post(&format!("{POD}:8080"), path, "argument", &argument.to_string()).await;
        serde_json::from_value(answer).unwrap()
    }

    /// Lets the git server hang with `STOP`, and go on with `CONT`.
    pub(crate) fn signal_git(&self, signal: &str) {
        let script =
            format!("kill -{signal} $(grep -lx git-daemon /proc/[0-9]*/comm | cut -d/ -f3 | sort -n | head -1)");
        self.home.kubectl(&["exec", POD, "--", "sh", "-c", &script]);
    }

    /// The tip of `main` on the git server.
    pub(crate) async fn tip(&self) -> String {
        self.call("/tip", Value::Null).await
    }

    /// The time of the cluster, in seconds.
    pub(crate) async fn now(&self) -> f64 {
        self.call("/now", Value::Null).await
    }

    /// Sends one request to `address`, such as `10.244.0.2:8080`.
    pub(crate) async fn send_to(&self, address: &str, path: &str, body: &Value) -> Exchange {
        self.with_name(self.call("/send", request(address, path, body)).await)
    }

    /// Sends one request through the Service of the agent.
    pub(crate) async fn send(&self, path: &str, body: &Value) -> Exchange {
        self.send_to(&self.service, path, body).await
    }

    /// Sends the bodies in turn through the Service of the agent, one at each `interval`. Each has a
    /// new connection, and is never repeated.
    pub(crate) async fn keep_posting(&self, bodies: &[Value], interval: Duration) -> Traffic<'_> {
        // kube-proxy may not know a new Service yet.
        let invalid = json!({});
        let is_reached = || async { self.send(CHAT, &invalid).await.response.is_ok() };
        self.home.until("the Service leads to a pod", is_reached).await;
        let requests = Vec::from_iter(bodies.iter().map(|body| request(&self.service, CHAT, body)));
        self.start_traffic(&requests, interval).await
    }

    /// Sends `body` to `address` at each `interval`, and gives up on a connection after 2 seconds.
    /// Otherwise, the retransmissions of TCP would hide a part of each outage.
    pub(crate) async fn keep_probing(&self, address: &str, body: &Value, interval: Duration) -> Traffic<'_> {
        let mut request = request(address, CHAT, body);
        request["connectTimeout"] = 2.into();
        self.start_traffic(&[request], interval).await
    }

    async fn start_traffic(&self, requests: &[Value], interval: Duration) -> Traffic<'_> {
        let order = json!({"requests": requests, "interval": interval.as_secs_f64()});
        Traffic { outside: self, number: self.call("/traffic/start", order).await }
    }

    fn with_name(&self, mut exchange: Exchange) -> Exchange {
        if let Some(name) = self.pods.lock().unwrap().get(&exchange.pod) {
            exchange.pod.clone_from(name);
        }
        exchange
    }

    /// The `baseURL` of a Provider. The message `wait 7` takes this model 7 seconds.
    pub(crate) fn model_url(&self) -> String {
        // A complete name, because an agent searches the DNS for each chat.
        format!("http://{}.svc.cluster.local.:8080/v1", self.host())
    }

    /// Lets each request to the model fail, or ends that.
    pub(crate) async fn set_outage(&self, is_on: bool) {
        self.call::<()>("/outage", is_on.into()).await;
    }

    /// Lets the model refuse each request with this key or model name.
    pub(crate) async fn revoke(&self, key_or_model: &str) {
        self.call::<()>("/revoke", key_or_model.into()).await;
    }

    /// All different questions to the model so far.
    pub(crate) async fn questions(&self) -> BTreeSet<Question> {
        self.call("/questions", Value::Null).await
    }

    /// The URL of a web metric, which is 0 until [`Self::fail_metric`].
    pub(crate) fn metric_url(&self) -> String {
        format!("http://{}:8080/metric", self.host())
    }

    /// Sets the metric to 1. Returns the time at which Serin first gets this value.
    pub(crate) async fn fail_metric(&self) -> f64 {
        self.call::<()>("/metric/fail", Value::Null).await;
        self.home.eventually("Serin measures", || self.call("/metric/failed-at", Value::Null)).await
    }

    /// New pods lose their readiness after 4 seconds without an answer, and are killed after 12. The
    /// probes that Serin writes take two minutes for that, and no setting changes them.
    pub(crate) fn shorten_probes(&self, agents: &Namespace) {
        self.admit("short-probes", agents, "", "pods");
    }

    /// A request that creates a Lease beside this pod waits for a second one, or else is refused.
    pub(crate) fn create_leases_in_pairs(&self) {
        self.admit("in-pairs", &self.home, "coordination.k8s.io", "leases");
    }

    fn admit(&self, webhook: &str, namespace: &Namespace, group: &str, plural: &str) {
        let path = format!("/admission/{webhook}");
        let service = json!({"namespace": self.home.namespace, "name": POD, "port": 8443, "path": path});
        cluster::apply(&[json!({
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "MutatingWebhookConfiguration",
            "metadata": {"name": format!("{}-{webhook}", namespace.namespace), "ownerReferences": [namespace.owner]},
            "webhooks": [{
                "name": format!("{webhook}.example.com"),
                "admissionReviewVersions": ["v1"],
                "sideEffects": "None",
                "clientConfig": {"service": service, "caBundle": BASE64_STANDARD.encode(&self.certificate)},
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace.namespace}},
                "rules": [{"operations": ["CREATE"], "apiGroups": [group], "apiVersions": ["v1"], "resources": [plural]}],
            }],
        })]);
    }
}

fn request(address: &str, path: &str, body: &Value) -> Value {
    json!({"address": address, "path": path, "body": body, "timeout": CALLER_TIMEOUT_SECONDS})
}

/// Steady requests.
pub(crate) struct Traffic<'a> {
    outside: &'a Outside,
    number: usize,
}

impl Traffic<'_> {
    /// Waits until `count` requests that began after `time` have ended, and returns all of those.
    pub(crate) async fn after(&self, time: f64, count: usize) -> Vec<Exchange> {
        let later = || async {
            let exchanges =
                self.read("/traffic/read", json!({"number": self.number, "after": time, "count": count})).await;
            (!exchanges.is_empty()).then_some(exchanges)
        };
        self.outside.home.eventually(&format!("{count} more requests have ended"), later).await
    }

    /// Waits for the requests in flight, and returns all exchanges.
    pub(crate) async fn finish(self) -> Vec<Exchange> {
        self.read("/traffic/finish", self.number.into()).await
    }

    async fn read(&self, path: &str, argument: Value) -> Vec<Exchange> {
        let exchanges: Vec<Exchange> = self.outside.call(path, argument).await;
        exchanges.into_iter().map(|exchange| self.outside.with_name(exchange)).collect()
    }
}

/// Asserts that there were requests, and that each got the status 200.
#[track_caller]
pub(crate) fn assert_none_failed<'a>(exchanges: impl IntoIterator<Item = &'a Exchange>) {
    let (good, failed): (Vec<_>, Vec<_>) = exchanges.into_iter().partition(|exchange| exchange.is_ok());
    let first = &failed[..failed.len().min(10)];
    assert!(failed.is_empty() && !good.is_empty(), "{} failed, and {} did not: {first:#?}", failed.len(), good.len());
}

/// Reads the body of an answer of the model, also that of a stream. `None` if it is incomplete.
pub(crate) fn read_answer(body: &str) -> Option<Question> {
    let content = |json: &str, field: &str| {
        Some(serde_json::from_str::<Value>(json).ok()?["choices"][0][field]["content"].as_str()?.to_owned())
    };
    let content: String = match body.strip_suffix("\n\ndata: [DONE]\n\n") {
        Some(events) => {
            events.split("\n\n").map(|event| content(event.strip_prefix("data: ")?, "delta")).collect::<Option<_>>()?
        }
        None => content(body, "message")?,
    };
    serde_json::from_str(&content).ok()
}

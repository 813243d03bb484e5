//! The proxies of a service mesh: a real Envoy that follows the routing objects and the pods of a
//! namespace, each change after a random delay.

pub mod client;
pub mod envoy;
pub mod istio;
pub mod pod_server;

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use serin_io::clock::{Clock as _, SystemClock};
use tokio::sync::watch;
use tokio::time::Instant;

use super::control_plane::User;
use super::objects::list;
use super::pod_log;
use super::random::SeededRandom;
use super::site::{AGENT, Site};
use client::MeshClient;
use envoy::Envoy;
use istio::{Caller, Labels, ReadyPod, RoutingObjects, translate};
use pod_server::PodServer;

/// The longest time until Envoy follows a change.
const LONGEST_DELAY_MILLIS: u64 = 3000;
/// How often the objects are read.
const OBSERVATION_INTERVAL: Duration = Duration::from_millis(100);

/// A mesh with one client.
pub struct Mesh {
    port: u16,
    namespace: String,
    /// The time of the newest observation that Envoy follows.
    followed: watch::Receiver<Instant>,
    /// What Envoy followed at which time.
    timeline: Arc<Mutex<String>>,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for Mesh {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Mesh {
    /// Starts the servers of all pods, and an Envoy that knows them.
    pub async fn start(site: &Site, seed: u64) -> Self {
        Self::start_as(site, seed, Caller::default()).await
    }

    pub async fn start_as(site: &Site, seed: u64, caller: Caller) -> Self {
        let client = site.plane.client(User::Admin).await;
        let mut cluster = Observer { client, caller, namespace: site.namespace.clone(), pods: BTreeMap::new() };
        let (objects, pods) = cluster.observe().await;
        let envoy = Envoy::start(&translate(&objects, &pods));
        let port = envoy.port;
        let (follows, followed) = watch::channel(Instant::now());
        let mut random = SeededRandom::new(seed);
        let objects = Delayed::new(objects, SeededRandom::new(random.next_number()));
        let pods = Delayed::new(pods, SeededRandom::new(random.next_number()));
        let timeline = Arc::default();
        let task = tokio::spawn(follow(cluster, envoy, objects, pods, follows, Arc::clone(&timeline)));
        Self { port, namespace: site.namespace.clone(), followed, timeline, task }
    }

    /// A client of the agent.
    pub fn client(&self) -> MeshClient {
        MeshClient::new(self.port, format!("{AGENT}.{}.svc.cluster.local", self.namespace))
    }

    /// The changes of Envoy, for the message of a test that fails.
    pub fn timeline(&self) -> String {
        self.timeline.lock().expect("never poisoned").clone()
    }

    /// Waits until Envoy follows all changes before this call.
    pub async fn until_current(&self) {
        let now = Instant::now();
        let mut followed = self.followed.clone();
        followed.wait_for(|followed| *followed >= now).await.expect("the mesh runs");
    }
}

async fn follow(
    mut cluster: Observer,
    mut envoy: Envoy,
    mut objects: Delayed<RoutingObjects>,
    mut pods: Delayed<Vec<ReadyPod>>,
    follows: watch::Sender<Instant>,
    timeline: Arc<Mutex<String>>,
) {
    let mut last_observed_at = Instant::now();
    loop {
        let observed_at = Instant::now();
        let observed = cluster.observe().await;
        objects.push(observed.0, last_observed_at);
        pods.push(observed.1, last_observed_at);
        last_observed_at = observed_at;
        // Both, because each call changes something.
        if objects.advance() | pods.advance() {
            let config = translate(&objects.current, &pods.current);
            let _ = writeln!(timeline.lock().expect("never poisoned"), "{}: {config}", SystemClock.now());
            envoy.apply(&config).await;
        }
        // Pods end after Envoy has heard of it, however busy the machine is.
        cluster.end_deleted_pods();
        if objects.pending.is_empty() && pods.pending.is_empty() {
            follows.send_replace(observed_at);
        }
        tokio::time::sleep(OBSERVATION_INTERVAL).await;
    }
}

/// A value that follows another one, each change after a random delay and in order.
struct Delayed<T> {
    current: T,
    pending: VecDeque<(Instant, T)>,
    random: SeededRandom,
}

impl<T: PartialEq> Delayed<T> {
    fn new(current: T, random: SeededRandom) -> Self {
        Self { current, pending: VecDeque::new(), random }
    }

    /// Adds the newest value. `since`: when the value was read before. The delay begins at that
    /// time, so that it is never too long on a busy machine.
    fn push(&mut self, value: T, since: Instant) {
        let last = self.pending.back();
        if last.map_or(&self.current, |(_, last)| last) == &value {
            return;
        }
        let due = since + Duration::from_millis(self.random.below(LONGEST_DELAY_MILLIS));
        let due = last.map_or(due, |(last, _)| due.max(*last));
        self.pending.push_back((due, value));
    }

    /// Takes over the changes whose time has come. Returns whether there are any.
    fn advance(&mut self) -> bool {
        let mut has_changed = false;
        while self.pending.front().is_some_and(|(due, _)| *due <= Instant::now()) {
            (_, self.current) = self.pending.pop_front().expect("checked above");
            has_changed = true;
        }
        has_changed
    }
}

/// Reads the objects of a namespace, and runs the servers of its pods.
struct Observer {
    client: kube::Client,
    caller: Caller,
    namespace: String,
    /// By uid.
    pods: BTreeMap<String, Pod>,
}

struct Pod {
    server: PodServer,
    /// How long it serves requests after its deletion.
    pre_stop: Duration,
    /// Its end, if it is deleted.
    ends_at: Option<Instant>,
}

impl Observer {
    async fn observe(&mut self) -> (RoutingObjects, Vec<ReadyPod>) {
        let objects = RoutingObjects {
            caller: self.caller.clone(),
            services: self.specs("services").await,
            virtual_services: self.specs("virtualservices").await,
            destination_rules: self.specs("destinationrules").await,
        };
        let mut ready = Vec::new();
        let mut present = Vec::new();
        for pod in list(&self.client, &self.namespace, "pods").await {
            let uid = pod["metadata"]["uid"].as_str().expect("a uid").to_owned();
            let labels: Labels = serde_json::from_value(pod["metadata"]["labels"].clone()).expect("labels");
            let Some(address) = pod["status"]["podIP"].as_str() else { continue };
            if !self.pods.contains_key(&uid) {
                let track = &labels["omnia.altairalabs.ai/track"];
                let name = format!("{track} {}", pod_log::version_of(&pod));
                let server = PodServer::start(name, address.parse().expect("an IP address"));
                self.pods.insert(uid.clone(), Pod { server, pre_stop: pre_stop(&pod), ends_at: None });
            }
            if pod_log::is_ready(&pod) {
                ready.push(ReadyPod { labels, address: self.pods[&uid].server.address });
            }
            present.push(uid);
        }
        for (_, pod) in self.pods.iter_mut().filter(|(uid, _)| !present.contains(uid)) {
            pod.ends_at.get_or_insert_with(|| Instant::now() + pod.pre_stop);
        }
        (objects, ready)
    }

    /// The objects of a kind, without the parts that change no route.
    async fn specs(&self, plural: &str) -> Vec<Value> {
        let mut objects = list(&self.client, &self.namespace, plural).await;
        if let Some(namespace) = &self.caller.namespace {
            objects.extend(list(&self.client, namespace, plural).await);
        }
        objects.sort_by_key(|object| object["metadata"]["creationTimestamp"].to_string());
        let spec = |object: Value| {
            json!({
                "metadata": {"name": object["metadata"]["name"], "namespace": object["metadata"]["namespace"]},
                "spec": object["spec"],
            })
        };
        objects.into_iter().map(spec).collect()
    }

    fn end_deleted_pods(&mut self) {
        self.pods.retain(|_, pod| pod.ends_at.is_none_or(|end| end > Instant::now()));
    }
}

/// The time of the `preStop` hook.
fn pre_stop(pod: &Value) -> Duration {
    let seconds = pod.pointer("/spec/containers/0/lifecycle/preStop/sleep/seconds").and_then(Value::as_u64);
    Duration::from_secs(seconds.unwrap_or(0))
}

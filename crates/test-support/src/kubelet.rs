//! A simulated kubelet: it runs no containers, and writes the status of pods.
//!
//! Pods become ready at once, unless an annotation of their template or a rule sets another
//! behaviour. Rules also apply to existing pods, so that a running Deployment can lose its pods.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::{Api, Patch, PatchParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::runtime::{WatchStreamExt as _, watcher};
use serde_json::{Value, json};
use serin_api::names::{CONTROL_PREFIX, VERSION_ANNOTATION};
use serin_io::clock::{Clock as _, SystemClock};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::POLL_INTERVAL;

/// The annotation of a pod template: `ready`, `never-ready` or, for example, `ready-after: 2s`.
const ANNOTATION: &str = "test.serin.dev/pods";

/// How a pod behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behaviour {
    /// Runs and is ready.
    Ready,
    /// Runs and is not ready.
    NeverReady,
    /// Its container crashes (`CrashLoopBackOff`).
    Crash,
    /// Crashes, unless it is a control, which runs the stable version in the canary Deployment.
    BrokenRelease,
    /// Becomes ready this long after the pod was created or the rule was set.
    ReadyAfter(Duration),
}

impl Behaviour {
    fn parse(text: &str) -> Self {
        let seconds = || text.strip_prefix("ready-after: ")?.strip_suffix('s')?.parse().ok();
        match text {
            "ready" => Self::Ready,
            "never-ready" => Self::NeverReady,
            _ => Self::ReadyAfter(Duration::from_secs(seconds().unwrap_or_else(|| panic!("{ANNOTATION}: {text}")))),
        }
    }
}

/// A running kubelet. Dropping it ends it.
pub struct Kubelet {
    orders: mpsc::UnboundedSender<Order>,
}

struct Order {
    rule: Rule,
    done: oneshot::Sender<()>,
}

struct Rule {
    namespace: String,
    name_prefix: String,
    behaviour: Behaviour,
    given: Instant,
}

impl Kubelet {
    /// Starts a kubelet on a thread of its own.
    pub(crate) fn start(kubeconfig: PathBuf) -> Self {
        let (orders, inbox) = mpsc::unbounded_channel();
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(run(kubeconfig, inbox));
        });
        Self { orders }
    }

    /// Sets a rule for the pods in `namespace` whose names begin with `name_prefix`. The rule with
    /// the longest prefix applies, and of these the newest. Returns when the status of the existing
    /// pods is written.
    pub(crate) async fn set(&self, namespace: &str, name_prefix: &str, behaviour: Behaviour) {
        let (done, wait) = oneshot::channel();
        let given = Instant::now();
        let rule = Rule { namespace: namespace.into(), name_prefix: name_prefix.into(), behaviour, given };
        self.orders.send(Order { rule, done }).unwrap_or_else(|_| panic!("the kubelet ended"));
        wait.await.expect("the kubelet answers");
    }
}

/// A pod, and the last state that was written.
struct KnownPod {
    pod: Pod,
    seen: Instant,
    written: Option<State>,
    is_control: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Ready,
    NotReady,
    Crashing,
}

struct Pods {
    client: kube::Client,
    rules: Vec<Rule>,
    known: BTreeMap<(String, String), KnownPod>,
    addresses: u32,
}

async fn run(kubeconfig: PathBuf, mut inbox: mpsc::UnboundedReceiver<Order>) {
    let kubeconfig = Kubeconfig::read_from(kubeconfig).expect("a kubeconfig");
    let config = kube::Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await;
    let client = kube::Client::try_from(config.expect("a usable kubeconfig")).expect("a client");
    let events = watcher(Api::<Pod>::all(client.clone()), watcher::Config::default()).default_backoff();
    let mut events = pin!(events);
    let mut pods = Pods { client, rules: Vec::new(), known: BTreeMap::new(), addresses: 0 };
    loop {
        let due = pods.next_due();
        let timer = async {
            match due {
                Some(due) => tokio::time::sleep_until(due).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            order = inbox.recv() => {
                let Some(Order { rule, done }) = order else { return };
                pods.rules.push(rule);
                pods.write_all().await;
                // The test may have stopped waiting.
                let _gone = done.send(());
            }
            event = events.next() => match event.expect("a watcher never ends") {
                // The watcher retries after an error.
                Err(_) | Ok(watcher::Event::Init | watcher::Event::InitDone) => {}
                Ok(watcher::Event::Apply(pod) | watcher::Event::InitApply(pod)) => pods.saw(pod).await,
                Ok(watcher::Event::Delete(pod)) => {
                    pods.known.remove(&key(&pod));
                }
            },
            () = timer => pods.write_all().await,
        }
    }
}

impl Pods {
    async fn saw(&mut self, pod: Pod) {
        let key = key(&pod);
        match self.known.get_mut(&key) {
            Some(known) if known.pod.uid() == pod.uid() => known.pod = pod,
            _ => {
                let is_control = self.is_control(&key).await;
                self.known.insert(key.clone(), KnownPod { pod, seen: Instant::now(), written: None, is_control });
            }
        }
        self.write(&key).await;
    }

    /// Only its Deployment marks a control, so this needs a request.
    async fn is_control(&self, (namespace, pod): &(String, String)) -> bool {
        let matters = |rule: &Rule| rule.namespace == *namespace && rule.behaviour == Behaviour::BrokenRelease;
        if !self.rules.iter().any(matters) {
            return false;
        }
        // The name of a pod ends with the hash of its template, and a random suffix.
        let name = pod.rsplitn(3, '-').last().unwrap_or(pod);
        let deployment = Api::<Deployment>::namespaced(self.client.clone(), namespace).get(name).await;
        let Ok(deployment) = deployment else { return false };
        deployment.annotations().get(VERSION_ANNOTATION).is_some_and(|version| version.starts_with(CONTROL_PREFIX))
    }

    async fn write_all(&mut self) {
        let keys: Vec<_> = self.known.keys().cloned().collect();
        for key in keys {
            self.write(&key).await;
        }
    }

    async fn write(&mut self, key: &(String, String)) {
        let Some(known) = self.known.get(key) else { return };
        let (state, _) = self.wanted(known);
        if known.written == Some(state) || known.pod.metadata.deletion_timestamp.is_some() {
            return;
        }
        self.addresses += 1;
        let patch = json!({
            "metadata": {"uid": known.pod.uid()},
            "status": status(&known.pod, state, self.addresses),
        });
        let api = Api::<Pod>::namespaced(self.client.clone(), &key.0);
        // After an error, the next timer writes the status again.
        if api.patch_status(&key.1, &PatchParams::default(), &Patch::Merge(patch)).await.is_ok() {
            self.known.get_mut(key).expect("nothing removed it").written = Some(state);
        }
    }

    /// The state that a pod should have now, and when that changes by itself.
    fn wanted(&self, known: &KnownPod) -> (State, Option<Instant>) {
        let (behaviour, since) = self.behaviour(known);
        match behaviour {
            Behaviour::Ready => (State::Ready, None),
            Behaviour::NeverReady => (State::NotReady, None),
            Behaviour::BrokenRelease if known.is_control => (State::Ready, None),
            Behaviour::Crash | Behaviour::BrokenRelease => (State::Crashing, None),
            Behaviour::ReadyAfter(time) if since + time <= Instant::now() => (State::Ready, None),
            Behaviour::ReadyAfter(time) => (State::NotReady, Some(since + time)),
        }
    }

    fn behaviour(&self, known: &KnownPod) -> (Behaviour, Instant) {
        let (namespace, name) = key(&known.pod);
        let fits = |rule: &&Rule| rule.namespace == namespace && name.starts_with(&rule.name_prefix);
        // The last of several greatest ones is taken.
        if let Some(rule) = self.rules.iter().filter(fits).max_by_key(|rule| rule.name_prefix.len()) {
            return (rule.behaviour, known.seen.max(rule.given));
        }
        let annotation = known.pod.annotations().get(ANNOTATION);
        (annotation.map_or(Behaviour::Ready, |text| Behaviour::parse(text)), known.seen)
    }

    /// When the state of a pod changes next without an event.
    fn next_due(&self) -> Option<Instant> {
        let due = |known: &KnownPod| match self.wanted(known) {
            _ if known.pod.metadata.deletion_timestamp.is_some() => None,
            (state, _) if known.written != Some(state) => Some(Instant::now() + POLL_INTERVAL),
            (_, due) => due,
        };
        self.known.values().filter_map(due).min()
    }
}

fn key(pod: &Pod) -> (String, String) {
    (pod.namespace().unwrap_or_default(), pod.name_any())
}

fn status(pod: &Pod, state: State, address: u32) -> Value {
    let now = SystemClock.now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    let ready = if state == State::Ready { "True" } else { "False" };
    let condition = |kind: &str, status: &str| json!({"type": kind, "status": status, "lastTransitionTime": now});
    let container_state = match state {
        State::Ready | State::NotReady => json!({"running": {"startedAt": now}}),
        State::Crashing => json!({"waiting": {
            "reason": "CrashLoopBackOff",
            "message": "back-off 40s restarting failed container",
        }}),
    };
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers).map(|container| {
        json!({
            "name": container.name,
            "image": container.image,
            "imageID": "",
            "ready": state == State::Ready,
            "started": state != State::Crashing,
            "restartCount": if state == State::Crashing { 3 } else { 0 },
            "state": container_state,
        })
    });
    json!({
        "phase": "Running",
        // Test processes run at the same time, and some start a server at this address.
        "podIP": format!("127.{}.{}.{}", std::process::id() % 250 + 1, address / 250 % 250, address % 250 + 1),
        "startTime": now,
        "conditions": [
            condition("PodScheduled", "True"),
            condition("Initialized", "True"),
            condition("ContainersReady", ready),
            condition("Ready", ready),
        ],
        "containerStatuses": containers.collect::<Vec<_>>(),
    })
}

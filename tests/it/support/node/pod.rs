//! The life of a pod: binding, the order of its containers, its status, and its deletion.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use serde_json::{Value, json};
use serin::clock::{Clock as _, SystemClock};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::container::{self, Container, Role, State, Status};
use super::{Host, NAME, items, text, volumes};
use crate::support::own_network::PodNetwork;

/// The time between two attempts to get what a pod needs, or to write its status.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How often volumes follow their ConfigMaps and Secrets: the default of a kubelet.
const SYNC_INTERVAL: Duration = Duration::from_secs(60);

/// A pod on the node.
pub(super) struct LocalPod {
    pub(super) host: Arc<Host>,
    /// The object, with its node, its address and the volume of its ServiceAccount.
    pub(super) object: Value,
    pub(super) network: PodNetwork,
    pub(super) directory: PathBuf,
    /// Init containers first.
    pub(super) statuses: watch::Sender<Vec<Status>>,
    /// The end of the grace period, once the pod is being deleted.
    deadline: watch::Receiver<Option<Instant>>,
}

/// Runs a pod until it is deleted.
pub(super) async fn run(host: Arc<Host>, mut object: Value, number: u16, deadline: watch::Receiver<Option<Instant>>) {
    let api = Api::<Pod>::namespaced(host.client.clone(), text(&object["metadata"]["namespace"]));
    if !bind(&api, &object).await {
        return;
    }
    let network = tokio::task::spawn_blocking(move || PodNetwork::create(number)).await.unwrap();
    object["spec"]["nodeName"] = NAME.into();
    object["status"]["podIP"] = network.address.to_string().into();
    volumes::add_service_account(&host, &mut object).await;
    let directory = host.directory.join(text(&object["metadata"]["name"]));
    std::fs::create_dir_all(&directory).unwrap();
    let hosts = format!("127.0.0.1 localhost\n{} {}\n", network.address, text(&object["metadata"]["name"]));
    std::fs::write(directory.join("hosts"), hosts).unwrap();
    let statuses = watch::Sender::new(containers(&object).map(|(_, role)| Status::new(role)).collect());
    let pod = LocalPod { host, object, network, directory, statuses, deadline };
    tokio::select! {
        () = pod.run_containers() => {}
        () = pod.report(&api) => {}
    }
    // Only the kubelet ends the deletion of a pod that is bound to a node.
    let preconditions =
        Preconditions { uid: Some(text(&pod.object["metadata"]["uid"]).into()), resource_version: None };
    let at_once = DeleteParams::default().grace_period(0).preconditions(preconditions);
    while api.delete(pod.name(), &at_once).await.is_err_and(|error| !is_gone(&error)) {
        sleep(RETRY_INTERVAL).await;
    }
    tokio::task::spawn_blocking(move || drop(pod));
}

/// Does the work of the scheduler. False if the pod was deleted before.
async fn bind(api: &Api<Pod>, pod: &Value) -> bool {
    let (name, uid) = (text(&pod["metadata"]["name"]), &pod["metadata"]["uid"]);
    let binding = json!({"metadata": {"name": name, "uid": uid}, "target": {"name": NAME}});
    loop {
        match api.create_subresource::<_, Value>("binding", name, &PostParams::default(), &binding).await {
            Ok(_) => return true,
            Err(error) if is_gone(&error) => return false,
            Err(_) => sleep(RETRY_INTERVAL).await,
        }
    }
}

/// Whether the pod was deleted, or another one has its name.
fn is_gone(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.is_not_found() || status.is_conflict())
}

/// The containers of a pod, init containers first.
fn containers(pod: &Value) -> impl Iterator<Item = (&Value, Role)> {
    let role = |spec: &Value| if spec["restartPolicy"] == "Always" { Role::Sidecar } else { Role::Init };
    let first = items(&pod["spec"]["initContainers"]).iter().map(move |spec| (spec, role(spec)));
    first.chain(items(&pod["spec"]["containers"]).iter().map(|spec| (spec, Role::Main)))
}

impl LocalPod {
    pub(super) fn name(&self) -> &str {
        text(&self.object["metadata"]["name"])
    }

    pub(super) fn namespace(&self) -> &str {
        text(&self.object["metadata"]["namespace"])
    }

    /// Prints a line, which the output of a failed test shows.
    #[expect(clippy::print_stdout, reason = "the log of the test")]
    pub(super) fn note(&self, event: &str) {
        println!("{:.3} pod {}: {event}", SystemClock.now(), self.name());
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.deadline.borrow().is_some()
    }

    /// Waits until the pod is being deleted.
    pub(super) async fn deleted(&self) {
        // An error means that the test is ending.
        let _is_ending = self.deadline.clone().wait_for(Option::is_some).await.is_err();
    }

    /// Waits for the end of the grace period, which a second deletion can shorten.
    pub(super) async fn grace_period_ended(&self) {
        self.deleted().await;
        let mut deadline = self.deadline.clone();
        loop {
            let end = deadline.borrow_and_update().unwrap_or_else(Instant::now);
            tokio::select! {
                () = sleep_until(end) => return,
                Ok(()) = deadline.changed() => {}
            }
        }
    }

    /// Waits until `holds` returns true for the statuses of the containers.
    pub(super) async fn until(&self, holds: impl Fn(&[Status]) -> bool) {
        self.statuses.subscribe().wait_for(|all| holds(all)).await.expect("the pod has the sender");
    }

    async fn run_containers(&self) {
        tokio::select! {
            () = self.mount_volumes() => {}
            () = self.deleted() => return,
        }
        let all = containers(&self.object).enumerate();
        let runs = all.map(|(index, (spec, role))| container::run(Container { pod: self, spec, role, index }));
        let sync = async {
            loop {
                sleep(SYNC_INTERVAL).await;
                // A volume keeps its files if its ConfigMap was deleted.
                let _kept = volumes::write(self).await;
            }
        };
        tokio::select! {
            _ = join_all(runs) => {}
            () = sync => {}
        }
    }

    async fn mount_volumes(&self) {
        while let Err(message) = volumes::write(self).await {
            let waiting = State::Waiting { reason: "ContainerCreating", message };
            if self.statuses.borrow()[0].state != waiting {
                self.note(&format!("{waiting:?}"));
                self.statuses.send_modify(|all| all.iter_mut().for_each(|status| status.state = waiting.clone()));
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Writes the status after each change. Never returns.
    async fn report(&self, api: &Api<Pod>) {
        let (mut changes, mut times) = (self.statuses.subscribe(), Times::default());
        loop {
            let status = self.status(&changes.borrow_and_update(), &mut times);
            let patch = Patch::Merge(json!({"metadata": {"uid": self.object["metadata"]["uid"]}, "status": status}));
            match api.patch_status(self.name(), &PatchParams::default(), &patch).await {
                Ok(_) => changes.changed().await.expect("the pod has the sender"),
                Err(_) => sleep(RETRY_INTERVAL).await,
            }
        }
    }

    fn status(&self, statuses: &[Status], times: &mut Times) -> Value {
        let (first, main) = statuses.split_at(items(&self.object["spec"]["initContainers"]).len());
        let is_running = main.iter().all(|status| status.restarts > 0 || status.state.is_running());
        let is_initialized = is_running || first.iter().all(Status::lets_next_start);
        let is_ready = statuses.iter().all(|status| status.role == Role::Init || status.is_ready);
        let start_time = times.since("start", true);
        let conditions = [
            ("PodScheduled", true),
            ("Initialized", is_initialized),
            ("ContainersReady", is_ready),
            ("Ready", is_ready),
        ];
        let conditions = conditions.map(|(kind, holds)| {
            let status = if holds { "True" } else { "False" };
            json!({"type": kind, "status": status, "lastTransitionTime": times.since(kind, holds)})
        });
        let all: Vec<Value> = containers(&self.object).zip(statuses).map(|((spec, _), it)| it.render(spec)).collect();
        json!({
            "phase": if is_running || self.is_deleted() { "Running" } else { "Pending" },
            "podIP": self.object["status"]["podIP"],
            "startTime": start_time,
            "conditions": conditions,
            "initContainerStatuses": all[..first.len()],
            "containerStatuses": all[first.len()..],
        })
    }
}

/// The value of each condition, and the time of its last change.
#[derive(Default)]
struct Times(BTreeMap<&'static str, (bool, String)>);

impl Times {
    fn since(&mut self, condition: &'static str, holds: bool) -> String {
        if self.0.get(condition).is_none_or(|(held, _)| *held != holds) {
            self.0.insert(condition, (holds, now()));
        }
        self.0[condition].1.clone()
    }
}

/// The time, as in a status.
pub(super) fn now() -> String {
    format!("{:.0}", SystemClock.now())
}

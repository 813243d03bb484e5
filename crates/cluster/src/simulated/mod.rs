//! A Kubernetes cluster in memory: an API server with server-side apply, and the controllers of
//! Deployments, of a gateway and of garbage collection. `serin run --simulate`, scenario files and
//! the fault search use it.
//!
//! `tests/it/cluster/contract` runs the same cases against this cluster and a real one. Missing
//! here: Namespace objects (every namespace exists), admission beyond one hook, and the validation
//! of custom resources. The pods of Deployments are not stored, so only a list by label has them.

mod apply;
mod controllers;
mod defaults;
mod faults;
mod garbage;
mod gateway;
mod pods;
mod requests;
mod room;
mod store;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::channel::mpsc;
use futures::stream::{BoxStream, StreamExt as _};
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use serde_json::Value;

pub use defaults::with_defaults;
pub use faults::{ClusterCall, ClusterFault, Delivery, Verb};
pub(crate) use faults::{DeliveryRule, FaultRule};

use crate::secrecy::without_values;
use crate::{Cluster, ClusterError, ClusterReader, one_or_all, with_label, with_text};
use requests::SERIN;
use serin_api::pods::LogWindow;
use serin_api::workload::{STATEFUL_SET, stable_name, tested_workload};
use serin_base::ids::{AgentKey, Uid};
use serin_base::object::{Apply, EventRecord, Kind, MergePatch, Object, ObjectKey, Part};
use serin_io::clock::Clock;
use store::{ClusterState, Writer};

/// Accepts or refuses an object before it is stored, as a schema, a CEL rule or a webhook would.
pub type Admission = Box<dyn Fn(&Object) -> Result<(), String> + Send + Sync>;

/// Chooses how the pods of a Deployment behave, from its key and its pod template.
pub type PodScript = Box<dyn Fn(&ObjectKey, &Value) -> PodBehaviour + Send>;

/// The lines that a pod has logged from a time on, each with its time.
pub type LogScript = Arc<dyn Fn(&Object, Timestamp) -> Result<String, ClusterError> + Send + Sync>;

/// How a new pod behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodBehaviour {
    /// It becomes ready after this time.
    ReadyAfter(SignedDuration),
    /// It never becomes ready, as after a crash or without an image.
    NeverReady,
}

/// A number of pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodCount {
    /// All pods.
    All,
    /// This number, or all if there are fewer.
    AtMost(usize),
}

/// One pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodView {
    pub name: String,
    /// The Deployment that it belongs to.
    pub deployment: ObjectKey,
    /// Its label `omnia.altairalabs.ai/track`.
    pub track: Option<String>,
    /// The annotation `serin.dev/variant` of its template, or else of its Deployment when the
    /// template was applied.
    pub version_digest: Option<String>,
    /// The revision of the Deployment that it was created for.
    pub template_revision: u64,
    /// When it was created.
    pub created: Timestamp,
    /// Whether it is available.
    pub is_available: bool,
}

/// One write, by Serin or somebody else.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteRecord {
    /// When it happened.
    pub(crate) time: Timestamp,
    /// The field manager.
    pub manager: String,
    /// The operation.
    pub verb: Verb,
    /// The object.
    pub key: ObjectKey,
    /// Whether it changed the object.
    pub(crate) effect: WriteEffect,
}

/// Whether a write changed its object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteEffect {
    /// The object has a new resource version.
    Changed,
    /// The object is the same as before.
    Nothing,
}

/// A Kubernetes cluster in memory. No method waits.
pub struct SimulatedCluster {
    clock: Arc<dyn Clock>,
    state: Mutex<ClusterState>,
}

impl fmt::Debug for SimulatedCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimulatedCluster").field("objects", &self.state.lock().objects.len()).finish_non_exhaustive()
    }
}

impl SimulatedCluster {
    /// An empty cluster that serves every kind and whose pods are ready after two seconds.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, state: Mutex::new(ClusterState::new()) }
    }

    /// A new cluster that has copies of the objects and pods of this one.
    pub fn fork(&self, clock: Arc<dyn Clock>) -> Self {
        Self { clock, state: Mutex::new(self.state.lock().fork()) }
    }

    /// Stops serving a kind, as if its CRD were deleted. Its objects are gone.
    pub fn stop_serving(&self, kind: &Kind) {
        let mut state = self.state.lock();
        state.not_served.insert(kind.clone());
        state.drop_all(kind);
    }

    /// Serves a kind again.
    pub fn start_serving(&self, kind: &Kind) {
        self.state.lock().not_served.remove(kind);
    }

    /// Stops or starts the controller that accepts HTTPRoutes.
    pub fn set_gateway_running(&self, is_running: bool) {
        let mut state = self.state.lock();
        state.is_gateway_running = is_running;
        gateway::restart(&mut state);
    }

    /// Lets that controller answer in another way.
    pub fn set_gateway_rule(&self, rule: store::GatewayRule) {
        let mut state = self.state.lock();
        state.gateway_rule = Some(rule);
        gateway::restart(&mut state);
    }

    /// Sets the admission of all objects.
    pub fn set_admission(&self, admission: Admission) {
        self.state.lock().admission = Some(admission);
    }

    /// Sets how new pods behave.
    pub fn set_pod_script(&self, script: PodScript) {
        self.state.lock().pod_script = script;
    }

    /// Sets what pods log. By default, they log nothing.
    pub fn set_log_script(&self, script: LogScript) {
        self.state.lock().log_script = Some(script);
    }

    /// Makes ready pods of a Deployment fail for good. Returns how many failed. The status of the
    /// Deployment shows it after the next [`Self::advance`].
    pub fn fail_pods(&self, deployment: &ObjectKey, pods: PodCount) -> usize {
        let count = match pods {
            PodCount::All => usize::MAX,
            PodCount::AtMost(count) => count,
        };
        controllers::fail_pods(&mut self.state.lock(), deployment, count, self.clock.now())
    }

    /// Deletes a `PodFault`, and lets its pods start at the kubelet's next attempt.
    pub fn end_pod_fault(&self, fault: &ObjectKey) {
        self.delete_by_hand("test", fault);
        controllers::end_pod_fault(&mut self.state.lock(), fault, self.clock.now());
    }

    /// Makes all pods of a Deployment ready, also those that never were.
    pub fn recover_pods(&self, deployment: &ObjectKey) {
        controllers::recover_pods(&mut self.state.lock(), deployment, self.clock.now());
    }

    /// Runs the controllers up to the current time. Returns when they have work again, if nothing
    /// is written before.
    pub fn advance(&self) -> Option<Timestamp> {
        controllers::advance(&mut self.state.lock(), self.clock.now())
    }

    /// Runs the controllers forever, in real time. Needs a tokio runtime.
    pub async fn run_in_real_time(self: Arc<Self>) {
        let mut changes = self.changes();
        loop {
            let wait = self.advance().map_or(LONGEST_SLEEP, |next| {
                let left = next.duration_since(self.clock.now());
                Duration::try_from(left).unwrap_or(Duration::ZERO).min(LONGEST_SLEEP)
            });
            // After a change as well as after the wait, there may be work.
            let _ = tokio::time::timeout(wait, changes.next()).await;
        }
    }

    /// Injects faults into all further calls of [`Cluster`].
    pub fn inject_faults(&self, rule: FaultRule) {
        self.state.lock().fault_rule = Some(rule);
    }

    /// Ends all faults: of calls, notifications, watches and delayed reads.
    pub fn clear_faults(&self) {
        let mut state = self.state.lock();
        state.fault_rule = None;
        state.delivery_rule = None;
        state.unwatched.clear();
        state.stale_pods = None;
        state.set_lag(0);
    }

    /// Delays reads of [`Cluster`], and notifications, by a number of writes. A reader never sees
    /// an older state than before.
    pub fn set_lag(&self, writes: u64) {
        self.state.lock().set_lag(writes);
    }

    /// Lets the watches die in silence: readers keep the pods with this `label` as they are now,
    /// and see no further write of others. [`Self::clear_faults`] ends that.
    pub fn silence_watches(&self, label: (&str, &str)) {
        let mut state = self.state.lock();
        state.stale_pods = Some(controllers::listing::pod_objects(&state, None, label));
        state.set_lag(u64::from(u32::MAX));
    }

    /// Shows all writes so far to readers.
    pub fn catch_up(&self) {
        self.state.lock().catch_up();
    }

    /// Chooses which notifications about changed objects are lost.
    pub fn lose_notifications(&self, rule: DeliveryRule) {
        self.state.lock().delivery_rule = Some(rule);
    }

    /// Notifies readers of every object of a kind, as a restarted watch does.
    #[cfg(test)]
    pub(crate) fn resync(&self, kind: &Kind) {
        let mut state = self.state.lock();
        let keys: Vec<ObjectKey> = state.objects.keys().filter(|key| key.kind == *kind).cloned().collect();
        for key in keys {
            state.notify(&key);
        }
    }

    /// Breaks the watch of a kind. Its notifications are lost, and [`ClusterReader::is_current`] is
    /// false. Reads still work.
    pub fn stop_watching(&self, kind: &Kind) {
        self.state.lock().unwatched.insert(kind.clone());
    }

    /// Repairs the watch of a kind. The next resync repeats the lost notifications.
    pub fn start_watching(&self, kind: &Kind) {
        self.state.lock().unwatched.remove(kind);
    }

    /// Whether a fault has ended the process that uses this cluster.
    pub fn is_crashed(&self) -> bool {
        self.state.lock().is_crashed
    }

    /// Starts a new process. Calls work again, reads are current, and streams of the old process
    /// end.
    pub fn restart(&self) {
        self.state.lock().restart();
    }

    /// Removes all objects and pods, as if another cluster took the place of this one.
    pub fn lose_everything(&self) {
        self.state.lock().lose_everything();
    }

    /// Changes an object as `kubectl edit` does.
    pub fn edit(
        &self,
        manager: &str,
        key: &ObjectKey,
        change: impl FnOnce(&mut Object),
    ) -> Result<Arc<Object>, ClusterError> {
        self.state.lock().update(manager, key, Part::Main, self.clock.now(), Writer::Other, change)
    }

    /// [`Self::edit`] for the status.
    pub fn edit_status(&self, manager: &str, key: &ObjectKey, change: impl FnOnce(&mut Object)) {
        let edited = self.state.lock().update(manager, key, Part::Status, self.clock.now(), Writer::Other, change);
        edited.expect("the object exists");
    }

    /// Creates an object as `kubectl create` does.
    pub fn create(&self, manager: &str, object: &Object) -> Result<Arc<Object>, ClusterError> {
        let (now, key) = (self.clock.now(), object.key());
        let mut state = self.state.lock();
        state.check_served(&key.kind)?;
        if state.objects.contains_key(&key) {
            return Err(ClusterError::Exists { key });
        }
        let mut object = object.clone();
        object.fields_mut().remove("status");
        apply::drop_empty(&mut object);
        defaults::fill_in(&mut object, &key.kind);
        let bare = Object::bare(&key);
        let entries = apply::entries_after_update(&bare, &object, &[], manager, Part::Main, now);
        let (object, effect) = state.commit(&key, object, entries, Writer::Other, now)?;
        state.log_write(now, manager, Verb::Update, &key, effect);
        Ok(object)
    }

    /// Applies an object as `kubectl apply --server-side` does: the fields of other managers stay.
    pub fn apply_as(&self, manager: &str, object: &Object) -> Result<(), ClusterError> {
        let now = self.clock.now();
        let key = object.key();
        let mut state = self.state.lock();
        state.check_served(&key.kind)?;
        let (merged, entries) = state.merge_as(manager, object, Part::Main, now);
        let (_, effect) = state.commit(&key, merged, entries, Writer::Other, now)?;
        state.log_write(now, manager, Verb::Update, &key, effect);
        Ok(())
    }

    /// Creates an object, or replaces all of it, as another tool does.
    pub fn deploy(&self, object: &Object) -> Result<Arc<Object>, ClusterError> {
        match self.live(&object.key()) {
            Some(_) => self.edit("helm", &object.key(), |live| live.clone_from(object)),
            None => self.create("helm", object),
        }
    }

    /// The name of the stable Deployment of an agent.
    pub fn stable_name(&self, agent: &AgentKey) -> String {
        self.live(&ObjectKey::agent(agent)).map_or_else(|| agent.name.clone(), |live| stable_name(&live))
    }

    /// The workload of an `agent`, if it runs in place.
    pub fn workload_in_place(&self, agent: &AgentKey) -> Option<ObjectKey> {
        tested_workload(&*self.live(&ObjectKey::agent(agent))?)
    }

    /// The Deployment with this name, unless only a StatefulSet has it.
    pub fn workload_key(&self, namespace: &str, name: &str) -> ObjectKey {
        let stateful_set = ObjectKey::new(STATEFUL_SET, namespace, name);
        let deployment = ObjectKey::new(Kind::DEPLOYMENT, namespace, name);
        if self.live(&deployment).is_none() && self.live(&stateful_set).is_some() { stateful_set } else { deployment }
    }

    /// Gives an object the uid and the generation that it had in another cluster, as a restored
    /// backup does.
    pub fn set_identity(&self, key: &ObjectKey, uid: &Uid, generation: i64) {
        self.state.lock().set_identity(key, uid, generation);
    }

    /// Deletes an object as `kubectl delete` does.
    pub fn delete_by_hand(&self, manager: &str, key: &ObjectKey) {
        let now = self.clock.now();
        let mut state = self.state.lock();
        let effect = state.remove(key, Writer::Other, now);
        state.log_write(now, manager, Verb::Delete, key, effect);
    }

    /// The current object, whatever faults are injected.
    pub fn live(&self, key: &ObjectKey) -> Option<Arc<Object>> {
        self.state.lock().current(key)
    }

    /// All current objects, in the order of their keys.
    pub fn all_objects(&self) -> Vec<Arc<Object>> {
        self.state.lock().objects.values().map(|stored| Arc::clone(&stored.object)).collect()
    }

    /// The number of writes so far, as [`Self::set_lag`] counts them.
    pub fn revision(&self) -> u64 {
        self.state.lock().revision
    }

    /// All pods, as of the last [`Self::advance`].
    pub fn pods(&self) -> Vec<PodView> {
        let now = self.clock.now();
        controllers::listing::pods(&self.state.lock(), |_| true, now)
    }

    /// The last hundred thousand writes, the oldest first.
    pub fn write_log(&self) -> Vec<WriteRecord> {
        self.state.lock().log.iter().cloned().collect()
    }

    /// All events, the oldest first.
    pub fn events(&self) -> Vec<EventRecord> {
        self.state.lock().events.clone()
    }

    /// Carries out a call, or injects a fault.
    fn call<T>(
        &self,
        verb: Verb,
        key: &ObjectKey,
        act: impl FnOnce(&mut ClusterState, Timestamp) -> Result<T, ClusterError>,
    ) -> Result<T, ClusterError> {
        let now = self.clock.now();
        let mut state = self.state.lock();
        if state.is_crashed {
            return Err(crashed());
        }
        let fault = state.fault_rule.as_mut().map_or(ClusterFault::None, |rule| rule(&ClusterCall { verb, key }));
        let outcome = match fault {
            ClusterFault::None => act(&mut state, now),
            ClusterFault::FailBefore(error) => Err(error),
            ClusterFault::FailAfter(error) => {
                // The caller does not see the result.
                drop(act(&mut state, now));
                Err(error)
            }
            ClusterFault::CrashBefore => {
                state.is_crashed = true;
                Err(crashed())
            }
            ClusterFault::CrashAfter => {
                drop(act(&mut state, now));
                state.is_crashed = true;
                Err(crashed())
            }
        };
        outcome.map_err(|error| without_values(&key.kind, error))
    }

    fn list_some(
        &self,
        kind: &Kind,
        namespace: Option<&str>,
        select: impl FnOnce(Vec<Arc<Object>>) -> Vec<Arc<Object>>,
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        let key = ObjectKey::new(kind.clone(), namespace.unwrap_or_default(), "");
        self.call(Verb::List, &key, |state, _| {
            state.check_served(kind)?;
            let objects = select(state.all_visible(kind, namespace));
            state.listed_objects += objects.len();
            Ok(objects)
        })
    }

    /// How many objects all lists have returned.
    pub fn listed_objects(&self) -> usize {
        self.state.lock().listed_objects
    }
}

/// The longest wait without a notification. A write ends the wait at once.
const LONGEST_SLEEP: Duration = Duration::from_secs(60);

fn crashed() -> ClusterError {
    ClusterError::Unavailable { why: "this process has ended".to_owned() }
}

#[async_trait]
impl ClusterReader for SimulatedCluster {
    async fn get(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
        self.call(Verb::Get, key, |state, _| {
            state.check_served(&key.kind)?;
            Ok(state.visible(key))
        })
    }

    async fn log(&self, namespace: &str, window: LogWindow<'_>) -> Result<String, ClusterError> {
        let script = self.state.lock().log_script.clone();
        let Some(script) = script else { return Ok(String::new()) };
        let pod = controllers::listing::pod_object(&self.state.lock(), namespace, window.pod);
        pod.map_or(Ok(String::new()), |pod| script(&pod, window.since))
    }

    async fn list(&self, kind: &Kind, namespace: Option<&str>) -> Result<Vec<Arc<Object>>, ClusterError> {
        self.list_some(kind, namespace, |all| all)
    }

    async fn list_where(
        &self,
        kind: &Kind,
        namespace: &str,
        field: &str,
        text: &str,
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        self.list_some(kind, one_or_all(namespace), |all| with_text(all, field, text))
    }

    async fn list_labelled(
        &self,
        kind: &Kind,
        namespace: Option<&str>,
        label: (&str, &str),
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        let stale_pods = self.state.lock().stale_pods.clone().filter(|_| *kind == Kind::POD);
        match stale_pods {
            Some(pods) => Ok(with_label(pods, label)),
            None => self.list_labelled_from_server(kind, namespace, label).await,
        }
    }

    async fn get_from_server(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
        self.call(Verb::Get, key, |state, _| Ok(state.current(key)))
    }

    async fn list_labelled_from_server(
        &self,
        kind: &Kind,
        namespace: Option<&str>,
        label: (&str, &str),
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        let mut objects = self.list_some(kind, namespace, |all| with_label(all, label))?;
        if *kind == Kind::POD {
            objects.extend(controllers::listing::pod_objects(&self.state.lock(), namespace, label));
        }
        Ok(objects)
    }

    async fn serves(&self, kind: &Kind) -> Result<bool, ClusterError> {
        let key = ObjectKey::new(kind.clone(), "", "");
        self.call(Verb::Serves, &key, |state, _| Ok(state.check_served(kind).is_ok()))
    }

    fn is_current(&self, kind: &Kind, _namespace: &str) -> bool {
        !self.state.lock().unwatched.contains(kind)
    }

    fn changes(&self) -> BoxStream<'static, ObjectKey> {
        let (sender, receiver) = mpsc::unbounded();
        self.state.lock().subscribers.push(sender);
        receiver.boxed()
    }
}

#[async_trait]
impl Cluster for SimulatedCluster {
    /// Every user has all rights.
    fn acting_as(self: Arc<Self>, _user: &str) -> Arc<dyn Cluster> {
        self
    }

    async fn apply(&self, write: &Apply) -> Result<Arc<Object>, ClusterError> {
        let verb = Verb::Apply(write.manager, write.part);
        self.call(verb, &write.object.key(), |state, now| state.apply(write, verb, now))
    }

    async fn preview(&self, write: &Apply) -> Result<Arc<Object>, ClusterError> {
        self.call(Verb::Preview, &write.object.key(), |state, now| {
            let (object, _) = state.merge(write, now)?;
            state.admit(&object)?;
            Ok(Arc::new(object))
        })
    }

    async fn patch(&self, write: &MergePatch) -> Result<Arc<Object>, ClusterError> {
        self.call(Verb::Patch, &write.key, |state, now| state.patch(write, now))
    }

    async fn delete(&self, key: &ObjectKey, uid: &Uid) -> Result<(), ClusterError> {
        self.call(Verb::Delete, key, |state, now| {
            state.check_served(&key.kind)?;
            let is_meant = state.current(key).is_some_and(|live| live.uid().as_ref() == Some(uid));
            let effect = if is_meant { state.remove(key, Writer::Serin, now) } else { WriteEffect::Nothing };
            state.log_write(now, SERIN, Verb::Delete, key, effect);
            Ok(())
        })
    }

    async fn record(&self, event: &EventRecord) -> Result<(), ClusterError> {
        self.call(Verb::Record, &event.about, |state, _| {
            state.events.push(event.clone());
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests;

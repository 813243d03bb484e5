//! The stored objects, and what delayed readers see of them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use futures::channel::mpsc::UnboundedSender;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::apply::{ManagerEntry, entries_after_update, seconds};
use super::controllers::DeploymentState;
use super::faults::{Delivery, DeliveryRule, FaultRule, Verb};
use super::garbage::Ownership;
use super::room::TerminatingPod;
use super::{Admission, PodBehaviour, PodScript, WriteEffect, WriteRecord};
use crate::ClusterError;
use serin_api::workload::TESTED_KINDS;
use serin_base::ids::Uid;
use serin_base::object::{EventRecord, Kind, Object, ObjectKey, Part};

/// Time until a pod is ready, if no script says otherwise.
pub(super) const DEFAULT_READY: SignedDuration = SignedDuration::from_secs(2);

/// An object with the entries of its `metadata.managedFields`.
#[derive(Clone)]
pub(super) struct Stored {
    pub(super) object: Arc<Object>,
    pub(super) managers: Vec<ManagerEntry>,
}

/// The author of a write. Serin always sees its own writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Writer {
    Serin,
    Other,
}

/// A change that readers do not see yet.
struct PendingChange {
    revision: u64,
    key: ObjectKey,
    before: Option<Arc<Object>>,
}

/// A message to readers that an object has changed.
struct WatchNotification {
    revision: u64,
    key: ObjectKey,
    is_own: bool,
}

/// Changes the conditions with which the gateway answers a route.
pub(super) type GatewayRule = fn(&Object, &mut Vec<Value>);

/// The state of the cluster.
pub(super) struct ClusterState {
    pub(super) objects: BTreeMap<ObjectKey, Stored>,
    pub(super) workloads: BTreeMap<ObjectKey, DeploymentState>,
    pub(super) terminating: Vec<TerminatingPod>,
    /// What a dead watch shows in place of the pods.
    pub(super) stale_pods: Option<Vec<Arc<Object>>>,
    /// Changed Deployments that the controller has not processed, with the time of the change.
    pub(super) dirty: BTreeMap<ObjectKey, Timestamp>,
    /// The time of the next event of each Deployment. An entry that differs from its
    /// `next_event_at` is out of date, and is skipped.
    pub(super) due: BTreeSet<(Timestamp, ObjectKey)>,
    ownership: Ownership,
    /// Changed objects that the gateway has not processed.
    pub(super) unrouted: BTreeSet<ObjectKey>,
    pub(super) is_gateway_running: bool,
    pub(super) gateway_rule: Option<GatewayRule>,
    pub(super) not_served: BTreeSet<Kind>,
    pub(super) unwatched: BTreeSet<Kind>,
    pub(super) admission: Option<Admission>,
    pub(super) pod_script: PodScript,
    pub(super) log_script: Option<super::LogScript>,
    pub(super) events: Vec<EventRecord>,
    pub(super) log: VecDeque<WriteRecord>,
    pub(super) fault_rule: Option<FaultRule>,
    pub(super) delivery_rule: Option<DeliveryRule>,
    pub(super) is_crashed: bool,
    pub(super) subscribers: Vec<UnboundedSender<ObjectKey>>,
    /// For the cost tests.
    pub(super) listed_objects: usize,
    pub(super) revision: u64,
    uids: u64,
    lag: u64,
    /// Readers see all changes up to this revision.
    visible_revision: u64,
    pending: VecDeque<PendingChange>,
    /// Revisions of the newest writes of Serin, which it sees although they are pending.
    own_revisions: BTreeMap<ObjectKey, u64>,
    notifications: VecDeque<WatchNotification>,
}

impl ClusterState {
    pub(super) fn new() -> Self {
        Self {
            objects: BTreeMap::new(),
            workloads: BTreeMap::new(),
            terminating: Vec::new(),
            stale_pods: None,
            dirty: BTreeMap::new(),
            due: BTreeSet::new(),
            ownership: Ownership::default(),
            unrouted: BTreeSet::new(),
            is_gateway_running: true,
            gateway_rule: None,
            not_served: BTreeSet::new(),
            unwatched: BTreeSet::new(),
            admission: None,
            pod_script: Box::new(|_, _| PodBehaviour::ReadyAfter(DEFAULT_READY)),
            log_script: None,
            events: Vec::new(),
            log: VecDeque::new(),
            fault_rule: None,
            delivery_rule: None,
            is_crashed: false,
            subscribers: Vec::new(),
            listed_objects: 0,
            // A new cluster already has objects of its own.
            revision: 100,
            uids: 0,
            lag: 0,
            visible_revision: 100,
            pending: VecDeque::new(),
            own_revisions: BTreeMap::new(),
            notifications: VecDeque::new(),
        }
    }

    /// The same objects and pods, with another script. The copy has no faults, readers or logs.
    pub(super) fn fork(&self) -> Self {
        Self {
            objects: self.objects.clone(),
            workloads: self.workloads.clone(),
            terminating: self.terminating.clone(),
            dirty: self.dirty.clone(),
            due: self.due.clone(),
            ownership: self.ownership.clone(),
            unrouted: self.unrouted.clone(),
            revision: self.revision,
            uids: self.uids,
            visible_revision: self.revision,
            ..Self::new()
        }
    }

    pub(super) fn lose_everything(&mut self) {
        self.catch_up();
        self.objects.clear();
        self.workloads.clear();
        self.terminating.clear();
        self.dirty.clear();
        self.ownership = Ownership::default();
    }

    /// Removes the objects of a kind, and tells no reader.
    pub(super) fn drop_all(&mut self, kind: &Kind) {
        for (key, stored) in self.objects.extract_if(.., |key, _| key.kind == *kind) {
            self.ownership.replace(&key, Some(&stored.object), None);
        }
    }

    /// Runs the admission hook.
    pub(super) fn admit(&self, object: &Object) -> Result<(), ClusterError> {
        let Some(admission) = &self.admission else { return Ok(()) };
        admission(object).map_err(|why| ClusterError::Invalid { key: object.key(), why })
    }

    /// Stores an object if it has changed. Returns the stored object.
    pub(super) fn commit(
        &mut self,
        key: &ObjectKey,
        mut object: Object,
        managers: Vec<ManagerEntry>,
        writer: Writer,
        now: Timestamp,
    ) -> Result<(Arc<Object>, WriteEffect), ClusterError> {
        let live = self.objects.get(key);
        let are_managers_same = live.is_some_and(|live| {
            live.managers.len() == managers.len() && live.managers.iter().zip(&managers).all(|(a, b)| a.is_same(b))
        });
        if let Some(live) = live.filter(|live| are_managers_same && *live.object == object) {
            return Ok((Arc::clone(&live.object), WriteEffect::Nothing));
        }
        self.admit(&object)?;
        let generation = match live {
            None => 1,
            Some(live) => live.object.generation() + i64::from(is_new_generation(&key.kind, &live.object, &object)),
        };
        if live.is_none() {
            self.uids += 1;
            object.set(&["metadata", "uid"], format!("00000000-0000-4000-8000-{:012x}", self.uids));
            object.set(&["metadata", "creationTimestamp"], seconds(now));
        }
        if has_generation(&key.kind) {
            object.set(&["metadata", "generation"], generation);
        }
        if !are_managers_same {
            let api_version = key.kind.api_version();
            let entries: Vec<Value> = managers.iter().map(|manager| manager.to_value(&api_version)).collect();
            match (entries.is_empty(), object.fields_mut().get_mut("metadata")) {
                (true, Some(Value::Object(metadata))) => drop(metadata.remove("managedFields")),
                _ => object.set(&["metadata", "managedFields"], entries),
            }
        }
        let is_gone = object.is_terminating()
            && object.at("/metadata/finalizers").and_then(Value::as_array).is_none_or(Vec::is_empty);
        self.revision += 1;
        object.set(&["metadata", "resourceVersion"], self.revision.to_string());
        let object = Arc::new(object);
        let before = if is_gone {
            self.objects.remove(key)
        } else {
            self.objects.insert(key.clone(), Stored { object: Arc::clone(&object), managers })
        };
        self.changed(key, before.map(|stored| stored.object), writer, now);
        Ok((object, WriteEffect::Changed))
    }

    /// Stores what a controller has written. The admission hook is only for people and Serin.
    pub(super) fn write_as_controller(&mut self, manager: &str, object: Object, part: Part, now: Timestamp) {
        let key = object.key();
        let entries = match self.objects.get(&key) {
            Some(live) => entries_after_update(&live.object, &object, &live.managers, manager, part, now),
            None => Vec::new(),
        };
        let admission = self.admission.take();
        let result = self.commit(&key, object, entries, Writer::Other, now);
        self.admission = admission;
        if let Ok((_, effect)) = result {
            self.log_write(now, manager, Verb::Update, &key, effect);
        }
    }

    pub(super) fn set_identity(&mut self, key: &ObjectKey, uid: &Uid, generation: i64) {
        // No new object may get the uid of another restored one.
        self.uids += 1000;
        if let Some(stored) = self.objects.get_mut(key) {
            let before = Arc::clone(&stored.object);
            let object = Arc::make_mut(&mut stored.object);
            object.set(&["metadata", "uid"], uid.as_str());
            object.set(&["metadata", "generation"], generation);
            self.ownership.replace(key, Some(&before), Some(object));
        }
    }

    /// Deletes an object, or marks it as terminating if it has finalizers.
    pub(super) fn remove(&mut self, key: &ObjectKey, writer: Writer, now: Timestamp) -> WriteEffect {
        let Some(stored) = self.objects.get(key).cloned() else { return WriteEffect::Nothing };
        let has_finalizers =
            stored.object.at("/metadata/finalizers").and_then(Value::as_array).is_some_and(|f| !f.is_empty());
        if has_finalizers {
            if stored.object.is_terminating() {
                return WriteEffect::Nothing;
            }
            let mut object = Object::clone(&stored.object);
            object.set(&["metadata", "deletionTimestamp"], seconds(now));
            object.set(&["metadata", "deletionGracePeriodSeconds"], 0);
            self.revision += 1;
            object.set(&["metadata", "resourceVersion"], self.revision.to_string());
            self.objects.insert(key.clone(), Stored { object: Arc::new(object), managers: stored.managers });
        } else {
            self.revision += 1;
            self.objects.remove(key);
        }
        self.changed(key, Some(stored.object), writer, now);
        WriteEffect::Changed
    }

    /// Deletes objects whose owners are all gone, and then their dependents.
    pub(super) fn collect_garbage(&mut self, now: Timestamp) {
        loop {
            let orphans = self.ownership.take_orphans(|key| Some(&*self.objects.get(key)?.object));
            if orphans.is_empty() {
                return;
            }
            for key in orphans {
                let effect = self.remove(&key, Writer::Other, now);
                self.log_write(now, "garbage-collector", Verb::Delete, &key, effect);
            }
        }
    }

    pub(super) fn log_write(
        &mut self,
        time: Timestamp,
        manager: &str,
        verb: Verb,
        key: &ObjectKey,
        effect: WriteEffect,
    ) {
        if self.log.len() == LOG_LENGTH {
            self.log.pop_front();
        }
        self.log.push_back(WriteRecord { time, manager: manager.to_owned(), verb, key: key.clone(), effect });
    }

    /// The current object.
    pub(super) fn current(&self, key: &ObjectKey) -> Option<Arc<Object>> {
        self.objects.get(key).map(|stored| Arc::clone(&stored.object))
    }

    /// The current objects of a kind in one namespace.
    pub(super) fn all_current<'a>(&'a self, kind: &'a Kind, namespace: &'a str) -> impl Iterator<Item = &'a Object> {
        let onwards = self.objects.range(ObjectKey::new(kind.clone(), namespace, "")..);
        let meant = onwards.take_while(move |(key, _)| key.kind == *kind && key.namespace == namespace);
        meant.map(|(_, stored)| stored.object.as_ref())
    }

    /// The object as readers see it.
    pub(super) fn visible(&self, key: &ObjectKey) -> Option<Arc<Object>> {
        match self.pending.iter().find(|change| change.key == *key && !self.is_visible(change)) {
            Some(change) => change.before.clone(),
            None => self.current(key),
        }
    }

    /// All objects of a kind as readers see them, in the order of their keys.
    pub(super) fn all_visible(&self, kind: &Kind, namespace: Option<&str>) -> Vec<Arc<Object>> {
        let from = ObjectKey::new(kind.clone(), namespace.unwrap_or_default(), "");
        let is_meant = |key: &ObjectKey| key.kind == *kind && namespace.is_none_or(|name| key.namespace == name);
        let current = self.objects.range(from..).take_while(|(key, _)| is_meant(key));
        if self.pending.is_empty() {
            return current.map(|(_, stored)| Arc::clone(&stored.object)).collect();
        }
        let mut all: BTreeMap<&ObjectKey, Option<Arc<Object>>> =
            current.map(|(key, stored)| (key, Some(Arc::clone(&stored.object)))).collect();
        // Readers still see the state before the oldest pending change, so it comes last.
        for change in self.pending.iter().rev() {
            if is_meant(&change.key) && !self.is_visible(change) {
                all.insert(&change.key, change.before.clone());
            }
        }
        all.into_values().flatten().collect()
    }

    /// Delays reads by a number of writes.
    pub(super) fn set_lag(&mut self, lag: u64) {
        self.lag = lag;
        self.show_up_to(self.revision.saturating_sub(lag));
    }

    /// Shows all writes so far to readers.
    pub(super) fn catch_up(&mut self) {
        self.show_up_to(self.revision);
    }

    /// Drops the streams and notifications of the process that ended.
    pub(super) fn restart(&mut self) {
        self.is_crashed = false;
        self.notifications.clear();
        self.subscribers.clear();
        self.catch_up();
    }

    /// Tells all readers that an object has changed.
    pub(super) fn notify(&mut self, key: &ObjectKey) {
        self.subscribers.retain(|subscriber| subscriber.unbounded_send(key.clone()).is_ok());
    }

    fn changed(&mut self, key: &ObjectKey, before: Option<Arc<Object>>, writer: Writer, now: Timestamp) {
        self.ownership.replace(key, before.as_deref(), self.objects.get(key).map(|stored| &*stored.object));
        if [Kind::HTTP_ROUTE, Kind::SERVICE, Kind::DEPLOYMENT].contains(&key.kind) {
            self.unrouted.insert(key.clone());
        }
        if TESTED_KINDS.contains(&key.kind) {
            self.dirty.entry(key.clone()).or_insert(now);
        }
        if key.kind.kind == "Node" {
            self.dirty.extend(self.workloads.keys().map(|deployment| (deployment.clone(), now)));
        }
        let is_own = writer == Writer::Serin;
        if self.lag > 0 {
            self.pending.push_back(PendingChange { revision: self.revision, key: key.clone(), before });
            if is_own {
                self.own_revisions.insert(key.clone(), self.revision);
            }
        }
        self.notifications.push_back(WatchNotification { revision: self.revision, key: key.clone(), is_own });
        self.show_up_to(self.revision.saturating_sub(self.lag));
    }

    fn show_up_to(&mut self, to: u64) {
        let visible = self.visible_revision.max(to);
        self.visible_revision = visible;
        while self.pending.front().is_some_and(|change| change.revision <= visible) {
            self.pending.pop_front();
        }
        self.own_revisions.retain(|_, revision| *revision > visible);
        let mut waiting = std::mem::take(&mut self.notifications);
        waiting.retain(|notification| {
            let WatchNotification { revision, key, is_own } = notification;
            if *revision > visible && !is_own {
                return true;
            }
            let delivery = self.delivery_rule.as_mut().map_or(Delivery::Arrives, |rule| rule(key));
            if delivery == Delivery::Arrives && (*is_own || !self.unwatched.contains(&key.kind)) {
                self.notify(key);
            }
            false
        });
        self.notifications = waiting;
    }

    fn is_visible(&self, change: &PendingChange) -> bool {
        change.revision <= self.own_revisions.get(&change.key).copied().unwrap_or(0).max(self.visible_revision)
    }
}

/// Limits the memory of a simulation that runs for weeks.
const LOG_LENGTH: usize = 100_000;

/// Whether the kind has a status subresource.
pub(super) fn has_status(kind: &Kind) -> bool {
    has_generation(kind) || *kind == Kind::SERVICE
}

fn has_generation(kind: &Kind) -> bool {
    let groups = [Kind::DEPLOYMENT, Kind::AGENT_RUNTIME, Kind::AGENT_ROLLOUT, Kind::VIRTUAL_SERVICE, Kind::HTTP_ROUTE]
        .map(|kind| kind.group);
    groups.contains(&kind.group)
}

fn is_new_generation(kind: &Kind, old: &Object, new: &Object) -> bool {
    if !has_generation(kind) {
        return false;
    }
    let is_other = |name: &str| old.fields().get(name) != new.fields().get(name);
    if *kind == Kind::DEPLOYMENT {
        return is_other("spec") || is_deployment_annotated(old, new);
    }
    let names = old.fields().keys().chain(new.fields().keys());
    names.filter(|name| !matches!(name.as_str(), "metadata" | "status")).any(|name| is_other(name))
}

/// Whether an apply has changed annotations of a Deployment, which also increases its generation.
/// Its controller writes one annotation together with the status, and that does not count.
fn is_deployment_annotated(old: &Object, new: &Object) -> bool {
    let annotations = |object: &Object| {
        let mut annotations = object.at("/metadata/annotations").cloned().unwrap_or_else(|| json!({}));
        if let Value::Object(annotations) = &mut annotations {
            annotations.remove(super::controllers::REVISION_ANNOTATION);
        }
        annotations
    };
    annotations(old) != annotations(new)
}

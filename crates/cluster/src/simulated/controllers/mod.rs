//! The Deployment controller with its ReplicaSets, and the scheduler.
//!
//! Nothing runs in the background. [`advance`] processes all events up to a time, in order. After a
//! jump of the clock by ten minutes, the result is the same as after ten minutes of small steps.

pub(super) mod listing;

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::apply::seconds;
use super::gateway;
use super::pods::{PodFault, SimulatedGate, SimulatedPod, scripted_key};
use super::room::{self, QuotaRefusal, TerminatingPod};
use super::store::ClusterState;
use serin_api::names::{TRACK_LABEL, TRAFFIC_GATE, VERSION_ANNOTATION};
use serin_api::workload::{STATEFUL_SET, has_traffic_gate};
use serin_base::object::{Kind, Object, ObjectKey, Part};

/// Annotation that the controller writes to a Deployment together with the status.
pub(super) const REVISION_ANNOTATION: &str = "deployment.kubernetes.io/revision";

const MANAGER: &str = "kube-controller-manager";

/// The default of `revisionHistoryLimit`: the number of ReplicaSets without pods that are kept.
const HISTORY: usize = 10;

/// The state of the controller for one Deployment.
#[derive(Clone)]
pub(super) struct DeploymentState {
    uid: String,
    sets: Vec<ReplicaSet>,
    revision: u64,
    pods_made: u64,
    counts: Counts,
    progressing: DeploymentCondition,
    progress_since: Timestamp,
    available: Option<DeploymentCondition>,
    refusal: Option<QuotaRefusal>,
    synced_at: Timestamp,
    next_event_at: Option<Timestamp>,
}

#[derive(Clone)]
struct ReplicaSet {
    revision: u64,
    template: Value,
    track: Option<String>,
    version_digest: Option<String>,
    pods: Vec<SimulatedPod>,
    /// The pods that it has deleted in the current sync.
    deleted: Vec<SimulatedPod>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Counts {
    replicas: i64,
    updated: i64,
    ready: i64,
    available: i64,
}

#[derive(Clone, PartialEq, Eq)]
struct DeploymentCondition {
    is_true: bool,
    reason: &'static str,
    message: String,
    updated: Timestamp,
    since: Timestamp,
}

/// The spec of a Deployment, as far as the controller uses it.
struct DeploymentSpec {
    replicas: usize,
    surge: usize,
    unavailable: usize,
    is_recreate: bool,
    is_paused: bool,
    min_ready: SignedDuration,
    deadline: Option<SignedDuration>,
}

/// Runs all controllers up to `now`. Returns the time of the next event.
pub(super) fn advance(state: &mut ClusterState, now: Timestamp) -> Option<Timestamp> {
    state.collect_garbage(now);
    let next = advance_deployments(state, now);
    gateway::sync(state, now);
    next
}

fn advance_deployments(state: &mut ClusterState, now: Timestamp) -> Option<Timestamp> {
    for (key, changed_at) in std::mem::take(&mut state.dirty) {
        // The clock may have been set back since the change.
        sync(state, &key, changed_at.min(now));
    }
    loop {
        let is_due = |(at, key): &(Timestamp, ObjectKey)| {
            state.workloads.get(key).is_some_and(|it| it.next_event_at == Some(*at))
        };
        while state.due.first().is_some_and(|event| !is_due(event)) {
            state.due.pop_first();
        }
        let events = state.due.first().map(|(at, key)| (*at, Some(key))).into_iter();
        let (time, key) = events.chain(state.terminating.iter().map(|pod| (pod.end, None))).min()?;
        if time > now {
            return Some(time);
        }
        match key.cloned() {
            Some(key) => sync(state, &key, time),
            None => end_pods(state, time),
        }
    }
}

/// See [`super::SimulatedCluster::end_pod_fault`].
pub(super) fn end_pod_fault(state: &mut ClusterState, fault: &ObjectKey, now: Timestamp) {
    let remaining = PodFault::all(state, &fault.namespace);
    for (key, workload) in state.workloads.iter_mut().filter(|(key, _)| key.namespace == fault.namespace) {
        for set in &mut workload.sets {
            let next = PodFault::of_template(&remaining, &set.template);
            set.pods.iter_mut().for_each(|pod| pod.end_fault(&fault.name, &next, now));
        }
        // A ReplicaSet whose pods are refused waits for its next attempt.
        if workload.refusal.is_none() {
            state.dirty.insert(key.clone(), now);
        }
    }
}

/// Removes the pods that have terminated, and gives their places to unschedulable ones.
fn end_pods(state: &mut ClusterState, now: Timestamp) {
    let ended: Vec<_> = state.terminating.extract_if(.., |pod| pod.end <= now).collect();
    ended.iter().for_each(|pod| state.notify(&pod.object.key()));
    for (key, workload) in state.workloads.iter_mut().filter(|(_, it)| it.pods().any(|pod| !pod.is_scheduled())) {
        workload.next_event_at = Some(now);
        state.due.insert((now, key.clone()));
    }
}

/// Makes up to `count` pods of a Deployment fail from `now` on, also those that are starting.
pub(super) fn fail_pods(state: &mut ClusterState, deployment: &ObjectKey, count: usize, now: Timestamp) -> usize {
    let Some(workload) = state.workloads.get_mut(deployment) else { return 0 };
    let failed = workload.pods_mut().map(|pod| pod.fail(now)).filter(|is_new| *is_new).take(count).count();
    state.dirty.entry(deployment.clone()).or_insert(now);
    failed
}

/// Makes all pods of a Deployment ready from `now` on.
pub(super) fn recover_pods(state: &mut ClusterState, deployment: &ObjectKey, now: Timestamp) {
    let Some(workload) = state.workloads.get_mut(deployment) else { return };
    workload.pods_mut().for_each(|pod| pod.recover(now));
    state.dirty.entry(deployment.clone()).or_insert(now);
}

/// Applies the `status` of a pod, of which only Serin's readiness gate is simulated.
pub(super) fn set_gate(state: &mut ClusterState, status: &Object, now: Timestamp) -> Option<Arc<Object>> {
    let key = ObjectKey::new(Kind::DEPLOYMENT, status.namespace(), status.name().rsplitn(3, '-').last()?);
    let pod = state.workloads.get_mut(&key)?.pods_mut().find(|pod| pod.name == status.name())?;
    pod.gate = Some(SimulatedGate { is_open: status.condition(TRAFFIC_GATE)?["status"] == "True", since: now });
    sync(state, &key, now);
    Some(Arc::new(status.clone()))
}

fn sync(state: &mut ClusterState, key: &ObjectKey, now: Timestamp) {
    let live = state.current(key);
    let uid = live.as_ref().map(|live| live.text("/metadata/uid").unwrap_or_default());
    if state.workloads.get(key).is_some_and(|workload| Some(workload.uid.as_str()) != uid)
        && let Some(mut deleted) = state.workloads.remove(key)
    {
        deleted.sets.iter_mut().for_each(|set| set.remove_pods(set.pods.len(), now));
        terminate(state, &mut deleted, key, now);
    }
    let Some((live, uid)) = live.as_ref().zip(uid) else { return };
    let (spec, mut quota) = (DeploymentSpec::of(live), room::in_quota(state, &key.namespace));
    let faults = PodFault::all(state, &key.namespace);
    let fault = PodFault::of_template(&faults, &live.spec()["template"]);
    let of_fault = fault.room(state, &key.namespace);
    quota = quota.into_iter().chain(of_fault).min();
    let mut workload = state.workloads.remove(key).unwrap_or_else(|| DeploymentState::new(uid, now));
    if !spec.is_paused || workload.sets.is_empty() {
        workload.take_template(live, now);
    }
    workload.pods_mut().for_each(|pod| pod.advance(now));
    // Nodes are counted without this Deployment, whose pods come and go in each step.
    let places = room::on_nodes(state);
    let scripted = scripted_key(state, key, live);
    let (mut created, mut is_refused) = (0, false);
    let mut create = |set: &ReplicaSet, number| {
        is_refused = quota == Some(0);
        quota = quota.map(|left| left.saturating_sub(1));
        created += u32::from(!is_refused);
        let name = format!("{}-{}-{number}", key.name, set.revision);
        let (script, fault) = (&state.pod_script, PodFault::of_template(&faults, &set.template));
        let mut pod =
            (!is_refused).then(|| SimulatedPod::new(name, number, script(&scripted, &set.template), fault, now))?;
        pod.gate = has_traffic_gate(&set.template["spec"]).then_some(SimulatedGate { is_open: false, since: now });
        Some(pod)
    };
    loop {
        schedule(&mut workload, places, now);
        if !workload.take_step(&spec, now, &mut create) {
            break;
        }
    }
    workload.refusal = is_refused.then(|| QuotaRefusal::after(workload.refusal.as_ref(), fault.message, created, now));
    terminate(state, &mut workload, key, now);
    workload.update_status(&spec, key, now);
    (workload.synced_at, workload.next_event_at) = (now, workload.next_event(&spec, now));
    state.due.extend(workload.next_event_at.map(|at| (at, key.clone())));
    state.unrouted.insert(key.clone());
    write_status(state, live, &workload, now);
    if workload.pods().any(SimulatedPod::changes_alone) {
        // This notification replaces the notifications about the pods of the Deployment.
        state.notify(key);
    }
    // The controller does not react to its own write.
    state.dirty.remove(key);
    state.workloads.insert(key.clone(), workload);
}

/// Schedules pods, as long as the Deployment takes at most this number of `places` on nodes.
fn schedule(workload: &mut DeploymentState, places: Option<usize>, now: Timestamp) {
    let deleted = workload.sets.iter().flat_map(|set| &set.deleted).filter(|pod| pod.end(now) > now);
    let free = places.map_or(usize::MAX, |places| {
        places.saturating_sub(workload.pods().filter(|pod| pod.is_scheduled()).count() + deleted.count())
    });
    workload.pods_mut().filter(|pod| !pod.is_scheduled()).take(free).for_each(|pod| pod.schedule(now));
}

/// Lets the pods that a Deployment has deleted terminate.
fn terminate(state: &mut ClusterState, workload: &mut DeploymentState, key: &ObjectKey, now: Timestamp) {
    let is_room_limited = room::on_nodes(state).or(room::in_quota(state, &key.namespace)).is_some();
    for set in &mut workload.sets {
        for pod in set.deleted.drain(..).filter(|pod| is_room_limited || pod.end(now) > now) {
            let mut object = pod.render(&key.namespace, &set.template, now);
            object.set(&["metadata", "deletionTimestamp"], seconds(pod.end(now)));
            object.set(&["metadata", "deletionGracePeriodSeconds"], 1);
            state.terminating.push(TerminatingPod { object: Arc::new(object), end: pod.end(now) });
        }
    }
}

impl DeploymentState {
    fn new(uid: &str, now: Timestamp) -> Self {
        let progressing = DeploymentCondition {
            is_true: true,
            reason: NEW_SET_CREATED,
            message: String::new(),
            updated: now,
            since: now,
        };
        Self {
            uid: uid.to_owned(),
            sets: Vec::new(),
            revision: 0,
            pods_made: 0,
            counts: Counts::default(),
            progressing,
            progress_since: now,
            available: None,
            refusal: None,
            synced_at: now,
            next_event_at: None,
        }
    }

    /// The pods that are not deleted.
    pub(super) fn pods(&self) -> impl Iterator<Item = &SimulatedPod> {
        self.sets.iter().flat_map(|set| &set.pods)
    }

    fn pods_mut(&mut self) -> impl Iterator<Item = &mut SimulatedPod> {
        self.sets.iter_mut().flat_map(|set| &mut set.pods)
    }

    /// Makes the ReplicaSet of the current template the last one, and creates it if necessary.
    fn take_template(&mut self, live: &Object, now: Timestamp) {
        let template = live.at("/spec/template").unwrap_or(&Value::Null);
        if self.sets.last().is_some_and(|set| set.template == *template) {
            return;
        }
        self.revision += 1;
        let set = match self.sets.iter().position(|set| set.template == *template) {
            Some(at) => ReplicaSet { revision: self.revision, ..self.sets.remove(at) },
            None => {
                self.progress_since = now;
                self.progressing.set(true, NEW_SET_CREATED, "Created new replica set".to_owned(), now);
                let digest = template
                    .pointer("/metadata/annotations")
                    .and_then(|annotations| annotations.get(VERSION_ANNOTATION)?.as_str())
                    .or_else(|| live.annotation(VERSION_ANNOTATION));
                let track = template.pointer("/metadata/labels").and_then(|labels| labels.get(TRACK_LABEL)?.as_str());
                ReplicaSet {
                    revision: self.revision,
                    template: template.clone(),
                    track: track.map(str::to_owned),
                    version_digest: digest.map(str::to_owned),
                    pods: Vec::new(),
                    deleted: Vec::new(),
                }
            }
        };
        self.sets.push(set);
        let empty = self.sets.iter().filter(|set| set.pods.is_empty()).count();
        if empty > HISTORY
            && let Some(oldest) = self.sets.iter().position(|set| set.pods.is_empty())
        {
            self.sets.remove(oldest);
        }
    }

    /// Does one step of a rolling update. False if there is nothing to do now.
    fn take_step(
        &mut self,
        spec: &DeploymentSpec,
        now: Timestamp,
        create: &mut dyn FnMut(&ReplicaSet, u64) -> Option<SimulatedPod>,
    ) -> bool {
        let all: usize = self.sets.iter().map(|set| set.pods.len()).sum();
        let Some((new, old)) = self.sets.split_last_mut() else { return false };
        let is_available = |pod: &SimulatedPod| pod.is_available(now, spec.min_ready);
        if new.pods.len() > spec.replicas {
            let surplus = new.pods.len() - spec.replicas;
            new.remove_pods(surplus, now);
            return true;
        }
        let has_old = old.iter().any(|set| !set.pods.is_empty());
        if spec.is_paused && has_old {
            return false;
        }
        if spec.is_recreate && has_old {
            old.iter_mut().for_each(|set| set.remove_pods(set.pods.len(), now));
            return true;
        }
        let room = (spec.replicas + spec.surge).saturating_sub(all).min(spec.replicas - new.pods.len());
        if room > 0
            && let Some(pod) = create(new, self.pods_made + 1)
        {
            self.pods_made += 1;
            new.pods.push(pod);
            return true;
        }
        // Old pods that are not available go first, then as many as new ones replace.
        let min_available = spec.replicas.saturating_sub(spec.unavailable);
        let new_unavailable = new.pods.iter().filter(|pod| !is_available(pod)).count();
        let mut removable = all.saturating_sub(min_available).saturating_sub(new_unavailable);
        let mut has_moved = false;
        for set in old.iter_mut() {
            let idle = set.pods.iter().filter(|pod| !is_available(pod)).count().min(removable);
            if idle > 0 {
                set.remove_pods(idle, now);
                removable -= idle;
                has_moved = true;
            }
        }
        let available = old.iter().flat_map(|set| &set.pods).chain(&new.pods).filter(|pod| is_available(pod)).count();
        let mut surplus = available.saturating_sub(min_available).min(removable);
        for set in old.iter_mut() {
            let count = set.pods.len().min(surplus);
            if count > 0 {
                set.remove_pods(count, now);
                surplus -= count;
                has_moved = true;
            }
        }
        has_moved
    }

    /// Counts the pods and updates the conditions.
    fn update_status(&mut self, spec: &DeploymentSpec, key: &ObjectKey, now: Timestamp) {
        let count = |pods: &[SimulatedPod], is_meant: &dyn Fn(&SimulatedPod) -> bool| {
            i64::try_from(pods.iter().filter(|pod| is_meant(pod)).count()).unwrap_or(i64::MAX)
        };
        let mut counts = Counts::default();
        for set in &self.sets {
            counts.replicas += count(&set.pods, &|_| true);
            counts.ready += count(&set.pods, &|pod| pod.is_ready(now) && pod.gate.is_none_or(|gate| gate.is_open));
            counts.available += count(&set.pods, &|pod| pod.is_available(now, spec.min_ready));
        }
        counts.updated = self.sets.last().map_or(0, |set| count(&set.pods, &|_| true));
        let before = std::mem::replace(&mut self.counts, counts);

        let replicas = i64::try_from(spec.replicas).unwrap_or(i64::MAX);
        let min_available = i64::try_from(spec.replicas.saturating_sub(spec.unavailable)).unwrap_or(i64::MAX);
        let (is_true, reason, message) = if counts.available >= min_available {
            (true, "MinimumReplicasAvailable", "Deployment has minimum availability.")
        } else {
            (false, "MinimumReplicasUnavailable", "Deployment does not have minimum availability.")
        };
        let available = self.available.get_or_insert_with(|| DeploymentCondition {
            is_true,
            reason,
            message: message.to_owned(),
            updated: now,
            since: now,
        });
        if available.is_true != is_true {
            available.set(is_true, reason, message.to_owned(), now);
        }

        let Some(deadline) = spec.deadline else { return };
        let was_complete = counts.replicas == counts.updated && self.progressing.reason == NEW_SET_AVAILABLE;
        if was_complete {
            return;
        }
        let set = format!("ReplicaSet \"{}-{}\"", key.name, self.revision);
        let is_complete = counts.updated == replicas && counts.replicas == replicas && counts.available == replicas;
        let has_progressed = counts.updated > before.updated
            || counts.replicas - counts.updated < before.replicas - before.updated
            || counts.ready > before.ready
            || counts.available > before.available;
        if is_complete {
            self.progress_since = now;
            self.progressing.set(true, NEW_SET_AVAILABLE, format!("{set} has successfully progressed."), now);
        } else if has_progressed {
            self.progress_since = now;
            self.progressing.set(true, "ReplicaSetUpdated", format!("{set} is progressing."), now);
        } else if self.is_timed(spec) && now.duration_since(self.progress_since) >= deadline {
            self.progressing.set(false, DEADLINE_EXCEEDED, format!("{set} has timed out progressing."), now);
        }
    }

    /// Whether the progress deadline applies.
    fn is_timed(&self, spec: &DeploymentSpec) -> bool {
        spec.deadline.is_some()
            && !spec.is_paused
            && !matches!(self.progressing.reason, NEW_SET_AVAILABLE | DEADLINE_EXCEEDED)
    }

    fn next_event(&self, spec: &DeploymentSpec, now: Timestamp) -> Option<Timestamp> {
        let of_pods = self.pods().flat_map(|pod| pod.events(spec.min_ready));
        let deadline = spec.deadline.filter(|_| self.is_timed(spec));
        let deadline = deadline.and_then(|deadline| self.progress_since.saturating_add(deadline).ok());
        of_pods.chain(deadline).chain(self.refusal.as_ref().map(|it| it.retry_at)).filter(|time| *time > now).min()
    }

    fn to_status(&self, observed: i64) -> Value {
        let mut status = json!({"observedGeneration": observed});
        let counts = self.counts;
        let fields = [
            ("replicas", counts.replicas),
            ("updatedReplicas", counts.updated),
            ("readyReplicas", counts.ready),
            ("availableReplicas", counts.available),
            ("unavailableReplicas", (counts.replicas - counts.available).max(0)),
        ];
        for (name, value) in fields.into_iter().filter(|(_, value)| *value != 0) {
            status[name] = value.into();
        }
        let conditions = [Some(("Progressing", &self.progressing)), self.available.as_ref().map(|c| ("Available", c))];
        let conditions: Vec<Value> = conditions
            .into_iter()
            .flatten()
            .map(|(name, condition)| {
                json!({
                    "type": name, "status": if condition.is_true { "True" } else { "False" },
                    "reason": condition.reason, "message": condition.message,
                    "lastUpdateTime": seconds(condition.updated), "lastTransitionTime": seconds(condition.since)
                })
            })
            .chain(self.refusal.as_ref().map(QuotaRefusal::to_condition))
            .collect();
        status["conditions"] = conditions.into();
        status
    }
}

const NEW_SET_CREATED: &str = "NewReplicaSetCreated";
const NEW_SET_AVAILABLE: &str = "NewReplicaSetAvailable";
const DEADLINE_EXCEEDED: &str = "ProgressDeadlineExceeded";

fn write_status(state: &mut ClusterState, live: &Arc<Object>, workload: &DeploymentState, now: Timestamp) {
    let mut status = workload.to_status(live.generation());
    let revision = workload.revision.to_string();
    if live.is_of(&STATEFUL_SET) {
        status["updateRevision"] = revision.as_str().into();
    }
    if live.fields().get("status") == Some(&status) && live.annotation(REVISION_ANNOTATION) == Some(&revision) {
        return;
    }
    let mut object = Object::clone(live);
    object.set(&["status"], status);
    object.set(&["metadata", "annotations", REVISION_ANNOTATION], revision);
    state.write_as_controller(MANAGER, object, Part::Status, now);
}

impl ReplicaSet {
    /// Removes pods that are not scheduled or not ready first, then the youngest ready ones.
    fn remove_pods(&mut self, count: usize, now: Timestamp) {
        self.pods.sort_by_key(|pod| (!pod.is_scheduled(), !pod.is_ready(now), pod.ready_at, pod.number));
        self.deleted.extend(self.pods.drain(self.pods.len().saturating_sub(count)..));
    }
}

impl DeploymentCondition {
    fn set(&mut self, is_true: bool, reason: &'static str, message: String, now: Timestamp) {
        let since = if self.is_true == is_true { self.since } else { now };
        *self = Self { is_true, reason, message, updated: now, since };
    }
}

impl DeploymentSpec {
    fn of(deployment: &Object) -> Self {
        let number = |pointer: &str| deployment.integer(pointer).filter(|number| *number >= 0);
        let replicas = number("/spec/replicas").and_then(|n| usize::try_from(n).ok()).unwrap_or(1);
        let share = |name: &str| deployment.at("/spec/strategy/rollingUpdate").and_then(|rolling| rolling.get(name));
        let surge = resolve_share(share("maxSurge"), replicas, Rounding::Up);
        let unavailable = resolve_share(share("maxUnavailable"), replicas, Rounding::Down);
        Self {
            replicas,
            surge,
            // With two zeros the update could not progress, so Kubernetes uses one unavailable pod.
            unavailable: if surge == 0 && unavailable == 0 { 1 } else { unavailable },
            // A StatefulSet is simplified: it replaces all its pods at once.
            is_recreate: deployment.text("/spec/strategy/type") == Some("Recreate") || deployment.is_of(&STATEFUL_SET),
            is_paused: deployment.at("/spec/paused") == Some(&Value::Bool(true)),
            min_ready: SignedDuration::from_secs(number("/spec/minReadySeconds").unwrap_or(0)),
            deadline: number("/spec/progressDeadlineSeconds")
                .filter(|it| *it != i64::from(i32::MAX))
                .map(SignedDuration::from_secs),
        }
    }
}

enum Rounding {
    Up,
    Down,
}

/// A number of pods, or a percentage of them.
fn resolve_share(share: Option<&Value>, replicas: usize, rounding: Rounding) -> usize {
    let percent = match share {
        Some(Value::Number(number)) => return number.as_u64().and_then(|n| usize::try_from(n).ok()).unwrap_or(0),
        Some(Value::String(text)) => text.strip_suffix('%').and_then(|text| text.parse::<usize>().ok()).unwrap_or(25),
        _ => 25,
    };
    let hundredths = replicas.saturating_mul(percent);
    match rounding {
        Rounding::Up => hundredths.div_ceil(100),
        Rounding::Down => hundredths / 100,
    }
}

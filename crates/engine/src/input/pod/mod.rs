//! The state of one pod, and how its containers have ended.

#[cfg(test)]
pub(crate) mod tests;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::input::world::World;
use crate::state::PodProgress;
use crate::state::active::Phase;
use crate::state::recorded::RolloutState;
use serin_api::AgentRuntime;
use serin_api::duration::{after, elapsed};
use serin_api::names;
use serin_api::names::TRACK_LABEL;
use serin_api::pods::{
    condition, containers, created, end_of_termination, exceeded_limit, has_broken_container, has_ended, is_unready,
    time, unready_containers,
};
use serin_base::object::{Kind, Object};
use serin_base::text::one_line;
use serin_workload::AgentSide;

/// How long the kubelet may need to report that a container has ended.
const REPORTING_DELAY: SignedDuration = SignedDuration::from_secs(5);

/// A shorter loss of readiness is no failed probe, because the next probe comes later. A busy
/// kubelet can overwrite the first readiness of a pod with an older status for a moment.
const SHORTEST_OUTAGE: SignedDuration = SignedDuration::from_secs(2);

/// The exit codes after SIGKILL and SIGTERM.
const KILLED: [i64; 2] = [137, 143];

/// A pod of an agent.
pub struct Pod<'a> {
    pub object: &'a Object,
    pub(crate) side: AgentSide,
    pub(crate) state: PodState,
    /// When it got this state. For a pod that has never been ready, when it was created.
    pub(crate) since: Timestamp,
    /// The largest `restartCount` of its containers.
    pub restarts: u32,
}

/// The state of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PodState {
    /// No node has room for it.
    Unschedulable,
    /// It has never been ready.
    Starting,
    Ready,
    /// It was ready, and now one of its containers is not.
    Down,
    /// It is not ready although its containers are, as on a node that does not answer.
    Unreachable,
    /// It was deleted or evicted, and its containers stop.
    Terminating,
    /// The kubelet has evicted it, because it has used more storage than its limit allows.
    OverLimit,
}

/// The end of a container.
pub struct ContainerExit {
    pub(crate) at: Option<Timestamp>,
    pub(crate) is_by_probe: bool,
    /// Such as `container runtime was killed by its liveness probe`. Without the last message of
    /// the container, which may have anything in it.
    pub words: String,
}

impl<'a> Pod<'a> {
    /// Reads a pod. `None`: it has ended, and that says nothing about its version.
    pub fn read(object: &'a Object, now: Timestamp) -> Option<Self> {
        let side = [AgentSide::Stable, AgentSide::Candidate]
            .into_iter()
            .find(|side| object.label(TRACK_LABEL) == Some(side.label()))?;
        Self::read_as(object, side, now)
    }

    /// Like [`Self::read`], for a pod without the track label.
    pub(crate) fn read_as(object: &'a Object, side: AgentSide, now: Timestamp) -> Option<Self> {
        let is_over_limit = exceeded_limit(object).is_some();
        if has_ended(object) && !is_over_limit || end_of_termination(object).is_some_and(|end| now >= end) {
            return None;
        }
        let changed = |kind| time(&condition(object, kind)?["lastTransitionTime"]);
        // The kubelet reports both conditions for the first time together.
        let initialized = changed("Initialized").or_else(|| object.at("/status/startTime").and_then(time));
        let was_ready = changed("Ready").zip(initialized).is_some_and(|(ready, initialized)| ready > initialized);
        let is = |kind, status: &str| condition(object, kind).is_some_and(|it| it["status"] == status);
        let state = if is_over_limit {
            PodState::OverLimit
        } else if object.is_terminating() || is("DisruptionTarget", "True") && !is("Ready", "True") {
            PodState::Terminating
        } else if is("Ready", "True") {
            PodState::Ready
        } else if is("PodScheduled", "False") {
            PodState::Unschedulable
        } else if !was_ready {
            PodState::Starting
        } else if unready_containers(object).next().is_some() {
            PodState::Down
        } else {
            PodState::Unreachable
        };
        let since = match state {
            PodState::Unschedulable | PodState::Starting | PodState::Terminating | PodState::OverLimit => {
                created(object)
            }
            PodState::Ready | PodState::Down | PodState::Unreachable => {
                changed("Ready").unwrap_or_else(|| created(object))
            }
        };
        let restarts = containers(object).filter_map(|container| container["restartCount"].as_u64()).max();
        let pod = Self { object, side, state, since, restarts: restarts.and_then(|n| n.try_into().ok()).unwrap_or(0) };
        Some(if pod.may_be_outdated(now) && pod.exit().is_none() {
            Self { state: PodState::Ready, ..pod }
        } else {
            pod
        })
    }

    /// Whether its loss of readiness may be an outdated report of the kubelet: it has been down for
    /// less than [`SHORTEST_OUTAGE`], and no container has stopped.
    pub(crate) fn may_be_outdated(&self, now: Timestamp) -> bool {
        self.state == PodState::Down && now.duration_since(self.since).abs() < SHORTEST_OUTAGE && !self.has_stopped()
    }

    /// When a pod that has just lost its readiness is certain to be down.
    pub(crate) fn down_at(&self) -> Option<Timestamp> {
        let has_been_ready = matches!(self.state, PodState::Ready | PodState::Down);
        (has_been_ready && is_unready(self.object)).then(|| after(self.since, SHORTEST_OUTAGE))
    }

    /// When a ready pod is certain to have recovered. While the kubelet restarts a container, it
    /// can report the old one as ready for a moment.
    pub(crate) fn recovered_at(&self) -> Option<Timestamp> {
        (self.state == PodState::Ready).then(|| after(self.since, REPORTING_DELAY))
    }

    /// Whether a container has ended, and has not been started again.
    pub(crate) fn has_stopped(&self) -> bool {
        let has_ended = |container: &Value| {
            container.pointer("/state/terminated").is_some()
                || container.pointer("/state/waiting").is_some() && container.pointer("/lastState/terminated").is_some()
        };
        self.state == PodState::OverLimit || unready_containers(self.object).any(has_ended)
    }

    /// Turns a `Starting` pod into a `Down` one if it existed at `all_ready_at`, when all pods were
    /// ready. After the kubelet has initialized a pod again, its conditions no longer show that it
    /// was ready.
    pub(crate) fn knowing(self, all_ready_at: Option<Timestamp>) -> Self {
        let was_ready = self.state == PodState::Starting && all_ready_at.is_some_and(|at| self.since <= at);
        let lost_at = condition(self.object, "Ready").and_then(|ready| time(&ready["lastTransitionTime"]));
        match lost_at.filter(|_| was_ready && unready_containers(self.object).next().is_some()) {
            Some(since) => Self { state: PodState::Down, since, ..self },
            None => self,
        }
    }

    /// When a terminating pod no longer counts, even if its node never confirms its end.
    pub(crate) fn end_of_termination(&self) -> Option<Timestamp> {
        end_of_termination(self.object)
    }

    /// The last exit of a container. If the pod is not ready, an exit counts only if it has caused
    /// or followed the loss of readiness.
    pub fn exit(&self) -> Option<ContainerExit> {
        if let Some(why) = exceeded_limit(self.object) {
            let words = format!("a pod was evicted: {}", one_line(why).trim_end_matches('.'));
            return Some(ContainerExit { at: None, is_by_probe: false, words });
        }
        let is_relevant = |container: &&Value| {
            let started = container.pointer("/state/running/startedAt").and_then(time);
            self.state == PodState::Ready
                || container["ready"] != true && started.is_none_or(|at| after(at, REPORTING_DELAY) >= self.since)
        };
        let exits = containers(self.object).filter(is_relevant).filter_map(|container| self.exit_of(container));
        exits.max_by_key(|exit| exit.at)
    }

    /// The last exit of a container, read as part of an outage that began at `since`. Unlike
    /// [`Self::exit`], this recognizes a kill by a probe after the pod is ready again.
    pub(crate) fn exit_in_outage(&self, since: Timestamp) -> Option<ContainerExit> {
        let down = Self { state: PodState::Down, since, ..*self };
        containers(self.object).filter_map(|container| down.exit_of(container)).max_by_key(|exit| exit.at)
    }

    fn exit_of(&self, container: &Value) -> Option<ContainerExit> {
        // An init container that has done its work is ready.
        let now = container.pointer("/state/terminated").filter(|_| container["ready"] != true);
        let end = now.or_else(|| container.pointer("/lastState/terminated"))?;
        let (name, reason) = (container["name"].as_str()?, end["reason"].as_str().unwrap_or("Error"));
        let probe = self.killing_probe(name, end).filter(|_| reason != "OOMKilled");
        let words = match probe {
            Some(probe) => format!("container {name} was killed by its {probe} probe"),
            None => format!("container {name} has ended with exit code {} ({reason})", end["exitCode"]),
        };
        Some(ContainerExit { at: time(&end["finishedAt"]), is_by_probe: probe.is_some(), words })
    }

    /// The probe that has made the kubelet kill a container. Only Events name it, and they are not
    /// reliable, so this is inferred. A container that crashes was ready until then. A container
    /// that a probe kills has not been ready for some time.
    fn killing_probe(&self, container: &str, end: &Value) -> Option<&'static str> {
        let spec = self.object.spec()["containers"].as_array()?.iter().find(|it| it["name"] == container)?;
        let is_starting = self.state == PodState::Starting && spec["startupProbe"].is_object();
        let name = if is_starting { "startup" } else { "liveness" };
        let probe = spec.get(format!("{name}Probe"))?;
        let (code, finished) = (end["exitCode"].as_i64()?, time(&end["finishedAt"])?);
        let [failures, period] = [("failureThreshold", 3), ("periodSeconds", 10)]
            .map(|(field, default)| probe[field].as_i64().unwrap_or(default));
        let shortest = SignedDuration::from_secs((failures - 1).saturating_mul(period));
        let had_time = time(&end["startedAt"]).is_some_and(|started| elapsed(started, finished) >= shortest);
        let is_killed = match self.state {
            // A program that handles SIGTERM ends with 0.
            PodState::Down => KILLED.contains(&code) || code == 0 && had_time,
            PodState::Starting => (KILLED.contains(&code) || code == 0) && had_time,
            PodState::Unschedulable
            | PodState::Ready
            | PodState::Unreachable
            | PodState::Terminating
            | PodState::OverLimit => false,
        };
        (is_killed && finished > self.since).then_some(name)
    }

    /// Why a pod is down although all its containers run.
    pub(crate) fn failed_probe(&self) -> String {
        let name = unready_containers(self.object).find_map(|container| container["name"].as_str());
        format!("container {} has failed its readiness probe", name.unwrap_or_default())
    }

    /// Why the kubelet does not report a pod as ready yet, if a container already runs.
    pub(crate) fn awaited_probe(&self) -> Option<String> {
        self.object.condition("ContainersReady").filter(|ready| ready["reason"] == "ContainersNotReady")?;
        let container = unready_containers(self.object).find(|container| container["state"].get("running").is_some());
        let probe = if container?["started"] == false { "startup" } else { "readiness" };
        let name = container?["name"].as_str()?;
        Some(format!("container {name} runs, but has not passed its {probe} probe; `kubectl describe pod` shows why"))
    }

    /// The image that the kubelet cannot pull, and why.
    pub(crate) fn failed_pull(&self) -> Option<(&'a str, &'a str)> {
        // The kubelet alternates between these reasons.
        let is_failing = |container: &&Value| {
            ["ErrImagePull", "ImagePullBackOff"].iter().any(|reason| container["state"]["waiting"]["reason"] == *reason)
        };
        let container = unready_containers(self.object).find(is_failing)?;
        let message = container["state"]["waiting"]["message"].as_str();
        Some((container["image"].as_str().unwrap_or_default(), message.unwrap_or_default()))
    }

    /// When one of its containers last started, and so may have pulled its tag.
    pub(crate) fn last_container_start(&self) -> Timestamp {
        let statuses = self.object.at("/status/containerStatuses").and_then(Value::as_array).into_iter().flatten();
        let runs = statuses.flat_map(|status| [&status["state"]["running"], &status["lastState"]["terminated"]]);
        runs.filter_map(|run| time(&run["startedAt"])).max().unwrap_or_else(|| created(self.object))
    }

    /// Since when the kubelet has tried to run the pod, if a container cannot start or keeps
    /// crashing. A container that only starts slowly is running.
    pub(crate) fn broken_since(&self) -> Option<Timestamp> {
        let is_broken = matches!(self.state, PodState::Starting | PodState::Down) && has_broken_container(self.object);
        let started = self.object.at("/status/startTime").and_then(time);
        is_broken.then(|| started.map_or(self.since, |started| started.max(self.since)))
    }

    /// How long a container has run before its last exit.
    pub(crate) fn last_run_seconds(&self) -> Option<u32> {
        let ends = containers(self.object).filter_map(|container| {
            let now = container.pointer("/state/terminated").filter(|_| container["ready"] != true);
            now.or_else(|| container.pointer("/lastState/terminated"))
        });
        let seconds = |end: &Value| {
            // The runtime reports the epoch as the start of a command that it cannot execute.
            let started = time(&end["startedAt"]).filter(|started| *started > Timestamp::UNIX_EPOCH);
            let run = started.zip(time(&end["finishedAt"])).map(|(started, finished)| elapsed(started, finished));
            u32::try_from(run.unwrap_or_default().as_secs()).unwrap_or(u32::MAX)
        };
        ends.map(seconds).max()
    }

    /// How long the containers of a ready pod have needed, without the time behind a gate.
    pub(crate) fn start_duration(&self) -> Option<SignedDuration> {
        let of_containers =
            self.object.condition("ContainersReady").and_then(|ready| time(&ready["lastTransitionTime"]));
        (self.state == PodState::Ready)
            .then(|| of_containers.unwrap_or(self.since).duration_since(created(self.object)))
    }

    /// Since when its containers have been ready. A gate can keep the pod itself from being so.
    pub(crate) fn containers_ready_since(&self) -> Option<Timestamp> {
        let ready = condition(self.object, "ContainersReady").or_else(|| condition(self.object, "Ready"))?;
        let is_ready = ready["status"] == "True" && self.state != PodState::Terminating;
        is_ready.then(|| time(&ready["lastTransitionTime"]).unwrap_or(self.since))
    }

    /// Whether its containers have been started, and it is not ready.
    pub(crate) fn runs_unready(&self) -> bool {
        let has_run = |container: &Value| {
            container["state"].get("waiting").is_none_or(|waiting| waiting["reason"] == "CrashLoopBackOff")
        };
        matches!(self.state, PodState::Starting | PodState::Down) && unready_containers(self.object).any(has_run)
    }
}

/// The pods of a world. Corrects their state where their own status is misleading.
pub(super) fn read_pods<'a>(
    world: &'a World,
    spec: &AgentRuntime,
    state: &RolloutState,
    now: Timestamp,
) -> Option<Vec<Pod<'a>>> {
    // If the current step adds no pods, all pods were ready when it began.
    let all_ready_at = state.active.as_ref().zip(spec.rollout.as_ref()).and_then(|(rollout, spec)| {
        let Phase::Stepping(progress) = &rollout.phase else { return None };
        let has_its_pods = PodProgress::initial(&spec.steps, progress.steps_done) == PodProgress::Available;
        rollout.completed_at.last().copied().filter(|_| has_its_pods)
    });
    let deployment = world.live(&Kind::DEPLOYMENT, &names::candidate_deployment(world.agent.name()));
    let in_context = |pod: Pod<'a>| match pod.side {
        AgentSide::Stable => pod,
        // The garbage collector has not reached this pod of an earlier candidate yet.
        AgentSide::Candidate if deployment.is_none_or(|it| created(pod.object) < created(it)) => {
            Pod { state: PodState::Terminating, ..pod }
        }
        AgentSide::Candidate => pod.knowing(all_ready_at),
    };
    Some(world.pods.as_ref()?.iter().filter_map(|pod| Pod::read(pod, now)).map(in_context).collect())
}

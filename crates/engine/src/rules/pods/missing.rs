//! Why a version does not get its pods, in the words of Kubernetes.

use jiff::{SignedDuration, Timestamp};

use crate::input::canary::CanaryPurpose;
use crate::input::context::AgentContext;
use crate::input::pod::{Pod, PodState};
use crate::state::hold::Hold;
use crate::state::pods::PodRecord;
use crate::state::stability::with_restarts;
use serin_api::conditions::{ConditionType, Reason};
use serin_api::duration::{after, elapsed};
use serin_api::pods::{time, why_failing};
use serin_api::start_fault::StartFault;
use serin_api::version::without_pod_values;
use serin_api::workload::stable_name;
use serin_base::object::{Kind, Object};
use serin_base::text::{has_same_words, one_line, shorten};
use serin_workload::AgentSide;

/// How long anything may fail until the agent is degraded. Most shorter faults end by themselves.
pub const PATIENCE: SignedDuration = SignedDuration::from_mins(1);

/// How long Kubernetes may report a failure until the status quotes it. A pod that waits for the
/// place of a terminating one is unschedulable for some seconds.
const QUOTE_DELAY: SignedDuration = SignedDuration::from_secs(7);

/// How long a pod of stable has to stay ready after repeated crashes to count as healthy.
const RECOVERY_TIME: SignedDuration = SignedDuration::from_mins(2);

/// How many characters of a message of Kubernetes are shown.
const MAX_CHARS: usize = 500;

/// Why pods are missing.
pub(crate) struct MissingPods {
    pub(crate) reason: Reason,
    /// What is wrong, such as `pods of stable cannot be scheduled`.
    topic: String,
    words: String,
    /// Whether `words` changes from one attempt to the next.
    is_changing: bool,
    since: Timestamp,
}

impl MissingPods {
    fn new(reason: Reason, topic: String, words: &str, since: Timestamp) -> Self {
        Self { reason, topic, words: words.to_owned(), is_changing: false, since }
    }

    /// The message for people. `before` is the last one, which stays if it says the same.
    pub(crate) fn message(&self, before: Option<&str>) -> String {
        let words = shorten(&one_line(&self.words), MAX_CHARS);
        let message = if words.is_empty() { self.topic.clone() } else { format!("{}: {words}", self.topic) };
        let is_same =
            |before: &&str| before.starts_with(&self.topic) && (self.is_changing || has_same_words(before, &message));
        before.filter(is_same).map_or(message.clone(), str::to_owned)
    }

    /// The same without the words that change from one attempt to the next.
    pub(crate) fn stable_message(&self) -> String {
        if self.is_changing { self.topic.clone() } else { self.message(None) }
    }

    /// Whether Kubernetes reports an error, so that the pods are not only slow.
    pub(crate) fn is_error(&self) -> bool {
        self.reason == Reason::PodsFailing
    }

    /// Whether it has lasted for [`PATIENCE`].
    pub(crate) fn is_lasting(&self, now: Timestamp) -> bool {
        elapsed(self.since, now) >= PATIENCE
    }

    /// When the status shows it. A pod that is only slow gets more time than one that fails.
    fn shown_at(&self) -> Timestamp {
        after(self.since, if self.reason == Reason::PodsFailing { QUOTE_DELAY } else { PATIENCE })
    }
}

/// Why a version lacks pods. `None`: it has all, or they are on their way.
pub(crate) fn of_version(agent: &AgentContext<'_>, side: AgentSide) -> Option<MissingPods> {
    let shown = causes(agent, side).into_iter().filter(|cause| agent.now >= cause.shown_at());
    shown.min_by_key(|cause| (!cause.is_lasting(agent.now), cause.reason != Reason::PodsFailing))
}

/// The condition `PodsReady`. `None`: the agent has its pods, or they are on their way.
pub(crate) fn to_report(agent: &AgentContext<'_>, record: &PodRecord) -> Option<MissingPods> {
    let long_ago = |reason, topic: String| MissingPods::new(reason, topic, "", Timestamp::MIN);
    let restarting = restarting_pod(agent).and_then(|pod| {
        let cause = with_restarts(&pod.exit()?.words, pod.restarts);
        Some(long_ago(Reason::PodsFailing, format!("pods of stable keep restarting: {cause}")))
    });
    let of_stable = of_version(agent, AgentSide::Stable);
    // Only the deadline of stable is checked here. The steps check the deadline of the candidate.
    if agent.stable_deployment.as_ref().is_some_and(|stable| stable.has_exceeded_deadline && stable.lacks_pods()) {
        let reason = Reason::ProgressDeadlineExceeded;
        let without_pods = || long_ago(reason, "the Deployment has exceeded its progress deadline".to_owned());
        let of_stable = of_stable.filter(|missing| missing.reason == Reason::PodsFailing || !missing.words.is_empty());
        return Some(of_stable.map_or_else(without_pods, |missing| MissingPods { reason, ..missing }));
    }
    let unstable = record.repeated_failures().map(|failures| long_ago(Reason::PodsFailing, failures.to_string()));
    let mut of_candidate = unstable.or_else(|| of_version(agent, AgentSide::Candidate));
    // A held release harms no user, and its hold has a deadline of its own.
    let is_patient = |hold: &Hold| elapsed(hold.since, agent.now) < agent.progress_deadline();
    if let Some(missing) = of_candidate.as_mut().filter(|_| record.hold.as_deref().is_some_and(is_patient)) {
        missing.since = agent.now;
    }
    let first =
        of_stable.into_iter().chain(of_candidate).chain(restarting).min_by_key(|cause| !cause.is_lasting(agent.now))?;
    // A new problem does not degrade the agent, so that no alert fires.
    let reason = if first.is_lasting(agent.now) { first.reason } else { Reason::RuntimeNotReady };
    Some(MissingPods { reason, ..first })
}

/// When [`to_report`] changes without a change of a pod.
pub(crate) fn next_change(agent: &AgentContext<'_>) -> Option<Timestamp> {
    let causes = [AgentSide::Stable, AgentSide::Candidate].into_iter().flat_map(|side| causes(agent, side));
    let times = causes.flat_map(|cause| [cause.shown_at(), after(cause.since, PATIENCE)]);
    times.chain(restarting_pod(agent).map(|pod| after(pod.since, RECOVERY_TIME))).filter(|at| *at > agent.now).min()
}

/// Whether the status of an agent says that it is degraded because of its pods.
pub(super) fn were_failing(agent: &Object) -> bool {
    let conditions = [ConditionType::PodsReady, ConditionType::Ready].map(|kind| agent.condition(&kind.to_string()));
    conditions.into_iter().flatten().any(|condition| condition["reason"] == *Reason::PodsFailing.to_string())
}

/// A pod of stable that keeps crashing and has just restarted. It keeps the agent degraded between
/// two crashes.
fn restarting_pod<'a>(agent: &'a AgentContext<'_>) -> Option<&'a Pod<'a>> {
    let is_recent = |at: Timestamp| elapsed(at, agent.now) < RECOVERY_TIME;
    let has_just_restarted = |pod: &&Pod<'_>| {
        matches!(pod.state, PodState::Ready | PodState::Down) && pod.restarts > 1 && is_recent(pod.since)
    };
    let pods = agent.pods_of(AgentSide::Stable).filter(|_| were_failing(&agent.world.agent));
    pods.filter(has_just_restarted).max_by_key(|pod| pod.since)
}

/// All reasons why a version lacks pods, however new they are.
fn causes(agent: &AgentContext<'_>, side: AgentSide) -> Vec<MissingPods> {
    let Some(deployment) = agent.deployment(side).filter(|deployment| deployment.lacks_pods()) else {
        return Vec::new();
    };
    let pods = match side {
        AgentSide::Stable => "pods of stable",
        AgentSide::Candidate if matches!(agent.canary_purpose(), Some(CanaryPurpose::Control(_))) => "new pods",
        AgentSide::Candidate => "pods of the candidate",
    };
    let refused = deployment.refusal.iter().map(|refusal| {
        // A quota refuses containers without resources, and the spec has none for the facade.
        let hint =
            if refusal.why.contains("must specify") { "; a LimitRange can give containers defaults" } else { "" };
        let words = format!("{}{hint}", refusal.why);
        MissingPods::new(Reason::PodsFailing, format!("{pods} cannot be created"), &words, refusal.since)
    });
    let mut causes: Vec<_> = refused.chain(agent.pods_of(side).filter_map(|pod| of_pod(pod, pods))).collect();
    if causes.is_empty() && side == AgentSide::Stable {
        causes.extend(of_stable_deployment(agent));
    }
    causes.iter_mut().for_each(|cause| cause.words = without_pod_values(&agent.world.agent, &cause.words));
    causes
}

/// Why a pod is not ready. `pods` is the subject of the message.
fn of_pod(pod: &Pod<'_>, pods: &str) -> Option<MissingPods> {
    let missing =
        |reason, what: &str, words: &str| MissingPods::new(reason, format!("{pods} {what}"), words, pod.since);
    let failing = |what: &str, words: &str| missing(Reason::PodsFailing, what, words);
    let message = |condition| pod.object.condition(condition).and_then(|it| it["message"].as_str()).unwrap_or_default();
    match pod.state {
        PodState::Ready | PodState::Terminating | PodState::OverLimit => return None,
        PodState::Unschedulable => return Some(failing("cannot be scheduled", message("PodScheduled"))),
        PodState::Unreachable => return Some(missing(Reason::PodsNotReady, "are not ready", message("Ready"))),
        PodState::Starting | PodState::Down => {}
    }
    if let Some((image, why)) = pod.failed_pull() {
        return Some(MissingPods { is_changing: true, ..failing(&format!("cannot pull image {image}"), why) });
    }
    if let Some(exit) = pod.exit().filter(|_| pod.runs_unready()) {
        let verb = if exit.is_by_probe { "hang" } else { "crash" };
        return Some(failing(&format!("{verb}: {}", with_restarts(&exit.words, pod.restarts)), ""));
    }
    // A container that has ended before this outage is no cause of it.
    let waiting = why_failing(pod.object).filter(|cause| cause.get("exitCode").is_none());
    Some(match waiting.map(|cause| ["reason", "message"].map(|field| cause[field].as_str().unwrap_or_default())) {
        Some([reason, message]) => failing(&format!("do not start ({reason})"), message),
        None if pod.state == PodState::Down => {
            failing(&format!("are no longer ready: {}", with_restarts(&pod.failed_probe(), pod.restarts)), "")
        }
        None if StartFault::of(pod.object) == Some(StartFault::Outside) => {
            let words = "they wait for an image, a volume or the network; `kubectl describe pod` shows which";
            missing(Reason::PodsNotReady, "are not ready", words)
        }
        None => {
            missing(Reason::PodsNotReady, "are not ready", pod.awaited_probe().as_deref().unwrap_or(message("Ready")))
        }
    })
}

/// What the Deployment of stable says, if no pod does. Serin may not be allowed to read pods.
fn of_stable_deployment(agent: &AgentContext<'_>) -> Option<MissingPods> {
    let available = agent.world.live(&Kind::DEPLOYMENT, &stable_name(&agent.world.agent))?.condition("Available")?;
    let since = time(&available["lastTransitionTime"]).unwrap_or(Timestamp::MIN);
    let (topic, words) = ("pods of stable are not ready".to_owned(), available["message"].as_str().unwrap_or_default());
    (available["status"] == "False").then(|| MissingPods::new(Reason::PodsNotReady, topic, words, since))
}

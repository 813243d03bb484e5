//! `status.conditions` of an AgentRuntime.

use std::fmt;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{NO_PROVIDERS, delivery, first_version, guarded, images};
use crate::input::context::AgentContext;
use crate::input::deployed::{ToolObjects, VersionOrigin};
use crate::input::git::{AgentOrigin, EditStage, GitView, ManifestStatus};
use crate::input::serving::Substitute;
use crate::input::version::{AgentVersion, UnresolvedReference};
use crate::input::world::World;
use crate::rules::control::restart;
use crate::rules::outcome::Transition;
use crate::rules::pods::{missing, room};
use crate::rules::waiting::WaitReason;
use crate::rules::{blocked, on_edit, pack_content};
use crate::state::active::Phase;
use crate::status::report::RolloutReport;
use crate::status::revert::{retrying, reverting};
use crate::status::traffic;
use crate::status::unsupported::unsupported_fields;
use crate::writes::autoscaler;
use crate::writes::workloads::WorkloadErrors;
use serin_api::conditions::{AgentHealth, ConditionType, Reason};
use serin_api::switches::is_suspended;
use serin_api::workload::workload_kind;
use serin_base::object::Object;

/// A condition without its transition time.
#[derive(Clone)]
pub(super) struct Condition {
    pub(super) kind: ConditionType,
    status: ConditionStatus,
    pub(super) reason: Reason,
    pub(super) message: String,
    /// Whether the agent runs in spite of a reason that usually stops it.
    is_tolerated: bool,
}

/// `status` of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConditionStatus {
    True,
    False,
    Unknown,
}

impl fmt::Display for ConditionStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl Condition {
    pub(super) fn is_true(kind: ConditionType, reason: Reason, message: impl Into<String>) -> Self {
        Self { kind, status: ConditionStatus::True, reason, message: message.into(), is_tolerated: false }
    }

    pub(super) fn is_false(kind: ConditionType, reason: Reason, message: impl Into<String>) -> Self {
        Self { status: ConditionStatus::False, ..Self::is_true(kind, reason, message) }
    }

    pub(super) fn is_unknown(kind: ConditionType, reason: Reason, message: impl Into<String>) -> Self {
        Self { status: ConditionStatus::Unknown, ..Self::is_true(kind, reason, message) }
    }

    fn not_checked(kind: ConditionType, what: &str) -> Self {
        let message = format!("references not checked: the CRD of {what} is not installed");
        Self::is_unknown(kind, Reason::NotChecked, message)
    }

    /// Whether it makes `status.phase` `Failed`.
    pub(super) fn is_failure(&self) -> bool {
        self.status == ConditionStatus::False && self.reason.is_failure() && !self.is_tolerated
    }

    /// The JSON of the condition. It keeps its transition time while its status stays the same.
    pub(super) fn to_value(&self, agent: &Object, now: Timestamp) -> Value {
        let (kind, status) = (self.kind.to_string(), self.status.to_string());
        let before = live(agent).find(|live| live["type"] == *kind && live["status"] == *status);
        let since = before.map(|before| before["lastTransitionTime"].clone());
        json!({
            "type": kind,
            "status": status,
            "reason": self.reason.to_string(),
            "message": self.message,
            "observedGeneration": agent.generation(),
            "lastTransitionTime": since.unwrap_or_else(|| now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string().into()),
        })
    }
}

/// The conditions of an agent, before its verdict is known.
pub(super) struct AgentConditions {
    pub(super) all: Vec<Condition>,
    /// What Serin is still doing to stable.
    pub(super) progress: Option<String>,
}

impl AgentConditions {
    pub(super) fn problems(&self) -> impl Iterator<Item = &Condition> {
        self.all.iter().filter(|condition| {
            let is_false = condition.status == ConditionStatus::False;
            AgentHealth::of_condition(Some(condition.kind), Some(condition.reason), is_false).is_problem()
        })
    }

    /// The `progress`, unless it needs a person.
    pub(super) fn reconciling(&self) -> Option<&str> {
        self.progress.as_deref().filter(|_| stalled(&self.all).is_none())
    }

    /// Adds the condition `released`, and the one by which tools such as `flux` and `kubectl wait`
    /// know that the agent is not as desired. That follows the conventions of kstatus.
    pub(super) fn finish(mut self, released: Option<Condition>) -> Vec<Condition> {
        let later = [ConditionType::DriftCorrected, ConditionType::Supported, ConditionType::Ready];
        let index = self.all.iter().position(|condition| later.contains(&condition.kind)).unwrap_or(self.all.len());
        self.all.splice(index..index, released);
        let reconciling =
            self.progress.map(|what| Condition::is_true(ConditionType::Reconciling, Reason::Progressing, what));
        self.all.extend(stalled(&self.all).or(reconciling));
        self.all
    }
}

fn live(agent: &Object) -> impl Iterator<Item = &Value> {
    agent.at("/status/conditions").and_then(Value::as_array).into_iter().flatten()
}

/// The conditions of an agent with a valid spec. `ready` is the number of ready pods of both
/// versions.
pub(super) fn conditions(
    agent: &AgentContext<'_>,
    next: &Transition,
    report: &RolloutReport,
    problems: &WorkloadErrors,
    ready: u32,
) -> AgentConditions {
    let stable = &agent.stable;
    let mut conditions = vec![rollout_active(agent.world, next, report)];
    conditions.extend(synced(agent.world).or_else(|| not_promoted(agent, next)));
    conditions.extend(traffic::condition(agent, problems));
    conditions.extend(stable.pack.as_ref().map(Option::as_ref).transpose().map(|pack| match pack {
        Ok(pack) => match next.state.active.is_none().then(|| pack_content::why_invalid(agent, pack)).flatten() {
            // The runtime may be newer than the rules for packs.
            Some(why) => Condition {
                is_tolerated: true,
                ..Condition::is_false(ConditionType::PromptPackReady, Reason::PromptPackInvalid, why)
            },
            None => {
                let message = format!("PromptPack {} found", pack.name());
                Condition::is_true(ConditionType::PromptPackReady, Reason::PromptPackFound, message)
            }
        },
        Err(reference) => unresolved(ConditionType::PromptPackReady, reference),
    }));
    let versions = || [Some(stable), agent.candidate.as_ref()].into_iter().flatten();
    let is_provider_unchecked =
        |version: &AgentVersion| version.providers.iter().flatten().any(|(_, provider)| provider.is_none());
    let is_registry_unchecked =
        |version: &AgentVersion| version.registry_ref.is_some() && matches!(version.registry, Ok(None));
    conditions.push(match &stable.providers {
        _ if versions().any(is_provider_unchecked) => Condition::not_checked(ConditionType::ProviderReady, "Providers"),
        Err(reference) => unresolved(ConditionType::ProviderReady, reference),
        Ok(_) => Condition::is_true(ConditionType::ProviderReady, Reason::ProviderFound, found_providers(agent)),
    });
    let problem = |kind| {
        let (reason, message) = problems.stable.get(&kind)?;
        Some(Condition::is_false(kind, *reason, message))
    };
    conditions.extend(problem(ConditionType::ToolRegistryReady).or(match &stable.registry {
        _ if versions().any(is_registry_unchecked) => {
            Some(Condition::not_checked(ConditionType::ToolRegistryReady, "ToolRegistries"))
        }
        Err(reference) => Some(unresolved(ConditionType::ToolRegistryReady, reference)),
        Ok(Some(registry)) => Some(Condition::is_true(
            ConditionType::ToolRegistryReady,
            Reason::ToolRegistryFound,
            format!("ToolRegistry {} found", registry.name()),
        )),
        Ok(None) => None,
    }));
    for (kind, reason, message) in [
        (ConditionType::FrameworkReady, Reason::FrameworkImageResolved, "runtime image resolved"),
        (ConditionType::DeploymentReady, Reason::DeploymentCreated, "Deployment is up to date"),
        (ConditionType::ServiceReady, Reason::ServiceCreated, "Service is up to date"),
    ] {
        conditions.push(problem(kind).unwrap_or_else(|| Condition::is_true(kind, reason, message)));
    }
    if agent.world.references.signing_keys.is_some() {
        let kind = ConditionType::OIDCJWKSReady;
        let is_ready = || Condition::is_true(kind, Reason::JWKSUpdated, "the pods have the keys of the OIDC issuer");
        conditions.push(problem(kind).unwrap_or_else(is_ready));
    }
    if agent.spec.autoscaling.is_some() {
        let kind = ConditionType::AutoscalingReady;
        let is_scaling = || Condition::is_true(kind, Reason::Scaling, "the autoscaler is up to date");
        let failure = || Some(Condition::is_false(kind, Reason::ScalingFailed, autoscaler::failure(agent)?.ok()?));
        conditions.push(problem(kind).or_else(failure).unwrap_or_else(is_scaling));
    }
    conditions.extend(missing::to_report(agent, &next.state.pods).map(|missing| {
        let kind = ConditionType::PodsReady;
        let before = agent.world.agent.condition(&kind.to_string()).and_then(|before| before["message"].as_str());
        Condition::is_false(kind, missing.reason, missing.message(before))
    }));
    conditions.extend(guarded::condition(agent, &next.state));
    let drift = agent.world.telling.drift.iter();
    conditions.extend(drift.map(|it| Condition::is_true(ConditionType::DriftCorrected, Reason::ManualChange, it)));
    let unsupported = unsupported_fields(agent.world);
    if !unsupported.is_empty() {
        let message = format!("these fields have no effect: {}", unsupported.join("; "));
        conditions.push(Condition::is_false(ConditionType::Supported, Reason::FieldsNotSupported, message));
    }
    // Pods of either version count: at full weight, stable has none.
    conditions.push(if ready > 0 || agent.serving(None).substitute() == Some(Substitute::Original) {
        Condition::is_true(ConditionType::Ready, Reason::RuntimeReady, "at least one pod is ready")
    } else if agent.total_replicas() == 0 {
        Condition::is_true(ConditionType::Ready, Reason::RuntimeReady, "scaled to 0 pods")
    } else if agent.stable_deployment.as_ref().is_some_and(|deployment| deployment.has_exceeded_deadline) {
        let message = "no pod is ready, and the Deployment has exceeded its progress deadline";
        Condition::is_false(ConditionType::Ready, Reason::ProgressDeadlineExceeded, message)
    } else if had_ready_pods(&agent.world.agent) {
        Condition::is_false(ConditionType::Ready, Reason::PodsFailing, "no pod is ready any more")
    } else if agent.world.other_tool.as_ref().is_some_and(ToolObjects::has_pods) {
        let message = "no pod is ready yet, except those of your Deployment";
        Condition::is_false(ConditionType::Ready, Reason::RuntimeNotReady, message)
    } else {
        Condition::is_false(ConditionType::Ready, Reason::RuntimeNotReady, "no pod is ready")
    });
    AgentConditions { all: conditions, progress: progress(agent, next) }
}

/// Whether the status of an agent says that it has ready pods, or has lost them.
fn had_ready_pods(agent: &Object) -> bool {
    let ready = agent.condition(&ConditionType::Ready.to_string());
    let had_reason = |reason: Reason| ready.is_some_and(|ready| ready["reason"] == *reason.to_string());
    // Before a switch to canaries, the ready pods were not Serin's.
    agent.text("/status/phase") == Some("Running") && !had_reason(Reason::InPlace) || had_reason(Reason::PodsFailing)
}

/// The message of `ProviderReady`. Serin cannot see whether the pods may read another namespace.
fn found_providers(agent: &AgentContext<'_>) -> String {
    let mut namespaces = agent.spec.providers.iter().filter_map(|reference| reference.namespace.as_deref());
    let other = namespaces.find(|namespace| *namespace != agent.key.namespace);
    match other.filter(|_| workload_kind(&agent.world.agent).runs_omnia()) {
        Some(other) => {
            format!("all Providers found; the pods need a Role in namespace {other} to get theirs and its Secret")
        }
        None if agent.spec.providers.is_empty() => NO_PROVIDERS.to_owned(),
        None => "all Providers found".to_owned(),
    }
}

/// What Serin is still doing to stable. An agent with a rollout in progress is as desired.
fn progress(agent: &AgentContext<'_>, next: &Transition) -> Option<String> {
    // Serin applies nothing.
    if is_suspended(&agent.world.agent) {
        return None;
    }
    let is_on_trial = next
        .state
        .active
        .as_ref()
        .is_some_and(|rollout| !matches!(rollout.phase, Phase::Promoting | Phase::RollingBack { .. }));
    let lacks_pods = !agent.is_stable_complete() || room::limits_stable(agent, &next.state.pods);
    let message = (!is_on_trial && lacks_pods).then(|| "waiting for all pods of the stable version".to_owned());
    // The pass that ends a rollback has no `waiting` yet.
    let is_held = next.state.active.is_none() && agent.candidate.is_some();
    let undeployed = if is_held { blocked::wait_for_revert(agent, &next.state) } else { None };
    let undeployed = undeployed.as_ref().map(ToString::to_string);
    let message = message.or_else(|| reverting(agent, next)).or_else(|| retrying(agent, next)).or(undeployed);
    let message = message.or_else(|| restart::message(agent, &next.state).filter(|_| !is_on_trial));
    let message = message.or_else(|| delivery::partial(agent, &next.state).map(|finding| finding.message));
    let check = if is_on_trial { None } else { images::pending_pull(agent, &next.state) };
    message.or(check).or_else(|| first_version::pending_test(agent, &next.state))
}

/// The condition `Stalled`, if one of the `conditions` needs a person.
fn stalled(conditions: &[Condition]) -> Option<Condition> {
    let has_timed_out = |condition: &Condition| {
        condition.status == ConditionStatus::False && condition.reason == Reason::ProgressDeadlineExceeded
    };
    let needs_person = |condition: &Condition| match condition.kind {
        ConditionType::Synced => condition.reason != Reason::NotPromoted,
        ConditionType::RolloutActive => condition.reason.stops_rollout(),
        ConditionType::Released if condition.reason == Reason::DeployFailed => true,
        _ => condition.is_failure() || has_timed_out(condition),
    };
    let problem = conditions.iter().find(|condition| needs_person(condition))?;
    Some(Condition::is_true(ConditionType::Stalled, problem.reason, problem.message.clone()))
}

/// The condition `Reconciled`, while something has been failing for a minute.
pub(super) fn not_reconciled(why: &str) -> Condition {
    Condition::is_false(ConditionType::Reconciled, Reason::ReconcileFailed, why)
}

fn unresolved(kind: ConditionType, reference: &UnresolvedReference) -> Condition {
    Condition::is_false(kind, reference.reason, &reference.message)
}

pub(super) fn rollout_active(world: &World, next: &Transition, report: &RolloutReport) -> Condition {
    let message = if report.message.is_empty() { "no active rollout" } else { &report.message };
    let waiting = next.waiting.as_ref();
    let phase = next.state.active.as_ref().map(|rollout| &rollout.phase);
    let reason = match phase {
        _ if world.origin.has_blocked_decision() => Reason::DecisionBlocked,
        _ if next.overdue.is_some() => Reason::ProgressDeadlineExceeded,
        None if matches!(waiting, Some(WaitReason::EditRejected { is_read_only: true, .. })) => Reason::DecisionBlocked,
        None if waiting.is_some_and(WaitReason::needs_person) => Reason::CandidateNotStarted,
        None => Reason::NoActiveRollout,
        Some(Phase::Promoting) => Reason::Promoting,
        Some(Phase::RollingBack { .. }) => Reason::RollingBack,
        Some(Phase::Stepping(_) | Phase::AwaitingPromotion { .. }) => {
            waiting.and_then(WaitReason::problem).unwrap_or(Reason::RolloutInProgress)
        }
    };
    let status = if phase.is_some() { ConditionStatus::True } else { ConditionStatus::False };
    Condition { status, ..Condition::is_true(ConditionType::RolloutActive, reason, message) }
}

/// The condition `Synced`. It only exists while a manifest is not applied, so that a push causes
/// no writes to agents that it does not change.
pub(super) fn synced(world: &World) -> Option<Condition> {
    why_not_synced(world).map(|(reason, message)| Condition::is_false(ConditionType::Synced, reason, message))
}

/// The condition `Synced` while the spec has proven versions instead of those in git.
fn not_promoted(agent: &AgentContext<'_>, next: &Transition) -> Option<Condition> {
    let edit = on_edit::pending_edit(agent)?;
    let (title, stable) = (&edit.title, agent.stable.title());
    let why = match (edit.stage, &next.waiting) {
        (EditStage::Waiting, _) => "until the rollout of the candidate ends",
        (EditStage::Candidate, Some(WaitReason::EditRejected { .. })) => "because the edit was rolled back",
        (EditStage::Candidate, Some(WaitReason::RevertNotDeployed(_))) => "because git has reverted the edit",
        (EditStage::Candidate, _) => "until the rollout of the edit is complete",
    };
    let message = match agent.world.version_origin {
        VersionOrigin::Git => format!("git has {title}; stable keeps {stable} {why}"),
        VersionOrigin::Cluster(_) => {
            let fields = guarded::changed_fields(agent).unwrap_or_default();
            format!("the followed Deployment has {title}; stable keeps {stable} {why}{fields}")
        }
    };
    Some(Condition::is_false(ConditionType::Synced, Reason::NotPromoted, message))
}

/// Why the manifest in git, or that of the PromptPack, is not applied. Until Serin has read git,
/// the live condition stays.
pub(crate) fn why_not_synced(world: &World) -> Option<(Reason, String)> {
    let AgentOrigin::Git(GitView { manifest_status, .. }) = &world.origin else { return None };
    match manifest_status {
        ManifestStatus::Valid => None,
        ManifestStatus::Invalid(why) => Some((Reason::ManifestInvalid, why.clone())),
        ManifestStatus::Refused(why) => Some((Reason::ManifestRefused, why.clone())),
        ManifestStatus::PackEdited(why) => Some((Reason::PromptPackEdited, why.clone())),
        ManifestStatus::Unread => {
            let before = live(&world.agent).find(|live| live["type"] == *ConditionType::Synced.to_string())?;
            let reasons = [Reason::ManifestRefused, Reason::ManifestInvalid, Reason::PromptPackEdited];
            let reason = reasons.into_iter().find(|reason| before["reason"] == *reason.to_string())?;
            Some((reason, before["message"].as_str().unwrap_or_default().to_owned()))
        }
    }
}

//! Autoscaling: who decides on the number of pods.
//!
//! An autoscaler scales the AgentRollout of the agent, and Serin splits this number between the
//! Deployments of both versions. So each field has one writer, in all routing modes:
//!
//! | Field | Writer |
//! |---|---|
//! | `spec.replicas` of the AgentRollout | the autoscaler |
//! | `spec.replicas` of both Deployments | Serin |
//!
//! An autoscaler of the stable Deployment would undo each split: with 2 of 4 pods, stable may be
//! below `minReplicas`. And a HorizontalPodAutoscaler stops at zero pods, which stable has at
//! weight 100. The selector in the status of the AgentRollout covers the pods of both versions, so
//! the autoscaler asks for the pods that the whole traffic needs, whatever the weight is. Argo
//! Rollouts does the same. The price is that agents scale only while Serin runs.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::input::context::AgentContext;
use crate::input::deployed::ToolObjects;
use crate::rules::isolation;
use crate::rules::pods::missing::PATIENCE;
use crate::state::active::ActiveRollout;
use serin_api::AutoscalerKind;
use serin_api::conditions::{ConditionType, Reason};
use serin_api::duration::after;
use serin_api::names::TRACK_LABEL;
use serin_api::workload::{AUTOSCALER_KINDS, SCALING_KINDS, WorkloadOwner};
use serin_base::ids::Weight;
use serin_base::object::{Kind, MergePatch, Object, Part};
use serin_base::text::{has_same_words, one_line};
use serin_workload::of_deployment::{marked_objects, workload_selector};
use serin_workload::{
    AgentSide, pod_selector, render_autoscaler, render_disruption_budget, render_followed_autoscaler, scale_target,
};

/// The patch that sets `spec.replicas` of the AgentRollout `live` for an autoscaler, or removes the
/// field when autoscaling ends. `None`: nothing has changed.
pub(crate) fn prepare_scale(agent: &AgentContext<'_>, live: &Object) -> Option<MergePatch> {
    let replicas = agent.spec.autoscaling.map(|_| agent.total_replicas());
    if live.integer("/spec/replicas") == replicas.map(i64::from) {
        return None;
    }
    MergePatch::of(live, Part::Main, json!({"spec": {"replicas": replicas}}))
}

/// Adds the number of pods to the status of the AgentRollout, and what an autoscaler reads.
pub(crate) fn add_scale_status(agent: &AgentContext<'_>, status: &mut Value) {
    status["replicas"] = agent.total_replicas().into();
    if agent.spec.autoscaling.is_some() {
        status["selector"] =
            workload_selector(&agent.world.agent).unwrap_or_else(|| pod_selector(&agent.key.name)).into();
    }
}

/// The autoscaler and the PodDisruptionBudget of an agent.
pub(crate) struct ScalingObjects<'a> {
    /// The objects to apply.
    pub(crate) needed: Vec<Object>,
    /// The live objects to delete.
    pub(crate) unneeded: Vec<&'a Arc<Object>>,
    /// Why the agent has no autoscaler.
    pub(crate) problem: Option<(Reason, String)>,
}

/// Decides which of these objects the agent needs.
pub(crate) fn objects<'a>(agent: &AgentContext<'a>, rollout: Option<&ActiveRollout>) -> ScalingObjects<'a> {
    match WorkloadOwner::of(&agent.world.agent) {
        WorkloadOwner::Agent => generated_objects(agent),
        WorkloadOwner::Source => objects_from_git(agent, rollout),
        WorkloadOwner::OtherTool => objects_beside_tool(agent),
    }
}

fn generated_objects<'a>(agent: &AgentContext<'a>) -> ScalingObjects<'a> {
    let live = &agent.world.agent;
    let mut needed = Vec::new();
    if let Some(autoscaling) = &agent.spec.autoscaling {
        needed.extend(render_autoscaler(live, autoscaling).ok());
    }
    if agent.total_replicas() > 1 {
        needed.extend(render_disruption_budget(live).ok());
    }
    replace_own_objects(agent, needed)
}

/// Only an autoscaler. The team's budget selects the pods, and a second one would block evictions.
fn objects_beside_tool<'a>(agent: &AgentContext<'a>) -> ScalingObjects<'a> {
    if !agent.is_synced() {
        return ScalingObjects { needed: Vec::new(), unneeded: Vec::new(), problem: None };
    }
    let Some(autoscaling) = &agent.spec.autoscaling else { return replace_own_objects(agent, Vec::new()) };
    if let Some(why) = agent.world.other_tool.as_ref().and_then(ToolObjects::rival_autoscaler) {
        let mut objects = replace_own_objects(agent, Vec::new());
        objects.problem.get_or_insert((Reason::OtherAutoscaler, why));
        return objects;
    }
    let autoscaler = render_followed_autoscaler(&agent.world.agent, agent.edited_object(), autoscaling);
    replace_own_objects(agent, Vec::from_iter(autoscaler))
}

/// Replaces the objects that Serin has generated for the agent with the `needed` ones.
fn replace_own_objects<'a>(agent: &AgentContext<'a>, mut needed: Vec<Object>) -> ScalingObjects<'a> {
    let of_agent =
        |kind: &Kind| agent.world.live.iter().find(|live| live.is_of(kind) && live.is_controlled_by(&agent.uid));
    let is_unneeded = |live: &&Arc<Object>| needed.iter().all(|needed| !needed.is_named_by(&live.key()));

    let mut unneeded: Vec<&Arc<Object>> = AUTOSCALER_KINDS.iter().filter_map(of_agent).filter(is_unneeded).collect();
    // Two autoscalers would fight, so the other one is deleted first.
    let has_other = !unneeded.is_empty();
    unneeded.extend(of_agent(&Kind::POD_DISRUPTION_BUDGET).filter(is_unneeded));

    let uses_keda = agent.spec.autoscaling.is_some_and(|autoscaling| autoscaling.kind == AutoscalerKind::Keda);
    let is_keda_missing = uses_keda && !agent.world.serves(&Kind::SCALED_OBJECT);
    if has_other || is_keda_missing {
        needed.retain(|object| object.is_of(&Kind::POD_DISRUPTION_BUDGET));
    }
    let problem = is_keda_missing.then(|| {
        let message = "the CRD of ScaledObjects is not installed; install KEDA, or set autoscaling.type to hpa";
        (Reason::KEDANotInstalled, message.to_owned())
    });
    ScalingObjects { needed, unneeded, problem }
}

/// The objects of an adopted Deployment. Its autoscaler scales the AgentRollout too.
fn objects_from_git<'a>(agent: &AgentContext<'a>, rollout: Option<&ActiveRollout>) -> ScalingObjects<'a> {
    let (live, kinds) = (&agent.world.agent, SCALING_KINDS);
    let mut needed = if agent.is_in_git() { marked_objects(live, &kinds) } else { Vec::new() };
    for autoscaler in needed.iter_mut().filter(|it| AUTOSCALER_KINDS.contains(&it.kind())) {
        autoscaler.set(&["spec", "scaleTargetRef"], scale_target(live));
    }
    // A pod without traffic must not let a drain evict the only one that serves.
    if isolation::must_hide(agent, rollout)
        || rollout.is_some_and(|it| it.routing.has_routes() && agent.delivered_weight(it) == Weight::ZERO)
    {
        for budget in needed.iter_mut().filter(|it| it.is_of(&Kind::POD_DISRUPTION_BUDGET)) {
            budget.set(&["spec", "selector", "matchLabels", TRACK_LABEL], AgentSide::Stable.label());
        }
    }
    let own = agent.world.live.iter().filter(|it| kinds.contains(&it.kind()) && it.is_controlled_by(&agent.uid));
    // KEDA copies the marks of a ScaledObject to the HorizontalPodAutoscaler that it owns.
    let own = own.filter(|it| it.at("/metadata/ownerReferences/0").is_none());
    let unneeded = own.filter(|it| agent.is_synced() && needed.iter().all(|needed| !needed.is_named_by(&it.key())));
    ScalingObjects { unneeded: unneeded.collect(), needed, problem: None }
}

/// Why the autoscaler does not work, in its own words. If that is too new to report, the error says
/// when to look again.
pub(crate) fn failure(agent: &AgentContext<'_>) -> Option<Result<String, Timestamp>> {
    let (kind, conditions) = match agent.spec.autoscaling?.kind {
        AutoscalerKind::Hpa => (Kind::HORIZONTAL_POD_AUTOSCALER, ["AbleToScale", "ScalingActive"].as_slice()),
        AutoscalerKind::Keda => (Kind::SCALED_OBJECT, ["Ready"].as_slice()),
    };
    let live = agent.world.live.iter().find(|live| live.is_of(&kind) && live.is_controlled_by(&agent.uid))?;
    let failed = conditions.iter().filter_map(|kind| live.condition(kind)).find(|it| it["status"] == "False")?;
    let text = |field: &str| failed[field].as_str();
    let due = text("lastTransitionTime").and_then(|since| since.parse().ok()).map(|since| after(since, PATIENCE));
    if let Some(due) = due.filter(|due| *due > agent.now) {
        return Some(Err(due));
    }
    let words = text("message").or_else(|| text("reason")).unwrap_or_default();
    let message = format!("the {} does not scale: {}", kind.kind, one_line(words));
    let before = agent.world.agent.condition(&ConditionType::AutoscalingReady.to_string());
    let before = before.and_then(|before| before["message"].as_str()).filter(|it| has_same_words(it, &message));
    Some(Ok(before.map_or(message.clone(), str::to_owned)))
}

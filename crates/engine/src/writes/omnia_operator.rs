//! Agents of the Omnia operator, which writes the same Deployments and Services as Serin.
//!
//! The operator adds its finalizer to an AgentRuntime before it writes anything else, so the
//! finalizer says whose agent it is. An agent that is not in git stays with the operator. So does a
//! new one without the finalizer, if its namespace has a Workspace: then the operator is running.
//!
//! From an agent in git, Serin removes the finalizer, and takes over its objects. If the finalizer
//! comes back, no admission policy keeps the operator away, and Serin changes nothing.
//!
//! The pods keep the template of the operator until Serin has to change it, so they do not restart.

use std::fmt;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::input::context::AgentContext;
use crate::input::world::World;
use crate::plan::{Plan, Stage, Write};
use crate::state::recorded::belongs_to;
use crate::writes::earlier_template::has_same_inputs;
use serin_api::conditions::ConditionType;
use serin_api::duration::after;
use serin_api::names::{
    APPLIED_ANNOTATION, KEPT_TEMPLATE_ANNOTATION, OPERATOR_FINALIZER, TAKEN_OVER_ANNOTATION, VERSION_ANNOTATION,
};
use serin_base::object::{FieldManager, Kind, MergePatch, Object, ObjectKey, Part};
use serin_manifest::apply::{hash_of, owned_fields, take_ownership, tracked_by};

/// How long the operator may still write after it has lost its finalizer, because a pass over the
/// agent had begun.
const SETTLING_TIME: SignedDuration = SignedDuration::from_secs(5);

/// The settling time after the finalizer has come back once. A busy operator takes this long to
/// return to an agent, and would replace the pods each time.
const NEXT_SETTLING_TIME: SignedDuration = SignedDuration::from_mins(2);

/// How long until Serin removes the finalizer again. By then, the policy may exist.
const NEXT_ATTEMPT: SignedDuration = SignedDuration::from_secs(30);

/// The admission policy that keeps the operator away.
const POLICY: &str = "deploy/omnia/policy.yaml";

/// Why Serin does not manage an agent now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Obstacle {
    /// The operator manages it.
    OfOperator,
    /// The operator has its finalizer on an agent in git, which Serin has to remove.
    HasFinalizer,
    /// The operator has just lost its finalizer. It may write until then.
    Settling(Timestamp),
    /// The operator has added its finalizer again. The next attempt is due then.
    Contested(Timestamp),
}

impl Obstacle {
    fn of(agent: &Object, now: Timestamp) -> Option<Self> {
        let takeover = Takeover::of(agent).filter(|takeover| takeover.at <= now);
        let until = |time| takeover.as_ref().map(|takeover| after(takeover.at, time)).filter(|until| now < *until);
        if !has_finalizer(agent) {
            let is_repeated = takeover.as_ref().is_some_and(|takeover| takeover.is_repeated);
            return until(if is_repeated { NEXT_SETTLING_TIME } else { SETTLING_TIME }).map(Self::Settling);
        }
        if tracked_by(agent).is_none() {
            return Some(Self::OfOperator);
        }
        Some(until(NEXT_ATTEMPT).map_or(Self::HasFinalizer, Self::Contested))
    }
}

/// Whether the operator has taken back an agent that is in git, so that Serin leaves it alone.
pub fn is_contested(agent: &Object, now: Timestamp) -> bool {
    matches!(Obstacle::of(agent, now), Some(Obstacle::Contested(_)))
}

/// Why Serin does not evaluate the rollout of an agent now.
pub(crate) struct Handover {
    pub(crate) message: String,
    pub(crate) wake_at: Option<Timestamp>,
    /// Whether the operator has taken the agent back, so that a person has to act.
    pub(crate) is_contested: bool,
}

/// Plans the writes for an agent that Serin does not manage now. `None`: it does.
pub(crate) fn plan(world: &World, now: Timestamp, plan: &mut Plan) -> Option<Handover> {
    let agent = &world.agent;
    let taking_over = || "taking the agent over from the Omnia operator".to_owned();
    // The operator may not have seen a new agent yet.
    let is_of_operator = || tracked_by(agent).is_none() && world.settings.workspaces.contains_key(agent.namespace());
    let obstacle = Obstacle::of(agent, now).or_else(|| is_of_operator().then_some(Obstacle::OfOperator))?;
    let (message, wake_at) = match obstacle {
        Obstacle::OfOperator => {
            plan_removal_of_conditions(agent, plan);
            plan_removal_of_state(world, plan);
            ("managed by the Omnia operator".to_owned(), None)
        }
        Obstacle::HasFinalizer => {
            let generation = agent.integer("/status/observedGeneration").unwrap_or(0);
            let takeover = Takeover { generation, at: now, is_repeated: Takeover::of(agent).is_some() };
            plan_removal_of_finalizer(agent, &json!({TAKEN_OVER_ANNOTATION: takeover.to_string()}), plan);
            (taking_over(), Some(after(now, SETTLING_TIME)))
        }
        Obstacle::Settling(until) => (taking_over(), Some(until)),
        Obstacle::Contested(until) => {
            let writer = finalizer_manager(agent).map(|name| format!(" (field manager {name:?})")).unwrap_or_default();
            let message = format!(
                "the Omnia operator{writer} manages this agent too, so Serin changes nothing; to keep the operator away, \
                 apply {POLICY}"
            );
            (message, Some(until))
        }
    };
    Some(Handover { message, wake_at, is_contested: matches!(obstacle, Obstacle::Contested(_)) })
}

/// Plans the removal of the finalizer from an agent in git that is being deleted. The operator may
/// no longer run.
pub(crate) fn plan_deletion(world: &World, plan: &mut Plan) {
    if has_finalizer(&world.agent) && tracked_by(&world.agent).is_some() {
        plan_removal_of_finalizer(&world.agent, &json!({}), plan);
    }
}

/// The merge patch that makes Serin the owner of the fields that the operator has set in `live`. It
/// has to come before the first apply, which would otherwise leave them there.
pub(crate) fn take_fields(agent: &AgentContext<'_>, live: &Object) -> Option<MergePatch> {
    Takeover::of(&agent.world.agent)?;
    MergePatch::of(live, Part::Main, take_ownership(live, FieldManager::Rollout)?)
}

/// The stable Deployment with the template of the operator, if its pods run what `rendered` would
/// run. `None`: the pods have to be replaced, or are already those of Serin.
pub(crate) fn with_kept_template(agent: &AgentContext<'_>, rendered: &Object) -> Option<Object> {
    let live = agent.world.live(&Kind::DEPLOYMENT, rendered.name())?;
    // Most agents never belonged to the operator, and need no second hash.
    if live.annotation(KEPT_TEMPLATE_ANNOTATION).is_none() && live.annotation(APPLIED_ANNOTATION).is_some() {
        return None;
    }
    let is_kept = match live.annotation(KEPT_TEMPLATE_ANNOTATION) {
        Some(before) => has_same_inputs(&agent.world.agent, before, rendered),
        None => {
            let generation = agent.world.agent.generation();
            Takeover::of(&agent.world.agent).is_some_and(|takeover| takeover.generation == generation)
                && pack_volume(live) == pack_volume(rendered)
        }
    };
    if !is_kept {
        return None;
    }
    let mut kept = owned_fields(live, FieldManager::Rollout, Part::Main);
    kept.set(&["metadata", "annotations", APPLIED_ANNOTATION], Value::Null);
    kept.set(&["metadata", "annotations", VERSION_ANNOTATION], rendered.annotation(VERSION_ANNOTATION));
    kept.set(&["spec", "replicas"], rendered.at("/spec/replicas").cloned());
    kept.remove_nulls();
    // A template that somebody has edited is replaced.
    let is_edited = live.annotation(KEPT_TEMPLATE_ANNOTATION).is_some()
        && live.annotation(APPLIED_ANNOTATION) != Some(&hash_of(&kept));
    kept.set(&["metadata", "annotations", KEPT_TEMPLATE_ANNOTATION], hash_of(rendered));
    (!is_edited).then_some(kept)
}

/// The ConfigMap with the prompts that the pods of a Deployment run.
fn pack_volume(deployment: &Object) -> Option<&str> {
    let volumes = deployment.at("/spec/template/spec/volumes")?.as_array()?;
    volumes.iter().find(|volume| volume["name"] == "promptpack-config")?["configMap"]["name"].as_str()
}

/// The value of [`TAKEN_OVER_ANNOTATION`]: when Serin has last removed the finalizer.
struct Takeover {
    /// The generation that the pods of the operator run.
    generation: i64,
    at: Timestamp,
    /// Whether the finalizer had come back before.
    is_repeated: bool,
}

impl Takeover {
    fn of(agent: &Object) -> Option<Self> {
        let mut parts = agent.annotation(TAKEN_OVER_ANNOTATION)?.split('@');
        let (generation, at) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        Some(Self { generation, at, is_repeated: parts.next().is_some() })
    }
}

impl fmt::Display for Takeover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { generation, at, is_repeated } = self;
        write!(f, "{generation}@{}{}", at.strftime("%FT%TZ"), if *is_repeated { "@repeated" } else { "" })
    }
}

fn has_finalizer(agent: &Object) -> bool {
    agent.finalizers().any(|finalizer| finalizer == OPERATOR_FINALIZER)
}

/// The field manager that has added the finalizer.
fn finalizer_manager(agent: &Object) -> Option<&str> {
    let item = format!("v:{OPERATOR_FINALIZER:?}");
    let entries = agent.at("/metadata/managedFields")?.as_array()?;
    let entry = entries.iter().find(|entry| !entry["fieldsV1"]["f:metadata"]["f:finalizers"][&item].is_null())?;
    entry["manager"].as_str()
}

fn plan_removal_of_finalizer(agent: &Object, annotations: &Value, plan: &mut Plan) {
    let others: Vec<&str> = agent.finalizers().filter(|finalizer| *finalizer != OPERATOR_FINALIZER).collect();
    let patch = json!({"metadata": {"finalizers": others, "annotations": annotations}});
    if let Some(patch) = MergePatch::of(agent, Part::Main, patch) {
        plan.add(Stage::Record, Write::Patch(Box::new(patch)));
    }
}

/// Plans the removal of the conditions that only Serin updates. The operator updates the rest of
/// the status.
fn plan_removal_of_conditions(agent: &Object, plan: &mut Plan) {
    use ConditionType::{PodsReady, Reconciled, Reconciling, Stalled, Supported, Synced};
    let own = [Synced, Supported, Reconciling, Stalled, PodsReady, Reconciled].map(|kind| kind.to_string());
    let all = agent.at("/status/conditions").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
    let others: Vec<&Value> =
        all.iter().filter(|condition| !own.iter().any(|own| condition["type"] == **own)).collect();
    if others.len() < all.len()
        && let Some(patch) = MergePatch::of(agent, Part::Status, json!({"status": {"conditions": others}}))
    {
        plan.add(Stage::Status, Write::Patch(Box::new(patch)));
    }
}

/// Plans the removal of the state of an agent that has left Serin.
fn plan_removal_of_state(world: &World, plan: &mut Plan) {
    let key = ObjectKey::agent_rollout(&world.agent.agent_key());
    if let Some(live) = world.live_at(&key).filter(|live| belongs_to(live, &world.agent) && !live.is_terminating())
        && let Some(uid) = live.uid()
    {
        plan.add(Stage::CleanUp, Write::Delete(key, uid));
    }
}

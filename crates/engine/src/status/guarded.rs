//! What the status says about a followed Deployment, and its warnings for an adopted one.

use super::conditions::Condition;
use super::problem::StatusProblem;
use super::{delivery, first_version, images, outage, release_check};
use crate::input::context::AgentContext;
use crate::input::deployed::ToolObjects;
use crate::input::deployment::Deployment;
use crate::rules::replicas;
use crate::state::active::Phase;
use crate::state::recorded::RolloutState;
use crate::state::replaced::MAX_REPLACED;
use crate::state::routing::{Replicas, Routing};
use serin_api::conditions::{ConditionType, Reason};
use serin_api::neighbours::{REREAD_ADVICE, reread_config_maps};
use serin_api::version::{OnEdit, WORKLOAD_TEMPLATE};
use serin_api::workload::{adopts_objects, pod_source, revert_paths};
use serin_base::ids::Weight;
use serin_base::object::fields::changed_leaves;
use serin_base::text::{counted, some_of};

const NO_ANALYSIS: &str = "not guarded: no analysis can fail a release, so Serin promotes each one whose pods start; \
                           add one with `serin init --agent`";

/// The condition `Guarded`. `None`: there is nothing to say, or `Synced` has the problem.
pub(super) fn condition(agent: &AgentContext<'_>, state: &RolloutState) -> Option<Condition> {
    let Some(objects) = &agent.world.other_tool else { return of_adopted(agent) };
    if let Some(problem) = problem(agent, objects, state) {
        return Some(Condition::is_false(ConditionType::Guarded, problem.reason, problem.text()));
    }
    objects.deployment.as_ref()?;
    // An agent that is in no source never gets the template.
    pod_source(&agent.world.agent).template()?;
    let is_measured = is_measured(agent);
    let scope = if !is_measured {
        NO_ANALYSIS
    } else if state.release_check().is_some() {
        "the pod template and its ConfigMaps are guarded; the rest of a release is checked after users get it"
    } else {
        "the pod template and its ConfigMaps are guarded; \
         Secrets, Services, database migrations and other workloads are not"
    };
    let mut sentences = vec![scope.to_owned()];
    sentences.extend(first_version::warning(state));
    sentences.extend(release_check::warnings(agent, state));
    sentences.extend(images::warnings(agent, state));
    sentences.extend(warnings(agent));
    if let Some(why) = state.followed.as_ref().and_then(|record| record.changes.unconfirmed.as_ref()) {
        sentences.push(format!("the last commit to `revertPaths` may not be deployed, because {why}"));
    }
    let message = sentences.join("; warning: ");
    Some(if is_measured {
        Condition::is_true(ConditionType::Guarded, Reason::Following, message)
    } else {
        Condition::is_false(ConditionType::Guarded, Reason::NoAnalysis, message)
    })
}

/// Whether a metric can fail a release. A template that is not known yet may have one.
fn is_measured(agent: &AgentContext<'_>) -> bool {
    let can_fail = |template: &str| {
        let found = agent.world.analysis.templates.as_ref().and_then(|all| all.get(template)?.as_ref().ok());
        let metrics = found.and_then(|template| template.spec()["metrics"].as_array());
        metrics.is_none_or(|metrics| metrics.iter().any(|metric| metric["dryRun"] != true))
    };
    agent.rollout_spec().is_some_and(|rollout| rollout.analyses().any(|(_, step)| can_fail(&step.template)))
}

pub(super) fn problem(agent: &AgentContext<'_>, objects: &ToolObjects, state: &RolloutState) -> Option<StatusProblem> {
    let live = &agent.world.agent;
    let key = &agent.key;
    // While a change settles, the spec still has the previous Service.
    if objects.service.is_none() && !agent.is_settling() {
        let lost = some_of([format!("Service {}", agent.service)].into_iter().chain(objects.lost.iter().cloned()));
        return Some(StatusProblem::new(
            Reason::StableCutOff,
            format!(
                "{lost} not found, so no request reaches the pods through it; \
                 deploy the app again, correct `workloadRef.service`, or remove the agent"
            ),
        ));
    }
    if let Some(outage) = outage::problem(agent, state) {
        return Some(outage);
    }
    let pods = Deployment::read(objects.deployment.as_ref()?).desired;
    let of_first_version = first_version::problem(agent, state).or_else(|| first_version::untested(state));
    Some(if let Some(problem) = of_first_version.or_else(|| release_check::problem(agent, state)) {
        problem
    } else if state.has_futile_revert() {
        StatusProblem::new(
            Reason::RevertWithoutEffect,
            format!(
                "{} has applied the revert, but Deployment {key} still has the reverted version; \
                 if that lasts, look for its cause outside of `revertPaths`",
                objects.tool_name()
            ),
        )
    } else if let Some(why) = objects.rival_autoscaler() {
        StatusProblem::new(Reason::OtherAutoscaler, format!("not guarded: {why}"))
    } else if pods > 0 {
        let when = if state.stable.is_some() {
            ", or with `kubectl scale` if git has 0; to scale the agent, set its `runtime.replicas`; \
             to remove it, delete its manifest"
        } else {
            " once the stable pods are ready"
        };
        StatusProblem::new(
            Reason::OriginalHasPods,
            format!(
                "not guarded: Deployment {key} has {}, so each change reaches users untested; \
                 set its replicas to 0 in git{when}",
                counted(pods, "replica")
            ),
        )
    } else if OnEdit::of(live) != OnEdit::RolloutAll {
        StatusProblem::new(
            Reason::NotRolledOut,
            "not guarded: changes reach all pods at once; remove `rollout.preset` and `serin.dev/on-edit`".to_owned(),
        )
    } else {
        delivery::failure(agent, state)?
    })
}

fn warnings(agent: &AgentContext<'_>) -> Vec<String> {
    let mut warnings = agent.world.telling.neighbours.warnings.clone();
    warnings.extend(held_config_maps(agent));
    let used = &agent.service.name;
    if let Some(named) = agent.world.agent.text("/spec/workloadRef/service")
        && named != used
        && !agent.is_settling()
    {
        warnings.push(format!("Service {named:?} not found, so Serin uses {used:?}; update `workloadRef.service`"));
    }
    if let Ok(routing @ Routing::Routes(_)) = &agent.routing {
        let split = if routing.bypasses_service() { "the gateway" } else { "Istio's routes" };
        warnings.push(format!("from the first weight on, callers that bypass {split} also reach the candidate"));
    }
    if agent.world.agent.at("/spec/rollout/trafficRouting/previewHeader").is_some() {
        warnings.push("`previewHeader` reaches the candidate only from the first weight on".to_owned());
    }
    if revert_paths(&agent.world.agent).is_empty() {
        warnings.push("without `follow.revertPaths`, a failed version stays in git".to_owned());
    }
    warnings
}

/// An adopted Deployment has the condition only for its warnings, or if nothing guards it.
fn of_adopted(agent: &AgentContext<'_>) -> Option<Condition> {
    let warnings = &agent.world.telling.neighbours.warnings;
    if adopts_objects(&agent.world.agent) && !is_measured(agent) {
        let sentences = Vec::from_iter([NO_ANALYSIS].into_iter().chain(warnings.iter().map(String::as_str)));
        return Some(Condition::is_false(ConditionType::Guarded, Reason::NoAnalysis, sentences.join("; warning: ")));
    }
    if warnings.is_empty() || OnEdit::of(&agent.world.agent) != OnEdit::RolloutAll {
        return None;
    }
    let message = format!("warning: {}", warnings.join("; warning: "));
    Some(Condition::is_true(ConditionType::Guarded, Reason::Adopted, message))
}

/// The candidate's share of requests, if that is not the weight of its step.
pub(super) fn real_share(agent: &AgentContext<'_>, state: &RolloutState) -> Option<String> {
    agent.world.other_tool.as_ref()?;
    let rollout = state.active.as_ref()?;
    if agent.lacks_weight(rollout) {
        return agent.world.telling.neighbours.gate_bypass.clone();
    }
    if rollout.routing != Routing::ReplicaWeighted || !matches!(rollout.phase, Phase::Stepping(_)) {
        return None;
    }
    if agent.serving(Some(rollout)).substitute().is_some() || agent.cannot_start_stable_pods() {
        return None;
    }
    let Replicas { candidate, stable } = replicas::needed(agent, rollout);
    // Stable keeps its pods until those of the candidate are registered.
    if agent.stable_deployment.as_ref().is_some_and(|deployment| deployment.desired > stable) {
        return None;
    }
    let share = Weight::from_pods(candidate, stable);
    (agent.granted_weight(rollout) != Some(share)).then(|| {
        format!(
            "with {candidate} of {} pods, the candidate gets about {}% of requests",
            candidate + stable,
            share.percent()
        )
    })
}

/// How many releases stable lacks, if newer ones have replaced others.
pub(super) fn releases_behind(state: &RolloutState) -> Option<String> {
    let record = state.followed.as_ref().filter(|record| !record.replaced.is_empty())?;
    let bound = if record.replaced.len() == MAX_REPLACED { "at least " } else { "" };
    let count = record.replaced.len() + usize::from(!record.is_reverted());
    Some(format!("stable is {bound}{} behind", counted(count, "release")))
}

/// Names the edited ConfigMaps that the app could reread, if a rollout holds them back from stable.
fn held_config_maps(agent: &AgentContext<'_>) -> Option<String> {
    let candidate = &agent.candidate.as_ref()?.written;
    let reread = reread_config_maps(&candidate.pod_template());
    let changes = candidate.content_changes(&agent.stable.written, &agent.key.namespace);
    let names = some_of(changes.iter().map(|change| &change.before.name).filter(|name| reread.contains(*name)));
    (!names.is_empty()).then(|| format!("stable does not see the edit of ConfigMap {names}; {REREAD_ADVICE}"))
}

/// The fields of the template that the candidate changes. A chart may put a random value there.
pub(super) fn changed_fields(agent: &AgentContext<'_>) -> Option<String> {
    let candidate = agent.candidate.as_ref()?;
    let [old, new] = [&agent.stable, candidate].map(|version| version.written.get(WORKLOAD_TEMPLATE));
    let fields = some_of(changed_leaves(old?, new?).into_keys());
    (!fields.is_empty()).then(|| format!("; the pod template differs in {fields}"))
}

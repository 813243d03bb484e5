//! Finds agents that would wait forever for the agent in `rollout.after`.

use std::collections::BTreeSet;

use crate::api::AgentRuntime;
use crate::object::ObjectKey;
use crate::spelling::did_you_mean;
use crate::text::counted;

use super::assemble::Desired;
use super::diagnostic::{CheckRule, Diagnostic};
use super::references::{about_field, names_beside, unresolved};

const FIELD: &str = "spec.rollout.after";

/// Warns of each of `agents` whose earlier stage is misspelled, or waits for it in turn.
pub(super) fn check(desired: &Desired, agents: &BTreeSet<ObjectKey>) -> Vec<Diagnostic> {
    let mut found = Vec::from_iter(agents.iter().filter_map(|agent| unknown_stage(desired, agent)));
    let mut visited = BTreeSet::new();
    for first in agents {
        let (mut path, mut next) = (Vec::new(), Some(first.clone()));
        while let Some(agent) = next.take_if(|agent| visited.insert(agent.clone())) {
            next = stage_of(desired, &agent);
            path.push(agent);
        }
        let cycle = Vec::from_iter(path.iter().skip_while(|agent| Some(*agent) != next.as_ref()));
        let pairs = cycle.iter().zip(cycle.iter().cycle().skip(1)).filter(|(agent, _)| agents.contains(**agent));
        found.extend(pairs.map(|(agent, stage)| in_cycle(desired, agent, stage, cycle.len())));
    }
    found
}

/// The other agent in the same cluster that `agent` waits for.
fn stage_of(desired: &Desired, agent: &ObjectKey) -> Option<ObjectKey> {
    let manifest = desired.objects.get(agent)?.object();
    let rule = AgentRuntime::read(&manifest).ok()?.rollout?.after.filter(|rule| rule.cluster.is_none())?;
    Some(ObjectKey::agent(&rule.agent(&manifest.agent_key()))).filter(|stage| stage != agent)
}

/// Warns only if another agent has a similar name, because stages are often in separate sources.
fn unknown_stage(desired: &Desired, agent: &ObjectKey) -> Option<Diagnostic> {
    let is_known = |key: &ObjectKey| desired.objects.contains_key(key) || desired.invalid.contains(key);
    let stage = stage_of(desired, agent).filter(|stage| !is_known(stage))?;
    let mut others = names_beside(desired, &stage);
    others.retain(|name| *name != agent.name || stage.namespace != agent.namespace);
    Some(unresolved(desired, agent, FIELD, &stage)?.hint(did_you_mean(&stage.name, others)?))
}

fn in_cycle(desired: &Desired, agent: &ObjectKey, stage: &ObjectKey, length: usize) -> Diagnostic {
    let through = if length > 2 { format!(" through {}", counted(length - 2, "other agent")) } else { String::new() };
    let message =
        format!("{}/{} waits for this agent too{through}, so no new version starts", stage.namespace, stage.name);
    let warning = about_field(agent, &desired.objects[agent], CheckRule::Suspicious, FIELD, message);
    warning.hint("remove `after` from the agent that has to run a version first")
}

//! Finds agents that would wait forever for the agent in `rollout.after`.

use std::collections::BTreeSet;

use serin_api::AgentRuntime;
use serin_base::object::ObjectKey;
use serin_base::spelling::did_you_mean;
use serin_base::text::counted;

use super::references::{names_beside, unresolved};
use crate::assemble::Desired;
use crate::file::about_field;
use crate::syntax::{CheckRule, Diagnostic};

const FIELD: &str = "spec.rollout.after";

/// Warns of each of `agents` whose earlier stage is misspelled, or waits for it in turn.
pub(super) fn check(desired: &Desired, agents: &BTreeSet<ObjectKey>) -> Vec<Diagnostic> {
    let mut found = Vec::from_iter(agents.iter().filter_map(|agent| misspelled_stage(desired, agent)));
    for cycle in find_cycles(desired, agents) {
        for (i, agent) in cycle.iter().enumerate().filter(|(_, agent)| agents.contains(*agent)) {
            let stage = &cycle[(i + 1) % cycle.len()];
            found.push(cycle_warning(desired, agent, stage, cycle.len()));
        }
    }
    found
}

/// The cycles that can be reached from `agents`. In a cycle, each agent waits for the next one, and
/// the last one waits for the first.
fn find_cycles(desired: &Desired, agents: &BTreeSet<ObjectKey>) -> Vec<Vec<ObjectKey>> {
    let (mut cycles, mut visited) = (Vec::new(), BTreeSet::new());
    for first in agents {
        let (mut path, mut next) = (Vec::new(), Some(first.clone()));
        while let Some(agent) = next.take_if(|agent| visited.insert(agent.clone())) {
            next = stage_of(desired, &agent);
            path.push(agent);
        }
        // If `next` was visited by an earlier walk, that walk has found its cycle already.
        if let Some(start) = path.iter().position(|agent| Some(agent) == next.as_ref()) {
            cycles.push(path.split_off(start));
        }
    }
    cycles
}

/// The other agent in the same cluster that `agent` waits for.
fn stage_of(desired: &Desired, agent: &ObjectKey) -> Option<ObjectKey> {
    let manifest = desired.objects.get(agent)?.object();
    let rule = AgentRuntime::read(&manifest).ok()?.rollout?.after.filter(|rule| rule.cluster.is_none())?;
    Some(ObjectKey::agent(&rule.agent(&manifest.agent_key()))).filter(|stage| stage != agent)
}

/// A warning if the earlier stage has no manifest, but an agent with a similar name has one. A
/// missing manifest alone is no problem, because stages are often in separate sources.
fn misspelled_stage(desired: &Desired, agent: &ObjectKey) -> Option<Diagnostic> {
    let is_known = |key: &ObjectKey| desired.objects.contains_key(key) || desired.invalid.contains(key);
    let stage = stage_of(desired, agent).filter(|stage| !is_known(stage))?;
    let mut others = names_beside(desired, &stage);
    others.retain(|name| *name != agent.name || stage.namespace != agent.namespace);
    Some(unresolved(desired, agent, FIELD, &stage)?.hint(did_you_mean(&stage.name, others)?))
}

fn cycle_warning(desired: &Desired, agent: &ObjectKey, stage: &ObjectKey, length: usize) -> Diagnostic {
    let through = if length > 2 { format!(" through {}", counted(length - 2, "other agent")) } else { String::new() };
    let message =
        format!("{}/{} waits for this agent too{through}, so no new version starts", stage.namespace, stage.name);
    let warning = about_field(agent, &desired.objects[agent], CheckRule::Suspicious, FIELD, message);
    warning.hint("remove `after` from the agent that has to run a version first")
}

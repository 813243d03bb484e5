//! Which agents get a new version of a PromptPack as their candidate.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::Desired;
use crate::decision::by_hand::title;
use serin_api::version::OnEdit;
use serin_api::{AgentRuntime, PromptPackRef};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object};

/// Which agents the user means.
pub struct AgentChoice<'a> {
    /// The names of `--agent`.
    pub named: &'a [String],
    /// The agents that are meant if none is named. `None`: all that use the pack.
    pub default: Option<&'a BTreeSet<AgentKey>>,
    pub edits: &'a EditChoice,
}

/// Which agents get the new version in their spec, and not as `spec.rollout.candidate`.
#[derive(Clone, Debug, Default)]
pub struct EditChoice {
    /// `--as-edit`: the agents with `on-edit: rollout` get an edit too.
    pub is_asked_for: bool,
    /// What the settings of their source say about agents without the annotation.
    pub of_source: BTreeMap<AgentKey, OnEdit>,
}

impl EditChoice {
    /// Whether `agent` gets an edit. The error says why it does not, although the user has asked.
    fn is_edited(&self, agent: &Object) -> Result<bool, &'static str> {
        let mut agent = agent.clone();
        self.of_source.get(&agent.agent_key()).into_iter().for_each(|setting| setting.set_default(&mut agent));
        match (OnEdit::of(&agent), agent.at("/spec/rollout/candidate")) {
            (OnEdit::RolloutAll, None) => Ok(true),
            _ if !self.is_asked_for => Ok(false),
            (OnEdit::Apply, _) => {
                Err("an edit would skip its steps, because it lacks the annotation serin.dev/on-edit")
            }
            (_, Some(_)) => Err("an edit would wait for the candidate that it has"),
            (OnEdit::Rollout, None) => Ok(true),
        }
    }
}

/// The agents that get the new version.
pub struct ChosenAgents {
    pub agents: Vec<AgentKey>,
    /// The agents among `agents` that get it in their spec.
    pub as_edit: BTreeSet<AgentKey>,
    /// What the user may not expect.
    pub notes: Vec<String>,
}

/// Why an agent that the user has named cannot get the new version.
pub enum BadAgent {
    NotFound(String),
    WithoutSteps(String),
}

impl AgentChoice<'_> {
    /// Chooses among the users of `pack`, for its new `version`.
    pub fn choose(&self, desired: &Desired, pack: &Object, version: &str) -> Result<ChosenAgents, BadAgent> {
        let (name, namespace) = (pack.text("/spec/packName").unwrap_or_default(), pack.namespace());
        let mut all = BTreeMap::new();
        for agent in users(desired, pack) {
            let Ok(spec) = AgentRuntime::read(&agent) else { continue };
            all.insert(
                agent.name().to_owned(),
                (why_without_steps(&spec), title(&agent), self.edits.is_edited(&agent)),
            );
        }
        if let Some(unknown) = self.named.iter().find(|agent| !all.contains_key(*agent)) {
            let why = format!("no agent {unknown:?} with {name} found in namespace {namespace:?}");
            return Err(BadAgent::NotFound(why));
        }
        let (mut agents, mut as_edit, mut notes) = (Vec::new(), BTreeSet::new(), Vec::new());
        for (agent, (why, candidate, is_edited)) in all {
            let is_named = self.named.contains(&agent);
            let key = AgentKey::new(namespace, &agent);
            match why {
                _ if !is_named && !self.named.is_empty() => {}
                _ if !is_named && self.default.is_some_and(|users| !users.contains(&key)) => {
                    notes.push(format!("{agent} gets no candidate: it uses another version of {name}"));
                }
                None => {
                    let ends = |candidate| format!("{agent} has the candidate {candidate}, whose rollout ends");
                    notes.extend(candidate.map(ends));
                    notes.extend(is_edited.err().map(|why| format!("{agent} gets a candidate: {why}")));
                    as_edit.extend((is_edited == Ok(true)).then(|| key.clone()));
                    agents.push(key);
                }
                Some(why) if is_named => {
                    return Err(BadAgent::WithoutSteps(format!("{agent} cannot roll out {name} {version}: {why}")));
                }
                Some(why) => notes.push(format!("{agent} gets no candidate: {why}")),
            }
        }
        Ok(ChosenAgents { agents, as_edit, notes })
    }
}

/// The agents that use any version of a pack.
pub fn users(desired: &Desired, pack: &Object) -> Vec<Arc<Object>> {
    let beside =
        desired.objects.iter().filter(|(key, _)| key.kind == Kind::AGENT_RUNTIME && key.namespace == pack.namespace());
    let agents = beside.map(|(_, manifest)| manifest.object());
    agents.filter(|agent| agent.text("/spec/promptPackRef/name") == pack.text("/spec/packName")).collect()
}

/// Why an agent cannot roll out a new version step by step. `None`: it can.
fn why_without_steps(spec: &AgentRuntime) -> Option<&'static str> {
    let PromptPackRef { version, .. } = &spec.prompt_pack_ref;
    if version.is_none() {
        return Some("it follows a release channel, which selects its version");
    }
    let has_steps = spec.rollout.as_ref().is_some_and(|rollout| !rollout.steps.is_empty());
    (!has_steps).then_some("it has no `rollout.steps`")
}

//! Trigger: a commit makes a new version of the PromptPack the candidate.

use serin_api::PackTrack;
use serin_base::ids::AgentKey;
use serin_base::object::Object;

use super::{Decision, DecisionKind, Outcome, Planned, PlannedObject, candidate};

/// With the release channel that has the version.
pub(super) struct Trigger(pub(super) PackTrack);

impl DecisionKind for Trigger {
    fn outcome(&self) -> &'static str {
        "triggered"
    }

    fn subject(&self, agent: &AgentKey, title: &str) -> String {
        format!("roll out {title} to {agent}")
    }

    fn reason(&self) -> Option<String> {
        Some(format!("it is the newest version on the release channel {}", self.0.as_str()))
    }

    fn plan(&self, decision: &Decision, agent: &Object) -> PlannedObject {
        match candidate::find(agent) {
            Some(found) if candidate::equals_without_defaults(found, &decision.candidate) => {
                return PlannedObject::Unchanged;
            }
            Some(_) => return decision.void(candidate::REPLACED),
            None => {}
        }
        if agent.text("/spec/rollout/trigger/promptPackChannel") != Some(self.0.as_str()) {
            return decision.void("the trigger has changed");
        }
        if !decision.has_baseline(agent) {
            return decision.void("the spec has changed");
        }
        let mut agent = agent.clone();
        agent.set(&["spec", "rollout", "candidate"], decision.candidate.clone());
        PlannedObject::Changed(agent)
    }
}

/// Whether the plan of a decision also depends on earlier manifests: see [`with_history`].
pub fn needs_history(decision: &Decision, planned: &Planned) -> bool {
    matches!((planned, &decision.outcome), (Planned::Edit { .. }, Outcome::Triggered(_)))
}

/// A trigger does not set a candidate that one of the `earlier` manifests had. The engine may not
/// have seen it, if a person has replaced it at once.
pub fn with_history(decision: &Decision, planned: Planned, earlier: &[Object]) -> Planned {
    let mut candidates = earlier.iter().filter_map(candidate::find);
    if candidates.any(|found| candidate::equals_without_defaults(found, &decision.candidate)) {
        return Planned::Void { why: "a person has removed this version from the manifest".to_owned() };
    }
    planned
}

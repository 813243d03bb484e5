//! Settle: a commit removes a candidate that equals the spec, so that it never starts a rollout
//! when the spec changes.

use serin_base::ids::AgentKey;
use serin_base::object::Object;

use super::{Decision, DecisionKind, PlannedObject, candidate};

pub(super) struct Settle;

impl DecisionKind for Settle {
    fn outcome(&self) -> &'static str {
        "settled"
    }

    fn subject(&self, agent: &AgentKey, title: &str) -> String {
        format!("remove the candidate {title} of {agent}")
    }

    fn reason(&self) -> Option<String> {
        Some("the stable version already has its values".to_owned())
    }

    fn plan(&self, decision: &Decision, agent: &Object) -> PlannedObject {
        candidate::without(decision, agent)
    }
}

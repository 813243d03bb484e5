//! Reveal the base: a commit removes the patches with which Serin has hidden values that the base
//! of an overlay no longer has. The edit changes the overlay, so the module `kustomize` makes it.

use serin_base::ids::AgentKey;
use serin_base::object::Object;

use super::{Decision, DecisionKind, PlannedObject};

pub(super) struct RevealBase;

impl DecisionKind for RevealBase {
    fn outcome(&self) -> &'static str {
        "follows-base"
    }

    fn subject(&self, agent: &AgentKey, title: &str) -> String {
        format!("let {agent} follow its base with {title}")
    }

    fn reason(&self) -> Option<String> {
        Some("the base no longer has the values that a patch of Serin hides".to_owned())
    }

    fn plan(&self, _: &Decision, _: &Object) -> PlannedObject {
        PlannedObject::Unchanged
    }
}

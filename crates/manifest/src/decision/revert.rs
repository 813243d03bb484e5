//! Revert: a commit gives the spec its proven versions back, after the rollout of an edit has
//! failed.

use serin_api::Version;
use serin_base::ids::AgentKey;
use serin_base::object::Object;

use super::roll_back::RollBack;
use super::{Decision, DecisionKind, PlannedObject, RollbackReason};

/// The field of [`Decision::candidate`] with the version that has failed.
pub(super) const EDIT: &str = "edit";

pub(super) struct Revert(pub(super) RollbackReason);

impl DecisionKind for Revert {
    fn outcome(&self) -> &'static str {
        RollBack(self.0).outcome()
    }

    fn subject(&self, agent: &AgentKey, title: &str) -> String {
        RollBack(self.0).subject(agent, title)
    }

    fn reason(&self) -> Option<String> {
        RollBack(self.0).reason()
    }

    /// Changes only the fields that were rolled out. Changes nothing if somebody has edited one of
    /// them since.
    fn plan(&self, decision: &Decision, agent: &Object) -> PlannedObject {
        let namespace = &decision.agent.namespace;
        let [proven, failed] = decision.reverted_versions();
        let (current, fields) = (Version::whole_of(agent.spec()), failed.changes(&proven, namespace));
        if current.agrees_with(&proven, &fields, namespace) {
            return PlannedObject::Unchanged;
        }
        if !current.agrees_with(&failed, &fields, namespace) {
            return decision.void("the spec has other versions now");
        }
        let mut reverted = agent.clone();
        proven.write(&mut reverted, fields);
        PlannedObject::Changed(reverted)
    }
}

impl Decision {
    /// The proven and the failed version of a revert.
    pub fn reverted_versions(&self) -> [Version; 2] {
        let proven = Version::read(&self.baseline);
        let failed = match self.candidate.get(EDIT) {
            Some(edit) => Version::read(edit),
            None => proven.clone().with_candidate(&self.candidate),
        };
        [proven, failed]
    }
}

//! The events of a scenario that say what pods answer.

use std::fmt;
use std::sync::Arc;

use super::{Run, runs};
use crate::simulation::scenario_file::AnswerEvent;
use serin_api::names::candidate_deployment;
use serin_base::object::{Kind, ObjectKey};
use serin_io::clock::Clock;
use serin_workload::AgentSide;

impl Run {
    pub(super) fn add_answer(&mut self, event: &AnswerEvent) {
        self.timeline.add(self.simulation.clock.now(), &event.to_string());
        self.answers.push(event.clone());
        let events = self.answers.clone();
        let cluster = Arc::clone(&self.simulation.cluster);
        let agent = self.agent.clone();
        self.simulation.metrics.set_answers(Arc::new(move |side, message| {
            let name = match side {
                AgentSide::Stable => cluster.stable_name(&agent),
                AgentSide::Candidate => candidate_deployment(&agent.name),
            };
            let key =
                cluster.workload_in_place(&agent).unwrap_or(ObjectKey::new(Kind::DEPLOYMENT, &agent.namespace, name));
            let Some(live) = cluster.live(&key) else { return String::new() };
            // A readiness gate keeps the candidate from counting as ready.
            if side == AgentSide::Stable && live.integer("/status/readyReplicas").unwrap_or(0) == 0 {
                return String::new();
            }
            let applies = |event: &&AnswerEvent| {
                event.version.as_ref().is_none_or(|version| runs(&live.spec()["template"], version))
                    && event.message.as_ref().is_none_or(|part| message.contains(part))
            };
            // An empty answer counts as a server error.
            events.iter().rfind(applies).and_then(|event| event.text.clone()).unwrap_or_default()
        }));
    }
}

impl fmt::Display for AnswerEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = self.version.as_ref().map(|version| format!(" with version {version}")).unwrap_or_default();
        let message = self.message.as_ref().map(|part| format!(" messages about {part:?}")).unwrap_or_default();
        let text = self.text.as_ref().map_or("a server error".to_owned(), |text| format!("{text:?}"));
        write!(f, "all pods{version} answer{message} with {text} from now on")
    }
}

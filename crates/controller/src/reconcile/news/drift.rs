//! Reports that Serin has undone a manual change.

use std::collections::BTreeSet;

use crate::reconcile::leader::Leading;
use crate::reconcile::{Controller, PassError};
use crate::telemetry::event;
use serin_base::ids::AgentKey;
use serin_base::object::{EventRecord, EventType, Object, ObjectKey};

impl Controller {
    /// Records an Event for each of the `agents`, and without any for the `changed` object.
    pub(crate) async fn report_drift(
        &self,
        leading: &Leading,
        changed: &Object,
        agents: BTreeSet<AgentKey>,
        changes: &str,
    ) -> Result<(), PassError> {
        let undone = format!("undid a manual change of {changes}; to keep it, push it to git");
        let mut messages = Vec::from_iter(
            agents.iter().map(|it| (ObjectKey::agent(it), format!("{undone}, or run `serin suspend {it}` first"))),
        );
        if agents.is_empty() {
            messages.push((
                changed.key(),
                format!("{undone}; if an agent uses the object or its image, see `serin suspend`"),
            ));
        }
        messages.retain(|(about, message)| self.status.drift.add(about.clone(), message, self.clock.now()));
        for (about, message) in messages {
            event::rollout::drift_corrected(&about, changes);
            let uid = if agents.is_empty() { changed.uid() } else { self.get(&about).await?.and_then(|it| it.uid()) };
            let Some(uid) = uid else { continue };
            let record = EventRecord { about, uid, event_type: EventType::Warning, reason: "DriftCorrected", message };
            if let Err(error) = self.cluster.as_leader(leading)?.record(&record).await {
                event::rollout::event_not_recorded(&changed.agent_key(), &error);
            }
        }
        Ok(())
    }
}

//! Records facts as Kubernetes Events of their agent.

use async_trait::async_trait;

use crate::reconcile::leader::Leading;
use crate::reconcile::news::{News, Receiver};
use crate::reconcile::{Controller, PassError};
use crate::telemetry::event;
use serin_base::object::EventRecord;
use serin_engine::uncounted_event;

pub(super) struct KubernetesEvents;

#[async_trait]
impl Receiver for KubernetesEvents {
    /// An error of the server is only logged.
    async fn send(&self, controller: &Controller, leading: &Leading, news: &News<'_>) -> Result<(), PassError> {
        let News::Facts { world, facts, report, .. } = *news else { return Ok(()) };
        let Some(uid) = world.agent.uid() else { return Ok(()) };
        let records = facts.iter().filter_map(|fact| {
            let event = fact.event(world.agent.key(), uid.clone())?;
            Some(EventRecord { message: fact.message_in(&report.state), ..event })
        });
        for record in records.chain(uncounted_event(world, facts)) {
            if let Err(error) = controller.cluster.as_leader(leading)?.record(&record).await {
                event::rollout::event_not_recorded(&world.agent.agent_key(), &error);
            }
        }
        Ok(())
    }
}

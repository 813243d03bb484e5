//! Keeps the answers of failed test cases in the namespace of their agent.

use async_trait::async_trait;

use super::{News, Receiver};
use crate::reconcile::leader::Leading;
use crate::reconcile::{Controller, PassError};
use crate::telemetry::event;
use serin_base::ids::RolloutId;
use serin_base::object::{Apply, Expect, FieldManager, Object, Part};
use serin_engine::facts::Fact;
use serin_report::history::MetricHistory;
use serin_report::transcripts::AgentTranscripts;

pub(super) struct Transcripts;

#[async_trait]
impl Receiver for Transcripts {
    /// No rollout depends on the transcripts, so an error is only logged.
    async fn send(&self, controller: &Controller, leading: &Leading, news: &News<'_>) -> Result<(), PassError> {
        let News::Facts { world, facts, .. } = *news else { return Ok(()) };
        let with_answers =
            |fact: &&Fact| matches!(fact, Fact::Measured { measurement, .. } if measurement.has_answers());
        let facts = Vec::from_iter(facts.iter().filter(with_answers));
        let Some(rollout) = facts.first().map(|fact| fact.rollout()) else { return Ok(()) };
        let measurements = Vec::from_iter(facts.iter().filter_map(|fact| MetricHistory::of_fact(fact)));
        if let Err(why) = store(controller, leading, &world.agent, rollout, &measurements).await {
            event::rollout::transcripts_not_stored(&world.agent.agent_key(), &why);
        }
        Ok(leading.check()?)
    }
}

#[derive(Debug, thiserror::Error)]
enum StoreError {
    #[error(transparent)]
    Pass(#[from] PassError),
    #[error(transparent)]
    Format(#[from] serin_engine::stored::FormatError),
    #[error("its ConfigMap exists, and does not belong to the agent")]
    NameTaken,
}

async fn store(
    controller: &Controller,
    leading: &Leading,
    agent: &Object,
    rollout: &RolloutId,
    measurements: &[MetricHistory],
) -> Result<(), StoreError> {
    let key = AgentTranscripts::key(&agent.agent_key());
    let live = controller.get(&key).await?;
    let Some(mut object) = serin_workload::owned_by(agent, &key) else { return Ok(()) };
    if live.as_ref().is_some_and(|live| !AgentTranscripts::is_in(live)) {
        return Err(StoreError::NameTaken);
    }
    let mut transcripts = AgentTranscripts::read(live.as_deref())?;
    transcripts.add(rollout, measurements);
    transcripts.write(&mut object);
    let apply = Apply { object, manager: FieldManager::Rollout, expect: Expect::of(live.as_deref()), part: Part::Main };
    let source = controller.sources.owner_of(agent).map(AsRef::as_ref);
    let writer = controller.sources.user_for(&agent.agent_key(), source);
    let cluster = controller.cluster.as_writer(leading, writer.as_deref()).map_err(PassError::from)?;
    cluster.apply(&apply).await.map_err(PassError::from)?;
    Ok(())
}

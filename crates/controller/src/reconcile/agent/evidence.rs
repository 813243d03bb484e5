//! Reads the state of the agent that `rollout.after` names: from its AgentRollout, or from the
//! status branch of its cluster.

use jiff::{SignedDuration, Timestamp};

use crate::reconcile::Controller;
use crate::reconcile::memory::reference_index::Referent;
use crate::reconcile::sources::Source;
use crate::reconcile::sources::status_files::read_status;
use serin_api::AgentRuntime;
use serin_api::duration::after;
use serin_base::ids::{AgentKey, BranchName, ClusterName};
use serin_base::object::ObjectKey;
use serin_engine::input::world::{EarlierStage, World};
use serin_engine::state::recorded::RolloutState;
use serin_report::status_branch::DEFAULT_PREFIX;

/// How often an earlier stage in the same cluster is read without a change. This retries a read
/// that has failed, because no event reports that a watch works again.
const LOCAL_INTERVAL: SignedDuration = SignedDuration::from_mins(1);

impl Controller {
    /// Reads the state of the agent that `rollout.after` names, but only while a candidate has not
    /// started.
    pub(super) async fn earlier_stage(&self, world: &World, source: Option<&Source>) -> EarlierStage {
        let has_fields =
            ["/spec/rollout/after", "/spec/rollout/candidate"].iter().all(|it| world.agent.at(it).is_some());
        let spec = (has_fields && world.state.active.is_none()).then(|| AgentRuntime::read(&world.agent));
        let Some(rule) = spec.and_then(|spec| spec.ok()?.rollout?.after) else { return EarlierStage::Unread };
        let own = world.agent.agent_key();
        let (other, cluster) = (rule.agent(&own), rule.cluster.filter(|it| *it != self.options.cluster_name));
        let (state, again_at) = match (&cluster, source) {
            (None, _) if other == own => return EarlierStage::Itself,
            (None, _) => (self.state_here(&own, &other, source).await, after(self.clock.now(), LOCAL_INTERVAL)),
            (Some(cluster), Some(source)) => self.state_on_branch(&other, cluster, source).await,
            (Some(_), None) => (
                Err("only an agent in git can wait for another cluster".to_owned()),
                after(self.clock.now(), SignedDuration::from_hours(1)),
            ),
        };
        EarlierStage::Read { state: state.map(Box::new), again_at }
    }

    /// The state of `agent`. From now on, each change of it wakes the agent `waiting`.
    async fn state_here(
        &self,
        waiting: &AgentKey,
        agent: &AgentKey,
        source: Option<&Source>,
    ) -> Result<RolloutState, String> {
        let namespace = &agent.namespace;
        if !source
            .map_or_else(|| self.sources.allows_by_hand(namespace), |it| it.options.rules.grants_namespace(namespace))
        {
            return Err(format!("namespace {namespace:?} is not allowed"));
        }
        let (runtime, rollout) = (ObjectKey::agent(agent), ObjectKey::agent_rollout(agent));
        self.reference_index.add(waiting, [&runtime, &rollout].into_iter().cloned().map(Referent::Object));
        let get = async |key| self.get(&key).await.map_err(|error| error.to_string());
        let live = get(runtime).await?.ok_or("agent not found")?;
        RolloutState::read(&live, get(rollout).await?.as_deref()).map_err(|error| error.to_string())
    }

    async fn state_on_branch(
        &self,
        agent: &AgentKey,
        cluster: &ClusterName,
        source: &Source,
    ) -> (Result<RolloutState, String>, Timestamp) {
        let branch = BranchName::new(format!("{DEFAULT_PREFIX}{cluster}"));
        let mut known = source.other_branches.0.lock().await;
        known.retain(|_, (_, again_at)| *again_at > self.clock.now());
        if !known.contains_key(cluster) {
            let fetched = source.repository.fetch_branch(&branch).await.map_err(|error| error.to_string());
            let tip = fetched.and_then(|tip| tip.ok_or_else(|| format!("branch {branch} not found")));
            known.insert(cluster.clone(), (tip, after(self.clock.now(), source.options.poll_interval)));
        }
        let (tip, again_at) = known[cluster].clone();
        drop(known);
        let read = async {
            let status = read_status(source, &tip?, agent).await.map_err(|error| error.to_string())?;
            Ok(*status.ok_or_else(|| format!("agent not found on branch {branch}"))?.state.unwrap_or_default())
        };
        (read.await, again_at)
    }
}

//! Reads the agents that may use the objects that a sync is about to edit or delete.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::reconcile::sources::Source;
use crate::reconcile::{Controller, PassError};
use serin_api::prompt_pack::{PACK_CONTENT, PACK_NAME, PACKS_OF_AGENT};
use serin_base::object::{Expect, Kind, Object, ObjectKey};
use serin_cluster::{ClusterError, if_served};
use serin_manifest::apply::packs_in_use::refuse_pack_edits;
use serin_manifest::apply::{ObjectsInUse, SyncPlan, outliving, release_with_agents};

impl Controller {
    /// Takes changes of PromptPack versions, and deletions of any objects, out of a plan if agents
    /// use them.
    pub(super) async fn protect_objects_in_use(&self, source: &Source, plan: &mut SyncPlan) -> Result<(), PassError> {
        self.spare_suspended_agents(plan).await?;
        let edited = plan.applies.iter().filter(|apply| apply.expect != Expect::Absent).map(|apply| apply.object.key());
        let deleted = plan.deletes.iter().map(|(key, _)| key.clone());
        let deleted: Vec<ObjectKey> =
            deleted.filter(|key| is_of_pack(key) || ObjectsInUse::may_have(&key.kind)).collect();
        let changed: Vec<ObjectKey> = edited.filter(is_of_pack).chain(deleted.iter().cloned()).collect();
        let mut live = Vec::new();
        for key in changed.iter().filter(|key| is_of_pack(key)) {
            live.extend(self.get(key).await?);
        }
        let users = if deleted.is_empty() {
            self.users_of_packs(&live).await?
        } else {
            self.possible_users(source, &changed).await?
        };
        live.extend(users);
        refuse_pack_edits(plan, &live, source.options.publish_command().as_deref());
        Ok(())
    }

    /// Releases what the Deployments of the agents that a plan deletes still need.
    pub(super) async fn protect_released_deployments(&self, plan: &mut SyncPlan) -> Result<(), PassError> {
        let (mut live, mut needed) = (Vec::new(), BTreeSet::new());
        // Agents are the first deletions of a plan.
        for (key, _) in &plan.deletes {
            let found = if key.as_agent().is_some() || needed.contains(key) { self.get(key).await? } else { None };
            needed.extend(found.iter().flat_map(|it| outliving(it)));
            live.extend(found);
        }
        release_with_agents(plan, &live);
        Ok(())
    }

    /// All versions of the packs that these PromptPacks and ConfigMaps belong to, and the agents
    /// that name one of these packs.
    async fn users_of_packs(&self, objects: &[Arc<Object>]) -> Result<Vec<Arc<Object>>, ClusterError> {
        let mut packs = objects.to_vec();
        for object in objects.iter().filter(|object| object.is_of(&Kind::CONFIG_MAP)) {
            let (namespace, name) = (object.namespace(), object.name());
            packs.extend(if_served(self.cluster.list_where(&Kind::PROMPT_PACK, namespace, PACK_CONTENT, name).await)?);
        }
        let names: BTreeSet<(&str, &str)> =
            packs.iter().filter_map(|pack| Some((pack.namespace(), pack.text(PACK_NAME)?))).collect();
        let [of_spec, of_candidate] = PACKS_OF_AGENT.map(|field| (Kind::AGENT_RUNTIME, field));
        let mut found = BTreeMap::new();
        for (kind, field) in [(Kind::PROMPT_PACK, PACK_NAME), of_spec, of_candidate] {
            for (namespace, name) in &names {
                let listed = if_served(self.cluster.list_where(&kind, namespace, field, name).await)?;
                found.extend(listed.into_iter().map(|object| (object.key(), object)));
            }
        }
        Ok(found.into_values().collect())
    }

    /// All objects that can refer to the `changed` ones.
    async fn possible_users(&self, source: &Source, changed: &[ObjectKey]) -> Result<Vec<Arc<Object>>, ClusterError> {
        let mut namespaces: BTreeSet<String> = changed.iter().map(|key| key.namespace.clone()).collect();
        let mut kinds = vec![Kind::PROMPT_PACK, Kind::AGENT_RUNTIME];
        if !changed.iter().all(is_of_pack) {
            // Agents in other namespaces can name a Provider or a ToolRegistry, and so its Secret.
            let in_git =
                source.loaded().into_iter().flat_map(|it| it.desired.objects.keys().cloned().collect::<Vec<_>>());
            let known = self.status.cache.keys().into_iter().chain(in_git.filter_map(|key| key.as_agent()));
            namespaces.extend(known.map(|agent| agent.namespace));
            kinds.extend([Kind::PROVIDER, Kind::TOOL_REGISTRY]);
        }
        let mut found = Vec::new();
        for namespace in &namespaces {
            for kind in &kinds {
                found.extend(if_served(self.cluster.list(kind, Some(namespace)).await)?);
            }
        }
        Ok(found)
    }
}

fn is_of_pack(key: &ObjectKey) -> bool {
    [Kind::CONFIG_MAP, Kind::PROMPT_PACK].contains(&key.kind)
}

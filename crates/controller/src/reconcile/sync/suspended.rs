//! Keeps a sync away from suspended agents.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::reconcile::sources::LoadedCommit;
use crate::reconcile::sync::live_reader::live_object;
use crate::reconcile::{Controller, PassError};
use serin_api::names::{APPLIED_ANNOTATION, APPLIED_BY_ANNOTATION};
use serin_api::references::references;
use serin_api::switches::SUSPEND_FIELD;
use serin_api::workload::{images_of, pod_source};
use serin_base::object::{Expect, ImageRef, Kind, Object};
use serin_cluster::if_served;
use serin_manifest::apply::drift::overwritten;
use serin_manifest::apply::{SkippedObject, SyncPlan};

impl Controller {
    /// Prunes no suspended agent, and undoes no manual change of an object that it uses. A new
    /// manifest that undoes nothing is applied, because other agents may share the object.
    pub(super) async fn spare_suspended_agents(&self, plan: &mut SyncPlan) -> Result<(), PassError> {
        let updated = plan.applies.iter().filter(|it| it.expect != Expect::Absent).map(|it| it.object.namespace());
        let mut agents = Vec::new();
        for namespace in BTreeSet::from_iter(updated.chain(plan.deletes.iter().map(|(key, _)| key.namespace.as_str())))
        {
            agents.extend(if_served(
                self.cluster.list_where(&Kind::AGENT_RUNTIME, namespace, SUSPEND_FIELD, "true").await,
            )?);
        }
        for agent in agents {
            let deleted = plan.deletes.extract_if(.., |(key, _)| agent.is_named_by(key));
            plan.kept.extend(deleted.map(|(key, _)| SkippedObject { key, why: "it is suspended".to_owned() }));
            let is_spared = self.spared_with(&agent);
            for apply in &plan.applies {
                let (key, hash) = (apply.object.key(), apply.object.annotation(APPLIED_ANNOTATION));
                // `kubectl rollout undo` also restores the hash of an earlier manifest.
                if is_spared(&apply.object)
                    && let Some(live) = live_object(&*self.cluster, &key).await?
                    && (live.annotation(APPLIED_ANNOTATION) == hash
                        || overwritten(&live, apply.object.fields()).is_some())
                {
                    plan.undecided.push(key);
                }
            }
            plan.applies.retain(|apply| !plan.undecided.contains(&apply.object.key()));
        }
        Ok(())
    }

    /// The manual changes that a sync will undo when the suspension of `agent` ends.
    pub(crate) async fn spared_changes(&self, agent: &Object, loaded: &LoadedCommit) -> Vec<String> {
        let (is_spared, mut changes) = (self.spared_with(agent), Vec::new());
        let beside =
            Vec::from_iter(loaded.desired.objects.iter().filter(|(key, _)| key.namespace == agent.namespace()));
        for (key, manifest) in beside {
            let mut manifest = manifest.object();
            // The sync reports an object that cannot be read.
            if is_spared(&manifest)
                && let Ok(Some(live)) = live_object(&*self.cluster, key).await
            {
                Arc::make_mut(&mut manifest)
                    .set(&["metadata", "annotations", APPLIED_ANNOTATION], live.annotation(APPLIED_ANNOTATION));
                changes.extend(overwritten(&live, manifest.fields()));
            }
        }
        changes
    }

    /// Selects the manifests of the objects that an agent uses, and of the workers with its image.
    fn spared_with(&self, agent: &Object) -> impl Fn(&Object) -> bool {
        let named = BTreeSet::from_iter(references(agent, agent.namespace()).into_iter().map(|it| it.key));
        let repository =
            pod_source(agent).template().and_then(|it| it.image()).map(|it| ImageRef::parse(it).repository);
        move |manifest| {
            let key = manifest.key();
            let is_used = named.contains(&key) || self.reference_index.to_object(&key).contains(&agent.agent_key());
            let is_worker = key.namespace == agent.namespace()
                && images_of(manifest).any(|it| Some(ImageRef::parse(it).repository) == repository);
            (is_used || is_worker) && key.as_agent().is_none() && manifest.annotation(APPLIED_BY_ANNOTATION).is_none()
        }
    }
}

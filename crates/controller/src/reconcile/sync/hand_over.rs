//! Reads what decides whether an agent gets the objects of its `workloadRef`.

use crate::reconcile::leader::Leading;
use crate::reconcile::sources::{LoadedCommit, Source};
use crate::reconcile::sync::apply_manifest::is_transient;
use crate::reconcile::{Controller, PassError, list_if_readable};
use serin_api::workload::{AUTOSCALER_KINDS, SCALED_NAME, WorkloadOwner, adopts_objects, workload_objects};
use serin_base::object::{Apply, Expect, FieldManager, Object, Part};
use serin_cluster::if_served;
use serin_manifest::apply::hand_over::{LiveWorkload, why_not_handed_over};

impl Controller {
    /// Why the `manifest` of an agent, which is now `live`, must not be applied. If the manifest
    /// `has_changed`, the policies also check its objects here, because no sync applies them.
    pub(super) async fn why_workload_is_refused(
        &self,
        leading: &Leading,
        (source, loaded): (&Source, &LoadedCommit),
        manifest: &Object,
        live: Option<&Object>,
        has_changed: bool,
    ) -> Result<Option<String>, PassError> {
        let (wanted, mut objects) = (workload_objects(manifest), Vec::new());
        if wanted.is_empty()
            && live.is_none_or(|live| !adopts_objects(live) && WorkloadOwner::of(live) == WorkloadOwner::of(manifest))
        {
            return Ok(None);
        }
        for key in wanted.iter().map(Object::key) {
            match self.get(&key).await? {
                Some(watched) => objects.push(watched),
                None => objects.extend(if_served(self.cluster.get_unfiltered(&key).await)?),
            }
        }
        for kind in AUTOSCALER_KINDS {
            objects.extend(
                list_if_readable(&*self.cluster, &kind, manifest.namespace(), (SCALED_NAME, manifest.name())).await?,
            );
        }
        let why = {
            let (views, live) =
                (self.sources.views(source, &loaded.commit), LiveWorkload { agent: live, objects: &objects });
            why_not_handed_over(manifest, &live, &loaded.desired, (&source.options.name, &views.source_views()))
        };
        if why.is_some() || !has_changed {
            return Ok(why);
        }
        let writer = source.options.writer(manifest.namespace());
        let cluster = self.cluster.as_writer(leading, writer.as_deref())?;
        // The spec has the pods of stable, and git has those on trial.
        for object in loaded.manifest(&manifest.agent_key()).iter().flat_map(|it| workload_objects(it)) {
            let expect = Expect::of(objects.iter().find(|live| live.is_named_by(&object.key())).map(AsRef::as_ref));
            let apply = Apply { object, manager: FieldManager::Rollout, expect, part: Part::Main };
            match self.policy_denial(&*cluster, source, loaded, &apply).await {
                Ok(None) => {}
                Err(error) if is_transient(&error) => return Err(error.into()),
                Err(error) => return Ok(Some(error.to_string())),
                Ok(why) => return Ok(why),
            }
        }
        Ok(None)
    }
}

//! The live objects with which a command compares manifests.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::cli::common::connect::cluster_failure;
use crate::cli::exit::Failure;
use serin_base::object::{Kind, Object};
use serin_cluster::{ClusterError, ClusterReader};
use serin_controller::reconcile::sources::LoadedCommit;
use serin_controller::reconcile::sync::synced_kinds;
use serin_manifest::apply::tracked_by;
use serin_manifest::{Desired, Namespaces};

/// What was read from a cluster.
#[derive(Default)]
pub(crate) struct LiveObjects {
    pub(crate) objects: Vec<Arc<Object>>,
    /// What the user may not read.
    pub(crate) notes: Vec<String>,
}

impl LiveObjects {
    /// Reads the objects of all kinds that a sync compares, and of the `other` kinds, in the
    /// namespaces of a source.
    pub(crate) async fn read(
        cluster: &dyn ClusterReader,
        loaded: &LoadedCommit,
        namespaces: &Namespaces,
        other: impl IntoIterator<Item = Kind>,
    ) -> Result<Self, Failure> {
        let mut live = Self::default();
        let kinds: BTreeSet<Kind> = synced_kinds(loaded).into_iter().chain(other).collect();
        for kind in kinds {
            let listed = match namespaces {
                Namespaces::Only(names) => list_in(cluster, &kind, names).await,
                Namespaces::Any => match cluster.list(&kind, None).await {
                    Err(ClusterError::Forbidden { verb, .. }) => {
                        live.notes.push(format!(
                            "not allowed to {verb} {kind} in all namespaces; objects to prune in other namespaces are not shown"
                        ));
                        let keys = loaded.desired.objects.keys();
                        let names: BTreeSet<String> = keys.map(|key| key.namespace.clone()).collect();
                        list_in(cluster, &kind, &names).await
                    }
                    listed => listed,
                },
            };
            match listed {
                Ok(objects) => live.objects.extend(objects),
                // Nothing of this kind was applied.
                Err(ClusterError::NotServed { .. }) => {}
                Err(error) => return Err(cluster_failure(error)),
            }
        }
        Ok(live)
    }

    /// The source that owns the objects with a manifest, if there is only one.
    pub(crate) fn owner(&self, desired: &Desired) -> Option<&str> {
        let has_manifest = |object: &&Arc<Object>| {
            let key = object.key();
            desired.objects.contains_key(&key) || desired.invalid.contains(&key)
        };
        let owners = self.objects.iter().filter(has_manifest).filter_map(|object| tracked_by(object));
        let owners: BTreeSet<&str> = owners.collect();
        owners.first().copied().filter(|_| owners.len() == 1)
    }
}

async fn list_in(
    cluster: &dyn ClusterReader,
    kind: &Kind,
    namespaces: impl IntoIterator<Item = impl AsRef<str>>,
) -> Result<Vec<Arc<Object>>, ClusterError> {
    let mut objects = Vec::new();
    for namespace in namespaces {
        objects.extend(cluster.list(kind, Some(namespace.as_ref())).await?);
    }
    Ok(objects)
}

//! Reads live objects for a sync. A kind that cannot be read does not keep it from the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::try_join_all;

use crate::apply::tracked_by;
use crate::cluster::{ClusterError, ClusterReader};
use crate::manifest::{KindRule, Namespaces, Rules};
use crate::object::{Kind, Object, ObjectKey};

/// The reads of one sync.
pub(super) struct LiveReader<'a> {
    cluster: &'a dyn ClusterReader,
    /// The objects that could not be read.
    unread: BTreeMap<ObjectKey, ClusterError>,
    /// The kinds that could not be listed, as keys without a name.
    unlisted: Vec<(ObjectKey, ClusterError)>,
}

impl<'a> LiveReader<'a> {
    pub(crate) fn new(cluster: &'a dyn ClusterReader) -> Self {
        Self { cluster, unread: BTreeMap::new(), unlisted: Vec::new() }
    }

    /// The keys of all live objects of a kind, or at least of those in `namespaces`. Empty if they
    /// cannot be listed.
    ///
    /// # Errors
    /// If the server asks for a delay.
    pub(crate) async fn keys(&mut self, kind: &Kind, namespaces: &Namespaces) -> Result<Vec<ObjectKey>, ClusterError> {
        let listed = match (self.cluster.keys(kind, None).await, namespaces) {
            (Err(ClusterError::Forbidden { .. }), Namespaces::Only(names)) => {
                try_join_all(names.iter().map(|name| self.cluster.keys(kind, Some(name)))).await.map(|all| all.concat())
            }
            (listed, _) => listed,
        };
        match listed {
            Err(ClusterError::NotServed { .. }) => {}
            Err(error) if !matches!(error, ClusterError::TooManyRequests { .. }) => {
                self.unlisted.push((ObjectKey::new(kind.clone(), "", ""), error));
            }
            keys => return keys,
        }
        Ok(Vec::new())
    }

    /// Those of the objects that exist and can be read.
    ///
    /// # Errors
    /// If the server asks for a delay.
    pub(crate) async fn objects(&mut self, keys: &[ObjectKey]) -> Result<Vec<Arc<Object>>, ClusterError> {
        let mut live = Vec::new();
        for key in keys {
            // Each request without an answer takes its whole time limit.
            let answer = match self.unanswered(&key.kind) {
                Some(error) => Err(error.clone()),
                None => self.cluster.get(key).await,
            };
            match answer {
                Ok(object) => live.extend(object),
                Err(ClusterError::NotServed { .. }) => {}
                Err(error @ ClusterError::TooManyRequests { .. }) => return Err(error),
                Err(error) => drop(self.unread.insert(key.clone(), error)),
            }
        }
        Ok(live)
    }

    /// Whether it is known if the object exists.
    pub(super) fn has_read(&self, key: &ObjectKey) -> bool {
        !self.unread.contains_key(key)
    }

    /// What could not be read, and why. Whole kinds come last.
    pub(super) fn into_unread(self) -> Vec<(ObjectKey, ClusterError)> {
        self.unread.into_iter().chain(self.unlisted).collect()
    }

    fn unanswered(&self, kind: &Kind) -> Option<&ClusterError> {
        let (key, error) = self.unread.range(ObjectKey::new(kind.clone(), "", "")..).next()?;
        (key.kind == *kind && matches!(error, ClusterError::Unavailable { .. })).then_some(error)
    }
}

/// The objects that sources have applied, of the kinds that `rules` name besides the `synced` ones.
/// The last manifest of such a kind may have been deleted. Errors are no problem of the source,
/// which may never have used the kind.
pub(crate) async fn of_unused_kinds(
    cluster: &dyn ClusterReader,
    rules: &Rules,
    synced: &BTreeSet<Kind>,
) -> Vec<Arc<Object>> {
    let namespaces = match &rules.namespaces {
        Namespaces::Any => vec![None],
        Namespaces::Only(names) => names.iter().map(|name| Some(name.as_str())).collect(),
    };
    let mut found = Vec::new();
    for rule in &rules.kinds {
        if let KindRule::Kind { group, kind } = rule
            && !synced.iter().any(|synced| rule.matches(synced))
            && let Ok(Some(kind)) = cluster.preferred(group, kind).await
        {
            for namespace in &namespaces {
                let listed = cluster.list(&kind, *namespace).await.unwrap_or_default();
                found.extend(listed.into_iter().filter(|object| tracked_by(object).is_some()));
            }
        }
    }
    found
}

//! Reads live objects for a sync. If one kind cannot be read, the sync continues with the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::try_join_all;

use serin_api::names::SOURCE_LABEL;
use serin_base::ids::SourceName;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::{ClusterError, ClusterReader};
use serin_manifest::apply::tracked_by;
use serin_manifest::rules::{KindRule, Namespaces, Rules};

/// The kinds of which Serin watches only the objects of agents. A source can contain other objects
/// of these kinds.
pub(crate) const PARTLY_WATCHED: [Kind; 6] =
    [Kind::DEPLOYMENT, Kind::SERVICE, Kind::SERVICE_ACCOUNT, Kind::ROLE, Kind::ROLE_BINDING, Kind::SECRET];

/// The live object of a manifest.
pub(crate) async fn live_object(
    cluster: &dyn ClusterReader,
    key: &ObjectKey,
) -> Result<Option<Arc<Object>>, ClusterError> {
    if PARTLY_WATCHED.contains(&key.kind) { cluster.get_unfiltered(key).await } else { cluster.get(key).await }
}

fn listed_in(namespaces: &Namespaces) -> Vec<Option<&str>> {
    match namespaces {
        Namespaces::Any => vec![None],
        Namespaces::Only(names) => names.iter().map(|name| Some(name.as_str())).collect(),
    }
}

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

    /// The keys of the objects of `source` of a kind that is [`PARTLY_WATCHED`].
    pub(crate) async fn hidden_keys(
        &self,
        kind: &Kind,
        source: &SourceName,
        namespaces: &Namespaces,
    ) -> Vec<ObjectKey> {
        let (mut keys, label) = (Vec::new(), (SOURCE_LABEL, source.as_str()));
        for namespace in listed_in(namespaces) {
            // A source may allow a kind that it has never used, and that Serin may not list.
            let listed = self.cluster.list_labelled_from_cache(kind, namespace, label).await.unwrap_or_default();
            keys.extend(listed.iter().map(|object| object.key()));
        }
        keys
    }

    /// Reads the objects with these keys. Skips an object that is missing or cannot be read.
    ///
    /// # Errors
    /// If the server asks for a delay.
    pub(crate) async fn objects(&mut self, keys: &[ObjectKey]) -> Result<Vec<Arc<Object>>, ClusterError> {
        let mut live = Vec::new();
        for key in keys {
            // Each request without an answer takes its whole time limit.
            let answer = match self.unanswered(&key.kind) {
                Some(error) => Err(error.clone()),
                None => live_object(self.cluster, key).await,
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
pub async fn of_unused_kinds(cluster: &dyn ClusterReader, rules: &Rules, synced: &BTreeSet<Kind>) -> Vec<Arc<Object>> {
    let namespaces = listed_in(&rules.namespaces);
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

//! All sources, and which of them owns an object.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::reconcile::sources::{LoadedCommit, Source};
use serin_base::ids::{AgentKey, CommitSha, SourceName};
use serin_base::object::{Object, ObjectKey};
use serin_manifest::apply::Installation;
use serin_manifest::apply::ownership::{ObjectOwner, SourceView, SourceViews, tracked_by};
use serin_manifest::rules::Rules;

/// All sources.
pub struct Sources {
    by_name: BTreeMap<SourceName, Arc<Source>>,
    /// In the order of the settings. A new object belongs to the first source that contains it.
    in_order: Vec<Arc<Source>>,
    installation: Option<Installation>,
    /// Objects of sources that were removed from the settings. Used to report changes only.
    left_behind: Mutex<BTreeMap<String, BTreeSet<ObjectKey>>>,
}

impl Sources {
    pub(crate) fn new(in_order: Vec<Arc<Source>>, installation: Option<Installation>) -> Self {
        let by_name = in_order.iter().map(|source| (source.options.name.clone(), Arc::clone(source))).collect();
        Self { by_name, in_order, installation, left_behind: Mutex::default() }
    }

    pub fn get(&self, name: &SourceName) -> Option<&Arc<Source>> {
        self.by_name.get(name)
    }

    /// All sources, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Source>> {
        self.by_name.values()
    }

    /// What each source contains now.
    pub(crate) fn current_views(&self) -> Views<'_> {
        Views(self.in_order.iter().map(|source| View::of(source, self.installation.as_ref())).collect())
    }

    /// What each source contains, for a sync of `about` to `commit`.
    pub(crate) fn views(&self, about: &Source, commit: &CommitSha) -> Views<'_> {
        let view = |source| {
            let view = View::of(source, self.installation.as_ref());
            let is_elsewhere = view.loaded.as_ref().is_some_and(|loaded| loaded.commit != *commit);
            View { is_behind: is_elsewhere && source.is_sibling_of(about), ..view }
        };
        Views(self.in_order.iter().map(|source| view(source)).collect())
    }

    /// The source that owns an agent and contains its manifest. If several sources contain it, the
    /// tracking annotation of the `live` agent decides.
    pub(crate) fn managing(&self, agent: &AgentKey, live: Option<&Object>) -> Option<(Arc<Source>, Arc<LoadedCommit>)> {
        let key = ObjectKey::agent(agent);
        let mut candidates = self.containing(&key);
        if candidates.is_empty() || self.by_name.len() == 1 {
            return candidates.pop();
        }
        let views = self.current_views();
        let source_views = views.source_views();
        let ObjectOwner::Source(owner) = source_views.owner(&key, live.and_then(tracked_by)) else {
            return None;
        };
        candidates.into_iter().find(|(source, _)| source.options.name.as_str() == owner)
    }

    fn containing(&self, key: &ObjectKey) -> Vec<(Arc<Source>, Arc<LoadedCommit>)> {
        let loaded = self.iter().filter_map(|source| Some((Arc::clone(source), source.loaded()?)));
        loaded.filter(|(_, loaded)| loaded.contains(key)).collect()
    }

    /// The source that owns a live object, by its tracking annotation.
    pub(crate) fn owner_of(&self, live: &Object) -> Option<&Arc<Source>> {
        let is_of_rival = self.installation.as_ref().is_some_and(|own| own.rival_of(live).is_some());
        let owner = tracked_by(live).filter(|_| !is_of_rival)?;
        self.iter().find(|source| source.options.name.as_str() == owner)
    }

    /// Whether a live object was applied from git, and no source contains its manifest any more.
    /// `None`: its source is not loaded yet.
    pub(crate) fn is_deleted_in_git(&self, live: &Object) -> Option<bool> {
        let Some(owner) = self.owner_of(live) else { return Some(false) };
        owner.loaded().map(|_| self.containing(&live.key()).is_empty())
    }

    /// A source that may own an object without a tracking annotation, because it is not loaded yet.
    /// Somebody may have removed the annotation.
    pub(crate) fn possible_owner_of(&self, live: &Object) -> Option<&Arc<Source>> {
        self.iter().find(|source| tracked_by(live).is_none() && source.loaded().is_none())
    }

    /// The user who writes for an agent whose manifest is in `source`: its Deployments, Services
    /// and other objects. `None`: Serin itself.
    ///
    /// Without a manifest, anybody may have created the agent. So the first tenant of the namespace
    /// writes for it. Otherwise an agent would get the rights of Serin if its manifest is deleted.
    pub(crate) fn user_for(&self, agent: &AgentKey, source: Option<&Source>) -> Option<String> {
        let writer = |source: &Source| source.options.writer(&agent.namespace);
        match source {
            Some(source) => writer(source),
            None => {
                let mut in_order = self.in_order.iter();
                in_order.find_map(|source| {
                    writer(source).filter(|_| source.options.rules.grants_namespace(&agent.namespace))
                })
            }
        }
    }

    /// Whether an agent that is not in git may run in a namespace. In the namespaces of Kubernetes
    /// and of Serin, its pods could mount Secrets with which they could take over the cluster. So
    /// the settings of a source must name such a namespace.
    pub(crate) fn allows_by_hand(&self, namespace: &str) -> bool {
        self.iter().any(|source| {
            let rules = &source.options.rules;
            let usual = Rules { own_namespace: rules.own_namespace.clone(), ..Rules::default() };
            usual.grants_namespace(namespace) || rules.grants_namespace(namespace)
        })
    }

    /// Whether an object belongs to another installation, or to a source that is not in the
    /// settings. Serin does not change it.
    pub(crate) fn is_foreign(&self, live: &Object) -> bool {
        tracked_by(live).is_some() && self.owner_of(live).is_none()
    }

    /// The other sources that skipped objects in their last sync because of another source. They
    /// have to sync again when `source` changes.
    pub(crate) fn affected_by(&self, source: &SourceName) -> impl Iterator<Item = SourceName> {
        let others = self.iter().filter(move |other| other.options.name != *source && other.unapplied.is_contested());
        others.map(|other| other.options.name.clone())
    }

    /// Other sources of the same branch that have not loaded `commit` yet.
    pub(crate) fn siblings_behind(&self, source: &Source, commit: &CommitSha) -> impl Iterator<Item = SourceName> {
        let is_behind = |other: &&Arc<Source>| {
            other.is_sibling_of(source) && other.loaded().is_some_and(|loaded| loaded.commit != *commit)
        };
        self.iter().filter(is_behind).map(|other| other.options.name.clone())
    }

    /// Remembers objects of sources that were removed from the settings. Returns what has changed.
    pub(crate) fn set_left_behind(
        &self,
        mut left: BTreeMap<String, BTreeSet<ObjectKey>>,
    ) -> BTreeMap<String, BTreeSet<ObjectKey>> {
        let mut known = self.left_behind.lock();
        let before = std::mem::replace(&mut *known, left.clone());
        left.retain(|source, objects| before.get(source) != Some(objects));
        left
    }
}

/// A snapshot of all sources, in the order of the settings.
pub(crate) struct Views<'a>(Vec<View<'a>>);

struct View<'a> {
    source: &'a Source,
    installation: Option<&'a Installation>,
    loaded: Option<Arc<LoadedCommit>>,
    is_behind: bool,
}

impl Views<'_> {
    /// The input for `plan_sync`.
    pub(crate) fn source_views(&self) -> SourceViews<'_> {
        SourceViews(self.0.iter().map(View::source_view).collect())
    }
}

impl<'a> View<'a> {
    fn of(source: &'a Source, installation: Option<&'a Installation>) -> Self {
        Self { source, installation, loaded: source.loaded(), is_behind: false }
    }

    fn source_view(&self) -> SourceView<'_> {
        SourceView {
            source: &self.source.options.name,
            installation: self.installation,
            adopts_from: &self.source.options.adopt_from,
            rules: Cow::Borrowed(&self.source.options.rules),
            desired: self.loaded.as_ref().map(|loaded| &loaded.desired),
            skipped: self.loaded.as_ref().map(|loaded| &loaded.skipped),
            was_tried: self.source.was_tried(),
            is_behind: self.is_behind,
        }
    }
}

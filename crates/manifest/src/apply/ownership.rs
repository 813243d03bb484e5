//! Which of several sources an object belongs to.
//!
//! The tracking annotation of the live object names its owner. Another source takes the object over
//! only if its settings say so (`adoptFrom`) and the owner no longer contains the object. A new
//! object belongs to the first source of the settings that contains it.
//!
//! Invariant: an object that another source contains, or may contain, is not pruned. Its pods would
//! be gone until that source creates it again.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::installation::Installation;
use crate::rules::Rules;
use crate::{Desired, KindRule, SkippedObjects};
use serin_api::names::{SOURCE_LABEL, TRACKING_ANNOTATION};
use serin_base::ids::SourceName;
use serin_base::object::{Object, ObjectKey};

/// What is known of one source.
#[derive(Clone, Debug)]
pub struct SourceView<'a> {
    pub source: &'a SourceName,
    /// `None` in a command or a simulation, which takes each installation for its own.
    pub installation: Option<&'a Installation>,
    /// The sources whose objects it takes over.
    pub adopts_from: &'a [SourceName],
    /// Which objects it may apply.
    pub rules: Cow<'a, Rules>,
    /// Its manifests. `None` before they are loaded.
    pub desired: Option<&'a Desired>,
    pub skipped: Option<&'a SkippedObjects>,
    /// Whether the first attempt to load its manifests has ended, also with an error.
    pub was_tried: bool,
    /// Whether it follows the same branch as the source that is synced, and has loaded another
    /// commit. An object that the commit moves from one directory to the other may be missing here.
    pub is_behind: bool,
}

/// All sources, in the order of the settings.
#[derive(Clone, Debug, Default)]
pub struct SourceViews<'a>(pub Vec<SourceView<'a>>);

/// The owner of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectOwner<'a> {
    /// The source of this name. It may be missing in the settings.
    Source(&'a str),
    /// No source contains the object.
    None,
    /// The object is new, and this source comes first in the settings but is not loaded yet.
    Undecided(&'a SourceName),
}

/// Whether a source contains an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Contains {
    /// It does, with a valid or an invalid manifest.
    Yes,
    /// Its manifests are not loaded yet.
    NotLoaded,
    /// It may, in a file that cannot be parsed.
    Unreadable,
    /// It does not, or it may not apply the object.
    No,
}

impl SourceView<'_> {
    fn contains(&self, key: &ObjectKey) -> Contains {
        match self.desired {
            Some(desired) if desired.objects.contains_key(key) || desired.invalid.contains(key) => Contains::Yes,
            Some(desired) if !desired.allows_pruning() && self.may_apply(key) => Contains::Unreadable,
            None if self.may_apply(key) => Contains::NotLoaded,
            Some(_) | None => Contains::No,
        }
    }

    fn why_unbuilt(&self, key: &ObjectKey) -> Option<String> {
        self.desired?.why_unbuilt(key)
    }

    fn adopts(&self, owner: &str) -> bool {
        self.adopts_from.iter().any(|from| from.as_str() == owner)
    }

    fn may_apply(&self, key: &ObjectKey) -> bool {
        let is_in_scope = key.namespace.is_empty() || self.rules.grants_namespace(&key.namespace);
        is_in_scope && self.rules.grants_kind(&key.kind)
    }
}

impl<'a> SourceViews<'a> {
    /// The owner of an object. `tracked` is the owner that the live object names.
    pub fn owner(&self, key: &ObjectKey, tracked: Option<&'a str>) -> ObjectOwner<'a> {
        let Some(tracked) = tracked else {
            for view in &self.0 {
                match view.contains(key) {
                    Contains::Yes if view.why_unbuilt(key).is_some() => {}
                    Contains::Yes => return ObjectOwner::Source(view.source.as_str()),
                    // A repository that cannot be reached does not delay the other sources.
                    Contains::NotLoaded if !view.was_tried => return ObjectOwner::Undecided(view.source),
                    Contains::NotLoaded | Contains::Unreadable | Contains::No => {}
                }
            }
            return ObjectOwner::None;
        };
        if self.find(tracked).is_some_and(|owner| owner.contains(key) != Contains::No) {
            return ObjectOwner::Source(tracked);
        }
        for adopter in self.0.iter().filter(|view| view.adopts(tracked)) {
            match adopter.contains(key) {
                Contains::Yes => return ObjectOwner::Source(adopter.source.as_str()),
                Contains::NotLoaded => break,
                Contains::Unreadable | Contains::No => {}
            }
        }
        ObjectOwner::Source(tracked)
    }

    /// Why `source`, which contains the object, must not apply it. `None` if it may, or if the
    /// owner is undecided.
    pub(crate) fn refusal(&self, key: &ObjectKey, tracked: Option<&'a str>, source: &SourceName) -> Option<String> {
        if tracked != Some(source.as_str())
            && let Some(why) = self.find(source.as_str()).and_then(|own| own.why_unbuilt(key))
        {
            return Some(why);
        }
        let owner = match self.owner(key, tracked) {
            ObjectOwner::Source(owner) if owner != source.as_str() => owner,
            ObjectOwner::Source(_) | ObjectOwner::None | ObjectOwner::Undecided(_) => return None,
        };
        let Some(tracked) = tracked else {
            return Some(format!(
                "{key} is also in source {owner}, which comes first in the settings; remove it from one of them"
            ));
        };
        if tracked != owner {
            return Some(format!(
                "{key} moves from source {tracked} to source {owner}, which comes first in the settings; remove it from \
                 {owner} or {source}"
            ));
        }
        let adopts = self.find(source.as_str()).is_some_and(|own| own.adopts(owner));
        let why = match self.find(owner).map(|owner| owner.contains(key)) {
            None | Some(Contains::No) if adopts => "; another source that adopts from it is not loaded yet".to_owned(),
            None => {
                format!(", which is not in the settings; to take it over, set adoptFrom: [{owner}] in source {source}")
            }
            Some(Contains::No) => {
                format!(", which no longer contains it; to take it over, set adoptFrom: [{owner}] in source {source}")
            }
            Some(Contains::Yes) if adopts => {
                format!(", which still contains it; source {source} takes it over when it is removed there")
            }
            Some(Contains::Yes) => "; remove it from one of them".to_owned(),
            Some(Contains::NotLoaded) => ", which is not loaded yet".to_owned(),
            Some(Contains::Unreadable) => ", which may still contain it in a file that cannot be parsed".to_owned(),
        };
        Some(format!("{key} belongs to source {owner}{why}"))
    }

    pub(crate) fn installation_of(&self, source: &SourceName) -> Option<&'a Installation> {
        self.find(source.as_str())?.installation
    }

    /// Why `source` must not take a `live` object from another installation. `None` if it may.
    pub(crate) fn installation_refusal(&self, live: &Object, source: &SourceName) -> Option<String> {
        let rival = self.installation_of(source)?.rival_of(live)?;
        let owner = tracked_by(live)?;
        let adopts = self.find(source.as_str())?.adopts(owner);
        (!adopts).then(|| {
            format!(
                "{} belongs to the installation with the Lease {rival}; to take it over, set adoptFrom: [{owner}] in \
                 source {source}",
                live.key()
            )
        })
    }

    /// Why `source` must not take over an existing object that belongs to no source. `None` if it
    /// may.
    pub(crate) fn adoption_refusal(&self, key: &ObjectKey, source: &SourceName) -> Option<String> {
        let adopts = self.find(source.as_str()).is_some_and(|own| own.rules.adopts(&key.kind));
        (!adopts).then(|| {
            let kind = KindRule::one(&key.kind);
            format!("{key} already exists; to take it over, set adoptKinds: [{kind}] in source {source}")
        })
    }

    /// Whether `source` leaves an object to another tool.
    pub(crate) fn skips(&self, key: &ObjectKey, source: &SourceName) -> bool {
        self.find(source.as_str()).is_some_and(|own| {
            own.rules.skips(&key.kind, &key.name) || own.skipped.is_some_and(|all| all.0.contains_key(key))
        })
    }

    /// Why `source` must not delete an object that is gone from its manifests. `None` if it may.
    pub(crate) fn prune_refusal(&self, key: &ObjectKey, source: &SourceName) -> Option<String> {
        if self.find(source.as_str()).is_some_and(|own| !own.may_apply(key)) {
            return Some(format!("the settings of source {source} no longer allow it"));
        }
        self.0.iter().filter(|other| other.source != source).find_map(|other| {
            let (name, adopts) = (other.source, other.adopts(source.as_str()));
            match other.contains(key) {
                Contains::Yes if adopts => Some(format!("source {name} takes it over")),
                Contains::Yes => Some(format!("source {name} contains it")),
                Contains::NotLoaded => Some(format!("source {name} may contain it and is not loaded yet")),
                Contains::Unreadable if adopts => {
                    Some(format!("source {name} may take it over and has a file that cannot be parsed"))
                }
                Contains::Unreadable | Contains::No if other.is_behind && other.may_apply(key) => {
                    Some(format!("source {name} has not loaded this commit yet"))
                }
                Contains::Unreadable | Contains::No => None,
            }
        })
    }

    /// Live objects whose source is no longer in the settings, and that no other source takes over,
    /// by source.
    pub fn left_behind(&self, live: &[Arc<Object>]) -> BTreeMap<String, BTreeSet<ObjectKey>> {
        let mut left: BTreeMap<String, BTreeSet<ObjectKey>> = BTreeMap::new();
        for object in live {
            let Some(owner) = tracked_by(object).filter(|owner| self.find(owner).is_none()) else { continue };
            let key = object.key();
            if self.0.iter().all(|view| matches!(view.contains(&key), Contains::No | Contains::Unreadable)) {
                left.entry(owner.to_owned()).or_default().insert(key);
            }
        }
        left
    }

    fn find(&self, source: &str) -> Option<&SourceView<'a>> {
        self.0.iter().find(|view| view.source.as_str() == source)
    }
}

/// The value of the tracking annotation: `<source>:<group>/<kind>:<namespace>/<name>`.
pub(crate) fn tracking_id(source: &SourceName, key: &ObjectKey) -> String {
    format!("{source}:{}", tracking_key(key))
}

/// The source that a live object belongs to, by its tracking annotation or else its label.
///
/// If the annotation names another object, this one is a copy that somebody made by hand. It
/// belongs to no source.
pub fn tracked_by(live: &Object) -> Option<&str> {
    match live.annotation(TRACKING_ANNOTATION) {
        Some(id) => {
            let (source, key) = id.split_once(':')?;
            (key == tracking_key(&live.key())).then_some(source)
        }
        None => live.label(SOURCE_LABEL),
    }
}

fn tracking_key(key: &ObjectKey) -> String {
    format!("{}/{}:{}/{}", key.kind.group, key.kind.kind, key.namespace, key.name)
}

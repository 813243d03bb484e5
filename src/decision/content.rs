//! Gives objects the content of another version: the proven one after a rollback, or the failed one
//! for a retry.

use std::sync::Arc;

use crate::api::Version;
use crate::api::version::Edit;
use crate::api::version::content::{ContentChange, ContentItem, with_content_of};
use crate::decision::edit::find_object;
use crate::decision::revert::EDIT;
use crate::decision::{Blocked, Decision, Outcome};
use crate::ids::TreePath;
use crate::manifest::Desired;
use crate::object::{Object, ObjectKey};

/// A return from one version of an agent to another.
#[derive(Clone, Debug)]
pub(crate) struct ContentReturn {
    pub(crate) from: Version,
    pub(crate) to: Version,
    pub(crate) namespace: String,
}

/// What a [`ContentReturn`] needs for one object.
pub(crate) enum ContentNeed<'a> {
    /// The object with the content `now` gets the `wanted` one.
    Edit { now: &'a ContentItem, wanted: &'a ContentItem },
    /// No edit of content can undo the change, for this reason.
    Impossible(String),
    /// Somebody has edited this object since.
    Superseded(ObjectKey),
}

impl ContentReturn {
    /// The return from the failed version to the proven one, if a decision reverts an edit.
    pub(crate) fn of(decision: &Decision) -> Option<Self> {
        let failed = decision.candidate.get(EDIT).filter(|_| matches!(decision.outcome, Outcome::Reverted(_)))?;
        let (from, to) = (Version::read(failed), Version::read(&decision.baseline));
        Some(Self { from, to, namespace: decision.agent.namespace.clone() })
    }

    /// The return from the edit of an agent in the cluster. `None`: it has the content of stable.
    pub(crate) fn to_stable_of(agent: &Object) -> Option<Self> {
        let (from, to, namespace) = (Edit::of(agent)?.version, Version::of(agent), agent.namespace().to_owned());
        let differs = !from.content_changes(&to, &namespace).is_empty();
        differs.then_some(Self { from, to, namespace })
    }

    /// What has to change in the manifests `desired`. An object that has the wanted content already
    /// needs nothing.
    pub(crate) fn needs(&self, desired: &Desired) -> Vec<ContentNeed<'_>> {
        let has = |item: &ContentItem| desired.objects.get(&item.key()).is_some_and(|it| item.is_in(&it.object()));
        let changes = self.from.content_changes(&self.to, &self.namespace).into_iter();
        let needs = changes.filter_map(|ContentChange { before: wanted, after }| {
            let Some(now) = after else {
                return (!has(wanted))
                    .then(|| ContentNeed::Impossible(format!("{} is no longer in git", wanted.key())));
            };
            match (&now.pack, &wanted.pack) {
                (Some(new), Some(old)) if new.version != old.version => {
                    Some(ContentNeed::Impossible(format!("{} is the newest version on the track", new.version)))
                }
                // Only a generator renames an object for its content. Otherwise the agent names
                // another object, and the edit of its manifest undoes that.
                (None, _) if now.name != wanted.name && (!desired.is_built || has(wanted)) => None,
                _ if has(now) => Some(ContentNeed::Edit { now, wanted }),
                _ => (!has(wanted)).then(|| ContentNeed::Superseded(now.key())),
            }
        });
        needs.collect()
    }
}

/// An edit of the content of one object.
#[derive(Clone, Debug)]
pub(crate) struct ContentEdit {
    key: ObjectKey,
    pub(crate) file: TreePath,
    /// An object with the wanted content.
    pub(crate) wanted: Arc<Object>,
    /// The key that the object has after the edit.
    pub(crate) new_key: ObjectKey,
}

impl ContentEdit {
    /// `found` is an object with the `wanted` content, if there is one.
    ///
    /// # Errors
    /// Why there is no edit.
    pub(crate) fn new(now: &ContentItem, wanted: &ContentItem, found: Option<Arc<Object>>) -> Result<Self, String> {
        let lost = || format!("the history of {} lacks the earlier content of {}", wanted.file, wanted.key());
        Ok(Self { key: now.key(), file: now.file.clone(), wanted: found.ok_or_else(lost)?, new_key: wanted.key() })
    }

    /// The `contents` of [`Self::file`] after the edit.
    ///
    /// # Errors
    /// If the file cannot be edited safely.
    pub(crate) fn apply(&self, contents: &[u8], default_namespace: &str) -> Result<Vec<u8>, Blocked> {
        let found = find_object(&self.file, contents, &self.key, default_namespace)?;
        found.replace(&with_content_of(found.object(), &self.wanted))
    }
}

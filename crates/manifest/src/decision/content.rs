//! Gives objects the content of another version: the proven one after a rollback, or the failed one
//! for a retry.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use crate::Desired;
use crate::decision::edit::find_object;
use crate::decision::revert::EDIT;
use crate::decision::{Blocked, Decision, Outcome};
use serin_api::Version;
use serin_api::version::Edit;
use serin_api::version::content::{ContentChange, ContentItem, with_content_of};
use serin_base::ids::{AgentKey, TreePath};
use serin_base::object::{Object, ObjectKey};
use serin_base::text::some_of;

/// A return from one version of an agent to another.
#[derive(Clone, Debug)]
pub struct ContentReturn {
    pub from: Version,
    pub to: Version,
    pub namespace: String,
}

/// What a [`ContentReturn`] needs for one object.
pub enum ContentNeed<'a> {
    /// The object with the content `now` gets the `wanted` one.
    Edit { now: &'a ContentItem, wanted: &'a ContentItem },
    /// No edit of content can undo the change, for this reason.
    Impossible(String),
    /// Somebody has edited this object since.
    Superseded(ObjectKey),
}

impl ContentReturn {
    /// The return from the failed version to the proven one, if a decision reverts an edit.
    pub fn of(decision: &Decision) -> Option<Self> {
        let failed = decision.candidate.get(EDIT).filter(|_| matches!(decision.outcome, Outcome::Reverted(_)))?;
        let (from, to) = (Version::read(failed), Version::read(&decision.baseline));
        Some(Self { from, to, namespace: decision.agent.namespace.clone() })
    }

    /// The return from the edit of an agent in the cluster. `None`: it has the content of stable.
    pub fn to_stable_of(agent: &Object) -> Option<Self> {
        let (from, to, namespace) = (Edit::of(agent)?.version, Version::of(agent), agent.namespace().to_owned());
        let differs = !from.content_changes(&to, &namespace).is_empty();
        differs.then_some(Self { from, to, namespace })
    }

    /// What has to change in the manifests `desired`. An object that has the wanted content already
    /// needs nothing.
    pub fn needs(&self, desired: &Desired) -> Vec<ContentNeed<'_>> {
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

/// What happens to content that other agents use too.
pub enum SharedContent<'a> {
    /// It is reverted for all agents, because a person has asked for the commit.
    Revert,
    /// It stays if an agent has promoted it. These agents are listed by the key of the copy.
    KeepPromoted(&'a BTreeMap<ObjectKey, BTreeSet<AgentKey>>),
}

impl SharedContent<'_> {
    fn why_kept(&self, item: &ContentItem) -> Option<String> {
        let Self::KeepPromoted(promoters) = self else { return None };
        let agents = promoters.get(&item.copy_key()).filter(|agents| !agents.is_empty())?;
        Some(format!("{} keeps the edit, because {} promoted it", item.key(), some_of(agents)))
    }
}

/// The objects with wanted content that a search has found, by the key of the copy.
pub type EarlierContent = BTreeMap<ObjectKey, Arc<Object>>;

/// Why an object does not get the wanted content.
pub enum ContentObstacle {
    /// It keeps its content for this reason.
    Kept(String),
    /// Somebody has edited this object since.
    Superseded(ObjectKey),
}

impl fmt::Display for ContentObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kept(why) => f.write_str(why),
            Self::Superseded(key) => write!(f, "{key} has other content now"),
        }
    }
}

/// What a commit does with the content of the version that it replaces.
#[derive(Default)]
pub struct ContentRevert {
    pub edits: Vec<ContentEdit>,
    pub obstacles: Vec<ContentObstacle>,
    /// Whether the agent names a kept object by a hash of its content, so that its manifest cannot
    /// be reverted either.
    pub keeps_manifest: bool,
}

impl ContentRevert {
    pub fn plan(needs: Vec<ContentNeed<'_>>, earlier: &EarlierContent, shared: &SharedContent<'_>) -> Self {
        let mut revert = Self::default();
        for need in needs {
            match need {
                ContentNeed::Superseded(key) => revert.obstacles.push(ContentObstacle::Superseded(key)),
                ContentNeed::Impossible(why) => revert.obstacles.push(ContentObstacle::Kept(why)),
                ContentNeed::Edit { now, wanted } => {
                    let edit = match shared.why_kept(now) {
                        Some(why) => Err(why),
                        None => ContentEdit::new(now, wanted, earlier.get(&wanted.copy_key()).cloned()),
                    };
                    match edit {
                        Ok(edit) => revert.edits.push(edit),
                        Err(why) => {
                            revert.keeps_manifest |= now.pack.is_none() && now.name != wanted.name;
                            revert.obstacles.push(ContentObstacle::Kept(why));
                        }
                    }
                }
            }
        }
        revert
    }

    /// The obstacle that makes a decision void.
    pub fn superseded(&self) -> Option<&ContentObstacle> {
        self.obstacles.iter().rfind(|obstacle| matches!(obstacle, ContentObstacle::Superseded(_)))
    }

    /// Why nothing is reverted.
    pub fn why_blocked(&self) -> String {
        let reasons = Vec::from_iter(self.obstacles.iter().map(ToString::to_string));
        format!("{}; correct the edit, or revert it yourself", reasons.join("; "))
    }
}

/// An edit of the content of one object.
#[derive(Clone, Debug)]
pub struct ContentEdit {
    pub key: ObjectKey,
    pub file: TreePath,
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

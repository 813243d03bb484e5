//! Finds the content of an earlier version in the history, for a lost copy or for a rollback.

use std::collections::BTreeSet;
use std::slice::from_ref;
use std::sync::Arc;

use parking_lot::Mutex;

use super::Source;
use super::manifest_history::read_file;
use crate::api::version::content::ContentItem;
use crate::git::RepositoryError;
use crate::ids::CommitSha;
use crate::manifest::load::load_file;
use crate::object::{Object, ObjectKey};

/// How many changes of a file are searched. Usually the one before the last has the content.
const MAX_CHANGES: usize = 100;

/// The copies whose content is not in the history of a commit. Each pass would search again.
#[derive(Default)]
pub(super) struct LostContent(Mutex<(Option<CommitSha>, BTreeSet<ObjectKey>)>);

impl Source {
    /// The last manifest up to the commit `tip` that had this content.
    pub(crate) async fn earlier_content(
        &self,
        tip: &CommitSha,
        item: &ContentItem,
    ) -> Result<Option<Arc<Object>>, RepositoryError> {
        let is_lost = {
            let (commit, lost) = &*self.lost_content.0.lock();
            commit.as_ref() == Some(tip) && lost.contains(&item.copy_key())
        };
        // The status branch names the file, and more people may push there.
        if is_lost || !item.file.as_str().starts_with(self.options.root.as_str()) {
            return Ok(None);
        }
        let found = self.search_content(tip, item).await?;
        if found.is_none() {
            let (commit, lost) = &mut *self.lost_content.0.lock();
            if commit.replace(tip.clone()).as_ref() != Some(tip) {
                lost.clear();
            }
            lost.insert(item.copy_key());
        }
        Ok(found)
    }

    async fn search_content(
        &self,
        tip: &CommitSha,
        item: &ContentItem,
    ) -> Result<Option<Arc<Object>>, RepositoryError> {
        let (file, key) = (&item.file, item.key());
        // This fetches the history of a shallow mirror.
        self.tree.earlier_versions(tip, from_ref(file)).await?;
        let mut next = Some(tip.clone());
        for _ in 0..MAX_CHANGES {
            let Some(commit) = next else { break };
            if let Some(blob) = self.tree.blob_at(&commit, file).await?
                && let Some(text) = read_file(self, &blob).await?
            {
                let loaded = load_file(file, &text, &self.options.rules, &self.schemas);
                if let Some(found) = loaded.valid_objects().find(|it| it.is_named_by(&key) && item.is_in(it)) {
                    return Ok(Some(found));
                }
            }
            next = self.tree.last_change(&commit, file, None).await?.and_then(|change| change.parent);
        }
        Ok(None)
    }
}

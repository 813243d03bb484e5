//! Finds the content of an earlier version in the history, for a lost copy or for a rollback.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

use super::Source;
use serin_api::version::content::ContentItem;
use serin_base::ids::CommitSha;
use serin_base::object::{Object, ObjectKey};
use serin_git::RepositoryError;

/// The copies whose content is not in the history of a commit. Each pass would search again.
#[derive(Default)]
pub(super) struct LostContent(Mutex<(Option<CommitSha>, BTreeSet<ObjectKey>)>);

impl Source {
    /// The last manifest up to the commit `tip` that had this content.
    pub async fn earlier_content(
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
        let found = self.tree.find_content(tip, item).await?;
        if found.is_none() {
            let (commit, lost) = &mut *self.lost_content.0.lock();
            if commit.replace(tip.clone()).as_ref() != Some(tip) {
                lost.clear();
            }
            lost.insert(item.copy_key());
        }
        Ok(found)
    }
}

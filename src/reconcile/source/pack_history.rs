//! Finds a deleted pack in earlier commits, for the rollback that needs it again.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::decision::lost_pack::{LostObject, NeededPack};
use crate::encoding::decode_lossy;
use crate::git::{LastChange, RepositoryError};
use crate::ids::{BlobId, CommitSha, TreePath};
use crate::manifest::{MANIFEST_EXTENSIONS, assemble, load_file};
use crate::object::Kind;
use crate::reconcile::source::{LoadedCommit, Source};

/// Around how many changes of the agent's file the pack is searched. Usually the commit before the
/// last one has it.
const MAX_CHANGES: usize = 20;

impl Source {
    /// The objects of `pack` that `loaded` lacks. `file` has the agent that names it.
    pub(crate) async fn lost_objects(
        &self,
        loaded: &LoadedCommit,
        file: &TreePath,
        pack: &NeededPack,
    ) -> Result<Vec<LostObject>, RepositoryError> {
        let mut next = pack.is_missing(&loaded.desired).then(|| loaded.commit.clone());
        for _ in 0..MAX_CHANGES {
            let Some(from) = next else { break };
            let Some(LastChange { commit, parent }) = self.repository.last_change(&from, file).await? else { break };
            for commit in [commit].iter().chain(&parent) {
                let files = self.files_with_packs(loaded, commit).await?;
                let load =
                    |(path, text): (&TreePath, &Arc<[u8]>)| load_file(path, text, &self.options.rules, &self.schemas);
                let lost = pack.lost_objects(&loaded.desired, &assemble(files.iter().map(load)), &files);
                if !lost.is_empty() {
                    return Ok(lost);
                }
            }
            next = parent;
        }
        Ok(Vec::new())
    }

    /// The files of an earlier commit that differ from `loaded`, and may have a part of a pack.
    async fn files_with_packs(
        &self,
        loaded: &LoadedCommit,
        commit: &CommitSha,
    ) -> Result<BTreeMap<TreePath, Arc<[u8]>>, RepositoryError> {
        let files = match self.repository.snapshot_of(commit, &self.options.root, MANIFEST_EXTENSIONS).await {
            Ok(snapshot) => snapshot.files,
            Err(RepositoryError::NotFound { .. } | RepositoryError::TooLarge { .. }) => return Ok(BTreeMap::new()),
            Err(error) => return Err(error),
        };
        let changed = files.into_iter().filter(|(path, blob)| loaded.snapshot.files.get(path) != Some(blob));
        let (paths, blobs): (Vec<TreePath>, Vec<BlobId>) = changed.unzip();
        let limit = u64::try_from(self.options.rules.max_file_bytes).unwrap_or(u64::MAX);
        let contents = self.repository.read(&blobs, limit).await?;
        let may_have_pack = |text: &Arc<[u8]>| {
            [Kind::PROMPT_PACK, Kind::CONFIG_MAP].iter().any(|kind| decode_lossy(text).contains(&*kind.kind))
        };
        Ok(paths
            .into_iter()
            .zip(contents)
            .filter_map(|(path, text)| Some((path, text.filter(may_have_pack)?)))
            .collect())
    }
}

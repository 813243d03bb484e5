//! Finds a deleted object in earlier commits, for the rollback that needs it again.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::reconcile::sources::{LoadedCommit, Source};
use serin_base::encoding::decode_lossy;
use serin_base::ids::{BlobId, CommitSha, TreePath};
use serin_git::{LastChange, RepositoryError};
use serin_manifest::assemble;
use serin_manifest::decision::lost_objects::{LostObject, NeededObject};
use serin_manifest::load::load_file;
use serin_revert::render::FileWalk;

impl Source {
    /// The objects of `needed` that `loaded` lacks. `file` has the agent that names it.
    pub async fn lost_objects(
        &self,
        loaded: &LoadedCommit,
        file: &TreePath,
        needed: &NeededObject,
    ) -> Result<Vec<LostObject>, RepositoryError> {
        if !needed.is_missing(&loaded.desired) {
            return Ok(Vec::new());
        }
        // Usually the commit before the last change of the agent has the object.
        let mut walk = FileWalk::new(&self.tree, file, &loaded.commit).recent().deepening();
        while let Some(LastChange { commit, parent, .. }) = walk.step().await? {
            for commit in [commit].iter().chain(&parent) {
                let files = self.files_with(needed, loaded, commit).await?;
                let load = |(path, text): (&TreePath, &Arc<[u8]>)| load_file(path, text, &self.options.rules);
                let lost = needed.lost_objects(&loaded.desired, &assemble(files.iter().map(load)), &files);
                if !lost.is_empty() {
                    return Ok(lost);
                }
            }
        }
        Ok(Vec::new())
    }

    /// The files of an earlier commit that differ from `loaded`, and may have a part of `needed`.
    async fn files_with(
        &self,
        needed: &NeededObject,
        loaded: &LoadedCommit,
        commit: &CommitSha,
    ) -> Result<BTreeMap<TreePath, Arc<[u8]>>, RepositoryError> {
        let files = match self.tree.snapshot(commit).await {
            Ok(snapshot) => snapshot.files,
            Err(RepositoryError::NotFound { .. } | RepositoryError::TooLarge { .. }) => return Ok(BTreeMap::new()),
            Err(error) => return Err(error),
        };
        let changed = files.into_iter().filter(|(path, blob)| loaded.snapshot.files.get(path) != Some(blob));
        let (paths, blobs): (Vec<TreePath>, Vec<BlobId>) = changed.unzip();
        let limit = u64::try_from(self.options.rules.max_file_bytes).unwrap_or(u64::MAX);
        let contents = self.tree.read(&blobs, limit).await?;
        let may_have_it = |text: &Arc<[u8]>| needed.kinds().iter().any(|kind| decode_lossy(text).contains(&*kind.kind));
        Ok(paths.into_iter().zip(contents).filter_map(|(path, text)| Some((path, text.filter(may_have_it)?))).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use tempfile::TempDir;

    use super::*;
    use crate::settings::SourceOptions;
    use serin_api::PromptPackRef;
    use serin_base::ids::BranchName;
    use serin_git::mirror::{Mirror, MirrorSettings};
    use serin_git::{Access, NetworkLimits, RepoAddress, Repository as _, Revision};

    /// A shallow mirror of two commits. Each has one version of a pack, in one of `files`.
    async fn new_mirror(dir: &TempDir, files: [&str; 2]) -> (Source, CommitSha) {
        let git = |arguments: &[&str]| {
            let who = ["-c", "user.name=Ann", "-c", "user.email=ann@example.com", "-c", "commit.gpgsign=false"];
            assert!(Command::new("git").current_dir(dir).args(who).args(arguments).status().unwrap().success());
        };
        git(&["init", "--quiet", "--initial-branch=main"]);
        for (version, file) in ["1.0.0", "2.0.0"].into_iter().zip(files) {
            git(&["read-tree", "--empty"]);
            let pack = format!(
                "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata: {{name: p-{version}}}\n\
                 spec: {{packName: p, version: {version}, source: {{type: configmap, configMapRef: {{name: c}}}}}}\n"
            );
            std::fs::write(dir.path().join(file), pack).unwrap();
            git(&["add", file]);
            git(&["commit", "--quiet", "-m", version]);
        }
        let mirror = Mirror::open(MirrorSettings {
            address: RepoAddress::parse(".", dir.path()).unwrap(),
            revision: Revision::Branch(BranchName::new("main")),
            directory: dir.path().join("mirror"),
            access: Access::default(),
            limits: NetworkLimits::default(),
        });
        let mirror = Arc::new(mirror.unwrap());
        let tip = mirror.fetch().await.unwrap();
        (Source::new(SourceOptions::unrestricted("main", ""), mirror), tip)
    }

    #[tokio::test]
    async fn a_new_mirror_finds_the_last_version_of_a_deleted_file() {
        let dir = TempDir::new().unwrap();
        let (source, tip) = new_mirror(&dir, ["old.yaml", "new.yaml"]).await;
        let mut walk = FileWalk::new(&source.tree, &TreePath::new("old.yaml"), &tip).deepening();
        assert_eq!(walk.step().await.unwrap().map(|change| change.commit), Some(tip));
        assert!(decode_lossy(&walk.peek().await.unwrap().unwrap()).contains("1.0.0"));
    }

    #[tokio::test]
    async fn a_new_mirror_finds_the_pack_that_was_replaced() {
        let dir = TempDir::new().unwrap();
        let (source, tip) = new_mirror(&dir, ["all.yaml"; 2]).await;
        let loaded = source.load(&tip).await.unwrap();
        let reference = PromptPackRef { name: "p".to_owned(), version: Some("1.0.0".to_owned()), track: None };
        let pack = NeededObject::Pack { namespace: "default".to_owned(), reference };
        assert_eq!(source.lost_objects(&loaded, &TreePath::new("all.yaml"), &pack).await.unwrap().len(), 1);
    }
}

//! Finds a deleted object in earlier commits, for the rollback that needs it again.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::decision::lost_objects::{LostObject, NeededObject};
use crate::encoding::decode_lossy;
use crate::git::{LastChange, RepositoryError};
use crate::ids::{BlobId, CommitSha, TreePath};
use crate::manifest::assemble;
use crate::manifest::load::load_file;
use crate::reconcile::sources::{LoadedCommit, Source};
use crate::settings::SourceOptions;

/// How many changes of the agent's file are searched for a deleted object. Usually the commit
/// before the last change has it.
const MAX_CHANGES: usize = 20;

impl Source {
    /// The objects of `needed` that `loaded` lacks. `file` has the agent that names it.
    pub(crate) async fn lost_objects(
        &self,
        loaded: &LoadedCommit,
        file: &TreePath,
        needed: &NeededObject,
    ) -> Result<Vec<LostObject>, RepositoryError> {
        let mut next = needed.is_missing(&loaded.desired).then(|| loaded.commit.clone());
        for _ in 0..MAX_CHANGES {
            let Some(from) = next else { break };
            let Some(LastChange { commit, parent }) = self.last_change_of(&from, file).await? else { break };
            for commit in [commit].iter().chain(&parent) {
                let files = self.files_with(needed, loaded, commit).await?;
                let load =
                    |(path, text): (&TreePath, &Arc<[u8]>)| load_file(path, text, &self.options.rules, &self.schemas);
                let lost = needed.lost_objects(&loaded.desired, &assemble(files.iter().map(load)), &files);
                if !lost.is_empty() {
                    return Ok(lost);
                }
            }
            next = parent;
        }
        Ok(Vec::new())
    }

    /// A new mirror is shallow, and only the search for all versions of a file fetches its history.
    async fn last_change_of(&self, from: &CommitSha, file: &TreePath) -> Result<Option<LastChange>, RepositoryError> {
        if let Some(change) = self.tree.last_change(from, file, None).await? {
            return Ok(Some(change));
        }
        self.tree.earlier_versions(from, std::slice::from_ref(file)).await?;
        self.tree.last_change(from, file, None).await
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

    use super::*;
    use crate::api::PromptPackRef;
    use crate::git::mirror::{Mirror, MirrorSettings};
    use crate::git::{Access, NetworkLimits, RepoAddress, Repository as _, Revision};
    use crate::ids::BranchName;
    use crate::simulation::SCHEMAS;

    #[tokio::test]
    async fn a_new_mirror_finds_the_pack_that_was_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let git = |arguments: &[&str]| {
            let who = ["-c", "user.name=Ann", "-c", "user.email=ann@example.com", "-c", "commit.gpgsign=false"];
            assert!(Command::new("git").current_dir(&dir).args(who).args(arguments).status().unwrap().success());
        };
        git(&["init", "--quiet", "--initial-branch=main"]);
        for version in ["1.0.0", "2.0.0"] {
            let pack = format!(
                "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata: {{name: p-{version}}}\n\
                 spec: {{packName: p, version: {version}, source: {{type: configmap, configMapRef: {{name: c}}}}}}\n"
            );
            std::fs::write(dir.path().join("all.yaml"), pack).unwrap();
            git(&["add", "all.yaml"]);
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
        let source = Source::new(SourceOptions::unrestricted("main", ""), mirror, Arc::clone(&SCHEMAS));
        let loaded = source.load(&tip).await.unwrap();
        let reference = PromptPackRef { name: "p".to_owned(), version: Some("1.0.0".to_owned()), track: None };
        let pack = NeededObject::Pack { namespace: "default".to_owned(), reference };
        assert_eq!(source.lost_objects(&loaded, &TreePath::new("all.yaml"), &pack).await.unwrap().len(), 1);
    }
}

//! Finds a commit that has changed the tests together with the app. A revert leaves the tests.

use std::collections::BTreeSet;

use serde_json::json;

use super::history::RevertPaths;
use crate::reconcile::sources::LoadedCommit;
use serin_api::AgentRuntime;
use serin_api::analysis::placeholders::BuiltInArguments;
use serin_base::ids::CommitSha;
use serin_base::object::{Kind, Object, ObjectKey, short_hash};
use serin_engine::rules::conversations::inputs_of;
use serin_engine::state::replaced::ChangedTests;
use serin_git::{Repository, RepositoryError};
use serin_manifest::decision::edit::read_objects;

const MAX_FILE_BYTES: u64 = 4 << 20;

/// The RolloutAnalyses of an agent, and the ConfigMaps with their cases.
pub(super) struct TestsInGit<'a> {
    pub(super) repository: &'a dyn Repository,
    pub(super) loaded: &'a LoadedCommit,
    pub(super) agent: &'a Object,
}

impl TestsInGit<'_> {
    pub(super) async fn still_has(&self, changed: &ChangedTests) -> Result<bool, RepositoryError> {
        Ok(self.digest_at(&self.loaded.commit).await? == changed.digest)
    }

    /// The change by one of these `commits`, if the tests are still as it has left them.
    pub(super) async fn changed_by(
        &self,
        commits: &[CommitSha],
        paths: &RevertPaths<'_>,
    ) -> Result<Option<ChangedTests>, RepositoryError> {
        for commit in commits {
            let Some(parent) = paths.parent_of(commit).await? else { continue };
            let changed =
                ChangedTests { commit: commit.clone(), digest: self.digest_at(commit).await?, is_reverted: false };
            if self.digest_at(&parent).await? != changed.digest && self.still_has(&changed).await? {
                return Ok(Some(changed));
            }
        }
        Ok(None)
    }

    /// A file can also have the agent, so this compares objects.
    async fn digest_at(&self, commit: &CommitSha) -> Result<String, RepositoryError> {
        let mut contents = Vec::new();
        for key in self.keys() {
            let Some(manifest) = self.loaded.desired.objects.get(&key) else { continue };
            let blob = self.repository.blob_at(commit, &manifest.file).await?;
            let Some(text) = self.repository.read(blob.as_slice(), MAX_FILE_BYTES).await?.pop().flatten() else {
                continue;
            };
            let objects = read_objects(&manifest.file, &text, &key.namespace).unwrap_or_default();
            let found = objects.iter().find(|object| object.is_named_by(&key));
            contents.extend(found.map(|object| json!([object.at("/spec"), object.at("/data")])));
        }
        Ok(short_hash(json!(contents).to_string().as_bytes()))
    }

    fn keys(&self) -> BTreeSet<ObjectKey> {
        let agent = self.agent.agent_key();
        let key_of = |name: &str| ObjectKey::new(Kind::ROLLOUT_ANALYSIS, &agent.namespace, name);
        let template = |name: &str| Some(self.loaded.desired.objects.get(&key_of(name))?.object());
        let built_in = BuiltInArguments { agent: Some(&agent), candidate_version: Some(""), stable_version: Some("") };
        let mut keys = inputs_of(self.agent, template, built_in);
        keys.retain(|key| key.kind == Kind::CONFIG_MAP);
        if let Some(rollout) = AgentRuntime::read(self.agent).ok().and_then(|spec| spec.rollout) {
            keys.extend(rollout.analyses().map(|(_, analysis)| key_of(&analysis.template)));
        }
        keys
    }
}

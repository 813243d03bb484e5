//! The edits that revert the failed version of a followed Deployment.

use std::collections::BTreeSet;

use super::edits::{CommitEdits, EditedFiles};
use crate::api::Version;
use crate::api::workload::revert_paths;
use crate::decision::Decision;
use crate::git::RepositoryError;
use crate::ids::{AgentKey, CommitSha, TreePath};
use crate::object::Object;
use crate::reconcile::PassError;
use crate::reconcile::follow::history::RevertPaths;
use crate::render::blame::{FileText, GuiltyEdits};
use crate::rollout::state::recorded::RolloutState;
use crate::rollout::status::report::DEPLOYMENT_HAS;
use crate::text::some_of;

impl EditedFiles<'_> {
    /// The edits for a `decision`, or why a person has to revert. Empty if git needs no change.
    pub(super) async fn revert_followed(
        &mut self,
        manifest: &Object,
        decision: &mut Decision,
    ) -> Result<Result<CommitEdits, String>, PassError> {
        let agent = &decision.agent;
        let paths = RevertPaths::new(self.source, self.loaded, revert_paths(manifest));
        let [stable, failed] = decision.reverted_versions();
        let state = self.state_of(agent).await?.unwrap_or_default();
        if let Some(tag) = state.pods.images.moved_tag(&stable, &failed, &agent.namespace) {
            return Ok(Err(format!(
                "{DEPLOYMENT_HAS}; {tag} points to another image than stable runs, so Serin reverts no commit; \
                 push a good image to that tag and restart the Deployment, or revert a bad commit yourself"
            )));
        }
        let digest = failed.digest(&agent.namespace);
        let has_returned = state.rejection(&digest).is_some_and(|rejected| rejected.removed_by.is_some());
        if paths.paths.is_empty() && !has_returned {
            return Ok(Err("the agent has no `follow.revertPaths`; revert the change yourself".to_owned()));
        }
        let record = state.followed.as_deref().filter(|record| record.digest() == Some(&digest));
        // The Deployment has moved on, or a person has retried the version.
        let Some((record, rejected)) = record.zip(state.rejection(&digest)) else { return Ok(Ok(CommitEdits::new())) };
        // The record has only the commit, so its edits are searched again, on the current tip.
        let history = match paths.history(record).await {
            Err(error @ RepositoryError::TooLarge { .. }) => return Ok(Err(format!("{error}; narrow `revertPaths`"))),
            history => history?,
        };
        let change = self.controller.live_change(&stable, &failed).await?;
        let guilty = paths.blame(&history, record, &change).await?;
        if has_returned && guilty.is_err() {
            return Ok(Err(returned_without_commit(&rejected.candidate.title, &stable, &state, &agent.namespace)));
        }
        if has_returned || guilty.as_ref().is_ok_and(|edits| history.have_returned(edits)) {
            return Ok(Err(format!(
                "this version has come back, and Serin does not revert it again; \
                 exclude it from any image automation and revert it, or run `serin retry {agent}`"
            )));
        }
        let guilty = match guilty {
            Ok(guilty) => guilty,
            Err(suspects) => return Ok(Err(suspects)),
        };
        let commits = some_of(guilty.commits.iter().map(CommitSha::short));
        if let Some(other) = self.promoter_of(&guilty, agent).await? {
            return Ok(Err(format!(
                "{other} has promoted what {commits} changed; revert the part that concerns {agent}"
            )));
        }
        if guilty.may_include_others() && failed.has_other_secrets(&stable) {
            return Ok(Err(format!(
                "a Secret has changed too, so a revert of {commits} could restore a revoked key; \
                 revert the bad part yourself"
            )));
        }
        let mut edits = CommitEdits::new();
        for file in guilty.files() {
            let now = self.text_of(file).await?;
            match guilty.undo(file, &now) {
                None => {
                    return Ok(Err(format!(
                        "{file} has changed again since {commits}; deploy that change, or revert both"
                    )));
                }
                Some(good) if good == now => {}
                Some(good) => drop(edits.insert(file.clone(), good.map(|text| text.to_vec()))),
            }
        }
        self.reverted.extend(edits.iter().map(|(file, text)| (file.clone(), text.as_deref().map(Into::into))));
        decision.step_log.push(format!("This undoes changes of {commits} in {}.", some_of(edits.keys())));
        Ok(Ok(edits))
    }

    async fn text_of(&self, file: &TreePath) -> Result<FileText, PassError> {
        if let Some(text) = self.reverted.get(file) {
            return Ok(text.clone());
        }
        let blob = self.source.repository.blob_at(&self.loaded.commit, file).await?;
        Ok(self.source.repository.read(blob.as_slice(), u64::MAX).await?.pop().flatten())
    }

    /// Another agent whose stable version the `guilty` edits have made.
    async fn promoter_of(&self, guilty: &GuiltyEdits, agent: &AgentKey) -> Result<Option<AgentKey>, PassError> {
        let mut others =
            BTreeSet::from_iter(guilty.files().flat_map(|file| self.controller.agents.followed.sharing(file)));
        others.remove(agent);
        for other in others {
            let state = self.state_of(&other).await?.unwrap_or_default();
            let origin = state.followed.as_ref().and_then(|record| record.stable.origin.as_ref());
            if origin.is_some_and(|commit| guilty.commits.contains(commit))
                && let [before, stable] = &state.proven_versions()[..]
                && guilty.account_for(&self.controller.live_change(before, stable).await?)
            {
                return Ok(Some(other));
            }
        }
        Ok(None)
    }
}

/// The advice after `helm rollback` to a rejected version. The person probably wants to get away
/// from stable, and a retry would start a version that is known to be bad.
fn returned_without_commit(title: &str, stable: &Version, state: &RolloutState, namespace: &str) -> String {
    let advice = format!(
        "{DEPLOYMENT_HAS} again, {title}, so stable still runs {}; to keep stable, deploy its version again",
        stable.name()
    );
    let [previous, _] = &state.proven_versions()[..] else { return advice };
    let restored = previous.restored_from(stable, namespace);
    format!("{advice}; to roll back, deploy the previous stable version, with {restored}")
}

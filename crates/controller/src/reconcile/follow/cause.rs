//! Reads what can have made a version: the commits to `revertPaths`, and the app's other inputs.

use std::collections::BTreeSet;

use super::history::RevertPaths;
use serin_api::deploy_tool::ToolStatus;
use serin_base::ids::{CommitSha, TreePath};
use serin_base::object::Object;
use serin_engine::state::followed::DeployRecord;
use serin_git::RepositoryError;
use serin_revert::blame::{
    AppInputs, BlamedCause, ChangedPaths, FailedApp, FileRole, GuiltyCommits, InputSearch, OutsideChanges, PathHistory,
    RivalRules, Suspects,
};

/// Each costs a search of the history, and a message names only a few.
const MAX_SEARCHED_FILES: usize = 10;

pub(crate) struct CauseSearch<'a> {
    pub(crate) paths: &'a RevertPaths<'a>,
    /// Its stable version is the one that a revert leads to.
    pub(crate) record: &'a DeployRecord,
    pub(crate) history: &'a PathHistory,
    pub(crate) app: &'a FailedApp,
    /// The Application, Kustomization or HelmRelease.
    pub(crate) release: Option<&'a Object>,
}

impl CauseSearch<'_> {
    pub(crate) async fn run(&self) -> Result<Result<BlamedCause, Suspects>, RepositoryError> {
        let good = self.last_good_commit().await?;
        // Without a new report of the tool, it may have deployed any commit.
        let deployed = match self.paths.reported_commit(self.record).await? {
            Some(commit) if self.release.is_some() || !self.paths.is_in(good.as_ref(), commit).await? => commit,
            Some(_) | None => self.paths.tip,
        };
        let files = InputSearch::at(self.paths.repository, deployed).await?;
        let mut inputs = files.inputs(&self.paths.paths, self.release.map(ToolStatus)).await?;
        if self.is_release_changed_elsewhere() {
            inputs = inputs.with_unknown_parent();
        }
        let finding = self.history.blame(self.app.change(), &inputs);
        let rules = RivalRules::new(self.app, &inputs, finding.as_ref().ok());
        let outside = match good {
            Some(good) => self.outside_changes(&good, deployed, &inputs, &rules).await?,
            None => OutsideChanges::default(),
        };
        Ok(rules.judge(finding, self.history, &outside))
    }

    /// A value that the revert of the `guilty` commits would not restore to that of stable.
    pub(crate) async fn unrestored_value(&self, guilty: &GuiltyCommits) -> Result<Option<String>, RepositoryError> {
        let Some((good, newest)) = self.last_good_commit().await?.zip(guilty.commits.first()) else { return Ok(None) };
        // A lost state has only a guess, and after a rollback of the tool it can be the bad commit.
        let is_known = self.record.stable.origin.is_some() || self.record.stable.applied.is_some();
        if !is_known || self.paths.is_in(Some(&good), newest).await? {
            return Ok(None);
        }
        Ok(guilty.unrestored_value(&self.paths.changes(&good, newest).await?).map(ToString::to_string))
    }

    /// Whether the release has another spec, and no commit to `revertPaths` has edited it.
    fn is_release_changed_elsewhere(&self) -> bool {
        let Some((release, good)) = self.release.zip(self.record.stable.spec.as_ref()) else { return false };
        let mut edits = self.history.released.clone().flat_map(|age| self.history.commits[age].edits());
        ToolStatus(release).spec_digest() != *good && !edits.any(|edit| edit.place.document.is(&release.key()))
    }

    /// The newest commit that is known to give the good version.
    async fn last_good_commit(&self) -> Result<Option<CommitSha>, RepositoryError> {
        let stable = &self.record.stable;
        let mut newest: Option<&CommitSha> = None;
        for commit in [&stable.origin, &stable.applied].into_iter().flatten() {
            if self.paths.has(Some(commit)).await? && !self.paths.is_in(newest, commit).await? {
                newest = Some(commit);
            }
        }
        match (newest, self.history.commits.get(self.history.released.end.saturating_sub(1))) {
            (None, Some(oldest)) => self.paths.parent_of(&oldest.commit).await,
            (newest, _) => Ok(newest.cloned()),
        }
    }

    async fn outside_changes(
        &self,
        good: &CommitSha,
        deployed: &CommitSha,
        inputs: &AppInputs,
        rules: &RivalRules<'_>,
    ) -> Result<OutsideChanges, RepositoryError> {
        let mut outside = OutsideChanges::default();
        if self.paths.is_in(Some(good), deployed).await? {
            return Ok(outside);
        }
        let everything = ChangedPaths { repository: self.paths.repository, paths: &[TreePath::new("")] };
        // Each role has its own limit, so that many changes of other apps hide none of this one.
        for role in [FileRole::Input, FileRole::Possible, FileRole::OfOtherApp, FileRole::Unread] {
            // Such a file matters only if it has a value that the blamed commits lack.
            if role == FileRole::Unread && rules.is_traced() {
                continue;
            }
            let is_wanted = |file: &TreePath| self.paths.is_outside(file) && inputs.role(file) == role;
            let changes = match everything.between(good, deployed, is_wanted).await {
                Err(RepositoryError::TooLarge { .. }) => return Ok(OutsideChanges { is_unread: true, ..outside }),
                changes => changes?,
            };
            outside.is_unread |= changes.files.is_none() && matches!(role, FileRole::Input | FileRole::Possible);
            outside.edits.extend(changes.edits().into_iter().filter(|edit| rules.is_rival(edit)));
        }
        let files = BTreeSet::from_iter(outside.edits.iter().map(|edit| edit.place.file.clone()));
        let of_files = self.paths.with(files.into_iter().take(MAX_SEARCHED_FILES).collect(), deployed);
        outside.history.commits = of_files.line_of(&of_files.recent_changes(Some(good)).await?).await?;
        outside.history.released = 0..outside.history.commits.len();
        Ok(outside)
    }
}

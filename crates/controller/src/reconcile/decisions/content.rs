//! Reverts the content of a failed version, unless another agent has promoted it.

use std::collections::BTreeSet;

use super::edits::{EditedFiles, FileEdits, promoted_versions};
use crate::reconcile::PassError;
use serin_api::version::content::{ContentItem, VersionContent};
use serin_base::ids::AgentKey;
use serin_manifest::decision::Decision;
use serin_manifest::decision::commit_files::CommitFiles;
use serin_manifest::decision::content::{ContentNeed, ContentReturn, ContentRevert, EarlierContent, SharedContent};

impl EditedFiles<'_> {
    /// Plans the revert of content. It is empty for any other decision.
    pub(super) async fn plan_content(&mut self, decision: &Decision) -> Result<ContentRevert, PassError> {
        let Some(versions) = ContentReturn::of(decision) else { return Ok(ContentRevert::default()) };
        let needs = versions.needs(&self.loaded.desired);
        let mut earlier = EarlierContent::new();
        for need in &needs {
            let ContentNeed::Edit { now, wanted } = need else { continue };
            // Promoted content stays, so it needs no search.
            if self.promoters_of(now).await?.is_empty()
                && let Some(found) = self.controller.find_content(self.source, self.loaded, wanted).await?
            {
                earlier.insert(wanted.copy_key(), found);
            }
        }
        Ok(ContentRevert::plan(needs, &earlier, &SharedContent::KeepPromoted(&self.promoters)))
    }

    /// Adds the edits of content to those of the manifest.
    pub(super) async fn edit_content(
        &mut self,
        revert: &ContentRevert,
        edits: &mut FileEdits,
    ) -> Result<Result<(), String>, PassError> {
        let paths = Vec::from_iter(revert.edits.iter().map(|edit| &edit.file));
        let unedited = self.read_all(&paths).await?;
        let default_namespace = &self.source.options.rules.default_namespace;
        let mut files = CommitFiles { unedited: &unedited, edits, default_namespace };
        for edit in &revert.edits {
            // The rollback of another agent in this push may have given a generated object its
            // earlier name.
            if !unedited.contains_key(&edit.file) {
                continue;
            }
            if let Err(blocked) = files.edit_content(edit) {
                return Ok(Err(blocked.to_string()));
            }
        }
        Ok(Ok(()))
    }

    /// The agents whose stable version has this content, or is about to get it. Also records them
    /// in `promoters`.
    async fn promoters_of(&mut self, item: &ContentItem) -> Result<BTreeSet<AgentKey>, PassError> {
        let copy = item.copy_key();
        if let Some(known) = self.promoters.get(&copy) {
            return Ok(known.clone());
        }
        let has_it = |content: &VersionContent| content.items.iter().any(|other| other.copy_key() == copy);
        let mut found = BTreeSet::new();
        for (key, manifest) in &self.loaded.desired.objects {
            let Some(agent) =
                key.as_agent().filter(|_| VersionContent::of(&manifest.object()).as_ref().is_some_and(has_it))
            else {
                continue;
            };
            let Some(state) = self.state_of(&agent).await? else { continue };
            found.extend(
                promoted_versions(&state).any(|version| version.content().is_some_and(has_it)).then_some(agent),
            );
        }
        self.promoters.insert(copy, found.clone());
        Ok(found)
    }
}

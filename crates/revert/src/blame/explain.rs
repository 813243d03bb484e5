//! Decides whether the blamed commits explain the failed version completely.
//!
//! A person decides in two cases:
//!
//! * A literal value differs, and no blamed commit contains it. It can come from `--set`, a manual
//!   edit or a chart, and Serin cannot tell which.
//! * There is a *rival*: anything else that the tool has deployed since the version that the revert
//!   leads to, and that can explain a difference. Without one, derived values such as checksums
//!   count as explained.

use std::collections::BTreeSet;

use super::attribute::{FailedApp, is_description};
use super::edits::{CommitEdit, DocumentName};
use super::identify::{GuiltyCommits, PathHistory};
use super::inputs::{AppInputs, FileRole};
use super::live_value::UntracedChange;
use serin_api::deploy_tool::ToolRevision;
use serin_base::ids::{CommitSha, TreePath};
use serin_base::object::{Kind, ObjectKey};
use serin_base::text::some_of;

const UNCERTAIN: &str = "the commit behind this version is uncertain; revert the right one of these suspects: ";
const NO_COMMIT: &str =
    "no recent commit to `revertPaths` accounts for this version; undo the change where it was made";

/// The objects of these kinds can change a release without having its name.
const SOURCE_KINDS: [&str; 5] = ["ApplicationSet", "GitRepository", "HelmChart", "HelmRepository", "OCIRepository"];

const SIBLING_KINDS: [&str; 4] = ["ConfigMap", "Deployment", "Secret", "StatefulSet"];

/// The keys of credentials end with these words.
const CREDENTIAL_WORDS: [&str; 5] = ["key", "password", "secret", "secrets", "token"];

/// The commits that Serin blames, and how well they explain the version.
pub struct BlamedCause {
    pub guilty: GuiltyCommits,
    pub rivals: Rivals,
    /// The fields with a changed literal value that they do not contain.
    unexplained: Vec<String>,
    /// Whether each difference shows in their edits.
    pub is_traced: bool,
}

/// No commit can be blamed.
#[derive(Debug)]
pub struct Suspects {
    pub commits: Vec<CommitSha>,
    pub message: String,
}

#[derive(Default)]
pub struct Rivals {
    /// Newest first, and those to `revertPaths` before the others.
    pub commits: Vec<CommitSha>,
    /// Their files outside of `revertPaths`.
    files: BTreeSet<TreePath>,
    /// One of these files whose new values the pods have.
    shown: Option<TreePath>,
    /// The revisions of other repositories.
    foreign: Vec<String>,
    /// Whether too much has changed outside of `revertPaths` to read it.
    is_unread: bool,
}

/// What has changed outside of `revertPaths`, and can explain a difference.
#[derive(Default)]
pub struct OutsideChanges {
    pub edits: Vec<CommitEdit>,
    /// The recent commits to the files of these edits.
    pub history: PathHistory,
    /// Whether some files that the app may read are too many or too large.
    pub is_unread: bool,
}

pub struct RivalRules<'a> {
    app: &'a FailedApp,
    inputs: &'a AppInputs,
    blamed: Vec<CommitEdit>,
    untraced: UntracedChange<'a>,
    /// Whether no blamed edit shows in the pods, so that any other edit is as likely.
    lacks_evidence: bool,
}

impl<'a> RivalRules<'a> {
    pub fn new(app: &'a FailedApp, inputs: &'a AppInputs, guilty: Option<&GuiltyCommits>) -> Self {
        let blamed = guilty.map(|guilty| guilty.edits.clone()).unwrap_or_default();
        let untraced = app.change.without(&blamed);
        Self { app, inputs, blamed, untraced, lacks_evidence: guilty.is_none_or(|guilty| guilty.is_inferred) }
    }

    pub fn is_traced(&self) -> bool {
        self.untraced.is_empty() && !self.lacks_evidence && !self.app.is_of_other_pods
    }

    /// Whether an `edit` that is not blamed can explain a difference.
    pub fn is_rival(&self, edit: &CommitEdit) -> bool {
        let is_shown = self.app.change.overlap(edit) > 0;
        if is_shown && self.untraced.is_touched_by(edit) {
            return true;
        }
        // The same edit for another environment or agent casts no doubt on the blamed one.
        if self.blamed.iter().any(|own| own.is_twin_of(edit)) || edit.is_scale_to_zero() || is_description(edit) {
            return false;
        }
        let is_unexplained = !self.is_traced() && self.concerns_app(edit);
        match self.inputs.role(&edit.place.file) {
            FileRole::Unread => false,
            _ if self.sets_secret(edit) => true,
            FileRole::Input => {
                let has_same_words = is_shown && self.blamed.iter().all(|own| own.key() != edit.key());
                is_unexplained || self.concerns_app(edit) && (has_same_words || self.sets_credential(edit))
            }
            FileRole::Possible => is_unexplained || self.sets_credential(edit),
            // A parent applies the manifest of the release.
            FileRole::OfOtherApp => is_unexplained && self.app.is_release(&edit.place.document),
        }
    }

    /// Whether it edits values, a template, or an object that the app may use.
    fn concerns_app(&self, edit: &CommitEdit) -> bool {
        let document = &edit.place.document;
        let may_be_of_sibling = self.app.is_of_other_pods && SIBLING_KINDS.contains(&document.kind.as_str());
        let is_source = document.name.is_empty() || SOURCE_KINDS.contains(&document.kind.as_str());
        is_source || may_be_of_sibling || self.app.may_own(document)
    }

    /// Only new pods get the variables of an edited Secret, and the versions do not show that.
    fn sets_secret(&self, edit: &CommitEdit) -> bool {
        let DocumentName { kind, namespace, name, .. } = &edit.place.document;
        let is_it = |own: &ObjectKey| own.name == *name && (namespace.is_empty() || own.namespace == *namespace);
        kind.ends_with("Secret") && self.secrets().any(is_it)
    }

    /// The same for a value or a file from which the tool may render a Secret.
    fn sets_credential(&self, edit: &CommitEdit) -> bool {
        let is_credential = |key: &String| CREDENTIAL_WORDS.iter().any(|word| key.to_lowercase().ends_with(word));
        let is_generated = edit.place.file.as_str().ends_with(".env") && self.app.change.overlap(edit) == 0;
        let is_value = edit.is_encrypted() || edit.place.keys.iter().any(is_credential) || is_generated;
        let document = &edit.place.document;
        is_value && (document.name.is_empty() || self.app.is_release(document)) && self.secrets().next().is_some()
    }

    fn secrets(&self) -> impl Iterator<Item = &ObjectKey> {
        self.app.objects.iter().filter(|own| own.kind == Kind::SECRET)
    }

    /// `finding` is the result of [`PathHistory::blame`].
    pub fn judge(
        &self,
        finding: Result<GuiltyCommits, Vec<CommitSha>>,
        history: &PathHistory,
        outside: &OutsideChanges,
    ) -> Result<BlamedCause, Suspects> {
        let own = finding.as_ref().map_or_else(Vec::clone, |guilty| guilty.commits.clone());
        let rivals = self.rivals(&own, history, outside);
        match finding {
            Ok(guilty) if !guilty.is_inferred || rivals.is_empty() => {
                let unexplained = self.untraced.literal_fields();
                Ok(BlamedCause { guilty, rivals, unexplained, is_traced: self.is_traced() })
            }
            Ok(_) | Err(_) => Err(rivals.with_suspects(own)),
        }
    }

    fn rivals(&self, own: &[CommitSha], history: &PathHistory, outside: &OutsideChanges) -> Rivals {
        let mut commits = self.commits_with_rival(history, |_| true);
        let is_in_result = |edit: &CommitEdit| outside.edits.iter().any(|net| net.place == edit.place);
        for commit in self.commits_with_rival(&outside.history, is_in_result) {
            if !commits.contains(&commit) {
                commits.push(commit);
            }
        }
        commits.retain(|commit| !own.contains(commit));
        let shown = outside.edits.iter().find(|edit| self.app.change.is_explained_by([*edit]));
        Rivals {
            commits,
            files: outside.edits.iter().map(|edit| edit.place.file.clone()).collect(),
            shown: shown.map(|edit| edit.place.file.clone()),
            foreign: history.foreign.iter().filter(|revision| self.is_rival_revision(revision)).cloned().collect(),
            is_unread: outside.is_unread && !self.is_traced(),
        }
    }

    /// The version of a chart is no rival of the commit that has selected it.
    fn is_rival_revision(&self, revision: &str) -> bool {
        let revision = ToolRevision::new(revision);
        let mut values = self.blamed.iter().filter_map(|edit| edit.new.as_str());
        !self.is_traced() && !values.any(|version| revision.is_version(version))
    }

    fn commits_with_rival(&self, history: &PathHistory, counts: impl Fn(&CommitEdit) -> bool) -> Vec<CommitSha> {
        let edits = history.lasting_edits(history.released.clone(), &AppInputs::all());
        let rivals = edits.iter().filter(|(_, edit)| counts(edit) && self.is_rival(edit)).map(|(age, _)| *age);
        let unread = history.released.clone().filter(|age| history.commits[*age].files.is_none() && !self.is_traced());
        let ages = BTreeSet::from_iter(rivals.chain(unread));
        ages.into_iter().map(|age| history.commits[age].commit.clone()).collect()
    }
}

impl BlamedCause {
    /// Why a person has to decide about the revert of these `commits`, which may be only some of
    /// the guilty ones.
    pub fn doubt(&self, commits: &[CommitSha]) -> Option<String> {
        let mut doubts = Vec::from_iter(self.rivals.doubt(commits));
        if !self.unexplained.is_empty() {
            doubts.push(format!(
                "Serin has not found the change of {} in {}, so it may come from `--set`, a manual edit or a chart",
                some_of(&self.unexplained),
                names(&self.guilty.commits)
            ));
        }
        (!doubts.is_empty()).then(|| doubts.join("; "))
    }

    /// Whether the revert is known to restore the good version's image and ConfigMaps.
    pub fn restores_version(&self, app: &FailedApp) -> bool {
        let has_subject = app.change.has_subject_from(&self.guilty.evidence);
        self.rivals.is_empty() && self.unexplained.is_empty() && has_subject
    }
}

impl Rivals {
    pub(crate) fn is_empty(&self) -> bool {
        self.commits.is_empty() && self.files.is_empty() && self.foreign.is_empty() && !self.is_unread
    }

    fn doubt(&self, blamed: &[CommitSha]) -> Option<String> {
        let mut causes = Vec::new();
        match (self.commits.is_empty(), self.files.is_empty()) {
            (true, true) => {}
            (true, false) => causes.push(format!("an edit of {}", some_of(&self.files))),
            (false, true) => causes.push(format!("commit {}", names(&self.commits))),
            (false, false) => causes.push(format!("commit {} ({})", names(&self.commits), some_of(&self.files))),
        }
        if !self.foreign.is_empty() {
            causes.push(format!("revision {} of another repository, branch or artifact", some_of(&self.foreign)));
        }
        if self.is_unread {
            causes.push("one of too many changes outside of `revertPaths` to compare".to_owned());
        }
        if causes.is_empty() {
            return None;
        }
        let causes = causes.join(", or ");
        Some(format!("the cause may also be {causes}, so check that before you revert {}", names(blamed)))
    }

    /// The message for a person if Serin blames none of its `own` suspects in `revertPaths`.
    fn with_suspects(self, own: Vec<CommitSha>) -> Suspects {
        let has_own = !own.is_empty();
        let mut commits = own;
        commits.extend(Vec::from_iter(self.commits.into_iter().filter(|commit| !commits.contains(commit))));
        let suspects = names(&commits);
        let files = some_of(&self.files);
        let message = if !self.foreign.is_empty() {
            let others = if commits.is_empty() { String::new() } else { format!(", or in {suspects}") };
            format!(
                "this version came with revision {}, which is from another repository, branch or artifact; \
                 undo the change in its source{others}",
                some_of(&self.foreign)
            )
        } else if commits.is_empty() {
            NO_COMMIT.to_owned()
        } else if self.files.is_empty() {
            format!("{UNCERTAIN}{suspects}, or a change outside of `revertPaths`")
        } else if !has_own {
            format!("{NO_COMMIT}; suspects: {suspects} ({files})")
        } else if let Some(file) = self.shown {
            format!("{file} has the new values, but is outside of `revertPaths`, so {UNCERTAIN}{suspects}")
        } else {
            format!("{files} has changed outside of `revertPaths`, so {UNCERTAIN}{suspects}")
        };
        Suspects { commits, message }
    }
}

fn names(commits: &[CommitSha]) -> String {
    some_of(commits.iter().map(CommitSha::short))
}

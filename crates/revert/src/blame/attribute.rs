//! Attributes each edit of the guilty commits to a workload. The first rule that applies counts:
//!
//! | Rule | The edit |
//! |---|---|
//! | [`EditRules::is_of_other_workload`] | stays |
//! | [`EditRules::is_risky`] | is in doubt |
//! | [`EditRules::shows_in_pods`], [`EditRules::is_of_own_object`], [`is_description`] | is reverted |
//! | none | is in doubt |
//!
//! Lock files, and the files that nothing reads, go with the other edits.
//! For the only edit of a commit, [`EditRules::can_stand_alone`] is enough.
//!
//! With one edit in doubt, nothing stays, and a person decides about the whole revert. The same
//! holds if the edits that would stay can do harm:
//! [`PlannedRevert::breaks_references`], [`PlannedRevert::releases_dependents`],
//! [`restores_removed_name`].

use std::collections::{BTreeMap, BTreeSet};

use super::edits::{
    CommitEdit, DocumentName, EditPlace, FileChange, FileText, PathCommit, documents, edits_in, is_encrypted,
};
use super::files::{is_never_deployed, locked_chart};
use super::identify::GuiltyCommits;
use super::names::restores_removed_name;
use super::overrides::restates_pods;
use super::undo::undo_all;
use super::words::{LiveChange, without_comments};
use crate::render::CHART_FILE;
use serin_api::Version;
use serin_base::ids::TreePath;
use serin_base::object::{Object, ObjectKey};
use serin_base::text::{names_data_store, some_of};
use serin_manifest::is_manifest;
use serin_manifest::workload::followed::used_by_pods;

const WORKLOAD_KINDS: [&str; 5] = ["CronJob", "DaemonSet", "Deployment", "Job", "StatefulSet"];

/// The kinds with which a tool deploys an app.
const RELEASE_KINDS: [&str; 2] = ["Application", "HelmRelease"];

/// A revert could delete or downgrade their data.
const DATA_KINDS: [&str; 3] = ["PersistentVolume", "PersistentVolumeClaim", "StatefulSet"];

/// Prefixes and suffixes of keys that configure storage or credentials.
const STATE_WORDS: [&str; 9] =
    ["database", "db", "key", "password", "persistence", "pvc", "secret", "storage", "token"];

/// The rules parse a file again for each edited workload in it.
const MAX_DOCUMENTS: usize = 50;

/// If more keys of an object are in doubt, the message names the object instead.
const MAX_NAMED_KEYS: usize = 3;

/// What the cluster shows about the app whose version has failed.
pub struct FailedApp {
    pub(super) change: LiveChange,
    /// Its Deployment, its Service, its release, and the objects that either version uses.
    pub objects: BTreeSet<ObjectKey>,
    /// The files outside of `revertPaths` that have changed since its tool's last passed check.
    /// `None`: the tool does not wait for the verdict.
    pub held: Option<BTreeSet<TreePath>>,
    /// What the guilty commits change in manifests outside of `revertPaths`.
    pub elsewhere: Vec<PathCommit>,
    /// Why the failure does not justify a revert, whatever the edits are.
    pub doubt: Option<String>,
    /// Whether its tests have included the other workloads, so that their edits must not stay.
    pub is_only_proposed: bool,
    /// Whether the pods of another tool have failed. Serin does not know how a sibling's differ.
    pub is_of_other_pods: bool,
    /// Whether a checksum shows that a Secret has changed too.
    has_other_secrets: bool,
}

impl FailedApp {
    /// What the two versions of a `deployment` show.
    pub fn new(deployment: &ObjectKey, stable: &Version, failed: &Version, change: LiveChange) -> Self {
        let mut objects = BTreeSet::from([deployment.clone()]);
        for version in [stable, failed] {
            let mut object = Object::bare(deployment);
            object.set(&["spec", "template"], version.pod_template());
            objects.extend(used_by_pods(&object));
        }
        Self {
            change,
            objects,
            held: None,
            doubt: None,
            is_only_proposed: false,
            is_of_other_pods: false,
            elsewhere: Vec::new(),
            has_other_secrets: failed.has_other_secrets(stable),
        }
    }

    pub fn change(&self) -> &LiveChange {
        &self.change
    }

    /// Kustomize can add a prefix and a suffix to a name, and replace the namespace.
    pub(super) fn may_own(&self, document: &DocumentName) -> bool {
        let is_it = |own: &ObjectKey| own.kind.kind == document.kind && own.name.contains(&document.name);
        !document.name.is_empty() && self.objects.iter().any(is_it)
    }

    pub(super) fn is_release(&self, document: &DocumentName) -> bool {
        RELEASE_KINDS.contains(&document.kind.as_str()) && self.objects.iter().any(|own| document.is(own))
    }
}

/// The revert of the guilty commits within `revertPaths`.
pub struct PlannedRevert {
    files: BTreeMap<TreePath, FileChange>,
    /// The other workloads whose edits stay, with their files.
    pub kept: Vec<String>,
    /// Why a person has to review it.
    pub doubt: Option<String>,
}

impl GuiltyCommits {
    /// `outside` has the files that they change outside of `revertPaths`, if these are known.
    pub fn plan_revert(&self, app: &FailedApp, outside: Option<&BTreeSet<TreePath>>) -> PlannedRevert {
        let outside = match outside {
            Some(files) => Vec::from_iter(files.iter().filter(|file| is_applied(file)).map(TreePath::as_str)),
            None => vec!["unknown files (the repository is too large to compare)"],
        };
        let of_edits = match self.attribute(app) {
            Ok(revert) => {
                let harm = revert
                    .breaks_references(&outside)
                    .or_else(|| revert.releases_dependents(app, &outside))
                    .or_else(|| restores_removed_name(&revert.files, &app.elsewhere, &app.change.hosts));
                if harm.is_none() && app.doubt.is_none() && !app.is_only_proposed {
                    return revert;
                }
                harm
            }
            Err(doubt) if app.has_other_secrets => Some(format!("{doubt}, and a revert could restore a revoked key")),
            Err(doubt) => Some(doubt),
        };
        let doubt = app.doubt.clone().into_iter().chain(of_edits).reduce(|first, second| format!("{first}; {second}"));
        PlannedRevert { files: self.files.clone(), kept: Vec::new(), doubt }
    }

    /// The revert without the edits of other workloads, or the edits in doubt.
    fn attribute(&self, app: &FailedApp) -> Result<PlannedRevert, String> {
        let is_shown = |edit: &CommitEdit| {
            app.change.overlap(edit) > 0
                || app.change.has_keys_of(edit)
                || app.change.has_entry(&self.files[&edit.place.file])
        };
        let edits = without_companions(self.edits.clone(), |edit| {
            let file = &edit.place.file;
            let has_no_effect =
                self.unread.contains(file) || is_never_deployed(file) || restates_pods(edit, &app.change);
            has_no_effect && !is_shown(edit)
        });
        let shown = edits.iter().filter(|edit| is_shown(edit)).map(|edit| &edit.place).collect();
        let rules = EditRules { app, files: &self.files, edits: &edits, shown };
        let mut revert = PlannedRevert { files: self.files.clone(), kept: Vec::new(), doubt: None };
        let mut undone = Vec::new();
        let by_document = Vec::from_iter(edits.chunk_by(|one, other| one.place.is_in_document_of(&other.place)));
        if by_document.len() > MAX_DOCUMENTS {
            return Err(format!("the commit edits more than {MAX_DOCUMENTS} objects or files"));
        }
        for of_document in by_document {
            let place = &of_document[0].place;
            let stays = rules.is_of_other_workload(place) && revert.keep(place).is_some();
            if !stays {
                undone.extend(of_document.iter().filter(|edit| rules.shows_in_pods(edit) || !is_description(edit)));
            }
        }
        if edits.len() == 1 && matches!(undone[..], [only] if rules.can_stand_alone(only)) {
            return Ok(revert);
        }
        let doubted = if undone.is_empty() && !revert.kept.is_empty() {
            Vec::from_iter(&edits)
        } else {
            undone.into_iter().filter(|edit| !rules.is_of_app(edit)).collect()
        };
        if doubted.is_empty() {
            return Ok(revert);
        }
        let by_document = doubted.chunk_by(|one, other| one.place.is_in_document_of(&other.place));
        let places = some_of(by_document.flat_map(describe));
        Err(format!("Serin cannot tell whether to undo the edit of {places}"))
    }
}

/// Leaves out the undeployed edits, and the lock files of edited dependencies, if others remain.
fn without_companions(all: Vec<CommitEdit>, is_undeployed: impl Fn(&CommitEdit) -> bool) -> Vec<CommitEdit> {
    let dependencies =
        all.iter().map(|edit| &edit.place).filter(|place| place.keys.first().is_some_and(|key| key == "dependencies"));
    let charts =
        BTreeSet::from_iter(dependencies.filter_map(|place| place.file.as_str().strip_suffix(place.file_name())));
    let is_generated = |edit: &CommitEdit| locked_chart(&edit.place.file).is_some_and(|chart| charts.contains(chart));
    let others = Vec::from_iter(all.iter().filter(|edit| !is_generated(edit) && !is_undeployed(edit)).cloned());
    if others.is_empty() { all } else { others }
}

struct EditRules<'a> {
    app: &'a FailedApp,
    files: &'a BTreeMap<TreePath, FileChange>,
    edits: &'a [CommitEdit],
    /// The edits whose words differ between stable and the failed version.
    shown: BTreeSet<&'a EditPlace>,
}

impl EditRules<'_> {
    fn is_of_app(&self, edit: &CommitEdit) -> bool {
        !self.is_risky(edit) && (self.shows_in_pods(edit) || self.is_of_own_object(edit))
    }

    /// Whether the only edit of a commit needs no attribution. A checksum can still have changed
    /// with a `--set` of the same release, so its revert must be harmless.
    fn can_stand_alone(&self, edit: &CommitEdit) -> bool {
        let names_state = edit.place.keys.iter().map(|key| key.to_lowercase()).any(|key| {
            names_data_store(&key) || STATE_WORDS.iter().any(|word| key.starts_with(word) || key.ends_with(word))
        });
        self.shows_in_pods(edit) || !(edit.has_several_parts() || names_state || holds_state(&edit.place.document))
    }

    /// Whether the document is an independent workload. It must have another name, share no changed
    /// value such as an image with the app, and read no ConfigMap that the commits edit.
    fn is_of_other_workload(&self, place: &EditPlace) -> bool {
        let DocumentName { kind, name, .. } = &place.document;
        let is_release =
            RELEASE_KINDS.contains(&kind.as_str()) && self.app.objects.iter().any(|own| own.kind.kind == *kind);
        let has_fixed_name = !name.is_empty() && !name.contains(['$', '{']);
        if !(is_release || WORKLOAD_KINDS.contains(&kind.as_str())) || !has_fixed_name {
            return false;
        }
        let manifests = documents(&place.file, self.files[&place.file].after.as_deref()).unwrap_or_default();
        let Some(spec) = manifests.get(&place.document).map(|manifest| manifest["spec"].to_string()) else {
            return false;
        };
        // A kustomize patch with a target can have any name.
        let is_complete = is_release || spec.contains("\"containers\"");
        let uses_reverted_object = self
            .edits
            .iter()
            .map(|edit| &edit.place.document)
            .any(|edited| edited.kind == "ConfigMap" && spec.contains(&format!("\"name\":\"{}\"", edited.name)));
        let mut own_edits = self.edits.iter().filter(|edit| edit.place.is_in_document_of(place));
        let shares_value = own_edits.any(|edit| self.shows_in_pods(edit) || self.app.change.is_touched_by(edit));
        is_complete && !self.app.may_own(&place.document) && !shares_value && !uses_reverted_object
    }

    /// Its revert could restore a revoked key, lose data, or give the Deployment pods again.
    fn is_risky(&self, edit: &CommitEdit) -> bool {
        let text = self.files[&edit.place.file].after.as_deref();
        let EditPlace { document, keys, .. } = &edit.place;
        let is_own_template = document.kind == "StatefulSet"
            && self.app.may_own(document)
            && keys.get(1).is_some_and(|key| key == "template");
        holds_state(document) && !is_own_template || text.is_some_and(is_encrypted) || edit.is_scale_to_zero()
    }

    fn shows_in_pods(&self, edit: &CommitEdit) -> bool {
        self.shown.contains(&edit.place)
    }

    /// The manifest is that of an object of the app. Other environments have the same names, so an
    /// edit of a pod template or of data counts only beside one that shows in the pods.
    fn is_of_own_object(&self, edit: &CommitEdit) -> bool {
        let EditPlace { document, keys, .. } = &edit.place;
        // A release also has the values of other workloads.
        if RELEASE_KINDS.contains(&document.kind.as_str()) || !self.app.may_own(document) {
            return false;
        }
        let would_show = keys.iter().take(2).any(|key| key == "template" || key == "data");
        let has_exact_name = self.app.objects.iter().any(|own| own.name == document.name);
        self.has_shown_edit(&edit.place) || has_exact_name && !would_show
    }

    fn has_shown_edit(&self, place: &EditPlace) -> bool {
        self.shown.iter().any(|shown| shown.is_in_document_of(place))
    }
}

fn is_applied(file: &TreePath) -> bool {
    is_manifest(file) && !is_never_deployed(file)
}

fn holds_state(document: &DocumentName) -> bool {
    document.kind.ends_with("Secret") || DATA_KINDS.contains(&document.kind.as_str())
}

/// Names the `edits` of one document, without their values. An object stands for its many keys.
fn describe(edits: &[&CommitEdit]) -> Vec<String> {
    let EditPlace { file, document, .. } = &edits[0].place;
    if edits.len() > MAX_NAMED_KEYS && !document.name.is_empty() {
        return vec![format!("{} {} in {file}", document.kind, document.name)];
    }
    edits.iter().map(|edit| edit.place.to_string()).collect()
}

/// It changes only comments, a file that is not deployed, or the metadata of a chart.
pub(super) fn is_description(edit: &CommitEdit) -> bool {
    let place = &edit.place;
    let is_comment = edit
        .old
        .as_str()
        .zip(edit.new.as_str())
        .is_some_and(|(old, new)| !edit.is_scalar() && without_comments(old) == without_comments(new));
    let is_metadata = place.file_name() == CHART_FILE && place.keys.first().is_some_and(|key| key != "dependencies");
    is_comment || is_never_deployed(&place.file) || is_metadata
}

impl PlannedRevert {
    /// Leaves the document at `place` as the commits wrote it. `None`: that cannot be done exactly.
    fn keep(&mut self, place: &EditPlace) -> Option<()> {
        let EditPlace { file, document, .. } = place;
        let change = self.files.get_mut(file)?;
        let before = str::from_utf8(change.before.as_deref()?).ok()?;
        let after = str::from_utf8(change.after.as_deref()?).ok()?;
        let parse = |text: &str| documents(file, Some(text.as_bytes()));
        let is_it = |part: &&str| parse(part).is_some_and(|found| found.contains_key(document));
        let text = before.replacen(before.split("\n---").find(is_it)?, after.split("\n---").find(is_it)?, 1);
        let mut expected = parse(before)?;
        expected.insert(document.clone(), parse(after)?.remove(document)?);
        if parse(&text)? != expected || is_encrypted(text.as_bytes()) {
            return None;
        }
        change.before = Some(text.into_bytes().into());
        self.files.retain(|_, change| change.before != change.after);
        self.kept.push(format!("{} {} in {file}", document.kind, document.name));
        Some(())
    }

    pub fn files(&self) -> impl Iterator<Item = &TreePath> {
        self.files.keys()
    }

    /// The new texts for its [`Self::files`] as they are `now`, or a file with a conflict.
    pub fn apply(&self, now: &BTreeMap<TreePath, FileText>) -> Result<BTreeMap<TreePath, FileText>, &TreePath> {
        undo_all(&self.files, now)
    }

    /// The files `outside` of `revertPaths` may refer to a file that it adds or deletes.
    fn breaks_references(&self, outside: &[&str]) -> Option<String> {
        let (file, _) = self.files.iter().find(|(_, change)| change.before.is_none() || change.after.is_none())?;
        let others = some_of(outside);
        (!others.is_empty())
            .then(|| format!("{file} was added or deleted together with an edit of {others}, outside of `revertPaths`"))
    }

    /// After the revert, the health check passes, and the tool deploys the remaining edits.
    fn releases_dependents(&self, app: &FailedApp, outside: &[&str]) -> Option<String> {
        let held = app.held.as_ref()?.iter().filter(|file| is_applied(file)).map(TreePath::as_str);
        let outside = BTreeSet::from_iter(held.chain(outside.iter().copied()));
        let left = some_of(self.kept.iter().map(String::as_str).chain(outside));
        (!left.is_empty())
            .then(|| format!("your tool holds this release back, and after a revert it may deploy the edit of {left}"))
    }

    /// Whether it may undo the `change` that one of its commits has made in another agent.
    pub fn may_undo(&self, change: &LiveChange) -> bool {
        self.doubt.is_some() || edits_in(&self.files).iter().any(|edit| change.overlap(edit) > 0)
    }
}

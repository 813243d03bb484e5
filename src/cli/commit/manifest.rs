//! The manifest of an agent at a commit.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use serde_json::json;

use crate::cli::commit::PlannedCommit;
use crate::cli::common::clone::{FileContents, UserClone, not_ready};
use crate::cli::common::connect::repository_failure;
use crate::cli::common::loaded_source::LoadedSource;
use crate::cli::common::overlay::{with_build_hint, write_failure};
use crate::cli::common::selection::Selection;
use crate::cli::exit::Failure;
use crate::cli::output::print_note;
use crate::setup::values::VALUES_FILE;
use serin_api::Version;
use serin_api::preset;
use serin_api::preset::Preset;
use serin_api::version::content::VersionContent;
use serin_api::workload::revert_paths;
use serin_api::workload::{WORKLOAD, adopts_objects, deployment_of, with_template_of};
use serin_base::ids::{AgentKey, BlobId, CommitSha, TreePath};
use serin_base::object::{Object, ObjectKey};
use serin_base::text::some_of;
use serin_cluster::policy::{Request, Verdict};
use serin_cluster::simulated::with_defaults;
use serin_controller::reconcile::sources::manifest_history::{last_change, restore_proven_pods};
use serin_controller::reconcile::sources::{LoadedCommit, Source};
use serin_controller::settings::resolve::load;
use serin_controller::settings::{Environment, GivenSettings, SettingsUse, SourceOptions};
use serin_engine::input::freeze::FREEZE_FILE;
use serin_engine::state::recorded::RolloutState;
use serin_git::RepositoryError;
use serin_git::checkout::Checkout;
use serin_manifest::POLICY_FILE;
use serin_manifest::decision::by_hand::{ManualEdit, ManualOutcome, title};
use serin_manifest::decision::commit_files::{CommitFiles, RestoreTarget};
use serin_manifest::decision::content::{
    ContentEdit, ContentNeed, ContentReturn, ContentRevert, EarlierContent, SharedContent,
};
use serin_manifest::decision::edit::{Blocked, find_object};
use serin_manifest::decision::lost_objects::{LostObject, NeededObject};
use serin_manifest::{KindRule, has_invalid_candidate, users_of};
use serin_revert::render::{BuiltEdit, Overlay, StableVersions};

pub(crate) struct AgentManifest {
    pub(crate) agent: AgentKey,
    pub(super) path: TreePath,
    /// The manifest, with the preset of its source.
    pub(crate) object: Object,
    /// Whether the manifest names a preset itself.
    has_own_preset: bool,
    /// Whether the pack of its candidate is invalid, and that of stable is valid.
    pub(super) has_invalid_candidate: bool,
    source: Source,
    loaded: Arc<LoadedCommit>,
}

/// What a commit changes besides the manifest of its agent.
#[derive(Default)]
pub(super) struct OtherObjects {
    content: Vec<ContentEdit>,
    lost: Vec<LostObject>,
    /// The Deployment of a `workloadRef` and its file, if it gets other pods.
    deployment: Option<DeploymentFile>,
    /// What the user is told about these changes.
    pub(super) notes: Vec<String>,
}

struct DeploymentFile {
    key: ObjectKey,
    file: TreePath,
}

impl OtherObjects {
    pub(super) fn files(&self) -> impl Iterator<Item = &TreePath> {
        let edited =
            self.content.iter().map(|edit| &edit.file).chain(self.deployment.iter().map(|deployment| &deployment.file));
        edited.chain(self.lost.iter().map(|lost| &lost.file))
    }
}

impl AgentManifest {
    /// Finds the selected agent among the manifests of a commit in the clone at `root`.
    pub(crate) async fn find(
        root: &Path,
        commit: CommitSha,
        selection: &Selection,
        given: &GivenSettings,
        environment: &Environment,
    ) -> Result<Self, Failure> {
        let configured = load(None, given.clone(), environment, SettingsUse::Files).map_err(Failure::usage)?;
        let mut options = configured.settings.sources[0].options.clone();
        // The cluster may allow more kinds than the default, and a rollback restores those too.
        options.rules.kinds = vec![KindRule::Any];
        let directory = options.root.clone();
        let default_namespace = options.rules.default_namespace.clone();
        let LoadedSource { source, loaded } = open(root, &commit, options).await?;

        if let Some(failure) = loaded.overlay.as_ref().and_then(|overlay| overlay.build.failure.as_ref()) {
            return Err(not_ready(failure.render()));
        }
        let manifests = loaded.desired.objects.keys().chain(&loaded.desired.invalid);
        let agents: Vec<AgentKey> = manifests.filter_map(ObjectKey::as_agent).collect();
        let found = selection.find(&agents.iter().collect::<Vec<_>>()).map_err(|failure| match directory.as_str() {
            "" => failure,
            directory => {
                failure.hint(&format!("only the manifests in {directory} were read; --path sets another directory"))
            }
        });
        let hint = |failure| with_build_hint(failure, &root.join(directory.as_str()), &source.options);
        let agent = found.map_err(hint)?.expect("the selection names an agent").clone();
        let key = ObjectKey::agent(&agent);
        let Some(manifest) = loaded.desired.objects.get(&key) else {
            let why = loaded.why_invalid(&key).unwrap_or_default();
            let advice = "serin check shows all problems; --path DIR selects the manifests of one cluster";
            return Err(hint(not_ready(format!("the manifest of {agent} is invalid: {why}")).hint(advice)));
        };
        let path = manifest.file.clone();
        let contents = read(&source, &loaded.snapshot.files[&path]).await?;
        let mut object = find(&path, &contents, &agent, &default_namespace)?;
        let has_own_preset = Preset::named_in(object.spec()).is_some();
        source.options.rules.preset.set_default(&mut object);
        if let Some(workload) = manifest.object().spec().get(WORKLOAD) {
            object.set(&["spec", WORKLOAD], workload.clone());
        }
        let has_invalid_candidate = has_invalid_candidate(&loaded.desired, &key);
        Ok(Self { agent, path, object, has_own_preset, has_invalid_candidate, source, loaded })
    }

    /// Why a policy refuses the edited agent. `serin run` would not apply it.
    pub(super) fn denial(&self, edited: &Object) -> Option<String> {
        let stored = |object: &Object| {
            let mut object = with_defaults(object.clone());
            object.set(&["metadata", "namespace"], self.agent.namespace.as_str());
            object
        };
        let (object, old) = (stored(edited), stored(&self.object));
        let findings = self.loaded.policies.review(&Request { object: &object, old: Some(&old), namespace: None });
        match findings {
            Ok(findings) => findings.iter().find(|it| it.verdict == Verdict::Denied).map(ToString::to_string),
            Err(problem) => Some(problem.to_string()),
        }
    }

    /// The manifest with the settings of its source and with its content.
    pub(super) fn as_loaded(&self) -> Arc<Object> {
        self.loaded.manifest(&self.agent).unwrap_or_else(|| Arc::new(self.object.clone()))
    }

    /// The files that only Serin reads.
    pub(crate) fn own_files(&self) -> BTreeSet<TreePath> {
        let manifests = self.loaded.desired.objects.values().map(|manifest| manifest.file.clone());
        manifests.chain([FREEZE_FILE, POLICY_FILE, VALUES_FILE].map(TreePath::new)).collect()
    }

    /// The other agents whose `revertPaths` have one of these `files`.
    pub(crate) fn other_agents_with(&self, files: &BTreeSet<&TreePath>) -> Vec<AgentKey> {
        let has_file =
            |manifest: &Object| revert_paths(manifest).iter().any(|path| files.iter().any(|it| path.overlaps(it)));
        let agents = self.loaded.desired.objects.keys().filter_map(ObjectKey::as_agent);
        agents
            .filter(|other| *other != self.agent && self.loaded.manifest(other).is_some_and(|it| has_file(&it)))
            .collect()
    }

    fn default_namespace(&self) -> &str {
        &self.source.options.rules.default_namespace
    }

    /// The file in git that stands for the manifest: its own, the kustomization or `Chart.yaml`.
    pub(crate) fn file_in_git(&self) -> TreePath {
        let built = self.loaded.overlay.as_ref().filter(|overlay| !overlay.build.inputs().contains_key(&self.path));
        built.map_or_else(|| self.path.clone(), |overlay| overlay.build.entry_file())
    }

    /// The new contents of the files of the overlay, for an edit and the `others`. `None`:
    /// the source is not built.
    pub(super) async fn edit_overlay(
        &self,
        edit: &ManualEdit,
        others: &OtherObjects,
    ) -> Result<Option<FileContents>, Failure> {
        let Some(overlay) = &self.loaded.overlay else { return Ok(None) };
        let mut built = FileContents::new();
        for path in others.files().chain([&self.path]) {
            if let Some(text) = overlay.build.text(path) {
                built.insert(path.clone(), text.to_vec());
            }
        }
        let edits = self.changed_files(&built, edit, others).map_err(|blocked| not_ready(blocked.to_string()))?;
        let edit = BuiltEdit { overlay, commit: &self.loaded.commit, files: &edits, stable: &StableVersions::new() };
        let after = self
            .source
            .tree
            .write(&edit)
            .await
            .map_err(repository_failure)?
            .map_err(|failure| write_failure(&failure))?;
        if let Some(file) = after.deleted_since(overlay).next() {
            return Err(not_ready(format!("this would have to delete {file}"))
                .hint("run git revert on the commit that has added it"));
        }
        after.also_changed(overlay, &edits).iter().for_each(|others| print_note(&format!("note: this also {others}")));
        Ok(Some(after.edits_since(overlay)))
    }

    /// Reads these files from the commit. Missing files are left out.
    pub(super) async fn contents_of(&self, paths: &[TreePath]) -> Result<FileContents, Failure> {
        let mut found = FileContents::new();
        for path in paths {
            if let Some(blob) =
                self.source.repository.blob_at(&self.loaded.commit, path).await.map_err(repository_failure)?
            {
                let contents = self.source.repository.read(&[blob], u64::MAX).await.map_err(repository_failure)?;
                found.extend(contents.into_iter().flatten().map(|text| (path.clone(), text.to_vec())));
            }
        }
        Ok(found)
    }

    /// The files `before` with an edit of the agent, and with the `others`.
    pub(super) fn edit(
        &self,
        before: &FileContents,
        edit: &ManualEdit,
        others: &OtherObjects,
    ) -> Result<FileContents, Failure> {
        let edits = self.changed_files(before, edit, others).map_err(|blocked| not_ready(blocked.to_string()))?;
        let mut after = before.clone();
        after.extend(edits);
        Ok(after)
    }

    /// The manifests that an edit of the agent and the `others` change.
    fn changed_files(
        &self,
        unedited: &FileContents,
        edit: &ManualEdit,
        others: &OtherObjects,
    ) -> Result<FileContents, Blocked> {
        let default_namespace = self.default_namespace();
        let mut edits = FileContents::new();
        let mut files = CommitFiles { unedited, edits: &mut edits, default_namespace };

        let mut agent = edit.agent.clone();
        if !self.has_own_preset {
            preset::unset(&mut agent);
        }
        agent.merge(&json!({"spec": {WORKLOAD: null}}));
        let text = files.text(&self.path).unwrap_or_default();
        let edited =
            find_object(&self.path, text, &ObjectKey::agent(&self.agent), default_namespace)?.replace(&agent)?;
        files.set(&self.path, edited);

        if let Some(DeploymentFile { key, file }) = &others.deployment {
            let found = find_object(file, files.text(file).unwrap_or_default(), key, default_namespace)?;
            let edited = found.replace(&with_template_of(found.object(), &edit.agent))?;
            files.set(file, edited);
        }
        for content in &others.content {
            files.edit_content(content)?;
        }
        let target = self.loaded.overlay.as_ref().map_or(RestoreTarget::Manifests, Overlay::restore_target);
        files.restore(&others.lost, target)?;
        Ok(edits)
    }

    /// Finds the pods of the last proven version in the history. A status has only their digest.
    pub(super) async fn restore_proven_pods(
        &mut self,
        clone: &UserClone,
        state: &mut RolloutState,
    ) -> Result<(), Failure> {
        state.restore_proven_pods(&self.object);
        for is_last_try in [false, true] {
            let restored = restore_proven_pods(&self.source, &self.agent, &self.loaded.commit, state).await;
            if restored.map_err(repository_failure)? {
                return Ok(());
            }
            if is_last_try || !self.deepen(clone).await? {
                break;
            }
        }
        let why = format!("the last good version of {} is not in the history of {}", self.agent, self.path);
        Err(not_ready(why).hint("to return to it, edit the manifest"))
    }

    /// The edits of content. Unlike the controller, a command makes all of them or none.
    async fn content_edits(
        &mut self,
        clone: &UserClone,
        versions: &ContentReturn,
    ) -> Result<Vec<ContentEdit>, Failure> {
        let needs = versions.needs(&self.loaded.desired);
        let mut earlier = EarlierContent::new();
        // The first obstacle ends the command, so it ends the search too.
        for need in &needs {
            let ContentNeed::Edit { wanted, .. } = need else { break };
            self.deepen(clone).await?;
            let found = self.source.earlier_content(&self.loaded.commit, wanted).await.map_err(repository_failure)?;
            let Some(found) = found else { break };
            earlier.insert(wanted.copy_key(), found);
        }
        let revert = ContentRevert::plan(needs, &earlier, &SharedContent::Revert);
        match revert.obstacles.first() {
            Some(obstacle) => Err(not_ready(obstacle.to_string()).hint("revert the commit with git")),
            None => Ok(revert.edits),
        }
    }

    /// The note about the other agents that an edit of content reaches.
    fn shared_note(&self, edit: &ContentEdit) -> Option<String> {
        let mut others = users_of(&self.loaded.desired, &edit.key).concat();
        others.retain(|agent| *agent != self.agent);
        if others.is_empty() {
            return None;
        }
        Some(format!("the edit of {} also reaches {}", edit.key, some_of(&others)))
    }

    fn edited_deployment(&self, edit: &ManualEdit) -> Option<DeploymentFile> {
        if edit.agent.spec()[WORKLOAD] == self.object.spec()[WORKLOAD] {
            return None;
        }
        let key = deployment_of(&self.as_loaded())?;
        let file = self.loaded.desired.objects.get(&key)?.file.clone();
        Some(DeploymentFile { key, file })
    }

    /// The content that a commit edits, and the objects that git lacks after a rollback.
    pub(super) async fn other_objects(
        &mut self,
        clone: &UserClone,
        PlannedCommit { edit, content, .. }: &PlannedCommit,
    ) -> Result<OtherObjects, Failure> {
        let mut others = OtherObjects { deployment: self.edited_deployment(edit), ..OtherObjects::default() };
        if let Some(versions) = content {
            others.content = self.content_edits(clone, versions).await?;
            others.notes.extend(others.content.iter().filter_map(|edit| self.shared_note(edit)));
        }
        if edit.outcome != ManualOutcome::RolledBack {
            return Ok(others);
        }
        let needed = NeededObject::by_rollback(&self.object, &edit.agent, &self.agent.namespace);
        for needed in NeededObject::with_content(needed, &others.content) {
            if needed.is_missing(&self.loaded.desired) {
                self.deepen(clone).await?;
                let found =
                    self.source.lost_objects(&self.loaded, &self.path, &needed).await.map_err(repository_failure)?;
                if !found.is_empty() {
                    others.notes.push(format!("the commit also restores {needed}"));
                }
                others.lost.extend(found);
            }
        }
        Ok(others)
    }

    /// Gets the whole history of a shallow clone. Returns whether there is more of it now.
    async fn deepen(&mut self, clone: &UserClone) -> Result<bool, Failure> {
        let has_more = clone.deepen();
        if has_more {
            let deeper = open(clone.root(), &self.loaded.commit, self.source.options.clone()).await?;
            self.source = deeper.source;
            self.loaded = deeper.loaded;
        }
        Ok(has_more)
    }

    /// The earlier versions of the agent, newest first, up to the first one with a candidate.
    pub(super) async fn earlier_versions(&self) -> Result<Vec<Object>, Failure> {
        if VersionContent::of(&self.as_loaded()).is_some() || adopts_objects(&self.object) {
            return self.earlier_versions_with_content().await.map_err(repository_failure);
        }
        let paths = [self.path.clone()];
        let found = self.source.tree.earlier_versions(&self.loaded.commit, &paths).await.map_err(repository_failure)?;
        let Some(versions) = found.get(&self.path) else {
            let why = format!("the history of {} is not complete", self.path);
            return Err(not_ready(why).hint("run git fetch --unshallow first"));
        };
        let mut earlier = Vec::new();
        for version in versions.iter().skip(1) {
            let contents = read(&self.source, &version.blob).await?;
            // An earlier version of the file may be invalid, or not have the agent.
            let Ok(mut object) = find(&self.path, &contents, &self.agent, self.default_namespace()) else { continue };
            self.source.options.rules.preset.set_default(&mut object);
            let has_candidate = title(&object).is_some();
            earlier.push(object);
            if has_candidate {
                break;
            }
        }
        Ok(earlier)
    }

    /// The same for an agent that an edit of another object changes too, up to the first other
    /// version.
    async fn earlier_versions_with_content(&self) -> Result<Vec<Object>, RepositoryError> {
        let current = Version::of(&self.as_loaded());
        let mut earlier = Vec::new();
        let mut commit = self.loaded.commit.clone();
        while let Some(parent) = last_change(&self.source, &self.agent, &commit).await?.and_then(|change| change.parent)
        {
            let loaded = match self.source.load(&parent).await {
                // The directory of the source came with the agent.
                Err(RepositoryError::NotFound { .. }) => break,
                loaded => loaded?,
            };
            let Some(manifest) = loaded.manifest(&self.agent) else { break };
            earlier.push(Object::clone(&manifest));
            if title(&manifest).is_some() || !Version::of(&manifest).is_same(&current, &self.agent.namespace) {
                break;
            }
            commit = parent;
        }
        self.source.load(&self.loaded.commit).await?;
        Ok(earlier)
    }
}

/// Reads the manifests of a commit in the clone at `root`.
async fn open(root: &Path, commit: &CommitSha, options: SourceOptions) -> Result<LoadedSource, Failure> {
    let checkout = Checkout::find(root).and_then(|clone| clone.at(commit.as_str())).map_err(repository_failure)?;
    LoadedSource::at(Arc::new(checkout), commit, options).await.map_err(repository_failure)
}

async fn read(source: &Source, blob: &BlobId) -> Result<Vec<u8>, Failure> {
    let mut contents = source.tree.read(std::slice::from_ref(blob), u64::MAX).await.map_err(repository_failure)?;
    Ok(contents.pop().flatten().unwrap_or_default().to_vec())
}

fn find(path: &TreePath, contents: &[u8], agent: &AgentKey, default_namespace: &str) -> Result<Object, Failure> {
    let found = find_object(path, contents, &ObjectKey::agent(agent), default_namespace);
    found.map(|found| found.object().clone()).map_err(|blocked| not_ready(blocked.to_string()))
}

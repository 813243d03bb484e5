//! Plans the commit of `serin pack publish`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use crate::cli::common::connect::repository_failure;
use crate::cli::common::loaded_source::LoadedSource;
use crate::cli::common::overlay::load_checkout;
use crate::cli::common::published_packs::PublishedPacks;
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::cli::pack::content::{self, PACK_FILE};
use crate::cli::pack::copied::{CopiedVersion, DirectoryFiles};
use crate::cli::pack::manifests::{ClonedManifests, data};
use crate::cli::pack::request::PublishRequest;
use serin_api::names::ON_EDIT_ANNOTATION;
use serin_base::encoding::{bytes_to_write, decode};
use serin_base::ids::{AgentKey, BlobId, CommitSha, TreePath};
use serin_base::object::{Object, ObjectKey};
use serin_cluster::policy::check_policies;
use serin_controller::settings::SourceOptions;
use serin_git::checkout::Checkout;
use serin_git::{Repository, RepositoryError};
use serin_manifest::decision::publish_pack::{
    AgentChoice, BadAgent, ChosenAgents, ManifestFiles, NewPackVersion, new_version, other_change, set_pack_version,
};
use serin_manifest::load::load_file;
use serin_manifest::{Diagnostic, assemble};

/// The commit of a new version.
#[derive(Debug)]
pub(super) struct PlannedVersion {
    /// Name and version: `support-pack 1.1.0`.
    pub(super) title: String,
    /// The new contents of files.
    pub(super) files: BTreeMap<TreePath, Vec<u8>>,
    /// The contents of these files in git.
    pub(super) before: BTreeMap<TreePath, Vec<u8>>,
    /// The file with the manifest of the version that it is a copy of.
    pub(super) pack_file: TreePath,
    /// The agents whose candidate it becomes.
    pub(super) agents: Vec<AgentKey>,
    /// The agents among `agents` whose manifest does not say which edits are rolled out.
    pub(super) without_on_edit: Vec<AgentKey>,
    /// The files of these agents, without those of the pack. They must not have other changes.
    pub(super) agent_files: BTreeSet<TreePath>,
    /// The PromptPack that it is a copy of, and its ConfigMap. The user may have edited them.
    copied: [ObjectKey; 2],
    /// What the user may not expect.
    pub(super) notes: Vec<String>,
    /// The prompts in the clone that it was made from, with its version.
    sources: BTreeMap<TreePath, Vec<u8>>,
    /// The names of those `sources` that are new in the pack.
    added: BTreeSet<String>,
}

/// Plans a commit on top of `base`, from the files in the clone at `root`.
pub(super) async fn plan(
    request: &PublishRequest,
    root: &Path,
    base: &CommitSha,
    options: SourceOptions,
) -> Result<PlannedVersion, Failure> {
    if options.rules.build.is_some() {
        return plan_in_overlay(request, root, base, &options).await;
    }
    let checkout = Arc::new(Checkout::find(root).map_err(repository_failure)?);
    let now = LoadedSource::at(checkout.clone(), base, options.clone()).await.map_err(repository_failure)?.loaded;
    let manifests = ClonedManifests {
        root: checkout.root(),
        desired: &now.desired,
        policies: &now.policies,
        options: &options,
        overlay: None,
    };
    let in_git = Checkout::find(root).and_then(|clone| clone.at(base.as_str())).map_err(repository_failure)?;
    let in_git: Arc<dyn Repository> = Arc::new(in_git);
    let copied = if content::is_pack(&request.directory) {
        manifests.newest(request)?
    } else {
        let published = PublishedPacks::read(Arc::clone(&in_git), base, options.clone()).await;
        manifests.changed(request, &published.map_err(repository_failure)?).await?
    };
    let mut planned = manifests.plan(request, copied)?;
    let paths = planned.files.keys().chain(planned.sources.keys());
    planned.before = contents(&*in_git, base, paths).await.map_err(repository_failure)?;
    manifests.check_other_changes(&planned)?;
    // A file that gets its published text back also gets its encoding back.
    for (path, text) in &mut planned.files {
        if let Some(before) = planned.before.get(path)
            && decode(before).is_ok_and(|published| published.as_bytes() == *text)
        {
            text.clone_from(before);
        }
    }
    // Commit a new file if the other prompts are in git. Otherwise the next version that a
    // colleague publishes would lack it.
    let is_in_git = planned.sources.keys().any(|path| planned.before.contains_key(path));
    let is_committed = |(path, text): &(TreePath, Vec<u8>)| match planned.before.get(path) {
        Some(before) => before != text,
        None => is_in_git && path.as_str().rsplit('/').next().is_some_and(|name| planned.added.contains(name)),
    };
    planned.files.extend(planned.sources.clone().into_iter().filter(is_committed));
    Ok(planned)
}

/// Like `plan`, for a source that is built. Starts from the commit, because the user may have
/// edited the files of a published version. These files get their contents back.
async fn plan_in_overlay(
    request: &PublishRequest,
    root: &Path,
    base: &CommitSha,
    options: &SourceOptions,
) -> Result<PlannedVersion, Failure> {
    if !content::is_pack(&request.directory) {
        let hint = "name the directory with the prompts, and the overlay with --path";
        return Err(usage("with --build, DIR must have the files of a pack".to_owned()).hint(hint));
    }
    let in_git = || Checkout::find(root).and_then(|clone| clone.at(base.as_str())).map_err(repository_failure);
    let loaded = load_checkout(in_git()?, options)?;
    let (desired, policies, overlay) = (&loaded.desired, &loaded.policies, loaded.overlay.as_ref());
    if let Some(failure) = overlay.and_then(|overlay| overlay.build.failure.as_ref()) {
        return Err(Failure::message(ExitStatus::Findings, failure.render()).hint("--path sets the overlay"));
    }
    let manifests = ClonedManifests { root, desired, policies, options, overlay };
    let mut planned = manifests.plan(request, manifests.newest(request)?)?;
    planned.agent_files = planned.files.keys().cloned().collect();
    planned.before = contents(&in_git()?, base, planned.files.keys()).await.map_err(repository_failure)?;
    for (path, edited) in std::mem::take(&mut planned.sources) {
        if let Some(published) = overlay.and_then(|it| it.build.inputs().get(&path)).filter(|it| ***it != *edited) {
            planned.notes.push(format!("{path} gets its published content back"));
            planned.before.insert(path.clone(), edited);
            planned.files.insert(path, published.to_vec());
        }
    }
    // Any overlay may use this base. The empty path matches the directory of each cluster.
    Ok(PlannedVersion { pack_file: TreePath::new(""), ..planned })
}

/// The contents of files in a commit, as far as it has them.
async fn contents(
    repository: &dyn Repository,
    commit: &CommitSha,
    paths: impl Iterator<Item = &TreePath>,
) -> Result<BTreeMap<TreePath, Vec<u8>>, RepositoryError> {
    let files = repository.snapshot(commit, &TreePath::new("")).await?.files;
    let found: Vec<(&TreePath, BlobId)> = paths.filter_map(|path| Some((path, files.get(path)?.clone()))).collect();
    let blobs: Vec<BlobId> = found.iter().map(|(_, blob)| blob.clone()).collect();
    let texts = repository.read(&blobs, u64::MAX).await?;
    let text = |text: Option<Arc<[u8]>>| text.map(|text| text.to_vec()).unwrap_or_default();
    Ok(found.into_iter().zip(texts).map(|((path, _), found)| (path.clone(), text(found))).collect())
}

impl ClonedManifests<'_> {
    fn plan(&self, request: &PublishRequest, copied: CopiedVersion) -> Result<PlannedVersion, Failure> {
        let CopiedVersion { pack, version: old_version, restored, files, users, mut notes } = copied;
        let directory = files.is_some().then_some(request.directory.as_path());
        let DirectoryFiles { mut content, added, removed } = files.unwrap_or_default();
        let name = pack.text("/spec/packName").unwrap_or_default().to_owned();
        let config_map = self.config_map(&pack)?;
        let kept = data(&config_map).find(|(file, _)| *file == PACK_FILE && !removed.contains(*file));
        let prompts = content.get(PACK_FILE).cloned().or_else(|| kept.map(|(_, text)| text.to_owned()));
        let in_prompts = prompts.as_deref().and_then(|prompts| content::field(prompts, "version").ok()?);
        let version = new_version(self.desired, &pack, &old_version, request.version.as_deref(), in_prompts.as_deref());
        let version = version.map_err(usage)?;
        content.extend(prompts.map(|prompts| (PACK_FILE.to_owned(), set_pack_version(&prompts, &version))));

        let choice = AgentChoice { named: &request.agents, default: users.as_ref(), edits: &request.edits };
        let ChosenAgents { agents, as_edit, notes: about_agents } =
            choice.choose(self.desired, &pack, &version).map_err(|bad| match bad {
                BadAgent::NotFound(why) => not_found(why),
                BadAgent::WithoutSteps(why) => usage(why),
            })?;
        notes.extend(about_agents);
        let sources = self.sources(&request.directory, &content);
        let title = format!("{name} {version}");
        let mut new_config_map = Object::clone(&config_map);
        let (pack, config_map) = (pack.key(), config_map.key());
        let new =
            NewPackVersion { name, version, old_version, pack, config_map, content, restored, agents: agents.clone() };
        new.set_files(&mut new_config_map, &removed);
        self.check_content(&new, &new_config_map, directory)?;
        let files = self.edit(&new, &removed, &as_edit)?;

        let file = |key: &ObjectKey| self.desired.objects[key].file.clone();
        let pack_file = file(&new.pack);
        let pack_files = [&new.pack, &new.config_map].map(file);
        let agent_files = agents.iter().map(|agent| file(&ObjectKey::agent(agent)));
        let agent_files = agent_files.filter(|file| !pack_files.contains(file)).collect();
        let lacks_on_edit = |agent: &&AgentKey| {
            self.desired.objects[&ObjectKey::agent(agent)].object().annotation(ON_EDIT_ANNOTATION).is_none()
        };
        let without_on_edit = agents.iter().filter(lacks_on_edit).cloned().collect();
        let (before, copied) = (BTreeMap::new(), [new.pack, new.config_map]);
        Ok(PlannedVersion {
            title,
            files,
            before,
            pack_file,
            agents,
            without_on_edit,
            agent_files,
            copied,
            notes,
            sources,
            added,
        })
    }

    /// Refuses files in which the user has changed other objects than those of the pack. The commit
    /// would have these changes too.
    fn check_other_changes(&self, planned: &PlannedVersion) -> Result<(), Failure> {
        let is_of_pack = |path: &TreePath| planned.files.contains_key(path) && !planned.agent_files.contains(path);
        for (path, before) in planned.before.iter().filter(|(path, _)| is_of_pack(path)) {
            let now = self.read(path).unwrap_or_default();
            if let Some(other) = other_change(path, [before, &now], &planned.copied, &self.options.rules) {
                let why = format!("{path} has other uncommitted changes, in {other}");
                return Err(Failure::message(ExitStatus::Findings, why).hint("commit or stash them first"));
            }
        }
        Ok(())
    }

    /// The new contents of the manifests.
    fn edit(
        &self,
        new: &NewPackVersion,
        removed: &BTreeSet<String>,
        as_edit: &BTreeSet<AgentKey>,
    ) -> Result<BTreeMap<TreePath, Vec<u8>>, Failure> {
        let failed = |why: String| {
            Failure::message(ExitStatus::Findings, format!("cannot publish {} {}: {why}", new.name, new.version))
        };
        let read = |path: &TreePath| self.read(path);
        let default_namespace = &self.options.rules.default_namespace;
        let mut files =
            ManifestFiles { desired: self.desired, default_namespace, read: &read, edited: BTreeMap::new() };
        let mut in_git = None;
        if let Some(before) = self.overlay {
            let after = before.publish(new, removed, as_edit).map_err(|failure| failed(failure.to_string()))?;
            let built = after.build.texts().filter(|(path, text)| before.build.text(path) != Some(text));
            files.edited = built.map(|(path, text)| (path.clone(), text.to_vec())).collect();
            in_git = Some(after.edits_since(before));
        } else {
            new.edit(removed, as_edit, &mut files).map_err(|blocked| failed(blocked.to_string()))?;
        }
        let mut loaded = Vec::new();
        for (path, text) in &files.edited {
            let file = load_file(path, text, &self.options.rules);
            if let Some(problem) = file.diagnostics().find(|problem| problem.is_error()) {
                return Err(failed(problem.render()));
            }
            loaded.push(file);
        }
        let read = |path: &TreePath| files.edited.get(path).cloned();
        let mut objections = check_policies(self.policies, &assemble(loaded), Some(self.desired), read).into_iter();
        match objections.find(Diagnostic::is_error) {
            Some(denial) => Err(failed(denial.render())),
            None => Ok(in_git.unwrap_or(files.edited)),
        }
    }

    /// The prompts in the clone that the new version was made from.
    fn sources(&self, directory: &Path, content: &BTreeMap<String, String>) -> BTreeMap<TreePath, Vec<u8>> {
        let file = |(name, text): (&String, &String)| {
            let file = directory.join(name).canonicalize().ok()?;
            let path = TreePath::new(file.strip_prefix(self.root).ok()?.to_str()?);
            let contents = bytes_to_write(text.clone(), &self.read(&path)?);
            Some((path, contents))
        };
        content.iter().filter_map(file).collect()
    }
}

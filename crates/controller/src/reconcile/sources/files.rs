//! Reads the manifests of a commit. Only files that have changed since the last commit are read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use parking_lot::Mutex;

use crate::reconcile::sources::LoadedCommit;
use crate::reconcile::sources::file_loader::{Copies, FileLoader};
use crate::reconcile::sources::history::HistoryReader;
use crate::settings::SourceOptions;
use serin_base::commit::SkippedEntry;
use serin_base::ids::{BlobId, CommitSha, TreePath};
use serin_base::object::ObjectKey;
use serin_cluster::policy::{MAX_POLICY_BYTES, Policies, PolicyFile};
use serin_engine::input::freeze::{FREEZE_FILE, Freeze, WRONG_FREEZE_FILES};
use serin_git::{Repository, RepositoryError, Snapshot};
use serin_manifest::{Assembly, Desired, LoadedFile, POLICY_FILE, SourceUsage, is_manifest};
use serin_revert::render::{ManifestTree, Overlay};

/// The largest file `.serin/freeze` that is read.
const MAX_FREEZE_BYTES: u64 = 64 << 10;

/// How many files are read into memory at once: at most 128 MiB.
const READ_BATCH: usize = 32;

/// After how many values a load asks whether its commit is still the newest: about a second.
const VALUES_PER_TIP_CHECK: usize = if cfg!(test) { 500 } else { 2_000_000 };

/// The files of a source.
#[derive(Default)]
pub(super) struct Files {
    /// Locked from a fetch until its commit is loaded.
    fetch_lock: tokio::sync::Mutex<()>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    loaded: Option<Arc<LoadedCommit>>,
    read_files: Arc<ReadFiles>,
    /// The last commit that was too large, with the error.
    refused: Option<(CommitSha, RepositoryError)>,
    /// Counts how often [`Files::start_over`] was called.
    term: u64,
}

/// The files of the last loaded commit. The next load reads only the files that differ.
#[derive(Clone, Default)]
pub(super) struct ReadFiles {
    files: OrdMap<TreePath, BlobId>,
    /// Links and other entries that are not read.
    skipped: BTreeMap<TreePath, SkippedEntry>,
    /// Files that exceeded the limits of the source.
    refused: BTreeSet<TreePath>,
    assembly: Assembly,
}

/// The files that differ between two commits.
pub(super) struct Changed {
    gone: Vec<TreePath>,
    /// New files, changed files, and files that exceeded the limits of the source.
    pub(super) unread: BTreeMap<TreePath, BlobId>,
}

/// The result of reading a commit.
enum ReadCommit {
    Files(Box<ReadFiles>),
    /// Somebody has pushed this commit in the meantime.
    Superseded(CommitSha),
}

/// The right to fetch a source and to load the result. Without it, a slow pass could load an older
/// commit last, and the next sync would revert a newer one.
pub struct FetchGuard<'a> {
    _lock: tokio::sync::MutexGuard<'a, ()>,
    term: u64,
}

impl Files {
    /// The commit that was loaded last.
    pub(super) fn loaded(&self) -> Option<Arc<LoadedCommit>> {
        self.state.lock().loaded.clone()
    }

    /// Waits until no other pass fetches this source.
    pub(super) async fn begin_fetch(&self) -> FetchGuard<'_> {
        let lock = self.fetch_lock.lock().await;
        FetchGuard { _lock: lock, term: self.state.lock().term }
    }

    /// Takes over the files that others have read.
    pub(super) fn reuse(&self, others: &Self) {
        let read_files = Arc::clone(&others.state.lock().read_files);
        self.state.lock().read_files = read_files;
    }

    /// Forgets the loaded commit. The files need not be read again.
    pub(super) fn start_over(&self) {
        let mut state = self.state.lock();
        state.term += 1;
        state.loaded = None;
    }

    /// Loads the manifests of a commit, or of a newer one that is pushed in the meantime.
    pub(super) async fn load(
        &self,
        guard: &FetchGuard<'_>,
        commit: &CommitSha,
        tree: &ManifestTree,
        options: &SourceOptions,
    ) -> Result<Arc<LoadedCommit>, RepositoryError> {
        if let Some(loaded) = self.loaded()
            && loaded.commit == *commit
        {
            return Ok(loaded);
        }
        let before = Arc::clone(&self.state.lock().read_files);
        let (mut commit, mut values_per_tip_check) = (commit.clone(), VALUES_PER_TIP_CHECK);
        let (snapshot, read_files) = loop {
            let snapshot = self.snapshot(&commit, tree).await?;
            match before.updated(&snapshot, tree, values_per_tip_check).await? {
                ReadCommit::Files(files) => break (snapshot, Arc::<ReadFiles>::from(files)),
                // Only once, or a branch with many pushes would never be loaded.
                ReadCommit::Superseded(newer) => (commit, values_per_tip_check) = (newer, usize::MAX),
            }
        };
        let (overlay, repository) = (tree.overlay(&commit).await?, &*tree.repository);
        let desired = read_files.desired(overlay.as_ref());
        let freeze = read_freeze(&commit, repository).await?;
        let known = self.loaded().map(|loaded| Arc::clone(&loaded.policies));
        let policies = read_policies(&commit, repository, &options.policies, known).await?;
        let mut skipped = read_files.assembly.skipped();
        skipped.0.extend(overlay.iter().flat_map(|overlay| overlay.build.remarks.skipped.0.clone()));
        let loaded = Arc::new(LoadedCommit { commit, snapshot, desired, freeze, policies, overlay, skipped });
        let mut state = self.state.lock();
        state.read_files = read_files;
        if state.term == guard.term {
            state.loaded = Some(Arc::clone(&loaded));
        }
        Ok(loaded)
    }

    /// Reads the history of unreadable files, to know the objects that they may contain.
    /// Returns whether there were any to read. A newer commit ends it.
    pub(super) async fn read_history(&self, tree: &ManifestTree) -> Result<bool, RepositoryError> {
        let (loaded, before) = {
            let state = self.state.lock();
            (state.loaded.clone(), Arc::clone(&state.read_files))
        };
        let unreadable = before.assembly.without_history();
        let Some(loaded) = loaded.filter(|_| !unreadable.is_empty()) else { return Ok(false) };
        let found = tree.earlier_versions(&loaded.commit, &unreadable).await?;
        let versions =
            found.iter().flat_map(|(path, versions)| versions.iter().map(move |version| (path, &version.blob)));
        let (copies, usage) = (Copies::among(versions), SourceUsage::default());
        let loader = FileLoader { tree, usage, copies };
        let mut reader = HistoryReader { loader, now: &before, commits: BTreeMap::new() };
        let is_current = |state: &State| state.loaded.as_ref().is_some_and(|now| Arc::ptr_eq(now, &loaded));
        let mut history = BTreeMap::new();
        for path in unreadable {
            if !is_current(&self.state.lock()) {
                return Ok(false);
            }
            let objects = match found.get(&path) {
                Some(versions) => reader.objects_of(&path, versions).await?,
                None => None,
            };
            history.insert(path, objects);
        }
        let mut read_files = ReadFiles::clone(&before);
        read_files.assembly.set_history(history);
        let LoadedCommit { commit, snapshot, freeze, policies, overlay, .. } = &*loaded;
        let desired = read_files.desired(overlay.as_ref());
        let (commit, snapshot, freeze) = (commit.clone(), snapshot.clone(), freeze.clone());
        let with_history = LoadedCommit {
            commit,
            snapshot,
            desired,
            freeze,
            policies: Arc::clone(policies),
            overlay: overlay.clone(),
            skipped: loaded.skipped.clone(),
        };
        let mut state = self.state.lock();
        if !is_current(&state) {
            // The sync of the newer commit reads the history again.
            return Ok(false);
        }
        state.read_files = Arc::new(read_files);
        state.loaded = Some(Arc::new(with_history));
        Ok(true)
    }

    /// Lists the files of a commit with a valid signature. Does not try again if the commit is too
    /// large.
    async fn snapshot(&self, commit: &CommitSha, tree: &ManifestTree) -> Result<Snapshot, RepositoryError> {
        let refused = self.state.lock().refused.clone();
        if let Some((_, error)) = refused.filter(|(refused, _)| refused == commit) {
            return Err(error);
        }
        tree.repository.verify(commit).await?;
        let listed = tree.list(commit).await;
        if let Err(error @ RepositoryError::TooLarge { .. }) = &listed {
            self.state.lock().refused = Some((commit.clone(), error.clone()));
        }
        listed
    }
}

/// Reads `.serin/freeze`.
async fn read_freeze(commit: &CommitSha, repository: &dyn Repository) -> Result<Option<Freeze>, RepositoryError> {
    let Some(file) = repository.blob_at(commit, &TreePath::new(FREEZE_FILE)).await? else {
        for name in WRONG_FREEZE_FILES {
            if repository.blob_at(commit, &TreePath::new(name)).await?.is_some() {
                return Ok(Some(Freeze::invalid(&Freeze::wrong_name(name))));
            }
        }
        return Ok(None);
    };
    let contents = repository.read(&[file], MAX_FREEZE_BYTES).await?.into_iter().flatten().next();
    // A larger file is as invalid as an empty one.
    Ok(Some(Freeze::from_file(contents.as_deref().unwrap_or_default())))
}

/// Reads the policies of a repository, in addition to those `of_settings`. Parses them only if they
/// differ from the `known` ones.
async fn read_policies(
    commit: &CommitSha,
    repository: &dyn Repository,
    of_settings: &Arc<Policies>,
    known: Option<Arc<Policies>>,
) -> Result<Arc<Policies>, RepositoryError> {
    let path = TreePath::new(POLICY_FILE);
    let Some(blob) = repository.blob_at(commit, &path).await? else { return Ok(Arc::clone(of_settings)) };
    let contents = repository.read(&[blob], MAX_POLICY_BYTES).await?.into_iter().flatten().next();
    let contents = contents.ok_or_else(|| RepositoryError::TooLarge {
        address: repository.address(),
        why: format!("{POLICY_FILE} has more than {MAX_POLICY_BYTES} bytes"),
    })?;
    let mut files = of_settings.files().to_vec();
    files.push(PolicyFile::new(path, &contents));
    Ok(match known.filter(|known| known.files() == files) {
        Some(known) => known,
        None => Arc::new(Policies::read(files)),
    })
}

impl ReadFiles {
    /// The files of `snapshot`. Reads those that differ from the ones in `self`.
    async fn updated(
        &self,
        snapshot: &Snapshot,
        tree: &ManifestTree,
        values_per_tip_check: usize,
    ) -> Result<ReadCommit, RepositoryError> {
        let Changed { mut gone, unread } = self.changes_to(&snapshot.files);
        let is_new = |skipped: &BTreeMap<TreePath, SkippedEntry>, path, what| skipped.get(path) != Some(what);
        let gone_links = self.skipped.iter().filter(|(path, what)| is_new(&snapshot.skipped, path, what));
        gone.extend(gone_links.map(|(path, _)| path.clone()));
        let usage = self.assembly.usage_without(&gone.iter().chain(unread.keys()).collect());
        let mut loader = FileLoader { tree, usage, copies: Copies::among(&unread) };
        let (mut read, mut refused, mut values) = (Vec::new(), BTreeSet::new(), 0);
        let unread: Vec<(TreePath, BlobId)> = unread.into_iter().collect();
        // A blob that is refused at one path is not read again for another path.
        let mut refused_blobs = BTreeSet::new();
        for batch in unread.chunks(READ_BATCH) {
            let blobs = batch.iter().map(|(_, blob)| blob).filter(|blob| !refused_blobs.contains(blob));
            let blobs: Vec<BlobId> = blobs.cloned().collect();
            let contents: BTreeMap<&BlobId, _> = blobs.iter().zip(loader.read(&blobs).await?).collect();
            for (path, blob) in batch {
                let Some(file) = contents.get(blob).and_then(|content| loader.parse(path, blob, content.clone()))
                else {
                    refused_blobs.insert(blob);
                    loader.usage.refuse(path);
                    refused.insert(path.clone());
                    continue;
                };
                values += file.cost();
                read.push(file);
                if values >= values_per_tip_check {
                    values = 0;
                    if let Some(newer) = newer_than(&snapshot.commit, &*tree.repository).await? {
                        return Ok(ReadCommit::Superseded(newer));
                    }
                }
            }
        }
        let others = snapshot.skipped.iter().filter(|(path, what)| is_new(&self.skipped, path, what));
        let others = others.filter_map(|(path, what)| LoadedFile::skipped(path, *what));
        read.extend(others.map(|file| loader.usage.add(file)));
        gone.extend(refused.iter().cloned());
        let mut assembly = self.assembly.clone();
        assembly.update(&gone, read, loader.usage.refused());
        let (files, skipped) = (snapshot.files.clone(), snapshot.skipped.clone());
        Ok(ReadCommit::Files(Box::new(Self { files, skipped, refused, assembly })))
    }

    /// The desired state, with diagnostics about files in git.
    fn desired(&self, overlay: Option<&Overlay>) -> Desired {
        let mut desired = self.assembly.desired().clone();
        overlay.iter().for_each(|overlay| overlay.build.explain(&mut desired));
        desired
    }

    /// The objects in the files, valid or not.
    pub(super) fn objects(&self) -> impl Iterator<Item = &ObjectKey> {
        let Desired { objects, invalid, .. } = self.assembly.desired();
        objects.keys().chain(invalid)
    }

    /// The files of another commit that differ from these.
    pub(super) fn changes_to(&self, files: &OrdMap<TreePath, BlobId>) -> Changed {
        let mut changed = Changed { gone: Vec::new(), unread: BTreeMap::new() };
        for item in self.files.diff(files) {
            match item {
                DiffItem::Add(path, blob) | DiffItem::Update { new: (path, blob), .. } if is_manifest(path) => {
                    changed.unread.insert(path.clone(), blob.clone());
                }
                DiffItem::Remove(path, _) => changed.gone.push(path.clone()),
                DiffItem::Add(..) | DiffItem::Update { .. } => {}
            }
        }
        for path in &self.refused {
            if let Some(blob) = files.get(path) {
                changed.unread.insert(path.clone(), blob.clone());
            }
        }
        changed
    }
}

/// The tip, if it was pushed after `commit`. A git server that lags behind may answer with an older
/// commit.
async fn newer_than(commit: &CommitSha, repository: &dyn Repository) -> Result<Option<CommitSha>, RepositoryError> {
    // The fetched commit can be loaded without the server.
    let Ok(tip) = repository.fetch().await else { return Ok(None) };
    let is_older = tip == *commit || repository.contains(commit, &tip).await?;
    Ok((!is_older).then_some(tip))
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use serin_git::simulated::{GitCall, GitFault};

    use super::*;
    use crate::simulation::Simulation;

    #[test]
    fn a_newer_commit_ends_the_load_of_an_older_one() {
        let test = Simulation::new(jiff::Timestamp::UNIX_EPOCH, vec![SourceOptions::unrestricted("main", "")]);
        let source = test.controller.sources.iter().next().unwrap();
        let (person, branch) = (test.repository.person("A Person"), test.branch.clone());
        // Enough values for a check of the tip.
        for number in 0..VALUES_PER_TIP_CHECK / 4 {
            let manifest =
                format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: c{number}, namespace: prod}}}}");
            person.write(&branch, &format!("{number}.yaml"), &manifest);
        }
        let old = source.repository.fetch().now_or_never().unwrap().unwrap();
        let mut newer = None;
        test.repository.inject_faults(move |call| {
            if matches!(call, GitCall::Read) && newer.is_none() {
                newer = Some(person.commit(&branch, [].into(), "newer"));
            }
            GitFault::None
        });
        let loaded = source.load(&old).now_or_never().unwrap().unwrap();
        assert_ne!(loaded.commit, old);
        assert_eq!(Some(loaded.commit.clone()), test.repository.tip(&test.branch));
    }
}

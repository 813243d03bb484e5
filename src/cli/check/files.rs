//! Loads the manifests that `serin check` checks: files, or the output of a build.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::cli::check::before::{commit_before, manifests_before};
use crate::cli::check::{is_stdin, unreadable};
use crate::cli::common::connect::repository_failure;
use crate::cli::common::overlay::load_checkout;
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use serin_base::ids::TreePath;
use serin_controller::reconcile::sources::LoadedCommit;
use serin_controller::settings::SourceOptions;
use serin_git::IgnoreFiles;
use serin_git::checkout::Checkout;
use serin_git::working_tree::{WorkingTree, WorkingTreeFiles, read_file};
use serin_manifest::{Assembly, Desired, LoadedFile, SourceUsage, is_manifest};

/// The name of stdin in reports, and its path.
const STDIN: (&str, &str) = ("<stdin>", "/dev/stdin");

#[derive(Default)]
pub(super) struct CheckedFiles {
    pub(super) desired: Desired,
    /// The manifests before the change.
    pub(super) before: Desired,
    /// Notes about skipped objects and the build.
    pub(super) notes: Vec<String>,
    /// The number of files.
    pub(super) count: usize,
    pub(super) built: Option<Arc<LoadedCommit>>,
    places: BTreeMap<TreePath, PathBuf>,
    stdin: Option<Vec<u8>>,
    /// The size limit of a file.
    limit: usize,
}

impl CheckedFiles {
    pub(super) fn plain(tree: &WorkingTree, paths: &[PathBuf], options: &SourceOptions) -> Result<Self, Failure> {
        let (root, rules) = (tree.root().join(options.root.as_str()), &options.rules);
        let mut found = WorkingTreeFiles::default();
        for path in paths.iter().filter(|path| !is_stdin(path)) {
            tree.list(path, &mut found).map_err(unreadable)?;
            // Ignore files above a directory apply to it. A file that the user names is checked
            // anyway.
            let directory = path.canonicalize().ok().filter(|path| path.is_dir()).unwrap_or_default();
            let parents = directory.ancestors().skip(1).take_while(|parent| parent.starts_with(&root));
            for ignore_file in parents.map(|parent| parent.join(IgnoreFiles::NAME)).filter(|file| file.is_file()) {
                tree.list(&ignore_file, &mut found).map_err(unreadable)?;
            }
        }
        let read_place = |place: &Path| read_file(place, rules.max_file_bytes).map_err(unreadable);
        let mut ignored = IgnoreFiles::default();
        for (path, place) in found.files.iter().filter(|(path, _)| IgnoreFiles::is_ignore_file(path)) {
            let added = ignored.add(path, read_place(place)?.as_deref());
            added.map_err(|why| Failure::message(ExitStatus::Findings, why))?;
        }
        found.files.retain(|path, _| is_manifest(path) && !ignored.ignores(path));
        found.skipped.retain(|path, _| !ignored.ignores(path));
        let stdin_path = TreePath::new(STDIN.0);
        // Stdin can be read only once.
        let stdin = if paths.iter().any(|path| is_stdin(path)) { Some(read_place(Path::new(STDIN.1))?) } else { None };
        if stdin.as_ref().is_some_and(|input| input.as_ref().is_some_and(|bytes| bytes.trim_ascii().is_empty())) {
            return Err(not_found("no manifests found: stdin is empty"));
        }
        let read = |path: &TreePath| match (found.files.get(path), &stdin) {
            (Some(place), _) => read_place(place),
            (None, stdin) => Ok(stdin.clone().flatten()),
        };
        let mut usage = SourceUsage::default();
        let mut files = Vec::new();
        for path in found.files.keys().chain(stdin.as_ref().map(|_| &stdin_path)) {
            let file = match read(path)? {
                Some(bytes) if !usage.allows_contents(&bytes) => {
                    usage.refuse(path);
                    continue;
                }
                Some(bytes) => usage.load(path, &bytes, rules),
                None => LoadedFile::too_large(path, rules.max_file_bytes),
            };
            files.push(usage.add(file));
        }
        let links = found.skipped.iter().filter_map(|(path, what)| LoadedFile::skipped(path, *what));
        files.extend(links.map(|file| usage.add(file)));
        files.extend(usage.refused());
        if files.is_empty() {
            let paths: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
            let message =
                format!("no manifests found in {}\n  hint: their names end in .yaml, .yml or .json", paths.join(", "));
            return Err(not_found(message));
        }
        let mut assembly = Assembly::default();
        assembly.update(&[], files, None);
        let (desired, notes) = (assembly.desired().clone(), Vec::from_iter(assembly.skipped().note()));
        let before = manifests_before(tree.root(), &desired, options).unwrap_or_default();
        let count = found.files.len() + usize::from(stdin.is_some());
        Ok(Self {
            desired,
            before,
            notes,
            count,
            built: None,
            places: found.files,
            stdin: stdin.flatten(),
            limit: rules.max_file_bytes,
        })
    }

    pub(super) fn built(tree: &WorkingTree, paths: &[PathBuf], options: &SourceOptions) -> Result<Self, Failure> {
        let [directory] = paths else { return Err(one_directory()) };
        if is_stdin(directory) || directory.is_file() {
            return Err(one_directory());
        }
        // Git removes the directory of the source together with its last file.
        let is_removed = !directory.exists() && *directory == tree.root().join(options.root.as_str());
        // Without a repository, the base may be anywhere below the current directory.
        let own = Checkout::find(if is_removed { tree.root() } else { directory }).map_err(repository_failure)?;
        let is_below = !own.is_clone() && own.root().starts_with(tree.root());
        let find = || Checkout::find(if is_below { tree.root() } else { own.root() });
        let checkout = find().map_err(repository_failure)?;
        let mut options = options.clone();
        if !is_removed {
            options.root = TreePath::new(checkout.path_of(directory).unwrap_or_default());
        }
        let earlier = commit_before(&checkout, &options).and_then(|commit| find().ok()?.at(commit.as_str()).ok());
        let loaded = load_checkout(checkout, &options)?;
        let before = earlier.and_then(|earlier| load_checkout(earlier, &options).ok());
        let changes = before.iter().flat_map(|before| loaded.skipped_changes(before));
        Ok(Self {
            notes: loaded.skipped.note().into_iter().chain(changes).chain(loaded.schema_note()).collect(),
            desired: loaded.desired.clone(),
            before: before.map(|before| before.desired.clone()).unwrap_or_default(),
            count: loaded.overlay.as_ref().map_or(0, |overlay| overlay.build.inputs().len()),
            built: Some(loaded),
            ..Self::default()
        })
    }

    /// The contents of a file that a manifest names.
    pub(super) fn read(&self, path: &TreePath) -> Option<Vec<u8>> {
        match (self.built.as_ref().and_then(|loaded| loaded.overlay.as_ref()), self.places.get(path)) {
            (Some(overlay), _) => overlay.build.text(path).map(|text| text.to_vec()),
            (None, Some(place)) => read_file(place, self.limit).ok().flatten(),
            (None, None) => self.stdin.clone(),
        }
    }
}

fn one_directory() -> Failure {
    usage("with --build, PATH must be the directory of one overlay")
}

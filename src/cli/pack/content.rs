//! The content of a prompt pack in a directory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ignore::WalkBuilder;
use serde_json::Value;

use crate::cli::exit::{ExitStatus, Failure};
pub(super) use serin_api::prompt_pack::PACK_FILE;
use serin_base::encoding::{decode, decode_lossy};
use serin_base::ids::TreePath;
use serin_manifest::{is_config_map_key, is_manifest};

/// The API server refuses a ConfigMap whose files have more bytes.
const MAX_PACK_BYTES: u64 = 1 << 20;

/// The texts of files, by name.
pub(super) type PackFiles = BTreeMap<String, String>;

/// Whether a directory has the files of a pack: a `pack.json`, or other files and no manifests.
pub(super) fn is_pack(directory: &Path) -> bool {
    let has_files = || entries(directory).any(|entry| entry.is_ok_and(|entry| !entry.path().is_dir()));
    directory.join(PACK_FILE).is_file() || has_files() && !has_manifests(directory)
}

/// Whether there are manifests in a directory or below it. They need not be valid.
pub(super) fn has_manifests(directory: &Path) -> bool {
    let files = WalkBuilder::new(directory).standard_filters(false).hidden(true).build().flatten();
    files.filter(|file| is_manifest(&TreePath::new(file.file_name().to_string_lossy()))).any(|file| {
        let text = file.path().is_file().then(|| std::fs::read(file.path()).ok()).flatten();
        text.is_some_and(|text| decode_lossy(&text).contains("apiVersion"))
    })
}

/// What a directory contains, without hidden files and those that git ignores.
fn entries(directory: &Path) -> impl Iterator<Item = Result<ignore::DirEntry, ignore::Error>> {
    let walk = WalkBuilder::new(directory).max_depth(Some(1)).ignore(false).sort_by_file_name(Ord::cmp).build();
    walk.filter(|entry| !entry.as_ref().is_ok_and(|entry| entry.depth() == 0))
}

/// The names of the files of a pack that is the whole directory.
pub(super) fn list(directory: &Path, notes: &mut Vec<String>) -> Result<BTreeSet<String>, Failure> {
    let mut names = BTreeSet::new();
    for entry in entries(directory) {
        let entry = entry.map_err(|error| invalid(format!("cannot read {}: {error}", directory.display())))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type().is_some_and(|kind| kind.is_dir()) {
            notes.push(format!("{name}/ is left out: a ConfigMap has no directories"));
        } else if is_config_map_key(&name) {
            names.insert(name);
        } else {
            let why = format!("invalid file name {name:?}: must consist of alphanumeric characters, '-', '_' or '.'");
            return Err(invalid(why).hint("each file becomes a key of a ConfigMap; rename it, or add it to .gitignore"));
        }
    }
    Ok(names)
}

/// Reads these files, as far as the directory has them.
pub(super) fn read<'a>(directory: &Path, files: impl IntoIterator<Item = &'a str>) -> Result<PackFiles, Failure> {
    let mut content = PackFiles::new();
    for file in files {
        let path = directory.join(file);
        if path.is_symlink() {
            // The target may be a private file, which would be pushed.
            return Err(invalid(format!("{} is a symbolic link", path.display())).hint("replace it with the file"));
        }
        if path.is_file() {
            let unreadable = |error| invalid(format!("cannot read {}: {error}", path.display()));
            check_size(&path.display().to_string(), path.metadata().map_err(unreadable)?.len())?;
            let bytes = std::fs::read(&path).map_err(unreadable)?;
            let text = decode(&bytes).ok().filter(|text| !text.contains('\0')).ok_or_else(|| {
                let hint = "save it as UTF-8, or move it out of the directory";
                invalid(format!("{} is not UTF-8 text", path.display())).hint(hint)
            })?;
            content.insert(file.to_owned(), text.into_owned());
        }
    }
    Ok(content)
}

/// Refuses a file or a pack that does not fit into a ConfigMap.
pub(super) fn check_size(what: &str, bytes: u64) -> Result<(), Failure> {
    if bytes <= MAX_PACK_BYTES {
        return Ok(());
    }
    let why = format!("{what} has {bytes} bytes, but a ConfigMap can have at most {MAX_PACK_BYTES} (1 MiB)");
    Err(invalid(why).hint("put large files into the image of the agent, or into a volume"))
}

/// A string in the top level of a `pack.json`, such as `id` or `version`.
pub(super) fn field(pack: &str, name: &str) -> Result<Option<String>, Failure> {
    let pack: Value =
        serde_json::from_str(pack).map_err(|error| invalid(format!("{PACK_FILE} is invalid: {error}")))?;
    Ok(pack.get(name).and_then(Value::as_str).map(str::to_owned))
}

fn invalid(why: String) -> Failure {
    Failure::message(ExitStatus::Findings, why)
}

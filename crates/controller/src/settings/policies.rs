//! The policies that the settings name. They are part of the settings, so the daemon notices when
//! they change.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::given::GivenSettings;
use super::parse::{Invalid, Parsed};
use super::print::yaml_string;
use super::problem::SettingProblem;
use super::resolve::Resolver;
use serin_base::ids::TreePath;
use serin_cluster::policy::{Policies, PolicyFile};
use serin_manifest::is_manifest;

const KEY: &str = "policies";

/// Reads the policies. Errors in them are errors in the settings.
pub(super) fn resolve_policies(resolver: &mut Resolver<'_>, given: &GivenSettings) -> Vec<PolicyFile> {
    let (paths, mut files) = (given.all(KEY), Vec::new());
    let Some(last) = paths.last() else { return files };
    for value in paths {
        let path = resolver.base(&value.origin).join(&value.text);
        files.extend(resolver.parse(KEY, value, |_| read(&path)).unwrap_or_default());
    }
    let items: Vec<String> = paths.iter().map(|value| yaml_string(&value.text)).collect();
    resolver.note(KEY, format!("[{}]", items.join(", ")), &last.origin);
    for problem in Policies::read(files.clone()).problems() {
        if problem.is_error() {
            resolver.problems.push(SettingProblem::new(&last.origin, problem.to_string()));
        } else {
            resolver.warnings.push(problem.to_string());
        }
    }
    files
}

/// The file at `path`, or the files in that directory, as `kubectl apply -f` reads them.
fn read(path: &Path) -> Parsed<Vec<PolicyFile>> {
    let read = || -> io::Result<Vec<PolicyFile>> {
        let mut files: Vec<PathBuf> = vec![path.to_path_buf()];
        if path.is_dir() {
            files = fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?;
            files.retain(|file| {
                file.is_file() && file.file_name().is_some_and(|name| is_manifest(&tree_path(name.as_ref())))
            });
            files.sort();
        }
        files
            .iter()
            .map(|file| {
                Ok(PolicyFile::new(
                    tree_path(file),
                    &serin_io::files::read(file, serin_manifest::DEFAULT_MAX_FILE_BYTES)?,
                ))
            })
            .collect()
    };
    match read() {
        Ok(files) if files.is_empty() => Err(Invalid::new("the directory has no files with policies")),
        Ok(files) => Ok(files),
        Err(error) => Err(Invalid::hint(error.to_string(), "set --policies to a copy of them")),
    }
}

fn tree_path(path: &Path) -> TreePath {
    TreePath::new(path.to_string_lossy())
}

//! Finds out how a repository has its Deployment, and where the files of Serin go.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::bytes::Regex;

use crate::ids::TreePath;
use crate::manifest::is_manifest;
use crate::render::{CHART_FILE, KUSTOMIZATION_FILES};

/// The directory of the source, beside a chart or a kustomization.
pub(super) const OWN_DIRECTORY: &str = "serin";

static DEPLOYMENT: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"(?m)(^|[ {,])"?kind"?: *["']?Deployment\b"#).expect("a valid pattern"));

/// What makes the manifests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Packaging {
    Chart,
    Kustomization,
    Plain,
}

/// The directories among `files` that have the first packaging that occurs. A chart inside another
/// one is its dependency. If `named` has a chart or a kustomization itself, it is the only result.
pub(super) fn candidates(
    files: &[&TreePath],
    named: &str,
    read: impl Fn(&TreePath) -> Vec<u8>,
) -> Option<(Packaging, Vec<String>)> {
    let directories = |is_mark: &dyn Fn(&TreePath, &str) -> bool| {
        let marks = files.iter().map(|path| (path, path.as_str().rsplit_once('/').unwrap_or(("", path.as_str()))));
        BTreeSet::from_iter(marks.filter(|(path, (_, name))| is_mark(path, name)).map(|(_, (directory, _))| directory))
    };
    let charts = directories(&|_, name| name == CHART_FILE);
    let is_dependency = |it: &&str| charts.iter().any(|outer| it.starts_with(&below(outer, "charts/")));
    let found = [
        (Packaging::Chart, charts.iter().copied().filter(|it| !is_dependency(it)).collect()),
        (Packaging::Kustomization, directories(&|_, name| KUSTOMIZATION_FILES.contains(&name))),
    ];
    if let Some((packaging, _)) = found.iter().find(|(_, all)| all.contains(named)) {
        return Some((*packaging, vec![named.to_owned()]));
    }
    let plain = || (Packaging::Plain, directories(&|path, _| is_manifest(path) && DEPLOYMENT.is_match(&read(path))));
    let (packaging, all) = found.into_iter().find(|(_, all)| !all.is_empty()).unwrap_or_else(plain);
    (!all.is_empty()).then(|| (packaging, all.into_iter().map(str::to_owned).collect()))
}

/// The path of `name` in a directory. The root of the repository is empty.
pub(super) fn below(directory: &str, name: &str) -> String {
    if directory.is_empty() { name.to_owned() } else { format!("{directory}/{name}") }
}

/// The path from [`OWN_DIRECTORY`] to a path in the repository.
pub(super) fn from_own_directory(path: &str) -> String {
    below("..", path).trim_end_matches('/').to_owned()
}

//! What the path of a file says about its role.

use super::edits::file_name;
use crate::ids::TreePath;
use crate::text::names_prompt;

/// Directories whose files usually reach no cluster.
const DEVELOPMENT_DIRECTORIES: [&str; 9] =
    [".devcontainer", ".github", "doc", "docs", "example", "examples", "scripts", "test", "tests"];

/// Whether its name shows that no tool deploys it.
pub(super) fn is_never_deployed(file: &TreePath) -> bool {
    let name = file_name(file);
    let is_page = [".adoc", ".md", ".mdx", ".rst"].iter().any(|end| name.ends_with(end));
    is_page && !names_prompt(file.as_str())
        || [".example", ".gitignore", ".sample", "-lock.yaml"].iter().any(|end| name.ends_with(end))
        || ["compose.", "docker-compose"].iter().any(|start| name.starts_with(start))
}

/// Whether a file outside of `revertPaths` can be part of a release.
pub(super) fn may_be_deployed(file: &TreePath) -> bool {
    let is_for_development = file.as_str().split('/').any(|part| DEVELOPMENT_DIRECTORIES.contains(&part));
    !is_never_deployed(file) && (!is_for_development || names_prompt(file.as_str()))
}

/// Whether a file outside of `revertPaths` can define a name that the app uses.
pub(crate) fn may_define_names(file: &TreePath) -> bool {
    may_be_deployed(file) && [".gotmpl", ".yaml", ".yml"].iter().any(|end| file.as_str().ends_with(end))
}

/// If this directory is a chart, the `file` is one of its tests. It ends in a slash, or is empty.
pub(crate) fn tested_chart(file: &TreePath) -> Option<&str> {
    let path = format!("/{file}");
    let start = ["/templates/tests/", "/tests/", "/ci/"].iter().find_map(|tests| path.rfind(tests))?;
    Some(&file.as_str()[..start])
}

/// The directory of the chart for which `helm dependency update` writes this `file`.
pub(super) fn locked_chart(file: &TreePath) -> Option<&str> {
    let name = file_name(file);
    let directory = file.as_str().strip_suffix(name)?;
    match name {
        "Chart.lock" | "requirements.lock" => Some(directory),
        _ if name.ends_with(".tgz") => directory.strip_suffix("charts/"),
        _ => None,
    }
}

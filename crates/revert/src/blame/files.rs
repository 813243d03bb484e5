//! What the path of a file says about its role.

use super::edits::file_name;
use super::overrides::is_override_file;
use serin_base::ids::TreePath;
use serin_base::text::names_prompt;

/// Directories whose files usually reach no cluster.
const DEVELOPMENT_DIRECTORIES: [&str; 7] = [".devcontainer", "doc", "docs", "example", "examples", "scripts", "tests"];

/// Files that a tool can render or apply, even if no chart or kustomization names them.
const SOURCE_ENDINGS: [&str; 7] = [".cue", ".gotmpl", ".jsonnet", ".libsonnet", ".tpl", ".yaml", ".yml"];

/// The same within `revertPaths`. Elsewhere, most of them belong to source code or infrastructure.
const OWN_SOURCE_ENDINGS: [&str; 6] = [".hcl", ".json", ".sql", ".tf", ".tfvars", ".tgz"];

/// Whether its name shows that no tool deploys it.
pub(super) fn is_never_deployed(file: &TreePath) -> bool {
    let name = file_name(file);
    let is_page = [".adoc", ".md", ".mdx", ".rst"].iter().any(|end| name.ends_with(end));
    is_page && !names_prompt(file.as_str())
        || [".example", ".gitignore", ".sample", "-lock.yaml"].iter().any(|end| name.ends_with(end))
        || ["compose.", "devspace.", "docker-compose", "skaffold."].iter().any(|start| name.starts_with(start))
        || file.as_str().starts_with(".github/")
}

pub(super) fn is_source(file: &TreePath) -> bool {
    let name = file_name(file);
    is_override_file(file) || !name.starts_with('.') && SOURCE_ENDINGS.iter().any(|end| name.ends_with(end))
}

/// [`is_source`] for a file in a directory that is known to be deployed.
pub(super) fn is_own_source(file: &TreePath) -> bool {
    let path = file.as_str();
    is_source(file) || names_prompt(path) || OWN_SOURCE_ENDINGS.iter().any(|end| path.ends_with(end))
}

/// Whether a file outside of `revertPaths` can be part of a release.
pub(super) fn may_be_deployed(file: &TreePath) -> bool {
    let is_for_development = file.as_str().split('/').any(|part| DEVELOPMENT_DIRECTORIES.contains(&part));
    !is_never_deployed(file) && (!is_for_development || names_prompt(file.as_str()))
}

/// Whether a file outside of `revertPaths` can define a name that the app uses.
pub fn may_define_names(file: &TreePath) -> bool {
    may_be_deployed(file) && [".gotmpl", ".yaml", ".yml"].iter().any(|end| file.as_str().ends_with(end))
}

/// If this directory is a chart, the `file` is one of its tests. It ends in a slash, or is empty.
pub(super) fn tested_chart(file: &TreePath) -> Option<&str> {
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

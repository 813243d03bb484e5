//! `build: helm`: a chart, and plain manifests beside it.
//!
//! | File | Contents |
//! |---|---|
//! | `files` | which files of a commit are the chart, its values and plain manifests |
//! | `links` | follows symbolic links |
//! | `render` | runs `helm template` |
//! | `documents` | skips rendered objects, and refuses those that only work in a Helm release |

mod documents;
mod files;
mod links;
mod render;

use std::collections::BTreeSet;

use super::inputs::{is_below, join, relative};
use super::output::{Build, DIRECTORY};
use serin_base::ids::TreePath;
use serin_manifest::rules::Rules;
use serin_manifest::{ChartSettings, CheckRule, Diagnostic, Position, is_manifest, kind_name};

pub const CHART_FILE: &str = "Chart.yaml";

/// Helm begins each document with this, and the path of its template.
const SOURCE_COMMENT: &str = "# Source: ";

/// A chart in one commit.
#[derive(Debug)]
pub(super) struct Chart {
    settings: ChartSettings,
    rules: Rules,
    directory: TreePath,
    /// The directory of the source, if it is inside that of the chart.
    inner_source: Option<TreePath>,
    /// The chart's own `values.yaml`, and then the files of the settings.
    values: Vec<TreePath>,
    links: links::ChartLinks,
    /// The files that are read only because a link leads to them.
    only_linked: BTreeSet<TreePath>,
}

impl Chart {
    /// Its `Chart.yaml`.
    pub(super) fn file(&self) -> TreePath {
        join(&self.directory, CHART_FILE)
    }

    /// Whether a file is a manifest beside the chart.
    pub(super) fn is_plain(&self, path: &TreePath) -> bool {
        let is_built = path.as_str().split('/').any(|part| part == DIRECTORY);
        let is_beside = self.inner_source.as_ref().map_or(!is_below(path, &self.directory), |it| is_below(path, it));
        is_manifest(path) && !is_built && is_beside && !self.values.contains(path) && !self.only_linked.contains(path)
    }

    /// Whether Helm reads a file as YAML, so that its keys can be restored one by one.
    pub(super) fn has_keys(&self, path: &TreePath) -> bool {
        self.values.contains(path) || *path == self.file()
    }

    /// Whether a file is one that templates read with `.Files`, such as a prompt.
    pub(super) fn is_content(&self, path: &TreePath) -> bool {
        relative(path, &self.directory)
            .is_some_and(|path| !path.starts_with("templates/") && !path.starts_with("charts/"))
    }

    pub(super) fn is_link(&self, path: &TreePath) -> bool {
        self.links.files.contains_key(path)
    }

    /// The template that has made a rendered document. `Chart.yaml` for one of a packed dependency.
    fn template_of(&self, document: &str, is_known: impl Fn(&TreePath) -> bool) -> TreePath {
        let source = document.lines().next().and_then(|line| line.strip_prefix(SOURCE_COMMENT)?.split_once('/'));
        source.map(|(_, path)| join(&self.directory, path)).filter(is_known).unwrap_or_else(|| self.file())
    }

    /// Moves a diagnostic about a rendered object to its template, which has other lines.
    pub(super) fn locate(&self, build: &Build, diagnostic: Diagnostic) -> Diagnostic {
        let Some(text) = build.text(&diagnostic.file).filter(|_| !self.is_plain(&diagnostic.file)) else {
            return diagnostic;
        };
        let file = self.template_of(&String::from_utf8_lossy(text), |path| build.inputs().contains_key(path));
        let refused = diagnostic.object.as_ref().filter(|_| diagnostic.field == "kind" && diagnostic.is_error());
        let hint = refused.map(|key| {
            let kinds = BTreeSet::from_iter(self.settings.skip_kinds.iter().cloned().chain([kind_name(&key.kind)]));
            let skip = format!(
                "to leave it to another tool, add --helm-skip-kind {}, or `helm.skipKinds`",
                Vec::from_iter(kinds).join(",")
            );
            let allow = diagnostic.hint.as_ref().filter(|_| diagnostic.rule == CheckRule::NotGranted);
            allow.map_or_else(|| skip.clone(), |allow| format!("{skip}; or {allow}"))
        });
        Diagnostic {
            file,
            position: Position::START,
            snippet: None,
            hint: hint.or_else(|| diagnostic.hint.clone()),
            ..diagnostic
        }
    }
}

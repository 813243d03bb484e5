//! Follows the symbolic links in a chart, as Helm does, but only within the repository.

use std::collections::BTreeMap;

use super::Chart;
use crate::render::inputs::{BuildInputs, Walk, WalkEnd, directory_of, is_below, join, relative, resolve};
use serin_base::commit::SkippedEntry;
use serin_base::ids::TreePath;
use serin_manifest::{Diagnostic, Position};

/// How many links a chart may have. This also ends a loop.
const MAX_LINKS: usize = 200;

#[derive(Debug, Default)]
pub(super) struct ChartLinks {
    /// By its path in the chart, each file that a link leads to.
    pub(super) files: BTreeMap<TreePath, TreePath>,
    /// Submodules, and links that lead to no file of the repository.
    unresolved: Vec<TreePath>,
}

impl Walk<'_> {
    /// Lists the files behind the `skipped` entries of a chart.
    pub(super) async fn resolve_links(
        &mut self,
        skipped: BTreeMap<TreePath, SkippedEntry>,
    ) -> Result<ChartLinks, WalkEnd> {
        let mut next = Vec::from_iter(skipped.into_iter().map(|(path, entry)| (path.clone(), path, entry)));
        let (mut links, mut followed) = (ChartLinks::default(), 0);
        while let Some((place, link, entry)) = next.pop() {
            followed += 1;
            let is_link =
                matches!(entry, SkippedEntry::Symlink | SkippedEntry::DirectorySymlink) && followed <= MAX_LINKS;
            let target = if is_link { self.repository.link_target(self.commit, &link).await? } else { None };
            let Some(target) =
                target.and_then(|it| resolve(&directory_of(&link), &it)).filter(|it| !is_below(&link, it))
            else {
                links.unresolved.push(place);
                continue;
            };
            // Only the listing of its directory tells whether the target is another link.
            let directory = if entry == SkippedEntry::Symlink { directory_of(&target) } else { target.clone() };
            let snapshot = self.repository.snapshot(self.commit, &directory).await?;
            let in_chart = |path: &TreePath| {
                (*path == target).then(|| place.clone()).or_else(|| Some(join(&place, relative(path, &target)?)))
            };
            links.files.extend(snapshot.files.keys().filter_map(|path| Some((in_chart(path)?, path.clone()))));
            next.extend(snapshot.skipped.into_iter().filter_map(|(path, entry)| Some((in_chart(&path)?, path, entry))));
            self.listed.extend(snapshot.files);
        }
        Ok(links)
    }
}

impl Chart {
    /// The files that Helm gets: a copy stands in for each link.
    pub(super) fn with_linked_files(&self, inputs: &BuildInputs) -> Result<BuildInputs, Box<Diagnostic>> {
        let mut all = inputs.clone();
        all.files.extend(
            self.links
                .files
                .iter()
                .filter_map(|(link, target)| Some((link.clone(), inputs.files.get(target)?.clone()))),
        );
        all.check_size()?;
        // `.Files.Get` of a missing file is empty, so Helm would not fail.
        let reads_files = || all.files.values().any(|text| String::from_utf8_lossy(text).contains(".Files"));
        let is_needed = |path: &&TreePath| {
            let first = relative(path, &self.directory).and_then(|path| path.split('/').next());
            matches!(first, Some("templates" | "charts" | "values.yaml")) || reads_files()
        };
        let Some(path) = self.links.unresolved.iter().find(is_needed) else { return Ok(all) };
        let why =
            format!("Serin reads no submodule, and follows at most {MAX_LINKS} symbolic links, within the repository");
        Err(Diagnostic::of_file(path, Position::START, why).hint("commit the files instead").into())
    }
}

//! Which files of a commit are the chart, its values and plain manifests.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::links::ChartLinks;
use super::{CHART_FILE, Chart};
use crate::render::inputs::{Walk, WalkEnd, directory_of, is_below, join, resolve};
use serin_base::ids::TreePath;
use serin_base::text::some_of;
use serin_git::{IgnoreFiles, RepositoryError};
use serin_manifest::rules::Rules;
use serin_manifest::{ChartSettings, Diagnostic, Position};

impl Walk<'_> {
    /// Reads the chart with its vendored dependencies, its values, and the manifests beside it.
    pub(in crate::render) async fn read_chart(
        &mut self,
        settings: &ChartSettings,
        rules: &Rules,
    ) -> Result<(), WalkEnd> {
        let root = self.inputs.root.clone();
        let why = format!("the path leaves the repository, because it is relative to the source directory ./{root}");
        let in_repository = |path: &String| resolve(&root, path).ok_or_else(|| refusal(&TreePath::new(path), &why));
        let directory = settings.chart.as_ref().map_or_else(|| self.only_chart(), in_repository)?;
        let more = settings.values_files.iter().map(in_repository).collect::<Result<Vec<_>, _>>()?;
        let values = [vec![join(&directory, "values.yaml")], more].concat();
        let inner_source = Some(root.clone()).filter(|root| *root != directory && is_below(root, &directory));
        let mut links = ChartLinks::default();
        match self.repository.snapshot(self.commit, &directory).await {
            Ok(snapshot) => {
                self.listed.extend(snapshot.files);
                links = self.resolve_links(snapshot.skipped).await?;
            }
            Err(RepositoryError::NotFound { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        let beside = IgnoreFiles::apply(self.repository, self.repository.snapshot(self.commit, &root).await?).await?;
        let only_linked = links.files.values().filter(|path| !beside.files.contains_key(*path)).cloned().collect();
        let chart = Arc::new(Chart {
            settings: settings.clone(),
            rules: rules.clone(),
            directory,
            inner_source,
            values,
            links,
            only_linked,
        });
        self.inputs.chart = Some(Arc::clone(&chart));

        let plain = beside.files.keys().filter(|path| chart.is_plain(path));
        let mut needed = BTreeSet::from_iter(plain.chain(chart.links.files.values()).cloned());
        for path in [chart.file()].iter().chain(&chart.values[1..]).filter(|path| !chart.links.files.contains_key(path))
        {
            let blob =
                self.repository.blob_at(self.commit, path).await?.ok_or_else(|| refusal(path, "file not found"))?;
            self.listed.insert(path.clone(), blob);
            needed.insert(path.clone());
        }
        needed.extend(self.listed.keys().filter(|path| is_below(path, &chart.directory)).cloned());
        self.read(&needed).await
    }

    /// The directory of the only chart in the source that is no dependency of another.
    fn only_chart(&self) -> Result<TreePath, WalkEnd> {
        let files = self.listed.keys().filter(|path| path.as_str().rsplit('/').next() == Some(CHART_FILE));
        let all = Vec::from_iter(files.map(directory_of));
        let outer =
            Vec::from_iter(all.iter().filter(|it| !all.iter().any(|other| other != *it && is_below(it, other))));
        let why = match outer[..] {
            [only] => return Ok(only.clone()),
            [] => "the source has no chart".to_owned(),
            _ => format!("the source has several charts: {}", some_of(&outer)),
        };
        let error = Diagnostic::of_file(&join(&self.inputs.root, CHART_FILE), Position::START, why);
        Err(Box::new(error.hint("name the directory of the chart with --helm-chart, or `helm.chart`")).into())
    }
}

fn refusal(file: &TreePath, why: &str) -> WalkEnd {
    let hint = "`helm.chart` and `helm.valuesFiles` are relative to the directory of the source";
    Box::new(Diagnostic::of_file(file, Position::START, why).hint(hint)).into()
}

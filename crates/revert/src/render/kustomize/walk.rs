//! Follows a kustomization to all files that it needs.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::kustomization::{FILE_NAMES, NamedPath, named_paths};
use crate::render::inputs::{Walk, WalkEnd, directory_of, is_below, join};
use serin_base::ids::TreePath;
use serin_git::RepositoryError;
use serin_manifest::{Diagnostic, Position};

impl Walk<'_> {
    pub(in crate::render) async fn read_overlay(&mut self) -> Result<(), WalkEnd> {
        let mut next = self.kustomizations_in(&self.inputs.root);
        if next.is_empty() {
            let error = Diagnostic::of_file(&self.inputs.entry_file(), Position::START, "file not found");
            return Err(Box::new(error.hint("name the directory of an overlay")).into());
        }
        let (mut seen, mut others) = (BTreeSet::new(), BTreeSet::new());
        while !next.is_empty() {
            self.read(&next).await?;
            seen.extend(next.iter().cloned());
            for file in std::mem::take(&mut next) {
                let contents = Arc::clone(&self.inputs.files[&file]);
                let paths = named_paths(&file, &contents).map_err(|error| Box::new(error.with_line_of(&contents)))?;
                for named in paths {
                    let found = self.kustomizations_at(&named).await.map_err(|end| match end {
                        WalkEnd::Refused(error) => WalkEnd::Refused(error.with_line_of(&contents).into()),
                        failed @ WalkEnd::Failed(_) => failed,
                    })?;
                    others.extend(found.is_empty().then_some(named.path));
                    next.extend(found.into_iter().filter(|file| !seen.contains(file)));
                }
            }
        }
        self.read(&others).await
    }

    /// The kustomizations that a path leads to. Empty: it is a file.
    async fn kustomizations_at(&mut self, named: &NamedPath) -> Result<BTreeSet<TreePath>, WalkEnd> {
        let path = &named.path;
        let mut parents =
            std::iter::successors(Some(path.clone()), |it| (!it.as_str().is_empty()).then(|| directory_of(it)));
        let is_listed = parents.any(|parent| self.directories.contains(&parent));
        if self.listed.contains_key(path) || !is_listed && self.repository.blob_at(self.commit, path).await?.is_some() {
            named.check_file()?;
            return Ok(BTreeSet::new());
        }
        if !is_listed && named.may_be_directory {
            match self.repository.snapshot(self.commit, path).await {
                Ok(snapshot) => self.listed.extend(snapshot.files),
                Err(RepositoryError::NotFound { .. }) => {}
                Err(error) => return Err(error.into()),
            }
            self.directories.insert(path.clone());
        }
        let found = self.kustomizations_in(path);
        if named.may_be_directory && !found.is_empty() {
            return Ok(found);
        }
        let mut error = named.missing.clone();
        if self.listed.range(join(path, "")..).next().is_some_and(|(file, _)| is_below(file, path)) {
            let lacks = if named.may_be_directory { "has no kustomization.yaml" } else { "is not a file" };
            (error.message, error.hint) = (format!("the directory {path} {lacks}"), None);
        }
        Err(Box::new(error).into())
    }

    fn kustomizations_in(&self, directory: &TreePath) -> BTreeSet<TreePath> {
        kustomizations(directory).filter(|file| self.listed.contains_key(file)).collect()
    }
}

pub(in crate::render) fn kustomizations(directory: &TreePath) -> impl Iterator<Item = TreePath> {
    FILE_NAMES.into_iter().map(|name| join(directory, name))
}

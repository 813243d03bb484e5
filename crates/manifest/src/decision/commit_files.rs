//! Assembles the manifests of one commit, for the controller and for commands such as
//! `serin abort`. The agent, its content and its lost objects can share a file, so each edit builds
//! on the previous ones.

use std::collections::BTreeMap;

use super::content::ContentEdit;
use super::edit::Blocked;
use super::lost_objects::{LostObject, edits_of_overlay};
use serin_base::ids::TreePath;

/// Where a rollback restores lost objects.
#[derive(Clone, Copy)]
pub enum RestoreTarget {
    /// Their plain manifests, which can be beside a chart.
    Manifests,
    /// The output of kustomize, which is then written back to the overlay.
    Kustomization,
}

/// The files of a commit while it is assembled.
pub struct CommitFiles<'a> {
    /// The existing files that the edits concern.
    pub unedited: &'a BTreeMap<TreePath, Vec<u8>>,
    /// The new contents so far.
    pub edits: &'a mut BTreeMap<TreePath, Vec<u8>>,
    pub default_namespace: &'a str,
}

impl CommitFiles<'_> {
    /// A file after the edits so far. `None`: it does not exist.
    pub fn text(&self, path: &TreePath) -> Option<&[u8]> {
        self.edits.get(path).or_else(|| self.unedited.get(path)).map(Vec::as_slice)
    }

    /// Sets the contents of a file. Returns whether that changes it.
    pub fn set(&mut self, path: &TreePath, text: Vec<u8>) -> bool {
        let is_changed = self.text(path) != Some(text.as_slice());
        if is_changed {
            self.edits.insert(path.clone(), text);
        }
        is_changed
    }

    pub fn edit_content(&mut self, edit: &ContentEdit) -> Result<(), Blocked> {
        let edited = edit.apply(self.text(&edit.file).unwrap_or_default(), self.default_namespace)?;
        self.set(&edit.file, edited);
        Ok(())
    }

    /// Restores the `lost` objects. Returns whether that takes an edit.
    pub fn restore(&mut self, lost: &[LostObject], target: RestoreTarget) -> Result<bool, Blocked> {
        match target {
            RestoreTarget::Kustomization => {
                self.edits.extend(edits_of_overlay(lost, self.default_namespace)?);
                Ok(!lost.is_empty())
            }
            RestoreTarget::Manifests => {
                let mut is_changed = false;
                for object in lost {
                    let restored = object.restore(self.text(&object.file), self.default_namespace)?;
                    is_changed |= self.set(&object.file, restored);
                }
                Ok(is_changed)
            }
        }
    }
}

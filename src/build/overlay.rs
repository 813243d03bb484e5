//! A build that Serin can edit.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::builder::Builder;
use super::output::Build;
use crate::decision::edit::Blocked;
use crate::ids::TreePath;

/// Why an edit was not written.
#[derive(Debug)]
pub(crate) enum WriteFailure {
    /// A person has to change the overlay.
    Blocked(Blocked),
    /// The program cannot run now.
    Machine(String),
}

impl From<Blocked> for WriteFailure {
    fn from(blocked: Blocked) -> Self {
        Self::Blocked(blocked)
    }
}

impl std::fmt::Display for WriteFailure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Blocked(blocked) => blocked.fmt(f),
            Self::Machine(why) => f.write_str(why),
        }
    }
}

/// A build that can be edited. Its methods block, and each returns the overlay after the edit.
#[derive(Clone)]
pub(crate) struct Overlay {
    pub(crate) build: Arc<Build>,
    pub(crate) builder: Arc<Builder>,
}

impl Overlay {
    /// The files in git that differ from those of an `earlier` overlay.
    pub(crate) fn edits_since(&self, earlier: &Self) -> BTreeMap<TreePath, Vec<u8>> {
        let changed = self.build.inputs().iter().filter(|(path, text)| earlier.build.inputs().get(*path) != Some(text));
        changed.map(|(path, text)| (path.clone(), text.to_vec())).collect()
    }

    pub(super) fn blocked(&self, why: String) -> Blocked {
        Blocked { file: self.build.inputs.entry_file(), line: None, why }
    }
}

//! A build that Serin can edit.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::BuiltVersion;
use super::builder::Builder;
use super::output::Build;
use crate::decision::edit::Blocked;
use crate::ids::TreePath;
use crate::object::Object;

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
    /// Whether Helm renders it.
    pub(crate) fn is_chart(&self) -> bool {
        self.build.inputs.chart.is_some()
    }

    /// Whether [`Self::write`] needs the earlier builds for these edits.
    pub(crate) fn needs_history(&self, edits: &BTreeMap<TreePath, Vec<u8>>) -> bool {
        self.build.inputs.chart.as_ref().is_some_and(|chart| edits.keys().any(|path| !chart.is_plain(path)))
    }

    /// Writes the new contents of manifests into the files in git.
    /// A chart gets values back that it had in the `recent` builds.
    pub(crate) fn write(
        &self,
        edits: &BTreeMap<TreePath, Vec<u8>>,
        recent: &[BuiltVersion],
    ) -> Result<Self, WriteFailure> {
        match &self.build.inputs.chart {
            Some(chart) => self.write_to_chart(chart, edits, recent),
            None => self.write_to_overlay(edits),
        }
    }

    /// Tries an edit as the end of a rollout would make it. `agent` is the manifest in `path`, with
    /// the settings of its source.
    pub(crate) fn check_writable(&self, path: &TreePath, agent: &Object) -> Result<(), WriteFailure> {
        match &self.build.inputs.chart {
            Some(chart) if chart.is_plain(path) || agent.at("/spec/rollout/candidate").is_none() => Ok(()),
            Some(_) => Err(self.cannot_edit_rendered(agent)),
            None => self.check_overlay_is_writable(path, agent),
        }
    }

    /// The files in git that differ from those of an `earlier` overlay.
    pub(crate) fn edits_since(&self, earlier: &Self) -> BTreeMap<TreePath, Vec<u8>> {
        let changed = self.build.inputs().iter().filter(|(path, text)| earlier.build.inputs().get(*path) != Some(text));
        changed.map(|(path, text)| (path.clone(), text.to_vec())).collect()
    }

    pub(super) fn blocked(&self, why: String) -> Blocked {
        Blocked { file: self.build.inputs.entry_file(), line: None, why }
    }
}

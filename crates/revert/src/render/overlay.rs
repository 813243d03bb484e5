//! A build that Serin can edit.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::builder::Builder;
use super::inputs::BuildInputs;
use super::output::Build;
use serin_base::ids::TreePath;
use serin_base::object::Object;
use serin_base::text::some_of;
use serin_manifest::decision::commit_files::RestoreTarget;
use serin_manifest::decision::edit::Blocked;

/// Why an edit was not written.
#[derive(Debug)]
pub enum WriteFailure {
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
pub struct Overlay {
    pub build: Arc<Build>,
    pub builder: Arc<Builder>,
}

impl Overlay {
    /// Whether Helm renders it.
    pub fn is_chart(&self) -> bool {
        self.build.inputs.chart.is_some()
    }

    pub fn restore_target(&self) -> RestoreTarget {
        if self.is_chart() { RestoreTarget::Manifests } else { RestoreTarget::Kustomization }
    }

    pub(super) fn of_inputs(&self, inputs: BuildInputs) -> Result<Self, WriteFailure> {
        Ok(Self {
            build: self.builder.build(inputs).map_err(WriteFailure::Machine)?,
            builder: Arc::clone(&self.builder),
        })
    }

    pub(super) fn cannot_edit_rendered(&self, object: &Object) -> WriteFailure {
        let (kind, name) = (object.kind().kind, object.name());
        self.blocked(format!(
            "the chart renders {kind} {name:?}, so Serin cannot edit it; move it to a manifest beside the chart"
        ))
        .into()
    }

    /// Tries an edit as the end of a rollout would make it. `agent` is the manifest in `path`, with
    /// the settings of its source.
    pub fn check_writable(&self, path: &TreePath, agent: &Object) -> Result<(), WriteFailure> {
        match &self.build.inputs.chart {
            Some(chart) if chart.is_plain(path) || agent.at("/spec/rollout/candidate").is_none() => Ok(()),
            Some(_) => Err(self.cannot_edit_rendered(agent)),
            None => self.check_overlay_is_writable(path, agent),
        }
    }

    /// The files in git that differ from those of an `earlier` overlay.
    pub fn edits_since(&self, earlier: &Self) -> BTreeMap<TreePath, Vec<u8>> {
        let changed = self.build.inputs().iter().filter(|(path, text)| earlier.build.inputs().get(*path) != Some(text));
        changed.map(|(path, text)| (path.clone(), text.to_vec())).collect()
    }

    /// The files in git that only the `earlier` overlay has.
    pub fn deleted_since<'o>(&self, earlier: &'o Self) -> impl Iterator<Item = &'o TreePath> {
        earlier.build.inputs().keys().filter(|path| !self.build.inputs().contains_key(*path))
    }

    /// What happens to the objects of an `earlier` overlay besides the `edited` ones: "restores A".
    pub fn also_changed(&self, earlier: &Self, edited: &BTreeMap<TreePath, Vec<u8>>) -> Option<String> {
        let mut by_verb = BTreeMap::<_, Vec<_>>::new();
        for (path, text) in earlier.build.texts().filter(|(path, _)| !edited.contains_key(*path)) {
            let verb = match self.build.text(path) {
                Some(now) if now == text => continue,
                Some(_) => "restores",
                None => "removes",
            };
            by_verb
                .entry(verb)
                .or_default()
                .extend(earlier.build.object(path).map(|it| format!("{} {}", it.kind().kind, it.name())));
        }
        by_verb
            .into_iter()
            .map(|(verb, names)| format!("{verb} {}", some_of(names)))
            .reduce(|one, other| format!("{one}, and {other}"))
    }

    pub(super) fn blocked(&self, why: String) -> Blocked {
        Blocked { file: self.build.inputs.entry_file(), line: None, why }
    }
}

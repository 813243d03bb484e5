//! All settings that a [`Source`](super::Source) is created with.

use std::ops::{Deref, DerefMut};

use crate::build::Recipe;
use crate::manifest::AddedSettings;
use crate::reconcile::source::SourceOptions;
use crate::settings::{LoadedSettings, SourceSettings};

/// The options of a source, and the settings that they cannot hold. Code that loads manifests takes
/// this type, and not [`SourceOptions`] alone.
#[derive(Clone, Debug)]
pub(crate) struct SourceConfig {
    pub(crate) options: SourceOptions,
    pub(crate) added: AddedSettings,
}

impl SourceConfig {
    pub(crate) fn new(source: &SourceSettings, loaded: &LoadedSettings) -> Self {
        Self { options: SourceOptions::new(source, &loaded.settings), added: loaded.added_to(&source.name) }
    }

    /// `None`: the files of the source are its manifests.
    pub(crate) fn recipe(&self) -> Option<Recipe> {
        Recipe::of(&self.rules, &self.added)
    }

    /// These settings, for files that are the result of the build.
    pub(crate) fn unbuilt(mut self) -> Self {
        (self.options.rules.build, self.added.chart) = (None, None);
        self
    }
}

impl From<SourceOptions> for SourceConfig {
    /// The added settings get their defaults.
    fn from(options: SourceOptions) -> Self {
        Self { options, added: AddedSettings::default() }
    }
}

impl Deref for SourceConfig {
    type Target = SourceOptions;

    fn deref(&self) -> &SourceOptions {
        &self.options
    }
}

impl DerefMut for SourceConfig {
    fn deref_mut(&mut self) -> &mut SourceOptions {
        &mut self.options
    }
}

//! The manifests in the clone of the user.

use std::path::Path;
use std::sync::Arc;

use crate::cli::exit::{Failure, not_found};
use serin_api::prompt_pack::PromptPack;
use serin_base::ids::TreePath;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::policy::Policies;
use serin_controller::settings::SourceOptions;
use serin_manifest::Desired;
use serin_revert::render::Overlay;

/// The manifests in the clone of the user.
pub(super) struct ClonedManifests<'a> {
    pub(super) root: &'a Path,
    pub(super) desired: &'a Desired,
    pub(super) policies: &'a Policies,
    pub(super) options: &'a SourceOptions,
    /// Set if the source is built.
    pub(super) overlay: Option<&'a Overlay>,
}

impl ClonedManifests<'_> {
    pub(super) fn read(&self, path: &TreePath) -> Option<Vec<u8>> {
        std::fs::read(self.root.join(path.as_str())).ok()
    }

    pub(super) fn objects(&self, kind: Kind) -> impl Iterator<Item = Arc<Object>> {
        self.desired.objects.iter().filter(move |(key, _)| key.kind == kind).map(|(_, manifest)| manifest.object())
    }

    pub(super) fn object(&self, key: &ObjectKey) -> Result<Arc<Object>, Failure> {
        let found = self.desired.objects.get(key).map(|manifest| manifest.object());
        found.ok_or_else(|| {
            not_found(format!("no valid manifest of {key} found")).hint("serin check shows invalid manifests")
        })
    }

    /// The ConfigMap with the content of a pack.
    pub(super) fn config_map(&self, pack: &Object) -> Result<Arc<Object>, Failure> {
        let name = PromptPack::read(pack).config_map.unwrap_or_default();
        self.object(&ObjectKey::new(Kind::CONFIG_MAP, pack.namespace(), name))
    }
}

/// The files of a ConfigMap.
pub(super) fn data(config_map: &Object) -> impl Iterator<Item = (&str, &str)> {
    let data = config_map.at("/data").and_then(serde_json::Value::as_object);
    data.into_iter().flatten().filter_map(|(file, text)| Some((file.as_str(), text.as_str()?)))
}

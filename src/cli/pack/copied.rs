//! Finds the version that the new one is a copy of, and what the user has changed.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use crate::cli::common::connect::repository_failure;
use crate::cli::common::published_packs::{ChangedPack, PublishedPacks};
use crate::cli::exit::{Failure, not_found, usage};
use crate::cli::pack::content::{self, PACK_FILE, PackFiles};
use crate::cli::pack::manifests::{ClonedManifests, data};
use crate::cli::pack::request::PublishRequest;
use serin_api::prompt_pack::{PromptPack, parse_version};
use serin_api::workload::workload_kind;
use serin_base::encoding::decode_lossy;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_manifest::decision::publish_pack;
use serin_manifest::decision::publish_pack::set_pack_version;

/// The version that the new one is a copy of.
pub(super) struct CopiedVersion {
    pub(super) pack: Arc<Object>,
    /// Its `spec.version`, before somebody changed it.
    pub(super) version: String,
    pub(super) restored: Vec<Arc<Object>>,
    /// `None`: the user has edited the ConfigMap.
    pub(super) files: Option<DirectoryFiles>,
    /// The agents that get the new version by default. `None`: all that use the pack.
    pub(super) users: Option<BTreeSet<AgentKey>>,
    /// What the user may not expect.
    pub(super) notes: Vec<String>,
}

/// How a directory changes the files of a ConfigMap.
#[derive(Default)]
pub(super) struct DirectoryFiles {
    pub(super) content: PackFiles,
    pub(super) added: BTreeSet<String>,
    pub(super) removed: BTreeSet<String>,
}

impl ClonedManifests<'_> {
    /// The newest version of the pack, with the files of the directory.
    pub(super) fn newest(&self, request: &PublishRequest) -> Result<CopiedVersion, Failure> {
        let name = pack_name(request)?;
        let is_selected = |pack: &Arc<Object>| {
            pack.text("/spec/packName") == Some(&name)
                && request.namespace.as_deref().is_none_or(|namespace| namespace == pack.namespace())
        };
        let packs: Vec<Arc<Object>> = self.objects(Kind::PROMPT_PACK).filter(is_selected).collect();
        let namespaces: BTreeSet<&str> = packs.iter().map(|pack| pack.namespace()).collect();
        if namespaces.len() > 1 {
            let namespaces = namespaces.into_iter().collect::<Vec<_>>().join(", ");
            return Err(usage(format!("--namespace is required: {name} is in the namespaces {namespaces}")));
        }
        let version = |pack: &Arc<Object>| parse_version(pack.text("/spec/version").unwrap_or_default()).ok();
        let newest = packs.iter().filter_map(|pack| Some((version(pack)?, pack)));
        let Some((_, pack)) = newest.max_by(|(a, _), (b, _)| a.cmp_precedence(b)) else {
            let hint = "write the manifests of its first version by hand; --path sets the directory with the \
                        manifests, and --pack the name of the pack";
            return Err(not_found(format!("PromptPack {name:?} not found")).hint(hint));
        };
        let config_map = self.config_map(pack)?;
        let mut notes = Vec::new();
        let files = self.files(&request.directory, pack, &config_map, &mut notes)?;
        let PromptPack { version, .. } = PromptPack::read(pack);
        let comparable =
            |file: &str, text: &str| if file == PACK_FILE { set_pack_version(text, &version) } else { text.to_owned() };
        let is_same = |(file, text): (&String, &String)| {
            let published = config_map.at("/data").and_then(|data| data.get(file)?.as_str());
            // A published file can have a byte order mark, which `text` has lost.
            let published = published.map(|published| decode_lossy(published.as_bytes()));
            published.is_some_and(|published| comparable(file, text) == comparable(file, &published))
        };
        if files.removed.is_empty() && files.content.iter().all(is_same) {
            return Err(not_found(format!("nothing to publish: {name} {version} has the same content")));
        }
        let (pack, files) = (Arc::clone(pack), Some(files));
        Ok(CopiedVersion { pack, version, restored: Vec::new(), files, users: None, notes })
    }

    /// Reads the files of a pack. If the directory has a `pack.json`, only the files of the
    /// ConfigMap belong to the pack. Otherwise, or if its agents are standalone containers, the
    /// whole directory does.
    fn files(
        &self,
        directory: &Path,
        pack: &Object,
        config_map: &Object,
        notes: &mut Vec<String>,
    ) -> Result<DirectoryFiles, Failure> {
        let users = publish_pack::users(self.desired, pack);
        let is_standalone = !users.is_empty() && users.iter().all(|it| !workload_kind(it).runs_omnia());
        let published: BTreeSet<String> = data(config_map).map(|(file, _)| file.to_owned()).collect();
        if directory.join(PACK_FILE).is_file() && !is_standalone {
            let content = content::read(directory, published.iter().map(String::as_str).chain([PACK_FILE]))?;
            return Ok(DirectoryFiles { content, ..DirectoryFiles::default() });
        }
        let names = content::list(directory, notes)?;
        let (added, removed) = (&names - &published, &published - &names);
        notes.extend(added.iter().map(|file| format!("{file} is new in the pack")));
        notes.extend(removed.iter().map(|file| format!("{file} is removed from the pack: it is not in the directory")));
        Ok(DirectoryFiles { content: content::read(directory, names.iter().map(String::as_str))?, added, removed })
    }

    /// The version whose manifests somebody has changed in place.
    pub(super) async fn changed(
        &self,
        request: &PublishRequest,
        published: &PublishedPacks,
    ) -> Result<CopiedVersion, Failure> {
        let directory = request.directory.canonicalize().unwrap_or_else(|_| request.directory.clone());
        let is_selected = |changed: &ChangedPack| {
            let file = &self.desired.objects[&changed.key].file;
            self.root.join(file.as_str()).starts_with(&directory)
                && request.pack.as_ref().is_none_or(|name| changed.version.name == *name)
                && request.namespace.as_ref().is_none_or(|namespace| changed.key.namespace == *namespace)
        };
        let mut changed = published.changed_since(self.desired).await.map_err(repository_failure)?;
        changed.retain(is_selected);
        if changed.is_empty() {
            changed = published.changed_before().await.map_err(repository_failure)?;
            changed.retain(|changed| self.desired.objects.contains_key(&changed.key) && is_selected(changed));
        }
        let versions: BTreeSet<(&ObjectKey, String)> =
            changed.iter().map(|changed| (&changed.version.pack, changed.version.title())).collect();
        match versions.len() {
            0 => {
                let directory = request.directory.display();
                let why = format!("{directory} is not a pack, and no PromptPack in it that agents use has changed");
                let hint = "edit the ConfigMap of the PromptPack, or name a directory with only the files of the pack";
                Err(not_found(format!("nothing to publish: {why}")).hint(hint))
            }
            1 => {
                let version = &changed[0].version;
                let pack = self.object(&version.pack)?;
                let (version, restored) = (version.version.clone(), changed.iter().map(|it| Arc::clone(&it.published)));
                let restored = restored.collect();
                let users = Some(changed.iter().flat_map(|changed| changed.version.agents.clone()).collect());
                Ok(CopiedVersion { pack, version, restored, files: None, users, notes: Vec::new() })
            }
            _ => {
                let versions: Vec<String> =
                    versions.into_iter().map(|(pack, title)| format!("{title} in {}", pack.namespace)).collect();
                let versions = versions.join(", ");
                Err(usage(format!("several PromptPacks have changed: {versions}")).hint("set --pack or --namespace"))
            }
        }
    }
}

/// The name of the pack in a directory: that of `--pack`, the `id` in `pack.json`, or the name of
/// the directory.
fn pack_name(request: &PublishRequest) -> Result<String, Failure> {
    if let Some(name) = &request.pack {
        return Ok(name.clone());
    }
    let files = content::read(&request.directory, [PACK_FILE])?;
    let id = files.get(PACK_FILE).map(|text| content::field(text, "id")).transpose()?.flatten();
    let directory = || Some(request.directory.canonicalize().ok()?.file_name()?.to_str()?.to_owned());
    id.or_else(directory).ok_or_else(|| usage("--pack is required, because the directory has no name".to_owned()))
}

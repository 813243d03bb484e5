//! Finds the prompt of an agent in its objects. Pure.

use std::sync::Arc;

use crate::api::PromptPackRef;
use crate::api::references::prompt_pack::{PromptPack, resolve_pack};
use crate::manifest::workload::followed::used_by_pods;
use crate::object::{Kind, Object, ObjectKey};
use crate::text::{is_prose, names_prompt};

/// The ConfigMaps in which the pods of a Deployment can have their prompt.
pub(crate) fn config_maps_of(deployment: &Object) -> Vec<ObjectKey> {
    used_by_pods(deployment).into_iter().filter(|key| key.kind == Kind::CONFIG_MAP).collect()
}

/// The texts that look like prompts, each after its place. `owner` is a Deployment, or an agent
/// with a PromptPack.
pub(crate) fn prompts_of(owner: &Object, objects: &[Arc<Object>]) -> Vec<(String, String)> {
    let packs = objects.iter().filter(|it| it.is_of(&Kind::PROMPT_PACK));
    let pack = PromptPackRef::read(&owner.spec()["promptPackRef"])
        .and_then(|reference| PromptPack::content_of(resolve_pack(packs, owner.namespace(), &reference).ok()?));
    prompts_with_pack(owner, pack.as_ref(), objects)
}

/// The same, if the ConfigMap of the PromptPack is known.
pub(crate) fn prompts_with_pack(
    owner: &Object,
    pack: Option<&ObjectKey>,
    objects: &[Arc<Object>],
) -> Vec<(String, String)> {
    let used = config_maps_of(owner);
    let mut found = Vec::new();
    for map in objects.iter().filter(|it| it.is_of(&Kind::CONFIG_MAP)) {
        let entries = map.at("/data").and_then(|data| data.as_object()).into_iter().flatten();
        let is_prompt = |key: &str| used.contains(&map.key()) && (names_prompt(map.name()) || names_prompt(key));
        let entries = entries.filter(|(key, _)| Some(&map.key()) == pack || is_prompt(key));
        found.extend(entries.map(|(key, text)| (format!("{key} of {}", map.key()), text)));
    }
    let containers = owner.spec()["template"]["spec"]["containers"].as_array().into_iter().flatten();
    for variable in containers.filter_map(|it| it["env"].as_array()).flatten() {
        let name = variable["name"].as_str().filter(|name| names_prompt(name));
        found.extend(name.map(|name| (format!("the variable {name}"), &variable["value"])));
    }
    let texts = found.into_iter().filter_map(|(place, text)| Some((place, text.as_str()?.to_owned())));
    texts.filter(|(_, text)| is_prose(text)).collect()
}

//! The values that `rollout.after` compares. Only their digests reach the status branch.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::input::context::AgentContext;
use crate::input::version::AgentVersion;
use crate::input::world::World;
use serin_api::version::content::{ContentItem, VersionContent, without_hash};
use serin_base::object::items;
use serin_base::object::{Kind, ObjectKey, short_hash};

/// The digest of a name that a version lacks.
pub(super) const UNSET: &str = "unset";

/// By default, a variable is compared if its name has one of these words. Others, such as an
/// address or the time of a deployment, differ between environments.
const MODEL_WORDS: [&str; 6] = ["MODEL", "PROMPT", "INSTRUCTION", "PERSONA", "SYSTEM_MESSAGE", "LLM"];

/// The name that stands for the models of Providers, and for arguments that name a model.
const MODELS: &str = "the model";

/// By default, a ConfigMap with more keys is compared as a whole, to keep the state small.
const MAX_KEYS: usize = 20;

/// The copies of ConfigMaps that [`of_version`] reads.
pub fn compared_copies(world: &World) -> BTreeSet<ObjectKey> {
    if world.agent.at("/spec/rollout/after").is_none() {
        return BTreeSet::new();
    }
    let copies = VersionContent::of_all_versions(&world.agent).into_iter().map(|item| item.copy_key());
    copies.filter(|key| key.kind == Kind::CONFIG_MAP).collect()
}

/// A digest for each name. `None`: the copy of a ConfigMap cannot be read yet.
pub(super) fn of_version(agent: &AgentContext<'_>, version: &AgentVersion) -> Option<BTreeMap<String, String>> {
    let Some(after) = agent.rollout_spec().and_then(|rollout| rollout.after.as_ref()) else {
        return Some(BTreeMap::new());
    };
    let names = match &after.compare {
        Some(names) => names.clone(),
        None => default_names(agent, version)?,
    };
    let mut digests = BTreeMap::new();
    for name in names {
        let digest = digest(agent, version, &name)?;
        digests.insert(name, digest);
    }
    let models = models(version);
    if after.compare.is_none() && !models.is_empty() {
        digests.insert(MODELS.to_owned(), short_hash(json!(models).to_string().as_bytes()));
    }
    Some(digests)
}

/// All keys of the version's ConfigMaps, and its variables with one of the [`MODEL_WORDS`].
fn default_names(agent: &AgentContext<'_>, version: &AgentVersion) -> Option<Vec<String>> {
    let template = version.written.pod_template();
    let variables = items(&template["spec"]["containers"]).flat_map(|container| items(&container["env"]));
    let literals = variables.filter(|variable| variable["value"].is_string()).filter_map(|it| it["name"].as_str());
    let has_model = |name: &&str| MODEL_WORDS.iter().any(|word| name.to_uppercase().contains(word));
    let mut names = Vec::from_iter(literals.filter(has_model).map(str::to_owned));
    // A release already has the files of its pack.
    let of_pack = version.written.pack_content();
    for item in config_maps(version).filter(|item| Some(*item) != of_pack) {
        let copy = agent.world.analysis.test_inputs.get(&item.copy_key())?.as_ref().ok()?;
        match copy.at("/data").and_then(Value::as_object) {
            Some(data) if data.len() <= MAX_KEYS => names.extend(data.keys().cloned()),
            Some(_) | None => names.push(without_hash(&item.name).to_owned()),
        }
    }
    Some(names)
}

/// The models of the version's Providers, and those in arguments such as `--model NAME`.
fn models(version: &AgentVersion) -> Vec<String> {
    let providers = version.providers.iter().flatten().filter_map(|(_, provider)| provider.as_ref());
    let mut models = Vec::from_iter(providers.filter_map(|provider| provider.text("/spec/model")).map(str::to_owned));
    let template = version.written.pod_template();
    for container in items(&template["spec"]["containers"]) {
        let mut words = items(&container["command"]).chain(items(&container["args"])).filter_map(Value::as_str);
        while let Some(word) = words.next() {
            if word.contains("-model=") {
                models.push(word.to_owned());
            } else if word.ends_with("-model") {
                models.extend(words.next().map(str::to_owned));
            }
        }
    }
    models
}

fn config_maps(version: &AgentVersion) -> impl Iterator<Item = &ContentItem> {
    let content = version.written.content().into_iter().flat_map(|content| &content.items);
    content.filter(|item| item.key().kind == Kind::CONFIG_MAP)
}

fn digest(agent: &AgentContext<'_>, version: &AgentVersion, name: &str) -> Option<String> {
    let template = version.written.pod_template();
    let variables = items(&template["spec"]["containers"]).flat_map(|container| items(&container["env"]));
    let named = variables.filter(|variable| variable["name"] == name);
    let mut values = BTreeSet::from_iter(named.filter_map(|variable| variable["value"].as_str()));
    for item in config_maps(version) {
        let copy = agent.world.analysis.test_inputs.get(&item.copy_key())?.as_ref().ok()?;
        values.extend(copy.at("/data").and_then(|data| data[name].as_str()));
        if without_hash(&item.name) == name {
            values.insert(&item.digest);
        }
    }
    Some(if values.is_empty() { UNSET.to_owned() } else { short_hash(json!(values).to_string().as_bytes()) })
}

//! The values that `rollout.after.compare` names. Only their digests reach the status branch.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::input::context::AgentContext;
use crate::input::version::AgentVersion;
use crate::input::world::World;
use serin_api::version::content::{VersionContent, without_hash};
use serin_base::object::items;
use serin_base::object::{Kind, ObjectKey, short_hash};

/// The digest of a name that a version lacks.
pub(super) const UNSET: &str = "unset";

/// The copies of ConfigMaps that [`of_version`] reads.
pub fn compared_copies(world: &World) -> BTreeSet<ObjectKey> {
    if world.agent.at("/spec/rollout/after/compare").is_none() {
        return BTreeSet::new();
    }
    let copies = VersionContent::of_all_versions(&world.agent).into_iter().map(|item| item.copy_key());
    copies.filter(|key| key.kind == Kind::CONFIG_MAP).collect()
}

/// A digest for each name. `None`: the copy of a ConfigMap cannot be read yet.
pub(super) fn of_version(agent: &AgentContext<'_>, version: &AgentVersion) -> Option<BTreeMap<String, String>> {
    let names = agent.rollout_spec().and_then(|rollout| rollout.after.as_ref()).map(|after| &after.compare);
    names.into_iter().flatten().map(|name| Some((name.clone(), digest(agent, version, name)?))).collect()
}

fn digest(agent: &AgentContext<'_>, version: &AgentVersion, name: &str) -> Option<String> {
    let template = version.written.pod_template();
    let variables = items(&template["spec"]["containers"]).flat_map(|container| items(&container["env"]));
    let named = variables.filter(|variable| variable["name"] == name);
    let mut values = BTreeSet::from_iter(named.filter_map(|variable| variable["value"].as_str()));
    let content = version.written.content().into_iter().flat_map(|content| &content.items);
    for item in content.filter(|item| item.key().kind == Kind::CONFIG_MAP) {
        let copy = agent.world.analysis.test_inputs.get(&item.copy_key())?.as_ref().ok()?;
        values.extend(copy.at("/data").and_then(|data| data[name].as_str()));
        if without_hash(&item.name) == name {
            values.insert(&item.digest);
        }
    }
    Some(if values.is_empty() { UNSET.to_owned() } else { short_hash(json!(values).to_string().as_bytes()) })
}

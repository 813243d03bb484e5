//! Finds the texts that a release has emptied, as when a chart reads a value that was renamed.

use std::collections::{BTreeMap, BTreeSet};

use crate::input::context::AgentContext;
use crate::input::world::World;
use crate::state::active::ActiveRollout;
use serin_api::names::{VERSION_ANNOTATION, candidate_deployment};
use serin_api::version::content::{original_of, without_hash};
use serin_api::workload::stable_name;
use serin_base::object::{Kind, Object, ObjectKey, items};
use serin_base::text::is_prose;
use serin_manifest::workload::prompt::config_maps_of;
use serin_measurement::review::{ChangeSize, Figure, FigureChange, FigureValues};

/// The Deployments of both versions.
struct Versions<'a> {
    stable: &'a Object,
    candidate: &'a Object,
}

impl<'a> Versions<'a> {
    fn of(world: &'a World) -> Option<Self> {
        Some(Self {
            stable: world.live(&Kind::DEPLOYMENT, &stable_name(&world.agent))?,
            candidate: world.live(&Kind::DEPLOYMENT, &candidate_deployment(world.agent.name()))?,
        })
    }

    /// Pods read copies whose names change with their content.
    fn changed_config_maps(&self) -> BTreeSet<ObjectKey> {
        &BTreeSet::from_iter(config_maps_of(self.stable)) ^ &BTreeSet::from_iter(config_maps_of(self.candidate))
    }
}

/// The ConfigMaps that [`emptied`] needs.
pub(crate) fn needed_config_maps(world: &World) -> BTreeSet<ObjectKey> {
    let review = world.state.pods.running.review.as_ref().filter(|it| Some(&it.rollout) == world.state.rollout());
    let versions = Versions::of(world).filter(|_| review.is_none_or(|review| !review.has_texts));
    versions.map(|versions| versions.changed_config_maps()).unwrap_or_default()
}

/// `None`: the objects of the candidate do not exist yet.
pub(super) fn emptied(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Option<Vec<FigureChange>> {
    let versions = Versions::of(agent.world)?;
    if versions.candidate.annotation(VERSION_ANNOTATION) != Some(rollout.candidate.digest.as_str()) {
        return None;
    }
    let changed = versions.changed_config_maps();
    let texts = |deployment| {
        let mut texts = of_variables(deployment);
        for key in config_maps_of(deployment).into_iter().filter(|key| changed.contains(key)) {
            // An optional ConfigMap may be missing for good, but a copy is on its way.
            match agent.world.analysis.test_inputs.get(&key) {
                Some(Ok(config_map)) => texts.extend(of_config_map(config_map)),
                Some(Err(_)) | None if original_of(&key).is_some() => return None,
                Some(Err(_)) | None => {}
            }
        }
        Some(texts)
    };
    let of_candidate = texts(versions.candidate)?;
    let mut of_stable = texts(versions.stable)?;
    let has_new_place = of_candidate.keys().any(|place| !of_stable.contains_key(place));
    of_stable.retain(|place, text| match of_candidate.get(place) {
        Some(new) => new.is_empty() && !text.is_empty(),
        // A template without quotes renders null, which removes the key. People remove settings.
        None => is_prose(text) && !has_new_place,
    });
    let change = |(place, text): (String, &str)| {
        let values = FigureValues { candidate: 0.0, stable: text.chars().count() as f64 };
        FigureChange::new(Figure::Text(place), ChangeSize::Large, values, 0)
    };
    Some(of_stable.into_iter().map(change).collect())
}

/// Each text, by the words for its place.
fn of_variables(deployment: &Object) -> BTreeMap<String, &str> {
    let mut texts = BTreeMap::new();
    for container in items(&deployment.spec()["template"]["spec"]["containers"]) {
        let owner = container["name"].as_str().unwrap_or_default();
        for variable in items(&container["env"]).filter(|variable| variable["valueFrom"].is_null()) {
            let name = variable["name"].as_str().unwrap_or_default();
            texts.insert(format!("the variable {name} of container {owner}"), trimmed(variable["value"].as_str()));
        }
    }
    texts
}

fn of_config_map(config_map: &Object) -> impl Iterator<Item = (String, &str)> {
    let original = original_of(&config_map.key()).unwrap_or_else(|| config_map.key());
    let data = config_map.at("/data").and_then(|data| data.as_object()).into_iter().flatten();
    data.map(move |(key, text)| {
        (format!("the key {key} of ConfigMap {}", without_hash(&original.name)), trimmed(text.as_str()))
    })
}

/// The API server omits an empty value.
fn trimmed(text: Option<&str>) -> &str {
    text.unwrap_or_default().trim()
}

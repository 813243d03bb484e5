//! Finds the texts that a release has emptied, as when a chart reads a value that was renamed.

use std::collections::{BTreeMap, BTreeSet};

use crate::input::context::AgentContext;
use crate::input::world::World;
use crate::state::active::ActiveRollout;
use serin_api::names::{VERSION_ANNOTATION, candidate_deployment};
use serin_api::version::content::{original_of, without_hash};
use serin_api::workload::stable_name;
use serin_base::object::{Kind, Object, ObjectKey, items};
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
    let lengths = |deployment: &Object| {
        let mut lengths = of_variables(deployment);
        for key in config_maps_of(deployment).into_iter().filter(|key| changed.contains(key)) {
            // An optional ConfigMap may be missing for good, but a copy is on its way.
            match agent.world.analysis.test_inputs.get(&key) {
                Some(Ok(config_map)) => lengths.extend(of_config_map(config_map)),
                Some(Err(_)) | None if original_of(&key).is_some() => return None,
                Some(Err(_)) | None => {}
            }
        }
        Some(lengths)
    };
    let of_candidate = lengths(versions.candidate)?;
    let mut of_stable = lengths(versions.stable)?;
    of_stable.retain(|place, length| *length > 0 && of_candidate.get(place) == Some(&0));
    let change = |(place, length): (String, usize)| {
        let values = FigureValues { candidate: 0.0, stable: length as f64 };
        FigureChange::new(Figure::Text(place), ChangeSize::Large, values, 0)
    };
    Some(of_stable.into_iter().map(change).collect())
}

/// The length of each text, by the words for its place.
fn of_variables(deployment: &Object) -> BTreeMap<String, usize> {
    let mut lengths = BTreeMap::new();
    for container in items(&deployment.spec()["template"]["spec"]["containers"]) {
        let owner = container["name"].as_str().unwrap_or_default();
        for variable in items(&container["env"]).filter(|variable| variable["valueFrom"].is_null()) {
            let name = variable["name"].as_str().unwrap_or_default();
            lengths.insert(format!("the variable {name} of container {owner}"), length(variable["value"].as_str()));
        }
    }
    lengths
}

fn of_config_map(config_map: &Object) -> impl Iterator<Item = (String, usize)> {
    let original = original_of(&config_map.key()).unwrap_or_else(|| config_map.key());
    let data = config_map.at("/data").and_then(|data| data.as_object()).into_iter().flatten();
    data.map(move |(key, text)| {
        (format!("the key {key} of ConfigMap {}", without_hash(&original.name)), length(text.as_str()))
    })
}

/// The API server omits an empty value.
fn length(text: Option<&str>) -> usize {
    text.unwrap_or_default().trim().chars().count()
}

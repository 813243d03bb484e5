//! The pull policy of a container that Serin has pinned to a digest.
//!
//! With `Always`, the container would not start once the registry has deleted that digest, although
//! its node has the image. So Serin's Deployments use `IfNotPresent`. Versions keep `Always`, and
//! an annotation says which containers differ.

use serde_json::Value;

use super::floating_tags::pulled_image;
use super::pod_template::{containers, containers_mut};
use crate::names::PINNED_ANNOTATION;

/// The containers that start from the cache of their node.
#[derive(Default)]
pub struct CachedContainers(Vec<String>);

impl CachedContainers {
    /// Those that the annotation of a `template` names.
    pub fn of(template: &Value) -> Self {
        let names = template["metadata"]["annotations"][PINNED_ANNOTATION].as_str().unwrap_or_default();
        Self(names.split_terminator(',').map(str::to_owned).collect())
    }

    /// Those whose image differs from the `original`. A digest of the user keeps its policy.
    pub fn pinned_in(template: &Value, original: &Value) -> Self {
        let is_of_user = |image: &Value| containers(original).any(|(_, container)| container["image"] == *image);
        let pinned = containers(template).filter(|(_, container)| !is_of_user(&container["image"]));
        Self(pinned.filter_map(|(_, container)| container["name"].as_str()).map(str::to_owned).collect())
    }

    /// Sets the policy of these containers, if they would pull a digest at each start.
    pub fn apply_to(&self, template: &mut Value) {
        let mut changed = Vec::new();
        for container in containers_mut(template) {
            if let Some(name) = self.name_of(container)
                && pulled_image(container).is_some_and(|image| image.contains('@'))
            {
                container["imagePullPolicy"] = "IfNotPresent".into();
                changed.push(name);
            }
        }
        if !changed.is_empty() {
            template["metadata"]["annotations"][PINNED_ANNOTATION] = changed.join(",").into();
        }
    }

    fn name_of(&self, container: &Value) -> Option<&str> {
        self.0.iter().map(String::as_str).find(|name| container["name"] == *name)
    }
}

/// The template of one of Serin's Deployments, with the pull policies of its version.
pub fn with_original_pull_policy(template: &Value) -> Value {
    let cached = CachedContainers::of(template);
    let mut template = template.clone();
    for container in containers_mut(&mut template).filter(|container| cached.name_of(container).is_some()) {
        container["imagePullPolicy"] = "Always".into();
    }
    template
}

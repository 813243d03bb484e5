//! The part of a [`Version`] that is the pod template of a Deployment.

use std::collections::BTreeSet;

use serde_json::Value;

use super::content::checksum_at;
use super::{Pods, Version, WORKLOAD_IMAGE, WORKLOAD_TEMPLATE};
use crate::workload::{ImagePins, RestartMarkers, containers, floating_tags, join_image, take_image};
use serin_base::ids::Digest;
use serin_base::object::fields::changed_leaves;

impl Version {
    /// Null without a `workloadRef`, or if only the digest of the pods is known.
    pub fn pod_template(&self) -> Value {
        let template = self.get(WORKLOAD_TEMPLATE).cloned().unwrap_or_default();
        join_image(template, self.get(WORKLOAD_IMAGE).and_then(Value::as_str))
    }

    /// This version with a `change` of its template.
    pub fn with_pod_template(&self, change: impl FnOnce(&mut Value)) -> Self {
        let mut version = self.clone();
        let mut template = self.pod_template();
        if let Pods::Fields(fields) = &mut version.pods
            && template.is_object()
        {
            change(&mut template);
            fields.extend(take_image(&mut template).map(|image| (WORKLOAD_IMAGE.path.to_owned(), image)));
            fields.insert(WORKLOAD_TEMPLATE.path.to_owned(), template);
        }
        version
    }

    /// This version without the digests of the tags that float in another `template`.
    pub fn with_tags_of(&self, template: &Value) -> Self {
        let tags = floating_tags(template);
        self.with_pod_template(|own| ImagePins::written_in(own).filtered(|tag| tags.contains(tag)).unpin(own))
    }

    /// Whether a checksum annotation shows that a Secret differs from `other`.
    pub fn has_other_secrets(&self, other: &Self) -> bool {
        let changes = changed_leaves(&other.pod_template(), &self.pod_template());
        changes.keys().filter_map(|path| checksum_at(path)).any(|name| name.contains("secret"))
    }

    /// A digest that neither a restart nor a moved tag changes.
    pub fn unresolved_digest(&self, namespace: &str) -> Digest {
        let unresolved = self.with_pod_template(|template| {
            RestartMarkers::remove_from(template);
            ImagePins::written_in(template).unpin(template);
        });
        unresolved.digest(namespace)
    }

    /// The images of its pods that the `other` version lacks.
    pub fn images_not_in(&self, other: &Self) -> BTreeSet<String> {
        let images = |version: &Self| {
            let template = version.pod_template();
            let named = containers(&template).filter_map(|(_, container)| container["image"].as_str());
            BTreeSet::from_iter(named.map(str::to_owned))
        };
        &images(self) - &images(other)
    }
}

//! The part of a [`Version`] that is the pod template of a Deployment.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::content::checksum_at;
use super::content::without_hash;
use super::fields::FieldKind;
use super::{FIELDS, PODS};
use super::{Pods, Version, WORKLOAD_IMAGE, WORKLOAD_TEMPLATE};
use crate::workload::ReleaseStamp;
use crate::workload::{ImagePins, RestartMarkers, containers, floating_tags, join_image, take_image};
use serin_base::ids::Digest;
use serin_base::object::fields::changed_leaves;
use serin_base::object::short_hash;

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

    /// A digest that is the same whenever a tool deploys these files, whatever their stamp.
    pub fn fingerprint(&self, namespace: &str) -> Digest {
        self.without_stamps().digest(namespace)
    }

    /// A digest of each part that a revert can restore by itself: a reference, an image, the
    /// content of an object, or all fields of the pods.
    pub fn part_digests(&self, namespace: &str) -> BTreeMap<String, String> {
        // A new version has no pins yet.
        let plain = self.without_stamps().with_pod_template(|template| ImagePins::written_in(template).unpin(template));
        let mut parts = BTreeMap::from_iter(plain.pods_digest().map(|digest| (PODS.to_owned(), digest)));
        for field in FIELDS.iter().filter(|field| field.kind != FieldKind::Template) {
            parts.extend(
                plain.get(field).map(|value| (field.path.to_owned(), short_hash(value.to_string().as_bytes()))),
            );
        }
        for item in plain.used_content(namespace) {
            parts.insert(format!("{}/{}", item.key().kind.kind, without_hash(&item.name)), item.digest.clone());
        }
        parts
    }

    fn without_stamps(&self) -> Self {
        self.with_pod_template(|template| {
            RestartMarkers::remove_from(template);
            ReleaseStamp::default().write_to(template);
        })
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

//! Images whose tag can move, and the digests that they have resolved to.
//!
//! A tag floats if each new pod resolves it again, which `imagePullPolicy: Always` does. With
//! another policy, the image may exist only on the node, where a digest may not find it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::pod_template::{containers, containers_mut, main_container};
use serin_base::object::{ImageRef, Object};

/// The digest of each tag, such as `sha256:1f` for `bot:latest`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImagePins(BTreeMap<String, String>);

/// Two digests for one tag.
pub struct DigestDifference<'a> {
    pub tag: &'a str,
    pub own: &'a str,
    pub other: &'a str,
}

impl ImagePins {
    /// The digests in the image references of a template.
    pub fn written_in(template: &Value) -> Self {
        let pinned = containers(template).filter_map(|(_, container)| pulled_image(container)?.split_once('@'));
        Self(pinned.map(|(tag, digest)| (tag.to_owned(), digest.to_owned())).collect())
    }

    /// The digests that a `pod` of this template reports for its floating tags.
    pub fn reported_by(pod: &Object, template: &Value) -> Self {
        let reported = |container: &Value| {
            let tag = floating_tag(container)?;
            let id = ImageRef::parse(image_id(pod, container)?);
            // A node that has one image under several names reports any of them. The registry of
            // the tag may not know that digest.
            let is_of_tag = short_repository(id) == short_repository(ImageRef::parse(tag));
            (is_of_tag && !id.digest.is_empty()).then(|| (tag.to_owned(), id.digest.to_owned()))
        };
        Self(containers(template).filter_map(|(_, container)| reported(container)).collect())
    }

    /// The digests that the spec of a `pod` names for the floating tags of this template.
    pub fn requested_by(pod: &Object, template: &Value) -> Self {
        let pod = json!({"spec": pod.spec()});
        let requested = |container: &Value| {
            let (_, of_pod) = containers(&pod).find(|(_, of_pod)| of_pod["name"] == container["name"])?;
            let (_, digest) = of_pod["image"].as_str()?.split_once('@')?;
            Some((floating_tag(container)?.to_owned(), digest.to_owned()))
        };
        Self(containers(template).filter_map(|(_, container)| requested(container)).collect())
    }

    /// Each tag with its digest.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(tag, digest)| (tag.as_str(), digest.as_str()))
    }

    pub fn get(&self, tag: &str) -> Option<&str> {
        self.0.get(tag).map(String::as_str)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn has(&self, tag: &str) -> bool {
        self.0.contains_key(tag)
    }

    /// These digests, and those of `other` for the remaining tags.
    pub fn or(self, mut other: Self) -> Self {
        other.0.extend(self.0);
        other
    }

    pub fn filtered(mut self, keeps_tag: impl Fn(&str) -> bool) -> Self {
        self.0.retain(|tag, _| keeps_tag(tag));
        self
    }

    /// The tags for which `other` has another digest.
    pub fn differences<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = DigestDifference<'a>> {
        let both = self.iter().filter_map(|(tag, own)| Some(DigestDifference { tag, own, other: other.get(tag)? }));
        both.filter(|digests| digests.own != digests.other)
    }

    /// Adds the digests to the floating tags of a template.
    pub fn pin(&self, template: &mut Value) {
        replace_images(template, |image| Some(format!("{image}@{}", self.0.get(image)?)));
    }

    /// Removes any digest from these tags in a template.
    pub fn unpin(&self, template: &mut Value) {
        replace_images(template, |image| {
            let (tag, _) = image.split_once('@')?;
            self.has(tag).then(|| tag.to_owned())
        });
    }
}

pub fn floating_tags(template: &Value) -> BTreeSet<&str> {
    containers(template).filter_map(|(_, container)| floating_tag(container)).collect()
}

/// The floating tags that are not built with the app, such as `busybox`. The app's own images are
/// that of the main container, and those with the same tag in the same directory of a registry.
pub fn helper_tags(template: &Value) -> BTreeSet<&str> {
    let main = template.pointer(&main_container(template)).and_then(|main| main["image"].as_str());
    let main = ImageRef::parse(main.unwrap_or_default());
    let mut tags = floating_tags(template);
    tags.retain(|tag| build_of(ImageRef::parse(tag)) != build_of(main));
    tags
}

/// The helpers that a release does not pull again. A team may release any image in the registry
/// directory of a container that serves, so those are never among them.
pub fn third_party_tags(template: &Value) -> BTreeSet<&str> {
    let directory_of = |image| build_of(ImageRef::parse(image)).0;
    let with_ports =
        containers(template).map(|(_, container)| container).filter(|container| !container["ports"][0].is_null());
    let serving = with_ports.chain(template.pointer(&main_container(template)));
    let own = Vec::from_iter(serving.filter_map(|container| container["image"].as_str()).map(directory_of));
    floating_tags(template).into_iter().filter(|tag| !own.contains(&directory_of(tag))).collect()
}

/// The directory and the tag of an image. Docker Hub's official images have no common directory.
fn build_of(image: ImageRef<'_>) -> (&str, &str) {
    let repository = short_repository(image);
    let directory = repository.rsplit_once('/').map_or(repository, |(directory, _)| directory);
    (directory, if image.tag.is_empty() { "latest" } else { image.tag })
}

/// Whether a `pod` of this template has pulled all floating tags.
pub fn has_pulled(pod: &Object, template: &Value) -> bool {
    containers(template).all(|(_, container)| floating_tag(container).is_none() || image_id(pod, container).is_some())
}

/// A warning for each `latest` that nodes take from their cache.
pub fn unpinnable_images(template: &Value) -> Vec<String> {
    let cached = containers(template).filter(|(_, container)| pulled_image(container).is_none());
    let images = BTreeSet::from_iter(cached.filter_map(|(_, container)| container["image"].as_str()));
    let warning = |image| {
        format!(
            "image {image} is not guarded, because each node can have another one with this tag; \
             use a fixed tag, or set `imagePullPolicy: Always`"
        )
    };
    images.into_iter().filter(|image| ImageRef::parse(image).is_latest()).map(warning).collect()
}

/// The image of a container, if the kubelet asks the registry at each start.
pub(super) fn pulled_image(container: &Value) -> Option<&str> {
    let image = container["image"].as_str()?;
    let is_pulled = match container["imagePullPolicy"].as_str() {
        Some(policy) => policy == "Always",
        None => ImageRef::parse(image).is_latest(),
    };
    is_pulled.then_some(image)
}

fn floating_tag(container: &Value) -> Option<&str> {
    pulled_image(container).filter(|image| !image.contains('@'))
}

fn image_id<'a>(pod: &'a Object, container: &Value) -> Option<&'a str> {
    let lists = ["/status/initContainerStatuses", "/status/containerStatuses"];
    let mut statuses = lists.into_iter().filter_map(|list| pod.at(list)?.as_array()).flatten();
    let id = statuses.find(|status| status["name"] == container["name"])?["imageID"].as_str()?;
    Some(id.trim_start_matches("docker-pullable://")).filter(|id| !id.is_empty())
}

/// A repository without the defaults that container runtimes add.
fn short_repository(image: ImageRef<'_>) -> &str {
    image.repository.trim_start_matches("docker.io/").trim_start_matches("library/")
}

fn replace_images(template: &mut Value, replacement: impl Fn(&str) -> Option<String>) {
    for container in containers_mut(template) {
        if let Some(image) = pulled_image(container).and_then(&replacement) {
            container["image"] = image.into();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::object::{Kind, ObjectKey};

    #[test]
    fn an_image_that_is_built_with_the_app_is_no_helper() {
        for (main, other, is_helper) in [
            ("bot:latest", "busybox", true),
            ("bot:latest", "bot:latest", false),
            ("host/team/bot:latest", "host/team/migrate", false),
            ("host/team/bot:1.4", "host/team/busybox", true),
            ("host/team/bot:latest", "host/other/proxy:latest", true),
        ] {
            let template = json!({"spec": {"containers": [{"image": main}], "initContainers": [{"image": other}]}});
            assert_eq!(helper_tags(&template), BTreeSet::from_iter(is_helper.then_some(other)), "{main} {other}");
        }
    }

    #[test]
    fn the_images_of_an_app_behind_a_proxy_are_not_third_party() {
        let template = json!({"spec": {
            "containers": [{"image": "nginx:1.29", "ports": [{}]}, {"image": "team/bot", "ports": [{}]}],
            "initContainers": [{"image": "team/migrate"}, {"image": "busybox"}],
        }});
        assert_eq!(third_party_tags(&template), BTreeSet::from(["busybox"]));
    }

    #[test]
    fn only_a_digest_of_the_same_repository_pins_a_tag() {
        for (image, id, pinned) in [
            ("bot", "docker.io/library/bot@sha256:1f", "bot@sha256:1f"),
            ("team/bot:latest", "docker-pullable://team/bot@sha256:1f", "team/bot:latest@sha256:1f"),
            ("host:5000/bot", "host:5000/bot@sha256:1f", "host:5000/bot@sha256:1f"),
            ("host:5000/bot", "mirror/bot@sha256:1f", "host:5000/bot"),
            ("bot", "sha256:1f", "bot"),
            ("bot:1.4", "bot@sha256:1f", "bot:1.4"),
        ] {
            let mut template = json!({"spec": {"initContainers": [{"name": "main", "image": image}]}});
            let mut pod = Object::bare(&ObjectKey::new(Kind::POD, "shop", "bot"));
            pod.set(&["status", "initContainerStatuses"], json!([{"name": "main", "imageID": id}]));
            ImagePins::reported_by(&pod, &template).pin(&mut template);
            assert_eq!(template["spec"]["initContainers"][0]["image"], pinned);
        }
    }
}

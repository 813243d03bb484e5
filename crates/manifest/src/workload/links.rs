//! An index of the objects in one namespace that select or scale each Deployment.

use std::collections::BTreeMap;

use serin_api::workload::scaled_deployment;
use serin_base::object::{Kind, LabelSelector, Object, ObjectKey};

/// The Deployments by the name and the value of each label of their pods.
type ByLabel<'a> = BTreeMap<(&'a str, &'a str), Vec<&'a Object>>;

#[derive(Default)]
pub struct DeploymentLinks<'a> {
    deployments: BTreeMap<&'a str, &'a Object>,
    /// By the name of a Deployment, the objects that select or scale it.
    linked: BTreeMap<&'a str, Vec<&'a Object>>,
    /// The other direction.
    targets: BTreeMap<ObjectKey, Vec<&'a str>>,
}

impl<'a> DeploymentLinks<'a> {
    pub fn among(objects: &[&'a Object]) -> Self {
        let (mut links, by_label) = (Self::default(), by_label(objects));
        for &object in objects {
            if object.is_of(&Kind::DEPLOYMENT) {
                links.deployments.insert(object.name(), object);
                continue;
            }
            let selector = &object.spec()["selector"];
            let labels = if object.is_of(&Kind::SERVICE) { selector } else { &selector["matchLabels"] };
            let selector = LabelSelector::of_labels(labels).unwrap_or_default();
            let selected = candidates(&selector, &by_label)
                .into_iter()
                .filter(|it| selector.selects_pods_of(&it.spec()["template"]));
            let targets = Vec::from_iter(selected.map(Object::name).chain(scaled_deployment(object)));
            targets.iter().for_each(|name| links.linked.entry(name).or_default().push(object));
            links.targets.insert(object.key(), targets);
        }
        links
    }

    pub(super) fn deployment(&self, name: &str) -> Option<&'a Object> {
        self.deployments.get(name).copied()
    }

    pub(super) fn deployment_names(&self) -> impl Iterator<Item = &'a str> {
        self.deployments.keys().copied()
    }

    /// The objects of a kind that select or scale a Deployment.
    pub fn linked_to(&self, deployment: &str, kind: Kind) -> impl Iterator<Item = &'a Object> {
        self.linked.get(deployment).into_iter().flatten().copied().filter(move |object| object.is_of(&kind))
    }

    /// A Deployment other than `deployment` that `object` selects.
    pub(super) fn other_target(&self, object: &Object, deployment: &str) -> Option<&'a str> {
        self.targets.get(&object.key())?.iter().copied().find(|name| *name != deployment)
    }
}

fn by_label<'a>(objects: &[&'a Object]) -> ByLabel<'a> {
    let mut index = ByLabel::new();
    for deployment in objects.iter().filter(|object| object.is_of(&Kind::DEPLOYMENT)) {
        for (name, value) in deployment.spec()["template"]["metadata"]["labels"].as_object().into_iter().flatten() {
            index.entry((name, value.as_str().unwrap_or_default())).or_default().push(deployment);
        }
    }
    index
}

/// The Deployments with the rarest label of a selector. All releases of a chart share some labels.
fn candidates<'a>(selector: &LabelSelector, index: &ByLabel<'a>) -> Vec<&'a Object> {
    let lists = selector.match_labels.iter().map(|(name, value)| index.get(&(name.as_str(), value.as_str())));
    lists.min_by_key(|list| list.map(Vec::len)).flatten().cloned().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_selector_is_compared_only_with_the_deployments_that_have_its_rarest_label() {
        let labels = |release: usize| json!({"chart": "bot", "release": release.to_string(), "team": "shop"});
        let deployments = Vec::from_iter((0..100).map(|release| {
            let mut deployment = Object::bare(&ObjectKey::new(Kind::DEPLOYMENT, "shop", format!("bot-{release}")));
            deployment.set(&["spec", "template", "metadata", "labels"], labels(release));
            deployment
        }));
        let index = by_label(&Vec::from_iter(&deployments));
        let compared = |release| candidates(&LabelSelector::of_labels(&labels(release)).unwrap(), &index);
        assert_eq!(compared(7), [&deployments[7]]);
        assert!(compared(100).is_empty());
    }
}

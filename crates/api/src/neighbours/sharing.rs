//! What the pods share with the other version, and with other workloads.

use std::collections::BTreeSet;

use super::CheckedApp;
use crate::references::read_by_pods;
use crate::workload::{as_agent, followed_deployment, images_of, template_in};
use serin_base::object::{ImageRef, Kind, Object, ObjectKey};

/// Whether another workload has the repository of the image, or reads one of the ConfigMaps.
pub(super) fn effect(app: &CheckedApp<'_>, other: &Object) -> Option<String> {
    let template = template_in(other)?;
    let is_original = other.is_of(&Kind::DEPLOYMENT) && other.name() == app.agent.name();
    // Another agent may follow a Deployment without replicas.
    if is_original || other.spec()["replicas"] == 0 {
        return None;
    }
    let mut shared = Vec::new();
    let repository = ImageRef::parse(app.newest.workload.image()?).repository;
    if images_of(other).any(|image| ImageRef::parse(image).repository == repository) {
        shared.push("the image".to_owned());
    }
    let mut pods = other.clone();
    pods.set(&["spec", "template"], template.clone());
    let config_maps = &used_by(&as_agent(&pods), "ConfigMap") & &used_by(app.agent, "ConfigMap");
    shared.extend(config_maps.iter().map(|key| format!("ConfigMap {:?}", key.name)));
    (!shared.is_empty()).then(|| format!("shares {}, and receives an untested version at once", shared.join(" and ")))
}

/// The warnings for the claims that both versions mount.
pub(super) fn claims(app: &CheckedApp<'_>) -> Vec<String> {
    used_by(app.agent, "PersistentVolumeClaim").iter().filter_map(|key| of_claim(app, key)).collect()
}

fn of_claim(app: &CheckedApp<'_>, key: &ObjectKey) -> Option<String> {
    let claim = app.others.iter().find(|other| other.is_named_by(key));
    let modes = Vec::from_iter(claim.into_iter().flat_map(|claim| claim.texts("/spec/accessModes")));
    let node = match modes[..] {
        // No rollout works with ReadWriteOncePod, so that is more than a warning.
        ["ReadOnlyMany" | "ReadWriteOncePod"] => return None,
        ["ReadWriteOnce"] if followed_deployment(app.agent).is_some() => {
            return Some(format!(
                "{key} is ReadWriteOnce, so a second pod starts only on the same node, and shares the data"
            ));
        }
        _ if modes.contains(&"ReadWriteMany") => "",
        _ => "; with ReadWriteOnce, it starts only on the node of stable",
    };
    Some(format!(
        "both versions mount PersistentVolumeClaim {:?}, so an untested candidate has access to its live data{node}",
        key.name
    ))
}

fn used_by(agent: &Object, kind: &str) -> BTreeSet<ObjectKey> {
    read_by_pods(agent, agent.namespace()).map(|reference| reference.key).filter(|key| key.kind.kind == kind).collect()
}

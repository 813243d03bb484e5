//! Siblings: the other Deployments and StatefulSets of an app, such as its workers.

use std::collections::BTreeSet;

use crate::deploy_tool::DeployTool;
use crate::names::{AGENT_LABEL, CLUSTER_CA, SKIP_CHECK_ANNOTATION};
use crate::references::read_by_pods;
use crate::workload::{ReleaseStamp, as_agent, take_image};
use serin_base::object::{ImageRef, Kind, Object, items, short_hash};

/// Two workloads in one namespace are siblings if they share one of these.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SharedPart {
    /// A Helm release, an Application or a Kustomization.
    Release(String),
    /// The repository of the main container. Unrelated apps use the same sidecars.
    Image(String),
    ConfigMap(String),
}

impl SharedPart {
    pub fn all_of(workload: &Object) -> BTreeSet<Self> {
        let mut parts = BTreeSet::from_iter(release_name(workload).map(Self::Release));
        let image = take_image(&mut workload.spec()["template"].clone()).unwrap_or_default();
        parts.extend(image.as_str().map(|image| Self::Image(ImageRef::parse(image).repository.to_owned())));
        for reference in read_by_pods(&as_agent(workload), workload.namespace()) {
            if reference.key.kind == Kind::CONFIG_MAP && reference.key.name != CLUSTER_CA {
                parts.insert(Self::ConfigMap(reference.key.name));
            }
        }
        parts
    }
}

fn release_name(workload: &Object) -> Option<String> {
    match DeployTool::of(workload) {
        Some(DeployTool::Flux(key)) => Some(key.to_string()),
        Some(DeployTool::ArgoCd(application)) => Some(application),
        Some(DeployTool::Helm) => workload.annotation("meta.helm.sh/release-name").map(str::to_owned),
        None => workload.label(AGENT_LABEL).map(str::to_owned),
    }
}

pub fn has_opted_out(workload: &Object) -> bool {
    workload.annotation(SKIP_CHECK_ANNOTATION) == Some("true")
}

/// Whether one Helm release, Application or Kustomization has applied both workloads. A copy by
/// hand keeps the labels and annotations of its original, but has another field manager.
pub fn are_applied_together(one: &Object, other: &Object) -> bool {
    let own = managers(one);
    let others = managers(other);
    let has_same_manager = own.is_empty() || others.is_empty() || !own.is_disjoint(&others);
    has_same_manager && release_name(one).is_some_and(|name| Some(name) == release_name(other))
}

fn managers(workload: &Object) -> BTreeSet<&str> {
    let entries = workload.at("/metadata/managedFields").into_iter().flat_map(items);
    entries.filter(|entry| entry["subresource"].is_null()).filter_map(|entry| entry["manager"].as_str()).collect()
}

/// Such as `Deployment/worker`, which `kubectl` accepts.
pub fn workload_name(workload: &Object) -> String {
    format!("{}/{}", workload.kind().kind, workload.name())
}

/// Identifies the pod template of a sibling. Other versions of the CLI compute it too.
pub fn template_digest(workload: &Object) -> String {
    let mut template = workload.spec()["template"].clone();
    ReleaseStamp::default().write_to(&mut template);
    template.sort_all_objects();
    short_hash(template.to_string().as_bytes())
}

//! Siblings: the other Deployments and StatefulSets of an app, such as its workers.

use std::collections::BTreeSet;

use crate::api::deploy_tool::DeployTool;
use crate::api::names::{AGENT_LABEL, CLUSTER_CA};
use crate::api::references::read_by_pods;
use crate::api::workload::{ReleaseStamp, as_agent, take_image};
use crate::object::{ImageRef, Kind, Object, short_hash};

/// Two workloads in one namespace are siblings if they share one of these.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SharedPart {
    /// A Helm release, an Application or a Kustomization.
    Release(String),
    /// The repository of the main container. Unrelated apps use the same sidecars.
    Image(String),
    ConfigMap(String),
}

impl SharedPart {
    pub(crate) fn all_of(workload: &Object) -> BTreeSet<Self> {
        let release = match DeployTool::of(workload) {
            Some(DeployTool::Flux(key)) => Some(key.to_string()),
            Some(DeployTool::ArgoCd(application)) => Some(application),
            Some(DeployTool::Helm) => workload.annotation("meta.helm.sh/release-name").map(str::to_owned),
            None => workload.label(AGENT_LABEL).map(str::to_owned),
        };
        let mut parts = BTreeSet::from_iter(release.map(Self::Release));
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

/// Such as `Deployment/worker`, which `kubectl` accepts.
pub(crate) fn workload_name(workload: &Object) -> String {
    format!("{}/{}", workload.kind().kind, workload.name())
}

/// Identifies the pod template of a sibling. Other versions of the CLI compute it too.
pub(crate) fn template_digest(workload: &Object) -> String {
    let mut template = workload.spec()["template"].clone();
    ReleaseStamp::default().write_to(&mut template);
    template.sort_all_objects();
    short_hash(template.to_string().as_bytes())
}

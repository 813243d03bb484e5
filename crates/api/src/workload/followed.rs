//! `spec.workloadRef.follow`: an agent whose template is a Deployment that another tool applies.
//!
//! Each pass copies the live Deployment into `spec.workload` of the manifest. From there on, a
//! change of the template is an edit like any other.

use serde_json::Value;

use super::deployment::AdoptedDeployment;
use super::{Isolation, PodSource, STATEFUL_SET, VersionSource, WorkloadKind, WorkloadOwner};
use crate::names::TRAFFIC_GATE;
use crate::reader::SpecReader;
use serin_base::ids::TreePath;
use serin_base::object::{Kind, Object, ObjectKey};

pub const STABLE_SUFFIX: &str = "-stable";

pub(super) struct FollowedDeployment;

impl WorkloadKind for FollowedDeployment {
    fn is_selected_by(&self, spec: &Value) -> bool {
        !spec["workloadRef"]["follow"].is_null()
    }

    fn pods<'a>(&self, spec: &'a Value) -> PodSource<'a> {
        AdoptedDeployment.pods(spec)
    }

    fn has_pack(&self) -> bool {
        false
    }

    fn isolation(&self) -> Isolation {
        Isolation::ReadinessGate
    }

    fn owner(&self) -> WorkloadOwner {
        WorkloadOwner::OtherTool
    }

    fn version_source(&self) -> VersionSource {
        VersionSource::Cluster
    }

    fn stable_name(&self, agent: &str) -> String {
        format!("{agent}{STABLE_SUFFIX}")
    }

    fn pod_label(&self) -> &'static str {
        AdoptedDeployment.pod_label()
    }

    fn service_name<'a>(&self, agent: &'a Object) -> Option<&'a str> {
        AdoptedDeployment.service_name(agent)
    }

    fn check(&self, spec: &Value, reader: &mut SpecReader) {
        AdoptedDeployment.check(spec, reader);
    }
}

/// In a source's `serviceAccounts`, this allows the account in the template of a followed
/// Deployment. It has capital letters, so no ServiceAccount has this name.
pub const FOLLOWED_ACCOUNTS: &str = "FromFollowedDeployment";

/// The key of the Deployment or StatefulSet that an agent follows. Both have the same name.
pub fn followed_deployment(agent: &Object) -> Option<ObjectKey> {
    match VersionSource::of(agent) {
        VersionSource::Cluster => Some(ObjectKey::new(referenced_kind(agent), agent.namespace(), agent.name())),
        VersionSource::Git => None,
    }
}

/// The kind in the `workloadRef` of an agent.
pub fn referenced_kind(agent: &Object) -> Kind {
    if agent.spec()["workloadRef"]["kind"] == *STATEFUL_SET.kind { STATEFUL_SET } else { Kind::DEPLOYMENT }
}

/// The files and directories that a rollback may restore, from the root of the repository.
pub fn revert_paths(agent: &Object) -> Vec<TreePath> {
    agent.texts("/spec/workloadRef/follow/revertPaths").map(TreePath::normal).collect()
}

/// Whether the spec of a pod has Serin's readiness gate.
pub fn has_traffic_gate(pod_spec: &Value) -> bool {
    pod_spec["readinessGates"].as_array().into_iter().flatten().any(|gate| gate["conditionType"] == TRAFFIC_GATE)
}

//! The kinds of workload: what an agent runs as.
//!
//! Other code never reads the spec to tell the kinds apart. It asks for the property that it needs:
//! [`Isolation`], [`WorkloadOwner`], [`VersionSource`], [`pod_source`] or a method of
//! [`WorkloadKind`]. To add a kind, implement that trait in a new file, and list it in [`KINDS`].

pub mod autoscaling;
pub mod facade;
mod cut_off;
mod deadline;
mod deployment;
mod floating_tags;
mod followed;
mod in_place;
mod mode;
mod mode_words;
mod omnia;
mod pod_template;
mod properties;
mod pull_policy;
mod restart_markers;
mod stamp;
mod standalone;
mod strategy;

use serde_json::Value;

use crate::names::{AGENT_LABEL, WORKLOAD_LABEL, candidate_deployment};
use crate::reader::SpecReader;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey, non_null};

pub use cut_off::CutOff;
pub use deadline::progress_deadline;
pub use deployment::{
    AGENT_OF_PART, AUTOSCALER_KINDS, MANAGER_OF_PODS, SCALED_NAME, SCALING_KINDS, WORKLOAD, WORKLOAD_KINDS, Workload,
    as_agent, scaled_deployment, with_pods_of, with_template_of,
};
pub(crate) use deployment::{join_image, take_image};
pub use floating_tags::{ImagePins, floating_tags, has_pulled, helper_tags, third_party_tags, unpinnable_images};
pub use followed::{
    FOLLOWED_ACCOUNTS, STABLE_SUFFIX, followed_deployment, has_traffic_gate, referenced_kind, revert_paths,
};
pub use in_place::{STATEFUL_SET, TESTED_KINDS, checks_release};
pub use mode::RolloutMode;
pub(crate) use pod_template::{CONTAINER_LISTS, ISTIO_VOLUMES, NO_NODE_FILES, containers, template_in};
pub use pod_template::{account_of, below_baseline, images_of, main_container, rights_on_node};
pub use properties::{Isolation, VersionSource, WorkloadOwner};
pub use pull_policy::{CachedContainers, with_original_pull_policy};
pub use restart_markers::RestartMarkers;
pub use stamp::ReleaseStamp;
pub use standalone::Standalone;
pub use strategy::UpdateLimits;

/// An agent has the first kind that its spec selects.
const KINDS: [&dyn WorkloadKind; 5] = [
    &in_place::InPlaceWorkload,
    &followed::FollowedDeployment,
    &deployment::AdoptedDeployment,
    &standalone::StandaloneContainer,
    &omnia::OmniaImages,
];

/// What differs between the kinds. The defaults fit an agent whose objects Serin generates.
pub trait WorkloadKind {
    fn is_selected_by(&self, spec: &Value) -> bool;

    fn pods<'a>(&self, spec: &'a Value) -> PodSource<'a>;

    /// Whether the pods run Omnia's facade and runtime, which read the Kubernetes API.
    fn runs_omnia(&self) -> bool {
        false
    }

    /// Whether a version has a PromptPack. Otherwise it is named after its image.
    fn has_pack(&self) -> bool {
        true
    }

    fn isolation(&self) -> Isolation {
        Isolation::Selector
    }

    fn owner(&self) -> WorkloadOwner {
        WorkloadOwner::Agent
    }

    fn version_source(&self) -> VersionSource {
        VersionSource::Git
    }

    /// The name of the stable Deployment.
    fn stable_name(&self, agent: &str) -> String {
        agent.to_owned()
    }

    /// The label whose value on the pods of an agent is its name.
    fn pod_label(&self) -> &'static str {
        AGENT_LABEL
    }

    fn replicas<'a>(&self, spec: &'a Value) -> Option<&'a Value> {
        non_null(spec, "/runtime/replicas")
    }

    /// `None`: the agent is not autoscaled.
    fn autoscaling(&self, spec: &Value) -> Option<autoscaling::Autoscaling> {
        non_null(spec, "/runtime/autoscaling")
            .filter(|value| value["enabled"] == true)
            .map(autoscaling::Autoscaling::of_fields)
    }

    /// The Service that users call. `None`: the manifest of the agent alone does not tell.
    fn service_name<'a>(&self, agent: &'a Object) -> Option<&'a str> {
        Some(agent.name())
    }

    /// Reports the fields that are invalid for this kind.
    fn check(&self, _spec: &Value, _reader: &mut SpecReader) {}
}

/// What the pods of an agent are rendered from.
#[derive(Clone, Copy)]
pub enum PodSource<'a> {
    Omnia,
    Container(Standalone<'a>),
    /// The user's Deployment. `None`: it is not joined with the agent yet.
    Template(Option<Workload<'a>>),
}

impl<'a> PodSource<'a> {
    pub fn container(self) -> Option<Standalone<'a>> {
        if let Self::Container(container) = self { Some(container) } else { None }
    }

    pub fn template(self) -> Option<Workload<'a>> {
        if let Self::Template(workload) = self { workload } else { None }
    }
}

pub(crate) fn kind_in(spec: &Value) -> &'static dyn WorkloadKind {
    KINDS.into_iter().find(|kind| kind.is_selected_by(spec)).expect("any spec selects the last kind")
}

pub fn workload_kind(agent: &Object) -> &'static dyn WorkloadKind {
    kind_in(agent.spec())
}

pub fn pod_source(agent: &Object) -> PodSource<'_> {
    workload_kind(agent).pods(agent.spec())
}

pub fn adopts_objects(agent: &Object) -> bool {
    WorkloadOwner::of(agent) == WorkloadOwner::Source
}

/// The key of the Deployment that an agent adopts. Both have the same name.
pub fn deployment_of(agent: &Object) -> Option<ObjectKey> {
    adopts_objects(agent).then(|| ObjectKey::new(Kind::DEPLOYMENT, agent.namespace(), agent.name()))
}

/// The objects that an agent adopts, as git has them.
pub fn workload_objects(agent: &Object) -> Vec<Object> {
    match pod_source(agent).template() {
        Some(workload) if adopts_objects(agent) => workload.objects(agent.namespace()),
        Some(_) | None => Vec::new(),
    }
}

pub fn service_name(agent: &Object) -> &str {
    workload_kind(agent).service_name(agent).unwrap_or(agent.name())
}

/// The `Host` headers of requests to the Service of an agent. Empty for generated pods.
pub fn service_hosts(agent: &Object) -> Vec<String> {
    let Some(port) = pod_source(agent).template().and_then(Workload::port) else { return Vec::new() };
    let name = service_name(agent);
    let qualified = [".svc.cluster.local", ".svc", ""].map(|suffix| format!("{name}.{}{suffix}", agent.namespace()));
    qualified.into_iter().chain([name.to_owned()]).flat_map(|host| [format!("{host}:{port}"), host]).collect()
}

/// The namespace and name of the Service of an agent. Routes refer to the agent by them.
pub fn service_key(agent: &Object) -> AgentKey {
    AgentKey::new(agent.namespace(), service_name(agent))
}

/// The name of the agent of a pod. Charts use [`AGENT_LABEL`] for the name of their release.
pub fn agent_of_pod(pod: &Object) -> Option<&str> {
    pod.label(WORKLOAD_LABEL).or_else(|| pod.label(AGENT_LABEL))
}

/// Whether the pods come from a Deployment, which is either adopted or followed.
pub fn has_workload_ref(agent: &Object) -> bool {
    matches!(pod_source(agent), PodSource::Template(_))
}

/// The keys of the stable and the candidate Deployment.
pub fn deployment_keys(agent: &Object) -> [ObjectKey; 2] {
    [stable_name(agent), candidate_deployment(agent.name())]
        .map(|name| ObjectKey::new(Kind::DEPLOYMENT, agent.namespace(), name))
}

pub fn stable_name(agent: &Object) -> String {
    workload_kind(agent).stable_name(agent.name())
}

/// The workload of another tool whose own pods get the tests of an `agent`.
pub fn tested_workload(agent: &Object) -> Option<ObjectKey> {
    if RolloutMode::of(agent).runs_pods() { None } else { followed_deployment(agent) }
}

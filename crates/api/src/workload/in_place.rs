//! `follow.inPlace`: another tool runs the pods, and Serin tests them after each release.

use serde_json::Value;

use super::followed::FollowedDeployment;
use super::{PodSource, RolloutMode, VersionSource, WorkloadKind, WorkloadOwner};
use crate::reader::SpecReader;
use crate::version::maintains_stable;
use serin_base::object::{Kind, Object, non_null};

pub const STATEFUL_SET: Kind = Kind::known("apps", "v1", "StatefulSet");

/// The kinds whose releases Serin can test.
pub const TESTED_KINDS: [Kind; 2] = [Kind::DEPLOYMENT, STATEFUL_SET];

const ONE_VERSION: &str = "not allowed with `follow.inPlace`, because your tool gives each release all traffic";

pub(super) struct InPlaceWorkload;

impl WorkloadKind for InPlaceWorkload {
    fn is_selected_by(&self, spec: &Value) -> bool {
        spec["workloadRef"]["follow"]["inPlace"] == true
    }

    fn pods<'a>(&self, spec: &'a Value) -> PodSource<'a> {
        FollowedDeployment.pods(spec)
    }

    fn has_pack(&self) -> bool {
        false
    }

    fn owner(&self) -> WorkloadOwner {
        WorkloadOwner::OtherTool
    }

    fn version_source(&self) -> VersionSource {
        VersionSource::Cluster
    }

    /// That Deployment exists only until a switch from canaries is complete.
    fn stable_name(&self, agent: &str) -> String {
        FollowedDeployment.stable_name(agent)
    }

    fn pod_label(&self) -> &'static str {
        FollowedDeployment.pod_label()
    }

    fn service_name<'a>(&self, agent: &'a Object) -> Option<&'a str> {
        FollowedDeployment.service_name(agent)
    }

    fn check(&self, spec: &Value, reader: &mut SpecReader) {
        let is_set = |field: &str| {
            let value = non_null(spec, &format!("/{}", field.replace('.', "/")));
            // The preset adds an empty `trafficRouting`.
            value.is_some_and(|value| value.as_object().is_none_or(|fields| !fields.is_empty()))
        };
        for (field, why) in [
            ("runtime", "not allowed with `follow.inPlace`; set the replicas in the workload"),
            ("rollout.backgroundAnalysis", "not allowed with `follow.inPlace`; use an `analysis` step"),
            ("rollout.after", ONE_VERSION),
            ("rollout.stickySession", ONE_VERSION),
            ("rollout.trafficRouting", ONE_VERSION),
        ] {
            if is_set(field) {
                reader.error(format!("spec.{field}"), why);
            }
        }
        let mut has_analysis = false;
        for (index, step) in spec["rollout"]["steps"].as_array().into_iter().flatten().enumerate() {
            has_analysis |= !step["analysis"].is_null();
            if step["analysis"].is_null() && step["pause"]["duration"].as_str().is_none_or(str::is_empty) {
                let why = format!("{ONE_VERSION}; use only analyses and timed pauses");
                reader.error(format!("spec.rollout.steps[{index}]"), why);
            }
        }
        if !has_analysis {
            reader.error("spec.rollout.steps".to_owned(), "`follow.inPlace` requires an `analysis` step");
        }
    }
}

/// Whether Serin also checks the app's other workloads, and the releases that start no rollout.
pub fn checks_release(agent: &Object) -> bool {
    let written = agent.spec()["workloadRef"]["follow"][RolloutMode::of(agent).check_field()].as_bool();
    written.unwrap_or_else(|| maintains_stable(agent))
}

//! Pods under a quota, while the watches disagree.

use std::sync::Arc;

use serde_json::json;

use super::Bench;
use crate::api::names::TRACK_LABEL;
use crate::object::Object;
use crate::rollout::input::context::AgentContext;
use crate::rollout::rules::pods::room;
use crate::rollout::rules::replicas::{DeploymentTarget, DeploymentTargets};
use crate::rollout::state::pods::PodRecord;

#[test]
fn a_new_pod_that_only_its_deployment_counts_yet_has_used_the_free_room() {
    let steps = json!([{"setWeight": 25}, {"pause": {}}]);
    let mut bench = Bench::with_candidate(json!({"steps": steps, "trafficRouting": {"mode": "replicaWeighted"}}));
    bench.run();
    assert_eq!(bench.wanted(), (Some(3), Some(1)));
    bench.pods("support", 3, 2);
    let pod = |track| {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "labels": {TRACK_LABEL: track}}});
        Arc::new(Object::from_value(pod).unwrap())
    };
    bench.world.pods = Some(["stable", "stable", "canary"].map(pod).into());

    let agent = AgentContext::read(&bench.world, bench.now).unwrap();
    let (stable, candidate) = (DeploymentTarget::Update { replicas: 4 }, DeploymentTarget::Update { replicas: 1 });
    let targets = DeploymentTargets { stable, candidate, scale_down_can_wait: false };
    let limited = room::limit(&agent, None, &PodRecord { room: Some(4), ..PodRecord::default() }, targets);
    assert_eq!(limited.stable.replicas(), 3);
}

//! Pods under a quota, while the watches disagree.

use std::sync::Arc;

use serde_json::json;

use super::Bench;
use crate::input::context::AgentContext;
use crate::rules::pods::room;
use crate::rules::replicas::{DeploymentTarget, DeploymentTargets};
use crate::state::pods::PodRecord;
use serin_api::names::TRACK_LABEL;
use serin_base::object::Object;

/// The pods that stable asks for after its third one has used the last room. Its Deployment has
/// `counted` pods, and the watch of pods has `listed`.
fn asked(counted: u32, listed: usize) -> u32 {
    let steps = json!([{"setWeight": 25}, {"pause": {}}]);
    let mut bench = Bench::with_candidate(json!({"steps": steps, "trafficRouting": {"mode": "replicaWeighted"}}));
    bench.run();
    assert_eq!(bench.wanted(), (Some(3), Some(1)));
    bench.pods("support", counted, 2);
    let pod = |track| {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "labels": {TRACK_LABEL: track}}});
        Arc::new(Object::from_value(pod).unwrap())
    };
    bench.world.pods = Some(std::iter::repeat_n("stable", listed).chain(["canary"]).map(pod).collect());

    let agent = AgentContext::read(&bench.world, bench.now).unwrap();
    let (stable, candidate) = (DeploymentTarget::Update { replicas: 4 }, DeploymentTarget::Update { replicas: 1 });
    let targets = DeploymentTargets { stable, candidate, scale_down_can_wait: false };
    room::limit(&agent, None, &PodRecord { room: Some(4), ..PodRecord::default() }, targets).stable.replicas()
}

#[test]
fn a_new_pod_has_used_the_free_room_whichever_watch_shows_it_first() {
    assert_eq!([asked(2, 2), asked(3, 2), asked(2, 3), asked(3, 3)], [3; 4]);
}

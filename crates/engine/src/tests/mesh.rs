//! Traffic that Istio splits: `trafficRouting.mode: mesh`.

use std::sync::Arc;

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::Bench;
use crate::facts::Fact;
use serin_base::ids::MetricValue;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_manifest::decision::{Outcome, RollbackReason};
use serin_measurement::request::{MeasuredValue, Measurement};
use serin_workload::MeshUse;

const STEPS: [&str; 4] = [r#"{"setWeight": 10}"#, r#"{"pause": {}}"#, r#"{"setWeight": 50}"#, r#"{"setWeight": 100}"#];

fn rollout() -> Value {
    let steps: Vec<Value> = STEPS.iter().map(|step| serde_json::from_str(step).unwrap()).collect();
    json!({"steps": steps, "trafficRouting": {"mode": "mesh"}, "rollback": {"mode": "automatic"}})
}

fn in_mesh(rollout: Value) -> Bench {
    let mut bench = Bench::with_candidate(rollout);
    Arc::make_mut(&mut bench.world.settings).mesh = MeshUse::Always;
    bench
}

impl Bench {
    /// The candidate's share in the VirtualService.
    fn routed(&self) -> Option<i64> {
        self.world.live(&Kind::VIRTUAL_SERVICE, "support-rollout")?.integer("/spec/http/0/route/1/weight")
    }

    /// Evaluates until nothing changes, while pods become ready and proxies follow the routes.
    fn follow(&mut self) {
        for _ in 0..10 {
            self.run();
            self.advance(10);
        }
        self.run();
    }
}

#[test]
fn the_first_candidate_pod_waits_for_the_routes() {
    let mut bench = in_mesh(rollout());
    bench.settle();
    assert_eq!((bench.routed(), bench.wanted()), (Some(0), (Some(4), None)));
    bench.advance(10);
    bench.settle();
    assert_eq!((bench.routed(), bench.wanted()), (Some(0), (Some(4), Some(1))));
    bench.run();
    assert_eq!((bench.routed(), bench.wanted()), (Some(10), (Some(4), Some(1))));
    assert_eq!(bench.message(), format!("step 2: pause until resumed: {}", resume_hint(&bench)));
    assert_eq!(bench.status("/rollout/trafficRoutingMode"), "mesh");
    assert_eq!(bench.status("/rollout/trafficWeightEnforced"), true);
}

fn resume_hint(bench: &Bench) -> String {
    format!("run `serin resume`, or set annotation serin.dev/resume: {}@2 in git", bench.state().active.unwrap().id)
}

#[test]
fn the_objects_are_those_of_the_omnia_operator() {
    let mut bench = in_mesh(rollout());
    bench.follow();
    let spec = |kind| bench.world.live(&kind, "support-rollout").unwrap().at("/spec").unwrap().clone();
    // The operator writes the full name, which is wrong in a cluster with another domain.
    let host = "support";
    let destination = |subset: &str, weight: u32, variant: &str| {
        json!({
            "destination": {"host": host, "subset": subset}, "weight": weight,
            "headers": {"request": {"set": {"x-omnia-variant": variant}}},
        })
    };
    let route = [destination("stable", 90, "stable"), destination("canary", 10, "candidate")];
    assert_eq!(spec(Kind::VIRTUAL_SERVICE), json!({"hosts": [host], "http": [{"name": "rollout", "route": route}]}));
    let subset = |name: &str| json!({"name": name, "labels": {"omnia.altairalabs.ai/track": name}});
    assert_eq!(spec(Kind::DESTINATION_RULE), json!({"host": host, "subsets": [subset("stable"), subset("canary")]}));
}

#[test]
fn a_promotion_serves_from_the_candidate_until_stable_has_all_pods() {
    let mut bench = in_mesh(json!({"steps": [{"setWeight": 50}], "trafficRouting": {"mode": "mesh"}}));
    bench.follow();
    let decision = bench.pass().decision.expect("the promotion");
    assert_eq!(decision.outcome, Outcome::Promoted);
    bench.land(&decision);
    bench.settle();
    // Stable keeps its old version until the candidate serves all traffic.
    assert_eq!((bench.routed(), bench.wanted()), (Some(50), (Some(4), Some(4))));
    bench.pods("support-canary", 4, 4);
    bench.settle();
    assert_eq!((bench.routed(), bench.pack_of("support")), (Some(100), "content-1.0.0".to_owned()));
    bench.advance(10);
    bench.settle_with(Ok(0.0));
    assert_eq!((bench.routed(), bench.pack_of("support")), (Some(100), "content-2.0.0".to_owned()));
    bench.all_ready();
    bench.settle_with(Ok(0.0));
    // The proxies may still send traffic to the candidate.
    assert_eq!((bench.routed(), bench.wanted()), (Some(0), (Some(4), Some(4))));
    bench.advance(10);
    bench.settle_with(Ok(0.0));
    assert_eq!(bench.wanted(), (Some(4), None));
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Promoted { .. })), 1);
}

impl Bench {
    /// Counts the open connections whenever the engine asks.
    fn settle_with(&mut self, open: Result<f64, &str>) {
        for _ in 0..30 {
            let evaluation = self.pass();
            for request in &evaluation.measurements {
                let value = |open| MeasuredValue { value: MetricValue::new(open).unwrap(), warnings: Vec::new() };
                let result = open.map(value).map_err(str::to_owned);
                self.world.analysis.measurements = vec![Measurement {
                    target: request.target.clone(),
                    at: self.now,
                    result,
                    details: Default::default(),
                }];
            }
            if evaluation.plan.is_empty() && evaluation.measurements.is_empty() {
                return;
            }
        }
        panic!("no fixpoint");
    }

    /// A promotion whose traffic has just reached the candidate.
    fn promoting() -> Self {
        let mut bench = in_mesh(json!({"steps": [{"setWeight": 100}], "trafficRouting": {"mode": "mesh"}}));
        bench.follow();
        let decision = bench.pass().decision.expect("the promotion");
        bench.land(&decision);
        bench.settle();
        bench
    }
}

#[test]
fn a_promotion_waits_until_old_pods_have_no_open_connections() {
    let mut bench = Bench::promoting();
    bench.settle_with(Ok(2.0));
    assert_eq!(bench.pack_of("support"), "content-1.0.0");
    assert_eq!(bench.message(), "promoting: waiting for open connections to the old pods of stable to end");
    bench.advance(5);
    bench.settle_with(Ok(0.0));
    assert_eq!(bench.pack_of("support"), "content-2.0.0");
    bench.all_ready();
    bench.settle_with(Ok(1.0));
    bench.advance(10);
    bench.settle_with(Ok(1.0));
    assert_eq!((bench.routed(), bench.wanted()), (Some(0), (Some(4), Some(4))));
    bench.advance(5);
    bench.settle_with(Ok(0.0));
    assert_eq!(bench.wanted(), (Some(4), None));
}

#[test]
fn a_promotion_does_not_wait_for_ever() {
    let mut bench = Bench::promoting();
    // The time counts from the last change of the routes.
    bench.annotate("serin.dev/drain-timeout", "5m");
    bench.settle_with(Ok(2.0));
    assert_eq!(bench.pack_of("support"), "content-1.0.0");
    bench.advance(300);
    bench.settle_with(Ok(2.0));
    assert_eq!(bench.pack_of("support"), "content-2.0.0");
    // Without an answer, nobody knows whether anything is left.
    let mut bench = Bench::promoting();
    bench.settle_with(Err("no route to host"));
    assert_eq!(bench.pack_of("support"), "content-2.0.0");
}

#[test]
fn a_missing_stable_pod_at_the_end_of_a_promotion_moves_no_traffic_back() {
    let mut bench = Bench::promoting();
    bench.settle_with(Ok(0.0));
    bench.all_ready();
    bench.settle_with(Ok(1.0));
    assert_eq!((bench.routed(), bench.wanted()), (Some(0), (Some(4), Some(4))));
    bench.pods("support", 4, 3);
    bench.settle_with(Ok(1.0));
    assert_eq!(bench.routed(), Some(0));
}

#[test]
fn a_promotion_ends_although_the_clock_was_set_back_or_the_mesh_is_gone() {
    let mut bench = Bench::promoting();
    bench.now -= SignedDuration::from_hours(1);
    for _ in 0..5 {
        bench.settle_with(Ok(0.0));
        bench.all_ready();
        bench.advance(10);
    }
    assert_eq!((bench.pack_of("support"), bench.wanted()), ("content-2.0.0".to_owned(), (Some(4), None)));

    let mut bench = Bench::promoting();
    bench.world.server.missing_kinds = [Kind::VIRTUAL_SERVICE].into();
    bench.world.live.retain(|object| !object.is_of(&Kind::VIRTUAL_SERVICE));
    for _ in 0..5 {
        bench.run();
        bench.advance(10);
    }
    assert_eq!((bench.pack_of("support"), bench.wanted()), ("content-2.0.0".to_owned(), (Some(4), None)));
}

#[test]
fn a_virtual_service_cannot_take_the_traffic_of_another_service() {
    let mode = |host: &str| {
        let mut bench = in_mesh(rollout());
        bench.push(|spec| spec["rollout"]["trafficRouting"]["mesh"] = json!({"hosts": [host]}));
        bench.follow();
        bench.status("/rollout/trafficRoutingMode")
    };
    for host in ["support", "support.prod.svc.corp.example", "support.prod.svc.cluster.local", "chat.example.com"] {
        assert_eq!(mode(host), "mesh", "{host}");
    }
    for host in ["payments", "payments.bank", "payments.bank.svc.cluster.local", "*", "*.bank.svc.cluster.local"] {
        assert_eq!(mode(host), "replicaWeighted", "{host}");
    }
}

#[test]
fn a_rollback_takes_the_traffic_away_and_then_the_pods() {
    let mut bench = in_mesh(rollout());
    bench.follow();
    bench.push(|spec| spec["rollout"]["candidate"] = Value::Null);
    bench.settle();
    assert_eq!((bench.routed(), bench.wanted()), (Some(0), (Some(4), Some(1))));
    bench.advance(10);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), None));
    assert!(bench.state().active.is_none());
}

#[test]
fn pods_that_fail_lose_their_traffic() {
    let mut bench = in_mesh(json!({"steps": [{"setWeight": 50}, {"pause": {}}], "trafficRouting": {}}));
    bench.follow();
    assert_eq!((bench.routed(), bench.wanted()), (Some(50), (Some(4), Some(2))));
    bench.pods("support-canary", 2, 1);
    bench.settle();
    assert_eq!(bench.routed(), Some(25));
    bench.pods("support-canary", 2, 0);
    bench.settle();
    assert_eq!(bench.routed(), Some(0));
    bench.pods("support-canary", 2, 2);
    bench.settle();
    assert_eq!(bench.routed(), Some(50));
}

#[test]
fn an_analysis_at_weight_zero_has_a_pod() {
    let steps = json!([{"setWeight": 0}, {"pause": {}}, {"setWeight": 100}]);
    let mut bench = in_mesh(json!({"steps": steps, "trafficRouting": {}}));
    bench.follow();
    assert_eq!((bench.routed(), bench.wanted()), (Some(0), (Some(4), Some(1))));
}

#[test]
fn another_mode_rolls_back_and_starts_again() {
    let mut bench = in_mesh(rollout());
    bench.follow();
    bench.push(|spec| spec["rollout"]["trafficRouting"]["mode"] = "replicaWeighted".into());
    bench.settle();
    assert_eq!((bench.routed(), bench.wanted()), (Some(0), (Some(4), Some(1))));
    assert!(
        bench
            .facts
            .iter()
            .any(|fact| { matches!(fact, Fact::RolledBack { reason: RollbackReason::RoutingChanged, .. }) })
    );
    bench.follow();
    assert!(bench.world.live(&Kind::VIRTUAL_SERVICE, "support-rollout").is_none());
    assert!(bench.world.live(&Kind::DESTINATION_RULE, "support-rollout").is_none());
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 2);
    assert_eq!(bench.status("/rollout/trafficRoutingMode"), "replicaWeighted");
}

#[test]
fn the_mode_depends_on_the_mesh() {
    let modes = |routing: Value, mesh: MeshUse| {
        let mut bench = Bench::with_candidate(json!({"steps": [{"pause": {}}], "trafficRouting": routing}));
        Arc::make_mut(&mut bench.world.settings).mesh = mesh;
        bench.follow();
        let degraded = bench.status("/conditions").as_array().unwrap().iter().any(|it| it["type"] == "TrafficRouting");
        (bench.status("/rollout/trafficRoutingMode"), degraded)
    };
    assert_eq!(modes(json!({}), MeshUse::Always), ("mesh".into(), false));
    assert_eq!(modes(json!({}), MeshUse::Never), ("replicaWeighted".into(), false));
    assert_eq!(modes(json!({"mode": "mesh"}), MeshUse::Never), ("replicaWeighted".into(), true));
    assert_eq!(modes(json!({"mode": "replicaWeighted"}), MeshUse::Always), ("replicaWeighted".into(), false));
}

#[test]
fn the_labels_of_namespace_and_pods_tell_whether_they_are_in_the_mesh() {
    let mut bench = Bench::with_candidate(rollout());
    let mut waypoint =
        Object::bare(&ObjectKey::new(Kind { kind: "Gateway".into(), ..Kind::HTTP_ROUTE }, "prod", "gate"));
    waypoint.set(&["status", "addresses"], json!([{"value": "10.0.0.1"}]));
    bench.world.routers.related.objects.push(Arc::new(waypoint));
    let mut why = |labels: Value, change: fn(&mut Value)| {
        let mut namespace = Object::bare(&ObjectKey::new(Kind::NAMESPACE, "", "prod"));
        namespace.set(&["metadata", "labels"], labels);
        bench.world.routers.found = vec![Arc::new(namespace)];
        bench.edit_spec(change);
        bench.settle();
        let conditions = bench.status("/conditions");
        let found = conditions.as_array().unwrap().iter().find(|it| it["type"] == "TrafficRouting");
        found.map(|found| found["message"].as_str().unwrap().rsplit_once("replicaWeighted: ").unwrap().1.to_owned())
    };
    let not_in_mesh = "the pods are not in the mesh; label namespace prod with istio-injection=enabled";
    assert_eq!(why(json!({}), |_| ()).as_deref(), Some(not_in_mesh));
    assert_eq!(why(json!({"istio-injection": "enabled"}), |_| ()), None);
    assert_eq!(why(json!({"istio.io/rev": "canary"}), |_| ()), None);
    let ambient = json!({"istio.io/dataplane-mode": "ambient"});
    let needs_waypoint = "an ambient mesh splits traffic only with a waypoint; set trafficRouting.mesh.waypoint";
    assert_eq!(why(ambient.clone(), |_| ()).as_deref(), Some(needs_waypoint));
    let set_waypoint = |spec: &mut Value| spec["rollout"]["trafficRouting"]["mesh"] = json!({"waypoint": "gate"});
    assert_eq!(why(ambient, set_waypoint), None);
    let label = bench.world.live(&Kind::SERVICE, "support").unwrap().label("istio.io/use-waypoint").map(str::to_owned);
    assert_eq!(label.as_deref(), Some("gate"));
}

#[test]
fn the_labels_of_the_namespace_are_read_again_while_they_matter() {
    let mut bench = in_mesh(rollout());
    bench.follow();
    let wake_at = |bench: &mut Bench| bench.settle().wake_at;
    assert_eq!(wake_at(&mut bench), Some(bench.now + SignedDuration::from_mins(1)));
    Arc::make_mut(&mut bench.world.settings).mesh = MeshUse::Never;
    bench.push(|spec| spec["rollout"]["candidate"] = Value::Null);
    bench.follow();
    assert_eq!(wake_at(&mut bench), Some(bench.now + SignedDuration::from_mins(1)));
    bench.push(|spec| spec["rollout"]["trafficRouting"]["mode"] = "replicaWeighted".into());
    assert_eq!(wake_at(&mut bench), None);
}

#[test]
fn edits_by_others_are_corrected() {
    let mut bench = in_mesh(rollout());
    bench.follow();
    let key = ObjectKey::new(Kind::VIRTUAL_SERVICE, "prod", "support-rollout");
    let live = bench.world.live.iter_mut().find(|live| live.is_named_by(&key)).unwrap();
    let before = live.at("/spec").unwrap().clone();
    let edited = Arc::make_mut(live);
    edited.set(&["metadata", "labels", "team"], "theirs");
    edited.set(&["spec", "gateways"], json!(["theirs"]));
    bench.settle();
    let live = bench.world.live_at(&key).unwrap();
    assert_eq!((live.at("/spec"), live.label("team")), (Some(&before), Some("theirs")));
}

#[test]
fn without_routes_there_is_no_candidate_pod() {
    let mut bench = in_mesh(rollout());
    let key = ObjectKey::new(Kind::VIRTUAL_SERVICE, "prod", "support-rollout");
    bench.world.live.push(Arc::new(Object::bare(&key)));
    bench.settle();
    bench.advance(3600);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), None));
    assert_eq!(bench.condition("TrafficRouting"), ("False".to_owned(), "Degraded".to_owned()));
    assert!(bench.message().contains("VirtualService prod/support-rollout already exists"));
}

#[test]
fn renamed_subsets_stay_until_the_proxies_follow() {
    let mut bench = in_mesh(rollout());
    bench.follow();
    let names = |bench: &Bench| -> Vec<String> {
        let live = bench.world.live(&Kind::DESTINATION_RULE, "support-rollout").unwrap();
        let subsets = live.at("/spec/subsets").unwrap().as_array().unwrap().clone();
        subsets.iter().map(|subset| subset["name"].as_str().unwrap().to_owned()).collect()
    };
    bench.push(|spec| spec["rollout"]["trafficRouting"]["mesh"] = json!({"candidateSubset": "next"}));
    bench.settle();
    assert_eq!(names(&bench), ["stable", "next", "canary"]);
    bench.advance(10);
    bench.settle();
    assert_eq!(names(&bench), ["stable", "next"]);
}

//! Traffic that Istio objects of the user split: `trafficRouting.mode: external`.

use std::sync::Arc;

use serde_json::{Value, json};

use super::Bench;
use crate::WriteRefusal;
use serin_api::names::ROUTING_FINALIZER;
use serin_base::object::{Kind, Object, ObjectKey};

fn rollout() -> Value {
    json!({
        "steps": [{"setWeight": 10}, {"pause": {}}, {"setWeight": 100}],
        "trafficRouting": {"istio": {
            "virtualService": {"name": "web", "routes": ["primary", "beta"]}, "destinationRule": {"name": "web"},
        }},
        "stickySession": {"hashOn": "x-user-id"},
    })
}

/// The Istio objects of the user.
fn istio_objects() -> [Object; 2] {
    let destination =
        |subset: &str, weight: u32| json!({"destination": {"host": "support", "subset": subset}, "weight": weight});
    let split = json!([destination("stable", 100), destination("canary", 0)]);
    let subset = |name: &str| json!({"name": name, "labels": {"omnia.altairalabs.ai/track": name}});
    let routes = json!([{"name": "primary", "route": split}, {"name": "beta", "route": split}, {"name": "rest", "route": split}]);
    [
        (Kind::VIRTUAL_SERVICE, json!({"hosts": ["support"], "gateways": ["edge"], "http": routes})),
        (Kind::DESTINATION_RULE, json!({"host": "support", "subsets": [subset("stable"), subset("canary")]})),
    ]
    .map(|(kind, spec)| {
        let mut object = Object::bare(&ObjectKey::new(kind, "prod", "web"));
        object.set(&["metadata", "uid"], object.kind().kind.to_string());
        object.set(&["metadata", "resourceVersion"], "1");
        object.set(&["metadata", "generation"], 1);
        object.set(&["spec"], spec);
        object
    })
}

fn bench() -> Bench {
    let mut bench = Bench::with_candidate(rollout());
    bench.world.routers.user_objects = istio_objects().map(Arc::new).into();
    bench
}

impl Bench {
    fn user_object(&mut self, kind: &Kind) -> &mut Object {
        Arc::make_mut(self.world.routers.user_objects.iter_mut().find(|object| object.is_of(kind)).unwrap())
    }

    /// The candidate's share in each route of the user.
    fn shares(&mut self) -> Vec<i64> {
        let routes = self.user_object(&Kind::VIRTUAL_SERVICE);
        (0..3).map(|i| routes.integer(&format!("/spec/http/{i}/route/1/weight")).unwrap()).collect()
    }

    fn load_balancer(&mut self) -> Value {
        self.user_object(&Kind::DESTINATION_RULE).at("/spec/trafficPolicy/loadBalancer").cloned().unwrap_or_default()
    }

    fn finalizers(&self) -> Value {
        self.world.agent.at("/metadata/finalizers").cloned().unwrap_or_default()
    }

    fn follow_routes(&mut self) {
        for _ in 0..10 {
            self.run();
            self.advance(10);
        }
        self.run();
    }
}

#[test]
fn only_the_listed_routes_follow_the_weight() {
    let mut bench = bench();
    bench.follow_routes();
    assert_eq!(bench.shares(), [10, 10, 0]);
    assert_eq!(bench.wanted(), (Some(4), Some(1)));
    assert_eq!(bench.status("/rollout/trafficRoutingMode"), "external");
    assert_eq!(bench.status("/rollout/trafficWeightEnforced"), true);
    bench.push(|spec| spec["rollout"]["candidate"] = Value::Null);
    bench.follow_routes();
    assert_eq!(bench.shares(), [0, 0, 0]);
    assert_eq!(bench.wanted(), (Some(4), None));
    let [mut routes, mut rule] = istio_objects();
    let changed = [&mut routes, &mut rule].map(|object| object.at("/spec").cloned());
    assert_eq!(
        bench.world.routers.user_objects.iter().map(|object| object.at("/spec").cloned()).collect::<Vec<_>>(),
        changed
    );
}

#[test]
fn the_hash_of_a_sticky_session_replaces_the_load_balancer_during_the_rollout() {
    for original in [Value::Null, json!({"simple": "LEAST_REQUEST"})] {
        let mut bench = bench();
        if !original.is_null() {
            bench
                .user_object(&Kind::DESTINATION_RULE)
                .set(&["spec", "trafficPolicy", "loadBalancer"], original.clone());
        }
        let before = bench.user_object(&Kind::DESTINATION_RULE).at("/spec").cloned();
        bench.follow_routes();
        assert_eq!(bench.load_balancer(), json!({"consistentHash": {"httpHeaderName": "x-user-id"}}));
        assert_eq!(bench.finalizers(), json!([ROUTING_FINALIZER]));
        // Another header replaces the first one.
        bench.push(|spec| spec["rollout"]["stickySession"]["hashOn"] = "x-team".into());
        bench.follow_routes();
        assert_eq!(bench.load_balancer(), json!({"consistentHash": {"httpHeaderName": "x-team"}}));
        bench.push(|spec| spec["rollout"]["candidate"] = Value::Null);
        bench.follow_routes();
        assert_eq!(bench.load_balancer(), original);
        assert_eq!(bench.user_object(&Kind::DESTINATION_RULE).at("/spec").cloned(), before);
        assert_eq!(bench.finalizers(), json!([]));
    }
}

#[test]
fn a_deleted_agent_gives_the_traffic_back_first() {
    let mut bench = bench();
    bench.follow_routes();
    Arc::make_mut(&mut bench.world.agent).set(&["metadata", "deletionTimestamp"], "2026-01-01T00:00:00Z");
    bench.pass();
    assert_eq!((bench.shares(), bench.load_balancer()), (vec![0, 0, 0], Value::Null));
    assert_eq!(bench.finalizers(), json!([ROUTING_FINALIZER]));
    bench.settle();
    assert_eq!(bench.finalizers(), json!([]));
}

/// `kubectl delete --cascade=foreground` deletes the AgentRollout first.
#[test]
fn a_deleted_agent_gives_the_traffic_back_also_without_its_state() {
    let mut bench = bench();
    bench.follow_routes();
    bench.lose_state();
    Arc::make_mut(&mut bench.world.agent).set(&["metadata", "deletionTimestamp"], "2026-01-01T00:00:00Z");
    bench.settle();
    assert_eq!((bench.shares(), bench.load_balancer()), (vec![0, 0, 0], Value::Null));
    assert_eq!(bench.finalizers(), json!([]));
}

#[test]
fn routes_that_cannot_be_split_are_reported_and_get_no_candidate() {
    let edit = |kind: Kind, edit: fn(&mut Value)| {
        let mut bench = bench();
        let object = bench.user_object(&kind);
        edit(object.fields_mut().get_mut("spec").unwrap());
        bench.settle();
        bench.advance(3600);
        bench.settle();
        assert_eq!((bench.shares_of_candidate(), bench.wanted()), (0, (Some(4), None)));
        assert_eq!(bench.condition("TrafficRouting"), ("False".to_owned(), "Degraded".to_owned()));
        bench.degraded()
    };
    let routes = |change| edit(Kind::VIRTUAL_SERVICE, change);
    assert_eq!(routes(|spec| spec["http"] = Value::Null), "VirtualService prod/web has no HTTP routes");
    assert_eq!(
        routes(|spec| spec["http"][1]["name"] = "x".into()),
        "VirtualService prod/web has no HTTP route \"beta\""
    );
    assert_eq!(
        routes(|spec| spec["http"][0]["route"][1]["destination"]["subset"] = "next".into()),
        "route \"primary\" of VirtualService prod/web must have one destination with subset \"canary\", got 0"
    );
    assert_eq!(
        routes(|spec| {
            let other = json!({"destination": {"host": "other"}, "weight": 20});
            spec["http"][0]["route"].as_array_mut().unwrap().push(other);
        }),
        "route \"primary\" of VirtualService prod/web sends 20% to another destination; only subsets \"stable\" and \
         \"canary\" may have a weight"
    );
    assert_eq!(
        routes(|spec| spec["http"][0]["route"][0]["destination"]["host"] = "billing".into()),
        "route \"primary\" of VirtualService prod/web sends traffic to host \"billing\", which is not the Service of this \
         agent"
    );
    let rule = |change| edit(Kind::DESTINATION_RULE, change);
    assert_eq!(
        rule(|spec| spec["host"] = "support.other".into()),
        "DestinationRule prod/web is for host \"support.other\", which is not the Service of this agent"
    );
    assert_eq!(
        rule(|spec| spec["subsets"][1]["name"] = "next".into()),
        "DestinationRule prod/web has no subset \"canary\""
    );
    assert_eq!(
        rule(|spec| spec["subsets"][1]["labels"] = json!({"track": "canary"})),
        "subset \"canary\" of DestinationRule prod/web must select the label omnia.altairalabs.ai/track: canary"
    );
}

impl Bench {
    fn shares_of_candidate(&self) -> i64 {
        let routes =
            self.world.routers.user_objects.iter().find(|object| object.is_of(&Kind::VIRTUAL_SERVICE)).unwrap();
        routes.integer("/spec/http/0/route/1/weight").unwrap_or(0)
    }

    /// The message of the condition `TrafficRouting`.
    fn degraded(&self) -> String {
        let conditions = self.status("/conditions");
        let found =
            conditions.as_array().unwrap().iter().find(|it| it["type"] == "TrafficRouting" && it["status"] == "False");
        found.map(|found| found["message"].as_str().unwrap().to_owned()).unwrap_or_default()
    }
}

#[test]
fn missing_objects_are_reported_until_they_exist() {
    let mut bench = bench();
    let objects = std::mem::take(&mut bench.world.routers.user_objects);
    bench.settle();
    assert_eq!(bench.degraded(), "VirtualService prod/web not found");
    assert_eq!(bench.message(), "candidate not started: VirtualService prod/web not found");
    bench.world.routers.user_objects = objects;
    bench.follow_routes();
    assert_eq!((bench.degraded(), bench.shares()), (String::new(), vec![10, 10, 0]));
    // In flight, the rollout holds where it is.
    let objects = std::mem::take(&mut bench.world.routers.user_objects);
    bench.follow_routes();
    assert_eq!(bench.message(), "step 2: pause until resumed: VirtualService prod/web not found");
    assert_eq!(bench.wanted(), (Some(4), Some(1)));
    bench.world.routers.user_objects = objects;
    bench.world.server.missing_kinds = [Kind::VIRTUAL_SERVICE].into();
    bench.settle();
    assert_eq!(
        bench.degraded(),
        "mode external needs Istio: the CRDs of networking.istio.io/v1 are not installed, or Serin has no permission to read them"
    );
}

/// The other agent may be in a rollout too.
#[test]
fn an_agent_leaves_the_routes_alone_after_they_lead_to_another_agent() {
    let mut bench = bench();
    bench.follow_routes();
    for kind in [Kind::VIRTUAL_SERVICE, Kind::DESTINATION_RULE] {
        let object = bench.user_object(&kind);
        let spec = object.at("/spec").unwrap().to_string().replace("\"support\"", "\"billing\"");
        object.set(&["spec"], serde_json::from_str::<Value>(&spec).unwrap());
    }
    let theirs = bench.world.routers.user_objects.clone();
    bench.follow_routes();
    let problem = "route \"primary\" of VirtualService prod/web sends traffic to host \"billing\", which is not the Service of this agent";
    assert_eq!(bench.degraded(), problem);
    bench.push(|spec| spec["rollout"]["candidate"] = Value::Null);
    bench.follow_routes();
    assert_eq!(bench.world.routers.user_objects, theirs);
    assert_eq!((bench.wanted(), bench.finalizers()), ((Some(4), None), json!([])));
}

#[test]
fn the_other_routes_still_follow_after_one_leads_to_another_agent() {
    let mut bench = bench();
    bench.follow_routes();
    let routes = bench.user_object(&Kind::VIRTUAL_SERVICE);
    let mut spec = routes.at("/spec").unwrap().clone();
    let beta = spec["http"][1].to_string().replace("\"support\"", "\"billing\"");
    spec["http"][1] = serde_json::from_str(&beta).unwrap();
    routes.set(&["spec"], spec);
    bench.push(|spec| spec["rollout"]["candidate"] = Value::Null);
    bench.follow_routes();
    assert_eq!((bench.shares(), bench.wanted()), (vec![0, 10, 0], (Some(4), None)));
}

#[test]
fn the_routes_of_another_application_never_change() {
    let mut bench = bench();
    bench.follow_routes();
    let [mut theirs, _] = istio_objects();
    let mut spec = theirs.at("/spec").unwrap().to_string().replace("support", "billing");
    spec = spec.replace("canary", "v1").replace("stable", "v2").replace("100", "1");
    theirs.set(&["spec"], serde_json::from_str::<Value>(&spec).unwrap());
    theirs.set(&["metadata", "name"], "billing");
    bench.world.routers.user_objects.push(Arc::new(theirs.clone()));
    bench.push(|spec| {
        spec["rollout"]["trafficRouting"]["istio"] = json!({
            "virtualService": {"name": "billing", "routes": ["primary"]},
            "destinationRule": {"name": "web", "stableSubset": "v1", "candidateSubset": "v2"},
        });
    });
    bench.follow_routes();
    Arc::make_mut(&mut bench.world.agent).set(&["metadata", "deletionTimestamp"], "2026-01-01T00:00:00Z");
    bench.settle();
    assert_eq!(bench.world.routers.user_objects.last().unwrap().at("/spec"), theirs.at("/spec"));
    assert_eq!((bench.shares(), bench.finalizers()), (vec![0, 0, 0], json!([])));
}

#[test]
fn a_refused_write_is_reported_and_the_rollout_waits() {
    let mut bench = bench();
    let key = ObjectKey::new(Kind::VIRTUAL_SERVICE, "prod", "web");
    let why = "virtualservices.networking.istio.io \"web\" is forbidden".to_owned();
    bench.world.server.refused_applies.insert(key, WriteRefusal { why: why.clone(), is_due: false });
    bench.follow_routes();
    assert_eq!((bench.shares(), bench.wanted()), (vec![0, 0, 0], (Some(4), Some(1))));
    assert_eq!(bench.degraded(), why);
    bench.world.server.refused_applies.clear();
    bench.follow_routes();
    assert_eq!(bench.shares(), [10, 10, 0]);
}

#[test]
fn renamed_subsets_start_the_rollout_again_without_traffic_on_the_old_candidate() {
    let mut bench = bench();
    bench.follow_routes();
    bench.push(|spec| {
        spec["rollout"]["trafficRouting"]["istio"]["destinationRule"]["candidateSubset"] = "next".into();
    });
    let mut rename = |kind: Kind, pointers: &[&str]| {
        let mut value = Value::Object(bench.user_object(&kind).fields().clone());
        for pointer in pointers {
            *value.pointer_mut(pointer).unwrap() = "next".into();
        }
        *bench.user_object(&kind) = Object::from_value(value).unwrap();
    };
    rename(Kind::DESTINATION_RULE, &["/spec/subsets/1/name"]);
    rename(
        Kind::VIRTUAL_SERVICE,
        &["/spec/http/0/route/1/destination/subset", "/spec/http/1/route/1/destination/subset"],
    );
    bench.settle();
    assert_eq!(bench.shares(), [0, 0, 0]);
    assert_eq!(bench.wanted(), (Some(4), Some(1)), "the proxies may still send traffic");
    bench.follow_routes();
    assert_eq!((bench.shares(), bench.state().started_rollouts), (vec![10, 10, 0], 2));
}

//! Deployments that an earlier release has written.

use std::sync::Arc;

use serde_json::{Value, json};

use super::Bench;
use super::standalone::standalone;
use crate::writes::workloads::apply;
use serin_api::names::{APPLIED_ANNOTATION, KEPT_TEMPLATE_ANNOTATION};
use serin_base::object::{FieldManager, Kind, Object, Part};
use serin_manifest::apply::{add_hash, hash_of, owned_fields};
use serin_workload::earlier_deployments;

/// The Deployment that the first release to run `agent` applies instead of `live`, without its
/// hash.
fn of_first_release(agent: &Object, live: &Object) -> Object {
    let mut rendered = owned_fields(live, FieldManager::Rollout, Part::Main);
    rendered.remove_annotation(APPLIED_ANNOTATION);
    earlier_deployments(agent, &rendered).pop().unwrap()
}

impl Bench {
    /// Replaces the Deployments with those of the first release.
    fn downgrade(&mut self) {
        for live in self.world.live.clone().iter().filter(|live| live.is_of(&Kind::DEPLOYMENT)) {
            let mut earlier = of_first_release(&self.world.agent, live);
            add_hash(&mut earlier);
            self.perform(&apply(earlier, Some(live), Part::Main));
        }
        self.all_ready();
    }

    fn templates(&self) -> [Option<Value>; 2] {
        ["support", "support-canary"].map(|name| self.deployment(name)?.at("/spec/template").cloned())
    }
}

/// A rollout that pauses at 50 %, with the Deployments of the first release.
fn upgraded() -> Bench {
    let steps = json!([{"setWeight": 50}, {"pause": {"duration": "1m"}}, {"setWeight": 100}]);
    let mut bench = Bench::with_candidate(json!({"steps": steps, "trafficRouting": {}}));
    bench.run();
    bench.downgrade();
    bench
}

fn is_current(template: &Option<Value>) -> bool {
    template.as_ref().unwrap()["spec"]["containers"][0]["startupProbe"].is_object()
}

#[test]
fn both_versions_keep_their_pods_until_the_promotion_changes_stable() {
    let mut bench = upgraded();
    let before = bench.templates();
    bench.run();
    bench.push(|spec| spec["runtime"]["replicas"] = 6.into());
    bench.advance(60);
    let decision = bench.run().decision.expect("the promotion");
    assert_eq!(bench.templates(), before);
    bench.land(&decision);
    bench.settle();
    assert_eq!(bench.templates()[1], before[1], "the candidate has all traffic");
    bench.run();
    assert!(is_current(&bench.templates()[0]));
}

#[test]
fn a_change_that_the_earlier_template_does_not_show_replaces_the_pods() {
    for has_run_before in [true, false] {
        let mut bench = upgraded();
        if has_run_before {
            bench.run();
        }
        bench.push(|spec| spec["externalAuth"] = json!({"clientKeys": {}}));
        bench.run();
        assert!(bench.templates().iter().all(is_current), "{has_run_before}");
    }
}

#[test]
fn an_edit_of_a_kept_deployment_is_reverted_to_the_earlier_template() {
    let mut bench = upgraded();
    bench.run();
    let before = bench.templates();
    let live = bench.world.live.iter_mut().find(|live| live.is_of(&Kind::DEPLOYMENT)).unwrap();
    Arc::make_mut(live).set(&["spec", "template", "spec", "containers"], json!([{"name": "other"}]));
    Arc::make_mut(live).set(&["metadata", "managedFields"], json!([]));
    bench.run();
    assert_eq!(bench.templates(), before);
}

#[test]
fn a_template_of_the_operator_that_the_first_release_has_kept_stays() {
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 100}]}));
    bench.run();
    let live = Arc::clone(bench.deployment("support").unwrap());
    let mut kept = of_first_release(&bench.world.agent, &live);
    let hash = hash_of(&kept);
    kept.set(&["metadata", "annotations", KEPT_TEMPLATE_ANNOTATION], hash);
    kept.set(&["spec", "template", "spec", "containers"], json!([{"name": "theirs"}]));
    add_hash(&mut kept);
    bench.perform(&apply(kept, Some(&live), Part::Main));
    let before = bench.templates();
    bench.run();
    assert_eq!(bench.templates(), before);
    bench.push(|spec| spec["externalAuth"] = json!({"edgeTrust": {}}));
    bench.run();
    assert!(is_current(&bench.templates()[0]));
}

#[test]
fn standalone_pods_of_0_2_0_stay_with_service_links_and_are_replaced_without() {
    for is_enabled in [true, false] {
        let mut bench = standalone();
        bench.downgrade();
        let before = bench.templates();
        bench.run();
        assert_eq!(bench.templates(), before);
        bench.push(|spec| spec["podOverrides"] = json!({"enableServiceLinks": is_enabled}));
        bench.run();
        assert_eq!(bench.templates() == before, is_enabled);

        bench.push(|spec| spec["framework"]["image"] = "bot:2".into());
        bench.run();
        let pod = &bench.deployment("support").unwrap().spec()["template"]["spec"];
        assert_eq!(pod["containers"][0]["image"], "bot:2");
        assert_eq!(pod["enableServiceLinks"].as_bool().unwrap_or(true), is_enabled);
    }
}

#[test]
fn the_sidecar_gets_its_drain_duration_with_the_next_change_of_the_pods() {
    for (written, expected) in [
        (None, "terminationDrainDuration: 150s\n"),
        (Some("concurrency: 1"), "terminationDrainDuration: 150s\nconcurrency: 1"),
        (Some(r#"{"concurrency": 1}"#), r#"{"terminationDrainDuration": "150s", "concurrency": 1}"#),
        (Some("terminationDrainDuration: 9s"), "terminationDrainDuration: 9s"),
    ] {
        const NAME: &str = "proxy.istio.io/config";
        let config = |bench: &Bench| bench.templates()[0].as_ref().unwrap()["metadata"]["annotations"][NAME].clone();
        let mut bench = Bench::new(json!({"steps": [{"setWeight": 100}]}));
        bench.push(|spec| {
            spec["facades"][0]["drainTimeout"] = "2m".into();
            spec["extraPodAnnotations"] = written.map_or(json!({}), |text| json!({NAME: text}));
        });
        bench.run();
        let live = Arc::clone(bench.deployment("support").unwrap());
        let mut of_0_4_0 = owned_fields(&live, FieldManager::Rollout, Part::Main);
        of_0_4_0.remove_annotation(APPLIED_ANNOTATION);
        of_0_4_0.merge(&json!({"spec": {"template": {"metadata": {"annotations": {NAME: written}}}}}));
        add_hash(&mut of_0_4_0);
        bench.perform(&apply(of_0_4_0, Some(&live), Part::Main));
        bench.run();
        assert_eq!(config(&bench), json!(written));
        bench.push(|spec| spec["externalAuth"] = json!({"clientKeys": {}}));
        bench.run();
        assert_eq!(config(&bench), expected);
    }
}

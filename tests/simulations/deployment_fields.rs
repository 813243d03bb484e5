//! A rollout honours what the team's Deployment and the objects around it say.

use std::collections::BTreeSet;

use super::conversations::template;
use super::workload_ref::{DEPLOYMENT, PAUSES, deployment, empty, files, running};
use super::*;
use serin_api::names::{RESTARTED_AT_ANNOTATION, TRACK_LABEL};
use serin_cluster::simulated::PodBehaviour;
use serin_manifest::KindRule;

const GATES: &str = "      readinessGates: [{conditionType: target-health.elbv2.k8s.aws/bot}]\n";

/// An agent whose first steps are a test at weight 0.
pub(super) fn tested(manifest: &str, later_steps: &str) -> AgentTest {
    let [_, others, agent] =
        files(&format!("steps: [{{setWeight: 0}}, {{analysis: {{templateName: smoke}}}}, {later_steps}]"));
    let (mut test, smoke) = (empty(|_| {}), template("protocol: openai, tests: [{turns: [{message: hi}]}]"));
    test.metrics.set_answers(Arc::new(|_, _| "hello".to_owned()));
    test.push_files(&[
        (DEPLOYMENT, manifest.to_owned()),
        others,
        (agent.0, agent.1.replace("20s", "2m")),
        ("prod/smoke.yaml", smoke),
    ]);
    test.write(DEPLOYMENT, &manifest.replace("bot:1", "bot:2"));
    test.fetch();
    test
}

impl AgentTest {
    /// The available pods that the Service selects.
    pub(super) fn endpoints(&self) -> BTreeSet<String> {
        let pods =
            self.cluster.pods().into_iter().filter(|it| it.deployment.name == "agent" || self.is_candidate_selected());
        pods.filter(|pod| pod.is_available).map(|pod| pod.name).collect()
    }
}

#[test]
fn a_load_balancer_that_needs_25_seconds_always_has_all_pods() {
    for (replicas, gates, tested_pod_serves) in [(1, "", true), (4, "", true), (1, GATES, false)] {
        let manifest = deployment("bot:1").replace("replicas: 4", &format!("replicas: {replicas}")) + gates;
        let mut test = tested(&manifest, "{setWeight: 50}, {setWeight: 100}");
        let mut selected_at = BTreeMap::from_iter(test.endpoints().into_iter().map(|pod| (pod, -100)));
        let (mut tested_pod, mut has_served) = (None, false);
        for second in 0..240 {
            test.run_for(1);
            if second % 40 == 39 {
                test.restart();
            }
            tested_pod =
                tested_pod.or(test.cluster.pods().into_iter().map(|pod| pod.name).find(|name| name.contains("canary")));
            let mut registered = test.endpoints();
            registered.retain(|pod| second - *selected_at.entry(pod.clone()).or_insert(second) >= 25);
            assert!(
                registered.len() >= replicas,
                "{replicas} {gates} at {second}: {:?} {}",
                test.both(),
                test.message()
            );
            has_served |= tested_pod.as_ref().is_some_and(|pod| registered.contains(pod));
        }
        assert_eq!(
            (test.both(), has_served),
            ([format!("{replicas} bot:2 brief"), "none".to_owned()], tested_pod_serves)
        );
    }
}

#[test]
fn a_candidate_whose_readiness_gate_stays_closed_is_rolled_back() {
    let mut test = tested(&(deployment("bot:1").replace("replicas: 4", "replicas: 1") + GATES), "{setWeight: 100}");
    test.cluster.set_pod_script(Box::new(|_, template| match template.to_string().contains(RESTARTED_AT_ANNOTATION) {
        true => PodBehaviour::NeverReady,
        false => PodBehaviour::ReadyAfter(SignedDuration::from_secs(1)),
    }));
    test.run_looking(300, |test| assert_eq!(test.pods_of("agent"), "1 bot:1 brief"));
    assert_eq!(test.commits("roll back"), 1, "{}", test.message());
}

#[test]
#[ignore = "slow"]
fn a_rollout_needs_no_extra_pod_with_max_surge_0_or_on_full_nodes() {
    const NO_SURGE: &str = "  strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}\n";
    for (strategy, capacity) in [(NO_SURGE, 4), (NO_SURGE, 99), ("", 4)] {
        let steps = "{setWeight: 50}, {pause: {duration: 9s}}, {setWeight: 0}, {analysis: {templateName: smoke}}, {setWeight: 100}";
        let mut test = tested(&(deployment("bot:1") + strategy), steps);
        test.set_node_room(capacity);
        test.run_looking(700, |test| {
            let context = format!("{strategy} {capacity}: {:?} {}", test.both(), test.message());
            assert!(
                test.endpoints().len() >= 3 && (strategy.is_empty() || test.cluster.pods().len() <= 4),
                "{context}"
            );
        });
        assert_eq!(test.both(), ["4 bot:2 brief", "none"], "{strategy} {capacity}: {}", test.message());
    }
}

#[test]
fn with_zero_replicas_no_version_has_pods_and_the_rollout_waits() {
    let mut test = running(PAUSES);
    let off = |image| deployment(image).replace("replicas: 4", "replicas: 0");
    test.push_files(&[(DEPLOYMENT, deployment("bot:2"))]);
    for image in ["bot:2", "bot:3"] {
        test.push_files(&[(DEPLOYMENT, off(image))]);
        test.run_for(900);
        assert!(
            test.cluster.pods().is_empty() && test.message().contains("to be above 0"),
            "{:?} {}",
            test.both(),
            test.message()
        );
        test.write(DEPLOYMENT, &deployment(image));
        test.fetch();
        test.run_for(20);
        assert_eq!(test.both(), ["2 bot:1 brief".to_owned(), format!("2 {image} brief")], "{}", test.message());
    }
}

#[test]
fn a_longer_progress_deadline_of_the_deployment_counts() {
    let mut test = running(PAUSES);
    let agent = test.in_git(AGENT).replace("serin.dev/progress-deadline: 20s", "");
    test.push_files(&[(AGENT, agent), (DEPLOYMENT, deployment("bad:2") + "  progressDeadlineSeconds: 1800\n")]);
    for (seconds, rollbacks) in [(1600, 0), (200, 1)] {
        test.run_for(seconds);
        assert_eq!(test.commits("roll back"), rollbacks);
    }
}

#[test]
fn the_candidate_restarts_with_stable_and_is_found_by_reloader() {
    let mut test = running("steps: [{setWeight: 50}, {pause: {}}]");
    test.push_files(&[(
        DEPLOYMENT,
        deployment("bot:2").replace("name: agent", "name: agent, annotations: {reloader.stakater.com/auto: 'true'}"),
    )]);
    assert_eq!(
        test.live(Kind::DEPLOYMENT, "agent-canary").unwrap().annotation("reloader.stakater.com/auto"),
        Some("true")
    );
    let (before, now) = (test.endpoints(), test.clock.now().to_string());
    let restart = |it: &mut Object| {
        it.set(&["spec", "template", "metadata", "annotations", RESTARTED_AT_ANNOTATION], now.as_str());
    };
    test.cluster.edit("kubectl-rollout", &ObjectKey::new(Kind::DEPLOYMENT, "prod", "agent"), restart).unwrap();
    test.run_for(60);
    assert_eq!(
        (test.endpoints().difference(&before).count(), test.both()),
        (4, ["2 bot:1 brief", "2 bot:2 brief"].map(str::to_owned))
    );
}

#[test]
fn a_budget_does_not_count_an_isolated_candidate() {
    let mut test = tested(&deployment("bot:1"), "{setWeight: 50}, {pause: {}}");
    let budget = "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: a}, spec: {minAvailable: 1, selector: {matchLabels: {app: bot}}}}";
    test.write("prod/budget.yaml", budget);
    for (seconds, track) in [(10, json!("stable")), (60, Value::Null)] {
        test.run_for(seconds);
        assert_eq!(
            test.live(Kind::POD_DISRUPTION_BUDGET, "a").unwrap().spec()["selector"]["matchLabels"][TRACK_LABEL],
            track
        );
    }
}

#[test]
fn keda_scales_both_versions_and_keeps_its_own_autoscaler() {
    const SCALED: &str = "{apiVersion: keda.sh/v1alpha1, kind: ScaledObject, metadata: {name: load}, spec: {scaleTargetRef: {name: agent}, minReplicaCount: 6}}";
    let mut test = empty(|source| source.rules.adopt_kinds = vec![KindRule::Any]);
    test.cluster.start_serving(&Kind::SCALED_OBJECT);
    test.install(SCALED, &json!({}));
    let scaled = |test: &AgentTest| test.live(Kind::SCALED_OBJECT, "load").unwrap();
    let owner = json!({"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "name": "load", "uid": scaled(&test).text("/metadata/uid"), "controller": true});
    test.install(&super::workload_ref::AUTOSCALER[4..], &json!({"name": "keda-hpa-load", "ownerReferences": [owner]}));
    test.push_files(&files(PAUSES));
    assert!(test.health().1.contains("ScaledObject"), "{:?}", test.health());

    test.push_files(&[("prod/scaled.yaml", SCALED.to_owned())]);
    assert_eq!(
        (scaled(&test).text("/spec/scaleTargetRef/kind"), test.pods_of("agent").as_str()),
        (Some("AgentRollout"), "6 bot:1 brief")
    );
    // KEDA copies the metadata to its autoscaler, which then scales the target.
    let (autoscaler, metadata) = (
        ObjectKey::new(Kind::HORIZONTAL_POD_AUTOSCALER, "prod", "keda-hpa-load"),
        scaled(&test).fields()["metadata"].clone(),
    );
    let copied = json!({"metadata": {"labels": metadata["labels"], "annotations": metadata["annotations"]}});
    test.cluster.edit("keda", &autoscaler, |it| it.merge(&copied)).unwrap();
    test.cluster
        .edit("keda", &ObjectKey::new(Kind::AGENT_ROLLOUT, "prod", "agent"), |it| it.set(&["spec", "replicas"], 8))
        .unwrap();
    test.push_files(&[(DEPLOYMENT, deployment("bot:2"))]);
    assert_eq!(
        (test.both(), test.cluster.live(&autoscaler).is_some()),
        (["4 bot:1 brief", "4 bot:2 brief"].map(str::to_owned), true)
    );

    test.push_files(&[(AGENT, String::new())]);
    assert_eq!(
        (&scaled(&test).spec()["scaleTargetRef"], test.pods_of("agent").as_str()),
        (&json!({"name": "agent"}), "8 bot:1 brief")
    );
}

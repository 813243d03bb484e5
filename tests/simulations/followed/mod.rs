//! Agents that follow a Deployment of another tool. The tests play that tool.

mod acceptance;
mod admission;
mod after;
mod accounts;
mod app;
mod blind_tests;
mod argo_cd;
mod chart_label;
mod commit_verdicts;
mod recordings;
mod timelines;
mod tool_progress;
mod broken_stable;
mod costs;
mod explanations;
mod failing_target;
mod failure_modes;
mod fault_search;
mod first_version;
mod floating_tags;
mod held;
mod in_place;
mod istio;
mod neighbours;
mod outside;
mod pins;
mod promotions;
mod release_check;
mod released;
mod releases;
mod renderer;
mod responses;
mod restarts;
mod revert_scope;
mod review;
mod reverts;
mod stuck;
mod takeover;
mod tool_errors;
mod tools;
mod untraced_values;
mod waits;
mod wording;
mod current_problem;

use std::collections::BTreeSet;

use super::conversations::template;
use super::workload_ref::{SERVICE, deployment, empty, prompt, referring};
use super::*;
use serin_api::names::{RESTARTED_AT_ANNOTATION, REVISION_ANNOTATION};
use serin_measurement::request::MeasuredQuantity;
use serin_workload::AgentSide;

const VALUES: &str = "app/values.yaml";
const FIRST: &str = "replicas: 0\ntag: 1.0.0\nprompt: brief\nchart: 7\nhost: shop\n";
const STEPS: &str = "steps: [{setWeight: 0}, {analysis: {templateName: smoke}}, {setWeight: 50}, {pause: {duration: 2m}}, {setWeight: 100}]";

fn following(runtime: &str, rollout: &str) -> String {
    referring(rollout).replace(
        "name: agent}, rollout",
        &format!("name: agent, follow: {{revertPaths: [app]}}}}, runtime: {{{runtime}}}, rollout"),
    )
}

fn key(kind: Kind, name: &str) -> ObjectKey {
    ObjectKey::new(kind, "prod", name)
}

/// An app that Helm has installed, without an agent. A candidate with a `rude` prompt fails.
fn installed() -> AgentTest {
    let test = empty(|source| source.rules.revert_paths = vec![TreePath::new("app")]);
    test.write("prod/smoke.yaml", &template("protocol: openai, tests: [{description: polite, turns: [{message: hi, assert: [{type: contains, value: hello}]}]}]"));
    test.write(VALUES, FIRST);
    let cluster = Arc::clone(&test.cluster);
    test.metrics.set_answers(Arc::new(move |side, _| {
        let is_rude = cluster
            .live(&key(Kind::DEPLOYMENT, "agent-canary"))
            .and_then(|it| {
                cluster.live(&key(
                    Kind::CONFIG_MAP,
                    it.text("/spec/template/spec/containers/0/envFrom/0/configMapRef/name")?,
                ))
            })
            .is_none_or(|it| it.text("/data/PROMPT").unwrap().contains("rude"));
        if is_rude && side == AgentSide::Candidate { "go away" } else { "hello" }.to_owned()
    }));
    test.deploy();
    test
}

fn guarded(runtime: &str, rollout: &str) -> AgentTest {
    joined(installed(), runtime, rollout)
}

fn joined(mut test: AgentTest, runtime: &str, rollout: &str) -> AgentTest {
    test.push_files(&[(AGENT, following(runtime, rollout))]);
    assert_eq!(test.health().0, AgentHealth::Healthy, "{:?}", test.health());
    test
}

impl AgentTest {
    /// Renders the values in git, and applies them. Chart 8 has a rude prompt. The values `port`
    /// and `tier` are optional, and change both the pods and the Service. `helper` adds a sidecar,
    /// and `secret` a key from the Secret `keys`.
    fn deploy(&self) {
        let values: Value = serde_saphyr::from_str(&self.in_git(VALUES)).unwrap();
        let text = if values["chart"] == 8 { "rude" } else { values["prompt"].as_str().unwrap() };
        let all = deployment(&format!("bot:{}", values["tag"].as_str().unwrap()))
            .replace("replicas: 4", &format!("replicas: {}", values["replicas"]));
        let helper = values["helper"].as_str().map(|image| format!("        - {{name: helper, image: {image}}}\n"));
        let secret = "          env: [{name: KEY, valueFrom: {secretKeyRef: {name: keys, key: key}}}]\n";
        let all = all + if values["secret"] == true { secret } else { "" } + &helper.unwrap_or_default();
        let mut all = format!("{all}---\n{SERVICE}{}", prompt(text));
        if let Some(port) = values["port"].as_u64() {
            all = all.replace("8000", &port.to_string()).replace("targetPort: http", &format!("targetPort: {port}"));
        }
        if let Some(tier) = values["tier"].as_str() {
            for field in ["labels", "selector"] {
                all = all.replace(&format!("{field}: {{app: bot"), &format!("{field}: {{tier: {tier}, app: bot"));
            }
        }
        for document in all.split("---\n") {
            let mut object = Object::from_value(serde_saphyr::from_str(document).unwrap()).unwrap();
            let labels = json!({"app.kubernetes.io/instance": "bot", "team": "shop"});
            object.merge(&json!({"metadata": {"namespace": "prod", "labels": labels, "annotations": {"meta.helm.sh/release-name": "bot"}}}));
            if self.cluster.edit("helm", &object.key(), |live| live.merge(&object.clone().into_value())).is_err() {
                self.cluster.create("helm", &object).unwrap();
            }
        }
    }

    /// Commits an edit of the values.
    fn set(&mut self, old: &str, new: &str) -> CommitSha {
        assert!(self.in_git(VALUES).contains(old), "{}", self.in_git(VALUES));
        self.write(VALUES, &self.in_git(VALUES).replace(old, new));
        self.fetch();
        self.repository.tip(&self.branch).unwrap()
    }

    fn release(&mut self, old: &str, new: &str, seconds: i64) -> CommitSha {
        let commit = self.set(old, new);
        self.deploy();
        self.run_for(seconds);
        commit
    }

    /// The tool changes one of its objects with the name of the agent.
    fn patch(&mut self, kind: Kind, patch: &Value) {
        self.cluster.edit("helm", &key(kind, "agent"), |live| live.merge(patch)).unwrap();
        self.run_for(10);
    }

    /// `kubectl rollout restart`.
    fn restart_app(&self) {
        let path = ["spec", "template", "metadata", "annotations", RESTARTED_AT_ANNOTATION];
        let restart = |live: &mut Object| live.set(&path, self.clock.now().to_string());
        self.cluster.edit("kubectl", &key(Kind::DEPLOYMENT, "agent"), restart).unwrap();
    }

    fn templates(&self) -> [Value; 2] {
        let template = |name| self.live(Kind::DEPLOYMENT, name).map(|live| live.spec()["template"].clone());
        ["agent-stable", "agent-canary"].map(|name| template(name).unwrap_or_default())
    }

    fn started_rollouts(&self) -> i64 {
        self.live(Kind::AGENT_ROLLOUT, "agent").unwrap().integer("/status/startedRollouts").unwrap()
    }

    fn request_abort(&self) {
        let rollout = self.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
        let id = rollout.text("/status/active/id").unwrap();
        let annotate = |live: &mut Object| live.set(&["metadata", "annotations", "serin.dev/abort"], id);
        self.cluster.edit("helm", &key(Kind::AGENT_RUNTIME, "agent"), annotate).unwrap();
    }

    /// Commits the annotation of a command like `serin promote`, for the rollout at this pointer.
    fn steer(&mut self, command: &str, pointer: &str) {
        let id = self.live(Kind::AGENT_ROLLOUT, "agent").unwrap().text(pointer).unwrap().to_owned();
        self.write(
            AGENT,
            &self.in_git(AGENT).replace("annotations: {", &format!("annotations: {{serin.dev/{command}: {id}, ")),
        );
        self.fetch();
    }

    fn abort_in_cluster(&mut self) {
        self.request_abort();
        self.run_for(10);
    }

    /// Runs only the passes of the agent for a minute, and publishes the status after each.
    fn status_after_each_pass(&mut self) -> Vec<(AgentHealth, String)> {
        let mut statuses = Vec::new();
        for _ in 0..30 {
            self.run(&Task::Agent(AgentKey::new("prod", "agent"))).unwrap();
            self.clock.advance(SignedDuration::from_secs(2));
            self.run(&Task::Status(SourceName::new("main"))).unwrap();
            statuses.push(self.health());
            self.cluster.advance();
        }
        statuses
    }

    /// The namespace is deleted, and the tool deploys what git has.
    fn rebuild(&mut self) {
        self.cluster.lose_everything();
        self.restart();
        self.run_for(30);
        self.deploy();
    }

    fn guard_message(&self) -> String {
        self.condition("Guarded").unwrap()["message"].as_str().unwrap().to_owned()
    }

    fn versions(&self) -> [String; 2] {
        ["agent-stable", "agent-canary"].map(|name| self.pods_of(name))
    }

    /// How many pods of stable and of the candidate a Service reaches.
    fn serving(&self) -> [i64; 2] {
        ["agent-stable", "agent-canary"].map(|name| {
            self.live(Kind::DEPLOYMENT, name).and_then(|it| it.integer("/status/readyReplicas")).unwrap_or(0)
        })
    }

    #[track_caller]
    fn assert_status(&self, health: AgentHealth, words: &str) {
        let found = self.health();
        assert!(found.0 == health && found.1.contains(words), "{found:?}");
    }
}

#[test]
fn a_new_tag_is_tested_without_traffic_and_promoted_without_a_write_to_the_objects_of_the_tool() {
    let mut test = guarded("replicas: 4", STEPS);
    assert_eq!(test.versions(), ["4 bot:1.0.0 brief", "none"]);
    let commit = test.release("1.0.0", "2.0.0", 15);
    assert_eq!(test.versions(), ["4 bot:1.0.0 brief", "1 bot:2.0.0 brief"]);
    assert_eq!(test.serving(), [4, 0]);
    assert!(test.message().starts_with("step 2"), "{}", test.message());
    test.run_for(60);
    assert_eq!(test.serving(), [2, 2], "{}", test.message());
    test.run_looking(400, |test| assert!(test.serving()[0] > 0 && test.serving().iter().sum::<i64>() >= 4));
    assert_eq!(test.versions(), ["4 bot:2.0.0 brief", "none"], "{}", test.message());
    assert!(test.published("prod/agent/status.yaml").contains(&format!("configCommit: {commit}")));

    let of_tool = [key(Kind::DEPLOYMENT, "agent"), key(Kind::SERVICE, "agent"), key(Kind::CONFIG_MAP, "prompt")];
    assert!(test.cluster.write_log().iter().all(|it| !it.manager.starts_with("serin") || !of_tool.contains(&it.key)));
    let mut instances = BTreeSet::new();
    for own in test.cluster.all_objects().iter().filter(|it| !of_tool.contains(&it.key())) {
        instances.insert(format!("{} {}", own.kind().kind, own.label("app.kubernetes.io/instance").unwrap_or("-")));
        assert_eq!(own.annotation("meta.helm.sh/release-name"), None);
    }
    assert_eq!(
        Vec::from_iter(instances),
        ["AgentRollout -", "AgentRuntime -", "ConfigMap bot-serin", "Deployment bot-serin", "RolloutAnalysis -"]
    );
    assert_eq!(test.live(Kind::DEPLOYMENT, "agent-stable").unwrap().label("team"), Some("shop"));
    test.deploy();
    let writes = test.cluster.write_log().len();
    test.restart();
    test.run_for(600);
    assert_eq!(test.cluster.write_log().len(), writes);
}

#[test]
fn with_one_replica_each_version_has_one_pod_and_the_status_gives_the_share() {
    let mut test = guarded("replicas: 1", "steps: [{setWeight: 10}, {pause: {duration: 2m}}]");
    test.release("brief", "kind", 60);
    assert_eq!(test.serving(), [1, 1]);
    test.assert_status(AgentHealth::Paused, "with 1 of 2 pods, the candidate gets about 50% of requests");
    test.run_looking(300, |test| assert!(test.serving()[0] > 0));
    assert_eq!(test.versions(), ["1 bot:1.0.0 kind", "none"]);
}

#[test]
#[ignore = "slow"]
fn with_routes_only_pods_without_a_gate_get_weight() {
    for routing in ["{gateway: {parentRefs: [{name: edge}]}}", "{mode: mesh}"] {
        let mut test = installed();
        test.set_mesh("prod", true);
        test.push_files(&[(AGENT, following("replicas: 2", &format!("{STEPS}, trafficRouting: {routing}")))]);
        let has_gate = |test: &AgentTest| {
            test.live(Kind::DEPLOYMENT, "agent-canary").unwrap().at("/spec/template/spec/readinessGates").is_some()
        };
        test.release("1.0.0", "2.0.0", 22);
        assert_eq!((test.serving(), has_gate(&test)), ([2, 0], true), "{}", test.message());
        test.run_for(80);
        assert_eq!((test.serving(), has_gate(&test)), ([2, 1], false), "{}", test.message());
        assert!(test.published("prod/agent/status.yaml").contains("deliveredWeight: 50"));
        test.run_for(1500);
        assert_eq!(test.versions(), ["2 bot:2.0.0 brief", "none"], "{}", test.message());

        test.release("replicas: 0", "replicas: 2", 10);
        test.remove(&[AGENT]);
        test.fetch();
        test.run_looking(60, |test| {
            assert!(test.serving()[0] > 0 || test.live(Kind::VIRTUAL_SERVICE, "agent-rollout").is_none());
        });
        assert_eq!((test.live_agent(), test.serving()), (None, [0, 0]));
    }
}

#[test]
fn an_autoscaler_scales_both_versions_by_the_targets_that_the_manifest_sets() {
    let mut test = guarded("autoscaling: {enabled: true, minReplicas: 2, targetCPUUtilizationPercentage: 60}", STEPS);
    let metrics = test.live(Kind::HORIZONTAL_POD_AUTOSCALER, "agent-rollout").unwrap().spec()["metrics"].clone();
    assert_eq!(
        metrics,
        json!([{"type": "Resource", "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 60}}}])
    );
    test.patch(Kind::AGENT_ROLLOUT, &json!({"spec": {"replicas": 6}}));
    test.release("1.0.0", "2.0.0", 90);
    assert_eq!(test.serving(), [3, 3]);
    assert_eq!(
        test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().text("/status/selector"),
        Some("serin.dev/agent=agent")
    );

    test.push_files(&[(
        AGENT,
        following(
            "autoscaling: {enabled: true, type: keda, keda: {triggers: [{type: cpu, metadata: {value: '50'}}]}}",
            STEPS,
        ),
    )]);
    assert_eq!(test.live(Kind::HORIZONTAL_POD_AUTOSCALER, "agent-rollout"), None);
    assert_eq!(
        test.live(Kind::SCALED_OBJECT, "agent-rollout").unwrap().text("/spec/scaleTargetRef/kind"),
        Some("AgentRollout")
    );
}

#[test]
fn an_agent_that_is_removed_too_early_serves_until_the_original_has_pods() {
    let mut test = guarded("replicas: 4", STEPS);
    test.release("brief", "kind", 90);
    test.remove(&[AGENT]);
    test.fetch();
    test.run_for(600);
    assert_eq!((test.serving(), test.pods_of("agent-stable").as_str()), ([4, 0], "4 bot:1.0.0 brief"));
    assert!(
        test.message().contains("until Deployment agent has ready pods; set its replicas above 0"),
        "{}",
        test.message()
    );
    test.release("replicas: 0", "replicas: 4", 120);
    assert_eq!((test.live_agent(), test.versions()), (None, ["none", "none"].map(str::to_owned)));
    assert!(test.cluster.all_objects().iter().all(|it| !it.name().contains("-serin-")));
}

#[test]
fn stable_keeps_its_pods_and_its_prompt_if_the_finalizer_is_removed_by_hand() {
    let mut test = guarded("replicas: 2", STEPS);
    test.remove(&[AGENT]);
    test.fetch();
    test.run_for(10);
    test.patch(Kind::AGENT_RUNTIME, &json!({"metadata": {"finalizers": null}}));
    test.restart();
    test.run_for(600);
    assert_eq!((test.live_agent(), test.pods_of("agent-stable").as_str()), (None, "2 bot:1.0.0 brief"));
}

#[test]
fn an_agent_without_routes_has_a_finalizer_only_during_a_rollout() {
    let mut test = guarded("replicas: 2", STEPS);
    let finalizers = |test: &AgentTest| test.live_agent().unwrap().finalizers().count();
    assert_eq!(finalizers(&test), 0);
    test.release("1.0.0", "2.0.0", 60);
    assert_eq!(finalizers(&test), 1);
    test.run_for(400);
    assert_eq!((finalizers(&test), test.message().as_str()), (0, "promoted"));
}

#[test]
fn an_agent_that_is_deleted_while_serin_is_down_leaves_nothing_once_stable_is_not_needed() {
    for is_uninstalled in [false, true] {
        let mut test = guarded("replicas: 2", STEPS);
        test.remove(&[AGENT]);
        test.cluster.delete_by_hand("kubectl", &key(Kind::AGENT_RUNTIME, "agent"));
        assert_eq!(test.live_agent(), None);
        test.restart();
        test.run_for(300);
        if is_uninstalled {
            test.cluster.delete_by_hand("helm", &key(Kind::DEPLOYMENT, "agent"));
            test.run_for(300);
        }
        assert_eq!(test.versions(), ["2 bot:1.0.0 brief", "none"]);
        if is_uninstalled {
            test.cluster.delete_by_hand("helm", &key(Kind::SERVICE, "agent"));
        } else {
            test.release("replicas: 0", "replicas: 2", 0);
        }
        test.run_for(180);
        assert_eq!(test.versions(), ["none", "none"]);
        assert!(test.cluster.all_objects().iter().all(|object| !object.name().contains("-serin-")));
    }
}

#[test]
fn a_lost_state_does_not_make_the_untested_version_stable() {
    for kind in [Kind::AGENT_ROLLOUT, Kind::AGENT_RUNTIME] {
        let mut test = guarded("replicas: 2", STEPS);
        let pods = |test: &AgentTest| test.live(Kind::DEPLOYMENT, "agent-stable").unwrap().spec()["template"].clone();
        let before = pods(&test);
        test.release("brief", "rude", 10);
        test.cluster.delete_by_hand("kubectl", &key(kind, "agent"));
        test.follow();
        test.run_looking(120, |test| assert_eq!((test.serving(), pods(test)), ([2, 0], before.clone())));
        assert_eq!(test.in_git(VALUES), FIRST, "{}", test.message());
    }
}

#[test]
fn a_suspended_agent_starts_no_rollout_and_an_abort_closes_the_gates_at_once() {
    let mut test = guarded("replicas: 4", STEPS);
    test.patch(Kind::AGENT_RUNTIME, &json!({"metadata": {"annotations": {"serin.dev/suspend": "true"}}}));
    test.release("1.0.0", "2.0.0", 90);
    assert_eq!(test.pods_of("agent-canary"), "none");
    test.patch(Kind::AGENT_RUNTIME, &json!({"metadata": {"annotations": {"serin.dev/suspend": null}}}));
    test.run_for(80);
    assert_eq!(test.serving(), [2, 2]);

    let id = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().text("/status/active/id").unwrap().to_owned();
    // Only the gates can take the traffic away.
    test.fail_writes(|key| {
        (key.name == "agent-canary").then(|| ClusterError::Invalid { key: key.clone(), why: "no".into() })
    });
    test.write(
        AGENT,
        &following("replicas: 4", STEPS).replace("annotations: {", &format!("annotations: {{serin.dev/reject: {id}, ")),
    );
    test.fetch();
    test.run_for(2);
    assert_eq!((test.serving(), test.in_git(VALUES).as_str()), ([4, 0], FIRST), "{}", test.message());
}

#[test]
fn the_judge_gets_the_prompt_of_stable_and_not_that_in_the_apps_config_map() {
    let test = empty(|source| source.rules.revert_paths = vec![TreePath::new("app")]);
    let fields = "protocol: openai, tests: [{turns: [{message: hi}]}], judge: {providerRef: {name: judge}}, \
        pairwise: {purpose: Shoes, includePrompt: true}";
    test.write("prod/smoke.yaml", &template(fields));
    test.write("prod/judge.yaml", super::pairwise::JUDGE);
    test.write(VALUES, &FIRST.replace("brief", "refunds take five days"));
    test.deploy();
    let (sender, prompts) = std::sync::mpsc::channel();
    test.metrics.set_script(Box::new(move |request| {
        if let MeasuredQuantity::Conversations(cases) = &request.quantity {
            sender.send(cases.stable_prompt.clone()).unwrap();
        }
        Err("no value".to_owned())
    }));
    joined(test, "", STEPS).release("five", "nine", 60);
    assert_eq!(prompts.try_recv().unwrap().as_deref(), Some("refunds take five days"));
}

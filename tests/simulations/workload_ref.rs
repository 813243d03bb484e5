//! Agents whose pods are those of a Deployment in git.

use super::*;
use serin_api::names::TRACK_LABEL;
use serin_cluster::simulated::PodBehaviour;
use serin_manifest::rules::Rules;
use serin_manifest::{KindRule, Recipe};
use serin_report::view::AgentView;

pub(super) const DEPLOYMENT: &str = "prod/deployment.yaml";
pub(super) const OTHERS: &str = "prod/others.yaml";

pub(super) const PAUSES: &str = "steps: [{setWeight: 50}, {pause: {duration: 2m}}]";

pub(super) const SERVICE: &str = "{apiVersion: v1, kind: Service, metadata: {name: agent}, spec: {selector: {app: bot}, ports: [{port: 80, targetPort: http}]}}\n";

pub(super) const AUTOSCALER: &str = "---\n{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: load}, \
    spec: {minReplicas: 2, maxReplicas: 9, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: agent}}}\n";

pub(super) fn deployment(image: &str) -> String {
    format!(
        "apiVersion: apps/v1\nkind: Deployment\nmetadata: {{name: agent}}\nspec:\n  replicas: 4\n  \
         selector: {{matchLabels: {{app: bot}}}}\n  template:\n    metadata: {{labels: {{app: bot}}}}\n    spec:\n      \
         automountServiceAccountToken: false\n      containers:\n        - name: bot\n          \
         image: {image} # by hand\n          ports: [{{name: http, containerPort: 8000, protocol: TCP}}]\n          \
         envFrom: [{{configMapRef: {{name: prompt}}}}]\n"
    )
}

pub(super) fn prompt(text: &str) -> String {
    format!("---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: prompt}}\ndata: {{PROMPT: {text}}}\n")
}

pub(super) fn referring(rollout: &str) -> String {
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\n\
         metadata: {{name: agent, annotations: {{serin.dev/progress-deadline: 20s}}}}\n\
         spec: {{workloadRef: {{kind: Deployment, name: agent}}, rollout: {{preset: safe, {rollout}}}}}\n"
    )
}

pub(super) fn files(rollout: &str) -> [(&'static str, String); 3] {
    [(DEPLOYMENT, deployment("bot:1")), (OTHERS, format!("{SERVICE}{}", prompt("brief"))), (AGENT, referring(rollout))]
}

/// All manifests of one of many agents in a namespace.
pub(super) fn application(name: &str, image: &str, steps: &str) -> String {
    let all = [deployment(image), format!("{SERVICE}{}", prompt("brief")), referring(&format!("steps: {steps}"))]
        .join("---\n");
    let own = [("name: agent", "name"), ("name: prompt", "name"), ("app: bot", "app")];
    own.iter().fold(all, |text, (shared, key)| text.replace(shared, &format!("{key}: {name}")))
}

/// A source without manifests. Pods of the image `bad` fail.
pub(super) fn empty(change: impl FnOnce(&mut SourceOptions)) -> AgentTest {
    let mut source = SourceOptions::unrestricted("main", "prod");
    source.rules = Rules { default_namespace: "prod".to_owned(), ..Rules::default() };
    source.status = Some((BranchName::new(STATUS_BRANCH), SignedDuration::from_secs(1)));
    change(&mut source);
    let test = AgentTest(Simulation::new("2026-01-01T00:00:00Z".parse().unwrap(), vec![source]));
    test.cluster.set_pod_script(Box::new(|_, template| match template.to_string().contains("bad") {
        true => PodBehaviour::NeverReady,
        false => PodBehaviour::ReadyAfter(SignedDuration::from_secs(1)),
    }));
    test
}

pub(super) fn running(rollout: &str) -> AgentTest {
    let mut test = empty(|_| {});
    test.push_files(&files(rollout));
    assert_eq!(
        (test.pods_of("agent").as_str(), test.health().0),
        ("4 bot:1 brief", AgentHealth::Healthy),
        "{:?}",
        test.health()
    );
    test
}

impl AgentTest {
    /// The number of pods of a Deployment, their image and their prompt.
    pub(super) fn pods_of(&self, name: &str) -> String {
        let Some(live) = self.live(Kind::DEPLOYMENT, name) else { return "none".to_owned() };
        let container = &live.spec()["template"]["spec"]["containers"][0];
        let prompt = self.live(Kind::CONFIG_MAP, container["envFrom"][0]["configMapRef"]["name"].as_str().unwrap());
        let prompt = prompt.as_ref().and_then(|it| it.text("/data/PROMPT")).unwrap_or("lost");
        format!("{} {} {prompt}", live.spec()["replicas"], container["image"].as_str().unwrap())
    }

    pub(super) fn both(&self) -> [String; 2] {
        ["agent", "agent-canary"].map(|name| self.pods_of(name))
    }

    /// Another tool creates the objects in `text`.
    pub(super) fn install(&self, text: &str, metadata: &Value) {
        for document in text.split("---\n") {
            let mut object = Object::from_value(serde_saphyr::from_str(document).unwrap()).unwrap();
            object.merge(&json!({"metadata": metadata}));
            object.set(&["metadata", "namespace"], "prod");
            self.create("other", object.into_value());
        }
    }
}

#[test]
fn an_edit_of_the_template_or_of_a_config_map_reaches_stable_only_with_its_promotion() {
    let mut test = running(PAUSES);
    test.push_files(&[(DEPLOYMENT, deployment("bot:2"))]);
    assert_eq!(test.both(), ["2 bot:1 brief", "2 bot:2 brief"], "{}", test.message());
    let candidate = test.live(Kind::DEPLOYMENT, "agent-canary").unwrap();
    assert_eq!(candidate.spec()["selector"]["matchLabels"], json!({"app": "bot", TRACK_LABEL: "canary"}));
    assert_eq!(candidate.spec()["template"]["metadata"]["annotations"]["serin.dev/port"], "8000");
    test.run_for(200);
    test.push_files(&[(OTHERS, format!("{SERVICE}{}", prompt("kind")))]);
    assert_eq!(test.both(), ["2 bot:2 brief", "2 bot:2 kind"]);
    test.run_for(200);
    assert_eq!((test.both(), test.commits("promote")), (["4 bot:2 kind", "none"].map(str::to_owned), 0));
    let writes = test.cluster.write_log().len();
    test.resync();
    test.run_for(60);
    assert_eq!(test.cluster.write_log().len(), writes);
}

#[test]
fn an_edit_that_disables_service_links_reaches_stable() {
    let mut test = running(PAUSES);
    test.push_files(&[(DEPLOYMENT, deployment("bot:1") + "      enableServiceLinks: false\n")]);
    test.run_for(200);
    assert_eq!(test.live(Kind::DEPLOYMENT, "agent").unwrap().spec()["template"]["spec"]["enableServiceLinks"], false);
}

#[test]
fn one_commit_reverts_the_deployment_and_its_config_map() {
    let mut test = running(PAUSES);
    test.push_files(&[
        (DEPLOYMENT, deployment("bad:2").replace("replicas: 4", "replicas: 5")),
        (OTHERS, format!("{SERVICE}{}", prompt("rude"))),
    ]);
    test.run_for(60);
    assert_eq!(
        test.in_git(DEPLOYMENT),
        deployment("bot:1").replace("replicas: 4", "replicas: 5"),
        "{}",
        test.message()
    );
    assert_eq!((test.both(), test.commits("roll back")), (["5 bot:1 brief", "none"].map(str::to_owned), 1));
    assert!(test.in_git(OTHERS).contains("brief"));
    let message = test.repository.log(&test.branch).remove(0).message;
    assert!(message.contains("Rollout-Candidate: image bad:2 (was bot:1) with ConfigMap prompt edited"), "{message}");
}

#[test]
#[ignore = "needs kustomize"]
fn an_overlay_gets_its_image_and_its_generated_prompt_back() {
    let mut test = empty(|source| source.rules.build = Some(Recipe::Kustomize));
    let overlay = |image: &str, prompt: &str| {
        let text = format!(
            "resources: [deployment.yaml, others.yaml, agent.yaml]\nimages: [{{name: bot, newTag: {image}}}]\n\
             configMapGenerator: [{{name: prompt, literals: [PROMPT={prompt}]}}]\n"
        );
        ("prod/kustomization.yaml", text)
    };
    let [deployment, _, agent] = files(PAUSES);
    test.push_files(&[deployment, agent, (OTHERS, SERVICE.to_owned()), overlay("good", "brief")]);
    assert_eq!(test.pods_of("agent"), "4 bot:good brief");
    test.push_files(&[overlay("bad", "rude")]);
    test.run_for(60);
    assert_eq!(
        (test.both(), test.commits("roll back")),
        (["4 bot:good brief", "none"].map(str::to_owned), 1),
        "{}",
        test.message()
    );
    assert_eq!(test.in_git("prod/kustomization.yaml"), overlay("good", "brief").1);
}

#[test]
#[ignore = "needs kustomize"]
fn a_failed_deployment_of_a_base_is_hidden_until_the_base_moves_on() {
    let mut test = empty(|source| source.rules.build = Some(Recipe::Kustomize));
    let base = |image: &str, more: &str, prompt: &str| {
        let generator =
            format!("resources: [all.yaml]\nconfigMapGenerator: [{{name: prompt, literals: [PROMPT={prompt}]}}]\n");
        [
            ("base/all.yaml", format!("{}{more}---\n{SERVICE}", deployment(image))),
            ("base/kustomization.yaml", generator),
        ]
    };
    test.write("prod/kustomization.yaml", "resources: [../base, agent.yaml]\n");
    test.write(AGENT, &referring(PAUSES).replace("{name: agent, ", "{name: agent, namespace: prod, "));
    test.push_files(&base("bot:1", "", "brief"));
    test.push_files(&base("bad:2", "          env: [{name: NEW, value: a}]\n", "rude"));
    test.run_for(60);
    assert_eq!(
        (test.both(), test.commits("roll back")),
        (["4 bot:1 brief", "none"].map(str::to_owned), 1),
        "{}",
        test.message()
    );
    test.push_files(&base("bot:3", "", "kind"));
    test.run_for(300);
    assert_eq!(test.both(), ["4 bot:3 kind", "none"], "{}", test.in_git("prod/kustomization.yaml"));
    assert!(!test.in_git("prod/kustomization.yaml").contains("patch"));
}

#[test]
fn stable_keeps_its_template_if_the_cluster_is_lost_or_a_manifest_is_invalid() {
    let mut test =
        empty(|source| (source.rules.kinds, source.rules.adopt_kinds) = (vec![KindRule::Any], vec![KindRule::Any]));
    test.push_files(&files("steps: [{setWeight: 50}, {pause: {}}]"));
    test.push_files(&[(DEPLOYMENT, deployment("bot:2"))]);
    test.cluster.lose_everything();
    test.restart();
    test.run_for(120);
    assert_eq!(test.both(), ["2 bot:1 brief", "2 bot:2 brief"]);
    test.push_files(&[(AGENT, referring("stepz: []")), (DEPLOYMENT, deployment("bot:3"))]);
    assert_eq!(test.both(), ["2 bot:1 brief", "2 bot:2 brief"]);
}

#[test]
fn a_running_deployment_is_taken_only_with_the_setting_and_after_its_tool_has_let_it_go() {
    for (metadata, tool) in [
        (json!({"annotations": {"meta.helm.sh/release-name": "shop"}}), "owner=helm,name=shop"),
        (json!({"labels": {"kustomize.toolkit.fluxcd.io/name": "apps"}}), "Flux applies"),
        (json!({"annotations": {"argocd.argoproj.io/tracking-id": "a"}}), "Argo CD applies"),
    ] {
        for adopts in [false, true] {
            let mut test = empty(|source| source.rules.adopt_kinds = Vec::from_iter(adopts.then_some(KindRule::Any)));
            let [(_, deployment), (_, others), _] = files(PAUSES);
            test.install(&format!("{deployment}---\n{others}"), &metadata);
            let key = ObjectKey::new(Kind::DEPLOYMENT, "prod", "agent");
            let uid = test.cluster.live(&key).unwrap().uid();
            test.push_files(&files(PAUSES));
            assert!(test.health().1.contains(tool), "{:?}", test.health());
            let hand_over = |it: &mut Object| it.set(&["metadata", "annotations", "serin.dev/handed-over"], "true");
            test.cluster.edit("kubectl", &key, hand_over).unwrap();
            test.run_for(90);
            let (live, health) = (test.cluster.live(&key).unwrap(), test.health());
            assert_eq!((live.uid(), live.at("/metadata/ownerReferences")), (uid, None));
            assert!(
                if adopts { health.0 == AgentHealth::Healthy } else { health.1.contains("adoptKinds") },
                "{health:?}"
            );
        }
    }
}

#[test]
fn without_its_agent_the_deployment_serves_on_with_what_git_had() {
    let mut test = running("steps: [{setWeight: 100}, {pause: {}}]");
    test.push_files(&[
        (OTHERS, format!("{SERVICE}{}{AUTOSCALER}", prompt("brief"))),
        (DEPLOYMENT, deployment("bot:2") + "  strategy: {rollingUpdate: {maxUnavailable: 0}}\n"),
    ]);
    let target = |test: &AgentTest| {
        test.live(Kind::HORIZONTAL_POD_AUTOSCALER, "load").unwrap().spec()["scaleTargetRef"]["kind"].clone()
    };
    assert_eq!(
        (test.both(), target(&test)),
        (["0 bot:1 brief", "4 bot:2 brief"].map(str::to_owned), json!("AgentRollout"))
    );
    test.remove(&[AGENT]);
    test.fetch();
    for _ in 0..120 {
        test.run_for(1);
        let available = |name| test.live(Kind::DEPLOYMENT, name).and_then(|it| it.integer("/status/availableReplicas"));
        assert!(available("agent").unwrap_or(0) + available("agent-canary").unwrap_or(0) >= 4);
    }
    assert_eq!((test.both(), target(&test)), (["4 bot:1 brief", "none"].map(str::to_owned), json!("Deployment")));
    assert_eq!((test.live_agent(), test.copies()), (None, Vec::new()));
    let service = test.live(Kind::SERVICE, "agent").unwrap();
    assert_eq!((&service.spec()["selector"], service.label("serin.dev/agent")), (&json!({"app": "bot"}), None));
}

#[test]
fn an_edit_that_is_not_promoted_reaches_no_user_by_the_deletion_of_its_agent() {
    for is_in_git in [true, false] {
        let mut test = running("steps: [{setWeight: 50}, {pause: {}}]");
        test.push_files(&[(DEPLOYMENT, deployment("bot:2")), (OTHERS, format!("{SERVICE}{}", prompt("rude")))]);
        match is_in_git {
            true => test.cluster.delete_by_hand("kubectl", &ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "agent")),
            false => test.remove(&[AGENT]),
        }
        test.fetch();
        for _ in 0..90 {
            test.run_for(1);
            assert!(test.pods_of("agent").ends_with("bot:1 brief"), "{is_in_git}: {:?}", test.both());
        }
        if is_in_git {
            assert_eq!(test.both(), ["2 bot:1 brief", "2 bot:2 rude"]);
            continue;
        }
        assert!(test.health().1.contains("has an edit that is not promoted"), "{:?}", test.health());
        test.push_files(&[(OTHERS, format!("{SERVICE}{}", prompt("brief")))]);
        test.run_for(30);
        assert_eq!((test.live_agent(), test.pods_of("agent").as_str()), (None, "4 bot:1 brief"));
    }
}

#[test]
fn an_autoscaler_goes_with_its_manifest_but_not_with_a_typo() {
    let mut test = running(PAUSES);
    let others = format!("{SERVICE}{}", prompt("brief"));
    let exists = |test: &AgentTest| test.live(Kind::HORIZONTAL_POD_AUTOSCALER, "load").is_some();
    for (text, expected) in
        [(AUTOSCALER.to_owned(), true), (AUTOSCALER.replace("}}}", ""), true), (String::new(), false)]
    {
        test.push_files(&[(OTHERS, format!("{others}{text}"))]);
        assert_eq!(exists(&test), expected, "{text}");
    }
}

/// An agent with this `trafficRouting`, behind a Service whose name is not that of the Deployment.
fn routed(routing: &str) -> AgentTest {
    let mut test = empty(|_| {});
    let [deployment, (path, others), agent] = files(&format!("{PAUSES}, trafficRouting: {routing}"));
    test.push_files(&[deployment, (path, others.replace("name: agent", "name: front")), agent]);
    test
}

#[test]
fn a_gateway_splits_the_traffic_between_services_with_the_selector_of_the_team() {
    let mut test = routed("{gateway: {parentRefs: [{name: public}]}}");
    test.push_files(&[(DEPLOYMENT, deployment("bot:2"))]);
    let selector = |name| test.live(Kind::SERVICE, name).unwrap().spec()["selector"].clone();
    assert_eq!(
        ["front", "front-canary"].map(selector),
        ["stable", "canary"].map(|it| json!({"app": "bot", TRACK_LABEL: it}))
    );
    let backends = |test: &AgentTest| {
        let route = test.live(Kind::HTTP_ROUTE, "agent-rollout").unwrap();
        let all = route.spec()["rules"][0]["backendRefs"].as_array().unwrap().iter();
        Value::from_iter(all.map(|it| json!([it["name"], it["port"], it["weight"]])))
    };
    assert_eq!(backends(&test), json!([["front-stable", 80, 50], ["front-canary", 80, 50]]), "{}", test.message());
    test.run_for(300);
    assert_eq!((backends(&test), test.live(Kind::SERVICE, "front-canary")), (json!([["front", 80, 1]]), None));
    assert_eq!(test.both(), ["4 bot:2 brief", "none"]);
}

#[test]
fn istio_splits_the_calls_to_the_service_of_the_team() {
    let mut test = routed("{mode: mesh}");
    let labels = json!({"name": "prod", "labels": {"istio-injection": "enabled"}});
    test.create("other", json!({"apiVersion": "v1", "kind": "Namespace", "metadata": labels}));
    test.push_files(&[(DEPLOYMENT, deployment("bot:2"))]);
    let routes = test.live(Kind::VIRTUAL_SERVICE, "agent-rollout").unwrap_or_else(|| panic!("{}", test.message()));
    let canary = &routes.spec()["http"][0]["route"][1];
    assert_eq!(
        json!([routes.spec()["hosts"], canary["destination"]["host"], canary["weight"]]),
        json!([["front"], "front", 50])
    );
    assert_eq!(test.live(Kind::DESTINATION_RULE, "agent-rollout").unwrap().spec()["host"], "front");
}

#[test]
fn a_push_gains_no_rights_by_the_template() {
    let mut test = running(PAUSES);
    for (from, to, why) in [
        ("      containers:", "      hostNetwork: true\n      containers:", "deployment.yaml:11:"),
        (
            "      containers:",
            "      volumes: [{name: a, hostPath: {path: /}}]\n      containers:",
            "files of the node",
        ),
        (
            "      containers:",
            "      initContainers: [{name: a, securityContext: {privileged: true}}]\n      containers:",
            "privileges",
        ),
        ("      containers:", "      serviceAccount: admin\n      containers:", "\"admin\" is not allowed"),
        ("Token: false", "Token: true", "\"default\" is not allowed"),
        ("protocol: TCP", "hostPort: 80", "ports or the processes"),
        ("  replicas: 4", "  strategy: {type: Recreate}", "two versions"),
    ] {
        test.push_files(&[(DEPLOYMENT, deployment("bot:2").replace(from, to))]);
        assert!(test.health().1.contains(why), "{to}: {:?}", test.health());
        assert_eq!(test.both(), ["4 bot:1 brief", "none"]);
    }
    let other = deployment("bot:1").replace("name: agent", "name: other").replace("app: bot", "app: other");
    test.push_files(&[(DEPLOYMENT, deployment("bot:1")), ("prod/other.yaml", other)]);
    assert_eq!(test.pods_of("other"), "none");
}

#[test]
fn the_steps_of_the_preset_fit_the_pods_of_the_deployment() {
    let test = running("");
    assert_eq!(test.live_agent().unwrap().integer("/spec/rollout/steps/0/setWeight"), Some(25));
}

#[test]
fn an_edit_whose_service_would_cut_stable_off_is_refused() {
    let others = |from: &str, to: &str| (OTHERS, format!("{}{}", SERVICE.replace(from, to), prompt("brief")));
    for (in_pods, in_service, why) in [
        (["8000", "9000"], ["http}", "9000}"], "stable on port 8000"),
        (["name: http", "name: web"], ["http}", "web}"], "stable on port 8000"),
        (["{labels: {app: bot", "{labels: {app: bot, a: b"], ["app: bot", "a: b"], "no longer select"),
        (["8000", "9000"], ["http}", "http}"], "pause"),
    ] {
        let mut test = running(PAUSES);
        let service = |test: &AgentTest| test.live(Kind::SERVICE, "agent").unwrap().spec().clone();
        let before = service(&test);
        test.push_files(&[
            (DEPLOYMENT, deployment("bot:1").replace(in_pods[0], in_pods[1])),
            others(in_service[0], in_service[1]),
        ]);
        assert!(test.health().1.contains(why), "{in_pods:?}: {:?}", test.health());
        assert_eq!(service(&test), before);
    }
}

#[test]
fn a_version_is_not_named_after_a_sidecar() {
    let with_sidecar =
        |image| deployment(image).replace("containers:\n", "containers:\n        - {name: log, image: log:7}\n");
    let mut test = empty(|_| {});
    let [_, others, agent] = files(PAUSES);
    test.push_files(&[(DEPLOYMENT, with_sidecar("bot:1")), others, agent]);
    test.push_files(&[(DEPLOYMENT, with_sidecar("bad:2"))]);
    test.run_for(60);
    let message = test.repository.log(&test.branch).remove(0).message;
    assert!(message.contains("image bad:2 (was bot:1)"), "{message}");
    assert_eq!(test.in_git(DEPLOYMENT), with_sidecar("bot:1"));
}

#[test]
fn the_candidate_of_a_deleted_agent_keeps_its_pods_until_the_gateway_has_followed() {
    let mut test = routed("{gateway: {parentRefs: [{name: public}]}}");
    test.push_files(&[(DEPLOYMENT, deployment("bot:2"))]);
    test.remove(&[AGENT]);
    test.fetch();
    test.run_for(9);
    assert!(!test.live(Kind::HTTP_ROUTE, "agent-rollout").unwrap().spec().to_string().contains("front-canary"));
    assert_eq!(test.both(), ["4 bot:1 brief", "2 bot:2 brief"]);
    assert_eq!(
        AgentView::of_cluster(&test.live_agent().unwrap(), &test.cluster.all_objects(), test.clock.now()).next,
        None
    );
    test.run_for(30);
    assert_eq!((test.both(), test.live_agent()), (["4 bot:1 brief", "none"].map(str::to_owned), None));
}

#[test]
fn what_the_pods_read_is_released_with_their_deployment_also_after_a_failed_write() {
    let mut test = empty(|source| {
        source.rules.kinds.push(KindRule::Group(String::new()));
        (source.rules.service_accounts, source.max_prune_percent) = (vec!["bot".to_owned()], 100);
    });
    let more = "---\n{apiVersion: v1, kind: ServiceAccount, metadata: {name: bot}}\n\
        ---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: unused}}\n";
    test.push_files(&[
        (DEPLOYMENT, deployment("bot:1").replace("automountServiceAccountToken: false", "serviceAccountName: bot")),
        (OTHERS, format!("{SERVICE}{}{more}", prompt("brief"))),
        (AGENT, referring(PAUSES)),
        ("prod/pack.yaml", pack("prod", "1.0.0")),
    ]);
    test.cluster.inject_faults(Box::new(|call| match call.verb == Verb::Patch && call.key.kind == Kind::CONFIG_MAP {
        true => ClusterFault::FailBefore(ClusterError::TooManyRequests { retry_after: None }),
        false => ClusterFault::None,
    }));
    test.remove(&[AGENT, DEPLOYMENT, OTHERS]);
    test.fetch();
    test.run_for(60);
    test.cluster.clear_faults();
    test.run_for(120);
    test.restart();
    test.run_for(60);
    assert_eq!((test.live_agent(), test.live(Kind::CONFIG_MAP, "unused")), (None, None));
    for (kind, name) in [(Kind::CONFIG_MAP, "prompt"), (Kind::SERVICE_ACCOUNT, "bot")] {
        assert_eq!(test.live(kind, name).expect(name).label("serin.dev/source"), None);
    }
    assert_eq!(test.pods_of("agent"), "4 bot:1 brief");
}

#[test]
fn a_released_service_gets_no_owner_if_its_agent_returns_before_a_sync() {
    let mut test = empty(|_| {});
    test.push_files(&files(PAUSES).map(|(path, text)| {
        (path, text.replace("Service, metadata: {name: agent", "Service, metadata: {name: front"))
    }));
    let mut agent = Object::clone(&test.live_agent().unwrap());
    test.remove(&[AGENT]);
    test.fetch();
    test.run_for(120);
    agent.merge(&json!({"metadata": {"uid": null, "resourceVersion": null, "managedFields": null}, "status": null}));
    let key = agent.agent_key();
    test.create("serin-sync", agent.into_value());
    for _ in 0..3 {
        test.run(&Task::Agent(key.clone())).unwrap();
    }
    assert_eq!(test.live(Kind::SERVICE, "front").unwrap().at("/metadata/ownerReferences"), None);
}

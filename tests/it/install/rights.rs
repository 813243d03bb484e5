//! The Helm chart gives Serin exactly the permissions that it needs.
//!
//! `helm` installs the chart, and the test starts the container's program on this machine, with the
//! container's variables and the token of its ServiceAccount.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::authentication::v1::TokenRequest;
use k8s_openapi::api::core::v1::{ConfigMap, ServiceAccount};
use k8s_openapi::api::rbac::v1::PolicyRule;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use serin_workload::{WorkloadSettings, render_access};

use serin_test_support::control_plane::{AuditEvent, ControlPlane, User};
use serin_test_support::daemon::Daemon;
use serin_test_support::git_clone::{Clone, hermetic_git};
use serin_test_support::helm::{chart, helm};
use serin_test_support::manifests::app;
use serin_test_support::process::{Running, free_port, scratch};
use serin_test_support::rights::installed_rules;
use serin_test_support::until;

/// Group, resource and verb.
type Permission = (String, String, String);

/// The user of the pods of Serin.
const ACCOUNT: &str = "system:serviceaccount:serin:serin";

/// The permissions that the test cannot observe.
const UNOBSERVED: [(&str, &str, &str); 10] = [
    // An admission plugin requires them. `e2e_ordinary` has the adoption, which needs `delete`.
    ("omnia.altairalabs.ai", "agentruntimes/finalizers", "update"),
    ("", "services", "delete"),
    ("", "serviceaccounts", "delete"),
    ("rbac.authorization.k8s.io", "roles", "delete"),
    ("rbac.authorization.k8s.io", "rolebindings", "delete"),
    // Only `serin doctor` uses them.
    ("gateway.networking.k8s.io", "gateways", "get"),
    ("gateway.networking.k8s.io", "gatewayclasses", "get"),
    // Leases are not in the audit log. Without these, nobody leads.
    ("coordination.k8s.io", "leases", "get"),
    ("coordination.k8s.io", "leases", "create"),
    ("coordination.k8s.io", "leases", "patch"),
];

/// The resources that Serin reads by name only.
const NEVER_WATCHED: [&str; 6] =
    ["pods/log", "namespaces", "persistentvolumeclaims", "applications", "helmreleases", "kustomizations"];

/// The resources around a Deployment that Serin never reads by name.
const ONLY_WATCHED: [&str; 11] = [
    "ingresses",
    "sidecars",
    "networkpolicies",
    "ciliumnetworkpolicies",
    "authorizationpolicies",
    "peerauthentications",
    "podmonitors",
    "verticalpodautoscalers",
    "canaries",
    "rollouts",
    "targetgroupbindings",
];

fn permission(group: &str, resource: &str, verb: &str) -> Permission {
    (group.to_owned(), resource.to_owned(), verb.to_owned())
}

/// All permissions that the rules allow.
fn permissions(rules: &[PolicyRule]) -> BTreeSet<Permission> {
    let mut permissions = BTreeSet::new();
    for rule in rules {
        for group in rule.api_groups.iter().flatten() {
            for resource in rule.resources.iter().flatten() {
                permissions.extend(rule.verbs.iter().map(|verb| permission(group, resource, verb)));
            }
        }
    }
    permissions
}

/// The permissions that Serin grants to the pods of agents. Kubernetes requires that it has them.
fn granted() -> BTreeSet<Permission> {
    let agent = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1",
        "kind": "AgentRuntime",
        "metadata": {"name": "a", "namespace": "n", "uid": "u"},
        "spec": {"externalAuth": {"clientKeys": {}}},
    });
    let agent = serin_base::object::Object::from_value(agent).expect("an object");
    let credentials = ["key".to_owned()].into();
    let [_, role, _] = render_access(&agent, &credentials, &WorkloadSettings::default()).expect("a role");
    permissions(&serde_json::from_value::<Vec<_>>(role.at("/rules").expect("rules").clone()).expect("rules"))
}

/// The permissions that a request has used.
fn used(event: &AuditEvent) -> Vec<Permission> {
    let verbs: &[&str] = match event.verb() {
        // Without their watch, pods are listed.
        "list" | "watch" if event.resource() == "pods" => &["list", "watch"],
        "list" | "watch" if ONLY_WATCHED.contains(&event.resource().as_str()) => &["list", "watch"],
        "get" if NEVER_WATCHED.contains(&event.resource().as_str()) => &["get"],
        // After a failed watch or deletion, Serin reads single objects.
        "get" | "list" | "watch" => &["get", "list", "watch"],
        "patch" if event.code() == 201 => &["create", "patch"],
        verb => &[verb],
    };
    verbs.iter().map(|verb| permission(event.group(), &event.resource(), verb)).collect()
}

/// Installs a CRD without a schema.
async fn install_open_crd(plane: &ControlPlane, api_version: &str, kind: &str) {
    let (group, version) = api_version.split_once('/').unwrap();
    let plural = kind.strip_suffix('y').map_or_else(|| format!("{kind}s"), |stem| format!("{stem}ies")).to_lowercase();
    let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let version = json!({"name": version, "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}});
    let crd = json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.{group}"), "annotations": {"api-approved.kubernetes.io": "unapproved"}},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural, "singular": kind.to_lowercase()},
            "versions": [version],
        },
    });
    plane.install_crd(&crd).await;
}

/// Objects of the other kinds in git, by file.
const OTHERS: [(&str, &str, &str, &str); 3] = [
    ("provider.yaml", "Provider", "providers", "{type: claude, model: m, credential: {secretRef: {name: claude-key}}}"),
    ("tools.yaml", "ToolRegistry", "toolregistries", "{handlers: [{name: ask, type: client}]}"),
    (
        "analysis.yaml",
        "RolloutAnalysis",
        "rolloutanalyses",
        "{metrics: [{name: m, interval: 1m, count: 1, successCondition: 'result[0] > 0', provider: {web: {url: 'http://m'}}}]}",
    ),
];

/// A kubeconfig with a token of the ServiceAccount `serin`.
async fn kubeconfig(plane: &ControlPlane, directory: &Path) -> PathBuf {
    let accounts: kube::Api<ServiceAccount> = kube::Api::namespaced(plane.client(User::Admin).await, "serin");
    let request = accounts.create_token_request("serin", &PostParams::default(), &TokenRequest::default()).await;
    let token = request.unwrap().status.unwrap().token;
    let text = std::fs::read_to_string(plane.kubeconfig(User::Serin)).unwrap();
    let path = directory.join("kubeconfig");
    std::fs::write(&path, text.replace("token-of-serin", &token)).unwrap();
    path
}

/// Starts the program of the installed Deployment, with other directories and ports.
async fn start_installed(plane: &ControlPlane, directory: &Path) -> Daemon {
    let client = plane.client(User::Admin).await;
    let deployments: kube::Api<Deployment> = kube::Api::namespaced(client.clone(), "serin");
    let settings: kube::Api<ConfigMap> = kube::Api::namespaced(client, "serin");
    let settings = settings.get("serin").await.unwrap().data.unwrap();
    std::fs::write(directory.join("serin.yaml"), &settings["serin.yaml"]).unwrap();
    let pod = deployments.get("serin").await.unwrap().spec.unwrap().template.spec.unwrap();
    let container = &pod.containers[0];

    let port = free_port();
    let replacements = [
        ("/etc/serin/settings", directory.display().to_string()),
        ("/var/cache/serin", directory.join("cache").display().to_string()),
        (":8080", format!("127.0.0.1:{port}")),
        (":8081", format!("127.0.0.1:{}", free_port())),
    ];
    let mut arguments = vec![format!("KUBECONFIG={}", kubeconfig(plane, directory).await.display())];
    for variable in container.env.iter().flatten() {
        // The only reference is the namespace of the pod.
        let mut value = variable.value.clone().unwrap_or_else(|| "serin".to_owned());
        for (in_pod, here) in &replacements {
            value = value.replace(in_pod, here);
        }
        arguments.push(format!("{}={value}", variable.name));
    }
    arguments.push(env!("CARGO_BIN_EXE_serin").to_owned());
    arguments.extend(container.args.iter().flatten().cloned());
    let log = directory.join("serin.log");
    Daemon { process: Running::start(Path::new("env"), &arguments, log.clone()), port, log }
}

/// Follows a Deployment with a volume, while Argo CD and Flux each deploy a new version of it.
async fn follow_deployment(plane: &ControlPlane, clone: &Clone, namespace: &str) {
    let mut objects = app(namespace, "bot", "1");
    objects[0].1["spec"]["template"]["spec"]["volumes"] =
        json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    for (path, object) in &objects {
        plane.create(path, object).await;
    }
    let claim = json!({"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}});
    let claim = json!({"metadata": {"name": "data"}, "spec": claim});
    plane.create(&format!("/api/v1/namespaces/{namespace}/persistentvolumeclaims"), &claim).await;
    let agent = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: {{name: bot, namespace: {namespace}}}\nspec:\n  \
         workloadRef: {{kind: Deployment, name: bot, follow: {{revertPaths: [app]}}}}\n  \
         rollout: {{preset: safe, trafficRouting: {{mode: replicaWeighted}}, steps: [{{setWeight: 50}}, {{pause: {{}}}}]}}\n"
    );
    clone.push_file("bot.yaml", &agent, "follow the bot");
    let deployments: kube::Api<Deployment> = kube::Api::namespaced(plane.client(User::Admin).await, namespace);
    until("stable is ready", || async {
        let status = deployments.get("bot-stable").await.ok().and_then(|it| it.status);
        status.is_some_and(|it| it.ready_replicas > Some(0))
    })
    .await;
    let mark = plane.audit_mark();
    let until_used = async |resource: &str| {
        let is_use = |event: &AuditEvent| event.user() == ACCOUNT && event.resource() == resource;
        until(resource, || async { plane.audit_since(mark).iter().any(is_use) }).await;
    };
    let flux = |group: &str| json!({format!("{group}/name"): "bot", format!("{group}/namespace"): namespace});
    for (resource, labels) in [
        ("applications", json!({"argocd.argoproj.io/instance": format!("{namespace}_bot")})),
        ("kustomizations", flux("kustomize.toolkit.fluxcd.io")),
        ("helmreleases", flux("helm.toolkit.fluxcd.io")),
    ] {
        let pod = json!({"containers": [{"name": "bot", "image": format!("bot:{resource}")}]});
        let patch = json!({"metadata": {"labels": labels}, "spec": {"template": {"spec": pod}}});
        deployments.patch("bot", &PatchParams::default(), &Patch::Strategic(patch)).await.unwrap();
        until_used(resource).await;
    }
    until_used("pods/status").await;
}

#[tokio::test]
#[ignore = "needs Helm and a control plane"]
async fn the_role_has_exactly_the_permissions_that_serin_uses() {
    // A control plane of its own, because this daemon watches all namespaces.
    let plane = ControlPlane::start_private();
    plane.install_serin_crds().await;
    for (api_version, kind) in [
        ("keda.sh/v1alpha1", "ScaledObject"),
        ("elbv2.k8s.aws/v1beta1", "TargetGroupBinding"),
        ("eks.amazonaws.com/v1", "TargetGroupBinding"),
        ("cilium.io/v2", "CiliumNetworkPolicy"),
        ("security.istio.io/v1beta1", "AuthorizationPolicy"),
        ("security.istio.io/v1beta1", "PeerAuthentication"),
        ("networking.istio.io/v1", "Sidecar"),
        ("monitoring.coreos.com/v1", "PodMonitor"),
        ("autoscaling.k8s.io/v1", "VerticalPodAutoscaler"),
        ("flagger.app/v1beta1", "Canary"),
        ("argoproj.io/v1alpha1", "Rollout"),
        ("argoproj.io/v1alpha1", "Application"),
        ("kustomize.toolkit.fluxcd.io/v1", "Kustomization"),
        ("helm.toolkit.fluxcd.io/v2", "HelmRelease"),
    ] {
        install_open_crd(&plane, api_version, kind).await;
    }
    plane.install_istio_crds().await;
    plane.install_gateway_crds().await;
    plane.kubelet();
    let namespace = plane.namespace().await;
    for name in ["claude-key", "another"] {
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}});
        plane.create(&format!("/api/v1/namespaces/{namespace}/secrets"), &secret).await;
    }

    // A backup can restore the state of an agent that was deleted. Serin deletes it.
    let restored =
        json!({"apiVersion": "serin.dev/v1alpha1", "kind": "AgentRollout", "metadata": {"name": "support-agent"}});
    plane.create(&format!("/apis/serin.dev/v1alpha1/namespaces/{namespace}/agentrollouts"), &restored).await;

    let directory = scratch("deploy");
    let repository = directory.join("config.git").to_str().expect("UTF-8").to_owned();
    let made = hermetic_git().args(["init", "--quiet", "--bare", &repository]).status().expect("git");
    assert!(made.success());
    let clone = Clone::of(&repository);
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/quickstart");
    for name in ["agent.yaml", "support-pack-1.0.0.yaml", "support-pack-1.1.0.yaml"] {
        let text = std::fs::read_to_string(examples.join(name)).expect(name);
        let text = text.replace("namespace: quickstart", &format!("namespace: {namespace}"));
        // Other tests slow the machine down, so the deadline must be long.
        let text = text.replace("progress-deadline: 5s", "progress-deadline: 10m");
        clone.write(name, &text.replace("    steps:", "    trafficRouting: { mode: mesh }\n    steps:"));
    }
    let provider = "\n  providers: [{name: default, providerRef: {name: other}}]\n  runtime:\n";
    clone.write("agent.yaml", &clone.read("agent.yaml").replace("\n  runtime:\n", provider));
    for (file, kind, _, spec) in OTHERS {
        let metadata = format!("{{name: other, namespace: {namespace}}}");
        let text =
            format!("apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: {kind}\nmetadata: {metadata}\nspec: {spec}\n");
        clone.write(file, &text);
    }
    clone.commit("run support-pack 1.0.0");
    clone.push();

    let settings = json!({
        "clusterName": namespace,
        "defaults": {"pollInterval": "1s", "namespaces": [namespace]},
        "sources": [{"name": "config", "repo": repository, "revertPaths": ["app"]}],
        "mesh": "always",
    });
    let values = directory.join("values.json");
    std::fs::write(&values, json!({"settings": settings, "rbac": {"neighbours": true}}).to_string()).unwrap();
    plane.create("/api/v1/namespaces", &json!({"metadata": {"name": "serin"}})).await;
    helm(&plane, &["install", "serin", chart().to_str().unwrap(), "--values", values.to_str().unwrap()]);
    let mark = plane.audit_mark();
    let serin = start_installed(&plane, &directory).await;

    let client = plane.client(User::Admin).await;
    let read = async |path: &str, name: &str| -> Option<Value> {
        let path = path.replace("NAMESPACE", &namespace);
        let get = kube::core::Request::new(path).get(name, &kube::api::GetParams::default()).expect("a request");
        client.request(get).await.ok()
    };
    const AGENTS: &str = "/apis/omnia.altairalabs.ai/v1alpha1/namespaces/NAMESPACE/agentruntimes";
    const CONFIG_MAPS: &str = "/api/v1/namespaces/NAMESPACE/configmaps";
    until("stable is ready", || async {
        let agent = read(AGENTS, "support-agent").await.unwrap_or_default();
        agent["status"]["replicas"]["available"] == 4
    })
    .await;
    let pod = plane.client_as(format!("system:serviceaccount:{namespace}:support-agent-facade")).await;
    let secrets: kube::Api<k8s_openapi::api::core::v1::Secret> = kube::Api::namespaced(pod, &namespace);
    // The authorizer reads roles from a cache.
    until("the pods can read their key", || async { secrets.get("claude-key").await.is_ok() }).await;
    assert!(secrets.get("another").await.is_err() && secrets.list(&kube::api::ListParams::default()).await.is_err());

    let candidate = "\n  rollout:\n    candidate: { promptPackRef: { name: support-pack, version: 1.1.0 } }\n";
    clone.write("agent.yaml", &clone.read("agent.yaml").replace("\n  rollout:\n", candidate));
    clone.commit("try support-pack 1.1.0");
    clone.push();
    until("the candidate is promoted and its pods are gone", || async {
        let deployment = read("/apis/apps/v1/namespaces/NAMESPACE/deployments", "support-agent-canary").await;
        let agent = read(AGENTS, "support-agent").await.unwrap_or_default();
        deployment.is_none() && agent["spec"]["promptPackRef"]["version"] == "1.1.0"
    })
    .await;
    clone.pull();
    const ROUTES: &str = "/apis/networking.istio.io/v1/namespaces/NAMESPACE/virtualservices";
    const HTTP_ROUTES: &str = "/apis/gateway.networking.k8s.io/v1/namespaces/NAMESPACE/httproutes";
    let gateway = "gateway: { parentRefs: [{ name: edge }] }";
    for (from, to, deleted) in [("mode: mesh", gateway, ROUTES), (gateway, "mode: replicaWeighted", HTTP_ROUTES)] {
        until("the routes exist", || async { read(deleted, "support-agent-rollout").await.is_some() }).await;
        clone.write("agent.yaml", &clone.read("agent.yaml").replace(from, to));
        clone.commit(to);
        clone.push();
        until("the routes are deleted", || async { read(deleted, "support-agent-rollout").await.is_none() }).await;
    }

    const SCALED_OBJECTS: &str = "/apis/keda.sh/v1alpha1/namespaces/NAMESPACE/scaledobjects";
    const AUTOSCALERS: &str = "/apis/autoscaling/v2/namespaces/NAMESPACE/horizontalpodautoscalers";
    const BUDGETS: &str = "/apis/policy/v1/namespaces/NAMESPACE/poddisruptionbudgets";
    let mut runtime = "replicas: 4";
    for (next, collection, exists) in [
        ("autoscaling: { enabled: true, type: keda }", SCALED_OBJECTS, true),
        ("autoscaling: { enabled: true }", AUTOSCALERS, true),
        ("replicas: 1", AUTOSCALERS, false),
        ("replicas: 1 # no budget", BUDGETS, false),
    ] {
        clone.write("agent.yaml", &clone.read("agent.yaml").replace(runtime, next));
        clone.commit(next);
        clone.push();
        until(next, || async { read(collection, "support-agent").await.is_some() == exists }).await;
        runtime = next;
    }
    let others = OTHERS.map(|(file, _, plural, _)| {
        (file, format!("/apis/omnia.altairalabs.ai/v1alpha1/namespaces/NAMESPACE/{plural}"), "other")
    });
    let agent = ("agent.yaml", AGENTS.to_owned(), "support-agent");
    let pack = ("support-pack-1.0.0.yaml", CONFIG_MAPS.to_owned(), "support-pack-1-0-0");
    for (file, collection, name) in [agent, pack].into_iter().chain(others) {
        clone.git(&["rm", "--quiet", file]);
        clone.commit(&format!("remove {file}"));
        clone.push();
        until("the object is pruned", || async { read(&collection, name).await.is_none() }).await;
    }
    follow_deployment(&plane, &clone, &namespace).await;
    drop(serin);

    let events = plane.audit_since(mark);
    let events = events.iter().filter(|event| event.user() == ACCOUNT && !event.resource().is_empty());
    let (refused, allowed): (Vec<_>, Vec<_>) = events.partition(|event| event.code() == 403);
    let log = directory.join("serin.log");
    assert!(refused.is_empty(), "{refused:#?}\n{}", std::fs::read_to_string(&log).unwrap_or_default());
    let unobserved = UNOBSERVED.map(|(group, resource, verb)| permission(group, resource, verb));
    let mut needed: BTreeSet<Permission> = allowed.into_iter().flat_map(used).chain(unobserved).collect();
    needed.extend(granted());
    let has = permissions(&installed_rules());
    let unused: Vec<_> = has.difference(&needed).collect();
    let missing: Vec<_> = needed.difference(&has).collect();
    assert!(unused.is_empty() && missing.is_empty(), "unused: {unused:#?}\nmissing: {missing:#?}");
}

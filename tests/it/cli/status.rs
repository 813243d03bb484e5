//! `serin status` on a real API server.

use std::sync::Arc;

use serde_json::{Value, json};
use serin_base::object::{Apply, Expect, FieldManager, Object, Part};
use serin_cluster::Cluster;
use serin_cluster::api_server::{ApiServer, ApiServerOptions, Connection};

use crate::cli::program::serin;
use serin_test_support::control_plane::{ControlPlane, User};
use serin_test_support::manifests::Manifest;
use serin_test_support::site::Site;
use serin_test_support::until;

async fn apply(cluster: &ApiServer, object: Value, expect: Expect, part: Part) -> Arc<Object> {
    let object = Object::from_value(object).expect("an object");
    cluster.apply(&Apply { object, manager: FieldManager::Rollout, expect, part }).await.expect("applied")
}

fn owner(agent: &Object) -> Value {
    json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1",
        "kind": "AgentRuntime",
        "name": agent.name(),
        "uid": agent.uid().expect("the server gave one").as_str(),
        "controller": true,
    })
}

fn deployment(namespace: &str, name: &str, agent: &Object, replicas: u32) -> Value {
    let labels = json!({"app": name});
    json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {
            "namespace": namespace,
            "name": name,
            "ownerReferences": [owner(agent)],
        },
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {"containers": [{"name": "main", "image": "example.com/agent:1"}]},
            },
        },
    })
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn status_shows_the_weight_that_available_pods_carry() {
    // The daemons of other tests would make this namespace one that Serin does not watch.
    let plane = ControlPlane::start_private();
    plane.install_serin_crds().await;
    plane.kubelet();
    let namespace = &plane.namespace().await;
    let kubeconfig = plane.kubeconfig(User::Admin);
    let connection = Connection::Kubeconfig { path: Some(kubeconfig.clone()), context: None };
    let settings = ApiServerOptions::watching(Vec::new());
    let cluster = ApiServer::connect(&connection, settings).await.expect("a connection");
    let status = move |namespace: String, more: &'static [&'static str]| {
        let kubeconfig = kubeconfig.to_str().expect("UTF-8").to_owned();
        let run = move || serin(&[&["status", "--kubeconfig", &kubeconfig, "-n", &namespace][..], more].concat());
        async { tokio::task::spawn_blocking(run).await.expect("no panic") }
    };

    let nothing = status(namespace.clone(), &[]).await;
    let nobody = "warning: no running Serin found for these namespaces; changes in git may not be applied; check your kubeconfig context, and the `namespaces` of the sources\n";
    let expected = format!("no agents found\n{nobody}");
    assert_eq!((nothing.code, nothing.stdout.as_str(), nothing.stderr), (0, "", expected));

    let identity = json!({"namespace": namespace, "name": "support"});
    let agent = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1",
        "kind": "AgentRuntime",
        "metadata": identity,
        "spec": {
            "facades": [{"type": "websocket"}],
            "promptPackRef": {"name": "support-pack", "version": "1.0.0"},
            "rollout": {
                "candidate": {"promptPackRef": {"name": "support-pack", "version": "1.1.0"}},
                "trafficRouting": {"mode": "replicaWeighted"},
                "steps": [{"setWeight": 25}, {"pause": {}}],
            },
        },
    });
    let agent = apply(&cluster, agent, Expect::Absent, Part::Main).await;
    let in_flight = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1",
        "kind": "AgentRuntime",
        "metadata": identity,
        "status": {"observedGeneration": 1, "rollout": {"active": true, "message": "step 2: pause until resumed"}},
    });
    apply(&cluster, in_flight, Expect::Uid(agent.uid().expect("it has one")), Part::Status).await;
    let recorded = json!({
        "apiVersion": "serin.dev/v1alpha1",
        "kind": "AgentRollout",
        "metadata": {"namespace": namespace, "name": "support", "ownerReferences": [owner(&agent)]},
    });
    let recorded = apply(&cluster, recorded, Expect::Absent, Part::Main).await;
    let state = json!({
        "apiVersion": "serin.dev/v1alpha1",
        "kind": "AgentRollout",
        "metadata": identity,
        "status": {
            "stable": {"digest": "b", "version": "1.0.0"},
            "active": {
                "id": "r", "startedAt": "2026-01-01T00:00:00Z", "stable": "b", "routing": "replicaWeighted",
                "candidate": {"digest": "c", "title": "support-pack 1.1.0", "version": "1.1.0"},
                "steps": [{"setWeight": 25}, {"pause": {}}],
                "phase": "Stepping", "stepsDone": 1, "stepStartedAt": "2026-01-01T00:00:00Z",
                "pods": {"state": "Available"},
            },
        },
    });
    apply(&cluster, state, Expect::Uid(recorded.uid().expect("it has one")), Part::Status).await;
    apply(&cluster, deployment(namespace, "support", &agent, 3), Expect::Absent, Part::Main).await;
    apply(&cluster, deployment(namespace, "support-canary", &agent, 1), Expect::Absent, Part::Main).await;

    until("all four pods are available", || async {
        let output = status(namespace.clone(), &["-o", "json"]).await;
        assert_eq!((output.code, output.stderr.as_str()), (0, nobody));
        let rows: Value = serde_json::from_str(&output.stdout).expect("JSON");
        rows[0]["rollout"]["deliveredWeight"] == 25
    })
    .await;
    let table = status(namespace.clone(), &[]).await.stdout;
    let row: Vec<&str> = table.lines().nth(1).expect("one agent").split_whitespace().collect();
    let [ns, name, ready, status, step, weight, stable, candidate, _age, message @ ..] = &row[..] else {
        panic!("{table}")
    };
    assert_eq!(
        [*ns, *name, *ready, *status, *step, *weight, *stable, *candidate, &message.join(" ")],
        [namespace, "support", "4/4", "Paused", "2/2", "25%/25%", "1.0.0", "1.1.0", "step 2: pause until resumed"]
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn a_push_without_effect_is_reported() {
    let site = Site::running(&Manifest::new(&["100"])).await;
    // As in the pod of a Serin that may only read one namespace.
    let text = std::fs::read_to_string(site.plane.kubeconfig(User::Serin)).unwrap();
    let mut config: Value = serde_json::from_str(&text).unwrap();
    config["contexts"][0]["context"]["namespace"] = site.namespace.as_str().into();
    let kubeconfig = site.directory.join("pod.kubeconfig");
    std::fs::write(&kubeconfig, config.to_string()).unwrap();
    let status = |more: &[&str]| {
        let output = serin(&[&["status", "--kubeconfig", kubeconfig.to_str().unwrap()][..], more].concat());
        assert_eq!(output.code, 0, "{}", output.stderr);
        output
    };
    site.until("everything works", || async { status(&[]).stderr.is_empty() }).await;

    let typo = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: {name: new}\n\
                spec: {facades: [{type: websocket}], promptPackRef: {name: pack}, rollot: {}}\n";
    site.clone.push_file("agents/new.yaml", typo, "add an agent");
    site.announce();
    site.until("the new agent is listed", || async { status(&[]).stdout.contains("Invalid") }).await;
    let page = status(&["new"]).stdout;
    assert!(page.contains("agents/new.yaml:4:") && page.contains("spec.rollot: unknown field"), "{page}");

    site.server.stop();
    site.announce();
    const FAILURE: &str = "warning: source default: fetches have failed since ";
    site.until("the failure is reported", || async { status(&[]).stderr.contains(FAILURE) }).await;
    site.server.resume();
    site.announce();
    site.until("the failure is over", || async { !status(&[]).stderr.contains(FAILURE) }).await;
    assert!(site.log().contains("the repository can be fetched again"));

    site.terminate().await;
    assert_eq!(status(&[]).stderr, "", "another replica may be about to take over");
    site.edit("leases", "serin", &json!({"spec": {"renewTime": "2026-01-01T00:00:00.000000Z"}})).await;
    let stopped = format!("warning: Serin in namespace {} has not been running since ", site.namespace);
    let stderr = status(&[]).stderr;
    assert!(stderr.starts_with(&stopped), "{stderr}");

    // Without leader election, the chart's pod may lack the permission to mark its old state.
    let labels = json!({"app.kubernetes.io/name": "serin"});
    let mut settings =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "serin", "labels": labels}});
    for (lease, is_stopped) in [("enabled: false", false), ("name: other, enabled: false", true), ("", true)] {
        settings["data"] = json!({"serin.yaml": format!("lease: {{{lease}}}")});
        site.apply("configmaps", &settings, "helm").await;
        assert_eq!(status(&[]).stderr.starts_with(&stopped), is_stopped, "{lease}");
    }

    let [repo, namespace] = [format!("--repo={}", site.repo()), format!("--default-namespace={}", site.namespace)];
    site.start_with_flags(&[&repo, &namespace, "--no-lease"]).await;
    let unknown = format!(
        "warning: cannot check whether Serin in namespace {} is running, because leader election is off\n",
        site.namespace
    );
    site.until("the old state is marked", || async { status(&[]).stderr == unknown }).await;

    // A leader has renewed the Lease after that start.
    site.edit("configmaps", "serin-sources", &json!({"data": {"abandonedAt": "2025-12-31T00:00:00Z"}})).await;
    assert!(status(&[]).stderr.starts_with(&stopped));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn status_of_a_user_who_may_not_list_agents_ends_with_4() {
    let plane = ControlPlane::shared();
    plane.install_serin_crds().await;
    let kubeconfig = plane.kubeconfig(User::Nobody);
    let output =
        tokio::task::spawn_blocking(move || serin(&["status", "--kubeconfig", kubeconfig.to_str().expect("UTF-8")]));
    let output = output.await.expect("no panic");
    assert_eq!((output.code, output.stdout.as_str()), (4, ""), "{}", output.stderr);
    assert!(output.stderr.contains("not allowed to list AgentRuntime.omnia.altairalabs.ai"), "{}", output.stderr);
}

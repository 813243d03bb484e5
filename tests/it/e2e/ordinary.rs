//! What ordinary clusters have: quotas, node drains, and objects that `kubectl` has applied before.

use serde_json::{Value, json};

use serin_test_support::control_plane::User;
use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::Manifest;
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

/// Creates a ResourceQuota, and waits until it counts.
async fn set_quota(site: &Site, hard: Value) {
    let quota = json!({"metadata": {"name": "team"}, "spec": {"hard": hard}});
    let path = format!("/api/v1/namespaces/{}/resourcequotas", site.namespace);
    site.plane.create(&path, &quota).await;
    let client = site.plane.client(User::Admin).await;
    site.until("the quota counts", || async {
        let request = hyper::Request::get(format!("{path}/team")).body(Vec::new()).unwrap();
        client.request::<Value>(request).await.unwrap()["status"]["used"].is_object()
    })
    .await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_promotion_in_a_mesh_needs_no_room_beyond_the_pods_of_both_versions() {
    let manifest = Manifest { routing: "mesh", replicas: 2, ..Manifest::new(&["100"]) };
    let site = Site::in_mesh().await;
    set_quota(&site, json!({"pods": "4"})).await;
    site.start_with(&manifest).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_stable("2.0.0", 2).await;
    site.until("later updates add a pod first again", || async {
        site.get("deployments", AGENT).await.unwrap()["spec"]["strategy"]["rollingUpdate"]["maxSurge"] == "25%"
    })
    .await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_quota_that_refuses_pods_is_shown_and_unready_pods_block_no_drain() {
    let manifest = Manifest { replicas: 2, ..Manifest::new(&["100"]) };
    let site = Site::running(&manifest).await;
    set_quota(&site, json!({"requests.cpu": "50"})).await;
    site.pods_are(AGENT, Behaviour::Crash).await;
    site.push(&Manifest { replicas: 3, ..manifest }, "more pods");
    site.until("the words of the quota", || async {
        let message = site.condition(AGENT, "PodsReady").await["message"].to_string();
        message.contains("must specify requests.cpu for: facade") && message.contains("LimitRange")
    })
    .await;
    let requests = site.requests();
    let lists: Vec<&str> = requests.iter().filter(|it| it.resource() == "pods").map(|it| it.uri()).collect();
    // With a list for each agent, the server would decode all pods of the namespace each time.
    assert!(
        !lists.is_empty() && lists.iter().all(|uri| uri.contains("managed-by") || uri.contains("serin.dev%2Fagent&")),
        "{lists:?}"
    );

    let pod = site.list("pods").await.remove(0)["metadata"]["name"].clone();
    let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
    let path = format!("/api/v1/namespaces/{}/pods/{}/eviction", site.namespace, pod.as_str().unwrap());
    site.plane.create(&path, &eviction).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_rollback_for_want_of_pods_names_the_quota() {
    let manifest = Manifest { replicas: 2, progress_deadline: "15s", ..Manifest::new(&["50"]) };
    let site = Site::running(&manifest).await;
    set_quota(&site, json!({"pods": "2"})).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_decisions(1).await;
    let message = site.server_git(&["log", "-1", "--format=%B", "main"]).replace('\n', " ");
    assert!(message.contains("exceeded quota: team"), "{message}");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn fields_of_an_earlier_apply_go_when_git_drops_them() {
    let manifest = Manifest::new(&["100"]);
    let site = Site::running(&manifest).await;
    let with_selector =
        manifest.render(&site.namespace).replace("  runtime:\n", "  runtime:\n    nodeSelector: {disk: ssd}\n");
    site.apply("agentruntimes", &serde_saphyr::from_str(&with_selector).unwrap(), "kubectl").await;
    site.push_file(AGENT_FILE, &with_selector, "as in the cluster");
    site.until_synced().await;
    site.apply("agentruntimes", &serde_saphyr::from_str(&with_selector).unwrap(), "argocd-controller").await;
    let selector =
        async || site.get("deployments", AGENT).await.unwrap()["spec"]["template"]["spec"]["nodeSelector"].clone();
    site.until("the pods have it", || async { selector().await.is_object() }).await;

    site.push(&manifest, "any node");
    site.until("the pods have lost it", || async { selector().await.is_null() }).await;
    assert_eq!(site.agent().await["spec"]["runtime"], json!({"replicas": 4}));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn objects_that_have_lost_their_owner_are_adopted_and_keep_their_pods() {
    let site = Site::running(&Manifest::new(&["100"])).await;
    let pods = async || site.list("pods").await.iter().map(|pod| pod["metadata"]["uid"].clone()).collect::<Vec<_>>();
    let before = pods().await;
    site.kill();
    let kinds = ["deployments", "services"];
    for plural in kinds {
        site.edit(plural, AGENT, &json!({"metadata": {"ownerReferences": null}})).await;
    }
    site.start().await;
    let uid = site.agent().await["metadata"]["uid"].clone();
    for plural in kinds {
        let owner = async || site.get(plural, AGENT).await.unwrap()["metadata"]["ownerReferences"][0]["uid"].clone();
        site.until("the agent owns it", || async { owner().await == uid }).await;
    }
    site.until_stable("1.0.0", 4).await;
    assert_eq!(pods().await, before);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_last_object_of_an_added_kind_goes_although_serin_has_missed_the_commit() {
    let site = Site::empty().await;
    let (namespace, repo) = (&site.namespace, site.repo());
    let metadata = format!("metadata: {{name: extra, namespace: {namespace}}}\n");
    let budget = format!("apiVersion: policy/v1\nkind: PodDisruptionBudget\n{metadata}spec: {{minAvailable: 1}}\n");
    site.clone.push_file("extra.yaml", &budget, "a budget");
    let settings = format!(
        "kubernetes: {{namespaces: [{namespace}]}}\nsources:\n- {{name: config, repo: '{repo}', \
         namespaces: [{namespace}], kinds: [ConfigMap, PodDisruptionBudget.policy]}}\n"
    );
    site.start_with_settings(&settings).await;
    site.until("it is applied", || async { site.get("poddisruptionbudgets", "extra").await.is_some() }).await;
    site.terminate().await;
    site.clone.push_file("extra.yaml", &format!("apiVersion: v1\nkind: ConfigMap\n{metadata}"), "no budget");
    site.start_with_settings(&settings).await;
    site.until("it is deleted", || async { site.get("poddisruptionbudgets", "extra").await.is_none() }).await;
}

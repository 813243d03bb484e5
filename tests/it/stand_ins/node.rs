//! The node of the tests treats pods as Kubernetes does. Other tests rely on that.

use serde_json::{Value, json};

use crate::support::node::{Image, Node};
use crate::support::own_network::in_own_network;
use crate::support::pod_log::is_ready;
use crate::support::site::Site;

/// The end of a script that runs until SIGTERM.
const IDLE: &str = "trap 'echo TERM; exit 0' TERM; echo idle; sleep 1000 & wait";

#[test]
#[ignore = "needs a control plane"]
fn pods_run_as_in_kubernetes() {
    // One test, because each one starts a control plane.
    in_own_network(async {
        let (site, node) = Site::with_node(&[("shell", Image::new(&["sh", "-c"]))]).await;
        tokio::join!(
            a_container_waits_for_its_secret_and_gets_variables_and_files(&site, &node),
            probes_decide_about_readiness_and_restarts(&site, &node),
            containers_start_and_stop_in_order(&site, &node),
        );
    });
}

async fn create(site: &Site, kind: &str, name: &str, mut object: Value) {
    object["apiVersion"] = "v1".into();
    object["kind"] = kind.into();
    object["metadata"] = json!({"name": name, "labels": {"app": "shop"}});
    site.apply(&format!("{}s", kind.to_lowercase()), &object, "test").await;
}

async fn until_pod(site: &Site, name: &str, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    site.eventually(what, || async { site.get("pods", name).await.filter(&holds) }).await
}

async fn a_container_waits_for_its_secret_and_gets_variables_and_files(site: &Site, node: &Node) {
    let script = format!(
        "echo $(id -u) $$$$ $MAP_color $NAME $APP $KEY \"$TEXT\" ${{ABSENT-unset}} '$(NAME)'
         echo $(cat /map/color) $(cat /all/app) $(cat /all/in/color)
         getent hosts 127.0.0.1 | grep -o localhost
         for directory in / /map /scratch; do touch $directory/new 2>/dev/null && echo $directory is writable; done
         cd /var/run/secrets/kubernetes.io/serviceaccount
         curl --silent --cacert ca.crt --header \"Authorization: Bearer $(cat token)\" --json {{}} \
             https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT/apis/authentication.k8s.io/v1/selfsubjectreviews \
             | grep -o 'system:serviceaccount:[^\"]*'
         {IDLE}"
    );
    let spec = json!({
        "securityContext": {"runAsUser": 65532},
        "containers": [{
            "name": "main", "image": "shell", "args": [script],
            "securityContext": {"readOnlyRootFilesystem": true},
            "envFrom": [{"prefix": "MAP_", "configMapRef": {"name": "map"}}],
            "env": [
                {"name": "NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
                {"name": "APP", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['app']"}}},
                {"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "late", "key": "key"}}},
                {"name": "ABSENT", "valueFrom": {"secretKeyRef": {"name": "late", "key": "no", "optional": true}}},
                {"name": "TEXT", "value": "$(APP),$$(APP),$(UNKNOWN)"},
            ],
            "volumeMounts": [
                {"name": "map", "mountPath": "/map"},
                {"name": "all", "mountPath": "/all"},
                {"name": "scratch", "mountPath": "/scratch"},
            ],
        }],
        "volumes": [
            {"name": "map", "configMap": {"name": "map"}},
            {"name": "scratch", "emptyDir": {}},
            {"name": "all", "projected": {"sources": [
                {"configMap": {"name": "map", "items": [{"key": "color", "path": "in/color"}]}},
                {"downwardAPI": {"items": [{"path": "app", "fieldRef": {"fieldPath": "metadata.labels"}}]}},
            ]}},
        ],
    });
    create(site, "ConfigMap", "map", json!({"data": {"color": "red"}})).await;
    create(site, "Pod", "files", json!({"spec": spec})).await;
    let waiting = json!({"reason": "CreateContainerConfigError", "message": "Secret \"late\" not found"});
    let waits = |pod: &Value| pod["status"]["containerStatuses"][0]["state"]["waiting"] == waiting;
    until_pod(site, "files", "the container waits for its Secret", waits).await;

    create(site, "Secret", "late", json!({"stringData": {"key": "sesame"}})).await;
    site.until("the script has run", || async { node.log("files", "main").contains("idle") }).await;
    let expected = [
        "65532 1 red files shop sesame shop,$(APP),$(UNKNOWN) unset files",
        "red app=\"shop\" red",
        "localhost",
        "/scratch is writable",
        &format!("system:serviceaccount:{}:default", site.namespace),
        "idle",
    ];
    assert_eq!(Vec::from_iter(node.log("files", "main").lines()), expected);
}

async fn probes_decide_about_readiness_and_restarts(site: &Site, node: &Node) {
    // A probe passes while its file exists. A request to port 9000 removes one.
    let server = "cd /tmp; touch ready alive; trap 'exit 3' TERM; python3 -m http.server 8080 & wait";
    let remover = "import os, socket
server = socket.create_server(('', 9000))
while True: os.remove('/tmp/' + server.accept()[0].recv(9).decode())";
    let probe =
        |path: &str| json!({"httpGet": {"path": path, "port": "web"}, "periodSeconds": 1, "failureThreshold": 1});
    let listens = |port: u16| json!({"tcpSocket": {"port": port}, "periodSeconds": 1, "failureThreshold": 180});
    let mounts = json!([{"name": "tmp", "mountPath": "/tmp"}]);
    let spec = json!({
        "automountServiceAccountToken": false,
        "volumes": [{"name": "tmp", "emptyDir": {}}],
        "containers": [
            {
                "name": "server", "image": "shell", "args": [server], "volumeMounts": mounts,
                "ports": [{"name": "web", "containerPort": 8080}],
                "startupProbe": listens(8080), "readinessProbe": probe("/ready"), "livenessProbe": probe("/alive"),
            },
            {"name": "remover", "image": "shell", "command": ["python3", "-c", remover], "volumeMounts": mounts},
        ],
    });
    create(site, "Pod", "probes", json!({"spec": spec})).await;
    let pod = until_pod(site, "probes", "the pod is ready", is_ready).await;
    let remove = async |file: &str| {
        let address = (pod["status"]["podIP"].as_str().unwrap(), 9000);
        let mut socket =
            site.eventually("port 9000 is open", || async { std::net::TcpStream::connect(address).ok() }).await;
        std::io::Write::write_all(&mut socket, file.as_bytes()).unwrap();
    };
    let status = |pod: &Value, index: usize| pod["status"]["containerStatuses"][index].clone();

    remove("ready").await;
    let pod = until_pod(site, "probes", "the pod is not ready", |pod| !is_ready(pod)).await;
    assert_eq!(status(&pod, 0)["restartCount"], 0);
    remove("alive").await;
    let pod = until_pod(site, "probes", "the pod is ready again", is_ready).await;
    assert_eq!(status(&pod, 0)["restartCount"], 1);
    assert_eq!(status(&pod, 0)["lastState"]["terminated"]["exitCode"], 3);

    node.kill("probes", "remover");
    let pod = until_pod(site, "probes", "a restart", |pod| status(pod, 1)["restartCount"] == 1).await;
    assert_eq!(status(&pod, 1)["lastState"]["terminated"]["exitCode"], 137);
}

async fn containers_start_and_stop_in_order(site: &Site, node: &Node) {
    let container = |name: &str, script: &str| json!({"name": name, "image": "shell", "args": [script], "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}]});
    let mut sidecar = container("sidecar", "trap 'cat /tmp/order; exit 0' TERM; echo idle; sleep 1000 & wait");
    sidecar["restartPolicy"] = "Always".into();
    let script = "echo main >>/tmp/order; trap 'echo TERM >>/tmp/order; exit 0' TERM; echo idle; sleep 1000 & wait";
    let mut main = container("main", script);
    main["lifecycle"] = json!({"preStop": {"sleep": {"seconds": 2}}});
    let spec = json!({
        "volumes": [{"name": "tmp", "emptyDir": {}}],
        "initContainers": [container("init", "sleep 1; echo init >>/tmp/order"), sidecar],
        "containers": [main],
    });
    create(site, "Pod", "order", json!({"spec": spec})).await;
    let deaf = json!({"name": "main", "image": "shell", "args": ["echo idle; exec sleep 1000"]});
    create(site, "Pod", "deaf", json!({"spec": {"terminationGracePeriodSeconds": 2, "containers": [deaf]}})).await;
    let all = [("order", "sidecar"), ("order", "main"), ("deaf", "main")];
    site.until("all containers run", || async { all.iter().all(|(pod, it)| node.log(pod, it).contains("idle")) }).await;

    for name in ["order", "deaf"] {
        let start = tokio::time::Instant::now();
        site.delete("pods", name).await;
        site.until("the pod is gone", || async { site.get("pods", name).await.is_none() }).await;
        assert!(start.elapsed().as_secs() >= 2, "{name} has ended before its preStop or its grace period");
    }
    assert_eq!(node.log("order", "sidecar"), "idle\ninit\nmain\nTERM\n");
}

//! The cluster that `SERIN_TEST_KUBECONFIG` names, and namespaces in it.

use std::io::Write as _;
use std::ops::Deref;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use kube::api::PostParams;
use kube::config::{KubeConfigOptions, Kubeconfig};
use serde_json::{Value, json};

use serin_test_support::Patience;
use serin_test_support::objects::Objects;
use serin_test_support::pod_log::is_ready;
use serin_test_support::process::{self, Running};

/// The image from `tests/it/containers/image`. It starts the faulty agent by default.
pub(crate) const TOOLS_IMAGE: &str = "registry.example.com/tools:test";

/// Containers take seconds for each change, and all tests share one API server.
const PATIENCE: Patience = Patience { timeout: Duration::from_secs(240), slowest_poll: Duration::from_secs(1) };

/// The path of the kubeconfig. Not that of `KUBECONFIG`, which may be of a cluster in production.
pub(crate) fn kubeconfig() -> String {
    std::env::var("SERIN_TEST_KUBECONFIG").expect("SERIN_TEST_KUBECONFIG is not set: run tests/containers")
}

/// A client of an administrator, bound to the runtime of the caller.
pub(crate) async fn connect() -> kube::Client {
    let file = Kubeconfig::read_from(kubeconfig()).unwrap();
    let config = kube::Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await.unwrap();
    kube::Client::try_from(config).unwrap()
}

/// Runs `kubectl` or `helm`. Returns its output, as an error if it fails.
pub(crate) fn try_run(program: &str, arguments: &[&str], input: &str) -> Result<String, String> {
    let mut command = Command::new(program);
    command.args(arguments).env("KUBECONFIG", kubeconfig());
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.map_err(|error| error.to_string())?;
    // If the program ends early, its output says why.
    let _written = child.stdin.take().unwrap().write_all(input.as_bytes());
    let output = child.wait_with_output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    if output.status.success() { Ok(stdout) } else { Err(stdout + &stderr) }
}

/// Runs `kubectl` or `helm`, and returns its output.
#[track_caller]
pub(crate) fn run(program: &str, arguments: &[&str], input: &str) -> String {
    try_run(program, arguments, input).unwrap_or_else(|error| panic!("{program} {arguments:?}: {error}"))
}

/// Applies objects of any kind.
#[track_caller]
pub(crate) fn apply(objects: &[Value]) {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    run("kubectl", &["apply", "--server-side", "--validate=false", "--filename=-"], &list.to_string());
}

/// A new namespace with the Pod Security Standard *restricted*. Dropping it deletes it.
pub(crate) struct Namespace {
    objects: Objects,
    /// A reference to it, for objects outside of it that have to end with it.
    pub(crate) owner: Value,
}

impl Namespace {
    /// Creates a namespace whose name begins with `prefix`.
    pub(crate) async fn create(prefix: &str) -> Self {
        let client = connect().await;
        let labels = json!({"pod-security.kubernetes.io/enforce": "restricted"});
        let body = json!({"metadata": {"generateName": format!("{prefix}-"), "labels": labels}});
        let request = kube::core::Request::new("/api/v1/namespaces");
        let created: Value =
            client.request(request.create(&PostParams::default(), body.to_string().into()).unwrap()).await.unwrap();
        let namespace = created["metadata"]["name"].as_str().unwrap().to_owned();
        let owner =
            json!({"apiVersion": "v1", "kind": "Namespace", "name": namespace, "uid": created["metadata"]["uid"]});
        let objects = Objects { client, namespace, patience: PATIENCE, notes: Box::new(String::new) };
        // Until then, the API server refuses pods.
        let has_account = || async { objects.get("serviceaccounts", "default").await.is_some() };
        objects.until("the namespace has its ServiceAccount", has_account).await;
        Self { objects, owner }
    }

    /// Runs `kubectl` in this namespace.
    #[track_caller]
    pub(crate) fn kubectl(&self, arguments: &[&str]) -> String {
        run("kubectl", &[&["--namespace", &self.namespace], arguments].concat(), "")
    }

    /// Creates a quota for `most` pods, and waits until it counts `used` pods.
    pub(crate) async fn limit_pods(&self, most: u32, used: u32) {
        self.kubectl(&["create", "quota", "pods", &format!("--hard=pods={most}")]);
        let used = used.to_string();
        let counts = || async { self.get("resourcequotas", "pods").await.unwrap()["status"]["used"]["pods"] == used };
        self.until(&format!("the quota counts {used} pods"), counts).await;
    }

    /// Starts a pod with a ServiceAccount and a Service of the same name, and waits until it is ready.
    pub(crate) async fn serve(&self, name: &str, ports: &[u16], mut container: Value) {
        let object = |kind: &str| json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}});
        self.apply("serviceaccounts", &object("ServiceAccount"), "test").await;
        let mut service = object("Service");
        let port = |port: &u16| json!({"name": format!("port-{port}"), "port": port});
        service["spec"] = json!({"selector": {"app": name}, "ports": Vec::from_iter(ports.iter().map(port))});
        self.apply("services", &service, "test").await;
        container["startupProbe"] =
            json!({"tcpSocket": {"port": ports[0]}, "periodSeconds": 1, "failureThreshold": 240});
        let mut spec = pod_spec(container);
        spec["serviceAccountName"] = name.into();
        self.start_pod(name, spec).await;
    }

    /// Starts a pod with the label `app`, and waits until it is ready.
    pub(crate) async fn start_pod(&self, name: &str, spec: Value) {
        let metadata = json!({"name": name, "labels": {"app": name}});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
        self.apply("pods", &pod, "test").await;
        let is_ready = || async { self.get("pods", name).await.as_ref().is_some_and(is_ready) };
        self.until(&format!("pod {name} is ready"), is_ready).await;
    }

    /// Sends a POST request to `NAME:PORT/PATH` of a pod, through the API server.
    ///
    /// The request has a query parameter and no body. If a pod answers a request with a body very
    /// quickly, the proxy of the API server can cut the response off (golang/go#40747).
    pub(crate) async fn post(&self, pod: &str, path: &str, parameter: &str, value: &str) -> Value {
        let query = url::form_urlencoded::Serializer::new(String::new()).append_pair(parameter, value).finish();
        let url = format!("/api/v1/namespaces/{}/pods/{pod}/proxy{path}?{query}", self.namespace);
        let request = axum::http::Request::post(url).body(Vec::new()).unwrap();
        self.client.request(request).await.unwrap_or_else(|error| panic!("{pod}{path}: {error}"))
    }

    /// Forwards a port of the loopback interface to a pod.
    pub(crate) fn forward(&self, pod: &str, port: u16) -> Forward {
        let local = process::free_port();
        let arguments = [
            "port-forward".to_owned(),
            format!("--kubeconfig={}", kubeconfig()),
            format!("--namespace={}", self.namespace),
            "--address=127.0.0.1".to_owned(),
            pod.to_owned(),
            format!("{local}:{port}"),
        ];
        let mut process = Running::start(Path::new("kubectl"), &arguments, process::scratch("forward").join("log"));
        process::wait_for_port(local, &mut process);
        Forward { port: local, _process: process }
    }
}

impl Deref for Namespace {
    type Target = Objects;

    fn deref(&self) -> &Objects {
        &self.objects
    }
}

/// Also after a failure, because the pods would slow down the other tests.
impl Drop for Namespace {
    fn drop(&mut self) {
        let report = |arguments: &[&str]| {
            let arguments = [&["--namespace", &self.namespace], arguments].concat();
            try_run("kubectl", &arguments, "").unwrap_or_else(|error| error)
        };
        if std::thread::panicking() {
            let (pods, warnings) = (report(&["get", "pods"]), report(&["events", "--types=Warning"]));
            println!("namespace {}:\n{pods}{warnings}", self.namespace);
        }
        report(&["delete", "namespace", &self.namespace, "--wait=false"]);
    }
}

/// A port of the loopback interface that leads to a pod. Dropping it closes it.
pub(crate) struct Forward {
    pub(crate) port: u16,
    _process: Running,
}

/// The spec of a restricted pod with one container of [`TOOLS_IMAGE`], which has these fields.
pub(crate) fn pod_spec(mut container: Value) -> Value {
    container["name"] = "main".into();
    container["image"] = TOOLS_IMAGE.into();
    // Without a request, it would get almost nothing of a busy processor.
    container["resources"]["requests"] = json!({"cpu": "50m"});
    container["securityContext"] = json!({
        "runAsNonRoot": true, "allowPrivilegeEscalation": false,
        "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
    });
    json!({"containers": [container]})
}

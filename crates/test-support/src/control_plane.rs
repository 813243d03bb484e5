//! A real control plane: etcd, kube-apiserver and kube-controller-manager.
//!
//! All tests of a process share one, and each has its own namespace. There are no nodes:
//! [`super::kubelet`] writes the status of pods.

use std::fmt::Write as _;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};

use kube::config::{KubeConfigOptions, Kubeconfig};
use serde_json::{Value, json};

use super::kubelet::Kubelet;
use super::process::{self, Running};
use super::{eventually, foreign_crds, until};

/// A user of the API server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum User {
    /// Has all rights.
    Admin,
    /// [`super::kubelet`]. Has all rights.
    Kubelet,
    /// kube-controller-manager. Has all rights.
    Controllers,
    /// Serin. Has only the rights that a test grants.
    Serin,
    /// Has no rights.
    Nobody,
}

impl User {
    const ALL: [Self; 5] = [Self::Admin, Self::Kubelet, Self::Controllers, Self::Serin, Self::Nobody];

    /// The user name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Admin => "admin",
            Self::Kubelet => "kubelet",
            Self::Controllers => "controllers",
            Self::Serin => "serin",
            Self::Nobody => "nobody",
        }
    }

    fn groups(self) -> &'static str {
        match self {
            Self::Admin | Self::Kubelet | Self::Controllers => "system:masters",
            Self::Serin | Self::Nobody => "",
        }
    }
}

/// A request in the audit log.
#[derive(Clone, Debug)]
pub struct AuditEvent(Value);

impl AuditEvent {
    pub fn text(&self, pointer: &str) -> &str {
        self.0.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
    }

    /// The header `User-Agent`.
    pub fn user_agent(&self) -> &str {
        self.text("/userAgent")
    }

    /// The user name.
    pub fn user(&self) -> &str {
        self.text("/user/username")
    }

    /// The user that the user impersonates. Empty: none.
    pub fn impersonated(&self) -> &str {
        self.text("/impersonatedUser/username")
    }

    /// `get`, `list`, `watch`, `create`, `update`, `patch`, `delete`, ...
    pub fn verb(&self) -> &str {
        self.text("/verb")
    }

    /// Path and query.
    pub fn uri(&self) -> &str {
        self.text("/requestURI")
    }

    /// The plural of the kind, with the subresource: `deployments`, `pods/status`.
    pub fn resource(&self) -> String {
        match self.text("/objectRef/subresource") {
            "" => self.text("/objectRef/resource").to_owned(),
            subresource => format!("{}/{subresource}", self.text("/objectRef/resource")),
        }
    }

    /// The API group. Empty for the core group.
    pub fn group(&self) -> &str {
        self.text("/objectRef/apiGroup")
    }

    /// The namespace. Empty for cluster-wide requests.
    pub fn namespace(&self) -> &str {
        self.text("/objectRef/namespace")
    }

    /// The name. Empty for lists.
    pub fn name(&self) -> &str {
        self.text("/objectRef/name")
    }

    /// The HTTP status of the answer.
    pub fn code(&self) -> i64 {
        self.0.pointer("/responseStatus/code").and_then(Value::as_i64).unwrap_or_default()
    }

    /// Whether the user lacks the right to do it.
    pub fn is_denied(&self) -> bool {
        self.0.pointer("/annotations/authorization.k8s.io~1decision").is_some_and(|decision| decision == "forbid")
    }

    /// The body of a write.
    pub fn body(&self) -> Option<&Value> {
        self.0.get("requestObject")
    }

    /// Whether it is a write.
    pub fn is_write(&self) -> bool {
        !matches!(self.verb(), "get" | "list" | "watch")
    }
}

/// A position in the audit log.
#[derive(Clone, Copy, Debug)]
pub struct AuditMark(u64);

/// A running control plane. Dropping it ends it.
pub struct ControlPlane {
    directory: PathBuf,
    assets: PathBuf,
    ports: Ports,
    kubelet: OnceLock<Kubelet>,
    controllers: Mutex<Option<Running>>,
    api_server: Mutex<Option<Running>>,
    etcd: Mutex<Option<Running>>,
}

struct Ports {
    etcd: u16,
    api_server: u16,
    controllers: u16,
}

impl ControlPlane {
    /// The shared control plane. It has the CRDs of Serin, whichever test comes first.
    pub fn shared() -> &'static Self {
        static SHARED: OnceLock<ControlPlane> = OnceLock::new();
        SHARED.get_or_init(|| {
            let plane = Self::start_private();
            let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            std::thread::scope(|scope| drop(scope.spawn(|| runtime().block_on(plane.install_serin_crds()))));
            plane
        })
    }

    /// Starts another control plane, for a test that stops parts of it.
    pub fn start_private() -> Self {
        // `block_on` is not allowed in a thread with a runtime.
        std::thread::spawn(Self::start).join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    fn start() -> Self {
        // rustls is linked with two providers, so one has to be chosen. A second call has no
        // effect.
        crate::certificates::install_provider();
        let assets = assets();
        let directory = process::scratch("control-plane");
        let ports =
            Ports { etcd: process::free_port(), api_server: process::free_port(), controllers: process::free_port() };
        write_configuration(&directory, ports.api_server);

        let etcd = start_etcd(&assets, &directory, &ports);
        let plane = Self {
            directory,
            assets,
            ports,
            kubelet: OnceLock::new(),
            controllers: Mutex::new(None),
            api_server: Mutex::new(None),
            etcd: Mutex::new(Some(etcd)),
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(plane.start_api_server());
        *plane.controllers.lock().expect("never poisoned") = Some(plane.start_controllers());
        plane
    }

    /// Starts the API server and waits until it is ready.
    pub async fn start_api_server(&self) {
        let arguments = self.api_server_arguments();
        let log = self.directory.join("kube-apiserver.log");
        let running = Running::start(&self.assets.join("kube-apiserver"), &arguments, log);
        *self.api_server.lock().expect("never poisoned") = Some(running);
        eventually("the API server is ready", || async {
            {
                let mut running = self.api_server.lock().expect("never poisoned");
                let running = running.as_mut().expect("started above");
                assert!(!running.has_ended(), "kube-apiserver ended:\n{}", running.last_words());
            }
            // The kubeconfig refers to the certificate that the API server writes at its start.
            let config = self.config(User::Admin).await?;
            let client = kube::Client::try_from(config).ok()?;
            let ready = kube::core::Request::new("").get("readyz", &kube::api::GetParams::default()).ok()?;
            client.request_text(ready).await.ok()
        })
        .await;
    }

    /// Kills the API server.
    pub fn stop_api_server(&self) {
        drop(self.api_server.lock().expect("never poisoned").take());
    }

    /// Kills all programs.
    pub fn stop(&self) {
        for program in [&self.controllers, &self.api_server, &self.etcd] {
            drop(program.lock().unwrap_or_else(PoisonError::into_inner).take());
        }
    }

    /// Kills etcd and starts it again with the same data.
    pub fn restart_etcd(&self) {
        let mut etcd = self.etcd.lock().expect("never poisoned");
        drop(etcd.take());
        *etcd = Some(start_etcd(&self.assets, &self.directory, &self.ports));
    }

    /// Copies the data of etcd.
    pub fn save_etcd(&self) {
        self.copy_etcd("etcd", "etcd-backup");
    }

    /// Puts the copy back, while the API server is stopped. The controllers start again, as an
    /// administrator would have it.
    pub async fn restore_etcd(&self) {
        self.stop_api_server();
        drop(self.controllers.lock().expect("never poisoned").take());
        self.copy_etcd("etcd-backup", "etcd");
        self.start_api_server().await;
        *self.controllers.lock().expect("never poisoned") = Some(self.start_controllers());
    }

    fn copy_etcd(&self, from: &str, to: &str) {
        let mut etcd = self.etcd.lock().expect("never poisoned");
        drop(etcd.take());
        let _absent = std::fs::remove_dir_all(self.directory.join(to));
        let copied = std::process::Command::new("cp").args(["-a", from, to]).current_dir(&self.directory).status();
        assert!(copied.expect("cp").success());
        *etcd = Some(start_etcd(&self.assets, &self.directory, &self.ports));
    }

    /// The kubelet, started at the first call.
    pub fn kubelet(&self) -> &Kubelet {
        self.kubelet.get_or_init(|| Kubelet::start(self.kubeconfig(User::Kubelet)))
    }

    /// The address of the API server.
    pub fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.ports.api_server).into()
    }

    /// The path of a kubeconfig file of `user`.
    pub fn kubeconfig(&self, user: User) -> PathBuf {
        self.directory.join(format!("{}.kubeconfig", user.name()))
    }

    /// A client of `user`, bound to the runtime of the caller.
    pub async fn client(&self, user: User) -> kube::Client {
        let config = self.config(user).await.expect("a kubeconfig that we wrote");
        kube::Client::try_from(config).expect("a client")
    }

    /// A client that impersonates a user, for example a ServiceAccount.
    pub async fn client_as(&self, user: String) -> kube::Client {
        let mut config = self.config(User::Admin).await.expect("a kubeconfig that we wrote");
        config.auth_info.impersonate = Some(user);
        kube::Client::try_from(config).expect("a client")
    }

    /// Creates a namespace.
    pub async fn namespace(&self) -> String {
        static COUNT: AtomicU32 = AtomicU32::new(1);
        let name = format!("test-{}", COUNT.fetch_add(1, Ordering::Relaxed));
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
        self.create("/api/v1/namespaces", &namespace).await;
        name
    }

    /// Installs a CRD and waits until it is established. An existing CRD stays.
    pub async fn install_crd(&self, crd: &Value) {
        let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
        self.create(path, crd).await;
        let client = self.client(User::Admin).await;
        let name = crd["metadata"]["name"].as_str().expect("a name");
        until("the CRD is established", || async {
            let get = kube::core::Request::new(path).get(name, &kube::api::GetParams::default()).expect("a request");
            let crd: Value = client.request(get).await.expect("the CRD just created");
            let conditions = crd["status"]["conditions"].as_array().cloned().unwrap_or_default();
            conditions.iter().any(|c| c["type"] == "Established" && c["status"] == "True")
        })
        .await;
    }

    /// Gives an installed CRD the versions of `crd`.
    pub async fn change_crd(&self, crd: &Value) {
        let all = kube::core::Request::new("/apis/apiextensions.k8s.io/v1/customresourcedefinitions");
        let patch = kube::api::Patch::Merge(json!({"spec": {"versions": crd["spec"]["versions"]}}));
        let request = all.patch(crd["metadata"]["name"].as_str().unwrap(), &Default::default(), &patch).unwrap();
        self.client(User::Admin).await.request::<Value>(request).await.unwrap();
    }

    /// Installs Serin's own CRDs.
    pub async fn install_serin_crds(&self) {
        for (file, text) in serin_api::crds::all() {
            let crd: Value = serde_saphyr::from_str(text).unwrap_or_else(|error| panic!("{file}: {error}"));
            self.install_crd(&crd).await;
        }
    }

    /// Installs the CRDs of the routes in an Istio mesh.
    pub async fn install_istio_crds(&self) {
        for crd in foreign_crds::istio() {
            self.install_crd(crd).await;
        }
    }

    /// Installs the CRDs of Gateway API.
    pub async fn install_gateway_crds(&self) {
        for crd in foreign_crds::gateway_api() {
            self.install_crd(&crd).await;
        }
    }

    /// Creates an object in the collection at `path`. An existing object stays.
    pub async fn create(&self, path: &str, object: &Value) {
        let client = self.client(User::Admin).await;
        let body = serde_json::to_vec(object).expect("JSON");
        let create = kube::core::Request::new(path).create(&kube::api::PostParams::default(), body);
        match client.request::<Value>(create.expect("a request")).await {
            Ok(_) => {}
            Err(kube::Error::Api(status)) if status.is_already_exists() => {}
            Err(error) => panic!("create at {path}: {error}"),
        }
    }

    /// Deletes an object in the collection at `path`.
    pub async fn delete(&self, path: &str, name: &str) {
        let client = self.client(User::Admin).await;
        let delete = kube::core::Request::new(path).delete(name, &kube::api::DeleteParams::default());
        let _answer: Value = client.request(delete.expect("a request")).await.expect("a deletion");
    }

    /// The end of the audit log.
    pub fn audit_mark(&self) -> AuditMark {
        AuditMark(std::fs::metadata(self.audit_log()).map_or(0, |file| file.len()))
    }

    /// The requests since `mark`, in the order of their answers.
    pub fn audit_since(&self, mark: AuditMark) -> Vec<AuditEvent> {
        self.audit_with(mark, &[])
    }

    /// The requests since `mark` whose lines have all these texts. Only those are parsed.
    pub fn audit_with(&self, mark: AuditMark, texts: &[&str]) -> Vec<AuditEvent> {
        let mut file = std::fs::File::open(self.audit_log()).expect("the audit log");
        // The mark can be within a line, which was before it.
        let before = mark.0.saturating_sub(1);
        file.seek(SeekFrom::Start(before)).expect("a place in the log");
        let mut log = Vec::new();
        file.read_to_end(&mut log).expect("the audit log");
        let log = String::from_utf8_lossy(&log);
        // The last line may be incomplete.
        let lines = log[..log.rfind('\n').unwrap_or(0)].lines().skip(usize::from(mark.0 > 0));
        let wanted = lines.filter(|line| texts.iter().all(|text| line.contains(text)));
        wanted.map(|line| AuditEvent(serde_json::from_str(line).expect("JSON"))).collect()
    }

    fn audit_log(&self) -> PathBuf {
        self.directory.join("audit.log")
    }

    async fn config(&self, user: User) -> Option<kube::Config> {
        let kubeconfig = Kubeconfig::read_from(self.kubeconfig(user)).ok()?;
        kube::Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await.ok()
    }

    fn api_server_arguments(&self) -> Vec<String> {
        let file = |name: &str| self.directory.join(name).display().to_string();
        vec![
            format!("--etcd-servers=http://127.0.0.1:{}", self.ports.etcd),
            format!("--secure-port={}", self.ports.api_server),
            "--bind-address=127.0.0.1".into(),
            format!("--cert-dir={}", file("certificates")),
            "--service-cluster-ip-range=10.96.0.0/16".into(),
            format!("--service-account-key-file={}", file("service-account.key")),
            format!("--service-account-signing-key-file={}", file("service-account.key")),
            "--service-account-issuer=https://kubernetes.default.svc".into(),
            format!("--token-auth-file={}", file("tokens.csv")),
            "--authorization-mode=RBAC".into(),
            // This plugin refuses pods whose ServiceAccount does not exist yet.
            "--disable-admission-plugins=ServiceAccount".into(),
            // OpenShift has this plugin. It requires a right that no request shows.
            "--enable-admission-plugins=OwnerReferencesPermissionEnforcement".into(),
            "--allow-privileged=true".into(),
            format!("--audit-policy-file={}", file("audit-policy.yaml")),
            format!("--audit-log-path={}", file("audit.log")),
            // No rotation, because tests remember positions in the file.
            "--audit-log-maxsize=100000".to_owned(),
            "--profiling=false".into(),
        ]
    }

    fn start_controllers(&self) -> Running {
        let file = |name: &str| self.directory.join(name).display().to_string();
        let arguments = [
            format!("--kubeconfig={}", self.kubeconfig(User::Controllers).display()),
            "--controllers=deployment,replicaset,garbagecollector,namespace,endpointslice,serviceaccount,\
             clusterrole-aggregation,horizontalpodautoscaling,resourcequota"
                .into(),
            "--horizontal-pod-autoscaler-sync-period=1s".into(),
            "--leader-elect=false".into(),
            "--use-service-account-credentials=false".into(),
            format!("--service-account-private-key-file={}", file("service-account.key")),
            "--bind-address=127.0.0.1".into(),
            format!("--secure-port={}", self.ports.controllers),
            format!("--cert-dir={}", file("controller-certificates")),
            // The default of 20 requests per second delays tests.
            "--kube-api-qps=500".into(),
            "--kube-api-burst=1000".into(),
        ];
        let log = self.directory.join("kube-controller-manager.log");
        Running::start(&self.assets.join("kube-controller-manager"), &arguments, log)
    }
}

fn start_etcd(assets: &Path, directory: &Path, ports: &Ports) -> Running {
    let client = format!("http://127.0.0.1:{}", ports.etcd);
    let peer = format!("http://127.0.0.1:{}", process::free_port());
    let arguments = [
        format!("--data-dir={}", directory.join("etcd").display()),
        format!("--listen-client-urls={client}"),
        format!("--advertise-client-urls={client}"),
        format!("--listen-peer-urls={peer}"),
        format!("--initial-advertise-peer-urls={peer}"),
        format!("--initial-cluster=default={peer}"),
        "--unsafe-no-fsync".into(),
        "--log-level=error".into(),
    ];
    let mut etcd = Running::start(&assets.join("etcd"), &arguments, directory.join("etcd.log"));
    process::wait_for_port(ports.etcd, &mut etcd);
    etcd
}

fn write_configuration(directory: &Path, port: u16) {
    let key = directory.join("service-account.key");
    let made = Command::new("openssl").args(["genrsa", "-out"]).arg(&key).arg("2048").output().expect("openssl");
    assert!(made.status.success(), "openssl: {}", String::from_utf8_lossy(&made.stderr));

    let mut tokens = String::new();
    for user in User::ALL {
        let name = user.name();
        writeln!(tokens, "token-of-{name},{name},{name},\"{}\"", user.groups()).expect("a string takes all");
        let kubeconfig = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "tests",
            "clusters": [{"name": "tests", "cluster": {
                "server": format!("https://127.0.0.1:{port}"),
                "certificate-authority": directory.join("certificates/apiserver.crt"),
            }}],
            "users": [{"name": name, "user": {"token": format!("token-of-{name}")}}],
            "contexts": [{"name": "tests", "context": {"cluster": "tests", "user": name}}],
        });
        let path = directory.join(format!("{name}.kubeconfig"));
        std::fs::write(path, kubeconfig.to_string()).expect("a kubeconfig");
    }
    std::fs::write(directory.join("tokens.csv"), tokens).expect("the tokens");

    let policy = json!({
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "omitStages": ["RequestReceived", "ResponseStarted"],
        "rules": [
            {"level": "None", "nonResourceURLs": ["/readyz*", "/livez*", "/healthz*"]},
            {"level": "None", "resources": [{"group": "coordination.k8s.io"}]},
            {"level": "None", "users": ["system:apiserver"]},
            {"level": "Metadata", "users": [User::Controllers.name(), User::Kubelet.name()]},
            {"level": "Request", "verbs": ["create", "update", "patch", "delete"]},
            {"level": "Metadata"},
        ],
    });
    std::fs::write(directory.join("audit-policy.yaml"), policy.to_string()).expect("the audit policy");
}

/// The directory with the programs.
pub fn assets() -> PathBuf {
    tool("control-plane")
}

/// The path of an entry of `tests/tools/versions`, which is installed first if necessary.
pub fn tool(name: &str) -> PathBuf {
    let installed = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/tools/install"))
        .arg(name)
        .output()
        .expect("bash");
    assert!(installed.status.success(), "{name}:\n{}", String::from_utf8_lossy(&installed.stderr));
    String::from_utf8(installed.stdout).expect("a path").trim_end().into()
}

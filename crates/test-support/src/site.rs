//! A site: a namespace of the shared control plane, a git server with a repository, a person's
//! clone, and `serin run` as a program.
//!
//! The daemon of a site watches nothing else, so that many tests run at the same time. A push is
//! followed by a SIGHUP, so that no test waits for the poll interval.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use serde_json::json;

use super::control_plane::{AuditEvent, AuditMark, ControlPlane, User};
use super::daemon::Daemon;
use super::git_clone;
use super::git_server::{GitServer, Protocol};
use super::manifests::{Manifest, pack};
use super::objects::Objects;
use super::process::{self, Running};
use super::small_disk::SmallDisk;
use super::{rights, site_git};

/// The agent of most tests.
pub const AGENT: &str = "assistant";
/// The Deployment of its candidate.
pub const CANDIDATE: &str = "assistant-canary";
/// The file with its manifest.
pub const AGENT_FILE: &str = "agents/assistant.yaml";
/// The settings file.
const SETTINGS: &str = "serin.yaml";
/// The log of the daemon.
const LOG: &str = "serin.log";
/// The repository on the git server.
pub(super) const REPOSITORY: &str = "config";

/// An installation of Serin.
pub struct Site {
    pub plane: &'static ControlPlane,
    owns_plane: bool,
    objects: Objects,
    pub server: GitServer,
    pub clone: git_clone::Clone,
    /// The port of the daemon's HTTP server.
    pub port: u16,
    pub directory: PathBuf,
    pub(super) mark: AuditMark,
    daemon: Mutex<Option<Daemon>>,
    /// `None`: daemons connect to the API server directly.
    kubeconfig: Mutex<Option<PathBuf>>,
    /// Whether requests of the daemon may be denied.
    expects_denials: AtomicBool,
    /// The file system for the mirrors. `None`: the one of the tests.
    pub(super) disk: Mutex<Option<SmallDisk>>,
}

impl Site {
    /// A site with an empty repository and without a daemon.
    pub async fn empty() -> Self {
        Self::served_by(Protocol::Git).await
    }

    /// A site whose git server speaks `protocol`.
    pub async fn served_by(protocol: Protocol) -> Self {
        Self::on(ControlPlane::shared(), protocol).await
    }

    /// A site with a control plane of its own.
    pub async fn alone() -> Self {
        let site = Self::owning(ControlPlane::start_private()).await;
        // An API server that a test has started again denies everything until it has read the roles.
        site.expect_denials();
        site
    }

    /// A site that stops `plane` when it ends. An idle control plane would slow down other tests.
    pub async fn owning(plane: ControlPlane) -> Self {
        let mut site = Self::on(Box::leak(Box::new(plane)), Protocol::Git).await;
        site.owns_plane = true;
        site
    }

    /// A site in an Istio mesh. All of these share a control plane with the CRDs of Istio.
    pub async fn in_mesh() -> Self {
        static PLANE: OnceLock<ControlPlane> = OnceLock::new();
        let plane = PLANE.get_or_init(ControlPlane::start_private);
        plane.install_istio_crds().await;
        let site = Self::on(plane, Protocol::Git).await;
        let labels = json!({"metadata": {"labels": {"istio-injection": "enabled"}}});
        site.edit("namespaces", &site.namespace, &labels).await;
        site
    }

    pub async fn on(plane: &'static ControlPlane, protocol: Protocol) -> Self {
        let _started = plane.kubelet();
        plane.install_serin_crds().await;
        let namespace = plane.namespace().await;
        rights::grant(plane, &namespace).await;
        let server = GitServer::start(protocol);
        server.create(REPOSITORY);
        site_git::watch_moves(&server);
        // A person needs no credentials.
        let clone = git_clone::Clone::of(server.repository(REPOSITORY).to_str().expect("UTF-8"));
        let directory = process::scratch("site");
        let (repository, log) = (server.repository(REPOSITORY), directory.join(LOG));
        let notes = Box::new(move || commits_and_log(&repository, &log));
        Self {
            objects: Objects { client: plane.client(User::Admin).await, namespace, patience: super::PATIENCE, notes },
            mark: plane.audit_mark(),
            plane,
            owns_plane: false,
            server,
            clone,
            port: process::free_port(),
            directory,
            daemon: Mutex::new(None),
            kubeconfig: Mutex::new(None),
            expects_denials: AtomicBool::new(false),
            disk: Mutex::new(None),
        }
    }

    /// A site with a running agent, and with the packs 1.0.0 to 3.0.0 in git.
    pub async fn running(manifest: &Manifest) -> Self {
        let site = Self::empty().await;
        site.start_with(manifest).await;
        site
    }

    /// Pushes the packs and the manifest, starts the daemon, and waits until the agent has all
    /// pods.
    pub async fn start_with(&self, manifest: &Manifest) {
        for version in ["1.0.0", "2.0.0", "3.0.0"] {
            self.clone.write(&format!("packs/{version}.yaml"), &pack(&self.namespace, version));
        }
        self.clone.push_file(AGENT_FILE, &manifest.render(&self.namespace), "an agent on version 1.0.0");
        self.start().await;
        self.until_stable(&manifest.version, manifest.replicas).await;
    }

    /// Starts the daemon, and waits until it is ready.
    pub async fn start(&self) {
        self.start_on(&self.source()).await;
    }

    /// Starts the daemon with a settings file for sources and namespaces.
    pub async fn start_with_settings(&self, settings: &str) {
        self.write_settings(settings);
        self.start_on(&[format!("--config={}", self.directory.join(SETTINGS).display())]).await;
    }

    /// Starts the daemon with other flags for its source.
    pub async fn start_with_flags(&self, flags: &[&str]) {
        let flags = flags.iter().map(|flag| (*flag).to_owned());
        self.start_on(&flags.chain([format!("--watch-namespace={}", self.namespace)]).collect::<Vec<_>>()).await;
    }

    /// Replaces the settings file.
    pub fn write_settings(&self, settings: &str) {
        std::fs::write(self.directory.join(SETTINGS), settings).expect("a settings file");
    }

    /// The process id of the daemon, which has not ended.
    pub fn process(&self) -> u32 {
        let mut daemon = self.daemon();
        let process = &mut daemon.as_mut().expect("a running daemon").process;
        assert!(!process.has_ended(), "the daemon has ended:\n{}", process.last_words());
        process.id()
    }

    /// The address of the repository.
    pub fn repo(&self) -> String {
        self.server.url(REPOSITORY)
    }

    fn source(&self) -> [String; 3] {
        [
            format!("--repo={}", self.repo()),
            format!("--watch-namespace={}", self.namespace),
            format!("--default-namespace={}", self.namespace),
        ]
    }

    async fn start_on(&self, source: &[String]) {
        *self.daemon() = Some(self.start_daemon(source, "mirror", self.port, self.log_file()));
        self.until("the daemon is ready", || async {
            let mut daemon = self.daemon();
            let daemon = daemon.as_mut().expect("started above");
            assert!(!daemon.process.has_ended(), "the daemon has ended:\n{}", daemon.process.last_words());
            daemon.is_ready()
        })
        .await;
    }

    fn start_daemon(&self, source: &[String], mirrors: &str, port: u16, log: PathBuf) -> Daemon {
        let direct = self.plane.kubeconfig(User::Serin);
        let kubeconfig = self.kubeconfig.lock().expect("never poisoned").clone().unwrap_or(direct);
        let mirrors = self.directory.join(mirrors);
        let name = |flag: &str| flag.split('=').next().map(str::to_owned);
        let defaults = [
            "run",
            &format!("--cluster-name={}", self.namespace),
            &format!("--kubeconfig={}", kubeconfig.display()),
            &format!("--lease-namespace={}", self.namespace),
            &format!("--mirror-dir={}", mirrors.display()),
            &format!("--listen=127.0.0.1:{port}"),
            "--poll-interval=5m",
            "--status-interval=1s",
            "--log-format=text",
            "--log-level=info,serin=debug",
        ]
        .map(str::to_owned);
        let disk = *self.disk.lock().expect("never poisoned");
        let wrapper = disk.map_or_else(Vec::new, |disk| disk.command(&mirrors));
        let serin = [crate::process::serin_binary().display().to_string()];
        let mut defaults =
            Vec::from_iter(defaults.into_iter().filter(|it| source.iter().all(|flag| name(flag) != name(it))));
        if source.iter().any(|flag| flag == "--no-lease") {
            defaults.retain(|flag| !flag.starts_with("--lease-"));
        }
        let command = [&wrapper[..], &serin, &defaults, source].concat();
        let process = Running::start(Path::new(&command[0]), &command[1..], log.clone());
        Daemon { process, port, log }
    }

    /// Starts the daemon with a web page, and returns the port of that page.
    pub async fn start_with_page(&self) -> u16 {
        let (flags, port) = self.with_page();
        self.start_on(&flags).await;
        port
    }

    /// Starts a second daemon with a web page, and returns it with the port of that page.
    pub fn start_second_with_page(&self) -> (Daemon, u16) {
        let (flags, port) = self.with_page();
        (self.start_daemon(&flags, "second-mirror", process::free_port(), self.directory.join("second.log")), port)
    }

    fn with_page(&self) -> (Vec<String>, u16) {
        let port = process::free_port();
        (self.source().into_iter().chain([format!("--ui-listen=127.0.0.1:{port}")]).collect(), port)
    }

    /// Starts a second daemon with the same settings.
    pub fn start_second(&self) -> Daemon {
        let (log, settings) = (self.directory.join("second.log"), self.directory.join("serin.yaml"));
        let source = match settings.exists() {
            true => vec![format!("--config={}", settings.display())],
            false => self.source().to_vec(),
        };
        self.start_daemon(&source, "second-mirror", process::free_port(), log)
    }

    /// Daemons that start from now on connect to the API server at `server`, a plain HTTP address.
    pub fn go_through(&self, server: &str) {
        let path = self.directory.join("proxied.kubeconfig");
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "proxied",
            "clusters": [{"name": "proxied", "cluster": {"server": server}}],
            "users": [{"name": "nobody", "user": {}}],
            "contexts": [{"name": "proxied", "context": {"cluster": "proxied", "user": "nobody"}}],
        });
        std::fs::write(&path, config.to_string()).expect("a kubeconfig");
        *self.kubeconfig.lock().expect("never poisoned") = Some(path);
    }

    /// Accepts that requests of the daemon are denied, because the test takes rights away.
    pub fn expect_denials(&self) {
        self.expects_denials.store(true, Ordering::Relaxed);
    }

    /// Kills the daemon with SIGKILL.
    pub fn kill(&self) {
        drop(self.daemon().take().expect("a running daemon"));
    }

    /// Kills the daemon and starts it again.
    pub async fn restart(&self) {
        self.kill();
        self.start().await;
    }

    /// Sends SIGTERM. Returns the exit code, and how long the daemon took to end.
    pub async fn terminate(&self) -> (Option<i32>, Duration) {
        let started = tokio::time::Instant::now();
        let mut daemon = self.daemon().take().expect("a running daemon");
        daemon.process.signal("TERM");
        while !daemon.process.has_ended() {
            assert!(started.elapsed() < super::TIMEOUT, "the daemon does not end:\n{}", daemon.log());
            tokio::time::sleep(super::POLL_INTERVAL).await;
        }
        (daemon.process.exit_status().and_then(|status| status.code()), started.elapsed())
    }

    /// Sends SIGHUP: the daemon fetches at once.
    pub fn announce(&self) {
        if let Some(daemon) = self.daemon().as_ref() {
            daemon.process.signal("HUP");
        }
    }

    pub(super) fn daemon(&self) -> MutexGuard<'_, Option<Daemon>> {
        self.daemon.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn log_file(&self) -> PathBuf {
        self.directory.join(LOG)
    }

    /// The log of all daemons of this site, except for the second one.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.log_file()).unwrap_or_default()
    }

    /// Sends a GET request to the daemon, and returns the whole answer.
    pub fn http(&self, path: &str) -> Option<String> {
        self.daemon().as_ref()?.http(path)
    }

    /// Whether the daemon holds the Lease.
    pub fn leads(&self) -> bool {
        self.daemon().as_ref().is_some_and(Daemon::leads)
    }
}

impl Deref for Site {
    type Target = Objects;

    fn deref(&self) -> &Objects {
        &self.objects
    }
}

/// The last commits of a repository, and the last lines of a log.
fn commits_and_log(repository: &Path, log: &Path) -> String {
    let arguments = ["log", "--format=%h %an: %s", "-8", "main"];
    let commits = git_clone::hermetic_git().current_dir(repository).args(arguments).output();
    let commits = commits.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
    let log = std::fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<_> = log.lines().collect();
    format!("git:\n{commits}daemon:\n{}\n", lines[lines.len().saturating_sub(40)..].join("\n"))
}

/// The rights of an installation are enough for everything that the tests do.
impl Drop for Site {
    fn drop(&mut self) {
        if self.owns_plane {
            self.plane.stop();
        }
        if std::thread::panicking() || self.expects_denials.load(Ordering::Relaxed) {
            return;
        }
        let denied: Vec<_> = self.requests().into_iter().filter(AuditEvent::is_denied).take(1).collect();
        assert!(denied.is_empty(), "denied: {denied:#?}");
    }
}

//! Real git servers on the loopback interface. Everybody may fetch and push.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use rustls::ServerConfig;

use serin_git::Access;

use super::certificates::{self, Shown};
use super::git_clone::hermetic_git;
use super::http_server::HttpServer;
use super::process::{self, Running};
use super::ssh_server;

/// The largest push.
const BODY_LIMIT: usize = 256 << 20;

/// Which server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// `git://`, served by `git daemon`.
    Git,
    /// `http://`, served by `git http-backend` (the "smart" protocol).
    Http,
    /// The same over TLS.
    Https(Shown),
    /// `ssh://`, served by `sshd`.
    Ssh,
}

/// A running git server. Dropping it stops it.
pub struct GitServer {
    protocol: Protocol,
    root: PathBuf,
    port: u16,
    tls: Option<(Arc<ServerConfig>, String)>,
    serving: Mutex<Option<Serving>>,
}

enum Serving {
    Daemon(Running),
    Http { _server: HttpServer },
}

impl GitServer {
    /// Starts a server without repositories.
    pub fn start(protocol: Protocol) -> Self {
        let server = Self {
            protocol,
            root: process::scratch("git-server"),
            port: process::free_port(),
            tls: match protocol {
                Protocol::Https(shown) => Some(certificates::server(shown)),
                Protocol::Git | Protocol::Http | Protocol::Ssh => None,
            },
            serving: Mutex::new(None),
        };
        server.resume();
        server
    }

    /// Creates an empty bare repository whose branch is `main`.
    pub fn create(&self, name: &str) {
        let path = self.repository(name);
        let run = |arguments: &[&str]| {
            let output = hermetic_git().args(arguments).output().expect("git");
            assert!(output.status.success(), "git {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        };
        let path = path.to_str().expect("a path in UTF-8");
        run(&["init", "--quiet", "--bare", "--initial-branch=main", path]);
        run(&["-C", path, "config", "http.receivepack", "true"]);
    }

    /// The URL of the repository `name`.
    pub fn url(&self, name: &str) -> String {
        let scheme = match self.protocol {
            Protocol::Git => "git",
            Protocol::Http => "http",
            Protocol::Https(_) => "https",
            Protocol::Ssh => {
                let (user, directory) = (ssh_server::user(), self.repository(name));
                return format!("ssh://{user}@127.0.0.1:{}{}", self.port, directory.display());
            }
        };
        format!("{scheme}://127.0.0.1:{}/{name}.git", self.port)
    }

    /// The credentials and certificates that a client needs.
    pub(crate) fn access(&self) -> Access {
        match self.protocol {
            Protocol::Git | Protocol::Http => Access::default(),
            Protocol::Https(_) => Access { ca_file: Some(certificates::authority_file()), ..Access::default() },
            Protocol::Ssh => ssh_server::access(self.port),
        }
    }

    /// The port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The server's certificate, in PEM.
    pub fn certificate(&self) -> &str {
        self.tls.as_ref().map_or("", |(_, pem)| pem)
    }

    /// The directory of the bare repository `name`.
    pub fn repository(&self, name: &str) -> PathBuf {
        self.root.join(format!("{name}.git"))
    }

    /// Runs git in the bare repository `name`, and returns its output.
    pub fn git(&self, name: &str, arguments: &[&str]) -> String {
        let output = hermetic_git().arg("-C").arg(self.repository(name)).args(arguments).output().expect("git");
        assert!(output.status.success(), "git {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("UTF-8").trim_end().to_owned()
    }

    /// Installs the shell script `script` as the hook `hook` (`pre-receive`, `update`, ...) of the
    /// repository `name`.
    pub(crate) fn install_hook(&self, name: &str, hook: &str, script: &str) {
        process::install_hook(&self.repository(name), hook, script);
    }

    /// Removes a hook.
    pub(crate) fn remove_hook(&self, name: &str, hook: &str) {
        std::fs::remove_file(self.repository(name).join("hooks").join(hook)).expect("an installed hook");
    }

    /// Stops the server, but keeps the repositories. Connections are refused.
    pub fn stop(&self) {
        drop(self.serving.lock().expect("never poisoned").take());
        // The HTTP server closes its socket in the background.
        while std::net::TcpStream::connect(("127.0.0.1", self.port)).is_ok() {
            std::thread::sleep(super::POLL_INTERVAL);
        }
    }

    /// Sends a signal to `git daemon`. After `STOP` it accepts connections and does not answer,
    /// until `CONT`.
    pub fn signal(&self, signal: &str) {
        match self.serving.lock().expect("never poisoned").as_ref() {
            Some(Serving::Daemon(daemon)) => daemon.signal(signal),
            Some(Serving::Http { .. }) | None => panic!("there is no program to signal"),
        }
    }

    /// The number of fetches from `git daemon`.
    pub fn fetch_requests(&self) -> usize {
        let log = std::fs::read_to_string(self.root.join("git-daemon.log")).expect("a log");
        log.lines().filter(|line| line.contains("Request upload-pack")).count()
    }

    /// Starts the server again on the same port.
    pub fn resume(&self) {
        let serving = match self.protocol {
            Protocol::Git => Serving::Daemon(self.start_daemon()),
            Protocol::Ssh => Serving::Daemon(ssh_server::start(self.port, &self.root)),
            Protocol::Http | Protocol::Https(_) => {
                let tls = self.tls.as_ref().map(|(config, _)| Arc::clone(config));
                let app = axum::Router::new().fallback(serve).with_state(self.root.clone());
                Serving::Http { _server: HttpServer::start(self.port, tls, app) }
            }
        };
        *self.serving.lock().expect("never poisoned") = Some(serving);
    }

    fn start_daemon(&self) -> Running {
        let found = hermetic_git().arg("--exec-path").output().expect("git").stdout;
        // `git daemon` would start this program as a child, which would outlive it.
        let program = Path::new(String::from_utf8(found).expect("UTF-8").trim_end()).join("git-daemon");
        let arguments = [
            "--reuseaddr".into(),
            "--export-all".into(),
            "--enable=receive-pack".into(),
            "--verbose".into(),
            "--listen=127.0.0.1".into(),
            format!("--port={}", self.port),
            format!("--base-path={}", self.root.display()),
            self.root.display().to_string(),
        ];
        let mut daemon = Running::start(&program, &arguments, self.root.join("git-daemon.log"));
        process::wait_for_port(self.port, &mut daemon);
        daemon
    }
}

/// Answers one request by running `git http-backend` as a CGI program (RFC 3875).
async fn serve(State(root): State<PathBuf>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let Ok(body) = axum::body::to_bytes(body, BODY_LIMIT).await else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    let header = |name: &str| head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let mut command = hermetic_git();
    command
        .arg("http-backend")
        .env("GIT_PROJECT_ROOT", &root)
        .env("GIT_HTTP_EXPORT_ALL", "1")
        .env("REQUEST_METHOD", head.method.as_str())
        .env("PATH_INFO", head.uri.path())
        .env("QUERY_STRING", head.uri.query().unwrap_or_default())
        .env("CONTENT_TYPE", header("content-type"))
        .env("CONTENT_LENGTH", body.len().to_string())
        .env("HTTP_CONTENT_ENCODING", header("content-encoding"))
        .env("GIT_PROTOCOL", header("git-protocol"))
        .env("REMOTE_ADDR", "127.0.0.1")
        .env("REMOTE_USER", "tests");
    tokio::task::spawn_blocking(move || run_cgi(command, &body)).await.expect("the bridge does not panic")
}

fn run_cgi(mut command: Command, body: &Bytes) -> Response {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::inherit())
        .spawn()
        .expect("git http-backend");
    let mut input = child.stdin.take().expect("piped");
    let output = std::thread::scope(|scope| {
        scope.spawn(move || {
            // It may exit before it has read everything.
            let _unread = input.write_all(body);
        });
        child.wait_with_output().expect("a child of ours")
    });
    let output = output.stdout;
    let Some(end) = output.windows(4).position(|bytes| bytes == b"\r\n\r\n") else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    let mut response = Response::builder();
    for line in String::from_utf8_lossy(&output[..end]).lines() {
        let Some((name, value)) = line.split_once(':') else { continue };
        response = if name.eq_ignore_ascii_case("status") {
            response.status(value.trim().split(' ').next().unwrap_or_default())
        } else {
            response.header(name, value.trim())
        };
    }
    response
        .header(header::CONNECTION, "close")
        .body(Body::from(output[end + 4..].to_vec()))
        .expect("headers that git wrote")
}

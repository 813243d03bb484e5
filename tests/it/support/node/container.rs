//! The life of a container: its start, its restarts, and its end with preStop and SIGTERM.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

use super::pod::{LocalPod, RETRY_INTERVAL, now};
use super::sandbox::Sandbox;
use super::{environment, probes, seconds, text};

/// As in Kubernetes, the first restart is at once. Then the delay doubles between these limits.
const BACK_OFF: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(300));
/// The time after SIGTERM that a kubelet grants even if preStop has used up the grace period.
const SHORTEST_GRACE: Duration = Duration::from_secs(2);

/// A container of a pod on the node.
#[derive(Clone, Copy)]
pub(super) struct Container<'a> {
    pub(super) pod: &'a LocalPod,
    pub(super) spec: &'a Value,
    pub(super) role: Role,
    /// Its place in the statuses of the pod.
    pub(super) index: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// Runs to its end before the next container starts.
    Init,
    /// An init container that keeps running, and ends after the containers behind it.
    Sidecar,
    Main,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    Waiting { reason: &'static str, message: String },
    Running { since: String },
    Terminated { code: i32 },
}

impl State {
    pub(super) fn is_running(&self) -> bool {
        matches!(self, Self::Running { .. })
    }

    fn render(&self) -> Value {
        match self {
            Self::Waiting { reason, message } => json!({"waiting": {"reason": reason, "message": message}}),
            Self::Running { since } => json!({"running": {"startedAt": since}}),
            Self::Terminated { code } => json!({"terminated": {"exitCode": code}}),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Status {
    pub(super) role: Role,
    pub(super) state: State,
    /// Whether the startup probe has passed.
    pub(super) has_started: bool,
    pub(super) is_ready: bool,
    pub(super) restarts: u32,
    /// The exit code of the run before this one.
    last_exit: Option<i32>,
}

impl Status {
    pub(super) fn new(role: Role) -> Self {
        let state = State::Waiting { reason: "ContainerCreating", message: String::new() };
        Self { role, state, has_started: false, is_ready: false, restarts: 0, last_exit: None }
    }

    /// Whether the containers behind this one may start.
    pub(super) fn lets_next_start(&self) -> bool {
        match self.role {
            Role::Init => self.state == State::Terminated { code: 0 },
            Role::Sidecar => self.has_started,
            Role::Main => true,
        }
    }

    pub(super) fn render(&self, spec: &Value) -> Value {
        json!({
            "name": spec["name"],
            "image": spec["image"],
            "imageID": "",
            "started": self.has_started,
            "ready": self.is_ready,
            "restartCount": self.restarts,
            "state": self.state.render(),
            "lastState": self.last_exit.map(|code| State::Terminated { code }.render()),
        })
    }
}

/// Runs a container again and again, until its pod is deleted or it has done its work.
pub(super) async fn run(container: Container<'_>) {
    let pod = container.pod;
    let (mut delay, mut last_exit) = (Duration::ZERO, None);
    while !pod.is_deleted() {
        let start = async {
            match last_exit {
                None => pod.until(|all| all[..container.index].iter().all(Status::lets_next_start)).await,
                Some(_) => delay = container.back_off(delay).await,
            }
            container.start().await
        };
        let mut sandbox = tokio::select! {
            sandbox = start => sandbox,
            () = pod.deleted() => return,
        };
        container.update(|status| {
            status.state = State::Running { since: now() };
            status.restarts += u32::from(last_exit.is_some());
        });
        let code = container.supervise(&mut sandbox).await;
        if code != 0 {
            pod.note(&format!("the last output of {}:\n{}", container.name(), sandbox.last_words()));
        }
        last_exit = Some(code);
        container.update(|status| {
            *status = Status { state: State::Terminated { code }, has_started: false, is_ready: false, ..*status };
            status.last_exit = last_exit;
        });
        if container.role == Role::Init && code == 0 {
            return;
        }
    }
}

impl Container<'_> {
    pub(super) fn name(&self) -> &str {
        text(&self.spec["name"])
    }

    /// Changes the status of the container.
    pub(super) fn update(&self, change: impl FnOnce(&mut Status)) {
        self.pod.statuses.send_if_modified(|all| {
            let (before, status) = (all[self.index].clone(), &mut all[self.index]);
            change(status);
            if (&status.state, status.is_ready) != (&before.state, before.is_ready) {
                self.pod.note(&format!("{}: {:?}, ready: {}", self.name(), status.state, status.is_ready));
            }
            *status != before
        });
    }

    /// Waits for `delay`, and returns the next one.
    async fn back_off(&self, delay: Duration) -> Duration {
        if !delay.is_zero() {
            let message = format!("back-off {delay:?} restarting failed container");
            self.update(|status| status.state = State::Waiting { reason: "CrashLoopBackOff", message });
            sleep(delay).await;
        }
        (delay * 2).clamp(BACK_OFF.0, BACK_OFF.1)
    }

    /// Starts the process, as soon as the image and all variables exist.
    async fn start(&self) -> Sandbox {
        loop {
            let name = text(&self.spec["image"]);
            let (reason, message) = match (self.pod.host.images.get(name), self.prepare().await) {
                (Some(image), Ok(variables)) => return Sandbox::start(self, image, &variables),
                (Some(_), Err(message)) => ("CreateContainerConfigError", message),
                (None, _) => ("ErrImagePull", format!("image \"{name}\" not found")),
            };
            self.update(|status| status.state = State::Waiting { reason, message });
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn prepare(&self) -> Result<environment::Variables, String> {
        let hooks = &self.spec["lifecycle"];
        if hooks["postStart"].is_object() || (hooks["preStop"].is_object() && hooks["preStop"]["sleep"].is_null()) {
            return Err("of the lifecycle hooks, only preStop with `sleep` is supported".to_owned());
        }
        probes::check_support(self.spec)?;
        environment::variables(self).await
    }

    /// Returns the exit code, after the process has ended by itself or was stopped.
    async fn supervise(&self, sandbox: &mut Sandbox) -> i32 {
        let failed_probe = tokio::select! {
            code = sandbox.ended() => return code,
            probe = probes::until_failed(self) => Some(probe),
            () = self.pod.deleted() => None,
        };
        self.pod.note(&format!("stopping {}: {}", self.name(), failed_probe.unwrap_or("deletion")));
        tokio::select! {
            code = sandbox.ended() => return code,
            () = self.ask_to_stop(failed_probe) => {}
        }
        // The process may be so new that its id is not known yet.
        loop {
            self.signal("KILL");
            if let Ok(code) = tokio::time::timeout(RETRY_INTERVAL, sandbox.ended()).await {
                return code;
            }
        }
    }

    /// Runs preStop and sends SIGTERM. Returns at the end of the grace period.
    async fn ask_to_stop(&self, failed_probe: Option<&str>) {
        const GRACE: &str = "terminationGracePeriodSeconds";
        let start = Instant::now();
        let grace_period = || async {
            let Some(probe) = failed_probe else { return self.pod.grace_period_ended().await };
            sleep_until(start + seconds(self.spec[probe].get(GRACE).unwrap_or(&self.pod.object["spec"][GRACE]))).await;
        };
        let pre_stop = async {
            sleep(seconds(&self.spec["lifecycle"]["preStop"]["sleep"]["seconds"])).await;
            if self.role == Role::Sidecar && self.pod.is_deleted() {
                self.pod.until(|all| !all[self.index + 1..].iter().any(|status| status.state.is_running())).await;
            }
        };
        tokio::select! {
            () = pre_stop => {}
            () = grace_period() => {}
        }
        self.signal("TERM");
        tokio::join!(grace_period(), sleep(SHORTEST_GRACE));
    }

    fn signal(&self, name: &str) {
        self.pod.note(&format!("SIG{name} for {}", self.name()));
        super::sandbox::signal(&self.pod.directory, self.name(), name);
    }
}

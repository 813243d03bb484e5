//! The startup, readiness and liveness probes of a container. The API server has set the defaults.

use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep_until, timeout};

use super::container::Container;
use super::{items, seconds, text};

/// Replaces a shorter `timeoutSeconds`, because other tests keep the machine busy.
const SHORTEST_TIMEOUT: Duration = Duration::from_secs(10);

/// An error if the container has a probe that cannot run here.
pub(super) fn check_support(spec: &Value) -> Result<(), String> {
    let is_other = |probe: &Value| probe.is_object() && probe["httpGet"].is_null() && probe["tcpSocket"].is_null();
    match ["startupProbe", "readinessProbe", "livenessProbe"].into_iter().find(|name| is_other(&spec[name])) {
        Some(name) => Err(format!("{name}: only `httpGet` and `tcpSocket` are supported")),
        None => Ok(()),
    }
}

/// Probes a container that has just begun to run, and updates its status. When it has to be restarted,
/// returns the field of the probe that has failed.
pub(super) async fn until_failed(container: &Container<'_>) -> &'static str {
    let start = Instant::now();
    let probe = |name: &str| {
        let spec = &container.spec[name];
        Probe { container, spec, due: start + seconds(&spec["initialDelaySeconds"]) }
    };
    if !probe("startupProbe").verdict().await {
        return "startupProbe";
    }
    container.update(|status| status.has_started = true);
    let (mut readiness, mut liveness) = (probe("readinessProbe"), probe("livenessProbe"));
    tokio::select! {
        () = async { while liveness.verdict().await {} } => {}
        () = async {
            loop {
                let is_ready = readiness.verdict().await;
                container.update(|status| status.is_ready = is_ready);
            }
        } => {}
    }
    "livenessProbe"
}

struct Probe<'a> {
    container: &'a Container<'a>,
    /// Null: the container has no such probe, which counts as a success.
    spec: &'a Value,
    due: Instant,
}

impl Probe<'_> {
    /// Probes until enough results in a row are the same, and returns this result.
    async fn verdict(&mut self) -> bool {
        if self.spec.is_null() {
            sleep_until(self.due).await;
            self.due += Duration::from_secs(3600);
            return true;
        }
        let (mut last, mut count) = (false, 0);
        loop {
            sleep_until(self.due).await;
            self.due = Instant::now() + seconds(&self.spec["periodSeconds"]);
            let limit = seconds(&self.spec["timeoutSeconds"]).max(SHORTEST_TIMEOUT);
            let passes = timeout(limit, self.passes()).await.unwrap_or(false);
            (last, count) = (passes, if passes == last { count + 1 } else { 1 });
            if self.spec[if passes { "successThreshold" } else { "failureThreshold" }] == count {
                return passes;
            }
        }
    }

    async fn passes(&self) -> bool {
        let Container { pod, spec: container, .. } = self.container;
        let get = &self.spec["httpGet"];
        let port = if get.is_null() { &self.spec["tcpSocket"]["port"] } else { &get["port"] };
        let named = items(&container["ports"]).iter().find(|declared| declared["name"] == *port);
        let address = format!("{}:{}", pod.network.address, named.map_or(port, |named| &named["containerPort"]));
        if get.is_null() {
            return tokio::net::TcpStream::connect(address).await.is_ok();
        }
        let mut request = pod.host.http.get(format!("{}://{address}{}", text(&get["scheme"]), text(&get["path"])));
        for header in items(&get["httpHeaders"]) {
            request = request.header(text(&header["name"]), text(&header["value"]));
        }
        request.send().await.is_ok_and(|response| (200..400).contains(&response.status().as_u16()))
    }
}

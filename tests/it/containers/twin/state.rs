//! The state after an operation. The pods' answers and `serin status` must both show it.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, resume_unwind};

use futures::FutureExt as _;
use serde_json::{Value, json};

use super::twins::Twins;
use crate::containers::support::cluster::Namespace;
use crate::containers::support::outside::{CHAT, Question, read_answer};
use serin_test_support::pod_log::is_ready;
use serin_test_support::site::{AGENT, CANDIDATE};

/// The state of the guarded app, with the builds that its pods run.
#[derive(Clone, Copy, Debug)]
pub(super) enum State {
    /// No rollout is in progress, and the only pod answers like the plain app.
    Healthy(&'static str),
    /// No rollout is in progress. Only the plain app has pulled a newer build.
    Pinned { stable: &'static str, plain: &'static str },
    /// A rollout is in its pause, and the candidate answers like the plain app.
    Paused { stable: &'static str, candidate: &'static str },
    /// The plain app fails. Serin has rolled that version back, and the only pod runs this build.
    /// The agent is `Degraded`, because Serin cannot revert the version in git.
    Rejected(&'static str),
    /// The agent is `Degraded`. Its only pod is a failed candidate, which answers like the plain app.
    StandingIn(&'static str),
    /// The agent is gone, and the only pod answers like the plain app.
    Unguarded(&'static str),
}

/// The error says what differs from the expected state.
type Check<T = ()> = Result<T, String>;

#[derive(Debug)]
struct Pod {
    name: String,
    /// The digest of its image, as the kubelet reports it.
    image_id: String,
    /// What it answers at the target port of the Service. `None` if it fails or is not selected.
    answer: Option<Question>,
}

/// The body of each request.
pub(super) fn question() -> Value {
    json!({"messages": [{"role": "user", "content": "hello"}]})
}

impl Twins {
    pub(super) async fn until_state(&self, expected: State) {
        let last = RefCell::new(Ok(()));
        let is_reached = || async {
            let check = self.check(expected).await;
            *last.borrow_mut() = check;
            last.borrow().is_ok()
        };
        let what = format!("{expected:?}");
        if let Err(panic) = AssertUnwindSafe(self.site.until(&what, is_reached)).catch_unwind().await {
            println!("last check: {:?}\n{}", last.borrow(), self.serin(&["status", AGENT]).stdout);
            resume_unwind(panic);
        }
    }

    /// The table of `serin status` must tell the versions apart, even if they have the same image.
    pub(super) fn check_labels_differ(&self) {
        let table = self.serin(&["status"]).stdout;
        let (header, row) = table.split_once('\n').unwrap();
        let cell = |column: &str| row[header.find(column).unwrap()..].split("  ").next();
        if cell("STABLE") == cell("CANDIDATE") {
            self.violations.borrow_mut().push(format!("both versions have the same label: {row}"));
        }
    }

    async fn check(&self, expected: State) -> Check {
        let count = if matches!(expected, State::Paused { .. }) { 2 } else { 1 };
        let plain = self.settled_pods(&self.plain_namespace, 1).await;
        let guarded = self.settled_pods(&self.site, count).await?;
        let plain = self.ask(&self.plain_namespace, &plain?[0]).await;
        // Lists are sorted by name, so `-canary` comes before `-stable`.
        let newest = self.ask(&self.site, &guarded[0]).await;
        let is_plain_right = match expected {
            State::Rejected(_) => plain.answer.is_none(),
            State::Pinned { plain: build, .. } => plain.build() == Some(build),
            State::Healthy(_) | State::Paused { .. } | State::StandingIn(_) | State::Unguarded(_) => {
                plain.answer == newest.answer
            }
        };
        require(is_plain_right, format!("the plain app has {plain:?}, the guarded one {newest:?}"))?;

        let stable_name = format!("{AGENT}-stable");
        match expected {
            State::Healthy(build) | State::Pinned { stable: build, .. } => {
                newest.runs(&stable_name, build)?;
                let status = self.status("Healthy")?;
                require(status["rollout"].is_null(), format!("the rollout is {}", status["rollout"]))?;
                newest.is_named_by(&status["stableVersion"])
            }
            State::Paused { stable, candidate } => {
                let oldest = self.ask(&self.site, &guarded[1]).await;
                oldest.runs(&stable_name, stable)?;
                newest.runs(CANDIDATE, candidate)?;
                let status = self.status("Paused")?;
                oldest.is_named_by(&status["stableVersion"])?;
                newest.is_named_by(&status["rollout"]["candidateVersion"])
            }
            State::Rejected(build) => {
                newest.runs(&stable_name, build)?;
                let status = self.status("Degraded")?;
                let is_rejected = status["rollout"].is_null() && status["state"]["rejected"].is_array();
                require(is_rejected, format!("no version is rejected: {}", status["message"]))?;
                newest.is_named_by(&status["stableVersion"])
            }
            State::StandingIn(build) => {
                newest.runs(CANDIDATE, build)?;
                newest.is_named_by(&self.status("Degraded")?["rollout"]["candidateVersion"])
            }
            State::Unguarded(build) => {
                require(self.site.agent().await.is_null(), "the agent still exists".to_owned())?;
                newest.runs(AGENT, build)
            }
        }
    }

    /// The pods of an app, if `count` are ready and none is about to start or to terminate.
    async fn settled_pods(&self, namespace: &Namespace, count: usize) -> Check<Vec<Value>> {
        let deployments = namespace.list("deployments").await;
        let pods = namespace.list("pods").await;
        for pod in &pods {
            self.delays.borrow_mut().record_start(pod);
        }
        let is_settled = deployments.iter().all(is_rolled_out) && pods.len() == count && pods.iter().all(is_ready);
        require(is_settled, format!("{} does not have exactly {count} pods, all ready", namespace.namespace))?;
        Ok(pods)
    }

    async fn ask(&self, namespace: &Namespace, pod: &Value) -> Pod {
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let service = namespace.get("services", AGENT).await.unwrap();
        let address = format!("{}:{}", text(&pod["status"]["podIP"]), service["spec"]["ports"][0]["targetPort"]);
        let selector = service["spec"]["selector"].as_object().unwrap();
        let is_selected = selector.iter().all(|(label, value)| pod["metadata"]["labels"][label] == *value);
        let answer = match self.site.outside.send_to(&address, CHAT, &question()).await.response {
            Ok((200, body)) if is_selected => read_answer(&body),
            _ => None,
        };
        let image_id = text(&pod["status"]["containerStatuses"][0]["imageID"]);
        Pod { name: text(&pod["metadata"]["name"]), image_id, answer }
    }

    /// The output of `serin status`, if the agent has the `expected` health.
    pub(super) fn status(&self, expected: &str) -> Check<Value> {
        let output = self.serin(&["status", AGENT, "--output=json"]);
        let status: Value = serde_json::from_str(&output.stdout).map_err(|_| output.stderr)?;
        let health = status["status"].as_str().unwrap();
        require(health == expected, format!("the agent is {health}: {}", status["message"]))?;
        Ok(status)
    }
}

impl Pod {
    fn build(&self) -> Option<&str> {
        self.answer.as_ref().map(|answer| answer.model.as_str())
    }

    fn runs(&self, deployment: &str, build: &str) -> Check {
        let holds = self.name.starts_with(deployment) && self.build() == Some(build);
        require(holds, format!("expected a pod of {deployment} with build {build}, got {self:?}"))
    }

    /// A label has the build as its tag, or `latest`. A digest in it must be that of the pod.
    fn is_named_by(&self, label: &Value) -> Check {
        let label = label.as_str().unwrap_or_default();
        let has_tag = label.contains(":latest") || self.build().is_some_and(|build| label.contains(build));
        let digest = label.split_once('@').and_then(|(_, rest)| rest.split([' ', '…']).next());
        let has_digest = digest.is_none_or(|digest| self.image_id.contains(digest));
        require(has_tag && has_digest, format!("the status says {label:?} for {self:?}"))
    }
}

fn is_rolled_out(deployment: &Value) -> bool {
    let status = &deployment["status"];
    status["observedGeneration"] == deployment["metadata"]["generation"]
        && deployment["spec"]["replicas"] == status["updatedReplicas"].as_u64().unwrap_or(0)
}

fn require(holds: bool, otherwise: String) -> Check {
    if holds { Ok(()) } else { Err(otherwise) }
}

//! Reaches the running agent, at `--url` or through port forwarding, and detects its protocol.

use std::io::{self, IsTerminal as _};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use url::Url;

use super::QualityGateSearch;
use super::curl::CurlExample;
use crate::cli::commit::is_confirmed;
use crate::cli::common::app_pod::{AppPod, FORWARDING_RIGHTS, require_rights};
use crate::cli::common::connect::{cluster_failure, connect, with_cluster_timeout};
use crate::cli::common::conversations::{CREDENTIALS_HINT, CredentialVariables, invalid};
use crate::cli::exit::{Failure, not_found, usage};
use crate::cli::init::choice::choose;
use crate::cli::output::print_note;
use crate::setup::quality_gate::manifests::without_tests;
use serin_api::analysis::provider_text::parse_url;
use serin_base::object::{Kind, Object, ObjectKey, items};
use serin_cluster::ClusterReader as _;
use serin_cluster::api_server::{ApiServer, Connection};
use serin_measure::Credentials;
use serin_measure::conversation::AgentServer;
use serin_measure::detection::{ChoicePrompt, DetectedProtocol, Detection, DetectionError, MESSAGE};

/// The end of the name of the Secret with the agent's credentials.
const SECRET_SUFFIX: &str = "tests";

/// How long the kubelet may need to report that a container has ended.
const STATUS_DELAY: Duration = Duration::from_secs(5);

/// An app in a cluster.
pub(in crate::cli::init) struct RunningApp<'a> {
    pub(in crate::cli::init) connection: Connection,
    /// With its Deployment in `spec.workload`.
    pub(in crate::cli::init) agent: &'a Object,
}

struct ReachedAgent {
    server: AgentServer,
    /// Its credentials, if the cluster has them.
    secret: Option<Arc<Object>>,
    place: String,
    pod: Option<WatchedPod>,
}

/// The running version, which has answered.
pub(super) struct StableAgent {
    pub(super) detected: DetectedProtocol,
    /// The pod or the URL, for people.
    pub(super) place: String,
    pub(super) pod: Option<WatchedPod>,
    /// With the credentials of `--curl`.
    pub(super) new_secret: Option<Object>,
}

/// A pod that serves users while it gets Serin's requests.
pub(super) struct WatchedPod {
    cluster: ApiServer,
    last_seen: Arc<Object>,
}

impl StableAgent {
    /// Sets `toolCallsPath`, if its protocol lacks one. Returns whether it has.
    pub(super) fn select_calls_at(&mut self, path: &str) -> bool {
        let http = self.detected.fields.get_mut("http").filter(|http| http["toolCallsPath"].is_null());
        let Some(http) = http else { return false };
        http["toolCallsPath"] = path.into();
        print_note(&format!("found the tool calls at {path}"));
        true
    }
}

impl WatchedPod {
    /// `has_errors`: a request has failed, so the kubelet gets time to report a restart.
    pub(super) async fn report_restart(&mut self, has_errors: bool) {
        let deadline = Instant::now() + if has_errors { STATUS_DELAY } else { Duration::ZERO };
        while let Some(pod) = self.read().await {
            let has_restarted = restarts(&pod) > restarts(&self.last_seen);
            if has_restarted {
                print_note(&format!(
                    "warning: pod {0} has restarted since Serin's first request, which may be the cause; \
                     see `kubectl describe pod {0} -n {1}`",
                    pod.name(),
                    pod.namespace()
                ));
            }
            self.last_seen = pod;
            if has_restarted || Instant::now() >= deadline {
                return;
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    async fn read(&self) -> Option<Arc<Object>> {
        let namespace = Some(self.last_seen.namespace());
        let list = async { self.cluster.list(&Kind::POD, namespace).await.map_err(cluster_failure) };
        with_cluster_timeout(list).await.ok()?.into_iter().find(|pod| pod.key() == self.last_seen.key())
    }
}

/// A container that has ended counts as restarted, although the kubelet may still back off.
fn restarts(pod: &Object) -> u64 {
    let containers = pod.at("/status/containerStatuses").into_iter().flat_map(items);
    let count = |container: &Value| {
        container["restartCount"].as_u64().unwrap_or(0) + u64::from(container["state"]["running"].is_null())
    };
    containers.map(count).sum()
}

impl From<DetectionError> for Failure {
    fn from(error: DetectionError) -> Self {
        match error {
            DetectionError::Invalid(why) => usage(why),
            DetectionError::UnknownTarget { .. } => not_found(error.to_string()),
            DetectionError::Unanswered { advice } => not_found(error.to_string()).hint(advice),
        }
    }
}

fn choose_api(labels: &[String]) -> Result<Option<usize>, String> {
    let chosen = choose("API", Vec::from_iter(0..labels.len()), |index| labels[*index].clone(), "--target NAME");
    chosen.map_err(|failure| failure.text().to_owned())
}

impl QualityGateSearch<'_> {
    /// `None`: the agent was not reached, or no guess has worked. `further` describes the messages
    /// that follow the first answer.
    pub(super) async fn protocol(&self, further: &str) -> Result<Option<StableAgent>, Failure> {
        let example = self.example()?;
        let requests = match example {
            Some(_) => format!("{MESSAGE:?} in the format of the curl command"),
            None => format!("requests for its models and routes, {MESSAGE:?} in several formats until it answers"),
        };
        let plan = format!("{requests}, and {further}");
        let Some(mut reached) = self.reach(example.as_ref(), &plan).await? else {
            if example.is_some() {
                return Err(usage("--curl has to send messages, so nothing was written").hint("add --yes, or --url"));
            }
            return Ok(None);
        };
        let variables = CredentialVariables::read(|name| std::env::var(name).ok());
        let detection = self.detection(&reached, example.as_ref(), &variables)?;
        let detected = match &example {
            Some(example) => detection.run_example(&example.derived).await.map(Some),
            None => detection.run().await,
        };
        if let Some(pod) = &mut reached.pod {
            pod.report_restart(!matches!(&detected, Ok(Some(detected)) if detected.answers_two_turns)).await;
        }
        let Some(mut detected) = detected? else {
            self.explain_failure(&reached, &variables, &detection.path)?;
            return Ok(None);
        };
        if let Some(choice) = &detected.choice {
            print_note(&format!("note: {choice}; for another one, delete the new files and add --target NAME"));
        }
        if example.is_some() {
            print_note("note: the test keeps the other fields of the request; check that none of them is confidential");
        }
        let new_secret = example.and_then(|example| example.secret(&self.secret_key(), &self.agent.name));
        let reference = match &new_secret {
            Some(secret) => Some(json!({"name": secret.name()})),
            None => self.secret_ref(reached.secret.as_deref(), &variables),
        };
        if let Some(reference) = reference {
            detected.fields["secretRef"] = reference;
        }
        Ok(Some(StableAgent { detected, place: reached.place, pod: reached.pod, new_secret }))
    }

    /// The agent with the settings of an existing `conversation`, if it answers.
    pub(super) async fn known_protocol(&self, conversation: &Value) -> Result<Option<StableAgent>, Failure> {
        let example = self.example()?;
        let Some(reached) = self.reach(example.as_ref(), &format!("{MESSAGE:?}")).await? else { return Ok(None) };
        let variables = CredentialVariables::read(|name| std::env::var(name).ok());
        let detection = self.detection(&reached, example.as_ref(), &variables)?;
        let detected = detection.run_known(&without_tests(conversation)).await?;
        Ok(detected.map(|detected| StableAgent { detected, place: reached.place, pod: reached.pod, new_secret: None }))
    }

    fn example(&self) -> Result<Option<CurlExample>, Failure> {
        let has_other_server = self.args.url.is_some() || self.subject.app.is_some();
        self.args.curl.as_deref().map(|argument| CurlExample::read(argument, has_other_server)).transpose()
    }

    fn detection<'d>(
        &'d self,
        reached: &ReachedAgent,
        example: Option<&CurlExample>,
        variables: &CredentialVariables,
    ) -> Result<Detection<'d>, Failure> {
        let agent = &self.agent.name;
        let of_example = example.and_then(|example| example.secret(&self.secret_key(), agent));
        let credentials = match of_example.as_ref().or(reached.secret.as_deref().filter(|_| variables.is_empty())) {
            Some(secret) => Credentials::read_for_agent(secret, agent).map_err(usage)?,
            None => variables.credentials()?,
        };
        let targets = || self.args.target.iter().map(String::as_str);
        let mut server = reached.server.clone();
        let path = targets().rfind(|target| target.starts_with('/')).unwrap_or(server.url.path());
        let path = if targets().any(|target| target == "/") { "/" } else { path.trim_end_matches('/') }.to_owned();
        server.url.set_path("");
        Ok(Detection {
            source: &self.source,
            server,
            credentials: Arc::new(credentials),
            agent,
            path,
            name: targets().rfind(|target| !target.starts_with('/')),
            started: Instant::now(),
            note: print_note,
            choose: io::stdin().is_terminal().then_some(choose_api as ChoicePrompt),
        })
    }

    fn explain_failure(
        &self,
        reached: &ReachedAgent,
        variables: &CredentialVariables,
        path: &str,
    ) -> Result<(), Failure> {
        let has_credentials = !variables.is_empty() || reached.secret.is_some();
        let mut advice = if has_credentials {
            "after status 401 or 403, check the password or the token".to_owned()
        } else {
            format!("if the app needs a login, {CREDENTIALS_HINT}")
        };
        if path.is_empty() {
            advice.push_str("; to name the chat's path, add --target PATH");
        }
        print_note(&format!("note: no protocol detected; {advice}"));
        print_note("note: for any other API, pass a curl command that works with --curl");
        if reached.pod.is_some() && self.args.asks() && !is_confirmed("Write a test with a guessed protocol?")? {
            return Err(not_found("no protocol detected, so nothing was written"));
        }
        if let Some(reference) = self.secret_ref(reached.secret.as_deref(), variables) {
            print_note(&format!("note: for the login, add `secretRef: {reference}` to the test's `conversation`"));
        }
        print_note("note: to try again, first delete the new files");
        Ok(())
    }

    fn secret_key(&self) -> ObjectKey {
        ObjectKey::new(Kind::SECRET, &self.agent.namespace, format!("{}-{SECRET_SUFFIX}", self.agent.name))
    }

    /// The test's `secretRef`. If the cluster lacks the Secret, this prints how to create it.
    fn secret_ref(&self, in_cluster: Option<&Object>, variables: &CredentialVariables) -> Option<Value> {
        if let Some(secret) = in_cluster {
            return Some(json!({"name": secret.name()}));
        }
        if variables.is_empty() {
            return None;
        }
        let flags = format!("--from-literal=agent={} {}", self.agent.name, variables.kubectl_flags());
        Some(self.secret(SECRET_SUFFIX, &flags))
    }

    /// Says what the agent will get, which is the `plan`, and asks before a pod gets it.
    async fn reach(&self, example: Option<&CurlExample>, plan: &str) -> Result<Option<ReachedAgent>, Failure> {
        let url = match (&self.args.url, self.subject.app, example) {
            (Some(url), ..) => parse_url(url).map_err(|why| invalid("--url", &why))?,
            (None, Some(app), _) => return self.reach_pod(app, plan).await,
            (None, None, Some(example)) => example.url.clone(),
            (None, None, None) => return Ok(None),
        };
        // The generated test has neither the query nor the user of the URL.
        let place = url.origin().ascii_serialization();
        let url = Url::parse(&format!("{place}{}", url.path())).map_err(|why| invalid("--url", &why.to_string()))?;
        print_note(&format!("sending to {place}: {plan}"));
        Ok(Some(ReachedAgent { server: AgentServer::new(url, None), secret: None, place, pod: None }))
    }

    async fn reach_pod(&self, app: &RunningApp<'_>, plan: &str) -> Result<Option<ReachedAgent>, Failure> {
        if !self.args.yes && !io::stdin().is_terminal() {
            print_note("note: sent no message to the app; without a terminal, detecting its protocol needs --yes");
            return Ok(None);
        }
        let found = with_cluster_timeout(async {
            let cluster = connect(&app.connection).await?;
            require_rights(&cluster, &self.agent.namespace, &FORWARDING_RIGHTS).await?;
            let key = self.secret_key();
            // The user may not read Secrets, and the app may have its own with this name.
            let secret =
                cluster.get(&key).await.unwrap_or_default().filter(|secret| secret.at("/data/agent").is_some());
            Ok((AppPod::find(&cluster, app.agent).await?, secret, cluster))
        });
        let (pod, secret, cluster) = match found.await {
            Ok(found) => found,
            Err(failure) if self.args.yes => {
                return Err(failure.hint("without --yes, `serin init` guesses the protocol"));
            }
            Err(failure) => {
                print_note(&format!("note: cannot reach the app: {}", failure.text()));
                return Ok(None);
            }
        };
        let place = format!("pod {}", pod.name);
        let receiver = format!("{place} in {}", app.connection.describe());
        if self.args.yes {
            print_note(&format!("sending to {receiver}: {plan}"));
        } else if !is_confirmed(&format!("Send to {receiver}: {plan}?"))? {
            return Ok(None);
        }
        let watched = WatchedPod { cluster, last_seen: pod.object };
        Ok(Some(ReachedAgent { server: pod.server, secret, place, pod: Some(watched) }))
    }
}

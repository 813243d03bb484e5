//! Reaches the running agent, at `--url` or through port forwarding, and detects its protocol.

use std::io::{self, IsTerminal as _};
use std::sync::Arc;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::QualityGateSearch;
use crate::api::analysis::provider_text::parse_url;
use crate::cli::commit::is_confirmed;
use crate::cli::common::app_pod::{AppPod, FORWARDING_RIGHTS, require_rights};
use crate::cli::common::connect::{connect, with_cluster_timeout};
use crate::cli::common::conversations::{CREDENTIALS_HINT, CredentialVariables, invalid};
use crate::cli::exit::{Failure, not_found, usage};
use crate::cli::init::detection::{DetectedProtocol, Detection, MESSAGE};
use crate::cli::output::print_note;
use crate::cluster::ClusterReader as _;
use crate::cluster::api_server::Connection;
use crate::measure::Credentials;
use crate::measure::conversation::AgentServer;
use crate::object::{Kind, Object, ObjectKey};

/// The end of the name of the Secret with the agent's credentials.
const SECRET_SUFFIX: &str = "tests";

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
}

impl QualityGateSearch<'_> {
    /// `None`: the agent was not reached, or no guess has worked.
    pub(super) async fn protocol(&self, app: Option<&RunningApp<'_>>) -> Result<Option<DetectedProtocol>, Failure> {
        let Some(ReachedAgent { mut server, secret }) = self.reach(app).await? else { return Ok(None) };
        let agent = &self.agent.name;
        let variables = CredentialVariables::read(|name| std::env::var(name).ok());
        let credentials = match &secret {
            Some(secret) if variables.is_empty() => Credentials::read_for_agent(secret, agent).map_err(usage)?,
            _ => variables.credentials()?,
        };
        let targets = || self.args.target.iter().map(String::as_str);
        let path = targets().rfind(|target| target.starts_with('/')).unwrap_or(server.url.path()).to_owned();
        server.url.set_path("");
        let detection = Detection {
            source: &self.source,
            server,
            credentials: Arc::new(credentials),
            agent,
            path: if targets().any(|target| target == "/") { "/" } else { path.trim_end_matches('/') },
            name: targets().rfind(|target| !target.starts_with('/')),
            started: Instant::now(),
        };
        let Some(mut detected) = detection.run().await? else {
            let has_credentials = !variables.is_empty() || secret.is_some();
            let mut advice = if has_credentials {
                "after status 401 or 403, check the password or the token".to_owned()
            } else {
                format!("if the app needs a login, {CREDENTIALS_HINT}")
            };
            if detection.path.is_empty() {
                advice.push_str("; to name the chat's path, add --target PATH");
            }
            print_note(&format!("note: no protocol detected; {advice}"));
            if self.args.asks() && !is_confirmed("Write a test with a guessed protocol?")? {
                return Err(not_found("no protocol detected, so nothing was written"));
            }
            if let Some(reference) = self.secret_ref(secret.as_deref(), &variables) {
                print_note(&format!("note: for the login, add `secretRef: {reference}` to the test's `conversation`"));
            }
            print_note("note: to try again, first delete the new files");
            return Ok(None);
        };
        if let Some(choice) = &detected.choice {
            print_note(&format!("note: {choice}; for another one, delete the new files and add --target NAME"));
        }
        if let Some(reference) = self.secret_ref(secret.as_deref(), &variables) {
            detected.fields["secretRef"] = reference;
        }
        Ok(Some(detected))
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

    async fn reach(&self, app: Option<&RunningApp<'_>>) -> Result<Option<ReachedAgent>, Failure> {
        if let Some(url) = &self.args.url {
            // The generated test has neither the query nor the user of the URL.
            let url = parse_url(url).and_then(|url| parse_url(&(url.origin().ascii_serialization() + url.path())));
            let url = url.map_err(|why| invalid("--url", &why))?;
            return Ok(Some(ReachedAgent { server: AgentServer::new(url, None), secret: None }));
        }
        let Some(app) = app else { return Ok(None) };
        if !self.args.yes && !io::stdin().is_terminal() {
            print_note("note: sent no message to the app; without a terminal, detecting its protocol needs --yes");
            return Ok(None);
        }
        let found = with_cluster_timeout(async {
            let cluster = connect(&app.connection).await?;
            require_rights(&cluster, &self.agent.namespace, &FORWARDING_RIGHTS).await?;
            let key =
                ObjectKey::new(Kind::SECRET, &self.agent.namespace, format!("{}-{SECRET_SUFFIX}", self.agent.name));
            // The user may not read Secrets, and the app may have its own with this name.
            let secret =
                cluster.get(&key).await.unwrap_or_default().filter(|secret| secret.at("/data/agent").is_some());
            Ok((AppPod::find(&cluster, app.agent).await?, secret))
        });
        let (pod, secret) = match found.await {
            Ok(found) => found,
            Err(failure) if self.args.yes => {
                return Err(failure.hint("without --yes, `serin init` guesses the protocol"));
            }
            Err(failure) => {
                print_note(&format!("note: cannot reach the app: {}", failure.text()));
                return Ok(None);
            }
        };
        let question = format!(
            "Send {MESSAGE:?} to pod {} in {}, in several formats until it answers?",
            pod.name,
            app.connection.describe()
        );
        Ok((self.args.yes || is_confirmed(&question)?).then_some(ReachedAgent { server: pod.server, secret }))
    }
}

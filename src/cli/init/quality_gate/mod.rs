//! The analyses that `serin init` derives from a running agent, a judge and Prometheus.
//!
//! | File | Contents |
//! |---|---|
//! | `protocol`, `curl`, `shell_words` | how to talk to the agent |
//! | `drafts` | what to ask it |
//! | `default_trial`, `trial` | tries the default test, or the written drafts, on stable |

mod curl;
mod default_trial;
mod drafts;
mod protocol;
mod shell_words;
mod trial;

use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::cli::common::conversations::invalid;
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::exit::{ExitStatus, Failure, not_found};
use crate::cli::output::print_note;
use crate::setup::quality_gate::QualityGate;
use crate::setup::quality_gate::default_test::{DefaultTest, default_cases};
use crate::setup::quality_gate::error_rate::{self, MAX_AGENT_NAME, POD_LABELS, RequestCounter};
use crate::setup::quality_gate::rule_file::RuleFile;
use serin_api::analysis::provider_text::{parse_url, without_secrets};
use serin_base::ids::AgentKey;
use serin_base::object::Object;
use serin_measure::{HttpMetricSource, MetadataServices};

pub(super) use protocol::RunningApp;
pub(super) use trial::PendingTrial;

/// What the agent gets after it has answered, for the user's consent.
const DETECTION_MESSAGES: &str = "a few messages that test its answers and its memory";
const DEFAULT_TEST_MESSAGES: &str = "about twenty general messages, some of which ask it to use its read-only tools";

#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Analyses")]
#[command(group = clap::ArgGroup::new("any_judge").args(["judge", "judge_url"]).multiple(true))]
#[command(group = clap::ArgGroup::new("any_server").arg("follow").multiple(true))]
pub(super) struct QualityGateArgs {
    /// URL of a running agent; Serin sends it messages to detect its protocol, and to try the
    /// generated tests [default: with --follow, a pod of the app, through port forwarding]
    #[arg(long, value_name = "URL", group = "any_server")]
    url: Option<String>,
    /// A curl command that the agent answers, or a file with one (- for stdin). Serin derives the
    /// protocol from it, and sends its messages to --url, to the pod with --follow, or else to the
    /// URL of the command
    #[arg(long, value_name = "COMMAND", conflicts_with = "target", allow_hyphen_values = true)]
    curl: Option<String>,
    /// Send those messages, and the questions that the agent suggests, without asking. Without a
    /// terminal, or with --rendered, a pod gets them only with this flag
    #[arg(short, long)]
    pub(super) yes: bool,
    /// Path of the chat API, or the model, agent or tool to test; repeat the flag to set both
    #[arg(long, value_name = "NAME", requires = "any_server")]
    target: Vec<String>,
    /// A real question of your users, to add to the generated test; can be repeated. It is written
    /// to git, and each rollout sends it
    #[arg(long = "question", value_name = "TEXT", conflicts_with = "any_judge")]
    questions: Vec<String>,
    /// OpenAI-compatible API of a judge that drafts tests and compares candidate answers
    /// with stable answers
    #[arg(long, value_name = "URL")]
    judge_url: Option<String>,
    /// Model to use at --judge-url. The API key is read from SERIN_JUDGE_API_KEY
    #[arg(long, value_name = "MODEL", requires = "judge_url", conflicts_with = "judge")]
    judge_model: Option<String>,
    /// Provider in this repository to use as the judge; --judge-url then applies only to this
    /// command
    #[arg(long, value_name = "NAME")]
    judge: Option<String>,
    /// Purpose of the agent, used to draft test questions [default: its prompt]
    #[arg(long, value_name = "TEXT", requires = "any_judge")]
    purpose: Option<String>,
    /// File containing the stable prompt [default: search the agent's environment variables and
    /// ConfigMaps]
    #[arg(long, value_name = "FILE", requires = "any_judge")]
    prompt: Option<PathBuf>,
    /// Facts about a test account that drafted tests may use, such as its order numbers. They are
    /// written to git
    #[arg(long, value_name = "TEXT", requires = "any_judge")]
    facts: Option<String>,
    /// Prometheus server that scrapes the pods; adds an error rate analysis
    #[arg(long, value_name = "URL")]
    prometheus: Option<String>,
}

/// The agent that gets the tests.
pub(super) struct TestSubject<'a> {
    pub(super) agent: &'a AgentKey,
    /// What has the prompt: a Deployment, or the agent.
    pub(super) owner: &'a Object,
    /// They include the judge's Provider, and the ConfigMaps of the `owner`.
    pub(super) objects: &'a [Arc<Object>],
    pub(super) app: Option<&'a RunningApp<'a>>,
}

/// Whether the agent needs a first test.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AgentTests {
    None,
    Existing,
}

pub(super) struct DiscoveredGate {
    pub(super) gate: QualityGate,
    /// Whether the app has shown that it keeps conversations on the server.
    pub(super) keeps_conversations: bool,
    pub(super) trial: Option<PendingTrial>,
}

pub(super) struct RuleUpdate {
    /// Of the current prompt.
    pub(super) passages: Vec<String>,
    pub(super) trial: Option<PendingTrial>,
}

impl QualityGateArgs {
    pub(super) fn has_judge(&self) -> bool {
        self.judge.is_some() || self.judge_url.is_some()
    }

    pub(super) fn has_prometheus(&self) -> bool {
        self.prometheus.is_some()
    }

    pub(super) fn searches_prompt(&self) -> bool {
        self.has_judge() && self.purpose.is_none() && self.prompt.is_none()
    }

    /// Whether the judge gets a prompt, and not only a purpose.
    pub(super) fn drafts_rules(&self) -> bool {
        self.searches_prompt() || self.prompt.is_some()
    }

    fn asks(&self) -> bool {
        !self.yes && io::stdin().is_terminal()
    }

    /// Asks the servers that the flags name.
    pub(super) fn discover(&self, subject: &TestSubject<'_>, tests: AgentTests) -> Result<DiscoveredGate, Failure> {
        let search = QualityGateSearch::new(self, subject);
        let runtime = single_thread_runtime()?;
        let tries_default_test = tests == AgentTests::None && !self.has_judge();
        if !tries_default_test && !self.questions.is_empty() {
            return Err(invalid("--question", "the agent already has tests; add the question to its RolloutAnalysis"));
        }
        if self.questions.iter().any(|question| question.trim().is_empty()) {
            return Err(invalid("--question", "must not be empty"));
        }

        let further = if tries_default_test { DEFAULT_TEST_MESSAGES } else { DETECTION_MESSAGES };
        let mut stable = runtime.block_on(search.protocol(further))?;

        let keeps_conversations = stable.as_ref().is_some_and(|stable| stable.detected.keeps_conversations);
        let default_test = match &mut stable {
            Some(stable) if tries_default_test => runtime.block_on(self.try_default_test(stable))?,
            Some(_) | None => DefaultTest::untried(default_cases(&self.questions)),
        };
        let protocol = stable.as_ref().map(|stable| stable.detected.fields.clone());
        let agent = subject.agent.clone();
        let mut gate = QualityGate { agent, protocol, errors: None, questions: None, default_test };
        if let Some(address) = &self.prometheus {
            check_address("--prometheus", address)?;
            gate.errors = Some((address.clone(), runtime.block_on(search.counter(address))?));
        }
        // It comes last, because it costs money.
        let drafted = self.has_judge().then(|| runtime.block_on(search.first_drafts())).transpose()?;
        if let Some(secret) = stable.as_ref().and_then(|stable| stable.new_secret.as_ref()) {
            curl::save_secret(secret)?;
        }
        let Some((questions, drafts)) = drafted else {
            return Ok(DiscoveredGate { gate, keeps_conversations, trial: None });
        };
        gate.questions = Some(questions);
        Ok(DiscoveredGate { gate, keeps_conversations, trial: PendingTrial::new(runtime, search, stable, drafts) })
    }

    /// Adds tests for the new rules of the prompt to a `file`, which a `conversation` runs.
    pub(super) fn update_rules(
        &self,
        subject: &TestSubject<'_>,
        conversation: &Value,
        file: &mut RuleFile,
    ) -> Result<RuleUpdate, Failure> {
        let search = QualityGateSearch::new(self, subject);
        let runtime = single_thread_runtime()?;
        let (passages, drafts) = runtime.block_on(search.further_drafts(file))?;
        if drafts.rules.is_empty() {
            return Ok(RuleUpdate { passages, trial: None });
        }
        let stable = runtime.block_on(search.known_protocol(conversation))?;
        Ok(RuleUpdate { passages, trial: PendingTrial::new(runtime, search, stable, drafts) })
    }
}

struct QualityGateSearch<'a> {
    args: &'a QualityGateArgs,
    agent: &'a AgentKey,
    subject: &'a TestSubject<'a>,
    source: HttpMetricSource,
}

impl<'a> QualityGateSearch<'a> {
    fn new(args: &'a QualityGateArgs, subject: &'a TestSubject<'a>) -> Self {
        Self { args, agent: subject.agent, subject, source: HttpMetricSource::new(MetadataServices::Refused) }
    }

    async fn counter(&self, address: &str) -> Result<RequestCounter, Failure> {
        if self.agent.name.len() > MAX_AGENT_NAME {
            return Err(invalid(
                "--prometheus",
                &format!("the agent's name must have at most {MAX_AGENT_NAME} characters"),
            ));
        }
        for pod in POD_LABELS {
            let series = self.counters(address, pod).await;
            let series =
                series.map_err(|why| Failure::message(ExitStatus::Unavailable, format!("--prometheus: {why}")))?;
            if let Some(counter) = RequestCounter::among(&series, pod) {
                print_note(&format!(
                    "found the counter {}; each promotion will wait for up to 300 live requests",
                    counter.name
                ));
                if !counter.has_method {
                    print_note("note: it has no label for the method; if it counts probes, they dilute the error rate");
                }
                return Ok(counter);
            }
        }
        Err(not_found(format!("Prometheus has no known request counter of the pods of {}", self.agent))
            .hint("send the agent a request, and check that Prometheus scrapes it with a label for the pod's name"))
    }

    /// The series of known counters, if the label `pod` has the names of the agent's pods.
    async fn counters(&self, address: &str, pod: &str) -> Result<Vec<Value>, String> {
        if let Ok(series) = self.source.series(address, &error_rate::search_by_suffix(self.agent, pod)).await {
            return Ok(series);
        }
        // The managed services of Google and Azure refuse a regular expression on the metric name.
        let mut found = Vec::new();
        for name in error_rate::COUNTERS {
            for mut labels in self.source.series(address, &error_rate::search_by_name(self.agent, pod, name)).await? {
                json_patch::merge(&mut labels, &json!({"__name__": name}));
                found.push(labels);
            }
        }
        Ok(found)
    }

    /// Prints how to create a Secret with these `flags` of kubectl, and returns the reference.
    fn secret(&self, suffix: &str, flags: &str) -> Value {
        let AgentKey { namespace, name } = self.agent;
        print_note(&format!(
            "note: before you push, run: kubectl create secret generic {name}-{suffix} -n {namespace} {flags}"
        ));
        json!({"name": format!("{name}-{suffix}")})
    }
}

/// Checks an address that is written to a manifest.
fn check_address(flag: &str, address: &str) -> Result<(), Failure> {
    let url = parse_url(address).map_err(|why| invalid(flag, &why))?;
    if without_secrets(url.as_str()).as_deref() != Some(url.as_str()) {
        return Err(invalid(flag, "must have no credentials, because it is written to git"));
    }
    if matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]")) {
        print_note(&format!(
            "note: before you push, replace {address} in the manifests with an address that Serin's pod reaches"
        ));
    }
    Ok(())
}

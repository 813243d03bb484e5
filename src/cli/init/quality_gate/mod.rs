//! The analyses that `serin init` derives from a running agent, a judge and Prometheus.
//!
//! | File | Contents |
//! |---|---|
//! | `protocol` | how to talk to the agent |
//! | `questions`, `rehearsal` | what to ask it |
//! | `error_rate` | what to measure in live traffic |
//! | `manifests` | how all that is written |

mod error_rate;
mod manifests;
mod protocol;
mod questions;
mod rehearsal;

use std::path::PathBuf;
use std::sync::Arc;

use error_rate::{MAX_AGENT_NAME, POD_LABELS, RequestCounter};
use serde_json::{Value, json};

use crate::api::analysis::provider_text::{parse_url, without_secrets};
use crate::cli::commit::is_confirmed;
use crate::cli::common::conversations::{JUDGE_KEY, invalid, judge_model, read_prompt, secret};
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::cli::init::detection::DetectedProtocol;
use crate::cli::output::print_note;
use crate::ids::AgentKey;
use crate::manifest::workload::prompt::prompts_of;
use crate::measure::conversation::{Judge, MAX_PROMPT_BYTES};
use crate::measure::{HttpMetricSource, MetadataServices};
use crate::object::{Kind, Object, ObjectKey};

pub(super) use manifests::QualityGate;
use manifests::QuestionSet;
pub(super) use protocol::RunningApp;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Analyses")]
#[command(group = clap::ArgGroup::new("any_judge").args(["judge", "judge_url"]).multiple(true))]
#[command(group = clap::ArgGroup::new("any_server").arg("follow").multiple(true))]
pub(super) struct QualityGateArgs {
    /// URL of a running agent; Serin sends it a message to detect its protocol, and any drafted
    /// questions [default: with --follow, a pod of the app, through port forwarding]
    #[arg(long, value_name = "URL", group = "any_server")]
    url: Option<String>,
    /// With --follow: send those messages to the pod without asking. Without a terminal, or with
    /// --rendered, they are sent only with this flag
    #[arg(short, long, requires = "follow")]
    pub(super) yes: bool,
    /// Path of the chat API, or the model, agent or tool to test; repeat the flag to set both
    #[arg(long, value_name = "NAME", requires = "any_server")]
    target: Vec<String>,
    /// OpenAI-compatible API of a judge that drafts test questions and compares candidate answers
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
    /// Prometheus server that scrapes the pods; adds an error rate analysis
    #[arg(long, value_name = "URL")]
    prometheus: Option<String>,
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

    /// Whether the user confirms the messages to the agent.
    fn asks(&self) -> bool {
        self.url.is_none() && !self.yes
    }

    fn allows_questions(&self, count: usize) -> Result<bool, Failure> {
        Ok(!self.asks() || is_confirmed(&format!("Try the {count} questions on that pod, which may call real tools?"))?)
    }

    /// Asks the servers that the flags name. The `objects` have the judge's Provider, and the
    /// prompt of `owner`, which is a Deployment or the agent.
    pub(super) fn discover(
        &self,
        agent: &AgentKey,
        owner: &Object,
        objects: &[Arc<Object>],
        app: Option<&RunningApp<'_>>,
    ) -> Result<QualityGate, Failure> {
        let search =
            QualityGateSearch { args: self, agent, objects, source: HttpMetricSource::new(MetadataServices::Refused) };
        let runtime = single_thread_runtime()?;
        runtime.block_on(async {
            let protocol = search.protocol(app).await?;
            let mut quality_gate = QualityGate { agent: agent.clone(), protocol, errors: None, questions: None };
            if let Some(address) = &self.prometheus {
                check_address("--prometheus", address)?;
                quality_gate.errors = Some((address.clone(), search.counter(address).await?));
            }
            // It comes last, because it costs money.
            if self.has_judge() {
                quality_gate.questions = Some(search.questions(owner, quality_gate.protocol.as_ref()).await?);
            }
            Ok(quality_gate)
        })
    }
}

struct QualityGateSearch<'a> {
    args: &'a QualityGateArgs,
    agent: &'a AgentKey,
    objects: &'a [Arc<Object>],
    source: HttpMetricSource,
}

impl QualityGateSearch<'_> {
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

    async fn questions(&self, owner: &Object, stable: Option<&DetectedProtocol>) -> Result<QuestionSet, Failure> {
        let (QualityGateArgs { judge, judge_url, judge_model: model, purpose, .. }, key) =
            (self.args, secret(std::env::var(JUDGE_KEY).ok()));
        let (existing, new) = match (judge, judge_url, model) {
            (Some(name), ..) => {
                let wanted = ObjectKey::new(Kind::PROVIDER, &self.agent.namespace, name);
                let found = self.objects.iter().find(|it| it.key() == wanted);
                (Some(found.ok_or_else(|| not_found(format!("{wanted} not found in the manifests")))?.as_ref()), None)
            }
            (None, Some(url), Some(model)) => {
                check_address("--judge-url", url)?;
                let mut spec = json!({"type": "vllm", "model": model, "baseURL": url});
                if key.is_some() {
                    spec["type"] = "openai".into();
                    spec["credential"]["secretRef"] =
                        self.secret("judge", &format!("--from-literal=OPENAI_API_KEY=\"${JUDGE_KEY}\""));
                }
                (None, Some(manifests::own_object(self.agent, Kind::PROVIDER, "judge", "spec", spec)))
            }
            (None, ..) => return Err(usage("--judge-url needs --judge-model")),
        };
        let provider = existing.or(new.as_ref());
        let client = Judge::new(&self.source, judge_model(provider, judge_url.as_deref(), None)?, key.as_deref())
            .map_err(usage)?;
        let drafted = questions::draft(&client, &self.description(owner)?).await;
        let mut drafted = drafted.map_err(|why| Failure::message(ExitStatus::Unavailable, why))?;
        match stable {
            Some(stable) if self.args.allows_questions(drafted.questions.len())? => {
                rehearsal::drop_refused(&stable.endpoint, &mut drafted.questions).await;
            }
            Some(_) | None => print_note("note: the questions were not tried on the agent; try them with `serin eval`"),
        }
        print_note("note: to let the judge check answers against stable's prompt, set `pairwise.includePrompt: true`");
        let csv = drafted.to_csv();
        let judge = provider.map(|it| it.name().to_owned()).unwrap_or_default();
        Ok(QuestionSet { judge, provider: new, purpose: purpose.clone().unwrap_or(drafted.purpose), csv })
    }

    /// What the judge drafts questions from.
    fn description(&self, owner: &Object) -> Result<String, Failure> {
        let mut texts = Vec::from_iter(
            self.args.purpose.clone().into_iter().chain(self.args.prompt.as_deref().map(read_prompt).transpose()?),
        );
        if self.args.searches_prompt() {
            for (place, text) in prompts_of(owner, self.objects) {
                print_note(&format!("sending {place} to the judge"));
                texts.push(text);
            }
        }
        let (text, hint) = (texts.join("\n\n"), "describe the agent with --purpose, or name a file with --prompt");
        match text.trim().len() {
            0 => Err(not_found(format!("no prompt of {} found", self.agent)).hint(hint)),
            1..=MAX_PROMPT_BYTES => Ok(text),
            _ => Err(usage(format!("the prompt is larger than {} KiB", MAX_PROMPT_BYTES / 1024)).hint(hint)),
        }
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

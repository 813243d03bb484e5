//! `provider.conversation`: test conversations that Serin holds with the candidate.
//!
//! | File | Contents |
//! |---|---|
//! | `case` | a test case and its turns |
//! | `cases`, `goal` | reads the tests, in the form of Serin and in that of promptfoo |
//! | `recorded` | real questions and recorded conversations |
//! | `protocol`, `http_api`, `http_template` | how Serin talks to the agent |
//! | `answer` | what the agent has said and done |
//! | `assertion` | what an answer has to meet |
//! | `trajectory`, `json` | the assertions about tools and about JSON |
//! | `pricing` | what tokens cost |
//! | `support` | whether the protocol shows what the assertions need |
//! | `pattern` | regular expressions of JavaScript |
//! | `variables` | `vars` and `{{name}}` of promptfoo |
//! | `prompt_json` | prompts that are JSON |
//! | `file_options` | the settings of promptfoo that can change a verdict |
//! | `field` | a value with its file and path, for errors |
//! | `judge` | the Provider that grades answers |

mod answer;
mod assertion;
mod case;
mod cases;
mod field;
mod file_options;
mod goal;
pub mod http_api;
pub mod http_template;
mod json;
mod judge;
mod pattern;
mod pricing;
mod prompt_json;
pub mod protocol;
pub mod recorded;
pub mod support;
#[cfg(test)]
mod tests;
mod trajectory;
mod variables;

use jiff::SignedDuration;
use serde_json::Value;

use crate::analysis::pairwise::settings::PairwiseSettings;
use crate::analysis::provider_text::ProviderText;
use crate::analysis::responses::DEFAULT_REVIEW_FACTOR;
use crate::duration::render_duration;
use crate::reader::{SpecReader, text};
use crate::workload::facade::{facade_type, primary_facade};
use serin_base::ids::MetricValue;
use serin_base::object::{Kind, Object, ObjectKey, non_null};

pub use answer::{Answer, Exchange, REASONING_TAGS, TextReading, TokenCounts, ToolCall};
pub use assertion::{Assertion, Grade, Judgement};
pub use case::{TestCase, TestTurn};
pub use cases::{MAX_ALL_BYTES, MAX_ALL_TURNS, MAX_CASES, included_files, read_file, read_inline};
pub use field::TestsError;
use http_api::LoginRequest;
pub use judge::{JudgeApi, JudgeModel};
pub use pricing::Pricing;
pub use protocol::ChatProtocol;
pub use variables::MAX_TEXT_BYTES;

/// The variable with the message, if a test has several and its file has no `prompts`.
pub const QUESTION: &str = "question";

pub const DEFAULT_CONCURRENCY: u32 = 4;

/// One pod gets all conversations.
pub const MAX_CONCURRENCY: u32 = 16;

const DEFAULT_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

const MAX_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// `provider.conversation`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConversationQuery {
    pub tests: TestSource,
    /// The name of the Provider that grades `llm-rubric` and compares answers.
    pub judge: Option<String>,
    /// `None`: the judge does not compare the versions.
    pub pairwise: Option<PairwiseSettings>,
    /// Whether a case may be repeated after a miss.
    pub confirms: bool,
    /// Whether stable's responses are the expectation. That implies `confirms`.
    pub compares_responses: bool,
    /// By what factor a figure of the responses must change to need a review.
    pub review_factor: MetricValue,
    /// What Serin sends to find out whether stable answers. `None`: the start of the first cases.
    pub check_message: Option<String>,
    /// The name of the Secret with the credential for the agent.
    pub secret: Option<String>,
    pub login: Option<Box<LoginRequest>>,
    /// `None`: that of the agent's facade.
    pub protocol: Option<ChatProtocol>,
    /// The path of the URL. `None`: the usual one of the protocol.
    pub path: Option<String>,
    /// `model` in OpenAI-compatible requests. `None`: the name of the agent.
    pub model: Option<String>,
    /// How many conversations run at the same time.
    pub concurrency: u32,
    /// How long one conversation may take.
    pub timeout: SignedDuration,
}

/// Where the tests are. Parsing them is too slow for each reconcile, so only checks and
/// measurements do it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TestSource {
    /// `tests`.
    Inline(Value),
    /// `testsFrom`.
    ConfigMap { name: String, key: String },
}

impl ConversationQuery {
    /// Reads the fields of `provider.conversation`. Returns only the first error.
    pub fn read(fields: &Value) -> Result<Self, String> {
        let mut reader = SpecReader::default();
        let query = reader.conversation("conversation", fields);
        reader.finish(query).map_err(|invalid| invalid.errors[0].to_string())?.ok_or_else(String::new)
    }

    pub fn is_pairwise(&self) -> bool {
        self.pairwise.is_some()
    }

    pub fn includes_prompt(&self) -> bool {
        self.pairwise.as_ref().is_some_and(|pairwise| pairwise.includes_prompt)
    }

    /// The protocol for `agent`.
    ///
    /// # Errors
    /// If Serin cannot talk to its facade.
    pub fn protocol_of(&self, agent: &Object) -> Result<ChatProtocol, String> {
        let facade = primary_facade(agent.spec()).map(|index| facade_type(&agent.spec()["facades"][index]));
        match (self.protocol.clone(), facade.unwrap_or_default()) {
            (Some(protocol), _) => Ok(protocol),
            (None, "websocket") => Ok(ChatProtocol::WebSocket),
            (None, "rest") => Ok(ChatProtocol::Rest),
            (None, "custom") => Ok(ChatProtocol::OpenAi),
            (None, _) => {
                Err("test conversations need `protocol`, or a facade of the type websocket, rest or custom".to_owned())
            }
        }
    }

    /// The ConfigMap with the tests.
    pub fn config_map(&self, namespace: &str) -> Option<ObjectKey> {
        match &self.tests {
            TestSource::Inline(_) => None,
            TestSource::ConfigMap { name, .. } => Some(ObjectKey::new(Kind::CONFIG_MAP, namespace, name)),
        }
    }

    /// The Provider of the judge.
    pub fn judge_provider(&self, namespace: &str) -> Option<ObjectKey> {
        self.judge.as_ref().map(|name| ObjectKey::new(Kind::PROVIDER, namespace, name))
    }

    /// The objects that it needs, besides Secrets.
    pub fn references(&self, namespace: &str) -> impl Iterator<Item = ObjectKey> + use<> {
        self.config_map(namespace).into_iter().chain(self.judge_provider(namespace))
    }

    /// The texts that can have placeholders. The messages of the tests are sent unchanged.
    pub(super) fn texts_mut(&mut self) -> Vec<(ProviderText, &mut String)> {
        let source = match &mut self.tests {
            TestSource::Inline(_) => Vec::new(),
            TestSource::ConfigMap { name, key } => vec![name, key],
        };
        let others = [&mut self.judge, &mut self.secret, &mut self.path, &mut self.model];
        let mut of_requests = match &mut self.protocol {
            Some(ChatProtocol::Http(api)) => api.texts_mut(),
            Some(ChatProtocol::A2a { tenant, .. }) => Vec::from_iter(tenant),
            _ => Vec::new(),
        };
        of_requests.extend(self.login.iter_mut().flat_map(|login| login.request.texts_mut()));
        of_requests.extend(self.pairwise.iter_mut().map(|pairwise| &mut pairwise.purpose));
        let names = source.into_iter().chain(others.into_iter().flatten()).map(|text| (ProviderText::Name, text));
        names.chain(of_requests.into_iter().map(|text| (ProviderText::Request, text))).collect()
    }

    pub(super) fn describe(&self) -> String {
        match &self.tests {
            TestSource::Inline(_) => "test conversations".to_owned(),
            TestSource::ConfigMap { name, key } => format!("test conversations in {name}/{key}"),
        }
    }
}

impl SpecReader {
    pub(super) fn conversation(&mut self, path: &str, value: &Value) -> Option<ConversationQuery> {
        let field = |name: &str| format!("{path}.{name}");
        let tests = match (non_null(value, "/tests"), non_null(value, "/testsFrom")) {
            (Some(tests), None) => Some(TestSource::Inline(tests.clone())),
            (None, Some(_)) => Some(TestSource::ConfigMap {
                name: self.name(path, value, "/testsFrom/configMap"),
                key: self.name(path, value, "/testsFrom/key"),
            }),
            (Some(_), Some(_)) | (None, None) => {
                self.error(path, "must set either tests or testsFrom");
                None
            }
        };
        // The path of `http` can have placeholders, so it is among the settings of that protocol.
        let url_path = text(value, "/path").filter(|_| value["protocol"] != "http");
        if url_path.as_ref().is_some_and(|path| !path.starts_with('/')) {
            self.error(field("path"), "must start with /");
        }
        let timeout = match non_null(value, "/timeout") {
            Some(timeout) => self.duration(field("timeout"), timeout),
            None => Some(DEFAULT_TIMEOUT),
        };
        if timeout.is_some_and(|timeout| timeout.is_zero() || timeout > MAX_TIMEOUT) {
            self.error(field("timeout"), format!("must be more than 0s and at most {}", render_duration(MAX_TIMEOUT)));
        }
        let confirms = value["confirm"] != false;
        let compares_responses = value["compareResponses"].as_bool().unwrap_or(confirms);
        if compares_responses && !confirms {
            self.error(field("confirm"), "must not be false with compareResponses; set it in single cases instead");
        }
        let factor = non_null(value, "/reviewFactor").map_or(Some(DEFAULT_REVIEW_FACTOR), Value::as_f64);
        let review_factor = factor.filter(|factor| *factor > 1.0).and_then(MetricValue::new);
        if review_factor.is_none() {
            self.error(field("reviewFactor"), "must be a number greater than 1, such as 3");
        }
        let protocol = self.protocol(path, value);
        let concurrency = non_null(value, "/concurrency");
        Some(ConversationQuery {
            pairwise: self.pairwise(path, value, protocol.as_ref()),
            judge: non_null(value, "/judge").map(|_| self.name(path, value, "/judge/providerRef/name")),
            secret: non_null(value, "/secretRef").map(|_| self.name(path, value, "/secretRef/name")),
            login: self.login(path, value).map(Box::new),
            confirms,
            compares_responses,
            review_factor: review_factor?,
            check_message: text(value, "/checkMessage"),
            protocol,
            path: url_path,
            model: text(value, "/model"),
            concurrency: self.bounded(field("concurrency"), concurrency, DEFAULT_CONCURRENCY, MAX_CONCURRENCY)?,
            timeout: timeout?,
            tests: tests?,
        })
    }
}

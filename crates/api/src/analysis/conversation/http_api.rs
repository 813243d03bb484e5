//! `http` and `login` of test conversations: the requests of an agent's own API, and where its
//! responses have the answer.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::http_template::{
    ANSWER, CONVERSATION_ID, HISTORY, HttpTemplate, MESSAGE, PASSWORD, RUN_ID, TURN_ID, USERNAME, strings_mut,
};
use crate::analysis::json_path;
use crate::analysis::provider_text::{ProviderText, is_header_name};
use crate::reader::{SpecReader, text};
use serin_base::object::non_null;

const INVALID_HEADER: &str = "invalid header: the name must consist of letters, digits and signs such as '-'";

/// The API of an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpApi {
    /// The request that starts a conversation.
    pub open: Option<HttpTemplate>,
    /// The request for each message.
    pub turn: HttpTemplate,
    pub follow_up: Option<FollowUp>,
    /// Of all these requests.
    pub headers: BTreeMap<String, String>,
    /// What each turn adds to `{{history}}`.
    pub history_items: Vec<Value>,
    /// `None`: the whole body is the answer.
    pub answer_path: Option<String>,
    pub tool_calls_path: Option<String>,
    pub repeats_tool_calls: bool,
    pub input_tokens_path: Option<String>,
    pub output_tokens_path: Option<String>,
    pub reasoning_tokens_path: Option<String>,
    pub id: IdSource,
}

/// The second request of a turn. Its response has the answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FollowUp {
    pub request: HttpTemplate,
    /// Selects `{{runId}}` in the first response.
    pub run_id_path: Option<String>,
}

/// Where the ID of a conversation comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdSource {
    Random,
    Path(String),
    /// A server without sessions omits the header.
    Header(String),
}

/// `login`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginRequest {
    pub request: HttpTemplate,
    /// `None`: the response sets a cookie.
    pub token_path: Option<String>,
    /// Whether all cases use one login, although its cookies may share their history.
    pub is_shared: bool,
}

/// Whether a media type or a path is that of a stream.
pub fn names_stream(text: &str) -> bool {
    ["stream", "ndjson", "jsonl"].iter().any(|word| text.to_ascii_lowercase().contains(word))
}

impl HttpApi {
    /// Whether the settings suggest that the answer is streamed.
    pub fn may_stream(&self) -> bool {
        let selects_events = self.answer_path.as_ref().is_none_or(|path| json_path::filters_root(path));
        selects_events || self.headers.values().chain([&self.turn.path]).any(|text| names_stream(text))
    }

    /// Reads `path` and `http` of a request that sends no message.
    pub fn without_message(fields: &Value) -> Result<Self, String> {
        let mut reader = SpecReader::default();
        let api = reader.http_requests("request", fields);
        reader.finish(api).map_err(|invalid| invalid.errors[0].to_string())
    }

    /// Whether a path selects something in a response, which must then be JSON.
    pub fn has_paths(&self) -> bool {
        let paths = [&self.answer_path, &self.tool_calls_path, &self.input_tokens_path, &self.output_tokens_path];
        paths.iter().any(|path| path.is_some()) || self.id_path_in_answers().is_some()
    }

    /// `idPath`, unless it refers to an earlier response than that with the answer.
    pub fn id_path_in_answers(&self) -> Option<&String> {
        match &self.id {
            IdSource::Path(path) if self.open.is_none() && self.follow_up.is_none() => Some(path),
            IdSource::Path(_) | IdSource::Random | IdSource::Header(_) => None,
        }
    }

    /// The texts that can have arguments.
    pub(super) fn texts_mut(&mut self) -> Vec<&mut String> {
        let mut texts = Vec::from_iter(self.headers.values_mut());
        let follow_up = self.follow_up.iter_mut().map(|follow_up| &mut follow_up.request);
        texts.extend(self.open.iter_mut().chain([&mut self.turn]).chain(follow_up).flat_map(HttpTemplate::texts_mut));
        texts.extend(self.history_items.iter_mut().flat_map(strings_mut));
        texts
    }
}

impl SpecReader {
    /// `http` of the `provider.conversation` at `parent`.
    pub(super) fn http_api(&mut self, parent: &str, conversation: &Value) -> HttpApi {
        let api = self.http_requests(parent, conversation);
        if !api.turn.uses(MESSAGE) {
            self.error(format!("{parent}.http.body"), "must have the message, as in {q: \"{{message}}\"}");
        }
        api
    }

    /// `login` of the `provider.conversation` at `parent`.
    pub(super) fn login(&mut self, parent: &str, conversation: &Value) -> Option<LoginRequest> {
        let value = non_null(conversation, "/login")?;
        let path = format!("{parent}.login");
        if conversation["secretRef"].is_null() {
            self.error(&path, "needs `secretRef`, which names the Secret with `username` and `password`");
        }
        // Servers log the path, so it must have no credentials.
        let url_path = self.required_path(&path, value, &[]);
        Some(LoginRequest {
            request: self.http_template(&path, value, url_path, &[USERNAME, PASSWORD]),
            token_path: self.json_path(&path, value, "tokenPath"),
            is_shared: value["shared"] == true,
        })
    }

    fn http_requests(&mut self, parent: &str, conversation: &Value) -> HttpApi {
        let path = format!("{parent}.http");
        let value = &conversation["http"];
        let id = self.id_source(&path, value);
        let open = non_null(value, "/open").map(|open| {
            let path = format!("{path}.open");
            let url_path =
                self.required_path(&path, open, if id == IdSource::Random { &[CONVERSATION_ID] } else { &[] });
            self.http_template(&path, open, url_path, &[CONVERSATION_ID])
        });
        let has_id = open.is_some() || id == IdSource::Random;
        let in_path: &[&str] = if has_id { &[MESSAGE, CONVERSATION_ID, TURN_ID] } else { &[MESSAGE, TURN_ID] };
        let url_path = self.url_path(parent, conversation, in_path);
        let turn = self.http_template(&path, value, url_path, &[MESSAGE, HISTORY, CONVERSATION_ID, TURN_ID]);
        HttpApi {
            open,
            follow_up: non_null(value, "/followUp").map(|request| self.follow_up(&format!("{path}.followUp"), request)),
            headers: self.http_headers(&format!("{path}.headers"), &value["headers"]),
            history_items: self.history_items(&format!("{path}.historyItems"), &value["historyItems"], &turn),
            turn,
            answer_path: self.json_path(&path, value, "answerPath"),
            tool_calls_path: self.json_path(&path, value, "toolCallsPath"),
            repeats_tool_calls: value["repeatsToolCalls"] != false,
            input_tokens_path: self.json_path(&path, value, "inputTokensPath"),
            output_tokens_path: self.json_path(&path, value, "outputTokensPath"),
            reasoning_tokens_path: self.json_path(&path, value, "reasoningTokensPath"),
            id,
        }
    }

    fn id_source(&mut self, path: &str, value: &Value) -> IdSource {
        let id_path = self.json_path(path, value, "idPath");
        let Some(header) = text(value, "/idHeader") else { return id_path.map_or(IdSource::Random, IdSource::Path) };
        if id_path.is_some() {
            self.error(format!("{path}.idHeader"), "set either idPath or idHeader");
        } else if !is_header_name(&header) {
            self.error(format!("{path}.idHeader"), INVALID_HEADER);
        }
        IdSource::Header(header)
    }

    fn follow_up(&mut self, path: &str, value: &Value) -> FollowUp {
        let allowed = [CONVERSATION_ID, TURN_ID, RUN_ID];
        let url_path = self.required_path(path, value, &allowed);
        let request = self.http_template(path, value, url_path, &allowed);
        let run_id_path = self.json_path(path, value, "runIdPath");
        if request.uses(RUN_ID) && run_id_path.is_none() {
            self.error(path, "`{{runId}}` needs `runIdPath`, which selects it in the first response");
        }
        FollowUp { request, run_id_path }
    }

    fn history_items(&mut self, path: &str, value: &Value, turn: &HttpTemplate) -> Vec<Value> {
        let Some(items) = value.as_array() else {
            return vec![
                json!({"role": "user", "content": "{{message}}"}),
                json!({"role": "assistant", "content": "{{answer}}"}),
            ];
        };
        if !turn.uses(HISTORY) {
            self.error(path, "has no effect without `{{history}}` in the body");
        }
        self.placeholders(path, &value.to_string(), &[MESSAGE, ANSWER, TURN_ID]);
        items.clone()
    }

    fn http_headers(&mut self, path: &str, headers: &Value) -> BTreeMap<String, String> {
        let mut read = BTreeMap::new();
        for (name, value) in headers.as_object().into_iter().flatten() {
            let (field, value) = (format!("{path}.{name}"), value.as_str().unwrap_or_default());
            if !is_header_name(name) {
                self.error(&field, INVALID_HEADER);
            } else if let Err(why) = ProviderText::HeaderValue.check(value) {
                self.error(&field, why);
            }
            self.placeholders(&field, value, &[CONVERSATION_ID]);
            read.insert(name.clone(), value.to_owned());
        }
        read
    }

    fn json_path(&mut self, path: &str, value: &Value, field: &str) -> Option<String> {
        let found = text(value, &format!("/{field}"))?;
        if let Err(why) = json_path::check(&found) {
            self.error(format!("{path}.{field}"), why);
        }
        Some(found)
    }
}

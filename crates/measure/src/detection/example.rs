//! Derives the settings of a test from one request that works. Pure.
//!
//! A request does not show how the server links turns, so the result has several variants.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use regex::Regex;
use serde_json::{Map, Value, json};
use url::{Url, form_urlencoded};

use super::MESSAGE;
use super::example_body::{BodyTemplate, CONVERSATION_ID};
use super::openapi::{SESSION_FIELDS, plain};
use serin_api::analysis::conversation::http_template::{MULTIPART, strings_mut};
use serin_base::object::items;
use serin_base::text::without_parameters;

/// Headers of browsers and proxies, and those that Serin sets itself.
const DROPPED_HEADERS: &str = "accept-encoding baggage cache-control connection content-length content-type dnt \
    expect host pragma priority referer sentry-trace te traceparent tracestate upgrade-insecure-requests user-agent \
    x-request-id";

/// Any other header could be a credential.
const PUBLIC_HEADERS: &str = "accept accept-language anthropic-version mcp-protocol-version origin x-requested-with";

/// The endings of the names of credentials.
const CREDENTIAL_ENDINGS: &str = "auth authorization credential jwt key passwd password pwd secret sig signature token";

/// The beginnings of JSON Web Tokens, and of the keys of well-known vendors.
const CREDENTIAL_STARTS: &str = "AIza AKIA eyJ ghp_ github_pat_ glpat- gsk_ hf_ sk- sk_ xox";

const SHORTEST_KEY: usize = 20;

/// A token with its scheme, or a URL or a connection string with a password or a key.
static TOKEN_OR_PASSWORD: LazyLock<Regex> = LazyLock::new(|| {
    let token = r"^([\w-]+: *)?([Bb]earer [\w.~+/=|:-]{6,}|Token [\w.~+/=-]{20,})$";
    let in_url = r"^[\w+:.-]+://[^/?\s]*:[^/?\s]+@";
    let parameter = r"[?&;](?i-u:password|pwd|api[_-]?key|access_token|token|secret)=\S";
    Regex::new(&[token, in_url, parameter].join("|")).expect("a valid pattern")
});

/// The path segments that precede the ID of a conversation.
const COLLECTIONS: [&str; 4] = ["threads", "sessions", "conversations", "chats"];

/// An assistant and its session. Each further ID would cost several requests.
const MAX_PATH_IDS: usize = 2;

/// How many leading segments of a path an Ingress may remove.
const MAX_PREFIXES: usize = 2;

/// A request that the agent answers.
pub struct ExampleRequest {
    pub method: String,
    pub url: Url,
    /// With names in lower case.
    pub headers: Vec<(String, String)>,
    pub body: ExampleBody,
    /// Whether the form was sent as `multipart/form-data`.
    pub is_multipart: bool,
}

pub enum ExampleBody {
    None,
    Json(Value),
    Form(Vec<(String, String)>),
}

/// Values of `conversation`, the most likely first.
pub(super) type GuessGroup = Vec<Value>;

/// One reading of the IDs in a path.
struct PathTemplate {
    path: String,
    /// The part before the ID of the conversation. `None`: the path keeps all its IDs.
    collection: Option<String>,
}

/// The parts of an example that all guesses share.
struct RequestTemplate {
    /// The field of `http` with the body. `None`: the message is in the query.
    encoding: Option<&'static str>,
    body: BodyTemplate,
    query: Value,
    headers: Map<String, Value>,
}

pub struct DerivedRequest {
    /// For each prefix that the server's path may lack. A group is tried only if the earlier ones
    /// do not reach the model.
    pub(super) groups_by_prefix: Vec<Vec<GuessGroup>>,
    /// The keys and values of the Secret.
    pub credentials: BTreeMap<String, String>,
    /// The fields of the body and the query that look like credentials. No guess has them.
    pub omitted: Vec<String>,
}

impl DerivedRequest {
    /// Whether a test would contain a `text`.
    pub fn contains(&self, text: &str) -> bool {
        self.groups_by_prefix.iter().flatten().flatten().any(|guess| guess.to_string().contains(text))
    }
}

impl ExampleRequest {
    /// `may_lose_prefix`: the requests go to a pod, and not through the proxy that the URL names.
    pub fn derive(&self, may_lose_prefix: bool) -> Result<DerivedRequest, String> {
        let mut query = query_of(&self.url);
        let (encoding, mut body) = match &self.body {
            ExampleBody::None => (None, Value::Null),
            ExampleBody::Json(body) => (Some("body"), body.clone()),
            ExampleBody::Form(fields) => (Some("form"), fields.iter().cloned().collect()),
        };
        let mut omitted = Vec::new();
        remove_credentials("", &mut body, &mut omitted);
        remove_credentials("", &mut query, &mut omitted);
        // Azure Functions take their key in this parameter.
        omitted.extend(query.as_object_mut().and_then(|fields| fields.remove("code")).map(|_| "code".to_owned()));

        let body = BodyTemplate::of(if encoding.is_some() { &body } else { &query })?;
        let (headers, credentials) = self.split_headers();
        let request = RequestTemplate { encoding, body, query, headers };
        let paths = path_templates(&self.url);
        let groups_without = |prefix: &str| {
            let mut groups = Vec::new();
            for path in &paths {
                let guesses = self.guesses(&request, path, prefix);
                let after_greeting = guesses.iter().filter_map(opened_by_message).collect();
                groups.extend([guesses, after_greeting]);
            }
            groups
        };
        let path = &paths[0].path;
        let prefixes = path.match_indices('/').map(|(end, _)| &path[..end]);
        let prefixes = prefixes.take(if may_lose_prefix { MAX_PREFIXES + 1 } else { 1 });
        Ok(DerivedRequest { groups_by_prefix: prefixes.map(groups_without).collect(), credentials, omitted })
    }

    fn guesses(&self, request: &RequestTemplate, template: &PathTemplate, prefix: &str) -> GuessGroup {
        let RequestTemplate { encoding, body, query, headers } = request;
        let PathTemplate { path, collection } = template;
        let mut guesses = Vec::new();
        for mut http in body.variants(collection.is_some()) {
            let fields = http.remove("body").unwrap_or_default();
            let path = path.strip_prefix(prefix).unwrap_or(path);
            let path = with_query(path, if encoding.is_some() { query } else { &fields });
            http.extend(encoding.map(|name| (name.to_owned(), fields)));
            http.extend((self.method != "POST").then(|| ("method".to_owned(), self.method.as_str().into())));
            http.extend((!headers.is_empty()).then(|| ("headers".to_owned(), headers.clone().into())));
            guesses.push(json!({"protocol": "http", "path": path, "http": http}));
        }
        if let Some(collection) = collection.as_ref().and_then(|path| path.strip_prefix(prefix)) {
            guesses.extend(opened(&guesses[0], collection));
        }
        if self.is_multipart {
            // These come last, because a URL-encoded form needs no header in the tests.
            for mut guess in guesses.clone() {
                guess["http"]["headers"]["content-type"] = MULTIPART.into();
                guesses.push(guess);
            }
        }
        if headers.is_empty() {
            guesses.splice(0..0, as_chat_completion(&guesses[0]));
        }
        guesses
    }

    /// The headers for git, and the keys of the Secret.
    fn split_headers(&self) -> (Map<String, Value>, BTreeMap<String, String>) {
        let is_in = |list: &str, name: &str| list.split(' ').any(|known| known == name);
        let mut public = Map::new();
        let mut secret = BTreeMap::new();
        for (name, value) in &self.headers {
            if name == "content-type" && matches!(self.body, ExampleBody::Json(_)) && is_own_json_type(value) {
                public.insert(name.clone(), value.as_str().into());
            }
            if is_in(DROPPED_HEADERS, name) || name.starts_with("sec-") || value == "*/*" || value.is_empty() {
                continue;
            }
            if is_in(PUBLIC_HEADERS, name) && !looks_like_credential(value) {
                public.insert(name.clone(), value.as_str().into());
            } else if SESSION_FIELDS.iter().any(|field| plain(name).ends_with(field)) {
                public.insert(name.clone(), CONVERSATION_ID.into());
            } else if let Some(token) = value.strip_prefix("Bearer ").filter(|_| name == "authorization") {
                secret.insert("token".to_owned(), token.to_owned());
            } else if let Some(cookies) = secret.get_mut("header.cookie").filter(|_| name == "cookie") {
                cookies.extend(["; ", value]);
            } else {
                secret.insert(format!("header.{name}"), value.clone());
            }
        }
        (public, secret)
    }
}

/// Whether a media type is a kind of JSON, but not the one that Serin sends by default.
fn is_own_json_type(media_type: &str) -> bool {
    let name = without_parameters(media_type);
    name.contains("json") && name != "application/json"
}

/// The parameters of a `url`. A repeated parameter is a list.
fn query_of(url: &Url) -> Value {
    let mut query = json!({});
    for (name, value) in url.query_pairs() {
        match &mut query[name.as_ref()] {
            Value::Array(values) => values.push(value.into()),
            first @ Value::String(_) => *first = json!([first, value]),
            missing => *missing = value.into(),
        }
    }
    query
}

/// Whether a field or an environment variable with this name probably has a credential.
pub fn names_credential(name: &str) -> bool {
    let name = plain(name);
    let singular = name.strip_suffix('s').unwrap_or(&name);
    name == "pass" || CREDENTIAL_ENDINGS.split(' ').any(|ending| singular.ends_with(ending))
}

fn looks_like_credential(text: &str) -> bool {
    let is_one_word = text.len() >= SHORTEST_KEY && !text.contains([' ', '/']);
    let is_key = is_one_word && CREDENTIAL_STARTS.split(' ').any(|start| text.starts_with(start));
    // Other texts have the word too, such as "Basic plan".
    let login = text.split_once("Basic ").and_then(|(_, login)| String::from_utf8(STANDARD.decode(login).ok()?).ok());
    is_key || login.is_some_and(|login| login.contains(':')) || TOKEN_OR_PASSWORD.is_match(text)
}

fn is_credential(name: &str, value: &Value) -> bool {
    match value {
        Value::String(text) => names_credential(name) || looks_like_credential(text),
        Value::Array(_) | Value::Object(_) => names_credential(name),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Removes the credentials at any depth of a `field`, and adds their names to `omitted`.
fn remove_credentials(field: &str, value: &mut Value, omitted: &mut Vec<String>) {
    match value {
        Value::Object(fields) => fields.retain(|name, inner| {
            let is_credential = is_credential(name, inner);
            if is_credential {
                omitted.push(name.clone());
            } else {
                remove_credentials(name, inner, omitted);
            }
            !is_credential
        }),
        Value::Array(items) => items.retain_mut(|item| {
            let is_credential = item.as_str().is_some_and(looks_like_credential);
            if is_credential && !omitted.iter().any(|name| name == field) {
                omitted.push(field.to_owned());
            }
            remove_credentials(field, item, omitted);
            !is_credential
        }),
        // A form or a query has its JSON in a string.
        Value::String(text) => {
            let Ok(original) = serde_json::from_str::<Value>(text) else { return };
            let mut cleaned = original.clone();
            remove_credentials(field, &mut cleaned, omitted);
            if cleaned != original {
                *text = cleaned.to_string();
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Any ID in a path can name the conversation, or something that must stay, such as an assistant.
fn path_templates(url: &Url) -> Vec<PathTemplate> {
    let segments = Vec::from_iter(url.path().split('/'));
    let is_id = |pair: &[&str]| COLLECTIONS.contains(&pair[0]) && pair[1].contains(|c: char| c.is_ascii_digit());
    let mut templates = Vec::new();
    for (index, _) in segments.windows(2).enumerate().filter(|(_, pair)| is_id(pair)).take(MAX_PATH_IDS) {
        let mut replaced = segments.clone();
        replaced[index + 1] = CONVERSATION_ID;
        templates.push(PathTemplate { path: replaced.join("/"), collection: Some(segments[..=index].join("/")) });
    }
    templates.push(PathTemplate { path: url.path().to_owned(), collection: None });
    templates
}

fn with_query(path: &str, query: &Value) -> String {
    let encode = |text: &str| String::from_iter(form_urlencoded::byte_serialize(text.as_bytes()));
    let mut pairs = Vec::new();
    for (name, field) in query.as_object().into_iter().flatten() {
        let is_session = SESSION_FIELDS.contains(&&*plain(name));
        for value in items(field).chain([field]).filter_map(Value::as_str) {
            let value = match value {
                _ if is_session => CONVERSATION_ID.to_owned(),
                "{{message}}" | "{{turnId}}" => value.to_owned(),
                _ => encode(value),
            };
            pairs.push(format!("{}={value}", encode(name)));
        }
    }
    if pairs.is_empty() { path.to_owned() } else { format!("{path}?{}", pairs.join("&")) }
}

/// A `guess` for a server that first creates each conversation in a `collection`.
fn opened(guess: &Value, collection: &str) -> Vec<Value> {
    let singular = collection.rsplit('/').next().unwrap_or_default().trim_end_matches('s');
    let with_id = |field: String| {
        let mut guess = guess.clone();
        guess["http"]["open"] = json!({"path": collection, "body": {}});
        guess["http"]["idPath"] = format!("{{.{field}}}").into();
        guess
    };
    ["id".to_owned(), format!("{singular}_id"), format!("{singular}Id")].map(with_id).into()
}

pub(super) fn gets_id_from_first_turn(guess: &Value) -> bool {
    guess["http"]["idPath"].is_string() && guess["http"]["open"].is_null()
}

/// A `guess` for a server that answers the first message with a greeting and the ID of a session.
fn opened_by_message(guess: &Value) -> Option<Value> {
    let http = &guess["http"];
    if !gets_id_from_first_turn(guess) {
        return None;
    }
    let mut open = json!({"path": guess["path"]});
    for field in ["method", "body", "form"] {
        if let Some(value) = http.get(field) {
            open[field] = value.clone();
        }
    }
    for text in strings_mut(&mut open).into_iter().filter(|text| *text == "{{message}}") {
        MESSAGE.clone_into(text);
    }
    // Only a turn has values for the other placeholders.
    let needs_turn = open.to_string().replace(CONVERSATION_ID, "").contains("{{");
    let mut guess = guess.clone();
    guess["http"]["open"] = open;
    (!needs_turn).then_some(guess)
}

/// The protocol `openai`, if it sends the same request as a `guess`.
fn as_chat_completion(guess: &Value) -> Option<Value> {
    let body = &guess["http"]["body"];
    let is_plain = guess["path"].as_str()?.ends_with("/chat/completions")
        && body["messages"] == json!(["{{history}}", {"role": "user", "content": "{{message}}"}])
        && body.as_object()?.keys().all(|name| ["model", "messages", "stream"].contains(&name.as_str()));
    let mut fields = json!({"protocol": "openai", "path": guess["path"], "model": body["model"].as_str()?});
    if body["stream"] == true {
        fields["openai"]["stream"] = true.into();
    }
    is_plain.then_some(fields)
}

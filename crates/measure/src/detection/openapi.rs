//! Derives requests from an OpenAPI document, a JSON schema or a validation error. Pure.

use serde_json::{Map, Value, json};

use serin_base::object::items;

pub(super) const DOCUMENT_PATHS: [&str; 6] =
    ["/openapi.json", "/api/openapi.json", "/api/v1/openapi.json", "/api-json", "/v3/api-docs", "/swagger.json"];

/// The names of operations that take a chat message, the most likely first. A message to any other
/// operation could change data.
const CHAT_NAMES: [&str; 13] = [
    "chat",
    "ask",
    "invoke",
    "invocations",
    "query",
    "answer",
    "respond",
    "generate",
    "agent",
    "completion",
    "predict",
    "run",
    "stream",
];

pub(super) const MESSAGE_FIELDS: [&str; 11] =
    ["messages", "message", "question", "query", "prompt", "userinput", "usermessage", "input", "text", "content", "q"];

pub(super) const SESSION_FIELDS: [&str; 4] = ["sessionid", "conversationid", "threadid", "chatid"];

pub(super) const HISTORY_FIELDS: [&str; 3] = ["history", "chathistory", "conversationhistory"];

/// The media types of request bodies, and the field of `http` for each. Most frameworks read both
/// kinds of forms alike.
const ENCODINGS: [(&str, &str); 3] =
    [("application/json", "body"), ("application/x-www-form-urlencoded", "form"), ("multipart/form-data", "form")];

/// A schema can refer to itself.
const MAX_DEPTH: usize = 4;

/// A POST operation of a document.
pub(super) struct PostOperation<'a> {
    pub(super) path: &'a str,
    document: &'a Value,
    operation: &'a Value,
}

pub(super) fn post_operations(document: &Value) -> impl Iterator<Item = PostOperation<'_>> {
    let paths = document["paths"].as_object().into_iter().flatten();
    paths.filter_map(move |(path, item)| Some(PostOperation { path, document, operation: item.get("post")? }))
}

impl<'a> PostOperation<'a> {
    /// The field of `http` for its body, and the schema of that body.
    pub(super) fn body(&self) -> Option<(&'static str, &'a Value)> {
        let content = &resolved(self.document, &self.operation["requestBody"])["content"];
        ENCODINGS
            .iter()
            .find_map(|(media, field)| Some((*field, resolved(self.document, content[media].get("schema")?))))
    }

    /// Lower for a more likely chat. `None`: its path does not suggest a chat.
    pub(super) fn rank(&self) -> Option<usize> {
        let segments =
            Vec::from_iter(self.path.split('/').filter(|segment| !segment.is_empty() && !segment.starts_with('{')));
        let schema = self.body().map_or(&Value::Null, |(_, schema)| schema);
        let has_message = find_field(schema, &MESSAGE_FIELDS).is_some();
        let is_chat = match segments[..] {
            [] => schema["properties"]["messages"].is_object(),
            [.., "chat" | "chats" | "conversations" | "sessions" | "threads", "message" | "messages"] => has_message,
            [.., "chat", "stream"] | [.., "agent" | "invocations"] => true,
            // A name such as `generate` is not enough: the operation may create an API key.
            [.., last] => is_chat_name(last) || CHAT_NAMES.contains(&last) && has_message,
        };
        is_chat.then(|| CHAT_NAMES.iter().position(|name| Some(name) == segments.last()).unwrap_or(CHAT_NAMES.len()))
    }

    /// Whether a concrete `path` belongs to it.
    pub(super) fn matches(&self, path: &str) -> bool {
        let path = path.trim_end_matches('/');
        let own = self.path.trim_end_matches('/').split('/');
        own.clone().count() == path.split('/').count()
            && own.zip(path.split('/')).all(|(own, given)| own == given || own.starts_with('{'))
    }

    /// Its path with the conversation ID. `None`: only the user knows the value of a parameter.
    pub(super) fn concrete_path(&self) -> Option<String> {
        let fill = |segment: &'a str| match segment.strip_prefix('{') {
            Some(name) => SESSION_FIELDS.contains(&&*plain(name.trim_end_matches('}'))).then_some("{{conversationId}}"),
            None => Some(segment),
        };
        Some(self.path.split('/').map(fill).collect::<Option<Vec<_>>>()?.join("/"))
    }

    /// The conversation that its schemas describe. It has no `answerPath`, because few documents
    /// describe their responses.
    pub(super) fn guess(&self, path: &str) -> Option<Value> {
        let mut query = json!({"properties": {}, "required": []});
        let parameters = items(&self.operation["parameters"]).map(|parameter| resolved(self.document, parameter));
        for parameter in parameters.filter(|parameter| parameter["in"] == "query") {
            query["properties"][parameter["name"].as_str()?] = parameter["schema"].clone();
            if parameter["required"] == true {
                query["required"].as_array_mut()?.push(parameter["name"].clone());
            }
        }
        let (http, query) = match self.body() {
            Some((field, schema)) => {
                (json!({field: request_for(self.document, schema)?}), fixed_fields(self.document, &query))
            }
            None => (json!({"method": "POST"}), request_for(self.document, &query)?),
        };
        let pair = |(name, value): (&String, &Value)| format!("{name}={}", value.to_string().trim_matches('"'));
        let query = Vec::from_iter(query.as_object()?.iter().map(pair)).join("&");
        let path = if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") };
        Some(json!({"protocol": "http", "path": path, "http": http}))
    }
}

/// `chat_stream` is a chat, but `chat_clear` is not.
pub(super) fn is_chat_name(name: &str) -> bool {
    matches!(Vec::from_iter(name.split(['-', '_']))[..], ["chat" | "chatbot"] | ["chat", "stream"] | ["ask", ..])
}

/// A request with the fields that a validation error of Pydantic misses in a `sent` body.
pub(super) fn completed_request(sent: &Value, error: &Value) -> Option<Value> {
    let mut missing = Map::new();
    for problem in items(&error["detail"]).filter(|problem| problem["type"] == "missing") {
        let [place, Value::String(name)] = problem["loc"].as_array()?.as_slice() else { return None };
        if place == "body" {
            missing.insert(name.clone(), json!({"type": if name == "messages" { "array" } else { "string" }}));
        }
    }
    let schema = json!({"required": Vec::from_iter(missing.keys()), "properties": missing});
    if find_field(&schema, &MESSAGE_FIELDS).is_some() {
        return request_for(&schema, &schema);
    }
    // With an unknown field, Serin cannot tell which one the server reads as the message.
    let mut request = sent.clone();
    json_patch::merge(&mut request, &fixed_fields(&schema, &schema));
    (!missing.is_empty() && missing.keys().all(|name| is_id(name))).then_some(request)
}

/// A request with the message, the session and the required fields.
pub(super) fn request_for(document: &Value, schema: &Value) -> Option<Value> {
    request_at_depth(document, schema, 0)
}

fn request_at_depth(document: &Value, schema: &Value, depth: usize) -> Option<Value> {
    if depth == MAX_DEPTH {
        return None;
    }
    let schema = resolved(document, schema);
    let name = find_field(schema, &MESSAGE_FIELDS).or_else(|| only_required_field(schema))?;
    let field = resolved(document, &schema["properties"][name]);
    let mut request = fixed_fields(document, schema);
    request[name] = match field["type"].as_str() {
        Some("array") => json!(["{{history}}", {"role": "user", "content": "{{message}}"}]),
        Some("object") => request_at_depth(document, field, depth + 1)?,
        Some("string") | None => "{{message}}".into(),
        Some(_) => return None,
    };
    Some(request)
}

/// The fields of a request besides the message.
fn fixed_fields(document: &Value, schema: &Value) -> Value {
    let field = |name: &str| resolved(document, &schema["properties"][name]);
    let mut request = json!({});
    for name in items(&schema["required"]).filter_map(Value::as_str) {
        request[name] = example(field(name));
    }
    if let Some(name) = find_field(schema, &SESSION_FIELDS).filter(|name| field(name)["type"] == "string") {
        request[name] = "{{conversationId}}".into();
    }
    if let Some(name) = find_field(schema, &HISTORY_FIELDS) {
        let item = &resolved(document, &field(name)["items"])["properties"];
        if item["role"].is_object() && item["content"].is_object() {
            request[name] = "{{history}}".into();
        }
    }
    request
}

/// The property with the first of these `names`, in any spelling.
pub(super) fn find_field<'a>(schema: &'a Value, names: &[&str]) -> Option<&'a str> {
    let fields = schema["properties"].as_object()?;
    names.iter().find_map(|name| fields.keys().find(|field| plain(field) == *name)).map(String::as_str)
}

fn only_required_field(schema: &Value) -> Option<&str> {
    let mut names = items(&schema["required"]).filter_map(Value::as_str).filter(|name| !is_id(name));
    let only = names.next()?;
    names.next().is_none().then_some(only)
}

pub(super) fn is_id(name: &str) -> bool {
    plain(name).ends_with("id")
}

pub(super) fn plain(name: &str) -> String {
    name.replace(['_', '-'], "").to_lowercase()
}

/// Follows references, and takes the first of several choices.
fn resolved<'a>(document: &'a Value, schema: &'a Value) -> &'a Value {
    let next = |schema: &&'a Value| match schema["$ref"].as_str() {
        Some(reference) => document.pointer(reference.strip_prefix('#')?),
        None => ["anyOf", "oneOf", "allOf"].iter().find_map(|field| schema[field].get(0)),
    };
    std::iter::successors(Some(schema), next).take(MAX_DEPTH).last().unwrap_or(schema)
}

fn example(schema: &Value) -> Value {
    schema.get("default").or(schema["enum"].get(0)).cloned().unwrap_or_else(|| match schema["type"].as_str() {
        Some("array") => json!([]),
        Some("object") => json!({}),
        Some("boolean") => json!(false),
        Some("integer" | "number") => json!(1),
        _ => json!("serin"),
    })
}

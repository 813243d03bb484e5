//! An HTTP request with placeholders.
//!
//! Placeholders are filled into parsed JSON, and into encoded parts of a URL or a form, so a value
//! cannot add fields.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use regex::{Captures, Regex};
use serde_json::Value;
use url::form_urlencoded;

use crate::reader::SpecReader;
use serin_base::object::non_null;
use serin_base::text::{one_line, shorten};

pub const MESSAGE: &str = "message";
pub const ANSWER: &str = "answer";
pub(super) const HISTORY: &str = "history";
pub const CONVERSATION_ID: &str = "conversationId";
pub const TURN_ID: &str = "turnId";
pub const RUN_ID: &str = "runId";
pub const USERNAME: &str = "username";
pub const PASSWORD: &str = "password";

/// As the `Content-Type` in `headers`, it selects the encoding of a `form`.
pub const MULTIPART: &str = "multipart/form-data";

const METHODS: [(&str, &str); 4] = [("POST", "POST"), ("GET", "GET"), ("PUT", "PUT"), ("PATCH", "PATCH")];

/// The maximum number of placeholders in a path, a header or a body. Each one can repeat the
/// history.
const MAX_PLACEHOLDERS: usize = 10;

/// How much of an unknown placeholder an error quotes.
const MAX_QUOTED: usize = 60;

/// All but the unreserved characters of RFC 3986.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

static PLACEHOLDER: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\{\{\s*([^{}]*?)\s*\}\}").expect("a valid pattern"));

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpTemplate {
    pub method: &'static str,
    /// With its query.
    pub path: String,
    body: Option<Value>,
    encoding: BodyEncoding,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BodyEncoding {
    Json,
    Form,
}

pub struct EncodedBody {
    pub content_type: String,
    pub text: String,
}

impl HttpTemplate {
    /// With a `boundary`, a form is multipart. No value may contain the boundary.
    pub fn body(&self, values: &RequestValues, boundary: Option<&str>) -> Option<EncodedBody> {
        let mut body = values.json(self.body.as_ref()?)?;
        if let Some(fields) = &values.own_fields {
            json_patch::merge(&mut body, fields);
        }
        if self.encoding == BodyEncoding::Json {
            return Some(EncodedBody { content_type: "application/json".to_owned(), text: body.to_string() });
        }
        let text_of = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let fields = body.as_object()?.iter().map(|(name, value)| (name, text_of(value)));
        let Some(boundary) = boundary else {
            let text = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
            return Some(EncodedBody { content_type: "application/x-www-form-urlencoded".to_owned(), text });
        };
        let mut parts = Vec::new();
        for (name, value) in fields {
            // Browsers and curl escape a name like this.
            let name = name.replace('"', "%22").replace('\r', "%0D").replace('\n', "%0A");
            parts.push(format!("--{boundary}\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n"));
        }
        parts.push(format!("--{boundary}--\r\n"));
        Some(EncodedBody { content_type: format!("{MULTIPART}; boundary={boundary}"), text: parts.concat() })
    }

    pub(super) fn has_fields(&self) -> bool {
        self.body.as_ref().is_some_and(Value::is_object)
    }

    pub fn uses(&self, placeholder: &str) -> bool {
        let body = self.body.as_ref().map(Value::to_string).unwrap_or_default();
        placeholders(&body).chain(placeholders(&self.path)).any(|name| name == placeholder)
    }

    /// The texts that can have arguments.
    pub(super) fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        self.body.iter_mut().flat_map(strings_mut).chain([&mut self.path])
    }
}

/// What the placeholders stand for.
#[derive(Default)]
pub struct RequestValues {
    texts: BTreeMap<&'static str, String>,
    /// The items for the earlier turns.
    pub history: Vec<Value>,
    /// A merge patch for the body of the next request.
    pub own_fields: Option<Value>,
}

impl RequestValues {
    pub fn set(&mut self, placeholder: &'static str, value: impl Into<String>) {
        self.texts.insert(placeholder, value.into());
    }

    pub fn has(&self, placeholder: &str) -> bool {
        self.texts.contains_key(placeholder)
    }

    /// The path of a URL.
    pub fn path(&self, path: &str) -> String {
        self.replace(path, |value| utf8_percent_encode(value, ENCODED).to_string())
    }

    /// `None` if the text needs a conversation ID that the agent has not set yet.
    pub fn text(&self, text: &str) -> Option<String> {
        let lacks_id = !self.has(CONVERSATION_ID) && placeholders(text).any(|name| name == CONVERSATION_ID);
        (!lacks_id).then(|| self.replace(text, str::to_owned))
    }

    /// A body, without the fields for which [`Self::text`] has no value. In a list, the history is
    /// several items.
    pub fn json(&self, template: &Value) -> Option<Value> {
        let item = |item: &Value| if is_history(item) { self.history.clone() } else { Vec::from_iter(self.json(item)) };
        Some(match template {
            _ if is_history(template) => self.history.clone().into(),
            Value::String(text) => self.text(text)?.into(),
            Value::Array(items) => items.iter().flat_map(item).collect(),
            Value::Object(fields) => fields.iter().filter_map(|(key, value)| Some((key, self.json(value)?))).collect(),
            Value::Null | Value::Bool(_) | Value::Number(_) => template.clone(),
        })
    }

    /// One pass, so that a message can have placeholders itself.
    fn replace(&self, text: &str, encode: fn(&str) -> String) -> String {
        let value = |found: &Captures<'_>| match self.texts.get(&found[1]) {
            Some(value) => encode(value),
            None => found[0].to_owned(),
        };
        PLACEHOLDER.replace_all(text, value).into_owned()
    }
}

fn placeholders(text: &str) -> impl Iterator<Item = &str> {
    PLACEHOLDER.captures_iter(text).map(|found| found.extract::<1>().1[0])
}

fn is_history(value: &Value) -> bool {
    let found = value.as_str().and_then(|text| PLACEHOLDER.captures(text));
    found.is_some_and(|found| *value == found[0] && &found[1] == HISTORY)
}

/// The strings in `value`, but not its keys.
pub fn strings_mut(value: &mut Value) -> Vec<&mut String> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(items) => items.iter_mut().flat_map(strings_mut).collect(),
        Value::Object(fields) => fields.values_mut().flat_map(strings_mut).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) => Vec::new(),
    }
}

impl SpecReader {
    /// Reads `path` of the request at `parent`.
    pub(super) fn url_path(&mut self, parent: &str, request: &Value, allowed: &[&str]) -> String {
        let url_path = request["path"].as_str().filter(|path| !path.is_empty()).unwrap_or("/");
        if !url_path.starts_with('/') {
            self.error(format!("{parent}.path"), "must start with /");
        }
        self.placeholders(&format!("{parent}.path"), url_path, allowed);
        url_path.to_owned()
    }

    /// The same for a request without a default path.
    pub(super) fn required_path(&mut self, parent: &str, request: &Value, allowed: &[&str]) -> String {
        self.name(parent, request, "/path");
        self.url_path(parent, request, allowed)
    }

    /// Reads `method`, and `body` or `form`.
    pub(super) fn http_template(
        &mut self,
        path: &str,
        value: &Value,
        url_path: String,
        allowed: &[&str],
    ) -> HttpTemplate {
        let (name, encoding) =
            if value["form"].is_null() { ("body", BodyEncoding::Json) } else { ("form", BodyEncoding::Form) };
        let field = format!("{path}.{name}");
        let mut body = non_null(value, &format!("/{name}")).cloned();
        if encoding == BodyEncoding::Form && !value["body"].is_null() {
            self.error(&field, "set either body or form");
        }
        if body.as_ref().is_some_and(|body| !body.is_object() && !body.is_array()) {
            self.error(&field, "must be an object or a list, not a text with JSON");
        }
        self.placeholders(&field, &body.as_ref().map(Value::to_string).unwrap_or_default(), allowed);
        let is_misplaced = |text: &str| placeholders(text).any(|name| name == HISTORY) && !is_history(&text.into());
        if body.iter_mut().flat_map(strings_mut).any(|text| is_misplaced(text)) {
            self.error(&field, "`{{history}}` is a list, so it cannot be part of a text");
        }
        let method = self.choice(format!("{path}.method"), value.get("method"), &METHODS);
        HttpTemplate { method: method.unwrap_or(METHODS[0].1), path: url_path, body, encoding }
    }

    /// Refuses the placeholders that would be sent as they are.
    pub(super) fn placeholders(&mut self, field: &str, text: &str, allowed: &[&str]) {
        if let Some(name) = placeholders(text).find(|name| !allowed.contains(name) && !name.starts_with("args.")) {
            let allowed: String = allowed.iter().map(|name| ["{{", name, "}}, "].concat()).collect();
            let name = shorten(&one_line(name), MAX_QUOTED);
            self.error(
                field,
                format!("`{{{{{name}}}}}` is not replaced; supported here: {allowed}{{{{args.<name>}}}}"),
            );
        } else if placeholders(text).filter(|name| allowed.contains(name)).count() > MAX_PLACEHOLDERS {
            self.error(field, format!("must have at most {MAX_PLACEHOLDERS} placeholders"));
        }
    }
}

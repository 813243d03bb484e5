//! Guesses the settings of a protocol from the documents that an agent serves. Pure.

use serde_json::{Value, json};
use url::Url;

/// The ends of paths that take a chat message, the most likely first. A message to any other
/// operation could change data.
const CHAT_PATHS: [&str; 11] =
    ["chat", "ask", "invoke", "invocations", "query", "answer", "generate", "agent", "completion", "predict", "stream"];

const MESSAGE_FIELDS: [&str; 11] =
    ["messages", "message", "question", "query", "prompt", "userinput", "usermessage", "input", "text", "content", "q"];

const SESSION_FIELDS: [&str; 4] = ["sessionid", "conversationid", "threadid", "chatid"];

const ANSWER_FIELDS: [&str; 9] =
    ["answer", "response", "reply", "output", "result", "content", "text", "data", "message"];

/// A schema can refer to itself.
const MAX_DEPTH: usize = 4;

/// From an agent card of A2A 1.0 or 0.3. Its host is the public one, so only the path counts.
pub(super) fn of_card(card: &Value) -> Option<Value> {
    let listed = ["supportedInterfaces", "additionalInterfaces"].into_iter().filter_map(|it| card[it].as_array());
    let interface = listed.flatten().chain([card]).find(|it| {
        let transport =
            ["protocolBinding", "transport", "preferredTransport"].iter().find_map(|field| it[field].as_str());
        transport.is_none_or(|transport| transport == "JSONRPC")
    })?;
    let url = Url::parse("http://agent").ok()?.join(interface["url"].as_str()?).ok()?;
    let is_old =
        interface["protocolVersion"].as_str().map_or(card["supportedInterfaces"].is_null(), |it| it.starts_with("0."));
    let mut a2a = json!({"version": if is_old { "0.3" } else { "1.0" }});
    if let Some(tenant) = interface["tenant"].as_str().filter(|it| !it.is_empty()) {
        a2a["tenant"] = tenant.into();
    }
    Some(json!({"protocol": "a2a", "path": url.path(), "a2a": a2a}))
}

/// From ADK's list of apps, if it has one.
pub(super) fn of_adk(apps: &Value) -> Option<Value> {
    let [Value::String(app)] = apps.as_array()?.as_slice() else { return None };
    let message = json!({"role": "user", "parts": [{"text": "{{message}}"}]});
    Some(json!({"protocol": "http", "path": "/run", "http": {
        "open": {"path": format!("/apps/{app}/users/serin/sessions"), "body": {}},
        "idPath": "{.id}",
        "body": {"appName": app, "userId": "serin", "sessionId": "{{conversationId}}", "newMessage": message},
        "answerPath": "{..parts[*].text}",
        "toolCallsPath": "{..functionCall}",
    }}))
}

/// From an OpenAPI document. `named` is the path in `--url`. The guess has no `answerPath`, because
/// few documents describe their responses.
pub(super) fn of_openapi(document: &Value, named: &str) -> Option<Value> {
    let operations =
        document["paths"].as_object()?.iter().filter(|(path, _)| path.starts_with(named) && !path.contains('{'));
    let guesses = operations.filter(|(path, _)| !path.ends_with("/chat/completions")).filter_map(|(path, item)| {
        let end = path.trim_end_matches('/').rsplit('/').next()?;
        let rank = if path == named { None } else { Some(CHAT_PATHS.iter().position(|it| *it == end)?) };
        let schema = &resolved(document, &item["post"]["requestBody"])["content"]["application/json"]["schema"];
        Some((
            (rank, path.len()),
            json!({"protocol": "http", "path": path, "http": {"body": body(document, schema, 0)?}}),
        ))
    });
    guesses.min_by_key(|(rank, _)| *rank).map(|(_, guess)| guess)
}

/// The path of an OpenAI-compatible API, without `/chat/completions`.
pub(super) fn openai_base<'a>(document: &'a Value, named: &'a str) -> &'a str {
    let listed = document["paths"].as_object().into_iter().flat_map(|paths| paths.keys().map(String::as_str));
    let mut paths = [named].into_iter().chain(listed.filter(|path| path.starts_with(named) && !path.contains('{')));
    paths.find_map(|path| path.strip_suffix("/chat/completions")).unwrap_or(if named.is_empty() {
        "/v1"
    } else {
        named
    })
}

/// From the list of `models` below `base`, which can be missing.
pub(super) fn of_openai(base: &str, models: &Value) -> Value {
    let mut guess = json!({"protocol": "openai", "path": format!("{base}/chat/completions")});
    if let Some([model]) = models["data"].as_array().map(Vec::as_slice).filter(|_| models["data"][0]["id"].is_string())
    {
        guess["model"] = model["id"].clone();
    }
    guess
}

/// The most common request, for the path in `--url` of an agent without a document.
pub(super) fn of_path(named: &str) -> Option<Value> {
    let is_own = !named.is_empty() && !named.ends_with("/v1") && !named.ends_with("/chat/completions");
    is_own.then(|| json!({"protocol": "http", "path": named, "http": {"body": {"message": "{{message}}"}}}))
}

/// Follows references, and takes the first of several choices.
fn resolved<'a>(document: &'a Value, schema: &'a Value) -> &'a Value {
    let next = |schema: &&'a Value| match schema["$ref"].as_str() {
        Some(reference) => document.pointer(reference.strip_prefix('#')?),
        None => ["anyOf", "oneOf", "allOf"].iter().find_map(|field| schema[field].get(0)),
    };
    std::iter::successors(Some(schema), next).take(MAX_DEPTH).last().unwrap_or(schema)
}

/// A request with the message, the session and the required fields.
fn body(document: &Value, schema: &Value, depth: usize) -> Option<Value> {
    let schema = resolved(document, schema);
    let fields = schema["properties"].as_object().filter(|_| depth < MAX_DEPTH)?;
    let find = |names: &[&str]| {
        names.iter().find_map(|name| fields.iter().find(|(field, _)| field.replace('_', "").eq_ignore_ascii_case(name)))
    };
    let mut request = json!({});
    for name in schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        request[name] = example(resolved(document, &schema["properties"][name]));
    }
    if let Some((name, _)) = find(&SESSION_FIELDS).filter(|(_, it)| resolved(document, it)["type"] == "string") {
        request[name] = "{{conversationId}}".into();
    }
    let (name, field) = find(&MESSAGE_FIELDS)?;
    request[name] = match resolved(document, field)["type"].as_str() {
        Some("array") => json!(["{{history}}", {"role": "user", "content": "{{message}}"}]),
        Some("object") => body(document, field, depth + 1)?,
        _ => "{{message}}".into(),
    };
    Some(request)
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

/// The path and the text of the answer in a `response`, which may also repeat the `message`.
pub(super) fn answer_in<'a>(response: &'a Value, message: &str) -> Option<(String, &'a str)> {
    if let Some(text) = response.as_str() {
        return (text != message).then(|| (String::new(), text));
    }
    ANSWER_FIELDS.iter().find_map(|field| {
        answer_in(response.get(field)?, message).map(|(rest, text)| (format!(".{field}{rest}"), text))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(paths: &[&str], schema: &Value) -> Value {
        let post =
            json!({"post": {"requestBody": {"content": {"application/json": {"schema": {"$ref": "#/request"}}}}}});
        json!({"paths": Value::from_iter(paths.iter().map(|path| (*path, post.clone()))), "request": schema})
    }

    #[test]
    fn only_a_chat_operation_or_the_named_one_gets_a_message() {
        let schema = json!({"properties": {"message": {"type": "string"}}});
        let path = |paths, named| of_openapi(&document(paths, &schema), named).map(|guess| guess["path"].clone());
        assert_eq!(path(&["/send-email", "/users/{id}/chat"], ""), None);
        assert_eq!(path(&["/ask", "/admin/chat", "/chat"], ""), Some(json!("/chat")));
        assert_eq!(path(&["/talk", "/chat"], "/talk"), Some(json!("/talk")));
    }

    #[test]
    fn a_schema_that_refers_to_itself_is_no_guess() {
        let itself = json!({"$ref": "#/request"});
        for schema in [json!({"type": "object", "properties": {"input": itself}}), itself] {
            assert_eq!(of_openapi(&document(&["/chat"], &schema), ""), None);
        }
    }

    #[test]
    fn a_card_of_the_earlier_version_can_prefer_another_transport() {
        let other = json!([{"url": "https://example.com/rpc", "transport": "JSONRPC"}]);
        let card = json!({"url": "https://example.com", "preferredTransport": "GRPC", "additionalInterfaces": other});
        assert_eq!(of_card(&card), Some(json!({"protocol": "a2a", "path": "/rpc", "a2a": {"version": "0.3"}})));
    }
}

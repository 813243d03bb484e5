//! Reads the response of a judge. An unclear reply is an error.
//!
//! Errors quote only the codes of the vendor. Its messages can repeat the conversation.

use reqwest::StatusCode;
use serde_json::{Deserializer, Value};

use super::case_error::{CaseError, CaseErrorCause};
use super::protocols::openai::{content, joined};
use crate::api::analysis::conversation::{Answer, Judgement, REASONING_TAGS};

const NO_RETRY: &str = "a retry will not help, so change the case or the judge";

/// How servers without a code for it say that a prompt exceeds the context.
const LENGTH_WORDS: [&str; 7] =
    ["context length", "context size", "context window", "model length", "too long", "too large", "number of tokens"];

/// A server keeps a few tokens from the start of a prompt that it cuts.
const CONTEXT_SLACK: u64 = 16;

/// Why the vendor has refused a request, as the end of a message. Empty if it does not say.
pub(super) fn error_codes(response: &Value) -> String {
    let mut codes: Vec<&str> = ["type", "code"].iter().filter_map(|it| code(&response["error"][it])).collect();
    codes.dedup();
    let advice = if is_filtered(response) { format!("; {NO_RETRY}") } else { String::new() };
    if codes.is_empty() { String::new() } else { format!(" ({}){advice}", codes.join(", ")) }
}

/// Whether a content filter, such as that of Azure, has refused the request.
fn is_filtered(response: &Value) -> bool {
    response["error"]["code"] == "content_filter"
}

/// Why a request has got this error `response`.
pub(super) fn error_cause(response: &Value) -> CaseErrorCause {
    if is_filtered(response) {
        CaseErrorCause::Refusal
    } else if response["error"]["code"] == "context_length_exceeded" {
        CaseErrorCause::Length
    } else {
        CaseErrorCause::Other
    }
}

/// Why the judge has rejected each form of a request, if the `response` has no known code. Vendors
/// share no codes, so the status decides. The other cases then show whether the judge works at all.
pub(super) fn rejection_cause(status: StatusCode, response: &Value) -> CaseErrorCause {
    let text = response.to_string().to_lowercase();
    match status.as_u16() {
        413 => CaseErrorCause::Length,
        400 | 422 if LENGTH_WORDS.iter().any(|words| text.contains(words)) => CaseErrorCause::Length,
        // The moderation of a gateway such as OpenRouter responds with 403.
        400 | 403 | 422 | 451 => CaseErrorCause::Refusal,
        _ => CaseErrorCause::Other,
    }
}

/// Ollama cuts a long prompt without an error. It then reports fewer tokens than the `prompt` has
/// words, and about as many as a context has.
pub(super) fn check_fully_read(response: &Value, prompt: &str) -> Result<(), CaseError> {
    let tokens = response["usage"]["prompt_tokens"].as_u64().unwrap_or(0);
    let fills_context = (10..=20).any(|exponent| tokens.abs_diff(1 << exponent) <= CONTEXT_SLACK);
    if fills_context && tokens < prompt.split_whitespace().count() as u64 {
        let why = format!("it has read only {tokens} tokens of the case; raise the context length of its server");
        return Err(CaseError { why, cause: CaseErrorCause::Length });
    }
    Ok(())
}

fn code(value: &Value) -> Option<&str> {
    // Gemini appends a category, as in `content_filter: PROHIBITED_CONTENT`.
    let code = value.as_str()?.split(':').next()?;
    let is_code = code.len() <= 64 && code.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    is_code.then_some(code)
}

/// The object in a successful response about these `answers`. It has the `deciding` fields.
pub(super) fn reply_object(response: &Value, answers: &[Answer], deciding: &[&str]) -> Result<Value, CaseError> {
    let choice = &response["choices"][0];
    let endings = [("stop_reason", &response["stop_reason"]), ("finish_reason", &choice["finish_reason"])];
    let (field, ending) = endings.into_iter().find_map(|(field, it)| Some((field, code(it)?))).unwrap_or_default();
    if ["refusal", "content_filter"].contains(&ending) {
        return Err(CaseError::refusal(format!("it refuses to grade this case ({field}: {ending}); {NO_RETRY}")));
    }
    if choice["message"]["refusal"].as_str().is_some_and(|refusal| !refusal.is_empty()) {
        return Err(CaseError::refusal(format!("it refuses to grade this case; {NO_RETRY}")));
    }
    let text = content(response).unwrap_or_else(|| joined(&response["content"]));
    let reply = match (serde_json::from_str(&text), ending) {
        (Ok(reply @ Value::Object(_)), _) => Ok(reply),
        // What stands before such an end may be a draft.
        (_, "max_tokens") => {
            Err(format!("its reply is cut off ({field}: {ending}); raise defaults.maxTokens of its Provider"))
        }
        (_, "length") => Err(format!("its reply is cut off ({field}: {ending}); raise the limit of its server")),
        _ if !text.contains('{') => {
            let reply = within_text(&text, answers, deciding);
            return reply.map_err(|why| CaseError { why, cause: CaseErrorCause::NoVerdict });
        }
        _ => within_text(&text, answers, deciding),
    };
    Ok(reply?)
}

/// Models think aloud, and put sentences or a code fence around the object.
fn within_text(text: &str, answers: &[Answer], deciding: &[&str]) -> Result<Value, String> {
    let mut rest = match REASONING_TAGS.iter().find_map(|tag| text.split_once(&format!("</{tag}>"))) {
        Some((_, reply)) => reply,
        None if REASONING_TAGS.iter().any(|tag| text.contains(&format!("<{tag}>"))) => {
            return Err("its reply ends while it thinks".to_owned());
        }
        None => text,
    };
    let mut objects = Vec::new();
    while let Some(start) = rest.find('{') {
        let mut values = Deserializer::from_str(&rest[start..]).into_iter::<Value>();
        let object = values.next().and_then(Result::ok);
        let (written, after) = rest[start..].split_at(if object.is_some() { values.byte_offset() } else { 1 });
        // The judge may quote a verdict that the agent has given itself.
        objects.extend(object.filter(|_| answers.iter().all(|answer| !answer.text.contains(written))));
        rest = after;
    }
    let mut verdicts = objects.iter().filter(|object| object.get(deciding[0]).is_some());
    let first = verdicts.next().or(objects.first()).ok_or("its reply is not a JSON object")?;
    if verdicts.any(|other| deciding.iter().any(|field| other[field] != first[field])) {
        return Err("its reply has several verdicts".to_owned());
    }
    Ok(first.clone())
}

/// Reads the reply about a rubric.
pub(super) fn judgement(reply: &Value) -> Result<Judgement, String> {
    let passed = reply["pass"].as_bool().ok_or("its reply has no `pass` that is true or false")?;
    let score = if reply["score"].is_null() { Some(f64::from(passed)) } else { reply["score"].as_f64() };
    let score = score.filter(|score| (0.0..=1.0).contains(score)).ok_or("its `score` is not from 0 to 1")?;
    if score == f64::from(!passed) {
        return Err("its `pass` contradicts its `score`".to_owned());
    }
    Ok(Judgement { passed, score, reason: reply["reason"].as_str().unwrap_or_default().to_owned() })
}

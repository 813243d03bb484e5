//! Reads the response of a judge. An unclear reply is an error.

use serde_json::{Deserializer, Value};

use super::case_error::{CaseError, CaseErrorCause};
use super::judge_errors::{NO_RETRY, code};
use super::protocols::openai::{content, joined};
use serin_api::analysis::conversation::{Answer, Judgement, REASONING_TAGS};

/// No context is so small that a server keeps fewer tokens. A gateway can report a made-up count.
const FEWEST_KEPT_TOKENS: u64 = 240;

/// These add up to the size of the prompt. Anthropic and some gateways count cached tokens apart.
const PROMPT_COUNTS: [&str; 5] = [
    "/prompt_tokens",
    "/input_tokens",
    "/cache_read_input_tokens",
    "/cache_creation_input_tokens",
    "/prompt_tokens_details/cached_tokens",
];

/// The fewest tokens for a character of Chinese, Japanese or Korean, and for any other letter
/// outside ASCII. Most tokenizers need over a third more.
const TOKENS_PER_IDEOGRAPH: f64 = 0.45;
const TOKENS_PER_LETTER: f64 = 0.2;

/// Ollama cuts a long prompt without an error, usually to half its context. It then reports fewer
/// tokens than the `prompt` can have.
pub(super) fn check_fully_read(response: &Value, prompt: &str) -> Result<(), CaseError> {
    let counts = PROMPT_COUNTS.iter().filter_map(|count| response["usage"].pointer(count)?.as_u64());
    let tokens = counts.fold(0, u64::saturating_add);
    if tokens >= FEWEST_KEPT_TOKENS && (tokens as f64) < fewest_tokens(prompt) {
        let why = format!("it has read only {tokens} tokens of the case; raise the context length of its server");
        return Err(CaseError { why, cause: CaseErrorCause::Length });
    }
    Ok(())
}

/// Tokenizers do not join words, so each has at least one token.
fn fewest_tokens(text: &str) -> f64 {
    let of_letter = |letter: char| match letter {
        '\u{3040}'..='\u{9fff}' | '\u{ac00}'..='\u{d7af}' => TOKENS_PER_IDEOGRAPH,
        _ if letter.is_ascii() || !letter.is_alphabetic() => 0.0,
        _ => TOKENS_PER_LETTER,
    };
    text.split_whitespace().map(|word| word.chars().map(of_letter).sum::<f64>().max(1.0)).sum()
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
        return Err("its reply has several grades".to_owned());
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

//! Reads the error responses of the judge's vendor.
//!
//! A vendor's message can repeat the conversation, so a status gets only its codes, and Serin's own
//! words for a known cause.
//!
//! The tests use responses that vendors document or users report. Only a LiteLLM proxy was real.

use std::time::Duration;

use reqwest::StatusCode;
use serde_json::Value;

use super::case_error::CaseErrorCause;
use crate::client::HttpResponse;
use serin_base::object::{items, non_null};

pub(super) const NO_RETRY: &str = "a retry will not help, so change the case or the judge";

/// How servers without a code for it say that a prompt exceeds the context.
const LENGTH_WORDS: [&str; 7] =
    ["context length", "context size", "context window", "model length", "too long", "too large", "number of tokens"];

/// Gemini mentions billing also at an ordinary rate limit, so that word says nothing.
const CREDIT_WORDS: [&str; 5] =
    ["insufficient_quota", "credit balance", "credits are depleted", "spend_limit", "billing_error"];

/// Gemini reports a wrong key with the status 400.
const KEY_WORDS: [&str; 3] = ["api_key_invalid", "api key not valid", "api key expired"];

pub(super) struct VendorError {
    pub(super) status: StatusCode,
    /// The object with the codes and the message.
    error: Value,
    /// The whole response in lower case.
    text: String,
    pub(super) retry_after: Option<Duration>,
}

impl VendorError {
    /// `None`: the response has a reply.
    pub(super) fn of(response: &HttpResponse) -> Option<Self> {
        let body = response.json().unwrap_or_default();
        // Gemini sends a list.
        let body = body.get(0).unwrap_or(&body);
        let error = non_null(body, "/error").or_else(|| non_null(body, "/choices/0/error"));
        let mut status = response.status;
        if response.check_status().is_ok() {
            // OpenRouter has sent the status 200 before its model fails.
            let has_reply = non_null(body, "/choices/0").is_some() || non_null(body, "/content").is_some();
            let has_failed = body["choices"][0]["finish_reason"] == "error" || !body["choices"][0]["error"].is_null();
            if !has_failed && (has_reply || error.is_none()) {
                return None;
            }
            let code = error.and_then(|error| u16::try_from(error["code"].as_u64()?).ok());
            let stated = code.filter(|code| (400..600).contains(code)).and_then(|code| StatusCode::from_u16(code).ok());
            status = stated.unwrap_or(StatusCode::BAD_GATEWAY);
        }
        let error = error.unwrap_or(body).clone();
        let retry_after = response.retry_after.or_else(|| items(&error["details"]).find_map(retry_delay));
        Some(Self { status, error, text: body.to_string().to_lowercase(), retry_after })
    }

    /// Whether the same request may succeed later.
    pub(super) fn may_pass(&self) -> bool {
        let is_busy = matches!(self.status, StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT);
        let asks_for_retry = self.status == StatusCode::PAYMENT_REQUIRED && self.retry_after.is_some();
        asks_for_retry
            || (is_busy || self.status.is_server_error()) && !self.lacks_credit() && !self.exceeds_token_rate()
    }

    /// Whether another form of the request may be accepted.
    pub(super) fn is_about_form(&self) -> bool {
        let is_invalid = matches!(self.status, StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY);
        is_invalid && self.advice().is_none() && self.error["code"] != "context_length_exceeded"
    }

    pub(super) fn names_field(&self, field: &str) -> bool {
        self.text.contains(field)
    }

    /// Vendors share no codes, so mostly the status decides. The other cases then show whether the
    /// judge works at all.
    pub(super) fn cause(&self) -> CaseErrorCause {
        if self.is_filtered() {
            return CaseErrorCause::Refusal;
        }
        match self.status.as_u16() {
            _ if self.advice().is_some() => CaseErrorCause::Other,
            _ if self.error["code"] == "context_length_exceeded" => CaseErrorCause::Length,
            413 => CaseErrorCause::Length,
            _ if self.exceeds_token_rate() => CaseErrorCause::Length,
            400 | 422 if self.has_any(&LENGTH_WORDS) => CaseErrorCause::Length,
            // The moderation of a gateway such as OpenRouter responds with 403.
            400 | 403 | 422 | 451 => CaseErrorCause::Refusal,
            _ => CaseErrorCause::Other,
        }
    }

    /// The status, the codes, and what to do.
    pub(super) fn describe(&self) -> String {
        let own = ["type", "code", "status"].map(|field| &self.error[field]);
        let of_details = items(&self.error["details"]).map(|detail| &detail["reason"]);
        let mut codes = Vec::from_iter(own.into_iter().chain(of_details).filter_map(code).take(3));
        codes.dedup();
        let codes = if codes.is_empty() { String::new() } else { format!(" ({})", codes.join(", ")) };
        let advice = self.advice().map(|advice| format!("; {advice}")).unwrap_or_default();
        format!("HTTP status {}{codes}{advice}", self.status)
    }

    /// The vendor's own words.
    pub(super) fn message(&self) -> Option<&str> {
        self.error["message"].as_str().or(self.error.as_str())
    }

    fn advice(&self) -> Option<&'static str> {
        if self.is_filtered() {
            Some(NO_RETRY)
        } else if self.lacks_credit() {
            Some("the account has no credit left, so check its billing")
        } else if self.status == StatusCode::UNAUTHORIZED || self.has_any(&KEY_WORDS) {
            Some("check the API key")
        } else {
            None
        }
    }

    /// Whether one request, with its `max_tokens`, exceeds the tokens per minute of the account.
    fn exceeds_token_rate(&self) -> bool {
        self.status == StatusCode::TOO_MANY_REQUESTS && self.has_any(&["request too large"])
    }

    fn lacks_credit(&self) -> bool {
        self.status == StatusCode::PAYMENT_REQUIRED || self.has_any(&CREDIT_WORDS)
    }

    /// Whether a content filter, such as that of Azure, has refused the request.
    fn is_filtered(&self) -> bool {
        self.error["code"] == "content_filter"
    }

    fn has_any(&self, phrases: &[&str]) -> bool {
        phrases.iter().any(|phrase| self.text.contains(phrase))
    }
}

/// Google's `RetryInfo`, such as `28.5s`.
fn retry_delay(detail: &Value) -> Option<Duration> {
    let seconds = detail["retryDelay"].as_str()?.strip_suffix('s')?.parse().ok()?;
    Duration::try_from_secs_f64(seconds).ok()
}

/// A value that is a code, and not a text.
pub(super) fn code(value: &Value) -> Option<&str> {
    // Gemini appends a category, as in `content_filter: PROHIBITED_CONTENT`.
    let code = value.as_str()?.split(':').next()?;
    let is_code = code.len() <= 64 && code.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    is_code.then_some(code)
}

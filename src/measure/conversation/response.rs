//! The response of an agent: a whole body, or server-sent events.

use std::num::NonZeroUsize;

use reqwest::header::CONTENT_TYPE;
use reqwest::{RequestBuilder, Response};
use serde_json::Value;
use sse_core::{SseDecoder, SseEvent};

use super::endpoint::refusal;
use crate::measure::client::{HttpResponse, cause, read};

/// The size of one event, as that of a whole body.
const MAX_EVENT_BYTES: NonZeroUsize = NonZeroUsize::new(1 << 20).expect("not zero");

/// The size of a stream. A chat completion sends about 300 bytes for each token.
const MAX_STREAM_BYTES: usize = 8 << 20;

/// The data with which OpenAI and its imitators end a stream.
const LAST_EVENT: &str = "[DONE]";

/// A response with a status of success.
pub(super) enum AgentResponse {
    Whole(HttpResponse),
    Events(Box<EventStream>),
}

/// Events that are read one at a time, so that a stream never is in memory as a whole.
pub(super) struct EventStream {
    /// `None` after its end.
    response: Option<Response>,
    decoder: SseDecoder,
    /// The last chunk, and how much of it is decoded.
    chunk: (Vec<u8>, usize),
    received: usize,
}

/// The data of one event.
pub(super) enum EventData {
    /// An object, a list or a string.
    Json(Value),
    Text(String),
}

impl AgentResponse {
    /// Sends a request. An error omits the response body, because errors appear in statuses and
    /// commits.
    pub(super) async fn to(request: RequestBuilder) -> Result<Self, String> {
        let response = request.send().await.map_err(|error| cause(&error))?;
        if !response.status().is_success() {
            return Err(refusal(response.status()));
        }
        let kind = response.headers().get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
        if !kind.is_some_and(|kind| kind.to_ascii_lowercase().starts_with("text/event-stream")) {
            return read(response).await.map(Self::Whole);
        }
        let decoder = SseDecoder::with_limit(MAX_EVENT_BYTES);
        Ok(Self::Events(Box::new(EventStream {
            response: Some(response),
            decoder,
            chunk: (Vec::new(), 0),
            received: 0,
        })))
    }

    /// The body as JSON.
    pub(super) fn json(self) -> Result<Value, String> {
        match self {
            Self::Whole(response) => response.json(),
            Self::Events(_) => Err("the response is a stream of events; check the protocol".to_owned()),
        }
    }
}

impl EventStream {
    /// The next event. `None` at the end of the stream.
    pub(super) async fn next(&mut self) -> Result<Option<EventData>, String> {
        loop {
            let mut rest = &self.chunk.0[self.chunk.1..];
            let event = self.decoder.next(&mut rest);
            self.chunk.1 = self.chunk.0.len() - rest.len();
            match event.transpose().map_err(|_| "an event is larger than 1 MiB")? {
                Some(SseEvent::Message(event)) if event.data == LAST_EVENT => return Ok(None),
                Some(SseEvent::Message(event)) => return read_event(&event.event, event.data).map(Some),
                Some(SseEvent::Retry(_)) => {}
                None if self.receive().await? => {}
                None => return Ok(None),
            }
        }
    }

    /// Waits for the next chunk. Returns whether there is one.
    async fn receive(&mut self) -> Result<bool, String> {
        let Some(response) = &mut self.response else { return Ok(false) };
        let chunk = response.chunk().await.map_err(|error| cause(&error))?;
        self.response.take_if(|_| chunk.is_none());
        // A browser drops a last event that no empty line follows. It could be the call of a tool.
        self.chunk = (chunk.map_or_else(|| b"\n\n".to_vec(), Vec::from), 0);
        self.received += self.chunk.0.len();
        if self.received > MAX_STREAM_BYTES {
            return Err(format!("the stream is larger than {} MiB", MAX_STREAM_BYTES >> 20));
        }
        Ok(true)
    }
}

/// A stream has the status 200 before its work is done, so it reports an error in an event.
fn read_event(name: &str, data: String) -> Result<EventData, String> {
    let json = Some(&data).filter(|data| data.trim_start().starts_with(['{', '[', '"']));
    let json = json.and_then(|data| serde_json::from_str::<Value>(data).ok());
    let error = json.as_ref().map_or(&Value::Null, |json| &json["error"]);
    if name == "error" || error.is_object() || error.as_str().is_some_and(|text| !text.is_empty()) {
        return Err("the stream reports an error".to_owned());
    }
    Ok(json.map_or(EventData::Text(data), EventData::Json))
}

impl EventData {
    /// The JSON of the event. `None` for a plain text, such as `ping`.
    ///
    /// # Errors
    /// If it only begins like JSON. Skipping it could hide the call of a tool.
    pub(super) fn json(self) -> Result<Option<Value>, String> {
        match self {
            Self::Json(json) => Ok(Some(json)),
            Self::Text(text) if text.trim_start().starts_with(['{', '[']) => {
                Err("an event is not valid JSON".to_owned())
            }
            Self::Text(_) => Ok(None),
        }
    }
}

//! The response of an agent: a whole body, server-sent events or JSON Lines.

use std::num::NonZeroUsize;
use std::sync::atomic::Ordering;

use reqwest::{RequestBuilder, Response};
use serde_json::Value;
use sse_core::{SseDecoder, SseEvent};

use super::cache_marks::is_hit_in_body;
use super::events::{StreamEvent, StreamProgress, is_failed_run};
use super::line::{Line, refusal};
use super::piece_runs::PieceRun;
use super::throttling::{overload_note, rate_limit_note};
use crate::client::{HttpResponse, cause, read};
use serin_io::http::media_type;

/// The size of one event, as that of a whole body.
const MAX_EVENT_BYTES: NonZeroUsize = NonZeroUsize::new(1 << 20).expect("not zero");

/// The size of a stream. A chat completion sends about 300 bytes for each token.
const MAX_STREAM_BYTES: usize = 8 << 20;

/// The data with which OpenAI and its imitators end a stream.
const LAST_EVENT: &str = "[DONE]";

/// The start of each line of JSON Lines, with which the decoder reads it as an event.
const LINE_START: &[u8] = b"\n\ndata:";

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
    has_lines: bool,
    progress: StreamProgress,
    has_end_marker: bool,
    run: Option<PieceRun>,
    /// The event that has ended the run. `Some(None)`: the stream has ended it.
    after_run: Option<Option<StreamEvent>>,
}

impl AgentResponse {
    /// Sends a request. An error omits the response body, because errors appear in statuses and
    /// commits.
    pub(super) async fn to(line: &Line<'_>, request: RequestBuilder) -> Result<Self, String> {
        Ok(Self::read(line.send(request).await?).await?.noted_on(line))
    }

    /// Tells the `line` if the body says that it comes from a cache.
    pub(super) fn noted_on(self, line: &Line<'_>) -> Self {
        if matches!(&self, Self::Whole(whole) if whole.json().is_ok_and(|body| is_hit_in_body(&body))) {
            line.is_cached.store(true, Ordering::Relaxed);
        }
        self
    }

    pub(super) async fn read(response: Response) -> Result<Self, String> {
        let status = response.status();
        let kind = media_type(response.headers());
        // Many apps pass on the error of their vendor with a status of their own.
        if status.is_server_error() && kind.contains("json") {
            let body = read(response).await.map(|whole| whole.body).unwrap_or_default();
            return Err(refusal(status) + overload_note(&String::from_utf8_lossy(&body)));
        }
        if !status.is_success() {
            return Err(refusal(status));
        }
        let has_lines = ["ndjson", "jsonl"].iter().any(|it| kind.contains(it));
        if has_lines || kind.starts_with("text/event-stream") {
            return Ok(Self::Events(EventStream::new(Some(response), has_lines)));
        }
        let whole = read(response).await?;
        match whole.json() {
            Ok(body) if is_failed_run(&body) => Err(format!("the response reports an error{}", rate_limit_note(&body))),
            // n8n sends JSON Lines as `application/json`.
            Err(_) if is_json_lines(&whole.body) => {
                let mut events = EventStream::new(None, true);
                events.add(&whole.body);
                events.add(b"\n");
                Ok(Self::Events(events))
            }
            Ok(_) | Err(_) => Ok(Self::Whole(whole)),
        }
    }

    /// The JSON of the body or of its last event. Null if there is none.
    pub(super) async fn last_document(self) -> Result<Value, String> {
        let mut events = match self {
            Self::Whole(response) => return Ok(response.json().unwrap_or_default()),
            Self::Events(events) => events,
        };
        let mut last = Value::Null;
        while let Some(event) = events.next().await? {
            last = event.data;
        }
        Ok(last)
    }

    /// The body as JSON.
    pub(super) fn json(self) -> Result<Value, String> {
        match self {
            Self::Whole(response) => response.json(),
            Self::Events(_) => Err("the response is a stream of events; check the protocol".to_owned()),
        }
    }
}

fn is_json_lines(body: &[u8]) -> bool {
    let lines = || body.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).filter(|line| !line.is_empty());
    lines().all(|line| line.starts_with(b"{"))
        && lines().next().is_some_and(|first| serde_json::from_slice::<Value>(first).is_ok())
}

impl EventStream {
    fn new(response: Option<Response>, has_lines: bool) -> Box<Self> {
        let chunk = (if has_lines { LINE_START.to_vec() } else { Vec::new() }, 0);
        let (decoder, progress) = (SseDecoder::with_limit(MAX_EVENT_BYTES), StreamProgress::default());
        Box::new(Self {
            response,
            decoder,
            chunk,
            received: 0,
            has_lines,
            progress,
            has_end_marker: false,
            run: None,
            after_run: None,
        })
    }

    /// The next event. `None` at the end of the stream.
    pub(super) async fn next(&mut self) -> Result<Option<StreamEvent>, String> {
        let event = match self.after_run.take() {
            Some(event) => event,
            None => self.decode().await?,
        };
        let Some(event) = event else {
            if self.has_end_marker {
                self.progress.finish();
            }
            return Ok(None);
        };
        self.progress.add(&event);
        if event.is_failure() {
            return Err(format!("the stream reports an error{}", rate_limit_note(&event.data)));
        }
        self.run.take_if(|run| run.piece_in(&event).is_none());
        self.with_further_pieces(event).await.map(Some)
    }

    /// Says that the last `event` has done nothing but add a `piece` to a text, and that the same
    /// holds for any other piece in its place.
    pub(super) fn note_piece(&mut self, event: StreamEvent, piece: &str) {
        if !piece.is_empty() {
            self.run = PieceRun::after(self.run.take(), event, piece);
        }
    }

    async fn with_further_pieces(&mut self, first: StreamEvent) -> Result<StreamEvent, String> {
        let Some(run) = self.run.take_if(|run| run.takes_more("")) else { return Ok(first) };
        let mut joined = run.piece_in(&first).unwrap_or_default().to_owned();
        while run.takes_more(&joined) && self.after_run.is_none() {
            let event = self.decode().await?;
            match event.as_ref().and_then(|event| run.piece_in(event)) {
                Some(piece) => joined += piece,
                None => self.after_run = Some(event),
            }
        }
        Ok(self.run.insert(run).with_text(first, joined))
    }

    async fn decode(&mut self) -> Result<Option<StreamEvent>, String> {
        loop {
            let mut rest = &self.chunk.0[self.chunk.1..];
            let event = self.decoder.next(&mut rest);
            self.chunk.1 = self.chunk.0.len() - rest.len();
            match event.transpose().map_err(|_| "an event is larger than 1 MiB")? {
                Some(SseEvent::Message(event)) if event.data == LAST_EVENT => {
                    self.has_end_marker = true;
                    return Ok(None);
                }
                Some(SseEvent::Message(event)) => return Ok(Some(StreamEvent::new(&event.event, event.data))),
                Some(SseEvent::Retry(_)) => {}
                None if self.receive().await? => {}
                None => return Ok(None),
            }
        }
    }

    /// Whether the events so far lack the end marker of their format.
    pub(super) fn lacks_end(&self) -> bool {
        self.progress.lacks_end()
    }

    pub(super) fn has_known_format(&self) -> bool {
        self.progress.has_known_format()
    }

    /// Waits for the next chunk. Returns whether there is one.
    async fn receive(&mut self) -> Result<bool, String> {
        let Some(response) = &mut self.response else { return Ok(false) };
        let chunk = response.chunk().await.map_err(|error| cause(&error))?;
        self.response.take_if(|_| chunk.is_none());
        // A browser drops a last event that no empty line follows. It could be the call of a tool.
        self.add(chunk.as_deref().unwrap_or(b"\n\n"));
        if self.received > MAX_STREAM_BYTES {
            return Err(format!("the stream is larger than {} MiB", MAX_STREAM_BYTES >> 20));
        }
        Ok(true)
    }

    fn add(&mut self, bytes: &[u8]) {
        let as_events = self.has_lines.then(|| Vec::from_iter(bytes.split(|byte| *byte == b'\n')).join(LINE_START));
        self.chunk = ([&self.chunk.0[self.chunk.1..], as_events.as_deref().unwrap_or(bytes)].concat(), 0);
        self.received += bytes.len();
    }
}

//! Selects the answer, the tool calls and the token counts in a response of the protocol `http`.

use serde_json::{Value, json};

use super::call_search::path_of_calls;
use super::stream_text::{GuessedText, JoinedText};
use super::tool_calls::{CallCounts, CollectedCalls};
use crate::client::HttpResponse;
use crate::conversation::contents::ContentsReader;
use crate::conversation::endpoint::{MAX_ANSWER_BYTES, within_limit};
use crate::conversation::events::StreamEvent;
use crate::conversation::reasoning::{drop_reasoning, is_reasoning, names_reasoning};
use crate::conversation::response::{AgentResponse, EventStream};
use crate::conversation::text_fields::{is_structured_output, usual_piece};
use serin_api::analysis::conversation::http_api::HttpApi;
use serin_api::analysis::conversation::{Answer, TestTurn, TextReading, TokenCounts};
use serin_api::analysis::json_path::{self, JsonPath};

/// The length of an id that the agent sets, and of the name of a tool.
pub(super) const MAX_NAME_BYTES: usize = 512;

/// The answer for a turn with only tool calls, because an empty answer would fail.
pub(in crate::conversation) const NO_TEXT: &str = "(no text)";

/// What the paths have selected in a response so far.
#[derive(Default)]
pub(in crate::conversation) struct SelectedAnswer {
    pub(in crate::conversation) answer: Answer,
    pub(super) has_answer: bool,
    pub(super) id: Option<String>,
    calls: CollectedCalls,
    searches_calls: bool,
    contents: ContentsReader,
}

/// The paths of an API, parsed once for all events.
struct AnswerPaths<'a> {
    api: &'a HttpApi,
    answer: Option<JsonPath<'a>>,
    tool_calls: Option<JsonPath<'a>>,
    input_tokens: Option<JsonPath<'a>>,
    output_tokens: Option<JsonPath<'a>>,
    reasoning_tokens: Option<JsonPath<'a>>,
    id: Option<JsonPath<'a>>,
}

impl<'a> AnswerPaths<'a> {
    fn of(api: &'a HttpApi) -> Result<Self, String> {
        let parse = |path: Option<&'a String>| path.map(|path| JsonPath::parse(path)).transpose();
        Ok(Self {
            api,
            answer: parse(api.answer_path.as_ref())?,
            tool_calls: parse(api.tool_calls_path.as_ref())?,
            input_tokens: parse(api.input_tokens_path.as_ref())?,
            output_tokens: parse(api.output_tokens_path.as_ref())?,
            reasoning_tokens: parse(api.reasoning_tokens_path.as_ref())?,
            id: parse(api.id_path_in_answers())?,
        })
    }
}

/// A body or an event.
struct ResponseDocument<'a> {
    root: &'a Value,
    /// A list with only this document. A filter tests the items of a list, but never the root.
    listed: Value,
}

impl ResponseDocument<'_> {
    /// The values at `path`, and the value that they are in.
    fn select(&self, path: Option<&JsonPath<'_>>) -> Result<(Vec<&Value>, &Value), String> {
        let Some(path) = path else { return Ok((Vec::new(), self.root)) };
        let found = path.select(self.root)?;
        if found.is_empty() && json_path::filters_root(path.text) {
            return Ok((path.select(&self.listed)?, &self.listed));
        }
        Ok((found, self.root))
    }

    fn add_counts(&self, path: Option<&JsonPath<'_>>, sum: &mut Option<u64>) -> Result<(), String> {
        *sum = self.select(path)?.0.into_iter().filter_map(Value::as_u64).chain(*sum).reduce(u64::saturating_add);
        Ok(())
    }

    /// The answer at `path`. It has reasoning only if the path asks for that.
    fn text(&self, path: &JsonPath<'_>) -> Result<Option<String>, String> {
        let (mut found, root) = self.select(Some(path))?;
        if !names_reasoning(path.text) {
            drop_reasoning(root, &mut found);
        }
        Ok((!found.is_empty()).then(|| found.into_iter().map(as_text).collect()))
    }
}

impl SelectedAnswer {
    pub(in crate::conversation) async fn read(
        api: &HttpApi,
        turn: &TestTurn,
        response: AgentResponse,
        known: &mut CallCounts,
    ) -> Result<Self, String> {
        let mut found = Self { searches_calls: turn.searches_calls, ..Self::default() };
        let paths = &AnswerPaths::of(api)?;
        let text = match response {
            AgentResponse::Whole(response) => found.read_body(paths, &response, known)?,
            AgentResponse::Events(mut events) => found.read_events(paths, turn, &mut events, known).await?,
        };
        let has_text = text.is_some();
        found.answer.text = within_limit(text.unwrap_or_default())?;
        found.answer.tool_calls = std::mem::take(&mut found.calls).into_calls();
        found.answer = std::mem::take(&mut found.contents).finish(found.answer);
        found.has_answer = has_text || !found.answer.text.is_empty();
        let unshown = &mut found.answer.unshown;
        unshown.may_have_answer &= unshown.text.len() <= MAX_ANSWER_BYTES;
        if !turn.forbids_text() && !unshown.may_have_answer {
            unshown.text = String::new();
        }
        Ok(found)
    }

    fn read_body(
        &mut self,
        paths: &AnswerPaths<'_>,
        response: &HttpResponse,
        known: &mut CallCounts,
    ) -> Result<Option<String>, String> {
        let root = &if paths.api.has_paths() { response.json()? } else { response.json().unwrap_or_default() };
        if let Some(code) = root["error"]["code"].as_i64()
            && root["jsonrpc"].is_string()
        {
            return Err(format!("JSON-RPC error {code}"));
        }
        self.contents.add_body(root);
        let document = ResponseDocument { root, listed: json!([root]) };
        self.add_details(paths, &document, known)?;
        match &paths.answer {
            Some(path) => document.text(path),
            None => Ok(Some(String::from_utf8_lossy(&response.body).into_owned())),
        }
    }

    async fn read_events(
        &mut self,
        paths: &AnswerPaths<'_>,
        turn: &TestTurn,
        events: &mut EventStream,
        known: &mut CallCounts,
    ) -> Result<Option<String>, String> {
        let mut selected = JoinedText::default();
        let mut guessed = GuessedText::default();
        // A filter with `!=` can exclude an event because of its text, so each is read alone.
        let may_join = paths.answer.as_ref().is_none_or(|path| !path.text.contains("!="));
        while let Some(event) = events.next().await? {
            self.contents.add_event(&event);
            let (selected_bytes, guessed_bytes) = (selected.text.len(), guessed.all().text.len());
            let tokens = self.answer.tokens;
            let root = if paths.api.has_paths() { event.json()? } else { None };
            let document = ResponseDocument { root: root.unwrap_or(&Value::Null), listed: json!([event.with_name()]) };
            if let Some(path) = &paths.answer {
                self.select_text(path, &event, &document, &mut selected)?;
                selected.end_event(&event);
            } else if !event.is_thought() {
                self.answer.unshown.tools.extend(event.called_tools().into_iter().map(|call| call.name));
                self.answer.unshown.text += &as_text(&event.data);
            }
            if selected.pieces == 0 {
                guessed.add(&event, events);
            }
            self.add_details(paths, &document, known)?;
            let (text, start, only_appends) = if selected.pieces > 0 {
                (&selected.text, selected_bytes, selected.only_appends())
            } else {
                (&guessed.all().text, guessed_bytes, guessed.only_appends())
            };
            if text.len() != start {
                self.contents.add_text(&event);
            }
            if may_join && tokens == self.answer.tokens && event.called_tools().is_empty() {
                match usual_piece(&event).filter(|_| event.is_thought() && text.len() == start) {
                    Some(thought) => events.note_piece(event, &thought.text),
                    None if only_appends => events.note_piece(event, text.get(start..).unwrap_or_default()),
                    None => {}
                }
            }
        }
        self.answer.lacks_end = events.lacks_end();
        if selected.pieces > 0 {
            return Ok(Some(selected.text));
        }
        self.answer.unshown.may_have_answer = guessed.is_ambiguous(events);
        let is_mixed = guessed.is_mixed(events);
        let (text, reading) = guessed.into_text(events);
        if paths.answer.is_some() {
            // If a complete stream has no text at all, the path is rarely to blame.
            let is_empty = text.is_empty() && events.has_known_format() && !events.lacks_end();
            if reading == TextReading::NotFound {
                self.answer.reading = TextReading::NotSelected;
            }
            return Ok(is_empty.then_some(text));
        }
        if (text.is_empty() || reading == TextReading::Remark) && turn.expects_only_calls() {
            return Ok(Some(NO_TEXT.to_owned()));
        }
        let data = &self.answer.unshown.text;
        if turn.expects_json() && is_structured_output(data) {
            return Ok(Some(data.clone()));
        }
        self.answer.reading = reading;
        self.answer.is_mixed = is_mixed;
        Ok(Some(text))
    }

    /// Adds the text at `path`, if the event shows it to the user.
    fn select_text(
        &mut self,
        path: &JsonPath<'_>,
        event: &StreamEvent,
        document: &ResponseDocument<'_>,
        selected: &mut JoinedText,
    ) -> Result<(), String> {
        let Some(text) = document.text(path)? else { return Ok(()) };
        if event.is_named_in(path.text) || !event.is_hidden() {
            selected.add(event, path.text, &text);
        } else if !event.is_thought() {
            self.answer.unshown.text += &text;
        }
        Ok(())
    }

    /// Adds the tool calls, the token counts and the id.
    fn add_details(
        &mut self,
        paths: &AnswerPaths<'_>,
        document: &ResponseDocument<'_>,
        known: &mut CallCounts,
    ) -> Result<(), String> {
        self.calls.add(paths.api, document.root, document.select(paths.tool_calls.as_ref())?.0, known)?;
        if self.searches_calls && self.answer.path_of_calls.is_none() {
            self.answer.path_of_calls = path_of_calls(&document.listed[0]);
        }
        let TokenCounts { input, output } = &mut self.answer.tokens;
        document.add_counts(paths.input_tokens.as_ref(), input)?;
        document.add_counts(paths.output_tokens.as_ref(), output)?;
        document.add_counts(paths.reasoning_tokens.as_ref(), output)?;
        if let Some(path) = &paths.id {
            self.id = select_id(document.select(Some(path))?.0.pop(), "idPath", path.text)?.or(self.id.take());
        }
        Ok(())
    }
}

/// A value that is no string counts as its JSON. A list of content blocks loses its reasoning.
fn as_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        Value::Array(parts) => Value::from_iter(parts.iter().filter(|it| !is_reasoning(it)).cloned()).to_string(),
        other => other.to_string(),
    }
}

/// The ID that `idPath` selects in an event.
pub(super) fn id_in_event(event: &StreamEvent, path: &str) -> Result<Option<String>, String> {
    let document = ResponseDocument { root: &event.data, listed: json!([event.with_name()]) };
    select_id(document.select(Some(&JsonPath::parse(path)?))?.0.pop(), "idPath", path)
}

/// Converts a selected value to an ID. `field` and `path` name the setting in errors.
pub(super) fn select_id(found: Option<&Value>, field: &str, path: &str) -> Result<Option<String>, String> {
    match found {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(id)) if id.len() <= MAX_NAME_BYTES => Ok(Some(id.clone())),
        Some(Value::Number(id)) => Ok(Some(id.to_string())),
        Some(_) => Err(format!("the value at {field} {path:?} is not an id")),
    }
}

//! Selects the answer, the tool calls and the token counts in a response of the protocol `http`.

use std::collections::BTreeMap;
use std::{mem, slice};

use serde_json::{Value, json};

use crate::api::analysis::conversation::http_api::HttpApi;
use crate::api::analysis::conversation::{Answer, TokenCounts, ToolCall};
use crate::api::analysis::json_path;
use crate::measure::conversation::endpoint::{MAX_ANSWER_BYTES, within_limit};
use crate::measure::conversation::events::{StreamEvent, types_of};
use crate::measure::conversation::reasoning::{drop_reasoning, is_reasoning, names_reasoning};
use crate::measure::conversation::response::AgentResponse;
use crate::object::short_hash;

/// The length of an id that the agent sets, and of the name of a tool.
const MAX_NAME_BYTES: usize = 512;

/// The number and the size of the calls of tools in one turn.
const MAX_CALLS: usize = 200;
const MAX_CALL_BYTES: usize = 1 << 20;

/// Where events usually have their piece of the answer.
const TEXT_FIELDS: [&str; 10] = [
    "/delta",
    "/content",
    "/text",
    "/token",
    "/chunk",
    "/answer",
    "/response",
    "/delta/text",
    "/message/content",
    "/choices/0/delta/content",
];

/// How often each call with an id was counted, by its digest. Some APIs repeat earlier calls.
pub(super) type CallCounts = BTreeMap<String, usize>;

/// What the paths have selected in a response so far.
#[derive(Default)]
pub(super) struct SelectedAnswer {
    pub(super) answer: Answer,
    pub(super) has_answer: bool,
    pub(super) id: Option<String>,
    /// The size of the calls of tools.
    call_bytes: usize,
    /// Where the text of ADK's partial events starts. A later event repeats it.
    partial_from: Option<usize>,
    /// Without `answerPath`: the [`TEXT_FIELDS`] of the events.
    pieces: Vec<String>,
    /// The index of each call that the AI SDK has announced, by its id. Its arguments follow.
    announced: BTreeMap<String, usize>,
}

/// A body or an event.
struct ResponsePart<'a> {
    root: &'a Value,
    /// A list with only this document. A filter tests the items of a list, but never the root.
    listed: Value,
}

impl ResponsePart<'_> {
    /// The values at `path`, and the value that they are in.
    fn select(&self, path: Option<&String>) -> Result<(Vec<&Value>, &Value), String> {
        let Some(path) = path else { return Ok((Vec::new(), self.root)) };
        let found = json_path::select(self.root, path)?;
        if found.is_empty() && path.trim_start_matches(['{', '$', '@', '.', ' ']).starts_with("[?") {
            return Ok((json_path::select(&self.listed, path)?, &self.listed));
        }
        Ok((found, self.root))
    }

    fn add_counts(&self, path: Option<&String>, sum: &mut Option<u64>) -> Result<(), String> {
        *sum = self.select(path)?.0.into_iter().filter_map(Value::as_u64).chain(*sum).reduce(u64::saturating_add);
        Ok(())
    }

    /// The answer at `path`. It has reasoning only if the path asks for that.
    fn text(&self, path: &String) -> Result<Option<String>, String> {
        let (mut found, root) = self.select(Some(path))?;
        if !names_reasoning(path) {
            drop_reasoning(root, &mut found);
        }
        Ok((!found.is_empty()).then(|| found.into_iter().map(as_text).collect()))
    }
}

impl SelectedAnswer {
    pub(super) async fn read(api: &HttpApi, response: AgentResponse, known: &mut CallCounts) -> Result<Self, String> {
        let mut found = Self::default();
        match response {
            AgentResponse::Whole(response) => {
                let root = &if api.has_paths() { response.json()? } else { Value::Null };
                let document = ResponsePart { root, listed: json!([root]) };
                let whole = || Ok(Some(String::from_utf8_lossy(&response.body).into_owned()));
                if let Some(text) = api.answer_path.as_ref().map_or_else(whole, |path| document.text(path))? {
                    found.add_text(&text)?;
                }
                found.add_details(api, &document, known)?;
            }
            AgentResponse::Events(mut events) => {
                while let Some(event) = events.next().await? {
                    let root = if api.has_paths() { event.json()? } else { None };
                    let document =
                        ResponsePart { root: root.unwrap_or(&Value::Null), listed: json!([event.with_name()]) };
                    found.add_event(api.answer_path.as_ref(), &event, &document)?;
                    found.add_details(api, &document, known)?;
                }
                found.answer.lacks_end = events.lacks_end();
            }
        }
        // In the JSON of the events, an assertion would miss a word that two of them share.
        if found.pieces.len() > 1 {
            found.answer.unshown.text = mem::replace(&mut found.answer.text, found.pieces.concat());
        }
        Ok(found)
    }

    /// Adds the text that an event shows to the user.
    fn add_event(
        &mut self,
        path: Option<&String>,
        event: &StreamEvent,
        document: &ResponsePart<'_>,
    ) -> Result<(), String> {
        let is_thought = is_reasoning(&event.data) || event.types().any(names_reasoning);
        let is_hidden = is_thought || event.is_about_tool() || event.is(&["STATE_DELTA"]);
        let Some(path) = path else {
            let piece = TEXT_FIELDS.iter().find_map(|field| event.data.pointer(field)?.as_str());
            let is_summary = |piece: &str| {
                event.is(&["final", "done", "complete"]) && self.pieces.len() > 1 && self.pieces.concat() == piece
            };
            let piece = piece.filter(|piece| !is_hidden && !event.is(&["status", "progress"]) && !is_summary(piece));
            self.pieces.extend(piece.map(str::to_owned));
            if is_thought {
                return Ok(());
            }
            self.answer.unshown.tools.extend(event.called_tools());
            return self.add_text(&as_text(&event.data));
        };
        let is_asked_for =
            event.types().any(|kind| ["'", "\""].iter().any(|quote| path.contains(&[quote, kind, quote].concat())));
        let Some(text) = document.text(path)? else { return Ok(()) };
        if is_hidden && !is_asked_for {
            if !is_thought && self.answer.unshown.text.len() < MAX_ANSWER_BYTES {
                self.answer.unshown.text += &text;
            }
            return Ok(());
        }
        if event.data["partial"] == true {
            self.partial_from.get_or_insert(self.answer.text.len());
        } else if let Some(start) =
            self.partial_from.take().filter(|start| text.starts_with(&self.answer.text[*start..]))
        {
            self.answer.text.truncate(start);
        } else if event.is(&["message_replace"]) {
            // Dify's moderation withdraws the answer.
            self.answer.text.clear();
        }
        self.add_text(&text)
    }

    fn add_text(&mut self, text: &str) -> Result<(), String> {
        self.answer.text = within_limit(mem::take(&mut self.answer.text) + text)?;
        self.has_answer = true;
        Ok(())
    }

    /// Adds the tool calls, the token counts and the id.
    fn add_details(
        &mut self,
        api: &HttpApi,
        document: &ResponsePart<'_>,
        known: &mut CallCounts,
    ) -> Result<(), String> {
        let (mut seen, (found, _)) = (CallCounts::new(), document.select(api.tool_calls_path.as_ref())?);
        let lists = found.into_iter().filter(|found| !found.is_null());
        for call in lists.flat_map(|it| it.as_array().map_or(slice::from_ref(it), Vec::as_slice)) {
            let text = call.to_string();
            // Some model servers restart their ids in each turn, so equal calls are counted.
            let digest = short_hash(text.as_bytes());
            let (here, before) = (seen.entry(digest.clone()).or_default(), known.entry(digest).or_default());
            *here += 1;
            if call["id"].is_null() || !api.repeats_tool_calls || *here > *before {
                *before = *here;
                self.add_call(call, text.len(), document.root)?;
            }
        }
        let TokenCounts { input, output } = &mut self.answer.tokens;
        document.add_counts(api.input_tokens_path.as_ref(), input)?;
        document.add_counts(api.output_tokens_path.as_ref(), output)?;
        document.add_counts(api.reasoning_tokens_path.as_ref(), output)?;
        if let Some(path) = api.id_path.as_ref().filter(|_| api.open.is_none()) {
            self.id = select_id(document.select(Some(path))?.0.pop(), path)?.or(self.id.take());
        }
        Ok(())
    }

    fn add_call(&mut self, call: &Value, bytes: usize, event: &Value) -> Result<(), String> {
        let calls = &mut self.answer.tool_calls;
        self.call_bytes += bytes;
        if calls.len() == MAX_CALLS || self.call_bytes > MAX_CALL_BYTES {
            return Err(format!("the answer has more than {MAX_CALLS} calls of tools, or more than 1 MiB of them"));
        }
        let call = ToolCall::read(call).filter(|call| call.name.len() <= MAX_NAME_BYTES);
        let call = call.ok_or("toolCallsPath selects a value without the name of a tool")?;
        let id = event["toolCallId"].to_string();
        if types_of(event).any(|it| it == "tool-input-start") {
            self.announced.insert(id, calls.len());
        } else if let Some(index) = self.announced.remove(&id) {
            calls[index] = call;
            return Ok(());
        }
        calls.push(call);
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

/// The id in the value that `path` has `found`.
pub(super) fn select_id(found: Option<&Value>, path: &str) -> Result<Option<String>, String> {
    match found {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(id)) if id.len() <= MAX_NAME_BYTES => Ok(Some(id.clone())),
        Some(Value::Number(id)) => Ok(Some(id.to_string())),
        Some(_) => Err(format!("the value at idPath {path:?} is not an id")),
    }
}

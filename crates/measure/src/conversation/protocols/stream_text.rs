//! Joins the texts in the events of a stream, so that each counts once.

use serde_json::{Value, json};

use super::repeated_text::RepeatedText;
use crate::conversation::endpoint::MAX_ANSWER_BYTES;
use crate::conversation::events::StreamEvent;
use crate::conversation::response::EventStream;
use crate::conversation::text_fields::{
    TextField, count_strings, has_data, remark_in_event, texts_in_event, usual_piece,
};
use serin_api::analysis::conversation::TextReading;

#[derive(Default)]
pub(super) struct JoinedText {
    /// It stops growing once it is longer than an answer may be.
    pub(super) text: String,
    pub(super) pieces: usize,
    /// The types and the field of the last piece.
    last_kind: String,
    /// How often a message has continued with a piece of another kind.
    changes_of_kind: usize,
    /// Where the current message starts. A tool call or a final event ends a message.
    message_start: usize,
    has_message_ended: bool,
    /// Where the text of ADK's partial events starts. A later event repeats it.
    partial_from: Option<usize>,
    /// `None` once a piece of the current message has not repeated the previous one.
    repeated: Option<RepeatedText>,
}

impl JoinedText {
    /// Adds the `text` in a `field` of an event.
    pub(super) fn add(&mut self, event: &StreamEvent, field: &str, text: &str) {
        self.pieces += 1;
        let kind = format!("{:?} {} {field}", Vec::from_iter(event.types()), event.is_final());
        if event.data["partial"] == true {
            self.partial_from.get_or_insert(self.text.len());
        } else if let Some(start) = self.partial_from.take().filter(|start| text.starts_with(&self.text[*start..])) {
            self.truncate(start);
        } else if event.is(&["message_replace"]) {
            // Dify's moderation withdraws the answer.
            self.truncate(0);
        } else if kind != self.last_kind
            && let Some(start) = self.repeated_from(event, text)
        {
            self.truncate(start);
            self.text += text;
            return;
        }
        if !text.is_empty() && !self.replace_repeated(event, &kind, text) {
            self.append(kind, text);
        }
    }

    /// Whether it would append any further piece like the last one.
    pub(super) fn only_appends(&self) -> bool {
        self.repeated.is_none() && !self.has_message_ended
    }

    /// Adds a piece of a stream whose events have no types.
    pub(super) fn add_piece(&mut self, text: &str) {
        self.add(&StreamEvent::new("", String::new()), "", text);
    }

    /// Returns whether `text` is the whole message so far, and has replaced it.
    fn replace_repeated(&mut self, event: &StreamEvent, kind: &str, text: &str) -> bool {
        let is_same_kind = kind == self.last_kind;
        let starts_message = self.has_message_ended || !is_same_kind;
        let Some(mut repeated) = self.repeated.take() else {
            self.repeated = starts_message.then(|| RepeatedText::new(self.text.len(), text));
            return false;
        };
        let may_repeat = if self.has_message_ended {
            // An agent can say the same before and after a tool call.
            is_same_kind && repeated.is_likely()
        } else {
            is_same_kind || event.is_final() && repeated.is_possible()
        };
        if may_repeat && repeated.is_repeated_by(text) {
            repeated.add(text);
            let is_whole = repeated.is_likely();
            if is_whole {
                self.truncate(repeated.start);
                self.text += text;
            }
            self.repeated = Some(repeated);
            return is_whole;
        }
        if starts_message || repeated.is_certain() {
            self.repeated = Some(RepeatedText::new(self.text.len(), text));
        } else if repeated.is_likely() {
            // The earlier pieces were new ones, and have only started alike.
            self.truncate(repeated.start);
            self.text += &repeated.joined;
        }
        false
    }

    fn append(&mut self, kind: String, text: &str) {
        if self.text.len() > MAX_ANSWER_BYTES {
            self.repeated = None;
            return;
        }
        if std::mem::take(&mut self.has_message_ended) {
            self.message_start = self.text.len();
        } else if kind != self.last_kind && !self.text.is_empty() {
            self.changes_of_kind += 1;
        }
        self.text += text;
        self.last_kind = kind;
    }

    /// Call this after each event, with or without text.
    pub(super) fn end_event(&mut self, event: &StreamEvent) {
        self.has_message_ended |= event.is_final() || event.is_about_tool();
    }

    /// The start of the earlier text that `text` repeats. A final event can also complete it.
    fn repeated_from(&self, event: &StreamEvent, text: &str) -> Option<usize> {
        [0, self.message_start].into_iter().find(|start| {
            let earlier = self.text[*start..].trim();
            !earlier.is_empty() && (text.trim() == earlier || event.is_final() && text.trim().starts_with(earlier))
        })
    }

    fn truncate(&mut self, length: usize) {
        self.text.truncate(length);
        self.message_start = self.message_start.min(length);
        self.partial_from = self.partial_from.map(|start| start.min(length));
        self.repeated = None;
    }
}

/// Which nodes of a graph have the answer so far.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum AnsweredBy {
    /// Any text so far was a label, or has announced a tool call.
    #[default]
    Nobody,
    InnerNode,
    OtherNode,
}

impl AnsweredBy {
    fn after(self, field: &TextField, event: &StreamEvent) -> Self {
        let is_blank = field.text.trim().is_empty();
        if field.is_of_inner_node() {
            return if self == Self::Nobody && !is_blank { Self::InnerNode } else { self };
        }
        let is_answer = if field.has_known_name() {
            // An empty answer must not pass on a thought. The last event is often empty, though.
            !is_blank || !event.is_final()
        } else {
            // A single word, such as the name of the next node, is a label.
            is_blank || field.text.contains(' ')
        };
        if is_answer { Self::OtherNode } else { self }
    }
}

/// The answer in a stream without `answerPath`.
#[derive(Default)]
pub(super) struct GuessedText {
    of_usual_fields: JoinedText,
    of_any_field: JoinedText,
    without_inner_nodes: JoinedText,
    answered_by: AnsweredBy,
    of_remarks: JoinedText,
    /// A `[]` or `{}` after plain text. What follows shows whether it belongs to the text.
    empty_json: String,
    /// The name of the last event with plain text.
    plain_event: Option<String>,
    has_data: bool,
    /// The number of strings in the events that a user may see.
    strings: usize,
}

impl GuessedText {
    pub(super) fn add(&mut self, event: &StreamEvent, stream: &EventStream) {
        self.has_data |= !event.is_end_marker() && has_data(&event.data);
        if !event.is_hidden() && !event.is_remark() {
            self.strings += count_strings(&event.data);
            self.add_shown(event, stream);
        }
        if self.of_any_field.pieces == 0
            && let Some(remark) = remark_in_event(event)
        {
            self.of_remarks.add(event, &remark.path, &remark.text);
        }
        self.of_usual_fields.end_event(event);
        self.of_any_field.end_event(event);
        self.without_inner_nodes.end_event(event);
        self.of_remarks.end_event(event);
        if self.answered_by == AnsweredBy::OtherNode && !event.called_tools().is_empty() {
            self.answered_by = AnsweredBy::Nobody;
        }
    }

    fn add_shown(&mut self, event: &StreamEvent, stream: &EventStream) {
        if let Some(text) = self.plain_text_like_json(event) {
            if event.data == json!([]) || event.data == json!({}) {
                self.empty_json += text;
            } else {
                self.add_field(event, TextField::new("", text));
            }
            return;
        }
        if let Some(piece) = usual_piece(event) {
            self.of_usual_fields.add(event, &piece.path, &piece.text);
        }
        for field in texts_in_event(event) {
            if event.raw_json.is_none() && !field.text.trim().is_empty() {
                self.plain_event = Some(event.name.clone());
            }
            if field.has_known_name() || !stream.has_known_format() {
                self.add_field(event, field);
            }
        }
    }

    fn add_field(&mut self, event: &StreamEvent, mut field: TextField) {
        let empty_json = std::mem::take(&mut self.empty_json);
        // No word follows `[]` without a space, so an app has sent it between two pieces.
        if field.path.is_empty() && !event.is_final() && !field.text.starts_with(char::is_alphanumeric) {
            field.text.insert_str(0, &empty_json);
        }
        self.answered_by = self.answered_by.after(&field, event);
        self.of_any_field.add(event, &field.path, &field.text);
        if !field.is_of_inner_node() {
            self.without_inner_nodes.add(event, &field.path, &field.text);
        }
    }

    /// All texts that it may choose.
    pub(super) fn all(&self) -> &JoinedText {
        &self.of_any_field
    }

    pub(super) fn only_appends(&self) -> bool {
        let texts = [&self.of_usual_fields, &self.of_any_field, &self.without_inner_nodes];
        texts.iter().all(|joined| joined.text.is_empty() || joined.only_appends())
    }

    fn joined(&self) -> &JoinedText {
        if self.answered_by == AnsweredBy::InnerNode { &self.of_any_field } else { &self.without_inner_nodes }
    }

    /// Many apps end a stream with `[]` or `{}`. It is text only as a word of an open sentence.
    fn with_end(&self, text: &str) -> String {
        let is_word = text.ends_with(' ') || self.empty_json.starts_with(' ');
        let is_open = !text.trim_end().ends_with(['.', '!', '?']);
        if is_word && is_open { format!("{text}{}", self.empty_json) } else { text.to_owned() }
    }

    /// A piece of plain text can be valid JSON by chance, such as the citation `[1]`.
    fn plain_text_like_json<'a>(&self, event: &'a StreamEvent) -> Option<&'a str> {
        let continues_text = self.plain_event.as_ref() == Some(&event.name);
        let is_text = match &event.data {
            Value::Array(items) if continues_text => !items.iter().any(Value::is_object),
            Value::Array(items) => event.is(&["message"]) && !items.is_empty() && items.iter().all(Value::is_number),
            Value::Object(fields) => continues_text && fields.is_empty(),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
        };
        if is_text { event.raw_json.as_deref() } else { None }
    }

    /// Whether Serin has chosen the text among several strings.
    pub(super) fn is_ambiguous(&self, stream: &EventStream) -> bool {
        !self.has_usual_fields(stream) && self.strings > self.of_any_field.pieces
    }

    /// Whether the text alternates between fields, as when each step of a chain repeats it.
    pub(super) fn is_mixed(&self, stream: &EventStream) -> bool {
        !self.has_usual_fields(stream) && self.joined().changes_of_kind > 1
    }

    fn has_usual_fields(&self, stream: &EventStream) -> bool {
        // In an unknown format, one usual field alone can be a remark beside the answer.
        let enough = if stream.has_known_format() { 1 } else { 2 };
        self.of_usual_fields.pieces >= enough
    }

    /// The most likely text of the stream.
    pub(super) fn into_text(self, stream: &EventStream) -> (String, TextReading) {
        if self.has_usual_fields(stream) {
            return (self.of_usual_fields.text, TextReading::Clear);
        }
        let text = &self.joined().text;
        if !text.trim().is_empty() || !self.has_data {
            return (self.with_end(text), TextReading::Clear);
        }
        // A remark is no answer if the stream has another place for one, even an empty place.
        let has_other_place = self.of_any_field.pieces > 0 || stream.has_known_format();
        if has_other_place || self.of_remarks.text.trim().is_empty() {
            return (String::new(), TextReading::NotFound);
        }
        (self.of_remarks.text, TextReading::Remark)
    }
}

//! Joins the texts in the events of a stream, so that each counts once.

use crate::measure::conversation::endpoint::MAX_ANSWER_BYTES;
use crate::measure::conversation::events::StreamEvent;
use crate::measure::conversation::response::EventStream;
use crate::measure::conversation::text_fields::{texts_in_event, usual_piece};

#[derive(Default)]
pub(super) struct JoinedText {
    /// It stops growing once it is longer than an answer may be.
    pub(super) text: String,
    pub(super) pieces: usize,
    /// The types and the field of the last piece.
    last_kind: String,
    /// Where the current message starts. A tool call or a final event ends a message.
    message_start: usize,
    has_message_ended: bool,
    /// Where the text of ADK's partial events starts. A later event repeats it.
    partial_from: Option<usize>,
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
        if text.is_empty() || self.text.len() > MAX_ANSWER_BYTES {
            return;
        }
        if std::mem::take(&mut self.has_message_ended) {
            self.message_start = self.text.len();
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
    }
}

/// The answer in a stream without `answerPath`.
#[derive(Default)]
pub(super) struct GuessedText {
    of_usual_fields: JoinedText,
    of_any_field: JoinedText,
}

impl GuessedText {
    pub(super) fn add(&mut self, event: &StreamEvent, stream: &EventStream) {
        if !event.is_hidden() && !event.is_remark() {
            if let Some(piece) = usual_piece(event) {
                self.of_usual_fields.add(event, &piece.path, &piece.text);
            }
            for field in texts_in_event(event) {
                if field.has_known_name() || !stream.has_known_format() {
                    self.of_any_field.add(event, &field.path, &field.text);
                }
            }
        }
        self.of_usual_fields.end_event(event);
        self.of_any_field.end_event(event);
    }

    pub(super) fn into_text(self, stream: &EventStream) -> String {
        // In an unknown format, one usual field alone can be a remark beside the answer.
        let enough = if stream.has_known_format() { 1 } else { 2 };
        if self.of_usual_fields.pieces >= enough { self.of_usual_fields.text } else { self.of_any_field.text }
    }
}

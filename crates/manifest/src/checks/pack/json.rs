//! Reads a `pack.json` as the runtime does, into a tree with positions.
//!
//! The YAML parser does not fit: it accepts comments and trailing commas, and refuses some JSON.

use std::collections::HashSet;

use serde::de::IgnoredAny;
use serde_json::Number;

use crate::syntax::{CheckRule, Content, Diagnostic, MapEntry, Node, Position, end_of};
use serin_base::characters::LookAlike;

/// Packs have about 10 levels. Reading and validating are recursive.
const MAX_DEPTH: usize = 64;

/// Reads a JSON text. Of duplicate keys, the last one counts.
///
/// # Errors
/// If it is not valid JSON, or is nested too deeply.
pub(super) fn parse(text: &str) -> Result<Node, Box<Diagnostic>> {
    // This needs no stack, however deep the text is.
    if let Err(error) = serde_json::from_str::<IgnoredAny>(text) {
        return Err(Box::new(syntax_error(text, &error)));
    }
    JsonReader { rest: text, at: Position::START }.value(0)
}

fn syntax_error(text: &str, error: &serde_json::Error) -> Diagnostic {
    // The parser counts lines by `\n`, and columns in bytes.
    let line_start: usize = text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
    let offset = text.floor_char_boundary((line_start + error.column().saturating_sub(1)).min(text.trim_end().len()));
    let (before, after) = text.split_at(offset);
    let why = error.to_string();
    let why = why.rsplit_once(" at line ").map_or(why.as_str(), |(why, _)| why);
    let hint = match after.chars().next() {
        _ if why.starts_with("control character") => Some("in a string, write a line break as \\n and a tab as \\t"),
        Some('\u{feff}') => Some("save the file as UTF-8 without a byte order mark"),
        Some('/' | '#') => Some("JSON has no comments"),
        Some('\'' | '\u{201c}' | '\u{201d}') => Some("use straight double quotes"),
        Some('}' | ']') if before.trim_end().ends_with(',') => Some("remove the comma after the last item"),
        _ => None,
    };
    let odd = after.chars().next().and_then(LookAlike::of).filter(|odd| odd.is_blank() && hint.is_none());
    let why = odd.map_or_else(|| why.to_owned(), |odd| format!("unexpected {odd}"));
    let found = Diagnostic::new(end_of(before), CheckRule::InvalidPack, "", format!("invalid JSON: {why}"));
    Diagnostic { hint: hint.map(str::to_owned).or_else(|| odd.map(LookAlike::hint)), ..found }
}

/// A cursor in valid JSON.
struct JsonReader<'a> {
    rest: &'a str,
    at: Position,
}

impl<'a> JsonReader<'a> {
    fn value(&mut self, depth: usize) -> Result<Node, Box<Diagnostic>> {
        self.skip_separators();
        let at = self.at;
        if depth > MAX_DEPTH {
            let message = format!("must be nested at most {MAX_DEPTH} levels deep");
            return Err(Box::new(Diagnostic::new(at, CheckRule::InvalidPack, "", message)));
        }
        let content = if self.skip('{') {
            let mut entries = Vec::new();
            while !self.skip('}') {
                let (key_at, key) = (self.at, self.string());
                entries.push(MapEntry { key, key_at, is_converted: false, value: self.value(depth + 1)? });
            }
            Content::Map(without_duplicates(entries))
        } else if self.skip('[') {
            let mut items = Vec::new();
            while !self.skip(']') {
                items.push(self.value(depth + 1)?);
            }
            Content::List(items)
        } else if self.rest.starts_with('"') {
            Content::String(self.string())
        } else {
            self.word()
        };
        Ok(Node { at, content })
    }

    fn string(&mut self) -> String {
        let mut is_escaped = true;
        let end = self.rest.bytes().position(|byte| {
            let is_end = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            is_end
        });
        let quoted = self.take(end.map_or(self.rest.len(), |end| end + 1));
        // The runtime accepts half of a surrogate pair.
        serde_json::from_str(quoted).unwrap_or_else(|_| quoted.trim_matches('"').to_owned())
    }

    fn word(&mut self) -> Content {
        match self.take(self.rest.find([',', ']', '}', ' ', '\t', '\r', '\n']).unwrap_or(self.rest.len())) {
            "null" => Content::Null,
            "true" => Content::Bool(true),
            "false" => Content::Bool(false),
            number => {
                let largest = || Number::from_f64(if number.starts_with('-') { f64::MIN } else { f64::MAX });
                number.parse().ok().or_else(largest).map_or(Content::Null, Content::Number)
            }
        }
    }

    /// Skips `bracket`, if it is next.
    fn skip(&mut self, bracket: char) -> bool {
        self.skip_separators();
        let is_next = self.rest.starts_with(bracket);
        self.take(is_next.into());
        is_next
    }

    fn skip_separators(&mut self) {
        self.take(self.rest.len() - self.rest.trim_start_matches([',', ':', ' ', '\t', '\r', '\n']).len());
    }

    fn take(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(bytes);
        let Position { line, column } = end_of(taken);
        self.at.column = if line == 1 { self.at.column.saturating_add(column - 1) } else { column };
        self.at.line = self.at.line.saturating_add(line - 1);
        self.rest = rest;
        taken
    }
}

fn without_duplicates(entries: Vec<MapEntry>) -> Vec<MapEntry> {
    let mut later = HashSet::new();
    let mut entries: Vec<MapEntry> = entries.into_iter().rev().filter(|it| later.insert(it.key.clone())).collect();
    entries.reverse();
    entries
}

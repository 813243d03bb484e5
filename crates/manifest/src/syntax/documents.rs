//! Splits a file into documents.
//!
//! The YAML parser does not do this, because it stops at the first broken document. The split is
//! exact: in YAML, a line that begins with `---` or `...` always ends a document, even inside a
//! string.

use std::collections::BTreeSet;

use serde::de::IgnoredAny;

use super::diagnostic::{CheckRule, Diagnostic};
use super::look_alikes::misplaced_character;
use super::source_text::{Position, end_of, lines_of};
use serin_base::encoding::decode;
use serin_base::ids::TreePath;

/// One document of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Document<'a> {
    /// The text, from the `---` line on.
    pub text: &'a str,
    /// The offset of `text` in the file, in bytes.
    pub(crate) start: usize,
    /// The number of lines in the file before this document.
    pub(crate) lines_before: u32,
    /// The number of characters before this document on its first line. Only JSON values can share
    /// a line.
    pub(crate) columns_before: u32,
}

impl Document<'_> {
    /// Turns a position in the document into a position in the file.
    pub(crate) fn position_in_file(&self, inner: Position) -> Position {
        let columns = if inner.line == 1 { self.columns_before } else { 0 };
        Position { line: inner.line.saturating_add(self.lines_before), column: inner.column.saturating_add(columns) }
    }
}

/// The documents of a file. As in kubectl, a JSON file may contain several values.
///
/// # Errors
/// If a JSON file is not valid JSON.
pub fn documents<'a>(path: &TreePath, text: &'a str) -> Result<Vec<Document<'a>>, Diagnostic> {
    let is_json = has_json_name(path) && text.trim_start().starts_with('{');
    if is_json { json_documents(text) } else { Ok(yaml_documents(text)) }
}

pub(crate) fn has_json_name(path: &TreePath) -> bool {
    path.as_str().to_ascii_lowercase().ends_with(".json")
}

/// The file with only the documents that have one of these `lines`, from 1. The lines of the others
/// become empty, so that all lines keep their numbers. `None`: the file cannot be read.
pub fn only_documents_at(path: &TreePath, file: &[u8], lines: &BTreeSet<u32>) -> Option<String> {
    let file = &*decode(file).ok()?;
    let documents = documents(path, file).ok()?;
    let starts = documents.iter().skip(1).map(|document| document.start).chain([file.len()]);
    let (mut text, mut start) = (String::with_capacity(file.len()), 0);
    for (document, end) in documents.iter().zip(starts) {
        let first = document.lines_before + 1;
        // An error at the end of a document is on the line after it.
        let is_kept = lines.range(first..first + end_of(document.text).line).next().is_some();
        let part = &file[start..end];
        if is_kept {
            text.push_str(part);
        } else {
            part.split_inclusive('\n').for_each(|line| text.push_str(without_content(line)));
        }
        start = end;
    }
    Some(text)
}

/// A line that ends the same document, and has nothing else.
fn without_content(line: &str) -> &str {
    match line {
        _ if !line.ends_with('\n') => "",
        _ if is_marker(line, "---") => "---\n",
        _ if is_marker(line, "...") => "...\n",
        _ => "\n",
    }
}

fn json_documents(text: &str) -> Result<Vec<Document<'_>>, Diagnostic> {
    let mut documents = Vec::new();
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let mut start = 0;
    let (mut lines_before, mut columns_before) = (0, 0);
    while let Some(value) = values.next() {
        if let Err(error) = value {
            let cause = error.to_string();
            let cause = cause.split(" at line ").next().unwrap_or_default();
            let position = json_error_position(&error, text);
            let found = misplaced_character(text, position);
            let found = found.unwrap_or_else(|| Diagnostic::new(position, CheckRule::Syntax, "", cause));
            return Err(Diagnostic { message: format!("invalid JSON: {}", found.message), ..found });
        }
        let piece = &text[start..values.byte_offset()];
        documents.push(Document { text: piece, start, lines_before, columns_before });
        let end = end_of(piece);
        columns_before = end.column - 1 + if end.line == 1 { columns_before } else { 0 };
        lines_before += end.line - 1;
        start = values.byte_offset();
    }
    Ok(documents)
}

/// `serde_json` ends lines only at line feeds, and counts columns in bytes.
fn json_error_position(error: &serde_json::Error, text: &str) -> Position {
    let lines_before: usize = text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
    let offset = (lines_before + error.column().saturating_sub(1)).min(text.len());
    end_of(&text[..text.floor_char_boundary(offset)])
}

/// Comments and directives before the first `---` belong to its document.
fn yaml_documents(text: &str) -> Vec<Document<'_>> {
    let mut documents = Vec::new();
    let mut open = OpenDocument::default();
    let mut offset = 0;
    for (number, line) in (0_u32..).zip(lines_of(text)) {
        if is_marker(line, "---") {
            if open.has_content {
                open.close(text, offset, &mut documents);
                open = OpenDocument { start: offset, lines_before: number, has_content: false };
            }
            open.has_content = true;
        } else if is_marker(line, "...") {
            if open.has_content {
                open.close(text, offset, &mut documents);
            }
            open = OpenDocument { start: offset + line.len(), lines_before: number + 1, has_content: false };
        } else if !open.has_content {
            let first = line.trim_start().chars().next();
            open.has_content = first.is_some_and(|c| c != '#') && !line.starts_with('%');
        }
        offset += line.len();
    }
    if open.has_content {
        open.close(text, text.len(), &mut documents);
    }
    documents
}

/// A document whose end is not found yet.
#[derive(Default)]
struct OpenDocument {
    start: usize,
    lines_before: u32,
    has_content: bool,
}

impl OpenDocument {
    fn close<'a>(&self, text: &'a str, end: usize, documents: &mut Vec<Document<'a>>) {
        let Self { start, lines_before, .. } = *self;
        documents.push(Document { text: &text[start..end], start, lines_before, columns_before: 0 });
    }
}

fn is_marker(line: &str, marker: &str) -> bool {
    line.strip_prefix(marker).is_some_and(|rest| rest.is_empty() || rest.starts_with([' ', '\t', '\r', '\n']))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(text: &str) -> Vec<(&str, u32)> {
        yaml_documents(text).into_iter().map(|document| (document.text, document.lines_before)).collect()
    }

    #[test]
    fn documents_end_at_their_markers() {
        assert_eq!(texts("a: 1\n"), [("a: 1\n", 0)]);
        assert_eq!(texts("a: 1\n---\nb: 2\n"), [("a: 1\n", 0), ("---\nb: 2\n", 1)]);
        assert_eq!(texts("a: 1\r\n--- # next\r\nb: 2"), [("a: 1\r\n", 0), ("--- # next\r\nb: 2", 1)]);
        assert_eq!(texts("---\n---\na: 1\n"), [("---\n", 0), ("---\na: 1\n", 1)]);
        assert_eq!(texts("a: 1\n...\nb: 2\n...\n"), [("a: 1\n", 0), ("b: 2\n", 2)]);
        assert_eq!(texts("a: |\n  ---\n  x\n"), [("a: |\n  ---\n  x\n", 0)]);
        assert_eq!(texts("---x: 1\n"), [("---x: 1\n", 0)]);
        assert_eq!(texts("a: 1\r---\rb: 2\r"), [("a: 1\r", 0), ("---\rb: 2\r", 1)]);
    }

    #[test]
    fn documents_are_removed_without_a_change_of_line_numbers() {
        let file = "# c\na: 1\n---\nb: |+\n  x\n--- # next\nc: 3\nd: 4\n...\ne: 5\n";
        let only = |path: &str, file: &str, lines: &[u32]| {
            let lines = lines.iter().copied().collect();
            only_documents_at(&TreePath::new(path), file.as_bytes(), &lines).unwrap()
        };
        assert_eq!(only("a.yaml", file, &[2]), "# c\na: 1\n---\n\n\n---\n\n\n...\n\n");
        assert_eq!(only("a.yaml", file, &[4]), "\n\n---\nb: |+\n  x\n---\n\n\n...\n\n");
        assert_eq!(only("a.yaml", file, &[8, 10]), "\n\n---\n\n\n--- # next\nc: 3\nd: 4\n...\ne: 5\n");
        assert_eq!(only("a.json", "{\"a\": 1}\n{\"b\": 2}\n", &[2]), "\n{\"b\": 2}\n");
    }

    #[test]
    fn a_document_begins_with_the_comments_and_directives_before_it() {
        assert_eq!(texts("# c\n%YAML 1.2\n\n---\na: 1\n"), [("# c\n%YAML 1.2\n\n---\na: 1\n", 0)]);
        assert_eq!(texts(""), []);
        assert_eq!(texts("# only\n\n"), []);
    }
}

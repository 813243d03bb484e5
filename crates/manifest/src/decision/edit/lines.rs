//! Lines and splices of a text. All positions are offsets in bytes.

use std::ops::Range;

/// A replacement of a part of the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Splice {
    /// The start of the old text.
    pub(super) start: usize,
    /// The end of the old text. Equal to `start` for an insertion.
    pub(super) end: usize,
    /// The new text.
    pub(super) text: String,
}

/// Sorts splices by position. Those at the same position keep their order.
pub(super) fn sort(splices: &mut [Splice]) {
    splices.sort_by_key(|splice| (splice.start, splice.end));
}

/// A part of the text with the splices in it, which are sorted and do not overlap.
pub(super) fn splice(text: &str, part: Range<usize>, splices: &[Splice]) -> String {
    let mut result = String::with_capacity(part.len() + 256);
    let mut done = part.start;
    for splice in splices {
        result.push_str(&text[done..splice.start]);
        result.push_str(&splice.text);
        done = splice.end;
    }
    result.push_str(&text[done..part.end]);
    result
}

/// Adds whole lines at the start of a line, or at the end of the text.
pub(super) fn insert_lines(text: &str, at: usize, lines: &str) -> Splice {
    let newline = newline_at(text, at);
    let lines = lines.strip_suffix('\n').map_or(lines, |lines| lines.strip_suffix('\r').unwrap_or(lines));
    let needs_newline = at == text.len() && !text.ends_with('\n');
    let text = if needs_newline { format!("{newline}{lines}") } else { format!("{lines}{newline}") };
    Splice { start: at, end: at, text }
}

/// The start of the line of `at`.
pub(super) fn line_start(text: &str, at: usize) -> usize {
    text[..at].rfind('\n').map_or(0, |newline| newline + 1)
}

/// The end of the line of `at`, with its line break.
pub(super) fn line_end(text: &str, at: usize) -> usize {
    text[at..].find('\n').map_or(text.len(), |newline| at + newline + 1)
}

/// The number of the line of `at`, from 1.
pub(super) fn line_number(text: &str, at: usize) -> u64 {
    1 + text.as_bytes()[..at.min(text.len())].iter().filter(|byte| **byte == b'\n').count() as u64
}

/// The line break before `at`, or the next one. Files may mix them.
pub(super) fn newline_at(text: &str, at: usize) -> &'static str {
    let newline = text[..at].rfind('\n').or_else(|| text.find('\n'));
    if newline.is_some_and(|newline| text[..newline].ends_with('\r')) { "\r\n" } else { "\n" }
}

/// The spaces and tabs at the start of the line of `at`.
pub(super) fn indentation(text: &str, at: usize) -> &str {
    let line = &text[line_start(text, at)..at];
    &line[..line.len() - line.trim_start_matches([' ', '\t']).len()]
}

/// Whether there are only spaces and tabs before `at` in its line.
pub(super) fn is_first_in_line(text: &str, at: usize) -> bool {
    text[line_start(text, at)..at].chars().all(|c| c == ' ' || c == '\t')
}

/// The number of characters before `at` in its line.
pub(super) fn column(text: &str, at: usize) -> usize {
    text[line_start(text, at)..at].chars().count()
}

/// The end of the comment lines from `at`, the start of a line, that are indented further than
/// `column`.
pub(super) fn end_of_deeper_comments(text: &str, mut at: usize, column: usize) -> usize {
    while let Some(indent) = text[at..].find(|c| c != ' ')
        && indent > column
        && text[at + indent..].starts_with('#')
    {
        at = line_end(text, at);
    }
    at
}

/// The start of the line of `at`, or of the comment lines right above it with the same indentation.
/// They begin after `limit`.
pub(super) fn start_of_comments(text: &str, at: usize, limit: usize) -> usize {
    let (mut start, indent) = (line_start(text, at), indentation(text, at));
    while let Some(before) = text[limit..start].strip_suffix('\n') {
        let previous = line_start(text, limit + before.len()).max(limit);
        if !text[previous..].strip_prefix(indent).is_some_and(|line| line.starts_with('#')) {
            break;
        }
        start = previous;
    }
    start
}

/// Skips white space and line breaks.
pub(super) fn skip_white(text: &str, at: usize) -> usize {
    text.len() - text[at..].trim_start().len()
}

/// Skips white space, line breaks and comments from `at` up to `limit`.
pub(super) fn skip_blank(text: &str, mut at: usize, limit: usize) -> usize {
    let bytes = text.as_bytes();
    while at < limit {
        match bytes[at] {
            b' ' | b'\t' | b'\r' | b'\n' => at += 1,
            b'#' => at = line_end(text, at).min(limit),
            _ => break,
        }
    }
    at
}

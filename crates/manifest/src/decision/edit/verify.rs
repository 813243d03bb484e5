//! Checks an edited file: only the intended data and lines may have changed.

use serde_json::Value;

use super::lines::{self, Splice};
use super::read;
use crate::{Diagnostic, ParseBudget, documents as split};
use serin_base::ids::TreePath;

/// Checks that the document `index` of `edited` has the intended data, and that the others have not
/// changed.
pub(super) fn documents(
    file: &TreePath,
    old: &str,
    edited: &str,
    index: usize,
    intended: &Value,
) -> Result<(), String> {
    let invalid = |error: Diagnostic| format!("the edit would make the file invalid: {}", error.message);
    let would_change = |what: &str| Err(format!("the edit would also change {what}"));
    let (before, after) = (split(file, old).map_err(invalid)?, split(file, edited).map_err(invalid)?);
    if before.len() != after.len() {
        return would_change("the number of documents");
    }
    let mut others = before.iter().zip(&after).enumerate().filter(|(i, _)| *i != index);
    if others.any(|(_, (before, after))| before.text != after.text) {
        return would_change("another document");
    }
    let Some(document) = after.get(index) else { return would_change("the number of documents") };
    let found = read(*document, &mut ParseBudget::of_file(edited)).map_err(invalid)?;
    first_difference(&found, intended, "").map_or(Ok(()), |field| would_change(&field))
}

/// Checks that all lines without a splice are unchanged and in order.
pub(super) fn other_lines(old: &str, new: &str, splices: &[Splice]) -> Result<(), String> {
    let mut rest = new;
    let mut at = 0;
    while at < old.len() {
        let end = lines::line_end(old, at);
        let is_touched =
            splices.iter().any(|s| s.start < end && s.end > at || s.start == s.end && at < s.start && s.start < end);
        if !is_touched {
            let line = &old[at..end];
            // The last line may get a line break, if lines are added after it.
            let Some(found) = find_line(rest, line.trim_end_matches(['\r', '\n'])) else {
                let number = lines::line_number(old, at);
                return Err(format!("the edit would also change line {number}"));
            };
            rest = &rest[found..];
        }
        at = end;
    }
    Ok(())
}

/// The end of the first line of `text` that equals `line`.
fn find_line(text: &str, line: &str) -> Option<usize> {
    let mut at = 0;
    while at < text.len() {
        let end = lines::line_end(text, at);
        if text[at..end].trim_end_matches(['\r', '\n']) == line {
            return Some(end);
        }
        at = end;
    }
    None
}

/// The path of the first field that differs.
fn first_difference(found: &Value, intended: &Value, path: &str) -> Option<String> {
    match (found, intended) {
        _ if found == intended => None,
        (Value::Object(a), Value::Object(b)) => a.keys().chain(b.keys()).find_map(|key| {
            let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
            match (a.get(key), b.get(key)) {
                (Some(a), Some(b)) => first_difference(a, b, &path),
                _ => Some(path),
            }
        }),
        (Value::Array(a), Value::Array(b)) if a.len() == b.len() => {
            a.iter().zip(b).enumerate().find_map(|(i, (a, b))| first_difference(a, b, &format!("{path}[{i}]")))
        }
        _ => Some(path.to_owned()),
    }
}

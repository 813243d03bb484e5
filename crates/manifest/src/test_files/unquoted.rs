//! Finds values without quotes that promptfoo reads as other texts than they look like.

use std::sync::LazyLock;

use regex::Regex;

use crate::syntax::{
    CheckRule, Content, Diagnostic, Lines, MAX_DIAGNOSTICS, Node, Position, QUOTE_IT, path_part, word_at,
};

/// A timestamp of YAML, or a number that begins with a zero.
static NO_STRING: LazyLock<Regex> = LazyLock::new(|| {
    let time = r"([Tt]|[ \t]+)\d\d?:\d\d:\d\d(\.\d*)?([ \t]*(Z|[-+]\d\d?(:\d\d)?))?";
    Regex::new(&format!(r"^(\d{{4}}-\d\d-\d\d|\d{{4}}-\d\d?-\d\d?{time}|0\d+)$")).expect("a valid pattern")
});

/// The fields whose values reach no message and no assertion of promptfoo.
const UNUSED: [&str; 5] = ["turns", "metadata", "providers", "targets", "provider"];

/// Checks the variables and the values of assertions in `file`, which was parsed to `root`.
pub(super) fn check(root: &Node, file: &str) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    walk(root, &Lines::new(file), "", false, &mut found);
    found
}

fn walk(node: &Node, lines: &Lines<'_>, path: &str, is_used: bool, found: &mut Vec<Diagnostic>) {
    match &node.content {
        Content::Map(entries) => {
            for entry in entries.iter().filter(|entry| is_used || !UNUSED.contains(&entry.key.as_str())) {
                let path = format!("{path}{}", path_part(&entry.key, path.is_empty()));
                walk(&entry.value, lines, &path, is_used || ["vars", "value"].contains(&entry.key.as_str()), found);
            }
        }
        Content::List(items) => {
            items.iter().enumerate().for_each(|(i, item)| walk(item, lines, &format!("{path}[{i}]"), is_used, found));
        }
        _ if !is_used || found.len() >= MAX_DIAGNOSTICS => {}
        _ if is_binary(lines, node.at) => {
            let message = "promptfoo reads `!!binary` as an object";
            found.push(Diagnostic::new(node.at, CheckRule::InvalidField, path, message).hint("write the text itself"));
        }
        content if is_misread(content, word_at(lines, node.at)) => {
            let message = "without quotes, promptfoo reads this as another text";
            found.push(Diagnostic::new(node.at, CheckRule::InvalidField, path, message).hint(QUOTE_IT));
        }
        Content::Null | Content::Bool(_) | Content::Number(_) | Content::String(_) => {}
    }
}

/// Whether the value at this position has the tag `!!binary`.
fn is_binary(lines: &Lines<'_>, at: Position) -> bool {
    const TAG: &str = "!!binary";
    let before = at.column.saturating_sub(TAG.len() as u32 + 1);
    [at.column, before].into_iter().any(|column| word_at(lines, Position { column, ..at }) == TAG)
}

/// `word` is the start of the value in the file. Empty: unknown.
fn is_misread(content: &Content, word: &str) -> bool {
    match content {
        _ if word.is_empty() => false,
        Content::String(text) => text.starts_with(word) && NO_STRING.is_match(text),
        // Outside of this range, JavaScript rounds or writes an exponent.
        Content::Number(number) => word.parse::<f64>().ok().is_none_or(|written| {
            number.as_f64() != Some(written) || written.to_bits() != 0 && !(1e-5..9e15).contains(&written.abs())
        }),
        Content::Null | Content::Bool(_) | Content::List(_) | Content::Map(_) => false,
    }
}

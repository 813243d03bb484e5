//! Explains why a document cannot be parsed.

use std::sync::LazyLock;

use regex::Regex;
use serde_saphyr::budget::BudgetBreach;

use super::diagnostic::{CheckRule, Diagnostic, QUOTE_IT};
use super::documents::Document;
use super::look_alikes::misplaced_character;
use super::node::quote;
use super::parse::{MAX_DEPTH, MAX_VALUES};
use super::source_text::{Lines, Position, lines_of};

/// The diagnostic for a document that is not valid YAML, or exceeds the budget.
pub(crate) fn syntax_error(document: Document<'_>, error: &serde_saphyr::Error) -> Diagnostic {
    use serde_saphyr::Error as E;
    let mut error = error.without_snippet();
    while let E::AliasError { error: inner, .. } = error {
        error = inner;
    }
    let (line, column) = error.location().map_or((1, 1), |location| (location.line(), location.column()));
    let narrow = |n: u64| u32::try_from(n).unwrap_or(u32::MAX).max(1);
    let at = Position { line: narrow(line), column: narrow(column) };
    let source = Lines::new(document.text).line(at.line).unwrap_or_default();
    let cause = error.to_string();
    let cause = cause.split(" at line ").next().unwrap_or_default();
    let found = merge_conflict(document.text).or_else(|| {
        let is_unclosed = cause.contains("flow mapping") || cause.contains("flow sequence");
        let (bracket, opened_at) = open_bracket(document.text, at).filter(|_| is_unclosed)?;
        // On the same line, it is more likely that a comma is missing.
        (opened_at.line < at.line).then(|| (opened_at, format!("invalid YAML: unclosed bracket '{bracket}'")))
    });
    if let Some((at, message)) = found {
        return Diagnostic::new(document.position_in_file(at), CheckRule::Syntax, "", message);
    }
    let (message, hint) = match error {
        E::Budget { breach: BudgetBreach::Depth { .. }, .. } => (format!("more than {MAX_DEPTH} levels deep"), None),
        _ if cause == "recursion limit exceeded" => (format!("more than {MAX_DEPTH} levels deep"), None),
        E::Budget { .. } if !document.text.contains('*') => {
            (format!("the file has more than {MAX_VALUES} values"), Some("split the file"))
        }
        E::Budget { .. }
        | E::AliasReplayLimitExceeded { .. }
        | E::AliasExpansionLimitExceeded { .. }
        | E::AliasReplayStackDepthExceeded { .. }
        | E::AliasReplayCounterOverflow { .. } => {
            ("too large with all aliases expanded".to_owned(), Some("split the file, or use fewer aliases"))
        }
        E::UnknownAnchor { .. } => {
            ("undefined alias".to_owned(), Some("an anchor is valid only in its own document, until the next `---`"))
        }
        E::RecursiveReferencesRequireWeakTypes { .. } => ("the alias is part of its own anchor".to_owned(), None),
        E::NonFiniteFloat { value, .. } => (format!("invalid number {}", quote(value)), Some(QUOTE_IT)),
        _ if cause.contains("expected a string key") && !has_template(source) => {
            ("a key must be a string".to_owned(), None)
        }
        _ if source.chars().take_while(|c| c.is_whitespace()).any(|c| c == '\t') => {
            ("YAML cannot be indented with tabs".to_owned(), Some("use spaces"))
        }
        _ if source.contains('\0') => (
            "the file has zero bytes, as UTF-16 without a byte order mark does".to_owned(),
            Some("save the file as UTF-8"),
        ),
        _ if source.starts_with("```") => {
            ("invalid YAML: a code fence of Markdown".to_owned(), Some("remove the lines with ```"))
        }
        _ if has_template(source) => (
            "invalid YAML: templates are not supported".to_owned(),
            Some("commit rendered manifests; if a string contains {{, write the string in quotes"),
        ),
        _ => match misplaced_character(document.text, at) {
            Some(found) => {
                let message = format!("invalid YAML: {}", found.message);
                return Diagnostic { position: document.position_in_file(found.position), message, ..found };
            }
            None => (format!("invalid YAML: {cause}"), None),
        },
    };
    let diagnostic = Diagnostic::new(document.position_in_file(at), CheckRule::Syntax, "", message);
    match hint {
        Some(hint) => diagnostic.hint(hint),
        None => diagnostic,
    }
}

/// Whether a line has a template outside of quotes and comments.
fn has_template(line: &str) -> bool {
    static QUOTED_OR_COMMENT: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r#""[^"]*"|'[^']*'|(^|\s)#.*"#).expect("the pattern is valid"));
    QUOTED_OR_COMMENT.replace_all(line, "").contains("{{")
}

/// The first marker of a merge conflict.
fn merge_conflict(text: &str) -> Option<(Position, String)> {
    let line = lines_of(text).position(|line| line.starts_with("<<<<<<< "))?;
    let at = Position { line: u32::try_from(line + 1).unwrap_or(u32::MAX), column: 1 };
    Some((at, "unresolved merge conflict".to_owned()))
}

/// The innermost `{` or `[` that is still open at `end`.
fn open_bracket(text: &str, end: Position) -> Option<(char, Position)> {
    let (mut open, mut quote) = (Vec::new(), None);
    for (line, number) in lines_of(text).zip(1..=end.line) {
        // The last character that is not a space. In a flow list or map, all brackets count.
        let mut before = ':';
        let mut is_after_space = true;
        for (c, column) in line.chars().zip(1..) {
            let at = Position { line: number, column };
            if at >= end || quote.is_none() && is_after_space && c == '#' {
                break;
            }
            match (quote, c) {
                (Some(end), _) => quote = Some(end).filter(|end| *end != c),
                (None, '"' | '\'') if matches!(before, ':' | '-' | ',' | '{' | '[') => quote = Some(c),
                (None, '{' | '[') if !open.is_empty() || matches!(before, ':' | '-') => open.push((c, at)),
                (None, '}' | ']') => drop(open.pop()),
                _ => {}
            }
            is_after_space = c.is_whitespace();
            before = if is_after_space { before } else { c };
        }
    }
    open.pop()
}

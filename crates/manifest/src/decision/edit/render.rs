//! Writes values in the style of their file. Line breaks are `\n`.

use serde_json::{Map, Value};

use super::lines;
use super::literal::{indented, literal};
use super::scalar::{Quotes, render_double_quoted, render_scalar};
use super::syntax::{SyntaxKind, SyntaxNode};
use serin_base::ids::TreePath;

/// The text of a new document in `file`.
pub(super) fn document(object: &Value, file: &TreePath) -> String {
    let is_json = file.as_str().ends_with(".json");
    let style = Style { indent: "  ".to_owned(), list_indent: 2, is_json, is_compact: false };
    if is_json { style.spread(object, "") } else { style.block(object, 0).join("\n") }
}

/// The style of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Style {
    /// The indentation of one level.
    pub(super) indent: String,
    /// The indentation of the dashes of a list below its key.
    pub(super) list_indent: usize,
    /// Whether the file is JSON.
    pub(super) is_json: bool,
    /// Whether there are no spaces after colons and commas.
    pub(super) is_compact: bool,
}

impl Style {
    /// The style of the document with the node `root`.
    pub(super) fn of(text: &str, root: &SyntaxNode) -> Self {
        // A JSON patch is a list of maps.
        let first = match &root.kind {
            SyntaxKind::List { is_flow: true, items } => items.first().map_or(root, |item| &item.value),
            _ => root,
        };
        let is_json = match &first.kind {
            SyntaxKind::Map { is_flow: true, entries } => {
                entries.first().is_some_and(|entry| text[entry.start..].starts_with('"'))
            }
            _ => false,
        };
        let mut hints = StyleHints::default();
        hints.find(text, root);
        Self {
            indent: hints.indent.unwrap_or_else(|| "  ".to_owned()),
            list_indent: hints.list_indent.unwrap_or(2),
            is_json,
            is_compact: is_json && hints.is_compact.unwrap_or(false),
        }
    }

    /// The separator of elements on one line.
    pub(super) fn comma(&self) -> &'static str {
        if self.is_compact { "," } else { ", " }
    }

    /// The lines of `key: value` in block style. All but the first are indented by `column` or
    /// more.
    pub(super) fn block_entry(&self, key: &str, value: &Value, column: usize) -> Vec<String> {
        let key = self.key(key);
        match value {
            Value::Object(map) if !map.is_empty() => {
                let column = column + self.indent.len();
                let mut lines = vec![format!("{key}:")];
                lines.extend(indent_first(self.block(value, column), column));
                lines
            }
            Value::Array(items) if !items.is_empty() => {
                let column = column + self.list_indent;
                let mut lines = vec![format!("{key}:")];
                lines.extend(indent_first(self.block(value, column), column));
                lines
            }
            _ => match value.as_str().and_then(literal) {
                Some((header, body)) => {
                    let first = format!("{key}: {header}");
                    std::iter::once(first).chain(indented(&body, column + self.indent.len())).collect()
                }
                None => vec![format!("{key}: {}", self.flow(value, false))],
            },
        }
    }

    /// The lines of a value in block style. All but the first are indented by `column` or more.
    pub(super) fn block(&self, value: &Value, column: usize) -> Vec<String> {
        match value {
            Value::Object(map) if !map.is_empty() => {
                let mut lines = Vec::new();
                for (key, value) in in_order(map) {
                    let entry = self.block_entry(key, value, column);
                    if lines.is_empty() { lines.extend(entry) } else { lines.extend(indent_first(entry, column)) }
                }
                lines
            }
            Value::Array(items) if !items.is_empty() => {
                let mut lines = Vec::new();
                for item in items {
                    let item = self.block_item(item, column);
                    if lines.is_empty() { lines.extend(item) } else { lines.extend(indent_first(item, column)) }
                }
                lines
            }
            _ => vec![self.flow(value, false)],
        }
    }

    /// The lines of a list item with its dash. All but the first are indented by `column` or more.
    pub(super) fn block_item(&self, value: &Value, column: usize) -> Vec<String> {
        let mut lines = self.block(value, column + 2);
        if let Some(first) = lines.first_mut() {
            first.insert_str(0, "- ");
        }
        lines
    }

    /// A value on one line. With `is_padded`, maps have spaces inside their braces: `{ a: 1 }`.
    pub(super) fn flow(&self, value: &Value, is_padded: bool) -> String {
        let pad = if is_padded { " " } else { "" };
        match value {
            Value::Object(map) if map.is_empty() => "{}".to_owned(),
            Value::Array(items) if items.is_empty() => "[]".to_owned(),
            Value::Object(map) => {
                let entries: Vec<String> =
                    in_order(map).map(|(key, value)| self.flow_entry(key, value, is_padded)).collect();
                format!("{{{pad}{}{pad}}}", entries.join(self.comma()))
            }
            Value::Array(items) => {
                let items: Vec<String> = items.iter().map(|item| self.flow(item, is_padded)).collect();
                format!("[{}]", items.join(self.comma()))
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => self.scalar(value, Quotes::Plain),
        }
    }

    /// `key: value` on one line.
    pub(super) fn flow_entry(&self, key: &str, value: &Value, is_padded: bool) -> String {
        let colon = if self.is_compact { ":" } else { ": " };
        format!("{}{colon}{}", self.key(key), self.flow(value, is_padded))
    }

    /// `"key": value` as pretty-printed JSON.
    pub(super) fn spread_entry(&self, key: &str, value: &Value, indent: &str) -> String {
        format!("{}: {}", self.key(key), self.spread(value, indent))
    }

    /// Pretty-printed JSON. `indent` is the indentation of its last line.
    pub(super) fn spread(&self, value: &Value, indent: &str) -> String {
        let deeper = format!("{indent}{}", self.indent);
        let spread = |open: char, parts: Vec<String>, close: char| {
            let parts = parts.join(&format!(",\n{deeper}"));
            format!("{open}\n{deeper}{parts}\n{indent}{close}")
        };
        match value {
            Value::Object(map) if !map.is_empty() => {
                let entries = in_order(map).map(|(key, value)| self.spread_entry(key, value, &deeper));
                spread('{', entries.collect(), '}')
            }
            Value::Array(items) if !items.is_empty() => {
                spread('[', items.iter().map(|item| self.spread(item, &deeper)).collect(), ']')
            }
            _ => self.flow(value, false),
        }
    }

    /// A scalar with `quotes`, if they allow its characters.
    pub(super) fn scalar(&self, value: &Value, quotes: Quotes) -> String {
        render_scalar(value, if self.is_json { Quotes::Double } else { quotes })
    }

    fn key(&self, key: &str) -> String {
        if self.is_json { render_double_quoted(key) } else { render_scalar(&key.into(), Quotes::Plain) }
    }
}

/// The entries of a map: the name first, the others in alphabetical order.
fn in_order(map: &Map<String, Value>) -> impl Iterator<Item = (&String, &Value)> {
    let name = map.get_key_value("name");
    let mut others: Vec<_> = map.iter().filter(|(key, _)| *key != "name").collect();
    others.sort_by_key(|(key, _)| *key);
    name.into_iter().chain(others)
}

/// Indents the first line. The others are indented already.
pub(super) fn indent_first(mut lines: Vec<String>, column: usize) -> Vec<String> {
    if let Some(first) = lines.first_mut() {
        first.insert_str(0, &" ".repeat(column));
    }
    lines
}

/// The style of a document, each part taken from the first place that shows it.
#[derive(Default)]
struct StyleHints {
    indent: Option<String>,
    list_indent: Option<usize>,
    is_compact: Option<bool>,
}

impl StyleHints {
    fn find(&mut self, text: &str, node: &SyntaxNode) {
        if self.indent.is_some() && self.list_indent.is_some() {
            return;
        }
        match &node.kind {
            SyntaxKind::Scalar | SyntaxKind::Alias | SyntaxKind::Tagged => {}
            SyntaxKind::Map { is_flow, entries } => {
                if *is_flow && self.indent.is_none() {
                    self.indent = flow_indent(text, node);
                }
                for entry in entries {
                    if *is_flow {
                        self.is_compact
                            .get_or_insert(entry.value.start == entry.colon && entry.value.end > entry.colon);
                    }
                    let column = lines::column(text, entry.start);
                    let child = lines::column(text, entry.value.start);
                    let is_below = lines::is_first_in_line(text, entry.value.start) && child >= column;
                    match &entry.value.kind {
                        SyntaxKind::Map { is_flow: false, .. } if is_below && child > column => {
                            self.indent.get_or_insert_with(|| " ".repeat(child - column));
                        }
                        SyntaxKind::List { is_flow: false, .. } if is_below => {
                            self.list_indent.get_or_insert(child - column);
                        }
                        SyntaxKind::Scalar
                        | SyntaxKind::Alias
                        | SyntaxKind::Tagged
                        | SyntaxKind::Map { .. }
                        | SyntaxKind::List { .. } => {}
                    }
                    self.find(text, &entry.value);
                }
            }
            SyntaxKind::List { items, .. } => items.iter().for_each(|item| self.find(text, &item.value)),
        }
    }
}

/// The indentation of the first entry in a flow map over several lines.
fn flow_indent(text: &str, node: &SyntaxNode) -> Option<String> {
    let SyntaxKind::Map { entries, .. } = &node.kind else { return None };
    let first = entries.first().filter(|entry| lines::is_first_in_line(text, entry.start))?;
    let inner = lines::indentation(text, first.start);
    let outer = lines::indentation(text, node.start);
    inner.strip_prefix(outer).filter(|step| !step.is_empty()).map(str::to_owned)
}

//! Reads one document as kubectl does, into a tree with positions.
//!
//! kubectl reads YAML 1.1 booleans and octal numbers. Duplicate keys are an error here; kubectl
//! silently takes the last.

use std::cell::Cell;
use std::collections::HashMap;
use std::rc::Rc;

use serde_json::Number;
use serde_saphyr::budget::BudgetReport;
use serde_saphyr::options::DuplicateKeyPolicy;
use serde_saphyr::{Spanned, budget, options};

use super::diagnostic::{CheckRule, Diagnostic, DiagnosticSeverity, MAX_DIAGNOSTICS, QUOTE_IT};
use super::documents::{Document, documents};
use super::look_alikes::OddWords;
use super::node::{Content, Node, Tree, from_spanned, number_from_float, path_part};
use super::source_text::{Lines, Position};
use super::syntax_error::syntax_error;
use crate::rules::DEFAULT_MAX_FILE_BYTES;
use serin_base::ids::TreePath;

/// The number of values in one file, with all aliases expanded. A file of the default size fits, at
/// two bytes a value.
pub(crate) const MAX_VALUES: usize = 2_000_000;

/// The number of values that aliases may expand to. Real manifests stay far below it.
const MAX_ALIAS_VALUES: usize = 100_000;

/// How much larger than its file the text of all values may be, with all aliases expanded.
const MAX_EXPANSION: usize = 4;

/// Manifests have 10 to 15 levels. The parser is recursive and takes about 45 KB of stack for each
/// level in a debug build, and a worker thread has 2 MiB.
pub(crate) const MAX_DEPTH: usize = 32;

/// What may still be read from one file. All documents share it, so that many documents cannot take
/// more than one.
#[derive(Clone, Copy, Debug)]
pub struct ParseBudget {
    values: usize,
    text_bytes: usize,
}

impl ParseBudget {
    /// The budget of a file with the contents `text`.
    pub fn of_file(text: &str) -> Self {
        let text_bytes = text.len().max(DEFAULT_MAX_FILE_BYTES).saturating_mul(MAX_EXPANSION);
        Self { values: MAX_VALUES, text_bytes }
    }

    /// How long it took to come from this budget to `left`, measured in values. Copying this many
    /// bytes takes at most as long as reading a value.
    pub(crate) fn cost_until(self, left: Self) -> usize {
        const BYTES: usize = 64;
        self.values.saturating_sub(left.values) + self.text_bytes.saturating_sub(left.text_bytes) / BYTES
    }
}

/// Reads one document. Positions are those in the file.
///
/// # Errors
/// If it is not valid YAML, or exceeds the budget.
pub fn parse_document(document: Document<'_>, budget: &mut ParseBudget) -> Result<Node, Diagnostic> {
    let options = options! {
        legacy_octal_numbers: true,
        // Reads the keys `yes` and `on` as booleans, as kubectl does.
        no_schema: true,
        with_snippet: false,
        emit_comments: false,
        // `check_keys` reports all of them.
        duplicate_keys: DuplicateKeyPolicy::PassThrough,
        alias_limits: serde_saphyr::alias_limits! { max_total_replayed_events: MAX_ALIAS_VALUES },
        budget: budget! {
            max_reader_input_bytes: None,
            max_depth: MAX_DEPTH,
            max_events: budget.values.saturating_mul(2),
            max_nodes: budget.values,
            max_total_scalar_bytes: budget.text_bytes,
            max_total_comment_bytes: budget.text_bytes,
            // Charts render the same anchors over and over. The limits above are enough.
            enforce_alias_anchor_ratio: false,
        },
    };
    let spent = Rc::new(Cell::new((0, 0)));
    let report = Rc::clone(&spent);
    let options =
        options.with_budget_report(move |spent: BudgetReport| report.set((spent.nodes, spent.total_scalar_bytes)));
    let tree = serde_saphyr::from_str_with_options::<Spanned<Tree>>(document.text, options);
    let (values, bytes) = spent.get();
    budget.values = budget.values.saturating_sub(values);
    budget.text_bytes = budget.text_bytes.saturating_sub(bytes);
    let mut node = from_spanned(tree.map_err(|error| syntax_error(document, &error))?);
    correct_scalars(&mut node, &Lines::new(document.text));
    if (document.lines_before, document.columns_before) != (0, 0) {
        move_to_file(&mut node, document);
    }
    Ok(node)
}

/// Reads a file with one document, such as the settings file. All scalars are strings, exactly as
/// they are written: `1.10` is not the number 1.1.
///
/// # Errors
/// If it is not valid YAML, or has several documents or duplicate keys.
pub fn parse_strings(file: &str) -> Result<Node, Vec<Diagnostic>> {
    parse_file(file, |_, _| true)
}

/// Reads a file of a tool with YAML 1.2, where `yes` and `007` are not what kubectl makes of them.
///
/// # Errors
/// As [`parse_strings`].
pub(crate) fn parse_yaml_1_2(file: &str) -> Result<Node, Vec<Diagnostic>> {
    parse_file(file, |content, word| match content {
        Content::Bool(_) => ["y", "n", "yes", "no", "on", "off"].contains(&word.to_lowercase().as_str()),
        _ => word.starts_with('0') && word.bytes().all(|byte| byte.is_ascii_digit()) && word != "0",
    })
}

/// Whether a boolean or a number, which is written as this word, is a string.
type IsString = fn(&Content, &str) -> bool;

fn parse_file(file: &str, is_string: IsString) -> Result<Node, Vec<Diagnostic>> {
    let document = match documents(&TreePath::new(""), file).map_err(|error| vec![error])?[..] {
        [] => return Ok(Node { at: Position::START, content: Content::Map(Vec::new()) }),
        [document] => document,
        [_, second, ..] => {
            let at = second.position_in_file(Position::START);
            return Err(vec![Diagnostic::new(at, CheckRule::Syntax, "", "the file must have only one document")]);
        }
    };
    let mut node = parse_document(document, &mut ParseBudget::of_file(file)).map_err(|error| vec![error])?;
    let mut errors = check_keys(&node);
    errors.retain(|found| found.severity == DiagnosticSeverity::Error);
    errors.extend(OddWords::of(&node).invalid_keys());
    if !errors.is_empty() {
        return Err(errors);
    }
    restore_strings(&mut node, &Lines::new(file), is_string);
    Ok(node)
}

fn restore_strings(node: &mut Node, lines: &Lines<'_>, is_string: IsString) {
    match &mut node.content {
        Content::List(items) => items.iter_mut().for_each(|item| restore_strings(item, lines, is_string)),
        Content::Map(entries) => {
            entries.iter_mut().for_each(|entry| restore_strings(&mut entry.value, lines, is_string));
        }
        Content::Bool(_) | Content::Number(_) => {
            let word = word_at(lines, node.at);
            if is_string(&node.content, word) {
                node.content = Content::String(word.to_owned());
            }
        }
        Content::Null | Content::String(_) => {}
    }
}

/// Finds duplicate keys, and warns of keys that YAML reads as booleans.
pub fn check_keys(node: &Node) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    walk_keys(node, &mut Vec::new(), &mut found);
    found
}

fn walk_keys(node: &Node, path: &mut Vec<String>, found: &mut Vec<Diagnostic>) {
    match &node.content {
        Content::Map(entries) => {
            let mut first_lines = HashMap::with_capacity(entries.len());
            for entry in entries {
                path.push(path_part(&entry.key, path.is_empty()));
                let first_line = first_lines.insert(entry.key.as_str(), entry.key_at.line);
                // Each diagnostic has its whole path, so their number is limited.
                if found.len() < MAX_DIAGNOSTICS {
                    if let Some(first_line) = first_line {
                        found.push(duplicate_key(&entry.key, entry.key_at, path.concat(), first_line));
                    } else if entry.is_converted && entry.key.parse::<bool>().is_ok() {
                        let message = format!("YAML reads this key as the boolean {}", entry.key);
                        let warning = Diagnostic::new(entry.key_at, CheckRule::Suspicious, path.concat(), message);
                        found.push(warning.hint(QUOTE_IT));
                    }
                }
                walk_keys(&entry.value, path, found);
                path.pop();
            }
        }
        Content::List(items) => {
            for (i, item) in items.iter().enumerate() {
                path.push(format!("[{i}]"));
                walk_keys(item, path, found);
                path.pop();
            }
        }
        Content::Null | Content::Bool(_) | Content::Number(_) | Content::String(_) => {}
    }
}

pub(crate) fn duplicate_key(key: &str, at: Position, field: String, first_line: u32) -> Diagnostic {
    let message = format!("duplicate key `{}`, first set on line {first_line}", path_part(key, true));
    let hint = if field == "apiVersion" { "add `---` before each new object" } else { "remove one of them" };
    Diagnostic::new(at, CheckRule::Syntax, field, message).hint(hint)
}

/// Corrects scalars that the parser reads differently from kubectl: `tRue` is a string, and `089`
/// is a number.
fn correct_scalars(node: &mut Node, lines: &Lines<'_>) {
    match &mut node.content {
        Content::List(items) => items.iter_mut().for_each(|item| correct_scalars(item, lines)),
        Content::Map(entries) => entries.iter_mut().for_each(|entry| correct_scalars(&mut entry.value, lines)),
        Content::Bool(_) => {
            let word = word_at(lines, node.at);
            let is_known_letter_case = word == word.to_ascii_lowercase()
                || word == word.to_ascii_uppercase()
                || word.chars().skip(1).all(|c| c.is_ascii_lowercase());
            if !word.is_empty() && word.chars().all(|c| c.is_ascii_alphabetic()) && !is_known_letter_case {
                node.content = Content::String(word.to_owned());
            }
        }
        Content::String(text) => {
            if let Some(number) = invalid_octal(text)
                && is_plain_word(lines, node.at, text)
            {
                node.content = Content::Number(number);
            }
        }
        // For kubectl, an integer with a prefix such as `0x` is a string if it exceeds 64 bits.
        Content::Number(number) if number.is_f64() => {
            let word = word_at(lines, node.at);
            let digits = word.trim_start_matches(['+', '-']).to_ascii_lowercase();
            if ["0x", "0o", "0b"].iter().any(|prefix| digits.starts_with(prefix)) {
                node.content = Content::String(word.to_owned());
            }
        }
        Content::Null | Content::Number(_) => {}
    }
}

/// The value of an invalid octal number such as `089`, which kubectl reads as a float.
fn invalid_octal(text: &str) -> Option<Number> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    if !digits.starts_with('0') || !digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'_') {
        return None;
    }
    number_from_float(text.replace('_', "").parse().ok()?)
}

/// Whether the string `word` at `at` has no quotes, no tag, and is no block scalar.
fn is_plain_word(lines: &Lines<'_>, at: Position, word: &str) -> bool {
    if word_at(lines, at) != word {
        return false;
    }
    let line = lines.line(at.line).unwrap_or_default();
    let before: String = line.chars().take((at.column as usize).saturating_sub(1)).collect();
    // A block scalar has nothing before it on its line.
    let previous = before.split([' ', '\t', '[', '{', ',']).rfind(|token| !token.is_empty());
    !before.trim().is_empty() && !previous.is_some_and(|token| token.starts_with('!'))
}

pub(crate) fn word_at<'a>(lines: &Lines<'a>, at: Position) -> &'a str {
    // Finding a column takes time in proportion to it, which adds up in minified files.
    const MAX_COLUMN: u32 = 2_000;
    if at.column > MAX_COLUMN {
        return "";
    }
    let line = lines.line(at.line).unwrap_or_default();
    let column = usize::try_from(at.column).unwrap_or(1).saturating_sub(1);
    let start = line.char_indices().nth(column).map_or(line.len(), |(i, _)| i);
    let rest = &line[start..];
    &rest[..rest.find([' ', '\t', ',', '}', ']']).unwrap_or(rest.len())]
}

/// Turns positions in the document into positions in the file.
fn move_to_file(node: &mut Node, document: Document<'_>) {
    node.at = document.position_in_file(node.at);
    match &mut node.content {
        Content::List(items) => items.iter_mut().for_each(|item| move_to_file(item, document)),
        Content::Map(entries) => {
            for entry in entries {
                entry.key_at = document.position_in_file(entry.key_at);
                move_to_file(&mut entry.value, document);
            }
        }
        Content::Null | Content::Bool(_) | Content::Number(_) | Content::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(text: &str) -> Document<'_> {
        Document { text, start: 0, lines_before: 0, columns_before: 0 }
    }

    /// Three hundred bytes that expand to half a million values.
    fn bomb() -> String {
        let levels = (1..12).map(|i| format!("a{i}: &a{i} [*a{0}, *a{0}, *a{0}]\n", i - 1));
        std::iter::once("a0: &a0 [x, x]\n".to_owned()).chain(levels).collect()
    }

    #[test]
    fn an_invalid_document_takes_from_the_budget() {
        let (bomb, mut budget) = (bomb(), ParseBudget::of_file(""));
        let refused = parse_document(document(&bomb), &mut budget).expect_err("it is too large");
        assert!(refused.message.contains("too large with all aliases"), "{}", refused.message);
        assert!(MAX_VALUES - budget.values > MAX_ALIAS_VALUES / 2, "{budget:?}");
        let broken = "a: &a [x, y, z]\nb: [*a, *a, *a]\nc: ]\n";
        let before = budget.values;
        parse_document(document(broken), &mut budget).expect_err("it is not YAML");
        assert!(before - budget.values >= 12, "{before}, then {budget:?}");
    }

    #[test]
    fn values_that_a_merge_key_drops_take_from_the_budget() {
        let keys: String = (0..500).map(|i| format!("  k{i}: v\n")).collect();
        let merged = format!("a: &a\n{keys}b:\n  <<: [{}]\n", vec!["*a"; 50].join(", "));
        let mut budget = ParseBudget::of_file("");
        parse_document(document(&merged), &mut budget).expect("within the limits");
        assert!(MAX_VALUES - budget.values > 50_000, "{budget:?}");
    }

    #[test]
    fn many_documents_with_alias_bombs_share_one_budget() {
        const LEFT: usize = 3 * MAX_ALIAS_VALUES;
        let (bomb, mut budget) = (bomb(), ParseBudget { values: LEFT, ..ParseBudget::of_file("") });
        let mut documents = 0;
        while budget.values > 0 {
            parse_document(document(&bomb), &mut budget).expect_err("it is too large");
            documents += 1;
            assert!(documents <= 2 * LEFT / MAX_ALIAS_VALUES, "{budget:?}");
        }
        let refused = parse_document(document("a: 1\n"), &mut budget).expect_err("nothing is left");
        assert!(refused.message.contains("more than 2000000 values"), "{}", refused.message);
    }
}

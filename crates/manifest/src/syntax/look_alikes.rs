//! Reports the invisible and look-alike characters that are the cause of a problem.
//!
//! Prompts are in all languages, so such characters only count in the syntax, in keys, and in
//! values that are one word.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;

use serin_base::characters::{LookAlike, plain, plain_char};
use serin_base::spelling;

use super::diagnostic::{CheckRule, Diagnostic, MAX_DIAGNOSTICS};
use super::node::{Content, Node, path_part};
use super::source_text::{Lines, Position};

/// The endings of the fields whose values are identifiers, in lower case.
const IDENTIFIERS: [&str; 6] = ["name", "namespace", "version", "image", "url", "address"];

/// The error for a character that has led to the syntax error at `error` in `text`. The parser
/// often notices it only on the next line.
pub(crate) fn misplaced_character(text: &str, error: Position) -> Option<Diagnostic> {
    let lines = Lines::new(text);
    let has_content = |line: &str| line.trim_ascii_start().chars().next().is_some_and(|c| c != '#');
    let previous = (1..error.line).rev().find(|number| lines.line(*number).is_some_and(has_content));
    let (position, found) = previous.into_iter().chain([error.line]).find_map(|line| {
        let error_column = (line == error.line).then_some(error.column);
        let (column, found) = in_syntax(lines.line(line)?, error_column)?;
        Some((Position { line, column }, found))
    })?;
    Some(Diagnostic::new(position, CheckRule::Syntax, "", format!("unexpected {found}")).hint(found.hint()))
}

/// Like [`misplaced_character`], for an `error` of serde in a file that is no manifest.
pub fn character_behind(text: &str, error: &serde_saphyr::Error) -> Option<Diagnostic> {
    misplaced_character(text, position_of(error)?)
}

/// Where serde has found an `error`.
pub fn position_of(error: &serde_saphyr::Error) -> Option<Position> {
    let narrow = |number: u64| u32::try_from(number).unwrap_or(u32::MAX).max(1);
    error.without_snippet().location().map(|at| Position { line: narrow(at.line()), column: narrow(at.column()) })
}

/// The first look-alike of a space or a sign that is before the value of a line. On the line of an
/// error, also one that begins the value or is in the column of the error.
fn in_syntax(line: &str, error_column: Option<u32>) -> Option<(u32, LookAlike)> {
    static BEFORE_VALUE: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r#"^[ -]*(["']?[A-Za-z0-9_./-]+["']? *: *)?"#).expect("the pattern is valid"));
    let value_start = BEFORE_VALUE.find(&plain(line)).map_or(0, |found| found.end());
    let mut visible = 0;
    line.chars().zip(1..).find_map(|(c, column)| {
        let offset = visible;
        visible += usize::from(plain_char(c).is_some());
        let found = LookAlike::of(c).filter(|_| !c.is_alphanumeric())?;
        let begins_value = offset == value_start && (error_column.is_some() || found.is_blank());
        (offset < value_start || begins_value || Some(column) == error_column).then_some((column, found))
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum WordRole {
    Key,
    Value,
}

/// One part of the way to a word. It becomes a string only for a word with a look-alike.
enum PathStep<'a> {
    Key(&'a str),
    Index(usize),
}

/// A key or a value with a look-alike.
struct OddWord {
    character: LookAlike,
    field: String,
    role: WordRole,
    /// Whether it is a mistake even if nothing else is wrong.
    is_suspicious: bool,
}

impl OddWord {
    fn is_suspicious_key(&self) -> bool {
        self.role == WordRole::Key && self.is_suspicious
    }

    fn diagnostic(&self, at: Position, rule: CheckRule) -> Diagnostic {
        let role = if self.role == WordRole::Key { "key" } else { "value" };
        let message = format!("the {role} contains the {}", self.character);
        Diagnostic::new(at, rule, self.field.clone(), message).hint(self.character.hint())
    }
}

/// The keys and values of an object that would be ASCII without their look-alikes.
pub(crate) struct OddWords(BTreeMap<Position, OddWord>);

impl OddWords {
    pub(crate) fn of(root: &Node) -> Self {
        let mut words = Self(BTreeMap::new());
        words.walk(root, &mut Vec::new());
        words
    }

    fn walk<'a>(&mut self, node: &'a Node, path: &mut Vec<PathStep<'a>>) {
        match &node.content {
            Content::Map(entries) => {
                for entry in entries {
                    path.push(PathStep::Key(&entry.key));
                    self.add(&entry.key, entry.key_at, path, WordRole::Key);
                    self.walk(&entry.value, path);
                    path.pop();
                }
            }
            Content::List(items) => {
                for (i, item) in items.iter().enumerate() {
                    path.push(PathStep::Index(i));
                    self.walk(item, path);
                    path.pop();
                }
            }
            Content::String(text) => self.add(text, node.at, path, WordRole::Value),
            Content::Null | Content::Bool(_) | Content::Number(_) => {}
        }
    }

    fn add(&mut self, text: &str, at: Position, path: &[PathStep<'_>], role: WordRole) {
        if text.is_ascii() || self.0.len() >= MAX_DIAGNOSTICS {
            return;
        }
        let Some(character) = text.chars().find_map(LookAlike::of) else { return };
        let seen = plain(text);
        // After a no-break space, a comment is part of the value.
        let seen = seen.split(" #").next().unwrap_or_default().trim();
        if !seen.is_ascii() || seen.contains('\n') {
            return;
        }
        let is_identifier = |key: &str| IDENTIFIERS.iter().any(|ending| key.to_ascii_lowercase().ends_with(ending));
        // A word without any ASCII is most likely one of another language.
        let is_mixed = text.contains(|c: char| c.is_ascii_alphanumeric());
        let is_one_word = !seen.contains(' ');
        let is_suspicious = is_mixed
            && match role {
                WordRole::Key => is_one_word || seen.contains(": ") || seen.starts_with("- "),
                WordRole::Value => {
                    is_one_word
                        && (character.is_blank()
                            || matches!(path.last(), Some(PathStep::Key(key)) if is_identifier(key)))
                }
            };
        let part = |(i, part): (usize, &PathStep<'_>)| match part {
            PathStep::Key(key) => path_part(key, i == 0),
            PathStep::Index(index) => format!("[{index}]"),
        };
        let field = path.iter().enumerate().map(part).collect();
        self.0.insert(at, OddWord { character, field, role, is_suspicious });
    }

    /// Adds the character to each of the diagnostics that is about one of the words.
    pub(crate) fn explain(&self, found: &mut [Diagnostic]) {
        // The other rules are about what a valid field means.
        for diagnostic in found.iter_mut().filter(|found| !found.rule.is_optional()) {
            if let Some(OddWord { character, .. }) = self.0.get(&diagnostic.position) {
                diagnostic.message = format!("{}; it contains the {character}", diagnostic.message);
                if !diagnostic.hint.as_deref().is_some_and(spelling::is_suggestion) {
                    diagnostic.hint = Some(character.hint());
                }
            }
        }
    }

    /// Adds diagnostics for the suspicious words that have none yet. They never make a valid object
    /// invalid.
    pub(crate) fn report(&self, found: &mut Vec<Diagnostic>) {
        let is_invalid = found.iter().any(Diagnostic::is_error);
        let is_cause = |word: &OddWord| is_invalid && word.is_suspicious_key() && word.character.is_space();
        if self.0.values().any(is_cause) {
            // A false space has changed the structure, and the other errors follow from that.
            found.retain(|found| !found.is_error());
        }
        for (at, word) in self.0.iter().filter(|(_, word)| word.is_suspicious) {
            let rule = if is_cause(word) { CheckRule::Syntax } else { CheckRule::Suspicious };
            let is_enough = |found: &Diagnostic| found.severity <= rule.severity() && !found.rule.is_optional();
            if !found.iter().any(|found| found.position == *at && is_enough(found)) {
                found.push(word.diagnostic(*at, rule));
            }
        }
    }

    /// Errors for all suspicious keys, in a file whose keys are all known.
    pub(crate) fn invalid_keys(&self) -> impl Iterator<Item = Diagnostic> {
        let keys = self.0.iter().filter(|(_, word)| word.is_suspicious_key());
        keys.map(|(at, word)| word.diagnostic(*at, CheckRule::Syntax))
    }
}

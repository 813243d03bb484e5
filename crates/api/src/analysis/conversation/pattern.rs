//! Regular expressions of JavaScript, which promptfoo uses without flags.
//!
//! The engines for that syntax backtrack without a limit, so one pattern could stop Serin. Patterns
//! are translated for an engine with a limit instead.

use std::collections::BTreeSet;

use fancy_regex::{Regex, RegexBuilder};

/// About ten milliseconds.
const MAX_BACKTRACKING: usize = 1_000_000;

/// The memory of a compiled pattern. `[\s\S]{0,2000}` needs more than one MiB.
const MAX_BYTES: usize = 4 << 20;

/// The characters of words. In JavaScript, they are only those of ASCII.
const WORD: &str = "0-9A-Za-z_";

/// White space in JavaScript, as the content of a class.
const SPACE: &str = r"\t-\r \u{a0}\u{1680}\u{2000}-\u{200a}\u{2028}\u{2029}\u{202f}\u{205f}\u{3000}\u{feff}";

/// JavaScript matches the two halves of an emoji one by one. Rust has no such characters, so each
/// is moved up by this much, to a character that the split text cannot have otherwise.
const SURROGATE_SHIFT: u32 = 0x10000 - 0xD800;

/// The syntax that a pattern may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    JavaScript,
    /// Also flags and escapes that JavaScript lacks, such as `(?i)` and `\p{L}`. A pattern that has
    /// one matches whole characters, and its `.` only excludes `\n`.
    Extended,
}

/// A pattern in the syntax of the engine.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Pattern {
    translation: String,
    dialect: Dialect,
}

impl Pattern {
    /// Reads a pattern in the `allowed` dialect.
    pub(super) fn read(text: &str, allowed: Dialect) -> Result<Self, String> {
        let read = |dialect| {
            let translator = Translator { rest: &units(text, dialect), dialect, group_names: BTreeSet::new() };
            translator.run().map(|translation| Self { translation, dialect })
        };
        let pattern = read(Dialect::JavaScript)
            .or_else(|why| if allowed == Dialect::Extended { read(allowed) } else { Err(why) })?;
        pattern.compile().map(|_| pattern)
    }

    /// Whether the text has a match. `None`: that takes too long.
    pub(super) fn is_in(&self, text: &str) -> Option<bool> {
        self.compile().ok()?.is_match(&String::from_iter(units(text, self.dialect))).ok()
    }

    fn compile(&self) -> Result<Regex, String> {
        let mut builder = RegexBuilder::new(&self.translation);
        let built = builder.backtrack_limit(MAX_BACKTRACKING).delegate_size_limit(MAX_BYTES).build();
        built.map_err(|error| match error {
            // Its position is in the translation.
            fancy_regex::Error::ParseError(_, why) => format!("invalid regular expression: {why}"),
            _ => "the regular expression is invalid or too large".to_owned(),
        })
    }
}

/// Whether `trim()` of JavaScript removes this character.
pub(super) fn is_space(c: char) -> bool {
    c == '\u{feff}' || c.is_whitespace() && c != '\u{85}'
}

fn units(text: &str, dialect: Dialect) -> Vec<char> {
    match dialect {
        Dialect::JavaScript => text.encode_utf16().filter_map(|code| unit(code.into())).collect(),
        Dialect::Extended => text.chars().collect(),
    }
}

fn unit(code: u32) -> Option<char> {
    char::from_u32(code).or_else(|| char::from_u32(code + SURROGATE_SHIFT))
}

/// What a class or a pattern is made of.
enum Atom {
    Literal(char),
    /// In the syntax of the engine.
    Translated(String),
}

impl Atom {
    fn translation(self) -> String {
        match self {
            Self::Literal(c) => format!(r"\x{{{:x}}}", u32::from(c)),
            Self::Translated(text) => text,
        }
    }
}

struct Translator<'a> {
    rest: &'a [char],
    dialect: Dialect,
    group_names: BTreeSet<String>,
}

impl Translator<'_> {
    fn run(mut self) -> Result<String, String> {
        let (mut result, mut can_repeat) = (String::new(), false);
        loop {
            if let Some(quantifier) = self.quantifier() {
                if !can_repeat {
                    self.extension(&format!("`{quantifier}` at this place"))?;
                }
                (result, can_repeat) = (result + &quantifier, false);
                continue;
            }
            let Some(c) = self.next() else { return Ok(result) };
            can_repeat = !matches!((c, self.rest), ('^' | '$' | '(' | '|', _) | ('\\', ['b' | 'B', ..]));
            result += &match c {
                '\\' => self.escape_outside_class()?,
                '[' => self.class()?,
                '(' => self.group()?,
                '.' if self.dialect == Dialect::JavaScript => r"[^\n\r\u{2028}\u{2029}]".to_owned(),
                '{' | '}' | ']' => Atom::Literal(c).translation(),
                _ => c.to_string(),
            };
        }
    }

    fn next(&mut self) -> Option<char> {
        self.rest.split_off_first().copied()
    }

    /// Takes `text` if the rest begins with it.
    fn eat(&mut self, text: &str) -> bool {
        let rest = self.rest.strip_prefix(&text.chars().collect::<Vec<_>>()[..]);
        rest.map(|rest| self.rest = rest).is_some()
    }

    /// Takes all up to `end`, and `end` itself.
    fn through(&mut self, end: char) -> String {
        let length = self.rest.iter().position(|c| *c == end).map_or(self.rest.len(), |at| at + 1);
        self.rest.split_off(..length).into_iter().flatten().collect()
    }

    fn extension(&self, what: &str) -> Result<(), String> {
        match self.dialect {
            Dialect::JavaScript => Err(format!("invalid regular expression: JavaScript has no {what}")),
            Dialect::Extended => Ok(()),
        }
    }

    /// Takes `*`, `+`, `?` or `{1,2}`, with its `?`. Other braces are literal.
    fn quantifier(&mut self) -> Option<String> {
        let last = *match self.rest {
            [c @ ('*' | '+' | '?'), ..] => c,
            ['{', first, more @ ..] if first.is_ascii_digit() => {
                let numbers = more.iter().take_while(|c| c.is_ascii_digit() || **c == ',');
                more.get(numbers.clone().count())
                    .filter(|c| **c == '}' && numbers.filter(|c| **c == ',').count() < 2)?
            }
            _ => return None,
        };
        Some(self.through(last) + if self.eat("?") { "?" } else { "" })
    }

    /// The rest of the start of a group.
    fn group(&mut self) -> Result<String, String> {
        let known = ["?:", "?=", "?!", "?<=", "?<!", "?<"].into_iter().find(|start| self.eat(start));
        if known.is_none() && self.eat("?") {
            return self.extension("flags or other special groups").map(|()| "(?".to_owned());
        }
        if known == Some("?<") {
            let name = self.through('>');
            if !self.group_names.insert(name.clone()) {
                self.extension("two groups with the same name")?;
            }
            return Ok(format!("(?<{name}"));
        }
        Ok(format!("({}", known.unwrap_or_default()))
    }

    fn escape_outside_class(&mut self) -> Result<String, String> {
        // A reference to a group without a match is empty.
        Ok(match self.rest.first() {
            _ if self.eat("b") => format!("(?:(?<=[{WORD}])(?![{WORD}])|(?<![{WORD}])(?=[{WORD}]))"),
            _ if self.eat("B") => format!("(?:(?<=[{WORD}])(?=[{WORD}])|(?<![{WORD}])(?![{WORD}]))"),
            Some('1'..='9') => {
                let digits = self.rest.iter().take_while(|c| c.is_ascii_digit()).count();
                let number: String = self.rest.split_off(..digits).into_iter().flatten().collect();
                format!(r"(?:(?({number})\{number}|))")
            }
            _ if self.eat("k<") => {
                let name = self.through('>');
                format!(r"(?:(?(<{name})\k<{name}|))")
            }
            _ => self.escape()?.translation(),
        })
    }

    /// What follows a backslash.
    fn escape(&mut self) -> Result<Atom, String> {
        let c = self.next().ok_or("invalid regular expression: it ends with a backslash")?;
        let class = |content: &str| {
            Ok(Atom::Translated(format!("[{}{content}]", if c.is_ascii_uppercase() { "^" } else { "" })))
        };
        let literal = match (c, self.rest) {
            ('d' | 'D', _) => return class("0-9"),
            ('w' | 'W', _) => return class(WORD),
            ('s' | 'S', _) => return class(SPACE),
            ('0', ['0'..='9', ..]) => None,
            ('x', _) => self.code(2),
            ('u', _) => self.code(4),
            ('c', [letter, ..]) if letter.is_ascii_alphabetic() => self.next().and_then(|it| unit(u32::from(it) % 32)),
            _ if c.is_ascii_alphanumeric() => "0btnvfr".find(c).and_then(|at| "\0\x08\t\n\x0b\x0c\r".chars().nth(at)),
            _ => Some(c),
        };
        if let Some(literal) = literal {
            return Ok(Atom::Literal(literal));
        }
        // JavaScript would match the letter, which no author means.
        self.extension(&format!(r"`\{c}`"))?;
        let argument =
            if "pPux".contains(c) && self.rest.first() == Some(&'{') { self.through('}') } else { String::new() };
        Ok(Atom::Translated(format!(r"\{c}{argument}")))
    }

    /// Takes the hexadecimal code of a character.
    fn code(&mut self, digits: usize) -> Option<char> {
        let code = self.rest.get(..digits)?.iter().try_fold(0, |code, c| Some(code * 16 + c.to_digit(16)?))?;
        self.rest = &self.rest[digits..];
        unit(code)
    }

    /// The rest of a class.
    fn class(&mut self) -> Result<String, String> {
        let (is_negated, mut content) = (self.eat("^"), String::new());
        while !self.eat("]") {
            let first = self.class_atom()?;
            if matches!(self.rest, ['-'] | ['-', ']', ..]) || !self.eat("-") {
                content += &first.translation();
                continue;
            }
            content += &match (first, self.class_atom()?) {
                (Atom::Literal(first), Atom::Literal(last)) => self.range(first, last)?,
                // Beside a class such as `\d`, the hyphen is literal.
                (first, last) => [first, Atom::Literal('-'), last].map(Atom::translation).concat(),
            };
        }
        let (is_negated, content) = if content.is_empty() { (!is_negated, r"\s\S") } else { (is_negated, &*content) };
        Ok(format!("[{}{content}]", if is_negated { "^" } else { "" }))
    }

    fn class_atom(&mut self) -> Result<Atom, String> {
        match self.next().ok_or("invalid regular expression: a `[` is not closed")? {
            '\\' => self.escape(),
            c => Ok(Atom::Literal(c)),
        }
    }

    /// A range in a class, in the parts that it has after surrogates are moved.
    fn range(&self, first: char, last: char) -> Result<String, String> {
        let is_split = self.dialect == Dialect::JavaScript;
        let [first, last] =
            [first, last].map(u32::from).map(|c| if is_split && c > 0xFFFF { c - SURROGATE_SHIFT } else { c });
        if first > last {
            return Err("invalid regular expression: a range in `[]` is out of order".to_owned());
        }
        let parts =
            [(0, 0xD7FF), (0xD800, 0xDFFF), (0xE000, u32::MAX)].map(|(low, high)| (first.max(low), last.min(high)));
        let parts = parts.into_iter().filter(|(low, high)| low <= high && (is_split || *low != 0xD800));
        let write = |code| unit(code).map(|c| Atom::Literal(c).translation()).unwrap_or_default();
        Ok(parts.map(|(low, high)| [write(low), write(high)].join("-")).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_short_pattern_panics() {
        let parts: Vec<&str> = r"\ [ ] ( ) ?< k< > { 1 } - u c \u{ \x \p ^ \uD83D 😀".split(' ').collect();
        let pairs = || parts.iter().flat_map(|a| parts.iter().map(move |b| format!("{a}{b}")));
        let mut accepted = 0;
        for text in pairs().flat_map(|a| pairs().map(move |b| format!("{a}{b}"))) {
            for dialect in [Dialect::JavaScript, Dialect::Extended] {
                let translator = Translator { rest: &units(&text, dialect), dialect, group_names: BTreeSet::new() };
                accepted += usize::from(translator.run().is_ok());
            }
        }
        assert!(accepted > 10_000, "{accepted}");
    }
}

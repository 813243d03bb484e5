//! Regular expressions of JavaScript, which promptfoo uses without flags.
//!
//! The engines for that syntax backtrack without a limit, so one pattern could stop Serin.

use fancy_regex::{Regex, RegexBuilder};

/// About ten milliseconds.
const MAX_BACKTRACKING: usize = 1_000_000;

/// The memory of a compiled pattern.
const MAX_BYTES: usize = 1 << 20;

/// The characters of words. In JavaScript, they are only those of ASCII.
const WORD: &str = "0-9A-Za-z_";

/// Compiles a pattern.
pub(super) fn compile(pattern: &str) -> Result<Regex, String> {
    let mut builder = RegexBuilder::new(&translate(pattern));
    let built = builder.backtrack_limit(MAX_BACKTRACKING).delegate_size_limit(MAX_BYTES).build();
    built.map_err(|error| match error {
        // Its position is in the translation.
        fancy_regex::Error::ParseError(_, why) => format!("invalid regular expression: {why}"),
        _ => "the regular expression is invalid or too large".to_owned(),
    })
}

/// Replaces what has another meaning in Rust.
fn translate(pattern: &str) -> String {
    let (mut result, mut is_in_class) = (String::new(), false);
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        let rest = chars.as_str();
        let piece = match (c, is_in_class) {
            ('\\', _) => match (chars.next(), is_in_class) {
                (Some('d'), _) => "[0-9]".to_owned(),
                (Some('D'), _) => "[^0-9]".to_owned(),
                (Some('w'), _) => format!("[{WORD}]"),
                (Some('W'), _) => format!("[^{WORD}]"),
                (Some('b'), false) => format!("(?:(?<=[{WORD}])(?![{WORD}])|(?<![{WORD}])(?=[{WORD}]))"),
                (Some('B'), false) => format!("(?:(?<=[{WORD}])(?=[{WORD}])|(?<![{WORD}])(?![{WORD}]))"),
                (Some(plain @ ('<' | '>')), _) => plain.to_string(),
                (other, _) => String::from_iter([c].into_iter().chain(other)),
            },
            ('[', false) if rest.starts_with("^]") => {
                chars = rest["^]".len()..].chars();
                "(?s:.)".to_owned()
            }
            ('[', false) | (']', true) => {
                is_in_class = c == '[';
                c.to_string()
            }
            ('[' | '&' | '~', true) => format!("\\{c}"),
            _ => c.to_string(),
        };
        result += &piece;
    }
    result
}

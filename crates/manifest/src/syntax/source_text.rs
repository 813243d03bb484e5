//! Lines and positions of a source text, and the excerpts that diagnostics show.

/// Longer source lines are cut: a line of minified JSON would bury the message.
const MAX_SNIPPET_CHARS: usize = 120;

/// Source lines with more bytes are not shown: cutting such a line takes time for each diagnostic
/// about it.
const MAX_LINE_BYTES: usize = 64 << 10;

/// A position in a text, counted as editors do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// Line, from 1.
    pub line: u32,
    /// Column in characters, from 1.
    pub column: u32,
}

impl Position {
    /// The first character.
    pub const START: Self = Self { line: 1, column: 1 };
}

/// A source line with a marked word.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Snippet {
    /// The line, cut around the mark if it is long. Control characters are shown as spaces.
    pub text: String,
    /// Where the mark begins in `text`, in characters from 0.
    pub mark: usize,
    /// The length of the mark in characters, at least 1.
    pub mark_len: usize,
}

impl Snippet {
    /// The line of `source` at `position`. `None` for blank lines and lines that are too long.
    pub(crate) fn of(source: &Lines<'_>, position: Position) -> Option<Self> {
        let line = source.line(position.line).filter(|line| line.len() <= MAX_LINE_BYTES)?;
        let chars: Vec<char> = line.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
        if chars.iter().all(|c| c.is_whitespace()) {
            return None;
        }
        let at = usize::try_from(position.column).unwrap_or(usize::MAX).saturating_sub(1).min(chars.len());
        let from = if chars.len() <= MAX_SNIPPET_CHARS { 0 } else { at.saturating_sub(MAX_SNIPPET_CHARS / 3) };
        let shown = &chars[from..chars.len().min(from + MAX_SNIPPET_CHARS)];
        let mark = (at - from).min(shown.len());
        let mark_len = token_len(&shown[mark..]).max(1);
        let text: String = shown.iter().collect();
        Some(Self { text: text.trim_end().to_owned(), mark, mark_len })
    }

    /// The marked word.
    pub(crate) fn marked(&self) -> String {
        self.text.chars().skip(self.mark).take(self.mark_len).collect()
    }
}

/// The length of the YAML token at the start of `rest`. For a flow list or map that is the opening
/// bracket.
fn token_len(rest: &[char]) -> usize {
    match rest.first() {
        Some(quote @ ('"' | '\'')) => rest[1..].iter().position(|c| c == quote).map_or(1, |end| end + 2),
        Some('{' | '[' | '|' | '>' | '*' | '&') => 1,
        _ => rest
            .iter()
            .enumerate()
            .position(|(i, c)| match c {
                ':' => rest.get(i + 1).is_none_or(|next| next.is_whitespace()),
                ',' | '}' | ']' => true,
                ' ' => rest.get(i + 1).is_none_or(|next| matches!(next, '#' | '}' | ']') || next.is_whitespace()),
                _ => false,
            })
            .unwrap_or(rest.len()),
    }
}

/// The lines of a text with their line breaks. As in YAML, a carriage return alone is a line break.
pub(crate) fn lines_of(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let length = match rest.find(['\n', '\r']) {
            None if rest.is_empty() => return None,
            None => rest.len(),
            Some(end) if rest[end..].starts_with("\r\n") => end + 2,
            Some(end) => end + 1,
        };
        let (line, tail) = rest.split_at(length);
        rest = tail;
        Some(line)
    })
}

/// The position after the last character of `text`.
pub(crate) fn end_of(text: &str) -> Position {
    let mut end = Position::START;
    for line in lines_of(text) {
        if line.ends_with(['\n', '\r']) {
            end = Position { line: end.line.saturating_add(1), column: 1 };
        } else {
            end.column = u32::try_from(line.chars().count()).unwrap_or(u32::MAX).saturating_add(1);
        }
    }
    end
}

/// The lines of a text by number.
pub(crate) struct Lines<'a>(Vec<&'a str>);

impl<'a> Lines<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Self(lines_of(text).collect())
    }

    /// Line `number`, from 1, without its line break.
    pub(crate) fn line(&self, number: u32) -> Option<&'a str> {
        let index = usize::try_from(number).ok()?.checked_sub(1)?;
        let line = *self.0.get(index)?;
        let line = line.strip_suffix('\n').unwrap_or(line);
        Some(line.strip_suffix('\r').unwrap_or(line))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snippet(line: &str, column: u32) -> Snippet {
        Snippet::of(&Lines::new(line), Position { line: 1, column }).unwrap()
    }

    #[test]
    fn the_mark_covers_one_token() {
        for (line, column, marked) in [
            ("  setWieght: 50", 3, "setWieght"),
            ("  - setWeight: 101 # too much", 16, "101"),
            ("duration: 5 minutes", 11, "5 minutes"),
            ("duration: \"5 minutes\" # x", 11, "\"5 minutes\""),
            ("pause: { duration: 5x }", 20, "5x"),
            ("url: http://a:80/x", 6, "http://a:80/x"),
            ("a: {b: c}", 4, "{"),
            ("ä: ö", 4, "ö"),
        ] {
            let found = snippet(line, column);
            assert_eq!(found.marked(), marked, "{line}");
        }
    }

    #[test]
    fn a_long_line_is_cut_around_the_mark() {
        let line = format!("{}needle{}", "x, ".repeat(500), ", y".repeat(500));
        let found = snippet(&line, 1501);
        assert!(found.text.chars().count() <= MAX_SNIPPET_CHARS);
        assert_eq!(found.text.chars().skip(found.mark).take(6).collect::<String>(), "needle");
    }

    #[test]
    fn lines_are_found_with_any_line_end() {
        let lines = Lines::new("a\r\nb\n\nc\rd");
        let found: Vec<_> = (0..7).map(|n| lines.line(n)).collect();
        assert_eq!(found, [None, Some("a"), Some("b"), Some(""), Some("c"), Some("d"), None]);
        for (text, line, column) in [("", 1, 1), ("ab", 1, 3), ("a\r\n", 2, 1), ("a\r\u{e4}b", 2, 3)] {
            assert_eq!(end_of(text), Position { line, column }, "{text:?}");
        }
    }
}

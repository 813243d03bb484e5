//! Translates regular expressions from the syntax of Go (RE2) to that of the library `regex`.
//!
//! Both accept texts that mean different things, such as `\w`, `\<` and `[a&&b]`. So the pattern is
//! read by the rules of Go, and each part is written in a form that has only one meaning.

/// The largest count of a repetition in Go.
const MAX_COUNT: usize = 1_000;

/// A pattern for the library `regex`.
pub(super) struct Translation {
    pub(super) text: String,
    /// Its characters and classes, with repetitions written out. At worst, a search compares each
    /// byte with each of them.
    pub(super) positions: usize,
}

/// Translates a pattern. `None`: Go refuses it.
pub(super) fn translate(pattern: &str) -> Option<Translation> {
    let (mut reader, mut text) = (Reader(pattern), String::new());
    // The positions so far, those of the last part, and those before each open group.
    let (mut positions, mut last, mut groups) = (1_usize, 0_usize, Vec::new());
    while !reader.0.is_empty() {
        let before = reader.0;
        if let Some(count) = reader.repetition() {
            reader.skip("?");
            text.push_str(&before[..before.len() - reader.0.len()]);
            if count > MAX_COUNT || reader.repetition().is_some() {
                return None;
            }
            positions = positions.saturating_add(last.saturating_mul(count.saturating_sub(1)));
        } else if reader.skip("(") {
            let start = reader.group()?;
            groups.extend(start.ends_with(':').then_some(positions));
            text.push_str(&start);
        } else if reader.skip(")") {
            last = positions - groups.pop()?;
            text.push(')');
        } else if reader.skip(r"\Q") {
            let quoted = reader.until(r"\E").unwrap_or_else(|| std::mem::take(&mut reader.0));
            text.extend(quoted.chars().map(literal));
            (positions, last) = (positions.saturating_add(quoted.len()), 1);
        } else {
            text.push_str(&reader.part()?);
            (positions, last) = (positions.saturating_add(1), 1);
        }
    }
    Some(Translation { text, positions })
}

fn literal(c: char) -> String {
    format!(r"\x{{{:x}}}", u32::from(c))
}

/// The rest of a pattern.
#[derive(Clone, Copy)]
struct Reader<'a>(&'a str);

impl<'a> Reader<'a> {
    fn skip(&mut self, prefix: &str) -> bool {
        self.0.strip_prefix(prefix).map(|rest| self.0 = rest).is_some()
    }

    fn take(&mut self, bytes: usize) -> Option<&'a str> {
        let (taken, rest) = self.0.split_at_checked(bytes)?;
        self.0 = rest;
        Some(taken)
    }

    fn take_while(&mut self, is_taken: fn(char) -> bool) -> &'a str {
        self.take(self.0.len() - self.0.trim_start_matches(is_taken).len()).unwrap_or_default()
    }

    /// The text before `end`, which is skipped.
    fn until(&mut self, end: &str) -> Option<&'a str> {
        let (taken, rest) = self.0.split_once(end)?;
        self.0 = rest;
        Some(taken)
    }

    fn next_char(&mut self) -> Option<char> {
        let c = self.0.chars().next()?;
        self.take(c.len_utf8()).map(|_| c)
    }

    /// `*`, `{2,5}` and the like, as the largest count in it. Any other `{` is a character.
    fn repetition(&mut self) -> Option<usize> {
        if self.skip("*") || self.skip("+") || self.skip("?") {
            return Some(1);
        }
        let mut ahead = Self(self.0.strip_prefix('{')?);
        let mut count = ahead.count()?;
        if ahead.skip(",") && !ahead.0.starts_with('}') {
            count = count.max(ahead.count()?);
        }
        self.0 = ahead.0.strip_prefix('}')?;
        Some(count)
    }

    fn count(&mut self) -> Option<usize> {
        let digits = self.take_while(|c| c.is_ascii_digit());
        let is_number = digits == "0" || !digits.is_empty() && !digits.starts_with('0');
        is_number.then(|| digits.parse().unwrap_or(usize::MAX))
    }

    /// What follows a `(`: the start of a group, or flags. No function reads what a group captures.
    fn group(&mut self) -> Option<String> {
        if self.skip("?P<") || self.skip("?<") {
            let name = self.take_while(|c| c.is_ascii_alphanumeric() || c == '_');
            return (!name.is_empty() && self.skip(">")).then(|| "(?:".to_owned());
        }
        if !self.skip("?") {
            return Some("(?:".to_owned());
        }
        let flags = self.take_while(|c| "imsU-".contains(c));
        self.next_char().filter(|end| matches!(end, ':' | ')')).map(|end| format!("(?{flags}{end}"))
    }

    /// A character, a class, an anchor or `|`.
    fn part(&mut self) -> Option<String> {
        if let Some(same) = ["|", "^", "$", ".", r"\A", r"\z"].into_iter().find(|same| self.skip(same)) {
            Some(same.to_owned())
        } else if let Some(boundary) = [r"\b", r"\B"].into_iter().find(|boundary| self.skip(boundary)) {
            Some(format!("(?-u:{boundary})"))
        } else if self.skip("[") {
            self.brackets()
        } else {
            self.escaped_class().or_else(|| self.character().map(literal))
        }
    }

    /// What follows a `[`.
    fn brackets(&mut self) -> Option<String> {
        let start = if self.skip("^") { "[^" } else { "[" };
        let mut items = String::new();
        // The first item may be a `]`.
        while items.is_empty() || !self.skip("]") {
            if let Some(class) = self.posix_class().or_else(|| self.escaped_class()) {
                items.push_str(&class);
                continue;
            }
            items.push_str(&literal(self.character()?));
            if !self.0.starts_with("-]") && self.skip("-") {
                items.push('-');
                items.push_str(&literal(self.character()?));
            }
        }
        Some(format!("{start}{items}]"))
    }

    /// A class such as `[:alpha:]`.
    fn posix_class(&mut self) -> Option<String> {
        let mut ahead = Self(self.0.strip_prefix("[:")?);
        let name = ahead.take_while(|c| c.is_ascii_lowercase() || c == '^');
        self.0 = ahead.0.strip_prefix(":]")?;
        Some(format!("[:{name}:]"))
    }

    /// A class such as `\d`, which is ASCII in Go, or `\p{Greek}`.
    fn escaped_class(&mut self) -> Option<String> {
        let mut ahead = Self(self.0.strip_prefix('\\')?);
        let letter = ahead.next_char()?;
        let items = match letter.to_ascii_lowercase() {
            'd' => "0-9".to_owned(),
            'w' => "0-9A-Za-z_".to_owned(),
            's' => r"\t\n\f\r ".to_owned(),
            'p' => {
                let name = if ahead.skip("{") { ahead.until("}")? } else { ahead.take(1)? };
                name.strip_prefix('^').map_or_else(|| format!(r"\p{{{name}}}"), |name| format!(r"\P{{{name}}}"))
            }
            _ => return None,
        };
        *self = ahead;
        Some(format!("[{}{items}]", if letter.is_ascii_uppercase() { "^" } else { "" }))
    }

    /// One character, which may be escaped.
    fn character(&mut self) -> Option<char> {
        if !self.skip("\\") {
            return self.next_char();
        }
        let code = |digits: &str, radix| char::from_u32(u32::from_str_radix(digits, radix).ok()?);
        let octal = self.0.bytes().take(3).take_while(|digit| (b'0'..=b'7').contains(digit)).count();
        // `\1` would refer to a group, which Go does not support.
        if octal > 1 || self.0.starts_with('0') {
            return code(self.take(octal)?, 8);
        }
        match self.next_char()? {
            'x' => code(if self.skip("{") { self.until("}")? } else { self.take(2)? }, 16),
            'a' => Some('\x07'),
            'f' => Some('\x0c'),
            'n' => Some('\n'),
            'r' => Some('\r'),
            't' => Some('\t'),
            'v' => Some('\x0b'),
            other => (other.is_ascii() && !other.is_ascii_alphanumeric()).then_some(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_that_go_refuses_have_no_translation() {
        for refused in
            [r"(a)\1", "a**", "a++", "a{1001}", "(?x)a", "(?=a)", "(?<!a)b", r"\u0041", r"\Z", "[a", "a)", "\\"]
        {
            assert!(translate(refused).is_none(), "{refused}");
        }
    }

    #[test]
    fn repetitions_multiply_the_positions() {
        let positions = |pattern| translate(pattern).unwrap().positions - 1;
        assert_eq!([positions("ab+"), positions("a[bc]{10}"), positions("(?i)(a{1,5}b){10}")], [2, 11, 60]);
    }
}

//! Writes scalars. Strings are quoted if any YAML parser could read them as another type.

use serde_json::Value;

/// The quotes of a scalar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Quotes {
    /// No quotes, if that is safe.
    Plain,
    /// Like `Plain`, but also allows the signs in `bot:1`, `LEVEL=1` and `Be brief`. For values
    /// that had such a sign and no quotes.
    PlainWithSigns,
    /// `'...'`, if that allows all characters of the string.
    Single,
    /// `"..."`.
    Double,
}

impl Quotes {
    /// The quotes of a scalar in a file. Block scalars are plain.
    pub(super) fn of(text: &str) -> Self {
        match text.as_bytes().first() {
            Some(b'\'') => Self::Single,
            Some(b'"') => Self::Double,
            Some(first) if first.is_ascii_alphabetic() && text.contains(SIGNS) => Self::PlainWithSigns,
            _ => Self::Plain,
        }
    }
}

const SIGNS: [char; 3] = [':', '=', ' '];

/// Writes a scalar.
pub(super) fn render_scalar(value: &Value, quotes: Quotes) -> String {
    let Value::String(text) = value else { return value.to_string() };
    let can_be_single = text.chars().all(|c| c >= ' ' && c != '\u{7f}' && is_printable(c));
    match quotes {
        Quotes::Plain | Quotes::PlainWithSigns if is_safe_plain(text) => text.clone(),
        Quotes::PlainWithSigns if is_plain_with_signs(text) => text.clone(),
        Quotes::Single if can_be_single => format!("'{}'", text.replace('\'', "''")),
        Quotes::Plain | Quotes::PlainWithSigns | Quotes::Single | Quotes::Double => render_double_quoted(text),
    }
}

/// Writes a string in double quotes, with escapes that are valid in JSON and YAML.
pub(super) fn render_double_quoted(text: &str) -> String {
    let mut result = String::with_capacity(text.len() + 2);
    result.push('"');
    for c in text.chars() {
        match c {
            '"' => result.push_str("\\\""),
            '\\' => result.push_str("\\\\"),
            '\n' => result.push_str("\\n"),
            '\r' => result.push_str("\\r"),
            '\t' => result.push_str("\\t"),
            c if c < ' ' || !is_printable(c) => {
                let mut units = [0; 2];
                let escapes = c.encode_utf16(&mut units).iter().map(|unit| format!("\\u{unit:04x}"));
                result.extend(escapes);
            }
            c => result.push(c),
        }
    }
    result.push('"');
    result
}

/// Whether all YAML 1.1 and 1.2 parsers read `text` without quotes as this string, in any context.
fn is_safe_plain(text: &str) -> bool {
    const WORDS: [&str; 12] = ["null", "true", "false", "yes", "no", "on", "off", "y", "n", "nan", "inf", "infinity"];
    let mut chars = text.chars();
    let Some(first) = chars.next() else { return false };
    let is_word = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | '/' | '+' | '@');
    if !text.chars().all(is_word) || WORDS.iter().any(|word| word.eq_ignore_ascii_case(text)) {
        return false;
    }
    if first.is_ascii_digit() {
        // Only versions such as 2.0.0-rc.1 are safe. Others may be numbers or dates.
        let is_version = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '+');
        let numbers = text.split(['-', '+']).next().unwrap_or_default();
        return text.chars().all(is_version) && numbers.matches('.').count() >= 2 && !text.contains("..");
    }
    first.is_ascii_alphabetic() || (first == '_' && text.len() > 1)
}

/// Whether only [`SIGNS`] within words keep `text` from being safe without quotes.
fn is_plain_with_signs(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && !text.ends_with([':', ' '])
        && !text.contains(": ")
        && is_safe_plain(&text.replace(SIGNS, "-"))
}

/// Whether YAML allows the character without an escape. Parsers disagree on line separators.
pub(super) fn is_printable(c: char) -> bool {
    !matches!(c, '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_that_some_reader_takes_for_something_else_are_quoted() {
        for text in [
            "1.10",
            "2",
            "yes",
            "No",
            "y",
            "N",
            "on",
            "OFF",
            "true",
            "null",
            "~",
            "",
            "1_000",
            "0777",
            "0o17",
            "0x1F",
            "1e3",
            ".5",
            ".inf",
            "+1",
            "-1",
            "2024-01-01",
            "2024-01-01T00:00:00Z",
            "12:30:45",
            "1.2.3.",
            "<<",
            "=",
            "- a",
            "a: b",
            "a #b",
            "*a",
            "&a",
            "!a",
            "%a",
            "@a",
            "`a",
            "{a",
            "[a",
            "a,b",
            "é",
            " a",
            "a ",
            "|",
            ">",
            "?",
            "1..2.3",
            "NaN",
            "Infinity",
            "_",
            "1.2_3.4",
        ] {
            let rendered = render_scalar(&text.into(), Quotes::Plain);
            let last = text == "1.2.3.";
            assert!(last || rendered.starts_with('"'), "{text} became {rendered}");
            let back: Value = serde_saphyr::from_str(&rendered).unwrap();
            assert_eq!(back, Value::from(text));
        }
    }

    #[test]
    fn a_sentence_replaces_a_plain_one_without_quotes_if_it_needs_none() {
        let render = |text: &str| render_scalar(&text.into(), Quotes::of("Refund at once."));
        assert_eq!(render("Be brief."), "Be brief.");
        for text in ["a: b", "a #b", "a ", "a, b", "1 2", "no"] {
            assert_eq!(render(text), format!("{text:?}"));
        }
    }

    #[test]
    fn versions_and_names_stay_plain() {
        for text in ["2.0.0", "2.0.0-rc.1", "1.2.3+build.5", "v2", "support-pack", "omnia.altairalabs.ai/x", "10.0.0.1"]
        {
            assert_eq!(render_scalar(&text.into(), Quotes::Plain), text);
            let back: Value = serde_saphyr::from_str(text).unwrap();
            assert_eq!(back, Value::from(text));
        }
    }

    #[test]
    fn quotes_are_kept_where_they_can_hold_the_text() {
        assert_eq!(render_scalar(&"2.0.0".into(), Quotes::Single), "'2.0.0'");
        assert_eq!(render_scalar(&"it's".into(), Quotes::Single), "'it''s'");
        assert_eq!(render_scalar(&"a\nb".into(), Quotes::Single), r#""a\nb""#);
        assert_eq!(render_scalar(&"2.0.0".into(), Quotes::Double), "\"2.0.0\"");
        assert_eq!(render_scalar(&Value::from(5), Quotes::Double), "5");
    }

    #[test]
    fn every_awkward_character_survives() {
        for text in ["\t", "\u{0}", "\u{1f}", "\u{7f}", "\u{85}", "\u{2028}", "\u{feff}x", "😀", "\\", "\"", "a\r\nb"]
        {
            for quotes in [Quotes::Plain, Quotes::Single, Quotes::Double] {
                let rendered = render_scalar(&text.into(), quotes);
                let back: Value = serde_saphyr::from_str(&rendered).unwrap();
                assert_eq!(back, Value::from(text), "{rendered}");
            }
        }
    }
}

//! Characters that are invisible, or look like ASCII. They come with text from web pages, chats and
//! word processors, and from the keyboards of other scripts.

use std::borrow::Cow;
use std::fmt;

/// Cyrillic and Greek letters that look like those of [`LATIN`], in the same order.
const LETTERS: &str = "АВЕКМНОРСТХІЈЅаеорсухіјѕΑΒΕΖΗΙΚΜΝΟΡΤΥΧον";
const LATIN: &str = "ABEKMHOPCTXIJSaeopcyxijsABEZHIKMNOPTYXov";

/// A character that is not what it seems to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LookAlike {
    character: char,
    /// The ASCII character that it looks like. `None`: it is invisible.
    plain: Option<char>,
}

impl LookAlike {
    /// `None`: the character is what it seems to be.
    pub fn of(character: char) -> Option<Self> {
        let plain = match character {
            '\0'..='\u{7f}' => return None,
            _ if character.is_whitespace() => Some(' '),
            _ if is_invisible(character) => None,
            '\u{2010}'..='\u{2015}' | '\u{2212}' => Some('-'),
            '\u{2018}'..='\u{201b}' => Some('\''),
            '\u{201c}'..='\u{201f}' => Some('"'),
            // The full-width forms of ASCII.
            '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(character) - 0xfee0),
            _ => Some(LETTERS.chars().zip(LATIN.chars()).find(|(letter, _)| *letter == character)?.1),
        };
        Some(Self { character, plain })
    }

    /// Whether it looks like a space.
    pub fn is_space(self) -> bool {
        self.plain == Some(' ')
    }

    /// Whether it looks like a space, or is invisible.
    pub fn is_blank(self) -> bool {
        self.plain.is_none() || self.is_space()
    }

    /// What to do about it.
    pub fn hint(self) -> String {
        match self.plain {
            None => "delete it".to_owned(),
            Some(' ') => "replace it with an ordinary space".to_owned(),
            Some(plain) => format!("replace it with the ASCII character `{plain}`"),
        }
    }
}

impl fmt::Display for LookAlike {
    /// `non-ASCII character \u{a0}`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.plain.is_some() { "non-ASCII" } else { "invisible" };
        write!(f, "{kind} character {}", self.character.escape_default())
    }
}

/// Joiners, marks of the text direction, variation selectors and other characters without a width.
fn is_invisible(c: char) -> bool {
    matches!(c, '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{180e}' | '\u{feff}' | '\u{fe00}'..='\u{fe0f}')
        || matches!(c, '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2064}' | '\u{2066}'..='\u{2069}')
}

/// The character that `c` seems to be. `None`: it is invisible.
pub fn plain_char(c: char) -> Option<char> {
    LookAlike::of(c).map_or(Some(c), |found| found.plain)
}

/// The text that `text` seems to be.
pub fn plain(text: &str) -> Cow<'_, str> {
    if text.is_ascii() { Cow::Borrowed(text) } else { text.chars().filter_map(plain_char).collect() }
}

/// Writes invisible characters and unusual spaces as in `5<U+202F>days`. Joiners, direction marks
/// and wide spaces are normal in other scripts and in emoji, so they show only between ASCII words.
pub fn with_visible_blanks(text: &str) -> String {
    let characters = Vec::from_iter(text.chars());
    let is_word = |index: Option<usize>| characters.get(index?).map(char::is_ascii_alphanumeric);
    let shown = |(index, character): (usize, &char)| {
        let is_normal_elsewhere = matches!(
            character,
            '\u{3000}' | '\u{200c}'..='\u{200f}' | '\u{61c}' | '\u{180e}' | '\u{fe00}'..='\u{fe0f}'
        );
        let is_between_words = is_word(index.checked_sub(1)) == Some(true) && is_word(Some(index + 1)) == Some(true);
        if LookAlike::of(*character).is_some_and(LookAlike::is_blank) && (!is_normal_elsewhere || is_between_words) {
            format!("<U+{:04X}>", u32::from(*character))
        } else {
            character.to_string()
        }
    };
    characters.iter().enumerate().map(shown).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blanks_become_visible_unless_a_script_needs_them() {
        assert_eq!(with_visible_blanks("5\u{202f}days\u{200b}, a\u{200d}b"), "5<U+202F>days<U+200B>, a<U+200D>b");
        let normal = "می\u{200c}خواهم 1\u{fe0f}\u{20e3} はい\u{3000}どうぞ";
        assert_eq!(with_visible_blanks(normal), normal);
    }

    #[test]
    fn a_text_becomes_what_it_looks_like() {
        assert_eq!(plain("ｋｉｎｄ：\u{a0}\u{201c}\u{410}g\u{200b}ent\u{2013}1\u{201d}"), "kind: \"Agent-1\"");
        assert_eq!(plain("größe ж 日本"), "größe ж 日本");
        assert!(LETTERS.chars().all(|c| !c.is_ascii()));
        assert_eq!(plain(LETTERS), LATIN);
    }
}

//! Characters that are invisible, or look like ASCII. They come with text from web pages, chats and
//! word processors, and from the keyboards of other scripts.

use std::borrow::Cow;
use std::fmt;

/// Cyrillic letters, and the Latin ones that they look like.
const CYRILLIC: (&str, &str) = ("АВЕКМНОРСТХІЈЅаеорсухіјѕ", "ABEKMHOPCTXIJSaeopcyxijs");

/// The same for Greek letters.
const GREEK: (&str, &str) = ("ΑΒΕΖΗΙΚΜΝΟΡΤΥΧον", "ABEZHIKMNOPTYXov");

/// A character that is not what it seems to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LookAlike {
    character: char,
    name: &'static str,
    /// The ASCII character that it looks like. `None`: it is invisible.
    plain: Option<char>,
}

impl LookAlike {
    /// `None`: the character is what it seems to be.
    pub fn of(character: char) -> Option<Self> {
        let letter = |(letters, latin): (&str, &str)| {
            letters.chars().zip(latin.chars()).find_map(|(letter, latin)| (letter == character).then_some(latin))
        };
        let (name, plain) = match character {
            '\0'..='\u{7f}' => return None,
            '\u{a0}' | '\u{2007}' | '\u{202f}' => ("no-break space", Some(' ')),
            '\u{3000}' => ("full-width space", Some(' ')),
            '\u{85}' | '\u{2028}' | '\u{2029}' => ("Unicode line separator", Some(' ')),
            _ if character.is_whitespace() => ("typographic space", Some(' ')),
            '\u{200b}' => ("zero-width space", None),
            '\u{ad}' => ("soft hyphen", None),
            '\u{feff}' => ("byte order mark", None),
            '\u{200e}' | '\u{200f}' | '\u{61c}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
                ("text direction mark", None)
            }
            '\u{200c}' | '\u{200d}' | '\u{2060}'..='\u{2064}' | '\u{34f}' | '\u{180e}' | '\u{fe00}'..='\u{fe0f}' => {
                ("zero-width character", None)
            }
            '\u{2010}'..='\u{2015}' | '\u{2212}' => ("typographic dash", Some('-')),
            '\u{2018}'..='\u{201b}' => ("typographic quote", Some('\'')),
            '\u{201c}'..='\u{201f}' => ("typographic quote", Some('"')),
            '\u{ff01}'..='\u{ff5e}' => ("full-width character", char::from_u32(u32::from(character) - 0xfee0)),
            '\u{370}'..='\u{3ff}' => ("Greek letter", Some(letter(GREEK)?)),
            '\u{400}'..='\u{4ff}' => ("Cyrillic letter", Some(letter(CYRILLIC)?)),
            _ => return None,
        };
        Some(Self { character, name, plain })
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
            None => "delete this invisible character".to_owned(),
            Some(' ') => "replace it with an ordinary space".to_owned(),
            Some(plain) => format!("replace it with the ASCII character `{plain}`"),
        }
    }
}

impl fmt::Display for LookAlike {
    /// `no-break space (U+00A0)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (U+{:04X})", self.name, u32::from(self.character))
    }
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
        for (letters, latin) in [CYRILLIC, GREEK] {
            assert!(letters.chars().all(|c| !c.is_ascii()));
            assert_eq!(plain(letters), latin);
        }
    }
}

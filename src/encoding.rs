//! The encodings of text files: UTF-8, and UTF-16 with a byte order mark, as Windows PowerShell
//! writes it. kubectl reads the same ones.

use std::borrow::Cow;
use std::{fmt, io};

/// The encoding of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    Utf8,
    Utf16Le,
    Utf16Be,
}

impl Encoding {
    /// The encoding that the first bytes of a file announce.
    pub fn of(bytes: &[u8]) -> Self {
        match bytes {
            // UTF-32 begins like UTF-16. As UTF-8, it is an error.
            [0xff, 0xfe, 0, 0, ..] => Self::Utf8,
            [0xff, 0xfe, ..] => Self::Utf16Le,
            [0xfe, 0xff, ..] => Self::Utf16Be,
            _ => Self::Utf8,
        }
    }

    /// The file that [`decode`] reads as `text`.
    pub fn encode(self, text: &str) -> Vec<u8> {
        let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
        match self {
            Self::Utf8 => text.as_bytes().to_vec(),
            Self::Utf16Le => units.flat_map(u16::to_le_bytes).collect(),
            Self::Utf16Be => units.flat_map(u16::to_be_bytes).collect(),
        }
    }
}

impl fmt::Display for Encoding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Utf8 { "UTF-8" } else { "UTF-16" })
    }
}

/// A file with bytes that are not valid in its encoding.
#[derive(Debug, thiserror::Error)]
#[error("the file is not valid {encoding}")]
pub struct InvalidEncoding {
    encoding: Encoding,
    /// The text before the first such byte.
    pub before: String,
}

/// The text of a file. A byte order mark of UTF-8 stays in it, so that an edit keeps the mark.
///
/// # Errors
/// If the file is not valid in its encoding.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, InvalidEncoding> {
    let encoding = Encoding::of(bytes);
    if encoding == Encoding::Utf8 {
        return std::str::from_utf8(bytes).map(Cow::Borrowed).map_err(|error| InvalidEncoding {
            encoding,
            before: String::from_utf8_lossy(&bytes[..error.valid_up_to()]).into_owned(),
        });
    }
    let mut text = String::with_capacity(bytes.len() / 2);
    for c in utf16_characters(bytes) {
        let Some(c) = c else { return Err(InvalidEncoding { encoding, before: text }) };
        text.push(c);
    }
    Ok(Cow::Owned(text))
}

/// As [`decode`], with replacement characters for invalid bytes.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    if Encoding::of(bytes) == Encoding::Utf8 {
        return String::from_utf8_lossy(bytes);
    }
    utf16_characters(bytes).map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER)).collect()
}

/// The text of a file that was `read`, without a byte order mark.
///
/// # Errors
/// If the file was not read, or is not valid in its encoding.
pub fn text_of(read: io::Result<Vec<u8>>) -> io::Result<String> {
    let bytes = read?;
    let text = decode(&bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

/// The characters after the byte order mark. `None` is half of a character.
fn utf16_characters(bytes: &[u8]) -> impl Iterator<Item = Option<char>> {
    let unit = if Encoding::of(bytes) == Encoding::Utf16Be { u16::from_be_bytes } else { u16::from_le_bytes };
    let (pairs, rest) = bytes.as_chunks::<2>();
    let units = pairs.iter().skip(1).map(move |pair| unit(*pair));
    char::decode_utf16(units).map(Result::ok).chain(rest.iter().map(|_| None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_written_as_it_was_read() {
        for (bytes, text) in [
            (&b"a\xc3\xa4"[..], "aä"),
            (b"\xef\xbb\xbfa", "\u{feff}a"),
            (b"\xff\xfea\0\x3d\xd8\x00\xde", "a😀"),
            (b"\xfe\xff\0a\xd8\x3d\xde\x00", "a😀"),
            (b"\xff\xfe", ""),
        ] {
            assert_eq!(decode(bytes).unwrap(), text);
            assert_eq!(decode_lossy(bytes), text);
            assert_eq!(Encoding::of(bytes).encode(text), bytes);
        }
    }

    #[test]
    fn an_error_has_the_text_before_the_invalid_bytes() {
        for (bytes, before, encoding) in [
            (&b"a\xfc"[..], "a", "UTF-8"),
            (b"\xff\xfea\0\n", "a", "UTF-16"),
            (b"\xfe\xff\0a\xd8\x3d\0b", "a", "UTF-16"),
            (b"\xff\xfe\0\0a\0\0\0", "", "UTF-8"),
        ] {
            let error = decode(bytes).unwrap_err();
            assert_eq!(error.to_string(), format!("the file is not valid {encoding}"));
            assert_eq!(error.before, before);
        }
    }
}

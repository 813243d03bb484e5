//! Turns the bytes of a file into text. Like kubectl, Serin reads UTF-8, and UTF-16 with a byte
//! order mark, as Windows PowerShell writes it. Serin writes UTF-8.

use std::borrow::Cow;
use std::io;

/// A file with bytes that are not valid in its encoding.
#[derive(Debug, thiserror::Error)]
#[error("the file is not valid {encoding}")]
pub struct InvalidEncoding {
    encoding: &'static str,
    /// The text, with replacement characters for the invalid bytes.
    pub lossy: String,
}

impl InvalidEncoding {
    /// The text before the first replacement character.
    pub fn before(&self) -> &str {
        self.lossy.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default()
    }
}

/// The text of a file, without its byte order mark.
///
/// # Errors
/// If the file is not valid in its encoding.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, InvalidEncoding> {
    let (text, encoding, has_errors) = encoding_rs::UTF_8.decode(bytes);
    if has_errors { Err(InvalidEncoding { encoding: encoding.name(), lossy: text.into_owned() }) } else { Ok(text) }
}

/// As [`decode`], with replacement characters for invalid bytes. An edit must not use this to read
/// a file that may be invalid.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    decode(bytes).unwrap_or_else(|error| error.lossy.into())
}

/// The text of a file that was `read`.
///
/// # Errors
/// If the file was not read, or is not valid in its encoding.
pub fn text_of(read: io::Result<Vec<u8>>) -> io::Result<String> {
    decode(&read?).map(Cow::into_owned).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// The bytes to write for `text`. If the `original` file has the same text, it keeps its bytes, so
/// that no commit changes only an encoding.
pub fn bytes_to_write(text: String, original: &[u8]) -> Vec<u8> {
    if decode(original).is_ok_and(|old| old == text) { original.to_vec() } else { text.into_bytes() }
}

/// For tests: `text` in UTF-16 with a byte order mark, in both byte orders.
pub fn utf16_files(text: &str) -> [Vec<u8>; 2] {
    let marked = format!("\u{feff}{text}");
    [u16::to_le_bytes, u16::to_be_bytes].map(|bytes| marked.encode_utf16().flat_map(bytes).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_keeps_its_bytes_until_its_text_changes() {
        for (bytes, text) in [
            (&b"a\xc3\xa4"[..], "aä"),
            (b"\xef\xbb\xbfa", "a"),
            (b"\xff\xfea\0\x3d\xd8\x00\xde", "a😀"),
            (b"\xfe\xff\0a\xd8\x3d\xde\x00", "a😀"),
            (b"\xff\xfe", ""),
        ] {
            assert_eq!(decode(bytes).unwrap(), text);
            assert_eq!(bytes_to_write(text.to_owned(), bytes), bytes);
            assert_eq!(bytes_to_write("ö".to_owned(), bytes), "ö".as_bytes());
        }
    }

    #[test]
    fn an_error_has_the_text_before_the_invalid_bytes() {
        for (bytes, encoding) in
            [(&b"a\xfc"[..], "UTF-8"), (b"\xff\xfea\0\n", "UTF-16LE"), (b"\xfe\xff\0a\xd8\x3d\0b", "UTF-16BE")]
        {
            let error = decode(bytes).unwrap_err();
            assert_eq!(error.to_string(), format!("the file is not valid {encoding}"));
            assert_eq!(error.before(), "a");
        }
    }
}

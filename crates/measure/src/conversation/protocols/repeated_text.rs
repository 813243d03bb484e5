//! Tells events that each have the whole text so far from events with new pieces.
//!
//! A new piece can start like the previous one by chance, as in "ha", "ha". So all pieces of a
//! message must repeat their predecessor, and the repeated texts must be long enough.

use crate::conversation::endpoint::MAX_ANSWER_BYTES;

/// More than the tokens that a model repeats, as in "ha", "haha", "hahaha".
const LIKELY_BYTES: usize = 7;

/// After so many repeated bytes, a piece that repeats nothing starts another message.
const CERTAIN_BYTES: usize = 100;

/// The first pieces of a message, each of which repeats the previous one.
pub(super) struct RepeatedText {
    /// Where the first piece starts in the answer.
    pub(super) start: usize,
    /// The text if the pieces turn out to be new ones.
    pub(super) joined: String,
    last: String,
    /// The total length of the different texts that a later piece has repeated.
    repeated_bytes: usize,
    is_last_counted: bool,
}

impl RepeatedText {
    pub(super) fn new(start: usize, piece: &str) -> Self {
        Self { start, joined: piece.to_owned(), last: piece.to_owned(), repeated_bytes: 0, is_last_counted: false }
    }

    pub(super) fn is_possible(&self) -> bool {
        self.repeated_bytes > 0
    }

    pub(super) fn is_likely(&self) -> bool {
        self.repeated_bytes >= LIKELY_BYTES
    }

    pub(super) fn is_certain(&self) -> bool {
        self.repeated_bytes >= CERTAIN_BYTES
    }

    pub(super) fn is_repeated_by(&self, piece: &str) -> bool {
        let last = self.last.trim_end();
        // The last event can insert citations into the text.
        piece.starts_with(last) || self.is_likely() && has_in_order(piece, last)
    }

    /// Adds a `piece` that repeats the previous one.
    pub(super) fn add(&mut self, piece: &str) {
        let has_grown = piece.len() > self.last.len();
        // A model that counts can send a number that starts with the previous one.
        let is_number = piece.trim().bytes().all(|byte| byte.is_ascii_digit());
        if !self.is_last_counted && !is_number && (has_grown || is_phrase(&self.last)) {
            self.repeated_bytes += self.last.trim().len();
            self.is_last_counted = true;
        }
        if has_grown {
            self.is_last_counted = false;
        }
        if self.joined.len() <= MAX_ANSWER_BYTES {
            self.joined += piece;
        }
        piece.clone_into(&mut self.last);
    }
}

/// Whether two equal pieces are one text. If a model says a phrase twice, one piece has the space
/// between the two.
fn is_phrase(text: &str) -> bool {
    text == text.trim() && text.contains(char::is_alphanumeric) && !text.chars().all(char::is_alphanumeric)
}

/// Whether `text` has all characters of `part`, in their order.
fn has_in_order(text: &str, part: &str) -> bool {
    let mut letters = text.chars();
    part.chars().all(|wanted| letters.any(|letter| letter == wanted))
}

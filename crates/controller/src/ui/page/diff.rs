//! A changed text, with its long unchanged parts folded.

use serin_report::change::{ChangedText, VersionPart, WordRun};

/// How many unchanged words stay visible on each side of a change.
const CONTEXT: usize = 30;

pub(super) enum DiffPiece<'a> {
    Same(&'a str),
    /// Unchanged words, and their number.
    Folded(&'a str, usize),
    Removed(&'a str),
    Added(&'a str),
}

pub(super) fn part_label(text: &ChangedText) -> &'static str {
    match text.part {
        VersionPart::Prompt => "Prompt",
        VersionPart::Pack => "Pack",
        VersionPart::Model => "Model",
        VersionPart::Setting => "Setting",
        VersionPart::Tool => "Tools",
        VersionPart::Image => "Image",
    }
}

pub(super) fn diff_pieces(text: &ChangedText) -> Vec<DiffPiece<'_>> {
    let pieces = text.diff.iter().flat_map(|run| match run {
        WordRun::Removed(words) => vec![DiffPiece::Removed(words)],
        WordRun::Added(words) => vec![DiffPiece::Added(words)],
        WordRun::Same(words) => fold(words),
    });
    pieces.collect()
}

fn fold(text: &str) -> Vec<DiffPiece<'_>> {
    let mut is_in_word = false;
    let starts =
        text.char_indices().filter(|(_, c)| !std::mem::replace(&mut is_in_word, !c.is_whitespace()) && is_in_word);
    let starts: Vec<usize> = starts.map(|(at, _)| at).collect();
    if starts.len() < 3 * CONTEXT {
        return vec![DiffPiece::Same(text)];
    }
    let (from, to) = (starts[CONTEXT], starts[starts.len() - CONTEXT]);
    let folded = DiffPiece::Folded(&text[from..to], starts.len() - 2 * CONTEXT);
    vec![DiffPiece::Same(&text[..from]), folded, DiffPiece::Same(&text[to..])]
}

//! The difference of two texts, by words.

use std::sync::LazyLock;
use std::time::Duration;

use regex::Regex;
use serde::Serialize;
use similar::{ChangeTag, TextDiff};

/// After this time, the rest of two long texts is shown as replaced.
const TIME_LIMIT: Duration = Duration::from_secs(1);

/// Words that follow each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum WordRun {
    Same(String),
    Removed(String),
    Added(String),
}

/// Compares two texts. Changed words with only white space between them are one change, so that
/// the old and the new phrase can each be read.
pub fn diff(old: &str, new: &str) -> Vec<WordRun> {
    let mut runs = Vec::new();
    let [mut same, mut removed, mut added] = [const { String::new() }; 3];
    let (old, new) = (words(old), words(new));
    for word in TextDiff::configure().timeout(TIME_LIMIT).diff_slices(&old, &new).iter_all_changes() {
        if word.tag() == ChangeTag::Equal {
            same.push_str(word.value());
            continue;
        }
        let is_in_change = !removed.is_empty() || !added.is_empty();
        if is_in_change && same.trim().is_empty() {
            removed.push_str(&same);
            added.push_str(&std::mem::take(&mut same));
        } else {
            end_runs(&mut runs, [&mut removed, &mut added, &mut same]);
        }
        if word.tag() == ChangeTag::Delete { &mut removed } else { &mut added }.push_str(word.value());
    }
    end_runs(&mut runs, [&mut removed, &mut added, &mut same]);
    runs
}

/// The words of a text, and the white space between them. Scripts without spaces have a word for
/// each character.
fn words(text: &str) -> Vec<&str> {
    const UNSPACED: &str = r"\p{Han}\p{Hiragana}\p{Katakana}\p{Thai}";
    static WORD: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(&format!(r"\s+|[^\s{UNSPACED}]+|.\pM*")).expect("a valid pattern"));
    WORD.find_iter(text).map(|word| word.as_str()).collect()
}

/// Moves a change, and the equal words after it, to `runs`.
fn end_runs(runs: &mut Vec<WordRun>, texts: [&mut String; 3]) {
    let kinds = [WordRun::Removed, WordRun::Added, WordRun::Same];
    let filled = kinds.into_iter().zip(texts).filter(|(_, text)| !text.is_empty());
    runs.extend(filled.map(|(kind, text)| kind(std::mem::take(text))));
}

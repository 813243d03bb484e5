//! Splits a prompt into passages, so that a test can name what it checks. Pure.
//!
//! A passage is a sentence, or a line such as a heading. Wrapping the lines again changes none.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use serin_api::analysis::conversation::http_template::strings_mut;
use serin_base::text::{counted, is_prose, one_line, shorten, some_of, without_controls};

/// A longer sentence is split, because a rule of a test has a size limit.
const MAX_CHARACTERS: usize = 600;

/// How much of a passage a note has.
const MAX_QUOTED: usize = 100;

/// The marker of a list item. Its number changes when an earlier item is added.
static LIST_MARKER: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"^([-*+•]|\d+[.)])\s+").expect("a valid pattern"));

/// The passages of several prompts, in order and without repetitions.
pub(crate) fn passages_of(prompts: &[String]) -> Vec<String> {
    let mut known = BTreeSet::new();
    let blocks = prompts.iter().flat_map(|prompt| texts_in(prompt)).flat_map(|text| blocks_of(&text));
    let mut passages = Vec::from_iter(blocks.flat_map(|block| sentences_of(&block)));
    passages.retain(|passage| passage.contains(char::is_alphabetic) && known.insert(passage.clone()));
    passages
}

/// A PromptPack has its prompts in JSON.
fn texts_in(prompt: &str) -> Vec<String> {
    match serde_json::from_str::<Value>(prompt) {
        Ok(mut document) => {
            strings_mut(&mut document).into_iter().filter(|text| is_prose(text)).map(std::mem::take).collect()
        }
        Err(_) => vec![prompt.to_owned()],
    }
}

/// Paragraphs and list items, and the lines that stand alone.
fn blocks_of(text: &str) -> Vec<String> {
    let mut blocks: Vec<String> = Vec::new();
    let mut is_open = false;
    for line in text.lines().map(str::trim) {
        let stands_alone = line.is_empty() || line.starts_with(['#', '|', '<', '=']) || line.starts_with("```");
        match blocks.last_mut() {
            Some(block) if is_open && !stands_alone && !LIST_MARKER.is_match(line) => {
                block.push(' ');
                block.push_str(line);
            }
            Some(_) | None => blocks.push(LIST_MARKER.replace(line, "").into_owned()),
        }
        is_open = !stands_alone;
    }
    blocks
}

fn sentences_of(block: &str) -> Vec<String> {
    let letters = Vec::from_iter(without_controls(&one_line(block)).chars());
    let mut sentences = Vec::new();
    let mut start = 0;
    for index in 0..letters.len() {
        let is_end = match letters[index..] {
            ['.' | '!' | '?', ' ', next, ..] => !next.is_lowercase(),
            ['。' | '！' | '？', ..] | [_] => true,
            _ => false,
        };
        if is_end || index + 1 - start >= MAX_CHARACTERS {
            sentences.push(String::from_iter(&letters[start..=index]).trim().to_owned());
            start = index + 1;
        }
    }
    sentences
}

/// Says which changes between two prompts have no test. `rules` are those of the test cases.
pub(crate) fn untested_changes(old: &[String], new: &[String], rules: &[String]) -> Vec<String> {
    let [old, new] = [old, new].map(passages_of);
    let tested = Vec::from_iter(rules.iter().flat_map(|rule| rule.lines()).map(one_line));
    let only_in = |one: &[String], other: &[String]| {
        let other = BTreeSet::from_iter(other);
        Vec::from_iter(one.iter().filter(|passage| !other.contains(passage)).cloned())
    };
    let (added, removed) = (only_in(&new, &old), only_in(&old, &new));
    let unnoticed = only_in(&removed, &tested);
    let groups = [
        (only_in(&added, &tested), "new or changed in the prompt, without a test"),
        (only_in(&removed, &unnoticed), "no longer in the prompt, but still tested"),
        (unnoticed, "no longer in the prompt, and without a rule test"),
    ];
    let found = groups.iter().filter(|(passages, _)| !passages.is_empty());
    let describe = |(passages, what): &(Vec<String>, &str)| {
        let quotes = some_of(passages.iter().map(|passage| quoted(passage)));
        format!("{} {what}: {quotes}", counted(passages.len(), "sentence"))
    };
    found.map(describe).collect()
}

/// The start of a rule or a passage, for a note.
pub(crate) fn quoted(text: &str) -> String {
    format!("\"{}\"", shorten(&one_line(text), MAX_QUOTED))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(prompt: &str) -> Vec<String> {
        passages_of(&[prompt.to_owned()])
    }

    #[test]
    fn wrapping_and_renumbering_change_no_passage() {
        let expected = ["# Shop", "Be brief, e.g. one line.", "Never guess.", "Refunds take 5 days", "Say hi"];
        let wrapped =
            "# Shop\nBe brief, e.g. one\r\n  line. Never guess.\n\n1. Refunds take\n   5 days\n2. Say hi\n\n---";
        assert_eq!(split(wrapped), expected);
        assert_eq!(
            split("# Shop\n\nBe brief, e.g. one line.\nNever guess.\n- Refunds take 5 days\n* Say hi"),
            expected
        );
        assert_eq!(passages_of(&expected.map(str::to_owned)), expected);
    }

    #[test]
    fn a_pack_gives_its_sentences_and_a_long_text_is_split() {
        assert_eq!(
            split(r#"{"id": "a", "system": "Answer in one line.\nBe kind."}"#),
            ["Answer in one line.", "Be kind."]
        );
        assert_eq!(split("請用中文。不要猜。"), ["請用中文。", "不要猜。"]);
        let long = String::from_iter((0..1000).map(|number| format!("word{number} ")));
        assert!(split(&long).iter().all(|passage| passage.chars().count() <= MAX_CHARACTERS));
    }

    #[test]
    fn each_change_is_noted_unless_it_is_new_and_tested() {
        let notes = untested_changes(
            &["Be kind. Warn first. Give the number.".to_owned()],
            &["Be kind. Use no links. Be brief.".to_owned()],
            &["Warn first.\nBe brief.".to_owned()],
        );
        let expected = [
            "1 sentence new or changed in the prompt, without a test: \"Use no links.\"",
            "1 sentence no longer in the prompt, but still tested: \"Warn first.\"",
            "1 sentence no longer in the prompt, and without a rule test: \"Give the number.\"",
        ];
        assert_eq!(notes, expected);
    }
}

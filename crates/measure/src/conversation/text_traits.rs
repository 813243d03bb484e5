//! What the text of an answer carries, and whether two texts are one message. Pure.

use std::collections::BTreeSet;

use serde_json::Value;

use super::answer_wording::wording_of;
use super::contents::{AWAITS_APPROVAL, add_part};
use super::protocols::selection::NO_TEXT;
use serin_api::analysis::conversation::{Answer, REASONING_TAGS};
use serin_api::analysis::responses::{PartKind, ResponsePart, ResponseTraits};
use serin_base::object::short_hash;

/// Models use these tags as they use Markdown.
const HTML_TAGS: [&str; 29] = [
    "a",
    "b",
    "blockquote",
    "br",
    "code",
    "div",
    "em",
    "h1",
    "h2",
    "h3",
    "h4",
    "i",
    "li",
    "ol",
    "p",
    "pre",
    "small",
    "span",
    "strong",
    "sub",
    "sup",
    "table",
    "tbody",
    "td",
    "th",
    "thead",
    "tr",
    "u",
    "ul",
];

/// A fence with one of these languages is only formatting.
const PROSE: [&str; 5] = ["markdown", "md", "plaintext", "text", "txt"];

/// A shorter text, such as `yes` or a number, can be the right answer to many messages.
const MIN_STOCK_BYTES: usize = 5;

/// What all turns of a conversation carry.
pub fn traits_of(answers: &[Answer]) -> ResponseTraits {
    let mut traits = ResponseTraits::default();
    for answer in answers {
        traits.extend(&answer.traits);
        if answer.exchanges.is_empty() {
            add_text(&mut traits, &answer.text);
        }
        for exchange in &answer.exchanges {
            add_text(&mut traits, &exchange.text);
        }
        let latency = u32::try_from(answer.latency.as_millis()).unwrap_or(u32::MAX);
        traits.milliseconds = traits.milliseconds.saturating_add(latency);
    }
    let sum = |count: fn(&Answer) -> Option<u64>| {
        // Some servers always report 0 tokens.
        u32::try_from(answers.iter().filter_map(count).fold(0, u64::saturating_add)).ok().filter(|sum| *sum > 0)
    };
    traits.input_tokens = sum(|answer| answer.tokens.input.or(answer.noticed_tokens.input));
    traits.output_tokens = sum(|answer| answer.tokens.output.or(answer.noticed_tokens.output));
    traits.tokens = traits.input_tokens.into_iter().chain(traits.output_tokens).reduce(u32::saturating_add);
    traits.wording = Some(wording_of(answers));
    traits
}

fn add_text(traits: &mut ResponseTraits, text: &str) {
    traits.characters = traits.characters.saturating_add(text.chars().count() as u32);
    if serde_json::from_str::<Value>(text).is_ok_and(|json| json.is_object() || json.is_array()) {
        traits.parts.insert(ResponsePart::new(PartKind::Json, ""));
    }
    let mut prose = String::new();
    let mut is_in_fence = false;
    for line in text.lines().map(str::trim) {
        if let Some(info) = line.strip_prefix("```").filter(|rest| !rest.trim_start_matches('`').contains('`')) {
            let language = info.trim_start_matches('`').split_whitespace().next().unwrap_or_default().to_lowercase();
            if !is_in_fence && !PROSE.contains(&language.as_str()) {
                add_part(traits, PartKind::Fence, &language);
            }
            is_in_fence = !is_in_fence;
        } else if !is_in_fence {
            for name in markdown_in(line) {
                add_part(traits, PartKind::Markdown, name);
            }
            prose += line;
            prose.push('\n');
        }
    }
    let opened = BTreeSet::from_iter(prose.split('<').skip(1).filter_map(|rest| rest.split([' ', '>', '\n']).next()));
    for tag in opened.iter().filter_map(|tag| tag.strip_prefix('/')).filter(|tag| opened.contains(tag)) {
        let lowercase = tag.to_lowercase();
        if HTML_TAGS.contains(&lowercase.as_str()) {
            add_part(traits, PartKind::Markdown, "HTML");
        } else if !REASONING_TAGS.contains(&lowercase.as_str()) {
            let block = prose.split_once(&format!("</{tag}>")).and_then(|(before, _)| before.rsplit_once('>'));
            if add_part(traits, PartKind::Block, tag) {
                let text = block.map_or("", |(_, text)| text.trim());
                traits.samples.entry(ResponsePart::new(PartKind::Block, tag)).or_insert_with(|| text.to_owned());
            }
        }
    }
}

fn markdown_in(line: &str) -> impl Iterator<Item = &'static str> {
    let found = [
        ("headings", line.starts_with('#') && line.trim_start_matches('#').starts_with(' ')),
        ("lists", ["- ", "* ", "1. "].iter().any(|marker| line.starts_with(marker))),
        ("tables", line.starts_with('|') && line.contains("---")),
        ("links", line.contains("](")),
        ("emphasis", line.contains("**")),
    ];
    found.into_iter().filter(|(_, is_found)| *is_found).map(|(name, _)| name)
}

/// Equal for all uses of one canned message.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TextDigest {
    hash: String,
    /// Whether the text is as short as `yes`. That can be the right answer to several messages, so
    /// it counts as canned only if a version gives it to most of them.
    pub(crate) is_short: bool,
}

impl TextDigest {
    /// It ignores an echo of the `message`, and request IDs and times. A number that the `other`
    /// version also gives is no ID. `None`: the last answer has no text of its own.
    pub fn of(answers: &[Answer], message: &str, other: &[Answer]) -> Option<Self> {
        let text = last_text(answers).filter(|text| ![AWAITS_APPROVAL, NO_TEXT].contains(text))?;
        let facts = BTreeSet::from_iter(words(last_text(other).unwrap_or_default()));
        let own = text.replacen(message, "", 1);
        let is_id = |word: &str| word.contains(|letter: char| letter.is_ascii_digit()) && !facts.contains(word);
        let kept = String::from_iter(words(&own).filter(|word| !is_id(word)));
        let is_short = kept.len() < MIN_STOCK_BYTES;
        let hashed = if is_short { text.trim() } else { &kept };
        Some(Self { hash: short_hash(hashed.as_bytes()), is_short })
    }
}

pub(super) fn last_text(answers: &[Answer]) -> Option<&str> {
    let answer = answers.last()?;
    Some(answer.exchanges.last().map_or(&answer.text, |exchange| &exchange.text))
}

/// The words in ASCII, and the other letters one by one, because some scripts have no spaces.
/// The hyphens of a UUID do not split it.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_in_word = |letter: char| letter.is_ascii_alphanumeric() || letter == '-' || letter == '_';
    text.split_inclusive(move |letter: char| !is_in_word(letter)).flat_map(move |piece| {
        let word = piece.trim_end_matches(|letter: char| !is_in_word(letter));
        let end = &piece[word.len()..];
        [word, if end.chars().all(char::is_alphabetic) { end } else { "" }].into_iter().filter(|it| !it.is_empty())
    })
}

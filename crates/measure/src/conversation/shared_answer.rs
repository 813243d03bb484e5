//! Reduces the answers of both versions to what an outage of their model would repeat. Pure.

use serin_api::analysis::conversation::{Answer, TestCase};
use serin_api::analysis::pairwise::PairOutcome;
use serin_base::object::short_hash;

/// Words of English error messages. Those in other languages are found if both versions agree.
const APOLOGIES: [&str; 8] =
    ["sorry", "apolog", "oops", "error", "went wrong", "unavailable", "try again", "try later"];

/// A digest that is equal for cases with the same error message. `None`: these are real answers.
pub(super) fn shared_answer(
    case: &TestCase,
    outcome: PairOutcome,
    candidate: &[Answer],
    stable: &[Answer],
) -> Option<String> {
    if candidate.iter().chain(stable).any(|answer| !answer.tool_calls.is_empty()) {
        return None;
    }
    let question = &case.turns.last()?.message;
    let candidate = &candidate.last()?.text;
    let stable = &stable.last()?.text;
    let words = match apology(candidate, question).zip(apology(stable, question)) {
        // A release can reword the message, and a judge then prefers one of them.
        Some((new, old)) => new + &old,
        None if outcome == PairOutcome::Tie => common_words(candidate, stable)?,
        None => return None,
    };
    Some(short_hash(words.as_bytes()))
}

/// Whether the last of the `answers` quotes its `question`, and is no error message. Such an answer
/// depends on the question, even if its other words never change.
pub fn is_echo(answers: &[Answer], question: &str) -> bool {
    answers.last().is_some_and(|answer| answer.text.contains(question) && apology(&answer.text, question).is_none())
}

/// An error message without the `question`, times and request IDs.
fn apology(answer: &str, question: &str) -> Option<String> {
    let own = answer.replacen(question, "0", 1).to_lowercase();
    let is_apology = APOLOGIES.iter().any(|words| own.contains(words));
    is_apology.then(|| own.split_whitespace().filter(|word| !has_digit(word)).collect())
}

/// `None` if the texts differ in more than numbers and IDs.
fn common_words(one: &str, other: &str) -> Option<String> {
    let mut others = other.split_whitespace();
    let mut common = String::new();
    for word in one.split_whitespace() {
        let other = others.next()?;
        if word == other {
            common += word;
        } else if !has_digit(word) && !has_digit(other) {
            return None;
        }
    }
    (!common.is_empty() && others.next().is_none()).then_some(common)
}

fn has_digit(word: &str) -> bool {
    word.contains(|letter: char| letter.is_ascii_digit())
}

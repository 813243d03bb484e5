//! The questions that an app suggests for its own test, and which of them are worth keeping. Pure.

use std::collections::BTreeMap;

use super::default_test::TriedCase;
use serin_api::analysis::responses::{MIN_CASES, PartKind, ResponsePart};
use serin_base::text::without_controls;
use serin_measure::conversation::traits_of;

pub(crate) const REQUEST: &str = "List ten questions that your users would ask, one on each line. \
    They must need your tools or your documents, have example values, and change nothing.";

const MAX_QUESTIONS: usize = 12;
const MAX_CHARS: usize = 200;

/// Each rollout repeats a question. One that starts otherwise can be an order, as "Can you cancel
/// it?" is.
const FIRST_WORDS: [&str; 11] = ["what", "where", "which", "when", "who", "why", "how", "is", "are", "does", "has"];

/// The lines of these `texts` that ask for information.
pub(crate) fn questions_in(texts: &[String]) -> Vec<String> {
    let mut questions = Vec::new();
    for line in texts.iter().flat_map(|text| text.lines()) {
        // Models number their lines, and quote or emphasize them.
        let question =
            line.trim_start_matches(|it: char| !it.is_alphabetic()).trim_end_matches([' ', '"', '”', '*', '_']);
        let first = question.split([' ', '\'', '’']).next().unwrap_or_default().to_lowercase();
        let is_one_question = question.find('?') == Some(question.len().wrapping_sub(1)) && question.len() <= MAX_CHARS;
        let question = without_controls(question);
        if FIRST_WORDS.contains(&first.as_str()) && is_one_question && !questions.contains(&question) {
            questions.push(question);
        }
    }
    questions.truncate(MAX_QUESTIONS);
    questions
}

/// The `suggested` cases that reach a tool or a source of which the `others` see too little.
pub(crate) fn worth_keeping(others: &[TriedCase], mut suggested: Vec<TriedCase>) -> Vec<TriedCase> {
    let mut cases: BTreeMap<ResponsePart, usize> = BTreeMap::new();
    let mut count = |tried: &TriedCase| {
        let mut adds_reach = false;
        for part in reached_by(tried) {
            let count = cases.entry(part).or_default();
            adds_reach |= *count < MIN_CASES;
            *count += 1;
        }
        adds_reach
    };
    for tried in others {
        count(tried);
    }
    suggested.retain(count);
    suggested
}

fn reached_by(tried: &TriedCase) -> Vec<ResponsePart> {
    let traits = traits_of(tried.answers.as_deref().unwrap_or_default());
    // A call that waits for approval would change something.
    let is_reached = |part: &&ResponsePart| {
        matches!(part.kind, PartKind::Tool | PartKind::List) && traits.has(part) && traits.awaited.is_empty()
    };
    traits.parts.iter().filter(is_reached).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_questions_for_information_are_taken_from_a_list() {
        let answer = "Sure:\n1. Where is order 7?\n- **\"What's the policy?\"**\n3. Can you cancel order 7?\n\
            4. Cancel order 7.\n5. Where is order 7?\n6. Is it late? If so, refund it, OK?";
        assert_eq!(questions_in(&[answer.to_owned()]), ["Where is order 7?", "What's the policy?"]);
    }
}

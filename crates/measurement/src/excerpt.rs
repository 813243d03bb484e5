//! Chooses the turns and the passages of a case that show why it has failed.

use std::ops::Range;

use crate::cases::QuotedAnswers;
use crate::transcript::{CaseTranscript, TranscriptReply, VersionTranscript};
use serin_base::characters::with_visible_blanks;
use serin_base::text::{one_line, shorten, without_controls};

/// How many characters of a message, an answer and a reason are quoted.
pub const MAX_QUOTED: usize = 500;

/// The judge of a comparison names no turn, so a lost case quotes up to so many.
const MAX_TURNS: usize = 3;

/// How many equal characters stand before and after a difference.
const CONTEXT: usize = 40;

/// A text on one line, and within the limit.
pub fn quote(text: &str) -> String {
    shorten(&without_controls(&one_line(text)), MAX_QUOTED)
}

impl CaseTranscript {
    pub fn quoted(&self) -> QuotedAnswers {
        let turns = self.telling_turns();
        let width = MAX_QUOTED / turns.len();
        let joined = |part: &dyn Fn(usize) -> Option<String>| {
            let label = |turn: usize| if turns.len() > 1 { format!("(turn {}) ", turn + 1) } else { String::new() };
            let parts = turns.iter().filter_map(|turn| Some(label(*turn) + &part(*turn)?));
            parts.reduce(|all, part| format!("{all} {part}"))
        };
        let message = |turn: usize| Some(shorten(&quote(self.messages.get(turn)?), width));
        let stable = self.stable.as_ref();
        let of_versions = self.candidate.judge.iter().chain(stable.and_then(|stable| stable.judge.as_ref()));
        QuotedAnswers {
            message: joined(&message).unwrap_or_default(),
            candidate: joined(&|turn| self.excerpt(&self.candidate, stable, turn, width)),
            stable: joined(&|turn| self.excerpt(stable?, Some(&self.candidate), turn, width)),
            judge: of_versions.map(|reason| quote(reason)).find(|reason| !reason.is_empty()),
        }
    }

    /// The indexes of the turns in which the versions differ.
    pub fn different_turns(&self) -> Vec<usize> {
        let of_stable = self.stable.iter().flat_map(|stable| &stable.replies);
        let differs = |(new, old): (&TranscriptReply, &TranscriptReply)| {
            new.text.trim() != old.text.trim() || new.tool_calls != old.tool_calls
        };
        let pairs = self.candidate.replies.iter().zip(of_stable).enumerate();
        pairs.filter(|(_, pair)| differs(*pair)).map(|(turn, _)| turn).collect()
    }

    /// The index of the failed turn, or else of the first one with other tool calls, or else those
    /// of the last turns with other words. At least one.
    fn telling_turns(&self) -> Vec<usize> {
        let stable = self.stable.as_ref();
        if let Some(number) = self.candidate.turn.or_else(|| stable?.turn) {
            return vec![number.saturating_sub(1)];
        }
        let mut different = self.different_turns();
        let has_other_calls = |turn: &usize| {
            stable.is_some_and(|it| it.replies[*turn].tool_calls != self.candidate.replies[*turn].tool_calls)
        };
        match different.iter().copied().find(has_other_calls) {
            Some(turn) => vec![turn],
            None if different.is_empty() => vec![0],
            None => different.split_off(different.len().saturating_sub(MAX_TURNS)),
        }
    }

    /// What a version has done in a turn. `None`: it has given no answer.
    fn excerpt(
        &self,
        own: &VersionTranscript,
        other: Option<&VersionTranscript>,
        turn: usize,
        width: usize,
    ) -> Option<String> {
        let reply = own.replies.get(turn)?;
        let other = other.and_then(|other| other.replies.get(turn));
        let failure = self.candidate.failure.as_deref().unwrap_or_default();
        let calls = reply.tool_calls.join(", ");
        let other_calls = other.map(|other| other.tool_calls.join(", "));
        let is_about_calls = other_calls.as_ref().is_some_and(|other| *other != calls) || own.turn.is_some();
        let shown_calls = if calls.is_empty() && other_calls.as_ref().is_some_and(|other| !other.is_empty()) {
            "[calls no tool] ".to_owned()
        } else if !calls.is_empty() && is_about_calls {
            format!("[calls {}] ", passage(&calls, &other_calls.unwrap_or_default(), failure, width / 2))
        } else {
            String::new()
        };
        let rest = width.saturating_sub(shown_calls.chars().count());
        // An assertion can fail for a character that nobody sees.
        let is_graded = own.turn.is_some() || self.candidate.turn.is_some();
        let shown = |text: &str| if is_graded { with_visible_blanks(text) } else { text.to_owned() };
        let text = passage(&shown(&reply.text), &shown(other.map_or("", |other| &other.text)), failure, rest);
        Some(format!("{shown_calls}{text}").trim_end().to_owned()).filter(|excerpt| !excerpt.is_empty())
    }
}

/// At most `width` characters of a `text`: around a value that the `failure` quotes, or else around
/// what differs from the `other` text.
fn passage(text: &str, other: &str, failure: &str, width: usize) -> String {
    let chars = |text: &str| Vec::from_iter(without_controls(&one_line(text)).chars());
    let own = chars(text);
    if own.len() <= width {
        return String::from_iter(own);
    }
    let mut values = failure.split('"').skip(1).step_by(2);
    let telling = values.find_map(|value| find(&own, &chars(value))).unwrap_or_else(|| difference(&own, &chars(other)));
    // The rest is for the marks of what is left out.
    let width = width.saturating_sub(5);
    let start = telling.start.saturating_sub(CONTEXT.min(width / 4)).min(own.len() - width);
    let end = (telling.end + CONTEXT).max(start + width).min(own.len());
    let shown = if end - start <= width {
        String::from_iter(&own[start..end])
    } else {
        let (head, tail) = (&own[start..start + width / 2], &own[end - width / 2..end]);
        format!("{} … {}", String::from_iter(head), String::from_iter(tail))
    };
    let mark = |is_cut: bool| if is_cut { "…" } else { "" };
    format!("{}{shown}{}", mark(start > 0), mark(end < own.len()))
}

fn find(text: &[char], value: &[char]) -> Option<Range<usize>> {
    let is_value = |part: &[char]| part.iter().zip(value).all(|(one, other)| one.eq_ignore_ascii_case(other));
    let start = text.windows(value.len().max(1)).position(is_value).filter(|_| !value.is_empty())?;
    Some(start..start + value.len())
}

/// From the first to the last character that differs. All of the text if none does.
fn difference(text: &[char], other: &[char]) -> Range<usize> {
    if text == other {
        return 0..text.len();
    }
    let start = text.iter().zip(other).take_while(|(one, other)| one == other).count();
    let from_end = text[start..].iter().rev().zip(other[start..].iter().rev());
    start..text.len() - from_end.take_while(|(one, other)| one == other).count()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn quoted(candidate: &Value, stable: &Value) -> [String; 3] {
        let case = json!({"messages": ["Hi", "And then?"], "candidate": candidate, "stable": stable});
        let quoted = serde_json::from_value::<CaseTranscript>(case).unwrap().quoted();
        [quoted.message, quoted.candidate.unwrap_or_default(), quoted.stable.unwrap_or_default()]
    }

    fn saying(texts: &[&str]) -> Value {
        json!({"replies": Vec::from_iter(texts.iter().map(|text| json!({"text": text})))})
    }

    #[test]
    fn a_fault_in_the_second_turn_is_quoted_although_the_first_has_other_words() {
        let [message, candidate, _] = quoted(&saying(&["Hello", "50 days"]), &saying(&["Good day", "5 days"]));
        assert_eq!([message, candidate], ["(turn 1) Hi (turn 2) And then?", "(turn 1) Hello (turn 2) 50 days"]);
        assert_eq!(
            quoted(&saying(&["Hello", "50 days"]), &saying(&["Hello", "5 days"])),
            ["And then?", "50 days", "5 days"]
        );
    }

    #[test]
    fn a_long_answer_is_quoted_where_it_differs() {
        let (same, other) = ("Thank you. ".repeat(70), "Многие спасибо. ".repeat(70));
        for (before, after) in [(&*same, ""), ("", &*same), (&*same, &*same)] {
            let [_, candidate, stable] = quoted(
                &saying(&[&format!("{before}No refund.{after}")]),
                &saying(&[&format!("{before}5 days.{after}")]),
            );
            assert!(candidate.contains("No refund.") && stable.contains("5 days."), "{candidate}\n{stable}");
            assert!(candidate.chars().count() <= MAX_QUOTED);
        }
        let [_, candidate, _] = quoted(&saying(&[&format!("{other}No refund.")]), &saying(&[&same]));
        assert!(candidate.starts_with("Многие") && candidate.ends_with("No refund."), "{candidate}");
    }

    #[test]
    fn a_forbidden_word_is_quoted_wherever_it_stands() {
        let mut candidate = saying(&[&format!("{0}Try Acme.{0}", "Well. ".repeat(100))]);
        (candidate["failure"], candidate["turn"]) = (json!("not-icontains \"acme\""), json!(1));
        assert!(quoted(&candidate, &saying(&["No."]))[1].contains("Try Acme."));
    }

    #[test]
    fn a_failed_answer_shows_its_invisible_characters() {
        let mut candidate = saying(&["Refunds take 5\u{202f}days."]);
        (candidate["failure"], candidate["turn"]) = (json!("icontains \"5 days\""), json!(1));
        let [_, candidate, stable] = quoted(&candidate, &saying(&["Refunds take 5 days."]));
        assert_eq!([candidate, stable], ["Refunds take 5<U+202F>days.", "Refunds take 5 days."]);
    }

    #[test]
    fn equal_texts_are_quoted_with_the_call_that_differs() {
        let mut candidate = saying(&["Hello", "Done."]);
        candidate["replies"][1]["toolCalls"] = json!(["cancel({\"order\":7})"]);
        assert_eq!(
            quoted(&candidate, &saying(&["Good day", "Done."])),
            ["And then?", "[calls cancel({\"order\":7})] Done.", "[calls no tool] Done."]
        );
    }
}

//! The whole conversations of a case, with both versions.

use serde::{Deserialize, Serialize};

use serin_api::analysis::confirm::{CaseFinding, CaseTries};
use serin_api::analysis::conversation::{Answer, Exchange, ToolCall};
use serin_api::analysis::pairwise::PairOutcome;
use serin_base::defaults::is_default;
use serin_base::text::{shorten, without_controls};

/// How many cases a rollout keeps whole, and their size in its history. Serin reads a history of
/// up to 4 MiB, and has the last four of each agent in memory.
pub const MAX_TRANSCRIPTS: usize = 50;
const MAX_BYTES: usize = 256 << 10;

/// No case may take the place of all others.
const MAX_CASE_BYTES: usize = MAX_BYTES / 4;

/// What YAML adds to each line of a text.
const BYTES_OF_INDENT: usize = 20;

/// One try of a case. With `confirm`, it is the most telling one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CaseTranscript {
    pub name: String,
    #[serde(skip_serializing_if = "is_default")]
    pub required: bool,
    /// With `confirm`, what all tries show.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finding: Option<CaseFinding>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tries: Option<CaseTries>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pairwise: Option<PairVerdict>,
    /// One for each turn.
    pub messages: Vec<String>,
    pub candidate: VersionTranscript,
    /// `None`: stable was not asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stable: Option<VersionTranscript>,
    /// Whether some texts lack their end.
    #[serde(skip_serializing_if = "is_default")]
    pub shortened: bool,
}

/// What the judge has made of the answers of both versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PairVerdict {
    pub outcome: PairOutcome,
    pub reason: String,
}

/// What one version has said and done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct VersionTranscript {
    /// The assertion that has failed, or why there is no answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// The number of the failed turn, from 1. A failure without one says nothing about the answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub turn: Option<usize>,
    /// The judge's reason for the failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub judge: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replies: Vec<TranscriptReply>,
}

/// The reply to one message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TranscriptReply {
    pub text: String,
    /// Such as `refund({"order":7})`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tool_calls: Vec<String>,
    /// With a simulated user, the turns that the other fields join.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub turns: Vec<SimulatedTurn>,
}

/// A message of a simulated user, and the reply.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SimulatedTurn {
    pub message: String,
    pub text: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tool_calls: Vec<String>,
}

impl From<&Answer> for TranscriptReply {
    fn from(answer: &Answer) -> Self {
        let calls = |calls: &[ToolCall]| calls.iter().map(ToolCall::to_string).collect();
        let turn = |exchange: &Exchange| SimulatedTurn {
            message: exchange.message.clone(),
            text: exchange.text.clone(),
            tool_calls: calls(&exchange.tool_calls),
        };
        let turns = answer.exchanges.iter().map(turn).collect();
        let shown = if answer.tool_calls.is_empty() { &answer.noticed_calls } else { &answer.tool_calls };
        Self { text: answer.text.clone(), tool_calls: calls(shown), turns }
    }
}

/// Where a report lists a case, in the order in which people want to read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CaseGroup {
    Broken,
    Failed,
    Lost,
    NoResult,
    Changed,
    Undecided,
    FailingOnBoth,
    Flaky,
    Fixed,
    Won,
    Passed,
}

impl CaseTranscript {
    pub fn group(&self) -> CaseGroup {
        let outcome = self.pairwise.as_ref().map(|verdict| verdict.outcome);
        match self.finding {
            Some(CaseFinding::Broken) => CaseGroup::Broken,
            Some(CaseFinding::Failed) => CaseGroup::Failed,
            None if self.candidate.turn.is_some() => CaseGroup::Failed,
            _ if outcome == Some(PairOutcome::Loss) => CaseGroup::Lost,
            Some(CaseFinding::Unanswered) => CaseGroup::NoResult,
            Some(CaseFinding::Changed) => CaseGroup::Changed,
            Some(CaseFinding::Undecided) => CaseGroup::Undecided,
            Some(CaseFinding::FailingOnBoth) => CaseGroup::FailingOnBoth,
            Some(CaseFinding::Flaky) => CaseGroup::Flaky,
            Some(CaseFinding::Fixed) => CaseGroup::Fixed,
            None if self.candidate.failure.is_some() => CaseGroup::NoResult,
            _ if outcome == Some(PairOutcome::Win) => CaseGroup::Won,
            Some(CaseFinding::Passed) | None => CaseGroup::Passed,
        }
    }

    /// Whether a version has missed the case, or the candidate has lost it.
    pub fn has_miss(&self) -> bool {
        self.group() < CaseGroup::Won || self.stable.as_ref().is_some_and(|stable| stable.failure.is_some())
    }

    /// The transcript as a history stores it: within the limit, and without control characters.
    pub fn for_history(mut self) -> Self {
        for text in self.texts_mut() {
            *text = printable(text);
        }
        // Halving the limit cuts only the longest texts.
        let mut width = MAX_CASE_BYTES;
        while width > 1 && self.bytes() > MAX_CASE_BYTES {
            width /= 2;
            self.shortened = true;
            for text in self.texts_mut() {
                *text = shorten(text, width);
            }
        }
        self
    }

    fn bytes(&self) -> usize {
        let mut copy = self.clone();
        copy.texts_mut().iter().map(|text| text.len() + BYTES_OF_INDENT * text.lines().count().max(1)).sum()
    }

    fn texts_mut(&mut self) -> Vec<&mut String> {
        let mut texts = vec![&mut self.name];
        texts.extend(&mut self.messages);
        texts.extend(self.pairwise.as_mut().map(|verdict| &mut verdict.reason));
        for version in self.stable.iter_mut().chain([&mut self.candidate]) {
            texts.extend(&mut version.failure);
            texts.extend(&mut version.judge);
            for reply in &mut version.replies {
                texts.push(&mut reply.text);
                texts.extend(&mut reply.tool_calls);
                for turn in &mut reply.turns {
                    texts.extend([&mut turn.message, &mut turn.text]);
                    texts.extend(&mut turn.tool_calls);
                }
            }
        }
        texts
    }
}

/// Keeps the first of the `transcripts` that fit into a history.
pub fn keep_within_limit(transcripts: &mut Vec<CaseTranscript>, used: &mut TranscriptUsage) {
    transcripts.retain(|transcript| {
        let bytes = used.bytes + transcript.bytes();
        let fits = used.cases < MAX_TRANSCRIPTS && bytes <= MAX_BYTES;
        if fits {
            *used = TranscriptUsage { cases: used.cases + 1, bytes };
        }
        fits
    });
}

#[derive(Default)]
pub struct TranscriptUsage {
    cases: usize,
    bytes: usize,
}

/// A text with its lines and tabs, and without other control characters.
pub fn printable(text: &str) -> String {
    let line = |line: &str| Vec::from_iter(line.split('\t').map(without_controls)).join("\t");
    Vec::from_iter(text.trim().lines().map(line)).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn saying(text: &str) -> CaseTranscript {
        let replies =
            vec![TranscriptReply { text: text.to_owned(), tool_calls: vec![text.to_owned()], turns: Vec::new() }];
        let candidate = VersionTranscript { replies, ..VersionTranscript::default() };
        CaseTranscript { messages: vec!["Hi".to_owned()], candidate, ..CaseTranscript::default() }.for_history()
    }

    #[test]
    fn any_text_survives_the_history() {
        let long = "word ".repeat(40);
        let pieces =
            ["", " ", "\n", "\t", "\r", "a", "---", "#", ": ", "'", "\"", "\\", "|", "\u{2028}", "\u{feff}", &long];
        for first in pieces {
            for second in pieces {
                for third in pieces {
                    let transcripts =
                        [saying(&format!("{first}{second}{third}")), saying(&format!("a\n{first}{second}{third}b"))];
                    let yaml = serde_saphyr::to_string(&transcripts.to_vec()).unwrap();
                    assert_eq!(serde_saphyr::from_str::<Vec<CaseTranscript>>(&yaml).unwrap(), transcripts, "{yaml}");
                }
            }
        }
    }

    #[test]
    fn a_history_has_whole_cases_up_to_its_limit() {
        assert!(!saying(&"a ".repeat(10_000)).shortened);
        for text in ["a".repeat(1 << 20), "a\n".repeat(1 << 19), "語".repeat(1 << 18)] {
            let mut transcripts = vec![saying(&text); 20];
            keep_within_limit(&mut transcripts, &mut TranscriptUsage::default());
            assert!(transcripts.len() >= 4 && transcripts[0].shortened && transcripts[0].messages == ["Hi"]);
            assert!(serde_saphyr::to_string(&transcripts).unwrap().len() < MAX_BYTES + 4096);
        }
    }
}

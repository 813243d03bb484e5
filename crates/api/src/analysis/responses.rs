//! `conversation.compareResponses`: what a response carries, and what a candidate can lose.
//!
//! The state stores these types, so they have the names of tools and fields, but no answer.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::confirm::CaseTries;

/// So many cases must show a lost part, or share a text.
pub const MIN_CASES: usize = 3;

/// `conversation.reviewFactor`: a figure has changed much if it has doubled or halved.
pub const DEFAULT_REVIEW_FACTOR: f64 = 2.0;

/// How many cases and parts the state remembers of the last good release.
const MAX_REMEMBERED_CASES: usize = 100;
const MAX_REMEMBERED_PARTS: usize = 400;

/// The loss of an earlier kind explains that of a later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PartKind {
    Tool,
    /// Such as `<sources>...</sources>`.
    Block,
    /// A code fence with a language.
    Fence,
    /// The whole answer is valid JSON.
    Json,
    /// A list of sources in the response that has items.
    List,
    Field,
    Event,
    Markdown,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ResponsePart {
    pub kind: PartKind,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
}

impl ResponsePart {
    pub fn new(kind: PartKind, name: &str) -> Self {
        Self { kind, name: name.to_owned() }
    }

    /// Whether its loss needs a review. Harmless changes of a model add and remove the others.
    pub fn is_guarded(&self) -> bool {
        match self.kind {
            PartKind::Tool | PartKind::Block | PartKind::Fence | PartKind::Json | PartKind::List => true,
            PartKind::Field | PartKind::Event | PartKind::Markdown => false,
        }
    }
}

/// AG-UI's event with the result of a tool. A result that is a bare list has no other name.
pub const AG_UI_RESULT: &str = "TOOL_CALL_RESULT";

impl fmt::Display for ResponsePart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        match self.kind {
            PartKind::Tool => write!(f, "tool \"{name}\""),
            PartKind::Block => write!(f, "block \"{name}\""),
            PartKind::Fence => write!(f, "code fence \"{name}\""),
            PartKind::Json => f.write_str("JSON format"),
            PartKind::List if name == AG_UI_RESULT => f.write_str("list that a tool returns"),
            PartKind::List => write!(f, "list \"{name}\""),
            PartKind::Field => write!(f, "field \"{name}\""),
            PartKind::Event => write!(f, "event \"{name}\""),
            PartKind::Markdown => write!(f, "Markdown {name}"),
        }
    }
}

/// What the responses of one version carry in one conversation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ResponseTraits {
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub parts: BTreeSet<ResponsePart>,
    /// The tools that have not run, because they wait for approval.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub awaited: BTreeSet<String>,
    /// The tools with whose call a turn ends, without a result or a request for approval. They have
    /// not run, unless the app shows no results.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub open: BTreeSet<String>,
    /// Whether the model has reached its limit of tokens.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_cut_off: bool,
    /// Whether the version gives the same text in several other cases.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_stock_text: bool,
    pub characters: u32,
    pub milliseconds: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tokens: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub input_tokens: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output_tokens: Option<u32>,
    /// The size of what the tools have returned. `None`: no response shows a result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result_bytes: Option<u32>,
    /// The tools whose calls have all failed.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub failed: BTreeSet<String>,
    /// `None`: a release before 0.8.0 has remembered the response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wording: Option<AnswerWording>,
    /// The length of each list of sources, by its name, in the turn where it is longest.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub items: BTreeMap<String, u32>,
    /// Some text of each block and list. It is never stored.
    #[serde(skip)]
    pub samples: BTreeMap<ResponsePart, String>,
}

/// How the answers of one conversation read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AnswerWording {
    /// Its English name. `None`: the answers are too short to tell, or are data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub language: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_refusal: bool,
    /// Whether an answer has a block such as `<think>`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub shows_reasoning: bool,
}

impl ResponseTraits {
    pub fn has_run(&self, tool: &str) -> bool {
        self.parts.contains(&ResponsePart::new(PartKind::Tool, tool)) && !self.awaited.contains(tool)
    }

    /// The tools that it has run, while the `other` version leaves them waiting.
    pub fn unapproved_tools<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a String> {
        let waiting = other.awaited.iter().chain(other.open.difference(&self.open));
        waiting.filter(|tool| self.has_run(tool))
    }

    /// Whether a turn ends with a call that has not run.
    pub fn waits(&self) -> bool {
        !self.awaited.is_empty() || !self.open.is_empty()
    }

    /// A call counts only if it succeeds, and a list whatever its items are.
    pub fn has(&self, part: &ResponsePart) -> bool {
        match part.kind {
            PartKind::Tool if self.failed.contains(&part.name) => false,
            PartKind::List if self.parts.contains(&ResponsePart::new(PartKind::Field, &part.name)) => true,
            _ => self.parts.contains(part),
        }
    }

    /// Adds what a further turn carries.
    pub fn extend(&mut self, other: &Self) {
        let has_worked = |traits: &Self, tool: &str| traits.has(&ResponsePart::new(PartKind::Tool, tool));
        let failed =
            self.failed.union(&other.failed).filter(|tool| !has_worked(self, tool) && !has_worked(other, tool));
        self.failed = failed.cloned().collect();
        self.samples.extend(other.samples.clone());
        self.parts.extend(other.parts.iter().cloned());
        self.awaited.extend(other.awaited.iter().cloned());
        self.open.extend(other.open.iter().cloned());
        self.is_cut_off |= other.is_cut_off;
        self.result_bytes = self.result_bytes.into_iter().chain(other.result_bytes).reduce(u32::saturating_add);
        for (name, count) in &other.items {
            let longest = self.items.entry(name.clone()).or_default();
            *longest = (*longest).max(*count);
        }
    }
}

/// What the last good release has responded, by the ID of the case.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RememberedResponses(BTreeMap<String, ResponseTraits>);

impl RememberedResponses {
    pub fn of_case(&self, id: &str) -> Option<&ResponseTraits> {
        self.0.get(id)
    }

    /// Adds a case if there is room for it, and it is new.
    pub fn add(&mut self, id: &str, traits: &ResponseTraits) {
        let parts = BTreeSet::from_iter(traits.parts.iter().filter(|part| part.is_guarded()).cloned());
        let used: usize = self.0.values().map(|known| known.parts.len()).sum();
        if self.0.len() < MAX_REMEMBERED_CASES && used + parts.len() <= MAX_REMEMBERED_PARTS {
            self.0.entry(id.to_owned()).or_insert(ResponseTraits { parts, samples: BTreeMap::new(), ..traits.clone() });
        }
    }

    /// Whether these responses suggest a loss against the `earlier` ones. Only repeats confirm it.
    pub fn suggest_loss(&self, earlier: &Self) -> bool {
        let mut cases_with_part: BTreeMap<&ResponsePart, usize> = BTreeMap::new();
        let mut with_new_stock_text = 0;
        for (id, new) in &self.0 {
            let Some(old) = earlier.of_case(id) else { continue };
            if new.is_cut_off && !old.is_cut_off {
                return true;
            }
            with_new_stock_text += usize::from(new.has_stock_text && !old.has_stock_text);
            for part in &old.parts {
                *cases_with_part.entry(part).or_default() += 1;
            }
        }
        let is_lost = |part: &ResponsePart| self.0.values().all(|new| !new.parts.contains(part));
        with_new_stock_text >= MIN_CASES
            || cases_with_part.into_iter().any(|(part, cases)| cases >= MIN_CASES && is_lost(part))
    }

    /// Prefers the cases of `newer`. A check outside a rollout does not run all cases.
    pub fn update(&mut self, newer: &Self) {
        let older = std::mem::replace(self, newer.clone());
        for (id, traits) in &older.0 {
            self.add(id, traits);
        }
    }
}

/// Something that stable has, and the candidate lacks. An earlier variant explains a later one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", content = "of", rename_all = "camelCase")]
pub enum Loss {
    /// The candidate runs this tool without approval.
    Approval(String),
    /// The candidate gives one text to most messages.
    OneText,
    /// This and the next one have rejected releases before 0.8.0. Histories and waivers have them.
    CutOff,
    Part(ResponsePart),
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Approval(tool) => write!(f, "runs the tool \"{tool}\" without approval"),
            Self::OneText => f.write_str("gives one text to most messages"),
            Self::CutOff => f.write_str("cuts off its answers"),
            Self::Part(part) => write!(f, "has lost the {part}"),
        }
    }
}

/// The loss that fails a metric.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfirmedLoss {
    #[serde(flatten)]
    pub loss: Loss,
    /// The tries of all cases. One without the loss counts as passed.
    #[serde(flatten)]
    pub tries: CaseTries,
    /// The name of a case that shows it.
    pub example: String,
    /// The other losses that the tries suggest. A waiver covers them too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<Loss>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clue: Option<LossClue>,
}

/// What else the answers without a part have in common. Only releases before 0.8.0 have written it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum LossClue {
    OneText,
    /// Many frameworks do not pass on why the model has stopped.
    UnfinishedText,
}

impl fmt::Display for ConfirmedLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CaseTries { candidate, stable } = self.tries;
        write!(f, "the candidate {}", self.loss)?;
        match (&self.loss, stable.tries) {
            (Loss::Approval(_), _) => f.write_str(", which stable asks for")?,
            (Loss::Part(_), 0) => write!(f, " (in none of {} answers)", candidate.tries)?,
            (Loss::Part(_), _) => write!(f, " (in none of {} answers, stable in {})", candidate.tries, stable.passed)?,
            (Loss::OneText | Loss::CutOff, 0) => {
                write!(f, " (in {} of {} tries)", candidate.missed(), candidate.tries)?;
            }
            (Loss::OneText | Loss::CutOff, _) => {
                write!(f, " (in {} of {} tries, stable in {})", candidate.missed(), candidate.tries, stable.missed())?;
            }
        }
        write!(f, ", as in case \"{}\"", self.example)?;
        f.write_str(match self.clue {
            Some(LossClue::OneText) => "; those cases all get the same text, so check the logs for an error",
            Some(LossClue::UnfinishedText) => "; most of those answers end within a sentence, so check the token limit",
            None => "",
        })
    }
}

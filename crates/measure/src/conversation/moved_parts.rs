//! Finds the parts of stable's response that the candidate has in another form. Pure.

use std::collections::BTreeSet;

use serin_api::analysis::responses::{PartKind, ResponsePart, ResponseTraits};

/// What one version has responded in one try.
pub(super) struct ShownResponse<'a> {
    pub(super) traits: &'a ResponseTraits,
    /// The answers of all turns.
    pub(super) text: String,
}

pub(super) fn moved_parts(stable: &ShownResponse<'_>, candidate: &ShownResponse<'_>) -> BTreeSet<ResponsePart> {
    let lacking = stable.traits.parts.difference(&candidate.traits.parts);
    lacking.filter(|part| has_moved(part, stable, candidate)).cloned().collect()
}

fn has_moved(part: &ResponsePart, stable: &ShownResponse<'_>, candidate: &ShownResponse<'_>) -> bool {
    // Models label the same code differently, and a fence around JSON is only a habit.
    if part.kind == PartKind::Fence {
        return candidate.text.contains("```") || candidate.traits.parts.iter().any(|it| it.kind == PartKind::Json);
    }
    let Some(sample) = stable.traits.samples.get(part).filter(|sample| !sample.is_empty()) else { return false };
    let mut of_candidate = candidate.traits.samples.iter();
    let is_renamed = of_candidate.any(|(other, text)| text == sample && !stable.traits.parts.contains(other));
    // Stable's answer may quote a source besides listing it, and a block is itself in the text.
    let in_block = usize::from(part.kind == PartKind::Block);
    let elsewhere = stable.text.matches(sample).count().saturating_sub(in_block);
    is_renamed || candidate.text.matches(sample).count() > elsewhere
}

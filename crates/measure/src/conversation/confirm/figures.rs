//! `compareResponses`: the value of each figure in one try. Pure.

use std::collections::BTreeSet;

use super::response_pair::{ResponsePair, VersionResponse};
use crate::conversation::TextDigest;
use serin_api::analysis::responses::{PartKind, ResponsePart, ResponseTraits};
use serin_measurement::review::{Figure, FigureValues};

/// The figures that these tries have.
pub(super) fn figures_in(pairs: &[&ResponsePair]) -> BTreeSet<Figure> {
    let mut figures = BTreeSet::from([
        Figure::InputTokens,
        Figure::OutputTokens,
        Figure::ToolResults,
        Figure::Latency,
        Figure::Length,
        Figure::Refusals,
        Figure::Reasoning,
        Figure::CutOff,
    ]);
    let responses = pairs.iter().flat_map(|pair| pair.stable.iter().chain([&pair.candidate]));
    for VersionResponse { traits, .. } in responses {
        for part in traits.parts.iter().filter(|part| part.is_guarded()) {
            figures.insert(Figure::Part(part.clone()));
            figures.extend((part.kind == PartKind::List).then(|| Figure::Items(part.name.clone())));
        }
        figures.extend(traits.failed.iter().cloned().map(Figure::FailedCalls));
        figures.extend(traits.wording.as_ref().and_then(|wording| wording.language.clone()).map(Figure::Language));
    }
    figures
}

/// `None`: the try says nothing about the figure. `canned` has the texts that stable gives
/// regardless of the message.
pub(super) fn values_in(figure: &Figure, pair: &ResponsePair, canned: &BTreeSet<TextDigest>) -> Option<FigureValues> {
    let stable = pair.stable.as_ref()?;
    if pair.has_new_approval() {
        return None;
    }
    // An answer that takes the place of an error message or a refusal costs more, and is no fault.
    let is_refusal = |version: &VersionResponse| version.traits.wording.as_ref().is_some_and(|it| it.is_refusal);
    let replaces_refusal = is_refusal(stable) && !is_refusal(&pair.candidate);
    let is_canned = stable.has_text_in(canned) || stable.traits.has_stock_text;
    let is_repaired = replaces_refusal || is_canned && stable.text != pair.candidate.text;
    if is_repaired && matches!(figure, Figure::InputTokens | Figure::OutputTokens | Figure::Latency) {
        return None;
    }
    let candidate = match figure {
        Figure::Part(part) if pair.moved.contains(part) => 1.0,
        _ => value(figure, &pair.candidate.traits)?,
    };
    Some(FigureValues { candidate, stable: value(figure, &stable.traits)? })
}

fn value(figure: &Figure, traits: &ResponseTraits) -> Option<f64> {
    let wording = traits.wording.as_ref();
    match figure {
        Figure::InputTokens => traits.input_tokens.map(f64::from),
        Figure::OutputTokens => traits.output_tokens.map(f64::from),
        Figure::ToolResults => traits.result_bytes.filter(|_| traits.input_tokens.is_none()).map(f64::from),
        Figure::Latency => Some(f64::from(traits.milliseconds) / 1000.0),
        Figure::Length => Some(traits.characters.into()),
        Figure::Part(part) => Some(traits.has(part).into()),
        Figure::Items(list) => traits.items.get(list).copied().map(f64::from),
        Figure::FailedCalls(tool) => {
            let is_called = traits.parts.contains(&ResponsePart::new(PartKind::Tool, tool));
            is_called.then(|| traits.failed.contains(tool).into())
        }
        Figure::Language(language) => Some((wording?.language.as_ref()? == language).into()),
        Figure::Refusals => Some(wording?.is_refusal.into()),
        Figure::Reasoning => Some(wording?.shows_reasoning.into()),
        Figure::CutOff => Some(traits.is_cut_off.into()),
        Figure::LogError(_) | Figure::Text(_) => None,
    }
}

//! Finds the token counts in a response for which the test has no paths.

use serde_json::Value;

use serin_api::analysis::conversation::TokenCounts;

/// The fields of the input and of the output, in the APIs of vendors and in frameworks.
const FIELDS: [(&str, &str); 7] = [
    ("prompt_tokens", "completion_tokens"),
    ("input_tokens", "output_tokens"),
    ("promptTokens", "completionTokens"),
    ("inputTokens", "outputTokens"),
    ("promptTokenCount", "candidatesTokenCount"),
    ("prompt_token_count", "candidates_token_count"),
    ("prompt_eval_count", "eval_count"),
];

/// The counts of one turn.
#[derive(Default)]
pub(super) struct NoticedTokens {
    /// The depth of the outermost counts in the current document, and their sum. Deeper ones only
    /// break them down, or repeat them.
    outermost: Option<(usize, TokenCounts)>,
    largest: TokenCounts,
}

impl NoticedTokens {
    /// Reads one object at this `depth` of a document.
    pub(super) fn add(&mut self, object: &Value, depth: usize) {
        let counts = FIELDS
            .iter()
            .map(|(input, output)| TokenCounts { input: object[input].as_u64(), output: object[output].as_u64() });
        let Some(counts) = counts.into_iter().find(|counts| *counts != TokenCounts::default()) else { return };
        let add = |one: Option<u64>, other: Option<u64>| one.into_iter().chain(other).reduce(u64::saturating_add);
        match &mut self.outermost {
            Some((known, _)) if *known < depth => {}
            Some((known, sum)) if *known == depth => {
                *sum = TokenCounts { input: add(sum.input, counts.input), output: add(sum.output, counts.output) };
            }
            Some(_) | None => self.outermost = Some((depth, counts)),
        }
    }

    /// The events of a stream repeat the counts so far, or end with their total. So the largest
    /// ones count.
    pub(super) fn end_document(&mut self) {
        if let Some((_, counts)) = self.outermost.take() {
            self.largest.input = self.largest.input.max(counts.input);
            self.largest.output = self.largest.output.max(counts.output);
        }
    }

    pub(super) fn counts(&self) -> TokenCounts {
        self.largest
    }
}

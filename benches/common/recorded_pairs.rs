//! Real answers of two models, and a real judge's verdicts. `README.md` describes the data.

use std::{env, fs};

use serde::Deserialize;
use serde_json::{Value, json};

use serin_test_support::shoe_shop::{KNOWN_WINNERS, random_number};

#[derive(Clone, Deserialize)]
struct RecordedPair {
    stable: String,
    candidate: String,
    winner_stable_first: String,
    winner_candidate_first: String,
    /// Whether the agents exchange their answers.
    #[serde(skip)]
    is_swapped: bool,
}

pub(crate) struct RecordedPairs(Vec<RecordedPair>);

impl RecordedPairs {
    pub(crate) fn read(name: &str) -> Self {
        let directory = env::var("SERIN_PAIRS").expect("SERIN_PAIRS names the directory of the data set");
        let text = fs::read_to_string(format!("{directory}/{name}.jsonl")).expect("the data set");
        Self(text.lines().map(|line| serde_json::from_str(line).expect("a pair")).collect())
    }

    /// Two versions that are exactly equal, because each pair occurs in both roles.
    pub(crate) fn equal() -> Self {
        let Self(pairs) = Self::read("swallow-70b");
        Self(pairs.clone().into_iter().map(|pair| RecordedPair { is_swapped: true, ..pair }).chain(pairs).collect())
    }

    /// What a `party` replies to a `request`: "candidate", "stable" or "judge". In each `run`, a
    /// question stands for a pair that is drawn with replacement.
    pub(crate) fn reply(&self, run: u64, party: &str, request: &Value) -> String {
        let drawn = |question: &Value| &self.0[random_number(&format!("{run} {question}")) as usize % self.0.len()];
        if party == "judge" {
            let task: Value =
                serde_json::from_str(request["messages"][1]["content"].as_str().expect("a task")).expect("JSON");
            let turn = &task["turns"][0];
            let first = turn["replies"]["A"].as_str().expect("an answer");
            return json!({"winner": winner(drawn(&turn["message"]), first)}).to_string();
        }
        let pair = drawn(&request["messages"][0]["content"]);
        if (party == "stable") == pair.is_swapped { pair.candidate.clone() } else { pair.stable.clone() }
    }
}

/// The recorded verdict for the order with this `first` answer, or the right one for a known pair.
fn winner(pair: &RecordedPair, first: &str) -> &'static str {
    let (verdict, side) = if first.trim() == pair.stable.trim() {
        (&pair.winner_stable_first, "stable")
    } else if first.trim() == pair.candidate.trim() {
        (&pair.winner_candidate_first, "candidate")
    } else {
        return if KNOWN_WINNERS.iter().any(|words| first.contains(words)) { "A" } else { "B" };
    };
    match verdict.as_str() {
        "tie" => "tie",
        _ if verdict == side => "A",
        _ => "B",
    }
}

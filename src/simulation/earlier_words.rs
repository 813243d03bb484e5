//! Compares a timeline with one that an earlier release has recorded, so that new words fail no
//! pipeline. `tests/run --against` finds the words that are missing here.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use crate::rollout::beyond_limit;
use crate::rollout::state::recorded::REPLACED;

/// How 0.1.0 words a `failureLimit`.
static LIMIT: LazyLock<Regex> = LazyLock::new(|| pattern(r"( does not meet .*?) more than ([0-9]{1,9}) times?"));

/// How 0.5.0 words the end of a followed Deployment's candidate.
static SUPERSEDED: LazyLock<Regex> = LazyLock::new(|| pattern("roll(ing|ed) back: another version replaced it"));

/// A remark that 0.6.0 has added to the status.
static BEHIND: LazyLock<Regex> = LazyLock::new(|| pattern("; stable is (at least )?[0-9]+ releases? behind"));

/// How 0.6.0 words a choice among commits.
static UNTESTED: LazyLock<Regex> = LazyLock::new(|| pattern("no test tells the commits (.*?) apart"));

/// Other words of 0.6.0, each with the current ones.
const REWORDED: [(&str, &str); 7] = [
    ("a quota has room for only", "a quota has room for at most"),
    ("stable keeps its pods, and the candidate", "Serin does not scale stable down, and the candidate"),
    ("a verdict needs", "`verdict` needs"),
    ("its reply has several verdicts", "its reply has several grades"),
    ("the judge gave no verdict on", "the judge gave no usable reply for"),
    ("to deploy the revert that git has", "to deploy the revert commit"),
    ("for an app that it tests in place", "for a version that it has rejected in place"),
];

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a valid pattern")
}

/// Two timelines in the words that both can have.
pub struct ComparedTimelines {
    pub recorded: String,
    pub current: String,
}

impl ComparedTimelines {
    pub fn new(recorded: &str, mut current: String) -> Self {
        let reword =
            |found: &Captures<'_>| format!("{}{}", &found[1], beyond_limit(found[2].parse().unwrap_or_default()));
        let mut recorded = LIMIT.replace_all(recorded, reword).into_owned();
        recorded = UNTESTED.replace_all(&recorded, "any of the commits $1 may be the cause").into_owned();
        for (old, new) in REWORDED {
            recorded = recorded.replace(old, new);
        }
        if current.contains(REPLACED) {
            recorded = without_repeated_status(&SUPERSEDED.replace_all(&recorded, REPLACED));
        }
        if !BEHIND.is_match(&recorded) {
            current = without_repeated_status(&BEHIND.replace_all(&current, ""));
        }
        Self { recorded, current }
    }
}

/// A timeline has an entry for the status only if that has changed.
fn without_repeated_status(timeline: &str) -> String {
    let mut last = None;
    let mut kept = String::new();
    for line in timeline.split_inclusive('\n') {
        let status = line.split_once("  ").and_then(|(_, entry)| entry.strip_prefix("status: "));
        if status.is_none() || status != last {
            kept += line;
        }
        last = status.or(last);
    }
    kept
}

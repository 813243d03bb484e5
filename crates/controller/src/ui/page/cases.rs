//! The cases of a rollout or of `serin eval`, with both versions side by side.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;

use super::StateBadge;
use serin_api::analysis::pairwise::PairOutcome;
use serin_base::characters::with_visible_blanks;
use serin_measurement::cases::{QuotedAnswers, StableResult};
use serin_measurement::pairwise::PairwiseResult;
use serin_measurement::records::MetricRecord;
use serin_measurement::transcript::{
    CaseGroup, CaseTranscript, PairVerdict, SimulatedTurn, TranscriptReply, VersionTranscript, printable,
};
use serin_report::change::{WordRun, diff_words};

/// How many cases are unfolded at first.
const MAX_OPEN: usize = 5;

/// Longer answers get no marks, because the time of a diff grows with the square of their length.
const MAX_DIFF_BYTES: usize = 20_000;

#[derive(Template)]
#[template(path = "cases.html")]
pub struct CaseList {
    cases: Vec<ShownCase>,
    counts: Vec<(StateBadge, usize)>,
}

struct ShownCase {
    metric: String,
    group: CaseGroup,
    transcript: CaseTranscript,
}

struct ShownTurn {
    label: String,
    message: String,
    /// Stable first, if it was asked.
    replies: Vec<ShownReply>,
}

#[derive(Default)]
struct ShownReply {
    is_candidate: bool,
    words: Vec<MarkedText>,
    calls: Vec<MarkedText>,
    /// With a simulated user, they take the place of the words and the calls.
    turns: Vec<SimulatedTurn>,
    failure: Option<String>,
    judge: Option<String>,
}

struct MarkedText {
    text: String,
    /// Whether the other version lacks it.
    is_marked: bool,
}

impl CaseList {
    /// Each case comes with the name of its metric.
    pub fn new<'a>(cases: impl Iterator<Item = (&'a str, CaseTranscript)>) -> Self {
        let shown = |(metric, transcript): (&str, CaseTranscript)| ShownCase {
            metric: metric.to_owned(),
            group: transcript.group(),
            transcript,
        };
        let mut cases = Vec::from_iter(cases.map(shown));
        cases.sort_by_key(|case| (case.group, !case.transcript.required));
        let mut counts = BTreeMap::<CaseGroup, usize>::new();
        for case in &cases {
            *counts.entry(case.group).or_default() += 1;
        }
        let counts = counts.into_iter().map(|(group, count)| (group_badge(group), count)).collect();
        Self { cases, counts }
    }

    /// The cases that a history has, whole or in part.
    pub(super) fn of_records<'a>(records: impl Iterator<Item = &'a MetricRecord> + Clone) -> Self {
        let whole = records.clone().flat_map(|record| {
            record.last.iter().flat_map(|taken| &taken.transcripts).map(move |case| (record, case.clone()))
        });
        let quoted = records.flat_map(|record| quoted_cases(record).into_iter().map(move |case| (record, case)));
        // A side record, such as `smoke (pairwise)`, repeats cases of its metric.
        let metric_of = |record: &'a MetricRecord| record.name.split(" (").next().unwrap_or_default();
        let mut known = BTreeSet::new();
        let cases = whole.chain(quoted).map(|(record, case)| (metric_of(record), case));
        Self::new(cases.filter(|(metric, case)| known.insert((*metric, case.name.clone()))))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.cases.is_empty()
    }
}

/// What a record says about its cases without their transcripts.
fn quoted_cases(record: &MetricRecord) -> Vec<CaseTranscript> {
    let mut cases = Vec::new();
    for failed in record.failed_cases() {
        let mut case = from_quotes(&failed.case, failed.answers.as_ref());
        case.candidate.failure = Some(failed.assertion.clone());
        case.candidate.turn = Some(1);
        case.candidate.judge = failed.answers.as_ref().and_then(|answers| answers.judge.clone());
        if failed.stable == StableResult::Failed {
            case.stable.get_or_insert_default().failure = Some("fails too".to_owned());
        }
        cases.push(case);
    }
    for confirmed in record.confirmation().into_iter().flat_map(|confirmation| &confirmation.cases) {
        if cases.iter().all(|case| case.name != confirmed.name) {
            let mut case = from_quotes(&confirmed.name, None);
            case.candidate.failure.clone_from(&confirmed.failure);
            cases.push(case);
        }
        for case in cases.iter_mut().filter(|case| case.name == confirmed.name) {
            case.finding = Some(confirmed.finding);
            case.tries = Some(confirmed.tries);
            case.required = confirmed.required;
        }
    }
    for compared in PairwiseResult::of(record).into_iter().flat_map(|result| result.cases) {
        let reason = compared.answers.as_ref().and_then(|answers| answers.judge.clone()).unwrap_or_default();
        let pairwise = Some(PairVerdict { outcome: compared.outcome, reason });
        cases.push(CaseTranscript { pairwise, ..from_quotes(&compared.name, compared.answers.as_ref()) });
    }
    cases
}

fn from_quotes(name: &str, answers: Option<&QuotedAnswers>) -> CaseTranscript {
    let named = CaseTranscript { name: name.to_owned(), ..CaseTranscript::default() };
    let Some(QuotedAnswers { message, candidate, stable, .. }) = answers else { return named };
    let version = |text: &Option<String>| VersionTranscript {
        replies: text.iter().map(|text| TranscriptReply { text: text.clone(), ..TranscriptReply::default() }).collect(),
        ..VersionTranscript::default()
    };
    let messages = vec![message.clone()];
    CaseTranscript { messages, candidate: version(candidate), stable: Some(version(stable)), shortened: true, ..named }
}

impl ShownCase {
    fn badge(&self) -> StateBadge {
        group_badge(self.group)
    }

    fn is_urgent(&self) -> bool {
        self.group < CaseGroup::Flaky
    }

    /// Why the case has its group.
    fn reason(&self) -> String {
        let CaseTranscript { candidate, stable, pairwise, .. } = &self.transcript;
        let failure_of = |name: &str, version: &VersionTranscript| {
            let verb = if version.turn.is_some() { " fails" } else { "" };
            Some(format!("{name}{verb}: {}", version.failure.as_ref()?))
        };
        let of_candidate = failure_of("Candidate", candidate);
        let of_stable = stable.as_ref().and_then(|stable| failure_of("Stable", stable));
        let compared = pairwise.as_ref().filter(|verdict| verdict.outcome != PairOutcome::Tie);
        printable(&of_candidate.or(compared.map(|it| it.reason.clone())).or(of_stable).unwrap_or_default())
    }

    fn turns(&self) -> Vec<ShownTurn> {
        let CaseTranscript { messages, candidate, stable, .. } = &self.transcript;
        let turn = |(index, message): (usize, &String)| {
            let mut new = ShownReply { is_candidate: true, ..ShownReply::of(candidate, index) };
            let mut old = stable.as_ref().map(|stable| ShownReply::of(stable, index));
            if let Some(old) = old.as_mut().filter(|old| !old.is_empty() && !new.is_empty()) {
                mark_differences(old, &mut new);
            }
            let replies = Vec::from_iter(old.into_iter().chain([new]));
            let label = if replies.iter().any(|reply| !reply.turns.is_empty()) {
                "Goal".to_owned()
            } else if messages.len() == 1 {
                "Message".to_owned()
            } else {
                format!("Turn {}", index + 1)
            };
            ShownTurn { label, message: printable(message), replies }
        };
        messages.iter().enumerate().map(turn).collect()
    }
}

impl ShownReply {
    fn of(version: &VersionTranscript, turn: usize) -> Self {
        let reply = version.replies.get(turn);
        let has_failed = version.turn.unwrap_or(1) == turn + 1;
        let shown = |text: &String| {
            if version.turn == Some(turn + 1) { printable(&with_visible_blanks(text)) } else { printable(text) }
        };
        let plain = |text: &String| MarkedText { text: shown(text), is_marked: false };
        let simulated = |turn: &SimulatedTurn| SimulatedTurn {
            message: printable(&turn.message),
            text: shown(&turn.text),
            tool_calls: turn.tool_calls.iter().map(shown).collect(),
        };
        let if_failed =
            |text: &Option<String>| text.as_deref().filter(|text| has_failed && !text.is_empty()).map(printable);
        Self {
            is_candidate: false,
            words: reply.map(|reply| plain(&reply.text)).into_iter().filter(|words| !words.text.is_empty()).collect(),
            calls: reply.iter().flat_map(|reply| &reply.tool_calls).map(plain).collect(),
            turns: reply.iter().flat_map(|reply| &reply.turns).map(simulated).collect(),
            failure: if_failed(&version.failure),
            judge: if_failed(&version.judge),
        }
    }

    fn is_empty(&self) -> bool {
        self.words.is_empty() && self.calls.is_empty()
    }
}

fn mark_differences(old: &mut ShownReply, new: &mut ShownReply) {
    let texts = |calls: &[MarkedText]| BTreeSet::from_iter(calls.iter().map(|call| call.text.clone()));
    let shared = &texts(&old.calls) & &texts(&new.calls);
    for call in old.calls.iter_mut().chain(&mut new.calls) {
        call.is_marked = !shared.contains(&call.text);
    }
    let ([before], [after]) = (&old.words[..], &new.words[..]) else { return };
    let bytes = before.text.len() + after.text.len();
    if bytes > MAX_DIFF_BYTES {
        return;
    }
    let runs = diff_words(&before.text, &after.text);
    let same: usize = runs.iter().map(|run| if let WordRun::Same(words) = run { words.len() } else { 0 }).sum();
    // Marks on most words would hide more than they show.
    if 6 * same < bytes {
        return;
    }
    old.words.clear();
    new.words.clear();
    for run in runs {
        match run {
            WordRun::Same(text) => {
                old.words.push(MarkedText { text: text.clone(), is_marked: false });
                new.words.push(MarkedText { text, is_marked: false });
            }
            WordRun::Removed(text) => old.words.push(MarkedText { text, is_marked: true }),
            WordRun::Added(text) => new.words.push(MarkedText { text, is_marked: true }),
        }
    }
}

fn group_badge(group: CaseGroup) -> StateBadge {
    let (look, label) = match group {
        CaseGroup::Broken => ("bad", "Broken"),
        CaseGroup::Failed => ("bad", "Failed"),
        CaseGroup::Lost => ("bad", "Lost"),
        CaseGroup::NoResult => ("alert", "No result"),
        CaseGroup::Changed => ("pause", "Changed"),
        CaseGroup::Undecided => ("pause", "Undecided"),
        CaseGroup::FailingOnBoth => ("pause", "Failing on both"),
        CaseGroup::Flaky => ("pause", "Flaky"),
        CaseGroup::Fixed => ("good", "Fixed"),
        CaseGroup::Won => ("good", "Won"),
        CaseGroup::Passed => ("good", "Passed"),
    };
    StateBadge { look, label }
}

fn winner(verdict: &PairVerdict) -> &'static str {
    match verdict.outcome {
        PairOutcome::Loss => "the candidate loses",
        PairOutcome::Win => "the candidate wins",
        PairOutcome::Tie => "a tie",
    }
}

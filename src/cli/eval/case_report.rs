//! The result of one case in the output of `serin eval`.

use serde::{Serialize, Serializer};
use serde_json::json;

use serin_api::analysis::confirm::{CaseFinding, CaseTries};
use serin_api::analysis::conversation::{TestCase, ToolCall};
use serin_api::analysis::pairwise::PairOutcome;
use serin_base::text::{render_columns, without_controls};
use serin_measure::conversation::{CUT_OFF, CaseAttempt, CaseResult, JudgedPair};
use serin_measurement::cases::QuotedAnswers;
use serin_measurement::confirmation::ConfirmedCase;
use serin_measurement::excerpt::quote;
use serin_measurement::transcript::CaseGroup;
use serin_measurement::transcript::{CaseTranscript, TranscriptReply, VersionTranscript};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum EvalResult {
    /// A case that `pairwise` leaves out, or that says nothing with `confirm`.
    Skipped,
    Passed,
    Failed,
    Error,
}

#[derive(Serialize)]
pub(super) struct CaseReport {
    pub(super) name: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    required: bool,
    messages: Vec<String>,
    /// With `confirm`. The other fields then describe the most telling try.
    #[serde(flatten)]
    repeats: Option<RepeatReport>,
    /// The loss or the large change that it shows, whether or not that has decided the metric.
    #[serde(skip)]
    pub(super) difference: Option<(CaseFinding, String)>,
    #[serde(flatten)]
    pub(super) agent: AttemptReport,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) baseline: Option<AttemptReport>,
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "outcome_and_reason")]
    pub(super) pairwise: Option<JudgedPair>,
    /// Whether its metric has `compareResponses`.
    #[serde(skip)]
    is_compared: bool,
}

#[derive(Clone, Copy, Serialize)]
pub(super) struct RepeatReport {
    finding: CaseFinding,
    tries: CaseTries,
}

fn outcome_and_reason<S: Serializer>(pair: &Option<JudgedPair>, serializer: S) -> Result<S::Ok, S::Error> {
    let outcome = |pair: &JudgedPair| if pair.is_left_out() { json!("leftOut") } else { json!(pair.outcome) };
    pair.as_ref().map(|pair| json!({"outcome": outcome(pair), "reason": pair.reason()})).serialize(serializer)
}

/// The result of one case for one agent.
#[derive(Serialize)]
pub(super) struct AttemptReport {
    pub(super) result: EvalResult,
    /// The assertion that has failed, or the error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) failure: Option<String>,
    /// The number of the turn that has failed, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    turn: Option<usize>,
    /// What the judge says about it.
    #[serde(skip_serializing_if = "Option::is_none")]
    judge: Option<String>,
    answers: Vec<String>,
    /// Those of each turn. Empty if no turn has one.
    #[serde(rename = "toolCalls", skip_serializing_if = "Vec::is_empty")]
    tool_calls: Vec<Vec<ToolCall>>,
    pub(super) seconds: f64,
    #[serde(skip)]
    lacks_end: bool,
    #[serde(skip)]
    replies: Vec<TranscriptReply>,
}

impl AttemptReport {
    fn new(attempt: Result<CaseAttempt, String>) -> Self {
        let error = attempt.as_ref().err().cloned();
        let CaseAttempt { answers, failure, .. } = attempt.unwrap_or_default();
        let result = if failure.is_some() { EvalResult::Failed } else { EvalResult::Passed };
        let has_calls = answers.iter().any(|answer| !answer.tool_calls.is_empty());
        Self {
            result: if error.is_some() { EvalResult::Error } else { result },
            turn: failure.as_ref().map(|failure| failure.turn + 1),
            judge: failure.as_ref().and_then(|failure| failure.reason.clone()),
            failure: error.or(failure.map(|failure| failure.what)),
            seconds: answers.iter().map(|answer| answer.latency.as_millis() as f64).fold(0.0, |sum, it| sum + it)
                / 1000.0,
            lacks_end: answers.iter().any(|answer| answer.lacks_end),
            tool_calls: if has_calls {
                answers.iter().map(|answer| answer.tool_calls.clone()).collect()
            } else {
                Vec::new()
            },
            replies: answers.iter().map(TranscriptReply::from).collect(),
            answers: answers.into_iter().map(|answer| answer.text).collect(),
        }
    }

    fn transcript(&self) -> VersionTranscript {
        VersionTranscript {
            failure: self.failure.clone(),
            // Too many refusals fail a case in no particular turn.
            turn: self.turn.or((self.result == EvalResult::Failed).then_some(1)),
            judge: self.judge.clone(),
            replies: self.replies.clone(),
        }
    }

    fn word(&self) -> &'static str {
        match self.result {
            EvalResult::Skipped => "skipped",
            EvalResult::Passed => "passed",
            EvalResult::Failed => "failed",
            EvalResult::Error => "error",
        }
    }

    fn cell(&self) -> String {
        if self.answers.is_empty() {
            self.word().to_owned()
        } else {
            format!("{} in {:.1}s", self.word(), self.seconds)
        }
    }
}

/// Without a baseline, only the other cases show whether the agent sends an end marker. If it does,
/// a case without one becomes an error. Otherwise, returns a note.
pub(super) fn check_stream_ends(cases: &mut [CaseReport]) -> Option<&'static str> {
    if !cases.iter().any(|case| case.agent.lacks_end) {
        return None;
    }
    if cases.iter().all(|case| case.agent.lacks_end || case.agent.answers.is_empty()) {
        return Some(
            "note: the agent's streams lack an end marker, so they may be cut off; compare with --baseline-url",
        );
    }
    for case in cases.iter_mut().filter(|case| case.agent.lacks_end) {
        case.agent = AttemptReport::new(Err(CUT_OFF.to_owned()));
    }
    None
}

impl CaseReport {
    pub(super) fn new(case: &TestCase, result: Result<CaseResult, String>) -> Self {
        let with_agent = |agent: AttemptReport| Self {
            name: case.name.clone(),
            required: case.is_required,
            messages: case.turns.iter().map(|turn| turn.message.clone()).collect(),
            repeats: None,
            difference: None,
            agent,
            baseline: None,
            pairwise: None,
            is_compared: case.turns.iter().any(|turn| turn.is_compared),
        };
        let CaseResult { candidate, stable, judged, .. } = match result {
            Ok(result) => result,
            Err(why) => return with_agent(AttemptReport::new(Err(why))),
        };
        let agent = match &judged {
            Some(pair) if pair.is_ungraded() => {
                AttemptReport { result: EvalResult::Skipped, ..AttemptReport::new(Err(pair.reason().to_owned())) }
            }
            Some(_) | None => AttemptReport::new(Ok(candidate)),
        };
        Self { baseline: stable.map(AttemptReport::new), pairwise: judged, ..with_agent(agent) }
    }

    /// Replaces the result of one try with that of all.
    pub(super) fn confirmed_as(mut self, confirmed: Option<ConfirmedCase>) -> Self {
        let Some(ConfirmedCase { finding, tries, .. }) = confirmed else { return self };
        self.agent.result = match finding {
            CaseFinding::Broken | CaseFinding::Failed => EvalResult::Failed,
            CaseFinding::Unanswered | CaseFinding::FailingOnBoth | CaseFinding::Undecided => EvalResult::Skipped,
            CaseFinding::Changed | CaseFinding::Flaky | CaseFinding::Fixed | CaseFinding::Passed => EvalResult::Passed,
        };
        Self { repeats: Some(RepeatReport { finding, tries }), ..self }
    }

    /// Takes the cause from the transcript of a case that shows a loss.
    pub(super) fn with_loss(mut self, lost: Option<CaseTranscript>) -> Self {
        let Some(CaseTranscript { candidate, .. }) = lost else { return self };
        self.agent.failure = candidate.failure;
        self.agent.turn = candidate.turn;
        self.agent.judge = None;
        Self { pairwise: None, ..self }
    }

    /// The repeats, if a version has missed the case.
    pub(super) fn misses(&self) -> Option<RepeatReport> {
        self.repeats.filter(|repeats| repeats.finding != CaseFinding::Passed)
    }

    pub(super) fn row(&self) -> [String; 4] {
        let name = without_controls(&self.name);
        let Some(RepeatReport { finding, tries }) = self.misses() else {
            let baseline = self.baseline.as_ref().map(AttemptReport::cell).unwrap_or_default();
            return [name, self.agent.cell() + self.outcome(), baseline, String::new()];
        };
        let baseline = if tries.stable.tries > 0 { format!("passed {}", tries.stable) } else { String::new() };
        [name, format!("passed {}{}", tries.candidate, self.outcome()), baseline, finding.words().to_owned()]
    }

    pub(super) fn headline(&self) -> String {
        // Only all cases together show a loss.
        let is_open = self.is_compared && self.agent.result == EvalResult::Passed;
        let word = if is_open { "answered" } else { self.agent.word() };
        format!("{word}{}: {}", self.outcome(), self.name)
    }

    fn outcome(&self) -> &'static str {
        match self.pairwise.as_ref().map(|pair| pair.outcome) {
            Some(PairOutcome::Loss) => ", lost",
            Some(PairOutcome::Win) => ", won",
            Some(PairOutcome::Tie) | None => "",
        }
    }

    pub(super) fn transcript(&self) -> CaseTranscript {
        let mut transcript = CaseTranscript {
            name: self.name.clone(),
            required: self.required,
            finding: self.repeats.map(|repeats| repeats.finding),
            tries: self.repeats.map(|repeats| repeats.tries),
            pairwise: self.pairwise.as_ref().and_then(JudgedPair::verdict),
            messages: self.messages.clone(),
            candidate: self.agent.transcript(),
            stable: self.baseline.as_ref().map(AttemptReport::transcript),
            shortened: false,
        };
        if let Some((finding, difference)) = self.difference.as_ref().filter(|_| transcript.group() >= CaseGroup::Flaky)
        {
            transcript.finding = Some(*finding);
            transcript.candidate.failure = Some(difference.clone());
            transcript.candidate.turn = Some(self.messages.len());
        }
        transcript
    }

    /// The turns and the passages that matter.
    fn quoted_rows(&self) -> Vec<[String; 2]> {
        let QuotedAnswers { message, candidate, stable, judge } = self.transcript().quoted();
        let rows = [("message", Some(message)), ("agent says", candidate), ("baseline says", stable), ("judge", judge)];
        rows.into_iter().filter_map(|(label, text)| Some([format!("  {label}"), text?])).collect()
    }

    /// Both answers, if they show this large `change`.
    pub(super) fn example_of(&self, change: &str) -> Option<String> {
        let (_, difference) = self.difference.as_ref()?;
        (difference == change).then(|| render_columns(&self.quoted_rows()))
    }

    /// Where the answers differ, if both agents have passed.
    pub(super) fn different_answers(&self) -> Option<String> {
        let has_failure = self.agent.failure.is_some() || self.baseline.as_ref()?.failure.is_some();
        (!has_failure && !self.transcript().different_turns().is_empty()).then(|| render_columns(&self.quoted_rows()))
    }

    /// The turn that has failed, with both answers. Empty if both agents have passed.
    pub(super) fn details(&self) -> String {
        let agents = [("agent", Some(&self.agent)), ("baseline", self.baseline.as_ref())];
        let agents: Vec<_> = agents.into_iter().filter_map(|(name, attempt)| Some((name, attempt?))).collect();
        let mut rows = Vec::new();
        let mut add = |name: String, text: Option<&String>| {
            rows.extend(text.map(|text| quoted_row(&name, text)));
        };
        if let Some(RepeatReport { finding, tries }) = self.misses() {
            add(finding.words().to_owned(), Some(&tries.to_string()));
        }
        for (name, attempt) in &agents {
            let label =
                if attempt.result == EvalResult::Failed || attempt.turn.is_some() { "fails" } else { "has no result" };
            add(format!("{name} {label}"), attempt.failure.as_ref());
        }
        if agents.iter().any(|(_, attempt)| attempt.turn.is_some()) {
            rows.extend(self.quoted_rows());
        }
        render_columns(&rows)
    }
}

fn quoted_row(label: &str, text: &str) -> [String; 2] {
    [format!("  {label}"), quote(text)]
}

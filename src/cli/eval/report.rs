//! The results of `serin eval`, as text, JSON and JUnit.

use std::fmt::Write as _;
use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, TestCaseStatus, TestSuite};
use serde::{Serialize, Serializer};
use serde_json::json;

use super::EvalFormat;
use super::pairwise::PairwiseReport;
use crate::api::analysis::Metric;
use crate::api::analysis::confirm::{CaseFinding, CaseTries};
use crate::api::analysis::conversation::TestCase;
use crate::api::analysis::pairwise::PairOutcome;
use crate::api::analysis::verdict::rounded;
use crate::cli::common::paint::Paint;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::{print_result, to_json};
use crate::ids::MetricValue;
use crate::measure::conversation::{CUT_OFF, CaseAttempt, CaseResult, JudgedPair, without_shared_errors};
use crate::rollout::input::measurement::Measurement;
use crate::rollout::rules::judging::{MetricConclusion, conclude};
use crate::rollout::state::confirmation::ConfirmedCase;
use crate::text::{counted, one_line, render_columns, shorten, without_controls};

/// How many characters of a message or an answer the text has. JSON has all.
const MAX_QUOTED: usize = 500;

/// A model words most answers differently each time.
const MAX_DIFFERENCES: usize = 10;

/// The results of a template. Scripts read it with `-o json`.
#[derive(Serialize)]
pub(super) struct EvalReport {
    pub(super) template: String,
    pub(super) metrics: Vec<MetricReport>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct MetricReport {
    name: String,
    condition: String,
    dry_run: bool,
    result: EvalResult,
    /// The share of the cases that pass. `None`: a case has no result.
    value: Option<MetricValue>,
    /// With `confirm`, the verdict in the words of a rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    cases: Vec<CaseReport>,
    /// The result without `pairwise`.
    #[serde(skip)]
    of_cases: EvalResult,
    #[serde(skip)]
    shows_differences: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pairwise: Option<PairwiseReport>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
enum EvalResult {
    /// A case that `pairwise` leaves out, or that says nothing with `confirm`.
    Skipped,
    Passed,
    Failed,
    Error,
}

#[derive(Serialize)]
pub(super) struct CaseReport {
    name: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    required: bool,
    messages: Vec<String>,
    /// With `confirm`. The other fields then describe the most telling try.
    #[serde(flatten)]
    repeats: Option<RepeatReport>,
    #[serde(flatten)]
    agent: AttemptReport,
    #[serde(skip_serializing_if = "Option::is_none")]
    baseline: Option<AttemptReport>,
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "outcome_and_reason")]
    pub(super) pairwise: Option<JudgedPair>,
    #[serde(skip)]
    pub(super) warnings: Vec<String>,
}

#[derive(Clone, Copy, Serialize)]
struct RepeatReport {
    finding: CaseFinding,
    tries: CaseTries,
}

fn outcome_and_reason<S: Serializer>(pair: &Option<JudgedPair>, serializer: S) -> Result<S::Ok, S::Error> {
    let outcome = |pair: &JudgedPair| if pair.is_left_out() { json!("leftOut") } else { json!(pair.outcome) };
    pair.as_ref().map(|pair| json!({"outcome": outcome(pair), "reason": pair.reason()})).serialize(serializer)
}

impl EvalResult {
    fn of_pairwise(report: &PairwiseReport) -> Self {
        match report {
            PairwiseReport { fails: true, .. } => Self::Failed,
            PairwiseReport { error: Some(_), .. } => Self::Error,
            PairwiseReport { .. } => Self::Passed,
        }
    }

    fn to_junit(self) -> TestCaseStatus {
        match self {
            Self::Skipped => TestCaseStatus::skipped(),
            Self::Passed => TestCaseStatus::success(),
            Self::Failed => TestCaseStatus::non_success(NonSuccessKind::Failure),
            Self::Error => TestCaseStatus::non_success(NonSuccessKind::Error),
        }
    }
}

/// The result of one case for one agent.
#[derive(Serialize)]
struct AttemptReport {
    result: EvalResult,
    /// The assertion that has failed, or the error.
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<String>,
    /// The number of the turn that has failed, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    turn: Option<usize>,
    /// What the judge says about it.
    #[serde(skip_serializing_if = "Option::is_none")]
    judge: Option<String>,
    answers: Vec<String>,
    seconds: f64,
    #[serde(skip)]
    lacks_end: bool,
}

impl AttemptReport {
    fn new(attempt: Result<CaseAttempt, String>) -> Self {
        let error = attempt.as_ref().err().cloned();
        let CaseAttempt { answers, failure, .. } = attempt.unwrap_or_default();
        let result = if failure.is_some() { EvalResult::Failed } else { EvalResult::Passed };
        Self {
            result: if error.is_some() { EvalResult::Error } else { result },
            turn: failure.as_ref().map(|failure| failure.turn + 1),
            judge: failure.as_ref().and_then(|failure| failure.reason.clone()),
            failure: error.or(failure.map(|failure| failure.what)),
            seconds: answers.iter().map(|answer| answer.latency.as_millis() as f64).fold(0.0, |sum, it| sum + it)
                / 1000.0,
            lacks_end: answers.iter().any(|answer| answer.lacks_end),
            answers: answers.into_iter().map(|answer| answer.text).collect(),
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
        let name = case.name.clone();
        let required = case.is_required;
        let messages = case.turns.iter().map(|turn| turn.message.clone()).collect();
        match result {
            Ok(CaseResult { candidate, stable, judged, warnings }) => {
                let agent = match &judged {
                    Some(pair) if pair.is_ungraded() => AttemptReport {
                        result: EvalResult::Skipped,
                        ..AttemptReport::new(Err(pair.reason().to_owned()))
                    },
                    Some(_) | None => AttemptReport::new(Ok(candidate)),
                };
                let baseline = stable.map(AttemptReport::new);
                Self { name, required, messages, repeats: None, agent, baseline, pairwise: judged, warnings }
            }
            Err(why) => {
                let agent = AttemptReport::new(Err(why));
                Self {
                    name,
                    required,
                    messages,
                    repeats: None,
                    agent,
                    baseline: None,
                    pairwise: None,
                    warnings: Vec::new(),
                }
            }
        }
    }

    /// Fails a case that has passed, if there is a reason.
    pub(super) fn blamed_for(mut self, why: Option<String>) -> Self {
        if why.is_some() && self.agent.result == EvalResult::Passed {
            (self.agent.result, self.agent.failure) = (EvalResult::Failed, why);
        }
        self
    }

    /// Replaces the result of one try with that of all.
    pub(super) fn confirmed_as(mut self, confirmed: Option<ConfirmedCase>) -> Self {
        let Some(ConfirmedCase { finding, tries, .. }) = confirmed else { return self };
        self.agent.result = match finding {
            CaseFinding::Broken | CaseFinding::Failed => EvalResult::Failed,
            CaseFinding::Unanswered | CaseFinding::FailingOnBoth | CaseFinding::Undecided => EvalResult::Skipped,
            CaseFinding::Flaky | CaseFinding::Fixed | CaseFinding::Passed => EvalResult::Passed,
        };
        Self { repeats: Some(RepeatReport { finding, tries }), ..self }
    }

    /// The repeats, if a version has missed the case.
    fn misses(&self) -> Option<RepeatReport> {
        self.repeats.filter(|repeats| repeats.finding != CaseFinding::Passed)
    }

    fn row(&self) -> [String; 4] {
        let name = without_controls(&self.name);
        let Some(RepeatReport { finding, tries }) = self.misses() else {
            let baseline = self.baseline.as_ref().map(AttemptReport::cell).unwrap_or_default();
            return [name, self.agent.cell() + self.outcome(), baseline, String::new()];
        };
        let baseline = if tries.stable.tries > 0 { format!("passed {}", tries.stable) } else { String::new() };
        [name, format!("passed {}{}", tries.candidate, self.outcome()), baseline, finding.words().to_owned()]
    }

    /// Too many skipped cases are errors.
    pub(super) fn count_skip_as_error(&mut self) {
        if self.agent.result == EvalResult::Skipped {
            self.agent.result = EvalResult::Error;
        }
    }

    fn fails_the_metric(&self) -> bool {
        self.required && self.agent.result == EvalResult::Failed
    }

    pub(super) fn headline(&self) -> String {
        format!("{}{}: {}", self.agent.word(), self.outcome(), self.name)
    }

    fn outcome(&self) -> &'static str {
        match self.pairwise.as_ref().map(|pair| pair.outcome) {
            Some(PairOutcome::Loss) => ", lost",
            Some(PairOutcome::Win) => ", won",
            Some(PairOutcome::Tie) | None => "",
        }
    }

    /// The first turn with different answers, if both agents have passed.
    fn difference(&self) -> Option<String> {
        let baseline = self.baseline.as_ref()?;
        if self.agent.failure.is_some() || baseline.failure.is_some() {
            return None;
        }
        let turn = self.agent.answers.iter().zip(&baseline.answers).position(|(new, old)| new != old)?;
        Some(render_columns(&[
            quoted_row("message", &self.messages[turn]),
            quoted_row("agent says", &self.agent.answers[turn]),
            quoted_row("baseline says", &baseline.answers[turn]),
        ]))
    }

    /// The turn that has failed, with both answers. Empty if both agents have passed.
    fn details(&self) -> String {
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
        if let Some(index) = agents.iter().find_map(|(_, attempt)| attempt.turn).map(|turn| turn - 1) {
            add("message".to_owned(), self.messages.get(index));
            agents.iter().for_each(|(name, attempt)| add(format!("{name} says"), attempt.answers.get(index)));
            add(
                "judge".to_owned(),
                agents.iter().find_map(|(_, attempt)| attempt.judge.as_ref().filter(|why| !why.is_empty())),
            );
        }
        render_columns(&rows)
    }
}

fn quoted_row(label: &str, text: &str) -> [String; 2] {
    [format!("  {label}"), shorten(&without_controls(&one_line(text)), MAX_QUOTED)]
}

impl MetricReport {
    pub(super) fn new(metric: &Metric, cases: Vec<CaseReport>, pairwise: Option<PairwiseReport>) -> Self {
        let count = |result| cases.iter().filter(|case| case.agent.result == result).count();
        let counted = without_shared_errors(cases.iter().collect(), |case| case.pairwise.as_ref()).len();
        let value = MetricValue::new(count(EvalResult::Passed) as f64 / counted as f64);
        let value = value.filter(|_| count(EvalResult::Error) == 0);
        let of_cases = match value {
            None => EvalResult::Error,
            Some(value) if metric.condition.is_met_by(value) && !cases.iter().any(CaseReport::fails_the_metric) => {
                EvalResult::Passed
            }
            Some(_) => EvalResult::Failed,
        };
        Self {
            name: metric.name.clone(),
            condition: metric.condition.to_string(),
            dry_run: metric.is_dry_run,
            result: pairwise.iter().map(EvalResult::of_pairwise).fold(of_cases, Ord::max),
            of_cases,
            shows_differences: false,
            pairwise,
            value,
            message: None,
            cases,
        }
    }

    /// Replaces the result with the one that a rollout gets from this `measurement`.
    pub(super) fn judged_as_in_rollout(self, metric: &Metric, measurement: &Measurement) -> Self {
        let (result, message) = match conclude(metric, measurement) {
            Ok(MetricConclusion::Passed(message)) => (EvalResult::Passed, message),
            Ok(MetricConclusion::Held(why)) => {
                (EvalResult::Failed, format!("{why}; a rollout would wait for a person"))
            }
            Ok(MetricConclusion::Failed(message)) => (EvalResult::Failed, message),
            Err(why) => (EvalResult::Error, format!("{} has no result: {why}", metric.name)),
        };
        let value = measurement.result.as_ref().ok().map(|measured| measured.value);
        Self { result, value, message: Some(without_controls(&message)), ..self }
    }

    fn text(&self, paint: Paint) -> String {
        let has_baseline = self.cases.iter().any(|case| case.baseline.is_some());
        let has_finding = self.cases.iter().any(|case| case.misses().is_some());
        let header =
            ["CASE", "AGENT", if has_baseline { "BASELINE" } else { "" }, if has_finding { "FINDING" } else { "" }];
        let mut rows = vec![header.map(str::to_owned)];
        rows.extend(self.cases.iter().map(CaseReport::row));
        let mut text = render_columns(&rows);
        if self.shows_differences {
            text += &self.differences(paint);
        }
        for case in &self.cases {
            let details = case.details();
            if !details.is_empty() {
                let _ = write!(text, "\n{}\n{details}", paint.bold(&without_controls(&case.name)));
            }
        }
        let mut summary = self.summary();
        if let Some(pairwise) = &self.pairwise {
            text += &pairwise.details();
            let _ = write!(summary, "\n{} (pairwise): {}", without_controls(&self.name), pairwise.summary());
        }
        format!(
            "{text}\n{}\n",
            if self.result == EvalResult::Passed { paint.green(&summary) } else { paint.red(&summary) }
        )
    }

    fn differences(&self, paint: Paint) -> String {
        let all = Vec::from_iter(self.cases.iter().filter_map(|case| Some((&case.name, case.difference()?))));
        let mut text = String::new();
        for (name, answers) in all.iter().take(MAX_DIFFERENCES) {
            let _ = write!(text, "\n{} (the answers differ)\n{answers}", paint.bold(&without_controls(name)));
        }
        if all.len() > MAX_DIFFERENCES {
            let more = counted(all.len() - MAX_DIFFERENCES, "more case");
            let _ = write!(text, "\nThe answers differ in {more}; `-o json` shows all.\n");
        }
        text
    }

    fn summary(&self) -> String {
        let count = |result| self.cases.iter().filter(|case| case.agent.result == result).count();
        let (name, condition) = (without_controls(&self.name), &self.condition);
        let passed = format!(
            "{} of {} passed",
            count(EvalResult::Passed),
            counted(self.cases.len() - count(EvalResult::Skipped), "case")
        );
        let baseline = self.cases.iter().filter_map(|case| case.baseline.as_ref()).collect::<Vec<_>>();
        let of_baseline = baseline.iter().filter(|attempt| attempt.result == EvalResult::Passed).count();
        let passed = if baseline.is_empty() { passed } else { format!("{passed} (baseline: {of_baseline})") };
        let dry_run = if self.dry_run { " (dry run)" } else { "" };
        if let Some(message) = &self.message {
            return format!("{message}{dry_run}");
        }
        match self.value.map(|value| rounded(value.get())) {
            None => format!("{name}: {passed}, and {} had an error{dry_run}", count(EvalResult::Error)),
            Some(value) if self.of_cases == EvalResult::Passed => {
                format!("{name}: {passed}; {value} meets {condition}{dry_run}")
            }
            Some(_) if self.cases.iter().any(CaseReport::fails_the_metric) => {
                format!("{name}: {passed}; a required case has failed{dry_run}")
            }
            Some(value) => format!("{name}: {passed}; {value} does not meet {condition}{dry_run}"),
        }
    }

    fn suite(&self) -> TestSuite {
        let mut suite = TestSuite::new(self.name.as_str());
        for case in &self.cases {
            let mut status = case.agent.result.to_junit();
            if let Some(failure) = &case.agent.failure {
                status.set_message(without_controls(failure)).set_description(case.details());
            }
            let mut test = quick_junit::TestCase::new(without_controls(&case.name), status);
            test.set_classname(self.name.as_str()).set_time(Duration::from_secs_f64(case.agent.seconds));
            suite.add_test_case(test);
        }
        if let Some(pairwise) = &self.pairwise {
            let mut status = EvalResult::of_pairwise(pairwise).to_junit();
            status.set_message(pairwise.summary()).set_description(pairwise.details());
            let mut test = quick_junit::TestCase::new("(pairwise)", status);
            test.set_classname(self.name.as_str());
            suite.add_test_case(test);
        }
        // A metric can fail, or have no result, although none of its cases does.
        let has_cause = self.cases.iter().any(|case| case.agent.result == self.result)
            || self.pairwise.as_ref().is_some_and(|pairwise| pairwise.fails);
        if !has_cause && let Some(message) = &self.message {
            let mut status = self.result.to_junit();
            status.set_message(message.as_str());
            let mut test = quick_junit::TestCase::new("(verdict)", status);
            test.set_classname(self.name.as_str());
            suite.add_test_case(test);
        }
        suite
    }
}

impl EvalReport {
    /// Lets the text also show the answers that differ in cases that have passed.
    pub(super) fn with_differences(mut self) -> Self {
        for metric in &mut self.metrics {
            metric.shows_differences = true;
        }
        self
    }

    pub(super) fn print(&self, format: EvalFormat) -> Result<ExitStatus, Failure> {
        print_result(&match format {
            EvalFormat::Text => self.text(Paint::for_stdout()),
            EvalFormat::Json => to_json(self)?,
            EvalFormat::Junit => self.junit()?,
        })?;
        Ok(self.status())
    }

    fn status(&self) -> ExitStatus {
        match self.metrics.iter().filter(|metric| !metric.dry_run).map(|metric| metric.result).max() {
            None | Some(EvalResult::Skipped | EvalResult::Passed) => ExitStatus::Ok,
            Some(EvalResult::Failed) => ExitStatus::Findings,
            Some(EvalResult::Error) => ExitStatus::Unavailable,
        }
    }

    fn text(&self, paint: Paint) -> String {
        self.metrics.iter().map(|metric| metric.text(paint)).collect::<Vec<_>>().join("\n")
    }

    fn junit(&self) -> Result<String, Failure> {
        let mut report = Report::new(self.template.as_str());
        report.add_test_suites(self.metrics.iter().map(MetricReport::suite));
        report.to_string().map_err(Failure::internal)
    }
}

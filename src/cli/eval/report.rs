//! The results of `serin eval`, as text, JSON, JUnit and HTML.

use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, TestCaseStatus, TestSuite};
use serde::Serialize;

use super::EvalFormat;
use super::case_report::{CaseReport, EvalResult};
use super::pairwise::PairwiseReport;
use crate::cli::common::paint::Paint;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::{print_note, print_result, to_json, to_junit};
use serin_api::analysis::Metric;
use serin_api::analysis::responses::ConfirmedLoss;
use serin_base::ids::MetricValue;
use serin_base::text::{counted, inert, render_columns, without_controls};
use serin_controller::ui::page::{CaseList, ChangeTables, MetricVerdict, ReportPage, ReportVerdict};
use serin_engine::rules::judging::{MetricConclusion, conclude};
use serin_git::checkout::Checkout;
use serin_io::clock::{Clock as _, SystemClock};
use serin_measurement::confirmation::Confirmation;
use serin_measurement::request::Measurement;
use serin_measurement::response_changes::ResponseChanges;
use serin_measurement::review::FigureChange;
use serin_report::times::absolute;

/// A model words most answers differently each time.
const MAX_DIFFERENCES: usize = 10;

/// The results of a template. Scripts read it with `-o json`.
#[derive(Serialize)]
pub(super) struct EvalReport {
    pub(super) template: String,
    /// What was tested, for the HTML report.
    #[serde(skip)]
    pub(super) tested: String,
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
    /// The verdict in the words of a rollout.
    message: String,
    /// The findings that the `message` has.
    #[serde(skip)]
    confirmation: Option<Box<Confirmation>>,
    /// With `compareResponses`.
    #[serde(skip_serializing_if = "Option::is_none")]
    loss: Option<ConfirmedLoss>,
    #[serde(skip_serializing_if = "Option::is_none")]
    changes: Option<ResponseChanges>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    review: Vec<FigureChange>,
    cases: Vec<CaseReport>,
    #[serde(skip)]
    shows_differences: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pairwise: Option<PairwiseReport>,
}

impl EvalResult {
    fn of_pairwise(report: &PairwiseReport) -> Self {
        if report.fails { Self::Failed } else { Self::Passed }
    }

    fn verdict(self) -> ReportVerdict {
        match self {
            Self::Skipped | Self::Passed => ReportVerdict::Passed,
            Self::Failed => ReportVerdict::Failed,
            Self::Error => ReportVerdict::NoResult,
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

impl MetricReport {
    /// It has the result that a rollout gets from this `measurement`.
    pub(super) fn new(
        metric: &Metric,
        cases: Vec<CaseReport>,
        pairwise: Option<PairwiseReport>,
        measurement: &Measurement,
    ) -> Self {
        let (result, message) = match conclude(metric, measurement) {
            Ok(MetricConclusion::Passed(_)) if cases.iter().any(|case| case.agent.result == EvalResult::Error) => {
                (EvalResult::Error, format!("{} has no result: some streams were cut off", metric.name))
            }
            Ok(MetricConclusion::Passed(message)) => (EvalResult::Passed, message),
            Ok(MetricConclusion::Held(why)) => {
                (EvalResult::Failed, format!("{why}; a rollout would wait for a person"))
            }
            Ok(MetricConclusion::Failed(message)) => (EvalResult::Failed, message),
            Err(why) => (EvalResult::Error, format!("{} has no result: {why}", metric.name)),
        };
        let value = measurement.result.as_ref().ok().map(|measured| measured.value);
        let confirmation = measurement.details.cases.as_ref().and_then(|cases| cases.confirmation.clone());
        let loss = confirmation.as_ref().and_then(|confirmation| confirmation.loss.clone());
        let changes = confirmation.as_ref().and_then(|confirmation| confirmation.changes.clone());
        Self {
            name: metric.name.clone(),
            condition: metric.condition.to_string(),
            dry_run: metric.is_dry_run,
            result,
            value,
            message: without_controls(&message),
            review: confirmation.as_ref().map(|confirmation| confirmation.review.clone()).unwrap_or_default(),
            confirmation,
            loss,
            changes,
            cases,
            shows_differences: false,
            pairwise,
        }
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
        let is_example =
            |case: &&CaseReport| self.loss.as_ref().is_none_or(|it| it.example == without_controls(&case.name));
        for case in self.cases.iter().filter(is_example) {
            let details = case.details();
            if !details.is_empty() {
                let _ = write!(text, "\n{}\n{details}", paint.bold(&without_controls(&case.name)));
            }
        }
        if let Some(changes) = &self.changes {
            let mut rows = vec![["RESPONSES", "AGENT", "BASELINE"].map(str::to_owned)];
            rows.extend(changes.rows().into_iter().map(|row| [row.what, row.candidate, row.stable]));
            let _ = write!(text, "\n{}", render_columns(&rows));
        }
        text += &self.review_text(paint);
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

    /// The lines of the review, after an example of the largest change.
    fn review_text(&self, paint: Paint) -> String {
        let Some(largest) = self.review.first().map(ToString::to_string) else { return String::new() };
        let example = self.cases.iter().find_map(|case| Some((&case.name, case.example_of(&largest)?)));
        let example =
            example.map(|(name, answers)| format!("\n{} (changed)\n{answers}", paint.bold(&without_controls(name))));
        format!("{}\n{}", example.unwrap_or_default(), String::from_iter(self.review_lines().map(|line| line + "\n")))
    }

    fn review_lines(&self) -> impl Iterator<Item = String> {
        self.review.iter().map(|change| {
            let size = if change.is_large() { "large" } else { "smaller" };
            format!("{size} change: {}", without_controls(&change.to_string()))
        })
    }

    fn differences(&self, paint: Paint) -> String {
        let all = Vec::from_iter(self.cases.iter().filter_map(|case| Some((&case.name, case.different_answers()?))));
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
        let dry_run = if self.dry_run { " (dry run)" } else { "" };
        format!("{}{dry_run}", self.message)
    }

    /// The summary for a page that lists the cases below it.
    fn summary_without_cases(&self) -> String {
        let Some(confirmation) = &self.confirmation else { return self.summary() };
        self.summary().replace(&inert(&confirmation.to_string()), &confirmation.summary())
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
        if !has_cause {
            let mut status = self.result.to_junit();
            status.set_message(self.message.as_str());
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

    /// Prints the results, and writes the HTML `report` if there is one.
    pub(super) fn print(&self, format: EvalFormat, report: Option<&Path>) -> Result<ExitStatus, Failure> {
        print_result(&match format {
            EvalFormat::Text => self.text(Paint::for_stdout()),
            EvalFormat::Json => to_json(self)?,
            EvalFormat::Junit => self.junit()?,
        })?;
        if let Some(file) = report {
            let failure =
                |error| Failure::message(ExitStatus::Internal, format!("cannot write {}: {error}", file.display()));
            self.write_page(file).map_err(failure)?;
            print_note(&format!("wrote {}", file.display()));
        }
        Ok(self.status())
    }

    /// Writes the page piece by piece, because it can be several times as large as all answers.
    fn write_page(&self, file: &Path) -> io::Result<()> {
        let mut writer = BufWriter::new(File::create(file)?);
        write!(writer, "{}", self.page())?;
        writer.flush()
    }

    /// A report is read long after its job, and beside others.
    fn origin(&self) -> String {
        let commit = Checkout::find(Path::new(".")).ok().and_then(|clone| clone.head());
        let commit = commit.map(|commit| format!(", in a clone at commit {}", commit.short())).unwrap_or_default();
        format!("Tested {} at {}{commit}.", self.tested, absolute(SystemClock.now()))
    }

    fn page(&self) -> ReportPage {
        let summary = |metric: &MetricReport| {
            let compared = metric.pairwise.iter().map(|it| format!("{} (pairwise): {}", metric.name, it.summary()));
            MetricVerdict {
                verdict: metric.result.verdict(),
                lines: [metric.summary_without_cases()]
                    .into_iter()
                    .chain(compared)
                    .chain(metric.review_lines())
                    .collect(),
            }
        };
        let cases = self
            .metrics
            .iter()
            .flat_map(|metric| metric.cases.iter().map(|case| (metric.name.as_str(), case.transcript())));
        ReportPage {
            template: self.template.clone(),
            origin: self.origin(),
            verdict: self.result().verdict(),
            metrics: self.metrics.iter().map(summary).collect(),
            changes: ChangeTables::new(
                self.metrics.iter().map(|metric| (metric.name.as_str(), metric.changes.as_ref())),
            ),
            cases: CaseList::new(cases),
        }
    }

    fn result(&self) -> EvalResult {
        let deciding = self.metrics.iter().filter(|metric| !metric.dry_run);
        deciding.map(|metric| metric.result).max().unwrap_or(EvalResult::Passed)
    }

    fn status(&self) -> ExitStatus {
        match self.result() {
            EvalResult::Skipped | EvalResult::Passed => ExitStatus::Ok,
            EvalResult::Failed => ExitStatus::Findings,
            EvalResult::Error => ExitStatus::Unavailable,
        }
    }

    fn text(&self, paint: Paint) -> String {
        self.metrics.iter().map(|metric| metric.text(paint)).collect::<Vec<_>>().join("\n")
    }

    fn junit(&self) -> Result<String, Failure> {
        let mut report = Report::new(self.template.as_str());
        report.add_test_suites(self.metrics.iter().map(MetricReport::suite));
        to_junit(&report)
    }
}

//! The page of `serin status AGENT`.

use std::fmt::Write as _;

use jiff::Timestamp;

use super::lead::lead;
use super::list::with_old_pods_warning;
use serin_base::text::{counted, one_line, render_columns, without_controls};
use serin_engine::PhaseName;
use serin_engine::state::followed::DeployRecord;
use serin_measurement::cases::QuotedAnswers;
use serin_measurement::pairwise::PairwiseResult;
use serin_measurement::records::{MetricRecord, TakenMeasurement};
use serin_report::history::MetricHistory;
use serin_report::statements::statement_lines;
use serin_report::times::{absolute, moment, span};
use serin_report::view::AgentView;
use serin_report::{DecisionView, PodCounts, RolloutOutcome, StepState, StepView};
use serin_workload::AgentSide;

/// How many pods, measurements of a metric, decisions and rejected candidates are shown. `-o json`
/// has all.
const MAX_ROWS: usize = 5;

/// The spaces between two columns.
const COLUMN_GAP: usize = 3;

pub fn render_page(view: &AgentView, now: Timestamp) -> String {
    let mut page = render_columns(&head(view, now));
    let mut section = |title: &str, text: String| {
        if !text.is_empty() {
            // Writing to a String cannot fail.
            let _ = write!(page, "\n{title}\n{text}");
        }
    };
    let pods = view
        .unready_pods
        .iter()
        .take(MAX_ROWS)
        .map(|pod| [format!("  {}", pod.name), pod.reason.clone(), pod.message.clone()]);
    section("PODS THAT ARE NOT READY (kubectl describe pod and kubectl logs show why)", render_statements(pods));
    let is_active = view.status.rollout.is_some();
    let title = if is_active { "STEPS" } else { "STEPS OF THE LAST ROLLOUT" };
    let outcome = match view.status.phase {
        PhaseName::RollingBack => Some(RolloutOutcome::RolledBack),
        _ => view.status.last_outcome.as_ref().filter(|_| !is_active).map(|last| last.outcome),
    };
    let stopped = StepView::stopped(&view.steps, outcome);
    section(title, render_columns(&view.steps.iter().map(|step| step_cells(step, stopped, now)).collect::<Vec<_>>()));
    let measurements: Vec<_> = view.metrics.iter().flat_map(measurement_rows).collect();
    section("MEASUREMENTS", render_columns(&measurements));
    let warnings: Vec<_> = view.metrics.iter().flat_map(warning_rows).collect();
    section("WARNINGS OF MEASUREMENTS", render_columns(&warnings));
    let cases: Vec<_> = view.metrics.iter().flat_map(case_rows).collect();
    section("FAILED TEST CASES", render_columns(&cases));
    section("REPEATED TEST CASES", render_columns(&Vec::from_iter(view.metrics.iter().flat_map(repeat_rows))));
    section("RESPONSES", render_columns(&Vec::from_iter(view.metrics.iter().flat_map(change_rows))));
    section("COMPARED WITH STABLE", render_columns(&Vec::from_iter(view.metrics.iter().flat_map(comparison_rows))));
    let decisions: Vec<_> =
        view.decisions.iter().take(MAX_ROWS).map(|decision| decision_cells(view, decision, now)).collect();
    let title = if view.has_history {
        "DECISIONS"
    } else {
        "LAST DECISION (with a status branch, --from-git shows the history)"
    };
    section(title, render_columns(&decisions));
    let last = view.status.current_rejection();
    let rejected = view.status.state.iter().flat_map(|state| state.rejected.iter().rev());
    let rejected = rejected.filter(|rejected| Some(*rejected) != last).take(MAX_ROWS).map(|rejected| {
        let decision = view.decisions.iter().find(|decision| decision.rollout == rejected.rollout);
        let commit = decision.and_then(|decision| decision.commit.as_ref());
        let commit = commit.map(|commit| commit.short().to_owned()).unwrap_or_default();
        let name = format!("  {} ({})", rejected.candidate.name(), rejected.reason);
        [name, moment(rejected.at, now), commit, rejected.cause().to_owned()]
    });
    let title = if last.is_some() { "EARLIER REJECTED CANDIDATES" } else { "REJECTED CANDIDATES" };
    section(title, render_statements(rejected));
    let conditions = view.status.relevant_conditions().map(|condition| {
        let message = view.status.said_once(&condition.message);
        [format!("  {}", condition.kind), condition.status.clone(), condition.reason.clone(), message]
    });
    section("CONDITIONS", render_statements(conditions));
    page
}

/// A table whose last column has one statement in each line.
fn render_statements<const N: usize>(rows: impl Iterator<Item = [String; N]>) -> String {
    let rows = Vec::from_iter(rows);
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let indent = (0..N - 1).map(|column| width(column) + COLUMN_GAP).sum();
    let mut lines = Vec::new();
    for mut row in rows {
        let mut statements = statement_lines(&row[N - 1], indent).into_iter();
        row[N - 1] = statements.next().unwrap_or_default();
        lines.push(row);
        for statement in statements {
            let mut continued = [const { String::new() }; N];
            continued[N - 1] = statement;
            lines.push(continued);
        }
    }
    render_columns(&lines)
}

/// The last section of the page: the pods that have restarted, and why.
pub(super) fn render_restarts(pods: &[(String, String)]) -> String {
    let rows: Vec<_> = pods.iter().take(MAX_ROWS).map(|(name, why)| [format!("  {name}"), why.clone()]).collect();
    format!("\nPODS THAT HAVE RESTARTED\n{}", render_columns(&rows))
}

/// The status on one line, without the name of the agent.
pub(super) fn render_line(view: &AgentView) -> String {
    let mut line = view.health.to_string();
    for VersionLine { side, version, pods } in versions(view) {
        let _ = write!(
            line,
            "  {} {version}{}",
            side.omnia_variant(),
            pods.map(|pods| format!(" {}", ready(pods))).unwrap_or_default()
        );
    }
    if let Some(weight) = weight(view) {
        let _ = write!(line, "  weight {weight}");
    }
    let _ = write!(line, "  {}", with_old_pods_warning(&view.status, one_line(&view.status.message)));
    without_controls(line.trim_end())
}

fn head(view: &AgentView, now: Timestamp) -> Vec<[String; 2]> {
    let status = &view.status;
    let mut head = lead(view, now);
    let mut line = |name: &str, text: Option<String>| head.extend(text.map(|text| [name.to_owned(), text]));
    for VersionLine { side, version, pods } in versions(view) {
        let connections = pods.and_then(|pods| pods.connections);
        let connections = connections.map(|open| format!(", {}", counted(open, "open connection"))).unwrap_or_default();
        // Steps wait for available pods, which have been ready for `minReadySeconds`.
        let available = pods.filter(|pods| pods.available < pods.ready);
        let available = available.map(|pods| format!(", {} available", pods.available)).unwrap_or_default();
        let pods = pods.map(|pods| format!(", {} pods ready", ready(pods))).unwrap_or_default();
        let has_old_pods = match side {
            AgentSide::Stable => status.details.old_stable_pods.is_some(),
            AgentSide::Candidate => status.details.has_inherited_pods,
        };
        let old = if has_old_pods { ", including pods from before the update" } else { "" };
        line(side.omnia_variant(), Some(format!("{version}{pods}{old}{available}{connections}")));
    }
    let deployed = status.deploy_record().and_then(DeployRecord::commit).filter(|_| status.rollout.is_some());
    let deployed = deployed.map(|commit| format!("the version from commit {}", commit.short()));
    let release = status.details.candidate_name.clone().or(deployed);
    line(
        "release",
        release.filter(|name| Some(name) != status.candidate_label().as_ref() && status.last_rejection().is_none()),
    );
    line("weight", weight(view));
    if let Some(rollout) = &status.rollout {
        let step = rollout.position().map(|position| format!(", step {position}")).unwrap_or_default();
        line("rollout", Some(format!("{}{step}, started {}", rollout.id, moment(rollout.started_at, now))));
    }
    line("preset", status.preset.as_ref().map(ToString::to_string));
    line("commit", status.config_commit.as_ref().map(|commit| commit.short().to_owned()));
    head
}

/// The label, version and pods of the stable version and of the candidate.
fn versions(view: &AgentView) -> Vec<VersionLine> {
    let pods = view.pods.unwrap_or_default();
    let stable = VersionLine::new(AgentSide::Stable, view.status.stable_label(), pods.stable);
    let candidate = VersionLine::new(AgentSide::Candidate, view.candidate_label(), pods.candidate);
    stable.into_iter().chain(candidate).collect()
}

struct VersionLine {
    side: AgentSide,
    version: String,
    pods: Option<PodCounts>,
}

impl VersionLine {
    /// `None`: the agent has neither this version nor pods of it.
    fn new(side: AgentSide, version: Option<String>, pods: Option<PodCounts>) -> Option<Self> {
        let exists = version.is_some() || pods.is_some();
        exists.then(|| Self { side, version: version.unwrap_or_else(|| "-".to_owned()), pods })
    }
}

fn ready(pods: PodCounts) -> String {
    format!("{}/{}", pods.ready, pods.wanted)
}

fn weight(view: &AgentView) -> Option<String> {
    let rollout = view.status.rollout.as_ref()?;
    let bound = if view.status.details.has_inherited_pods {
        // Among inherited pods, Serin counts only those that certainly run the candidate.
        "at least "
    } else if view.status.has_unknown_split() {
        "about "
    } else {
        ""
    };
    Some(format!("{}% desired, {bound}{}% delivered", rollout.desired_weight, rollout.delivered_weight))
}

fn step_cells(step: &StepView, stopped: Option<usize>, now: Timestamp) -> [String; 4] {
    let mark = match step.state {
        _ if stopped == Some(step.step) => "✗",
        StepState::Done => "✓",
        StepState::Current => "▸",
        StepState::Pending | StepState::Skipped => " ",
    };
    let took = match (step.state, step.entered_at, step.completed_at) {
        (_, Some(entered), Some(completed)) => format!("took {}", span(completed.duration_since(entered))),
        (StepState::Current, Some(entered), None) => format!("for {}", span(now.duration_since(entered))),
        _ => String::new(),
    };
    let entered = match (step.state, step.entered_at) {
        _ if stopped == Some(step.step) => "stopped here".to_owned(),
        (StepState::Skipped, _) => "skipped".to_owned(),
        (_, entered) => entered.map(absolute).unwrap_or_default(),
    };
    [format!("  {mark} {}", step.step), step.what.clone(), entered, took]
}

/// The last measurements of a metric. The first row has its query.
fn measurement_rows(metric: &MetricHistory) -> Vec<[String; 6]> {
    let MetricRecord { name, query, condition, last, .. } = &metric.record;
    let shown = &last[last.len().saturating_sub(MAX_ROWS)..];
    let row = |(i, taken): (usize, &TakenMeasurement)| {
        let verdict = match (taken.passed, taken.is_held()) {
            (false, _) => "failed",
            (true, true) => "undecided",
            (true, false) => "passed",
        };
        let verdict = taken.evidence.map_or_else(|| verdict.to_owned(), |evidence| evidence.to_string());
        let query = if i == 0 { one_line(query) } else { String::new() };
        let (place, value) = (format!("  {} {name}", metric.place()), taken.value.to_string());
        [place, absolute(taken.at), value, condition.clone(), verdict, query]
    };
    shown.iter().enumerate().map(row).collect()
}

/// The warnings of the last measurement of a metric that has any.
fn warning_rows(metric: &MetricHistory) -> Vec<[String; 3]> {
    let Some(taken) = metric.record.last.iter().rfind(|taken| !taken.warnings.is_empty()) else { return Vec::new() };
    let place = format!("  {} {}", metric.place(), metric.record.name);
    taken.warnings.iter().map(|warning| [place.clone(), absolute(taken.at), without_controls(warning)]).collect()
}

/// The failed cases of a metric, each with the answers if the history is known.
fn case_rows(metric: &MetricHistory) -> Vec<[String; 2]> {
    let mut rows = Vec::new();
    for case in metric.record.failed_cases().take(MAX_ROWS) {
        rows.push([format!("  {} {}", metric.place(), metric.record.name), without_controls(&case.to_string())]);
        rows.extend(case.answers.iter().flat_map(answer_rows));
    }
    rows
}

/// With `confirm`, the cases that a version has missed.
fn repeat_rows(metric: &MetricHistory) -> impl Iterator<Item = [String; 4]> {
    let cases = metric.record.confirmation().into_iter().flat_map(|confirmation| &confirmation.cases);
    cases.map(|case| {
        let place = format!("  {} {}", metric.place(), metric.record.name);
        [place, without_controls(&case.name), case.finding.words().to_owned(), case.tries.to_string()]
    })
}

/// With `compareResponses`, what has changed.
fn change_rows(metric: &MetricHistory) -> Vec<[String; 3]> {
    let Some(changes) = metric.record.response_changes() else { return Vec::new() };
    let place = format!("  {} {}", metric.place(), metric.record.name);
    let mut rows = vec![[place, "stable".to_owned(), "candidate".to_owned()]];
    for row in changes.rows() {
        rows.push([format!("    {}", without_controls(&row.what)), row.stable, row.candidate]);
    }
    rows
}

/// The result of `pairwise`, and the worst cases.
fn comparison_rows(metric: &MetricHistory) -> Vec<[String; 2]> {
    let Some(result) = PairwiseResult::of(&metric.record) else { return Vec::new() };
    let mut rows = vec![[format!("  {} {}", metric.place(), metric.record.name), result.to_string()]];
    for case in result.into_worst() {
        rows.push(["  lost".to_owned(), without_controls(&case.name)]);
        rows.extend(case.answers.iter().flat_map(answer_rows));
    }
    rows
}

fn answer_rows(answers: &QuotedAnswers) -> impl Iterator<Item = [String; 2]> {
    let QuotedAnswers { message, candidate, stable, judge } = answers.clone();
    let all = [("message", Some(message)), ("candidate", candidate), ("stable", stable), ("judge", judge)];
    all.into_iter().filter_map(|(name, text)| Some([format!("    {name}"), without_controls(&text?)]))
}

fn decision_cells(view: &AgentView, decision: &DecisionView, now: Timestamp) -> [String; 4] {
    let reason = decision.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
    let what = format!(
        "  {} {}{reason}",
        view.status.outcome_word(&decision.outcome, decision.reason.as_deref()),
        view.name_of(decision)
    );
    let commit = decision.commit.as_ref().map(|commit| commit.short().to_owned()).unwrap_or_default();
    [what, moment(decision.at, now), commit, decision.subject.clone().unwrap_or_default()]
}

//! What the git host shows about the rollouts of a commit: a status, and a comment on its pull
//! request.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serin_api::Step;
use serin_api::workload::RolloutMode;
use serin_base::ids::{AgentKey, ClusterName, RolloutId};
use serin_base::text::{code_cell, one_line, shorten};
use serin_engine::state::RolloutResult;
use serin_engine::state::candidates::CandidateVersion;
use serin_engine::state::recorded::RolloutState;
use serin_engine::status::report::RolloutReport;
use serin_engine::{Awaited, PhaseName};
use serin_git::host::status::{CommitState, CommitStatus};
use serin_measurement::cases::{FailedCase, QuotedAnswers};
use serin_measurement::excerpt::MAX_QUOTED;
use serin_measurement::pairwise::PairwiseResult;
use serin_report::RolloutOutcome;
use serin_report::history::RolloutHistory;

/// GitHub refuses a longer description of a status.
const MAX_DESCRIPTION: usize = 140;

/// How many rollouts a comment lists, and how many characters each has. GitHub takes 65 536.
const MAX_ROWS: usize = 50;
const MAX_CELL: usize = 400;
const MAX_COMPARISONS: usize = 3;
const MAX_CASES: usize = 3;

/// Where one rollout stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RolloutLine {
    pub(crate) agent: AgentKey,
    pub(crate) rollout: RolloutId,
    candidate: String,
    pub(crate) state: CommitState,
    text: String,
    /// The result of `pairwise`, with the worst cases.
    pub(crate) comparison: Option<PairwiseResult>,
    /// The first cases that have failed it.
    failed: Vec<FailedCase>,
    /// How to overrule its verdict.
    hint: Option<String>,
    /// What has changed, the largest change first.
    review: Vec<String>,
}

impl RolloutLine {
    /// The line of the rollout in progress.
    pub(crate) fn of_active(agent: &AgentKey, report: &RolloutReport) -> Option<Self> {
        let rollout = report.state.active.as_ref()?;
        let text = match report.step.filter(|_| report.phase == PhaseName::Stepping) {
            _ if let Some(hold) = report.state.hold() => hold.to_string(),
            Some(at) => {
                let step = rollout.steps.get(at.number - 1).and_then(Step::read).map(|step| step.to_string());
                let waits = if report.awaited == Some(Awaited::Person) { "; waits for a person" } else { "" };
                format!("step {} of {}: {}{waits}", at.number, at.of, step.unwrap_or_default())
            }
            None => report.message.clone(),
        };
        Some(Self {
            agent: agent.clone(),
            rollout: rollout.id.clone(),
            candidate: rollout.candidate.name(),
            state: CommitState::Pending,
            text,
            comparison: None,
            failed: Vec::new(),
            hint: None,
            review: report.state.review_of(&rollout.id, agent),
        })
    }

    pub(crate) fn of_result(agent: &AgentKey, result: &RolloutResult, state: &RolloutState) -> Self {
        let RolloutResult { rollout, candidate, rolled_back, detail, .. } = result;
        let outcome = if rolled_back.is_some() { RolloutOutcome::RolledBack } else { RolloutOutcome::Promoted };
        let reason = rolled_back.map(|reason| reason.to_string());
        let name = state.candidate_of(rollout).map_or_else(|| candidate.clone(), CandidateVersion::name);
        let rejected = state.rejection_by(rollout);
        let cause = rejected.map_or(detail.as_str(), |rejected| rejected.cause());
        let line = Self::of_outcome(
            agent,
            rollout,
            &name,
            Some(outcome),
            reason.as_deref(),
            Some(cause),
            state.rollback_verb(rollout),
        );
        Self {
            hint: rejected.and_then(|rejected| rejected.accept_hint(agent)),
            review: state.review_of(rollout, agent),
            ..line
        }
    }

    pub(crate) fn of_history(history: &RolloutHistory) -> Self {
        let RolloutHistory { agent, rollout, outcome, reason, .. } = history;
        let verb = RolloutMode::from_stored(history.in_place).words().rejected;
        Self::of_outcome(agent, rollout, history.name(), *outcome, reason.as_deref(), Some(history.cause()), verb)
    }

    /// The same line with the worst cases in `history`, if that is of the same rollout.
    pub(crate) fn with_comparison(self, history: Option<&RolloutHistory>) -> Self {
        let Some(history) = history.filter(|it| it.rollout == self.rollout) else { return self };
        let comparison = history.comparisons().max_by_key(|it| (it.is_worse(), it.tally.losses));
        if self.state != CommitState::Failure || comparison.as_ref().is_some_and(PairwiseResult::is_worse) {
            return Self { comparison, ..self };
        }
        // The last metric has ended the rollout. A required case is in two records.
        let records = history.metrics.iter().rev();
        let mut names = BTreeSet::new();
        let failed = records.flat_map(|metric| metric.record.failed_cases());
        let failed = failed.filter(|case| names.insert(&case.case)).take(MAX_CASES).cloned().collect();
        Self { comparison, failed, ..self }
    }

    /// The same rollout, which has ended without a promotion or a rollback.
    pub(crate) fn replaced(&self) -> Self {
        Self::of_outcome(
            &self.agent,
            &self.rollout,
            &self.candidate,
            Some(RolloutOutcome::Restarted),
            None,
            None,
            RolloutMode::Canary.words().rejected,
        )
    }

    fn of_outcome(
        agent: &AgentKey,
        rollout: &RolloutId,
        candidate: &str,
        outcome: Option<RolloutOutcome>,
        reason: Option<&str>,
        detail: Option<&str>,
        verb: &str,
    ) -> Self {
        let (state, text) = match outcome {
            None => (CommitState::Pending, "in progress".to_owned()),
            Some(RolloutOutcome::Promoted) => (CommitState::Success, "promoted".to_owned()),
            Some(outcome) if outcome.is_replacement(reason) => {
                (CommitState::Replaced, "replaced by a newer commit".to_owned())
            }
            Some(_) => {
                let why = detail.filter(|detail| !detail.is_empty()).or(reason).unwrap_or_default();
                (CommitState::Failure, format!("{verb}: {why}"))
            }
        };
        Self {
            agent: agent.clone(),
            rollout: rollout.clone(),
            candidate: candidate.to_owned(),
            state,
            text,
            comparison: None,
            failed: Vec::new(),
            hint: None,
            review: Vec::new(),
        }
    }
}

/// The rollout that the status of a commit is about.
pub(crate) fn deciding_line(lines: &[RolloutLine]) -> Option<&RolloutLine> {
    lines.iter().rev().max_by_key(|line| line.state)
}

/// The status of a commit with these rollouts. `None`: it has none.
pub(crate) fn commit_status(cluster: &ClusterName, lines: &[RolloutLine]) -> Option<CommitStatus> {
    let RolloutLine { agent, state, text, .. } = deciding_line(lines)?;
    let promoted = lines.iter().filter(|line| line.state == CommitState::Success).count();
    let description = match lines.len() {
        1 => format!("{agent}: {text}"),
        all if all == promoted => format!("{all} agents promoted"),
        all => format!("{promoted} of {all} promoted; {agent}: {text}"),
    };
    let description = shorten(&one_line(&description), MAX_DESCRIPTION);
    Some(CommitStatus { context: format!("serin/{cluster}"), state: *state, description })
}

/// The first line of the comment of a cluster, by which Serin finds it again.
pub(crate) fn comment_mark(cluster: &ClusterName) -> String {
    format!("<!-- serin/{cluster} -->\n")
}

/// The comment on a pull request with these rollouts.
pub(crate) fn comment(cluster: &ClusterName, mut lines: Vec<RolloutLine>) -> String {
    lines.sort_by_key(|line| Reverse(line.state));
    let row = |RolloutLine { agent, candidate, text, .. }: &RolloutLine| {
        table_row([&agent.to_string(), candidate, text], MAX_CELL)
    };
    let rows: String = lines.iter().take(MAX_ROWS).map(row).collect();
    let more = lines.len().checked_sub(MAX_ROWS).filter(|more| *more > 0).map(|more| format!("\nAnd {more} more.\n"));
    let details = lines.into_iter().map(details).filter(|details| !details.is_empty());
    let more = String::from_iter(more.into_iter().chain(details.take(MAX_COMPARISONS)));
    let mark = comment_mark(cluster);
    format!("{mark}Rollouts in the cluster `{cluster}`:\n\n| Agent | Version | Status |\n|---|---|---|\n{rows}{more}")
}

/// The cases of a rollout, and what to do about them.
fn details(line: RolloutLine) -> String {
    let row = |case: &FailedCase| {
        let QuotedAnswers { message, candidate, stable, judge } = case.answers.as_ref()?;
        let [stable, candidate] = [stable, candidate].map(|answer| answer.as_deref().unwrap_or("(no answer)"));
        Some(table_row([message, stable, candidate, judge.as_ref().unwrap_or(&case.assertion)], MAX_QUOTED))
    };
    let rows = String::from_iter(line.failed.iter().filter_map(row));
    let agent = code_cell(&line.agent.to_string());
    let header = format!("\n| Failed case of {agent} | Stable | Candidate | Reason |\n|---|---|---|---|\n");
    let names = String::from_iter(line.failed.iter().map(|case| table_row([&case.case, &case.assertion], MAX_QUOTED)));
    let failed = if !rows.is_empty() {
        header + &rows
    } else if !names.is_empty() {
        let command = code_cell(&format!("serin status {}", line.agent));
        format!("\n| Failed case of {agent} | Reason |\n|---|---|\n{names}\nTo see the answers, run {command}.\n")
    } else {
        String::new()
    };
    let compared = line.comparison.map(|result| comparison(&line.agent, result)).unwrap_or_default();
    let changes = String::from_iter(line.review.iter().map(|change| table_row([change], MAX_CELL)));
    let review = if changes.is_empty() { changes } else { format!("\n| Review of {agent} |\n|---|\n{changes}") };
    failed + &review + &compared + &line.hint.map(|hint| format!("\nNext: {hint}.\n")).unwrap_or_default()
}

fn comparison(agent: &AgentKey, result: PairwiseResult) -> String {
    let summary = format!("\nAgainst stable, {} {result}.\n", code_cell(&agent.to_string()));
    let rows = String::from_iter(
        result.into_worst().map(|case| table_row(case.texts().unwrap_or([&case.name, "-", "-", "-"]), MAX_QUOTED)),
    );
    let header =
        if rows.is_empty() { "" } else { "\n| Lost case | Stable | Candidate | Reason |\n|---|---|---|---|\n" };
    summary + header + &rows
}

fn table_row<const N: usize>(cells: [&str; N], width: usize) -> String {
    format!("| {} |\n", cells.map(|cell| code_cell(&shorten(cell, width))).join(" | "))
}

//! What the git host shows about the rollouts of a commit: a status, and a comment on its pull
//! request.

use std::cmp::Reverse;

use crate::api::Step;
use crate::git_host::status::{CommitState, CommitStatus};
use crate::ids::{AgentKey, ClusterName, RolloutId};
use crate::report::RolloutOutcome;
use crate::report::history::RolloutHistory;
use crate::rollout::state::RolloutResult;
use crate::rollout::state::pairwise::PairwiseResult;
use crate::rollout::status::report::RolloutReport;
use crate::rollout::{Awaited, PhaseName};
use crate::text::{code_cell, one_line, shorten};

/// GitHub refuses a longer description of a status.
const MAX_DESCRIPTION: usize = 140;

/// How many rollouts a comment lists, and how many characters each has. GitHub takes 65 536.
const MAX_ROWS: usize = 50;
const MAX_CELL: usize = 400;
const MAX_COMPARISONS: usize = 3;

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
}

impl RolloutLine {
    /// The line of the rollout in progress.
    pub(crate) fn of_active(agent: &AgentKey, report: &RolloutReport) -> Option<Self> {
        let rollout = report.state.active.as_ref()?;
        let text = match report.step.filter(|_| report.phase == PhaseName::Stepping) {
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
            candidate: rollout.candidate.title.clone(),
            state: CommitState::Pending,
            text,
            comparison: None,
        })
    }

    pub(crate) fn of_result(
        agent: &AgentKey,
        RolloutResult { rollout, candidate, rolled_back, detail, .. }: &RolloutResult,
    ) -> Self {
        let outcome = if rolled_back.is_some() { RolloutOutcome::RolledBack } else { RolloutOutcome::Promoted };
        let reason = rolled_back.map(|reason| reason.to_string());
        Self::of_outcome(agent, rollout, candidate, Some(outcome), reason.as_deref(), Some(detail))
    }

    pub(crate) fn of_history(
        RolloutHistory { agent, rollout, candidate, outcome, reason, detail, .. }: &RolloutHistory,
    ) -> Self {
        Self::of_outcome(agent, rollout, candidate, *outcome, reason.as_deref(), detail.as_deref())
    }

    /// The same line with the worst comparison in `history`, if that is of the same rollout.
    pub(crate) fn with_comparison(self, history: Option<&RolloutHistory>) -> Self {
        let all = history.filter(|it| it.rollout == self.rollout).into_iter().flat_map(RolloutHistory::comparisons);
        Self { comparison: all.max_by_key(|it| (it.is_worse(), it.tally.losses)), ..self }
    }

    /// The same rollout, which has ended without a promotion or a rollback.
    pub(crate) fn replaced(&self) -> Self {
        Self::of_outcome(&self.agent, &self.rollout, &self.candidate, Some(RolloutOutcome::Restarted), None, None)
    }

    fn of_outcome(
        agent: &AgentKey,
        rollout: &RolloutId,
        candidate: &str,
        outcome: Option<RolloutOutcome>,
        reason: Option<&str>,
        detail: Option<&str>,
    ) -> Self {
        let (state, text) = match outcome {
            None => (CommitState::Pending, "in progress".to_owned()),
            Some(RolloutOutcome::Promoted) => (CommitState::Success, "promoted".to_owned()),
            Some(outcome) if outcome.is_replacement(reason) => {
                (CommitState::Replaced, "replaced by a newer commit".to_owned())
            }
            Some(_) => {
                let why = detail.filter(|detail| !detail.is_empty()).or(reason).unwrap_or_default();
                (CommitState::Failure, format!("rolled back: {why}"))
            }
        };
        Self {
            agent: agent.clone(),
            rollout: rollout.clone(),
            candidate: candidate.to_owned(),
            state,
            text,
            comparison: None,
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
    let row =
        |RolloutLine { agent, candidate, text, .. }: &RolloutLine| table_row([&agent.to_string(), candidate, text]);
    let rows: String = lines.iter().take(MAX_ROWS).map(row).collect();
    let more = lines.len().checked_sub(MAX_ROWS).filter(|more| *more > 0).map(|more| format!("\nAnd {more} more.\n"));
    let comparisons = lines.into_iter().filter_map(|line| Some(comparison(&line.agent, line.comparison?)));
    let (mark, more) =
        (comment_mark(cluster), String::from_iter(more.into_iter().chain(comparisons.take(MAX_COMPARISONS))));
    format!("{mark}Rollouts in the cluster `{cluster}`:\n\n| Agent | Version | Status |\n|---|---|---|\n{rows}{more}")
}

fn comparison(agent: &AgentKey, result: PairwiseResult) -> String {
    let summary = format!("\nAgainst stable, {} {result}.\n", code_cell(&agent.to_string()));
    let rows = String::from_iter(
        result.into_worst().map(|case| table_row(case.texts().unwrap_or([&case.name, "-", "-", "-"]))),
    );
    let header =
        if rows.is_empty() { "" } else { "\n| Lost case | Stable | Candidate | Reason |\n|---|---|---|---|\n" };
    summary + header + &rows
}

fn table_row<const N: usize>(cells: [&str; N]) -> String {
    format!("| {} |\n", cells.map(|cell| code_cell(&shorten(cell, MAX_CELL))).join(" | "))
}

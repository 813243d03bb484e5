//! The page of an agent with its current or last rollout, and that of any of its rollouts.

use std::collections::BTreeSet;
use std::sync::Arc;

use askama::Template;

use crate::ui::page::diff::{DiffPiece, diff_pieces, part_label};
use crate::ui::page::links::{TextPiece, agent_path, message_pieces, rollout_path, subject_pieces};
use crate::ui::page::plot::MetricPlot;
use crate::ui::page::timeline::{TimelineNode, timeline};
use crate::ui::page::{CaseList, ChangeTables, PageFrame, RepositoryLinks, StateBadge, cause};
use crate::ui::page::{ready_pods, repeats};
use serin_api::analysis::verdict::comparison::STABLE_SUFFIX;
use serin_api::conditions::Reason;
use serin_base::commit::CommitInfo;
use serin_base::ids::{AgentKey, BranchName, CommitSha, RolloutId};
use serin_engine::PhaseName;
use serin_engine::state::followed::DeployRecord;
use serin_git::checkout::MAIN_BRANCH;
use serin_measurement::pairwise::PairwiseResult;
use serin_measurement::records::MetricRecord;
use serin_report::advice::NextStep;
use serin_report::change::VersionChange;
use serin_report::history::RolloutHistory;
use serin_report::outlook::AgentOutlook;
use serin_report::view::AgentView;
use serin_report::{AgentHealth, PodCounts, RolloutOutcome, StepState, StepView};

/// How many pods of a version are drawn.
const MAX_DOTS: u32 = 24;

/// What was read about an agent and one of its rollouts.
#[derive(Default)]
pub struct AgentDetails {
    /// `None`: the agent was deleted.
    pub view: Option<AgentView>,
    pub rollout: Option<RolloutHistory>,
    pub change: Option<Arc<VersionChange>>,
    pub commits: Vec<CommitInfo>,
    pub links: Option<RepositoryLinks>,
    /// The config branch of the agent.
    pub branch: Option<BranchName>,
    /// Whether its source is a Helm chart, which `serin pack publish` cannot edit.
    pub is_in_chart: bool,
    /// What could not be read.
    pub notes: Vec<String>,
    /// Why a status branch that may have the rollout has never been read.
    pub unread: Option<String>,
}

impl AgentDetails {
    /// The commits of the rollout, each with what it did.
    fn commits_of_rollout(&self) -> Vec<(&'static str, &CommitSha)> {
        let Some(rollout) = &self.rollout else {
            let applied = self.view.as_ref().and_then(|view| view.status.config_commit.as_ref());
            return applied.map(|commit| ("Last change", commit)).into_iter().collect();
        };
        let is_rollback = rollout.outcome == Some(RolloutOutcome::RolledBack);
        let decision = if is_rollback { "Rollback" } else { "Promotion" };
        let all = [
            ("Start", rollout.config_commit.as_ref()),
            (decision, rollout.decision_commit.as_ref().filter(|it| Some(*it) != rollout.config_commit.as_ref())),
            ("Revert", rollout.revert.as_ref().and_then(|revert| revert.commit.as_ref())),
        ];
        all.into_iter().filter_map(|(role, commit)| Some((role, commit?))).collect()
    }

    /// The commit with which Serin has promoted the candidate, unless that was undone.
    fn promotion_commit(&self) -> Option<&CommitSha> {
        let rollout =
            self.rollout.as_ref().filter(|it| it.outcome == Some(RolloutOutcome::Promoted) && it.revert.is_none())?;
        // The version of an edit can come from several commits, or from a merge.
        let has_own_commit = !rollout.start.as_ref()?.is_edit;
        has_own_commit.then_some(rollout.decision_commit.as_ref()?)
    }

    /// The commits whose subjects are shown.
    pub(crate) fn named_commits(&self) -> BTreeSet<CommitSha> {
        let decisions = self.view.iter().flat_map(|view| &view.decisions).flat_map(|decision| &decision.commit);
        self.commits_of_rollout().into_iter().map(|(_, commit)| commit).chain(decisions).cloned().collect()
    }
}

#[derive(Template)]
#[template(path = "agent.html")]
pub struct AgentPage<'a> {
    frame: &'a PageFrame,
    agent: &'a AgentKey,
    health: Option<StateBadge>,
    details: &'a AgentDetails,
    /// The path of this page.
    path: String,
    /// Whether `path` is the permanent address of a rollout.
    is_lasting: bool,
    /// The agent now, unless the page is about a rollout that has ended.
    live: Option<(&'a AgentView, AgentOutlook)>,
    /// The agent, while the rollout is in progress.
    active: Option<&'a AgentView>,
}

impl<'a> AgentPage<'a> {
    /// Without an `id`, it is the page of the agent.
    pub fn new(frame: &'a PageFrame, agent: &'a AgentKey, id: Option<&RolloutId>, details: &'a AgentDetails) -> Self {
        let view = details.view.as_ref();
        let active =
            view.filter(|view| view.status.rollout.as_ref().is_some_and(|it| id.is_none_or(|id| it.id == *id)));
        Self {
            frame,
            agent,
            health: view.map(|view| StateBadge::of_health(view.health)),
            details,
            path: id.map_or_else(|| agent_path(agent), |id| rollout_path(agent, id)),
            is_lasting: id.is_some(),
            live: if id.is_some() { active } else { view }.map(|view| (view, view.outlook())),
            active,
        }
    }

    fn tab(&self) -> &'static str {
        if self.is_lasting { "" } else { "now" }
    }

    fn message(&self, text: &str) -> Vec<TextPiece> {
        message_pieces(text, self.details.links.as_ref())
    }

    fn subject(&self, commit: &CommitInfo) -> Vec<TextPiece> {
        subject_pieces(&commit.subject, self.details.links.as_ref())
    }

    fn commit(&self, commit: &CommitSha) -> Option<&CommitInfo> {
        self.details.commits.iter().find(|info| info.commit == *commit)
    }

    fn timeline(&self, rollout: &RolloutHistory) -> Vec<TimelineNode> {
        timeline(rollout, self.active, self.frame.now)
    }

    fn plots(&self) -> Vec<MetricPlot<'a>> {
        let metrics = self.details.rollout.iter().flat_map(|rollout| &rollout.metrics);
        metrics.map(|metric| MetricPlot::new(metric, self.active)).collect()
    }

    /// Why a metric has no value now.
    fn problem(&self) -> Option<&str> {
        self.active?.measurement_problem()
    }

    /// The analyses that have not measured anything yet.
    fn unmeasured(&self) -> Vec<&StepView> {
        let metrics = self.details.rollout.as_ref().map_or(&[][..], |rollout| &rollout.metrics);
        let is_open = |step: &&StepView| match step.state {
            StepState::Current => self.problem().is_none(),
            StepState::Pending => true,
            StepState::Done | StepState::Skipped => false,
        };
        let analyses = self.active.iter().flat_map(|view| &view.steps).filter(|step| step.is_analysis());
        analyses.filter(is_open).filter(|step| metrics.iter().all(|metric| metric.step != step.step)).collect()
    }

    fn cases(&self) -> CaseList {
        CaseList::of_records(
            self.details.rollout.iter().flat_map(|rollout| &rollout.metrics).map(|metric| &metric.record),
        )
    }

    fn changes(&self) -> ChangeTables {
        let records = self.details.rollout.iter().flat_map(|rollout| &rollout.metrics).map(|metric| &metric.record);
        ChangeTables::new(records.map(|record| (record.name.as_str(), record.response_changes())))
    }

    /// What all cases of each metric add up to.
    fn summaries(&self) -> Vec<String> {
        let summary = |record: &MetricRecord| {
            let compared = PairwiseResult::of(record).map(|result| format!("the candidate {result}"));
            let summary = compared.or_else(|| Some(record.confirmation()?.summary()));
            let summary = summary.or_else(|| Some(record.last.last()?.cases.as_ref()?.to_string()));
            Some(format!("{}: {}", record.name, summary.filter(|_| !record.name.ends_with(STABLE_SUFFIX))?))
        };
        let metrics = self.details.rollout.iter().flat_map(|rollout| &rollout.metrics);
        metrics.filter_map(|metric| summary(&metric.record)).collect()
    }

    /// What a person can do now.
    fn commands(&self, view: &AgentView) -> Vec<NextStep> {
        // People paste these into a shell, and anybody who can push may write a status branch.
        let is_plain = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "-./_".contains(c));
        let (agent, status) = (self.agent.to_string(), &view.status);
        let is_open = matches!(status.phase, PhaseName::Stepping | PhaseName::AwaitingPromotion);
        let is_paused = status.rollout.as_ref().is_some_and(|rollout| rollout.is_paused);
        let last = status.last_outcome.as_ref().filter(|_| status.phase == PhaseName::Idle);
        let is_rejected =
            last.is_some_and(|last| !last.outcome.is_replacement(last.reason.as_deref()) && last.reason.is_some());
        let branch = self.details.branch.as_ref().map(BranchName::as_str).filter(|branch| *branch != MAIN_BRANCH);
        if !is_plain(&agent) || agent.starts_with('-') || !branch.is_none_or(is_plain) {
            return Vec::new();
        }
        let flag = branch.map(|branch| format!(" --branch={branch}")).unwrap_or_default();
        let serin = |command: &str, argument: &str| format!("serin {command} {argument}{flag}");
        let is_idle = status.phase == PhaseName::Idle;
        let revert = |commit: &CommitSha| {
            let is_hash = commit.short().chars().all(|c| c.is_ascii_hexdigit());
            (is_idle && is_hash).then(|| format!("git revert {}", commit.short()))
        };
        // Unless another tool deploys the version, `serin retry` finds it in Serin's own manifests.
        let is_in_manifest = is_rejected && status.deploy_record().is_none() && view.health != AgentHealth::Invalid;
        let retry = (is_in_manifest && !status.can_retry()).then(|| serin("retry", &agent));
        let is_good = is_idle && status.current_rejection().is_none();
        let previous = status.previous_release().filter(|previous| is_good && status.can_restore(previous));
        let can_publish = is_idle && !self.details.is_in_chart && !status.lacks_pack();
        // While its reconciles fail, the status can show a candidate that the tool has replaced.
        let can_skip = is_open && !status.has_reason(Reason::ReconcileFailed);
        let abort = status.mode().words().abort.purpose;
        let all = [
            is_paused.then(|| ("Go on to the next step", serin("resume", &agent))),
            can_skip.then(|| ("Skip the remaining steps", serin("promote", &agent))),
            is_open.then(|| (abort, serin("abort", &agent))),
            retry.map(|command| ("Try the last candidate again", command)),
            previous.map(|previous| {
                ("Go back to the previous release", serin("rollback", &format!("{agent} --to {}", previous.number)))
            }),
            self.details.promotion_commit().and_then(revert).map(|command| ("Undo the promotion, and push", command)),
            can_publish.then(|| ("Roll out the prompts that are in DIRECTORY", serin("pack publish", "DIRECTORY"))),
        ];
        let with_branch = |command: String| if command.starts_with("serin ") { command + &flag } else { command };
        let advised = status.next_steps().into_iter().map(|step| NextStep {
            what: step.what[..1].to_uppercase() + &step.what[1..],
            command: step.command.map(with_branch),
        });
        let others =
            all.into_iter().flatten().map(|(what, command)| NextStep { what: what.to_owned(), command: Some(command) });
        advised.chain(others).collect()
    }
}

/// Whether nothing but its revert has followed a rollback. The author is not done then.
fn rests_after_rollback(view: &AgentView, outlook: &AgentOutlook) -> bool {
    let awaits_revert = view.health == AgentHealth::Progressing
        && view.status.rollout.is_none()
        && view.status.deploy_record().is_some_and(DeployRecord::is_reverted);
    (outlook.then.is_none() || awaits_revert)
        && view.status.last_outcome.as_ref().is_some_and(|last| {
            last.outcome == RolloutOutcome::RolledBack && !view.status.was_replaced_in_place(last.reason.as_deref())
        })
}

/// The look of the first line.
fn look(view: &AgentView, outlook: &AgentOutlook) -> &'static str {
    if rests_after_rollback(view, outlook) { "back" } else { StateBadge::of_health(view.health).look }
}

/// For each pod that is drawn, whether it is ready.
fn dots(pods: &PodCounts) -> Vec<bool> {
    (0..pods.wanted.max(pods.ready).min(MAX_DOTS)).map(|pod| pod < pods.ready).collect()
}

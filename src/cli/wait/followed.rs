//! The verdict of a followed agent on the awaited commits, from the status branch.

use std::collections::BTreeSet;

use serin_api::deploy_tool::ProblemState;
use serin_base::ids::{AgentKey, BlobId, CommitSha};
use serin_base::object::Object;
use serin_engine::state::releases::ReleaseOutcome;
use serin_engine::status::verdict::{ReleaseVerdict, VerdictCause};
use serin_report::applied::{SourceRecord, SyncRecord};
use serin_report::commit_lookup::{ChangedFiles, CommitLookup, SyncProgress};
use serin_report::commit_result::{LIVE, LaterState};
use serin_report::release_result::UNOBSERVED;
use serin_report::status::AgentStatus;
use serin_report::wait::ChangeResult;

pub(super) struct FollowedChange {
    pub(super) agent: AgentKey,
    manifest: Option<Object>,
    pub(super) lookup: CommitLookup,
    /// `None`: the commits do not change the agent.
    pub(super) result: Option<ChangeResult>,
    /// Whether the statuses before the last one can still matter.
    pub(super) is_open: bool,
    /// The status and the record of the tool that were read last.
    pub(super) read: Option<(Option<BlobId>, Option<SyncRecord>)>,
}

impl FollowedChange {
    pub(super) fn new(agent: AgentKey, manifest: Option<Object>, lookup: CommitLookup) -> Self {
        Self { agent, manifest, lookup, result: Some(super::source::unseen()), is_open: true, read: None }
    }

    pub(super) fn note_tool(&mut self, record: &SourceRecord) {
        let sync = record.tools.get(&self.agent.to_string()).filter(|_| self.lookup.files != ChangedFiles::RevertPaths);
        self.lookup.note_tool(sync.map(|sync| progress(sync, &self.lookup)).unwrap_or_default());
    }

    /// Reads the next `status`. Each of the `awaited` commits needs its verdict.
    pub(super) fn read(&mut self, record: &SourceRecord, status: Option<AgentStatus>, awaited: &BTreeSet<CommitSha>) {
        self.note_tool(record);
        let later =
            LaterState { record, manifest: self.manifest.clone(), is_hidden: false, status, rollouts: Vec::new() };
        let found = later.status.as_ref().and_then(|status| Some((status, status.details.release.as_ref()?)));
        let Some((status, release)) = found else {
            if matches!(self.result, Some(ChangeResult::Pending(_) | ChangeResult::NotApplied(_))) {
                self.result = self.without_release(&later);
            }
            return;
        };
        let mut verdict = self.lookup.verdict(release);
        self.is_open &= self.lookup.is_open(release);
        if self.lookup.files == ChangedFiles::RevertPaths {
            let earlier = release.commits.iter().filter(|entry| awaited.contains(&entry.commit));
            verdict = earlier.map(|entry| release.verdict_on(entry)).rfind(|it| it.state.is_failure()).or(verdict);
        }
        if verdict.as_ref().is_some_and(|it| it.cause == VerdictCause::NotObserved) && status.suspension().is_some() {
            verdict = Some(ReleaseVerdict::new(VerdictCause::NotObserved, "the agent is suspended"));
        }
        let own = self.lookup.listed_as().and_then(|commit| status.state.as_ref()?.release_of(commit));
        let done = match own {
            Some(own) if own.outcome == ReleaseOutcome::Promoted => Some(format!("promoted {}", own.title)),
            Some(_) => None,
            None => Some(LIVE.to_owned()),
        };
        self.result = verdict.map(|it| later.result_of(&it, done).with_reconcile_failure(&status.conditions));
    }

    /// The status has no release while the workload is missing, or the manifest is refused.
    fn without_release(&self, later: &LaterState<'_>) -> Option<ChangeResult> {
        if self.lookup.files == ChangedFiles::OfOtherApp {
            return None;
        }
        let message = later.status.as_ref().map(|status| status.message.as_str()).filter(|it| !it.is_empty());
        let refusal = ChangeResult::of_refusal(later.record, &self.agent, None);
        Some(refusal.unwrap_or_else(|| ChangeResult::Pending(message.unwrap_or(UNOBSERVED).to_owned())))
    }
}

fn progress(sync: &SyncRecord, lookup: &CommitLookup) -> SyncProgress {
    let release = sync.release.clone();
    let behind = |tool: &str| SyncProgress::Behind {
        message: format!("waiting for {tool} to deploy the commit"),
        release: release.clone(),
    };
    match (&sync.commit, &sync.problem) {
        (Some(commit), _) if lookup.later.has(Some(commit)) => SyncProgress::Synced { commit: commit.clone(), release },
        _ if sync.is_idle => SyncProgress::Unknown,
        (_, None) => behind(&sync.tool),
        // The files of another app are no likely cause. Argo CD also pauses before each sync.
        (_, Some(problem)) if lookup.files == ChangedFiles::OfOtherApp && problem.state != ProblemState::Paused => {
            SyncProgress::Unknown
        }
        (_, Some(problem)) if problem.state.fails_commit() && lookup.later.has(problem.commit.as_ref()) => {
            SyncProgress::Failed(problem.to_string())
        }
        (_, Some(problem)) => behind(&format!("{} ({})", problem.reporter, problem.reason)),
    }
}

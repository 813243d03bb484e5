//! Polls the tools that sync the branch by themselves, until each has deployed the last commit.
//!
//! `serin wait` needs this for a commit outside of `revertPaths`. Most such commits change no
//! agent, so the result goes into the record of the source, and no agent needs a write.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use crate::reconcile::Controller;
use crate::reconcile::follow::live::release_id;
use crate::reconcile::follow::synced::{SyncReader, ToolSync};
use crate::reconcile::memory::synced_tools::{PolledTool, SeenCommit, SourceTools};
use crate::reconcile::sources::Source;
use serin_api::deploy_tool::{ErrorScope, ProblemState};
use serin_api::duration::after;
use serin_api::workload::followed_deployment;
use serin_base::ids::AgentKey;
use serin_base::object::ObjectKey;
use serin_engine::follow::delivery::problem::{SeenError, retry_deadline};
use serin_engine::state::delivery::ToolProblem;
use serin_engine::status::details::REPORTING_TIME;

/// The pause between two polls grows from the first to the second while no commit arrives.
const SHORTEST_PAUSE: SignedDuration = SignedDuration::from_secs(10);
const LONGEST_PAUSE: SignedDuration = SignedDuration::from_mins(5);

/// Flux does not show on a Kustomization that its source is pinned or suspended, or is an artifact
/// that only some commits publish. So a tool that ignores the branch for this long ends a wait.
const PATIENCE: SignedDuration = SignedDuration::from_mins(15);

/// Limits the polls of a large installation to ten agents a second.
const PAUSE_PER_AGENT: SignedDuration = SignedDuration::from_millis(100);

impl Controller {
    /// Polls the tools of a `source` that are due. Returns when to poll again.
    pub(super) async fn poll_tools(&self, source: &Source) -> Option<Timestamp> {
        let loaded = source.loaded()?;
        let reader = SyncReader {
            cluster: &*self.cluster,
            repository: &*source.repository,
            reference: &loaded.commit,
            branch: Some(source.options.branch.as_ref()?),
            namespaces: &source.options.rules.tool_namespaces,
        };
        let now = self.clock.now();
        let mut before = self.status.tools.get(&source.options.name);
        let has_moved = before.tip.as_ref().is_none_or(|tip| tip.commit != loaded.commit);
        let is_due = now >= before.not_before || before.not_before > after(now, LONGEST_PAUSE);
        let is_behind = |tool: &PolledTool| !tool.record.is_idle && tool.record.commit.as_ref() != Some(&loaded.commit);
        let has_open = before.agents.values().flatten().any(is_behind);
        let needs_poll = has_moved || has_open && is_due;
        if !needs_poll {
            return has_open.then_some(before.not_before);
        }

        let mut agents = BTreeMap::new();
        for (key, manifest) in &loaded.desired.objects {
            let Some(agent) = key.as_agent() else { continue };
            let Some(workload) = followed_deployment(&manifest.object()) else { continue };
            let tool = match before.agents.remove(&agent.to_string()) {
                Some(Some(tool)) if tool.record.is_idle && !has_moved => Some(tool),
                Some(Some(tool)) if !(tool.record.is_idle || is_due && is_behind(&tool)) => Some(tool),
                Some(None) if !has_moved => None,
                known => {
                    let deadline = retry_deadline(&manifest.object());
                    self.poll_tool(&reader, &agent, &workload, deadline, known.flatten()).await
                }
            };
            agents.insert(agent.to_string(), tool);
        }

        let tip = SeenCommit::again(before.tip, &loaded.commit, now);
        let behind = agents.values().flatten().filter(|tool| is_behind(tool)).count();
        let for_load = PAUSE_PER_AGENT.saturating_mul(i32::try_from(behind).unwrap_or(i32::MAX));
        let pause = (now.duration_since(tip.since) / 20).max(for_load).clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
        let not_before = if is_due { after(now, pause) } else { before.not_before.min(after(now, pause)) };
        self.status.tools.set(&source.options.name, SourceTools { tip: Some(tip), not_before, agents });
        (behind > 0).then_some(not_before)
    }

    /// `None`: the tool does not sync this branch by itself, or does not report its commits.
    async fn poll_tool(
        &self,
        reader: &SyncReader<'_>,
        agent: &AgentKey,
        workload: &ObjectKey,
        deadline: SignedDuration,
        before: Option<PolledTool>,
    ) -> Option<PolledTool> {
        // After an error, a wait must not conclude that no tool reports.
        let Ok(sync) = reader.read(workload).await else { return Some(before.unwrap_or_default()) };
        let sync = sync?;
        let now = self.clock.now();
        // A known tool may be suspended for a while, or be ahead of Serin's last fetch.
        let mut tool = if sync.follows_branch && sync.commit.is_some() { before.unwrap_or_default() } else { before? };
        // An error has a deadline of its own, but a pause has none.
        let has_deadline = sync.error.as_ref().is_some_and(|error| error.state != ProblemState::Paused);
        let is_stalled =
            sync.commit == tool.reported && sync.commit.as_ref() != Some(reader.reference) && !has_deadline;
        tool.behind_since = is_stalled.then(|| tool.behind_since.unwrap_or(now));
        tool.reported.clone_from(&sync.commit);
        tool.record.is_idle =
            !sync.follows_branch || tool.behind_since.is_some_and(|since| now >= after(since, PATIENCE));
        tool.record.problem = problem_of(reader, &sync, tool.record.problem.as_ref(), deadline, now).await;
        tool.record.tool = sync.tool;
        let deployed = sync.commit.filter(|_| sync.is_complete);
        tool.unconfirmed = deployed.map(|commit| SeenCommit::again(tool.unconfirmed.take(), &commit, now));
        if let Some(seen) = &tool.unconfirmed
            && now >= after(seen.since, REPORTING_TIME)
            && let Ok(Some(live)) = release_id(reader.cluster, workload).await
        {
            // An agent whose manifest was never applied has no release.
            let release = self.status.cache.status_of(agent).and_then(|status| status.unpack().details.release);
            if release.as_ref().is_none_or(|release| release.id == live.to_string()) {
                tool.record.commit = Some(seen.commit.clone());
                tool.record.release = release.map(|release| release.digest());
            }
        }
        Some(tool)
    }
}

async fn problem_of(
    reader: &SyncReader<'_>,
    sync: &ToolSync,
    before: Option<&ToolProblem>,
    deadline: SignedDuration,
    now: Timestamp,
) -> Option<ToolProblem> {
    let Some(error) = &sync.error else {
        // Both tools clear their error at the start of each attempt, and that restarts no deadline.
        let is_retried =
            |problem: &&ToolProblem| matches!(problem.state, ProblemState::Retrying | ProblemState::Overdue);
        return before.filter(|problem| is_retried(problem) && !sync.is_complete).cloned();
    };
    let (commit, is_certain) = match (error.scope, &sync.commit) {
        (ErrorScope::Attempt, Some(attempted)) => (attempted, true),
        _ => (reader.reference, reader.has_error_of_reference(sync).await),
    };
    // The first commit keeps the error until its deadline. In a busy repository, it would otherwise
    // pass the error on to a later commit each time, and none would ever fail.
    let unfinished = before.filter(|before| before.state == ProblemState::Retrying && error.state == before.state);
    let commit = unfinished.and_then(|before| before.commit.as_ref()).unwrap_or(commit);
    Some(SeenError { reporter: &sync.tool, error, commit: Some(commit), is_certain, deadline }.problem(before, now))
}

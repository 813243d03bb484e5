//! Shows rollouts on the git host: as a status of the commit that has started them, and as one
//! comment on its pull request.

use std::collections::BTreeSet;

use jiff::civil::Date;
use jiff::{SignedDuration, Timestamp};

use super::GIT_HOST;
use crate::reconcile::leader::Leading;
use crate::reconcile::sources::Source;
use crate::reconcile::sources::commit_board::PostedCommit;
use crate::reconcile::sources::host::SourceHost;
use crate::reconcile::sources::status_files::read_files;
use crate::reconcile::telling::commit_page::{RolloutLine, comment, comment_mark, commit_status, deciding_line};
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use crate::telemetry::event;
use serin_base::ids::{AgentKey, CommitSha, RolloutId, TreePath};
use serin_engine::state::untold::OutcomeReceipt;
use serin_git::host::allowance::{HostCall, Urgency};
use serin_git::host::{CommitState, GitHost, HostError, HostFault};
use serin_report::history::RolloutHistory;
use serin_report::status_branch::StatusFile as _;

/// How long changes are collected.
pub(super) const DELAY: SignedDuration = SignedDuration::from_secs(2);

/// After so many statuses of a commit, the steps are left out. GitHub accepts 1000, and the last
/// one must be the result.
const MAX_STATUSES: usize = 200;

/// Why the status or the comment of a commit was not posted.
enum NotPosted {
    Failed(HostError),
    /// The limits of the host allow no call before this time.
    Until(Timestamp),
}

impl From<HostError> for NotPosted {
    fn from(error: HostError) -> Self {
        Self::Failed(error)
    }
}

/// Whether the same call would be refused again. With 409, GitLab is writing another status.
fn is_final(error: &HostError) -> bool {
    matches!(error.fault, HostFault::Refused(status) if status != 401 && status != 409)
}

impl Controller {
    /// The source that shows the rollouts of `source`. One commit can have those of several.
    pub(super) fn announcer_of<'a>(&'a self, source: &Source) -> Option<(&'a Source, &'a SourceHost)> {
        let same = self.sources.iter().filter(|other| source.host.is_some() && other.shares_status_with(source));
        same.filter_map(|other| Some((other.as_ref(), other.host.as_ref()?))).next()
    }

    /// Posts the next commit whose rollouts have changed.
    pub(crate) async fn announce(&self, leading: &Leading, source: &Source) -> Result<NextTasks, PassError> {
        let Some(host) = &source.host else { return Ok(NextTasks::default()) };
        let again = Task::Announce(source.options.name.clone());
        self.find_commits(source, host).await?;
        let commit = {
            let changed = &mut host.board.0.lock().changed;
            (!changed.is_empty()).then(|| changed.remove(0))
        };
        let mut next = NextTasks::default();
        let lines = host.board.0.lock().lines(|other| Some(other) == commit.as_ref());
        if let Some(commit) = &commit {
            leading.check()?;
            let mut posted = host.board.0.lock().posted.get(commit).cloned().unwrap_or_default();
            let outcome = self.post(host, commit, &lines, &mut posted).await;
            let mut board = host.board.0.lock();
            board.posted.insert(commit.clone(), posted);
            match outcome {
                // For example, the token lacks a scope. The next change is tried again.
                Err(NotPosted::Failed(error)) if is_final(&error) => {
                    event::host::not_shown(&source.options.name, commit, &error.why);
                }
                Err(NotPosted::Failed(error)) => {
                    board.mark(commit);
                    return Err(error.into());
                }
                Err(NotPosted::Until(at)) => {
                    board.mark(commit);
                    return Ok(NextTasks { now: Vec::new(), later: vec![(again, at)] });
                }
                Ok(()) => {}
            }
            next.now.extend((!board.changed.is_empty()).then_some(again));
        }
        let mut board = host.board.0.lock();
        for ((agent, rollout), row) in board.rows.iter_mut().filter(|(_, row)| row.is_owed) {
            let is_posted = row.commit.is_some() && row.commit == commit && lines.contains(&row.line);
            if is_posted || row.commit.is_none() && row.is_searched {
                row.is_owed = false;
                self.confirm_post(agent, rollout, row.line.state);
                next.now.push(Task::Agent(agent.clone()));
            }
        }
        board.rows.retain(|_, row| row.commit.is_some() || row.is_owed || row.line.state == CommitState::Pending);
        commit.iter().filter(|_| lines.iter().all(|it| it.state != CommitState::Pending)).for_each(|it| board.end(it));
        Ok(next)
    }

    /// A revert also stands for the promotion before it.
    fn confirm_post(&self, agent: &AgentKey, rollout: &RolloutId, state: CommitState) {
        for is_rollback in [false, state != CommitState::Success] {
            self.telling.confirm(
                agent,
                OutcomeReceipt { rollout: rollout.clone(), is_rollback, recipient: GIT_HOST.to_owned() },
            );
        }
    }

    async fn post(
        &self,
        host: &SourceHost,
        commit: &CommitSha,
        lines: &[RolloutLine],
        posted: &mut PostedCommit,
    ) -> Result<(), NotPosted> {
        match self.post_status(host, commit, lines, posted).await {
            // A role can allow comments, and no statuses.
            Err(NotPosted::Failed(error)) if is_final(&error) => {
                self.post_comment(host, commit, posted).await.and(Err(error.into()))
            }
            Ok(()) => self.post_comment(host, commit, posted).await,
            failed => failed,
        }
    }

    /// The host, for one call that its limits allow.
    fn call<'a>(&self, host: &'a SourceHost, call: HostCall) -> Result<&'a dyn GitHost, NotPosted> {
        host.allowance.spend(call, Urgency::Information, self.clock.now()).map_err(NotPosted::Until)?;
        Ok(&*host.api)
    }

    async fn post_status(
        &self,
        host: &SourceHost,
        commit: &CommitSha,
        lines: &[RolloutLine],
        posted: &mut PostedCommit,
    ) -> Result<(), NotPosted> {
        let Some(mut status) = commit_status(&self.options.cluster_name, lines) else { return Ok(()) };
        if status.state == CommitState::Pending && posted.statuses >= MAX_STATUSES {
            "in progress".clone_into(&mut status.description);
        }
        if posted.status.as_ref() != Some(&status) {
            let url = deciding_line(lines).and_then(|line| self.telling.link(&line.agent, Some(&line.rollout)));
            self.call(host, HostCall::Write)?.set_linked_status(commit, &status, url.as_deref()).await?;
            (posted.status, posted.statuses) = (Some(status), posted.statuses + 1);
        }
        Ok(())
    }

    async fn post_comment(
        &self,
        host: &SourceHost,
        commit: &CommitSha,
        posted: &mut PostedCommit,
    ) -> Result<(), NotPosted> {
        let (cluster, call) = (&self.options.cluster_name, |call| self.call(host, call));
        if posted.request.is_none() {
            posted.request = Some(call(HostCall::Read)?.request_of(commit).await?);
        }
        let Some(Some(request)) = posted.request else { return Ok(()) };
        let (text, known) = {
            // After a rebase, a pull request has several commits on the branch.
            let board = host.board.0.lock();
            let is_of_request =
                |other: &CommitSha| board.posted.get(other).is_some_and(|it| it.request == posted.request);
            (
                comment(cluster, board.lines(|other| other == commit || is_of_request(other))),
                board.comments.get(&request).copied(),
            )
        };
        if text == posted.comment {
            return Ok(());
        }
        let id = match known {
            Some(id) => Some(id),
            None => {
                let all = call(HostCall::Read)?.comments(request).await?;
                all.iter().rfind(|(_, text)| text.starts_with(comment_mark(cluster).trim_end())).map(|(id, _)| *id)
            }
        };
        let written = match call(HostCall::Write)?.write_comment(request, id, &text).await {
            // Somebody has deleted the comment, or it belongs to another user. Write a new one.
            Err(HostError { fault: HostFault::Refused(403 | 404), .. }) if id.is_some() => {
                call(HostCall::Write)?.write_comment(request, None, &text).await
            }
            written => written,
        };
        host.board.0.lock().comments.insert(request, written?);
        posted.comment = text;
        Ok(())
    }

    /// Searches the status branch for the commits of rollouts that began before this process did.
    /// Also finds the other rollouts of these commits, because one of them may have failed.
    async fn find_commits(&self, source: &Source, host: &SourceHost) -> Result<(), PassError> {
        let orphans: BTreeSet<(AgentKey, RolloutId)> = {
            let board = host.board.0.lock();
            board
                .rows
                .iter()
                .filter(|(_, row)| row.commit.is_none() && !row.is_searched)
                .map(|(key, _)| key.clone())
                .collect()
        };
        let Some(first) = orphans.iter().map(|(_, rollout)| rollout).min() else { return Ok(()) };
        // The id of a rollout begins with its day.
        let day = first.as_str().get(..8).and_then(|day| Date::strptime("%Y%m%d", day).ok()?.yesterday().ok());
        let since = day.map(|day| day.strftime("%Y%m%d").to_string()).unwrap_or_default();
        let writer =
            self.sources.get(self.status.branches.writer_of(&source.options.name)).map_or(source, AsRef::as_ref);
        let mut histories: Vec<RolloutHistory> = Vec::new();
        if let Some((branch, _)) = &writer.options.status
            && let Some(tip) = writer.repository.fetch_branch(branch).await?
        {
            let snapshot = writer.repository.snapshot(&tip, &TreePath::new("")).await?;
            let is_recent =
                |path: &TreePath| path.as_str().split_once("/history/").is_some_and(|(_, id)| id >= since.as_str());
            histories.extend(
                read_files(writer, &snapshot, is_recent).await?.values().filter_map(|it| RolloutHistory::read(it).ok()),
            );
        }
        let is_orphan = |it: &&RolloutHistory| orphans.contains(&(it.agent.clone(), it.rollout.clone()));
        let commits: BTreeSet<&CommitSha> =
            histories.iter().filter(is_orphan).filter_map(|it| it.config_commit.as_ref()).collect();
        let mut board = host.board.0.lock();
        for history in histories.iter().filter(|it| it.config_commit.as_ref().is_some_and(|it| commits.contains(it))) {
            let known = board.rows.get(&(history.agent.clone(), history.rollout.clone())).map(|row| row.line.clone());
            let line = known.unwrap_or_else(|| RolloutLine::of_history(history)).with_comparison(Some(history));
            board.set(&history.agent, (history.rollout.clone(), history.config_commit.clone(), line), false);
        }
        board.rows.iter_mut().filter(|(key, _)| orphans.contains(key)).for_each(|(_, row)| row.is_searched = true);
        Ok(())
    }
}

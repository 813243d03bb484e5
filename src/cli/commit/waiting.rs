//! What a command does while it waits for Serin or for git.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cli::commit::{AgentInGit, nothing_to_do};
use crate::cli::exit::Failure;
use crate::cli::output::print_note;
use serin_base::ids::CommitSha;
use serin_engine::state::followed::DeployRecord;

const SLOW_GIT: Duration = Duration::from_secs(10);
/// Enough for the default poll interval, and for the rollback of an earlier candidate.
const MAX_WAIT: Duration = Duration::from_secs(180);
/// How long the start of a rollout may take after the fetch.
const START_TIME: Duration = Duration::from_secs(10);
/// The same for a followed Deployment, whose release has to arrive and to settle.
const FOLLOWED_START_TIME: Duration = Duration::from_secs(30);
const INTERVAL: Duration = Duration::from_secs(2);

/// Prints a hint, unless the result is dropped in time.
pub(super) fn hint_if_slow(hint: &str) -> Sender<()> {
    let (guard, dropped) = mpsc::channel();
    let message = format!("warning: still waiting after {}s\n  hint: {hint}", SLOW_GIT.as_secs());
    std::thread::spawn(move || {
        if dropped.recv_timeout(SLOW_GIT) == Err(RecvTimeoutError::Timeout) {
            print_note(&message);
        }
    });
    guard
}

/// The wait for the rollout of a commit that was just pushed.
pub(super) struct RolloutWait {
    started: Instant,
    /// When Serin was last seen to be behind the commit.
    behind_at: Instant,
    is_announced: bool,
}

impl RolloutWait {
    pub(super) fn new() -> Self {
        Self { started: Instant::now(), behind_at: Instant::now(), is_announced: false }
    }

    /// Waits a moment if the rollout of `tip` may still start. `fetched` is Serin's commit.
    pub(super) async fn goes_on(
        &mut self,
        agent: &AgentInGit,
        tip: &CommitSha,
        fetched: Option<&CommitSha>,
    ) -> Result<bool, Failure> {
        let (Some(fetched), Ok(status)) = (fetched, &agent.status) else { return Ok(false) };
        // A revert starts no rollout, so there is no reason to wait until it is deployed.
        let is_reverted = agent.deploy_record().is_some_and(DeployRecord::is_reverted);
        if is_reverted && status.rollout.is_none() && !agent.has_unrecorded_commit {
            return Ok(false);
        }
        let has_other = agent.check_rollout_of("").is_err();
        if has_other || fetched != tip && status.rollout.is_none() {
            self.behind_at = Instant::now();
        }
        let has_started = status.rollout.is_some() && !has_other && agent.newer_commit_note().is_none();
        let start_time = if agent.deploy_record().is_some() { FOLLOWED_START_TIME } else { START_TIME };
        if has_started || status.suspension().is_some() || self.behind_at.elapsed() > start_time {
            return Ok(false);
        }
        if self.started.elapsed() > MAX_WAIT {
            let why = format!("the rollout of commit {} has not started within {}s", tip.short(), MAX_WAIT.as_secs());
            return Err(nothing_to_do(&why).hint(&format!("`serin status {}` shows why", agent.key)));
        }
        if !std::mem::replace(&mut self.is_announced, true) {
            print_note(&format!("waiting for Serin to start the rollout of commit {}", tip.short()));
        }
        sleep(INTERVAL).await;
        Ok(true)
    }
}

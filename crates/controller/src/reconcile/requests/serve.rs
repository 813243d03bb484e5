//! Finds, opens, updates, merges and closes the pull request of one decision.

use std::slice::from_ref;

use jiff::SignedDuration;

use super::{Interruption, RequestPass};
use crate::reconcile::Task;
use crate::reconcile::decisions::Made;
use crate::reconcile::decisions::edits::EditedFiles;
use crate::reconcile::sources::outbox::QueueState;
use crate::reconcile::sources::request_book::{CheckedBranch, OpenRequest, RequestStage, TrackedRequest};
use crate::telemetry::event;
use serin_api::duration::elapsed;
use serin_api::workload::RolloutMode;
use serin_base::ids::{BlobId, BranchName};
use serin_base::object::ObjectKey;
use serin_engine::WATCH_RETRY;
use serin_git::host::allowance::{HostCall, Urgency};
use serin_git::host::{HostFault, MergeMethod, MergeObstacle, RequestState};
use serin_git::{Proposal, ProposedCommit, PublishOutcome};
use serin_manifest::decision::Decision;
use serin_manifest::decision::content::ContentReturn;
use serin_manifest::decision::request::{
    ADVICE_IN_DOUBT, ADVICE_IN_PLACE, RequestKey, WITHDRAWN, advice, request_text, split_message, withdrawal,
};

/// How long a merge may take to reach all replicas of a git server. A decision that is still due
/// then was undone by another commit, and gets a new request.
const MERGE_LAG: SignedDuration = SignedDuration::from_secs(60);

/// The shortest and the longest wait until Serin asks again whether a request can be merged. After
/// each merge, the host checks all other requests again.
const FIRST_RECHECK: SignedDuration = SignedDuration::from_secs(2);
const LAST_RECHECK: SignedDuration = SignedDuration::from_mins(5);

impl RequestPass<'_> {
    /// Advances a request as far as possible now. Without a `decision`, only looks it up.
    pub(super) async fn serve(
        &mut self,
        key: &RequestKey,
        entry: &mut TrackedRequest,
        decision: Option<&Decision>,
        urgency: Urgency,
    ) -> Result<(), Interruption> {
        if let Some(decision) = decision.filter(|_| entry.is_merging && !matches!(entry.stage, RequestStage::Merged(_)))
        {
            // The merge has not happened, so the engine may roll back again.
            self.check_tip().await?;
            self.source.outbox.set_state(from_ref(decision), &QueueState::Pending(String::new()));
            self.next.now.push(Task::Agent(key.agent.clone()));
            entry.is_merging = false;
        }
        loop {
            let branch = key.branch(&self.controller.options.cluster_name, entry.attempt);
            // `None`: the next attempt.
            let stage = match (&mut entry.stage, decision) {
                (RequestStage::Unknown, _) => self.look_up(&branch, entry.attempt, urgency).await?,
                (RequestStage::Merged(at), Some(_)) if elapsed(*at, self.now()) >= MERGE_LAG => None,
                (RequestStage::Missing, Some(decision)) => {
                    let host = self.call(HostCall::Write, urgency)?;
                    let Some(written) = self.write_branch(decision, &branch, false).await? else {
                        self.again_at(self.now() + WATCH_RETRY);
                        return Ok(());
                    };
                    let advice = if self
                        .loaded
                        .manifest(&decision.agent)
                        .is_some_and(|agent| !RolloutMode::of(&agent).pushes_reverts())
                    {
                        ADVICE_IN_PLACE
                    } else if written.doubt.is_some() {
                        ADVICE_IN_DOUBT
                    } else {
                        advice(&decision.outcome)
                    };
                    match written.message.as_deref().map(|message| request_text(advice, message)) {
                        Some(text) => {
                            // The answer may be lost.
                            entry.stage = RequestStage::Unknown;
                            let request = host.open_request(&branch, &self.base, &text).await?;
                            event::host::opened(
                                &self.controller.metrics,
                                &self.source.options.name,
                                decision,
                                &request.url,
                            );
                            entry.stage = RequestStage::open(request, Some(written));
                            return Ok(());
                        }
                        None => None,
                    }
                }
                // A person merges the request of `serin abort`.
                (RequestStage::Open(open), Some(decision)) if entry.attempt > 0 => {
                    let Some(method) = self.keep_mergeable(decision, open, urgency).await? else { return Ok(()) };
                    return self.merge(decision, entry, method, urgency).await;
                }
                _ => return Ok(()),
            };
            entry.attempt += u32::from(stage.is_none());
            entry.stage = stage.unwrap_or_default();
        }
    }

    /// Asks the host for the request of a branch. `None`: that attempt is over.
    async fn look_up(
        &mut self,
        branch: &BranchName,
        attempt: u32,
        urgency: Urgency,
    ) -> Result<Option<RequestStage>, Interruption> {
        let found = self.call(HostCall::Read, urgency)?.find_request(branch, &self.base).await?;
        let Some(request) = found else { return Ok((attempt > 0).then_some(RequestStage::Missing)) };
        Ok(match request.state {
            RequestState::Open => Some(RequestStage::open(request, None)),
            RequestState::Merged => {
                self.next.now.push(Task::Fetch(self.source.options.name.clone()));
                Some(RequestStage::Merged(self.now()))
            }
            RequestState::Closed if request.last_line == WITHDRAWN => None,
            RequestState::Closed => Some(RequestStage::Declined(request.url)),
        })
    }

    /// Writes the commit of a decision to a branch, unless the branch already has that commit or a
    /// commit of somebody else. A needless push would start the checks again, and can dismiss a
    /// review. `None`: the decision has no commit now.
    async fn write_branch(
        &mut self,
        decision: &Decision,
        branch: &BranchName,
        must_be_on_tip: bool,
    ) -> Result<Option<CheckedBranch>, Interruption> {
        let (repository, tip) = (&self.source.repository, self.loaded.commit.clone());
        self.calls += 1;
        let (found, manifest) = (repository.read_proposal(branch).await?, self.manifest_of(decision));
        if let Some(foreign) = found.as_ref().filter(|found| !self.is_own(found)) {
            return Ok(Some(CheckedBranch { head: foreign.id.clone(), message: None, manifest, doubt: None }));
        }
        let at = found.as_ref().map_or_else(|| self.now(), |found| found.commit.at);
        let made = EditedFiles::new(self.controller, self.source, &self.loaded).commit(decision, at).await?;
        let (commit, doubt) = match made {
            Made::Commit(commit) => (commit, None),
            Made::InDoubt(commit, doubt) => (commit, Some(doubt)),
            Made::Held | Made::Postponed | Made::Nothing => {
                self.next.now.push(Task::Agent(decision.agent.clone()));
                return Ok(None);
            }
        };
        if let Some(ProposedCommit { id, base: Some(base), commit: own, .. }) = &found
            && own.edits == commit.edits
            && (*base == tip || !must_be_on_tip && repository.contains(&tip, base).await?)
        {
            return Ok(Some(CheckedBranch { head: id.clone(), message: Some(own.message.clone()), manifest, doubt }));
        }
        let message = Some(commit.message.clone());
        self.leading.check()?;
        let proposal =
            Proposal { branch: branch.clone(), expected_tip: found.map(|found| found.id), base: tip, commit };
        match repository.propose(&proposal).await? {
            PublishOutcome::Published(mut ids) => {
                Ok(ids.pop().map(|head| CheckedBranch { head, message, manifest, doubt }))
            }
            PublishOutcome::RemoteMoved { .. } => Ok(None),
            PublishOutcome::Refused { why } => {
                Err(Interruption::Refused(format!("{} rejected the push to {branch}: {why}", repository.address())))
            }
        }
    }

    /// Whether a commit is still as Serin wrote it. A person who amends, rebases or merges into it
    /// becomes the committer.
    fn is_own(&self, found: &ProposedCommit) -> bool {
        found.base.is_some() && found.commit.author == self.source.options.author
    }

    fn manifest_of(&self, decision: &Decision) -> Option<BlobId> {
        let manifest = self.loaded.desired.objects.get(&ObjectKey::agent(&decision.agent))?;
        // Any input of a build can be the one that the decision edits.
        let of_build = self.loaded.overlay.as_ref().map(|overlay| &overlay.build.id);
        of_build.or_else(|| self.loaded.snapshot.files.get(&manifest.file)).cloned()
    }

    /// Replaces the commit of an open request if it no longer fits. Returns how to merge it, if
    /// Serin is to try that now.
    async fn keep_mergeable(
        &mut self,
        decision: &Decision,
        open: &mut OpenRequest,
        urgency: Urgency,
    ) -> Result<Option<MergeMethod>, Interruption> {
        let name = open.request.branch.clone();
        let tip = self.loaded.commit.clone();
        let last_wait = open.recheck.take().map(|(wait, _)| wait);
        let is_checked = |it: &CheckedBranch| it.head == open.request.head && it.manifest == self.manifest_of(decision);
        // Another agent can promote shared content at any time, and without a commit.
        let has_content = ContentReturn::of(decision).is_some_and(|it| !it.needs(&self.loaded.desired).is_empty());
        if has_content || !open.branch.as_ref().is_some_and(is_checked) {
            open.branch = self.write_branch(decision, &name, false).await?;
        }
        let is_own = open.branch.as_ref().is_some_and(|branch| branch.message.is_some());
        let is_in_doubt = open.branch.as_ref().is_some_and(|branch| branch.doubt.is_some());
        let method = if is_in_doubt { None } else { self.host.policy.merge };
        if !is_own || method.is_none() && open.obstacle.as_ref().is_some_and(|(_, asked_at)| *asked_at == tip) {
            return Ok(None);
        }
        let obstacle = self.call(HostCall::Read, urgency)?.merge_obstacle(open.request.number).await?;
        if obstacle == Some(MergeObstacle::Behind) {
            open.branch = self.write_branch(decision, &name, true).await?;
        }
        if method.is_some() && obstacle == Some(MergeObstacle::undecided()) {
            let wait = last_wait.map_or(FIRST_RECHECK, |wait| (wait * 2).min(LAST_RECHECK));
            open.recheck = Some((wait, self.now() + wait));
            self.again_at(self.now() + wait);
        }
        let method = method.filter(|_| obstacle.is_none());
        if method.is_none() {
            // Keep the obstacle only if Serin merges. Otherwise it does not ask the host again when
            // the reviews arrive.
            open.obstacle = Some((obstacle.filter(|_| self.host.policy.merge.is_some()), tip));
        }
        Ok(method)
    }

    /// Merges an open request that has only the commit of Serin. As during a push, the engine does
    /// not roll back until git shows the result.
    async fn merge(
        &mut self,
        decision: &Decision,
        entry: &mut TrackedRequest,
        method: MergeMethod,
        urgency: Urgency,
    ) -> Result<(), Interruption> {
        let RequestStage::Open(open) = &mut entry.stage else { return Ok(()) };
        let Some(CheckedBranch { head, message: Some(message), .. }) = open.branch.clone() else { return Ok(()) };
        let host = self.call(HostCall::Write, urgency)?;
        self.check_tip().await?;
        let (source, loaded) = (self.source, self.loaded.clone());
        let is_vetoed = |rollout| self.host.book.vetoes(&decision.agent).iter().any(|veto| veto.rollout == rollout);
        let is_held = EditedFiles::new(self.controller, source, &loaded).why_held(decision).is_some();
        if is_held || RequestKey::of(decision).promotion().is_some_and(is_vetoed) {
            return Ok(());
        }
        if source.outbox.begin_push(vec![decision.clone()]).is_empty() {
            return Ok(());
        }
        let answer = host.merge(open.request.number, &head, method, &split_message(&message)).await;
        entry.is_merging =
            matches!(&answer, Ok(None)) || answer.as_ref().is_err_and(|it| it.fault == HostFault::NoAnswer);
        if !entry.is_merging {
            source.outbox.set_state(from_ref(decision), &QueueState::Pending(String::new()));
            self.next.now.push(Task::Agent(decision.agent.clone()));
        }
        match answer? {
            None => {
                event::host::merged(&self.controller.metrics, &source.options.name, decision, &open.request.url);
                entry.stage = RequestStage::Merged(self.now());
                // The next merge needs the decisions for the new tip.
                self.check_tip().await
            }
            Some(obstacle) => {
                if obstacle == MergeObstacle::Behind {
                    open.branch = self.write_branch(decision, &open.request.branch.clone(), true).await?;
                }
                open.obstacle = Some((Some(obstacle), loaded.commit.clone()));
                Ok(())
            }
        }
    }

    /// Ends the pass if the branch has a commit that the engine has not seen.
    async fn check_tip(&mut self) -> Result<(), Interruption> {
        if self.source.fetch(self.now()).await? == self.loaded.commit {
            return Ok(());
        }
        self.next.now.push(Task::Fetch(self.source.options.name.clone()));
        Err(Interruption::Until(self.now() + MERGE_LAG))
    }

    /// Closes a request whose decision is obsolete, and deletes its branch. Leaves alone a request
    /// that a person has opened or closed, and a branch that a person has pushed to.
    pub(super) async fn close(&mut self, key: &RequestKey, attempt: u32, urgency: Urgency) -> Result<(), Interruption> {
        if attempt == 0 {
            return Ok(());
        }
        let (source, branch) = (self.source, key.branch(&self.controller.options.cluster_name, attempt));
        match self.call(HostCall::Read, urgency)?.find_request(&branch, &self.base).await? {
            Some(request) if request.state == RequestState::Open => {
                let status = self.controller.status.cache.report(&key.agent).map(|it| it.message).unwrap_or_default();
                self.call(HostCall::Write, urgency)?.close_request(request.number, &withdrawal(&status)).await?;
                event::host::closed(&source.options.name, &key.agent, &request.url);
            }
            Some(request) if request.state == RequestState::Closed && request.last_line != WITHDRAWN => return Ok(()),
            Some(_) | None => {}
        }
        if let Some(found) = source.repository.read_proposal(&branch).await?.filter(|found| self.is_own(found)) {
            // A rule of the host may forbid it.
            let _is_deleted = source.repository.delete_proposal(&branch, &found.id).await?;
        }
        Ok(())
    }

    pub(super) async fn close_strays(&mut self) -> Result<(), Interruption> {
        let (strays, mut result) = (std::mem::take(&mut self.host.book.0.lock().strays), Ok(()));
        for request in strays {
            let closed = self.call(HostCall::Write, Urgency::OtherDecision)?.close_request(request.number, WITHDRAWN);
            match closed.await.map_err(Interruption::from) {
                Err(refused @ Interruption::Refused(_)) => result = Err(refused),
                closed => closed?,
            }
        }
        result
    }
}

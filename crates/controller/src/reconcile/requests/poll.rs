//! Lists the open pull requests after each fetch.

use std::collections::BTreeMap;
use std::mem;

use super::{Interruption, RequestPass};
use crate::reconcile::Task;
use crate::reconcile::sources::request_book::{RequestStage, TrackedRequest};
use crate::telemetry::event;
use serin_base::ids::{AgentKey, BranchName, CommitSha, RolloutId};
use serin_base::object::ObjectKey;
use serin_engine::Veto;
use serin_git::host::PullRequest;
use serin_git::host::allowance::{HostCall, Urgency};
use serin_git::trailer_of;
use serin_manifest::decision::request::{RequestKey, aborted_by};
use serin_manifest::decision::{Outcome, RollbackReason};

impl RequestPass<'_> {
    /// Lists the open requests, if that is due. Returns whether it was.
    pub(super) async fn poll(&mut self) -> Result<bool, Interruption> {
        let book = &self.host.book;
        if !mem::take(&mut book.0.lock().is_poll_due) {
            return Ok(false);
        }
        let listed = self.list().await.inspect_err(|_| book.poll_next());
        listed.map(|()| true)
    }

    async fn list(&mut self) -> Result<(), Interruption> {
        let open = self.call(HostCall::Read, Urgency::Rollback)?.open_requests(&self.base).await?;
        self.host.allowance.add_pages(open.len(), self.now());
        let aborts = self.aborts(&open).await?;
        let cluster = &self.controller.options.cluster_name;
        let mut known = self.host.book.0.lock();
        known.strays.clear();
        for request in &open {
            let Some((key, attempt)) = RequestKey::read(&request.branch, cluster).filter(|(key, _)| self.owns(key))
            else {
                continue;
            };
            let entry = known.entries.entry(key).or_default();
            if attempt > entry.attempt {
                *entry = TrackedRequest { attempt, is_merging: entry.is_merging, ..TrackedRequest::default() };
            } else if attempt < entry.attempt {
                known.strays.push(request.clone());
            }
        }
        let open: BTreeMap<&BranchName, &PullRequest> = open.iter().map(|request| (&request.branch, request)).collect();
        for (key, entry) in &mut known.entries {
            match (&mut entry.stage, open.get(&key.branch(cluster, entry.attempt))) {
                (RequestStage::Open(known), Some(request)) => known.request = (*request).clone(),
                // A list can be older than the merge.
                (RequestStage::Merged(_), _) => {}
                (stage, Some(request)) => {
                    *stage = RequestStage::open((*request).clone(), None);
                    self.next.now.push(Task::Agent(key.agent.clone()));
                }
                (stage @ RequestStage::Open(_), None) => *stage = RequestStage::Unknown,
                (_, None) => {}
            }
        }
        let news = aborts.iter().filter(|(agent, vetoes)| known.aborts.get(*agent) != Some(*vetoes));
        self.next.now.extend(news.map(|(agent, _)| Task::Agent(agent.clone())));
        (known.aborts, known.polls) = (aborts, known.polls + 1);
        Ok(())
    }

    /// Whether a request belongs to this source. If no source of the branch has its agent, it
    /// belongs to all of them.
    fn owns(&self, key: &RequestKey) -> bool {
        let agent = ObjectKey::agent(&key.agent);
        let mut siblings = self.controller.sources.iter().filter(|other| other.is_sibling_of(self.source));
        self.loaded.contains(&agent) || siblings.all(|other| other.loaded().is_some_and(|it| !it.contains(&agent)))
    }

    /// The requests that abort the rollout of an agent of this source.
    async fn aborts(&self, open: &[PullRequest]) -> Result<BTreeMap<AgentKey, Vec<(Veto, CommitSha)>>, Interruption> {
        let mut aborts: BTreeMap<AgentKey, Vec<_>> = BTreeMap::new();
        for request in open {
            let Some((agent, rollout)) = aborted_by(&request.branch) else { continue };
            let report = self.controller.status.cache.report(&agent);
            if !self.loaded.has_manifest(&agent) || report.is_some_and(|it| it.state.rollout() != Some(&rollout)) {
                continue;
            }
            let abort =
                (Veto { rollout, reason: RollbackReason::Aborted, url: request.url.clone() }, request.head.clone());
            let is_known = self.host.book.0.lock().aborts.get(&agent).is_some_and(|known| known.contains(&abort));
            if is_known || self.is_trusted(request, &abort.0.rollout).await? {
                aborts.entry(agent).or_default().push(abort);
            }
        }
        Ok(aborts)
    }

    /// A branch can have any name, so the signature must be on a commit that names the rollout.
    async fn is_trusted(&self, request: &PullRequest, rollout: &RolloutId) -> Result<bool, Interruption> {
        if !self.source.options.requires_signatures {
            return Ok(true);
        }
        let found = self.source.repository.read_proposal(&request.branch).await?;
        let outcome = Outcome::RolledBack(RollbackReason::Aborted);
        let is_trusted = found.is_some_and(|found| {
            let has = |name, value| trailer_of(&found.commit.message, name).as_deref() == Some(value);
            found.is_verified && has("Rollout-Id", rollout.as_str()) && has("Rollout-Outcome", outcome.as_str())
        });
        if !is_trusted {
            event::host::abort_not_signed(&self.source.options.name, &request.url);
        }
        Ok(is_trusted)
    }
}

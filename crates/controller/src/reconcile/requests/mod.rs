//! Turns decisions into pull requests, and follows them.
//!
//! No traffic waits for this task. The engine sees an open request as a decision that is not in git
//! yet, so it can still roll back. A merge reaches it like any other commit, by the manifest.
//!
//! | File | Job |
//! |---|---|
//! | `source/request_book.rs` | what is known about each request |
//! | `poll` | lists the open requests, and finds those that abort a rollout |
//! | `serve` | finds, opens, updates, merges and closes one request |

mod poll;
mod serve;

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use crate::reconcile::leader::{Leading, NotLeading};
use crate::reconcile::sources::host::SourceHost;
use crate::reconcile::sources::request_book::{RequestStage, TrackedRequest};
use crate::reconcile::sources::{LoadedCommit, Source};
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use serin_api::duration::after;
use serin_base::ids::BranchName;
use serin_base::object::ObjectKey;
use serin_engine::state::active::Phase;
use serin_git::RepositoryError;
use serin_git::host::allowance::{HostCall, Urgency};
use serin_git::host::{GitHost, HostError, HostFault};
use serin_manifest::decision::Decision;
use serin_manifest::decision::request::RequestKey;

/// After how many calls a pass ends, so that a new rollback comes first in the next one.
const MAX_CALLS: usize = 20;

/// How long a decision has to be absent before its request is closed. A short absence is normal,
/// because the engine returns no decision from an evaluation that changes the state.
const GRACE: SignedDuration = SignedDuration::from_secs(20);

/// Why the work on a request ends early.
enum Interruption {
    Failed(PassError),
    /// The host or the git server refuses this request, for this reason.
    Refused(String),
    /// The pass ends, and the next one is due at this time.
    Until(Timestamp),
    /// The limits of the host allow this call only at this time.
    Limited(Timestamp),
}

impl From<PassError> for Interruption {
    fn from(error: PassError) -> Self {
        Self::Failed(error)
    }
}

impl From<RepositoryError> for Interruption {
    fn from(error: RepositoryError) -> Self {
        Self::Failed(error.into())
    }
}

impl From<NotLeading> for Interruption {
    fn from(error: NotLeading) -> Self {
        Self::Failed(error.into())
    }
}

impl From<HostError> for Interruption {
    fn from(error: HostError) -> Self {
        match error.fault {
            // 401 means that the token has expired, which concerns all requests.
            HostFault::Refused(status) if status != 401 => Self::Refused(error.why),
            _ => Self::Failed(error.into()),
        }
    }
}

/// One pass over the requests of a source.
struct RequestPass<'a> {
    controller: &'a Controller,
    leading: &'a Leading,
    source: &'a Source,
    host: &'a SourceHost,
    base: BranchName,
    loaded: Arc<LoadedCommit>,
    calls: usize,
    next: NextTasks,
}

/// What a request needs.
enum Need {
    /// Its decision is due.
    Decision(Box<Decision>),
    /// Its decision waits, for example in a freeze. A person can still decline it.
    Watching,
    Closing,
}

impl Controller {
    /// Brings the pull requests of a source in line with its decisions.
    pub(super) async fn keep_requests(&self, leading: &Leading, source: &Source) -> Result<NextTasks, PassError> {
        let (Some(host), Some(directory), Some(loaded)) = (&source.host, source.decided_directory(), source.loaded())
        else {
            return Ok(NextTasks::default());
        };
        let (base, next) = (directory.branch, NextTasks::default());
        let mut pass = RequestPass { controller: self, leading, source, host, base, loaded, calls: 0, next };
        match pass.run().await {
            Ok(()) => {}
            Err(Interruption::Until(at) | Interruption::Limited(at)) => pass.again_at(at),
            Err(Interruption::Refused(why)) => {
                return Err(PassError::Host(HostError { fault: HostFault::NoAnswer, why }));
            }
            Err(Interruption::Failed(error)) => {
                source.outbox.fetch_failed(&error.to_string());
                return Err(error);
            }
        }
        Ok(pass.next)
    }
}

impl<'a> RequestPass<'a> {
    async fn run(&mut self) -> Result<(), Interruption> {
        let book = &self.host.book;
        if self.poll().await? {
            // The agents learn of a veto before any other call can fail.
            return Err(Interruption::Until(self.now()));
        }
        let (polls, mut limit) = (book.0.lock().polls, None);
        for (urgency, key, need) in self.needs(polls) {
            if self.calls >= MAX_CALLS {
                return Err(Interruption::Until(self.now()));
            }
            let Some(mut entry) = book.0.lock().entries.get(&key).cloned() else { continue };
            // A lookup can find a declined promotion, so it does not wait for the limit on writes.
            let is_lookup = matches!(entry.stage, RequestStage::Unknown) && !matches!(need, Need::Closing);
            if limit.is_some() && !is_lookup {
                continue;
            }
            let seen = || (book.progress(&key, None), book.vetoes(&key.agent));
            let before = seen();
            let outcome = match &need {
                Need::Decision(decision) => self.serve(&key, &mut entry, Some(decision), urgency).await,
                Need::Watching => self.serve(&key, &mut entry, None, urgency).await,
                Need::Closing => self.close(&key, entry.attempt, urgency).await,
            };
            let is_over = matches!((&need, &outcome), (Need::Closing, Ok(())));
            let outcome = match outcome {
                Err(Interruption::Refused(why)) => Ok(Some(why)),
                other => other.map(|()| None),
            };
            if let Ok(refusal) = &outcome {
                (entry.refusal, entry.served) = (refusal.clone(), Some((polls, self.loaded.commit.clone())));
            }
            // Update only an existing entry, because a new election empties the book.
            book.0.lock().entries.get_mut(&key).into_iter().for_each(|known| *known = entry.clone());
            if is_over {
                book.0.lock().entries.remove(&key);
            }
            self.next.now.extend((seen() != before).then(|| Task::Agent(key.agent.clone())));
            match outcome {
                Err(Interruption::Limited(at)) => limit = limit.or(Some(at)),
                other => drop(other?),
            }
        }
        limit.map_or(Ok(()), |at| Err(Interruption::Limited(at)))?;
        self.close_strays().await
    }

    /// The requests that need something, by urgency, and then by how long they have waited.
    fn needs(&mut self, polls: u64) -> Vec<(Urgency, RequestKey, Need)> {
        let (source, now) = (self.source, self.now());
        let due = source.outbox.pending(&self.loaded.commit).into_iter().map(|(decision, _)| decision);
        let due = due.filter(|decision| source.takes_request(decision));
        let mut due: BTreeMap<RequestKey, Decision> = due.map(|it| (RequestKey::of(&it), it)).collect();
        due.values().for_each(|decision| self.host.book.add(decision));
        let (mut needs, mut next_look) = (Vec::new(), None);
        for (key, entry) in &mut self.host.book.0.lock().entries {
            let decision = due.remove(key);
            if decision.is_none() && std::mem::take(&mut entry.is_merging) {
                self.next.now.push(Task::Agent(key.agent.clone()));
            }
            let is_wanted = decision.is_some() || self.is_wanted(key);
            entry.unwanted_since = (!is_wanted).then(|| entry.unwanted_since.unwrap_or(now).min(now));
            // A promotion needs no grace period, because the state says whether it is still wanted.
            let grace = if key.promotion().is_some() { SignedDuration::ZERO } else { GRACE };
            let need = match (decision, entry.unwanted_since.map(|since| after(since, grace))) {
                (Some(decision), _) => {
                    next_look = next_look.into_iter().chain(entry.stage.recheck_at().filter(|at| *at > now)).min();
                    Need::Decision(Box::new(decision))
                }
                (None, Some(end)) if end <= now => Need::Closing,
                (None, end) => {
                    next_look = next_look.into_iter().chain(end).min();
                    Need::Watching
                }
            };
            if !self.is_served(entry, &need, polls) {
                let last = entry.served.as_ref().map(|(poll, _)| *poll);
                needs.push((self.urgency(key, entry, &need), last, key.clone(), need));
            }
        }
        next_look.into_iter().for_each(|at| self.again_at(at));
        needs.sort_by_key(|(urgency, last, ..)| (*urgency, *last));
        needs.into_iter().map(|(urgency, _, key, need)| (urgency, key, need)).collect()
    }

    fn is_served(&self, entry: &TrackedRequest, need: &Need, polls: u64) -> bool {
        let is_current = entry.served.as_ref().is_some_and(|(poll, tip)| *poll == polls && *tip == self.loaded.commit);
        match need {
            Need::Watching => is_current || !matches!(entry.stage, RequestStage::Unknown),
            Need::Closing => is_current && entry.refusal.is_some(),
            Need::Decision(_) if entry.stage.recheck_at().is_some_and(|at| at <= self.now()) => false,
            Need::Decision(_) => {
                is_current && (entry.refusal.is_some() || !matches!(entry.stage, RequestStage::Missing))
            }
        }
    }

    /// Whether a request has to stay, although its decision is not due now.
    fn is_wanted(&self, key: &RequestKey) -> bool {
        if !self.loaded.contains(&ObjectKey::agent(&key.agent)) {
            return false;
        }
        // Without a pass since the start, nothing is known.
        let Some(report) = self.controller.status.cache.report(&key.agent) else { return true };
        match key.promotion() {
            Some(id) => {
                report.state.active.is_some_and(|it| it.id == id && matches!(it.phase, Phase::AwaitingPromotion { .. }))
            }
            None if report.state.needs_revert_in_place(&key.rollout()) => true,
            None => {
                self.source.outbox.request_of(&key.agent).as_ref() == Some(key)
                    && !self.source.outbox.is_blocked(&key.agent)
            }
        }
    }

    fn urgency(&self, key: &RequestKey, entry: &TrackedRequest, need: &Need) -> Urgency {
        let has_failed = || {
            let report = self.controller.status.cache.report(&key.agent);
            key.promotion().zip(report).is_some_and(|(id, report)| report.state.rejection_by(&id).is_some())
        };
        match (need, &entry.stage) {
            // Urgent, because somebody might merge the promotion of a failed candidate.
            (Need::Closing, _) if has_failed() => Urgency::Rollback,
            (Need::Decision(_), RequestStage::Open(_)) if self.host.policy.merge.is_none() => Urgency::Information,
            (Need::Decision(_), _) if key.is_rollback() => Urgency::Rollback,
            _ => Urgency::OtherDecision,
        }
    }

    /// The host, for one call that its limits allow.
    fn call(&mut self, call: HostCall, urgency: Urgency) -> Result<&'a dyn GitHost, Interruption> {
        self.leading.check()?;
        self.host.allowance.spend(call, urgency, self.now()).map_err(Interruption::Limited)?;
        self.calls += 1;
        Ok(&*self.host.api)
    }

    fn now(&self) -> Timestamp {
        self.controller.clock.now()
    }

    fn again_at(&mut self, at: Timestamp) {
        let task = Task::Requests(self.source.options.name.clone());
        if at <= self.now() { self.next.now.push(task) } else { self.next.later.push((task, at)) }
    }
}

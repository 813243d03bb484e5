//! Pushes the decisions of a source to its config branch: one commit for each decision, and one
//! push for as many as the git server accepts. Decisions that need a review go on to `requests`.

mod revert_scope;
mod commit;
mod content;
pub(super) mod edits;
mod followed;
mod target;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use crate::reconcile::decisions::edits::EditedFiles;
use crate::reconcile::leader::Leading;
use crate::reconcile::news::News;
use crate::reconcile::sources::outbox::QueueState;
use crate::reconcile::sources::{FetchGuard, LoadedCommit, Source};
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use crate::telemetry::event;
use serin_base::ids::{AgentKey, BranchName};
use serin_base::object::ObjectKey;
use serin_engine::WATCH_RETRY;
use serin_git::{NewCommit, Publication, PublishOutcome, RepositoryError};
use serin_manifest::decision::Decision;

pub(super) use commit::Made;

/// How often one pass fetches again after somebody else has pushed first. The engine then decides
/// again for the new commit.
const MAX_CONFLICTS: usize = 8;

/// How long until the next pass after [`MAX_CONFLICTS`].
const CONFLICT_RETRY: SignedDuration = SignedDuration::from_secs(1);

/// After how many refused pushes a pass stops. A rule of the git server can concern a single file,
/// so the pass has to try several times to find the refused decision.
const MAX_REFUSALS: usize = 8;

/// How long until a refused push is tried again. Usually a person has to change a rule first.
const REFUSED_PUSH_RETRY: SignedDuration = SignedDuration::from_secs(60);

/// How long until a postponed revert is tried again. Each try costs a fetch.
const POSTPONED_RETRY: SignedDuration = SignedDuration::from_secs(30);

/// One pass over the decisions of a source.
struct PublishPass<'a> {
    controller: &'a Controller,
    leading: &'a Leading,
    source: &'a Source,
    branch: &'a BranchName,
    next: NextTasks,
}

/// The result of a push.
enum Pushed {
    Done,
    /// Somebody else has pushed first.
    Conflict,
    /// The git server refuses the push, for this reason.
    Refused(String),
    /// The git server refuses the push, and the decisions become pull requests.
    ForReview,
}

impl Controller {
    /// Pushes all decisions of a source.
    pub(super) async fn publish_decisions(&self, leading: &Leading, source: &Source) -> Result<NextTasks, PassError> {
        let Some(branch) = &source.options.branch else { return Ok(NextTasks::default()) };
        let mut pass = PublishPass { controller: self, leading, source, branch, next: NextTasks::default() };
        match pass.run().await {
            // The status of the agents shows the error. Return `Ok`, so that the tasks for a new
            // commit do not wait for the next push.
            Err(_) if !pass.next.now.is_empty() => {
                pass.wake_agents();
                pass.retry_in(CONFLICT_RETRY);
            }
            outcome => outcome?,
        }
        Ok(pass.next)
    }
}

impl PublishPass<'_> {
    /// Pushes all decisions together. If the git server refuses that, pushes them one by one until
    /// the refused one is found, and then the others together again.
    async fn run(&mut self) -> Result<(), PassError> {
        let outbox = &self.source.outbox;
        let (mut conflicts, mut refusals, mut one_by_one) = (0, 0, false);
        let mut tried: BTreeSet<AgentKey> = BTreeSet::new();
        while conflicts < MAX_CONFLICTS {
            if !outbox.has_decisions() {
                return Ok(());
            }
            let guard = self.source.begin_fetch().await;
            let loaded = self.fetch(&guard).await?;
            self.leading.check()?;
            outbox.retain(|agent| loaded.contains(&ObjectKey::agent(agent)));
            let (for_review, pending): (Vec<_>, Vec<_>) =
                outbox.pending(&loaded.commit).into_iter().partition(|(it, _)| self.source.takes_request(it));
            let requests = Task::Requests(self.source.options.name.clone());
            self.next.now.extend((!for_review.is_empty()).then_some(requests));
            let batch = if refusals < MAX_REFUSALS { next_batch(pending, one_by_one, &tried) } else { Vec::new() };
            if batch.is_empty() {
                self.wake_agents();
                if refusals > 0 {
                    self.retry_in(REFUSED_PUSH_RETRY);
                }
                return Ok(());
            }
            let agents: Vec<AgentKey> = batch.iter().map(|decision| decision.agent.clone()).collect();
            let (commits, decisions) = self.make_commits(&loaded, batch).await?;
            let [first, others @ ..] = &decisions[..] else {
                tried.extend(agents);
                self.wake_agents();
                continue;
            };
            match self.push(&guard, &loaded, commits, &decisions).await? {
                Pushed::Done => tried.extend(decisions.iter().map(|decision| decision.agent.clone())),
                Pushed::Conflict => conflicts += 1,
                Pushed::ForReview => {}
                Pushed::Refused(why) if others.is_empty() => {
                    outbox.refuse(first, why, self.controller.clock.now());
                    tried.insert(first.agent.clone());
                    (refusals, one_by_one) = (refusals + 1, false);
                }
                Pushed::Refused(_) => (refusals, one_by_one) = (refusals + 1, true),
            }
        }
        self.retry_in(CONFLICT_RETRY);
        Ok(())
    }

    /// Loads the tip of the branch: decisions are made for what it says now.
    async fn fetch(&mut self, guard: &FetchGuard<'_>) -> Result<Arc<LoadedCommit>, PassError> {
        let (controller, source) = (self.controller, self.source);
        let fetched = source.fetch(controller.clock.now()).await;
        let tip = fetched.inspect_err(|error| source.outbox.fetch_failed(&error.to_string()))?;
        let is_new = source.loaded().is_none_or(|loaded| loaded.commit != tip);
        let loaded = controller.load(source, guard, &tip).await;
        let loaded = loaded.inspect_err(|error| source.outbox.fetch_failed(&error.to_string()))?;
        if is_new || source.awaits_sync() || source.remote.load_error().is_some() {
            self.next.now.extend(controller.after_load(source, &loaded));
        }
        Ok(loaded)
    }

    /// Makes a commit for each decision, on top of `loaded`. Returns the commits and their
    /// decisions. The others are marked in the outbox with the reason.
    async fn make_commits(
        &mut self,
        loaded: &LoadedCommit,
        batch: Vec<Decision>,
    ) -> Result<(Vec<NewCommit>, Vec<Decision>), PassError> {
        let (controller, source) = (self.controller, self.source);
        let outbox = &source.outbox;
        let mut files = EditedFiles::new(controller, source, loaded);
        let (mut commits, mut decisions) = (Vec::new(), Vec::new());
        // From here on, the engine cannot retract these decisions.
        let mut taken = VecDeque::from(outbox.begin_push(batch));
        while let Some(decision) = taken.pop_front() {
            match files.commit(&decision, controller.clock.now()).await {
                Ok(Made::Commit(commit)) => {
                    commits.push(commit);
                    decisions.push(decision);
                }
                Ok(Made::Held) => self.retry_in(WATCH_RETRY),
                Ok(Made::Postponed) => self.retry_in(POSTPONED_RETRY),
                Ok(Made::InDoubt(..) | Made::Nothing) => {}
                Err(error) => {
                    decisions.push(decision);
                    decisions.extend(taken);
                    outbox.set_state(&decisions, &QueueState::Pending(error.to_string()));
                    return Err(error);
                }
            }
        }
        Ok((commits, decisions))
    }

    async fn push(
        &mut self,
        guard: &FetchGuard<'_>,
        loaded: &LoadedCommit,
        commits: Vec<NewCommit>,
        decisions: &[Decision],
    ) -> Result<Pushed, PassError> {
        let (controller, source, branch) = (self.controller, self.source, self.branch);
        let (name, metrics) = (&source.options.name, &controller.metrics);
        let publication = Publication { branch: branch.clone(), expected_tip: Some(loaded.commit.clone()), commits };
        self.leading.check()?;
        let outcome = source.repository.publish(&publication).await.inspect_err(|error| {
            event::decision::push_failed(metrics, name, error);
            let why = error.to_string();
            let state = match error {
                RepositoryError::Commit { .. } => QueueState::Pending(why),
                // The push may have succeeded. The next fetch shows it.
                _ => QueueState::Pushing(why),
            };
            source.outbox.set_state(decisions, &state);
        });
        match outcome? {
            PublishOutcome::Published(shas) => {
                let Some(tip) = shas.last() else { return Ok(Pushed::Done) };
                source.remote.note_push(tip, controller.clock.now());
                source.own_commits.add(&loaded.commit, &shas, decisions.iter().map(|it| it.agent.clone()).collect());
                let news = |(decision, commit)| News::Pushed { source: name, decision, commit };
                let news: Vec<News<'_>> = decisions.iter().zip(&shas).map(news).collect();
                news.iter().for_each(|news| controller.note(news, controller.clock.now()));
                // Loaded before the decisions leave the outbox: in between, the engine would see a
                // decision that is neither in git nor on its way.
                controller.load(source, guard, tip).await?;
                source.outbox.pushed(&loaded.commit, tip);
                decisions.iter().for_each(|decision| source.outbox.remove(decision));
                self.next.now.extend(decisions.iter().map(|decision| Task::Agent(decision.agent.clone())));
                self.wake_agents();
                self.next.now.push(Task::Sync(name.clone()));
                for news in &news {
                    controller.send(self.leading, news).await?;
                }
                Ok(Pushed::Done)
            }
            PublishOutcome::RemoteMoved { .. } => {
                event::decision::branch_moved(metrics, name, branch, &loaded.commit);
                // A lost race is no obstacle, so `serin wait` keeps waiting for the revert.
                source.outbox.set_state(decisions, &QueueState::Pending(String::new()));
                Ok(Pushed::Conflict)
            }
            PublishOutcome::Refused { why } if source.fall_back_to_requests(decisions) => {
                event::host::push_refused(metrics, name, branch, &why);
                source.outbox.set_state(decisions, &QueueState::Pending(String::new()));
                Ok(Pushed::ForReview)
            }
            PublishOutcome::Refused { why } => {
                event::decision::push_rejected(metrics, name, branch, &why);
                let why = format!(
                    "{} rejected the push to {branch}: {why}; allow that push, or configure pull requests",
                    source.repository.address()
                );
                source.outbox.set_state(decisions, &QueueState::Pending(why.clone()));
                Ok(Pushed::Refused(why))
            }
        }
    }

    /// Queues the agents whose decisions are not in git yet, so that their status says why.
    fn wake_agents(&mut self) {
        self.next.now.extend(self.source.outbox.agents().into_iter().map(Task::Agent));
    }

    fn retry_in(&mut self, wait: SignedDuration) {
        self.next.later.push(self.controller.later(Task::Publish(self.source.options.name.clone()), wait));
    }
}

/// The decisions for the next push. These are all decisions that the git server has never refused
/// alone. If there are none, or with `one_by_one`, the batch is a single decision. `pending` has
/// the time of the last refusal. `tried` are the agents that this pass is done with.
fn next_batch(
    mut pending: Vec<(Decision, Option<Timestamp>)>,
    one_by_one: bool,
    tried: &BTreeSet<AgentKey>,
) -> Vec<Decision> {
    pending.retain(|(decision, _)| !tried.contains(&decision.agent));
    // Decisions that were never refused come first, then the oldest refusal.
    pending.sort_by_key(|(_, refused_at)| *refused_at);
    let together = pending.iter().take_while(|(_, refused_at)| refused_at.is_none()).count();
    pending.truncate(if one_by_one { 1 } else { together.max(1) });
    pending.into_iter().map(|(decision, _)| decision).collect()
}

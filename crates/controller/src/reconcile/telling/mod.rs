//! Tells people about rollouts: on the page of a commit, and in notifications.
//!
//! The pass over an agent only queues the messages in memory. [`Task::Announce`] and
//! [`Task::Notify`] wait for the servers. An outcome stays in the state of its agent until they
//! have delivered it (`engine/rules/untold.rs`). All else is told at most once.

pub(crate) mod commit_page;
mod announce;
mod recipient;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use parking_lot::Mutex;
use url::Url;

use crate::notification::{Notification, NotificationEvent};
use crate::reconcile::sources::Source;
use crate::reconcile::telling::commit_page::RolloutLine;
use crate::reconcile::{Controller, Task};
use crate::ui::page::rollout_url;
use serin_base::ids::{AgentKey, CommitSha, RolloutId};
use serin_base::object::Object;
use serin_base::object::short_hash;
use serin_engine::Awaited;
use serin_engine::input::world::Audience;
use serin_engine::state::recorded::RolloutState;
use serin_engine::state::untold::{OutcomeReceipt, UntoldOutcome};
use serin_engine::status::report::RolloutReport;
use serin_manifest::decision::RollbackReason;

pub use recipient::Recipient;

/// The name of the git host among the recipients of an outcome. The names of other recipients
/// cannot contain a space.
const GIT_HOST: &str = "git host";

/// The state of [`Task::Notify`].
#[derive(Default)]
pub struct Telling {
    pub recipients: Vec<Recipient>,
    /// The public address of the web page.
    pub page_url: Option<Url>,
    /// The deliveries of outcomes, until the state of their agent has them.
    receipts: Mutex<BTreeMap<AgentKey, BTreeSet<OutcomeReceipt>>>,
    /// The event and the id of the last notification in which each agent has asked for a person.
    calls: Mutex<BTreeMap<AgentKey, (NotificationEvent, String)>>,
}

/// What a pass has found about an agent.
pub(crate) struct AgentNews<'a> {
    pub(crate) live: &'a Object,
    pub(crate) report: &'a RolloutReport,
    /// The reason and the message of a problem that does not end by itself.
    pub(crate) problem: Option<(String, String)>,
    /// Whether it is the first pass since the start, so that nothing is known to be new.
    pub(crate) is_first: bool,
}

impl Telling {
    pub(super) fn start_over(&self) {
        self.receipts.lock().clear();
        self.calls.lock().clear();
        self.recipients.iter().for_each(Recipient::clear);
    }

    /// The address of a rollout or an agent on the web page, if that has a public one.
    fn link(&self, agent: &AgentKey, rollout: Option<&RolloutId>) -> Option<String> {
        self.page_url.as_ref().map(|public| rollout_url(public, agent, rollout))
    }

    fn confirm(&self, agent: &AgentKey, receipt: OutcomeReceipt) {
        self.receipts.lock().entry(agent.clone()).or_default().insert(receipt);
    }

    fn has(&self, agent: &AgentKey, receipt: &OutcomeReceipt) -> bool {
        self.receipts.lock().get(agent).is_some_and(|receipts| receipts.contains(receipt))
    }
}

impl Controller {
    /// The recipients of the outcomes of an agent, and the deliveries so far.
    pub(super) fn audience(&self, live: &Object, source: Option<&Source>) -> Audience {
        let wants_outcomes = |recipient: &&Recipient| {
            let outcomes = [NotificationEvent::Promoted, NotificationEvent::RolledBack];
            recipient.filter.has_agent(live) && outcomes.into_iter().any(|event| recipient.filter.has_event(event))
        };
        let names = self.telling.recipients.iter().filter(wants_outcomes).map(|recipient| recipient.name.clone());
        // The owner is known before its source is loaded.
        let source = source.or_else(|| self.sources.owner_of(live).map(AsRef::as_ref));
        let host = source.and_then(|source| source.host.as_ref()).map(|_| GIT_HOST.to_owned());
        let told = self.telling.receipts.lock().get(&live.agent_key()).cloned().unwrap_or_default();
        Audience { names: names.chain(host).collect(), told }
    }

    /// Queues the notification that a rollout has started.
    pub(super) fn tell_start(&self, live: &Object, state: &RolloutState, commit: Option<&CommitSha>) {
        let rollout = state.active.as_ref().map(|rollout| (&rollout.id, rollout.candidate.title.as_str()));
        let started = self.notification(NotificationEvent::Started, &live.agent_key(), state, rollout, "");
        self.notify_all(live, &Notification { commit: commit.cloned(), ..started });
    }

    /// Passes on what a pass has found. Returns the tasks that deliver it.
    pub(super) fn tell(&self, source: Option<&Source>, news: &AgentNews<'_>) -> Vec<(Task, Timestamp)> {
        let (agent, untold) = (news.live.agent_key(), &news.report.state.untold);
        let mut tasks = Vec::new();
        let mut receipts = self.telling.receipts.lock();
        receipts.entry(agent.clone()).or_default().retain(|it| untold.iter().any(|o| o.receipt(&it.recipient) == *it));
        if receipts[&agent].is_empty() {
            receipts.remove(&agent);
        }
        drop(receipts);
        let lacks = |outcome: &UntoldOutcome, name: &str| {
            outcome.recipients.iter().any(|it| it == name) && !self.telling.has(&agent, &outcome.receipt(name))
        };
        if let Some((announcer, host)) = source.and_then(|source| self.announcer_of(source)) {
            let commit = |rollout: &RolloutId| self.status.cache.commit_of(&agent, rollout);
            let compared = |line: RolloutLine| line.with_comparison(self.status.cache.history(&agent).as_ref());
            let ended =
                untold.iter().filter(|outcome| lacks(outcome, GIT_HOST)).map(|UntoldOutcome { result, .. }| {
                    (
                        result.rollout.clone(),
                        commit(&result.rollout),
                        compared(RolloutLine::of_result(&agent, result, &news.report.state)),
                    )
                });
            let active = news.report.state.rollout().zip(RolloutLine::of_active(&agent, news.report));
            let active = active.map(|(rollout, line)| (rollout.clone(), commit(rollout), compared(line)));
            if host.board.update(&agent, ended.collect(), active) {
                tasks.push(self.later(Task::Announce(announcer.options.name.clone()), announce::DELAY));
            }
        }
        for recipient in &self.telling.recipients {
            for outcome in untold.iter().filter(|outcome| lacks(outcome, &recipient.name)) {
                let notification = self.of_outcome(&agent, &news.report.state, outcome);
                // A replaced rollout gets no message: the start of its successor is announced.
                let is_replaced = outcome.result.rolled_back.is_some_and(RollbackReason::is_replacement);
                if recipient.filter.has_event(notification.event) && !is_replaced {
                    recipient.add(notification, &self.metrics);
                } else {
                    self.telling.confirm(&agent, outcome.receipt(&recipient.name));
                    tasks.push((Task::Agent(agent.clone()), self.clock.now()));
                }
            }
        }
        if !self.telling.recipients.is_empty() {
            self.call_person(&agent, news);
        }
        let woken = self.telling.recipients.iter().filter(|recipient| recipient.take_news());
        tasks.extend(woken.map(|recipient| (Task::Notify(recipient.name.clone()), self.clock.now())));
        tasks
    }

    /// Forgets a deleted agent. Returns the task that ends its pending rollouts on the git host.
    pub(super) fn tell_deletion(&self, agent: &AgentKey, source: &Source) -> Option<(Task, Timestamp)> {
        self.telling.receipts.lock().remove(agent);
        self.telling.calls.lock().remove(agent);
        let (announcer, host) = self.announcer_of(source)?;
        let task = Task::Announce(announcer.options.name.clone());
        host.board.update(agent, Vec::new(), None).then(|| self.later(task, announce::DELAY))
    }

    /// Tells once that an agent is stuck, holds or suspects a release, or waits for a person.
    fn call_person(&self, agent: &AgentKey, AgentNews { live, report, problem, is_first }: &AgentNews<'_>) {
        let active = report.state.active.as_ref().map(|it| (&it.id, it.candidate.title.as_str()));
        let alert = report.state.alert().map(str::to_owned);
        let mut calls = self.telling.calls.lock();
        let (event, what, rollout, detail) = match problem {
            Some((reason, message)) => (NotificationEvent::Stuck, reason.clone(), active, message),
            None if let Some(hold) = report.state.hold() => {
                (NotificationEvent::Waiting, format!("held-{}", hold.since.as_second()), active, &report.message)
            }
            None if report.awaited == Some(Awaited::Person) => {
                // Without a rollout, it is the review of a rollback or of a new candidate.
                let rejected = report.state.rejected.last().filter(|it| it.removed_by.is_none());
                let rejected = rejected.map(|it| (&it.rollout, it.candidate.title.as_str()));
                let place = report.state.active.as_ref().and_then(|it| it.steps_done()).map(|done| done + 1);
                let place = place.map_or_else(|| "review".to_owned(), |step| step.to_string());
                (NotificationEvent::Waiting, place, active.or(rejected), &report.message)
            }
            None if let Some(alert) = alert.as_ref().filter(|_| active.is_none()) => {
                let promoted = report.state.suspected_promotion().map(|it| (&it.rollout, it.candidate.as_str()));
                (NotificationEvent::Suspect, short_hash(alert.as_bytes()), promoted, alert)
            }
            // A wait can be interrupted, for example by a restart of a pod.
            None if calls.get(agent).is_some_and(|(event, _)| *event == NotificationEvent::Waiting) => return,
            None => return drop(calls.remove(agent)),
        };
        let mut notification = self.notification(event, agent, &report.state, rollout, detail);
        notification.id = format!("{}/{what}", notification.id);
        let call = (event, notification.id.clone());
        if calls.insert(agent.clone(), call.clone()) != Some(call) && !is_first {
            // The same problem can come back.
            notification.id = format!("{}/{}", notification.id, notification.at.as_second());
            self.notify_all(live, &notification);
        }
    }

    fn notify_all(&self, live: &Object, notification: &Notification) {
        let wants_it = |it: &&Recipient| it.filter.has_agent(live) && it.filter.has_event(notification.event);
        self.telling.recipients.iter().filter(wants_it).for_each(|it| it.add(notification.clone(), &self.metrics));
    }

    fn of_outcome(
        &self,
        agent: &AgentKey,
        state: &RolloutState,
        UntoldOutcome { result, .. }: &UntoldOutcome,
    ) -> Notification {
        let event =
            if result.rolled_back.is_some() { NotificationEvent::RolledBack } else { NotificationEvent::Promoted };
        let reason = result.rolled_back.map(|reason| reason.to_string());
        let detail: Vec<&str> =
            reason.iter().chain([&result.detail]).map(String::as_str).filter(|it| !it.is_empty()).collect();
        let rollout = Some((&result.rollout, result.candidate.as_str()));
        let mut explanation = Vec::new();
        if let Some(rejected) = state.rejection_by(&result.rollout).filter(|rejected| rejected.explanation.is_some()) {
            explanation.push(format!("{} ({})", rejected.cause(), rejected.reason));
            explanation.extend(rejected.accept_hint(agent));
        }
        Notification {
            at: result.at,
            explanation,
            ..self.notification(event, agent, state, rollout, &detail.join(": "))
        }
    }

    fn notification(
        &self,
        event: NotificationEvent,
        agent: &AgentKey,
        state: &RolloutState,
        rollout: Option<(&RolloutId, &str)>,
        detail: &str,
    ) -> Notification {
        let (id, candidate) = rollout.unzip();
        Notification {
            id: format!("{agent}/{}/{}", id.map_or("-", RolloutId::as_str), event.as_str()),
            event,
            cluster: self.options.cluster_name.clone(),
            agent: agent.clone(),
            rollout: id.cloned(),
            candidate: candidate.map(str::to_owned),
            commit: id.and_then(|id| self.status.cache.commit_of(agent, id)),
            detail: detail.to_owned(),
            name: id.and_then(|id| Some(state.candidate_of(id)?.name())),
            explanation: Vec::new(),
            review: id.map(|id| state.review_of(id, agent)).unwrap_or_default(),
            mode: id.map(|id| state.mode_of_rejection(id)).unwrap_or_default(),
            url: self.telling.link(agent, id),
            at: self.clock.now(),
        }
    }
}

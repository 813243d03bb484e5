//! The queue of one recipient of notifications.

use std::collections::VecDeque;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

use crate::notification::{
    HttpSender, Notification, NotificationEvent, NotificationFilter, NotificationSender, RecipientKind,
    RecipientSettings,
};
use crate::reconcile::leader::Leading;
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use crate::telemetry::{Metrics, event};
use serin_api::duration::after;
use serin_engine::state::untold::OutcomeReceipt;

/// How many notifications can be queued. In a full queue, the oldest notification that is not an
/// outcome is dropped. An outcome that does not fit stays in the state of its agent, whose next
/// pass adds it again.
const MAX_QUEUED: usize = 2_000;

/// Slack takes about one message a second, and Teams four.
const CHAT_PACE: SignedDuration = SignedDuration::from_secs(1);

pub struct Recipient {
    pub(crate) name: String,
    pub(super) filter: NotificationFilter,
    /// The time between two notifications.
    pace: SignedDuration,
    sender: Arc<dyn NotificationSender>,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<Notification>,
    /// Whether a task has to be queued. If not, a task or its retry is queued already.
    has_news: bool,
    last_sent: Option<Timestamp>,
}

impl Recipient {
    pub(crate) fn new(settings: &RecipientSettings) -> Self {
        let pace = if settings.kind == RecipientKind::Webhook { SignedDuration::ZERO } else { CHAT_PACE };
        let sender = Arc::new(HttpSender(settings.clone()));
        Self { pace, ..Self::with_sender(&settings.name, settings.filter.clone(), sender) }
    }

    pub fn with_sender(name: &str, filter: NotificationFilter, sender: Arc<dyn NotificationSender>) -> Self {
        Self { name: name.to_owned(), filter, pace: SignedDuration::ZERO, sender, queue: Mutex::default() }
    }

    pub(super) fn add(&self, notification: Notification, metrics: &Metrics) {
        let Queue { waiting, has_news, .. } = &mut *self.queue.lock();
        if waiting.iter().any(|other| other.id == notification.id) {
            return;
        }
        *has_news |= waiting.is_empty();
        waiting.push_back(notification);
        if waiting.len() > MAX_QUEUED {
            let least = waiting.iter().position(|it| !it.event.is_outcome()).unwrap_or(MAX_QUEUED);
            let dropped = waiting.remove(least).filter(|it| !it.event.is_outcome());
            dropped.iter().for_each(|it| event::host::notification_dropped(metrics, &self.name, &it.id));
        }
    }

    pub(super) fn take_news(&self) -> bool {
        std::mem::take(&mut self.queue.lock().has_news)
    }

    pub(super) fn clear(&self) {
        *self.queue.lock() = Queue::default();
    }
}

impl Controller {
    /// Sends the next notification of a recipient.
    pub(crate) async fn notify(&self, leading: &Leading, name: &str) -> Result<NextTasks, PassError> {
        let Some(recipient) = self.telling.recipients.iter().find(|it| it.name == name) else {
            return Ok(NextTasks::default());
        };
        let (again, now) = (Task::Notify(name.to_owned()), self.clock.now());
        let (first, last_sent) = {
            let queue = recipient.queue.lock();
            (queue.waiting.front().cloned(), queue.last_sent.filter(|at| *at <= now))
        };
        let Some(first) = first else { return Ok(NextTasks::default()) };
        if let Some(due) = last_sent.map(|at| after(at, recipient.pace)).filter(|due| *due > now) {
            return Ok(NextTasks { now: Vec::new(), later: vec![(again, due)] });
        }
        leading.check()?;
        let sent = recipient.sender.send(&first).await;
        event::host::notified(&self.metrics, name, &first.id, sent.is_ok());
        let mut queue = recipient.queue.lock();
        queue.last_sent = Some(self.clock.now());
        if sent.as_ref().err().is_none_or(|error| error.is_refusal) {
            queue.waiting.retain(|other| other.id != first.id);
        }
        if let Err(error) = sent {
            // A refused outcome must not hold up the others.
            queue.waiting.extend((error.is_refusal && first.event.is_outcome()).then_some(first));
            return Err(error.into());
        }
        let mut next = NextTasks { now: vec![again], later: Vec::new() };
        if let Some(rollout) = first.rollout.filter(|_| first.event.is_outcome()) {
            let is_rollback = first.event == NotificationEvent::RolledBack;
            self.telling.confirm(&first.agent, OutcomeReceipt { rollout, is_rollback, recipient: name.to_owned() });
            next.now.push(Task::Agent(first.agent));
        }
        Ok(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::ids::{AgentKey, ClusterName};
    use serin_git::SecretLocation;

    #[test]
    fn a_full_queue_drops_the_oldest_event_that_is_no_outcome() {
        let (name, url, filter) =
            ("chat".to_owned(), SecretLocation::File("url".into()), NotificationFilter::default());
        let settings = RecipientSettings { name, kind: RecipientKind::Slack, url, secret: None, ca_file: None, filter };
        let (recipient, metrics) = (Recipient::new(&settings), Metrics::new());
        for number in 0..=MAX_QUEUED {
            let notification = Notification {
                id: number.to_string(),
                event: if number == 0 { NotificationEvent::RolledBack } else { NotificationEvent::Started },
                cluster: ClusterName::new("prod"),
                agent: AgentKey::new("shop", "bot"),
                rollout: None,
                candidate: None,
                commit: None,
                detail: String::new(),
                name: None,
                mode: Default::default(),
                explanation: Vec::new(),
                review: Vec::new(),
                url: None,
                at: Timestamp::UNIX_EPOCH,
            };
            recipient.add(notification, &metrics);
        }
        let waiting = &recipient.queue.lock().waiting;
        assert_eq!((waiting.len(), waiting[0].id.as_str(), waiting[1].id.as_str()), (MAX_QUEUED, "0", "2"));
    }
}

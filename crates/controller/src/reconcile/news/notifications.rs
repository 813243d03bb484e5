//! Queues a notification for each start of a rollout. `telling` has the other events.

use jiff::Timestamp;

use crate::reconcile::Controller;
use crate::reconcile::news::{News, Receiver};
use serin_engine::facts::Fact;

pub(super) struct StartNotifications;

impl Receiver for StartNotifications {
    fn note(&self, controller: &Controller, news: &News<'_>, _now: Timestamp) {
        let News::Facts { world, facts, report, commit } = *news else { return };
        if facts.iter().any(|fact| matches!(fact, Fact::Started { .. })) {
            controller.tell_start(&world.agent, &report.state, commit);
        }
    }
}

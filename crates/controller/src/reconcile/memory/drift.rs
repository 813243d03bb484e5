//! The manual changes that Serin has undone lately. After a restart, only their Events remain.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

use serin_api::duration::elapsed;
use serin_base::object::ObjectKey;

const SHOWN_FOR: SignedDuration = SignedDuration::from_hours(1);
/// A controller that fights with Serin causes one Event in this time.
const EVENT_INTERVAL: SignedDuration = SignedDuration::from_mins(1);

/// The last message about each agent, and about each object without one.
#[derive(Default)]
pub(crate) struct RecentDrift(Mutex<BTreeMap<ObjectKey, (String, Timestamp)>>);

impl RecentDrift {
    /// Returns whether it needs an Event.
    pub(crate) fn add(&self, about: ObjectKey, message: &str, now: Timestamp) -> bool {
        let mut all = self.0.lock();
        all.retain(|_, (_, at)| elapsed(*at, now) < SHOWN_FOR);
        let is_new = all.get(&about).is_none_or(|(last, at)| last != message || elapsed(*at, now) >= EVENT_INTERVAL);
        all.extend(is_new.then(|| (about, (message.to_owned(), now))));
        is_new
    }

    pub(crate) fn forget(&self, about: &ObjectKey) {
        self.0.lock().remove(about);
    }

    pub(crate) fn of(&self, about: &ObjectKey, now: Timestamp) -> Option<String> {
        self.0.lock().get(about).filter(|(_, at)| elapsed(*at, now) < SHOWN_FOR).map(|(message, _)| message.clone())
    }
}

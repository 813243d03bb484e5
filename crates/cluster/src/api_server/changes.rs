//! Sends the keys of changed objects to each reader of `ClusterReader::changes`.
//!
//! The channels are unbounded. A reader that had lost keys would have to read all objects again,
//! and would still miss deletions.

use futures::channel::mpsc::{self, UnboundedReceiver, UnboundedSender};
use parking_lot::Mutex;

use serin_base::object::ObjectKey;

#[derive(Default)]
pub(super) struct ChangeFeed(Mutex<Vec<UnboundedSender<ObjectKey>>>);

impl ChangeFeed {
    pub(super) fn subscribe(&self) -> UnboundedReceiver<ObjectKey> {
        let (sender, receiver) = mpsc::unbounded();
        self.0.lock().push(sender);
        receiver
    }

    /// Also removes the readers that were dropped.
    pub(super) fn send(&self, key: &ObjectKey) {
        self.0.lock().retain(|reader| reader.unbounded_send(key.clone()).is_ok());
    }
}

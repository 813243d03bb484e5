//! Limits how much happens at the same time for each server, or for each namespace.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The same number of places for each key.
pub struct Places {
    of_each: usize,
    /// Only has keys with taken places.
    by_key: Mutex<HashMap<String, Arc<Semaphore>>>,
}

impl Places {
    pub fn new(of_each: usize) -> Self {
        Self { of_each, by_key: Mutex::default() }
    }

    /// Waits for a free place.
    pub async fn take(&self, key: &str) -> OwnedSemaphorePermit {
        let places = {
            let mut by_key = self.by_key.lock();
            // Each place holds a reference, also while somebody waits for it.
            by_key.retain(|_, places| Arc::strong_count(places) > 1);
            Arc::clone(by_key.entry(key.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(self.of_each))))
        };
        places.acquire_owned().await.expect("nobody closes the semaphores")
    }
}

//! The pods of a site, and the requests of its daemons.

use super::control_plane::{AuditEvent, AuditMark, User};
use super::kubelet::Behaviour;
use super::pod_log::PodLog;
use super::site::Site;

impl Site {
    /// Sets how existing and new pods behave, if their name begins with `prefix`.
    pub async fn pods_are(&self, prefix: &str, behaviour: Behaviour) {
        self.plane.kubelet().set(&self.namespace, prefix, behaviour).await;
    }

    /// Records the pods of this namespace.
    pub async fn watch_pods(&self) -> PodLog {
        PodLog::start(self.plane.client(User::Admin).await, &self.namespace).await
    }

    /// All requests of the daemons to the API server, in the order of the answers.
    pub fn requests(&self) -> Vec<AuditEvent> {
        self.requests_since(self.mark)
    }

    /// The requests since `mark`.
    pub fn requests_since(&self, mark: AuditMark) -> Vec<AuditEvent> {
        let all = self.plane.audit_with(mark, &[&format!("\"{}\"", self.namespace), "\"serin\""]).into_iter();
        all.filter(|event| event.user() == User::Serin.name() && event.namespace() == self.namespace).collect()
    }
}

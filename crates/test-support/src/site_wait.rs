//! Waits for a site to reach a state.

use super::manifests::config_map;
use super::site::Site;

impl Site {
    /// Waits for the first decision, and until 4 stable pods have `version`.
    pub async fn until_decided(&self, version: &str) {
        self.until_decisions(1).await;
        self.until_stable(version, 4).await;
    }

    /// Pushes a ConfigMap and waits until it is applied. By then, Serin has processed all earlier
    /// changes.
    pub async fn until_synced(&self) {
        let name = self.push_mark();
        self.until("a mark is applied", || async { self.get("configmaps", &name).await.is_some() }).await;
    }

    /// Pushes a ConfigMap, and returns its name.
    pub fn push_mark(&self) -> String {
        let name = format!("mark-{}", self.moves());
        let map = config_map(&self.namespace, &name, "mark");
        self.clone.pull();
        self.push_file("marks.yaml", &map, "a mark");
        name
    }
}

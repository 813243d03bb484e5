//! Many agents with the same manifest.

use serde_json::Value;

use crate::agents::{self, Agents};
use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::site::Site;

/// A site of its own, whose agents run the same manifest.
pub(crate) struct Fleet {
    pub(crate) site: Site,
    pub(crate) watched: Agents,
    pub(crate) size: u64,
}

impl Fleet {
    /// Starts `size` agents. Git has the packs 1.0.0 to 3.0.0.
    pub(crate) async fn running(size: u64, manifest: &Manifest) -> Self {
        let site = Site::alone().await;
        for version in ["1.0.0", "2.0.0", "3.0.0"] {
            site.clone.write(&format!("packs/{version}.yaml"), &pack(&site.namespace, version));
        }
        site.clone.commit("packs");
        site.clone.push();
        let fleet = Self { watched: Agents::of(&site).await, site, size };
        fleet.push(manifest);
        agents::start(&fleet.site).await;
        fleet.until_at_rest(&manifest.version).await;
        fleet
    }

    /// Gives all agents this manifest.
    pub(crate) fn push(&self, manifest: &Manifest) {
        self.push_texts(|i| Manifest { name: format!("agent-{i}"), ..manifest.clone() }.render(&self.site.namespace));
    }

    /// Gives each agent the text for its number.
    pub(crate) fn push_texts(&self, text: impl Fn(u64) -> String) {
        let Self { site, size, .. } = self;
        site.clone.pull();
        (0..*size).for_each(|i| site.clone.write(&format!("agents/{i}.yaml"), &text(i)));
        site.clone.commit("all of them");
        site.clone.push();
        site.announce();
    }

    /// Waits until all agents run this version, and none has a rollout.
    pub(crate) async fn until_at_rest(&self, version: &str) {
        let is_at_rest = |agent: &Value| {
            let status = &agent["status"];
            status["activeVersion"] == version && status["rollout"]["active"] != true
        };
        self.watched.until(self.size, version, is_at_rest).await;
    }

    /// Waits until all rollouts have completed their first step.
    pub(crate) async fn until_second_step(&self) {
        self.watched.until(self.size, "step 2", |agent| agent["status"]["rollout"]["currentStep"] == 1).await;
    }
}

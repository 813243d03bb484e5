//! Faults outside of a good release. It is held without a failed request, and goes live afterwards.

use serde_json::json;

use super::comparison::Limit;
use super::state::State;
use super::twins::{FIRST, Pace, Twins};
use crate::containers::support::cluster;
use serin_test_support::site::AGENT;

async fn guarded(name: &str) -> Twins {
    let twins = Twins::start(name, FIRST).await.with_generated_steps("goodbye").await;
    twins.set_pace(Pace::Quick).await;
    twins
}

impl Twins {
    async fn until_held(&self, words: &str) {
        let is_held = || async {
            let message = self.site.agent().await["status"]["rollout"]["message"].to_string();
            message.contains("held: ") && message.contains(words)
        };
        self.site.until(&format!("the release is held: {words}"), is_held).await;
        let status = self.serin(&["status", AGENT]).stdout;
        assert!(status.contains("held: "), "{status}");
        let waited = self.serin(&["wait", AGENT, "--in-cluster", "--timeout=2s"]);
        assert!(waited.code == 6 && waited.stdout.contains("held: "), "{}: {}", waited.code, waited.stdout);
    }

    async fn write_key(&self, key: &str) {
        self.site.edit("secrets", "model-key", &json!({"stringData": {"key": key}})).await;
    }
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_release_is_held_while_the_registry_is_down_and_reverted_if_its_tag_does_not_exist() {
    let twins = guarded("twin-registry").await;
    let release = async {
        twins.registry.stop();
        twins.release(&[("tag", "1.1.0")]);
        twins.until_held("cannot pull image").await;
        twins.registry.resume().await;
        twins.registry.push("1.1.0", "1.1.0");
    };
    twins.compare("registry outage", Limit::Zero, State::Healthy("1.1.0"), release).await;
    assert!(twins.values().contains("tag: 1.1.0"));

    twins.release(&[("tag", "mistyped")]);
    twins.site.until("the tag is reverted", || async { twins.values().contains("tag: 1.1.0") }).await;
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_mistyped_key_replaces_no_working_pod_and_reverts_no_release() {
    let twins = guarded("twin-mistyped").await;
    twins.site.outside.revoke("mistyped").await;
    let restart = async {
        twins.write_key("mistyped").await;
        twins.guarded.kubectl(&["rollout", "restart", "deployment", AGENT]);
        twins.until_held("since Secret model-key has changed").await;
        twins.write_key(&twins.key()).await;
    };
    twins.compare("restart with a mistyped key", Limit::Zero, State::Healthy(FIRST), restart).await;

    let release = async {
        twins.registry.push("1.1.0", "1.1.0");
        twins.push(&[("tag", "1.1.0")]);
        twins.plain.deploy(&twins.key());
        twins.write_key("mistyped").await;
        let image = format!("*={}:1.1.0", twins.registry.repository());
        twins.guarded.kubectl(&["set", "image", "deployment", AGENT, &image]);
        twins.until_held("stable cannot start working pods").await;
        twins.write_key(&twins.key()).await;
    };
    twins.compare("release beside a mistyped key", Limit::Zero, State::Healthy("1.1.0"), release).await;
    assert!(twins.values().contains("tag: 1.1.0"));
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_release_is_held_while_the_node_is_full() {
    let twins = guarded("twin-full").await;
    // Each app has a resource of its own, so that the node is full only for it.
    let set_slots = |namespace: &str, slots: u32| {
        let patch =
            json!({"status": {"capacity": {format!("example.com/{namespace}"): slots.to_string()}}}).to_string();
        let node = cluster::run("kubectl", &["get", "nodes", "--output=jsonpath={.items[0].metadata.name}"], "");
        cluster::run(
            "kubectl",
            &["patch", "node", &node, "--subresource=status", "--type=merge", "--patch", &patch],
            "",
        );
    };
    set_slots(&twins.plain.namespace, 5);
    set_slots(&twins.guarded.namespace, 0);
    let release = async {
        twins.registry.push("1.1.0", "1.1.0");
        twins.release(&[("tag", "1.1.0"), ("slots", "1")]);
        twins.until_held("Insufficient example.com/").await;
        set_slots(&twins.guarded.namespace, 5);
    };
    twins.compare("full node", Limit::Zero, State::Healthy("1.1.0"), release).await;
    assert!(twins.values().contains("tag: 1.1.0"));
}

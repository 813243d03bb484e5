//! A trigger: new versions of the PromptPack become the candidate.

use serde_json::{Value, json};

use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

/// The manifest with a trigger for the channel `stable`.
fn with_trigger(site: &Site, manifest: &Manifest) -> String {
    let trigger = "    trigger:\n      promptPackChannel: stable\n    rollback:\n";
    manifest.render(&site.namespace).replace("    rollback:\n", trigger)
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_new_version_is_rolled_out_and_a_revert_of_that_stands_even_if_the_state_is_lost() {
    let site = Site::empty().await;
    let manifest = Manifest::new(&["50", "forever"]);
    site.clone.write("packs/1.0.0.yaml", &pack(&site.namespace, "1.0.0"));
    site.clone.push_file(AGENT_FILE, &with_trigger(&site, &manifest), "an agent on version 1.0.0");
    site.start().await;
    site.until_stable("1.0.0", 4).await;

    // 1. A version in git.
    site.clone.pull();
    site.push_file("packs/1.1.0.yaml", &pack(&site.namespace, "1.1.0"), "publish 1.1.0");
    let trigger = site.until_decisions(1).await;
    let candidate = "    candidate:\n      promptPackRef:\n        name: pack\n        version: 1.1.0\n";
    assert_eq!(site.server_file(AGENT_FILE), with_trigger(&site, &manifest) + candidate);
    site.until_resumable().await;

    // 2. A person reverts the commit, and later the state is lost.
    site.push_revert(&trigger);
    let knows =
        |state: &Value| state["usedVersions"].as_array().is_some_and(|used| used.contains(&json!("pack 1.1.0")));
    let refuses = |rollout: &Value| {
        rollout["message"].as_str().is_some_and(|message| message.contains("pack 1.1.0 does not start again by itself"))
    };
    site.until_rollout("the trigger gives up", refuses).await;
    let status = format!("serin/status/{0}:{0}/{AGENT}/status.yaml", site.namespace);
    site.until("the status branch has the state", || async {
        site.server_git(&["show", &status]).contains("- pack 1.1.0")
    })
    .await;
    let before = site.get("agentrollouts", AGENT).await.expect("an AgentRollout");
    site.delete("agentrollouts", AGENT).await;
    site.until("the state is restored", || async {
        let now = site.get("agentrollouts", AGENT).await;
        now.is_some_and(|now| now["metadata"]["uid"] != before["metadata"]["uid"] && knows(&now["status"]))
    })
    .await;
    assert_eq!(site.decisions().len(), 1, "{:?}", site.decisions());

    // 3. A version that somebody applies to the cluster.
    let documents: Vec<Value> = serde_saphyr::from_multiple(&pack(&site.namespace, "1.2.0")).expect("YAML");
    for (plural, object) in ["configmaps", "promptpacks"].into_iter().zip(&documents) {
        site.apply(plural, object, "a-person").await;
    }
    site.until_decisions(2).await;
    let agent = format!("{}/{AGENT}", site.namespace);
    assert_eq!(site.decisions(), ["1.1.0", "1.2.0"].map(|version| format!("roll out pack {version} to {agent}")));
}

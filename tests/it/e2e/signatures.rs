//! A source that applies only signed commits.

use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::signing_keys::SigningKeys;
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_signed_candidate_is_promoted_by_a_signed_commit_and_an_unsigned_one_does_not_start() {
    let site = Site::empty().await;
    let keys = SigningKeys::new(&["ann", "serin"], &["ann", "serin"]);
    keys.sign_in(&site.clone, "ann");
    let manifest = Manifest::new(&["50", "100"]);
    for version in ["1.0.0", "2.0.0", "3.0.0"] {
        site.clone.write(&format!("packs/{version}.yaml"), &pack(&site.namespace, version));
    }
    site.clone.push_file(AGENT_FILE, &manifest.render(&site.namespace), "an agent on version 1.0.0");
    let settings = format!(
        "kubernetes: {{ namespaces: [{0}] }}\nsources:\n- name: config\n  repo: {1}\n  defaultNamespace: {0}\n  \
         signingKeyFile: {2}\n  allowedSignersFile: {3}\n  annotateOutcomes: true\n",
        site.namespace,
        site.repo(),
        keys.key("serin").display(),
        keys.allowed_signers().display(),
    );
    site.start_with_settings(&settings).await;
    site.until_stable("1.0.0", 4).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_decided("2.0.0").await;
    let shown = keys.shown_signature(&site.server.repository("config"), "main");
    assert!(shown.contains("Good \"git\" signature for serin@example.com"), "{shown}");
    let promoted = site.server_file(AGENT_FILE);
    assert!(promoted.contains("serin.dev/last-promotion: \"pack 2.0.0, 20"), "{promoted}");

    site.clone.pull();
    site.clone.git(&["config", "commit.gpgSign", "false"]);
    let manifest = Manifest { version: "2.0.0".to_owned(), ..manifest };
    site.push(&manifest.candidate("3.0.0"), "try 3.0.0 without a signature");
    site.until("the status names the unsigned commit", || async {
        let synced = site.condition(AGENT, "Synced").await;
        synced["message"].as_str().is_some_and(|message| message.contains("no ssh signature"))
    })
    .await;
    assert!(site.active_rollout().await.is_null());
    site.clone.git(&["commit", "--quiet", "--allow-empty", "--gpg-sign", "--message", "checked"]);
    site.clone.push();
    site.announce();
    site.until_decisions(2).await;
    site.until_stable("3.0.0", 4).await;
}

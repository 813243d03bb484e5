//! A rollout that a person controls with `serin retry`, `resume`, `promote` and `abort`.

use crate::cli::program::serin_in;
use serin_test_support::control_plane::User;
use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::Manifest;
use serin_test_support::site::{AGENT, AGENT_FILE, CANDIDATE, Site};

/// Runs a command in the clone, with the state of the rollout from the cluster. Returns what it says.
pub(crate) async fn command(site: &Site, name: &'static str) -> String {
    let directory = site.clone.directory().to_owned();
    let kubeconfig = site.plane.kubeconfig(User::Admin).display().to_string();
    let namespace = site.namespace.clone();
    let run = move || serin_in(&directory, &[name, AGENT, "-n", &namespace, "--kubeconfig", &kubeconfig, "--yes"]);
    let output = tokio::task::spawn_blocking(run).await.unwrap();
    assert_eq!(output.code, 0, "{}", output.stderr);
    site.announce();
    output.stderr
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn commands_retry_resume_promote_and_abort_a_rollout() {
    let manifest = Manifest { progress_deadline: "10s", ..Manifest::new(&["25", "forever", "50", "forever", "100"]) };
    let site = Site::running(&manifest).await;
    site.pods_are(CANDIDATE, Behaviour::Crash).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_decided("1.0.0").await;
    site.pods_are(CANDIDATE, Behaviour::Ready).await;

    let said = command(&site, "retry").await;
    assert!(said.contains("a new rollout of pack 2.0.0 starts at step 1 of 5: setWeight 25"), "{said}");
    site.until_step(1).await;

    let said = command(&site, "resume").await;
    assert!(said.contains("pack 2.0.0 gets 50% of the traffic instead of 25% (step 3 of 5)"), "{said}");
    site.until_step(3).await;

    let said = command(&site, "promote").await;
    assert!(said.contains("pack 2.0.0 gets all traffic instead of 50%"), "{said}");
    site.until_stable("2.0.0", 4).await;
    let promoted = Manifest { version: "2.0.0".to_owned(), ..manifest };
    assert_eq!(site.server_file(AGENT_FILE), promoted.render(&site.namespace));

    site.clone.pull();
    site.push(&promoted.candidate("3.0.0"), "try 3.0.0");
    site.until_step(1).await;
    let said = command(&site, "abort").await;
    assert!(said.contains("When Serin in cluster "), "{said}");
    assert!(
        said.contains("all traffic returns to the stable version (desired weight of pack 3.0.0 now: 25%)"),
        "{said}"
    );
    site.until_stable("2.0.0", 4).await;
    assert_eq!(site.server_file(AGENT_FILE), promoted.render(&site.namespace));
    // People made all other commits.
    assert_eq!(site.decisions().len(), 1, "{:?}", site.decisions());
}

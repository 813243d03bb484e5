//! Agents whose edits are rolled out, on a real API server with real git.

use crate::cli::program::serin_in;
use crate::e2e::commands::command;
use serin_test_support::control_plane::User;
use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::Manifest;
use serin_test_support::site::{AGENT, AGENT_FILE, CANDIDATE, Site};

/// An agent with two pods whose edits are rolled out.
fn manifest(steps: &[&str]) -> Manifest {
    Manifest { replicas: 2, progress_deadline: "15s", rolls_out_edits: true, ..Manifest::new(steps) }
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_edit_is_promoted_without_a_commit_and_rolled_back_by_one() {
    let manifest = manifest(&["50", "1s", "100"]);
    let site = Site::running(&manifest).await;
    let pods = site.watch_pods().await;
    let good = manifest.version("2.0.0");
    site.push(&good, "use 2.0.0");
    site.until_stable("2.0.0", 2).await;
    assert!(pods.samples().iter().any(|pods| pods.candidate.len() == 1), "the edit was not rolled out");
    assert_eq!(site.decisions(), [""; 0]);

    site.pods_are(CANDIDATE, Behaviour::Crash).await;
    site.push(&good.version("3.0.0"), "use 3.0.0");
    site.until_decisions(1).await;
    site.until_stable("2.0.0", 2).await;
    assert_eq!(site.decisions(), [format!("roll back {}/{AGENT} from pack 3.0.0", site.namespace)]);
    assert_eq!(site.server_file(AGENT_FILE), good.render(&site.namespace));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn with_a_read_only_token_the_status_names_the_revert() {
    let manifest = manifest(&["50", "1s", "100"]);
    let site = Site::running(&manifest).await;
    // People can still push.
    site.install_hook("update", "test \"$(git log -1 --format=%an $3)\" != Serin");
    site.pods_are(CANDIDATE, Behaviour::Crash).await;
    site.push(&manifest.version("2.0.0"), "use 2.0.0");
    let revert = format!("`serin abort {}/{AGENT}` puts pack 1.0.0 back", site.namespace);
    let is_told = |rollout: &serde_json::Value| rollout["message"].as_str().is_some_and(|it| it.contains(&revert));
    site.until_rollout("the message names the command", is_told).await;
    let agent = site.agent().await;
    assert_eq!(agent["spec"]["promptPackRef"]["version"], "1.0.0");

    // The broken version does not start again after a restart.
    site.kill();
    site.pods_are(CANDIDATE, Behaviour::Ready).await;
    site.start().await;
    site.until_synced().await;
    site.until_rollout("the message names the command", is_told).await;
    site.until_stable("1.0.0", 2).await;

    let said = command(&site, "abort").await;
    assert!(said.contains("pack 2.0.0 is removed; it has no traffic now"), "{said}");
    site.until("git has the proven version", || async {
        site.agent().await["status"]["conditions"]
            .as_array()
            .is_some_and(|all| all.iter().all(|condition| condition["type"] != "Synced"))
    })
    .await;
    assert_eq!(site.server_file(AGENT_FILE), manifest.render(&site.namespace));
    assert_eq!(site.decisions(), [""; 0]);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn commands_control_the_rollout_of_an_edit() {
    let manifest = manifest(&["50", "forever", "50", "forever", "100"]);
    let site = Site::running(&manifest).await;
    let edited = manifest.version("2.0.0");
    site.push(&edited, "use 2.0.0");
    site.until_step(1).await;
    command(&site, "resume").await;
    site.until_step(3).await;
    let said = command(&site, "abort").await;
    assert!(
        said.contains("all traffic returns to the stable version (desired weight of pack 2.0.0 now: 50%)"),
        "{said}"
    );
    site.until_stable("1.0.0", 2).await;
    assert_eq!(site.server_file(AGENT_FILE), manifest.render(&site.namespace));

    let said = command(&site, "retry").await;
    assert!(said.contains("a new rollout of pack 2.0.0 starts at step 1 of 5: setWeight 50"), "{said}");
    site.until_step(1).await;
    let said = command(&site, "promote").await;
    assert!(said.contains("pack 2.0.0 gets all traffic instead of 50%"), "{said}");
    site.until_stable("2.0.0", 2).await;
    // People made all commits.
    assert_eq!(site.decisions(), [""; 0]);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn commands_control_the_rollout_of_an_image() {
    let manifest = manifest(&["50", "forever", "100"]);
    let site = Site::running(&manifest).await;
    let with_image = |on_edit: &str, tag: &str| {
        let text = manifest.render(&site.namespace).replace("on-edit: rollout", &format!("on-edit: {on_edit}"));
        format!("{text}  framework:\n    type: custom\n    image: bot:{tag} # renovate\n")
    };
    let kubeconfig = site.plane.kubeconfig(User::Admin).display().to_string();
    let show = |command: &str| {
        let output = serin_in(
            site.clone.directory(),
            &[command, "--kubeconfig", &kubeconfig, "--allow-namespace", &site.namespace],
        );
        output.stdout + &output.stderr
    };
    let until_image = async |image: &str| {
        let has_it = |pod: &serde_json::Value| pod["spec"]["containers"][1]["image"] == image;
        site.until("all pods have the image", || async { site.list("pods").await.iter().all(has_it) }).await;
        site.until_stable("1.0.0", 2).await;
    };
    site.clone.write(AGENT_FILE, &with_image("rollout", "1.3"));
    for said in [show("diff"), show("preview")] {
        assert!(said.contains("skips the steps") && said.contains("image bot:1.3 (was the default)"), "{said}");
    }
    site.push_file(AGENT_FILE, &with_image("rollout", "1.3"), "an image of our own");
    until_image("bot:1.3").await;

    site.clone.write(AGENT_FILE, &with_image("rollout-all", "1.4"));
    let said = show("diff");
    assert!(
        said.contains("+    image: bot:1.4") && said.contains("starts a rollout of image bot:1.4 (was 1.3)"),
        "{said}"
    );
    site.push_file(AGENT_FILE, &with_image("rollout-all", "1.4"), "new code");
    site.until_resumable().await;
    assert_eq!(site.rollout().await["candidateVersion"], "1.0.0 (bot:1.4)");
    assert!(show("diff").contains("no differences"));
    site.clone.write(AGENT_FILE, &with_image("rollout-all", "1.5"));
    let said = show("preview");
    assert!(said.contains("rolling back") && said.contains("bot:1.5"), "{said}");
    site.clone.write(AGENT_FILE, &with_image("rollout-all", "1.4"));

    // The shallow clone of `--repo` lacks the commit with the last good image.
    let repository = site.clone.git(&["remote", "get-url", "origin"]);
    let arguments =
        ["abort", AGENT, "-n", &site.namespace, "--kubeconfig", &kubeconfig, "--yes", "--repo", repository.trim()];
    let aborted = serin_in(&serin_test_support::process::scratch("elsewhere"), &arguments);
    assert_eq!(aborted.code, 0, "{}", aborted.stderr);
    site.announce();
    until_image("bot:1.3").await;
    assert_eq!(site.server_file(AGENT_FILE), with_image("rollout-all", "1.3"));

    let said = command(&site, "retry").await;
    assert!(said.contains("a new rollout of image bot:1.4 (was 1.3) starts"), "{said}");
    site.until_resumable().await;
    command(&site, "promote").await;
    until_image("bot:1.4").await;
    assert_eq!(site.decisions(), [""; 0]);
}

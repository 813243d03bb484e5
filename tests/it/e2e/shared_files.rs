//! Both forms of `serin wait` for commits that change no file in `revertPaths`.

use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use serin_io::clock::{Clock as _, SystemClock};

use super::follow::add_app;
use crate::cli::program::serin_in;
use serin_test_support::control_plane::User;
use serin_test_support::foreign_crds;
use serin_test_support::manifests::app;
use serin_test_support::site::{AGENT, Site};
use serin_test_support::until;

const SHARED: &str = "shared/values.yaml";

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_wait_ends_only_after_argo_cd_and_serin_have_the_commit() {
    let site = Site::alone().await;
    let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Admin).display());
    let serin = |arguments: &[&str], code: i32, words: &str| {
        let output = serin_in(site.clone.directory(), arguments);
        let text = output.stdout + &output.stderr;
        assert!(output.code == code && text.contains(words), "{arguments:?}: {}: {text}", output.code);
    };
    let in_cluster = |commit: &str, timeout: &str, code, words: &str| {
        let place = [AGENT, "-n", &site.namespace, "--in-cluster", &kubeconfig];
        serin(&[&["wait", "--commit", commit, "--timeout", timeout][..], &place].concat(), code, words);
    };
    let both = |commit: &str, timeout: &str, code, words: &str| {
        serin(&["wait", "--commit", commit, "--timeout", timeout], code, words);
        in_cluster(commit, timeout, code, words);
    };
    let steer = |command: &str| {
        serin(&[command, AGENT, "-n", &site.namespace, "--yes", &kubeconfig], 0, "");
        site.announce();
    };
    let applications = format!("/apis/argoproj.io/v1alpha1/namespaces/{}/applications", site.namespace);
    let source = json!({"targetRevision": "main"});
    let report = async |status: Value| {
        let patch = Patch::Merge(json!({"status": status}));
        let request = kube::core::Request::new(&applications).patch("bot", &PatchParams::default(), &patch).unwrap();
        site.plane.client(User::Admin).await.request::<Value>(request).await.unwrap();
    };
    let sync = async |tag: &str| {
        let [(_, mut deployment), ..] = app(&site.namespace, AGENT, tag);
        let tracking = format!("{0}_bot:apps/Deployment:{0}/{AGENT}", site.namespace);
        deployment["metadata"]["annotations"] = json!({"argocd.argoproj.io/tracking-id": tracking});
        let status = json!({
            "sync": {"status": "Synced", "revision": site.tip(), "comparedTo": {"source": source}},
            "operationState": {"phase": "Succeeded", "syncResult": {"revision": site.tip()}},
            "conditions": null,
        });
        report(status).await;
        site.edit("deployments", AGENT, &deployment).await;
    };
    site.plane.install_crd(&foreign_crds::application()).await;
    let spec = json!({"source": source, "syncPolicy": {"automated": {}}});
    let application =
        json!({"apiVersion": "argoproj.io/v1alpha1", "kind": "Application", "metadata": {"name": "bot"}, "spec": spec});
    site.plane.create(&applications, &application).await;
    site.clone.write(SHARED, "tag: 1.0.0\n");
    add_app(&site).await;
    sync("1.0.0").await;
    site.start_with_flags(&[&format!("--repo={}", site.repo()), "--path=serin", "--revert-path=app"]).await;
    serin(&["wait", "--timeout=3m"], 0, "is live");

    let docs = site.push_file("README.md", "text", "write a manual");
    both(&docs, "1m", 0, "");

    let bad = site.push_file(SHARED, "tag: 2.0.0\n", "a bad release");
    both(&bad, "2s", 6, "waiting for");
    sync("2.0.0").await;
    site.until_step(1).await;
    steer("abort");
    both(&bad, "3m", 1, "serin abort");

    site.clone.pull();
    let undone = site.push_file(SHARED, "tag: 1.0.0\n", "undo the bad release");
    both(&undone, "2s", 6, "waiting for");
    sync("1.0.0").await;
    both(&undone, "3m", 0, "live: stable runs image bot:1.0.0");

    let fix = site.push_file(SHARED, "tag: 3.0.0\n", "the fix");
    both(&fix, "2s", 6, "waiting for");
    sync("3.0.0").await;
    site.until_step(1).await;
    steer("promote");
    both(&fix, "3m", 0, "bot:3.0.0");
    both(&bad, "3m", 1, "serin abort");

    site.clone.pull();
    let broken = site.push_file(SHARED, "tag: [\n", "a file that does not parse");
    let error = json!({"type": "ComparisonError", "message": "yaml", "lastTransitionTime": SystemClock.now()});
    report(json!({"sync": {"status": "Unknown"}, "conditions": [error]})).await;
    both(&broken, "2s", 6, "waiting for");
    serin(&["status", AGENT, "-n", &site.namespace, &kubeconfig], 0, "has not finished deploying (ComparisonError)");
    let error = json!({"type": "SyncError", "message": "invalid", "lastTransitionTime": SystemClock.now()});
    report(json!({"sync": {"status": "OutOfSync"}, "conditions": [error]})).await;
    both(&broken, "3m", 1, "has failed to deploy commit");
    serin(&["status", AGENT, "-n", &site.namespace, &kubeconfig], 0, "has failed to deploy (SyncError)");

    // Serin does not learn of this push until it is announced.
    site.clone.pull();
    let manifest = site.clone.read("serin/agent.yaml").replace("[app]", "[app, other]");
    site.clone.push_file("serin/agent.yaml", &manifest, "a refused manifest");
    sync("3.0.0").await;
    in_cluster("HEAD", "3s", 6, "waiting for Serin to fetch");
    site.announce();
    both("HEAD", "3m", 1, "is not allowed for this source");

    // The wait begins while Serin still refuses the manifest that the commit repairs.
    site.clone.push_file("serin/agent.yaml", &manifest.replace("[app, other]", "[app], x: 1"), "an invalid manifest");
    site.announce();
    serin(&["wait", "--timeout=3m"], 1, "not applied");
    site.clone.write(SHARED, "tag: 4.0.0\n");
    site.clone.push_file("serin/agent.yaml", &manifest.replace("[app, other]", "[app]"), "repair it, and release");
    let directory = site.clone.directory().to_owned();
    let wait = tokio::task::spawn_blocking(move || serin_in(&directory, &["wait", "--timeout=20s"]));
    site.announce();
    let output = wait.await.unwrap();
    assert!(output.code == 6 && output.stdout.contains("waiting for Application"), "{}", output.stdout);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_pipeline_that_names_its_commit_gets_the_verdict_right_after_its_upgrade() {
    let site = Site::empty().await;
    let upgrade = async |tag: &str| {
        let [(_, mut deployment), ..] = app(&site.namespace, AGENT, tag);
        deployment["metadata"]["annotations"] = json!({"serin.dev/revision": site.tip()});
        site.edit("deployments", AGENT, &deployment).await;
    };
    let wait = |timeout: &str| serin_in(site.clone.directory(), &["wait", "--timeout", timeout]);
    add_app(&site).await;
    upgrade("1.0.0").await;
    site.start_with_flags(&[&format!("--repo={}", site.repo()), "--path=serin", "--revert-path=app"]).await;
    assert_eq!(wait("3m").code, 0);

    site.push_file(".serin-values.yaml", "replicas: 1\n", "change Serin's own values");
    let of_values = wait("3m");
    assert!(of_values.code == 0, "{}", of_values.stdout);

    site.push_file(SHARED, "tag: 2.0.0\n", "a release");
    let undeployed = wait("3m");
    assert!(undeployed.code == 7 && undeployed.stdout.contains("has not reported the commit"), "{}", undeployed.stdout);
    upgrade("2.0.0").await;
    let paused = wait("15s");
    assert_eq!(paused.code, 6, "{}{}", paused.stdout, paused.stderr);

    site.push_file("app/values.yaml", "tag: 3.0.0\n", "a release without the annotation");
    let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Admin).display());
    let arguments =
        ["wait", AGENT, "-n", &site.namespace, "--in-cluster", "--commit=HEAD", "--timeout=1s", &kubeconfig];
    until("the wait names the annotation", || async {
        let stale = serin_in(site.clone.directory(), &arguments);
        stale.code == 6 && stale.stdout.contains("update the annotation")
    })
    .await;
    // Without `--commit`, the live release must not stand in for the commit of the clone.
    let of_clone = serin_in(site.clone.directory(), &[&arguments[..5], &arguments[6..]].concat());
    assert!(of_clone.stderr.contains("of this clone is not deployed yet"), "{}", of_clone.stderr);

    // The new pods identify the commit, so the annotation is not what the command waits for.
    let [(_, deployment), ..] = app(&site.namespace, AGENT, "3.0.0");
    site.edit("deployments", AGENT, &deployment).await;
    until("the note has ended", || async {
        let output = serin_in(site.clone.directory(), &arguments);
        output.code == 6 && !output.stdout.contains("update the annotation")
    })
    .await;
}

//! Content that is edited in place, on a real API server with real git: what the commands and the
//! page say about it, and what they commit.

use super::commands::command;
use super::wait::wait;
use crate::cli::program::serin_in;
use crate::ui::until_page;
use serin_test_support::control_plane::{ControlPlane, User};
use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::{Manifest, config_map, pack};
use serin_test_support::site::{AGENT, AGENT_FILE, CANDIDATE, Site};

const FILES: [&str; 3] = ["pack.yaml", "model.yaml", "settings.yaml"];

/// The texts of the [`FILES`].
fn content(namespace: &str, tone: &str, model: &str, level: &str) -> [String; 3] {
    let provider = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: Provider\nmetadata: {{name: small, namespace: {namespace}}}\n\
         spec:\n  type: mock\n  model: {model} # the cheap one\n"
    );
    [pack(namespace, "1.0.0").replace("brief", tone), provider, config_map(namespace, "settings", level)]
}

fn write(site: &Site, texts: &[String; 3]) {
    FILES.iter().zip(texts).for_each(|(path, text)| site.clone.write(path, text));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn an_edit_of_content_is_shown_aborted_tried_again_and_rolled_back() {
    let plane = ControlPlane::start_private();
    for (_, crd) in serin_api::crds::optional() {
        plane.install_crd(&serde_saphyr::from_str(crd).unwrap()).await;
    }
    let site = Site::owning(plane).await;
    let namespace = &site.namespace;
    let manifest = Manifest { replicas: 2, progress_deadline: "15s", ..Manifest::new(&["50", "forever"]) };
    let references = "  providers: [{ name: default, providerRef: { name: small } }]\n  \
                      podOverrides: { extraEnvFrom: [{ configMapRef: { name: settings } }] }\n  rollout:\n    preset: safe\n";
    let (old, new) = (content(namespace, "brief", "small-1", "low"), content(namespace, "kind", "small-2", "hush"));
    write(&site, &old);
    site.clone.push_file(AGENT_FILE, &manifest.render(namespace).replace("  rollout:\n", references), "an agent");
    let port = site.start_with_page().await;
    site.until_stable("1.0.0", 2).await;
    site.until("the first commit is live", || async { wait(&site, "HEAD", &[]).await.code == 0 }).await;

    write(&site, &new);
    let title = "pack.json edited with model small-2 (was small-1) and ConfigMap settings edited";
    let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Admin).display());
    let allowed = format!("--allow-namespace={namespace}");
    for arguments in [&["preview"][..], &["diff", ".", &kubeconfig, &allowed]] {
        let output = serin_in(site.clone.directory(), arguments);
        let said = output.stdout + &output.stderr;
        let note = format!("ConfigMap {namespace}/settings is rolled out to 1 agent: {namespace}/{AGENT}");
        assert!(said.contains(title) && said.contains(&note), "{said}");
    }
    site.clone.commit("edit all content");
    site.clone.push();
    site.announce();
    site.until_resumable().await;
    let page = until_page(port, &format!("/agents/{namespace}/{AGENT}"), "Be <del>brief.</del><ins>kind.</ins>").await;
    assert!(page.contains("small-2") && !page.contains("hush"), "{page}");
    let status = serin_in(site.clone.directory(), &["status", AGENT, "-n", namespace, &kubeconfig]).stdout;
    assert!(status.contains(title) && status.contains("safe (on-edit: rollout-all;"), "{status}");

    let in_git = || FILES.map(|path| site.server_file(path));
    command(&site, "abort").await;
    assert_eq!(in_git(), old);
    site.until_stable("1.0.0", 2).await;

    site.pods_are(CANDIDATE, Behaviour::BrokenRelease).await;
    command(&site, "retry").await;
    let retried = site.clone.head();
    assert_eq!(FILES.map(|path| site.clone.read(path)), new);
    let result = wait(&site, &retried, &[]).await;
    let rolled_back = format!("rolled back {} \"try pack.json edited with model small-2", &retried[..10]);
    assert!(result.code == 1 && result.stdout.contains(&rolled_back), "{}", result.stdout);
    site.until_decisions(1).await;
    assert_eq!(in_git(), old);

    // A failed model that stays in git is part of the next edit.
    site.install_hook("update", "test $1 != refs/heads/main || test \"$(git log -1 --format=%an $3)\" != Serin");
    site.clone.pull();
    let failed = site.push_file(FILES[1], &new[1], "try the model alone");
    assert_eq!(wait(&site, &failed, &[]).await.code, 1);
    site.clone.write(FILES[0], &new[0]);
    let preview = serin_in(site.clone.directory(), &["preview"]).stdout;
    assert!(preview.contains("pack.json edited with model small-2 (was small-1)"), "{preview}");
}

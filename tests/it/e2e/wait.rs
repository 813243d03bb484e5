//! How people learn a result: `serin wait`, and notifications.

use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

use axum::http::{HeaderMap, StatusCode, Uri};
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::cli::program::{Output, in_clone, serin_in};
use serin_test_support::http_server::HttpServer;
use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::{Manifest, config_map, pack};
use serin_test_support::site::{AGENT, AGENT_FILE, CANDIDATE, Site};

fn start_wait(site: &Site, commit: &str, flags: &'static [&'static str]) -> JoinHandle<Output> {
    let (directory, commit) = (site.clone.directory().to_owned(), commit.to_owned());
    let timeout: &[&str] = if flags.contains(&"--timeout") { &[] } else { &["--timeout", "3m"] };
    tokio::task::spawn_blocking(move || {
        serin_in(&directory, &[&["wait", "--commit", &commit], flags, timeout].concat())
    })
}

pub(super) async fn wait(site: &Site, commit: &str, flags: &'static [&'static str]) -> Output {
    start_wait(site, commit, flags).await.unwrap()
}

async fn running(manifest: &Manifest) -> Site {
    let site = Site::running(manifest).await;
    site.until("the first commit is live", || async { wait(&site, "HEAD", &[]).await.code == 0 }).await;
    site
}

#[track_caller]
fn assert_result(Output { code, stdout, stderr }: &Output, expected: i32, words: &str) {
    assert!(*code == expected && stdout.contains(words), "{code}\n{stdout}\n{stderr}");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn with_a_timeout_it_waits_for_the_first_push_of_serin() {
    let site = Site::empty().await;
    site.clone.write("pack.yaml", &pack(&site.namespace, "1.0.0"));
    site.clone.push_file(AGENT_FILE, &Manifest::new(&["100"]).render(&site.namespace), "an agent");
    let at_once = serin_in(site.clone.directory(), &["wait"]);
    assert!(at_once.code == 3 && at_once.stderr.contains("--timeout"), "{}", at_once.stderr);
    const WAITING: &str = "waiting for the first status of Serin";
    let in_vain = wait(&site, "HEAD", &["--timeout", "1s"]).await;
    assert!(in_vain.code == 3 && in_vain.stderr.contains(WAITING), "{}", in_vain.stderr);

    let log = site.directory.join("wait.log");
    let file = std::fs::File::create(&log).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
    let command = in_clone(command.args(["wait", "--timeout=3m"]), site.clone.directory()).stdin(Stdio::null());
    let mut waiting = command.stdout(file.try_clone().unwrap()).stderr(file).spawn().unwrap();
    let says = async |words: &str| std::fs::read_to_string(&log).unwrap().contains(words);
    site.until("it waits", || says(WAITING)).await;
    site.start().await;
    site.until("the result is shown", || says("is live")).await;
    assert!(waiting.wait().unwrap().success());
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_result_is_that_of_the_commit_and_not_of_an_earlier_or_later_one() {
    let manifest = Manifest { replicas: 2, progress_deadline: "15s", ..Manifest::new(&["50"]) };
    let site = running(&manifest).await;

    // A push replaces a running rollout.
    let paused = Manifest { steps: Manifest::new(&["50", "forever"]).steps, ..manifest.clone() };
    let replaced = site.push(&paused.candidate("3.0.0"), "try 3.0.0");
    site.until_step(1).await;
    assert_result(&wait(&site, &replaced, &["--timeout", "1s"]).await, 6, "the timeout is over");
    let good = site.push(&manifest.candidate("2.0.0"), "try 2.0.0");

    // That rollout ends after the next push, which returns to the previous version.
    site.until_decisions(1).await;
    site.clone.pull();
    let bad =
        site.push(&Manifest { steps: paused.steps.clone(), ..manifest.version("2.0.0").candidate("1.0.0") }, "go back");
    let waiting = start_wait(&site, &bad, &[AGENT, "--from-git"]);
    site.until_resumable().await;
    site.pods_are(CANDIDATE, Behaviour::Crash).await;
    assert_result(&waiting.await.unwrap(), 1, "rolled back pack 1.0.0");

    assert_result(&wait(&site, &good, &[]).await, 0, "promoted pack 2.0.0");
    assert_result(&wait(&site, &replaced, &[]).await, 5, "replaced by a newer commit");
    assert_result(&wait(&site, &bad, &[]).await, 1, "rolled back pack 1.0.0");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn commits_without_a_rollout_have_a_result_and_a_lost_login_is_none() {
    let manifest = Manifest { replicas: 2, ..Manifest::new(&["50", "forever"]) };
    let site = running(&manifest).await;
    let map = config_map(&site.namespace, "map", "a");
    let misspelled = manifest.render(&site.namespace).replace("replicas:", "replikas:");
    for (path, text, code, words) in [
        ("README.md", "text", 0, "changes no manifests"),
        ("map.yaml", &map, 0, "applied"),
        ("agents/assistant.yaml", &misspelled, 1, "not applied"),
        ("agents/assistant.yaml", &Manifest { replicas: 3, ..manifest.clone() }.render(&site.namespace), 0, "is live"),
    ] {
        let commit = site.push_file(path, text, "a change");
        assert_result(&wait(&site, &commit, &[]).await, code, words);
    }

    let hook = "{apiVersion: batch/v1, kind: Job, metadata: {name: wipe, annotations: {helm.sh/hook: post-delete}}}";
    let output = wait(&site, &site.push_file("hook.yaml", hook, "a hook"), &[]).await;
    assert!(output.code == 0 && output.stderr.contains("wipe has changed, but it is skipped"), "{}", output.stderr);

    // After a pull, the first parent of the merge is the clone's own commit.
    site.push_file("README.md", "a note", "a note");
    site.clone.git(&["reset", "--quiet", "--hard", "HEAD^"]);
    site.clone.write("map.yaml", &config_map(&site.namespace, "map", "b"));
    site.clone.commit("an edit");
    site.clone.git(&["pull", "--quiet", "--no-rebase", "--no-edit"]);
    site.clone.push();
    site.announce();
    assert_result(&wait(&site, "HEAD", &[]).await, 0, "map: applied");

    // The last commit of this push changes no manifests.
    site.clone.write("agents/assistant.yaml", &manifest.candidate("2.0.0").render(&site.namespace));
    site.clone.commit("try 2.0.0");
    site.push_file("README.md", "more text", "describe it");
    let log = site.directory.join("wait.log");
    let file = std::fs::File::create(&log).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
    let command =
        in_clone(command.args(["wait", "--since=HEAD~2", "--timeout=3m"]), site.clone.directory()).stdin(Stdio::null());
    let mut waiting = command.stdout(file.try_clone().unwrap()).stderr(file).spawn().unwrap();
    let says = async |words: &str| std::fs::read_to_string(&log).unwrap().contains(words);
    site.until("the pause is shown", || says("pause until resumed")).await;
    let url = site.clone.git(&["remote", "get-url", "origin"]);
    site.clone.git(&["remote", "set-url", "origin", "no-such-repository"]);
    site.until("the outage is shown", || says("trying again")).await;
    site.clone.git(&["remote", "set-url", "origin", &url]);
    site.push(&manifest.candidate("2.0.0").resume(&site.until_resumable().await), "resume");
    site.until("the result is shown", || says("is live")).await;
    assert!(waiting.wait().unwrap().success() && says("promoted pack 2.0.0").await);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_signed_outcome_arrives_after_a_crash_and_the_log_has_no_url() {
    let (site, manifest) = (Site::running(&Manifest::new(&["100"])).await, Manifest::new(&["100"]));
    let received = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&received);
    let receive = move |uri: Uri, headers: HeaderMap, body: String| {
        shared.lock().unwrap().push((headers["x-signature"].to_str().unwrap().to_owned(), body));
        std::future::ready(if uri.path() == "/hush-up" { StatusCode::OK } else { StatusCode::BAD_GATEWAY })
    };
    let server = HttpServer::start(0, None, axum::Router::new().fallback(receive));
    std::fs::write(site.directory.join("key"), "a key").unwrap();
    let start = async |path: &str| {
        site.kill();
        std::fs::write(site.directory.join("url"), format!("http://127.0.0.1:{}/{path}", server.port)).unwrap();
        let settings = json!({
            "kubernetes": {"namespaces": [site.namespace]},
            "sources": [{"name": "default", "repo": site.repo(), "defaultNamespace": site.namespace}],
            "notifications": [{"name": "bus", "type": "webhook", "urlFile": "url", "secretFile": "key", "events": ["promoted"]}],
        });
        site.start_with_settings(&settings.to_string()).await;
    };
    start("hush-down").await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_decided("2.0.0").await;
    site.until("an attempt", || async { site.log().contains("bus: HTTP status 502") }).await;
    start("hush-up").await;
    let is_told = || async { site.get("agentrollouts", AGENT).await.unwrap()["status"]["untold"].is_null() };
    site.until("the outcome is delivered", is_told).await;
    let received = received.lock().unwrap();
    let event = |body: &str| serde_json::from_str::<Value>(body).unwrap();
    assert!(received.len() > 1 && !site.log().contains("hush-"));
    for (signature, body) in received.iter() {
        let digest = Hmac::<sha2::Sha256>::new_from_slice(b"a key").unwrap().chain_update(body).finalize().into_bytes();
        let hex: Vec<String> = digest.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(*signature, format!("sha256={}", hex.concat()));
        assert_eq!(event(body)["type"], "dev.serin.rollout.promoted");
        assert_eq!(event(body)["id"], event(&received[0].1)["id"]);
    }
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn promote_waits_until_serin_has_fetched_the_push() {
    let manifest = Manifest { rolls_out_edits: true, ..Manifest::new(&["50", "forever"]) };
    let site = running(&manifest).await;
    site.clone.push_file(AGENT_FILE, &manifest.version("2.0.0").render(&site.namespace), "a hotfix");
    let (log, mut command) = (site.directory.join("promote.log"), Command::new(env!("CARGO_BIN_EXE_serin")));
    in_clone(command.args(["promote", AGENT, "--yes"]), site.clone.directory()).stdout(Stdio::null());
    let mut promoting = command.stderr(std::fs::File::create(&log).unwrap()).spawn().unwrap();
    for words in ["waiting for Serin to start the rollout", "pushed "] {
        site.until(words, || async { std::fs::read_to_string(&log).unwrap().contains(words) }).await;
        site.announce();
    }
    assert!(promoting.wait().unwrap().success());
    assert_result(&wait(&site, "HEAD", &[]).await, 0, "promoted pack 2.0.0");
}

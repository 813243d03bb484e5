//! The daemon is killed at every write of a rollout, before the write or before its answer.
//!
//! A proxy holds the writes to the API server, and hooks of the git server hold the push of the
//! decision. Events are recorded after the state, so a kill can lose an event, but never repeat
//! one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use serde_json::Value;

use crate::e2e::promotion::assert_never_fewer;
use serin_test_support::api_proxy::{ApiProxy, ProxyAction};
use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::Manifest;
use serin_test_support::site::{AGENT, AGENT_FILE, CANDIDATE, Site};

/// Holds the first push to `main` until the file `killed` exists, and then rejects it.
const HOLD_PUSH: &str = "case $1 in refs/heads/main) ;; *) exit 0;; esac\n\
    test -e killed && exit 0\n\
    touch held\n\
    while ! test -e killed; do sleep 0.02; done\n\
    exit 1";

/// What happens to the next write.
const BEFORE: u8 = 0;
const AFTER: u8 = 1;
/// A write is held. All others are held too.
const HELD: u8 = 2;

/// Runs a rollout that ends with one decision, and kills the daemon at each write. Returns how
/// often.
async fn kill_at_every_write(
    site: &Site,
    proxy: &ApiProxy,
    manifest: &Manifest,
    is_over: impl AsyncFn() -> bool,
) -> usize {
    let next = Arc::new(AtomicU8::new(BEFORE));
    let turn = Arc::clone(&next);
    proxy.set_rule(move |call| {
        if !call.is_effect() {
            return ProxyAction::Pass;
        }
        match turn.swap(HELD, Ordering::SeqCst) {
            BEFORE => ProxyAction::HoldBefore,
            AFTER => ProxyAction::HoldAfter,
            // The daemon is about to be killed.
            _ => ProxyAction::HoldBefore,
        }
    });
    site.clone.push_file(AGENT_FILE, &manifest.candidate("2.0.0").render(&site.namespace), "try 2.0.0");
    site.install_hook("update", HOLD_PUSH);
    site.hold_answers();
    site.announce();
    let (mut kills, mut coming, mut push) = (0, AFTER, 0);
    loop {
        let is_held = site
            .eventually("a write, or the end", || async {
                if next.load(Ordering::SeqCst) == HELD {
                    return Some(true);
                }
                let is_push_held =
                    (push == 0 && site.has_server_file("held")) || (push == 1 && !site.decisions().is_empty());
                if is_push_held {
                    return Some(true);
                }
                is_over().await.then_some(false)
            })
            .await;
        if !is_held {
            break;
        }
        if next.load(Ordering::SeqCst) == HELD {
            // A write that is held after it was made needs a moment.
            let held = proxy.held();
            site.until("the write is held", || async { proxy.held() >= held.max(kills + 1 - push) }).await;
        }
        site.kill();
        kills += 1;
        if push == 0 && site.has_server_file("held") {
            site.write_server_file("killed");
            push = 1;
        } else if push == 1 && !site.decisions().is_empty() {
            site.release_answers();
            push = 2;
        }
        if next.load(Ordering::SeqCst) == HELD {
            next.store(coming, Ordering::SeqCst);
            coming = if coming == BEFORE { AFTER } else { BEFORE };
        }
        site.start().await;
    }
    proxy.pass();
    assert_eq!(push, 2, "the push was held before and after");
    kills
}

/// The number of requests with this method, path and status code.
fn count(proxy: &ApiProxy, method: &str, ending: &str, code: u16) -> usize {
    let effects = proxy.effects();
    let is_meant = |path: &str| path.split('?').next().is_some_and(|path| path.ends_with(ending));
    effects.iter().filter(|(call, answer)| call.method == method && is_meant(&call.path) && *answer == code).count()
}

/// All states of the agent's rollouts, in order.
fn states(site: &Site) -> Vec<Value> {
    let is_status = |event: &serin_test_support::control_plane::AuditEvent| {
        event.resource() == "agentrollouts/status" && event.name() == AGENT && event.code() == 200
    };
    let requests = site.requests();
    requests.iter().filter(|event| is_status(event)).filter_map(|event| event.body().cloned()).collect()
}

#[track_caller]
fn assert_nothing_twice(site: &Site, proxy: &ApiProxy, events: &[Value]) {
    let path = format!("/deployments/{CANDIDATE}");
    assert_eq!(count(proxy, "PATCH", &path, 201), 1, "the candidate's Deployment is created once");
    assert_eq!(count(proxy, "DELETE", &path, 200), 1, "and deleted once");
    let states = states(site);
    let steps: Vec<u64> = states.iter().filter_map(|state| state["status"]["active"]["stepsDone"].as_u64()).collect();
    assert!(steps.is_sorted(), "a step is repeated: {steps:?}");
    let mut told: Vec<(&str, &str)> = events
        .iter()
        .filter(|event| event["reportingController"] == "serin.dev/serin")
        .map(|event| (event["reason"].as_str().unwrap_or_default(), event["note"].as_str().unwrap_or_default()))
        .collect();
    let all = told.len();
    told.sort_unstable();
    told.dedup();
    assert_eq!(told.len(), all, "an event is repeated: {told:#?}");
    assert_eq!(site.decisions().len(), 1, "{:?}", site.decisions());
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_kill_at_every_write_of_a_promotion_repeats_nothing() {
    let manifest = Manifest { replicas: 2, ..Manifest::new(&["50", "100"]) };
    let site = Site::running(&manifest).await;
    let proxy = ApiProxy::before(site.plane);
    site.kill();
    site.go_through(&proxy.url());
    site.start().await;
    let pods = site.watch_pods().await;
    let started = tokio::time::Instant::now();
    let is_over = async || {
        let agent = site.agent().await;
        agent["status"]["activeVersion"] == "2.0.0"
            && agent["status"]["rollout"]["active"] != true
            && site.replicas(CANDIDATE).await.is_none()
            && site.replicas(AGENT).await == Some((2, 2))
            && agent["status"]["replicas"]["available"] == 2
    };
    let kills = kill_at_every_write(&site, &proxy, &manifest, is_over).await;
    println!("{kills} kills in {:?}", started.elapsed());
    site.until_stable("2.0.0", 2).await;
    let promoted = Manifest { version: "2.0.0".into(), ..manifest };
    assert_eq!(site.server_file(AGENT_FILE), promoted.render(&site.namespace));
    assert_nothing_twice(&site, &proxy, &site.list("events").await);
    assert_eq!(site.count_rollouts().await, 1);
    assert!(kills >= 12, "{kills}");
    assert_never_fewer(&pods.samples(), 2);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_kill_at_every_write_of_a_rollback_repeats_nothing() {
    // The daemon starts four times before it has created the candidate, also on a busy machine.
    let manifest = Manifest { replicas: 2, progress_deadline: "60s", ..Manifest::new(&["50", "100"]) };
    let site = Site::running(&manifest).await;
    let proxy = ApiProxy::before(site.plane);
    site.kill();
    site.go_through(&proxy.url());
    site.start().await;
    let pods = site.watch_pods().await;
    site.pods_are("assistant-canary-", Behaviour::Crash).await;
    let started = tokio::time::Instant::now();
    let is_over = async || {
        let agent = site.agent().await;
        !site.decisions().is_empty()
            && agent["spec"]["rollout"]["candidate"].is_null()
            && agent["status"]["rollout"]["active"] != true
            && site.replicas(CANDIDATE).await.is_none()
            && site.replicas(AGENT).await == Some((2, 2))
    };
    let kills = kill_at_every_write(&site, &proxy, &manifest, is_over).await;
    println!("{kills} kills in {:?}", started.elapsed());
    site.until_stable("1.0.0", 2).await;
    let file = site.server_file(AGENT_FILE);
    let file = file.replace("    omnia.altairalabs.ai/last-rolled-back-version: 2.0.0\n", "");
    assert_eq!(file, manifest.render(&site.namespace));
    assert_nothing_twice(&site, &proxy, &site.list("events").await);
    assert_eq!(site.count_rollouts().await, 1);
    assert!(kills >= 10, "{kills}");
    assert_never_fewer(&pods.samples(), 2);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_promotion_that_is_reverted_while_the_daemon_is_down_is_not_repeated() {
    let manifest = Manifest { replicas: 1, ..Manifest::new(&["100"]) };
    let site = Site::running(&manifest).await;
    site.clone.push_file(AGENT_FILE, &manifest.candidate("2.0.0").render(&site.namespace), "try 2.0.0");
    site.hold_answers();
    site.announce();
    let promotion = site.until_decisions(1).await;
    site.kill();
    site.release_answers();
    site.clone.pull();
    site.clone.revert(&promotion);
    site.clone.push();
    // Like a new pod, this daemon has a new mirror without the history.
    let _second = site.start_second();
    let decision = site.until_decisions(2).await;
    let subject = site.server_git(&["log", "-1", "--format=%s", &decision]);
    assert!(subject.starts_with("roll back "), "{subject}");
    site.until_stable("1.0.0", 1).await;
}

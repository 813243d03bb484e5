//! Two daemons in one cluster: one leads, and the other is on standby.

use std::sync::Arc;
use std::time::Duration;

use serin_base::object::{Kind, ObjectKey};
use serin_cluster::api_server::{ApiServer, ApiServerOptions, Connection};
use serin_controller::reconcile::leader::{Elector, HolderIdentity, LeadershipChange};
use serin_controller::telemetry::Metrics;
use serin_controller::web::Health;
use serin_io::clock::SystemClock;

use serin_test_support::control_plane::{ControlPlane, User};
use serin_test_support::manifests::Manifest;
use serin_test_support::process::scratch;
use serin_test_support::site::{AGENT, AGENT_FILE, Site};
use serin_test_support::until;

#[tokio::test]
#[ignore = "needs a control plane"]
async fn of_two_replicas_that_start_together_only_one_leads() {
    let plane = ControlPlane::shared();
    let namespace = plane.namespace().await;
    let connection = Connection::Kubeconfig { path: Some(plane.kubeconfig(User::Admin)), context: None };
    let connect = async || Arc::new(ApiServer::connect(&connection, ApiServerOptions::watching(vec![])).await.unwrap());
    let servers = [connect().await, connect().await];
    for round in 0..20 {
        let lease = ObjectKey::new(Kind::LEASE, &namespace, format!("serin-{round}"));
        let replicas = servers.clone().map(|server| {
            let (health, identity) = (Health::new(), HolderIdentity::stored_in(&scratch("identity")));
            let check = health.check("lease", "the first read");
            (health, Elector::new(server, lease.clone(), identity, Arc::new(SystemClock), Metrics::new(), check))
        });
        let [one, other] = replicas.map(async |(health, mut elector)| {
            tokio::select! {
                change = elector.next_change() => matches!(change, LeadershipChange::Elected(_)),
                () = until("it is a standby", || async { health.report().to_string().contains("is held by") }) => false,
            }
        });
        let (one, other) = tokio::join!(one, other);
        assert_ne!(one, other, "whether each leads, in round {round}");
    }
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_log_of_a_standby_names_the_leader_and_says_that_it_applies_nothing() {
    let site = Site::running(&Manifest::new(&["100"])).await;
    let second = site.start_second();
    site.until("the second daemon is ready", || async { second.is_ready() }).await;
    let lease = site.get("leases", "serin").await.unwrap();
    let (leader, _) = lease["spec"]["holderIdentity"].as_str().unwrap().rsplit_once('_').unwrap();
    let names_leader = |line: &str| line.contains("is a standby") && line.contains(&format!("leader=\"{leader}\""));
    site.until("it names the leader", || async { second.log().lines().any(names_leader) }).await;

    site.push_file("README.md", "text", "a commit");
    second.process.signal("HUP");
    const NOT_APPLIED: &str = "only the leader applies this commit";
    site.until("it leaves the commit to the leader", || async { second.log().contains(NOT_APPLIED) }).await;
    assert!(!site.log().contains(NOT_APPLIED));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_standby_daemon_takes_over_within_15_seconds_after_a_kill() {
    let manifest = Manifest::new(&["50", "forever", "100"]);
    let site = Site::running(&manifest).await;
    let second = site.start_second();
    site.until("the second daemon is ready", || async { second.is_ready() }).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let token = site.until_resumable().await;
    assert!(site.leads());
    assert!(!second.leads(), "{}", second.log());
    let holder = site.get("leases", "serin").await.unwrap()["spec"]["holderIdentity"].clone();
    assert!(second.log().contains(&format!("holder=\"{}\"", holder.as_str().unwrap())), "{}", second.log());
    let before = site.active_rollout().await;

    site.kill();
    let killed = tokio::time::Instant::now();
    site.until("the second daemon leads", || async { second.leads() }).await;
    let took = killed.elapsed();
    println!("takeover after kill -9: {took:?}");
    // The Lease expires 12 s after its last change.
    assert!(took > Duration::from_secs(5) && took < Duration::from_secs(15), "{took:?}");
    // It continues the rollout of the first daemon.
    site.clone.pull();
    site.clone.push_file(AGENT_FILE, &manifest.candidate("2.0.0").resume(&token).render(&site.namespace), "resume");
    second.process.signal("HUP");
    site.until_decided("2.0.0").await;
    assert_eq!(site.decisions(), [format!("promote {}/{AGENT} to pack 2.0.0 (was 1.0.0)", site.namespace)]);
    assert!(before["startedAt"].is_string());
    assert_eq!(site.count_rollouts().await, 1, "the same rollout");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_standby_daemon_takes_over_at_once_after_a_sigterm() {
    let manifest = Manifest::new(&["100"]);
    let site = Site::running(&manifest).await;
    let second = site.start_second();
    site.until("the second daemon is ready", || async { second.is_ready() }).await;
    let (code, took) = site.terminate().await;
    let ended = tokio::time::Instant::now();
    assert_eq!(code, Some(0));
    assert!(took < Duration::from_secs(5), "{took:?}");
    site.until("the second daemon leads", || async { second.leads() }).await;
    let took = ended.elapsed();
    println!("takeover after SIGTERM: {took:?}");
    assert!(took < Duration::from_secs(5), "{took:?}");
    let lease = site.get("leases", "serin").await.unwrap();
    assert_eq!(lease["spec"]["leaseTransitions"], 1, "{lease}");
    // The first daemon is on standby now.
    site.start().await;
    assert!(!site.leads());
    assert!(second.leads());
    site.clone.push_file(AGENT_FILE, &manifest.candidate("2.0.0").render(&site.namespace), "try 2.0.0");
    second.process.signal("HUP");
    site.until_decided("2.0.0").await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_restarted_daemon_keeps_its_lease() {
    let site = Site::running(&Manifest::new(&["100"])).await;
    site.kill();
    let started = tokio::time::Instant::now();
    site.start().await;
    site.until("it leads", || async { site.leads() }).await;
    println!("leads again after a kill -9 and a start: {:?}", started.elapsed());
    let lease = site.get("leases", "serin").await.unwrap();
    assert_eq!(lease["spec"]["leaseTransitions"], 0, "{lease}");
}

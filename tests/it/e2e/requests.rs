//! The requests of one rollout to the API server. Another operator makes 89 to 109 writes for the
//! same rollout.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Write as _;
use std::time::Duration;

use serin_test_support::control_plane::AuditEvent;
use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::Manifest;
use serin_test_support::site::Site;

/// The limit for a rollout of four steps, without Events.
const MAX_WRITES: usize = 28;

/// The limit for each kind of write.
const KINDS: [(&str, usize); 10] = [
    // Two syncs: the new candidate, and the promotion.
    ("patch agentruntimes assistant", 2),
    // Each step, and the phases AwaitingPromotion and Promoting.
    ("patch agentrollouts/status assistant", 7),
    // The status for people, which is deferred.
    ("patch agentruntimes/status assistant", 6),
    // Each weight, and the new version.
    ("patch deployments assistant", 4),
    // Each weight, and the pods that stable replaces.
    ("patch deployments assistant-canary", 5),
    ("delete deployments assistant-canary", 1),
    // Each step, RolloutPromoting and RolloutPromoted.
    ("create events", 6),
    // The providers of the candidate.
    ("patch configmaps assistant-canary-config", 1),
    ("delete configmaps assistant-canary-config", 1),
    // The state of all sources: each commit, and the first state.
    ("patch configmaps serin-sources", 3),
];

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_rollout_of_four_steps_makes_few_requests() {
    let manifest = Manifest::new(&["25", "1s", "50", "100"]);
    let site = Site::running(&manifest).await;
    site.pods_are("assistant-", Behaviour::ReadyAfter(Duration::from_millis(500))).await;
    site.until_stable("1.0.0", 4).await;
    let mark = site.plane.audit_mark();
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_decided("2.0.0").await;
    let mut table: BTreeMap<String, usize> = BTreeMap::new();
    let mut written: BTreeMap<String, usize> = BTreeMap::new();
    let requests: Vec<_> = site.requests_since(mark).into_iter().filter(|request| request.verb() != "watch").collect();
    for request in &requests {
        let name = if request.resource() == "events" { "" } else { request.name() };
        let what = format!("{} {} {name}", request.verb(), request.resource()).trim_end().to_owned();
        if request.is_write() {
            *written.entry(what.clone()).or_default() += 1;
        }
        *table.entry(what).or_default() += 1;
    }
    let mut text = table.iter().fold(String::new(), |mut text, (what, count)| {
        writeln!(text, "{count:3} {what}").expect("a string takes all");
        text
    });
    for request in requests.iter().filter(|request| request.resource() == "agentruntimes/status") {
        let status = &request.body().expect("a body")["status"];
        writeln!(
            text,
            "    status: {} {} {}",
            status["replicas"], status["rollout"]["currentStep"], status["rollout"]["message"]
        )
        .expect("a string takes all");
    }
    // On a busy machine, pods become ready late. Each of these updates of the status is allowed.
    let late = requests
        .iter()
        .filter(|request| request.resource() == "agentruntimes/status")
        .filter_map(|request| request.body()?["status"]["rollout"]["message"].as_str())
        .scan("", |before, message| {
            let is_again = message.split(": waiting").next() == before.split(": waiting").next();
            *before = message;
            Some(is_again)
        })
        .filter(|is_again| *is_again)
        .count();
    *written.entry("patch agentruntimes/status assistant".to_owned()).or_default() -= late;
    // The last step adds two pods. If a deferral ends between them, stable scales from 2 to 1 to 0.
    let scales_stable_to_one = |request: &AuditEvent| {
        request.resource() == "deployments"
            && request.name() == "assistant"
            && request.body().is_some_and(|body| body["spec"]["replicas"] == 1)
    };
    let late_scale_down = usize::from(requests.iter().any(scales_stable_to_one));
    *written.entry("patch deployments assistant".to_owned()).or_default() -= late_scale_down;
    let late = late + late_scale_down;
    let is_counted = |request: &&AuditEvent| request.is_write() && request.resource() != "events";
    let writes = requests.iter().filter(is_counted).count() - late;
    writeln!(std::io::stderr(), "{writes} writes and {late} about late pods, of {} requests:\n{text}", requests.len())
        .expect("stderr");
    assert!(writes <= MAX_WRITES, "{writes} writes:\n{text}");
    for (what, count) in &written {
        let most = KINDS.iter().find(|(known, _)| known == what).map_or(0, |(_, most)| *most);
        assert!(count <= &most, "{count} times {what}, and {most} are enough:\n{text}");
    }
}

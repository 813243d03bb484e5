//! Runs many rollouts at once on a real control plane, with pods that are ready at once.
//!
//! It measures the time from the push to the last promotion, and counts the writes. The floor is a
//! loop that sends the same writes, in order for each agent and 32 at a time. It waits for the pods
//! of each Deployment.
//!
//! `cargo bench --bench rollouts -- --agents=100 --pods=4`

#[expect(dead_code, reason = "each program uses a part of it")]
#[path = "common/agents.rs"]
mod agents;
#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
#[expect(dead_code, reason = "each program uses a part of it")]
#[path = "common/fleet.rs"]
mod fleet;
use std::collections::BTreeMap;
use std::time::Duration;

use common::{Goal, Table, now, option, repeat};
use fleet::Fleet;
use futures::StreamExt as _;
use serde_json::Value;
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::ClusterReader as _;
use serin_cluster::api_server::ApiServer;
use serin_test_support::control_plane::{AuditEvent, AuditMark, User};
use serin_test_support::manifests::Manifest;
use serin_test_support::site::Site;
use tokio::sync::Semaphore;

/// The number of concurrent requests of the floor.
const CONCURRENT_REQUESTS: usize = 32;

fn main() {
    let (agents, pods) = (option("agents", 100), option("pods", 4));
    let table = repeat(async |table| measure(agents, pods, table).await);
    table.print("the same writes by a bare loop, 32 at once, which waits for the pods of each");
}

async fn measure(agents: u64, pods: u64, table: &mut Table) {
    let manifest = Manifest { replicas: pods, ..Manifest::new(&["25", "50", "100"]) };
    let fleet = Fleet::running(agents, &manifest).await;
    let site = &fleet.site;
    agents::until_quiet(site).await;

    let mark = site.plane.audit_mark();
    fleet.push(&manifest.candidate("2.0.0"));
    let started = now();
    fleet.until_at_rest("2.0.0").await;
    let promoted = started.elapsed().as_secs_f64();
    let writes = writes(site, mark);

    site.kill();
    let (floor, refused) = floor(site, &writes).await;

    let title = format!("{agents} rollouts, push to all promoted");
    table.row(&title, promoted, Some(floor.as_secs_f64()), "s", Goal::Ratio(1.5));
    table.row("writes of each", writes.len() as f64 / agents as f64, None, "", Goal::AtMost(20.0));
    for (what, count) in by_kind(&writes) {
        table.row(&format!("  {what}"), count as f64 / agents as f64, None, "", Goal::None);
    }
    table.row("writes of the floor that were refused", refused as f64, None, "", Goal::None);
}

/// The writes of the daemon.
fn writes(site: &Site, mark: AuditMark) -> Vec<AuditEvent> {
    site.requests_since(mark).into_iter().filter(AuditEvent::is_write).collect()
}

/// The number of requests of each kind.
fn by_kind(requests: &[AuditEvent]) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for request in requests {
        *counts.entry(format!("{} {}", request.verb(), request.resource())).or_default() += 1;
    }
    counts
}

/// Sends the writes again. Returns the time, and the number of refused writes.
async fn floor(site: &Site, writes: &[AuditEvent]) -> (Duration, usize) {
    let client = site.plane.client(User::Serin).await;
    let cluster = agents::watching(site, &[], Kind::DEPLOYMENT).await;
    let mut of_agents: BTreeMap<String, Vec<hyper::Request<Vec<u8>>>> = BTreeMap::new();
    for write in writes {
        let about = write.body().and_then(|body| body.pointer("/regarding/name")).and_then(Value::as_str);
        let name = about.unwrap_or(write.name()).trim_end_matches("-canary").to_owned();
        of_agents.entry(name).or_default().push(request(write));
    }
    let slots = Semaphore::new(CONCURRENT_REQUESTS);
    let started = now();
    let agents = of_agents.into_values().map(|requests| {
        let (client, cluster, slots) = (&client, &cluster, &slots);
        async move {
            let mut refused = 0;
            for request in requests {
                let slot = slots.acquire().await.expect("it is never closed");
                let answer = client.request::<Value>(request).await;
                drop(slot);
                match answer {
                    Ok(written) if written["kind"] == "Deployment" => {
                        until_pods(cluster, &written).await;
                    }
                    Ok(_) => {}
                    Err(_) => refused += 1,
                }
            }
            refused
        }
    });
    let refused = futures::future::join_all(agents).await.into_iter().sum();
    (started.elapsed(), refused)
}

/// Waits until a Deployment has the desired pods, or is deleted.
async fn until_pods(cluster: &ApiServer, written: &Value) {
    let text = |field: &str| written["metadata"][field].as_str().unwrap_or_default().to_owned();
    let key = ObjectKey::new(Kind::DEPLOYMENT, text("namespace"), text("name"));
    let generation = written["metadata"]["generation"].as_i64();
    let mut changes = cluster.changes();
    loop {
        let Some(live) = cluster.get(&key).await.expect("a watch") else { return };
        let count = |field: &str| live.integer(&format!("/status/{field}")).unwrap_or(0);
        let wanted = live.integer("/spec/replicas").unwrap_or(1);
        let fields = ["replicas", "updatedReplicas", "availableReplicas"];
        if Some(count("observedGeneration")) >= generation && fields.iter().all(|field| count(field) == wanted) {
            return;
        }
        while changes.next().await.is_some_and(|changed| changed != key) {}
    }
}

/// The same write, without uid and resource version.
fn request(write: &AuditEvent) -> hyper::Request<Vec<u8>> {
    let mut body = write.body().cloned().unwrap_or_default();
    if let Some(metadata) = body["metadata"].as_object_mut() {
        metadata.retain(|field, _| !["uid", "resourceVersion"].contains(&field.as_str()));
    }
    let (method, content) = match write.verb() {
        "create" => ("POST", "application/json"),
        "delete" => ("DELETE", "application/json"),
        // Only an apply has a whole object.
        _ if body["kind"].is_string() => ("PATCH", "application/apply-patch+yaml"),
        _ => ("PATCH", "application/merge-patch+json"),
    };
    if write.verb() == "delete" {
        // The preconditions have the uid of a deleted object.
        body = serde_json::json!({"kind": "DeleteOptions", "apiVersion": "v1"});
    }
    let request = hyper::Request::builder().method(method).uri(write.uri()).header("content-type", content);
    request.body(body.to_string().into_bytes()).expect("a request")
}

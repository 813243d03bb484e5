//! Measures agents that follow a Deployment, beside agents with the same Deployment in git.
//!
//! Only the first agent has a pod, so that a small machine holds many. At the end, one more agent
//! gets a bad and a good release.
//!
//! `cargo bench --bench follow -- --agents=1000 --config-maps=10000 --check-release=1`

#[expect(dead_code, reason = "each program uses a part of it")]
#[path = "common/agents.rs"]
mod agents;
#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
#[path = "common/releases.rs"]
mod releases;
use std::time::Duration;

use agents::{Agents, until_at_rest};
use common::{Goal, Process, median, now, option, patiently, repeat};
use futures::StreamExt as _;
use releases::follow_field;
use serde_json::json;
use serin_test_support::manifests::app;
use serin_test_support::site::Site;

const WINDOW: Duration = Duration::from_secs(20);

fn main() {
    let (count, unrelated) = (option("agents", 1000), option("config-maps", 10_000));
    let table = repeat(async |table| {
        let adopted = at_rest(&install(count, false).await, count, unrelated).await;
        let site = install(count, true).await;
        let followed = at_rest(&site, count, unrelated).await;
        for (index, beside) in ["", ", beside the ConfigMaps"].into_iter().enumerate() {
            let ([memory, writes], [baseline, _]) = (followed[index], adopted[index]);
            table.row(&format!("RSS{beside}"), memory, Some(baseline), "MiB", Goal::Ratio(1.2));
            table.row(&format!("writes at rest{beside}"), writes, None, "", Goal::AtMost(0.0));
        }
        table.row("from the apply to the candidate's Deployment", reaction(&site).await, None, "s", Goal::AtMost(10.0));
        releases::measure(&site, count, table).await;
    });
    table.print("the same Deployments in git");
}

async fn install(count: u64, follows: bool) -> Site {
    let site = Site::alone().await;
    for index in 0..count {
        let name = format!("bot-{index}");
        let mut agent = json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime", "metadata": {"name": name},
            "spec": {"workloadRef": {"kind": "Deployment", "name": name}, "rollout": {"preset": "safe"}},
        });
        if follows {
            agent["spec"]["workloadRef"]["follow"] = follow_field(&format!("apps/{name}.txt"));
            agent["spec"]["runtime"]["replicas"] = u8::from(index == 0).into();
            site.clone.write(&format!("apps/{name}.txt"), "1");
        }
        let mut documents = vec![agent.to_string()];
        for (path, object) in app(&site.namespace, &name, "1") {
            if follows {
                site.plane.create(&path, &object).await;
            } else {
                documents.push(object.to_string());
            }
        }
        site.clone.write(&format!("{name}.yaml"), &documents.join("\n---\n"));
    }
    site.clone.commit("all of them");
    site.clone.push();
    let watched = Agents::of(&site).await;
    agents::start(&site).await;
    watched.until(count, "all run", |agent| !agent["status"]["activeVersion"].is_null()).await;
    until_at_rest(&site, count).await;
    site
}

/// The memory and the writes of a restarted daemon, without and with `unrelated` ConfigMaps.
async fn at_rest(site: &Site, count: u64, unrelated: u64) -> Vec<[f64; 2]> {
    let (path, mut results) = (format!("/api/v1/namespaces/{}/configmaps", site.namespace), Vec::new());
    for config_maps in [0, unrelated] {
        site.kill();
        let create = async |index: u64| {
            // About 1 KiB that does not compress well.
            let text = String::from_iter(
                (1..=64).map(|word| format!("{:016x}", (index * 64 + word).wrapping_mul(0x9e37_79b9_7f4a_7c15))),
            );
            site.plane
                .create(&path, &json!({"metadata": {"name": format!("other-{index}")}, "data": {"text": text}}))
                .await;
        };
        futures::stream::iter(0..config_maps).for_each_concurrent(16, create).await;
        agents::start(site).await;
        agents::until_synced(site, count).await;
        until_at_rest(site, count).await;
        let mark = site.plane.audit_mark();
        tokio::time::sleep(WINDOW).await;
        let writes = site.requests_since(mark).iter().filter(|request| request.is_write()).count();
        results.push([Process::of(&site.namespace).mib("VmRSS"), writes as f64]);
    }
    results
}

/// The median time for five new tags, of which four replace a candidate.
async fn reaction(site: &Site) -> f64 {
    let mut seconds = Vec::new();
    for tag in ["2", "3", "4", "5", "6"] {
        let ([(_, deployment), ..], started) = (app(&site.namespace, "bot-0", tag), now());
        site.edit("deployments", "bot-0", &deployment).await;
        patiently(1, "the candidate has the tag", || async {
            site.get("deployments", "bot-0-canary")
                .await
                .is_some_and(|it| it["spec"]["template"]["spec"]["containers"][0]["image"] == format!("bot:{tag}"))
        })
        .await;
        seconds.push(started.elapsed().as_secs_f64());
    }
    median(seconds)
}

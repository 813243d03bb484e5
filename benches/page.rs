//! Measures the web page of a daemon on a real control plane: a page beside its JSON, and what open
//! pages add. One agent is in a rollout. The others have no pods, so that a small machine holds many.
//!
//! `cargo bench --bench page -- --agents=1000 --pages=50 --seconds=60`

#[expect(dead_code, reason = "each program uses a part of it")]
#[path = "common/agents.rs"]
mod agents;
#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
use std::time::Duration;

use agents::Agents;
use common::{Goal, Process, Table, application, median, now, option, patiently};
use futures::future::join_all;
use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::site::{AGENT, Site};

/// How often the script of a page loads it again.
const INTERVAL: Duration = Duration::from_secs(2);

const ROUNDS: usize = 101;

fn main() {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    runtime.block_on(measure(option("agents", 100), option("pages", 50), option("seconds", 60)));
}

async fn measure(agents: u64, pages: u64, seconds: u64) {
    let site = Site::empty().await;
    let port = install(&site, agents).await;
    let (client, window) =
        (reqwest::Client::builder().no_proxy().build().expect("a client"), Duration::from_secs(seconds));
    let load = async |path: &str| {
        let started = now();
        let response = client.get(format!("http://127.0.0.1:{port}{path}")).send().await.expect("an answer");
        let body = response.error_for_status().expect("a page").bytes().await.expect("a body");
        (1e3 * started.elapsed().as_secs_f64(), body.len() as f64 / 1024.0)
    };
    let paths = [("list", "/agents".to_owned()), ("agent", format!("/agents/{}/{AGENT}", site.namespace))];
    let process = Process::of(&site.namespace);

    // First without a page, and then with them. No page was open before.
    let mut windows = Vec::new();
    for open in [0, pages] {
        let (mark, cpu, started) = (site.plane.audit_mark(), process.cpu(), now());
        let page = async |number: u64| {
            let mut ticks = tokio::time::interval(INTERVAL);
            while started.elapsed() < window {
                ticks.tick().await;
                load(&paths[number as usize % paths.len()].1).await;
            }
        };
        let sample = async {
            let mut most: f64 = 0.0;
            while started.elapsed() < window {
                most = most.max(process.mib("VmRSS"));
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            most
        };
        let (_, memory) = tokio::join!(join_all((0..open).map(page)), sample);
        let requests = site.requests_since(mark).iter().filter(|request| request.verb() != "watch").count();
        let cpu = 100.0 * (process.cpu() - cpu).as_secs_f64() / started.elapsed().as_secs_f64();
        windows.push((requests as f64, memory, process.mib("VmRSS"), cpu));
    }

    let mut table = Table::default();
    table.row("agents", agents as f64, None, "", Goal::None);
    for (name, path) in &paths {
        let (mut html, mut json) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            html.push(load(path).await);
            json.push(load(&format!("/api{path}")).await);
        }
        let [(html_time, html_size), (json_time, json_size)] =
            [html, json].map(|all| (median(all.iter().map(|it| it.0).collect()), all[0].1));
        table.row(&format!("{name}, time"), html_time, Some(json_time), "ms", Goal::Ratio(2.0));
        table.row(&format!("{name}, size"), html_size, Some(json_size), "KiB", Goal::None);
    }
    let [(_, _, rest, quiet_cpu), (requests, most, _, cpu)] = windows[..] else { unreachable!() };
    table.row(&format!("{pages} pages, requests"), requests, None, "", Goal::AtMost(0.0));
    table.row(&format!("{pages} pages, RSS"), most, Some(rest), "MiB", Goal::None);
    table.row(&format!("{pages} pages, more RSS"), most - rest, None, "MiB", Goal::AtMost(20.0));
    table.row(&format!("{pages} pages, CPU of one core"), cpu, Some(quiet_cpu), "%", Goal::None);
    table.print("the same view as JSON, and the same daemon without an open page");
}

/// Installs the agents, and starts the daemon again. Returns the port of its page.
async fn install(site: &Site, agents: u64) -> u16 {
    for (file, text) in (1..agents).flat_map(|i| application(&site.namespace, i, "as it was")) {
        site.clone.write(&file, &text);
    }
    site.clone.write("packs/1.0.0.yaml", &pack(&site.namespace, "1.0.0"));
    site.clone.write("packs/2.0.0.yaml", &pack(&site.namespace, "2.0.0").replace("brief", "kind"));
    let manifest = Manifest::new(&["25", "forever", "100"]);
    site.push(&manifest, "all of them");
    let watched = Agents::of(site).await;
    site.start().await;
    watched.until(agents, "all run", |agent| !agent["status"]["serviceEndpoint"].is_null()).await;
    site.until_stable("1.0.0", 4).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_resumable().await;
    agents::until_quiet(site).await;
    // After a restart, the memory of the install does not count.
    site.kill();
    let port = site.start_with_page().await;
    agents::until_synced(site, agents).await;
    // Its first passes send no requests.
    let process = Process::of(&site.namespace);
    let rests = || async {
        let before = process.cpu();
        tokio::time::sleep(Duration::from_secs(10)).await;
        process.cpu() - before < Duration::from_millis(200)
    };
    patiently(agents, "the daemon rests", rests).await;
    port
}

//! Measures the change of one agent in a base with a thousand, from `git push` to a real control
//! plane. The floor is `kustomize build` of the same overlay. `kustomize` must be in `PATH`.
//!
//! `cargo bench --bench overlay -- --agents=1000`

#[expect(dead_code, reason = "each program uses a part of it")]
#[path = "common/agents.rs"]
mod agents;
#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
use std::process::Command;

use agents::{Agents, until_quiet};
use common::{Goal, Table, application, median, now, option};
use serin_base::object::{Kind, ObjectKey};
use serin_test_support::site::Site;

const RUNS: u64 = 5;

#[tokio::main]
async fn main() {
    let (count, site) = (option("agents", 1_000), Site::empty().await);
    let write = |i: u64, note: &str| {
        let [(_, agent), _] = application("base", i, note);
        site.clone.write(&format!("base/{i}.yaml"), &agent.replace(&format!("pack-{i}"), "pack-0"));
    };
    (0..count).for_each(|i| write(i, "as it was"));
    let resources: Vec<String> = (0..count).map(|i| format!("{i}.yaml")).collect();
    site.clone.write("base/pack.yaml", &application("base", 0, "")[1].1);
    site.clone.write("base/kustomization.yaml", &format!("resources: [pack.yaml, {}]\n", resources.join(", ")));
    let overlay = format!("namespace: {}\nresources: [../base]\n", site.namespace);
    site.clone.push_file("prod/kustomization.yaml", &overlay, "all of them");
    let agents = Agents::of(&site).await;
    site.start_with_flags(&[&format!("--repo={}", site.repo()), "--path=prod", "--build=kustomize"]).await;
    agents.until(count, "all run", |agent| !agent["status"]["serviceEndpoint"].is_null()).await;

    let (mut ours, mut floor, mut writes) = (Vec::new(), Vec::new(), Vec::new());
    for run in 0..RUNS {
        until_quiet(&site).await;
        let (started, directory) = (now(), site.clone.path("prod"));
        assert!(Command::new("kustomize").arg("build").arg(directory).output().expect("kustomize").status.success());
        floor.push(started.elapsed().as_secs_f64());
        write(run, "changed");
        site.clone.commit("one agent");
        let (mark, started) = (site.plane.audit_mark(), now());
        site.clone.push();
        site.announce();
        let agent = ObjectKey::new(Kind::AGENT_RUNTIME, &site.namespace, format!("agent-{run}"));
        agents.until_one(&agent, |agent| agent["metadata"]["annotations"]["note"] == "changed").await;
        ours.push(started.elapsed().as_secs_f64());
        until_quiet(&site).await;
        let requests = site.requests_since(mark);
        writes.push(requests.iter().filter(|it| it.is_write() && it.resource() == "agentruntimes").count() as f64);
    }
    let mut table = Table::default();
    table.row("one agent changed, push to cluster", median(ours), Some(median(floor)), "s", Goal::Ratio(1.3));
    table.row("one agent changed, writes of manifests", median(writes), None, "", Goal::AtMost(1.0));
    table.print("kustomize build");
}

//! Measures `serin check` of agents with a `workloadRef` that share one namespace. The baseline has
//! the same agents in one namespace each, where no agent has to look at the objects of another.
//!
//! `cargo bench --bench load -- --applications=2000 --runs=3`

#[expect(dead_code, reason = "each program uses a part of it")]
mod common;

use std::fs;
use std::process::Command;

use common::{Goal, Table, now, option};

fn main() {
    let (applications, runs) = (option("applications", 2_000), option("runs", 3));
    let mut table = Table::default();
    for agents in [applications / 4, applications] {
        let [shared, separate] = [1, agents].map(|namespaces| seconds_of_check(agents, namespaces, runs));
        table.row(&format!("check {agents} agents"), shared, Some(separate), "s", Goal::None);
    }
    table.print("the same agents, each in its own namespace");
}

/// The median of `runs`.
fn seconds_of_check(agents: u64, namespaces: u64, runs: u64) -> f64 {
    let directory = tempfile::tempdir().expect("a directory");
    for i in 0..agents {
        let text = application(&format!("bot-{i}"), &format!("team-{}", i % namespaces));
        fs::write(directory.path().join(format!("{i}.yaml")), text).expect("a file");
    }
    let mut times = Vec::from_iter((0..runs).map(|_| {
        let started = now();
        let output =
            Command::new(env!("CARGO_BIN_EXE_serin")).arg("check").current_dir(&directory).output().expect("serin");
        assert!(output.status.success(), "{output:?}");
        started.elapsed()
    }));
    times.sort();
    times[times.len() / 2].as_secs_f64()
}

fn application(name: &str, namespace: &str) -> String {
    let metadata = format!("metadata: {{name: {name}, namespace: {namespace}}}");
    let labels = format!("{{chart: bot, release: {name}}}");
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\n{metadata}\n\
         spec: {{workloadRef: {{kind: Deployment, name: {name}}}, rollout: {{preset: safe}}}}\n---\n\
         apiVersion: v1\nkind: Service\n{metadata}\nspec: {{selector: {labels}, ports: [{{port: 80}}]}}\n---\n\
         apiVersion: apps/v1\nkind: Deployment\n{metadata}\nspec:\n  selector: {{matchLabels: {labels}}}\n  template:\n    \
         metadata: {{labels: {labels}}}\n    spec: {{automountServiceAccountToken: false, containers: [{{name: bot, image: 'bot:1'}}]}}\n"
    )
}

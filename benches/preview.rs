//! Measures `serin preview` of a push that starts a rollout in each of many agents.
//!
//! The agents are copies of the one in the quickstart. The floor is `serin check` of the same files.
//!
//! `cargo bench --bench preview -- --agents=1000`

#[expect(dead_code, reason = "each program uses a part of it")]
mod common;

use std::fs;
use std::path::Path;
use std::process::Command;

use common::{Goal, Table, median, now, option, runs};

const SERIN: &str = env!("CARGO_BIN_EXE_serin");
const QUICKSTART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/quickstart");

/// How often `serin check` runs. It is too short for one measurement.
const CHECKS: usize = 5;

fn main() {
    let agents = option("agents", 1_000);
    let directory = tempfile::tempdir().expect("a directory");
    let clone = directory.path();
    for pack in ["support-pack-1.0.0.yaml", "support-pack-1.1.0.yaml"] {
        fs::copy(Path::new(QUICKSTART).join(pack), clone.join(pack)).expect("a pack");
    }
    write_agents(clone, agents, "1.0.0");
    run(clone, "git", &["init", "--quiet", "--initial-branch=main"]);
    run(clone, "git", &["add", "--all"]);
    run(clone, "git", &["-c", "user.name=P", "-c", "user.email=p@example.com", "commit", "--message=all of them"]);
    write_agents(clone, agents, "1.1.0");

    let (mut table, cores) = (Table::default(), std::thread::available_parallelism().expect("Linux"));
    for _ in 0..runs() {
        let check = median((0..CHECKS).map(|_| run(clone, SERIN, &["check"]).0).collect());
        let (preview, text) = run(clone, SERIN, &["preview", &format!("--limit={agents}")]);
        assert_eq!(text.lines().filter(|line| line.ends_with(": promoted")).count() as u64, agents);
        table.row(
            &format!("preview of {agents} rollouts on {cores} cores"),
            preview,
            Some(check),
            "s",
            Goal::Ratio(15.0),
        );
    }
    table.print("`serin check` of the same files");
}

fn write_agents(clone: &Path, agents: u64, version: &str) {
    let agent = fs::read_to_string(Path::new(QUICKSTART).join("agent.yaml")).expect("an agent");
    let agent = agent.replace("version: 1.0.0", &format!("version: {version}"));
    for i in 0..agents {
        let text = agent.replace("name: support-agent", &format!("name: agent-{i}"));
        fs::write(clone.join(format!("agent-{i}.yaml")), text).expect("a file");
    }
}

/// Runs a program in the clone. Returns the seconds that it took, and its output.
fn run(clone: &Path, program: &str, arguments: &[&str]) -> (f64, String) {
    let started = now();
    let output =
        Command::new(program).args(arguments).current_dir(clone).env("GIT_CONFIG_GLOBAL", "/dev/null").output();
    let (seconds, output) = (started.elapsed().as_secs_f64(), output.expect("an installed program"));
    assert!(output.status.success(), "{program} {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    (seconds, String::from_utf8(output.stdout).expect("UTF-8"))
}

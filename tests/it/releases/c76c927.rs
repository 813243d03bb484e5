//! The step from the build c76c927, which had no AgentRollouts and another status branch.
//!
//! Its `git.yaml` has three agents. `support-agent` has promoted and rolled back several versions,
//! `paused` is in a rollout, and the manifest of `rejected` still has a candidate that has failed.

use std::collections::BTreeMap;

use serde_json::Value;
use serin_base::ids::{AgentKey, BranchName, TreePath};
use serin_base::object::ObjectKey;
use serin_controller::simulation::Simulation;
use serin_engine::stored::read_document;
use serin_report::status_branch::{history_path, status_path};
use serin_report::{AgentStatus, RolloutHistory, RolloutOutcome};

use super::repository::{Branches, Files, serin_without_cluster};
use super::snapshot::STATUS_BRANCH;
use super::{new_simulation, releases, run};

fn branches() -> Branches {
    Branches::read(&releases().join("c76c927"))
}

fn agent(name: &str) -> AgentKey {
    AgentKey::new("quickstart", name)
}

/// This version, five minutes after it has found the repository of that build.
fn upgraded() -> Simulation {
    let Branches { stopped_at, commits, status_branch } = branches();
    let edits = |files: Files| -> BTreeMap<_, _> {
        files.into_iter().map(|(path, text)| (TreePath::new(path), Some(text.into_bytes()))).collect()
    };
    let mut simulation = new_simulation(stopped_at + jiff::SignedDuration::from_mins(1));
    simulation.repository.person("Serin").commit(&BranchName::new(STATUS_BRANCH), edits(status_branch), "Status");
    for commit in commits {
        simulation.push(&commit.message, edits(commit.files));
    }
    run(&mut simulation, 5);
    simulation
}

fn status_files(simulation: &Simulation) -> Files {
    let files = simulation.repository.files(&simulation.repository.tip(&BranchName::new(STATUS_BRANCH)).unwrap());
    files.iter().map(|(path, text)| (path.to_string(), String::from_utf8(text.to_vec()).unwrap())).collect()
}

fn status(files: &Files, name: &str) -> AgentStatus {
    read_document(files[status_path(&agent(name)).as_str()].as_bytes()).unwrap()
}

/// The paths of the histories of an agent.
fn history_paths<'a>(files: &'a Files, name: &str) -> Vec<&'a String> {
    files.keys().filter(|path| path.starts_with(&format!("quickstart/{name}/history/"))).collect()
}

#[test]
fn serin_status_reads_its_status_branch() {
    let (branches, clone) = (branches(), branches().to_clone());
    let show = |arguments: &str| {
        let output = serin_without_cluster(&clone, &format!("status --from-git -o json{arguments}"));
        assert_eq!((output.code, output.stderr.as_str()), (0, ""));
        serde_json::from_str::<Value>(&output.stdout).unwrap()
    };
    let list = show("");
    let names: Vec<&Value> = list.as_array().unwrap().iter().map(|row| &row["agent"]["name"]).collect();
    assert_eq!(names, ["paused", "rejected", "support-agent"]);
    assert_eq!([&list[0]["rollout"]["step"], &list[0]["rollout"]["desiredWeight"]], [2, 25]);

    assert_eq!(show(" paused")["steps"][0]["what"], "setWeight 25");
    let rejected = show(" rejected");
    assert_eq!(rejected["state"]["rejected"][0]["reason"], "podUnhealthy");
    assert_eq!(rejected["state"]["rejected"][0]["rollout"], rejected["lastOutcome"]["rollout"]);
    let decisions = show(" support-agent")["decisions"].as_array().unwrap().len();
    assert_eq!(decisions, history_paths(&branches.status_branch, "support-agent").len());
}

#[test]
fn its_rejected_candidate_does_not_start_again() {
    let simulation = upgraded();
    let (before, after) = (branches().status_branch, status_files(&simulation));
    assert_eq!(history_paths(&after, "rejected"), history_paths(&before, "rejected"));
    let live = simulation.cluster.live(&ObjectKey::agent(&agent("rejected"))).unwrap();
    assert_eq!((live.text("/spec/promptPackRef/version"), live.at("/spec/rollout/candidate")), (Some("1.0.0"), None));
    assert_eq!(status(&after, "rejected").state.unwrap().rejected[0].candidate.title, "support-pack 1.3.0");
}

#[test]
fn its_histories_and_last_outcomes_stay_on_the_status_branch() {
    let (before, after) = (branches().status_branch, status_files(&upgraded()));
    assert_ne!(before["quickstart/support-agent/status.yaml"], after["quickstart/support-agent/status.yaml"]);
    assert_eq!(status(&after, "support-agent").last_outcome, status(&before, "support-agent").last_outcome);
    for path in before.keys().filter(|path| path.contains("/history/")) {
        let [before, after] =
            [&before, &after].map(|files| read_document::<RolloutHistory>(files[path].as_bytes()).unwrap());
        assert_eq!((after.started_at, after.steps, after.events), (before.started_at, before.steps, before.events));
        assert!(before.outcome.is_none() || before.outcome == after.outcome, "{path}");
    }
}

#[test]
fn its_rollout_in_progress_starts_again() {
    let (before, after) = (branches().status_branch, status_files(&upgraded()));
    let [earlier, current] = [&before, &after].map(|files| status(files, "paused").rollout.unwrap().id);
    assert_ne!(earlier, current);
    let history = &after[history_path(&agent("paused"), &earlier).as_str()];
    assert_eq!(read_document::<RolloutHistory>(history.as_bytes()).unwrap().outcome, Some(RolloutOutcome::Restarted));
}

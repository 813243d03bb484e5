//! The status branch, and what a restart reads back from it.

use super::*;
use serin_report::history::RolloutHistory;
use serin_report::{RolloutOutcome, UnappliedManifest};

const PAUSING: &str = "[{setWeight: 50}, {pause: {duration: 30s}}, {setWeight: 100}]";

impl AgentTest {
    fn status_tip(&self) -> Option<CommitSha> {
        self.repository.tip(&BranchName::new(STATUS_BRANCH))
    }

    fn status_files(&self) -> BTreeMap<String, String> {
        let files = self.repository.files(&self.status_tip().unwrap());
        files.into_iter().map(|(path, text)| (path.to_string(), String::from_utf8_lossy(&text).into_owned())).collect()
    }

    /// The agents with a status on the branch.
    fn statuses(&self) -> Vec<String> {
        let files = self.status_files();
        files.keys().filter_map(|path| path.strip_suffix("/status.yaml").map(str::to_owned)).collect()
    }

    /// The outcome of each rollout, oldest first.
    fn outcomes(&self) -> Vec<String> {
        let histories = self.status_files().into_iter().filter(|(path, _)| path.contains("/history/"));
        let outcome = |text: String| {
            let history: RolloutHistory = read_document(text.as_bytes()).unwrap();
            format!("{} {}", history.candidate, history.outcome.map(|outcome| outcome.to_string()).unwrap_or_default())
        };
        histories.map(|(_, text)| outcome(text)).collect()
    }

    /// The history of the only rollout.
    fn history_file(&self) -> String {
        let histories = self.status_files().into_iter().filter(|(path, _)| path.contains("/history/"));
        let [(_, text)] = <[_; 1]>::try_from(histories.collect::<Vec<_>>()).unwrap();
        text
    }
}

#[test]
fn the_status_of_an_agent_without_a_pass_since_the_start_stays() {
    let mut test = AgentTest::alone(PAUSING);
    test.write("prod/other.yaml", &agent_named("other", "", PAUSING));
    test.run_for(30);
    let before = test.statuses();
    assert_eq!(before, ["prod/agent", "prod/other"]);
    // The next pass over the agent has to write, and fails.
    let other = ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "other");
    test.cluster.edit("kubectl", &other, |live| live.set(&["spec", "runtime", "replicas"], 5)).unwrap();
    test.fail_writes(|object| {
        let error = ClusterError::Unavailable { why: "no answer".into() };
        object.name.starts_with("other").then_some(error)
    });
    test.restart();
    test.run_for(10);
    assert_eq!(test.statuses(), before);
    test.run_for(60);
    assert_eq!(test.statuses(), before);
}

#[test]
fn an_agent_that_cannot_be_created_has_a_status_until_its_manifest_is_removed() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(60);
    test.fail_writes(|object| {
        let error = ClusterError::NotFound { key: object.clone(), why: "namespaces \"prod\" not found".into() };
        (object.name == "other").then_some(error)
    });
    test.write("prod/other.yaml", &agent_named("other", "", STEPS));
    test.fetch();
    test.run_for(60);
    let why = "cannot create AgentRuntime prod/other: namespaces \"prod\" not found";
    let status: AgentStatus = read_document(test.status_files()["prod/other/status.yaml"].as_bytes()).unwrap();
    assert_eq!((status.health(), status.message.as_str()), (AgentHealth::Invalid, why));
    assert!(test.status_files()["README.md"].contains("prod/other: cannot create"));
    let published = test.main_source().status();
    let agent = Some(AgentKey::new("prod", "other"));
    assert_eq!(published.not_applied, [UnappliedManifest { agent, message: why.to_owned() }]);

    test.remove(&["prod/other.yaml"]);
    test.fetch();
    test.run_for(60);
    assert_eq!(test.statuses(), ["prod/agent"]);
    assert_eq!(test.main_source().status().not_applied, []);
}

#[test]
fn no_status_is_removed_while_a_new_cluster_gets_its_agents() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(20);
    test.cluster.delete_by_hand("kubectl", &ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "agent"));
    test.restart();
    test.run_for(60);
    let commits = test.repository.log(&BranchName::new(STATUS_BRANCH));
    assert!(commits.len() > 1);
    for commit in commits {
        let files = test.repository.files(&commit.sha);
        assert!(files.contains_key(&TreePath::new("prod/agent/status.yaml")), "{}", commit.message);
    }
}

#[test]
fn the_message_and_the_conditions_of_a_status_are_from_the_same_moment() {
    let mut test = AgentTest::alone(PAUSING);
    test.run_for(20);
    test.push_candidate("2.0.0", PAUSING);
    test.run_for(100);
    for commit in test.repository.log(&BranchName::new(STATUS_BRANCH)) {
        let files = test.repository.files(&commit.sha);
        let status: AgentStatus = read_document(&files[&TreePath::new("prod/agent/status.yaml")]).unwrap();
        let active = status.conditions.iter().find(|condition| condition.kind == "RolloutActive").unwrap();
        assert_eq!(active.status == "True", status.rollout.is_some(), "{status:?}");
        assert!(status.rollout.is_none() || status.message.ends_with(&active.message), "{status:?}");
    }
}

#[test]
fn the_status_of_an_agent_in_an_unreadable_file_stays_and_has_the_reason() {
    let mut test = AgentTest::alone(PAUSING);
    test.run_for(30);
    test.write(AGENT, "spec: [");
    test.fetch();
    test.run_for(30);
    let status = test.status_files()["prod/agent/status.yaml"].clone();
    assert!(status.contains("ManifestInvalid") && status.contains("prod/agent.yaml"), "{status}");
    test.push_candidate("", PAUSING);
    test.run_for(30);
    assert!(!test.status_files()["prod/agent/status.yaml"].contains("ManifestInvalid"));
}

#[test]
fn the_history_of_a_rollout_continues_after_a_restart() {
    let mut test = AgentTest::alone(PAUSING);
    test.run_for(20);
    test.push_candidate("2.0.0", PAUSING);
    test.run_for(15);
    let before = test.history_file();
    let started = before.lines().find(|line| line.starts_with("startedAt")).unwrap();
    test.restart();
    test.run_for(100);
    let after = test.history_file();
    for expected in [started, "RolloutStarted", "RolloutPromoted"] {
        assert!(after.contains(expected), "{after}");
    }
}

#[test]
fn the_history_is_written_again_if_the_branch_was_deleted() {
    let mut test = AgentTest::alone(PAUSING);
    test.run_for(20);
    test.push_candidate("2.0.0", PAUSING);
    test.run_for(15);
    test.repository.person("A Person").delete_branch(&BranchName::new(STATUS_BRANCH));
    test.restart();
    test.run_for(120);
    assert!(test.history_file().contains("RolloutPromoted"));
    let tip = test.status_tip();
    test.run_for(600);
    assert_eq!(test.status_tip(), tip);
}

#[test]
fn commits_with_changes_only_lead_to_the_same_files_as_a_full_commit() {
    let mut test = AgentTest::new(PAUSING);
    // Objects are pruned only if all sources are loaded.
    test.write("copies/pack.yaml", &pack("copies", "1.0.0"));
    test.fetch_source("copies");
    for name in ["idle", "rolls", "deleted", "recreated"] {
        test.write(&format!("prod/{name}.yaml"), &agent_named(name, "", PAUSING));
    }
    test.run_for(30);
    test.write("prod/rolls.yaml", &agent_named("rolls", "2.0.0", PAUSING));
    test.write(AGENT, "spec: [");
    test.fetch();
    test.run_for(20);
    test.remove(&["prod/deleted.yaml", "prod/recreated.yaml"]);
    test.push_candidate("", PAUSING);
    test.run_for(20);
    assert_eq!(test.statuses(), ["prod/agent", "prod/idle", "prod/rolls"]);
    test.write("prod/recreated.yaml", &agent_named("recreated", "", PAUSING));
    test.fetch();
    test.run_for(120);
    test.write("prod/rolls.yaml", &agent_named("rolls", "3.0.0", PAUSING));
    test.fetch();
    test.run_for(120);
    assert_eq!(test.statuses(), ["prod/agent", "prod/idle", "prod/recreated", "prod/rolls"]);
    let (before, tip) = (test.status_files(), test.status_tip());
    assert_eq!(before.keys().filter(|path| path.starts_with("prod/rolls/history/")).count(), 2);
    // After a restart, the first commit compares all files.
    test.restart();
    test.run_for(60);
    assert_eq!(test.status_files(), before);
    assert_eq!(test.status_tip(), tip);
}

#[test]
fn two_sources_share_a_status_branch() {
    let mut test = AgentTest::new(PAUSING);
    test.write("copies/other.yaml", &agent_named("other", "", PAUSING));
    test.fetch_source("copies");
    test.run_for(30);
    let both = ["prod/agent", "prod/other"];
    assert_eq!(test.statuses(), both);
    assert!(test.status_files()["README.md"].contains("2 agents"));
    test.push_candidate("2.0.0", PAUSING);
    test.run_for(10);
    assert_eq!(test.statuses(), both);
    test.write("copies/other.yaml", &agent_named("other", "2.0.0", PAUSING));
    test.fetch_source("copies");
    test.run_for(120);
    assert_eq!(test.statuses(), both);
    // Each source notes the commits of the other one.
    test.resync();
    test.run_for(30);
    let tip = test.status_tip();
    test.restart();
    test.run_for(60);
    assert_eq!((test.statuses(), test.status_tip()), (both.map(str::to_owned).to_vec(), tip));
    test.write("copies/pack.yaml", &pack("copies", "1.0.0"));
    test.remove(&["copies/other.yaml"]);
    test.fetch();
    test.fetch_source("copies");
    test.run_for(60);
    assert_eq!(test.statuses(), ["prod/agent"]);
}

#[test]
fn a_rollout_has_an_outcome_although_the_next_one_started_before_the_push() {
    let mut test = AgentTest::alone(PAUSING);
    test.run_for(20);
    test.repository.inject_faults(|call| match call {
        simulated::GitCall::FetchBranch(branch) if branch.as_str() == STATUS_BRANCH => {
            simulated::GitFault::FailBefore(RepositoryError::Unreachable { address: "a".into(), why: "b".into() })
        }
        _ => simulated::GitFault::None,
    });
    test.push_candidate("2.0.0", PAUSING);
    test.run_for(10);
    test.push_candidate("3.0.0", PAUSING);
    test.run_for(100);
    test.repository.inject_faults(|_| simulated::GitFault::None);
    test.run_for(300);
    assert_eq!(test.outcomes(), ["pack 2.0.0 rolled-back", "pack 3.0.0 promoted"]);
}

#[test]
fn a_rollout_whose_steps_were_changed_has_an_outcome() {
    let mut test = AgentTest::alone(PAUSING);
    test.run_for(20);
    test.push_candidate("2.0.0", PAUSING);
    test.run_for(10);
    test.push_candidate("2.0.0", STEPS);
    test.run_for(30);
    assert_eq!(test.outcomes(), ["pack 2.0.0 restarted", "pack 2.0.0 promoted"]);
}

#[test]
fn a_rollout_has_an_outcome_although_serin_was_restarted_before_its_steps_were_changed() {
    let mut test = AgentTest::alone(PAUSING);
    test.run_for(20);
    test.push_candidate("2.0.0", PAUSING);
    test.run_for(15);
    test.write(AGENT, &agent("2.0.0", STEPS));
    test.restart();
    test.run_for(60);
    assert_eq!(test.outcomes(), ["pack 2.0.0 restarted", "pack 2.0.0 promoted"]);
}

#[test]
fn a_rollout_has_an_outcome_although_its_agent_was_deleted_while_serin_was_not_running() {
    for is_in_git in [false, true] {
        let mut test = AgentTest::alone(PAUSING);
        test.run_for(20);
        test.push_candidate("2.0.0", PAUSING);
        test.run_for(15);
        test.cluster.delete_by_hand("kubectl", &ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "agent"));
        if !is_in_git {
            test.remove(&[AGENT]);
        }
        test.restart();
        test.run_for(200);
        let outcomes = test.outcomes();
        assert_eq!(outcomes[0], "pack 2.0.0 agent-deleted");
        assert_eq!(outcomes.get(1).map(String::as_str), is_in_git.then_some("pack 2.0.0 promoted"));
    }
}

#[test]
fn the_dashboard_has_the_reason_why_a_new_agent_is_not_applied() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(30);
    test.write("prod/new.yaml", &agent_named("new", "", "[{setWieght: 50}]"));
    test.fetch();
    test.run_for(30);
    let page = test.status_files()["README.md"].clone();
    assert!(page.contains("* prod/new: prod/new.yaml:"), "{page}");
    test.write("prod/new.yaml", &agent_named("new", "", STEPS));
    test.fetch();
    test.run_for(30);
    assert!(!test.status_files()["README.md"].contains("not applied yet"));
}

#[test]
fn the_rollout_of_a_deleted_agent_has_an_outcome() {
    for is_restarted in [false, true] {
        let mut test = AgentTest::new(PAUSING);
        // Objects are pruned only if all sources are loaded.
        test.write("copies/pack.yaml", &pack("copies", "1.0.0"));
        test.fetch_source("copies");
        test.run_for(20);
        test.push_candidate("2.0.0", PAUSING);
        test.run_for(15);
        if is_restarted {
            test.restart();
            test.run_for(5);
        }
        test.remove(&[AGENT]);
        test.fetch();
        test.run_for(60);
        assert!(test.live_agent().is_none());
        assert_eq!(test.outcomes(), ["pack 2.0.0 agent-deleted"]);
        assert!(test.history_file().contains("RolloutStarted"));
    }
}

#[test]
fn a_reverted_promotion_stays_in_the_history() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(20);
    test.push_candidate("2.0.0", STEPS);
    test.run_for(60);
    let promotion = test.repository.tip(&test.branch).unwrap();
    test.push_candidate("2.0.0", STEPS);
    test.run_for(60);
    assert_eq!(test.promoted().1, "1.0.0");
    let history: RolloutHistory = read_document(test.history_file().as_bytes()).unwrap();
    assert_eq!((history.outcome, history.decision_commit), (Some(RolloutOutcome::Promoted), Some(promotion)));
    assert_eq!(history.revert.unwrap().commit, test.repository.tip(&test.branch));
}

#[test]
fn the_commit_of_a_promoted_edit_is_the_edit_and_not_a_later_one() {
    let steps = "[{setWeight: 50}, {pause: {duration: 5m}}]";
    let annotated = "  name: agent\n  annotations: {serin.dev/on-edit: rollout}\n";
    for restarts in [false, true] {
        let mut test = AgentTest::alone(steps);
        let manifest = agent("", steps).replace("  name: agent\n", annotated);
        test.edit(&manifest);
        let edited = manifest.replace("1.0.0", "2.0.0");
        test.edit(&edited);
        let edit = test.repository.tip(&test.branch);
        test.edit(&edited.replace("replicas: 2", "replicas: 3"));
        if restarts {
            test.restart();
        }
        test.run_for(600);
        let history: RolloutHistory = read_document(test.history_file().as_bytes()).unwrap();
        assert_eq!((history.outcome, &history.decision_commit), (Some(RolloutOutcome::Promoted), &edit));
        let status: AgentStatus = read_document(test.status_files()["prod/agent/status.yaml"].as_bytes()).unwrap();
        assert_eq!(status.last_outcome.unwrap().decision_commit, edit, "{restarts}");
    }
}

#[test]
fn the_commit_of_an_idle_agent_is_the_last_one_that_changed_its_spec() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(20);
    test.write(AGENT, &agent("", STEPS).replace("replicas: 2", "replicas: 3"));
    let changed = test.repository.tip(&test.branch).unwrap();
    test.fetch();
    test.run_for(20);
    test.write("prod/pack-4.yaml", &pack("prod", "4.0.0"));
    test.fetch();
    test.run_for(20);
    let status = test.status_files()["prod/agent/status.yaml"].clone();
    assert!(status.contains(changed.as_str()), "{status}");
}

#[test]
fn a_deleted_status_branch_is_written_again_while_the_agents_are_idle() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(20);
    test.repository.person("A Person").delete_branch(&BranchName::new(STATUS_BRANCH));
    test.run_for(700);
    test.run_for(20);
    assert_eq!(test.statuses(), ["prod/agent"]);
}

#[test]
fn a_source_without_agents_has_no_status_branch() {
    let mut test = AgentTest::alone(STEPS);
    test.remove(&[AGENT]);
    test.run_for(60);
    assert_eq!(test.status_tip(), None);
}

#[test]
fn only_the_last_histories_stay_if_there_is_a_limit() {
    let mut test = AgentTest::alone(STEPS);
    test.controller.options.history_limit = Some(2);
    test.run_for(20);
    for version in ["2.0.0", "3.0.0", "1.0.0"] {
        let stable = test.promoted().1;
        test.write(AGENT, &agent(version, STEPS).replacen("version: 1.0.0", &format!("version: {stable}"), 1));
        test.fetch();
        test.run_for(60);
    }
    assert_eq!(test.outcomes(), ["pack 3.0.0 promoted", "pack 1.0.0 promoted"]);
}

#[test]
fn of_several_commits_in_one_fetch_the_one_that_changed_the_agent_is_named() {
    let mut test = AgentTest::alone(PAUSING);
    let file = |candidate: &str, other: &str| {
        format!("{}---\n{}", agent(candidate, PAUSING), agent_named("other", other, PAUSING))
    };
    test.write(AGENT, &file("2.0.0", ""));
    test.run_for(20);
    let tip = |test: &AgentTest| test.repository.tip(&test.branch).unwrap();
    let history = |test: &AgentTest| read_document::<RolloutHistory>(test.history_file().as_bytes()).unwrap();
    let started = tip(&test);
    test.write(AGENT, &file("", ""));
    let withdrawn = tip(&test);
    // These change another agent in the same file, and another file.
    test.write(AGENT, &file("", "").replace("name: other", "name: another"));
    test.write("prod/pack-4.yaml", &pack("prod", "4.0.0"));
    test.fetch();
    test.run_for(60);
    let RolloutHistory { config_commit, decision_commit, outcome, .. } = history(&test);
    assert_eq!((config_commit, outcome), (Some(started), Some(RolloutOutcome::RolledBack)));
    assert_eq!(decision_commit, Some(withdrawn.clone()));
    let status: AgentStatus = read_document(test.status_files()["prod/agent/status.yaml"].as_bytes()).unwrap();
    assert_eq!(status.config_commit, Some(withdrawn));
}

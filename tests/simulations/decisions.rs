//! The way of a decision to the config branch.

use super::*;

impl AgentTest {
    /// Several agents with a candidate. Their promotions are due next.
    fn promoting(names: &[String]) -> Self {
        let mut test = Self::new(STEPS);
        for candidate in ["", "2.0.0"] {
            for name in names {
                test.write(&format!("prod/{name}.yaml"), &agent_named(name, candidate, STEPS));
            }
            test.fetch();
            if candidate.is_empty() {
                test.run_for(20);
            }
        }
        test
    }

    /// The promotion to 2.0.0 is decided and not pushed yet.
    fn deciding() -> Self {
        let mut test = Self::new(STEPS);
        test.run_for(20);
        test.push_candidate("2.0.0", STEPS);
        test.run_until_publish();
        test
    }

    /// Fetches from the git server succeed, and pushes fail.
    fn fail_pushes(&self) {
        self.repository.inject_faults(|call| match call {
            simulated::GitCall::Publish(_) => simulated::GitFault::FailBefore(RepositoryError::Unreachable {
                address: "git".into(),
                why: "gone".into(),
            }),
            _ => simulated::GitFault::None,
        });
    }
}

#[test]
fn a_pause_that_is_pushed_before_the_promotion_stops_it() {
    let mut test = AgentTest::deciding();
    test.write(AGENT, &agent("2.0.0", "[{setWeight: 100}, {pause: {}}]"));
    test.run_for(60);
    assert_eq!(test.promoted(), (0, "1.0.0".to_owned()));
    assert!(test.message().starts_with("step 2: pause until resumed"), "{}", test.message());
    test.push_candidate("2.0.0", STEPS);
    test.run_for(60);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
}

#[test]
fn a_refused_candidate_is_not_promoted_instead_of_the_previous_one() {
    let mut test = AgentTest::deciding();
    test.cluster.set_admission(Box::new(|object| {
        let version = object.text("/spec/rollout/candidate/promptPackRef/version");
        if version == Some("3.0.0") { Err("not this one".to_owned()) } else { Ok(()) }
    }));
    test.write(AGENT, &agent("3.0.0", STEPS));
    test.run_for(120);
    assert_eq!(test.promoted(), (0, "1.0.0".to_owned()));
    test.push_candidate("2.0.0", STEPS);
    test.run_for(60);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
}

#[test]
fn a_commit_that_a_failed_push_has_fetched_is_synced() {
    let mut test = AgentTest::deciding();
    test.fail_pushes();
    test.write("prod/pack-4.yaml", &pack("prod", "4.0.0"));
    test.run_for(30);
    assert_eq!(test.promoted().0, 0);
    assert!(test.live(Kind::PROMPT_PACK, "pack-4-0-0").is_some());
}

#[test]
fn a_decision_reaches_git_although_its_pass_has_failed() {
    let mut test = AgentTest::new(STEPS);
    test.run_for(20);
    // Every second write of a status fails, also the one of the pass that decides.
    let writes = AtomicUsize::new(0);
    test.cluster.inject_faults(Box::new(move |call| {
        let is_status = call.key.kind == Kind::AGENT_RUNTIME && matches!(call.verb, Verb::Apply(_, Part::Status));
        if is_status && writes.fetch_add(1, Ordering::Relaxed).is_multiple_of(2) {
            return ClusterFault::FailBefore(ClusterError::TooManyRequests { retry_after: None });
        }
        ClusterFault::None
    }));
    test.push_candidate("2.0.0", STEPS);
    test.run_for(120);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
}

#[test]
#[ignore = "slow"]
fn each_decision_about_agents_in_one_file_has_its_own_commit() {
    let names: Vec<String> = (0..30).map(|i| format!("agent-{i}")).collect();
    let file = |candidate: &str| {
        let agents: Vec<String> = names.iter().map(|name| agent_named(name, candidate, STEPS)).collect();
        agents.join("---\n")
    };
    let mut test = AgentTest::new(STEPS);
    for candidate in ["", "2.0.0"] {
        test.write("prod/agents.yaml", &file(candidate));
        test.fetch();
        test.run_for(60);
    }
    assert_eq!(test.commits("promote "), 30);
    let files = test.repository.files(&test.repository.tip(&test.branch).unwrap());
    let text = String::from_utf8_lossy(&files[&TreePath::new("prod/agents.yaml")]).into_owned();
    assert_eq!(text, file("").replace("version: 1.0.0", "version: 2.0.0"));
}

#[test]
fn a_rejected_decision_delays_no_other_and_is_pushed_when_it_is_allowed() {
    let mut test = AgentTest::promoting(&["a", "b", "c", "d"].map(str::to_owned));
    test.repository.refuse_changes_of("prod/b.yaml");
    test.run_for(40);
    assert_eq!(test.commits("promote "), 3);
    assert!(test.message_of("b").contains("prod/b.yaml is protected"), "{}", test.message_of("b"));
    let conditions = test.live(Kind::AGENT_RUNTIME, "b").unwrap().at("/status/conditions").unwrap().to_string();
    assert!(conditions.contains("DecisionBlocked"), "{conditions}");
    test.repository.allow_all_changes();
    test.run_for(90);
    assert_eq!(test.commits("promote "), 4);
}

#[test]
#[ignore = "slow"]
fn a_git_server_that_rejects_everything_gets_few_pushes() {
    let names: Vec<String> = (0..30).map(|i| format!("agent-{i}")).collect();
    let mut test = AgentTest::promoting(&names);
    let pushes = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&pushes);
    test.repository.inject_faults(move |call| {
        if matches!(call, simulated::GitCall::Publish(branch) if branch.as_str() == "main") {
            count.fetch_add(1, Ordering::Relaxed);
        }
        simulated::GitFault::None
    });
    test.repository.refuse_pushes(Some("the branch is protected"));
    test.run_for(200);
    let pushes = pushes.load(Ordering::Relaxed);
    assert!(pushes <= 5 * 8, "{pushes}");
    test.repository.refuse_pushes(None);
    test.run_for(120);
    assert_eq!(test.commits("promote "), 30);
}

#[test]
fn a_promotion_is_not_pushed_while_the_watch_of_deployments_fails() {
    let mut test = AgentTest::deciding();
    test.repository.set_reachable(false);
    test.run_for(30);
    assert!(test.message().contains("all steps completed"), "{}", test.message());
    test.cluster.stop_watching(&Kind::DEPLOYMENT);
    test.repository.set_reachable(true);
    test.run_for(120);
    assert_eq!(test.promoted(), (0, "1.0.0".to_owned()));
    assert!(test.message().contains("the Deployment watch is failing"), "{}", test.message());
    test.cluster.start_watching(&Kind::DEPLOYMENT);
    test.run_for(30);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
}

#[test]
fn a_freeze_that_is_pushed_before_the_promotion_holds_it_until_it_is_deleted() {
    let mut test = AgentTest::deciding();
    test.write(".serin/freeze", "reason: holidays\n");
    test.run_for(60);
    assert_eq!(test.promoted(), (0, "1.0.0".to_owned()));
    assert_eq!(test.message(), "all steps completed: frozen: holidays");
    test.write(".serin/freeze", &"#".repeat(100_000));
    test.fetch();
    test.run_for(60);
    assert!(test.message().contains("frozen: invalid file .serin/freeze"), "{}", test.message());
    test.remove(&[".serin/freeze"]);
    test.write(".serin/freeze.yaml", "reason: holidays\n");
    test.fetch();
    test.run_for(60);
    let wrong_name = "frozen: invalid file .serin/freeze.yaml:1:1: the name must be .serin/freeze";
    assert!(test.message().contains(wrong_name), "{}", test.message());
    test.remove(&[".serin/freeze.yaml"]);
    test.fetch();
    test.run_for(60);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
}

#[test]
fn a_decision_is_noted_in_the_manifest_if_the_settings_ask_for_it() {
    let source = SourceOptions { annotates_outcomes: true, ..SourceOptions::unrestricted("main", "prod") };
    let mut test = AgentTest::following(vec![source], STEPS);
    test.run_for(20);
    test.push_candidate("2.0.0", STEPS);
    test.run_for(60);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
    let files = test.repository.files(&test.repository.tip(&test.branch).unwrap());
    let manifest = String::from_utf8_lossy(&files[&TreePath::new(AGENT)]).into_owned();
    let note = manifest.lines().find(|line| line.contains("serin.dev/last-promotion")).unwrap_or_default();
    assert!(note.contains("pack 2.0.0, 2026-01-01T00:00:") && note.contains("1 step completed"), "{manifest}");

    // A note that cannot be added does not hold the decision.
    let shared = "  namespace: prod\n  labels: &notes {team: shop}\n  annotations: *notes\n";
    let manifest = agent("3.0.0", STEPS).replacen("1.0.0", "2.0.0", 1).replace("  namespace: prod\n", shared);
    test.write(AGENT, &manifest);
    test.fetch();
    test.run_for(60);
    assert_eq!(test.promoted(), (2, "3.0.0".to_owned()));
    let files = test.repository.files(&test.repository.tip(&test.branch).unwrap());
    assert!(!String::from_utf8_lossy(&files[&TreePath::new(AGENT)]).contains("last-promotion"));
}

#[test]
fn a_promotion_that_is_reverted_before_the_next_reconcile_is_not_repeated() {
    let mut test = AgentTest::deciding();
    test.run(&Task::Publish(SourceName::new("main"))).unwrap();
    assert_eq!(test.promoted(), (1, "1.0.0".to_owned()));
    test.write(AGENT, &agent("2.0.0", STEPS));
    test.restart();
    test.run_for(60);
    assert_eq!(test.promoted(), (1, "1.0.0".to_owned()));
    assert_eq!(test.commits("roll back "), 1);
}

#[test]
fn a_reverted_promotion_does_not_start_again_after_the_git_server_returned_an_old_commit() {
    let mut test = AgentTest::deciding();
    test.run_for(60);
    test.restart();
    test.repository.inject_faults(|_| simulated::GitFault::StaleFetch(1));
    test.run_until_publish();
    test.repository.inject_faults(|_| simulated::GitFault::None);
    test.run_for(60);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
    test.push_candidate("2.0.0", STEPS);
    test.run_for(60);
    assert_eq!(test.promoted(), (1, "1.0.0".to_owned()));
}

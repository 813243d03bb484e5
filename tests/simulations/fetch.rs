//! The git server gives no answer, or an old one.

use super::*;

impl AgentTest {
    /// The error of a fetch.
    fn fetch_error(&self, source: &str) -> String {
        let (leading, task) = (Leading::alone(), Task::Fetch(SourceName::new(source)));
        self.controller.run(&leading, &task).now_or_never().unwrap().unwrap_err().to_string()
    }
}

#[test]
fn readiness_names_the_current_commit() {
    let mut test = AgentTest::alone(STEPS);
    let source = Arc::clone(test.controller.sources.iter().next().unwrap());
    let result = || source.summary().borrow().clone();
    assert_eq!(result(), None);
    for _ in 0..2 {
        test.write("prod/pack-4.yaml", &pack("prod", "4.0.0"));
        test.fetch();
        test.run_for(5);
        let tip = test.repository.tip(&test.branch).unwrap();
        assert_eq!(result(), Some(format!("at {}", tip.short())));
    }
    let tip = test.repository.tip(&test.branch).unwrap();
    test.repository.person("A Person").delete_branch(&test.branch);
    test.fetch();
    test.run_for(5);
    assert_eq!(result(), Some(format!("at {}; git: branch \"main\" not found", tip.short())));
}

#[test]
fn a_missing_directory_is_reported_and_delays_no_other_source() {
    let mut test = AgentTest::new(STEPS);
    assert_eq!(test.fetch_error("copies"), r#"git: directory "copies" not found"#);
    test.fetch_source("copies");
    test.run_for(20);
    assert!(test.live_agent().is_some());
    test.write("copies/map.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: late, namespace: prod}\n");
    test.run_for(400);
    assert!(test.live(Kind::CONFIG_MAP, "late").is_some(), "the next poll finds it");
}

#[test]
fn a_commit_that_cannot_be_loaded_is_reported_until_a_newer_one_is() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(20);
    let before = test.repository.tip(&test.branch).unwrap();
    test.write("prod/more.yaml", "");
    let large = test.repository.tip(&test.branch).unwrap();
    let is_large = simulated::GitCall::Snapshot(large.clone());
    test.repository.inject_faults(move |call| {
        let error = RepositoryError::TooLarge { address: "git".into(), why: "more than 9 files".into() };
        if *call == is_large { simulated::GitFault::FailBefore(error) } else { simulated::GitFault::None }
    });
    let summary = |test: &AgentTest| test.controller.sources.iter().next().unwrap().summary().borrow().clone().unwrap();
    test.fetch();
    test.run_for(20);
    let problem = format!("commit {} is not applied: git is too large: more than 9 files", large.short());
    assert_eq!(summary(&test), format!("at {}; {problem}", before.short()));
    assert_eq!(test.condition("Synced").unwrap()["message"], problem);
    test.write("prod/more.yaml", "---");
    test.run_for(60);
    assert_eq!(summary(&test), format!("at {}", test.repository.tip(&test.branch).unwrap().short()));
    assert_eq!(test.condition("Synced"), None);
}

#[test]
fn a_deleted_branch_is_reported_and_its_objects_stay() {
    let mut test = AgentTest::new(STEPS);
    test.run_for(20);
    let tip = test.repository.tip(&test.branch).unwrap();
    test.repository.person("A Person").delete_branch(&test.branch);
    assert_eq!(test.fetch_error("main"), r#"git: branch "main" not found"#);
    test.fetch();
    test.run_for(120);
    assert!(test.live_agent().is_some());
    test.repository.person("A Person").force_push(&test.branch, &tip);
    test.write("prod/pack-4.yaml", &pack("prod", "4.0.0"));
    test.run_for(600);
    assert!(test.live(Kind::PROMPT_PACK, "pack-4-0-0").is_some());
}

#[test]
fn an_old_answer_of_the_git_server_after_our_push_is_not_a_revert() {
    let mut test = AgentTest::new(STEPS);
    test.run_for(20);
    test.push_candidate("2.0.0", STEPS);
    while test.promoted().0 == 0 {
        test.run_for(1);
    }
    test.repository.inject_faults(|call| match call {
        simulated::GitCall::Fetch => simulated::GitFault::StaleFetch(1),
        _ => simulated::GitFault::None,
    });
    test.fetch();
    test.run_for(5);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
    // Half a minute later, the old commit can only be a forced push.
    test.run_for(40);
    test.fetch();
    test.run_for(5);
    assert_eq!(test.promoted().1, "1.0.0");
}

#[test]
fn a_signed_branch_cannot_be_reset_to_an_older_commit() {
    let source = SourceOptions { requires_signatures: true, ..SourceOptions::unrestricted("main", "prod") };
    let mut test = AgentTest::following(vec![source], STEPS);
    let older = test.repository.tip(&test.branch).unwrap();
    test.push_files(&[("prod/pack-4.0.0.yaml", pack("prod", "4.0.0"))]);
    let objects = test.cluster.all_objects().len();
    test.repository.person("A Person").force_push(&test.branch, &older);
    test.fetch();
    test.run_for(60);
    assert!(test.fetch_error("main").contains("push a new signed commit"), "{}", test.fetch_error("main"));
    assert_eq!(test.cluster.all_objects().len(), objects);
}

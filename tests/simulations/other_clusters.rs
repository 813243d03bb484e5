//! Several clusters that follow the same branch.

use super::*;
use serin_report::status_branch::render_cluster;
use serin_report::{ClusterRecord, DecidedDirectory};

impl AgentTest {
    /// Another cluster writes its record.
    fn write_record(&self, decides: Vec<DecidedDirectory>) {
        let record = ClusterRecord::new(&ClusterName::new("other"), decides, self.clock.now());
        let (path, text) = render_cluster(&record);
        let branch = BranchName::new("serin/status/other");
        self.repository.person("Serin").write(&branch, path.as_str(), &String::from_utf8(text).unwrap());
    }
}

#[test]
fn another_cluster_that_decides_about_the_same_manifests_is_reported_until_it_stops() {
    let mut test = AgentTest::new(STEPS);
    let directory =
        DecidedDirectory { branch: test.branch.clone(), path: TreePath::new(""), requires_signatures: false };
    test.write_record(vec![directory]);
    test.run_for(60);
    assert_eq!(test.main_source().status().rivals, [ClusterName::new("other")]);
    test.push_candidate("2.0.0", STEPS);
    test.run_for(60);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()), "both clusters go on");
    test.write_record(Vec::new());
    test.run_for(2 * 3600);
    assert_eq!(test.main_source().status().rivals, []);
}

#[test]
fn each_cluster_tells_the_others_once_a_day_about_which_manifests_it_decides() {
    let mut test = AgentTest::alone(STEPS);
    let record = |test: &AgentTest| {
        let tip = test.repository.tip(&BranchName::new(STATUS_BRANCH)).unwrap();
        read_document::<ClusterRecord>(&test.repository.files(&tip)[&TreePath::new("cluster.yaml")]).unwrap()
    };
    test.run_for(60);
    let directory =
        DecidedDirectory { branch: test.branch.clone(), path: TreePath::new("prod"), requires_signatures: false };
    let first = record(&test);
    assert_eq!((first.active_on.to_string().as_str(), &first.decides), ("2026-01-01", &vec![directory]));
    let commits = |test: &AgentTest| test.repository.log(&BranchName::new(STATUS_BRANCH)).len();
    let before = commits(&test);
    test.run_for(24 * 3600);
    assert_eq!((record(&test).active_on.to_string().as_str(), commits(&test)), ("2026-01-02", before + 1));
}

#[test]
fn a_second_installation_with_the_same_cluster_name_leaves_the_status_branch_to_the_first() {
    let mut test = AgentTest::alone(STEPS);
    let branch = BranchName::new(STATUS_BRANCH);
    let start_in = |test: &mut AgentTest, namespace: &str| {
        let lease = ObjectKey::new(Kind::LEASE, namespace, "serin");
        test.cluster.create("serin", &Object::bare(&lease)).unwrap();
        test.options.installation = Some(serin_manifest::apply::Installation { lease });
        test.restart();
        test.run_for(600);
        test.repository.tip(&branch)
    };
    let of_first = start_in(&mut test, "team-a");
    assert_eq!(start_in(&mut test, "team-b"), of_first);

    let without_record = [(TreePath::new("cluster.yaml"), None)].into();
    test.repository.person("A Person").commit(&branch, without_record, "hand over");
    test.run_for(900);
    assert!(test.published("cluster.yaml").contains("identity"));
}

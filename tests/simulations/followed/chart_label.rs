//! With `reconcileStrategy: Revision`, each commit changes the label `helm.sh/chart`.

use super::floating_tags::push_image;
use super::*;

fn stamp(test: &mut AgentTest, number: u32) {
    let metadata = json!({"labels": {"helm.sh/chart": format!("bot-{number}")}, "annotations": {REVISION_ANNOTATION: number.to_string()}});
    test.patch(Kind::DEPLOYMENT, &json!({"spec": {"template": {"metadata": metadata}}}));
}

fn stamped(tag: &str) -> AgentTest {
    let mut test = installed();
    test.release("1.0.0", tag, 0);
    push_image(&test, "01");
    stamp(&mut test, 1);
    joined(test, "replicas: 2", STEPS)
}

#[test]
fn a_new_label_neither_starts_nor_restarts_a_rollout() {
    let mut test = stamped("1.1.0");
    let pods = test.templates();
    stamp(&mut test, 2);
    assert_eq!(test.templates(), pods);
    test.release("brief", "kind", 60);
    assert!(!test.published("prod/agent/status.yaml").contains("pod settings"));
    let mut wait = test.begin_wait();
    stamp(&mut test, 3);
    test.run_for(400);
    assert!(test.poll(&mut wait).starts_with("Live"), "{}", test.poll(&mut wait));
    assert_eq!(
        (test.started_rollouts(), &test.templates()[0]["metadata"]["labels"]["helm.sh/chart"]),
        (1, &json!("bot-2"))
    );
}

#[test]
fn a_revert_is_stable_and_a_rejected_version_stays_rejected_with_any_label() {
    let mut test = stamped("1.1.0");
    stamp(&mut test, 2);
    test.release("brief", "rude", 60);
    test.deploy();
    stamp(&mut test, 3);
    test.assert_status(AgentHealth::Healthy, "rolled back");
    test.release("brief", "rude", 0);
    stamp(&mut test, 4);
    test.assert_status(AgentHealth::Degraded, "this version has come back");
    assert_eq!(test.started_rollouts(), 1);
}

#[test]
fn a_label_that_the_service_selects_is_part_of_the_version() {
    let mut test = stamped("1.1.0");
    stamp(&mut test, 2);
    test.patch(Kind::SERVICE, &json!({"spec": {"selector": {"helm.sh/chart": "bot-2"}}}));
    test.run_for(200);
    assert_eq!(test.templates()[0]["metadata"]["labels"]["helm.sh/chart"], "bot-2", "{}", test.message());
}

pub(super) fn with_moved_tag() -> AgentTest {
    let mut test = stamped("latest");
    push_image(&test, "02");
    stamp(&mut test, 2);
    test.run_for(40);
    test
}

#[test]
fn a_new_label_still_finds_a_moved_tag() {
    let mut test = with_moved_tag();
    stamp(&mut test, 3);
    test.run_for(500);
    assert_eq!((test.pods_of("agent-stable").as_str(), test.started_rollouts()), ("2 bot:latest@sha256:02 brief", 1));
}

const CHART: &str = "app/Chart.yaml";

/// Commits a chart with this version, together with an edit of the values.
fn push_chart(test: &mut AgentTest, version: &str, old: &str, new: &str) -> CommitSha {
    let chart = format!("name: bot\nversion: {version}\n");
    test.push_files(&[(CHART, chart), (VALUES, test.in_git(VALUES).replace(old, new))]);
    test.repository.tip(&test.branch).unwrap()
}

/// `helm upgrade`, which reports no commit.
fn upgrade(test: &mut AgentTest, label: &str) {
    test.deploy();
    set_label(test, label);
}

fn set_label(test: &mut AgentTest, label: &str) {
    test.patch(Kind::DEPLOYMENT, &json!({"spec": {"template": {"metadata": {"labels": {"helm.sh/chart": label}}}}}));
}

fn with_chart() -> AgentTest {
    let mut test = installed();
    push_chart(&mut test, "1.0.0", "shop", "shop");
    upgrade(&mut test, "bot-1.0.0");
    joined(test, "replicas: 2", STEPS)
}

#[test]
fn the_label_shows_that_plain_helm_has_deployed_a_new_version_of_the_chart() {
    let mut test = with_chart();
    for (version, host, label) in
        [("1.0.1", "shop", "bot-1.0.1"), ("1.0.0", "shop", "bot-1.0.0"), ("2.0.0+a", "store", "bot-2.0.0_a")]
    {
        let commit = push_chart(&mut test, version, "shop", host);
        test.assert_result(&commit, "Unknown");
        upgrade(&mut test, label);
        test.assert_result(&commit, "Live(");
        // `serin wait` of all releases reads this.
        assert!(test.published("prod/agent/status.yaml").contains(&format!("applied: {commit}")));
    }
    // The pipeline of a commit can run after the next push.
    let earlier = push_chart(&mut test, "2.1.0", "store", "store");
    let later = push_chart(&mut test, "2.2.0", "store", "store");
    upgrade(&mut test, "bot-2.1.0");
    test.assert_result(&earlier, "Live(");
    test.assert_result(&later, "Unknown");
    upgrade(&mut test, "bot-2.2.0");
    assert_eq!(test.started_rollouts(), 0);

    // Helm still reports no commits, and those that only changed the label are no suspects.
    let good = test.in_git(VALUES);
    test.release("brief", "rude", 60);
    assert_eq!(test.in_git(VALUES), good, "{}", test.message());
    assert_eq!(test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status/followed/changes/applied"), None);
}

#[test]
fn a_label_that_is_older_than_the_commit_shows_nothing() {
    let with =
        |version| format!("name: bot\nversion: 1.0.0\ndependencies: [{{name: app, alias: web, version: '{version}'}}]");
    let second = "app/second/Chart.yaml";
    for commits in [
        vec![(VALUES, FIRST.replace("shop", "store"))],
        vec![(CHART, with("3.2.0")), (CHART, with("3.1.0"))],
        vec![(CHART, with("3.1.x")), (CHART, with("3.1.0"))],
        vec![(second, with("3.1.0"))],
        vec![(second, with("3.0.0")), (second, with("3.1.0"))],
    ] {
        let mut test = installed();
        test.write(CHART, &with("3.0.0"));
        upgrade(&mut test, "web-3.0.0");
        let mut test = joined(test, "replicas: 2", STEPS);
        test.push_files(&[(CHART, with("3.1.0"))]);
        upgrade(&mut test, "web-3.1.0");
        test.assert_result(&test.repository.tip(&test.branch).unwrap(), "Live(");
        for commit in &commits {
            test.push_files(std::slice::from_ref(commit));
            let result = test.result_of(&test.repository.tip(&test.branch).unwrap());
            assert!(result.starts_with("Unknown"), "{commits:?}: {result}");
        }
    }
}

#[test]
fn a_label_that_a_rollback_has_restored_confirms_no_other_files() {
    for is_pushed_first in [false, true] {
        let mut test = with_chart();
        let bump = push_chart(&mut test, "1.0.1", "shop", "shop");
        upgrade(&mut test, "bot-1.0.1");
        test.assert_result(&bump, "Live(");
        let mut commit = is_pushed_first.then(|| push_chart(&mut test, "1.0.0", "brief", "rude"));
        set_label(&mut test, "bot-1.0.0");
        let commit = commit.get_or_insert_with(|| push_chart(&mut test, "1.0.0", "brief", "rude"));
        test.assert_result(commit, "Unknown");
    }
}

#[test]
fn a_label_confirms_a_commit_that_serin_has_not_fetched_yet() {
    let mut test = with_chart();
    for version in ["1.0.1", "1.0.2"] {
        let chart = format!("name: bot\nversion: {version}\n");
        test.commit([(TreePath::new(CHART), Some(chart.into_bytes()))].into());
        set_label(&mut test, &format!("bot-{version}"));
        test.assert_result(&test.repository.tip(&test.branch).unwrap(), "Live(");
    }
}

#[test]
fn a_label_from_a_working_tree_confirms_no_later_commit() {
    let mut test = with_chart();
    set_label(&mut test, "bot-1.0.1");
    let commit = push_chart(&mut test, "1.0.1", "brief", "rude");
    test.assert_result(&commit, "Unknown");
}

#[test]
fn a_bad_release_with_a_new_version_of_the_chart_is_reverted() {
    let mut test = with_chart();
    let bad = push_chart(&mut test, "1.0.1", "brief", "rude");
    upgrade(&mut test, "bot-1.0.1");
    test.run_for(60);
    test.assert_result(&bad, "Failed");
    assert_eq!(test.in_git(VALUES), FIRST, "{}", test.message());
    // A fix takes the number of the reverted version, whose label the Deployment still has.
    let fix = push_chart(&mut test, "1.0.1", "brief", "kind");
    test.assert_result(&fix, "Pending");
    test.assert_status(AgentHealth::Progressing, "to deploy the revert commit");
    upgrade(&mut test, "bot-1.0.1");
    test.run_for(400);
    test.assert_result(&fix, "Live(");
}

#[test]
fn a_new_version_of_the_chart_gets_the_verdict_on_a_moved_tag() {
    let mut test = installed();
    push_image(&test, "01");
    push_chart(&mut test, "1.0.0", "1.0.0", "latest");
    upgrade(&mut test, "bot-1.0.0");
    let mut test = joined(test, "replicas: 2", STEPS);
    let commit = push_chart(&mut test, "1.0.1", "shop", "shop");
    push_image(&test, "02");
    upgrade(&mut test, "bot-1.0.1");
    test.run_looking(90, |test| test.assert_result(&commit, "Pending"));
    test.abort_in_cluster();
    test.run_for(60);
    test.assert_result(&commit, "Failed");
    assert_eq!(test.commits("roll back"), 0);
}

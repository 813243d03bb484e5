//! The list of releases: merges, and returns to earlier versions.

use super::app::{APP, AppTest, TESTS, tests_for};
use super::*;
use serin::cli::exit::ExitStatus;
use serin_engine::state::recorded::RolloutState;
use serin_engine::state::releases::{MAX_RELEASES, ReleaseOutcome};

const FAILED: Option<ExitStatus> = Some(ExitStatus::Findings);
const PASSED: Option<ExitStatus> = Some(ExitStatus::Ok);

fn with_argo_cd() -> [AppTest; 2] {
    [AppTest::followed(), AppTest::in_place("Deployment")].map(|mut app| {
        app.use_argo_cd();
        app
    })
}

impl AgentTest {
    pub(super) fn state(&self) -> RolloutState {
        RolloutState::read(&self.live_agent().unwrap(), self.live(Kind::AGENT_ROLLOUT, "agent").as_deref()).unwrap()
    }
}

impl AppTest {
    fn commit_tag(&mut self, old: &str, new: &str) -> CommitSha {
        self.commit(APP, &self.test.in_git(APP).replace(&format!("{old} # by hand"), &format!("{new} # by hand")))
    }

    /// Commits a file in a clone that is at `old`, runs `git pull`, and pushes.
    fn pull(&mut self, old: &CommitSha, file: &str, text: &str) -> CommitSha {
        let person = self.test.repository.person("bob");
        let clone = BranchName::new("clone");
        person.force_push(&clone, old);
        let own = person.write(&clone, file, text);
        let merge =
            person.merge(&self.test.branch, &own, &self.tip(), self.test.repository.edits_between(old, &self.tip()));
        self.test.fetch();
        merge
    }

    /// Serin pushes no revert in place, so a person does what `serin rollback` does.
    pub(super) fn roll_back_in_place(&mut self) {
        let status = wording::view(&self.test).status;
        if !status.mode().runs_pods() && status.releases().last().unwrap().outcome == ReleaseOutcome::Rejected {
            let files = self.test.repository.files(status.last_commit_of(status.previous_release().unwrap()).unwrap());
            self.commit(APP, str::from_utf8(&files[&TreePath::new(APP)]).unwrap());
        }
    }

    fn outcomes(&self) -> Vec<ReleaseOutcome> {
        self.test.state().releases.iter().map(|release| release.outcome).collect()
    }
}

#[test]
fn after_a_pull_only_the_bad_commit_is_reverted() {
    for mut app in with_argo_cd() {
        let old_clone = app.tip();
        let good = app.commit_tag("1.0", "1.6");
        app.sync(400);
        let bad = app.commit_tag("1.6", "rude");
        let note = app.pull(&old_clone, "notes.md", "text");
        app.sync(120);
        app.roll_back_in_place();
        assert!(app.test.in_git(APP).contains("bot:1.6 # by hand"), "{}", app.test.in_git(APP));
        app.sync(120);
        app.test.assert_git_wait(&good, PASSED, "was live");
        app.test.assert_git_wait(&bad, FAILED, "is broken");
        app.test.assert_git_wait(&note, PASSED, "changes no manifests");
    }
}

#[test]
fn a_pull_has_the_verdict_of_the_commits_that_it_pushes() {
    for mut app in with_argo_cd() {
        let old_clone = app.tip();
        app.commit("notes.md", "text");
        app.test.run_for(30);
        let merge = app.pull(&old_clone, APP, &app.test.in_git(APP).replace("1.0 # by", "rude # by"));
        app.test.run_for(30);
        app.test.assert_git_wait(&merge, None, "waiting for your tool");
        app.sync(120);
        app.test.assert_git_wait(&merge, FAILED, "is broken");
        app.test.assert_cluster_wait(&merge, "is broken");
    }
}

#[test]
fn a_return_to_any_promoted_version_needs_no_rollout_even_if_it_would_fail() {
    for mut app in with_argo_cd() {
        let tags = ["1.0", "2.0", "3.0", "4.0", "5.0"];
        for [old, new] in tags.array_windows() {
            app.commit_tag(old, new);
            app.sync(400);
        }
        let rollouts = app.test.state().started_rollouts;
        let back = app.commit_tag("5.0", "2.0");
        app.sync(120);
        assert_eq!(app.test.state().started_rollouts, rollouts);
        assert_eq!(app.test.repository.tip(&app.test.branch), Some(back.clone()));
        app.test.assert_git_wait(&back, PASSED, "live");
        let last = app.test.state().releases.pop().unwrap();
        assert_eq!((last.outcome, last.returns_to, last.commits), (ReleaseOutcome::Restored, Some(2), vec![back]));

        *app.vendor.lock() = "rude";
        for [old, new] in ["2.0", "3.0", "5.0", "4.0", "5.0"].array_windows() {
            let forward = app.commit_tag(old, new);
            app.sync(400);
            assert_eq!((app.tip(), app.test.state().started_rollouts), (forward, rollouts));
            assert_eq!(app.outcomes().last(), Some(&ReleaseOutcome::Restored));
            let message = app.test.message();
            assert!(!message.contains(&format!("bot:{new} (was")), "{message}");
        }
    }
}

#[test]
fn a_revert_that_gives_a_new_version_is_tested_and_never_undone() {
    let [mut app, _] = with_argo_cd();
    app.commit_tag("1.0", "2.0");
    app.sync(400);
    app.commit(APP, &app.test.in_git(APP).replace("brief", "kind"));
    app.sync(400);
    // Only the first image fails this case.
    app.commit(TESTS, &tests_for(&["1.0bot"]));
    app.sync(60);
    let revert = app.commit_tag("2.0", "1.0");
    app.sync(400);
    assert_eq!(app.outcomes().last(), Some(&ReleaseOutcome::Rejected));
    assert_eq!(app.tip(), revert);
    app.test.assert_git_wait(&revert, FAILED, "takes back what came after release 1");
}

#[test]
fn the_status_branch_restores_the_releases_and_their_verdicts() {
    let [mut app, _] = with_argo_cd();
    let good = app.commit_tag("1.0", "2.0");
    app.sync(400);
    let bad = app.commit_tag("2.0", "rude");
    app.sync(120);
    let before = app.test.state().releases;
    app.test.cluster.delete_by_hand("kubectl", &key(Kind::AGENT_ROLLOUT, "agent"));
    app.test.run_for(30);
    app.sync(120);
    assert_eq!(app.test.state().releases[..before.len()], before);
    app.test.assert_git_wait(&good, PASSED, "was live");
    app.test.assert_git_wait(&bad, FAILED, "is broken");
    app.test.assert_cluster_wait(&bad, "is broken");
}

#[test]
fn a_commit_keeps_its_verdict_behind_many_commits_of_other_teams() {
    let [mut app, _] = with_argo_cd();
    let good = app.commit_tag("1.0", "2.0");
    for count in 0..1100 {
        app.test.repository.person("bob").write(&app.test.branch, "README.md", &count.to_string());
    }
    app.test.fetch();
    app.sync(400);
    app.test.restart();
    app.test.run_for(60);
    app.test.assert_git_wait(&good, PASSED, "is live");
    app.test.assert_cluster_wait(&good, "Live(");
    app.test.assert_cluster_wait(&app.tip(), "Live(");
}

#[test]
fn the_list_has_a_limit_and_git_still_has_the_verdict_on_an_older_commit() {
    let [mut app, _] = with_argo_cd();
    let bad = app.commit_tag("1.0", "rude");
    app.sync(120);
    app.sync(60);
    for [old, new] in [["1.0", "2.0"], ["2.0", "1.0"]].into_iter().cycle().take(MAX_RELEASES + 1) {
        app.commit_tag(old, new);
        app.sync(if app.outcomes().len() < 5 { 400 } else { 40 });
    }
    assert_eq!(app.outcomes().len(), MAX_RELEASES);
    app.test.assert_git_wait(&bad, FAILED, "is broken");
    app.test.assert_cluster_wait(&bad, "Unknown(\"the commit is older than");
}

#[test]
fn after_a_rollback_of_helm_git_follows_the_cluster_and_the_commit_can_be_deployed_again() {
    let mut app = AppTest::followed();
    let mut commits = Vec::new();
    for [old, new] in ["1.0", "2.0", "3.0"].array_windows() {
        commits.push(app.commit_tag(old, new));
        app.apply();
        app.report(&app.tip(), 400);
    }
    app.apply_manifests(&app.rendered(&commits[0]));
    app.test.run_for(120);
    let status = wording::view(&app.test).status;
    assert_eq!(status.last_commit_of(status.previous_release().unwrap()), Some(&commits[0]));
    assert_eq!(status.release_views()[3].commits, []);

    app.test.add_pod_fault("bot:3.0", json!({"startsIn": 60}));
    app.deploy(20);
    app.test.assert_git_wait(&commits[1], None, "");
    app.test.run_for(120);
    app.test.assert_git_wait(&commits[1], PASSED, "is live");
    assert_eq!(wording::view(&app.test).status.release_views()[2].commits, commits[1..]);
}

#[test]
fn if_a_return_fails_its_check_a_rollback_leaves_it() {
    let [mut app, _] = with_argo_cd();
    for [old, new] in ["1.0", "poor", "1.0"].array_windows() {
        app.commit_tag(old, new);
        app.sync(400);
    }
    app.commit(TESTS, &tests_for(&["poor"]));
    app.commit_tag("1.0", "poor");
    app.sync(200);
    app.assert(AgentHealth::Degraded, "False", "run `serin rollback prod/agent`");
    assert_eq!(wording::view(&app.test).status.previous_release().unwrap().number, 3);
}

#[test]
fn after_a_roll_forward_the_previous_release_is_the_one_just_before() {
    let [mut app, _] = with_argo_cd();
    let mut previous = Vec::new();
    for [old, new] in ["1.0", "2.0", "3.0", "4.0", "3.0", "2.0", "4.0"].array_windows() {
        app.commit_tag(old, new);
        app.sync(400);
        previous.push(wording::view(&app.test).status.previous_release().unwrap().number);
    }
    // Releases 5 and 6 go back, so the next rollback goes further back. Release 7 goes forward.
    assert_eq!(previous, [1, 2, 3, 2, 1, 6]);
}

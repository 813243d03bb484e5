//! `serin promote`, `abort`, `resume` and `retry` with real git, without a cluster.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use serin_io::clock::{Clock as _, SystemClock};

use crate::cli::program::{Output, in_clone, run, serin_in};
use serin_test_support::git_clone::{Clone, HERMETIC, hermetic_git};
use serin_test_support::manifests::Manifest;
use serin_test_support::process;
use serin_test_support::signing_keys::SigningKeys;

const FILE: &str = "prod/assistant.yaml";

/// A repository whose agent has a rollout of 2.0.0 at step 2, and a clone of it.
struct Team {
    server: PathBuf,
    clone: Clone,
}

fn manifest() -> Manifest {
    Manifest::new(&["25", "forever", "50", "100"])
}

fn with_candidate() -> String {
    manifest().candidate("2.0.0").render("shop")
}

impl Team {
    fn new() -> Self {
        let server = process::scratch("server");
        let created = hermetic_git().args(["init", "--quiet", "--bare", "--initial-branch=main"]).arg(&server).status();
        assert!(created.unwrap().success());
        let team = Self { clone: Clone::of(&server.display().to_string()), server };
        team.clone.write("notes.txt", "one\n");
        team.clone.push_file(FILE, &manifest().render("shop"), "add the agent");
        team.clone.push_file(FILE, &with_candidate(), "try 2.0.0");
        team
    }

    /// Writes the status branch, as Serin does.
    fn with_status(self, phase: &str, step: u32) -> Self {
        let serin = self.colleague();
        serin.git(&["switch", "--quiet", "--orphan", "serin/status/prod"]);
        let rollout = format!(
            "rollout:\n  id: r-1\n  step: {step}\n  steps: 4\n  desiredWeight: 25\n  deliveredWeight: 25\n  \
             candidateVersion: 2.0.0\n  startedAt: 2026-01-01T00:00:00Z\n"
        );
        let rollout = if phase == "idle" { "" } else { &rollout };
        let status = format!("version: 1\nagent: {{namespace: shop, name: assistant}}\nphase: {phase}\n{rollout}");
        serin.write("shop/assistant/status.yaml", &status);
        serin.commit("status");
        serin.git(&["push", "--quiet", "--force", "origin", "serin/status/prod"]);
        self
    }

    /// Writes the record of the cluster to the status branch, as Serin does.
    fn with_cluster(self, name: &str, decides: &str) -> Self {
        let serin = self.colleague();
        serin.git(&["switch", "--quiet", "--orphan", &format!("serin/status/{name}")]);
        let today = SystemClock.now().strftime("%Y-%m-%d");
        serin.write("cluster.yaml", &format!("version: 1\ncluster: {name}\nactiveOn: {today}\ndecides: [{decides}]\n"));
        serin.commit("status");
        serin.git(&["push", "--quiet", "--force", "origin", &format!("serin/status/{name}")]);
        self
    }

    /// Another clone.
    fn colleague(&self) -> Clone {
        Clone::of(&self.server.display().to_string())
    }

    fn serin(&self, args: &[&str]) -> Output {
        serin_in(self.clone.directory(), args)
    }

    #[track_caller]
    fn fails(&self, args: &[&str], code: i32, message: &str) {
        let (before, tip) = (self.state(), self.tip());
        let output = self.serin(args);
        assert_eq!(output.code, code, "{}", output.stderr);
        assert!(output.stderr.contains(message), "{}", output.stderr);
        assert_eq!((self.state(), self.tip()), (before, tip), "{}", output.stderr);
    }

    /// What the user has checked out, staged and changed.
    fn state(&self) -> [String; 3] {
        [&["rev-parse", "HEAD"][..], &["diff", "HEAD"], &["diff", "--cached"]].map(|args| self.clone.git(args))
    }

    fn tip(&self) -> String {
        self.on_server(&["rev-parse", "main"])
    }

    fn on_server(&self, args: &[&str]) -> String {
        let output = hermetic_git().arg("-C").arg(&self.server).args(args).output().unwrap();
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    /// The manifest on the server.
    fn pushed(&self) -> String {
        self.on_server(&["show", &format!("main:{FILE}")]) + "\n"
    }

    /// A colleague pushes during the next push from the clone.
    fn race(&self, path: &str, text: &str) {
        let colleague = self.colleague();
        colleague.write(path, text);
        colleague.commit("at the same time");
        let script = format!(
            "test -e raced && exit 0; touch raced; unset GIT_DIR; git -C '{}' push --quiet origin main",
            colleague.directory().display()
        );
        process::install_hook(&self.clone.path(".git"), "pre-push", &script);
    }
}

#[test]
fn a_promotion_is_pushed_and_other_changes_of_the_user_stay() {
    let team = Team::new().with_status("stepping", 2);
    team.clone.write("notes.txt", "two\n");
    team.clone.write("staged.txt", "new\n");
    team.clone.git(&["add", "staged.txt"]);
    let output = team.serin(&["promote", "assistant", "--yes", "-m", "Friday is the launch"]);
    assert_eq!(output.code, 0, "{}", output.stderr);
    let effect = "When Serin fetches this commit, pack 2.0.0 gets all traffic instead of 25% once its pods are \
                  available, and the remaining steps are skipped.\n  hint: to end only the pause";
    assert!(output.stderr.starts_with(effect), "{}", output.stderr);
    let lines =
        ["--- a/prod/assistant.yaml", "-    version: 1.0.0 # what", "+    version: 2.0.0 # what", "-    candidate:"];
    lines.iter().for_each(|line| assert!(output.stdout.contains(line), "{}", output.stdout));
    assert_eq!(team.pushed(), manifest().render("shop").replace("1.0.0", "2.0.0"));
    let log = team.on_server(&["log", "-1", "--format=%an: %B", "--name-only", "main"]);
    let trailers = "Rollout-Agent: shop/assistant\nRollout-Id: r-1\nRollout-Outcome: promoted\n\
                    Rollout-Candidate: pack 2.0.0\nRollout-Stable: pack 1.0.0\nRollout-Step: 2/4";
    let subject = "promote shop/assistant to pack 2.0.0 at step 2 of 4";
    assert_eq!(log, format!("Test Person: {subject}\n\nFriday is the launch\n\n{trailers}\n\n\n{FILE}"));
    assert_eq!(team.clone.git(&["status", "--porcelain"]), " M notes.txt\nA  staged.txt");
    assert_eq!(team.clone.head(), team.tip());
}

/// The `git log` commands of the documentation, for the agent of these tests.
fn documented_searches() -> Vec<String> {
    let page = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/concepts/history.md")).unwrap();
    let commands = page.lines().filter_map(|line| line.strip_prefix("$ ")).filter(|line| line.starts_with("git log"));
    let names = [("shop/bot", "shop/assistant"), ("clusters/prod/support-agent.yaml", FILE)];
    let adapt = |command: &str| names.iter().fold(command.to_owned(), |command, (from, to)| command.replace(from, to));
    commands.map(adapt).collect()
}

#[test]
fn git_log_says_what_runs_and_who_has_decided_it() {
    let team = Team::new().with_status("stepping", 2);
    for command in ["resume", "promote"] {
        assert_eq!(team.serin(&[command, "assistant", "--yes", "-m", "It is Friday"]).code, 0);
    }
    team.clone.push_file(FILE, &team.pushed().replace("replicas: 4", "replicas: 5"), "more pods");
    let log = |command: &str| {
        let mut shell = Command::new("sh");
        let output = shell.args(["-c", command]).envs(HERMETIC).current_dir(team.clone.directory()).output().unwrap();
        assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    let searches = documented_searches();
    let [decisions, rollout, version] = &searches[..] else { panic!("{searches:?}") };
    let subject = "promote shop/assistant to pack 2.0.0 at step 2 of 4";
    let version = log(version);
    for part in ["Author: Test Person", subject, "It is Friday", "-    version: 1.0.0", "+    version: 2.0.0"] {
        assert!(version.contains(part), "{version}");
    }
    let resumed = "resume the rollout of shop/assistant at step 2 of 4";
    let decisions = log(decisions);
    let lines: Vec<&str> = decisions.lines().map(|line| line.split_once(' ').unwrap().1).collect();
    assert_eq!(lines, [format!("Test Person: {subject}"), format!("Test Person: {resumed}")]);
    let (id, _) = rollout.split_once("Rollout-Id: ").unwrap();
    assert!(log(&format!("{id}Rollout-Id: r-1$'")).contains(resumed));
}

#[test]
fn an_aborted_candidate_can_be_retried() {
    let team = Team::new();
    assert_eq!(team.serin(&["abort", "shop/assistant", "--yes"]).code, 0);
    assert_eq!(team.pushed(), manifest().render("shop"));
    let team = team.with_status("stepping", 2);
    team.fails(&["retry", "assistant", "--yes"], 1, "is not rolled back yet");
    let team = team.with_status("idle", 0);
    let output = team.serin(&["retry", "assistant", "--yes"]);
    assert!(
        output.stderr.contains("a new rollout of pack 2.0.0 starts at step 1 of 4: setWeight 25"),
        "{}",
        output.stderr
    );
    assert!(team.pushed().contains("version: 2.0.0"), "{}", team.pushed());
    assert!(team.on_server(&["log", "-1", "--format=%s", "main"]).starts_with("try pack 2.0.0 again"));
}

#[test]
fn a_pause_is_resumed_with_the_step_on_the_status_branch() {
    let team = Team::new().with_status("stepping", 2);
    let output = team.serin(&["resume", "assistant", "--yes"]);
    let effect = "the pause ends, and pack 2.0.0 gets 50% of the traffic instead of 25% (step 3 of 4)";
    assert!(output.stderr.contains(effect), "{}", output.stderr);
    assert!(team.pushed().contains("    serin.dev/resume: r-1@2\n"), "{}", team.pushed());
    team.fails(&["resume", "assistant", "--yes"], 3, "already resumed in git");
    let team = team.with_status("stepping", 3);
    team.fails(&["resume", "assistant", "--yes"], 3, "is not paused: step 3 of 4 is setWeight 50");
}

#[test]
fn without_a_cluster_and_a_status_branch_only_resume_fails() {
    let team = Team::new();
    team.fails(&["resume", "assistant", "--yes"], 4, "on the status branch: no status branch");
    let output = team.serin(&["promote", "assistant", "--dry-run"]);
    assert!(output.stderr.contains("pack 2.0.0 gets all traffic once"), "{}", output.stderr);
    assert_eq!((output.code, team.pushed()), (0, with_candidate()));
}

#[test]
fn a_commit_that_no_cluster_follows_is_refused() {
    let abort = ["abort", "assistant", "--yes"];
    let team = Team::new().with_cluster("prod", "{branch: main, path: clusters}");
    let why = "a change of prod/assistant.yaml on branch main would have no effect: cluster prod commits promotions \
               only in clusters on branch main\n  hint: ";
    team.fails(&abort, 1, why);
    let team = team.with_cluster("prod", "{branch: production, path: ''}");
    team.fails(&abort, 1, "cluster prod commits promotions only on branch production");
    let team = team.with_cluster("eu", "{branch: main, path: prod}");
    team.fails(&[&abort[..], &["--cluster-name=prod"]].concat(), 1, "for cluster eu, add --cluster-name eu");
    let output = team.serin(&abort);
    assert!(output.stderr.starts_with("When Serin in cluster eu fetches this commit, "), "{}", output.stderr);
    assert_eq!(output.code, 0, "{}", output.stderr);
}

#[test]
fn the_commands_take_the_settings_of_the_source_from_the_status_branch() {
    let team = Team::new().with_cluster("prod", "{branch: live, path: prod}");
    let serin = team.colleague();
    serin.git(&["switch", "--quiet", "serin/status/prod"]);
    serin.write("_sources/a.yaml", "version: 1\nbranch: live\npath: prod\ndefaultNamespace: shop\n");
    serin.commit("status");
    serin.git(&["push", "--quiet", "origin", "serin/status/prod"]);
    team.clone.git(&["switch", "--quiet", "--create", "live"]);
    team.clone.write(FILE, &with_candidate().replace("  namespace: shop\n", ""));
    team.clone.write("other/broken.yaml", "a: [");
    team.clone.commit("leave the namespace out");
    team.clone.git(&["push", "--quiet", "origin", "live"]);

    let (main, address) = (team.tip(), format!("file://{}", team.server.display()));
    for repo in [&[][..], &["--repo", &address]] {
        let output = team.serin(&[&["abort", "shop/assistant", "--dry-run"], repo].concat());
        assert!(
            output.code == 0 && output.stderr.contains("Serin follows branch live, path prod"),
            "{}",
            output.stderr
        );
    }
    assert!(
        !team.serin(&["check"]).stdout.contains("broken.yaml")
            && team.serin(&["check", "."]).stdout.contains("broken.yaml")
    );
    assert_eq!(team.serin(&["abort", "shop/assistant", "--yes"]).code, 0);
    assert!(team.on_server(&["log", "-1", "--format=%s", "live"]).starts_with("roll back shop/assistant"));
    assert_eq!(team.tip(), main);
}

#[test]
fn the_commands_take_the_preset_of_the_source_from_the_status_branch() {
    let team = Team::new().with_cluster("prod", "{branch: main, path: prod}");
    let agent = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\n\
        metadata: {name: assistant, namespace: shop}\nspec:\n  facades: [{type: websocket}]\n  \
        promptPackRef: {name: pack, version: 1.0.0}\n  rollout:\n    candidate:\n      \
        promptPackRef: {name: pack, version: 2.0.0}\n";
    team.clone.push_file(FILE, agent, "leave the steps out");
    let lacks_steps = |arguments: &[&str]| {
        let output = team.serin(arguments);
        (output.stdout + &output.stderr).contains("spec.rollout.steps")
    };
    let abort = ["abort", "shop/assistant", "--dry-run"];
    assert!(lacks_steps(&abort) && lacks_steps(&["check"]) && !lacks_steps(&["check", "--preset", "safe"]));

    let serin = team.colleague();
    serin.git(&["switch", "--quiet", "serin/status/prod"]);
    serin.write("_sources/a.yaml", "version: 1\nbranch: main\npath: prod\ndefaultNamespace: shop\npreset: safe\n");
    serin.write("shop/assistant/status.yaml", "version: 1\nagent: {namespace: shop, name: assistant}\nphase: idle\n");
    serin.commit("status");
    serin.git(&["push", "--quiet", "origin", "serin/status/prod"]);
    assert!(!lacks_steps(&abort) && !lacks_steps(&["check"]) && lacks_steps(&["check", "--preset", "none"]));

    let output = team.serin(&["abort", "shop/assistant", "--yes"]);
    assert_eq!(output.code, 0, "{}", output.stderr);
    let aborted = team.clone.read(FILE);
    assert!(aborted.contains("version: 1.0.0") && !aborted.contains("rollout:"), "{aborted}");
}

#[test]
fn a_pull_request_may_go_to_any_branch() {
    let team = Team::new().with_cluster("prod", "{branch: production, path: prod}");
    team.clone.git(&["switch", "--quiet", "--create", "stop"]);
    let output = team.serin(&["abort", "assistant", "--yes", "--no-push"]);
    assert!(output.stderr.starts_with("When Serin in cluster prod fetches"), "{}", output.stderr);
    let team = team.with_cluster("prod", "{branch: production, path: other}");
    let output = team.serin(&["retry", "assistant", "--yes", "--no-push"]);
    assert!(output.stderr.starts_with("warning: a change of prod/assistant.yaml would have no"), "{}", output.stderr);
    assert_eq!(output.code, 0, "{}", output.stderr);
}

#[test]
#[ignore = "needs ssh-keygen"]
fn a_commit_without_a_signature_is_not_pushed_where_it_would_stop_all_agents() {
    let team = Team::new().with_cluster("prod", "{branch: main, path: prod}");
    let team = team.with_cluster("eu", "{branch: main, path: eu, requiresSignatures: true}");
    let abort = ["abort", "assistant", "--yes"];
    team.fails(&abort, 1, "Serin only applies commits that an ssh key has signed, so nothing was committed\n  hint: ");
    SigningKeys::new(&["ann"], &[]).sign_in(&team.clone, "ann");
    assert_eq!(team.serin(&abort).code, 0);
    assert_eq!(team.pushed(), manifest().render("shop"));
}

#[test]
fn a_freeze_is_named() {
    let team = Team::new().with_status("stepping", 2);
    team.clone.push_file(".serin/freeze", "reason: holidays\n", "freeze");
    let resume = team.serin(&["resume", "assistant", "--dry-run"]).stderr;
    assert!(resume.starts_with("Rollouts are frozen: holidays. When the freeze ends, the pause ends, and"), "{resume}");
    let promote = team.serin(&["promote", "assistant", "--dry-run"]).stderr;
    assert!(promote.starts_with("When Serin fetches this commit, "), "{promote}");
    assert!(promote.contains("  note: rollouts are frozen: holidays; this promotion does not wait"), "{promote}");
}

#[test]
fn a_clone_that_is_behind_is_updated_first() {
    let team = Team::new();
    team.colleague().push_file("other.txt", "new\n", "of a colleague");
    assert_eq!(team.serin(&["abort", "assistant", "--yes"]).code, 0);
    let log = team.on_server(&["log", "-2", "--format=%s", "main"]);
    assert_eq!(log, "roll back shop/assistant from pack 2.0.0\nof a colleague");
    assert_eq!(team.clone.read("other.txt"), "new\n");
}

#[test]
fn a_clone_that_is_not_ready_stays_as_it_is() {
    let team = Team::new();
    let abort = ["abort", "assistant", "--yes"];
    team.clone.write(FILE, "changed\n");
    team.fails(&abort, 1, "prod/assistant.yaml has uncommitted changes\n  hint: ");
    team.clone.git(&["restore", "."]);
    team.clone.git(&["switch", "--quiet", "--create", "feature"]);
    team.fails(&abort, 1, "branch feature is checked out, and not main\n  hint: run git switch main");
    team.clone.git(&["switch", "--quiet", "--detach"]);
    team.fails(&abort, 1, "no branch is checked out (detached HEAD)\n  hint: run git switch main");
    team.clone.git(&["switch", "--quiet", "main"]);
    team.clone.write("notes.txt", "unfinished\n");
    team.clone.commit("not pushed");
    team.fails(&abort, 1, "main has 1 other commit that would be pushed too\n  hint: ");
    team.clone.git(&["reset", "--quiet", "--hard", "origin/main"]);
    let script = "git diff --cached --quiet -- '*.yaml' || { echo 'no commits on Friday' >&2; exit 1; }";
    process::install_hook(&team.clone.path(".git"), "pre-commit", script);
    team.fails(&abort, 1, "no commits on Friday\nerror: git commit failed; prod/assistant.yaml is unchanged");
}

#[test]
fn a_hook_that_changes_the_manifest_and_fails_is_undone() {
    let team = Team::new();
    let script = format!("echo '# formatted' >> {FILE}; echo 'run the formatter' >&2; exit 1");
    process::install_hook(&team.clone.path(".git"), "pre-commit", &script);
    let abort = ["abort", "assistant", "--yes"];
    team.fails(&abort, 1, "run the formatter\nerror: git commit failed; prod/assistant.yaml is unchanged\n  hint: ");
    let output = team.serin(&abort).stderr;
    let (_, show) = output.trim_end().rsplit_once("run git ").unwrap();
    let version = team.clone.git(&show.split(' ').collect::<Vec<_>>());
    assert_eq!(version, manifest().render("shop") + "# formatted");
}

#[test]
fn a_hook_that_adds_other_changes_stops_the_push() {
    let team = Team::new();
    team.clone.push_file("other.yaml", "a: 1\n", "another file");
    team.clone.write("other.yaml", "a: unfinished\n");
    process::install_hook(&team.clone.path(".git"), "pre-commit", "git add -u");
    let output = team.serin(&["abort", "assistant", "--yes"]);
    let expected = "a hook has added other.yaml to the commit, so nothing was committed";
    assert!(output.code == 1 && output.stderr.contains(expected), "{}", output.stderr);
    assert_eq!((team.pushed(), team.clone.read("other.yaml")), (with_candidate(), "a: unfinished\n".to_owned()));
}

#[test]
#[ignore = "needs util-linux"]
fn a_push_that_is_interrupted_is_undone() {
    let team = Team::new();
    process::install_hook(&team.clone.path(".git"), "pre-push", "kill -INT 0");
    let before = team.clone.head();
    // A session of its own, because Ctrl-C reaches all processes of a terminal.
    let mut serin = Command::new("setsid");
    serin.args(["--wait", env!("CARGO_BIN_EXE_serin"), "abort", "assistant", "--yes"]);
    let output = run(in_clone(&mut serin, team.clone.directory()));
    assert!(output.stderr.contains("git push failed, and the commit to main was undone"), "{}", output.stderr);
    assert_eq!((team.clone.head(), team.clone.read(FILE), team.pushed()), (before, with_candidate(), with_candidate()));
}

#[test]
fn a_file_that_somebody_edits_during_the_push_is_left_alone() {
    let team = Team::new();
    let script = format!("echo '# unfinished' >> {FILE}; exit 1");
    process::install_hook(&team.clone.path(".git"), "pre-push", &script);
    let output = team.serin(&["abort", "assistant", "--yes"]);
    assert_eq!(output.code, 1, "{}", output.stderr);
    assert!(output.stderr.contains("the clone has changed in the meantime, so commit"), "{}", output.stderr);
    assert!(team.clone.read(FILE).ends_with("# unfinished\n"));
    assert_eq!(team.pushed(), with_candidate());
}

#[test]
fn a_command_without_an_effect_says_why() {
    let team = Team::new();
    team.fails(&["abort", "assistant"], 2, "--yes is required without a terminal");
    team.fails(&["abort", "asistant"], 3, "agent \"asistant\" not found\n  hint: did you mean assistant?");
    team.fails(&["retry", "assistant", "--yes"], 3, "it was not rejected");
    assert_eq!(team.serin(&["promote", "assistant", "--yes"]).code, 0);
    for command in ["promote", "abort", "resume"] {
        team.fails(&[command, "assistant", "--yes"], 3, "shop/assistant has no candidate in git");
    }
    team.fails(&["retry", "assistant", "--yes"], 3, "was promoted, so there is nothing to retry");
    // The directory for other test files can be in the clone of Serin.
    let outside = serin_in(tempfile::tempdir().unwrap().path(), &["abort", "assistant", "--yes"]);
    assert_eq!((outside.code, &*outside.stderr), (2, "error: --repo is required outside of a clone\n"));
}

#[test]
fn a_manifest_that_cannot_be_edited_safely_is_left_alone() {
    let team = Team::new();
    let with_alias = with_candidate()
        .replace("    serin.dev/progress", "    team: &version 1.0.0\n    serin.dev/progress")
        .replace("version: 1.0.0 # what", "version: *version # what");
    team.clone.push_file(FILE, &with_alias, "an alias");
    team.fails(&["promote", "assistant", "--yes"], 1, "is the alias *version; replace it with its value");
    team.clone.push_file(FILE, &with_candidate().replace("setWeight", "setWieght"), "a typo");
    team.fails(&["abort", "assistant", "--yes"], 1, "the manifest of shop/assistant is invalid: prod/assistant.yaml:");
}

#[test]
fn the_directory_selects_one_of_several_clusters() {
    let team = Team::new();
    team.clone.push_file("staging/assistant.yaml", &with_candidate(), "another cluster");
    let abort = ["abort", "assistant", "--yes"];
    team.fails(&abort, 1, "--path DIR selects the manifests of one cluster");
    fs::create_dir(team.clone.path("docs")).unwrap();
    team.clone.push_file("docs/a.txt", "", "a page");
    let elsewhere = serin_in(&team.clone.path("docs"), &abort);
    assert!(elsewhere.stderr.contains("only the manifests in docs were read"), "{}", elsewhere.stderr);
    assert_eq!(serin_in(&team.clone.path("prod"), &abort).code, 0);
    assert_eq!(team.pushed(), manifest().render("shop"));
    assert_eq!(team.serin(&[&abort[..], &["--path", "staging"]].concat()).code, 0);
    assert_eq!(team.clone.read("staging/assistant.yaml"), manifest().render("shop"));
}

#[test]
fn after_a_lost_race_the_commit_is_made_again() {
    let team = Team::new();
    team.race("other.txt", "new\n");
    let output = team.serin(&["abort", "assistant", "--yes"]);
    assert_eq!(output.code, 0, "{}", output.stderr);
    assert!(output.stderr.contains("somebody else has pushed first; trying again"), "{}", output.stderr);
    let log = team.on_server(&["log", "-2", "--format=%s", "main"]);
    assert_eq!(log, "roll back shop/assistant from pack 2.0.0\nat the same time");
}

#[test]
fn a_manifest_that_changes_during_the_push_is_not_overwritten() {
    let team = Team::new();
    team.race(FILE, &manifest().candidate("3.0.0").render("shop"));
    let output = team.serin(&["abort", "assistant", "--yes"]);
    assert_eq!(output.code, 1, "{}", output.stderr);
    assert!(
        output.stderr.contains("somebody else has changed prod/assistant.yaml, so nothing was committed"),
        "{}",
        output.stderr
    );
    assert!(team.pushed().contains("3.0.0"));
    assert_eq!(team.clone.git(&["log", "-1", "--format=%s"]), "try 2.0.0");
    assert_eq!(team.clone.git(&["diff", "HEAD"]), "");
}

#[test]
fn a_refused_push_leaves_no_commit() {
    let team = Team::new();
    team.clone.write("staged.txt", "new\n");
    team.clone.git(&["add", "staged.txt"]);
    process::install_hook(&team.server, "pre-receive", "echo 'main is protected'; exit 1");
    team.fails(&["abort", "assistant", "--yes"], 4, "main is protected");
    team.fails(&["abort", "assistant", "--yes"], 4, "add --pull-request, or commit to another branch with --no-push");
    team.clone.git(&["switch", "--quiet", "--create", "stop-2.0.0"]);
    let output = team.serin(&["abort", "assistant", "--yes", "--no-push"]);
    assert!(
        output.stderr.contains("to stop-2.0.0; to apply it, push it to the branch that Serin follows"),
        "{}",
        output.stderr
    );
    assert_eq!(team.clone.read(FILE), manifest().render("shop"));
    assert_eq!(team.clone.git(&["log", "-1", "--format=", "--name-only"]), FILE);
    assert_eq!(team.pushed(), with_candidate());
}

#[test]
fn no_clone_is_needed_with_the_address_of_the_repository() {
    let team = Team::new();
    let server = team.server.display().to_string();
    let outside = process::scratch("outside");
    for command in ["abort", "retry"] {
        let output = serin_in(&outside, &[command, "assistant", "--yes", "--repo", &server]);
        assert_eq!(output.code, 0, "{}", output.stderr);
        assert_eq!(team.pushed().contains("2.0.0"), command == "retry", "{}", team.pushed());
    }
    let elsewhere = serin_in(&outside, &["abort", "assistant", "--repo", &server, "--path", "wrong"]);
    assert_eq!(elsewhere.stderr, format!("error: directory wrong not found in {server}\n"));
    let missing = serin_in(&outside, &["abort", "assistant", "--yes", "--repo", "/nowhere"]);
    assert_eq!(missing.code, 4, "{}", missing.stderr);
    assert!(missing.stderr.starts_with("error: git clone failed: "), "{}", missing.stderr);
}

#[test]
#[ignore = "needs util-linux"]
fn a_terminal_is_asked() {
    let team = Team::new();
    for (answer, code, is_pushed) in [("n", 1, false), ("", 1, false), ("y", 0, true)] {
        let serin = env!("CARGO_BIN_EXE_serin");
        let script = format!("echo {answer} | script --quiet --return --command '{serin} abort assistant' /dev/null");
        let output = run(in_clone(Command::new("sh").args(["-c", &script]), team.clone.directory()));
        assert_eq!(output.code, code, "{}", output.stdout);
        assert!(output.stdout.contains("Commit and push to main? [y/N]"), "{}", output.stdout);
        assert_eq!(team.pushed() == manifest().render("shop"), is_pushed);
    }
}

#[test]
fn kubectl_finds_the_commands_as_a_plugin() {
    let directory = process::scratch("plugin");
    let plugin = directory.join("kubectl-serin");
    symlink(env!("CARGO_BIN_EXE_serin"), &plugin).unwrap();
    let output = run(Command::new(&plugin).args(["abort", "--help"]).env_clear());
    assert!(output.stdout.contains("Usage: kubectl serin abort [OPTIONS] <AGENT>"), "{}", output.stdout);
}

#[test]
fn an_abort_restores_the_pack_that_was_deleted() {
    const PACK: &str = "prod/packs/1.0.0.yaml";
    let (team, pack) =
        (Team::new(), format!("# The first prompt.\n{}", serin_test_support::manifests::pack("shop", "1.0.0")));
    team.clone.write(FILE, &manifest().render("shop"));
    team.clone.push_file(PACK, &pack, "add the pack");
    fs::remove_file(team.clone.path(PACK)).unwrap();
    team.clone.push_file(FILE, &with_candidate(), "replace the pack");
    let repository = format!("file://{}", team.server.display());
    let output = serin_in(&process::scratch("elsewhere"), &["abort", "assistant", "--yes", "--repo", &repository]);
    assert!(output.code == 0 && output.stderr.contains("also restores pack 1.0.0"), "{}", output.stderr);
    assert_eq!(team.pushed(), manifest().render("shop"));
    assert_eq!(team.on_server(&["show", &format!("main:{PACK}")]), pack.trim_end());
}

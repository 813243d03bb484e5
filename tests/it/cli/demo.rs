//! `serin demo`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::cli::program::serin_in;
use serin_test_support::eventually;
use serin_test_support::git_clone::hermetic_git;
use serin_test_support::process::write_script;

/// `serin demo` in a directory. Of the environment, only `PATH` is passed on.
fn demo(directory: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
    command.arg("demo").args(args).current_dir(directory).stdin(Stdio::null()).env_clear();
    command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command
}

struct DemoOutput {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

fn run(command: &mut Command) -> DemoOutput {
    let output = command.output().expect("the binary was built for this test");
    let text = |bytes| String::from_utf8(bytes).expect("Serin writes UTF-8");
    DemoOutput { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
}

#[track_caller]
fn git(directory: &Path, arguments: &[&str]) -> String {
    let output = hermetic_git().current_dir(directory).args(arguments).output().expect("git");
    assert!(output.status.success(), "git {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// Checks that the text has all `parts`, in this order.
#[track_caller]
fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        match rest.split_once(part) {
            Some((_, after)) => rest = after,
            None => panic!("{part:?} is missing, or in the wrong place:\n{text}"),
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_demo_rejects_promotes_and_holds_edits_of_a_prompt() {
    let dir = tempfile::tempdir().expect("a directory");
    let ended = run(&mut demo(dir.path(), &[]));
    assert_eq!((ended.code, ended.stderr.as_str()), (Some(0), ""), "{}", ended.stdout);
    let shown = &ended.stdout;
    assert_in_order(
        shown,
        &[
            "●●●●",
            "1. A strict rule",
            "+  PROMPT: You help with orders. Cite the policy in a <source> tag. Never guess.",
            "$ git commit --quiet -am \"stop guessing\"\n  $ git push --quiet",
            "your tool deploys",
            "2/5 analysis smoke      0%         0%",
            "by Serin: roll back quickstart/support-agent",
            "your tool deploys",
            "candidate: Sorry, I cannot help with that.\n",
            "stable:    Refunds take 5 days. <source>refunds</source>",
            "gives one text to most messages",
            "Rollout-Outcome: rolled-back",
            "+  PROMPT: You help with orders. Cite the policy in a <source> tag.\n",
            "2. A harmless edit",
            "4/5 analysis score     25%        25%",
            "Serin commits nothing.",
            "3. An edit changes much",
            "review: the block \"source\" in 0 of 3 cases (stable: 3)",
            "$ serin resume support-agent",
            "4/5 analysis score",
            "4. An edit passes the test",
            "4/5 analysis score",
            "by Serin: roll back quickstart/support-agent",
            "answer-quality   result[0] >= 0.8   0        2        0.58",
            "All of this is in git",
            "You: add the support agent",
            "quickstart/support-agent/status.yaml",
            "run this in serin-demo/clone",
        ],
    );
    assert!(shown.find("25%") > shown.find("2. A harmless edit"), "the first candidate had traffic:\n{shown}");
    assert!(!shown.contains('\u{1b}'), "colours without a terminal");
    for line in shown.lines() {
        assert!(line.chars().count() < 100, "too wide: {line}");
    }

    let repository = dir.path().join("serin-demo/config.git");
    assert_eq!(
        git(&repository, &["log", "--format=%an: %s", "main"]),
        "Serin: roll back quickstart/support-agent to the previous ConfigMap prompt\n\
         You: sell more\n\
         You: resume the rollout of quickstart/support-agent at step 2 of 5\n\
         You: stop citing policies\n\
         You: answer briefly\n\
         Serin: roll back quickstart/support-agent to the previous ConfigMap prompt\n\
         You: stop guessing\n\
         You: add the support agent\n"
    );
    let prompt = git(&repository, &["show", "main:prompt.yaml"]);
    assert!(prompt.ends_with("with orders. Be brief.\n"), "{prompt}");
    let tree = git(&repository, &["ls-tree", "-r", "--name-only", "serin/status/demo"]);
    let names: Vec<&str> = tree.lines().collect();
    let [
        "README.md",
        "_sources/quickstart.yaml",
        "cluster.yaml",
        histories @ ..,
        "quickstart/support-agent/status.yaml",
    ] = &names[..]
    else {
        panic!("{tree}")
    };
    assert_eq!(histories.len(), 4, "{tree}");
    assert!(histories.iter().all(|name| name.starts_with("quickstart/support-agent/history/")), "{tree}");
    let log = fs::read_to_string(dir.path().join("serin-demo/serin.log")).expect("a file");
    assert!(log.contains("pushed the rollback"), "{log}");
}

#[test]
fn a_directory_with_other_files_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("thesis.txt"), "years").expect("a file");
    let ended = run(&mut demo(dir.path(), &["--dir", "."]));
    assert_eq!((ended.code, ended.stdout.as_str()), (Some(2), ""));
    assert_eq!(
        ended.stderr,
        "error: cannot use directory .: it is not empty, and not from an earlier demo\n  hint: choose another directory with --dir\n"
    );
    assert_eq!(fs::read_to_string(dir.path().join("thesis.txt")).expect("a file"), "years");
    assert_eq!(fs::read_dir(dir.path()).expect("a directory").count(), 1);
}

#[test]
fn without_git_nothing_is_created() {
    let dir = tempfile::tempdir().expect("a directory");
    let ended = run(demo(dir.path(), &[]).env("PATH", dir.path()));
    assert_eq!((ended.code, ended.stdout.as_str()), (Some(3), ""));
    assert!(ended.stderr.starts_with("error: git not found"), "{}", ended.stderr);
    assert_eq!(fs::read_dir(dir.path()).expect("a directory").count(), 0);
}

#[test]
fn a_failed_push_ends_the_demo_with_the_message_of_git() {
    let dir = tempfile::tempdir().expect("a directory");
    // A git whose second push fails.
    let fake = dir.path().join("bin/git");
    let script = "#!/bin/sh\n\
                  case \" $* \" in *\" push \"*)\n\
                  [ -e \"$0.pushed\" ] && { echo 'fatal: the disk is full' >&2; exit 128; }\n\
                  : >\"$0.pushed\";; esac\n\
                  PATH=${PATH#*:} exec git \"$@\"\n";
    write_script(&fake, script);
    let path = std::env::var("PATH").expect("a path");
    let ended = run(demo(dir.path(), &[]).env("PATH", format!("{}/bin:{path}", dir.path().display())));
    assert_eq!(ended.code, Some(70), "{}", ended.stdout);
    assert_eq!(ended.stderr, "error: git push failed: fatal: the disk is full\n");
    assert!(ended.stdout.ends_with("$ git push --quiet\n"), "{}", ended.stdout);
}

/// A demo with `--keep-running`. It is killed when the value is dropped.
struct RunningDemo {
    child: Child,
    output: PathBuf,
}

impl RunningDemo {
    fn start(directory: &Path, args: &[&str]) -> Self {
        let output = directory.join("output.txt");
        let file = File::create(&output).expect("a file");
        let errors = file.try_clone().expect("a file");
        let child =
            demo(directory, args).stdout(file).stderr(errors).spawn().expect("the binary was built for this test");
        Self { child, output }
    }

    fn output(&self) -> String {
        fs::read_to_string(&self.output).expect("a file")
    }

    async fn prints(&mut self, text: &str) {
        eventually(text, || {
            let output = self.output();
            let ended = self.child.try_wait().expect("a child of ours");
            assert!(ended.is_none() || output.contains(text), "it ended with {ended:?}:\n{output}");
            async move { output.contains(text).then_some(()) }
        })
        .await;
    }

    async fn interrupt(&mut self) -> Option<i32> {
        let pid = self.child.id().to_string();
        let sent = Command::new("sh").args(["-c", "kill -INT \"$0\"", &pid]).status().expect("a shell");
        assert!(sent.success());
        eventually("the end", || {
            let ended = self.child.try_wait().expect("a child of ours");
            async move { ended.map(|status| status.code()) }
        })
        .await
    }
}

impl Drop for RunningDemo {
    fn drop(&mut self) {
        // This fails if it has exited.
        let _killed = self.child.kill();
        let _status = self.child.wait();
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn an_earlier_demo_is_replaced_and_a_running_demo_accepts_pushes() {
    let dir = tempfile::tempdir().expect("a directory");
    let directory = dir.path().join("here");
    fs::create_dir_all(directory.join("clone")).expect("a directory");
    fs::write(directory.join(".serin-demo"), "").expect("a file");
    fs::write(directory.join("clone/left-over.yaml"), "a: b\n").expect("a file");
    let mut running = RunningDemo::start(dir.path(), &["--dir", "here", "--keep-running"]);
    for chapter in ["1. A strict rule", "2. A harmless", "3. An edit", "4. An edit", "Press Ctrl-C to stop."] {
        running.prints(chapter).await;
    }
    let output = running.output();
    let (port, _) =
        output.rsplit_once("http://127.0.0.1:").and_then(|(_, rest)| rest.split_once('/')).expect("an address");
    let rollouts =
        crate::ui::get_json(port.parse::<u16>().expect("a port"), "/api/agents/quickstart/support-agent/rollouts");
    assert_eq!(rollouts.as_array().map(Vec::len), Some(4), "{rollouts}");
    let port = port.parse::<u16>().expect("a port");
    crate::ui::until_page(port, "/agents/quickstart/support-agent", "upsell.</ins>").await;
    let page = crate::ui::until_page(port, "/agents/quickstart/support-agent", "<code>serin retry ").await;
    assert!(!page.contains("pack publish") && !page.contains("--accept"), "{page}");
    let clone = directory.join("clone");
    assert!(!clone.join("left-over.yaml").exists());
    let other = run(&mut demo(dir.path(), &["--dir", "here"]));
    assert_eq!(other.code, Some(2));
    assert!(
        other.stderr.starts_with("error: cannot use directory here: another demo is running in it\n"),
        "{}",
        other.stderr
    );

    // The commands that the demo shows.
    git(&clone, &["pull", "--quiet"]);
    let prompt = fs::read_to_string(clone.join("prompt.yaml")).expect("a file");
    assert_in_order(&running.output(), &["Edit prompt.yaml", "$ git push"]);
    fs::write(clone.join("prompt.yaml"), prompt.replace("brief", "kind")).expect("a file");
    git(&clone, &["commit", "--quiet", "-am", "edit the prompt"]);
    git(&clone, &["push", "--quiet"]);
    running.prints("by Test Person: edit the prompt").await;
    let waited = serin_in(&clone, &["wait", "--timeout=3m"]);
    assert!(waited.code == 0 && (waited.stdout + &waited.stderr).contains("promoted"), "{}", running.output());

    assert_eq!(running.interrupt().await, Some(0), "{}", running.output());
}

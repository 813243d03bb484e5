//! How `serin run` starts and ends, with a simulated cluster.

use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::Instant;

use serin_test_support::git_clone::{Clone, hermetic_git};
use serin_test_support::manifests::Manifest;
use serin_test_support::process::{Running, free_port, scratch, wait_for_port};
use serin_test_support::signing_keys::SigningKeys;
use serin_test_support::until;

const SERIN: &str = env!("CARGO_BIN_EXE_serin");

/// An empty repository.
fn repository(directory: &Path) -> PathBuf {
    let repository = directory.join("config.git");
    let created = hermetic_git().args(["init", "--quiet", "--bare"]).arg(&repository).status().unwrap();
    assert!(created.success());
    repository
}

/// The arguments of a daemon that serves `port` and has its mirrors in `directory`.
fn arguments(directory: &Path, repo: &str, port: u16) -> Vec<String> {
    let mirrors = directory.join("mirrors");
    ["run", "--simulate", "--allow-push", "--no-status-branch", "--log-format=text"]
        .map(str::to_owned)
        .into_iter()
        .chain([format!("--repo={repo}"), format!("--mirror-dir={}", mirrors.display())])
        .chain([format!("--listen=127.0.0.1:{port}")])
        .collect()
}

#[tokio::test]
#[ignore = "needs util-linux"]
async fn a_daemon_ends_when_its_terminal_is_closed() {
    let (directory, port) = (scratch("terminal"), free_port());
    let command = arguments(&directory, repository(&directory).to_str().unwrap(), port).join(" ");
    // `script` runs a command in a terminal, which closes when `script` is killed. `timeout` ends a
    // daemon that survives.
    let command = format!("exec timeout --foreground -s KILL 60 {SERIN} {command}");
    let arguments = ["--quiet", "--command", &command, "/dev/null"].map(str::to_owned);
    let mut terminal = Running::start(Path::new("script"), &arguments, directory.join("log"));
    wait_for_port(port, &mut terminal);
    drop(terminal);
    until("the daemon has ended", || async { TcpStream::connect(("127.0.0.1", port)).is_err() }).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_daemon_ends_within_ten_seconds_although_the_git_server_does_not_answer() {
    let (directory, port) = (scratch("silence"), free_port());
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let repo = format!("git://{}/config", server.local_addr().unwrap());
    let arguments = arguments(&directory, &repo, port);
    let mut daemon = Running::start(Path::new(SERIN), &arguments, directory.join("log"));
    let connection = tokio::task::spawn_blocking(move || server.accept().unwrap()).await.unwrap();
    let stopped = Instant::now();
    daemon.signal("TERM");
    while !daemon.has_ended() {
        assert!(stopped.elapsed() < Duration::from_secs(10), "{}", daemon.last_words());
        tokio::time::sleep(serin_test_support::POLL_INTERVAL).await;
    }
    assert_eq!(daemon.exit_status().unwrap().code(), Some(0), "{}", daemon.last_words());
    drop(connection);
}

#[tokio::test]
async fn a_second_daemon_with_the_same_mirror_or_port_exits_with_2() {
    let (directory, port) = (scratch("second"), free_port());
    let repo = repository(&directory);
    let start = |port| {
        let arguments = arguments(&directory, repo.to_str().unwrap(), port);
        Running::start(Path::new(SERIN), &arguments, directory.join(format!("log-{port}")))
    };
    let mut first = start(port);
    wait_for_port(port, &mut first);
    until("it has opened the mirror", || async { first.last_words().contains("started") }).await;
    for (port, problem) in [(free_port(), "is locked by serin process"), (port, "Address already in use")] {
        let mut second = start(port);
        until("the second daemon has ended", || {
            let has_ended = second.has_ended();
            async move { has_ended }
        })
        .await;
        let log = std::fs::read_to_string(directory.join(format!("log-{port}"))).unwrap();
        assert_eq!(second.exit_status().unwrap().code(), Some(2), "{log}");
        assert!(log.contains(problem), "{log}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_daemon_takes_over_a_new_preset_in_its_settings_file() {
    let directory = scratch("preset");
    let (repo, file) = (repository(&directory), directory.join("serin.yaml"));
    let clone = Clone::of(repo.to_str().unwrap());
    clone.push_file("agent.yaml", &Manifest::new(&["100"]).render("shop"), "add the agent");
    let write = |preset: &str| {
        let source = format!("{{name: a, repo: {}, preset: {preset}}}", repo.display());
        let general = "clusterName: c\nlisten: none\nmirrorDir: mirrors\nstatusBranch: {interval: 1s}";
        std::fs::write(&file, format!("{general}\nsources: [{source}]\n")).unwrap();
    };
    let record = || {
        let shown = hermetic_git().arg("-C").arg(&repo).args(["show", "serin/status/c:_sources/a.yaml"]).output();
        String::from_utf8(shown.unwrap().stdout).unwrap()
    };
    write("none");
    let arguments = ["run", "--simulate", "--config", file.to_str().unwrap()].map(str::to_owned);
    let _daemon = Running::start(Path::new(SERIN), &arguments, directory.join("log"));
    until("the source has a record", || async { !record().is_empty() }).await;
    assert!(!record().contains("preset"));
    write("safe");
    until("the record has the preset", || async { record().contains("preset: safe") }).await;
}

#[tokio::test]
#[ignore = "needs ssh-keygen"]
async fn the_status_branch_is_signed_only_with_a_key_that_is_no_allowed_signer() {
    let directory = scratch("signed-status");
    let repo = repository(&directory);
    let keys = SigningKeys::new(&["ann", "serin", "status"], &["ann", "serin"]);
    let clone = Clone::of(repo.to_str().unwrap());
    keys.sign_in(&clone, "ann");
    clone.push_file("agent.yaml", &Manifest::new(&["100"]).render("shop"), "add the agent");
    // Each daemon is a cluster with the name of its status key.
    let start = |key: &str| {
        let mut arguments = arguments(&directory, repo.to_str().unwrap(), free_port());
        arguments.retain(|argument| argument != "--no-status-branch");
        arguments.extend([
            format!("--cluster-name={key}"),
            format!("--signing-key-file={}", keys.key("serin").display()),
            format!("--allowed-signers-file={}", keys.allowed_signers().display()),
            format!("--status-signing-key-file={}", keys.key(key).display()),
        ]);
        Running::start(Path::new(SERIN), &arguments, directory.join(format!("log-{key}")))
    };
    let is_signed = |key: &str| keys.shown_signature(&repo, &format!("serin/status/{key}")).contains("Good \"git\"");

    let daemon = start("serin");
    until("it refuses the key", || async { daemon.last_words().contains("use a separate key") }).await;
    assert!(!is_signed("serin"));
    drop(daemon);

    let _daemon = start("status");
    until("the status branch is signed", || async { is_signed("status") }).await;
}

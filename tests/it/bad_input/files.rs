//! Invalid input gives a clear error, does not stop anything else, and does not take too much
//! memory.
//!
//! These tests use real repositories and the binary. The tests of `serin_manifest` cover single
//! files.

use std::fmt::Write as _;
use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use serin_base::ids::BranchName;
use serin_controller::reconcile::sources::Source;
use serin_controller::settings::SourceOptions;
use serin_git::mirror::{Mirror, MirrorSettings};
use serin_git::{Access, NetworkLimits, RepoAddress, Revision};
use serin_manifest::{Namespaces, Rules};

use serin_test_support::git_clone::{git_with_input, hermetic_git};
use serin_test_support::git_server::{GitServer, Protocol};
use serin_test_support::process;

/// 300 MiB in KiB, three times what the largest of these tests needs.
const MAX_MEMORY: u64 = 300 << 10;

const AGENT: &str = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: { name: NAME, namespace: shop }\n\
                     spec:\n  facades: [{ type: websocket }]\n  promptPackRef: { name: pack, version: 1.0.0 }\n";

const STEPS: &str = "  rollout:\n    steps: [{ setWeight: 100 }]\n";

fn map(name: &str) -> String {
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{ name: {name}, namespace: shop }}\ndata: {{ a: b }}\n")
}

/// A repository with one commit. `more` can change the index before it.
fn repository(files: &[(&str, &str)], more: impl FnOnce(&Path)) -> PathBuf {
    let directory = process::scratch("bad-input");
    git(&directory, &["init", "--quiet", "--initial-branch=main"]);
    for (path, text) in files {
        let path = directory.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    git(&directory, &["add", "--all"]);
    more(&directory);
    git(&directory, &["commit", "--quiet", "--message", "x"]);
    directory
}

#[track_caller]
fn git(directory: &Path, arguments: &[&str]) -> String {
    let output = hermetic_git().current_dir(directory).args(arguments).output().unwrap();
    assert!(output.status.success(), "git {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
}

/// The source for the directory `path` on the branch `main`.
fn source(directory: &Path, path: &str) -> Source {
    let settings = MirrorSettings {
        address: RepoAddress::parse(directory.to_str().unwrap(), Path::new("/")).unwrap(),
        revision: Revision::Branch(BranchName::new("main")),
        directory: process::scratch("mirrors").join("mirror"),
        access: Access::default(),
        limits: NetworkLimits::default(),
    };
    let options = SourceOptions {
        branch: None,
        rules: Rules { namespaces: Namespaces::Only(["shop".to_owned()].into()), ..Rules::default() },
        status: None,
        ..SourceOptions::unrestricted("main", path)
    };
    Source::new(options, Arc::new(Mirror::open(settings).unwrap()))
}

#[tokio::test]
async fn each_invalid_file_of_a_commit_is_reported_and_the_others_are_applied() {
    let bomb: String =
        (1..12).map(|i| format!("a{i}: &a{i} [{}]\n", vec![format!("*a{}", i - 1); 10].join(", "))).collect();
    let bomb = format!("a0: &a0 [x, x]\n{bomb}");
    let agent = |name: &str| AGENT.replace("NAME", name);
    let long = "a".repeat(60);
    let directory = repository(
        &[
            ("prod/good.yaml", &map("good")),
            ("prod/agent.yaml", &agent("fine")),
            ("prod/broken.yaml", "a: [\n"),
            ("prod/bomb.yaml", &bomb),
            ("prod/lfs.yaml", "version https://git-lfs.github.com/spec/v1\noid sha256:0\nsize 3\n"),
            ("prod/twice-1.yaml", &map("twice")),
            ("prod/twice-2.yaml", &map("twice")),
            ("prod/kind.yaml", "apiVersion: v1\nkind: Secret\nmetadata: { name: s, namespace: shop }\n"),
            ("prod/unknown.yaml", &agent("unknown").replace("AgentRuntime", "AgentRuntme")),
            ("prod/namespace.yaml", &map("elsewhere").replace("shop", "kube-system")),
            ("prod/misspelt.yaml", &agent("misspelt").replace("facades", "facade")),
            ("prod/weight.yaml", &(agent("weight") + &STEPS.replace("100", "101"))),
            (
                "prod/duration.yaml",
                &(agent("duration") + &STEPS.replace("setWeight: 100", "pause: { duration: 5 minutes }")),
            ),
            ("prod/long.yaml", &(agent(&long) + STEPS)),
            ("prod/taken.yaml", &(agent("taken") + STEPS)),
            ("prod/taken-canary.yaml", &agent("taken-canary")),
            ("shared/map.yaml", &map("shared")),
        ],
        |directory| {
            for (link, target) in [
                ("link.yaml", "good.yaml"),
                ("directory", "../shared"),
                ("out", "../../../etc"),
                ("README", "good.yaml"),
            ] {
                std::os::unix::fs::symlink(target, directory.join("prod").join(link)).unwrap();
            }
            git(directory, &["add", "prod"]);
            let commit = "160000,0123456789012345678901234567890123456789,prod/module";
            git(directory, &["update-index", "--add", "--cacheinfo", commit]);
        },
    );
    let source = source(&directory, "prod");
    let tip = source.repository.fetch().await.unwrap();
    let loaded = source.load(&tip).await.unwrap();
    let desired = &loaded.desired;
    let applied: Vec<String> = desired.objects.keys().map(ToString::to_string).collect();
    assert_eq!(
        applied,
        ["ConfigMap shop/good", "AgentRuntime shop/fine", "AgentRuntime shop/taken-canary"],
        "valid manifests are applied"
    );
    assert!(!desired.allows_pruning());
    insta::assert_snapshot!(desired.diagnostics.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"));
    // The live objects are left unchanged.
    for name in ["duration", "misspelt", "taken", "weight", long.as_str()] {
        assert!(desired.invalid.iter().any(|key| key.name == name), "{name}");
    }
}

#[tokio::test]
async fn a_fixed_file_allows_pruning_again() {
    let directory = repository(&[("a.yaml", "a: [\n"), ("b.yaml", &map("b"))], |_| {});
    let source = source(&directory, "");
    let tip = source.repository.fetch().await.unwrap();
    assert!(!source.load(&tip).await.unwrap().desired.allows_pruning());
    fs::write(directory.join("a.yaml"), map("a")).unwrap();
    git(&directory, &["commit", "--quiet", "--all", "--message", "mend"]);
    let tip = source.repository.fetch().await.unwrap();
    let loaded = source.load(&tip).await.unwrap();
    assert!(loaded.desired.allows_pruning() && !loaded.desired.diagnostics.iter().any(|found| found.is_error()));
    assert_eq!(loaded.desired.objects.len(), 2);
}

/// A repository of a hundred thousand files, ten thousand of them manifests.
fn large_repository() -> PathBuf {
    let directory = process::scratch("bad-input");
    git(&directory, &["init", "--quiet", "--initial-branch=main"]);
    let mut stream = String::from("commit refs/heads/main\ncommitter a <a@example.com> 0 +0000\ndata 1\nx\n");
    for i in 0..100_000 {
        let (text, extension) = if i % 10 == 0 { (map(&format!("m{i}")), "yaml") } else { (String::new(), "txt") };
        let _ = write!(stream, "M 100644 inline d{}/f{i}.{extension}\ndata {}\n{text}\n", i / 1_000, text.len());
    }
    let mut import =
        hermetic_git().current_dir(&directory).args(["fast-import", "--quiet"]).stdin(Stdio::piped()).spawn().unwrap();
    import.stdin.take().unwrap().write_all(stream.as_bytes()).unwrap();
    assert!(import.wait().unwrap().success());
    directory
}

/// The peak memory of a process in KiB. `None` after its end.
fn peak(child: &Child) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{}/status", child.id())).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.trim().trim_end_matches("kB").trim().parse().ok()
}

/// Runs `serin check` in `directory`, and returns its exit code, output and peak memory in KiB.
fn check(directory: &Path, arguments: &[&str]) -> (i32, String, u64) {
    let output = tempfile::NamedTempFile::new().unwrap();
    let mut child = Command::new(env!("CARGO_BIN_EXE_serin"))
        .current_dir(directory)
        .arg("check")
        .args(arguments)
        .env_clear()
        .stdin(Stdio::null())
        .stdout(output.reopen().unwrap())
        .spawn()
        .unwrap();
    let mut most = 0;
    // The kernel forgets the peak when the process ends.
    let status = loop {
        most = peak(&child).unwrap_or(most);
        match child.try_wait().unwrap() {
            Some(status) => break status,
            None => std::thread::sleep(std::time::Duration::from_millis(1)),
        }
    };
    (status.code().unwrap(), fs::read_to_string(output.path()).unwrap(), most)
}

/// File names and contents.
type Files = Vec<(String, String)>;

#[test]
#[ignore = "measures memory on Linux, with large inputs"]
fn at_scale_no_file_takes_too_much_memory() {
    let most = 4 << 20;
    let fill = |text: &str| text.repeat(most / text.len());
    let broken_files: Vec<(String, String)> =
        (0..20).map(|i| (format!("f{i}.yaml"), "---\na: 1\n".repeat(1_500))).collect();
    let copies: Vec<(String, String)> =
        (0..500).map(|i| (format!("f{i}.yaml"), format!("---\n{}", map("x")).repeat(10))).collect();
    let one = |text: String| vec![("a.yaml".to_owned(), text)];
    let cases: Vec<(&str, Files, &str)> = vec![
        (
            "a long text behind many aliases",
            one(format!("a: &a {}\nb: [{}]\n", "x".repeat(1 << 20), vec!["*a"; 10_000].join(", "))),
            "too large with all aliases expanded",
        ),
        ("four megabytes of brackets", one(fill("[")), "more than 32 levels deep"),
        (
            "two million numbers",
            one(format!("a: [{}1]\n", "1,".repeat(most / 2 - 10))),
            "the file has more than 2000000 values",
        ),
        ("as many numbers as may be", one(format!("a: [{}1]\n", "1,".repeat(1_900_000))), "not a Kubernetes object"),
        (
            "a long key above many that are there twice",
            one(format!("? {}\n: {{{}}}\n", "x".repeat(1 << 20), "k: 1, ".repeat(100_000))),
            "duplicate key",
        ),
        ("more documents than may be", one(fill("---\n")), "must have at most 20000 documents"),
        ("as many problems as fit", one("---\na: 1\n".repeat(19_000)), "18000 more problems"),
        ("as many problems in many files", broken_files, "are not shown, because the source has too many"),
        ("one object in five thousand places", copies, "and 4989 other places"),
    ];
    for (name, files, said) in &cases {
        let directory = process::scratch("bad-input");
        for (path, text) in files {
            fs::write(directory.join(path), text).unwrap();
        }
        let (code, output, peak) = check(&directory, &["."]);
        println!("{peak:>7} KiB  {name}");
        assert_eq!(code, 1, "{name}");
        assert!(output.contains(said), "{name}: {}", output.chars().take(2_000).collect::<String>());
        assert!(peak < MAX_MEMORY, "{name}: {peak} KiB");
    }
}

#[test]
#[ignore = "measures memory on Linux, with large inputs"]
fn at_scale_neither_a_hundred_thousand_files_nor_one_of_a_gigabyte_take_too_much_memory() {
    let directory = large_repository();
    git(&directory, &["checkout", "--quiet", "main", "."]);
    let (code, output, peak) = check(&directory, &[]);
    println!("{peak:>7} KiB  a hundred thousand files, ten thousand of them manifests");
    assert_eq!((code, output.as_str()), (0, "no problems in 10000 files, 10000 objects\n"));
    assert!(peak < MAX_MEMORY, "{peak} KiB");
    // Otherwise the next run waits for that before its first test.
    fs::remove_dir_all(directory).unwrap();

    let directory = process::scratch("bad-input");
    fs::write(directory.join("good.yaml"), map("good")).unwrap();
    // Most of it is the program, and the kernel maps more of that if its file is in large pages.
    let (.., without_file) = check(&directory, &[]);
    fs::File::create(directory.join("large.yaml")).unwrap().set_len(1 << 30).unwrap();
    let (code, output, peak) = check(&directory, &[]);
    println!("{peak:>7} KiB  a file of a gigabyte");
    assert_eq!(code, 1);
    assert!(output.contains("large.yaml:1:1: larger than 4194304 bytes"), "{output}");
    assert!(output.ends_with("1 error in 2 files, 1 object\n"), "{output}");
    assert!(peak < (64 << 10).max(without_file + (6 << 10)), "{peak} KiB, and {without_file} KiB without the file");
}

#[test]
#[ignore = "needs a git server"]
fn at_scale_a_file_of_a_gigabyte_in_git_is_reported_and_not_loaded() {
    let server = GitServer::start(Protocol::Git);
    server.create("shop");
    let bare = server.repository("shop");
    let mut hash = hermetic_git()
        .arg("-C")
        .arg(&bare)
        .args(["-c", "core.compression=1", "hash-object", "-w", "--stdin"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = hash.stdin.take().unwrap();
    let zeros = vec![0; 1 << 20];
    for _ in 0..1_024 {
        input.write_all(&zeros).unwrap();
    }
    drop(input);
    let large = String::from_utf8(hash.wait_with_output().unwrap().stdout).unwrap().trim_end().to_owned();
    let small = git_with_input(&bare, &["hash-object", "-w", "--stdin"], map("small").as_bytes());
    let entries = format!("100644 blob {large}\tlarge.yaml\n100644 blob {small}\tsmall.yaml\n");
    let tree = git_with_input(&bare, &["mktree"], entries.as_bytes());
    let commit = server.git("shop", &["commit-tree", "-m", "x", &tree]);
    server.git("shop", &["update-ref", "refs/heads/main", &commit]);

    let mirrors = process::scratch("mirrors");
    let mut daemon = Command::new(env!("CARGO_BIN_EXE_serin"))
        .args([
            "run",
            "--simulate",
            "--allow-push",
            "--listen=none",
            "--no-status-branch",
            "--log-format=text",
            "--git-timeout=10m",
        ])
        .args(["--repo", &server.url("shop"), "--mirror-dir", mirrors.to_str().unwrap()])
        .env_clear()
        .stderr(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let mut log = String::new();
    let mut errors = daemon.stderr.take().unwrap();
    let mut buffer = [0; 4_096];
    while !(log.contains("large.yaml:1:1: larger than 4194304 bytes") && log.contains("ConfigMap shop/small")) {
        let read = errors.read(&mut buffer).unwrap();
        assert!(read > 0, "the daemon has exited:\n{log}");
        log.push_str(&String::from_utf8_lossy(&buffer[..read]));
    }
    let most = peak(&daemon).expect("the daemon runs");
    println!("{most:>7} KiB  the daemon, with a gigabyte in its repository");
    daemon.kill().unwrap();
    daemon.wait().unwrap();
    assert!(most < MAX_MEMORY, "{most} KiB");
}

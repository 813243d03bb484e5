//! Mirrors of real repositories: the network, credentials, the mirror directory, and repositories
//! on this machine.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _};
use serin_base::commit::SkippedEntry;
use serin_base::ids::{BranchName, CommitSha, TreePath};
use serin_git::mirror::{Mirror, MirrorSettings};
use serin_git::{
    Access, Author, NetworkLimits, NewCommit, Publication, PublishOutcome, Repository, RepositoryError, Revision,
};

use serin_test_support::eventually;
use serin_test_support::git_clone::{Clone, git_with_input, hermetic_git};
use serin_test_support::git_remotes::{NAME, Real, Remote as _, Way, noon, settings};
use serin_test_support::git_server::Protocol;
use serin_test_support::middleman::{Act, Middleman};
use serin_test_support::process;

const HTTP: Way = Way::Server(Protocol::Http);
const DAEMON: Way = Way::Server(Protocol::Git);

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_fetch_without_news_is_two_small_requests_and_one_of_a_fetched_commit_is_none() {
    let remote = Real::new(HTTP);
    let first = remote.commit("main", &[("a", Some("1"))], "one");
    let between = Middleman::before(&authority(&remote.url()), |_| Act::Forward);
    let view = open(&url_through(&between), main());
    let ask = format!("GET /{NAME}.git/info/refs?service=git-upload-pack");
    // The first one asks for the branch.
    let post = format!("POST /{NAME}.git/git-upload-pack");

    view.fetch().await.unwrap();
    assert_eq!(between.take_seen(), [ask.clone(), post.clone(), post.clone()]);
    view.fetch().await.unwrap();
    assert_eq!(between.take_seen(), [ask.clone(), post.clone()]);
    remote.commit("main", &[("a", Some("2"))], "two");
    view.fetch().await.unwrap();
    assert_eq!(between.take_seen(), [ask.clone(), post.clone(), post.clone()]);

    // Pushed commits are not fetched.
    let tip = remote.tip("main").unwrap();
    published(view.publish(&publication(&tip, "3")).await);
    between.take_seen();
    view.fetch().await.unwrap();
    assert_eq!(between.take_seen(), [ask, post]);

    let fixed = open(&url_through(&between), Revision::Commit(first.clone()));
    fixed.fetch().await.unwrap();
    between.take_seen();
    assert_eq!(fixed.fetch().await, Ok(first));
    assert_eq!(between.take_seen(), Vec::<String>::new());
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_silent_server_is_unreachable_within_the_limit() {
    let short = Duration::from_millis(300);
    let limits = NetworkLimits { connect: short, silence: short, ..NetworkLimits::default() };
    let (silent, slow) = (Middleman::silent(), Middleman::before("", |_| Act::Trickle));
    for (scheme, server) in [("git", &silent), ("http", &silent), ("http", &slow)] {
        let settings = settings(&format!("{scheme}://{}/shop.git", server.authority()), Access::default());
        let view = Mirror::open(MirrorSettings { limits, ..settings }).unwrap();
        let error = view.fetch().await.unwrap_err();
        assert_eq!(error.kind(), "unreachable", "{error}");
        assert!(error.to_string().ends_with("timed out after 0.6s"), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn credentials_are_sent_and_never_shown() {
    let remote = Real::new(HTTP);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    // "serin:s3cr:t"
    let proxy = Middleman::before(&authority(&remote.url()), |head| {
        if head.to_ascii_lowercase().contains("authorization: basic c2vyaw46cznjcjp0") {
            Act::Forward
        } else {
            Act::Answer("401 Unauthorized")
        }
    });
    let url = |userinfo: &str| format!("http://{userinfo}{}/{NAME}.git", proxy.authority());

    let in_the_url = open(&url("serin:s3cr%3At@"), main());
    assert_eq!(in_the_url.fetch().await, Ok(tip.clone()));
    assert_eq!(in_the_url.address(), url(""));
    published(in_the_url.publish(&publication(&tip, "2")).await);

    let beside = Access::basic("serin", "s3cr:t");
    let view = open_with(&url("wrong:one@"), main(), beside);
    assert_eq!(view.fetch().await, Ok(remote.tip("main").unwrap()));

    for (userinfo, secret) in [("serin:wr0ng@", "wr0ng"), ("t0ken@", "t0ken"), ("", "none")] {
        let view = open(&url(userinfo), main());
        let error = view.fetch().await.unwrap_err();
        assert_eq!(error.kind(), "unauthorized", "{error}");
        let all = format!("{error} {error:?} {view:?} {}", view.address());
        assert!(userinfo.is_empty() || !all.contains(secret), "{all}");
    }
    // The mirror does not store them.
    let directory = process::scratch("mirrors").join("shop");
    let settings =
        MirrorSettings { directory: directory.clone(), ..settings(&url("serin:s3cr%3At@"), Access::default()) };
    assert!(!format!("{settings:?}").contains("s3cr"));
    Mirror::open(settings).unwrap().fetch().await.unwrap();
    for file in ["config", "serin-mirror", "HEAD"] {
        assert!(!fs::read_to_string(directory.join(file)).unwrap().contains("s3cr"), "{file}");
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_push_whose_response_is_lost_is_published() {
    let remote = Real::new(HTTP);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    let between = Middleman::before(&authority(&remote.url()), |head| {
        if head.starts_with("POST") && head.contains("git-receive-pack") { Act::LoseAnswer } else { Act::Forward }
    });
    let view = open(&url_through(&between), main());
    view.fetch().await.unwrap();
    let made = published(view.publish(&publication(&tip, "2")).await);
    assert_eq!(remote.tip("main").as_ref(), made.last());
    assert_eq!(remote.log("main").len(), 2);
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_refused_push_is_an_outcome_and_a_failed_one_is_an_error() {
    let remote = Real::new(HTTP);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    for (status, refused) in [("403 Forbidden", true), ("503 Service Unavailable", false)] {
        let between = Middleman::before(&authority(&remote.url()), move |head| {
            if head.contains("git-receive-pack") { Act::Answer(status) } else { Act::Forward }
        });
        let view = open(&url_through(&between), main());
        view.fetch().await.unwrap();
        match view.publish(&publication(&tip, "2")).await {
            Ok(PublishOutcome::Refused { why }) if refused => assert!(why.contains("403"), "{why}"),
            Err(RepositoryError::Unreachable { why, .. }) if !refused => assert!(why.contains("503"), "{why}"),
            other => panic!("{status}: {other:?}"),
        }
    }
    assert_eq!(remote.tip("main"), Some(tip));
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_missing_repository_is_not_found() {
    for way in [Way::Directory, HTTP, DAEMON] {
        let remote = Real::new(way);
        let view = open(&remote.url().replace(NAME, "nothing-here"), main());
        let error = view.fetch().await.unwrap_err();
        assert_eq!(error.kind(), "not_found", "{way:?}: {error}");
        assert!(error.to_string().contains("repository not found"), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_branch_whose_name_conflicts_with_another_is_refused() {
    for way in [Way::Directory, HTTP, DAEMON] {
        let remote = Real::new(way);
        remote.commit("serin", &[("a", Some("1"))], "a branch where a directory must be");
        let view = open(&remote.url(), Revision::Branch(BranchName::new("serin")));
        view.fetch().await.unwrap();
        let start = Publication {
            branch: BranchName::new("serin/status/prod"),
            expected_tip: None,
            commits: vec![change("1")],
        };
        let outcome = view.publish(&start).await;
        assert!(matches!(outcome, Ok(PublishOutcome::Refused { .. })), "{way:?}: {outcome:?}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_damaged_mirror_is_fetched_again() {
    type Loss = fn(&Path);
    let losses: [(&str, Loss); 5] = [
        ("the directory is deleted", |directory| fs::remove_dir_all(directory).unwrap()),
        ("HEAD is unreadable", |directory| fs::write(directory.join("HEAD"), "\0\0\0").unwrap()),
        ("the objects are gone", |directory| fs::remove_dir_all(directory.join("objects")).unwrap()),
        ("the packs are gone", |directory| {
            for file in files_below(&directory.join("objects")) {
                fs::remove_file(file).unwrap();
            }
        }),
        ("the objects are overwritten", |directory| {
            for file in files_below(&directory.join("objects")) {
                // Git's objects are read-only files.
                fs::remove_file(&file).unwrap();
                fs::write(&file, "rubbish").unwrap();
            }
        }),
    ];
    for way in [Way::Directory, HTTP] {
        for (name, lose) in losses {
            let remote = Real::new(way);
            let tip = remote.commit("main", &[("clusters/a", Some("1"))], "one");
            let status = remote.commit("status", &[("s", Some("1"))], "status");
            let directory = process::scratch("mirrors").join("shop");
            let view = remote.mirror_in(main(), directory.clone());
            view.fetch().await.unwrap();
            view.fetch_branch(&BranchName::new("status")).await.unwrap();

            lose(&directory);
            let files = view.snapshot(&tip, &TreePath::new("clusters")).await;
            let files = files.unwrap_or_else(|error| panic!("{way:?}, {name}, snapshot: {error}")).files;
            let blobs: Vec<_> = files.values().cloned().collect();
            lose(&directory);
            let read = view.read(&blobs, 100).await.unwrap_or_else(|error| panic!("{way:?}, {name}, read: {error}"));
            assert_eq!(read[0].as_deref(), Some(b"1".as_slice()));
            lose(&directory);
            assert_eq!(view.contains(&status, &status).await, Ok(true), "{way:?}, {name}");
            lose(&directory);
            assert_eq!(view.fetch().await, Ok(tip.clone()), "{way:?}, {name}");
            lose(&directory);
            published(view.publish(&publication(&tip, "2")).await);
        }
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_mirror_without_the_base_of_a_new_file_is_replaced() {
    let remote = Real::new(HTTP);
    let text: String = (0..1_000).map(|n| format!("line {n}\n")).collect();
    remote.commit("main", &[("a", Some(&text))], "one");
    let directory = process::scratch("mirrors").join("shop");
    let view = remote.mirror_in(main(), directory.clone());
    view.fetch().await.unwrap();
    // Unpacks the objects, and deletes the file.
    let blob = remote.server.git(NAME, &["rev-parse", "main:a"]);
    let mut files = files_below(&directory.join("objects/pack")).into_iter();
    let pack = files.find(|file| file.extension().is_some_and(|ending| ending == "pack"));
    let moved = process::scratch("pack").join("pack");
    fs::rename(pack.unwrap(), &moved).unwrap();
    let mut unpack = hermetic_git();
    unpack.current_dir(&directory).args(["unpack-objects", "-q"]).stdin(fs::File::open(moved).unwrap());
    assert!(unpack.status().unwrap().success());
    fs::remove_file(directory.join("objects").join(&blob[..2]).join(&blob[2..])).unwrap();
    // The server sends only what is different.
    let tip = remote.commit("main", &[("a", Some(&(text + "another line\n")))], "two");
    assert_eq!(view.fetch().await, Ok(tip));
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn stale_locks_in_a_mirror_are_deleted() {
    let locks = ["refs/serin/heads/main.lock", "shallow.lock", "packed-refs.lock", "config.lock", "HEAD.lock"];
    for way in [Way::Directory, HTTP] {
        let remote = Real::new(way);
        remote.commit("main", &[("a", Some("1"))], "one");
        let directory = process::scratch("mirrors").join("shop");
        let view = remote.mirror_in(main(), directory.clone());
        view.fetch().await.unwrap();
        fs::write(directory.join("still-the-same"), "").unwrap();
        let lock = || locks.iter().for_each(|lock| fs::write(directory.join(lock), "").unwrap());
        lock();
        let tip = remote.commit("main", &[("a", Some("2"))], "two");
        assert_eq!(view.fetch().await, Ok(tip), "{way:?}");
        drop(view);
        lock();
        let tip = remote.commit("main", &[("a", Some("3"))], "three");
        let view = remote.mirror_in(main(), directory.clone());
        assert_eq!(view.fetch().await, Ok(tip.clone()), "{way:?}");
        lock();
        published(view.publish(&publication(&tip, "4")).await);
        // The mirror was not replaced.
        assert!(directory.join("still-the-same").exists(), "{way:?}");
        assert!(locks.iter().all(|lock| !directory.join(lock).exists()), "{way:?}");
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_replaced_mirror_has_all_fetched_branches() {
    let remote = Real::new(HTTP);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    remote.commit("status", &[("s", Some("1"))], "status");
    let directory = process::scratch("mirrors").join("shop");
    let view = remote.mirror_in(main(), directory.clone());
    view.fetch().await.unwrap();
    fs::remove_dir_all(&directory).unwrap();
    view.fetch_branch(&BranchName::new("status")).await.unwrap();
    remote.stop();
    assert_eq!(view.snapshot(&tip, &TreePath::new("")).await.unwrap().files.len(), 1);
    // Also if the server is down at first.
    fs::remove_dir_all(&directory).unwrap();
    assert_eq!(view.fetch().await.unwrap_err().kind(), "unreachable");
    assert_eq!(view.snapshot(&tip, &TreePath::new("")).await.unwrap_err().kind(), "unreachable");
    remote.resume();
    assert_eq!(view.snapshot(&tip, &TreePath::new("")).await.unwrap().files.len(), 1);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_mirror_is_repacked() {
    let remote = Real::new(Way::Directory);
    let mut tip = remote.commit("main", &[("deep/er/a", Some("1"))], "one");
    let directory = process::scratch("mirrors").join("shop");
    let view = remote.mirror_in(main(), directory.clone());
    for n in 0..60 {
        assert_eq!(view.fetch().await, Ok(tip.clone()));
        if n % 2 == 0 {
            published(view.publish(&publication(&tip, &n.to_string())).await);
        }
        tip = remote.commit("main", &[("deep/er/a", Some(&n.to_string()))], "next");
    }
    eventually("there are few packs", || async {
        let files = files_below(&directory.join("objects/pack")).into_iter();
        (files.filter(|file| file.extension().is_some_and(|ending| ending == "pack")).count() < 50).then_some(())
    })
    .await;
    // Loose objects are counted by one of their directories.
    fs::create_dir_all(directory.join("objects/17")).unwrap();
    for n in 0..30 {
        fs::write(directory.join(format!("objects/17/{n:038x}")), "").unwrap();
    }
    view.fetch().await.unwrap();
    // In the background.
    eventually("one pack is left", || async { is_one_pack(&directory).then_some(()) }).await;
    // Everything is still there.
    let log = remote.log("main");
    assert_eq!(view.fetch().await, Ok(tip.clone()));
    assert_eq!(view.contains(&tip, &log.last().unwrap().sha).await, Ok(true));
    assert_eq!(view.snapshot(&log.last().unwrap().sha, &TreePath::new("deep")).await.unwrap().files.len(), 1);
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn the_mirror_keeps_only_the_last_commit_of_a_branch_that_is_not_followed() {
    let remote = Real::new(HTTP);
    // With two commits, the mirror is shallow.
    remote.commit("main", &[("a", Some("0"))], "zero");
    remote.commit("main", &[("a", Some("1"))], "one");
    let directory = process::scratch("mirrors").join("shop");
    let view = remote.mirror_in(main(), directory.clone());
    view.fetch().await.unwrap();
    let status = BranchName::new("status");
    let write = |parent: Option<CommitSha>, text: &str| {
        let commits = vec![NewCommit {
            edits: BTreeMap::from([(TreePath::new("s"), Some(text.as_bytes().to_vec()))]),
            ..change(text)
        }];
        Publication { branch: status.clone(), expected_tip: parent, commits }
    };
    let mut last: Option<CommitSha> = None;
    for n in 0..20 {
        let shas = published(view.publish(&write(last.clone(), &n.to_string())).await);
        last = shas.last().cloned();
    }
    fs::create_dir_all(directory.join("objects/17")).unwrap();
    for n in 0..30 {
        fs::write(directory.join(format!("objects/17/{n:038x}")), "").unwrap();
    }
    let tip = remote.commit("main", &[("a", Some("2"))], "two");
    assert_eq!(view.fetch().await, Ok(tip.clone()));
    eventually("one pack is left", || async { is_one_pack(&directory).then_some(()) }).await;
    let ends = fs::read_to_string(directory.join("shallow")).unwrap();
    assert!(ends.contains(last.as_ref().unwrap().as_str()), "{ends}");
    // The branch can still be pushed and fetched.
    let shas = published(view.publish(&write(last, "20")).await);
    let theirs = remote.commit("status", &[("s", Some("theirs"))], "somebody else");
    assert_eq!(view.fetch_branch(&status).await, Ok(Some(theirs.clone())));
    assert_eq!(view.contains(&theirs, shas.last().unwrap()).await, Ok(true));
    published(view.publish(&write(Some(theirs.clone()), "21")).await);
    assert_eq!(remote.log("status").len(), 23);
    // Serin only reads the history of the followed branch, so fetching that leaves this one short.
    view.fetch_history().await.unwrap();
    let first = remote.log("status").last().unwrap().sha.clone();
    assert_eq!(view.contains(&theirs, &first).await, Ok(false));
    assert_eq!(view.contains(&tip, &remote.log("main").last().unwrap().sha).await, Ok(true));
    assert_eq!(view.snapshot(&tip, &TreePath::new("")).await.unwrap().files.len(), 1);
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn an_invalid_edit_is_an_error_and_the_mirror_stays() {
    let remote = Real::new(HTTP);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    let directory = process::scratch("mirrors").join("shop");
    let view = remote.mirror_in(main(), directory.clone());
    view.fetch().await.unwrap();
    fs::write(directory.join("still-the-same"), "").unwrap();
    for path in ["../escape", ".git/config", "a/below-a-file", "/root"] {
        let edits = BTreeMap::from([(TreePath::new(path), Some(b"x".to_vec()))]);
        let commits = vec![NewCommit { edits, ..change("x") }];
        let publication = Publication { branch: BranchName::new("main"), expected_tip: Some(tip.clone()), commits };
        assert_eq!(view.publish(&publication).await.unwrap_err().kind(), "commit", "{path}");
    }
    assert!(directory.join("still-the-same").exists());
    assert_eq!(remote.tip("main"), Some(tip));
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn an_existing_mirror_is_not_cloned_again() {
    let remote = Real::new(HTTP);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    let directory = process::scratch("mirrors").join("shop");
    remote.mirror_in(main(), directory.clone()).fetch().await.unwrap();
    remote.stop();
    let view = remote.mirror_in(main(), directory);
    assert_eq!(view.fetch_branch(&BranchName::new("main")).await, Ok(Some(tip.clone())));
    assert_eq!(view.snapshot(&tip, &TreePath::new("")).await.unwrap().files.len(), 1);
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_mirror_directory_is_locked_and_a_new_address_replaces_its_contents() {
    let remote = Real::new(Way::Directory);
    let other = Real::new(Way::Directory);
    remote.commit("main", &[("a", Some("1"))], "one");
    let directory = process::scratch("mirrors").join("shop");
    let first = remote.mirror_in(main(), directory.clone());
    first.fetch().await.unwrap();

    let settings = |url: String| MirrorSettings { directory: directory.clone(), ..settings(&url, Access::default()) };
    let error = Mirror::open(settings(remote.url())).unwrap_err();
    assert_eq!(error.kind(), "mirror");
    assert!(error.to_string().contains("is locked by serin process"), "{error}");

    drop(first);
    let second = Mirror::open(settings(other.url())).unwrap();
    // No branch of the first repository is left.
    assert_eq!(second.fetch_branch(&BranchName::new("main")).await, Ok(None));
}

#[test]
fn a_directory_with_other_files_is_not_changed() {
    let directory = process::scratch("mirrors");
    fs::write(directory.join("thesis.txt"), "ten years of work").unwrap();
    let settings =
        MirrorSettings { directory: directory.clone(), ..settings("http://localhost/shop.git", Access::default()) };
    let error = Mirror::open(settings).unwrap_err();
    assert!(error.to_string().contains("is not empty and not a mirror"), "{error}");
    assert_eq!(fs::read_to_string(directory.join("thesis.txt")).unwrap(), "ten years of work");
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_tree_with_duplicate_entries_is_read_and_can_be_the_base_of_a_commit() {
    let remote = Real::new(HTTP);
    remote.commit("main", &[("notes", Some("1"))], "one");
    let entry = remote.server.git(NAME, &["ls-tree", "main"]);
    let tree = git_with_input(&remote.server.repository(NAME), &["mktree"], format!("{entry}\n{entry}\n").as_bytes());
    let commit = remote.server.git(NAME, &["commit-tree", "-p", "main", "-m", "repeat an entry", &tree]);
    remote.server.git(NAME, &["update-ref", "refs/heads/main", &commit]);

    let view = open(&remote.url(), main());
    let tip = view.fetch().await.unwrap();
    let snapshot = view.snapshot(&tip, &TreePath::new("")).await.unwrap();
    assert_eq!(snapshot.files.keys().map(TreePath::as_str).collect::<Vec<_>>(), ["notes"]);
    published(view.publish(&publication(&tip, "2")).await);
    assert_eq!(remote.server.git(NAME, &["ls-tree", "--name-only", "main"]), "a\nnotes");
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn links_and_submodules_are_not_files_and_modes_are_kept() {
    let remote = Real::new(HTTP);
    let clone = &remote.clone;
    remote.commit("main", &[("run.sh", Some("1")), ("a.yaml", Some("1"))], "one");
    let head = clone.head();
    clone.git(&["update-index", "--chmod=+x", "run.sh"]);
    std::os::unix::fs::symlink("a.yaml", clone.path("link.yaml")).unwrap();
    clone.git(&["add", "link.yaml"]);
    clone.git(&["update-index", "--add", "--cacheinfo", &format!("160000,{head},module")]);
    clone.git(&["commit", "--quiet", "--message", "odd things"]);
    clone.git(&["push", "--quiet", "origin", "HEAD:refs/heads/main"]);

    let view = open(&remote.url(), main());
    let tip = view.fetch().await.unwrap();
    let snapshot = view.snapshot(&tip, &TreePath::new("")).await.unwrap();
    assert_eq!(snapshot.files.keys().map(TreePath::as_str).collect::<Vec<_>>(), ["a.yaml", "run.sh"]);
    let others: Vec<_> = snapshot.skipped.iter().map(|(path, what)| (path.as_str(), *what)).collect();
    assert_eq!(others, [("link.yaml", SkippedEntry::Symlink), ("module", SkippedEntry::Submodule)]);

    let edits = BTreeMap::from([
        (TreePath::new("run.sh"), Some(b"2".to_vec())),
        (TreePath::new("new/file"), Some(b"2".to_vec())),
    ]);
    let new = NewCommit { edits, ..change("2") };
    let commits = vec![new];
    published(view.publish(&Publication { branch: BranchName::new("main"), expected_tip: Some(tip), commits }).await);
    let tree = remote.server.git(NAME, &["ls-tree", "-r", "--format=%(objectmode) %(path)", "main"]);
    assert_eq!(tree, "100644 a.yaml\n120000 link.yaml\n160000 module\n100644 new/file\n100755 run.sh");
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_checked_out_branch_of_a_directory_is_refused_and_another_is_not() {
    let remote = Real::new(Way::Directory);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    let clone = Clone::of(&remote.url());
    clone.git(&["checkout", "--quiet", "-B", "main", tip.as_str()]);
    let view = open(clone.directory().to_str().unwrap(), main());
    view.fetch().await.unwrap();
    match view.publish(&publication(&tip, "2")).await {
        Ok(PublishOutcome::Refused { why }) => assert!(why.contains("branch is currently checked out"), "{why}"),
        other => panic!("{other:?}"),
    }
    clone.git(&["checkout", "--quiet", "-b", "work"]);
    published(view.publish(&publication(&tip, "2")).await);
    assert_eq!(clone.git(&["status", "--porcelain"]), "");

    // Also in a linked working tree.
    let tip = CommitSha::new(clone.git(&["rev-parse", "main"]));
    let beside = process::scratch("worktree").join("beside");
    clone.git(&["worktree", "add", "--quiet", beside.to_str().unwrap(), "main"]);
    let outcome = view.publish(&publication(&tip, "3")).await;
    assert!(matches!(outcome, Ok(PublishOutcome::Refused { .. })), "{outcome:?}");
}

#[tokio::test]
#[ignore = "slow"]
async fn writers_at_the_same_time_lose_nothing() {
    const COMMITS: usize = 8;
    for way in [Way::Directory, HTTP, DAEMON] {
        let remote = Real::new(way);
        let start = remote.commit("main", &[("a", Some("start"))], "start");
        let view = open(&remote.url(), main());
        let rivals = tokio::task::spawn_blocking(move || {
            remote.clone.git(&["checkout", "--quiet", "-B", "main", "origin/main"]);
            for n in 0..COMMITS {
                remote.clone.write(&format!("rival/{n}"), "rival");
                remote.clone.commit(&format!("rival {n}"));
                while remote.clone.try_git(&["push", "--quiet", "origin", "main"]).is_err() {
                    remote.clone.git(&["pull", "--quiet", "--rebase", "origin", "main"]);
                }
            }
            remote
        });
        for n in 0..COMMITS {
            loop {
                let tip = view.fetch().await.unwrap();
                match view.publish(&publication(&tip, &n.to_string())).await.unwrap() {
                    PublishOutcome::Published(_) => break,
                    PublishOutcome::RemoteMoved { .. } => {}
                    PublishOutcome::Refused { why } => panic!("{way:?}: {why}"),
                }
            }
        }
        let remote = rivals.await.unwrap();
        let log = remote.log("main");
        let by = |name: &str| log.iter().filter(|told| told.author.starts_with(name)).count();
        assert_eq!((by("Serin"), by("Test Person")), (COMMITS, COMMITS + 1), "{way:?}");
        assert_eq!(log.last().unwrap().sha, start);
        remote.server.git(NAME, &["fsck", "--strict", "--no-dangling"]);
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_push_to_a_local_repository_is_noticed_also_after_it_was_created_again() {
    let remote = Real::new(Way::Directory);
    remote.commit("main", &[("a", Some("1"))], "one");
    let view = open(&remote.url(), main());
    view.fetch().await.unwrap();
    let mut changes = view.changes();
    // The first poll starts the timer.
    assert_eq!(changes.next().now_or_never(), None);
    let mut wakes = async || {
        tokio::time::timeout(Duration::from_secs(60), changes.next()).await.expect("a wake").expect("never ends");
    };
    remote.commit("main", &[("a", Some("2"))], "two");
    wakes().await;
    let path = remote.server.repository(NAME);
    fs::remove_dir_all(&path).unwrap();
    wakes().await;
    remote.server.create(NAME);
    remote.clone.git(&["push", "--quiet", "origin", "HEAD:refs/heads/main"]);
    loop {
        wakes().await;
        if view.fetch().await == Ok(remote.tip("main").unwrap()) {
            break;
        }
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_push_to_a_server_is_not_noticed() {
    let remote = Real::new(HTTP);
    let view = open(&remote.url(), main());
    assert_eq!(view.changes().next().now_or_never(), None);
}

fn main() -> Revision {
    Revision::Branch(BranchName::new("main"))
}

#[track_caller]
fn open(url: &str, revision: Revision) -> Mirror {
    open_with(url, revision, Access::default())
}

#[track_caller]
fn open_with(url: &str, revision: Revision, access: Access) -> Mirror {
    Mirror::open(MirrorSettings { revision, ..settings(url, access) }).expect("a mirror")
}

fn authority(url: &str) -> String {
    url.split('/').nth(2).expect("a URL").to_owned()
}

fn url_through(between: &Middleman) -> String {
    format!("http://{}/{NAME}.git", between.authority())
}

fn change(text: &str) -> NewCommit {
    let author = Author { name: "Serin".to_owned(), email: "serin@example.com".to_owned() };
    let edits = BTreeMap::from([(TreePath::new("a"), Some(text.as_bytes().to_vec()))]);
    NewCommit { message: format!("set a to {text}\n"), author, at: noon(), edits }
}

fn publication(parent: &CommitSha, text: &str) -> Publication {
    Publication { branch: BranchName::new("main"), expected_tip: Some(parent.clone()), commits: vec![change(text)] }
}

#[track_caller]
fn published(outcome: Result<PublishOutcome, RepositoryError>) -> Vec<CommitSha> {
    match outcome {
        Ok(PublishOutcome::Published(commits)) => commits,
        other => panic!("{other:?}"),
    }
}

/// Whether the objects of a mirror are in one pack.
fn is_one_pack(mirror: &Path) -> bool {
    let files = files_below(&mirror.join("objects"));
    let is_loose = |file: &std::path::PathBuf| file.parent().unwrap().file_name().unwrap().len() == 2;
    files.iter().filter(|file| file.extension().is_some_and(|ending| ending == "pack")).count() == 1
        && !files.iter().any(is_loose)
}

fn files_below(directory: &Path) -> Vec<std::path::PathBuf> {
    let mut found = Vec::new();
    // Git may be deleting the directory.
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            found.extend(files_below(&entry.path()));
        } else {
            found.push(entry.path());
        }
    }
    found
}

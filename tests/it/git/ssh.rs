//! Repositories on a real `sshd`: keys, host keys and time limits.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serin_base::ids::{BranchName, TreePath};
use serin_git::mirror::{Mirror, MirrorSettings};
use serin_git::{Access, Author, NetworkLimits, NewCommit, Publication, PublishOutcome, Repository, SecretLocation};

use serin_test_support::git_remotes::{NAME, Real, Remote as _, Way, noon, settings};
use serin_test_support::git_server::Protocol;
use serin_test_support::middleman::Middleman;
use serin_test_support::{process, ssh_server};

const SSH: Way = Way::Server(Protocol::Ssh);

#[tokio::test]
#[ignore = "needs sshd"]
async fn all_common_types_of_private_keys_are_accepted() {
    let remote = Real::new(SSH);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    for name in ["ed25519", "ecdsa", "rsa", "pem"] {
        let access = Access { private_key: Some(ssh_server::client_key(name)), ..remote.access() };
        assert_eq!(open(&remote.url(), access).fetch().await, Ok(tip.clone()), "{name}");
    }
    let directory = process::scratch("secret");
    fs::write(directory.join("phrase"), format!("{}\n", ssh_server::PASSPHRASE)).unwrap();
    let locked = Access {
        private_key: Some(ssh_server::client_key("locked")),
        passphrase: Some(SecretLocation::File(directory.join("phrase"))),
        ..remote.access()
    };
    assert_eq!(open(&remote.url(), locked).fetch().await, Ok(tip.clone()));
    // A mounted Secret with the keys that Flux uses.
    fs::copy(ssh_server::client_key("ed25519"), directory.join("identity")).unwrap();
    fs::copy(remote.access().known_hosts.unwrap(), directory.join("known_hosts")).unwrap();
    let mounted = Access { directory: Some(directory), ..Access::default() };
    assert_eq!(open(&remote.url(), mounted).fetch().await, Ok(tip));
}

#[tokio::test]
#[ignore = "needs sshd"]
async fn the_short_form_of_an_address_starts_in_the_home_directory() {
    let remote = Real::new(SSH);
    let access = remote.access();
    // The host does not exist, so only the message is tested.
    let error = open("git@host.invalid:team/shop.git", access).fetch().await.unwrap_err();
    assert_eq!(error.kind(), "unreachable");
    assert!(error.to_string().contains("Could not resolve hostname host.invalid"), "{error}");
}

#[tokio::test]
#[ignore = "needs sshd"]
async fn the_error_for_a_wrong_key_names_its_file() {
    let remote = Real::new(SSH);
    remote.commit("main", &[("a", Some("1"))], "one");
    let with = |key: PathBuf| Access { private_key: Some(key), ..remote.access() };
    let stranger = ssh_server::client_key("stranger");
    let error = open(&remote.url(), with(stranger.clone())).fetch().await.unwrap_err();
    let user = ssh_server::user();
    let why = format!("{user}@127.0.0.1: Permission denied (publickey); sent the key {}", stranger.display());
    assert_eq!((error.kind(), error.to_string().contains(&why)), ("unauthorized", true), "{error}");

    let nonsense = process::scratch("secret").join("key");
    fs::write(&nonsense, "s3cret nonsense").unwrap();
    for key in [nonsense, ssh_server::client_key("locked")] {
        let shown = key.display().to_string();
        let error = open(&remote.url(), with(key)).fetch().await.unwrap_err();
        assert_eq!(error.kind(), "unauthorized", "{error}");
        assert!(error.to_string().contains(&format!("{shown}, which requires its passphrase")), "{error}");
        assert!(!format!("{error:?}").contains("s3cret"));
    }
    let error = open(&remote.url(), with("/nothing/here".into())).fetch().await.unwrap_err();
    assert!(error.to_string().contains("cannot read /nothing/here: No such file"), "{error}");
}

#[tokio::test]
#[ignore = "needs sshd"]
async fn the_error_for_an_unknown_host_has_the_line_to_add() {
    let remote = Real::new(SSH);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    let file = process::scratch("known").join("known_hosts");
    let access = Access { known_hosts: Some(file.clone()), ..remote.access() };
    let view = open(&remote.url(), access);
    let error = view.fetch().await.unwrap_err();
    assert_eq!(error.kind(), "untrusted");
    let text = error.to_string();
    assert!(text.contains(&format!("add this line to {}: [127.0.0.1]:", file.display())), "{text}");
    assert!(text.contains(&fingerprint("ed25519")), "{text}");
    let line = text.rsplit_once("known_hosts: ").unwrap().1;
    fs::write(&file, format!("{line}\n")).unwrap();
    assert_eq!(view.fetch().await, Ok(tip));
}

#[tokio::test]
#[ignore = "needs sshd"]
async fn one_host_key_is_enough_and_names_can_be_hashed() {
    let remote = Real::new(SSH);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    for kind in ssh_server::HOST_KEYS {
        let file = process::scratch("known").join("known_hosts");
        fs::write(&file, ssh_server::known_line(kind, remote.server.port())).unwrap();
        let access = Access { known_hosts: Some(file.clone()), ..remote.access() };
        assert_eq!(open(&remote.url(), access.clone()).fetch().await, Ok(tip.clone()), "{kind}");
        let hashed = Command::new("ssh-keygen").args(["-q", "-H", "-f"]).arg(&file).output().expect("ssh-keygen");
        assert!(hashed.status.success());
        assert!(fs::read_to_string(&file).unwrap().starts_with("|1|"));
        assert_eq!(open(&remote.url(), access).fetch().await, Ok(tip.clone()), "{kind}, hashed");
    }
}

#[tokio::test]
#[ignore = "needs sshd"]
async fn a_changed_or_revoked_host_key_is_refused() {
    let remote = Real::new(SSH);
    remote.commit("main", &[("a", Some("1"))], "one");
    let port = remote.server.port();
    let line = ssh_server::known_line("ed25519", port);
    let file = process::scratch("known").join("known_hosts");
    let view = open(&remote.url(), Access { known_hosts: Some(file.clone()), ..remote.access() });

    let other = fs::read_to_string(ssh_server::client_key("stranger").with_extension("pub")).unwrap();
    fs::write(&file, format!("[127.0.0.1]:{port} {other}")).unwrap();
    let text = view.fetch().await.unwrap_err().to_string();
    assert!(text.contains("has changed; if "), "{text}");
    assert!(text.contains(&fingerprint("ed25519")) && text.ends_with(line.trim()), "{text}");

    fs::write(&file, format!("{line}@revoked * {}", line.split_once(' ').unwrap().1)).unwrap();
    let text = view.fetch().await.unwrap_err().to_string();
    assert!(text.contains("was revoked"), "{text}");
}

#[tokio::test]
#[ignore = "needs sshd"]
async fn a_missing_repository_is_not_found_and_a_hook_can_refuse_a_push() {
    let remote = Real::new(SSH);
    let error = open(&remote.url().replace(NAME, "nothing-here"), remote.access()).fetch().await.unwrap_err();
    assert_eq!(error.kind(), "not_found", "{error}");
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    let words = remote.refuse_pushes();
    let view = open(&remote.url(), remote.access());
    view.fetch().await.unwrap();
    let edits = [(TreePath::new("a"), Some(b"2".to_vec()))].into();
    let author = Author { name: "Serin".to_owned(), email: "serin@example.com".to_owned() };
    let commits = vec![NewCommit { message: "two\n".to_owned(), author, at: noon(), edits }];
    let publication = Publication { branch: BranchName::new("main"), expected_tip: Some(tip), commits };
    match view.publish(&publication).await {
        Ok(PublishOutcome::Refused { why }) => assert!(why.contains(words), "{why}"),
        other => panic!("{other:?}"),
    }
    remote.accept_pushes();
    let outcome = view.publish(&publication).await;
    assert!(matches!(outcome, Ok(PublishOutcome::Published(_))), "{outcome:?}");
}

#[tokio::test]
#[ignore = "needs sshd"]
async fn a_push_with_a_key_that_may_only_read_is_refused_in_the_words_of_the_host() {
    let remote = Real::new(Way::Directory);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    let (port, words) = (process::free_port(), "Deploy Key: 1:ci is not authorized to write");
    let _server = ssh_server::start_read_only(port, &process::scratch("read-only"), words);
    let path = remote.url().replace("file://", "");
    let view = open(&format!("ssh://{}@127.0.0.1:{port}{path}", ssh_server::user()), ssh_server::access(port));
    view.fetch().await.unwrap();
    let author = Author { name: "Serin".to_owned(), email: "serin@example.com".to_owned() };
    let commits = vec![NewCommit { message: "two\n".to_owned(), author, at: noon(), edits: [].into() }];
    let outcome =
        view.publish(&Publication { branch: BranchName::new("main"), expected_tip: Some(tip), commits }).await;
    assert!(matches!(&outcome, Ok(PublishOutcome::Refused { why }) if why.contains(words)), "{outcome:?}");
}

#[tokio::test]
#[ignore = "needs sshd"]
async fn a_silent_ssh_server_is_unreachable_within_the_limit() {
    let silent = Middleman::silent();
    let settings = settings(&format!("ssh://git@{}/shop.git", silent.authority()), ssh_server::access(1));
    let short = Duration::from_millis(300);
    let limits = NetworkLimits { connect: short, silence: short, ..NetworkLimits::default() };
    let error = Mirror::open(MirrorSettings { limits, ..settings }).unwrap().fetch().await.unwrap_err();
    assert_eq!(error.kind(), "unreachable", "{error}");
    assert!(error.to_string().contains("timed out"), "{error}");
}

#[track_caller]
fn open(url: &str, access: Access) -> Mirror {
    Mirror::open(settings(url, access)).expect("a mirror")
}

/// The fingerprint of a host key, as people compare it.
fn fingerprint(kind: &str) -> String {
    let file: PathBuf = ssh_server::host_key(kind);
    let output = Command::new("ssh-keygen").arg("-lf").arg(Path::new(&file)).output().expect("ssh-keygen");
    let text = String::from_utf8(output.stdout).expect("UTF-8");
    text.split(' ').nth(1).expect("a fingerprint").to_owned()
}

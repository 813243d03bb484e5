//! Repositories on HTTP servers: credentials, certificates, redirects and proxies.

use std::fs;
use std::io::{Read as _, Write as _};
use std::path::Path;

use serin_base::ids::{BranchName, CommitSha, TreePath};
use serin_git::mirror::Mirror;
use serin_git::{
    Access, Author, NewCommit, Proxy, Publication, PublishOutcome, Repository, RepositoryError, Revision, Secret,
    SecretLocation, TokenScheme,
};

use serin_test_support::certificates::{self, Shown};
use serin_test_support::git_remotes::{NAME, Real, Remote as _, Way, noon, settings};
use serin_test_support::git_server::Protocol;
use serin_test_support::middleman::{Act, Middleman};
use serin_test_support::process::{self, Running};
use serin_test_support::until;

const HTTP: Way = Way::Server(Protocol::Http);
const HTTPS: Way = Way::Server(Protocol::Https(Shown::Good));

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_certificate_authority_is_trusted_for_its_source_only() {
    let remote = Real::new(HTTPS);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    assert_eq!(open(&remote.url(), remote.access()).fetch().await, Ok(tip.clone()));
    let other = open(&remote.url(), Access::default()).fetch().await.unwrap_err();
    assert_eq!(other.kind(), "untrusted");
    assert_eq!(
        other.to_string(),
        format!(
            "cannot verify the certificate or host key of {}: certificate is self-signed or signed by an unknown authority; to trust it, set caFile to \
             the certificate of the authority",
            remote.url()
        )
    );
    // With the chart, the credentials are a mounted Secret.
    let secret = process::scratch("secret");
    let mounted = Access { directory: Some(secret.clone()), ..Access::default() };
    let error = open(&remote.url(), mounted).fetch().await.unwrap_err().to_string();
    assert!(error.contains(&format!("set the key ca.crt of the Secret at {} to", secret.display())), "{error}");
    // The failed call has no effect on the next one.
    assert_eq!(open(&remote.url(), remote.access()).fetch().await, Ok(tip));
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn the_error_says_why_a_certificate_is_invalid() {
    for (shown, why) in [
        (Shown::Expired, "certificate has expired on 2002-02-03"),
        (Shown::OtherHost, ", not for 127.0.0.1"),
        (Shown::SelfSigned, "certificate is self-signed or signed by an unknown authority"),
    ] {
        let remote = Real::new(Way::Server(Protocol::Https(shown)));
        remote.commit("main", &[("a", Some("1"))], "one");
        let error = open(&remote.url(), remote.access()).fetch().await.unwrap_err();
        assert_eq!(error.kind(), "untrusted", "{error}");
        assert!(error.to_string().contains(why), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_self_signed_certificate_in_the_ca_file_is_trusted() {
    let remote = Real::new(Way::Server(Protocol::Https(Shown::SelfSigned)));
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    let access = Access { ca_file: Some(certificates::write(remote.server.certificate())), ..Access::default() };
    assert_eq!(open(&remote.url(), access).fetch().await, Ok(tip));
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_changed_ca_file_applies_to_the_next_call() {
    let remote = Real::new(HTTPS);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    let file = certificates::write("nonsense");
    let view = open(&remote.url(), Access { ca_file: Some(file.clone()), ..Access::default() });
    let error = view.fetch().await.unwrap_err();
    assert_eq!(error.kind(), "credentials");
    assert!(error.to_string().ends_with("ca.crt: no certificate found"), "{error}");
    fs::copy(certificates::authority_file(), &file).unwrap();
    assert_eq!(view.fetch().await, Ok(tip));
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_rotated_token_applies_to_the_next_call_and_the_error_for_a_wrong_one_names_its_file() {
    let remote = Real::new(HTTP);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    // "x-access-token:n3w-t0ken"
    let proxy = authorizing_proxy(&remote, "Basic eC1hY2Nlc3MtdG9rZW46bjN3LXQwa2Vu", "401 Unauthorized");
    let directory = process::scratch("secret");
    let file = directory.join("token");
    fs::write(&file, "0ld-t0ken\n").unwrap();
    let token = Some(SecretLocation::File(file.clone()));
    let view = open(&through(&proxy), Access { token, ..Access::default() });
    let error = view.fetch().await.unwrap_err();
    let shown = file.display();
    assert_eq!(
        error.to_string(),
        format!("authentication failed for {}: 401 Unauthorized; sent the token from {shown}", through(&proxy))
    );
    // A mounted Secret changes by a link that is moved.
    fs::write(directory.join("new"), "n3w-t0ken\n").unwrap();
    fs::rename(directory.join("new"), &file).unwrap();
    assert_eq!(view.fetch().await, Ok(tip));
    fs::remove_file(&file).unwrap();
    let error = view.fetch().await.unwrap_err();
    assert_eq!(error.kind(), "credentials");
    assert!(error.to_string().contains("token: No such file"), "{error}");
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_token_can_be_sent_as_bearer() {
    let remote = Real::new(HTTP);
    let tip = remote.commit("main", &[("a", Some("1"))], "one");
    let proxy = authorizing_proxy(&remote, "Bearer t0ken", "401 Unauthorized");
    let directory = process::scratch("secret");
    fs::write(directory.join("bearerToken"), "t0ken").unwrap();
    let token = Some(SecretLocation::File(directory.join("bearerToken")));
    let said = Access { token, token_scheme: TokenScheme::Bearer, ..Access::default() };
    for access in [said, Access { directory: Some(directory), ..Access::default() }] {
        assert_eq!(open(&through(&proxy), access).fetch().await, Ok(tip.clone()));
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn errors_name_the_cause_and_contain_no_secret() {
    let remote = Real::new(HTTP);
    for (status, access, kind, words) in [
        ("401 Unauthorized", Access::default(), "unauthorized", "401 Unauthorized; no credentials are set"),
        (
            "403 Forbidden",
            Access::basic("ann", "s3cret"),
            "unauthorized",
            "The requested URL returned error: 403; sent the password from the URL",
        ),
        ("404 Not Found", Access::basic("ann", "s3cret"), "not_found", "repository not found"),
        ("500 s3cret", Access::basic("ann", "s3cret"), "unreachable", "The requested URL returned error: 500"),
        // Like a repository without branches.
        ("200 OK", Access::basic("ann", "s3cret"), "not_found", "is empty"),
    ] {
        let proxy = authorizing_proxy(&remote, "never", status);
        let view = open(&through(&proxy), access);
        let error = view.fetch().await.unwrap_err();
        assert_eq!(error.kind(), kind, "{status}: {error}");
        assert!(error.to_string().contains(words), "{status}: {error}");
        // "ann:s3cret"
        for secret in ["s3cret", "YW5uOnMzY3JldA"] {
            assert!(!format!("{error} {error:?} {view:?}").contains(secret), "{error:?}");
        }
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn the_daemon_logs_no_secret_and_needs_no_restart_for_a_new_token() {
    let remote = Real::new(HTTP);
    remote.commit("main", &[("a.txt", Some("1"))], "one");
    // "x-access-token:n3w-t0ken"
    let proxy = authorizing_proxy(&remote, "Basic eC1hY2Nlc3MtdG9rZW46bjN3LXQwa2Vu", "401 Unauthorized");
    let directory = process::scratch("daemon");
    let (token, log, port) = (directory.join("token"), directory.join("log"), process::free_port());
    fs::write(&token, "0ld-t0ken").unwrap();
    // Records the arguments of git, which every user of the machine can read.
    let (programs, recorded) = (directory.join("programs"), directory.join("arguments"));
    let script = format!("#!/bin/sh\necho \"$@\" >> '{}'\nPATH=${{PATH#*:}} exec git \"$@\"\n", recorded.display());
    process::write_script(&programs.join("git"), &script);
    let arguments = [
        format!("PATH={}:{}", programs.display(), std::env::var("PATH").unwrap()),
        env!("CARGO_BIN_EXE_serin").to_owned(),
        "run".to_owned(),
        "--simulate".to_owned(),
        "--allow-push".to_owned(),
        format!("--repo={}", through(&proxy)),
        format!("--token-file={}", token.display()),
        format!("--mirror-dir={}", directory.join("mirrors").display()),
        format!("--listen=127.0.0.1:{port}"),
        "--log-level=trace".to_owned(),
        "--log-format=json".to_owned(),
    ];
    let daemon = Running::start(Path::new("/usr/bin/env"), &arguments, log.clone());
    let said = || fs::read_to_string(&log).unwrap_or_default();
    until("the refusal is in the log", || async { said().contains("401 Unauthorized; sent the token from") }).await;
    let mut all = said();
    for path in ["metrics", "readyz", "healthz"] {
        let mut stream = std::net::TcpStream::connect(("127.0.0.1", port)).unwrap();
        write!(stream, "GET /{path} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n").unwrap();
        stream.read_to_string(&mut all).unwrap();
    }
    proxy.take_seen();
    fs::write(&token, "n3w-t0ken").unwrap();
    daemon.signal("HUP");
    until("the new token gets in", || async {
        proxy.take_seen().iter().any(|line| line.starts_with("POST") && line.ends_with("git-upload-pack"))
    })
    .await;
    drop(daemon);
    all += &said();
    let arguments = fs::read_to_string(recorded).unwrap();
    assert!(arguments.contains("fetch --progress "), "{arguments}");
    all += &arguments;
    // As they are, and as they are sent.
    for secret in ["0ld-t0ken", "n3w-t0ken", "eC1hY2Nlc3MtdG9rZW46MGxk", "eC1hY2Nlc3MtdG9rZW46bjN3"] {
        assert!(!all.contains(secret), "{secret}");
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_redirect_is_not_followed() {
    let remote = Real::new(HTTP);
    remote.commit("main", &[("a", Some("1"))], "one");
    let status =
        "301 Moved Permanently\r\nLocation: https://new.example/team/shop.git/info/refs?service=git-upload-pack";
    let proxy = authorizing_proxy(&remote, "never", status);
    let error = open(&through(&proxy), Access::default()).fetch().await.unwrap_err();
    let words = "error: 301; redirects are not followed, so use the new URL of the repository";
    assert!(error.to_string().ends_with(words), "{error}");
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn the_proxy_of_the_environment_is_used_except_for_hosts_in_no_proxy() {
    let remote = Real::new(HTTPS);
    remote.commit("main", &[("map.yaml", Some("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: map}\n"))], "one");
    let ca = certificates::authority_file().display().to_string();
    let url = remote.url();
    let authority = url.trim_start_matches("https://").split('/').next().unwrap().to_owned();
    for (no_proxy, seen) in [("git.example", vec![format!("CONNECT {authority}")]), ("127.0.0.1", Vec::new())] {
        let proxy = Middleman::forward_proxy(None);
        let directory = process::scratch("proxied");
        let (log, mirrors) = (directory.join("log"), directory.join("mirrors").display().to_string());
        let proxied = format!("HTTPS_PROXY=http://{}", proxy.authority());
        let command = [
            "--ignore-environment",
            &proxied,
            &format!("NO_PROXY={no_proxy}"),
            env!("CARGO_BIN_EXE_serin"),
            "run",
            "--simulate",
            "--allow-push",
            "--listen=none",
            "--no-status-branch",
            "--default-namespace=shop",
            &format!("--repo={url}"),
            &format!("--ca-file={ca}"),
            &format!("--mirror-dir={mirrors}"),
        ];
        let daemon = Running::start(Path::new("/usr/bin/env"), &command.map(str::to_owned), log.clone());
        until("it has fetched", || async {
            fs::read_to_string(&log).unwrap_or_default().contains("fetched the repository")
        })
        .await;
        drop(daemon);
        let mut connections = proxy.take_seen();
        connections.dedup();
        assert_eq!(connections, seen, "NO_PROXY={no_proxy}: {}", fs::read_to_string(&log).unwrap());
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_proxy_is_used_for_http_and_https_and_its_errors_are_reported() {
    for way in [HTTPS, HTTP] {
        let remote = Real::new(way);
        let tip = remote.commit("main", &[("a", Some("1"))], "one");
        // "ann:s3cret"
        let proxy = Middleman::forward_proxy(Some("Basic YW5uOnMzY3JldA=="));
        let by = |login: &str| {
            let url = Secret::new(format!("http://{login}{}", proxy.authority()));
            Access { proxy: Proxy::Through { url, shown: "the proxy".to_owned() }, ..remote.access() }
        };
        assert_eq!(open(&remote.url(), by("ann:s3cret@")).fetch().await, Ok(tip.clone()), "{way:?}");
        let authority = remote.url().split('/').nth(2).unwrap().to_owned();
        let seen = proxy.take_seen();
        let wanted = if way == HTTPS { format!("CONNECT {authority}") } else { format!("GET http://{authority}/") };
        assert!(!seen.is_empty() && seen[0].starts_with(&wanted), "{seen:?}");

        let error = open(&remote.url(), by("ann:wr0ng@")).fetch().await.unwrap_err();
        assert!(error.to_string().contains("proxy"), "{way:?}: {error}");
        assert!(!format!("{error:?}").contains("wr0ng"), "{error:?}");
        proxy.take_seen();
        let direct = Access { proxy: Proxy::Direct, ..remote.access() };
        assert_eq!(open(&remote.url(), direct).fetch().await, Ok(tip), "{way:?}");
        assert_eq!(proxy.take_seen(), Vec::<String>::new());
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_new_mirror_is_shallow_until_it_needs_the_history() {
    for way in [HTTP, Way::Server(Protocol::Git), Way::Server(Protocol::Ssh)] {
        let remote = Real::new(way);
        let commits: Vec<CommitSha> =
            (0..5).map(|n| remote.commit("main", &[("a", Some(&n.to_string()))], "next")).collect();
        let directory = process::scratch("mirrors").join("shop");
        let view = remote.mirror_in(Revision::Branch(BranchName::new("main")), directory.clone());
        let tip = view.fetch().await.unwrap();
        assert_eq!(tip, commits[4]);
        let is_shallow = || directory.join("shallow").exists();
        assert!(is_shallow(), "{way:?}");
        // New commits are fetched with the commits between.
        let next = remote.commit("main", &[("a", Some("0"))], "as long ago");
        assert_eq!(view.fetch().await, Ok(next.clone()), "{way:?}");
        assert_eq!(view.contains(&next, &tip).await, Ok(true));
        assert!(is_shallow(), "{way:?}");
        let file = view.snapshot(&next, &TreePath::new("")).await.unwrap();
        let blobs: Vec<_> = file.files.values().cloned().collect();
        assert_eq!(view.read(&blobs, 100).await.unwrap()[0].as_deref(), Some(b"0".as_slice()), "{way:?}");
        // A shallow mirror can push.
        let edits = [(TreePath::new("a"), Some(b"decided".to_vec()))].into();
        let author = Author { name: "Serin".to_owned(), email: "serin@example.com".to_owned() };
        let decision = vec![NewCommit { message: "decide\n".to_owned(), author, at: noon(), edits }];
        let publication =
            Publication { branch: BranchName::new("main"), expected_tip: Some(next.clone()), commits: decision };
        let outcome = view.publish(&publication).await;
        assert!(matches!(outcome, Ok(PublishOutcome::Published(_))), "{way:?}: {outcome:?}");
        assert!(is_shallow(), "{way:?}");
        remote.server.git(NAME, &["fsck", "--strict", "--no-dangling"]);
        assert_eq!(remote.log("main").len(), 7, "{way:?}");
        remote.force_push("main", &commits[1]);
        assert_eq!(view.fetch().await, Ok(commits[1].clone()), "{way:?}");
        // This question needs the full history.
        assert_eq!(view.contains(&next, &commits[0]).await, Ok(true), "{way:?}");
        assert!(!is_shallow(), "{way:?}");
        assert_eq!(view.contains(&commits[0], &next).await, Ok(false), "{way:?}");
        // It stays whole.
        let last = remote.commit("main", &[("b", Some("1"))], "last");
        assert_eq!(view.fetch().await, Ok(last.clone()), "{way:?}");
        assert_eq!(view.contains(&last, &commits[0]).await, Ok(true), "{way:?}");
    }
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn an_old_commit_can_be_read_from_a_mirror_without_a_past() {
    let remote = Real::new(HTTP);
    let first = remote.commit("main", &[("a", Some("1"))], "one");
    remote.commit("main", &[("a", None), ("b", Some("2"))], "two");
    let view = open(&remote.url(), Access::default());
    view.fetch().await.unwrap();
    assert_eq!(view.snapshot(&first, &TreePath::new("")).await.unwrap().files.len(), 1);
}

#[track_caller]
fn open(url: &str, access: Access) -> Mirror {
    Mirror::open(settings(url, access)).expect("a mirror")
}

/// A proxy that forwards requests with this `Authorization` header, and answers all others itself.
fn authorizing_proxy(remote: &Real, authorization: &'static str, answer: &'static str) -> Middleman {
    let server = remote.url().split('/').nth(2).expect("a URL").to_owned();
    Middleman::before(&server, move |head| {
        let is_authorized = head.lines().any(|line| {
            let (name, value) = line.split_once(": ").unwrap_or_default();
            name.eq_ignore_ascii_case("authorization") && value == authorization
        });
        if is_authorized { Act::Forward } else { Act::Answer(answer) }
    })
}

fn through(proxy: &Middleman) -> String {
    format!("http://{}/{NAME}.git", proxy.authority())
}

#[test]
#[ignore = "needs a git server"]
fn all_kinds_of_error_have_names_for_metrics() {
    let (address, why) = ("a".to_owned(), "w".to_owned());
    let untrusted = RepositoryError::Untrusted { address: address.clone(), why: why.clone() };
    let unusable = RepositoryError::Credentials { address, why };
    assert_eq!((untrusted.kind(), unusable.kind()), ("untrusted", "credentials"));
}

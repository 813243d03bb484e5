//! One contract for all git hosts. Gitea is real. GitHub and GitLab are servers that follow their
//! published APIs.

mod server;

use std::process::Command;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serin_base::commit::RequestText;
use serin_base::ids::{BranchName, CommitSha};
use serin_git::host::{
    CommitState, CommitStatus, GITEA, GITHUB, GITLAB, GitHost, GitHubApp, HostFault, HostProgram, HostSettings,
    MergeMethod, RequestState,
};
use serin_git::{Access, RepoAddress, SecretLocation};

use serin_test_support::gitea::Gitea;
use serin_test_support::{poll, process};
use server::HostServer;

fn settings(program: &'static HostProgram, repo: &str, token: &str) -> HostSettings {
    let file = process::scratch("token").join("token");
    std::fs::write(&file, token).unwrap();
    let access = Access { token: Some(SecretLocation::File(file)), ..Access::default() };
    program.settings(&RepoAddress::parse(repo, "/".as_ref()).unwrap(), None, access).unwrap()
}

/// `main` is protected and requires the check `ci`. A page has two items. `push` creates a branch,
/// and `tip` returns the tip of `main`.
async fn contract(host: &dyn GitHost, push: impl Fn(&str) -> String, tip: impl Fn() -> String) {
    let main = BranchName::new("main");
    assert_eq!(host.may_push(&main).await, Ok(Some(false)));
    let text = RequestText { title: "a title".to_owned(), body: "first\n\nlast".to_owned() };
    let mut opened = Vec::new();
    for name in ["serin/a/1.2", "serin/a/1", "serin/b&c"] {
        let (head, branch) = (push(name), BranchName::new(name));
        assert_eq!(host.find_request(&branch, &main).await, Ok(None));
        let request = host.open_request(&branch, &main, &text).await.unwrap();
        assert_eq!((request.head.as_str(), request.state, &*request.last_line), (&*head, RequestState::Open, "last"));
        assert_eq!(host.find_request(&branch, &main).await, Ok(Some(request.clone())));
        opened.push(request);
    }
    let mut listed = host.open_requests(&main).await.unwrap();
    listed.sort_by_key(|request| request.number);
    assert_eq!(listed, opened);
    let [first, second, _] = &opened[..] else { unreachable!() };
    let again = host.open_request(&first.branch, &main, &text).await.unwrap_err();
    assert!(matches!(again.fault, HostFault::Refused(409 | 422)), "{again:?}");

    host.close_request(second.number, "why").await.unwrap();
    let closed = host.find_request(&second.branch, &main).await.unwrap().unwrap();
    assert_eq!((closed.state, &*closed.last_line), (RequestState::Closed, "why"));

    let merge = async |head: &CommitSha| host.merge(first.number, head, MergeMethod::Squash, &text).await.unwrap();
    assert!(merge(&first.head).await.is_some(), "the check is missing");
    let closed = host.merge(second.number, &second.head, MergeMethod::Squash, &text).await;
    assert!(matches!(closed, Ok(Some(_))), "{closed:?}");
    for state in [CommitState::Pending, CommitState::Pending, CommitState::Replaced, CommitState::Success] {
        let status = CommitStatus { context: "ci".to_owned(), state, description: "a check".to_owned() };
        host.set_status(&first.head, &status).await.unwrap();
    }
    assert_eq!(host.merge_obstacle(first.number).await, Ok(None));
    assert!(merge(&second.head).await.is_some(), "it has another head");
    poll(|| async { merge(&first.head).await.is_none().then_some(()) }).await.expect("a merge");
    assert_eq!(host.find_request(&first.branch, &main).await.unwrap().unwrap().state, RequestState::Merged);
    assert_eq!(host.request_of(&CommitSha::new(tip())).await, Ok(Some(first.number)));
    assert_eq!(host.request_of(&second.head).await, Ok(None));

    let mut comments = Vec::new();
    for text in ["one", "two", "three"] {
        comments.push((host.write_comment(first.number, None, text).await.unwrap(), text.to_owned()));
    }
    comments[2].1 = "new".to_owned();
    assert_eq!(host.write_comment(first.number, Some(comments[2].0), "new").await, Ok(comments[2].0));
    assert_eq!(host.comments(first.number).await, Ok(comments));
}

#[tokio::test]
async fn github_and_gitlab_keep_the_contract() {
    for program in [&GITHUB, &GITLAB] {
        let server = HostServer::start(program);
        let host = settings(program, &server.repo(), &server.state().token).client();
        contract(host.as_ref(), |name| server.push(name), || server.state().tip.clone()).await;
    }
}

#[tokio::test]
#[ignore = "needs Gitea"]
async fn gitea_keeps_the_contract() {
    let gitea = Gitea::start().await;
    let clone = gitea.clone_of_ann();
    let base = clone.push_file("README.md", "text", "begin");
    gitea.protect().await;
    let push = |name: &str| {
        clone.git(&["reset", "--hard", &base]);
        clone.write("file", name);
        let commit = clone.commit(name);
        clone.git(&["push", "origin", &format!("HEAD:refs/heads/{name}")]);
        commit
    };
    let tip = || clone.git(&["ls-remote", "origin", "refs/heads/main"])[..40].to_owned();
    contract(settings(&GITEA, &gitea.repo(), &gitea.token).client().as_ref(), push, tip).await;
}

#[tokio::test]
async fn a_limit_is_a_pause_and_a_new_token_needs_no_restart() {
    for program in [&GITHUB, &GITLAB] {
        let server = HostServer::start(program);
        let settings = settings(program, &server.repo(), "expired");
        let (host, main) = (settings.client(), BranchName::new("main"));
        let refused = host.open_requests(&main).await.unwrap_err();
        assert!(refused.fault == HostFault::Refused(401) && !refused.why.contains("expired"), "{refused:?}");
        let Some(SecretLocation::File(file)) = &settings.access.token else { unreachable!() };
        std::fs::write(file, &server.state().token).unwrap();
        assert_eq!(host.open_requests(&main).await, Ok(Vec::new()));
        server.state().is_limited = true;
        assert_eq!(host.open_requests(&main).await.unwrap_err().fault, HostFault::Limited(Duration::from_secs(90)));
    }
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn an_app_proves_its_key_and_replaces_a_revoked_token() {
    let (server, directory) = (HostServer::start(&GITHUB), process::scratch("app"));
    let openssl = |line: &str| Command::new("openssl").args(line.split(' ')).current_dir(&directory).output().unwrap();
    // GitHub hands out keys in this format.
    assert!(openssl("genrsa -traditional -out key 2048").status.success());
    let app = Some(GitHubApp { id: "7".to_owned(), key_file: directory.join("key") });
    let host = HostSettings { app, ..settings(&GITHUB, &server.repo(), "") }.client();
    for (token, logins) in [("first", 1), ("first", 1), ("second", 2)] {
        server.state().token = token.to_owned();
        assert_eq!(host.open_requests(&BranchName::new("main")).await, Ok(Vec::new()));
        assert_eq!(server.state().proofs.len(), logins);
    }
    let proof = server.state().proofs[0].clone();
    let (text, signature) = proof.rsplit_once('.').unwrap();
    std::fs::write(directory.join("text"), text).unwrap();
    assert_eq!(URL_SAFE_NO_PAD.encode(openssl("dgst -sha256 -sign key text").stdout), signature);
    let claims = URL_SAFE_NO_PAD.decode(text.split_once('.').unwrap().1).unwrap();
    let claims: serde_json::Value = serde_json::from_slice(&claims).unwrap();
    assert!(claims["iss"] == "7" && claims["exp"].as_i64().unwrap() - claims["iat"].as_i64().unwrap() <= 600);
}

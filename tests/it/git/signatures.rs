//! Signatures of real commits.

use std::path::Path;
use std::sync::Arc;

use serin_base::ids::{BranchName, CommitSha, TreePath};
use serin_controller::reconcile::sources::Source;
use serin_controller::settings::SourceOptions;
use serin_git::mirror::Mirror;
use serin_git::{Access, Author, NewCommit, Publication, PublishOutcome, Repository, RepositoryError};

use serin_test_support::git_clone::{Clone, hermetic_git};
use serin_test_support::git_remotes::{noon, settings};
use serin_test_support::process;
use serin_test_support::signing_keys::SigningKeys;

/// A repository with one commit of `signer`, a clone of it, and a mirror that needs signatures.
fn repository(keys: &SigningKeys, signer: &str, serin: &str) -> (std::path::PathBuf, Clone, Mirror) {
    let server = process::scratch("signed").join("config.git");
    let path = server.to_str().unwrap().to_owned();
    assert!(
        hermetic_git().args(["init", "--quiet", "--bare", "--initial-branch=main", &path]).status().unwrap().success()
    );
    let clone = Clone::of(&path);
    keys.sign_in(&clone, signer);
    clone.push_file("a.yaml", "", "the first commit");
    let access = Access {
        signing_key: Some(keys.key(serin)),
        allowed_signers: Some(keys.allowed_signers()),
        ..Access::default()
    };
    (server, clone, Mirror::open(settings(&path, access)).unwrap())
}

async fn push(mirror: &Mirror, branch: &str, tip: Option<CommitSha>) -> Result<PublishOutcome, RepositoryError> {
    let commit = |message: &str| NewCommit {
        message: format!("{message}\n\nRollout-Cluster: prod\n"),
        author: Author { name: "Serin".to_owned(), email: "serin@example.com".to_owned() },
        at: noon(),
        edits: [(TreePath::new("b.yaml"), Some(message.as_bytes().to_vec()))].into(),
    };
    let commits = vec![commit("one decision"), commit("another decision")];
    mirror.publish(&Publication { branch: BranchName::new(branch), expected_tip: tip, commits }).await
}

fn signature(keys: &SigningKeys, server: &Path, branch: &str) -> String {
    keys.shown_signature(server, branch).lines().next().unwrap_or_default().to_owned()
}

#[tokio::test]
#[ignore = "needs ssh-keygen"]
async fn commits_of_serin_on_the_config_branch_have_a_signature_that_git_verifies() {
    let keys = SigningKeys::new(&["ann", "serin"], &["ann", "serin"]);
    let (server, _, mirror) = repository(&keys, "ann", "serin");
    let tip = mirror.fetch().await.unwrap();
    // Others may push to the status branch, so a signature there would vouch for their files.
    let status = "serin/status/prod";
    for (branch, expected_tip) in [("main", Some(tip)), (status, None)] {
        let pushed = push(&mirror, branch, expected_tip).await;
        assert!(matches!(&pushed, Ok(PublishOutcome::Published(commits)) if commits.len() == 2), "{pushed:?}");
        for commit in [branch.to_owned(), format!("{branch}~1")] {
            let shown = signature(&keys, &server, &commit);
            let is_signed = shown.starts_with("Good \"git\" signature for serin@example.com with ED25519 key");
            assert_eq!(is_signed, branch != status, "{shown}");
        }
    }
    let tip = mirror.fetch().await.unwrap();
    assert_eq!(mirror.verify(&tip).await, Ok(()));
}

#[tokio::test]
#[ignore = "needs ssh-keygen"]
async fn the_last_commit_with_a_valid_signature_stays_until_a_signed_one_follows() {
    let keys = SigningKeys::new(&["ann", "stranger", "serin"], &["ann", "serin"]);
    let (_, clone, mirror) = repository(&keys, "ann", "serin");
    let source = Source::new(SourceOptions::unrestricted("main", ""), Arc::new(mirror));
    let load = async || source.load(&source.repository.fetch().await.unwrap()).await.map(|_| ());
    let loaded = || source.loaded().unwrap().commit.to_string();
    load().await.unwrap();
    let first = loaded();

    keys.sign_in(&clone, "stranger");
    clone.push_file("a.yaml", "# stranger\n", "signed by a stranger");
    let error = load().await.unwrap_err().to_string();
    assert!(error.contains("not signed by a key in") && error.contains("No principal matched"), "{error}");
    clone.git(&["config", "commit.gpgSign", "false"]);
    clone.push_file("a.yaml", "# nobody\n", "not signed");
    let error = load().await.unwrap_err().to_string();
    assert!(error.contains("no ssh signature; push a signed commit, or add"), "{error}");
    assert_eq!(loaded(), first);

    keys.sign_in(&clone, "ann");
    let vouched = clone.push_file("a.yaml", "# ann\n", "ann vouches for both");
    load().await.unwrap();
    assert_eq!(loaded(), vouched);
}

#[tokio::test]
#[ignore = "needs ssh-keygen"]
async fn serin_pushes_no_commit_that_it_could_not_sign_or_would_not_apply() {
    let keys = SigningKeys::new(&["ann", "serin"], &["ann"]);
    let (server, clone, mirror) = repository(&keys, "ann", "serin");
    let tip = mirror.fetch().await.unwrap();
    let refused = push(&mirror, "main", Some(tip.clone())).await.unwrap_err().to_string();
    assert!(refused.contains("the key of Serin is not an allowed signer"), "{refused}");
    // The file is read again for each commit.
    keys.allow(&["ann", "serin"]);
    std::fs::write(keys.key("serin"), "no key").unwrap();
    let unsigned = push(&mirror, "main", Some(tip.clone())).await.unwrap_err().to_string();
    assert!(unsigned.contains("cannot sign the commit") && unsigned.contains(keys.key("serin").to_str().unwrap()));
    std::fs::remove_file(keys.key("serin")).unwrap();
    let missing = push(&mirror, "main", Some(tip)).await.unwrap_err().to_string();
    assert!(missing.contains("No such file"), "{missing}");
    let log = hermetic_git().current_dir(server).args(["rev-parse", "main"]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&log.stdout).trim(), clone.head());
}

#[tokio::test]
#[ignore = "needs ssh-keygen"]
async fn the_branch_of_a_pull_request_is_verified_only_with_an_allowed_key() {
    let keys = SigningKeys::new(&["ann", "stranger", "serin"], &["ann", "serin"]);
    let (_, clone, mirror) = repository(&keys, "ann", "serin");
    mirror.fetch().await.unwrap();
    for (signer, is_allowed) in [("stranger", false), ("ann", true)] {
        keys.sign_in(&clone, signer);
        clone.write("a.yaml", signer);
        clone.commit("abort");
        clone.git(&["push", "origin", "HEAD:refs/heads/serin/abort/x"]);
        let found = mirror.read_proposal(&BranchName::new("serin/abort/x")).await.unwrap().unwrap();
        assert_eq!(found.is_verified, is_allowed);
    }
}

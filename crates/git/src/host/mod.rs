//! The APIs of git hosts: pull requests, commit statuses and comments.
//!
//! A push can dismiss reviews, so Serin replaces the commit of a pull request only if the manifest
//! changes or the host requires an up-to-date branch.
//!
//! To add a host:
//!
//! 1. Add a file here that implements [`GitHost`] and has a `HostProgram`, and append that to
//!    `HOSTS`. The settings, the help and the hints take its name from there.
//! 2. Write the schema of the Helm chart again:
//!    `UPDATE_SCHEMA=1 cargo test -p serin-controller settings::list`.
//! 3. If its webhooks carry their signature or token in a new header, add that to `hook.rs`.

pub mod allowance;
mod api;
mod gitea;
mod github;
mod github_app;
mod gitlab;
pub mod hook;
#[cfg(test)]
mod hook_tests;
pub mod simulated;
pub mod status;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use url::Url;

use crate::{Access, RepoAddress, TokenIssuer};
use serin_base::commit::RequestText;
use serin_base::ids::{BranchName, CommitSha};

use api::{Api, Login};
use github_app::AppTokens;

pub use status::{CommitState, CommitStatus};

pub use gitea::GITEA;
pub use github::GITHUB;
pub use gitlab::GITLAB;

const HOSTS: [&HostProgram; 3] = [&GITHUB, &GITLAB, &GITEA];

/// A program that git hosts run, such as GitLab.
#[derive(Debug)]
pub struct HostProgram {
    /// Its names in `host.type`. The status branch has the first.
    pub names: &'static [&'static str],
    /// Returns [`HostSettings::repository`] for the path in the address of a repository. It may
    /// also correct [`HostSettings::url`].
    locate: fn(&mut Url, &str) -> String,
    /// Makes a client. The branch has the commits that get a status.
    client: fn(&HostSettings, Option<BranchName>) -> Arc<dyn GitHost>,
}

impl PartialEq for HostProgram {
    fn eq(&self, other: &Self) -> bool {
        self.names == other.names
    }
}

impl Eq for HostProgram {}

impl HostProgram {
    /// All programs by each of their names.
    pub fn by_name() -> impl Iterator<Item = (&'static str, &'static Self)> {
        HOSTS.into_iter().flat_map(|host| host.names.iter().map(move |name| (*name, host)))
    }

    /// All names, as in `github, gitlab or gitea`.
    pub fn choices() -> String {
        let names: Vec<&str> = Self::by_name().map(|(name, _)| name).collect();
        let (last, others) = names.split_last().expect("there are hosts");
        format!("{} or {last}", others.join(", "))
    }

    /// The settings for a repository. Without a `url`, the host is the server of `repo`.
    ///
    /// # Errors
    /// If the address does not name a repository on a host.
    pub fn settings(
        &'static self,
        repo: &RepoAddress,
        url: Option<Url>,
        access: Access,
    ) -> Result<HostSettings, String> {
        let server = repo.web_server().ok_or("a repository on this machine has no git host")?;
        // These hosts serve only ssh, on the port 443.
        let server = server.replace("//ssh.github.com", "//github.com").replace("//altssh.gitlab.com", "//gitlab.com");
        let mut url = url.map_or_else(|| Url::parse(&server), Ok).map_err(|error| error.to_string())?;
        let below = repo.path().strip_prefix(&format!("{}/", url.path().trim_matches('/')));
        let repository = (self.locate)(&mut url, below.unwrap_or(repo.path()));
        let settings = HostSettings { program: self, url, repository, access, app: None };
        if !settings.repository.contains('/') {
            return Err(format!("expected OWNER/NAME as the path of the repository, got {:?}", settings.repository));
        }
        Ok(settings)
    }
}

/// Locates a repository at OWNER/NAME. More segments mean that the host is in a directory of its
/// server.
fn owner_and_name(url: &mut Url, path: &str) -> String {
    let Some((at, _)) = path.rmatch_indices('/').nth(1) else { return path.to_owned() };
    url.set_path(&path[..at]);
    path[at + 1..].to_owned()
}

/// How to reach the API for a repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostSettings {
    pub program: &'static HostProgram,
    /// The address of its web pages.
    pub url: Url,
    /// The path of the repository below it, such as `team/config`.
    pub repository: String,
    /// The token, the certificate authorities and the proxy.
    pub access: Access,
    /// The app to log in as, instead of the token.
    pub app: Option<GitHubApp>,
}

/// A GitHub App that is installed in the repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GitHubApp {
    /// Its id, or its client id.
    pub id: String,
    /// The file with its private key in PEM.
    pub key_file: PathBuf,
}

impl HostSettings {
    /// A client of the API. It connects with its first call.
    pub fn client(&self) -> Arc<dyn GitHost> {
        self.client_for(None)
    }

    /// Like [`Self::client`]. `branch` has the commits that get a status.
    pub fn client_for(&self, branch: Option<BranchName>) -> Arc<dyn GitHost> {
        (self.program.client)(self, branch)
    }

    /// Whether GitHub is known to accept only verified commits on a branch.
    pub async fn requires_signatures(&self, branch: &BranchName) -> bool {
        *self.program == GITHUB && github::GitHub::new(self).requires_signatures(branch).await == Ok(true)
    }

    /// Issues the tokens of the app, if there is one.
    pub fn issuer(&self) -> Option<Arc<dyn TokenIssuer>> {
        Some(Arc::new(AppTokens::new(self, self.app.clone()?)))
    }

    /// A client for the paths below `root`.
    fn api(&self, root: String) -> Api {
        let app = self.app.clone().map(|app| Login::App(Box::new(AppTokens::new(self, app))));
        Api::new(root, self.access.clone(), app.unwrap_or(Login::Token))
    }

    /// The address of a path on the host.
    pub fn below(&self, path: &str) -> String {
        format!("{}/{path}", self.url.as_str().trim_end_matches('/'))
    }
}

/// When a decision becomes a pull request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestUse {
    /// If the git server refuses its push.
    WhenRefused,
    Always,
    Never,
}

/// What Serin does with pull requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestPolicy {
    /// When Serin opens a pull request.
    pub when: RequestUse,
    /// How Serin merges its pull requests. `None`: people merge them.
    pub merge: Option<MergeMethod>,
}

/// A pull request from a branch of the same repository. GitLab calls it a merge request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PullRequest {
    /// Its number in the repository.
    pub number: u64,
    /// The address of its page.
    pub url: String,
    /// The branch to merge.
    pub branch: BranchName,
    /// The tip of that branch, as far as the host has noticed.
    pub head: CommitSha,
    /// Whether it is open.
    pub state: RequestState,
    /// The last line of its description.
    pub last_line: String,
}

/// Whether a pull request is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestState {
    Open,
    /// It was merged.
    Merged,
    /// It was closed without a merge.
    Closed,
}

/// How a pull request is merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MergeMethod {
    /// With a merge commit.
    Merge,
    /// As one new commit.
    Squash,
    /// As a copy of each commit.
    Rebase,
}

impl MergeMethod {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Merge => "merge",
            Self::Squash => "squash",
            Self::Rebase => "rebase",
        }
    }
}

/// Why a host does not merge a pull request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MergeObstacle {
    /// Its branch has to be based on the tip of the target.
    Behind,
    /// Anything else, in the words of the host.
    Other(String),
}

impl MergeObstacle {
    /// The host computes in the background whether it can merge, and will know in a moment.
    pub fn undecided() -> Self {
        Self::Other("the git host is still checking it".to_owned())
    }
}

/// Why a call has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostError {
    /// What follows from it.
    pub fault: HostFault,
    /// What has happened. It has no secrets.
    pub why: String,
}

/// The kinds of [`HostError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostFault {
    /// The request was not sent.
    NotSent,
    /// There is no usable answer, so the request may have had its effect.
    NoAnswer,
    /// The host asks for a pause.
    Limited(Duration),
    /// The host has refused the request with this HTTP status.
    Refused(u16),
}

impl fmt::Display for HostError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
    }
}

impl std::error::Error for HostError {}

/// The API of a git host for one repository.
#[async_trait]
pub trait GitHost: Send + Sync + 'static {
    /// Whether this user may push to a branch. `None`: the host does not tell.
    async fn may_push(&self, branch: &BranchName) -> Result<Option<bool>, HostError>;

    /// The open pull requests into `base`, without those from forks.
    async fn open_requests(&self, base: &BranchName) -> Result<Vec<PullRequest>, HostError>;

    /// A pull request of `branch` into `base`, open or not.
    async fn find_request(&self, branch: &BranchName, base: &BranchName) -> Result<Option<PullRequest>, HostError>;

    /// Opens a pull request. The host refuses a second one for the same branches.
    async fn open_request(
        &self,
        branch: &BranchName,
        base: &BranchName,
        text: &RequestText,
    ) -> Result<PullRequest, HostError>;

    /// Closes a pull request, and replaces its description in the same call.
    async fn close_request(&self, number: u64, body: &str) -> Result<(), HostError>;

    /// What the host says against a merge. It may find more in [`Self::merge`].
    async fn merge_obstacle(&self, number: u64) -> Result<Option<MergeObstacle>, HostError>;

    /// Merges a pull request now, if its branch is at `head`. `None`: it is merged.
    async fn merge(
        &self,
        number: u64,
        head: &CommitSha,
        method: MergeMethod,
        message: &RequestText,
    ) -> Result<Option<MergeObstacle>, HostError>;

    /// Sets a status of a commit.
    async fn set_status(&self, commit: &CommitSha, status: &CommitStatus) -> Result<(), HostError>;

    /// Like [`Self::set_status`], with the address of a page that has the details.
    async fn set_linked_status(
        &self,
        commit: &CommitSha,
        status: &CommitStatus,
        _url: Option<&str>,
    ) -> Result<(), HostError> {
        self.set_status(commit, status).await
    }

    /// The number of the pull request whose merge has brought a commit.
    async fn request_of(&self, commit: &CommitSha) -> Result<Option<u64>, HostError>;

    /// The ids and texts of the comments of a pull request, oldest first.
    async fn comments(&self, number: u64) -> Result<Vec<(u64, String)>, HostError>;

    /// Replaces the comment `id`, or adds one. Returns its id.
    async fn write_comment(&self, number: u64, id: Option<u64>, text: &str) -> Result<u64, HostError>;
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use parking_lot::Mutex;
    use reqwest::StatusCode;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn the_address_of_a_repository_leads_to_its_host() {
        let found = |program: &'static HostProgram, repo: &str, url: Option<&str>| {
            let repo = RepoAddress::parse(repo, Path::new("/")).unwrap();
            let settings = program.settings(&repo, url.map(|url| url.parse().unwrap()), Access::default());
            settings.map_or_else(|why| why, |it| format!("{} {}", github::api_root(&it), it.repository))
        };
        assert_eq!(found(&GITHUB, "git@github.com:a/b.git", None), "https://api.github.com a/b");
        assert_eq!(found(&GITHUB, "ssh://git@ssh.github.com:443/a/b.git", None), "https://api.github.com a/b");
        assert_eq!(found(&GITHUB, "https://acme.ghe.com/a/b", None), "https://api.acme.ghe.com a/b");
        assert_eq!(found(&GITHUB, "ssh://git@git.example:22/a/b", None), "https://git.example/api/v3 a/b");
        assert_eq!(found(&GITEA, "http://git.example:3000/git/a/b", None), "http://git.example:3000/git/api/v3 a/b");
        assert_eq!(found(&GITLAB, "https://git.example/a/b/c.git", None), "https://git.example/api/v3 a/b/c");
        let url = Some("https://web.example/lab");
        assert_eq!(found(&GITLAB, "https://git.example/lab/a/b", url), "https://web.example/lab/api/v3 a/b");
        assert_eq!(found(&GITLAB, "git@git.example:a/b", url), "https://web.example/lab/api/v3 a/b");
        assert!(found(&GITEA, "https://git.example/b", None).starts_with("expected OWNER/NAME"));
        assert!(found(&GITEA, "/srv/a/b", None).contains("on this machine"));
    }

    /// The settings for a server that gives these answers, and the bodies that it has got.
    async fn scripted(
        program: &'static HostProgram,
        answers: Vec<(u16, Value)>,
    ) -> (HostSettings, Arc<Mutex<Vec<Value>>>) {
        let bodies = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&bodies);
        let answer = move |body: String| {
            let mut seen = seen.lock();
            let (status, answer) = &answers[seen.len()];
            seen.push(serde_json::from_str::<Value>(&body).unwrap_or_default());
            std::future::ready((StatusCode::from_u16(*status).unwrap(), answer.to_string()))
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let repo =
            RepoAddress::parse(&format!("http://a:b@{}/a/b", listener.local_addr().unwrap()), Path::new("/")).unwrap();
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
        let mut access = Access::default();
        repo.add_credentials(&mut access);
        (program.settings(&repo, None, access).unwrap(), bodies)
    }

    fn status(state: CommitState) -> CommitStatus {
        CommitStatus { context: "serin/a".to_owned(), state, description: "ä\u{1f600}b".to_owned() }
    }

    #[tokio::test]
    async fn gitlab_ends_a_status_in_its_pipeline_and_a_missing_role_is_an_obstacle() {
        let (created, none) = (json!({"pipeline_id": 7}), Value::Null);
        let checking = json!({"detailed_merge_status": "checking"});
        let answers = [(201, &created), (409, &none), (404, &none), (201, &created), (200, &checking), (401, &none)];
        let (host, bodies) = scripted(&GITLAB, answers.map(|(code, it)| (code, it.clone())).into()).await;
        let (host, commit) = (host.client_for(Some(BranchName::new("main"))), CommitSha::new("c"));
        host.set_status(&commit, &status(CommitState::Pending)).await.unwrap();
        host.set_status(&commit, &status(CommitState::Success)).await.unwrap_err();
        host.set_status(&commit, &status(CommitState::Success)).await.unwrap();
        let sent: Value = bodies.lock().iter().map(|body| json!([body["ref"], body["pipeline_id"]])).collect();
        assert_eq!(sent, json!([["main", null], ["main", 7], ["main", 7], ["main", null]]));
        assert_eq!(host.merge_obstacle(1).await, Ok(Some(MergeObstacle::undecided())));
        let refused = host.merge(1, &commit, MergeMethod::Merge, &RequestText::default()).await;
        assert!(matches!(&refused, Ok(Some(MergeObstacle::Other(why))) if why.contains("Maintainer")), "{refused:?}");
    }

    #[tokio::test]
    async fn github_gets_no_emoji_and_may_not_know_yet_whether_it_can_merge() {
        let answers = vec![(201, json!({})), (200, json!({"mergeable_state": "unknown"}))];
        let (host, bodies) = scripted(&GITHUB, answers).await;
        let host = host.client();
        host.set_status(&CommitSha::new("c"), &status(CommitState::Failure)).await.unwrap();
        assert_eq!(bodies.lock()[0]["description"], "äb");
        assert_eq!(host.merge_obstacle(1).await, Ok(Some(MergeObstacle::undecided())));
    }

    #[tokio::test]
    async fn the_rule_for_signatures_is_found_among_others() {
        let answers = vec![(200, json!([{"type": "pull_request"}, {"type": "required_signatures"}])), (200, json!([]))];
        let (settings, _) = scripted(&GITHUB, answers).await;
        assert!(settings.requires_signatures(&BranchName::new("main")).await);
        assert!(!settings.requires_signatures(&BranchName::new("next")).await);
    }
}

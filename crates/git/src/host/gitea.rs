//! Gitea and Forgejo. Much of their API is that of GitHub.
//!
//! Serin learns that a branch must be up to date only when it tries to merge, with `host.merge`.
//! After a rebase, Gitea associates only the last commit with the pull request, so rollouts of the
//! other commits get no comment.

use std::sync::Arc;

use async_trait::async_trait;
use reqwest::Method;
use serde_json::json;

use super::api::{Api, escaped};
use super::github::read_request;
use super::{
    CommitStatus, GitHost, HostError, HostProgram, HostSettings, MergeMethod, MergeObstacle, PullRequest,
    owner_and_name,
};
use serin_base::commit::RequestText;
use serin_base::ids::{BranchName, CommitSha};

pub static GITEA: HostProgram = HostProgram {
    names: &["gitea", "forgejo"],
    locate: owner_and_name,
    client: |settings, _| Arc::new(Gitea::new(settings)),
};

struct Gitea(Api);

impl Gitea {
    fn new(settings: &HostSettings) -> Self {
        Self(settings.api(settings.below(&format!("api/v1/repos/{}", settings.repository))))
    }
}

#[async_trait]
impl GitHost for Gitea {
    async fn may_push(&self, branch: &BranchName) -> Result<Option<bool>, HostError> {
        Ok(self.0.get(&format!("/branches/{}", escaped(branch.as_str()))).await?["user_can_push"].as_bool())
    }

    async fn open_requests(&self, base: &BranchName) -> Result<Vec<PullRequest>, HostError> {
        self.0.list("/pulls?state=open&limit=50", |found| read_request(found, base)).await
    }

    async fn find_request(&self, branch: &BranchName, base: &BranchName) -> Result<Option<PullRequest>, HostError> {
        let found = self.0.find(&format!("/pulls/{}/{}", escaped(base.as_str()), escaped(branch.as_str()))).await?;
        // After the deletion of the branch, the answer has another ref.
        Ok(found.and_then(|found| read_request(&found, base)).map(|it| PullRequest { branch: branch.clone(), ..it }))
    }

    async fn open_request(
        &self,
        branch: &BranchName,
        base: &BranchName,
        text: &RequestText,
    ) -> Result<PullRequest, HostError> {
        self.0.open_pull(branch, base, text).await
    }

    async fn close_request(&self, number: u64, body: &str) -> Result<(), HostError> {
        self.0.close_pull(number, body).await
    }

    /// Its field `mergeable` ignores reviews and checks.
    async fn merge_obstacle(&self, _number: u64) -> Result<Option<MergeObstacle>, HostError> {
        Ok(None)
    }

    /// Avoids `merge_when_checks_succeed`, which would also merge later commits, even after a
    /// rollback.
    async fn merge(
        &self,
        number: u64,
        head: &CommitSha,
        method: MergeMethod,
        RequestText { title, body }: &RequestText,
    ) -> Result<Option<MergeObstacle>, HostError> {
        let merge =
            json!({"Do": method.as_str(), "head_commit_id": head, "MergeTitleField": title, "MergeMessageField": body});
        self.0.merge(Method::POST, &format!("/pulls/{number}/merge"), merge).await
    }

    async fn set_status(&self, commit: &CommitSha, status: &CommitStatus) -> Result<(), HostError> {
        self.set_linked_status(commit, status, None).await
    }

    async fn set_linked_status(
        &self,
        commit: &CommitSha,
        status: &CommitStatus,
        url: Option<&str>,
    ) -> Result<(), HostError> {
        self.0.post_status(commit, status, url, "warning").await
    }

    async fn request_of(&self, commit: &CommitSha) -> Result<Option<u64>, HostError> {
        Ok(self.0.find(&format!("/commits/{commit}/pull")).await?.and_then(|found| found["number"].as_u64()))
    }

    async fn comments(&self, number: u64) -> Result<Vec<(u64, String)>, HostError> {
        self.0.issue_comments(number).await
    }

    async fn write_comment(&self, number: u64, id: Option<u64>, text: &str) -> Result<u64, HostError> {
        self.0.comment_on_issue(number, id, text).await
    }
}

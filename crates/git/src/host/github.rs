//! GitHub and GitHub Enterprise.

use std::sync::Arc;

use async_trait::async_trait;
use reqwest::Method;
use serde_json::{Value, json};

use super::api::{self, Api, escaped, unexpected};
use super::{
    CommitState, CommitStatus, GitHost, HostError, HostProgram, HostSettings, MergeMethod, MergeObstacle, PullRequest,
    RequestState, owner_and_name,
};
use serin_base::commit::RequestText;
use serin_base::ids::{BranchName, CommitSha};

pub static GITHUB: HostProgram =
    HostProgram { names: &["github"], locate: owner_and_name, client: |settings, _| Arc::new(GitHub::new(settings)) };

/// The rules that refuse a push of a new commit.
const BLOCKING_RULES: [&str; 5] =
    ["merge_queue", "pull_request", "required_deployments", "required_status_checks", "update"];

/// GitHub does not say which rule blocks a merge.
const BLOCKED: &str = "a review or a check is missing, or a signature for the rule required_signatures";

pub(super) struct GitHub {
    api: Api,
    owner: String,
}

impl GitHub {
    pub(super) fn new(settings: &HostSettings) -> Self {
        let owner = settings.repository.split('/').next().unwrap_or_default().to_owned();
        Self { api: settings.api(format!("{}/repos/{}", api_root(settings), settings.repository)), owner }
    }

    /// Whether a ruleset accepts only verified commits on a branch.
    pub(super) async fn requires_signatures(&self, branch: &BranchName) -> Result<bool, HostError> {
        let path = format!("/rules/branches/{}?per_page=100", escaped(branch.as_str()));
        Ok(self.api.list(&path, |rule| Some(rule["type"] == "required_signatures")).await?.contains(&true))
    }
}

pub(super) fn api_root(settings: &HostSettings) -> String {
    match settings.url.host_str() {
        Some(host) if host == "github.com" || host.ends_with(".ghe.com") => format!("https://api.{host}"),
        _ => settings.below("api/v3"),
    }
}

/// Reads a pull request, also one of Gitea. `None`: it is from a fork, or into another branch.
pub(super) fn read_request(found: &Value, base: &BranchName) -> Option<PullRequest> {
    let (head, target) = (&found["head"], &found["base"]);
    if head["repo"]["id"].as_u64()? != target["repo"]["id"].as_u64()? || target["ref"] != base.as_str() {
        return None;
    }
    let state = match found["state"].as_str()? {
        "open" => RequestState::Open,
        _ if found["merged_at"].is_string() => RequestState::Merged,
        _ => RequestState::Closed,
    };
    api::request([&found["number"], &found["html_url"], &head["ref"], &head["sha"], &found["body"]], state)
}

/// The calls that Gitea has copied.
impl Api {
    pub(super) async fn open_pull(
        &self,
        branch: &BranchName,
        base: &BranchName,
        RequestText { title, body }: &RequestText,
    ) -> Result<PullRequest, HostError> {
        let new = json!({"head": branch, "base": base, "title": title, "body": body});
        read_request(&self.write(Method::POST, "/pulls", new).await?, base).ok_or_else(unexpected)
    }

    pub(super) async fn close_pull(&self, number: u64, body: &str) -> Result<(), HostError> {
        self.write(Method::PATCH, &format!("/pulls/{number}"), json!({"state": "closed", "body": body})).await.map(drop)
    }

    /// `replaced` is the word of the host for [`CommitState::Replaced`].
    pub(super) async fn post_status(
        &self,
        commit: &CommitSha,
        CommitStatus { context, state, description }: &CommitStatus,
        url: Option<&str>,
        replaced: &str,
    ) -> Result<(), HostError> {
        let state = match state {
            CommitState::Success => "success",
            CommitState::Replaced => replaced,
            CommitState::Pending => "pending",
            CommitState::Failure => "failure",
        };
        let mut status = json!({"context": context, "state": state, "description": description});
        url.iter().for_each(|url| status["target_url"] = json!(url));
        self.write(Method::POST, &format!("/statuses/{commit}"), status).await.map(drop)
    }

    pub(super) async fn issue_comments(&self, number: u64) -> Result<Vec<(u64, String)>, HostError> {
        self.list(&format!("/issues/{number}/comments?per_page=100"), api::comment).await
    }

    pub(super) async fn comment_on_issue(&self, number: u64, id: Option<u64>, text: &str) -> Result<u64, HostError> {
        let edit = id.map(|id| (Method::PATCH, format!("/issues/comments/{id}")));
        self.comment(&format!("/issues/{number}/comments"), edit, text).await
    }
}

#[async_trait]
impl GitHost for GitHub {
    async fn may_push(&self, branch: &BranchName) -> Result<Option<bool>, HostError> {
        let name = escaped(branch.as_str());
        if self.api.get(&format!("/branches/{name}")).await?["protected"] == false {
            return Ok(Some(true));
        }
        let ruleset =
            |rule: &Value| BLOCKING_RULES.contains(&rule["type"].as_str()?).then(|| rule["ruleset_id"].as_u64())?;
        let rulesets = self.api.list(&format!("/rules/branches/{name}?per_page=100"), ruleset).await?;
        for id in &rulesets {
            let bypass = self.api.get(&format!("/rulesets/{id}")).await?["current_user_can_bypass"].take();
            if bypass != "always" && bypass != "exempt" {
                return Ok(Some(false));
            }
        }
        // Only administrators can read a classic protection.
        Ok((!rulesets.is_empty()).then_some(true))
    }

    async fn open_requests(&self, base: &BranchName) -> Result<Vec<PullRequest>, HostError> {
        let path = format!("/pulls?state=open&base={}&per_page=100", escaped(base.as_str()));
        self.api.list(&path, |found| read_request(found, base)).await
    }

    async fn find_request(&self, branch: &BranchName, base: &BranchName) -> Result<Option<PullRequest>, HostError> {
        let path = format!("/pulls?state=all&head={}", escaped(&format!("{}:{branch}", self.owner)));
        let found = self.api.list(&path, |found| read_request(found, base)).await?;
        // A filter that GitHub does not understand lists everything.
        Ok(found.into_iter().find(|request| request.branch == *branch))
    }

    async fn open_request(
        &self,
        branch: &BranchName,
        base: &BranchName,
        text: &RequestText,
    ) -> Result<PullRequest, HostError> {
        self.api.open_pull(branch, base, text).await
    }

    async fn close_request(&self, number: u64, body: &str) -> Result<(), HostError> {
        self.api.close_pull(number, body).await
    }

    async fn merge_obstacle(&self, number: u64) -> Result<Option<MergeObstacle>, HostError> {
        let found = self.api.get(&format!("/pulls/{number}")).await?;
        Ok(match found["mergeable_state"].as_str().ok_or_else(unexpected)? {
            // `unstable` means that only optional checks have failed.
            "clean" | "has_hooks" | "unstable" => None,
            "behind" => Some(MergeObstacle::Behind),
            "blocked" => Some(MergeObstacle::Other(BLOCKED.to_owned())),
            "unknown" => Some(MergeObstacle::undecided()),
            state => Some(MergeObstacle::Other(format!("its state is {state}"))),
        })
    }

    async fn merge(
        &self,
        number: u64,
        head: &CommitSha,
        method: MergeMethod,
        RequestText { title, body }: &RequestText,
    ) -> Result<Option<MergeObstacle>, HostError> {
        let merge =
            json!({"sha": head, "merge_method": method.as_str(), "commit_title": title, "commit_message": body});
        self.api.merge(Method::PUT, &format!("/pulls/{number}/merge"), merge).await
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
        // GitHub refuses a description with characters of four bytes.
        let description = status.description.replace(|c: char| c.len_utf8() == 4, "");
        self.api.post_status(commit, &CommitStatus { description, ..status.clone() }, url, "error").await
    }

    async fn request_of(&self, commit: &CommitSha) -> Result<Option<u64>, HostError> {
        let merged = |found: &Value| found["number"].as_u64().filter(|_| found["merged_at"].is_string());
        Ok(self.api.list(&format!("/commits/{commit}/pulls?per_page=100"), merged).await?.into_iter().min())
    }

    async fn comments(&self, number: u64) -> Result<Vec<(u64, String)>, HostError> {
        self.api.issue_comments(number).await
    }

    async fn write_comment(&self, number: u64, id: Option<u64>, text: &str) -> Result<u64, HostError> {
        self.api.comment_on_issue(number, id, text).await
    }
}

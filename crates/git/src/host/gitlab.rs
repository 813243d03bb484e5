//! GitLab.
//!
//! A commit status keeps its text until its state changes, so it does not show each step. If
//! Serin's role cannot set statuses, only the comment appears.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use reqwest::Method;
use serde_json::{Value, json};

use super::api::{self, Api, escaped, unexpected};
use super::{
    CommitState, CommitStatus, GitHost, HostError, HostFault, HostProgram, HostSettings, MergeMethod, MergeObstacle,
    PullRequest, RequestState,
};
use serin_base::commit::RequestText;
use serin_base::ids::{BranchName, CommitSha};

pub static GITLAB: HostProgram = HostProgram {
    names: &["gitlab"],
    // Groups can be nested.
    locate: |_, path| path.to_owned(),
    client: |settings, branch| Arc::new(GitLab::new(settings, branch)),
};

const MAY_NOT_MERGE: &str =
    "the user of Serin may not merge into this branch; give it a role that may, such as Maintainer";

struct GitLab {
    api: Api,
    /// The branch of the commits that get a status. `None`: GitLab chooses one.
    branch: Option<BranchName>,
    /// The pipeline that has the running status of a commit. The final status goes to the same
    /// pipeline, even if the commit has a newer one by then.
    pipelines: Mutex<BTreeMap<CommitSha, u64>>,
}

impl GitLab {
    fn new(settings: &HostSettings, branch: Option<BranchName>) -> Self {
        let api = settings.api(settings.below(&format!("api/v4/projects/{}", escaped(&settings.repository))));
        Self { api, branch, pipelines: Mutex::default() }
    }

    async fn requests(&self, base: &BranchName, query: &str) -> Result<Vec<PullRequest>, HostError> {
        let path = format!("/merge_requests?target_branch={}&{query}&per_page=100", escaped(base.as_str()));
        self.api.list(&path, read_request).await
    }
}

/// `None`: it is from a fork.
fn read_request(found: &Value) -> Option<PullRequest> {
    if found["source_project_id"].as_u64()? != found["target_project_id"].as_u64()? {
        return None;
    }
    let state = match found["state"].as_str()? {
        "merged" => RequestState::Merged,
        "closed" => RequestState::Closed,
        // It is `locked` during a merge.
        _ => RequestState::Open,
    };
    api::request(["iid", "web_url", "source_branch", "sha", "description"].map(|field| &found[field]), state)
}

#[async_trait]
impl GitHost for GitLab {
    async fn may_push(&self, branch: &BranchName) -> Result<Option<bool>, HostError> {
        Ok(self.api.get(&format!("/repository/branches/{}", escaped(branch.as_str()))).await?["can_push"].as_bool())
    }

    async fn open_requests(&self, base: &BranchName) -> Result<Vec<PullRequest>, HostError> {
        self.requests(base, "state=opened").await
    }

    async fn find_request(&self, branch: &BranchName, base: &BranchName) -> Result<Option<PullRequest>, HostError> {
        let query = format!("state=all&source_branch={}", escaped(branch.as_str()));
        Ok(self.requests(base, &query).await?.into_iter().next())
    }

    async fn open_request(
        &self,
        branch: &BranchName,
        base: &BranchName,
        RequestText { title, body }: &RequestText,
    ) -> Result<PullRequest, HostError> {
        let new = json!({"source_branch": branch, "target_branch": base, "title": title, "description": body});
        read_request(&self.api.write(Method::POST, "/merge_requests", new).await?).ok_or_else(unexpected)
    }

    async fn close_request(&self, number: u64, body: &str) -> Result<(), HostError> {
        let change = json!({"state_event": "close", "description": body});
        self.api.write(Method::PUT, &format!("/merge_requests/{number}"), change).await.map(drop)
    }

    async fn merge_obstacle(&self, number: u64) -> Result<Option<MergeObstacle>, HostError> {
        let found = self.api.get(&format!("/merge_requests/{number}")).await?;
        Ok(match found["detailed_merge_status"].as_str().ok_or_else(unexpected)? {
            "mergeable" => None,
            "need_rebase" => Some(MergeObstacle::Behind),
            "checking" | "unchecked" | "preparing" | "approvals_syncing" => Some(MergeObstacle::undecided()),
            status => Some(MergeObstacle::Other(format!("its status is {status}"))),
        })
    }

    /// The settings of the project say whether there is a merge commit.
    async fn merge(
        &self,
        number: u64,
        head: &CommitSha,
        method: MergeMethod,
        RequestText { title, body }: &RequestText,
    ) -> Result<Option<MergeObstacle>, HostError> {
        let (is_squash, message) = (method == MergeMethod::Squash, format!("{title}\n\n{body}"));
        let mut merge = json!({"sha": head, "squash": is_squash, "merge_commit_message": title});
        if is_squash {
            merge["squash_commit_message"] = message.into();
        }
        match self.api.merge(Method::PUT, &format!("/merge_requests/{number}/merge"), merge).await {
            // GitLab answers 401 if the user may not merge. The next call reports an expired token.
            Err(HostError { fault: HostFault::Refused(401), .. }) => {
                Ok(Some(MergeObstacle::Other(MAY_NOT_MERGE.to_owned())))
            }
            answer => answer,
        }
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
        let state = match status.state {
            CommitState::Success => "success",
            CommitState::Replaced => "canceled",
            CommitState::Pending => "running",
            CommitState::Failure => "failed",
        };
        let mut body = json!({"name": status.context, "state": state, "description": status.description});
        url.iter().for_each(|url| body["target_url"] = json!(url));
        self.branch.iter().for_each(|branch| body["ref"] = json!(branch));
        let known = self.pipelines.lock().remove(commit);
        known.iter().for_each(|pipeline| body["pipeline_id"] = json!(pipeline));
        let (pipeline, result) = match self.api.write(Method::POST, &format!("/statuses/{commit}"), body).await {
            Ok(written) => (written["pipeline_id"].as_u64().filter(|_| status.state == CommitState::Pending), Ok(())),
            // It has this state already.
            Err(error) if error.why.contains("Cannot transition status") => (known, Ok(())),
            // Somebody has deleted the pipeline.
            Err(error) if error.fault == HostFault::Refused(404) && known.is_some() => {
                return self.set_linked_status(commit, status, url).await;
            }
            Err(error) => (known, Err(error)),
        };
        self.pipelines.lock().extend(pipeline.map(|pipeline| (commit.clone(), pipeline)));
        result
    }

    async fn request_of(&self, commit: &CommitSha) -> Result<Option<u64>, HostError> {
        let merged = |found: &Value| found["iid"].as_u64().filter(|_| found["state"] == "merged");
        let path = format!("/repository/commits/{commit}/merge_requests?per_page=100");
        Ok(self.api.list(&path, merged).await?.into_iter().min())
    }

    async fn comments(&self, number: u64) -> Result<Vec<(u64, String)>, HostError> {
        self.api.list(&format!("/merge_requests/{number}/notes?sort=asc&per_page=100"), api::comment).await
    }

    async fn write_comment(&self, number: u64, id: Option<u64>, text: &str) -> Result<u64, HostError> {
        let notes = format!("/merge_requests/{number}/notes");
        self.api.comment(&notes, id.map(|id| (Method::PUT, format!("{notes}/{id}"))), text).await
    }
}

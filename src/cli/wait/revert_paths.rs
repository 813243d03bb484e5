//! The result of the commits to the `revertPaths` of a followed agent, from its published verdicts.

use super::awaited::AwaitedCommits;
use serin_base::ids::CommitSha;
use serin_engine::status::details::ReleaseDetails;
use serin_engine::status::verdict::{VerdictCause, VerdictState};
use serin_report::commit_result::LaterState;
use serin_report::wait::ChangeResult;

pub(super) struct AwaitedChange {
    /// The last awaited commit to `revertPaths`, or the merge that has brought it to the branch.
    pub(super) commit: CommitSha,
    /// Whether a status has listed it. Later ones drop it after many more commits.
    is_listed: bool,
    /// The promotion that has made it live. `None`: it is not live yet.
    promotion: Option<LivePromotion>,
}

enum LivePromotion {
    Of(String),
    NotNeeded,
}

impl AwaitedChange {
    pub(super) fn new(commit: CommitSha) -> Self {
        Self { commit, is_listed: false, promotion: None }
    }

    /// `None`: the status no longer lists the commit, so the earlier result stays.
    pub(super) async fn result(
        &mut self,
        awaited: &AwaitedCommits,
        release: &ReleaseDetails,
        later: &LaterState<'_>,
    ) -> Option<ChangeResult> {
        if !self.is_listed {
            let Some(entry) = awaited.first_with(&release.commits, &self.commit).await else {
                return Some(unlisted(release, later));
            };
            self.commit = entry.commit.clone();
            self.is_listed = true;
        }
        let index = release.commits.iter().position(|entry| entry.commit == self.commit)?;
        let mut verdict = release.verdict_on(&release.commits[index]);
        let can_confirm = later.status.as_ref()?.deploy_record().is_some_and(|record| record.can_confirm_commits());
        for entry in &release.commits[index + 1..] {
            if !awaited.is_awaited(&entry.commit).await {
                break;
            }
            let mut earlier = release.verdict_on(entry);
            // Without a revision, nothing shows that a commit that changes no pod is deployed.
            let is_unconfirmed = verdict.cause == VerdictCause::NotDeployed && !can_confirm;
            if is_unconfirmed && earlier.state == VerdictState::Live {
                let commit = self.commit.short();
                earlier.warnings.push(format!("commit {commit} has changed no pod yet, and may not be deployed"));
                verdict = earlier;
            } else if earlier.state.is_failure() {
                verdict = earlier;
            }
        }
        if self.promotion.is_none() && matches!(verdict.state, VerdictState::Live | VerdictState::WasLive) {
            let promoted = later.first_promotion().map(|history| LivePromotion::Of(history.name().to_owned()));
            self.promotion = Some(promoted.unwrap_or(LivePromotion::NotNeeded));
        }
        let done = match &self.promotion {
            Some(LivePromotion::Of(candidate)) => Some(format!("promoted {candidate}")),
            Some(LivePromotion::NotNeeded) | None => None,
        };
        Some(later.result_of(&verdict, done))
    }
}

/// Serin reads no commits for an agent that is suspended, or whose manifest it has refused.
fn unlisted(release: &ReleaseDetails, later: &LaterState<'_>) -> ChangeResult {
    match &release.refusal {
        Some(why) => ChangeResult::NotApplied(why.clone()),
        None if later.status.as_ref().is_some_and(|status| status.suspension().is_some()) => {
            ChangeResult::Pending("the agent is suspended".to_owned())
        }
        None => ChangeResult::Pending("waiting for Serin to find the commit among those to `revertPaths`".to_owned()),
    }
}

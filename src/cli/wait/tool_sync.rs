//! For `serin wait --in-cluster`: finds the release that has a commit outside of `revertPaths`.

use super::awaited::AwaitedCommits;
use super::other_files::FileReach;
use serin_api::deploy_tool::ProblemState;
use serin_api::workload::followed_deployment;
use serin_base::ids::{BranchName, CommitSha};
use serin_base::object::Object;
use serin_cluster::ClusterReader;
use serin_controller::reconcile::follow::synced::{SyncReader, ToolSync};
use serin_engine::status::details::StatusDetails;
use serin_report::wait::ChangeResult;

pub enum CommitArrival {
    /// It has come with this commit, which the status lists.
    Listed(CommitSha),
    /// The live release has it.
    Live,
    /// The tool has not deployed it, so the wait has this result for now.
    Behind(ChangeResult),
    /// The last change of `revertPaths` has the result, and the commit adds nothing that is known.
    Unknown,
}

pub struct ArrivalReader<'a> {
    pub cluster: &'a dyn ClusterReader,
    pub awaited: &'a AwaitedCommits,
    /// The branch that Serin follows, if the user may read that.
    pub branch: Option<&'a BranchName>,
    pub reach: FileReach,
    /// Whether this wait has seen the tool without the commit.
    pub was_behind: bool,
}

impl ArrivalReader<'_> {
    /// `earlier` is the result of the last change of `revertPaths` before the commit.
    pub async fn read(&self, agent: &Object, earlier: &ChangeResult) -> CommitArrival {
        let awaited = self.awaited;
        let Some(release) = StatusDetails::read(agent).release else { return CommitArrival::Unknown };
        if release.find(awaited.commit.as_str()).is_some() {
            return CommitArrival::Listed(awaited.commit.clone());
        }
        let Some(workload) = followed_deployment(agent) else { return CommitArrival::Unknown };
        let reader = SyncReader {
            cluster: self.cluster,
            repository: &*awaited.repository,
            reference: &awaited.commit,
            branch: self.branch,
            namespaces: &[],
        };
        let sync = match reader.read(&workload).await {
            Ok(Some(sync)) if sync.commit.is_some() => sync,
            Ok(_) => return CommitArrival::Unknown,
            Err(_) => {
                return CommitArrival::Behind(ChangeResult::Pending("cannot read your tool; trying again".to_owned()));
            }
        };
        match awaited.first_deployment(&release).await {
            // The tool may have deployed the commit by itself, long before that later one.
            Some(_) if self.reach == FileReach::Unlikely => CommitArrival::Unknown,
            Some(entry) if release.commits.contains(entry) && !self.was_behind => CommitArrival::Unknown,
            Some(entry) => CommitArrival::Listed(entry.commit.clone()),
            None if sync.is_complete && awaited.is_in(sync.commit.as_ref()).await => CommitArrival::Live,
            // The commit may be the fix for a failure, but nothing says that anybody will sync it.
            None if earlier.is_failure() && !sync.follows_branch => CommitArrival::Unknown,
            None => CommitArrival::Behind(result_while_behind(&reader, &sync).await),
        }
    }
}

async fn result_while_behind(reader: &SyncReader<'_>, sync: &ToolSync) -> ChangeResult {
    let commit = reader.reference.short();
    let tool = &sync.tool;
    let waiting = format!("waiting for your tool to deploy commit {commit}");
    match &sync.error {
        None => ChangeResult::Pending(waiting),
        Some(error) if error.state == ProblemState::Failed && reader.has_error_of_reference(sync).await => {
            let what = format!("{tool} has failed to deploy commit {commit} ({})", error.reason);
            ChangeResult::not_applied(&format!("{what}; `kubectl describe` shows its error"))
        }
        Some(error) => ChangeResult::Pending(format!("{waiting}: {tool} reports {}", error.reason)),
    }
}

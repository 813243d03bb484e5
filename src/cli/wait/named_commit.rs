//! The commit in `serin wait --in-cluster --commit`. Only a clone can resolve a name like `HEAD`.

use std::path::Path;

use super::awaited::{AwaitedCommits, GitLog as _};
use super::not_found;
use super::other_files::FileReach;
use crate::cli::common::clone::{UserClone, literal};
use crate::cli::common::switched_agent::SwitchedAgent;
use crate::cli::exit::{Failure, usage};
use crate::cli::output::print_note;
use serin_api::deploy_tool::{DeployTool, ToolRevision, ToolStatus};
use serin_api::names::{RETRY_ANNOTATION, REVISION_ANNOTATION};
use serin_api::workload::revert_paths;
use serin_base::ids::{CommitSha, TreePath};
use serin_base::object::{Object, ObjectKey};
use serin_controller::reconcile::follow::live::applier_of;
use serin_manifest::decision::by_hand::ManualOutcome;
use serin_report::release_result::recent_commits;

/// Each commit that is skipped as documentation costs a git command.
const MAX_SKIPPED: usize = 20;

pub(super) struct NamedCommit {
    /// It can be abbreviated if no clone has the commit.
    pub(super) hash: String,
    clone: Option<UserClone>,
}

impl NamedCommit {
    pub(super) fn find(revision: &str, here: &Path) -> Result<Self, Failure> {
        if let Ok(clone) = UserClone::around(here, None)
            && let Some(commit) = super::resolve(&clone, revision)
        {
            return Ok(Self { hash: commit.to_string(), clone: Some(clone) });
        }
        match ToolRevision::new(revision).hash() {
            Some(hash) if hash.len() == revision.len() => Ok(Self { hash, clone: None }),
            _ => {
                Err(not_found(format!("revision {revision:?} not found"), "outside of a clone, pass the commit's hash"))
            }
        }
    }

    /// Whether [`Self::last_change`] is certain.
    pub(super) fn has_history(&self) -> bool {
        self.clone.as_ref().is_some_and(|clone| !clone.is_shallow())
    }

    /// The last commit up to this one that changes the `revertPaths` of an `agent`.
    pub(super) fn last_change(&self, agent: &Object) -> Result<String, Failure> {
        if revert_paths(agent).is_empty() {
            return Err(usage("the agent has no `follow.revertPaths`, so Serin does not know its commits")
                .hint("add them, or omit --commit once your tool has deployed the commit"));
        }
        let Some(clone) = &self.clone else { return Ok(self.hash.clone()) };
        let change = last_change_in(clone, &self.hash, agent)?;
        if change.is_empty() {
            let hint = "run the command in a clone of the repository that has them";
            return Err(not_found(format!("no commit up to {:.7} changes `revertPaths`", self.hash), hint));
        }
        if change != self.hash {
            print_note(&format!(
                "note: commit {:.7} does not change `revertPaths`, so waiting for {change:.7} first",
                self.hash
            ));
        } else if clone.is_shallow() && super::resolve(clone, &format!("{change}^")).is_none() {
            print_note("note: this clone has no history, so the commit counts as a change of `revertPaths`");
        }
        let known = recent_commits(agent);
        if known.iter().all(|known| known.commit.as_str() != change)
            && known.iter().any(|known| is_ancestor(clone, &change, known.commit.as_str()))
        {
            let hint = "after a merge, name the merge commit; for an older commit, omit --in-cluster";
            return Err(not_found(format!("commit {change:.7} is not among the agent's recent commits"), hint));
        }
        Ok(change)
    }

    /// Whether the cluster has the last `serin retry` of an `agent` after a `change`, and up to
    /// this commit. `None`: there is no such retry.
    pub(super) fn has_applied_retry(&self, change: &str, agent: &Object) -> Option<bool> {
        let of_agent = format!("--grep=^Rollout-Agent: {}$", agent.agent_key());
        let retried = format!("--grep=^Rollout-Outcome: {}$", ManualOutcome::Retried.as_str());
        let range = format!("{change}..{}", self.hash);
        let arguments = ["log", "-1", "--patch", "--no-color", "--format=", "--all-match", &of_agent, &retried, &range];
        let diff = self.clone.as_ref()?.read(&arguments).ok()?;
        let added = diff.lines().find(|line| line.starts_with('+') && line.contains(RETRY_ANNOTATION))?;
        Some(agent.annotation(RETRY_ANNOTATION).is_some_and(|rollout| added.contains(rollout)))
    }

    /// The commits after the last `change` of `revertPaths`, if a tool may deploy their files, for
    /// example shared values.
    pub(super) fn later_commits(&self, change: &str) -> Result<Option<(AwaitedCommits, FileReach)>, Failure> {
        let Some(clone) = self.clone.as_ref().filter(|_| change != self.hash) else { return Ok(None) };
        let change = CommitSha::new(change);
        let commit = CommitSha::new(&self.hash);
        let manifests = self.manifest_files();
        let reach_since = |since: &CommitSha, commit: &CommitSha| {
            let files = clone.changed_files(since, commit)?;
            let reach = files.iter().filter(|file| !manifests.contains(file)).map(FileReach::of).max();
            Ok::<_, Failure>(reach.filter(|reach| *reach > FileReach::Never))
        };
        // A fix can undo an earlier commit, so the sum of all changes says nothing. The tool need
        // not have the last commits if they change only documentation.
        let later = clone.commits(Some(&change), &commit, "")?;
        let parents = later.iter().skip(1).chain([&change]);
        for (index, (last, parent)) in later.iter().zip(parents).enumerate() {
            let reach = if index < MAX_SKIPPED { reach_since(parent, last)? } else { Some(FileReach::Possible) };
            if let Some(reach) = reach {
                let reach = reach_since(&change, last)?.map_or(reach, |earlier| earlier.max(reach));
                return Ok(Some((super::awaited_commits(clone, Some(change.clone()), last)?, reach)));
            }
        }
        Ok(None)
    }

    /// The files with Serin's manifests. The cluster does not say where its agents come from.
    fn manifest_files(&self) -> Vec<TreePath> {
        let pattern = "^kind: *[\"']?(AgentRuntime|RolloutAnalysis)";
        let arguments = ["grep", "-l", "-z", "-E", pattern, &self.hash, "--", "*.yaml", "*.yml"];
        let found = self.clone.as_ref().and_then(|clone| clone.read(&arguments).ok()).unwrap_or_default();
        found.split_terminator('\0').filter_map(|name| Some(TreePath::new(name.split_once(':')?.1))).collect()
    }

    /// Whether this commit changes one of Serin's manifests.
    pub(super) fn changes_manifests(&self) -> bool {
        self.changes_manifests_since(&format!("{}^", self.hash))
    }

    /// The same for all commits after an `earlier` one.
    pub(super) fn changes_manifests_since(&self, earlier: &str) -> bool {
        let Some(clone) = self.clone.as_ref().filter(|clone| is_ancestor(clone, earlier, &self.hash)) else {
            return false;
        };
        let Some(earlier) = super::resolve(clone, earlier) else { return false };
        let changed = clone.changed_files(&earlier, &CommitSha::new(&self.hash)).unwrap_or_default();
        !changed.is_empty() && self.manifest_files().iter().any(|file| changed.contains(file))
    }

    /// Says so if the annotation of a pipeline names an earlier commit.
    pub(super) async fn stale_annotation_note(&self, agent: &SwitchedAgent, key: &ObjectKey) -> Option<String> {
        let workload = agent.get(key).await.ok()??;
        let named = annotated_revision(&workload)?.commit()?;
        let clone = self.clone.as_ref()?;
        let is_earlier = named.as_str() != self.hash && is_ancestor(clone, named.as_str(), &self.hash);
        is_earlier.then(|| {
            format!(
                "the annotation {REVISION_ANNOTATION} of {key} names the earlier commit {}; \
                 if you have deployed commit {:.7}, update the annotation",
                named.short(),
                self.hash
            )
        })
    }

    /// Whether the tool has applied this very commit. Without the history, nothing else shows that
    /// a commit outside of `revertPaths` is deployed.
    pub(super) async fn is_named_by_tool(&self, agent: &SwitchedAgent, key: &ObjectKey) -> bool {
        let Ok(Some(deployment)) = agent.get(key).await else { return false };
        let applied = if let Some(revision) = annotated_revision(&deployment) {
            vec![revision]
        } else {
            let release = applier_of(&agent.server, &deployment, &[]).await;
            release.map(|release| ToolStatus(&release).applied()).unwrap_or_default()
        };
        applied.iter().filter_map(ToolRevision::commit).any(|commit| commit.as_str().starts_with(&self.hash))
    }
}

/// The revision that a pipeline has named on a workload.
fn annotated_revision(workload: &Object) -> Option<ToolRevision> {
    workload.annotation(REVISION_ANNOTATION).map(ToolRevision::new)
}

/// Whether a tool or a pipeline may say which commit a workload has. Plain Helm does not.
pub(super) async fn reports_commits(agent: &SwitchedAgent, key: &ObjectKey) -> bool {
    let Ok(Some(workload)) = agent.get(key).await else { return true };
    let is_controller =
        matches!(DeployTool::of(&workload), Some(DeployTool::Flux(_))) || DeployTool::is_argo_cd(&workload);
    is_controller || workload.annotation(REVISION_ANNOTATION).is_some()
}

/// Says that the clone `here` has a newer change of an `agent` than Serin has fetched.
pub(super) fn unfetched_commit_note(here: &Path, agent: &Object) -> Option<String> {
    let newest = recent_commits(agent).into_iter().next()?.commit;
    let clone = UserClone::around(here, None).ok()?;
    let change = last_change_in(&clone, "HEAD", agent).ok()?;
    (change != newest.as_str() && is_ancestor(&clone, newest.as_str(), &change)).then(|| {
        format!("Serin has not seen commit {change:.7} of this clone yet; to wait for its verdict, add --commit HEAD")
    })
}

/// The last commit up to a `revision` that changes `revertPaths`. Empty if there is none.
fn last_change_in(clone: &UserClone, revision: &str, agent: &Object) -> Result<String, Failure> {
    let paths = Vec::from_iter(revert_paths(agent).iter().map(literal));
    let mut arguments = vec!["rev-list", "-1", "--first-parent", revision, "--"];
    arguments.extend(paths.iter().map(String::as_str));
    clone.read(&arguments)
}

fn is_ancestor(clone: &UserClone, earlier: &str, later: &str) -> bool {
    clone.read(&["merge-base", "--is-ancestor", "--", earlier, later]).is_ok()
}

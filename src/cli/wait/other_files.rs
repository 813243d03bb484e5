//! The result of a commit outside of `revertPaths`, which the tool of an agent may deploy too.

use super::awaited::AwaitedCommits;
use crate::setup::values::VALUES_FILE;
use serin_api::deploy_tool::ProblemState;
use serin_base::ids::{AgentKey, CommitSha, TreePath};
use serin_engine::state::followed::DeployRecord;
use serin_engine::status::details::ReleaseDetails;
use serin_report::applied::SyncRecord;
use serin_report::commit_result::{LIVE, LaterState};
use serin_report::status::AgentStatus;
use serin_report::wait::ChangeResult;
use serin_revert::blame::is_documentation;

/// Whether a tool may deploy a changed file for an agent. This guess never passes a release that
/// Serin has seen. It only says how long to wait for one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileReach {
    /// It is documentation, a manifest that Serin applies, or Serin's own values.
    Never,
    /// It is prose, which can also be a prompt, or is in the `revertPaths` of another agent.
    Unlikely,
    Possible,
}

impl FileReach {
    pub(super) fn of(file: &TreePath) -> Self {
        let path = file.as_str();
        let is_prose = [".md", ".mdx", ".rst", ".adoc", ".png", ".jpg", ".svg"].iter().any(|end| path.ends_with(end));
        let is_in_docs = path.split('/').any(|directory| ["doc", "docs"].contains(&directory));
        let is_own_values = path.rsplit('/').next() == Some(VALUES_FILE);
        if is_own_values || is_documentation(file) || is_prose && is_in_docs {
            Self::Never
        } else if is_prose {
            Self::Unlikely
        } else {
            Self::Possible
        }
    }
}

/// The wait for the tool of one agent.
pub(super) struct AwaitedSync {
    pub(super) agent: AgentKey,
    pub(super) reach: FileReach,
    pub(super) state: SyncProgress,
    /// The last record of the tool without the commit.
    pub(super) before: Option<SyncRecord>,
    /// Whether the tool had a problem before the commit was pushed.
    was_stuck: bool,
    /// Whether a pipeline has named earlier commits in the annotation, and so may name this one.
    pub(super) may_be_named: bool,
}

#[derive(Clone)]
pub(super) enum SyncProgress {
    /// The tool has not deployed the commit yet. The text names it, and its problem.
    Behind(String),
    /// It has given up. Another attempt can end that.
    Failed(String),
    /// The commit has come with a release.
    Released { release: ReleaseName, result: ChangeResult },
    /// It is deployed, and the workloads of the agent are as before.
    Unchanged,
    /// No tool reports it.
    Unknown,
}

#[derive(Clone)]
pub(super) enum ReleaseName {
    Listed(CommitSha),
    Digest(String),
}

impl AwaitedSync {
    pub(super) fn new(agent: AgentKey, reach: FileReach) -> Self {
        Self {
            agent,
            reach,
            state: SyncProgress::Behind(String::new()),
            before: None,
            was_stuck: false,
            may_be_named: false,
        }
    }

    /// Takes note of the last record from before the commit.
    pub(super) fn start_after(&mut self, sync: Option<&SyncRecord>) {
        self.was_stuck = sync.is_some_and(|sync| sync.problem.is_some());
        self.before = sync.cloned();
        // The commit may repair a manifest, without which Serin has not polled the tool.
        self.state = SyncProgress::Behind(String::new());
    }

    pub(super) fn is_open(&self) -> bool {
        match &self.state {
            SyncProgress::Behind(_) | SyncProgress::Failed(_) => true,
            SyncProgress::Released { result, .. } => matches!(result, ChangeResult::Pending(_)),
            SyncProgress::Unchanged | SyncProgress::Unknown => false,
        }
    }

    pub(super) async fn read(&mut self, awaited: &AwaitedCommits, later: &LaterState<'_>) {
        let details = later.status.as_ref().and_then(|status| status.details.release.as_ref());
        let record = later.status.as_ref().and_then(AgentStatus::deploy_record);
        self.may_be_named = record.is_some_and(DeployRecord::can_confirm_commits)
            && !later.record.tools.contains_key(&self.agent.to_string());
        if matches!(self.state, SyncProgress::Behind(_) | SyncProgress::Failed(_)) {
            let sync = later.record.tools.get(&self.agent.to_string());
            self.state = self.find_release(awaited, sync, details).await;
            self.before = sync.cloned();
        } else if matches!(self.state, SyncProgress::Unknown) {
            self.state = self.find_release(awaited, None, details).await;
        }
        let (SyncProgress::Released { release, result }, Some(details)) = (&mut self.state, details) else { return };
        let verdict = match release {
            ReleaseName::Listed(commit) => details.find(commit.as_str()).map(|entry| details.verdict_on(entry)),
            ReleaseName::Digest(digest) => (details.digest() == *digest).then(|| details.verdict.clone()),
        };
        match (verdict, &*result) {
            (Some(verdict), _) => *result = later.result_of(&verdict, Some(LIVE.to_owned())),
            (None, ChangeResult::Pending(_)) => *result = ChangeResult::Replaced,
            (None, ChangeResult::Live(_)) => {
                *result = ChangeResult::WasLive("was live; another release has followed".to_owned());
            }
            (None, _) => {}
        }
    }

    async fn find_release(
        &self,
        awaited: &AwaitedCommits,
        sync: Option<&SyncRecord>,
        details: Option<&ReleaseDetails>,
    ) -> SyncProgress {
        let released = |release| SyncProgress::Released { release, result: ChangeResult::Pending(String::new()) };
        let Some(sync) = sync else {
            // A pipeline can name the commit in an annotation.
            let named = details.and_then(|details| details.find(awaited.commit.as_str()));
            return named.map_or(SyncProgress::Unknown, |entry| released(ReleaseName::Listed(entry.commit.clone())));
        };
        // A later commit is the likelier cause of a release, or of an error.
        let is_unlikely = self.reach == FileReach::Unlikely;
        let of_tip = |commit: Option<&CommitSha>, release| {
            if is_unlikely && commit != Some(&awaited.commit) { SyncProgress::Unknown } else { released(release) }
        };
        if let Some(details) = details
            && let Some(entry) = awaited.first_deployment(details).await
        {
            return of_tip(Some(&entry.commit), ReleaseName::Listed(entry.commit.clone()));
        }
        if awaited.is_in(sync.commit.as_ref()).await {
            let is_new =
                |digest: &&String| self.before.as_ref().is_none_or(|before| before.release.as_ref() != Some(digest));
            return match sync.release.as_ref().filter(is_new) {
                Some(digest) => of_tip(sync.commit.as_ref(), ReleaseName::Digest(digest.clone())),
                None => SyncProgress::Unchanged,
            };
        }
        match &sync.problem {
            _ if sync.is_idle => SyncProgress::Unknown,
            // Argo CD also pauses for a moment before each sync.
            Some(problem) if is_unlikely && (self.was_stuck || problem.state != ProblemState::Paused) => {
                SyncProgress::Unknown
            }
            Some(problem) if problem.state == ProblemState::Failed && awaited.is_in(problem.commit.as_ref()).await => {
                SyncProgress::Failed(problem.to_string())
            }
            // Only a later commit may still repair it.
            Some(_) if matches!(self.state, SyncProgress::Failed(_)) => self.state.clone(),
            Some(problem) => SyncProgress::Behind(format!("{} ({})", problem.reporter, problem.reason)),
            None => SyncProgress::Behind(sync.tool.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prose_counts_as_documentation_only_by_its_name_or_its_directory() {
        for (file, reach) in [
            ("README.md", FileReach::Never),
            (".serin-values.yaml", FileReach::Never),
            ("clusters/prod/.serin-values.yaml", FileReach::Never),
            ("apps/bot/CHANGELOG.md", FileReach::Never),
            ("site/doc/setup.rst", FileReach::Never),
            ("prompts/system.md", FileReach::Unlikely),
            ("apps/docs/values.yaml", FileReach::Possible),
            ("shared/values.yaml", FileReach::Possible),
        ] {
            assert_eq!(FileReach::of(&TreePath::new(file)), reach, "{file}");
        }
    }
}

//! The agents on the status branch, with the commits of their decisions.

use std::collections::BTreeMap;
use std::path::Path;

use jiff::Timestamp;

use crate::cli::common::connect::{CommandMirror, command_mirror, repository_failure};
use crate::cli::common::recorded_sources::{BRANCH, recorded_branch};
use crate::cli::common::selection::Selection;
use crate::cli::common::user_git::{read_git, user_git};
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::cli::output::print_note;
use crate::cli::status::Shown;
use serin_base::chain::Chain;
use serin_base::commit::CommitInfo;
use serin_base::ids::{AgentKey, BlobId, BranchName, CommitSha, TreePath};
use serin_base::spelling::nearest;
use serin_controller::settings::resolve::load;
use serin_controller::settings::{Environment, GivenSettings, SettingsUse};
use serin_controller::status_reader::{read_blob, read_blobs};
use serin_git::checkout::{Checkout, MAIN_BRANCH};
use serin_git::{Repository, RepositoryError};
use serin_report::history::RolloutHistory;
use serin_report::status::AgentStatus;
use serin_report::status_branch::{DEFAULT_PREFIX, history_directory, status_path};
use serin_report::times::moment;
use serin_report::view::AgentView;

/// How many rollouts of an agent are read.
const MAX_ROLLOUTS: usize = 20;

pub(crate) struct StatusBranchReader {
    pub(crate) repository: StatusRepository,
    pub(crate) branch: BranchName,
    /// The branch that Serin follows.
    pub(crate) config_branch: BranchName,
    tip: CommitSha,
    statuses: BTreeMap<AgentKey, AgentStatus>,
    /// The agents whose status cannot be read, and why. They are not deleted.
    unreadable: BTreeMap<AgentKey, String>,
    /// The files with the history of a rollout, oldest rollout first.
    histories: Vec<(TreePath, BlobId)>,
}

pub(crate) enum StatusRepository {
    Clone(Checkout),
    Remote(CommandMirror),
}

impl StatusRepository {
    fn files(&self) -> &dyn Repository {
        match self {
            Self::Clone(checkout) => checkout,
            Self::Remote(remote) => remote.mirror.as_ref(),
        }
    }

    async fn describe(&self, commit: &CommitSha) -> Option<CommitInfo> {
        match self {
            Self::Clone(checkout) => checkout.describe(commit),
            Self::Remote(remote) => remote.mirror.describe(commit).await.ok().flatten(),
        }
    }
}

impl StatusBranchReader {
    /// Finds the branch and reads the status of all agents.
    pub(super) async fn open(given: &GivenSettings, environment: &Environment) -> Result<Self, Failure> {
        let mut status = Self::find(given, environment).await?;
        status.read().await.map_err(repository_failure)?;
        Ok(status)
    }

    /// Finds the branch.
    pub(crate) async fn find(given: &GivenSettings, environment: &Environment) -> Result<Self, Failure> {
        let found = Self::find_as_given(given, environment).await?;
        let files = found.repository.files();
        if given.text(BRANCH).is_some() {
            if files.fetch_branch(&found.config_branch).await.map_err(repository_failure)?.is_none() {
                let message = format!("branch {} not found in {}", found.config_branch, files.address());
                return Err(not_found(message));
            }
            return Ok(found);
        }
        let Some(recorded) = recorded_branch(files, &found.branch).await else {
            return Ok(found);
        };
        // A mirror is for one config branch.
        drop(found);
        Self::find_as_given(&given.clone().with(BRANCH, recorded), environment).await
    }

    async fn find_as_given(given: &GivenSettings, environment: &Environment) -> Result<Self, Failure> {
        let config_branch = BranchName::new(given.text(BRANCH).unwrap_or(MAIN_BRANCH));
        let has_cluster_name = given.text("clusterName").is_some();
        let named = given.text("statusBranch.name").map(BranchName::new);
        let repo = given.text("sources[].repo").unwrap_or(".").to_owned();
        let given = given.clone().with("sources[].repo", repo);
        let settings = load(None, given, environment, SettingsUse::Repository).map_err(Failure::usage)?.settings;
        let source = &settings.sources[0];
        let repository = match source.repo.local_path() {
            Some(path) => {
                let checkout = Checkout::find(path).map_err(repository_failure)?;
                if !checkout.is_clone() {
                    let message = format!("{} is not a git repository", checkout.address());
                    return Err(not_found(message));
                }
                StatusRepository::Clone(checkout)
            }
            None => StatusRepository::Remote(command_mirror(source, &settings).map_err(repository_failure)?),
        };
        let of_cluster = settings.status_branch.as_ref().map(|status| status.name.clone());
        let branch = match named.or(of_cluster.filter(|_| has_cluster_name)) {
            Some(branch) => branch,
            None => only_branch(&repository).await?,
        };
        let Some(tip) = repository.files().fetch_branch(&branch).await.map_err(repository_failure)? else {
            return Err(branch_not_found(&repository, &branch).await);
        };
        Ok(Self {
            repository,
            branch,
            config_branch,
            tip,
            statuses: BTreeMap::new(),
            unreadable: BTreeMap::new(),
            histories: Vec::new(),
        })
    }

    /// The status of one agent. `None`: the branch does not have it.
    pub(super) fn status(&self, agent: &AgentKey) -> Result<Option<&AgentStatus>, Failure> {
        match (self.statuses.get(agent), self.unreadable.get(agent)) {
            (None, Some(why)) => {
                let message = format!("cannot read {} on branch {}: {why}", status_path(agent), self.branch);
                let hint = "if a later version of Serin wrote the file, use that version";
                Err(Failure::message(ExitStatus::Unavailable, message).hint(hint))
            }
            (status, _) => Ok(status),
        }
    }

    /// The status of each agent.
    pub(super) fn into_statuses(self) -> BTreeMap<AgentKey, AgentStatus> {
        self.statuses
    }

    /// The newest commit of the branch.
    pub(crate) fn tip(&self) -> &CommitSha {
        &self.tip
    }

    /// Reads the status of all agents. An agent whose file is unreadable keeps its last status.
    pub(super) async fn read(&mut self) -> Result<(), RepositoryError> {
        let snapshot = self.repository.files().snapshot(&self.tip, &TreePath::new("")).await?;
        let mut agents = Vec::new();
        let mut blobs = Vec::new();
        let mut histories = Vec::new();
        for (path, blob) in &snapshot.files {
            match path.as_str().split('/').collect::<Vec<_>>()[..] {
                [namespace, name, "status.yaml"] => {
                    agents.push(AgentKey::new(namespace, name));
                    blobs.push(blob.clone());
                }
                [_, _, "history", _] => histories.push((path.clone(), blob.clone())),
                _ => {}
            }
        }
        let documents = read_blobs::<AgentStatus>(self.repository.files(), &blobs).await?;
        let mut before = std::mem::take(&mut self.statuses);
        self.histories = histories;
        self.unreadable.clear();
        for (agent, document) in agents.into_iter().zip(documents) {
            let status = document.map_err(|why| why.to_string()).and_then(|status| match &status.agent {
                other if *other != agent => Err(format!("expected the status of {agent}, got that of {other}")),
                _ => Ok(status),
            });
            match status {
                Ok(status) => self.statuses.extend([(agent, status)]),
                Err(why) => {
                    self.warn(&status_path(&agent), &why);
                    self.statuses.extend(before.remove_entry(&agent));
                    self.unreadable.insert(agent, why);
                }
            }
        }
        Ok(())
    }

    fn warn(&self, path: &TreePath, why: &str) {
        print_note(&format!("warning: skipping {path} on branch {}: {why}", self.branch));
    }

    /// Fetches the branch, and reads it again if it has new commits. If it was deleted, the last
    /// status stays.
    ///
    /// # Errors
    /// Why the status may be outdated.
    pub(super) async fn refresh(&mut self) -> Result<(), String> {
        let fetched = match &self.repository {
            StatusRepository::Clone(checkout) => fetch_with_git(checkout.root(), &self.branch),
            StatusRepository::Remote(_) => Ok(()),
        };
        // Without the remote, the clone may still have new commits.
        self.read_again().await.map_err(|error| Chain(&error).to_string()).and(fetched)?;
        let outdated = self.unreadable.iter().find(|(agent, _)| self.statuses.contains_key(agent));
        outdated.map_or(Ok(()), |(agent, why)| Err(format!("cannot read {}: {why}", status_path(agent))))
    }

    async fn read_again(&mut self) -> Result<(), RepositoryError> {
        let tip = self.repository.files().fetch_branch(&self.branch).await?;
        let Some(tip) = tip.filter(|tip| *tip != self.tip) else { return Ok(()) };
        self.tip = tip;
        self.read().await
    }

    /// When the branch was last written, for people. Serin writes it only after a change.
    pub(super) async fn last_commit(&self, now: Timestamp) -> Option<String> {
        let last = self.repository.describe(&self.tip).await?;
        Some(format!("as of {}, the last commit on {}", moment(last.at, now), self.branch))
    }

    /// `None`: the selection names no agent.
    pub(super) fn find_agent(&self, selection: &Selection) -> Result<Option<&AgentKey>, Failure> {
        let unknown = self.unreadable.keys().filter(|agent| !self.statuses.contains_key(agent));
        let agents: Vec<&AgentKey> = self.statuses.keys().chain(unknown).collect();
        selection.find(&agents).map_err(|failure| match failure.status() {
            ExitStatus::NotFound => self.deleted(selection).unwrap_or(failure),
            _ => failure,
        })
    }

    /// The selected agents.
    pub(super) async fn show(&self, selection: &Selection) -> Result<Shown, Failure> {
        let Some(agent) = self.find_agent(selection)? else {
            let is_selected =
                |status: &&AgentStatus| selection.has_namespace_of(&status.agent) && selection.has_labels_of(status);
            return Ok(Shown::List(self.statuses.values().filter(is_selected).map(AgentView::of_branch).collect()));
        };
        let mut view = AgentView::of_branch(self.status(agent)?.expect("it is readable or not"));
        self.complete(&mut view).await?;
        Ok(Shown::Agent(Box::new(view)))
    }

    /// The failure, if the selected agent was deleted. Its history stays on the branch.
    fn deleted(&self, selection: &Selection) -> Option<Failure> {
        let agents = self.histories.iter().filter_map(|(path, _)| {
            let (namespace, rest) = path.as_str().split_once('/')?;
            Some(AgentKey::new(namespace, rest.split('/').next()?))
        });
        let is_selected =
            |agent: &AgentKey| Some(&agent.name) == selection.name.as_ref() && selection.has_namespace_of(agent);
        let agent = agents.into_iter().find(is_selected)?;
        let hint = format!("its history is in {agent}/history on branch {}", self.branch);
        Some(not_found(format!("agent \"{agent}\" was deleted\n  hint: {hint}")))
    }

    /// Adds the history of the agent and the commits of its decisions.
    pub(super) async fn complete(&self, view: &mut AgentView) -> Result<(), Failure> {
        if let Some(status) = self.statuses.get(&view.status.agent) {
            view.add_branch_status(status);
        }
        view.add_histories(&self.histories(&view.status.agent).await.map_err(repository_failure)?);
        // The config branch has the commits. Without it, only their ids are shown.
        if view.decisions.iter().any(|decision| decision.commit.is_some())
            && let Err(error) = self.repository.files().fetch().await
        {
            print_note(&format!("warning: cannot read the commits of the decisions: {error}"));
        }
        let mut commits = Vec::new();
        for commit in view.decisions.iter().filter_map(|decision| decision.commit.as_ref()) {
            commits.extend(self.repository.describe(commit).await);
        }
        view.add_commits(&commits);
        Ok(())
    }

    async fn histories(&self, agent: &AgentKey) -> Result<Vec<RolloutHistory>, RepositoryError> {
        let directory = history_directory(agent);
        let of_agent = self.histories.iter().filter(|(path, _)| path.as_str().starts_with(&directory));
        let mut histories = Vec::new();
        for (path, blob) in of_agent.rev().take(MAX_ROLLOUTS) {
            match read_blob(self.repository.files(), blob).await? {
                Ok(history) => histories.push(history),
                Err(why) => self.warn(path, &why.to_string()),
            }
        }
        Ok(histories)
    }
}

async fn only_branch(repository: &StatusRepository) -> Result<BranchName, Failure> {
    let mut found = repository.files().list_branches(DEFAULT_PREFIX).await.map_err(repository_failure)?;
    if let (true, StatusRepository::Clone(clone)) = (found.is_empty(), repository) {
        // The clone may be older than the branch. If this fails, so does the command.
        let remote = clone.remote_of(MAIN_BRANCH);
        let refs = format!("+refs/heads/{DEFAULT_PREFIX}*:refs/remotes/{remote}/{DEFAULT_PREFIX}*");
        let _fetched = git_fetch(clone.root(), &remote, &refs);
        found = repository.files().list_branches(DEFAULT_PREFIX).await.map_err(repository_failure)?;
    }
    if found.len() > 1 {
        let names: Vec<&str> = found.iter().filter_map(|branch| branch.as_str().strip_prefix(DEFAULT_PREFIX)).collect();
        let message =
            format!("several clusters have a status branch\n  hint: set --cluster-name to {}", names.join(" or "));
        return Err(usage(message));
    }
    match found.pop() {
        Some(only) => Ok(only),
        None => {
            let hint = fetch_hint(repository);
            let message =
                format!("no status branch ({DEFAULT_PREFIX}*) found in {}{hint}", repository.files().address());
            Err(not_found(message))
        }
    }
}

async fn branch_not_found(repository: &StatusRepository, branch: &BranchName) -> Failure {
    let others = repository.files().list_branches(DEFAULT_PREFIX).await.unwrap_or_default();
    let near = nearest(branch.as_str(), others.iter().map(BranchName::as_str));
    let near = near.map(|near| format!("\n  hint: did you mean {near}?"));
    let hint = near.unwrap_or_else(|| fetch_hint(repository).to_owned());
    let message = format!("branch {branch} not found in {}{hint}", repository.files().address());
    not_found(message)
}

/// Fetches a branch into a clone with the user's own git, which has their credentials.
pub(crate) fn fetch_with_git(clone: &Path, branch: &BranchName) -> Result<(), String> {
    let Ok(checkout) = Checkout::find(clone) else { return Ok(()) };
    let remote = checkout.remote_of(MAIN_BRANCH);
    let tracking = format!("refs/remotes/{remote}/{branch}");
    // A repository on a server has no remote.
    if checkout.at(&tracking).is_err() {
        return Ok(());
    }
    git_fetch(clone, &remote, &format!("+refs/heads/{branch}:{tracking}"))
}

fn git_fetch(clone: &Path, remote: &str, refs: &str) -> Result<(), String> {
    // Without this option, a `git pull` at the same time could merge the status branch.
    let mut command = user_git(clone, &["fetch", "--quiet", "--no-write-fetch-head", remote, refs]);
    read_git(command.env("GIT_TERMINAL_PROMPT", "0")).map(drop)
}

fn fetch_hint(repository: &StatusRepository) -> &'static str {
    match repository {
        StatusRepository::Clone(clone) if clone.has_working_tree() => {
            "\n  hint: unless `statusBranch` is off, Serin writes it a few seconds after it starts; if the server has it, run git fetch"
        }
        StatusRepository::Clone(_) | StatusRepository::Remote(_) => {
            "\n  hint: unless `statusBranch` is off, Serin writes it a few seconds after it starts"
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use serin_controller::status_reader::MAX_FILE_BYTES;

    fn git(directory: &Path, arguments: &[&str]) -> String {
        let who = ["-c", "user.name=Ann", "-c", "user.email=ann@example.com", "-c", "commit.gpgsign=false"];
        let output = Command::new("git").current_dir(directory).args(who).args(arguments).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    async fn open(repository: &Path, config_branch: Option<&str>) -> Result<StatusBranchReader, Failure> {
        let given = GivenSettings::default().with("sources[].repo", repository.display().to_string());
        let given = config_branch.into_iter().fold(given, |given, branch| given.with("sources[].branch", branch));
        StatusBranchReader::open(&given, &Environment::default()).await
    }

    #[tokio::test]
    async fn what_is_not_in_the_repository_has_an_explanation() {
        let dir = tempfile::tempdir().unwrap();
        let [server, clone] = ["server", "clone"].map(|name| dir.path().join(name));
        git(dir.path(), &["init", "--quiet", "--bare", "server"]);
        let text = |failure: Option<Failure>| failure.unwrap().text().to_owned();
        let missing = text(open(&server, None).await.err());
        assert!(
            missing.ends_with("hint: unless `statusBranch` is off, Serin writes it a few seconds after it starts"),
            "{missing}"
        );

        git(dir.path(), &["init", "--quiet", "--initial-branch=serin/status/prod", "clone"]);
        std::fs::create_dir_all(clone.join("shop/beta/history")).unwrap();
        std::fs::write(clone.join("shop/beta/history/r.yaml"), "").unwrap();
        git(&clone, &["add", "."]);
        git(&clone, &["commit", "--quiet", "-m", "one"]);
        let missing = text(open(&clone, Some("foo")).await.err());
        assert!(missing.starts_with("branch foo not found in "), "{missing}");
        let branch = open(&clone, None).await.unwrap();
        let deleted = text(branch.show(&Selection::parse(Some("beta"), None).unwrap()).await.err());
        let expected = "agent \"shop/beta\" was deleted\n  hint: its history is in shop/beta/history on branch serin/";
        assert!(deleted.starts_with(expected), "{deleted}");
        let age = branch.last_commit(serin_io::clock::Clock::now(&serin_io::clock::SystemClock)).await.unwrap();
        assert!(age.starts_with("as of 2") && age.ends_with(" ago), the last commit on serin/status/prod"), "{age}");
    }

    #[tokio::test]
    async fn an_agent_whose_status_cannot_be_read_is_not_deleted() {
        let status = |name: &str| format!("{{version: 2, agent: {{namespace: shop, name: {name}}}, phase: idle}}");
        let too_large = "#".repeat(usize::try_from(MAX_FILE_BYTES).unwrap() + 1);
        for unreadable in ["", "{", &status("beta").replace('2', "3"), &status("other"), &too_large] {
            let dir = tempfile::tempdir().unwrap();
            let commit = |text: &str| {
                std::fs::write(dir.path().join("shop/beta/status.yaml"), text).unwrap();
                git(dir.path(), &["add", "."]);
                git(dir.path(), &["commit", "--quiet", "-m", "status"]);
            };
            git(dir.path(), &["init", "--quiet", "--initial-branch=serin/status/prod"]);
            std::fs::create_dir_all(dir.path().join("shop/beta/history")).unwrap();
            std::fs::write(dir.path().join("shop/beta/history/r.yaml"), "").unwrap();
            commit(&status("beta"));
            let mut watched = open(dir.path(), None).await.unwrap();
            commit(unreadable);

            let beta = Selection::parse(Some("beta"), None).unwrap();
            let failure = open(dir.path(), None).await.unwrap().show(&beta).await.err().unwrap();
            assert_eq!(failure.status(), ExitStatus::Unavailable);
            assert!(failure.text().starts_with("cannot read shop/beta/status.yaml on "), "{}", failure.text());

            // A watch calls each agent deleted that is no longer in the list.
            assert!(watched.refresh().await.unwrap_err().starts_with("cannot read shop/beta/status.yaml: "));
            let all = watched.show(&Selection::parse(None, None).unwrap()).await;
            assert!(matches!(all, Ok(Shown::List(views)) if views.len() == 1));
        }
    }

    #[tokio::test]
    async fn a_status_branch_that_is_newer_than_the_clone_is_fetched() {
        let dir = tempfile::tempdir().unwrap();
        let [remote, clone] = ["remote", "clone"].map(|name| dir.path().join(name));
        git(dir.path(), &["init", "--quiet", "--initial-branch=main", "remote"]);
        git(&remote, &["commit", "--quiet", "--allow-empty", "-m", "one"]);
        git(dir.path(), &["clone", "--quiet", "remote", "clone"]);
        assert!(open(&clone, None).await.is_err());
        git(&remote, &["branch", "serin/status/prod"]);
        assert_eq!(open(&clone, None).await.unwrap().branch, BranchName::new("serin/status/prod"));
    }

    #[test]
    fn a_watch_fetches_the_status_branch_into_a_clone() {
        let dir = tempfile::tempdir().unwrap();
        let [remote, clone] = ["remote", "clone"].map(|name| dir.path().join(name));
        let branch = BranchName::new("serin/status/prod");
        git(dir.path(), &["init", "--quiet", "remote"]);
        git(&remote, &["symbolic-ref", "HEAD", "refs/heads/serin/status/prod"]);
        git(&remote, &["commit", "--quiet", "--allow-empty", "-m", "one"]);
        git(dir.path(), &["clone", "--quiet", "remote", "clone"]);
        git(&remote, &["commit", "--quiet", "--allow-empty", "-m", "two"]);
        assert_eq!(fetch_with_git(&clone, &branch), Ok(()));
        assert_eq!(git(&clone, &["log", "-1", "--format=%s", "origin/serin/status/prod"]), "two\n");
        assert_eq!(fetch_with_git(&remote, &branch), Ok(()), "it has no remote");
        std::fs::remove_dir_all(&remote).unwrap();
        let error = fetch_with_git(&clone, &branch).unwrap_err();
        assert!(error.starts_with("git fetch failed: "), "{error}");
    }
}

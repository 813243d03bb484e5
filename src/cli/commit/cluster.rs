//! The cluster that a commit is for.
//!
//! Each cluster notes on its status branch which directories it decides about. A commit anywhere
//! else has no effect on its rollouts.

use crate::cli::common::clone::{CloneDepth, UserClone, not_ready};
use crate::cli::common::status_branches::{ClusterRecords, named_branch, status_patterns};
use crate::cli::exit::{ExitStatus, Failure, not_found};
use crate::cli::output::print_note;
use crate::cli::status::{AgentInCluster, live_agent, status_on_branch};
use serin_base::ids::{AgentKey, BranchName, ClusterName, CommitSha, TreePath};
use serin_controller::settings::{Environment, GivenSettings};
use serin_engine::input::freeze::{ActiveFreeze, FREEZE_FILE, Freeze, active_freeze};
use serin_git::is_same_repository;
use serin_io::clock::{Clock, SystemClock};
use serin_report::applied::SourceRecord;
use serin_report::status::AgentStatus;
use serin_report::{ClusterRecord, DecidedDirectory, SourceStatus};

/// The cluster that decides about a file, as far as it is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DecidingCluster {
    name: Option<ClusterName>,
    status_branch: Option<BranchName>,
    /// Whether a push without a signature would stop this cluster, or another one.
    pub(super) requires_signatures: bool,
    /// What holds its rollouts now.
    pub(super) freeze: Option<ActiveFreeze>,
    /// The record of the source that has the file, from the status branch.
    pub(super) source: Option<SourceRecord>,
}

/// What a freeze does to a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DuringFreeze {
    /// The command has an effect after the freeze.
    Waits,
    /// The command has an effect at once.
    GoesOn,
}

/// Where a commit goes.
struct Destination {
    repository: String,
    /// `None`: the user pushes it to any branch.
    branch: Option<BranchName>,
    file: TreePath,
    status_branches: ClusterRecords,
}

/// Reads an agent in the cluster of the kubeconfig.
///
/// # Errors
/// If the cluster does not have the agent, or the flags name another cluster.
pub(crate) async fn find_live_agent(
    agent: &AgentKey,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<AgentInCluster, Failure> {
    let live = live_agent(agent, given, environment).await?;
    match (live.source.as_ref().and_then(|source| source.status_branch.as_ref()), named_branch(given)) {
        (Some(own), Some(named)) if *own != named => Err(not_found(format!("its status branch is {own}, not {named}"))),
        _ => Ok(live),
    }
}

impl DecidingCluster {
    /// Finds the cluster that decides about `file`. `source` is that of the live agent.
    ///
    /// # Errors
    /// If a commit to `file` would have no effect.
    pub(crate) fn find(
        clone: &UserClone,
        tip: &CommitSha,
        file: &TreePath,
        source: Option<&SourceStatus>,
        given: &GivenSettings,
    ) -> Result<Self, Failure> {
        let own = source.and_then(|source| source.status_branch.clone()).or_else(|| named_branch(given));
        let patterns = status_patterns(own.as_ref());
        if let Err(why) = clone.fetch_branches(&patterns, CloneDepth::Tip) {
            print_note(&format!("warning: the status may be outdated: {why}"));
        }
        let destination = Destination {
            repository: clone.address(),
            branch: clone.config_branch().cloned(),
            file: file.clone(),
            status_branches: clone.cluster_records(&patterns),
        };
        let decider = match destination.decider(source, own.as_ref()) {
            // The user decides where to push it.
            Err(failure) if clone.config_branch().is_none() => {
                print_note(&format!("warning: {}", failure.text()));
                None
            }
            decider => decider?,
        };
        if let Some(source) = source.filter(|source| !is_same_repository(&source.repository, &destination.repository)) {
            let tracked = &source.repository;
            let repository = &destination.repository;
            print_note(&format!("warning: Serin follows {tracked}; a commit to {repository} only has an effect there"));
        }
        let now = SystemClock.now();
        let freeze = match source {
            Some(source) => source.freeze.clone().filter(|freeze| freeze.until.is_none_or(|until| until > now)),
            None => {
                let file = clone.file_at(tip.as_str(), FREEZE_FILE).map(|file| Freeze::from_file(file.as_bytes()));
                active_freeze(&file, now)
            }
        };
        let mut records = decider.into_iter().flat_map(|(branch, _)| clone.source_records(branch).into_values());
        Ok(Self {
            name: decider.map(|(_, record)| record.cluster.clone()),
            status_branch: decider.map(|(branch, _)| branch.clone()),
            requires_signatures: destination.requires_signatures(),
            freeze,
            source: records.find(|record| record.path.overlaps(file)),
        })
    }

    /// The status of an agent: the one in the cluster, or else the one on the status branch.
    pub(crate) async fn status_of(
        &self,
        agent: &AgentKey,
        live: Result<AgentInCluster, Failure>,
        given: &GivenSettings,
        environment: &Environment,
    ) -> Result<AgentStatus, Failure> {
        let in_cluster = match live {
            Ok(live) => return Ok(live.status),
            Err(failure) => failure,
        };
        let given = self.status_branch.iter().fold(given.clone(), |given, branch| {
            // Without a known status branch, the repository must have only one.
            given.with("statusBranch.name", branch.as_str())
        });
        status_on_branch(agent, &given, environment).await.map_err(|on_branch| {
            let [in_cluster, on_branch] = [&in_cluster, &on_branch].map(Failure::text);
            let message = format!(
                "cannot read the status of {agent}\n  in the cluster: {in_cluster}\n  on the status branch: {on_branch}"
            );
            Failure::message(ExitStatus::Unavailable, message)
        })
    }

    /// Leaves the name of the cluster out of messages, because others may apply the commit too.
    pub(crate) fn without_name(self) -> Self {
        Self { name: None, ..self }
    }

    /// When a commit has an effect, as the beginning of a sentence.
    pub(crate) fn when(&self, during_freeze: DuringFreeze) -> String {
        match (&self.freeze, during_freeze, &self.name) {
            (Some(freeze), DuringFreeze::Waits, _) => format!("Rollouts are {freeze}. When the freeze ends"),
            (_, _, Some(name)) => format!("When Serin in cluster {name} fetches this commit"),
            (_, _, None) => "When Serin fetches this commit".to_owned(),
        }
    }
}

/// A cluster and its status branch.
type Decider<'a> = (&'a BranchName, &'a ClusterRecord);

impl Destination {
    /// The cluster that decides about the file. `source` is the source of the live agent, and `own`
    /// is the status branch of its cluster. `None`: unknown.
    fn decider(&self, source: Option<&SourceStatus>, own: Option<&BranchName>) -> Result<Option<Decider<'_>>, Failure> {
        match (source, own) {
            // The cluster has no status branch, so the others say nothing about it.
            (Some(_), None) => return Ok(None),
            (Some(source), Some(own))
                if !self.status_branches.contains_key(own)
                    && !is_same_repository(&source.repository, &self.repository) =>
            {
                let why = format!("Serin follows {}, and not {}", source.repository, self.repository);
                return Err(self.no_effect(&why).hint("set --repo to commit there"));
            }
            _ => {}
        }
        let records = || self.status_branches.iter().filter_map(|(branch, record)| Some((branch, record.as_ref()?)));
        let mut deciders = records().filter(|(_, record)| record.decides.iter().any(|it| self.is_in(it)));
        let is_own = |branch: &BranchName| own.is_none_or(|own| own == branch);
        if let Some(found) = deciders.clone().find(|(branch, _)| is_own(branch)) {
            return Ok(Some(found));
        }
        let others: Vec<String> =
            records().filter(|(branch, _)| is_own(branch)).map(|(_, record)| describe(record)).collect();
        if others.is_empty() {
            return Ok(None);
        }
        let hint = match deciders.next() {
            Some((_, record)) => format!("to commit for cluster {0}, add --cluster-name {0}", record.cluster),
            None => "--path, --branch and --context select another directory, branch or cluster".to_owned(),
        };
        Err(self.no_effect(&others.join("; ")).hint(&hint))
    }

    fn is_in(&self, directory: &DecidedDirectory) -> bool {
        self.branch.as_ref().is_none_or(|branch| *branch == directory.branch) && directory.path.overlaps(&self.file)
    }

    /// Whether a cluster only applies signed commits of the branch, for any directory.
    fn requires_signatures(&self) -> bool {
        let directories = self.status_branches.values().flatten().flat_map(|record| &record.decides);
        directories.filter(|it| Some(&it.branch) == self.branch.as_ref()).any(|it| it.requires_signatures)
    }

    fn no_effect(&self, why: &str) -> Failure {
        let branch = self.branch.as_ref().map(|branch| format!(" on branch {branch}")).unwrap_or_default();
        not_ready(format!("a change of {}{branch} would have no effect: {why}", self.file))
    }
}

/// Which rollouts a cluster decides about.
fn describe(ClusterRecord { cluster, decides, .. }: &ClusterRecord) -> String {
    let place = |DecidedDirectory { branch, path, .. }: &DecidedDirectory| match path.as_str() {
        "" => format!("on branch {branch}"),
        path => format!("in {path} on branch {branch}"),
    };
    match &decides.iter().map(place).collect::<Vec<_>>()[..] {
        [] => format!("cluster {cluster} commits no promotions to this repository"),
        places => format!("cluster {cluster} commits promotions only {}", places.join(" and ")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// What happens to a commit to `prod/a.yaml` on `main`. `clusters` has the branch and the
    /// directory that each one decides about.
    fn decider(clusters: &[(&str, &str, &str)], own: Option<&str>, branch: Option<&str>) -> String {
        let record = |(cluster, branch, path): &(&str, &str, &str)| {
            let directory = DecidedDirectory {
                branch: BranchName::new(*branch),
                path: TreePath::new(*path),
                requires_signatures: false,
            };
            let decides = if branch.is_empty() { Vec::new() } else { vec![directory] };
            let record = ClusterRecord::new(&ClusterName::new(*cluster), decides, SystemClock.now());
            (BranchName::new(*cluster), Some(record))
        };
        let destination = Destination {
            repository: "git@example.com:team/config.git".to_owned(),
            branch: branch.map(BranchName::new),
            file: TreePath::new("prod/a.yaml"),
            status_branches: clusters.iter().map(record).chain([(BranchName::new("old"), None)]).collect(),
        };
        match destination.decider(None, own.map(BranchName::new).as_ref()) {
            Ok(found) => found.map(|(branch, _)| branch.to_string()).unwrap_or_default(),
            Err(failure) => failure.text().to_owned(),
        }
    }

    #[test]
    fn the_directory_and_the_branch_lead_to_the_cluster() {
        let both = [("eu", "main", "prod"), ("test", "main", "staging")];
        assert_eq!(decider(&both, None, Some("main")), "eu");
        assert_eq!(decider(&both, Some("eu"), Some("main")), "eu");
        assert_eq!(decider(&both, Some("old"), Some("main")), "", "unknown");
        assert_eq!(decider(&[("eu", "main", "")], None, None), "eu");
        assert_eq!(
            decider(&both, Some("test"), Some("main")),
            "a change of prod/a.yaml on branch main would have no effect: cluster test commits promotions only in \
             staging on branch main\n  hint: to commit for cluster eu, add --cluster-name eu"
        );
        let production = decider(&[("eu", "production", ""), ("us", "", "")], None, Some("main"));
        let expected = "cluster eu commits promotions only on branch production; cluster us commits no promotions \
                        to this repository\n  hint: --path, --branch and --context select";
        assert!(production.contains(expected), "{production}");
    }

    #[test]
    fn a_repository_can_have_several_addresses() {
        let check_source = |repository: &str, status_branch: Option<&str>| {
            let source = json!({
                "name": "config", "repository": repository, "statusBranch": status_branch, "branch": "main",
            });
            let source: SourceStatus = serde_json::from_value(source).unwrap();
            let record = ClusterRecord::new(&ClusterName::new("eu"), Vec::new(), SystemClock.now());
            let destination = Destination {
                repository: "git@example.com:ann/config.git".to_owned(),
                branch: Some(BranchName::new("main")),
                file: TreePath::new("a.yaml"),
                status_branches: [("eu", Some(record)), ("old", None)]
                    .map(|(name, record)| (BranchName::new(name), record))
                    .into(),
            };
            let found = destination.decider(Some(&source), source.status_branch.as_ref());
            found.map(drop).map_err(|failure| failure.text().to_owned())
        };
        assert_eq!(check_source("https://example.com/ann/config", None), Ok(()), "it has no status branch");
        assert_eq!(check_source("https://example.com/ann/config", Some("us")), Ok(()), "Serin cannot push its status");
        assert!(check_source("https://example.com/ann/config", Some("eu")).unwrap_err().contains("no promotions"));
        assert_eq!(check_source("https://mirror.example.com/scm/config", Some("old")), Ok(()));
        let fork = check_source("https://example.com/team/config", Some("us")).unwrap_err();
        let why = "Serin follows https://example.com/team/config, and not git@example.com:ann/config.git";
        assert!(fork.contains(why), "{fork}");
    }
}

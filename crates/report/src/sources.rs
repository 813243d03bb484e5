//! The state of the sources. The leader publishes it in a ConfigMap, where `serin status` and
//! `serin doctor` read it.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::FormatVersion;
use crate::status::AgentStatus;
use crate::times::absolute;
use serin_base::ids::{AgentKey, BranchName, ClusterName, CommitSha, SourceName};
use serin_engine::input::freeze::ActiveFreeze;
use serin_engine::stored::read_document;

/// How many manifests of a source a warning names.
const MAX_NAMED: usize = 3;

/// The state of all sources of one Serin. It changes only when something happens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SourcesStatus {
    /// The version of this format.
    pub version: FormatVersion,
    /// The namespaces that this Serin watches. Empty: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namespaces: Vec<String>,
    /// The sources, sorted by name.
    pub sources: Vec<SourceStatus>,
}

/// The state of one source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SourceStatus {
    pub name: SourceName,
    /// The address of its repository, without credentials.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub repository: String,
    /// The branch with the status of its agents. `None`: there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status_branch: Option<BranchName>,
    /// The config branch. `None`: it follows a tag or a commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub branch: Option<BranchName>,
    /// The commit that was loaded last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<CommitSha>,
    /// Why the repository cannot be fetched.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetch_failure: Option<FetchFailure>,
    /// Why promotions and rollbacks cannot be pushed, in the words of the git server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub push_rejection: Option<String>,
    /// Why the last commit is not loaded, why nothing is pruned, or what has been failing for a
    /// minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// What holds its rollouts now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub freeze: Option<ActiveFreeze>,
    /// The other clusters that decide about the same manifests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rivals: Vec<ClusterName>,
    /// The first manifests that are not applied. Those of agents come first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_applied: Vec<UnappliedManifest>,
    /// How many more there are.
    #[serde(default)]
    pub more_not_applied: usize,
}

/// Why a repository cannot be fetched.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchFailure {
    /// When the first fetch has failed.
    pub since: Timestamp,
    /// The error of the last fetch.
    pub message: String,
}

/// A manifest that is invalid or refused, or an agent that Serin cannot reconcile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnappliedManifest {
    /// The agent that it describes. `None`: another object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<AgentKey>,
    /// What is wrong, with the file or the object.
    pub message: String,
}

impl SourceStatus {
    /// What keeps the cluster from being as in git, apart from the manifests of agents.
    pub fn problems(&self) -> impl Iterator<Item = String> {
        let others = self.not_applied.iter().filter(|manifest| manifest.agent.is_none());
        self.problem.iter().cloned().chain(others.map(|manifest| format!("not applied: {}", manifest.message)))
    }

    /// What is wrong with the source, one line each.
    pub fn warnings(&self) -> Vec<String> {
        let Self { name, fetch_failure, problem, freeze, rivals, not_applied, more_not_applied, .. } = self;
        let mut warnings = Vec::new();
        if let Some(failure) = fetch_failure {
            warnings.push(format!(
                "source {name}: fetches have failed since {}: {}; run `serin doctor` in the controller's pod",
                absolute(failure.since),
                failure.message
            ));
        }
        warnings.extend(problem.iter().map(|problem| format!("source {name}: {problem}")));
        warnings.extend(freeze.iter().map(|freeze| format!("source {name}: rollouts are {freeze}")));
        let rivalry = Self::rivalry(rivals);
        warnings.extend(rivalry.map(|(problem, hint)| format!("source {name}: {problem}; {hint}")));
        // Agents have a line of their own.
        let others: Vec<_> = not_applied.iter().filter(|manifest| manifest.agent.is_none()).collect();
        warnings.extend(others.iter().take(MAX_NAMED).map(|it| format!("source {name}: not applied: {}", it.message)));
        let more = others.len().saturating_sub(MAX_NAMED) + more_not_applied;
        if more > 0 {
            warnings.push(format!("source {name}: {more} more not applied; `serin diff` shows all"));
        }
        warnings
    }

    /// The problem that another cluster decides about the same manifests, and what to do.
    pub fn rivalry(rivals: &[ClusterName]) -> Option<(String, &'static str)> {
        let names: Vec<&str> = rivals.iter().map(ClusterName::as_str).collect();
        let (last, others) = names.split_last()?;
        let (who, promotes) = match others {
            [] => (format!("cluster {last}"), "promotes"),
            others => (format!("clusters {} and {last}", others.join(", ")), "promote"),
        };
        let message = format!("{who} also {promotes} these manifests, so a promotion there skips the steps here");
        Some((message, "set `decisions: false` for the source in all clusters but one"))
    }
}

/// The agents in git that are not in the cluster, because their manifests are not applied.
pub fn missing_agents<'a>(
    sources: impl IntoIterator<Item = &'a SourceStatus>,
    is_live: impl Fn(&AgentKey) -> bool,
) -> Vec<AgentStatus> {
    let manifests = sources.into_iter().flat_map(|source| &source.not_applied);
    let agents = manifests.filter_map(|manifest| Some((manifest.agent.as_ref()?, &manifest.message)));
    let missing = agents.filter(|(agent, _)| !is_live(agent));
    missing.map(|(agent, why)| AgentStatus::not_applied(agent.clone(), why.clone())).collect()
}

/// Why Serin cannot apply or reconcile an agent. Its status may not say so, because Serin cannot
/// write that either.
pub fn problem_of<'a>(sources: impl IntoIterator<Item = &'a SourceStatus>, agent: &AgentKey) -> Option<&'a str> {
    let mut manifests = sources.into_iter().flat_map(|source| &source.not_applied);
    manifests.find(|manifest| manifest.agent.as_ref() == Some(agent)).map(|manifest| manifest.message.as_str())
}

impl SourcesStatus {
    /// The key of the document in the ConfigMap.
    pub const KEY: &'static str = "sources.yaml";

    /// The document.
    pub fn to_yaml(&self) -> String {
        serde_saphyr::to_string(self).expect("the values have only strings, numbers, lists and objects")
    }

    /// Reads the document. `None`: a later version of Serin wrote it, or another program.
    pub fn from_yaml(yaml: &str) -> Option<Self> {
        read_document(yaml.as_bytes()).ok()
    }

    /// Whether this Serin applies manifests to a namespace.
    pub fn watches(&self, namespace: &str) -> bool {
        self.namespaces.is_empty() || self.namespaces.iter().any(|watched| watched == namespace)
    }
}

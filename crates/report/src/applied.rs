//! Which commit of a source the statuses on the status branch are about.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::FormatVersion;
use serin_api::preset::Preset;
use serin_base::ids::{BranchName, CommitSha, SourceName, TreePath};
use serin_base::object::Kind;
use serin_engine::state::delivery::ToolProblem;
use serin_manifest::rules::Rules;
use serin_manifest::{BuildTool, ChartSettings, Recipe, SkipRule};

/// The record of a source: `_sources/<name>.yaml` on the status branch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SourceRecord {
    pub version: FormatVersion,
    /// The config branch. `None`: the source follows a tag or a commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub branch: Option<BranchName>,
    /// The directory with the manifests.
    pub path: TreePath,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<BuildTool>,
    /// Set with `build: helm`, instead of `build`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helm: Option<ChartSettings>,
    pub default_namespace: String,
    /// The setting `onEdit`, unless it has its default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_edit: Option<String>,
    /// The setting `preset`, unless it has its default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preset: Option<String>,
    /// The next settings are lists with commas, unless they have their defaults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kinds: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_accounts: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skip: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revert_paths: Option<String>,
    /// The kind of its git host, for the commands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit_prefix: Option<String>,
    /// The last commit that Serin has applied, and whose effect all statuses show.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<CommitSha>,
    /// The objects of that commit that are invalid or refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_applied: Vec<RefusedObject>,
    /// Why objects that it lacks are not deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_deleted: Option<String>,
    /// A later commit of which nothing is applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<RefusedCommit>,
    /// The followed agents whose tools sync the branch by themselves, as `NAMESPACE/NAME`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tools: BTreeMap<String, SyncRecord>,
}

/// Up to which commit the tool of a followed agent has synced the branch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SyncRecord {
    /// The Application, Kustomization or HelmRelease.
    pub tool: String,
    /// The last commit that it has deployed, and whose effect the agent's status shows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<CommitSha>,
    /// The digest of the release at that commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// Whether it is suspended, or has ignored the branch for so long that no wait should go on.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_idle: bool,
    /// Why it has not deployed a later commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<ToolProblem>,
}

impl SourceRecord {
    /// The key in the ConfigMap of the sources. It has their records by name, without a commit.
    pub const KEY: &str = "settings.json";

    /// The rules with which a reader loads the manifests of the source, over those of `base`. A
    /// value that only a later release knows counts as the default.
    pub fn rules(&self, base: Rules) -> Rules {
        Rules {
            build: self.helm.clone().map(Recipe::Helm).or(self.build.map(Recipe::from)),
            default_namespace: self.default_namespace.clone(),
            preset: self.preset.as_deref().and_then(Preset::parse).unwrap_or_default(),
            service_accounts: self.service_accounts.iter().flat_map(|it| it.split(',')).map(str::to_owned).collect(),
            skip: self.skip.iter().flat_map(|it| it.split(',')).map(|it| SkipRule(it.to_owned())).collect(),
            revert_paths: self.revert_paths.iter().flat_map(|it| it.split(',')).map(TreePath::normal).collect(),
            ..base
        }
    }

    /// No agent shows such an error if the commit is outside of its `revertPaths`.
    fn failed_tools(&self) -> BTreeSet<String> {
        let problems = self.tools.values().filter_map(|sync| sync.problem.as_ref());
        problems.filter(|problem| problem.state.fails_commit()).map(ToString::to_string).collect()
    }

    /// What is wrong with the source, apart from the manifests of agents.
    pub fn warnings(&self, name: &SourceName) -> Vec<String> {
        let refused =
            self.refused.iter().map(|it| format!("commit {} is not applied: {}", it.commit.short(), it.message));
        let others = self.not_applied.iter().filter(|it| !it.object.starts_with(&*Kind::AGENT_RUNTIME.kind));
        let others =
            others.map(|it| format!("not applied: {}", if it.message.is_empty() { &it.object } else { &it.message }));
        refused
            .chain(self.not_deleted.clone())
            .chain(others)
            .chain(self.failed_tools())
            .map(|problem| format!("source {name}: {problem}"))
            .collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedObject {
    /// Its kind, namespace and name.
    pub object: String,
    /// Why it was refused. Only the first objects of a record have a message, to limit its size.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedCommit {
    pub commit: CommitSha,
    pub message: String,
}

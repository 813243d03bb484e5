//! The settings of a source that the controller reads. A new setting is a field of
//! [`SourceOptions`], or of its [`Rules`] if it affects how manifests are loaded.

use std::sync::Arc;
use std::time::Duration;

use jiff::SignedDuration;

use serin_base::ids::{BranchName, SourceName, TenantAccount, TreePath};
use serin_cluster::policy::Policies;
use serin_git::Author;
use serin_git::checkout::MAIN_BRANCH;
use serin_manifest::apply::publish_command;
use serin_manifest::rules::Rules;
use serin_manifest::{KindRule, Recipe};

/// The settings of a source, apart from how to connect to its repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceOptions {
    pub name: SourceName,
    /// The directory with the manifests. Empty: the whole repository.
    pub root: TreePath,
    /// The config branch. `None`: the source follows a tag or a commit, so Serin cannot push.
    pub branch: Option<BranchName>,
    /// The author of Serin's commits.
    pub author: Author,
    /// The beginning of the subject of each commit.
    pub commit_prefix: Option<String>,
    /// Whether decisions are noted in annotations of the manifests.
    pub annotates_outcomes: bool,
    /// Whether only signed commits are applied.
    pub requires_signatures: bool,
    /// Which objects may be applied.
    pub rules: Rules,
    pub policies: Arc<Policies>,
    /// The ServiceAccount that writes its objects. `None`: Serin itself.
    pub tenant: Option<TenantAccount>,
    /// The sources whose objects this one takes over when they were deleted there.
    pub adopt_from: Vec<SourceName>,
    /// The share of its objects that a sync may delete without a confirmation.
    pub max_prune_percent: u8,
    /// How often the branch is fetched.
    pub poll_interval: SignedDuration,
    /// The status branch, and the shortest time between two commits on it.
    pub status: Option<(BranchName, SignedDuration)>,
}

impl SourceOptions {
    /// A source that may apply all kinds, for a simulation or a command that writes to no cluster.
    pub fn unrestricted(name: &str, directory: &str) -> Self {
        Self {
            name: SourceName::new(name),
            root: TreePath::new(directory),
            branch: Some(BranchName::new(MAIN_BRANCH)),
            author: Author { name: "Serin".into(), email: "serin@example.com".into() },
            commit_prefix: None,
            annotates_outcomes: false,
            requires_signatures: false,
            rules: Rules { kinds: vec![KindRule::Any], ..Rules::default() },
            policies: Arc::default(),
            tenant: None,
            adopt_from: Vec::new(),
            max_prune_percent: 50,
            poll_interval: SignedDuration::from_mins(5),
            status: Some((BranchName::new("serin/status/simulation"), SignedDuration::from_mins(1))),
        }
    }

    /// The command that makes a new version of a pack that has changed. It cannot edit a chart.
    pub fn publish_command(&self) -> Option<String> {
        match self.rules.build {
            None => Some(publish_command(&self.root)),
            Some(Recipe::Kustomize) => Some("serin pack publish PROMPTS --path BASE --build kustomize".to_owned()),
            Some(Recipe::Helm(_)) => None,
        }
    }

    /// The user who writes the objects of the source in `namespace`, which is empty for objects
    /// without one. `None`: Serin itself.
    pub(crate) fn writer(&self, namespace: &str) -> Option<String> {
        let namespace = if namespace.is_empty() { &self.rules.default_namespace } else { namespace };
        self.tenant.as_ref().map(|tenant| tenant.user(namespace))
    }
}

pub(crate) fn signed(duration: Duration) -> SignedDuration {
    SignedDuration::try_from(duration).unwrap_or(SignedDuration::MAX)
}

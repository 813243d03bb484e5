//! The source that `serin init` adds to Serin's settings.

use std::collections::BTreeSet;
use std::path::Path;

use serde::Serialize;

use crate::cli::common::user_git::{read_git, user_git};
use crate::git::checkout::MAIN_BRANCH;

/// The name of the source, unless it is taken.
pub(super) const FIRST_SOURCE: &str = "agents";

/// An item of `settings.sources`. Empty lists are omitted, because the settings refuse them.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NewSource {
    pub(super) name: String,
    pub(super) repo: String,
    pub(super) branch: String,
    pub(super) path: String,
    pub(super) default_namespace: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) build: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) helm: Option<NewChart>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) kinds: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) adopt_kinds: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) service_accounts: Vec<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) skip: BTreeSet<String>,
}

/// The field `helm` of a [`NewSource`].
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NewChart {
    pub(super) chart: String,
    pub(super) release_name: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) values_files: Vec<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) skip_kinds: BTreeSet<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) set: Vec<String>,
    pub(super) enforce_schema: bool,
}

impl NewSource {
    /// A source with the repository and the branch of the clone at `root`.
    pub(super) fn of_clone(root: &Path, default_namespace: &str) -> Self {
        let git = |arguments: &[&str], otherwise: &str| {
            let answer = read_git(&mut user_git(root, arguments)).ok().filter(|answer| !answer.is_empty());
            answer.unwrap_or_else(|| otherwise.to_owned())
        };
        Self {
            name: FIRST_SOURCE.to_owned(),
            repo: without_login(&git(&["remote", "get-url", "origin"], "https://git.example.com/team/config.git")),
            branch: git(&["branch", "--show-current"], MAIN_BRANCH),
            default_namespace: default_namespace.to_owned(),
            ..Self::default()
        }
    }
}

/// The URL of a clone can have a token, which must not be committed.
fn without_login(url: &str) -> String {
    match url.split_once("://").filter(|(scheme, _)| scheme.starts_with("http")) {
        Some((scheme, rest)) => format!("{scheme}://{}", rest.rsplit('@').next().unwrap_or(rest)),
        None => url.to_owned(),
    }
}

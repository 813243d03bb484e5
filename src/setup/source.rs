//! The source that `serin init` adds to Serin's settings.

use std::collections::BTreeSet;

use serde::Serialize;

use serin_git::checkout::MAIN_BRANCH;

/// The name of the source, unless it is taken.
pub(crate) const FIRST_SOURCE: &str = "agents";

/// An item of `settings.sources`. Empty lists are omitted, because the settings refuse them.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NewSource {
    pub(crate) name: String,
    pub(crate) repo: String,
    pub(crate) branch: String,
    pub(crate) path: String,
    pub(crate) default_namespace: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) build: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) helm: Option<NewChart>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) kinds: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) adopt_kinds: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) service_accounts: Vec<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) skip: BTreeSet<String>,
}

/// The field `helm` of a [`NewSource`].
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NewChart {
    pub(crate) chart: String,
    pub(crate) release_name: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) values_files: Vec<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) skip_kinds: BTreeSet<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) set: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) enforce_schema: Option<bool>,
}

impl NewSource {
    /// A source with the `origin` and the `branch` of a clone, if it has them.
    pub(crate) fn new(origin: Option<&str>, branch: Option<&str>, default_namespace: &str) -> Self {
        Self {
            name: FIRST_SOURCE.to_owned(),
            repo: without_login(origin.unwrap_or("https://git.example.com/team/config.git")),
            branch: branch.unwrap_or(MAIN_BRANCH).to_owned(),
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

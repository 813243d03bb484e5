//! The source that `serin init` adds to Serin's settings.

use std::collections::BTreeSet;

use serde::Serialize;

use serin_git::checkout::MAIN_BRANCH;

/// The name of the source, unless it is taken.
pub const FIRST_SOURCE: &str = "agents";

/// An item of `settings.sources`. Empty lists are omitted, because the settings refuse them.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NewSource {
    pub name: String,
    pub repo: String,
    pub branch: String,
    pub path: String,
    pub default_namespace: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub helm: Option<NewChart>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub adopt_kinds: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub service_accounts: Vec<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub skip: BTreeSet<String>,
}

/// The field `helm` of a [`NewSource`].
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NewChart {
    pub chart: String,
    pub release_name: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub values_files: Vec<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub skip_kinds: BTreeSet<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub set: Vec<String>,
    pub enforce_schema: bool,
}

impl NewSource {
    /// A source with the `origin` and the `branch` of a clone, if it has them.
    pub fn new(origin: Option<&str>, branch: Option<&str>, default_namespace: &str) -> Self {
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

//! The files of the status branch.
//!
//! | Path | Contents |
//! |---|---|
//! | `<namespace>/<agent>/status.yaml` | [`AgentStatus`] |
//! | `<namespace>/<agent>/history/<rollout>.yaml` | [`RolloutHistory`] |
//! | `cluster.yaml` | [`ClusterRecord`] |
//! | `_sources/<source>.yaml` | the commit that the statuses are about, and what is refused |
//! | `README.md` | a table of all agents, which git hosts show as a page |
//!
//! Serin renders whole files and commits only those that differ. The only time that changes by
//! itself is the day in `cluster.yaml`, so while nothing happens there is one commit a day.

mod dashboard;
mod message;
mod retention;
#[cfg(test)]
mod tests;

use std::borrow::Borrow;
use std::collections::BTreeMap;

use serde::Serialize;
use sha2::{Digest as _, Sha256};

use crate::ClusterRecord;
use crate::applied::SourceRecord;
use crate::history::RolloutHistory;
use crate::status::AgentStatus;
use serin_base::ids::{AgentKey, ClusterName, RolloutId, SourceName, TreePath};
use serin_engine::state::format::FORMAT_VERSION;
use serin_engine::stored::{FormatError, read_document};

pub use self::dashboard::DashboardRank;
pub use self::dashboard::Overview;
pub use self::message::commit_message;
pub use self::retention::limit_histories;

/// The default name of a status branch begins with this, and ends with the name of the cluster.
pub const DEFAULT_PREFIX: &str = "serin/status/";

/// The path of the record of the cluster.
pub const CLUSTER: &str = "cluster.yaml";

/// The directory with the records of the sources. No namespace can have this name.
pub const SOURCES: &str = "_sources/";

/// The path of the dashboard.
pub const DASHBOARD: &str = "README.md";

/// The first line of each YAML file.
const HEADER: &str = "# Written by Serin. Changes to this file are overwritten: edit the config branch instead.\n";

/// Renders the dashboard and the files of these agents and rollouts.
pub fn render_files(
    cluster: &ClusterName,
    overview: &Overview,
    statuses: impl IntoIterator<Item = impl Borrow<AgentStatus>>,
    histories: &[RolloutHistory],
) -> BTreeMap<TreePath, Vec<u8>> {
    let statuses = statuses.into_iter().map(|status| (status_path(&status.borrow().agent), to_yaml(status.borrow())));
    let histories = histories.iter().map(|history| (history_path(&history.agent, &history.rollout), to_yaml(history)));
    let dashboard = (TreePath::new(DASHBOARD), dashboard::render(cluster, overview));
    let files = statuses.chain(histories).chain([dashboard]);
    files.map(|(path, text)| (path, text.into_bytes())).collect()
}

/// Renders the record of the cluster.
pub fn render_cluster(record: &ClusterRecord) -> (TreePath, Vec<u8>) {
    (TreePath::new(CLUSTER), to_yaml(record).into_bytes())
}

/// The path of the record of a source.
pub fn source_path(source: &SourceName) -> TreePath {
    TreePath::new(format!("{SOURCES}{source}.yaml"))
}

/// Renders the record of a source.
pub fn render_source(source: &SourceName, record: &SourceRecord) -> (TreePath, Vec<u8>) {
    (source_path(source), to_yaml(record).into_bytes())
}

/// A YAML file of the status branch. Use this trait instead of the generic [`read_document`], which
/// compiles a large deserializer again in each crate that calls it.
pub trait StatusFile: Sized {
    /// Reads the file, in the current format or an earlier one.
    ///
    /// # Errors
    /// If the file is invalid, or has a newer format.
    fn read(contents: &[u8]) -> Result<Self, FormatError>;
}

macro_rules! status_files {
    ($($document:ty),*) => {$(
        impl StatusFile for $document {
            fn read(contents: &[u8]) -> Result<Self, FormatError> {
                read_document(contents)
            }
        }
    )*};
}

status_files!(AgentStatus, ClusterRecord, RolloutHistory, SourceRecord);

fn to_yaml<T: Serialize>(value: &T) -> String {
    let yaml = serde_saphyr::to_string(value).expect("the values have only strings, numbers, lists and objects");
    format!("{HEADER}{yaml}")
}

/// Migrates the `contents` of a file, so that its format alone is no reason for a commit. Any other
/// file stays as it is, also an invalid one.
///
/// # Errors
/// If the file has a newer format, and so must not be overwritten.
pub fn migrate_file(path: &TreePath, contents: &mut Vec<u8>) -> Result<(), FormatError> {
    fn rewritten<T: Serialize + StatusFile>(contents: &[u8]) -> Result<String, FormatError> {
        Ok(to_yaml(&T::read(contents)?))
    }
    if path.as_str() == DASHBOARD || contents.starts_with(format!("{HEADER}version: {FORMAT_VERSION}\n").as_bytes()) {
        return Ok(());
    }
    let migrated = match path.as_str() {
        CLUSTER => rewritten::<ClusterRecord>(contents),
        other if other.starts_with(SOURCES) => rewritten::<SourceRecord>(contents),
        _ if is_status_path(path) => rewritten::<AgentStatus>(contents),
        _ => rewritten::<RolloutHistory>(contents),
    };
    match migrated {
        Ok(text) => *contents = text.into_bytes(),
        Err(FormatError::Invalid(_)) => {}
        Err(newer @ FormatError::Newer(_)) => return Err(newer),
    }
    Ok(())
}

/// The SHA-256 of a file on the status branch. Serin keeps digests in memory instead of contents,
/// because it only compares them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContentDigest([u8; 32]);

impl ContentDigest {
    /// The digest of these bytes.
    pub fn of(contents: &[u8]) -> Self {
        Self(Sha256::digest(contents).into())
    }
}

/// The edits that turn the `old` files of the branch into the `new` ones: the contents of each file
/// that differs, and `None` for the status of a deleted agent. Deletes no history file; `retention`
/// does that.
pub fn changed_files(
    old: &BTreeMap<TreePath, ContentDigest>,
    new: &BTreeMap<TreePath, Vec<u8>>,
) -> BTreeMap<TreePath, Option<Vec<u8>>> {
    let deleted = old.keys().filter(|path| is_status_path(path) && !new.contains_key(path));
    changed_among(old, new, deleted)
}

/// Like [`changed_files`], but `new` has only the files that may have changed. Of all other files,
/// only those at `deleted` are deleted.
pub fn changed_among<'a>(
    old: &BTreeMap<TreePath, ContentDigest>,
    new: &BTreeMap<TreePath, Vec<u8>>,
    deleted: impl IntoIterator<Item = &'a TreePath>,
) -> BTreeMap<TreePath, Option<Vec<u8>>> {
    let changed = new.iter().filter(|(path, contents)| old.get(path) != Some(&ContentDigest::of(contents)));
    let changed = changed.map(|(path, contents)| (path.clone(), Some(contents.clone())));
    let deleted = deleted.into_iter().filter(|path| old.contains_key(path) && !new.contains_key(path));
    changed.chain(deleted.map(|path| (path.clone(), None))).collect()
}

/// The path of the status of `agent`.
pub fn status_path(agent: &AgentKey) -> TreePath {
    TreePath::new(format!("{}status.yaml", agent_directory(agent)))
}

/// The path of the history of one rollout of `agent`.
pub fn history_path(agent: &AgentKey, rollout: &RolloutId) -> TreePath {
    TreePath::new(format!("{}{}.yaml", history_directory(agent), segment(rollout.as_str())))
}

/// The directory with the histories of `agent`, with a slash at the end.
pub fn history_directory(agent: &AgentKey) -> String {
    format!("{}history/", agent_directory(agent))
}

/// The directory with all files of `agent`, with a slash at the end.
pub fn agent_directory(agent: &AgentKey) -> TreePath {
    TreePath::new(format!("{}/{}/", segment(&agent.namespace), segment(&agent.name)))
}

/// Whether `path` is that of the status of an agent.
pub fn is_status_path(path: &TreePath) -> bool {
    matches!(path.as_str().split('/').collect::<Vec<_>>()[..], [_, _, "status.yaml"])
}

/// One part of a path. Kubernetes names are valid as they are; in any other text, `/` and a leading
/// `.` are replaced, so that no path leaves its directory.
fn segment(text: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let safe: String = text.chars().map(|c| if is_safe(c) { c } else { '-' }).collect();
    match safe.strip_prefix('.') {
        Some(rest) => format!("-{rest}"),
        None if safe.is_empty() => "-".to_owned(),
        None => safe,
    }
}

//! Reads the files of a status branch from a repository, for the controller, the commands and the
//! web page. [`status_branch`](serin_report::status_branch) defines the files. Callers keep the
//! caches.

use std::slice::from_ref;

use serin_base::ids::AgentKey;
use serin_base::ids::{BlobId, CommitSha, SourceName, TreePath};
use serin_cluster::ClusterReader;
use serin_engine::stored::FormatError;
use serin_git::{Repository, RepositoryError, Snapshot};
use serin_report::ClusterRecord;
use serin_report::applied::SourceRecord;
use serin_report::status_branch::{CLUSTER, DEFAULT_PREFIX, SOURCES, StatusFile};
use serin_report::transcripts::AgentTranscripts;

/// Serin writes no larger files, but anybody with access to the branch can. They are not read.
pub const MAX_FILE_BYTES: u64 = 4 << 20;

/// A document, or why its file is invalid. A later version of Serin may have written it.
pub type StatusDocument<T> = Result<T, FormatError>;

/// The documents with these ids, in the same order.
pub async fn read_blobs<T: StatusFile>(
    repository: &dyn Repository,
    blobs: &[BlobId],
) -> Result<Vec<StatusDocument<T>>, RepositoryError> {
    let files = repository.read(blobs, MAX_FILE_BYTES).await?;
    Ok(files.iter().map(|contents| parse_file(contents.as_deref())).collect())
}

/// The document with this id.
pub async fn read_blob<T: StatusFile>(
    repository: &dyn Repository,
    blob: &BlobId,
) -> Result<StatusDocument<T>, RepositoryError> {
    let mut files = repository.read(from_ref(blob), MAX_FILE_BYTES).await?;
    Ok(parse_file(files.pop().flatten().as_deref()))
}

/// The document in a file at a commit. `None`: it is missing or invalid.
pub async fn read_file<T: StatusFile>(
    repository: &dyn Repository,
    commit: &CommitSha,
    path: &TreePath,
) -> Result<Option<T>, RepositoryError> {
    let Some(blob) = repository.blob_at(commit, path).await? else { return Ok(None) };
    Ok(read_blob(repository, &blob).await?.ok())
}

/// The record of the cluster at a commit. `None`: it is missing or invalid.
pub async fn read_cluster(
    repository: &dyn Repository,
    commit: &CommitSha,
) -> Result<Option<ClusterRecord>, RepositoryError> {
    read_file(repository, commit, &TreePath::new(CLUSTER)).await
}

/// The valid records on all status branches with the default prefix.
pub async fn read_clusters(repository: &dyn Repository) -> Result<Vec<ClusterRecord>, RepositoryError> {
    let mut records = Vec::new();
    for branch in repository.list_branches(DEFAULT_PREFIX).await? {
        let Some(tip) = repository.fetch_branch(&branch).await? else { continue };
        records.extend(read_cluster(repository, &tip).await?);
    }
    Ok(records)
}

/// The valid records of the sources in a snapshot, in the order of their files.
pub async fn read_sources(
    repository: &dyn Repository,
    snapshot: &Snapshot,
) -> Result<Vec<(SourceName, SourceRecord)>, RepositoryError> {
    let mut records = Vec::new();
    for (path, blob) in snapshot.files.range(TreePath::new(SOURCES)..) {
        let Some(file_name) = path.as_str().strip_prefix(SOURCES) else { break };
        if let Ok(record) = read_blob(repository, blob).await? {
            records.push((SourceName::new(file_name.trim_end_matches(".yaml")), record));
        }
    }
    Ok(records)
}

/// `contents` are `None` if the file is too large.
fn parse_file<T: StatusFile>(contents: Option<&[u8]>) -> StatusDocument<T> {
    T::read(contents.ok_or_else(|| FormatError::Invalid("file too large".to_owned()))?)
}

/// The transcripts of an agent. The error is for people.
pub async fn read_transcripts(cluster: &dyn ClusterReader, agent: &AgentKey) -> Result<AgentTranscripts, String> {
    let failure = |why: String| format!("cannot read the answers of failed cases: {why}");
    let config_map = cluster.get(&AgentTranscripts::key(agent)).await.map_err(|error| failure(error.to_string()))?;
    AgentTranscripts::read(config_map.as_deref()).map_err(|error| failure(error.to_string()))
}

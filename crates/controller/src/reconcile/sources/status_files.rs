//! What the controller reads from the status branches in a source's repository.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::reconcile::PassError;
use crate::reconcile::sources::Source;
use crate::status_reader::{MAX_FILE_BYTES, read_blob};
use serin_base::ids::{AgentKey, BlobId, ClusterName, CommitSha, TreePath};
use serin_git::Snapshot;
use serin_report::status::AgentStatus;
use serin_report::status_branch::{migrate_file, status_path};

/// The size of all files together. With 10 000 agents, they have about 50 MB.
const MAX_BRANCH_BYTES: usize = 256 << 20;

/// How many files are read at once.
const READ_BATCH: usize = 32;

/// The tips of the status branches of other clusters, each with the time of its next fetch. Many
/// agents can wait for the same branch.
#[derive(Default)]
pub(crate) struct OtherBranches(pub(crate) tokio::sync::Mutex<BTreeMap<ClusterName, (FetchedTip, Timestamp)>>);

pub(crate) type FetchedTip = Result<CommitSha, String>;

/// The wanted files, in the current format.
pub(crate) async fn read_files(
    source: &Source,
    snapshot: &Snapshot,
    is_wanted: impl Fn(&TreePath) -> bool,
) -> Result<BTreeMap<TreePath, Vec<u8>>, PassError> {
    let wanted: Vec<_> = snapshot.files.iter().filter(|(path, _)| is_wanted(path)).collect();
    let (mut files, mut bytes) = (BTreeMap::new(), 0);
    for batch in wanted.chunks(READ_BATCH) {
        let blobs: Vec<BlobId> = batch.iter().map(|(_, blob)| (*blob).clone()).collect();
        let contents = source.repository.read(&blobs, MAX_FILE_BYTES).await?;
        for ((path, _), contents) in batch.iter().zip(contents) {
            let Some(contents) = contents else { continue };
            bytes += contents.len();
            if bytes > MAX_BRANCH_BYTES {
                // Serin never writes this much. It overwrites the files that are not read.
                return Ok(files);
            }
            let path = (*path).clone();
            let mut contents = contents.to_vec();
            migrate_file(&path, &mut contents).map_err(|why| PassError::StatusFile { path: path.clone(), why })?;
            files.insert(path, contents);
        }
    }
    Ok(files)
}

/// The status of an agent at a commit of the status branch. `None`: it has no file.
pub(crate) async fn read_status(
    source: &Source,
    commit: &CommitSha,
    agent: &AgentKey,
) -> Result<Option<AgentStatus>, PassError> {
    let path = status_path(agent);
    let Some(blob) = source.repository.blob_at(commit, &path).await? else { return Ok(None) };
    let status = read_blob(&*source.repository, &blob).await?;
    status.map(Some).map_err(|why| PassError::StatusFile { path, why })
}

//! A webhook can reach a standby process. That process asks the leader to fetch, with an annotation
//! of the Lease. The leader sees the annotation at its next renewal.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::json;

use serin_base::object::{MergePatch, Object, ObjectKey, Part};
use serin_cluster::{Cluster, ClusterError};

/// The time of the last request.
const ANNOTATION: &str = "serin.dev/fetch-requested-at";

/// The last request in a Lease.
pub(super) fn last_request(lease: &Object) -> Option<String> {
    lease.annotation(ANNOTATION).map(str::to_owned)
}

/// Asks the holder of `lease` to fetch all sources.
///
/// # Errors
/// If the Lease cannot be read or written.
pub(crate) async fn request_fetch(
    cluster: &Arc<dyn Cluster>,
    lease: &ObjectKey,
    now: Timestamp,
) -> Result<(), ClusterError> {
    loop {
        let Some(live) = cluster.get(lease).await? else { return Ok(()) };
        let patch = json!({"metadata": {"annotations": {ANNOTATION: now.to_string()}}});
        let Some(patch) = MergePatch::of(&live, Part::Main, patch) else { return Ok(()) };
        match cluster.patch(&patch).await {
            // The holder has renewed the Lease.
            Err(ClusterError::Conflict { .. }) => {}
            outcome => return outcome.map(drop),
        }
    }
}

//! The version of the stored format, and the order of its keys.

use serde::{Serialize, Serializer};
use serde_json::json;

/// The format of the state and of the status branch. [`stored`](crate::stored) migrates earlier
/// ones.
pub const FORMAT_VERSION: u64 = 2;

/// Keeps the order that the status branch has, so that an upgrade rewrites no file there.
pub(super) fn with_sorted_keys<S: Serializer>(value: &impl Serialize, to: S) -> Result<S::Ok, S::Error> {
    json!(value).serialize(to)
}

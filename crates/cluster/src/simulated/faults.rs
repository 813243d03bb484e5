//! Faults between Serin and a simulated API server. A callback chooses them, so a test can repeat a
//! run exactly.

use crate::ClusterError;
use serin_base::object::{FieldManager, ObjectKey, Part};

/// One call of [`crate::Cluster`], before it is carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterCall<'a> {
    /// The operation.
    pub verb: Verb,
    /// Its object. The name is empty for a list.
    pub key: &'a ObjectKey,
}

/// An operation on the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verb {
    /// Read one object.
    Get,
    /// Read all objects of a kind.
    List,
    /// Ask whether a kind is served.
    Serves,
    /// Server-side apply.
    Apply(FieldManager, Part),
    /// Dry run of a server-side apply.
    Preview,
    /// Merge patch.
    Patch,
    /// Change by a person or a controller.
    Update,
    Delete,
    /// Record an event.
    Record,
}

/// What goes wrong with one call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterFault {
    /// Nothing.
    None,
    /// The call fails and is not carried out.
    FailBefore(ClusterError),
    /// The call is carried out, but the answer is lost.
    FailAfter(ClusterError),
    /// The process ends before the call. All later calls fail until
    /// [`super::SimulatedCluster::restart`].
    CrashBefore,
    /// The process ends after the call.
    CrashAfter,
}

/// Whether a notification about a changed object arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    Arrives,
    /// It is lost. The next resync repeats it.
    Lost,
}

/// Chooses the fault of each call.
pub(crate) type FaultRule = Box<dyn FnMut(&ClusterCall<'_>) -> ClusterFault + Send>;

/// Chooses which notifications arrive.
pub(crate) type DeliveryRule = Box<dyn FnMut(&ObjectKey) -> Delivery + Send>;

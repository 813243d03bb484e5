//! The three ways in which the kinds of workload differ for a rollout.
//!
//! | Kind | [`Isolation`] | [`WorkloadOwner`] | [`VersionSource`] |
//! |---|---|---|---|
//! | followed Deployment | readiness gate | another tool | the cluster |
//! | workload in place | unused | another tool | the cluster |
//! | adopted Deployment | selector | the source | git |
//! | own container, Omnia's images | selector | the agent | git |

use super::workload_kind;
use serin_base::object::Object;

/// How a candidate is kept from users. `engine/rules/isolation` has a file for each way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Serin narrows the selector of the Service to the stable pods.
    Selector,
    /// Candidate pods are not ready until Serin opens their readiness gate.
    ReadinessGate,
}

/// Who owns the objects around the pods, such as the Service and the PodDisruptionBudget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkloadOwner {
    /// Serin generates them from the spec. They are deleted with the agent.
    Agent,
    /// They are manifests of the agent's source. Serin adopts them, and releases them when the
    /// agent is deleted.
    Source,
    /// Another tool applies them, and Serin only reads them. Serin runs the pods in Deployments of
    /// its own, and scales them by `spec.runtime`.
    OtherTool,
}

/// Where Serin reads the version that an agent should run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VersionSource {
    /// Manifests that Serin can read and edit.
    Git,
    /// A live Deployment and its ConfigMaps. Serin cannot render the files behind them.
    Cluster,
}

impl Isolation {
    pub fn of(agent: &Object) -> Self {
        workload_kind(agent).isolation()
    }
}

impl WorkloadOwner {
    pub fn of(agent: &Object) -> Self {
        workload_kind(agent).owner()
    }
}

impl VersionSource {
    pub fn of(agent: &Object) -> Self {
        workload_kind(agent).version_source()
    }
}

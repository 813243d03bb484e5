//! The writes that follow from the rules.
//!
//! | Question | File |
//! |---|---|
//! | How are the state and the status written? | `record` |
//! | What do the Deployments and their objects get? What undoes a `kubectl edit`? | `workloads`, `rendering` |
//! | How do an autoscaler and a rollout share the pods? | `autoscaler` |
//! | How are routes of the user changed? | `user_objects` |
//! | Why does an upgrade of Serin replace no pod? | `earlier_template` |
//! | When do the pods of the candidate restart? | `restart` |
//! | How do a restart and the digests of floating tags reach the pods? | `pod_template` |
//! | When does the readiness gate of a candidate open? | `readiness_gate` |
//! | What does the deletion of an agent with a `workloadRef` wait for? | `release`, `leave` |
//! | How does Argo CD show both versions, and stay healthy? | `followed` |
//! | What happens after a restore? | `adoption` |
//! | Who manages an agent in a cluster with the Omnia operator? | `omnia_operator` |

pub mod adoption;
pub(crate) mod autoscaler;
mod earlier_template;
mod followed;
pub(crate) mod leave;
pub(crate) mod omnia_operator;
pub(super) mod pod_template;
mod readiness_gate;
pub(crate) mod record;
pub(crate) mod release;
mod rendering;
mod restart;
pub mod user_objects;
pub(crate) mod workloads;

//! A decision about a rollout, its edit of the manifest, and its commit message.
//!
//! Each kind of decision has a file: `promote`, `roll_back`, `revert`, `settle`, `trigger` and
//! `reveal_base`. To add a kind, add a file, and a variant of [`Outcome`].
//! `engine/rules/decision.rs` decides when it is due.
//!
//! [`by_hand`] has the edits of the commands that people use instead, such as `serin promote`.
//!
//! [`plan()`] makes the [`edit`] for an AgentRuntime in git, and [`annotate()`] notes it there. For
//! one that is only in the cluster, [`plan_object()`] makes the new object.

pub mod by_hand;
pub mod commit_files;
pub mod content;
pub mod edit;
pub mod lost_objects;
pub mod publish_pack;
pub mod request;

mod annotate;
mod candidate;
mod message;
mod plan;
mod promote;
mod reveal_base;
mod revert;
mod roll_back;
mod settle;
mod trigger;
#[cfg(test)]
mod tests;

use serde_json::Value;

use serin_api::PackTrack;
use serin_base::ids::{AgentKey, RolloutId};
use serin_base::object::Object;
use serin_measurement::summary::MetricSummary;

pub use annotate::annotate;
pub use edit::Blocked;
pub use message::{commit_message, publish_message, rollback_message};
pub use plan::{Planned, PlannedObject, plan, plan_object};
pub use plan::{any_decision, edited_agent};
pub use promote::{possible_outcomes, steps_and_routing, version_fields};
pub use roll_back::RollbackReason;
pub use trigger::{needs_history, with_history};

/// One decision about one agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    pub agent: AgentKey,
    /// The rollout that it ends. `None` unless it is a promotion or a rollback.
    pub rollout: Option<RolloutId>,
    /// What happens to the candidate.
    pub outcome: Outcome,
    /// `spec.rollout.candidate` at the time of the decision, or the new one of
    /// [`Outcome::Triggered`]. For [`Outcome::Reverted`], its field `edit` can have the whole
    /// version that has failed. The decision is void if the manifest has a different one.
    pub candidate: Value,
    /// The [`version_fields`] at the start of the rollout. A promotion or a new candidate is void
    /// if the manifest has a different one.
    pub baseline: Value,
    /// The [`steps_and_routing`] of the rollout. A promotion is void if they have changed, for
    /// example by a new pause.
    pub steps_and_routing: Value,
    /// The candidate in commit messages: `support-pack 2.0.0`.
    pub title: String,
    /// The steps with their times, and errors. One line each, for the commit message.
    pub step_log: Vec<String>,
    /// The measurements of its analyses.
    pub metrics: Vec<MetricSummary>,
    /// The PromptPack version of the candidate. An automatic rollback notes it in the manifest.
    pub pinned_version: Option<String>,
}

/// What happens to a candidate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The candidate's values move to the spec, and the candidate is removed.
    Promoted,
    /// The candidate is removed.
    RolledBack(RollbackReason),
    /// The spec gets its proven versions back. The candidate was an edit of the spec.
    Reverted(RollbackReason),
    /// The candidate is removed, because it equals the spec.
    Settled,
    /// A new version on this release channel becomes the candidate.
    Triggered(PackTrack),
    /// The patches that hide earlier values of a base are removed from the overlay.
    FollowsBase,
}

impl Outcome {
    /// The value of the trailer `Rollout-Outcome`.
    pub fn as_str(&self) -> &'static str {
        self.kind().outcome()
    }

    fn kind(&self) -> Box<dyn DecisionKind> {
        match self {
            Self::Promoted => Box::new(promote::Promote),
            Self::RolledBack(reason) => Box::new(roll_back::RollBack(*reason)),
            Self::Reverted(reason) => Box::new(revert::Revert(*reason)),
            Self::Settled => Box::new(settle::Settle),
            Self::Triggered(channel) => Box::new(trigger::Trigger(*channel)),
            Self::FollowsBase => Box::new(reveal_base::RevealBase),
        }
    }
}

/// What differs between the kinds of decisions.
trait DecisionKind {
    /// The value of the trailer `Rollout-Outcome`.
    fn outcome(&self) -> &'static str;

    /// The subject of the commit message.
    fn subject(&self, agent: &AgentKey, title: &str) -> String;

    /// The reason that the commit message gives.
    fn reason(&self) -> Option<String> {
        None
    }

    /// Changes the AgentRuntime `agent`.
    fn plan(&self, decision: &Decision, agent: &Object) -> PlannedObject;
}

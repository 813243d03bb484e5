//! What people read about agents and their rollouts.
//!
//! Serin writes these types to the status branch or the cluster, and `serin status` prints them.
//! They are derived. Only an agent without a state, as in a new cluster, takes its state from them.
//!
//! [`view::AgentView`] has everything about one agent. Commands and pages only arrange it.
//!
//! | Question | File |
//! |---|---|
//! | What does a verdict mean for `serin wait`? | `wait`; `release_result` for `--in-cluster` |
//! | Which release has a commit? | `commit_lookup` |
//! | What has become of a change of Serin's own manifests? | `commit_result` |
//! | How is a message divided into lines? | `statements` |
//! | What does the first line of the web page say? | `outlook` |
//! | Why was the last version rejected, and which command helps? | `rejection`, `advice` |
//! | What has each release changed, and which one can a person go back to? | `releases` |
//! | What does a rollout change? | `change` |
//!
//! [`status_branch`] turns these types into files.

pub mod status_branch;

pub mod abort_notes;
pub mod advice;
pub mod applied;
pub mod change;
mod cluster;
pub mod commit_lookup;
pub mod commit_result;
pub mod release_result;
mod health;
pub mod history;
mod next;
pub mod outlook;
mod pods;
pub mod preset;
mod rejection;
pub mod releases;
mod remedies;
mod shown;
mod sources;
mod start;
pub mod statements;
pub mod status;
pub mod times;
pub mod transcripts;
pub mod view;
pub mod wait;

use serde::{Deserialize, Serialize};

use serin_engine::state::format::FORMAT_VERSION;

pub use cluster::{ClusterRecord, DecidedDirectory, rival_clusters};
pub use history::{HistoryEvent, PromotionRevert, RolloutOutcome, StepHistory};
pub use next::NextEvent;
pub use pods::restarted_pods;
pub use pods::{AgentPods, PodCounts, UnreadyPod};
pub use sources::{FetchFailure, SourceStatus, SourcesStatus, UnappliedManifest};
pub use sources::{missing_agents, problem_of};
pub use start::RolloutStart;
pub use status::{AgentCondition, LastOutcome, RolloutStatus};
pub use view::{DecisionView, StepState, StepView};

pub use history::RolloutHistory;
pub use serin_api::conditions::AgentHealth;
pub use status::AgentStatus;

/// The field `version` of a document. It is always the current [`FORMAT_VERSION`], because
/// [`stored`](serin_engine::stored) migrates a document before it is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "u64", into = "u64")]
pub struct FormatVersion;

impl From<FormatVersion> for u64 {
    fn from(FormatVersion: FormatVersion) -> Self {
        FORMAT_VERSION
    }
}

impl TryFrom<u64> for FormatVersion {
    type Error = &'static str;

    fn try_from(version: u64) -> Result<Self, Self::Error> {
        if version == FORMAT_VERSION { Ok(Self) } else { Err("not the current format") }
    }
}

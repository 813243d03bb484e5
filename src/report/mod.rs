//! What people read about agents and their rollouts.
//!
//! Serin writes these types to the status branch or the cluster, and `serin status` prints them.
//! They are derived. Only an agent without a state, as in a new cluster, takes its state from them.
//!
//! [`AgentView`] has everything about one agent. Commands and pages only arrange it.
//!
//! | Question | File |
//! |---|---|
//! | What does a verdict mean for `serin wait`? | `wait`; `release_result` for `--in-cluster` |
//! | What has become of a change of Serin's own manifests? | `commit_result` |
//! | How is a message divided into lines? | `statements` |
//! | What does the first line of the web page say? | `outlook` |
//! | Why was the last version rejected, and which command helps? | `rejection` |
//! | What does a rollout change? | `change` |
//! | What still works as in earlier formats? | `deprecated`, `old` |

pub(crate) mod abort_notes;
pub(crate) mod applied;
pub(crate) mod change;
mod cluster;
pub(crate) mod commit_page;
pub(crate) mod commit_result;
pub(crate) mod release_result;
pub(crate) mod deprecated;
mod health;
pub(crate) mod history;
mod next;
pub(crate) mod old;
pub(crate) mod outlook;
mod pods;
pub(crate) mod preset;
pub(crate) mod rejection;
mod shown;
mod sources;
mod start;
pub(crate) mod statements;
pub(crate) mod status;
pub(crate) mod times;
pub(crate) mod view;
pub(crate) mod wait;

use serde::{Deserialize, Serialize};

pub use cluster::{ClusterRecord, DecidedDirectory, rival_clusters};
pub use history::{HistoryEvent, PromotionRevert, RolloutOutcome, StepHistory};
pub use next::NextEvent;
pub(crate) use pods::restarted_pods;
pub use pods::{AgentPods, PodCounts, UnreadyPod};
pub use sources::{FetchFailure, SourceStatus, SourcesStatus, UnappliedManifest};
pub(crate) use sources::{missing_agents, problem_of};
pub use start::RolloutStart;
pub use status::{AgentCondition, LastOutcome, RolloutStatus};
pub use view::{DecisionView, StepState, StepView};

pub use crate::api::conditions::AgentHealth;
pub use crate::released::history::{MetricHistory, RolloutHistory, add_measurements};
pub use crate::released::report::{AgentStatus, AgentView, agent_views};

/// The field `version` of a file on the status branch: always 1.
///
/// Within a version, fields are only added, and a reader ignores unknown fields. A file with a
/// later version is an error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "u32", into = "u32")]
pub struct FormatVersion;

impl From<FormatVersion> for u32 {
    fn from(FormatVersion: FormatVersion) -> Self {
        1
    }
}

impl TryFrom<u32> for FormatVersion {
    type Error = String;

    fn try_from(version: u32) -> Result<Self, String> {
        if version == 1 { Ok(Self) } else { Err(format!("unsupported version {version}: must be 1")) }
    }
}

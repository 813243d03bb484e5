//! The two modes of a rollout, and what follows from them.
//!
//! `engine/engine.rs` selects the state machine of a mode, and `engine/status/mode.rs` the parts
//! of its status. `mode_words` has what differs in messages. The shell asks for the
//! [`tested_workload`](super::tested_workload).

use serde::{Deserialize, Serialize};

use super::WorkloadKind as _;
use super::in_place::InPlaceWorkload;
use super::mode_words::{CANARY, IN_PLACE, ModeWords};
use serin_base::ids::Weight;
use serin_base::object::Object;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RolloutMode {
    /// Serin runs stable and the candidate, and splits the traffic between them.
    #[default]
    Canary,
    /// Another tool runs the only version, and Serin tests it after users get it.
    InPlace,
}

impl RolloutMode {
    pub fn of(agent: &Object) -> Self {
        Self::from_stored(InPlaceWorkload.is_selected_by(agent.spec()))
    }

    /// Rejections and histories store the mode as the flag `inPlace`.
    pub fn from_stored(in_place: bool) -> Self {
        if in_place { Self::InPlace } else { Self::Canary }
    }

    pub fn to_stored(self) -> bool {
        self == Self::InPlace
    }

    /// Whether Serin creates the pods, and so can hold a version back, restart it or remove it.
    pub fn runs_pods(self) -> bool {
        self == Self::Canary
    }

    /// Whether a second version confirms a failure, so that Serin may push its revert.
    pub fn pushes_reverts(self) -> bool {
        self == Self::Canary
    }

    /// The candidate's share of the traffic, if no step can change that.
    pub fn fixed_weight(self) -> Option<Weight> {
        (self == Self::InPlace).then_some(Weight::FULL)
    }

    pub fn words(self) -> &'static ModeWords {
        match self {
            Self::Canary => &CANARY,
            Self::InPlace => &IN_PLACE,
        }
    }

    /// The field of `follow` that turns the release check on.
    pub fn check_field(self) -> &'static str {
        match self {
            Self::Canary => "checkRelease",
            Self::InPlace => "inPlace",
        }
    }
}

//! What the canary Deployment is for.

use super::context::AgentContext;
use crate::state::images::PullCause;
use serin_api::names::CONTROL_PREFIX;
use serin_base::ids::Digest;
use serin_base::object::short_hash;

/// How the version annotation of a pull begins. No rollout has such a version.
const PULL_PREFIX: &str = "pull-";

/// What the canary Deployment is for. Its version annotation stores this.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CanaryPurpose {
    /// It runs the candidate of a rollout.
    Rollout,
    /// Its only pod shows where the floating tags point. The gate of that pod never opens.
    Pull(PullId),
    /// Its only pod is the control with this id. The gate of that pod never opens either.
    Control(String),
}

impl CanaryPurpose {
    pub(crate) fn annotation_of_control(id: &str) -> Digest {
        Digest::new(format!("{CONTROL_PREFIX}{id}"))
    }
}

/// Tells a pull from earlier ones, whose pod may still exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PullId(String);

impl PullId {
    pub(crate) fn new(version: &Digest, cause: PullCause) -> Self {
        Self(short_hash(format!("{version}/{}", String::from(cause)).as_bytes()))
    }

    /// The value of the version annotation.
    pub(crate) fn to_annotation(&self) -> Digest {
        Digest::new(format!("{PULL_PREFIX}{}", self.0))
    }
}

impl AgentContext<'_> {
    /// `None`: there is no canary Deployment.
    pub(crate) fn canary_purpose(&self) -> Option<CanaryPurpose> {
        let annotation = self.candidate_deployment.as_ref()?.digest.as_ref();
        let annotation = annotation.map_or("", Digest::as_str);
        if let Some(id) = annotation.strip_prefix(CONTROL_PREFIX) {
            return Some(CanaryPurpose::Control(id.to_owned()));
        }
        Some(match annotation.strip_prefix(PULL_PREFIX) {
            Some(id) => CanaryPurpose::Pull(PullId(id.to_owned())),
            None => CanaryPurpose::Rollout,
        })
    }
}

//! The default kind: Omnia's facade and runtime images, or replacements with the same contract.

use serde_json::Value;

use super::{PodSource, WorkloadKind};

pub(super) struct OmniaImages;

impl WorkloadKind for OmniaImages {
    fn is_selected_by(&self, _spec: &Value) -> bool {
        true
    }

    fn pods<'a>(&self, _spec: &'a Value) -> PodSource<'a> {
        PodSource::Omnia
    }

    fn runs_omnia(&self) -> bool {
        true
    }
}

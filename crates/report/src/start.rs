//! What a rollout starts with. The state forgets it at the end, so the history keeps it.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use serin_api::version::Edit;
use serin_api::{Step, Version};
use serin_base::object::Object;
use serin_engine::state::active::Phase;
use serin_engine::state::recorded::RolloutState;

/// The key for the images, beside the references of a version.
const IMAGES: &str = "images";

/// The two versions and the steps of a rollout. It has no prompt, and no value of a variable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutStart {
    /// The references of stable as a spec has them, and the digests of their `content`. With an
    /// edit of the pods, also its `images`.
    pub(crate) stable: Value,
    /// The references of the candidate, in the same form as `stable`.
    pub candidate: Value,
    /// All steps in words.
    #[serde(default)]
    pub(crate) steps: Vec<String>,
    /// Whether the candidate is an edit of the spec, whose promotion needs no commit.
    #[serde(default, rename = "isEdit", skip_serializing_if = "std::ops::Not::not")]
    pub is_edit: bool,
}

impl RolloutStart {
    /// The start of the rollout in progress. `None`: there is no rollout, or Serin 0.1.0 has
    /// started it.
    pub fn of(agent: &Object, state: &RolloutState) -> Option<Self> {
        let rollout = state.active.as_ref()?;
        let (mut stable, candidate) = (rollout.baseline.as_ref()?.stable.clone(), rollout.version()?);
        if stable.pack_ref().version.is_none() {
            stable = stable.pinned_to(state.stable_version());
        }
        let stable = stable.with_content(state.last_proven().and_then(|proven| proven.content().cloned()));
        let old_pods = state.last_proven().filter(|proven| proven.has_pod_fields() && !proven.has_pods_of(&candidate));
        let edit = Edit::of(agent).filter(|edit| !edit.waits);
        let is_edit = edit.is_some();
        let new_pods = match edit {
            Some(edit) => Some(edit.version),
            None => (rollout.phase == Phase::Promoting).then(|| Version::whole_of(agent.spec())),
        };
        let (old_pods, new_pods) = old_pods.zip(new_pods).unzip();
        let steps = rollout.steps.iter().map(|step| Step::read(step).map(|it| it.to_string()).unwrap_or_default());
        Some(Self {
            stable: record(stable, old_pods),
            candidate: record(candidate, new_pods),
            steps: steps.collect(),
            is_edit,
        })
    }

    /// The references and the images of stable, and those of the candidate.
    pub fn versions(&self) -> [(Version, Vec<&str>); 2] {
        [&self.stable, &self.candidate].map(|recorded| {
            let images = recorded[IMAGES].as_array().into_iter().flatten().filter_map(Value::as_str);
            (Version::read(recorded), images.collect())
        })
    }
}

fn record(references: Version, pods: Option<Version>) -> Value {
    let content = references.content().cloned();
    let mut recorded = references.without_pods().with_content(content).to_value();
    if let Some(pods) = pods {
        recorded[IMAGES] = pods.images().collect();
    }
    recorded
}

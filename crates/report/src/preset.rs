//! What the preset of an agent has resolved to.

use std::fmt;

use serde::{Deserialize, Serialize};

use serin_api::preset::{Preset, rollout_of};
use serin_api::version::OnEdit;
use serin_api::version::content::VersionContent;
use serin_api::{AgentRuntime, RollbackMode};
use serin_base::object::Object;

/// The settings that a preset covers, with the values that the agent has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ResolvedPreset {
    name: String,
    on_edit: String,
    /// The mode, or `detected`.
    traffic_routing: String,
    rollback: String,
    /// In words, such as `setWeight 25`.
    steps: Vec<String>,
}

impl ResolvedPreset {
    /// `None`: the agent has no preset.
    pub fn of(agent: &Object) -> Option<Self> {
        // Omnia's CRD lacks the field, and only the preset includes content.
        let preset = if VersionContent::of(agent).is_some() { Preset::Safe } else { Preset::of(agent) };
        let written = rollout_of(agent.spec()).filter(|_| preset != Preset::None)?;
        let (rollout, routing) = (AgentRuntime::read(agent).ok()?.rollout?, &written["trafficRouting"]);
        let named = [("gateway", "gateway"), ("istio", "external")].into_iter().find(|(it, _)| !routing[it].is_null());
        Some(Self {
            name: preset.as_str().to_owned(),
            on_edit: OnEdit::of(agent).as_str().to_owned(),
            traffic_routing: routing["mode"].as_str().or(named.map(|(_, mode)| mode)).unwrap_or("detected").to_owned(),
            rollback: if rollout.rollback.mode == RollbackMode::Automatic { "automatic" } else { "manual" }.to_owned(),
            steps: rollout.steps.iter().map(ToString::to_string).collect(),
        })
    }
}

impl fmt::Display for ResolvedPreset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, on_edit, traffic_routing, rollback, steps } = self;
        let steps = steps.join(", ");
        write!(f, "{name} (on-edit: {on_edit}; routing: {traffic_routing}; rollback: {rollback}; steps: {steps})")
    }
}

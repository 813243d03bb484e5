//! The messages and answers of the last failed test cases of an agent. They can have users' data,
//! so they stay in a ConfigMap in the agent's namespace, and out of git.

use serde::{Deserialize, Serialize};

use crate::FormatVersion;
use crate::history::{MetricHistory, add_measurements};
use serin_api::names::TRANSCRIPTS_SUFFIX;
use serin_base::ids::{AgentKey, RolloutId};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_engine::stored::{FormatError, read_document};

const KEY: &str = "transcripts.json";

const MAX_ROLLOUTS: usize = 5;

/// Half of what a ConfigMap can hold. The watches of Serin have all ConfigMaps in memory.
const MAX_BYTES: usize = 512 << 10;

/// The setting `quoteAnswers`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AnswersInGit {
    /// Git gets only the names of cases and assertions.
    #[default]
    Omitted,
    Quoted,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentTranscripts {
    version: FormatVersion,
    /// The oldest first.
    rollouts: Vec<RolloutTranscripts>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct RolloutTranscripts {
    rollout: RolloutId,
    /// Only the measurements with answers.
    metrics: Vec<MetricHistory>,
}

impl AgentTranscripts {
    /// The key of the ConfigMap.
    pub fn key(agent: &AgentKey) -> ObjectKey {
        ObjectKey::new(Kind::CONFIG_MAP, &agent.namespace, format!("{}{TRANSCRIPTS_SUFFIX}", agent.name))
    }

    /// The transcripts in a `config_map`. There are none without one.
    pub fn read(config_map: Option<&Object>) -> Result<Self, FormatError> {
        match config_map.and_then(|object| object.at("/data")?[KEY].as_str()) {
            Some(text) => read_document(text.as_bytes()),
            None => Ok(Self { version: FormatVersion, rollouts: Vec::new() }),
        }
    }

    pub fn is_in(config_map: &Object) -> bool {
        config_map.at("/data").is_some_and(|data| data[KEY].is_string())
    }

    pub fn write(&self, config_map: &mut Object) {
        config_map.set(&["data", KEY], self.to_json());
    }

    /// Adds the `measurements` of a rollout. The oldest ones make room for them.
    pub fn add(&mut self, rollout: &RolloutId, measurements: &[MetricHistory]) {
        let known = self.rollouts.extract_if(.., |known| known.rollout == *rollout).next();
        let mut metrics = known.map(|known| known.metrics).unwrap_or_default();
        add_measurements(&mut metrics, measurements);
        for metric in &mut metrics {
            metric.record.last.retain(|taken| taken.has_answers());
        }
        self.rollouts.push(RolloutTranscripts { rollout: rollout.clone(), metrics });
        self.rollouts.drain(..self.rollouts.len().saturating_sub(MAX_ROLLOUTS));
        while self.to_json().len() > MAX_BYTES {
            match &mut self.rollouts[..] {
                [only] if only.metrics.len() > 1 => drop(only.metrics.remove(0)),
                _ => drop(self.rollouts.remove(0)),
            }
        }
    }

    /// Adds the answers of a `rollout` to what its history or its state says about its `metrics`.
    pub fn complete(&self, rollout: &RolloutId, metrics: &mut Vec<MetricHistory>) {
        let Some(stored) = self.rollouts.iter().find(|stored| stored.rollout == *rollout) else { return };
        for whole in &stored.metrics {
            let is_same =
                |metric: &&mut MetricHistory| (metric.step, &metric.record.name) == (whole.step, &whole.record.name);
            let Some(metric) = metrics.iter_mut().rfind(is_same) else {
                metrics.push(whole.clone());
                continue;
            };
            for taken in &mut metric.record.last {
                if let Some(with_answers) = whole.record.last.iter().find(|other| other.at == taken.at) {
                    taken.clone_from(with_answers);
                }
            }
        }
    }

    fn to_json(&self) -> String {
        serde_json::to_string(self).expect("all keys are strings")
    }
}

//! Scenarios without a followed Deployment.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Deserialize;

use crate::ids::{AgentKey, TreePath};
use crate::manifest::BuildTool;
use crate::simulation::ScenarioError;
use crate::simulation::scenario::{
    self, ApiVersion, Component, InvalidScenario, Lost, MetricEvent, Move, Push, Resumed, ScenarioKind, WaitTime,
    WrittenFile,
};
use crate::simulation::scenario_file::{self, agent, decides_by_default};

/// A list of events that affect one agent. Running it returns a timeline of what Serin did.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Scenario {
    /// The version of this format.
    pub api_version: ApiVersion,
    /// Always `Scenario`.
    pub kind: ScenarioKind,
    /// What the scenario shows, in one sentence.
    pub description: String,
    /// The directory with the manifests that the config branch starts with, relative to this file.
    pub manifests: PathBuf,
    /// The program that builds this directory, as in the settings of a source.
    #[serde(default)]
    pub build: Option<BuildTool>,
    /// The agent that the scenario is about, as `namespace/name`.
    #[serde(deserialize_with = "agent")]
    pub agent: AgentKey,
    /// Whether the cluster promotes candidates, as in the settings of a source.
    #[serde(default = "decides_by_default")]
    pub decisions: bool,
    /// The events, in order. Only `wait` takes time.
    pub events: Vec<Event>,
}

/// An event.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Event {
    /// Time passes, for example `90s` or `1h30m`.
    Wait(WaitTime),
    /// A person edits the manifest of the agent and pushes.
    Push(Push),
    /// A person reverts the newest commit whose subject contains this text, and pushes.
    Revert(String),
    /// A person ends the current pause, as `serin resume` does.
    Resume(Resumed),
    /// A person publishes this version of the agent's PromptPack: adds a file and pushes.
    Publish(String),
    /// A person writes a file and pushes.
    Write(WrittenFile),
    /// A person deletes this file and pushes.
    Delete(String),
    /// A person moves a file and pushes.
    Move(Move),
    /// A person removes the newest commit whose subject contains this text, and all commits after
    /// it, with a force push.
    Reset(String),
    /// From now on, the git server refuses changes of this file by Serin.
    Protect(String),
    /// The cluster is lost with everything in it. Serin starts in a new, empty one.
    Lose(Lost),
    /// From now on, all pods with this version of the PromptPack, or this image, are unready.
    FailPods(String),
    /// The autoscaler of the agent asks for this number of pods.
    Scale(u32),
    /// From now on, a metric has this value.
    Metric(MetricEvent),
    /// A component stops working.
    Stop(Component),
    /// A component works again.
    Start(Component),
}

impl Scenario {
    /// Parses a scenario file.
    ///
    /// # Errors
    /// If it is not YAML, or a field is unknown, missing or invalid. The message has the line.
    pub fn parse(text: &str) -> Result<Self, InvalidScenario> {
        scenario::parse(text)
    }

    /// Runs the scenario on a repository with these files, and returns the timeline.
    ///
    /// # Errors
    /// The first event that failed.
    pub fn run(&self, manifests: BTreeMap<TreePath, Vec<u8>>) -> Result<String, ScenarioError> {
        let events = self.events.iter().cloned().map(Event::into_successor).collect();
        let successor = convert!(self into scenario_file::Scenario {
            api_version, kind, description, manifests, build, agent, decisions; path: None, events
        });
        Ok(successor.run_in(&TreePath::new(""), manifests, None)?.timeline)
    }
}

impl Event {
    fn into_successor(self) -> scenario_file::Event {
        match self {
            Self::Wait(value) => scenario_file::Event::Wait(value),
            Self::Push(value) => scenario_file::Event::Push(value),
            Self::Revert(value) => scenario_file::Event::Revert(value),
            Self::Resume(value) => scenario_file::Event::Resume(value),
            Self::Publish(value) => scenario_file::Event::Publish(value),
            Self::Write(value) => scenario_file::Event::Write(value),
            Self::Delete(value) => scenario_file::Event::Delete(value),
            Self::Move(value) => scenario_file::Event::Move(value),
            Self::Reset(value) => scenario_file::Event::Reset(value),
            Self::Protect(value) => scenario_file::Event::Protect(value),
            Self::Lose(value) => scenario_file::Event::Lose(value),
            Self::FailPods(value) => scenario_file::Event::FailPods(value),
            Self::Scale(value) => scenario_file::Event::Scale(value),
            Self::Metric(value) => scenario_file::Event::Metric(value),
            Self::Stop(value) => scenario_file::Event::Stop(value),
            Self::Start(value) => scenario_file::Event::Start(value),
        }
    }
}

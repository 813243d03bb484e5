//! Scenario files: lists of events, such as a push, a failure or a wait.

use std::path::PathBuf;

use serde::Deserialize;

use crate::simulation::scenario::{
    self, ApiVersion, Component, InvalidScenario, Lost, MetricEvent, Move, Push, Resumed, ScenarioKind, WaitTime,
    WrittenFile,
};
use serin_base::ids::AgentKey;
use serin_manifest::BuildTool;

/// A list of events that affect one agent. Running it returns a timeline of what Serin did.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Scenario {
    /// The version of this format.
    pub(crate) api_version: ApiVersion,
    /// Always `Scenario`.
    pub(crate) kind: ScenarioKind,
    /// What the scenario shows, in one sentence.
    pub(crate) description: String,
    /// The directory with the manifests that the config branch starts with, relative to this file.
    pub manifests: PathBuf,
    /// The subdirectory that Serin applies, as in the settings of a source. The other files are for
    /// `deploy` events. By default, Serin applies all files.
    #[serde(default)]
    pub path: Option<String>,
    /// The program that builds `manifests`, as in the settings of a source.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Option<String>", extend("enum" = ["kustomize", null])))]
    pub build: Option<BuildTool>,
    /// The agent that the scenario is about, as `namespace/name`.
    #[cfg_attr(test, schemars(with = "String", regex(pattern = "^[^/]+/.+$")))]
    #[serde(deserialize_with = "agent")]
    pub agent: AgentKey,
    /// Whether the cluster promotes candidates, as in the settings of a source.
    #[serde(default = "decides_by_default")]
    pub(crate) decisions: bool,
    /// The events, in order. Only `wait` takes time.
    pub(crate) events: Vec<Event>,
}

/// An event.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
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
    /// A person replaces a text in a file and pushes.
    Edit(FileEdit),
    /// Another tool applies this file or directory of the config branch, as Argo CD or Flux does.
    Deploy(String),
    /// A person runs `kubectl rollout restart` for the Deployment with this name.
    Restart(String),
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
    /// From now on, pods answer test messages like this.
    Answer(AnswerEvent),
    /// A component stops working.
    Stop(Component),
    /// A component works again.
    Start(Component),
}

/// An answer to test messages. After the first such event, the assertions grade these answers. The
/// last event that matches counts, and a message without a match gets a server error.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AnswerEvent {
    /// Only pods with this version of the PromptPack, or this image.
    pub(crate) version: Option<String>,
    /// Only messages that contain this text.
    pub(crate) message: Option<String>,
    /// The answer. Without it, the pods give a server error.
    pub(crate) text: Option<String>,
}

/// A replacement in a file of the config branch.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FileEdit {
    /// Its path in the repository.
    pub(crate) path: String,
    /// A text that the file contains exactly once.
    pub(crate) from: String,
    /// The new text.
    pub(crate) to: String,
}

impl Scenario {
    /// Parses a scenario file.
    ///
    /// # Errors
    /// If it is not YAML, or a field is unknown, missing or invalid. The message has the line.
    pub fn parse(text: &str) -> Result<Self, InvalidScenario> {
        scenario::parse(text)
    }
}

pub(crate) fn decides_by_default() -> bool {
    true
}

pub(crate) fn agent<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<AgentKey, D::Error> {
    let text = String::deserialize(deserializer)?;
    match text.split_once('/') {
        Some((namespace, name)) => Ok(AgentKey::new(namespace, name)),
        None => Err(serde::de::Error::custom(format!("invalid agent {text:?}: must be namespace/name"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: &str = "apiVersion: serin.dev/v1alpha1\nkind: Scenario\ndescription: A test.\nmanifests: a\n";

    #[test]
    fn the_schema_file_is_up_to_date() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/schemas/scenario.schema.json");
        let schema = serde_json::to_string_pretty(&schemars::schema_for!(Scenario)).unwrap() + "\n";
        if std::env::var_os("UPDATE_SCHEMA").is_some() {
            std::fs::write(path, &schema).unwrap();
        }
        let found = std::fs::read_to_string(path).unwrap_or_default();
        assert_eq!(found, schema, "write it with UPDATE_SCHEMA=1 cargo test -p serin-controller simulation");
    }

    #[test]
    fn an_invalid_field_is_reported_with_its_line_and_what_is_expected() {
        for (rest, expected) in [
            ("agent: a/b\nevents: []\nevent: []\n", "line 7 column 1: unknown field `event`, expected one of"),
            ("agent: a/b\nevents:\n  - wiat: 5m\n", "line 7 column 5: unknown"),
            ("agent: a/b\nevents:\n  - wait: 5 minutes\n", "line 7 column"),
            ("agent: b\nevents: []\n", "line 5 column"),
        ] {
            let error = Scenario::parse(&format!("{START}{rest}")).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}

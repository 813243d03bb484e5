//! The values in scenario files. `scenario_file` has the fields and the events.

use std::fmt;

use jiff::SignedDuration;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use serde_saphyr::UserMessageFormatter;
use serin_base::characters::plain;
use serin_manifest::{Diagnostic, character_behind};

use serin_api::duration::{parse_duration, render_duration};

/// The version of the format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) enum ApiVersion {
    /// The first version.
    #[serde(rename = "serin.dev/v1alpha1")]
    V1Alpha1,
}

/// The kind of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) enum ScenarioKind {
    /// A scenario.
    Scenario,
}

/// The longest wait. Serin looks at everything every few minutes, so a simulated year takes long.
const MAX_WAIT: SignedDuration = SignedDuration::from_hours(30 * 24);

/// How long to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(with = "String"))]
#[serde(try_from = "String")]
pub struct WaitTime(pub SignedDuration);

impl TryFrom<String> for WaitTime {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let time = parse_duration(&text).map_err(|error| error.to_string())?;
        if time > MAX_WAIT {
            return Err(format!("must be at most {}, got {text}", render_duration(MAX_WAIT)));
        }
        Ok(Self(time))
    }
}

/// An edit of the agent's manifest.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Push {
    /// The subject of the commit.
    pub(crate) message: String,
    /// The fields to change, as for `kubectl patch --type merge`: `null` removes a field, and lists
    /// are replaced as a whole.
    pub(crate) patch: Map<String, Value>,
}

/// A file that gets a new path.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Move {
    /// The old path.
    pub(crate) from: String,
    /// The new path.
    pub(crate) to: String,
}

/// What a person can resume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Resumed {
    /// A pause.
    Pause,
}

/// What can be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Lost {
    /// The cluster.
    Cluster,
}

/// A file of the config branch.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct WrittenFile {
    /// Its path in the repository.
    pub(crate) path: String,
    /// Its contents.
    pub(crate) text: String,
}

/// The value of a metric of an analysis. Of several events, the last one whose `fromWeight` is
/// reached counts.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MetricEvent {
    /// The name of the metric.
    pub(crate) name: String,
    /// The value. Without it, the metric cannot be measured.
    pub(crate) value: Option<f64>,
    /// Only while the candidate gets at least this share of the traffic, in percent.
    #[serde(default)]
    pub(crate) from_weight: u32,
}

/// A component that can stop and start. All but Istio run at the start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Component {
    /// Serin itself.
    Serin,
    /// The git server, for Serin. People can still push.
    Git,
    /// The API server, for Serin.
    ApiServer,
    /// The Istio mesh that the pods of the agent are in.
    Istio,
    /// The controller of Gateway API, which accepts HTTPRoutes.
    Gateway,
}

impl fmt::Display for Component {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Serin => "Serin",
            Self::Git => "the git server",
            Self::ApiServer => "the API server",
            Self::Istio => "Istio",
            Self::Gateway => "the gateway",
        })
    }
}

/// A scenario file is invalid.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidScenario(String);

/// Parses a scenario file. The error has the line of an unknown, missing or invalid field.
pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> Result<T, InvalidScenario> {
    // Scenarios may have numbers and booleans in quotes.
    let options = serde_saphyr::options! { coerce_quoted_scalars: true };
    serde_saphyr::from_str_with_options(text, options).map_err(|error| {
        InvalidScenario(match character_behind(text, &error) {
            Some(Diagnostic { position, message, hint, .. }) => {
                format!("line {}, column {}: {message}; {}", position.line, position.column, hint.unwrap_or_default())
            }
            None => error.render_with_formatter(&UserMessageFormatter),
        })
    })
}

/// Whether a YAML file is a scenario, valid or not.
pub fn is_scenario(text: &str) -> bool {
    #[derive(Deserialize)]
    struct Header {
        kind: String,
    }
    // Other files with this word are rare, so few files are parsed twice.
    let is_kind = || serde_saphyr::from_str::<Header>(text).is_ok_and(|header| header.kind == "Scenario");
    text.contains("Scenario") && (text.lines().any(|line| plain(line).trim_end() == "kind: Scenario") || is_kind())
}

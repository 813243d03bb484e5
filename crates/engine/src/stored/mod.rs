//! Reads stored data: the state in an AgentRollout, and the documents of the status branch.
//!
//! Only this module knows earlier formats. It migrates data where it is read, so all other code
//! sees the current format. Data that is invalid or newer is an error, and never becomes a default.
//!
//! | Format | Written by | Migration |
//! |---|---|---|
//! | 0 | the build c76c927, which had only a status branch | `from_0` |
//! | 1 | 0.1.0 to 0.7.0. Its AgentRollouts have no `formatVersion` | `from_1` |
//! | 2 | 0.8.0 | |
//!
//! If a release stores something that the previous one would misread or drop, increase
//! [`FORMAT_VERSION`], and add a migration from the previous format.

mod from_0;
mod from_1;
mod releases_of_1;
#[cfg(test)]
mod tests;

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::state::format::FORMAT_VERSION;
use crate::state::recorded::{RolloutState, belongs_to};
use serin_base::ids::AgentKey;
use serin_base::object::Object;
use serin_base::text::one_line;

/// Why stored data cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    #[error("format version {0} is newer than this version of Serin, which reads up to {FORMAT_VERSION}")]
    Newer(u64),
    #[error("{0}")]
    Invalid(String),
}

impl FormatError {
    /// What a person can do. `repair` is the advice for invalid data.
    pub fn advice<'a>(&self, repair: &'a str) -> &'a str {
        match self {
            Self::Newer(_) => "upgrade Serin",
            Self::Invalid(_) => repair,
        }
    }
}

/// The state in an AgentRollout cannot be read. Its agent is stopped until that changes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "cannot read the state in AgentRollout \"{agent}\": {why}; {}",
    why.advice("correct it with `kubectl edit --subresource status`, or delete it to restart any rollout at its first step")
)]
pub struct UnreadableState {
    agent: AgentKey,
    why: FormatError,
}

/// The state that the AgentRollout of `agent` has. `None`: no state was written yet.
///
/// # Errors
/// If the state is invalid, or has a newer format.
pub fn recorded_state(agent: &Object, agent_rollout: Option<&Object>) -> Result<Option<RolloutState>, UnreadableState> {
    let own = agent_rollout.filter(|object| belongs_to(object, agent));
    let Some(status) = own.and_then(|object| object.at("/status")) else { return Ok(None) };
    let mut state = read_status(status, agent).map_err(|why| UnreadableState { agent: agent.agent_key(), why })?;
    state.leave_in_place_with(agent);
    state.assume_pods_of(agent);
    Ok(Some(state))
}

impl RolloutState {
    /// Like [`recorded_state`], but an agent without a state has the empty one.
    ///
    /// # Errors
    /// If the state is invalid, or has a newer format.
    pub fn read(agent: &Object, agent_rollout: Option<&Object>) -> Result<Self, UnreadableState> {
        Ok(recorded_state(agent, agent_rollout)?.unwrap_or_default())
    }
}

/// Reads the `status` of the AgentRollout of an `agent`.
///
/// # Errors
/// If it is invalid, or has a newer format.
pub fn read_status(status: &Value, agent: &Object) -> Result<RolloutState, FormatError> {
    let version = match status.get("formatVersion") {
        Some(version) => supported(version)?,
        None => 1,
    };
    if version == FORMAT_VERSION {
        return typed(status);
    }
    let mut status = status.clone();
    from_1::migrate_state(&mut status, agent.namespace())?;
    let mut state = typed(&status)?;
    from_1::keep_revert_for_person(&mut state, agent);
    Ok(state)
}

/// Reads a YAML document with a `version`, such as a file of the status branch.
///
/// # Errors
/// If it is invalid, or has a newer format.
pub fn read_document<T: DeserializeOwned>(contents: &[u8]) -> Result<T, FormatError> {
    typed(&migrated_document(contents)?)
}

/// Parses a YAML document, and migrates it to the current format.
///
/// # Errors
/// If it is invalid YAML, has no valid `version`, or has a newer format.
pub fn migrated_document(contents: &[u8]) -> Result<Value, FormatError> {
    let invalid = |error: serde_saphyr::Error| FormatError::Invalid(one_line(&error.without_snippet().to_string()));
    let mut document: Value = serde_saphyr::from_slice(contents).map_err(invalid)?;
    let version = document.get("version").ok_or_else(|| FormatError::Invalid("missing field `version`".to_owned()))?;
    if supported(version)? < FORMAT_VERSION {
        if contents.starts_with(from_0::HEADER.as_bytes()) {
            from_0::migrate_document(&mut document);
        }
        from_1::migrate_document(&mut document)?;
    }
    Ok(document)
}

fn supported(version: &Value) -> Result<u64, FormatError> {
    match version.as_u64() {
        Some(number @ 1..=FORMAT_VERSION) => Ok(number),
        Some(0) | None => Err(FormatError::Invalid(format!("invalid format version {version}"))),
        Some(number) => Err(FormatError::Newer(number)),
    }
}

fn typed<T: DeserializeOwned>(value: &Value) -> Result<T, FormatError> {
    serde_path_to_error::deserialize(value).map_err(|error| FormatError::Invalid(one_line(&error.to_string())))
}

//! The references that make a version: to a PromptPack, to Providers and to a ToolRegistry.

use std::fmt;

use serde_json::Value;

use crate::reader::{SpecReader, text};
use serin_base::object::{Object, non_null};

/// Selects a PromptPack by version or track. Without both, the track is `stable`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PromptPackRef {
    /// `spec.packName` of the PromptPack, not the name of the object.
    pub name: String,
    pub version: Option<String>,
    /// A release channel.
    pub track: Option<PackTrack>,
}

impl PromptPackRef {
    /// Reads a `promptPackRef`. `None`: it is invalid.
    pub fn read(value: &Value) -> Option<Self> {
        let mut reader = SpecReader::default();
        let reference = reader.pack_ref("", value);
        reader.errors.is_empty().then_some(reference)
    }
}

impl fmt::Display for PromptPackRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        match (&self.version, self.track) {
            (Some(version), _) => write!(f, "{name} {version}"),
            (None, Some(track)) => write!(f, "{name} ({} track)", track.as_str()),
            (None, None) => f.write_str(name),
        }
    }
}

/// A release channel of PromptPacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PackTrack {
    /// No prereleases.
    Stable,
    /// All versions.
    Prerelease,
}

impl PackTrack {
    pub(crate) const CHOICES: [(&'static str, Self); 2] = [("stable", Self::Stable), ("prerelease", Self::Prerelease)];

    /// The value in manifests.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Stable => "stable",
            Self::Prerelease => "prerelease",
        }
    }
}

/// The role of a reference to a Provider that sets none.
pub const DEFAULT_ROLE: &str = "llm";

/// A reference to a Provider.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProviderRef {
    /// The name in the agent, such as `default`.
    pub name: String,
    /// The name of the Provider.
    pub provider: String,
    /// The namespace of the Provider. `None` is the agent's namespace.
    pub namespace: Option<String>,
    /// The use of the provider. `None` is [`DEFAULT_ROLE`].
    pub role: Option<String>,
    /// Capabilities that the Provider must have.
    pub required_capabilities: Vec<String>,
}

/// A reference to a ToolRegistry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolRegistryRef {
    /// The name of the ToolRegistry.
    pub name: String,
    /// The namespace. Only the agent's own namespace is allowed, which is also the default.
    pub namespace: Option<String>,
}

/// The PromptPacks that the spec and the candidate of `agent` refer to.
pub fn pack_refs(agent: &Object) -> Vec<PromptPackRef> {
    let references = ["/spec/promptPackRef", "/spec/rollout/candidate/promptPackRef"];
    let mut reader = SpecReader::default();
    references.iter().filter_map(|field| Some(reader.pack_ref("", agent.at(field)?))).collect()
}

impl SpecReader {
    pub(crate) fn pack_ref(&mut self, path: &str, value: &Value) -> PromptPackRef {
        if non_null(value, "/version").is_some() && non_null(value, "/track").is_some() {
            self.error(path, "version and track are mutually exclusive");
        }
        PromptPackRef {
            name: self.name(path, value, "/name"),
            version: text(value, "/version"),
            track: self.choice(format!("{path}.track"), value.get("track"), &PackTrack::CHOICES),
        }
    }

    pub(crate) fn provider_refs(&mut self, path: &str, value: Option<&Value>) -> Vec<ProviderRef> {
        let Some(value) = value else { return Vec::new() };
        let Some(list) = value.as_array() else {
            self.error(path, "must be a list");
            return Vec::new();
        };
        let mut references: Vec<ProviderRef> = Vec::new();
        for (i, item) in list.iter().enumerate() {
            let path = format!("{path}[{i}]");
            let capabilities = item.get("requiredCapabilities").and_then(Value::as_array).into_iter().flatten();
            let reference = ProviderRef {
                name: self.name(&path, item, "/name"),
                provider: self.name(&path, item, "/providerRef/name"),
                namespace: text(item, "/providerRef/namespace"),
                role: text(item, "/role"),
                required_capabilities: capabilities.filter_map(Value::as_str).map(str::to_owned).collect(),
            };
            if references.iter().any(|other| other.name == reference.name) {
                self.error(&path, format!("duplicate name {:?}", reference.name));
            }
            references.push(reference);
        }
        references
    }

    pub(crate) fn registry_ref(&mut self, path: &str, value: Option<&Value>) -> Option<ToolRegistryRef> {
        let value = value?;
        Some(ToolRegistryRef { name: self.name(path, value, "/name"), namespace: text(value, "/namespace") })
    }
}

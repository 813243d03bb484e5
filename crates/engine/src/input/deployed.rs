//! What another tool has deployed: the version of an agent, and the objects around its pods.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::input::deployment::Deployment;
use crate::state::followed::DeployRecord;
use serin_api::deploy_tool::DeployTool;
use serin_api::version::content::digest_of;
use serin_api::workload::{ReleaseStamp, RestartMarkers, VersionSource, WorkloadOwner};
use serin_base::object::{Kind, Object, ObjectKey, short_hash};

/// Where the version of an agent comes from. Either way, the engine finds it in the spec.
#[derive(Clone, Debug)]
pub enum VersionOrigin {
    /// From its manifests, whose history `AgentOrigin` describes.
    Git,
    /// From a live Deployment.
    Cluster(DeployUpdate),
}

impl VersionOrigin {
    pub(super) fn of(agent: &Object) -> Self {
        match VersionSource::of(agent) {
            VersionSource::Git => Self::Git,
            VersionSource::Cluster => Self::Cluster(DeployUpdate::default()),
        }
    }
}

/// What this pass has found out about the commits behind a live Deployment.
#[derive(Clone, Debug, Default)]
pub enum DeployUpdate {
    /// The record stays.
    #[default]
    Nothing,
    /// The record and the spec stay for a moment, although the Deployment has another version.
    Settling {
        /// Whether that version needs a rollout. After a revert, it does not.
        is_unproven: bool,
    },
    Record {
        record: Box<DeployRecord>,
        /// Whether a person has reverted the commit that rolled back the live version.
        is_retried: bool,
    },
}

/// Identifies one state of a Deployment and its ConfigMaps. ConfigMaps have no generation, so the
/// status names this. Other versions of the CLI compute it too: never change it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseId {
    /// Stays the same in a restart.
    version: String,
    restart: Option<String>,
    /// Also stays the same with another [`ReleaseStamp`]. The status does not name it.
    unstamped: String,
}

impl ReleaseId {
    pub fn new(deployment: &Object, config_maps: &[Arc<Object>]) -> Self {
        let mut template = deployment.spec()["template"].clone();
        let restart = RestartMarkers::of(&template).digest();
        RestartMarkers::remove_from(&mut template);
        template.sort_all_objects();
        let content = Vec::from_iter(config_maps.iter().map(|config_map| digest_of(config_map)));
        let hash = |template: &Value| short_hash(json!([template, content]).to_string().as_bytes());
        let version = hash(&template);
        ReleaseStamp::default().write_to(&mut template);
        Self { version, restart, unstamped: hash(&template) }
    }

    pub fn has_version_of(&self, other: &Self) -> bool {
        self.unstamped == other.unstamped
    }

    /// How the message of `Released` ends.
    pub(crate) fn suffix(&self) -> String {
        format!(" (release {self})")
    }

    /// The `text` of the condition `Released`, if it is about this release.
    pub(crate) fn without_suffix<'a>(&self, text: &'a str) -> Option<&'a str> {
        text.strip_suffix(&self.suffix())
    }
}

impl fmt::Display for ReleaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.restart {
            Some(restart) => write!(f, "{}-{restart}", self.version),
            None => f.write_str(&self.version),
        }
    }
}

/// The live objects of the other tool. Serin never writes to them.
#[derive(Clone, Debug, Default)]
pub struct ToolObjects {
    pub deployment: Option<Arc<Object>>,
    /// What it had at the start of this pass, before its version was read.
    pub release: Option<ReleaseId>,
    pub service: Option<Arc<Object>>,
    /// An autoscaler of that Deployment.
    pub autoscaler: Option<ObjectKey>,
    /// The claims that stable pods mount.
    pub claims: Vec<Arc<Object>>,
    /// The objects and keys that stable pods need, and that were deleted.
    pub lost: BTreeSet<String>,
    /// The pods of `deployment`, while it has floating tags and stable does not exist.
    pub own_pods: Vec<Arc<Object>>,
}

impl ToolObjects {
    /// The objects of `agent` in an empty cluster. `None`: no other tool owns them.
    pub(super) fn empty_for(agent: &Object) -> Option<Self> {
        (WorkloadOwner::of(agent) == WorkloadOwner::OtherTool).then(Self::default)
    }

    /// Whether the tool's Deployment exists, and is not being deleted.
    pub(crate) fn has_deployment(&self) -> bool {
        self.deployment.as_ref().is_some_and(|live| !live.is_terminating())
    }

    /// The object from which one of the agent inherits metadata.
    pub fn original_of(&self, derived: &Object) -> Option<&Object> {
        if derived.is_of(&Kind::SERVICE) { self.service.as_deref() } else { self.deployment.as_deref() }
    }

    /// Whether the tool's Deployment has pods, and all of them are available.
    pub(crate) fn has_pods(&self) -> bool {
        self.deployment.as_ref().is_some_and(|live| Deployment::read(live).has_all_pods())
    }

    pub(crate) fn tool_name(&self) -> &'static str {
        let tool = self.deployment.as_deref().and_then(DeployTool::of);
        tool.map_or("your deployment tool", |tool| tool.name())
    }

    /// KEDA would wake the tool's Deployment, and two autoscalers of the same pods both stop.
    pub(crate) fn rival_autoscaler(&self) -> Option<String> {
        let key = self.autoscaler.as_ref()?;
        Some(format!(
            "{key} scales the followed Deployment; remove it, and set `runtime.autoscaling` of the agent instead"
        ))
    }
}

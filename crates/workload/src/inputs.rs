//! The inputs of the rendering.

use std::collections::{BTreeMap, BTreeSet};

use serin_api::Version;
use serin_api::names::CANARY;
use serin_base::ids::{AgentKey, Digest};
use serin_base::object::Object;

/// One of the two sides of a rollout. Each has a Deployment of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AgentSide {
    /// Runs the spec.
    Stable,
    /// Runs the spec with the overrides in `spec.rollout.candidate`.
    Candidate,
}

impl AgentSide {
    /// The value of the label `omnia.altairalabs.ai/track`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Stable => "stable",
            Self::Candidate => CANARY,
        }
    }

    /// The value of the environment variable `OMNIA_VARIANT`, which labels sessions and metrics.
    pub fn omnia_variant(self) -> &'static str {
        match self {
            Self::Stable => "stable",
            Self::Candidate => "candidate",
        }
    }
}

/// The audience of the tokens that session-api accepts.
pub const SESSION_API_AUDIENCE: &str = "omnia-session-api";

/// Everything that the objects of one side are rendered from.
#[derive(Clone, Copy, Debug)]
pub struct Inputs<'a> {
    /// The live AgentRuntime.
    pub agent: &'a Object,
    /// The side to render.
    pub side: AgentSide,
    /// The side whose references the pods get. During a promotion, the pods of the candidate run
    /// the version in the spec, and `spec.rollout.candidate` may already be the next candidate.
    pub references: AgentSide,
    /// The PromptPack of this side.
    pub pack: &'a Object,
    /// The Providers of this side, in any order.
    pub providers: &'a [ResolvedProvider<'a>],
    /// The names of the Secrets with credentials that the pods of both sides may read.
    pub credentials: &'a BTreeSet<String>,
    /// The ToolRegistry of this side. `None`: the agent has no tools.
    pub tool_registry: Option<&'a Object>,
    /// Digest of what this side runs, for an annotation of the Deployment. Not in the pod template:
    /// a new version of Serin may compute another digest, which must not replace the pods.
    pub version_digest: &'a Digest,
    /// Replicas of the Deployment.
    pub replicas: u32,
    /// `progressDeadlineSeconds` of the Deployment. `None`: the default of Kubernetes, 600.
    pub progress_deadline_seconds: Option<u32>,
    /// `minReadySeconds` of the Deployment. `None`: a pod is available as soon as it is ready.
    pub min_ready_seconds: Option<u32>,
    /// The waypoint of the ambient mesh that routes the traffic of the Service.
    pub waypoint: Option<&'a str>,
    /// URLs of the AgentRuntimes that the A2A clients of the agent refer to. Clients without a URL
    /// are not rendered.
    pub a2a_peers: &'a BTreeMap<AgentKey, String>,
    pub settings: &'a WorkloadSettings,
}

/// A provider reference and its objects.
#[derive(Clone, Copy, Debug)]
pub struct ResolvedProvider<'a> {
    /// The name of the reference.
    pub name: &'a str,
    /// The Provider, if it was read.
    pub object: Option<&'a Object>,
    /// Digest of the credential Secret, if Serin can read it. A changed credential replaces the
    /// pods.
    pub credential: Option<&'a Digest>,
}

/// Settings for all agents. The default is that of the Omnia operator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkloadSettings {
    /// Facade image for agents without one. Default: `ghcr.io/altairalabs/omnia-facade:latest`.
    pub facade_image: Option<String>,
    /// Runtime images by framework type, for agents without one. Default for `promptkit`:
    /// `ghcr.io/altairalabs/omnia-runtime:latest`.
    pub framework_images: BTreeMap<String, String>,
    /// The ServiceAccounts that the agent may name, besides its own. They depend on its source.
    pub service_accounts: BTreeSet<String>,
    /// The token for requests to session-api. `None`: no token.
    pub session_api_token: Option<SessionApiToken>,
    /// Workspaces by namespace.
    pub workspaces: BTreeMap<String, Workspace>,
    /// Whether Istio can split the traffic of agents.
    pub mesh: MeshUse,
}

/// Whether Istio can split the traffic of agents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MeshUse {
    /// If the labels of their namespace and pods say that they are in the mesh.
    #[default]
    Detect,
    /// If the CRDs of Istio are installed.
    Always,
    Never,
}

impl WorkloadSettings {
    /// The Workspace whose labels and annotations the pods get. These belong to the ServiceAccount
    /// of the Workspace, so an agent that names another account does not get them.
    pub fn pod_defaults(&self, agent: &Object) -> Option<&Workspace> {
        let named = agent.text("/spec/podOverrides/serviceAccountName");
        self.workspaces.get(agent.namespace()).filter(|_| named.is_none_or(str::is_empty))
    }

    /// These settings, for the agents of a source that allows `accounts`.
    #[must_use]
    pub fn with_accounts(&self, accounts: &[String]) -> Self {
        Self { service_accounts: accounts.iter().cloned().collect(), ..self.clone() }
    }

    /// These settings, for the agents in the namespace of `workspace`, which get a token for its
    /// session-api.
    #[must_use]
    pub fn with_workspace(&self, namespace: &str, workspace: &Object) -> Self {
        let workspaces = BTreeMap::from([(namespace.to_owned(), Workspace::read(workspace))]);
        let token = SessionApiToken { audience: SESSION_API_AUDIENCE.to_owned(), ..SessionApiToken::default() };
        Self { workspaces, session_api_token: Some(token), ..self.clone() }
    }
}

/// A projected ServiceAccount token for session-api.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionApiToken {
    /// The audience. Empty: that of the API server.
    pub(crate) audience: String,
    /// The lifetime in seconds. The kubelet renews the token in time.
    pub(crate) expiration_seconds: u32,
}

impl Default for SessionApiToken {
    fn default() -> Self {
        Self { audience: String::new(), expiration_seconds: 3600 }
    }
}

/// What agents get from the Workspace of their namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Workspace {
    pub(crate) name: String,
    /// The uid, which identifies the memory shared by sessions.
    pub(crate) uid: Option<String>,
    /// The ServiceAccount for agents without one. Default: `<agent>-facade`.
    pub(crate) service_account: Option<String>,
    /// Labels of the pods. Those of the agent take precedence.
    pub pod_labels: BTreeMap<String, String>,
    /// Annotations of the pods. Those of the agent take precedence.
    pub pod_annotations: BTreeMap<String, String>,
}

impl Workspace {
    fn read(object: &Object) -> Self {
        let texts = |pointer| {
            let entries = object.at(pointer).and_then(serde_json::Value::as_object).into_iter().flatten();
            entries.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned()))).collect()
        };
        Self {
            name: object.name().to_owned(),
            uid: object.uid().map(|uid| uid.to_string()),
            service_account: object
                .text("/spec/runtime/serviceAccountName")
                .filter(|name| !name.is_empty())
                .map(str::to_owned),
            pod_labels: texts("/spec/runtime/podLabels"),
            pod_annotations: texts("/spec/runtime/podAnnotations"),
        }
    }
}

impl Inputs<'_> {
    /// `spec` of the agent.
    pub(super) fn spec(&self) -> &serde_json::Value {
        self.agent.spec()
    }

    /// The references that the pods get.
    pub(super) fn version(&self) -> Version {
        let stable = Version::references_of(self.spec());
        match self.references {
            AgentSide::Stable => stable,
            AgentSide::Candidate => stable.with_candidate_of(self.agent).unwrap_or(stable),
        }
    }

    /// Whether the pods get their provider references from an annotation of their own. Otherwise,
    /// a stable pod that restarts after a change of the spec would get the new model for its old
    /// prompt. The candidate has a ConfigMap for this.
    pub(super) fn pins_providers(&self) -> bool {
        self.side == AgentSide::Stable && !self.providers.is_empty()
    }

    /// The Workspace that owns the agent's namespace.
    pub(super) fn workspace(&self) -> Option<&Workspace> {
        self.settings.workspaces.get(self.agent.namespace())
    }

    /// See [`WorkloadSettings::pod_defaults`].
    pub(super) fn pod_defaults(&self) -> Option<&Workspace> {
        self.settings.pod_defaults(self.agent)
    }
}

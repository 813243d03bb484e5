//! The input of the engine: everything that was observed about one agent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use crate::input::app::AppWorkloads;
use crate::input::deployed::{ToolObjects, VersionOrigin};
use crate::input::freeze::Freeze;
use crate::input::git::{AgentOrigin, FailureSource, GitReach, OverlayView, Veto};
use crate::plan::Write;
use crate::state::candidates::ReleaseCommit;
use crate::state::recorded::{RolloutState, belongs_to};
use crate::state::untold::OutcomeReceipt;
use serin_api::neighbours::{NeighbourFindings, Neighbours};
use serin_api::workload::service_name;
use serin_base::ids::{AgentKey, Digest, RolloutId};
use serin_base::object::{Kind, Object, ObjectKey, Part};
use serin_manifest::apply::drift::overwritten;
use serin_measurement::request::Measurement;
use serin_workload::WorkloadSettings;

/// One agent, the objects that it refers to, and the objects that it runs as.
#[derive(Clone, Debug)]
pub struct World {
    /// The live AgentRuntime.
    pub agent: Arc<Object>,
    /// Where its spec comes from.
    pub origin: AgentOrigin,
    /// What its overlay means for it, if its source is built.
    pub overlay: OverlayView,
    /// Images and other settings of the workloads.
    pub settings: Arc<WorkloadSettings>,
    /// The live objects with the names that the agent needs, whoever owns them. The AgentRollout is
    /// one of them.
    pub live: Vec<Arc<Object>>,
    /// The pods of both versions. `None` if no decision needs them, or if Serin may not read them.
    pub pods: Option<Vec<Arc<Object>>>,
    /// Whether the Deployments in `live` and the `pods` are up to date.
    pub deployments_are_current: bool,
    /// When each of [`Evaluation::secrets_to_read`](crate::engine::Evaluation::secrets_to_read) was
    /// last written, by the clock of the API server. `None`: they were not read.
    pub secret_writes: Option<BTreeMap<ObjectKey, Timestamp>>,
    /// How far Serin's clock has jumped since the last evaluation.
    pub clock_jump: SignedDuration,
    /// The state in its AgentRollout. If that has none, the state from the status branch.
    pub state: RolloutState,
    pub references: References,
    pub blockers: Blockers,
    pub analysis: AnalysisInputs,
    pub server: ServerLimits,
    pub telling: ForPeople,
    pub routers: RouterInputs,
    pub version_origin: VersionOrigin,
    /// The objects around the pods, if another tool owns them. Otherwise they are in `live`.
    pub other_tool: Option<ToolObjects>,
    /// `None`: the agent does not check its releases, or the workloads cannot be read.
    pub app: Option<AppWorkloads>,
    /// Why they cannot be read. That holds only the release check.
    pub app_error: Option<String>,
}

/// What the versions of an agent refer to. `input/version.rs` and `writes` read it.
#[derive(Clone, Debug, Default)]
pub struct References {
    /// The PromptPacks in its namespace.
    pub packs: Vec<Arc<Object>>,
    /// The ConfigMaps with the packs of the stable version and of the versions that may start.
    pub pack_contents: Vec<Arc<Object>>,
    /// The names of those PromptPacks that were deleted in git. They stay in the cluster as long as
    /// an agent uses them. `None`: a source of these PromptPacks is not loaded yet.
    pub deleted_packs: Option<BTreeSet<String>>,
    /// The Providers that the spec or the candidate refers to. `None` if the CRD is not installed.
    pub providers: Option<Vec<Arc<Object>>>,
    /// The digests of the credentials of these Providers, by Secret. Secrets that Serin cannot read
    /// are missing.
    pub credentials: BTreeMap<ObjectKey, Digest>,
    /// The other agents that the agent calls.
    pub peers: Vec<Arc<Object>>,
    /// The ToolRegistries that the spec or the candidate refers to. `None` if the CRD is not
    /// installed.
    pub tool_registries: Option<Vec<Arc<Object>>>,
    /// The signing keys of the OIDC issuer that the agent accepts. `None` without one, or if they
    /// are not known yet.
    pub signing_keys: Option<SigningKeysResult>,
    /// The eval worker that the service group of the agent needs and does not have, or why none can
    /// run.
    pub missing_eval_worker: Option<Result<Object, String>>,
}

/// What can hold or stop a rollout, besides its own pods and metrics. The rules for its start and
/// its phases read it.
#[derive(Clone, Debug, Default)]
pub struct Blockers {
    /// What is known of the agent that `rollout.after` names.
    pub earlier_stage: EarlierStage,
    /// What can hold its rollouts.
    pub freezes: Vec<Freeze>,
    /// The rollouts that people have stopped with a pull request.
    pub vetoes: Vec<Veto>,
    /// Why Serin cannot read all commits since the last step. The unread ones could contain the
    /// promotion and its revert.
    pub history_gap: Option<String>,
    pub git: GitReach,
    /// The rollout whose revert Serin has just left to a person.
    pub left_revert: Option<RolloutId>,
}

/// What the rules for analyses read.
#[derive(Clone, Debug, Default)]
pub struct AnalysisInputs {
    /// The RolloutAnalysis templates that the steps refer to, by name. An error says why a template
    /// cannot be used now. `None` if the CRD is not installed.
    pub templates: Option<BTreeMap<String, Result<Arc<Object>, String>>>,
    /// The ConfigMaps and Providers that the test conversations of a candidate name, if they exist.
    /// An error says why one cannot be used now.
    pub test_inputs: BTreeMap<ObjectKey, Result<Arc<Object>, String>>,
    /// Whether one of these errors may end with the first fetch of a source, which is in progress.
    pub awaits_source: bool,
    /// The last measurement of each metric, as far as a step has requested it.
    pub measurements: Vec<Measurement>,
}

/// What the API server does not have or does not accept. `writes` reads it.
#[derive(Clone, Debug, Default)]
pub struct ServerLimits {
    /// The optional kinds whose CRD is not installed. A kind of a router also counts as missing if
    /// Serin may not read it.
    pub missing_kinds: BTreeSet<Kind>,
    /// The objects that the API server refused to create or update.
    pub refused_applies: BTreeMap<ObjectKey, WriteRefusal>,
    /// The objects that the API server refused to delete.
    pub refused_deletes: BTreeMap<ObjectKey, WriteRefusal>,
    /// The fields of the agent's status that the installed CRD does not have, such as
    /// `status.rollout.analysis`.
    pub unknown_fields: BTreeSet<String>,
}

/// Inputs for messages only. No step depends on them.
#[derive(Clone, Debug, Default)]
pub struct ForPeople {
    /// Whether the decision cannot be written to the files in git. A command that edits them would
    /// fail too, so the status does not suggest one.
    pub is_unwritable: bool,
    pub failure_source: FailureSource,
    /// The error of a read or write for the agent that has been failing for a minute.
    pub failure: Option<String>,
    /// The last manual change that Serin has undone.
    pub drift: Option<String>,
    /// The manual changes of other objects that stay only while the agent is suspended.
    pub spared: Vec<String>,
    /// The completed steps, one line each, for the commit message.
    pub step_log: Vec<String>,
    /// The commit behind the candidate, in the pass that finds it.
    pub commit: Option<ReleaseCommit>,
    /// The warnings about the objects around its Deployment.
    pub neighbours: NeighbourFindings,
    /// Who has to learn how its rollouts end.
    pub audience: Audience,
}

/// What the routers have asked for.
#[derive(Clone, Debug, Default)]
pub struct RouterInputs {
    /// The routes and other objects of the user that the agent refers to for its traffic.
    pub user_objects: Vec<Arc<Object>>,
    /// The results of their lookups.
    pub found: Vec<Arc<Object>>,
    /// The objects around the routes.
    pub related: Neighbours,
    /// Whether Serin watches only some namespaces.
    pub misses_namespaces: bool,
}

impl ServerLimits {
    /// Whether the CRD of AgentRuntimes lacks `status.details`.
    pub fn prunes_details(&self) -> bool {
        self.unknown_fields.contains("status.details")
    }
}

impl World {
    /// An agent in a cluster with all CRDs and no other objects.
    pub fn new(agent: Arc<Object>, origin: AgentOrigin, settings: Arc<WorkloadSettings>) -> Self {
        Self {
            version_origin: VersionOrigin::of(&agent),
            other_tool: ToolObjects::empty_for(&agent),
            app: None,
            app_error: None,
            agent,
            origin,
            overlay: OverlayView::default(),
            settings,
            live: Vec::new(),
            pods: None,
            deployments_are_current: true,
            secret_writes: None,
            clock_jump: SignedDuration::ZERO,
            state: RolloutState::default(),
            references: References {
                deleted_packs: Some(BTreeSet::new()),
                providers: Some(Vec::new()),
                tool_registries: Some(Vec::new()),
                ..References::default()
            },
            blockers: Blockers::default(),
            analysis: AnalysisInputs { templates: Some(BTreeMap::new()), ..AnalysisInputs::default() },
            server: ServerLimits::default(),
            telling: ForPeople::default(),
            routers: RouterInputs::default(),
        }
    }

    /// Whether the cluster has an optional kind.
    pub(crate) fn serves(&self, kind: &Kind) -> bool {
        !self.server.missing_kinds.contains(kind)
    }

    /// The objects of a kind that the lookups of the routers have found.
    pub fn found(&self, kind: Kind) -> impl Iterator<Item = &Arc<Object>> {
        self.routers.found.iter().filter(move |object| object.is_of(&kind))
    }

    /// The live object with this kind and name in the agent's namespace.
    pub fn live(&self, kind: &Kind, name: &str) -> Option<&Arc<Object>> {
        self.live.iter().find(|object| object.is_of(kind) && object.name() == name)
    }

    /// The live Service of the agent, whoever owns it.
    pub(crate) fn service(&self) -> Option<&Arc<Object>> {
        match &self.other_tool {
            Some(objects) => objects.service.as_ref(),
            None => self.live(&Kind::SERVICE, service_name(&self.agent)),
        }
    }

    /// The live object with this key.
    pub fn live_at(&self, key: &ObjectKey) -> Option<&Arc<Object>> {
        self.live.iter().find(|object| object.is_named_by(key))
    }

    /// The live objects of the agent, and those of the user that it refers to.
    pub(crate) fn objects(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.live.iter().chain(&self.routers.user_objects)
    }

    /// The object in which a write undoes manual changes, and these changes.
    pub fn overwritten_by(&self, write: &Write) -> Option<(&Object, String)> {
        let (key, written) = match write {
            Write::Apply(apply) if apply.part == Part::Main => (apply.object.key(), apply.object.fields()),
            Write::Patch(patch) if patch.part == Part::Main => (patch.key.clone(), patch.patch.as_object()?),
            Write::Apply(_) | Write::Patch(_) | Write::Delete(..) => return None,
        };
        let live = self.objects().find(|it| it.is_named_by(&key) && key.kind != Kind::AGENT_ROLLOUT)?;
        Some((live, overwritten(live, written)?))
    }

    /// The AgentRollout of the agent.
    pub fn agent_rollout(&self) -> Option<&Object> {
        let live = self.live_at(&ObjectKey::agent_rollout(&self.agent.agent_key()))?;
        Some(live.as_ref()).filter(|live| belongs_to(live, &self.agent))
    }

    /// Another agent that the agent calls.
    pub(crate) fn peer(&self, agent: &AgentKey) -> Option<&Arc<Object>> {
        self.references.peers.iter().find(|peer| peer.namespace() == agent.namespace && peer.name() == agent.name)
    }
}

/// A JSON Web Key Set, or why it is not known.
pub type SigningKeysResult = Result<Arc<str>, String>;

/// A write that the API server refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteRefusal {
    /// The error message of the API server.
    pub why: String,
    /// Whether it is time for a retry.
    pub is_due: bool,
}

/// What is known of the agent that `rollout.after` names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum EarlierStage {
    /// Serin has not looked for that agent.
    #[default]
    Unread,
    /// The field names this agent itself. That is allowed, so that a base can set the field for all
    /// its overlays.
    Itself,
    /// Serin has looked for it.
    Read {
        /// Its state, or why that is not known.
        state: Result<Box<RolloutState>, String>,
        /// When Serin looks again.
        again_at: Timestamp,
    },
}

/// Who has to learn the outcomes of an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Audience {
    /// The names of the recipients.
    pub names: Vec<String>,
    /// The completed deliveries that the state may not record yet.
    pub told: BTreeSet<OutcomeReceipt>,
}

//! The input of the engine: everything that was observed about one agent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::ids::{AgentKey, Digest};
use crate::object::{Kind, Object, ObjectKey};
use crate::released::rollout::EarlierStage;
use crate::rollout::input::freeze::Freeze;
use crate::rollout::input::world::Audience;
use crate::rollout::{Measurement, RolloutState, input};
use crate::workload::WorkloadSettings;

pub use crate::rollout::input::git::{
    AgentOrigin, CandidateRemoval, DecisionProgress, GitView, ManifestStatus, MovedBase, OverlayView, Veto,
};
pub use crate::rollout::input::world::{SigningKeysResult, WriteRefusal};

/// One agent, the objects that it refers to, and the objects that it runs as.
#[derive(Clone, Debug)]
pub struct World {
    /// The live AgentRuntime.
    pub agent: Arc<Object>,
    /// Where its spec comes from.
    pub origin: AgentOrigin,
    /// The PromptPacks in its namespace.
    pub packs: Vec<Arc<Object>>,
    /// The ConfigMaps of the stable version and of the versions that may start. Empty if no rollout
    /// can start with another pack.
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
    /// The RolloutAnalysis templates that the steps refer to, by name. An error says why a template
    /// cannot be used now. `None` if the CRD is not installed.
    pub analyses: Option<BTreeMap<String, Result<Arc<Object>, String>>>,
    /// The ConfigMaps and Providers that the test conversations of a candidate name, if they exist.
    /// An error says why one cannot be used now.
    pub test_inputs: BTreeMap<ObjectKey, Result<Arc<Object>, String>>,
    /// Whether the CRDs of Istio's VirtualServices and DestinationRules are installed, and Serin
    /// may read them.
    pub serves_istio: bool,
    /// Whether Serin can read HTTPRoutes and EndpointSlices. Only known if the agent needs them.
    pub serves_gateway: bool,
    /// The EndpointSlices of the Services of its tracks.
    pub endpoints: Vec<Arc<Object>>,
    /// Whether the CRD of KEDA's ScaledObjects is installed.
    pub serves_keda: bool,
    /// The namespace of the agent. `None` if no decision needs it, or if Serin may not read it.
    pub namespace: Option<Arc<Object>>,
    /// The routes and other objects of the user that the agent refers to for its traffic.
    pub user_objects: Vec<Arc<Object>>,
    /// All VirtualServices for the hosts whose traffic Istio may split for the agent.
    pub host_routes: Vec<Arc<Object>>,
    /// The pods that are not ready. `None` until pods have been missing for a minute.
    pub unready_pods: Option<Vec<Arc<Object>>>,
    /// The error of a read or write for the agent that has been failing for a minute. No decision
    /// depends on it.
    pub failure: Option<String>,
    /// Why the history of the manifest cannot be searched back to the last step. The promotion may
    /// be in that part, and its revert.
    pub history_gap: Option<String>,
    /// What its overlay means for it, if its source is built.
    pub overlay: OverlayView,
    /// What is known of the agent that `rollout.after` names.
    pub earlier_stage: EarlierStage,
    /// What can hold its rollouts.
    pub freezes: Vec<Freeze>,
    /// The rollouts that people have stopped with a pull request.
    pub vetoes: Vec<Veto>,
    /// Who has to learn how its rollouts end.
    pub audience: Audience,
    /// The last measurement of each metric, as far as a step has requested it.
    pub measurements: Vec<Measurement>,
    /// The live objects with the names that the agent needs, whoever owns them. The AgentRollout is
    /// one of them.
    pub live: Vec<Arc<Object>>,
    /// What the status branch remembers of the state, if the AgentRollout has none that can be
    /// read.
    pub remembered: RolloutState,
    /// Whether the CRD of AgentRollouts is installed.
    pub serves_agent_rollouts: bool,
    /// Whether the Deployments in `live` are up to date. `false` while their watch is failing.
    pub deployments_are_current: bool,
    /// The objects that the API server refused to create or update.
    pub refused_applies: BTreeMap<ObjectKey, WriteRefusal>,
    /// The objects that the API server refused to delete.
    pub refused_deletes: BTreeMap<ObjectKey, WriteRefusal>,
    /// The fields of the agent's status that the installed CRD does not have, such as
    /// `status.rollout.analysis`.
    pub unknown_fields: BTreeSet<String>,
    /// The completed steps, one line each, for the commit message. No decision depends on it.
    pub step_log: Vec<String>,
    /// The signing keys of the OIDC issuer that the agent accepts. `None` without one, or if they
    /// are not known yet.
    pub signing_keys: Option<SigningKeysResult>,
    /// The eval worker that the service group of the agent needs and does not have, or why none can
    /// run.
    pub missing_eval_worker: Option<Result<Object, String>>,
    /// Images and other settings of the workloads.
    pub settings: Arc<WorkloadSettings>,
}

/// Converts between `World` and its successor, which has the same fields in groups.
macro_rules! conversions {
    ($($field:ident = $($path:ident).+),*) => {
        fn from_successor(world: input::world::World) -> World {
            World {
                $($field: world.$($path).+,)*
                remembered: RolloutState::default(),
                earlier_stage: EarlierStage::Unread,
                serves_istio: true,
                serves_gateway: true,
                serves_keda: true,
                serves_agent_rollouts: true,
                endpoints: Vec::new(),
                namespace: None,
                host_routes: Vec::new(),
            }
        }

        pub(super) fn to_successor(old: World) -> input::world::World {
            let mut world = input::world::World::new(Arc::clone(&old.agent), AgentOrigin::ByHand, Arc::clone(&old.settings));
            $(world.$($path).+ = old.$field;)*
            world.remembered = old.remembered.to_successor();
            world.blockers.earlier_stage = old.earlier_stage.into_successor();
            world.routers.found = old.endpoints.into_iter().chain(old.namespace).chain(old.host_routes).collect();
            let kinds = [
                (old.serves_istio, Kind::VIRTUAL_SERVICE),
                (old.serves_gateway, Kind::HTTP_ROUTE),
                (old.serves_keda, Kind::SCALED_OBJECT),
                (old.serves_agent_rollouts, Kind::AGENT_ROLLOUT),
            ];
            world.server.missing_kinds = kinds.into_iter().filter(|(serves, _)| !serves).map(|(_, kind)| kind).collect();
            world
        }
    };
}

conversions! {
    agent = agent, origin = origin, overlay = overlay, settings = settings, live = live,
    deployments_are_current = deployments_are_current, unready_pods = pods,
    packs = references.packs, pack_contents = references.pack_contents, deleted_packs = references.deleted_packs,
    providers = references.providers, credentials = references.credentials, peers = references.peers,
    tool_registries = references.tool_registries, signing_keys = references.signing_keys,
    missing_eval_worker = references.missing_eval_worker,
    freezes = blockers.freezes, vetoes = blockers.vetoes, history_gap = blockers.history_gap,
    analyses = analysis.templates,
    test_inputs = analysis.test_inputs, measurements = analysis.measurements,
    refused_applies = server.refused_applies, refused_deletes = server.refused_deletes,
    unknown_fields = server.unknown_fields, failure = telling.failure, step_log = telling.step_log,
    audience = telling.audience, user_objects = routers.user_objects
}

impl World {
    /// An agent in a cluster with all CRDs and no other objects.
    pub fn new(agent: Arc<Object>, origin: AgentOrigin, settings: Arc<WorkloadSettings>) -> Self {
        from_successor(input::world::World::new(agent, origin, settings))
    }

    /// The live object with this kind and name in the agent's namespace.
    pub fn live(&self, kind: &Kind, name: &str) -> Option<&Arc<Object>> {
        self.live.iter().find(|object| object.is_of(kind) && object.name() == name)
    }

    /// The live object with this key.
    pub fn live_at(&self, key: &ObjectKey) -> Option<&Arc<Object>> {
        self.live.iter().find(|object| object.is_named_by(key))
    }

    /// Another agent that the agent calls.
    pub fn peer(&self, agent: &AgentKey) -> Option<&Arc<Object>> {
        self.peers.iter().find(|peer| peer.agent_key() == *agent)
    }
}

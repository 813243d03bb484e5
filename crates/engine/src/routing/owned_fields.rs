//! Fields of routes in git that belong to rollouts, such as the weights. A sync keeps their live
//! values.

use std::sync::Arc;

use crate::routing::{ROUTERS, RoutedAgent};
use crate::state::recorded::RolloutState;
use serin_api::routing::split::{AddedRules, Split};
use serin_api::{AgentRuntime, HeaderRouting};
use serin_base::ids::{AgentKey, RolloutId, Weight};
use serin_base::object::{Kind, Object};
use serin_manifest::apply::plan::KeptFields;

/// The fields that the rollouts of one agent may set.
pub struct RoutedFields {
    agent: Arc<Object>,
    /// `None`: the state cannot be read.
    state: Option<RolloutState>,
    spec: Option<AgentRuntime>,
}

impl RoutedFields {
    pub fn of(agent: Arc<Object>, state: Option<RolloutState>) -> Self {
        Self { state, spec: AgentRuntime::read(&agent).ok(), agent }
    }
}

impl KeptFields for RoutedFields {
    fn are_in(kind: &Kind) -> bool {
        // Objects with a label of Serin are not in git.
        ROUTERS.iter().flat_map(|router| router.kinds()).any(|it| it.kind == *kind && it.label.is_none())
    }

    fn keep(&self, manifest: &mut Object, live: &Object) {
        if live.namespace() != self.agent.namespace() {
            return;
        }
        if let Some(state) = &self.state {
            let agent = RoutedAgent { object: &self.agent, state, spec: self.spec.as_ref() };
            ROUTERS.iter().for_each(|router| router.keep_owned_fields(agent, manifest, live));
            return;
        }
        // Without the state, any field of the agent's routes may belong to a rollout.
        let mut routes = ROUTERS.iter().flat_map(|router| router.references(&self.agent, &RolloutState::default()));
        if routes.any(|route| live.is_named_by(&route)) {
            manifest.set(&["spec"], live.spec().clone());
        }
    }
}

/// What a router needs to write the split of a live route again.
#[derive(Clone, Copy)]
pub(crate) struct LiveSplit<'a> {
    pub(crate) agent: &'a AgentKey,
    /// The rollout in progress, and the headers by which it routes.
    pub(crate) headers: Option<(&'a RolloutId, &'a HeaderRouting)>,
}

impl LiveSplit<'_> {
    pub(super) fn split(&self, weight: Weight, added: AddedRules) -> Split {
        let of_rollout = self.headers.map(|(rollout, headers)| headers.split(rollout, weight, added));
        of_rollout.unwrap_or(Split { weight, rules: Vec::new() })
    }
}

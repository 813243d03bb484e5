//! Whether Serin works, and what it cannot apply: the state of its sources, and its Lease. Without
//! them, an agent would look healthy although a push has no effect.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use jiff::Timestamp;
use serde_json::Value;

use crate::cli::common::selection::Selection;
use serin_api::names::{ABANDONED_KEY, SOURCE_LABEL, SOURCES_LABEL, sources_config};
use serin_base::chain::Chain;
use serin_base::ids::{AgentKey, SourceName};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::api_server::ApiServer;
use serin_cluster::{ClusterError, ClusterReader as _};
use serin_controller::reconcile::leader::unheld_since;
use serin_git::is_same_repository;
use serin_io::clock::{Clock, SystemClock};
use serin_manifest::Namespaces;
use serin_report::applied::SourceRecord;
use serin_report::status::AgentStatus;
use serin_report::times::absolute;
use serin_report::{SourceStatus, SourcesStatus, missing_agents, problem_of};

const NOT_WATCHED: &str =
    "Serin does not watch this namespace, so the agent gets no releases; add it to a source's `namespaces`";

/// What is known of each Serin in the cluster. Usually there is one.
#[derive(Clone, Debug, Default)]
pub(crate) struct SerinStates {
    found: Vec<SerinState>,
    /// The namespaces that Serin watches, if the user may not read all. Empty: all.
    namespaces: Vec<String>,
    /// Why there may be others.
    error: Option<ClusterError>,
}

#[derive(Clone, Debug)]
struct SerinState {
    /// The namespace of its Lease.
    namespace: String,
    sources: SourcesStatus,
    /// How it reads each source.
    records: BTreeMap<SourceName, SourceRecord>,
    /// Since when it does not run.
    stopped_at: Option<Timestamp>,
    /// Whether its last pod has given the Lease up or let it expire. `stopped_at` follows later.
    has_resigned: bool,
    /// Whether it now runs without leader election, and so publishes no state.
    is_abandoned: bool,
}

impl SerinStates {
    /// Reads the states in all namespaces, or else in those where the user most likely has rights.
    pub(crate) async fn read(server: &ApiServer, selection: &Selection) -> Self {
        let kind = Kind::CONFIG_MAP;
        let list = |namespace| server.list_labelled(&kind, namespace, SOURCES_LABEL);
        let (configs, limited_by) = match list(None).await {
            Ok(all) => (all, None),
            Err(forbidden @ ClusterError::Forbidden { .. }) => {
                let likely = [selection.namespace.as_deref(), Some(server.default_namespace())];
                let likely: BTreeSet<&str> = likely.into_iter().flatten().collect();
                let listed = join_all(likely.into_iter().map(|name| list(Some(name)))).await;
                (listed.into_iter().flatten().flatten().collect(), Some(forbidden))
            }
            Err(error) => (Vec::new(), Some(error)),
        };
        let now = SystemClock.now();
        let states = configs.iter().map(|config| async move {
            let name = config.name().strip_suffix(&sources_config(""))?;
            let lease = ObjectKey::new(Kind::LEASE, config.namespace(), name);
            // Without the right to read the Lease, nobody can tell.
            let lease = server.get(&lease).await.ok();
            let mut state = SerinState::new(config, lease.as_ref().and_then(Option::as_deref), now)?;
            state.has_resigned |= matches!(lease, Some(None));
            let Some(stopped_at) = state.stopped_at else { return Some(state) };
            let marked_at = config.at("/data")?[ABANDONED_KEY].as_str().and_then(|time| time.parse().ok());
            let is_abandoned =
                marked_at >= Some(stopped_at) || has_turned_off_lease(server, config.namespace(), name).await;
            Some(if is_abandoned { state.abandoned() } else { state })
        });
        let found = without_replaced(join_all(states).await.into_iter().flatten().collect());
        let watched: BTreeSet<&String> = found.iter().flat_map(|state| &state.sources.namespaces).collect();
        let namespaces = watched.into_iter().filter(|_| limited_by.is_some()).cloned().collect();
        Self { error: limited_by.filter(|_| found.is_empty()), namespaces, found }
    }

    /// What the ConfigMap and the Lease of each Serin say.
    #[cfg(test)]
    pub(crate) fn of(installations: &[[Object; 2]], now: Timestamp) -> Self {
        let found = installations.iter().filter_map(|[config, lease]| SerinState::new(config, Some(lease), now));
        Self { found: without_replaced(found.collect()), ..Self::default() }
    }

    /// The namespaces to show by default.
    pub(crate) fn namespaces(&self) -> Namespaces {
        match &self.namespaces[..] {
            [] => Namespaces::Any,
            some => Namespaces::Only(some.to_vec()),
        }
    }

    fn selected(&self, selection: &Selection) -> impl Iterator<Item = &SerinState> {
        let watches = |state: &&SerinState| selection.namespace.as_ref().is_none_or(|name| state.sources.watches(name));
        self.found.iter().filter(watches)
    }

    /// The source that an agent in the cluster comes from.
    pub(crate) fn source_of(&self, agent: &Object) -> Option<&SourceStatus> {
        let name = agent.label(SOURCE_LABEL)?;
        let states = self.found.iter().filter(|state| state.sources.watches(agent.namespace()));
        states.flat_map(|state| &state.sources.sources).find(|source| source.name.as_str() == name)
    }

    /// The namespace of a running Serin that applies this source to one of the `objects`.
    pub(crate) fn namespace_applying(&self, source: &SourceName, objects: &[ObjectKey]) -> Option<&str> {
        let running = self.found.iter().filter(|it| it.is_running());
        let mut watching = running.filter(|it| objects.iter().any(|key| it.sources.watches(&key.namespace)));
        watching.find(|it| it.sources.sources.iter().any(|it| it.name == *source)).map(|it| it.namespace.as_str())
    }

    /// The sources of all of them.
    pub(crate) fn sources(&self) -> impl Iterator<Item = &SourceStatus> {
        self.found.iter().flat_map(|state| &state.sources.sources)
    }

    /// The records of the sources that follow a repository.
    pub(crate) fn records_of(&self, repository: &str) -> Vec<SourceRecord> {
        let sources =
            self.found.iter().flat_map(|state| state.sources.sources.iter().map(move |source| (state, source)));
        let mut matching: Vec<_> =
            sources.filter(|(_, source)| is_same_repository(&source.repository, repository)).collect();
        // Another server can have a repository with the same path.
        if matching.iter().any(|(_, source)| source.repository == repository) {
            matching.retain(|(_, source)| source.repository == repository);
        }
        matching.into_iter().filter_map(|(state, source)| state.records.get(&source.name).cloned()).collect()
    }

    /// The agents in git that are not in the cluster.
    pub(crate) fn missing_agents(&self, live: &[AgentKey]) -> Vec<AgentStatus> {
        missing_agents(self.sources(), |agent| live.contains(agent))
    }

    /// Why Serin cannot apply or reconcile an agent.
    pub(crate) fn problem_of(&self, agent: &AgentKey) -> Option<&str> {
        let is_watched = self.found.iter().any(|state| state.sources.watches(&agent.namespace));
        // A user with limited permissions may not see the installation that watches it.
        let knows_all = !self.found.is_empty() && self.namespaces.is_empty();
        // An installation refuses the agents of its twin, which applies them.
        let is_applied_by_twin = |source: &SourceStatus| {
            let running =
                self.found.iter().filter(|state| state.is_running() && state.sources.watches(&agent.namespace));
            running.filter_map(|state| state.twin_of(source)).any(|twin| problem_of([twin], agent).is_none())
        };
        problem_of(self.sources().filter(|source| !is_applied_by_twin(source)), agent)
            .or((knows_all && !is_watched).then_some(NOT_WATCHED))
    }

    /// Whether the API server has not answered a request.
    pub(crate) fn is_unanswered(&self) -> bool {
        matches!(self.error, Some(ClusterError::Unavailable { .. }))
    }

    /// What is wrong apart from the agents.
    pub(crate) fn warnings(&self, selection: &Selection) -> Vec<String> {
        let mut warnings: Vec<String> = self.selected(selection).flat_map(SerinState::warnings).collect();
        if let Some(error) = &self.error {
            warnings.push(format!("cannot check whether Serin is running: {}", Chain(error)));
        } else if self.selected(selection).next().is_none() {
            let warning = "no running Serin found for these namespaces; changes in git may not be applied; \
                           check your kubeconfig context, and the `namespaces` of the sources";
            warnings.push(warning.to_owned());
        }
        warnings
    }
}

/// Leaves out what an uninstalled Serin has left behind, if another one runs all of its sources.
fn without_replaced(mut found: Vec<SerinState>) -> Vec<SerinState> {
    let running = Vec::from_iter(found.iter().filter(|state| state.is_running()).cloned());
    let is_replaced = |state: &SerinState| running.iter().any(|other| other.replaces(state));
    found.retain(|state| state.is_running() || !is_replaced(state));
    found
}

impl SerinState {
    fn is_running(&self) -> bool {
        self.stopped_at.is_none() && !self.has_resigned
    }

    /// Its source with the name, the repository and the branch of `source`.
    fn twin_of(&self, source: &SourceStatus) -> Option<&SourceStatus> {
        let is_twin = |own: &&SourceStatus| {
            (&own.name, &own.repository, &own.branch) == (&source.name, &source.repository, &source.branch)
        };
        self.sources.sources.iter().find(is_twin)
    }

    fn replaces(&self, other: &Self) -> bool {
        let SourcesStatus { namespaces, sources, .. } = &other.sources;
        let watches_all = self.sources.namespaces.is_empty()
            || !namespaces.is_empty() && namespaces.iter().all(|namespace| self.sources.watches(namespace));
        watches_all && !sources.is_empty() && sources.iter().all(|source| self.twin_of(source).is_some())
    }

    fn new(config: &Object, lease: Option<&Object>, now: Timestamp) -> Option<Self> {
        let sources = SourcesStatus::from_yaml(config.at("/data")?[SourcesStatus::KEY].as_str()?)?;
        let stopped_at = lease.and_then(|lease| unheld_since(lease, now));
        let records = config.at("/data")?[SourceRecord::KEY].as_str().and_then(|it| serde_json::from_str(it).ok());
        Some(Self {
            namespace: config.namespace().to_owned(),
            sources,
            records: records.unwrap_or_default(),
            stopped_at,
            has_resigned: lease.is_some_and(|lease| !is_held(lease, now)),
            is_abandoned: false,
        })
    }

    /// Keeps only the namespaces, which a user with limited permissions needs to find the agents.
    fn abandoned(self) -> Self {
        Self { sources: SourcesStatus { sources: Vec::new(), ..self.sources }, is_abandoned: true, ..self }
    }

    fn warnings(&self) -> Vec<String> {
        if self.is_abandoned {
            let namespace = &self.namespace;
            return vec![format!(
                "cannot check whether Serin in namespace {namespace} is running, because leader election is off"
            )];
        }
        let stopped = self.stopped_at.map(|at| {
            let (namespace, at) = (&self.namespace, absolute(at));
            format!(
                "Serin in namespace {namespace} has not been running since {at}, so changes in git are not applied \
                 and no candidate is rolled back; run `kubectl get pods -n {namespace}`"
            )
        });
        stopped.into_iter().chain(self.sources.sources.iter().flat_map(SourceStatus::warnings)).collect()
    }
}

/// Whether the chart's settings say that nobody renews this `lease` any more. Such an installation
/// may lack the permission to mark its old state.
async fn has_turned_off_lease(server: &ApiServer, namespace: &str, lease: &str) -> bool {
    let of_chart = server.list_labelled(&Kind::CONFIG_MAP, Some(namespace), ("app.kubernetes.io/name", "serin")).await;
    of_chart.unwrap_or_default().iter().any(|config| {
        let text = config.text("/data/serin.yaml").unwrap_or_default();
        let settings: Value = serde_saphyr::from_str(text).unwrap_or_default();
        settings["lease"]["enabled"] == false && settings["lease"]["name"].as_str().unwrap_or("serin") == lease
    })
}

fn is_held(lease: &Object, now: Timestamp) -> bool {
    let renewed = lease.text("/spec/renewTime").and_then(|time| time.parse().ok());
    lease.text("/spec/holderIdentity").is_some_and(|holder| !holder.is_empty())
        && renewed
            .zip(lease.integer("/spec/leaseDurationSeconds"))
            .is_none_or(|(at, valid)| now.duration_since(at).as_secs() < valid)
}

//! The invariants: what must hold in spite of all faults. This file has those on the config branch;
//! `agent_invariants` has those on each agent.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use serde_json::Value;
use serin_base::ids::{AgentKey, BranchName, CommitSha};
use serin_base::object::{Object, ObjectKey};
use serin_cluster::simulated::SimulatedCluster;
use serin_engine::RolloutState;
use serin_engine::rules::on_edit::rolls_out_edits;
use serin_engine::stored::read_document;
use serin_git::simulated::{LoggedCommit, SimulatedRepository};
use serin_report::AgentStatus;
use serin_report::status_branch::status_path;

use super::agent_invariants::AgentInvariants;
use super::at_rest::stable_deployment;
use super::desired::{CRASHING, NAMES, SECRET, manifest_file};
use super::metrics::MeasurementLog;
use super::people::People;
use super::routes::sends_to_candidate;

/// Checks a run.
pub(super) struct Invariants {
    agents: Vec<AgentInvariants>,
    /// The last commit that was checked.
    tip: Option<CommitSha>,
    /// The commits that were checked.
    checked: BTreeSet<CommitSha>,
    /// The versions that the spec may have: those in git since the cluster exists.
    versions: BTreeSet<String>,
    /// The candidates that triggers have set, by the subject of the commit and the number of
    /// deletions of the agents before it.
    triggered: BTreeMap<(String, u32), CommitSha>,
    /// The last commit with each outcome of each rollout, and whether the manifest had a candidate.
    decisions: BTreeMap<(String, String, bool), CommitSha>,
    measurements: MeasurementLog,
}

/// The version in a manifest or a live object: the fields that a promotion changes.
pub(super) fn version(object: &Object) -> String {
    let field = |name: &str| object.at("/spec").and_then(|spec| spec.get(name)).cloned().unwrap_or(Value::Null);
    Value::from(vec![field("promptPackRef"), field("providers"), field("toolRegistryRef")]).to_string()
}

pub(super) fn has_crashing_image(agent: &Object) -> bool {
    agent.text("/spec/framework/image").is_some_and(|image| image.contains(CRASHING))
}

/// The versions that the spec may have after a commit. If an edit waits, the spec gets the version of
/// the candidate first.
fn versions(manifest: &Object) -> Vec<String> {
    let mut versions = vec![version(manifest)];
    if let Some(candidate) = manifest.at("/spec/rollout/candidate/promptPackRef").filter(|_| rolls_out_edits(manifest))
    {
        let mut promoted = manifest.clone();
        promoted.set(&["spec", "promptPackRef"], candidate.clone());
        versions.push(version(&promoted));
    }
    versions
}

impl Invariants {
    pub(super) fn new(measurements: MeasurementLog) -> Self {
        Self {
            agents: NAMES.into_iter().map(|name| AgentInvariants::new(agent(name))).collect(),
            tip: None,
            checked: BTreeSet::new(),
            versions: BTreeSet::new(),
            triggered: BTreeMap::new(),
            decisions: BTreeMap::new(),
            measurements,
        }
    }

    /// Records how many pods are available.
    pub(super) fn observe(&mut self, cluster: &SimulatedCluster) {
        self.agents.iter_mut().for_each(|agent| agent.observe(cluster));
    }

    /// How many rollouts have started.
    pub(super) fn started(&self) -> u64 {
        self.agents.iter().map(AgentInvariants::started).sum()
    }

    /// Accepts the current numbers of pods, after somebody else changed them.
    pub(super) fn accept(&mut self, cluster: &SimulatedCluster) {
        self.agents.iter_mut().for_each(|agent| agent.accept(cluster));
    }

    /// The cluster was lost. The new one knows only what the branches have.
    pub(super) fn lose_cluster(&mut self, repository: &SimulatedRepository, branch: &BranchName) {
        self.versions.clear();
        // The status branch may not have the last changes of the rejected candidates yet.
        self.decisions.clear();
        self.add_last_versions(repository, branch);
        let mut used = Vec::new();
        for agent in &mut self.agents {
            let known = published_state(repository, agent.key()).unwrap_or_default();
            used.extend(known.used_versions.clone());
            agent.lose_cluster(&known);
        }
        self.triggered.retain(|(subject, _), _| used.iter().any(|version| subject.contains(version)));
    }

    /// Adds the versions of the newest commit, and of the one before, which Serin may fetch later.
    fn add_last_versions(&mut self, repository: &SimulatedRepository, branch: &BranchName) {
        let last = repository.log(branch).into_iter().take(2);
        self.versions.extend(last.filter_map(|commit| manifest(repository, &commit.sha)).flat_map(|it| versions(&it)));
    }

    /// Checks all invariants.
    pub(super) fn check(
        &mut self,
        cluster: &SimulatedCluster,
        repository: &SimulatedRepository,
        branch: &BranchName,
        people: &People,
    ) -> Result<(), String> {
        let tip = repository.tip(branch);
        if self.tip != tip {
            self.tip = tip;
            self.add_last_versions(repository, branch);
            self.check_commits(repository, branch, people)?;
        }
        for agent in &mut self.agents {
            agent.check(cluster, repository, people, &self.versions)?;
        }
        let sends_traffic = sends_to_candidate(cluster, "web");
        if sends_traffic && !self.agents.iter().any(AgentInvariants::has_had_candidate_pods) {
            return Err("the user's routes send traffic to the candidate, which has no available pods".to_owned());
        }
        Ok(())
    }

    /// The branch has all commits of people except those that they have removed, and the new commits
    /// of Serin are justified.
    fn check_commits(
        &mut self,
        repository: &SimulatedRepository,
        branch: &BranchName,
        people: &People,
    ) -> Result<(), String> {
        let commits = repository.log(branch);
        let log: BTreeSet<&CommitSha> = commits.iter().map(|commit| &commit.sha).collect();
        for commit in commits.iter().rev() {
            if self.checked.insert(commit.sha.clone()) {
                if let Some(manifest) = manifest(repository, &commit.sha) {
                    self.versions.extend(versions(&manifest));
                    self.measurements.check(commit, &manifest)?;
                }
                self.check_decision(repository, commit, &log)?;
            }
        }
        if let Some(lost) = people.commits.iter().find(|commit| !log.contains(*commit)) {
            return Err(format!("commit {} of a person is lost", lost.short()));
        }
        match people.removed.iter().find(|commit| log.contains(*commit)) {
            Some(removed) => Err(format!("commit {} is back, although a person has removed it", removed.short())),
            None => Ok(()),
        }
    }

    /// A commit of Serin keeps what people have changed, follows from the rollout, and is not
    /// repeated.
    fn check_decision(
        &mut self,
        repository: &SimulatedRepository,
        commit: &LoggedCommit,
        log: &BTreeSet<&CommitSha>,
    ) -> Result<(), String> {
        let trailer = |name: &str| commit.message.lines().find_map(|line| line.strip_prefix(name));
        let (Some(outcome), Some(parent)) = (trailer("Rollout-Outcome: "), &commit.parent) else { return Ok(()) };
        if commit.author.name != "Serin" {
            return Ok(());
        }
        let subject = commit.subject();
        if commit.message.contains(SECRET) {
            return Err(format!("{subject:?} has the value of a variable"));
        }
        if note(repository, &commit.sha) != note(repository, parent) {
            return Err(format!("{subject:?} undoes a change of a person"));
        }
        let is_on_branch = |earlier: Option<CommitSha>| earlier.is_some_and(|earlier| log.contains(&earlier));
        let deletions = self.agents.iter().map(AgentInvariants::deletions).sum();
        let key = (subject.to_owned(), deletions);
        if outcome == "triggered" && is_on_branch(self.triggered.insert(key, commit.sha.clone())) {
            return Err(format!("a trigger repeats {subject:?}"));
        }
        let Some(rollout) = trailer("Rollout-Id: ") else { return Ok(()) };
        if outcome == "promoted" && !self.agents.iter().any(|agent| agent.has_done_all_steps(rollout)) {
            return Err(format!("{rollout} was promoted before its last step was done"));
        }
        // Both a candidate and an edit can have the rejected version.
        let had_candidate = manifest(repository, parent).is_some_and(|it| it.at("/spec/rollout/candidate").is_some());
        let key = (outcome.to_owned(), rollout.to_owned(), had_candidate);
        if is_on_branch(self.decisions.insert(key, commit.sha.clone())) {
            return Err(format!("{subject:?} is repeated for {rollout}"));
        }
        Ok(())
    }
}

pub(super) fn agent(name: &str) -> AgentKey {
    AgentKey::new("prod", name)
}

/// The recorded state of an agent's rollouts.
pub(super) fn state(cluster: &SimulatedCluster, agent: &AgentKey) -> RolloutState {
    let recorded = cluster.live(&ObjectKey::agent_rollout(agent));
    let live = cluster.live(&ObjectKey::agent(agent));
    live.map(|live| RolloutState::read(&live, recorded.as_deref()).unwrap()).unwrap_or_default()
}

/// How many pods the agent should have in both versions together.
pub(super) fn total_replicas(cluster: &SimulatedCluster, agent: &AgentKey) -> Option<u64> {
    let live = cluster.live(&ObjectKey::agent(agent))?;
    let replicas = |key| cluster.live(&key)?.integer("/spec/replicas");
    let total = if live.at("/spec/runtime/autoscaling").is_some() {
        // The autoscaler writes to the AgentRollout. Until then, the agent keeps its pods, or gets more.
        let first = || replicas(stable_deployment(&agent.name)).max(live.integer("/spec/runtime/replicas"));
        replicas(ObjectKey::agent_rollout(agent)).or_else(first)
    } else {
        None
    };
    total.or_else(|| live.integer("/spec/runtime/replicas")).and_then(|total| u64::try_from(total).ok())
}

/// What the status branch has for a new cluster.
pub(super) fn published_state(repository: &SimulatedRepository, agent: &AgentKey) -> Option<RolloutState> {
    let tip = repository.tip(&BranchName::new("serin/status/simulation"))?;
    let status: AgentStatus = read_document(repository.files(&tip).get(&status_path(agent))?).ok()?;
    status.state.map(|state| *state)
}

/// Whether the manifest of an agent had a version, and was never deleted, not even in a commit that a
/// force push has removed. After a deletion, an agent may begin anew, depending on whether Serin has
/// seen it.
pub(super) fn had_version(repository: &SimulatedRepository, people: &People, name: &str, wanted: &str) -> bool {
    let manifest_at = |commit: &CommitSha| manifest(repository, commit).filter(|it| it.name() == name);
    let oldest_first = repository.log(&people.branch).into_iter().rev();
    let manifests = oldest_first.map(|commit| manifest_at(&commit.sha));
    let since_added: Option<Vec<Arc<Object>>> = manifests.skip_while(Option::is_none).collect();
    since_added.iter().flatten().flat_map(|manifest| versions(manifest)).any(|version| version == wanted)
        && people.removed.iter().all(|commit| manifest_at(commit).is_some())
}

/// The first line of the manifest, which each change of a person changes.
fn note(repository: &SimulatedRepository, commit: &CommitSha) -> Option<String> {
    let files = repository.files(commit);
    let (_, text) = manifest_file(&files)?;
    String::from_utf8_lossy(text).lines().next().map(str::to_owned)
}

type Manifest = Option<Arc<Object>>;

/// The manifest of the agent at a commit.
pub(super) fn manifest(repository: &SimulatedRepository, commit: &CommitSha) -> Manifest {
    thread_local! {
        /// The last results. The invariants read the same manifests again and again.
        static LOADED: RefCell<HashMap<Arc<[u8]>, Manifest>> = RefCell::default();
    }
    let files = repository.files(commit);
    let (_, bytes) = manifest_file(&files)?;
    LOADED.with_borrow_mut(|loaded| {
        if loaded.len() > 1000 {
            loaded.clear();
        }
        let load = || Object::from_value(serde_saphyr::from_slice(bytes).ok()?).ok().map(Arc::new);
        loaded.entry(Arc::clone(bytes)).or_insert_with(load).clone()
    })
}

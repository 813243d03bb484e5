//! The invariants of one agent, from its creation until its deletion.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serin_api::Step;
use serin_api::names::TRACK_LABEL;
use serin_base::ids::{AgentKey, CommitSha, Uid, Weight};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::simulated::SimulatedCluster;
use serin_engine::rules::on_edit::rolls_out_edits;
use serin_engine::state::candidates::RejectedCandidate;
use serin_engine::state::routing::Routing;
use serin_engine::{ActiveRollout, Phase, RolloutState};
use serin_git::simulated::SimulatedRepository;

use super::invariants::{had_version, has_crashing_image, state, total_replicas, version};
use super::people::{People, is_good};
use super::pods::is_room_limited;
use super::routes::{backends, routed_weight, sends_to_candidate};
use super::trial::MOST_LAG;

/// The minimum number of recent observations.
const MEMORY: usize = 60;

/// The maximum number of writes during a reconcile, which decides on what it read before them.
const WRITES_OF_A_PASS: u64 = 20;

pub(super) struct AgentInvariants {
    agent: AgentKey,
    uid: Option<Uid>,
    /// How often it was deleted. Each time, Serin forgets its state.
    deletions: u32,
    stable: PodCount,
    candidate: PodCount,
    /// For each time that somebody scaled the candidate down: the revision, and the pods before.
    before_scaling: Vec<(u64, u64)>,
    /// The candidate's share in the routes of Serin.
    weight: Option<i64>,
    /// Whether the Service selects only stable.
    is_hidden: bool,
    recent: VecDeque<Observation>,
    /// Whether all pods of stable were available since the agent was created.
    was_complete: bool,
    /// The versions that have held up in a lost cluster. The new one begins with one of them.
    proven: Vec<String>,
    /// The same before the agent was deleted. It may begin with them if it is added again before the
    /// status branch knows of the deletion.
    proven_before: Vec<String>,
    /// The version of the first deployment. Nothing was known to run instead.
    untried: Option<String>,
    /// The image in the spec when it was last seen.
    image: Option<String>,
    /// The rollouts that have started, by id.
    rollouts: BTreeMap<String, SeenRollout>,
    /// The newest commit that Serin knew when it rejected a candidate, by digest.
    rejected: BTreeMap<String, CommitSha>,
}

#[derive(Default)]
struct SeenRollout {
    /// The digest of the candidate. Empty: Serin does not know the rollout any more.
    candidate: String,
    /// The pack versions in the spec and in the candidate when it started.
    versions: [Option<String>; 2],
    has_done_all_steps: bool,
    /// Whether Serin has fetched its promotion. Until then, people can remove it unseen.
    was_promoting: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct PodCount {
    exists: bool,
    desired: u64,
}

#[derive(Clone, Copy)]
struct Observation {
    revision: u64,
    stable_pods: u64,
    stable_available: u64,
    /// Whether a node or a quota limits the pods.
    is_room_limited: bool,
    candidate_available: u64,
    total: u64,
}

fn pod_count(object: Option<&Object>) -> PodCount {
    let desired = object.and_then(|object| object.integer("/spec/replicas")).and_then(|n| u64::try_from(n).ok());
    PodCount { exists: object.is_some(), desired: desired.unwrap_or(0) }
}

fn available(object: Option<&Object>) -> u64 {
    object.and_then(|o| o.integer("/status/availableReplicas")).and_then(|n| u64::try_from(n).ok()).unwrap_or(0)
}

impl AgentInvariants {
    pub(super) fn new(agent: AgentKey) -> Self {
        Self {
            agent,
            uid: None,
            deletions: 0,
            stable: PodCount::default(),
            candidate: PodCount::default(),
            before_scaling: Vec::new(),
            weight: None,
            is_hidden: false,
            recent: VecDeque::new(),
            was_complete: false,
            proven: Vec::new(),
            proven_before: Vec::new(),
            untried: None,
            image: None,
            rollouts: BTreeMap::new(),
            rejected: BTreeMap::new(),
        }
    }

    pub(super) fn key(&self) -> &AgentKey {
        &self.agent
    }

    pub(super) fn deletions(&self) -> u32 {
        self.deletions
    }

    pub(super) fn started(&self) -> u64 {
        self.rollouts.len() as u64
    }

    pub(super) fn has_done_all_steps(&self, rollout: &str) -> bool {
        self.rollouts.get(rollout).is_some_and(|rollout| rollout.has_done_all_steps)
    }

    pub(super) fn has_had_candidate_pods(&self) -> bool {
        self.recent.iter().any(|observed| observed.candidate_available > 0)
    }

    /// The agent was deleted: with its next creation, everything begins anew.
    fn begin_anew(&mut self) {
        let mut rollouts = std::mem::take(&mut self.rollouts);
        rollouts.values_mut().for_each(|rollout| rollout.candidate.clear());
        let proven_before = [std::mem::take(&mut self.proven), std::mem::take(&mut self.proven_before)].concat();
        *self = Self { rollouts, proven_before, deletions: self.deletions, ..Self::new(self.agent.clone()) };
    }

    /// The cluster was lost. The new one knows only what is in git, and this state.
    pub(super) fn lose_cluster(&mut self, known: &RolloutState) {
        let mut rollouts = std::mem::take(&mut self.rollouts);
        self.begin_anew();
        let ids = known.promotions.iter().map(|promotion| &promotion.rollout);
        let ids: BTreeSet<&str> =
            ids.chain(known.rejected.iter().map(|rejected| &rejected.rollout)).map(|id| id.as_str()).collect();
        rollouts.iter_mut().filter(|(id, _)| !ids.contains(id.as_str())).for_each(|(_, it)| it.candidate.clear());
        self.rollouts = rollouts;
        self.reject(known);
        let proven = known.proven.iter().map(|versions| {
            let mut object = Object::bare(&ObjectKey::agent(&self.agent));
            object.set(&["spec"], serde_json::json!(versions));
            version(&object)
        });
        self.proven = proven.collect();
    }

    fn deployment(&self, cluster: &SimulatedCluster, suffix: &str) -> Option<std::sync::Arc<Object>> {
        cluster.live(&ObjectKey::new(Kind::DEPLOYMENT, "prod", format!("{}{suffix}", self.agent.name)))
    }

    /// Records how many pods are available.
    pub(super) fn observe(&mut self, cluster: &SimulatedCluster) {
        let total = total_replicas(cluster, &self.agent);
        let revision = cluster.revision();
        let observation = Observation {
            revision,
            stable_pods: cluster.pods().iter().filter(|pod| pod.deployment.name == self.agent.name).count() as u64,
            is_room_limited: is_room_limited(cluster),
            stable_available: available(self.deployment(cluster, "").as_deref()),
            candidate_available: available(self.deployment(cluster, "-canary").as_deref()),
            total: total.unwrap_or(0),
        };
        self.was_complete |= total.is_some_and(|total| observation.stable_available >= total);
        self.recent.push_back(observation);
        // Keeps everything that a stale read may have seen.
        while self.recent.len() > MEMORY && self.recent[1].revision + MOST_LAG + WRITES_OF_A_PASS < revision {
            self.recent.pop_front();
        }
    }

    /// Accepts the current numbers of pods, after somebody else changed them.
    pub(super) fn accept(&mut self, cluster: &SimulatedCluster) {
        let before = self.candidate.desired;
        self.stable = pod_count(self.deployment(cluster, "").as_deref());
        self.candidate = pod_count(self.deployment(cluster, "-canary").as_deref());
        if self.candidate.desired < before {
            self.before_scaling.push((cluster.revision(), before));
        }
    }

    /// Checks all invariants. `in_git` are the versions that were in git since the cluster exists.
    pub(super) fn check(
        &mut self,
        cluster: &SimulatedCluster,
        repository: &SimulatedRepository,
        people: &People,
        in_git: &BTreeSet<String>,
    ) -> Result<(), String> {
        let live = cluster.live(&ObjectKey::agent(&self.agent));
        let uid = live.as_ref().and_then(|live| live.uid());
        if self.uid != uid {
            if self.uid.is_some() {
                self.begin_anew();
                self.deletions += 1;
            }
            self.uid = uid;
        }
        let Some(live) = live else { return Ok(()) };
        let state = state(cluster, &self.agent);
        let had_version = |version: &str| had_version(repository, people, live.name(), version);
        self.check_version(&live, &state, in_git, &had_version)?;
        self.check_rollout(&live, &state, repository, people)?;
        self.check_service(cluster, &state)?;
        self.check_pods(cluster, &state)?;
        self.check_routes(cluster, &state)
    }

    /// A candidate whose steps begin with test conversations gets its pod behind a Service that hides
    /// it. The Service selects it only once it has a weight.
    fn check_service(&mut self, cluster: &SimulatedCluster, state: &RolloutState) -> Result<(), String> {
        let Some(service) = cluster.live(&ObjectKey::new(Kind::SERVICE, "prod", &self.agent.name)) else {
            self.is_hidden = false;
            return Ok(());
        };
        let is_hidden = service.at("/spec/selector").is_some_and(|selector| selector.get(TRACK_LABEL).is_some());
        let was_hidden = std::mem::replace(&mut self.is_hidden, is_hidden);
        let candidate = self.deployment(cluster, "-canary");
        let is_tested = state.active.as_ref().is_some_and(|it| {
            it.steps_done().is_some_and(|done| done < 2)
                && it.steps.get(1).is_some_and(|step| step["analysis"]["templateName"] == "smoke")
        });
        let has_ended = state.active.as_ref().is_none_or(|it| matches!(it.phase, Phase::RollingBack { .. }));
        let is_new = candidate.is_some() && !self.candidate.exists;
        if !is_hidden
            && (is_new || was_hidden && candidate.is_some())
            && state.active.as_ref().is_some_and(|it| it.routing.mode() == Some("gateway"))
        {
            return Err("the Service selects a candidate that only the gateway may reach".to_owned());
        }
        if !is_hidden
            && (is_tested && is_new || was_hidden && (is_tested || has_ended) && available(candidate.as_deref()) > 0)
        {
            return Err("the Service selects a candidate that has not passed its test conversations".to_owned());
        }
        Ok(())
    }

    /// A version loses pods only after others have replaced them, or after stable has taken the traffic
    /// in a rollback. The candidate gets no more than its step allows.
    fn check_pods(&mut self, cluster: &SimulatedCluster, state: &RolloutState) -> Result<(), String> {
        let (stable, candidate) = (self.deployment(cluster, ""), self.deployment(cluster, "-canary"));
        let (stable, candidate) = (pod_count(stable.as_deref()), pod_count(candidate.as_deref()));
        let most = |count: fn(&Observation) -> u64| self.recent.iter().map(count).max().unwrap_or(0);
        // A stale read may still have the old number of replicas.
        let total = self.recent.iter().map(|observation| observation.total).min().unwrap_or(0);
        let was_room_limited = self.recent.iter().any(|observation| observation.is_room_limited);
        // Serin no longer asks for pods that a quota refuses.
        let keeps_pods = was_room_limited && self.recent.iter().any(|it| it.stable_pods <= stable.desired);
        if stable.exists && self.stable.exists && stable.desired < self.stable.desired && !keeps_pods {
            let covered = most(|observation| observation.candidate_available);
            if stable.desired + covered < total {
                return Err(format!(
                    "stable went from {} to {} of {total} pods while at most {covered} of the candidate were available",
                    self.stable.desired, stable.desired
                ));
            }
        }
        if candidate.desired < self.candidate.desired {
            let covered = most(|observation| observation.stable_available);
            let before = self.recent.iter().map(|observation| observation.candidate_available).min().unwrap_or(0);
            let recorded = cluster.live(&ObjectKey::agent_rollout(&self.agent));
            let has_waited = recorded.is_some_and(|it| it.at("/status/pods/rollbackWaitsSince").is_some());
            let takes_traffic = |rollout: &ActiveRollout| {
                let shares_pods = matches!(rollout.routing, Routing::ReplicaWeighted | Routing::Unrouted);
                covered * 2 >= total || covered > 0 && (has_waited || !shares_pods) || was_room_limited
            };
            let may_go = match &state.active {
                Some(rollout) => matches!(rollout.phase, Phase::RollingBack { .. }) && takes_traffic(rollout),
                None => was_room_limited,
            };
            // Only pods that were available all the time count.
            if before > candidate.desired && covered + candidate.desired < total && !may_go {
                return Err(format!(
                    "the candidate went from {} to {} pods while at most {covered} of {total} of stable were available",
                    self.candidate.desired, candidate.desired
                ));
            }
        }
        // With a stale read, Serin scales down from the number before somebody else's change.
        let is_scale_down = self.before_scaling.iter().any(|(revision, before)| {
            candidate.desired < *before && cluster.revision() <= revision + MOST_LAG + WRITES_OF_A_PASS
        });
        if candidate.desired > self.candidate.desired
            && !is_scale_down
            && let Some(rollout) = state.active.as_ref().filter(|rollout| rollout.routing == Routing::ReplicaWeighted)
            && let Some(weight) = allowed_weight(rollout)
        {
            let allowed = weight.nearest_pods(u32::try_from(most(|observation| observation.total)).unwrap().max(1));
            if candidate.desired > u64::from(allowed.max(self.is_hidden.into())) {
                return Err(format!("the candidate got {} pods, and its step allows {allowed}", candidate.desired));
            }
        }
        (self.stable, self.candidate) = (stable, candidate);
        Ok(())
    }

    /// Routes send traffic only to versions with available pods, exist before the first pod, and give
    /// the candidate no more than its step allows.
    fn check_routes(&mut self, cluster: &SimulatedCluster, state: &RolloutState) -> Result<(), String> {
        let own = format!("{}-rollout", self.agent.name);
        let is_missing = |service: &String| {
            service.starts_with(&format!("{}-", self.agent.name))
                && cluster.live(&ObjectKey::new(Kind::SERVICE, "prod", service)).is_none()
        };
        if let Some(service) = [&own, "web"].into_iter().flat_map(|route| backends(cluster, route)).find(is_missing) {
            return Err(format!("a route sends requests to the Service {service}, which does not exist"));
        }
        let weight = routed_weight(cluster, &own);
        let before = std::mem::replace(&mut self.weight, weight);
        match weight {
            _ if sends_to_candidate(cluster, &own) && !self.has_had_candidate_pods() => {
                Err("the routes send traffic to the candidate, which has no available pods".to_owned())
            }
            Some(weight) if weight > before.unwrap_or(0) => match state.active.as_ref().and_then(allowed_weight) {
                Some(allowed) if weight > i64::from(allowed.percent()) => {
                    Err(format!("the routes send {weight} % to the candidate, and its step allows {allowed} %"))
                }
                _ => Ok(()),
            },
            None if self.candidate.desired > 0
                && state.active.as_ref().is_some_and(|rollout| rollout.routing.mode() == Some("mesh")) =>
            {
                Err("the candidate has pods without routes".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// The live spec has a version that was in git or has held up before. If edits are rolled out,
    /// its pods become ready, except in the first deployment.
    fn check_version(
        &mut self,
        live: &Object,
        state: &RolloutState,
        in_git: &BTreeSet<String>,
        had_version: &dyn Fn(&str) -> bool,
    ) -> Result<(), String> {
        let now = version(live);
        if !rolls_out_edits(live) {
            return if in_git.contains(&now) {
                Ok(())
            } else {
                Err(format!("the live spec has {now}, which was not in git"))
            };
        }
        let image = live.text("/spec/framework/image").map(str::to_owned);
        let is_new = std::mem::replace(&mut self.image, image.clone()) != image;
        if is_new && has_crashing_image(live) && !state.proven.is_empty() && self.was_complete {
            return Err("an image whose pods never become ready is that of stable".to_owned());
        }
        let is_first = !self.was_complete && !self.proven.contains(&now);
        let is_proven_known = || self.proven.iter().any(|proven| had_version(proven));
        // A proven version that a force push has removed may return to git after the deployment.
        let is_deployed = self.untried.is_some();
        if is_first && !is_deployed && is_proven_known() {
            return Err(format!("a new cluster begins with {now} instead of {:?}", self.proven));
        }
        if is_first || state.proven.is_empty() && !is_proven_known() {
            self.untried = Some(now.clone());
        }
        if !in_git.contains(&now) && !self.proven.contains(&now) && !self.proven_before.contains(&now) {
            return Err(format!("the live spec has {now}, which was not in git"));
        }
        match live.text("/spec/promptPackRef/version") {
            Some(tried) if !is_good(tried) && self.untried != Some(now) => {
                Err(format!("{tried} is the stable version, although its pods never become ready"))
            }
            _ => Ok(()),
        }
    }

    /// A rollout starts at its first step, after stable was complete. A rejected candidate does not
    /// start again until a person changes it.
    fn check_rollout(
        &mut self,
        live: &Object,
        state: &RolloutState,
        repository: &SimulatedRepository,
        people: &People,
    ) -> Result<(), String> {
        let versions = ["/spec/promptPackRef/version", "/spec/rollout/candidate/promptPackRef/version"]
            .map(|pointer| live.text(pointer).map(str::to_owned));
        for seen in self.rollouts.values_mut() {
            // People return to the old version without a revert. If the candidate appears again
            // later, they have added it.
            let [old, promoted] = &seen.versions;
            seen.was_promoting &= !versions.contains(old) || versions[1] == *promoted;
        }
        if let Some(rollout) = &state.active {
            let (title, digest) = (&rollout.candidate.title, rollout.candidate.digest.as_str());
            if !self.rollouts.contains_key(rollout.id.as_str()) {
                let undone =
                    people.undone_promotions.iter().filter(|(_, changes)| **changes == people.candidate_changes);
                // If a force push brings back an edit that is not proven, stable keeps its version.
                // The candidate then has a new rollout against that version.
                let has_returned = |undone: &&SeenRollout| !rolls_out_edits(live) || undone.versions[0] == versions[0];
                if undone
                    .filter_map(|(id, _)| self.rollouts.get(id))
                    .filter(has_returned)
                    .any(|undone| undone.was_promoting && undone.candidate == digest)
                {
                    return Err(format!("the promotion of {title} was undone, and it started again as {}", rollout.id));
                }
                if !matches!(&rollout.phase, Phase::Stepping(progress) if progress.steps_done == 0) {
                    return Err(format!("{title} did not start at its first step"));
                }
                if !self.was_complete {
                    return Err(format!("{title} started before stable was complete"));
                }
                let changes = |commit| people.candidate_changes_at(commit, repository);
                if self.rejected.get(digest).map(changes) == Some(people.candidate_changes) {
                    return Err(format!("{title} was rejected and started again as {}", rollout.id));
                }
            }
            let seen = self
                .rollouts
                .entry(rollout.id.to_string())
                .or_insert(SeenRollout { versions, ..SeenRollout::default() });
            digest.clone_into(&mut seen.candidate);
            seen.has_done_all_steps |= matches!(rollout.phase, Phase::AwaitingPromotion { .. });
            seen.was_promoting |= matches!(rollout.phase, Phase::Promoting);
        }
        if *state == RolloutState::default() {
            // A new cluster has not recorded yet what it knows.
            return Ok(());
        }
        self.reject(state);
        Ok(())
    }

    /// Remembers the rejected candidates of `state`.
    fn reject(&mut self, state: &RolloutState) {
        let of_commit = |entry: &RejectedCandidate| Some((entry.candidate.digest.to_string(), entry.commit.clone()?));
        self.rejected.extend(state.rejected.iter().filter_map(of_commit));
    }
}

/// The weight of the last `setWeight`. `None`: the candidate may get everything.
fn allowed_weight(rollout: &ActiveRollout) -> Option<Weight> {
    let Phase::Stepping(progress) = &rollout.phase else { return None };
    let weight = |step: &serde_json::Value| match Step::read(step)? {
        Step::SetWeight(weight) => Some(weight),
        Step::Pause(_) | Step::Analysis(_) => None,
    };
    rollout.steps.iter().take(progress.steps_done + 1).filter_map(weight).next_back()
}

//! What the last pass over each agent has found: its status, and the history of its last rollouts.
//!
//! It goes to the status branch, and decides when an agent has its next pass. It never decides what
//! happens to a rollout. After a restart, the next pass and the status branch restore it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use parking_lot::Mutex;

use crate::reconcile::memory::cached_status::CachedStatus;
use crate::reconcile::memory::start_of_wait;
use crate::reconcile::sources::LoadedCommit;
use serin_api::names::{CONTENT_ANNOTATION, EDIT_ANNOTATION};
use serin_base::ids::{AgentKey, CommitSha, RolloutId, SourceName, TreePath};
use serin_base::object::{Object, ObjectKey, short_hash};
use serin_base::packed::PackedValue;
use serin_engine::engine::Evaluation;
use serin_engine::facts::Fact;
use serin_engine::plan::MAX_DELAY;
use serin_engine::status::report::RolloutReport;
use serin_manifest::decision::{Decision, Outcome};
use serin_report::history::{RolloutHistory, add_measurements};
use serin_report::status::AgentStatus;
use serin_report::status_branch::{Overview, StatusFile as _, history_path};
use serin_report::view::measurements;
use serin_report::{RolloutOutcome, RolloutStart};

/// How many rollouts of each agent are remembered. Several can end between two commits to the
/// status branch.
const MAX_ROLLOUTS: usize = 4;

/// How many deleted agents are remembered. Without a status branch, nothing else removes them.
const MAX_DELETED: usize = 100;

/// All agents that had a pass since the start.
#[derive(Default)]
pub struct AgentCache(Mutex<Agents>);

#[derive(Default)]
struct Agents {
    live: BTreeMap<AgentKey, Box<CachedAgent>>,
    /// Deleted agents whose histories are not on the status branch yet.
    deleted: Vec<(AgentKey, Box<CachedAgent>)>,
    /// The agents whose AgentRollout had a rollout at the last resync.
    recorded_rollouts: BTreeSet<AgentKey>,
}

#[derive(Default)]
struct CachedAgent {
    /// Whether it has a decision that is not in git yet.
    has_decision: bool,
    /// When the first of its delayed writes was planned.
    deferred_since: Option<Timestamp>,
    source: Option<SourceName>,
    spec: Option<SpecStamp>,
    /// The commit of a decision, until a pass has seen the new spec.
    unseen_decision: Option<CommitSha>,
    report: Option<PackedValue<RolloutReport>>,
    /// Whether that report has a rollout in progress.
    is_rolling_out: bool,
    status: Option<Arc<CachedStatus>>,
    /// See [`AgentCache::confirm_status`].
    is_confirmed: bool,
    /// The last rollouts, oldest first.
    histories: Vec<CachedHistory>,
    /// Whether something is not on the status branch yet.
    is_unpublished: bool,
}

/// Changes with the spec of an agent in git. An edit of content, or a second edit of the pods,
/// changes only an annotation, and so not `metadata.generation`.
#[derive(Clone, PartialEq, Eq)]
struct SpecStamp(i64, Option<String>);

impl SpecStamp {
    fn of(live: &Object) -> Self {
        let versions: String =
            [EDIT_ANNOTATION, CONTENT_ANNOTATION].iter().filter_map(|it| live.annotation(it)).collect();
        Self(live.generation(), (!versions.is_empty()).then(|| short_hash(versions.as_bytes())))
    }
}

struct CachedHistory {
    history: RolloutHistory,
    /// Whether the rollout began before this process did, so that the status branch may have the
    /// first part.
    is_partial: bool,
    /// Whether this process has seen its start.
    is_own: bool,
}

/// How a pass has changed the status of an agent.
pub(crate) struct StatusUpdate {
    /// The report of the previous pass.
    pub(crate) before: Option<RolloutReport>,
    /// The source that the agent does not belong to any more.
    pub(crate) left: Option<SourceName>,
    /// Whether the status branch has to be written.
    pub(crate) is_changed: bool,
    /// See [`AgentStatus::lasting_problem`]. The second value is the message of the agent.
    pub(crate) problem: Option<(String, String)>,
    /// Whether this status shows a failure, and the previous one did not.
    pub(crate) has_new_failure: bool,
    /// See [`AgentStatus::own_pods_matter_at`].
    pub(crate) own_pods_matter_at: Option<Timestamp>,
}

/// The data for a commit on a status branch.
pub(crate) struct StatusData {
    pub(crate) overview: Overview,
    pub(crate) statuses: Vec<Arc<CachedStatus>>,
    pub(crate) histories: Vec<RolloutHistory>,
}

impl AgentCache {
    pub(crate) fn keys(&self) -> Vec<AgentKey> {
        self.0.lock().live.keys().cloned().collect()
    }

    /// Stores the agents whose AgentRollout has an active rollout.
    pub(crate) fn set_recorded_rollouts(&self, agents: &[AgentKey]) {
        self.0.lock().recorded_rollouts = agents.iter().cloned().collect();
    }

    /// Whether a rollout of the agent was in progress in its last pass, or at the last resync if
    /// the agent had no pass yet.
    pub(crate) fn is_rolling_out(&self, agent: &AgentKey) -> bool {
        let agents = self.0.lock();
        match agents.live.get(agent) {
            Some(known) if known.report.is_some() => known.is_rolling_out,
            _ => agents.recorded_rollouts.contains(agent),
        }
    }

    /// The status of its last pass.
    pub(crate) fn status_of(&self, agent: &AgentKey) -> Option<Arc<CachedStatus>> {
        self.0.lock().live.get(agent)?.status.clone()
    }

    /// The source that the agent belongs to.
    pub(crate) fn source_of(&self, agent: &AgentKey) -> Option<SourceName> {
        self.0.lock().live.get(agent)?.source.clone()
    }

    /// Whether the spec is unchanged since the last pass, and the commit that had last changed the
    /// agent at that pass. `None`: the agent had no pass since the start.
    pub(crate) fn last_spec(&self, live: &Object) -> Option<(bool, Option<CommitSha>)> {
        let agents = self.0.lock();
        let known = agents.live.get(&live.agent_key())?;
        let is_same = *known.spec.as_ref()? == SpecStamp::of(live);
        Some((is_same, known.status.as_ref().and_then(|status| status.config_commit.clone())))
    }

    /// The commit of a decision whose new spec no pass has seen yet.
    pub(crate) fn unseen_decision(&self, agent: &AgentKey) -> Option<CommitSha> {
        self.0.lock().live.get(agent)?.unseen_decision.clone()
    }

    /// The history of its last rollout.
    pub fn history(&self, agent: &AgentKey) -> Option<RolloutHistory> {
        self.0.lock().live.get(agent)?.histories.last().map(|known| known.history.clone())
    }

    /// The histories of its last rollouts, oldest first.
    pub(crate) fn histories(&self, agent: &AgentKey) -> Vec<RolloutHistory> {
        let agents = self.0.lock();
        agents.live.get(agent).iter().flat_map(|known| &known.histories).map(|known| known.history.clone()).collect()
    }

    /// The commit that has started a rollout, if it is known.
    pub(crate) fn commit_of(&self, agent: &AgentKey, rollout: &RolloutId) -> Option<CommitSha> {
        let agents = self.0.lock();
        let known = agents.live.get(agent)?.histories.iter().find(|known| known.history.rollout == *rollout)?;
        // If this process has not seen the start, the caller has to search the status branch, which
        // also has the other rollouts of the commit.
        known.history.config_commit.clone().filter(|_| known.is_own)
    }

    /// The agents that need a pass after a new commit, even if their manifests are unchanged: their
    /// status may show a problem in git that is solved now, or a new one.
    pub(crate) fn waiting_for(&self, source: &SourceName, loaded: &LoadedCommit) -> Vec<AgentKey> {
        let (invalid, has_unreadable_file) = (&loaded.desired.invalid, !loaded.desired.allows_pruning());
        let is_waiting = |agent: &AgentKey, known: &CachedAgent| {
            // A revert that was pushed during a restart must not wait for the sync of all objects.
            let may_be_reverted = !known.is_confirmed && known.is_rolling_out;
            known.status.as_ref().is_some_and(|status| status.shows_sync_problem)
                || (known.has_decision || may_be_reverted) && loaded.contains(&ObjectKey::agent(agent))
                || !invalid.is_empty() && invalid.contains(&ObjectKey::agent(agent))
                || has_unreadable_file
                    && known.source.as_ref() == Some(source)
                    && !loaded.contains(&ObjectKey::agent(agent))
        };
        let agents = self.0.lock();
        agents.live.iter().filter(|(agent, known)| is_waiting(agent, known)).map(|(agent, _)| agent.clone()).collect()
    }

    /// Until when the deferrable writes of an agent wait. `None`: they are due. `has_deferrable`:
    /// the current plan has such writes.
    pub(crate) fn deferred_until(&self, agent: &AgentKey, has_deferrable: bool, now: Timestamp) -> Option<Timestamp> {
        let mut agents = self.0.lock();
        let known = agents.live.entry(agent.clone()).or_default();
        if !has_deferrable {
            known.deferred_since = None;
            return None;
        }
        let since = start_of_wait(&mut known.deferred_since, now);
        let due = since.saturating_add(MAX_DELAY).unwrap_or(now);
        if due > now {
            return Some(due);
        }
        known.deferred_since = None;
        None
    }

    /// Stores the result of a pass.
    pub(crate) fn update(
        &self,
        agent: &AgentKey,
        source: Option<&SourceName>,
        config_commit: Option<&CommitSha>,
        live: &Object,
        evaluation: &Evaluation,
    ) -> StatusUpdate {
        let mut agents = self.0.lock();
        let known = agents.live.entry(agent.clone()).or_default();
        let source_before = std::mem::replace(&mut known.source, source.cloned());
        let has_moved = source_before.as_ref() != source;
        known.has_decision = evaluation.decision.is_some();
        let mut status = AgentStatus::new(live, &evaluation.report);
        known.add_decision_commit(&mut status);
        let is_same_spec = known.spec.replace(SpecStamp::of(live)) == known.spec;
        if !is_same_spec {
            known.unseen_decision = None;
        }
        let commit_before = known.status.as_ref().filter(|_| is_same_spec).and_then(|it| it.config_commit.clone());
        status.config_commit = config_commit.cloned().or(commit_before);
        let problem = status.lasting_problem().map(|reason| (reason.to_owned(), status.message.clone()));
        let own_pods_matter_at = status.own_pods_matter_at();
        let status_before = known.status.replace(CachedStatus::new(&status));
        let is_changed = has_moved || known.status != status_before;
        let has_failure = |status: &Option<Arc<CachedStatus>>| status.as_ref().is_some_and(|it| it.shows_failure);
        let has_new_failure = has_failure(&known.status) && !has_failure(&status_before);
        known.is_unpublished |= is_changed;
        for cached in &mut known.histories {
            known.is_unpublished |= cached.history.update_name(&evaluation.report.state);
        }
        let before = known.report();
        known.report = Some(PackedValue::new(&evaluation.report));
        known.is_rolling_out = evaluation.report.state.active.is_some();
        if before.is_none() {
            known.recover_measurements(agent, &evaluation.report);
        }
        StatusUpdate {
            before,
            left: source_before.filter(|_| has_moved),
            is_changed,
            problem,
            has_new_failure,
            own_pods_matter_at,
        }
    }

    /// Notes that a pass knew what a restart loses: the manifests, and what the API server and the
    /// git server refuse. The status of an earlier pass can lack a problem.
    pub(crate) fn confirm_status(&self, agent: &AgentKey) {
        if let Some(known) = self.0.lock().live.get_mut(agent) {
            known.is_confirmed = true;
        }
    }

    /// Whether the statuses of all known agents of these sources are confirmed.
    pub(crate) fn are_statuses_confirmed(&self, sources: &BTreeSet<SourceName>) -> bool {
        self.0.lock().live.values().all(|known| known.is_confirmed || !known.is_of(sources))
    }

    /// Replaces the status of an agent whose passes fail, unless it has this message already.
    pub(crate) fn set_failing(&self, source: Option<&SourceName>, mut status: AgentStatus) {
        let mut agents = self.0.lock();
        let known = agents.live.entry(status.agent.clone()).or_default();
        if known.status().is_some_and(|before| before.message == status.message) {
            return;
        }
        known.add_decision_commit(&mut status);
        status.config_commit = known.status.as_ref().and_then(|before| before.config_commit.clone());
        known.source = known.source.take().or_else(|| source.cloned());
        known.status = Some(CachedStatus::new(&status));
        known.is_unpublished = true;
    }

    /// The report of the last pass that the engine has evaluated.
    pub fn report(&self, agent: &AgentKey) -> Option<RolloutReport> {
        self.0.lock().live.get(agent)?.report()
    }

    /// Adds a fact to the history of its rollout.
    pub(crate) fn add_fact(
        &self,
        agent: &AgentKey,
        fact: &Fact,
        config_commit: Option<&CommitSha>,
        report: &RolloutReport,
        now: Timestamp,
    ) {
        let mut agents = self.0.lock();
        let known = agents.live.entry(agent.clone()).or_default();
        let rollout = fact.rollout();
        // Round to milliseconds, as the recorded state does. Otherwise a step could begin before
        // the previous one ends.
        let now = Timestamp::from_millisecond(now.as_millisecond()).unwrap_or(now);
        if let Fact::Started { title, replaces, .. } = fact {
            if let Some(replaced) = replaces {
                // After a restart of Serin, only the status branch has its history.
                known.history_of(agent, replaced, title, now);
            }
            known.end_rollouts(RolloutOutcome::Restarted, now);
            let history = RolloutHistory::new(agent, rollout, title, config_commit, now);
            known.add_history(CachedHistory { history, is_partial: false, is_own: true });
        }
        let title = match fact {
            Fact::Started { title, .. } | Fact::Promoted { title, .. } | Fact::RolledBack { title, .. } => title,
            Fact::StepCompleted { .. }
            | Fact::Measured { .. }
            | Fact::AnalysisFailed { .. }
            | Fact::PromotionStarted { .. } => {
                report.state.active.as_ref().map(|active| active.candidate.title.as_str()).unwrap_or_default()
            }
        };
        known.history_of(agent, rollout, title, now).add_fact(fact, config_commit, report, now);
        known.is_unpublished = true;
    }

    /// Adds the versions and the steps to the history of a rollout that has just started.
    pub(crate) fn set_start(&self, agent: &AgentKey, rollout: &RolloutId, start: Option<RolloutStart>) {
        let mut agents = self.0.lock();
        let mut histories = agents.live.get_mut(agent).into_iter().flat_map(|known| &mut known.histories);
        if let Some(known) = histories.find(|known| known.history.rollout == *rollout) {
            known.history.start = start;
        }
    }

    /// Remembers the commit of a decision.
    pub(crate) fn add_commit(&self, decision: &Decision, commit: &CommitSha, now: Timestamp) {
        let mut agents = self.0.lock();
        let known = agents.live.entry(decision.agent.clone()).or_default();
        // The removal of a patch can leave the spec as it is.
        known.unseen_decision = (decision.outcome != Outcome::FollowsBase).then(|| commit.clone());
        let Some(rollout) = &decision.rollout else { return };
        known.history_of(&decision.agent, rollout, &decision.title, now).add_commit(commit);
        known.is_unpublished = true;
    }

    /// Removes a deleted agent, and ends its rollout. Returns whether it was known.
    pub(crate) fn remove(&self, agent: &AgentKey, now: Timestamp) -> bool {
        let mut agents = self.0.lock();
        let Some(mut known) = agents.live.remove(agent) else { return false };
        if let Some(active) = known.report().and_then(|report| report.state.active) {
            known.history_of(agent, &active.id, &active.candidate.title, now);
        }
        known.end_rollouts(RolloutOutcome::AgentDeleted, now);
        known.status = None;
        if known.is_unpublished && !known.histories.is_empty() {
            agents.deleted.push((agent.clone(), known));
            let surplus = agents.deleted.len().saturating_sub(MAX_DELETED);
            agents.deleted.drain(..surplus);
        }
        true
    }

    /// Ends the rollout in a status that `writer` has `published`, if its agent was deleted while
    /// Serin was not running. Call this only after all agents had a pass.
    pub(crate) fn end_deleted(&self, writer: &SourceName, published: AgentStatus, now: Timestamp) {
        let AgentStatus { agent, rollout: Some(rollout), created_at, .. } = published else { return };
        let Agents { live, deleted, .. } = &mut *self.0.lock();
        // An agent that was created again does not continue the rollout.
        let status = live.get(&agent).and_then(|known| known.status());
        let is_live = status.as_ref().is_some_and(|status| status.created_at == created_at);
        if !is_live && deleted.iter().all(|(other, _)| *other != agent) {
            let mut known = CachedAgent { source: Some(writer.clone()), ..CachedAgent::default() };
            known.history_of(&agent, &rollout.id, &rollout.candidate_version, now);
            // The build c76c927 wrote no `createdAt`, and its rollouts start again.
            let is_upgraded = status.is_some() && created_at.is_none();
            let outcome = if is_upgraded { RolloutOutcome::Restarted } else { RolloutOutcome::AgentDeleted };
            known.end_rollouts(outcome, now);
            deleted.push((agent, Box::new(known)));
        }
    }

    /// Removes and returns all agents.
    pub(crate) fn clear(&self) -> Vec<AgentKey> {
        std::mem::take(&mut *self.0.lock()).live.into_keys().collect()
    }

    /// Filters for agents that had no complete pass since the start.
    pub(crate) fn without_status(&self, agents: impl Iterator<Item = AgentKey>) -> Vec<AgentKey> {
        let known = self.0.lock();
        agents.filter(|agent| known.live.get(agent).is_none_or(|known| known.status.is_none())).collect()
    }

    /// The files with the histories of the last rollouts.
    pub(crate) fn history_paths(&self, sources: &BTreeSet<SourceName>) -> BTreeSet<TreePath> {
        self.paths_of_histories(sources, |_| true)
    }

    /// The files with histories that still have to be completed from the status branch.
    pub(crate) fn partial_history_paths(&self, sources: &BTreeSet<SourceName>) -> BTreeSet<TreePath> {
        self.paths_of_histories(sources, |known| known.is_partial)
    }

    fn paths_of_histories(
        &self,
        sources: &BTreeSet<SourceName>,
        is_wanted: impl Fn(&CachedHistory) -> bool,
    ) -> BTreeSet<TreePath> {
        let mut agents = self.0.lock();
        let histories = agents.of(sources).flat_map(|(_, known)| &known.histories);
        histories.filter(|known| is_wanted(known)).map(CachedHistory::path).collect()
    }

    /// Completes histories from the files of a status branch. `searched` are the paths of all
    /// histories that were looked for.
    pub(crate) fn restore_histories(
        &self,
        sources: &BTreeSet<SourceName>,
        files: &BTreeMap<TreePath, Vec<u8>>,
        searched: &BTreeSet<TreePath>,
    ) {
        let mut agents = self.0.lock();
        for (_, known) in agents.of(sources) {
            known.restore_histories(files, searched);
        }
    }

    /// See [`CachedAgent::restore_status`].
    pub(crate) fn restore_status(&self, sources: &BTreeSet<SourceName>, published: &AgentStatus) {
        if let Some(known) = self.0.lock().live.get_mut(&published.agent).filter(|known| known.is_of(sources)) {
            known.restore_status(published);
        }
    }

    /// The statuses and histories of all agents of these sources. Marks them as published.
    pub(crate) fn take_all(&self, sources: &BTreeSet<SourceName>) -> StatusData {
        self.take(sources, |_| true)
    }

    /// The statuses and histories that are not published yet. Marks them as published. Call this
    /// only after the last commit has succeeded.
    pub(crate) fn take_changed(&self, sources: &BTreeSet<SourceName>) -> StatusData {
        self.0.lock().deleted.retain(|(_, known)| known.is_unpublished || !known.is_of(sources));
        self.take(sources, |known| known.is_unpublished)
    }

    fn take(&self, sources: &BTreeSet<SourceName>, is_wanted: impl Fn(&CachedAgent) -> bool) -> StatusData {
        let mut agents = self.0.lock();
        let (mut statuses, mut histories) = (Vec::new(), Vec::new());
        for (_, known) in agents.of(sources).filter(|(_, known)| is_wanted(known)) {
            statuses.extend(known.status.clone());
            // Skip partial histories, which would overwrite the longer ones on the branch.
            let complete = known.histories.iter().filter(|known| !known.is_partial);
            histories.extend(complete.map(|known| known.history.clone()));
            known.is_unpublished = known.histories.iter().any(|known| known.is_partial);
        }
        let all = Vec::from_iter(agents.of(sources).filter_map(|(_, known)| known.status.clone()));
        drop(agents);
        let overview = Overview::of_sorted(all, |status| status.rank, |status| status.unpack());
        StatusData { overview, statuses, histories }
    }
}

impl Agents {
    /// The agents of these sources, and the deleted ones.
    fn of<'a>(
        &'a mut self,
        sources: &'a BTreeSet<SourceName>,
    ) -> impl Iterator<Item = (&'a AgentKey, &'a mut CachedAgent)> {
        let live = self.live.iter_mut().map(|(agent, known)| (agent, known.as_mut()));
        let deleted = self.deleted.iter_mut().map(|(agent, known)| (&*agent, known.as_mut()));
        live.chain(deleted).filter(|(_, known)| known.is_of(sources))
    }
}

impl CachedHistory {
    fn path(&self) -> TreePath {
        history_path(&self.history.agent, &self.history.rollout)
    }
}

impl CachedAgent {
    fn is_of(&self, sources: &BTreeSet<SourceName>) -> bool {
        self.source.as_ref().is_some_and(|source| sources.contains(source))
    }

    fn status(&self) -> Option<AgentStatus> {
        self.status.as_deref().map(CachedStatus::unpack)
    }

    fn report(&self) -> Option<RolloutReport> {
        self.report.as_ref().map(PackedValue::unpack)
    }

    /// The history of a rollout. If it began before this process did, the history is partial.
    fn history_of(
        &mut self,
        agent: &AgentKey,
        rollout: &RolloutId,
        candidate: &str,
        now: Timestamp,
    ) -> &mut RolloutHistory {
        let index = self.histories.iter().position(|known| known.history.rollout == *rollout);
        let index = index.unwrap_or_else(|| {
            let history = RolloutHistory::new(agent, rollout, candidate, None, now);
            self.add_history(CachedHistory { history, is_partial: true, is_own: false })
        });
        &mut self.histories[index].history
    }

    /// A restart loses the measurements that the status branch has not got yet, but the state still
    /// has those of the current step.
    fn recover_measurements(&mut self, agent: &AgentKey, report: &RolloutReport) {
        let recorded = measurements(&report.state);
        if let Some(active) = &report.state.active
            && !recorded.is_empty()
        {
            let history = self.history_of(agent, &active.id, &active.candidate.title, active.started_at);
            add_measurements(&mut history.metrics, &recorded);
        }
    }

    /// Returns the index of the history.
    fn add_history(&mut self, history: CachedHistory) -> usize {
        self.histories.push(history);
        let surplus = self.histories.len().saturating_sub(MAX_ROLLOUTS);
        self.histories.drain(..surplus);
        self.histories.len() - 1
    }

    /// Ends the rollout in progress without a promotion or a rollback.
    fn end_rollouts(&mut self, outcome: RolloutOutcome, now: Timestamp) {
        for CachedHistory { history, .. } in self.histories.iter_mut().filter(|known| known.history.outcome.is_none()) {
            history.end(outcome, now);
            self.is_unpublished = true;
        }
    }

    /// Adds the commit of the last decision to a new status.
    fn add_decision_commit(&self, status: &mut AgentStatus) {
        let Some(last) = &mut status.last_outcome else { return };
        let history = self.histories.iter().find(|known| known.history.rollout == last.rollout);
        if let Some(commit) = history.and_then(|known| known.history.commit_of(last.outcome)) {
            last.decision_commit = Some(commit.clone());
        }
        if let Some(before) = self.status().and_then(|before| before.last_outcome) {
            last.keep_commit(&before);
        }
    }

    fn restore_histories(&mut self, files: &BTreeMap<TreePath, Vec<u8>>, searched: &BTreeSet<TreePath>) {
        for known in self.histories.iter_mut().filter(|known| known.is_partial && searched.contains(&known.path())) {
            let before = files.get(&known.path()).and_then(|file| RolloutHistory::read(file).ok());
            if let Some(before) = before {
                known.history.continue_from(before);
            }
            (known.is_partial, self.is_unpublished) = (false, true);
        }
    }

    /// Restores two commits from the published status: the one of the last decision, and the one
    /// that has last changed the agent.
    fn restore_status(&mut self, published: &AgentStatus) {
        let Some(mut status) = self.status() else { return };
        if let (Some(last), Some(before)) = (&mut status.last_outcome, &published.last_outcome) {
            last.keep_commit(before);
        }
        // If the agent has changed since the restart, its commit is newer.
        if status == (AgentStatus { config_commit: status.config_commit.clone(), ..published.clone() }) {
            status.config_commit.clone_from(&published.config_commit);
        }
        self.status = Some(CachedStatus::new(&status));
    }
}

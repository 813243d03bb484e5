//! The part of a pass that follows a Deployment of another tool. The module `follow` decides.
//!
//! It gives the manifest the live version, and finds the commit that has made that version. It
//! writes nothing: the pass applies the manifest, and the engine stores the record with its state.
//!
//! | File | Contents |
//! |---|---|
//! | `live` | reads the Deployment, its ConfigMaps and the objects of the tool |
//! | `app` | reads the app's other workloads, and the pods that the tool runs |
//! | `history` | reads the commits to `revertPaths` |
//! | `cause` | reads what else the app is rendered from, to find the commits behind a version |
//! | `membership` | finds the siblings that are part of the release |
//! | `tool` | resolves the revisions of Flux and Argo CD to those commits |
//! | `synced` | finds the last commit that Flux or Argo CD has deployed, whatever it changes |
//! | `chart_label` | finds the commit that plain Helm has deployed, by the label `helm.sh/chart` |
//! | `independent` | finds the ConfigMaps that do not wait for a failed release |
//! | `delivery` | reads the new commits, and the hooks that wait for the verdict |
//! | `tests_in_git` | finds a commit that has also changed the tests |
//! | `memory` | keeps what the next pass need not read again, and times the settling |
//! | `orphan` | deletes the Deployments without an agent. This is the only write |

pub(crate) mod app;
pub(crate) mod cause;
mod chart_label;
mod delivery;
pub mod history;
mod independent;
pub mod live;
mod membership;
pub(super) mod memory;
pub(super) mod orphan;
pub mod synced;
mod tests_in_git;
mod tool;

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use super::sources::{LoadedCommit, Source};
use super::{Controller, NextTasks, PassError, Task, all_of};
use crate::reconcile::memory::reference_index::Referent;
use cause::CauseSearch;
use delivery::DeliveryReader;
use history::RevertPaths;
use memory::SETTLING_TIME;
use serin_api::duration::after;
use serin_api::version::Version;
use serin_api::workload::{ReleaseStamp, STATEFUL_SET, deployment_keys, followed_deployment, revert_paths};
use serin_base::ids::CommitSha;
use serin_base::object::{Object, ObjectKey};
use serin_cluster::ClusterError;
use serin_engine::Deployment;
use serin_engine::follow::assess::{
    DeployState, FollowInput, HistoryFinding, HistorySearch, JoinedAgent, SearchBase, assess,
};
use serin_engine::follow::delivery::DeliveryInput;
use serin_engine::follow::identity;
use serin_engine::follow::tool_report::ToolReport;
use serin_engine::input::deployed::DeployUpdate;
use serin_engine::state::recorded::RolloutState;
use serin_engine::writes::adoption::is_earlier_stable;
use serin_git::RepositoryError;
use serin_manifest::workload::followed::running_version;
use serin_revert::blame::{AppInputs, FailedApp, GuiltyCommits, LiveChange};
use tests_in_git::TestsInGit;
use tool::ToolReader;

/// How often Serin asks Flux or Argo CD whether it has applied the last commit to `revertPaths`.
const TOOL_POLL: SignedDuration = SignedDuration::from_secs(10);

/// The first poll during a partial release. Most end within seconds.
const FIRST_POLL: SignedDuration = SignedDuration::from_secs(1);

/// The result of [`Controller::follow`].
pub(super) struct Followed {
    /// The manifest in git, with the live version if it follows a Deployment.
    pub(super) manifest: Arc<Object>,
    /// Why the Deployment cannot be followed. The manifest is then not applied.
    pub(super) refusal: Option<String>,
    pub(super) update: DeployUpdate,
    pub(super) next: NextTasks,
}

struct FoundCause {
    finding: HistoryFinding,
    /// Names the parameter overrides in which the version differs from stable.
    overrides: Option<String>,
}

impl Controller {
    /// Joins the `manifest` of an agent with the Deployment that it follows, if it has one.
    pub(super) async fn follow(
        &self,
        source: &Source,
        loaded: &LoadedCommit,
        manifest: Arc<Object>,
        live: Option<&Object>,
        state: &RolloutState,
    ) -> Result<Followed, PassError> {
        let Some(key) = followed_deployment(&manifest) else {
            return Ok(Followed { manifest, refusal: None, update: DeployUpdate::Nothing, next: NextTasks::default() });
        };
        let agent = manifest.agent_key();
        let memory = &self.agents.followed;
        let paths = RevertPaths::new(source, loaded, revert_paths(&manifest));

        // 1. Read the cluster and git. From here on, a change of a ConfigMap wakes the agent.
        let deployment = match live::foreign(&*self.cluster, &key).await {
            Err(ClusterError::Forbidden { .. }) if key.kind == STATEFUL_SET => {
                let refusal = Some(format!("cannot read {key}; set Serin's Helm value `rbac.statefulSets: true`"));
                return Ok(Followed { manifest, refusal, update: DeployUpdate::Nothing, next: NextTasks::default() });
            }
            found => found?,
        };
        let config_maps = deployment.as_deref().map(live::config_maps_of).unwrap_or_default();
        self.reference_index.add(&agent, config_maps.into_iter().map(Referent::Object));
        let joined =
            live::joined(&*self.cluster, &manifest, live, deployment.as_deref(), &source.options.rules).await?;
        let joined = match &deployment {
            Some(deployment) => joined.map(|joined| identity::identified(joined, deployment, live, state)),
            None => joined,
        };
        let mut seen = FollowInput {
            manifest: &manifest,
            live,
            state,
            before: state.followed.as_deref().cloned().unwrap_or_default(),
            joined: joined.map(JoinedAgent::new),
            tip: &loaded.commit,
            off_branch: Vec::new(),
            pushed: memory.last_change(&agent, &paths).await?,
            tool: ToolReport::default(),
            settles_at: None,
            is_retried: false,
            tests: None,
            delivery: DeliveryInput::default(),
            now: self.clock.now(),
        };
        let tests = TestsInGit { repository: &*source.repository, loaded, agent: &manifest };
        if let Some(changed) = &seen.before.tests
            && tests.still_has(changed).await?
        {
            seen.tests = Some(changed.clone());
        }
        let release = self.read_tool(&mut seen, source, &paths, deployment.as_deref()).await?;
        for commit in seen.doubted_commits() {
            if paths.is_in(Some(seen.tip), &commit).await == Ok(false) {
                seen.off_branch.push(commit);
            }
        }
        seen.settles_at = self.settles_at(&seen, source, loaded).await?;
        if let Some(rejected) = seen.rejection()
            && let Some(rejected_at) = &rejected.commit
        {
            seen.is_retried = paths.has_retry(&agent, rejected_at).await?;
        }
        let finding = match self.search_history(&mut seen, &key, &paths, release.as_deref()).await {
            // This must not hold the rollout. A revert reports it.
            Err(PassError::Repository(RepositoryError::TooLarge { .. })) => HistoryFinding::NotFound,
            finding => finding?,
        };
        if let HistoryFinding::Cause { commits, .. } = &finding
            && let Some(changed) = tests.changed_by(commits, &paths).await?
        {
            seen.tests = Some(changed);
        }

        // 2. Decide.
        let deploy_state = assess(&seen, finding);
        Ok(self.go_on_with(deploy_state, &seen, source))
    }

    /// Adds what the tool of a `deployment` reports. Returns its release, if the pass needs that.
    async fn read_tool(
        &self,
        seen: &mut FollowInput<'_>,
        source: &Source,
        paths: &RevertPaths<'_>,
        deployment: Option<&Object>,
    ) -> Result<Option<Arc<Object>>, PassError> {
        let cluster = &*self.cluster;
        let namespaces = &source.options.rules.tool_namespaces;
        seen.delivery.stamp = deployment.map(|live| ReleaseStamp::of(&live.spec()["template"])).unwrap_or_default();
        let mut release = None;
        if seen.needs_tool_report()
            && let Some(deployment) = deployment
        {
            release = live::applier_of(cluster, deployment, namespaces).await;
            let tool = ToolReader { cluster, paths, seen, namespaces };
            seen.tool = tool.report(deployment, release.as_deref()).await?;
        }
        let branch = source.options.branch.as_ref();
        DeliveryReader { cluster, paths, branch, deployment, release: release.as_deref() }.read(seen).await?;
        Ok(release)
    }

    /// See [`FollowInput::settles_at`]. An urgent change waits only for the fetch of its commit.
    async fn settles_at(
        &self,
        seen: &FollowInput<'_>,
        source: &Source,
        loaded: &LoadedCommit,
    ) -> Result<Option<Timestamp>, PassError> {
        let agent = seen.manifest.agent_key();
        let now = self.clock.now();
        let Some(since) = self.agents.followed.first_seen(&agent, seen.unrecorded_change(), now) else {
            return Ok(None);
        };
        let is_fetched = source.remote.has_answered_since(since)
            && source.loaded().is_some_and(|newest| newest.commit == loaded.commit);
        let is_fetching = !is_fetched && source.remote.fetch_failure().is_none();
        // A label confirms a commit only while it is new, so a slow fetch must not miss it.
        let end = after(if is_fetching && seen.has_new_chart_label() { now } else { since }, SETTLING_TIME);
        if now >= end {
            return Ok(None);
        }
        if !seen.is_urgent(&all_of(&*self.cluster, &deployment_keys(seen.manifest).into()).await?) {
            return Ok(Some(end));
        }
        if !is_fetching {
            return Ok(None);
        }
        source.remote.wait_for_fetch(&agent);
        Ok(Some(end))
    }

    /// What the rest of the pass gets in each state, and which tasks come after it.
    fn go_on_with(&self, deploy_state: DeployState, seen: &FollowInput<'_>, source: &Source) -> Followed {
        let again = Task::Agent(seen.manifest.agent_key());
        let mut next = NextTasks::default();
        // No watch shows the objects of Flux and Argo CD. A read that has worked before is retried.
        let has_failed = seen.tool.unconfirmed.is_some() && seen.before.changes.applied.is_some();
        let is_held = seen.delivery.partial.is_some() || seen.before.delivery.correction.is_some();
        if seen.tool.activity.is_some() || is_held || has_failed && !seen.tool.is_annotation {
            let waited = seen.delivery.partial.as_ref().map(|partial| seen.now.duration_since(partial.since));
            next.later
                .push(self.later(again.clone(), waited.map_or(TOOL_POLL, |time| time.clamp(FIRST_POLL, TOOL_POLL))));
        }
        match deploy_state {
            DeployState::Settling { manifest, until } => {
                next.later.push((again, until));
                if seen.is_new() || seen.has_new_chart_label() {
                    // The tool may have fetched a commit before Serin.
                    next.now.push(Task::Fetch(source.options.name.clone()));
                }
                let update = if seen.is_new() {
                    DeployUpdate::Settling { is_unproven: seen.is_unproven() }
                } else {
                    DeployUpdate::Nothing
                };
                Followed { manifest, refusal: None, update, next }
            }
            DeployState::Refused { why, record } => {
                let update = DeployUpdate::Record { record: Box::new(record), is_retried: false };
                // The pass retries each manifest that it has not applied.
                Followed { manifest: Arc::clone(seen.manifest), refusal: Some(why), update, next: NextTasks::default() }
            }
            DeployState::OnTrial { manifest, record, is_retried } => {
                let update = DeployUpdate::Record { record: Box::new(record), is_retried };
                Followed { manifest, refusal: None, update, next }
            }
            DeployState::Stable { manifest, record } | DeployState::Reverted { manifest, record } => {
                let update = DeployUpdate::Record { record: Box::new(record), is_retried: false };
                Followed { manifest, refusal: None, update, next }
            }
        }
    }

    async fn search_history(
        &self,
        seen: &mut FollowInput<'_>,
        workload: &ObjectKey,
        paths: &RevertPaths<'_>,
        release: Option<&Object>,
    ) -> Result<HistoryFinding, PassError> {
        Ok(match seen.history_search() {
            HistorySearch::Nothing => HistoryFinding::NotSearched,
            HistorySearch::Revert => match paths.history(&seen.before).await?.first_revert() {
                Some(commit) => HistoryFinding::Revert(commit.clone()),
                None => HistoryFinding::NotFound,
            },
            HistorySearch::Cause { bases, live } => {
                let found = self.search_cause(workload, &bases, live, paths, release).await?;
                seen.delivery.overrides = found.overrides;
                found.finding
            }
        })
    }

    /// A revert can go back to any of the `bases`, so each of them is searched.
    async fn search_cause(
        &self,
        workload: &ObjectKey,
        bases: &[SearchBase],
        live: &Version,
        paths: &RevertPaths<'_>,
        release: Option<&Object>,
    ) -> Result<FoundCause, PassError> {
        let mut overrides = None;
        let mut cause = None;
        let mut suspects = None;
        let mut undone = Vec::new();
        let mut undoes = None;
        for SearchBase { version, record } in bases {
            let app = FailedApp::new(workload, version, live, self.live_change(version, live).await?);
            let history = paths.history(record).await?;
            overrides = release.and_then(|release| history.overrides_behind(app.change(), release));
            match own_commits(&CauseSearch { paths, record, history: &history, app: &app, release }).await? {
                // Only its own values can link a commit to such a version.
                Ok(GuiltyCommits { is_inferred: true, .. }) | Err(_) if overrides.is_some() => {}
                Ok(guilty) => {
                    // A fix after the revert can repeat a part of the version, but not all of it.
                    if history.is_undone(&guilty) || record.is_reverted() && history.has_changed(&guilty) {
                        undone.extend_from_slice(&guilty.commits);
                    }
                    undoes = history.taken_back_by(&guilty).cloned();
                    cause.get_or_insert(guilty.commits);
                }
                Err(found) => {
                    suspects.get_or_insert(found);
                }
            }
            let appeared_at = record.version.as_ref().and_then(|version| version.appeared_at.as_ref());
            undone.extend(appeared_at.and_then(|appeared| history.undone_part(app.change(), appeared)));
        }
        let finding = if undone.is_empty() {
            let uncertain = HistoryFinding::Uncertain(suspects.unwrap_or_default());
            cause.map_or(uncertain, |commits| HistoryFinding::Cause { commits, undoes })
        } else {
            HistoryFinding::UndoneCause { commits: cause.unwrap_or_else(|| undone[..1].to_vec()), undone }
        };
        Ok(FoundCause { finding, overrides })
    }

    /// What differs between two versions. A version has only digests of its ConfigMaps, so their
    /// texts are read from the copies, or from the original until a copy exists.
    pub(super) async fn live_change(&self, before: &Version, after: &Version) -> Result<LiveChange, PassError> {
        // No commit has removed the digest that Serin has added to a tag.
        let before = &before.with_tags_of(&after.pod_template());
        let versions = [before, after];
        let items = versions.iter().filter_map(|version| version.content()).flat_map(|content| &content.items);
        let keys = items.flat_map(|item| [item.copy_key(), item.key()]).collect();
        Ok(LiveChange::between(before, after, &all_of(&*self.cluster, &keys).await?))
    }

    /// Gives an agent without a state the version that its stable Deployment still runs. Git has no
    /// template, and the status branch only a digest of it.
    pub(super) async fn recover_stable(&self, manifest: &Object, state: &mut RolloutState) -> Result<(), PassError> {
        let was_proven = state.last_proven().is_some();
        state.change_proven(|_| None);
        let [key, _] = deployment_keys(manifest);
        if let Some(stable) = self.get(&key).await?
            && is_earlier_stable(manifest, &stable)
            && (was_proven || Deployment::read(&stable).available > 0)
        {
            let copies = all_of(&*self.cluster, &live::config_maps_of(&stable)).await?;
            state.prove(&running_version(&stable, &copies), manifest.namespace());
        }
        Ok(())
    }
}

/// The commits to `revertPaths` that a version has come with, or else the suspects among them.
async fn own_commits(search: &CauseSearch<'_>) -> Result<Result<GuiltyCommits, Vec<CommitSha>>, PassError> {
    // Most releases show in the pods. What else has come with them matters only for a revert.
    if let Ok(guilty) = search.history.blame(search.app.change(), &AppInputs::all())
        && !guilty.is_inferred
        && guilty.commits.len() == 1
    {
        return Ok(Ok(guilty));
    }
    let is_own = |commit: &CommitSha| search.history.commits.iter().any(|own| own.commit == *commit);
    Ok(match search.run().await? {
        Ok(cause) => Ok(cause.guilty),
        Err(suspects) => Err(suspects.commits.into_iter().filter(is_own).collect()),
    })
}

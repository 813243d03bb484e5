//! The part of a pass that follows a Deployment of another tool.
//!
//! It gives the manifest the live version, and records which commit has made that version.

pub(crate) mod history;
pub(crate) mod live;
pub(super) mod memory;

use std::sync::Arc;

use jiff::SignedDuration;

use super::sources::{LoadedCommit, Source};
use super::{Controller, NextTasks, PassError, Task, all_of};
use crate::api::deploy_tool::{ToolRevisions, commit_in};
use crate::api::names::REVISION_ANNOTATION;
use crate::api::version::Version;
use crate::api::workload::{deployment_keys, followed_deployment, revert_paths};
use crate::git::RepositoryError;
use crate::ids::CommitSha;
use crate::manifest::workload::followed::{rejoin, running_version, used_by_pods};
use crate::object::{Kind, Object};
use crate::reconcile::memory::reference_index::Referent;
use crate::render::blame::LiveChange;
use crate::rollout::Deployment;
use crate::rollout::state::followed::DeployRecord;
use crate::rollout::state::recorded::RolloutState;
use crate::rollout::writes::adoption::is_earlier_stable;
use history::RevertPaths;

/// How often Serin asks Flux or Argo CD whether it has applied the last commit to `revertPaths`.
const TOOL_POLL: SignedDuration = SignedDuration::from_secs(10);

/// The result of [`Controller::follow`].
#[derive(Default)]
pub(super) struct Followed {
    /// The manifest in git, with the live version if it follows a Deployment.
    pub(super) manifest: Option<Arc<Object>>,
    /// Why the Deployment cannot be followed.
    pub(super) refusal: Option<String>,
    pub(super) record: Option<DeployRecord>,
    pub(super) is_retried: bool,
    pub(super) next: NextTasks,
}

impl Controller {
    /// Joins the `manifest` of an agent with the Deployment that it follows, if it has one.
    pub(super) async fn follow(
        &self,
        (source, loaded): (&Source, &LoadedCommit),
        manifest: Arc<Object>,
        live: Option<&Object>,
        state: &RolloutState,
    ) -> Result<Followed, PassError> {
        let Some(key) = followed_deployment(&manifest) else {
            return Ok(Followed { manifest: Some(manifest), ..Followed::default() });
        };
        let (agent, memory, mut next) = (manifest.agent_key(), &self.agents.followed, NextTasks::default());
        let digest_of = |manifest: &Object| Some(Version::of(manifest).digest(&agent.namespace));

        // 1. Read the live version.
        let deployment = live::foreign(&*self.cluster, &key).await?;
        let config_maps = deployment.iter().flat_map(|it| used_by_pods(it)).filter(|key| key.kind == Kind::CONFIG_MAP);
        self.reference_index.add(&agent, config_maps.map(Referent::Object));
        let joined =
            live::joined(&*self.cluster, (&manifest, live), deployment.as_deref(), &source.options.rules).await?;

        // 2. Ask the tool for its commit, if the version or git has changed.
        let before = state.followed.as_deref().cloned().unwrap_or_default();
        let paths = RevertPaths::new(source, loaded, revert_paths(&manifest));
        let searched = memory.last_change(&agent, &paths, &loaded.commit).await?;
        let mut record = DeployRecord { digest: joined.as_ref().ok().and_then(digest_of), searched, ..before.clone() };
        let is_new = record.digest != before.digest;
        if let Some(deployment) = deployment.filter(|_| is_new || record.applied != record.searched) {
            let (revisions, is_polled) = self.revisions(&deployment).await;
            let attempted =
                on_branch(&paths, &loaded.commit, &revisions.attempted).await?.or(revisions.attempted.first());
            // A pipeline can annotate the Deployment after it has changed the template.
            if is_new || !is_polled && record.commit.is_none() && record.applied == record.good && attempted.is_some() {
                record.revision = attempted.cloned();
            }
            if let Some(applied) = on_branch(&paths, &loaded.commit, &revisions.applied).await? {
                record.applied = paths.last_change(applied, None).await?.map(|change| change.commit);
            }
            next.later.extend(is_polled.then(|| self.later(Task::Agent(agent.clone()), TOOL_POLL)));
        }

        // 3. Keep the recorded version until the tool has finished.
        let change =
            (is_new || record.applied != before.applied).then(|| format!("{:?} {:?}", record.digest, record.applied));
        if let Some(at) = memory.settles_at(&agent, change, self.clock.now())
            && let Some(last) = live.map(|live| rejoin(&manifest, live)).filter(|last| digest_of(last) == before.digest)
        {
            // The tool may have fetched a commit before Serin.
            next.now.extend(is_new.then(|| Task::Fetch(source.options.name.clone())));
            next.later.push((Task::Agent(agent), at));
            return Ok(Followed { manifest: Some(Arc::new(last)), next, ..Followed::default() });
        }
        let joined = match joined {
            Ok(joined) => Arc::new(joined),
            Err(why) => {
                let record = Some(DeployRecord { applied: record.applied, ..before });
                return Ok(Followed { manifest: Some(manifest), refusal: Some(why), record, ..Followed::default() });
            }
        };

        // 4. Find the commit behind the version.
        let rejected = record.digest.as_ref().and_then(|digest| state.rejection(digest));
        let is_retried = is_retry(&paths, record.searched.as_ref(), rejected.and_then(|it| it.commit.as_ref())).await?;
        let (version, has_news) = (Version::of(&joined), record != before);
        if is_new {
            record.commit = record.revision.clone().filter(|_| paths.paths.is_empty());
            record.revert = None;
        }
        match state.last_proven().filter(|stable| !stable.is_same(&version, &agent.namespace)) {
            None => {
                if is_new {
                    record.revert = paths.revert_of(&loaded.commit, &before).await?;
                }
                record.note_stable();
            }
            Some(stable) if has_news => {
                // A rejection is about the commit that was tested, even if a later one repeats it.
                let commit = record.commit.clone().filter(|_| rejected.is_some() && !is_retried);
                let change = self.live_change([&stable, &version]).await?;
                let blamed = match paths.history(&loaded.commit, &DeployRecord { commit, ..record.clone() }).await {
                    Ok(history) => paths.blame(&history, &record, &change).await?.ok().map(|edits| (history, edits)),
                    // This must not hold the rollout. A revert reports it.
                    Err(RepositoryError::TooLarge { .. }) => None,
                    Err(error) => return Err(error.into()),
                };
                record.is_reverted = blamed.as_ref().is_some_and(|(history, edits)| history.is_undone(edits));
                record.commit = blamed.map(|(_, edits)| edits.commits[0].clone()).or(record.commit);
            }
            Some(_) => {}
        }
        Ok(Followed {
            manifest: Some(joined),
            refusal: None,
            is_retried: is_retried && !record.is_reverted,
            record: Some(record),
            next,
        })
    }

    /// The commits that are named for a Deployment, and whether no watch shows their changes.
    async fn revisions(&self, deployment: &Object) -> (ToolRevisions, bool) {
        if let Some(commit) = deployment.annotation(REVISION_ANNOTATION).and_then(commit_in) {
            return (ToolRevisions { attempted: vec![commit.clone()], applied: vec![commit] }, false);
        }
        let revisions = live::tool_revisions(&*self.cluster, deployment).await;
        let is_polled = !revisions.attempted.is_empty();
        (revisions, is_polled)
    }

    pub(super) async fn live_change(&self, versions: [&Version; 2]) -> Result<LiveChange, PassError> {
        let items = versions.iter().filter_map(|version| version.content()).flat_map(|content| &content.items);
        let keys = items.flat_map(|item| [item.copy_key(), item.key()]).collect();
        Ok(LiveChange::between(versions, &all_of(&*self.cluster, &keys).await?))
    }

    /// Gives an agent without a state the version that its stable Deployment still runs. Git has no
    /// template, and the status branch only a digest of it.
    pub(super) async fn recover_stable(&self, manifest: &Object, state: &mut RolloutState) -> Result<(), PassError> {
        let was_proven = state.last_proven().is_some();
        state.change_proven(|_| None);
        let stable = self.get(&deployment_keys(manifest)[0]).await?.filter(|it| is_earlier_stable(manifest, it));
        if let Some(stable) = stable.filter(|it| was_proven || Deployment::read(it).available > 0) {
            let keys = used_by_pods(&stable).into_iter().filter(|key| key.kind == Kind::CONFIG_MAP).collect();
            state.prove(&running_version(&stable, &all_of(&*self.cluster, &keys).await?), manifest.namespace());
        }
        Ok(())
    }
}

/// The first of these `commits` that the branch has. Others are of other repositories.
async fn on_branch<'a>(
    paths: &RevertPaths<'_>,
    tip: &CommitSha,
    commits: &'a [CommitSha],
) -> Result<Option<&'a CommitSha>, PassError> {
    for commit in commits {
        if paths.is_in(Some(tip), commit).await? {
            return Ok(Some(commit));
        }
    }
    Ok(None)
}

/// Whether the `last` commit is a `git revert` of a rollback, from after the commit `rejected_at`.
async fn is_retry(
    paths: &RevertPaths<'_>,
    last: Option<&CommitSha>,
    rejected_at: Option<&CommitSha>,
) -> Result<bool, PassError> {
    let Some(last) = rejected_at.and(last) else { return Ok(false) };
    let subject = paths.repository.commit_info(last).await?.map(|info| info.subject).unwrap_or_default();
    Ok(subject.starts_with("Revert \"") && subject.contains("roll back ") && !paths.is_in(rejected_at, last).await?)
}

//! The edits that revert the failed version of a followed Deployment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::edits::{CommitEdits, EditedFiles};
use crate::reconcile::PassError;
use crate::reconcile::decisions::revert_scope::RevertScope;
use crate::reconcile::follow::cause::CauseSearch;
use crate::reconcile::follow::history::RevertPaths;
use crate::reconcile::follow::live::{applier_of, foreign};
use serin_api::Version;
use serin_api::deploy_tool::{DeployTool, ToolStatus};
use serin_api::version::maintains_stable;
use serin_api::workload::{RolloutMode, followed_deployment, revert_paths, service_name};
use serin_base::ids::{AgentKey, CommitSha, TreePath};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_base::text::some_of;
use serin_engine::input::git::FailureSource;
use serin_engine::status::release_check::MIGRATION_WARNING;
use serin_engine::status::revert::{DEPLOYMENT_HAS, has_rejected_version, override_advice};
use serin_git::RepositoryError;
use serin_manifest::decision::{Decision, RollbackReason};
use serin_revert::blame::{BlamedCause, FailedApp, FileText, GuiltyCommits, PathHistory, PlannedRevert};

const NEVER_PUSHED: &str = "Serin pushes no revert for a version that it has rejected in place";
const LEFT_BEFORE_UPGRADE: &str = "another version of Serin has left this revert to a person";

#[derive(Default)]
pub(super) struct FollowedRevert {
    /// Empty if git needs no change.
    pub(super) edits: CommitEdits,
    /// Why Serin must not push them, and how to revert by hand.
    pub(super) doubt: Option<String>,
    /// What they restore, for the subject.
    pub(super) restored: String,
}

pub(super) struct RevertAttempt {
    pub(super) found: FailureSource,
    /// The error says why there is no revert.
    pub(super) result: Result<FollowedRevert, String>,
}

impl RevertAttempt {
    pub(super) fn needs_person(&self) -> bool {
        self.result.as_ref().map_or(true, |revert| revert.doubt.is_some())
    }
}

/// The revert that Serin pushes or proposes.
struct ChosenRevert {
    guilty: GuiltyCommits,
    /// What it restores, for the subject. `None`: the image and the ConfigMaps of the good version.
    restored: Option<String>,
    doubt: Option<String>,
}

impl EditedFiles<'_> {
    /// The revert for a `decision`, or why there is none. Adds what it does to the `decision`.
    pub(super) async fn revert_followed(
        &mut self,
        manifest: &Object,
        decision: &mut Decision,
    ) -> Result<RevertAttempt, PassError> {
        let refused = |found, why| Ok(RevertAttempt { found, result: Err(why) });
        let agent = &decision.agent;
        let deployment = followed_deployment(manifest).expect("the caller checks that the agent follows a workload");
        let paths = RevertPaths::new(self.source, self.loaded, revert_paths(manifest));
        let [stable, failed] = decision.reverted_versions();
        let state = self.state_of(agent).await?.unwrap_or_default();
        if let Some(tag) = state.pods.running.images.moved_tag(&stable, &failed, &agent.namespace) {
            let why = format!(
                "{DEPLOYMENT_HAS}; {tag} points to another image than stable runs, so Serin reverts no commit; \
                 push a good image to that tag and restart the Deployment, or revert a bad commit yourself"
            );
            return refused(FailureSource::OutsideGit, why);
        }
        let digest = failed.digest(&agent.namespace);
        let has_returned = state.rejection(&digest).is_some_and(|rejected| rejected.removed_by.is_some());
        if paths.paths.is_empty() && !has_returned {
            let why = "the agent has no `follow.revertPaths`; revert the change yourself";
            return refused(FailureSource::Unknown, why.to_owned());
        }
        let record = state.followed.as_deref().filter(|record| record.digest() == Some(&digest));
        // The Deployment has moved on, or a person has retried the version.
        let Some((record, rejected)) = record.zip(state.rejection(&digest)) else {
            return Ok(RevertAttempt { found: FailureSource::Unknown, result: Ok(FollowedRevert::default()) });
        };
        if let Some(why) = state.why_not_reverted(rejected) {
            return refused(FailureSource::Commits(Vec::from_iter(record.commit().cloned())), why);
        }
        let scope = RevertScope { state: &state, record, rejected };
        let base = match scope.base().map(|release| state.version_of(release)) {
            None => &stable,
            Some(Some(version)) => version,
            Some(None) => {
                let why = "an earlier release has passed this step, but Serin no longer has its pod template; \
                           revert the commits after it yourself";
                return refused(FailureSource::Commits(Vec::from_iter(record.commit().cloned())), why.to_owned());
            }
        };
        let record = &scope.base().map_or_else(|| record.clone(), |release| record.since(release));
        // The record has only the commit, so its edits are searched again, on the current tip.
        let history = match paths.history(record).await {
            Err(error @ RepositoryError::TooLarge { .. }) => {
                return refused(FailureSource::Unknown, format!("{error}; narrow `revertPaths`"));
            }
            history => history?,
        };
        let change = self.controller.live_change(&record.with_last_stamp(base, &agent.namespace), &failed).await?;
        let release = self.release_of(&deployment).await?;
        let overrides = release.as_ref().and_then(|release| history.overrides_behind(&change, release));
        // The Application may be unreadable, or have other parameters by now.
        let recorded = if scope.base().is_none() { record.delivery.overrides.clone() } else { None };
        if let Some(overrides) = overrides.or(recorded) {
            let why = format!("{}; {}", has_rejected_version(manifest), override_advice(&overrides));
            return refused(FailureSource::OutsideGit, why);
        }
        let mut app = FailedApp::new(&deployment, base, &failed, change);
        app.is_of_other_pods = rejected.explanation.as_ref().is_some_and(|explanation| explanation.is_of_other_pods);
        self.add_objects(&mut app, &deployment, release.as_deref()).await?;
        let search = CauseSearch { paths: &paths, record, history: &history, app: &app, release: release.as_deref() };
        let cause = match search.run().await? {
            Ok(cause) => cause,
            Err(_) if has_returned => {
                let why = returned_without_commit(&rejected.candidate.title, &stable, agent);
                return refused(FailureSource::OutsideGit, why);
            }
            Err(suspects) => return refused(FailureSource::Commits(suspects.commits), suspects.message),
        };
        let found = FailureSource::Commits([&cause.guilty.commits[..], &cause.rivals.commits].concat());
        // A prepared revert cannot start a loop with an image automation.
        if rejected.mode().pushes_reverts() && (has_returned || history.has_returned(&cause.guilty)) {
            let why = format!(
                "this version has come back, and Serin does not revert it again; \
                 exclude it from any image automation and revert it, or run `serin retry {agent}`"
            );
            return refused(found, why);
        }
        if let Some(value) = search.unrestored_value(&cause.guilty).await? {
            let commits = some_of(cause.guilty.commits.iter().map(CommitSha::short));
            let why = format!(
                "a revert of {commits} would not give {value} the value of the last good release; \
                 to restore that release, run `serin rollback {agent}`"
            );
            return refused(found, why);
        }
        let has_tests = maintains_stable(manifest) || rejected.reason == RollbackReason::Aborted;
        let of_tests = if has_tests { scope.doubt(&cause, &history) } else { None };
        let ChosenRevert { guilty, restored, doubt } = choose(cause, &scope, &history, &app);
        app.doubt = of_tests.into_iter().chain(doubt).reduce(|first, second| format!("{first}; {second}"));
        app.elsewhere = paths.edits_outside(&guilty.commits).await?;
        if let Some(release) = &release {
            app.held = held_files(ToolStatus(release), &paths).await?;
        }
        app.is_only_proposed = !rejected.mode().pushes_reverts() || !RolloutMode::of(manifest).pushes_reverts();
        if app.is_only_proposed && state.has_new_image(base, &failed) {
            decision.step_log.push(format!("Warning: {MIGRATION_WARNING}."));
        }
        if app.doubt.is_none() && !app.is_only_proposed && state.is_revert_left_by_other_version() {
            app.doubt = Some(LEFT_BEFORE_UPGRADE.to_owned());
        }
        let restored = restored.unwrap_or_else(|| base.restored_from(&failed, &agent.namespace));
        if scope.base().is_some() {
            decision
                .step_log
                .push("An earlier release has passed this step. It stays, and gets its own rollout.".to_owned());
        }
        if record.tests.as_ref().is_some_and(|tests| guilty.commits.contains(&tests.commit)) {
            decision.step_log.push("Not reverted: the tests, which may still expect the reverted behavior.".to_owned());
        }
        let result = self.revert_commits(&guilty, &app, &paths, decision).await?;
        Ok(RevertAttempt { found, result: result.map(|revert| FollowedRevert { restored, ..revert }) })
    }

    /// Whether the revert for a `decision` restores stable, and not a release that was replaced.
    pub(super) async fn leads_to_stable(&self, decision: &Decision) -> Result<bool, PassError> {
        let state = self.state_of(&decision.agent).await?.unwrap_or_default();
        let Some(record) = state.followed.as_deref() else { return Ok(false) };
        let Some(rejected) = record.digest().and_then(|digest| state.rejection(digest)) else { return Ok(false) };
        Ok(RevertScope { state: &state, record, rejected }.base().is_none())
    }

    async fn revert_commits(
        &mut self,
        guilty: &GuiltyCommits,
        app: &FailedApp,
        paths: &RevertPaths<'_>,
        decision: &mut Decision,
    ) -> Result<Result<FollowedRevert, String>, PassError> {
        let agent = &decision.agent;
        let commits = some_of(guilty.commits.iter().map(CommitSha::short));
        let command = format!("git revert {}", Vec::from_iter(guilty.commits.iter().map(CommitSha::short)).join(" "));
        for commit in &guilty.commits {
            if let Some(link) = paths.changed_link(commit).await? {
                return Ok(Err(format!("Serin cannot restore the link or submodule {link}; run `{command}`")));
            }
        }
        let outside = paths.changed_outside(&guilty.commits).await?;
        let revert = guilty.plan_revert(app, outside.as_ref());
        if let Some(other) = self.promoter_of(guilty, &revert, agent).await? {
            return Ok(Err(format!(
                "{other} has promoted what {commits} changed; revert the part that concerns {agent}"
            )));
        }
        let mut now = BTreeMap::new();
        for file in revert.files() {
            now.insert(file.clone(), self.text_of(file).await?);
        }
        let texts = match revert.apply(&now) {
            Ok(texts) => texts,
            Err(file) => {
                return Ok(Err(format!(
                    "{file} has changed again since {commits}; deploy that change, \
                     or run `{command}` and resolve the conflict"
                )));
            }
        };
        let edits =
            CommitEdits::from_iter(texts.iter().map(|(file, text)| (file.clone(), text.as_deref().map(Vec::from))));
        let log = &mut decision.step_log;
        log.push(format!("This undoes changes of {commits} in {}.", some_of(edits.keys())));
        log.extend(revert.kept.iter().map(|workload| format!("Not reverted: {workload}, which is another workload.")));
        if let Some(outside) = outside.filter(|files| !files.is_empty()) {
            log.push(format!("Not reverted: {}, outside of `revertPaths`.", some_of(&outside)));
        }
        let mut obstacles = Vec::from_iter(app.is_only_proposed.then_some(NEVER_PUSHED));
        obstacles.extend(revert.doubt.as_deref());
        if obstacles.is_empty() {
            self.reverted.extend(texts);
            return Ok(Ok(FollowedRevert { edits, ..FollowedRevert::default() }));
        }
        let by_hand = format!("to revert by hand, run `{command}`");
        log.extend(revert.doubt.as_ref().map(|doubt| format!("In doubt: {doubt}; {by_hand}.")));
        let doubt = format!("{}; {by_hand}", obstacles.join("; "));
        Ok(Ok(FollowedRevert { edits, doubt: Some(doubt), ..FollowedRevert::default() }))
    }

    /// Adds the objects of the `app` that its pods do not name.
    async fn add_objects(
        &self,
        app: &mut FailedApp,
        key: &ObjectKey,
        release: Option<&Object>,
    ) -> Result<(), PassError> {
        if let Some(release) = release {
            app.objects.insert(release.key());
            app.objects.extend(ToolStatus(release).values_sources());
        }
        let cluster = &*self.controller.cluster;
        let agent = &AgentKey::new(&key.namespace, &key.name);
        if let Some(live) = cluster.get(&ObjectKey::agent(agent)).await? {
            app.objects.insert(ObjectKey::new(Kind::SERVICE, &agent.namespace, service_name(&live)));
        }
        if let Some(deployment) = foreign(cluster, key).await? {
            app.objects.extend(DeployTool::of(&deployment).into_iter().flat_map(DeployTool::into_keys));
        }
        Ok(())
    }

    async fn release_of(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, PassError> {
        let cluster = &*self.controller.cluster;
        let Some(deployment) = foreign(cluster, key).await? else { return Ok(None) };
        Ok(applier_of(cluster, &deployment, &self.source.options.rules.tool_namespaces).await)
    }

    async fn text_of(&self, file: &TreePath) -> Result<FileText, PassError> {
        if let Some(text) = self.reverted.get(file) {
            return Ok(text.clone());
        }
        let blob = self.source.repository.blob_at(&self.loaded.commit, file).await?;
        Ok(self.source.repository.read(blob.as_slice(), u64::MAX).await?.pop().flatten())
    }

    /// Another agent whose stable version the `guilty` commits have made, and the `revert` undoes.
    async fn promoter_of(
        &self,
        guilty: &GuiltyCommits,
        revert: &PlannedRevert,
        agent: &AgentKey,
    ) -> Result<Option<AgentKey>, PassError> {
        let mut others =
            BTreeSet::from_iter(revert.files().flat_map(|file| self.controller.agents.followed.sharing(file)));
        others.remove(agent);
        for other in others {
            let state = self.state_of(&other).await?.unwrap_or_default();
            let origin = state.followed.as_ref().and_then(|record| record.stable.origin.as_ref());
            if origin.is_some_and(|commit| guilty.commits.contains(commit))
                && let [before, stable] = &state.proven_versions()[..]
                && (guilty.is_inferred || revert.may_undo(&self.controller.live_change(before, stable).await?))
            {
                return Ok(Some(other));
            }
        }
        Ok(None)
    }
}

/// Leaves out the commits that may be good, if others have failed without them.
fn choose(cause: BlamedCause, scope: &RevertScope<'_>, history: &PathHistory, app: &FailedApp) -> ChosenRevert {
    let choice = scope.choice(&cause.guilty, history);
    let part = choice.as_ref().and_then(|choice| history.part_of(&cause.guilty, &choice.failed, app.change()));
    let of_cause = cause.doubt(&part.as_ref().unwrap_or(&cause.guilty).commits);
    let of_choice = choice.map(|choice| if part.is_some() { choice.about_failed() } else { choice.about_all() });
    let doubt = of_choice.into_iter().chain(of_cause).reduce(|first, second| format!("{first}; {second}"));
    let restores_version = part.is_none() && cause.restores_version(app);
    let guilty = part.unwrap_or(cause.guilty);
    let commits = some_of(guilty.commits.iter().map(CommitSha::short));
    ChosenRevert { guilty, restored: (!restores_version).then(|| format!("its files without {commits}")), doubt }
}

/// See [`FailedApp::held`].
async fn held_files(
    release: ToolStatus<'_>,
    paths: &RevertPaths<'_>,
) -> Result<Option<BTreeSet<TreePath>>, RepositoryError> {
    if !release.holds_release() {
        return Ok(None);
    }
    if let Some(passed) = release.last_passed()
        && let Some(passed) = paths.commit_of(&passed).await?
    {
        return Ok(Some(paths.outside_between(&passed, paths.tip).await?.unwrap_or_default()));
    }
    Ok(Some(BTreeSet::new()))
}

/// The advice after `helm rollback` to a rejected version. The person probably wants to get away
/// from stable, and a retry would start a version that is known to be bad.
fn returned_without_commit(title: &str, stable: &Version, agent: &AgentKey) -> String {
    let advice = format!(
        "{DEPLOYMENT_HAS} again, {title}, so stable still runs {}; to keep stable, deploy its version again",
        stable.name()
    );
    format!("{advice}; to return to an earlier release, run `serin rollback {agent}`")
}

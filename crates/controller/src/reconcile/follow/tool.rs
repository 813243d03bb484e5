//! Finds out which commit of the branch the tool of a Deployment has applied.
//!
//! A *release* is the Kustomization, HelmRelease or Application that applies the Deployment. Its
//! *parent* applies the release. Each reports a commit at its own pace, and that commit counts only
//! for the changes that reach the cluster through it.
//!
//! With Argo CD's source hydrator, `drySHA` counts once its hydrated commit is synced. The revision
//! of a Bucket, or of an OCI source of Argo CD, names no commit.

use std::collections::BTreeSet;

use super::history::{MAX_COMMITS, RevertPaths};
use super::live::{applier_of, config_maps_of};
use crate::reconcile::all_of;
use serin_api::deploy_tool::{DeployTool, ErrorScope, ToolActivity, ToolPhase, ToolRevision, ToolStatus, VersionParts};
use serin_api::names::REVISION_ANNOTATION;
use serin_api::other_tools::HookTime;
use serin_base::ids::CommitSha;
use serin_base::object::{Object, ObjectKey};
use serin_base::text::some_of;
use serin_cluster::ClusterReader;
use serin_engine::follow::assess::FollowInput;
use serin_engine::follow::tool_report::{ReportedError, ToolReport};
use serin_git::{LastChange, RepositoryError};
use serin_revert::blame::CommitEdit;

/// The kinds from which a HelmRelease gets its chart, some time after the parent has applied them.
pub(super) const CHART_SOURCES: [&str; 5] = ["Bucket", "GitRepository", "HelmChart", "HelmRepository", "OCIRepository"];

/// Revisions, as the branch knows them.
#[derive(Default)]
struct Resolved {
    /// The first one that is a commit of the branch.
    commit: Option<CommitSha>,
    /// The other commits, the digests, and the chart versions that can change without a commit.
    foreign: BTreeSet<String>,
}

/// What a release or its parent reports.
#[derive(Default)]
struct ToolProgress {
    attempted: Resolved,
    applied: Resolved,
}

pub(super) struct ToolReader<'a> {
    pub(super) cluster: &'a dyn ClusterReader,
    pub(super) paths: &'a RevertPaths<'a>,
    /// Its record has what earlier reports have shown.
    pub(super) seen: &'a FollowInput<'a>,
    /// See `Rules::tool_namespaces`.
    pub(super) namespaces: &'a [String],
}

impl ToolReader<'_> {
    pub(super) async fn report(
        &self,
        deployment: &Object,
        release: Option<&Object>,
    ) -> Result<ToolReport, RepositoryError> {
        let mut of_tool = match release {
            Some(release) => self.of_release(ToolStatus(release), &self.parts_of(deployment).await).await?,
            None => ToolReport { unconfirmed: unreadable(deployment), ..self.of_chart_label().await? },
        };
        let has_given_up = |activity: &ToolActivity| {
            activity.missing.is_some() && activity.phase == ToolPhase::Idle && !activity.has_newer_release
        };
        if let Some(release) = release
            && of_tool.activity.as_ref().is_some_and(has_given_up)
        {
            of_tool.independent = self.independent_config_maps(deployment, ToolStatus(release)).await?;
        }
        let annotated = deployment.annotation(REVISION_ANNOTATION).map(ToolRevision::new);
        let Some(revision) = annotated.filter(|revision| revision.commit().is_some()) else { return Ok(of_tool) };
        let ToolReport { begun, activity, error, independent, .. } = of_tool;
        Ok(ToolReport { begun, activity, error, independent, ..self.of_pipeline(revision).await? })
    }

    async fn parts_of(&self, deployment: &Object) -> VersionParts {
        let config_maps = config_maps_of(deployment);
        let live = all_of(self.cluster, &config_maps).await.unwrap_or_default();
        let has_hook = live.iter().any(|live| HookTime::of(|name| live.annotation(name)) == Some(HookTime::Release));
        VersionParts { deployment: deployment.key(), config_maps, has_hook }
    }

    async fn of_pipeline(&self, revision: ToolRevision) -> Result<ToolReport, RepositoryError> {
        let attempted = revision.commit();
        let Resolved { commit, foreign } = self.resolve(&[revision], ToolRevision::identifies_content).await?;
        Ok(ToolReport {
            attempted,
            applied: self.last_change(commit.as_ref()).await?.map(|change| change.commit),
            unconfirmed: commit.is_none().then(|| not_on_branch(REVISION_ANNOTATION, &foreign)),
            foreign_applied: foreign.clone(),
            foreign,
            is_annotation: true,
            ..ToolReport::default()
        })
    }

    async fn of_release(&self, release: ToolStatus<'_>, parts: &VersionParts) -> Result<ToolReport, RepositoryError> {
        let own = self.progress(release).await?;
        let mut revisions = release.attempted();
        let mut parent = ToolProgress::default();
        let live_parent = applier_of(self.cluster, release.0, self.namespaces).await;
        if let Some(object) = &live_parent {
            parent = self.progress(ToolStatus(object)).await?;
            revisions.extend(ToolStatus(object).attempted());
        }
        let mut report = ToolReport {
            attempted: own.attempted.commit.clone(),
            revisions: revisions.iter().map(|revision| revision.text.clone()).collect(),
            foreign: &own.attempted.foreign | &parent.attempted.foreign,
            foreign_applied: &own.applied.foreign | &parent.applied.foreign,
            applied_spec: release.is_in_sync().then(|| release.spec_digest()),
            ..ToolReport::default()
        };

        // 1. The commit of the release does not count for its own manifest and its `valuesFrom`.
        let has_read_values = self.has_read_values(release).await;
        if let Some(change) = self.last_change(own.applied.commit.as_ref()).await? {
            let parent_lags = parent.attempted.commit.is_some()
                && !self.paths.is_in(parent.applied.commit.as_ref(), &change.commit).await?;
            let awaits_parent = parent_lags && self.needs_parent(release, &parent, &change).await?;
            report.applied = (has_read_values && !awaits_parent).then_some(change.commit);
        }

        // 2. The commit of the parent counts unless the release has to fetch the change itself.
        let change = self.last_change(parent.attempted.commit.as_ref()).await?;
        let route = match &change {
            Some(change) => self.route_of(release, change, own.attempted.commit.as_ref()).await?,
            None => ChangeRoute::Source,
        };
        if route != ChangeRoute::Source {
            report.attempted.clone_from(&parent.attempted.commit);
            if own.attempted.commit.is_none() {
                report.overtaken = Some(self.overtaken(release, change.clone()).await?);
            }
            let is_complete = release.is_in_sync() && parent.applied.commit == parent.attempted.commit;
            if is_complete && (route == ChangeRoute::Manifest || has_read_values) {
                report.applied = change.as_ref().map(|change| change.commit.clone());
            }
        }

        // 3. Say what keeps Serin from knowing more.
        let name = release.0.key().to_string();
        if release.is_suspended() {
            report.unconfirmed = Some(format!("{name} is suspended"));
        } else if report.attempted.is_none() {
            let texts = release.attempted().into_iter().map(|revision| revision.text);
            report.unconfirmed = Some(not_on_branch(&name, &texts.chain(report.foreign.clone()).collect()));
            // Serin may not have fetched the commit yet.
            let usable =
                revisions.iter().filter(|revision| change.is_none() || report.foreign.contains(&revision.text));
            report.attempted = usable.filter_map(ToolRevision::commit).next();
        } else if !has_read_values {
            report.unconfirmed = Some(format!("{name} has not upgraded since its `valuesFrom` changed"));
        }

        // 4. Say what the tool is doing.
        let activity = release.activity(parts);
        let has_inputs = route == ChangeRoute::Manifest || route != ChangeRoute::Source && has_read_values;
        let begun = if has_inputs && !activity.has_newer_release {
            change
        } else {
            self.last_change(own.attempted.commit.as_ref()).await?
        };
        report.begun = begun.map(|change| change.commit);
        if let Some(object) = &live_parent {
            report.error = self.error_of_parent(release, &own, ToolStatus(object), parts).await?;
        }
        let own_error = activity.error.clone();
        let own_error = own_error.map(|error| ReportedError { reporter: name, error, attempted: report.begun.clone() });
        Ok(ToolReport { error: report.error.or(own_error), activity: Some(activity), ..report })
    }

    /// The error that keeps a `parent` from passing the last change on to the `release`.
    async fn error_of_parent(
        &self,
        release: ToolStatus<'_>,
        own: &ToolProgress,
        parent: ToolStatus<'_>,
        parts: &VersionParts,
    ) -> Result<Option<ReportedError>, RepositoryError> {
        let Some(error) = parent.activity(parts).error.filter(|error| error.scope != ErrorScope::Check) else {
            return Ok(None);
        };
        let Some(change) = self.last_change(Some(self.paths.tip)).await? else { return Ok(None) };
        let progress = self.progress(parent).await?;
        let fetches_branch = own.attempted.commit.is_some();
        if self.paths.is_in(progress.applied.commit.as_ref(), &change.commit).await?
            || fetches_branch && !self.needs_parent(release, &progress, &change).await?
        {
            return Ok(None);
        }
        let attempted = self.last_change(progress.attempted.commit.as_ref()).await?.map(|change| change.commit);
        Ok(Some(ReportedError { reporter: parent.0.key().to_string(), error, attempted }))
    }

    /// See `LastChanges::overtaken`. Searches from a `change` back to the last applied one.
    async fn overtaken(
        &self,
        release: ToolStatus<'_>,
        mut change: Option<LastChange>,
    ) -> Result<Vec<CommitSha>, RepositoryError> {
        let mut overtaken = Vec::new();
        for _ in 0..MAX_COMMITS {
            let Some(current) =
                change.filter(|change| self.seen.before.changes.applied.as_ref() != Some(&change.commit))
            else {
                break;
            };
            match self.route_of(release, &current, None).await? {
                // The new chart has all earlier edits.
                ChangeRoute::Chart => return Ok(overtaken),
                ChangeRoute::Source => overtaken.push(current.commit),
                ChangeRoute::Manifest | ChangeRoute::Values => {}
            }
            change = self.last_change(current.parent.as_ref()).await?;
        }
        let earlier = Vec::from_iter(
            self.seen.before.changes.overtaken.iter().filter(|commit| !overtaken.contains(commit)).cloned(),
        );
        Ok(overtaken.into_iter().chain(earlier).take(MAX_COMMITS).collect())
    }

    /// Whether the changes that the `parent` lacks, up to `change`, may be inputs of the release.
    async fn needs_parent(
        &self,
        release: ToolStatus<'_>,
        parent: &ToolProgress,
        change: &LastChange,
    ) -> Result<bool, RepositoryError> {
        let edits = self.edits(parent.applied.commit.as_ref(), change).await?;
        let has_manifest = edits.is_none_or(|edits| edits.iter().any(|edit| is_in_manifest(edit, release)));
        Ok(has_manifest || !release.values_sources().is_empty())
    }

    /// The route of a `change`, or of all changes after the `own` commit of the release.
    async fn route_of(
        &self,
        release: ToolStatus<'_>,
        change: &LastChange,
        own: Option<&CommitSha>,
    ) -> Result<ChangeRoute, RepositoryError> {
        if release.is_suspended() || self.paths.is_in(own, &change.commit).await? {
            return Ok(ChangeRoute::Source);
        }
        let Some(edits) = self.edits(own, change).await? else { return Ok(ChangeRoute::Source) };
        if !edits.is_empty() && edits.iter().all(|edit| is_in_manifest(edit, release)) {
            return Ok(ChangeRoute::Manifest);
        }
        if own.is_some() || !release.deploys_only_charts() {
            return Ok(ChangeRoute::Source);
        }
        let mut of_chart = Vec::new();
        for edits in edits.chunk_by(|one, other| one.place.file == other.place.file) {
            let is_chart = self.paths.is_in_chart(&change.commit, &edits[0].place.file).await?;
            of_chart
                .extend(edits.iter().filter(|edit| is_chart || CHART_SOURCES.contains(&&*edit.place.document.kind)));
        }
        if of_chart.is_empty() {
            return Ok(ChangeRoute::Values);
        }
        let has_chart = of_chart.iter().any(|edit| sets_chart_version(edit, release));
        Ok(if has_chart { ChangeRoute::Chart } else { ChangeRoute::Source })
    }

    /// The edits of a `change`, or all up to it `since` a commit. `None`: they are too large.
    pub(super) async fn edits(
        &self,
        since: Option<&CommitSha>,
        change: &LastChange,
    ) -> Result<Option<Vec<CommitEdit>>, RepositoryError> {
        let since = since.or(change.parent.as_ref()).unwrap_or(&change.commit);
        match self.paths.changes(since, &change.commit).await {
            Err(RepositoryError::TooLarge { .. }) => Ok(None),
            changes => changes.map(|changes| changes.files.is_some().then(|| changes.edits())),
        }
    }

    async fn has_read_values(&self, release: ToolStatus<'_>) -> bool {
        for key in release.values_sources() {
            if !self.cluster.get_unfiltered(&key).await.is_ok_and(|values| release.has_read(values.as_deref())) {
                return false;
            }
        }
        true
    }

    async fn progress(&self, status: ToolStatus<'_>) -> Result<ToolProgress, RepositoryError> {
        let is_source = |revision: &ToolRevision| revision.identifies_content() || status.has_floating_chart();
        let attempted = self.resolve(&status.attempted(), is_source).await?;
        let applied = self.resolve(&status.applied(), is_source).await?;
        Ok(ToolProgress { attempted, applied })
    }

    /// `is_source`: whether a revision can change without a commit to the branch.
    async fn resolve(
        &self,
        revisions: &[ToolRevision],
        is_source: impl Fn(&ToolRevision) -> bool,
    ) -> Result<Resolved, RepositoryError> {
        let mut resolved = Resolved::default();
        for revision in revisions {
            let commit = self.paths.commit_of(revision).await?;
            if commit.is_none() && is_source(revision) {
                resolved.foreign.insert(revision.text.clone());
            }
            resolved.commit = resolved.commit.or(commit);
        }
        Ok(resolved)
    }

    async fn last_change(&self, commit: Option<&CommitSha>) -> Result<Option<LastChange>, RepositoryError> {
        let Some(commit) = commit else { return Ok(None) };
        self.paths.last_change(commit, None).await
    }
}

/// How a change that the parent has applied reaches the release.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ChangeRoute {
    /// It edits only the manifest of the release.
    Manifest,
    /// It leaves the chart as it is, so only `valuesFrom` can be missing.
    Values,
    /// It makes the version of the chart that the release has.
    Chart,
    /// The release has to fetch it or is suspended, so the parent says nothing about it.
    Source,
}

fn is_in_manifest(edit: &CommitEdit, ToolStatus(release): ToolStatus<'_>) -> bool {
    is_in_object(edit, &release.key())
}

pub(super) fn is_in_object(edit: &CommitEdit, key: &ObjectKey) -> bool {
    edit.place.document.is(key)
}

/// Whether an edit of a chart or of its source has set the version that the release reports.
fn sets_chart_version(edit: &CommitEdit, release: ToolStatus<'_>) -> bool {
    let is_version_key =
        ["version", "spec.version", "spec.ref.tag", "spec.ref.semver"].contains(&&*edit.place.keys.join("."));
    let is_reported = |version| release.attempted().iter().any(|revision| revision.is_version(version));
    is_version_key && edit.new.as_str().is_some_and(is_reported)
}

fn unreadable(deployment: &Object) -> Option<String> {
    let key = DeployTool::of(deployment)?.into_keys().pop()?;
    Some(format!(
        "Serin cannot read {} {:?}; add its namespace to the setting `toolNamespaces`",
        key.kind.kind, key.name
    ))
}

fn not_on_branch(reporter: &str, revisions: &BTreeSet<String>) -> String {
    if revisions.is_empty() {
        return format!("{reporter} reports no revision");
    }
    format!("{reporter} reports revision {}, which Serin cannot resolve to a commit of its branch", some_of(revisions))
}

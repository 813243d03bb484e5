//! Finds the siblings that are part of a release, so that their failure counts against its commits.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::history::RevertPaths;
use super::live::applier_of;
use crate::reconcile::Controller;
use crate::reconcile::sources::{LoadedCommit, Source};
use serin_api::deploy_tool::ToolStatus;
use serin_api::siblings::are_applied_together;
use serin_api::workload::revert_paths;
use serin_base::ids::CommitSha;
use serin_base::object::Object;
use serin_engine::input::app::AppWorkload;
use serin_engine::input::world::World;
use serin_git::RepositoryError;
use serin_revert::blame::{FileRole, InputSearch};

impl Controller {
    /// See `AppWorkloads::members`. Git is read only for a changed sibling that lacks pods.
    pub(super) async fn members_of_release(
        &self,
        world: &World,
        own: &Object,
        siblings: &[AppWorkload],
        managing: Option<&(Arc<Source>, Arc<LoadedCommit>)>,
    ) -> BTreeSet<String> {
        let mut members = BTreeSet::new();
        for sibling in siblings {
            let is_member = match managing {
                _ if are_applied_together(own, &sibling.object) => true,
                Some((source, loaded)) if sibling.pods.is_some() && sibling.counts().lacks_pods() => {
                    let paths = RevertPaths::new(source, loaded, revert_paths(&world.agent));
                    let namespaces = &source.options.rules.tool_namespaces;
                    let release = applier_of(&*self.cluster, &sibling.object, namespaces).await;
                    let state = world.state.clone();
                    let commits = state.deployed_commits();
                    // The next pass tries again.
                    is_defined_with(own, &sibling.object, &paths).await == Ok(true)
                        || is_changed_by(commits, &sibling.object, release.as_deref(), &paths).await == Ok(true)
                }
                Some(_) | None => false,
            };
            if is_member {
                members.insert(sibling.name());
            }
        }
        members
    }
}

/// Whether the manifests of the `own` workload define the `other` one too. A kustomization gives
/// both names the same prefix and suffix.
async fn is_defined_with(own: &Object, other: &Object, paths: &RevertPaths<'_>) -> Result<bool, RepositoryError> {
    let files = InputSearch::at(paths.repository, paths.tip).await?;
    let names = files.workloads(&files.inputs(&paths.paths, None).await?).await?;
    let mut affixes = names.iter().filter_map(|name| own.name().split_once(name.as_str())).chain([("", "")]);
    Ok(affixes.any(|(prefix, suffix)| names.iter().any(|name| other.name() == format!("{prefix}{name}{suffix}"))))
}

/// Whether the `commits` edit a `workload`, its `release`, or a file of that release.
async fn is_changed_by(
    commits: &[CommitSha],
    workload: &Object,
    release: Option<&Object>,
    paths: &RevertPaths<'_>,
) -> Result<bool, RepositoryError> {
    let mut changes = paths.edits_outside(commits).await?;
    for commit in commits {
        if let Some(parent) = paths.parent_of(commit).await? {
            changes.push(paths.changes(&parent, commit).await?);
        }
    }
    let files = InputSearch::at(paths.repository, paths.tip).await?;
    let inputs = files.inputs(&[], release.map(ToolStatus)).await?;
    Ok(changes.iter().flat_map(|change| change.edits()).any(|edit| {
        let document = &edit.place.document;
        let is_of_release = document.name.is_empty() && inputs.role(&edit.place.file) == FileRole::Input;
        is_of_release || [workload].into_iter().chain(release).any(|object| document.is(&object.key()))
    }))
}

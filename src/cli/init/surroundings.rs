//! Reads the objects around a Deployment that another tool applies.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use crate::cli::common::connect::{cluster_failure, connect, connection, with_cluster_timeout};
use crate::cli::common::exit::Failure;
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::common::user_git::{read_git, user_git};
use crate::setup::files::objects_mentioning;
use crate::setup::layout::YamlFiles;
use crate::setup::revert_paths::release_of;
use crate::setup::source::NewSource;
use serin_api::deploy_tool::{DeployTool, ToolStatus, application_kind};
use serin_api::neighbours::{Neighbours, kinds_for_init};
use serin_api::routing::istio_hosts::ROOT_NAMESPACES;
use serin_api::workload::TESTED_KINDS;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::{ClusterError, ClusterReader};
use serin_controller::reconcile::agent::neighbours::add_listed;
use serin_controller::reconcile::follow::live::applier_of;
use serin_controller::settings::{Environment, GivenSettings};

/// A source with the repository and the branch of the clone at `root`.
pub(super) fn source_of_clone(root: &Path, default_namespace: &str) -> NewSource {
    let git = |arguments: &[&str]| read_git(&mut user_git(root, arguments)).ok().filter(|answer| !answer.is_empty());
    let origin = git(&["remote", "get-url", "origin"]);
    NewSource::new(origin.as_deref(), git(&["branch", "--show-current"]).as_deref(), default_namespace)
}

/// The objects of a namespace that concern its Deployments, and those of the tools that apply them.
pub(super) fn read_live(
    namespace: &str,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<Neighbours, Failure> {
    let runtime = single_thread_runtime()?;
    runtime.block_on(with_cluster_timeout(async {
        let cluster = connect(&connection(given, environment)).await?;
        let mut objects = cluster.list(&Kind::DEPLOYMENT, Some(namespace)).await.map_err(cluster_failure)?;
        objects.extend(cluster.list(&Kind::SERVICE, Some(namespace)).await.map_err(cluster_failure)?);
        objects.extend(cluster.list(&Kind::CONFIG_MAP, Some(namespace)).await.unwrap_or_default());
        // The others may not be installed, or not readable for this user.
        let mut neighbours = Neighbours { objects, ..Neighbours::default() };
        for kind in kinds_for_init().filter(|kind| *kind != Kind::SERVICE) {
            let listed = cluster.list(&kind, Some(namespace)).await;
            add_listed(&mut neighbours, kind, listed);
        }
        let workloads = neighbours.objects.iter().filter(|object| TESTED_KINDS.contains(&object.kind()));
        let releases = read_releases(&cluster, &Vec::from_iter(workloads.cloned())).await;
        neighbours.objects.extend(releases);
        add_mesh(&cluster, namespace, &mut neighbours).await;
        Ok(neighbours)
    }))
}

/// Whether the cluster is known to lack the CRD that each installation of Serin has.
pub(super) fn is_serin_absent(given: &GivenSettings, environment: &Environment) -> bool {
    let Ok(runtime) = single_thread_runtime() else { return false };
    let is_absent = with_cluster_timeout(async {
        let cluster = connect(&connection(given, environment)).await?;
        let listed = cluster.list(&Kind::AGENT_ROLLOUT, Some(cluster.default_namespace())).await;
        Ok(matches!(listed, Err(ClusterError::NotServed { .. })))
    });
    runtime.block_on(is_absent).unwrap_or(false)
}

/// All releases of the tool that applies a `deployment`. Empty if the user may not list them.
pub(super) fn read_all_releases(
    deployment: &Object,
    given: &GivenSettings,
    environment: &Environment,
) -> Vec<Arc<Object>> {
    let kind = match DeployTool::of(deployment) {
        Some(DeployTool::Flux(release)) => release.kind,
        // Helm has its releases in Secrets, but it also marks their Deployments.
        Some(DeployTool::Helm) => Kind::DEPLOYMENT,
        Some(DeployTool::ArgoCd(_)) | None => application_kind(),
    };
    let Ok(runtime) = single_thread_runtime() else { return Vec::new() };
    let listed = with_cluster_timeout(async {
        let cluster = connect(&connection(given, environment)).await?;
        cluster.list(&kind, None).await.map_err(cluster_failure)
    });
    runtime.block_on(listed).unwrap_or_default()
}

/// The releases that apply these `deployments`, and their parents.
async fn read_releases(cluster: &dyn ClusterReader, deployments: &[Arc<Object>]) -> Vec<Arc<Object>> {
    let mut namespaces = Vec::new();
    // The marks of Argo CD do not name its own namespace.
    if deployments.iter().any(|deployment| DeployTool::may_be_argo_cd(deployment)) {
        for application in cluster.list(&application_kind(), None).await.unwrap_or_default() {
            if deployments.iter().any(|deployment| ToolStatus(&application).manages(&deployment.key())) {
                namespaces.push(application.namespace().to_owned());
            }
        }
        namespaces.dedup();
    }
    let mut releases = Vec::new();
    for deployment in deployments {
        if let Some(release) = applier_of(cluster, deployment, &namespaces).await {
            releases.extend(applier_of(cluster, &release, &namespaces).await);
            releases.push(release);
        }
    }
    releases
}

/// The other namespaces that have the release of a `deployment`, or the parent of that.
pub(super) fn tool_namespaces(deployment: &Object, live: &[Arc<Object>]) -> BTreeSet<String> {
    let release = release_of(deployment, live);
    let parent = release.and_then(|release| release_of(release, live));
    let namespaces = release.into_iter().chain(parent).map(Object::namespace);
    namespaces.filter(|namespace| *namespace != deployment.namespace()).map(str::to_owned).collect()
}

/// Adds the Istio objects. Few users may read other namespaces, so that is no error.
async fn add_mesh(cluster: &dyn ClusterReader, namespace: &str, neighbours: &mut Neighbours) {
    let routes = match cluster.list(&Kind::VIRTUAL_SERVICE, None).await {
        Err(_) => cluster.list(&Kind::VIRTUAL_SERVICE, Some(namespace)).await,
        all => all,
    };
    add_listed(neighbours, Kind::VIRTUAL_SERVICE, routes);
    add_listed(neighbours, Kind::DESTINATION_RULE, cluster.list(&Kind::DESTINATION_RULE, Some(namespace)).await);
    neighbours.objects.extend(cluster.get(&ObjectKey::new(Kind::NAMESPACE, "", namespace)).await.unwrap_or_default());
    for kind in kinds_for_init().filter(is_of_istio).chain([Kind::DESTINATION_RULE]) {
        for root in ROOT_NAMESPACES {
            neighbours.objects.extend(cluster.list(&kind, Some(root)).await.unwrap_or_default());
        }
    }
}

/// Rendered objects, and the Istio objects in the repository, which are often no part of the chart.
/// Those without a namespace can be for another environment.
pub(super) fn with_mesh_of_repository(mut objects: Vec<Arc<Object>>, yaml: &YamlFiles) -> Neighbours {
    for object in objects_mentioning(yaml, ".istio.io/", "") {
        let key = object.key();
        if is_of_istio(&key.kind) && !key.namespace.is_empty() && !objects.iter().any(|known| known.is_named_by(&key)) {
            objects.push(object);
        }
    }
    Neighbours { objects, ..Neighbours::default() }
}

fn is_of_istio(kind: &Kind) -> bool {
    kind.group.ends_with(".istio.io")
}

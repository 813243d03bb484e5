//! Reads the objects around a Deployment that another tool applies.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::files::plain_objects;
use super::layout::YamlFiles;
use crate::api::deploy_tool::DeployTool;
use crate::api::neighbours::{Neighbours, kinds_for_init};
use crate::api::routing::istio_hosts::ROOT_NAMESPACES;
use crate::cli::common::connect::{cluster_failure, connect, connection, with_cluster_timeout};
use crate::cli::common::exit::Failure;
use crate::cli::common::runtime::single_thread_runtime;
use crate::cluster::ClusterReader;
use crate::object::{Kind, Object, ObjectKey};
use crate::reconcile::agent::neighbours::add_listed;
use crate::settings::{Environment, GivenSettings};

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
        let releases = BTreeSet::from_iter(
            objects.iter().filter_map(|object| DeployTool::of(object)).flat_map(DeployTool::into_keys),
        );
        objects.extend(cluster.list(&Kind::SERVICE, Some(namespace)).await.map_err(cluster_failure)?);
        objects.extend(cluster.list(&Kind::CONFIG_MAP, Some(namespace)).await.unwrap_or_default());
        for key in releases {
            objects.extend(cluster.get(&key).await.unwrap_or_default());
        }
        // The others may not be installed, or not readable for this user.
        let mut neighbours = Neighbours { objects, ..Neighbours::default() };
        for kind in kinds_for_init().filter(|kind| *kind != Kind::SERVICE) {
            let listed = cluster.list(&kind, Some(namespace)).await;
            add_listed(&mut neighbours, kind, listed);
        }
        add_mesh(&cluster, namespace, &mut neighbours).await;
        Ok(neighbours)
    }))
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
    for object in plain_objects(yaml, "") {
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

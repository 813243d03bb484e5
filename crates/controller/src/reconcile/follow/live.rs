//! Reads the objects of the tool that applies a followed Deployment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::reconcile::list_if_readable;
use serin_api::deploy_tool::{DeployTool, ToolStatus, asks_for_verdict};
use serin_api::preset::has_routes;
use serin_api::references::read_by_pods;
use serin_api::version::content::{ContentItem, VersionContent};
use serin_api::workload::{
    AUTOSCALER_KINDS, RolloutMode, SCALED_NAME, STATEFUL_SET, as_agent, deployment_keys, floating_tags,
    followed_deployment, scaled_deployment, service_name, tested_workload,
};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::{ClusterError, ClusterReader};
use serin_engine::input::deployed::{ReleaseId, ToolObjects};
use serin_manifest::rules::Rules;
use serin_manifest::workload::followed::{
    PUBLISHES_UNREADY, is_read_live, join, renamed_service, serves_pods_of, used_by_pods,
};

pub(crate) fn of_others(cluster: &dyn ClusterReader) -> &dyn ClusterReader {
    cluster.of_other_tools().unwrap_or(cluster)
}

/// The reader for the other tool's objects of a `kind`.
pub(super) fn reader_of<'a>(cluster: &'a dyn ClusterReader, kind: &Kind) -> &'a dyn ClusterReader {
    if *kind == STATEFUL_SET { cluster.of_stateful_sets().unwrap_or(cluster) } else { of_others(cluster) }
}

/// Reads an object of another tool.
pub async fn foreign(cluster: &dyn ClusterReader, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
    reader_of(cluster, &key.kind).get(key).await
}

/// The `manifest` with the version of `deployment`, or why that cannot be followed. `live` is the
/// agent in the cluster.
pub async fn joined(
    cluster: &dyn ClusterReader,
    manifest: &Object,
    live: Option<&Object>,
    deployment: Option<&Object>,
    rules: &Rules,
) -> Result<Result<Object, String>, ClusterError> {
    let others = of_others(cluster);
    let namespace = manifest.namespace();
    let mode = RolloutMode::of(manifest);
    let Some(deployment) = deployment.filter(|deployment| !deployment.is_terminating()) else {
        if let Some(key) = tested_workload(manifest) {
            return Ok(Err(format!("{key} not found; deploy it, correct `workloadRef`, or remove the agent")));
        }
        let has_stable = has_stable(cluster, manifest).await?;
        if live.is_some() && !has_stable {
            return Ok(Err(format!(
                "followed Deployment {} not found, and the app has no pods; deploy it again, or remove the agent",
                manifest.agent_key()
            )));
        }
        let pods = if has_stable { ", and its pods keep running" } else { "" };
        return Ok(Err(format!(
            "followed Deployment {} not found{pods}; deploy it, and patch a chart that omits it at 0 replicas",
            manifest.agent_key()
        )));
    };
    // Routes can send all requests to Serin's pods, and only the rules for canaries undo them.
    if !mode.runs_pods() && live.is_some_and(|live| has_routes(live.spec())) {
        return Ok(Err(
            "remove `rollout.trafficRouting` in one commit, and set `follow.inPlace` in a later one".to_owned()
        ));
    }
    // Most passes know the Service, and need not read all of the namespace.
    let known = manifest.text("/spec/workloadRef/service").unwrap_or(service_name(live.unwrap_or(manifest)));
    let service = others.get(&ObjectKey::new(Kind::SERVICE, namespace, known)).await?;
    let mut around = match service.filter(|service| serves_pods_of(service, deployment)) {
        Some(service) => {
            [vec![service], others.list_where(&Kind::SERVICE, namespace, PUBLISHES_UNREADY, "true").await?].concat()
        }
        None => others.list(&Kind::SERVICE, Some(namespace)).await?,
    };
    for key in used_by_pods(deployment) {
        around.extend(if key.kind == Kind::CONFIG_MAP { cluster.get(&key).await? } else { claim(cluster, &key).await });
    }
    let Some(renamed) = renamed_service(manifest, live, deployment, &around) else {
        return Ok(join(manifest, deployment, &around, rules));
    };
    let with_service = |mut agent: Object, name: &str| {
        agent.set(&["spec", "workloadRef", "service"], name);
        agent
    };
    let joined = join(&with_service(manifest.clone(), renamed), deployment, &around, rules);
    Ok(joined.map(|agent| with_service(agent, known)))
}

async fn has_stable(cluster: &dyn ClusterReader, agent: &Object) -> Result<bool, ClusterError> {
    let [stable, _] = deployment_keys(agent);
    Ok(cluster.get(&stable).await?.is_some_and(|stable| !stable.is_terminating()))
}

/// Only advice depends on a claim, so an error counts as none.
async fn claim(cluster: &dyn ClusterReader, key: &ObjectKey) -> Option<Arc<Object>> {
    if key.kind.kind == "PersistentVolumeClaim" { cluster.get(key).await.ok()? } else { None }
}

/// The objects around a live `agent`, if another tool owns them.
pub(crate) async fn tool_objects(
    cluster: &dyn ClusterReader,
    agent: &Object,
) -> Result<Option<ToolObjects>, ClusterError> {
    let Some(key) = followed_deployment(agent) else { return Ok(None) };
    let name = service_name(agent);
    let mut objects = ToolObjects {
        deployment: foreign(cluster, &key).await?,
        service: foreign(cluster, &ObjectKey::new(Kind::SERVICE, &key.namespace, name)).await?,
        ..ToolObjects::default()
    };
    if !RolloutMode::of(agent).runs_pods() {
        return Ok(Some(objects));
    }
    // Argo CD deletes both Deployments at once, and their watches can report that in any order.
    if objects.deployment.as_deref().is_some_and(DeployTool::is_argo_cd) && !has_stable(cluster, agent).await? {
        objects.deployment = cluster.get_unfiltered(&key).await?;
    }
    if let Some(deployment) = objects.deployment.as_deref()
        && !floating_tags(&deployment.spec()["template"]).is_empty()
        && !has_stable(cluster, agent).await?
    {
        objects.own_pods = super::app::pods_of_workload(cluster, deployment).await?;
    }
    // A ScaledObject is last, and so is named instead of the autoscaler that KEDA makes for it.
    for kind in AUTOSCALER_KINDS {
        let found = list_if_readable(cluster, &kind, &key.namespace, (SCALED_NAME, &key.name)).await?;
        if let Some(autoscaler) = found.iter().find(|autoscaler| scaled_deployment(autoscaler).is_some()) {
            objects.autoscaler = Some(autoscaler.key());
        }
    }
    for reference in read_by_pods(agent, &key.namespace).filter(|reference| !reference.is_optional) {
        objects.claims.extend(claim(cluster, &reference.key).await);
    }
    objects.lost = lost_references(cluster, agent, objects.deployment.as_deref()).await;
    Ok(Some(objects))
}

/// The objects, and the keys of Secrets, that stable pods need and that no longer exist.
async fn lost_references(cluster: &dyn ClusterReader, agent: &Object, deployment: Option<&Object>) -> BTreeSet<String> {
    let mut still_used = BTreeMap::<ObjectKey, Vec<&str>>::new();
    let deployed = deployment.map(as_agent);
    if let Some(deployed) = &deployed {
        for reference in read_by_pods(deployed, agent.namespace()) {
            still_used.entry(reference.key.clone()).or_default().extend(reference.data_keys(deployed));
        }
    }
    let content = VersionContent::of(agent).unwrap_or_default();
    let mut lost = BTreeSet::new();
    for reference in read_by_pods(agent, agent.namespace()).filter(|reference| !reference.is_optional) {
        let mut needed = if reference.key.kind == Kind::SECRET { reference.data_keys(agent) } else { Vec::new() };
        let read = content.of_object(&reference.key).map_or(reference.key, ContentItem::copy_key);
        // Reading a Secret costs a request, and the tool prunes only what its template has dropped.
        if still_used.get(&read).is_some_and(|used| needed.iter().all(|key| used.contains(key))) {
            continue;
        }
        match cluster.get_unfiltered(&read).await {
            Ok(None) => lost.extend([read.to_string()]),
            Ok(Some(found)) => {
                needed.retain(|key| found.at("/data").is_none_or(|data| data.get(key).is_none()));
                lost.extend(needed.iter().map(|key| format!("key {key} of {read}")));
            }
            Err(_) => {}
        }
    }
    lost
}

/// The Kustomization, HelmRelease or Application that applies an `object`. `None`: there is none,
/// or it is unreadable or in another cluster. See [`Rules::tool_namespaces`] for `namespaces`.
pub async fn applier_of(cluster: &dyn ClusterReader, object: &Object, namespaces: &[String]) -> Option<Arc<Object>> {
    read_applier(cluster, object, namespaces).await.ok()?
}

/// Like [`applier_of`], but fails if another attempt may find it.
pub(super) async fn read_applier(
    cluster: &dyn ClusterReader,
    object: &Object,
    namespaces: &[String],
) -> Result<Option<Arc<Object>>, ClusterError> {
    let mut result = Ok(None);
    // Flux's first Kustomization applies itself.
    for key in DeployTool::release_keys(object, namespaces).iter().filter(|key| !object.is_named_by(key)) {
        match cluster.get(key).await {
            Ok(Some(found)) if DeployTool::of(object).is_some() || ToolStatus(&found).manages(&object.key()) => {
                return Ok(Some(found));
            }
            Ok(_) | Err(ClusterError::Forbidden { .. } | ClusterError::NotServed { .. }) => {}
            Err(error) => result = Err(error),
        }
    }
    result
}

/// The pods that wait for the verdict on an `agent`, or have done so. This costs a request.
pub(crate) async fn verdict_pods(cluster: &dyn ClusterReader, agent: &AgentKey) -> Vec<Arc<Object>> {
    let mut pods = of_others(cluster).list(&Kind::POD, Some(&agent.namespace)).await.unwrap_or_default();
    pods.retain(|pod| asks_for_verdict(pod, &agent.name));
    pods
}

/// Identifies what a `deployment` and its ConfigMaps have now. `None`: Deployment not found.
pub async fn release_id(
    cluster: &dyn ClusterReader,
    deployment: &ObjectKey,
) -> Result<Option<ReleaseId>, ClusterError> {
    let Some(deployment) = &foreign(cluster, deployment).await? else { return Ok(None) };
    Ok(Some(ReleaseId::new(deployment, &versioned_config_maps(cluster, deployment).await?)))
}

/// The ConfigMaps that are part of the version of a `deployment`.
pub(super) async fn versioned_config_maps(
    cluster: &dyn ClusterReader,
    deployment: &Object,
) -> Result<Vec<Arc<Object>>, ClusterError> {
    let mut config_maps = Vec::new();
    for key in config_maps_of(deployment) {
        config_maps.extend(cluster.get(&key).await?.filter(|config_map| !is_read_live(config_map)));
    }
    Ok(config_maps)
}

/// The objects of the other tool whose changes must wake a live `agent`.
pub(crate) fn watched_keys(agent: &Object, objects: &ToolObjects) -> BTreeSet<ObjectKey> {
    let mut keys = objects.deployment.as_deref().map(config_maps_of).unwrap_or_default();
    keys.insert(ObjectKey::new(Kind::SERVICE, agent.namespace(), service_name(agent)));
    keys.extend(objects.autoscaler.clone());
    keys
}

/// The ConfigMaps that the pods of a Deployment read.
pub(super) fn config_maps_of(deployment: &Object) -> BTreeSet<ObjectKey> {
    used_by_pods(deployment).into_iter().filter(|key| key.kind == Kind::CONFIG_MAP).collect()
}

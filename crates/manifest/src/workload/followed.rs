//! Joins an agent with the Deployment that it follows, and with the objects around that Deployment.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};

use super::rules::check_part;
use super::{WorkloadError, choose_service, complete};
use crate::rules::Rules;
use crate::syntax::node::{Content, Node};
use crate::syntax::source_text::Position;
use serin_api::inherited::untracked_labels;
use serin_api::names::{
    CLUSTER_CA, ON_EDIT_ANNOTATION, ON_EDIT_APPLY, PINNED_ANNOTATION, PORT_ANNOTATION, RESTART_ANNOTATION,
    STANDALONE_LABEL, TRACK_LABEL, WORKLOAD_LABEL,
};
use serin_api::references::read_by_pods;
use serin_api::version::content::{ContentItem, VersionContent, original_of, references_to_content};
use serin_api::version::{Edit, OnEdit, Version, annotate_pods, maintains_stable};
use serin_api::workload::{
    FOLLOWED_ACCOUNTS, RestartMarkers, RolloutMode, WORKLOAD, account_of, as_agent, pod_source,
    with_original_pull_policy,
};
use serin_base::object::{Kind, LabelSelector, Object, ObjectKey};

/// The JSON pointer to the field with which a Service ignores readiness. The watch indexes it.
pub const PUBLISHES_UNREADY: &str = "/spec/publishNotReadyAddresses";

/// The `manifest` of an agent with the version of `deployment`, or why it cannot be followed.
/// `around` has the Services of the namespace, and the ConfigMaps and claims that the pods use.
pub fn join(manifest: &Object, deployment: &Object, around: &[Arc<Object>], rules: &Rules) -> Result<Object, String> {
    let explain = |WorkloadError { field, message, hint }| format!("{field}: {message}; {hint}");
    let services = Vec::from_iter(around.iter().map(AsRef::as_ref).filter(|it| serves_pods_of(it, deployment)));
    let used = used_by_pods(deployment);
    let used = Vec::from_iter(used.iter().filter_map(|key| around.iter().find(|it| it.is_named_by(key))));
    let mut template = as_template(deployment);
    if maintains_stable(manifest) {
        let mut pods = template.spec()["template"].clone();
        RestartMarkers::remove_from(&mut pods);
        template.set(&["spec", "template"], pods);
    }
    if RolloutMode::of(manifest).runs_pods() {
        check_canaries(deployment, around, rules)?;
    }
    let service = with_fields(choose_service(manifest, &services).map_err(explain)?, &["selector", "ports"]);
    let mut agent = complete(manifest, &[&template, &service]).map_err(explain)?;
    if OnEdit::of(&agent) == OnEdit::RolloutAll {
        let (live, copied): (Vec<_>, Vec<_>) =
            used.into_iter().filter(|it| it.is_of(&Kind::CONFIG_MAP)).partition(|config_map| is_read_live(config_map));
        let content = VersionContent::new(copied.into_iter().map(|it| ContentItem::of_live(it)));
        VersionContent { applied: live.iter().map(|it| it.key().to_string()).collect(), ..content }
            .annotate(&mut agent);
    }
    Ok(agent)
}

/// Refuses a `deployment` whose pods Serin must not create, or that cannot run in two versions.
pub fn check_canaries(deployment: &Object, around: &[Arc<Object>], rules: &Rules) -> Result<(), String> {
    check_readiness_is_used(deployment, around)?;
    let mut exclusive = around.iter().filter(|object| object.texts("/spec/accessModes").eq(["ReadWriteOncePod"]));
    if let Some(claim) = exclusive.find(|claim| used_by_pods(deployment).contains(&claim.key())) {
        return Err(format!(
            "only one pod can mount {}, but a rollout runs two versions; use another access mode than ReadWriteOncePod",
            claim.key()
        ));
    }
    let mut rules = rules.clone();
    if rules.service_accounts.iter().any(|allowed| allowed == FOLLOWED_ACCOUNTS) {
        rules.service_accounts.extend(account_of(&deployment.spec()["template"]).map(str::to_owned));
    }
    let no_file = Node { at: Position::START, content: Content::Null };
    if let Some(error) = check_part(&as_template(deployment), &no_file, &rules).into_iter().next() {
        let hint = error.hint.as_deref().unwrap_or("remove it");
        return Err(format!("{}: {}: {}; {hint}", deployment.key(), error.field, error.message));
    }
    Ok(())
}

/// Refuses a Service among the `objects` that sends requests to unready pods of `deployment`.
pub fn check_readiness_is_used(deployment: &Object, objects: &[Arc<Object>]) -> Result<(), String> {
    let mut publishing = objects.iter().filter(|object| ignores_readiness(object));
    match publishing.find(|object| serves_pods_of(object, deployment)) {
        Some(service) => Err(format!(
            "{} has `publishNotReadyAddresses`, so it would send requests to an untested candidate; turn that off",
            service.key()
        )),
        None => Ok(()),
    }
}

/// Whether this is a Service that also sends requests to unready pods.
pub fn ignores_readiness(object: &Object) -> bool {
    object.at(PUBLISHES_UNREADY) == Some(&Value::Bool(true))
}

/// Whether pods read this ConfigMap itself, so that it is no part of a version.
pub fn is_read_live(config_map: &Object) -> bool {
    config_map.name() == CLUSTER_CA || config_map.annotation(ON_EDIT_ANNOTATION) == Some(ON_EDIT_APPLY)
}

/// The Service that replaces the one in `workloadRef.service`, if a release has removed that. It is
/// the only one with a cluster IP and the port of the `live` agent that selects the pods.
pub fn renamed_service<'a>(
    manifest: &Object,
    live: Option<&Object>,
    deployment: &Object,
    around: &'a [Arc<Object>],
) -> Option<&'a str> {
    let named = ObjectKey::new(Kind::SERVICE, manifest.namespace(), manifest.text("/spec/workloadRef/service")?);
    if !maintains_stable(manifest) || around.iter().any(|object| object.is_named_by(&named)) {
        return None;
    }
    let port = live.and_then(|live| pod_source(live).template()?.port());
    let mut fitting = around.iter().filter(|service| {
        let mut ports = service.spec()["ports"].as_array().into_iter().flatten();
        serves_pods_of(service, deployment)
            && service.spec()["clusterIP"] != "None"
            && port.is_none_or(|port| ports.any(|found| found["port"] == port))
    });
    let only = fitting.next()?;
    fitting.next().is_none().then(|| only.name())
}

/// The `manifest` with the template that the `live` agent was last joined with.
pub fn rejoin(manifest: &Object, live: &Object) -> Object {
    let mut agent = manifest.clone();
    agent.set(&["spec", WORKLOAD], Edit::with_edited_pods(live).spec()[WORKLOAD].clone());
    let version = Edit::of(live).map_or_else(|| Version::of(live), |edit| edit.version);
    version.content().into_iter().for_each(|content| content.annotate(&mut agent));
    annotate_pods(&mut agent);
    agent
}

/// The version that a `stable` Deployment of Serin runs, with these `copies` of ConfigMaps.
pub fn running_version(stable: &Object, copies: &[Arc<Object>]) -> Version {
    let (mut agent, mut content) = (as_agent(&as_template(stable)), VersionContent::default());
    for reference in references_to_content(&agent) {
        let Some(original) = original_of(&reference.key) else { continue };
        reference.rename(&mut agent, original.name.clone());
        if let Some(mut copy) = copies.iter().find(|it| it.is_named_by(&reference.key)).map(|it| Object::clone(it)) {
            copy.set(&["metadata", "name"], original.name);
            content.add(ContentItem::of_live(&copy));
        }
    }
    content.items.sort_by_key(ContentItem::key);
    Version::whole_of(agent.spec()).with_content(Some(content))
}

/// The objects that the pods of a Deployment name.
pub fn used_by_pods(deployment: &Object) -> BTreeSet<ObjectKey> {
    read_by_pods(&as_agent(deployment), deployment.namespace()).map(|it| it.key).collect()
}

/// Whether `object` is a Service that selects the pods of `deployment`.
pub fn serves_pods_of(object: &Object, deployment: &Object) -> bool {
    object.is_of(&Kind::SERVICE)
        && object.namespace() == deployment.namespace()
        && LabelSelector::of_labels(&object.spec()["selector"])
            .is_some_and(|it| it.selects_pods_of(&deployment.spec()["template"]))
}

/// What both versions take from a Deployment. Annotations stay behind, so that tools such as
/// Reloader change only the original. The selector is Serin's, because it cannot change later.
fn as_template(deployment: &Object) -> Object {
    let fields = ["template", "strategy", "minReadySeconds", "progressDeadlineSeconds", "revisionHistoryLimit"];
    let mut template = with_fields(deployment, &fields);
    template.set(&["spec", "template"], with_original_pull_policy(&deployment.spec()["template"]));
    template.set(&["metadata", "labels"], untracked_labels(deployment));
    template.set(&["spec", "selector", "matchLabels", WORKLOAD_LABEL], deployment.name());
    let labels = json!({WORKLOAD_LABEL: null, TRACK_LABEL: null, STANDALONE_LABEL.0: null});
    let own = json!({"labels": labels, "annotations": {PINNED_ANNOTATION: null, PORT_ANNOTATION: null, RESTART_ANNOTATION: null}});
    template.merge(&json!({"spec": {"template": {"metadata": own}}}));
    if template.at("/spec/template/metadata/annotations") == Some(&json!({})) {
        template.merge(&json!({"spec": {"template": {"metadata": {"annotations": null}}}}));
    }
    template
}

fn with_fields(object: &Object, fields: &[&str]) -> Object {
    let mut part = Object::bare(&object.key());
    fields.iter().for_each(|field| part.set(&["spec", field], object.spec()[field].clone()));
    part
}

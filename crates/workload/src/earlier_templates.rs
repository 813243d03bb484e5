//! The Deployments that earlier releases render from the same inputs.
//!
//! An upgrade must not replace pods. Serin recognizes a live Deployment of an earlier release by
//! these, and keeps it until the agent changes. A release that changes the pod template adds a
//! function here that undoes the change.

use serde_json::Value;

use super::container::{ENDPOINT_REMOVAL_SECONDS, sleep_before_stop};
use super::pod::service_links;
use super::volumes::PROVIDERS_VOLUME;
use super::{Facades, proxy_drain};
use serin_api::names::{PROVIDERS_ANNOTATION, STANDALONE_LABEL, STARTUP_HASH_ANNOTATION};
use serin_base::object::Object;

/// The Deployments that earlier releases render for `agent` instead of `rendered`, newest first.
pub fn earlier_deployments(agent: &Object, rendered: &Object) -> Vec<Object> {
    let previous = without_drain(agent, rendered);
    let base = previous.as_ref().unwrap_or(rendered);
    let older = of_0_2_0(agent, base).into_iter().chain(of_0_1_0(base));
    previous.into_iter().chain(older).collect()
}

/// Pods with a `drainTimeout` have changed after 0.4.0, and others with the preset after 0.7.0.
fn without_drain(agent: &Object, rendered: &Object) -> Option<Object> {
    let facades = Facades::of(agent)?;
    let mut deployment = rendered.clone();
    let annotations = deployment.fields_mut().get_mut("spec")?.pointer_mut("/template/metadata/annotations")?;
    proxy_drain::remove(&facades, annotations.as_object_mut()?)?;
    Some(deployment)
}

/// Only the default of standalone agents has changed. A value that the user sets is an edit.
fn of_0_2_0(agent: &Object, rendered: &Object) -> Option<Object> {
    let has_default = rendered.label(STANDALONE_LABEL.0).is_some() && service_links(agent.spec()).is_none();
    let mut deployment = has_default.then(|| rendered.clone())?;
    remove(deployment.fields_mut().get_mut("spec")?.pointer_mut("/template/spec")?, "enableServiceLinks");
    Some(deployment)
}

/// `None` for a standalone agent, which that release cannot run.
fn of_0_1_0(rendered: &Object) -> Option<Object> {
    if rendered.label(STANDALONE_LABEL.0).is_some() {
        return None;
    }
    let mut deployment = rendered.clone();
    let template = deployment.fields_mut().get_mut("spec")?.get_mut("template")?;
    remove(&mut template["metadata"]["annotations"], STARTUP_HASH_ANNOTATION);
    remove(&mut template["metadata"]["annotations"], PROVIDERS_ANNOTATION);
    remove_item(&mut template["spec"], "volumes", PROVIDERS_VOLUME);
    let containers = template["spec"]["containers"].as_array_mut()?;
    containers.iter_mut().for_each(|container| remove_item(container, "volumeMounts", PROVIDERS_VOLUME));
    let (facade, others) = containers.split_first_mut()?;
    facade["lifecycle"] = sleep_before_stop(ENDPOINT_REMOVAL_SECONDS);
    if let [runtime] = others {
        remove(facade, "startupProbe");
        remove(runtime, "lifecycle");
    } else {
        remove_item(facade, "ports", "metrics");
        for probe in ["readinessProbe", "livenessProbe"] {
            facade[probe]["httpGet"]["port"] = facade["ports"][0]["containerPort"].clone();
        }
    }
    Some(deployment)
}

fn remove(object: &mut Value, field: &str) {
    if let Some(fields) = object.as_object_mut() {
        fields.remove(field);
    }
}

/// Removes the item with this name from a list, and the list if it is then empty.
fn remove_item(object: &mut Value, list: &str, name: &str) {
    let Some(items) = object.get_mut(list).and_then(Value::as_array_mut) else { return };
    items.retain(|item| item["name"] != name);
    if items.is_empty() {
        remove(object, list);
    }
}

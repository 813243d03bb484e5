//! Deployments of an earlier release of Serin keep their pod template until the agent changes, so
//! that an upgrade replaces no pod.
//!
//! Such a Deployment has an annotation with the hash of the Deployment that Serin would apply
//! instead. So Serin also notices changes that the earlier template does not show, such as
//! `externalAuth`.

use serin_api::names::{
    APPLIED_ANNOTATION, MANAGED_BY_LABEL, PENDING_TEMPLATE_ANNOTATION, VERSION_ANNOTATION, WORKLOAD_LABEL,
};
use serin_api::workload::{MANAGER_OF_PODS, main_container};
use serin_base::object::Object;
use serin_manifest::apply::{add_hash, hash_of};
use serin_workload::earlier_deployments;

/// The Deployment to apply instead of `desired`, if `live` is what an earlier release renders from
/// the same inputs. Both `desired` and the result have their hash. `None`: the agent has changed,
/// or its pods have the current template.
pub(super) fn kept_deployment(agent: &Object, live: &Object, desired: &Object) -> Option<Object> {
    let hash = desired.annotation(APPLIED_ANNOTATION)?;
    let applied = live.annotation(APPLIED_ANNOTATION).filter(|applied| *applied != hash)?;
    let mut rendered = desired.clone();
    rendered.remove_annotation(APPLIED_ANNOTATION);
    let pending = live.annotation(PENDING_TEMPLATE_ANNOTATION);
    let is_unchanged = match pending {
        Some(pending) => has_same_inputs(agent, pending, &rendered),
        None => is_observed(agent),
    };
    if !is_unchanged {
        return None;
    }
    earlier_deployments(agent, &rendered).into_iter().find_map(|mut earlier| {
        let path = ["metadata", "annotations", PENDING_TEMPLATE_ANNOTATION];
        pending.into_iter().for_each(|pending| earlier.set(&path, pending));
        (hash_of(&earlier) == applied).then(|| {
            earlier.set(&path, hash);
            add_hash(&mut earlier);
            earlier
        })
    })
}

/// Whether `hash` is that of `rendered`, or of what an earlier release renders instead.
pub(super) fn has_same_inputs(agent: &Object, hash: &str, rendered: &Object) -> bool {
    hash == hash_of(rendered)
        || is_observed(agent) && earlier_deployments(agent, rendered).iter().any(|earlier| hash_of(earlier) == hash)
}

/// Whether the spec was the same before the upgrade, as far as a status tells. The hashes of
/// earlier releases do not cover all of its fields.
fn is_observed(agent: &Object) -> bool {
    agent.integer("/status/observedGeneration").is_none_or(|observed| observed == agent.generation())
}

/// Serin 0.3.0 overwrote the team's `managed-by` label. Running pods keep that value.
pub(super) fn keep_overwritten_label(live: &Object, desired: &mut Object) {
    let image = |it: &Object| {
        it.spec()["template"].pointer(&main_container(&it.spec()["template"])).map(|it| it["image"].clone())
    };
    if live.text(MANAGER_OF_PODS) == Some(MANAGED_BY_LABEL.1)
        && live.label(WORKLOAD_LABEL).is_some()
        && desired.annotation(VERSION_ANNOTATION).is_none_or(|it| live.annotation(VERSION_ANNOTATION) == Some(it))
        && image(live) == image(desired)
    {
        desired.set(&["spec", "template", "metadata", "labels", MANAGED_BY_LABEL.0], MANAGED_BY_LABEL.1);
    }
}

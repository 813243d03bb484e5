//! The objects that name the Deployment, or read it on behalf of its autoscaler.

use serde_json::Value;

use super::CheckedApp;
use crate::workload::{AUTOSCALER_KINDS, followed_deployment, scaled_deployment, stable_name};
use serin_base::object::Object;

/// What a rollout means for `other`.
pub(super) fn effect(app: &CheckedApp<'_>, other: &Object) -> Option<String> {
    let kind = other.kind();
    if kind.kind == "TriggerAuthentication" {
        return of_trigger_authentication(app, other);
    }
    let spec = other.spec();
    let scaled = scaled_deployment(other).or_else(|| deployment_in(&spec["scaleTargetRef"]));
    let target =
        scaled.or_else(|| deployment_in(&spec["targetRef"])).or_else(|| deployment_in(&spec["workloadRef"]))?;
    let stable = stable_name(app.agent);
    if target != app.agent.name() && target != stable {
        return None;
    }
    let has_pods = target == stable;
    let is_followed = followed_deployment(app.agent).is_some();
    let effect = match &*kind.kind {
        "Canary" | "Rollout" => "also rolls out the Deployment, and conflicts with Serin",
        // That is more than a warning: `Guarded` has the reason `OtherAutoscaler`.
        _ if !has_pods && AUTOSCALER_KINDS.contains(&kind) => return None,
        _ if scaled.is_some() && is_followed => {
            "conflicts with Serin's scaling; remove it, and set `runtime.autoscaling`"
        }
        _ if scaled.is_some() => {
            "also scales the Deployment, which is not supported; Serin follows one HorizontalPodAutoscaler or ScaledObject"
        }
        _ if !has_pods => return Some(format!("has no effect on the pods that Serin runs; let it target {stable}")),
        // The advice above must end the warning.
        _ if is_followed => return None,
        "VerticalPodAutoscaler" => "tunes only the stable pods; the candidate gets the resources in git",
        _ => "targets the Deployment, so it does not apply to the candidate",
    };
    Some(effect.to_owned())
}

fn deployment_in(reference: &Value) -> Option<&str> {
    let is_deployment = reference["kind"].as_str().is_none_or(|kind| kind == "Deployment");
    if is_deployment { reference["name"].as_str() } else { None }
}

fn of_trigger_authentication(app: &CheckedApp<'_>, other: &Object) -> Option<String> {
    let spec = other.spec();
    let reads_pods = !spec["env"][0].is_null() || spec["podIdentity"]["identityOwner"] == "workload";
    let is_used = app.keda_triggers().iter().any(|trigger| trigger["authenticationRef"]["name"] == other.name());
    (reads_pods && is_used).then(|| {
        "takes credentials from a pod template, but KEDA scales the AgentRollout, which has none; \
         use `secretTargetRef` or KEDA's own identity"
            .to_owned()
    })
}

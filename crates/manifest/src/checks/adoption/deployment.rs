//! The fields of a Deployment that a rollout cannot honour.

use super::guarded_workload;
use crate::assemble::Desired;
use crate::file::about_field;
use crate::syntax::diagnostic::{CheckRule, Diagnostic};
use serin_api::AgentRuntime;
use serin_api::names::PROGRESS_DEADLINE_ANNOTATION;
use serin_api::preset::has_routes;
use serin_api::references::read_by_pods;
use serin_api::workload::{UpdateLimits, Workload};
use serin_base::object::{Object, ObjectKey};

pub(super) fn unhonoured_fields(agent: &Object, workload: Workload<'_>) -> Vec<String> {
    let Ok(runtime) = AgentRuntime::read(agent) else { return Vec::new() };
    let (spec, template, is_scaled) = (workload.deployment_spec(), workload.template(), runtime.autoscaling.is_some());
    let total = runtime.autoscaling.map_or(runtime.total_replicas(), |it| it.first_replicas(1));
    let (limits, routing) = (UpdateLimits::of(spec, total), &agent.spec()["rollout"]["trafficRouting"]);
    let can_give_way = limits.max_unavailable > 0 && routing.is_object() && !has_routes(agent.spec());
    let has_surge = !spec["strategy"]["rollingUpdate"]["maxSurge"].is_null() && limits.max_surge < total;
    let needs_own_node =
        !template["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0].is_null();
    let has_short_deadline = spec["progressDeadlineSeconds"].as_u64().is_some_and(|seconds| seconds < 600);
    let notes = [
        (spec["paused"] == true, "`paused` of the Deployment is ignored; to hold rollouts, use a freeze"),
        (total == 0 && !is_scaled, "the Deployment has `replicas: 0`, so rollouts wait until it has pods"),
        (
            spec["replicas"].is_null() && !is_scaled,
            "the Deployment has no `replicas`, so Serin runs one pod, and undoes `kubectl scale`",
        ),
        (
            has_surge && limits.max_surge > 0,
            "`maxSurge` is not honoured between the versions: a step starts all of its pods at once, if they fit",
        ),
        (
            has_surge && limits.max_surge == 0 && !can_give_way,
            "`maxSurge: 0` is not honoured: stable keeps its only pod, and with routes all pods, while the candidate starts",
        ),
        (
            needs_own_node && !can_give_way,
            "the pods have a required anti-affinity, so a candidate without a spare node is rolled back",
        ),
        (
            has_short_deadline && agent.annotation(PROGRESS_DEADLINE_ANNOTATION).is_none(),
            "`progressDeadlineSeconds` below 600 does not apply to the candidate; set the annotation serin.dev/progress-deadline",
        ),
        (
            !template["spec"]["readinessGates"][0].is_null(),
            "the pod template has `readinessGates`; a gate that waits for the Service never opens during the tests at weight 0",
        ),
    ];
    notes.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note.to_owned()).collect()
}

/// The claims that the pods mount, each with its access modes if it is in git.
fn claims(desired: &Desired, agent: &Object) -> impl Iterator<Item = (ObjectKey, Vec<String>)> {
    let keys =
        read_by_pods(agent, agent.namespace()).map(|it| it.key).filter(|key| key.kind.kind == "PersistentVolumeClaim");
    keys.map(|key| {
        let modes =
            desired.objects.get(&key).map(|it| it.object().texts("/spec/accessModes").map(str::to_owned).collect());
        (key, modes.unwrap_or_default())
    })
}

/// Warns of claims with which no rollout can succeed.
pub(in crate::checks) fn exclusive_claims(desired: &Desired, agent: &Object) -> Vec<Diagnostic> {
    let exclusive = guarded_workload(agent)
        .into_iter()
        .flat_map(|_| claims(desired, agent))
        .filter(|(_, modes)| *modes == ["ReadWriteOncePod"]);
    let warning = |(key, _): (ObjectKey, _)| {
        let message = format!(
            "only one pod can mount a ReadWriteOncePod claim, so each candidate of {} fails",
            agent.agent_key()
        );
        about_field(&key, &desired.objects[&key], CheckRule::Suspicious, "spec.accessModes", message).hint(
            "a rollout runs two versions at the same time; move the data to a database, or to a ReadWriteMany volume",
        )
    };
    exclusive.map(warning).collect()
}

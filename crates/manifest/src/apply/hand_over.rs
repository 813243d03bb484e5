//! Decides whether an agent may take the objects of its `workloadRef` from whoever has them now.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::Desired;
use crate::apply::managed_fields::take_entries;
use crate::apply::ownership::{SourceViews, tracked_by};
use serin_api::names::{HANDED_OVER_ANNOTATION, MANAGED_BY_LABEL, WORKLOAD_LABEL};
use serin_api::workload::{MANAGER_OF_PODS, Workload, WorkloadOwner, pod_source, scaled_deployment, workload_objects};
use serin_base::ids::{SourceName, Uid};
use serin_base::object::{CONTROLLER_ANNOTATION, FieldManager, Kind, Object, ObjectKey};

pub(super) const HELM_RELEASE: &str = "meta.helm.sh/release-name";
pub(super) const HELM_NAMESPACE: &str = "meta.helm.sh/release-namespace";

/// A tool that applies manifests, and would undo what Serin writes.
struct OtherTool {
    name: &'static str,
    /// Where it marks its objects: the map in `metadata`, and the key.
    marks: &'static [(&'static str, &'static str)],
    /// Its field manager, if it can also work without a mark.
    manager: Option<&'static str>,
    /// How to stop it, so that its objects stay even if a parent applies its own resource from git.
    /// `{}` is the value of the mark.
    way_out: &'static str,
}

/// Flux installs charts with Helm, so it comes first.
const OTHER_TOOLS: [OtherTool; 3] = [
    OtherTool {
        name: "Flux",
        marks: &[("labels", "kustomize.toolkit.fluxcd.io/name"), ("labels", "helm.toolkit.fluxcd.io/name")],
        manager: None,
        way_out: "commit `suspend: true` for the Kustomization or HelmRelease {}, wait until the cluster has that, and remove it in a \
                  second commit (if it also applies other apps, see docs/guides/existing-deployment.md)",
    },
    OtherTool {
        name: "Argo CD",
        marks: &[("annotations", "argocd.argoproj.io/tracking-id"), ("labels", "argocd.argoproj.io/instance")],
        manager: Some("argocd-controller"),
        way_out: "commit its Application without a finalizer and without delete hooks, wait until the live Application has no \
                  finalizer, and remove it in a second commit (for an ApplicationSet, see docs/guides/existing-deployment.md)",
    },
    OtherTool {
        name: "Helm",
        marks: &[("annotations", HELM_RELEASE)],
        manager: None,
        way_out: "stop running `helm upgrade`, remove the release but not its objects with `kubectl delete secret -n {namespace} \
                  -l owner=helm,name={}`",
    },
];

/// Whether a label or an annotation says which other tool applies an object.
pub fn is_mark_of_other_tool(name: &str) -> bool {
    // Helm and Flux set `namespace` beside each `name`.
    let of_name = name.strip_suffix("space").unwrap_or(name);
    OTHER_TOOLS.iter().flat_map(|tool| tool.marks).any(|(_, mark)| *mark == of_name)
}

/// What the cluster has before the manifest of an agent is applied.
pub struct LiveWorkload<'a> {
    pub agent: Option<&'a Object>,
    /// The objects with the names of those in the manifest, and the autoscalers of its Deployment.
    pub objects: &'a [Arc<Object>],
}

/// Why the objects of a `live` agent cannot get the owner that its `manifest` asks for.
fn why_owner_must_stay(live: &Object, manifest: &Object) -> Option<&'static str> {
    match (WorkloadOwner::of(live), WorkloadOwner::of(manifest)) {
        (before, after) if before == after => None,
        (WorkloadOwner::OtherTool, _) | (_, WorkloadOwner::OtherTool) => {
            Some("an agent cannot get or lose `workloadRef.follow`; remove the agent first")
        }
        _ => Some("an agent cannot get or lose `workloadRef`, because selectors cannot change; remove the agent first"),
    }
}

/// Why the `manifest` of an agent must not be applied, because of its `workloadRef`. It is from
/// `source`, which has the manifests `desired`.
pub fn why_not_handed_over(
    manifest: &Object,
    live: &LiveWorkload<'_>,
    desired: &Desired,
    (source, sources): (&SourceName, &SourceViews<'_>),
) -> Option<String> {
    if let Some(why) = live.agent.and_then(|live| why_owner_must_stay(live, manifest)) {
        return Some(why.to_owned());
    }
    let in_git = desired.objects.get(&manifest.key()).map(|it| it.object());
    if let Some(why) =
        live.agent.zip(in_git).and_then(|(live, in_git)| why_stable_is_cut_off([live, manifest, &in_git]))
    {
        return Some(why);
    }
    let wanted = workload_objects(manifest);
    let find = |live: &Object| wanted.iter().find(|it| it.is_named_by(&live.key()));
    let mut dropped =
        live.agent.map(workload_objects).into_iter().flatten().filter(|it| find(it).is_none()).map(|it| it.key());
    if let Some(key) = dropped.clone().find(|key| sources.skips(key, source)) {
        return Some(format!("{key} belongs to the agent, so it cannot be skipped; first remove the agent"));
    }
    if let Some(key) = dropped.find(|key| desired.invalid.contains(key) || !desired.allows_pruning()) {
        return Some(format!(
            "{key} would be deleted, but its manifest may only be invalid; correct the errors in git"
        ));
    }
    live.objects.iter().find_map(|live| {
        let (key, owner) = (live.key(), live.label(WORKLOAD_LABEL));
        let Some(written) = find(live) else {
            return why_competing(live, manifest.name(), &wanted);
        };
        if let Some(why) = why_applied_by_other(live, written).or_else(|| why_label_is_missing(live, &wanted)) {
            return Some(why);
        }
        if live.at("/metadata/ownerReferences/0").is_some() || owner.is_some_and(|owner| owner != manifest.name()) {
            return Some(format!("{key} belongs to another agent or controller; first remove it from that owner"));
        }
        match (owner, tracked_by(live)) {
            (Some(_), _) => None,
            (None, None) => sources.adoption_refusal(&key, source),
            (None, tracked) => sources.refusal(&key, tracked, source),
        }
    })
}

/// Why a `live` object that git lacks fights with Serin over the replicas of a Deployment.
fn why_competing(live: &Object, deployment: &str, wanted: &[Object]) -> Option<String> {
    scaled_deployment(live).filter(|scaled| *scaled == deployment)?;
    let owner = live.at("/metadata/ownerReferences/0").filter(|owner| owner["kind"] == *Kind::SCALED_OBJECT.kind);
    let key = owner
        .and_then(|it| it["name"].as_str())
        .map_or_else(|| live.key(), |name| ObjectKey::new(Kind::SCALED_OBJECT, live.namespace(), name));
    let is_foreign = !wanted.iter().any(|it| it.is_named_by(&key));
    is_foreign.then(|| format!("{key} scales the Deployment too; make it the only autoscaler in git, or delete it"))
}

/// The Service changes at once, while stable keeps its pods until the promotion. So an edit of both
/// must leave a Service that serves the pods of stable.
fn why_stable_is_cut_off(agents: [&Object; 3]) -> Option<String> {
    let [Some(live), Some(next), Some(in_git)] = agents.map(|agent| pod_source(agent).template()) else {
        return None;
    };
    let selector = |it: Workload<'_>| it.part(&Kind::DEPLOYMENT).map(|it| it["spec"]["selector"].clone());
    if selector(live) != selector(next) {
        Some("the selector of a Deployment cannot change".to_owned())
    } else if next.template() == in_git.template() {
        None
    } else if !next.is_selected() {
        Some("the Service would no longer select the pods of stable; roll out the new labels first".to_owned())
    } else {
        let port = live.target_port().filter(|port| Some(*port) != next.target_port())?;
        Some(format!(
            "the Service would no longer reach the pods of stable on port {port}; give this port a name, let that \
             be promoted, and use the name as `targetPort`. Then each version can have its own number"
        ))
    }
}

/// The pods of a `live` Deployment may still have the `managed-by` label that Serin 0.3.0 has set.
fn why_label_is_missing(live: &Object, wanted: &[Object]) -> Option<String> {
    let (label, overwritten) = MANAGED_BY_LABEL;
    let selected = wanted.iter().find(|it| it.is_of(&Kind::SERVICE))?.spec()["selector"][label].as_str()?;
    (live.text(MANAGER_OF_PODS) == Some(overwritten) && selected != overwritten).then(|| {
        format!(
            "the Service would not select the stable pods, which lack {label}={selected}; first promote any new version"
        )
    })
}

/// Only the Deployment is asked, so that one command hands all objects over.
fn why_applied_by_other(live: &Object, written: &Object) -> Option<String> {
    if !live.is_of(&Kind::DEPLOYMENT) || live.annotation(HANDED_OVER_ANNOTATION).is_some() {
        return None;
    }
    let managers = live.at("/metadata/managedFields").and_then(Value::as_array);
    OTHER_TOOLS.iter().find_map(|OtherTool { name: tool, marks, manager, way_out }| {
        let mark = |object: &'_ Object, (map, key): &(&str, &str)| object.fields()["metadata"][map][key].as_str().map(str::to_owned);
        let marked = marks.iter().filter(|it| mark(written, it).is_none()).find_map(|it| mark(live, it));
        let is_manager = managers.into_iter().flatten().any(|entry| manager.is_some_and(|it| entry["manager"] == it));
        let namespace = live.annotation(HELM_NAMESPACE).unwrap_or(live.namespace());
let way_out = way_out.replace("{namespace}", namespace).replace("{}", &marked.or(is_manager.then(String::new))?);
        Some(format!(
            "{tool} applies {}; to hand it over, {way_out}; then run `kubectl annotate -n {} deployment {} {HANDED_OVER_ANNOTATION}=true`",
            live.key(),
            live.namespace(),
            live.name(),
        ))
    })
}

/// The merge patch with which the agent `name` takes an object. The next apply then removes all
/// that earlier tools have set and git does not have.
pub fn take_over(live: &Object, name: &str, uid: &Uid) -> Value {
    let is_taken = |entry: &Value| {
        let is_own = entry["operation"] == "Apply" && entry["manager"] == FieldManager::Rollout.as_str();
        !is_own && entry["fieldsV1"].get("f:spec").is_some()
    };
    let mut patch = take_entries(live, FieldManager::Rollout.as_str(), is_taken).unwrap_or_else(|| json!({}));
    let metadata = &mut patch["metadata"];
    metadata["labels"] = json!({WORKLOAD_LABEL: name});
    metadata["annotations"] = json!({CONTROLLER_ANNOTATION: uid.as_str(), HANDED_OVER_ANNOTATION: null});
    for (map, key) in OTHER_TOOLS.iter().flat_map(|tool| tool.marks) {
        metadata[map][key] = Value::Null;
    }
    patch
}

/// The merge patch that removes the marks of [`take_over`] from an object that git has as
/// `written`.
pub fn give_back(written: &Object) -> Value {
    let labels = json!({WORKLOAD_LABEL: null, MANAGED_BY_LABEL.0: written.label(MANAGED_BY_LABEL.0)});
    json!({"metadata": {"labels": labels, "annotations": {CONTROLLER_ANNOTATION: null}}})
}

//! The checks of one document that belongs to a `workloadRef`, or may belong to one.

use serde_json::{Map, Value};

use crate::rules::Rules;
use crate::syntax::{CheckRule, Diagnostic, Node, quote};
use serin_api::version::maintains_stable;
use serin_api::workload::autoscaling::{AutoscalerKind, Autoscaling};
use serin_api::workload::{
    RolloutMode, WORKLOAD, account_of, adopts_objects, below_baseline, checks_release, followed_deployment,
    referenced_kind, revert_paths, rights_on_node, workload_kind,
};
use serin_base::object::{Kind, Object, non_null};

/// Checks which fields the spec of an agent needs, and which it must not have.
pub(crate) fn check_agent(agent: &Object, root: &Node) -> Vec<Diagnostic> {
    let (Some(spec), mut found) = (agent.spec().as_object(), Vec::new()) else { return Vec::new() };
    let invalid = |field: &str, message: &str| root.diagnostic(CheckRule::InvalidField, field, message);
    if spec.contains_key(WORKLOAD) {
        found.push(invalid("spec.workload", "only Serin sets this field").hint("remove it"));
    }
    if workload_kind(agent).has_pack() {
        let missing = ["facades", "promptPackRef"].into_iter().filter(|field| !spec.contains_key(*field));
        let error =
            |field| root.diagnostic(CheckRule::MissingField, &format!("spec.{field}"), "this field is required");
        found.extend(missing.map(error));
        return found;
    }
    // An adopted Deployment brings its own replicas and autoscaler.
    let runtime = if adopts_objects(agent) { None } else { spec.get("runtime").and_then(Value::as_object) };
    let is_allowed =
        |field: &str| ["workloadRef", WORKLOAD, "rollout"].contains(&field) || field == "runtime" && runtime.is_some();
    let of_runtime =
        runtime.into_iter().flat_map(Map::keys).filter(|field| !["replicas", "autoscaling"].contains(&field.as_str()));
    let others =
        spec.keys().filter(|field| !is_allowed(field)).cloned().chain(of_runtime.map(|it| format!("runtime.{it}")));
    let of_packs = ["rollout.candidate", "rollout.trigger"].into_iter();
    let of_packs = of_packs.filter(|field| non_null(agent.spec(), &format!("/{}", field.replace('.', "/"))).is_some());
    let kind = referenced_kind(agent).kind;
    for field in others.chain(of_packs.map(str::to_owned)) {
        let error = invalid(&format!("spec.{field}"), "not allowed with `workloadRef`");
        found.push(error.hint(format!("remove it, and edit the {kind} to change the pods")));
    }
    if let Some(name) = agent.text("/spec/workloadRef/name").filter(|name| *name != agent.name()) {
        let error = invalid("spec.workloadRef.name", &format!("the agent must have the name of its {kind}"));
        found.push(error.hint(format!("set `metadata.name` to {}", quote(name))));
    }
    found
}

/// Checks `workloadRef.follow` of an agent.
pub(crate) fn check_follow(agent: &Object, root: &Node, rules: &Rules) -> Vec<Diagnostic> {
    const FIELD: &str = "spec.workloadRef.follow";
    let mut found = Vec::new();
    let written = root.get("spec").map(|spec| spec.entries("workloadRef")).unwrap_or_default();
    if followed_deployment(agent).is_none() {
        let empty = written.iter().filter(|entry| entry.key == "follow");
        return empty
            .map(|_| {
                root.diagnostic(CheckRule::InvalidField, FIELD, "expected an object, got null")
                    .hint("write `follow: {}`")
            })
            .collect();
    }
    if checks_release(agent) && !maintains_stable(agent) {
        let name = RolloutMode::of(agent).check_field();
        let error = root.diagnostic(CheckRule::InvalidField, &format!("{FIELD}.{name}"), "requires the preset `safe`");
        found.push(error.hint("remove `rollout.preset` and the annotation `serin.dev/on-edit`"));
    }
    for (index, path) in revert_paths(agent).iter().enumerate() {
        let (field, text) = (format!("{FIELD}.revertPaths[{index}]"), path.as_str());
        if text.split('/').any(|part| part == "..") || text.contains(|it: char| it.is_control() || "\\*,".contains(it))
        {
            let error = root.diagnostic(CheckRule::InvalidField, &field, format!("invalid value {}", quote(text)));
            found.push(error.hint(
                "name a file or a directory from the root of the repository, without `..`, commas and wildcards",
            ));
        } else if !rules
            .revert_paths
            .iter()
            .any(|allowed| allowed.overlaps(path) && allowed.as_str().len() <= text.len())
        {
            let error = root.diagnostic(
                CheckRule::NotGranted,
                &field,
                format!("path {} is not allowed for this source", quote(text)),
            );
            found.push(error.hint("add it to the setting `revertPaths` of the source, or to `--revert-path`"));
        }
    }
    let is_keda = Autoscaling::read(agent.spec()).is_some_and(|it| it.kind == AutoscalerKind::Keda);
    if is_keda && agent.at("/spec/runtime/autoscaling/keda/triggers/0").is_none() {
        let error = root.diagnostic(
            CheckRule::MissingField,
            "spec.runtime.autoscaling.keda.triggers",
            "this field is required with `workloadRef`",
        );
        found.push(error.hint("copy the triggers of your ScaledObject"));
    }
    found
}

/// The errors that an object has if an agent refers to it.
pub(crate) fn check_part(object: &Object, root: &Node, rules: &Rules) -> Vec<Diagnostic> {
    let (spec, mut found) = (object.spec(), Vec::new());
    let unsupported = |field: &str, message: &str| root.diagnostic(CheckRule::Unsupported, field, message);
    if non_null(spec, "/externalIPs/0").is_some() {
        found.push(unsupported(
            "spec.externalIPs",
            "the Service of an agent must not take the traffic of other addresses",
        ));
    }
    let version = Kind::HORIZONTAL_POD_AUTOSCALER.api_version();
    if object.is_of(&Kind::HORIZONTAL_POD_AUTOSCALER) && object.text("/apiVersion") != Some(&version) {
        found.push(unsupported("apiVersion", "unsupported version").hint(format!("use `apiVersion: {version}`")));
    }
    if object.is_of(&Kind::SCALED_OBJECT) {
        let triggers = root.get("spec").map(|spec| spec.items("triggers")).unwrap_or_default();
        found.extend(variables_in_triggers(root, ("spec.triggers", triggers), CheckRule::Unsupported));
    }
    if !object.is_of(&Kind::DEPLOYMENT) {
        return found;
    }
    let containers = spec["template"]["spec"]["containers"].as_array().map_or(0, Vec::len).max(1);
    let images = (0..containers).map(|index| format!("template.spec.containers[{index}].image"));
    for field in ["selector.matchLabels".to_owned()].into_iter().chain(images) {
        if non_null(spec, &format!("/{}", field.replace(['.', '['], "/").replace(']', ""))).is_none() {
            found.push(root.diagnostic(CheckRule::MissingField, &format!("spec.{field}"), "this field is required"));
        }
    }
    if spec["strategy"]["type"] == "Recreate" {
        let error = unsupported("spec.strategy.type", "a rollout runs two versions at the same time");
        found.push(error.hint("use `RollingUpdate`, if the agent allows that, or `workloadRef.follow.inPlace`"));
    }
    let others = below_baseline(&spec["template"])
        .into_iter()
        .map(|path| (path, "not allowed by the baseline Pod Security Standard"));
    for (path, why) in rights_on_node(&spec["template"]).into_iter().chain(others) {
        found.push(root.diagnostic(CheckRule::InvalidField, &format!("spec.template.{path}"), why));
    }
    let is_allowed = |account: &&str| rules.service_accounts.iter().any(|allowed| allowed == account);
    if let Some(account) = account_of(&spec["template"]).filter(|account| !is_allowed(account)) {
        let message = format!("ServiceAccount {} is not allowed for this source", quote(account));
        let error = root.diagnostic(CheckRule::NotGranted, "spec.template.spec.serviceAccountName", message);
        let other = if account == "default" { ", or set `automountServiceAccountToken: false`" } else { "" };
        found.push(error.hint(format!("add it to the setting `serviceAccounts` of the source{other}")));
    }
    found
}

/// Reports each setting of the KEDA `triggers` at `path` that reads a variable of the pods.
pub(crate) fn variables_in_triggers(
    root: &Node,
    (path, triggers): (&str, &[Node]),
    rule: CheckRule,
) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    for (i, trigger) in triggers.iter().enumerate() {
        for entry in trigger.entries("metadata").iter().filter(|entry| entry.key.ends_with("FromEnv")) {
            let field = format!("{path}[{i}].metadata.{}", entry.key);
            let message = "KEDA cannot find this variable: it scales the AgentRollout, which has no pod template";
            let finding = root.diagnostic(rule, &field, message);
            found.push(finding.hint("put the value in a TriggerAuthentication, and name it in `authenticationRef`"));
        }
    }
    found
}

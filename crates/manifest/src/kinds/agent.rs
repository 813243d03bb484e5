//! Checks of AgentRuntimes that a schema cannot express.

use std::sync::Arc;

use super::{keda, rollout, standalone};
use crate::syntax::names::MAX_LABEL;
use crate::syntax::{CheckRule, Diagnostic, Node, names, quote};
use crate::workload;
use serin_api::AgentRuntime;
use serin_api::names::candidate_deployment;
use serin_api::preset;
use serin_api::preset::Preset;
use serin_api::prompt_pack::parse_version;
use serin_api::version::{OnEdit, has_steps};
use serin_api::workload::pod_source;
use serin_base::object::Object;

const STEPS: &str = "spec.rollout.steps";

/// Checks the AgentRuntime `object`, whose document is `root`.
pub(crate) fn check(object: &Object, root: &Node) -> Vec<Diagnostic> {
    let mut found: Vec<Diagnostic> = check_name(object, root).into_iter().collect();
    let of_workload = workload::rules::check_agent(object, root);
    let is_reported = |path: &str| of_workload.iter().any(|error| path.starts_with(&error.field));
    found.extend(of_workload.iter().cloned());
    let object = &*preset::resolved(Arc::new(object.clone()));
    found.extend(check_on_edit(object, root));
    check_facades(object, root, &mut found);
    check_references(object, root, &mut found);
    if let Some(standalone) = pod_source(object).container() {
        found.extend(standalone::check(object, standalone, root));
    } else if object.at("/spec/externalAuth/clientKeys").is_some_and(|keys| !keys.is_null()) {
        let message = format!("the pods of this agent can read all Secrets in namespace {:?}", object.namespace());
        let warning = root.diagnostic(CheckRule::Suspicious, "spec.externalAuth.clientKeys", message);
        found.push(warning.hint("keep Secrets that the agent must not read in another namespace"));
    }
    match AgentRuntime::read_with_hints(object) {
        Ok(agent) => {
            found.extend(rollout::check(&agent, object, root));
            found.extend(keda::check(&agent, object.name(), root));
        }
        Err(mut invalid) => {
            invalid.errors.retain(|error| !is_reported(&error.path));
            // The CRD has this rule in CEL.
            if object.at("/spec/rollout").is_some_and(|rollout| rollout.is_object() && rollout["steps"].is_null()) {
                invalid.errors.retain(|error| error.path != STEPS);
                let missing = root.diagnostic(CheckRule::MissingField, STEPS, "this field is required");
                found.push(missing.hint("add steps, or `preset: safe`"));
            }
            found.extend(root.diagnostics(invalid));
        }
    }
    found
}

/// Checks what a rollout of an edit needs.
fn check_on_edit(object: &Object, root: &Node) -> Option<Diagnostic> {
    // With a preset, the manifest can differ from it only on purpose.
    if OnEdit::annotated(object) == OnEdit::Apply || Preset::of(object) != Preset::None {
        return None;
    }
    let field = "metadata.annotations[serin.dev/on-edit]";
    let warning = |message: &str| Some(root.diagnostic(CheckRule::Suspicious, field, message));
    if !has_steps(object) {
        let message =
            "this annotation has no effect without `spec.rollout.steps`: edits are applied to all pods at once";
        return warning(message).map(|found| found.hint("add steps, or remove the annotation"));
    }
    if object.text("/spec/rollout/rollback/mode") != Some("automatic") {
        let message = "a version that fails is not reverted without `spec.rollout.rollback.mode: automatic`";
        return warning(message).map(|found| found.hint("add it, or run serin abort if a version fails"));
    }
    None
}

/// The Service has the same name as the agent, and the candidate's Deployment has it with a suffix.
fn check_name(object: &Object, root: &Node) -> Option<Diagnostic> {
    let name = object.name();
    let diagnostic = |rule, message: String| root.diagnostic(rule, "metadata.name", message);
    if let Err(why) = names::check_label(name) {
        let error = diagnostic(CheckRule::InvalidField, format!("invalid value {}: {why}", quote(name)));
        return Some(error.hint("the agent's Service has the same name"));
    }
    let candidate = candidate_deployment(name);
    if object.at("/spec/rollout").is_some() && candidate.len() > MAX_LABEL {
        let max = MAX_LABEL - (candidate.len() - name.len());
        let message = format!("must be no more than {max} characters for an agent with a rollout, got {}", name.len());
        let error = diagnostic(CheckRule::InvalidField, message);
        return Some(error.hint(format!("the candidate's Deployment is named {candidate:?}")));
    }
    name.starts_with(|c: char| c.is_ascii_digit()).then(|| {
        let message = "the agent's Service has the same name, and many clusters do not allow a digit at its start";
        diagnostic(CheckRule::Suspicious, message.to_owned()).hint("start the name with a letter")
    })
}

/// The rules that the CRD has in CEL.
fn check_facades(agent: &Object, root: &Node, found: &mut Vec<Diagnostic>) {
    let Some(spec) = root.get("spec") else { return };
    let mut error = |rule, field: &str, message: String| found.push(root.diagnostic(rule, field, message));
    let mode = spec.text("mode").unwrap_or("agent");
    let is_function = mode == "function";
    let is_standalone = pod_source(agent).container().is_some();
    for key in ["inputSchema", "outputSchema", "outputFormat"] {
        let field = format!("spec.{key}");
        if !is_function && spec.get(key).is_some() {
            error(CheckRule::InvalidField, &field, "only allowed with `mode: function`".to_owned());
        } else if is_function && spec.get(key).is_none() && key != "outputFormat" {
            error(CheckRule::MissingField, &field, "this field is required with `mode: function`".to_owned());
        }
    }
    // The schema allows four, and reports more.
    let facades = spec.items("facades").iter().take(8);
    let types: Vec<&str> = facades.clone().map(|facade| facade.text("type").unwrap_or("websocket")).collect();
    let supported: &[&str] = if is_function { &["rest", "mcp"] } else { &["websocket", "a2a", "custom"] };
    for (i, (facade, kind)) in facades.zip(&types).enumerate() {
        let field = format!("spec.facades[{i}].type");
        if types[..i].contains(kind) {
            error(CheckRule::InvalidField, &field, format!("duplicate facade type {kind:?}"));
        } else if ["websocket", "a2a", "rest", "mcp", "custom"].contains(kind) && !supported.contains(kind) {
            let supported = supported.iter().map(|kind| format!("{kind:?}")).collect::<Vec<_>>().join(", ");
            let message = format!("unsupported value {kind:?} with `mode: {mode}`: supported values: {supported}");
            error(CheckRule::InvalidField, &field, message);
        }
        if *kind == "custom" && !is_standalone && facade.text("image").is_none_or(str::is_empty) {
            let message =
                "this field is required for the facade type \"custom\", unless `spec.framework.standalone` is set"
                    .to_owned();
            error(CheckRule::MissingField, &format!("spec.facades[{i}].image"), message);
        }
    }
    if is_function && types.iter().filter(|kind| **kind == "rest").count() != 1 {
        let message = "must have exactly one facade of type \"rest\" with `mode: function`".to_owned();
        error(CheckRule::InvalidField, "spec.facades", message);
    }
}

fn check_references(object: &Object, root: &Node, found: &mut Vec<Diagnostic>) {
    let text = |field: &str| object.text(&format!("/{}", field.replace('.', "/"))).filter(|text| !text.is_empty());
    let mut warn = |field: &str, message: String, hint: &str| {
        found.push(root.diagnostic(CheckRule::Suspicious, field, message).hint(hint));
    };
    for field in ["spec.promptPackRef.version", "spec.rollout.candidate.promptPackRef.version"] {
        if let Some(Err(error)) = text(field).map(parse_version) {
            warn(field, error.to_string(), "it selects only a PromptPack with exactly this version");
        }
    }
    for field in ["spec.toolRegistryRef.namespace", "spec.rollout.candidate.toolRegistryRef.namespace"] {
        if text(field).is_some_and(|namespace| namespace != object.namespace()) {
            warn(field, "a ToolRegistry in another namespace cannot be used".to_owned(), "remove it");
        }
    }
}

//! Warnings about agents that are one container of the user.

use serde_json::Value;

use serin_api::workload::Standalone;
use serin_base::object::Object;

use crate::syntax::{CheckRule, Diagnostic, Node};

/// The lists with the variables of the container.
const VARIABLE_LISTS: [(&str, &str); 3] = [
    ("spec.facades[0].extraEnv", "/spec/facades/0/extraEnv"),
    ("spec.runtime.extraEnv", "/spec/runtime/extraEnv"),
    ("spec.podOverrides.extraEnv", "/spec/podOverrides/extraEnv"),
];

/// Checks the agent `object`, whose document is `root`.
pub(super) fn check(object: &Object, standalone: Standalone<'_>, root: &Node) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    let mut warn = |field: &str, message: &str, hint: &str| {
        found.push(root.diagnostic(CheckRule::Suspicious, field, message).hint(hint));
    };
    let no_effect = "this field has no effect for an agent with `spec.framework.standalone`";
    for field in standalone.unused_fields() {
        warn(&format!("spec.{field}"), no_effect, "remove it; the container has to do this itself");
    }
    if object.text("/spec/facades/0/image").is_some_and(|image| image != standalone.image) {
        warn("spec.facades[0].image", no_effect, "remove it; the container runs `spec.framework.image`");
    }
    if standalone.command.first().and_then(Value::as_str).is_some_and(|program| program.contains(' ')) {
        let hint = "write each word as an item, such as [node, server.js]";
        warn("spec.framework.standalone.command[0]", "no shell splits this into a program and its arguments", hint);
    }
    for (list, pointer) in VARIABLE_LISTS {
        for (i, variable) in object.at(pointer).and_then(Value::as_array).into_iter().flatten().enumerate() {
            let value = variable["value"].as_str().unwrap_or_default();
            if variable["name"] == "PORT" {
                let message = "the Service and the probes use the port of the facade, and not this variable";
                warn(&format!("{list}[{i}].name"), message, "remove it, and set `spec.facades[0].port`");
            } else if value.contains("${OMNIA_") {
                warn(&format!("{list}[{i}].value"), "Kubernetes does not replace `${NAME}`", "write `$(NAME)`");
            } else if names_unknown_provider(object, value) {
                let hint = "use a name in `spec.providers`, in upper case and with `_` for `-`";
                warn(
                    &format!("{list}[{i}].value"),
                    "this refers to the variable of a provider that the agent does not have",
                    hint,
                );
            }
        }
    }
    found
}

/// Whether a value has a `$(OMNIA_PROVIDER_...)` that fits no entry of `spec.providers`.
fn names_unknown_provider(agent: &Object, value: &str) -> bool {
    let providers = agent.at("/spec/providers").and_then(Value::as_array).into_iter().flatten();
    let prefixes: Vec<String> =
        providers.filter_map(|provider| provider["name"].as_str()).map(Standalone::provider_prefix).collect();
    let mut names = value.split("$(").skip(1).filter(|name| name.starts_with(Standalone::PROVIDER_VARIABLES));
    names.any(|name| !prefixes.iter().any(|prefix| name.starts_with(prefix)))
}

//! Checks of Providers and ToolRegistries.
//!
//! All findings are warnings. The cluster can have the CRDs of any version of Omnia, with other
//! fields and values than Serin's, so only its API server can refuse such a manifest.

use serin_api::duration::parse_duration;
use serin_base::object::Kind;

use crate::syntax::{CheckRule, Diagnostic, Node};

/// The kinds that [`check`] is for.
pub(crate) static KINDS: [Kind; 2] = [Kind::PROVIDER, Kind::TOOL_REGISTRY];

/// The warnings for the document `root`: the `problems` that its schema has found, and those that a
/// schema cannot express.
pub(crate) fn check(kind: &Kind, root: &Node, mut problems: Vec<Diagnostic>) -> Vec<Diagnostic> {
    if let Some(spec) = root.get("spec") {
        problems.extend(if *kind == Kind::PROVIDER { provider(root, spec) } else { tool_registry(root, spec) });
    }
    let rule = CheckRule::Suspicious;
    problems.into_iter().map(|problem| Diagnostic { rule, severity: rule.severity(), ..problem }).collect()
}

fn provider(root: &Node, spec: &Node) -> Vec<Diagnostic> {
    let mut found = durations(root, "spec.defaults", spec.get("defaults"), &["requestTimeout", "streamIdleTimeout"]);
    let has_model = spec.is_set("model") && spec.text("model") != Some("");
    if !has_model && spec.text("type").is_some_and(|kind| kind != "mock") {
        let problem = root.diagnostic(CheckRule::MissingField, "spec.model", "this field is required");
        found.push(problem.hint("only `type: mock` works without a model"));
    }
    found
}

fn tool_registry(root: &Node, spec: &Node) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    for (i, handler) in spec.items("handlers").iter().enumerate() {
        let path = format!("spec.handlers[{i}]");
        found.extend(durations(root, &path, Some(handler), &["timeout"]));
        for config in ["grpcConfig", "httpConfig", "mcpConfig", "openAPIConfig"] {
            let policy = handler.get(config).and_then(|config| config.get("retryPolicy"));
            let path = format!("{path}.{config}.retryPolicy");
            found.extend(durations(root, &path, policy, &["initialBackoff", "maxBackoff"]));
        }
    }
    found
}

/// Checks the `fields` of `object`, which is at `path`. The API server accepts any string there,
/// but the agent cannot use an invalid duration.
fn durations(root: &Node, path: &str, object: Option<&Node>, fields: &[&str]) -> Vec<Diagnostic> {
    let check = |field: &&str| {
        let error = parse_duration(object?.text(field).filter(|text| !text.is_empty())?).err()?;
        let found = root.diagnostic(CheckRule::InvalidField, &format!("{path}.{field}"), error.to_string());
        Some(Diagnostic { hint: error.hint(), ..found })
    };
    fields.iter().filter_map(check).collect()
}

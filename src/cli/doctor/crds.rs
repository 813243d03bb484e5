//! Whether the CustomResourceDefinitions in the cluster have the fields that Serin uses. An API
//! server drops or refuses fields that its schema does not have.

use serde_json::Value;

use super::report::DoctorCheck;
use serin_base::object::Kind;
use serin_manifest::apply::is_added_field;

/// How many missing fields a message names.
const MAX_NAMED: usize = 5;

/// The result for a kind. `ours` is its schema in Serin, and `served` the one in the cluster.
pub(super) fn judge(kind: &Kind, ours: &Value, served: Option<&Value>) -> DoctorCheck {
    let hint = "run `serin crds | kubectl apply -f -`";
    let Some(served) = served else {
        return DoctorCheck::failed("crds", format!("{kind} {} is not installed", kind.version), hint);
    };
    let mut missing = Vec::new();
    find_missing(ours, served, "", &mut missing);
    // People read the status of an agent. Serin reads back only the state in its AgentRollout.
    let (shown, needed): (Vec<_>, Vec<_>) =
        missing.into_iter().partition(|field| *kind != Kind::AGENT_ROLLOUT && field.starts_with("status."));
    let (from_git, needed): (Vec<_>, Vec<_>) = needed.into_iter().partition(|field| is_added_field(kind, field));
    if needed.is_empty() {
        let without = (!shown.is_empty()).then(|| format!(", without {}", named(&shown)));
        let only_git = (!from_git.is_empty()).then(|| format!("; only objects in git can use {}", named(&from_git)));
        let notes: String = without.into_iter().chain(only_git).collect();
        return DoctorCheck::ok("crds", format!("{kind} {}{notes}", kind.version));
    }
    DoctorCheck::failed("crds", format!("the installed {kind} has no {}", named(&needed)), hint)
}

fn named(fields: &[String]) -> String {
    let more = fields.len().saturating_sub(MAX_NAMED);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!("{}{more}", fields[..fields.len().min(MAX_NAMED)].join(", "))
}

/// Adds the fields that only `ours` has, without those below a missing one.
fn find_missing(ours: &Value, served: &Value, path: &str, missing: &mut Vec<String>) {
    let keeps_unknown = served["x-kubernetes-preserve-unknown-fields"] == true;
    for (name, field) in ours["properties"].as_object().into_iter().flatten() {
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        match served["properties"].get(name) {
            Some(served) => find_missing(field, served, &path, missing),
            None if keeps_unknown => {}
            None => missing.push(path),
        }
    }
    for below in ["items", "additionalProperties"] {
        if ours[below].is_object() && served[below].is_object() {
            find_missing(&ours[below], &served[below], path, missing);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cli::doctor::report::CheckResult;

    fn schema(spec: &Value, status: &Value) -> Value {
        json!({"properties": {"spec": {"properties": spec}, "status": {"properties": status}}})
    }

    #[test]
    fn a_missing_field_fails_unless_only_people_read_it() {
        let step = json!({"items": {"properties": {"setWeight": {}, "analysis": {}}}});
        let ours = schema(&json!({"steps": step}), &json!({"rollout": {}}));
        let older = schema(&json!({"steps": {"items": {"properties": {"setWeight": {}}}}}), &json!({"rollout": {}}));
        let check = judge(&Kind::AGENT_RUNTIME, &ours, Some(&older));
        assert_eq!(check.message, "the installed AgentRuntime.omnia.altairalabs.ai has no spec.steps.analysis");
        assert_eq!(check.result, CheckResult::Failed);

        let without_status = schema(&json!({"steps": step}), &json!({}));
        let check = judge(&Kind::AGENT_RUNTIME, &ours, Some(&without_status));
        assert_eq!(check.message, "AgentRuntime.omnia.altairalabs.ai v1alpha1, without status.rollout");
        assert_eq!(check.result, CheckResult::Ok);
        assert_eq!(judge(&Kind::AGENT_ROLLOUT, &ours, Some(&without_status)).result, CheckResult::Failed);
        assert_eq!(judge(&Kind::AGENT_ROLLOUT, &ours, None).result, CheckResult::Failed);
    }

    #[test]
    fn a_field_that_serin_takes_from_git_is_named() {
        let ours = schema(&json!({"framework": {"properties": {"standalone": {}}}}), &json!({}));
        let check = judge(&Kind::AGENT_RUNTIME, &ours, Some(&schema(&json!({"framework": {}}), &json!({}))));
        assert!(
            check.message.ends_with("; only objects in git can use spec.framework.standalone"),
            "{}",
            check.message
        );
        assert_eq!(check.result, CheckResult::Ok);
    }

    #[test]
    fn a_schema_that_preserves_unknown_fields_lacks_none() {
        let ours = json!({"properties": {"spec": {"properties": {"a": {}}}}});
        let open = json!({"properties": {"spec": {"x-kubernetes-preserve-unknown-fields": true}}});
        assert_eq!(judge(&Kind::PROMPT_PACK, &ours, Some(&open)).result, CheckResult::Ok);
    }
}

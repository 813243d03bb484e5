//! Warnings about agents that do not run as their manifests suggest.

use serde_json::{Value, json};

use crate::load::load_file;
use crate::rules::Rules;
use crate::{Desired, assemble, check_edits, check_images, check_references};
use serin_base::ids::TreePath;

/// An agent that answers, with this merge patch for its spec, and other objects beside it.
fn desired(patch: &Value, others: &[Value]) -> Desired {
    let mut agent = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime",
        "metadata": {"name": "bot", "namespace": "shop", "annotations": {"serin.dev/on-edit": "rollout"}},
        "spec": {
            "facades": [{"type": "websocket"}],
            "externalAuth": {"edgeTrust": {}},
            "promptPackRef": {"name": "pack", "version": "1.0.0"},
            "providers": [{"name": "default", "providerRef": {"name": "model"}}],
            "rollout": {"steps": [{"setWeight": 100}], "trafficRouting": {}, "rollback": {"mode": "automatic"}},
        },
    });
    json_patch::merge(&mut agent["spec"], patch);
    let documents: Vec<String> = [&agent].into_iter().chain(others).map(Value::to_string).collect();
    let text = documents.join("\n---\n");
    assemble([load_file(&TreePath::new("a.yaml"), text.as_bytes(), &Rules::default())])
}

/// Rule and field of each finding.
fn findings(patch: Value, others: &[Value]) -> Vec<String> {
    let desired = desired(&patch, others);
    let all = desired.diagnostics.iter().cloned().chain(check_references(&desired, |_| true, |_| None));
    let all = all.chain(check_images(&desired, |_| true, |_| None));
    all.map(|found| format!("{} {}", found.rule.as_str(), found.field)).collect()
}

fn standalone(mut patch: Value) -> Value {
    let mut spec = json!({
        "facades": [{"type": "custom"}],
        "framework": {"type": "custom", "image": "bot:1", "standalone": {"healthPath": "/up"}},
    });
    json_patch::merge(&mut spec, &patch);
    for field in ["externalAuth", "providers"] {
        spec[field] = patch[field].take();
    }
    spec
}

#[test]
fn each_agent_that_cannot_answer_as_written_gets_one_warning() {
    let variable = |name: &str| json!([{"name": name, "value": "true"}]);
    let elsewhere = json!([{"name": "default", "providerRef": {"name": "model", "namespace": "models"}}]);
    let keda = json!({"autoscaling": {"enabled": true, "type": "keda"}});
    let a2a = json!([{"type": "a2a", "extraEnv": variable("OPENAI_API_KEY")}]);
    let open = json!([{"type": "websocket", "extraEnv": variable("OMNIA_FACADE_ALLOW_UNAUTHENTICATED")}]);
    for (patch, expected) in [
        (json!({}), None),
        (json!({"externalAuth": null}), Some("no-callers spec.facades")),
        (json!({"externalAuth": {"edgeTrust": null}}), Some("no-callers spec.facades")),
        (json!({"externalAuth": null, "facades": open}), None),
        (json!({"externalAuth": null, "facades": [{"type": "custom", "image": "mine"}]}), None),
        (json!({"providers": null}), Some("no-provider spec")),
        (json!({"providers": null, "facades": [{"type": "websocket", "handler": "echo"}]}), None),
        (json!({"providers": null, "framework": {"type": "custom", "image": "mine"}}), None),
        (json!({"facades": [{"type": "a2a"}]}), Some("no-provider spec.facades")),
        (json!({"facades": a2a}), Some("runtime-limit spec.providers")),
        (json!({"facades": a2a, "providers": null}), None),
        (
            json!({"facades": a2a, "providers": null, "runtime": keda}),
            Some("runtime-limit spec.runtime.autoscaling.type"),
        ),
        (json!({"runtime": keda}), None),
        (json!({"providers": elsewhere}), Some("runtime-limit spec.providers[0].providerRef.name")),
        (
            json!({"rollout": {"candidate": {"toolRegistryRef": {"name": "tools"}}}}),
            Some("runtime-limit spec.rollout.candidate.toolRegistryRef"),
        ),
        (json!({"toolRegistryRef": {"name": "a"}, "rollout": {"candidate": {"toolRegistryRef": {"name": "b"}}}}), None),
        (json!({"context": {"type": "redis", "storeRef": {}, "ttl": "1d"}}), Some("runtime-limit spec.context.ttl")),
    ] {
        assert_eq!(findings(patch.clone(), &[]), Vec::from_iter(expected), "{patch}");
    }
}

#[test]
fn an_edit_that_adds_the_first_registry_is_not_tested() {
    let with = |name: Option<&str>| desired(&json!({"toolRegistryRef": name.map(|name| json!({"name": name}))}), &[]);
    let found = check_edits(&with(Some("tools")), &with(None), |_| None);
    assert_eq!(found.iter().map(|found| found.field.as_str()).collect::<Vec<_>>(), ["spec.toolRegistryRef"]);
    assert_eq!(check_edits(&with(Some("tools")), &with(Some("old")), |_| None), []);
}

#[test]
fn an_analysis_has_to_see_the_errors_of_the_facade() {
    let template = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis",
        "metadata": {"name": "errors", "namespace": "shop"},
        "spec": {"metrics": [{
            "name": "errors", "interval": "10s", "count": 2, "failureLimit": 0, "successCondition": "result[0] < 1",
            "provider": {"prometheus": {"address": "http://p", "query": "rate(omnia_agent_requests_total[30s])"}},
        }]},
    });
    let after = |pause: &str| {
        let steps =
            json!([{"setWeight": 100}, {"pause": {"duration": pause}}, {"analysis": {"templateName": "errors"}}]);
        json!({"rollout": {"steps": steps}})
    };
    let mut function = after("5m");
    json_patch::merge(
        &mut function,
        &json!({"mode": "function", "facades": [{"type": "rest"}], "inputSchema": {}, "outputSchema": {}}),
    );
    let others = [template];
    for patch in [after("1m"), function] {
        assert_eq!(findings(patch, &others), ["runtime-limit spec.rollout.steps[2].analysis"]);
    }
    for patch in [after("5m"), standalone(after("1m"))] {
        assert_eq!(findings(patch, &others), [""; 0]);
    }
}

#[test]
fn a_standalone_agent_is_one_custom_container() {
    let with_variable = |name: &str, value: &str| {
        let providers = json!([{"name": "main-llm", "providerRef": {"name": "model"}}]);
        json!({"providers": providers, "runtime": {"extraEnv": [{"name": name, "value": value}]}})
    };
    for (patch, expected) in [
        (json!({}), None),
        (json!({"framework": {"type": "promptkit"}}), Some("invalid-field spec.framework.type")),
        (json!({"framework": {"image": null}}), Some("invalid-field spec.framework.image")),
        (json!({"facades": [{"type": "websocket"}]}), Some("invalid-field spec.facades[0].type")),
        (json!({"framework": {"standalone": null}}), Some("missing-field spec.facades[0].image")),
        (
            json!({"framework": {"standalone": {"healthPath": "healthz"}}}),
            Some("invalid-field spec.framework.standalone.healthPath"),
        ),
        (json!({"externalAuth": {"oidc": {}}}), Some("suspicious spec.externalAuth")),
        (json!({"facades": [{"type": "custom", "image": "other"}]}), Some("suspicious spec.facades[0].image")),
        (
            json!({"framework": {"standalone": {"command": ["node a.js"]}}}),
            Some("suspicious spec.framework.standalone.command[0]"),
        ),
        (with_variable("PORT", "1"), Some("suspicious spec.runtime.extraEnv[0].name")),
        (with_variable("KEY", "${OMNIA_VARIANT}"), Some("suspicious spec.runtime.extraEnv[0].value")),
        (with_variable("KEY", "$(OMNIA_PROVIDER_DEFAULT_API_KEY)"), Some("suspicious spec.runtime.extraEnv[0].value")),
        (with_variable("KEY", "$(OMNIA_PROVIDER_MAIN_LLM_API_KEY)"), None),
    ] {
        assert_eq!(findings(standalone(patch.clone()), &[]), Vec::from_iter(expected), "{patch}");
    }
}

//! Providers and ToolRegistries, with the schemas of the real CRDs.

use super::*;

/// The diagnostics of an object. It must be applied in spite of them.
#[track_caller]
fn warnings(kind: &str, spec: &str) -> String {
    let text = format!("apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: {kind}\nmetadata: {{name: a}}\nspec:\n{spec}");
    let file = load_file(&TreePath::new("a.yaml"), text.as_bytes(), &Rules::default());
    assert!(!file.may_hide_objects());
    let desired = assemble([&file]);
    let written: Value = serde_saphyr::from_str(&text).unwrap();
    assert_eq!(desired.objects.values().next().expect("valid").object().at("/spec"), written.get("spec"));
    render(&desired)
}

#[test]
fn valid_objects_have_no_warning() {
    assert_eq!(warnings("Provider", "  type: mock\n"), "");
    assert_eq!(warnings("Provider", "  {type: openai, model: m, defaults: {requestTimeout: 1m30s}}\n"), "");
    let tool = "{name: ask, description: Asks, inputSchema: {type: object, properties: {a: {default: null}}}}";
    assert_eq!(warnings("ToolRegistry", &format!("  handlers: [{{name: ask, type: client, tool: {tool}}}]\n")), "");
}

#[test]
fn a_provider_with_mistakes_or_from_a_newer_omnia_is_applied_with_warnings() {
    let spec = "  type: opnai\n  baseUrl: http://models\n  quota: 5\n  defaults:\n    temperature: 0.5\n    requestTimeout: 2 minutes\n";
    insta::assert_snapshot!(warnings("Provider", spec), @r#"
    a.yaml:4:1: warning: spec.model: this field is required
      4 | spec:
        | ^^^^
      hint: only `type: mock` works without a model
    a.yaml:5:9: warning: spec.type: unsupported value "opnai": supported values: "cartesia", "claude", "elevenlabs", "gemini", "huggingface", "imagen", "mock", "ollama", "openai", "vllm", "voyageai"
      5 |   type: opnai
        |         ^^^^^
      hint: did you mean `openai`?
    a.yaml:6:3: warning: spec.baseUrl: unknown field "baseUrl"
      6 |   baseUrl: http://models
        |   ^^^^^^^
      hint: did you mean `baseURL`?
    a.yaml:7:3: warning: spec.quota: unknown field "quota"
      7 |   quota: 5
        |   ^^^^^
    a.yaml:9:18: warning: spec.defaults.temperature: expected a string, got a number
      9 |     temperature: 0.5
        |                  ^^^
      hint: write it in quotes: "0.5"
    a.yaml:10:21: warning: spec.defaults.requestTimeout: invalid duration "2 minutes": unknown unit, expected one of ns, us, ms, s, m, h
      10 |     requestTimeout: 2 minutes
         |                     ^^^^^^^^^
      hint: did you mean `2m`?
    "#);
}

#[test]
fn a_tool_registry_with_mistakes_is_applied_with_warnings() {
    let spec = "  handlers:\n    - name: orders\n      type: http\n      timeout: 1d\n      httpConfig:\n        endpont: http://orders\n        retryPolicy: {maxAttempts: 3, maxBackoff: soon}\n";
    insta::assert_snapshot!(warnings("ToolRegistry", spec), @r#"
    a.yaml:8:16: warning: spec.handlers[0].timeout: invalid duration "1d": unknown unit, expected one of ns, us, ms, s, m, h
      8 |       timeout: 1d
        |                ^^
      hint: did you mean `24h`?
    a.yaml:9:7: warning: spec.handlers[0].httpConfig.endpoint: this field is required
      9 |       httpConfig:
        |       ^^^^^^^^^^
    a.yaml:10:9: warning: spec.handlers[0].httpConfig.endpont: unknown field "endpont"
      10 |         endpont: http://orders
         |         ^^^^^^^
      hint: did you mean `endpoint`?
    a.yaml:11:51: warning: spec.handlers[0].httpConfig.retryPolicy.maxBackoff: invalid duration "soon": expected a value such as 5m or 1h30m
      11 |         retryPolicy: {maxAttempts: 3, maxBackoff: soon}
         |                                                   ^^^^
    "#);
}

//! Generates the JSON schema of manifests, and tests the schemas in `docs/schemas`.
//!
//! A test in `controller/settings/list.rs` generates the schema of the settings file.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Map, Value, json};
use serin_api::duration::PATTERN;
use serin_api::names::{DRAIN_TIMEOUT_ANNOTATION, PROGRESS_DEADLINE_ANNOTATION};
use serin_base::object::SERVER_METADATA;

use super::{ROOT, Resource, check_or_update, files, find_all, page, resources};

/// Prints the errors of each document. An independent validator shows what an editor would say.
const VALIDATE: &str = "
import json, sys, jsonschema
schema, documents = (json.load(open(name)) for name in sys.argv[1:])
jsonschema.Draft7Validator.check_schema(schema)
validator = jsonschema.Draft7Validator(schema)
json.dump([[error.message for error in validator.iter_errors(it)] for it in documents], sys.stdout)
";

/// The fields below `spec` that `serin check` reads as durations, although the CRD takes any
/// string. `*` stands for the items of a list, and `{a,b}` for both fields.
const DURATIONS: [(&str, &str); 8] = [
    ("AgentRuntime", "context.ttl"),
    ("AgentRuntime", "facades.*.{drainTimeout,clientToolTimeout}"),
    ("AgentRuntime", "facades.*.a2a.{taskTTL,conversationTTL}"),
    ("Provider", "defaults.{requestTimeout,streamIdleTimeout}"),
    ("RolloutAnalysis", "metrics.*.provider.conversation.timeout"),
    ("ToolRegistry", "handlers.*.timeout"),
    ("ToolRegistry", "handlers.*.{grpcConfig,httpConfig}.retryPolicy.{initialBackoff,maxBackoff}"),
    ("ToolRegistry", "handlers.*.{mcpConfig,openAPIConfig}.retryPolicy.{initialBackoff,maxBackoff}"),
];

/// Requires a duration in the fields at `path`.
fn require_duration(schema: &mut Value, path: &str) {
    let (names, rest) = path.split_once('.').unwrap_or((path, ""));
    match names {
        "" => schema["pattern"] = PATTERN.into(),
        "*" => require_duration(&mut schema["items"], rest),
        _ => {
            for name in names.trim_matches(['{', '}']).split(',') {
                require_duration(schema["properties"].get_mut(name).expect(name), rest);
            }
        }
    }
}

/// The pattern of a CEL rule that only matches the value. Editors evaluate no CEL.
fn pattern_in_rules(schema: &Value) -> Option<&str> {
    let mut rules = schema["x-kubernetes-validations"].as_array()?.iter().filter_map(|rule| rule["rule"].as_str());
    rules.find_map(|rule| find_all(r#"^self\.matches\(r['"](.*)['"]\)$"#, rule).pop())
}

/// The JSON schema for the OpenAPI schema of a CRD.
fn converted(schema: &Value) -> Value {
    let pattern = pattern_in_rules(schema);
    let mut schema = schema.as_object().unwrap().clone();
    schema.extend(pattern.map(|pattern| ("pattern".to_owned(), pattern.into())));
    // Editors do not know the formats and the extensions of Kubernetes.
    schema.retain(|keyword, _| keyword != "format" && !keyword.starts_with("x-kubernetes-"));
    for keyword in ["items", "additionalProperties"] {
        schema.entry(keyword).and_modify(|inner| *inner = converted(inner));
    }
    if let Some(Value::Object(properties)) = schema.get_mut("properties") {
        properties.values_mut().for_each(|inner| *inner = converted(inner));
        // Also if the API server keeps unknown fields, because `serin check` reports them too.
        schema.insert("additionalProperties".to_owned(), false.into());
    }
    schema.into()
}

/// The fields of `metadata` that `serin check` knows. CRDs leave them to the API server.
fn metadata() -> Value {
    let (text, duration) = (json!({"type": "string"}), json!({"type": "string", "pattern": PATTERN}));
    let mut fields = json!({
        "name": text,
        "namespace": text,
        "labels": {"type": "object", "additionalProperties": text},
        "annotations": {
            "type": "object",
            "properties": {DRAIN_TIMEOUT_ANNOTATION: duration, PROGRESS_DEADLINE_ANNOTATION: duration, "serin.dev/registration-delay": duration},
            "additionalProperties": text,
        },
        "ownerReferences": {"type": "array"},
    });
    for name in SERVER_METADATA.into_iter().chain(["finalizers"]) {
        fields[name] = json!({"description": "Serin does not apply this field."});
    }
    json!({"type": "object", "required": ["name"], "properties": fields, "additionalProperties": false})
}

fn definition(resource: &Resource) -> Value {
    let mut schema = converted(&resource.schema);
    for (_, path) in DURATIONS.iter().filter(|(kind, _)| *kind == resource.kind) {
        require_duration(&mut schema["properties"]["spec"], path);
    }
    schema["properties"]["metadata"] = metadata();
    schema["properties"]["status"] = json!({"description": "Serin does not apply the status of a manifest."});
    schema
}

#[test]
fn the_schema_of_manifests_has_the_fields_of_the_crds() {
    let (mut definitions, mut cases) = (Map::new(), Vec::new());
    // Only Serin writes AgentRollouts.
    for resource in resources().iter().filter(|resource| resource.kind != "AgentRollout") {
        let Resource { kind, api_version, .. } = resource;
        definitions.insert(kind.clone(), definition(resource));
        cases.push(json!({
            "if": {
                "type": "object",
                "required": ["apiVersion", "kind"],
                "properties": {"apiVersion": {"const": api_version}, "kind": {"const": kind}},
            },
            "then": {"$ref": format!("#/definitions/{kind}")},
        }));
    }
    let schema = json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "description": "A manifest that Serin applies.",
        "allOf": cases,
        "definitions": definitions,
    });
    check_or_update("schemas/manifest.schema.json", &(serde_json::to_string_pretty(&schema).unwrap() + "\n"));
}

/// The errors that the schema finds in each document.
fn errors(schema: &str, documents: &[Value]) -> Vec<Vec<String>> {
    let (schema, file) = (Path::new(ROOT).join("docs/schemas").join(schema), tempfile::NamedTempFile::new().unwrap());
    fs::write(&file, serde_json::to_vec(documents).unwrap()).unwrap();
    let python = Path::new(ROOT).join("tests/tools/python");
    let output = Command::new(python).args(["-c", VALIDATE]).args([&schema, file.path()]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn assert_valid(schema: &str, documents: &[Value]) {
    for (document, errors) in documents.iter().zip(errors(schema, documents)) {
        assert!(errors.is_empty(), "{errors:?} in {document}");
    }
}

/// Checks that the schema accepts `valid`, and reports each mistake with the wrong text.
fn assert_reported(schema: &str, valid: &str, mistakes: &[(&str, &str)]) {
    assert_valid(schema, &documents(valid));
    for (right, wrong) in mistakes {
        let errors = errors(schema, &documents(&valid.replace(right, wrong))).concat();
        assert!(errors.iter().any(|error| error.contains(wrong)), "{wrong}: {errors:?}");
    }
}

fn documents(yaml: &str) -> Vec<Value> {
    serde_saphyr::from_multiple(yaml).unwrap_or_else(|error| panic!("{error}\n{yaml}"))
}

fn yaml_blocks(page: &str) -> impl Iterator<Item = &str> {
    page.split("\n```yaml\n").skip(1).filter_map(|rest| rest.split("```").next())
}

fn documents_in_the_manual() -> Vec<Value> {
    let pages = files("docs", "md").into_iter().map(|file| fs::read_to_string(file).unwrap());
    pages.flat_map(|page| Vec::from_iter(yaml_blocks(&page).flat_map(documents))).collect()
}

#[test]
#[ignore = "needs Python"]
fn the_examples_and_the_manifests_in_the_manual_are_valid() {
    let mut manifests = documents_in_the_manual();
    // The overlays have patches, which lack required fields.
    for example in ["analysis", "kustomize/base", "own-agent", "quickstart"] {
        let files = files(&format!("examples/{example}"), "yaml");
        manifests.extend(files.iter().flat_map(|file| documents(&fs::read_to_string(file).unwrap())));
    }
    for kind in ["AgentRuntime", "PromptPack", "Provider", "RolloutAnalysis", "ConfigMap"] {
        assert!(manifests.iter().any(|manifest| manifest["kind"] == kind), "{kind}");
    }
    assert_valid("manifest.schema.json", &manifests);
}

#[test]
#[ignore = "needs Python"]
fn a_mistake_in_a_manifest_is_reported() {
    let (agent, analysis) = (page("concepts/rollouts.md"), page("concepts/analyses.md"));
    let mistakes = [
        ("setWeight", "setWieght"),
        ("runtime", "runtmie"),
        ("safe", "save"),
        ("100", "101"),
        ("namespace", "namspace"),
        ("1h", "5 min"),
    ];
    assert_reported("manifest.schema.json", yaml_blocks(&agent).next().unwrap(), &mistakes);
    let mistakes = [("failureLimit", "failures"), ("1m", "1d"), ("result[0] <= 0.05", "result < 5%")];
    assert_reported("manifest.schema.json", yaml_blocks(&analysis).next().unwrap(), &mistakes);
    let durations = "{apiVersion: omnia.altairalabs.ai/v1alpha1, kind: AgentRuntime,
        metadata: {name: a, creationTimestamp: null, annotations: {serin.dev/progress-deadline: 2m}},
        spec: {promptPackRef: {name: a}, facades: [{type: websocket, drainTimeout: 3m}]}}";
    assert_reported("manifest.schema.json", durations, &[("2m", "2 min"), ("3m", "3d")]);
}

#[test]
#[ignore = "needs Python"]
fn the_settings_in_the_manual_are_valid() {
    let is_settings = |it: &&Value| ["sources", "notifications", "freeze"].iter().any(|key| it.get(key).is_some());
    let documents = documents_in_the_manual();
    let in_values = documents.iter().filter_map(|values| values.get("settings"));
    let settings = Vec::from_iter(documents.iter().filter(is_settings).chain(in_values).cloned());
    assert!(settings.len() > 10, "{settings:?}");
    assert_valid("settings.schema.json", &settings);
}

#[test]
#[ignore = "needs Python"]
fn a_mistake_in_the_settings_is_reported() {
    // The chart sets `listen` and `mirrorDir` itself, so its schema does not have them.
    let valid =
        "{listen: none, mirrorDir: /m, defaults: {pollInterval: 2m}, sources: [{name: a, host: {type: gitea}}]}";
    let mistakes = [("listen", "lsiten"), ("pollInterval", "poll"), ("2m", "2x"), ("type", "kind")];
    assert_reported("settings.schema.json", valid, &mistakes);
}

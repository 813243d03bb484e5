//! Tests of the rules of `pack.json`.

mod generated;
mod in_manifests;

use serde_json::{Value, json};

use super::PackCheck;
use crate::Diagnostic;
use serin_base::ids::TreePath;
use serin_base::object::Object;

/// The smallest pack that answers.
fn smallest() -> Value {
    json!({
        "id": "p", "name": "P", "version": "1.0.0",
        "template_engine": {"version": "v1", "syntax": "{{variable}}"},
        "prompts": {"default": prompt()},
    })
}

fn prompt() -> Value {
    json!({"id": "default", "name": "Default", "version": "1.0.0", "system_template": "Help."})
}

fn agent(spec: Value) -> Object {
    let metadata = json!({"name": "a", "namespace": "prod"});
    let agent = json!({"apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime", "metadata": metadata, "spec": spec});
    Object::from_value(agent).unwrap()
}

fn check(text: &str) -> Vec<Diagnostic> {
    PackCheck::of_agent(&agent(json!({}))).unwrap().of_file(&TreePath::new("pack.json"), text)
}

/// The problems of the smallest pack after a merge patch, one on each line.
fn problems(patch: Value) -> String {
    let mut pack = smallest();
    json_patch::merge(&mut pack, &patch);
    let line = |it: Diagnostic| {
        format!("{}: {}{}", it.field, it.message, it.hint.map(|it| format!(" ({it})")).unwrap_or_default())
    };
    check(&pack.to_string()).into_iter().map(line).collect::<Vec<_>>().join("\n")
}

fn of_prompt(patch: Value) -> String {
    problems(json!({"prompts": {"default": patch}}))
}

fn of_step(step: Value) -> String {
    problems(json!({"compositions": {"c": {"version": 1, "steps": [step]}}}))
}

#[test]
fn fields_types_ranges_and_patterns_are_checked() {
    assert_eq!(problems(json!({"metadata": {"anything": [null]}})), "");
    let found = [
        problems(json!({"template_engine": null})),
        problems(json!({"id": "Support", "version": "1.0"})),
        problems(json!({"prompts": {"default": null}})),
        of_prompt(json!({"parameters": {"temprature": 1}})),
        of_prompt(json!({"temprature": 1})),
        of_prompt(json!({"fragments": {}})),
        of_prompt(json!({"parameters": {"temperature": 3, "max_tokens": "100"}})),
        of_prompt(json!({"tools": {"search": true}})),
        of_prompt(json!({"tested_models": [{"provider": "a", "model": "b", "date": "2026-02-30"}]})),
        of_prompt(json!({"media": {"enabled": true, "scan": {"max_pages": 1}}})),
        problems(json!({"skills": ["a", {"path": "b", "prelaod": true}, {"name": "c", "description": "d"}]})),
        of_step(json!({"id": "s", "kind": "promt", "prompt_task": "default"})),
        of_step(json!({"id": "s", "kind": "tool", "prompt_task": "default", "input": "x"})),
        of_step(json!({"id": "s", "kind": "agent", "prompt_task": "default", "termination": {}})),
        of_step(json!({"id": "s", "kind": "branch", "then": "t", "predicate": {"not": {"path": "p", "op": "in"}}})),
    ];
    insta::assert_snapshot!(found.join("\n"));
}

#[test]
fn null_is_not_the_same_as_absent() {
    let mut pack = smallest();
    pack["prompts"]["default"]["parameters"] = json!({"top_k": null});
    assert_eq!(check(&pack.to_string()), []);
    pack["description"] = Value::Null;
    assert_eq!(check(&pack.to_string())[0].message, "expected a string, got null");
}

#[test]
fn the_entry_prompt_exists() {
    let two = json!({"default": null, "triage": prompt(), "refund": prompt()});
    let states = |first: &str| json!({first: {"prompt_task": "triage", "terminal": true}});
    let workflow = |entry: &str, states: Value| {
        problems(json!({"prompts": two, "workflow": {"version": 1, "entry": entry, "states": states}}))
    };
    let agents = |agents: Value| problems(json!({"prompts": two, "agents": agents}));
    assert_eq!(problems(json!({"prompts": {"default": null, "only": prompt()}})), "");
    assert_eq!(problems(json!({"prompts": {"other": prompt()}})), "");
    assert_eq!(workflow("triage", states("triage")), "");
    assert_eq!(agents(json!({"entry": "triage", "members": {"triage": {"input_modes": ["text/plain"]}}})), "");
    let found = [
        problems(json!({"prompts": two})),
        workflow("triag", states("triage")),
        workflow("start", states("start")),
        workflow("triage", json!({"triage": {}})),
        workflow("triage", json!({"triage": {"prompt_task": "refnud", "on_event": {"Done": "end"}}})),
        agents(json!({"entry": "refund", "members": {"triage": {"state": "s"}, "x": {"input_modes": ["text"]}}})),
    ];
    insta::assert_snapshot!(found.join("\n"));
}

#[test]
fn a_variable_of_the_agent_selects_the_entry_prompt() {
    let mut pack = smallest();
    pack["prompts"] = json!({"triage": prompt(), "refund": prompt()});
    let count = |mut variable: Value| {
        variable["name"] = "OMNIA_PROMPT_NAME".into();
        let check = PackCheck::of_agent(&agent(json!({"runtime": {"extraEnv": [variable]}}))).unwrap();
        check.of_text(&pack.to_string()).len()
    };
    assert_eq!(count(json!({"value": "triage"})), 0);
    assert_eq!(count(json!({"value": "other"})), 1);
    assert_eq!(count(json!({"valueFrom": {"configMapKeyRef": {"name": "c", "key": "k"}}})), 0);
}

#[test]
fn invalid_json_has_its_place_and_a_hint() {
    let texts = [
        "",
        "{\n  \"ä\": 1,\n}\n",
        "{\r\n  // why\r\n}",
        "\u{feff}{}",
        "{\"a\": \"b\nc\"}",
        "{'a': 1}",
        "{\n\"a\": 1\n\n",
        "[]",
    ];
    let found: Vec<String> = texts.iter().flat_map(|text| check(text)).map(|found| found.render()).collect();
    insta::assert_snapshot!(found.join("\n"));
}

#[test]
fn json_is_read_as_the_runtime_reads_it() {
    let odd = r#"{"id": 1,	"description": "\ud83d \ud83d\ude00 \\\" \\", "metadata": {"": [1e999, -0, {}, []]},"#;
    assert_eq!(check(&smallest().to_string().replacen('{', odd, 1)), []);
}

#[test]
fn deep_and_large_packs_have_few_findings_and_need_little_stack() {
    let nested = |depth: usize| {
        let predicate = format!("{}{{}}{}", r#"{"not": "#.repeat(depth), "}".repeat(depth));
        let step = format!(r#"{{"id": "s", "kind": "branch", "then": "t", "predicate": {predicate}}}"#);
        smallest().to_string().replacen(
            '{',
            &format!(r#"{{"compositions": {{"c": {{"version": 1, "steps": [{step}]}}}},"#),
            1,
        )
    };
    let unknown: String = (0..50_000).map(|i| format!("\"field{i}\": 1,")).collect();
    let texts = [
        nested(55),
        nested(100_000),
        "[".repeat(1 << 20),
        smallest().to_string().replacen('{', &format!("{{{unknown}"), 1),
    ];
    // Half of the stack of a worker thread.
    let thread = std::thread::Builder::new().stack_size(1 << 20).spawn(move || texts.map(|text| check(&text)));
    let [deep, too_deep, unclosed, large] = thread.unwrap().join().unwrap();
    assert!(deep[0].field.ends_with(".not.not.path"), "{deep:?}");
    assert_eq!(too_deep[0].message, "must be nested at most 64 levels deep");
    assert_eq!(unclosed[0].message, "invalid JSON: EOF while parsing a list");
    assert_eq!(large.len(), 200);
}

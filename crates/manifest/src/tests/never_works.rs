//! Metrics, triggers and routes that the schema accepts, but that cannot work.

use serde_json::{Value, json};

use crate::load::load_file;
use crate::rules::Rules;
use crate::{assemble, check_references};
use serin_base::ids::TreePath;

/// Severity and message of each finding, one to a line.
fn findings(objects: &[Value]) -> String {
    let text = objects.iter().map(Value::to_string).collect::<Vec<_>>().join("\n---\n");
    let file = load_file(&TreePath::new("a.yaml"), text.as_bytes(), &Rules::default());
    let desired = assemble([file]);
    let all = desired.diagnostics.iter().cloned().chain(check_references(&desired, |_| true, |_| None));
    all.map(|found| format!("{}: {}", found.severity.as_str(), found.message)).collect::<Vec<_>>().join("\n")
}

/// Asserts that there is one finding with this start, or none if `start` is empty.
#[track_caller]
fn assert_finding(objects: &[Value], start: &str) {
    let found = findings(objects);
    assert!(found.starts_with(start) && found.lines().count() == start.lines().count(), "{found:?} for {objects:?}");
}

fn object(kind: &str, namespace: &str, name: &str, spec: Value) -> Value {
    let metadata = json!({"name": name, "namespace": namespace});
    json!({"apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec})
}

fn agent(namespace: &str, name: &str, mut spec: Value) -> Value {
    spec["facades"] = json!([{"type": "websocket"}]);
    spec["promptPackRef"] = json!({"name": "pack", "version": "1.0.0"});
    object("AgentRuntime", namespace, name, spec)
}

/// The agent `shop/bot` with an analysis that has these arguments.
fn measured(arguments: Value) -> Value {
    let steps = json!([{"setWeight": 100}, {"analysis": {"templateName": "errors", "args": arguments}}]);
    agent("shop", "bot", json!({"rollout": {"steps": steps, "trafficRouting": {}}}))
}

fn template(provider: Value) -> Value {
    let metric = json!({
        "name": "m", "interval": "1m", "count": 1, "failureLimit": 0, "successCondition": "result[0] < 1.",
        "provider": provider,
    });
    object("RolloutAnalysis", "shop", "errors", json!({"args": [{"name": "a"}], "metrics": [metric]}))
}

fn query(query: &str) -> Value {
    template(json!({"prometheus": {"address": "http://prometheus", "query": query}}))
}

#[test]
fn a_template_that_can_never_measure_is_reported_without_an_agent() {
    let web = |field: &str, value: Value| {
        let mut web = json!({"url": "http://scores"});
        web[field] = value;
        template(json!({"web": web}))
    };
    let address = |address: &str| template(json!({"prometheus": {"address": address, "query": "x"}}));
    for (template, start) in [
        (web("jsonPath", json!("{.data[}")), "error: invalid jsonPath"),
        (web("jsonPath", json!("{.a[?(@.b=='c')].d[?(@.e=='{{args.agent}}')].f}")), ""),
        (web("jsonPath", json!("{.{{args.agent}}[}")), "warning: invalid jsonPath"),
        (web("url", json!("http://scores:http/")), "error: invalid URL: invalid port number"),
        (web("url", json!("scores")), "error: must start with http://"),
        (web("url", json!("{{args.a}}/{{ args.candidateVersion }}")), ""),
        (web("headers", json!({"X Agent": "a"})), "error: invalid header: the name"),
        (web("headers", json!({"X-Agent": "{{args.a}}\n"})), "error: invalid header: the value"),
        (address("http://"), "error: invalid URL"),
        (address("http://prometheus/api/v1/query"), "warning: Serin adds /api/v1/query"),
        (template(json!({"arenaEval": {"evalDef": "{{ eval }}"}})), "warning: `{{ eval }}` is not replaced"),
        (query("sum(rate(x[{{args.a}}])"), "error: invalid query: `(` has no closing `)`"),
        (query("x{{{args.a}}}"), ""),
        (query("x{a='{{args.agnet}}'}"), "warning: argument \"agnet\" not found"),
        (query("x{a='{args.agent}'}"), "warning: a placeholder with one brace"),
        (query("x{a='$agent'}"), "warning: the variable \"$agent\" is not replaced"),
        (query("x[5m]"), "warning: the query returns several samples"),
    ] {
        assert_finding(&[template], start);
    }
}

#[test]
fn the_arguments_of_a_step_are_checked_in_their_places() {
    let with = |value: &str| measured(json!([{"name": "a", "value": value}]));
    for (agent, start) in [
        (with("b"), ""),
        (measured(json!([])), "warning: missing argument \"a\""),
        (with("b'"), "warning: metric \"m\" with these arguments: invalid query: a string has no closing '"),
        (with("{{args.agent}}"), "warning: metric \"m\": `{{args.agent}}` is not replaced"),
    ] {
        assert_finding(&[agent, query("x{a='{{args.a}}', agent='{{args.agent}}'}")], start);
    }
}

#[test]
fn a_query_about_the_candidate_of_another_agent_is_reported() {
    let other = "warning: metric \"m\" measures the candidate of agent \"sales-bot\"";
    for (labels, start) in [
        ("namespace='{{args.namespace}}', agent='{{args.agent}}', track='canary'", ""),
        ("namespace='shop', pod=~'(sales-bot-canary|bot-canary)-.*'", ""),
        ("pod=~'.*-canary-.*', job='loki-canary', pod!~'sales-bot-canary-.*'", ""),
        ("agent='sales-bot'", ""),
        ("pod=~'sales-bot-canary-.*'", other),
        ("agent='sales-bot', variant='candidate'", other),
        ("namespace='bank', agent='bot', track='canary'", "warning: metric \"m\" measures a candidate in namespace"),
        (
            "pod=~'bot-canary-.*'",
            "warning: metric \"m\" measures the candidate of agent \"bot\" in namespace \"bank\" too",
        ),
    ] {
        assert_finding(
            &[measured(json!([])), agent("bank", "bot", json!({})), query(&format!("x{{{labels}}}"))],
            start,
        );
    }
}

#[test]
fn triggers_of_keda_that_cannot_work_are_reported() {
    let prometheus = |query: &str| json!({"type": "prometheus", "metadata": {"query": query}});
    let own = prometheus("sum(omnia_agent_connections_active{agent='bot'}) or vector(0)");
    let never = "warning: the agent never starts again";
    for (min_replicas, triggers, start) in [
        (Some(0), json!([]), never),
        (Some(0), json!([own, {"type": "cpu"}]), never),
        (Some(0), json!([{"type": "metrics-api", "metadata": {"url": "http://bot.shop:8080/load"}}]), never),
        (Some(0), json!([own, {"type": "cron"}]), ""),
        (Some(0), json!([prometheus("omnia_agent_connections_active + queue_length")]), ""),
        (Some(0), json!([prometheus("omnia_agent_connections_active{agent='front'}")]), ""),
        (Some(1), json!([own]), ""),
        (None, json!([]), ""),
        (Some(1), json!([{"type": "redis", "metadata": {"passwordFromEnv": "A"}}]), "warning: KEDA cannot find"),
    ] {
        let mut autoscaling = json!({"enabled": true, "type": "keda", "keda": {"triggers": triggers}});
        if let Some(replicas) = min_replicas {
            autoscaling["minReplicas"] = json!(replicas);
        }
        assert_finding(&[agent("shop", "bot", json!({"runtime": {"autoscaling": autoscaling}}))], start);
    }
}

#[test]
fn hosts_and_subsets_that_istio_cannot_use_are_reported() {
    let mesh = |mesh: Value| json!({"mode": "mesh", "mesh": mesh});
    let rule = json!({"name": "a", "candidateSubset": "new_one"});
    for (routing, start) in [
        (mesh(json!({"hosts": ["chat.example.com", "bot"], "stableSubset": "V1"})), ""),
        (mesh(json!({"hosts": ["bot.shop.svc.cluster.local"]})), ""),
        (mesh(json!({"hosts": ["chat.example.com"]})), "warning: the agent's Service is not in this list"),
        (mesh(json!({"hosts": ["bot", "bot.shop"]})), "warning: Istio does not take \"bot.shop\""),
        (mesh(json!({"stableSubset": "V1.0"})), "error: invalid value \"V1.0\": Istio requires a DNS label"),
        (
            json!({"istio": {"virtualService": {"name": "a", "routes": ["b"]}, "destinationRule": rule}}),
            "error: invalid",
        ),
    ] {
        let rollout = json!({"steps": [{"setWeight": 100}], "trafficRouting": routing});
        assert_finding(&[agent("shop", "bot", json!({"rollout": rollout}))], start);
    }
}

#[test]
fn a_case_that_checks_nothing_is_a_warning() {
    let template = |mut conversation: Value| {
        conversation["compareResponses"] = json!(false);
        let metric = json!({
            "name": "m", "interval": "1m", "count": 1, "successCondition": "result[0] >= 1",
            "provider": {"conversation": conversation},
        });
        json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis", "spec": {"metrics": [metric]},
            "metadata": {"name": "a", "annotations": {"serin.dev/ignore-warnings": "single-failure"}},
        })
    };
    let (check, unchecked) = (json!([{"type": "contains", "value": "a"}]), "warning: the case has no assertion");
    let turn = |assert: &Value| json!({"vars": {"q": "a"}, "metadata": {"conversationId": "c"}, "assert": assert});
    for (tests, start) in [
        (json!([{"vars": {"q": ["a", "b"]}}]), unchecked),
        (json!([{"vars": {"q": "a"}, "assert": [{"type": "contains", "value": "a", "weight": 0}]}]), unchecked),
        (json!([{"turns": [{"message": "a"}]}]), unchecked),
        (json!([{"vars": {"q": "a", "assert": check}, "assert": check}]), "warning: this is a variable"),
        (json!([turn(&json!([])), turn(&check)]), ""),
    ] {
        let file = json!({"prompts": ["{{q}}"], "tests": tests}).to_string();
        let config_map =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "t"}, "data": {"t.yaml": file}});
        assert_finding(&[template(json!({"testsFrom": {"configMap": "t", "key": "t.yaml"}})), config_map], start);
    }
    assert_finding(&[template(json!({"tests": [{"turns": [{"message": "a"}]}]}))], unchecked);
}

#[test]
fn images_names_and_variables_that_no_node_resolves_are_warnings() {
    let image = |image: &str| json!({"framework": {"type": "custom", "image": image}});
    let variable = |value: &str| json!({"runtime": {"extraEnv": [{"name": "A", "value": value}]}});
    for (fields, start) in [
        (image("${REGISTRY}/bot:1.0"), "warning: invalid image"),
        (image("example.com/Bot:1.0"), "warning: invalid image"),
        (image("https://example.com/bot"), "warning: invalid image"),
        (image(&format!("Example.com:5000/a/b__c:V1.0-x@sha256:{}", "a".repeat(64))), ""),
        (json!({"context": {"type": "redis", "storeRef": {"name": "${STORE}"}}}), "warning: no Secret can have"),
        (variable("$(A)/more"), "warning: `$(A)` stays"),
        (variable("$$(A) $(B)"), ""),
    ] {
        let mut agent = json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime", "metadata": {"name": "a"},
            "spec": {"promptPackRef": {"name": "p", "version": "1.0.0"}, "facades": [{"type": "websocket"}]},
        });
        json_patch::merge(&mut agent["spec"], &fields);
        assert_finding(&[agent], start);
    }
}

#[test]
fn conversations_with_an_agent_of_unknown_protocol_are_reported() {
    let tests = json!([{"turns": [{"message": "hello", "assert": [{"type": "contains", "value": "hi"}]}]}]);
    let mut agent = measured(json!([]));
    agent["spec"]["facades"] = json!([{"type": "a2a"}]);
    for (conversation, start) in [
        (json!({"tests": tests}), "warning: m: test conversations need `protocol`"),
        (json!({"tests": tests, "protocol": "a2a"}), ""),
    ] {
        assert_finding(&[agent.clone(), template(json!({"conversation": conversation}))], start);
    }
}

#[test]
fn an_analysis_without_pods_is_only_reported_if_its_template_is_known() {
    let mut agent = measured(json!([]));
    agent["spec"]["rollout"]["steps"] =
        json!([{"setWeight": 0}, {"analysis": {"templateName": "errors"}}, {"setWeight": 100}]);
    assert_finding(&[agent.clone(), query("x")], "warning: the candidate has no pods");
    assert_finding(&[agent], "");
}

#[test]
fn an_earlier_stage_that_is_misspelled_or_in_a_cycle_is_reported() {
    let waiting = |name: &str, after: Value| {
        agent("shop", name, json!({"rollout": {"steps": [{"setWeight": 100}], "trafficRouting": {}, "after": after}}))
    };
    let after = |name, stage: &str| waiting(name, json!({"name": stage}));
    assert_finding(&[after("a", "b"), after("b", "c"), after("c", "c")], "");
    assert_finding(&[after("a", "stagin"), after("staging", "a")], "warning: AgentRuntime \"stagin\" not found in");
    // These stages are most likely in another source.
    assert_finding(&[after("support-2", "support-1"), after("billing", "support-2")], "");
    assert_finding(&[waiting("a", json!({"namespace": "staging"})), after("b", "a")], "");
    assert_finding(&[waiting("a", json!({"cluster": "staging", "name": "b"})), after("b", "a")], "");

    let warnings = |stages: &[&str], through: &str| {
        let warning = |it| format!("warning: shop/{it} waits for this agent too{through}, so no new version starts");
        Vec::from_iter(stages.iter().map(warning)).join("\n")
    };
    assert_eq!(findings(&[after("a", "b"), after("b", "c"), after("c", "b")]), warnings(&["c", "b"], ""));
    let three = findings(&[after("a", "b"), after("b", "c"), after("c", "a")]);
    assert_eq!(three, warnings(&["b", "c", "a"], " through 1 other agent"));
}

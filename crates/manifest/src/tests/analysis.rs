//! RolloutAnalysis templates.

use super::agents::with_rollout;
use super::*;
use crate::check_references;

const TEMPLATE: &str = "apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata:
  { name: error-rate, namespace: production,
    annotations: { serin.dev/ignore-warnings: single-failure } }
spec:
  args:
    - name: window
      value: 5m
  metrics:
    - name: error-rate
      interval: 1m
      count: 5
      failureLimit: 1
      successCondition: \"result[0] <= 0.05\"
      provider:
        prometheus:
          address: http://prometheus.monitoring:9090
          query: |
            sum(rate(omnia_agent_requests_total{status=\"error\"}[{{args.window}}]))
    - name: health-score
      interval: 2m
      count: 3
      successCondition: \"result[0] >= 0.9\"
      provider:
        web:
          url: https://metrics.example.com/api/score
          headers: { Accept: application/json }
          jsonPath: \"{.data.score}\"
          timeout: 10
    - name: answer-quality
      interval: 5m
      count: 3
      successCondition: \"result[0] >= 0.8\"
      provider:
        arenaEval: { evalDef: answer-quality }
";

#[test]
fn a_valid_template_has_no_problems() {
    assert_eq!(problems(TEMPLATE), "");
}

#[test]
fn all_errors_of_a_template_are_reported() {
    let text = TEMPLATE
        .replace("interval: 1m", "interval: 1 minute")
        .replace("count: 5", "count: 0")
        .replace("result[0] <= 0.05", "result[0] <= 5%")
        .replace("name: health-score", "name: error-rate")
        .replace("{{args.window}}", "{{ .Values.win }}")
        .replace("https://metrics.example.com", "https://{{args.host}}")
        .replace("arenaEval: { evalDef: answer-quality }", "{}")
        .replace("  metrics:\n", "    - name: window\n  metrics:\n");
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:10:13: spec.args[1].name: duplicate name "window"
      10 |     - name: window
         |             ^^^^^^
    agent.yaml:13:17: spec.metrics[0].interval: invalid duration "1 minute": unknown unit, expected one of ns, us, ms, s, m, h
      13 |       interval: 1 minute
         |                 ^^^^^^^^
      hint: did you mean `1m`?
    agent.yaml:14:14: spec.metrics[0].count: must be at least 1, got 0
      14 |       count: 0
         |              ^
    agent.yaml:16:25: spec.metrics[0].successCondition: invalid value "result[0] <= 5%": the right-hand side must be a number
      16 |       successCondition: "result[0] <= 5%"
         |                         ^^^^^^^^^^^^^^^^^
      hint: write a condition such as `result[0] <= 0.05`; operators: >= <= > < == !=
    agent.yaml:21:13: warning: spec.metrics[0].provider.prometheus.query: `{{ .Values.win }}` is not replaced
      21 |             sum(rate(omnia_agent_requests_total{status="error"}[{{ .Values.win }}]))
         |             ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^
      hint: only `{{args.<name>}}` is replaced
    agent.yaml:22:13: spec.metrics[1].name: duplicate name "error-rate"
      22 |     - name: error-rate
         |             ^^^^^^^^^^
    agent.yaml:28:16: warning: spec.metrics[1].provider.web.url: argument "host" not found in spec.args
      28 |           url: https://{{args.host}}/api/score
         |                ^^^^^^^^^^^^^^^^^^^
      hint: add it to `spec.args`, or set it in each step that uses this template
    agent.yaml:36:7: spec.metrics[2].provider: must set one of prometheus, web, arenaEval, conversation
      36 |       provider:
         |       ^^^^^^^^
    "#);
}

#[test]
fn several_providers_give_a_warning() {
    let text = TEMPLATE.replace("        web:\n", "        arenaEval: { evalDef: x }\n        web:\n");
    let desired = desired(&text);
    assert!(desired.is_clean());
    insta::assert_snapshot!(render(&desired), @r"
    agent.yaml:25:7: warning: spec.metrics[1].provider: only web is used
      25 |       provider:
         |       ^^^^^^^^
      hint: remove arenaEval
    ");
}

#[test]
fn a_metric_that_says_nothing_about_failures_is_reported_until_the_warning_is_turned_off() {
    let text =
        |ignored: &str| TEMPLATE.replace("single-failure", ignored).replace("evalDef: answer-quality", "evalDef: x");
    let found = |ignored: &str| {
        problems(&text(ignored)).lines().filter(|line| !line.starts_with(' ')).map(str::to_owned).collect::<Vec<_>>()
    };
    insta::assert_snapshot!(found("\"long-window, single-failures\"").join("\n"), @r#"
    agent.yaml:5:47: warning: metadata.annotations[serin.dev/ignore-warnings]: rule "single-failures" not found
    agent.yaml:21:7: warning: spec.metrics[1]: the analysis fails if one measurement does not meet the condition [single-failure]
    agent.yaml:31:7: warning: spec.metrics[2]: the analysis fails if one measurement does not meet the condition [single-failure]
    "#);
    assert!(found("\"long-window, single-failure\"").is_empty());
}

#[test]
fn queries_that_measure_something_else_are_reported() {
    let agent = with_rollout(
        "steps: [{ setWeight: 25 }, { pause: { duration: 2m } }, { analysis: { templateName: error-rate } }, \
         { analysis: { templateName: error-rate } }, { setWeight: 100 }]\ntrafficRouting: {}",
    );
    let text = format!("{agent}---\n{}", TEMPLATE.replace("status=\"error\"", "variant=\"candidate\""));
    let found = check_references(&desired(&text), |_| true, |_| Some(text.as_bytes().to_vec()));
    insta::assert_snapshot!(found.iter().map(crate::Diagnostic::render).collect::<Vec<_>>().join("\n"), @r#"
    agent.yaml:33:13: warning: spec.metrics[0].provider.prometheus.query: omnia_agent_requests_total has no label `variant`, so the query finds nothing [missing-label]
      33 |             sum(rate(omnia_agent_requests_total{variant="candidate"}[{{args.window}}]))
         |             ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^
      hint: select the candidate with `namespace="{{args.namespace}}", agent="{{args.agent}}", track="canary"`; deploy/monitoring/podmonitor.yaml adds `track`
    agent.yaml:11:63: warning: spec.rollout.steps[2].analysis: a query covers 5m, but the candidate has had traffic for 2m only [long-window]
      11 | t: 25 }, { pause: { duration: 2m } }, { analysis: { templateName: error-rate } }, { analysis: { templateName: error-rate
         |                                         ^^^^^^^^
      hint: add a `pause` before it, so that requests to an earlier candidate do not count
    "#);
    let ignored = text.replace("single-failure", "missing-label");
    assert_eq!(check_references(&desired(&ignored), |_| true, |_| None).len(), found.len() - 1);
}

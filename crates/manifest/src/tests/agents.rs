//! AgentRuntimes and PromptPacks.

use super::*;

pub(super) fn with_rollout(rollout: &str) -> String {
    let lines: Vec<String> = rollout.lines().map(|line| format!("    {line}\n")).collect();
    format!("{AGENT}  rollout:\n{}", lines.concat())
}

const STEPS: &str = "steps: [{ setWeight: 25 }, { pause: { duration: 5m } }, { setWeight: 100 }]";

#[test]
fn documented_rollouts_have_no_diagnostics() {
    for steps in [
        "[{ setWeight: 25 }, { pause: { duration: \"5m\" } }, { setWeight: 50 }, { pause: { duration: \"10m\" } }, { setWeight: 100 }]",
        "[{ setWeight: 50 }, { pause: {} }]",
        "[{ setWeight: 0 }, { pause: {} }, { setWeight: 100 }]",
    ] {
        for routing in ["{}", "{ mode: replicaWeighted }"] {
            let text = with_rollout(&format!(
                "candidate: {{ promptPackRef: {{ name: support-pack, version: 2.0.0 }} }}\nsteps: {steps}\ntrafficRouting: {routing}\nrollback: {{ mode: automatic, cooldown: 1h30m }}"
            ));
            assert_eq!(problems(&text), "", "{steps}");
        }
    }
}

#[test]
fn a_step_has_exactly_one_kind() {
    let text = with_rollout("steps:\n  - setWeight: 25\n    pause: {}\n  - {}\n  - setWeight: 100\ntrafficRouting: {}");
    insta::assert_snapshot!(problems(&text), @r"
    agent.yaml:12:9: spec.rollout.steps[0]: a step must set exactly one of setWeight, pause, analysis; got setWeight and pause
      12 |       - setWeight: 25
         |         ^^^^^^^^^
    agent.yaml:14:9: spec.rollout.steps[1]: a step must set exactly one of setWeight, pause, analysis; got none
      14 |       - {}
         |         ^
    ");
}

#[test]
fn weights_and_durations_are_validated() {
    let text = with_rollout(
        "steps:\n  - setWeight: 101\n  - pause: { duration: 5 minutes }\n  - pause: { duration: 5 }\n  - pause: 5m\n  - setWeight: 100\nrollback: { mode: auto, cooldown: -5m }\ntrafficRouting: {}",
    );
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:12:20: spec.rollout.steps[0].setWeight: must be between 0 and 100, got 101
      12 |       - setWeight: 101
         |                    ^^^
    agent.yaml:13:28: spec.rollout.steps[1].pause.duration: invalid duration "5 minutes": unknown unit, expected one of ns, us, ms, s, m, h
      13 |       - pause: { duration: 5 minutes }
         |                            ^^^^^^^^^
      hint: did you mean `5m`?
    agent.yaml:14:28: spec.rollout.steps[2].pause.duration: expected a string, got a number
      14 |       - pause: { duration: 5 }
         |                            ^
      hint: add a unit, such as 5s or 5m
    agent.yaml:15:16: spec.rollout.steps[3].pause: expected an object, got the string "5m"
      15 |       - pause: 5m
         |                ^^
      hint: write `pause: { duration: 5m }`
    agent.yaml:17:23: spec.rollout.rollback.mode: unsupported value "auto": supported values: "automatic", "manual", "disabled"
      17 |     rollback: { mode: auto, cooldown: -5m }
         |                       ^^^^
    agent.yaml:17:39: spec.rollout.rollback.cooldown: invalid duration "-5m": must not be negative
      17 |     rollback: { mode: auto, cooldown: -5m }
         |                                       ^^^
    "#);
}

#[test]
fn a_trigger_needs_a_pinned_version() {
    let trigger = "steps: [{ setWeight: 100 }]\ntrafficRouting: {}\ntrigger: { promptPackChannel: stable }";
    assert_eq!(problems(&with_rollout(trigger)), "");
    let unpinned = with_rollout(trigger).replace(", version: 1.0.0", "");
    insta::assert_snapshot!(problems(&unpinned), @r"
    agent.yaml:13:5: spec.rollout.trigger: needs `spec.promptPackRef.version`; without it, the agent gets each new version without a rollout
      13 |     trigger: { promptPackChannel: stable }
         |     ^^^^^^^
    ");
    let candidate = "candidate: { promptPackRef: { name: support-pack, track: prerelease } }\n";
    insta::assert_snapshot!(problems(&with_rollout(&format!("{candidate}{trigger}"))), @r"
    agent.yaml:11:18: spec.rollout.candidate.promptPackRef: needs a version, because a promotion moves it to the spec, where `spec.rollout.trigger` needs one
      11 |     candidate: { promptPackRef: { name: support-pack, track: prerelease } }
         |                  ^^^^^^^^^^^^^
    ");
}

#[test]
fn suspicious_steps_are_applied_with_a_warning() {
    let text =
        with_rollout("steps:\n  - setWeight: 10\n  - setWeight: 60\n  - pause: { duration: 1m }\ntrafficRouting: {}");
    let desired = desired(&text);
    insta::assert_snapshot!(render(&desired), @r"
    agent.yaml:12:20: warning: spec.rollout.steps[0].setWeight: 10% is not possible with 4 pods: the candidate gets 0 of 4 (0%) [unreachable-weight]
      12 |       - setWeight: 10
         |                    ^^
      hint: use 25, or increase `spec.runtime.replicas`; with Istio, set `mode: mesh` in `trafficRouting`
    agent.yaml:13:20: warning: spec.rollout.steps[1].setWeight: the last weight is 60, so the promotion moves the remaining traffic at once [sudden-promotion]
      13 |       - setWeight: 60
         |                    ^^
      hint: end with `setWeight: 100` to run the candidate under full load first
    agent.yaml:13:20: warning: spec.rollout.steps[1].setWeight: 60% is not possible with 4 pods: the candidate gets 2 of 4 (50%) [unreachable-weight]
      13 |       - setWeight: 60
         |                    ^^
      hint: use 50, or increase `spec.runtime.replicas`; with Istio, set `mode: mesh` in `trafficRouting`
    agent.yaml:14:9: warning: spec.rollout.steps[2].pause: the candidate is promoted as soon as this pause ends [sudden-promotion]
      14 |       - pause: { duration: 1m }
         |         ^^^^^
      hint: add a step after it, or remove `duration` to promote by hand
    ");
    assert!(desired.is_clean());
    assert_eq!(desired.objects.len(), 1);
    insta::assert_snapshot!(problems(&with_rollout(STEPS)), @r"
    agent.yaml:11:26: warning: spec.rollout.steps[0].setWeight: weights have no effect without `trafficRouting`
      11 |     steps: [{ setWeight: 25 }, { pause: { duration: 5m } }, { setWeight: 100 }]
         |                          ^^
      hint: add `trafficRouting: {}`
    ");
}

#[test]
fn autoscaled_agents_get_no_warning_about_replicas() {
    let text = with_rollout("steps: [{ setWeight: 10 }, { setWeight: 100 }]\ntrafficRouting: {}")
        .replace("{ replicas: 4 }", "{ replicas: 4, autoscaling: { enabled: true } }");
    assert_eq!(problems(&text), "");
}

#[test]
fn the_names_of_service_and_candidate_must_be_valid() {
    let long = "a".repeat(57);
    let named = AGENT.replace("support-agent", &long);
    assert_eq!(problems(&named), "");
    let text = with_rollout(&format!("{STEPS}\ntrafficRouting: {{}}")).replace("support-agent", &long);
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:4:9: metadata.name: must be no more than 56 characters for an agent with a rollout, got 57
      4 |   name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
        |         ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^
      hint: the candidate's Deployment is named "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa-canary"
    "#);
    assert_eq!(problems(&text.replace(&long, &long[1..])), "");
    insta::assert_snapshot!(problems(&AGENT.replace("support-agent", "support.agent")), @r#"
    agent.yaml:4:9: metadata.name: invalid value "support.agent": a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character
      4 |   name: support.agent
        |         ^^^^^^^^^^^^^
      hint: the agent's Service has the same name
    "#);
    insta::assert_snapshot!(problems(&AGENT.replace("support-agent", "1st")), @r"
    agent.yaml:4:9: warning: metadata.name: the agent's Service has the same name, and many clusters do not allow a digit at its start
      4 |   name: 1st
        |         ^^^
      hint: start the name with a letter
    ");
}

#[test]
fn the_candidate_is_validated_like_the_spec() {
    let provider = "{ name: default, providerRef: { name: p } }";
    let text = with_rollout(&format!(
        "candidate:\n  promptPackRef: {{ name: support-pack, version: \"2.0\", track: stable }}\n  providerRefs: [{provider}, {provider}]\n  toolRegistryRef: {{ name: t, namespace: elsewhere }}\n{STEPS}\ntrafficRouting: {{}}"
    ));
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:12:7: spec.rollout.candidate.promptPackRef: version and track are mutually exclusive
      12 |       promptPackRef: { name: support-pack, version: "2.0", track: stable }
         |       ^^^^^^^^^^^^^
    agent.yaml:12:53: warning: spec.rollout.candidate.promptPackRef.version: invalid version "2.0": unexpected end of input while parsing minor version number
      12 |       promptPackRef: { name: support-pack, version: "2.0", track: stable }
         |                                                     ^^^^^
      hint: it selects only a PromptPack with exactly this version
    agent.yaml:13:67: spec.rollout.candidate.providerRefs[1]: duplicate name "default"
      13 |       providerRefs: [{ name: default, providerRef: { name: p } }, { name: default, providerRef: { name: p } }]
         |                                                                   ^
    agent.yaml:14:46: warning: spec.rollout.candidate.toolRegistryRef.namespace: a ToolRegistry in another namespace cannot be used
      14 |       toolRegistryRef: { name: t, namespace: elsewhere }
         |                                              ^^^^^^^^^
      hint: remove it
    "#);
}

#[test]
fn facades_must_fit_the_mode() {
    let facades = "[{ type: rest }, { type: rest }, { type: custom }]";
    insta::assert_snapshot!(problems(&AGENT.replace("[{ type: websocket }]", facades)), @r#"
    agent.yaml:7:21: spec.facades[0].type: unsupported value "rest" with `mode: agent`: supported values: "websocket", "a2a", "custom"
      7 |   facades: [{ type: rest }, { type: rest }, { type: custom }]
        |                     ^^^^
    agent.yaml:7:37: spec.facades[1].type: duplicate facade type "rest"
      7 |   facades: [{ type: rest }, { type: rest }, { type: custom }]
        |                                     ^^^^
    agent.yaml:7:45: spec.facades[2].image: this field is required for the facade type "custom", unless `spec.framework.standalone` is set
      7 |   facades: [{ type: rest }, { type: rest }, { type: custom }]
        |                                             ^
    "#);
    let function = AGENT.replace("spec:", "spec:\n  mode: function");
    insta::assert_snapshot!(problems(&function), @r#"
    agent.yaml:6:1: spec.inputSchema: this field is required with `mode: function`
      6 | spec:
        | ^^^^
    agent.yaml:6:1: spec.outputSchema: this field is required with `mode: function`
      6 | spec:
        | ^^^^
    agent.yaml:8:3: spec.facades: must have exactly one facade of type "rest" with `mode: function`
      8 |   facades: [{ type: websocket }]
        |   ^^^^^^^
    agent.yaml:8:21: spec.facades[0].type: unsupported value "websocket" with `mode: function`: supported values: "rest", "mcp"
      8 |   facades: [{ type: websocket }]
        |                     ^^^^^^^^^
    "#);
}

#[test]
fn prompt_packs_are_validated() {
    let pack = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata:\n  name: support-pack-2\n  labels: { omnia.altairalabs.ai/promptpack: support }\nspec:\n  packName: support\n  version: 2.0.0\n  source: { type: configmap, configMapRef: { name: c } }\n";
    assert_eq!(problems(pack), "");
    insta::assert_snapshot!(problems(&pack.replace("2.0.0", "2.0")), @r#"
    agent.yaml:8:12: spec.version: expected a string, got a number
      8 |   version: 2.0
        |            ^^^
      hint: write it in quotes: "2.0"
    "#);
    insta::assert_snapshot!(problems(&pack.replace("2.0.0", "2.01.0").replace("packName: support", "packName: my support").replace(", configMapRef: { name: c }", "")), @r#"
    agent.yaml:5:3: warning: metadata.labels: label omnia.altairalabs.ai/promptpack is "support", but spec.packName is "my support"
      5 |   labels: { omnia.altairalabs.ai/promptpack: support }
        |   ^^^^^^
      hint: agents find packs by the label; remove it, or use the same name
    agent.yaml:7:13: warning: spec.packName: invalid label value "my support": must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character
      7 |   packName: my support
        |             ^^^^^^^^^^
      hint: agents find packs by a label with this value; choose another name
    agent.yaml:8:12: warning: spec.version: invalid version "2.01.0": invalid leading zero in minor version number
      8 |   version: 2.01.0
        |            ^^^^^^
      hint: release channels ignore this pack; use a version such as 1.2.3
    agent.yaml:9:3: warning: spec.source.configMapRef: this field is required with `type: configmap`
      9 |   source: { type: configmap }
        |   ^^^^^^
      hint: set the name of the ConfigMap with the files of the pack
    "#);
}

#[test]
fn all_problems_of_an_object_are_reported_at_once() {
    let text = AGENT.replace("support-agent", "Support").replace("replicas: 4", "replicas: -4");
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:4:9: metadata.name: invalid value "Support": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character
      4 |   name: Support
        |         ^^^^^^^
    agent.yaml:9:24: spec.runtime.replicas: must be at least 0, got -4
      9 |   runtime: { replicas: -4 }
        |                        ^^
    "#);
}

#[test]
fn fields_of_older_omnia_versions_have_a_hint_with_the_new_field() {
    let text = with_rollout(&format!("candidate: {{ promptPackVersion: 2.0.0 }}\n{STEPS}\ntrafficRouting: {{}}"));
    let text =
        format!("{text}  facade: {{ type: websocket }}\n  providerRef: {{ name: p }}\n  session: {{ ttl: 1h }}\n");
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:11:18: spec.rollout.candidate.promptPackVersion: unknown field "promptPackVersion"
      11 |     candidate: { promptPackVersion: 2.0.0 }
         |                  ^^^^^^^^^^^^^^^^^
      hint: this field was renamed: use `promptPackRef: { name: ..., version: ... }`
    agent.yaml:14:3: spec.facade: unknown field "facade"
      14 |   facade: { type: websocket }
         |   ^^^^^^
      hint: this field was renamed: use `facades`, a list
    agent.yaml:15:3: spec.providerRef: unknown field "providerRef"
      15 |   providerRef: { name: p }
         |   ^^^^^^^^^^^
      hint: this field was renamed: use `providers`, a list with items such as `{ name: default, providerRef: { name: ... } }`
    agent.yaml:16:3: spec.session: unknown field "session"
      16 |   session: { ttl: 1h }
         |   ^^^^^^^
      hint: this field was renamed: use `context`
    "#);
}

#[test]
fn annotations_without_effect_are_reported() {
    let annotations =
        "  annotations: { serin.dev/resume: \"true\", serin.dev/resum: a@1, serin.dev/on: x, other: y }\n";
    insta::assert_snapshot!(problems(&AGENT.replace("spec:\n", &format!("{annotations}spec:\n"))), @r#"
    agent.yaml:6:36: warning: metadata.annotations[serin.dev/resume]: invalid value "true": must be <rollout>@<step>
      6 |   annotations: { serin.dev/resume: "true", serin.dev/resum: a@1, serin.dev/on: x, other: y }
        |                                    ^^^^^^
      hint: copy the value from `serin status <agent>`
    agent.yaml:6:44: warning: metadata.annotations[serin.dev/resum]: this annotation has no effect
      6 |   annotations: { serin.dev/resume: "true", serin.dev/resum: a@1, serin.dev/on: x, other: y }
        |                                            ^^^^^^^^^^^^^^^
      hint: did you mean `serin.dev/resume`?
    agent.yaml:6:66: warning: metadata.annotations[serin.dev/on]: this annotation has no effect
      6 |   annotations: { serin.dev/resume: "true", serin.dev/resum: a@1, serin.dev/on: x, other: y }
        |                                                                  ^^^^^^^^^^^^
      hint: remove it
    agent.yaml:6:90: metadata.annotations.other: expected a string, got a boolean
      6 |   annotations: { serin.dev/resume: "true", serin.dev/resum: a@1, serin.dev/on: x, other: y }
        |                                                                                          ^
      hint: write it in quotes: "y"
    "#);
    let on_edit = |value: &str| {
        problems(&AGENT.replace("spec:\n", &format!("  annotations: {{ serin.dev/on-edit: {value} }}\nspec:\n")))
    };
    assert!(on_edit("rolout").contains("invalid value \"rolout\": must be rollout-all or rollout or apply"));
    assert!(on_edit("rollout").contains("no effect without `spec.rollout.steps`"));
    assert_eq!(on_edit("apply"), "");
    let valid = "  annotations: { serin.dev/resume: 20260131-120000-8@1 }\n";
    assert_eq!(problems(&AGENT.replace("spec:\n", &format!("{valid}spec:\n"))), "");
}

#[test]
fn replicas_names_and_versions_have_limits() {
    let path = TreePath::new("agent.yaml");
    let load = |text: &str| {
        let file = load_file(&path, text.as_bytes(), &Rules::default());
        assemble([&file]).diagnostics.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
    };
    assert_eq!(load(AGENT), "");
    let text = AGENT.replace("replicas: 4", "replicas: 2147483647").replace("1.0.0", "\"9\\n2026 INFO promoted\"");
    insta::assert_snapshot!(load(&text.replace("support-pack", &"x".repeat(200_000))), @r#"
    agent.yaml:8:26: spec.promptPackRef.name: must have at most 253 characters, got 200000
    agent.yaml:8:200037: spec.promptPackRef.version: invalid value "9\n2026 INFO promoted": must not contain line breaks or other control characters
    agent.yaml:9:24: spec.runtime.replicas: must be between 0 and 10000, got 2147483647
    "#);
}

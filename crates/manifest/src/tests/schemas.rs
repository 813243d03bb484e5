//! Validation against a schema.

use serde_json::json;

use super::*;

fn with_runtime(runtime: &str) -> String {
    AGENT.replace("{ replicas: 4 }", runtime)
}

#[test]
fn misspelt_fields_have_a_suggestion() {
    let text = format!(
        "{AGENT}  rollout:\n    steps:\n      - setWieght: 20\n      - puase: {{}}\n      - setWeight: 100\n        until: x\n    trafficRouting: {{}}\n"
    );
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:12:9: spec.rollout.steps[0].setWieght: unknown field "setWieght"
      12 |       - setWieght: 20
         |         ^^^^^^^^^
      hint: did you mean `setWeight`?
    agent.yaml:13:9: spec.rollout.steps[1].puase: unknown field "puase"
      13 |       - puase: {}
         |         ^^^^^
      hint: did you mean `pause`?
    agent.yaml:15:9: spec.rollout.steps[2].until: unknown field "until"
      15 |         until: x
         |         ^^^^^
      hint: expected one of analysis, pause, setWeight
    "#);
}

#[test]
fn misspelt_fields_are_errors_in_open_schemas() {
    let text = AGENT.replace("facades", "facade").replace("replicas", "replica") + "  rolout: { steps: [] }\n";
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:6:1: spec.facades: this field is required
      6 | spec:
        | ^^^^
    agent.yaml:7:3: spec.facade: unknown field "facade"
      7 |   facade: [{ type: websocket }]
        |   ^^^^^^
      hint: this field was renamed: use `facades`, a list
    agent.yaml:9:14: spec.runtime.replica: unknown field "replica"
      9 |   runtime: { replica: 4 }
        |              ^^^^^^^
      hint: did you mean `replicas`?
    agent.yaml:10:3: spec.rolout: unknown field "rolout"
      10 |   rolout: { steps: [] }
         |   ^^^^^^
      hint: did you mean `rollout`?
    "#);
}

#[test]
fn unknown_fields_of_open_schemas_are_kept_with_a_warning() {
    let text = format!("{AGENT}  memory: {{ enabled: true }}\n  candidate: {{ toolRegistryRef: {{ name: t }} }}\n");
    let desired = desired(&text);
    insta::assert_snapshot!(render(&desired), @r#"
    agent.yaml:10:3: warning: spec.memory: unknown field "memory"
      10 |   memory: { enabled: true }
         |   ^^^^^^
    agent.yaml:11:3: warning: spec.candidate: unknown field "candidate"
      11 |   candidate: { toolRegistryRef: { name: t } }
         |   ^^^^^^^^^
      hint: did you mean `spec.rollout.candidate`?
    "#);
    let object = desired.objects.values().next().unwrap().object();
    assert_eq!(object.at("/spec/memory"), Some(&json!({"enabled": true})));
}

#[test]
fn the_fields_of_omnia_are_known() {
    let env = "[{ name: A, value: b }]";
    let head = AGENT.split_inclusive("spec:\n").next().unwrap();
    let text = format!(
        "{head}  mode: agent
  promptPackRef: {{ name: support-pack, version: 1.0.0 }}
  facades:
    - type: websocket
      port: 8080
      handler: runtime
      image: facade:1
      extraEnv: {env}
      drainTimeout: 30s
      clientToolTimeout: 30s
      managementPlane: true
      expose: {{ enabled: true, host: a.example.com }}
    - type: a2a
      a2a:
        enabled: true
        port: 9999
        taskTTL: 1h
        conversationTTL: 30m
        taskStore: {{ type: redis, redisURL: 'redis://r', redisSecretRef: {{ name: r }} }}
        agentCard: {{ name: a }}
        clients: [{{ name: b, url: 'https://b' }}]
      mcp: {{ enabled: false, port: 9998 }}
  framework: {{ type: promptkit, version: '1', image: 'runtime:1' }}
  toolRegistryRef: {{ name: tools, namespace: production }}
  providers: [{{ name: default, providerRef: {{ name: p, namespace: models }}, role: llm, requiredCapabilities: [text] }}]
  context: {{ type: redis, storeRef: {{ name: redis }}, ttl: 24h }}
  runtime:
    replicas: 4
    autoscaling: {{ enabled: true, type: keda, keda: {{ connectionThreshold: 5, triggers: [{{ type: cron }}] }} }}
    resources: {{ requests: {{ cpu: 100m }}, limits: {{ memory: 1Gi }}, claims: [{{ name: gpu }}] }}
    nodeSelector: {{ disk: ssd }}
    tolerations: [{{ operator: Exists }}]
    affinity: {{ nodeAffinity: {{}} }}
    volumes: [{{ name: a, emptyDir: {{}} }}]
    volumeMounts: [{{ name: a, mountPath: /a }}]
    extraEnv: {env}
  media: {{ basePath: /m, storage: {{ type: s3, s3: {{ bucket: b }}, secretRef: {{ name: s }}, defaultTTL: 1h, maxFileSizeBytes: 5 }} }}
  evals: {{ enabled: true, inline: {{ groups: [a] }}, worker: {{ groups: [b] }}, podOverrides: {{}}, sampling: {{ defaultRate: 1 }} }}
  console: {{ maxFiles: 5, allowedAttachmentTypes: [a/b], allowedExtensions: [.c], mediaRequirements: {{ image: {{}} }} }}
  duplex: {{ enabled: true, mode: audio, audio: {{ channels: 1 }} }}
  externalAuth: {{ oidc: {{ issuer: 'https://i' }}, edgeTrust: {{ headerMapping: {{}} }} }}
  memory: {{ enabled: true, tools: {{ enabled: true }} }}
  privacyPolicyRef: {{ name: p }}
  serviceGroup: default
  extraPodAnnotations: {{ a: b }}
  podOverrides:
    labels: {{ a: b }}
    annotations: {{ a: b }}
    nodeSelector: {{ disk: ssd }}
    tolerations: [{{ operator: Exists }}]
    priorityClassName: high
    imagePullSecrets: [{{ name: pull }}]
    extraEnv: {env}
    extraEnvFrom: [{{ configMapRef: {{ name: c }} }}]
    extraVolumes: [{{ name: a, emptyDir: {{}} }}]
    extraVolumeMounts: [{{ name: a, mountPath: /a }}]
"
    );
    let load = |text: &str| {
        let file = load_file(&TreePath::new("agent.yaml"), text.as_bytes(), &Rules::default());
        render(&assemble([&file]))
    };
    assert_eq!(load(&text), "");
    // The same check finds fields that do not exist.
    let misspelt = text.replace("limits:", "limitz:").replace("serviceGroup:", "foo:");
    insta::assert_snapshot!(load(&misspelt), @r#"
    agent.yaml:36:43: spec.runtime.resources.limitz: unknown field "limitz"
      36 |     resources: { requests: { cpu: 100m }, limitz: { memory: 1Gi }, claims: [{ name: gpu }] }
         |                                           ^^^^^^
      hint: did you mean `limits`?
    agent.yaml:50:3: warning: spec.foo: unknown field "foo"
      50 |   foo: default
         |   ^^^
    "#);
}

#[test]
fn wrong_indentation_has_a_hint() {
    let text = format!(
        "{AGENT}  rollout:\n    steps:\n      - pause: {{}}\n        duration: 5m\n      - setWeight: 100\n        rollback: {{}}\n    trafficRouting: {{}}\n"
    );
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:13:9: spec.rollout.steps[0].duration: unknown field "duration"
      13 |         duration: 5m
         |         ^^^^^^^^
      hint: did you mean `spec.rollout.steps[0].pause.duration`?
    agent.yaml:15:9: spec.rollout.steps[1].rollback: unknown field "rollback"
      15 |         rollback: {}
         |         ^^^^^^^^
      hint: `rollback` is a field of a parent object: indent it less
    "#);
}

#[test]
fn wrong_types_are_errors() {
    let text = with_runtime(
        "\n    replicas: \"3\"\n    extraArgs: {a: 1}\n    port: 1.5\n    since: yesterday\n    ratio: 0.1\n    debug: \"true\"\n    note: too long",
    ) + "  toolRegistryRef: [a]\n  providers:\n    - name: No\n      providerRef: x\n  promptPackRf: 1\n";
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:10:15: spec.runtime.replicas: expected an integer, got the string "3"
      10 |     replicas: "3"
         |               ^^^
      hint: write 3 without quotes
    agent.yaml:11:16: spec.runtime.extraArgs: expected a list, got an object
      11 |     extraArgs: {a: 1}
         |                ^
      hint: begin each item with `- `
    agent.yaml:12:11: spec.runtime.port: expected an integer or a string, got 1.5
      12 |     port: 1.5
         |           ^^^
    agent.yaml:13:12: spec.runtime.since: invalid value "yesterday": must be a time such as 2026-01-31T12:00:00Z
      13 |     since: yesterday
         |            ^^^^^^^^^
    agent.yaml:14:12: spec.runtime.ratio: must be at least 0.5, got 0.1
      14 |     ratio: 0.1
         |            ^^^
    agent.yaml:15:12: spec.runtime.debug: expected a boolean, got the string "true"
      15 |     debug: "true"
         |            ^^^^^^
      hint: write true without quotes
    agent.yaml:16:11: spec.runtime.note: must have at most 5 characters, got 8
      16 |     note: too long
         |           ^^^^^^^^
    agent.yaml:17:20: spec.toolRegistryRef: expected an object, got a list
      17 |   toolRegistryRef: [a]
         |                    ^
      hint: remove the `- `
    agent.yaml:19:13: spec.providers[0].name: expected a string, got a boolean
      19 |     - name: No
         |             ^^
      hint: write it in quotes: "No"
    agent.yaml:20:20: spec.providers[0].providerRef: expected an object, got the string "x"
      20 |       providerRef: x
         |                    ^
    agent.yaml:21:3: warning: spec.promptPackRf: unknown field "promptPackRf"
      21 |   promptPackRf: 1
         |   ^^^^^^^^^^^^
    "#);
}

#[test]
fn numbers_must_be_in_their_range() {
    insta::assert_snapshot!(problems(&with_runtime("{ replicas: -1 }")), @r"
    agent.yaml:9:24: spec.runtime.replicas: must be at least 0, got -1
      9 |   runtime: { replicas: -1 }
        |                        ^^
    ");
    insta::assert_snapshot!(problems(&with_runtime("{ replicas: 3000000000 }")), @r"
    agent.yaml:9:24: spec.runtime.replicas: must be a 32-bit integer, got 3000000000
      9 |   runtime: { replicas: 3000000000 }
        |                        ^^^^^^^^^^
    ");
    insta::assert_snapshot!(problems(&with_runtime("{ replicas: 1.5 }")), @r"
    agent.yaml:9:24: spec.runtime.replicas: expected an integer, got 1.5
      9 |   runtime: { replicas: 1.5 }
        |                        ^^^
    ");
    assert_eq!(only_object(&with_runtime("{ replicas: 1e1 }"))["spec"]["runtime"]["replicas"], json!(10));
}

#[test]
fn strings_that_need_quotes_have_a_hint() {
    let text = AGENT.replace("version: 1.0.0", "version: 1.0").replace("support-pack", "on");
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:8:26: spec.promptPackRef.name: expected a string, got a boolean
      8 |   promptPackRef: { name: on, version: 1.0 }
        |                          ^^
      hint: write it in quotes: "on"
    agent.yaml:8:39: spec.promptPackRef.version: expected a string, got a number
      8 |   promptPackRef: { name: on, version: 1.0 }
        |                                       ^^^
      hint: write it in quotes: "1.0"
    "#);
}

#[test]
fn missing_fields_have_the_position_of_their_parent() {
    let text = AGENT.replace("  promptPackRef: { name: support-pack, version: 1.0.0 }\n", "  rollout: {}\n");
    insta::assert_snapshot!(problems(&text), @r"
    agent.yaml:6:1: spec.promptPackRef: this field is required
      6 | spec:
        | ^^^^
    agent.yaml:8:3: spec.rollout.steps: this field is required
      8 |   rollout: {}
        |   ^^^^^^^
    ");
    insta::assert_snapshot!(problems(AGENT.split("spec:").next().unwrap()), @r"
    agent.yaml:1:1: spec: this field is required
      1 | apiVersion: omnia.altairalabs.ai/v1alpha1
        | ^^^^^^^^^^
    ");
}

#[test]
fn unsupported_values_list_the_supported_ones() {
    let text = AGENT.replace("version: 1.0.0", "track: stabel");
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:8:47: spec.promptPackRef.track: unsupported value "stabel": supported values: "stable", "prerelease"
      8 |   promptPackRef: { name: support-pack, track: stabel }
        |                                               ^^^^^^
      hint: did you mean `stable`?
    "#);
}

#[test]
fn list_items_must_be_unique() {
    let provider = "{ name: default, providerRef: { name: p } }";
    let text =
        with_runtime("{ extraArgs: [a, b, a] }") + &format!("  providers:\n    - {provider}\n    - {provider}\n");
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:9:32: spec.runtime.extraArgs[2]: duplicate value "a", first set on line 9
      9 |   runtime: { extraArgs: [a, b, a] }
        |                                ^
    agent.yaml:12:7: spec.providers[1]: duplicate name "default", first set on line 11
      12 |     - { name: default, providerRef: { name: p } }
         |       ^
    "#);
    insta::assert_snapshot!(problems(&AGENT.replace("[{ type: websocket }]", "[]")), @r"
    agent.yaml:7:3: spec.facades: must have at least one facade
      7 |   facades: []
        |   ^^^^^^^
    ");
}

#[test]
fn null_fields_count_as_absent() {
    let text = with_runtime("{ replicas: null, note: null }");
    assert_eq!(only_object(&text)["spec"]["runtime"], json!({"note": null}));
    insta::assert_snapshot!(problems(&AGENT.replace("{ name: support-pack, version: 1.0.0 }", "{ name: ~ }")), @r"
    agent.yaml:8:20: spec.promptPackRef.name: this field is required
      8 |   promptPackRef: { name: ~ }
        |                    ^^^^
    ");
}

#[test]
fn errors_in_aliases_have_the_position_of_the_anchor() {
    let text = format!(
        "{AGENT}  x-weights: &steps\n    - setWeight: 101\n  rollout:\n    steps: *steps\n    trafficRouting: {{}}\n"
    );
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:10:3: warning: spec.x-weights: unknown field "x-weights"
      10 |   x-weights: &steps
         |   ^^^^^^^^^
    agent.yaml:11:18: spec.rollout.steps[0].setWeight: must be between 0 and 100, got 101
      11 |     - setWeight: 101
         |                  ^^^
    "#);
}

//! Rollouts that are valid, but most likely not what the author wants.

use super::agents::with_rollout;
use super::*;
use crate::check_references;

const TO_FULL: &str = "steps: [{ setWeight: 100 }]\ntrafficRouting: {}";

#[test]
fn a_candidate_that_equals_the_spec_is_reported() {
    let same = |candidate: &str| problems(&with_rollout(&format!("candidate: {candidate}\n{TO_FULL}")));
    insta::assert_snapshot!(same("{ promptPackRef: { name: support-pack, version: v1.0.0 } }"), @r"
    agent.yaml:11:5: warning: spec.rollout.candidate: the candidate equals the spec, so there is nothing to roll out
      11 |     candidate: { promptPackRef: { name: support-pack, version: v1.0.0 } }
         |     ^^^^^^^^^
      hint: remove it, or set the version to try
    ");
    assert!(same("{ toolRegistryRef: { name: tools } }").is_empty());
    assert!(same("{ promptPackRef: { name: support-pack } }").is_empty());
    assert!(same("{}").contains("equals the spec"));
    let providers = |role: &str| format!("[{{ name: default, providerRef: {{ name: p{role} }} }}]");
    let text =
        with_rollout(&format!("candidate: {{ providerRefs: {} }}\n{TO_FULL}", providers(", namespace: production")));
    let text = format!("{text}  providers: {}\n", providers(""));
    assert!(problems(&text).contains("equals the spec"), "{}", problems(&text));
}

#[test]
fn steps_that_test_nothing_are_reported() {
    let steps = |replicas: u32, steps: &str| {
        let text = with_rollout(&format!("steps: {steps}\ntrafficRouting: {{}}"));
        problems(&text.replace("replicas: 4", &format!("replicas: {replicas}")))
    };
    insta::assert_snapshot!(steps(1, "[{ setWeight: 40 }, { pause: {} }]"), @r"
    agent.yaml:11:26: warning: spec.rollout.steps[0].setWeight: the candidate gets 0 of 1 pods at the last weight, so it is promoted without a test [unreachable-weight]
      11 |     steps: [{ setWeight: 40 }, { pause: {} }]
         |                          ^^
      hint: use 100, or increase `spec.runtime.replicas`; with Istio, set `mode: mesh` in `trafficRouting`
    ");
    assert!(steps(4, "[{ setWeight: 50 }, { pause: {} }, { setWeight: 0 }]").contains("without a test"));
    assert_eq!(steps(4, "[{ setWeight: 50 }, { pause: {} }]"), "");
    assert!(steps(4, "").contains("spec.rollout.steps: must have at least one step\n"));
}

#[test]
fn a_pause_that_waits_for_a_person_is_reported_if_rollouts_start_by_themselves() {
    let waits = |pause: &str| {
        let steps =
            format!("steps: [{{ setWeight: 50 }}, {{ pause: {pause} }}, {{ setWeight: 100 }}]\ntrafficRouting: {{}}");
        problems(&with_rollout(&format!("{steps}\ntrigger: {{ promptPackChannel: stable }}")))
            .contains("[waits-for-person]")
    };
    assert!(waits("{}"));
    assert!(!waits("{ duration: 5m }"));
}

#[test]
fn a_rollout_of_an_agent_that_remembers_in_memory_is_a_warning() {
    let text = format!(
        "{AGENT}  context: {{ type: memory }}\n  rollout: {{ steps: [{{ setWeight: 100 }}], trafficRouting: {{}} }}\n"
    );
    assert!(problems(&text).contains("spec.context.type: conversations are lost when a rollout replaces their pod"));
    assert!(!problems(&text.replace("memory", "redis")).contains("conversations"));
}

#[test]
fn a_sticky_session_without_external_routes_is_a_warning() {
    let desired = desired(&with_rollout(&format!("{TO_FULL}\nstickySession: {{ hashOn: x-user }}")));
    insta::assert_snapshot!(render(&desired), @r"
    agent.yaml:13:5: warning: spec.rollout.stickySession: this field has no effect without `trafficRouting.mode: external` [sticky-session]
      13 |     stickySession: { hashOn: x-user }
         |     ^^^^^^^^^^^^^
      hint: add `pinVersion: true` to keep each user on one version
    ");
    assert_eq!(desired.objects.len(), 1);
}

#[test]
fn a_gateway_has_one_kind_of_route_and_headers_need_routes() {
    let found = |routing: &str| {
        let sticky = "stickySession: { hashOn: x-user, pinVersion: true }";
        problems(&with_rollout(&format!(
            "steps: [{{ setWeight: 1 }}, {{ setWeight: 100 }}]\ntrafficRouting: {{ {routing} }}\n{sticky}"
        )))
    };
    assert_eq!(found("gateway: { parentRefs: [{ name: edge }] }, previewHeader: { name: a, value: b }"), "");
    for (routing, problem) in [
        ("mode: mesh, gateway: { httpRoute: { name: web } }", "cannot be used with `mode`"),
        ("gateway: {}", "either `parentRefs` or `httpRoute`"),
        ("gateway: { parentRefs: [{ name: edge }], httpRoute: { name: web } }", "either `parentRefs` or `httpRoute`"),
        ("gateway: { httpRoute: { name: web }, hostnames: [a.example] }", "`hostnames` needs `parentRefs`"),
        ("mode: replicaWeighted", "pinVersion: this field has no effect without routes"),
        ("mode: replicaWeighted, previewHeader: { name: a, value: b }", "previewHeader: this field has no effect"),
    ] {
        assert!(found(routing).contains(problem), "{}", found(routing));
    }
}

#[test]
fn a_version_without_a_prompt_pack_is_reported_if_there_are_others() {
    let pack = "---\napiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata: { name: p, namespace: production }\nspec:\n  packName: support-pack\n  version: v1.0.0\n  source: { type: configmap, configMapRef: { name: c } }\n";
    let agent =
        with_rollout(&format!("candidate: {{ promptPackRef: {{ name: support-pack, version: 9.9.9 }} }}\n{TO_FULL}"));
    let missing = |text: &str| {
        let found = check_references(&desired(text), |_| true, |_| Some(text.as_bytes().to_vec()));
        found.iter().map(crate::Diagnostic::render).collect::<Vec<_>>().join("\n")
    };
    insta::assert_snapshot!(missing(&format!("{agent}{pack}")), @r#"
    agent.yaml:11:64: warning: spec.rollout.candidate.promptPackRef.version: PromptPack "support-pack" has no version 9.9.9 in namespace "production"; found v1.0.0 [unresolved-reference]
      11 |     candidate: { promptPackRef: { name: support-pack, version: 9.9.9 } }
         |                                                                ^^^^^
      hint: add a PromptPack with this version, or use another version
    "#);
    assert_eq!(missing(&agent), "");
    assert_eq!(missing(&format!("{agent}{pack}").replace("9.9.9", "1.0.0")), "");
}

#[test]
fn a_version_of_two_prompt_packs_is_reported() {
    let pack = |name: &str, version: &str| {
        format!(
            "---\napiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata: {{ name: {name}, namespace: production }}\n\
             spec:\n  packName: support-pack\n  version: {version}\n  source: {{ type: configmap, configMapRef: {{ name: c }} }}\n"
        )
    };
    let found = |second: &str| {
        let text = pack("a", "1.0.0") + &pack("b", second);
        let found = check_references(&desired(&text), |_| true, |_| Some(text.as_bytes().to_vec()));
        found.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    let copied = found("v1.0.0");
    assert_eq!(copied.len(), 1);
    assert!(copied[0].contains("PromptPack \"a\" has support-pack v1.0.0 too"), "{copied:?}");
    assert_eq!(found("1.1.0"), Vec::<String>::new());
}

#[test]
fn a_release_channel_without_versions_is_reported() {
    let pack = "---\napiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata: { name: p, namespace: production }\nspec:\n  packName: support-pack\n  version: 1.0.0-rc.1\n  source: { type: configmap, configMapRef: { name: c } }\n";
    let agent =
        with_rollout(&format!("{TO_FULL}\ntrigger: {{ promptPackChannel: stable }}")).replace("1.0.0", "1.0.0-rc.1");
    let missing = |text: &str| {
        let found = check_references(&desired(text), |_| true, |_| Some(text.as_bytes().to_vec()));
        found.iter().map(crate::Diagnostic::render).collect::<Vec<_>>().join("\n")
    };
    insta::assert_snapshot!(missing(&format!("{agent}{pack}")), @r#"
    agent.yaml:13:35: warning: spec.rollout.trigger.promptPackChannel: PromptPack "support-pack" has no version on the track stable in namespace "production"; found 1.0.0-rc.1 [unresolved-reference]
      13 |     trigger: { promptPackChannel: stable }
         |                                   ^^^^^^
      hint: the trigger does nothing until you add a PromptPack with such a version
    "#);
    assert_eq!(missing(&format!("{agent}{pack}").replace("stable", "prerelease")), "");
    assert_eq!(missing(&agent), "", "the versions may be in another repository");
}

#[test]
fn a_missing_object_is_reported_if_there_are_others_of_its_kind() {
    let object = |kind: &str, name: &str| {
        format!(
            "---\napiVersion: omnia.altairalabs.ai/v1alpha1\nkind: {kind}\nmetadata: {{ name: {name}, namespace: production }}\n"
        )
    };
    let spec =
        "spec: { packName: support-pack, version: 1.0.0, source: { type: configmap, configMapRef: { name: c } } }\n";
    let pack = object("PromptPack", "p") + spec;
    let others = pack + &object("Provider", "openai") + &object("ToolRegistry", "tools");
    let agent = AGENT.replace("support-pack", "support-pak")
        + "  providers: [{ name: default, providerRef: { name: opnai } }, { name: b, providerRef: { name: x, namespace: models } }]\n  toolRegistryRef: { name: other }\n";
    let missing = |text: &str| {
        let found = check_references(&desired(text), |_| true, |_| Some(text.as_bytes().to_vec()));
        found.iter().map(crate::Diagnostic::render).collect::<Vec<_>>().join("\n")
    };
    insta::assert_snapshot!(missing(&format!("{agent}{others}")), @r#"
    agent.yaml:10:53: warning: spec.providers[0].providerRef.name: Provider "opnai" not found in namespace "production" [unresolved-reference]
      10 |   providers: [{ name: default, providerRef: { name: opnai } }, { name: b, providerRef: { name: x, namespace: models } }]
         |                                                     ^^^^^
      hint: did you mean `openai`?
    agent.yaml:11:28: warning: spec.toolRegistryRef.name: ToolRegistry "other" not found in namespace "production" [unresolved-reference]
      11 |   toolRegistryRef: { name: other }
         |                            ^^^^^
      hint: ignore this if the object is in another repository
    agent.yaml:8:26: warning: spec.promptPackRef.name: PromptPack "support-pak" not found in namespace "production" [unresolved-reference]
      8 |   promptPackRef: { name: support-pak, version: 1.0.0 }
        |                          ^^^^^^^^^^^
      hint: did you mean `support-pack`?
    "#);
    assert_eq!(missing(&agent), "");
    let right = agent.replace("pak", "pack").replace("opnai", "openai").replace("other", "tools");
    assert_eq!(missing(&format!("{right}{others}")), "");
}

#[test]
fn a_step_with_a_missing_template_or_a_wrong_argument_is_reported() {
    let template = "---\napiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: { name: errors, namespace: production }\nspec:\n  args: [{ name: window, value: 5m }]\n  metrics:\n    - { name: errors, interval: 1m, count: 1, successCondition: 'result[0] < 1', provider: { prometheus: { address: 'http://p', query: 'x[{{args.window}}]' } } }\n";
    let steps = "steps:\n  - setWeight: 50\n  - analysis: { templateName: erorrs }\n  - analysis: { templateName: errors, args: [{ name: windw, value: 1m }] }\n  - setWeight: 100\ntrafficRouting: {}";
    let missing = |text: &str| {
        let found = check_references(&desired(text), |_| true, |_| Some(text.as_bytes().to_vec()));
        found.iter().map(crate::Diagnostic::render).collect::<Vec<_>>().join("\n")
    };
    insta::assert_snapshot!(missing(&format!("{}{template}", with_rollout(steps))), @r#"
    agent.yaml:13:35: warning: spec.rollout.steps[1].analysis.templateName: RolloutAnalysis "erorrs" not found in namespace "production" [unresolved-reference]
      13 |       - analysis: { templateName: erorrs }
         |                                   ^^^^^^
      hint: the rollout would wait at this step
    agent.yaml:14:43: warning: spec.rollout.steps[2].analysis.args: unknown argument "windw" [unresolved-reference]
      14 |       - analysis: { templateName: errors, args: [{ name: windw, value: 1m }] }
         |                                           ^^^^
      hint: compare it with `spec.args` of the RolloutAnalysis
    "#);
    assert_eq!(missing(&with_rollout(steps)), "", "the templates may be in another repository");
}

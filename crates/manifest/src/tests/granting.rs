//! Kinds, namespaces and metadata.

use super::*;
use crate::{KindRule, Namespaces};
use serin_base::object::Kind;

fn kind(name: &str) -> KindRule {
    KindRule::one(&Kind::from_api_version("v1", name))
}

fn problems_with(text: &str, rules: &Rules) -> String {
    render(&assemble([&load_with("agent.yaml", text.as_bytes(), rules)]))
}

#[test]
fn other_kinds_need_a_setting() {
    let text = "apiVersion: v1\nkind: Secret\nmetadata: { name: s }\n---\napiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: d\n";
    insta::assert_snapshot!(problems(text), @r"
    agent.yaml:2:7: kind: Secret is not allowed for this source
      hint: allow it with `--allow-kind '*.omnia.altairalabs.ai,ConfigMap,Secret'`, or `kinds` in the settings file, and give Serin the permissions for it, with `rbac.rules` in the Helm chart
    agent.yaml:6:7: kind: Deployment.apps is not allowed for this source
      6 | kind: Deployment
        |       ^^^^^^^^^^
      hint: allow it with `--allow-kind '*.omnia.altairalabs.ai,ConfigMap,Deployment.apps'`, or `kinds` in the settings file, and give Serin the permissions for it, with `rbac.rules` in the Helm chart
    ");
    let desired = desired(text);
    assert_eq!(summary(&desired).1, ["Secret default/s", "Deployment default/d"]);
    // They may be manifests of other kinds with a typo.
    assert!(!desired.allows_pruning());
    let rules = Rules { kinds: vec![kind("Secret"), KindRule::Group("apps".to_owned())], ..Rules::default() };
    assert_eq!(problems_with(text, &rules), "");
}

#[test]
fn cluster_scoped_kinds_are_not_supported() {
    let text = format!("{AGENT}---\napiVersion: v1\nkind: Namespace\nmetadata: {{ name: production }}\n");
    let rules = Rules { kinds: vec![KindRule::Any], ..Rules::default() };
    let desired = assemble([&load_with("agent.yaml", text.as_bytes(), &rules)]);
    insta::assert_snapshot!(render(&desired), @r"
    agent.yaml:12:7: kind: Namespace is cluster-scoped, which is not supported
      12 | kind: Namespace
         |       ^^^^^^^^^
      hint: apply it with kubectl, and skip it with `--skip Namespace`, or `skip` in the settings
    ");
    assert_eq!(summary(&desired).0, ["AgentRuntime production/support-agent"]);
    assert!(desired.allows_pruning());
}

#[test]
fn a_misspelt_kind_is_an_error() {
    let text = AGENT.replace("kind: AgentRuntime", "kind: AgentRuntim");
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:2:7: kind: no matches for kind "AgentRuntim" in version "omnia.altairalabs.ai/v1alpha1"
      2 | kind: AgentRuntim
        |       ^^^^^^^^^^^
      hint: did you mean `AgentRuntime`?
    "#);
    assert_eq!(problems(&AGENT.replace("kind: AgentRuntime", "kind: Provider")), "");
}

#[test]
fn an_unknown_api_version_is_an_error() {
    insta::assert_snapshot!(problems(&AGENT.replace("v1alpha1", "v1")), @r#"
    agent.yaml:1:13: apiVersion: no matches for kind "AgentRuntime" in version "omnia.altairalabs.ai/v1"
      1 | apiVersion: omnia.altairalabs.ai/v1
        |             ^^^^^^^^^^^^^^^^^^^^^^^
      hint: use `apiVersion: omnia.altairalabs.ai/v1alpha1`
    "#);
}

#[test]
fn a_wrong_kind_or_version_hides_no_other_problem() {
    let text = AGENT.replace("1.0.0 }", "1.0.0, trak: stable }")
        + "  podOverrides: { serviceAccountName: serin }\n  externalAuth: { clientKeys: {} }\n";
    let others = problems(&text);
    assert_eq!(others.matches("agent.yaml:").count(), 3, "{others}");
    for (right, wrong) in [("AgentRuntime", "AgentRuntim"), ("v1alpha1", "v1")] {
        let found = problems(&text.replace(right, wrong));
        assert!(found.contains("no matches for kind") && found.ends_with(&others), "{found}");
    }
}

#[test]
fn istio_cannot_add_volumes_to_agents_either_and_lists_are_limited() {
    let variables = "{ name: A, value: b }, ".repeat(251);
    let text = format!(
        "{AGENT}  extraPodAnnotations: {{ sidecar.istio.io/userVolume: '[]' }}\n  podOverrides: {{ extraEnv: [{variables}] }}\n"
    );
    let found = problems(&text);
    assert!(found.contains("spec.extraPodAnnotations: sidecar.istio.io/userVolume is not supported"), "{found}");
    assert!(found.contains("spec.podOverrides.extraEnv: must have at most 250 items"), "{found}");
}

#[test]
fn agents_cannot_mount_files_of_the_node() {
    let volumes = "{ volumes: [{ name: a, emptyDir: {} }, { name: b, hostPath: { path: / } }] }";
    let text = AGENT.replace("{ replicas: 4 }", volumes)
        + "  podOverrides: { extraVolumes: [{ name: c, hostPath: { path: /etc } }] }\n";
    insta::assert_snapshot!(problems(&text), @r"
    agent.yaml:9:62: spec.runtime.volumes[1].hostPath: agents must not mount files of the node; use `emptyDir` or `persistentVolumeClaim`
      9 |   runtime: { volumes: [{ name: a, emptyDir: {} }, { name: b, hostPath: { path: / } }] }
        |                                                              ^^^^^^^^
    agent.yaml:10:45: spec.podOverrides.extraVolumes[0].hostPath: agents must not mount files of the node; use `emptyDir` or `persistentVolumeClaim`
      10 |   podOverrides: { extraVolumes: [{ name: c, hostPath: { path: /etc } }] }
         |                                             ^^^^^^^^
    ");
}

#[test]
fn other_namespaces_need_a_setting() {
    let namespaces = Namespaces::Only(["staging".to_owned(), "test".to_owned()].into());
    let rules = Rules { namespaces, default_namespace: "staging".to_owned(), ..Rules::default() };
    insta::assert_snapshot!(problems_with(AGENT, &rules), @r#"
    agent.yaml:5:14: metadata.namespace: "production" is not allowed for this source; add it to the source's `namespaces`
      5 |   namespace: production
        |              ^^^^^^^^^^
      hint: set `namespaces: [staging,test,production]` in Serin's values, or `--allow-namespace staging,test,production`
    "#);
    let text = AGENT.replace("  namespace: production\n", "");
    let desired = assemble([&load_with("agent.yaml", text.as_bytes(), &rules)]);
    assert_eq!(render(&desired), "");
    assert_eq!(summary(&desired).0, ["AgentRuntime staging/support-agent"]);
    let object = &desired.objects.values().next().unwrap().object();
    assert_eq!(object.namespace(), "staging");
}

#[test]
fn the_namespaces_of_kubernetes_and_serin_must_be_named() {
    for namespace in ["kube-system", "serin"] {
        let text = AGENT.replace("production", namespace);
        assert!(problems(&text).contains(&format!("metadata.namespace: {namespace:?} is not allowed")), "{namespace}");
        let namespaces = Namespaces::Only([namespace.to_owned()].into());
        assert_eq!(problems_with(&text, &Rules { namespaces, ..Rules::default() }), "");
    }
}

#[test]
fn a_service_account_needs_a_setting() {
    let text = |account: &str| format!("{AGENT}  podOverrides: {{ serviceAccountName: {account} }}\n");
    insta::assert_snapshot!(problems(&text("serin")), @r#"
    agent.yaml:10:39: spec.podOverrides.serviceAccountName: ServiceAccount "serin" is not allowed for this source
      10 |   podOverrides: { serviceAccountName: serin }
         |                                       ^^^^^
      hint: remove it, or add it to the setting `serviceAccounts` of the source
    "#);
    assert_eq!(summary(&desired(&text("serin"))).1, ["AgentRuntime production/support-agent"]);
    assert_eq!(problems(&text("support-agent-facade")), "");
    let rules = Rules { service_accounts: ["cloud".to_owned()].into(), ..Rules::default() };
    assert_eq!(problems_with(&text("cloud"), &rules), "");
}

#[test]
fn client_keys_open_all_secrets_of_the_namespace() {
    insta::assert_snapshot!(problems(&format!("{AGENT}  externalAuth: {{ clientKeys: {{}} }}\n")), @r#"
    agent.yaml:10:19: warning: spec.externalAuth.clientKeys: the pods of this agent can read all Secrets in namespace "production"
      10 |   externalAuth: { clientKeys: {} }
         |                   ^^^^^^^^^^
      hint: keep Secrets that the agent must not read in another namespace
    "#);
}

#[test]
fn names_and_namespaces_are_validated() {
    let text = AGENT.replace("support-agent", "Support_Agent").replace("production", "my.space");
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:4:9: metadata.name: invalid value "Support_Agent": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character
      4 |   name: Support_Agent
        |         ^^^^^^^^^^^^^
    agent.yaml:5:14: metadata.namespace: invalid value "my.space": a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character
      5 |   namespace: my.space
        |              ^^^^^^^^
    "#);
}

#[test]
fn labels_and_annotations_are_validated() {
    let text = AGENT.replace(
        "  namespace: production\n",
        "  namespace: production\n  labels:\n    app: my app\n    version: 1.0\n    -x: y\n  annotations:\n    note: yes\n    serin.dev/progress-deadline: 5 minutes\n  finalisers: [a]\n",
    );
    insta::assert_snapshot!(problems(&text), @r#"
    agent.yaml:7:10: metadata.labels[app]: invalid label value "my app": must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character
      7 |     app: my app
        |          ^^^^^^
    agent.yaml:8:14: metadata.labels.version: expected a string, got a number
      8 |     version: 1.0
        |              ^^^
      hint: write it in quotes: "1.0"
    agent.yaml:9:5: metadata.labels[-x]: invalid label key "-x": name part: must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character
      9 |     -x: y
        |     ^^
    agent.yaml:9:9: metadata.labels[-x]: expected a string, got a boolean
      9 |     -x: y
        |         ^
      hint: write it in quotes: "y"
    agent.yaml:11:11: metadata.annotations.note: expected a string, got a boolean
      11 |     note: yes
         |           ^^^
      hint: write it in quotes: "yes"
    agent.yaml:12:34: metadata.annotations[serin.dev/progress-deadline]: invalid duration "5 minutes": unknown unit, expected one of ns, us, ms, s, m, h
      12 |     serin.dev/progress-deadline: 5 minutes
         |                                  ^^^^^^^^^
      hint: did you mean `5m`?
    agent.yaml:13:3: metadata.finalisers: unknown field "finalisers"
      13 |   finalisers: [a]
         |   ^^^^^^^^^^
      hint: did you mean `finalizers`?
    "#);
}

#[test]
fn fields_of_the_cluster_are_not_applied() {
    let text = AGENT.replace(
        "  namespace: production\n",
        "  namespace: production\n  creationTimestamp: null\n  resourceVersion: \"5\"\n",
    ) + "status: { phase: Running }\n";
    let desired = desired(&text);
    insta::assert_snapshot!(render(&desired), @r#"
    agent.yaml:7:20: warning: metadata.resourceVersion: this field is set by the cluster and is not applied
      7 |   resourceVersion: "5"
        |                    ^^^
      hint: remove it
    agent.yaml:12:1: warning: status: this field is set by the cluster and is not applied
      12 | status: { phase: Running }
         | ^^^^^^
      hint: remove it
    "#);
    let object = &desired.objects.values().next().unwrap().object();
    assert_eq!(object.resource_version(), None);
    assert_eq!(object.at("/status"), None);
    assert_eq!(problems(&format!("{AGENT}status: {{}}\n")), "");
}

#[test]
fn config_maps_are_validated() {
    let text = "apiVersion: v1\nkind: ConfigMap\nmetadata: { name: c }\ndate: {}\ndata:\n  count: 5\n  a b: c\n  both: x\nbinaryData: { both: eA== }\n";
    insta::assert_snapshot!(problems(text), @r#"
    agent.yaml:4:1: date: unknown field "date"
      4 | date: {}
        | ^^^^
      hint: expected one of apiVersion, binaryData, data, immutable, kind, metadata, status
    agent.yaml:6:10: data.count: expected a string, got a number
      6 |   count: 5
        |          ^
      hint: write it in quotes: "5"
    agent.yaml:7:3: data[a b]: invalid key "a b": must consist of alphanumeric characters, '-', '_' or '.'
      7 |   a b: c
        |   ^^^
    agent.yaml:9:15: binaryData[both]: duplicate key, already set in `data`
      9 | binaryData: { both: eA== }
        |               ^^^^
    "#);
}

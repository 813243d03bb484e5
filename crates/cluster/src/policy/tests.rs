use std::fmt::Write as _;

use serde_json::json;

use super::*;
use serin_manifest::load::load_file;
use serin_manifest::rules::Rules;
use serin_manifest::{Desired, assemble};

/// The policy `p` with these fields of its spec, and a binding with these.
fn policies(policy: &Value, binding: &Value, others: &[Value]) -> Policies {
    let mut spec = json!({
        "matchConstraints": {"resourceRules": [{
            "apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE", "UPDATE"], "resources": ["*"],
        }]},
        "validations": [{"expression": "object.spec.promptPackRef.version == '1.0.0'", "message": "use 1.0.0"}],
    });
    let mut binding_spec = json!({"policyName": "p", "validationActions": ["Deny"]});
    let extend = |spec: &mut Value, fields: &Value| {
        spec.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    };
    extend(&mut spec, policy);
    extend(&mut binding_spec, binding);
    let object = |kind: &str, name: &str, spec: Value| json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec});
    let mut objects = vec![
        object("ValidatingAdmissionPolicy", "p", spec),
        object("ValidatingAdmissionPolicyBinding", "b", binding_spec),
    ];
    objects.extend(others.iter().cloned());
    let text = objects.iter().fold(String::new(), |mut text, object| {
        let _ = writeln!(text, "{object}\n---");
        text
    });
    Policies::read(vec![PolicyFile::new(TreePath::new("policies.yaml"), text.as_bytes())])
}

fn agent(version: &str, rollout: &Value) -> Object {
    let agent = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime",
        "metadata": {"name": "bot", "namespace": "prod", "labels": {"tier": "gold"}},
        "spec": {"promptPackRef": {"name": "pack", "version": version}, "rollout": rollout},
    });
    Object::from_value(agent).unwrap()
}

fn created(object: &Object) -> Request<'_> {
    Request { object, old: None, namespace: None }
}

/// The findings for a new agent with version 2.0.0.
fn findings(policies: &Policies) -> Vec<String> {
    assert_eq!(policies.problems(), []);
    policies.evaluate(&created(&agent("2.0.0", &Value::Null))).iter().map(ToString::to_string).collect()
}

const DENIED: &str = "use 1.0.0 (policy p)";

#[test]
fn a_policy_is_for_the_objects_that_it_matches() {
    let rule = |field: &str, value: Value| {
        let mut rule = json!({"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"], "resources": ["*"]});
        rule[field] = value;
        json!([rule])
    };
    let requirement = |key: &str, operator: &str, values: Value| json!({"matchExpressions": [{"key": key, "operator": operator, "values": values}]});
    const NAME: &str = "kubernetes.io/metadata.name";
    for (constraints, matches) in [
        (json!({}), true),
        (json!({"resourceRules": rule("resources", json!(["agentruntimes"]))}), true),
        (json!({"resourceRules": rule("resources", json!(["pods"]))}), false),
        (json!({"resourceRules": rule("apiGroups", json!(["apps"]))}), false),
        (json!({"resourceRules": rule("apiVersions", json!(["v2"]))}), false),
        (json!({"resourceRules": rule("operations", json!(["UPDATE", "DELETE"]))}), false),
        (json!({"resourceRules": rule("resourceNames", json!(["other"]))}), false),
        (json!({"resourceRules": rule("scope", json!("Cluster"))}), false),
        (json!({"excludeResourceRules": rule("resourceNames", json!(["bot"]))}), false),
        (json!({"objectSelector": {"matchLabels": {"tier": "gold"}}}), true),
        (json!({"objectSelector": requirement("tier", "NotIn", json!(["gold"]))}), false),
        (json!({"objectSelector": requirement("tier", "DoesNotExist", json!([]))}), false),
        (json!({"namespaceSelector": requirement(NAME, "In", json!(["prod"]))}), true),
        (json!({"namespaceSelector": requirement(NAME, "NotIn", json!(["prod"]))}), false),
    ] {
        let expected = if matches { vec![DENIED] } else { vec![] };
        assert_eq!(
            findings(&policies(&json!({"matchConstraints": constraints}), &json!({}), &[])),
            expected,
            "{constraints}"
        );
        assert_eq!(
            findings(&policies(&json!({}), &json!({"matchResources": constraints}), &[])),
            expected,
            "{constraints}"
        );
    }
}

#[test]
fn labels_of_a_namespace_have_to_be_known() {
    let selector = json!({"namespaceSelector": {"matchLabels": {"env": "production"}}});
    let policies = policies(&json!({"matchConstraints": selector}), &json!({}), &[]);
    let unknown = "policy p could not be evaluated, and has no `failurePolicy: Ignore`: \
        it selects namespaces by labels, and those of \"prod\" are not known";
    assert_eq!(findings(&policies), [unknown]);
    let agent = agent("2.0.0", &Value::Null);
    for (env, count) in [("production", 1), ("staging", 0)] {
        let namespace =
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "prod", "labels": {"env": env}}});
        let namespace = Object::from_value(namespace).unwrap();
        let request = Request { namespace: Some(&namespace), ..created(&agent) };
        assert_eq!(policies.evaluate(&request).len(), count, "{env}");
    }
}

#[test]
fn an_action_decides_what_follows_from_a_validation() {
    let verdicts = |actions: Value| {
        let policies = policies(&json!({}), &json!({"validationActions": actions}), &[]);
        let found = policies.evaluate(&created(&agent("2.0.0", &Value::Null)));
        found.iter().map(|finding| finding.verdict).collect::<Vec<_>>()
    };
    assert_eq!(verdicts(json!(["Deny", "Audit"])), [Verdict::Denied]);
    assert_eq!(verdicts(json!(["Warn"])), [Verdict::Warned]);
    assert_eq!(verdicts(json!(["Audit"])), []);
}

#[test]
fn an_expression_without_a_value_denies_unless_failures_are_ignored() {
    let missing = json!([{"expression": "object.spec.missing"}]);
    let error = "expression 'object.spec.missing' resulted in error: no such key: missing (policy p)";
    assert_eq!(findings(&policies(&json!({"validations": missing}), &json!({}), &[])), [error]);
    let ignored = json!({"validations": missing, "failurePolicy": "Ignore"});
    assert_eq!(findings(&policies(&ignored, &json!({}), &[])), Vec::<String>::new());
    let conditions = |expression: &str| json!({"matchConditions": [{"name": "c", "expression": expression}]});
    assert_eq!(findings(&policies(&conditions("object.spec.missing"), &json!({}), &[])), [error]);
    assert_eq!(findings(&policies(&conditions("false"), &json!({}), &[])), Vec::<String>::new());
    let user = "policy p could not be evaluated, and has no `failurePolicy: Ignore`: \
                only the API server knows request.userInfo, in 'request.userInfo.username == 'admin''";
    assert_eq!(findings(&policies(&conditions("request.userInfo.username == 'admin'"), &json!({}), &[])), [user]);
}

#[test]
fn parameters_are_found_by_name_or_label() {
    let policy = json!({
        "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"},
        "validations": [{
            "expression": "object.spec.promptPackRef.version == params.data.version",
            "messageExpression": "'use ' + params.data.version",
        }],
    });
    let parameters = |name: &str, namespace: &str, version: &str| {
        let metadata = json!({"name": name, "namespace": namespace, "labels": {"for": namespace}});
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"version": version}})
    };
    let all = [parameters("a", "prod", "3.0.0"), parameters("b", "prod", "2.0.0"), parameters("a", "other", "4.0.0")];
    let find = |reference: Value| {
        let mut reference = reference;
        let fields = reference.as_object_mut().unwrap();
        fields.entry("parameterNotFoundAction").or_insert("Deny".into());
        findings(&policies(&policy, &json!({"paramRef": reference}), &all))
    };
    assert_eq!(find(json!({"name": "a"})), ["use 3.0.0 (policy p)"]);
    assert_eq!(find(json!({"name": "a", "namespace": "other"})), ["use 4.0.0 (policy p)"]);
    assert_eq!(find(json!({"selector": {"matchLabels": {"for": "prod"}}})), ["use 3.0.0 (policy p)"]);
    let nothing = "failed to configure binding: no params found for policy binding with `Deny` parameterNotFoundAction";
    let hint = "ConfigMap c not found in the files with policies";
    assert_eq!(find(json!({"name": "c"})), [format!("{nothing}: {hint} (policy p)")]);
    assert_eq!(find(json!({"name": "c", "parameterNotFoundAction": "Allow"})), Vec::<String>::new());
}

#[test]
fn values_of_secrets_are_not_in_messages() {
    let policies = policies(&json!({"validations": [{"expression": "false", "message": "no"}]}), &json!({}), &[]);
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s", "namespace": "prod"}});
    let found = policies.evaluate(&created(&Object::from_value(secret).unwrap()));
    assert_eq!(found[0].message, "Serin evaluates no policies for Secrets");
}

#[test]
fn a_candidate_is_refused_if_its_promotion_would_be() {
    let rollout = |candidate: &str| json!({"steps": [{"setWeight": 100}], "candidate": {"promptPackRef": {"name": "pack", "version": candidate}}});
    let policies = policies(&json!({}), &json!({}), &[]);
    let review = |object: &Object, old: &Object| {
        let found = policies.review(&Request { old: Some(old), ..created(object) }).unwrap();
        found.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    let steps = || json!({"steps": [{"setWeight": 100}]});
    let (stable, trial) = (agent("1.0.0", &steps()), agent("1.0.0", &rollout("2.0.0")));
    assert_eq!(review(&stable, &stable), Vec::<String>::new());
    assert_eq!(
        review(&trial, &stable),
        ["the promotion or rollback of this candidate would be denied: use 1.0.0 (policy p)"]
    );
    // The policy is newer than the rollout.
    assert_eq!(review(&agent("2.0.0", &steps()), &trial), Vec::<String>::new());
    assert_eq!(review(&agent("2.0.0", &steps()), &stable), [DENIED]);
    let old = agent("0.9.0", &rollout("0.9.5"));
    assert_eq!(review(&agent("0.9.0", &steps()), &old), Vec::<String>::new());
    assert_eq!(review(&agent("0.9.9", &steps()), &old), [DENIED]);
}

#[test]
fn problems_in_policies_have_a_place() {
    let text = "\
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: unbound
spec:
  matchConstraints: {}
  validations:
    - expression: 'true'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: broken
spec:
  matchConstraints: {}
  validations:
    - expression: 'true'
    - expression: 'true ||'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: broken
spec:
  policy: broken
---
kind: [
";
    let policies = Policies::read(vec![PolicyFile::new(TreePath::new("p.yaml"), text.as_bytes())]);
    let problems: Vec<String> = policies.problems().iter().map(ToString::to_string).collect();
    insta::assert_snapshot!(problems.join("\n"), @r"
    p.yaml:4:9: warning: no ValidatingAdmissionPolicyBinding names this policy, so it has no effect
    p.yaml:18:19: spec.validations[1].expression: syntax error: mismatched input '<EOF>'
    p.yaml:24:1: spec: unknown field `policy`, expected one of `policyName`, `paramRef`, `matchResources`, `validationActions`
    p.yaml:27:7: invalid YAML: unclosed bracket '['
    ");
    assert!(policies.review(&created(&agent("1.0.0", &Value::Null))).is_err());
}

fn desired(text: &str) -> Desired {
    assemble([load_file(&TreePath::new("bot.yaml"), text.as_bytes(), &Rules::default())])
}

#[test]
fn policies_can_be_utf16() {
    let file = |contents: &[u8]| PolicyFile::new(TreePath::new("p.yaml"), contents);
    assert_eq!(file(&serin_base::encoding::utf16_files("kind: ä")[0]), file("kind: ä".as_bytes()));
}

#[test]
fn a_finding_has_the_line_of_its_field() {
    let manifest = |version: &str, name: &str| {
        format!(
            "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata:\n  name: {name}\nspec:\n  \
             facades: [{{type: websocket}}]\n  promptPackRef:\n    name: pack\n    version: {version}\n"
        )
    };
    let policies = policies(&json!({}), &json!({}), &[]);
    let text = manifest("2.0.0", "bot");
    let check = |before: Option<&Desired>| {
        let found = check_policies(&policies, &desired(&text), before, |_| Some(text.clone().into_bytes()));
        found.iter().map(Diagnostic::render).collect::<Vec<_>>().join("\n")
    };
    insta::assert_snapshot!(check(None), @r"
    bot.yaml:9:14: spec.promptPackRef.version: use 1.0.0 (policy p)
      9 |     version: 2.0.0
        |              ^^^^^
    ");
    assert_eq!(check(Some(&desired(&text))), "");
    assert_ne!(check(Some(&desired(&manifest("1.0.0", "bot")))), "");
}

#[track_caller]
fn assert_too_expensive(found: &[PolicyFinding]) {
    assert_eq!(found[0].verdict, Verdict::FailedClosed, "{}", found[0]);
    assert!(found[0].message.ends_with("exceeds the cost limit of Serin for this object"), "{}", found[0]);
}

#[test]
fn many_policies_cost_no_more_than_one() {
    // Each of them takes about 20,000 steps.
    let ten = "[1, 1, 1, 1, 1, 1, 1, 1, 1, 1]";
    let expression = format!("{ten}.all(a, {ten}.all(b, {ten}.all(c, {ten}.all(d, true))))");
    let validations = vec![json!({"expression": expression}); 200];
    let policies = policies(&json!({"validations": validations}), &json!({}), &[]);
    let found = policies.evaluate(&created(&agent("1.0.0", &Value::Null)));
    assert_too_expensive(&found);
}

#[test]
fn many_bindings_with_many_parameters_cost_no_more_than_one() {
    let kind = json!({"apiVersion": "v1", "kind": "ConfigMap"});
    let policy = json!({"paramKind": kind, "validations": [{"expression": "true"}]});
    let reference = json!({"selector": {}, "namespace": "default", "parameterNotFoundAction": "Deny"});
    let binding = json!({"policyName": "p", "paramRef": reference, "validationActions": ["Deny"]});
    let named = |i: u32, mut object: Value| {
        object["metadata"] = json!({"name": format!("n{i}")});
        object
    };
    let parameters = (0..400).map(|i| named(i, kind.clone()));
    let version = "admissionregistration.k8s.io/v1";
    let binding = json!({"apiVersion": version, "kind": "ValidatingAdmissionPolicyBinding", "spec": binding});
    let others: Vec<Value> = parameters.chain((0..400).map(|i| named(i, binding.clone()))).collect();
    let policies = policies(&policy, &json!({"paramRef": reference}), &others);
    let found = policies.evaluate(&created(&agent("1.0.0", &Value::Null)));
    assert_too_expensive(&found);
}

#[test]
fn a_misspelt_name_is_an_error_of_the_policy() {
    let problems = |expression: &str| {
        let policies = policies(&json!({"validations": [{"expression": expression}]}), &json!({}), &[]);
        policies.problems().iter().map(|problem| problem.message.clone()).collect::<Vec<_>>()
    };
    assert_eq!(problems("objct.spec == null"), ["undeclared reference to 'objct'"]);
    assert_eq!(problems("[1].all(i, j == 1)"), ["undeclared reference to 'j'"]);
    assert_eq!(problems("[1].all(i, type(i) == int) && optional.of(object).optMap(o, o).hasValue()"), [""; 0]);
}

#[test]
fn a_misspelt_resource_is_a_warning() {
    let problems = |resource: &str| {
        let rule = json!({
            "apiGroups": ["omnia.altairalabs.ai"], "apiVersions": ["*"], "operations": ["*"], "resources": [resource],
        });
        let policies = policies(&json!({"matchConstraints": {"resourceRules": [rule]}}), &json!({}), &[]);
        policies.problems().iter().map(Diagnostic::render).collect::<Vec<_>>()
    };
    for exists in ["agentruntimes", "agentruntimes/status", "promptpacks", "sessions", "*"] {
        assert_eq!(problems(exists), [""; 0]);
    }
    insta::assert_snapshot!(problems("agentruntime").concat(), @r#"
    policies.yaml:1:116: warning: spec.matchConstraints: unknown resource "agentruntime", which matches no object
      hint: did you mean `agentruntimes`?
    "#);
}

#[test]
fn the_result_of_a_validation_is_true_or_false() {
    let policies = policies(&json!({"validations": [{"expression": "object.metadata.name"}]}), &json!({}), &[]);
    assert_eq!(findings(&policies), ["the result of 'object.metadata.name' must be true or false (policy p)"]);
}

fn with_validation(expression: &str) -> Policies {
    policies(&json!({"validations": [{"expression": expression}]}), &json!({}), &[])
}

fn verdicts(policies: &Policies, request: &Request<'_>) -> Vec<Verdict> {
    policies.review(request).unwrap().iter().map(|finding| finding.verdict).collect()
}

#[test]
fn what_serin_lacks_or_does_not_know_follows_the_failure_policy() {
    let long = format!("'{}' != ''", "a".repeat(20_000));
    for expression in [
        "object.spec.newMacro(x, x > 1)",
        "cel.bind(x, 1, x == 1)",
        "newlibrary.check2(1)",
        "[2, 1].sortBy(x, x) == [1, 2]",
        "double('1_0') == 10.0",
        "lists.range(2) == [0, 1]",
        "timestamp(0).getHours('Europe/Berlin') == 1",
        "object.metadata.uid != ''",
        "object.metadata.?creationTimestamp.orValue('') != ''",
        "has(namespaceObject.metadata.annotations)",
        "'annotations' in namespaceObject.metadata",
        "namespaceObject.metadata.?labels.?team.hasValue()",
        &long,
    ] {
        let found = verdicts(&with_validation(expression), &created(&agent("1.0.0", &Value::Null)));
        assert_eq!(found, [Verdict::FailedClosed], "{expression}");
        let ignoring = json!({"validations": [{"expression": expression}], "failurePolicy": "Ignore"});
        let found = verdicts(&policies(&ignoring, &json!({}), &[]), &created(&agent("1.0.0", &Value::Null)));
        assert_eq!(found, [Verdict::NotEvaluated], "{expression}");
    }
}

#[test]
fn the_state_of_a_live_object_is_not_known_from_its_manifest() {
    let (old, new) = (agent("1.0.0", &Value::Null), agent("2.0.0", &Value::Null));
    let request = Request { old: Some(&old), ..created(&new) };
    assert_eq!(verdicts(&with_validation("has(oldObject.metadata.resourceVersion)"), &request), []);
    for expression in ["oldObject.status.phase == 'Running'", "object.metadata.generation > 1"] {
        assert_eq!(verdicts(&with_validation(expression), &request), [Verdict::FailedClosed], "{expression}");
    }
}

#[test]
fn a_condition_that_may_be_false_outweighs_the_error_of_another() {
    let conditions = json!([
        {"name": "a", "expression": "object.spec.missing"},
        {"name": "b", "expression": "request.userInfo.username == 'admin'"},
    ]);
    let policies = policies(&json!({"matchConditions": conditions}), &json!({}), &[]);
    assert_eq!(verdicts(&policies, &created(&agent("2.0.0", &Value::Null))), [Verdict::FailedClosed]);
}

#[test]
fn a_rule_that_may_be_for_a_kind_is_reported() {
    let mouse =
        json!({"apiVersion": "example.com/v1", "kind": "Mouse", "metadata": {"name": "m", "namespace": "prod"}});
    let mouse = Object::from_value(mouse).unwrap();
    for (resource, version, match_policy, expression, expected) in [
        ("mice", "v1", "Equivalent", "false", Some(Verdict::FailedClosed)),
        ("mice", "v1", "Equivalent", "true", None),
        ("agentruntimes", "v1", "Equivalent", "false", None),
        ("*/status", "v1", "Equivalent", "false", None),
        ("*", "v2", "Equivalent", "true", Some(Verdict::FailedClosed)),
        ("*", "v2", "Exact", "false", None),
    ] {
        let rule = json!({"apiGroups": ["*"], "apiVersions": [version], "operations": ["*"], "resources": [resource]});
        let constraints = json!({"resourceRules": [rule], "matchPolicy": match_policy});
        let spec = json!({"matchConstraints": constraints, "validations": [{"expression": expression}]});
        assert_eq!(verdicts(&policies(&spec, &json!({}), &[]), &created(&mouse)), Vec::from_iter(expected), "{spec}");
    }
}

#[test]
fn what_the_api_server_does_not_compile_is_a_warning() {
    let warnings = |expression: &str| {
        let policies = with_validation(expression);
        assert_eq!(policies.error(), None);
        policies.problems().iter().map(Diagnostic::render).collect::<String>()
    };
    for (expression, expected) in [
        ("true || 'a'.startWith('a')", "did you mean `startsWith`?"),
        ("1 == 1.0", "refuses a comparison with the types int and double"),
        ("'a' in [object.data.k, 'a']", "refuses a list with the types dyn and string"),
        ("{'a': 1, 'b': ''}.size() == 2", "refuses a map with the types int and string"),
    ] {
        assert!(warnings(expression).contains(expected), "{expression}: {}", warnings(expression));
    }
    for valid in ["'%s%d'.format([object.kind, 1]) == object.kind", "object.kind in [string(object.kind), 'a']"] {
        assert_eq!(warnings(valid), "");
    }
}

//! The verdicts of Serin and of a real API server about the same policies.

use std::path::Path;
use std::sync::Arc;

use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use serin_base::ids::TreePath;
use serin_base::object::Object;
use serin_cluster::policy::{Policies, PolicyFile, Request, Verdict};
use serin_cluster::simulated::with_defaults;

use serin_test_support::control_plane::{ControlPlane, User};
use serin_test_support::manifests::Manifest;
use serin_test_support::site::Site;
use serin_test_support::until;

const ROOT: &str = "/apis/admissionregistration.k8s.io/v1";

/// A control plane with policies, which Serin has too.
struct Judges {
    plane: ControlPlane,
    policies: Policies,
}

impl Judges {
    /// Installs policies as they are. The agents `before` are older.
    async fn new(files: Vec<PolicyFile>, before: &[Value]) -> Self {
        let plane = ControlPlane::start_private();
        plane.install_serin_crds().await;
        for namespace in ["production", "staging"] {
            plane.create("/api/v1/namespaces", &json!({"metadata": {"name": namespace}})).await;
        }
        let client = plane.client(User::Admin).await;
        for agent in before {
            let _created: Value = client.request(apply(agent, &PatchParams::apply("test"))).await.unwrap();
        }
        for file in &files {
            for object in serde_saphyr::from_multiple::<Value>(&file.text).unwrap() {
                let path = match object["kind"].as_str().unwrap() {
                    "ConfigMap" => "/api/v1/namespaces/default/configmaps".to_owned(),
                    kind if kind.ends_with('y') => format!("{ROOT}/validatingadmissionpolicies"),
                    _ => format!("{ROOT}/validatingadmissionpolicybindings"),
                };
                plane.create(&path, &object).await;
            }
        }
        let policies = Policies::read(files);
        assert_eq!(policies.problems(), []);
        Self { plane, policies }
    }

    /// Why the server denies a change. `None`: it accepts it.
    async fn server(&self, object: &Value, old: Option<&Value>) -> Option<String> {
        let request = match old {
            None => try_to_create(&agents(object), object),
            Some(_) => apply(object, &PatchParams { dry_run: true, ..PatchParams::apply("test") }),
        };
        self.answer(request).await
    }

    /// Why the server denies a request. `None`: it accepts it.
    async fn answer(&self, request: axum::http::Request<Vec<u8>>) -> Option<String> {
        match self.plane.client(User::Admin).await.request::<Value>(request).await {
            Ok(_) => None,
            Err(kube::Error::Api(status)) => {
                let message = status.message.clone();
                Some(message.split_once("denied request: ").unwrap_or_else(|| panic!("{message}")).1.to_owned())
            }
            Err(error) => panic!("{error}"),
        }
    }

    /// Why Serin says that the server denies a change.
    fn serin(&self, object: &Value, old: Option<&Value>) -> Option<String> {
        let stored = |object: &Value| with_defaults(Object::from_value(object.clone()).unwrap());
        let (object, old) = (stored(object), old.map(stored));
        let findings = self.policies.evaluate(&Request { object: &object, old: old.as_ref(), namespace: None });
        findings.first().map(|finding| {
            assert_eq!(finding.verdict, Verdict::Denied, "{finding}");
            finding.message.clone()
        })
    }
}

/// The requests for the agents in the namespace of `agent`.
fn agents(agent: &Value) -> kube::core::Request {
    let namespace = agent["metadata"]["namespace"].as_str().unwrap();
    kube::core::Request::new(format!("/apis/omnia.altairalabs.ai/v1alpha1/namespaces/{namespace}/agentruntimes"))
}

fn try_to_create(collection: &kube::core::Request, object: &Value) -> axum::http::Request<Vec<u8>> {
    let params = PostParams { dry_run: true, ..PostParams::default() };
    collection.create(&params, serde_json::to_vec(object).unwrap()).unwrap()
}

fn apply(agent: &Value, params: &PatchParams) -> axum::http::Request<Vec<u8>> {
    agents(agent).patch(agent["metadata"]["name"].as_str().unwrap(), params, &Patch::Apply(agent)).unwrap()
}

fn file(path: &str, text: &str) -> PolicyFile {
    PolicyFile { path: TreePath::new(path), text: Arc::from(text) }
}

fn shipped() -> Vec<PolicyFile> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("policies");
    let mut files: Vec<PolicyFile> = std::fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap())
        .map(|entry| file(entry.file_name().to_str().unwrap(), &std::fs::read_to_string(entry.path()).unwrap()))
        .collect();
    files.sort_by(|a, b| a.path.cmp(&b.path));
    files
}

/// An agent with an owner and this rollout.
fn agent(namespace: &str, rollout: &Value) -> Value {
    json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime",
        "metadata": {"name": "assistant", "namespace": namespace, "annotations": {"owner": "team-shop"}},
        "spec": {
            "promptPackRef": {"name": "pack", "version": "1.0.0"}, "facades": [{"type": "websocket"}],
            "rollout": rollout,
        },
    })
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_shipped_policies_say_the_same_in_serin_and_in_a_cluster() {
    // Agents that are older than the policies: one has no analysis, the other has no owner.
    let old_agent = |namespace: &str, version: &str, candidate: &str| {
        let mut agent = agent(namespace, &json!({"steps": [{"setWeight": 25}]}));
        agent["metadata"]["name"] = "old".into();
        agent["spec"]["promptPackRef"]["version"] = version.into();
        if !candidate.is_empty() {
            agent["spec"]["rollout"]["candidate"] = json!({"promptPackRef": {"name": "pack", "version": candidate}});
        }
        if namespace == "staging" {
            agent["metadata"].as_object_mut().unwrap().remove("annotations");
        }
        agent
    };
    let old_agents = ["production", "staging"].map(|namespace| old_agent(namespace, "1.0.0", "2.0.0"));
    let judges = Judges::new(shipped(), &old_agents).await;
    let measured = || json!([{"setWeight": 10}, {"analysis": {"templateName": "errors"}}, {"setWeight": 100}]);
    let careful = || json!({"steps": measured(), "rollback": {"mode": "automatic"}});
    let with = |field: &str, value: Value| {
        let mut rollout = careful();
        rollout[field] = value;
        rollout
    };
    let candidate = |pack: Value| with("candidate", json!({"promptPackRef": pack}));
    let small = || json!([{"setWeight": 10}, {"pause": {"duration": "5m"}}, {"setWeight": 25}]);
    let mut nobody = agent("staging", &careful());
    nobody["metadata"]["annotations"] = json!({"owner": ""});
    let mut anonymous = nobody.clone();
    anonymous["metadata"].as_object_mut().unwrap().remove("annotations");
    let mut plain = agent("staging", &Value::Null);
    plain["spec"].as_object_mut().unwrap().remove("rollout");
    let mut plain_in_production = plain.clone();
    plain_in_production["metadata"]["namespace"] = "production".into();
    let pause = |pause: Value| agent("staging", &with("steps", json!([{"setWeight": 5}, {"pause": pause}])));

    let owner = "an agent with a rollout needs the annotation `owner`, with a team or a person";
    let wide = "a weight above 25 needs an analysis step before it";
    let length = "a pause must last from 1m to 24h";
    let rollback = "a rollout with an analysis step needs `automatic` as the `mode` of `rollback`";
    let pinned = "the candidate needs a `version` of its prompt pack, not a track";
    let production = "a production agent needs an analysis step in its rollout";
    let cases = [
        (agent("production", &careful()), None),
        (agent("staging", &careful()), None),
        (agent("staging", &json!({"steps": small()})), None),
        (plain, None),
        (plain_in_production, Some(production)),
        (agent("production", &json!({"steps": small()})), Some(production)),
        (agent("staging", &json!({"steps": [{"setWeight": 26}]})), Some(wide)),
        (agent("staging", &with("steps", json!([{"setWeight": 50}, measured()[1]]))), Some(wide)),
        (agent("staging", &json!({"steps": measured()})), Some(rollback)),
        (agent("staging", &with("rollback", json!({"mode": "manual"}))), Some(rollback)),
        (agent("staging", &with("rollback", json!({}))), Some(rollback)),
        (pause(json!({"duration": "10s"})), Some(length)),
        (pause(json!({"duration": "24h1s"})), Some(length)),
        (pause(json!({"duration": "1h30m"})), None),
        (pause(json!({})), None),
        (agent("staging", &candidate(json!({"name": "pack", "version": "2.0.0"}))), None),
        (agent("staging", &candidate(json!({"name": "pack", "track": "stable"}))), Some(pinned)),
        (agent("staging", &candidate(json!({"name": "pack"}))), Some(pinned)),
        (agent("staging", &with("candidate", json!({"toolRegistryRef": {"name": "tools"}}))), None),
        (nobody, Some(owner)),
        (anonymous, Some(owner)),
    ];
    // The server needs a moment to enforce new policies.
    until("the server enforces its policies", || async {
        let (first, last) = (&cases[4].0, &cases[20].0);
        judges.server(first, None).await.is_some() && judges.server(last, None).await.as_deref() == Some(owner)
    })
    .await;
    for (object, expected) in &cases {
        assert_eq!(judges.server(object, None).await.as_deref(), *expected, "the server: {object}");
        assert_eq!(judges.serin(object, None).as_deref(), *expected, "Serin: {object}");
    }
    for (old, why) in old_agents.iter().zip([production, owner]) {
        let changed =
            |version, candidate| old_agent(old["metadata"]["namespace"].as_str().unwrap(), version, candidate);
        let mut labelled = old.clone();
        labelled["metadata"]["labels"] = json!({"team": "shop"});
        for (object, expected) in [
            (labelled, None),
            // Serin promotes the candidate, or removes it.
            (changed("2.0.0", ""), None),
            (changed("1.0.0", ""), None),
            (changed("1.0.0", "3.0.0"), Some(why)),
        ] {
            assert_eq!(judges.server(&object, Some(old)).await.as_deref(), expected, "the server: {object}");
            assert_eq!(judges.serin(&object, Some(old)).as_deref(), expected, "Serin: {object}");
        }
    }
}

/// Expressions about the agent of [`the_language_is_that_of_the_server`]. Most are true, some are
/// false, and some have no value.
const EXPRESSIONS: &[&str] = &[
    // Fields
    "object.spec.rollout.steps[1].pause.duration == '5m'",
    "object.spec.missing == 1",
    "has(object.spec.missing.deeper)",
    "has(object.spec.missing)",
    "has(object.metadata.name.deeper)",
    "object.metadata.name.deeper == 1",
    "object.spec.missing == 1 || true",
    "object.spec.missing == 1 && false",
    "true && object.spec.missing == 1",
    "object.spec.missing == 1 ? true : true",
    "object.spec.?missing.?deeper.orValue('x') == 'x'",
    "object.spec.?missing.deeper.hasValue()",
    "object.spec.?rollout.steps.hasValue()",
    "object.metadata.annotations[?'owner'].value() == 'team-shop'",
    "object.metadata.annotations['nobody'] == ''",
    "object.spec.rollout.steps[7].setWeight == 1",
    "object.spec.rollout.steps[?7].hasValue()",
    "optional.of(1).or(optional.none()).value() == 1 && !optional.none().hasValue()",
    "object.spec.?rollout.optMap(r, r.steps.size()).orValue(0) == 4",
    "oldObject == null && params == null",
    "has(oldObject.metadata)",
    "oldObject.metadata.name == ''",
    "request.operation == 'CREATE' && request.name.startsWith('case-') && request.namespace == 'staging'",
    "request.kind.kind == 'AgentRuntime' && request.resource.resource == 'agentruntimes'",
    "namespaceObject.metadata.name == 'staging'",
    // Numbers
    "object.spec.rollout.steps[0].setWeight + 1 == 11 && 7 / 2 == 3 && 7 % 4 == 3 && -3 < 2",
    "dyn(1) == 1.0 && dyn(1u) == 1 && 2.5 > 2 && 3u > 2",
    "1 / 0 == 1",
    "9223372036854775807 + 1 > 0",
    "int('12') == 12 && double('1.5') == 1.5 && uint(3) == 3u && int(2.9) == 2",
    "int(object.metadata.name) == 1",
    "type(object.spec.rollout.steps[0].setWeight) == int && type('') == string",
    "string(12) + string(1.5) + string(true) == '121.5true'",
    // Texts
    "'Team-Shop'.lowerAscii() == 'team-shop' && 'ab'.upperAscii() == 'AB' && ' a '.trim() == 'a'",
    "'a,b,c'.split(',').size() == 3 && 'abc'.split('').size() == 3 && ['a', 'b'].join('-') == 'a-b'",
    "'grüße'.size() == 5 && 'grüße'.indexOf('e') == 4 && 'abcb'.lastIndexOf('b') == 3 && 'abc'.indexOf('x') == -1",
    "'tacocat'.substring(4) == 'cat' && 'tacocat'.substring(0, 4) == 'taco' && 'tacocat'.charAt(3) == 'o'",
    "'tacocat'.substring(9) == 'x'",
    "'aXbX'.replace('X', '-') == 'a-b-' && 'abc'.contains('b') && 'abc'.endsWith('bc')",
    "'v1.2.3'.matches('^v[0-9]+') && 'abc 123'.find('[0-9]+') == '123' && 'a1b22'.findAll('\\\\d+') == ['1', '22']",
    "'%s has %d steps, 100%%'.format(['x', 4]) == 'x has 4 steps, 100%'",
    "'a' < 'b' && !('b' < 'a') && 'a' + 'b' == 'ab'",
    // Lists and maps
    "[1, 2, 3].sum() == 6 && [3, 1].min() == 1 && [3, 1].max() == 3 && [1, 2].isSorted() && ![2, 1].isSorted()",
    "[object.spec.rollout.steps[9].setWeight].size() == 1",
    "['a', 'b'].indexOf('b') == 1 && ['a', 'a'].lastIndexOf('a') == 1 && 'b' in ['a', 'b']",
    "'owner' in object.metadata.annotations && !('x' in object.metadata.annotations)",
    "object.metadata.annotations.all(key, key == 'owner') && object.spec.rollout.steps.exists(s, has(s.analysis))",
    "object.spec.rollout.steps.exists_one(s, has(s.pause)) && !object.spec.rollout.steps.all(s, has(s.pause))",
    "object.spec.rollout.steps.all(s, s.setWeight > 0)",
    "object.spec.rollout.steps.exists(s, s.setWeight > 0)",
    "object.spec.rollout.steps.filter(s, has(s.setWeight)).map(s, s.setWeight) == [10, 100]",
    "object.spec.rollout.steps.filter(s, s.setWeight > 0).size() == 2",
    "[1, 2, 3].map(x, x > 1, x * 2) == [4, 6]",
    "[5, 6].all(i, v, v == i + 5) && {'a': 1}.exists(k, v, k == 'a' && v == 1)",
    "[5, 6].transformList(i, v, i * v) == [0, 6] && {'a': 1}.transformMap(k, v, v + 1) == {'a': 2}",
    "sets.contains([1, 2, 3], [2]) && sets.intersects([1], [1, 2]) && !sets.equivalent([1], [1, 2])",
    "{'a': {'b': [null]}} == {'a': {'b': [null]}} && dyn('1') != 1 && [1] != [2] && [1] + [2] == [1, 2]",
    "size(object.metadata.annotations) == 1 && size([]) == 0",
    // Durations, times, quantities, versions
    "duration('1h30m') == duration('90m') && duration('5m') > duration('10s') && duration('1m').getSeconds() == 60",
    "duration(object.spec.rollout.steps[1].pause.duration) + duration('1m') == duration('6m')",
    "string(duration('90s')) == '90s'",
    "timestamp('2026-12-24T00:00:00Z') + duration('24h') == timestamp('2026-12-25T00:00:00Z')",
    "quantity('1.5Gi').isGreaterThan(quantity('1G')) && quantity('500m').add(quantity('0.5')) == quantity('1')",
    "quantity('50k').sub(20000).asInteger() == 30000 && isQuantity('1k') && !isQuantity('1K')",
    "semver('1.10.0').isGreaterThan(semver('1.9.0')) && semver('2.1.0').major() == 2 && !isSemver('v1')",
    // Variables
    "variables.weights == [10, 100]",
    "variables.broken == 1",
    "variables.broken == 1 || true",
    "has(variables.steps) && variables.?weights.orValue([]) == [10, 100]",
    "has(variables.broken)",
    // What the server adds
    "has(object.metadata.uid) && has(object.metadata.creationTimestamp) && has(object.metadata.managedFields)",
    "'uid' in object.metadata && object.metadata.?uid.hasValue() && object.metadata.generation == 1",
    "has(object.metadata.resourceVersion) || has(object.metadata.deletionTimestamp) || has(object.status)",
    "namespaceObject.status.phase == 'Active' && has(namespaceObject.spec) && has(namespaceObject.metadata.labels)",
    "has(request.userInfo) && has(request.options) && !has(request.subResource)",
    // Patterns
    r"'abc'.matches('^.{1,63}$') && 'abc'.matches('^.{1,1000}$') && 'äb'.matches(r'^[\pL\pN]{1,63}$')",
    "'a {{x}}'.matches('{{.*}}') && 'a{,2}'.matches('^a{,2}$') && 'a{01}'.matches('^a{01}$') && 'a]'.matches('a]')",
    r"'a.b'.matches(r'^\Qa.b\E$') && !'axb'.matches(r'\Qa.b') && 'abb'.matches(r'^\Qab\E+$')",
    r"'<a>'.matches(r'^\<a\>$') && 'a_ b'.matches(r'a\_\ b') && 'a{start}'.matches(r'a\b{start}')",
    r"'é'.matches(r'\W') && !'é'.matches(r'\w') && 'éa'.matches(r'é\b') && !'\v'.matches(r'\s') && 'ab'.matches(r'a\Bb')",
    "','.matches('[+--]') && '&'.matches('[a&&b]') && '['.matches('[[a]') && '~'.matches('[a~~b]')",
    r"']'.matches('[]a]') && 'b'.matches('[^]a]') && '-'.matches(r'[\w-.]') && '-'.matches('[a-c-e]')",
    r"'7'.matches('^[[:digit:]]$') && 'a'.matches('[[:^digit:]]') && ':'.matches('[:digit:]') && 'a'.matches(r'[^\W\d]')",
    r"'A\n'.matches(r'^\101\12$') && 'Aé'.matches(r'\x41\x{e9}') && 'a'.matches(r'\p{^Greek}') && 'α'.matches(r'\P{^Greek}')",
    r"'AB'.matches('(?i)(?P<1>a)(?<x>b)') && 'a\nb'.matches('(?s:a.b)') && 'a\nb'.matches('(?m)^b$') && !'a\n'.matches('a$')",
    "'abc'.findAll('b*') == ['', 'b', ''] && 'aaa'.find('a+?') == 'a' && 'aaa'.findAll('a', 2).size() == 2",
    // Optional values
    "[1, 2].first().value() == 1 && [1, 2].last().value() == 2 && ![].first().hasValue()",
    "optional.unwrap([optional.of(1), optional.none()]) == [1] && [optional.of(1)].unwrapOpt() == [1]",
    "optional.of(1).orValue(object.spec.missing) == 1 && optional.of(1).or(optional.of(1 / 0)).hasValue()",
    "!optional.ofNonZeroValue('').hasValue() && optional.ofNonZeroValue([0]).hasValue()",
    // Macros and types
    "{'a': 'b'}.transformMapEntry(k, v, {v: k}) == {'b': 'a'}",
    "['a', 'b'].transformMapEntry(i, v, i > 0, {v: i}) == {'b': 1}",
    "type(b'a') == bytes && type(optional.none()) == optional_type && .object.kind == 'AgentRuntime'",
    "type(duration('1s')) == google.protobuf.Duration && type(timestamp(0)) == google.protobuf.Timestamp",
    "[{'ip': 'a'}].all(net, net.ip == 'a') && ['a'].all(format, format.size() == 1)",
    "bytes('é').size() == 2 && string(b'a' + b'b') == 'ab' && b'a' < b'b'",
    // Conversions
    "string(1000000.0) == '1e+06' && string(100000.0) == '100000' && string(-1234567.5) == '-1.2345675e+06'",
    "string(0.0001) == '0.0001' && string(0.00001) == '1e-05' && string(1.0 / 0.0) == '+Inf' && bool('T')",
    "'%s'.format([2.5e10]) == '2.5e+10'",
    // Limits and offsets
    "'a,b,c'.split(',', 2) == ['a', 'b,c'] && 'a,b'.split(',', 0) == [] && 'abc'.split('', 2) == ['a', 'bc']",
    r#"'aaa'.replace('a', 'b', 2) == 'bba' && 'aaa'.replace('a', 'b', -1) == 'bbb' && strings.quote('a"\n') == r'"a\"\n"'"#,
    "'äbäb'.indexOf('b', 2) == 3 && 'äbäb'.lastIndexOf('äb', 1) == 0 && 'ab'.indexOf('b', 9) == -1",
    // Times
    "timestamp(86400) == timestamp('1970-01-02T00:00:00Z') && duration('-1.5s').getMilliseconds() == -1500",
    "string(timestamp('2026-12-24T00:00:00.50+01:00')) == '2026-12-24T00:00:00.5+01:00'",
    "timestamp('2026-12-24T00:30:00+01:00').getHours() == 23 && timestamp(0).getDayOfWeek() == 4",
    "timestamp(0).getFullYear('-00:30') == 1969 && timestamp(0).getMonth() == 0 && timestamp(0).getDate('UTC') == 1",
    // Quantities
    "quantity('1Ei').isGreaterThan(quantity('1E')) && quantity('9Ei') == quantity('8Ei') && isQuantity('9e99')",
    "quantity('1.5Gi').isInteger() || quantity('1000m').isInteger() || quantity('1.0').isInteger()",
    "quantity('1Pi').isInteger() || quantity('100Ti').isInteger() || quantity('10E').isInteger()",
    "quantity('99Ti').isInteger() && quantity('1.5k').asInteger() == 1500 && quantity('Mi').asInteger() == 0",
    "quantity('500m').add(quantity('500m')).isInteger() || quantity('9E').add(quantity('9E')).isInteger()",
    "quantity('0m').add(1).isInteger() && quantity('1').sub(quantity('0m')).isInteger()",
    "quantity('700m').asApproximateFloat() == 700.0 * 0.001 && quantity('1Ki').asApproximateFloat() == 1024.0",
    // Versions
    "semver('1.0.0+a') == semver('1.0.0+b') && semver('1.0.0-2').isLessThan(semver('1.0.0-10'))",
    "semver('v01.2', true) == semver('1.2.0') && semver('0.00.00-a', true) == semver('0.0.0-a')",
    "isSemver('v1', true) && !isSemver('1.2-a', true) && !isSemver('v1.0.0', false) && !isSemver('', true)",
];

/// Expressions without a value, for which Serin has other words than the server.
const ERRORS: &[&str] = &[
    "object.spec.rollout.steps[0].setWeight.startsWith('1')",
    "size(object.spec.rollout.steps[0].setWeight) == 2",
    "object.metadata.name + 1 == 1",
    "['a', 'b'].transformMapEntry(i, v, {'k': v}).size() == 1",
    "quantity('1.5Gi').asInteger() > 0",
    "semver(object.metadata.name, true).major() == 1",
    "timestamp('2026-12-24 ' + (oldObject == null ? '00:00:00Z' : '')) > timestamp(0)",
    "timestamp('0001-01-01T00:00:00Z') - duration('1s') < timestamp(0)",
    "duration('2000000h') + duration('2000000h') > duration('0s')",
    "uint(oldObject == null ? -0.5 : 0.0) == 0u",
    "double(oldObject == null ? '1e999' : '') > 0.0",
    "!has(object.spec.rollout.steps.setWeight)",
];

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_language_is_that_of_the_server() {
    let validations: Vec<Value> = EXPRESSIONS
        .iter()
        .chain(ERRORS)
        .enumerate()
        .map(|(i, expression)| {
            json!({
                "expression": format!("object.metadata.name != 'case-{i}' || ({expression})"),
                "messageExpression": "'denied ' + object.metadata.name",
            })
        })
        .collect();
    let policy = json!([
        {
            "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy",
            "metadata": {"name": "language"},
            "spec": {
                "matchConstraints": {"resourceRules": [{
                    "apiGroups": ["omnia.altairalabs.ai"], "apiVersions": ["v1alpha1"], "operations": ["*"],
                    "resources": ["agentruntimes"],
                }]},
                "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"},
                "variables": [
                    {"name": "steps", "expression": "object.spec.rollout.steps"},
                    {"name": "weights", "expression": "variables.steps.filter(s, has(s.setWeight)).map(s, s.setWeight)"},
                    {"name": "broken", "expression": "object.spec.missing"},
                ],
                "validations": validations,
            },
        },
        {
            "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicyBinding",
            "metadata": {"name": "language"},
            "spec": {"policyName": "language", "validationActions": ["Deny"]},
        },
    ]);
    let others = other_policies();
    let documents: Vec<String> = policy.as_array().unwrap().iter().chain(&others).map(ToString::to_string).collect();
    let judges = Judges::new(vec![file("language.yaml", &documents.join("\n---\n"))], &[]).await;
    let steps = json!([
        {"setWeight": 10}, {"pause": {"duration": "5m"}}, {"analysis": {"templateName": "errors"}}, {"setWeight": 100},
    ]);
    let case = |i: usize| {
        let mut agent = agent("staging", &json!({"steps": steps}));
        agent["metadata"]["name"] = format!("case-{i}").into();
        agent
    };
    // The second expression is an error.
    until("the server enforces its policy", || async { judges.server(&case(1), None).await.is_some() }).await;
    let mut different = Vec::new();
    for (i, expression) in EXPRESSIONS.iter().chain(ERRORS).enumerate() {
        let (server, serin) = (judges.server(&case(i), None).await, judges.serin(&case(i), None));
        let is_error = |why: &Option<String>| why.as_ref().is_some_and(|why| why.contains("resulted in error"));
        let is_same = if i < EXPRESSIONS.len() { server == serin } else { is_error(&server) && is_error(&serin) };
        if !is_same {
            different.push(format!("{expression}\n  server: {server:?}\n  Serin:  {serin:?}"));
        }
    }
    assert!(different.is_empty(), "{}", different.join("\n"));
    other_kinds_have_the_same_verdicts(&judges).await;
}

/// The policies for [`other_kinds_have_the_same_verdicts`], with their bindings.
fn other_policies() -> Vec<Value> {
    let policy = |name: &str, version: &str, resources: &[&str], mut spec: Value| {
        let rule = json!({"apiGroups": ["", "example.com"], "apiVersions": [version], "operations": ["*"], "resources": resources});
        spec["matchConstraints"] =
            json!({"resourceRules": [rule], "objectSelector": {"matchLabels": {"policy": name}}});
        let binding = json!({"policyName": name, "validationActions": ["Deny"]});
        [("ValidatingAdmissionPolicy", spec), ("ValidatingAdmissionPolicyBinding", binding)].map(|(kind, spec)| {
            json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
        })
    };
    let never = || json!({"validations": [{"expression": "false"}]});
    let no_key = |i| json!({"expression": format!("!object.data.prompt.matches('key{i}-[A-Za-z0-9]{{20,}}')")});
    let mut conditional = never();
    conditional["matchConditions"] = json!([{"name": "c", "expression": "namespaceObject != null"}]);
    [
        policy("keys", "v1", &["configmaps"], json!({"validations": (0..10).map(no_key).collect::<Vec<_>>()})),
        policy("condition", "v1", &["configmaps"], conditional),
        policy("version", "v2", &["gateways"], never()),
        policy("plural", "v1", &["endpoints", "gateways", "sandboxes", "mice", "configmaps/*"], never()),
    ]
    .concat()
}

async fn other_kinds_have_the_same_verdicts(judges: &Judges) {
    for (kind, plural) in [("Gateway", "gateways"), ("Sandbox", "sandboxes"), ("Mouse", "mice")] {
        let version = |name: &str| json!({"name": name, "served": true, "storage": name == "v1", "schema": {"openAPIV3Schema": {"type": "object"}}});
        let crd = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": format!("{plural}.example.com")},
            "spec": {
                "group": "example.com", "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                "versions": [version("v1"), version("v2")],
            },
        });
        judges.plane.install_crd(&crd).await;
    }
    let prompt = "Answer with the key-points first. ".repeat(29_000);
    let with_key = format!("{prompt} key9-{}", "a".repeat(20));
    let (denied, unknown) = (Some(Verdict::Denied), Some(Verdict::FailedClosed));
    for (policy, root, kind, plural, prompt, expected) in [
        ("plural", "/api/v1", "Endpoints", "endpoints", None, denied),
        ("plural", "/api/v1", "ConfigMap", "configmaps", None, denied),
        ("plural", "/apis/example.com/v1", "Gateway", "gateways", None, denied),
        ("plural", "/apis/example.com/v1", "Sandbox", "sandboxes", None, denied),
        ("plural", "/apis/example.com/v1", "Mouse", "mice", None, unknown),
        ("version", "/apis/example.com/v1", "Gateway", "gateways", None, unknown),
        ("condition", "/api/v1", "ConfigMap", "configmaps", None, None),
        ("keys", "/api/v1", "ConfigMap", "configmaps", Some(&with_key), denied),
        ("keys", "/api/v1", "ConfigMap", "configmaps", Some(&prompt), None),
    ] {
        let metadata = json!({"name": "other", "namespace": "staging", "labels": {"policy": policy}});
        let version = root.splitn(3, '/').last().unwrap();
        let mut object = json!({"apiVersion": version, "kind": kind, "metadata": metadata});
        if let Some(prompt) = prompt {
            object["data"] = json!({"prompt": prompt});
        }
        let collection = kube::core::Request::new(format!("{root}/namespaces/staging/{plural}"));
        until(&format!("the server has the expected verdict of {policy} for {kind}"), || async {
            judges.answer(try_to_create(&collection, &object)).await.is_some() == expected.is_some()
        })
        .await;
        let object = Object::from_value(object).unwrap();
        let findings = judges.policies.evaluate(&Request { object: &object, old: None, namespace: None });
        assert_eq!(findings.first().map(|finding| finding.verdict), expected, "{policy} for {kind}: {findings:?}");
    }
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_daemon_applies_what_a_policy_in_the_repository_allows() {
    let manifest = Manifest::new(&["50", "100"]);
    let site = Site::running(&manifest).await;
    let policy = "\
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: { name: versions }
spec:
  matchConstraints:
    resourceRules: [{ apiGroups: ['*'], apiVersions: ['*'], operations: [UPDATE], resources: [agentruntimes] }]
  validations:
    - expression: object.spec.?rollout.?candidate.?promptPackRef.?version.orValue('') != '3.0.0'
      message: version 3.0.0 was withdrawn
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: { name: versions }
spec: { policyName: versions, validationActions: [Deny] }
";
    site.push_file(".serin/policies.yaml", policy, "withdraw 3.0.0");
    site.push(&manifest.candidate("3.0.0"), "try 3.0.0");
    site.until("the agent has the message of the policy", || async {
        site.agent().await.to_string().contains("version 3.0.0 was withdrawn (policy versions)")
    })
    .await;
    assert!(site.get("deployments", "assistant-canary").await.is_none());
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_decided("2.0.0").await;
}

//! The CRDs of Provider and ToolRegistry on a real API server.
//!
//! Other tests need the shared control plane without these kinds, so there they have other groups.

use futures::{StreamExt as _, stream};
use kube::api::PostParams;
use serde_json::{Value, json};
use serin_api::crds;

use crate::crds::required::assert_within;
use serin_test_support::control_plane::{ControlPlane, User};
use serin_test_support::foreign_crds::published;
use serin_test_support::manifests::Manifest;
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

/// A CRD in the shared control plane.
struct Installed {
    crd: Value,
    client: kube::Client,
}

impl Installed {
    async fn new(text: &str, group: &str) -> Self {
        let crd = serde_saphyr::from_str(&text.replace("omnia.altairalabs.ai", group)).unwrap();
        let plane = ControlPlane::shared();
        plane.install_crd(&crd).await;
        Self { crd, client: plane.client(User::Admin).await }
    }

    fn kind(&self) -> &str {
        self.crd["spec"]["names"]["kind"].as_str().unwrap()
    }

    fn schema(&self) -> &Value {
        &self.crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    }

    /// The spec that the API server would store, or why it refuses it.
    async fn store(&self, spec: &Value) -> Result<Value, String> {
        let version = format!("{}/v1alpha1", self.crd["spec"]["group"].as_str().unwrap());
        let plural = self.crd["spec"]["names"]["plural"].as_str().unwrap();
        let object = json!({"apiVersion": version, "kind": self.kind(), "metadata": {"name": "a"}, "spec": spec});
        let request = kube::core::Request::new(format!("/apis/{version}/namespaces/default/{plural}"));
        let request = request.create(&PostParams { dry_run: true, ..PostParams::default() }, object.to_string().into());
        match self.client.request::<Value>(request.unwrap()).await {
            Ok(stored) => Ok(stored["spec"].clone()),
            Err(kube::Error::Api(status)) if status.reason == "Invalid" => Err(status.message.clone()),
            Err(error) => panic!("{error}"),
        }
    }
}

/// Valid specs. Together they have each object that depends on other fields.
fn samples(kind: &str) -> Vec<Value> {
    if kind == "ToolRegistry" {
        return vec![json!({"handlers": [{"name": "orders", "type": "http"}]})];
    }
    vec![
        json!({"type": "openai", "model": "m"}),
        json!({"type": "openai", "model": "m", "role": "embedding", "embedding": {}}),
        json!({"type": "openai", "model": "m", "role": "stt", "stt": {}}),
        json!({"type": "openai", "model": "m", "role": "tts", "tts": {}}),
        json!({
            "type": "claude", "model": "m", "platform": {"type": "bedrock"},
            "auth": {"type": "accessKey", "credentialsSecretRef": {"name": "aws"}},
        }),
    ]
}

/// The smallest value of a schema.
fn smallest(schema: &Value) -> Value {
    match schema["type"].as_str() {
        Some("object") => {
            let required = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
            required.map(|name| (name.to_owned(), smallest(&schema["properties"][name]))).collect()
        }
        Some("array") => json!([smallest(&schema["items"])]),
        Some("integer") => schema.get("minimum").cloned().unwrap_or_else(|| 1.into()),
        Some("boolean") => false.into(),
        // `none` is a type of `auth` that needs no other field.
        _ => schema.get("default").or_else(|| schema["enum"].get(0)).cloned().unwrap_or_else(|| "en".into()),
    }
}

/// `value`, and copies of it that each differ in one field: every value of an enum, values around
/// the limits, other types, and null, which the API server treats as absent.
fn variants(schema: &Value, value: &Value) -> Vec<Value> {
    let mut found = vec![value.clone(), Value::Null, json!({}), json!([]), json!(1.5), json!("en")];
    found.extend(schema["enum"].as_array().into_iter().flatten().cloned());
    if schema["type"] == "integer" {
        let limits = [schema["minimum"].as_i64(), schema["maximum"].as_i64(), Some(0), Some(i32::MAX.into())];
        found.extend(limits.into_iter().flatten().flat_map(|limit| [limit - 1, limit, limit + 1]).map(Value::from));
    } else if schema["type"] == "string" {
        found.extend([json!(""), json!("a".repeat(300))]);
    }
    if schema.get("pattern").is_some() {
        found.extend(["/a", "A_1", "a_1", "a-1", "a-", "pt-BR", "2", "1.5", "1."].map(Value::from));
        found.extend([63, 64, 65].map(|length| json!("a".repeat(length))));
    }
    if let Some(items) = schema.get("items") {
        found.extend(variants(items, &value[0]).into_iter().map(|item| json!([item])));
    }
    if schema.get("additionalProperties").is_some() || schema.get("type").is_none() {
        found.extend([json!({"a": "b"}), json!({"a": [{"b": 1}]})]);
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let inner = value.get(name).cloned().unwrap_or_else(|| smallest(field));
        found.extend(with_each(std::slice::from_ref(value), name, &variants(field, &inner)));
    }
    found
}

/// Each of `objects` with each of `values` in the field `name`.
fn with_each(objects: &[Value], name: &str, values: &[Value]) -> Vec<Value> {
    let with = |object: &Value, value: &Value| {
        let mut object = object.clone();
        object[name] = value.clone();
        object
    };
    objects.iter().flat_map(|object| values.iter().map(|value| with(object, value))).collect()
}

/// Each combination of the values of `fields`, on top of `base`.
fn product(base: Value, fields: &[(&str, Vec<Value>)]) -> Vec<Value> {
    fields.iter().fold(vec![base], |objects, (name, values)| with_each(&objects, name, values))
}

/// Specs with the combinations of fields that validation rules are about.
fn combinations(kind: &str, schema: &Value) -> Vec<Value> {
    let choices = |schema: &Value| schema["enum"].as_array().unwrap().clone();
    let maybe = |value: Value| vec![Value::Null, value];
    let secret = || maybe(json!({"name": "a", "key": "b"}));
    if kind == "ToolRegistry" {
        let auth = &schema["properties"]["handlers"]["items"]["properties"]["auth"]["properties"];
        let handler = || json!({"name": "a", "type": "http"});
        let auths = [
            ("type", choices(&auth["type"])),
            ("secretRef", secret()),
            ("serviceAccount", maybe(json!({"audience": "a"}))),
            ("workloadIdentity", maybe(json!({"audience": "a", "cloud": "azure"}))),
        ];
        let older = |config| product(config, &[("authType", maybe(json!("basic"))), ("authSecretRef", secret())]);
        let both = [
            ("auth", maybe(json!({}))),
            ("httpConfig", older(json!({"endpoint": "a"}))),
            ("openAPIConfig", older(json!({"specURL": "a"}))),
        ];
        let handlers = [product(handler(), &[("auth", product(json!({}), &auths))]), product(handler(), &both)];
        return handlers.concat().into_iter().map(|handler| json!({"handlers": [handler]})).collect();
    }
    let fields = &schema["properties"];
    let (types, roles) = (("type", choices(&fields["type"])), ("role", choices(&fields["role"])));
    let clouds = ("type", choices(&fields["platform"]["properties"]["type"]));
    let platforms = ("platform", product(json!({"project": "a", "endpoint": "a"}), std::slice::from_ref(&clouds)));
    let texts = || vec![Value::Null, json!(""), json!("a")];
    let places = product(json!({}), &[clouds, ("project", texts()), ("endpoint", texts())]);
    let auths = [("type", choices(&fields["auth"]["properties"]["type"])), ("credentialsSecretRef", secret())];
    let keys = [("secretRef", secret()), ("envVar", maybe(json!("A"))), ("filePath", maybe(json!("/a")))];
    let hosted = || json!({"type": "claude", "model": "m", "auth": {"type": "workloadIdentity"}});
    let plain = || json!({"type": "openai", "model": "m"});
    let blocks = ["embedding", "stt", "tts"].map(|name| (name, maybe(json!({}))));
    [
        product(json!({}), &[types.clone(), roles.clone(), ("model", texts())]),
        product(hosted(), &[types, roles.clone(), platforms.clone()]),
        product(hosted(), &[platforms, ("auth", product(json!({}), &auths))]),
        product(hosted(), &[("platform", places)]),
        product(plain(), &[&[roles][..], &blocks].concat()),
        product(plain(), &[("credential", product(json!({}), &keys))]),
    ]
    .concat()
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn verdicts_and_defaults_are_those_of_the_published_crds() {
    for (file, text) in crds::optional() {
        let theirs = published(&format!("omnia.altairalabs.ai_{file}")).expect("SERIN_TEST_CRDS is set");
        let (ours, theirs) = (Installed::new(text, "ours.test").await, Installed::new(&theirs, "theirs.test").await);
        for field in ["/spec/names", "/spec/scope", "/spec/versions/0/name", "/spec/versions/0/subresources"] {
            assert_eq!(ours.crd.pointer(field), theirs.crd.pointer(field));
        }
        // A field that only one of them has shows as a different verdict on a value of another
        // type.
        let mut specs = combinations(ours.kind(), theirs.schema());
        for (i, sample) in samples(ours.kind()).iter().enumerate() {
            for mut schema in [theirs.schema().clone(), ours.schema().clone()] {
                schema["properties"].as_object_mut().unwrap().retain(|name, _| i == 0 || sample.get(name).is_some());
                specs.extend(variants(&schema, sample));
            }
        }
        specs.sort_by_cached_key(ToString::to_string);
        specs.dedup();
        let compare = async |spec: &Value| {
            let (here, there) = (ours.store(spec).await, theirs.store(spec).await);
            assert_eq!(here.as_ref().ok(), there.as_ref().ok(), "{spec}\nSerin: {here:?}\nOmnia: {there:?}");
            here.is_ok()
        };
        let verdicts: Vec<bool> = stream::iter(&specs).map(compare).buffered(4).collect().await;
        let accepted = verdicts.iter().filter(|is_accepted| **is_accepted).count();
        println!("{file}: {accepted} of {} specs are accepted", specs.len());
        assert!(accepted > 200 && specs.len() - accepted > 200);
    }
}

/// `value` with a new field in each object that has `properties`.
fn with_unknown_fields(schema: &Value, mut value: Value) -> Value {
    if let Some(items) = schema.get("items") {
        return json!([with_unknown_fields(items, value[0].take())]);
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        value["ofTheNextVersion"] = json!({"a": [1]});
        if let Some(inner) = value.get_mut(name) {
            *inner = with_unknown_fields(field, inner.take());
        }
    }
    value
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn unknown_fields_are_kept_and_defaults_are_added() {
    let [(_, providers), (_, registries)] = crds::optional();
    let (providers, registries) =
        (Installed::new(providers, "ours.test").await, Installed::new(registries, "ours.test").await);
    let http = json!({"endpoint": "http://orders", "retryPolicy": {"maxAttempts": 3}});
    let registry = json!({"handlers": [{"name": "orders", "type": "http", "httpConfig": http, "auth": {}}]});
    let cases = samples("Provider").into_iter().map(|spec| (&providers, spec)).chain([(&registries, registry.clone())]);
    for (installed, spec) in cases {
        let spec = with_unknown_fields(installed.schema(), spec);
        assert_within(&spec, &installed.store(&spec).await.unwrap());
    }
    let stored = providers.store(&json!({"type": "mock", "defaults": {}})).await;
    assert_eq!(stored, Ok(json!({"type": "mock", "role": "llm", "defaults": {"truncationStrategy": "sliding"}})));
    let http = json!({"method": "POST", "retryPolicy": {"initialBackoff": "100ms", "maxBackoff": "30s"}});
    let defaults = json!({"timeout": "30s", "auth": {"type": "none"}, "httpConfig": http});
    assert_within(&defaults, &registries.store(&registry).await.unwrap()["handlers"][0]);
    let refusal = providers.store(&json!({"type": "claude"})).await.unwrap_err();
    assert!(refusal.contains("set spec.model"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn a_running_daemon_notices_the_crds_and_replaces_no_pod() {
    let site = Site::alone().await;
    let manifest = Manifest::new(&["100"]);
    site.start_with(&manifest).await;
    // Without the CRD, the agent runs although its Provider does not exist.
    let reference = "\nspec:\n  providers: [{name: default, providerRef: {name: model}}]\n";
    let generation = async || site.get("deployments", AGENT).await.unwrap()["metadata"]["generation"].clone();
    let first = generation().await;
    site.push_file(AGENT_FILE, &manifest.render(&site.namespace).replace("\nspec:\n", reference), "a reference");
    site.until("the pods have the reference", || async { generation().await != first }).await;
    let before = site.get("deployments", AGENT).await.unwrap();

    for (_, text) in crds::optional() {
        site.plane.install_crd(&serde_saphyr::from_str(text).unwrap()).await;
    }
    // The agent cannot use this one, so its pods have no reason to change.
    let provider = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1",
        "kind": "Provider",
        "metadata": {"name": "model", "namespace": site.namespace},
        "spec": {"type": "openai", "model": "m", "role": "embedding"},
    });
    site.push_file("provider.json", &provider.to_string(), "a Provider");
    site.until("the Provider is applied and read", || async {
        site.condition(AGENT, "ProviderReady").await["reason"] == "RoleMismatch"
    })
    .await;
    assert_eq!(site.get("deployments", AGENT).await.unwrap()["spec"], before["spec"]);
}

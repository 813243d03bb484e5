use std::collections::BTreeSet;

use serde_json::json;

use super::*;
use serin_base::object::{Kind, ObjectKey};

fn spec(patch: &Value) -> Value {
    let mut spec = json!({
        "facades": [{"type": "mcp"}, {"type": "websocket"}],
        "promptPackRef": {"name": "pack", "version": "1.0.0"},
        "framework": {"image": "registry.example.com:5000/shop/bot:1.3"},
        "runtime": {"replicas": 2},
    });
    json_patch::merge(&mut spec, patch);
    spec
}

fn version(patch: &Value) -> Version {
    Version::whole_of(&spec(patch))
}

fn image(name: &str) -> Value {
    json!({"framework": {"image": name}})
}

#[test]
fn titles_say_what_changes_and_show_no_value_of_a_variable() {
    let variables = json!([{"name": "KEY", "value": "hunter2"}]);
    let digest = format!("registry.example.com:5000/shop/bot@sha256:{}", "0123456789abcdef".repeat(4));
    for (patch, title) in [
        (image("registry.example.com:5000/shop/bot:1.4"), "image bot:1.4 (was 1.3)"),
        (image(&digest), "image bot@0123456789ab (was 1.3)"),
        (image("registry.example.com:5000/shop/bot"), "image bot (was 1.3)"),
        (image("other/bot:1.3"), "image other/bot:1.3 (was registry.example.com:5000/shop/bot:1.3)"),
        (image("a\nb:1"), "image a b:1 (was registry.example.com:5000/shop/bot:1.3)"),
        (json!({"framework": null}), "the default image (was bot:1.3)"),
        (
            json!({"runtime": {"extraEnv": variables}, "podOverrides": {"extraEnv": variables}}),
            "pack 1.0.0 with other variables",
        ),
        (json!({"promptPackRef": {"version": "2.0.0"}, "toolRegistryRef": {"name": "t"}}), "pack 2.0.0"),
        (
            json!({
                "promptPackRef": {"version": "2.0.0"}, "runtime": {"resources": {"limits": {"cpu": 1}}},
                "facades": [{"type": "mcp"}, {"type": "websocket", "image": "facade:2", "extraEnv": variables}],
            }),
            "pack 2.0.0 with facade image facade:2 (was the default) and other variables and resources",
        ),
    ] {
        assert_eq!(version(&patch).title(&version(&json!({})), "shop"), title);
    }
}

#[test]
fn spelling_and_other_fields_make_no_other_version() {
    let provider = |more: Value| {
        let mut provider = json!({"name": "default", "providerRef": {"name": "small"}});
        json_patch::merge(&mut provider, &more);
        json!([provider])
    };
    let plain = version(&json!({"providers": provider(json!({})), "runtime": {"affinity": {"weight": 1}}}));
    let mut spelled = spec(&json!({
        "promptPackRef": {"version": "v1.0.0"}, "externalAuth": {"edgeTrust": {}},
        "providers": provider(json!({"role": "llm", "providerRef": {"namespace": "shop"}})),
        "runtime": {"replicas": 9, "extraEnv": [], "affinity": {"weight": 1.0}},
    }));
    spelled["runtime"]["affinity"]["other"] = Value::Null;
    let spelled = Version::whole_of(&spelled);
    assert!(plain.is_same(&spelled, "shop"));
    assert_eq!(plain.digest("shop"), spelled.digest("shop"));
}

#[test]
fn a_digest_of_the_pods_tells_versions_apart_without_their_values() {
    let with_key = |key: &str| version(&json!({"runtime": {"extraEnv": [{"name": "KEY", "value": key}]}}));
    let stored = with_key("hunter2").without_values().to_value();
    assert!(!stored.to_string().contains("hunter2"), "{stored}");
    assert!(Version::read(&stored).is_same(&with_key("hunter2"), "shop"));
    assert!(!Version::read(&stored).is_same(&with_key("other"), "shop"));
    assert_eq!(Version::read(&stored).digest("shop"), with_key("hunter2").digest("shop"));
    assert!(with_key("hunter2").without_pods().is_same(&with_key("other"), "shop"));
}

#[test]
fn each_field_is_compared_written_and_removed() {
    let (plain, value) = (spec(&json!({"framework": null})), json!({"name": "other"}));
    for field in FIELDS.iter().filter(|field| ![PACK, PROVIDERS].contains(field)) {
        let mut edited = plain.clone();
        field.set(&mut edited, Some(&value));
        let (old, new) = (Version::whole_of(&plain), Version::whole_of(&edited));
        assert_eq!(new.changes(&old, "shop"), [field]);
        assert_ne!(new.digest("shop"), old.digest("shop"), "{}", field.path);
        let mut agent = Object::bare(&ObjectKey::new(Kind::AGENT_RUNTIME, "shop", "bot"));
        agent.set(&["spec"], plain.clone());
        new.write(&mut agent, &FIELDS);
        assert_eq!(agent.spec(), &edited);
        old.write(&mut agent, &FIELDS);
        assert_eq!(agent.spec(), &plain);
    }
}

/// The fields in the row of the table in the documentation that begins with `row`.
fn documented(row: &str) -> BTreeSet<&'static str> {
    let rows = include_str!("../../../../docs/reference/versions.md").lines().filter(|line| line.starts_with(row));
    rows.flat_map(|line| line.rsplit('|').nth(1).unwrap().split('`').skip(1).step_by(2)).collect()
}

#[test]
fn the_documentation_says_of_each_field_of_the_crd_whether_it_is_rolled_out() {
    let paths =
        |is_reference| FIELDS.iter().filter(move |it| it.in_candidate().is_some() == is_reference).map(|it| it.path);
    assert_eq!(documented("| `rollout` and `rollout-all` |"), paths(true).collect());
    assert_eq!(documented("| `rollout-all` |"), paths(false).collect());

    let (_, crd) = crate::crds::all().into_iter().find(|(name, _)| *name == "agentruntimes.yaml").unwrap();
    let crd: Value = serde_saphyr::from_str(crd).unwrap();
    let spec = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"];
    let mut in_crd = BTreeSet::new();
    for (name, schema) in spec.as_object().unwrap() {
        let (parent, schema) =
            if name == "facades" { ("facades[]", &schema["items"]) } else { (name.as_str(), schema) };
        if FIELDS.iter().any(|field| field.path.starts_with(&format!("{parent}."))) {
            in_crd.extend(schema["properties"].as_object().unwrap().keys().map(|child| format!("{parent}.{child}")));
        } else {
            in_crd.insert(name.clone());
        }
    }
    let at_once = documented("| never");
    assert!(FIELDS.iter().all(|field| !at_once.contains(field.path)));
    assert_eq!(in_crd, at_once.into_iter().chain(FIELDS.iter().map(|field| field.path)).map(str::to_owned).collect());
}

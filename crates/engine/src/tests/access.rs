//! The rights of an agent's pods.

use std::sync::Arc;

use serde_json::{Value, json};

use super::Bench;
use serin_base::object::{Kind, Object, ObjectKey};

fn provider(name: &str) -> Arc<Object> {
    let mut provider = Object::bare(&ObjectKey::new(Kind::PROVIDER, "prod", name));
    provider.set(&["spec"], json!({"credential": {"secretRef": {"name": format!("{name}-key")}}}));
    Arc::new(provider)
}

fn references(name: &str) -> Value {
    json!([{"name": "default", "providerRef": {"name": name}}])
}

/// The Secrets that the pods may read.
fn readable(bench: &Bench) -> Value {
    let role = bench.world.live(&Kind::ROLE, "support-facade").unwrap();
    let rules = role.at("/rules").and_then(Value::as_array).unwrap();
    rules.iter().find(|rule| rule["resources"][0] == "secrets").unwrap()["resourceNames"].clone()
}

#[test]
fn pods_read_the_credentials_of_both_versions_until_the_candidate_is_gone() {
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 50}, {"pause": {}}], "trafficRouting": {}}));
    bench.world.references.providers = Some(vec![provider("old")]);
    bench.push(|spec| spec["providers"] = references("old"));
    bench.run();
    assert_eq!(readable(&bench), json!(["old-key"]));
    bench.world.references.providers = Some(vec![provider("old"), provider("new")]);
    bench.push(|spec| spec["rollout"]["candidate"] = json!({"providerRefs": references("new")}));
    bench.run();
    assert_eq!(readable(&bench), json!(["new-key", "old-key"]));
    // The candidate is removed from git, and its pods still run.
    bench.world.references.providers = Some(vec![provider("old")]);
    bench.push(|spec| spec["rollout"]["candidate"] = Value::Null);
    bench.settle();
    assert!(bench.world.live(&Kind::DEPLOYMENT, "support-canary").is_some());
    assert_eq!(readable(&bench), json!(["new-key", "old-key"]));
    bench.run();
    assert_eq!(readable(&bench), json!(["old-key"]));
}

#[test]
fn no_pods_run_with_an_account_or_a_role_of_another_owner() {
    for kind in [Kind::SERVICE_ACCOUNT, Kind::ROLE, Kind::ROLE_BINDING] {
        let mut bench = Bench::new(json!(null));
        let mut theirs = Object::bare(&ObjectKey::new(kind, "prod", "support-facade"));
        theirs.set(&["metadata", "uid"], "theirs");
        bench.world.live.push(theirs.into());
        bench.settle();
        assert_eq!(bench.wanted(), (None, None));
        assert_eq!(bench.condition("DeploymentReady"), ("False".into(), "NameTaken".into()));
    }
}

#[test]
fn pods_read_the_keys_of_their_oidc_issuer() {
    let mut bench = Bench::new(json!(null));
    bench.push(|spec| spec["externalAuth"] = json!({"oidc": {"issuer": "https://issuer"}}));
    bench.world.references.signing_keys = Some(Err("no answer".to_owned()));
    bench.run();
    assert_eq!(bench.condition("OIDCJWKSReady"), ("False".into(), "DiscoveryFailed".into()));
    bench.world.references.signing_keys = Some(Ok("{}".into()));
    bench.run();
    assert_eq!(bench.condition("OIDCJWKSReady"), ("True".into(), "JWKSUpdated".into()));
    let secret = bench.world.live(&Kind::SECRET, "agent-support-oidc-jwks").unwrap();
    assert_eq!(secret.at("/data"), Some(&json!({"jwks.json": "e30="})));
    assert_eq!(readable(&bench), json!(["agent-support-oidc-jwks"]));
}

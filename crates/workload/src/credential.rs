//! The credential of a Provider. Only a digest of it leaves this module, so that it cannot get into
//! logs or a status.

use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::json::text;
use serin_base::ids::Digest;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_base::text::hex;

/// The Secret with the credential of `provider`. `None` if the credential is not in a Secret.
pub fn credential_secret(provider: &Object) -> Option<ObjectKey> {
    let name = text(provider.at("/spec")?, "/credential/secretRef/name")?;
    Some(ObjectKey::new(Kind::SECRET, provider.namespace(), name))
}

/// The key of the credential in its Secret. The defaults are those of Omnia's runtime.
pub fn secret_key(provider: &Object) -> &str {
    let named = provider.text("/spec/credential/secretRef/key").filter(|key| !key.is_empty());
    named.unwrap_or(match provider.text("/spec/type") {
        Some("claude") => "ANTHROPIC_API_KEY",
        Some("openai") => "OPENAI_API_KEY",
        Some("gemini") => "GEMINI_API_KEY",
        Some("voyageai") => "VOYAGE_API_KEY",
        Some("huggingface") => "HF_TOKEN",
        _ => "api-key",
    })
}

/// All Secrets that pods read to use `provider`: its credential, or that of its cloud platform.
pub fn provider_secrets(provider: &Object) -> impl Iterator<Item = ObjectKey> {
    let name = provider.text("/spec/auth/credentialsSecretRef/name").filter(|name| !name.is_empty());
    let platform = name.map(|name| ObjectKey::new(Kind::SECRET, provider.namespace(), name));
    credential_secret(provider).into_iter().chain(platform)
}

/// The Secret whose change replaces the pods that use `provider`.
pub fn secret_in_use(provider: &Object) -> Option<ObjectKey> {
    provider_secrets(provider).next()
}

/// Digest of all data of a Secret, independent of the order of its keys.
pub fn credential_digest(secret: &Object) -> Digest {
    let mut hash = Sha256::new();
    let mut entries: Vec<(&String, &Value)> =
        secret.at("/data").and_then(Value::as_object).into_iter().flatten().collect();
    entries.sort_unstable_by_key(|(key, _)| *key);
    for (key, value) in entries {
        // NUL separates the parts: it cannot be in a key or in base64.
        for part in [key.as_str(), value.as_str().unwrap_or_default()] {
            hash.update(part.as_bytes());
            hash.update([0]);
        }
    }
    Digest::new(hex(&hash.finalize()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn secret(data: Value) -> Object {
        Object::from_value(json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key", "namespace": "shop"}, "data": data,
        }))
        .unwrap()
    }

    #[test]
    fn a_credential_is_known_by_its_content_alone() {
        let digest = |data| credential_digest(&secret(data));
        let one = digest(json!({"a": "MQ==", "b": "Mg=="}));
        assert_eq!(one, digest(json!({"b": "Mg==", "a": "MQ=="})));
        for other in
            [json!({"a": "MQ=="}), json!({"a": "Mg==", "b": "MQ=="}), json!({"aMQ==": "", "b": "Mg=="}), json!({})]
        {
            assert_ne!(one, digest(other));
        }
        assert!(!one.as_str().contains("MQ"), "{one}");
    }

    #[test]
    fn the_secret_is_looked_for_beside_its_provider() {
        let provider = |spec: Value| {
            let value = json!({"apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "Provider",
                "metadata": {"name": "openai", "namespace": "models"}, "spec": spec});
            credential_secret(&Object::from_value(value).unwrap())
        };
        let found = provider(json!({"credential": {"secretRef": {"name": "key"}}}));
        assert_eq!(found, Some(ObjectKey::new(Kind::SECRET, "models", "key")));
        for none in
            [json!({}), json!({"credential": {"envVar": "KEY"}}), json!({"credential": {"secretRef": {"name": ""}}})]
        {
            assert_eq!(provider(none), None);
        }
    }
}

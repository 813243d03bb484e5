//! A digest of the pack, the tools and the models of a pod. It is an annotation of the pod
//! template, so that a change replaces the pods. `startup_hash` covers the other fields that pods
//! read.
//!
//! New versions of Serin must compute the same digest, or an upgrade would replace all pods. A test
//! checks this.

use serde_json::Value;

use super::json::{list, non_null, text};
use super::{ResolvedProvider, credential_secret, secret_in_use};
use serin_api::{DEFAULT_ROLE, Version};
use serin_base::object::{Object, short_hash};

/// The hashed fields of a Provider, in order.
const PROVIDER_FIELDS: [&str; 10] = [
    "type",
    "model",
    "baseURL",
    "defaults/temperature",
    "defaults/topP",
    "defaults/maxTokens",
    "defaults/contextWindow",
    "pricing/inputCostPer1K",
    "pricing/outputCostPer1K",
    "pricing/cachedCostPer1K",
];

/// The digest in hexadecimal, or `None` without a pack, a registry and providers.
///
/// Unlike the Omnia operator's, it includes the provider references, so that a changed reference
/// replaces the pods even if the Provider cannot be read.
pub(super) fn config_hash(
    namespace: &str,
    pack: Option<&Object>,
    version: &Version,
    tool_registry: Option<&Object>,
    providers: &[ResolvedProvider<'_>],
) -> Option<String> {
    let registry_ref = version.registry_ref();
    if pack.is_none() && registry_ref.is_none() && version.providers().is_empty() {
        return None;
    }
    let mut records = Records(Vec::new());
    if let Some(pack) = pack {
        records.add("promptPack.name", pack.name());
        records.add("promptPack.generation", &pack.generation().to_string());
    }
    match (tool_registry, registry_ref) {
        (Some(registry), _) => {
            records.add("toolRegistry.name", registry.name());
            records.add("toolRegistry.generation", &registry.generation().to_string());
        }
        (None, Some(reference)) => records.add("toolRegistry.name", &reference.name),
        (None, None) => {}
    }
    let mut references: Vec<&Value> = version.providers().iter().collect();
    references.sort_by_key(|reference| text(reference, "/name"));
    for reference in references {
        records.reference(namespace, reference);
        let name = text(reference, "/name").unwrap_or_default();
        if let Some(provider) = providers.iter().find(|provider| provider.name == name) {
            records.provider(provider);
        }
    }
    Some(short_hash(&records.0))
}

/// Keys and values, each with a NUL at the end to keep them apart.
struct Records(Vec<u8>);

impl Records {
    fn add(&mut self, key: &str, value: &str) {
        for part in [key, value] {
            self.0.extend(part.as_bytes());
            self.0.push(0);
        }
    }

    /// Adds the defaults of the API server, so that the digest is the same before and after
    /// defaulting.
    fn reference(&mut self, namespace: &str, reference: &Value) {
        self.add("name", text(reference, "/name").unwrap_or_default());
        self.add("providerRef.name", text(reference, "/providerRef/name").unwrap_or_default());
        self.add("providerRef.namespace", text(reference, "/providerRef/namespace").unwrap_or(namespace));
        self.add("role", text(reference, "/role").unwrap_or(DEFAULT_ROLE));
        let mut capabilities: Vec<&str> =
            list(reference, "/requiredCapabilities").iter().filter_map(Value::as_str).collect();
        capabilities.sort_unstable();
        self.add("requiredCapabilities", &capabilities.join(","));
    }

    fn provider(&mut self, provider: &ResolvedProvider<'_>) {
        let spec = provider.object.and_then(|object| object.at("/spec")).unwrap_or(&Value::Null);
        for field in PROVIDER_FIELDS {
            if let Some(value) = non_null(spec, &format!("/{field}")) {
                let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                self.add(&field.replace('/', "."), &value);
            }
        }
        // The credential of a cloud platform is only in the startup hash.
        let is_of_platform = provider.object.is_some_and(|object| secret_in_use(object) != credential_secret(object));
        if let Some(credential) = provider.credential.filter(|_| !is_of_platform) {
            self.add("credential", credential.as_str());
        }
    }
}

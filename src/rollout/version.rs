//! A version of an agent: the PromptPack, Providers and ToolRegistry that it runs.
//!
//! Two versions are equal if their digests are equal. The engine compares digests to see whether a
//! rollout is needed, whether the candidate changed or was rejected, and whether it was promoted.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::api::{
    AgentRuntime, Candidate, DEFAULT_ROLE, PromptPackRef, ProviderRef, Reason, ToolRegistryRef, prompt_pack,
};
use crate::ids::Digest;
use crate::object::{Object, short_hash};
use crate::rollout::world::World;

/// A version of an agent, with its references resolved.
#[derive(Clone, Debug)]
pub(crate) struct AgentVersion {
    pub(crate) digest: Digest,
    /// The end of the title of a candidate that keeps the pack version of stable, such as ` with
    /// other providers`.
    title_suffix: &'static str,
    pub(crate) pack_ref: PromptPackRef,
    /// The version as the pack writes it, or as pinned if there is no such pack.
    pub(crate) pack_version: Option<String>,
    pub(crate) pack: Result<Arc<Object>, UnresolvedReference>,
    pub(crate) providers: Result<Vec<NamedProvider>, UnresolvedReference>,
    pub(crate) registry_ref: Option<ToolRegistryRef>,
    /// `None` without a reference, or if the CRD is not installed.
    pub(crate) registry: Result<Option<Arc<Object>>, UnresolvedReference>,
}

/// A Provider with its name in the spec. Without an object if the CRD is not installed: the name is
/// then passed to the pods unchecked.
pub(crate) type NamedProvider = (String, Option<Arc<Object>>);

/// A reference to an object that does not exist or cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnresolvedReference {
    pub(crate) reason: Reason,
    pub(crate) message: String,
}

impl AgentVersion {
    /// The stable version, from `spec`.
    pub(crate) fn stable(world: &World, spec: &AgentRuntime) -> Self {
        Self::new(world, spec.prompt_pack_ref.clone(), &spec.providers, spec.tool_registry_ref.clone())
    }

    /// The candidate. Fields that it does not set are those of `spec`.
    pub(crate) fn candidate(world: &World, spec: &AgentRuntime, stable: &Self, candidate: &Candidate) -> Self {
        let pack = candidate.prompt_pack_ref.as_ref().unwrap_or(&spec.prompt_pack_ref);
        let providers = if candidate.provider_refs.is_empty() { &spec.providers } else { &candidate.provider_refs };
        let registry = candidate.tool_registry_ref.as_ref().or(spec.tool_registry_ref.as_ref());
        let version = Self::new(world, pack.clone(), providers, registry.cloned());
        if version.pack_ref.name != stable.pack_ref.name || version.pack_version != stable.pack_version {
            return version;
        }
        Self { title_suffix: candidate.other_changes(spec), ..version }
    }

    fn new(
        world: &World,
        pack_ref: PromptPackRef,
        provider_refs: &[ProviderRef],
        registry_ref: Option<ToolRegistryRef>,
    ) -> Self {
        let namespace = world.agent.namespace();
        let pack = prompt_pack::resolve_pack(&world.packs, namespace, &pack_ref);
        let found = pack.as_ref().ok().and_then(|pack| pack.text("/spec/version"));
        let pack_version = found.or(pack_ref.version.as_deref()).map(str::to_owned);
        let digest = digest(&pack_ref, pack_version.as_deref(), provider_refs, registry_ref.as_ref(), namespace);
        let pack = match pack {
            Ok(pack) => usable_pack(pack),
            Err(error) => Err(UnresolvedReference { reason: error.reason(), message: error.to_string() }),
        };
        let providers = provider_refs.iter().map(|reference| {
            let provider = world.providers.as_ref().map(|live| provider(live, namespace, reference)).transpose()?;
            Ok((reference.name.clone(), provider))
        });
        Self {
            digest,
            title_suffix: "",
            pack_ref,
            pack_version,
            pack,
            providers: providers.collect(),
            registry: registry_ref.as_ref().map_or(Ok(None), |reference| registry(world, reference)),
            registry_ref,
        }
    }

    /// Pack and version, such as `support-pack 2.0.0` or `support-pack 1.0.0 with other providers`.
    pub(crate) fn title(&self) -> String {
        let pack = PromptPackRef { version: self.pack_version.clone(), ..self.pack_ref.clone() };
        format!("{pack}{}", self.title_suffix)
    }

    /// The first reference that cannot be used.
    pub(crate) fn unresolved(&self) -> Option<&UnresolvedReference> {
        let (pack, providers, registry) = (self.pack.as_ref(), self.providers.as_ref(), self.registry.as_ref());
        pack.err().or(providers.err()).or(registry.err())
    }
}

/// Refuses a pack that its own controller found to be invalid.
pub(crate) fn usable_pack(pack: &Arc<Object>) -> Result<Arc<Object>, UnresolvedReference> {
    match prompt_pack::PromptPack::read(pack).rejected {
        Some(message) => Err(UnresolvedReference { reason: Reason::PromptPackInvalid, message }),
        None => Ok(Arc::clone(pack)),
    }
}

fn provider(
    live: &[Arc<Object>],
    own_namespace: &str,
    reference: &ProviderRef,
) -> Result<Arc<Object>, UnresolvedReference> {
    let (name, namespace) = (&reference.provider, reference.namespace.as_deref().unwrap_or(own_namespace));
    let unresolved = |reason, problem: &str| {
        Err(UnresolvedReference { reason, message: format!("Provider {namespace}/{name} {problem}") })
    };
    let Some(provider) = live.iter().find(|live| live.name() == name && live.namespace() == namespace) else {
        let problem =
            if namespace == own_namespace { "not found" } else { "not found, or Serin has no Role to read it" };
        return unresolved(Reason::ProviderNotFound, problem);
    };
    if let Some(phase) = provider.text("/status/phase").filter(|phase| !phase.is_empty() && *phase != "Ready") {
        return unresolved(Reason::ProviderNotReady, &format!("is not ready: its phase is {phase}"));
    }
    let role = provider.text("/spec/role").unwrap_or(DEFAULT_ROLE);
    let required = reference.role.as_deref().unwrap_or(DEFAULT_ROLE);
    if role != required {
        return unresolved(Reason::RoleMismatch, &format!("must have the role {required}, got {role}"));
    }
    let capabilities = provider.at("/spec/capabilities").and_then(Value::as_array);
    let has = |required: &str| capabilities.is_some_and(|list| list.iter().any(|it| it.as_str() == Some(required)));
    match reference.required_capabilities.iter().find(|required| !has(required)) {
        Some(missing) => unresolved(Reason::CapabilityMismatch, &format!("does not have the capability {missing}")),
        None => Ok(Arc::clone(provider)),
    }
}

fn registry(world: &World, reference: &ToolRegistryRef) -> Result<Option<Arc<Object>>, UnresolvedReference> {
    let (name, namespace) = (&reference.name, world.agent.namespace());
    if reference.namespace.as_deref().is_some_and(|other| other != namespace) {
        return Err(UnresolvedReference {
            reason: Reason::ToolRegistryCrossNamespace,
            message: format!("ToolRegistry {name} must be in the namespace of the agent, {namespace}"),
        });
    }
    let Some(live) = &world.tool_registries else { return Ok(None) };
    match live.iter().find(|live| live.name() == name && live.namespace() == namespace) {
        Some(registry) => Ok(Some(Arc::clone(registry))),
        None => Err(UnresolvedReference {
            reason: Reason::ToolRegistryNotFound,
            message: format!("ToolRegistry {namespace}/{name} not found"),
        }),
    }
}

/// The hash of a version. It is recorded in the cluster, so it must not change between versions of
/// Serin.
fn digest(
    pack: &PromptPackRef,
    pack_version: Option<&str>,
    providers: &[ProviderRef],
    registry: Option<&ToolRegistryRef>,
    namespace: &str,
) -> Digest {
    // The order of Providers, explicit defaults and the spelling of a version make no difference.
    let provider = |reference: &ProviderRef| {
        let mut capabilities = reference.required_capabilities.clone();
        capabilities.sort();
        json!([
            reference.name,
            reference.provider,
            reference.namespace.as_deref().unwrap_or(namespace),
            reference.role.as_deref().unwrap_or(DEFAULT_ROLE),
            capabilities
        ])
    };
    let mut providers: Vec<Value> = providers.iter().map(provider).collect();
    providers.sort_by_key(ToString::to_string);
    let content = json!({
        "pack": pack.name,
        "version": pack_version.map(prompt_pack::canonical_version),
        "track": if pack_version.is_none() { pack.track.map(|track| track.as_str()) } else { None },
        "providers": providers,
        "registry": registry.map(|r| json!([r.name, r.namespace.as_deref().unwrap_or(namespace)])),
    });
    // serde_json sorts the keys of objects, so equal values have equal texts.
    Digest::new(short_hash(content.to_string().as_bytes()))
}

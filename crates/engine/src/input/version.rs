//! A [`Version`] of an agent with its PromptPack, Providers and ToolRegistry in a cluster.
//!
//! Its digest also has the version of the pack that a track selects. The engine compares digests to
//! see whether a rollout is needed, whether the candidate changed or was rejected, and whether it
//! was promoted.

use std::sync::Arc;

use serde_json::Value;

use crate::input::git::{AgentOrigin, GitView};
use crate::input::world::World;
use crate::state::candidates::CandidateVersion;
use serin_api::conditions::Reason;
use serin_api::version::content::{ContentItem, VersionContent};
use serin_api::workload::workload_kind;
use serin_api::{DEFAULT_ROLE, PackTrack, PromptPackRef, ProviderRef, ToolRegistryRef, Version, prompt_pack};
use serin_base::ids::Digest;
use serin_base::object::{Kind, Object, ObjectKey};

/// A version of an agent, with its references resolved.
#[derive(Clone, Debug)]
pub(crate) struct AgentVersion {
    pub(crate) written: Version,
    pub(crate) digest: Digest,
    title: String,
    /// The first image or content of a candidate that differs from stable.
    pub(crate) difference: Option<String>,
    pub(crate) pack_ref: PromptPackRef,
    /// The version as the pack writes it, or as pinned if there is no such pack. With a
    /// `workloadRef`, the image.
    pub(crate) release: Option<String>,
    /// `None` with a `workloadRef`.
    pub(crate) pack: Result<Option<Arc<Object>>, UnresolvedReference>,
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

/// The two versions that the engine works with: that of stable, and the one on trial.
pub(crate) fn read_versions(world: &World) -> (AgentVersion, Option<AgentVersion>) {
    let live = world.agent.as_ref();
    let references = Version::references_of(live.spec());
    let stable = match &world.origin {
        AgentOrigin::Git(GitView { synced: Some(_), manifest: Some(manifest), .. }) => {
            references.with_pods_of(&Version::of(manifest)).with_content(VersionContent::of(manifest))
        }
        AgentOrigin::Git(_) => Version::of_live(live),
        AgentOrigin::ByHand => references,
    };
    let candidate = match &world.origin {
        AgentOrigin::Git(_) => stable.on_trial_in(live),
        AgentOrigin::ByHand => stable.with_candidate_of(live),
    };
    let mut stable = AgentVersion::resolve(world, stable);
    let mut candidate = candidate.map(|candidate| AgentVersion::resolve(world, candidate));
    let (old, namespace) = (stable.pinned(), live.namespace());
    let new = candidate.as_ref().map(AgentVersion::pinned);
    stable.title = old.title_beside(new.as_ref().unwrap_or(&old), namespace);
    if let Some((candidate, new)) = candidate.as_mut().zip(new) {
        (candidate.title, candidate.difference) = (new.title(&old, namespace), new.first_difference(&old, namespace));
    }
    (stable, candidate)
}

impl AgentVersion {
    /// What the state records about this version as a candidate.
    pub(crate) fn to_candidate(&self) -> CandidateVersion {
        let PromptPackRef { name, version, track } = &self.pack_ref;
        let image = self.release.as_deref().filter(|_| name.is_empty());
        let label = image.or(version.as_deref()).or(track.map(PackTrack::as_str)).unwrap_or(name);
        let difference = self.difference.as_ref().filter(|what| *what != label);
        CandidateVersion {
            digest: self.digest.clone(),
            title: self.title(),
            version: difference.map_or_else(|| label.to_owned(), |what| format!("{label} ({what})")),
            pinned_version: version.clone(),
            has_new_image: image.map(|image| self.difference.as_deref() == Some(image)),
            commit: None,
        }
    }

    /// Finds the objects that a version refers to. The result has no title.
    pub(crate) fn resolve(world: &World, written: Version) -> Self {
        let (namespace, pack_ref, registry_ref) = (world.agent.namespace(), written.pack_ref(), written.registry_ref());
        let copied = written.pack_content().and_then(ContentItem::as_pack).map(Arc::new);
        let pack = copied
            .as_ref()
            .map_or_else(|| prompt_pack::resolve_pack(&world.references.packs, namespace, &pack_ref), Ok);
        let name_of_copy = |kind, other: Option<&str>, name: &str| {
            let item = written.content_of(&ObjectKey::new(kind, other.unwrap_or(namespace), name));
            item.map_or_else(|| name.to_owned(), |item| item.copy_key().name)
        };
        let found = pack.as_ref().ok().and_then(|pack| pack.text("/spec/version"));
        let image = || written.clone().or_pods_in(world.agent.spec()).workload_image();
        let has_pack = workload_kind(&world.agent).has_pack();
        let release = if has_pack { found.or(pack_ref.version.as_deref()).map(str::to_owned) } else { image() };
        let pack = match pack {
            _ if !has_pack => Ok(None),
            Ok(pack) => usable_pack(pack).map(Some),
            Err(error) => Err(UnresolvedReference { reason: error.condition_reason(), message: error.to_string() }),
        };
        let providers = written.provider_refs().into_iter().map(|mut reference| {
            reference.provider = name_of_copy(Kind::PROVIDER, reference.namespace.as_deref(), &reference.provider);
            let provider =
                world.references.providers.as_ref().map(|live| provider(live, namespace, &reference)).transpose()?;
            Ok((reference.name, provider))
        });
        Self {
            digest: written.clone().pinned_to(release.as_deref()).digest(namespace),
            title: String::new(),
            difference: None,
            pack_ref,
            release,
            pack,
            providers: providers.collect(),
            registry: registry_ref.clone().map_or(Ok(None), |ToolRegistryRef { name, namespace }| {
                let name = name_of_copy(Kind::TOOL_REGISTRY, namespace.as_deref(), &name);
                registry(world, &ToolRegistryRef { name, namespace })
            }),
            registry_ref,
            written,
        }
    }

    fn pinned(&self) -> Version {
        self.written.clone().pinned_to(self.release.as_deref())
    }

    /// Its name for people, such as `support-pack 2.0.0` or `image bot:1.4 (was 1.3)`.
    pub(crate) fn title(&self) -> String {
        self.title.clone()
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
    let Some(live) = &world.references.tool_registries else { return Ok(None) };
    match live.iter().find(|live| live.name() == name && live.namespace() == namespace) {
        Some(registry) => Ok(Some(Arc::clone(registry))),
        None => Err(UnresolvedReference {
            reason: Reason::ToolRegistryNotFound,
            message: format!("ToolRegistry {namespace}/{name} not found"),
        }),
    }
}

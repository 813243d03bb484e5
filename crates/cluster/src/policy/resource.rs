//! What Serin knows about the resource of a kind without asking the API server.

use serin_base::object::Kind;

/// The name of a kind in URLs and rules, such as `rolloutanalyses`. It is a guess, unless
/// [`is_plural_certain`].
pub(super) fn resource(kind: &Kind) -> String {
    let name = kind.kind.to_lowercase();
    if name == "endpoints" {
        name
    } else if let Some(stem) = name.strip_suffix("sis") {
        format!("{stem}ses")
    } else if let Some(stem) = name.strip_suffix('y').filter(|stem| !stem.ends_with(['a', 'e', 'i', 'o', 'u'])) {
        format!("{stem}ies")
    } else if ["s", "x", "z", "ch", "sh"].iter().any(|end| name.ends_with(end)) {
        format!("{name}es")
    } else {
        format!("{name}s")
    }
}

/// Whether the group of a kind is known to have regular plurals. A CRD can choose any name.
pub(super) fn is_plural_certain(kind: &Kind) -> bool {
    is_of_kubernetes(kind) || Kind::KNOWN.iter().any(|known| known.group == kind.group)
}

/// Whether the API server is known to serve a kind in one version only.
pub(super) fn has_one_version(kind: &Kind) -> bool {
    let groups = ["", "apps", "batch", "policy", "rbac.authorization.k8s.io"];
    groups.contains(&&*kind.group) || [Kind::AGENT_RUNTIME.group, Kind::AGENT_ROLLOUT.group].contains(&kind.group)
}

/// Whether a kind is built in, or has a CRD of the Kubernetes project.
pub(super) fn is_of_kubernetes(kind: &Kind) -> bool {
    !kind.group.contains('.') || kind.group.ends_with(".k8s.io")
}

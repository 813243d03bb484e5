//! Which rights in the cluster the settings need, and what to grant if some are missing.
//!
//! `deploy/kustomize/serin.yaml` is the list for Serin: its ClusterRoles apply to the watched
//! namespaces, and its Role to the namespace of the Lease. `deploy/tenant.yaml` is the list for
//! tenants.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::report::DoctorCheck;
use serin_base::object::Kind;
use serin_cluster::api_server::AccessRight;
use serin_controller::settings::validated::{ClusterAccess, Settings, SourceSettings};
use serin_manifest::rules::{KindRule, Namespaces, Rules};
use serin_workload::MeshUse;

const RBAC: &str = include_str!("../../../deploy/kustomize/serin.yaml");
const TENANT: &str = include_str!("../../../deploy/tenant.yaml");

/// What the sync does with objects of a kind that `--allow-kind` adds.
const READS_OF_ADDED_KINDS: [&str; 2] = ["get", "list"];
const WRITES_OF_ADDED_KINDS: [&str; 3] = ["create", "patch", "delete"];

#[derive(Deserialize)]
struct RbacDocument {
    kind: String,
    metadata: RbacMetadata,
    #[serde(default)]
    rules: Vec<PolicyRule>,
}

#[derive(Deserialize)]
struct RbacMetadata {
    name: String,
    #[serde(default)]
    labels: BTreeMap<String, String>,
}

impl RbacDocument {
    /// Whether it is for people, and not for Serin.
    fn is_for_people(&self) -> bool {
        self.metadata.labels.contains_key("rbac.authorization.k8s.io/aggregate-to-view")
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PolicyRule {
    api_groups: Vec<String>,
    resources: Vec<String>,
    verbs: Vec<String>,
}

/// The rights in the roles of this `kind`, in one namespace or in all.
fn rights_in(file: &str, kind: &str, namespace: Option<&str>) -> BTreeSet<AccessRight> {
    let documents: Vec<RbacDocument> = serde_saphyr::from_multiple(file).expect("a test reads the file");
    let mut rights = BTreeSet::new();
    let documents = documents.iter().filter(|document| document.kind == kind && !document.is_for_people());
    // No rollout waits for these roles, and the status names what Serin cannot read.
    let documents =
        documents.filter(|document| !["serin-neighbours", "serin-logs"].contains(&document.metadata.name.as_str()));
    // Only agents with a StatefulSet need this role, and their status says so.
    let documents = documents.filter(|document| document.metadata.name != "serin-statefulsets");
    for rule in documents.flat_map(|document| &document.rules) {
        for group in &rule.api_groups {
            for resource in &rule.resources {
                rights.extend(rule.verbs.iter().map(|verb| right(namespace, group, resource, verb)));
            }
        }
    }
    rights.retain(|right| !is_for_adoption(right));
    rights
}

pub(super) fn right(namespace: Option<&str>, group: &str, resource: &str, verb: &str) -> AccessRight {
    AccessRight {
        namespace: namespace.map(str::to_owned),
        group: group.to_owned(),
        resource: resource.to_owned(),
        name: None,
        verb: verb.to_owned(),
    }
}

/// The API group and the plural of each kind that `deploy/kustomize/serin.yaml` does not have.
pub(super) type AddedKinds = BTreeMap<KindRule, (String, String)>;

/// The kinds that sources may apply and `deploy/kustomize/serin.yaml` does not have.
pub(super) fn added_kinds(settings: &Settings) -> BTreeSet<KindRule> {
    let usual = Rules::default().kinds;
    let is_usual = |rule: &&KindRule| match rule {
        KindRule::Kind { group, .. } => usual.contains(rule) || usual.contains(&KindRule::Group(group.clone())),
        KindRule::Any | KindRule::Group(_) => usual.contains(rule),
    };
    let rules = settings.sources.iter().flat_map(|source| &source.options.rules.kinds);
    rules.filter(|rule| !is_usual(rule)).cloned().collect()
}

/// The namespaces that Serin watches. `None`: all.
pub(super) fn watched(settings: &Settings) -> Vec<Option<&str>> {
    match &settings.cluster {
        ClusterAccess::Kubernetes { namespaces: Namespaces::Only(names), .. } => {
            names.iter().map(|name| Some(name.as_str())).collect()
        }
        ClusterAccess::Kubernetes { .. } | ClusterAccess::Simulated => vec![None],
    }
}

/// The rights that each user needs. `None` is Serin itself, and the others are tenants.
/// `own_namespace` has the Lease if the settings do not say where it is. No agent needs the API
/// groups of the `unused` kinds.
pub(super) fn needed_rights(
    settings: &Settings,
    own_namespace: &str,
    added: &AddedKinds,
    unused: &[Kind],
) -> BTreeMap<Option<String>, BTreeSet<AccessRight>> {
    let is_used = |right: &AccessRight| unused.iter().all(|kind| kind.group != right.group);
    let own = watched(settings).into_iter().flat_map(|name| rights_in(RBAC, "ClusterRole", name));
    let mut own: BTreeSet<AccessRight> = own.filter(is_used).collect();
    if settings.mesh == MeshUse::Never {
        own.retain(|right| right.group != Kind::VIRTUAL_SERVICE.group && right.resource != "pods");
    }
    if settings.sources.iter().all(|source| source.options.tenant.is_some()) {
        // Serin still writes the status of agents.
        let of_tenants = rights_in(TENANT, "Role", None);
        own.retain(|right| {
            let anywhere = AccessRight { namespace: None, ..right.clone() };
            is_read(right) || right.resource.ends_with("/status") || !of_tenants.contains(&anywhere)
        });
    }
    if settings.forwards_ports {
        for namespace in watched(settings) {
            own.extend(["get", "create"].map(|verb| right(namespace, "", "pods/portforward", verb)));
        }
    }
    if let Some(lease) = &settings.lease {
        own.extend(rights_in(RBAC, "Role", Some(lease.namespace.as_deref().unwrap_or(own_namespace))));
    }
    let mut needed = BTreeMap::from([(None, own)]);
    for source in &settings.sources {
        for namespace in namespaces_of(source) {
            let namespace = namespace.map(String::as_str);
            let writer = source.options.tenant.as_ref().map(|tenant| tenant.user(namespace.unwrap_or_default()));
            let mut add = |user: &Option<String>, rights| needed.entry(user.clone()).or_default().extend(rights);
            if let Some(tenant) = &source.options.tenant {
                let home = tenant.namespace.as_deref().or(namespace);
                let impersonate = right(home, "", "serviceaccounts", "impersonate");
                add(&None, BTreeSet::from([AccessRight { name: Some(tenant.name.clone()), ..impersonate }]));
                let rights = rights_in(TENANT, "Role", namespace);
                add(
                    &writer,
                    rights.into_iter().filter(|right| right.verb != "impersonate" && is_used(right)).collect(),
                );
            }
            for (group, plural) in source.options.rules.kinds.iter().filter_map(|rule| added.get(rule)) {
                let reads = READS_OF_ADDED_KINDS.map(|verb| right(namespace, group, plural, verb));
                add(&None, reads.into());
                add(&writer, WRITES_OF_ADDED_KINDS.map(|verb| right(namespace, group, plural, verb)).into());
            }
        }
    }
    needed
}

/// Whether a right belongs to the role for followed Deployments, which a release can lack.
pub(super) fn is_for_following(right: &AccessRight, added: &AddedKinds) -> bool {
    let resources = [
        "pods/status",
        "persistentvolumeclaims",
        "targetgroupbindings",
        "kustomizations",
        "helmreleases",
        "applications",
    ];
    let is_in_git = added.values().any(|(group, plural)| *group == right.group && *plural == right.resource);
    resources.contains(&right.resource.as_str()) && !is_in_git
}

/// Whether a right is only needed to adopt objects after a restore from a backup. Only some
/// clusters require it.
fn is_for_adoption(right: &AccessRight) -> bool {
    right.verb == "delete"
        && ["services", "serviceaccounts", "roles", "rolebindings"].contains(&right.resource.as_str())
}

/// The namespaces that a source writes to. `None`: all. A tenant has rights in a few of them, so
/// the default one stands for them.
fn namespaces_of(source: &SourceSettings) -> Vec<Option<&String>> {
    match &source.options.rules.namespaces {
        Namespaces::Only(names) => names.iter().map(Some).collect(),
        Namespaces::Any => vec![source.options.tenant.as_ref().map(|_| &source.options.rules.default_namespace)],
    }
}

/// The result for `user`, who needs a number of rights, and lacks those that are `missing`.
pub(super) fn judge(user: &str, needed: usize, missing: &BTreeSet<AccessRight>) -> Vec<DoctorCheck> {
    let mut checks = Vec::new();
    let mut by_namespace: BTreeMap<&Option<String>, Vec<&AccessRight>> = BTreeMap::new();
    for right in missing.iter().filter(|right| effect_if_optional(right).is_none() && right.resource != "*") {
        by_namespace.entry(&right.namespace).or_default().push(right);
    }
    for (namespace, rights) in by_namespace {
        let (role, place) = match namespace {
            None => ("a ClusterRole".to_owned(), "in all namespaces".to_owned()),
            Some(namespace) => (format!("a Role in namespace {namespace}"), format!("in namespace {namespace}")),
        };
        let (rules, short) = grant(&rights);
        let message = format!("{user} may not {} {place}", short.join(", "));
        checks.push(DoctorCheck::failed("permissions", message, format!("add to {role}, for {user}:\n{rules}")));
    }
    if let Some(right) = missing.iter().find(|right| right.resource == "*") {
        let kinds = if right.group == "*" { String::new() } else { format!(" of {}", right.group) };
        let message = format!("{user} does not have all permissions for all kinds{kinds}, which a source may apply");
        checks.push(DoctorCheck::unknown(
            "permissions",
            message,
            "grant the permissions for the kinds that are in git",
        ));
    }
    if checks.is_empty() {
        let without: BTreeSet<&str> = missing.iter().filter_map(effect_if_optional).collect();
        let without: String = without.into_iter().flat_map(|effect| ["; ", effect]).collect();
        checks.push(DoctorCheck::ok("permissions", format!("{user} has all {needed} permissions{without}")));
    }
    checks
}

/// Removes the rights to write workloads from both sets if Serin lacks exactly those, as with
/// `rbac.writeWorkloads: false`. Returns a note about that.
pub(super) fn excuse_workloads(
    needed: &mut BTreeSet<AccessRight>,
    missing: &mut BTreeSet<AccessRight>,
) -> Option<DoctorCheck> {
    let writes = BTreeSet::from_iter(needed.iter().filter(|right| writes_workload(right)).cloned());
    let others_are_granted = missing.difference(&writes).all(|right| effect_if_optional(right).is_some());
    if writes.is_empty() || !writes.is_subset(missing) || !others_are_granted {
        return None;
    }
    needed.retain(|right| !writes.contains(right));
    missing.retain(|right| !writes.contains(right));
    let message = "Serin may not write workloads, so it can only test apps in place";
    Some(DoctorCheck::unknown("permissions", message, "for canaries, set the Helm value `rbac.writeWorkloads: true`"))
}

/// Whether the Helm value `rbac.writeWorkloads` grants this right.
pub(super) fn writes_workload(right: &AccessRight) -> bool {
    let resources = [
        "deployments",
        "destinationrules",
        "horizontalpodautoscalers",
        "httproutes",
        "poddisruptionbudgets",
        "pods/status",
        "rolebindings",
        "roles",
        "scaledobjects",
        "serviceaccounts",
        "services",
        "virtualservices",
    ];
    resources.contains(&right.resource.as_str()) && !is_read(right)
}

fn is_read(right: &AccessRight) -> bool {
    matches!(right.verb.as_str(), "get" | "list" | "watch")
}

/// What happens without a right that Serin can do without, as `deploy/kustomize/serin.yaml` says.
fn effect_if_optional(right: &AccessRight) -> Option<&'static str> {
    match (right.group.as_str(), right.resource.as_str(), right.verb.as_str()) {
        ("", "secrets", verb) if verb != "get" => {
            Some("without permission to watch Secrets, pods restart up to ten minutes after one changes")
        }
        ("", "pods", "watch") => Some("without permission to watch pods, Serin lists them during rollouts"),
        _ => None,
    }
}

/// The rules that grant these rights, in YAML, and the rights in short.
fn grant(rights: &[&AccessRight]) -> (String, Vec<String>) {
    /// API group, name of the object, verbs.
    type Shared<'a> = (&'a str, &'a Option<String>, Vec<&'a str>);
    let mut verbs: BTreeMap<(&str, &str, &Option<String>), Vec<&str>> = BTreeMap::new();
    for right in rights {
        verbs.entry((&right.group, &right.resource, &right.name)).or_default().push(&right.verb);
    }
    let mut resources: BTreeMap<Shared<'_>, Vec<&str>> = BTreeMap::new();
    for ((group, resource, name), verbs) in verbs {
        resources.entry((group, name, verbs)).or_default().push(resource);
    }
    let (mut rules, mut short) = (Vec::new(), Vec::new());
    for ((group, name, verbs), resources) in resources {
        let group = if group.is_empty() { "\"\"" } else { group };
        let (verbs, resources) = (verbs.join(", "), resources.join(", "));
        let names = name.as_ref().map(|name| format!("\n  resourceNames: [{name}]")).unwrap_or_default();
        rules.push(format!("- apiGroups: [{group}]\n  resources: [{resources}]{names}\n  verbs: [{verbs}]"));
        let name = name.as_ref().map(|name| format!(" {name}")).unwrap_or_default();
        short.push(format!("{verbs} {resources}{name}"));
    }
    (rules.join("\n"), short)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rights(names: &[&str]) -> BTreeSet<AccessRight> {
        let right = |name: &&str| {
            let (verb, resource) = name.split_once(' ').unwrap();
            AccessRight {
                namespace: None,
                group: String::new(),
                resource: resource.into(),
                name: None,
                verb: verb.into(),
            }
        };
        names.iter().map(right).collect()
    }

    #[test]
    fn only_a_role_without_any_write_to_workloads_is_excused() {
        let all = ["get services", "patch services", "patch serviceaccounts", "patch configmaps"];
        for (lacking, is_excused) in [(&all[1..3], true), (&all[1..2], false), (&all[1..], false), (&[], false)] {
            let mut missing = rights(lacking);
            assert_eq!(excuse_workloads(&mut rights(&all), &mut missing).is_some(), is_excused, "{lacking:?}");
            assert_eq!(missing, if is_excused { rights(&[]) } else { rights(lacking) });
        }
    }
}

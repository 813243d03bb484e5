//! Which objects a policy or a binding is for.

use std::ops::Not;

use serin_base::object::{Kind, Object};
use serin_base::spelling::nearest;

use super::Request;
use super::resource::{has_one_version, is_plural_certain, resource};
use super::spec::{MatchResources, ResourceRule};

/// The label that every Namespace has: its name.
const NAMESPACE_NAME: &str = "kubernetes.io/metadata.name";

/// Why only the API server can tell whether a request matches. Of several, the last one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Doubt {
    /// A rule names a resource that may be the plural of the kind.
    Resource,
    /// A rule names another version, to which the API server may convert the object.
    Version,
    /// The labels of the Namespace are not known.
    Labels,
}

impl Doubt {
    pub(super) fn explain(self, object: &Object) -> String {
        let (kind, namespace) = (object.kind(), object.namespace());
        match self {
            Self::Resource => format!("only the API server knows whether one of its resources is the plural of {kind}"),
            Self::Version => format!(
                "it names other versions of {kind} than {}, and only the API server can convert the object",
                kind.version
            ),
            Self::Labels => format!("it selects namespaces by labels, and those of {namespace:?} are not known"),
        }
    }
}

/// Whether all conditions hold. One false condition outweighs all doubts.
pub(super) fn all_of(conditions: impl IntoIterator<Item = Result<bool, Doubt>>) -> Result<bool, Doubt> {
    let mut doubt = None;
    for condition in conditions {
        match condition {
            Ok(true) => {}
            Ok(false) => return Ok(false),
            Err(new) => doubt = doubt.max(Some(new)),
        }
    }
    doubt.map_or(Ok(true), Err)
}

impl MatchResources {
    /// Whether the request matches.
    pub(super) fn matches(&self, request: &Request<'_>) -> Result<bool, Doubt> {
        let Request { object, old, namespace } = request;
        let labels = |object: &Object, key: &str| object.label(key).map(str::to_owned);
        let is_selected = |object: &Object| self.object_selector.matches(|key| Some(labels(object, key))) == Some(true);
        let none_of = |rules: &[ResourceRule]| {
            all_of(rules.iter().map(|rule| rule.matches(request, &self.match_policy).map(bool::not)))
        };
        let has_namespace = self.namespace_selector.matches(|key| match namespace {
            Some(namespace) => Some(labels(namespace, key)),
            None if key == NAMESPACE_NAME => Some(Some(object.namespace().to_owned())),
            None => None,
        });
        all_of([
            Ok(is_selected(object) || old.is_some_and(is_selected)),
            none_of(&self.resource_rules).map(|none| !none || self.resource_rules.is_empty()),
            none_of(&self.exclude_resource_rules),
            has_namespace.ok_or(Doubt::Labels),
        ])
    }
}

impl ResourceRule {
    fn matches(&self, request: &Request<'_>, match_policy: &str) -> Result<bool, Doubt> {
        let kind = request.object.kind();
        let has = |items: &[String], wanted: &str| items.iter().any(|item| item == "*" || item == wanted);
        let is_for_request = has(&self.api_groups, &kind.group)
            && has(&self.operations, operation(request))
            && (self.resource_names.is_empty() || self.resource_names.iter().any(|name| name == request.object.name()))
            // Serin applies only objects in a namespace.
            && self.scope != "Cluster";
        if !is_for_request {
            return Ok(false);
        }
        let has_version = match has(&self.api_versions, &kind.version) {
            false if match_policy != "Exact" && !has_one_version(&kind) => Err(Doubt::Version),
            is_named => Ok(is_named),
        };
        all_of([has_version, self.has_resource_of(&kind)])
    }

    fn has_resource_of(&self, kind: &Kind) -> Result<bool, Doubt> {
        // `pods/*` includes `pods`.
        let names = self.resources.iter().map(|name| name.strip_suffix("/*").unwrap_or(name));
        let mut names = names.filter(|name| !name.contains('/'));
        let plural = resource(kind);
        if names.clone().any(|name| name == "*" || name == plural) {
            return Ok(true);
        }
        let is_unknown = |name: &str| Kind::KNOWN.iter().all(|known| resource(known) != name);
        if !is_plural_certain(kind) && names.any(is_unknown) { Err(Doubt::Resource) } else { Ok(false) }
    }
}

impl MatchResources {
    /// The first misspelt resource, and the name that was most likely meant.
    pub(super) fn misspelt_resource(&self) -> Option<(&str, String)> {
        let rules = self.resource_rules.iter().chain(&self.exclude_resource_rules);
        rules.flat_map(|rule| rule.resources.iter().map(move |name| (rule, name))).find_map(|(rule, name)| {
            let kinds = Kind::KNOWN.iter().filter(|kind| rule.api_groups.iter().any(|group| *group == kind.group));
            let known: Vec<String> = kinds.map(resource).collect();
            let name = name.split_once('/').map_or(name.as_str(), |(resource, _)| resource);
            let meant =
                nearest(name, known.iter().map(String::as_str)).filter(|_| known.iter().all(|it| it != name))?;
            Some((name, meant.to_owned()))
        })
    }
}

/// The operation of a request, as in rules and expressions.
pub(super) fn operation(request: &Request<'_>) -> &'static str {
    if request.old.is_some() { "UPDATE" } else { "CREATE" }
}

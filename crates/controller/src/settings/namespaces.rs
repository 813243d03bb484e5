//! Which namespaces a source reaches, and which Serin watches. The chart's `_helpers.tpl` derives
//! the same list for its Roles.

use super::given::GivenSettings;
use super::parse::{Parsed, parse_label};
use super::problem::SettingProblem;
use super::resolve::Resolver;
use super::validated::SourceSettings;
use serin_manifest::rules::{ALL_NAMESPACES, Namespaces};

/// What a source reaches besides the namespaces in its own settings.
pub(super) enum NamespaceScope {
    /// The namespaces of the daemon are unknown, or the cluster is simulated. Only a list limits
    /// the source.
    Unknown,
    /// `kubernetes.namespaces`, if it is set.
    Watched(Option<Namespaces>),
}

impl Resolver<'_> {
    /// `None`: the setting has no items.
    pub(super) fn namespaces(&mut self, given: &GivenSettings, key: &str) -> Option<Namespaces> {
        let names = self.list(given, key, parse_namespace);
        if let (true, [_, .., last]) = (names.iter().any(|name| name == ALL_NAMESPACES), given.all(key)) {
            self.problems.push(SettingProblem::new(&last.origin, "`*` cannot be combined with other namespaces"));
        }
        Namespaces::named(names.iter().map(String::as_str))
    }

    /// The namespaces of a source with this `default_namespace`.
    pub(super) fn namespaces_of_source(&mut self, given: &GivenSettings, default_namespace: &str) -> Namespaces {
        let listed = self.namespaces(given, "sources[].namespaces");
        let watched = match &self.scope {
            NamespaceScope::Unknown if listed.is_none() => return Namespaces::Any,
            NamespaceScope::Unknown => None,
            NamespaceScope::Watched(watched) => watched.as_ref(),
        };
        let mut names = Vec::from_iter(listed.iter().flat_map(Namespaces::names));
        let is_named = given.get("sources[].defaultNamespace").is_some();
        if is_named && watched.is_none_or(|watched| watched.permit(default_namespace)) {
            names.push(default_namespace);
        }
        match (Namespaces::named(names), watched) {
            (Some(Namespaces::Any) | None, Some(only @ Namespaces::Only(_))) => only.clone(),
            (Some(named), _) => named,
            (None, _) => Namespaces::Only(vec![default_namespace.to_owned()]),
        }
    }
}

/// The namespaces that any of the `sources` reaches.
pub(super) fn of_all(sources: &[SourceSettings]) -> Namespaces {
    Namespaces::named(sources.iter().flat_map(|source| source.options.rules.namespaces.names()))
        .unwrap_or(Namespaces::Any)
}

fn parse_namespace(text: &str) -> Parsed<String> {
    if text == ALL_NAMESPACES { Ok(text.to_owned()) } else { parse_label(text) }
}

//! `build` of a source, and the settings of a chart.

use super::GivenSettings;
use super::parse::{Invalid, Parsed, parse_bool, parse_kind_rule, parse_label};
use super::problem::SettingProblem;
use super::resolve::Resolver;
use serin_manifest::{ChartSettings, KindRule, Recipe};

/// The limit of Helm.
const MAX_RELEASE_NAME: usize = 53;

const SKIP_KINDS: &str = "sources[].helm.skipKinds";

/// A value of `build`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BuildName {
    None,
    Kustomize,
    Helm,
}

/// The recipe of a source that may apply `kinds`.
pub(super) fn resolve_recipe(
    resolver: &mut Resolver<'_>,
    given: &GivenSettings,
    build: BuildName,
    kinds: &[KindRule],
) -> Option<Recipe> {
    match build {
        BuildName::None => None,
        BuildName::Kustomize => Some(Recipe::Kustomize),
        BuildName::Helm => Some(Recipe::Helm(resolve_chart(resolver, given, kinds))),
    }
}

fn resolve_chart(resolver: &mut Resolver<'_>, given: &GivenSettings, kinds: &[KindRule]) -> ChartSettings {
    let skipped = resolver.list(given, SKIP_KINDS, parse_skipped_kind);
    // Serin would prune the objects of such a kind that it has applied before.
    let is_applied = |skipped: &&KindRule| {
        let KindRule::Kind { group, .. } = skipped else { return false };
        kinds.iter().any(|rule| [*skipped, &KindRule::Any, &KindRule::Group(group.clone())].contains(&rule))
    };
    if let Some((kind, value)) = skipped.iter().find(is_applied).zip(given.get(SKIP_KINDS)) {
        let message = format!("{kind} is in `helm.skipKinds`, so `kinds` must not allow it");
        resolver.problems.push(SettingProblem::new(&value.origin, message));
    }
    ChartSettings {
        chart: resolver.optional(given, "sources[].helm.chart", parse_relative_path),
        release_name: resolver.optional(given, "sources[].helm.releaseName", parse_release_name),
        values_files: resolver.list(given, "sources[].helm.valuesFiles", parse_relative_path),
        kube_version: resolver.value(given, "sources[].helm.kubeVersion", parse_kube_version),
        api_versions: resolver.list(given, "sources[].helm.apiVersions", parse_api_version),
        skip_kinds: skipped.iter().map(ToString::to_string).collect(),
        set: resolver.list(given, "sources[].helm.set", parse_assignment),
        withheld_keys: Vec::new(),
        enforce_schema: resolver.value(given, "sources[].helm.enforceSchema", parse_bool),
    }
}

pub(super) fn parse_build(text: &str) -> Parsed<BuildName> {
    match text {
        "none" => Ok(BuildName::None),
        "kustomize" => Ok(BuildName::Kustomize),
        "helm" => Ok(BuildName::Helm),
        _ => Err(Invalid::new("must be none, kustomize or helm")),
    }
}

/// Helm would split a path at a comma.
fn parse_relative_path(text: &str) -> Parsed<String> {
    let is_valid = !text.starts_with('/')
        && !text.contains("://")
        && !text.contains(|c: char| c.is_control() || ",\"\\".contains(c));
    is_valid
        .then(|| text.to_owned())
        .ok_or_else(|| Invalid::new("must be a path in the repository, relative to the source"))
}

fn parse_assignment(text: &str) -> Parsed<String> {
    let is_valid = text.find('=') > Some(0) && !text.contains(|c: char| c.is_control() || c == ',');
    is_valid.then(|| text.to_owned()).ok_or_else(|| Invalid::new("must be KEY=VALUE, without a comma"))
}

fn parse_release_name(text: &str) -> Parsed<String> {
    let too_long = || Invalid::new(format!("must be no more than {MAX_RELEASE_NAME} characters"));
    Some(parse_label(text)?).filter(|name| name.len() <= MAX_RELEASE_NAME).ok_or_else(too_long)
}

fn parse_kube_version(text: &str) -> Parsed<String> {
    let is_valid = semver::Version::parse(text.strip_prefix('v').unwrap_or(text)).is_ok();
    is_valid.then(|| text.to_owned()).ok_or_else(|| Invalid::new("must be a version such as 1.33.0"))
}

fn parse_api_version(text: &str) -> Parsed<String> {
    let is_valid = text.contains('/') && text.chars().all(|c| c.is_ascii_alphanumeric() || "./-".contains(c));
    is_valid.then(|| text.to_owned()).ok_or_else(|| Invalid::new("must be an API such as gateway.networking.k8s.io/v1"))
}

fn parse_skipped_kind(text: &str) -> Parsed<KindRule> {
    let is_one = |rule: &KindRule| matches!(rule, KindRule::Kind { .. });
    parse_kind_rule(text).ok().filter(is_one).ok_or_else(|| Invalid::new("must be a kind such as Secret or Job.batch"))
}

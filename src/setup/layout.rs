//! Finds out how a repository has its Deployment, and where the files of Serin go.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::bytes::Regex;

use serin_base::encoding::decode_lossy;
use serin_base::ids::TreePath;
use serin_manifest::decision::edit::read_documents;
use serin_revert::render::{CHART_FILE, KUSTOMIZATION_FILES, resolve};

/// The directory of the source, beside a chart or a kustomization.
pub(crate) const OWN_DIRECTORY: &str = "serin";

/// The kinds with which another tool defines a release.
pub(crate) const DEPLOYERS: [&str; 4] = ["Application", "ApplicationSet", "HelmChart", "HelmRelease"];

/// The kinds that can run an agent, and that Serin cannot roll out.
pub(crate) const OTHER_WORKLOADS: [&str; 8] = [
    "Agent",
    "DaemonSet",
    "DeploymentConfig",
    "InferenceService",
    "ReplicaSet",
    "ReplicationController",
    "Rollout",
    "StatefulSet",
];

static WORKLOAD: LazyLock<Regex> = LazyLock::new(|| kind_pattern(&[&["Deployment"][..], &OTHER_WORKLOADS].concat()));
static DEPLOYER: LazyLock<Regex> = LazyLock::new(|| kind_pattern(&DEPLOYERS));
static DEPLOYED_PATH: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(path|chart)"?: *["']?(\./|/|\.\B)?(?<path>[^"',}\s]*?)/?(["',}\s]|$)"#).expect("a valid pattern")
});
/// Knative, Flux, helmfile, or any object with pods.
static OTHER_TOOL: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?m)serving\.knative\.dev/|\.toolkit\.fluxcd\.io/|^releases:|\bcontainers:").expect("a valid pattern")
});

fn kind_pattern(kinds: &[&str]) -> Regex {
    Regex::new(&format!(r#"(?m)(^|[ {{,])"?kind"?: *["']?({})\b"#, kinds.join("|"))).expect("a valid pattern")
}

/// The first file with an object of Argo CD or Flux.
pub(crate) fn file_of_gitops_tool(files: &YamlFiles) -> Option<&TreePath> {
    let api = Regex::new(r"(helm|kustomize)\.toolkit\.fluxcd\.io/v").expect("a valid pattern");
    let application = kind_pattern(&["Application", "ApplicationSet"]);
    files.iter().find(|(_, text)| api.is_match(text) || application.is_match(text)).map(|(file, _)| file)
}

/// The hint for an agent that an object of this kind runs.
pub(crate) fn why_unsupported(kind: &str) -> &'static str {
    if DEPLOYERS.contains(&kind) {
        "Serin reads no chart or values from this object; it needs the chart or the manifests in this repository"
    } else if kind == "StatefulSet" {
        "Serin can only roll out a Deployment; to test a StatefulSet after each release, use --follow with --in-place"
    } else {
        "Serin can only roll out a Deployment"
    }
}

/// What makes the manifests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Packaging {
    Chart,
    Kustomization,
    Plain,
}

impl Packaging {
    /// The setting `build`.
    pub(crate) fn build(self) -> Option<&'static str> {
        match self {
            Self::Chart => Some("helm"),
            Self::Kustomization => Some("kustomize"),
            Self::Plain => None,
        }
    }
}

/// The YAML and JSON files of a repository.
pub(crate) type YamlFiles = BTreeMap<TreePath, Vec<u8>>;

pub(crate) fn files_in(files: &YamlFiles, directory: &str) -> YamlFiles {
    let inside = files.iter().filter(|(path, _)| is_in(path.as_str(), directory));
    inside.map(|(path, text)| (path.clone(), text.clone())).collect()
}

pub(crate) fn mentioning<'a>(files: &'a YamlFiles, word: &str) -> impl Iterator<Item = (&'a TreePath, &'a Vec<u8>)> {
    files.iter().filter(move |(_, text)| decode_lossy(text).contains(word))
}

pub(crate) fn directory_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

/// The directories at or below `named` that may have the agent. If `named` is one itself, it is the
/// only result. Empty: nothing is deployed from there.
pub(crate) fn candidates(files: &YamlFiles, named: &str) -> Vec<(Packaging, String)> {
    let directories = |is_mark: &dyn Fn(&str, &[u8]) -> bool| {
        let marks =
            files.iter().map(|(path, text)| (path.as_str().rsplit_once('/').unwrap_or(("", path.as_str())), text));
        BTreeSet::from_iter(
            marks
                .filter(|((directory, name), text)| is_in(directory, named) && is_mark(name, text))
                .map(|((directory, _), _)| directory),
        )
    };
    let (charts, overlays) =
        (directories(&|name, _| name == CHART_FILE), directories(&|name, _| KUSTOMIZATION_FILES.contains(&name)));
    let is_subchart = |chart: &str| {
        parents(chart).any(|it| charts.contains(directory_of(it)) && it.rsplit('/').next() == Some("charts"))
    };
    let outer_charts = charts.iter().filter(|it| !is_subchart(it));
    let mut found = Vec::from_iter(
        outer_charts.map(|it| (Packaging::Chart, *it)).chain(overlays.iter().map(|it| (Packaging::Kustomization, *it))),
    );
    // An Application that deploys one of these directories is no second candidate.
    let mut plain = directories(&|_, text| WORKLOAD.is_match(text) && !DEPLOYER.is_match(text));
    let local = BTreeSet::from_iter(charts.iter().chain(&overlays).chain(&plain).copied());
    plain.extend(directories(&|_, text| DEPLOYER.is_match(text) && !deployed_by(text).any(|it| local.contains(&*it))));
    if local.is_empty() {
        plain.extend(directories(&|_, text| OTHER_TOOL.is_match(text)));
    }
    plain.retain(|it| !parents(it).any(|outer| charts.contains(outer) || overlays.contains(outer)));
    found.extend(plain.into_iter().map(|it| (Packaging::Plain, it)));
    let own = found
        .iter()
        .find(|(packaging, it)| *it == named && (*packaging != Packaging::Plain || !named.is_empty()))
        .copied();
    own.map_or(found, |own| vec![own]).into_iter().map(|(packaging, it)| (packaging, it.to_owned())).collect()
}

/// The directories that the Applications and the HelmReleases in a file name.
pub(crate) fn deployed_by(text: &[u8]) -> impl Iterator<Item = Cow<'_, str>> {
    let named = DEPLOYER.is_match(text).then(|| DEPLOYED_PATH.captures_iter(text)).into_iter().flatten();
    named.filter_map(|found| Some(String::from_utf8_lossy(found.name("path")?.as_bytes())))
}

/// A directory, and those that contain it, up to the root.
fn parents(directory: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(directory), |inner| (!inner.is_empty()).then(|| directory_of(inner)))
}

/// The path of `name` in a directory. The root of the repository is empty.
pub(crate) fn below(directory: &str, name: &str) -> String {
    if directory.is_empty() { name.to_owned() } else { format!("{directory}/{name}") }
}

/// Whether `path` is the directory `outer`, or below it.
pub(crate) fn is_in(path: &str, outer: &str) -> bool {
    outer.is_empty() || path.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The path from [`OWN_DIRECTORY`] to a path in the repository.
pub(crate) fn from_own_directory(path: &str) -> String {
    below("..", path).trim_end_matches('/').to_owned()
}

/// The kustomization in `directory`, and the bases that nothing else in the repository uses.
pub(crate) fn own_kustomizations(files: &YamlFiles, directory: &str) -> BTreeSet<String> {
    let bases = bases(files);
    let reachable = |from: Vec<&str>| {
        let (mut next, mut found) = (from, BTreeSet::new());
        while let Some(at) = next.pop() {
            if found.insert(at.to_owned()) {
                next.extend(
                    bases[at].iter().map(String::as_str).filter(|it| *it != directory && bases.contains_key(*it)),
                );
            }
        }
        found
    };
    let mut own = reachable(vec![directory]);
    let deployed = BTreeSet::from_iter(files.values().flat_map(|text| deployed_by(text)));
    let is_deployed = |it: &str| it != directory && deployed.contains(it);
    let shared =
        &reachable(bases.keys().map(String::as_str).filter(|it| !own.contains(*it) || is_deployed(it)).collect())
            & &own;
    own.retain(|it| it == directory || !shared.iter().any(|shared| below(shared, "").starts_with(&below(it, ""))));
    own
}

/// By directory, the paths that each kustomization builds on.
pub(crate) fn bases(files: &YamlFiles) -> BTreeMap<String, Vec<String>> {
    let of_file = |(path, text): (&TreePath, &Vec<u8>)| {
        let (directory, name) = path.as_str().rsplit_once('/').unwrap_or(("", path.as_str()));
        KUSTOMIZATION_FILES.contains(&name).then_some(())?;
        let value = read_documents(path, text).unwrap_or_default().pop().map(|it| it.into_value()).unwrap_or_default();
        let named = ["resources", "bases", "components"].iter().filter_map(|list| value[list].as_array()).flatten();
        let named = named.filter_map(|it| Some(resolve(&TreePath::new(directory), it.as_str()?)?.to_string()));
        Some((directory.to_owned(), named.collect()))
    };
    files.iter().filter_map(of_file).collect()
}

/// Whether a file is a template of Helmfile, such as `prod.yaml.gotmpl`.
pub(crate) fn is_go_template(file: &TreePath) -> bool {
    file.as_str().ends_with(".gotmpl")
}

//! Tells the files of one environment from those that other environments read too. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use super::layout::{below, is_in};
use super::repository::{RELEASE_KINDS, TeamRepository};
use super::revert_paths::{release_name, release_of};
use serin_api::deploy_tool::{DeployTool, local_paths};
use serin_base::ids::TreePath;
use serin_base::object::{Object, items};
use serin_revert::render::CHART_FILE;

/// A Deployment, and the objects that deploy it and other apps.
pub(crate) struct DeployedApp<'a> {
    pub(crate) deployment: &'a Object,
    /// The live objects around the Deployment, which include its own release.
    pub(crate) live: &'a [Arc<Object>],
    /// The Applications, HelmReleases and Deployments of the whole cluster.
    pub(crate) releases: &'a [Arc<Object>],
}

/// The Application, HelmRelease or Flux Kustomization of an app.
pub(super) struct OwnRelease {
    pub(super) spec: Value,
    /// The file that defines it.
    pub(super) file: Option<TreePath>,
}

impl OwnRelease {
    /// Whether Argo CD sets this Helm value itself, which overrides all files.
    pub(super) fn has_parameter(&self, name: &str) -> bool {
        let sources = items(&self.spec["sources"]).chain([&self.spec["source"]]);
        sources.flat_map(|source| items(&source["helm"]["parameters"])).any(|parameter| parameter["name"] == name)
    }
}

impl TeamRepository<'_> {
    /// `None`: it is unknown, or the repository defines several that fit.
    pub(super) fn own_release(&self, app: &DeployedApp<'_>) -> Option<OwnRelease> {
        let name = release_name(app.deployment);
        let live = release_of(app.deployment, app.live);
        let is_own = |release: &Value| {
            let spec = &release["spec"];
            let targets = [&spec["destination"]["namespace"], &spec["targetNamespace"]];
            let of_flux = (release["kind"] == "HelmRelease").then_some(&release["metadata"]["namespace"]);
            let target = targets.into_iter().chain(of_flux).find_map(Value::as_str);
            is_release(release)
                && release["metadata"]["name"] == *name
                && target.is_none_or(|target| target == app.deployment.namespace())
        };
        let mut defined = Vec::new();
        for file in self.with_release(&name) {
            defined.extend(self.documents(file).into_iter().filter(is_own).map(|release| (file, release)));
        }
        let only = if let [only] = &defined[..] { Some(only) } else { None };
        let spec = live.map(Object::spec).or(only.map(|(_, release)| &release["spec"]))?;
        Some(OwnRelease { spec: spec.clone(), file: only.map(|(file, _)| (*file).clone()) })
    }

    /// The values files of an app, of which the last wins.
    pub(super) fn values_files(&self, release: Option<&OwnRelease>) -> Vec<String> {
        if !self.values.is_empty() {
            return self.values.to_vec();
        }
        let named = release.into_iter().flat_map(|release| self.paths_of(&release.spec));
        named.filter(|path| self.yaml.contains_key(&TreePath::new(path))).collect()
    }

    /// The kustomization that has the last word on an app, whose Deployment is in these `files`.
    pub(super) fn own_overlay(&self, app: &DeployedApp<'_>, files: &[TreePath]) -> Option<TreePath> {
        let named = self.own_release(app).map(|release| self.paths_of(&release.spec)).unwrap_or_default();
        let of_user = (!self.named.is_empty()).then(|| self.named.to_owned());
        if let Some(file) = named.into_iter().chain(of_user).find_map(|path| self.kustomization_in(&path)) {
            return Some(file);
        }
        let mut in_namespace = Vec::new();
        for overlay in BTreeSet::from_iter(files.iter().flat_map(|file| self.overlays_of(file))) {
            let file = self.kustomization_in(&overlay)?;
            // An overlay without a namespace could be that of the app, too.
            if self.documents(&file).pop()?["namespace"].as_str()? == app.deployment.namespace() {
                in_namespace.push(file);
            }
        }
        let [only] = in_namespace.try_into().ok()?;
        Some(only)
    }

    /// The kustomizations that are built from a `file`, and are no base of another one.
    fn overlays_of(&self, file: &TreePath) -> Vec<String> {
        let bases = self.bases();
        let used = BTreeSet::from_iter(bases.values().flatten());
        let is_overlay = |directory: &&String| !used.contains(directory);
        bases.keys().filter(is_overlay).filter(|overlay| self.is_built_from(overlay, file)).cloned().collect()
    }

    /// Everything that reads a `file`, if that is more than one app.
    pub(super) fn sharing(&self, file: &TreePath, app: &DeployedApp<'_>) -> BTreeSet<String> {
        // The cluster and the repository name the same releases in different ways.
        let in_cluster = self.readers_in_cluster(file, app);
        if in_cluster.len() > 1 {
            return in_cluster;
        }
        let mut readers = self.readers_in_repository(file);
        let generators = self.generators_of(file);
        if readers.len() <= 1 && generators.is_empty() {
            readers.clear();
        }
        readers.extend(generators);
        readers
    }

    fn readers_in_cluster(&self, file: &TreePath, app: &DeployedApp<'_>) -> BTreeSet<String> {
        let own_sources = release_of(app.deployment, app.live).map(|own| repositories(own.spec())).unwrap_or_default();
        let chart = app.deployment.label("helm.sh/chart").filter(|_| self.is_chart_values(file));
        let mut readers = BTreeSet::new();
        for release in app.releases {
            if !repositories(release.spec()).is_disjoint(&own_sources) && self.is_read_by(file, release.spec()) {
                readers.insert(release.key().to_string());
            }
            if chart.is_some()
                && release.label("helm.sh/chart") == chart
                && DeployTool::of(release) == Some(DeployTool::Helm)
                && let Some(name) = release.annotation("meta.helm.sh/release-name")
            {
                readers.insert(format!("Helm release {}/{name}", release.namespace()));
            }
        }
        readers
    }

    fn readers_in_repository(&self, file: &TreePath) -> BTreeSet<String> {
        let mut readers = BTreeSet::new();
        let mut applied = BTreeSet::new();
        for defining in BTreeSet::from_iter(RELEASE_KINDS.into_iter().flat_map(|kind| self.mentioning(kind))) {
            for release in self.documents(defining).into_iter().filter(is_release) {
                if self.is_read_by(file, &release["spec"]) {
                    readers.insert(describe(&release, defining));
                    applied.extend(self.paths_of(&release["spec"]));
                }
            }
        }
        // A pipeline can apply an overlay, too.
        let others = self.overlays_of(file).into_iter().filter(|overlay| !applied.contains(overlay));
        readers.extend(others.map(|overlay| format!("the kustomization ./{overlay}")));
        readers
    }

    /// The ApplicationSets that give a `file` to each of their Applications.
    fn generators_of(&self, file: &TreePath) -> Vec<String> {
        let mut found = Vec::new();
        for defining in self.mentioning("ApplicationSet") {
            for set in self.documents(defining).iter().filter(|document| document["kind"] == "ApplicationSet") {
                if defining == file || self.is_read_by(file, &set["spec"]["template"]["spec"]) {
                    found.push(format!("each Application of {}", describe(set, defining)));
                }
            }
        }
        found
    }

    fn is_read_by(&self, file: &TreePath, spec: &Value) -> bool {
        self.paths_of(spec).iter().any(|path| {
            if self.is_chart(path) {
                file.as_str() == below(path, "values.yaml")
            } else if self.kustomization_in(path).is_some() {
                self.is_built_from(path, file)
            } else {
                is_in(file.as_str(), path)
            }
        })
    }

    /// Whether the kustomization in `directory`, or one of its bases, has or names a `file`.
    fn is_built_from(&self, directory: &str, file: &TreePath) -> bool {
        let bases = self.bases();
        let mut reached = BTreeSet::new();
        let mut next = vec![directory];
        while let Some(path) = next.pop() {
            if reached.insert(path) {
                next.extend(bases.get(path).into_iter().flatten().map(String::as_str));
            }
        }
        reached.contains(file.as_str()) || reached.contains(self.unit_of(file).as_str())
    }

    pub(super) fn is_chart_values(&self, file: &TreePath) -> bool {
        let chart = file.as_str().strip_suffix("values.yaml");
        chart.is_some_and(|chart| self.yaml.contains_key(&TreePath::new(format!("{chart}{CHART_FILE}"))))
    }

    /// The files and directories in the `spec` of a release that exist.
    fn paths_of(&self, spec: &Value) -> Vec<String> {
        let paths = local_paths(spec).into_iter().chain(spec["path"].as_str().map(str::to_owned));
        paths.filter_map(|path| self.existing(&path)).collect()
    }
}

/// The files of kustomize have the kind `Kustomization` too, but no spec.
fn is_release(document: &Value) -> bool {
    RELEASE_KINDS.iter().any(|kind| document["kind"] == *kind) && document["spec"].is_object()
}

fn describe(release: &Value, file: &TreePath) -> String {
    let [kind, name] = [&release["kind"], &release["metadata"]["name"]].map(|field| field.as_str().unwrap_or_default());
    format!("{kind} {name} ({file})")
}

/// How the `spec` of a release names its repositories.
fn repositories(spec: &Value) -> BTreeSet<&str> {
    let of_argo = items(&spec["sources"]).chain([&spec["source"]]).map(|source| &source["repoURL"]);
    let of_flux = [&spec["chart"]["spec"]["sourceRef"]["name"], &spec["sourceRef"]["name"]];
    of_argo.chain(of_flux).filter_map(Value::as_str).collect()
}

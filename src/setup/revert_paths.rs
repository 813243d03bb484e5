//! Finds the files from which another tool renders a Deployment. A file needs evidence: the release
//! names it, or it alone gives the live object.

use std::collections::BTreeSet;
use std::iter::repeat;
use std::sync::{Arc, LazyLock};

use regex::bytes::Regex;
use serde_json::Value;

use super::chart_trial::ChartTrial;
use super::layout::{below, directory_of, is_go_template, is_in, own_kustomizations};
use super::prefer;
use super::repository::{TeamRepository, has_live_image, image_of};
use serin_api::deploy_tool::{DeployTool, local_paths};
use serin_api::names::AGENT_LABEL;
use serin_api::version::content::without_hash;
use serin_base::ids::TreePath;
use serin_base::object::{ImageRef, Kind, Object, ObjectKey, items};
use serin_manifest::workload::followed::used_by_pods;
use serin_revert::render::{CHART_FILE, resolve};

/// Directories whose values no tool deploys.
const SAMPLE_DIRECTORIES: [&str; 8] =
    ["example", "examples", "samples", "test", "tests", "testdata", "fixtures", "docs"];

/// The key `apiVersion` at the top level of YAML.
static API_VERSION: LazyLock<Regex> = LazyLock::new(|| Regex::new("(?m)^apiVersion:").expect("a valid pattern"));

/// Files and directories that may have the app.
#[derive(Default)]
pub(crate) struct ProposedPaths {
    pub(crate) confirmed: BTreeSet<String>,
    /// Only names match, so a person has to decide.
    pub(crate) unconfirmed: BTreeSet<String>,
}

impl TeamRepository<'_> {
    /// Proposes `revertPaths`. The `live` objects may include its release and its ConfigMaps.
    pub(crate) fn revert_paths(&self, deployment: &Object, live: &[Arc<Object>]) -> ProposedPaths {
        let find = |key: &ObjectKey| live.iter().map(AsRef::as_ref).find(|object| object.is_named_by(key));
        let release = release_of(deployment, live);
        let mut proposed = ProposedPaths::default();
        proposed.confirmed.extend(self.values.iter().cloned());
        proposed.confirmed.extend((!self.named.is_empty()).then(|| self.named.to_owned()));
        if proposed.confirmed.is_empty() {
            proposed.confirmed = self.of_release(deployment, release);
        }
        if proposed.confirmed.is_empty() {
            let applies = release.and_then(|release| self.existing(release.text("/spec/path")?));
            proposed = self.with_image(deployment, applies.as_deref());
        }
        // Other environments may share a base.
        let of_confirmed = proposed.confirmed.iter().filter_map(|path| self.bases().get(path)).flatten();
        proposed.unconfirmed.extend(of_confirmed.filter_map(|base| self.existing(base)));
        for key in used_by_pods(deployment).iter().filter(|key| key.kind == Kind::CONFIG_MAP) {
            self.add_config_map(key, find(key), &mut proposed);
        }
        if let Some(tag) = self.missing_tag(deployment, &proposed.confirmed) {
            // A template need not be valid YAML, so only its text can be searched.
            proposed
                .unconfirmed
                .extend(self.mentioning(&tag).filter(|file| is_go_template(file)).map(TreePath::to_string));
        }
        let paths = &mut proposed.confirmed;
        let charts = paths.iter().map(|path| (path, TreePath::new(below(path, CHART_FILE))));
        let values = charts
            .filter(|(_, file)| self.yaml.contains_key(file))
            .flat_map(|(path, file)| repeat(path).zip(self.leaves(&file)));
        let dependencies =
            values.filter_map(|(path, (_, value))| self.existing(&below(path, value.strip_prefix("file://")?)));
        paths.extend(Vec::from_iter(dependencies));
        let all = paths.clone();
        paths.retain(|path| !all.iter().any(|outer| outer != path && is_in(path, outer)));
        proposed.unconfirmed.retain(|path| !all.iter().any(|outer| is_in(path, outer)));
        proposed
    }

    /// The tag of the live image, if no file in `paths` has it.
    pub(crate) fn missing_tag(&self, deployment: &Object, paths: &BTreeSet<String>) -> Option<String> {
        let image = image_of(deployment);
        let tag = ImageRef::parse(&image).tag;
        let is_found = self.mentioning(tag).any(|file| paths.iter().any(|path| is_in(file.as_str(), path)));
        (!tag.is_empty() && !is_found).then(|| tag.to_owned())
    }

    /// The files that define the Application or the HelmRelease, and the local paths that it names.
    fn of_release(&self, deployment: &Object, live: Option<&Object>) -> BTreeSet<String> {
        let name = &*release_name(deployment);
        let is_release = |it: &Value| {
            ["Application", "HelmRelease"].iter().any(|kind| it["kind"] == *kind) && it["metadata"]["name"] == name
        };
        let (mut paths, mut specs) = (BTreeSet::new(), Vec::from_iter(live.map(|it| it.spec().clone())));
        for file in self.with_release(name) {
            for release in self.documents(file).into_iter().filter(is_release) {
                paths.insert(if release["spec"]["valuesFrom"].is_null() {
                    file.to_string()
                } else {
                    self.unit_of(file)
                });
                specs.push(release["spec"].clone());
            }
        }
        paths.extend(specs.iter().flat_map(local_paths).filter_map(|path| self.existing(&path)));
        paths
    }

    /// The charts, kustomizations and files that name the image, preferably where Flux `applies`.
    fn with_image(&self, deployment: &Object, applies: Option<&str>) -> ProposedPaths {
        let image = image_of(deployment);
        let image = ImageRef::parse(&image);
        let names_image = |file: &&TreePath| {
            self.leaves(file)
                .iter()
                .any(|(key, value)| key.to_lowercase().contains("image") && ImageRef::parse(value).name == image.name)
        };
        let mut files = Vec::from_iter(self.with_value(image.name).filter(names_image));
        files.retain(|file| !file.as_str().contains("compose"));
        prefer(&mut files, |file| applies.is_some_and(|path| is_in(file.as_str(), path)));
        let sets_tag = |file: &&TreePath| {
            self.leaves(file).iter().any(|(key, value)| key.ends_with("image.tag") && value == image.tag)
        };
        let values = self.with_value(image.tag).filter(|file| {
            !image.tag.is_empty() && applies.is_none() && self.documents(file).iter().all(|it| it["kind"].is_null())
        });
        let files = BTreeSet::from_iter(files.into_iter().chain(values.filter(sets_tag)));
        let units = BTreeSet::from_iter(files.iter().map(|file| self.unit_of(file)));
        let mut confirmed = self.confirmed_by_chart(deployment, &units, &files);
        if confirmed.is_empty() {
            confirmed = self.confirmed_by_manifest(deployment, &units, &files);
        }
        let mut unconfirmed = &units - &confirmed;
        unconfirmed.extend(confirmed.iter().flat_map(|unit| self.possible_overrides(unit)));
        ProposedPaths { confirmed, unconfirmed }
    }

    /// The overlays of a kustomization, or the other files whose keys are all values of a chart.
    fn possible_overrides(&self, unit: &str) -> Vec<String> {
        let Some((file, _)) =
            self.yaml.get_key_value(&TreePath::new(below(unit, "values.yaml"))).filter(|_| self.is_chart(unit))
        else {
            let overlays = self.bases().iter().filter(|(_, bases)| bases.iter().any(|base| base == unit));
            return overlays.map(|(overlay, _)| overlay.clone()).filter(|overlay| !overlay.is_empty()).collect();
        };
        let defaults = self.documents(file).pop().unwrap_or_default();
        let fits = |document: &Value| {
            document
                .as_object()
                .is_some_and(|keys| !keys.is_empty() && keys.keys().all(|key| defaults.get(key).is_some()))
        };
        let is_sample = |file: &TreePath| file.as_str().split('/').any(|name| SAMPLE_DIRECTORIES.contains(&name));
        // Most files are manifests, which need no parsing to see that they are no values.
        let is_manifest =
            |file: &TreePath| defaults.get("apiVersion").is_none() && API_VERSION.is_match(&self.yaml[file]);
        let others = self
            .yaml
            .keys()
            .filter(|file| !is_manifest(file) && !self.is_chart(&self.unit_of(file)) && !is_sample(file));
        others.filter(|file| self.documents(file).iter().any(fits)).map(TreePath::to_string).collect()
    }

    /// The only chart that makes the Deployment, and the only values that give it the live image.
    fn confirmed_by_chart(
        &self,
        deployment: &Object,
        units: &BTreeSet<String>,
        files: &BTreeSet<&TreePath>,
    ) -> BTreeSet<String> {
        let trials =
            units.iter().filter(|unit| self.is_chart(unit)).map(|chart| ChartTrial { team: self, chart, deployment });
        // Helm takes up to a second for each chart, and many charts can have the same image.
        let (mut makers, others): (Vec<_>, Vec<_>) = trials.partition(ChartTrial::is_in_label);
        if makers.is_empty() {
            makers = others.into_iter().filter(ChartTrial::renders_deployment).collect();
        }
        let [trial] = &makers[..] else { return BTreeSet::new() };
        let files =
            files.iter().filter(|file| self.unit_of(file) == trial.chart || !self.is_chart(&self.unit_of(file)));
        let mut confirmed = BTreeSet::from([trial.chart.to_owned()]);
        if !trial.gives_live_image(&[])
            && let [values] = Vec::from_iter(files.filter(|file| trial.gives_live_image(&self.documents(file))))[..]
        {
            confirmed.insert(values.to_string());
        }
        confirmed
    }

    /// The only manifest or kustomization that sets the live image, with its own bases.
    fn confirmed_by_manifest(
        &self,
        deployment: &Object,
        units: &BTreeSet<String>,
        files: &BTreeSet<&TreePath>,
    ) -> BTreeSet<String> {
        let image = image_of(deployment);
        let sets_image = |document: &Value| {
            has_live_image(document, deployment)
                || items(&document["images"]).any(|entry| entry["newTag"] == ImageRef::parse(&image).tag)
        };
        let files = files.iter().filter(|file| self.documents(file).iter().any(sets_image));
        let found = BTreeSet::from_iter(files.map(|file| self.unit_of(file)));
        let is_of_helm = deployment.annotation("meta.helm.sh/release-name").is_some();
        match found.first() {
            Some(unit) if found.len() == 1 && !is_of_helm && !self.is_chart(unit) => {
                let is_file = self.yaml.contains_key(&TreePath::new(unit));
                if is_file { found } else { &own_kustomizations(self.yaml, unit) & units }
            }
            Some(_) | None => BTreeSet::new(),
        }
    }

    /// Adds the files of a ConfigMap that the pods read. Other environments may have the same name.
    fn add_config_map(&self, key: &ObjectKey, live: Option<&Object>, proposed: &mut ProposedPaths) {
        let mut definitions = Vec::new();
        for file in self.mentioning(without_hash(&key.name)) {
            let documents = self.documents(file);
            definitions.extend(documents.iter().filter_map(|document| config_map_files(file, document, key, live)));
        }
        let is_proposed = |files: &Vec<String>| proposed.confirmed.iter().any(|path| is_in(&files[0], path));
        let is_beside =
            |files: &Vec<String>| proposed.confirmed.iter().any(|path| directory_of(path) == directory_of(&files[0]));
        prefer(&mut definitions, is_proposed);
        prefer(&mut definitions, is_beside);
        let is_only_one = matches!(&definitions[..], [only] if live.is_some() || is_beside(only));
        let is_certain = is_only_one || definitions.iter().all(is_proposed);
        let paths = if is_certain { &mut proposed.confirmed } else { &mut proposed.unconfirmed };
        paths.extend(definitions.concat());
    }
}

/// The name that the Application or the HelmRelease of a `deployment` has, or probably has.
pub(super) fn release_name(deployment: &Object) -> String {
    let key = DeployTool::of(deployment).and_then(|tool| tool.into_keys().pop());
    key.map_or_else(|| deployment.label(AGENT_LABEL).unwrap_or(deployment.name()).to_owned(), |key| key.name)
}

/// The release among the `live` objects that applies an `object`.
pub(crate) fn release_of<'a>(object: &Object, live: &'a [Arc<Object>]) -> Option<&'a Object> {
    let is_it =
        |found: &&Object| DeployTool::release_keys(object, &[found.namespace().to_owned()]).contains(&found.key());
    live.iter().map(AsRef::as_ref).find(is_it)
}

/// If a `document` defines or generates a ConfigMap: its `file`, and then the files that it reads.
fn config_map_files(file: &TreePath, document: &Value, key: &ObjectKey, live: Option<&Object>) -> Option<Vec<String>> {
    let namespace = document["metadata"]["namespace"].as_str().or(document["namespace"].as_str());
    if namespace.is_some_and(|namespace| namespace != key.namespace) {
        return None;
    }
    let mut files = vec![file.to_string()];
    if document["kind"] == "ConfigMap" && document["metadata"]["name"] == *key.name {
        return live.is_none_or(|live| live.at("/data") == document.get("data")).then_some(files);
    }
    let has_name = |generator: &&Value| generator["name"] == *key.name || generator["name"] == without_hash(&key.name);
    let generator = items(&document["configMapGenerator"]).find(has_name)?;
    let directory = TreePath::new(directory_of(file.as_str()));
    for source in items(&generator["files"]).chain(items(&generator["envs"])).filter_map(Value::as_str) {
        let path = source.split_once('=').map_or(source, |(_key, path)| path);
        files.extend(resolve(&directory, path).map(|path| path.to_string()));
    }
    Some(files)
}

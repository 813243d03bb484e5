//! Finds the value that scales a Deployment to zero, and nothing else.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::chart_trial::ChartTrial;
use super::environments::{DeployedApp, OwnRelease};
use super::layout::{below, is_in};
use super::repository::{TeamRepository, has_live_image};
use serin_base::encoding::decode_lossy;
use serin_base::ids::TreePath;
use serin_base::object::fields::{changed_keys, dotted, put};
use serin_base::object::{Object, ObjectKey, items};
use serin_base::text::some_of;

/// Where a HelmRelease and an Application have their values.
const INLINE_VALUES: [&str; 2] = ["/spec/values", "/spec/source/helm/valuesObject"];

/// Helm values in one file.
#[derive(Clone)]
struct ValuesLayer<'a> {
    file: &'a TreePath,
    /// Their JSON pointer in the document.
    prefix: &'static str,
    values: Value,
}

/// Where a team sets the replicas of its Deployment.
pub(crate) struct ReplicaKey {
    name: String,
    /// `None`: the Helm values of the environment are unknown.
    file: Option<TreePath>,
    /// Everything that reads the file, if that is more than this app.
    shared_by: BTreeSet<String>,
}

impl ReplicaKey {
    /// The step that sets it to 0. `more` continues its first sentence.
    pub(crate) fn advice(&self, more: &str) -> String {
        let name = &self.name;
        let Some(file) = &self.file else {
            return format!(
                "Set `{name}` in the Helm values of this environment to 0{more}.\n   \
                 Do not use a file that other environments read, because they would lose their pods."
            );
        };
        let entry = name.strip_prefix("replicas[").and_then(|rest| rest.strip_suffix("].count"));
        let yaml = entry.map(|name| format!(" That is `replicas: [{{name: {name}, count: 0}}]`.")).unwrap_or_default();
        if self.shared_by.is_empty() {
            return format!("Set `{name}` in {file} to 0{more}.{yaml}");
        }
        format!(
            "Set `{name}` to 0{more}, in a new values file or overlay that only this environment reads.\n   \
             warning: {file} seems to be read by {}.\n   \
             If you set it there, each app that Serin does not guard loses its pods.",
            some_of(&self.shared_by)
        )
    }
}

impl TeamRepository<'_> {
    /// `None`: no key in `paths` is certain. The `unconfirmed` paths may override them.
    pub(crate) fn replica_key(
        &self,
        app: &DeployedApp<'_>,
        paths: &BTreeSet<String>,
        unconfirmed: &BTreeSet<String>,
    ) -> Option<ReplicaKey> {
        let mut charts = paths.iter().filter(|path| self.is_chart(path)).peekable();
        if charts.peek().is_none() {
            return self.key_in_manifests(app, paths, unconfirmed);
        }
        let deployment = app.deployment;
        charts.find_map(|chart| {
            self.key_in_values(app, &ChartTrial { team: self, chart, deployment }, paths, unconfirmed)
        })
    }

    fn key_in(&self, file: &TreePath, name: String, app: &DeployedApp<'_>) -> ReplicaKey {
        ReplicaKey { name, file: Some(file.clone()), shared_by: self.sharing(file, app) }
    }

    /// The only place that sets the replicas, unless it is shared and the app has its own overlay.
    fn key_in_manifests(
        &self,
        app: &DeployedApp<'_>,
        paths: &BTreeSet<String>,
        unconfirmed: &BTreeSet<String>,
    ) -> Option<ReplicaKey> {
        let mut keys = self.keys_in_manifests(app, paths);
        let others = self.keys_in_manifests(app, unconfirmed);
        let files = Vec::from_iter(keys.iter().chain(&others).filter_map(|key| key.file.clone()));
        let only = if keys.len() == 1 && others.is_empty() { keys.pop() } else { None };
        if files.is_empty() || only.as_ref().is_some_and(|key| key.shared_by.is_empty()) {
            return only;
        }
        let overlay = self.own_overlay(app, &files);
        let name = format!("replicas[{}].count", app.deployment.name());
        overlay.map(|file| self.key_in(&file, name, app)).or(only)
    }

    /// The errors of Helm for the charts among `paths`.
    pub(crate) fn chart_failures(&self, deployment: &Object, paths: &BTreeSet<String>) -> Vec<String> {
        let files = self.files_in(paths).filter(|file| !self.is_chart(&self.unit_of(file)));
        let values = Vec::from_iter(files.flat_map(|file| self.values_in(file)).map(|layer| layer.values));
        let charts = paths.iter().filter(|path| self.is_chart(path));
        charts.filter_map(|chart| ChartTrial { team: self, chart, deployment }.failure(&values)).collect()
    }

    /// Whether the charts among `paths` have a number of replicas in each template of a Deployment.
    pub(crate) fn has_fixed_replicas(&self, paths: &BTreeSet<String>) -> bool {
        let charts = paths.iter().filter(|path| self.is_chart(path)).map(|chart| below(chart, "templates")).collect();
        let texts = self.files_in(&charts).map(|file| decode_lossy(&self.yaml[file]));
        let deployments = Vec::from_iter(texts.filter(|text| text.lines().any(|line| line == "kind: Deployment")));
        let is_fixed = |line: &str| line.trim().strip_prefix("replicas: ").is_some_and(|it| it.parse::<u32>().is_ok());
        !deployments.is_empty() && deployments.iter().all(|text| text.lines().any(is_fixed))
    }

    /// The places that have the name and the replicas of the Deployment.
    fn keys_in_manifests(&self, app: &DeployedApp<'_>, paths: &BTreeSet<String>) -> Vec<ReplicaKey> {
        let deployment = app.deployment;
        let name = deployment.name();
        let replicas = &deployment.spec()["replicas"];
        let mut keys = Vec::new();
        for file in self.files_in(paths) {
            for document in self.documents(file) {
                let is_named = document["kind"] == "Deployment" && document["metadata"]["name"] == name;
                if (is_named || has_live_image(&document, deployment)) && document["spec"]["replicas"] == *replicas {
                    keys.push(self.key_in(file, "spec.replicas".to_owned(), app));
                }
                if items(&document["replicas"]).any(|entry| entry["name"] == name && entry["count"] == *replicas) {
                    keys.push(self.key_in(file, format!("replicas[{name}].count"), app));
                }
            }
        }
        keys
    }

    /// The key with which the chart renders 0 replicas for the Deployment, and for nothing else.
    fn key_in_values(
        &self,
        app: &DeployedApp<'_>,
        trial: &ChartTrial<'_>,
        paths: &BTreeSet<String>,
        unconfirmed: &BTreeSet<String>,
    ) -> Option<ReplicaKey> {
        let possible = paths | unconfirmed;
        let mut all = Vec::from_iter(self.files_in(&possible).flat_map(|file| self.values_in(file)));
        let release = self.own_release(app);
        let own = self.own_layers(release.as_ref(), trial, paths, &all);
        let mut values = Vec::from_iter(own.iter().map(|layer| layer.values.clone()));
        // With an autoscaler, most charts omit the replicas. The next steps say to remove it.
        if all.iter().chain(&own).any(|layer| layer.values["autoscaling"]["enabled"] == true) {
            values.push(json!({"autoscaling": {"enabled": false}}));
        }
        let keys = all.iter().chain(&own).flat_map(|layer| changed_keys(&layer.values, &json!({})));
        let keys =
            BTreeSet::from_iter(keys.map(|key| key.pointer).filter(|key| key.to_lowercase().contains("replica")));
        let key = keys.into_iter().find(|key| scales_only_deployment(trial, &values, key))?;

        // The chart's `values.yaml` is a place only if no other file may override it.
        all.retain(|layer| self.may_be_values(layer.file, trial.chart));
        let is_alone = own.is_empty() && all.iter().all(|layer| self.is_chart_values(layer.file));
        let layers = if is_alone { &all } else { &own };
        // A value in an earlier layer would have no effect.
        let winning = layers.iter().rposition(|layer| layer.values.pointer(&key).is_some());
        let is_live = winning.is_none_or(|at| layers[at].values.pointer(&key) == trial.deployment.at("/spec/replicas"));
        let mut places = Vec::new();
        let is_overridden = release.is_some_and(|release| release.has_parameter(&dotted(&key)));
        if is_live && !is_overridden && trial.gives_live_image(&values) {
            for layer in &layers[winning.unwrap_or(0)..] {
                let place = self.key_in(layer.file, dotted(&format!("{}{key}", layer.prefix)), app);
                let rank = (place.shared_by.is_empty(), names_environment(layer.file, trial), layer.prefix.is_empty());
                places.push((rank, place));
            }
        }
        // Prefer an unshared file, then a telling name, then a values file, and then the last one.
        let best = places.into_iter().max_by_key(|(rank, _)| *rank);
        let unknown = || ReplicaKey { name: dotted(&key), file: None, shared_by: BTreeSet::new() };
        Some(best.map_or_else(unknown, |(_, place)| place))
    }

    /// The values that the app adds to those of the chart, of which the last wins. Without a
    /// release that names them, they are the only ones in `paths`, or those with the name of the
    /// environment.
    fn own_layers<'f>(
        &'f self,
        release: Option<&OwnRelease>,
        trial: &ChartTrial<'_>,
        paths: &BTreeSet<String>,
        all: &[ValuesLayer<'f>],
    ) -> Vec<ValuesLayer<'f>> {
        let mut layers = Vec::new();
        for path in self.values_files(release) {
            let Some((file, _)) = self.yaml.get_key_value(&TreePath::new(path)) else { continue };
            let empty = || ValuesLayer { file, prefix: "", values: json!({}) };
            layers.push(self.values_in(file).pop().unwrap_or_else(empty));
        }
        let defining = release.and_then(|release| release.file.as_ref());
        layers.extend(all.iter().filter(|layer| Some(layer.file) == defining).cloned());
        if !layers.is_empty() || release.is_some() {
            return layers;
        }
        let mut found = all.to_vec();
        found.retain(|layer| self.may_be_values(layer.file, trial.chart) && !self.is_chart_values(layer.file));
        let is_confirmed = |layer: &ValuesLayer<'_>| paths.contains(layer.file.as_str());
        if found.iter().any(is_confirmed) {
            found.retain(is_confirmed);
        } else {
            found.retain(|layer| names_environment(layer.file, trial));
        }
        if found.len() == 1 { found } else { Vec::new() }
    }

    /// Whether Helm can get a `file` as the values of a `chart`. Its `ci` directory is for tests.
    fn may_be_values(&self, file: &TreePath, chart: &str) -> bool {
        let is_part =
            ["Chart.yaml", "templates", "charts", "ci"].iter().any(|name| is_in(file.as_str(), &below(chart, name)));
        let unit = self.unit_of(file);
        !is_part && (unit == chart || !self.is_chart(&unit))
    }

    fn files_in(&self, paths: &BTreeSet<String>) -> impl Iterator<Item = &TreePath> {
        self.yaml.keys().filter(move |file| paths.iter().any(|path| is_in(file.as_str(), path)))
    }

    fn values_in<'f>(&self, file: &'f TreePath) -> Vec<ValuesLayer<'f>> {
        let layer = |document: Value| {
            if document.is_object() && document["kind"].is_null() {
                return Some(ValuesLayer { file, prefix: "", values: document });
            }
            INLINE_VALUES
                .into_iter()
                .find_map(|prefix| Some(ValuesLayer { file, prefix, values: document.pointer(prefix)?.clone() }))
        };
        self.documents(file).into_iter().filter_map(layer).collect()
    }
}

/// Whether a `file` or its directory is named after the app's namespace, as `values-staging.yaml`
/// is. A part of the name is not enough, because `prod` is a part of `pre-prod`.
fn names_environment(file: &TreePath, trial: &ChartTrial<'_>) -> bool {
    let path = file.as_str().rsplit_once('.').map_or(file.as_str(), |(path, _extension)| path);
    let mut names = path.strip_prefix(trial.chart).unwrap_or(path).rsplit('/').take(2);
    names.any(|name| name.replacen("values", "", 1).trim_matches(['-', '.', '_']) == trial.deployment.namespace())
}

/// Compares the objects with 1 and with 0 at the JSON pointer `key`.
fn scales_only_deployment(trial: &ChartTrial<'_>, values: &[Value], key: &str) -> bool {
    let replicas_of_others = |count: i64| -> Option<BTreeMap<ObjectKey, Option<i64>>> {
        let mut last = json!({});
        put(&mut last, key, &count.into());
        let rendered = trial.render(&[values, &[last]].concat());
        let (own, others): (Vec<_>, Vec<_>) = rendered.iter().partition(|object| trial.is_deployment(object));
        let others = others.into_iter().filter(|object| object.kind().group == "apps");
        let is_scaled = own.first()?.integer("/spec/replicas") == Some(count);
        is_scaled.then(|| others.map(|object| (object.key(), object.integer("/spec/replicas"))).collect())
    };
    replicas_of_others(0).is_some_and(|others| replicas_of_others(1) == Some(others))
}

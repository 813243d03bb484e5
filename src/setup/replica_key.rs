//! Finds the value that scales a Deployment to zero, and nothing else.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::chart_trial::ChartTrial;
use super::layout::{below, is_in};
use super::repository::{TeamRepository, has_live_image};
use crate::ids::TreePath;
use crate::object::fields::{changed_keys, dotted, put};
use crate::object::{Object, ObjectKey, items};

/// Where a HelmRelease and an Application have their values.
const INLINE_VALUES: [&str; 2] = ["/spec/values", "/spec/source/helm/valuesObject"];

/// Helm values in one file.
struct ValuesLayer<'a> {
    file: &'a TreePath,
    /// Their JSON pointer in the document.
    prefix: &'static str,
    values: Value,
}

impl TeamRepository<'_> {
    /// Such as "`replicaCount` in chart/values.yaml". `None`: no key in `paths` is certain. The
    /// `unconfirmed` paths may override them.
    pub(crate) fn replica_key(
        &self,
        deployment: &Object,
        paths: &BTreeSet<String>,
        unconfirmed: &BTreeSet<String>,
    ) -> Option<String> {
        let mut charts = paths.iter().filter(|path| self.is_chart(path)).peekable();
        if charts.peek().is_none() {
            let [key] = &self.keys_in_manifests(deployment, paths)[..] else { return None };
            return self.keys_in_manifests(deployment, unconfirmed).is_empty().then(|| key.clone());
        }
        charts.find_map(|chart| self.key_in_values(&ChartTrial { team: self, chart, deployment }, paths, unconfirmed))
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
        let texts = self.files_in(&charts).map(|file| String::from_utf8_lossy(&self.yaml[file]));
        let deployments = Vec::from_iter(texts.filter(|text| text.lines().any(|line| line == "kind: Deployment")));
        let is_fixed = |line: &str| line.trim().strip_prefix("replicas: ").is_some_and(|it| it.parse::<u32>().is_ok());
        !deployments.is_empty() && deployments.iter().all(|text| text.lines().any(is_fixed))
    }

    /// The places that have the name and the replicas of the Deployment.
    fn keys_in_manifests(&self, deployment: &Object, paths: &BTreeSet<String>) -> Vec<String> {
        let name = deployment.name();
        let replicas = &deployment.spec()["replicas"];
        let mut keys = Vec::new();
        for file in self.files_in(paths) {
            for document in self.documents(file) {
                let is_named = document["kind"] == "Deployment" && document["metadata"]["name"] == name;
                if (is_named || has_live_image(&document, deployment)) && document["spec"]["replicas"] == *replicas {
                    keys.push(format!("`spec.replicas` in {file}"));
                }
                if items(&document["replicas"]).any(|entry| entry["name"] == name && entry["count"] == *replicas) {
                    keys.push(format!("`replicas[{name}].count` in {file}"));
                }
            }
        }
        keys
    }

    /// The key with which the chart renders 0 replicas for the Deployment, and for nothing else.
    fn key_in_values(
        &self,
        trial: &ChartTrial<'_>,
        paths: &BTreeSet<String>,
        unconfirmed: &BTreeSet<String>,
    ) -> Option<String> {
        let is_override = |layer: &ValuesLayer<'_>| {
            let is_of_chart = self.is_chart(&self.unit_of(layer.file)) || is_in(layer.file.as_str(), trial.chart);
            !is_of_chart || self.values.contains(&layer.file.to_string())
        };
        let (overrides, mut others): (Vec<_>, Vec<_>) =
            self.files_in(paths).flat_map(|file| self.values_in(file)).partition(is_override);
        others.extend(self.files_in(unconfirmed).flat_map(|file| self.values_in(file)));
        let all = || overrides.iter().chain(&others);
        let mut values = Vec::from_iter(overrides.iter().map(|layer| layer.values.clone()));
        // With an autoscaler, most charts omit the replicas. The next steps say to remove it.
        if all().any(|layer| layer.values["autoscaling"]["enabled"] == true) {
            values.push(json!({"autoscaling": {"enabled": false}}));
        }
        let keys = all().flat_map(|layer| changed_keys(&layer.values, &json!({}))).map(|key| key.pointer);
        let keys = BTreeSet::from_iter(keys.filter(|key| key.to_lowercase().contains("replica")));
        let key = keys.into_iter().find(|key| scales_only_deployment(trial, &values, key))?;

        // Name the chart's `values.yaml` only if no other file may override it.
        let places = if overrides.is_empty() { &others } else { &overrides };
        if let [only] = Vec::from_iter(places.iter().filter(|layer| layer.values.pointer(&key).is_some()))[..]
            && (!overrides.is_empty()
                || unconfirmed.is_empty() && only.file.as_str() == below(trial.chart, "values.yaml"))
            && only.values.pointer(&key) == trial.deployment.at("/spec/replicas")
            && trial.gives_live_image(&values)
        {
            return Some(format!("`{}` in {}", dotted(&format!("{}{key}", only.prefix)), only.file));
        }
        Some(format!("`{}` in the Helm values of this environment", dotted(&key)))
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

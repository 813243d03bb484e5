//! Finds the value that scales a Deployment to zero, and nothing else.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::chart_trial::{ChartTrial, image_of};
use super::choice::prefer;
use super::layout::below;
use super::repository::{TeamRepository, is_in, items, may_define};
use crate::ids::TreePath;
use crate::object::fields::{changed_keys, dotted, put};
use crate::object::{Object, ObjectKey};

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
    /// Such as "`replicaCount` in chart/values.yaml". `None`: no key in `paths` is certain.
    pub(super) fn replica_key(&self, deployment: &Object, paths: &BTreeSet<String>) -> Option<String> {
        let files = Vec::from_iter(self.yaml.keys().filter(|file| paths.iter().any(|path| is_in(file.as_str(), path))));
        let mut charts = paths.iter().filter(|path| self.is_chart(path)).peekable();
        if charts.peek().is_none() {
            return self.key_in_manifests(deployment, &files);
        }
        charts.find_map(|chart| self.key_in_values(&ChartTrial { team: self, chart, deployment }, &files))
    }

    /// The only place that has the name and the replicas of the Deployment.
    fn key_in_manifests(&self, deployment: &Object, files: &[&TreePath]) -> Option<String> {
        let replicas = deployment.at("/spec/replicas")?;
        let mut keys = Vec::new();
        for file in files {
            for document in self.documents(file) {
                let has_exact_name = document["metadata"]["name"] == deployment.name();
                let has_image = document["spec"].to_string().contains(&json!(image_of(deployment)).to_string());
                if may_define(&document, deployment.name())
                    && (has_exact_name || has_image)
                    && document["spec"]["replicas"] == *replicas
                {
                    keys.push(format!("`spec.replicas` in {file}"));
                }
                if items(&document["replicas"])
                    .any(|entry| entry["name"] == deployment.name() && entry["count"] == *replicas)
                {
                    keys.push(format!("`replicas[{}].count` in {file}", deployment.name()));
                }
            }
        }
        if keys.len() == 1 { keys.pop() } else { None }
    }

    /// The key with which the chart renders 0 replicas for the Deployment, and for nothing else.
    fn key_in_values(&self, trial: &ChartTrial<'_>, files: &[&TreePath]) -> Option<String> {
        let layers = Vec::from_iter(files.iter().flat_map(|file| self.values_in(file)));
        let is_named = |layer: &ValuesLayer<'_>| self.values.contains(&layer.file.to_string());
        let is_used = |layer: &ValuesLayer<'_>| {
            is_named(layer) || !self.is_chart(&self.unit_of(layer.file)) && !is_in(layer.file.as_str(), trial.chart)
        };
        let mut used = Vec::from_iter(layers.iter().filter(|layer| is_used(layer)).map(|layer| layer.values.clone()));
        // With an autoscaler, most charts omit the replicas. The next steps say to remove it.
        if layers.iter().any(|layer| layer.values["autoscaling"]["enabled"] == true) {
            used.push(json!({"autoscaling": {"enabled": false}}));
        }
        let keys = layers.iter().flat_map(|layer| changed_keys(&layer.values, &json!({}))).map(|key| key.pointer);
        let keys = BTreeSet::from_iter(keys.filter(|key| key.to_lowercase().contains("replica")));
        let key = keys.into_iter().find(|key| scales_only_deployment(trial, &used, key))?;

        let mut places = Vec::from_iter(layers.iter().filter(|layer| layer.values.pointer(&key).is_some()));
        prefer(&mut places, |layer| is_used(layer));
        Some(match places[..] {
            [only]
                if (is_used(only) || used.is_empty() && only.file.as_str() == below(trial.chart, "values.yaml"))
                    && only.values.pointer(&key) == trial.deployment.at("/spec/replicas")
                    && trial.gives_live_image(&used) =>
            {
                format!("`{}` in {}", dotted(&format!("{}{key}", only.prefix)), only.file)
            }
            _ => format!("`{}` in the Helm values of this environment", dotted(&key)),
        })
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

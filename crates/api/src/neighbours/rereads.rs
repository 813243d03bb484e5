//! The ConfigMaps that an app may reread while it runs, as for a feature flag.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::version::content::without_hash;
use serin_base::object::items;

pub const REREAD_ADVICE: &str = "if the app rereads it, as for a kill switch, \
    annotate it with `serin.dev/on-edit: apply`, so that its edits reach all pods at once, untested";

/// The mounted ConfigMaps that the kubelet updates, unless a checksum seems to restart the pods.
pub fn reread_config_maps(template: &Value) -> BTreeSet<String> {
    let spec = &template["spec"];
    let mut names = BTreeSet::new();
    for volume in items(&spec["volumes"]) {
        let mut mounts = items(&spec["containers"]).flat_map(|container| items(&container["volumeMounts"]));
        if mounts.any(|mount| mount["name"] == volume["name"] && mount["subPath"].is_null()) {
            let sources = items(&volume["projected"]["sources"]).chain([volume]);
            names.extend(sources.filter_map(|source| source["configMap"]["name"].as_str()).map(str::to_owned));
        }
    }
    // A checksum does not say what it covers, but `checksum/config` usually goes with `bot-config`.
    let annotations = template["metadata"]["annotations"].as_object().into_iter().flat_map(|all| all.keys());
    let subjects = Vec::from_iter(annotations.filter_map(|key| key.strip_prefix("checksum/")));
    names.retain(|name| *name == without_hash(name) && !subjects.iter().any(|subject| name.ends_with(subject)));
    names
}

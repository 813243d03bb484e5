//! A simulated deployment tool, which applies plain manifests as Argo CD or Flux does.

use std::collections::BTreeSet;

use serde_json::Value;

use super::FileTexts;
use serin_api::names::REVISION_ANNOTATION;
use serin_api::workload::TESTED_KINDS;
use serin_base::ids::CommitSha;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_base::spelling::did_you_mean;
use serin_cluster::simulated::SimulatedCluster;
use serin_manifest::decision::edit::read_objects;

const FIELD_MANAGER: &str = "deployment-tool";

/// The tool of one app.
#[derive(Default)]
pub struct SimulatedTool {
    /// The objects of its last deployment.
    applied: BTreeSet<ObjectKey>,
}

impl SimulatedTool {
    /// Applies the `files` of a `commit`, names that commit on each Deployment, and prunes the
    /// objects that the files no longer have. An invalid file stops it before the first write.
    pub fn deploy(
        &mut self,
        cluster: &SimulatedCluster,
        files: &FileTexts,
        commit: &CommitSha,
        default_namespace: &str,
    ) -> Result<(), String> {
        let mut objects = Vec::new();
        for (path, text) in files {
            for object in read_objects(path, text, default_namespace).map_err(|error| error.to_string())? {
                check_kind(&object.kind()).map_err(|why| format!("{path}: {why}"))?;
                objects.push(object);
            }
        }
        if objects.is_empty() && self.applied.is_empty() {
            return Err(
                "no Kubernetes objects found; use plain manifests, such as the output of `helm template`".to_owned()
            );
        }
        let mut applied = BTreeSet::new();
        for mut object in objects {
            if TESTED_KINDS.contains(&object.kind()) {
                object.set(&["metadata", "annotations", REVISION_ANNOTATION], commit.as_str());
            }
            cluster.apply_as(FIELD_MANAGER, &object).map_err(|error| error.to_string())?;
            applied.insert(object.key());
        }
        for pruned in self.applied.difference(&applied) {
            cluster.delete_by_hand(FIELD_MANAGER, pruned);
        }
        self.applied = applied;
        Ok(())
    }
}

/// The simulated cluster accepts any kind, so Serin would silently miss a misspelt object.
fn check_kind(kind: &Kind) -> Result<(), String> {
    let read_by_serin = [Kind::DEPLOYMENT, Kind::SERVICE, Kind::CONFIG_MAP];
    let of_group = read_by_serin.iter().filter(|known| known.group == kind.group);
    match did_you_mean(&kind.kind, of_group.map(|known| &*known.kind)) {
        Some(hint) => Err(format!("unknown kind {:?}; {hint}", kind.kind)),
        None => Ok(()),
    }
}

pub(super) fn is_applied_by_tool(live: &Object) -> bool {
    let entries = live.at("/metadata/managedFields").and_then(Value::as_array);
    entries.into_iter().flatten().any(|entry| entry["manager"] == FIELD_MANAGER)
}

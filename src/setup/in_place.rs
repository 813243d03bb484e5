//! What `serin init` says about an app that is tested in place. Pure.

use std::sync::Arc;

use serde_json::Value;

use serin_base::object::{Kind, Object};
use serin_manifest::workload::followed::{is_read_live, used_by_pods};

pub(crate) const OFFER: &str = "to test the app after each release instead, add --in-place";

pub(crate) const UNGRADED_QUESTIONS: &str = "in place, the judge grades only the tests of the rules; \
    for the drafted questions, Serin only compares the responses with those of the last good release, so remove most of them";

/// The length of the suffix that kustomize gives a generated ConfigMap.
const HASH_LENGTH: usize = 10;

pub(crate) fn notes(workload: &Object, around: &[Arc<Object>]) -> Vec<String> {
    let scope = "users get each release first; Serin then tests it, and tells you to revert it if it fails";
    let mut notes = vec![scope.to_owned()];
    if restarts_after_edits(workload) {
        return notes;
    }
    for key in used_by_pods(workload).iter().filter(|key| key.kind == Kind::CONFIG_MAP) {
        if !has_hash(&key.name) && !around.iter().any(|live| live.is_named_by(key) && is_read_live(live)) {
            notes.push(format!(
                "an edit of ConfigMap {} may restart no pod, and then gets no verdict; add a checksum to the pod \
                 template, or annotate the ConfigMap with `serin.dev/on-edit: apply` if the app rereads it",
                key.name
            ));
        }
    }
    notes
}

/// Whether it has a checksum, or an annotation for Reloader.
fn restarts_after_edits(workload: &Object) -> bool {
    let places = ["/metadata/annotations", "/spec/template/metadata/annotations"];
    let mut annotations =
        places.into_iter().filter_map(|place| workload.at(place).and_then(Value::as_object)).flatten();
    annotations.any(|(name, _)| ["checksum", "hash", "reloader"].iter().any(|word| name.contains(word)))
}

/// Kustomize leaves the vowels out of its hashes.
fn has_hash(name: &str) -> bool {
    name.rsplit_once('-')
        .is_some_and(|(_, last)| last.len() == HASH_LENGTH && !last.contains(['a', 'e', 'i', 'o', 'u']))
}

//! Checks manifests without a cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::simulated::with_defaults;
use crate::encoding::decode_lossy;
use crate::ids::TreePath;
use crate::manifest::{CheckRule, Desired, Diagnostic, DiagnosticSeverity, FileFields, Manifest};
use crate::object::{Object, ObjectKey};

use super::{Policies, PolicyFinding, Request, Verdict};

/// Evaluates policies for manifests, as if all of them were created. With `before`, only for those
/// that have changed since. `read` returns the contents of a file.
pub fn check_policies(
    policies: &Policies,
    desired: &Desired,
    before: Option<&Desired>,
    mut read: impl FnMut(&TreePath) -> Option<Vec<u8>>,
) -> Vec<Diagnostic> {
    let mut found = policies.problems().to_vec();
    if policies.is_empty() {
        return found;
    }
    let stored = |key: &ObjectKey, desired: &Desired| -> Option<Object> {
        let manifest = desired.objects.get(key)?.object();
        Some(with_defaults(Arc::unwrap_or_clone(manifest)))
    };
    let mut findings: BTreeMap<&TreePath, Vec<(&ObjectKey, &Manifest, PolicyFinding)>> = BTreeMap::new();
    for (key, manifest) in &desired.objects {
        if before.is_some_and(|before| before.objects.get(key) == Some(manifest)) {
            continue;
        }
        let Some(object) = stored(key, desired) else { continue };
        let old = before.and_then(|before| stored(key, before));
        if old.as_ref() == Some(&object) {
            continue;
        }
        // `problems` already reports an error in the policies.
        let new = policies.review(&Request { object: &object, old: old.as_ref(), namespace: None });
        let new = new.unwrap_or_default().into_iter().map(|finding| (key, manifest.as_ref(), finding));
        findings.entry(&manifest.file).or_default().extend(new);
    }
    for (path, findings) in findings.into_iter().filter(|(_, findings)| !findings.is_empty()) {
        let contents = read(path);
        let text = contents.as_deref().map(decode_lossy);
        let fields = text.as_deref().and_then(|text| FileFields::read(path, text.as_bytes()));
        for (key, manifest, finding) in findings {
            let fields = fields.as_ref().filter(|_| !key.kind.is_secret());
            let (rule, message) = (CheckRule::Policy, finding.to_string());
            let diagnostic = FileFields::diagnostic(fields, key, manifest, rule, &finding.field, message);
            let is_denied = finding.verdict == Verdict::Denied;
            let severity = if is_denied { DiagnosticSeverity::Error } else { DiagnosticSeverity::Warning };
            found.push(Diagnostic { severity, ..diagnostic });
        }
    }
    found
}

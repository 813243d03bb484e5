//! Checks manifests without a cluster.

use std::sync::Arc;

use crate::simulated::with_defaults;
use serin_base::ids::TreePath;
use serin_base::object::{Object, ObjectKey};
use serin_manifest::{CheckRule, Desired, Diagnostic, DiagnosticSeverity, about_field, add_positions};

use super::{Policies, Request, Verdict};

/// Evaluates policies for manifests, as if all of them were created. With `before`, only for those
/// that have changed since. `read` returns the contents of a file.
pub fn check_policies(
    policies: &Policies,
    desired: &Desired,
    before: Option<&Desired>,
    read: impl FnMut(&TreePath) -> Option<Vec<u8>>,
) -> Vec<Diagnostic> {
    let mut found = policies.problems().to_vec();
    if policies.is_empty() {
        return found;
    }
    let stored = |key: &ObjectKey, desired: &Desired| -> Option<Object> {
        let manifest = desired.objects.get(key)?.object();
        Some(with_defaults(Arc::unwrap_or_clone(manifest)))
    };
    let mut findings = Vec::new();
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
        findings.extend(new.unwrap_or_default().into_iter().map(|finding| {
            let is_denied = finding.verdict == Verdict::Denied;
            let severity = if is_denied { DiagnosticSeverity::Error } else { DiagnosticSeverity::Warning };
            let diagnostic = about_field(key, manifest, CheckRule::Policy, &finding.field, finding.to_string());
            Diagnostic { severity, ..diagnostic }
        }));
    }
    findings.sort_by(|a, b| a.file.cmp(&b.file));
    add_positions(&mut findings, read);
    found.extend(findings);
    found
}

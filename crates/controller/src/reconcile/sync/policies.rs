//! What the policies of a source say about a write, before the API server gets it.

use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::ClusterReader;
use serin_cluster::policy::{Policies, PolicyFinding, Request, Verdict};

/// The verdict of all policies about a write.
#[derive(Debug, Default)]
pub struct PolicyReview {
    /// Why the write is refused.
    pub denial: Option<String>,
    /// Warnings, and policies with `failurePolicy: Ignore` that Serin cannot evaluate.
    pub notes: Vec<String>,
}

impl PolicyReview {
    /// Reviews a write. `object` is what the API server would store, and `old` the live object.
    pub async fn of(policies: &Policies, cluster: &dyn ClusterReader, object: &Object, old: Option<&Object>) -> Self {
        if policies.is_empty() {
            return Self::default();
        }
        // Without the rights to read it, its labels are not known.
        let namespace = cluster.get(&ObjectKey::new(Kind::NAMESPACE, "", object.namespace())).await.ok().flatten();
        let findings = match policies.review(&Request { object, old, namespace: namespace.as_deref() }) {
            Ok(findings) => findings,
            Err(problem) => return Self { denial: Some(format!("invalid policy: {problem}")), notes: Vec::new() },
        };
        let (denials, notes): (Vec<_>, Vec<_>) =
            findings.iter().partition(|finding| matches!(finding.verdict, Verdict::Denied | Verdict::FailedClosed));
        let text = |finding: &PolicyFinding| match finding.field.as_str() {
            "" => finding.to_string(),
            field => format!("{field}: {finding}"),
        };
        let denials: Vec<String> = denials.into_iter().map(text).collect();
        let denial = (!denials.is_empty()).then(|| denials.join("; "));
        Self { denial, notes: notes.into_iter().map(text).collect() }
    }
}

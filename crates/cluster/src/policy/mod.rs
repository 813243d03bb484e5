//! Evaluates ValidatingAdmissionPolicies as the API server does, before anything is applied.
//!
//! [`Policies`] are read from files (`read`). For an object that a source creates or changes,
//! [`Policies::evaluate`] finds the policies that match, evaluates their `expression`s, and
//! returns a [`PolicyFinding`] for each validation that fails or that Serin cannot evaluate.
//!
//! A policy must not stop a rollout halfway, when Serin commits the promotion. So
//! [`Policies::review`] also evaluates what will be committed, before the rollout starts.
//!
//! The reference is `k8s.io/apiserver/pkg/admission/plugin/policy/validating`. A test compares the
//! verdicts with those of a real API server.

mod check;
mod expression;
mod globals;
mod matching;
mod read;
mod resource;
mod review;
mod spec;

#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use serde_json::Value;

use serin_base::encoding::decode_lossy;
use serin_base::ids::TreePath;
use serin_base::object::Object;
use serin_manifest::Diagnostic;
use serin_manifest::decision::possible_outcomes;

use spec::{Binding, Parameters, Policy};

pub use check::check_policies;
pub use read::MAX_POLICY_BYTES;

/// A file with policies, bindings and parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyFile {
    /// Where it is, for people.
    pub path: TreePath,
    /// What it contains.
    pub text: Arc<str>,
}

impl PolicyFile {
    /// The file at `path`. Bytes that are not valid text become replacement characters.
    pub fn new(path: TreePath, contents: &[u8]) -> Self {
        Self { path, text: decode_lossy(contents).into() }
    }
}

/// Policies with their bindings and parameters.
#[derive(Clone, Debug, Default)]
pub struct Policies {
    /// The files that they were read from.
    files: Vec<PolicyFile>,
    policies: Vec<Policy>,
    bindings: Vec<Binding>,
    parameters: Vec<Parameters>,
    problems: Vec<Diagnostic>,
}

impl PartialEq for Policies {
    fn eq(&self, other: &Self) -> bool {
        self.files == other.files
    }
}

impl Eq for Policies {}

impl Policies {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// The files that they were read from.
    pub fn files(&self) -> &[PolicyFile] {
        &self.files
    }

    /// A note that names the evaluated policies. `None`: there are none.
    pub fn note(&self) -> Option<String> {
        let names: Vec<&str> = self.policies.iter().map(|policy| policy.name.as_str()).collect();
        (!names.is_empty()).then(|| format!("evaluated these policies: {}", names.join(", ")))
    }

    /// The errors and warnings in the files.
    pub fn problems(&self) -> &[Diagnostic] {
        &self.problems
    }

    /// The first error in the files. With one, Serin applies no changes.
    pub fn error(&self) -> Option<&Diagnostic> {
        self.problems.iter().find(|problem| problem.is_error())
    }

    /// Like [`Self::evaluate`], and also says whether the rollout of a new candidate could end. Its
    /// promotion or rollback was reviewed with the candidate, and is not reviewed again: a policy
    /// that has changed in the meantime must not stop it.
    ///
    /// # Errors
    /// The first error in the files.
    pub fn review(&self, request: &Request<'_>) -> Result<Vec<PolicyFinding>, &Diagnostic> {
        let Request { object, old, namespace } = *request;
        let has_spec_of = |outcome: &Object| outcome.at("/spec") == object.at("/spec");
        let is_end = |old: &Object| possible_outcomes(old).iter().any(has_spec_of) && keeps_metadata(old, object);
        if old.is_some_and(is_end) {
            return Ok(Vec::new());
        }
        if let Some(error) = self.error() {
            return Err(error);
        }
        let mut findings = self.evaluate(request);
        for outcome in possible_outcomes(object) {
            let later = self.evaluate(&Request { object: &outcome, old: Some(object), namespace });
            let is_new = |new: &PolicyFinding| new.verdict == Verdict::Denied && !findings.contains(new);
            let later: Vec<PolicyFinding> = later.into_iter().filter(is_new).collect();
            findings.extend(later.into_iter().map(|finding| PolicyFinding {
                message: format!("the promotion or rollback of this candidate would be denied: {}", finding.message),
                ..finding
            }));
        }
        Ok(findings)
    }
}

/// Whether two versions of an object have the same labels, and the same annotations of people.
fn keeps_metadata(old: &Object, new: &Object) -> bool {
    let annotations = |object: &Object| {
        let annotations = object.at("/metadata/annotations").and_then(Value::as_object).cloned().unwrap_or_default();
        let is_ours = |name: &str| name.starts_with("serin.dev/") || name.starts_with("omnia.altairalabs.ai/");
        annotations.into_iter().filter(|(name, _)| !is_ours(name)).collect::<Vec<_>>()
    };
    annotations(old) == annotations(new) && old.at("/metadata/labels") == new.at("/metadata/labels")
}

/// An object that is created or changed.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The object as the API server would store it.
    pub object: &'a Object,
    /// The object before the change. `None`: it is created.
    pub old: Option<&'a Object>,
    /// Its Namespace, if it is known.
    pub namespace: Option<&'a Object>,
}

/// What a policy says about an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// The API server would deny the request.
    Denied,
    /// Serin cannot evaluate the policy, whose `failurePolicy` then denies the request. A command
    /// only warns, because the controller knows more about the request.
    FailedClosed,
    /// The API server would accept it with a warning.
    Warned,
    /// Only the API server can tell.
    NotEvaluated,
}

/// A validation that an object does not pass, or that Serin cannot evaluate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyFinding {
    /// What follows from it.
    pub verdict: Verdict,
    /// The name of the ValidatingAdmissionPolicy.
    pub(crate) policy: String,
    /// The message of the validation, or the reason why it could not be evaluated.
    pub message: String,
    /// The field that the validation is most likely about, such as `spec.rollout.steps`.
    pub field: String,
}

impl fmt::Display for PolicyFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { verdict, policy, message, .. } = self;
        match verdict {
            Verdict::Denied | Verdict::Warned => write!(f, "{message} (policy {policy})"),
            Verdict::FailedClosed => {
                write!(f, "policy {policy} could not be evaluated, and has no `failurePolicy: Ignore`: {message}")
            }
            Verdict::NotEvaluated => write!(f, "policy {policy} could not be evaluated: {message}"),
        }
    }
}

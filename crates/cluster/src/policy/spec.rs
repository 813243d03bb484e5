//! The fields of ValidatingAdmissionPolicies and their bindings.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use serin_base::ids::TreePath;
use serin_base::object::{LabelSelector, Object};
use serin_manifest::Position;

use super::expression::{Expression, Value, Variable};

/// A ValidatingAdmissionPolicy with parsed expressions.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Policy {
    pub(super) name: String,
    /// The file, and the position of the name in it.
    pub(super) place: (TreePath, Position),
    pub(super) param_kind: Option<ParamKind>,
    pub(super) constraints: MatchResources,
    /// Whether an expression without a value denies the request.
    pub(super) fails_closed: bool,
    pub(super) conditions: Vec<Expression>,
    pub(super) variables: Vec<Variable>,
    pub(super) validations: Vec<PolicyValidation>,
}

/// An entry of `spec.validations`.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct PolicyValidation {
    pub(super) expression: Expression,
    pub(super) message: String,
    pub(super) message_expression: Option<Expression>,
}

/// An object that a binding can refer to.
#[derive(Clone, Debug)]
pub(super) struct Parameters {
    pub(super) object: Object,
    /// `object` as a value for expressions.
    pub(super) value: Value,
}

/// A ValidatingAdmissionPolicyBinding.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Binding {
    pub(super) policy_name: String,
    pub(super) param_ref: Option<ParamRef>,
    #[serde(default)]
    pub(super) match_resources: MatchResources,
    #[serde(deserialize_with = "non_empty")]
    pub(super) validation_actions: Vec<Action>,
}

fn non_empty<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Action>, D::Error> {
    let actions = Vec::deserialize(deserializer)?;
    if actions.is_empty() {
        Err(D::Error::custom("validationActions must have at least one action"))
    } else {
        Ok(actions)
    }
}

fn operations<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    const KNOWN: [&str; 5] = ["*", "CREATE", "UPDATE", "DELETE", "CONNECT"];
    let operations = Vec::<String>::deserialize(deserializer)?;
    match operations.iter().find(|operation| !KNOWN.contains(&operation.as_str())) {
        Some(unknown) => {
            Err(D::Error::custom(format!("unknown operation {unknown:?}, expected one of {}", KNOWN.join(", "))))
        }
        None => Ok(operations),
    }
}

/// An entry of `spec.validationActions`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(super) enum Action {
    Deny,
    Warn,
    Audit,
}

/// `spec.paramRef` of a binding.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct ParamRef {
    #[serde(default)]
    pub(super) name: String,
    #[serde(default)]
    pub(super) namespace: String,
    pub(super) selector: Option<LabelSelector>,
    pub(super) parameter_not_found_action: NotFoundAction,
}

/// What happens if the parameters of a binding are not found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(super) enum NotFoundAction {
    Allow,
    Deny,
}

/// `spec.paramKind` of a policy.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct ParamKind {
    pub(super) api_version: String,
    pub(super) kind: String,
}

/// `spec.matchConstraints` of a policy, and `spec.matchResources` of a binding.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(super) struct MatchResources {
    pub(super) resource_rules: Vec<ResourceRule>,
    pub(super) exclude_resource_rules: Vec<ResourceRule>,
    pub(super) namespace_selector: LabelSelector,
    pub(super) object_selector: LabelSelector,
    /// Unless it is `Exact`, a rule for one version of a kind also matches its other versions.
    pub(super) match_policy: String,
}

/// An entry of `resourceRules`.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct ResourceRule {
    pub(super) api_groups: Vec<String>,
    pub(super) api_versions: Vec<String>,
    #[serde(deserialize_with = "operations")]
    pub(super) operations: Vec<String>,
    pub(super) resources: Vec<String>,
    #[serde(default)]
    pub(super) resource_names: Vec<String>,
    #[serde(default)]
    pub(super) scope: String,
}

/// `spec` of a ValidatingAdmissionPolicy, as it is written.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct WrittenPolicy {
    pub(super) param_kind: Option<ParamKind>,
    pub(super) match_constraints: MatchResources,
    pub(super) failure_policy: Option<FailurePolicy>,
    #[serde(default)]
    pub(super) match_conditions: Vec<NamedExpression>,
    #[serde(default)]
    pub(super) variables: Vec<NamedExpression>,
    #[serde(default)]
    pub(super) validations: Vec<WrittenValidation>,
    /// They do not change the verdict.
    #[serde(default, rename = "auditAnnotations")]
    pub(super) _audit_annotations: serde_json::Value,
}

/// `spec.failurePolicy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(super) enum FailurePolicy {
    Fail,
    Ignore,
}

/// An entry of `matchConditions` or `variables`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NamedExpression {
    pub(super) name: String,
    pub(super) expression: String,
}

/// An entry of `validations`, as it is written.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct WrittenValidation {
    pub(super) expression: String,
    #[serde(default)]
    pub(super) message: String,
    pub(super) message_expression: Option<String>,
    /// The HTTP status of a denied request.
    #[serde(default, rename = "reason")]
    pub(super) _reason: Option<String>,
}

//! The ServiceAccount of the pods and its permissions.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::json::{list, non_null};
use super::pod::{account, owned_labels, service_account};
use super::render::owned;
use super::{RenderError, WorkloadSettings};
use serin_api::names::{CREDENTIALS_LABEL, facade_account, signing_keys};
use serin_base::object::{Kind, Object};

/// The ServiceAccount, Role and RoleBinding of an agent, shared by both sides. The pods may read
/// their AgentRuntime, its references and the Secrets `credentials`, and write its status. They
/// have no access to other agents or to the state of a rollout.
///
/// # Errors
/// [`RenderError::NotInCluster`], [`RenderError::ServiceAccountNotAllowed`].
pub fn render_access(
    agent: &Object,
    credentials: &BTreeSet<String>,
    settings: &WorkloadSettings,
) -> Result<[Object; 3], RenderError> {
    let name = facade_account(agent.name());
    let labelled = |kind| owned(agent, kind, name.clone(), owned_labels(agent.name()));
    let mut role = labelled(Kind::ROLE)?;
    role.set(&["rules"], rules(agent, credentials));

    let mut binding = labelled(Kind::ROLE_BINDING)?;
    binding.set(&["roleRef"], json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name}));
    binding.set(&["subjects"], [subject(agent, &service_account(agent, settings)?)]);
    Ok([render_account(agent)?, role, binding])
}

/// Gives the Role of `agent` also to the accounts of other pods, as far as the settings allow them.
/// `named` has the names in their specs.
pub fn bind_accounts<'a>(
    binding: &mut Object,
    agent: &Object,
    named: impl Iterator<Item = Option<&'a str>>,
    settings: &WorkloadSettings,
) {
    let Some(Value::Array(subjects)) = binding.fields_mut().get_mut("subjects") else { return };
    for subject in named.filter_map(|name| account(agent, name, settings).ok()).map(|name| subject(agent, &name)) {
        if !subjects.contains(&subject) {
            subjects.push(subject);
        }
    }
}

fn subject(agent: &Object, account: &str) -> Value {
    json!({"kind": "ServiceAccount", "name": account, "namespace": agent.namespace()})
}

/// The ServiceAccount of an agent.
pub(super) fn render_account(agent: &Object) -> Result<Object, RenderError> {
    owned(agent, Kind::SERVICE_ACCOUNT, facade_account(agent.name()), owned_labels(agent.name()))
}

/// The Secret with the signing keys of the OIDC issuer that the agent accepts. Without it, the
/// facade accepts no token.
///
/// # Errors
/// [`RenderError::NotInCluster`].
pub fn render_signing_keys(agent: &Object, keys: &str) -> Result<Object, RenderError> {
    let mut labels = owned_labels(agent.name());
    labels.insert(CREDENTIALS_LABEL.0.into(), CREDENTIALS_LABEL.1.into());
    let mut secret = owned(agent, Kind::SECRET, signing_keys(agent.name()), labels)?;
    secret.set(&["data", "jwks.json"], STANDARD.encode(keys));
    Ok(secret)
}

/// The names of the Secrets that `role`, which [`render_access`] has rendered, gives access to.
pub fn readable_secrets(role: &Object) -> impl Iterator<Item = &str> {
    let rules = role.at("/rules").and_then(Value::as_array).into_iter().flatten();
    let of_secrets = rules.filter(|rule| rule["resources"] == json!(["secrets"]));
    of_secrets.flat_map(|rule| list(rule, "/resourceNames")).filter_map(Value::as_str)
}

fn rules(agent: &Object, credentials: &BTreeSet<String>) -> Value {
    let group = "omnia.altairalabs.ai";
    let mut rules = vec![
        json!({
            "apiGroups": [group], "resources": ["agentruntimes"], "resourceNames": [agent.name()], "verbs": ["get"],
        }),
        json!({
            "apiGroups": [group], "resources": ["agentruntimes/status"], "resourceNames": [agent.name()],
            "verbs": ["get", "patch"],
        }),
        json!({"apiGroups": [group], "resources": ["providers"], "verbs": ["get"]}),
        json!({"apiGroups": [""], "resources": ["namespaces"], "verbs": ["get"]}),
        json!({"apiGroups": [group], "resources": ["toolpolicies"], "verbs": ["get", "list", "watch"]}),
    ];
    // The facade finds the Secrets with client keys by label, and RBAC cannot select by label.
    if agent.at("/spec").is_some_and(|spec| non_null(spec, "/externalAuth/clientKeys").is_some()) {
        rules.push(json!({"apiGroups": [""], "resources": ["secrets"], "verbs": ["list", "watch"]}));
    }
    let mut credentials = credentials.clone();
    if agent.at("/spec").is_some_and(|spec| non_null(spec, "/externalAuth/oidc").is_some()) {
        credentials.insert(signing_keys(agent.name()));
    }
    // An empty list of names would allow all Secrets.
    if !credentials.is_empty() {
        rules.push(json!({
            "apiGroups": [""], "resources": ["secrets"], "resourceNames": credentials, "verbs": ["get"],
        }));
    }
    rules.into()
}

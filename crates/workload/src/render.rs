//! All objects of one side: stable or candidate.

use serde_json::{Map, Value, json};

use super::access::render_account;
use super::tools::render_tools_config;
use super::{
    AgentSide, Inputs, RenderError, render_access, render_candidate_config, render_deployment, render_service,
};
use serin_api::workload::workload_kind;
use serin_api::{ToolRegistryRef, names};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};

/// The objects of one side in the order to apply them: the Deployment is last. Shared objects
/// (Service, RBAC) belong to stable.
///
/// # Errors
/// If the agent cannot run. Nothing must be applied then.
pub fn render(inputs: &Inputs<'_>) -> Result<Vec<Object>, RenderError> {
    check_registry(inputs)?;
    let deployment = render_deployment(inputs)?;
    let (mut objects, runs_omnia) = (Vec::new(), workload_kind(inputs.agent).runs_omnia());
    match inputs.side {
        AgentSide::Stable if runs_omnia => {
            objects.extend(render_access(inputs.agent, inputs.credentials, inputs.settings)?);
        }
        AgentSide::Candidate if runs_omnia => objects.push(render_candidate_config(inputs)?),
        // The account has no rights. It is the identity of the pods in a mesh or a cloud.
        AgentSide::Stable => objects.push(render_account(inputs.agent)?),
        AgentSide::Candidate => {}
    }
    objects.extend(render_tools_config(inputs)?);
    if inputs.side == AgentSide::Stable {
        objects.push(render_service(inputs.agent, inputs.waypoint)?);
    }
    objects.push(deployment);
    Ok(objects)
}

/// The keys of all possible objects of one version, without those of routers. They are in the order
/// to delete them: the Deployment is first.
pub fn version_keys(agent: &AgentKey, side: AgentSide) -> Vec<ObjectKey> {
    let key = |kind, name| ObjectKey::new(kind, &agent.namespace, name);
    let name = agent.name.as_str();
    match side {
        AgentSide::Candidate => vec![
            key(Kind::DEPLOYMENT, names::candidate_deployment(name)),
            key(Kind::CONFIG_MAP, names::candidate_config(name)),
            key(Kind::CONFIG_MAP, names::candidate_tools_config(name)),
        ],
        AgentSide::Stable => vec![
            key(Kind::DEPLOYMENT, name.to_owned()),
            key(Kind::SERVICE, name.to_owned()),
            key(Kind::CONFIG_MAP, names::tools_config(name)),
            key(Kind::HORIZONTAL_POD_AUTOSCALER, name.to_owned()),
            key(Kind::SCALED_OBJECT, name.to_owned()),
            key(Kind::POD_DISRUPTION_BUDGET, name.to_owned()),
            key(Kind::ROLE_BINDING, names::facade_account(name)),
            key(Kind::ROLE, names::facade_account(name)),
            key(Kind::SERVICE_ACCOUNT, names::facade_account(name)),
        ],
    }
}

/// An object in the namespace of `agent`, with the agent as owner.
pub(super) fn owned(
    agent: &Object,
    kind: Kind,
    name: String,
    labels: Map<String, Value>,
) -> Result<Object, RenderError> {
    let key = ObjectKey::new(kind, agent.namespace(), name);
    let mut object = owned_by(agent, &key).ok_or(RenderError::NotInCluster)?;
    object.set(&["metadata", "labels"], labels);
    Ok(object)
}

/// An object with an owner reference and nothing else. `None`: the agent has no uid.
pub fn owned_by(agent: &Object, key: &ObjectKey) -> Option<Object> {
    let owner = json!({
        "apiVersion": Kind::AGENT_RUNTIME.api_version(),
        "kind": Kind::AGENT_RUNTIME.kind,
        "name": agent.name(),
        "uid": agent.uid()?.as_str(),
        "controller": true,
        "blockOwnerDeletion": true,
    });
    let mut object = Object::bare(key);
    object.set(&["metadata", "ownerReferences"], vec![owner]);
    Some(object)
}

fn check_registry(inputs: &Inputs<'_>) -> Result<(), RenderError> {
    match inputs.version().registry_ref() {
        Some(ToolRegistryRef { name, namespace: Some(namespace) }) if namespace != inputs.agent.namespace() => {
            Err(RenderError::ToolRegistryCrossNamespace { name, namespace })
        }
        _ => Ok(()),
    }
}

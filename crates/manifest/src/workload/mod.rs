//! Gives an agent with a `workloadRef` its Deployment, and the objects that select or scale it.

pub mod followed;
mod links;
pub mod prompt;
pub(super) mod rules;

use serin_api::names::candidate_deployment;
use serin_api::preset;
use serin_api::version::annotate_pods;
use serin_api::workload::{AUTOSCALER_KINDS, WORKLOAD, Workload, WorkloadOwner, pod_source};
use serin_base::object::{Kind, Object, non_null};
use serin_base::text::some_of;

pub use links::DeploymentLinks;

/// Why an agent cannot get its Deployment.
pub struct WorkloadError {
    /// The field of the agent.
    pub(super) field: &'static str,
    pub message: String,
    pub hint: String,
}

fn error<T>(field: &'static str, message: String, hint: &str) -> Result<T, WorkloadError> {
    Err(WorkloadError { field, message, hint: hint.to_owned() })
}

/// The objects of `agent` among those `beside` it in its namespace. The Deployment is first, and
/// the Service second.
pub fn find_parts<'a>(agent: &Object, beside: &DeploymentLinks<'a>) -> Result<Vec<&'a Object>, WorkloadError> {
    let name = agent.name();
    let Some(deployment) = beside.deployment(name) else {
        let message = format!("no valid Deployment {name:?} found in namespace {:?}", agent.namespace());
        let others = Some(some_of(beside.deployment_names())).filter(|names| !names.is_empty());
        let others = others.map(|names| format!(", which have {names}")).unwrap_or_default();
        return error(
            "spec.workloadRef.name",
            message,
            &format!("it must be in the same source and namespace as the agent{others}"),
        );
    };
    let services = Vec::from_iter(beside.linked_to(name, Kind::SERVICE));
    let service = choose_service(agent, &services)?;
    if let Some(other) = beside.other_target(service, name) {
        let message = format!("Service {:?} also selects the pods of Deployment {other:?}", service.name());
        return error("spec.workloadRef.service", message, "give each Deployment a label and a Service of its own");
    }
    let candidate = candidate_deployment(name);
    if beside.deployment(&candidate).is_some() {
        let message = format!("Deployment \"{candidate}\" has the name of the candidate");
        return error("spec.workloadRef.name", message, "rename it");
    }
    let autoscaler = AUTOSCALER_KINDS.into_iter().find_map(|kind| beside.linked_to(name, kind).next());
    // A budget that several Deployments share stays with the sync.
    let budgets =
        beside.linked_to(name, Kind::POD_DISRUPTION_BUDGET).filter(|it| beside.other_target(it, name).is_none());
    Ok([deployment, service].into_iter().chain(autoscaler).chain(budgets).collect())
}

/// The Service that users call, among the `services` that select the pods of `agent`.
pub(crate) fn choose_service<'a>(agent: &Object, services: &[&'a Object]) -> Result<&'a Object, WorkloadError> {
    let (name, named) = (agent.name(), agent.text("/spec/workloadRef/service"));
    match (services.iter().find(|it| it.name() == named.unwrap_or(name)), named, services) {
        (Some(service), ..) | (None, None, [service]) => Ok(*service),
        (None, None, [_, _, ..]) => {
            let message = format!("several Services select the pods: {}", some_of(services.iter().map(|it| it.name())));
            error("spec.workloadRef", message, "set `service` to the one that users call")
        }
        (None, ..) => {
            let how = match WorkloadOwner::of(agent) {
                WorkloadOwner::OtherTool => "deploy the Service",
                WorkloadOwner::Source | WorkloadOwner::Agent => "add the Service to the same source",
            };
            let named = named.map(|named| format!(" {named:?}")).unwrap_or_default();
            let message = format!("no valid Service{named} selects the pods of Deployment {name:?}");
            error(
                "spec.workloadRef.service",
                message,
                &format!("{how}; an agent that receives no requests through a Service is not supported"),
            )
        }
    }
}

/// Whether an edit leaves the fields unchanged by which [`find_parts`] assigns objects to agents.
pub(super) fn has_same_links(before: &Object, after: &Object) -> bool {
    let links = ["/spec/selector", "/spec/template/metadata/labels", "/spec/scaleTargetRef"];
    links.iter().all(|field| before.at(field) == after.at(field))
}

/// `agent` with the objects that [`find_parts`] has found.
pub(super) fn complete(agent: &Object, parts: &[&Object]) -> Result<Object, WorkloadError> {
    let (service, mut completed) = (parts[1], agent.clone());
    let wanted = non_null(agent.spec(), "/workloadRef/port");
    let mut ports = service.spec()["ports"].as_array().into_iter().flatten();
    let Some(port) = ports.find(|port| wanted.is_none_or(|wanted| port["port"] == *wanted || port["name"] == *wanted))
    else {
        let message = format!("Service {:?} has no such port", service.name());
        return error("spec.workloadRef.port", message, "use the name or the number of one of its ports");
    };
    completed.set(&["spec", WORKLOAD], Workload::value(parts[0], &parts[1..], &port["port"]));
    if pod_source(&completed).template().and_then(Workload::target_port).is_none() {
        let message = format!("no container has the port {} of Service {:?}", port["targetPort"], service.name());
        return error("spec.workloadRef.port", message, "correct `targetPort` of the Service");
    }
    preset::resolve(&mut completed);
    annotate_pods(&mut completed);
    Ok(completed)
}

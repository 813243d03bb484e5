//! What an agent asks of the Omnia operator and Serin does not do: `docs/reference/omnia.md`.

use serde_json::Value;

use crate::input::world::World;
use serin_api::names;
use serin_api::workload::{Standalone, pod_source};
use serin_workload::service_group;

/// The fields of the spec that have no effect with Serin, each with what to do instead.
pub(super) fn unsupported_fields(world: &World) -> Vec<String> {
    let agent = &world.agent;
    let facades = agent.at("/spec/facades").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
    let exposed = facades.iter().enumerate().filter(|(_, facade)| facade["expose"]["enabled"] == true);
    let exposed =
        exposed.map(|(i, _)| format!("spec.facades[{i}].expose: create an HTTPRoute for Service {}", agent.name()));
    let overrides = agent.at("/spec/evals/podOverrides").filter(|overrides| !overrides.is_null());
    let worker = || {
        format!("spec.evals.podOverrides: create the Deployment {} yourself", names::eval_worker(service_group(agent)))
    };
    let missing_worker = match &world.references.missing_eval_worker {
        Some(Err(why)) => Some(format!("spec.evals: no eval worker can run, because {why}")),
        Some(Ok(_)) | None => None,
    };
    let unused = pod_source(agent).container().into_iter().flat_map(Standalone::unused_fields);
    let unused = unused.map(|field| format!("spec.{field}: a standalone container has to do this itself"));
    exposed.chain(overrides.map(|_| worker())).chain(missing_worker).chain(unused).collect()
}

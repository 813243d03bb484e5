//! Checks the objects around an adopted or a followed Deployment.
//!
//! `serin init`, `serin check` and the status pass the objects that they can read. Each of these
//! setups can work, so no decision depends on a finding.
//!
//! | File | Checks |
//! |---|---|
//! | `kinds` | which kinds to read from a cluster |
//! | `index` | which of their objects can concern an agent |
//! | `selectors` | Services, budgets, monitors and mesh policies, which select the pods |
//! | `network_policy` | whether test conversations can reach the pods |
//! | `load_balancer` | load balancers that ignore the readiness gate |
//! | `targets` | autoscalers and rollout controllers, which name the Deployment |
//! | `sharing` | volumes, and other workloads with the same image or ConfigMap |
//! | `queues` | Dapr, and pods that pull jobs |
//! | `rereads` | ConfigMaps that the app may reread |

mod index;
mod kinds;
mod load_balancer;
mod network_policy;
mod queues;
mod rereads;
mod selectors;
mod sharing;
mod targets;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use crate::names::WORKLOAD_LABEL;
use crate::version::Edit;
use crate::workload::{Isolation, Workload, pod_source, scaled_deployment};
use serin_base::object::{Kind, Object, ObjectKey, items};

pub use index::{NeighbourIndex, PodLabels};
pub use kinds::{INGRESS, ROUTE_NEIGHBOURS, SIDECAR, kinds_for_init, needs_neighbours_role, watched_neighbours};
pub use network_policy::is_network_policy;
pub use rereads::{REREAD_ADVICE, reread_config_maps};
pub use selectors::may_block_tests;

/// What was read around a Deployment.
#[derive(Clone, Debug, Default)]
pub struct Neighbours {
    pub objects: Vec<Arc<Object>>,
    /// The kinds that the cluster has, and that could not be listed.
    pub unread: BTreeSet<Kind>,
}

/// Where the test conversations of an agent come from.
#[derive(Clone, Copy)]
pub enum TestTraffic<'a> {
    /// There are none, or they do not use the pod network.
    None,
    /// From Serin's pods in this namespace.
    From(&'a str),
}

/// The result of [`Neighbours::check`].
#[derive(Clone, Debug, Default)]
pub struct NeighbourFindings {
    /// They reach git, so they have names, and no value of the pod template but its port.
    pub warnings: Vec<String>,
    /// The objects whose change can end a warning.
    pub causes: BTreeSet<ObjectKey>,
    /// The one of the `warnings` that says that users reach a candidate at weight 0.
    pub gate_bypass: Option<String>,
    /// The warning that NetworkPolicies block the tests. It is also in `warnings`.
    pub isolation: Option<String>,
    /// The `warnings` about work that the pods get without the Service.
    pub pulled_work: Vec<String>,
}

impl Neighbours {
    /// Checks an `agent` that has its Deployment in `spec.workload`.
    pub fn check(&self, agent: &Object, tests: TestTraffic<'_>) -> NeighbourFindings {
        let mut findings = NeighbourFindings::default();
        let edited = Edit::with_edited_pods(agent);
        let Some(stable) = CheckedPods::of(agent) else { return findings };
        let Some(newest) = CheckedPods::of(&edited) else { return findings };
        let others = self.objects.iter().map(AsRef::as_ref).filter(|object| is_neighbour(object, agent)).collect();
        let app = CheckedApp { agent, isolation: Isolation::of(agent), stable, newest, others, tests };

        findings.warnings.extend(sharing::claims(&app));
        for other in &app.others {
            let effect = selectors::effect(&app, other)
                .or_else(|| selectors::why_unreachable(&app, other))
                .or_else(|| targets::effect(&app, other))
                .or_else(|| sharing::effect(&app, other));
            if let Some(effect) = effect {
                findings.warnings.push(format!("{} {:?} {effect}", other.kind().kind, other.name()));
                findings.causes.insert(other.key());
            }
            if let Some(warning) = load_balancer::bypass(&app, other) {
                findings.gate_bypass.get_or_insert(warning);
                findings.causes.insert(other.key());
            }
        }
        findings.warnings.extend(findings.gate_bypass.clone());
        findings.isolation = network_policy::why_unreachable(&app);
        findings.warnings.extend(findings.isolation.clone());
        findings.pulled_work = queues::dapr(&app).into_iter().chain(queues::jobs(&app)).collect();
        findings.warnings.extend_from_slice(&findings.pulled_work);
        findings.warnings.extend(self.why_incomplete());
        findings
    }

    /// Whether a load balancer may have to register the pods of an app among these objects.
    pub fn may_register_pods(&self) -> bool {
        self.unread.iter().any(|kind| *kind == INGRESS || kind.kind == "TargetGroupBinding")
            || self.objects.iter().any(|object| load_balancer::targets_pods(object))
    }

    pub fn why_incomplete(&self) -> Option<String> {
        let kinds = Vec::from_iter(self.unread.iter().map(|kind| &*kind.kind)).join(", ");
        let advice = "check the permissions, which the controller gets from the Helm value `rbac.neighbours`";
        (!kinds.is_empty()).then(|| format!("not checked: {kinds}; cannot list them, so {advice}"))
    }
}

/// Whether an object is in the namespace of the agent, and Serin does not manage it for an agent.
fn is_neighbour(object: &Object, agent: &Object) -> bool {
    object.namespace() == agent.namespace()
        && object.label(WORKLOAD_LABEL).is_none()
        && agent.uid().is_none_or(|uid| !object.is_controlled_by(&uid))
}

/// The input of each check.
struct CheckedApp<'a> {
    agent: &'a Object,
    isolation: Isolation,
    stable: CheckedPods<'a>,
    /// The pods of the candidate. Without one, those of stable.
    newest: CheckedPods<'a>,
    others: Vec<&'a Object>,
    tests: TestTraffic<'a>,
}

impl CheckedApp<'_> {
    /// The triggers with which KEDA scales the pods.
    fn keda_triggers(&self) -> Vec<&Value> {
        let mut specs = vec![&self.agent.spec()["runtime"]["autoscaling"]["keda"]];
        specs.extend(self.newest.workload.part(&Kind::SCALED_OBJECT).map(|part| &part["spec"]));
        let of_tool = self.others.iter().filter(|other| scaled_deployment(other) == Some(self.agent.name()));
        specs.extend(of_tool.map(|autoscaler| autoscaler.spec()));
        specs.into_iter().flat_map(|spec| items(&spec["triggers"])).collect()
    }
}

/// The pods of one version.
struct CheckedPods<'a> {
    workload: Workload<'a>,
    /// With the label that Serin adds to both versions.
    template: Value,
}

impl<'a> CheckedPods<'a> {
    fn of(agent: &'a Object) -> Option<Self> {
        let workload = pod_source(agent).template()?;
        let mut template = workload.template();
        if let Some(Value::Object(labels)) = template.pointer_mut("/metadata/labels") {
            labels.insert(WORKLOAD_LABEL.to_owned(), agent.name().into());
        }
        Some(Self { workload, template })
    }

    /// The entries of a list, such as `env`, in all containers.
    fn of_containers(&self, list: &'static str) -> impl Iterator<Item = &Value> {
        items(&self.template["spec"]["containers"]).flat_map(move |container| items(&container[list]))
    }
}

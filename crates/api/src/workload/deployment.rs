//! `spec.workloadRef`: an agent whose pods are those of a Deployment in git.
//!
//! Serin copies the Deployment and the objects around it into `spec.workload` of the agent. So the
//! engine finds the versions in the spec as for any agent, also while git cannot be read.

use serde_json::{Value, json};

use super::CutOff;
use super::autoscaling::Autoscaling;
use super::pod_template::{containers, main_container, rights_on_node};
use super::{PodSource, STATEFUL_SET, WorkloadKind, WorkloadOwner};
use crate::names::WORKLOAD_LABEL;
use crate::reader::SpecReader;
use serin_base::object::{Kind, LabelSelector, Object, ObjectKey, non_null};

/// The field of the spec that Serin fills.
pub const WORKLOAD: &str = "workload";

/// The kinds of the objects that a `workloadRef` brings with it.
pub const WORKLOAD_KINDS: [Kind; 5] = [
    Kind::DEPLOYMENT,
    Kind::SERVICE,
    Kind::HORIZONTAL_POD_AUTOSCALER,
    Kind::SCALED_OBJECT,
    Kind::POD_DISRUPTION_BUDGET,
];

pub const AUTOSCALER_KINDS: [Kind; 2] = [Kind::HORIZONTAL_POD_AUTOSCALER, Kind::SCALED_OBJECT];

/// The autoscalers and the PodDisruptionBudget of an agent.
pub const SCALING_KINDS: [Kind; 3] =
    [Kind::HORIZONTAL_POD_AUTOSCALER, Kind::SCALED_OBJECT, Kind::POD_DISRUPTION_BUDGET];

/// The JSON pointer to [`WORKLOAD_LABEL`], which names the agent of an object. Watches index it.
pub const AGENT_OF_PART: &str = "/metadata/labels/serin.dev~1agent";

/// The JSON pointer to the name of the object that an autoscaler scales. Watches index it.
pub const SCALED_NAME: &str = "/spec/scaleTargetRef/name";

/// The JSON pointer to the `managed-by` label of the pods of a Deployment.
pub const MANAGER_OF_PODS: &str = "/spec/template/metadata/labels/app.kubernetes.io~1managed-by";

pub(super) struct AdoptedDeployment;

impl WorkloadKind for AdoptedDeployment {
    fn is_selected_by(&self, spec: &Value) -> bool {
        !spec["workloadRef"].is_null()
    }

    fn pods<'a>(&self, spec: &'a Value) -> PodSource<'a> {
        PodSource::Template(Workload::in_spec(spec))
    }

    fn has_pack(&self) -> bool {
        false
    }

    fn owner(&self) -> WorkloadOwner {
        WorkloadOwner::Source
    }

    fn pod_label(&self) -> &'static str {
        WORKLOAD_LABEL
    }

    fn replicas<'a>(&self, spec: &'a Value) -> Option<&'a Value> {
        non_null(Workload::in_spec(spec)?.part(&Kind::DEPLOYMENT)?, "/spec/replicas")
    }

    fn autoscaling(&self, spec: &Value) -> Option<Autoscaling> {
        let [hpa, keda] = AUTOSCALER_KINDS.map(|kind| Workload::in_spec(spec)?.part(&kind)?.get("spec"));
        hpa.map(Autoscaling::of_fields).or_else(|| keda.map(Autoscaling::of_scaled_object))
    }

    fn service_name<'a>(&self, agent: &'a Object) -> Option<&'a str> {
        let found = Workload::in_spec(agent.spec()).and_then(|workload| workload.part(&Kind::SERVICE));
        found.map_or(agent.text("/spec/workloadRef/service"), |service| service["metadata"]["name"].as_str())
    }

    /// Refuses pods with privileges on their node, whoever has written the spec.
    fn check(&self, spec: &Value, reader: &mut SpecReader) {
        if spec["workloadRef"]["kind"] == *STATEFUL_SET.kind {
            let why = "a StatefulSet cannot run two versions; set `workloadRef.follow.inPlace: true`";
            reader.error("spec.workloadRef.kind".to_owned(), why);
        }
        for (path, why) in rights_on_node(&spec[WORKLOAD]["template"]) {
            reader.error(format!("spec.{WORKLOAD}.template.{path}"), why);
        }
    }
}

/// The name of the Deployment that `autoscaler` scales.
pub fn scaled_deployment(autoscaler: &Object) -> Option<&str> {
    let target = &autoscaler.spec()["scaleTargetRef"];
    // KEDA has a default, and accepts any case.
    let kind = target["kind"].as_str().or(autoscaler.is_of(&Kind::SCALED_OBJECT).then_some("Deployment"))?;
    target["name"].as_str().filter(|_| kind.eq_ignore_ascii_case("Deployment"))
}

/// A read-only view of `spec.workload`.
#[derive(Clone, Copy, Debug)]
pub struct Workload<'a>(&'a Value);

impl<'a> Workload<'a> {
    fn in_spec(spec: &'a Value) -> Option<Self> {
        spec.get(WORKLOAD).filter(|workload| workload.is_object()).map(Self)
    }

    /// The value of `spec.workload`. `port` is the one of the Service that users call.
    pub fn value(deployment: &Object, others: &[&Object], port: &Value) -> Value {
        let mut agent = as_agent(deployment);
        let mut rest = deployment.clone();
        rest.merge(&json!({"spec": {"template": null}}));
        let objects = [&rest].into_iter().chain(others.iter().copied()).map(|it| it.clone().into_value());
        agent.set(&["spec", WORKLOAD, "objects"], Value::from_iter(objects));
        agent.set(&["spec", WORKLOAD, "port"], port.clone());
        agent.remove_nulls();
        agent.spec()[WORKLOAD].clone()
    }

    /// The image of the [`main_container`].
    pub fn image(self) -> Option<&'a str> {
        self.0["image"].as_str()
    }

    /// The template of the pods, as the Deployment in git has it.
    pub fn template(self) -> Value {
        join_image(self.0["template"].clone(), self.image())
    }

    /// The spec of the Deployment, without its template.
    pub fn deployment_spec(self) -> &'a Value {
        self.part(&Kind::DEPLOYMENT).map_or(&Value::Null, |it| &it["spec"])
    }

    /// The first of its objects of a kind. The Deployment lacks its template.
    pub fn part(self, kind: &Kind) -> Option<&'a Value> {
        self.0["objects"].as_array()?.iter().find(|object| object["kind"] == *kind.kind)
    }

    /// All its objects as git has them. A spec that is not from git cannot bring other kinds.
    pub fn objects(self, namespace: &str) -> Vec<Object> {
        let written = self.0["objects"].as_array().into_iter().flatten();
        let objects = written.filter_map(|object| Object::from_value(object.clone()).ok());
        let complete = |mut object: Object| {
            object.set(&["metadata", "namespace"], namespace);
            if object.is_of(&Kind::DEPLOYMENT) {
                object.set(&["spec", "template"], self.template());
            }
            object
        };
        objects.filter(|object| WORKLOAD_KINDS.contains(&object.kind())).map(complete).collect()
    }

    /// The port of the Service that users call.
    pub fn port(self) -> Option<u16> {
        self.0["port"].as_u64()?.try_into().ok()
    }

    /// Whether its Service selects its pods.
    pub fn is_selected(self) -> bool {
        self.selects(&self.0["template"])
    }

    /// Like [`Self::cuts_off`], but checks this `service` instead of the one in the spec.
    pub fn cuts_off_with(self, service: &Object, template: &Value) -> Option<CutOff> {
        Workload(&json!({"objects": [service.fields()], "port": self.0["port"]})).cuts_off(template)
    }

    pub(super) fn selects(self, template: &Value) -> bool {
        let selector = self.part(&Kind::SERVICE).and_then(|it| LabelSelector::of_labels(&it["spec"]["selector"]));
        selector.is_none_or(|selector| selector.selects_pods_of(template))
    }

    /// The port of the pods behind [`Self::port`].
    pub fn target_port(self) -> Option<u64> {
        self.target_of(self.service_port()?)
    }

    /// The port of the pods behind a `port` of any Service.
    pub fn target_of(self, port: &Value) -> Option<u64> {
        let target = written_target(port)?;
        target.as_str().map_or(target.as_u64(), |name| self.port_named(name))
    }

    /// The name or the number of [`Self::target_port`].
    pub(super) fn written_target_port(self) -> Option<&'a Value> {
        written_target(self.service_port()?)
    }

    fn service_port(self) -> Option<&'a Value> {
        let ports = self.part(&Kind::SERVICE)?["spec"]["ports"].as_array()?;
        ports.iter().find(|port| port["port"] == self.0["port"])
    }

    /// The number of a named port of the pods.
    pub(crate) fn port_named(self, name: &str) -> Option<u64> {
        let mut declared = containers(&self.0["template"]).filter_map(|(_, it)| it["ports"].as_array()).flatten();
        declared.find(|declared| declared["name"] == name)?["containerPort"].as_u64()
    }
}

fn written_target(port: &Value) -> Option<&Value> {
    non_null(port, "/targetPort").or(port.get("port"))
}

/// `agent` with the pods of `deployment`. The image has a field of its own, so that titles show it.
pub fn with_pods_of(agent: &Object, deployment: &Object) -> Object {
    let (mut agent, mut template) = (agent.clone(), deployment.spec()["template"].clone());
    let image = take_image(&mut template);
    agent.set(&["spec", WORKLOAD, "image"], image);
    agent.set(&["spec", WORKLOAD, "template"], template);
    agent
}

/// Removes the image of the [`main_container`] from a template.
pub(crate) fn take_image(template: &mut Value) -> Option<Value> {
    let main = main_container(template);
    template.pointer_mut(&main)?.as_object_mut()?.remove("image")
}

/// Undoes [`take_image`].
pub(crate) fn join_image(mut template: Value, image: Option<&str>) -> Value {
    let main = main_container(&template);
    if let Some(Value::Object(main)) = template.pointer_mut(&main) {
        main.extend(image.map(|image| ("image".to_owned(), image.into())));
    }
    template
}

/// An agent that has only the pods of a Deployment.
pub fn as_agent(deployment: &Object) -> Object {
    let mut agent = Object::bare(&ObjectKey::agent(&deployment.agent_key()));
    agent.set(&["spec", "workloadRef", "name"], deployment.name());
    with_pods_of(&agent, deployment)
}

/// `deployment` with the pods of `agent`.
pub fn with_template_of(deployment: &Object, agent: &Object) -> Object {
    let mut deployment = deployment.clone();
    Workload::in_spec(agent.spec()).into_iter().for_each(|it| deployment.set(&["spec", "template"], it.template()));
    deployment
}

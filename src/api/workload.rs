//! `spec.workloadRef`: an agent whose pods are those of a Deployment in git.
//!
//! Serin copies the Deployment and the objects around it into `spec.workload` of the agent. So the
//! engine finds the versions in the spec as for any agent, also while git cannot be read.

use serde_json::{Value, json};

use super::agent_runtime::{ISTIO_VOLUMES, NO_NODE_FILES, SpecReader};
use super::names::{AGENT_LABEL, WORKLOAD_LABEL};
use super::version::content::VersionContent;
use crate::ids::AgentKey;
use crate::object::{Kind, LabelSelector, Object, ObjectKey, non_null};

/// The field of the spec that Serin fills.
pub(crate) const WORKLOAD: &str = "workload";

/// The kinds of the objects that a `workloadRef` brings with it.
pub(crate) const WORKLOAD_KINDS: [Kind; 4] =
    [Kind::DEPLOYMENT, Kind::SERVICE, Kind::HORIZONTAL_POD_AUTOSCALER, Kind::POD_DISRUPTION_BUDGET];

/// The JSON pointer to [`WORKLOAD_LABEL`], which names the agent of an object. Watches index it.
pub(crate) const AGENT_OF_PART: &str = "/metadata/labels/serin.dev~1agent";

/// The JSON pointer to the name of the object that an autoscaler scales. Watches index it.
pub(crate) const SCALED_NAME: &str = "/spec/scaleTargetRef/name";

/// The lists of containers in the spec of a pod.
pub(crate) const CONTAINER_LISTS: [&str; 2] = ["containers", "initContainers"];

/// The capabilities that the baseline of the Pod Security Standards allows.
const CAPABILITIES: &str =
    "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE SETFCAP SETGID SETPCAP SETUID SYS_CHROOT";

/// Whether the pods of an agent are those of a Deployment.
pub(crate) fn has_workload_ref(agent: &Object) -> bool {
    non_null(agent.spec(), "/workloadRef").is_some()
}

/// The key of the Deployment of an agent with a `workloadRef`. Both have the same name.
pub(crate) fn deployment_of(agent: &Object) -> Option<ObjectKey> {
    has_workload_ref(agent).then(|| ObjectKey::new(Kind::DEPLOYMENT, agent.namespace(), agent.name()))
}

/// The name of the Deployment that `autoscaler` scales.
pub(crate) fn scaled_deployment(autoscaler: &Object) -> Option<&str> {
    let target = &autoscaler.spec()["scaleTargetRef"];
    target["name"].as_str().filter(|_| target["kind"] == "Deployment")
}

/// The number of pods that the spec of any agent asks for.
pub(crate) fn replicas_in(spec: &Value) -> Option<&Value> {
    match Workload::in_spec(spec) {
        Some(workload) => non_null(workload.part(&Kind::DEPLOYMENT)?, "/spec/replicas"),
        None => non_null(spec, "/runtime/replicas"),
    }
}

/// The name of the Service of any agent.
pub(crate) fn service_name(agent: &Object) -> &str {
    let service = Workload::in_spec(agent.spec()).and_then(|workload| workload.part(&Kind::SERVICE));
    service.and_then(|service| service["metadata"]["name"].as_str()).unwrap_or(agent.name())
}

/// The namespace and name of the Service of an agent. Routes refer to the agent by them.
pub(crate) fn service_key(agent: &Object) -> AgentKey {
    AgentKey::new(agent.namespace(), service_name(agent))
}

/// The label whose value on the pods of an agent is its name.
pub(crate) fn label_of_pods(agent: &Object) -> &'static str {
    if has_workload_ref(agent) { WORKLOAD_LABEL } else { AGENT_LABEL }
}

/// The name of the agent of a pod. Charts use [`AGENT_LABEL`] for the name of their release.
pub(crate) fn agent_of_pod(pod: &Object) -> Option<&str> {
    pod.label(WORKLOAD_LABEL).or_else(|| pod.label(AGENT_LABEL))
}

/// A read-only view of `spec.workload`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Workload<'a>(&'a Value);

impl<'a> Workload<'a> {
    pub(crate) fn in_spec(spec: &'a Value) -> Option<Self> {
        spec.get(WORKLOAD).filter(|workload| workload.is_object()).map(Self)
    }

    /// The value of `spec.workload`. `port` is the one of the Service that users call.
    pub(crate) fn value(deployment: &Object, others: &[&Object], port: &Value) -> Value {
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
    pub(crate) fn image(self) -> Option<&'a str> {
        self.0["image"].as_str()
    }

    /// The template of the pods, as the Deployment in git has it.
    pub(crate) fn template(self) -> Value {
        let mut template = self.0["template"].clone();
        if let Some(Value::Object(main)) = template.pointer_mut(&main_container(&self.0["template"])) {
            main.extend(self.image().map(|image| ("image".to_owned(), image.into())));
        }
        template
    }

    /// The first of its objects of a kind. The Deployment lacks its template.
    pub(crate) fn part(self, kind: &Kind) -> Option<&'a Value> {
        self.0["objects"].as_array()?.iter().find(|object| object["kind"] == *kind.kind)
    }

    /// All its objects as git has them. A spec that is not from git cannot bring other kinds.
    pub(crate) fn objects(self, namespace: &str) -> Vec<Object> {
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
    pub(crate) fn port(self) -> Option<u16> {
        self.0["port"].as_u64()?.try_into().ok()
    }

    /// Whether its Service selects its pods.
    pub(crate) fn is_selected(self) -> bool {
        let selector = self.part(&Kind::SERVICE).and_then(|it| LabelSelector::of_labels(&it["spec"]["selector"]));
        selector.is_none_or(|selector| selector.selects_pods_of(&self.0["template"]))
    }

    /// The port of the pods behind [`Self::port`].
    pub(crate) fn target_port(self) -> Option<u64> {
        let ports = self.part(&Kind::SERVICE)?["spec"]["ports"].as_array()?;
        let port = ports.iter().find(|port| port["port"] == self.0["port"])?;
        let Some(name) = port["targetPort"].as_str() else {
            return port["targetPort"].as_u64().or(port["port"].as_u64());
        };
        let mut declared = containers(&self.0["template"]).filter_map(|(_, it)| it["ports"].as_array()).flatten();
        declared.find(|declared| declared["name"] == name)?["containerPort"].as_u64()
    }
}

/// The objects that the `workloadRef` of an agent brings with it.
pub(crate) fn workload_objects(agent: &Object) -> Vec<Object> {
    Workload::in_spec(agent.spec()).map(|workload| workload.objects(agent.namespace())).unwrap_or_default()
}

/// The keys of [`workload_objects`]. While the agent is being deleted, also the keys of the
/// ConfigMaps that its pods read.
pub(crate) fn workload_keys(agent: &Object) -> Vec<ObjectKey> {
    let content = if has_workload_ref(agent) && agent.is_terminating() { VersionContent::of(agent) } else { None };
    let config_maps = content.unwrap_or_default().items.into_iter().map(|item| item.key());
    workload_objects(agent).iter().map(Object::key).chain(config_maps).collect()
}

/// `agent` with the pods of `deployment`. The image has a field of its own, so that titles show it.
pub(crate) fn with_pods_of(agent: &Object, deployment: &Object) -> Object {
    let (mut agent, mut template) = (agent.clone(), deployment.spec()["template"].clone());
    let main = main_container(&template);
    let image = template.pointer_mut(&main).and_then(|main| main.as_object_mut()?.remove("image"));
    agent.set(&["spec", WORKLOAD, "image"], image);
    agent.set(&["spec", WORKLOAD, "template"], template);
    agent
}

/// An agent that has only the pods of a Deployment.
pub(crate) fn as_agent(deployment: &Object) -> Object {
    with_pods_of(&Object::bare(&ObjectKey::agent(&deployment.agent_key())), deployment)
}

/// `deployment` with the pods of `agent`.
pub(crate) fn with_template_of(deployment: &Object, agent: &Object) -> Object {
    let mut deployment = deployment.clone();
    Workload::in_spec(agent.spec()).into_iter().for_each(|it| deployment.set(&["spec", "template"], it.template()));
    deployment
}

/// The pointer to the container whose image names a version: the default of `kubectl`, or else the
/// first one with ports.
pub(crate) fn main_container(template: &Value) -> String {
    let all = || template["spec"]["containers"].as_array().into_iter().flatten();
    let default = template["metadata"]["annotations"]["kubectl.kubernetes.io/default-container"].as_str();
    let named = default.and_then(|name| all().position(|container| container["name"] == name));
    let index = named.or_else(|| all().position(|container| !container["ports"][0].is_null()));
    format!("/spec/containers/{}", index.unwrap_or(0))
}

/// The containers of a template, each with its path.
fn containers(template: &Value) -> impl Iterator<Item = (String, &Value)> {
    CONTAINER_LISTS.into_iter().flat_map(|list| numbered(format!("spec.{list}"), &template["spec"][list]))
}

fn numbered(path: String, list: &Value) -> impl Iterator<Item = (String, &Value)> {
    list.as_array().into_iter().flatten().enumerate().map(move |(i, item)| (format!("{path}[{i}]"), item))
}

/// The ServiceAccount whose rights the pods of a template get. `None`: they name none, and get no
/// token of the default one.
pub(crate) fn account_of(template: &Value) -> Option<&str> {
    let pod = &template["spec"];
    let named = ["serviceAccountName", "serviceAccount"].into_iter().filter_map(|field| pod[field].as_str());
    let volumes = pod["volumes"].as_array().into_iter().flatten();
    let mut projected = volumes.filter_map(|volume| volume["projected"]["sources"].as_array()).flatten();
    let has_token =
        pod["automountServiceAccountToken"] != false || projected.any(|it| !it["serviceAccountToken"].is_null());
    named.into_iter().find(|name| !name.is_empty()).or(has_token.then_some("default"))
}

/// The fields of a template that give pods rights on their node, each with the reason.
pub(crate) fn rights_on_node(template: &Value) -> Vec<(String, &'static str)> {
    const SHARED: &str = "agents must not share the network, the ports or the processes of the node";
    const PRIVILEGED: &str = "agents must not have privileges on the node";
    let (pod, mut found) = (&template["spec"], Vec::new());
    let mut refuse = |is_set: bool, path: String, why| found.extend(is_set.then_some((path, why)));
    for field in ["hostNetwork", "hostPID", "hostIPC"] {
        refuse(pod[field] == true, format!("spec.{field}"), SHARED);
    }
    for (path, volume) in numbered("spec.volumes".to_owned(), &pod["volumes"]) {
        refuse(!volume["hostPath"].is_null(), format!("{path}.hostPath"), NO_NODE_FILES);
    }
    for name in ISTIO_VOLUMES {
        let is_set = !template["metadata"]["annotations"][name].is_null();
        refuse(is_set, format!("metadata.annotations[{name}]"), NO_NODE_FILES);
    }
    for (path, owner) in containers(template).chain([("spec".to_owned(), pod)]) {
        let (context, field) = (&owner["securityContext"], |name: &str| format!("{path}.securityContext.{name}"));
        refuse(context["privileged"] == true, field("privileged"), PRIVILEGED);
        refuse(context["procMount"] == "Unmasked", field("procMount"), PRIVILEGED);
        refuse(context["windowsOptions"]["hostProcess"] == true, field("windowsOptions.hostProcess"), PRIVILEGED);
        for (path, added) in numbered(field("capabilities.add"), &context["capabilities"]["add"]) {
            refuse(CAPABILITIES.split(' ').all(|allowed| added != allowed), path, PRIVILEGED);
        }
        for (path, port) in numbered(format!("{path}.ports"), &owner["ports"]) {
            refuse(port["hostPort"].as_u64().is_some_and(|port| port > 0), format!("{path}.hostPort"), SHARED);
        }
    }
    found
}

impl SpecReader {
    /// Refuses pods with rights on their node, whoever has written the spec.
    pub(super) fn check_workload(&mut self, spec: &Value) {
        for (path, why) in rights_on_node(&spec[WORKLOAD]["template"]) {
            self.error(format!("spec.{WORKLOAD}.template.{path}"), why);
        }
    }
}

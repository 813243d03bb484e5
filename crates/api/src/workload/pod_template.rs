//! Reads a pod template that a user has written.

use serde_json::Value;

use serin_base::object::Object;

/// The lists of containers in the spec of a pod.
pub(crate) const CONTAINER_LISTS: [&str; 2] = ["containers", "initContainers"];

/// The capabilities that the baseline of the Pod Security Standards allows.
const CAPABILITIES: &str =
    "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE SETFCAP SETGID SETPCAP SETUID SYS_CHROOT";

/// The sysctls below `net.ipv4` that the baseline allows.
const IPV4_SYSCTLS: &str = "ip_local_port_range ip_local_reserved_ports ip_unprivileged_port_start ping_group_range \
    tcp_fin_timeout tcp_keepalive_intvl tcp_keepalive_probes tcp_keepalive_time tcp_notsent_lowat tcp_rmem \
    tcp_slow_start_after_idle tcp_syncookies tcp_wmem";

/// The annotations with which Istio adds volumes to a pod.
pub(crate) const ISTIO_VOLUMES: [&str; 2] = ["sidecar.istio.io/userVolume", "sidecar.istio.io/userVolumeMount"];

pub(crate) const NO_NODE_FILES: &str =
    "agents must not mount files of the node; use `emptyDir` or `persistentVolumeClaim`";

/// The pointer to the container whose image names a version: the default of `kubectl`, or else the
/// first one with ports.
pub fn main_container(template: &Value) -> String {
    let all = || template["spec"]["containers"].as_array().into_iter().flatten();
    let default = template["metadata"]["annotations"]["kubectl.kubernetes.io/default-container"].as_str();
    let named = default.and_then(|name| all().position(|container| container["name"] == name));
    let index = named.or_else(|| all().position(|container| !container["ports"][0].is_null()));
    format!("/spec/containers/{}", index.unwrap_or(0))
}

/// The containers of a template, each with its path.
pub(crate) fn containers(template: &Value) -> impl Iterator<Item = (String, &Value)> {
    CONTAINER_LISTS.into_iter().flat_map(|list| numbered(format!("spec.{list}"), &template["spec"][list]))
}

pub(super) fn containers_mut(template: &mut Value) -> impl Iterator<Item = &mut Value> {
    let fields = template.get_mut("spec").and_then(Value::as_object_mut).into_iter().flatten();
    let lists = fields.filter(|(name, _)| CONTAINER_LISTS.contains(&name.as_str()));
    lists.filter_map(|(_, list)| list.as_array_mut()).flatten()
}

fn numbered(path: String, list: &Value) -> impl Iterator<Item = (String, &Value)> {
    list.as_array().into_iter().flatten().enumerate().map(move |(i, item)| (format!("{path}[{i}]"), item))
}

/// The ServiceAccount whose rights the pods of a template get. `None`: they name none, and get no
/// token of the default one.
pub fn account_of(template: &Value) -> Option<&str> {
    let pod = &template["spec"];
    let named = ["serviceAccountName", "serviceAccount"].into_iter().filter_map(|field| pod[field].as_str());
    let volumes = pod["volumes"].as_array().into_iter().flatten();
    let mut projected = volumes.filter_map(|volume| volume["projected"]["sources"].as_array()).flatten();
    let has_token =
        pod["automountServiceAccountToken"] != false || projected.any(|it| !it["serviceAccountToken"].is_null());
    named.into_iter().find(|name| !name.is_empty()).or(has_token.then_some("default"))
}

/// The fields of a template that give pods rights on their node, each with the reason.
pub fn rights_on_node(template: &Value) -> Vec<(String, &'static str)> {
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
        refuse(owner["hostCgroupNamespace"] == true, format!("{path}.hostCgroupNamespace"), PRIVILEGED);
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

/// The fields that break the other controls of the baseline Pod Security Standard.
///
/// Only manifests are checked for these. Serin 0.3.0 may have started such pods, and their rollout
/// must still be able to roll back.
pub fn below_baseline(template: &Value) -> Vec<String> {
    const SELINUX_TYPES: [&str; 4] = ["container_t", "container_init_t", "container_kvm_t", "container_engine_t"];
    const HANDLERS: [&str; 5] =
        ["livenessProbe", "readinessProbe", "startupProbe", "lifecycle.postStart", "lifecycle.preStop"];
    let (pod, mut found) = (&template["spec"], Vec::new());
    for (path, owner) in containers(template).chain([("spec".to_owned(), pod)]) {
        let mut allow = |field: &str, values: &[&str]| {
            let value = field.split('.').fold(owner, |value, name| &value[name]).as_str().unwrap_or_default();
            found.extend((!value.is_empty() && !values.contains(&value)).then(|| format!("{path}.{field}")));
        };
        allow("securityContext.seccompProfile.type", &["RuntimeDefault", "Localhost"]);
        allow("securityContext.appArmorProfile.type", &["RuntimeDefault", "Localhost"]);
        allow("securityContext.seLinuxOptions.type", &SELINUX_TYPES);
        allow("securityContext.seLinuxOptions.user", &[]);
        allow("securityContext.seLinuxOptions.role", &[]);
        for handler in HANDLERS {
            allow(&format!("{handler}.httpGet.host"), &[]);
            allow(&format!("{handler}.tcpSocket.host"), &[]);
        }
    }
    for (path, sysctl) in numbered("spec.securityContext.sysctls".to_owned(), &pod["securityContext"]["sysctls"]) {
        let name = sysctl["name"].as_str().unwrap_or_default();
        let is_safe = name == "kernel.shm_rmid_forced"
            || IPV4_SYSCTLS.split(' ').any(|it| name.strip_prefix("net.ipv4.") == Some(it));
        found.extend((!is_safe).then_some(path));
    }
    for (name, profile) in template["metadata"]["annotations"].as_object().into_iter().flatten() {
        let is_confined =
            profile.as_str().is_none_or(|it| ["", "runtime/default"].contains(&it) || it.starts_with("localhost/"));
        if name.starts_with("container.apparmor.security.beta.kubernetes.io/") && !is_confined {
            found.push(format!("metadata.annotations[{name}]"));
        }
    }
    found
}

/// The pod template of a workload of any built-in kind.
pub(crate) fn template_in(workload: &Object) -> Option<&Value> {
    workload.at("/spec/template").or_else(|| workload.at("/spec/jobTemplate/spec/template"))
}

/// The images of all its containers.
pub fn images_of(workload: &Object) -> impl Iterator<Item = &str> {
    template_in(workload).into_iter().flat_map(containers).filter_map(|(_, container)| container["image"].as_str())
}

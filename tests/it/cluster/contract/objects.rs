//! The objects of the cases.

use serde_json::{Value, json};
use serin_base::object::{Kind, Object, ObjectKey};

use super::{Fixture, PODS_ANNOTATION};

pub(super) fn key(fixture: &dyn Fixture, kind: Kind, name: &str) -> ObjectKey {
    ObjectKey::new(kind, fixture.namespace(), name)
}

pub(super) fn object(fixture: &dyn Fixture, kind: Kind, name: &str, fields: Value) -> Object {
    let mut object = Object::bare(&key(fixture, kind, name));
    let Value::Object(fields) = fields else { panic!("fields are a map") };
    for (name, value) in fields {
        object.set(&[&name], value);
    }
    object
}

pub(super) fn config(fixture: &dyn Fixture, name: &str, data: Value) -> Object {
    object(fixture, Kind::CONFIG_MAP, name, json!({"data": data}))
}

pub(super) fn agent(fixture: &dyn Fixture, name: &str) -> Object {
    let spec = json!({
        "promptPackRef": {"name": "support-pack", "version": "1.0.0"},
        "facades": [{"type": "websocket", "port": 8080}],
        "providers": [{"name": "default", "providerRef": {"name": "claude"}}],
        "runtime": {"replicas": 3},
        "rollout": {
            "candidate": {"promptPackRef": {"name": "support-pack", "version": "2.0.0"}},
            "steps": [{"setWeight": 25}, {"pause": {"duration": "5m"}}, {"setWeight": 100}],
            "rollback": {"mode": "automatic"}
        }
    });
    object(fixture, Kind::AGENT_RUNTIME, name, json!({"spec": spec}))
}

/// A Deployment with no more than it needs; pods of other versions have other templates.
pub(super) fn deployment(fixture: &dyn Fixture, name: &str, replicas: u32, version: &str) -> Object {
    let labels = json!({"app": name});
    let spec = json!({
        "replicas": replicas,
        "selector": {"matchLabels": labels},
        "template": {
            "metadata": {"labels": labels, "annotations": {"version": version, PODS_ANNOTATION: "ready"}},
            "spec": {"containers": [{"name": "facade", "image": "example.com/facade:1"}]}
        }
    });
    object(fixture, Kind::DEPLOYMENT, name, json!({"spec": spec}))
}

/// A Deployment with everything that one of an agent has.
pub(super) fn full_deployment(fixture: &dyn Fixture, name: &str) -> Object {
    let labels = json!({"app.kubernetes.io/instance": name, "omnia.altairalabs.ai/track": "stable"});
    let probe = json!({"httpGet": {"path": "/healthz", "port": 8081}, "initialDelaySeconds": 5, "periodSeconds": 10});
    let security = json!({
        "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "runAsNonRoot": true,
        "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"}
    });
    let facade = json!({
        "name": "facade", "image": "example.com/facade:latest", "imagePullPolicy": "IfNotPresent",
        "ports": [{"name": "facade", "containerPort": 8080}, {"name": "metrics", "containerPort": 8081}],
        "env": [
            {"name": "OMNIA_AGENT_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['app.kubernetes.io/instance']"}}},
            {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
            {"name": "OMNIA_VARIANT", "value": "stable"},
            {"name": "EMPTY", "value": ""},
            {"name": "URL", "valueFrom": {"secretKeyRef": {"name": "redis", "key": "url"}}}
        ],
        "readinessProbe": probe, "livenessProbe": probe, "securityContext": security,
        "lifecycle": {"preStop": {"exec": {"command": ["/bin/sh", "-c", "sleep 5"]}}},
        "volumeMounts": [{"name": "pack", "mountPath": "/etc/omnia/pack", "readOnly": true}]
    });
    let runtime = json!({
        "name": "runtime", "image": "example.com/runtime:1",
        "ports": [{"name": "grpc", "containerPort": 9000}, {"containerPort": 9001}],
        "resources": {"requests": {"cpu": "1000m", "memory": "1024Mi"}, "limits": {"cpu": 2, "memory": "2Gi"}},
        "securityContext": security,
        "volumeMounts": [
            {"name": "pack", "mountPath": "/etc/omnia/pack", "readOnly": true},
            {"name": "cache", "mountPath": "/var/run/omnia/pack-cache", "readOnly": false},
            {"name": "token", "mountPath": "/var/run/secrets/omnia/session-api", "readOnly": true}
        ]
    });
    let spec = json!({
        "replicas": 2,
        "selector": {"matchLabels": labels},
        "template": {
            "metadata": {"labels": labels, "annotations": {PODS_ANNOTATION: "ready"}},
            "spec": {
                "serviceAccountName": "default", "terminationGracePeriodSeconds": 60,
                "securityContext": {
                    "runAsNonRoot": true, "runAsUser": 65532, "runAsGroup": 65532, "fsGroup": 65532,
                    "seccompProfile": {"type": "RuntimeDefault"}
                },
                "topologySpreadConstraints": [{
                    "maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "ScheduleAnyway",
                    "labelSelector": {"matchLabels": labels}
                }],
                "nodeSelector": {"kubernetes.io/os": "linux"},
                "tolerations": [{"key": "gpu", "operator": "Exists", "effect": "NoSchedule"}],
                "containers": [facade, runtime],
                "volumes": [
                    {"name": "pack", "configMap": {"name": "support-pack"}},
                    {"name": "cache", "emptyDir": {}},
                    {"name": "token", "projected": {"sources": [
                        {"serviceAccountToken": {"audience": "session-api", "path": "token"}}
                    ]}}
                ]
            }
        }
    });
    let mut object = object(fixture, Kind::DEPLOYMENT, name, json!({"spec": spec}));
    object.set(&["metadata", "labels"], labels);
    object
}

pub(super) fn all_kinds(fixture: &dyn Fixture) -> Vec<Object> {
    let service = json!({"spec": {
        "selector": {"app.kubernetes.io/instance": "full"},
        "ports": [
            {"name": "facade", "port": 8080, "targetPort": "facade", "appProtocol": "http"},
            {"name": "mgmt", "port": 18080, "appProtocol": "http"}
        ]
    }});
    let role = json!({"rules": [
        {"apiGroups": ["omnia.altairalabs.ai"], "resources": ["agentruntimes", "providers"], "verbs": ["get"]},
        {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]}
    ]});
    let binding = json!({
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "full"},
        "subjects": [{"kind": "ServiceAccount", "name": "full", "namespace": fixture.namespace()}]
    });
    vec![
        config(fixture, "full", json!({"override.json": "{}"})),
        object(fixture, Kind::SERVICE_ACCOUNT, "full", json!({})),
        object(fixture, Kind::ROLE, "full", role),
        object(fixture, Kind::ROLE_BINDING, "full", binding),
        object(fixture, Kind::SERVICE, "full", service),
        agent(fixture, "full"),
        full_deployment(fixture, "full"),
    ]
}

pub(super) fn container(deployment: &mut Object) -> &mut Value {
    deployment
        .fields_mut()
        .get_mut("spec")
        .and_then(|spec| spec.pointer_mut("/template/spec/containers/0"))
        .expect("these Deployments have a container")
}

pub(super) fn is_complete(deployment: &Object, replicas: i64) -> bool {
    ["replicas", "updatedReplicas", "availableReplicas"]
        .iter()
        .all(|name| deployment.integer(&format!("/status/{name}")) == Some(replicas))
        && condition(deployment, "Progressing") == Some(("True", "NewReplicaSetAvailable"))
}

pub(super) fn condition<'a>(object: &'a Object, name: &str) -> Option<(&'a str, &'a str)> {
    let conditions = object.at("/status/conditions")?.as_array()?;
    let found = conditions.iter().find(|condition| condition["type"] == name)?;
    Some((found["status"].as_str()?, found["reason"].as_str()?))
}

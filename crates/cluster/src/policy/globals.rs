//! What expressions know about a request: `object`, `request` and the other names.

use std::collections::BTreeMap;

use serin_base::object::Object;

use super::Request;
use super::expression::Value;
use super::matching::operation;
use super::resource::{is_of_kubernetes, is_plural_certain, resource};

/// The names that expressions can refer to.
pub(super) const NAMES: [&str; 7] =
    ["object", "oldObject", "request", "namespaceObject", "authorizer", "params", "variables"];

/// The values of [`NAMES`], besides `params` and `variables`.
pub(super) type Globals = BTreeMap<&'static str, Value>;

pub(super) fn globals(request: &Request<'_>) -> Globals {
    let Request { object, old, namespace } = *request;
    let of_namespace = namespace.map_or_else(|| unknown_namespace(object.namespace()), |it| Value::from(it.fields()));
    BTreeMap::from([
        ("object", admitted(object, request)),
        ("oldObject", old.map_or(Value::Null, |old| admitted(old, request))),
        ("request", of_request(request)),
        ("namespaceObject", of_namespace),
        ("authorizer", Value::Unknown("who may do what")),
    ])
}

/// An object with the fields that the API server adds before it evaluates policies.
fn admitted(object: &Object, request: &Request<'_>) -> Value {
    let mut value = Value::from(object.fields());
    let mut add = |path: &[&str], name, field| value.add_missing(path, name, field);
    add(&["metadata"], "managedFields", Value::Opaque("metadata.managedFields"));
    if object.uid().is_some() {
        // It comes from the API server.
        return value;
    }
    add(&["metadata"], "uid", Value::Opaque("metadata.uid"));
    add(&["metadata"], "creationTimestamp", Value::Opaque("metadata.creationTimestamp"));
    if request.old.is_some() {
        add(&["metadata"], "resourceVersion", Value::Opaque("metadata.resourceVersion"));
    }
    if request.old.is_none() && !is_of_kubernetes(&object.kind()) {
        add(&["metadata"], "generation", Value::Int(1));
    } else if object.at("/spec").is_some() {
        add(&["metadata"], "generation", Value::Unknown("metadata.generation"));
        add(&[], "status", Value::Unknown("the status"));
    }
    value
}

fn of_request(request: &Request<'_>) -> Value {
    let (object, kind) = (request.object, request.object.kind());
    let (group, version) = (("group", Value::string(&kind.group)), ("version", Value::string(&kind.version)));
    let plural =
        if is_plural_certain(&kind) { Value::string(resource(&kind)) } else { Value::Opaque("the plural of the kind") };
    let of_kind = Value::map([group.clone(), version.clone(), ("kind", Value::string(&kind.kind))]);
    let of_resource = Value::map([group, version, ("resource", plural)]);
    Value::map([
        ("kind", of_kind.clone()),
        ("requestKind", of_kind),
        ("resource", of_resource.clone()),
        ("requestResource", of_resource),
        ("name", Value::string(object.name())),
        ("namespace", Value::string(object.namespace())),
        ("operation", Value::string(operation(request))),
        ("dryRun", Value::Bool(false)),
        ("userInfo", Value::Opaque("request.userInfo")),
        ("options", Value::Opaque("request.options")),
    ])
}

/// What is true of each Namespace that accepts new objects.
fn unknown_namespace(name: &str) -> Value {
    let metadata = Value::map([
        ("name", Value::string(name)),
        ("labels", Value::Opaque("the labels of the namespace")),
        ("annotations", Value::Unknown("the annotations of the namespace")),
        ("finalizers", Value::Unknown("the finalizers of the namespace")),
        ("generateName", Value::Unknown("the generateName of the namespace")),
        ("creationTimestamp", Value::Opaque("the age of the namespace")),
        ("resourceVersion", Value::Opaque("the resourceVersion of the namespace")),
        ("uid", Value::Opaque("the uid of the namespace")),
    ]);
    Value::map([
        ("metadata", metadata),
        ("spec", Value::map([("finalizers", Value::Opaque("the finalizers of the namespace"))])),
        ("status", Value::map([("phase", Value::string("Active"))])),
    ])
}

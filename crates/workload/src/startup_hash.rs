//! A digest of the fields that Omnia's facade and runtime read from the API server, once, when they
//! start. It is an annotation of the pod template, so that a change replaces the pods.
//!
//! New versions of Serin must compute the same digest. A test checks this.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::Inputs;
use super::json::list;
use serin_api::names::{MOCK_CONFIG_ANNOTATION, MOCK_PROVIDER_ANNOTATION, WORKSPACE_LABEL};
use serin_base::object::short_hash;

/// The fields of the spec that the images read, besides `facades` and the references.
const SPEC_FIELDS: [&str; 11] = [
    "context",
    "duplex",
    "evals",
    "externalAuth",
    "inputSchema",
    "media",
    "memory",
    "mode",
    "outputFormat",
    "outputSchema",
    "serviceGroup",
];

/// The digest in hexadecimal.
pub(super) fn startup_hash(inputs: &Inputs<'_>) -> String {
    let (agent, spec) = (inputs.agent, inputs.spec());
    let fields: BTreeMap<&str, &Value> =
        SPEC_FIELDS.into_iter().map(|field| (field, &spec[field])).filter(|(_, value)| !value.is_null()).collect();
    let facades: Vec<BTreeMap<&String, &Value>> = list(spec, "/facades").iter().map(facade_fields).collect();
    let providers = inputs.providers.iter().map(|provider| {
        let spec = provider.object.and_then(|object| object.at("/spec"));
        (provider.name, (spec, provider.credential.map(|digest| digest.as_str())))
    });
    let metadata = json!([
        agent.annotation(MOCK_PROVIDER_ANNOTATION),
        agent.annotation(MOCK_CONFIG_ANNOTATION),
        agent.label(WORKSPACE_LABEL),
    ]);
    let all = (fields, facades, providers.collect::<BTreeMap<_, _>>(), metadata);
    short_hash(&serde_json::to_vec(&all).expect("maps with string keys"))
}

/// The fields of a facade, without `expose`, which only concerns routes to the Service.
fn facade_fields(facade: &Value) -> BTreeMap<&String, &Value> {
    facade.as_object().into_iter().flatten().filter(|(field, _)| *field != "expose").collect()
}

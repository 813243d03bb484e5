//! The fields of an AgentRuntime that only git may set: they decide what runs and how to test it.
//!
//! Server-side apply does not protect them. It leaves the fields of other managers alone, and any
//! client can write under the name of Serin's field manager. So Serin compares their values.

use std::sync::LazyLock;

use serde_json::{Map, Value};

use crate::apply::added_fields::added_fields;
use serin_api::DEFAULT_ROLE;
use serin_api::names::{CANARY, CONTENT_ANNOTATION, EDIT_ANNOTATION, MOCK_PROVIDER_ANNOTATION, PODS_ANNOTATION};
use serin_base::object::{Kind, Object};

const PROVIDERS: &[&str] = &["spec", "providers"];
const STEPS: &[&str] = &["spec", "rollout", "steps"];
const FACADES: &[&str] = &["spec", "facades"];

/// The annotations that say which versions run.
const VERSIONS: [&[&str]; 3] = [
    &["metadata", "annotations", EDIT_ANNOTATION],
    &["metadata", "annotations", PODS_ANNOTATION],
    &["metadata", "annotations", CONTENT_ANNOTATION],
];

/// Only git may set the fields below these paths, and below those of [`ADDED`].
const PROTECTED: &[&[&str]] = &[
    &["metadata", "annotations", MOCK_PROVIDER_ANNOTATION],
    VERSIONS[0],
    VERSIONS[1],
    VERSIONS[2],
    &["spec", "promptPackRef"],
    PROVIDERS,
    &["spec", "toolRegistryRef"],
    &["spec", "rollout", "candidate"],
    &["spec", "rollout", "trafficRouting"],
    &["spec", "rollout", "stickySession"],
    &["spec", "rollout", "trigger"],
    &["spec", "podOverrides"],
    &["spec", "extraPodAnnotations"],
    &["spec", "framework", "image"],
    &["spec", "framework", "version"],
    &["spec", "runtime", "extraEnv"],
    &["spec", "runtime", "volumes"],
    &["spec", "runtime", "volumeMounts"],
];

/// The lists whose items must not have more fields than in git. For example, a `duration` would end
/// a pause that waits for a person. [`is_default`] knows all defaults in these lists.
const EXACT_LISTS: [&[&str]; 3] = [STEPS, PROVIDERS, &["spec", "rollout", "candidate", "providerRefs"]];

/// The fields that Omnia's CRD lacks, unless they are inside a protected field. Lists among them
/// are compared like [`EXACT_LISTS`].
static ADDED: LazyLock<Vec<Vec<&str>>> = LazyLock::new(|| {
    let mut added: Vec<Vec<&str>> = Vec::new();
    for path in added_fields(&Kind::AGENT_RUNTIME).map(|path| path.split('.').collect::<Vec<_>>()) {
        if !PROTECTED.iter().copied().chain(added.iter().map(Vec::as_slice)).any(|outer| path.starts_with(outer)) {
            added.push(path);
        }
    }
    added
});

/// Whether the spec of an agent has other values than its manifest.
pub(super) fn has_changed_values(live: &Object, manifest: &Object) -> bool {
    let both = |path: &[&str]| Some((field(live, path).unwrap_or(&Value::Null), field(manifest, path)?));
    let added_lists = ADDED.iter().filter_map(|path| both(path)).filter(|(_, desired)| desired.is_array());
    manifest.is_of(&Kind::AGENT_RUNTIME)
        && (both(&["spec"]).is_some_and(|(live, desired)| !contains(live, desired))
            || VERSIONS.into_iter().filter_map(both).any(|(live, desired)| live != desired)
            || EXACT_LISTS
                .into_iter()
                .filter_map(both)
                .chain(added_lists)
                .any(|(live, desired)| !contains(desired, live))
            || both(FACADES).is_some_and(|(live, desired)| has_added_container_fields(live, desired)))
}

/// Whether a facade has an image, a handler or environment variables that it does not have in git.
fn has_added_container_fields(live: &Value, desired: &Value) -> bool {
    live.as_array().into_iter().flatten().enumerate().any(|(i, facade)| {
        ["image", "handler", "extraEnv"]
            .iter()
            .any(|name| !is_default(name, &facade[name]) && desired[i][name].is_null())
    })
}

/// The merge patch that removes the protected fields that the manifest does not have. `None` if the
/// live object has none.
pub fn remove_additions(live: &Object, manifest: &Object) -> Option<Value> {
    let mut patch = Value::Null;
    for path in PROTECTED.iter().copied().chain(ADDED.iter().map(Vec::as_slice)) {
        let Some(live) = field(live, path) else { continue };
        let removal = match field(manifest, path) {
            // An apply replaces the other lists, but merges this one by name.
            Some(desired) if path == PROVIDERS => (!contains(desired, live)).then(|| desired.clone()),
            desired => removal(live, desired),
        };
        if let Some(removal) = removal {
            *path.iter().fold(&mut patch, |value, name| &mut value[*name]) = removal;
        }
    }
    (!patch.is_null()).then_some(patch)
}

/// The merge patch that removes from `live` the fields that `desired` does not have.
fn removal(live: &Value, desired: Option<&Value>) -> Option<Value> {
    let Some(desired) = desired.filter(|desired| !desired.is_null()) else { return Some(Value::Null) };
    let fields = live.as_object()?.iter().filter(|(name, value)| !is_default(name, value));
    let removals: Map<String, Value> =
        fields.filter_map(|(name, value)| Some((name.clone(), removal(value, desired.get(name))?))).collect();
    (!removals.is_empty()).then_some(Value::Object(removals))
}

/// Whether `whole` has all fields of `part` with the same values. Lists must have the same length.
fn contains(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (Value::Object(_), Value::Object(part)) => part.iter().all(|(name, value)| match &whole[name] {
            Value::Null => is_default(name, value),
            found => contains(found, value),
        }),
        (Value::Array(whole), Value::Array(part)) => {
            whole.len() == part.len() && whole.iter().zip(part).all(|(whole, part)| contains(whole, part))
        }
        // YAML may say 25.0, which the API server stores as 25.
        (Value::Number(whole), Value::Number(part)) => whole.as_f64() == part.as_f64(),
        _ => whole == part,
    }
}

/// Whether a field has the value that it gets if the manifest does not set it.
fn is_default(name: &str, value: &Value) -> bool {
    let defaults =
        [("role", DEFAULT_ROLE), ("handler", "runtime"), ("stableSubset", "stable"), ("candidateSubset", CANARY)];
    value.is_null()
        || value.as_array().is_some_and(Vec::is_empty)
        || value.as_str().is_some_and(|value| defaults.contains(&(name, value)))
}

fn field<'a>(object: &'a Object, path: &[&str]) -> Option<&'a Value> {
    let (first, rest) = path.split_first()?;
    rest.iter().try_fold(object.fields().get(*first)?, |value, name| value.get(name)).filter(|value| !value.is_null())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn agent(spec: Value) -> Object {
        Object::from_value(json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1",
            "kind": "AgentRuntime",
            "metadata": {"name": "a", "namespace": "n"},
            "spec": spec,
        }))
        .expect("an object")
    }

    #[test]
    fn a_candidate_that_git_does_not_have_is_removed() {
        let manifest = agent(json!({"promptPackRef": {"name": "p"}, "rollout": {"steps": []}}));
        let live = agent(json!({
            "promptPackRef": {"name": "p"},
            "rollout": {"steps": [], "candidate": {"promptPackRef": {"name": "q"}}},
        }));
        assert_eq!(remove_additions(&live, &manifest), Some(json!({"spec": {"rollout": {"candidate": null}}})));
    }

    #[test]
    fn only_additions_to_the_versions_are_removed() {
        let manifest = agent(json!({
            "promptPackRef": {"name": "p"},
            "rollout": {"candidate": {"promptPackRef": {"name": "p", "version": "2"}, "toolRegistryRef": null}},
        }));
        let live = agent(json!({
            "promptPackRef": {"name": "p", "version": "1"},
            "toolRegistryRef": {"name": "t"},
            "runtime": {"replicas": 3},
            "rollout": {
                "candidate": {"promptPackRef": {"name": "p", "version": "2"}, "toolRegistryRef": {"name": "u"}},
                "rollback": {"mode": "manual"},
            },
        }));
        let patch = json!({"spec": {
            "promptPackRef": {"version": null},
            "toolRegistryRef": null,
            "rollout": {"candidate": {"toolRegistryRef": null}},
        }});
        assert_eq!(remove_additions(&live, &manifest), Some(patch));
    }

    #[test]
    fn a_provider_that_git_does_not_have_is_removed() {
        let provider = |name: &str| json!({"name": name, "providerRef": {"name": name}});
        let agent = |providers: Value| agent(json!({"promptPackRef": {"name": "p"}, "providers": providers}));
        let (live, manifest) = (agent(json!([provider("a"), provider("b")])), agent(json!([provider("a")])));
        assert_eq!(remove_additions(&live, &manifest), Some(json!({"spec": {"providers": [provider("a")]}})));
    }

    #[test]
    fn other_values_and_added_fields_are_changes_but_defaults_are_not() {
        let manifest = agent(json!({
            "facades": [{"type": "websocket"}],
            "framework": {"image": "good"},
            "providers": [{"name": "a", "providerRef": {"name": "a"}}],
            "rollout": {"steps": [{"setWeight": 25.0}, {"pause": {}}], "trafficRouting": {"mesh": {}}},
        }));
        let stored = json!({
            "facades": [{"type": "websocket", "port": 8080, "handler": "runtime"}],
            "framework": {"image": "good", "type": "promptkit"},
            "providers": [{"name": "a", "providerRef": {"name": "a"}, "role": "llm"}],
            "rollout": {
                "steps": [{"setWeight": 25}, {"pause": {}}],
                "trafficRouting": {"mesh": {"stableSubset": "stable", "candidateSubset": "canary"}},
            },
        });
        let with = |parent: &str, name: &str, value: Value| {
            let mut spec = stored.clone();
            spec.pointer_mut(parent).unwrap()[name] = value;
            agent(spec)
        };
        assert!(!has_changed_values(&agent(stored.clone()), &manifest));
        assert_eq!(remove_additions(&agent(stored.clone()), &manifest), None);
        for live in [
            with("/rollout", "steps", json!([{"setWeight": 25}])),
            with("/rollout/steps/0", "setWeight", json!(100)),
            with("/rollout/steps/1/pause", "duration", json!("1s")),
            with("/framework", "image", json!("bad")),
            with("/facades/0", "image", json!("bad")),
            with("/facades/0", "handler", json!("echo")),
            with("/providers/0", "role", json!("tts")),
        ] {
            assert!(has_changed_values(&live, &manifest), "{live:?}");
        }
        let mut mocked = agent(stored.clone());
        mocked.set(&["metadata", "annotations", MOCK_PROVIDER_ANNOTATION], "true");
        for mut live in [
            mocked,
            with("/providers/0/providerRef", "namespace", json!("other")),
            with("/rollout", "trigger", json!({"promptPackChannel": "prerelease"})),
            with("/rollout/trafficRouting/mesh", "hosts", json!(["unused"])),
        ] {
            live.merge(&remove_additions(&live, &manifest).unwrap());
            assert_eq!(remove_additions(&live, &manifest), None);
        }
    }

    #[test]
    fn the_fields_that_omnia_lacks_are_protected() {
        for path in added_fields(&Kind::AGENT_RUNTIME) {
            let mut live = agent(json!({}));
            live.set(&path.split('.').collect::<Vec<_>>(), true);
            assert!(remove_additions(&live, &agent(json!({}))).is_some(), "{path}");
        }
        let with = |analysis: Value| agent(json!({"rollout": {"backgroundAnalysis": [analysis]}}));
        let live = with(json!({"templateName": "a", "args": [{"name": "limit"}]}));
        assert!(has_changed_values(&live, &with(json!({"templateName": "a"}))));
    }

    #[test]
    fn defaults_in_items_of_lists_are_not_additions() {
        let providers = |role: Option<&str>| {
            let mut item = json!({"name": "main", "providerRef": {"name": "x"}});
            if let Some(role) = role {
                item["role"] = role.into();
            }
            agent(json!({"promptPackRef": {"name": "p"}, "providers": [item]}))
        };
        assert_eq!(remove_additions(&providers(Some("llm")), &providers(None)), None);
    }
}

//! The fields that Serin's CRDs have and those of Omnia lack.
//!
//! If the API server refuses or drops such a field, Serin applies the manifest without it, and
//! takes its value from git whenever it reads the object. An annotation names the omitted fields,
//! so that Serin never mistakes the live object for the whole. Each change is first sent with all
//! fields, because the CRD may have been replaced.
//!
//! To add a field, write it into the CRD of AgentRuntimes or RolloutAnalyses, and end the line of
//! its name with `# not in Omnia`. Only git may then set it (`protected_fields`). The field must be
//! optional and have no `default`. In an AgentRuntime, it must not be inside a list:
//! [`with_omitted_fields`] cannot restore it there.

use std::sync::{Arc, LazyLock};

use serde_json::Value;

use crate::apply::add_hash;
use serin_api::crds;
use serin_api::names::{APPLIED_ANNOTATION, OMITTED_FIELDS_ANNOTATION};
use serin_base::object::{Apply, Expect, Kind, Object, short_hash};

/// Marks a field in a CRD. It is a comment, because the API server refuses unknown keywords.
const MARK: &str = "# not in Omnia";

const STANDALONE: &str = "spec.framework.standalone";

/// An earlier CRD of Serin accepts [`STANDALONE`], but refuses the agent with this message.
const STANDALONE_REFUSAL: &str = "facade type 'custom' requires spec.facades[].image";

/// An optional field that Omnia's CRD lacks.
struct AddedField {
    kind: Kind,
    /// Such as `spec.framework.standalone`. A list in it stands for each of its items.
    path: String,
}

/// Each field comes before the fields inside it.
static ADDED_FIELDS: LazyLock<Vec<AddedField>> = LazyLock::new(|| {
    let [_, (_, agents), _, (_, templates)] = crds::all();
    let of = |kind: Kind, crd| marked_paths(crd).into_iter().map(move |path| AddedField { kind: kind.clone(), path });
    of(Kind::AGENT_RUNTIME, agents).chain(of(Kind::ROLLOUT_ANALYSIS, templates)).collect()
});

/// The paths of the fields with [`MARK`]. YAML parsers drop comments, so this follows indentation.
fn marked_paths(crd: &str) -> Vec<String> {
    let (mut parents, mut paths) = (Vec::<(usize, &str)>::new(), Vec::new());
    for line in crd.lines().filter(|line| !line.trim_start().starts_with('#')) {
        let Some((key, _)) = line.trim_start().split_once(':') else { continue };
        let indent = line.len() - line.trim_start().len();
        parents.retain(|(other, _)| *other < indent);
        parents.push((indent, key));
        if line.ends_with(MARK) {
            let names = parents.windows(2).filter(|pair| pair[0].1 == "properties").map(|pair| pair[1].1);
            paths.push(names.collect::<Vec<_>>().join("."));
        }
    }
    paths
}

impl AddedField {
    /// Sets what Omnia's CRD requires of an object without the field.
    fn complete(&self, object: &mut Object) {
        match self.path.as_str() {
            STANDALONE => complete_facade(object),
            "spec.metrics.verdict" => complete_counts(object),
            _ => {}
        }
    }

    /// Whether the API server has refused it with the message `why`.
    fn is_refused(&self, why: &str) -> bool {
        // The message has the items of lists: `.spec.metrics[0].dryRun`.
        let without_items: String = why.split(['[', ']']).step_by(2).collect();
        // `workloadRef` and `workload` are never omitted: such an agent has no pack and no facade,
        // so it would be invalid without them.
        !self.path.starts_with("spec.workload")
            && without_items.contains(&format!(".{}: field not declared in schema", self.path))
            || self.path == STANDALONE && why.contains(STANDALONE_REFUSAL)
    }

    fn is_in(&self, object: &Object) -> bool {
        self.path.strip_prefix("spec.").is_some_and(|path| has(object.spec(), path))
    }

    /// Removes the field from an object, and returns its value, or the values of all list items.
    fn take(&self, object: &mut Object) -> Option<Value> {
        take(object.fields_mut().get_mut("spec")?, self.path.strip_prefix("spec.")?)
    }
}

fn has(parent: &Value, path: &str) -> bool {
    match (parent, path.split_once('.')) {
        (Value::Array(items), _) => items.iter().any(|item| has(item, path)),
        (_, Some((name, rest))) => has(&parent[name], rest),
        (_, None) => parent.get(path).is_some(),
    }
}

fn take(parent: &mut Value, path: &str) -> Option<Value> {
    match (parent, path.split_once('.')) {
        (Value::Array(items), _) => {
            let values: Vec<Option<Value>> = items.iter_mut().map(|item| take(item, path)).collect();
            values.iter().any(Option::is_some).then(|| values.into())
        }
        (parent, Some((name, rest))) => take(parent.get_mut(name)?, rest),
        (parent, None) => parent.as_object_mut()?.remove(path),
    }
}

/// Omnia's CRD requires `count`.
fn complete_counts(template: &mut Object) {
    let metrics = template.fields_mut().get_mut("spec").and_then(|spec| spec.get_mut("metrics")?.as_array_mut());
    for metric in metrics.into_iter().flatten().filter_map(Value::as_object_mut) {
        metric.entry("count").or_insert(1.into());
    }
}

/// Omnia's CRD requires an image for a facade of the type `custom`.
fn complete_facade(agent: &mut Object) {
    let image = agent.at("/spec/framework/image").cloned().unwrap_or_default();
    let facade = agent.fields_mut().get_mut("spec").and_then(|spec| spec.pointer_mut("/facades/0"));
    if let Some(Value::Object(facade)) = facade {
        facade.entry("image").or_insert(image);
        facade.insert("managementPlane".into(), false.into());
    }
}

/// Whether Serin can take this field from git if the installed CRD lacks it.
pub fn is_added_field(kind: &Kind, path: &str) -> bool {
    added_fields(kind).any(|added| added == path)
}

/// The paths of the fields of a kind that Omnia's CRD lacks.
pub(super) fn added_fields(kind: &Kind) -> impl Iterator<Item = &'static str> {
    ADDED_FIELDS.iter().filter(move |field| field.kind == *kind).map(|field| field.path.as_str())
}

/// The fields of its manifest that a live object does not have.
pub fn omitted_fields(live: &Object) -> impl Iterator<Item = &str> {
    let entries = live.annotation(OMITTED_FIELDS_ANNOTATION).into_iter().flat_map(|value| value.split(','));
    entries.filter_map(|entry| entry.split('=').next()).filter(|path| is_added_field(&live.kind(), path))
}

/// The same write without the fields that the API server has refused with the message `why`.
/// `None`: the refusal has another reason.
pub fn without_refused_fields(apply: &Apply, why: &str) -> Option<Apply> {
    let object = omit(&apply.object, |field| field.is_refused(why))?;
    Some(Apply { object, ..apply.clone() })
}

/// The same write without the fields that the API server has silently left out of `stored`, as it
/// does with the CRD of an earlier Serin. `None`: it has stored them all.
pub fn without_dropped_fields(apply: &Apply, stored: &Object) -> Option<Apply> {
    let object = omit(&apply.object, |field| field.is_in(&apply.object) && !field.is_in(stored))?;
    // A dry run has not created the object.
    let expect = if stored.resource_version().is_some() { Expect::of(Some(stored)) } else { apply.expect.clone() };
    Some(Apply { object, expect, ..apply.clone() })
}

/// `desired` without the fields that `live` was applied without. `None`: there are none.
pub(super) fn without_omitted_fields(desired: &Object, live: &Object) -> Option<Object> {
    omit(desired, |field| omitted_fields(live).any(|path| path == field.path))
}

/// A live agent with the omitted fields of `manifest`, from which it was applied. A RolloutAnalysis
/// gets its whole spec from git (`trust`).
pub fn with_omitted_fields(live: Arc<Object>, manifest: &Object) -> Arc<Object> {
    if live.annotation(OMITTED_FIELDS_ANNOTATION).is_none() {
        return live;
    }
    let mut whole = Object::clone(&live);
    whole.remove_annotation(OMITTED_FIELDS_ANNOTATION);
    for path in omitted_fields(&live) {
        if let Some(value) = manifest.at(&pointer(path)) {
            whole.set(&path.split('.').collect::<Vec<_>>(), value.clone());
        }
    }
    Arc::new(whole)
}

/// An object that is about to be applied, without the selected fields. `None`: it has none of them.
fn omit(object: &Object, is_omitted: impl Fn(&AddedField) -> bool) -> Option<Object> {
    let mut fields = ADDED_FIELDS.iter().filter(|field| object.is_of(&field.kind) && is_omitted(field)).peekable();
    fields.peek()?;
    let mut rest = object.clone();
    let found: Vec<(&AddedField, Value)> = fields.filter_map(|field| Some((field, field.take(&mut rest)?))).collect();
    if found.is_empty() {
        return None;
    }
    let before = object.annotation(OMITTED_FIELDS_ANNOTATION).into_iter().flat_map(|value| value.split(','));
    let mut entries: Vec<String> = before.map(str::to_owned).collect();
    for (field, value) in found {
        // The hash makes the object change whenever the omitted value changes.
        entries.push(format!("{}={}", field.path, short_hash(value.to_string().as_bytes())));
        field.complete(&mut rest);
    }
    entries.sort();
    rest.remove_nulls();
    rest.remove_annotation(APPLIED_ANNOTATION);
    rest.set(&["metadata", "annotations", OMITTED_FIELDS_ANNOTATION], entries.join(","));
    add_hash(&mut rest);
    Some(rest)
}

fn pointer(path: &str) -> String {
    format!("/{}", path.replace('.', "/"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use serin_base::object::{FieldManager, ObjectKey, Part};

    #[test]
    fn the_fields_of_earlier_releases_are_marked() {
        let of_agents = "framework.standalone rollout.backgroundAnalysis rollout.after rollout.stickySession.pinVersion \
            rollout.trafficRouting.gateway rollout.trafficRouting.gateway.backendFilters \
            rollout.trafficRouting.gateway.httpRoute.copyNamedRules rollout.trafficRouting.gateway.timeout \
            rollout.trafficRouting.previewHeader";
        let of_templates = "metrics.initialDelay metrics.dryRun metrics.verdict metrics.provider.conversation \
            metrics.provider.prometheus.totalQuery";
        for (kind, paths) in [(Kind::AGENT_RUNTIME, of_agents), (Kind::ROLLOUT_ANALYSIS, of_templates)] {
            for path in paths.split(' ') {
                assert!(is_added_field(&kind, &format!("spec.{path}")), "{path}");
            }
        }
    }

    #[test]
    fn each_mark_is_on_a_field_that_can_be_omitted_and_restored() {
        let files = || crds::all().into_iter().chain(crds::optional()).map(|(_, crd)| crd);
        assert_eq!(files().map(|crd| crd.matches(MARK).count()).sum::<usize>(), ADDED_FIELDS.len());
        let schemas: Vec<(Kind, Value)> = files().flat_map(|crd| crds::schemas(crd).unwrap()).collect();
        for AddedField { kind, path } in ADDED_FIELDS.iter() {
            let mut schema = &schemas.iter().find(|(other, _)| other == kind).unwrap().1;
            let mut is_required = false;
            for name in path.split('.') {
                if *kind == Kind::ROLLOUT_ANALYSIS {
                    schema = schema.get("items").unwrap_or(schema);
                }
                is_required = schema["required"].as_array().is_some_and(|names| names.contains(&name.into()));
                schema = &schema["properties"][name];
            }
            assert!(schema.is_object() && schema["default"].is_null() && !is_required, "{path}");
        }
    }

    #[test]
    fn a_refused_field_is_omitted_once_and_comes_back_from_the_manifest() {
        let mut manifest = Object::bare(&ObjectKey::new(Kind::AGENT_RUNTIME, "shop", "bot"));
        let framework = json!({"type": "custom", "image": "bot:1", "standalone": {"healthPath": "/up"}});
        manifest.set(&["spec"], json!({"facades": [{"type": "custom"}], "framework": framework}));
        let apply =
            Apply { object: manifest.clone(), manager: FieldManager::Sync, expect: Expect::Absent, part: Part::Main };
        assert_eq!(without_refused_fields(&apply, ".spec.other: field not declared in schema"), None);
        for why in [".spec.framework.standalone: field not declared in schema", STANDALONE_REFUSAL] {
            let second = without_refused_fields(&apply, why).unwrap();
            assert_eq!(without_refused_fields(&second, why), None);
            assert_eq!(second.object.at("/spec/framework/standalone"), None);
            assert_eq!(second.object.text("/spec/facades/0/image"), Some("bot:1"));
            assert_eq!(with_omitted_fields(Arc::new(second.object), &manifest).at("/spec/framework"), Some(&framework));
        }
    }
}

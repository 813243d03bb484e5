//! The diff of one object, without fields that the API server sets and without values of Secrets.

use std::time::Duration;

use serde_json::{Map, Value};
use similar::TextDiff;

use serin_api::names::APPLIED_ANNOTATION;
use serin_api::version::Edit;
use serin_base::object::{Object, SERVER_METADATA};

/// Replaces a secret value.
const MASK: &str = "***";

/// Replace a secret value that has changed.
const CHANGED_MASKS: [&str; 2] = ["*** (before)", "*** (after)"];

/// `kubectl apply` stores the whole object in this annotation, with its secret values.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// How long to search for the shortest diff. After that, a longer one is shown.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

/// The YAML of an object before and after a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ObjectDiff {
    before: Option<String>,
    after: Option<String>,
}

impl ObjectDiff {
    /// `before` is `None` for a new object, `after` for a deleted one.
    pub(super) fn new(before: Option<&Object>, after: Option<&Object>) -> Self {
        let mut sides = [before.map(without_server_fields), after.map(without_server_fields)];
        let is_secret = before.or(after).is_some_and(|object| object.key().kind.is_secret());
        if is_secret {
            mask_fields(&mut sides, &["data"]);
            mask_fields(&mut sides, &["stringData"]);
        }
        mask_field(&mut sides, &["metadata", "annotations"], LAST_APPLIED);
        let [before, after] = sides.map(|side| side.map(|fields| yaml(&Value::Object(fields))));
        Self { before, after }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.before == self.after
    }

    /// The unified diff, without a header.
    pub(super) fn diff(&self) -> String {
        let text = |side: &Option<String>| side.clone().unwrap_or_default();
        let (before, after) = (text(&self.before), text(&self.after));
        let diff = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_lines(&before, &after);
        diff.unified_diff().missing_newline_hint(false).to_string()
    }
}

fn without_server_fields(object: &Object) -> Map<String, Value> {
    // An edit of the pods is easier to read in the spec than in its annotation.
    let mut fields = std::mem::take(Edit::with_edited_pods(object).fields_mut());
    fields.remove("status");
    if let Some(Value::Object(metadata)) = fields.get_mut("metadata") {
        metadata.retain(|name, _| !SERVER_METADATA.contains(&name.as_str()));
        // This hash changes with every other change, so it adds nothing to the diff.
        if let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) {
            annotations.remove(APPLIED_ANNOTATION);
        }
        metadata.retain(|_, value| value.as_object().is_none_or(|map| !map.is_empty()));
    }
    fields
}

fn at<'a>(fields: &'a mut Map<String, Value>, path: &[&str]) -> Option<&'a mut Map<String, Value>> {
    path.iter().try_fold(fields, |fields, name| fields.get_mut(*name)?.as_object_mut())
}

fn mask_fields(sides: &mut [Option<Map<String, Value>>; 2], path: &[&str]) {
    let mut names: Vec<String> = Vec::new();
    for fields in sides.iter_mut().flatten() {
        match at(fields, path) {
            Some(map) => names.extend(map.keys().cloned()),
            // An invalid manifest may have a string here.
            None => {
                if let ([name], true) = (path, fields.contains_key(path[0])) {
                    fields.insert((*name).to_owned(), MASK.into());
                }
            }
        }
    }
    names.iter().for_each(|name| mask_field(sides, path, name));
}

fn mask_field(sides: &mut [Option<Map<String, Value>>; 2], path: &[&str], name: &str) {
    let values: Vec<Option<Value>> =
        sides.iter_mut().map(|side| at(side.as_mut()?, path)?.get(name).cloned()).collect();
    let differ = matches!(&values[..], [Some(before), Some(after)] if before != after);
    for (side, changed) in sides.iter_mut().zip(CHANGED_MASKS) {
        if let Some(value) = side.as_mut().and_then(|side| at(side, path)).and_then(|map| map.get_mut(name)) {
            *value = if differ { changed } else { MASK }.into();
        }
    }
}

fn yaml(value: &Value) -> String {
    serde_saphyr::to_string(value).unwrap_or_else(|_| value.to_string())
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;
    use serde_json::json;

    use super::*;

    fn object(value: Value) -> Object {
        Object::from_value(value).unwrap()
    }

    #[test]
    fn fields_of_the_server_are_not_shown() {
        let before = object(json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {
                "name": "a", "namespace": "n", "uid": "u", "resourceVersion": "7", "generation": 1,
                "creationTimestamp": "2026-01-01T00:00:00Z", "managedFields": [{"manager": "m"}],
            },
            "data": {"x": "1", "text": "one\ntwo\n"},
            "status": {"seen": true},
        }));
        let mut after = before.clone();
        after.set(&["metadata", "resourceVersion"], "8");
        after.set(&["status"], json!({"seen": false}));
        assert!(ObjectDiff::new(Some(&before), Some(&after)).is_empty());
        after.set(&["data", "text"], "one\n2\n");
        assert_snapshot!(ObjectDiff::new(Some(&before), Some(&after)).diff(), @r#"
        @@ -2,7 +2,7 @@
         data:
           text: |
             one
        -    two
        +    2
           x: "1"
         kind: ConfigMap
         metadata:
        "#);
    }

    #[test]
    fn secret_values_are_masked_and_changes_are_still_visible() {
        let secret = |data: Value, annotation: &str| {
            object(json!({
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": {"name": "a", "annotations": {LAST_APPLIED: annotation}},
                "data": data,
                "stringData": {"plain": "hush5"},
            }))
        };
        let before = secret(json!({"a": "hush1", "b": "hush2", "c": "hush3"}), "hush6");
        let after = secret(json!({"a": "hush1", "b": "hush4", "d": "hush3"}), "hush7");
        let diff = ObjectDiff::new(Some(&before), Some(&after));
        assert!(!diff.is_empty());
        assert_snapshot!(diff.diff(), @r#"
        @@ -1,12 +1,12 @@
         apiVersion: v1
         data:
           a: "***"
        -  b: "*** (before)"
        -  c: "***"
        +  b: "*** (after)"
        +  d: "***"
         kind: Secret
         metadata:
           annotations:
        -    kubectl.kubernetes.io/last-applied-configuration: "*** (before)"
        +    kubectl.kubernetes.io/last-applied-configuration: "*** (after)"
           name: a
         stringData:
           plain: "***"
        "#);
        for diff in [diff, ObjectDiff::new(None, Some(&after)), ObjectDiff::new(Some(&before), None)] {
            assert!(!diff.diff().contains("hush"), "{}", diff.diff());
        }
        let broken = object(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, "data": "hush"}));
        assert!(!ObjectDiff::new(None, Some(&broken)).diff().contains("hush"));
        assert!(ObjectDiff::new(Some(&before), Some(&before)).is_empty());
    }

    #[test]
    fn a_secret_of_another_api_group_is_not_masked() {
        let of = |group: &str| {
            let fields =
                json!({"apiVersion": group, "kind": "Secret", "metadata": {"name": "a"}, "data": {"x": "seen"}});
            ObjectDiff::new(None, Some(&object(fields))).diff().contains("seen")
        };
        assert!(of("example.com/v1"));
        assert!(!of("v1"));
    }
}

//! Reads and builds JSON. `null`, an empty value and a missing field mean the same.

use serde_json::{Map, Value};

pub(super) use serin_base::object::non_null;

/// The string at `pointer`, unless it is empty.
pub(super) fn text<'a>(value: &'a Value, pointer: &str) -> Option<&'a str> {
    non_null(value, pointer).and_then(Value::as_str).filter(|text| !text.is_empty())
}

/// The list at `pointer`, or an empty one.
pub(super) fn list<'a>(value: &'a Value, pointer: &str) -> &'a [Value] {
    non_null(value, pointer).and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
}

/// The object at `pointer`, unless it is empty.
pub(super) fn map<'a>(value: &'a Value, pointer: &str) -> Option<&'a Map<String, Value>> {
    non_null(value, pointer).and_then(Value::as_object).filter(|map| !map.is_empty())
}

/// An object of the entries that have a value.
pub(super) fn object<const N: usize>(entries: [(&str, Option<Value>); N]) -> Value {
    let mut object = Map::new();
    object.extend(entries.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))));
    object.into()
}

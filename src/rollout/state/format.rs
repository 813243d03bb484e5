//! Serde helpers for the fields of the state.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Reads an invalid value as the default, so that the rest of the state is not lost with it.
pub fn or_default<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(from: D) -> Result<T, D::Error> {
    Ok(T::deserialize(Value::deserialize(from)?).unwrap_or_default())
}

/// Keeps the order that the status branch has, so that an upgrade rewrites no file there.
pub(super) fn with_sorted_keys<S: Serializer>(value: &impl Serialize, to: S) -> Result<S::Ok, S::Error> {
    json!(value).serialize(to)
}

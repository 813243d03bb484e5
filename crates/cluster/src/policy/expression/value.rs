//! Values of CEL expressions.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value as Json;

use super::quantity::Quantity;

/// A value of the types that Kubernetes policies use. Keys of maps are strings.
#[derive(Clone, Debug)]
pub(in crate::policy) enum Value {
    Null,
    Bool(bool),
    Int(i64),
    Uint(u64),
    Double(f64),
    String(Arc<str>),
    Bytes(Arc<[u8]>),
    List(Arc<[Self]>),
    Map(Arc<BTreeMap<Arc<str>, Self>>),
    Duration(SignedDuration),
    /// With the offset that it was written with.
    Timestamp(Timestamp, Offset),
    Quantity(Quantity),
    Version(Arc<semver::Version>),
    Optional(Option<Arc<Self>>),
    Type(&'static str),
    /// A field that exists, but whose value only the API server knows. Holds the name of the field.
    Opaque(&'static str),
    /// A field that may exist, which only the API server knows. Holds the name of the field.
    Unknown(&'static str),
}

impl Value {
    pub(in crate::policy) fn string(text: impl AsRef<str>) -> Self {
        Self::String(Arc::from(text.as_ref()))
    }

    pub(in crate::policy) fn map<const N: usize>(entries: [(&str, Self); N]) -> Self {
        Self::Map(Arc::new(entries.into_iter().map(|(key, value)| (Arc::from(key), value)).collect()))
    }

    /// Adds a field to the map at `path`, unless the map has it.
    pub(in crate::policy) fn add_missing(&mut self, path: &[&str], name: &str, value: Self) {
        let Self::Map(map) = self else { return };
        let map = Arc::make_mut(map);
        if let Some((first, rest)) = path.split_first() {
            map.entry(Arc::from(*first)).or_insert_with(|| Self::map([])).add_missing(rest, name, value);
        } else {
            map.entry(Arc::from(name)).or_insert(value);
        }
    }

    pub(super) fn list(items: impl IntoIterator<Item = Self>) -> Self {
        Self::List(items.into_iter().collect())
    }

    pub(super) fn optional(value: Option<Self>) -> Self {
        Self::Optional(value.map(Arc::new))
    }

    /// The name of its type in CEL.
    pub(super) fn type_name(&self) -> &'static str {
        match self {
            Self::Null => "null_type",
            Self::Bool(_) => "bool",
            Self::Int(_) => "int",
            Self::Uint(_) => "uint",
            Self::Double(_) => "double",
            Self::String(_) => "string",
            Self::Bytes(_) => "bytes",
            Self::List(_) => "list",
            Self::Map(_) => "map",
            Self::Duration(_) => "google.protobuf.Duration",
            Self::Timestamp(..) => "google.protobuf.Timestamp",
            Self::Quantity(_) => "kubernetes.Quantity",
            Self::Version(_) => "kubernetes.Semver",
            Self::Optional(_) => "optional_type",
            Self::Type(_) => "type",
            Self::Opaque(_) | Self::Unknown(_) => "unknown",
        }
    }

    /// The field or item that is selected. `None`: there is none.
    pub(super) fn get(&self, index: &Self) -> Option<Self> {
        match (self, index) {
            (Self::Map(map), Self::String(key)) => map.get(key).cloned(),
            (Self::List(items), index) => items.get(usize::try_from(index.as_whole()?).ok()?).cloned(),
            _ => None,
        }
    }

    /// The value of a number without a fraction.
    fn as_whole(&self) -> Option<i64> {
        match self {
            Self::Int(value) => Some(*value),
            Self::Uint(value) => i64::try_from(*value).ok(),
            Self::Double(value) if value.fract() == 0.0 && value.abs() < 1e15 => {
                #[expect(clippy::cast_possible_truncation, reason = "it is whole and in range")]
                let whole = *value as i64;
                Some(whole)
            }
            _ => None,
        }
    }

    /// Compares two values that have an order. `None`: they have none.
    pub(super) fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Bool(a), Self::Bool(b)) => Some(a.cmp(b)),
            (Self::String(a), Self::String(b)) => Some(a.cmp(b)),
            (Self::Duration(a), Self::Duration(b)) => Some(a.cmp(b)),
            (Self::Timestamp(a, _), Self::Timestamp(b, _)) => Some(a.cmp(b)),
            (Self::Bytes(a), Self::Bytes(b)) => Some(a.cmp(b)),
            (Self::Int(a), Self::Int(b)) => Some(a.cmp(b)),
            (Self::Uint(a), Self::Uint(b)) => Some(a.cmp(b)),
            (Self::Int(a), Self::Uint(b)) => Some(i128::from(*a).cmp(&i128::from(*b))),
            (Self::Uint(a), Self::Int(b)) => Some(i128::from(*a).cmp(&i128::from(*b))),
            (a, b) => a.as_double()?.partial_cmp(&b.as_double()?),
        }
    }

    pub(super) fn as_double(&self) -> Option<f64> {
        #[expect(clippy::cast_precision_loss, reason = "CEL compares numbers of different types as doubles")]
        match self {
            Self::Int(value) => Some(*value as f64),
            Self::Uint(value) => Some(*value as f64),
            Self::Double(value) => Some(*value),
            _ => None,
        }
    }

    /// A measure of the time that it takes to read the value once, without the items in it.
    pub(super) fn len(&self) -> usize {
        match self {
            Self::String(text) => text.len() / 10,
            Self::Bytes(bytes) => bytes.len() / 10,
            Self::List(items) => items.len(),
            Self::Map(map) => map.len(),
            _ => 0,
        }
    }
}

impl From<&Json> for Value {
    fn from(json: &Json) -> Self {
        match json {
            Json::Null => Self::Null,
            Json::Bool(value) => Self::Bool(*value),
            Json::Number(number) => match (number.as_i64(), number.as_u64()) {
                (Some(value), _) => Self::Int(value),
                (None, Some(value)) => Self::Uint(value),
                (None, None) => Self::Double(number.as_f64().unwrap_or(f64::NAN)),
            },
            Json::String(text) => Self::string(text),
            Json::Array(items) => Self::list(items.iter().map(Self::from)),
            Json::Object(map) => Self::from(map),
        }
    }
}

impl From<&serde_json::Map<String, Json>> for Value {
    fn from(map: &serde_json::Map<String, Json>) -> Self {
        Self::Map(Arc::new(map.iter().map(|(key, value)| (Arc::from(key.as_str()), Self::from(value))).collect()))
    }
}

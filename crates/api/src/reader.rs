//! Reads the fields of a spec, and collects the errors in them.

use std::collections::BTreeMap;

use jiff::SignedDuration;
use serde_json::Value;

use crate::duration::parse_duration;
use serin_base::object::non_null;

/// An invalid field of an object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {why}")]
pub struct FieldError {
    /// Such as `spec.rollout.steps[1]`.
    pub path: String,
    /// The reason.
    pub why: String,
}

/// The string at a JSON pointer, unless it is empty.
pub(super) fn text(value: &Value, pointer: &str) -> Option<String> {
    non_null(value, pointer).and_then(Value::as_str).filter(|text| !text.is_empty()).map(str::to_owned)
}

/// Reads fields, and collects the errors in them.
#[derive(Default)]
pub struct SpecReader {
    pub(super) errors: Vec<FieldError>,
    hints: BTreeMap<String, String>,
}

/// The errors in an object.
pub struct InvalidFields {
    pub errors: Vec<FieldError>,
    /// How to correct some of the errors, by path.
    pub hints: BTreeMap<String, String>,
}

impl SpecReader {
    /// `view`, unless a field was invalid.
    pub(super) fn finish<T>(self, view: T) -> Result<T, InvalidFields> {
        if self.errors.is_empty() { Ok(view) } else { Err(InvalidFields { errors: self.errors, hints: self.hints }) }
    }

    pub(super) fn error(&mut self, path: impl Into<String>, why: impl Into<String>) {
        self.errors.push(FieldError { path: path.into(), why: why.into() });
    }

    /// The required string at `pointer` in `value`, which is the field `path`.
    pub(super) fn name(&mut self, path: &str, value: &Value, pointer: &str) -> String {
        text(value, pointer).unwrap_or_else(|| {
            self.error(format!("{path}{}", pointer.replace('/', ".")), "must be a string that is not empty");
            String::new()
        })
    }

    /// A list of arguments. A value can be missing.
    pub(super) fn arguments(&mut self, path: &str, value: Option<&Value>) -> BTreeMap<String, Option<String>> {
        let mut arguments = BTreeMap::new();
        for (i, item) in value.and_then(Value::as_array).into_iter().flatten().enumerate() {
            let name = self.name(&format!("{path}[{i}]"), item, "/name");
            let value = item.get("value").and_then(Value::as_str).map(str::to_owned);
            if arguments.insert(name.clone(), value).is_some() {
                self.error(format!("{path}[{i}].name"), format!("duplicate name {name:?}"));
            }
        }
        arguments
    }

    /// The value of an enumeration.
    pub(super) fn choice<T: Copy>(&mut self, path: String, value: Option<&Value>, choices: &[(&str, T)]) -> Option<T> {
        let name = value?.as_str().filter(|name| !name.is_empty())?;
        let found = choices.iter().find(|(choice, _)| *choice == name);
        if found.is_none() {
            let supported = choices.iter().map(|(choice, _)| format!("{choice:?}")).collect::<Vec<_>>().join(", ");
            self.error(path, format!("unsupported value {name:?}: supported values: {supported}"));
        }
        found.map(|(_, choice)| *choice)
    }

    pub(super) fn duration(&mut self, path: String, value: &Value) -> Option<SignedDuration> {
        let duration = match value.as_str() {
            Some(text) => parse_duration(text).map_err(|error| {
                self.hints.extend(error.hint().map(|hint| (path.clone(), hint)));
                error.to_string()
            }),
            None => Err(format!("must be a duration such as \"5m\", got {value}")),
        };
        duration.map_err(|why| self.error(path, why)).ok()
    }
}

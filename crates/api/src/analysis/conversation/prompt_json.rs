//! A prompt that is JSON. promptfoo fills its strings and indents it, and keeps the order of keys.

use std::fmt;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use super::field::TestsError;

/// Replaces the variables in a text.
type Fill<'a> = &'a dyn Fn(&str) -> Result<String, TestsError>;

#[derive(Deserialize, Serialize)]
#[serde(untagged)]
pub(super) enum PromptJson {
    #[serde(deserialize_with = "read_entries", serialize_with = "write_entries")]
    Object(Vec<(String, Self)>),
    List(Vec<Self>),
    Scalar(Value),
}

impl PromptJson {
    /// The message.
    pub(super) fn filled(mut self, fill: Fill<'_>) -> Result<String, TestsError> {
        self.fill(fill)?;
        Ok(serde_json::to_string_pretty(&self).expect("the keys are strings"))
    }

    fn fill(&mut self, fill: Fill<'_>) -> Result<(), TestsError> {
        match self {
            Self::Object(entries) => entries.iter_mut().try_for_each(|(_, value)| value.fill(fill))?,
            Self::List(items) => items.iter_mut().try_for_each(|item| item.fill(fill))?,
            Self::Scalar(Value::String(text)) => *text = fill(text)?,
            // JavaScript writes 1.0 as 1.
            Self::Scalar(value) => {
                let whole = value.as_f64().filter(|_| value.is_f64()).and_then(|it| it.to_string().parse::<i64>().ok());
                whole.into_iter().for_each(|whole| *value = whole.into());
            }
        }
        Ok(())
    }
}

fn read_entries<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<(String, PromptJson)>, D::Error> {
    struct Entries;
    impl<'de> Visitor<'de> for Entries {
        type Value = Vec<(String, PromptJson)>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            std::iter::from_fn(|| map.next_entry().transpose()).collect()
        }
    }
    deserializer.deserialize_map(Entries)
}

fn write_entries<S: Serializer>(entries: &[(String, PromptJson)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(entries.iter().map(|(key, value)| (key, value)))
}

//! `vars` of a test of promptfoo, and `{{name}}` in its texts.

use std::collections::BTreeMap;

use serde_json::Value;

use super::field::{MAX_QUOTED, TestField, TestsError};
use crate::spelling::did_you_mean;
use crate::text::{one_line, shorten};

/// The maximum size of a message, of a variable and of the value of an assertion.
pub(super) const MAX_TEXT_BYTES: usize = 16 * 1024;

/// The maximum number of variables of a test.
const MAX_VARIABLES: usize = 50;

/// The values for the texts of one test.
#[derive(Clone, Default)]
pub(super) struct TestVariables {
    /// `None`: the texts are no templates.
    values: Option<BTreeMap<String, String>>,
    /// The values that came from lists. They tell the cases of one test apart.
    pub(super) chosen: Vec<String>,
}

impl TestVariables {
    /// One set of values for each combination of the items of lists, but at most `most`. Later
    /// `levels` override earlier ones.
    pub(super) fn combinations(
        levels: &[TestField<'_>],
        expands_lists: bool,
        most: usize,
    ) -> Result<Vec<Self>, TestsError> {
        let mut fields = BTreeMap::new();
        for level in levels {
            if level.keys()?.len() > MAX_VARIABLES {
                return Err(level.error(format!("must have at most {MAX_VARIABLES} variables")));
            }
            for name in level.keys()? {
                fields.insert(name, level.get(name)?);
            }
        }
        let mut all = vec![Self { values: Some(BTreeMap::new()), chosen: Vec::new() }];
        for (name, field) in fields {
            let is_expanded = expands_lists && field.value[0].is_string();
            let items = if is_expanded { field.items()? } else { vec![field.clone()] };
            if all.len() * items.len() > most {
                return Err(field.error(format!("the lists in `vars` make more than {most} cases")));
            }
            let values = items.iter().map(value_of).collect::<Result<Vec<_>, _>>()?;
            let with = |(mut known, value): (Self, &String)| {
                known.values.get_or_insert_default().insert(name.to_owned(), value.clone());
                known.chosen.extend(is_expanded.then(|| shorten(&one_line(value), MAX_QUOTED)));
                known
            };
            all = all.iter().flat_map(|known| values.iter().map(|value| (known.clone(), value))).map(with).collect();
        }
        Ok(all)
    }

    /// Whether the test has the form of promptfoo. It then gets the same verdict, or is refused.
    pub(super) fn are_of_promptfoo(&self) -> bool {
        self.values.is_some()
    }

    /// The value of the only variable.
    pub(super) fn single(&self) -> Option<&String> {
        self.values.as_ref().filter(|values| values.len() == 1)?.values().next()
    }

    /// The text of a field, with the values in the place of `{{name}}`.
    pub(super) fn fill(&self, field: &TestField<'_>) -> Result<String, TestsError> {
        let text = within_limit(field, field.text()?)?;
        let Some(values) = &self.values else { return Ok(text) };
        let unsupported = || field.error("unsupported template").hint("only `{{name}}` of a variable is replaced");
        if text.contains("{%") {
            return Err(unsupported());
        }
        let (mut filled, mut rest) = (String::new(), text.as_str());
        while let Some((before, inside)) = rest.split_once("{{") {
            let (name, after) = inside.split_once("}}").ok_or_else(unsupported)?;
            let name = name.trim();
            let value =
                values.get(name).ok_or_else(|| match name.chars().all(|c| c.is_alphanumeric() || c == '_') {
                    true => TestsError {
                        hint: did_you_mean(name, values.keys().map(String::as_str)),
                        ..field.error(format!("a test has no variable {:?}", shorten(name, MAX_QUOTED)))
                    },
                    false => unsupported(),
                })?;
            filled = within_limit(field, filled + before + value)?;
            rest = after;
        }
        within_limit(field, filled + rest)
    }
}

fn value_of(field: &TestField<'_>) -> Result<String, TestsError> {
    let text = match field.value {
        Value::Bool(_) | Value::Array(_) | Value::Object(_) => return within_limit(field, field.value.to_string()),
        Value::Null | Value::Number(_) | Value::String(_) => field.text()?,
    };
    // promptfoo would replace it, also by variables of its process.
    if text.contains("{{") {
        return Err(field.error("a variable must not have a template").hint("write the text itself"));
    }
    within_limit(field, text)
}

pub(super) fn within_limit(field: &TestField<'_>, text: String) -> Result<String, TestsError> {
    if text.len() > MAX_TEXT_BYTES {
        return Err(field.error(format!("must have at most {} KiB", MAX_TEXT_BYTES / 1024)));
    }
    Ok(text)
}

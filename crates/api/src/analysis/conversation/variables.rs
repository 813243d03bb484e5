//! `vars` of a test of promptfoo, and `{{name}}` in its texts.

use std::collections::BTreeMap;

use serde_json::Value;

use super::QUESTION;
use super::field::{MAX_QUOTED, TestField, TestsError};
use super::prompt_json::PromptJson;
use serin_base::spelling::did_you_mean;
use serin_base::text::{one_line, shorten};

/// The maximum size of a message, of a variable and of the value of an assertion.
pub const MAX_TEXT_BYTES: usize = 16 * 1024;

/// The maximum number of variables of a test.
const MAX_VARIABLES: usize = 50;

/// What starts or ends a template in Nunjucks, besides `{{`.
const OTHER_TAGS: [&str; 3] = ["{%", "{#", "#}"];

/// The words that name no variable there.
const KEYWORDS: [&str; 5] = ["true", "false", "none", "null", "not"];

/// The values for the texts of one test.
#[derive(Clone, Default)]
pub(super) struct TestVariables {
    /// `None`: the texts are no templates.
    values: Option<BTreeMap<String, Value>>,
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
            let with = |(mut known, value): (Self, &Value)| {
                known.values.get_or_insert_default().insert(name.to_owned(), value.clone());
                known.chosen.extend(is_expanded.then(|| shorten(&one_line(&plain_text(value)), MAX_QUOTED)));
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

    /// The value of the only variable or of [`QUESTION`]. An object is the input of a function.
    pub(super) fn single(&self) -> Option<String> {
        let values = self.values.as_ref()?;
        values
            .iter()
            .find(|(name, _)| values.len() == 1 || name.eq_ignore_ascii_case(QUESTION))
            .map(|(_, value)| plain_text(value))
    }

    /// The text of a field, with the values in the place of `{{name}}`.
    pub(super) fn fill(&self, field: &TestField<'_>) -> Result<String, TestsError> {
        self.fill_text(field, &field.text()?)
    }

    /// The same for a prompt. In one that is JSON, the values are escaped.
    pub(super) fn fill_prompt(&self, field: &TestField<'_>) -> Result<String, TestsError> {
        let text = within_limit(field, field.text()?)?;
        match serde_json::from_str::<PromptJson>(&text) {
            Ok(json) => within_limit(field, json.filled(&|text| self.fill_text(field, text))?),
            Err(_) => self.fill(field),
        }
    }

    /// The same for `text`, which is a part of `field`.
    pub(super) fn fill_text(&self, field: &TestField<'_>, text: &str) -> Result<String, TestsError> {
        let text = within_limit(field, text.to_owned())?;
        let Some(values) = &self.values else { return Ok(text) };
        let unsupported = || field.error("unsupported template").hint("only `{{name}}` of a variable is replaced");
        if OTHER_TAGS.iter().any(|tag| text.contains(tag)) {
            return Err(unsupported());
        }
        let (mut filled, mut rest) = (String::new(), text.as_str());
        while let Some((before, inside)) = rest.split_once("{{") {
            let (name, after) = inside.split_once("}}").ok_or_else(unsupported)?;
            let name = Some(name.trim()).filter(|name| is_name(name)).ok_or_else(unsupported)?;
            let quoted = || shorten(name, MAX_QUOTED);
            let value = values.get(name).ok_or_else(|| TestsError {
                hint: did_you_mean(name, values.keys().map(String::as_str)),
                ..field.error(format!("a test has no variable {:?}", quoted()))
            })?;
            let value = printed(value).ok_or_else(|| {
                let why =
                    format!("the variable {:?} has an object, which promptfoo writes as `[object Object]`", quoted());
                field.error(why).hint("write its JSON in quotes")
            })?;
            filled = within_limit(field, filled + before + &value)?;
            rest = after;
        }
        within_limit(field, filled + rest)
    }
}

fn is_name(word: &str) -> bool {
    word.chars().all(|c| c.is_alphanumeric() || c == '_')
        && !word.chars().all(|c| c.is_ascii_digit())
        && !KEYWORDS.contains(&word)
}

/// A value as JavaScript turns it into a string. `None`: it has an object.
fn printed(value: &Value) -> Option<String> {
    match value {
        Value::Object(_) => None,
        Value::Array(items) => Some(items.iter().map(printed).collect::<Option<Vec<_>>>()?.join(",")),
        Value::Null => Some(String::new()),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => Some(plain_text(value)),
    }
}

fn plain_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn value_of(field: &TestField<'_>) -> Result<Value, TestsError> {
    if !field.value.is_string() && field.is_set() {
        return within_limit(field, field.value.to_string()).map(|_| field.value.clone());
    }
    let text = within_limit(field, field.text()?)?;
    // promptfoo would replace it, also by variables of its process.
    if text.contains("{{") || OTHER_TAGS.iter().any(|tag| text.contains(tag)) {
        return Err(field.error("a variable must not have a template").hint("write the text itself"));
    }
    // promptfoo drops the line break that a block of YAML ends with.
    Ok(text.strip_suffix('\n').unwrap_or(&text).into())
}

pub(super) fn within_limit(field: &TestField<'_>, text: String) -> Result<String, TestsError> {
    if text.len() > MAX_TEXT_BYTES {
        return Err(field.error(format!("must have at most {} KiB", MAX_TEXT_BYTES / 1024)));
    }
    Ok(text)
}

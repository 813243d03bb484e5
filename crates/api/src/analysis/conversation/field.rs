//! A value in a file of tests, which knows its place for errors.

use serde_json::Value;

use serin_base::spelling::did_you_mean;
use serin_base::text::shorten;

/// How many `$ref` may follow each other. More are a circle.
const MAX_REFERENCES: usize = 8;

/// How much of a name or a value an error quotes.
pub(super) const MAX_QUOTED: usize = 60;

/// What is wrong with tests.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TestsError {
    /// The key in the ConfigMap. Empty for the tests in a template.
    pub file: String,
    /// Such as `tests[0].assert[1].type`.
    pub path: String,
    pub why: String,
    pub hint: Option<String>,
}

impl TestsError {
    pub(super) fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }
}

/// A value, or null if it is missing.
#[derive(Clone)]
pub(super) struct TestField<'a> {
    pub(super) value: &'a Value,
    /// The whole file, for `$ref`.
    root: &'a Value,
    file: &'a str,
    path: String,
}

impl<'a> TestField<'a> {
    pub(super) fn new(file: &'a str, path: &str, value: &'a Value) -> Self {
        Self { value, root: value, file, path: path.to_owned() }
    }

    pub(super) fn error(&self, why: impl Into<String>) -> TestsError {
        TestsError { file: self.file.to_owned(), path: self.path.clone(), why: why.into(), hint: None }
    }

    pub(super) fn is_set(&self) -> bool {
        !self.value.is_null()
    }

    fn child(&self, key: &str) -> Self {
        match (self.value, key.parse::<usize>()) {
            (Value::Array(_), Ok(i)) => Self { value: &self.value[i], path: format!("{}[{i}]", self.path), ..*self },
            _ => {
                let dot = if self.path.is_empty() { "" } else { "." };
                Self {
                    value: &self.value[key],
                    path: format!("{}{dot}{}", self.path, shorten(key, MAX_QUOTED)),
                    ..*self
                }
            }
        }
    }

    /// The field `key` of an object.
    pub(super) fn get(&self, key: &str) -> Result<Self, TestsError> {
        self.child(key).dereference()
    }

    /// The value that `{$ref: "#/path"}` stands for.
    fn dereference(mut self) -> Result<Self, TestsError> {
        for _ in 0..MAX_REFERENCES {
            let Some(reference) = self.value.get("$ref") else { return Ok(self) };
            self.only(&["$ref"])?;
            let parts = reference.as_str().and_then(|reference| reference.strip_prefix("#/"));
            let root = Self::new(self.file, "", self.root);
            let found = parts.map(|parts| parts.split('/').fold(root, |field, key| field.child(key)));
            self = found.filter(Self::is_set).ok_or_else(|| {
                let hint = "name a field of the same file, such as \"#/assertionTemplates/polite\"";
                self.child("$ref").error("reference not found").hint(hint)
            })?;
        }
        Err(self.error("the references form a circle"))
    }

    /// The items of a list that may be missing.
    pub(super) fn items(&self) -> Result<Vec<Self>, TestsError> {
        match self.value {
            Value::Null => Ok(Vec::new()),
            Value::Array(items) => (0..items.len()).map(|i| self.get(&i.to_string())).collect(),
            _ => Err(self.error("expected a list")),
        }
    }

    /// The same, where one item can stand without a list.
    pub(super) fn one_or_more(&self) -> Result<Vec<Self>, TestsError> {
        if self.value.is_string() { Ok(vec![self.clone()]) } else { self.items() }
    }

    /// The keys of an object that may be missing.
    pub(super) fn keys(&self) -> Result<Vec<&'a str>, TestsError> {
        match self.value {
            Value::Null => Ok(Vec::new()),
            Value::Object(fields) => Ok(fields.keys().map(String::as_str).collect()),
            _ => Err(self.error("expected an object")),
        }
    }

    /// Refuses all other fields. Ignoring one could let a test pass that should fail.
    pub(super) fn only(&self, known: &[&str]) -> Result<(), TestsError> {
        let Some(key) = self.keys()?.into_iter().find(|key| !known.contains(key)) else { return Ok(()) };
        let hint = did_you_mean(key, known.iter().copied());
        let hint = hint.unwrap_or_else(|| format!("supported fields: {}", known.join(", ")));
        Err(self.child(key).error("unsupported field").hint(hint))
    }

    /// A string, or a number as a string.
    pub(super) fn text(&self) -> Result<String, TestsError> {
        match self.value {
            Value::String(text) if text.starts_with("file://") || text.starts_with("package:") => Err(self
                .error("files and scripts are not supported here, or the file is not in the ConfigMap")
                .hint("write the text itself")),
            Value::String(text) => Ok(text.clone()),
            Value::Number(number) => Ok(number.to_string()),
            Value::Null => Err(self.error("this field is required")),
            Value::Bool(_) => Err(self.error("expected a string, got a boolean").hint("write it in quotes")),
            Value::Array(_) | Value::Object(_) => Err(self.error("expected a string")),
        }
    }

    /// A boolean that may be missing.
    pub(super) fn flag(&self) -> Result<bool, TestsError> {
        self.value.as_bool().or((!self.is_set()).then_some(false)).ok_or_else(|| self.error("expected a boolean"))
    }

    /// A number from 0 to `most` that may be missing.
    pub(super) fn number(&self, most: f64) -> Result<Option<f64>, TestsError> {
        let number = self.value.as_f64().filter(|number| (0.0..=most).contains(number));
        if number.is_none() && self.is_set() {
            return Err(self.error(format!("must be a number from 0 to {most}")));
        }
        Ok(number)
    }
}

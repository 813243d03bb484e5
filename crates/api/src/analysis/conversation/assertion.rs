//! What an answer has to meet. Names and meanings are those of promptfoo.

use std::fmt;
use std::time::Duration;

use serde::de::IgnoredAny;
use serde_json::Value;

use super::Answer;
use super::field::{MAX_QUOTED, TestField, TestsError};
use super::json::{JsonSchema, is_same_json, objects_in};
use super::pattern::{Dialect, Pattern, is_space};
use super::trajectory::Trajectory;
use super::variables::{TestVariables, within_limit};
use crate::analysis::verdict::rounded;
use serin_base::object::short_hash;
use serin_base::spelling::did_you_mean;
use serin_base::text::{one_line, shorten};

/// All types. Each can have `not-` before it.
const TYPES: [&str; 17] = [
    "contains",
    "contains-any",
    "contains-all",
    "icontains",
    "icontains-any",
    "icontains-all",
    "equals",
    "regex",
    "starts-with",
    "is-json",
    "contains-json",
    "latency",
    "cost",
    "llm-rubric",
    "trajectory:tool-used",
    "trajectory:tool-args-match",
    "trajectory:tool-sequence",
];

/// `metric` only names a column of promptfoo, and the template names the judge instead of
/// `provider`.
const FIELDS: [&str; 7] = ["type", "value", "threshold", "weight", "transform", "metric", "provider"];

/// The maximum number of values of `contains-any` and `contains-all`.
const MAX_VALUES: usize = 100;

/// The greatest weight and cost, and the longest latency in milliseconds.
const MAX_NUMBER: f64 = 1_000_000.0;

/// An entry of `assert`.
#[derive(Clone, Debug, PartialEq)]
pub struct Assertion {
    /// `type`, as it is written.
    name: String,
    expectation: Expectation,
    is_negated: bool,
    /// Whether white space around the answer is removed first.
    trims: bool,
    pub(super) weight: f64,
    /// Its `type`, for errors that only show with the protocol.
    place: TestsError,
    /// A digest of its entry.
    entry: String,
}

#[derive(Clone, Debug, PartialEq)]
enum Expectation {
    Contains {
        values: Vec<String>,
        needs_all: bool,
        ignores_case: bool,
    },
    Equals(String),
    EqualsJson(Value),
    Matches(String, Pattern),
    StartsWith(String),
    IsJson(Option<JsonSchema>),
    ContainsJson(Option<JsonSchema>),
    Latency(Duration),
    Cost(f64),
    Rubric {
        text: String,
        threshold: Option<f64>,
    },
    /// With `value`, as it is written.
    Tools(String, Trajectory),
}

/// What the judge says about an answer.
#[derive(Clone, Debug, PartialEq)]
pub struct Judgement {
    pub passed: bool,
    /// From 0 to 1.
    pub score: f64,
    pub reason: String,
}

/// The result of one assertion.
#[derive(Clone, Debug, PartialEq)]
pub struct Grade {
    pub passed: bool,
    /// From 0 to 1.
    pub(super) score: f64,
    /// The reason that the judge gives. It can quote the answer.
    pub reason: Option<String>,
}

impl Assertion {
    /// Reads an assertion. `trims` is the default of its test.
    pub(super) fn read(field: &TestField<'_>, variables: &TestVariables, trims: bool) -> Result<Self, TestsError> {
        field.keys()?;
        let (written, value, threshold) = (field.get("type")?, field.get("value")?, field.get("threshold")?);
        let name = written.text()?;
        let kind = name.strip_prefix("not-").unwrap_or(&name);
        let not_empty = |field: &TestField<'_>| {
            Some(variables.fill(field)?).filter(|text| !text.is_empty()).ok_or_else(|| field.error("must not be empty"))
        };
        let needs_string =
            ["regex", "starts-with", "llm-rubric"].contains(&kind) || kind.ends_with("-any") || kind.ends_with("-all");
        if needs_string && value.value.is_number() && variables.are_of_promptfoo() {
            return Err(value.error("expected a string, got a number").hint("write it in quotes"));
        }
        let expectation = match kind {
            "contains" | "icontains" => Expectation::contains(kind, vec![not_empty(&value)?]),
            "contains-any" | "contains-all" | "icontains-any" | "icontains-all" => {
                Expectation::contains(kind, read_values(&value, not_empty)?)
            }
            "equals" if value.value.is_object() || value.value.is_array() => {
                Expectation::EqualsJson(read_json(&value, variables)?)
            }
            "equals" => Expectation::Equals(variables.fill(&value)?),
            "regex" => {
                let text = not_empty(&value)?;
                let dialect = if variables.are_of_promptfoo() { Dialect::JavaScript } else { Dialect::Extended };
                let pattern = Pattern::read(&text, dialect).map_err(|why| value.error(why))?;
                Expectation::Matches(text, pattern)
            }
            "starts-with" => Expectation::StartsWith(not_empty(&value)?),
            "is-json" => Expectation::IsJson(JsonSchema::read(&value, variables)?),
            "contains-json" => Expectation::ContainsJson(JsonSchema::read(&value, variables)?),
            "latency" => {
                let limit = threshold.number(MAX_NUMBER)?;
                let limit = limit.ok_or_else(|| threshold.error("this field is required, in milliseconds"))?;
                Expectation::Latency(Duration::from_secs_f64(limit / 1000.0))
            }
            "cost" => Expectation::Cost(
                threshold.number(MAX_NUMBER)?.ok_or_else(|| threshold.error("this field is required"))?,
            ),
            "llm-rubric" => Expectation::Rubric { text: not_empty(&value)?, threshold: threshold.number(1.0)? },
            "trajectory:tool-used" | "trajectory:tool-args-match" | "trajectory:tool-sequence" => {
                let expected = Trajectory::read(kind.trim_start_matches("trajectory:"), &value, variables)?;
                let written = value.value.to_string();
                Expectation::Tools(variables.fill_text(&value, &written).unwrap_or(written), expected)
            }
            _ => return Err(unknown_type(&written, kind)),
        };
        field.only(&FIELDS)?;
        let (is_negated, weight) = (kind != name, field.get("weight")?.number(MAX_NUMBER)?.unwrap_or(1.0));
        Ok(Self {
            expectation,
            is_negated,
            trims: read_transform(field)? || trims,
            weight,
            name,
            place: written.error(""),
            entry: short_hash(field.value.to_string().as_bytes()),
        })
    }

    /// Changes with its entry, and with the variables in it.
    pub(super) fn as_written(&self) -> String {
        format!("{} {}", self.entry, self.value())
    }

    /// What the judge has to check. `None`: no judge is needed.
    pub fn rubric(&self) -> Option<&str> {
        match &self.expectation {
            Expectation::Rubric { text, .. } => Some(text),
            _ => None,
        }
    }

    /// Whether it is about the calls of tools.
    pub(crate) fn is_about_tools(&self) -> bool {
        matches!(self.expectation, Expectation::Tools(..))
    }

    /// Whether it needs the counts and the prices of tokens.
    pub(crate) fn is_about_cost(&self) -> bool {
        matches!(self.expectation, Expectation::Cost(_))
    }

    pub(super) fn is_about_text(&self) -> bool {
        !matches!(self.expectation, Expectation::Tools(..) | Expectation::Latency(_) | Expectation::Cost(_))
    }

    /// Whether only an answer with JSON meets it.
    pub(super) fn expects_json(&self) -> bool {
        let is_about_json = matches!(
            self.expectation,
            Expectation::IsJson(_) | Expectation::ContainsJson(_) | Expectation::EqualsJson(_)
        );
        is_about_json && !self.is_negated
    }

    pub(super) fn is_negated(&self) -> bool {
        self.is_negated
    }

    /// Whether it forbids a text anywhere in the answer.
    pub fn forbids_text(&self) -> bool {
        self.is_negated && matches!(self.expectation, Expectation::Contains { .. } | Expectation::Matches(..))
    }

    /// Whether it forbids a text, and spells out the whole `name` for that.
    pub fn forbids_name(&self, name: &str) -> bool {
        self.forbids_text()
            && self.value().to_lowercase().contains(&name.to_lowercase())
            && self.grade(&name.to_owned().into(), None).is_ok_and(|grade| !grade.passed)
    }

    /// Whether it fails if the agent calls no tool.
    pub(super) fn expects_a_call(&self) -> bool {
        let Expectation::Tools(_, expected) = &self.expectation else { return false };
        self.weight > 0.0 && expected.passes(&[], self.is_negated) == Ok(false)
    }

    /// An error at its type.
    pub(super) fn error(&self, why: &str) -> TestsError {
        TestsError { why: why.to_owned(), ..self.place.clone() }
    }

    /// The size of its value, for the limit on all tests.
    pub(super) fn bytes(&self) -> usize {
        self.value().len()
    }

    /// Grades an answer. `judgement` is the reply to [`Self::rubric`].
    ///
    /// # Errors
    /// If the answer cannot be graded.
    pub fn grade(&self, answer: &Answer, judgement: Option<Judgement>) -> Result<Grade, String> {
        let text = if self.trims { answer.text.trim_matches(is_space) } else { &answer.text };
        let is_met = match &self.expectation {
            Expectation::Contains { values, needs_all, ignores_case } => {
                let fold = |text: &str| if *ignores_case { text.to_lowercase() } else { text.to_owned() };
                let text = fold(text);
                let is_in = |value: &String| text.contains(&fold(value));
                if *needs_all { values.iter().all(is_in) } else { values.iter().any(is_in) }
            }
            Expectation::Equals(value) => text == value,
            Expectation::EqualsJson(value) => serde_json::from_str(text).is_ok_and(|json| is_same_json(&json, value)),
            Expectation::Matches(_, pattern) => {
                pattern.is_in(text).ok_or_else(|| format!("{self} takes too long; simplify it"))?
            }
            Expectation::StartsWith(start) => text.starts_with(start),
            Expectation::IsJson(None) => serde_json::from_str::<IgnoredAny>(text).is_ok(),
            Expectation::IsJson(Some(schema)) => serde_json::from_str(text).is_ok_and(|json| schema.accepts(&json)),
            Expectation::ContainsJson(schema) => {
                objects_in(text).any(|object| schema.as_ref().is_none_or(|schema| schema.accepts(&object)))
            }
            Expectation::Latency(limit) => answer.latency <= *limit,
            Expectation::Cost(limit) => {
                answer.cost.ok_or("`cost` needs counts of tokens, and the response has none")? <= *limit
            }
            Expectation::Tools(_, expected) => {
                // A call that waits for approval has done nothing that an assertion forbids.
                let mut calls = answer.tool_calls.clone();
                calls.retain(|call| !self.is_negated || !answer.traits.awaited.contains(&call.name));
                expected.passes(&calls, self.is_negated)? != self.is_negated
            }
            Expectation::Rubric { threshold, .. } => judgement
                .as_ref()
                .ok_or("llm-rubric needs a judge")
                .map(|judgement| judgement.passed && threshold.is_none_or(|threshold| judgement.score >= threshold))?,
        };
        let score = judgement.as_ref().map_or(f64::from(is_met), |judgement| judgement.score);
        Ok(Grade {
            passed: is_met != self.is_negated || self.weight == 0.0,
            score: if self.is_negated { 1.0 - score } else { score },
            reason: judgement.map(|judgement| judgement.reason),
        })
    }

    /// The assertion, and what a person needs to know of an answer that has failed it.
    pub(crate) fn failure(&self, answer: &Answer) -> String {
        let names = Vec::from_iter(answer.tool_calls.iter().map(|call| call.name.as_str()));
        match self.expectation {
            Expectation::Tools(..) if names.is_empty() => format!("{self}, but no tool was called"),
            Expectation::Tools(..) => {
                format!("{self}, but called {}", shorten(&one_line(&names.join(", ")), 2 * MAX_QUOTED))
            }
            Expectation::Cost(_) => format!("{self}, but cost {}", rounded(answer.cost.unwrap_or_default())),
            _ => self.to_string(),
        }
    }

    fn value(&self) -> String {
        let quoted = |text: &String| format!("\"{text}\"");
        match &self.expectation {
            Expectation::Contains { values, .. } => values.iter().map(quoted).collect::<Vec<_>>().join(", "),
            Expectation::Equals(text)
            | Expectation::StartsWith(text)
            | Expectation::Matches(text, _)
            | Expectation::Rubric { text, .. } => quoted(text),
            Expectation::EqualsJson(value) => value.to_string(),
            Expectation::Cost(limit) => limit.to_string(),
            Expectation::Tools(written, _) => written.clone(),
            Expectation::IsJson(schema) | Expectation::ContainsJson(schema) => {
                schema.as_ref().map(|schema| format!("{schema:?}")).unwrap_or_default()
            }
            Expectation::Latency(limit) => format!("{}ms", limit.as_millis()),
        }
    }
}

impl fmt::Display for Assertion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&shorten(&one_line(&format!("{} {}", self.name, self.value())), 2 * MAX_QUOTED))
    }
}

impl Expectation {
    fn contains(kind: &str, values: Vec<String>) -> Self {
        Self::Contains { values, needs_all: kind.ends_with("-all"), ignores_case: kind.starts_with('i') }
    }
}

/// Whether the answer is trimmed, by `transform` of an assertion or of `options`.
pub(super) fn read_transform(parent: &TestField<'_>) -> Result<bool, TestsError> {
    let transform = parent.get("transform")?;
    match transform.value.as_str().map(|code| code.trim().trim_end_matches(';')) {
        Some("output.trim()") => Ok(true),
        None if !transform.is_set() => Ok(false),
        _ => Err(transform.error("Serin runs no scripts").hint("only `output.trim()` is supported")),
    }
}

/// The value of `equals` that is an object or a list. Only the items of a list have variables.
fn read_json(field: &TestField<'_>, variables: &TestVariables) -> Result<Value, TestsError> {
    let text = within_limit(field, field.value.to_string())?;
    if variables.are_of_promptfoo() && ["\"file://", "\"$ref\":"].iter().any(|it| text.contains(it)) {
        return Err(field
            .error("files and references are not supported within a value")
            .hint("write the value itself"));
    }
    let fill =
        |item: &Value| item.as_str().map_or(Ok(item.clone()), |it| variables.fill_text(field, it).map(Value::from));
    field.value.as_array().map_or(Ok(field.value.clone()), |items| items.iter().map(fill).collect())
}

/// A list, or one string with commas.
fn read_values(
    field: &TestField<'_>,
    read: impl Fn(&TestField<'_>) -> Result<String, TestsError>,
) -> Result<Vec<String>, TestsError> {
    let values: Vec<String> = match field.value {
        Value::Array(items) if items.len() > MAX_VALUES => Vec::new(),
        Value::Array(_) => field.items()?.iter().map(read).collect::<Result<_, _>>()?,
        Value::String(_) if read(field)?.contains('"') => {
            return Err(field.error("quotes are not supported in one string of values").hint("write a list"));
        }
        _ => read(field)?
            .split(',')
            .map(|it| it.trim_matches(is_space))
            .filter(|value| !value.is_empty())
            .map(str::to_owned)
            .collect(),
    };
    if !(1..=MAX_VALUES).contains(&values.len()) {
        return Err(field.error(format!("must have from 1 to {MAX_VALUES} values")));
    }
    Ok(values)
}

fn unknown_type(field: &TestField<'_>, kind: &str) -> TestsError {
    let is_script = ["javascript", "python", "ruby"].contains(&kind);
    let why = if is_script { ": Serin runs no scripts" } else { "" };
    let hint =
        did_you_mean(kind, TYPES).unwrap_or_else(|| format!("supported, also with `not-`: {}", TYPES.join(", ")));
    field.error(format!("unsupported assertion {:?}{why}", shorten(kind, MAX_QUOTED))).hint(hint)
}

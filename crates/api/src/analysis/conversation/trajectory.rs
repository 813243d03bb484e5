//! The assertions `trajectory:`, about the tools that an agent calls in one turn.

use serde_json::{Map, Value};

use super::ToolCall;
use super::field::{MAX_QUOTED, TestField, TestsError};
use super::json::is_same_json;
use super::variables::{TestVariables, within_limit};
use serin_base::text::shorten;

/// The maximum number of names in one assertion.
const MAX_NAMES: usize = 50;

/// The length of a pattern. Matching takes its length times that of the name.
const MAX_PATTERN_CHARS: usize = 128;

/// What the calls of a turn have to meet.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Trajectory {
    /// Each tool is called. With `not-`, none of them is.
    Used(Vec<NamePattern>),
    Count {
        tool: NamePattern,
        least: usize,
        most: Option<usize>,
    },
    /// The tools are called in this order. Unless it is exact, other calls can be between them.
    Sequence {
        tools: Vec<NamePattern>,
        is_exact: bool,
    },
    /// One call of the tool has these arguments.
    Arguments {
        tool: NamePattern,
        expected: ExpectedArguments,
    },
}

/// A name with `*` and `?`, in lower case.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct NamePattern(Vec<char>);

#[derive(Clone, Debug, PartialEq)]
pub(super) struct ExpectedArguments {
    values: Value,
    /// Otherwise a call can have more arguments.
    is_exact: bool,
    ignored: Vec<String>,
    /// A call counts as not having an argument with this value.
    defaults: Value,
}

impl Trajectory {
    /// Reads `value` of an assertion whose type is `trajectory:<kind>`.
    pub(super) fn read(kind: &str, field: &TestField<'_>, variables: &TestVariables) -> Result<Self, TestsError> {
        within_limit(field, field.value.to_string())?;
        // promptfoo fills variables into a text and into the texts of a list, but not into an
        // object.
        let literal = TestVariables::default();
        if field.value.is_object() && variables.are_of_promptfoo() && field.value.to_string().contains("{{") {
            return Err(field.error("variables are not replaced within an object").hint("write the value itself"));
        }
        match kind {
            "tool-used" if field.value.is_object() => read_count(field),
            "tool-used" => read_names(field, variables).map(Self::Used),
            "tool-sequence" if field.value.is_object() => {
                field.only(&["steps", "mode"])?;
                let tools = read_names(&field.get("steps")?, &literal)?;
                Ok(Self::Sequence { tools, is_exact: is_exact(field, "in_order")? })
            }
            "tool-sequence" => Ok(Self::Sequence { tools: read_names(field, variables)?, is_exact: false }),
            _ => read_arguments(field),
        }
    }

    /// Whether the calls pass, with or without `not-` before the type.
    ///
    /// # Errors
    /// If that depends on arguments that the response does not show.
    pub(super) fn passes(&self, calls: &[ToolCall], is_negated: bool) -> Result<bool, String> {
        let is_met = match self {
            Self::Used(tools) if is_negated => tools.iter().any(|tool| tool.calls(calls).next().is_some()),
            Self::Used(tools) => tools.iter().all(|tool| tool.calls(calls).next().is_some()),
            Self::Count { tool, least, most } => {
                (*least..=most.unwrap_or(usize::MAX)).contains(&tool.calls(calls).count())
            }
            Self::Sequence { tools, is_exact } => {
                let mut rest = calls.iter();
                (!is_exact || tools.len() == calls.len())
                    && tools.iter().all(|tool| rest.any(|call| tool.matches(&call.name)))
            }
            Self::Arguments { tool, expected } => {
                let is_met = tool.calls(calls).flat_map(|call| &call.arguments).any(|it| expected.are_met_by(it));
                if let Some(call) = tool.calls(calls).find(|call| !is_met && call.arguments.is_none()) {
                    let name = shorten(&call.name, MAX_QUOTED);
                    return Err(format!("the response does not show the arguments of {name:?}"));
                }
                is_met
            }
        };
        Ok(is_met != is_negated)
    }
}

fn read_count(field: &TestField<'_>) -> Result<Trajectory, TestsError> {
    field.only(&["name", "pattern", "min", "max"])?;
    let bound = |name| {
        let field = field.get(name)?;
        let count = field.value.as_u64().and_then(|count| usize::try_from(count).ok());
        if count.is_none() && field.is_set() { Err(field.error("must be an integer of at least 0")) } else { Ok(count) }
    };
    let (least, most) = (bound("min")?.unwrap_or(1), bound("max")?);
    if most.is_some_and(|most| most < least) {
        return Err(field.get("max")?.error("must not be less than `min`, which is 1 by default").hint("set `min`"));
    }
    Ok(Trajectory::Count { tool: NamePattern::of_object(field)?, least, most })
}

fn read_arguments(field: &TestField<'_>) -> Result<Trajectory, TestsError> {
    field.only(&["name", "pattern", "args", "arguments", "mode", "ignore", "defaults"])?;
    let values = Some(field.get("arguments")?).filter(TestField::is_set).map_or_else(|| field.get("args"), Ok)?;
    if !values.is_set() {
        return Err(values.error("this field is required"));
    }
    let ignored = field.get("ignore")?.one_or_more()?.iter().map(TestField::text).collect::<Result<_, _>>()?;
    let defaults = field.get("defaults")?;
    defaults.keys()?;
    let (values, defaults) = (values.value.clone(), defaults.value.clone());
    let expected = ExpectedArguments { values, is_exact: is_exact(field, "partial")?, ignored, defaults };
    Ok(Trajectory::Arguments { tool: NamePattern::of_object(field)?, expected })
}

/// Whether `mode` is `exact`, and not its default `usual`.
fn is_exact(parent: &TestField<'_>, usual: &str) -> Result<bool, TestsError> {
    let mode = parent.get("mode")?;
    if mode.is_set() && mode.value != usual && mode.value != "exact" {
        return Err(mode.error(format!("must be {usual} or exact")));
    }
    Ok(mode.value == "exact")
}

fn read_names(field: &TestField<'_>, variables: &TestVariables) -> Result<Vec<NamePattern>, TestsError> {
    let items = field.one_or_more()?;
    if !(1..=MAX_NAMES).contains(&items.len()) {
        return Err(field.error(format!("must have from 1 to {MAX_NAMES} names of tools")));
    }
    let read = |item: &TestField<'_>| match item.value {
        Value::Object(_) => item.only(&["name", "pattern"]).and_then(|()| NamePattern::of_object(item)),
        _ => NamePattern::read(item, variables),
    };
    items.iter().map(read).collect()
}

impl NamePattern {
    fn new(text: &str) -> Self {
        Self(text.to_lowercase().chars().collect())
    }

    fn read(field: &TestField<'_>, variables: &TestVariables) -> Result<Self, TestsError> {
        let text = variables.fill(field)?;
        // With `not-`, a name that no tool can have would always pass.
        if text.contains([',', '|']) || text.trim() != text {
            return Err(field
                .error("must be the name of one tool")
                .hint("write several names as a list, or in CSV one in each column"));
        }
        let pattern = Some(Self::new(&text)).filter(|pattern| (1..=MAX_PATTERN_CHARS).contains(&pattern.0.len()));
        pattern.ok_or_else(|| field.error(format!("must have from 1 to {MAX_PATTERN_CHARS} characters")))
    }

    fn of_object(field: &TestField<'_>) -> Result<Self, TestsError> {
        let pattern = Some(field.get("pattern")?).filter(TestField::is_set).map_or_else(|| field.get("name"), Ok)?;
        Self::read(&pattern, &TestVariables::default())
    }

    fn calls<'a>(&'a self, calls: &'a [ToolCall]) -> impl Iterator<Item = &'a ToolCall> {
        calls.iter().filter(|call| self.matches(&call.name))
    }

    fn matches(&self, name: &str) -> bool {
        let name: Vec<char> = name.to_lowercase().chars().collect();
        // Whether the pattern so far matches the first characters of the name, by their number.
        let mut ends = Vec::from_iter((0..=name.len()).map(|length| length == 0));
        for wanted in &self.0 {
            if *wanted == '*' {
                (1..ends.len()).for_each(|length| ends[length] |= ends[length - 1]);
            } else {
                ends.rotate_right(1);
                ends[0] = false;
                ends[1..].iter_mut().zip(&name).for_each(|(end, c)| *end &= *wanted == '?' || wanted == c);
            }
        }
        ends[name.len()]
    }
}

impl ExpectedArguments {
    fn are_met_by(&self, actual: &Value) -> bool {
        let is_default = |key: &str, value: &Value| self.defaults.get(key).is_some_and(|it| is_same_json(it, value));
        let (actual, expected) =
            (self.without_ignored(actual, is_default), self.without_ignored(&self.values, |_, _| false));
        if self.is_exact { is_same_json(&actual, &expected) } else { includes(&actual, &expected) }
    }

    fn without_ignored(&self, arguments: &Value, is_dropped: impl Fn(&str, &Value) -> bool) -> Value {
        let Value::Object(fields) = arguments else { return arguments.clone() };
        let is_ignored = |key: &str| {
            self.ignored.iter().any(|it| it == key || it.contains(['*', '?']) && NamePattern::new(it).matches(key))
        };
        let kept = fields.iter().filter(|(key, value)| !is_ignored(key) && !is_dropped(key, value));
        Map::from_iter(kept.map(|(key, value)| (key.clone(), value.clone()))).into()
    }
}

/// Whether `actual` has all fields of `expected`, at any depth. Lists must have the same length.
fn includes(actual: &Value, expected: &Value) -> bool {
    match (actual, expected) {
        (Value::Object(actual), Value::Object(expected)) => {
            expected.iter().all(|(key, expected)| actual.get(key).is_some_and(|actual| includes(actual, expected)))
        }
        (Value::Array(actual), Value::Array(expected)) => {
            actual.len() == expected.len() && actual.iter().zip(expected).all(|(one, other)| includes(one, other))
        }
        _ => is_same_json(actual, expected),
    }
}

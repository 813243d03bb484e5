//! JSON in answers, and its schemas.

use std::fmt;
use std::sync::Arc;

use boon::{CompileError, Compiler, Draft, SchemaIndex, Schemas, SchemeUrlLoader, ValidationError};
use serde_json::{Deserializer, Value, json};

use super::field::{MAX_QUOTED, TestField, TestsError};
use super::variables::{TestVariables, within_limit};
use serin_base::spelling::nearest;
use serin_base::text::{one_line, shorten};

/// The maximum number of values in a schema, with each `$ref` replaced by what it names. References
/// could otherwise double the time of a validation with each line.
const MAX_SCHEMA_VALUES: usize = 2000;

/// The maximum depth of a schema with its references. A circle ends here.
const MAX_SCHEMA_DEPTH: usize = 64;

/// The keywords that change what a reference names.
const DYNAMIC_KEYWORDS: [&str; 4] = ["$id", "id", "$dynamicRef", "$recursiveRef"];

/// The keywords that a misspelt one is compared with.
const KEYWORDS: &str = "$defs $ref additionalItems additionalProperties allOf anyOf const contains enum exclusiveMaximum \
    exclusiveMinimum format items maxContains maxItems maxLength maxProperties maximum minContains minItems minLength \
    minProperties minimum multipleOf oneOf pattern patternProperties properties required type uniqueItems";

/// The names of a schema and of its wrapper. Nothing is loaded from them.
const SCHEMA_URL: &str = "serin://tests/schema";
const WRAPPER_URL: &str = "serin://tests/wrapper";

/// `value` of `is-json` and `contains-json`.
#[derive(Clone)]
pub(super) struct JsonSchema {
    written: Value,
    compiled: Arc<(Schemas, SchemaIndex)>,
}

impl JsonSchema {
    /// Reads an object, or YAML in a string. `None`: the field is missing or empty.
    pub(super) fn read(field: &TestField<'_>, variables: &TestVariables) -> Result<Option<Self>, TestsError> {
        let written = match field.value {
            Value::Null => return Ok(None),
            Value::String(text) if text.is_empty() => return Ok(None),
            Value::String(_) => serde_saphyr::from_str(&variables.fill(field)?).unwrap_or_default(),
            other => within_limit(field, other.to_string()).map(|_| other.clone())?,
        };
        if !written.is_object() {
            return Err(field.error("expected a JSON schema").hint("write an object, such as {required: [id]}"));
        }
        let checked = check_size(&written, &written, 0, &mut 0).and_then(|()| check_spelling(&written));
        let checked = checked.and_then(|()| compile(&written));
        let compiled = checked.map_err(|why| field.error(format!("invalid schema: {why}")))?;
        Ok(Some(Self { written, compiled: Arc::new(compiled) }))
    }

    pub(super) fn accepts(&self, value: &Value) -> bool {
        self.compiled.0.validate(value, self.compiled.1).is_ok()
    }
}

/// Counts the values of `part` into `seen`, also those that its references name in `root`.
fn check_size(root: &Value, part: &Value, depth: usize, seen: &mut usize) -> Result<(), String> {
    *seen += 1;
    if *seen > MAX_SCHEMA_VALUES || depth > MAX_SCHEMA_DEPTH {
        return Err(format!("it refers to itself, or has more than {MAX_SCHEMA_VALUES} values with its references"));
    }
    let is_dynamic = |keyword: &&str| part[keyword].is_string() && (depth > 0 || keyword.ends_with("Ref"));
    if let Some(keyword) = DYNAMIC_KEYWORDS.into_iter().find(is_dynamic) {
        return Err(format!("`{keyword}` is not supported within a schema"));
    }
    let named = part["$ref"].as_str().map(|reference| {
        let named = reference.strip_prefix('#').filter(|it| !it.contains('%')).and_then(|it| root.pointer(it));
        named.ok_or_else(|| format!("$ref {:?} must name a part of this schema", shorten(reference, MAX_QUOTED)))
    });
    let fields = part.as_object().into_iter().flat_map(|fields| fields.values());
    let mut children = part.as_array().into_iter().flatten().chain(fields).chain(named.transpose()?);
    children.try_for_each(|child| check_size(root, child, depth + 1, seen))
}

/// Refuses a misspelt keyword, which the library would ignore.
fn check_spelling(schema: &Value) -> Result<(), String> {
    for (keyword, value) in schema.as_object().into_iter().flatten() {
        let is_known = KEYWORDS.split(' ').any(|known| known == keyword);
        if let Some(meant) = nearest(keyword, KEYWORDS.split(' ')).filter(|_| !is_known) {
            return Err(format!("unknown keyword {keyword:?}; did you mean {meant:?}?"));
        }
        match (keyword.as_str(), value) {
            ("const" | "default" | "enum" | "examples" | "dependencies", _) => {}
            ("properties" | "patternProperties" | "definitions" | "$defs", Value::Object(named)) => {
                named.values().try_for_each(check_spelling)?;
            }
            (_, Value::Array(items)) => items.iter().try_for_each(check_spelling)?,
            _ => check_spelling(value)?,
        }
    }
    Ok(())
}

/// Draft 7 with formats, as in promptfoo.
fn compile(schema: &Value) -> Result<(Schemas, SchemaIndex), String> {
    let (mut schemas, mut compiler) = (Schemas::new(), Compiler::new());
    // The default loader reads files.
    compiler.use_loader(Box::new(SchemeUrlLoader::new()));
    compiler.set_default_draft(Draft::V7);
    compiler.enable_format_assertions();
    // Within `not`, the library stops at the first error instead of collecting all of them.
    let wrapper = json!({"not": {"not": {"$ref": SCHEMA_URL}}});
    compiler.add_resource(SCHEMA_URL, schema.clone()).map_err(describe)?;
    compiler.add_resource(WRAPPER_URL, wrapper).map_err(describe)?;
    let index = compiler.compile(WRAPPER_URL, &mut schemas).map_err(describe)?;
    Ok((schemas, index))
}

fn describe(error: CompileError) -> String {
    fn innermost(error: &ValidationError<'_, '_>) -> String {
        error.causes.first().map_or_else(|| error.to_string(), innermost)
    }
    let text = if let CompileError::ValidationError { src, .. } = &error { innermost(src) } else { error.to_string() };
    shorten(&one_line(&text.replace(SCHEMA_URL, "")), 3 * MAX_QUOTED)
}

impl PartialEq for JsonSchema {
    fn eq(&self, other: &Self) -> bool {
        self.written == other.written
    }
}

impl fmt::Debug for JsonSchema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.written)
    }
}

/// The JSON objects within a text, but not those within another object.
pub(super) fn objects_in(mut text: &str) -> impl Iterator<Item = Value> {
    std::iter::from_fn(move || {
        loop {
            text = &text[text.find('{')?..];
            let mut values = Deserializer::from_str(text).into_iter::<Value>();
            let object = values.next()?.ok();
            text = &text[if object.is_some() { values.byte_offset() } else { 1 }..];
            if object.is_some() {
                return object;
            }
        }
    })
}

/// As in JavaScript, 1 equals 1.0, and 0 is not -0.
pub(super) fn is_same_json(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Number(one), Value::Number(other)) => {
            one.as_f64().map(f64::to_bits) == other.as_f64().map(f64::to_bits)
        }
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| is_same_json(one, other))
        }
        (Value::Object(one), Value::Object(other)) => {
            one.len() == other.len()
                && one.iter().all(|(key, one)| other.get(key).is_some_and(|it| is_same_json(one, it)))
        }
        _ => one == other,
    }
}

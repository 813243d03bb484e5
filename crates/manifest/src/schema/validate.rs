//! Validates a document against a schema.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde_json::{Number, Value};

use serin_api::prompt_pack::parse_version;
use serin_api::version::FIELDS;
use serin_base::spelling::{did_you_mean, nearest, suggestion};

use super::{ListType, Schema, Type};
use crate::syntax::{CheckRule, Content, Diagnostic, MAX_DIAGNOSTICS, Node, Position, QUOTE_IT, path_part, quote};

/// The errors in `node`, which is the field `path`. `key_at` is the position for missing fields.
pub(crate) fn validate(node: &Node, schema: &Schema, path: &[&str], key_at: Position) -> Vec<Diagnostic> {
    let mut validator = Validator::new(Format::Manifest);
    for key in path {
        validator.enter(key);
    }
    validator.check(node, schema, key_at);
    validator.errors
}

/// Schemas that refer to each other by name.
pub(crate) type NamedSchemas = BTreeMap<String, Schema>;

/// The errors in a JSON file that is no manifest. `schema` can refer to `named`.
pub(crate) fn validate_json(node: &Node, schema: &Schema, named: &NamedSchemas) -> Vec<Diagnostic> {
    let mut validator = Validator::new(Format::Json(named));
    validator.check(node, schema, node.at);
    validator.errors
}

/// Removes fields that are null but not nullable, as the API server does.
pub(crate) fn prune_nulls(value: &mut Value, schema: &Schema) {
    match value {
        Value::Object(map) => {
            map.retain(|key, value| !value.is_null() || schema.field(key).is_none_or(|schema| schema.nullable));
            for (key, value) in map {
                if let Some(schema) = schema.field(key) {
                    prune_nulls(value, schema);
                }
            }
        }
        Value::Array(items) => {
            if let Some(schema) = &schema.items {
                items.iter_mut().for_each(|item| prune_nulls(item, schema));
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[derive(Clone, Copy)]
enum Format<'s> {
    /// Most likely YAML. The API server treats a field that is null as absent.
    Manifest,
    /// Null is a value like any other.
    Json(&'s NamedSchemas),
}

struct Validator<'s> {
    format: Format<'s>,
    /// The parts of the current field's path.
    path: Vec<String>,
    /// The schemas of the objects around the current field, for hints about indentation.
    parents: Vec<&'s Schema>,
    errors: Vec<Diagnostic>,
}

impl<'s> Validator<'s> {
    fn new(format: Format<'s>) -> Self {
        Self { format, path: Vec::new(), parents: Vec::new(), errors: Vec::new() }
    }

    fn is_json(&self) -> bool {
        matches!(self.format, Format::Json(_))
    }

    fn named(&self, name: &str) -> Option<&'s Schema> {
        let Format::Json(named) = self.format else { return None };
        Some(&named[name])
    }

    /// The schema that `schema` is another name for, or else `schema`.
    fn resolve(&self, schema: &'s Schema) -> &'s Schema {
        let [name] = &schema.forms[..] else { return schema };
        self.named(name).unwrap_or(schema)
    }

    fn enter(&mut self, key: &str) {
        self.path.push(path_part(key, self.path.is_empty()));
    }

    fn report(&mut self, at: Position, rule: CheckRule, message: String, hint: Option<String>) {
        if self.errors.len() < MAX_DIAGNOSTICS {
            let error = Diagnostic::new(at, rule, self.path.concat(), message);
            self.errors.push(Diagnostic { hint, ..error });
        }
    }

    fn invalid(&mut self, at: Position, message: String) {
        self.report(at, CheckRule::InvalidField, message, None);
    }

    fn check(&mut self, node: &Node, schema: &'s Schema, key_at: Position) {
        let (schema, errors_before) = (self.resolve(schema), self.errors.len());
        if errors_before >= MAX_DIAGNOSTICS || matches!(node.content, Content::Null) && schema.nullable {
            return;
        }
        if !schema.allows_type_of(node) {
            return self.wrong_type(node, schema);
        }
        if !schema.choices.is_empty() {
            self.check_choices(node, schema);
        }
        match &node.content {
            Content::Map(_) => self.check_object(node, schema, key_at),
            Content::List(items) => self.check_list(items, schema, key_at),
            Content::String(text) => self.check_string(node.at, text, schema),
            Content::Number(number) => self.check_number(node.at, number, schema),
            Content::Null | Content::Bool(_) => {}
        }
        if !schema.forms.is_empty() && self.errors.len() == errors_before {
            self.check_forms(node, schema, key_at);
        }
    }

    /// Checks that exactly one form matches. If none does, reports the errors of the closest.
    fn check_forms(&mut self, node: &Node, schema: &'s Schema, key_at: Position) {
        let earlier = std::mem::take(&mut self.errors);
        let (mut matching, mut failed) = (Vec::new(), Vec::new());
        for name in &schema.forms {
            let Some(form) = self.named(name) else { continue };
            self.check(node, form, key_at);
            match std::mem::take(&mut self.errors) {
                errors if errors.is_empty() => matching.push(name.as_str()),
                errors => failed.push((form, errors)),
            }
        }
        self.errors = earlier;
        if matching.is_empty() {
            let closest = failed.into_iter().rev().max_by_key(|(form, _)| form.similarity(node));
            self.errors.extend(closest.into_iter().flat_map(|(_, errors)| errors));
            self.errors.truncate(MAX_DIAGNOSTICS);
        } else if matching.len() > 1 {
            self.invalid(key_at, format!("must match only one form, but matches: {}", matching.join(", ")));
        }
    }

    fn wrong_type(&mut self, node: &Node, schema: &Schema) {
        let expected = match schema.kind {
            Some(Type::Object) => "an object",
            Some(Type::Array) => "a list",
            Some(Type::String) => "a string",
            Some(Type::Integer) => "an integer",
            Some(Type::Number) => "a number",
            Some(Type::Boolean) => "a boolean",
            None => "an integer or a string",
        };
        let found = match &node.content {
            Content::String(text) => format!("the string {}", quote(text)),
            Content::Number(number) if schema.kind != Some(Type::String) => number.to_string(),
            _ => node.type_name().to_owned(),
        };
        let field = self.path.last().map_or("", String::as_str);
        let is_percentage = field.ends_with("Weight") || field.ends_with("Percentage");
        let hint = match (&node.content, schema.kind) {
            (Content::Number(number), Some(Type::String))
                if matches!(field, ".duration" | ".cooldown" | ".interval") =>
            {
                Some(format!("add a unit, such as {number}s or {number}m"))
            }
            (Content::String(text), Some(Type::Object)) if field == ".pause" => {
                Some(format!("write `pause: {{ duration: {text} }}`"))
            }
            (Content::Bool(_) | Content::Number(_), Some(Type::String)) => Some(QUOTE_IT.to_owned()),
            (Content::String(text), Some(Type::Integer | Type::Number)) if text.trim().parse::<i64>().is_ok() => {
                Some(format!("write {} without quotes", text.trim()))
            }
            (Content::String(text), Some(Type::Integer)) if text.ends_with('%') && is_percentage => {
                let number = text.trim_end_matches('%').trim().parse::<i64>().ok();
                number.map(|number| format!("write {number}, without the percent sign"))
            }
            (Content::String(text), Some(Type::Boolean)) if matches!(text.as_str(), "true" | "false") => {
                Some(format!("write {text} without quotes"))
            }
            (Content::Number(_), Some(Type::Integer)) if field == ".setWeight" => {
                Some("a weight is a whole number of percent, such as 25".to_owned())
            }
            _ if self.is_json() => None,
            (Content::Map(_), Some(Type::Array)) => Some("begin each item with `- `".to_owned()),
            (Content::List(_), Some(Type::Object)) => Some("remove the `- `".to_owned()),
            _ => None,
        };
        self.report(node.at, CheckRule::InvalidField, format!("expected {expected}, got {found}"), hint);
    }

    fn check_choices(&mut self, node: &Node, schema: &Schema) {
        let value = node.clone().into_value();
        if schema.choices.contains(&value) {
            return;
        }
        let hint = value.as_str().and_then(|text| did_you_mean(text, schema.choices.iter().filter_map(Value::as_str)));
        let found = value.as_str().map_or_else(|| value.to_string(), quote);
        let supported = schema.choices.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let message = format!("unsupported value {found}: supported values: {supported}");
        self.report(node.at, CheckRule::InvalidField, message, hint);
    }

    fn check_object(&mut self, node: &Node, schema: &'s Schema, key_at: Position) {
        let Content::Map(entries) = &node.content else { return };
        let is_json = self.is_json();
        let is_set = |name: &String| if is_json { node.get(name).is_some() } else { node.is_set(name) };
        if !schema.required_any.is_empty() && !schema.required_any.iter().any(is_set) {
            let message = format!("{} is required", schema.required_any.join(" or "));
            self.report(key_at, CheckRule::MissingField, message, None);
        }
        match schema.min_properties.filter(|min| entries.len() < *min) {
            Some(1) => self.invalid(key_at, "must not be empty".to_owned()),
            Some(min) => self.invalid(key_at, format!("must have at least {min} fields, got {}", entries.len())),
            None => {}
        }
        for name in schema.required.iter().filter(|name| !is_set(name)) {
            let at = node.entry(name).map_or(key_at, |entry| entry.key_at);
            self.enter(name);
            let is_list = schema.field(name).is_some_and(|field| field.kind == Some(Type::Array));
            let message = match node.entry(name) {
                // `steps:` without items is null.
                Some(_) if is_list => at_least_one(name),
                _ => "this field is required".to_owned(),
            };
            self.report(at, CheckRule::MissingField, message, None);
            self.path.pop();
        }
        let present: HashSet<&str> = entries.iter().map(|entry| entry.key.as_str()).collect();
        self.parents.push(schema);
        for entry in entries {
            self.enter(&entry.key);
            match schema.field(&entry.key) {
                Some(_) if !is_json && matches!(entry.value.content, Content::Null) => {}
                Some(field) => self.check(&entry.value, field, entry.key_at),
                None => self.check_unknown(entry.key_at, &entry.key, &present, schema),
            }
            self.path.pop();
        }
        self.parents.pop();
    }

    fn check_unknown(&mut self, at: Position, key: &str, present: &HashSet<&str>, schema: &'s Schema) {
        let is_allowed = schema.allows_other_fields || schema.is_open() && schema.properties.is_empty();
        if is_allowed || self.errors.len() >= MAX_DIAGNOSTICS {
            return;
        }
        let fields = schema.properties.keys().map(String::as_str);
        let suggestion = renamed(&self.path.concat())
            .or_else(|| edit_instead(&self.path.concat()))
            .or_else(|| did_you_mean(key, fields.clone().filter(|name| !present.contains(name))));
        // An open schema keeps unknown fields, because another version of Omnia may have them. One
        // that is close to a known field is most likely misspelt.
        let is_kept = schema.is_open() && suggestion.is_none();
        let rule = if is_kept { CheckRule::Suspicious } else { CheckRule::UnknownField };
        let hint = suggestion.or_else(|| self.indentation_hint(key, schema)).or_else(|| {
            let fields: Vec<&str> = fields.collect();
            (1..=8).contains(&fields.len()).then(|| format!("expected one of {}", fields.join(", ")))
        });
        self.report(at, rule, format!("unknown field {}", quote(key)), hint);
    }

    /// A hint for a field that a child or a parent of this object has.
    fn indentation_hint(&self, key: &str, schema: &'s Schema) -> Option<String> {
        let children = || schema.properties.iter().map(|(name, child)| (name, &self.resolve(child).properties));
        let exact = children().find_map(|(name, fields)| fields.contains_key(key).then_some((name, key)));
        let misspelt =
            || children().find_map(|(name, fields)| Some((name, nearest(key, fields.keys().map(String::as_str))?)));
        if let Some((name, key)) = exact.or_else(|| self.is_json().then(misspelt).flatten()) {
            let path = format!("{}.{name}.{key}", self.path[..self.path.len() - 1].concat());
            return Some(suggestion(path.trim_start_matches('.')));
        }
        let is_parent_field = self.parents.iter().rev().skip(1).any(|parent| parent.properties.contains_key(key));
        let fix = if self.is_json() { "move it there" } else { "indent it less" };
        is_parent_field.then(|| format!("`{key}` is a field of a parent object: {fix}"))
    }

    fn check_list(&mut self, items: &[Node], schema: &'s Schema, key_at: Position) {
        let got = items.len();
        match schema.min_items.filter(|min| got < *min) {
            Some(1) => self.invalid(key_at, at_least_one(self.path.last().map_or("", String::as_str))),
            Some(min) => self.invalid(key_at, format!("must have at least {min} items, got {got}")),
            None => {}
        }
        if let Some(max) = schema.max_items.filter(|max| got > *max) {
            self.invalid(key_at, format!("must have at most {max} items, got {got}"));
        }
        let mut first_lines: HashMap<String, u32> = HashMap::new();
        for (i, item) in items.iter().enumerate() {
            self.path.push(format!("[{i}]"));
            if let Some(identity) = identity(item, schema)
                && let Some(line) = first_lines.insert(identity.clone(), item.at.line)
            {
                self.invalid(item.at, format!("duplicate {identity}, first set on line {line}"));
            }
            if let Some(schema) = &schema.items {
                self.check(item, schema, item.at);
            }
            self.path.pop();
        }
    }

    fn check_string(&mut self, at: Position, text: &str, schema: &Schema) {
        let length = text.chars().count();
        match schema.min_length.filter(|min| length < *min) {
            Some(1) => return self.invalid(at, "must not be empty".to_owned()),
            Some(min) => return self.invalid(at, format!("must have at least {min} characters, got {length}")),
            None => {}
        }
        if let Some(max) = schema.max_length.filter(|max| length > *max) {
            self.invalid(at, format!("must have at most {max} characters, got {length}"));
        }
        if let Some(pattern) = schema.pattern.as_ref().filter(|pattern| !pattern.is_match(text)) {
            let words = schema.pattern_in_words.clone().unwrap_or_else(|| describe_pattern(pattern.as_str()));
            self.invalid(at, format!("invalid value {}: must {words}", quote(text)));
        }
        let expected = match schema.format.as_deref() {
            Some("date-time") if text.parse::<jiff::Timestamp>().is_err() => "a time such as 2026-01-31T12:00:00Z",
            Some("date") if !text.parse::<jiff::civil::Date>().is_ok_and(|date| date.to_string() == text) => {
                "a date such as 2026-01-31"
            }
            Some("semver") if parse_version(text).is_err() => "a semantic version such as 1.2.3 or 1.2.3-rc.1",
            _ => return,
        };
        self.invalid(at, format!("invalid value {}: must be {expected}", quote(text)));
    }

    fn check_number(&mut self, at: Position, number: &Number, schema: &Schema) {
        let value = number.as_f64().unwrap_or_default();
        let range = match (schema.minimum, schema.maximum) {
            (Some(min), Some(max)) if value < min || value > max => format!("between {min} and {max}"),
            (Some(min), None) if value < min => format!("at least {min}"),
            (None, Some(max)) if value > max => format!("at most {max}"),
            _ => match schema.format.as_deref() {
                Some("int32") if number.as_i64().is_none_or(|n| i32::try_from(n).is_err()) => "a 32-bit integer".into(),
                Some("int64") if number.as_i64().is_none() => "a 64-bit integer".into(),
                _ => return,
            },
        };
        self.invalid(at, format!("must be {range}, got {number}"));
    }
}

impl Schema {
    fn allows_type_of(&self, node: &Node) -> bool {
        let is_integer = |number: &Number| !number.is_f64();
        match (&node.content, self.kind) {
            (Content::String(_), _) if self.is_int_or_string => true,
            (Content::Number(number), _) if self.is_int_or_string => is_integer(number),
            (_, None) => !self.is_int_or_string,
            (Content::Map(_), Some(Type::Object))
            | (Content::List(_), Some(Type::Array))
            | (Content::String(_), Some(Type::String))
            | (Content::Number(_), Some(Type::Number))
            | (Content::Bool(_), Some(Type::Boolean)) => true,
            (Content::Number(number), Some(Type::Integer)) => is_integer(number),
            _ => false,
        }
    }

    /// How likely it is that a value was meant to have this form: by its type, by a field such as
    /// `kind` that has only one value, and by the number of known fields.
    fn similarity(&self, node: &Node) -> (bool, bool, usize) {
        let is_tag = |(name, field): (&String, &Self)| matches!(&field.choices[..], [Value::String(only)] if node.text(name) == Some(only));
        let known = self.properties.keys().filter(|name| node.get(name).is_some()).count();
        (self.allows_type_of(node), self.properties.iter().any(is_tag), known)
    }

    /// The schema of a field.
    fn field(&self, key: &str) -> Option<&Self> {
        self.properties.get(key).or(self.additional_properties.as_deref())
    }

    /// Whether unknown fields are allowed.
    fn is_open(&self) -> bool {
        self.preserves_unknown
            || (self.properties.is_empty() && self.additional_properties.is_none() && self.kind != Some(Type::Object))
    }
}

/// What must be unique among the items of a list, such as `name "default"`.
fn identity(item: &Node, schema: &Schema) -> Option<String> {
    match schema.list_type {
        ListType::Atomic => None,
        ListType::Set => match &item.content {
            Content::String(text) => Some(format!("value {}", quote(text))),
            Content::Number(number) => Some(format!("value {number}")),
            _ => None,
        },
        ListType::Map => {
            let keys = schema.list_map_keys.iter().map(|key| Some(format!("{key} {:?}", item.text(key)?)));
            keys.collect::<Option<Vec<_>>>().map(|keys| keys.join(", "))
        }
    }
}

/// The error for an empty list, such as `steps`.
fn at_least_one(list: &str) -> String {
    format!("must have at least one {}", list.trim_start_matches('.').trim_end_matches('s'))
}

/// A hint for a field of an AgentRuntime that older versions of Omnia have under another name. API
/// servers with a newer CRD drop such a field without an error.
fn renamed(path: &str) -> Option<String> {
    let now = match path {
        "spec.facade" => "`facades`, a list",
        "spec.provider" | "spec.providerRef" => {
            "`providers`, a list with items such as `{ name: default, providerRef: { name: ... } }`"
        }
        "spec.session" => "`context`",
        "spec.rollout.candidate.promptPackVersion" => "`promptPackRef: { name: ..., version: ... }`",
        _ => return None,
    };
    Some(format!("this field was renamed: use {now}"))
}

/// The hint for a field of the pods in a candidate. In the spec alone, it would reach all pods.
fn edit_instead(path: &str) -> Option<String> {
    let name = path.strip_prefix("spec.rollout.candidate.")?;
    let mut of_pods = FIELDS.iter().filter(|field| field.in_candidate().is_none());
    of_pods
        .any(|field| field.path.split(['.', '[']).next() == Some(name))
        .then(|| format!("to roll out a change of `spec.{name}`, edit it there, with `rollout.preset: safe`"))
}

/// The patterns of the CRDs in words.
fn describe_pattern(pattern: &str) -> String {
    match pattern {
        r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$" | r"^[a-z0-9]([a-z0-9-]*[a-z0-9])?$" => {
            "consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character"
                .to_owned()
        }
        r"^[^\x00-\x1f\x7f-\x9f]*$" => "not contain line breaks or other control characters".to_owned(),
        "^/[!-~]*$" => "be a path that starts with `/` and has no spaces".to_owned(),
        _ if pattern.starts_with("^v?([0-9]+)") => "be a semantic version such as 1.2.3 or 1.2.3-rc.1".to_owned(),
        _ => format!("match the pattern {pattern}"),
    }
}

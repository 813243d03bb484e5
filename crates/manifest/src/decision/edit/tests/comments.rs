//! Edits of generated manifests in many styles. Each comment stays beside the field that it is
//! about, or goes with it.

use std::collections::BTreeMap;

use serde_json::json;

use super::*;

#[test]
fn comments_stay_beside_their_fields() {
    for seed in 1..=200 {
        let mut random = Random(seed);
        let (old, new) = objects(&mut random);
        let list = json!({"apiVersion": "v1", "kind": "List", "items": [old]});
        let text = Writer::write(if random.one_in(4) { &list } else { &old }, &mut random);
        let file = TreePath::new("agent.yaml");
        let found = find_object(&file, text.as_bytes(), &key(), "production").unwrap();
        assert_eq!(*found.object(), Object::from_value(old).unwrap(), "seed {seed}:\n{text}");
        let edited = found.replace(&Object::from_value(new).unwrap());
        let edited = edited.map(|edited| String::from_utf8(edited).unwrap());
        let edited = edited.unwrap_or_else(|blocked| panic!("seed {seed}: {blocked}\n{text}"));

        let ((before, _), (after, fields)) = (comments(&text), comments(&edited));
        for (comment, field) in &before {
            let expected = Some(field).filter(|field| field.is_empty() || fields.contains(field));
            assert_eq!(after.get(comment), expected, "seed {seed}, {comment}:\n{text}\n=== edited\n{edited}");
        }
    }
}

/// Random numbers, the same in each run (xorshift64).
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        for _ in 0..2 {
            self.0 ^= self.0 << 13;
            self.0 ^= self.0 >> 7;
            self.0 ^= self.0 << 17;
        }
        usize::try_from(self.0 >> 33).unwrap() % end
    }

    fn one_in(&mut self, n: usize) -> bool {
        self.below(n) == 0
    }
}

/// An agent before and after a decision.
fn objects(random: &mut Random) -> (Value, Value) {
    let provider = |random: &mut Random, name: &str| {
        let mut provider = json!({"name": name, "providerRef": {"name": format!("model-{}", random.below(3))}});
        if random.one_in(3) {
            provider["role"] = json!("embedding");
        }
        provider
    };
    let providers: Vec<Value> =
        ["one", "two", "three", "four"][..=random.below(4)].iter().map(|name| provider(random, name)).collect();
    let mut new_providers = Vec::new();
    for old in &providers {
        let new = match random.below(4) {
            0 => continue,
            1 => provider(random, old["name"].as_str().unwrap()),
            _ => old.clone(),
        };
        let at = if random.one_in(2) { new_providers.len() } else { random.below(new_providers.len() + 1) };
        new_providers.insert(at, new);
    }
    for name in &["new-1", "new-2"][..random.below(3).max(usize::from(new_providers.is_empty()))] {
        new_providers.insert(random.below(new_providers.len() + 1), provider(random, name));
    }

    let mut old = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1",
        "kind": "AgentRuntime",
        "metadata": {"name": "support-agent"},
        "spec": {
            "promptPackRef": {"name": "support-pack"},
            "providers": providers,
            "rollout": {
                "candidate": {"providerRefs": new_providers},
                "steps": [{"setWeight": 20}, {"pause": {"duration": "5m"}}],
            },
        },
    });
    if random.one_in(2) {
        old["metadata"]["annotations"] = json!({"example.com/owner": "support"});
    }
    if random.one_in(2) {
        old["spec"]["promptPackRef"]["version"] = json!("1.0.0");
    }
    let mut new = old.clone();
    new["spec"]["rollout"].as_object_mut().unwrap().remove("candidate");
    if random.one_in(2) {
        new["metadata"]["annotations"]["omnia.altairalabs.ai/last-rolled-back-version"] = json!("2.0.0");
    } else {
        new["spec"]["promptPackRef"]["version"] = json!("2.0.0");
        new["spec"]["providers"] = Value::Array(new_providers);
    }
    (old, new)
}

/// Writes a manifest in a random style, with numbered comments.
struct Writer<'r> {
    random: &'r mut Random,
    text: String,
    comments: usize,
    indent: usize,
    list_indent: usize,
    /// Lists look like `[{`, `}, {` and `}]`, as in KYAML.
    is_kyaml: bool,
    has_last_comma: bool,
}

impl<'r> Writer<'r> {
    fn write(object: &Value, random: &'r mut Random) -> String {
        let (indent, list_indent) = (2 + 2 * random.below(2), 2 * random.below(2));
        let (is_kyaml, has_last_comma) = (random.one_in(2), random.one_in(2));
        let mut writer =
            Self { random, text: String::new(), comments: 0, indent, list_indent, is_kyaml, has_last_comma };
        writer.block(object, 0, false);
        let newline = if writer.random.one_in(4) { "\r\n" } else { "\n" };
        writer.text.replace('\n', newline)
    }

    fn push(&mut self, column: usize, text: &str) {
        self.text.push_str(&" ".repeat(column));
        self.text.push_str(text);
    }

    fn comment(&mut self, column: usize) {
        self.comments += 1;
        let comment = format!("# {}", self.comments);
        self.push(column, &comment);
    }

    fn end_line(&mut self) {
        if self.random.one_in(3) {
            self.comment(1);
        }
        self.text.push('\n');
    }

    fn comments_above(&mut self, column: usize) {
        if self.random.one_in(8) {
            self.text.push('\n');
            self.comment(column);
            self.text.push_str("\n\n");
        }
        let count = if self.random.one_in(50) { 40 } else { self.random.below(6).saturating_sub(3) };
        for _ in 0..count {
            self.comment(column);
            self.text.push('\n');
        }
    }

    /// The elements of a map or list on lines of their own. The first may follow a dash.
    fn block(&mut self, value: &Value, column: usize, mut is_after_dash: bool) {
        for (key, value) in elements(value, self.random) {
            if !std::mem::take(&mut is_after_dash) {
                self.comments_above(column);
                self.push(column, "");
            }
            match key {
                Some(key) => {
                    self.scalar(&json!(key));
                    self.text.push(':');
                    self.block_value(value, column);
                }
                None if value.is_object() && !self.random.one_in(4) => {
                    self.text.push_str("- ");
                    self.block(value, column + 2, true);
                }
                None => {
                    self.text.push_str("- ");
                    self.flow(value);
                    self.end_line();
                }
            }
            if self.random.one_in(6) && !self.text.ends_with("}]\n") {
                self.comment(column + 1);
                self.text.push('\n');
            }
        }
    }

    fn block_value(&mut self, value: &Value, column: usize) {
        if self.random.one_in(8) {
            let anchor = format!(" &a{}", self.text.len());
            self.text.push_str(&anchor);
        }
        match (value, self.random.below(4)) {
            (Value::Object(_) | Value::Array(_), 0 | 1) => {
                self.end_line();
                let indent = if value.is_array() { self.list_indent } else { self.indent };
                self.block(value, column + indent, false);
            }
            (Value::Object(_) | Value::Array(_), 2) => {
                self.text.push(' ');
                self.spread(value, column);
                self.text.push('\n');
            }
            (Value::String(text), 0) => {
                self.text.push_str(if self.random.one_in(2) { " >-" } else { " |-" });
                self.end_line();
                self.push(column + 2, text);
                self.text.push('\n');
            }
            _ => {
                self.text.push(' ');
                self.flow(value);
                self.end_line();
            }
        }
    }

    /// A map or list in flow style over several lines.
    fn spread(&mut self, value: &Value, column: usize) {
        let elements = elements(value, self.random);
        let is_kyaml = self.is_kyaml && elements.iter().all(|(key, value)| key.is_none() && value.is_object());
        self.text.push(if value.is_array() { '[' } else { '{' });
        if !is_kyaml {
            self.end_line();
        }
        let count = elements.len();
        for (i, (key, value)) in elements.into_iter().enumerate() {
            if is_kyaml {
                self.spread(value, column);
                self.text.push_str(if i + 1 < count { ", " } else { "" });
                continue;
            }
            self.comments_above(column + self.indent);
            self.push(column + self.indent, "");
            if let Some(key) = key {
                self.scalar(&json!(key));
                self.text.push_str(": ");
            }
            if (value.is_object() || value.is_array()) && self.random.one_in(2) {
                self.spread(value, column + self.indent);
            } else {
                self.flow(value);
            }
            if i + 1 < count || self.has_last_comma {
                self.text.push(',');
            }
            self.end_line();
        }
        let column = if is_kyaml { 0 } else { column };
        self.push(column, if value.is_array() { "]" } else { "}" });
    }

    /// A value on one line.
    fn flow(&mut self, value: &Value) {
        let (open, close) = match value {
            Value::Object(_) => ('{', '}'),
            Value::Array(_) => ('[', ']'),
            _ => return self.scalar(value),
        };
        self.text.push(open);
        for (i, (key, value)) in elements(value, self.random).into_iter().enumerate() {
            self.text.push_str(if i > 0 { ", " } else { "" });
            if let Some(key) = key {
                self.scalar(&json!(key));
                self.text.push_str(": ");
            }
            self.flow(value);
        }
        self.text.push(close);
    }

    fn scalar(&mut self, value: &Value) {
        let text = match (value, self.random.below(4)) {
            (Value::String(text), 0) => format!("'{text}'"),
            (Value::String(_), 1) => value.to_string(),
            (Value::String(text), _) => text.clone(),
            _ => value.to_string(),
        };
        self.text.push_str(&text);
    }
}

/// The values of a list, or the values of a map with their keys in random order.
fn elements<'v>(value: &'v Value, random: &mut Random) -> Vec<(Option<&'v str>, &'v Value)> {
    match value {
        Value::Object(map) => {
            let mut elements = Vec::new();
            for (key, value) in map {
                elements.insert(random.below(elements.len() + 1), (Some(key.as_str()), value));
            }
            elements
        }
        Value::Array(items) => items.iter().map(|item| (None, item)).collect(),
        _ => Vec::new(),
    }
}

/// The field that each comment of a manifest is about, and all fields. The field of a comment
/// outside of all fields is empty.
fn comments(text: &str) -> (BTreeMap<&str, String>, Vec<String>) {
    let document = documents(&TreePath::new("a.yaml"), text).unwrap()[0];
    let mut fields = Vec::new();
    find_fields(&parse_document(document, &mut ParseBudget::of_file(text)).unwrap(), "", &mut fields);
    let lines: Vec<&str> = text.lines().collect();
    // The first field of an item may be below its dash.
    let is_first =
        |line: usize, path: &str| !path.ends_with(']') || lines[line].trim_start().starts_with(['-', '{', '}']);
    let first_on = |line: usize| fields.iter().find(|(other, path)| *other == line && is_first(line, path));
    // A comment after `[{` is about the item, and one after `- key: value` is about the key.
    let inner_on = |line: usize| {
        let code = lines[line].split('#').next().unwrap_or_default().trim();
        let is_item = code.ends_with("[{") || code.starts_with("- ") && !code.starts_with("- {");
        let mut on_line = fields.iter().filter(|(other, _)| *other == line);
        if is_item { on_line.nth(1) } else { first_on(line) }
    };
    let column = |line: usize| lines[line].len() - lines[line].trim_start().len();
    let mut comments = BTreeMap::new();
    for (i, line) in lines.iter().enumerate() {
        let Some(start) = line.find('#') else { continue };
        let next = (i..lines.len()).find(|line| !lines[*line].trim_start().starts_with('#'));
        let field = match next.filter(|next| !lines[*next].is_empty()) {
            // The first field of the item is below `- # comment`.
            Some(dash) if lines[dash].trim_start().starts_with("- #") && (dash == i || column(dash) >= start) => {
                let is_about_item = dash != i || lines[i + 1].is_empty();
                fields.iter().find(|(line, path)| *line > dash && path.ends_with(']') == is_about_item)
            }
            // After a closing brace, the comment is about the field that it closes.
            Some(beside) if beside == i => inner_on(i).or_else(|| {
                let is_opening =
                    |line: &usize| column(*line) == column(i) && !lines[*line].trim_start().starts_with('}');
                (0..i).rev().filter(is_opening).find_map(first_on)
            }),
            Some(below) if column(below) >= start => first_on(below),
            // The comment is below the field, or between its values.
            _ => (0..i).rev().find(|line| first_on(*line).is_some() && column(*line) < start).and_then(|line| {
                let is_about_item = lines[line].trim_start().starts_with("- ") && start <= column(line) + 2;
                if is_about_item { first_on(line) } else { inner_on(line) }
            }),
        };
        comments.insert(&line[start..], field.map(|(_, path)| path.clone()).unwrap_or_default());
    }
    (comments, fields.into_iter().map(|(_, path)| path).collect())
}

/// Finds the lines and paths of all fields. Items are known by their name.
fn find_fields(node: &Node, path: &str, fields: &mut Vec<(usize, String)>) {
    let mut add = |line: u32, path: String, value: &Node| {
        fields.push((line as usize - 1, path.clone()));
        find_fields(value, &path, fields);
    };
    match &node.content {
        Content::Map(entries) => {
            entries.iter().for_each(|entry| add(entry.key_at.line, format!("{path}.{}", entry.key), &entry.value));
        }
        Content::List(items) => {
            for (i, item) in items.iter().enumerate() {
                let value = item.clone().into_value();
                add(item.at.line, format!("{path}[{}]", value["name"].as_str().unwrap_or(&i.to_string())), item);
            }
        }
        Content::Null | Content::Bool(_) | Content::Number(_) | Content::String(_) => {}
    }
}

//! A YAML or JSON document as a tree in which every key and value has its position.

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};
use serde_saphyr::{Location, Spanned};

use serin_api::agent_runtime::FieldError;
use serin_api::reader::InvalidFields;

use super::diagnostic::{CheckRule, Diagnostic};
use super::source_text::Position;

/// A value and the position of its first character.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    pub at: Position,
    pub content: Content,
}

/// The value of a [`Node`].
#[derive(Clone, Debug, PartialEq)]
pub enum Content {
    Null,
    Bool(bool),
    Number(Number),
    String(String),
    List(Vec<Node>),
    Map(Vec<MapEntry>),
}

/// One key of an object with its value.
#[derive(Clone, Debug, PartialEq)]
pub struct MapEntry {
    pub key: String,
    pub key_at: Position,
    /// Whether YAML reads the key as a boolean or a number (`on`, `1`), which kubectl turns into a
    /// string.
    pub(crate) is_converted: bool,
    pub value: Node,
}

/// One part of the path to a field.
#[derive(Clone, Debug, PartialEq, Eq)]
enum PathPart {
    Key(String),
    Index(usize),
}

impl Node {
    /// A value whose parts all have the same position.
    pub(crate) fn of_value(value: Value, at: Position) -> Self {
        let entry = |(key, value)| MapEntry { key, key_at: at, is_converted: false, value: Self::of_value(value, at) };
        let content = match value {
            Value::Null => Content::Null,
            Value::Bool(flag) => Content::Bool(flag),
            Value::Number(number) => Content::Number(number),
            Value::String(text) => Content::String(text),
            Value::Array(items) => Content::List(items.into_iter().map(|item| Self::of_value(item, at)).collect()),
            Value::Object(fields) => Content::Map(fields.into_iter().map(entry).collect()),
        };
        Self { at, content }
    }

    /// The entry `key` of an object. Of duplicate keys the last one counts, as in kubectl.
    pub(crate) fn entry(&self, key: &str) -> Option<&MapEntry> {
        match &self.content {
            Content::Map(entries) => entries.iter().rev().find(|entry| entry.key == key),
            _ => None,
        }
    }

    /// The value of `key`.
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        self.entry(key).map(|entry| &entry.value)
    }

    /// Whether `key` has a value other than null.
    pub(crate) fn is_set(&self, key: &str) -> bool {
        self.get(key).is_some_and(|value| !matches!(value.content, Content::Null))
    }

    /// The items of the list `key`; empty if it is not a list.
    pub(crate) fn items(&self, key: &str) -> &[Self] {
        match self.get(key).map(|node| &node.content) {
            Some(Content::List(items)) => items,
            _ => &[],
        }
    }

    /// The entries of the object `key`; empty if it is not an object.
    pub(crate) fn entries(&self, key: &str) -> &[MapEntry] {
        match self.get(key).map(|node| &node.content) {
            Some(Content::Map(entries)) => entries,
            _ => &[],
        }
    }

    /// The string `key`.
    pub(crate) fn text(&self, key: &str) -> Option<&str> {
        match &self.get(key)?.content {
            Content::String(text) => Some(text),
            _ => None,
        }
    }

    /// The position for a diagnostic about the field `path`: its value, or the key of the closest
    /// parent that exists.
    pub fn locate(&self, path: &str) -> Position {
        self.locate_parts(&parse_path(path))
    }

    /// The same for a JSON pointer.
    pub fn locate_pointer(&self, pointer: &str) -> Position {
        let part = |part: &str| {
            part.parse().map_or_else(|_| PathPart::Key(part.replace("~1", "/").replace("~0", "~")), PathPart::Index)
        };
        self.locate_parts(&pointer.split('/').skip(1).map(part).collect::<Vec<_>>())
    }

    fn locate_parts(&self, parts: &[PathPart]) -> Position {
        let mut node = self;
        let mut position = self.at;
        for (i, part) in parts.iter().enumerate() {
            match (part, &node.content) {
                (PathPart::Key(key), _) => {
                    let Some(entry) = node.entry(key) else { return position };
                    let is_scalar = !matches!(entry.value.content, Content::List(_) | Content::Map(_) | Content::Null);
                    position = if i + 1 == parts.len() && is_scalar { entry.value.at } else { entry.key_at };
                    node = &entry.value;
                }
                (PathPart::Index(index), Content::List(items)) => {
                    let Some(item) = items.get(*index) else { return position };
                    position = item.at;
                    node = item;
                }
                (PathPart::Index(_), _) => return position,
            }
        }
        position
    }

    /// A diagnostic about the field `path` of this object.
    pub(crate) fn diagnostic(&self, rule: CheckRule, path: &str, message: impl Into<String>) -> Diagnostic {
        Diagnostic::new(self.locate(path), rule, path, message)
    }

    /// One diagnostic for each invalid field.
    pub(crate) fn diagnostics(&self, InvalidFields { errors, hints }: InvalidFields) -> Vec<Diagnostic> {
        let diagnostic = |FieldError { path, why }| Diagnostic {
            hint: hints.get(&path).cloned(),
            ..self.diagnostic(CheckRule::InvalidField, &path, why)
        };
        errors.into_iter().map(diagnostic).collect()
    }

    /// The value without positions.
    pub fn into_value(self) -> Value {
        match self.content {
            Content::Null => Value::Null,
            Content::Bool(value) => Value::Bool(value),
            Content::Number(value) => Value::Number(value),
            Content::String(value) => Value::String(value),
            Content::List(items) => Value::Array(items.into_iter().map(Self::into_value).collect()),
            Content::Map(entries) => Value::Object(
                entries.into_iter().map(|entry| (entry.key, entry.value.into_value())).collect::<Map<_, _>>(),
            ),
        }
    }

    /// The type of the value, for messages: `a string`.
    pub(crate) fn type_name(&self) -> &'static str {
        match &self.content {
            Content::Null => "null",
            Content::Bool(_) => "a boolean",
            Content::Number(_) => "a number",
            Content::String(_) => "a string",
            Content::List(_) => "a list",
            Content::Map(_) => "an object",
        }
    }

    /// The number of nodes in the tree, and the bytes of their strings.
    pub(crate) fn size(&self) -> (usize, usize) {
        match &self.content {
            Content::String(text) => (1, text.len()),
            Content::List(items) => {
                items.iter().map(Self::size).fold((1, 0), |sum, size| (sum.0 + size.0, sum.1 + size.1))
            }
            Content::Map(entries) => entries.iter().fold((1, 0), |sum, entry| {
                let (nodes, bytes) = entry.value.size();
                (sum.0 + nodes + 1, sum.1 + bytes + entry.key.len())
            }),
            Content::Null | Content::Bool(_) | Content::Number(_) => (1, 0),
        }
    }
}

/// A string in quotes for a message, cut to 60 characters.
pub(crate) fn quote(text: &str) -> String {
    const MAX_CHARS: usize = 60;
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{:?}...", &text[..end]),
        None => format!("{text:?}"),
    }
}

/// Longer keys are cut in field paths. Each diagnostic has its whole path, and a key may be as long
/// as its file.
const MAX_KEY_CHARS: usize = 100;

/// The part of a field path for `key`: `.key`, or `[key]` if the key has dots or other special
/// characters.
pub(crate) fn path_part(key: &str, is_first: bool) -> String {
    if let Some((end, _)) = key.char_indices().nth(MAX_KEY_CHARS) {
        return format!("[{}...]", &key[..end]);
    }
    let is_plain = key.starts_with(|c: char| c.is_alphanumeric() || c == '_')
        && key.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '-'));
    match (is_plain, is_first) {
        (true, true) => key.to_owned(),
        (true, false) => format!(".{key}"),
        (false, _) => format!("[{key}]"),
    }
}

/// A field path as a JSON pointer.
pub fn pointer_of(path: &str) -> String {
    let part = |part: PathPart| match part {
        PathPart::Key(key) => format!("/{}", key.replace('~', "~0").replace('/', "~1")),
        PathPart::Index(index) => format!("/{index}"),
    };
    parse_path(path).into_iter().map(part).collect()
}

/// Splits a field path such as `spec.rollout.steps[1].setWeight`.
fn parse_path(path: &str) -> Vec<PathPart> {
    let mut parts = Vec::new();
    let mut rest = path;
    while !rest.is_empty() {
        if let Some((inner, tail)) = rest.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            parts.push(inner.parse().map_or_else(|_| PathPart::Key(inner.to_owned()), PathPart::Index));
            rest = tail;
        } else {
            rest = rest.strip_prefix('.').unwrap_or(rest);
            let (key, tail) = rest.split_at(rest.find(['.', '[']).unwrap_or(rest.len()));
            if key.is_empty() {
                return parts;
            }
            parts.push(PathPart::Key(key.to_owned()));
            rest = tail;
        }
    }
    parts
}

fn position(location: Location) -> Position {
    let number = |n: u64| u32::try_from(n).unwrap_or(u32::MAX).max(1);
    Position { line: number(location.line()), column: number(location.column()) }
}

/// The node of a value. For an alias, the position is that of the anchored value, where people can
/// change it.
pub(crate) fn from_spanned(spanned: Spanned<Tree>) -> Node {
    Node { at: position(spanned.defined), content: spanned.value.0 }
}

/// The content of a node, as serde reads it.
pub(crate) struct Tree(Content);

impl<'de> Deserialize<'de> for Tree {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TreeVisitor)
    }
}

struct TreeVisitor;

impl<'de> Visitor<'de> for TreeVisitor {
    type Value = Tree;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a value")
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Tree, E> {
        Ok(Tree(Content::Bool(value)))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Tree, E> {
        Ok(Tree(Content::Number(value.into())))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Tree, E> {
        Ok(Tree(Content::Number(value.into())))
    }

    // kubectl reads an integer of more than 64 bits as a float.
    fn visit_i128<E: Error>(self, value: i128) -> Result<Tree, E> {
        self.visit_f64(value as f64)
    }

    fn visit_u128<E: Error>(self, value: u128) -> Result<Tree, E> {
        self.visit_f64(value as f64)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Tree, E> {
        number_from_float(value)
            .map(|number| Tree(Content::Number(number)))
            .ok_or_else(|| E::custom("infinity and NaN are not valid in JSON"))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Tree, E> {
        Ok(Tree(Content::String(value.to_owned())))
    }

    fn visit_string<E: Error>(self, value: String) -> Result<Tree, E> {
        Ok(Tree(Content::String(value)))
    }

    fn visit_unit<E: Error>(self) -> Result<Tree, E> {
        Ok(Tree(Content::Null))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Tree, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(from_spanned(item));
        }
        Ok(Tree(Content::List(list)))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Tree, A::Error> {
        let mut map = Vec::new();
        while let Some((key, value)) = entries.next_entry::<Spanned<Key>, Spanned<Tree>>()? {
            map.push(MapEntry {
                key_at: position(key.defined),
                is_converted: key.value.is_converted,
                key: key.value.text,
                value: from_spanned(value),
            });
        }
        Ok(Tree(Content::Map(map)))
    }
}

/// Turns whole floats into integers (`1e3` is 1000), as kubectl does.
pub(super) fn number_from_float(value: f64) -> Option<Number> {
    // 2^63, exact as a float.
    const LIMIT: f64 = 9_223_372_036_854_775_808.0;
    if value.fract() == 0.0 && (-LIMIT..LIMIT).contains(&value) {
        #[expect(clippy::cast_possible_truncation, reason = "it is whole and in range")]
        let whole = value as i64;
        return Some(whole.into());
    }
    Number::from_f64(value)
}

/// A key as a string.
struct Key {
    text: String,
    is_converted: bool,
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(KeyVisitor)
    }
}

struct KeyVisitor;

fn converted<E>(text: String) -> Result<Key, E> {
    Ok(Key { text, is_converted: true })
}

impl<'de> Visitor<'de> for KeyVisitor {
    type Value = Key;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a string key")
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Key, E> {
        Ok(Key { text: value.to_owned(), is_converted: false })
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Key, E> {
        converted(value.to_string())
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Key, E> {
        converted(value.to_string())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Key, E> {
        converted(value.to_string())
    }

    fn visit_i128<E: Error>(self, value: i128) -> Result<Key, E> {
        self.visit_f64(value as f64)
    }

    fn visit_u128<E: Error>(self, value: u128) -> Result<Key, E> {
        self.visit_f64(value as f64)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Key, E> {
        converted(number_from_float(value).map_or_else(|| value.to_string(), |number| number.to_string()))
    }
}

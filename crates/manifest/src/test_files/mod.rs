//! The files of test conversations in a ConfigMap: their formats, and the texts that they take from
//! each other with `file://`.

pub(crate) mod cases;
pub(crate) mod csv_tests;
mod lines;
mod logged_answers;
mod messages;
pub(crate) mod unquoted;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::mem;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::syntax::{CheckRule, Content, Diagnostic, Node, Position, parse_yaml_1_2};
use lines::LineFile;
use serin_api::analysis::conversation::{MAX_ALL_BYTES, included_files};
use serin_base::encoding::decode;
use serin_base::ids::TreePath;
use serin_base::object::Object;

const SCRIPTS: [&str; 3] = [".js", ".ts", ".py"];
const TABLES: [&str; 2] = [".csv", ".tsv"];
const DATA: [&str; 3] = [".yaml", ".yml", ".json"];

pub(super) const NOT_UTF_8: &str = "it is in binaryData, and is neither UTF-8 nor UTF-16; save the file as UTF-8";

const READ_AS_YAML: &str =
    "Serin reads this file as YAML, because it has a key such as `tests:`; in a file of questions, remove that line";

/// The line between two prompts of a text file.
const PROMPT_SEPARATOR: &str = "---";

/// The text of the file `key`. One in UTF-16 is in `binaryData`.
pub(super) fn file_text<'a>(config_map: &'a Object, key: &str) -> Option<Cow<'a, str>> {
    let entry = |map: &str| config_map.at(map)?.get(key)?.as_str();
    if let Some(text) = entry("/data") {
        return Some(without_byte_order_mark(text).into());
    }
    // kustomize breaks the lines of a long value.
    let bytes = STANDARD.decode(entry("/binaryData")?.replace(['\r', '\n'], "")).ok()?;
    Some(decode(&bytes).ok()?.into_owned().into())
}

/// kubectl and kustomize copy a file into a ConfigMap with its byte order mark.
fn without_byte_order_mark(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

/// kubectl and kustomize put a file with another encoding into `binaryData`.
pub(super) fn is_binary(config_map: &Object, key: &str) -> bool {
    config_map.at("/binaryData").is_some_and(|data| data.get(key).is_some())
}

/// The file `key`, and the files whose tests it includes. Each diagnostic has the key of its file.
pub(super) fn read(config_map: &Object, key: &str) -> Result<BTreeMap<String, Node>, Vec<Diagnostic>> {
    let mut files = TestFiles { config_map, bytes: 0 };
    let mut nodes = BTreeMap::from([(key.to_owned(), files.with_references(key)?)]);
    let main = nodes[key].clone().into_value();
    for other in included_files(&main)
        .into_iter()
        .filter(|other| file_text(config_map, other).is_some() || is_binary(config_map, other))
    {
        nodes.insert(other.to_owned(), files.with_references(other)?);
    }
    Ok(nodes)
}

/// What a value of a file is, as far as it can name another file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    File,
    DefaultTest,
    Prompts,
    Variables,
    Variable,
    Expected,
    /// Only its parts can name a file.
    Other,
}

struct TestFiles<'a> {
    config_map: &'a Object,
    /// The size of the files that references have named so far.
    bytes: usize,
}

impl TestFiles<'_> {
    fn with_references(&mut self, key: &str) -> Result<Node, Vec<Diagnostic>> {
        let mut node = self.parse(key)?;
        self.resolve(key, &mut node, Role::File)?;
        Ok(node)
    }

    fn parse(&self, key: &str) -> Result<Node, Vec<Diagnostic>> {
        if let Some(file) = LineFile::read(self.config_map, key) {
            return file.and_then(LineFile::into_node).map_err(|found| in_file(key, vec![found]));
        }
        let parsed = match file_text(self.config_map, key).as_deref() {
            None if is_binary(self.config_map, key) => Err(error(Position::START, NOT_UTF_8)),
            None => Err(error(Position::START, "the ConfigMap has no such key in `data`")),
            Some(_) if has_ending(key, &SCRIPTS) => Err(error(Position::START, "Serin runs no scripts")),
            Some(text) if has_ending(key, &TABLES) => csv_tests::parse(text).map_err(|found| vec![found]),
            Some(text) => parse_yaml_1_2(text).and_then(|node| match unquoted::check(&node, text) {
                found if found.is_empty() => Ok(node),
                found => Err(found),
            }),
        };
        let explained = |found: Diagnostic| match found.rule {
            CheckRule::Syntax if has_ending(key, &[".txt"]) => found.hint(READ_AS_YAML),
            _ => found,
        };
        parsed.map_err(|found| in_file(key, found.into_iter().map(explained).collect()))
    }

    /// Replaces the references in `node`, a part of the file `key`. The reader of the tests refuses
    /// those that stay.
    fn resolve(&mut self, key: &str, node: &mut Node, role: Role) -> Result<(), Vec<Diagnostic>> {
        if let Content::String(reference) = &node.content {
            let Some(value) = self.load(reference, role)? else { return Ok(()) };
            if self.bytes > MAX_ALL_BYTES {
                return Err(in_file(
                    key,
                    error(node.at, format!("the named files add up to more than {MAX_ALL_BYTES} bytes")),
                ));
            }
            *node = Node::of_value(value, node.at);
            // Only these can name more files, and none of their own kind.
            if !matches!(role, Role::DefaultTest | Role::Variables) || !matches!(node.content, Content::Map(_)) {
                return Ok(());
            }
        }
        match &mut node.content {
            Content::List(items) if role != Role::Expected => {
                items.iter_mut().try_for_each(|item| self.resolve(key, item, role))?;
                if role == Role::Prompts {
                    let spread =
                        |item: Node| if let Content::List(prompts) = item.content { prompts } else { vec![item] };
                    *items = mem::take(items).into_iter().flat_map(spread).collect();
                }
                Ok(())
            }
            Content::Map(entries) => entries.iter_mut().try_for_each(|entry| {
                let role = match (role, entry.key.as_str()) {
                    (Role::Prompts | Role::Variable | Role::Expected, _) => return Ok(()),
                    (Role::Variables, _) => Role::Variable,
                    (_, "vars") => Role::Variables,
                    (Role::File, "defaultTest") => Role::DefaultTest,
                    (Role::File, "prompts") => Role::Prompts,
                    (Role::Other, "value") => Role::Expected,
                    (_, "tests" | "turns" | "assert") => Role::Other,
                    _ => return Ok(()),
                };
                self.resolve(key, &mut entry.value, role)
            }),
            _ => Ok(()),
        }
    }

    /// What promptfoo makes of the file that `reference` names. `None` if it names no such file.
    fn load(&mut self, reference: &str, role: Role) -> Result<Option<Value>, Vec<Diagnostic>> {
        let is_name = matches!(role, Role::Prompts | Role::Variables);
        let path = reference.strip_prefix("file://").or(is_name.then_some(reference));
        // A ConfigMap has no directories.
        let name = path.and_then(|path| path.rsplit('/').next()).unwrap_or_default();
        let Some(text) = file_text(self.config_map, name) else { return Ok(None) };
        let text = &*text;
        let is = |endings: &[&str]| has_ending(name, endings);
        let value = match role {
            Role::Prompts if is(&[".txt"]) => split_prompts(text),
            Role::Prompts if is(&[".md", ".j2"]) => text.into(),
            Role::Variable if is(&[".txt", ".md", ".json", ".html", ".xml", ".csv"]) => text.trim().into(),
            // promptfoo replaces no variables in such a file, and the reader of the tests would.
            Role::Expected if text.contains("{{") => return Ok(None),
            Role::Expected if is(&[".txt"]) => text.trim().into(),
            Role::Expected | Role::Variables | Role::DefaultTest if is(&DATA) => self.parse(name)?.into_value(),
            _ => return Ok(None),
        };
        self.bytes += text.len().max(value.to_string().len());
        Ok(Some(value))
    }
}

fn has_ending(key: &str, endings: &[&str]) -> bool {
    endings.iter().any(|ending| key.to_ascii_lowercase().ends_with(ending))
}

fn error(at: Position, why: impl Into<String>) -> Vec<Diagnostic> {
    vec![Diagnostic::new(at, CheckRule::InvalidField, "", why)]
}

fn in_file(key: &str, found: Vec<Diagnostic>) -> Vec<Diagnostic> {
    found.into_iter().map(|found| Diagnostic { file: TreePath::new(key), ..found }).collect()
}

fn split_prompts(text: &str) -> Value {
    let lines = Vec::from_iter(text.lines());
    let prompts = lines.split(|line| line.trim() == PROMPT_SEPARATOR).map(|lines| lines.join("\n").trim().to_owned());
    prompts.filter(|prompt| !prompt.is_empty()).collect()
}

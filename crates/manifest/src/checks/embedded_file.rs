//! Finds the lines of a file that is a value in the manifest of a ConfigMap.

use super::references::FileFields;
use crate::file::Manifest;
use crate::syntax::{Diagnostic, Lines, Position, Snippet, lines_of};

/// Moves the problems of the file `key`, which has `text`, to their places in the manifest of its
/// ConfigMap. Without `file`, they only have the line of the object.
pub(super) fn place_in_config_map(
    found: Vec<Diagnostic>,
    manifest: &Manifest,
    (key, text): (&str, Option<&str>),
    file: Option<&FileFields<'_>>,
) -> Vec<Diagnostic> {
    let config_map = manifest.object();
    let is_binary = text.is_some() && config_map.at("/data").and_then(|data| data.get(key)).is_none();
    let map = if is_binary { "binaryData" } else { "data" };
    let root = file.and_then(|file| file.object(manifest.line));
    let key_at = root.map(|root| root.get(map).and_then(|map| map.entry(key)).map_or(root.locate(map), |it| it.key_at));
    let lines = file.map(FileFields::lines);
    let indent = lines.zip(key_at).zip(text).and_then(|((lines, at), text)| indentation(lines, at, text));
    let place = |mut found: Diagnostic| {
        let Position { line, column } = found.position;
        found.position = key_at.unwrap_or(Position { line: manifest.line, column: 1 });
        match indent {
            Some(indent) => found.position = Position { line: found.position.line + line, column: indent + column },
            None if text.is_some() => {
                found.message = format!("{} (line {line}, column {column} of {key})", found.message);
            }
            None => {}
        }
        let dot = if found.field.is_empty() || found.field.starts_with('[') { "" } else { "." };
        let field = if text.is_some() { format!("{map}[{key}]{dot}{}", found.field) } else { map.to_owned() };
        let snippet = lines.and_then(|lines| Snippet::of(lines, found.position));
        Diagnostic { file: manifest.file.clone(), object: Some(config_map.key()), field, snippet, ..found }
    };
    found.into_iter().map(place).collect()
}

/// By how much `text` is indented, if the lines below the key are its lines. That is so in a block
/// scalar, but not in a quoted or folded string.
fn indentation(file: &Lines<'_>, key_at: Position, text: &str) -> Option<u32> {
    let mut indent = None;
    for (number, line) in (key_at.line + 1..).zip(lines_of(text)).filter(|(_, line)| !line.trim().is_empty()) {
        let before = file.line(number)?.strip_suffix(line.trim_end_matches(['\r', '\n']))?;
        if !before.trim().is_empty() || *indent.get_or_insert(before.len()) != before.len() {
            return None;
        }
    }
    u32::try_from(indent?).ok()
}

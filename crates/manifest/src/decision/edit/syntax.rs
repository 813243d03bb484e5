//! The syntax tree of a document, with the position of each node in the file.
//!
//! The tree comes from `yaml-edit`. It is used only for positions; values are read by
//! [`crate`]. All positions are offsets in bytes.

use std::ops::Range;

use yaml_edit::{Mapping, Scalar, Sequence, TaggedNode, YamlFile, YamlNode};

use super::EditError;
use super::lines;

/// The syntax of one document.
#[derive(Debug)]
pub(super) struct SyntaxTree {
    pub(super) root: SyntaxNode,
    /// The name and position of every alias (`*name`).
    pub(super) aliases: Vec<(String, usize)>,
}

/// A value.
#[derive(Debug)]
pub(super) struct SyntaxNode {
    /// The first byte after an anchor. A missing value is an empty range after the colon.
    pub(super) start: usize,
    /// The end of the content, without trailing spaces, comments and line breaks.
    pub(super) end: usize,
    pub(super) anchor: Option<SyntaxAnchor>,
    /// Whether this is a map or list after a tag (`!!map`).
    pub(super) is_tagged: bool,
    pub(super) kind: SyntaxKind,
}

/// An anchor (`&name`) before a value.
#[derive(Debug)]
pub(super) struct SyntaxAnchor {
    pub(super) name: String,
    pub(super) end: usize,
}

#[derive(Debug)]
pub(super) enum SyntaxKind {
    Scalar,
    Map {
        is_flow: bool,
        entries: Vec<SyntaxEntry>,
    },
    List {
        is_flow: bool,
        items: Vec<SyntaxItem>,
    },
    Alias,
    /// A scalar with a tag. It can only be replaced as a whole.
    Tagged,
}

/// A key and its value.
#[derive(Debug)]
pub(super) struct SyntaxEntry {
    pub(super) start: usize,
    /// `None` if the key is not a scalar.
    pub(super) key: Option<String>,
    /// The end of the colon.
    pub(super) colon: usize,
    pub(super) value: SyntaxNode,
}

/// One value of a list.
#[derive(Debug)]
pub(super) struct SyntaxItem {
    /// The dash in block style, otherwise the value or its anchor.
    pub(super) start: usize,
    pub(super) value: SyntaxNode,
}

/// An entry of a map or an item of a list.
pub(super) trait Element {
    fn start(&self) -> usize;
    fn end(&self) -> usize;
}

impl Element for SyntaxEntry {
    fn start(&self) -> usize {
        self.start
    }

    fn end(&self) -> usize {
        self.value.end.max(self.colon)
    }
}

impl Element for SyntaxItem {
    fn start(&self) -> usize {
        self.start
    }

    fn end(&self) -> usize {
        self.value.end.max(self.start + 1)
    }
}

impl SyntaxNode {
    /// Whether this is a map or list in block style.
    pub(super) fn is_block(&self) -> bool {
        matches!(self.kind, SyntaxKind::Map { is_flow: false, .. } | SyntaxKind::List { is_flow: false, .. })
    }

    /// Whether this is neither a map nor a list with elements.
    pub(super) fn is_empty(&self) -> bool {
        match &self.kind {
            SyntaxKind::Scalar | SyntaxKind::Alias | SyntaxKind::Tagged => true,
            SyntaxKind::Map { entries, .. } => entries.is_empty(),
            SyntaxKind::List { items, .. } => items.is_empty(),
        }
    }

    /// Whether this is a map or list in flow style.
    pub(super) fn is_flow(&self) -> bool {
        matches!(self.kind, SyntaxKind::Map { is_flow: true, .. } | SyntaxKind::List { is_flow: true, .. })
    }

    /// Where a new value starts: after the anchor, or after the colon.
    pub(super) fn value_start(&self, colon: usize) -> usize {
        self.anchor.as_ref().map_or(colon, |anchor| anchor.end)
    }

    /// Turns offsets in the document into offsets in the file.
    fn shift(&mut self, by: usize) {
        self.start += by;
        self.end += by;
        if let Some(anchor) = &mut self.anchor {
            anchor.end += by;
        }
        match &mut self.kind {
            SyntaxKind::Scalar | SyntaxKind::Alias | SyntaxKind::Tagged => {}
            SyntaxKind::Map { entries, .. } => {
                for entry in entries {
                    entry.start += by;
                    entry.colon += by;
                    entry.value.shift(by);
                }
            }
            SyntaxKind::List { items, .. } => {
                for item in items {
                    item.start += by;
                    item.value.shift(by);
                }
            }
        }
    }

    /// The anchors of this node and of everything in it.
    pub(super) fn anchors(&self) -> Vec<&SyntaxAnchor> {
        let mut anchors: Vec<&SyntaxAnchor> = self.anchor.iter().collect();
        match &self.kind {
            SyntaxKind::Scalar | SyntaxKind::Alias | SyntaxKind::Tagged => {}
            SyntaxKind::Map { entries, .. } => anchors.extend(entries.iter().flat_map(|entry| entry.value.anchors())),
            SyntaxKind::List { items, .. } => anchors.extend(items.iter().flat_map(|item| item.value.anchors())),
        }
        anchors
    }
}

/// Reads the document in the bytes `range` of a file. Its YAML must be valid.
pub(super) fn read(file: &str, range: Range<usize>) -> Result<SyntaxTree, EditError> {
    let start = range.start;
    let text = &file[range];
    let parse = YamlFile::parse(text);
    let tree = parse.tree();
    let unsupported = || EditError::new(start, "Serin cannot edit the syntax of this document; edit it by hand");
    if !parse.errors().is_empty() || tree.to_string() != text {
        return Err(unsupported());
    }
    let mut found = None;
    for document in tree.documents() {
        let mut reader = Reader { text, aliases: Vec::new() };
        let root = if let Some(mapping) = document.as_mapping() {
            reader.mapping(&mapping)
        } else if let Some(sequence) = document.as_sequence() {
            reader.sequence(&sequence)
        } else if let Some(scalar) = document.as_scalar() {
            let range = scalar.byte_range();
            let node = reader.node(range.start as usize, range.end as usize, SyntaxKind::Scalar);
            // `yaml-edit` makes a document of comments alone.
            if matches!(&text[node.start..node.end], "" | "~" | "null" | "Null" | "NULL") {
                continue;
            }
            node
        } else if let Some(tagged) = document.as_tagged() {
            let range = document.byte_range();
            reader.tagged(&tagged, range.start as usize, range.end as usize)
        } else {
            continue;
        };
        let document = SyntaxTree { root, aliases: reader.aliases };
        if found.replace(document).is_some() {
            return Err(unsupported());
        }
    }
    let mut document = found.ok_or_else(unsupported)?;
    document.root.shift(start);
    document.aliases.iter_mut().for_each(|(_, at)| *at += start);
    Ok(document)
}

struct Reader<'a> {
    text: &'a str,
    aliases: Vec<(String, usize)>,
}

impl Reader<'_> {
    fn node(&self, start: usize, end: usize, kind: SyntaxKind) -> SyntaxNode {
        let (start, end) = self.trim(start, end);
        SyntaxNode { start, end, anchor: None, is_tagged: false, kind }
    }

    /// Cuts white space from the end of a range.
    fn trim(&self, start: usize, end: usize) -> (usize, usize) {
        (start, start + self.text[start..end].trim_end().len())
    }

    fn value(&mut self, node: &YamlNode) -> SyntaxNode {
        let range = node.byte_range();
        let (start, end) = (range.start as usize, range.end as usize);
        if let Some(mapping) = node.as_mapping() {
            return self.mapping(mapping);
        }
        if let Some(sequence) = node.as_sequence() {
            return self.sequence(sequence);
        }
        if node.is_alias() {
            let node = self.node(start, end, SyntaxKind::Alias);
            let name = self.text[node.start..node.end].trim_start_matches('*').to_owned();
            self.aliases.push((name, start));
            return node;
        }
        if let Some(tagged) = node.as_tagged() {
            return self.tagged(tagged, start, end);
        }
        let mut node = self.node(start, end, SyntaxKind::Scalar);
        let indicator = self.text[node.start..node.end].split(char::is_whitespace).next().unwrap_or_default();
        if indicator.starts_with(['|', '>']) && indicator.contains('+') {
            // The blank lines below are part of the value.
            let blank = &self.text[node.end..lines::skip_white(self.text, node.end)];
            let blank = blank.trim_end_matches(' ');
            node.end += blank.strip_suffix("\r\n").or(blank.strip_suffix('\n')).unwrap_or_default().len();
        }
        node
    }

    /// A map or list starts after its tag.
    fn tagged(&mut self, tagged: &TaggedNode, start: usize, end: usize) -> SyntaxNode {
        if let Some(mapping) = tagged.as_mapping() {
            return SyntaxNode { is_tagged: true, ..self.mapping(&mapping) };
        }
        if let Some(sequence) = tagged.as_sequence() {
            return SyntaxNode { is_tagged: true, ..self.sequence(&sequence) };
        }
        self.aliases_inside(start, end);
        self.node(start, end, SyntaxKind::Tagged)
    }

    /// Finds everything in a tagged value that may be an alias.
    fn aliases_inside(&mut self, start: usize, end: usize) {
        for (at, _) in self.text[start..end].match_indices('*') {
            let rest = &self.text[start + at + 1..end];
            let len = rest.find(|c: char| c.is_whitespace() || "[]{},".contains(c)).unwrap_or(rest.len());
            self.aliases.push((rest[..len].to_owned(), start + at));
        }
    }

    fn mapping(&mut self, mapping: &Mapping) -> SyntaxNode {
        let range = mapping.byte_range();
        let is_flow = mapping.is_flow_style();
        let mut entries = Vec::new();
        for entry in mapping.entries() {
            let entry_range = entry.byte_range();
            let start = entry_range.start as usize;
            let key = entry.key_node();
            let key_end = key.as_ref().map_or(start, |key| key.byte_range().end as usize);
            let value = entry.value_node().map(|value| self.value(&value));
            let limit = value.as_ref().map_or(entry_range.end as usize, |value| value.start);
            let colon = lines::skip_blank(self.text, key_end, limit);
            let colon = if self.text[colon..].starts_with(':') { colon + 1 } else { key_end };
            let mut value = value.unwrap_or(SyntaxNode {
                start: colon,
                end: colon,
                anchor: None,
                is_tagged: false,
                kind: SyntaxKind::Scalar,
            });
            value.anchor = self.anchor(colon, value.start);
            if value.start == value.end {
                // `yaml-edit` puts a missing value after a comment.
                value.start = value.anchor.as_ref().map_or(colon, |anchor| anchor.end);
                value.end = value.start;
            }
            let key = key.as_ref().and_then(|key| match key.as_tagged() {
                Some(tagged) => tagged.as_string(),
                None => key.as_scalar().map(Scalar::as_string),
            });
            entries.push(SyntaxEntry { start, key, colon, value });
        }
        let (start, end) = match &entries[..] {
            [first, ..] if !is_flow => (first.start, entries[entries.len() - 1].end()),
            _ => self.trim(range.start as usize, range.end as usize),
        };
        SyntaxNode { start, end, anchor: None, is_tagged: false, kind: SyntaxKind::Map { is_flow, entries } }
    }

    fn sequence(&mut self, sequence: &Sequence) -> SyntaxNode {
        let range = sequence.byte_range();
        let is_flow = sequence.is_flow_style();
        let mut items: Vec<SyntaxItem> = Vec::new();
        let mut end = range.start as usize + usize::from(is_flow);
        for value in sequence.values() {
            let mut value = self.value(&value);
            let mut start = lines::skip_blank(self.text, end, value.start);
            if is_flow && self.text[start..].starts_with(',') {
                start = lines::skip_blank(self.text, start + 1, value.start);
            }
            value.anchor = self.anchor(start + usize::from(!is_flow), value.start);
            let item = SyntaxItem { start, value };
            end = item.end();
            items.push(item);
        }
        let (start, end) = match &items[..] {
            [first, ..] if !is_flow => (first.start, end),
            _ => self.trim(range.start as usize, range.end as usize),
        };
        SyntaxNode { start, end, anchor: None, is_tagged: false, kind: SyntaxKind::List { is_flow, items } }
    }

    /// The anchor between a colon or dash and the value.
    fn anchor(&self, from: usize, to: usize) -> Option<SyntaxAnchor> {
        let at = lines::skip_blank(self.text, from, to);
        let name = self.text.get(at..to)?.strip_prefix('&')?;
        let name = name.split(char::is_whitespace).next().unwrap_or_default();
        Some(SyntaxAnchor { name: name.to_owned(), end: at + 1 + name.len() })
    }
}

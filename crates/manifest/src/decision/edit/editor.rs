//! Turns the difference between two versions of an object into edits of its text.
//!
//! Only fields that differ are written, so a new version in `promptPackRef` changes one line.

use std::ops::Range;

use serde_json::{Map, Value};

use super::EditError;
use super::layout::{Layout, Piece};
use super::lines::{self, Splice};
use super::literal::{indented, literal};
use super::render::{Style, indent_first};
use super::scalar::Quotes;
use super::syntax::{Element, SyntaxEntry, SyntaxItem, SyntaxKind, SyntaxNode, SyntaxTree};

/// New keys are added in this order. Other keys go to the end of their map.
const KEY_ORDER: [&str; 9] =
    ["name", "namespace", "labels", "annotations", "version", "track", "promptPackRef", "providers", "toolRegistryRef"];

/// Collects the splices of one edit.
pub(super) struct Editor<'a> {
    text: &'a str,
    document: &'a SyntaxTree,
    style: Style,
    path: Vec<String>,
    splices: Vec<Splice>,
    anchor_checks: Vec<AnchorCheck>,
    /// The anchors that get a new value.
    new_anchors: Vec<(String, Value)>,
    new_aliases: Vec<NewAlias>,
}

/// An alias that needs a new value. The alias stays if its anchor gets the same value.
struct NewAlias {
    anchor: (String, Value),
    within: Range<usize>,
    otherwise: EditError,
}

/// An anchor that the edit changes or removes. The edit is only possible without aliases elsewhere.
struct AnchorCheck {
    anchor: String,
    /// Aliases in these bytes are removed too.
    within: Range<usize>,
    at: usize,
    /// The error message, before and after the line of the alias.
    why: (String, &'static str),
}

/// What a value belongs to.
#[derive(Clone, Copy)]
enum Parent<'n> {
    /// An entry of a map in block style.
    BlockEntry(&'n SyntaxEntry),
    /// Anything else.
    Other,
}

impl<'a> Editor<'a> {
    pub(super) fn new(text: &'a str, document: &'a SyntaxTree) -> Self {
        let style = Style::of(text, &document.root);
        let (anchor_checks, new_anchors, new_aliases) = Default::default();
        Self { text, document, style, path: Vec::new(), splices: Vec::new(), anchor_checks, new_anchors, new_aliases }
    }

    /// The splices, sorted.
    pub(super) fn into_splices(self) -> Vec<Splice> {
        self.splices
    }

    /// Changes the object at `node` from `old` to `new`.
    pub(super) fn change_object(&mut self, node: &SyntaxNode, old: &Value, new: &Value) -> Result<(), EditError> {
        self.change(Parent::Other, node, old, new)?;
        if let Some(alone) = self.new_aliases.iter().position(|alias| !self.new_anchors.contains(&alias.anchor)) {
            return Err(self.new_aliases.swap_remove(alone).otherwise);
        }
        lines::sort(&mut self.splices);
        let overlap = self.splices.windows(2).find(|pair| pair[0].end > pair[1].start);
        if let Some(pair) = overlap {
            let why = "two fields to edit are on the same line; put each on its own line";
            return Err(EditError::new(pair[1].start, why));
        }
        self.anchor_checks.iter().find_map(|check| self.broken_alias(check)).map_or(Ok(()), Err)
    }

    /// Makes the edit fail if an alias elsewhere refers to `node`, which the edit changes.
    pub(super) fn check_aliases_of(&mut self, node: &SyntaxNode) {
        let Some(anchor) = node.anchor.as_ref().map(|anchor| anchor.name.clone()) else { return };
        let why = (format!("{} has the anchor &{anchor}, and the alias on line ", self.here()), " would change too");
        self.anchor_checks.push(AnchorCheck { anchor, within: node.start..node.start, at: node.start, why });
    }

    /// The error if an alias of the anchor remains.
    fn broken_alias(&self, check: &AnchorCheck) -> Option<EditError> {
        let is_removed = |at: &usize| self.splices.iter().any(|splice| (splice.start..splice.end).contains(at));
        let is_in_new_alias = |at: &usize| self.new_aliases.iter().any(|alias| alias.within.contains(at));
        let mut aliases = self.document.aliases.iter().filter(|(_, at)| !is_in_new_alias(at));
        let (_, at) =
            aliases.find(|(name, at)| *name == check.anchor && !check.within.contains(at) && !is_removed(at))?;
        let (before, after) = &check.why;
        Some(EditError::new(check.at, format!("{before}{}{after}", lines::line_number(self.text, *at))))
    }

    fn change(&mut self, parent: Parent<'_>, node: &SyntaxNode, old: &Value, new: &Value) -> Result<(), EditError> {
        if old == new {
            return Ok(());
        }
        self.check_aliases_of(node);
        self.new_anchors.extend(node.anchor.iter().map(|anchor| (anchor.name.clone(), new.clone())));
        match (&node.kind, old, new) {
            (SyntaxKind::Alias, _, _) => {
                let alias = self.slice(node);
                let why = format!("{} is the alias {alias}; replace it with its value", self.here());
                let anchor = (alias.trim_start_matches('*').to_owned(), new.clone());
                let (within, otherwise) = (node.start..node.start + alias.len(), EditError::new(node.start, why));
                self.new_aliases.push(NewAlias { anchor, within, otherwise });
                Ok(())
            }
            (SyntaxKind::Map { entries, .. }, Value::Object(old_map), Value::Object(new_map))
                if !entries.is_empty() && !new_map.is_empty() =>
            {
                self.change_map(parent, node, entries, old_map, new_map)
            }
            (SyntaxKind::List { items, .. }, Value::Array(old_items), Value::Array(new_items))
                if !items.is_empty() && !new_items.is_empty() =>
            {
                self.change_list(parent, node, items, old_items, new_items)
            }
            _ => self.replace(parent, node, new),
        }
    }

    fn change_map(
        &mut self,
        parent: Parent<'_>,
        node: &SyntaxNode,
        entries: &[SyntaxEntry],
        old: &Map<String, Value>,
        new: &Map<String, Value>,
    ) -> Result<(), EditError> {
        let merge = entries.iter().find(|entry| entry.key.as_deref() == Some("<<"));
        let place = |key: &str| entries.iter().position(|entry| entry.key.as_deref() == Some(key));
        let rank = |key: &str| KEY_ORDER.iter().position(|other| *other == key);

        let mut kept: Vec<usize> = (0..entries.len()).collect();
        for key in old.keys().filter(|key| !new.contains_key(*key)) {
            let removed = place(key).ok_or_else(|| self.merged(key, merge, node))?;
            self.check_aliases_in(&entries[removed].value);
            kept.retain(|i| *i != removed);
        }
        for (key, old_value) in old {
            let Some(new_value) = new.get(key).filter(|new_value| *new_value != old_value) else { continue };
            let entry = &entries[place(key).ok_or_else(|| self.merged(key, merge, node))?];
            let parent = if node.is_flow() { Parent::Other } else { Parent::BlockEntry(entry) };
            self.path.push(key.clone());
            self.change(parent, &entry.value, old_value, new_value)?;
            self.path.pop();
        }

        let layout = self.layout(node, entries);
        let is_spread = self.is_spread(&layout, entries.iter().map(|entry| &entry.value));
        let ranked = |i: usize| (entries[i].key.as_deref().and_then(rank), Piece::Kept(i));
        let mut pieces: Vec<(Option<usize>, Piece)> = kept.into_iter().map(ranked).collect();
        let mut added: Vec<(&String, &Value)> = new.iter().filter(|(key, _)| !old.contains_key(*key)).collect();
        added.sort_by_key(|(key, _)| (rank(key).unwrap_or(usize::MAX), *key));
        for (key, value) in added {
            // After the nearest previous key in `KEY_ORDER`, otherwise at the end.
            let rank = rank(key);
            let previous = pieces.iter().enumerate().filter(|(_, (other, _))| other.is_some() && *other < rank);
            let previous = previous.max_by_key(|(i, (other, _))| (*other, *i)).map(|(i, _)| i);
            let entry = match node.is_flow() {
                true if is_spread => self.style.spread_entry(key, value, layout.indent()),
                true => self.style.flow_entry(key, value, self.is_padded(node)),
                false => self.style.block_entry(key, value, layout.indent().len()).join("\n"),
            };
            pieces.insert(previous.map_or(pieces.len(), |i| i + 1), (rank, Piece::New(entry)));
        }
        let pieces = pieces.into_iter().map(|(_, piece)| piece).collect();
        self.arrange(parent, node, &layout, pieces, || Value::Object(new.clone()))
    }

    fn change_list(
        &mut self,
        parent: Parent<'_>,
        node: &SyntaxNode,
        items: &[SyntaxItem],
        old: &[Value],
        new: &[Value],
    ) -> Result<(), EditError> {
        if items.len() != old.len() {
            return Err(self.unsupported(node));
        }
        let matches = match_items(old, new);
        let removed = items.iter().enumerate().filter(|(i, _)| !matches.contains(&Some(*i)));
        removed.for_each(|(_, item)| self.check_aliases_in(&item.value));

        let layout = self.layout(node, items);
        let is_spread = self.is_spread(&layout, items.iter().map(|item| &item.value));
        let (mut pieces, mut last_kept) = (Vec::new(), None);
        for (value, old_index) in new.iter().zip(matches) {
            let Some(i) = old_index else {
                pieces.push(Piece::New(match node.is_flow() {
                    true if is_spread => self.style.spread(value, layout.indent()),
                    true => self.style.flow(value, false),
                    false => self.style.block_item(value, layout.indent().len()).join("\n"),
                }));
                continue;
            };
            let splices_before = self.splices.len();
            self.path.push(format!("[{i}]"));
            self.change(Parent::Other, &items[i].value, &old[i], value)?;
            self.path.pop();
            if last_kept < Some(i) {
                last_kept = Some(i);
                pieces.push(Piece::Kept(i));
            } else {
                pieces.push(Piece::Moved(i, self.splices.split_off(splices_before)));
            }
        }
        self.arrange(parent, node, &layout, pieces, || Value::Array(new.to_vec()))
    }

    fn layout<E: Element>(&self, node: &SyntaxNode, elements: &[E]) -> Layout<'a> {
        Layout::of(self.text, node, elements, &self.style)
    }

    /// Whether new values in flow style are written over several lines, like the others.
    fn is_spread<'n>(&self, layout: &Layout<'_>, mut others: impl Iterator<Item = &'n SyntaxNode>) -> bool {
        self.style.is_json && layout.has_own_lines() || others.any(|value| self.slice(value).contains('\n'))
    }

    fn arrange(
        &mut self,
        parent: Parent<'_>,
        node: &SyntaxNode,
        layout: &Layout<'_>,
        pieces: Vec<Piece>,
        new: impl Fn() -> Value,
    ) -> Result<(), EditError> {
        let is_new = pieces.iter().all(|piece| matches!(piece, Piece::New(_)));
        if is_new && !node.is_flow() && !lines::is_first_in_line(self.text, node.start) {
            return self.replace(parent, node, &new());
        }
        self.splices.extend(layout.arrange(pieces));
        Ok(())
    }

    /// Replaces the whole node with `new`.
    fn replace(&mut self, parent: Parent<'_>, node: &SyntaxNode, new: &Value) -> Result<(), EditError> {
        if node.is_tagged {
            return Err(self.unsupported(node));
        }
        self.check_aliases_in(node);
        let old = self.slice(node);
        if let (Parent::BlockEntry(entry), SyntaxKind::Scalar, Value::String(new)) = (parent, &node.kind, new)
            && let Some((header, body)) = literal(new)
        {
            self.replace_with_literal(entry, header, &body);
            return Ok(());
        }
        let is_scalar = matches!(node.kind, SyntaxKind::Scalar | SyntaxKind::Tagged);
        // A prompt has variables in braces too, but is no template. It is usually a literal block.
        // With Windows line endings it is quoted, and only the braces in its new value show it.
        let is_prompt = old.starts_with(['|', '>']) || new.as_str().is_some_and(|new| new.contains("{{"));
        if is_scalar && old.contains("{{") && !is_prompt {
            let why = format!("Serin cannot edit the template in {}; edit it by hand", self.here());
            return Err(EditError::new(node.start, why));
        }
        let is_collection = matches!(new, Value::Object(map) if !map.is_empty())
            || matches!(new, Value::Array(items) if !items.is_empty());
        if let Parent::BlockEntry(entry) = parent
            && (node.is_block() || is_collection && node.is_empty())
        {
            return self.replace_below(entry, new, is_collection);
        }

        let text = if node.is_block() {
            self.style.block(new, lines::column(self.text, node.start)).join("\n")
        } else if !matches!(new, Value::Object(_) | Value::Array(_)) {
            self.style.scalar(new, Quotes::of(old))
        } else if self.style.is_json && old.contains('\n') {
            self.style.spread(new, lines::indentation(self.text, node.start))
        } else {
            self.style.flow(new, self.is_padded(node))
        };
        let text = text.replace('\n', lines::newline_at(self.text, node.start));
        // A missing value starts right after the colon.
        let gap = if node.start == node.end { " " } else { "" };
        self.replace_text(node.start..node.end, format!("{gap}{text}"));
        Ok(())
    }

    /// Replaces a value whose lines are below its key, or will be.
    fn replace_below(&mut self, entry: &SyntaxEntry, new: &Value, is_collection: bool) -> Result<(), EditError> {
        let node = &entry.value;
        let start = node.value_start(entry.colon);
        let mut first_line = lines::line_end(self.text, start);
        if node.is_block() && !lines::is_first_in_line(self.text, node.start) {
            return Err(self.unsupported(node));
        }
        match &node.kind {
            SyntaxKind::Map { is_flow: false, entries } => {
                self.splices.extend(self.layout(node, entries).arrange(Vec::new()));
            }
            SyntaxKind::List { is_flow: false, items } => {
                self.splices.extend(self.layout(node, items).arrange(Vec::new()));
            }
            _ => {
                self.replace_text(start..node.end.max(start), String::new());
                first_line = lines::line_end(self.text, entry.end());
            }
        }
        if is_collection {
            let indent = if new.is_array() { self.style.list_indent } else { self.style.indent.len() };
            let column = lines::column(self.text, entry.start) + indent;
            let lines = indent_first(self.style.block(new, column), column);
            let lines = lines.join(lines::newline_at(self.text, first_line));
            self.splices.push(lines::insert_lines(self.text, first_line, &lines));
        } else {
            let text = format!(" {}", self.style.flow(new, false));
            self.splices.push(Splice { start, end: start, text });
        }
        Ok(())
    }

    /// Replaces a scalar with a literal block scalar. A comment beside the old value stays.
    fn replace_with_literal(&mut self, entry: &SyntaxEntry, header: &str, body: &[&str]) {
        let node = &entry.value;
        let old_header = self.slice(node).split(char::is_whitespace).next().unwrap_or_default();
        let is_block_scalar = old_header.starts_with(['|', '>']);
        let first_line = lines::line_end(self.text, node.start);
        let last_line = lines::line_end(self.text, node.end);
        let old_body = self.text[first_line..last_line].trim_start_matches(['\r', '\n']);
        let old_column = old_body.len() - old_body.trim_start_matches(' ').len();
        let (header_end, body_start, column) = if is_block_scalar && old_column > 0 {
            (node.start + old_header.len(), first_line, old_column)
        } else {
            (node.end, last_line, lines::column(self.text, entry.start) + self.style.indent.len())
        };
        let gap = if node.start == node.end { " " } else { "" };
        self.splices.push(Splice { start: node.start, end: header_end, text: format!("{gap}{header}") });
        let body = indented(body, column).join(lines::newline_at(self.text, body_start));
        self.splices.push(Splice { end: last_line, ..lines::insert_lines(self.text, body_start, &body) });
    }

    /// Replaces the text of a value. The comment beside the indicator of a block scalar stays.
    fn replace_text(&mut self, mut old: Range<usize>, text: String) {
        let value = &self.text[old.clone()];
        if let Some(indicator) = value.find(['|', '>']).filter(|at| value[..*at].trim().is_empty()) {
            let (start, end) = (lines::line_end(self.text, old.start), lines::line_end(self.text, old.end));
            self.splices.push(Splice { start, end, text: String::new() });
            old.end =
                old.start + value[indicator..].find(char::is_whitespace).map_or(value.len(), |len| indicator + len);
        }
        self.splices.push(Splice { start: old.start, end: old.end, text });
    }

    fn is_padded(&self, node: &SyntaxNode) -> bool {
        matches!(node.kind, SyntaxKind::Map { is_flow: true, .. }) && self.slice(node).starts_with("{ ")
    }

    /// Makes the edit fail if an alias elsewhere refers to an anchor in `node`, which the edit
    /// removes.
    fn check_aliases_in(&mut self, node: &SyntaxNode) {
        self.anchor_checks.extend(node.anchors().into_iter().map(|anchor| AnchorCheck {
            anchor: anchor.name.clone(),
            within: node.start..node.end,
            at: anchor.end,
            why: (format!("the edit would remove the anchor &{}, which is used on line ", anchor.name), ""),
        }));
    }

    fn merged(&self, key: &str, merge: Option<&SyntaxEntry>, node: &SyntaxNode) -> EditError {
        match merge {
            Some(merge) => {
                let mut path = self.path.clone();
                path.push(key.to_owned());
                EditError::new(
                    merge.start,
                    format!("{} comes from a merge key (<<); write the field here", join(&path)),
                )
            }
            None => self.unsupported(node),
        }
    }

    fn unsupported(&self, node: &SyntaxNode) -> EditError {
        EditError::new(node.start, format!("Serin cannot edit the syntax of {}; edit it by hand", self.here()))
    }

    fn here(&self) -> String {
        if self.path.is_empty() { "the object".to_owned() } else { join(&self.path) }
    }

    fn slice(&self, node: &SyntaxNode) -> &'a str {
        &self.text[node.start..node.end]
    }
}

fn join(path: &[String]) -> String {
    let mut joined = String::new();
    for part in path {
        if !joined.is_empty() && !part.starts_with('[') {
            joined.push('.');
        }
        joined.push_str(part);
    }
    joined
}

/// The old item for each new item of a list: the one with the same `name`, or with the same value,
/// or else the one in its place.
fn match_items(old: &[Value], new: &[Value]) -> Vec<Option<usize>> {
    let is_same = |a: &Value, b: &Value| match (a.get("name"), b.get("name")) {
        (Some(Value::String(a)), Some(Value::String(b))) => a == b,
        _ => a == b,
    };
    let mut matches: Vec<Option<usize>> = Vec::with_capacity(new.len());
    for item in new {
        let mut candidates =
            old.iter().enumerate().filter(|(i, other)| !matches.contains(&Some(*i)) && is_same(item, other));
        let found = candidates.next().map(|(i, _)| i);
        matches.push(found);
    }
    // An item that has changed in its place: an object without a name, such as a patch, or the
    // value in a text such as `LEVEL=1`.
    let key = |item: &Value| Some(item.as_str()?.split_once('=')?.0.to_owned());
    let is_nameless = |item: &Value| item.is_object() && item.get("name").is_none();
    for (i, (old, new)) in old.iter().zip(new).enumerate() {
        let has_changed = is_nameless(old) && is_nameless(new) || key(old).is_some_and(|it| key(new) == Some(it));
        if matches[i].is_none() && !matches.contains(&Some(i)) && has_changed {
            matches[i] = Some(i);
        }
    }
    matches
}

//! Adds, removes and moves the elements of a map or list, with the comments that belong to them.
//!
//! * A comment beside an element belongs to it.
//! * A comment line below an element belongs to it if it is indented further.
//! * A comment line above an element belongs to it if it has the same indentation.
//! * A comment line belongs to nothing if a blank line separates it from the element.
//! * A comment that steers a tool stays when its element is removed: see `directives`.

use super::directives;
use super::lines::{self, Splice};
use super::render::Style;
use super::syntax::{Element, SyntaxNode};

/// An element of a changed map or list.
#[derive(Debug)]
pub(super) enum Piece {
    /// The old element with this index. It stays where it is.
    Kept(usize),
    /// The old element with this index moves. Its value was edited with these splices.
    Moved(usize, Vec<Splice>),
    /// A new element. All lines but the first are indented.
    New(String),
}

/// The positions of the elements of a map or list.
pub(super) struct Layout<'a> {
    text: &'a str,
    is_flow: bool,
    /// The space after a comma.
    space: &'static str,
    /// The indentation of new lines.
    indent: String,
    extents: Vec<Extent>,
}

/// The position of an element, with its comments.
struct Extent {
    /// The start of the element, or of the comment lines above it if it does not share its lines.
    start: usize,
    value_end: usize,
    comma: Option<usize>,
    /// The start of the next element. After the last element of a line, the start of the next line.
    end: usize,
    has_own_lines: bool,
    is_last_in_line: bool,
}

/// A place for an element.
#[derive(Clone, Copy)]
struct Place {
    at: usize,
    /// The index of the old element that follows.
    next: usize,
    /// Whether no element follows after the edit.
    is_last: bool,
}

impl<'a> Layout<'a> {
    pub(super) fn of<E: Element>(text: &'a str, node: &SyntaxNode, elements: &[E], style: &Style) -> Self {
        let is_flow = node.is_flow();
        let mut extents: Vec<Extent> = Vec::with_capacity(elements.len());
        for (i, element) in elements.iter().enumerate() {
            let (start, value_end) = (element.start(), element.end());
            let comma =
                Some(lines::skip_blank(text, value_end, node.end)).filter(|at| is_flow && text[*at..].starts_with(','));
            let after = comma.map_or(value_end, |comma| comma + 1);
            let line_end = lines::line_end(text, after);
            let rest = text[after..line_end].trim_start();
            let is_last_in_line = !is_flow || line_end < node.end && (rest.is_empty() || rest.starts_with('#'));
            let has_own_lines = is_last_in_line && lines::is_first_in_line(text, start);
            let next = elements.get(i + 1).map_or(after, Element::start);
            let end = if is_last_in_line {
                lines::end_of_deeper_comments(text, line_end, lines::column(text, start))
            } else {
                next
            };
            let previous_end = extents.last().map_or(0, |previous| previous.end);
            let start = if has_own_lines { lines::start_of_comments(text, start, previous_end) } else { start };
            extents.push(Extent { start, value_end, comma, end, has_own_lines, is_last_in_line });
        }
        let first_in_line = elements.iter().map(Element::start).find(|start| lines::is_first_in_line(text, *start));
        let indent = match (first_in_line, elements.first()) {
            (Some(start), _) => lines::indentation(text, start).to_owned(),
            (None, Some(first)) if !is_flow => " ".repeat(lines::column(text, first.start())),
            (None, Some(first)) => lines::indentation(text, first.start()).to_owned(),
            (None, None) => String::new(),
        };
        Self { text, is_flow, space: &style.comma()[1..], indent, extents }
    }

    /// The indentation of new lines.
    pub(super) fn indent(&self) -> &str {
        &self.indent
    }

    /// Whether an element does not share its lines.
    pub(super) fn has_own_lines(&self) -> bool {
        self.extents.iter().any(|extent| extent.has_own_lines)
    }

    /// Turns the old elements into `pieces`. The kept ones are in their old order.
    pub(super) fn arrange(&self, pieces: Vec<Piece>) -> Vec<Splice> {
        let mut splices = Vec::new();
        let mut is_removed = vec![true; self.extents.len()];
        for piece in &pieces {
            if let Piece::Kept(i) | Piece::Moved(i, _) = piece {
                is_removed[*i] = false;
            }
        }
        let mut removed_end = 0;
        for (_, extent) in is_removed.iter().zip(&self.extents).filter(|(is_removed, _)| **is_removed) {
            let removal = self.keep_directives(self.removal(extent.start.max(removed_end), extent), extent);
            removed_end = removal.end;
            splices.push(removal);
        }

        let (len, mut next) = (pieces.len(), 0);
        for (position, piece) in pieces.into_iter().enumerate() {
            // A new element replaces a removed one, or follows the previous one.
            let at = match next {
                _ if is_removed.get(next) == Some(&true) => self.extents[next].start,
                0 => self.extents.first().map_or(0, |first| first.start),
                _ => self.extents[next - 1].end,
            };
            let place = Place { at, next, is_last: position + 1 == len };
            match piece {
                Piece::Kept(i) => {
                    splices.extend(self.correct_comma(i, place.is_last));
                    next = i + 1;
                }
                Piece::Moved(i, edits) => {
                    splices.push(self.removal(self.extents[i].start, &self.extents[i]));
                    splices.push(self.insert_moved(place, i, edits));
                }
                Piece::New(text) => {
                    splices.push(self.insert(place, &text.replace('\n', lines::newline_at(self.text, at)), ""));
                }
            }
        }
        splices
    }

    fn removal(&self, start: usize, extent: &Extent) -> Splice {
        let shares_line = lines::line_start(self.text, start) != start;
        let end = match extent.is_last_in_line && shares_line {
            false => extent.end,
            // The next line moves up to the dash.
            true if !self.is_flow => lines::skip_white(self.text, extent.end),
            true => start + self.text[start..extent.end].trim_end_matches(['\r', '\n']).len(),
        };
        Splice { start, end, text: String::new() }
    }

    /// Writes the comments that steer a tool in place of the removed lines.
    fn keep_directives(&self, removal: Splice, extent: &Extent) -> Splice {
        let Splice { start, end, .. } = removal;
        if !extent.has_own_lines || lines::line_start(self.text, start) != start {
            return removal;
        }
        let newline = lines::newline_at(self.text, start);
        let comments = directives::surviving(&self.text[start..end]);
        Splice { start, end, text: comments.flat_map(|comment| [self.indent.as_str(), comment, newline]).collect() }
    }

    /// Adds or removes the comma after an old element.
    fn correct_comma(&self, i: usize, is_last: bool) -> Option<Splice> {
        let Extent { value_end, comma, end, is_last_in_line, .. } = self.extents[i];
        match (comma, self.needs_comma(is_last)) {
            (None, true) => Some(Splice { start: value_end, end: value_end, text: ",".to_owned() }),
            (Some(comma), false) => {
                let end = if is_last_in_line { comma + 1 } else { end };
                Some(Splice { start: comma, end, text: String::new() })
            }
            (None, false) | (Some(_), true) => None,
        }
    }

    fn needs_comma(&self, is_last: bool) -> bool {
        self.is_flow && (!is_last || self.extents.last().is_some_and(|last| last.comma.is_some()))
    }

    fn insert_moved(&self, place: Place, i: usize, mut edits: Vec<Splice>) -> Splice {
        let Extent { start, value_end, end, has_own_lines, .. } = self.extents[i];
        if has_own_lines {
            edits.extend(self.correct_comma(i, place.is_last));
        }
        lines::sort(&mut edits);
        if has_own_lines {
            return lines::insert_lines(self.text, place.at, &lines::splice(self.text, start..end, &edits));
        }
        let comment = self.text[value_end..end].trim_start_matches([',', ' ']).trim_end();
        self.insert(place, &lines::splice(self.text, start..value_end, &edits), comment)
    }

    /// Inserts an element, with the comment beside it.
    fn insert(&self, Place { at, next, is_last }: Place, element: &str, comment: &str) -> Splice {
        let comma = if self.needs_comma(is_last) { "," } else { "" };
        let comment = if comment.is_empty() { String::new() } else { format!(" {comment}") };
        let element = format!("{element}{comma}{comment}");
        if lines::line_start(self.text, at) == at || at == self.text.len() {
            return lines::insert_lines(self.text, at, &format!("{}{element}", self.indent));
        }
        let text = if !self.is_flow || !comment.is_empty() {
            format!("{element}{}{}", lines::newline_at(self.text, at), self.indent)
        } else if next == self.extents.len() {
            format!("{}{element}", self.space)
        } else if is_last {
            element
        } else {
            format!("{element}{}", self.space)
        };
        Splice { start: at, end: at, text }
    }
}

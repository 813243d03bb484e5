//! Builds a commit message from a subject, a body and trailers.
//!
//! Strings from manifests go into the message. Each becomes one line, so it cannot add a trailer of
//! its own.

use std::fmt::Write as _;

use crate::text::{one_line, render_table, shorten};

/// Git hosts cut longer subjects.
const SUBJECT_WIDTH: usize = 72;
const BODY_WIDTH: usize = 72;
const TRAILER_WIDTH: usize = 256;
const CELL_WIDTH: usize = 40;

/// A commit message under construction. [`Self::trailers`] completes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitMessage(String);

impl CommitMessage {
    /// Starts a message. A long subject is cut.
    pub fn new(subject: &str) -> Self {
        Self::with_ending(subject, "")
    }

    /// Starts a message whose subject ends with `ending`. Only the part before `ending` is cut.
    pub fn with_ending(subject: &str, ending: &str) -> Self {
        let width = SUBJECT_WIDTH.saturating_sub(ending.chars().count());
        Self(format!("{}{ending}\n\n", shorten(&one_line(subject), width)))
    }

    /// Starts a message with `detail` in parentheses after the subject, if the line has space for
    /// it.
    pub fn with_detail(subject: &str, detail: &str) -> Self {
        let (subject, detail) = (one_line(subject), format!(" ({})", one_line(detail)));
        let has_space = subject.chars().count() + detail.chars().count() <= SUBJECT_WIDTH;
        Self::with_ending(&subject, if has_space { &detail } else { "" })
    }

    /// Adds a paragraph.
    #[must_use]
    pub fn paragraph(mut self, text: &str) -> Self {
        self.0.push_str(&wrap("", &one_line(text)));
        self.0.push('\n');
        self
    }

    /// Adds a list. Empty items are left out.
    #[must_use]
    pub fn list(mut self, items: &[String]) -> Self {
        let items: Vec<String> = items.iter().map(|item| one_line(item)).filter(|item| !item.is_empty()).collect();
        if !items.is_empty() {
            items.iter().for_each(|item| self.0.push_str(&wrap("- ", item)));
            self.0.push('\n');
        }
        self
    }

    /// Adds a table. Without rows, adds nothing.
    #[must_use]
    pub fn table<const N: usize>(mut self, headers: [&str; N], rows: &[[String; N]]) -> Self {
        if !rows.is_empty() {
            let rows: Vec<_> =
                rows.iter().map(|row| row.each_ref().map(|cell| shorten(&one_line(cell), CELL_WIDTH))).collect();
            self.0.push_str(&render_table(headers, &rows));
            self.0.push('\n');
        }
        self
    }

    /// Adds the trailers, given as name and value, and returns the message.
    pub fn trailers(mut self, trailers: &[(&str, &str)]) -> String {
        for (name, value) in trailers {
            let value = shorten(&one_line(value), TRAILER_WIDTH);
            // Some versions of git ignore trailers without a value.
            let value = if value.is_empty() { "unknown" } else { &value };
            let _ = writeln!(self.0, "{name}: {value}");
        }
        self.0
    }
}

/// A message whose subject begins with `prefix`, for servers with rules on subjects.
pub fn with_prefix(prefix: Option<&str>, message: &str) -> String {
    prefix.map_or_else(|| message.to_owned(), |prefix| format!("{} {message}", one_line(prefix)))
}

/// Wraps a text after `bullet`, and indents further lines by the width of the bullet.
fn wrap(bullet: &str, text: &str) -> String {
    let indent = " ".repeat(bullet.len());
    let mut result = String::new();
    let mut line = bullet.to_owned();
    let mut is_empty = true;
    for word in text.split(' ') {
        if !is_empty && line.chars().count() + 1 + word.chars().count() > BODY_WIDTH {
            let _ = writeln!(result, "{line}");
            line.clone_from(&indent);
            is_empty = true;
        }
        if !is_empty {
            line.push(' ');
        }
        line.push_str(word);
        is_empty = false;
    }
    let _ = writeln!(result, "{line}");
    result
}

//! Strings of several lines, written as literal block scalars (`|`).

use super::scalar::is_printable;

/// The header of the block scalar, and its lines without indentation. `None`: the string has one
/// line, or characters or spaces that a block scalar cannot have.
pub(super) fn literal(text: &str) -> Option<(&'static str, Vec<&str>)> {
    let (header, body) = text.strip_suffix('\n').map_or(("|-", text), |body| ("|", body));
    let is_allowed = |c: char| c == '\n' || c == '\t' || c >= ' ' && is_printable(c);
    // The first line sets the indentation, so it cannot be indented itself. Blank lines at the end
    // would need another header.
    let is_plain = !body.starts_with(['\n', ' ', '\t']) && !body.ends_with('\n') && body.chars().all(is_allowed);
    (text.contains('\n') && !body.is_empty() && is_plain).then(|| (header, body.split('\n').collect()))
}

/// The lines with an indentation of `column` spaces. Blank lines have none.
pub(super) fn indented(lines: &[&str], column: usize) -> Vec<String> {
    let indent = " ".repeat(column);
    lines.iter().map(|line| if line.is_empty() { String::new() } else { format!("{indent}{line}") }).collect()
}

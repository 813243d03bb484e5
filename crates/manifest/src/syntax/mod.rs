//! From text to trees with positions, and the diagnostics that point into them.

pub(crate) mod diagnostic;
pub(crate) mod documents;
pub(crate) mod look_alikes;
pub(crate) mod names;
pub(crate) mod node;
pub(crate) mod parse;
pub(crate) mod secrecy;
pub(crate) mod source_text;
pub(crate) mod syntax_error;

pub(crate) use diagnostic::{CheckRule, Diagnostic, DiagnosticSeverity, MAX_DIAGNOSTICS, QUOTE_IT};
pub(crate) use node::{Content, MapEntry, Node, path_part, quote};
pub(crate) use parse::{ParseBudget, check_keys, duplicate_key, parse_document, parse_yaml_1_2, word_at};
pub(crate) use source_text::{Lines, Position, Snippet, end_of, lines_of};

//! From text to trees with positions, and the diagnostics that point into them.

pub mod diagnostic;
pub mod documents;
pub mod look_alikes;
pub mod names;
pub mod node;
pub mod parse;
pub mod secrecy;
pub mod source_text;
pub mod syntax_error;

pub use diagnostic::{CheckRule, Diagnostic, DiagnosticSeverity, MAX_DIAGNOSTICS, QUOTE_IT};
pub use node::{Content, MapEntry, Node, path_part, quote};
pub use parse::{ParseBudget, check_keys, duplicate_key, parse_document, parse_yaml_1_2, word_at};
pub use source_text::{Lines, Position, Snippet, end_of, lines_of};

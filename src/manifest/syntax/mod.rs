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

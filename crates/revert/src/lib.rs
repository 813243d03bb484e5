//! Connects a version with the files and commits behind it.
//!
//! [`render`] builds a kustomize overlay or a Helm chart, and writes edits back to it. [`blame`]
//! finds the commits behind a version that another tool has rendered, and plans their revert.

pub mod render;
pub mod blame;

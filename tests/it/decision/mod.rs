//! Edits of manifests and commit messages.

mod corpus;
mod message;

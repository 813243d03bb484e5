//! `build: kustomize`.
//!
//! | File | Contents |
//! |---|---|
//! | `kustomization`, `walk` | which files a kustomization names, and what is refused |
//! | `origins`, `findings` | which documents make an object, and where a diagnostic belongs |
//! | `no_effect` | entries of a kustomization that have no effect |
//! | `write_back` | turns an edit of a built file into edits of the overlay, and proves them |
//! | `own_files`, `hiding` | the two places for such an edit |
//! | `new_pack` | adds a version of a PromptPack |
//! | `restore` | brings back an object that a rollback needs |

pub(super) mod findings;
pub(super) mod hiding;
pub(super) mod kustomization;
mod new_pack;
pub(super) mod no_effect;
pub(super) mod origins;
pub(super) mod own_files;
mod restore;
#[cfg(test)]
mod tests;
pub(super) mod walk;
pub(super) mod write_back;

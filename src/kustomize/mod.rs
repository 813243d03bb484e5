//! Sources that the program `kustomize` builds.
//!
//! A build shows each object of the output as a file of its own, which is in no commit. So
//! whatever reads or edits manifests needs to know nothing about overlays:
//!
//! ```text
//!   files in git ──inputs──► program ──► built files ──► manifests, history
//!        ▲                                    │
//!        └─────────────write_back◄────────────┘ edits
//! ```
//!
//! | File | Contents |
//! |---|---|
//! | `kustomization` | which files a kustomization names, and what is refused |
//! | `inputs` | collects these files from a commit |
//! | `program` | runs `kustomize` on a copy of them, with limits |
//! | `build`, `builder` | the output, and the builds that are kept |
//! | `history` | the built files of earlier commits |
//! | `origins`, `findings` | which documents make an object, and where a diagnostic belongs |
//! | `no_effect` | entries of a kustomization that have no effect |
//! | `write_back` | turns an edit of a built file into edits of the overlay, and proves them |
//! | `own_files`, `hiding` | the two places for such an edit |
//! | `new_pack` | adds a version of a PromptPack |
//! | `restore` | brings back an object that a rollback needs |

mod build;
mod builder;
mod findings;
mod hiding;
mod history;
mod inputs;
mod kustomization;
mod new_pack;
mod no_effect;
mod origins;
mod own_files;
mod program;
mod restore;
#[cfg(test)]
mod tests;
mod write_back;

pub(crate) use builder::blocking;
pub(crate) use history::BuiltCommits;
pub(crate) use inputs::resolve;
pub(crate) use no_effect::StaleReference;
pub(crate) use write_back::{Overlay, WriteFailure};

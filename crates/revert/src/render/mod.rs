//! Sources whose manifests a program makes.
//!
//! A build shows each object of the output as a file of its own, which is in no commit. So
//! whatever reads or edits manifests needs to know nothing about the program:
//!
//! ```text
//!   files in git ──inputs──► program ──► built files ──► manifests, history
//!        ▲                                    │
//!        └──────────────overlay◄──────────────┘ edits
//! ```
//!
//! | File | Contents |
//! |---|---|
//! | `inputs` | collects the files of a build from a commit |
//! | `program` | runs the program on a copy of them, with limits |
//! | `output`, `builder` | the built files, and the builds that are kept |
//! | `history` | the built files of earlier commits |
//! | `tree`, `file_walk` | the manifests of any source, built or not; the history of one file |
//! | `overlay`, `write` | a build that can be edited, and how an edit reaches git |
//! | `revert` | undoes a failed version in the files that have made it |
//! | `kustomize`, `helm` | what is particular to each program |

mod builder;
mod file_walk;
mod helm;
mod history;
mod inputs;
mod kustomize;
mod output;
mod overlay;
mod program;
mod revert;
mod tree;
mod write;

pub use builder::blocking;
pub use file_walk::FileWalk;
pub use helm::CHART_FILE;
pub use history::BuiltCommits;
pub use inputs::resolve;
pub use kustomize::kustomization::FILE_NAMES as KUSTOMIZATION_FILES;
pub use kustomize::no_effect::StaleReference;
pub use output::values as yaml_values;
pub use overlay::{Overlay, WriteFailure};
pub use revert::StableVersions;
pub(crate) use revert::{FileRevert, RevertedTexts};
pub use tree::ManifestTree;
pub use write::BuiltEdit;

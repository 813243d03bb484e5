//! `build: kustomize`.
//!
//! The build time grows quadratically with the number of objects, so the manual asks users to
//! split sources with more than about 2,000 objects.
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

mod findings;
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

use super::inputs::BuildInputs;
use super::program::{self, COPY, Program, ProgramFailure};
use findings::failure_of;
use serin_manifest::Diagnostic;

/// What `kustomize build` writes, or why it fails. The outer error says why it cannot run now.
pub(super) fn output_of(inputs: &BuildInputs) -> Result<Result<String, Diagnostic>, String> {
    let arguments = vec!["build".to_owned(), format!("{COPY}/{}", inputs.root)];
    match program::run(&Program { name: "kustomize", version: "5", arguments }, inputs) {
        // An empty output would prune all objects.
        Ok(output) if output.trim().is_empty() => Ok(Err(failure_of(inputs, "its output is empty"))),
        Ok(output) => Ok(Ok(output)),
        Err(ProgramFailure::Inputs(why)) => Ok(Err(failure_of(inputs, &why))),
        Err(ProgramFailure::Machine(why)) => Err(why),
    }
}

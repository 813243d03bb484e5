//! What `serin init` generates: an agent, its tests, and Serin's Helm values.
//!
//! `cli/init` reads the flags and the cluster, asks the user, and writes the files.
//!
//! | File | Contents |
//! |---|---|
//! | `files`, `layout`, `repository` | what the repository has |
//! | `revert_paths`, `replica_key`, `environments`, `chart_trial` | the evidence for what `--follow` proposes |
//! | `agent`, `in_place`, `quality_gate`, `istio` | the generated manifests |
//! | `values`, `source`, `policies` | Serin's Helm values |
//! | `advice` | the next steps |

pub(crate) mod advice;
pub(crate) mod agent;
mod chart_trial;
pub(crate) mod environments;
pub mod files;
pub(crate) mod in_place;
pub(crate) mod istio;
pub(crate) mod layout;
pub(crate) mod policies;
pub mod quality_gate;
pub(crate) mod replica_key;
pub(crate) mod repository;
pub mod revert_paths;
pub(crate) mod source;
pub mod values;

pub(crate) enum SetupError {
    NotFound(String),
    Invalid(String),
    /// The user can resolve it.
    Refused {
        why: String,
        hint: &'static str,
    },
    Internal(String),
}

/// Keeps only the better choices, if there are any.
pub(crate) fn prefer<T>(choices: &mut Vec<T>, is_better: impl Fn(&T) -> bool) {
    if choices.iter().any(&is_better) {
        choices.retain(is_better);
    }
}

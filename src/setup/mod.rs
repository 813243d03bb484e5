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

pub mod advice;
pub mod agent;
mod chart_trial;
pub mod environments;
pub mod files;
pub mod in_place;
pub mod istio;
pub mod layout;
pub mod policies;
pub mod quality_gate;
pub mod replica_key;
pub mod repository;
pub mod revert_paths;
pub mod source;
pub mod values;

pub enum SetupError {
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
pub fn prefer<T>(choices: &mut Vec<T>, is_better: impl Fn(&T) -> bool) {
    if choices.iter().any(&is_better) {
        choices.retain(is_better);
    }
}

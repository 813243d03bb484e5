//! Finds the commits behind a version that another tool has rendered, and plans their revert.
//!
//! Serin cannot render these files, so it cannot verify a partial revert. Matching words identify a
//! commit, but never choose which parts of it to undo.
//!
//! | File | Contents |
//! |---|---|
//! | `commits`, `input_search` | read the changes of a commit, and what the app is rendered from. The other files are pure |
//! | `edits` | the changed values in a file |
//! | `merges` | turns a history with merges into a line of commits |
//! | `files` | the files that are generated, or not deployed |
//! | `inputs` | whether the app reads a file |
//! | `words` | whether an edit shows in the pods |
//! | `live_value` | whether the edits contain a changed value of the pods |
//! | `derived` | the values that a tool or Kubernetes computes |
//! | `identify` | the rules that find the guilty commits |
//! | `explain` | the rule that leaves a revert to a person if anything else can be the cause |
//! | `attribute` | the rules that attribute an edit to a workload, and decide whether a person must review it |
//! | `names` | whether a revert restores a name that is gone |
//! | `overrides` | the values that Argo CD sets besides those in git |
//! | `undo` | reverts a file that has later edits |
//! | `later` | what later commits have done: reverts, returns and retries |

mod attribute;
mod commits;
mod derived;
mod edits;
mod explain;
mod files;
mod identify;
mod input_search;
mod inputs;
mod later;
mod live_value;
mod merges;
mod names;
mod overrides;
#[cfg(test)]
mod tests;
mod undo;
mod words;

pub use attribute::{FailedApp, PlannedRevert};
pub use commits::ChangedPaths;
pub use edits::{CommitEdit, FileChange, FileText, PathCommit, is_documentation, is_encrypted};
pub use explain::{BlamedCause, OutsideChanges, RivalRules, Suspects};
pub use files::may_define_names;
pub use identify::{GuiltyCommits, PathHistory, Succession};
pub use input_search::InputSearch;
pub use inputs::{AppInputs, FileReach, FileRole};
pub use later::cites_rollback;
pub use merges::rebase;
pub use words::LiveChange;

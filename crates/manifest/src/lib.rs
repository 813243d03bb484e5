//! From files in git to the desired state of the cluster.
//!
//! [`load_file`] validates one file, independently of all others. [`Assembly`] combines the files
//! of a commit. Both are pure and never fail: errors become [`Diagnostic`]s with file and line, and
//! the live objects behind an invalid manifest are left unchanged.
//!
//! Each module uses only those before it.
//!
//! | Module | Contents |
//! |---|---|
//! | `recipe`, `rules` | the settings of a source that affect its manifests |
//! | `syntax` | splits a file, and parses each document into a tree with positions |
//! | `schema` | validates a document against its CRD |
//! | `test_files` | reads test conversations |
//! | `workload` | finds and checks the objects of a `workloadRef` |
//! | `kinds` | checks what a schema cannot express |
//! | `file`, `load` | one file: which objects it has, and whether the source may apply them |
//! | `assemble` | one commit: joins each agent with its Deployment and its content |
//! | `checks` | checks what depends on several manifests, such as the content of a pack |
//!
//! [`apply`] compares manifests with live objects. [`decision`] edits a manifest for a promotion, a
//! rollback or a new candidate, and writes the commit message.

pub mod apply;
pub mod decision;

mod assemble;
pub mod checks;
mod file;
mod kinds;
pub mod load;
mod recipe;
pub mod rules;
mod schema;
mod syntax;
mod test_files;
pub mod workload;

#[cfg(test)]
mod tests;

pub use assemble::SkippedObjects;
pub use assemble::{Assembly, Desired, assemble};
pub use checks::changes::{check_edits, restart_note};
pub use checks::changes::{check_edits_of_pods, users_of};
pub use checks::omnia_images::check_images;
pub use checks::pack::{ACCEPT_INVALID_PACK, PackCheck, has_invalid_candidate, place_in_manifest};
pub use checks::references::{FileFields, unresolved};
pub use checks::references::{add_positions, check_references, rejected_before};
pub use file::about_field;
pub use file::{LoadedFile, MANIFEST_EXTENSIONS, Manifest, POLICY_FILE, is_manifest};
pub use load::file_words::FileWords;
pub use load::limits::SourceUsage;
pub use load::list::objects_in;
pub use load::object_rules::{is_config_map_key, propose_all_kinds};
pub use recipe::BuildTool;
pub use recipe::{ChartSettings, PLACEHOLDER, Recipe};
pub use rules::{DEFAULT_MAX_FILE_BYTES, KindRule, Namespaces};
pub use rules::{SkipRule, kind_name};
pub use syntax::diagnostic::{CheckRule, Diagnostic, DiagnosticSeverity};
pub(crate) use syntax::documents::Document;
pub use syntax::documents::{documents, only_documents_at};
pub use syntax::look_alikes::{character_behind, position_of};
pub use syntax::names::{check_label_value, check_qualified_name};
pub use syntax::node::{Content, MapEntry, Node, pointer_of};
pub use syntax::parse::{ParseBudget, check_keys, parse_document, parse_strings};
pub use test_files::cases::{file_notes, read_cases, skipped_lines};

pub use load::load_file;
pub use rules::Rules;
pub use serin_api::version::OnEdit;
pub use syntax::source_text::{Position, Snippet};
pub use workload::{DeploymentLinks, find_parts};

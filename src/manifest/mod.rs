//! From files in git to the desired state of the cluster.
//!
//! [`load_file`] validates one file, independently of all others. [`Assembly`] combines the files
//! of a commit. Both are pure and never fail: errors become [`Diagnostic`]s with file and line, and
//! the live objects behind an invalid manifest are left unchanged.
//!
//! The steps of [`load_file`], each in its own module:
//!
//! 1. `documents` splits the file, and `parse` reads each document into a tree of `node`s with
//!    positions.
//! 2. `list` takes the items out of a `List`.
//! 3. `object_rules` finds out which object it is, and whether the source may apply it. `foreign`
//!    knows the documents of other tools.
//! 4. `validate` checks the object against its `schema`.
//! 5. `agent`, `rollout`, `keda`, `analysis_template`, `prompt_pack` and `provider_and_tools` check
//!    what a schema cannot express.
//! 6. `look_alikes` names the invisible characters behind a problem.
//!
//! `content` annotates agents with the digests of the objects that they name.
//!
//! [`check_references`] checks what depends on several manifests, such as the content of a `pack`
//! and `conversation_cases`, whose files `test_files` and `csv_tests` read.

mod agent;
mod analysis_template;
mod annotations;
mod assemble;
mod changes;
mod content;
mod conversation_cases;
mod csv_tests;
mod diagnostic;
mod documents;
mod embedded_file;
mod file;
mod file_words;
mod foreign;
mod keda;
mod limits;
mod list;
pub(crate) mod load;
mod look_alikes;
mod names;
mod never_resolved;
mod node;
mod object_rules;
mod omnia_images;
mod other_agents;
mod pack;
mod recipe;
pub(crate) mod references;
mod parse;
mod prompt_pack;
mod provider_and_tools;
mod queries;
mod rollout;
mod routes;
pub(crate) mod rules;
mod schema;
mod secrecy;
mod source_text;
mod stages;
mod standalone;
mod test_files;
mod syntax_error;
mod unbuilt;
mod unquoted;
mod validate;
mod workload;

#[cfg(test)]
mod tests;

pub use assemble::{Assembly, Desired, assemble};
pub use changes::{check_edits, restart_note};
pub(crate) use changes::{check_edits_of_pods, users_of};
pub(crate) use conversation_cases::read_cases;
pub use diagnostic::{CheckRule, Diagnostic, DiagnosticSeverity};
pub(crate) use documents::{Document, documents, only_documents_at};
pub use file::{LoadedFile, MANIFEST_EXTENSIONS, Manifest, POLICY_FILE, is_manifest};
pub use file_words::FileWords;
pub use limits::SourceUsage;
pub(crate) use list::objects_in;
pub(crate) use look_alikes::misplaced_character;
pub(crate) use names::{check_label_value, check_qualified_name};
pub(crate) use node::{Content, MapEntry, Node, pointer_of};
pub(crate) use object_rules::{is_config_map_key, propose_all_kinds};
pub(crate) use omnia_images::check_images;
pub(crate) use pack::{ACCEPT_INVALID_PACK, PackCheck, has_invalid_candidate, place_in_manifest};
pub(crate) use parse::{ParseBudget, check_keys, parse_document, parse_strings};
pub use recipe::BuildTool;
pub(crate) use recipe::{ChartSettings, Recipe};
pub(crate) use references::{FileFields, unresolved};
pub use references::{add_positions, check_references, rejected_before};
pub(crate) use rules::kind_name;
pub use rules::{DEFAULT_MAX_FILE_BYTES, DEFAULT_OWN_NAMESPACE, KindRule, Namespaces};

pub use crate::api::version::OnEdit;
pub use crate::released::manifest::{Rules, changed_in_use, load_file};
pub use schema::Schemas;
pub use source_text::{Position, Snippet};
pub(crate) use workload::{DeploymentLinks, find_parts};

//! Compares manifests with live objects: what to apply, what to prune, and which source an object
//! belongs to. All functions are pure.
//!
//! | Question | File |
//! |---|---|
//! | What if a rollback returns to an object that was deleted? | `objects_in_use`, then `decision/lost_objects.rs` |
//! | What happens if somebody edits a prompt in place? | `packs_in_use` |
//! | Which fields of other tools does an apply remove? | `earlier_managers`, `hand_over`, and `prediction` for `serin diff` |
//! | Which manual changes does a write undo? | `drift` |
//! | Who wins if two sources contain the same object? | `ownership` |
//! | Which changes in the cluster can move a rollout forward? | `protected_fields`, `trust` |

mod added_fields;
mod difference;
pub mod drift;
mod earlier_managers;
mod edited_pods;
pub mod hand_over;
mod installation;
mod large_prune;
pub mod leave;
mod managed_fields;
mod objects_in_use;
pub mod ownership;
pub mod packs_in_use;
pub mod plan;
mod prediction;
mod protected_fields;
mod trust;

#[cfg(test)]
mod ownership_tests;
#[cfg(test)]
mod plan_tests;

pub use added_fields::{
    is_added_field, omitted_fields, with_omitted_fields, without_dropped_fields, without_refused_fields,
};
pub use difference::hash_of;
pub use difference::{Difference, add_hash, difference};
pub use earlier_managers::take_earlier_fields;
pub use edited_pods::write_of_edited_pods;
pub use installation::Installation;
pub use large_prune::{CONFIRM_PRUNE, stop_large_prune};
pub use managed_fields::{owned_fields, take_ownership};
pub use objects_in_use::{ObjectsInUse, outliving, release_with_agents};
pub use ownership::tracked_by;
pub use packs_in_use::has_other_config_map;
pub use packs_in_use::{PackEdit, PackInUse, PacksInUse, is_same_version, publish_command};
pub use plan::{Prune, SkippedObject, SyncPlan, is_of_source};
pub use prediction::as_one_patch;
pub use protected_fields::remove_additions;

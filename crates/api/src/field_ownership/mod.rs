//! How server-side apply decides which field manager owns a field. The simulated API server uses
//! it.

pub mod field_rules;
pub mod field_set;

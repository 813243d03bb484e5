//! The pods of an edit run before the spec has their fields. Validation and admission policies
//! would see a new image only at its promotion, so Serin asks them with a dry run first.

use serin_api::Version;
use serin_api::names::EDIT_ANNOTATION;
use serin_api::version::Edit;
use serin_base::object::{Apply, Object};

/// The write that must be admissible before `apply` is sent. `None`: it brings no new pods.
pub fn write_of_edited_pods(apply: &Apply, live: Option<&Object>) -> Option<Apply> {
    let Edit { version, .. } = Edit::of(&apply.object)?;
    let is_known =
        live.is_some_and(|live| live.annotation(EDIT_ANNOTATION) == apply.object.annotation(EDIT_ANNOTATION));
    let has_new_pods = !is_known && !version.has_pods_of(&Version::of(&apply.object));
    has_new_pods.then(|| Apply { object: Edit::with_edited_pods(&apply.object), ..apply.clone() })
}

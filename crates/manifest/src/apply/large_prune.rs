//! Stops a sync that would delete most objects of a source, because the commit may be a mistake.

use std::collections::BTreeSet;

use super::plan::SyncPlan;
use crate::Desired;
use serin_base::object::ObjectKey;

/// A sync may always delete this many objects, unless that empties the source.
const ALWAYS_ALLOWED: usize = 10;

/// The trailer of a commit that allows a large deletion. Its value is the number of objects.
pub const CONFIRM_PRUNE: &str = "Confirm-Prune";

/// Takes the deletions out of a plan that would delete more than `max_percent` of a source, and
/// returns the reason. `None`: the plan may delete them.
///
/// `desired` are the manifests that remain in git. `confirmed` is the value of [`CONFIRM_PRUNE`] in
/// the synced commit. Trailers of earlier commits do not count.
pub fn stop_large_prune(
    plan: &mut SyncPlan,
    desired: &Desired,
    max_percent: u8,
    confirmed: Option<&str>,
) -> Option<String> {
    let deleted = plan.deletes.len();
    // A wrong `path` or a moved directory looks the same.
    let is_emptied = desired.objects.is_empty() && desired.invalid.is_empty();
    if deleted == 0 || deleted <= ALWAYS_ALLOWED && !is_emptied {
        return None;
    }
    let all = deleted + number_of_others(plan, desired);
    // After an interrupted deletion, fewer objects are left than were confirmed.
    let is_confirmed =
        confirmed.and_then(|count| count.parse().ok()).is_some_and(|n| (deleted..=2 * deleted).contains(&n));
    if deleted * 100 <= all * usize::from(max_percent) || is_confirmed {
        return None;
    }
    plan.prune_suspended.extend(plan.deletes.drain(..).map(|(key, _)| key));
    let gone = if is_emptied {
        "the source's path is empty or missing, which may be a mistake, so no object is deleted".to_owned()
    } else {
        format!("{deleted} of {all} objects are gone from git, which may be a mistake, so none is deleted")
    };
    Some(format!("{gone}; to delete them, push a commit with the trailer \"{CONFIRM_PRUNE}: {deleted}\""))
}

/// The number of objects in git, without those that have only moved to another namespace: a typo in
/// `namespace` deletes an object and adds another one.
fn number_of_others(plan: &SyncPlan, desired: &Desired) -> usize {
    fn name(key: &ObjectKey) -> (&str, &str) {
        (&key.kind.kind, &key.name)
    }
    let remaining: BTreeSet<_> = desired.objects.keys().chain(&desired.invalid).map(name).collect();
    let moved = plan.deletes.iter().filter(|(key, _)| remaining.contains(&name(key))).count();
    (desired.objects.len() + desired.invalid.len()).saturating_sub(moved)
}

#[cfg(test)]
mod tests {
    use super::*;
    use imbl::OrdSet;

    use serin_base::ids::Uid;
    use serin_base::object::Kind;

    /// Whether a plan with these deletions is stopped.
    fn is_stopped(deleted: usize, remaining: usize, max_percent: u8, confirmed: Option<&str>) -> bool {
        let remaining = (deleted..deleted + remaining).map(|i| key("prod", i)).collect();
        is_stopped_beside(deleted, remaining, max_percent, confirmed)
    }

    fn key(namespace: &str, i: usize) -> ObjectKey {
        ObjectKey::new(Kind::CONFIG_MAP, namespace, format!("map-{i}"))
    }

    fn is_stopped_beside(
        deleted: usize,
        remaining: OrdSet<ObjectKey>,
        max_percent: u8,
        confirmed: Option<&str>,
    ) -> bool {
        let deletes = (0..deleted).map(|i| (key("prod", i), Uid::new("1"))).collect();
        let mut plan = SyncPlan { deletes, ..SyncPlan::default() };
        let desired = Desired { invalid: remaining, ..Desired::default() };
        let why = stop_large_prune(&mut plan, &desired, max_percent, confirmed);
        let (kept, gone) = if why.is_some() { (deleted, 0) } else { (0, deleted) };
        assert_eq!((plan.prune_suspended.len(), plan.deletes.len()), (kept, gone));
        why.is_some()
    }

    #[test]
    fn more_than_half_of_a_source_is_deleted_only_if_it_is_small() {
        assert!(!is_stopped(10, 1, 50, None));
        assert!(is_stopped(1, 0, 50, None));
        assert!(is_stopped(11, 0, 50, None));
        assert!(is_stopped(11, 10, 50, None));
        assert!(!is_stopped(11, 11, 50, None));
    }

    #[test]
    fn a_typo_in_the_namespace_of_all_objects_is_a_large_deletion() {
        let misspelt = |objects: usize| (0..objects).map(|i| key("prdo", i)).collect();
        assert!(is_stopped_beside(12, misspelt(12), 50, None));
        assert!(!is_stopped_beside(12, misspelt(24), 50, None));
    }

    #[test]
    fn the_limit_can_be_changed() {
        assert!(is_stopped(11, 1_000, 0, None));
        assert!(!is_stopped(1_000, 0, 100, None));
    }

    #[test]
    fn the_trailer_allows_the_rest_of_an_interrupted_deletion_and_no_others() {
        assert!(!is_stopped(20, 0, 50, Some("20")));
        assert!(!is_stopped(14, 6, 50, Some("24")));
        for other in ["19", "41", "999999", "all"] {
            assert!(is_stopped(20, 0, 50, Some(other)), "{other}");
        }
    }
}

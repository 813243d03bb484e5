//! What every [`Cluster`] does. Each case runs on the simulated cluster and on a real API server.
//!
//! Each case has a namespace of its own, and waits for conditions only. Behaviour that Serin relies
//! on needs a case.

mod defaults;
mod deployments;
mod objects;
mod reads;
mod real;
mod simulated;
mod sync;
mod writes;

use std::sync::Arc;

use async_trait::async_trait;
use futures::future::BoxFuture;
use serde_json::Value;
use serin_base::object::{Apply, Expect, FieldManager, Kind, Object, ObjectKey, Part};
use serin_cluster::{Cluster, ClusterError};

/// Annotation of a pod template for the kubelet of the tests: `ready`, `never-ready`, or
/// `ready-after: 2s`.
const PODS_ANNOTATION: &str = "test.serin.dev/pods";

/// A cluster for one case. It watches the [`KINDS`] in the namespace.
#[async_trait]
trait Fixture: Send + Sync {
    fn cluster(&self) -> &dyn Cluster;

    /// A namespace that no other case uses.
    fn namespace(&self) -> &str;

    /// A kind that this cluster does not serve.
    fn unserved(&self) -> Kind;

    /// Changes an object by a merge patch, as a person does.
    async fn edit(&self, manager: &str, key: &ObjectKey, patch: Value);

    /// Gives controllers and watches some time. False if the case takes too long.
    async fn wait(&self) -> bool;
}

type Case = for<'a> fn(&'a dyn Fixture) -> BoxFuture<'a, ()>;

macro_rules! cases {
    ($($module:ident: $($name:ident),+;)*) => {
        /// All cases with their names.
        const CASES: &[(&str, Case)] =
            &[$($((stringify!($name), |fixture| Box::pin($module::$name(fixture)))),+),*];
    };
}

cases! {
    writes:
        an_apply_adds_fields_and_keeps_those_of_others,
        an_apply_removes_what_its_manager_no_longer_names,
        an_apply_takes_a_field_from_who_had_another_value,
        a_field_of_two_managers_stays_until_both_let_go,
        an_item_of_a_list_is_removed_by_its_key,
        fields_that_a_manager_takes_over_are_removed_by_its_next_apply,
        an_apply_that_changes_nothing_leaves_the_version,
        a_preview_shows_what_an_apply_would_do_and_changes_nothing,
        a_preview_is_refused_as_the_apply_would_be,
        an_apply_that_expects_nothing_never_takes_over,
        of_two_creations_at_once_one_is_refused_and_changes_nothing,
        an_apply_that_expects_a_uid_meets_no_other_object,
        the_status_and_the_rest_are_written_separately,
        the_generation_counts_changes_of_the_spec,
        a_status_needs_its_object,
        a_merge_patch_is_refused_when_the_object_has_changed,
        a_merge_patch_of_the_status_removes_what_others_wrote_there_and_changes_nothing_else,
        a_delete_by_another_uid_does_nothing,
        dependants_go_with_their_owner;
    reads:
        lists_are_ordered_and_of_one_namespace,
        what_is_watched_is_current,
        every_write_wakes_the_readers,
        a_kind_without_its_crd_is_not_served,
        an_event_is_accepted_twice;
    deployments:
        a_deployment_becomes_available,
        a_rolling_update_keeps_its_capacity,
        pods_that_are_never_ready_exceed_the_progress_deadline,
        a_deployment_scaled_to_nothing_is_complete;
    sync:
        an_object_that_is_as_applied_is_not_written_again,
        an_object_that_somebody_has_changed_is_written_again,
        fields_of_others_are_left_alone,
        the_owned_fields_of_a_status_are_those_that_were_applied;
    defaults:
        a_field_that_is_removed_in_git_returns_to_its_default;
}

/// The kinds that the cases read.
const KINDS: [Kind; 7] = [
    Kind::AGENT_RUNTIME,
    Kind::CONFIG_MAP,
    Kind::DEPLOYMENT,
    Kind::SERVICE,
    Kind::SERVICE_ACCOUNT,
    Kind::ROLE,
    Kind::ROLE_BINDING,
];

async fn create(fixture: &dyn Fixture, object: Object) -> Arc<Object> {
    let write = Apply { object, manager: FieldManager::Sync, expect: Expect::Absent, part: Part::Main };
    fixture.cluster().apply(&write).await.unwrap_or_else(|error| panic!("{}: {error}", write.object.key()))
}

async fn apply(
    fixture: &dyn Fixture,
    manager: FieldManager,
    live: &Object,
    object: Object,
) -> Result<Arc<Object>, ClusterError> {
    let expect = Expect::Uid(live.uid().expect("a live object has a uid"));
    fixture.cluster().apply(&Apply { object, manager, expect, part: Part::Main }).await
}

async fn apply_status(fixture: &dyn Fixture, live: &Object, object: Object) -> Result<Arc<Object>, ClusterError> {
    let expect = Expect::Uid(live.uid().expect("a live object has a uid"));
    fixture.cluster().apply(&Apply { object, manager: FieldManager::Rollout, expect, part: Part::Status }).await
}

/// Waits until `holds` is true for the object, and returns it.
async fn until(
    fixture: &dyn Fixture,
    what: &str,
    key: &ObjectKey,
    mut holds: impl FnMut(&Object) -> bool,
) -> Arc<Object> {
    loop {
        let live = fixture.cluster().get(key).await.unwrap();
        if let Some(live) = live.as_ref().filter(|live| holds(live)) {
            return Arc::clone(live);
        }
        assert!(fixture.wait().await, "waited in vain: {what}; last seen: {live:?}");
    }
}

async fn until_gone(fixture: &dyn Fixture, key: &ObjectKey) {
    while let Some(live) = fixture.cluster().get(key).await.unwrap() {
        assert!(fixture.wait().await, "waited in vain: {key} is gone; last seen: {live:?}");
    }
}

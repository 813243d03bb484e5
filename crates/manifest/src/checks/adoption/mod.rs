//! What an adopted Deployment, and the objects around it, mean for a rollout.
//!
//! | File | Contents |
//! |---|---|
//! | `deployment` | the fields of the Deployment that Serin does not honour, and its volumes |
//! | `placeholders` | values that the previous tool has substituted |

mod deployment;
pub mod placeholders;

use std::collections::BTreeMap;

pub(super) use deployment::exclusive_claims;

use super::references::of_kind;
use crate::assemble::Desired;
use crate::rules::Rules;
use serin_api::ConversationQuery;
use serin_api::names::APPLIED_BY_ANNOTATION;
use serin_api::neighbours::{Neighbours, TestTraffic};
use serin_api::references::references;
use serin_api::version::OnEdit;
use serin_api::workload::{Workload, pod_source};
use serin_base::object::{Kind, Object, ObjectKey};

/// The Deployment of an agent, if its edits are rolled out.
fn guarded_workload(agent: &Object) -> Option<Workload<'_>> {
    pod_source(agent).template().filter(|_| OnEdit::of(agent) == OnEdit::RolloutAll)
}

/// Notes on the agents that `is_checked` selects. These setups can work, so they are no warnings.
pub fn adoption_notes(desired: &Desired, rules: &Rules, is_checked: impl Fn(&ObjectKey) -> bool) -> Vec<String> {
    let (mut notes, mut by_namespace) = (Vec::new(), None);
    for (key, manifest) in of_kind(desired, &Kind::AGENT_RUNTIME).filter(|(key, _)| is_checked(key)) {
        let agent = manifest.object();
        let Some(workload) = guarded_workload(&agent) else { continue };
        let beside = by_namespace.get_or_insert_with(|| other_objects(desired)).entry(&key.namespace).or_default();
        let mut templates =
            references(&agent, &key.namespace).into_iter().filter(|it| it.key.kind == Kind::ROLLOUT_ANALYSIS);
        let has_tests =
            templates.any(|it| desired.objects.get(&it.key).is_some_and(|it| ConversationQuery::is_in(&it.object())));

        let mut found = deployment::unhonoured_fields(&agent, workload);
        let tests = if has_tests { rules.test_traffic() } else { TestTraffic::None };
        found.extend(beside.check(&agent, tests).warnings);
        notes.extend(found.into_iter().map(|note| format!("{key}: {note}")));
    }
    notes
}

/// By namespace, the objects with a spec that belong to no agent.
fn other_objects(desired: &Desired) -> BTreeMap<&str, Neighbours> {
    let mut found = BTreeMap::<_, Neighbours>::new();
    for (key, manifest) in desired.objects.iter().filter(|(key, _)| key.kind.group != Kind::AGENT_RUNTIME.group) {
        let object = Some(manifest.object())
            .filter(|it| it.spec().is_object() && it.annotation(APPLIED_BY_ANNOTATION).is_none());
        found.entry(key.namespace.as_str()).or_default().objects.extend(object);
    }
    found
}

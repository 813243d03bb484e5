//! Whether a verdict includes the app's other workloads as they are now.

use crate::cli::common::switched_agent::SwitchedAgent;
use serin_api::siblings::template_digest;
use serin_api::workload::TESTED_KINDS;
use serin_base::object::{Object, ObjectKey};
use serin_engine::status::details::StatusDetails;

/// A readable sibling that has changed since the status of the `live` agent.
pub(super) async fn unobserved_sibling(agent: &SwitchedAgent, live: &Object) -> Option<String> {
    for (sibling, digest) in StatusDetails::read(live).release?.siblings {
        let (kind, name) = sibling.split_once('/')?;
        let kind = TESTED_KINDS.into_iter().find(|known| known.kind == kind)?;
        if let Ok(found) = agent.get(&ObjectKey::new(kind, live.namespace(), name)).await
            && found.is_none_or(|workload| template_digest(&workload) != digest)
        {
            return Some(sibling);
        }
    }
    None
}

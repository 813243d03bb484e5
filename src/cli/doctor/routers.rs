//! The kinds of the routers that only some agents ask for.

use std::sync::Arc;

use super::report::DoctorCheck;
use serin_base::object::{Kind, Object};
use serin_cluster::{ClusterError, ClusterReader};
use serin_engine::ROUTERS;

/// Reports the kinds that `agents` need and the cluster lacks. Returns the kinds that none needs.
pub(super) async fn check(
    cluster: &dyn ClusterReader,
    agents: &[Arc<Object>],
    checks: &mut Vec<DoctorCheck>,
) -> Result<Vec<Kind>, ClusterError> {
    let mut unused = Vec::new();
    for router in ROUTERS {
        let Some(field) = router.field() else { continue };
        let user = agents.iter().find(|agent| agent.at(field).is_some());
        for kind in router.kinds().into_iter().map(|it| it.kind) {
            match user {
                None => unused.push(kind),
                Some(agent) if !cluster.serves(&kind).await? => {
                    let message =
                        format!("{kind} {} is not installed, and {} needs it", kind.version, agent.agent_key());
                    checks.push(DoctorCheck::failed("crds", message, format!("install the CRDs of {}", kind.group)));
                }
                Some(_) => checks.push(DoctorCheck::ok("crds", format!("{kind} {}", kind.version))),
            }
        }
    }
    Ok(unused)
}

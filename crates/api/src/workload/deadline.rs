//! The progress deadline of an agent.

use jiff::SignedDuration;

use super::pod_source;
use crate::duration::parse_duration;
use crate::names;
use serin_base::object::Object;

/// The default of `progressDeadlineSeconds` in Kubernetes.
const DEFAULT_PROGRESS_DEADLINE: SignedDuration = SignedDuration::from_secs(600);

/// How long the number of available candidate pods of `agent` may stay too small without growing.
pub fn progress_deadline(agent: &Object) -> SignedDuration {
    // Kubernetes only reports a missed deadline, while Serin reverts. So only a longer one counts.
    let of_deployment =
        pod_source(agent).template().and_then(|it| it.deployment_spec()["progressDeadlineSeconds"].as_i64());
    agent
        .annotation(names::PROGRESS_DEADLINE_ANNOTATION)
        .and_then(|text| parse_duration(text).ok())
        .filter(|deadline| !deadline.is_zero())
        .unwrap_or_else(|| SignedDuration::from_secs(of_deployment.unwrap_or(0)).max(DEFAULT_PROGRESS_DEADLINE))
}

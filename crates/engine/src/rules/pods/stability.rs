//! Pods that fail after they were ready.
//!
//! A failure is a loss of readiness or a restart, and both together count once. A lost node, and
//! restarts before a pod is ready for the first time, are no failures. An eviction is one only if
//! the pod has exceeded its own limit of storage.
//!
//! | After | the version is unstable until its pods have stayed ready for |
//! |---|---|
//! | one failure | half of the progress deadline, to see whether it repeats |
//! | more failures | the whole deadline |
//!
//! Stable always needs the whole deadline. In an outage of both versions, a candidate with more
//! pods can count more failures than stable. If stable's record ended first, the outage would count
//! against the candidate alone.

use jiff::Timestamp;

use crate::input::context::AgentContext;
use crate::input::pod::{Pod, PodState};
use crate::rules::pods::missing::PATIENCE;
use crate::state::stability::{CountedPod, Instability, Stability};
use serin_api::duration::elapsed;
use serin_workload::AgentSide;

impl Stability {
    /// Counts the failures of the pods of one version. `started` is the start of the rollout.
    pub(in crate::rules) fn update(&mut self, agent: &AgentContext<'_>, side: AgentSide, started: Timestamp) {
        if agent.pods.is_none() && !agent.world.deployments_are_current {
            return;
        }
        let mut before = std::mem::take(&mut self.pods);
        for pod in agent.pods_of(side) {
            let known = before.remove(pod.object.name());
            let unseen = CountedPod { restarts: restarts_before(pod, started), ..CountedPod::default() };
            let counted = self.count(pod, known.unwrap_or(unseen), agent.now);
            if known.is_some() || counted != unseen {
                self.pods.insert(pod.object.name().to_owned(), counted);
            }
        }
        let Some(instability) = &mut self.instability else { return };
        let is_down = agent.pods_of(side).any(|pod| pod.state == PodState::Down);
        if instability.recovered.is_none() {
            // An outage lasts until its pod is ready.
            let has_failed = |pod: &&Pod<'_>| self.pods.get(pod.object.name()).is_some_and(|it| it.has_failed);
            let ready = agent.pods_of(side).filter(has_failed).filter(|pod| pod.state == PodState::Ready);
            instability.last_failure = ready.map(|pod| pod.since).fold(instability.last_failure, Timestamp::max);
        }
        // If the clock was set back, the recorded times count as now.
        instability.recovered = (!is_down).then(|| instability.recovered.map_or(agent.now, |at| at.min(agent.now)));
        instability.since = instability.since.min(agent.now);
        instability.last_failure = instability.last_failure.min(agent.now);
        if instability.end(side, agent.progress_deadline()).is_some_and(|end| agent.now >= end) {
            self.instability = None;
            self.pods.values_mut().for_each(|pod| pod.has_failed = false);
        }
    }

    /// Counts the failures of a pod since it was `counted`.
    fn count(&mut self, pod: &Pod<'_>, counted: CountedPod, now: Timestamp) -> CountedPod {
        let restarts = pod.restarts.saturating_sub(counted.restarts);
        let unseen = restarts.saturating_sub(counted.outage.is_some().into());
        let is_recovering = counted.has_failed && pod.recovered_at().is_some_and(|at| now < at);
        if restarts == 0 && (is_recovering || pod.may_be_outdated(now)) {
            return counted;
        }
        let is_starting_again = restarts > 0 && !pod.has_stopped() && pod.exit().is_some();
        let (failures, outage) = match pod.state {
            PodState::Ready => (unseen, None),
            PodState::Down if is_starting_again => (unseen, Some(pod.since)),
            PodState::Down => (unseen.max((counted.outage != Some(pod.since)).into()), Some(pod.since)),
            // An evicted pod stays until its ReplicaSet is deleted, so an eviction in stable may be
            // old.
            PodState::OverLimit if pod.side == AgentSide::Stable => return counted,
            PodState::OverLimit => (counted.outage.is_none().into(), counted.outage.or(Some(pod.since))),
            PodState::Starting => (0, (pod.restarts > 0 || pod.exit().is_some()).then_some(pod.since)),
            PodState::Unschedulable | PodState::Unreachable | PodState::Terminating => return counted,
        };
        if failures > 0 {
            let instability = self.instability.get_or_insert_with(|| Instability {
                since: now,
                last_failure: now,
                recovered: None,
                failures: 0,
                restarts: 0,
                cause: match pod.state {
                    PodState::Down => pod.failed_probe(),
                    _ => "a container has restarted".to_owned(),
                },
            });
            instability.failures = instability.failures.saturating_add(failures);
            (instability.last_failure, instability.recovered) = (now, None);
        }
        let has_failed = counted.has_failed || failures > 0;
        if let Some(instability) = self.instability.as_mut().filter(|_| has_failed) {
            instability.restarts = instability.restarts.saturating_add(restarts);
            // Only a new exit is the cause. Whether a probe has killed the container follows from
            // the start of its outage, which the status loses when the pod is ready again.
            let exit = match counted.outage.filter(|_| counted.has_failed && restarts == 1) {
                Some(since) => pod.exit_in_outage(since),
                None => pod.exit().filter(|_| restarts > 0 || pod.has_stopped()),
            };
            if let Some(exit) = exit {
                instability.cause = exit.words;
            }
        }
        CountedPod { restarts: pod.restarts, outage, has_failed }
    }

    /// The earliest time at which a pod that is ready again counts as recovered.
    pub(super) fn next_recovery(&self, agent: &AgentContext<'_>, side: AgentSide) -> Option<Timestamp> {
        let has_outage = |pod: &&Pod<'_>| self.pods.get(pod.object.name()).is_some_and(|it| it.outage.is_some());
        agent.pods_of(side).filter(has_outage).filter_map(Pod::recovered_at).min()
    }

    /// Whether most pods of stable fail now, or have failed again and again. If fewer fail, stable
    /// can take all traffic in a rollback.
    pub(in crate::rules) fn is_stable_failing(&self, agent: &AgentContext<'_>) -> bool {
        let is_repeated = self.instability.as_ref().is_some_and(Instability::is_repeated);
        let is_failing = |pod: &&Pod<'_>| {
            let is_slow = pod.runs_unready() && (pod.exit().is_some() || elapsed(pod.since, agent.now) >= PATIENCE);
            pod.state == PodState::Down
                || is_slow
                || is_repeated && self.pods.get(pod.object.name()).is_some_and(|pod| pod.has_failed)
        };
        let (failing, others): (Vec<_>, Vec<_>) = agent.pods_of(AgentSide::Stable).partition(is_failing);
        // Stable gets new pods when the candidate fails. They say nothing until they are ready.
        let new = others.iter().filter(|pod| matches!(pod.state, PodState::Unschedulable | PodState::Starting));
        let pods = agent.stable_deployment.as_ref().map_or(0, |stable| stable.pods as usize);
        failing.len() * 2 > pods.saturating_sub(new.count())
    }
}

/// The restarts that a pod had before the rollout `started`. Only the time of the last is known.
fn restarts_before(pod: &Pod<'_>, started: Timestamp) -> u32 {
    if pod.side == AgentSide::Candidate || pod.restarts == 0 {
        return 0;
    }
    let is_new = pod.exit().and_then(|exit| exit.at).is_some_and(|at| at > started);
    pod.restarts - u32::from(is_new)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::input::pod::tests::{at, pod, restarted};
    use serin_base::object::Object;

    /// The failures and their cause, after Serin has seen each status at its second.
    fn after_seeing(statuses: &[(i64, &Object)]) -> (u32, String) {
        let (mut stability, mut counted) = (Stability::default(), CountedPod::default());
        for (second, status) in statuses {
            counted = stability.count(&Pod::read(status, at(*second)).unwrap(), counted, at(*second));
        }
        stability.instability.map(|it| (it.failures, it.cause)).unwrap()
    }

    #[test]
    fn a_kill_by_a_probe_keeps_its_cause_and_counts_once_whichever_statuses_are_seen() {
        let killed = restarted(137, "Error", 200);
        let mut recovered = killed.clone();
        recovered["ready"] = true.into();
        let [hangs, starts, ready] =
            [pod(false, 60, json!({})), pod(false, 60, killed.clone()), pod(true, 201, recovered)];
        let [outdated, hangs_again] = [202, 260].map(|second| pod(false, second, killed.clone()));
        let old_one_is_ready = pod(true, 200, json!({"ready": true}));
        let starts_after_that = pod(false, 201, killed.clone());
        for (failures, statuses) in [
            (1, &[(70, &hangs), (200, &starts), (201, &ready)][..]),
            (1, &[(70, &hangs), (201, &ready)]),
            (1, &[(70, &hangs), (200, &starts), (201, &ready), (202, &outdated), (203, &ready)]),
            (2, &[(70, &hangs), (200, &starts), (201, &ready), (202, &outdated), (204, &outdated)]),
            (1, &[(70, &hangs), (200, &old_one_is_ready), (201, &starts_after_that), (203, &ready)]),
            (1, &[(70, &hangs), (200, &old_one_is_ready), (203, &ready)]),
            (1, &[(70, &hangs), (201, &starts_after_that), (204, &starts_after_that)]),
            (2, &[(70, &hangs), (270, &hangs_again)]),
        ] {
            let seconds = Vec::from_iter(statuses.iter().map(|(second, _)| second));
            let cause = "container runtime was killed by its liveness probe".to_owned();
            assert_eq!(after_seeing(statuses), (failures, cause), "{seconds:?}");
        }
    }
}

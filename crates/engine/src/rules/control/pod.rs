//! Whether the pod of a control starts, stays ready, and passes its cases.

use jiff::{SignedDuration, Timestamp};

use crate::input::canary::CanaryPurpose;
use crate::input::context::AgentContext;
use crate::input::pod::{Pod, PodState};
use crate::rules::conversations::{StableQuestion, is_test};
use crate::rules::measuring::{RETRY, find_template};
use crate::rules::pods::{broken, missing};
use crate::rules::waiting::Wait;
use crate::state::control::{Control, ControlPod, ControlProblem, ControlStage, ControlTest, PodFailure, ProblemKind};
use serin_api::analysis::Metric;
use serin_api::duration::{after, elapsed, render_duration};
use serin_api::pods::created;
use serin_base::object::short_hash;
use serin_base::text::{has_same_words, inert};
use serin_measurement::cases::{FailedCase, StableResult};
use serin_measurement::request::{ControlCases, ConversationPurpose, Measurement};
use serin_workload::AgentSide;

/// A pod without a readiness probe is ready before its first crash.
const READY_TIME: SignedDuration = SignedDuration::from_secs(4);

/// How long a pod may be blocked, or lack a result, and how long it has to stay ready at most.
const PATIENCE: SignedDuration = SignedDuration::from_mins(2);

/// The time until a failed pod is replaced grows with the fault, because its cases cost money.
const SHORTEST_RETRY: SignedDuration = SignedDuration::from_secs(30);
const LONGEST_RETRY: SignedDuration = SignedDuration::from_mins(5);

/// No watch shows a corrected Secret.
const SECRET_POLL: SignedDuration = SignedDuration::from_secs(10);

/// What the pod has shown so far.
pub(super) enum PodResult {
    Pending,
    Passed,
    Problem(ProblemKind, String),
}

impl Control {
    pub(super) fn start(agent: &AgentContext<'_>) -> Self {
        Self { stage: ControlStage::Stable, pod: ControlPod::new(agent, ""), problem: None }
    }

    pub(super) fn replace_pod(&mut self, agent: &AgentContext<'_>) {
        self.pod = ControlPod::new(agent, &self.pod.id);
    }

    /// Whether the canary Deployment has its pod, and no earlier one.
    pub(super) fn is_deployed(&self, agent: &AgentContext<'_>) -> bool {
        agent.canary_purpose() == Some(CanaryPurpose::Control(self.pod.id.clone()))
    }

    pub(super) fn has_failed(&self) -> bool {
        self.problem.as_ref().is_some_and(|problem| problem.kind == ProblemKind::Fails)
    }

    /// Records a problem. A failure stays until a pod passes, even if the next pod cannot run.
    pub(super) fn note_problem(&mut self, agent: &AgentContext<'_>, kind: ProblemKind, why: String) {
        if kind == ProblemKind::Fails {
            self.pod.failed_at = Some(agent.now);
        }
        match &mut self.problem {
            Some(known) if known.kind == ProblemKind::Fails || known.kind == kind => {
                // Each change costs writes.
                if !has_same_words(&known.why, &why) {
                    known.why = why;
                }
            }
            _ => self.problem = Some(ControlProblem { kind, why, since: agent.now }),
        }
    }

    /// Evaluates the pod, and replaces a failed one when that is due. `is_deployed` says whether
    /// the pods of the canary Deployment are the ones to test.
    pub(super) fn run(
        &mut self,
        agent: &AgentContext<'_>,
        test: &ControlTest,
        is_deployed: bool,
        wait: &mut Wait,
    ) -> PodResult {
        let Some(failed_at) = self.pod.failed_at else { return self.pod.evaluate(agent, test, is_deployed, wait) };
        let lasted = self.problem.as_ref().map(|problem| elapsed(problem.since, failed_at)).unwrap_or_default();
        let retry_at = after(failed_at.min(agent.now), (lasted / 2).clamp(SHORTEST_RETRY, LONGEST_RETRY));
        let pod_created = agent.current_pods(AgentSide::Candidate).map(|pod| created(pod.object)).min();
        let has_new_secret =
            self.is_deployed(agent) && pod_created.is_some_and(|at| agent.changed_secret(at).is_some());
        if has_new_secret || agent.now >= retry_at {
            self.replace_pod(agent);
        }
        wait.wake_by(retry_at.min(after(agent.now, SECRET_POLL)).max(agent.now));
        PodResult::Pending
    }
}

impl ControlPod {
    fn new(agent: &AgentContext<'_>, previous_id: &str) -> Self {
        let id = short_hash(format!("{}/{}/{previous_id}", agent.uid, agent.now).as_bytes());
        Self { id, requested_at: agent.now, blocked_since: None, ready_since: None, failed_at: None }
    }

    fn evaluate(
        &mut self,
        agent: &AgentContext<'_>,
        test: &ControlTest,
        is_deployed: bool,
        wait: &mut Wait,
    ) -> PodResult {
        // The clock may have been set back.
        self.requested_at = self.requested_at.min(agent.now);
        if !agent.is_synced() || !agent.world.deployments_are_current {
            wait.wake_by(after(agent.now, SECRET_POLL));
            return PodResult::Pending;
        }
        if agent.serving_inherited_pods() > 0 && !is_deployed {
            let why = "stable lacks pods, so the canary Deployment still serves with those of an earlier release";
            return PodResult::Problem(ProblemKind::Inconclusive, why.to_owned());
        }
        let pods = Vec::from_iter(agent.current_pods(AgentSide::Candidate).filter(|_| is_deployed));
        // Many apps crash once, because they start before their sidecar.
        if let Some(exit) = pods.iter().filter(|pod| pod.restarts > 1).find_map(|pod| pod.exit()) {
            return PodResult::Problem(ProblemKind::Fails, exit.words);
        }
        let Some(ready) = pods.iter().find(|pod| pod.state == PodState::Ready) else {
            self.ready_since = None;
            return self.wait_for_start(agent, &pods, is_deployed, wait);
        };
        self.blocked_since = None;
        let ready_since = self.ready_since.map_or(agent.now, |since| since.min(agent.now));
        self.ready_since = Some(ready_since);
        let metric = metric_of(agent, test);
        let calm_at = after(ready_since, time_to_stay_ready(test, ready, metric.is_some()));
        if agent.now < calm_at {
            wait.wake_by(calm_at);
            return PodResult::Pending;
        }
        match metric {
            Some(metric) => self.ask(agent, &metric, test, calm_at, wait),
            None => PodResult::Passed,
        }
    }

    fn wait_for_start(
        &mut self,
        agent: &AgentContext<'_>,
        pods: &[&Pod<'_>],
        is_deployed: bool,
        wait: &mut Wait,
    ) -> PodResult {
        let cause = missing::of_version(agent, AgentSide::Candidate).filter(|_| is_deployed);
        let refusal = broken::refused_deployment(agent);
        let has_run = pods.iter().any(|pod| pod.runs_unready() || pod.exit().is_some());
        let is_blocked = !has_run && (refusal.is_some() || cause.as_ref().is_some_and(missing::MissingPods::is_error));
        self.blocked_since = is_blocked.then(|| self.blocked_since.map_or(agent.now, |since| since.min(agent.now)));
        let overdue_at = after(self.requested_at, agent.progress_deadline().max(PATIENCE));
        let due = self.blocked_since.map_or(overdue_at, |since| after(since, PATIENCE).min(overdue_at));
        if agent.now < due {
            wait.wake_by(due);
            return PodResult::Pending;
        }
        let without_cause =
            || format!("no pod is ready after {}", render_duration(elapsed(self.requested_at, overdue_at)));
        let why =
            refusal.map(str::to_owned).or(cause.map(|cause| cause.stable_message())).unwrap_or_else(without_cause);
        PodResult::Problem(if has_run { ProblemKind::Fails } else { ProblemKind::Inconclusive }, why)
    }

    /// Requests the cases, or reads their result.
    fn ask(
        &self,
        agent: &AgentContext<'_>,
        metric: &Metric,
        test: &ControlTest,
        since: Timestamp,
        wait: &mut Wait,
    ) -> PodResult {
        let question = StableQuestion {
            metric,
            purpose: ConversationPurpose::Control,
            suspect: None,
            known_failures: None,
            control_cases: Some(ControlCases { names: test.cases.clone(), is_complete: test.has_all_cases }),
            name: "control".to_owned(),
            attempt: self.id.clone(),
        };
        let Some(result) = question.clone().ask(agent, &mut wait.measurements) else { return PodResult::Pending };
        let Err(why) = &result.result else {
            return failed_case(result, test)
                .map_or(PodResult::Passed, |case| PodResult::Problem(ProblemKind::Fails, case));
        };
        if elapsed(since, result.at) >= PATIENCE {
            return PodResult::Problem(ProblemKind::Fails, inert(why));
        }
        let pause = result.details.retry_after.and_then(|pause| pause.try_into().ok()).unwrap_or(RETRY);
        let retry_at = after(result.at, pause.min(PATIENCE));
        if agent.now < retry_at && result.at <= agent.now {
            wait.wake_by(retry_at);
        } else {
            question.ask_again(agent, result, &mut wait.measurements);
        }
        PodResult::Pending
    }
}

/// A pod that crashes as the candidate did needs as long to do so.
fn time_to_stay_ready(test: &ControlTest, pod: &Pod<'_>, has_cases: bool) -> SignedDuration {
    match test.pods {
        None if has_cases => SignedDuration::ZERO,
        None | Some(PodFailure::Refused | PodFailure::NeverReady) => READY_TIME,
        Some(PodFailure::CrashAtStart { after_seconds } | PodFailure::Unstable { after_seconds }) => {
            let left = SignedDuration::from_secs(after_seconds.into()) - pod.start_duration().unwrap_or_default();
            left.clamp(SignedDuration::ZERO, PATIENCE) + READY_TIME
        }
    }
}

/// The metric whose cases the pod gets. `None`: it only has to start.
pub(super) fn metric_of(agent: &AgentContext<'_>, test: &ControlTest) -> Option<Metric> {
    if test.pods == Some(PodFailure::Refused) {
        return None;
    }
    let templates = agent.rollout_spec()?.analyses().filter_map(|(_, step)| find_template(agent, step).ok());
    let tests = templates.flat_map(|template| template.metrics).filter(is_test);
    tests.min_by_key(|metric| test.metric.as_ref() != Some(&metric.name))
}

/// A case that the running pods fail too counts only if it has failed the candidate.
fn failed_case(result: &Measurement, test: &ControlTest) -> Option<String> {
    let cases = result.details.cases.as_ref()?;
    // Without the result of the running pods, because the new pod is "stable" too.
    let describe = |case: &FailedCase| format!("case \"{}\" failed: {}", case.case, case.assertion);
    if let Some(confirmation) = cases.confirmation.as_ref().filter(|confirmation| confirmation.fails()) {
        let cause = confirmation.loss.as_ref().map(|lost| format!("it {}", lost.loss));
        let of_case = || cases.failed.first().map(describe);
        return Some(inert(
            &cause.or_else(of_case).unwrap_or_else(|| "it gives no answer to some messages".to_owned()),
        ));
    }
    let mut failed = cases.failed.iter();
    let case = failed.find(|case| case.stable == StableResult::Passed || test.cases.contains(&case.case))?;
    Some(inert(&describe(case)))
}

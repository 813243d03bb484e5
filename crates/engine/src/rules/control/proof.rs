//! What the control means for a failed candidate. Its traffic and its pods go first, as in a
//! rollback.
//!
//! | The control | The candidate |
//! |---|---|
//! | passes | is rejected |
//! | passes, but the fault may have ended since the candidate's last start | gets a second try |
//! | fails too | is held, and starts again when a later pod passes |
//! | cannot run | is held for review, until it can |

use std::borrow::Cow;

use super::pod::{PodResult, metric_of};
use super::restart::unread_secret;
use crate::input::context::AgentContext;
use crate::rules::outcome::{CandidateFailure, PhaseOutcome};
use crate::rules::pods::broken::{self, PodEvidence};
use crate::rules::rollback;
use crate::rules::waiting::{Wait, WaitReason};
use crate::state::active::{ActiveRollout, Phase};
use crate::state::control::{Control, ControlStage, PodFailure, ProblemKind};
use crate::state::failure::PendingFailure;
use crate::state::pods::PodRecord;
use crate::state::recorded::RolloutState;
use serin_base::object::ObjectKey;
use serin_measurement::cases::StableResult;

/// How often one candidate starts again although no control has failed. It may be broken, and
/// each start can give it traffic.
const MAX_RETRIES: u32 = 2;

impl RolloutState {
    /// The control of the failed candidate.
    pub(crate) fn control(&self) -> Option<&Control> {
        self.pods.timers.failure.as_ref()?.control.as_ref()
    }

    /// The state that the pods and the routes follow. During a control, that is a rollback.
    pub(crate) fn as_carried_out(&self) -> Cow<'_, Self> {
        let Some(failure) = self.pods.timers.failure.as_ref().filter(|failure| failure.control.is_some()) else {
            return Cow::Borrowed(self);
        };
        let active = self.active.as_ref().map(|rollout| rolling_back(rollout, failure));
        Cow::Owned(Self { active, ..self.clone() })
    }
}

fn rolling_back(rollout: &ActiveRollout, failure: &PendingFailure) -> ActiveRollout {
    ActiveRollout { phase: Phase::RollingBack { reason: failure.reason }, ..rollout.clone() }
}

/// Turns the `failure` of a candidate into a wait, until the control has passed. The `record` has
/// that failure.
pub(in crate::rules) fn outcome(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    failure: CandidateFailure,
    record: &mut PodRecord,
) -> PhaseOutcome {
    let Some(mut pending) = record.timers.failure.take() else { return PhaseOutcome::Fail(failure) };
    let is_first_pass = pending.control.is_none();
    let mut control = pending.control.take().unwrap_or_else(|| Control::start(agent));
    let mut wait = rollback::wait(agent, &rolling_back(rollout, &pending), record).unwrap_or_default();
    let is_proven = match control.stage {
        ControlStage::Stable => run_stable(agent, &pending, &mut control, record, &mut wait),
        ControlStage::SecondTry => run_second_try(agent, &pending, &mut control, record, &mut wait),
        // The tests of the next rollout must not reach the pod of the control.
        ControlStage::Cleared if agent.is_candidate_gone() => return PhaseOutcome::Restart,
        ControlStage::Cleared => false,
    };
    if is_first_pass || agent.state.control() != Some(&control) {
        wait.wake_by(agent.now);
    }
    let reason = match (&control.problem, control.stage) {
        (_, ControlStage::Cleared) => WaitReason::EarlierCandidate,
        (Some(problem), _) => WaitReason::ControlProblem {
            problem: problem.clone(),
            failure: pending.cause().to_owned(),
            is_in_git: agent.is_in_git(),
        },
        (None, _) => wait.reason.take().unwrap_or_else(|| WaitReason::Control(pending.cause().to_owned())),
    };
    pending.control = Some(control);
    pending.is_barred = true;
    record.timers.failure = Some(pending);
    if is_proven { PhaseOutcome::Fail(failure) } else { PhaseOutcome::Stay(Wait { reason: Some(reason), ..wait }) }
}

/// Returns whether the failure is proven.
fn run_stable(
    agent: &AgentContext<'_>,
    failure: &PendingFailure,
    control: &mut Control,
    record: &mut PodRecord,
    wait: &mut Wait,
) -> bool {
    let test = &failure.evidence.control_test;
    match control.run(agent, test, control.is_deployed(agent), wait) {
        PodResult::Pending => {}
        // Kubernetes has run neither version.
        PodResult::Problem(_, why) if test.pods == Some(PodFailure::Refused) => {
            control.note_problem(agent, ProblemKind::Fails, why);
        }
        PodResult::Problem(kind, why) => {
            let suspect = unread_secret(agent).map(|secret| format!("; Secret {} has changed", secret.name));
            control.note_problem(agent, kind, why + &suspect.unwrap_or_default());
        }
        PodResult::Passed if control.has_failed() => control.stage = ControlStage::Cleared,
        PodResult::Passed => return judge_pass(agent, failure, control, record),
    }
    false
}

/// Decides whether a passed control has had the same surroundings as the candidate.
fn judge_pass(
    agent: &AgentContext<'_>,
    failure: &PendingFailure,
    control: &mut Control,
    record: &mut PodRecord,
) -> bool {
    let test = &failure.evidence.control_test;
    let may_retry = record.failures.retries < MAX_RETRIES;
    let new_secret = failure.pods_created_at.and_then(|at| agent.changed_secret(at));
    let was_shared = test.pods.is_none() && failure.evidence.stable == StableResult::Failed;
    if (new_secret.is_some() || was_shared) && may_retry {
        record.failures.retries += 1;
        control.stage = ControlStage::Cleared;
        return false;
    }
    if let Some(secret) = new_secret.or_else(|| untested_secret(agent, failure)) {
        let why = format!("Secret {} has changed, and may be the cause", secret.name);
        control.note_problem(agent, ProblemKind::Inconclusive, why);
        return false;
    }
    // The kubelet and the ReplicaSet retry after minutes, so their last error can be outdated.
    if matches!(test.pods, Some(PodFailure::Refused | PodFailure::CrashAtStart { .. })) && may_retry {
        record.failures.retries += 1;
        control.stage = ControlStage::SecondTry;
        control.problem = None;
        control.replace_pod(agent);
        return false;
    }
    true
}

/// Without a case, a control cannot show that a new Secret works.
fn untested_secret<'a>(agent: &AgentContext<'a>, failure: &PendingFailure) -> Option<&'a ObjectKey> {
    let test = &failure.evidence.control_test;
    if test.pods.is_some() || metric_of(agent, test).is_some() {
        return None;
    }
    unread_secret(agent)
}

/// Returns whether the candidate has failed again.
fn run_second_try(
    agent: &AgentContext<'_>,
    failure: &PendingFailure,
    control: &mut Control,
    record: &PodRecord,
    wait: &mut Wait,
) -> bool {
    let is_deployed = control.is_deployed(agent);
    let is_current = agent.world.deployments_are_current && (is_deployed || agent.is_candidate_gone());
    // This pod has no earlier error that a back-off could stand for.
    let evidence = broken::evidence(agent, &PodRecord { timers: Default::default(), ..record.clone() });
    if is_current && evidence >= Some(PodEvidence::Crashed) {
        return true;
    }
    if !matches!(control.run(agent, &failure.evidence.control_test, is_deployed, wait), PodResult::Pending) {
        control.stage = ControlStage::Cleared;
    }
    false
}

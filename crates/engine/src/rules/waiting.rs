//! What an agent waits for, and how the status says it.
//!
//! No message has a remaining time or a changing number of pods, so that waiting causes no writes.

use std::collections::BTreeMap;
use std::fmt;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::input::freeze::ActiveFreeze;
use crate::state::control::{ControlProblem, ProblemKind};
use crate::state::pods::Unmeasured;
use serin_api::conditions::Reason;
use serin_api::duration::render_duration;
use serin_api::{PackTrack, PromptPackRef, names};
use serin_base::ids::{AgentKey, CommitSha, RolloutId};
use serin_base::text::{counted, shorten};
use serin_manifest::decision::RollbackReason;
use serin_measurement::error::MeasurementError;
use serin_measurement::request::{MeasurementRequest, UpcomingMeasurement};
use serin_workload::AgentSide;

/// How many characters of a wrong annotation are shown.
const MAX_VALUE: usize = 100;

/// What a rollout waits for, and until when.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Wait {
    /// `None` if it only waits for time.
    pub(crate) reason: Option<WaitReason>,
    /// When to evaluate again, if no object changes before.
    pub(crate) until: Option<Timestamp>,
    /// Measurements that are due. The next evaluation follows after their results.
    pub(crate) measurements: Vec<MeasurementRequest>,
    /// Measurements that are due later, and need no evaluation before.
    pub(crate) upcoming: Vec<UpcomingMeasurement>,
    /// Why the last attempts at measurements had no value.
    pub(crate) error: Option<MeasurementError>,
}

impl Wait {
    /// Evaluates again at this time at the latest.
    pub(crate) fn wake_by(&mut self, at: Timestamp) {
        self.until = Some(self.until.map_or(at, |known| known.min(at)));
    }
}

impl From<ActiveFreeze> for Wait {
    fn from(freeze: ActiveFreeze) -> Self {
        Self { until: freeze.until, ..WaitReason::Frozen { freeze, candidate: None }.into() }
    }
}

impl From<WaitReason> for Wait {
    fn from(reason: WaitReason) -> Self {
        Self { reason: Some(reason), ..Self::default() }
    }
}

/// What an agent waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WaitReason {
    // A rollout in progress waits for:
    /// Available pods of the candidate.
    CandidatePods { needed: u32 },
    /// Available pods of the candidate after the progress deadline, if `rollback.mode` is not
    /// `automatic`.
    CandidatePodsOverdue { needed: u32, deadline: SignedDuration, is_in_git: bool },
    /// Pods of the candidate that stay ready for this time, after these failures.
    Calm { needed: SignedDuration, failures: String },
    /// Pods of the candidate that stay ready, after the progress deadline and if `rollback.mode` is
    /// not `automatic`.
    CalmOverdue { failures: String, deadline: SignedDuration, is_in_git: bool },
    /// Pods of the candidate, with a fault that is not the candidate's.
    OtherFault(OtherFault),
    /// A workload that another tool runs. The text follows "waiting for".
    Workload(String),
    /// A person, because such a workload has this problem.
    WorkloadProblem(String),
    /// The API server, which does not return such a workload. The text can be empty.
    WorkloadWatch(String),
    /// The pods of a promotion.
    RollingUpdate,
    /// The deletion of the candidate's Deployment, at the end of a rollback.
    CandidateRemoval,
    /// Ready pods of stable, before it takes all traffic.
    StablePods { needed: u32 },
    /// An answer of stable, before the rollback of a failed candidate.
    StableAnswer,
    /// The control of a candidate that has failed like this.
    Control(String),
    /// A control that passes. `failure` is that of the candidate.
    ControlProblem { problem: ControlProblem, failure: String, is_in_git: bool },
    /// A person, because the release is held for review. The text is the message of the hold.
    Review(String),
    /// A person, because the candidate has failed like this, and stable is broken.
    FailureKept(String),
    /// Stable or the candidate to scale down.
    ScaleDown { version: &'static str, needed: u32 },
    /// Routes that split the traffic.
    Routes,
    /// A person, because the gateway has refused the split.
    SplitRefused,
    /// A Service that hides the candidate, or no longer does.
    Service { hides: bool },
    /// The end of open connections to the old pods of this version.
    Connections(AgentSide),
    /// A load balancer that registers new pods.
    Registration,
    /// The Deployment watch, which is failing.
    DeploymentWatch,
    /// A person who resumes it with this value of the annotation. `other` is its current value.
    Resume { value: String, other: Option<String>, is_in_git: bool },
    /// Metrics of an `analysis` that have failed, if `rollback.mode` is not `automatic`.
    AnalysisFailed { message: String, is_stopped: bool, is_in_git: bool },
    /// A value of a metric.
    CannotMeasure { message: String, since: Timestamp, is_overdue: bool, unmeasured: Option<Unmeasured> },
    /// More samples for the verdicts of these metrics. `message` says what their samples show.
    Samples { message: String, max_samples: BTreeMap<String, u32> },
    /// A person, because the analysis has not decided. `resume` is the value of the annotation that
    /// ends the step.
    Undecided { message: String, resume: Option<String>, is_in_git: bool },
    /// The first measurement of this metric of the background analysis.
    FirstMeasurement(String),
    /// A measurement of this metric of the background analysis that passes, after a failed one.
    PassingMeasurement(String),
    /// The result of the push of its promotion. The steps have changed since.
    PromotionPushed,
    /// A person, because the spec has changed since the start of the rollout.
    SpecChanged { title: String, is_in_git: bool },
    /// A person, because the promotion may have been reverted in a part of the history that cannot
    /// be searched.
    HistoryGap(String),
    /// A spec that Serin supports.
    Unsupported(String),
    /// The manifest in git, which was not applied.
    NotSynced,
    /// The end of a suspension. The text is the whole message.
    Suspended(String),
    /// A fetch that succeeds.
    Git { suggests_abort: bool },
    /// A Deployment with more than zero replicas.
    SwitchedOff,
    /// The end of a freeze. `candidate` has pack and version of the one that does not start.
    Frozen { freeze: ActiveFreeze, candidate: Option<String> },

    // A candidate does not start, because of `NotSynced` or `Frozen`, or because:
    /// It was rejected.
    Rejected { rollout: RolloutId, title: String, reason: RollbackReason, is_in_git: bool },
    /// It was rejected, and git still has it as the spec.
    EditRejected { agent: AgentKey, title: String, stable: String, is_read_only: bool },
    /// It equaled the spec before the spec changed.
    Settled { title: String },
    /// Stable has never been complete. `candidate` could replace it, and is named once pods have
    /// been missing for a minute.
    FirstDeployment { candidate: Option<String>, is_in_git: bool },
    /// Its spec has a problem that a person has to solve.
    CannotStart(String),
    /// The agent in `rollout.after` has not run it. `until` is when to look again.
    EarlierStage { message: String, what: String, until: Option<Timestamp>, has_rejected: bool },
    /// Another cluster decides about the agent.
    DecidedElsewhere,
    /// The Deployment of an earlier candidate still exists.
    EarlierCandidate,
    /// Git has undone the version of a followed Deployment, and this tool has not applied that.
    RevertNotDeployed(&'static str),
    /// Git has changed the candidate again with this commit, which this tool has not applied.
    CorrectionNotDeployed(&'static str, CommitSha),
    /// Another tool has just changed the version again. This also holds the next step.
    Settling,
    /// The CRD of AgentRollouts is not installed.
    CrdMissing,
    /// The AgentRollout does not exist yet, or the API server refuses its state. A rollout in
    /// progress can have this reason too.
    NotRecorded(Option<String>),

    /// There is no candidate, and the trigger waits for something.
    Trigger(TriggerWait),
}

/// What a trigger waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TriggerWait {
    /// The change of the manifest that makes the new version the candidate.
    Candidate { version: PromptPackRef, channel: PackTrack },
    /// The end of `rollback.cooldown`.
    Cooldown { version: PromptPackRef, until: Timestamp },
    /// A newer version than this one, which the manifest had before.
    UsedBefore(PromptPackRef),
    /// A version on the channel that can be used.
    NoVersion(String),
}

impl fmt::Display for TriggerWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Candidate { version, .. } => write!(f, "setting the candidate to {version}"),
            Self::Cooldown { version, until } => {
                let until = until.strftime("%Y-%m-%dT%H:%M:%SZ");
                write!(f, "{version} becomes the candidate after the cooldown, at {until}")
            }
            Self::UsedBefore(version) => {
                write!(f, "{version} does not start again by itself; to retry, add it as the candidate")
            }
            Self::NoVersion(why) => write!(f, "no new version for the trigger: {why}"),
        }
    }
}

/// Why a fault of the candidate's pods is not held against it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OtherFault {
    /// The pods of stable have it too.
    Shared,
    /// The cluster has taken pods away. With the preset, that is one of the `Outside` faults.
    Disruption,
    /// Their containers have not run. `is_error`: Kubernetes reports an error, not just a delay.
    Outside { why: String, is_error: bool },
}

/// The kind of thing that an agent waits for: `waitsFor.reason` in its status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WaitCause {
    Pods,
    Routes,
    Connections,
    /// The end of a pause with a duration.
    Pause,
    /// A person who ends a pause without one.
    Resume,
    Measurements,
    /// A value of a metric that cannot be measured.
    MetricValue,
    /// A person, because the samples of a verdict have not decided.
    Undecided,
    Freeze,
    EarlierStage,
    /// A person who ends a suspension.
    Suspension,
    /// The git server.
    Git,
    /// The commit of a decision.
    Commit,
    /// A person who merges the pull request of a decision.
    Review,
    /// A person who solves a problem.
    Problem,
    /// The AgentRollout.
    State,
    /// Anything else.
    Other,
}

/// The kind of a wait that a person should hear of if it lasts too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Awaited {
    /// A person who resumes the rollout or solves a problem.
    Person,
    /// A value of a metric.
    Metrics,
    /// The push of a decision.
    Push,
}

impl Awaited {
    /// The value of the metric label `for`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Person => "person",
            Self::Metrics => "metrics",
            Self::Push => "push",
        }
    }
}

impl WaitReason {
    /// `None` for anything that ends by itself, or never has to end.
    pub(crate) fn awaited(&self) -> Option<Awaited> {
        match self {
            Self::CandidatePodsOverdue { .. }
            | Self::CalmOverdue { .. }
            | Self::Resume { .. }
            | Self::AnalysisFailed { .. }
            | Self::Undecided { .. }
            | Self::Review(_)
            | Self::ControlProblem { problem: ControlProblem { kind: ProblemKind::Inconclusive, .. }, .. }
            | Self::SpecChanged { .. }
            | Self::HistoryGap(_)
            | Self::FailureKept(_)
            | Self::WorkloadProblem(_)
            | Self::SplitRefused
            | Self::Unsupported(_)
            | Self::CannotStart(_)
            | Self::CrdMissing
            | Self::NotRecorded(Some(_)) => Some(Awaited::Person),
            Self::CannotMeasure { .. } => Some(Awaited::Metrics),
            Self::PromotionPushed => Some(Awaited::Push),
            Self::CandidatePods { .. }
            | Self::Calm { .. }
            | Self::OtherFault(_)
            | Self::StablePods { .. }
            | Self::StableAnswer
            | Self::Control(_)
            | Self::ControlProblem { .. }
            | Self::Workload(_)
            | Self::WorkloadWatch(_)
            | Self::RollingUpdate
            | Self::CandidateRemoval
            | Self::ScaleDown { .. }
            | Self::Routes
            | Self::Service { .. }
            | Self::Samples { .. }
            | Self::FirstMeasurement(_)
            | Self::PassingMeasurement(_)
            | Self::Connections(_)
            | Self::DeploymentWatch
            | Self::NotSynced
            | Self::Git { .. }
            | Self::Suspended(_)
            | Self::SwitchedOff
            | Self::Registration
            | Self::Frozen { .. }
            | Self::Rejected { .. }
            | Self::EditRejected { .. }
            | Self::Settled { .. }
            | Self::FirstDeployment { .. }
            | Self::EarlierStage { .. }
            | Self::DecidedElsewhere
            | Self::EarlierCandidate
            | Self::RevertNotDeployed(_)
            | Self::CorrectionNotDeployed(..)
            | Self::Settling
            | Self::NotRecorded(None)
            | Self::Trigger(_) => None,
        }
    }

    /// What Serin waits for, with the words after "waiting for". `None`: it waits for a person, or
    /// for nothing that has a name.
    pub(crate) fn cause_and_words(&self) -> Option<(WaitCause, String)> {
        use WaitCause::{Commit, Connections, EarlierStage, Measurements, Pods, Routes, State};
        Some(match self {
            Self::CandidatePods { needed } => (Pods, format!("{} of the candidate", counted(needed, "available pod"))),
            Self::Calm { needed, .. } => {
                (Pods, format!("the pods of the candidate to stay ready for {}", render_duration(*needed)))
            }
            Self::OtherFault(_) => (Pods, "the pods of the candidate".to_owned()),
            Self::Workload(what) => (Pods, what.clone()),
            Self::WorkloadWatch(why) => (Pods, format!("the API server to return the workloads and their pods{why}")),
            Self::RollingUpdate => (Pods, "the rolling update of stable".to_owned()),
            Self::CandidateRemoval => (Pods, "the pods of stable".to_owned()),
            Self::StablePods { needed } => (Pods, format!("{} of stable", counted(needed, "ready pod"))),
            Self::ScaleDown { version, needed } => {
                (Pods, format!("{version} to scale down to {}", counted(needed, "pod")))
            }
            Self::FirstDeployment { .. } => (Pods, "all pods of the stable version to become available".to_owned()),
            Self::SwitchedOff => (Pods, "the `replicas` of the agent to be above 0".to_owned()),
            Self::EarlierCandidate => (Pods, "the pods of an earlier candidate to terminate".to_owned()),
            Self::Registration => (Routes, "load balancers to register the new pods".to_owned()),
            Self::Git { .. } => (WaitCause::Git, "the git server to answer".to_owned()),
            Self::Routes => (Routes, "the routes to change".to_owned()),
            Self::RevertNotDeployed(tool) => (Commit, format!("{tool} to deploy the revert commit")),
            Self::CorrectionNotDeployed(tool, commit) => {
                (Commit, format!("{tool} to deploy commit {}, which replaces this release", commit.short()))
            }
            Self::Settling => (Commit, "a change of the workload or its ConfigMaps to settle".to_owned()),
            Self::Service { hides: true } => (Routes, "the Service to select only the pods of stable".to_owned()),
            Self::Service { hides: false } => (Routes, "the Service to select the pods of the candidate".to_owned()),
            Self::Connections(side) => {
                (Connections, format!("open connections to the old pods of {} to end", side.omnia_variant()))
            }
            Self::StableAnswer => (Measurements, "stable to answer a test message".to_owned()),
            Self::Control(_) | Self::ControlProblem { .. } => (Pods, "a new pod of stable to pass".to_owned()),
            Self::FirstMeasurement(metric) => (Measurements, format!("the first measurement of {metric}")),
            Self::PassingMeasurement(metric) => (Measurements, format!("a measurement of {metric} that passes")),
            Self::PromotionPushed => (Commit, "the result of the promotion's push".to_owned()),
            Self::NotRecorded(None) => (State, "the AgentRollout to be created".to_owned()),
            Self::EarlierStage { what, .. } => (EarlierStage, what.clone()),
            _ => return None,
        })
    }

    /// The reason of the condition `RolloutActive`, if the agent is degraded.
    pub(crate) fn problem(&self) -> Option<Reason> {
        match self {
            Self::CandidatePodsOverdue { .. } | Self::CalmOverdue { .. } => Some(Reason::ProgressDeadlineExceeded),
            Self::WorkloadProblem(_) => Some(Reason::AnalysisError),
            Self::SpecChanged { .. } | Self::HistoryGap(_) => Some(Reason::DecisionBlocked),
            Self::AnalysisFailed { .. } | Self::FailureKept(_) => Some(Reason::AnalysisFailed),
            Self::CannotMeasure { is_overdue: true, .. } => Some(Reason::AnalysisError),
            _ => None,
        }
    }

    /// Whether the candidate does not start until a person solves a problem.
    pub(crate) fn needs_person(&self) -> bool {
        matches!(self, Self::CannotStart(_) | Self::CrdMissing | Self::NotRecorded(Some(_)))
    }
}

impl fmt::Display for WaitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = self.cause_and_words().map(|(_, words)| words).unwrap_or_default();
        match self {
            Self::CandidatePods { .. }
            | Self::ScaleDown { .. }
            | Self::Routes
            | Self::Service { .. }
            | Self::Connections(_)
            | Self::FirstMeasurement(_)
            | Self::EarlierCandidate
            | Self::RevertNotDeployed(_)
            | Self::CorrectionNotDeployed(..)
            | Self::Settling
            | Self::SwitchedOff
            | Self::Registration
            | Self::Workload(_)
            | Self::WorkloadWatch(_)
            | Self::RollingUpdate
            | Self::CandidateRemoval
            | Self::NotRecorded(None) => write!(f, "waiting for {what}"),
            Self::CandidatePodsOverdue { needed, deadline, is_in_git } => write!(
                f,
                "the candidate does not have {} after {}; to roll back, {} or set rollback.mode to automatic",
                counted(needed, "available pod"),
                render_duration(*deadline),
                how_to_abort(*is_in_git)
            ),
            Self::Calm { failures, .. } => write!(f, "waiting for {what}; {failures}"),
            Self::CalmOverdue { failures, deadline, is_in_git } => write!(
                f,
                "the candidate is still unstable after {}; {failures}; to roll back, {} or set rollback.mode to \
                 automatic",
                render_duration(*deadline),
                how_to_abort(*is_in_git)
            ),
            Self::OtherFault(fault) => {
                let why = match fault {
                    OtherFault::Shared => "the pods of stable fail too, or have failed recently",
                    OtherFault::Disruption => "their node is unreachable, or the cluster has no place for them",
                    OtherFault::Outside { why, .. } => why,
                };
                write!(f, "waiting for {what}; the progress deadline does not count while {why}")
            }
            Self::StablePods { .. } => write!(f, "waiting for {what}; the candidate still has traffic"),
            Self::StableAnswer => write!(f, "failed; waiting for {what} before the rollback"),
            Self::Control(failure) => write!(f, "failed: {failure}; waiting for {what} before the rollback"),
            Self::ControlProblem { problem: ControlProblem { kind: ProblemKind::Fails, why, .. }, failure, .. } => {
                write!(
                    f,
                    "the candidate has failed ({failure}), but so has a new pod of stable ({why}); stable cannot start \
                 working pods, so check its Secrets and backends; the release starts again by itself when a new pod passes"
                )
            }
            Self::ControlProblem { problem, failure, is_in_git } => write!(
                f,
                "the candidate has failed ({failure}), but no new pod of stable shows that the release is the cause \
                 ({}); to roll back, {}",
                problem.why,
                how_to_abort(*is_in_git)
            ),
            Self::Review(message) => f.write_str(message),
            Self::FailureKept(detail) => write!(f, "failed, and not rolled back: {detail}"),
            Self::SplitRefused => f.write_str("stable has all traffic"),
            Self::DeploymentWatch => f.write_str("pod status unknown: the Deployment watch is failing"),
            Self::Resume { value, other, is_in_git } => {
                let (command, place) = if *is_in_git { ("run `serin resume`, or ", " in git") } else { ("", "") };
                write!(f, "{command}set annotation {}: {value}{place}", names::RESUME_ANNOTATION)?;
                match other {
                    Some(other) => write!(f, "; its value {} is not for this step", shorten(other, MAX_VALUE)),
                    None => Ok(()),
                }
            }
            Self::AnalysisFailed { message, is_stopped: false, .. } => {
                write!(f, "analysis failed: {message}; measuring again")
            }
            Self::AnalysisFailed { message, is_stopped: true, is_in_git } => write!(
                f,
                "analysis failed: {message}; to measure again, change the spec or the RolloutAnalysis; to roll back, {}",
                how_to_abort(*is_in_git)
            ),
            Self::CannotMeasure { message, since, unmeasured, .. } => {
                let time = |at: &Timestamp| at.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
                match unmeasured {
                    Some(Unmeasured::Withheld) => {
                        f.write_str("Serin takes the traffic off the candidate until it can be measured; ")?;
                    }
                    Some(Unmeasured::Suspended { until }) => {
                        write!(
                            f,
                            "Serin takes the traffic off the candidate until it can be measured, or until {}; ",
                            time(until)
                        )?;
                    }
                    Some(Unmeasured::Returned { .. }) | None => {}
                }
                write!(f, "cannot measure since {}, retrying: {message}", time(since))
            }
            Self::Samples { message, .. } => f.write_str(message),
            Self::Undecided { message, resume, is_in_git } => {
                let (is_in_git, promote) = (*is_in_git, how_to_promote(*is_in_git).to_owned());
                let resume = resume.clone().map(|value| Self::Resume { value, other: None, is_in_git }.to_string());
                write!(
                    f,
                    "{message}; to go on, {}; to roll back, {}",
                    resume.unwrap_or(promote),
                    how_to_abort(is_in_git)
                )
            }
            Self::PassingMeasurement(_) => write!(f, "waiting for {what}; the last one has failed"),
            Self::PromotionPushed => write!(f, "waiting for {what}; the changed steps apply only if the push failed"),
            Self::SpecChanged { title, is_in_git } => {
                let (promote, abort) = (how_to_promote(*is_in_git), how_to_abort(*is_in_git));
                write!(
                    f,
                    "the spec has changed since the rollout started; to keep the spec, {abort}; to promote {title}, \
                     {promote}"
                )
            }
            Self::HistoryGap(why) => {
                write!(f, "cannot tell whether the promotion was reverted: {why}; run `serin promote` or `serin abort`")
            }
            Self::Unsupported(why) | Self::WorkloadProblem(why) => f.write_str(why),
            Self::Rejected { rollout, title, reason, is_in_git } => {
                let retry = if *is_in_git { "run `serin retry`" } else { "add it again" };
                write!(
                    f,
                    "{title} was rejected by rollout {rollout} ({reason}) and does not start again; to retry, \
                     change the candidate, or {retry} after Serin has removed it"
                )
            }
            Self::EditRejected { agent, title, stable, is_read_only: _ } => {
                write!(f, "git still has {title}, which was rolled back; `serin abort {agent}` puts {stable} back")
            }
            Self::Settled { title } => write!(
                f,
                "candidate not started: the spec already had {title}; to try it again, remove the candidate, and add it \
                 in another commit"
            ),
            Self::FirstDeployment { candidate, is_in_git } => {
                write!(f, "waiting for {what}")?;
                let promote = how_to_promote(*is_in_git);
                candidate.iter().try_for_each(|title| write!(f, "; to replace it with {title} now, {promote}"))
            }
            Self::CannotStart(why) => write!(f, "candidate not started: {why}"),
            Self::Frozen { freeze, candidate: Some(title) } => write!(f, "{title} not started: {freeze}"),
            Self::Frozen { freeze, candidate: None } => write!(f, "{freeze}"),
            Self::EarlierStage { message, .. } => f.write_str(message),
            Self::Git { suggests_abort: true } => {
                write!(f, "waiting for {what}; `serin abort --in-cluster` works without it")
            }
            Self::Git { .. } => write!(f, "waiting for {what}"),
            Self::Suspended(message) => f.write_str(message),
            Self::NotSynced => f.write_str("waiting until the manifest in git is applied"),
            Self::DecidedElsewhere => f.write_str("another cluster promotes the candidates in git"),
            Self::CrdMissing => f.write_str(
                "candidate not started: the CRD agentrollouts.serin.dev is not installed; install it with \
                 `serin crds | kubectl apply -f -`",
            ),
            Self::NotRecorded(Some(why)) => write!(f, "cannot record the state of the rollout: {why}"),
            Self::Trigger(wait) => wait.fmt(f),
        }
    }
}

/// How a person rolls back, as the end of a sentence.
fn how_to_abort(is_in_git: bool) -> &'static str {
    if is_in_git { "run `serin abort`" } else { "remove the candidate" }
}

/// How a person promotes, as the end of a sentence.
fn how_to_promote(is_in_git: bool) -> &'static str {
    if is_in_git { "run `serin promote`" } else { "move its values to the spec" }
}

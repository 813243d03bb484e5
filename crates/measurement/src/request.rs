//! Requests for measurements. The engine finds their results in the next `World`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use crate::cases::SuspectCase;
use crate::cases::TestedCases;
use crate::error::MeasurementError;
use crate::logs::{LogFindings, LogRequest};
use crate::pairwise::PairwiseResult;
use crate::records::TemplateVersion;
use crate::summary::AnalysisPlace;
use crate::transcript::CaseTranscript;
use serin_api::analysis::MetricQuery;
use serin_api::analysis::conversation::{ChatProtocol, Pricing};
use serin_api::analysis::responses::{RememberedResponses, ResponsePart};
use serin_api::analysis::verdict::Samples;
use serin_api::analysis::verdict::comparison::PairCounts;
use serin_api::analysis::verdict::comparison::STABLE_SUFFIX;
use serin_api::waiver::WaivedTests;
use serin_api::{ConversationQuery, VerdictRule};
use serin_base::ids::{AgentKey, MetricValue, RolloutId};
use serin_base::object::{Object, ObjectKey};
use serin_workload::AgentSide;

/// Identifies a measurement. The engine ignores results for other targets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeasurementTarget {
    pub rollout: RolloutId,
    /// The name of the metric.
    pub metric: String,
    /// The place in an `analysis`. `None` if the measurement belongs to no step.
    pub run: Option<AnalysisRun>,
}

impl MeasurementTarget {
    /// The measurement of stable that this one is compared with.
    pub fn of_stable(&self) -> Self {
        Self { metric: format!("{}{STABLE_SUFFIX}", self.metric), ..self.clone() }
    }

    /// Whether a request for `other` replaces one for this target. The analyses in the background
    /// run beside each other and beside the steps, and their metrics can have the same names.
    pub fn is_replaced_by(&self, other: &Self) -> bool {
        fn in_background(target: &MeasurementTarget) -> Option<&TemplateVersion> {
            target
                .run
                .as_ref()
                .filter(|run| AnalysisPlace::from_stored(run.step) == AnalysisPlace::Background)
                .map(|run| &run.template)
        }
        self.metric == other.metric && in_background(self) == in_background(other)
    }
}

/// A place in an `analysis` step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnalysisRun {
    /// The number of the step, from 1. The background analysis has 0.
    pub step: usize,
    pub template: TemplateVersion,
    /// How many runs of the analysis have failed before.
    pub failed_runs: u32,
    /// How many measurements of the metric this run has already.
    pub taken: u32,
}

/// A measurement that is due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeasurementRequest {
    /// Identifies the measurement.
    pub target: MeasurementTarget,
    /// If this request is a retry, the time of the attempt that had no value.
    pub repeats: Option<Timestamp>,
    /// What to measure.
    pub quantity: MeasuredQuantity,
}

/// A measurement that will be due, if nothing changes before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpcomingMeasurement {
    pub due: Timestamp,
    pub request: MeasurementRequest,
}

/// What a measurement is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MeasuredQuantity {
    /// A metric of a template.
    Metric {
        /// Where the value comes from, with all arguments replaced.
        query: MetricQuery,
        /// The name of the Secret with credentials for the query, in the agent's namespace.
        credentials: Option<String>,
    },
    /// The open connections of the pods of one version.
    Connections(AgentSide),
    /// The errors that both versions have logged.
    Logs(Box<LogRequest>),
    /// A metric with the provider `conversation`.
    Conversations(Box<ConversationRequest>),
}

/// The conversations of one measurement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConversationRequest {
    pub agent: AgentKey,
    pub purpose: ConversationPurpose,
    /// The case that a question to stable is about.
    pub suspect: Option<SuspectCase>,
    /// The cases that a control gets.
    pub control_cases: Option<ControlCases>,
    pub query: ConversationQuery,
    pub protocol: ChatProtocol,
    /// The names of the agent's Service, for an app that checks the `Host` header.
    pub service_hosts: Vec<String>,
    /// The workload whose pods are tested in place.
    pub tested_workload: Option<ObjectKey>,
    /// The ConfigMap with the tests.
    pub config_map: Option<Arc<Object>>,
    /// The Provider of the judge.
    pub judge: Option<Arc<Object>>,
    /// With `pairwise.includePrompt`, the prompt that stable runs, if Serin finds it.
    pub stable_prompt: Option<String>,
    /// What a person has accepted. The assertions of a required case still apply.
    pub waived: WaivedTests,
    /// The only parts of the responses whose loss counts, if the version takes a release back.
    pub kept_parts: Option<BTreeSet<ResponsePart>>,
    /// The logs to compare after the cases. `None`: Serin reads none.
    pub logs: Option<LogRequest>,
    /// What the last good release has responded. `None`: the agent has no release check.
    pub remembered: Option<RememberedResponses>,
    /// The IDs of the cases that the last good release has failed.
    pub known_failures: Option<BTreeSet<String>>,
    /// The short digests of the cases of the last good release. `None`: no case counts as new.
    pub known_cases: Option<BTreeSet<String>>,
    /// For scripted values, how many samples one measurement stands for.
    pub draws: Option<u32>,
    /// One measurement draws cases until this rule decides.
    pub verdict: Option<VerdictRule>,
    /// A pod that was created before this time has had the progress deadline to accept connections.
    /// `None`: the measurement has not waited that long.
    pub overdue_before: Option<Timestamp>,
    /// Whether each case also goes to stable.
    pub is_paired: bool,
    /// Whether the measurement has a result even if stable answers no case.
    pub is_stable_optional: bool,
    /// Whether the candidate gets traffic, so that its rejection must not wait.
    pub has_users: bool,
    /// The prices of the candidate and of stable, or why `cost` cannot be graded.
    pub prices: [Result<Pricing, String>; 2],
}

/// What conversations are to find out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConversationPurpose {
    /// Whether the candidate passes the cases.
    Candidate,
    /// Whether stable passes them, without a version to compare it with.
    FirstVersion,
    /// The same after a rollback, without the cases that must not be repeated.
    Retest,
    /// Whether a new version that runs alone passes what the last good release has passed.
    InPlace,
    /// The same outside a rollout, without the cases that must not be repeated.
    ReleaseCheck,
    /// Whether a new pod of stable, in the canary Deployment, passes what the running ones pass.
    Control,
    /// Whether stable answers any of so many messages, while the candidate answers all.
    StableBesideCandidate { messages: usize },
    /// Whether stable answers any of so many messages. `was_tested`: they have worked with it.
    StableAlone { messages: usize, was_tested: bool },
}

/// The cases that the candidate has failed. A control gets those that may be repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControlCases {
    pub names: BTreeSet<String>,
    /// Whether they alone show the failure. If not, the control gets some other cases too. It gets
    /// at least one.
    pub is_complete: bool,
}

/// The result of a question to stable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StableReply {
    Answered,
    /// It has given no answer, for this reason.
    Missed(String),
    /// The same, but the tests can be the cause: it has sent a 4xx status, or data of another form.
    Refused(String),
    /// It answers, but keeps giving this server error in the suspect.
    FailsCase(String),
    /// It has given no answer, and the fault may not be its own.
    Unclear,
}

impl ConversationRequest {
    /// Whether earlier results take the place of a second version.
    pub fn runs_alone(&self) -> bool {
        matches!(self.purpose, ConversationPurpose::InPlace | ConversationPurpose::ReleaseCheck)
    }

    pub fn pricing(&self, side: AgentSide) -> Result<Pricing, String> {
        self.prices[usize::from(side == AgentSide::Stable)].clone()
    }
}

/// A result of a `MeasurementRequest`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Measurement {
    /// What was measured.
    pub target: MeasurementTarget,
    /// When the measurement was requested.
    pub at: Timestamp,
    /// The value, or why there is none.
    pub result: Result<MeasuredValue, String>,
    /// What is behind the value.
    pub details: MeasuredDetails,
}

impl Measurement {
    /// `None`: it has a value.
    pub fn error(&self) -> Option<MeasurementError> {
        self.result.is_err().then(|| self.details.error.unwrap_or(MeasurementError::Unavailable))
    }
}

/// What some providers know besides the value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MeasuredDetails {
    /// The samples for a `verdict`. Conversations report only their new samples, and other
    /// providers all samples so far.
    pub samples: Option<Samples>,
    pub cases: Option<TestedCases>,
    /// The results of the cases with `required`, if one was held.
    pub required: Option<TestedCases>,
    /// The results of both versions, if each case has gone to both.
    pub pairs: Option<PairCounts>,
    pub pairwise: Option<PairwiseResult>,
    /// The cases with a miss, the worst first.
    pub transcripts: Vec<CaseTranscript>,
    pub stable_reply: Option<StableReply>,
    /// Whether stable, tested alone, has given only server errors in some case.
    pub has_unanswered_case: bool,
    /// The IDs of the cases that the version has not passed, or that a person has waived.
    pub failing_cases: BTreeSet<String>,
    /// The short digests of the cases that both versions could fail.
    pub case_digests: BTreeSet<String>,
    /// With a release check, what the version has responded.
    pub responses: RememberedResponses,
    pub suspect: Option<SuspectCase>,
    pub logs: Option<LogFindings>,
    /// The sessions of both versions that `arenaEval` has found since the start of the rollout.
    pub sessions: Vec<ScoredSession>,
    /// Why there is no value. Read it with [`Measurement::error`].
    pub error: Option<MeasurementError>,
    /// How long to wait after an attempt without a value, as by `Retry-After`.
    pub retry_after: Option<Duration>,
}

/// A session with the mean of its scores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScoredSession {
    pub side: AgentSide,
    /// The time of its first score.
    pub at: Timestamp,
    pub score: MetricValue,
}

/// The value of a metric at one time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeasuredValue {
    pub value: MetricValue,
    /// What the server says about a doubtful result.
    pub warnings: Vec<String>,
}

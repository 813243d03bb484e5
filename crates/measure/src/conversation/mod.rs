//! `provider.conversation`: holds test conversations with the pods of the candidate.
//!
//! | File | Contents |
//! |---|---|
//! | `batch`, `rounds` | chooses the cases of one measurement, and sums up their results |
//! | `runner`, `case_error` | runs one case with the candidate, and a failed case also with stable |
//! | `transcripts` | keeps the whole conversations of the cases with a miss |
//! | `confirm` | runs each case with both versions, and repeats what differs |
//! | `reachability` | tells an answer that the cluster has lost from a failure of the version |
//! | `stable_check`, `suspects` | asks whether stable answers at all, and where it has given server errors |
//! | `address`, `endpoint`, `line` | the addresses of an agent, and the requests of one conversation |
//! | `simulated_user` | writes the messages of a case with a `goal` |
//! | `login`, `cookies` | authentication and sessions |
//! | `probe`, `text_fields` | finds the answer in a response of an unknown shape |
//! | `protocols` | the messages of each protocol, and how to add one |
//! | `response`, `events` | reads a whole body or a stream, and finds errors and missing ends |
//! | `throttling`, `patience` | repeats refused requests, and compares the refusals of both versions |
//! | `cache_marks` | recognizes a response from a cache |
//! | `piece_runs` | reads the pieces of a long stream as one event |
//! | `contents`, `approvals`, `text_traits`, `answer_wording` | `compareResponses`: what a response and its text carry |
//! | `call_results`, `token_counts`, `source_lists`, `moved_parts` | failed calls, tokens, sources, and content in another form |
//! | `logged_errors` | the errors that only the candidate logs during its tests |
//! | `reasoning` | tells the reasoning of a model from its answer |
//! | `unclear_text` | tells an empty answer from a text that Serin has missed |
//! | `unshown` | finds a forbidden text in the events around an answer |
//! | `judge`, `judge_reply` | asks a model about `llm-rubric`, and reads its verdict |
//! | `judge_client`, `judge_errors` | sends and repeats the judge's requests, and reads the errors of vendors |
//! | `pairs`, `preference` | `pairwise`: which cases the judge compares, and how it is asked |
//! | `pair_sums`, `pair_evidence` | the result of `pairwise`, and whether it shows anything |
//! | `shared_answer` | recognizes the error message of an app |
//! | `known_pairs` | tests the judge |

mod address;
mod answer_wording;
mod approvals;
mod batch;
mod cache_marks;
mod call_results;
mod case_error;
mod confirm;
mod contents;
mod cookies;
mod known_pairs;
mod pair_evidence;
mod pair_sums;
mod rounds;
mod endpoint;
mod events;
mod host;
mod judge;
mod judge_client;
mod judge_errors;
mod judge_reply;
mod line;
pub(super) mod logged_errors;
mod login;
mod moved_parts;
mod source_lists;
mod token_counts;
mod pairs;
mod patience;
mod probe;
mod text_fields;
mod text_traits;
mod piece_runs;
mod preference;
mod protocols;
mod reachability;
mod reasoning;
mod response;
mod runner;
mod shared_answer;
mod simulated_user;
pub(super) mod stable_check;
mod suspects;
mod throttling;
mod transcripts;
mod unclear_text;
mod unshown;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use reqwest::Url;
use tokio::time::Instant;

use super::access::pod_address;
use super::no_value::NoValue;
use super::port_forward::ForwardedPort;
use super::{Credentials, HttpMetricSource, MeasurementAccess, Observation, Places};
use serin_api::analysis::conversation::JudgeModel;
use serin_api::names::PORT_ANNOTATION;
use serin_api::pods::is_unready;
use serin_base::object::Object;
use serin_measurement::request::{ConversationPurpose, ConversationRequest, MeasurementTarget};
use serin_workload::{AgentSide, credential_secret};

pub use address::AgentAddress;
pub use batch::FinishedConversations;
use batch::{BatchSettings, cases_of, hold};
pub use confirm::{CaseObserver, ConfirmError, ConfirmedRun, ErrorBursts, OUTAGE_WAIT, ResponseRules};
pub(crate) use endpoint::EndpointSettings;
pub use endpoint::{AgentEndpoint, AgentServer, Respondent, Responder};
pub use events::CUT_OFF;
pub use judge::{Judge, JudgeTask};
pub use judge_client::JudgeSecret;
pub use known_pairs::{QUALIFYING_CALLS, Qualifications};
pub use login::AgentLogin;
pub(super) use login::{EarlierLogins, OAuthTokens};
pub use pair_evidence::{CASES_PER_REFUSAL, MISSES_IF_DOWN, MissingEvidence, refusal_warning};
pub use pair_sums::sum_up_pairs;
pub use pairs::{JudgedPair, PairwiseTask};
pub use patience::shortened_in_tests;
pub use preference::MAX_PROMPT_BYTES;
pub(crate) use probe::{ProbeResult, RawResponse};
pub use reachability::{ServerWait, WatchedVersion};
pub use rounds::CaseRounds;
pub use runner::{CaseAttempt, CaseLog, CaseResult, CaseRunner, Comparison, TryKind};
pub use shared_answer::is_echo;
pub(crate) use simulated_user::CaseScript;
pub use text_traits::{TextDigest, traits_of};
pub(super) use throttling::RequestCounts;

/// How many conversations of one namespace run at the same time. Each one needs a file descriptor.
pub(super) const MAX_OF_NAMESPACE: usize = 32;

pub const BLOCKED_HINT: &str =
    "if mutual TLS or a policy blocks Serin, set the Helm value `settings.portForward: true`";

const HOTFIX_HINT: &str = "if stable is broken, run `serin promote --after-tests`";

/// The wait before the next attempt if a pod could not answer. Such an attempt calls no model.
const POD_RETRY: Duration = Duration::from_secs(5);

/// Holds the conversations of one measurement.
pub(super) async fn measure(
    source: &HttpMetricSource,
    target: &MeasurementTarget,
    request: &ConversationRequest,
    access: &dyn MeasurementAccess,
) -> Result<Observation, NoValue> {
    let settings = endpoint_settings(source, request, access).await?;
    let started = Instant::now();
    let mut candidate = pods(source, request, access, AgentSide::Candidate, &settings).await?;
    let is_of_candidate = request.purpose == ConversationPurpose::Candidate;
    if (is_of_candidate || request.purpose == ConversationPurpose::Control) && candidate.is_empty() {
        return Err("the candidate has no ready pod".to_owned().into());
    }
    let mut stable = pods(source, request, access, AgentSide::Stable, &settings).await?;
    if is_of_candidate {
        candidate.equalize_pods(&mut stable);
    }
    if request.runs_alone() && stable.is_empty() {
        return Err(NoValue { retry_after: Some(POD_RETRY), .."the app has no ready pod".to_owned().into() });
    }
    if request.is_paired && stable.is_empty() {
        return Err("stable has no ready pod to compare with".to_owned().into());
    }
    if request.query.is_pairwise() && stable.is_empty() && !request.is_stable_optional {
        return Err(format!("stable has no ready pod to compare with; {HOTFIX_HINT}").into());
    }
    let judge = match &request.judge {
        Some(provider) => Some(judge(source, provider, access).await?),
        None => None,
    };
    let listeners = &access.finished().log.listeners;
    let watched =
        |endpoint, side| WatchedVersion::new(endpoint, listeners, wait_for(side, request)).in_cluster(access, side);
    let of_candidate = watched(&candidate, AgentSide::Candidate);
    let of_stable = watched(&stable, AgentSide::Stable);
    let bursts = if is_of_candidate && !request.has_users { ErrorBursts::WaitedOut } else { ErrorBursts::Counted };
    let parties = ConversationParties { candidate: &of_candidate, stable: &of_stable, judge: judge.as_ref(), bursts };
    let error = match parties.converse(target, request, access.finished(), &source.conversations).await {
        Ok(observed) => return Ok(observed),
        Err(error) => error,
    };
    if let Some(wait) = error.retry_after {
        // The engine counts from the start of an attempt.
        return Err(NoValue { retry_after: Some(started.elapsed() + wait), ..error });
    }
    if of_candidate.has_lost_answer() && candidate.may_be_blocked() {
        // Only the effect on `may_be_blocked` matters: a policy would block stable too.
        let _ = stable.knock().await;
    }
    let may_be_blocked = stable.may_be_blocked() && source.forwarder.is_none();
    let error = if may_be_blocked { error.reworded(|why| format!("{why}; {BLOCKED_HINT}")) } else { error };
    let retry_after = (of_candidate.has_lost_answer() || of_stable.has_lost_answer()).then_some(POD_RETRY);
    Err(NoValue { retry_after, ..error })
}

/// Serin waits only for a version whose answers decide. A check of stable asks whether users get
/// answers now, so a refused connection counts there.
fn wait_for(side: AgentSide, request: &ConversationRequest) -> ServerWait {
    let decides = side == AgentSide::Candidate || !request.is_stable_optional;
    let until_deadline = request.overdue_before.map_or(ServerWait::ForAll, ServerWait::ForPodsCreatedAfter);
    match request.purpose {
        ConversationPurpose::Candidate if decides => until_deadline,
        ConversationPurpose::InPlace => until_deadline,
        ConversationPurpose::Control if decides => ServerWait::ForAll,
        ConversationPurpose::FirstVersion | ConversationPurpose::Retest | ConversationPurpose::ReleaseCheck => {
            ServerWait::ForAll
        }
        ConversationPurpose::Candidate
        | ConversationPurpose::Control
        | ConversationPurpose::StableBesideCandidate { .. }
        | ConversationPurpose::StableAlone { .. } => ServerWait::Ended,
    }
}

/// Who can take part in the conversations of a measurement.
pub(super) struct ConversationParties<'a> {
    pub(super) candidate: &'a dyn Respondent,
    pub(super) stable: &'a dyn Respondent,
    pub(super) judge: Option<&'a Judge<'a>>,
    pub(super) bursts: ErrorBursts,
}

impl ConversationParties<'_> {
    pub(super) async fn converse(
        self,
        target: &MeasurementTarget,
        request: &ConversationRequest,
        finished: &FinishedConversations,
        places: &Places,
    ) -> Result<Observation, NoValue> {
        let Self { candidate, stable, judge, bursts } = self;
        let limits = BatchSettings { places, bursts };
        match request.purpose {
            ConversationPurpose::Candidate => {
                let runner = CaseRunner {
                    candidate,
                    stable: Some(stable),
                    judge,
                    comparison: Comparison::of(request),
                    kind: TryKind::Only,
                };
                let mut observed = hold(&runner, target, request, finished, limits).await?;
                observed.details.suspect = finished.log.replies.suspect(&target.metric);
                Ok(observed)
            }
            ConversationPurpose::Control => {
                let comparison = Comparison::OfFailures;
                let runner = CaseRunner { candidate, stable: Some(stable), judge, comparison, kind: TryKind::Only };
                hold(&runner, target, request, finished, limits).await
            }
            ConversationPurpose::FirstVersion
            | ConversationPurpose::Retest
            | ConversationPurpose::InPlace
            | ConversationPurpose::ReleaseCheck => {
                let runner = CaseRunner {
                    candidate: stable,
                    stable: None,
                    judge,
                    comparison: Comparison::None,
                    kind: TryKind::Only,
                };
                let mut observed = hold(&runner, target, request, finished, limits).await?;
                observed.details.has_unanswered_case =
                    !request.runs_alone() && finished.log.replies.has_unanswered_case();
                Ok(observed)
            }
            ConversationPurpose::StableBesideCandidate { messages } => {
                Ok(stable_check::ask(stable, Some(candidate), messages, target, request).await?)
            }
            ConversationPurpose::StableAlone { messages, .. } => {
                Ok(stable_check::ask(stable, None, messages, target, request).await?)
            }
        }
    }
}

/// Checks the tests, the judge and the credential, without holding a conversation. The inner error
/// says why a stable pod does not respond.
///
/// # Errors
/// What is missing or invalid.
pub async fn check(
    source: &HttpMetricSource,
    request: &ConversationRequest,
    access: &dyn MeasurementAccess,
) -> Result<Result<Responder, String>, String> {
    cases_of(request)?;
    if let Some(provider) = &request.judge {
        judge(source, provider, access).await?;
    }
    let stable =
        pods(source, request, access, AgentSide::Stable, &endpoint_settings(source, request, access).await?).await?;
    Ok(stable.knock().await)
}

async fn endpoint_settings(
    source: &HttpMetricSource,
    request: &ConversationRequest,
    access: &dyn MeasurementAccess,
) -> Result<EndpointSettings, String> {
    let credentials = match &request.query.secret {
        Some(name) => Credentials::read_for_agent(&*access.secret(name).await?, &request.agent.name)?,
        None => Credentials::none(),
    };
    let login = AgentLogin::new(source, Arc::new(credentials), request.query.login.as_deref())?;
    let mut settings = EndpointSettings::new(&request.query, request.protocol.clone(), &request.agent.name, login);
    // A rollback can wait for this result, and a rate limit already shows that stable is up.
    settings.waits_for_limits = !matches!(
        request.purpose,
        ConversationPurpose::StableBesideCandidate { .. } | ConversationPurpose::StableAlone { .. }
    );
    Ok(settings)
}

/// The ready pods of one version. The Service would mix both versions.
async fn pods(
    source: &HttpMetricSource,
    request: &ConversationRequest,
    access: &dyn MeasurementAccess,
    side: AgentSide,
    settings: &EndpointSettings,
) -> Result<AgentEndpoint, String> {
    let path = request.query.path.clone().unwrap_or_else(|| request.protocol.usual_path(&request.agent.name));
    let pods = access.pods(side).await?;
    let ready = pods.iter().filter(|pod| !pod.is_terminating() && !is_unready(pod));
    let servers = ready.filter_map(|pod| {
        let address = facade_address(pod)?;
        let url = Url::parse(&format!("http://{address}{path}")).ok()?;
        let forwarded = match &request.tested_workload {
            Some(workload) => ForwardedPort::of_tested(source.forwarder.as_ref(), workload, pod, address.port()),
            None => ForwardedPort::of(source.forwarder.as_ref(), pod, address.port()),
        };
        let server = AgentServer::new(url, forwarded);
        Some(server.with_pod(pod).with_hosts(pod, &request.service_hosts))
    });
    AgentEndpoint::of_pods(servers.collect(), settings.clone().with_pricing(request.pricing(side).ok()))
}

fn facade_address(pod: &Object) -> Option<SocketAddr> {
    if let Some(port) = pod.annotation(PORT_ANNOTATION) {
        return Some(SocketAddr::new(pod_address(pod)?, port.parse().ok()?));
    }
    let containers = pod.at("/spec/containers")?.as_array()?.iter();
    let port = containers.filter_map(|it| it["ports"].as_array()).flatten().find(|port| port["name"] == "facade")?;
    Some(SocketAddr::new(pod_address(pod)?, port["containerPort"].as_u64()?.try_into().ok()?))
}

async fn judge<'a>(
    source: &'a HttpMetricSource,
    provider: &Object,
    access: &dyn MeasurementAccess,
) -> Result<Judge<'a>, String> {
    let model = JudgeModel::read(provider)?;
    let Some(secret) = credential_secret(provider) else { return Judge::new(source, model, &JudgeSecret::default()) };
    Judge::new(source, model, &JudgeSecret::read(provider, &*access.secret(&secret.name).await?)?)
}

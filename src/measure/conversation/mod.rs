//! `provider.conversation`: holds test conversations with the pods of the candidate.
//!
//! | File | Contents |
//! |---|---|
//! | `runner` | runs one case with the candidate, and a failed case also with stable |
//! | `endpoint` | the addresses of an agent, and what all protocols share |
//! | `protocols` | the messages of each protocol, and how to add one |
//! | `response` | reads a whole body, or server-sent events |
//! | `judge`, `judge_reply` | asks a model about `llm-rubric`, and reads its verdict |

mod endpoint;
mod judge;
mod judge_reply;
mod protocols;
mod response;
mod runner;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use futures::{StreamExt as _, future, stream};
use parking_lot::Mutex;
use reqwest::Url;
use sha2::{Digest as _, Sha256};

use super::access::pod_address;
use super::credentials::field;
use super::{Credentials, HttpMetricSource, MeasurementAccess, Observation, Places};
use crate::api::conversation::support::NO_TOKENS;
use crate::api::conversation::{JudgeModel, TestCase};
use crate::api::verdict::Samples;
use crate::ids::MetricValue;
use crate::manifest::read_cases;
use crate::object::{Object, short_hash};
use crate::rollout::input::measurement::{ConversationRequest, MeasuredDetails, MeasuredValue, MeasurementTarget};
use crate::rollout::input::pod::is_unready;
use crate::rollout::state::cases::{FailedCase, TestedCases};
use crate::rollout::state::measurements::MAX_FAILED_CASES;
use crate::workload::{AgentSide, credential_secret, secret_key};

pub(crate) use endpoint::{AgentEndpoint, EndpointSettings, Respondent};
pub(crate) use judge::Judge;
pub(crate) use runner::{CaseAttempt, CaseResult, CaseRunner, Comparison, UnfinishedCases};

/// How many conversations of one namespace run at the same time. Each one needs a file descriptor.
pub(super) const MAX_OF_NAMESPACE: usize = 32;

/// Whether the history quotes the answers to failed cases. They can contain data from tools.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailedAnswers {
    /// It has them, shortened.
    #[default]
    Quoted,
    /// It only names the case and the assertion.
    Omitted,
}

/// The finished conversations of one measurement. A retry after an error does not repeat them.
#[derive(Default)]
pub struct FinishedConversations {
    /// By the number of the conversation. `None`: it has passed.
    cases: Mutex<BTreeMap<usize, Option<FailedCase>>>,
    unfinished: UnfinishedCases,
}

/// Holds the conversations of one measurement.
pub(super) async fn measure(
    source: &HttpMetricSource,
    target: &MeasurementTarget,
    request: &ConversationRequest,
    access: &dyn MeasurementAccess,
) -> Result<Observation, String> {
    let settings = endpoint_settings(request, access).await?;
    let candidate = pods(request, access, AgentSide::Candidate, &settings).await?;
    if candidate.is_empty() {
        return Err("the candidate has no ready pod".to_owned());
    }
    let stable = pods(request, access, AgentSide::Stable, &settings).await?;
    let judge = match &request.judge {
        Some(provider) => Some(judge(source, provider, access).await?),
        None => None,
    };
    let runner = CaseRunner { candidate: &candidate, stable: Some(&stable), judge, comparison: Comparison::OfFailures };
    hold(&runner, target, request, access.finished(), (&source.conversations, source.answers)).await
}

/// Checks the tests, the judge and the credential, without holding a conversation. The inner error
/// says why a stable pod does not respond.
///
/// # Errors
/// What is missing or invalid.
pub(crate) async fn check(
    source: &HttpMetricSource,
    request: &ConversationRequest,
    access: &dyn MeasurementAccess,
) -> Result<Result<(), String>, String> {
    cases_of(request)?;
    if let Some(provider) = &request.judge {
        judge(source, provider, access).await?;
    }
    let stable = pods(request, access, AgentSide::Stable, &endpoint_settings(request, access).await?).await?;
    Ok(stable.knock().await)
}

/// Runs the cases of a request that are not finished, and sums up all of them.
pub(super) async fn hold(
    runner: &CaseRunner<'_>,
    target: &MeasurementTarget,
    request: &ConversationRequest,
    finished: &FinishedConversations,
    (places, answers): (&Places, FailedAnswers),
) -> Result<Observation, String> {
    let cases = cases_of(request)?;
    // A measurement may be taken twice. It then has the same id, and draws the same cases.
    let id = format!("{}-{}", target.rollout, short_hash(format!("{target:?}").as_bytes()));
    let total = request.draws.map_or(cases.len(), |draws| draws as usize);
    let (first_error, cases, id) = (&Mutex::new(None), &cases, &id);
    let run = |number: usize| async move {
        let _place = places.take(&request.agent.namespace).await;
        let id = format!("{id}-{number}");
        let case = if request.draws.is_some() { draw(cases, &id) } else { &cases[number] };
        match runner.run(&id, case, &finished.unfinished).await {
            Ok(result) => drop(finished.cases.lock().insert(number, result.failed_case(case, answers))),
            Err(why) => drop(first_error.lock().get_or_insert(format!("case {:?}: {why}", case.name))),
        }
    };
    let open: Vec<usize> = (0..total).filter(|number| !finished.cases.lock().contains_key(number)).collect();
    // No case starts after an error, because it would most likely get the same error.
    let open = stream::iter(open).take_while(|_| future::ready(first_error.lock().is_none()));
    open.for_each_concurrent(request.query.concurrency as usize, run).await;
    if let Some(why) = first_error.lock().take() {
        return Err(why);
    }
    let failed = finished.cases.lock().values().flatten().cloned().collect();
    sum_up(u32::try_from(total).unwrap_or(u32::MAX), failed)
}

/// The cases of a request, if all can be graded.
fn cases_of(request: &ConversationRequest) -> Result<Vec<TestCase>, String> {
    let cases = read_cases(&request.query, request.config_map.as_deref())?;
    if cases.iter().any(TestCase::needs_prices) {
        request.protocol.shows_tokens().then_some(()).ok_or(NO_TOKENS)?;
        request.pricing(AgentSide::Candidate)?;
    }
    Ok(cases)
}

/// Each draw is independent of the others, as a verdict requires. So a case can come twice.
fn draw<'a>(cases: &'a [TestCase], id: &str) -> &'a TestCase {
    let digest: [u8; 32] = Sha256::digest(id).into();
    &cases[u32::from_be_bytes(*digest.first_chunk().expect("32 bytes")) as usize % cases.len()]
}

fn sum_up(total: u32, mut failed: Vec<FailedCase>) -> Result<Observation, String> {
    let passed = total.saturating_sub(u32::try_from(failed.len()).unwrap_or(u32::MAX));
    let value = MetricValue::new(f64::from(passed) / f64::from(total)).ok_or("no case is left to draw")?;
    failed.sort_by_key(|case| case.stable);
    let mut named = BTreeSet::new();
    failed.retain(|case| named.len() < MAX_FAILED_CASES && named.insert(case.case.clone()));
    let (samples, cases) = (Samples::of_share(value.get(), total.into()), Some(TestedCases { total, passed, failed }));
    Ok(Observation {
        measured: MeasuredValue { value, warnings: Vec::new() },
        details: MeasuredDetails { samples, cases, lacks_data: false },
    })
}

async fn endpoint_settings(
    request: &ConversationRequest,
    access: &dyn MeasurementAccess,
) -> Result<EndpointSettings, String> {
    let credentials = match &request.query.secret {
        Some(name) => Credentials::read_for_agent(&*access.secret(name).await?, &request.agent.name)?,
        None => Credentials::of_headers([])?,
    };
    Ok(EndpointSettings::new(&request.query, request.protocol.clone(), &request.agent.name, Arc::new(credentials)))
}

/// The ready pods of one version. The Service would mix both versions.
async fn pods(
    request: &ConversationRequest,
    access: &dyn MeasurementAccess,
    side: AgentSide,
    settings: &EndpointSettings,
) -> Result<AgentEndpoint, String> {
    let path = request.query.path.clone().unwrap_or_else(|| request.protocol.usual_path(&request.agent.name));
    let pods = access.pods(side).await?;
    let ready = pods.iter().filter(|pod| !pod.is_terminating() && !is_unready(pod));
    let urls = ready.filter_map(|pod| Url::parse(&format!("http://{}{path}", facade_address(pod)?)).ok());
    AgentEndpoint::of_pods(urls.collect(), settings.clone().with_pricing(request.pricing(side).ok()))
}

fn facade_address(pod: &Object) -> Option<SocketAddr> {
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
    let Some(secret) = credential_secret(provider) else { return Judge::new(source, model, None) };
    let name = secret_key(provider);
    let key =
        field(&*access.secret(&secret.name).await?, name)?.ok_or_else(|| format!("{secret} has no key {name}"))?;
    Judge::new(source, model, Some(&key))
}

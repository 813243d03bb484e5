//! `provider.arenaEval`: the average score of an evaluation, from session-api of Omnia.
//!
//! Not all versions of session-api can average the scores of one variant. So Serin lists the
//! sessions of the candidate since the start of the rollout, and averages their single results.
//! That also tells a score of 0 from a missing one, and which sessions have failed.

use std::collections::BTreeMap;
use std::iter;
use std::time::Duration;

use jiff::Timestamp;
use reqwest::Url;
use serde_json::Value;

use super::client::HttpClient;
use super::no_value::NoValue;
use super::{Explanations, Observation, SessionApi, parse_value};
use serin_api::analysis::provider_text::parse_url;
use serin_api::analysis::verdict::Samples;
use serin_base::ids::MetricValue;
use serin_base::text::{counted, one_line, without_controls};
use serin_measurement::request::{MeasuredDetails, MeasuredValue, ScoredSession};
use serin_workload::AgentSide;

/// How long one request may take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The largest page that session-api returns.
const PAGE: usize = 100;

/// session-api accepts no greater offset.
const MAX_OFFSET: usize = 10_000;

/// How many failed sessions are named.
const MAX_NAMED: usize = 5;

/// How PromptKit's explanation begins if its judge is missing, fails, or replies with no JSON. It
/// then reports a score of 0 or 0.5, and no error.
const JUDGE_FAILURES: [&str; 5] =
    ["judge error: ", "judge_provider ", "judge_targets ", "no judge targets", "Could not parse judge response"];

/// The scores of one session, and the time of the first.
struct SessionScores {
    side: AgentSide,
    at: Timestamp,
    scores: Vec<f64>,
}

/// The average score that the sessions of the candidate have. The results of one session depend on
/// each other, so they are one sample.
pub(super) async fn measure(
    client: &HttpClient,
    evaluation: &str,
    api: &SessionApi,
    explanations: Explanations,
) -> Result<Observation, NoValue> {
    let from = api.since.strftime("%FT%TZ").to_string();
    let of_agent = [("namespace", api.namespace.as_str()), ("agent", &api.agent), ("from", &from)];
    let mut sides = BTreeMap::new();
    let sessions = list(client, api, "sessions", "sessions", &of_agent, |session| {
        let side =
            [AgentSide::Candidate, AgentSide::Stable].into_iter().find(|it| session["variant"] == it.omnia_variant());
        sides.extend(session["id"].as_str().map(str::to_owned).zip(side));
        true
    })
    .await?;
    let (mut by_session, mut failed) = (BTreeMap::<String, SessionScores>::new(), BTreeMap::new());
    let mut unscored = 0;
    let of_evaluation = [("namespace", api.namespace.as_str()), ("agentName", &api.agent), ("evalId", evaluation)];
    // The newest come first.
    let results = list(client, api, "eval-results", "results", &of_evaluation, |result| {
        let at = result["createdAt"].as_str().and_then(|time| time.parse().ok()).unwrap_or(api.since);
        let is_new = api.since <= at;
        let session = result["sessionId"].as_str().unwrap_or_default();
        if let Some(&side) = sides.get(session).filter(|_| is_new) {
            if has_failed_judge(result) {
                unscored += usize::from(side == AgentSide::Candidate);
                return true;
            }
            if let Some(score) = result["score"].as_f64() {
                let known =
                    by_session.entry(session.to_owned()).or_insert(SessionScores { side, at, scores: Vec::new() });
                known.scores.push(score);
                known.at = known.at.min(at);
            }
            if result["passed"] == false && side == AgentSide::Candidate {
                let explanation = result["details"]["explanation"].as_str().unwrap_or_default();
                failed.insert(session.to_owned(), explanation.to_owned());
            }
        }
        is_new
    })
    .await?;
    let of_candidate = || by_session.values().filter(|it| it.side == AgentSide::Candidate).map(|it| &it.scores);
    let scores: Vec<f64> = of_candidate().flatten().copied().collect();
    let unscored = (unscored > 0)
        .then(|| format!("the evaluation failed to score {}; check its judge", counted(unscored, "result")));
    if scores.is_empty() {
        let why = format!("evaluation {evaluation:?} has no score for the candidate yet");
        return Err(match unscored {
            Some(cause) => format!("{why}: {cause}").into(),
            None => NoValue::without_data(why),
        });
    }
    let is_cut = [sessions, results].contains(&Listed::UpToLimit);
    let cut = is_cut.then(|| format!("only the newest {} sessions and results count", MAX_OFFSET + PAGE));
    let warnings = cut.into_iter().chain(unscored).chain(name_failed(&failed, explanations)).collect();
    let measured = MeasuredValue { value: parse_value(&average(&scores).to_string())?, warnings };
    let samples = Samples::of_scores(of_candidate().map(|scores| average(scores)));
    let scored = |it: &SessionScores| {
        Some(ScoredSession { side: it.side, at: it.at, score: MetricValue::new(average(&it.scores))? })
    };
    let sessions = by_session.values().filter_map(scored).collect();
    Ok(Observation { measured, details: MeasuredDetails { samples, sessions, ..MeasuredDetails::default() } })
}

/// Whether the score of a `result` says nothing about the session.
fn has_failed_judge(result: &Value) -> bool {
    let details = &result["details"];
    let explanation = details["explanation"].as_str().unwrap_or_default();
    details["error"].as_str().is_some_and(|error| !error.is_empty())
        || JUDGE_FAILURES.iter().any(|start| explanation.starts_with(start))
}

#[expect(clippy::cast_precision_loss, reason = "there are at most 10000 scores")]
fn average(scores: &[f64]) -> f64 {
    scores.iter().sum::<f64>() / scores.len() as f64
}

/// Why a request to session-api has failed.
pub enum SessionApiError {
    /// It has refused the token.
    Denied(String),
    Other(String),
}

impl From<String> for SessionApiError {
    fn from(why: String) -> Self {
        Self::Other(why)
    }
}

impl From<SessionApiError> for NoValue {
    fn from((SessionApiError::Denied(why) | SessionApiError::Other(why)): SessionApiError) -> Self {
        why.into()
    }
}

/// Requests the first page of sessions.
pub(super) async fn check(client: &HttpClient, api: &SessionApi) -> Result<(), SessionApiError> {
    list(client, api, "sessions", "sessions", &[("namespace", &api.namespace)], |_| false).await.map(drop)
}

/// Names failed sessions. `failed` has their explanations.
fn name_failed(failed: &BTreeMap<String, String>, explanations: Explanations) -> Vec<String> {
    if failed.is_empty() {
        return Vec::new();
    }
    let named: Vec<&str> = failed.keys().take(MAX_NAMED).map(String::as_str).collect();
    let more = failed.len() - named.len();
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    let ids = format!("{} failed: {}{more}", counted(failed.len(), "session"), named.join(", "));
    let quoted = failed.iter().filter(|(_, why)| explanations == Explanations::Quoted && !why.is_empty());
    // In a commit message, `@name` notifies people and `fixes #1` closes an issue.
    let quoted =
        quoted.map(|(session, why)| format!("{session}: {}", without_controls(&one_line(why)).replace(['@', '#'], "")));
    iter::once(ids).chain(quoted).collect()
}

/// How much of a list was read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Listed {
    /// All items that were wanted.
    All,
    /// The list continues after [`MAX_OFFSET`].
    UpToLimit,
}

/// Passes the items of a list to `take`, until it returns false.
async fn list(
    client: &HttpClient,
    api: &SessionApi,
    path: &str,
    field: &str,
    parameters: &[(&str, &str)],
    mut take: impl FnMut(&Value) -> bool + Send,
) -> Result<Listed, SessionApiError> {
    let mut url = parse_url(&format!("{}/api/v1/{path}", api.url.trim_end_matches('/')))?;
    for offset in (0..=MAX_OFFSET).step_by(PAGE) {
        let page = [("limit", PAGE.to_string()), ("offset", offset.to_string())];
        url.query_pairs_mut().clear().extend_pairs(parameters).extend_pairs(page);
        let page = get(client, api, &url).await?;
        let items = match page.get(field) {
            Some(Value::Array(items)) => items.as_slice(),
            // An empty list.
            Some(Value::Null) => &[],
            _ => return Err(format!("{} is not a session-api: the response has no {field}", api.url).into()),
        };
        if !items.iter().all(&mut take) || page["hasMore"] != true {
            return Ok(Listed::All);
        }
    }
    Ok(Listed::UpToLimit)
}

async fn get(client: &HttpClient, api: &SessionApi, url: &Url) -> Result<Value, SessionApiError> {
    let request = |client: &reqwest::Client| client.get(url.clone()).bearer_auth(&api.token);
    let response = client.send(url, None, TIMEOUT, request).await?;
    let answer = response.check_status().and_then(|()| response.json());
    let is_denied = matches!(response.status.as_u16(), 401 | 403);
    let error = if is_denied { SessionApiError::Denied } else { SessionApiError::Other };
    answer.map_err(|why| error(format!("session-api at {}: {why}", api.url)))
}

impl SessionApi {
    /// Hides the token in a text that a server has sent.
    pub(super) fn mask(&self, text: &str) -> String {
        if self.token.is_empty() { text.to_owned() } else { text.replace(&self.token, "***") }
    }
}

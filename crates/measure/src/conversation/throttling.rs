//! When to repeat a request after 429, 503 or 529, and when such refusals show an overload.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use reqwest::StatusCode;
use serde_json::Value;

use serin_api::analysis::confirm::{ExcessKind, ExcessMisses};
use serin_api::analysis::pass_count::PassCount;
use serin_workload::AgentSide;

/// How often one request is sent. If a tenth are refused, one in 100 000 needs more.
pub(super) const MAX_ATTEMPTS: u32 = 5;

/// The first wait without `Retry-After`. It doubles each time.
pub(super) const FIRST_WAIT: Duration = Duration::from_millis(500);

/// The longest wait between two conversations. Most rate limits count by the minute.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// The chance of calling a candidate overloaded that is refused as often as stable.
const RISK: f64 = 0.01;

/// The same for the requests after a pause, which only confirm that finding.
const RISK_AFTER_PAUSE: f64 = 0.1;

/// A 503 without `Retry-After` can also come from an agent that has failed halfway through a turn.
pub(super) const UNASKED_RETRY: &str = "a request was repeated after HTTP status 503, so a tool may have run again; \
    respond with `x-should-retry: false` to prevent that, or with `Retry-After` if it is safe";

/// Anthropic's status for an overload, which apps and gateways pass on.
pub(super) const OVERLOADED: u16 = 529;

/// Whether a server has declined to work. After any other error, it may have run a tool.
pub(super) fn is_throttled(status: StatusCode) -> bool {
    matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) || status == OVERLOADED
}

/// Whether a refusal is likely to end with the window of a rate limit.
pub(super) fn is_limit(status: StatusCode, retry_after: Option<Duration>) -> bool {
    status == StatusCode::TOO_MANY_REQUESTS || retry_after.is_some_and(|wait| !wait.is_zero())
}

/// Whether an error in a response with the status 200 is about a rate limit.
pub(super) fn names_rate_limit(error: &str) -> bool {
    let error = error.to_lowercase();
    ["rate limit", "rate_limit", "ratelimit", "too many requests", "resource_exhausted"]
        .iter()
        .any(|words| error.contains(words))
}

/// Whether an error is about a rate limit, or about a vendor that lacks capacity.
pub(super) fn names_overload(error: &str) -> bool {
    names_rate_limit(error) || error.to_lowercase().contains("overloaded")
}

/// The only detail of such an `error` that a message may show.
pub(super) fn rate_limit_note(error: &Value) -> &'static str {
    let error = error.to_string();
    if names_rate_limit(&error) { " (rate limit)" } else { overload_note(&error) }
}

pub(super) fn overload_note(error: &str) -> &'static str {
    if names_overload(error) { " (overloaded)" } else { "" }
}

/// How long to wait after so many `attempts` were refused. `None`: they are enough.
pub(super) fn wait_after(attempts: u32, retry_after: Option<Duration>) -> Option<Duration> {
    (attempts < MAX_ATTEMPTS).then(|| retry_after.unwrap_or(FIRST_WAIT * (1 << (attempts - 1))))
}

/// The requests of a conversation, in all its attempts.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestCounts {
    pub(super) accepted: u32,
    pub(super) refused: u32,
    /// Whether the last attempt had no time left to repeat a request.
    pub(super) is_postponed: bool,
    /// Set if a refusal has ended the last attempt.
    pub(super) refusal: Option<FinalRefusal>,
    /// Whether the cluster, an identity provider, a limit on logins or the model of a simulated
    /// user has stopped the last attempt.
    pub(super) is_undelivered: bool,
    /// Whether a request was repeated after a 503 without `Retry-After`.
    pub(super) has_unasked_retry: bool,
    /// Whether an error had `x-should-retry: false`.
    pub(super) forbids_retry: bool,
    pub(super) last_response: LastResponse,
    /// `Retry-After` of the last response.
    pub(super) retry_after: Option<Duration>,
}

/// A refusal after which Serin has not sent the request again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FinalRefusal {
    /// The agent has not worked on the request.
    Declined,
    /// A tool may have run.
    AfterWork,
}

/// What the status of a response says about the agent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum LastResponse {
    /// A success, or no response.
    #[default]
    Other,
    /// An error that the request can have caused.
    ClientError,
    RateLimit,
    ServerError,
}

impl LastResponse {
    pub(super) fn of(status: StatusCode, retry_after: Option<Duration>) -> Self {
        if status == StatusCode::TOO_MANY_REQUESTS || is_throttled(status) && retry_after.is_some() {
            Self::RateLimit
        } else if status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED {
            Self::ServerError
        } else if status.as_u16() >= 400 {
            Self::ClientError
        } else {
            Self::Other
        }
    }
}

impl RequestCounts {
    /// Whether too few refusals have ended the conversation to say anything about the agent.
    pub(super) fn is_inconclusive(self) -> bool {
        self.is_undelivered || self.is_postponed && self.refused < MAX_ATTEMPTS
    }

    /// Whether the agent has declined the conversation, and asking stable now would be useless or
    /// would run its tools once more.
    pub(super) fn must_wait(self, may_repeat: bool) -> bool {
        let can_wait = if may_repeat { self.last_response == LastResponse::RateLimit } else { self.accepted == 0 };
        self.refusal == Some(FinalRefusal::Declined) && can_wait
    }

    /// The wait that the last response has asked for, unless it was too long for a conversation.
    pub(super) fn open_wait(self) -> Option<Duration> {
        let is_open = self.last_response == LastResponse::RateLimit && !self.is_postponed;
        if is_open { Some(self.retry_after?.min(LONGEST_WAIT)) } else { None }
    }

    fn acceptance(self) -> PassCount {
        PassCount { passed: self.accepted, tries: self.accepted + self.refused }
    }

    fn acceptance_since(self, before: Self) -> PassCount {
        let accepted = self.accepted.saturating_sub(before.accepted);
        PassCount { passed: accepted, tries: accepted + self.refused.saturating_sub(before.refused) }
    }
}

/// The requests of the candidate and of stable in one measurement, by the id of the case.
#[derive(Default)]
pub struct RefusalLog {
    cases: Mutex<BTreeMap<String, [Option<RequestCounts>; 2]>>,
    /// The sums when an overload last ended an attempt.
    before_pause: Mutex<Option<[RequestCounts; 2]>>,
}

impl RefusalLog {
    /// `None`: this version has not had the case.
    pub(super) fn get(&self, id: &str, side: AgentSide) -> Option<RequestCounts> {
        self.cases.lock().get(id)?[usize::from(side == AgentSide::Stable)]
    }

    pub(super) fn set(&self, id: &str, side: AgentSide, counts: RequestCounts) {
        self.cases.lock().entry(id.to_owned()).or_default()[usize::from(side == AgentSide::Stable)] = Some(counts);
    }

    fn sums(&self) -> [RequestCounts; 2] {
        let add = |sum: RequestCounts, it: RequestCounts| RequestCounts {
            accepted: sum.accepted + it.accepted,
            refused: sum.refused + it.refused,
            ..sum
        };
        [0, 1].map(|side| self.cases.lock().values().filter_map(|it| it[side]).fold(RequestCounts::default(), add))
    }

    /// Whether stable has to go first. The first version waits for the window of a limit, and the
    /// second one then finds it open, so a fixed order would blame the candidate for each window.
    pub(super) fn is_turn_of_stable(&self) -> bool {
        let [candidate, stable] = self.sums();
        candidate.refused > stable.refused
    }

    /// From now on, the refusals so far count only if further ones confirm them.
    pub(super) fn note_pause(&self) {
        *self.before_pause.lock() = Some(self.sums());
    }

    pub(super) fn has_refusals(&self) -> bool {
        self.sums()[0].refused > 0
    }

    /// The accepted requests of both versions, if the candidate is refused significantly more.
    pub(super) fn excess(&self) -> Option<ExcessMisses> {
        let sums = self.sums();
        let is_confirmed = self.before_pause.lock().is_none_or(|before| {
            let [candidate, stable] = [0, 1].map(|side| sums[side].acceptance_since(before[side]));
            candidate.chance_beside(stable) < RISK_AFTER_PAUSE
        });
        let [candidate, stable] = sums.map(RequestCounts::acceptance);
        let is_excess = is_confirmed && candidate.chance_beside(stable) < RISK;
        is_excess.then_some(ExcessMisses { kind: ExcessKind::Throttling, candidate, stable })
    }
}

//! The annotations that stop Serin without git. Only the live AgentRuntime has them.

use crate::names::{ABORT_ANNOTATION, SUSPEND_ANNOTATION, SUSPEND_REASON_ANNOTATION};
use serin_base::ids::RolloutId;
use serin_base::object::Object;
use serin_base::text::{one_line, shorten};

pub const SWITCHES: [&str; 3] = [ABORT_ANNOTATION, SUSPEND_ANNOTATION, SUSPEND_REASON_ANNOTATION];

/// The JSON pointer to [`SUSPEND_ANNOTATION`]. The watch indexes it.
pub const SUSPEND_FIELD: &str = "/metadata/annotations/serin.dev~1suspend";

const MAX_REASON: usize = 200;

pub fn is_suspended(agent: &Object) -> bool {
    agent.annotation(SUSPEND_ANNOTATION) == Some("true")
}

/// The word "suspended" with the reason.
pub fn suspension(agent: &Object) -> String {
    with_reason("suspended", agent.annotation(SUSPEND_REASON_ANNOTATION).unwrap_or_default())
}

/// The words for an emergency abort of this rollout. `None`: there is none.
pub fn emergency_abort(agent: &Object, rollout: &RolloutId) -> Option<String> {
    let value = agent.annotation(ABORT_ANNOTATION)?;
    let (id, reason) = value.split_once(' ').unwrap_or((value, ""));
    (id == rollout.as_str()).then(|| with_reason("aborted in the cluster", reason))
}

fn with_reason(words: &str, reason: &str) -> String {
    match shorten(&one_line(reason), MAX_REASON).as_str() {
        "" => words.to_owned(),
        reason => format!("{words} ({reason})"),
    }
}

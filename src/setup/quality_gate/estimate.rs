//! What the quality gate costs for a good release.

use std::fmt;
use std::time::Duration;

use serin_api::analysis::conversation::{DEFAULT_CONCURRENCY, MAX_CONCURRENCY};
use serin_api::analysis::pairwise::sequential::MIN_TO_PASS;
use serin_base::text::counted;
use serin_measure::conversation::QUALIFYING_CALLS;

/// The time of an answer if `serin init` has measured none.
const USUAL_ANSWER: Duration = Duration::from_secs(8);

/// The time of a judge's reply.
const USUAL_GRADE: Duration = Duration::from_secs(2);

/// The comparison of an equal candidate ends after about so many questions.
const USUAL_PAIRS: usize = 2 * MIN_TO_PASS as usize;

/// The part of `concurrency` that is in use. The rest goes to the slow start, and to rounds that
/// wait for their slowest case. `benches/README.md` compares the result with a measurement.
const UTILIZATION: f64 = 0.5;

/// The cases of one metric.
#[derive(Clone, Copy, Default)]
pub(crate) struct CaseCount {
    pub(crate) cases: usize,
    pub(crate) messages: usize,
}

pub(crate) struct GateEstimate {
    pub(crate) questions: CaseCount,
    pub(crate) rules: CaseCount,
    /// The mean time of stable's answers.
    pub(crate) answer_time: Option<Duration>,
}

impl GateEstimate {
    fn comparisons(&self) -> usize {
        if self.questions.cases == 0 { 0 } else { QUALIFYING_CALLS + 2 * self.questions.cases.min(USUAL_PAIRS) }
    }

    /// A rollout runs both metrics at the same time.
    fn minutes(&self, width: f64) -> u64 {
        let answer = self.answer_time.unwrap_or(USUAL_ANSWER).as_secs_f64();
        let seconds = |count: CaseCount, grades: usize| {
            2.0 * count.messages as f64 * answer + grades as f64 * USUAL_GRADE.as_secs_f64()
        };
        let longest = seconds(self.questions, self.comparisons()).max(seconds(self.rules, 2 * self.rules.cases));
        (longest / width / 60.0).ceil() as u64
    }
}

impl fmt::Display for GateEstimate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let conversations = counted(2 * (self.questions.cases + self.rules.cases), "conversation");
        let calls = self.comparisons() + 2 * self.rules.cases;
        let fast = self.minutes(f64::from(MAX_CONCURRENCY) * UTILIZATION);
        let slow = self.minutes(f64::from(DEFAULT_CONCURRENCY));
        let seconds = self.answer_time.unwrap_or(USUAL_ANSWER).as_secs_f64();
        let source = if self.answer_time.is_some() { "the measured" } else { "an assumed" };
        write!(f, "a good release takes {conversations} and about {calls} judge calls, plus repeats; ")?;
        write!(f, "at {source} {seconds:.1}s an answer, that is about {}", counted(fast, "minute"))?;
        if slow > fast {
            write!(f, ", or {slow} and more if the app cannot keep up")?;
        }
        Ok(())
    }
}

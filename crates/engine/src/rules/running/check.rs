//! The check of the running version: all test conversations of the steps, until they pass.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::schedule::{check_time, has_come};
use crate::input::context::AgentContext;
use crate::rules::conversations::{StableQuestion, is_test};
use crate::rules::isolation::has_conversations;
use crate::rules::measuring::{FoundTemplate, find_template};
use crate::rules::outcome::Transition;
use crate::state::check::{CheckCause, CheckOutcome, CheckRecord};
use crate::state::recorded::RolloutState;
use serin_api::Step;
use serin_api::analysis::Metric;
use serin_api::analysis::confirm::CaseFinding;
use serin_api::analysis::responses::RememberedResponses;
use serin_base::object::short_hash;
use serin_base::text::inert;
use serin_measurement::cases::TestedCases;
use serin_measurement::error::MeasurementError;
use serin_measurement::request::{ConversationPurpose, Measurement};
use serin_measurement::review::large_changes;
use serin_workload::AgentSide;

/// So many attempts take 90 seconds, which outlasts a short outage.
pub(crate) const UNANSWERED_ATTEMPTS: u32 = 3;

/// The templates of the steps that have test conversations.
pub(super) struct CheckTests<'a> {
    agent: &'a AgentContext<'a>,
    templates: Vec<FoundTemplate<'a>>,
}

/// What one attempt has found, besides the result in its record.
pub(super) struct CheckAttempt {
    pub(super) cause: CheckCause,
    /// The IDs of the cases that the version has not passed.
    pub(super) failing_cases: BTreeSet<String>,
    /// The short digests of the cases that have run.
    pub(super) case_digests: BTreeSet<String>,
    pub(super) responses: RememberedResponses,
    /// Whether the check had failed before this attempt.
    pub(super) had_failed: bool,
    /// Whether its result is final.
    pub(super) has_ended: bool,
}

/// The worst result of all metrics.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct AttemptResult {
    result: CheckOutcome,
    error: Option<MeasurementError>,
}

impl<'a> CheckTests<'a> {
    pub(super) fn find(agent: &'a AgentContext<'a>) -> Result<Self, String> {
        let mut templates = Vec::new();
        for step in agent.steps().iter().filter(|step| has_conversations(agent, step) != Some(false)) {
            if let Step::Analysis(analysis) = step {
                templates.push(find_template(agent, analysis)?);
            }
        }
        templates.dedup_by(|one, other| one.metrics == other.metrics);
        Ok(Self { agent, templates })
    }

    /// After a rollback, only `confirm` allows an additional run.
    pub(super) fn metrics(&self, cause: CheckCause) -> Vec<&Metric> {
        let confirms = |metric: &Metric| metric.query.conversation().is_some_and(|query| query.confirms);
        let all = self.templates.iter().flat_map(|template| &template.metrics);
        all.filter(|metric| is_test(metric) && (cause != CheckCause::Rollback || confirms(metric))).collect()
    }

    /// The current value of [`CheckRecord::inputs`]. A restart may repair a failed version.
    pub(super) fn inputs(&self, cause: CheckCause) -> String {
        match cause {
            CheckCause::FirstVersion | CheckCause::Release => hash(&self.with_restart()),
            // The deployed revert may repair stable.
            CheckCause::Rollback => hash(&json!([self.with_restart(), self.agent.candidate.is_some()])),
            CheckCause::TestsEdited => hash(&json!([self.versions(), null])),
        }
    }

    /// Whether a `retest` has run all of these tests with the current pods, before the revert.
    pub(super) fn are_covered_by(&self, retest: &CheckRecord) -> bool {
        retest.inputs == hash(&json!([self.with_restart(), true]))
            && self.metrics(CheckCause::Rollback) == self.metrics(CheckCause::Release)
    }

    fn versions(&self) -> Value {
        json!(Vec::from_iter(self.templates.iter().map(|template| &template.version)))
    }

    fn with_restart(&self) -> Value {
        json!([self.versions(), self.agent.last_restart(AgentSide::Stable)])
    }
}

fn hash(inputs: &Value) -> String {
    short_hash(inputs.to_string().as_bytes())
}

/// Requests the conversations once they are due. If they have ended, records their result.
pub(super) fn attempt(agent: &AgentContext<'_>, cause: CheckCause, next: &mut Transition) -> Option<CheckAttempt> {
    if agent.world.analysis.awaits_source {
        return None;
    }
    let tests = CheckTests::find(agent);
    let inputs = tests.as_ref().map(|tests| tests.inputs(cause)).unwrap_or_default();
    let record = next.state.pods.running.check_mut(cause)?;
    if record.inputs != inputs {
        record.inputs = inputs;
        record.attempts = 0;
    }
    let before = record.clone();
    if !has_come(check_time(cause, &before, agent.now), agent.now, next) {
        return None;
    }

    let needs_review = !is_explained_by_return(&next.state);
    let mut failing_cases = BTreeSet::new();
    let mut case_digests = BTreeSet::new();
    let mut responses = RememberedResponses::default();
    let mut worst = AttemptResult { result: CheckOutcome::Passed, error: None };
    match &tests {
        Ok(tests) => {
            for (metric, measurement) in ask(agent, tests, cause, &before, next)? {
                let mut result = judge(cause, metric, measurement, before.attempts);
                if needs_review {
                    result = result.max(changes(metric, measurement));
                }
                worst = worst.max(AttemptResult { result, error: measurement.error().filter(|it| it.is_of_app()) });
                failing_cases.extend(measurement.details.failing_cases.iter().cloned());
                case_digests.extend(measurement.details.case_digests.iter().cloned());
                responses.update(&measurement.details.responses);
            }
        }
        Err(why) => worst.result = CheckOutcome::NotRun(why.clone()),
    }

    next.wake_by(agent.now);
    let had_failed = before.has_failed();
    let record = next.state.pods.running.check_mut(cause)?;
    *record = CheckRecord { at: agent.now, ..with_attempt(cause, before, worst) };
    Some(CheckAttempt { cause, failing_cases, case_digests, responses, had_failed, has_ended: !record.is_open() })
}

/// After a return, the remembered responses can be those of the release that a person has left,
/// often because of that very change. Only a worker that changes later needs a review.
fn is_explained_by_return(state: &RolloutState) -> bool {
    let Some((release, check)) = state.live_return().zip(state.release_check()) else { return false };
    check.evidence.checked_return != Some(release) || check.changed_siblings().is_empty()
}

/// The measurement of each metric. `None`: some of them are still requested.
fn ask<'a>(
    agent: &AgentContext<'a>,
    tests: &'a CheckTests<'_>,
    cause: CheckCause,
    record: &CheckRecord,
    next: &mut Transition,
) -> Option<Vec<(&'a Metric, &'a Measurement)>> {
    let (name, purpose) = match cause {
        CheckCause::FirstVersion => ("first-version", ConversationPurpose::FirstVersion),
        CheckCause::Rollback => ("first-version", ConversationPurpose::Retest),
        CheckCause::Release | CheckCause::TestsEdited => ("release-check", ConversationPurpose::ReleaseCheck),
    };
    let known_failures = match next.state.release_check() {
        Some(check) if cause == CheckCause::Release => check.evidence.known_failures.clone(),
        Some(_) | None => None,
    };
    // Request all metrics, even if the first one has no result yet.
    let mut results = Vec::new();
    for (number, metric) in tests.metrics(cause).into_iter().enumerate() {
        let question = StableQuestion {
            metric,
            purpose,
            suspect: None,
            control_cases: None,
            known_failures: known_failures.clone(),
            name: format!("{name}-{number}"),
            attempt: format!("{}/{}/{}", record.inputs, record.at, record.attempts),
        };
        results.push(question.ask(agent, &mut next.measurements).map(|measurement| (metric, measurement)));
    }
    results.into_iter().collect()
}

/// The `record` after one more attempt.
fn with_attempt(cause: CheckCause, record: CheckRecord, attempt: AttemptResult) -> CheckRecord {
    let attempts = record.attempts.saturating_add(1);
    let stays_silent = attempt.error == Some(MeasurementError::NoAnswer) && attempts >= UNANSWERED_ATTEMPTS;
    let result = match attempt.result {
        CheckOutcome::NotRun(why) if cause == CheckCause::Release && stays_silent => CheckOutcome::Failed(why),
        // Only a pass ends a failure.
        CheckOutcome::NotRun(_) | CheckOutcome::Pending if record.has_failed() => {
            return CheckRecord { attempts, ..record };
        }
        // The tests can be written for a release that is not deployed yet.
        CheckOutcome::Failed(why) if cause == CheckCause::TestsEdited => CheckOutcome::Tolerated(why),
        result => result,
    };
    CheckRecord { attempts, result, error: attempt.error, ..record }
}

fn judge(cause: CheckCause, metric: &Metric, measurement: &Measurement, earlier_attempts: u32) -> CheckOutcome {
    match cause {
        CheckCause::FirstVersion => judge_first(metric, measurement, earlier_attempts),
        CheckCause::Release | CheckCause::Rollback | CheckCause::TestsEdited => judge_repeated(metric, measurement),
    }
}

/// Users already get this release, so a large change can only be told.
fn changes(metric: &Metric, measurement: &Measurement) -> CheckOutcome {
    let confirmation = measurement.details.cases.as_ref().and_then(|cases| cases.confirmation.as_ref());
    confirmation.and_then(|found| large_changes(&found.review)).map_or(CheckOutcome::Passed, |changes| {
        CheckOutcome::Changed(format!(
            "the responses differ much from those of the last good release ({}: {}); if that is a fault, revert its commit, and otherwise accept it with any edit of the tests",
            metric.name,
            inert(&changes)
        ))
    })
}

/// A first version has no earlier result, so the condition of its metric decides.
fn judge_first(metric: &Metric, measurement: &Measurement, earlier_attempts: u32) -> CheckOutcome {
    let shown = |text: &str| format!("{}: {text}", metric.name);
    let value = match &measurement.result {
        Ok(measured) => measured.value,
        Err(why) => return CheckOutcome::NotRun(shown(why)),
    };
    let details = &measurement.details;
    let failure = |cases: &TestedCases| {
        if let Some(confirmation) = details.cases.as_ref().and_then(|all| all.confirmation.as_ref()) {
            return CheckOutcome::Failed(shown(&confirmation.to_string()));
        }
        let first = cases.failed.first().map(|case| format!(", {case}")).unwrap_or_default();
        CheckOutcome::Failed(shown(&format!("{cases}{first}")))
    };
    if let Some(required) = details.required.as_ref().filter(|cases| cases.passed < cases.total) {
        return failure(required);
    }
    // One run of the cases is too few samples for a verdict, unless all of them fail.
    let is_met = metric.verdict.is_some() || metric.condition.is_met_by(value);
    match details.cases.as_ref().filter(|cases| !is_met || cases.passed == 0) {
        None => without_failure(metric, measurement),
        Some(_) if earlier_attempts < metric.failure_limit => CheckOutcome::Pending,
        Some(cases) => failure(cases),
    }
}

/// A rollout tolerates a few cases that fail on both versions, so these do not degrade the agent.
fn judge_repeated(metric: &Metric, measurement: &Measurement) -> CheckOutcome {
    if let Err(why) = &measurement.result {
        return CheckOutcome::NotRun(format!("{}: {why}", metric.name));
    }
    let Some(cases) = measurement.details.cases.as_ref().filter(|cases| cases.passed < cases.total) else {
        return without_failure(metric, measurement);
    };
    let Some(confirmation) = &cases.confirmation else { return CheckOutcome::Passed };
    let why = format!("{}: {}", metric.name, inert(&confirmation.to_string()));
    // Without stable, a case fails on both if the last good release has failed it too.
    let expected = cases.passed + confirmation.count(CaseFinding::FailingOnBoth);
    if measurement.details.has_unanswered_case || confirmation.fails() || 2 * expected < cases.total {
        CheckOutcome::Failed(why)
    } else if cases.passed == 0 {
        CheckOutcome::NotRun(why)
    } else {
        CheckOutcome::Tolerated(why)
    }
}

/// Users already get this version, so a test that saw nothing has no release to hold.
fn without_failure(metric: &Metric, measurement: &Measurement) -> CheckOutcome {
    let confirmation = measurement.details.cases.as_ref().and_then(|cases| cases.confirmation.as_ref());
    match confirmation.filter(|it| it.blind.is_some()).and_then(|it| it.hold()) {
        Some(why) => CheckOutcome::Tolerated(format!("{}: {}", metric.name, inert(&why))),
        None => CheckOutcome::Passed,
    }
}

#[cfg(test)]
mod tests {
    use CheckCause::{FirstVersion, Release, Rollback, TestsEdited};
    use CheckOutcome::{Failed, NotRun, Passed, Pending, Tolerated};
    use MeasurementError::NoAnswer;
    use jiff::Timestamp;

    use super::*;
    use serin_base::ids::Digest;

    #[test]
    fn only_a_pass_ends_a_failure_and_only_a_release_fails_for_missing_answers() {
        let why = String::new;
        for (cause, before, attempts, result, error, expected) in [
            (FirstVersion, Failed(why()), 1, NotRun(why()), None, Failed(why())),
            (Rollback, Failed(why()), 1, Passed, None, Passed),
            (Release, Pending, 1, NotRun(why()), Some(NoAnswer), NotRun(why())),
            (Release, NotRun(why()), 2, NotRun(why()), Some(NoAnswer), Failed(why())),
            (
                Release,
                NotRun(why()),
                9,
                NotRun("the app gives no answer".into()),
                None,
                NotRun("the app gives no answer".into()),
            ),
            (TestsEdited, NotRun(why()), 9, NotRun(why()), Some(NoAnswer), NotRun(why())),
            (TestsEdited, Pending, 0, Failed(why()), None, Tolerated(why())),
        ] {
            let record =
                CheckRecord { attempts, result: before, ..CheckRecord::new(&Digest::new("1"), Timestamp::MIN) };
            let after = with_attempt(cause, record.clone(), AttemptResult { result, error });
            assert_eq!((after.result, after.attempts), (expected, attempts + 1), "{cause:?} {record:?}");
        }
    }
}

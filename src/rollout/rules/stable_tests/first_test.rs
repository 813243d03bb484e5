//! Runs the test conversations of the steps with stable: a first version, which no rollout has
//! tested, or the version that a rollback has returned to.
//!
//! The result changes only the status, because no other version could serve.

use serde_json::json;

use crate::api::analysis::Metric;
use crate::api::{ConversationQuery, Step};
use crate::decision::RollbackReason;
use crate::object::short_hash;
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::measurement::{ConversationPurpose, Measurement};
use crate::rollout::rules::conversations::{StableQuestion, is_test};
use crate::rollout::rules::isolation::has_conversations;
use crate::rollout::rules::measuring::{FoundTemplate, find_template};
use crate::rollout::rules::outcome::Transition;
use crate::rollout::state::cases::TestedCases;
use crate::rollout::state::first_test::{FirstTest, FirstTestResult};
use crate::rollout::state::recorded::RolloutState;
use crate::text::inert;
use crate::workload::AgentSide;

/// The record of a version that has just become stable without a rollout.
pub(in crate::rollout::rules) fn untested(agent: &AgentContext<'_>) -> FirstTest {
    FirstTest {
        version: agent.stable.digest.clone(),
        inputs: String::new(),
        attempts: 0,
        at: agent.now,
        result: FirstTestResult::Pending,
    }
}

/// Plans the test after a rollback, because the rest of that release is still in place.
pub(super) fn update_retest(agent: &AgentContext<'_>, state: &mut RolloutState) {
    let record = &mut state.pods.running;
    record.retest.take_if(|test| state.active.is_some() || test.version != agent.stable.digest);
    let has_ended = agent.state.active.is_some() && state.active.is_none();
    let reason = state.last_result.as_ref().and_then(|result| result.rolled_back);
    if !has_ended || reason.is_none_or(RollbackReason::is_replacement) {
        return;
    }
    let has_own_test = record.first_test.as_ref().is_some_and(|test| !test.result.is_final());
    let has_tests = templates(agent).is_ok_and(|templates| !TestCause::Rollback.metrics(&templates).is_empty());
    if has_tests && !has_own_test {
        record.retest = Some(Box::new(untested(agent)));
    }
}

/// Why stable is tested.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::rollout::rules) enum TestCause {
    FirstVersion,
    Rollback,
}

impl TestCause {
    pub(super) fn record(self, state: &mut RolloutState) -> &mut Option<Box<FirstTest>> {
        match self {
            Self::FirstVersion => &mut state.pods.running.first_test,
            Self::Rollback => &mut state.pods.running.retest,
        }
    }

    /// The current value of [`FirstTest::inputs`]. `None`: a template cannot be read.
    pub(in crate::rollout::rules) fn current_inputs(self, agent: &AgentContext<'_>) -> Option<String> {
        Some(self.hash_inputs(agent, &templates(agent).ok()?))
    }

    /// Requests the conversations, or records their result.
    pub(super) fn run(self, agent: &AgentContext<'_>, test: &mut FirstTest, next: &mut Transition) {
        match templates(agent) {
            Ok(templates) => attempt(self, agent, &templates, test, next),
            Err(_) if agent.world.analysis.awaits_source || matches!(test.result, FirstTestResult::Failed(_)) => {}
            Err(why) => test.result = FirstTestResult::NotRun(why),
        }
    }

    fn hash_inputs(self, agent: &AgentContext<'_>, templates: &[FoundTemplate<'_>]) -> String {
        let versions = Vec::from_iter(templates.iter().map(|template| &template.version));
        let inputs = json!([versions, agent.last_restart(AgentSide::Stable)]);
        // The deployed revert may repair stable.
        let inputs = if self == Self::Rollback { json!([inputs, agent.candidate.is_some()]) } else { inputs };
        short_hash(inputs.to_string().as_bytes())
    }

    /// Only `confirm` allows an additional run.
    pub(in crate::rollout::rules) fn metrics<'a>(self, templates: &'a [FoundTemplate<'_>]) -> Vec<&'a Metric> {
        let confirms = |metric: &Metric| metric.query.conversation().is_some_and(ConversationQuery::confirms);
        let all = templates.iter().flat_map(|template| &template.metrics);
        all.filter(|metric| is_test(metric) && (self == Self::FirstVersion || confirms(metric))).collect()
    }
}

pub(in crate::rollout::rules) fn templates<'a>(agent: &'a AgentContext<'_>) -> Result<Vec<FoundTemplate<'a>>, String> {
    let mut found = Vec::new();
    for step in agent.steps().iter().filter(|step| has_conversations(agent, step) != Some(false)) {
        if let Step::Analysis(analysis) = step {
            found.push(find_template(agent, analysis)?);
        }
    }
    found.dedup_by(|one, other| one.metrics == other.metrics);
    Ok(found)
}

fn attempt(
    cause: TestCause,
    agent: &AgentContext<'_>,
    templates: &[FoundTemplate<'_>],
    test: &mut FirstTest,
    next: &mut Transition,
) {
    let inputs = cause.hash_inputs(agent, templates);
    if test.inputs != inputs {
        test.inputs = inputs;
        test.attempts = 0;
    }
    let purpose = match cause {
        TestCause::FirstVersion => ConversationPurpose::FirstVersion,
        TestCause::Rollback => ConversationPurpose::Retest,
    };
    let mut results = Vec::new();
    for (number, metric) in cause.metrics(templates).into_iter().enumerate() {
        let name = format!("first-version-{number}");
        let attempt = format!("{}/{}", test.inputs, test.at);
        let question = StableQuestion { metric, purpose, suspect: None, known_failures: None, name, attempt };
        results.push(question.ask(agent, &mut next.measurements).map(|measurement| match cause {
            TestCause::FirstVersion => judge(metric, measurement, test.attempts),
            TestCause::Rollback => judge_retest(metric, measurement),
        }));
    }
    let Some(results) = results.into_iter().collect::<Option<Vec<_>>>() else { return };
    match results.into_iter().max().unwrap_or(FirstTestResult::Passed) {
        // Only a pass ends a failure.
        FirstTestResult::NotRun(_) | FirstTestResult::Pending if matches!(test.result, FirstTestResult::Failed(_)) => {}
        result => test.result = result,
    }
    test.attempts = test.attempts.saturating_add(1);
    test.at = agent.now;
    next.wake_by(agent.now);
}

fn judge(metric: &Metric, measurement: &Measurement, earlier_attempts: u32) -> FirstTestResult {
    let shown = |text: &str| format!("{}: {text}", metric.name);
    let value = match &measurement.result {
        Ok(measured) => measured.value,
        Err(why) => return FirstTestResult::NotRun(shown(why)),
    };
    let details = &measurement.details;
    let failure = |cases: &TestedCases| {
        if let Some(confirmation) = details.cases.as_ref().and_then(|all| all.confirmation.as_ref()) {
            return FirstTestResult::Failed(shown(&confirmation.to_string()));
        }
        let first = cases.failed.first().map(|case| format!(", {case}")).unwrap_or_default();
        FirstTestResult::Failed(shown(&format!("{cases}{first}")))
    };
    if let Some(required) = details.required.as_ref().filter(|cases| cases.passed < cases.total) {
        return failure(required);
    }
    // One run of the cases is too few samples for a verdict, unless all of them fail.
    let is_met = metric.verdict.is_some() || metric.condition.is_met_by(value);
    match details.cases.as_ref().filter(|cases| !is_met || cases.passed == 0) {
        None => FirstTestResult::Passed,
        Some(_) if earlier_attempts < metric.failure_limit => FirstTestResult::Pending,
        Some(cases) => failure(cases),
    }
}

/// A rollout tolerates a few cases that fail on both versions, so these do not degrade the agent.
pub(in crate::rollout::rules) fn judge_retest(metric: &Metric, measurement: &Measurement) -> FirstTestResult {
    if let Err(why) = &measurement.result {
        return FirstTestResult::NotRun(format!("{}: {why}", metric.name));
    }
    let Some(cases) = measurement.details.cases.as_ref().filter(|cases| cases.passed < cases.total) else {
        return FirstTestResult::Passed;
    };
    let Some(confirmation) = &cases.confirmation else { return FirstTestResult::Passed };
    let why = format!("{}: {}", metric.name, inert(&confirmation.to_string()));
    if measurement.details.has_unanswered_case || confirmation.fails() || 2 * cases.passed < cases.total {
        FirstTestResult::Failed(why)
    } else {
        FirstTestResult::Tolerated(why)
    }
}

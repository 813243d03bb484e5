//! Runs the test conversations of the steps with a first version, which no rollout has tested.
//!
//! The result changes only the status, because no other version could serve.

use crate::api::Step;
use crate::api::analysis::Metric;
use crate::object::short_hash;
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::measurement::{ConversationPurpose, Measurement};
use crate::rollout::rules::conversations::{StableQuestion, is_test};
use crate::rollout::rules::isolation::has_conversations;
use crate::rollout::rules::measuring::{FoundTemplate, find_template};
use crate::rollout::rules::transition::Transition;
use crate::rollout::state::cases::TestedCases;
use crate::rollout::state::first_test::{FirstTest, FirstTestResult};
use crate::workload::AgentSide;

/// The record of a version that has just become stable without a rollout.
pub(super) fn untested(agent: &AgentContext<'_>) -> FirstTest {
    FirstTest {
        version: agent.stable.digest.clone(),
        inputs: String::new(),
        attempts: 0,
        at: agent.now,
        result: FirstTestResult::Pending,
    }
}

/// The current value of [`FirstTest::inputs`]. `None`: a template cannot be read.
pub(super) fn current_inputs(agent: &AgentContext<'_>) -> Option<String> {
    Some(hash_inputs(agent, &templates(agent).ok()?))
}

/// Requests the conversations, or records their result.
pub(super) fn run(agent: &AgentContext<'_>, next: &mut Transition) {
    let Some(mut test) = next.state.pods.running.first_test.take() else { return };
    match templates(agent) {
        Ok(templates) => attempt(agent, &templates, &mut test, next),
        Err(_) if agent.world.analysis.awaits_source || matches!(test.result, FirstTestResult::Failed(_)) => {}
        Err(why) => test.result = FirstTestResult::NotRun(why),
    }
    next.state.pods.running.first_test = Some(test);
}

fn hash_inputs(agent: &AgentContext<'_>, templates: &[FoundTemplate<'_>]) -> String {
    let versions = Vec::from_iter(templates.iter().map(|template| &template.version));
    short_hash(serde_json::json!([versions, agent.last_restart(AgentSide::Stable)]).to_string().as_bytes())
}

fn templates<'a>(agent: &'a AgentContext<'_>) -> Result<Vec<FoundTemplate<'a>>, String> {
    let mut found = Vec::new();
    for step in agent.steps().iter().filter(|step| has_conversations(agent, step) != Some(false)) {
        if let Step::Analysis(analysis) = step {
            found.push(find_template(agent, analysis)?);
        }
    }
    found.dedup_by(|one, other| one.metrics == other.metrics);
    Ok(found)
}

fn attempt(agent: &AgentContext<'_>, templates: &[FoundTemplate<'_>], test: &mut FirstTest, next: &mut Transition) {
    let inputs = hash_inputs(agent, templates);
    if test.inputs != inputs {
        test.inputs = inputs;
        test.attempts = 0;
    }
    let mut results = Vec::new();
    for (number, metric) in
        templates.iter().flat_map(|template| &template.metrics).filter(|metric| is_test(metric)).enumerate()
    {
        let name = format!("first-version-{number}");
        let attempt = format!("{}/{}", test.inputs, test.at);
        let question = StableQuestion { metric, purpose: ConversationPurpose::FirstVersion, name, attempt };
        let measurement = question.ask(agent, &mut next.measurements);
        results.push(measurement.map(|measurement| judge(metric, measurement, test.attempts)));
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

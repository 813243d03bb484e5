//! Runs the test conversations of the steps with a first version, which no rollout has tested.
//!
//! The result changes only the status, because no other version could serve. In a rebuilt
//! namespace, a backend may start later than the app. So the test is repeated until it passes, ever
//! more rarely.

use jiff::SignedDuration;

use crate::api::Step;
use crate::api::analysis::Metric;
use crate::api::duration::after;
use crate::object::short_hash;
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::measurement::{ConversationPurpose, Measurement};
use crate::rollout::rules::conversations::{StableQuestion, is_test};
use crate::rollout::rules::isolation::has_conversations;
use crate::rollout::rules::measuring::{FoundTemplate, RETRY, find_template};
use crate::rollout::rules::transition::Transition;
use crate::rollout::state::cases::TestedCases;
use crate::rollout::state::first_test::{FirstTest, FirstTestResult};
use crate::workload::AgentSide;

/// The wait doubles up to this, because each attempt costs money.
const LONGEST_WAIT: SignedDuration = SignedDuration::from_hours(24);

/// Requests the conversations that are due, or records their result.
pub(super) fn update(agent: &AgentContext<'_>, next: &mut Transition) {
    let is_first = agent.state.stable.is_none() && next.state.stable.is_some();
    let test = if is_first {
        let version = agent.stable.digest.clone();
        Some(Box::new(FirstTest {
            version,
            inputs: String::new(),
            attempts: 0,
            at: agent.now,
            result: FirstTestResult::Pending,
        }))
    } else {
        agent.state.pods.running.first_test.clone()
    };
    let mut test = test.filter(|test| agent.safeguards.maintains_stable && test.version == agent.stable.digest);
    let can_run =
        agent.is_synced() && next.state.active.is_none() && agent.is_stable_complete() && agent.total_replicas() > 0;
    if let Some(test) = &mut test
        && test.result != FirstTestResult::Passed
        && can_run
    {
        match templates(agent) {
            Ok(templates) => run(agent, &templates, test, next),
            Err(_) if agent.world.analysis.awaits_source || matches!(test.result, FirstTestResult::Failed(_)) => {}
            Err(why) => test.result = FirstTestResult::NotRun(why),
        }
    }
    next.state.pods.running.first_test = test;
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

fn run(agent: &AgentContext<'_>, templates: &[FoundTemplate<'_>], test: &mut FirstTest, next: &mut Transition) {
    let versions = Vec::from_iter(templates.iter().map(|template| &template.version));
    let inputs =
        short_hash(serde_json::json!([versions, agent.last_restart(AgentSide::Stable)]).to_string().as_bytes());
    if test.inputs != inputs {
        test.inputs = inputs;
        test.attempts = 0;
    }
    if let Some(doublings) = test.attempts.checked_sub(1) {
        let due = after(test.at, RETRY.saturating_mul(2_i32.saturating_pow(doublings)).min(LONGEST_WAIT));
        if (test.at..due).contains(&agent.now) {
            return next.wake_by(due);
        }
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
    let failure = |cases: &TestedCases| {
        let first = cases.failed.first().map(|case| format!(", {case}")).unwrap_or_default();
        FirstTestResult::Failed(shown(&format!("{cases}{first}")))
    };
    let details = &measurement.details;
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

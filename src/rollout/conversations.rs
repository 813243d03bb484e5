//! What test conversations need besides their template, and what they find.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::api::conversation::ChatProtocol;
use crate::api::placeholders::BuiltInArguments;
use crate::api::{AgentRuntime, ConversationQuery, Evidence, Metric, Rollout, RolloutAnalysis};
use crate::ids::AgentKey;
use crate::object::{Object, ObjectKey};
use crate::rollout::context::AgentContext;
use crate::rollout::input::World;
use crate::rollout::measuring::built_in_arguments;
use crate::rollout::version::{AgentVersion, read_versions};
use crate::text::counted;

/// How many cases one measurement of a metric with a `verdict` draws. More would go on long after
/// the verdict is clear, and fewer would need many intervals.
const DRAWS: u32 = 20;

/// How many failed cases a message names.
const MAX_NAMED: usize = 3;

/// The conversations of one measurement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConversationRequest {
    pub(crate) agent: AgentKey,
    pub(crate) query: ConversationQuery,
    pub(crate) protocol: ChatProtocol,
    /// The ConfigMap with the tests.
    pub(crate) config_map: Option<Arc<Object>>,
    /// The Provider of the judge.
    pub(crate) judge: Option<Arc<Object>>,
    /// How many cases to draw at random. `None`: each case runs once.
    pub(crate) draws: Option<u32>,
}

/// The results of the conversations of one measurement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestedCases {
    /// How many were held.
    pub total: u32,
    /// How many have passed.
    pub passed: u32,
    /// Some of the others. Those that stable passes come first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<FailedCase>,
}

/// A case that the candidate has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCase {
    /// The name of the case.
    pub case: String,
    /// The assertion that has failed, or why there was no answer.
    pub assertion: String,
    /// What stable did with the same case.
    pub stable: StableResult,
    /// Only the history has them, unless a setting turns that off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answers: Option<QuotedAnswers>,
}

/// What stable did with a case that the candidate has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum StableResult {
    /// The candidate is worse.
    Passed,
    /// Stable or the judge did not answer.
    Unknown,
    /// The case may be wrong.
    Failed,
}

/// The turn that has failed, shortened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotedAnswers {
    /// The message of the test.
    pub message: String,
    /// The answer of the candidate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub candidate: Option<String>,
    /// The answer of stable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stable: Option<String>,
    /// What the judge says about the answer of the candidate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub judge: Option<String>,
}

impl ConversationRequest {
    /// The next conversations of `metric`. `before` is what its samples have shown so far.
    ///
    /// # Errors
    /// What is missing, for people.
    pub(super) fn new(
        agent: &AgentContext<'_>,
        metric: &Metric,
        query: &ConversationQuery,
        before: Option<Evidence>,
    ) -> Result<Self, String> {
        let find = |key: ObjectKey| {
            let missing = || Err(format!("{} {:?} not found", key.kind.kind, key.name));
            agent.world.test_inputs.get(&key).cloned().unwrap_or_else(missing)
        };
        let judge = query.judge_provider(&agent.key.namespace);
        let is_used_by = |version: &AgentVersion| {
            let mut providers = version.providers.iter().flatten().filter_map(|(_, provider)| provider.as_ref());
            providers.any(|provider| judge.as_ref().is_some_and(|judge| provider.is_named_by(judge)))
        };
        if agent.candidate.as_ref().is_some_and(is_used_by) && !is_used_by(&agent.stable) {
            return Err("the judge is the Provider that this rollout tries; name another one".to_owned());
        }
        let drawn = before.map_or(0, |evidence| u32::try_from(evidence.samples).unwrap_or(u32::MAX));
        Ok(Self {
            agent: agent.key.clone(),
            query: query.clone(),
            protocol: query.protocol_of(&agent.world.agent)?,
            config_map: query.config_map(&agent.key.namespace).map(find).transpose()?,
            judge: judge.map(find).transpose()?,
            draws: metric.verdict.as_ref().map(|rule| rule.max_samples.saturating_sub(drawn).min(DRAWS)),
        })
    }
}

/// The ConfigMaps and Providers that the conversations of a candidate need. None at rest.
pub(crate) fn needed_inputs(world: &World) -> BTreeSet<ObjectKey> {
    let template = |name: &str| world.analyses.as_ref()?.get(name)?.clone().ok();
    let mut templates = world.analyses.iter().flat_map(|all| all.values()).flatten();
    if !templates.any(|template| ConversationQuery::is_in(template)) {
        return BTreeSet::new();
    }
    let (key, (stable, candidate)) = (world.agent.agent_key(), read_versions(world));
    let inputs = |candidate| inputs_of(&world.agent, template, built_in_arguments(&key, &stable, Some(candidate)));
    candidate.as_ref().map(inputs).unwrap_or_default()
}

/// The ConfigMaps and Providers that the conversations of `agent` name. `template` finds a
/// RolloutAnalysis.
pub(crate) fn inputs_of(
    agent: &Object,
    template: impl Fn(&str) -> Option<Arc<Object>>,
    built_in: BuiltInArguments<'_>,
) -> BTreeSet<ObjectKey> {
    let queries = queries_of(agent, template, built_in);
    queries.iter().flat_map(|query| query.references(agent.namespace())).collect()
}

/// The conversations in the analyses of `agent`, with their arguments.
pub(crate) fn queries_of(
    agent: &Object,
    template: impl Fn(&str) -> Option<Arc<Object>>,
    built_in: BuiltInArguments<'_>,
) -> Vec<ConversationQuery> {
    let rollout = AgentRuntime::read(agent).ok().and_then(|agent| agent.rollout);
    let metrics = rollout.iter().flat_map(Rollout::analyses).filter_map(|(_, step)| {
        let template = template(&step.template).filter(|template| ConversationQuery::is_in(template))?;
        RolloutAnalysis::read(&template).ok()?.resolve_with(&step.arguments, built_in).ok()
    });
    metrics.flatten().filter_map(|metric| metric.query.conversation().cloned()).collect()
}

impl TestedCases {
    /// The same without what the agents have said. More people can read the cluster than git.
    pub(super) fn without_answers(mut self) -> Self {
        self.failed.iter_mut().for_each(|case| case.answers = None);
        self
    }
}

impl fmt::Display for TestedCases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} passed", self.passed, counted(self.total, "case"))
    }
}

impl fmt::Display for FailedCase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stable = match self.stable {
            StableResult::Passed => " (stable passes)",
            StableResult::Failed => " (stable fails too)",
            StableResult::Unknown => "",
        };
        write!(f, "case \"{}\" failed: {}{stable}", self.case, self.assertion)
    }
}

/// Names the first few cases.
pub(super) fn name_cases<'a>(cases: impl Iterator<Item = &'a FailedCase>) -> impl Iterator<Item = String> {
    let mut cases: Vec<&FailedCase> = cases.collect();
    cases.sort_by_key(|case| case.stable);
    cases.into_iter().take(MAX_NAMED).map(ToString::to_string)
}

//! What test conversations need besides their template.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::review;
use crate::input::context::AgentContext;
use crate::input::version::{AgentVersion, read_versions};
use crate::input::world::World;
use crate::rules::measuring::built_in_arguments;
use crate::rules::step_selection::StepSelection;
use jiff::Timestamp;
use serin_api::analysis::conversation::Pricing;
use serin_api::analysis::placeholders::BuiltInArguments;
use serin_api::analysis::verdict::DRAWS;
use serin_api::analysis::{Metric, RolloutAnalysis};
use serin_api::prompt_pack::PromptPack;
use serin_api::version::content::ContentItem;
use serin_api::version::maintains_stable;
use serin_api::waiver::WaivedTests;
use serin_api::workload::{service_hosts, stable_name, tested_workload};
use serin_api::{AgentRuntime, ConversationQuery, Evidence, Rollout};
use serin_base::ids::{RolloutId, Weight};
use serin_base::object::{Kind, Object, ObjectKey, short_hash};
use serin_manifest::workload::prompt::{config_maps_of, prompts_with_pack};
use serin_measurement::cases::SuspectCase;
use serin_measurement::request::ControlCases;
use serin_measurement::request::{
    ConversationPurpose, ConversationRequest, MeasuredQuantity, Measurement, MeasurementRequest, MeasurementTarget,
};

/// The next conversations of `metric`. `before` is what its samples have shown so far.
///
/// # Errors
/// What is missing, for people.
pub(super) fn conversation_request(
    agent: &AgentContext<'_>,
    metric: &Metric,
    query: &ConversationQuery,
    before: Option<Evidence>,
) -> Result<ConversationRequest, String> {
    let find = |key: ObjectKey| {
        let missing = || Err(format!("{} {:?} not found", key.kind.kind, key.name));
        agent.world.analysis.test_inputs.get(&key).cloned().unwrap_or_else(missing)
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
    let evidence = agent.state.release_check().map(|check| &check.evidence);
    let request = ConversationRequest {
        agent: agent.key.clone(),
        purpose: ConversationPurpose::Candidate,
        suspect: None,
        control_cases: None,
        service_hosts: service_hosts(&agent.world.agent),
        tested_workload: tested_workload(&agent.world.agent),
        query: query.clone(),
        protocol: query.protocol_of(&agent.world.agent)?,
        config_map: query.config_map(&agent.key.namespace).map(find).transpose()?,
        judge: judge.map(find).transpose()?,
        stable_prompt: if query.includes_prompt() { stable_prompt(agent) } else { None },
        known_failures: evidence.and_then(|evidence| evidence.known_failures.clone()),
        known_cases: agent.safeguards.reviews_new_cases.then(|| agent.state.released_cases()),
        waived: WaivedTests::default(),
        kept_parts: agent.state.parts_before_revert(),
        logs: None,
        remembered: evidence.map(|evidence| evidence.responses.clone()),
        draws: metric.verdict.as_ref().map(|rule| rule.max_samples.saturating_sub(drawn).min(DRAWS)),
        verdict: metric.verdict.clone(),
        overdue_before: None,
        is_paired: metric.comparison().is_some(),
        is_stable_optional: StepSelection::of_recorded(agent).is_urgent(),
        has_users: agent.state.active.as_ref().is_none_or(|rollout| agent.delivered_weight(rollout) != Weight::ZERO),
        prices: [agent.candidate.as_ref().unwrap_or(&agent.stable), &agent.stable].map(pricing),
    };
    if agent.mode.runs_pods() {
        return Ok(request);
    }
    Ok(ConversationRequest {
        purpose: ConversationPurpose::InPlace,
        known_failures: Some(request.known_failures.unwrap_or_default()),
        remembered: Some(request.remembered.unwrap_or_default()),
        ..request
    })
}

/// Conversations with stable, which belong to no step.
#[derive(Clone)]
pub(super) struct StableQuestion<'a> {
    pub(super) metric: &'a Metric,
    pub(super) purpose: ConversationPurpose,
    pub(super) suspect: Option<SuspectCase>,
    pub(super) known_failures: Option<BTreeSet<String>>,
    pub(super) control_cases: Option<ControlCases>,
    /// The name of the measurement.
    pub(super) name: String,
    /// Differs for each attempt, so that no session and no result is used twice.
    pub(super) attempt: String,
}

impl StableQuestion<'_> {
    /// The result, if there is one. Otherwise adds the request to `requests`.
    pub(super) fn ask<'a>(
        self,
        agent: &AgentContext<'a>,
        requests: &mut Vec<MeasurementRequest>,
    ) -> Option<&'a Measurement> {
        let id = short_hash(format!("{}/{}/{}", agent.uid, agent.stable.digest, self.attempt).as_bytes());
        let target =
            MeasurementTarget { rollout: RolloutId::new(format!("stable-{id}")), metric: self.name.clone(), run: None };
        if let Some(result) = agent.world.analysis.measurements.iter().find(|result| result.target == target) {
            return Some(result);
        }
        requests.extend(self.request(agent, target, None));
        None
    }

    /// Requests the conversations that a `result` without a value has not finished.
    pub(super) fn ask_again(
        self,
        agent: &AgentContext<'_>,
        result: &Measurement,
        requests: &mut Vec<MeasurementRequest>,
    ) {
        requests.extend(self.request(agent, result.target.clone(), Some(result.at)));
    }

    fn request(
        self,
        agent: &AgentContext<'_>,
        target: MeasurementTarget,
        repeats: Option<Timestamp>,
    ) -> Option<MeasurementRequest> {
        let mut of_candidate =
            conversation_request(agent, self.metric, self.metric.query.conversation()?, None).ok()?;
        if self.control_cases.is_some() {
            // Both sides run stable, so no judge has to compare them.
            of_candidate.query.pairwise = None;
            of_candidate.prices[0] = of_candidate.prices[1].clone();
        }
        let request = ConversationRequest {
            purpose: self.purpose,
            suspect: self.suspect,
            control_cases: self.control_cases,
            known_failures: self.known_failures,
            draws: None,
            verdict: None,
            is_paired: false,
            is_stable_optional: true,
            ..of_candidate
        };
        Some(MeasurementRequest { target, repeats, quantity: MeasuredQuantity::Conversations(Box::new(request)) })
    }
}

/// The Secrets with which the tests of an agent authenticate.
pub(crate) fn test_secrets(agent: &AgentContext<'_>) -> BTreeSet<String> {
    let template = |name: &str| agent.world.analysis.templates.as_ref()?.get(name)?.clone().ok();
    let built_in = built_in_arguments(&agent.key, &agent.stable, agent.candidate.as_ref());
    queries_of(&agent.world.agent, template, built_in).into_iter().filter_map(|query| query.secret).collect()
}

/// Whether a metric consists of conversations, and can fail a version.
pub(super) fn is_test(metric: &Metric) -> bool {
    metric.query.conversation().is_some() && !metric.is_dry_run
}

fn pricing(version: &AgentVersion) -> Result<Pricing, String> {
    let provider = Pricing::provider_among(version.providers.iter().flatten().cloned())?;
    Pricing::read(&*provider.ok_or("`cost` needs the CRD of Providers")?)
}

/// The ConfigMaps and Providers that the tests and the review need.
pub fn needed_inputs(world: &World) -> BTreeSet<ObjectKey> {
    &inputs_of_conversations(world) | &review::texts::needed_config_maps(world)
}

/// At rest, only the conversations with stable need any.
fn inputs_of_conversations(world: &World) -> BTreeSet<ObjectKey> {
    let template = |name: &str| world.analysis.templates.as_ref()?.get(name)?.clone().ok();
    let mut templates = world.analysis.templates.iter().flat_map(|all| all.values()).flatten();
    if !templates.any(|template| ConversationQuery::is_in(template)) {
        return BTreeSet::new();
    }
    let (key, (stable, candidate)) = (world.agent.agent_key(), read_versions(world));
    if candidate.is_none() && !maintains_stable(&world.agent) && world.state.pods.running.unguarded.is_none() {
        return BTreeSet::new();
    }
    let queries = queries_of(&world.agent, template, built_in_arguments(&key, &stable, candidate.as_ref()));
    let mut inputs = BTreeSet::from_iter(queries.iter().flat_map(|query| query.references(&key.namespace)));
    if candidate.is_some() && queries.iter().any(ConversationQuery::includes_prompt) {
        let used = stable_deployment(world).into_iter().flat_map(config_maps_of);
        inputs.extend(used.chain(pack_content(&stable)));
    }
    inputs
}

/// Its pods read copies of the ConfigMaps, whereas the originals can have the candidate's prompt.
fn stable_deployment(world: &World) -> Option<&Object> {
    Some(world.live(&Kind::DEPLOYMENT, &stable_name(&world.agent))?)
}

fn pack_content(version: &AgentVersion) -> Option<ObjectKey> {
    let copy = version.written.pack_content().map(ContentItem::copy_key);
    copy.or_else(|| PromptPack::content_of(version.pack.as_ref().ok()?.as_ref()?))
}

fn stable_prompt(agent: &AgentContext<'_>) -> Option<String> {
    let inputs = Vec::from_iter(agent.world.analysis.test_inputs.values().flatten().cloned());
    let prompts = prompts_with_pack(stable_deployment(agent.world)?, pack_content(&agent.stable).as_ref(), &inputs);
    prompts.texts.into_iter().map(|(_, text)| text).reduce(|all, text| all + "\n\n" + &text)
}

/// The ConfigMaps and Providers that the conversations of `agent` name. `template` finds a
/// RolloutAnalysis.
pub fn inputs_of(
    agent: &Object,
    template: impl Fn(&str) -> Option<Arc<Object>>,
    built_in: BuiltInArguments<'_>,
) -> BTreeSet<ObjectKey> {
    let queries = queries_of(agent, template, built_in);
    queries.iter().flat_map(|query| query.references(agent.namespace())).collect()
}

/// The conversations in the analyses of `agent`, with their arguments.
pub fn queries_of(
    agent: &Object,
    template: impl Fn(&str) -> Option<Arc<Object>>,
    built_in: BuiltInArguments<'_>,
) -> Vec<ConversationQuery> {
    let rollout = AgentRuntime::read(agent).ok().and_then(|agent| agent.rollout);
    let metrics = rollout.iter().flat_map(Rollout::analyses).filter_map(|(_, step)| {
        let template = template(&step.template).filter(|template| ConversationQuery::is_in(template))?;
        RolloutAnalysis::read(&template).ok()?.resolved_metrics(&step.arguments, built_in).ok()
    });
    metrics.flatten().filter_map(|metric| metric.query.conversation().cloned()).collect()
}

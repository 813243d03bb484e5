//! Advice on manifests that work. Unlike a warning, a note never changes an exit code.

use super::conversation_cases::test_file_notes;
use super::references::of_kind;
use crate::assemble::Desired;
use serin_api::analysis::{Metric, RolloutAnalysis};
use serin_api::duration::render_duration;
use serin_api::names::PROGRESS_DEADLINE_ANNOTATION;
use serin_api::preset::Preset;
use serin_api::version::OnEdit;
use serin_api::workload::{Isolation, progress_deadline};
use serin_api::{AgentRuntime, ConversationQuery, Rollout, Step};
use serin_base::ids::Weight;
use serin_base::object::{Kind, Object, ObjectKey};

pub fn manifest_notes(desired: &Desired) -> Vec<String> {
    let mut notes = Vec::new();
    for (key, manifest) in of_kind(desired, &Kind::AGENT_RUNTIME) {
        let agent = manifest.object();
        let found = [no_analysis(&agent), unguarded_content(&agent), blocked_drain(&agent)];
        let found = found.into_iter().flatten().chain(of_headers(desired, &agent));
        notes.extend(found.map(str::to_owned).chain(short_deadline(desired, &agent)).map(|it| format!("{key}: {it}")));
    }
    for (key, manifest) in of_kind(desired, &Kind::ROLLOUT_ANALYSIS) {
        let metrics = RolloutAnalysis::read(&manifest.object()).map(|it| it.metrics).unwrap_or_default();
        notes.extend(metrics.iter().filter_map(no_time_range).map(|note| format!("{key}: {note}")));
        notes.extend(test_file_notes(desired, key, &manifest.object()));
    }
    notes
}

fn no_time_range(Metric { name, query, .. }: &Metric) -> Option<String> {
    if !query.reads_scores() || query.fields_without(&["since", "sinceMs"]).is_empty() {
        return None;
    }
    Some(format!(
        "metric {name:?} may count the scores of earlier candidates and of test conversations; \
         start its time range at `{{{{args.since}}}}` or `{{{{args.sinceMs}}}}`"
    ))
}

/// The preset withdraws the traffic of a candidate that has no scores within the progress deadline.
fn short_deadline(desired: &Desired, agent: &Object) -> Option<String> {
    if !Preset::of(agent).safeguards().withholds_traffic {
        return None;
    }
    let metrics_of = |name: &str| {
        let template = desired.objects.get(&ObjectKey::new(Kind::ROLLOUT_ANALYSIS, agent.namespace(), name))?;
        Some(RolloutAnalysis::read(&template.object()).ok()?.metrics)
    };
    let rollout = AgentRuntime::read(agent).ok()?.rollout?;
    let metrics = rollout.analyses().filter_map(|(_, step)| metrics_of(&step.template)).flatten();
    let deciding = metrics.filter(|metric| metric.query.reads_scores() && !metric.is_dry_run);
    let Metric { name, interval, .. } = deciding.max_by_key(|metric| metric.interval)?;
    let needed = interval.saturating_mul(2);
    (progress_deadline(agent) < needed).then(|| {
        format!(
            "the progress deadline is below two intervals of metric {name:?}, so late scores withdraw the \
             candidate's traffic; set the annotation `{PROGRESS_DEADLINE_ANNOTATION}` to {} or more",
            render_duration(needed)
        )
    })
}

fn no_analysis(agent: &Object) -> Option<&'static str> {
    agent.at("/spec/workloadRef")?;
    let rollout = AgentRuntime::read(agent).ok()?.rollout;
    rollout.is_none_or(|rollout| rollout.analyses().next().is_none()).then_some(
        "it has no analysis, so it is not guarded against a release that answers badly; `serin init --agent` adds one",
    )
}

fn unguarded_content(agent: &Object) -> Option<&'static str> {
    (Preset::of(agent).safeguards().includes_content && OnEdit::of(agent) == OnEdit::Rollout).then_some(
        "the annotation `serin.dev/on-edit: rollout` overrides `preset: safe`, so edits of images, Providers, \
         ToolRegistries and ConfigMaps are not rolled out; remove the annotation",
    )
}

fn blocked_drain(agent: &Object) -> Option<&'static str> {
    let (kept, spec) = (agent.integer("/spec/runtime/minAvailable")?, AgentRuntime::read(agent).ok()?);
    // An agent with one pod has no budget.
    let pods = spec.autoscaling.map_or(spec.total_replicas(), |it| it.first_replicas(2));
    (pods > 1 && kept >= pods.into())
        .then_some("`runtime.minAvailable` is not below the replica count, so it blocks node drains")
}

fn of_headers(desired: &Desired, agent: &Object) -> Vec<&'static str> {
    let mut notes = Vec::new();
    let fields = ["/spec/rollout/stickySession", "/spec/rollout/trafficRouting/previewHeader"];
    if fields.iter().all(|field| agent.at(field).is_none()) {
        return notes;
    }
    let Ok(AgentRuntime { rollout: Some(rollout), .. }) = AgentRuntime::read(agent) else { return notes };
    // The other modes have a warning for this.
    if rollout.external_routing().is_some() {
        notes.extend(rollout.why_not_sticky());
    }
    if rollout.headers.preview.is_some() && pauses_in_isolation(desired, agent, &rollout) {
        notes.push(
            "`previewHeader` cannot show the candidate in the pause at weight 0, because no Service routes to it; \
             pause after `setWeight: 1` instead",
        );
    }
    notes
}

/// Whether a rollout has a pause in which its candidate is isolated.
fn pauses_in_isolation(desired: &Desired, agent: &Object, rollout: &Rollout) -> bool {
    let has_conversations = |step: &Step| {
        let Step::Analysis(analysis) = step else { return false };
        let key = ObjectKey::new(Kind::ROLLOUT_ANALYSIS, agent.namespace(), &analysis.template);
        desired.objects.get(&key).is_some_and(|template| ConversationQuery::is_in(&template.object()))
    };
    let has_gateway = rollout.traffic_routing.as_ref().is_some_and(|routing| routing.gateway.is_some());
    let is_isolated = |steps: &[Step]| {
        let weight = if let Step::SetWeight(weight) = steps[0] { Some(weight) } else { None };
        match Isolation::of(agent) {
            Isolation::ReadinessGate => weight.unwrap_or_default() == Weight::ZERO,
            Isolation::Selector => weight == Some(Weight::ZERO) && !has_gateway && steps.iter().any(has_conversations),
        }
    };
    let mut by_weight = rollout.steps.chunk_by(|_, next| !matches!(next, Step::SetWeight(_)));
    by_weight.any(|steps| steps.iter().any(|step| matches!(step, Step::Pause(_))) && is_isolated(steps))
}

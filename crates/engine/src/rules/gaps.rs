//! What a rollout has not checked before its promotion.

use crate::input::context::AgentContext;
use crate::input::serving::{Serving, StableDefect};
use crate::state::side_records::SideRecord;
use serin_api::analysis::coverage::not_checked;
use serin_api::analysis::{Metric, RolloutAnalysis};
use serin_base::text::some_of;

/// Also names the metrics that a person has skipped. `None` also if a template cannot be read.
pub(crate) fn of_rollout(agent: &AgentContext<'_>) -> Option<String> {
    let measured = agent.state.measurements_of(agent.state.active.as_ref().filter(|_| agent.safeguards.names_gaps)?);
    let mut metrics = Vec::new();
    for (_, step) in agent.rollout_spec()?.analyses() {
        let template = agent.world.analysis.templates.as_ref()?.get(&step.template)?.as_ref().ok()?;
        metrics.extend(RolloutAnalysis::read(template).ok()?.metrics);
    }
    let missing = |metric: &Metric| {
        let name =
            if metric.query.is_pairwise() { SideRecord::Pairwise.name(&metric.name) } else { metric.name.clone() };
        measured.iter().all(|it| it.name != name).then_some(name)
    };
    let skipped = Vec::from_iter(metrics.iter().filter(|it| !it.is_dry_run).filter_map(missing));
    let skipped = (!skipped.is_empty()).then(|| format!("not measured: {}", some_of(skipped)));
    let rollout = agent.state.active.as_ref()?;
    let fault = match agent.stable_defect(rollout) {
        _ if agent.serving(Some(rollout)) != Serving::AsPlanned => Some("could not serve"),
        Some(StableDefect::FailsCase) => Some("kept giving server errors in a case"),
        Some(StableDefect::CannotStartPods) => Some("could not start pods"),
        None => None,
    };
    let takeover = fault.map(|fault| format!("stable {fault}, so any remaining timed pauses were skipped"));
    takeover
        .into_iter()
        .chain(not_checked(&metrics))
        .chain(skipped)
        .reduce(|gaps, skipped| format!("{gaps}; {skipped}"))
}

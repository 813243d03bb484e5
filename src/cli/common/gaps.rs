//! What the analyses in the manifests of an agent do not check.

use serin_api::AgentRuntime;
use serin_api::analysis::RolloutAnalysis;
use serin_api::analysis::coverage::not_checked;
use serin_api::workload::RolloutMode;
use serin_base::object::{Kind, Object, ObjectKey};

/// `None` also if `find` lacks a template.
pub(crate) fn gaps_of(agent: &Object, find: impl Fn(&ObjectKey) -> Option<Object>) -> Option<String> {
    let mut metrics = Vec::new();
    for (_, step) in AgentRuntime::read(agent).ok()?.rollout?.analyses() {
        let template = find(&ObjectKey::new(Kind::ROLLOUT_ANALYSIS, agent.namespace(), &step.template))?;
        metrics.extend(RolloutAnalysis::read(&template).ok()?.metrics);
    }
    metrics.retain_mut(|metric| metric.adapt_to(RolloutMode::of(agent)).is_ok());
    not_checked(&metrics)
}

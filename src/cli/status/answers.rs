//! The commands that show the answers of a rejected version. The cluster stores none of them.

use serin_api::workload::{RolloutMode, followed_deployment, pod_source, service_name};
use serin_api::{AnalysisStep, Step};
use serin_base::object::Object;
use serin_base::text::shell_word;
use serin_engine::state::candidates::RejectedCandidate;
use serin_report::SourceStatus;
use serin_report::status::AgentStatus;

/// `source` is `None` if the user may not read Serin's state.
pub(super) fn commands(agent: &Object, status: &AgentStatus, source: Option<&SourceStatus>) -> Vec<String> {
    let has_cases = |rejected: &&RejectedCandidate| rejected.explanation.as_ref().is_some_and(|it| it.has_cases);
    let Some(rejected) = status.current_rejection().filter(has_cases) else { return Vec::new() };
    let from_git = format!("git fetch && serin status {} --from-git", status.agent);
    match source {
        Some(source) if source.status_branch.is_none() => retest(agent, status, rejected),
        Some(source) if source.problem.is_none() && source.push_rejection.is_none() => vec![from_git],
        Some(_) | None => {
            [vec![format!("if Serin writes a status branch: {from_git}")], retest(agent, status, rejected)].concat()
        }
    }
}

/// The commands that run the failed test again.
fn retest(agent: &Object, status: &AgentStatus, rejected: &RejectedCandidate) -> Vec<String> {
    let Some(step) = failed_step(agent, rejected) else { return Vec::new() };
    let namespace = agent.namespace();
    let argument = |(name, value)| format!(" --arg {}", shell_word(&format!("{name}={value}")));
    let eval =
        format!("serin eval {namespace}/{}{}", step.template, String::from_iter(step.arguments.iter().map(argument)));
    let is_deployed = status.deploy_record().is_some_and(|record| record.digest() == Some(&rejected.candidate.digest));
    let Some(workload) = followed_deployment(agent).filter(|_| is_deployed) else {
        return vec![format!("not stored; to see them, run the rejected version, and then: {eval} --url URL")];
    };
    let mut lines = vec!["not stored; to run the test again, in your clone of the repository:".to_owned()];
    match RolloutMode::of(agent) {
        RolloutMode::Canary => {
            let name = &workload.name;
            lines.push(format!("kubectl -n {namespace} get deployment {name} -o yaml | {eval} --rendered - --yes"));
        }
        RolloutMode::InPlace => {
            let port = pod_source(agent).template().and_then(|workload| workload.port()).unwrap_or(80);
            lines.push(format!("kubectl -n {namespace} port-forward service/{} 8080:{port} &", service_name(agent)));
            lines.push(format!("{eval} --url http://localhost:8080"));
        }
    }
    lines
}

/// The analysis that has failed. A check of the running version has no step, and runs them all.
fn failed_step(agent: &Object, rejected: &RejectedCandidate) -> Option<AnalysisStep> {
    let steps = agent.spec()["rollout"]["steps"].as_array()?.iter().map(|step| match Step::read(step) {
        Some(Step::Analysis(analysis)) => Some(analysis),
        _ => None,
    });
    let steps = Vec::from_iter(steps);
    let by_index = rejected.failed_step.as_ref().and_then(|failed| steps.get(failed.index)?.clone());
    let named = rejected.waivable().first().map(|tests| &tests.analysis);
    let mut candidates = by_index.into_iter().chain(steps.into_iter().flatten());
    candidates.find(|step| named.is_none_or(|name| *name == step.template))
}

//! Pods that get work without the Service. No weight limits that work.

use serde_json::Value;

use super::CheckedApp;

/// How many runs a LangGraph server pulls at a time. The default is 10.
const LANGGRAPH_JOBS: &str = "N_JOBS_PER_WORKER";
const LANGGRAPH_VARIABLES: [&str; 3] = [LANGGRAPH_JOBS, "LANGGRAPH_CLOUD_LICENSE_KEY", "LANGSERVE_GRAPHS"];

/// The words of the commands that start well-known workers.
const WORKER_COMMANDS: [&[&str]; 6] =
    [&["celery", "worker"], &["rq", "worker"], &["taskiq", "worker"], &["arq"], &["dramatiq"], &["sidekiq"]];

/// Parts of the names of KEDA's scalers for queues.
const QUEUE_TRIGGERS: [&str; 8] = ["queue", "kafka", "rabbitmq", "pubsub", "servicebus", "nats", "redis", "temporal"];

pub(super) fn dapr(app: &CheckedApp<'_>) -> Option<String> {
    let enabled = app.newest.template["metadata"]["annotations"]["dapr.io/enabled"].as_str()?;
    let is_enabled = ["true", "t", "yes", "y", "on", "1"].iter().any(|word| enabled.eq_ignore_ascii_case(word));
    is_enabled.then(|| {
        "the pods have `dapr.io/enabled`, so the Deployments of both versions compete for Dapr's Service, and an \
         untested candidate receives Dapr's messages; guard only apps that receive nothing through Dapr"
            .to_owned()
    })
}

pub(super) fn jobs(app: &CheckedApp<'_>) -> Option<String> {
    let variable = |name: &str| app.newest.of_containers("env").find(|variable| variable["name"] == name);
    if variable(LANGGRAPH_JOBS).is_some_and(|jobs| jobs["value"] == "0") {
        return Some(format!(
            "{LANGGRAPH_JOBS} leaves all runs to other workers, so the tests do not run the candidate's graphs"
        ));
    }
    let evidence = if LANGGRAPH_VARIABLES.into_iter().any(|name| variable(name).is_some()) {
        format!("LangGraph's {LANGGRAPH_JOBS} is not 0")
    } else if has_worker_command(app) {
        "their command starts a worker".to_owned()
    } else if app.keda_triggers().into_iter().any(is_queue_trigger) {
        "KEDA scales them by a queue".to_owned()
    } else {
        return None;
    };
    Some(format!(
        "the pods seem to pull jobs, because {evidence}; an untested candidate would take live jobs at weight 0, \
         so run the workers in another Deployment"
    ))
}

fn has_worker_command(app: &CheckedApp<'_>) -> bool {
    let arguments = app.newest.of_containers("command").chain(app.newest.of_containers("args"));
    let words = arguments.filter_map(Value::as_str).flat_map(str::split_whitespace);
    let words = Vec::from_iter(words.filter_map(|word| word.rsplit('/').next()));
    WORKER_COMMANDS.iter().any(|command| command.iter().all(|word| words.contains(word)))
}

fn is_queue_trigger(trigger: &Value) -> bool {
    trigger["type"].as_str().is_some_and(|scaler| QUEUE_TRIGGERS.iter().any(|part| scaler.contains(part)))
}

//! Whether Serin can read the sessions that agents record, for metrics with `arenaEval`.

use serde_json::Value;

use super::report::DoctorCheck;
use serin_api::names::SESSIONS_ACCOUNT;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::ClusterReader as _;
use serin_cluster::api_server::ApiServer;
use serin_controller::reconcile::agent::observe::WORKSPACE_NAMESPACE;
use serin_controller::settings::Environment;
use serin_io::clock::{Clock as _, SystemClock};
use serin_manifest::Namespaces;
use serin_measure::{HttpMetricSource, MetadataServices, SessionApi, SessionApiError};
use serin_workload::SESSION_API_AUDIENCE;

/// One check for each session-api in the watched namespaces. None if Serin may not read Workspaces:
/// then agents record no sessions.
pub(super) async fn check(server: &ApiServer, watched: &Namespaces) -> Vec<DoctorCheck> {
    let Ok(workspaces) = server.list(&Kind::WORKSPACE, None).await else { return Vec::new() };
    let mut checks = Vec::new();
    for workspace in &workspaces {
        let namespace = workspace.text(WORKSPACE_NAMESPACE).filter(|namespace| watched.permit(namespace));
        let Some(namespace) = namespace else { continue };
        let account = ObjectKey::new(Kind::SERVICE_ACCOUNT, namespace, SESSIONS_ACCOUNT);
        match server.token(&account, SESSION_API_AUDIENCE).await {
            Ok(token) => checks.extend(ask(workspace, namespace, &token).await),
            Err(error) => {
                let hint = "add the Workspace to `workspaces` in the values of the chart";
                checks.push(DoctorCheck::failed("sessions", format!("Workspace {}: {error}", workspace.name()), hint));
            }
        }
    }
    checks
}

/// Sends a request to each session-api of a Workspace.
async fn ask(workspace: &Object, namespace: &str, token: &str) -> Vec<DoctorCheck> {
    let services = workspace.at("/status/services").and_then(Value::as_array).into_iter().flatten();
    let mut checks = Vec::new();
    for url in services.filter_map(|service| service["sessionURL"].as_str()).filter(|url| !url.is_empty()) {
        let api = SessionApi {
            url: url.to_owned(),
            token: token.to_owned(),
            namespace: namespace.to_owned(),
            agent: String::new(),
            since: SystemClock.now(),
        };
        checks.push(match HttpMetricSource::new(MetadataServices::Refused).ask_session_api(&api).await {
            Ok(()) => DoctorCheck::ok("sessions", format!("Workspace {}: {url} answers", workspace.name())),
            Err(SessionApiError::Denied(why)) => DoctorCheck::failed(
                "sessions",
                format!("Workspace {}: {why}", workspace.name()),
                format!("session-api must accept the ServiceAccount {namespace}/{SESSIONS_ACCOUNT}"),
            ),
            Err(SessionApiError::Other(why)) if Environment::of_process().pod_namespace.is_none() => {
                DoctorCheck::unknown(
                    "sessions",
                    format!("Workspace {}: {why}", workspace.name()),
                    "the URL may work only in the cluster; run `serin doctor` in the pod of Serin",
                )
            }
            Err(SessionApiError::Other(why)) => DoctorCheck::failed(
                "sessions",
                format!("Workspace {}: {why}", workspace.name()),
                "a NetworkPolicy must admit the pods of Serin; the chart has one for each Workspace in `workspaces`",
            ),
        });
    }
    checks
}

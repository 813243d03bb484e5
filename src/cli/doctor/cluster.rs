//! Whether Serin can work with the cluster: the connection, the clock, the CRDs and the rights.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::ready;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::report::DoctorCheck;
use super::{conversations, crds, rights, routers, sessions};
use serin_api::names::sources_config;
use serin_api::workload::{RolloutMode, followed_deployment};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::api_server::{AccessRight, ApiServer, ApiServerOptions, Connection};
use serin_cluster::{ClusterError, ClusterReader as _};
use serin_controller::settings::validated::{ClusterAccess, Settings};
use serin_io::clock::{Clock, SystemClock};
use serin_io::forwarding::PortForwarder;
use serin_manifest::KindRule;
use serin_report::SourcesStatus;

/// How far the clocks may be apart. Replicas share the times of pauses, so a pause may end that
/// much too early.
const MAX_CLOCK_DIFFERENCE: SignedDuration = SignedDuration::from_secs(10);

/// How many questions are asked at the same time.
const CONCURRENT_QUESTIONS: usize = 16;

/// Checks the cluster, and the rights of `user` in it. `None`: the user of the connection. Skips
/// the checks that depend on a failed check. Also returns the agents in the cluster.
pub(super) async fn check(
    connection: &Connection,
    user: Option<&str>,
    settings: &Settings,
) -> (Vec<DoctorCheck>, Vec<Arc<Object>>) {
    let options = ApiServerOptions::watching(Vec::new());
    let server = match ApiServer::connect(connection, options).await {
        Ok(server) => user.map_or(server.clone(), |user| server.as_user(user)),
        Err(error) => return (vec![DoctorCheck::error("cluster", "", &error)], Vec::new()),
    };
    let mut checks = Vec::new();
    let agents = examine(&server, settings, &mut checks).await.unwrap_or_else(|error| {
        checks.push(DoctorCheck::error("cluster", "", &error));
        Vec::new()
    });
    (checks, agents)
}

/// The state of the sources that the running daemon has published. `None`: there is none, or it
/// cannot be read, which other checks report.
pub(super) async fn published(connection: &Connection, settings: &Settings) -> Option<SourcesStatus> {
    let lease = settings.lease.as_ref()?;
    let options = ApiServerOptions::watching(Vec::new());
    let server = ApiServer::connect(connection, options).await.ok()?;
    let namespace = lease.namespace.as_deref().unwrap_or_else(|| server.default_namespace());
    let key = ObjectKey::new(Kind::CONFIG_MAP, namespace, sources_config(&lease.name));
    SourcesStatus::from_yaml(server.get(&key).await.ok()??.at("/data")?[SourcesStatus::KEY].as_str()?)
}

/// Reports the namespaces of manifests that do not exist, as far as the user may read them.
pub(super) async fn check_namespaces(connection: &Connection, names: BTreeSet<String>) -> Option<DoctorCheck> {
    let server = &ApiServer::connect(connection, ApiServerOptions::watching(Vec::new())).await.ok()?;
    let ask = |name: String| async move {
        matches!(server.get(&ObjectKey::new(Kind::NAMESPACE, "", &name)).await, Ok(None)).then_some(name)
    };
    let asked = stream::iter(names.into_iter().filter(|name| !name.is_empty()).map(ask));
    let missing: Vec<String> = asked.buffered(CONCURRENT_QUESTIONS).filter_map(ready).collect().await;
    let hint = format!("Serin creates no namespaces; run `kubectl create namespace {}`", missing.first()?);
    let message = format!("named by manifests, but not in the cluster: {}", missing.join(", "));
    Some(DoctorCheck::failed("namespaces", message, hint))
}

/// Adds the checks of the cluster, and returns its agents.
async fn examine(
    server: &ApiServer,
    settings: &Settings,
    checks: &mut Vec<DoctorCheck>,
) -> Result<Vec<Arc<Object>>, ClusterError> {
    let sent = SystemClock.now();
    let info = server.info().await?;
    let received = SystemClock.now();
    let user = server.user().await?.unwrap_or_else(|| "the user".to_owned());
    checks.push(DoctorCheck::ok("cluster", format!("Kubernetes {}, as {user}", info.version)));
    checks.extend(info.time.map(|time| judge_clock(sent, received, time)));
    for (file, text) in serin_api::crds::all() {
        let schemas: Vec<(Kind, Value)> =
            serin_api::crds::schemas(text).unwrap_or_else(|error| panic!("{file}: {error}"));
        for (kind, ours) in schemas {
            checks.push(crds::judge(&kind, &ours, server.schema(&kind).await?.as_ref()));
        }
    }
    let mut not_served = Vec::new();
    for kind in [Kind::PROVIDER, Kind::TOOL_REGISTRY] {
        if !server.serves(&kind).await? {
            not_served.push(kind.to_string());
        }
    }
    if !not_served.is_empty() {
        let message = format!("not installed, and only needed for manifests of these kinds: {}", not_served.join(", "));
        let hint = "run `serin crds --all | kubectl create --save-config -f -`, which changes no existing CRD";
        checks.push(DoctorCheck::unknown("crds", message, hint));
    }
    let mut added = BTreeMap::new();
    for rule in rights::added_kinds(settings) {
        let resource = match &rule {
            KindRule::Kind { kind, group } => server.plural(group, kind).await?.map(|plural| (group.clone(), plural)),
            KindRule::Group(group) => Some((group.clone(), "*".to_owned())),
            KindRule::Any => Some(("*".to_owned(), "*".to_owned())),
        };
        match resource {
            Some(resource) => drop(added.insert(rule, resource)),
            None => {
                let hint = "install its CRD, or correct the name in `kinds`";
                checks.push(DoctorCheck::failed("crds", format!("{rule} is not installed"), hint));
            }
        }
    }
    let mut agents = Vec::new();
    for namespace in rights::watched(settings) {
        // The check of the permissions reports what cannot be listed.
        agents.extend(server.list(&Kind::AGENT_RUNTIME, namespace).await.unwrap_or_default());
    }
    let unused = routers::check(server, &agents, checks).await?;
    checks.extend(super::gateways::check(server, &agents).await);
    let tool_namespaces = settings.sources.iter().flat_map(|source| source.options.rules.tool_namespaces.clone());
    checks.extend(super::tools::check(server, &agents, &Vec::from_iter(tool_namespaces)).await);
    let follows_any = agents.iter().any(|agent| followed_deployment(agent).is_some());
    for (tenant, mut needed) in rights::needed_rights(settings, server.default_namespace(), &added, &unused) {
        if !follows_any {
            needed.retain(|right| !rights::is_for_following(right, &added));
        }
        if !agents.is_empty() && !agents.iter().any(|agent| RolloutMode::of(agent).runs_pods()) {
            needed.retain(|right| !rights::writes_workload(right));
        }
        let missing = match &tenant {
            Some(tenant) => missing(&server.as_user(tenant), &needed).await,
            None => missing(server, &needed).await,
        };
        match missing {
            Ok(mut missing) => {
                if agents.is_empty() {
                    checks.extend(rights::excuse_workloads(&mut needed, &mut missing));
                }
                checks.extend(rights::judge(tenant.as_deref().unwrap_or(&user), needed.len(), &missing));
            }
            // Serin may not impersonate the tenant. The check of its own rights reports that.
            Err(ClusterError::Forbidden { .. }) if tenant.is_some() => {}
            Err(error) => return Err(error),
        }
    }
    if let ClusterAccess::Kubernetes { namespaces, .. } = &settings.cluster {
        checks.extend(sessions::check(server, namespaces).await);
        let forwarder = settings.forwards_ports.then(|| Arc::new(server.clone()) as Arc<dyn PortForwarder>);
        checks.extend(conversations::check(server, &rights::watched(settings), &agents, forwarder).await);
    }
    Ok(agents)
}

/// The rights that the user does not have.
async fn missing(server: &ApiServer, rights: &BTreeSet<AccessRight>) -> Result<BTreeSet<AccessRight>, ClusterError> {
    let ask = |right: AccessRight| async move { Ok((!server.allows(&right).await?).then_some(right)) };
    let asked = stream::iter(rights.iter().cloned().map(ask)).buffer_unordered(CONCURRENT_QUESTIONS);
    asked.try_filter_map(|missing| async { Ok(missing) }).try_collect().await
}

/// Compares the clocks. `time` is in whole seconds, and from between `sent` and `received`.
fn judge_clock(sent: Timestamp, received: Timestamp, time: Timestamp) -> DoctorCheck {
    let ahead = sent.duration_since(time) - SignedDuration::from_secs(1);
    let behind = time.duration_since(received);
    let (difference, word) = if ahead > behind { (ahead, "ahead of") } else { (behind, "behind") };
    if difference <= MAX_CLOCK_DIFFERENCE {
        return DoctorCheck::ok("clock", "in sync with the API server");
    }
    let message = format!("{}s {word} the clock of the API server", difference.as_secs());
    DoctorCheck::failed("clock", message, "synchronize the clocks with NTP")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::doctor::report::CheckResult;

    #[test]
    fn a_clock_that_is_off_by_minutes_is_reported_and_a_slow_response_is_not() {
        let at = |text: &str| -> Timestamp { format!("2026-03-01T{text}Z").parse().unwrap() };
        let judge = |sent, received, time| judge_clock(at(sent), at(received), at(time));
        assert_eq!(judge("10:00:00.9", "10:00:01", "10:00:00").result, CheckResult::Ok);
        assert_eq!(judge("10:00:00", "10:00:30", "10:00:25").result, CheckResult::Ok);
        assert_eq!(judge("10:00:00", "10:00:00", "10:02:00").message, "120s behind the clock of the API server");
        assert_eq!(judge("10:02:01", "10:02:01", "10:00:00").message, "120s ahead of the clock of the API server");
    }
}

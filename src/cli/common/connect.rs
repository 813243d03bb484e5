//! How commands connect to a cluster and to a repository.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use serin_base::chain::Chain;
use serin_cluster::ClusterError;
use serin_cluster::api_server::{ApiServer, ApiServerOptions, Connection};
use serin_controller::settings::validated::{Settings, SourceSettings};
use serin_controller::settings::{ClusterAccess, Environment, GivenSettings};
use serin_git::RepositoryError;
use serin_git::mirror::Mirror;

/// How long a person waits for the cluster.
pub(crate) const CLUSTER_TIMEOUT: Duration = Duration::from_secs(20);

/// The connection that the flags name.
pub(crate) fn connection(given: &GivenSettings, environment: &Environment) -> Connection {
    match (given.text("kubernetes.kubeconfig"), given.text("kubernetes.context")) {
        (None, None) => Connection::Infer,
        (path, context) => Connection::Kubeconfig {
            path: path.map(|path| environment.current_dir.join(path)),
            context: context.map(str::to_owned),
        },
    }
}

/// The connection that the settings name.
pub(crate) fn connection_of(access: &ClusterAccess) -> Result<Connection, Failure> {
    match access {
        ClusterAccess::Simulated => {
            let message = "the settings use the simulated cluster, which exists only inside `serin run`";
            Err(usage(message).hint("remove `simulate` from the settings"))
        }
        ClusterAccess::Kubernetes { kubeconfig, context, namespaces: _ } => {
            Ok(Connection::of(kubeconfig.as_ref(), context.as_ref()))
        }
    }
}

/// Connects to the cluster, without watches.
pub(crate) async fn connect(connection: &Connection) -> Result<ApiServer, Failure> {
    ApiServer::connect(connection, ApiServerOptions::watching(Vec::new())).await.map_err(Failure::unavailable)
}

/// Runs requests to the cluster with [`CLUSTER_TIMEOUT`].
pub(crate) async fn with_cluster_timeout<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    tokio::time::timeout(CLUSTER_TIMEOUT, work).await.unwrap_or_else(|_| Err(cluster_timed_out()))
}

pub(crate) fn cluster_timed_out() -> Failure {
    let message = format!("the cluster did not respond within {}s", CLUSTER_TIMEOUT.as_secs());
    Failure::message(ExitStatus::Unavailable, message)
}

pub(crate) fn cluster_failure(error: ClusterError) -> Failure {
    match error {
        ClusterError::NotServed { .. } => {
            not_found(Chain(&error).to_string()).hint("run `serin crds | kubectl apply -f -`")
        }
        error => Failure::unavailable(error),
    }
}

pub(crate) fn repository_failure(error: RepositoryError) -> Failure {
    match error {
        RepositoryError::NotFound { .. } | RepositoryError::Empty { .. } => Failure::new(ExitStatus::NotFound, error),
        error => Failure::unavailable(error),
    }
}

/// A mirror of a remote repository for one command.
pub(crate) struct CommandMirror {
    pub(crate) mirror: Arc<Mirror>,
    _temporary: Option<TemporaryDirectory>,
}

/// Opens the mirror that commands share. If its directory is locked or read-only, the mirror is in
/// a temporary one.
pub(crate) fn command_mirror(source: &SourceSettings, settings: &Settings) -> Result<CommandMirror, RepositoryError> {
    let open = |dir: &Path| {
        let mirror = Mirror::open(source.mirror(dir, "commands", settings.git_limits))?;
        Ok(Arc::new(mirror.with_issuer(source.issuer()).with_status_key(source.status_signing_key.clone())))
    };
    match open(&settings.mirror_dir.join("commands")) {
        Ok(mirror) => Ok(CommandMirror { mirror, _temporary: None }),
        Err(RepositoryError::Mirror { .. }) => {
            let name = format!("serin-{}-{}", std::process::id(), source.options.name);
            let directory = TemporaryDirectory(std::env::temp_dir().join(name));
            Ok(CommandMirror { mirror: open(&directory.0)?, _temporary: Some(directory) })
        }
        Err(error) => Err(error),
    }
}

/// A directory that is deleted when the value is dropped.
pub(crate) struct TemporaryDirectory(pub(crate) PathBuf);

impl Drop for TemporaryDirectory {
    fn drop(&mut self) {
        // The system deletes what is left in its directory for temporary files.
        let _removed = std::fs::remove_dir_all(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_choose_the_connection() {
        let environment = Environment { current_dir: "/here".into(), ..Environment::default() };
        let given = GivenSettings::default();
        assert_eq!(connection(&given, &environment), Connection::Infer);
        let given = given.with("kubernetes.context", "prod").with("kubernetes.kubeconfig", "k.yaml");
        assert_eq!(
            connection(&given, &environment),
            Connection::Kubeconfig { path: Some("/here/k.yaml".into()), context: Some("prod".into()) }
        );
    }

    #[test]
    fn settings_choose_the_connection() {
        use serin_manifest::Namespaces;
        let access = |context: Option<&str>| ClusterAccess::Kubernetes {
            kubeconfig: None,
            context: context.map(str::to_owned),
            namespaces: Namespaces::Any,
        };
        assert_eq!(connection_of(&access(None)).unwrap(), Connection::Infer);
        let named = Connection::Kubeconfig { path: None, context: Some("prod".into()) };
        assert_eq!(connection_of(&access(Some("prod"))).unwrap(), named);
        assert_eq!(connection_of(&ClusterAccess::Simulated).unwrap_err().status(), ExitStatus::Usage);
    }
}

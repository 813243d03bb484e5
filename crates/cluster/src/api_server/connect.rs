//! Connects to an API server.

use std::error::Error as _;
use std::io;
use std::path::PathBuf;

use hyper::Uri;
use kube::config::{InferConfigError, KubeConfigOptions, Kubeconfig, KubeconfigError};

use super::{identity, proxy};
use serin_base::chain::Chain;

/// The server and its credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Connection {
    /// `KUBECONFIG`, `~/.kube/config`, or the ServiceAccount of the pod.
    #[default]
    Infer,
    /// A context of a kubeconfig.
    Kubeconfig {
        /// The file. `None`: `KUBECONFIG` or `~/.kube/config`.
        path: Option<PathBuf>,
        /// The context. `None`: the current context.
        context: Option<String>,
    },
}

impl Connection {
    /// The connection that the settings name.
    pub fn of(kubeconfig: Option<&PathBuf>, context: Option<&String>) -> Self {
        match (kubeconfig, context) {
            (None, None) => Self::Infer,
            (path, context) => Self::Kubeconfig { path: path.cloned(), context: context.cloned() },
        }
    }

    /// Checks the configuration, without a request to the server.
    ///
    /// # Errors
    /// If it is missing or invalid.
    pub async fn check(&self) -> Result<(), ConnectError> {
        client(self).await.map(drop)
    }

    /// Names the cluster for a person who confirms an action.
    pub fn describe(&self) -> String {
        self.context().map_or_else(|| "this cluster".to_owned(), |name| format!("context {name:?}"))
    }

    /// The name of the context in the kubeconfig.
    pub fn context(&self) -> Option<String> {
        let (path, context) = self.path_and_context();
        let current = || path.map_or_else(Kubeconfig::read, Kubeconfig::read_from).ok()?.current_context;
        context.cloned().or_else(current)
    }

    fn path_and_context(&self) -> (Option<&PathBuf>, Option<&String>) {
        match self {
            Self::Infer => (None, None),
            Self::Kubeconfig { path, context } => (path.as_ref(), context.as_ref()),
        }
    }

    /// The proxy for `server`: that of the kubeconfig, or else that of the environment. A pod
    /// without a kubeconfig uses none.
    fn proxy(&self, server: &Uri) -> Result<Option<Uri>, ConnectError> {
        let (path, context) = self.path_and_context();
        let Ok(file) = path.map_or_else(Kubeconfig::read, Kubeconfig::read_from) else { return Ok(None) };
        let context = context.or(file.current_context.as_ref());
        let context = file.contexts.iter().find(|named| Some(&named.name) == context);
        let name = context.and_then(|named| Some(&named.context.as_ref()?.cluster));
        let cluster = file.clusters.iter().find(|named| Some(&named.name) == name);
        let Some(cluster) = cluster.and_then(|named| named.cluster.as_ref()) else { return Ok(None) };
        let url = cluster.proxy_url.clone().filter(|url| !url.is_empty());
        let url = url.or_else(|| proxy::from_environment(server, |name| std::env::var(name).ok()));
        let invalid =
            |error| ConnectError::Kubeconfig { path: path.cloned(), source: KubeconfigError::ParseProxyUrl(error) };
        url.map(|url| url.parse().map_err(invalid)).transpose()
    }
}

/// Why Serin cannot connect.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// There is neither a kubeconfig nor a ServiceAccount.
    #[error(
        "no cluster found: {why}\n  hint: set --kubeconfig; without a cluster, use serin check or serin status --from-git"
    )]
    Infer {
        /// Why there is no usable kubeconfig.
        why: String,
    },
    /// The kubeconfig is invalid.
    #[error("invalid kubeconfig {}", path.as_ref().map_or("(KUBECONFIG or ~/.kube/config)".into(), |path| path.display().to_string()))]
    Kubeconfig {
        /// The file.
        path: Option<PathBuf>,
        /// Why.
        #[source]
        source: KubeconfigError,
    },
    /// The program that supplies the credentials is missing, or fails.
    #[error("cannot get credentials from `{program}`, which the kubeconfig names")]
    Plugin {
        program: String,
        /// Why.
        #[source]
        source: kube::Error,
    },
    /// The certificates, the key, the token or the proxy are invalid.
    #[error("invalid certificate, key, token or proxy in the configuration of the cluster")]
    Client {
        /// Why.
        #[source]
        source: kube::Error,
    },
}

/// A client with the user agent `serin/<version>`. It does not retry, because the next reconcile
/// does.
pub(super) async fn client(connection: &Connection) -> Result<kube::Client, ConnectError> {
    let mut config = match connection {
        Connection::Infer => {
            kube::Config::infer().await.map_err(|error| ConnectError::Infer { why: missing_kubeconfig(&error) })?
        }
        Connection::Kubeconfig { path, context } => {
            let options = KubeConfigOptions { context: context.clone(), ..KubeConfigOptions::default() };
            let config = match path {
                Some(file) => match Kubeconfig::read_from(file) {
                    Ok(kubeconfig) => kube::Config::from_custom_kubeconfig(kubeconfig, &options).await,
                    Err(error) => Err(error),
                },
                None => kube::Config::from_kubeconfig(&options).await,
            };
            config.map_err(|source| ConnectError::Kubeconfig { path: path.clone(), source })?
        }
    };
    config.proxy_url = connection.proxy(&config.cluster_url)?;
    config.default_retry = false;
    identity::check_token(&config).map_err(|source| ConnectError::Client { source })?;
    identity::impersonate_by_headers(&mut config)
        .map_err(|error| ConnectError::Client { source: kube::Error::HttpError(error) })?;
    let agent = concat!("serin/", env!("CARGO_PKG_VERSION"));
    config.headers.push((
        "user-agent".parse().expect("a header name"),
        agent.parse().expect("a version has only visible characters"),
    ));
    let program = config.auth_info.exec.as_ref().and_then(|exec| exec.command.clone());
    kube::Client::try_from(config).map_err(|source| match program {
        Some(program) if matches!(source, kube::Error::Auth(_)) => ConnectError::Plugin { program, source },
        Some(_) | None => ConnectError::Client { source },
    })
}

/// Why there is no usable kubeconfig. Leaves out the missing ServiceAccount, which is normal on a
/// person's machine.
fn missing_kubeconfig(error: &InferConfigError) -> String {
    match error.source().and_then(|source| source.downcast_ref()) {
        Some(KubeconfigError::ReadConfig(cause, path)) if cause.kind() == io::ErrorKind::NotFound => {
            format!("{} does not exist", path.display())
        }
        Some(error) => Chain(error).to_string(),
        None => error.to_string(),
    }
}

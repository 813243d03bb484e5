//! Reads and writes objects of a Kubernetes cluster.
//!
//! [`api_server`] is a real cluster, [`simulated`] one in this process.
//! `tests/it/cluster/contract` checks that both behave the same. `api_server/watch.rs` notices a
//! restore of etcd.
//!
//! [`policy`] evaluates ValidatingAdmissionPolicies as the API server does.

pub mod policy;

pub mod api_server;
pub mod simulated;

mod secrecy;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::stream::BoxStream;

use serin_api::pods::LogWindow;
use serin_base::ids::Uid;
use serin_base::object::{Apply, EventRecord, Kind, MergePatch, Object, ObjectKey};

/// Reads from a Kubernetes cluster.
///
/// Watched kinds are answered from the watch. An answer may be older than the server's state, but
/// never older than the last write of this client.
#[async_trait]
pub trait ClusterReader: Send + Sync {
    /// The object, or `None` if it does not exist or does not have the labels that the watch
    /// selects.
    async fn get(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError>;

    /// Like [`Self::get`], but also finds objects without the labels that the watch selects. That
    /// may cost a request.
    async fn get_unfiltered(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
        self.get(key).await
    }

    /// A reader of the Deployments and Services of other tools. `None`: this reader shows them.
    #[doc(hidden)]
    fn of_other_tools(&self) -> Option<&dyn ClusterReader> {
        None
    }

    /// The same for StatefulSets. Few installations need that watch, or may start it.
    #[doc(hidden)]
    fn of_stateful_sets(&self) -> Option<&dyn ClusterReader> {
        None
    }

    /// All objects of a kind in one namespace, or in all, sorted by key.
    async fn list(&self, kind: &Kind, namespace: Option<&str>) -> Result<Vec<Arc<Object>>, ClusterError>;

    /// The keys of the objects that [`Self::list`] returns, without unpacking the objects.
    async fn keys(&self, kind: &Kind, namespace: Option<&str>) -> Result<Vec<ObjectKey>, ClusterError> {
        Ok(self.list(kind, namespace).await?.iter().map(|object| object.key()).collect())
    }

    /// The objects of a namespace that have the string `text` at the JSON pointer `field`, or in a
    /// list there. A `text` that ends with `.` or `*` stands for all host names that begin with it,
    /// and an empty namespace for all namespaces.
    async fn list_where(
        &self,
        kind: &Kind,
        namespace: &str,
        field: &str,
        text: &str,
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        Ok(with_text(self.list(kind, one_or_all(namespace)).await?, field, text))
    }

    /// The objects of a kind with this label, in one namespace or in all.
    async fn list_labelled(
        &self,
        kind: &Kind,
        namespace: Option<&str>,
        label: (&str, &str),
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        Ok(with_label(self.list(kind, namespace).await?, label))
    }

    /// Like [`Self::list_labelled`], but from the cache of the API server, which may be behind.
    /// Otherwise the server may read all objects of the namespace from etcd to find a few.
    async fn list_labelled_from_cache(
        &self,
        kind: &Kind,
        namespace: Option<&str>,
        label: (&str, &str),
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        self.list_labelled(kind, namespace, label).await
    }

    /// Like [`Self::get`], but never from a watch.
    async fn get_from_server(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
        self.get(key).await
    }

    /// Like [`Self::list_labelled`], but never from a watch or a cache.
    async fn list_labelled_from_server(
        &self,
        kind: &Kind,
        namespace: Option<&str>,
        label: (&str, &str),
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        self.list_labelled(kind, namespace, label).await
    }

    /// Whether reads show the current state. `false` while the watch is down: an object that looks
    /// unchanged may have changed. Call this before the read that depends on it.
    fn is_current(&self, kind: &Kind, namespace: &str) -> bool;

    /// Whether the server serves this kind. `false` means that its CRD is not installed.
    async fn serves(&self, kind: &Kind) -> Result<bool, ClusterError>;

    /// A kind in the version that the server prefers. `None`: it does not serve the group.
    async fn preferred(&self, group: &str, kind: &str) -> Result<Option<Kind>, ClusterError> {
        Ok(Kind::KNOWN.iter().find(|known| known.group == group && known.kind == kind).cloned())
    }

    /// A token for an existing ServiceAccount, which only `audience` accepts.
    async fn token(&self, account: &ObjectKey, _audience: &str) -> Result<String, ClusterError> {
        Err(ClusterError::NotServed { kind: account.kind.clone() })
    }

    /// Lines of a container's log, each with its time.
    async fn log(&self, _namespace: &str, _window: LogWindow<'_>) -> Result<String, ClusterError> {
        Err(ClusterError::NotServed { kind: Kind::POD })
    }

    /// The keys of objects that change from now on. Keys may repeat, and every key of a kind may
    /// come after a lost watch. Unread keys stay in memory until the stream is dropped.
    fn changes(&self) -> BoxStream<'static, ObjectKey>;
}

/// A Kubernetes cluster. Writes go to the server at once.
#[async_trait]
pub trait Cluster: ClusterReader {
    /// The same cluster, with writes that impersonate `user`. The server checks the rights of this
    /// user, and Serin needs only the right to impersonate. Reads and Events still use Serin's own
    /// identity.
    fn acting_as(self: Arc<Self>, user: &str) -> Arc<dyn Cluster>;

    /// Applies fields (server-side apply) and returns the live object.
    async fn apply(&self, write: &Apply) -> Result<Arc<Object>, ClusterError>;

    /// Like [`Self::apply`], as a server-side dry run.
    async fn preview(&self, write: &Apply) -> Result<Arc<Object>, ClusterError>;

    /// Patches an object and returns the live object.
    async fn patch(&self, write: &MergePatch) -> Result<Arc<Object>, ClusterError>;

    /// Like [`Self::patch`] of the object `live`, as a dry run. The default asks no server.
    #[doc(hidden)]
    async fn preview_patch(&self, live: &Object, write: &MergePatch) -> Result<Arc<Object>, ClusterError> {
        let mut patched = live.clone();
        patched.merge(&write.patch);
        Ok(Arc::new(simulated::with_defaults(patched)))
    }

    /// Deletes the object with this uid; its dependents are deleted in the background. Succeeds if
    /// no object has this uid.
    async fn delete(&self, key: &ObjectKey, uid: &Uid) -> Result<(), ClusterError>;

    /// Records an Event. Equal events within a few minutes become one series.
    async fn record(&self, event: &EventRecord) -> Result<(), ClusterError>;
}

/// The objects that have a label with this name and value.
fn with_label(mut objects: Vec<Arc<Object>>, (name, value): (&str, &str)) -> Vec<Arc<Object>> {
    objects.retain(|object| object.label(name) == Some(value));
    objects
}

/// The objects that have the string `text` at the JSON pointer `field`, or in a list there.
fn with_text(mut objects: Vec<Arc<Object>>, field: &str, text: &str) -> Vec<Arc<Object>> {
    objects.retain(|object| object.texts(field).any(|found| stands_for(text, found)));
    objects
}

/// See [`ClusterReader::list_where`].
fn stands_for(text: &str, found: &str) -> bool {
    if text.ends_with(['.', '*']) { found.starts_with(text) } else { found == text }
}

/// `None` for the empty namespace, which stands for all.
pub fn one_or_all(namespace: &str) -> Option<&str> {
    Some(namespace).filter(|namespace| !namespace.is_empty())
}

/// Why a request failed.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
pub enum ClusterError {
    /// The CRD of the kind is not installed.
    #[error("no matches for kind {kind}: its CRD is not installed")]
    NotServed { kind: Kind },
    /// The object should be created, but exists.
    #[error("{key} already exists")]
    Exists {
        /// The object.
        key: ObjectKey,
    },
    /// The object has another uid or resource version than the write expects.
    #[error("{key} was modified since it was read: {why}")]
    Conflict {
        /// The object.
        key: ObjectKey,
        /// The message of the server.
        why: String,
    },
    /// The object or its namespace does not exist.
    #[error("{key} not found: {why}")]
    NotFound {
        /// The object.
        key: ObjectKey,
        /// The message of the server.
        why: String,
    },
    /// The schema, a CEL rule or an admission webhook rejects the object.
    #[error("{key} was rejected: {why}")]
    Invalid {
        /// The object.
        key: ObjectKey,
        /// The message of the server, with the field of each cause.
        why: String,
    },
    /// RBAC does not allow the request, or the credentials are not accepted.
    #[error("not allowed to {verb} {kind} {}: {why}", scope(namespace))]
    Forbidden {
        /// The RBAC verb.
        verb: &'static str,
        kind: Kind,
        /// The namespace. Empty: all namespaces, or a cluster-scoped kind.
        namespace: String,
        /// The message of the server.
        why: String,
    },
    /// The server limits the rate of requests.
    #[error("too many requests to the API server")]
    TooManyRequests {
        /// The value of `Retry-After`.
        retry_after: Option<Duration>,
    },
    /// The server cannot be reached, or has an internal error.
    #[error("the API server is unavailable: {why}")]
    Unavailable { why: String },
}

/// An empty answer instead of the error that the kind is not served.
pub fn if_served<T: Default>(answer: Result<T, ClusterError>) -> Result<T, ClusterError> {
    match answer {
        Err(ClusterError::NotServed { .. }) => Ok(T::default()),
        answer => answer,
    }
}

/// The scope of a request, in the words of RBAC.
fn scope(namespace: &str) -> String {
    if namespace.is_empty() { "at the cluster scope".to_owned() } else { format!("in namespace {namespace:?}") }
}

fn is_by_admission(message: &str) -> bool {
    message.contains(" denied the request") || message.contains(" denied request")
}

impl ClusterError {
    /// Whether an admission policy or a webhook has denied the write.
    pub fn is_denial(&self) -> bool {
        matches!(self, Self::Invalid { why, .. } if is_by_admission(why))
    }

    /// Whether the API server works, and a webhook for this object does not.
    pub fn is_of_webhook(&self) -> bool {
        let words = ["failed calling webhook", "conversion webhook for"];
        matches!(self, Self::Unavailable { why } if words.iter().any(|words| why.contains(words)))
    }

    /// The value of the metric label `result`.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::NotServed { .. } => "not_served",
            Self::Exists { .. } => "exists",
            Self::Conflict { .. } => "conflict",
            Self::NotFound { .. } => "not_found",
            Self::Invalid { .. } => "invalid",
            Self::Forbidden { .. } => "forbidden",
            Self::TooManyRequests { .. } => "too_many_requests",
            Self::Unavailable { .. } => "unavailable",
        }
    }
}

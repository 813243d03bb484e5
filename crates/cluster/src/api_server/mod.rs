//! A real API server.
//!
//! Reads of watched kinds are answered from memory, so that a quiet cluster gets no requests. The
//! answer to a write is stored too: no read is older than Serin's own writes. Requests are not
//! retried here, because the next reconcile does that.

mod changes;
mod connect;
mod discovery;
mod error;
mod events;
mod freshness;
mod hidden_names;
mod identity;
mod informer;
mod inspect;
mod list;
mod options;
mod port_forward;
mod proxy;
mod request;
mod store;
mod watch;
mod write;

pub use connect::{ConnectError, Connection};
pub use informer::WatchState;
pub use inspect::AccessRight;
pub use options::{ApiServerOptions, RequestObserver, WatchedKind};
pub use request::RequestOutcome;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use kube::api::ListParams;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::{ClusterError, ClusterReader, one_or_all, with_text};
use changes::ChangeFeed;
use discovery::{Discovery, Resource};
use hidden_names::HiddenNames;
use informer::Informer;
use kube::api::LogParams;
use request::{ApiOperation, Http, RequestTarget};
use serin_api::names::WORKLOAD_LABEL;
use serin_api::neighbours::{ROUTE_NEIGHBOURS, watched_neighbours};
use serin_api::pods::LogWindow;
use serin_api::workload::STATEFUL_SET;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_manifest::Namespaces;
use serin_manifest::workload::followed::PUBLISHES_UNREADY;

/// A Kubernetes API server. Clones share everything but the user who writes.
#[derive(Clone)]
pub struct ApiServer {
    http: Http,
    /// Writes objects, if necessary as another user.
    writer: Http,
    discovery: Arc<Discovery>,
    informers: Arc<BTreeMap<Kind, Vec<Arc<Informer>>>>,
    /// The namespaces that a list without a namespace covers. `None`: all namespaces of the server.
    namespaces: Arc<[Option<String>]>,
    changes: Arc<ChangeFeed>,
    hidden_names: Arc<HiddenNames>,
    recheck: Duration,
    /// Its watches start with the first read, by an agent with a `workloadRef` or Istio routes.
    of_other_tools: Arc<OnceLock<Self>>,
    of_stateful_sets: Arc<OnceLock<Self>>,
    /// The tasks of the informers. Dropping the last clone stops them.
    _watches: Arc<JoinSet<()>>,
}

/// The lifetime of a token, the shortest that Kubernetes allows. It is used at once.
const TOKEN_SECONDS: u32 = 600;

impl ApiServer {
    /// Connects and starts the watches. Does not wait for the server: see [`Self::ready`].
    ///
    /// # Errors
    /// If the configuration is missing or invalid.
    pub async fn connect(connection: &Connection, options: ApiServerOptions) -> Result<Self, ConnectError> {
        Ok(Self::with_client(connect::client(connection).await?, options))
    }

    /// Starts the watches with an existing client. Must be called within a tokio runtime.
    pub fn with_client(client: kube::Client, options: ApiServerOptions) -> Self {
        let ApiServerOptions { watches: watched_kinds, namespaces, recheck, observer } = options;
        let http = Http::new(client, observer);
        let discovery = Arc::new(Discovery::new(http.clone(), recheck));
        let namespaces: Vec<Option<String>> = match namespaces {
            Namespaces::Any => vec![None],
            Namespaces::Only(names) => names.into_iter().map(Some).collect(),
        };
        let unwatched = Self {
            writer: http.clone(),
            http,
            discovery,
            informers: Arc::default(),
            namespaces: namespaces.into(),
            changes: Arc::default(),
            hidden_names: Arc::default(),
            recheck,
            of_other_tools: Arc::default(),
            of_stateful_sets: Arc::default(),
            _watches: Arc::default(),
        };
        unwatched.watching(&watched_kinds)
    }

    /// The same server with other watches. Both report their changes to the same readers.
    fn watching(&self, watched_kinds: &[WatchedKind]) -> Self {
        let Self { http, discovery, namespaces, changes, .. } = self;
        let mut informers = BTreeMap::<Kind, Vec<_>>::new();
        let mut watches = JoinSet::new();
        for watched in watched_kinds {
            let informer = |namespace: &Option<String>| {
                let informer = Arc::new(Informer::new(watched, namespace.clone(), Arc::clone(changes)));
                watches.spawn(watch::run(Arc::clone(&informer), http.clone(), Arc::clone(discovery), self.recheck));
                informer
            };
            let namespaces = if watched.is_cluster_scoped { &[None] } else { &namespaces[..] };
            informers.entry(watched.kind.clone()).or_default().extend(namespaces.iter().map(informer));
        }
        Self {
            informers: Arc::new(informers),
            hidden_names: Arc::default(),
            of_other_tools: Arc::default(),
            of_stateful_sets: Arc::default(),
            _watches: Arc::new(watches),
            ..self.clone()
        }
    }

    /// The namespace of the pod or of the kubeconfig's context, else `default`.
    pub fn default_namespace(&self) -> &str {
        self.http.client.default_namespace()
    }

    /// Waits until the objects of all watched kinds are known. Does not return while the server is
    /// unavailable or forbids a list: see [`Self::watch_states`].
    pub async fn ready(&self) {
        for informer in self.informers.values().flatten() {
            informer.ready().await;
        }
    }

    /// The state of each watch.
    pub fn watch_states(&self) -> Vec<WatchState> {
        self.informers.values().flatten().map(|informer| informer.state()).collect()
    }

    /// Why the first list of a kind has failed, unless that kind is optional and forbidden.
    pub fn first_failure(&self) -> Option<ClusterError> {
        self.informers.values().flatten().find_map(|informer| match informer.state() {
            WatchState::Failing(ClusterError::Forbidden { .. }) if informer.watched.is_optional => None,
            WatchState::Failing(error) => Some(error),
            _ => None,
        })
    }

    /// The first informer for objects of `kind` in `namespace`, if they are watched.
    fn informer(&self, kind: &Kind, namespace: &str) -> Option<&Arc<Informer>> {
        self.informers(kind, Some(namespace)).into_iter().next()
    }

    /// The informers for objects of `kind` in one namespace, or in all. Empty if they are not
    /// watched in this version.
    fn informers(&self, kind: &Kind, namespace: Option<&str>) -> Vec<&Arc<Informer>> {
        let covers = |informer: &&Arc<Informer>| match (&informer.namespace, namespace) {
            (Some(watched), Some(namespace)) => watched == namespace,
            _ => true,
        };
        let watched = self.informers.get_key_value(kind).filter(|(watched, _)| watched.version == kind.version);
        watched.into_iter().flat_map(|(_, informers)| informers).filter(covers).collect()
    }

    async fn resource(&self, kind: &Kind) -> Result<Arc<Resource>, ClusterError> {
        self.discovery.resource(kind).await?.ok_or_else(|| ClusterError::NotServed { kind: kind.clone() })
    }

    /// Reads an object from the server.
    async fn request_object(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
        let resource = self.resource(&key.kind).await?;
        match self.http.send(&RequestTarget::of(key), &resource, &ApiOperation::Get).await {
            Ok(response) => Ok(Some(Arc::new(parse_object(&key.kind, response.body)?))),
            Err(ClusterError::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reads an object that the watch does not show.
    async fn request_hidden_object(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
        if let Some(informer) = self.informer(&key.kind, &key.namespace)
            && informer.state() == WatchState::Synced
            && let Some(selector) = informer.watched.hidden_selector()
        {
            let resource = self.resource(&key.kind).await?;
            if self.hidden_names.is_free(&self.http, &resource, &selector, key).await? {
                return Ok(None);
            }
            let found = self.request_object(key).await?;
            if found.is_none() {
                self.hidden_names.add_free(key).await;
            }
            return Ok(found);
        }
        self.request_object(key).await
    }

    /// Lists objects from the server. Without a namespace, those in the namespaces of the options:
    /// Serin may have no rights in others.
    async fn request_list(
        &self,
        kind: &Kind,
        namespace: Option<&str>,
        params: ListParams,
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        let resource = self.resource(kind).await?;
        let namespaces: Vec<Option<&str>> = match namespace {
            None if resource.is_namespaced() => self.namespaces.iter().map(Option::as_deref).collect(),
            namespace => vec![namespace],
        };
        let mut objects = Vec::new();
        for namespace in namespaces {
            let take = |object| objects.push(Arc::new(object));
            list::list(&self.http, &resource, namespace, ApiOperation::List, params.clone(), take).await?;
        }
        Ok(sorted(objects))
    }
}

#[async_trait]
impl ClusterReader for ApiServer {
    async fn get(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
        let (informers, mut found) = (self.informers(&key.kind, Some(&key.namespace)), Vec::new());
        if informers.is_empty() {
            return self.request_object(key).await;
        }
        for informer in informers {
            found.extend(informer.read(|store| store.get(key)).await?);
        }
        Ok(sorted(found).pop())
    }

    async fn get_unfiltered(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
        match (self.get(key).await, self.informer(&key.kind, &key.namespace)) {
            (Ok(None), Some(informer)) if !informer.is_absent(key) => self.request_hidden_object(key).await,
            // RBAC may allow `get` without `list`.
            (Err(ClusterError::Forbidden { .. }), Some(_)) => self.request_object(key).await,
            (result, _) => result,
        }
    }

    fn of_other_tools(&self) -> Option<&dyn ClusterReader> {
        self.informers.get(&Kind::DEPLOYMENT)?;
        Some(self.of_other_tools.get_or_init(|| {
            let unmarked = |kind| WatchedKind::without_label(kind, WORKLOAD_LABEL).read_only();
            let mut watches = vec![unmarked(Kind::DEPLOYMENT), unmarked(Kind::SERVICE).indexed_by(PUBLISHES_UNREADY)];
            let others = watched_neighbours().filter(|kind| *kind != Kind::SERVICE).chain(ROUTE_NEIGHBOURS);
            watches.extend(others.map(|kind| unmarked(kind).optional()));
            self.watching(&watches)
        }))
    }

    fn of_stateful_sets(&self) -> Option<&dyn ClusterReader> {
        self.informers.get(&Kind::DEPLOYMENT)?;
        Some(
            self.of_stateful_sets
                .get_or_init(|| self.watching(&[WatchedKind::all(STATEFUL_SET).read_only().optional()])),
        )
    }

    async fn list(&self, kind: &Kind, namespace: Option<&str>) -> Result<Vec<Arc<Object>>, ClusterError> {
        let informers = self.informers(kind, namespace);
        if informers.is_empty() {
            return self.request_list(kind, namespace, ListParams::default()).await;
        }
        let mut objects = Vec::new();
        for informer in informers {
            objects.extend(informer.read(|store| store.list(namespace)).await?);
        }
        Ok(sorted(objects))
    }

    async fn keys(&self, kind: &Kind, namespace: Option<&str>) -> Result<Vec<ObjectKey>, ClusterError> {
        let informers = self.informers(kind, namespace);
        if informers.is_empty() {
            return Ok(self.list(kind, namespace).await?.iter().map(|object| object.key()).collect());
        }
        let mut keys = Vec::new();
        for informer in informers {
            keys.extend(informer.read(|store| store.keys(namespace)).await?);
        }
        keys.sort();
        keys.dedup();
        Ok(keys)
    }

    async fn list_where(
        &self,
        kind: &Kind,
        namespace: &str,
        field: &str,
        text: &str,
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        let namespace = one_or_all(namespace);
        let informers = self.informers(kind, namespace);
        if informers.is_empty() {
            return Ok(with_text(self.list(kind, namespace).await?, field, text));
        }
        let mut objects = Vec::new();
        for informer in informers {
            objects.extend(informer.read(|store| store.list_where(namespace, field, text)).await?);
        }
        Ok(sorted(objects))
    }

    async fn list_labelled(
        &self,
        kind: &Kind,
        namespace: Option<&str>,
        (name, value): (&str, &str),
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        if self.informers(kind, namespace).is_empty() {
            let params = ListParams::default().labels(&format!("{name}={value}"));
            return self.request_list(kind, namespace, params).await;
        }
        // The watch may have an index for the label.
        let field = format!("/metadata/labels/{}", name.replace('/', "~1"));
        self.list_where(kind, namespace.unwrap_or_default(), &field, value).await
    }

    async fn list_labelled_from_cache(
        &self,
        kind: &Kind,
        namespace: Option<&str>,
        (name, value): (&str, &str),
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        self.request_list(kind, namespace, ListParams::default().labels(&format!("{name}={value}")).match_any()).await
    }

    async fn get_from_server(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
        self.request_object(key).await
    }

    async fn list_labelled_from_server(
        &self,
        kind: &Kind,
        namespace: Option<&str>,
        (name, value): (&str, &str),
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        self.request_list(kind, namespace, ListParams::default().labels(&format!("{name}={value}"))).await
    }

    fn is_current(&self, kind: &Kind, namespace: &str) -> bool {
        self.informers(kind, Some(namespace)).iter().all(|informer| informer.is_current())
    }

    async fn serves(&self, kind: &Kind) -> Result<bool, ClusterError> {
        Ok(self.discovery.resource(kind).await?.is_some())
    }

    async fn preferred(&self, group: &str, kind: &str) -> Result<Option<Kind>, ClusterError> {
        self.request_preferred(group, kind).await
    }

    async fn token(&self, account: &ObjectKey, audience: &str) -> Result<String, ClusterError> {
        let collection = self.resource(&account.kind).await?.path(Some(&account.namespace));
        let body = json!({
            "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
            "spec": {"audiences": [audience], "expirationSeconds": TOKEN_SECONDS},
        });
        let path = format!("{collection}/{}/token", account.name);
        let created = ApiOperation::Create { body: &body };
        let response = self.writer.send_to(path, &RequestTarget::of(account), &created).await?;
        let token = response.body["status"]["token"].as_str().map(str::to_owned);
        token.ok_or_else(|| ClusterError::Unavailable { why: "the response has no token".to_owned() })
    }

    async fn log(&self, namespace: &str, window: LogWindow<'_>) -> Result<String, ClusterError> {
        let target = RequestTarget { kind: &Kind::POD, namespace, name: window.pod };
        let operation = ApiOperation::Log(LogParams {
            container: Some(window.container.to_owned()),
            since_time: Some(window.since),
            tail_lines: window.lines.try_into().ok(),
            limit_bytes: window.bytes.try_into().ok(),
            timestamps: true,
            ..LogParams::default()
        });
        let path = target.path_in(&*self.resource(&Kind::POD).await?);
        let text = |bytes: &[u8]| Ok(String::from_utf8_lossy(bytes).into_owned());
        Ok(self.http.send_with(path, &target, &operation, text).await?.body)
    }

    fn changes(&self) -> BoxStream<'static, ObjectKey> {
        self.changes.subscribe().boxed()
    }
}

/// Sorts by key. If two watches show an object, the newer version stays.
fn sorted(mut objects: Vec<Arc<Object>>) -> Vec<Arc<Object>> {
    let by_key = |one: &Object, other: &Object| (one.namespace(), one.name()).cmp(&(other.namespace(), other.name()));
    objects.sort_by(|one, other| {
        by_key(one, other).then_with(|| store::resource_version(other).cmp(&store::resource_version(one)))
    });
    objects.dedup_by(|one, other| by_key(one, other).is_eq());
    objects
}

/// Parses an object in a response. The items of a list have no `apiVersion` and `kind`.
fn parse_object(kind: &Kind, mut body: Value) -> Result<Object, ClusterError> {
    if let Some(fields) = body.as_object_mut() {
        fields.entry("apiVersion").or_insert_with(|| kind.api_version().into());
        fields.entry("kind").or_insert_with(|| kind.kind.as_ref().into());
    }
    Object::from_value(body).map_err(|why| ClusterError::Unavailable { why: format!("invalid response: {why}") })
}

//! Requests to the API server.
//!
//! kube's `Api` returns neither the status code nor the headers. Serin needs both: `201` means that
//! an apply created the object, and `Retry-After` may come without a body.

use std::sync::Arc;
use std::time::Duration;

use kube::api::{DeleteParams, GetParams, ListParams, LogParams, Patch, PatchParams, PostParams, Preconditions};
use kube::client::Body;
use kube::core::request::Request;
use serde_json::{Map, Value};

use super::discovery::Resource;
use super::error::{self, ErrorResponse};
use super::options::RequestObserver;
use crate::ClusterError;
use serin_base::chain::Chain;
use serin_base::ids::Uid;
use serin_base::object::{FieldManager, Kind, ObjectKey, Part};

/// The time limit of a read.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A release waits for the log of its tests, and a kubelet may be unreachable.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);

/// The time limit of a write. The API server waits up to 30 s for an admission webhook, and may
/// then ignore it. If Serin gave up earlier, the write would never succeed.
const WRITE_TIMEOUT: Duration = Duration::from_secs(35);

/// The result of a request, for metrics.
#[derive(Clone, Copy, Debug)]
pub struct RequestOutcome<'a> {
    /// The RBAC verb. Discovery counts as `get`.
    pub verb: &'static str,
    /// The kind of the object.
    pub kind: &'a Kind,
    /// `ok`, or [`ClusterError::kind`].
    pub result: &'static str,
}

/// The object or collection of a request.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestTarget<'a> {
    pub(super) kind: &'a Kind,
    /// Empty for all namespaces.
    pub(super) namespace: &'a str,
    /// Empty for a collection.
    pub(super) name: &'a str,
}

impl<'a> RequestTarget<'a> {
    pub(super) fn of(key: &'a ObjectKey) -> Self {
        Self { kind: &key.kind, namespace: &key.namespace, name: &key.name }
    }

    pub(super) fn collection(kind: &'a Kind, namespace: Option<&'a str>) -> Self {
        Self { kind, namespace: namespace.unwrap_or_default(), name: "" }
    }

    /// The path of the collection.
    pub(super) fn path_in(&self, resource: &Resource) -> String {
        resource.path(Some(self.namespace).filter(|namespace| !namespace.is_empty()))
    }

    pub(super) fn key(&self) -> ObjectKey {
        ObjectKey::new(self.kind.clone(), self.namespace, self.name)
    }
}

/// Whether the server stores the result of an apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ApplyMode {
    Persist,
    DryRun,
}

#[derive(Debug)]
pub(super) enum ApiOperation<'a> {
    Get,
    List(ListParams),
    Log(LogParams),
    /// Lists the metadata only.
    ListNames(ListParams),
    Create {
        body: &'a Value,
    },
    Apply {
        manager: FieldManager,
        force: bool,
        part: Part,
        body: &'a Map<String, Value>,
        mode: ApplyMode,
    },
    Merge {
        patch: &'a Value,
        part: Part,
        mode: ApplyMode,
    },
    Delete {
        uid: &'a Uid,
    },
}

impl ApiOperation<'_> {
    fn verb(&self) -> &'static str {
        match self {
            Self::Get | Self::Log(_) => "get",
            Self::List(_) | Self::ListNames(_) => "list",
            Self::Create { .. } => "create",
            Self::Apply { .. } | Self::Merge { .. } => "patch",
            Self::Delete { .. } => "delete",
        }
    }

    fn timeout(&self) -> Duration {
        match self {
            Self::Get | Self::List(_) | Self::ListNames(_) => REQUEST_TIMEOUT,
            Self::Log(_) => LOG_TIMEOUT,
            Self::Create { .. } | Self::Apply { .. } | Self::Merge { .. } | Self::Delete { .. } => WRITE_TIMEOUT,
        }
    }
}

/// A successful response.
#[derive(Debug)]
pub(super) struct ApiResponse<B = Value> {
    /// Whether the status is `201 Created`.
    pub(super) is_created: bool,
    pub(super) body: B,
}

/// An HTTP client for the API server, with timeout and metrics.
#[derive(Clone)]
pub(super) struct Http {
    pub(super) client: kube::Client,
    observer: Option<RequestObserver>,
    /// The user to impersonate.
    user: Option<Arc<str>>,
}

impl Http {
    pub(super) fn new(client: kube::Client, observer: Option<RequestObserver>) -> Self {
        Self { client, observer, user: None }
    }

    /// The same client, impersonating a user. For a ServiceAccount, the server adds its groups.
    pub(super) fn as_user(&self, user: &str) -> Self {
        Self { user: Some(user.into()), ..self.clone() }
    }

    pub(super) async fn send(
        &self,
        target: &RequestTarget<'_>,
        resource: &Resource,
        operation: &ApiOperation<'_>,
    ) -> Result<ApiResponse, ClusterError> {
        self.send_to(target.path_in(resource), target, operation).await
    }

    /// Like [`Self::send`], for any path.
    pub(super) async fn send_to(
        &self,
        path: String,
        target: &RequestTarget<'_>,
        operation: &ApiOperation<'_>,
    ) -> Result<ApiResponse, ClusterError> {
        self.send_with(path, target, operation, |text| serde_json::from_slice(text)).await
    }

    /// Like [`Self::send_to`], but `read` parses the body.
    pub(super) async fn send_with<B>(
        &self,
        path: String,
        target: &RequestTarget<'_>,
        operation: &ApiOperation<'_>,
        read: impl FnOnce(&[u8]) -> serde_json::Result<B>,
    ) -> Result<ApiResponse<B>, ClusterError> {
        let (verb, limit) = (operation.verb(), operation.timeout());
        let result = match tokio::time::timeout(limit, self.exchange(path, target, operation, read)).await {
            Ok(result) => result,
            Err(_) => Err(ClusterError::Unavailable { why: format!("no response within {limit:?}") }),
        };
        self.observe(verb, target.kind, result.as_ref().err());
        result
    }

    /// Reports a request to the observer.
    pub(super) fn observe(&self, verb: &'static str, kind: &Kind, error: Option<&ClusterError>) {
        if let Some(observer) = &self.observer {
            observer(&RequestOutcome { verb, kind, result: error.map_or("ok", ClusterError::kind) });
        }
    }

    async fn exchange<B>(
        &self,
        path: String,
        target: &RequestTarget<'_>,
        operation: &ApiOperation<'_>,
        read: impl FnOnce(&[u8]) -> serde_json::Result<B>,
    ) -> Result<ApiResponse<B>, ClusterError> {
        let request = Request::new(path);
        let name = target.name;
        let built = match operation {
            ApiOperation::Get => request.get(name, &GetParams::default()),
            ApiOperation::Log(params) => request.logs(name, params),
            ApiOperation::List(params) => request.list(params),
            ApiOperation::ListNames(params) => request.list_metadata(params),
            ApiOperation::Create { body } => {
                let params = PostParams { field_manager: Some("serin".into()), ..PostParams::default() };
                request.create(&params, body.to_string().into_bytes())
            }
            ApiOperation::Apply { manager, force, part, body, mode } => {
                let mut params = PatchParams::apply(manager.as_str());
                params.force = *force;
                params.dry_run = *mode == ApplyMode::DryRun;
                let patch = Patch::Apply(body);
                match part {
                    Part::Main => request.patch(name, &params, &patch),
                    Part::Status => request.patch_subresource("status", name, &params, &patch),
                }
            }
            ApiOperation::Merge { patch, part, mode } => {
                let params = PatchParams {
                    dry_run: *mode == ApplyMode::DryRun,
                    field_manager: Some(FieldManager::Rollout.as_str().into()),
                    ..Default::default()
                };
                let patch = Patch::Merge(patch);
                match part {
                    Part::Main => request.patch(name, &params, &patch),
                    Part::Status => request.patch_subresource("status", name, &params, &patch),
                }
            }
            ApiOperation::Delete { uid } => {
                let uid = Preconditions { uid: Some(uid.as_str().into()), resource_version: None };
                request.delete(name, &DeleteParams::background().preconditions(uid))
            }
        };
        let invalid = |why: String| ClusterError::Invalid { key: target.key(), why };
        let mut request = built.map_err(|error| invalid(Chain(&error).to_string()))?;
        if let Some(user) = &self.user {
            let user = user.parse().map_err(|_| invalid(format!("invalid user name {user:?}")))?;
            request.headers_mut().insert("impersonate-user", user);
        }
        let unreachable = |error: kube::Error| ClusterError::Unavailable { why: Chain(&error).to_string() };
        let response = self.client.send(request.map(Body::from)).await.map_err(unreachable)?;
        let code = response.status().as_u16();
        let retry_after = response.headers().get("retry-after").and_then(|value| value.to_str().ok()?.parse().ok());
        let bytes = response.into_body().collect_bytes().await.map_err(unreachable)?;
        if !(200..300).contains(&code) {
            let response = ErrorResponse { code, retry_after_seconds: retry_after, body: &bytes };
            return Err(error::from_response(operation.verb(), target, &response));
        }
        let body =
            read(&bytes).map_err(|error| ClusterError::Unavailable { why: format!("invalid response: {error}") })?;
        Ok(ApiResponse { is_created: code == 201, body })
    }
}

//! What only commands ask the API server: the user, its rights, the time, the schemas, and the
//! metrics of pods.

use jiff::Timestamp;
use kube::api::GetParams;
use kube::client::Body;
use kube::core::request::Request;
use serde_json::{Value, json};

use super::ApiServer;
use super::request::{ApiOperation, REQUEST_TIMEOUT, RequestTarget};
use crate::{ClusterError, if_served};
use serin_base::chain::Chain;
use serin_base::object::{Kind, Object};

/// A right, in the words of RBAC.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccessRight {
    /// The namespace. `None`: all namespaces.
    pub namespace: Option<String>,
    /// The API group. Empty for the core group.
    pub group: String,
    /// The plural of the kind, with the subresource: `deployments`, `agentruntimes/status`.
    pub resource: String,
    /// The name of the object. `None`: all objects.
    pub name: Option<String>,
    /// `get`, `list`, `watch`, `create`, `patch`, `delete`, ...
    pub verb: String,
}

/// The version and the clock of an API server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerInfo {
    /// Such as `v1.34.1`.
    pub version: String,
    /// The time of its response, in whole seconds. `None`: a proxy has removed it.
    pub time: Option<Timestamp>,
}

impl ApiServer {
    /// The version and the clock of the server.
    ///
    /// # Errors
    /// If the server does not answer.
    pub async fn info(&self) -> Result<ServerInfo, ClusterError> {
        let unavailable = |why: String| ClusterError::Unavailable { why };
        let request = Request::new("").get("version", &GetParams::default());
        let request = request.map_err(|error| unavailable(Chain(&error).to_string()))?;
        let response = tokio::time::timeout(REQUEST_TIMEOUT, self.http.client.send(request.map(Body::from))).await;
        let response = response.map_err(|_| unavailable(format!("no response within {REQUEST_TIMEOUT:?}")))?;
        let response = response.map_err(|error| unavailable(Chain(&error).to_string()))?;
        let (status, date) = (response.status(), response.headers().get("date").cloned());
        let body = response.into_body().collect_bytes().await;
        let body = body.map_err(|error| unavailable(Chain(&error).to_string()))?;
        if !status.is_success() {
            return Err(unavailable(format!("{status} {}", String::from_utf8_lossy(&body).trim())));
        }
        let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
        let time = date.and_then(|date| jiff::fmt::rfc2822::parse(date.to_str().ok()?).ok());
        Ok(ServerInfo {
            version: answer["gitVersion"].as_str().unwrap_or("of unknown version").to_owned(),
            time: time.map(|time| time.timestamp()),
        })
    }

    /// The metrics of a pod, read through the API server.
    ///
    /// # Errors
    /// If the user has no right for `pods/proxy`, or the pod does not answer.
    pub async fn pod_metrics(&self, pod: &Object, port: u16) -> Result<String, ClusterError> {
        self.text_of_pod(pod, &format!(":{port}/proxy/metrics")).await
    }

    /// The last lines that a container has logged.
    pub async fn pod_log(&self, pod: &Object, container: &str, lines: u32) -> Result<String, ClusterError> {
        self.text_of_pod(pod, &format!("/log?container={container}&tailLines={lines}")).await
    }

    async fn text_of_pod(&self, pod: &Object, suffix: &str) -> Result<String, ClusterError> {
        let unavailable = |why: String| ClusterError::Unavailable { why };
        let path = format!("/api/v1/namespaces/{}/pods/{}{suffix}", pod.namespace(), pod.name());
        let request = hyper::Request::get(path).body(Vec::new());
        let request = request.map_err(|error| unavailable(Chain(&error).to_string()))?;
        let answer = tokio::time::timeout(REQUEST_TIMEOUT, self.http.client.request_text(request)).await;
        let answer = answer.map_err(|_| unavailable(format!("no response within {REQUEST_TIMEOUT:?}")))?;
        answer.map_err(|error| unavailable(Chain(&error).to_string()))
    }

    /// The name of the user that this client is logged in as. `None`: the server is too old to say.
    ///
    /// # Errors
    /// If the credentials are not accepted, or the server does not answer.
    pub async fn user(&self) -> Result<Option<String>, ClusterError> {
        let review = self.review("authentication.k8s.io/v1", "SelfSubjectReview", json!({})).await;
        Ok(if_served(review)?["status"]["userInfo"]["username"].as_str().map(str::to_owned))
    }

    /// Whether this client has a right.
    ///
    /// # Errors
    /// If the server does not answer.
    pub async fn allows(&self, right: &AccessRight) -> Result<bool, ClusterError> {
        let (resource, subresource) = right.resource.split_once('/').unwrap_or((&right.resource, ""));
        let attributes = json!({
            "namespace": right.namespace.as_deref().unwrap_or_default(),
            "group": right.group,
            "resource": resource,
            "subresource": subresource,
            "name": right.name.as_deref().unwrap_or_default(),
            "verb": right.verb,
        });
        let spec = json!({"resourceAttributes": attributes});
        let review = self.review("authorization.k8s.io/v1", "SelfSubjectAccessReview", spec).await?;
        Ok(review["status"]["allowed"].as_bool() == Some(true))
    }

    async fn review(&self, api_version: &str, kind: &str, spec: Value) -> Result<Value, ClusterError> {
        let body = json!({"apiVersion": api_version, "kind": kind, "spec": spec});
        let path = format!("/apis/{api_version}/{}s", kind.to_lowercase());
        let kind = Kind::from_api_version(api_version, kind);
        let target = RequestTarget::collection(&kind, None);
        Ok(self.writer.send_to(path, &target, &ApiOperation::Create { body: &body }).await?.body)
    }

    /// The plural of a kind in the preferred version of its group. `None`: the server does not
    /// serve it.
    ///
    /// # Errors
    /// If the server does not answer.
    pub async fn plural(&self, group: &str, kind: &str) -> Result<Option<String>, ClusterError> {
        let Some(kind) = self.request_preferred(group, kind).await? else { return Ok(None) };
        Ok(self.discovery.resource(&kind).await?.map(|resource| resource.plural().to_owned()))
    }

    pub(super) async fn request_preferred(&self, group: &str, kind: &str) -> Result<Option<Kind>, ClusterError> {
        let version = match group {
            "" => "v1".to_owned(),
            group => match self.read("/apis", group).await? {
                Some(found) => found["preferredVersion"]["version"].as_str().unwrap_or_default().to_owned(),
                None => return Ok(None),
            },
        };
        Ok(Some(Kind::from_api_version(&format!("{group}/{version}"), kind)))
    }

    /// The schema of a custom resource as the server uses it. Every user may read it. `None`: the
    /// server does not serve the kind.
    ///
    /// # Errors
    /// If the server does not answer.
    pub async fn schema(&self, kind: &Kind) -> Result<Option<Value>, ClusterError> {
        let Some(mut page) = self.read(&format!("/openapi/v3/apis/{}", kind.group), &kind.version).await? else {
            return Ok(None);
        };
        let Some(schemas) = page["components"]["schemas"].as_object_mut() else { return Ok(None) };
        let is_kind = |schema: &&mut Value| {
            let kinds = schema["x-kubernetes-group-version-kind"].as_array();
            kinds.is_some_and(|kinds| kinds.iter().any(|found| found["kind"] == *kind.kind))
        };
        Ok(schemas.values_mut().find(is_kind).map(Value::take))
    }

    /// Reads the document `name` below `path`. `None`: not found.
    async fn read(&self, path: &str, name: &str) -> Result<Option<Value>, ClusterError> {
        let kind = Kind::from_api_version("v1", "APIResourceList");
        let target = RequestTarget { kind: &kind, namespace: "", name };
        match self.http.send_to(path.to_owned(), &target, &ApiOperation::Get).await {
            Ok(response) => Ok(Some(response.body)),
            Err(ClusterError::NotServed { .. } | ClusterError::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

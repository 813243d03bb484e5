//! Which kinds the server serves, and their paths.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use super::request::{ApiOperation, Http, RequestTarget};
use crate::ClusterError;
use serin_base::object::Kind;

/// The API resource of a kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Resource {
    pub(super) kind: Kind,
    plural: String,
    is_namespaced: bool,
}

impl Resource {
    /// The plural of the kind, as in paths and in RBAC.
    pub(super) fn plural(&self) -> &str {
        &self.plural
    }

    /// Whether its objects are in namespaces.
    pub(super) fn is_namespaced(&self) -> bool {
        self.is_namespaced
    }

    /// The path of the collection, in one namespace or in all.
    pub(super) fn path(&self, namespace: Option<&str>) -> String {
        let root = root(&self.kind);
        match namespace.filter(|_| self.is_namespaced) {
            Some(namespace) => format!("{root}/namespaces/{namespace}/{}", self.plural),
            None => format!("{root}/{}", self.plural),
        }
    }
}

/// The resources of the server, cached for each group and version. A missing kind is looked up
/// again after `recheck`.
pub(super) struct Discovery {
    http: Http,
    recheck: Duration,
    groups: Mutex<HashMap<String, Arc<tokio::sync::Mutex<Group>>>>,
}

#[derive(Default)]
struct Group {
    looked_up: Option<Instant>,
    resources: HashMap<String, Arc<Resource>>,
}

impl Discovery {
    pub(super) fn new(http: Http, recheck: Duration) -> Self {
        Self { http, recheck, groups: Mutex::default() }
    }

    /// The resource of `kind`, or `None` if the server does not serve it.
    pub(super) async fn resource(&self, kind: &Kind) -> Result<Option<Arc<Resource>>, ClusterError> {
        let group = self.group(kind);
        // Locked during the request, so that concurrent callers share it.
        let mut group = group.lock().await;
        if let Some(resource) = group.resources.get(kind.kind.as_ref()) {
            return Ok(Some(resource.clone()));
        }
        if group.looked_up.is_none_or(|time| time.elapsed() >= self.recheck) {
            group.resources = self.look_up(kind).await?;
            group.looked_up = Some(Instant::now());
        }
        Ok(group.resources.get(kind.kind.as_ref()).cloned())
    }

    /// Forgets the group of `kind`, because a known path returned an error.
    pub(super) async fn forget(&self, kind: &Kind) {
        *self.group(kind).lock().await = Group::default();
    }

    fn group(&self, kind: &Kind) -> Arc<tokio::sync::Mutex<Group>> {
        let mut groups = self.groups.lock();
        groups.entry(kind.api_version()).or_default().clone()
    }

    async fn look_up(&self, kind: &Kind) -> Result<HashMap<String, Arc<Resource>>, ClusterError> {
        let root = root(kind);
        let (parent, name) = root.rsplit_once('/').unwrap_or_default();
        let target = RequestTarget { kind, namespace: "", name };
        let body = match self.http.send_to(parent.to_owned(), &target, &ApiOperation::Get).await {
            Ok(answer) => answer.body,
            // The group or version does not exist.
            Err(ClusterError::NotServed { .. } | ClusterError::NotFound { .. }) => return Ok(HashMap::new()),
            Err(error) => return Err(error),
        };
        Ok(resources_in(kind, &body))
    }
}

/// The resources in an `APIResourceList`.
fn resources_in(kind: &Kind, body: &Value) -> HashMap<String, Arc<Resource>> {
    let listed = body["resources"].as_array().into_iter().flatten();
    let resources = listed.filter_map(|entry| {
        let (plural, name) = (entry["name"].as_str()?, entry["kind"].as_str()?);
        // Skips subresources such as `deployments/status`.
        (!plural.contains('/')).then(|| {
            let kind = Kind { kind: name.to_owned().into(), ..kind.clone() };
            let is_namespaced = entry["namespaced"].as_bool().unwrap_or(false);
            (name.to_owned(), Arc::new(Resource { kind, plural: plural.to_owned(), is_namespaced }))
        })
    });
    resources.collect()
}

/// The path of a group and version.
fn root(kind: &Kind) -> String {
    if kind.group.is_empty() {
        format!("/api/{}", kind.version)
    } else {
        format!("/apis/{}/{}", kind.group, kind.version)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn subresources_are_skipped() {
        let body = json!({"resources": [
            {"name": "deployments", "kind": "Deployment", "namespaced": true},
            {"name": "deployments/scale", "kind": "Scale", "namespaced": true},
        ]});
        let resources = resources_in(&Kind::DEPLOYMENT, &body);
        assert_eq!(resources.len(), 1);
        let deployments = &resources["Deployment"];
        assert_eq!(deployments.path(None), "/apis/apps/v1/deployments");
        assert_eq!(deployments.path(Some("shop")), "/apis/apps/v1/namespaces/shop/deployments");
    }

    #[test]
    fn cluster_scoped_resources_have_no_namespace_in_their_path() {
        let body = json!({"resources": [{"name": "nodes", "kind": "Node", "namespaced": false}]});
        let nodes = &resources_in(&Kind::SERVICE, &body)["Node"];
        assert_eq!(nodes.path(Some("shop")), "/api/v1/nodes");
    }
}

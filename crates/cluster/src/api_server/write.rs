//! Writes to the API server.

use std::sync::Arc;

use async_trait::async_trait;
use serde_json::{Value, json};

use super::request::{ApiOperation, ApiResponse, ApplyMode, RequestTarget};
use super::{ApiServer, events, parse_object};
use crate::{Cluster, ClusterError};
use serin_base::ids::Uid;
use serin_base::object::{Apply, EventRecord, Expect, FieldManager, Kind, MergePatch, Object, ObjectKey, Part};

/// A resource version that no object has. The server ignores the resource version of an apply that
/// creates an object. If the object exists, another version than its own is a conflict.
const UNUSED_VERSION: &str = "9223372036854775807";

impl ApiServer {
    /// The same server, with the writes and the rights of another user.
    pub fn as_user(&self, user: &str) -> Self {
        Self { writer: self.http.as_user(user), ..self.clone() }
    }

    /// Creates an object that nobody applies later. That needs only the permission `create`.
    pub async fn post(&self, object: &Object) -> Result<Arc<Object>, ClusterError> {
        let response = self.send(&object.key(), &ApiOperation::Create { body: &object.clone().into_value() }).await?;
        self.store(&object.kind(), response.body)
    }

    /// Patches an object, whatever its resource version is.
    pub async fn merge(&self, key: &ObjectKey, patch: &Value) -> Result<(), ClusterError> {
        self.send(key, &ApiOperation::Merge { patch, part: Part::Main, mode: ApplyMode::Persist }).await.map(drop)
    }

    /// Refuses to apply a cluster-scoped object. The rules of a source and the rights of a tenant
    /// are for namespaces, and the deletion of a Namespace would delete everything in it.
    async fn check_scope(&self, key: &ObjectKey) -> Result<(), ClusterError> {
        if self.resource(&key.kind).await?.is_namespaced() {
            return Ok(());
        }
        let why = "cluster-scoped objects are not supported; apply it with kubectl".to_owned();
        Err(ClusterError::Invalid { key: key.clone(), why })
    }

    async fn send(&self, key: &ObjectKey, operation: &ApiOperation<'_>) -> Result<ApiResponse, ClusterError> {
        let resource = self.resource(&key.kind).await?;
        let result = self.writer.send(&RequestTarget::of(key), &resource, operation).await;
        if let Err(ClusterError::NotServed { .. }) = result {
            self.discovery.forget(&key.kind).await;
        }
        result
    }

    /// Makes the answer to a write visible to reads.
    fn store(&self, kind: &Kind, body: Value) -> Result<Arc<Object>, ClusterError> {
        let object = Arc::new(parse_object(kind, body)?);
        for informer in self.informers(kind, Some(object.namespace())) {
            informer.update(|store| store.written(&object));
        }
        Ok(object)
    }

    /// Creates an object. If another client has created it first, that object stays unchanged.
    async fn create(&self, key: &ObjectKey, write: &Apply) -> Result<ApiResponse, ClusterError> {
        // Check the name first. Admission runs before the check for a conflict, so its refusal
        // could hide that the name is taken.
        let is_absent = self.informer(&key.kind, &key.namespace).is_some_and(|informer| informer.is_absent(key));
        if !is_absent && self.request_hidden_object(key).await?.is_some() {
            return Err(ClusterError::Exists { key: key.clone() });
        }
        // Create only the Lease with a POST. The server records a POST as an update, so no later
        // apply could remove a field. The elector only patches its Lease.
        let result = if (&key.kind, write.manager, write.part) == (&Kind::LEASE, FieldManager::Rollout, Part::Main) {
            self.send(key, &ApiOperation::Create { body: &write.object.clone().into_value() }).await
        } else {
            self.apply_new(key, write, ApplyMode::Persist).await
        };
        self.hidden_names.add_taken(key).await;
        result
    }

    /// Applies to an object that must not exist. Server-side apply has no such condition, and two
    /// processes with the same field manager have no conflict of fields. See [`UNUSED_VERSION`].
    async fn apply_new(&self, key: &ObjectKey, write: &Apply, mode: ApplyMode) -> Result<ApiResponse, ClusterError> {
        let Apply { object, manager, part, expect: _ } = write;
        let mut object = object.clone();
        // A dry run changes nothing, and its result would keep this version.
        if mode == ApplyMode::Persist {
            object.set(&["metadata", "resourceVersion"], UNUSED_VERSION);
        }
        let operation =
            ApiOperation::Apply { manager: *manager, force: false, part: *part, body: object.fields(), mode };
        match self.send(key, &operation).await {
            Ok(response) if response.is_created || *part == Part::Status => Ok(response),
            Ok(_) | Err(ClusterError::Conflict { .. }) => Err(ClusterError::Exists { key: key.clone() }),
            Err(error) => Err(error),
        }
    }

    /// Applies to the object with the expected uid. For another uid the server reports a conflict
    /// or an immutable field.
    async fn apply_existing(
        &self,
        key: &ObjectKey,
        write: &Apply,
        uid: &Uid,
        mode: ApplyMode,
    ) -> Result<ApiResponse, ClusterError> {
        let mut object = write.object.clone();
        object.set(&["metadata", "uid"], uid.as_str());
        let Apply { manager, part, .. } = write;
        let operation =
            ApiOperation::Apply { manager: *manager, force: true, part: *part, body: object.fields(), mode };
        self.send(key, &operation).await.map_err(|error| match error {
            ClusterError::Invalid { key, why } if why.contains("metadata.uid: ") => ClusterError::Conflict { key, why },
            error => error,
        })
    }
}

#[async_trait]
impl Cluster for ApiServer {
    fn acting_as(self: Arc<Self>, user: &str) -> Arc<dyn Cluster> {
        Arc::new(self.as_user(user))
    }

    async fn apply(&self, write: &Apply) -> Result<Arc<Object>, ClusterError> {
        let key = write.object.key();
        self.check_scope(&key).await?;
        let response = match &write.expect {
            Expect::Absent => self.create(&key, write).await?,
            Expect::Uid(uid) => self.apply_existing(&key, write, uid, ApplyMode::Persist).await?,
        };
        self.store(&key.kind, response.body)
    }

    async fn preview(&self, write: &Apply) -> Result<Arc<Object>, ClusterError> {
        let key = write.object.key();
        self.check_scope(&key).await?;
        let response = match &write.expect {
            Expect::Absent => self.apply_new(&key, write, ApplyMode::DryRun).await?,
            Expect::Uid(uid) => self.apply_existing(&key, write, uid, ApplyMode::DryRun).await?,
        };
        parse_object(&key.kind, response.body).map(Arc::new)
    }

    async fn patch(&self, write: &MergePatch) -> Result<Arc<Object>, ClusterError> {
        let mut patch = write.patch.clone();
        let Some(fields) = patch.as_object_mut() else {
            return Err(ClusterError::Invalid { key: write.key.clone(), why: "the patch must be an object".into() });
        };
        let metadata = fields.entry("metadata").or_insert_with(|| json!({}));
        if let Some(metadata) = metadata.as_object_mut() {
            metadata.insert("uid".into(), write.uid.as_str().into());
            metadata.insert("resourceVersion".into(), write.resource_version.as_str().into());
        }
        let response = self
            .send(&write.key, &ApiOperation::Merge { patch: &patch, part: write.part, mode: ApplyMode::Persist })
            .await?;
        self.store(&write.key.kind, response.body)
    }

    async fn preview_patch(&self, _: &Object, write: &MergePatch) -> Result<Arc<Object>, ClusterError> {
        let operation = ApiOperation::Merge { patch: &write.patch, part: write.part, mode: ApplyMode::DryRun };
        parse_object(&write.key.kind, self.send(&write.key, &operation).await?.body).map(Arc::new)
    }

    async fn delete(&self, key: &ObjectKey, uid: &Uid) -> Result<(), ClusterError> {
        match self.send(key, &ApiOperation::Delete { uid }).await {
            // The object has finalizers and still exists.
            Ok(response) if response.body["metadata"]["uid"].is_string() => {
                self.store(&key.kind, response.body)?;
                return Ok(());
            }
            Ok(_) | Err(ClusterError::NotFound { .. }) => {}
            Err(error @ ClusterError::Conflict { .. }) => {
                // Usually there is a new object with another uid.
                if self.request_object(key).await?.is_some_and(|live| live.uid().as_ref() == Some(uid)) {
                    return Err(error);
                }
            }
            Err(error) => return Err(error),
        }
        for informer in self.informers(&key.kind, Some(&key.namespace)) {
            informer.update(|store| store.deleted(key, uid));
        }
        Ok(())
    }

    async fn record(&self, event: &EventRecord) -> Result<(), ClusterError> {
        events::record(&self.http, event).await
    }
}

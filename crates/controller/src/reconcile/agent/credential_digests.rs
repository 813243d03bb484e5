//! Digests of the credentials of Providers, for the config hash of the pods that use them.
//!
//! Secrets with the credentials label are watched. Other Secrets are read one by one and cached,
//! because a rollout has a pass every few seconds.
//!
//! A digest that is missing for a moment would replace all pods twice. So a failed read returns the
//! last digest. Without a last digest, the pass fails and is retried. Only a Secret that does not
//! exist, or that Serin may not read, has no digest.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

use crate::telemetry::event;
use serin_base::ids::Digest;
use serin_base::object::{Object, ObjectKey};
use serin_cluster::{ClusterError, ClusterReader};

/// How long the digest of an unwatched Secret is cached. Shorter than the resync interval, so that
/// each resync reads the Secret.
const CACHED_FOR: SignedDuration = SignedDuration::from_secs(300);

/// The last digest of each credential.
#[derive(Default)]
pub struct CredentialDigests(Mutex<BTreeMap<ObjectKey, CachedDigest>>);

#[derive(Clone)]
struct CachedDigest {
    /// `None`: the Secret does not exist, or Serin may not read it.
    digest: Option<Digest>,
    read_at: Timestamp,
}

impl CredentialDigests {
    /// The digests of the credentials of `providers`, by Secret.
    pub async fn of_providers(
        &self,
        providers: &[Arc<Object>],
        cluster: &dyn ClusterReader,
        now: Timestamp,
    ) -> Result<BTreeMap<ObjectKey, Digest>, ClusterError> {
        let mut digests = BTreeMap::new();
        for secret in providers.iter().filter_map(|provider| serin_workload::secret_in_use(provider)) {
            if let Some(digest) = self.digest(&secret, cluster, now).await? {
                digests.insert(secret, digest);
            }
        }
        Ok(digests)
    }

    async fn digest(
        &self,
        secret: &ObjectKey,
        cluster: &dyn ClusterReader,
        now: Timestamp,
    ) -> Result<Option<Digest>, ClusterError> {
        if let Ok(Some(watched)) = cluster.get(secret).await {
            return Ok(self.store(secret, Some(serin_workload::credential_digest(&watched)), now));
        }
        let known = self.0.lock().get(secret).cloned();
        // If the clock was set back, `read_at` can be in the future. Then the Secret is read again.
        if let Some(CachedDigest { digest, .. }) =
            known.as_ref().filter(|known| known.read_at <= now && now.duration_since(known.read_at) < CACHED_FOR)
        {
            return Ok(digest.clone());
        }
        match cluster.get_unfiltered(secret).await {
            Ok(found) => Ok(self.store(secret, found.map(|found| serin_workload::credential_digest(&found)), now)),
            Err(error @ (ClusterError::Forbidden { .. } | ClusterError::NotServed { .. })) => {
                if known.is_none() {
                    event::rollout::credential_unreadable(secret, &error);
                }
                Ok(self.store(secret, known.and_then(|known| known.digest), now))
            }
            Err(error) => known.map(|known| known.digest).ok_or(error),
        }
    }

    fn store(&self, secret: &ObjectKey, digest: Option<Digest>, now: Timestamp) -> Option<Digest> {
        self.0.lock().insert(secret.clone(), CachedDigest { digest: digest.clone(), read_at: now });
        digest
    }
}

//! The signing keys of OIDC issuers, for agents with `spec.externalAuth.oidc`.
//!
//! Agents with the same issuer share them, so a slow issuer delays one pass at a time.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

use crate::reconcile::{Controller, Task};
use serin_api::duration::after;
use serin_base::ids::AgentKey;
use serin_base::object::Object;
use serin_engine::SigningKeysResult;
use serin_engine::input::world::World;

/// The field of an AgentRuntime with the issuer.
const ISSUER: &str = "/spec/externalAuth/oidc/issuer";

/// How often the keys are read again, as in the Omnia operator.
const REFRESH: SignedDuration = SignedDuration::from_hours(6);

/// How long until the next attempt after an error.
const RETRY: SignedDuration = SignedDuration::from_mins(1);

/// The keys of each issuer.
#[derive(Default)]
pub(super) struct SigningKeys(Mutex<BTreeMap<String, IssuerKeys>>);

struct IssuerKeys {
    /// `None` during the first attempt.
    result: Option<SigningKeysResult>,
    due: Timestamp,
}

impl SigningKeys {
    /// Whether the caller has to read the keys now. No other caller has to until [`RETRY`] is over.
    fn begin(&self, issuer: &str, now: Timestamp) -> bool {
        let mut issuers = self.0.lock();
        // Forget the issuers that no agent uses any more. An agent asks for its issuer at each
        // pass.
        issuers.retain(|_, keys| now < after(keys.due, REFRESH));
        let keys = issuers.entry(issuer.to_owned()).or_insert(IssuerKeys { result: None, due: now });
        let is_due = keys.due <= now;
        if is_due {
            keys.due = after(now, RETRY);
        }
        is_due
    }

    /// Stores the result of an attempt. After an error, the old keys stay.
    fn finish(&self, issuer: &str, result: SigningKeysResult, now: Timestamp) {
        let mut issuers = self.0.lock();
        let Some(keys) = issuers.get_mut(issuer) else { return };
        if result.is_ok() {
            keys.due = after(now, REFRESH);
        }
        if result.is_ok() || !matches!(keys.result, Some(Ok(_))) {
            keys.result = Some(result);
        }
    }
}

impl Controller {
    /// The signing keys of the issuer that an agent accepts. `None`: it accepts none, or another
    /// pass is reading them.
    pub(super) async fn signing_keys_of(&self, agent: &Object) -> Option<SigningKeysResult> {
        let issuer = agent.text(ISSUER)?;
        let now = self.clock.now();
        if self.agents.signing_keys.begin(issuer, now) {
            let result = self.metric_source.signing_keys(issuer).await;
            self.agents.signing_keys.finish(issuer, result.map(Arc::from), now);
        }
        self.agents.signing_keys.0.lock().get(issuer)?.result.clone()
    }

    /// The next pass over an agent whose issuer has not answered yet.
    pub(super) fn retry_for_signing_keys(&self, agent: &AgentKey, world: &World) -> Option<(Task, Timestamp)> {
        let is_missing = world.agent.text(ISSUER).is_some() && !matches!(world.references.signing_keys, Some(Ok(_)));
        is_missing.then(|| self.later(Task::Agent(agent.clone()), RETRY))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_pass_reads_the_keys_and_an_error_keeps_the_old_ones() {
        let (all, issuer) = (SigningKeys::default(), "https://issuer");
        let result = || all.0.lock()[issuer].result.clone();
        let mut now = Timestamp::UNIX_EPOCH;
        assert!(all.begin(issuer, now) && !all.begin(issuer, now));
        all.finish(issuer, Err("down".to_owned()), now);
        assert_eq!(result(), Some(Err("down".to_owned())));
        now = after(now, RETRY);
        assert!(all.begin(issuer, now));
        all.finish(issuer, Ok(Arc::from("keys")), now);
        assert!(!all.begin(issuer, after(now, RETRY)));
        now = after(now, REFRESH);
        assert!(all.begin(issuer, now));
        all.finish(issuer, Err("down".to_owned()), now);
        assert_eq!(result(), Some(Ok(Arc::from("keys"))));
    }
}

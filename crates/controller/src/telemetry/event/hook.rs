//! Webhooks of git hosts.

use tracing::{debug, info, warn};

use crate::telemetry::{HookResult, Metrics};
use serin_base::ids::SourceName;

/// A delivery was answered. `source` is `None` if no source with a webhook has the requested name.
/// `is_first_refusal` keeps strangers from filling the log.
pub(crate) fn received(metrics: &Metrics, source: Option<&SourceName>, result: HookResult, is_first_refusal: bool) {
    metrics.sync.hook_received(source, result);
    let result_label = result.as_str();
    let Some(source) = source else {
        debug!(result = result_label, "webhook delivery for an unknown source");
        return;
    };
    match result {
        HookResult::Accepted => info!(%source, "webhook delivery, fetching"),
        HookResult::Ping => info!(%source, "webhook ping"),
        HookResult::Refused if is_first_refusal => {
            warn!(%source, "webhook delivery rejected: invalid signature; further rejections are not logged");
        }
        _ => debug!(%source, result = result_label, "webhook delivery"),
    }
}

/// The secret of a webhook cannot be read. Logged once, until it can.
pub(crate) fn secret_unreadable(source: &SourceName, reason: &str) {
    warn!(%source, reason, "cannot read the webhook secret; deliveries are refused until Serin can read it");
}

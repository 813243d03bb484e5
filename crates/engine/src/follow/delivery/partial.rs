//! Whether the cluster has only a part of a version, such as the new prompt with the old image.

use jiff::{SignedDuration, Timestamp};

use crate::follow::assess::FollowInput;
use crate::state::delivery::PartialRelease;
use serin_api::deploy_tool::{MissingPart, ProblemState};
use serin_api::duration::after;
use serin_api::names::RESTARTED_AT_ANNOTATION;
use serin_api::version::Version;
use serin_api::workload::{ReleaseStamp, pod_source};
use serin_base::object::Object;

/// How long a migration may run. A tool's status can also be stuck, or Serin can misread it.
const LIMIT: SignedDuration = SignedDuration::from_mins(30);

/// The wait for the rest of the version that a `deployment` has. `None`: that version counts.
pub fn of(seen: &FollowInput<'_>, deployment: &Object) -> Option<PartialRelease> {
    if !seen.is_new() {
        return None;
    }
    let joined = seen.joined.as_ref().ok()?;
    let recorded = seen.recorded_agent()?.version;
    let before = seen.before.delivery.partial.as_ref();
    let missing = match &seen.tool.activity {
        Some(activity) => activity.missing?,
        // A failed request must not end the wait.
        None => before.and(Some(MissingPart::Deployment))?,
    };
    let lacks_part = match missing {
        // A tool reports an object some time after it has applied it.
        MissingPart::Deployment => {
            has_template_of(&joined.version, &recorded) && !is_independent(seen, &joined.version, &recorded)
        }
        // Only the new template can end the outage after a change of the Service.
        MissingPart::ConfigMap => pod_source(&joined.manifest).template()?.cuts_off(&recorded.pod_template()).is_none(),
    };
    let since = before.map_or(seen.now, |before| before.since);
    // A return needs no verdict. After a restart, plain pods would read the new ConfigMaps too.
    if !lacks_part
        || seen.state.is_proven(&joined.version, deployment.namespace())
        || restarted_at(deployment) > Some(since)
    {
        return None;
    }
    if seen.tool.error.as_ref().is_some_and(|found| found.error.state != ProblemState::Paused) {
        return Some(PartialRelease { since, until: None });
    }
    let until = before.and_then(|before| before.until).unwrap_or_else(|| after(seen.now, LIMIT));
    (seen.now < until).then_some(PartialRelease { since, until: Some(until) })
}

/// The `recorded` version can have pinned images and an earlier stamp.
fn has_template_of(live: &Version, recorded: &Version) -> bool {
    let template = live.pod_template();
    let stamp = ReleaseStamp::of(&template);
    recorded.with_tags_of(&template).with_pod_template(|own| stamp.write_to(own)).has_pods_of(live)
}

/// Whether the `live` version differs from the `recorded` one only in ConfigMaps of other tools.
fn is_independent(seen: &FollowInput<'_>, live: &Version, recorded: &Version) -> bool {
    let items = live.content().into_iter().flat_map(|content| &content.items);
    let mut changed = items.filter(|item| recorded.content_of(&item.key()) != Some(item));
    !seen.tool.independent.is_empty() && changed.all(|item| seen.tool.independent.contains(&item.key()))
}

fn restarted_at(deployment: &Object) -> Option<Timestamp> {
    deployment.spec()["template"]["metadata"]["annotations"][RESTARTED_AT_ANNOTATION].as_str()?.parse().ok()
}

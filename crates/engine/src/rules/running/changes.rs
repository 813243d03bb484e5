//! Compares the live release with the record. Any change asks for a new test.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::check::CheckTests;
use crate::input::app::{AppWorkload, AppWorkloads};
use crate::input::context::AgentContext;
use crate::state::active::{ActiveRollout, Phase};
use crate::state::check::{CheckCause, CheckRecord};
use crate::state::recorded::RolloutState;
use crate::state::release_check::{ObservedConfigMap, ObservedRelease, ObservedSibling, ReleaseCheck, SiblingChange};
use serin_api::pods::last_write;
use serin_api::siblings::template_digest;
use serin_api::version::content::digest_of;
use serin_api::workload::{RestartMarkers, images_of};
use serin_base::object::{Object, short_hash};

/// A change settles for 3 seconds, and Kubernetes rounds the start of a container down.
const OBSERVATION_DELAY: SignedDuration = SignedDuration::from_secs(5);

pub(super) fn observe(agent: &AgentContext<'_>, app: &AppWorkloads, state: &RolloutState, check: &mut ReleaseCheck) {
    let before = &check.release;
    let mut siblings = BTreeMap::new();
    for sibling in &app.siblings {
        let mut observed = observe_sibling(sibling, before.siblings.get(&sibling.name()));
        // The workloads that exist when the check is turned on are no part of a release.
        if agent.state.release_check().is_none() {
            observed.change = None;
        }
        siblings.insert(sibling.name(), observed);
    }
    let config_maps = app
        .config_maps
        .iter()
        .map(|live| (live.name().to_owned(), observe_config_map(live, before.config_maps.get(live.name()), agent.now)));
    let release = ObservedRelease {
        commit: state.commit_without_version(&agent.key.namespace).or_else(|| before.commit.clone()),
        restart: app.own.as_ref().and_then(|own| RestartMarkers::of(&own.object.spec()["template"]).digest()),
        config_maps: config_maps.collect(),
        siblings,
    };
    let version = &agent.candidate.as_ref().unwrap_or(&agent.stable).digest;
    if check.test.version != *version || differs(before, &release) {
        check.since = agent.now;
        check.test = CheckRecord { inputs: check.test.inputs.clone(), ..CheckRecord::new(version, agent.now) };
        check.edited_tests = None;
        check.evidence.is_rollout_outdated |= state.active.as_ref().is_some_and(has_begun_tests);
    }
    // Without a workload that has left or opted out, the same commits get a new verdict.
    let has_lost_sibling = check.changed_siblings().iter().any(|name| !release.siblings.contains_key(*name));
    if has_lost_sibling && check.evidence.suspects.first() == state.presumed_commit() {
        check.evidence.suspects.clear();
    }
    check.release = release;

    // A rollout reads edited tests by itself. For a rejected version, they are a change too.
    if agent.candidate.is_some()
        && let Ok(tests) = CheckTests::find(agent)
        && check.test.inputs != tests.inputs(CheckCause::TestsEdited)
    {
        check.test.inputs = tests.inputs(CheckCause::TestsEdited);
        if agent.state.active.is_none() {
            check.since = agent.now;
        }
    }
}

fn differs(before: &ObservedRelease, now: &ObservedRelease) -> bool {
    before.commit != now.commit || before.restart != now.restart || before.templates() != now.templates()
}

fn has_begun_tests(rollout: &ActiveRollout) -> bool {
    !matches!(&rollout.phase, Phase::Stepping(progress) if progress.steps_done == 0 && progress.analysis.is_none())
}

fn observe_sibling(sibling: &AppWorkload, before: Option<&ObservedSibling>) -> ObservedSibling {
    let template = template_digest(&sibling.object);
    let images = short_hash(Vec::from_iter(images_of(&sibling.object)).join(" ").as_bytes());
    let change = match before {
        Some(before) if before.template == template => before.change,
        Some(before) => Some(SiblingChange {
            has_new_image: before.images != images || before.change.is_some_and(|change| change.has_new_image),
            was_down: before.is_down,
        }),
        None => Some(SiblingChange { has_new_image: true, was_down: false }),
    };
    // A workload that only scales up is not down.
    let counts = sibling.counts();
    let is_down = counts.lacks_pods() && (change.is_some() || counts.available == 0 || counts.has_exceeded_deadline);
    ObservedSibling { template, images, is_down, change }
}

fn observe_config_map(live: &Object, before: Option<&ObservedConfigMap>, now: Timestamp) -> ObservedConfigMap {
    let digest = digest_of(live);
    // Serin can see a change much later than the pods do.
    let written_at = last_write(live);
    let changed_at = match before {
        Some(before) if before.digest == digest => before.changed_at,
        Some(before) if written_at > before.written_at => written_at,
        // An update that only removes a key can leave these times as they are.
        Some(_) => now.checked_sub(OBSERVATION_DELAY).ok(),
        None => None,
    };
    ObservedConfigMap { digest, written_at, changed_at }
}

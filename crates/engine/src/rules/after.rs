//! Staging before production: with `rollout.after`, a candidate starts only after another agent has
//! run the same release.
//!
//! Invariant: evidence only lets a rollout start. People who can push to a status branch can forge
//! it, so it skips no step. A rollback and a return to a proven version never ask for it.

use crate::input::context::AgentContext;
use crate::input::version::AgentVersion;
use crate::input::world::EarlierStage;
use crate::rules::compared_values;
use crate::rules::compared_values::UNSET;
use crate::rules::waiting::WaitReason;
use crate::state::recorded::RolloutState;
use crate::state::stages::{PastRelease, ReleaseRun, StageRelease};
use serin_api::duration::{after, elapsed, render_duration};
use serin_api::prompt_pack::canonical_version;
use serin_base::ids::Digest;
use serin_base::object::ImageRef;
use serin_base::text::some_of;

impl StageRelease {
    /// `None`: its compared values cannot be read yet.
    fn of(agent: &AgentContext<'_>, version: &AgentVersion) -> Option<Self> {
        let number = canonical_version(version.release.as_deref().unwrap_or_default());
        let whole = version.written.clone().or_pods_in(agent.world.agent.spec());
        let images = whole.images().map(|image| ImageRef::parse(image).short.to_owned());
        let files = version.written.pack_content().map(|content| content.digest.clone());
        let pack = match version.pack {
            Ok(None) => "the Deployment".to_owned(),
            Ok(Some(_)) | Err(_) => format!("{} {number}", version.pack_ref.name),
        };
        Some(Self { pack, images: images.collect(), files, values: compared_values::of_version(agent, version)? })
    }

    /// Whether the earlier stage has tried this release if it has run `other`. If one of them does
    /// not know its files, a new version of the pack stands for them, but an edit of them does not.
    fn is_tried_by(&self, other: &Self, stable: &Self) -> bool {
        let is_edit = self.pack == stable.pack && self.files != stable.files;
        let has_files = match (&self.files, &other.files) {
            (Some(own), Some(others)) => own == others,
            (Some(_), None) => !is_edit,
            (None, _) => true,
        };
        let has_values = self.new_names(stable).all(|name| self.values.get(name) == other.values.get(name));
        self.pack == other.pack && self.images == other.images && has_files && has_values
    }

    /// The compared names whose values differ from `stable`.
    fn new_names<'a>(&'a self, stable: &'a Self) -> impl Iterator<Item = &'a String> {
        self.values.keys().filter(|name| self.values.get(*name) != stable.values.get(*name))
    }

    /// Names it, with the values of `names`.
    fn title<'a>(&self, names: impl Iterator<Item = &'a String>) -> String {
        let files = self.files.iter().map(|digest| format!("files {digest:.7}"));
        let values = names.filter_map(|name| Some(format!("{name} {:.7}", self.values.get(name)?)));
        let parts: Vec<String> = self.images.iter().cloned().chain(files).chain(values).collect();
        if parts.is_empty() { self.pack.clone() } else { format!("{} with {}", self.pack, parts.join(" and ")) }
    }
}

/// Records the release that stable runs with all its pods. Every agent with rollouts does this,
/// because it cannot know whether another agent waits for it.
pub(crate) fn record_release(agent: &AgentContext<'_>, state: &mut RolloutState) {
    let Some(release) = StageRelease::of(agent, &agent.stable) else { return };
    let runs = state.release_runs();
    let is_known = runs.last().and_then(Option::as_ref).is_some_and(|run| run.release == release);
    if !agent.is_synced() || agent.rollout_spec().is_none() || is_known {
        return;
    }
    let mut since = agent.now;
    match runs.into_iter().flatten().next_back() {
        // Only providers, tools or variables have changed.
        Some(before) if before.release == release => since = before.since,
        Some(ReleaseRun { release, since }) => {
            let earlier = state.past_releases().into_iter().find(|past| past.release == release).and_then(|it| it.ran);
            note_past(state, PastRelease { release, ran: Some(elapsed(since, agent.now).as_secs()).max(earlier) });
        }
        None => {}
    }
    state.note_release(&ReleaseRun { release, since });
}

/// Records that the candidate with this digest is rejected.
pub(crate) fn record_rejection(agent: &AgentContext<'_>, state: &mut RolloutState, digest: &Digest) {
    let candidate = agent.candidate.as_ref().filter(|candidate| candidate.digest == *digest);
    let release = candidate.and_then(|candidate| StageRelease::of(agent, candidate));
    if release != StageRelease::of(agent, &agent.stable)
        && let Some(release) = release
    {
        note_past(state, PastRelease { release, ran: None });
    }
}

fn note_past(state: &mut RolloutState, past: PastRelease) {
    let mut all = state.past_releases();
    all.retain(|other| other.release != past.release);
    all.push(past);
    state.set_past_releases(all);
}

/// Forgets the rejection of a candidate that starts again, so that a later stage waits for it.
pub(super) fn note_retry(agent: &AgentContext<'_>, state: &mut RolloutState) {
    let Some(release) = agent.candidate.as_ref().and_then(|candidate| StageRelease::of(agent, candidate)) else {
        return;
    };
    let mut past = state.past_releases();
    if let Some(index) = past.iter().position(|past| past.ran.is_none() && past.release == release) {
        past.remove(index);
        state.set_past_releases(past);
    }
}

/// Why the candidate still waits for the earlier stage. `None`: it does not.
pub(crate) fn why_held(agent: &AgentContext<'_>, candidate: &AgentVersion) -> Option<WaitReason> {
    let rule = agent.rollout_spec()?.after.as_ref()?;
    if matches!(agent.world.blockers.earlier_stage, EarlierStage::Itself) {
        return None;
    }
    let other = rule.describe(&agent.key);
    let Some((release, stable)) = StageRelease::of(agent, candidate).zip(StageRelease::of(agent, &agent.stable)) else {
        let what = "the copies of the ConfigMaps in `after.compare`".to_owned();
        return Some(WaitReason::EarlierStage {
            message: format!("waiting for {what}"),
            what,
            until: None,
            has_rejected: false,
        });
    };
    // A misspelt name would hold nothing.
    let unknown = some_of(
        rule.compare.iter().flatten().filter(|name| release.values[*name] == UNSET && stable.values[*name] == UNSET),
    );
    if !unknown.is_empty() {
        return Some(WaitReason::CannotStart(format!(
            "`after.compare` has {unknown}, but the pods have no such variable with a `value`, ConfigMap or key"
        )));
    }
    if release.is_tried_by(&stable, &stable) && release.files == stable.files {
        return None;
    }
    let is_release = |other: &StageRelease| release.is_tried_by(other, &stable);
    let title = |shown: &StageRelease| shown.title(release.new_names(&stable));
    let held_for = |what: String, why: String, until| {
        Some(WaitReason::EarlierStage {
            message: format!("{} not started: {why}", title(&release)),
            what,
            until,
            has_rejected: false,
        })
    };
    let promotion = format!("{other} to promote it");
    let held = |why, until| held_for(promotion.clone(), why, until);
    let waiting = format!("waiting for {promotion}");
    let (state, again_at) = match &agent.world.blockers.earlier_stage {
        EarlierStage::Itself | EarlierStage::Unread => return held(waiting, None),
        EarlierStage::Read { state: Err(why), again_at } => return held(format!("{waiting}: {why}"), Some(*again_at)),
        EarlierStage::Read { state: Ok(state), again_at } => (state, *again_at),
    };
    let runs: Vec<ReleaseRun> = state.release_runs().into_iter().flatten().collect();
    let past = state.past_releases().into_iter().rfind(|past| is_release(&past.release)).map(|past| past.ran);
    let soak = render_duration(rule.soak);
    // A state can have the run of a release, and no entry among the past ones.
    let before = runs.first().zip(runs.get(1)).filter(|(run, _)| is_release(&run.release));
    let ran = past.unwrap_or_else(|| before.map(|(run, next)| elapsed(run.since, next.since).as_secs()));
    if ran.is_some_and(|ran| ran.max(0) >= rule.soak.as_secs()) {
        return None;
    }
    let why = match runs.last() {
        Some(run) if is_release(&run.release) => {
            let end = after(run.since, rule.soak);
            let why =
                format!("waiting until {}, when {other} has run it for {soak}", end.strftime("%Y-%m-%dT%H:%M:%SZ"));
            let held = held_for(format!("{other} to run it for {soak}"), why, Some(end.min(again_at)));
            return held.filter(|_| agent.now < end && !rule.soak.is_zero());
        }
        _ if ran.is_some() => format!("{other} has replaced it before it ran there for {soak}"),
        _ if past.is_some() => {
            let message = format!("{} not started: {waiting}; it was rolled back there", title(&release));
            return Some(WaitReason::EarlierStage {
                message,
                what: promotion,
                until: Some(again_at),
                has_rejected: true,
            });
        }
        Some(run) if release.new_names(&stable).any(|name| !run.release.values.contains_key(name)) => {
            format!("{waiting}; add the same `after` to its manifest, so that it records the compared values")
        }
        Some(run) if rule.compare.is_none() && release.new_names(&stable).next().is_some() => format!(
            "{waiting}; it runs {}; if these values differ between environments, list only the others in `after.compare`",
            title(&run.release)
        ),
        Some(run) => format!("{waiting}; it runs {}", title(&run.release)),
        None => format!("{waiting}; it has not had all of its pods yet, or has no steps"),
    };
    held(why, Some(again_at))
}

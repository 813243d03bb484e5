//! Keeps the list of releases up to date. It runs after all rules, and only reads their
//! results.
//!
//! A release begins when the followed workload gets another version. For the other agents, it
//! begins with a rollout, or when stable gets a version without one.

use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::rules::outcome::Transition;
use crate::state::active::Phase;
use crate::state::delivery::{ChangeState, TrackedChange};
use crate::state::followed::DeployRecord;
use crate::state::recorded::RolloutState;
use crate::state::releases::{MAX_RELEASES, Release, ReleaseOutcome};
use crate::status::details::StatusDetails;
use serin_api::version::Version;
use serin_base::ids::{CommitSha, Digest, RolloutId};
use serin_base::text::shorten;
use serin_manifest::decision::RollbackReason;
use serin_measurement::profile::ComparedProfiles;
use serin_measurement::review::FigureChange;

/// How many commits of each kind a release lists. The others are found by their ancestry.
const MAX_COMMITS: usize = 20;

/// The history of the rollout has the whole cause.
const MAX_CAUSE: usize = 240;

pub(crate) fn update(agent: &AgentContext<'_>, next: &mut Transition) {
    let state = &mut next.state;
    // Decide first, because a release can end in the pass in which the next one begins.
    decide_all(agent, state);
    if let Some(digest) = new_version(agent, state).cloned() {
        let number = state.releases.last().map_or(1, |last| last.number + 1);
        let revision = if state.followed.is_some() { None } else { agent.world.origin.synced().cloned() };
        state.releases.push(Release { revision, ..Release::new(number, digest, Some(agent.now)) });
        state.releases.drain(..state.releases.len().saturating_sub(MAX_RELEASES));
    }
    note_rollout(state);
    if let Some(record) = state.followed.clone() {
        note_commits(&mut state.releases, &record);
        note_late_commits(&mut state.releases, &record, agent.state.followed.as_deref());
    }
    note_candidate(agent, state);
    decide_all(agent, state);
    for fact in &next.facts {
        if let Fact::Measured { rollout, measurement, .. } = fact
            && let Some(profiles) = measurement.profiles()
        {
            let review = measurement.confirmation().map(|found| found.review.as_slice()).unwrap_or_default();
            note_profiles(&mut state.releases, rollout, profiles, review);
        }
    }
}

/// The version with which a release begins now.
fn new_version<'a>(agent: &AgentContext<'_>, state: &'a RolloutState) -> Option<&'a Digest> {
    let last = state.releases.last();
    if agent.world.other_tool.is_some() {
        let deployed = state.followed.as_ref()?.digest();
        return deployed.filter(|digest| last.is_none_or(|last| last.digest != **digest));
    }
    let is_open =
        |digest: &Digest| state.releases.iter().any(|release| release.digest == *digest && release.outcome.is_open());
    if let Some(rollout) = &state.active {
        let digest = &rollout.candidate.digest;
        return (state.release_by(&rollout.id).is_none() && !is_open(digest)).then_some(digest);
    }
    let stable = &state.stable.as_ref()?.digest;
    let is_known = state.live_releases().next_back().is_some_and(|release| release.digest == *stable);
    (!is_known && !is_open(stable)).then_some(stable)
}

/// A retry or a restart gives a release another rollout.
fn note_rollout(state: &mut RolloutState) {
    let Some(rollout) = state.active.as_ref().filter(|rollout| state.release_by(&rollout.id).is_none()) else { return };
    if let Some(release) = state.releases.iter_mut().rfind(|release| release.digest == rollout.candidate.digest) {
        release.rollout = Some(rollout.id.clone());
        release.outcome = ReleaseOutcome::InProgress;
        release.cause.clear();
        release.profile = None;
        release.large_changes.clear();
    }
}

/// Gives the live release the commits that are deployed.
fn note_commits(releases: &mut [Release], record: &DeployRecord) {
    let Some((live, earlier)) = releases.split_last_mut() else { return };
    let Some(version) = record.version.as_ref().filter(|version| version.digest == live.digest) else { return };
    let log = record.change_log();
    for commit in in_state(&log, &ChangeState::Deployed) {
        let is_confirmed =
            record.can_confirm_commits() || record.is_made_by(commit) || version.commits.contains(commit);
        if is_confirmed {
            live.unconfirmed.remove(commit);
        } else if !live.commits.contains(commit) {
            live.unconfirmed.insert(commit.clone());
        }
    }
    add_deployed(&mut live.commits, &log);
    add_deployed(&mut live.other_commits, &record.delivery.other_commits);
    live.other_commits.retain(|commit| log.iter().all(|change| change.commit != *commit));
    live.unconfirmed.retain(|commit| live.commits.contains(commit));
    let revision = record.revision().or(record.commit()).or(record.deployed_revert());
    // `helm rollback` keeps the annotation of the release that it takes back.
    let is_of_other = |revision: &CommitSha| {
        let has_it = |other: &Release| other.has(revision) || other.revision.as_ref() == Some(revision);
        !live.has(revision) && earlier.iter().any(|other| has_it(other) && other.digest != live.digest)
    };
    live.revision = revision.filter(|revision| !is_of_other(revision)).cloned().or(live.revision.take());

    // A pipeline can name a commit before it deploys it, and a tool can deploy a version again.
    for release in earlier.iter_mut().filter(|it| !it.outcome.went_live() || it.digest != live.digest) {
        release.commits.retain(|commit| !live.has(commit));
        release.other_commits.retain(|commit| !live.has(commit));
    }
    if live.outcome == ReleaseOutcome::Applied && live.revision.is_none() {
        live.revision.clone_from(&record.stable.origin);
    }
}

/// Adds the commits whose deployment has shown only when the next version came.
fn note_late_commits(releases: &mut [Release], record: &DeployRecord, before: Option<&DeployRecord>) {
    let log = record.change_log();
    let was_past = |commit: &CommitSha| {
        let logged = before.map(|before| [before.change_log(), before.delivery.other_commits.clone()].concat());
        logged.is_some_and(|logged| in_state(&logged, &ChangeState::Past).any(|past| past == commit))
    };
    for (changes, is_in_paths) in [(&log, true), (&record.delivery.other_commits, false)] {
        for commit in in_state(changes, &ChangeState::Past).rev() {
            // Plain Helm does not confirm the commit with which an app joins.
            let is_of_stable = record.stable.origin.as_ref() == Some(commit);
            if releases.iter().any(|release| release.has(commit)) || !is_of_stable && was_past(commit) {
                continue;
            }
            let mut earlier = releases.iter_mut().rev().skip(1);
            if let Some(release) = earlier.find(|release| !is_of_stable || release.outcome.went_live()) {
                let commits = if is_in_paths { &mut release.commits } else { &mut release.other_commits };
                commits.insert(0, commit.clone());
            }
        }
    }
}

fn in_state<'a>(log: &'a [TrackedChange], state: &'a ChangeState) -> impl DoubleEndedIterator<Item = &'a CommitSha> {
    log.iter().filter(move |change| change.state == *state).map(|change| &change.commit)
}

/// The `log` has only the recent commits, so the others stay.
fn add_deployed(commits: &mut Vec<CommitSha>, log: &[TrackedChange]) {
    commits.retain(|commit| log.iter().all(|change| change.commit != *commit));
    commits.splice(..0, in_state(log, &ChangeState::Deployed).cloned());
    commits.truncate(MAX_COMMITS);
}

/// Names the release of the candidate, and finds out whether it takes a promoted release back.
fn note_candidate(agent: &AgentContext<'_>, state: &mut RolloutState) {
    let Some(candidate) = &agent.candidate else { return };
    let is_open = |release: &Release| release.digest == candidate.digest && !release.outcome.went_live();
    let Some(index) = state.releases.iter().rposition(is_open) else { return };
    let recorded = state.candidates().map(|(_, recorded)| recorded).find(|it| it.digest == candidate.digest);
    let named = recorded.cloned().unwrap_or_else(|| candidate.to_candidate());
    let returns_to = release_before_revert(state, &candidate.written, &agent.key.namespace);
    let release = &mut state.releases[index];
    release.title = named.title;
    release.commit = named.commit.or(release.commit.take());
    release.returns_to = release.returns_to.or(returns_to);
}

/// The number of the release before the promoted one that a `candidate` takes back. Either its
/// commits undo those of that release, or it has a part again that stable has replaced.
fn release_before_revert(state: &RolloutState, candidate: &Version, namespace: &str) -> Option<u64> {
    let version = state.followed.as_ref().and_then(|record| record.version.as_ref());
    let undone = version.and_then(|version| state.release_of(version.undoes.as_ref()?));
    if let Some(undone) = undone.filter(|release| release.outcome == ReleaseOutcome::Promoted) {
        return state.live_releases().rfind(|release| release.number < undone.number).map(|release| release.number);
    }
    let mut earlier = state.live_releases().rev();
    let stable = earlier.next().filter(|stable| !stable.parts.is_empty())?;
    let mut changed = candidate.part_digests(namespace);
    changed.retain(|part, digest| stable.parts.get(part) != Some(digest));
    let has_part = |release: &&Release| changed.iter().any(|(part, digest)| release.parts.get(part) == Some(digest));
    // A part that returns after its own revert takes nothing back.
    earlier
        .find(has_part)
        .filter(|_| stable.returns_to.is_none() || stable.outcome == ReleaseOutcome::Restored)
        .map(|release| release.number)
}

fn decide_all(agent: &AgentContext<'_>, state: &mut RolloutState) {
    for index in 0..state.releases.len() {
        if state.releases[index].outcome.is_open() {
            state.releases[index] = decided(agent, state, &state.releases[index]);
            forget_undone_revert(state, index);
        }
    }
}

/// After a return to a reverted release or to a later one, the status must not call it reverted.
fn forget_undone_revert(state: &mut RolloutState, index: usize) {
    let release = &state.releases[index];
    let restored = release.returns_to.filter(|_| release.outcome == ReleaseOutcome::Restored);
    let result = state.last_result.as_ref().filter(|it| it.rolled_back == Some(RollbackReason::PromotionReverted));
    let reverted = result.and_then(|result| state.release_by(&result.rollout));
    if reverted.is_some_and(|reverted| Some(reverted.number) <= restored) {
        state.last_result = None;
    }
}

/// A `release` in progress, with the outcome that it has now.
fn decided(agent: &AgentContext<'_>, state: &RolloutState, release: &Release) -> Release {
    let mut release = Release { outcome: outcome_of(agent, state, release), cause: String::new(), ..release.clone() };
    if let Some(hold) = state.hold().filter(|_| release.outcome == ReleaseOutcome::Held) {
        release.cause = shorten(&hold.to_string(), MAX_CAUSE);
    }
    if let Some(rejected) = state.rejection(&release.digest).filter(|_| release.outcome == ReleaseOutcome::Rejected) {
        release.cause = shorten(&rejected.summary(), MAX_CAUSE);
        release.rollout = Some(rejected.rollout.clone());
    }
    let namespace = &agent.key.namespace;
    let Some(version) = state.last_proven().filter(|_| release.outcome.went_live()) else { return release };
    if release.outcome == ReleaseOutcome::Applied {
        let earlier = state.earlier_run_of(&version, namespace).filter(|_| version.has_pods());
        release.title = earlier.map_or_else(|| agent.stable.title(), |earlier| earlier.title.clone());
        release.returns_to = earlier.map(|earlier| {
            earlier.returns_to.filter(|_| earlier.outcome == ReleaseOutcome::Restored).unwrap_or(earlier.number)
        });
        if earlier.is_some() {
            release.outcome = ReleaseOutcome::Restored;
        }
    }
    Release { fingerprint: Some(version.fingerprint(namespace)), parts: version.part_digests(namespace), ..release }
}

fn outcome_of(agent: &AgentContext<'_>, state: &RolloutState, release: &Release) -> ReleaseOutcome {
    let digest = &release.digest;
    let phase = state.active.as_ref().filter(|rollout| rollout.candidate.digest == *digest).map(|it| &it.phase);
    let result = state.last_result.as_ref().filter(|result| Some(&result.rollout) == release.rollout.as_ref());
    let is_stable = agent.stable.digest == *digest;
    let rolled_back = match (phase, result) {
        (Some(Phase::RollingBack { reason }), _) if !is_stable => Some(*reason),
        (Some(_), _) if state.hold().is_some() => return ReleaseOutcome::Held,
        (Some(_), _) => return ReleaseOutcome::InProgress,
        (None, Some(result)) if result.rolled_back.is_none() => return ReleaseOutcome::Promoted,
        (None, result) => result.and_then(|result| result.rolled_back),
    };
    let deployed = state.followed.as_ref().and_then(|record| record.digest());
    match rolled_back {
        _ if is_stable && deployed.is_none_or(|deployed| deployed == digest) => {
            outcome_of_stable(agent, state, release)
        }
        _ if state.rejection(digest).is_some() => ReleaseOutcome::Rejected,
        Some(RollbackReason::Aborted) => ReleaseOutcome::Rejected,
        Some(reason) if reason.is_replacement() => ReleaseOutcome::Replaced,
        Some(_) => ReleaseOutcome::Withdrawn,
        None if deployed == Some(digest) => ReleaseOutcome::InProgress,
        None if deployed.is_none() || is_stable => ReleaseOutcome::Replaced,
        None if agent.state.has_undeployed_revert() || state.is_stable_deployed(&agent.key.namespace) => {
            ReleaseOutcome::Withdrawn
        }
        None => ReleaseOutcome::Replaced,
    }
}

/// A version in the spec of stable is live once no other one serves.
fn outcome_of_stable(agent: &AgentContext<'_>, state: &RolloutState, release: &Release) -> ReleaseOutcome {
    let has_run = state.stable.as_ref().is_some_and(|stable| stable.digest == release.digest);
    let is_blocked = state.pods.running.is_restoring || StatusDetails::read(&agent.world.agent).is_rollback_blocked;
    match release.rollout {
        _ if !has_run || is_blocked => ReleaseOutcome::InProgress,
        Some(_) => ReleaseOutcome::Promoted,
        None => ReleaseOutcome::Applied,
    }
}

/// Of several metrics, the one with the most cases counts.
fn note_profiles(releases: &mut [Release], rollout: &RolloutId, profiles: &ComparedProfiles, review: &[FigureChange]) {
    let Some(index) = releases.iter().rposition(|release| release.rollout.as_ref() == Some(rollout)) else { return };
    let (earlier, later) = releases.split_at_mut(index);
    let release = &mut later[0];
    if release.profile.as_ref().is_some_and(|known| known.cases >= profiles.candidate.cases) {
        return;
    }
    let stable = earlier.iter_mut().rfind(|release| release.outcome.went_live());
    // A version without a rollout is first measured beside the next one.
    if let Some(stable) = stable {
        stable.profile = stable.profile.take().or(profiles.stable.clone());
    }
    let large = review.iter().filter(|change| change.is_large());
    release.large_changes = large.filter_map(|change| change.figure.in_profile()).collect();
    release.profile = Some(profiles.candidate.clone());
}

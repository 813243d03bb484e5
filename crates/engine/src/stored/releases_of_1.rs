//! Builds the list of releases from what format 1 remembers: two proven versions, the promotions,
//! the rejections, and the results of the recent commits.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{FormatError, typed};
use crate::state::candidates::CandidateVersion;
use crate::state::recorded::RolloutState;
use crate::state::releases::{Release, ReleaseOutcome};
use serin_base::ids::{CommitSha, Digest, RolloutId};

/// What format 1 says about a commit whose release has ended.
struct PastCommit {
    commit: CommitSha,
    is_in_paths: bool,
    /// The version with which it was rolled back, or whose promotion has not ended.
    version: Option<Digest>,
}

pub(super) fn add_releases(stored: &mut Value, namespace: &str) -> Result<(), FormatError> {
    if stored.get("releases").is_some() || !stored.is_object() {
        return Ok(());
    }
    let commits = take_past_commits(stored)?;
    let state: RolloutState = typed(stored)?;
    let mut releases = of_rollouts(&state);
    add_proven(&mut releases, &state, namespace);
    for past in commits.iter().rev() {
        add_commit(&mut releases, past);
    }
    add_live(&mut releases, &state);
    for (number, release) in (1..).zip(&mut releases) {
        release.number = number;
    }
    if !releases.is_empty() {
        stored["releases"] = json!(releases);
    }
    Ok(())
}

/// Gives these commits the state `Past`. Returns them newest first.
fn take_past_commits(stored: &mut Value) -> Result<Vec<PastCommit>, FormatError> {
    let mut past = Vec::new();
    let Some(delivery) = stored.pointer_mut("/followed/delivery").and_then(Value::as_object_mut) else {
        return Ok(past);
    };
    let promotion = delivery.remove("promotion").unwrap_or_default();
    for (list, is_in_paths) in [("log", true), ("otherCommits", false)] {
        for change in delivery.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
            if change["state"] != "Released" && change["state"] != "RolledBack" {
                continue;
            }
            let is_promoting = promotion["commits"].as_array().is_some_and(|all| all.contains(&change["commit"]));
            let version = typed(if is_promoting { &promotion["version"] } else { &change["version"] })?;
            past.push(PastCommit { commit: typed(&change["commit"])?, is_in_paths, version });
            *change = json!({"commit": change["commit"], "state": "Past"});
        }
    }
    Ok(past)
}

/// The id of a rollout begins with its time.
fn of_rollouts(state: &RolloutState) -> Vec<Release> {
    let release = |rollout: &RolloutId, candidate: &CandidateVersion, outcome| Release {
        title: candidate.title.clone(),
        outcome,
        rollout: Some(rollout.clone()),
        revision: candidate.commit.as_ref().map(|commit| commit.hash.clone()),
        commit: candidate.commit.clone(),
        ..Release::new(0, candidate.digest.clone(), rollout.started_at())
    };
    let mut releases = BTreeMap::new();
    for promotion in &state.promotions {
        releases
            .insert(&promotion.rollout, release(&promotion.rollout, &promotion.candidate, ReleaseOutcome::Promoted));
    }
    if let Some(active) = &state.active {
        releases.insert(&active.id, release(&active.id, &active.candidate, ReleaseOutcome::InProgress));
    }
    for rejected in &state.rejected {
        let release = release(&rejected.rollout, &rejected.candidate, ReleaseOutcome::Rejected);
        releases.insert(&rejected.rollout, Release { cause: rejected.summary(), ..release });
    }
    releases.into_values().collect()
}

fn add_proven(releases: &mut Vec<Release>, state: &RolloutState, namespace: &str) {
    let proven = state.proven_versions();
    for (age, version) in proven.iter().rev().enumerate() {
        // The digest of a version on a release channel is that of the pack that stable runs.
        let running = state.stable.as_ref().filter(|_| age == 0 && !version.has_pods());
        let digest = running.map_or_else(|| version.digest(namespace), |stable| stable.digest.clone());
        let has_it = |release: &Release| release.digest == digest && release.outcome != ReleaseOutcome::Rejected;
        let index = releases.iter().rposition(has_it).unwrap_or_else(|| {
            let revision = state.followed.as_ref().filter(|_| age == 0).and_then(|record| record.stable.origin.clone());
            // Stable without a promotion follows the last one, and precedes the later rejections.
            let last_live = releases.iter().rposition(|release| release.outcome.went_live());
            let index = last_live.filter(|_| age == 0).map_or(0, |index| index + 1);
            let first = Release::new(0, digest.clone(), None);
            releases
                .insert(index, Release { title: version.name(), outcome: ReleaseOutcome::Applied, revision, ..first });
            index
        });
        if releases[index].outcome.went_live() && version.has_pods() == version.has_pod_fields() {
            releases[index].fingerprint = Some(version.fingerprint(namespace));
            releases[index].parts = version.part_digests(namespace);
        }
    }
}

/// A released commit belongs to the release that it has named. Otherwise it follows the commit
/// before it, because it has come with that release or with the next one.
fn add_commit(releases: &mut Vec<Release>, past: &PastCommit) {
    let index = match &past.version {
        Some(version) => releases.iter().rposition(|release| release.digest == *version).or_else(|| {
            let after_others = releases.iter().rposition(|release| !release.commits.is_empty());
            let index = after_others.map_or(0, |index| index + 1);
            releases.insert(
                index,
                Release { outcome: ReleaseOutcome::Withdrawn, ..Release::new(0, version.clone(), None) },
            );
            Some(index)
        }),
        None => {
            let live = || releases.iter().enumerate().filter(|(_, release)| release.outcome.went_live());
            let named = live().find(|(_, release)| release.revision.as_ref() == Some(&past.commit));
            let found =
                named.or_else(|| live().rfind(|(_, release)| !release.commits.is_empty())).or_else(|| live().next());
            found.map(|(index, _)| index)
        }
    };
    let Some(release) = index.map(|index| &mut releases[index]) else { return };
    let commits = if past.is_in_paths { &mut release.commits } else { &mut release.other_commits };
    commits.insert(0, past.commit.clone());
}

/// After a revert, the workload has the version of an earlier release again.
fn add_live(releases: &mut Vec<Release>, state: &RolloutState) {
    let Some(deployed) = state.followed.as_ref().and_then(|record| record.digest()) else { return };
    let found = releases.iter().rposition(|release| release.digest == *deployed);
    let Some(index) = found.filter(|index| index + 1 < releases.len()) else { return };
    let earlier = releases[index].clone();
    if earlier.outcome.went_live() {
        releases.push(Release {
            title: earlier.title,
            outcome: ReleaseOutcome::Restored,
            returns_to: Some(index as u64 + 1),
            fingerprint: earlier.fingerprint,
            parts: earlier.parts,
            ..Release::new(0, earlier.digest, None)
        });
    }
}

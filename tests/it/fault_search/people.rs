//! The people of a run: random commits to the config branch.

use std::collections::BTreeMap;

use super::desired::{DesiredAgent, FILES, NAMES, ROUTINGS, pods, steps};
use super::metrics::TEMPLATE;
use super::trial::pick;
use jiff::SignedDuration;
use serde_json::Value;
use serin_base::ids::{BranchName, CommitSha, TreePath};
use serin_engine::input::freeze::FREEZE_FILE;
use serin_git::simulated::{LoggedCommit, SimulatedPerson, SimulatedRepository};
use serin_test_support::random::SeededRandom;

/// The versions that people try. Pods with version 3 never become ready, and 2.1.0 answers badly.
const VERSIONS: [&str; 7] = ["1.0.0", "1.1.0", "1.2.0", "2.0.0", "2.1.0", "3.0.0", "3.1.0"];

/// The message of commits with a new version.
const PUBLISH: &str = "publish";

const ROUTES_FILE: &str = "prod/routes.yaml";

/// The maximum number of commits that one force push removes.
const MOST_REMOVED: usize = 4;

/// Whether pods with this version become ready.
pub(super) fn is_good(version: &str) -> bool {
    !version.starts_with("3.")
}

/// A person, and what they did.
pub(super) struct People {
    person: SimulatedPerson,
    pub(super) branch: BranchName,
    /// Their commits on the branch.
    pub(super) commits: Vec<CommitSha>,
    /// Their commits that a force push has removed.
    pub(super) removed: Vec<CommitSha>,
    /// The rollouts whose promotion they have reverted or removed, and how often they had changed the
    /// candidate by then.
    pub(super) undone_promotions: BTreeMap<String, u64>,
    /// How often they changed the candidate. A rejected candidate may start again after a change.
    pub(super) candidate_changes: u64,
    /// The last argument of [`Self::set_freeze`]. A revert may have undone that commit.
    pub(super) has_frozen: bool,
    /// How often they had changed it by each of their commits.
    changes_by_commit: BTreeMap<CommitSha, u64>,
}

impl People {
    pub(super) fn new(repository: &SimulatedRepository, branch: BranchName, desired: &DesiredAgent) -> Self {
        let person = repository.person("A Person");
        let mut people = Self {
            person,
            branch,
            commits: Vec::new(),
            removed: Vec::new(),
            undone_promotions: BTreeMap::new(),
            candidate_changes: 0,
            has_frozen: false,
            changes_by_commit: BTreeMap::new(),
        };
        let mut files: BTreeMap<TreePath, Option<Vec<u8>>> =
            VERSIONS.iter().map(|version| (pack_file(version), Some(pack(version).into_bytes()))).collect();
        files.insert(TreePath::new("prod/quality.yaml"), Some(TEMPLATE.into()));
        files.insert(TreePath::new(ROUTES_FILE), Some(desired.routes().into_bytes()));
        files.insert(TreePath::new(desired.file), Some(desired.manifest().into_bytes()));
        people.commit(files, "begin");
        people
    }

    fn commit(&mut self, files: BTreeMap<TreePath, Option<Vec<u8>>>, message: &str) {
        let commit = self.person.commit(&self.branch, files, message);
        self.add_commit(commit);
    }

    fn add_commit(&mut self, commit: CommitSha) {
        self.changes_by_commit.insert(commit.clone(), self.candidate_changes);
        self.commits.push(commit);
    }

    /// How often they had changed the candidate up to a commit on the branch.
    pub(super) fn candidate_changes_at(&self, commit: &CommitSha, repository: &SimulatedRepository) -> u64 {
        let log = repository.log(&self.branch);
        let mut before = log.iter().skip_while(|logged| logged.sha != *commit);
        before.find_map(|logged| self.changes_by_commit.get(&logged.sha)).copied().unwrap_or(0)
    }

    /// Pushes the manifest as they want it now.
    fn write(&mut self, mut now: DesiredAgent, desired: &mut DesiredAgent, message: &str) {
        now.note = desired.note + 1;
        let mut files: BTreeMap<TreePath, Option<Vec<u8>>> =
            FILES.iter().filter(|file| **file != now.file).map(|file| (TreePath::new(*file), None)).collect();
        files.insert(TreePath::new(now.file), Some(now.manifest().into_bytes()));
        files.insert(TreePath::new(ROUTES_FILE), Some(now.routes().into_bytes()));
        self.commit(files, message);
        *desired = now;
    }

    /// Publishes a version that is newer than all others. Returns a description.
    pub(super) fn publish(&mut self, repository: &SimulatedRepository) -> String {
        let version = format!("{}.0.0", newest_version(repository, &self.branch).unwrap_or(0) + 1);
        self.commit(BTreeMap::from([(pack_file(&version), Some(pack(&version).into_bytes()))]), PUBLISH);
        format!("publish {version}")
    }

    /// Pushes a version that differs from the one in the spec. Returns a description.
    pub(super) fn add_candidate(
        &mut self,
        random: &mut SeededRandom,
        repository: &SimulatedRepository,
        desired: &mut DesiredAgent,
    ) -> String {
        let Some(mut now) = desired.read(repository, &self.branch) else { return self.add_manifest(desired) };
        let others: Vec<&str> = VERSIONS.into_iter().filter(|version| *version != now.version).collect();
        let version = others[pick(random, others.len())].to_owned();
        let what = now.try_version(version, random);
        self.candidate_changes += 1;
        self.write(now, desired, &what);
        what
    }

    /// Ends a pause, as `serin resume` does. `value` names the rollout and the step.
    pub(super) fn resume(
        &mut self,
        value: String,
        repository: &SimulatedRepository,
        desired: &mut DesiredAgent,
    ) -> Option<String> {
        let now = desired.read(repository, &self.branch)?;
        let what = format!("resume {value}");
        self.write(DesiredAgent { resumed: Some(value), ..now }, desired, &what);
        Some(what)
    }

    /// Freezes all rollouts, or ends the freeze.
    pub(super) fn set_freeze(&mut self, is_frozen: bool) {
        self.has_frozen = is_frozen;
        let text = is_frozen.then(|| b"reason: a holiday\n".to_vec());
        let message = if is_frozen { "begin a freeze" } else { "end the freeze" };
        self.commit(BTreeMap::from([(TreePath::new(FREEZE_FILE), text)]), message);
    }

    /// Adds the manifest again after its deletion.
    fn add_manifest(&mut self, desired: &mut DesiredAgent) -> String {
        self.candidate_changes += 1;
        self.write(desired.clone(), desired, "add the manifest again");
        "add the manifest again".to_owned()
    }

    /// Pushes a random change. Returns a description.
    pub(super) fn act(
        &mut self,
        random: &mut SeededRandom,
        repository: &SimulatedRepository,
        desired: &mut DesiredAgent,
    ) -> String {
        let log = repository.log(&self.branch);
        let what = match random.below(20) {
            0..2 => self.revert(random, &log),
            2 => self.force_push(random, &log),
            _ => None,
        };
        let now = desired.read(repository, &self.branch);
        match (what, now) {
            (Some(what), now) => {
                *desired = now.unwrap_or_else(|| desired.clone());
                what
            }
            (None, None) => self.add_manifest(desired),
            // The next deployment starts with this version.
            (None, Some(now)) if now.starts() && random.is_in_percent(5) => {
                self.candidate_changes += 1;
                self.commit(BTreeMap::from([(TreePath::new(now.file), None)]), "delete the manifest");
                *desired = now;
                "delete the manifest".to_owned()
            }
            (None, Some(mut now)) => {
                // Sometimes one commit has several changes, like a squashed branch.
                let changes: Vec<String> =
                    (0..[1, 1, 1, 2, 4][pick(random, 5)]).map(|_| self.change(random, &mut now)).collect();
                let what = changes.join(", ");
                self.write(now, desired, &what);
                what
            }
        }
    }

    /// Changes the manifest. Returns a description.
    fn change(&mut self, random: &mut SeededRandom, now: &mut DesiredAgent) -> String {
        match random.below(15) {
            0..5 => {
                self.candidate_changes += 1;
                now.try_version(VERSIONS[pick(random, VERSIONS.len())].to_owned(), random)
            }
            5 => {
                now.candidate = None;
                self.candidate_changes += 1;
                "remove the candidate".to_owned()
            }
            6 => {
                now.steps = steps(random);
                format!("steps {:?}", Value::from(now.steps.clone()).to_string())
            }
            7 => {
                now.replicas = [1, 2, 4, 7][pick(random, 4)];
                now.is_autoscaled = random.is_in_percent(20);
                format!("replicas {}, autoscaled: {}", now.replicas, now.is_autoscaled)
            }
            8 => {
                now.routing = ROUTINGS[pick(random, ROUTINGS.len())];
                format!("routing {:?}", now.routing.trim())
            }
            9 => match now.candidate.clone().filter(|version| is_good(version)) {
                Some(version) => {
                    now.version = version;
                    "the spec to the candidate's version".to_owned()
                }
                None => "a comment".to_owned(),
            },
            10 => {
                now.file = FILES[pick(random, FILES.len())];
                format!("move the manifest to {}", now.file)
            }
            11 if now.starts() => {
                now.name = NAMES[pick(random, NAMES.len())];
                self.candidate_changes += 1;
                format!("rename the agent to {}", now.name)
            }
            12 => {
                now.pods = pods(random, now.image);
                format!("pods {:?}", now.pods.trim())
            }
            13 => {
                now.is_watched = !now.is_watched;
                format!("background analysis: {}", now.is_watched)
            }
            _ => "a comment".to_owned(),
        }
    }

    /// Removes the background analysis, which measures for as long as a rollout waits for people.
    pub(super) fn stop_watching(&mut self, repository: &SimulatedRepository, desired: &mut DesiredAgent) {
        if let Some(now) = desired.read(repository, &self.branch).filter(|now| now.is_watched) {
            self.write(DesiredAgent { is_watched: false, ..now }, desired, "no background analysis");
        }
    }

    /// Reverts one of the last commits. Returns a description, or `None` if nothing was reverted.
    fn revert(&mut self, random: &mut SeededRandom, log: &[LoggedCommit]) -> Option<String> {
        let target = &log[pick(random, log.len().min(3))];
        // Without its pack, a rollout would wait for people.
        if target.parent.is_none() || target.message == PUBLISH {
            return None;
        }
        let commit = self.person.revert(&self.branch, &target.sha).ok()?;
        if !self.undo_promotion(target) {
            self.candidate_changes += 1;
        }
        self.add_commit(commit);
        Some(format!("revert {:?}", target.subject()))
    }

    /// Notes that a commit was undone. Returns whether it was a promotion: then its candidate is back
    /// in the manifest, and must not start.
    fn undo_promotion(&mut self, commit: &LoggedCommit) -> bool {
        let trailer = |name: &str| commit.message.lines().find_map(|line| line.strip_prefix(name));
        let rollout = trailer("Rollout-Id: ").filter(|_| trailer("Rollout-Outcome: ") == Some("promoted"));
        let Some(rollout) = rollout.filter(|_| commit.author.name == "Serin") else { return false };
        self.undone_promotions.insert(rollout.to_owned(), self.candidate_changes);
        true
    }

    /// Removes the last commits. A rejected candidate that is back in the manifest stays rejected.
    fn force_push(&mut self, random: &mut SeededRandom, log: &[LoggedCommit]) -> Option<String> {
        let count = 1 + pick(random, MOST_REMOVED);
        let tip = log.get(count)?;
        self.person.force_push(&self.branch, &tip.sha);
        log[..count].iter().for_each(|removed| _ = self.undo_promotion(removed));
        let is_removed = |commit: &CommitSha| log[..count].iter().any(|removed| removed.sha == *commit);
        let (removed, left) = std::mem::take(&mut self.commits).into_iter().partition(is_removed);
        self.commits = left;
        self.removed.extend::<Vec<CommitSha>>(removed);
        Some(format!("remove the last {count} commits with a force push"))
    }
}

fn pack_file(version: &str) -> TreePath {
    TreePath::new(format!("prod/pack-{version}.yaml"))
}

fn pack(version: &str) -> String {
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata: {{name: pack-{0}, namespace: prod}}\n\
         spec: {{packName: pack, version: {version}, source: {{type: configmap, configMapRef: {{name: content-{0}}}}}}}\n",
        version.replace('.', "-")
    )
}

/// The first number of the newest version in git.
pub(super) fn newest_version(repository: &SimulatedRepository, branch: &BranchName) -> Option<u64> {
    let files = repository.files(&repository.tip(branch)?);
    let number = |path: &TreePath| path.as_str().strip_prefix("prod/pack-")?.split('.').next()?.parse().ok();
    files.keys().filter_map(number).max()
}

/// How long a pod takes to become ready in this run.
pub(super) fn startup(random: &mut SeededRandom) -> SignedDuration {
    SignedDuration::from_secs([0, 1, 5, 20][pick(random, 4)])
}

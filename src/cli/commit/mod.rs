//! What the commands share that make a commit and push it with the user's own git.
//!
//! `serin promote`, `abort`, `resume` and `retry` make the commit that a person could make by hand.
//! Each of them is a function from `AgentInGit` to `PlannedCommit`.

mod cluster;
mod current_rollout;
mod manifest;
mod push;
mod request;
mod undo;
mod waiting;
#[cfg(test)]
pub(super) mod tests;

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write as _};
use std::sync::Arc;

use similar::TextDiff;

use crate::cli::commit::current_rollout::has_unrecorded_commit;
use crate::cli::commit::undo::{FoundRevert, cannot_undo, files_before, find_revert};
use crate::cli::commit::waiting::{RolloutWait, hint_if_slow};
use crate::cli::common::clone::{CloneDepth, FileContents, UserClone, not_ready};
use crate::cli::common::connect::repository_failure;
use crate::cli::common::paint::Paint;
use crate::cli::common::recorded_sources::{Reach, with_recorded_settings};
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::common::selection::Selection;
use crate::cli::exit::{ExitStatus, Failure, not_found};
use crate::cli::output::{print_note, print_result};
use serin_api::version::OnEdit;
use serin_api::version::content::VersionContent;
use serin_api::{AgentRuntime, Step};
use serin_base::encoding::decode_lossy;
use serin_base::ids::{AgentKey, CommitSha, RolloutId, TreePath};
use serin_base::object::Object;
use serin_controller::settings::{Environment, GivenSettings, setting_flags};
use serin_engine::input::freeze::ActiveFreeze;
use serin_engine::rules::remembered;
use serin_engine::state::candidates::RejectedCandidate;
use serin_engine::state::followed::DeployRecord;
use serin_engine::state::recorded::RolloutState;
use serin_engine::{ClusterManifest, EditStage, PhaseName};
use serin_git::checkout::Checkout;
use serin_io::clock::{Clock as _, SystemClock};
use serin_manifest::decision::by_hand::{ManualEdit, ManualOutcome, Progress, pack, title};
use serin_manifest::decision::content::ContentReturn;
use serin_report::abort_notes::abort_notes;
use serin_report::status::{AgentStatus, RolloutStatus};

pub(crate) use cluster::{DecidingCluster, DuringFreeze, find_live_agent};
pub(crate) use manifest::AgentManifest;

pub(crate) const HELP: &str = "\
Each command commits to the agent's manifest, and takes effect when Serin fetches that commit:
  resume    approves a held release, or ends a pause, and starts the next step
  promote   sends all traffic to the candidate, and skips the remaining steps
  abort     sends all traffic to the stable version; Serin then reverts the release in git
  retry     undoes that revert, so that the release starts again from the first step

Your tool, such as Argo CD, Flux or Helm, has to deploy a revert or a retry. By default, Serin
fetches once a minute. To wait for the result, run serin wait. To leave a release that is already
promoted, run serin rollback.

If Serin applies the app itself, the commit of abort already restores the stable version.
The command runs your git binary, so your git configuration, keys and hooks apply.";

/// Flags of the commands.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(args(setting_flags("commit")))]
#[command(mut_arg("repo", |arg| arg.help("URL or path of a repository to commit to, instead of a local clone")))]
#[command(mut_arg("branch", |arg| arg.help("Branch that Serin follows [default: read from the status branch, or main]")))]
#[command(mut_arg("path", |arg| arg.help(
    "Manifest directory; set it if the repository has several manifests for the agent \
     [default: the current directory, or the whole repository with --repo]"
)))]
#[command(mut_arg("cluster-name", |arg| arg.help("Cluster whose status branch to read if there is no cluster connection")))]
#[command(mut_arg("status-branch", |arg| arg.help("Status branch [default: the only branch under serin/status/]")))]
pub(crate) struct CommitArgs {
    /// Agent: NAME or NAMESPACE/NAME
    #[arg(value_name = "AGENT")]
    pub(crate) agent: String,

    /// Namespace of the agent
    #[arg(short, long, value_name = "NAME")]
    pub(crate) namespace: Option<String>,

    #[command(flatten)]
    #[doc = "What to do with the commit."]
    pub(crate) commit: CommitFlags,
}

/// Flags of all commands that commit.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct CommitFlags {
    /// Reason to add to the commit message
    #[arg(short, long, value_name = "TEXT")]
    pub(crate) message: Option<String>,

    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(crate) yes: bool,

    /// Show the change without committing it
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Commit to the current branch without pushing
    #[arg(long, conflicts_with = "repo")]
    pub(crate) no_push: bool,

    /// Push the commit to a new branch and open a pull request
    #[arg(long, conflicts_with = "no_push")]
    pub(crate) pull_request: bool,
}

/// What a command knows about its agent.
pub struct AgentInGit {
    pub key: AgentKey,
    /// The manifest, with the preset of its source.
    pub manifest: Object,
    /// The content of its versions, if they include any.
    pub content: Option<VersionContent>,
    /// Whether the pack of its candidate is invalid, and that of stable is valid.
    pub has_invalid_candidate: bool,
    /// Earlier versions of the manifest, newest first, for commands with [`CloneDepth::All`].
    pub earlier: Vec<Object>,
    /// The status in the cluster or on the status branch.
    pub status: Result<AgentStatus, Failure>,
    /// What holds its rollouts now.
    pub freeze: Option<ActiveFreeze>,
    /// The last commit that has changed the manifest, if the clone has it.
    pub last_change: Option<String>,
    /// Whether the branch has a commit to `revertPaths` that Serin has not recorded. Only commands
    /// that wait for a rollout look for one.
    pub has_unrecorded_commit: bool,
    /// Only commands with [`CloneDepth::All`] look for it.
    pub revert: Option<FoundRevert>,
}

impl AgentInGit {
    /// Pack and version of the candidate.
    pub(crate) fn candidate(&self) -> Result<String, Failure> {
        let title = title(&self.manifest).or_else(|| title(&self.edit_on_trial()?));
        let deployed = self.deploy_record().and(self.rollout()).map(|it| it.candidate_version.clone());
        let rejected = || Some(self.deployed_rejection()?.candidate.title.clone());
        title.or(deployed).or_else(rejected).ok_or_else(|| self.without_candidate())
    }

    /// What Serin knows about the Deployment that the agent follows.
    pub(crate) fn deploy_record(&self) -> Option<&DeployRecord> {
        self.status.as_ref().ok()?.state.as_ref()?.followed.as_deref()
    }

    /// The rejection of the version that both the followed Deployment and git have.
    pub(crate) fn deployed_rejection(&self) -> Option<&RejectedCandidate> {
        let digest = self.deploy_record().filter(|record| !record.is_reverted())?.digest()?;
        self.status.as_ref().ok()?.state.as_ref()?.rejection(digest)
    }

    /// Whether an edit of the versions in the spec is rolled out.
    pub(crate) fn rolls_out_edits(&self) -> bool {
        self.on_edit() != OnEdit::Apply
    }

    /// Which edits are rolled out. The settings of the source can say so, too.
    pub(crate) fn on_edit(&self) -> OnEdit {
        match OnEdit::of(&self.manifest) {
            OnEdit::Apply => self.status.as_ref().map_or(OnEdit::Apply, AgentStatus::on_edit),
            annotated => annotated,
        }
    }

    /// The manifest with the settings of its source.
    pub(crate) fn with_settings(&self) -> Object {
        let mut manifest = self.manifest.clone();
        manifest.set(&["metadata", "namespace"], self.key.namespace.as_str());
        self.content.iter().for_each(|content| content.annotate(&mut manifest));
        self.on_edit().set_default(&mut manifest);
        manifest
    }

    pub(crate) fn as_applied(&self) -> ClusterManifest {
        let state = self.status.as_ref().ok().and_then(|status| status.state.as_deref());
        ClusterManifest::of(Arc::new(self.with_settings()), state.unwrap_or(&RolloutState::default()))
    }

    /// The AgentRuntime as the cluster gets it, if its candidate is an edit of the spec in git.
    pub(crate) fn edit_on_trial(&self) -> Option<Object> {
        let ClusterManifest { object, edit } = self.as_applied();
        edit.filter(|edit| edit.stage == EditStage::Candidate).map(|_| Arc::unwrap_or_clone(object))
    }

    /// The edit in git that waits for the rollout of the candidate.
    pub(crate) fn waiting_edit(&self) -> Option<String> {
        self.as_applied().edit.filter(|edit| edit.stage == EditStage::Waiting).map(|edit| edit.title)
    }

    /// Makes an edit that needs a candidate.
    pub(crate) fn edit(&self, edit: fn(&AgentKey, &Object) -> Option<ManualEdit>) -> Result<ManualEdit, Failure> {
        edit(&self.key, &self.manifest).ok_or_else(|| self.without_candidate())
    }

    /// Where the rollout stands, for the commit message.
    fn progress(&self) -> Option<Progress> {
        let is_stepping = self.status.as_ref().is_ok_and(|status| status.phase == PhaseName::Stepping);
        let rollout = self.rollout()?;
        let step = rollout.step.zip(rollout.steps).filter(|_| is_stepping);
        Some(Progress { rollout: rollout.id.clone(), step })
    }

    fn commit_message(&self, edit: &ManualEdit, reason: Option<&str>) -> String {
        let stable = pack(self.edit_on_trial().as_ref().unwrap_or(&self.manifest));
        edit.commit_message(&self.key, &stable, self.progress().as_ref(), reason)
    }

    fn without_candidate(&self) -> Failure {
        if let (true, Err(unknown)) = (self.rolls_out_edits(), &self.status) {
            return Failure::message(unknown.status(), unknown.text());
        }
        if let Some(rejected) = self.status.as_ref().ok().and_then(|status| status.current_rejection()) {
            let key = &self.key;
            return nothing_to_do(&format!(
                "{key} has no rollout in progress, and {} was rejected",
                rejected.candidate.title
            ))
            .hint(&format!(
                "to test it again, run `serin retry {key}`, with `--accept REASON` if the change is intended; \
                 to return to an earlier release, run `serin rollback {key}`"
            ));
        }
        if self.deploy_record().is_some() {
            return nothing_to_do(&format!("{} has no rollout in progress", self.key))
                .hint("a rollout starts after your tool deploys a change, and only while Serin can reach git; see `serin status`");
        }
        nothing_to_do(&format!("{} has no candidate in git", self.key))
    }

    fn is_suspended(&self) -> bool {
        self.status.as_ref().is_ok_and(|status| status.suspension().is_some())
    }

    /// The rollout in progress, if that is known.
    pub(crate) fn rollout(&self) -> Option<&RolloutStatus> {
        self.status.as_ref().ok()?.rollout.as_ref()
    }
}

/// The steps in a manifest.
pub(crate) fn steps(manifest: &Object) -> Vec<Step> {
    let rollout = AgentRuntime::read(manifest).ok().and_then(|spec| spec.rollout);
    rollout.map(|rollout| rollout.steps).unwrap_or_default()
}

/// The step with this number, from 1.
pub(crate) fn step(manifest: &Object, number: usize) -> Option<Step> {
    steps(manifest).into_iter().nth(number.checked_sub(1)?)
}

/// The commit of a command.
#[derive(Debug)]
pub struct PlannedCommit {
    pub(crate) edit: ManualEdit,
    /// The version whose content the objects of the agent get.
    pub(crate) content: Option<ContentReturn>,
    /// What its message says after the subject.
    pub(crate) reason: Option<String>,
    /// An earlier commit that it undoes.
    pub(crate) undone: Option<CommitSha>,
    /// What happens to traffic when Serin fetches the commit, as the end of a sentence.
    pub(crate) effect: String,
    /// Whether the effect waits for the end of a freeze.
    pub(crate) during_freeze: DuringFreeze,
    /// What the user may not expect.
    pub(crate) notes: Vec<String>,
    /// The command that the user may have meant.
    pub(crate) hint: Option<&'static str>,
}

impl PlannedCommit {
    pub(crate) fn new(edit: ManualEdit, effect: String, during_freeze: DuringFreeze) -> Self {
        Self { edit, content: None, reason: None, undone: None, effect, during_freeze, notes: Vec::new(), hint: None }
    }
}

/// What is known of a commit before it is made.
pub(crate) struct ManualCommit<'a> {
    /// The commit for which it was planned.
    pub(crate) planned_at: &'a CommitSha,
    pub(crate) message: &'a str,
    /// The files that change.
    pub(crate) paths: &'a [TreePath],
    /// Those of them that it deletes.
    pub(crate) deleted: &'a [TreePath],
    /// The rollout that it aborts. Serin acts on its pull request before the merge.
    pub(crate) aborts: Option<(&'a AgentKey, &'a RolloutId)>,
    /// See [`SteeringCommand::without_git`].
    pub(crate) without_git: Option<&'a str>,
}

impl<'a> ManualCommit<'a> {
    pub(crate) fn new(planned_at: &'a CommitSha, message: &'a str, paths: &'a [TreePath]) -> Self {
        Self { planned_at, message, paths, deleted: &[], aborts: None, without_git: None }
    }
}

/// The manifest or the rollout is in a state in which the command has no effect.
pub(crate) fn nothing_to_do(why: &str) -> Failure {
    not_found(why)
}

type CommitPlanner<'a> = &'a dyn Fn(&AgentInGit) -> Result<PlannedCommit, Failure>;

/// What is particular to a command.
pub(crate) struct SteeringCommand<'a> {
    pub(crate) plan: CommitPlanner<'a>,
    pub(crate) depth: CloneDepth,
    /// Whether it waits until Serin has started the rollout of the newest commit.
    pub(crate) awaits_rollout: bool,
    /// What to do instead if git does not answer.
    pub(crate) without_git: Option<&'a str>,
}

impl<'a> SteeringCommand<'a> {
    pub(crate) fn new(plan: CommitPlanner<'a>) -> Self {
        Self { plan, depth: CloneDepth::Tip, awaits_rollout: false, without_git: None }
    }
}

/// Plans a commit, shows it, asks, commits and pushes.
pub(crate) fn run(
    args: &CommitArgs,
    given: &GivenSettings,
    environment: &Environment,
    &SteeringCommand { plan, depth, awaits_rollout, without_git }: &SteeringCommand<'_>,
) -> Result<ExitStatus, Failure> {
    let slow_fetch = without_git.map(hint_if_slow);
    let selection = Selection::parse(Some(&args.agent), args.namespace.as_deref())?;
    let given = &with_recorded_settings(given, environment, None, Reach::GitAndCluster);
    let (clone, tip) = args.commit.open_clone(given, environment, depth)?;
    let given = in_clone(given, &clone, environment)?;
    let runtime = single_thread_runtime()?;
    let (manifest, cluster, planned, message, others, rollout) = runtime.block_on(async {
        let mut manifest = AgentManifest::find(clone.root(), tip.clone(), &selection, &given, environment).await?;
        // Read the history before the status branch is fetched, because that fetch can make the
        // clone shallow.
        let earlier = if depth == CloneDepth::All { manifest.earlier_versions().await? } else { Vec::new() };
        let mut wait = RolloutWait::new();
        let (cluster, agent) = loop {
            let live = find_live_agent(&manifest.agent, &given, environment).await;
            let source = live.as_ref().ok().and_then(|live| live.source.as_ref());
            let cluster = DecidingCluster::find(&clone, &tip, &manifest.file_in_git(), source, &given)?;
            let fetched =
                source.map_or_else(|| cluster.source.as_ref()?.commit.clone(), |source| source.commit.clone());
            let mut agent = AgentInGit {
                key: manifest.agent.clone(),
                manifest: manifest.object.clone(),
                content: VersionContent::of(&manifest.as_loaded()),
                has_invalid_candidate: manifest.has_invalid_candidate,
                earlier: earlier.clone(),
                status: cluster.status_of(&manifest.agent, live, &given, environment).await,
                freeze: cluster.freeze.clone(),
                last_change: clone.last_change(&tip, &manifest.file_in_git()),
                has_unrecorded_commit: false,
                revert: None,
            };
            if depth == CloneDepth::All {
                agent.revert = find_revert(&agent, &clone, &tip, &manifest.file_in_git());
            }
            agent.has_unrecorded_commit = awaits_rollout && has_unrecorded_commit(&agent, &clone, &tip);
            let as_written = agent.with_settings();
            let state = agent.status.as_mut().ok().and_then(|status| status.state.as_deref_mut());
            if let Some(state) = state.filter(|state| remembered::are_needed(state, &as_written)) {
                manifest.restore_proven_pods(&clone, state).await?;
            }
            let is_early = awaits_rollout && agent.is_early(plan(&agent).err().as_ref());
            if !is_early || !wait.goes_on(&agent, &tip, fetched.as_ref()).await? {
                break (cluster, agent);
            }
        };
        let mut planned = plan(&agent)?;
        if let Some(why) = manifest.denial(&planned.edit.agent) {
            return Err(not_ready(format!("a policy refuses the new manifest: {why}")));
        }
        planned.edit.annotate(SystemClock.now(), agent.progress().as_ref());
        let undone = planned.undone.as_ref().map(|commit| format!("This reverts commit {commit}."));
        let reasons =
            Vec::from_iter([planned.reason.clone(), args.commit.message.clone(), undone].into_iter().flatten());
        let message =
            agent.commit_message(&planned.edit, Some(reasons.join(" ")).filter(|all| !all.is_empty()).as_deref());
        let others = manifest.other_objects(&clone, &planned).await?;
        planned.notes.extend_from_slice(&others.notes);
        if let (ManualOutcome::RolledBack, Ok(status)) = (&planned.edit.outcome, &agent.status) {
            planned.notes.extend(abort_notes(status, |commit| clone.describe(commit)));
        }
        if agent.is_suspended() {
            planned.notes.push("the agent is suspended, so this takes effect only after `serin unsuspend`".to_owned());
        }
        Ok::<_, Failure>((manifest, cluster, planned, message, others, agent.progress().map(|it| it.rollout)))
    })?;
    drop(slow_fetch);
    let in_overlay = runtime.block_on(manifest.edit_overlay(&planned.edit, &others))?;
    let restored =
        planned.undone.as_ref().map(|commit| files_before(&clone, commit, &tip)).transpose()?.unwrap_or_default();
    let edit = |before: &FileContents| {
        let mut files = restored.clone();
        let edited = in_overlay.clone().map_or_else(|| manifest.edit(before, &planned.edit, &others), Ok)?;
        files.extend(edited.into_iter().filter(|(path, _)| !restored.contains_key(path)));
        Ok(files)
    };
    let paths: BTreeSet<&TreePath> = match &in_overlay {
        Some(files) => files.keys().collect(),
        None => others.files().chain([&manifest.path]).collect(),
    };
    if let Some((commit, path)) = planned.undone.as_ref().zip(paths.iter().find(|path| restored.contains_key(**path))) {
        return Err(cannot_undo(commit, &format!("it also changes {path}")));
    }
    let paths: Vec<TreePath> = paths.into_iter().chain(restored.keys()).cloned().collect();
    let check_unchanged = || paths.iter().try_for_each(|path| clone.check_unchanged(path));
    check_unchanged()?;
    let before = runtime.block_on(manifest.contents_of(&paths))?;
    for (path, after) in edit(&before)?.into_iter().filter(|(path, after)| before.get(path) != Some(after)) {
        print_diff(&path, before.get(&path).map(Vec::as_slice).unwrap_or_default(), &after)?;
    }
    let aborts = rollout.as_ref().filter(|_| planned.edit.outcome == ManualOutcome::RolledBack);
    let when = match (args.commit.pull_request, aborts) {
        (true, Some(_)) if cluster.source.as_ref().is_none_or(|it| it.host.is_some()) => {
            "When Serin sees the pull request".to_owned()
        }
        _ => args.commit.when(&cluster, planned.during_freeze),
    };
    print_note(&format!("{when}, {}.", planned.effect));
    planned.notes.iter().for_each(|note| print_note(&format!("  note: {note}")));
    planned.hint.iter().for_each(|hint| print_note(&format!("  hint: {hint}")));

    let aborts = aborts.map(|rollout| (&manifest.agent, rollout));
    let commit = ManualCommit { aborts, without_git, ..ManualCommit::new(&tip, &message, &paths) };
    args.commit.finish(&clone, &cluster, &commit, (&given, environment), || {
        check_unchanged()?;
        // Read the working tree and not the commit, because git may have converted the line
        // endings.
        let read = |path: &TreePath| {
            let file = clone.root().join(path.as_str());
            let text = fs::read(&file).map_err(|error| not_ready(format!("cannot read {}: {error}", file.display())));
            Ok((path.clone(), text?))
        };
        edit(&before.keys().map(read).collect::<Result<_, Failure>>()?)
    })
}

/// The settings for the manifests and the status branch in a clone.
pub(crate) fn in_clone(
    given: &GivenSettings,
    clone: &UserClone,
    environment: &Environment,
) -> Result<GivenSettings, Failure> {
    let root = clone.root().display().to_string();
    let given = given.clone().with("sources[].repo", root);
    if clone.is_temporary() || given.text("sources[].path").is_some() {
        return Ok(given);
    }
    let checkout = Checkout::find(clone.root()).map_err(repository_failure)?;
    Ok(match checkout.path_of(&environment.current_dir) {
        Some(path) => given.with("sources[].path", path),
        None => given,
    })
}

/// Prints the change of a file as git does.
pub(crate) fn print_diff(path: &TreePath, before: &[u8], after: &[u8]) -> Result<(), Failure> {
    let diff = TextDiff::from_lines(&*decode_lossy(before), &*decode_lossy(after))
        .unified_diff()
        .header(&format!("a/{path}"), &format!("b/{path}"))
        .to_string();
    print_patch(&diff)
}

pub(crate) fn print_patch(diff: &str) -> Result<(), Failure> {
    let paint = Paint::for_stdout();
    print_result(&diff.lines().map(|line| paint.diff_line(line) + "\n").collect::<String>())
}

pub(crate) fn is_confirmed(question: &str) -> Result<bool, Failure> {
    is_confirmed_on(io::stdin().lock(), question)
}

pub(crate) fn is_confirmed_on(mut input: impl io::BufRead, question: &str) -> Result<bool, Failure> {
    let mut stderr = io::stderr().lock();
    write!(stderr, "{question} [y/N] ").and_then(|()| stderr.flush()).map_err(Failure::internal)?;
    let mut answer = String::new();
    input.read_line(&mut answer).map_err(Failure::internal)?;
    Ok(["y", "yes"].contains(&answer.trim().to_lowercase().as_str()))
}

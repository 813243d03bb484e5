//! `serin rollback`: gives the `revertPaths` of a followed agent the files of an earlier release.

use std::collections::BTreeSet;

use crate::cli::commit::{
    self, AgentManifest, CommitArgs, DecidingCluster, DuringFreeze, ManualCommit, find_live_agent, nothing_to_do,
};
use crate::cli::common::clone::{CloneDepth, FileContents, UserClone, literal, not_ready};
use crate::cli::common::connect::repository_failure;
use crate::cli::common::recorded_sources::{Reach, with_recorded_settings};
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::common::selection::Selection;
use crate::cli::common::user_git::read_git;
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::cli::output::print_note;
use crate::cli::wait::git_log::GitLog as _;
use serin_api::workload::{followed_deployment, revert_paths};
use serin_base::ids::{CommitSha, TreePath};
use serin_base::text::some_of;
use serin_controller::settings::{Environment, GivenSettings};
use serin_engine::state::releases::Release;
use serin_git::checkout::Checkout;
use serin_manifest::decision::rollback_message;
use serin_report::status::AgentStatus;
use serin_revert::blame::{FileRole, InputSearch, is_encrypted};

pub(crate) const EXAMPLES: &str = "\
Examples:
  serin rollback shop/bot                    go back to the previous release
  serin rollback shop/bot --to 12            go back to release 12 of serin history
  serin rollback shop/bot --pull-request     the same on a protected branch";

pub(crate) const HELP: &str = "\
One commit gives the agent's `follow.revertPaths` the files that they had in that release.
When your tool deploys the commit, the version returns without a rollout. To wait for that, run
serin wait. A rollback undoes no database migration.

The command runs your git binary, so your git configuration, keys and hooks apply.";

/// The modes of `git diff --raw`.
const MISSING: &str = "000000";
const FILE: &str = "100644";
const EXECUTABLE: &str = "100755";

/// Flags of `serin rollback`.
#[derive(Debug, clap::Args)]
pub(crate) struct RollbackArgs {
    #[command(flatten)]
    common: CommitArgs,
    /// Release to go back to: its number in serin history, or one of its commits [default: the
    /// previous release]
    #[arg(long, value_name = "RELEASE")]
    to: Option<String>,
}

/// How the app's files differ from those of the release.
#[derive(Default)]
struct RestorePlan {
    files: FileContents,
    deleted: Vec<TreePath>,
    /// Links, submodules and modes.
    unwritable: Vec<TreePath>,
    /// The files outside of `revertPaths` that the app may be rendered from.
    outside: Vec<TreePath>,
}

impl RollbackArgs {
    pub(super) fn run(&self, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
        let flags = &self.common.commit;
        let selection = Selection::parse(Some(&self.common.agent), self.common.namespace.as_deref())?;
        let given = &with_recorded_settings(given, environment, None, Reach::GitAndCluster);
        let (clone, tip) = flags.open_clone(given, environment, CloneDepth::All)?;
        let given = commit::in_clone(given, &clone, environment)?;
        let runtime = single_thread_runtime()?;

        // 1. Find the release.
        let manifest =
            runtime.block_on(AgentManifest::find(clone.root(), tip.clone(), &selection, &given, environment))?;
        let agent = &manifest.agent;
        check_followed(&manifest)?;
        let live = runtime.block_on(find_live_agent(agent, &given, environment));
        let source = live.as_ref().ok().and_then(|live| live.source.as_ref());
        let cluster = DecidingCluster::find(&clone, &tip, &manifest.file_in_git(), source, &given)?;
        let status = runtime.block_on(cluster.status_of(agent, live, &given, environment))?;
        let release = chosen_release(&status, self.to.as_deref())?;
        let name = format!(
            "release {} ({})",
            release.number,
            release.commit.as_ref().map_or(&release.title, |it| &it.subject)
        );
        clone.deepen();
        let Some(commit) = status.last_commit_of(release).and_then(|commit| clone.resolve(commit.as_str())) else {
            return Err(not_found(format!("no commit of {name} found in this repository"))
                .hint("it may have been deployed without a commit; choose another release with --to"));
        };

        // 2. Show what changes.
        let mut plan = RestorePlan::new(&clone, &manifest, &tip, &commit)?;
        let deployed = release.revision.as_ref().and_then(|revision| clone.resolve(revision.as_str()));
        plan.outside =
            runtime.block_on(changed_outside(&clone, &manifest, deployed.as_ref().unwrap_or(&commit), &tip))?;
        let paths = Vec::from_iter(plan.files.keys().chain(&plan.deleted).cloned());
        if paths.is_empty() {
            let same = nothing_to_do(&format!("`revertPaths` already have the files of {name}"));
            let hints = plan.gaps().into_iter().chain([format!("`serin history {agent}` lists the releases for --to")]);
            return Err(hints.fold(same, |failure, hint| failure.hint(&hint)));
        }
        let check_unchanged = || paths.iter().try_for_each(|path| clone.check_unchanged(path));
        check_unchanged()?;
        print_diff(&clone, &tip, &commit, &paths)?;
        let effect = if plan.gaps().is_empty() {
            "returns without a rollout"
        } else {
            "returns in part, and a version that has never run is tested"
        };
        print_note(&format!(
            "{}, and your tool deploys it, {name} {effect}.",
            flags.when(&cluster, DuringFreeze::GoesOn)
        ));
        plan.warnings(&manifest, &status).iter().for_each(|warning| print_note(&format!("  warning: {warning}")));

        // 3. Commit and push.
        let message = rollback_message(agent, release.number, &release.title, &commit, flags.message.as_deref());
        let commit = ManualCommit { deleted: &plan.deleted, ..ManualCommit::new(&tip, &message, &paths) };
        flags
            .finish(&clone, &cluster, &commit, (&given, environment), || check_unchanged().map(|()| plan.files.clone()))
    }
}

fn check_followed(manifest: &AgentManifest) -> Result<(), Failure> {
    let agent = &manifest.agent;
    if followed_deployment(&manifest.object).is_none() {
        return Err(usage(format!("{agent} follows no Deployment, so its manifest has its version"))
            .hint(&format!("to go back, undo the commits that `serin history {agent}` lists")));
    }
    if revert_paths(&manifest.object).is_empty() {
        return Err(usage(format!("{agent} has no `follow.revertPaths`, so Serin does not know the app's files"))
            .hint("add them to its manifest"));
    }
    Ok(())
}

fn chosen_release<'a>(status: &'a AgentStatus, named: Option<&str>) -> Result<&'a Release, Failure> {
    let hint = format!("`serin history {}` lists the releases for --to", status.agent);
    let Some(named) = named else {
        return status.previous_release().ok_or_else(|| {
            not_found(format!("{} has no release from before its live version", status.agent)).hint(&hint)
        });
    };
    let has_commit = |release: &&Release| {
        let mut commits = release.commits.iter().chain(&release.other_commits).chain(&release.revision);
        named.len() >= 7 && commits.any(|commit| commit.as_str().starts_with(named))
    };
    let releases = || status.releases().iter();
    let found = releases().find(|release| named.parse() == Ok(release.number)).or_else(|| releases().find(has_commit));
    match found {
        Some(release) if release.outcome.went_live() => Ok(release),
        Some(release) => {
            let why = format!("release {} has never been live; it is {}", release.number, release.outcome.word());
            Err(not_ready(why).hint(&hint))
        }
        None => Err(not_found(format!("release {named:?} not found")).hint(&hint)),
    }
}

impl RestorePlan {
    /// Serin's own manifests stay as they are.
    fn new(clone: &UserClone, manifest: &AgentManifest, tip: &CommitSha, commit: &CommitSha) -> Result<Self, Failure> {
        let paths = Vec::from_iter(revert_paths(&manifest.object).iter().map(pathspec));
        let mut arguments = vec!["diff-tree", "-r", "--raw", "-z", tip.as_str(), commit.as_str(), "--"];
        arguments.extend(paths.iter().map(String::as_str));
        let listed = clone.read(&arguments)?;
        let own = manifest.own_files();
        let mut plan = Self::default();
        for [entry, path] in Vec::from_iter(listed.split_terminator('\0')).as_chunks().0 {
            let path = TreePath::new(*path);
            let [mode, earlier_mode, blob, earlier_blob, ..] = Vec::from_iter(entry[1..].split(' '))[..] else {
                continue;
            };
            match (mode, earlier_mode) {
                _ if own.contains(&path) => {}
                (FILE | EXECUTABLE, MISSING) => plan.deleted.push(path),
                (now @ (FILE | EXECUTABLE | MISSING), earlier @ (FILE | EXECUTABLE)) => {
                    plan.unwritable.extend(((now == EXECUTABLE) != (earlier == EXECUTABLE)).then(|| path.clone()));
                    if blob != earlier_blob {
                        plan.files.insert(path.clone(), clone.checked_out(commit, &path)?);
                    }
                }
                _ => plan.unwritable.push(path),
            }
        }
        Ok(plan)
    }

    /// What stays as it is.
    fn gaps(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        if !self.outside.is_empty() {
            gaps.push(format!(
                "changed since, but outside of `revertPaths` and not restored: {}",
                some_of(&self.outside)
            ));
        }
        if !self.unwritable.is_empty() {
            gaps.push(format!("links, submodules and file modes are not restored: {}", some_of(&self.unwritable)));
        }
        gaps
    }

    fn warnings(&self, manifest: &AgentManifest, status: &AgentStatus) -> Vec<String> {
        let mut warnings = self.gaps();
        let encrypted = Vec::from_iter(self.files.iter().filter(|(_, text)| is_encrypted(text)).map(|(path, _)| path));
        if !encrypted.is_empty() {
            warnings.push(format!(
                "this restores the encrypted {}; check that its keys are still valid",
                some_of(encrypted)
            ));
        }
        let others = manifest.other_agents_with(&BTreeSet::from_iter(self.files.keys().chain(&self.deleted)));
        if !others.is_empty() {
            warnings.push(format!("these files are also in the `revertPaths` of {}", some_of(others)));
        }
        if status.suspension().is_some() {
            warnings.push("the agent is suspended, so this takes effect only after `serin unsuspend`".to_owned());
        }
        warnings.push(
            "a rollback undoes no database migration; the earlier version must work with today's data".to_owned(),
        );
        warnings
    }
}

/// Git refuses an empty path.
fn pathspec(path: &TreePath) -> String {
    if path.as_str().is_empty() { ".".to_owned() } else { literal(path) }
}

async fn changed_outside(
    clone: &UserClone,
    manifest: &AgentManifest,
    since: &CommitSha,
    tip: &CommitSha,
) -> Result<Vec<TreePath>, Failure> {
    let paths = revert_paths(&manifest.object);
    let own = manifest.own_files();
    let mut files = clone.changed_files(since, tip)?;
    files.retain(|file| !own.contains(file) && !paths.iter().any(|path| path.overlaps(file)));
    if !files.is_empty() {
        let checkout =
            Checkout::find(clone.root()).and_then(|found| found.at(tip.as_str())).map_err(repository_failure)?;
        let search = InputSearch::at(&checkout, tip).await.map_err(repository_failure)?;
        let inputs = search.inputs(&paths, None).await.map_err(repository_failure)?;
        files.retain(|file| match inputs.role(file) {
            FileRole::Input => true,
            FileRole::Possible => manifest.other_agents_with(&[file].into()).is_empty(),
            FileRole::OfOtherApp | FileRole::Unread => false,
        });
    }
    Ok(files)
}

fn print_diff(clone: &UserClone, tip: &CommitSha, commit: &CommitSha, paths: &[TreePath]) -> Result<(), Failure> {
    let mut diff = clone.git(&["diff-tree", "-r", "--patch", tip.as_str(), commit.as_str(), "--"]);
    let diff = read_git(diff.args(paths.iter().map(literal))).map_err(not_ready)?;
    commit::print_patch(&diff)
}

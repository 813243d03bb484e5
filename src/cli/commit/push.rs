//! Opens the clone of a command, and then asks, commits and pushes.

use super::{CommitFlags, DecidingCluster, DuringFreeze, ManualCommit, is_confirmed};
use crate::cli::commit::request::HostOfClone;
use crate::cli::commit::waiting::hint_if_slow;
use crate::cli::common::clone::{CloneDepth, FileContents, PushOutcome, UserClone, not_ready};
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::common::signals::StopSignals;
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::cli::output::print_note;
use serin_base::commit::message::with_prefix;
use serin_base::ids::{BranchName, CommitSha};
use serin_controller::settings::{Environment, GivenSettings};
use serin_git::checkout::MAIN_BRANCH;
use serin_manifest::decision::request::{abort_branch, change_branch};
use std::io::{self, IsTerminal as _};

/// How often a commit is made again after somebody else has pushed first.
const MAX_ATTEMPTS: usize = 5;

const ABORT_ADVICE: &str =
    "Serin takes the traffic off the candidate when it sees this request. A merge records that in git.";

const AGAIN: &str = "run the command again";

impl CommitFlags {
    /// The clone to commit in, and the commit to build on.
    pub(crate) fn open_clone(
        &self,
        given: &GivenSettings,
        environment: &Environment,
        depth: CloneDepth,
    ) -> Result<(UserClone, CommitSha), Failure> {
        let here = &environment.current_dir;
        let branch = BranchName::new(given.text("sources[].branch").unwrap_or(MAIN_BRANCH));
        let clone = match given.text("sources[].repo") {
            _ if self.no_push => UserClone::around(here, None)?,
            Some(repository) => UserClone::temporary(repository, here, branch, depth)?,
            None => UserClone::around(here, Some(branch))?,
        };
        let tip = clone.tip()?;
        let path = given.text("sources[].path").filter(|_| clone.is_temporary());
        if let Some(path) = path.filter(|path| !clone.root().join(path).is_dir()) {
            let message = format!("directory {path} not found in {}", clone.address());
            return Err(not_found(message));
        }
        Ok((clone, tip))
    }

    /// When the commit has an effect, as the beginning of a sentence.
    pub(crate) fn when(&self, cluster: &DecidingCluster, during_freeze: DuringFreeze) -> String {
        let when = cluster.when(during_freeze);
        if self.pull_request { format!("{when} after its merge") } else { when }
    }

    /// Asks, commits and pushes. `contents` returns the new contents of the files.
    pub(crate) fn finish(
        &self,
        clone: &UserClone,
        cluster: &DecidingCluster,
        ManualCommit { planned_at, message, paths, deleted, aborts, without_git }: &ManualCommit<'_>,
        (given, environment): (&GivenSettings, &Environment),
        contents: impl Fn() -> Result<FileContents, Failure>,
    ) -> Result<ExitStatus, Failure> {
        if self.dry_run {
            return Ok(ExitStatus::Ok);
        }
        if !self.yes && !io::stdin().is_terminal() {
            return Err(usage("--yes is required without a terminal"));
        }
        let branch = clone.branch()?;
        let prefix = given.text("sources[].commitPrefix").or_else(|| cluster.source.as_ref()?.commit_prefix.as_deref());
        let message = &with_prefix(prefix, message);
        let host = self.pull_request.then(|| HostOfClone::of(clone, cluster, given, environment)).transpose()?;
        let (own_branch, advice) = match aborts {
            Some((agent, rollout)) => (abort_branch(agent, rollout), ABORT_ADVICE),
            None => (change_branch(planned_at, message), "The change has its effect after the merge."),
        };
        if let Some(url) = host.as_ref().map(|host| host.find(&own_branch)).transpose()?.flatten() {
            print_note(&format!("the pull request is open already: {url}"));
            return Ok(ExitStatus::Ok);
        }
        let action = match self {
            Self { no_push: true, .. } => "Commit to",
            Self { pull_request: true, .. } => "Open a pull request for",
            Self { .. } => "Commit and push to",
        };
        if !self.yes && !is_confirmed(&format!("{action} {branch}?"))? {
            print_note("nothing was committed");
            return Ok(ExitStatus::Findings);
        }
        let (_signals, _slow_push) = (ignore_signals()?, without_git.map(hint_if_slow));
        for _ in 0..MAX_ATTEMPTS {
            let tip = clone.tip()?;
            if let Some(path) = paths.iter().find(|path| !clone.is_same(path, planned_at, &tip)) {
                let why = format!("somebody else has changed {path}, so nothing was committed");
                return Err(not_ready(why).hint(AGAIN));
            }
            let new = clone.commit(&tip, &contents, deleted, message)?;
            if let Some(added) = clone.added_file(&new)? {
                clone.undo(&new)?;
                let why = format!("a hook has added {added} to the commit, so nothing was committed");
                return Err(not_ready(why).hint("commit or stash your other changes first"));
            }
            if cluster.requires_signatures && !clone.is_signed(&new.commit) {
                clone.undo(&new)?;
                let why = "Serin only applies commits that an ssh key has signed, so nothing was committed";
                let hint = "let git sign with gpg.format=ssh, user.signingKey and commit.gpgSign=true";
                return Err(not_ready(why.to_owned()).hint(hint));
            }
            if let Some(host) = &host {
                clone.push_for_review(&new, &own_branch)?;
                print_note(&format!("opened {}", host.open(&own_branch, advice, message)?));
                print_note(
                    "  note: your branch and your files are unchanged; after the merge, pull and run serin wait",
                );
                return Ok(ExitStatus::Ok);
            }
            let commit = new.commit.short();
            let note = match clone.push(&new)? {
                PushOutcome::Pushed => format!("pushed {commit} to {branch}"),
                PushOutcome::NotPushed => {
                    format!("committed {commit} to {branch}; to apply it, push it to the branch that Serin follows")
                }
                PushOutcome::RemoteMoved => {
                    print_note("somebody else has pushed first; trying again");
                    continue;
                }
            };
            print_note(&note);
            return Ok(ExitStatus::Ok);
        }
        Err(not_ready(format!("gave up after {MAX_ATTEMPTS} attempts, because others keep pushing to {branch}"))
            .hint(AGAIN))
    }
}

/// Lets Ctrl-C end only git, so that a commit that was not pushed is undone. The handlers stay for
/// the rest of the process.
fn ignore_signals() -> Result<StopSignals, Failure> {
    let runtime = single_thread_runtime()?;
    let _entered = runtime.enter();
    StopSignals::listen()
}

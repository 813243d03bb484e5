//! `serin wait`: follows one commit to its result.
//!
//! It reads only git. The history of a status branch has all that Serin has seen, so the answer is
//! the same during the rollout and long after it.

mod changes;
mod replay;

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::cli::commit::status_branches::{named_branch, status_patterns};
use crate::cli::commit::{CloneDepth, UserClone};
use crate::cli::common::selection::Selection;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::{print_note, print_result};
use crate::ids::{BranchName, CommitSha};
use crate::report::commit_result::ChangeResult;
use crate::settings::{Environment, GivenSettings, parse_seconds, setting_flags};
use crate::text::one_line;

use replay::FollowedSource;

pub(crate) const EXAMPLES: &str = "\
Examples:
  git push && serin wait                      follow the commit that is checked out
  serin wait support-agent --commit 4f2a1c9   follow one agent, also after the fact
  serin wait --since HEAD~3 --timeout 2h      follow three commits, in a pipeline";

pub(crate) const HELP: &str = "\
It reads the status branches with your own git, and needs no access to a cluster.

Exit codes: 0 all that the commit changed is live, 1 something was rolled back or refused,
5 a newer commit replaced something before it was live, 6 the timeout is over";

/// The time between two fetches. It grows to the default interval of the status branch.
const FIRST_POLL: Duration = Duration::from_secs(1);
const SLOWEST_POLL: Duration = Duration::from_secs(10);

/// Flags of `serin wait`.
#[derive(Clone, Debug, clap::Args)]
#[command(args(setting_flags("wait")))]
#[command(mut_arg("repo", |arg| arg.help("Repository to read, without a clone of yours: a URL or a path")))]
#[command(mut_arg("branch", |arg| arg.help("With --repo: branch whose tip is HEAD [default: main]")))]
#[command(mut_arg("cluster-name", |arg| arg.help("Cluster to wait for [default: all that apply the commit]")))]
#[command(mut_arg("status-branch", |arg| arg.help("Status branch to read [default: all below serin/status/]")))]
pub struct WaitArgs {
    /// Agent to wait for: NAME or NAMESPACE/NAME [default: all that the commit changes]
    #[arg(value_name = "AGENT")]
    pub agent: Option<String>,

    /// Namespace of the objects to wait for [default: all namespaces]
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,

    /// Commit to follow. A merge counts with all that it brings to the branch
    #[arg(long, value_name = "REV", default_value = "HEAD")]
    pub commit: String,

    /// Follow all changes after this commit [default: the parent of --commit]
    #[arg(long, value_name = "REV")]
    pub since: Option<String>,

    /// How long to wait, such as 30m [default: without an end]
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout)]
    pub timeout: Option<Duration>,

    /// Read the status branch, as this command always does
    #[arg(long)]
    pub from_git: bool,
}

fn parse_timeout(text: &str) -> Result<Duration, String> {
    parse_seconds(text).map_err(|invalid| invalid.why)
}

/// Shows the progress of a commit, and returns its result.
///
/// # Errors
/// If the repository cannot be read at the start, or no cluster follows the commit.
pub fn run(args: &WaitArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let (started, here) = (Instant::now(), &environment.current_dir);
    let selection = Selection::parse(args.agent.as_deref(), args.namespace.as_deref())?;
    let branch = BranchName::new(given.text("sources[].branch").unwrap_or("main"));
    let clone = match given.text("sources[].repo") {
        Some(repository) => UserClone::temporary(repository, here, branch, CloneDepth::All)?,
        None => UserClone::around(here, Some(branch))?,
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Failure::internal)?;
    let (commit, patterns, mut sources) = runtime.block_on(find_sources(&clone, args, given, &selection))?;
    let (mut shown, mut fetch_error) = (BTreeMap::new(), None);
    loop {
        let mut results = Vec::new();
        for source in &mut sources {
            results.extend(runtime.block_on(source.results(&clone))?);
        }
        for (name, result) in &results {
            let line = format!("{name}: {}", one_line(text_of(result)));
            if shown.insert(name.clone(), line.clone()).as_ref() != Some(&line) {
                print_result(&line)?;
            }
        }
        let left = args.timeout.map(|timeout| timeout.saturating_sub(started.elapsed()));
        if let Some((status, words)) = verdict(results.iter().map(|(_, result)| result), left == Some(Duration::ZERO)) {
            print_result(&format!("commit {} {words}", commit.short()))?;
            return Ok(status);
        }
        let pause = (started.elapsed() / 10).clamp(FIRST_POLL, SLOWEST_POLL);
        std::thread::sleep(left.map_or(pause, |left| left.min(pause)));
        // An outage is no result.
        let error = clone.fetch_branches(&patterns, CloneDepth::All).err();
        error
            .iter()
            .filter(|_| fetch_error.is_none())
            .for_each(|why| print_note(&format!("warning: {why}; trying again")));
        fetch_error = error;
    }
}

/// The commit, the branches to fetch, and the sources that apply the commit.
async fn find_sources(
    clone: &UserClone,
    args: &WaitArgs,
    given: &GivenSettings,
    selection: &Selection,
) -> Result<(CommitSha, Vec<String>, Vec<FollowedSource>), Failure> {
    let fetch = |patterns: &[String]| {
        clone.fetch_branches(patterns, CloneDepth::All).map_err(|why| Failure::message(ExitStatus::Unavailable, why))
    };
    let not_found = |message: String, hint| Failure::message(ExitStatus::NotFound, message).hint(hint);
    let own = named_branch(given);
    let mut patterns = status_patterns(own.as_ref());
    fetch(&patterns)?;
    // The branch of a cluster that is gone would never change.
    let clusters = clone.cluster_records(&patterns).into_iter();
    let clusters = clusters.filter(|(branch, record)| own.as_ref().map_or(record.is_some(), |own| own == branch));
    let clusters: Vec<_> = clusters.map(|(branch, record)| (clone.source_records(&branch), branch, record)).collect();
    let records = || clusters.iter().flat_map(|(records, ..)| records.values());
    if records().next().is_none() {
        let hint = "Serin 0.2.0 and later write it a few seconds after their start, unless it is turned off";
        return Err(not_found("no status branch of a running cluster found".to_owned(), hint));
    }
    patterns.extend(records().filter_map(|record| Some(record.branch.as_ref()?.to_string())));
    fetch(&patterns)?;
    let find = |revision: &str| {
        let found =
            clone.read(&["rev-parse", "--verify", "--quiet", "--end-of-options", &format!("{revision}^{{commit}}")]);
        found.map(CommitSha::new).map_err(|_| not_found(format!("revision {revision:?} not found"), "push it first"))
    };
    let (commit, mut sources) = (find(&args.commit)?, Vec::new());
    let base = args.since.as_deref().map(find).transpose()?.or_else(|| find(&format!("{commit}^")).ok());
    if let Some(base) = &base
        && clone.read(&["merge-base", "--is-ancestor", base.as_str(), commit.as_str()]).is_err()
    {
        return Err(Failure::message(
            ExitStatus::Usage,
            format!("--since must name a commit before {}", commit.short()),
        ));
    }
    for (records, branch, cluster) in &clusters {
        let name = cluster.as_ref().filter(|_| clusters.len() > 1).map(|it| format!(" in {}", it.cluster));
        for (file, record) in records {
            let place = (branch.clone(), file.clone(), name.clone().unwrap_or_default());
            sources.extend(FollowedSource::new(clone, place, record, (base.as_ref(), &commit)).await?);
        }
    }
    if sources.is_empty() {
        let hint = "push it first; after a squash or a rebase, name the commit on the branch";
        return Err(not_found(format!("commit {} is on no branch that Serin follows", commit.short()), hint));
    }
    let mut agents: Vec<_> = sources.iter().flat_map(FollowedSource::agents).collect();
    agents.sort();
    agents.dedup();
    let agent = selection.find(&agents.iter().collect::<Vec<_>>())?;
    for source in &mut sources {
        source.select(selection.namespace.as_deref(), agent).await?;
    }
    Ok((commit, patterns, sources))
}

fn text_of(result: &ChangeResult) -> &str {
    match result {
        ChangeResult::Pending(text) | ChangeResult::Live(text) | ChangeResult::Failed(text) => text,
        ChangeResult::Replaced => "replaced by a newer commit",
    }
}

/// The exit code and the last words. `None`: the wait goes on. A failure does not wait for others.
fn verdict<'a>(
    mut results: impl Iterator<Item = &'a ChangeResult> + Clone,
    is_timed_out: bool,
) -> Option<(ExitStatus, &'static str)> {
    let has = |is_it: fn(&ChangeResult) -> bool| results.clone().any(is_it);
    if has(|result| matches!(result, ChangeResult::Failed(_))) {
        Some((ExitStatus::Findings, "was rolled back or refused"))
    } else if has(|result| matches!(result, ChangeResult::Pending(_))) {
        is_timed_out.then_some((ExitStatus::TimedOut, "has no result yet, and the timeout is over"))
    } else if has(|result| *result == ChangeResult::Replaced) {
        Some((ExitStatus::Replaced, "was replaced by a newer commit"))
    } else {
        Some((
            ExitStatus::Ok,
            if results.next().is_some() {
                "is live"
            } else {
                "changes no manifests; for earlier commits of a push, add --since"
            },
        ))
    }
}

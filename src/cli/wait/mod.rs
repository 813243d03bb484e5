//! `serin wait`: follows one commit to its result.
//!
//! It reads only git. The history of a status branch has all that Serin has seen, so there is an
//! answer long after the rollout. `in_cluster` reads the cluster instead. For a followed agent,
//! both look the commit up with `report/commit_lookup`.
//!
//! | File | Contents |
//! |---|---|
//! | `awaited`, `git_log` | find the commits, and where the status branch begins to know them |
//! | `source`, `changes`, `other_files` | find out what they change in one source |
//! | `replay`, `followed` | read the status branch |
//! | `in_cluster`, `named_commit`, `live_release` | do the same in the cluster |

pub mod awaited;
mod changes;
mod followed;
pub mod git_log;
mod in_cluster;
pub mod live_release;
pub mod named_commit;
mod other_files;
mod replay;
pub mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::cli::common::clone::{CloneDepth, UserClone};
use crate::cli::common::connect::repository_failure;
use crate::cli::common::recorded_sources::{Reach, with_recorded_settings};
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::common::selection::Selection;
use crate::cli::common::status_branches::{named_branch, status_patterns};
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::cli::output::{print_note, print_result};
use serin_base::ids::{BranchName, CommitSha, TreePath};
use serin_base::text::one_line;
use serin_controller::settings::{Environment, GivenSettings, parse_seconds, setting_flags};
use serin_git::checkout::{Checkout, MAIN_BRANCH};
use serin_report::ClusterRecord;
use serin_report::applied::SourceRecord;
use serin_report::release_result::CHANGES_NO_PODS;
use serin_report::wait::ChangeResult;
use serin_report::wait::REVIEW_LINE;

use awaited::{AwaitedCommits, RecordPlace};
use git_log::GitLog as _;
use source::{AwaitedSource, ClaimedPaths};

pub(crate) const EXAMPLES: &str = "\
Examples:
  git push && serin wait                   wait for the current commit
  serin wait shop/bot --commit 4f2a1c9     report one agent's result, even for a past rollout
  serin wait --since HEAD~3 --timeout 2h   wait for three commits in a pipeline
  serin wait shop/bot --in-cluster         wait for what is deployed now, as in a hook
  git push && serin wait shop/bot --in-cluster --commit HEAD";

pub(crate) const HELP: &str = "\
Run the command after your tool has started to deploy the commit. With plain Helm, first annotate
the Deployment with serin.dev/revision=COMMIT.

The command reads the status branches with your git binary, and does not need cluster access.
With --in-cluster, it reads the cluster instead.

Exit codes: 0 all changes are live, 1 a change was rejected, held for review or refused, or its
agent is degraded, 5 a newer commit replaced a change before it went live, 6 timed out,
7 Serin cannot know whether the commit is deployed";

/// The time between two fetches. Most verdicts come within minutes, but a wait for a person can
/// take days. So it grows by a second in each ten minutes.
const FIRST_POLL: Duration = Duration::from_secs(1);
const SLOWEST_POLL: Duration = Duration::from_secs(10);

/// A second wait in the same clone can win the race for the first fetches.
const FETCH_ATTEMPTS: usize = 4;

/// How long the status branch needs to show a commit that a pipeline has just named. A change
/// settles for 3 seconds, and by default the branch is written every 10.
const ANNOTATION_TIME: Duration = Duration::from_secs(20);

/// Flags of `serin wait`.
#[derive(Clone, Debug, clap::Args)]
#[command(args(setting_flags("wait")))]
#[command(mut_arg("repo", |arg| arg.help("URL or path of a repository to read, instead of a local clone")))]
#[command(mut_arg("branch", |arg| arg.help("With --repo: branch that HEAD refers to [default: the branch that Serin follows]")))]
#[command(mut_arg("cluster-name", |arg| arg.help("Cluster to wait for [default: all clusters that apply the commit]")))]
#[command(mut_arg("status-branch", |arg| arg.help("Status branch to read [default: all branches under serin/status/]")))]
pub(crate) struct WaitArgs {
    /// Agent to wait for: NAME or NAMESPACE/NAME [default: everything that the commit changes]
    #[arg(value_name = "AGENT")]
    pub(crate) agent: Option<String>,

    /// Namespace of the objects to wait for [default: all namespaces]
    #[arg(short, long, value_name = "NAME")]
    pub(crate) namespace: Option<String>,

    /// Commit to wait for. A merge commit includes all changes that it merges into the branch
    /// [default: HEAD]
    #[arg(long, value_name = "REV")]
    pub(crate) commit: Option<String>,

    /// Wait for all changes after this commit [default: the commit of the branch before --commit]
    #[arg(long, value_name = "REV")]
    pub(crate) since: Option<String>,

    /// Maximum time to wait, such as 30m [default: no timeout]
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout)]
    pub(crate) timeout: Option<Duration>,

    /// Has no effect, because the status branch is the default
    #[arg(long, hide = true)]
    pub(crate) from_git: bool,

    /// Read the verdict on a followed Deployment from the cluster: on --commit if that is set, or
    /// else on its current state
    #[arg(long, requires = "agent", conflicts_with_all = ["since", "from_git"])]
    in_cluster: bool,
}

fn parse_timeout(text: &str) -> Result<Duration, String> {
    parse_seconds(text).map_err(|invalid| invalid.why)
}

/// Shows the progress of a commit, and returns its result.
///
/// # Errors
/// If the repository cannot be read at the start, or no cluster follows the commit.
pub(crate) fn run(args: &WaitArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    if args.in_cluster {
        return in_cluster::run(args, given, environment);
    }
    let (started, here) = (Instant::now(), &environment.current_dir);
    let selection = Selection::parse(args.agent.as_deref(), args.namespace.as_deref())?;
    // In a clone, the commit says which sources count.
    let given = &given
        .text("sources[].repo")
        .map_or_else(|| given.clone(), |_| with_recorded_settings(given, environment, None, Reach::Git));
    let branch = BranchName::new(given.text("sources[].branch").unwrap_or(MAIN_BRANCH));
    let clone = match given.text("sources[].repo") {
        Some(repository) => UserClone::temporary(repository, here, branch, CloneDepth::All)?,
        None => UserClone::around(here, Some(branch))?,
    };
    let runtime = single_thread_runtime()?;
    let mut poll = Poll { clone: &clone, started, timeout: args.timeout, is_failing: false };
    let own = named_branch(given);
    let mut patterns = status_patterns(own.as_ref());
    let clusters = await_clusters(&mut poll, own.as_ref(), &patterns)?;
    let records = clusters.iter().flat_map(|cluster| cluster.sources.values());
    patterns.extend(records.filter_map(|record| Some(record.branch.as_ref()?.to_string())));
    fetch(&clone, &patterns)?;
    let (commit, mut sources) = runtime.block_on(find_sources(&clone, args, &clusters, &selection))?;
    let mut shown = BTreeMap::new();
    let mut has_moved = false;
    let mut patience = Patience::new(ANNOTATION_TIME);
    loop {
        let mut results = Vec::new();
        for source in &mut sources {
            results.extend(runtime.block_on(source.results(&clone))?);
        }
        let outcome = outcome(&results, &sources, poll.is_timed_out());
        let may_be_named = outcome.as_ref().is_some_and(|(status, _)| *status == ExitStatus::Unknown);
        let is_final = patience.has_ended(may_be_named) || poll.is_timed_out();
        for (name, result) in &results {
            let parts = text_of(result, outcome.is_some() && is_final).split(REVIEW_LINE).map(one_line);
            let line = format!("{name}: {}", Vec::from_iter(parts).join(REVIEW_LINE));
            let before = shown.insert(name.clone(), line.clone());
            if before.as_ref() != Some(&line) {
                has_moved |= before.is_some();
                print_result(&line)?;
            }
        }
        if let Some((status, words)) = outcome.filter(|_| is_final) {
            print_result(&format!("commit {} {words}", commit.short()))?;
            if status == ExitStatus::TimedOut && !has_moved {
                print_note(
                    "note: the status branch is out of date if Serin is down or cannot push; `serin status` reads the cluster",
                );
            }
            return Ok(status);
        }
        poll.fetch_after_pause(&patterns);
    }
}

/// Delays a result that the next status may still change.
struct Patience {
    time: Duration,
    since: Option<Instant>,
}

impl Patience {
    fn new(time: Duration) -> Self {
        Self { time, since: None }
    }

    fn has_ended(&mut self, may_change: bool) -> bool {
        self.since = may_change.then(|| self.since.unwrap_or_else(Instant::now));
        self.since.is_none_or(|since| since.elapsed() >= self.time)
    }
}

/// An unknown result often ends within seconds, so only the last line says what to do about it.
fn text_of(result: &ChangeResult, is_last: bool) -> &str {
    match result {
        ChangeResult::Unknown(_) if !is_last => "waiting for a sign that the commit is deployed",
        other => other.text(),
    }
}

/// Repeated fetches within the timeout.
struct Poll<'a> {
    clone: &'a UserClone,
    started: Instant,
    timeout: Option<Duration>,
    /// Whether the last fetch has failed.
    is_failing: bool,
}

impl Poll<'_> {
    fn time_left(&self) -> Option<Duration> {
        self.timeout.map(|timeout| timeout.saturating_sub(self.started.elapsed()))
    }

    fn is_timed_out(&self) -> bool {
        self.time_left() == Some(Duration::ZERO)
    }

    fn fetch_after_pause(&mut self, patterns: &[String]) {
        let pause = (self.started.elapsed() / 600).clamp(FIRST_POLL, SLOWEST_POLL);
        std::thread::sleep(self.time_left().map_or(pause, |left| left.min(pause)));
        // A failed fetch does not end the wait.
        let error = self.clone.fetch_branches(patterns, CloneDepth::All).err();
        if let Some(why) = error.as_ref().filter(|_| !self.is_failing) {
            print_note(&format!("warning: {why}; trying again"));
        }
        self.is_failing = error.is_some();
    }
}

fn fetch(clone: &UserClone, patterns: &[String]) -> Result<(), Failure> {
    let mut result = clone.fetch_branches(patterns, CloneDepth::All);
    // A fetch fails if another one in the same clone moves a branch at the same time.
    for _ in 1..FETCH_ATTEMPTS {
        result = result.or_else(|_| clone.fetch_branches(patterns, CloneDepth::All));
    }
    result.map_err(|why| Failure::message(ExitStatus::Unavailable, why))
}

/// What a status branch says about its cluster.
struct AwaitedCluster {
    branch: BranchName,
    record: Option<ClusterRecord>,
    sources: BTreeMap<TreePath, SourceRecord>,
}

/// The running clusters, or that of the branch `own`. A new Serin needs some seconds for its first
/// push. Without a timeout, a repository that no Serin follows would block the command for ever.
fn await_clusters(
    poll: &mut Poll<'_>,
    own: Option<&BranchName>,
    patterns: &[String],
) -> Result<Vec<AwaitedCluster>, Failure> {
    let clone = poll.clone;
    let read = || {
        let mut clusters = clone.cluster_records(patterns);
        clusters.retain(|branch, _| own.is_none_or(|own| own == branch));
        clusters.keys().try_for_each(|branch| clone.check_record_formats(branch))?;
        // The branch of a cluster that is gone would never change.
        let clusters = clusters.into_iter().filter(|(_, record)| own.is_some() || record.is_some());
        let clusters: Vec<_> = clusters
            .map(|(branch, record)| AwaitedCluster { sources: clone.source_records(&branch), branch, record })
            .collect();
        Ok::<_, Failure>(clusters.iter().any(|cluster| !cluster.sources.is_empty()).then_some(clusters))
    };
    fetch(clone, patterns)?;
    let mut clusters = read()?;
    if clusters.is_none() && poll.timeout.is_some() {
        print_note("waiting for the first status of Serin");
        while clusters.is_none() && !poll.is_timed_out() {
            poll.fetch_after_pause(patterns);
            clusters = read()?;
        }
    }
    let hint = match poll.timeout {
        Some(_) => "Serin writes it a few seconds after its start, unless it is turned off",
        None => "Serin writes it a few seconds after its start; to wait for that, set --timeout",
    };
    let without_branch = "with a read-only token, use `serin wait AGENT --in-cluster --commit HEAD`";
    clusters.ok_or_else(|| not_found("no status branch of a running cluster found").hint(hint).hint(without_branch))
}

/// The commit, and the sources that apply it.
async fn find_sources(
    clone: &UserClone,
    args: &WaitArgs,
    clusters: &[AwaitedCluster],
    selection: &Selection,
) -> Result<(CommitSha, Vec<AwaitedSource>), Failure> {
    let find = |revision: &str| {
        clone
            .resolve(revision)
            .ok_or_else(|| not_found(format!("revision {revision:?} not found")).hint("push it first"))
    };
    let commit = find(args.commit.as_deref().unwrap_or("HEAD"))?;
    let since = args.since.as_deref().map(find).transpose()?;
    if since.as_ref().is_some_and(|since| !clone.contains(&commit, since)) {
        return Err(usage(format!("--since must name a commit before {}", commit.short())));
    }
    let repository = Arc::new(checkout_at(clone, &commit)?);
    let mut sources = Vec::new();
    let mut claimed = ClaimedPaths::default();
    for AwaitedCluster { branch, record: cluster, sources: records } in clusters {
        let suffix = cluster.as_ref().filter(|_| clusters.len() > 1).map(|it| format!(" in {}", it.cluster));
        for (file, record) in records.iter().filter(|(_, record)| has_commit(clone, record, &commit)) {
            let suffix = suffix.clone().unwrap_or_default();
            let place = RecordPlace { status_branch: branch.clone(), file: file.clone(), suffix };
            let awaited = AwaitedCommits::find(clone, repository.clone(), place, since.clone(), commit.clone()).await?;
            let mut source = AwaitedSource::new(awaited, record, &mut claimed).await?;
            source.skipped().await?.iter().for_each(|change| print_note(&format!("warning: {change}")));
            sources.push(source);
        }
    }
    if sources.is_empty() {
        let hint = "push it first; after a squash or a rebase, name the commit on the branch";
        return Err(not_found(format!("commit {} is on no branch that Serin follows", commit.short())).hint(hint));
    }
    let agents = BTreeSet::from_iter(sources.iter().flat_map(|source| source.agents.clone()));
    let agent = selection.find(&Vec::from_iter(&agents))?;
    for source in &mut sources {
        source.select(selection.namespace.as_deref(), agent).await?;
        source.add_followed(clone, &claimed).await?;
    }
    Ok((commit, sources))
}

fn checkout_at(clone: &UserClone, commit: &CommitSha) -> Result<Checkout, Failure> {
    let checkout = Checkout::find(clone.root()).and_then(|found| found.at(commit.as_str()));
    Ok(checkout.map_err(repository_failure)?.allow_missing())
}

/// Whether the branch of a source has a `commit`.
fn has_commit(clone: &UserClone, record: &SourceRecord, commit: &CommitSha) -> bool {
    let of_branch = record.branch.as_ref().and_then(|branch| clone.fetched_tip(branch));
    of_branch.iter().chain(&record.commit).any(|tip| clone.contains(tip, commit))
}

/// `None`: the wait goes on.
pub fn exit_status(result: &ChangeResult) -> Option<ExitStatus> {
    match result {
        ChangeResult::Pending(_) => None,
        ChangeResult::Live(_) | ChangeResult::WasLive(_) => Some(ExitStatus::Ok),
        ChangeResult::Failed(_) | ChangeResult::Kept(_) | ChangeResult::Held(_) | ChangeResult::NotApplied(_) => {
            Some(ExitStatus::Findings)
        }
        ChangeResult::Replaced => Some(ExitStatus::Replaced),
        ChangeResult::Unknown(_) => Some(ExitStatus::Unknown),
    }
}

/// The exit code and the last words. `None`: the wait goes on. A failure does not wait for others.
pub fn outcome(
    results: &[(String, ChangeResult)],
    sources: &[AwaitedSource],
    is_timed_out: bool,
) -> Option<(ExitStatus, String)> {
    let Some(result) = results.iter().map(|(_, result)| result).max_by_key(|result| result.weight()) else {
        let is_deployed = sources.iter().any(AwaitedSource::has_unchanged);
        let what = if is_deployed { CHANGES_NO_PODS } else { "changes no manifests that Serin applies" };
        return Some((ExitStatus::Ok, format!("{what}; for earlier commits of a push, add --since")));
    };
    let words = match result {
        ChangeResult::Failed(_) | ChangeResult::Kept(_) => "has failed (see above)",
        ChangeResult::Held(_) => "is held for review (see above)",
        // The commit itself may have been live for long.
        ChangeResult::NotApplied(_) => "cannot pass until that is applied",
        ChangeResult::Pending(_) => "has no result yet, and the timeout is over",
        ChangeResult::Replaced => "was replaced by a newer commit or another release",
        ChangeResult::Unknown(_) if results.len() > 1 => {
            "has no known result for some agents; to wait for one, name it"
        }
        ChangeResult::Unknown(_) => "has no known result (see above)",
        ChangeResult::WasLive(_) => "was live",
        ChangeResult::Live(_) => "is live",
    };
    Some((exit_status(result).or(is_timed_out.then_some(ExitStatus::TimedOut))?, words.to_owned()))
}

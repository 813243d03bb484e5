//! `serin wait --in-cluster`: waits for the verdict on a release of a followed Deployment.
//!
//! Right after an apply, the condition `Released` is still about the previous release. So the
//! command identifies the release itself, and accepts only a status that names it.

use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;

use super::git_log::GitLog as _;
use super::live_release::{LiveRelease, RetryTimer, named_by_tool, read, tool_progress, unobserved_sibling};
use super::named_commit::NamedCommit;
use super::{Patience, WaitArgs};
use crate::cli::common::connect::with_cluster_timeout;
use crate::cli::common::daemons::SerinStates;
use crate::cli::common::selection::Selection;
use crate::cli::common::switched_agent::SwitchedAgent;
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::cli::output::{print_note, print_result};
use serin_api::conditions::{ConditionType, Reason};
use serin_api::workload::{checks_release, followed_deployment};
use serin_base::ids::BranchName;
use serin_base::object::Object;
use serin_base::text::one_line;
use serin_controller::reconcile::follow::synced::SyncReader;
use serin_controller::settings::{Environment, GivenSettings};
use serin_engine::follow::delivery::problem::retry_deadline;
use serin_engine::status::details::{CommitProgress, REPORTING_TIME, StatusDetails};
use serin_git::checkout::MAIN_BRANCH;
use serin_io::clock::{Clock as _, SystemClock};
use serin_report::commit_lookup::{ChangedFiles, SyncProgress};
use serin_report::release_result::{
    AwaitedRelease, ReleaseWait, UNOBSERVED, has_only_unconfirmed_commit, last_commit_note,
};
use serin_report::wait::ChangeResult;

const POLL: Duration = Duration::from_secs(1);
/// Reading Serin's own state takes several requests, one of which lists ConfigMaps.
const STATE_POLL: Duration = Duration::from_secs(5);
/// How long a refusal must last. Serin sees a new attempt of the tool only when it polls, and the
/// hook of that attempt must not get the old result. An annotation can be late too.
const REFUSAL_TIME: Duration = Duration::from_secs(15);

pub(super) fn run(args: &WaitArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let started = Instant::now();
    let here = &environment.current_dir;
    let selection = Selection::parse(args.agent.as_deref(), args.namespace.as_deref())?;
    let commit = args.commit.as_deref().map(|revision| NamedCommit::find(revision, here)).transpose()?;
    SwitchedAgent::run(&selection, (given, environment), async |agent| {
        let mut poller = Poller::new(&agent, &selection, commit).await?;
        poller.check_start(args)?;
        poller.await_undeployed_head(here).await;
        let mut shown = String::new();
        let mut patience = Patience::new(REFUSAL_TIME);
        // A hook gets `Replaced` at once if it has seen its release in progress.
        let mut has_seen_release = poller.commit.is_some();
        loop {
            let is_timed_out = args.timeout.is_some_and(|timeout| started.elapsed() >= timeout);
            let mut result = poller.result().await?;
            if result.is_verdict() && Instant::now() < poller.trusts_at && !is_timed_out {
                result = ChangeResult::Pending(UNOBSERVED.to_owned());
            }
            let may_be_outdated = matches!(result, ChangeResult::NotApplied(_) | ChangeResult::Unknown(_))
                || result == ChangeResult::Replaced && !has_seen_release;
            has_seen_release |= !may_be_outdated;
            let is_final = patience.has_ended(may_be_outdated) || is_timed_out;
            let text = super::text_of(&result, is_final);
            if text != shown {
                text.clone_into(&mut shown);
                print_result(&format!("{}: {}", agent.key, one_line(text)))?;
            }
            if let Some(status) = super::exit_status(&result).filter(|_| is_final) {
                poller.note().iter().for_each(|note| print_note(&format!("note: {}", one_line(note))));
                return Ok(status);
            } else if is_timed_out {
                print_result("the release has no result yet, and the timeout is over")?;
                return Ok(ExitStatus::TimedOut);
            }
            tokio::time::sleep(POLL).await;
            poller.read_states(&result).await;
            poller.read_release().await;
        }
    })
}

struct Poller<'a> {
    agent: &'a SwitchedAgent,
    selection: &'a Selection,
    commit: Option<NamedCommit>,
    seen: LiveRelease,
    /// Empty if the user may not read them.
    states: SerinStates,
    states_at: Instant,
    /// `None`: the agent, which has the `revertPaths`, does not exist yet.
    wait: Option<ReleaseWait>,
    /// Until then, a verdict can be from before a change that does not show in the release.
    trusts_at: Instant,
    is_failing: bool,
    /// See [`RetryTimer::first_error`].
    first_tool_error: Option<Timestamp>,
}

impl<'a> Poller<'a> {
    async fn new(
        agent: &'a SwitchedAgent,
        selection: &'a Selection,
        commit: Option<NamedCommit>,
    ) -> Result<Self, Failure> {
        let states = read_states(agent, selection).await;
        let seen = read(agent).await?;
        let wait =
            seen.release.clone().filter(|_| commit.is_none()).map(|it| ReleaseWait::new(AwaitedRelease::Live(it)));
        let now = Instant::now();
        let mut poller = Self {
            agent,
            selection,
            commit,
            seen,
            states,
            states_at: now,
            wait,
            trusts_at: now,
            is_failing: false,
            first_tool_error: None,
        };
        if poller.seen.agent.as_deref().is_some_and(|live| may_hide_change(live, poller.commit.as_ref())) {
            poller.distrust_status();
        }
        Ok(poller)
    }

    fn check_start(&self, args: &WaitArgs) -> Result<(), Failure> {
        let key = &self.agent.key;
        match &self.seen.agent {
            Some(live) if followed_deployment(live).is_none() => {
                Err(usage(format!("agent \"{key}\" follows no Deployment"))
                    .hint("omit --in-cluster to wait for a commit"))
            }
            _ if self.commit.is_none() && self.seen.release.is_none() => {
                let kind = &self.seen.workload.kind.kind;
                Err(not_found(format!("{kind} \"{key}\" not found")).hint("check the name, or deploy the app first"))
            }
            None if args.timeout.is_none() => {
                Err(not_found(format!("agent \"{key}\" not found"))
                    .hint("to wait until Serin creates it, set --timeout"))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Without `--commit`, the live release would pass before the tool has synced a push.
    async fn await_undeployed_head(&mut self, here: &Path) -> Option<()> {
        let live = self.seen.agent.as_deref().filter(|_| self.commit.is_none())?;
        let release = StatusDetails::read(live).release.filter(|release| release.without_revision.is_none())?;
        let head = NamedCommit::find("HEAD", here).ok()?;
        let (clone, _) = head.clone.as_ref()?;
        let change = head.lookups(live).await.ok()?.pop()?.commit;
        let is_undeployed = match release.find(change.as_str()) {
            Some(entry) => matches!(entry.progress, CommitProgress::Pending { .. }),
            None => clone.contains(&change, &release.commits.first()?.commit),
        };
        if is_undeployed && clone.contains(&head.branch_tip(&self.branch())?, &head.hash) {
            print_note(&format!(
                "note: commit {} of this clone is not deployed yet, so waiting for it",
                change.short()
            ));
            self.commit = Some(head);
            self.wait = None;
        }
        Some(())
    }

    fn branch(&self) -> BranchName {
        let source = self.seen.agent.as_deref().and_then(|live| self.states.source_of(live));
        source.and_then(|source| source.branch.clone()).unwrap_or_else(|| BranchName::new(MAIN_BRANCH))
    }

    fn distrust_status(&mut self) {
        self.trusts_at = Instant::now() + REPORTING_TIME.unsigned_abs();
    }

    async fn read_states(&mut self, last: &ChangeResult) {
        if self.states_at.elapsed() >= STATE_POLL {
            self.states = read_states(self.agent, self.selection).await;
            self.states_at = Instant::now();
            if let (Some(commit), ChangeResult::Unknown(_)) = (&self.commit, last) {
                commit.fetch(&self.branch());
            }
        }
    }

    async fn read_release(&mut self) {
        // The tool is read first. If it has the commit, the release that is read next has it too.
        let read = with_cluster_timeout(self.read_tool()).await.and(read(self.agent).await);
        // A failed request must not fail the release.
        if !self.is_failing
            && let Err(failure) = &read
        {
            print_note(&format!("warning: {}; trying again", failure.text()));
        }
        self.is_failing = read.is_err();
        if let Ok(seen) = read {
            self.seen = seen;
        }
    }

    async fn read_tool(&mut self) -> Result<(), Failure> {
        let branch = self.branch();
        let (Some(commit), Some(wait)) = (&self.commit, &mut self.wait) else { return Ok(()) };
        let Some(live) = self.seen.agent.as_deref() else { return Ok(()) };
        let release = StatusDetails::read(live).release;
        let is_listed = |hash: &str| release.as_ref().is_some_and(|release| release.find(hash).is_some());
        let mut has_arrived = false;
        for lookup in wait.lookups().iter_mut().filter(|lookup| !is_listed(lookup.commit.as_str())) {
            let progress = match commit.clone.as_ref().filter(|(clone, _)| !clone.is_shallow()) {
                Some((clone, repository)) => {
                    let tips = Vec::from_iter(commit.branch_tip(&branch).into_iter().chain([commit.hash.clone()]));
                    lookup.later = clone.descendants(&lookup.commit, &tips)?;
                    if lookup.files == ChangedFiles::RevertPaths {
                        continue;
                    }
                    let cluster = &self.agent.server;
                    let reader =
                        SyncReader { cluster, repository, reference: &lookup.commit, branch: None, namespaces: &[] };
                    let first_error = &mut self.first_tool_error;
                    let timer = RetryTimer { first_error, deadline: retry_deadline(live), now: SystemClock.now() };
                    tool_progress(&reader, &self.seen.workload, &lookup.later, timer).await
                }
                None => named_by_tool(self.agent, &self.seen.workload, &commit.hash).await.unwrap_or_default(),
            };
            has_arrived |= matches!(progress, SyncProgress::Synced { .. }) && !lookup.is_synced();
            lookup.note_tool(progress);
        }
        // The commit may have changed only a sibling.
        if has_arrived {
            self.distrust_status();
        }
        Ok(())
    }

    async fn result(&mut self) -> Result<ChangeResult, Failure> {
        if let (Some(commit), Some(live), None) = (&self.commit, self.seen.agent.clone(), &self.wait) {
            let source = self.states.source_of(&live).filter(|source| source.branch.is_some());
            // Until then, the verdict is that on the earlier manifests.
            if let Some(fetched) = source.and_then(|source| source.commit.as_ref())
                && commit.changes_manifests(Some(fetched))
            {
                let waiting = format!("waiting for Serin to fetch commit {}", commit.hash.short());
                self.distrust_status();
                return Ok(ChangeResult::Pending(waiting));
            }
            let lookups = commit.lookups(&live).await?;
            if lookups[0].commit != commit.hash {
                let (named, last) = (commit.hash.short(), lookups[0].commit.short());
                print_note(&format!(
                    "note: commit {named} changes nothing that your tool deploys, so waiting for {last}"
                ));
            }
            // Plain Helm never confirms the commit with which an app has joined.
            let is_join = lookups[0].commit != commit.hash && has_only_unconfirmed_commit(&live);
            let joined = self.seen.release.clone().filter(|_| is_join);
            self.wait = Some(ReleaseWait::new(joined.map_or(AwaitedRelease::Commit(lookups), AwaitedRelease::Live)));
            self.read_release().await;
        }
        let live = self.seen.agent.as_deref();
        let Some(wait) = &mut self.wait else { return Ok(self.with_refusal("waiting for Serin to create the agent")) };
        let result = wait.result(self.seen.release.as_ref(), live);
        let change = wait.lookups().last().map(|lookup| lookup.commit.clone());
        Ok(match (live, &result) {
            (None, ChangeResult::Pending(text)) => self.with_refusal(text),
            (_, ChangeResult::Pending(text)) if text == UNOBSERVED => self.with_refusal(text),
            (Some(live), _) if result.is_verdict() => {
                match (unobserved_sibling(self.agent, live).await, self.commit.as_ref().zip(change)) {
                    (Some(sibling), _) => {
                        ChangeResult::Pending(format!("waiting for Serin to observe the change of {sibling}"))
                    }
                    (None, Some((commit, change)))
                        if result.is_failure() && commit.has_unapplied_retry(&change, live) =>
                    {
                        ChangeResult::Pending("waiting for Serin to fetch the retry".to_owned())
                    }
                    (None, _) => result,
                }
            }
            _ => result,
        })
    }

    /// New settings can end Serin's refusal of the agent, so the wait goes on.
    fn with_refusal(&self, waiting: &str) -> ChangeResult {
        let why = self.states.problem_of(&self.agent.key);
        ChangeResult::Pending(why.map_or_else(|| waiting.to_owned(), |why| format!("{waiting}: {why}")))
    }

    /// What the result may lack.
    fn note(&self) -> Option<String> {
        let live = self.seen.agent.as_deref()?;
        let Some(commit) = &self.commit else { return last_commit_note(live) };
        let is_unchecked = self.states.source_of(live).is_none() && commit.changes_manifests(None);
        is_unchecked
            .then(|| format!("cannot check whether Serin has applied the manifests of commit {}", commit.hash.short()))
    }
}

/// Whether the caller may just have changed something that the status does not show yet: a new
/// sibling, a manifest, or a pod whose deletion the tests wait for.
fn may_hide_change(agent: &Object, commit: Option<&NamedCommit>) -> bool {
    let guarded = agent.condition(&ConditionType::Guarded.to_string());
    let awaits_person = guarded.is_some_and(|condition| condition["reason"] == *Reason::NotTested.to_string());
    awaits_person || commit.map_or_else(|| checks_release(agent), |commit| commit.changes_manifests(None))
}

async fn read_states(agent: &SwitchedAgent, selection: &Selection) -> SerinStates {
    with_cluster_timeout(async { Ok(SerinStates::read(&agent.server, selection).await) }).await.unwrap_or_default()
}

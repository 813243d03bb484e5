//! `serin wait --in-cluster`: waits for the verdict on a release of a followed Deployment.
//!
//! Right after an apply, the condition `Released` is still about the previous release. So the
//! command identifies the release itself, and accepts only a condition that names it. With
//! `--commit`, the status also has to say that this release has the commit.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::awaited::AwaitedCommits;
use super::named_commit::{NamedCommit, unfetched_commit_note};
use super::other_files::FileReach;
use super::siblings::unobserved_sibling;
use super::tool_sync::{ArrivalReader, CommitArrival};
use super::{WaitArgs, not_found};
use crate::api::conditions::{ConditionType, Reason};
use crate::api::workload::{TESTED_KINDS, checks_release, followed_deployment};
use crate::cli::common::connect::{cluster_failure, with_cluster_timeout};
use crate::cli::common::daemons::SerinStates;
use crate::cli::common::selection::Selection;
use crate::cli::common::switched_agent::SwitchedAgent;
use crate::cli::exit::{ExitStatus, Failure, usage};
use crate::cli::output::{print_note, print_result};
use crate::ids::BranchName;
use crate::object::{Object, ObjectKey};
use crate::reconcile::follow::live::release_id;
use crate::report::release_result::{AwaitedRelease, ReleaseWait, UNOBSERVED, last_commit_note, recent_commits};
use crate::report::wait::ChangeResult;
use crate::rollout::input::deployed::ReleaseId;
use crate::rollout::status::details::REPORTING_TIME;
use crate::settings::{Environment, GivenSettings};
use crate::text::one_line;

const POLL: Duration = Duration::from_secs(1);

/// Reading Serin's own state takes several requests, one of which lists ConfigMaps.
const STATE_POLL: Duration = Duration::from_secs(5);

/// How long a release must stay unapplied. Serin sees a new attempt of the tool only when it polls,
/// and the hook of that attempt must not get the old result.
const REFUSAL_TIME: Duration = Duration::from_secs(15);

/// `revision` is the value of `--commit`, if the user has set it.
pub(super) fn run(
    args: &WaitArgs,
    revision: Option<&str>,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<ExitStatus, Failure> {
    let started = Instant::now();
    let selection = Selection::parse(args.agent.as_deref(), args.namespace.as_deref())?;
    let commit = revision.map(|revision| NamedCommit::find(revision, &environment.current_dir)).transpose()?;
    SwitchedAgent::run(&selection, (given, environment), async |agent| {
        let mut seen = read(&agent).await?;
        let wait = ReleaseWait::new(awaited_release(&agent, &seen, args, commit.as_ref())?);
        let mut poller = VerdictPoller {
            agent: &agent,
            wait,
            commit: commit.as_ref(),
            change: None,
            later: None,
            branch: None,
            note: None,
            trusts_at: started,
        };
        let mut unfetched = commit.as_ref();
        if seen.agent.as_deref().is_some_and(|live| may_hide_change(live, commit.as_ref())) {
            poller.distrust_status();
        }
        let mut refusal = AgentRefusal { why: None, next_read: started };
        let mut shown = String::new();
        let mut is_failing = false;
        let mut applied_at = started;
        loop {
            if let Some((commit, live)) = unfetched.zip(seen.agent.as_deref())
                && !poller.awaits_fetch(commit, live, &selection).await
            {
                unfetched = None;
            }
            let mut result = match unfetched.filter(|_| seen.agent.is_some()) {
                Some(commit) => ChangeResult::Pending(format!("waiting for Serin to fetch commit {:.7}", commit.hash)),
                None => poller.result(&mut seen).await?,
            };
            // New settings can end this refusal, so the wait goes on.
            if seen.agent.is_none()
                && let ChangeResult::Pending(text) = &mut result
                && let Some(why) = refusal.current(&agent, &selection).await
            {
                *text = format!("{text}: {why}");
            }
            let is_timed_out = args.timeout.is_some_and(|timeout| started.elapsed() >= timeout);
            if matches!(result, ChangeResult::Live(_) | ChangeResult::WasLive(_) | ChangeResult::Failed(_)) {
                if let Some(live) = seen.agent.as_deref()
                    && let Some(sibling) = unobserved_sibling(&agent, live).await
                {
                    result = ChangeResult::Pending(format!("waiting for Serin to observe the change of {sibling}"));
                } else if Instant::now() < poller.trusts_at && !is_timed_out {
                    result = ChangeResult::Pending(UNOBSERVED.to_owned());
                }
            }
            // A hook gets `Replaced` at once if it has seen its release in progress.
            let may_be_outdated = match result {
                ChangeResult::NotApplied(_) => true,
                ChangeResult::Replaced => commit.is_none() && applied_at == started,
                _ => false,
            };
            if !may_be_outdated {
                applied_at = Instant::now();
            }
            let (status, text) = match result {
                ChangeResult::Pending(text) => (is_timed_out.then_some(ExitStatus::TimedOut), text),
                ChangeResult::Live(text) | ChangeResult::WasLive(text) => (Some(ExitStatus::Ok), text),
                ChangeResult::Failed(text) | ChangeResult::Kept(text) | ChangeResult::NotApplied(text) => {
                    (Some(ExitStatus::Findings), text)
                }
                ChangeResult::Replaced => (Some(ExitStatus::Replaced), "replaced by another release".to_owned()),
            };
            if text != shown {
                print_result(&format!("{}: {}", agent.key, one_line(&text)))?;
                shown = text;
            }
            let is_final = !may_be_outdated || applied_at.elapsed() >= REFUSAL_TIME || is_timed_out;
            if is_final && let Some(status) = status {
                if status == ExitStatus::TimedOut {
                    print_result("the release has no result yet, and the timeout is over")?;
                }
                let of_live =
                    |live| unfetched_commit_note(&environment.current_dir, live).or_else(|| last_commit_note(live));
                if let Some(note) = if commit.is_some() { poller.note } else { seen.agent.as_deref().and_then(of_live) }
                {
                    print_note(&format!("note: {}", one_line(&note)));
                }
                return Ok(status);
            }
            tokio::time::sleep(POLL).await;
            // A failed request must not fail the release.
            let result = read(&agent).await;
            if !is_failing && let Err(failure) = &result {
                print_note(&format!("warning: {}; trying again", failure.text()));
            }
            is_failing = result.is_err();
            seen = result.unwrap_or(seen);
        }
    })
}

/// Finds the release that `--commit` stands for, and its result.
struct VerdictPoller<'a> {
    agent: &'a SwitchedAgent,
    wait: ReleaseWait,
    /// `None`: the wait has found its release.
    commit: Option<&'a NamedCommit>,
    /// See [`NamedCommit::last_change`]. Only the agent has the `revertPaths`.
    change: Option<String>,
    /// See [`NamedCommit::later_commits`].
    later: Option<(AwaitedCommits, FileReach)>,
    /// The branch that Serin follows.
    branch: Option<BranchName>,
    /// What the result may lack.
    note: Option<String>,
    /// Until then, a verdict can be from before a change that does not show in the release.
    trusts_at: Instant,
}

impl VerdictPoller<'_> {
    fn distrust_status(&mut self) {
        self.trusts_at = Instant::now() + REPORTING_TIME.unsigned_abs();
    }

    /// Whether Serin lacks a change of its manifests in the `commit`. Its verdict would be that on
    /// the earlier ones.
    async fn awaits_fetch(&mut self, commit: &NamedCommit, live: &Object, selection: &Selection) -> bool {
        let serin = read_states(self.agent, selection).await;
        let Some(source) = serin.source_of(live) else {
            if commit.changes_manifests() {
                self.note =
                    Some(format!("cannot check whether Serin has applied the manifests of commit {:.7}", commit.hash));
            }
            return false;
        };
        self.branch.clone_from(&source.branch);
        let fetched = source.commit.as_ref().filter(|_| source.branch.is_some());
        let is_behind = fetched.is_some_and(|fetched| commit.changes_manifests_since(fetched.as_str()));
        if is_behind || commit.changes_manifests() {
            self.distrust_status();
        }
        is_behind
    }

    async fn result(&mut self, seen: &mut LiveRelease) -> Result<ChangeResult, Failure> {
        let (Some(commit), Some(live)) = (self.commit, seen.agent.as_deref()) else {
            return Ok(self.wait.result(seen.release.as_ref(), seen.agent.as_deref()));
        };
        let change = if let Some(change) = &self.change {
            change
        } else {
            let change = commit.last_change(live)?;
            self.later = commit.later_commits(&change)?;
            self.wait = ReleaseWait::new(AwaitedRelease::Commit(change.clone()));
            self.change.insert(change)
        };
        let result = self.wait.result(seen.release.as_ref(), Some(live));
        let is_newest = recent_commits(live).first().is_some_and(|newest| newest.commit.as_str() == change);
        // A later retry replaces the verdict on the change.
        if is_newest && let Some(is_applied) = commit.has_applied_retry(change, live).filter(|_| result.is_failure()) {
            if !is_applied {
                return Ok(ChangeResult::Pending("waiting for Serin to fetch the retry".to_owned()));
            }
        } else if let Some((awaited, reach)) = self.later.as_ref().filter(|_| !self.wait.is_commit_unknown(live)) {
            let reader = ArrivalReader { cluster: &self.agent.server, awaited, branch: self.branch.as_ref() };
            match with_cluster_timeout(async { Ok(reader.read(live, &result).await) }).await {
                Ok(CommitArrival::Listed(listed)) => {
                    self.wait = ReleaseWait::new(AwaitedRelease::Commit(listed.to_string()));
                    self.commit = None;
                    return Ok(self.wait.result(seen.release.as_ref(), Some(live)));
                }
                Ok(CommitArrival::Live) if checks_release(live) => self.distrust_status(),
                Ok(CommitArrival::Live) => {}
                Ok(CommitArrival::Behind(behind)) => return Ok(behind),
                Ok(CommitArrival::Unknown) => {
                    if *reach == FileReach::Possible {
                        self.note = Some(format!(
                            "this is the verdict on commit {change:.7}; it is unknown whether your tool has deployed \
                             commit {:.7}, so after it has, omit --commit",
                            commit.hash
                        ));
                    }
                    return Ok(result);
                }
                Err(failure) => return Ok(ChangeResult::Pending(failure.text().to_owned())),
            }
        } else if !self.wait.is_commit_unknown(live) || !commit.is_named_by_tool(self.agent, &seen.workload).await {
            return Ok(result);
        } else if checks_release(live) {
            // A commit that changes no pod gets its check only once Serin has fetched it.
            if commit.has_history() {
                return Ok(result);
            }
            print_note(&format!(
                "note: Serin does not list commit {:.7} yet; if it changes no pod, the verdict may be from before it",
                commit.hash
            ));
            self.distrust_status();
        }
        // The tool has the commit, so a release that is read now has it too.
        if let Ok(now) = read(self.agent).await
            && let Some(release) = now.release.clone()
        {
            *seen = now;
            self.wait.switch_to(release);
            self.commit = None;
        }
        Ok(ChangeResult::Pending("waiting for the verdict on the live release".to_owned()))
    }
}

/// Without the permission to read them, they are empty.
async fn read_states(agent: &SwitchedAgent, selection: &Selection) -> SerinStates {
    with_cluster_timeout(async { Ok(SerinStates::read(&agent.server, selection).await) }).await.unwrap_or_default()
}

struct LiveRelease {
    workload: ObjectKey,
    /// `None`: Deployment not found.
    release: Option<ReleaseId>,
    agent: Option<Arc<Object>>,
}

async fn read(agent: &SwitchedAgent) -> Result<LiveRelease, Failure> {
    let live = agent.get(&ObjectKey::agent(&agent.key)).await?;
    let workload = match live.as_deref().and_then(followed_deployment) {
        Some(workload) => workload,
        None => guess_workload(agent).await,
    };
    let release =
        with_cluster_timeout(async { release_id(&agent.server, &workload).await.map_err(cluster_failure) }).await?;
    Ok(LiveRelease { workload, release, agent: live })
}

/// Whether the caller may just have changed something that the status does not show yet: a new
/// sibling, or a pod whose deletion the tests wait for.
fn may_hide_change(agent: &Object, commit: Option<&NamedCommit>) -> bool {
    let guarded = agent.condition(&ConditionType::Guarded.to_string());
    let awaits_person = guarded.is_some_and(|condition| condition["reason"] == *Reason::NotTested.to_string());
    let may_have_new_sibling = commit.is_none() && checks_release(agent);
    awaits_person || may_have_new_sibling
}

/// Why Serin has refused an agent in git.
struct AgentRefusal {
    /// `None` also if the user may not read Serin's state.
    why: Option<String>,
    next_read: Instant,
}

impl AgentRefusal {
    async fn current(&mut self, agent: &SwitchedAgent, selection: &Selection) -> Option<&str> {
        if Instant::now() >= self.next_read {
            self.why = read_states(agent, selection).await.problem_of(&agent.key).map(str::to_owned);
            self.next_read = Instant::now() + STATE_POLL;
        }
        self.why.as_deref()
    }
}

/// The workload of an agent that does not exist yet.
async fn guess_workload(agent: &SwitchedAgent) -> ObjectKey {
    let [deployment, stateful_set] =
        TESTED_KINDS.map(|kind| ObjectKey::new(kind, &agent.key.namespace, &agent.key.name));
    let exists = async |key| matches!(agent.get(key).await, Ok(Some(_)));
    if !exists(&deployment).await && exists(&stateful_set).await { stateful_set } else { deployment }
}

fn awaited_release(
    agent: &SwitchedAgent,
    seen: &LiveRelease,
    args: &WaitArgs,
    commit: Option<&NamedCommit>,
) -> Result<AwaitedRelease, Failure> {
    let key = &agent.key;
    if seen.agent.as_ref().is_some_and(|live| followed_deployment(live).is_none()) {
        return Err(
            usage(format!("agent \"{key}\" follows no Deployment")).hint("omit --in-cluster to wait for a commit")
        );
    }
    let release = match (commit, &seen.release) {
        (Some(commit), _) => AwaitedRelease::Commit(commit.hash.clone()),
        (None, Some(release)) => AwaitedRelease::Live(release.clone()),
        (None, None) => {
            return Err(not_found(
                format!("{} \"{key}\" not found", seen.workload.kind.kind),
                "check the name, or deploy the app first",
            ));
        }
    };
    if seen.agent.is_none() && args.timeout.is_none() {
        return Err(not_found(format!("agent \"{key}\" not found"), "to wait until Serin creates it, set --timeout"));
    }
    Ok(release)
}

//! `serin wait --in-cluster`: waits for the verdict on a release of a followed Deployment.
//!
//! Right after an apply, the condition `Released` is still about the previous release. So the
//! command identifies the release itself, and accepts only a condition that names it. With
//! `--commit`, the status also has to say that this release has the commit.

use std::time::Duration;

use tokio::time::Instant;

use super::named_commit::{NamedCommit, unfetched_commit_note};
use super::poller::{LiveRelease, VerdictPoller, read, read_states};
use super::siblings::unobserved_sibling;
use super::{WaitArgs, not_found};
use crate::cli::common::selection::Selection;
use crate::cli::common::switched_agent::SwitchedAgent;
use crate::cli::exit::{ExitStatus, Failure, usage};
use crate::cli::output::{print_note, print_result};
use serin_api::conditions::{ConditionType, Reason};
use serin_api::workload::{checks_release, followed_deployment};
use serin_base::object::Object;
use serin_base::text::one_line;
use serin_controller::settings::{Environment, GivenSettings};
use serin_report::release_result::{AwaitedRelease, UNOBSERVED, is_deployed, last_commit_note};
use serin_report::wait::ChangeResult;

const POLL: Duration = Duration::from_secs(1);

/// Reading Serin's own state takes several requests, one of which lists ConfigMaps.
const STATE_POLL: Duration = Duration::from_secs(5);

/// How long a release must stay unapplied. Serin sees a new attempt of the tool only when it polls,
/// and the hook of that attempt must not get the old result.
const REFUSAL_TIME: Duration = Duration::from_secs(15);

pub(super) fn run(args: &WaitArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let started = Instant::now();
    let selection = Selection::parse(args.agent.as_deref(), args.namespace.as_deref())?;
    let commit =
        args.commit.as_deref().map(|revision| NamedCommit::find(revision, &environment.current_dir)).transpose()?;
    SwitchedAgent::run(&selection, (given, environment), async |agent| {
        let mut seen = read(&agent).await?;
        let awaited = awaited_release(&agent, &seen, args, commit.as_ref())?;
        let mut poller = VerdictPoller::new(&agent, awaited, commit.as_ref());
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
            if let ChangeResult::Pending(text) = &mut result
                && (seen.agent.is_none() || text == UNOBSERVED)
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
                } else if !poller.trusts_status() && !is_timed_out {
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
                    if let Some(commit) = commit.as_ref()
                        && !seen.agent.as_deref().is_some_and(|live| is_deployed(live, &commit.hash))
                        && let Some(note) = commit.stale_annotation_note(&agent, &seen.workload).await
                    {
                        print_note(&format!("note: {note}"));
                    }
                }
                let of_live =
                    |live| unfetched_commit_note(&environment.current_dir, live).or_else(|| last_commit_note(live));
                if let Some(note) =
                    if commit.is_some() { poller.note() } else { seen.agent.as_deref().and_then(of_live) }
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

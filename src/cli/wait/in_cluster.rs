//! `serin wait --in-cluster`: waits for the verdict on what a followed Deployment has now.
//!
//! Right after an apply, the condition `Released` is still about the previous release. So the
//! command identifies the release itself, and accepts only a condition that names it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{WaitArgs, not_found};
use crate::api::workload::followed_deployment;
use crate::cli::common::connect::{cluster_failure, with_cluster_timeout};
use crate::cli::common::selection::Selection;
use crate::cli::common::switched_agent::SwitchedAgent;
use crate::cli::exit::{ExitStatus, Failure, usage};
use crate::cli::output::{print_note, print_result};
use crate::object::{Kind, Object, ObjectKey};
use crate::reconcile::follow::live::release_id;
use crate::report::commit_result::ChangeResult;
use crate::report::release_result::ReleaseWait;
use crate::rollout::input::deployed::ReleaseId;
use crate::settings::{Environment, GivenSettings};
use crate::text::one_line;

const POLL: Duration = Duration::from_secs(1);

pub(super) fn run(args: &WaitArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let started = Instant::now();
    let selection = Selection::parse(args.agent.as_deref(), args.namespace.as_deref())?;
    SwitchedAgent::run(&selection, (given, environment), async |agent| {
        let mut seen = read(&agent).await?;
        let mut wait = ReleaseWait::new(awaited_release(&agent, &seen, args)?);
        let mut shown = String::new();
        let mut is_failing = false;
        loop {
            let (status, text) = match wait.result(seen.release.as_ref(), seen.agent.as_deref()) {
                ChangeResult::Pending(text) => (None, text),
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
            if let Some(status) = status {
                return Ok(status);
            }
            if args.timeout.is_some_and(|timeout| started.elapsed() >= timeout) {
                print_result("the release has no result yet, and the timeout is over")?;
                return Ok(ExitStatus::TimedOut);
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

struct LiveRelease {
    /// `None`: Deployment not found.
    release: Option<ReleaseId>,
    agent: Option<Arc<Object>>,
}

async fn read(agent: &SwitchedAgent) -> Result<LiveRelease, Failure> {
    let deployment = ObjectKey::new(Kind::DEPLOYMENT, &agent.key.namespace, &agent.key.name);
    let release = async { release_id(&agent.server, &deployment).await.map_err(cluster_failure) };
    let release = with_cluster_timeout(release).await?;
    Ok(LiveRelease { release, agent: agent.get(&ObjectKey::agent(&agent.key)).await? })
}

fn awaited_release(agent: &SwitchedAgent, seen: &LiveRelease, args: &WaitArgs) -> Result<ReleaseId, Failure> {
    let key = &agent.key;
    if seen.agent.as_ref().is_some_and(|live| followed_deployment(live).is_none()) {
        return Err(
            usage(format!("agent \"{key}\" follows no Deployment")).hint("omit --in-cluster to wait for a commit")
        );
    }
    let Some(release) = seen.release.clone() else {
        return Err(not_found(format!("Deployment \"{key}\" not found"), "check the name, or deploy the app first"));
    };
    if seen.agent.is_none() && args.timeout.is_none() {
        return Err(not_found(format!("agent \"{key}\" not found"), "to wait until Serin creates it, set --timeout"));
    }
    Ok(release)
}

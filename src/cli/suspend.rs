//! `serin suspend` and `serin unsuspend`.

use std::io::{self, IsTerminal as _};

use serde_json::json;

use crate::cli::commit::is_confirmed;
use crate::cli::common::selection::Selection;
use crate::cli::common::switched_agent::SwitchedAgent;
use crate::cli::exit::{ExitStatus, Failure, usage};
use crate::cli::output::{print_note, print_result};
use serin_api::Autoscaling;
use serin_api::names::{SUSPEND_ANNOTATION, SUSPEND_REASON_ANNOTATION};
use serin_api::switches::is_suspended;
use serin_base::text::one_line;
use serin_controller::settings::{Environment, GivenSettings, setting_flags};

pub(super) const EXAMPLES: &str = "\
Examples:
  serin suspend shop/bot --reason 'incident 4711'
  serin unsuspend shop/bot --dry-run   show the manual changes that Serin would overwrite";

const UNDO_WARNING: &str = "warning: overwriting a manual rollback deploys the bad version again; \
    revert that version in git first, and wait until your change is no longer listed";

#[derive(Debug, clap::Args)]
#[command(args(setting_flags("suspend")))]
struct NamedAgent {
    /// Agent: NAME or NAMESPACE/NAME
    #[arg(value_name = "AGENT")]
    agent: String,
    /// Namespace of the agent
    #[arg(short, long, value_name = "NAME")]
    namespace: Option<String>,
}

impl NamedAgent {
    fn selection(&self) -> Result<Selection, Failure> {
        Selection::parse(Some(&self.agent), self.namespace.as_deref())
    }
}

/// Flags of `serin suspend`.
#[derive(Debug, clap::Args)]
pub(crate) struct SuspendArgs {
    #[command(flatten)]
    agent: NamedAgent,
    /// Reason for the suspension; the status shows up to 200 characters
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

/// Flags of `serin unsuspend`.
#[derive(Debug, clap::Args)]
pub(crate) struct UnsuspendArgs {
    #[command(flatten)]
    agent: NamedAgent,
    /// Overwrite manual changes without asking for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Show the manual changes without ending the suspension
    #[arg(long)]
    dry_run: bool,
}

pub(super) fn suspend(
    args: &SuspendArgs,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<ExitStatus, Failure> {
    SwitchedAgent::run(&args.agent.selection()?, (given, environment), async |agent| {
        let annotations = json!({SUSPEND_ANNOTATION: "true", SUSPEND_REASON_ANNOTATION: args.reason});
        let status =
            agent.switch(annotations, "the suspension is not confirmed", |it| it.suspension().is_some()).await?;
        print_result(&format!("suspended {0}; your changes with kubectl stay until `serin unsuspend {0}`", agent.key))?;
        if status.rollout.is_some() {
            print_note("warning: the candidate keeps its traffic, and is neither measured nor rolled back");
        }
        if Autoscaling::read(agent.object().await?.spec()).is_some() {
            print_note("warning: the autoscaler has no effect meanwhile");
        }
        Ok(ExitStatus::Ok)
    })
}

pub(super) fn unsuspend(
    args: &UnsuspendArgs,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<ExitStatus, Failure> {
    SwitchedAgent::run(&args.agent.selection()?, (given, environment), async |agent| {
        let (key, status) = (&agent.key, agent.status().await?);
        if !is_suspended(&*agent.object().await?) {
            return print_result(&format!("{key} is not suspended")).map(|()| ExitStatus::Ok);
        }
        let changes =
            status.suspension().map_or("Serin has not reported what unsuspending overwrites", |it| &it.message);
        print_result(&one_line(changes).replace("; ", "\n  and "))?;
        let may_overwrite = status.may_overwrite_changes();
        if may_overwrite {
            print_note(UNDO_WARNING);
        }
        if args.dry_run {
            return Ok(ExitStatus::Ok);
        }
        if may_overwrite && !args.yes {
            if !io::stdin().is_terminal() {
                return Err(
                    usage("--yes is required without a terminal").hint("to keep a change, push it to git first")
                );
            }
            if !is_confirmed(&format!("Unsuspend {key}?"))? {
                return Ok(ExitStatus::Findings);
            }
        }
        let annotations = json!({SUSPEND_ANNOTATION: null, SUSPEND_REASON_ANNOTATION: null});
        agent.switch(annotations, "changes in git are not applied", |it| it.suspension().is_none()).await?;
        print_result(&format!("unsuspended {key}")).map(|()| ExitStatus::Ok)
    })
}

//! All commands. A new one is a variant of [`Command`], and an arm of [`Command::run`].

use clap::{CommandFactory as _, Parser, Subcommand};

use super::exit::{self, ExitStatus, Failure};
use super::{
    abort, check, commit, completion, crds, demo, diff, doctor, eval, history, init, leave, pack, preview, promote,
    resume, retry, rollback, run, status, test, ui, wait,
};
use crate::cli::suspend;
use serin_controller::settings::{Environment, GivenSettings, load_log_settings, setting_flags};
use serin_controller::telemetry::start_logging;

/// GitOps canary rollouts for AI agents on Kubernetes
#[derive(Debug, Parser)]
#[command(name = "serin", version, max_term_width = 100, before_help = GET_STARTED, after_help = exit::HELP)]
#[command(args(setting_flags("serin").into_iter().map(|flag| flag.global(true))))]
pub struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The commands, in the order of use.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show three example rollouts in about a minute, without a cluster
    Demo(demo::DemoArgs),
    /// Set up canary rollouts for an existing Deployment, kustomization or Helm chart
    #[command(before_help = init::EXAMPLES)]
    Init(Box<init::InitArgs>),
    /// Validate manifests without a cluster
    #[command(before_help = check::EXAMPLES)]
    Check(check::CheckArgs),
    /// Run a RolloutAnalysis's test conversations against a running agent
    #[command(before_help = eval::EXAMPLES, after_help = eval::HELP)]
    Eval(eval::EvalArgs),
    /// Test rollout rules against scenario files, without a cluster
    #[command(before_help = test::EXAMPLES)]
    Test(test::TestArgs),
    /// Simulate a push, and show the resulting rollouts and commits
    #[command(before_help = preview::EXAMPLES, after_help = preview::HELP)]
    Preview(preview::PreviewArgs),
    /// Show what a push would change in the cluster
    #[command(before_help = diff::EXAMPLES, after_help = diff::HELP)]
    Diff(diff::DiffArgs),
    /// Print the CustomResourceDefinitions (CRDs)
    #[command(before_help = crds::EXAMPLES)]
    Crds(crds::CrdsArgs),
    /// Run the controller, which watches git repositories and rolls out their agents
    #[command(before_help = RUN_EXAMPLE, after_help = RUN_HELP)]
    Run(run::RunArgs),
    /// Check an installation: cluster, permissions, git access and webhooks
    #[command(before_help = doctor::EXAMPLES, after_help = doctor::HELP)]
    Doctor(doctor::DoctorArgs),
    /// Wait until a commit is promoted, held for review, rejected or replaced
    #[command(before_help = wait::EXAMPLES, after_help = wait::HELP)]
    Wait(wait::WaitArgs),
    /// List agents, or show one agent with its steps, pods and decisions
    #[command(before_help = status::EXAMPLES)]
    Status(status::StatusArgs),
    /// List an agent's releases, with their commits, outcomes and figures
    #[command(before_help = history::EXAMPLES, after_help = history::HELP)]
    History(history::HistoryArgs),
    /// Serve a read-only web page of agents and rollouts on localhost
    #[command(before_help = ui::EXAMPLES)]
    Ui(ui::UiArgs),
    /// Approve a release that is held for review, or end a pause
    #[command(before_help = resume::EXAMPLES, after_help = commit::HELP)]
    Resume(commit::CommitArgs),
    /// Promote the candidate immediately, skipping the remaining steps
    #[command(before_help = promote::EXAMPLES, after_help = commit::HELP)]
    Promote(promote::PromoteArgs),
    /// Reject the release in progress, and return all traffic to the stable version
    #[command(before_help = abort::EXAMPLES, after_help = commit::HELP)]
    Abort(abort::AbortArgs),
    /// Start the last rejected release again
    #[command(before_help = retry::EXAMPLES, after_help = commit::HELP)]
    Retry(retry::RetryArgs),
    /// Restore an app's files to those of an earlier release, in one commit
    #[command(before_help = rollback::EXAMPLES, after_help = rollback::HELP)]
    Rollback(rollback::RollbackArgs),
    /// Keep Serin from undoing your kubectl changes, for example to NAME-stable
    #[command(before_help = suspend::EXAMPLES)]
    Suspend(suspend::SuspendArgs),
    /// Show which manual changes Serin will overwrite, and resume reconciliation
    #[command(before_help = suspend::EXAMPLES)]
    Unsuspend(suspend::UnsuspendArgs),
    /// Publish prompt packs
    Pack(pack::PackArgs),
    /// Hand a source's objects back to Helm or kubectl
    #[command(before_help = leave::EXAMPLES, after_help = leave::HELP)]
    Leave(leave::LeaveArgs),
    /// Print a shell completion script
    #[command(before_help = completion::EXAMPLES)]
    Completion(completion::CompletionArgs),
}

const GET_STARTED: &str = "\
Get started:
  serin demo            watch example rollouts, without a cluster
  serin init --follow   add canary rollouts to a running Deployment";

const RUN_EXAMPLE: &str = "\
Example:
  serin run --repo https://git.example.com/config.git --cluster-name prod --token-file token";

const RUN_HELP: &str = "\
Settings can also be environment variables, such as SERIN_POLL_INTERVAL for --poll-interval.
Flags override environment variables, which override the settings file.
Lists are comma-separated. Durations require a unit, such as 90s, 5m or 1h30m.";

/// The default template, with the examples (`before_help`) below the description.
const HELP_TEMPLATE: &str = "\
{about-with-newline}
{before-help}{usage-heading} {usage}

{all-args}{after-help}";

/// The command line as the help shows it.
pub(super) fn definition() -> clap::Command {
    // RUN_HELP says how the variables are named, so the help does not list them.
    let hide = |arg: clap::Arg| arg.hide_env(true);
    let command = |command: clap::Command| command.mut_args(hide).help_template(HELP_TEMPLATE);
    command(Cli::command()).mut_subcommands(|inner| command(inner).mut_subcommands(command))
}

impl Command {
    pub(super) fn run(self, given: GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
        let log = || load_log_settings(&given, environment).map_err(Failure::usage);
        match &self {
            // `run` also reads the log settings from its file, and `demo` logs to a file.
            Self::Run(_) | Self::Demo(_) | Self::Init(_) => {}
            // A simulated cluster would log as much as a real one.
            Self::Preview(_) | Self::Test(_) => drop(log()?),
            _ => start_logging(&log()?).map_err(Failure::internal)?,
        }
        match self {
            Self::Run(args) => run::run(&args, given, environment),
            Self::Demo(args) => demo::run(&args, &log()?),
            Self::Preview(args) => preview::run(&args, &given, environment),
            Self::Test(args) => test::run(&args, environment),
            Self::Doctor(args) => doctor::run(&args, given, environment),
            Self::Diff(args) => diff::run(args, given, environment),
            Self::Status(args) => status::run(&args, &given, environment),
            Self::History(args) => args.run(&given, environment),
            Self::Ui(args) => ui::run(&args, &given, environment),
            Self::Wait(args) => wait::run(&args, &given, environment),
            Self::Resume(args) => resume::run(&args, &given, environment),
            Self::Promote(args) => args.run(&given, environment),
            Self::Abort(args) => args.run(&given, environment),
            Self::Retry(args) => args.run(&given, environment),
            Self::Rollback(args) => args.run(&given, environment),
            Self::Suspend(args) => suspend::suspend(&args, &given, environment),
            Self::Unsuspend(args) => suspend::unsuspend(&args, &given, environment),
            Self::Pack(args) => pack::run(&args, &given, environment),
            Self::Check(args) => check::run(&args, given, environment),
            Self::Eval(args) => args.run(&given, environment),
            Self::Crds(args) => crds::print(&args),
            Self::Completion(args) => completion::run(&args, definition()),
            Self::Leave(args) => leave::run(args, given, environment),
            Self::Init(args) => init::run(&args, &given, environment),
        }
    }
}

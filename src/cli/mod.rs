//! The command line: a file or directory for each command, and `common` for what they share.
//!
//! `run/reload.rs` decides what happens if the settings file of the daemon changes.

pub mod abort;
pub mod check;
pub mod commit;
mod common;
pub mod completion;
pub mod crds;
pub mod demo;
pub mod diff;
pub mod doctor;
pub mod eval;
mod init;
pub mod pack;
pub mod preview;
pub mod promote;
pub mod resume;
pub mod retry;
pub mod run;
pub mod status;
pub mod test;
pub mod ui;
pub mod wait;

use std::path::Path;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::cli::exit::{ExitStatus, Failure};
use crate::settings::{Environment, GivenSettings, load_log_settings, setting_flags};
use crate::telemetry::start_logging;

pub use common::{exit, output};

/// Roll out AI agents on Kubernetes from git
#[derive(Debug, Parser)]
#[command(name = "serin", version, max_term_width = 100, before_help = "Try it:\n  serin demo", after_help = exit::HELP)]
#[command(args(setting_flags("serin").into_iter().map(|flag| flag.global(true))))]
#[command(subcommands([init::command()]))]
pub struct Cli {
    #[command(subcommand)]
    #[doc = "The command."]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Follow git repositories and roll out their agents
    #[command(before_help = RUN_EXAMPLE, after_help = RUN_HELP)]
    Run(run::RunArgs),
    /// Check whether serin run can work: cluster, permissions, git and webhooks
    #[command(before_help = doctor::EXAMPLES, after_help = doctor::HELP)]
    Doctor(doctor::DoctorArgs),
    /// Show five rollouts on this machine, without a cluster
    Demo(demo::DemoArgs),
    /// Show what a push would change in the cluster
    #[command(before_help = diff::EXAMPLES, after_help = diff::HELP)]
    Diff(diff::DiffArgs),
    /// Simulate a push: its rollouts over time, and the commits that follow
    #[command(before_help = preview::EXAMPLES, after_help = preview::HELP)]
    Preview(preview::PreviewArgs),
    /// List agents, or show one agent with its steps, pods and decisions
    #[command(before_help = status::EXAMPLES)]
    Status(status::StatusArgs),
    /// Serve a read-only web page of the agents on this machine
    #[command(before_help = ui::EXAMPLES)]
    Ui(ui::UiArgs),
    /// Wait for the result of a commit: live, rolled back, refused or replaced
    #[command(before_help = wait::EXAMPLES, after_help = wait::HELP)]
    Wait(wait::WaitArgs),
    /// Resume a paused rollout at its next step
    #[command(before_help = resume::EXAMPLES, after_help = commit::HELP)]
    Resume(commit::CommitArgs),
    /// Promote the candidate now, and skip the remaining steps
    #[command(before_help = promote::EXAMPLES, after_help = commit::HELP)]
    Promote(commit::CommitArgs),
    /// Abort a rollout: return all traffic to the stable version, and remove the candidate
    #[command(before_help = abort::EXAMPLES, after_help = commit::HELP)]
    Abort(commit::CommitArgs),
    /// Retry the last candidate that was rolled back
    #[command(before_help = retry::EXAMPLES, after_help = commit::HELP)]
    Retry(commit::CommitArgs),
    /// Publish prompt packs
    Pack(pack::PackArgs),
    /// Validate manifests, without a cluster
    #[command(before_help = check::EXAMPLES)]
    Check(check::CheckArgs),
    /// Test rollout rules: run scenario files, without a cluster
    #[command(before_help = test::EXAMPLES)]
    Test(test::TestArgs),
    /// Hold the test conversations of a RolloutAnalysis with a running agent
    #[command(before_help = eval::EXAMPLES, after_help = eval::HELP)]
    Eval(eval::EvalArgs),
    /// Print the CustomResourceDefinitions
    #[command(before_help = crds::EXAMPLES, arg(crds::all_flag()))]
    Crds,
    /// Print a completion script for a shell
    #[command(before_help = completion::EXAMPLES)]
    Completion(completion::CompletionArgs),
}

const RUN_EXAMPLE: &str = "\
Example:
  serin run --repo https://git.example.com/config.git --cluster-name prod --token-file token";

const RUN_HELP: &str = "\
Environment variables work too: --poll-interval is SERIN_POLL_INTERVAL. Lists are separated
by commas. A flag overrides its variable, and a variable overrides the settings file.
Durations have a unit, such as 90s, 5m or 1h30m.";

/// The default template, with the examples (`before_help`) below the description.
const HELP_TEMPLATE: &str = "\
{about-with-newline}
{before-help}{usage-heading} {usage}

{all-args}{after-help}";

/// The command line as the help shows it.
fn command() -> clap::Command {
    // RUN_HELP says how the variables are named, so the help does not list them.
    let hide = |arg: clap::Arg| arg.hide_env(true);
    let command = |command: clap::Command| command.mut_args(hide).help_template(HELP_TEMPLATE);
    command(Cli::command()).mut_subcommands(|inner| command(inner).mut_subcommands(command))
}

/// Runs the command of this process.
pub fn main() -> ExitStatus {
    run_command().unwrap_or_else(|failure| {
        output::print_failure(&failure);
        failure.status()
    })
}

fn run_command() -> Result<ExitStatus, Failure> {
    // kubectl runs the program `kubectl-serin` as `kubectl serin`.
    let program = std::env::args_os().next().unwrap_or_default();
    let is_plugin = Path::new(&program).file_name().is_some_and(|name| name == "kubectl-serin");
    let command = if is_plugin { command().bin_name("kubectl serin") } else { command() };
    let matches = match command.try_get_matches() {
        Ok(matches) => matches,
        Err(error) => return output::print_usage(&error),
    };
    if let Some((init::NAME, matches)) = matches.subcommand() {
        return init::run(
            &init::InitArgs::from_arg_matches(matches).map_err(Failure::usage)?,
            &Environment::of_process(),
        );
    }
    let command = match Cli::from_arg_matches(&matches) {
        Ok(Cli { command }) => command,
        Err(error) => return output::print_usage(&error),
    };
    let read_variable = |name: &str| std::env::var(name).ok();
    let mut matches = &matches;
    while let Some((_, inner)) = matches.subcommand() {
        matches = inner;
    }
    let given = GivenSettings::from_matches(matches, read_variable);
    let environment = Environment::of_process();
    // The settings file of `run` can configure the log too.
    if let Command::Run(args) = command {
        return run::run(&args, given, &environment);
    }
    let log = load_log_settings(&given, &environment).map_err(Failure::usage)?;
    // `demo` logs to a file.
    if let Command::Demo(args) = &command {
        return demo::run(args, &log);
    }
    // These commands start no log. A simulated cluster would log as much as a real one.
    match &command {
        Command::Preview(args) => return preview::run(args, &given, &environment),
        Command::Test(args) => return test::run(args, &environment),
        _ => {}
    }
    start_logging(&log).map_err(Failure::internal)?;
    match command {
        Command::Run(_) | Command::Demo(_) | Command::Preview(_) | Command::Test(_) => unreachable!("handled above"),
        Command::Doctor(args) => doctor::run(&args, given, &environment),
        Command::Diff(args) => diff::run(args, given, &environment),
        Command::Status(args) => status::run(&args, &given, &environment),
        Command::Ui(args) => ui::run(&args, &given, &environment),
        Command::Wait(args) => wait::run(&args, &given, &environment),
        Command::Resume(args) => resume::run(&args, &given, &environment),
        Command::Promote(args) => promote::run(&args, &given, &environment),
        Command::Abort(args) => abort::run(&args, &given, &environment),
        Command::Retry(args) => retry::run(&args, &given, &environment),
        Command::Pack(args) => pack::run(&args, &given, &environment),
        Command::Check(args) => check::run(&args, given, &environment),
        Command::Eval(args) => eval::run(&args, &environment.current_dir, read_variable),
        Command::Crds if matches.get_flag(crds::ALL) => crds::run_all(),
        Command::Crds => crds::run(),
        Command::Completion(args) => completion::run(&args, self::command()),
    }
}

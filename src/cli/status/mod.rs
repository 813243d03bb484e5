//! `serin status`: lists all agents, or shows one agent in detail.
//!
//! It reads the cluster or the status branch, and does not need the daemon.

mod cluster;
mod current;
mod lead;
mod list;
pub mod page;
#[cfg(test)]
mod serin_tests;
pub(super) mod status_branch;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod view_tests;
pub(super) mod watch;

use std::slice;

use clap::ValueEnum;
use serde::Serialize;

use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::common::selection::Selection;
use crate::cli::exit::{ExitStatus, Failure, usage};
use crate::cli::output::{print_note, print_result, to_json, to_yaml};
use crate::cli::status::cluster::LiveAgents;
use crate::cli::status::list::render_list;
use crate::cli::status::page::{render_page, render_restarts};
use crate::cli::status::status_branch::StatusBranchReader;
use serin_base::text::render_columns;
use serin_controller::settings::{Environment, GivenSettings, setting_flags};
use serin_io::clock::{Clock, SystemClock};
use serin_report::view;

pub(crate) use current::{
    AgentInCluster, BranchStatuses, live_agent, selected_on_branch, status_on_branch, statuses_on_branch,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  serin status                list all agents
  serin status shop/bot       show one agent
  serin status --watch        watch for changes
  serin status -l team=shop   filter agents by label
  serin status --from-git     read the status branch in this clone instead of the cluster";

const REPO_HELP: &str =
    "URL or clone of the repository to read the status branch from [default with --from-git: the current directory]";

/// Flags of `serin status`.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(args(setting_flags("status")))]
#[command(mut_arg("repo", |arg| arg.help(REPO_HELP)))]
#[command(mut_arg("branch", |arg| arg.help("Config branch to show commits from [default: the branch that Serin follows]")))]
#[command(mut_arg("cluster-name", |arg| arg.help("Cluster whose status branch to read")))]
#[command(mut_arg("status-branch", |arg| arg.help("Status branch [default: the only branch under serin/status/]")))]
pub(crate) struct StatusArgs {
    /// Agent to show: NAME or NAMESPACE/NAME [default: list all agents]
    #[arg(value_name = "AGENT")]
    pub(crate) agent: Option<String>,

    /// Namespace of the agents [default: all namespaces]
    #[arg(short, long, value_name = "NAME", conflicts_with = "all_namespaces")]
    pub(crate) namespace: Option<String>,

    /// List agents in all namespaces (the default)
    #[arg(short = 'A', long)]
    pub(crate) all_namespaces: bool,

    /// Label selector, such as team=shop,tier!=test
    #[arg(short = 'l', long, value_name = "SELECTOR", conflicts_with = "agent")]
    pub(crate) selector: Option<String>,

    /// Output format: table, json, yaml or name
    #[arg(short, long, value_enum, default_value_t = StatusFormat::Table, hide_possible_values = true, value_name = "FORMAT")]
    pub(crate) output: StatusFormat,

    /// Do not print table headers
    #[arg(long)]
    pub(crate) no_headers: bool,

    /// Watch for changes until Ctrl-C
    #[arg(short, long)]
    pub(crate) watch: bool,

    /// Read the status branch instead of the cluster; pod counts are not available. Does not fetch
    /// in a clone that already has the branch; run git fetch first, or add --watch
    #[arg(long)]
    pub(crate) from_git: bool,
}

/// `--output`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum StatusFormat {
    /// A table, or a page for one agent.
    #[default]
    Table,
    /// JSON.
    Json,
    /// YAML.
    Yaml,
    /// `NAMESPACE/NAME`, one agent a line.
    Name,
}

/// The selected agents.
#[derive(Clone)]
enum Shown {
    /// All that were selected.
    List(Vec<view::AgentView>),
    /// The one that was named.
    Agent(Box<view::AgentView>),
}

/// Shows the selected agents.
///
/// # Errors
/// If the cluster or the repository cannot be read, or the agent is not found.
pub(crate) fn run(args: &StatusArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let mut selection = Selection::parse(args.agent.as_deref(), args.namespace.as_deref())?;
    if let Some(selector) = &args.selector {
        selection = selection.with_labels(selector)?;
    }
    refuse_unused(args, given)?;
    let runtime = single_thread_runtime()?;
    runtime.block_on(async {
        if args.watch {
            return watch::run(args, given, &selection, environment).await;
        }
        let (mut warnings, mut restarts) = (Vec::new(), Vec::new());
        let shown = if args.from_git {
            let branch = StatusBranchReader::open(given, environment).await?;
            let shown = branch.show(&selection).await?;
            if args.output == StatusFormat::Table {
                branch.last_commit(SystemClock.now()).await.iter().for_each(|note| print_note(note));
            }
            shown
        } else {
            let shown;
            LiveAgents { shown, warnings, restarts } = LiveAgents::read(given, environment, &selection).await?;
            match shown {
                Shown::Agent(view) => Shown::Agent(Box::new(with_history(*view, given, environment).await)),
                Shown::List(_) => shown,
            }
        };
        if matches!(&shown, Shown::List(views) if views.is_empty()) && args.output == StatusFormat::Table {
            print_note("no agents found");
        } else {
            print_result(&render(&shown, args)?)?;
        }
        if args.output == StatusFormat::Table && !restarts.is_empty() {
            print_result(&render_restarts(&restarts))?;
        }
        warnings.iter().for_each(|warning| print_note(&format!("warning: {warning}")));
        Ok(ExitStatus::Ok)
    })
}

/// Adds what only the status branch has, if the user named a repository.
async fn with_history(mut view: view::AgentView, given: &GivenSettings, environment: &Environment) -> view::AgentView {
    if given.text("sources[].repo").is_some() {
        let added = async { StatusBranchReader::open(given, environment).await?.complete(&mut view).await };
        if let Err(failure) = added.await {
            print_note(&format!("warning: cannot read the status branch: {}", failure.text()));
        }
    }
    view
}

/// Refuses git flags that have no effect. Variables are accepted: they may be set for `serin run`.
fn refuse_unused(args: &StatusArgs, given: &GivenSettings) -> Result<(), Failure> {
    let why = match args {
        StatusArgs { from_git: true, .. } => return Ok(()),
        StatusArgs { watch: true, .. } => "with --watch requires --from-git",
        StatusArgs { agent: None, .. } => "requires --from-git or an agent",
        _ if given.text("sources[].repo").is_some() => return Ok(()),
        _ => "requires --repo",
    };
    match given.first_flag(|key| !key.starts_with("kubernetes.") && !key.starts_with("log.")) {
        Some(flag) => Err(usage(format!("{flag} {why}"))),
        None => Ok(()),
    }
}

fn render(shown: &Shown, args: &StatusArgs) -> Result<String, Failure> {
    let now = SystemClock.now();
    match (args.output, shown) {
        (StatusFormat::Table, Shown::Agent(view)) => Ok(render_page(view, now)),
        (StatusFormat::Table, Shown::List(views)) => Ok(render_list(views, !args.no_headers, now)),
        (StatusFormat::Name, Shown::Agent(view)) => Ok(render_names(slice::from_ref(view.as_ref()))),
        (StatusFormat::Name, Shown::List(views)) => Ok(render_names(views)),
        (StatusFormat::Json | StatusFormat::Yaml, Shown::Agent(view)) => render_data(view, args.output),
        (StatusFormat::Json | StatusFormat::Yaml, Shown::List(views)) => render_data(views, args.output),
    }
}

/// Renders `NAMESPACE/NAME`, one agent a line.
fn render_names(views: &[view::AgentView]) -> String {
    render_columns(&views.iter().map(|view| [view.status.agent.to_string()]).collect::<Vec<_>>())
}

fn render_data<T: Serialize + ?Sized>(data: &T, format: StatusFormat) -> Result<String, Failure> {
    if format == StatusFormat::Yaml { to_yaml(data) } else { to_json(data) }
}

//! `serin history`: one line for each release of an agent.

use clap::ValueEnum;

use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::common::selection::Selection;
use crate::cli::common::switched_agent::SwitchedAgent;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::{print_note, print_result, to_json};
use crate::cli::status::selected_on_branch;
use serin_base::text::{render_table, shorten, without_controls};
use serin_controller::settings::{Environment, GivenSettings, setting_flags};
use serin_measurement::profile::ProfileFigure;
use serin_report::releases::ReleaseView;
use serin_report::status::AgentStatus;

pub(crate) const EXAMPLES: &str = "\
Examples:
  serin history shop/bot              list the releases, with the figures of their test answers
  serin history shop/bot --from-git   read the status branch in this clone instead of the cluster
  serin history shop/bot -o json";

pub(crate) const HELP: &str = "\
TOKENS, LATENCY and SOURCES are means for one test case. TOOLS is the share of cases with a tool call.
TOKENS counts input and output. A * marks a large change, compared with stable in the same test.
To go back to a release, run serin rollback AGENT --to RELEASE.";

const HEADERS: [&str; 9] = ["RELEASE", "TIME", "OUTCOME", "COMMITS", "TOKENS", "LATENCY", "SOURCES", "TOOLS", "CHANGE"];

/// The length of a usual subject.
const MAX_CHANGE: usize = 60;

/// Flags of `serin history`.
#[derive(Clone, Debug, clap::Args)]
#[command(args(setting_flags("status")))]
#[command(mut_arg("repo", |arg| arg.help("URL or clone of the repository to read the status branch from, instead of the cluster")))]
#[command(mut_arg("branch", |arg| arg.hide(true)))]
#[command(mut_arg("cluster-name", |arg| arg.help("Cluster whose status branch to read")))]
#[command(mut_arg("status-branch", |arg| arg.help("Status branch [default: the only branch under serin/status/]")))]
pub(crate) struct HistoryArgs {
    /// Agent: NAME or NAMESPACE/NAME
    #[arg(value_name = "AGENT")]
    agent: String,
    /// Namespace of the agent
    #[arg(short, long, value_name = "NAME")]
    namespace: Option<String>,
    /// Output format: table or json
    #[arg(short, long, value_enum, default_value_t = HistoryFormat::Table, hide_possible_values = true, value_name = "FORMAT")]
    output: HistoryFormat,
    /// Read the status branch instead of the cluster. Does not fetch in a clone that already has
    /// the branch; run git fetch first
    #[arg(long)]
    from_git: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum HistoryFormat {
    Table,
    Json,
}

impl HistoryArgs {
    pub(super) fn run(&self, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
        let selection = Selection::parse(Some(&self.agent), self.namespace.as_deref())?;
        if !self.from_git && given.first_flag(|key| key == "sources[].repo").is_none() {
            return SwitchedAgent::run(&selection, (given, environment), async |agent| {
                self.print(&agent.status().await?)
            });
        }
        let (status, written) =
            single_thread_runtime()?.block_on(selected_on_branch(&selection, given, environment))?;
        written.iter().filter(|_| self.output == HistoryFormat::Table).for_each(|note| print_note(note));
        self.print(&status)
    }

    fn print(&self, status: &AgentStatus) -> Result<ExitStatus, Failure> {
        let releases = status.release_views();
        match self.output {
            HistoryFormat::Json => print_result(&to_json(&releases)?)?,
            HistoryFormat::Table if releases.is_empty() => print_note("no releases found"),
            HistoryFormat::Table => {
                print_result(&render_table(HEADERS, &Vec::from_iter(releases.iter().map(cells))))?;
                if releases.iter().any(|release| !release.large_changes.is_empty()) {
                    print_note("* marks a large change, compared with stable in the same test");
                }
            }
        }
        Ok(ExitStatus::Ok)
    }
}

fn cells(release: &ReleaseView) -> [String; 9] {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let [tokens, latency, sources, tools] = ProfileFigure::ALL.map(|figure| {
        let mark = if release.large_changes.contains(&figure) { "*" } else { "" };
        or_dash(release.shown(figure)) + mark
    });
    let commits = release.commits.split_first().map(|(newest, earlier)| match earlier.len() {
        0 => newest.short().to_owned(),
        count => format!("{} +{count}", newest.short()),
    });
    [
        release.release.to_string(),
        or_dash(release.time.map(|time| time.strftime("%Y-%m-%dT%H:%MZ").to_string())),
        format!("{}{}", release.outcome.word(), if release.live { " (live)" } else { "" }),
        or_dash(commits),
        tokens,
        latency,
        sources,
        tools,
        shorten(&without_controls(&release.summary()), MAX_CHANGE),
    ]
}

//! `serin status --watch`: shows the status again after each change.
//!
//! A terminal is redrawn. Other output gets a new line for each changed agent.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _};
use jiff::Timestamp;

use crate::cli::common::connect::{
    CLUSTER_TIMEOUT, cluster_failure, cluster_timed_out, connection, with_cluster_timeout,
};
use crate::cli::common::daemons::SerinStates;
use crate::cli::common::selection::Selection;
use crate::cli::common::signals::StopSignals;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::{CLEAR, StdoutReader, print_more, print_note};
use crate::cli::status::cluster::LiveAgents;
use crate::cli::status::page::render_line;
use crate::cli::status::status_branch::StatusBranchReader;
use crate::cli::status::{Shown, StatusArgs, StatusFormat, render, render_data};
use serin_api::duration::elapsed;
use serin_api::names;
use serin_base::object::Kind;
use serin_base::text::{one_line, without_controls};
use serin_cluster::api_server::{ApiServer, ApiServerOptions, WatchState, WatchedKind};
use serin_cluster::{ClusterError, ClusterReader as _};
use serin_controller::settings::{Environment, GivenSettings};
use serin_engine::RouterKind;
use serin_io::clock::{Clock, SystemClock};
use serin_manifest::Namespaces;
use serin_report::view::AgentView;

/// How often ages are redrawn and the connection is checked.
const REDRAW_INTERVAL: Duration = Duration::from_secs(1);

/// How long to collect changes before showing them. A rollout writes several objects at once.
const DEBOUNCE: Duration = Duration::from_millis(100);

/// How often the status branch is fetched, and the state of Serin is read.
pub(crate) const FETCH_INTERVAL: Duration = Duration::from_secs(5);

/// How many fetches have to fail in a row before the user is told. Another command may fetch into
/// the same clone.
const REPORTED_FAILURES: u32 = 3;

/// Runs until a signal, or until the reader of stdout has gone.
pub(super) async fn run(
    args: &StatusArgs,
    given: &GivenSettings,
    selection: &Selection,
    environment: &Environment,
) -> Result<ExitStatus, Failure> {
    let mut signals = StopSignals::listen()?;
    let watch = async {
        let output = WatchOutput::new(args);
        if args.from_git {
            watch_branch(output, given, selection, environment).await
        } else {
            watch_cluster(output, given, selection, environment).await
        }
    };
    tokio::select! {
        ended = watch => ended.map(|()| ExitStatus::Ok),
        _ = signals.next() => Ok(ExitStatus::Ok),
    }
}

async fn watch_branch(
    mut output: WatchOutput<'_>,
    given: &GivenSettings,
    selection: &Selection,
    environment: &Environment,
) -> Result<(), Failure> {
    let mut branch = StatusBranchReader::open(given, environment).await?;
    let mut failures = 0;
    loop {
        output.last_commit = branch.last_commit(SystemClock.now()).await;
        if output.show(branch.show(selection).await)? == StdoutReader::Gone {
            return Ok(());
        }
        tokio::time::sleep(FETCH_INTERVAL).await;
        let error = repeated(branch.refresh().await.err(), &mut failures);
        output.set_warning(error, "fetched the status branch again");
    }
}

/// The error, if it has occurred [`REPORTED_FAILURES`] times in a row.
pub(crate) fn repeated(error: Option<String>, failures: &mut u32) -> Option<String> {
    *failures = if error.is_some() { failures.saturating_add(1) } else { 0 };
    error.filter(|_| *failures >= REPORTED_FAILURES)
}

/// The watches of the selected agents.
pub(crate) struct WatchedCluster {
    pub(crate) server: ApiServer,
    /// The same server without watches, for periodic reads.
    pub(crate) unwatched: ApiServer,
    pub(crate) serin: SerinStates,
}

impl WatchedCluster {
    /// Watches what the status of an agent needs, and `more`. Waits for the first lists.
    pub(crate) async fn connect(
        given: &GivenSettings,
        selection: &Selection,
        environment: &Environment,
        more: Vec<WatchedKind>,
    ) -> Result<Self, Failure> {
        let deployments = WatchedKind::labelled(Kind::DEPLOYMENT, names::MANAGED_BY_LABEL);
        let [agents, rollouts] = [Kind::AGENT_RUNTIME, Kind::AGENT_ROLLOUT].map(WatchedKind::all);
        let routes = RouterKind::of_routes().map(|kind| WatchedKind::all(kind).optional());
        let services = WatchedKind::labelled(Kind::SERVICE, names::MANAGED_BY_LABEL).optional();
        let connection = connection(given, environment);
        let connect = |options| ApiServer::connect(&connection, options);
        let unwatched = connect(ApiServerOptions::watching(Vec::new())).await.map_err(Failure::unavailable)?;
        let serin = with_cluster_timeout(async { Ok(SerinStates::read(&unwatched, selection).await) }).await?;
        let mut options = ApiServerOptions::watching(vec![agents, rollouts]);
        options
            .watches
            .extend([deployments, services].into_iter().flat_map(|it| it.or_with_label(names::WORKLOAD_LABEL)));
        options.watches.extend(routes.chain(more));
        options.namespaces = match &selection.namespace {
            Some(namespace) => Namespaces::Only(vec![namespace.clone()]),
            None => serin.namespaces(),
        };
        let server = connect(options).await.map_err(Failure::unavailable)?;
        wait_for_lists(&server).await?;
        Ok(Self { server, unwatched, serin })
    }
}

async fn watch_cluster(
    mut output: WatchOutput<'_>,
    given: &GivenSettings,
    selection: &Selection,
    environment: &Environment,
) -> Result<(), Failure> {
    let WatchedCluster { server, unwatched, mut serin } =
        WatchedCluster::connect(given, selection, environment, Vec::new()).await?;
    let mut serin_read_at = SystemClock.now();
    let (mut changes, mut last) = (server.changes(), None);
    let mut redraw = tokio::time::interval(REDRAW_INTERVAL);
    loop {
        if elapsed(serin_read_at, SystemClock.now()).unsigned_abs() >= FETCH_INTERVAL
            && connection_error(&server).is_none()
        {
            // If the server does not answer, the watches say so.
            let read = tokio::time::timeout(REDRAW_INTERVAL, SerinStates::read(&unwatched, selection)).await;
            serin = read.unwrap_or(serin);
            serin_read_at = SystemClock.now();
        }
        let mut error = connection_error(&server).map(|error| error.to_string());
        let shown = match (LiveAgents::list(&server, selection, &serin).await, last.take()) {
            (Ok(LiveAgents { shown, warnings, .. }), _) => {
                output.set_problems(warnings);
                Ok(shown)
            }
            // A kind that was never listed, such as one without a CRD, has nothing to show instead.
            (Err(failure), Some(last)) if failure.status() == ExitStatus::Unavailable => {
                error.get_or_insert_with(|| failure.text().to_owned());
                Ok(last)
            }
            (Err(failure), _) => Err(failure),
        };
        last = shown.as_ref().ok().cloned();
        output.set_warning(error, "connected to the API server again");
        if output.show(shown)? == StdoutReader::Gone {
            return Ok(());
        }
        tokio::select! {
            _ = redraw.tick() => {}
            _ = changes.next() => {
                tokio::time::sleep(DEBOUNCE).await;
                while changes.next().now_or_never().flatten().is_some() {}
            }
        }
    }
}

/// Waits for the first list of each watch. A missing permission ends the command at once.
async fn wait_for_lists(server: &ApiServer) -> Result<(), Failure> {
    let error = || server.first_failure();
    let forbidden = async {
        loop {
            if let Some(error @ ClusterError::Forbidden { .. }) = error() {
                return error;
            }
            tokio::time::sleep(DEBOUNCE).await;
        }
    };
    tokio::select! {
        () = server.ready() => Ok(()),
        error = forbidden => Err(cluster_failure(error)),
        () = tokio::time::sleep(CLUSTER_TIMEOUT) => Err(error().map_or_else(cluster_timed_out, cluster_failure)),
    }
}

/// Why the watches are behind, if they are.
fn connection_error(server: &ApiServer) -> Option<ClusterError> {
    server.watch_states().into_iter().find_map(|state| match state {
        WatchState::Stale(error) => Some(error),
        WatchState::Starting | WatchState::NotServed | WatchState::Synced | WatchState::Failing(_) => None,
    })
}

struct WatchOutput<'a> {
    args: &'a StatusArgs,
    /// Whether the terminal is cleared before each output.
    is_redrawn: bool,
    /// The last output for each agent.
    printed: BTreeMap<String, String>,
    /// The connection error that the user was told about.
    warning: Option<String>,
    /// What else is wrong.
    problems: Vec<String>,
    /// How old the status branch is. Only shown on a redrawn terminal.
    last_commit: Option<String>,
    has_started: bool,
}

impl<'a> WatchOutput<'a> {
    fn new(args: &'a StatusArgs) -> Self {
        let is_redrawn = args.output == StatusFormat::Table && std::io::stdout().is_terminal();
        let printed = BTreeMap::new();
        Self { args, is_redrawn, printed, warning: None, problems: Vec::new(), last_commit: None, has_started: false }
    }

    /// Sets what else is wrong. Without a redrawn terminal, reports what is new.
    fn set_problems(&mut self, problems: Vec<String>) {
        let problems: Vec<String> = problems.iter().map(|problem| format!("warning: {}", one_line(problem))).collect();
        if !self.is_redrawn {
            problems.iter().filter(|problem| !self.problems.contains(problem)).for_each(|problem| print_note(problem));
        }
        self.problems = problems;
    }

    /// Reports a new error, or its end in the words of `recovered`.
    fn set_warning(&mut self, error: Option<String>, recovered: &str) {
        let note = match (error, &self.warning) {
            (Some(error), None) => {
                let warning = format!("warning: the status may be outdated: {}", without_controls(&error));
                self.warning = Some(warning.clone());
                warning
            }
            (None, Some(_)) => {
                self.warning = None;
                recovered.to_owned()
            }
            (Some(_), Some(_)) | (None, None) => return,
        };
        // On a redrawn terminal, the warning is a part of the page.
        if !self.is_redrawn {
            print_note(&note);
        }
    }

    fn show(&mut self, shown: Result<Shown, Failure>) -> Result<StdoutReader, Failure> {
        let shown = match shown {
            // A deleted agent may be created again.
            Err(failure) if self.has_started && failure.status() == ExitStatus::NotFound => Shown::List(Vec::new()),
            shown => shown?,
        };
        self.has_started = true;
        if self.is_redrawn {
            let notes =
                self.last_commit.iter().chain(&self.problems).chain(&self.warning).map(|note| format!("\n{note}\n"));
            let notes: String = notes.collect();
            return print_more(&format!("{CLEAR}{}{notes}", render(&shown, self.args)?));
        }
        let views = match shown {
            Shown::Agent(view) => vec![*view],
            Shown::List(views) => views,
        };
        let name = |view: &AgentView| without_controls(&view.status.agent.to_string());
        let entries = views.iter().map(|view| Ok((name(view), self.render_entry(view)?)));
        let entries = entries.collect::<Result<_, Failure>>()?;
        print_more(&self.changes(entries, SystemClock.now()))
    }

    fn render_entry(&self, view: &AgentView) -> Result<String, Failure> {
        match self.args.output {
            StatusFormat::Table => Ok(render_line(view)),
            StatusFormat::Json => serde_json::to_string(view).map_err(Failure::internal),
            StatusFormat::Yaml => render_data(view, StatusFormat::Yaml),
            StatusFormat::Name => Ok(String::new()),
        }
    }

    /// The output for the agents that have changed since the last call.
    fn changes(&mut self, entries: BTreeMap<String, String>, now: Timestamp) -> String {
        let time = now.strftime("%H:%M:%S");
        let mut text = String::new();
        if self.args.output == StatusFormat::Table {
            let deleted = self.printed.keys().filter(|name| !entries.contains_key(*name));
            text.extend(deleted.map(|name| format!("{time}  {name}  deleted\n")));
        }
        let changed = entries.iter().filter(|(name, entry)| self.printed.get(*name) != Some(*entry));
        text.extend(changed.map(|(name, entry)| match self.args.output {
            StatusFormat::Table => format!("{time}  {name}  {entry}\n"),
            StatusFormat::Json => format!("{entry}\n"),
            StatusFormat::Yaml => format!("---\n{}\n", entry.trim_end()),
            StatusFormat::Name => format!("{name}\n"),
        }));
        self.printed = entries;
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_failed_fetch_is_not_reported() {
        let mut failures = 0;
        let mut is_reported =
            |has_failed: bool| repeated(has_failed.then(|| "locked".to_owned()), &mut failures).is_some();
        let reported = [true, true, false, true, true, true, true, false].map(&mut is_reported);
        assert_eq!(reported, [false, false, false, false, false, true, true, false]);
    }
}

//! `serin ui`: serves the web page on this machine, from the cluster or from a clone.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use uuid::Uuid;

use crate::cli::common::connect::connection;
use crate::cli::common::connect::{CommandMirror, repository_failure};
use crate::cli::common::daemons::SerinStates;
use crate::cli::common::runtime::multi_thread_runtime;
use crate::cli::common::selection::Selection;
use crate::cli::common::signals::StopSignals;
use crate::cli::common::user_git::{read_git, user_git};
use crate::cli::exit::{ExitStatus, Failure, usage};
use crate::cli::output::print_result;
use crate::cli::status::status_branch::{StatusBranchReader, StatusRepository, fetch_with_git};
use crate::cli::status::watch::{FETCH_INTERVAL, WatchedCluster, repeated};
use serin_base::chain::Chain;
use serin_base::ids::BranchName;
use serin_base::object::Kind;
use serin_cluster::ClusterReader;
use serin_cluster::api_server::{ApiServer, WatchedKind};
use serin_controller::settings::{Environment, GivenSettings, setting_flags};
use serin_controller::ui::page::RepositoryLinks;
use serin_controller::ui::read::{HistoryBranch, PageReader, SourcesReport};
use serin_controller::ui::secret_page_routes;
use serin_controller::web::Server;
use serin_git::Repository;
use serin_io::clock::SystemClock;

pub(crate) const EXAMPLES: &str = "\
Examples:
  serin ui              show the agents in the cluster
  serin ui --repo .     include their history from this clone's status branch
  serin ui --from-git   read only this clone, without a cluster";

const REPO_HELP: &str =
    "URL or clone of the repository to read the agents' history from [default with --from-git: the current directory]";

/// The kinds that the page reads to show what a rollout changes, besides the objects of
/// `serin status`.
const REFERENCES: [Kind; 4] = [Kind::PROMPT_PACK, Kind::CONFIG_MAP, Kind::PROVIDER, Kind::TOOL_REGISTRY];

/// When a fetch takes longer, the page says that it may be old.
const SLOW_FETCH: Duration = Duration::from_secs(30);

/// A page says that its data may be old if the API server takes longer.
const SLOW_REQUEST: Duration = Duration::from_secs(10);

/// Flags of `serin ui`.
#[derive(Clone, Debug, clap::Args)]
#[command(args(setting_flags("status")))]
#[command(mut_arg("repo", |arg| arg.help(REPO_HELP)))]
#[command(mut_arg("branch", |arg| arg.help("Config branch to show prompts and commits from [default: the branch that Serin follows]")))]
#[command(mut_arg("cluster-name", |arg| arg.help("Cluster whose status branch to read")))]
#[command(mut_arg("status-branch", |arg| arg.help("Status branch [default: the only branch under serin/status/]")))]
pub(crate) struct UiArgs {
    /// Port to listen on at 127.0.0.1; 0 selects a free port
    #[arg(long, value_name = "PORT", default_value_t = 8082)]
    pub(crate) port: u16,

    /// Namespace to watch; cannot be used with --from-git [default: all namespaces]
    #[arg(short, long, value_name = "NAME", conflicts_with = "from_git")]
    pub(crate) namespace: Option<String>,

    /// Read the status branch instead of the cluster; pod counts are not available
    #[arg(long)]
    pub(crate) from_git: bool,
}

type SharedReport = Arc<Mutex<SourcesReport>>;

/// Serves the page until a signal stops it.
///
/// # Errors
/// If the port is in use, or the cluster or the repository cannot be read at the start.
pub(crate) fn run(args: &UiArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let is_of_cluster = |key: &str| key.starts_with("kubernetes.");
    let unused = match (args.from_git, given.text("sources[].repo")) {
        (true, _) => given.first_flag(is_of_cluster).map(|flag| format!("{flag} cannot be used with --from-git")),
        (false, Some(_)) => None,
        (false, None) => given
            .first_flag(|key| !is_of_cluster(key) && !key.starts_with("log."))
            .map(|flag| format!("{flag} requires --repo or --from-git")),
    };
    if let Some(message) = unused {
        return Err(usage(message));
    }
    let runtime = multi_thread_runtime()?;
    let outcome = runtime.block_on(async {
        let mut signals = StopSignals::listen()?;
        tokio::select! {
            failure = serve(args, given, environment) => failure,
            _ = signals.next() => Ok(()),
        }
    });
    // Dropping the runtime would wait for a fetch.
    runtime.shutdown_background();
    outcome.map(|()| ExitStatus::Ok)
}

async fn serve(args: &UiArgs, given: &GivenSettings, environment: &Environment) -> Result<(), Failure> {
    let server = Server::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, args.port))).await.map_err(|error| {
        let message = format!("cannot listen on {}: {}", error.address, error.why);
        usage(message).hint("choose another port with --port")
    })?;
    let report = SharedReport::default();
    let mut place = connection(given, environment).context().unwrap_or_else(|| "this cluster".to_owned());
    let (mut cluster, mut branches, mut _mirror) = (None, Vec::new(), None);
    if !args.from_git {
        let selection = Selection::parse(None, args.namespace.as_deref())?;
        let references = REFERENCES.map(|kind| WatchedKind::all(kind).optional()).into();
        let watched = WatchedCluster::connect(given, &selection, environment, references).await?;
        set_sources(&report, &watched.serin, &selection);
        tokio::spawn(poll_serin(watched.unwatched, selection, Arc::clone(&report)));
        cluster = Some(Arc::new(watched.server) as Arc<dyn ClusterReader>);
    }
    if args.from_git || given.text("sources[].repo").is_some() {
        let found = StatusBranchReader::find(given, environment).await?;
        place = found.branch.to_string();
        let (branch, mirror) = poll_git(found, Arc::clone(&report))?;
        (branches, _mirror) = (vec![branch], mirror);
    }
    let reader = PageReader::new(place, cluster, branches, report, Arc::new(SystemClock));
    // Other users of this machine can connect to the port. All links of the page are relative.
    let secret = format!("/{}/", Uuid::new_v4().simple());
    print_result(&format!("Serving the agents at http://{}{secret}. Press Ctrl-C to stop.\n", server.address()))?;
    server.serve(secret_page_routes(reader, &secret), std::future::pending()).await;
    Ok(())
}

fn set_sources(report: &SharedReport, serin: &SerinStates, selection: &Selection) {
    let mut sources: Vec<_> = serin.sources().cloned().collect();
    for source in &mut sources {
        source.not_applied.retain(|it| it.agent.as_ref().is_none_or(|agent| selection.has_namespace_of(agent)));
    }
    let mut report = report.lock();
    (report.sources, report.warnings) = (sources, serin.warnings(selection));
}

/// Reads whether Serin runs, as `serin status --watch` does. The interval is fixed, however many
/// pages are requested.
async fn poll_serin(server: ApiServer, selection: Selection, report: SharedReport) {
    loop {
        tokio::time::sleep(FETCH_INTERVAL).await;
        let read = tokio::time::timeout(SLOW_REQUEST, SerinStates::read(&server, &selection)).await;
        // A request has its own timeout, which can end first.
        report.lock().is_unanswered = read.as_ref().map_or(true, SerinStates::is_unanswered);
        read.iter().for_each(|serin| set_sources(&report, serin, &selection));
    }
}

/// Starts to fetch. Returns the status branch, and the mirror that must outlive it.
fn poll_git(
    found: StatusBranchReader,
    report: SharedReport,
) -> Result<(HistoryBranch, Option<CommandMirror>), Failure> {
    let (tip, status, config) = (found.tip().clone(), found.branch.clone(), found.config_branch);
    let (repository, address, mirror): (Arc<dyn Repository>, _, _) = match found.repository {
        StatusRepository::Clone(clone) => {
            let (root, remote) = (clone.root().to_owned(), clone.remote_of(config.as_str()));
            let address = read_git(&mut user_git(&root, &["config", "--get", &format!("remote.{remote}.url")]));
            let branches = [status.clone(), config];
            tokio::spawn(keep_fetching(report, move || fetch_into_clone(root.clone(), branches.clone())));
            // Without a commit, the one that is checked out would stand for the working tree.
            (Arc::new(clone.at(tip.as_str()).map_err(repository_failure)?), address.unwrap_or_default(), None)
        }
        StatusRepository::Remote(remote) => {
            let mirror = Arc::clone(&remote.mirror);
            // The page fetches the status branch itself.
            tokio::spawn(keep_fetching(report, move || {
                let mirror = Arc::clone(&mirror);
                async move { mirror.fetch().await.map(drop).map_err(|error| Chain(&error).to_string()) }
            }));
            (remote.mirror.clone(), remote.mirror.address(), Some(remote))
        }
    };
    Ok((HistoryBranch::new(repository, status, RepositoryLinks::of_address(address.trim()), Vec::new()), mirror))
}

async fn fetch_into_clone(root: PathBuf, branches: [BranchName; 2]) -> Result<(), String> {
    let fetch = move || branches.iter().try_for_each(|branch| fetch_with_git(&root, branch));
    tokio::task::spawn_blocking(fetch).await.map_err(|error| error.to_string())?
}

async fn keep_fetching<F: Future<Output = Result<(), String>>>(report: SharedReport, fetch: impl Fn() -> F) {
    let mut failures = 0;
    loop {
        let mut fetching = std::pin::pin!(fetch());
        let error = loop {
            match tokio::time::timeout(SLOW_FETCH, fetching.as_mut()).await {
                Ok(fetched) => break fetched.err(),
                Err(_) => report.lock().outdated = Some("the git server does not answer".to_owned()),
            }
        };
        report.lock().outdated = repeated(error, &mut failures);
        tokio::time::sleep(FETCH_INTERVAL).await;
    }
}

//! `serin leave`: gives the objects of a source back to Helm or kubectl.

use std::time::Duration;

use tokio::time::Instant;

use crate::cli::common::connect::{cluster_failure, connect, connection_of, with_cluster_timeout};
use crate::cli::common::daemons::SerinStates;
use crate::cli::common::live_objects::LiveObjects;
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::common::selection::Selection;
use crate::cli::diff::DiffArgs;
use crate::cli::diff::input::DiffInput;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::print_result;
use serin_api::names::WORKLOAD_LABEL;
use serin_base::object::{CONTROLLER_ANNOTATION, ObjectKey};
use serin_base::text::counted;
use serin_cluster::api_server::ApiServer;
use serin_cluster::{Cluster, ClusterReader, if_served};
use serin_controller::settings::{Environment, GivenSettings, setting_flags};
use serin_manifest::apply::leave::{NextTool, leave};
use serin_manifest::apply::tracked_by;

pub(super) const EXAMPLES: &str = "\
Example:
  serin leave --config .serin-values.yaml   not needed for a followed Deployment";

pub(super) const HELP: &str = "\
First remove the AgentRuntime from git, and wait until it is deleted. Then remove the source from Serin, or uninstall Serin. \
This command changes only metadata, so it does not restart pods.";

/// An uninstalled Serin has lost the permission to release its Lease, so that has to expire.
const LEASE_WAIT: Duration = Duration::from_secs(13);

/// Flags of `serin leave`.
#[derive(Debug, clap::Args)]
#[command(args(setting_flags("leave")))]
pub(crate) struct LeaveArgs {
    /// Manifest directory in a git clone
    #[arg(value_name = "PATH", default_value = ".")]
    directory: String,
    /// List the objects that would be released, without changing them
    #[arg(long)]
    dry_run: bool,
    /// Settings file that defines the source
    #[arg(long, value_name = "FILE", env = "SERIN_CONFIG", help_heading = "Source")]
    config: Option<String>,
    /// Source to release [default: the only source, or the source that owns the live objects]
    #[arg(long, value_name = "NAME", env = "SERIN_SOURCE", help_heading = "Source")]
    source: Option<String>,
}

pub(super) fn run(args: LeaveArgs, given: GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let LeaveArgs { directory, dry_run, config, source } = args;
    let runtime = single_thread_runtime()?;
    runtime.block_on(async {
        let files = DiffArgs { directory: Some(directory), config, source, ..DiffArgs::default() };
        let mut input = DiffInput::read(files, given, environment).await?;
        let build = input.loaded.overlay.clone().map(|overlay| overlay.build);
        if let Some(failure) = build.as_ref().and_then(|build| build.failure.as_ref()) {
            return Err(Failure::message(ExitStatus::Findings, failure.render()));
        }
        let cluster = connect(&connection_of(&input.settings.cluster)?).await?;
        let keys = with_cluster_timeout(releasable(&cluster, &mut input)).await?;
        let (verb, mut count) = (if dry_run { "would release" } else { "released" }, 0);
        for key in keys {
            let (release, namespace) =
                (build.as_ref().and_then(|it| it.release_of(&key)), &input.source.options.rules.default_namespace);
            let next = release.as_deref().map_or(NextTool::Kubectl, |release| NextTool::Helm { release, namespace });
            let Some(patch) = cluster.get(&key).await.map_err(cluster_failure)?.and_then(|live| leave(&live, next))
            else {
                continue;
            };
            if !dry_run {
                cluster
                    .patch(&patch)
                    .await
                    .map_err(|error| cluster_failure(error).hint("it is safe to run the command again"))?;
            }
            print_result(&format!(
                "{verb} {key}{}",
                release.map(|it| format!(" to the Helm release {it}")).unwrap_or_default()
            ))?;
            count += 1;
        }
        print_result(&format!("{verb} {}", counted(count, "object")))?;
        Ok(ExitStatus::Ok)
    })
}

/// The live objects of the source. Fails while Serin still manages them.
async fn releasable(cluster: &ApiServer, input: &mut DiffInput) -> Result<Vec<ObjectKey>, Failure> {
    let (mut live, desired) = (LiveObjects::default(), &input.loaded.desired);
    // Without their agent, the Deployment and the Service are of kinds that are not allowed.
    for key in desired.objects.keys().chain(&desired.invalid) {
        live.objects.extend(if_served(cluster.get(key).await).map_err(cluster_failure)?);
    }
    input.find_source_name(&live);
    let (source, refusal) = (&input.source.options.name, |why| Failure::message(ExitStatus::Findings, why));
    if let Some(held) = live.objects.iter().find(|it| it.annotation(CONTROLLER_ANNOTATION).is_some()) {
        let why =
            format!("{} still belongs to the agent {}", held.key(), held.label(WORKLOAD_LABEL).unwrap_or_default());
        return Err(refusal(why).hint("while Serin runs, remove the AgentRuntime from git, push, and run `serin wait`"));
    }
    let own = live.objects.iter().filter(|it| tracked_by(it).is_none_or(|owner| owner == source.as_str()));
    let keys = Vec::from_iter(own.map(|it| it.key()));
    let started = Instant::now();
    while let Some(namespace) =
        SerinStates::read(cluster, &Selection::parse(None, None)?).await.namespace_applying(source, &keys)
    {
        if started.elapsed() < LEASE_WAIT {
            tokio::time::sleep(Duration::from_secs(1)).await;
            continue;
        }
        let why = format!(
            "Serin in namespace {namespace} still follows the source {source}, and would take its objects back"
        );
        return Err(refusal(why)
            .hint("remove the source from its settings, or uninstall it; then wait until its pods have stopped"));
    }
    Ok(keys)
}
